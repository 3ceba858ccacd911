//! The steps before a registration: the broker surveys its disks, leaves the ISRs of its suspect logs, and records the result.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, get, retry};
use broker_common::zk::log_reports::{Condition, Report, RunRecord};
use broker_common::zk::paths;
use broker_storage::mutants::{self, Mutant};
use broker_storage::shard::{Mark, Survey};
use bytes::Bytes;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::{info, warn};

use super::assess::{Alert, Evidence, Verdict, assess};
use super::driver::{
    LOOK_INTERVAL, LastSurvey, LogElections, Replica, SHORT_POLL_INTERVAL, SuspectLog,
};
use super::elect::{self, Brokers, Step};
use super::local_logs::{FormerDirs, LocalLog, LocalLogs};
use super::notices::{self, to_partitions};
use super::znodes::{Topics, is_only_broker, read_brokers, read_record, read_topics, write_record};

/// Number of looks after which a starting broker no longer expects the controller to take it out of an ISR.
const MAX_LOOKS_FOR_CONTROLLER: u32 = 600;

/// Number of looks after which it registers although it is still in an ISR.
const MAX_LOOKS: u32 = MAX_LOOKS_FOR_CONTROLLER + 20;

/// Result of the steps before a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// Another session has registered this broker's id, with this data.
    Taken { data: Bytes, session: i64 },
    /// The broker may register. Both lists have partitions whose logs are on no disk here.
    Ready {
        /// Partitions that no other broker leads, so that they wait.
        missing: Vec<TopicPartition>,
        /// Partitions that start empty, as followers or because their loss is accepted.
        recreated: Vec<TopicPartition>,
    },
}

/// The assigned partitions whose logs are on no disk here.
#[derive(Default)]
struct AbsentLogs {
    /// Logs whose disk may still return.
    missing: BTreeSet<TopicPartition>,
    /// Logs that start empty, because their loss is accepted.
    recreated: Vec<TopicPartition>,
}

impl LogElections {
    /// Takes this broker out of the ISR of each partition whose log is not whole, or is still being recovered while another
    /// member lives. To be called before each registration. It may be cancelled and called again.
    pub async fn before_registration(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) -> Result<Readiness, Error> {
        let id = self.settings.id;
        self.started_ms.get_or_insert(logs.now_ms());
        retry(|| client.sync("/")).await?;
        let registration = get(client, &paths::broker_id(id.get()), false).await?;
        if let Some((data, stat)) =
            registration.filter(|(_, stat)| stat.ephemeral_owner != client.session().id)
        {
            return Ok(Readiness::Taken { data, session: stat.ephemeral_owner });
        }

        // After a change of `broker.id`, ZooKeeper has the run number of these disks under the former id.
        let is_first_survey = self.last_survey.is_none();
        let owner = if is_first_survey { logs.inventory().owner() } else { id };
        let record = adopt_run_record(client, owner, id).await?;
        let run = record.as_ref().map_or(0, |record| record.run);

        // The logs of a broker that has only lost its session are as they were. It must not wait for a disk that stalls.
        // ZooKeeper is one ahead if the session ended while the number was raised.
        let is_same_run = (0..=1).contains(&run.wrapping_sub(logs.inventory().run()));
        if !is_first_survey && is_same_run {
            return Ok(Readiness::Ready { missing: Vec::new(), recreated: Vec::new() });
        }

        let former_dirs = match &record {
            Some(record) if record.ends_with_container => FormerDirs::Erased,
            Some(record) => logs.find_former_dirs(record).await,
            None => FormerDirs::InPlace,
        };
        let survey = logs.on_disk(move |inventory| inventory.survey(record.as_ref())).await;
        let readiness = self.apply_survey(client, logs, &survey, owner, former_dirs).await?;

        // The cluster now knows the suspect logs, so the disks and ZooKeeper may get the same number, whichever was older.
        self.advance_run_from(0, false, client, logs).await;
        if owner != id {
            let path = paths::run_record(owner.get());
            // A record that stays makes a start more careful, and does no other harm.
            let _ = retry(|| client.delete(&path, -1)).await;
        }
        Ok(readiness)
    }

    /// Assesses all logs, leaves the ISRs of the suspect ones, and then records them in the inventory. `owner` is the id under
    /// which the disks last ran.
    async fn apply_survey(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        survey: &Survey,
        owner: BrokerId,
        former_dirs: FormerDirs,
    ) -> Result<Readiness, Error> {
        self.may_be_ahead = survey.may_be_ahead();
        let names = children(client, paths::TOPICS, false).await?;
        let topics = read_topics(client, names.clone()).await?;
        let mut replicas = self.read_replicas(client, logs, &topics, |_| true).await?;
        if self.take_logs_back(logs, &topics, &replicas).await {
            replicas = self.read_replicas(client, logs, &topics, |_| true).await?;
        }

        // A cluster of one broker accepts a loss, as Apache's does. But logs that return would hide the records of empty ones.
        let is_alone = is_only_broker(client, [self.settings.id, owner], &topics).await?
            && former_dirs != FormerDirs::Away
            && !logs.inventory().has_offline_dir();
        // The record of an older ZooKeeper says nothing about the disks of later runs.
        let are_disks_gone = former_dirs == FormerDirs::Erased
            && !survey.is_zookeeper_older
            && !logs.inventory().has_offline_dir();
        let accepts_loss = self.settings.accepts_loss
            || is_alone
            || are_disks_gone
            || mutants::is_active(Mutant::MissingLogLeads);
        let AbsentLogs { mut missing, mut recreated } =
            self.assess_logs(survey, &replicas, accepts_loss);

        // A topic whose znode cannot be read may still be assigned to this broker.
        let unread: BTreeSet<&str> =
            names.iter().map(String::as_str).filter(|name| !topics.contains_key(*name)).collect();
        let is_unread = |tp: &&TopicPartition| unread.contains(&*tp.topic);
        missing.extend(survey.listed_without_folder().filter(is_unread).cloned());

        let at_ms = logs.now_ms();
        self.suspect_damaged_logs(&replicas);
        let unchecked = self.find_unchecked(&replicas);
        self.leave_isrs(client, logs, survey, &missing, &topics, replicas).await?;

        let checked = self.await_electable_logs(client, logs, &topics, &unchecked).await?;
        if !checked.is_empty() {
            self.suspect_damaged_logs(&checked);
            self.leave_isrs(client, logs, survey, &missing, &topics, checked).await?;
        }

        // A missing log is fetched again if its partition has a live leader. Otherwise the partition waits.
        let without_log =
            self.read_replicas(client, logs, &topics, |tp| missing.contains(tp)).await?;
        let brokers = read_brokers(client).await?;
        let mut waiting = Vec::new();
        for replica in without_log {
            if brokers.registered.contains(&replica.state.leader) {
                recreated.push(replica.partition);
            } else {
                waiting.push(replica.partition);
            }
        }

        // Settling erases the evidence of the accident, so it follows the writes to ZooKeeper.
        let marks = self
            .suspects
            .iter()
            .filter(|(partition, _)| !missing.contains(partition))
            .map(|(partition, suspect)| (partition.clone(), suspect.mark))
            .collect();
        logs.on_disk(move |inventory| inventory.settle(missing, marks)).await;
        self.last_survey = Some(LastSurvey { run: survey.run, at_ms });
        self.may_be_ahead = false;
        Ok(Readiness::Ready { missing: waiting, recreated })
    }

    /// Takes back the logs whose topic ids ZooKeeper has again. Their ISRs are those of another topic, so these logs count as
    /// older copies, and all replicas compare theirs. Returns whether there was one.
    async fn take_logs_back(
        &mut self,
        logs: &impl LocalLogs,
        topics: &Topics,
        replicas: &[Replica],
    ) -> bool {
        let mut has_changed = false;
        for Replica { partition, .. } in
            replicas.iter().filter(|replica| replica.log == LocalLog::OtherTopic)
        {
            let Some(id) = topics.get(&*partition.topic).and_then(|topic| topic.id) else {
                continue;
            };
            if logs.take_back(partition, id).await {
                let suspect =
                    SuspectLog { mark: Mark::Older, witnessed_isr: Vec::new(), position: None };
                self.suspects.insert(partition.clone(), suspect);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Adds each log that may have lost records to the suspects.
    fn assess_logs(
        &mut self,
        survey: &Survey,
        replicas: &[Replica],
        accepts_loss: bool,
    ) -> AbsentLogs {
        let mut absent = AbsentLogs::default();
        let mut older = Vec::new();
        for replica in replicas {
            let evidence = self.collect_evidence(survey, replica, accepts_loss);
            let Some(Verdict { mark, position, alert }) = assess(&evidence) else { continue };

            let partition = &replica.partition;
            match alert {
                Some(Alert::Missing) => {
                    absent.missing.insert(partition.clone());
                }
                Some(Alert::StartsEmpty) => absent.recreated.push(partition.clone()),
                Some(Alert::OlderOnlyReplica) => older.push(partition.clone()),
                None => {}
            }

            let witnessed_isr = self.witness_isr(replica);
            self.add_suspect(partition, SuspectLog { mark, witnessed_isr, position });
        }

        if !older.is_empty() {
            notices::warn_of_older_only_replicas(&older);
        }
        absent
    }

    /// Returns the last ISR, if this broker is a member.
    fn witness_isr(&self, Replica { state, .. }: &Replica) -> Vec<BrokerId> {
        let members = [&state.isr[..], &state.reports.last_isr].concat();
        if members.contains(&self.settings.id) { members } else { Vec::new() }
    }

    /// Adds the logs to the suspects whose load has lost records. As leaders, they would make intact followers cut those.
    pub(super) fn suspect_damaged_logs(&mut self, replicas: &[Replica]) {
        for replica in replicas {
            let LocalLog::Ready(log) = replica.log else { continue };
            if log.has_lost_at_load && self.damaged_at_load.insert(replica.partition.clone()) {
                let witnessed_isr = self.witness_isr(replica);
                let suspect = SuspectLog {
                    mark: Mark::Unsynced,
                    witnessed_isr,
                    position: Some(log.position),
                };
                self.add_suspect(&replica.partition, suspect);
            }
        }
    }

    /// Returns the replicated logs that count as whole although their recovery may still find damage.
    fn find_unchecked(&self, replicas: &[Replica]) -> BTreeSet<TopicPartition> {
        let is_unchecked = |replica: &&Replica| {
            let is_trusted = !self.suspects.contains_key(&replica.partition);
            is_trusted && replica.log == LocalLog::Recovering && replica.assigned.len() > 1
        };
        replicas.iter().filter(is_unchecked).map(|replica| replica.partition.clone()).collect()
    }

    /// Waits until each of the `unchecked` logs is recovered or cannot lead, so that a loss is stored before any election.
    async fn await_electable_logs(
        &self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        topics: &Topics,
        unchecked: &BTreeSet<TopicPartition>,
    ) -> Result<Vec<Replica>, Error> {
        let is_awaited = |replica: &Replica| {
            let eligible = replica.state.eligible.iter().flat_map(|eligible| &eligible.replicas);
            let may_lead = eligible.chain(&replica.state.isr).any(|id| *id == self.settings.id);
            replica.log == LocalLog::Recovering && may_lead
        };
        loop {
            let replicas =
                self.read_replicas(client, logs, topics, |tp| unchecked.contains(tp)).await?;
            if !replicas.iter().any(is_awaited) {
                return Ok(replicas);
            }
            pause(SHORT_POLL_INTERVAL).await;
        }
    }

    /// An earlier entry stays, because it may have seen the ISR before this broker left it. Only its mark can rise.
    fn add_suspect(&mut self, partition: &TopicPartition, suspect: SuspectLog) {
        let mark = suspect.mark;
        let known = self.suspects.entry(partition.clone()).or_insert(suspect);
        known.mark = known.mark.max(mark);
    }

    fn collect_evidence(&self, survey: &Survey, replica: &Replica, accepts_loss: bool) -> Evidence {
        let missed_in = match replica.state.reports.of(self.settings.id) {
            Some(Report::Missing { run }) => run,
            _ => None,
        };
        let end = match replica.log {
            LocalLog::Ready(log) => Some(log.position.end),
            _ => None,
        };

        // A suspect's mark is newer than the inventory's. It is lower if the log was taken back.
        let is_suspect = self.suspects.contains_key(&replica.partition);
        let earlier = if is_suspect { None } else { survey.mark_of(&replica.partition) };

        Evidence {
            log: replica.log,
            has_folder: survey.has_folder(&replica.partition),
            found: survey.judge(&replica.partition, missed_in, end),
            earlier,
            is_in_isr: replica.state.isr.contains(&self.settings.id),
            is_only_replica: replica.assigned.len() == 1,
            may_be_ahead: survey.may_be_ahead(),
            accepts_loss,
        }
    }

    /// Applies the election rules and writes the states, until the rules change nothing or [`MAX_LOOKS`] is reached.
    async fn leave_isrs(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        survey: &Survey,
        missing: &BTreeSet<TopicPartition>,
        topics: &Topics,
        mut replicas: Vec<Replica>,
    ) -> Result<(), Error> {
        let id = self.settings.id;
        // The partitions whose ISR this broker leaves, and those whose state still has to change.
        let mut left = BTreeSet::new();
        let mut due = BTreeSet::new();

        for looks in 0..MAX_LOOKS {
            let has_controller = retry(|| client.exists(paths::CONTROLLER, false)).await?.is_some();
            let mut brokers = read_brokers(client).await?;
            brokers.registered.remove(&id);
            let mut steps = Vec::new();
            due.clear();

            for replica in replicas {
                let is_missing = missing.contains(&replica.partition);
                let step = self.step_at_start(&replica, &brokers, survey, is_missing);
                if step.state == replica.state {
                    continue;
                }

                if replica.state.isr.contains(&id) && !step.state.isr.contains(&id) {
                    left.insert(replica.partition.clone());
                }

                due.insert(replica.partition.clone());
                // A controller has seen this broker go, and takes it out by itself. It also tells the leader, which Apache's
                // controller does not do for a state that another broker has written.
                let is_led = brokers.registered.contains(&step.state.leader);
                let awaits_controller =
                    is_led && has_controller && looks < MAX_LOOKS_FOR_CONTROLLER;
                if !awaits_controller {
                    steps.push((replica, step));
                }
            }

            if due.is_empty() {
                break;
            }

            for refused in self.write_steps(client, steps, &brokers, logs.now_ms()).await? {
                warn!(
                    "The state of {refused} cannot be written, so its log may lead although it is not whole: look at the znode's ACL"
                );
                due.remove(&refused);
            }

            if looks > 0 {
                pause(LOOK_INTERVAL).await;
            }

            replicas = self
                .read_replicas(client, logs, topics, |partition| due.contains(partition))
                .await?;
        }

        self.log_withdrawal(&left, &due);
        Ok(())
    }

    /// Applies the election rules to one partition, with the facts that count only before the registration.
    fn step_at_start(
        &self,
        replica: &Replica,
        brokers: &Brokers,
        survey: &Survey,
        is_missing: bool,
    ) -> Step {
        let mut view = self.view(replica, brokers, is_missing, survey.run);
        view.is_zookeeper_older = survey.is_zookeeper_older;

        // Even a whole log leaves the ISR while it is being recovered, if another member can lead meanwhile.
        let has_successor = replica.state.isr.iter().any(|id| brokers.registered.contains(id));
        if replica.log == LocalLog::Recovering && view.mark.is_none() && has_successor {
            view.mark = Some(Mark::Unsynced);
        }

        elect::step(&view, &replica.state)
    }

    fn log_withdrawal(&self, left: &BTreeSet<TopicPartition>, due: &BTreeSet<TopicPartition>) {
        let mut by_condition: BTreeMap<Condition, Vec<TopicPartition>> = BTreeMap::new();
        for partition in left {
            let condition = self
                .suspects
                .get(partition)
                .map_or(Condition::Whole, |suspect| suspect.mark.condition());
            by_condition.entry(condition).or_default().push(partition.clone());
        }

        for (condition, partitions) in by_condition {
            let why = match condition {
                Condition::Whole => "Some logs are still being recovered",
                Condition::Unsynced => {
                    "This machine has lost power or crashed: the logs here may lack records"
                }
                Condition::Older => "The logs here are not those that this broker last ran with",
            };
            info!("{why}. This broker has left the ISR of {}", to_partitions(&partitions));
        }

        if !due.is_empty() {
            let partitions = to_partitions(&due.iter().cloned().collect::<Vec<_>>());
            warn!(
                "This broker is still in the ISR of {partitions}, and its logs may lack records: look at the controller's log"
            );
        }
    }
}

/// Reads the run record of disks that last ran as broker `owner`, and copies it to `id` if that differs.
async fn adopt_run_record(
    client: &ZkClient,
    owner: BrokerId,
    id: BrokerId,
) -> Result<Option<RunRecord>, Error> {
    let record = read_record(client, owner).await?;
    if owner == id {
        return Ok(record);
    }

    // An earlier start may have moved the record already.
    let Some(record) = record else {
        return read_record(client, id).await;
    };

    // The new id has the record before any disk has the new id.
    write_record(client, id, &record).await?;
    Ok(Some(record))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_election::driver::Settings;

    #[test]
    fn later_survey_raises_the_mark_and_keeps_the_witnessed_isr() {
        let id = BrokerId(1);
        let settings = Settings {
            id,
            session_timeout_ms: 0,
            timeout_ms: None,
            is_node: false,
            is_timeout_set: true,
            accepts_loss: false,
        };
        let mut elections = LogElections::new(settings);
        let partition = TopicPartition::new("t", 0);
        let surveys = [(Mark::Unsynced, vec![id]), (Mark::Older, vec![]), (Mark::Unsynced, vec![])];
        for (mark, witnessed_isr) in surveys {
            elections.add_suspect(&partition, SuspectLog { mark, witnessed_isr, position: None });
        }

        let suspect = &elections.suspects[&partition];
        assert_eq!((suspect.mark, &suspect.witnessed_isr[..]), (Mark::Older, &[id][..]));
    }
}
