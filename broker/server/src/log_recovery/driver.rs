//! Reads the states of this broker's partitions, applies the rules to them, and writes the results. Also keeps the run number
//! in ZooKeeper and on the disks equal.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use broker_common::ids::{BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::retry;
use broker_common::zk::log_reports::{Condition, Position};
use broker_common::zk::paths;
use broker_storage::shard::{Inventory, Mark};
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::{debug, warn};

use super::elect::{self, Brokers, LogSummary, News, OwnLog, View, Waited};
use super::image::{hash_roles, leaderless};
use super::local_logs::{LocalLog, LocalLogs, look_at_folders};
use super::notices::{self, ByNews, Notices};
use super::writes::{request_assignments, write_each_state};
use super::znodes::{Topics, read_brokers, read_record, read_topics, write_record};
use crate::controller::LeaderAndIsr;
use crate::controller::Write;
use crate::controller::leader_choice::NO_LEADER;
use crate::controller::znodes::read_states;

/// The shortest time between two looks at the states.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Time between two looks while a wait may end by itself, and while none can.
const SHORT_POLL_INTERVAL: Duration = Duration::from_millis(500);
const LONG_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two run numbers. Each costs a write in ZooKeeper and two on each disk.
const RUN_INTERVAL_MS: u64 = 10_000;

/// The broker's configuration, as far as the elections use it.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub id: BrokerId,
    pub session_timeout_ms: u64,
    /// `unclean.recovery.timeout.ms`. `None`: no limit.
    pub timeout_ms: Option<u64>,
    /// `lost.partitions.start.empty`
    pub accepts_loss: bool,
}

/// The findings of a start about a log that is not whole.
#[derive(Debug)]
pub(super) struct Doubt {
    /// [`Mark::Begun`] also stands for a log that is still missing.
    pub(super) mark: Mark,
    /// See [`View::witnessed_isr`].
    pub(super) witnessed_isr: Vec<BrokerId>,
    /// The end of the log at the start. It moves only while a leader lives.
    pub(super) position: Option<Position>,
}

/// One partition of this broker, as ZooKeeper and the disks have it.
pub(super) struct Case {
    pub(super) partition: TopicPartition,
    pub(super) replicas: Vec<BrokerId>,
    moving: Vec<BrokerId>,
    pub(super) state: LeaderAndIsr,
    version: PartitionEpoch,
    /// Never [`LocalLog::WithoutId`].
    pub(super) log: LocalLog,
    /// See [`View::may_be_former_topic`].
    may_be_former_topic: bool,
}

/// One broker's part in the elections by logs, for as long as its process runs.
#[derive(Debug)]
pub struct LogElections {
    pub(super) settings: Settings,
    /// ZooKeeper's run number at the last survey, and the time of that survey.
    pub(super) surveyed: Option<(u64, u64)>,
    /// See [`broker_storage::shard::Survey::may_be_ahead`].
    pub(super) may_be_ahead: bool,
    /// An entry stays until this broker is in the partition's ISR again.
    pub(super) doubts: BTreeMap<TopicPartition, Doubt>,
    /// Since when this broker has seen each partition without a leader.
    leaderless_since_ms: BTreeMap<TopicPartition, u64>,
    notices: Notices,
}

impl LogElections {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            surveyed: None,
            may_be_ahead: false,
            doubts: BTreeMap::new(),
            leaderless_since_ms: BTreeMap::new(),
            notices: Notices::default(),
        }
    }

    /// Takes part in the elections while this broker is registered.
    pub async fn keep(&mut self, client: &ZkClient, logs: &impl LocalLogs) -> Infallible {
        let mut recorded_roles = None;
        let mut run_due_ms = 0;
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
                match run_due_ms - logs.now_ms().min(run_due_ms) {
                    0 => {
                        self.advance_run(client, logs).await;
                        recorded_roles = roles;
                        run_due_ms = logs.now_ms() + RUN_INTERVAL_MS;
                    }
                    ms => wait = Some(wait.unwrap_or(Duration::MAX).min(Duration::from_millis(ms))),
                }
            }

            pause(LOOK_INTERVAL).await;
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

    /// Looks at the partitions that have no leader or a doubtful log. Returns the time until the next look, if one is needed.
    async fn look(
        &mut self,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) -> Result<Option<Duration>, Error> {
        let Settings { id, session_timeout_ms, timeout_ms, .. } = self.settings;
        let mut wanted = leaderless(&logs.image(), id);
        wanted.extend(logs.withheld().into_iter().chain(self.doubts.keys().cloned()));
        if wanted.is_empty() {
            self.leaderless_since_ms.clear();
            return Ok(None);
        }

        let names: BTreeSet<String> =
            wanted.iter().map(|partition| partition.topic.to_string()).collect();
        let topics = read_topics(client, names.into_iter().collect()).await?;
        let cases =
            self.read_cases(client, logs, &topics, |partition| wanted.contains(partition)).await?;
        let brokers = read_brokers(client).await?;
        if !brokers.registered.contains(&id) {
            return Ok(None);
        }

        let (run, surveyed_ms) = self.surveyed.unwrap_or_default();
        let now_ms = logs.now_ms();
        // By then the sessions of machines that are off have ended, so a leader in the state lives.
        let is_witness = now_ms < surveyed_ms + 2 * session_timeout_ms;
        let whole = self.update_doubts(&cases, is_witness, logs.inventory());
        if !whole.is_empty() {
            logs.on_disk(move |inventory| inventory.unmark(&whole)).await;
        }

        let mut since_ms = BTreeMap::new();
        let mut steps = Vec::new();
        let mut is_timed = false;
        for case in cases {
            let log = self.own_log(&case, logs.inventory().is_missing(&case.partition), run);
            let mut view = self.view(&case, &brokers, log);
            if case.state.leader == NO_LEADER && !case.state.reports.is_empty() {
                let since =
                    self.leaderless_since_ms.get(&case.partition).copied().unwrap_or(now_ms);
                since_ms.insert(case.partition.clone(), since);
                let timeout = timeout_ms.is_some_and(|timeout_ms| now_ms - since >= timeout_ms);
                view.waited =
                    Waited { grace: timeout || now_ms - since >= session_timeout_ms, timeout };
            }

            let step = elect::step(&view, &case.state);
            let is_limited =
                matches!(step.news, News::Waits { is_limited: true, .. }) && timeout_ms.is_some();
            is_timed |= step.state != case.state
                || !step.state.reports.is_empty() && (is_limited || !view.waited.grace);
            steps.push((case, step));
        }

        let count = u32::try_from(steps.len()).unwrap_or(u32::MAX);
        let is_open = !since_ms.is_empty();
        self.leaderless_since_ms = since_ms;
        self.write(client, steps, &brokers, now_ms).await?;

        // Thousands of partitions that wait must not keep ZooKeeper busy.
        let least = Duration::from_millis(1) * count;
        Ok(if is_timed {
            Some(SHORT_POLL_INTERVAL.max(least))
        } else {
            is_open.then(|| LONG_POLL_INTERVAL.max(least))
        })
    }

    /// Drops the doubts about logs that are in sync again or gone, and stops witnessing where a leader has lived. Returns the
    /// partitions that are in sync again.
    fn update_doubts(
        &mut self,
        cases: &[Case],
        is_witness: bool,
        inventory: &Inventory,
    ) -> Vec<TopicPartition> {
        let mut doubts = std::mem::take(&mut self.doubts);
        let mut whole = Vec::new();
        for case in cases {
            let Some(mut doubt) = doubts.remove(&case.partition) else { continue };
            if case.state.isr.contains(&self.settings.id) && !inventory.is_missing(&case.partition)
            {
                whole.push(case.partition.clone());
                continue;
            }

            let has_moved = match case.log {
                LocalLog::Ready(log) => *doubt.position.get_or_insert(log.position) != log.position,
                _ => false,
            };
            if has_moved || !is_witness {
                doubt.witnessed_isr.clear();
            }
            self.doubts.insert(case.partition.clone(), doubt);
        }
        whole
    }

    pub(super) fn own_log(&self, case: &Case, is_missing: bool, run: u64) -> OwnLog {
        let mark = self.doubts.get(&case.partition).map(|doubt| doubt.mark);
        let condition = mark.map_or(Condition::Whole, Mark::condition);
        match case.log {
            // A log that has not caught up does not speak for the absent disk.
            _ if is_missing || mark == Some(Mark::Begun) => OwnLog::Missing { run },
            LocalLog::Ready(log) => OwnLog::Present(condition, Some(log)),
            LocalLog::Absent => OwnLog::Present(condition, Some(LogSummary::EMPTY)),
            LocalLog::OtherTopic
            | LocalLog::WithoutId(_)
            | LocalLog::Recovering
            | LocalLog::Failed => OwnLog::Present(condition, None),
        }
    }

    pub(super) fn view<'a>(
        &'a self,
        case: &'a Case,
        brokers: &'a Brokers,
        log: OwnLog,
    ) -> View<'a> {
        View {
            id: self.settings.id,
            replicas: &case.replicas,
            moving: &case.moving,
            brokers,
            log,
            is_zookeeper_older: false,
            may_be_former_topic: case.may_be_former_topic,
            witnessed_isr: self
                .doubts
                .get(&case.partition)
                .map_or(&[], |doubt| &doubt.witnessed_isr),
            waited: Waited::default(),
        }
    }

    /// Reads the `wanted` partitions of these topics that have a replica here and a state.
    pub(super) async fn read_cases(
        &self,
        client: &ZkClient,
        logs: &impl LocalLogs,
        topics: &Topics,
        wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Result<Vec<Case>, Error> {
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
        let partitions: Vec<TopicPartition> =
            own.iter().map(|(partition, _)| partition.clone()).collect();
        let mut described: BTreeMap<_, _> =
            partitions.into_iter().zip(logs.describe(own).await).collect();
        let unclear = described.iter().map(|(partition, log)| (partition.clone(), *log));
        let unclear: Vec<_> = unclear
            .filter(|(_, log)| matches!(log, LocalLog::Absent | LocalLog::OtherTopic))
            .collect();
        if !unclear.is_empty() {
            described.extend(logs.on_disk(|inventory| look_at_folders(unclear, inventory)).await);
        }

        // The states are read after the logs, so a log is ahead of its state only if ZooKeeper has lost something.
        retry(|| client.sync(paths::TOPICS)).await?;
        let states = read_states(client, names).await?.into_iter();
        let cases = states.filter_map(|(partition, state, version)| {
            let topic = topics.get(&*partition.topic)?;
            let assigned = topic.partitions.get(&partition.partition)?;
            let replicas = BrokerId::list(&assigned.replicas);
            let moving = BrokerId::list(&[&assigned.adding[..], &assigned.removing].concat());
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
            Some(Case { partition, replicas, moving, state, version, log, may_be_former_topic })
        });
        Ok(cases.collect())
    }

    /// Writes the states that have changed, and logs the news. Returns the partitions whose states this broker may not write.
    pub(super) async fn write(
        &mut self,
        client: &ZkClient,
        steps: Vec<(Case, elect::Step)>,
        brokers: &Brokers,
        now_ms: u64,
    ) -> Result<Vec<TopicPartition>, Error> {
        let changed = steps.iter().filter(|(case, step)| step.state != case.state);
        let writes = changed.map(|(case, step)| {
            Write::SetState(case.partition.clone(), step.state.clone(), case.version)
        });
        let failures = write_each_state(client, writes.collect(), &brokers.registered).await?;
        let mut news = ByNews::new();
        let mut jumped = Vec::new();
        let mut to_announce = Vec::new();

        for (case, step) in
            steps.into_iter().filter(|(case, _)| !failures.contains_key(&case.partition))
        {
            let has_leader = [&case.state, &step.state]
                .iter()
                .any(|state| brokers.registered.contains(&state.leader));
            if has_leader && step.state.leader_epoch != case.state.leader_epoch {
                to_announce.push(case.partition.clone());
            }
            jumped.extend(step.has_jumped.then(|| case.partition.clone()));
            news.entry(step.news).or_default().push(case.partition);
        }

        if !jumped.is_empty() {
            notices::warn_of_older_zookeeper(&jumped);
        }

        let silent = Vec::from_iter(brokers.silent.iter().copied());
        self.notices.publish(&news, &silent, self.settings.timeout_ms, now_ms);
        if !to_announce.is_empty() {
            request_assignments(client, &to_announce).await?;
        }

        let refused = failures.into_iter().filter(|(_, code)| *code == ErrorCode::NoAuth);
        Ok(refused.map(|(partition, _)| partition).collect())
    }

    /// Raises the run number, first on the disks and then in ZooKeeper. If that fails, both keep the previous number.
    pub async fn advance_run(&self, client: &ZkClient, logs: &impl LocalLogs) {
        // A lower number shows that ZooKeeper is an older copy. It has to stay until the next survey has seen it.
        self.advance_run_from(logs.inventory().run(), client, logs).await;
    }

    /// Raises the run number, unless ZooKeeper's is below `least`.
    pub(super) async fn advance_run_from(
        &self,
        least: u64,
        client: &ZkClient,
        logs: &impl LocalLogs,
    ) {
        // Until the cluster knows which logs are not whole, a disk must not look current. A directory that has failed cannot
        // get the number, and would return as an older copy.
        if self.surveyed.is_none() || logs.has_failed_dir() {
            return;
        }

        let path = paths::run_record(self.settings.id.get());
        let advance = async {
            let known = read_record(client, self.settings.id).await?.map_or(0, |record| record.run);
            if known < least {
                return Ok(());
            }

            let record = match logs.on_disk(move |inventory| inventory.begin_run(known)).await {
                Ok(record) => record,
                Err(error) => {
                    debug!("The run number is not raised: {error}");
                    return Ok(());
                }
            };
            write_record(client, self.settings.id, &record).await?;
            logs.on_disk(move |inventory| inventory.confirm_run(record.run)).await;
            Ok::<_, Error>(())
        };

        if let Err(error) = advance.await {
            if client.state().is_alive() {
                warn!(
                    "{path} cannot be written: {error}. Until it is, a start does not notice an older copy of a disk"
                );
            }
        }
    }
}
