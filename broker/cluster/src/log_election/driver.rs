//! Reads the states of this broker's partitions, applies the rules to them, and writes the results. Also keeps the run number
//! in ZooKeeper and on the disks equal.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use broker_common::ids::{BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::retry;
use broker_common::zk::log_reports::Position;
use broker_common::zk::paths;
use broker_storage::shard::{Inventory, Mark};
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::{debug, warn};

use super::elect::{self, Brokers, LogSummary, Outcome, Step, View, Waited};
use super::image::{hash_roles, leaderless};
use super::local_logs::{LocalLog, LocalLogs, describe_logs};
use super::notices::{self, ByOutcome, Notices};
use super::writes::{request_assignments, write_each_state};
use super::znodes::{Topics, read_brokers, read_record, read_topics, write_record};
use crate::controller::LeaderAndIsr;
use crate::controller::Write;
use crate::controller::leader_choice::NO_LEADER;
use crate::controller::znodes::read_states;

/// The shortest time between two looks at the states.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// The pause after a look in a large cluster, for each topic and each suspect log.
const PAUSE_PER_ITEM: Duration = Duration::from_micros(50);

/// Time between two looks while a wait may end by itself, and while none can.
pub(super) const SHORT_POLL_INTERVAL: Duration = Duration::from_millis(500);
const LONG_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The time for which an eligible replica on a node waits for the ISR, whose members may have further records of `acks=1`.
/// Kafka 4 does not wait at all. Kafka 3.9 waits without a limit, so other brokers wait for `unclean.recovery.timeout.ms`.
const NODE_ELIGIBLE_WAIT_MS: u64 = 10_000;

/// The wait for absent replicas if the others provably have all committed records. A machine that boots late may still bring
/// records of `acks=1`. It counts from this broker's start, which may have to wait for its former session. So the partition serves
/// again within 30 s.
const REDUNDANT_WAIT_MS: u64 = 25_000;
/// The shortest such wait, counted from the beginning of the election.
const MIN_REDUNDANT_WAIT_MS: u64 = 5_000;

/// The shortest time between two run numbers. Each costs a write in ZooKeeper and two on each disk.
const RUN_INTERVAL_MS: u64 = 10_000;

/// The broker's configuration, as far as the elections use it.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub id: BrokerId,
    pub session_timeout_ms: u64,
    /// `unclean.recovery.timeout.ms`. `None`: no limit.
    pub timeout_ms: Option<u64>,
    /// The user has written that key, so no wait is shorter.
    pub is_timeout_set: bool,
    /// `lost.partitions.start.empty`
    pub accepts_loss: bool,
    /// The broker has `process.roles`.
    pub is_node: bool,
}

/// The findings of a start about a log that is not whole.
#[derive(Debug)]
pub(super) struct SuspectLog {
    pub(super) mark: Mark,
    /// See [`View::witnessed_isr`].
    pub(super) witnessed_isr: Vec<BrokerId>,
    /// The end of the log at the start. It moves only while a leader lives.
    pub(super) position: Option<Position>,
}

/// One partition of this broker, as ZooKeeper and the disks have it.
pub(super) struct Replica {
    pub(super) partition: TopicPartition,
    pub(super) assigned: Vec<BrokerId>,
    /// See [`View::moving`].
    moving: Vec<BrokerId>,
    pub(super) state: LeaderAndIsr,
    version: PartitionEpoch,
    /// Never [`LocalLog::WithoutId`].
    pub(super) log: LocalLog,
    /// See [`View::may_be_former_topic`].
    may_be_former_topic: bool,
}

/// The last comparison of the disks with ZooKeeper.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LastSurvey {
    /// ZooKeeper's run number at that time.
    pub(super) run: u64,
    pub(super) at_ms: u64,
}

/// One broker's part in the elections by logs, for as long as its process runs.
#[derive(Debug)]
pub struct LogElections {
    pub(super) settings: Settings,
    /// The time of the first attempt to register.
    pub(super) started_ms: Option<u64>,
    pub(super) last_survey: Option<LastSurvey>,
    /// See [`broker_storage::shard::Survey::may_be_ahead`].
    pub(super) may_be_ahead: bool,
    /// An entry stays until this broker is in the partition's ISR again.
    pub(super) suspects: BTreeMap<TopicPartition, SuspectLog>,
    /// The logs that have become suspects because their load has lost records. Each does so only once.
    pub(super) damaged_at_load: BTreeSet<TopicPartition>,
    /// Since when this broker has seen each partition without a leader.
    leaderless_since_ms: BTreeMap<TopicPartition, u64>,
    notices: Notices,
}

impl LogElections {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            started_ms: None,
            last_survey: None,
            may_be_ahead: false,
            suspects: BTreeMap::new(),
            damaged_at_load: BTreeSet::new(),
            leaderless_since_ms: BTreeMap::new(),
            notices: Notices::default(),
        }
    }

    /// Takes part in the elections while this broker is registered.
    pub async fn keep(&mut self, client: &ZkClient, logs: &impl LocalLogs) -> Infallible {
        let mut recorded_roles = None;
        let mut run_due_ms: u64 = 0;
        loop {
            let mut wait = self.look(client, logs).await.unwrap_or_else(|error| {
                // The session's owner logs its end.
                debug!(
                    "The states of partitions without a leader cannot be read or written: {error}"
                );
                Some(SHORT_POLL_INTERVAL)
            });

            // A copy of the disks or of ZooKeeper from before a change of the roles must differ in its run number.
            let roles = hash_roles(&logs.image(), self.settings.id);
            if roles != recorded_roles {
                let until_due = Duration::from_millis(run_due_ms.saturating_sub(logs.now_ms()));
                if until_due.is_zero() {
                    self.advance_run(client, logs).await;
                    recorded_roles = roles;
                    run_due_ms = logs.now_ms() + RUN_INTERVAL_MS;
                } else {
                    wait = Some(wait.map_or(until_due, |wait| wait.min(until_due)));
                }
            }

            // A look visits all topics, and reads the state of each suspect log. So it has to serve many changes at once.
            let items = logs.image().topics.size() + self.suspects.len();
            let items = u32::try_from(items).unwrap_or(u32::MAX);
            pause(LOOK_INTERVAL.max(PAUSE_PER_ITEM * items)).await;
            match wait {
                None => logs.changed().await,
                Some(wait) => tokio::select! {
                    biased;
                    () = logs.changed() => {}
                    () = pause(wait) => {}
                },
            }
        }
    }

    /// Looks at the partitions that have no leader or a suspect log. Returns the time until the next look, if one is needed.
    async fn look(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) -> Result<Option<Duration>, Error> {
        let Settings { id, session_timeout_ms, .. } = self.settings;
        let mut wanted = leaderless(&logs.image(), id);
        wanted.extend(logs.withheld().into_iter().chain(self.suspects.keys().cloned()));
        if wanted.is_empty() {
            self.leaderless_since_ms.clear();
            return Ok(None);
        }

        let names: BTreeSet<String> =
            wanted.iter().map(|partition| partition.topic.to_string()).collect();
        let topics = read_topics(client, names.into_iter().collect()).await?;
        let replicas = self
            .read_replicas(client, logs, &topics, |partition| wanted.contains(partition))
            .await?;
        let brokers = read_brokers(client).await?;
        if !brokers.registered.contains(&id) {
            return Ok(None);
        }

        // The recovery of a large log can end after the registration.
        self.suspect_damaged_logs(&replicas);

        let LastSurvey { run, at_ms } = self.last_survey.unwrap_or_default();
        let now_ms = logs.now_ms();
        // After two session timeouts the sessions of machines that are off have ended, so a leader in the state lives.
        let is_witness = now_ms < at_ms + 2 * session_timeout_ms;
        let whole = self.update_suspects(&replicas, is_witness, logs.inventory());
        if !whole.is_empty() {
            logs.on_disk(move |inventory| inventory.unmark(&whole)).await;
        }

        let mut leaderless_since_ms = BTreeMap::new();
        let mut steps = Vec::new();
        let mut is_urgent = false;
        for replica in replicas {
            let Replica { partition, state, .. } = &replica;
            let is_missing = logs.inventory().is_missing(partition);
            let mut view = self.view(&replica, &brokers, is_missing, run);

            let is_election_open = state.leader == NO_LEADER && !state.reports.is_empty();
            if is_election_open {
                let since_ms = self.leaderless_since_ms.get(partition).copied().unwrap_or(now_ms);
                leaderless_since_ms.insert(partition.clone(), since_ms);
                view.waited = self.waited_since(since_ms, now_ms);
            }

            let step = elect::step(&view, state);
            is_urgent |= step.state != *state || self.awaits_timer(&step, view.waited);
            steps.push((replica, step));
        }

        let count = u32::try_from(steps.len()).unwrap_or(u32::MAX);
        self.leaderless_since_ms = leaderless_since_ms;
        self.write_steps(client, steps, &brokers, now_ms).await?;

        if !is_urgent && self.leaderless_since_ms.is_empty() {
            return Ok(None);
        }

        // Thousands of partitions that wait must not keep ZooKeeper busy.
        let min_interval = Duration::from_millis(1) * count;
        let interval = if is_urgent { SHORT_POLL_INTERVAL } else { LONG_POLL_INTERVAL };
        Ok(Some(interval.max(min_interval)))
    }

    /// Returns the waits that have passed for an election that has been open since `since_ms`.
    fn waited_since(&self, since_ms: u64, now_ms: u64) -> Waited {
        let elapsed_ms = now_ms - since_ms;
        let timeout = self.settings.timeout_ms.is_some_and(|timeout_ms| elapsed_ms >= timeout_ms);
        let grace = timeout || elapsed_ms >= self.settings.session_timeout_ms;
        let is_hasty = self.settings.is_node && self.settings.timeout_ms.is_some();
        let for_isr = timeout || is_hasty && (grace || elapsed_ms >= NODE_ELIGIBLE_WAIT_MS);

        let has_run_long = self.started_ms.is_some_and(|at_ms| now_ms >= at_ms + REDUNDANT_WAIT_MS);
        let for_redundant =
            !self.settings.is_timeout_set && has_run_long && elapsed_ms >= MIN_REDUNDANT_WAIT_MS;
        Waited { for_isr, grace, for_redundant, timeout }
    }

    /// Whether an election is open after this step, and time alone may decide it.
    fn awaits_timer(&self, step: &Step, waited: Waited) -> bool {
        let is_limited = matches!(
            step.outcome,
            Outcome::Waits { is_limited: true, .. } | Outcome::WaitsAsEligible { .. }
        );
        let can_time_out = is_limited && self.settings.timeout_ms.is_some();
        !step.state.reports.is_empty() && (can_time_out || !waited.grace)
    }

    /// Forgets the suspects that are in sync again or no longer assigned, and returns those in sync. The others keep their
    /// [`View::witnessed_isr`] only while `is_witness` holds and their log has not moved.
    fn update_suspects(
        &mut self,
        replicas: &[Replica],
        is_witness: bool,
        inventory: &Inventory,
    ) -> Vec<TopicPartition> {
        let mut suspects = std::mem::take(&mut self.suspects);
        let mut whole = Vec::new();
        for replica in replicas {
            let Some(mut suspect) = suspects.remove(&replica.partition) else { continue };
            if replica.state.isr.contains(&self.settings.id)
                && !inventory.is_missing(&replica.partition)
            {
                whole.push(replica.partition.clone());
                continue;
            }

            // A log moves only under a live leader, whose ISR replaces the witnessed one.
            let has_moved = match replica.log {
                LocalLog::Ready(log) => {
                    *suspect.position.get_or_insert(log.position) != log.position
                }
                _ => false,
            };
            if has_moved || !is_witness {
                suspect.witnessed_isr.clear();
            }
            self.suspects.insert(replica.partition.clone(), suspect);
        }
        whole
    }

    /// Collects the input of the election rules for one partition.
    pub(super) fn view<'a>(
        &'a self,
        replica: &'a Replica,
        brokers: &'a Brokers,
        is_missing: bool,
        run: u64,
    ) -> View<'a> {
        let suspect = self.suspects.get(&replica.partition);
        let mark =
            if is_missing { Some(Mark::Recreated) } else { suspect.map(|suspect| suspect.mark) };
        let log = match replica.log {
            LocalLog::Ready(log) => Some(log),
            LocalLog::Absent => Some(LogSummary::EMPTY),
            LocalLog::OtherTopic
            | LocalLog::WithoutId(_)
            | LocalLog::Recovering
            | LocalLog::Failed => None,
        };

        View {
            id: self.settings.id,
            replicas: &replica.assigned,
            moving: &replica.moving,
            brokers,
            log,
            mark,
            run,
            is_zookeeper_older: false,
            may_be_former_topic: replica.may_be_former_topic,
            witnessed_isr: suspect.map_or(&[], |suspect| &suspect.witnessed_isr),
            waited: Waited::default(),
        }
    }

    /// Reads the `wanted` partitions of these topics that have a replica here and a state.
    pub(super) async fn read_replicas(
        &self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        topics: &Topics,
        wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Result<Vec<Replica>, Error> {
        let mut own = Vec::new();
        for (name, topic) in topics {
            let here = topic
                .partitions
                .iter()
                .filter(|(_, one)| one.replicas.contains(&self.settings.id.get()));
            own.extend(here.map(|(index, _)| (TopicPartition::new(name, *index), topic.id)));
        }

        own.retain(|(partition, _)| wanted(partition));
        if own.is_empty() {
            return Ok(Vec::new());
        }

        let names = own.iter().map(|(tp, _)| (tp.topic.to_string(), tp.partition)).collect();
        let described = describe_logs(logs, own).await;

        // The states are read after the logs, so a log is ahead of its state only if ZooKeeper has lost something.
        retry(|| client.sync(paths::TOPICS)).await?;
        let states = read_states(client, names).await?;
        let replicas = states.into_iter().filter_map(|(partition, state, version)| {
            let topic = topics.get(&*partition.topic)?;
            let assignment = topic.partitions.get(&partition.partition)?;
            let assigned = BrokerId::list(&assignment.replicas);
            let moving = BrokerId::list(&[&assignment.adding[..], &assignment.removing].concat());

            let log = match *described.get(&partition)? {
                // A later epoch alone does not show that ZooKeeper is older: a former topic of this name may have had it.
                LocalLog::WithoutId(log)
                    if log.latest_epoch > state.leader_epoch && !self.may_be_ahead =>
                {
                    LocalLog::OtherTopic
                }
                LocalLog::WithoutId(log) => LocalLog::Ready(log),
                log => log,
            };
            let may_be_former_topic = topic.id.is_none() && !self.may_be_ahead;
            Some(Replica { partition, assigned, moving, state, version, log, may_be_former_topic })
        });
        Ok(replicas.collect())
    }

    /// Writes the states that have changed, and logs the outcome. Returns the partitions whose states this broker may not write.
    pub(super) async fn write_steps(
        &mut self,
        client: &ZkClient,
        steps: Vec<(Replica, Step)>,
        brokers: &Brokers,
        now_ms: u64,
    ) -> Result<Vec<TopicPartition>, Error> {
        let changed = steps.iter().filter(|(replica, step)| step.state != replica.state);
        let writes = changed.map(|(replica, step)| {
            Write::SetState(replica.partition.clone(), step.state.clone(), replica.version)
        });
        let failures = write_each_state(client, writes.collect(), &brokers.registered).await?;

        let mut outcomes = ByOutcome::new();
        let mut jumped = Vec::new();
        let mut to_announce = Vec::new();

        for (replica, step) in
            steps.into_iter().filter(|(replica, _)| !failures.contains_key(&replica.partition))
        {
            // A live broker that gains, keeps or loses the leadership has to learn the new epoch from the controller.
            let has_leader = [&replica.state, &step.state]
                .iter()
                .any(|state| brokers.registered.contains(&state.leader));
            if has_leader && step.state.leader_epoch != replica.state.leader_epoch {
                to_announce.push(replica.partition.clone());
            }
            if step.has_jumped {
                jumped.push(replica.partition.clone());
            }
            outcomes.entry(step.outcome).or_default().push(replica.partition);
        }

        if !jumped.is_empty() {
            notices::warn_of_older_zookeeper(&jumped);
        }

        let non_reporting = Vec::from_iter(brokers.non_reporting.iter().copied());
        self.notices.publish(&outcomes, &non_reporting, self.settings, now_ms);
        if !to_announce.is_empty() {
            request_assignments(client, &to_announce).await?;
        }

        let refused = failures.into_iter().filter(|(_, code)| *code == ErrorCode::NoAuth);
        Ok(refused.map(|(partition, _)| partition).collect())
    }

    /// Raises the run number, first on the disks and then in ZooKeeper. If that fails, both keep the previous number.
    pub async fn advance_run(&self, client: &ZkClient, logs: &impl LocalLogs) {
        // A lower number shows that ZooKeeper is an older copy. It has to stay until the next survey has seen it.
        let is_running = logs.reserves_producer_ids();
        self.advance_run_from(logs.inventory().run(), is_running, client, logs).await;
    }

    /// Raises the run number for the last time, and records that this broker has stopped.
    pub async fn end_run(&self, client: &ZkClient, logs: &impl LocalLogs) {
        self.advance_run_from(logs.inventory().run(), false, client, logs).await;
    }

    /// Raises the run number, unless ZooKeeper's is below `least`. `is_running` is [`RunRecord::is_running`].
    ///
    /// [`RunRecord::is_running`]: broker_common::zk::log_reports::RunRecord::is_running
    pub(super) async fn advance_run_from(
        &self,
        least: u64,
        is_running: bool,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) {
        // Until the cluster knows which logs are not whole, a disk must not look current. A directory that has failed cannot
        // get the number, and would return as an older copy.
        if self.last_survey.is_none() || logs.has_failed_dir() {
            return;
        }

        let path = paths::run_record(self.settings.id.get());
        let advance = async {
            let known = read_record(client, self.settings.id).await?.map_or(0, |record| record.run);
            if known < least {
                return Ok(());
            }

            let mut record = match logs.on_disk(move |inventory| inventory.begin_run(known)).await {
                Ok(record) => record,
                Err(error) => {
                    debug!("The run number is not raised: {error}");
                    return Ok(());
                }
            };

            record.is_running = is_running;

            // A volume that was forgotten can still return, however many containers have run without it.
            let awaits_disk = self.suspects.values().any(|one| one.mark == Mark::Recreated);
            record.ends_with_container = logs.ends_with_container() && !awaits_disk;
            let record = logs.add_places(record, awaits_disk).await;
            write_record(client, self.settings.id, &record).await?;
            logs.on_disk(move |inventory| inventory.confirm_run(record.run)).await;
            Ok::<_, Error>(())
        };

        if let Err(error) = advance.await
            && client.state().is_alive()
        {
            warn!(
                "{path} cannot be written: {error}. Until it is, a start does not notice an older copy of a disk"
            );
        }
    }
}
