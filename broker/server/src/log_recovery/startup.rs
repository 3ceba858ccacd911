//! The steps before a registration: the broker surveys its disks, leaves the ISRs of its suspect logs, and records the result.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, get, retry};
use broker_common::zk::log_reports::{Condition, Position, Report};
use broker_common::zk::paths;
use broker_storage::mutants::{self, Mutant};
use broker_storage::shard::{Holding, Mark, Survey};
use bytes::Bytes;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::{info, warn};

use super::driver::{Case, Doubt, LOOK_INTERVAL, LogElections};
use super::elect::{self, OwnLog, View};
use super::local_logs::{LocalLog, LocalLogs};
use super::notices::{self, to_partitions};
use super::znodes::{Topics, is_only_broker, read_brokers, read_record, read_topics, write_record};

/// Number of looks after which a starting broker no longer expects the controller to take it out of an ISR.
const MAX_LOOKS_FOR_CONTROLLER: u32 = 600;

/// Number of looks after which it registers although it is still in an ISR.
const MAX_LOOKS: u32 = MAX_LOOKS_FOR_CONTROLLER + 20;

/// Result of the steps before a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Another session has registered this broker's id, with this data.
    Taken(Bytes, i64),
    /// The broker may register. Both lists have partitions whose logs are on no disk here.
    Ready {
        /// Partitions that no other broker leads, so that they wait.
        missing: Vec<TopicPartition>,
        /// Partitions that start empty, as followers or because their loss is accepted.
        begun: Vec<TopicPartition>,
    },
}

impl LogElections {
    /// Takes this broker out of the ISR of each partition whose log is not whole, or is still being recovered while another
    /// member lives. To be called before each registration. It may be cancelled and called again.
    pub async fn before_registration(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) -> Result<Outcome, Error> {
        let id = self.settings.id;
        retry(|| client.sync("/")).await?;
        let registration = get(client, &paths::broker_id(id.get()), false).await?;
        if let Some((data, stat)) =
            registration.filter(|(_, stat)| stat.ephemeral_owner != client.session().id)
        {
            return Ok(Outcome::Taken(data, stat.ephemeral_owner));
        }
        let owner = if self.surveyed.is_some() { id } else { logs.inventory().owner() };
        let mut record = read_record(client, owner).await?;
        if owner != id {
            // The new id has the record before any disk has the new id.
            match &record {
                Some(record) => write_record(client, id, record).await?,
                None => record = read_record(client, id).await?,
            }
        }
        let run = record.as_ref().map_or(0, |record| record.run);
        // The logs of a broker that has only lost its session are as they were. It must not wait for a disk that stalls.
        if self.surveyed.is_some() && (0..=1).contains(&run.wrapping_sub(logs.inventory().run())) {
            return Ok(Outcome::Ready { missing: Vec::new(), begun: Vec::new() });
        }
        let survey = logs.on_disk(move |inventory| inventory.survey(record.as_ref())).await;
        self.may_be_ahead = survey.may_be_ahead();
        let names = children(client, paths::TOPICS, false).await?;
        let topics = read_topics(client, names.clone()).await?;
        let mut cases = self.read_cases(client, logs, &topics, |_| true).await?;
        if self.take_logs_back(logs, &topics, &cases).await {
            cases = self.read_cases(client, logs, &topics, |_| true).await?;
        }
        let is_alone = is_only_broker(client, [id, owner], &topics).await?
            && !logs.inventory().has_offline_dir();
        let (mut missing, mut begun) = self.raise_doubts(&survey, &cases, is_alone);
        // A topic whose znode cannot be read may still be assigned to this broker.
        let is_unread = |tp: &&TopicPartition| {
            !topics.contains_key(&*tp.topic) && names.iter().any(|name| **name == *tp.topic)
        };
        missing.extend(survey.listed_without_folder().filter(is_unread).cloned());
        let now_ms = logs.now_ms();
        self.withdraw(client, logs, (&survey, &missing), (&topics, cases)).await?;

        let cases = self.read_cases(client, logs, &topics, |tp| missing.contains(tp)).await?;
        let brokers = read_brokers(client).await?;
        let (led, waiting): (Vec<_>, Vec<_>) =
            cases.into_iter().partition(|case| brokers.registered.contains(&case.state.leader));
        begun.extend(led.into_iter().map(|case| case.partition));
        let doubts = self.doubts.iter().filter(|(partition, _)| !missing.contains(partition));
        let marks = doubts.map(|(partition, doubt)| (partition.clone(), doubt.mark)).collect();
        logs.on_disk(move |inventory| inventory.settle(missing, marks)).await;
        self.surveyed = Some((run, now_ms));
        self.may_be_ahead = false;
        self.advance_run_from(0, client, logs).await;
        if owner != id {
            let path = paths::run_record(owner.get());
            // A record that stays makes a start more careful, and does no other harm.
            let _ = retry(|| client.delete(&path, -1)).await;
        }
        Ok(Outcome::Ready {
            missing: waiting.into_iter().map(|case| case.partition).collect(),
            begun,
        })
    }

    /// Takes back the logs whose topic ids ZooKeeper has again. Their ISRs are those of another topic, so these logs count as
    /// older copies, and all replicas compare theirs. Returns whether there was one.
    async fn take_logs_back(
        &mut self,
        logs: &impl LocalLogs,
        topics: &Topics,
        cases: &[Case],
    ) -> bool {
        let mut has_changed = false;
        for Case { partition, .. } in cases.iter().filter(|case| case.log == LocalLog::OtherTopic) {
            let Some(id) = topics.get(&*partition.topic).and_then(|topic| topic.id) else {
                continue;
            };
            if logs.take_back(partition, id).await {
                let doubt = Doubt { mark: Mark::Older, witnessed_isr: Vec::new(), position: None };
                self.doubts.insert(partition.clone(), doubt);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Notes each log that is not whole. Returns the missing ones, and those that start empty because their loss is accepted.
    /// A cluster of one broker accepts it, as Apache's does: there is no other replica to harm.
    fn raise_doubts(
        &mut self,
        survey: &Survey,
        cases: &[Case],
        is_alone: bool,
    ) -> (BTreeSet<TopicPartition>, Vec<TopicPartition>) {
        let mut missing = BTreeSet::new();
        let mut begun = Vec::new();
        let mut older = Vec::new();
        for Case { partition, state, log, replicas, .. } in cases {
            let missed_in = match state.reports.of(self.settings.id) {
                Some(Report::Missing { run }) => run,
                _ => None,
            };

            // An older disk may have the folder of a former topic in the place of this log.
            let is_displaced = *log == LocalLog::OtherTopic
                && replicas.len() > 1
                && !survey.may_be_ahead()
                && (survey.mark_of(partition) == Some(Mark::Begun)
                    || matches!(
                        survey.holding(partition, missed_in, None),
                        Holding::Log(Condition::Unsynced | Condition::Older)
                    ));

            let position = match log {
                LocalLog::Ready(log) => Some(log.position),
                LocalLog::Absent => Some(Position::EMPTY),
                LocalLog::OtherTopic if is_displaced => Some(Position::EMPTY),
                LocalLog::OtherTopic | LocalLog::WithoutId(_) => continue,
                LocalLog::Recovering | LocalLog::Failed => None,
            };

            let end =
                position.filter(|_| matches!(log, LocalLog::Ready(_))).map(|position| position.end);
            let accepts_loss = self.settings.accepts_loss
                || is_alone
                || mutants::is_active(Mutant::MissingLogLeads);
            let found = match survey.holding(partition, missed_in, end) {
                _ if is_displaced => Some(Mark::Begun),
                Holding::Log(Condition::Whole) | Holding::NeverHad => None,
                Holding::Log(Condition::Unsynced) | Holding::Unlisted => Some(Mark::Unsynced),
                Holding::Log(Condition::Older) => {
                    if replicas.len() == 1 && !survey.may_be_ahead() {
                        older.push(partition.clone());
                    }
                    Some(Mark::Older)
                }
                Holding::Missing if !accepts_loss => {
                    missing.insert(partition.clone());
                    Some(Mark::Begun)
                }
                Holding::Missing | Holding::Empty => {
                    begun.push(partition.clone());
                    Some(Mark::Older)
                }
            };

            // The broker left the ISR before it wrote the mark. If it is there again, it has caught up.
            let earlier =
                survey.mark_of(partition).filter(|_| !state.isr.contains(&self.settings.id));
            let Some(mut mark) = found.max(earlier) else { continue };
            if accepts_loss {
                mark = mark.min(Mark::Older);
            }

            let mut witnessed_isr = [&state.isr[..], &state.reports.last_isr].concat();
            if !witnessed_isr.contains(&self.settings.id) {
                witnessed_isr.clear();
            }
            self.doubts.entry(partition.clone()).or_insert(Doubt { mark, witnessed_isr, position });
        }

        if !older.is_empty() {
            notices::warn_of_older_only_replicas(&older);
        }
        (missing, begun)
    }

    /// Writes states until the rules have nothing more to change.
    async fn withdraw(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        (survey, missing): (&Survey, &BTreeSet<TopicPartition>),
        (topics, mut cases): (&Topics, Vec<Case>),
    ) -> Result<(), Error> {
        let id = self.settings.id;
        let mut left = BTreeSet::new();
        let mut due = BTreeSet::new();
        for looks in 0..MAX_LOOKS {
            let has_controller = retry(|| client.exists(paths::CONTROLLER, false)).await?.is_some();
            let mut brokers = read_brokers(client).await?;
            brokers.registered.remove(&id);
            let mut steps = Vec::new();
            due.clear();

            for case in cases {
                let mut log = self.own_log(&case, missing.contains(&case.partition), survey.run);
                // Another member can lead while this log is checked.
                let has_successor = case.state.isr.iter().any(|id| brokers.registered.contains(id));
                if let (LocalLog::Recovering, OwnLog::Present(Condition::Whole, _), true) =
                    (case.log, log, has_successor)
                {
                    log = OwnLog::Present(Condition::Unsynced, None);
                }

                let view = View {
                    is_zookeeper_older: survey.is_zookeeper_older,
                    ..self.view(&case, &brokers, log)
                };
                let step = elect::step(&view, &case.state);
                if step.state == case.state {
                    continue;
                }

                if case.state.isr.contains(&id) && !step.state.isr.contains(&id) {
                    left.insert(case.partition.clone());
                }

                due.insert(case.partition.clone());
                // A controller has seen this broker go, and takes it out by itself. It also tells the leader, which Apache's
                // controller does not do for a state that another broker has written.
                let is_led = brokers.registered.contains(&step.state.leader);
                if !(is_led && has_controller && looks < MAX_LOOKS_FOR_CONTROLLER) {
                    steps.push((case, step));
                }
            }

            if due.is_empty() {
                break;
            }

            for refused in self.write(client, steps, &brokers, logs.now_ms()).await? {
                warn!(
                    "The state of {refused} cannot be written, so its log may lead although it is not whole: look at the znode's ACL"
                );
                due.remove(&refused);
            }

            if looks > 0 {
                pause(LOOK_INTERVAL).await;
            }

            cases =
                self.read_cases(client, logs, topics, |partition| due.contains(partition)).await?;
        }

        self.log_withdrawal(&left, &due);
        Ok(())
    }

    fn log_withdrawal(&self, left: &BTreeSet<TopicPartition>, due: &BTreeSet<TopicPartition>) {
        let mut by_condition: BTreeMap<Condition, Vec<TopicPartition>> = BTreeMap::new();
        for partition in left {
            let condition =
                self.doubts.get(partition).map_or(Condition::Whole, |doubt| doubt.mark.condition());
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
