//! Interface of the shards for handlers: finds the shard of a partition, sends, awaits, puts
//! answers in order.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::records::Origin;
use proto_runtime::metrics::Latency;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::sync::oneshot;

use super::budget::Budget;
use super::command::Command;
use super::state::{InlineAccess, Worker};
use crate::log::{DamageReport, KnownProducers, LogError, Offsets};
use crate::metrics::WaitMeter;
use crate::shard::partition::Partition;
use crate::shard::shared::burst::Burst;
use crate::shard::shared::cleaner::Cleaner;
use crate::shard::shared::clock_watch::ClockWatch;
use crate::shard::shared::context::{IsrEvent, ShardContext};
use crate::shard::shared::damage::DamageBoard;
use crate::shard::shared::recovery::Recovery;
use crate::shard::shared::requests::{
    AppendCondition, AppendItem, AppendReply, Appended, OffsetQuery, OffsetsFound, ReadItem,
    ReadResults, ReadWait, ShardGone, Tries, WhenAppended, not_here_error,
};
use crate::shard::shared::routes::Routes;
use crate::shard::shared::subscription::{Found, ReadItems, Round, Slot, StandingRead};
use crate::shard::shared::sync_queue::Urgency;
use crate::shard::shared::throttle::Throttles;
use crate::threads::Threads;

/// The shards of this broker.
#[derive(Debug, Clone)]
pub struct Shards {
    senders: Arc<[mpsc::Sender<Command>]>,
    inline: Arc<[InlineAccess]>,
    routes: Arc<Routes>,
    threads: Arc<Threads>,
    flush_times: Arc<Latency>,
    pub(in crate::shard) context: Arc<ShardContext>,
}

/// The shards, if they are still in use.
pub(in crate::shard) struct WeakShards {
    senders: Weak<[mpsc::Sender<Command>]>,
    inline: Arc<[InlineAccess]>,
    routes: Arc<Routes>,
    threads: Weak<Threads>,
    flush_times: Arc<Latency>,
    pub(in crate::shard) context: Arc<ShardContext>,
}

impl WeakShards {
    pub(in crate::shard) fn upgrade(&self) -> Option<Shards> {
        Some(Shards {
            senders: self.senders.upgrade()?,
            inline: self.inline.clone(),
            routes: self.routes.clone(),
            threads: self.threads.upgrade()?,
            flush_times: self.flush_times.clone(),
            context: self.context.clone(),
        })
    }
}

/// Records of a coordinator, to be appended to the partition that it leads. `done` is called on the shard's thread:
/// from a commit to its answer there are two hops, as for any produce.
pub struct CoordinatorAppend {
    partition: TopicPartition,
    led_since: LeaderEpoch,
    records: Bytes,
    /// longest wait for those that are in sync; `None`: as with `acks=1`
    commit_within: Option<Duration>,
    done: WhenAppended,
}

impl CoordinatorAppend {
    /// Creates an append that is refused if another broker may have led the partition since that
    /// epoch.
    pub fn new(
        partition: TopicPartition,
        led_since: LeaderEpoch,
        records: Bytes,
        commit_within: Option<Duration>,
        done: WhenAppended,
    ) -> Self {
        Self { partition, led_since, records, commit_within, done }
    }

    fn into_command(self) -> Command {
        let item = AppendItem {
            partition: self.partition,
            records: self.records,
            checked: None,
            provided: AppendCondition::LedSince(self.led_since),
        };
        Command::Append {
            items: vec![item],
            origin: Origin::Coordinator,
            commit_within: self.commit_within,
            burst: None,
            urgency: Urgency::Hurried,
            reply: AppendReply::Call(self.done),
        }
    }

    /// The broker is shutting down.
    fn refuse(self) {
        (self.done)(vec![Appended {
            result: Err(not_here_error(&self.partition)),
            uncommitted: None,
            offsets: Offsets::default(),
            took: Duration::ZERO,
            waited: Duration::ZERO,
        }]);
    }
}

/// An append that was taken into the shards' queues.
#[derive(Debug)]
pub struct PendingAppend(AppendParts);

#[derive(Debug)]
enum AppendParts {
    OneShard(oneshot::Receiver<Vec<Appended>>),
    /// the number of items, and each shard's with their places among them
    Several(usize, Vec<(Vec<usize>, oneshot::Receiver<Vec<Appended>>)>),
}

/// The result of submitting an append.
pub enum Submitted {
    Queued(PendingAppend),
    Full(FullQueue),
}

/// An append for which a shard's queue has no room.
pub struct FullQueue {
    pending: PendingAppend,
    /// with their shards
    commands: Vec<(usize, Command)>,
}

impl FullQueue {
    /// Waits for room. Whatever is to come after it in a partition may be submitted then.
    pub async fn wait_and_submit(self, shards: &Shards) -> Result<PendingAppend, ShardGone> {
        for (shard, command) in self.commands {
            shards.send(shard, command).await?;
        }
        Ok(self.pending)
    }
}

impl PendingAppend {
    /// The answers in the order of the items.
    pub async fn wait(self) -> Result<Vec<Appended>, ShardGone> {
        match self.0 {
            AppendParts::OneShard(answer) => answer.await.map_err(|_| ShardGone),
            AppendParts::Several(count, parts) => collect_in_order(count, parts).await,
        }
    }
}

/// Puts the shards' answers back into the order of the questions.
pub(in crate::shard) async fn collect_in_order<T>(
    count: usize,
    parts: Vec<(Vec<usize>, oneshot::Receiver<Vec<T>>)>,
) -> Result<Vec<T>, ShardGone> {
    let mut all: Vec<Option<T>> = (0..count).map(|_| None).collect();
    for (at, part) in parts {
        for (i, answer) in at.into_iter().zip(part.await.map_err(|_| ShardGone)?) {
            all[i] = Some(answer);
        }
    }
    all.into_iter().collect::<Option<Vec<T>>>().ok_or(ShardGone)
}

impl Shards {
    pub(in crate::shard) fn new(
        senders: Vec<mpsc::Sender<Command>>,
        inline: Vec<InlineAccess>,
        routes: Routes,
        threads: Threads,
        flush_times: Arc<Latency>,
        context: Arc<ShardContext>,
    ) -> Self {
        Self {
            senders: senders.into(),
            inline: inline.into(),
            routes: Arc::new(routes),
            threads: Arc::new(threads),
            flush_times,
            context,
        }
    }

    /// The brokers that live, in order: leaders wait for no others.
    pub fn set_live_brokers(&self, ids: Vec<BrokerId>) {
        self.context.live.store(Arc::new(ids));
    }

    /// Returns the ISR events of leaders; `None` after the first call.
    pub fn take_isr_events(&self) -> Option<UnboundedReceiver<IsrEvent>> {
        self.context.take_events()
    }

    /// Whether a full disk is a state that ends by itself, and not a failure.
    pub fn tolerates_full_disks(&self) -> bool {
        self.context.full.broker().is_some()
    }

    pub fn has_full_dir(&self) -> bool {
        !self.context.full.is_empty()
    }

    /// A number that changes whenever a replica may have lost or regained its room.
    pub fn room_generation(&self) -> u64 {
        self.context.full.generation()
    }

    /// The partitions that need a repair.
    pub fn damage(&self) -> &DamageBoard {
        &self.context.damage
    }

    /// The logs that are not ready yet.
    pub fn recovery(&self) -> &Recovery {
        &self.context.recovery
    }

    /// Producers of all partitions.
    pub(in crate::shard) fn producers(&self) -> &KnownProducers {
        &self.context.producers
    }

    /// Replication quotas and their use.
    pub fn throttles(&self) -> &Throttles {
        &self.context.throttles
    }

    /// Appends that wait for other replicas.
    pub fn uncommitted(&self) -> &WaitMeter {
        &self.context.uncommitted
    }

    /// Commands that wait for the shards.
    pub fn queued_commands(&self) -> usize {
        self.senders.iter().map(|queue| queue.max_capacity() - queue.capacity()).sum()
    }

    /// The threads that the shards run on.
    pub fn threads(&self) -> &Threads {
        &self.threads
    }

    /// Spreads the shards over `threads` threads from now on, at most one thread per shard (`num.io.threads`). Each moves
    /// when it comes to it, with its queue. Returns how many there are.
    pub async fn resize(&self, threads: usize) -> std::io::Result<usize> {
        let count = self.routes.thread_count(threads);
        self.threads.resize(count)?;
        for shard in 0..self.senders.len() {
            if let Some(seat) = self.threads.slot_at(shard) {
                // a shard that has ended needs no thread
                let _ = self.send(shard, Command::Move(seat)).await;
            }
        }
        Ok(count)
    }

    /// Returns `log.flush.gather.ms` as it is in force. It is zero if no log directory gathers.
    pub fn gather_interval(&self) -> Duration {
        self.context.sync_queues.interval()
    }

    /// Durations of the logs' fsyncs.
    pub fn flush_times(&self) -> &Latency {
        &self.flush_times
    }

    /// The time by which old data is deleted.
    pub fn clock(&self) -> &Arc<ClockWatch> {
        &self.context.clock_watch
    }

    pub(in crate::shard) fn context(&self) -> Arc<ShardContext> {
        self.context.clone()
    }

    /// State of the cleaner.
    pub(in crate::shard) fn cleaner(&self) -> &Cleaner {
        &self.context.cleaner
    }

    /// Returns a handle that does not keep the logs open.
    pub(in crate::shard) fn downgrade(&self) -> WeakShards {
        WeakShards {
            senders: Arc::downgrade(&self.senders),
            inline: self.inline.clone(),
            routes: self.routes.clone(),
            threads: Arc::downgrade(&self.threads),
            flush_times: self.flush_times.clone(),
            context: self.context.clone(),
        }
    }

    pub(in crate::shard) fn senders(&self) -> &[mpsc::Sender<Command>] {
        &self.senders
    }

    pub(in crate::shard) fn routes(&self) -> &Routes {
        &self.routes
    }

    pub(in crate::shard) fn shard_index(&self, partition: &TopicPartition) -> usize {
        self.routes.shard_of(partition)
    }

    pub(in crate::shard) async fn send(
        &self,
        shard: usize,
        command: Command,
    ) -> Result<(), ShardGone> {
        self.senders[shard].send(command).await.map_err(|_| ShardGone)
    }

    /// Calls `run` on the caller's thread if the shard is idle. Returns `input` otherwise, which `run` may do too.
    pub(in crate::shard) fn try_run<I, T>(
        &self,
        shard: usize,
        input: I,
        run: impl FnOnce(&mut Worker, I) -> Result<T, I>,
    ) -> Result<T, I> {
        self.inline[shard].try_run(&self.senders[shard], input, run)
    }

    /// Items by shard, each with its place in the request.
    pub(in crate::shard) fn split_by_shard<T>(
        &self,
        items: Vec<T>,
        partition: impl Fn(&T) -> &TopicPartition,
    ) -> Vec<(usize, Vec<usize>, Vec<T>)> {
        if items.len() == 1 || self.senders.len() == 1 {
            let shard = items.first().map_or(0, |i| self.shard_index(partition(i)));
            return vec![(shard, (0..items.len()).collect(), items)];
        }
        let mut by_shard: BTreeMap<usize, (Vec<usize>, Vec<T>)> = BTreeMap::new();
        for (i, item) in items.into_iter().enumerate() {
            let part = by_shard.entry(self.shard_index(partition(&item))).or_default();
            part.0.push(i);
            part.1.push(item);
        }
        by_shard.into_iter().map(|(shard, (at, items))| (shard, at, items)).collect()
    }

    /// Queues records to be appended as leader. Once they are queued, later requests of the caller
    /// come after them in each partition. With a time to commit in, they are answered once all replicas that are in
    /// sync have them, or after that time (acks=all). Without a `burst`, the parts for several shards form one of their own.
    pub fn submit_append(
        &self,
        items: Vec<AppendItem>,
        origin: Origin,
        commit_within: Option<Duration>,
        burst: Option<Burst>,
        urgency: Urgency,
    ) -> Result<Submitted, ShardGone> {
        let mut commands = Vec::new();
        let mut submit = |shard: usize, items, burst| {
            let (reply, answer) = oneshot::channel();
            let command = Command::Append {
                items,
                origin,
                commit_within,
                burst,
                urgency,
                reply: AppendReply::Task(reply),
            };
            match self.senders[shard].try_send(command) {
                Ok(()) => {}
                Err(TrySendError::Full(command)) => commands.push((shard, command)),
                Err(TrySendError::Closed(_)) => return Err(ShardGone),
            }
            Ok(answer)
        };

        let pending = PendingAppend(if let [only] = &items[..] {
            AppendParts::OneShard(submit(self.shard_index(&only.partition), items, burst)?)
        } else {
            let count = items.len();
            let parts = self.split_by_shard(items, |i| &i.partition).into_iter();
            let burst = burst.or_else(|| (parts.len() > 1).then(Burst::default));
            let parts =
                parts.map(|(shard, at, items)| Ok((at, submit(shard, items, burst.clone())?)));
            AppendParts::Several(count, parts.collect::<Result<_, _>>()?)
        });

        Ok(if commands.is_empty() {
            Submitted::Queued(pending)
        } else {
            Submitted::Full(FullQueue { pending, commands })
        })
    }

    /// Appends as leader.
    pub async fn append(
        &self,
        items: Vec<AppendItem>,
        origin: Origin,
    ) -> Result<Vec<Appended>, ShardGone> {
        let pending = match self.submit_append(items, origin, None, None, Urgency::Hurried)? {
            Submitted::Queued(pending) => pending,
            Submitted::Full(full) => full.wait_and_submit(self).await?,
        };
        pending.wait().await
    }

    /// Reads partitions once, each as if it were alone. Waits as [`Self::fetch`] does.
    pub async fn read(
        &self,
        items: Vec<ReadItem>,
        wait: Option<ReadWait>,
    ) -> Result<ReadResults, ShardGone> {
        let items = items.into_iter().enumerate().collect();
        let round = Round::first();
        let wait = wait.unwrap_or_default();
        let mut found = self.wait_for_reads(&round, items, wait, false).await?;
        found.sort_unstable_by_key(|(slot, _)| *slot);

        let budget = Budget::new(usize::MAX, false);
        self.load_offers(&mut found, |_| usize::MAX, budget, wait.max_wait).await?;
        Ok(found.into_iter().map(|(_, found)| found.result).collect())
    }

    /// Reads partitions for a round of a subscription, each as if it were alone. The caller continues with [`Self::load_offers`].
    /// Returns once enough bytes are there, a read fails, or the time is over. The results have all `items`, and the idle
    /// partitions of earlier rounds that have changed, in any order.
    pub async fn fetch(
        &self,
        round: &Round,
        items: ReadItems,
        wait: ReadWait,
    ) -> Result<Vec<(Slot, Found)>, ShardGone> {
        let shares_budget = items.len() > 1;
        self.wait_for_reads(round, items, wait, shares_budget).await
    }

    async fn wait_for_reads(
        &self,
        round: &Round,
        items: ReadItems,
        wait: ReadWait,
        shares_budget: bool,
    ) -> Result<Vec<(Slot, Found)>, ShardGone> {
        let min_bytes = if wait.max_wait.is_zero() { 0 } else { wait.min_bytes };
        let reads = round.issue_reads(items, min_bytes, shares_budget, self.context.now_ms());
        match &reads[..] {
            [] => {}
            [only] => self.subscribe(self.shard_index(&only.item.partition), round, reads).await?,
            _ => {
                for (shard, _, reads) in self.split_by_shard(reads, |read| &read.item.partition) {
                    self.subscribe(shard, round, reads).await?;
                }
            }
        }
        round.wait((min_bytes > 0).then_some(wait.max_wait)).await
    }

    /// Gives a shard its part of a round. The caller's thread does the reads if the shard is idle and they need no file.
    async fn subscribe(
        &self,
        shard: usize,
        round: &Round,
        reads: Vec<StandingRead>,
    ) -> Result<(), ShardGone> {
        let tries = Tries::default();
        let left = self.try_run(shard, reads, |worker, mut reads| {
            if !worker.need_no_file(&reads) {
                return Err(reads);
            }
            worker.read_standing(&mut reads, Some(round.pending_shard()), tries);
            worker.wake_waiters();
            Ok(())
        });
        let Err(reads) = left else { return Ok(()) };
        let pending = Some(round.pending_shard());
        self.send(shard, Command::Subscribe { reads, pending, tries }).await
    }

    /// Offsets by time; the epoch is the reader's, checked if given.
    pub async fn list_offsets(
        &self,
        items: Vec<(TopicPartition, OffsetQuery, Option<LeaderEpoch>)>,
        any_replica: bool,
    ) -> Result<Vec<Result<OffsetsFound, LogError>>, ShardGone> {
        let count = items.len();
        let mut parts = Vec::new();
        for (shard, at, items) in self.split_by_shard(items, |i| &i.0) {
            let (reply, answer) = oneshot::channel();
            let tries = Tries::default();
            let list = Command::ListOffsets { items, any_replica, reply, tries };
            self.send(shard, list).await?;
            parts.push((at, answer));
        }
        collect_in_order(count, parts).await
    }

    /// Takes a coordinator's append, unless its shard's queue is full.
    pub fn try_append(&self, append: CoordinatorAppend) -> Result<(), CoordinatorAppend> {
        let sender = &self.senders[self.shard_index(&append.partition)];
        match sender.try_reserve() {
            Ok(place) => place.send(append.into_command()),
            Err(TrySendError::Full(())) => return Err(append),
            Err(TrySendError::Closed(())) => append.refuse(),
        }
        Ok(())
    }

    /// Queues the marker of a transaction. Returns false, and never calls `done`, if its shard has no room or has ended.
    pub fn try_append_marker(
        &self,
        item: AppendItem,
        commit_within: Duration,
        done: WhenAppended,
    ) -> bool {
        let sender = &self.senders[self.shard_index(&item.partition)];
        let append = Command::Append {
            items: vec![item],
            origin: Origin::Coordinator,
            commit_within: Some(commit_within),
            burst: None,
            urgency: Urgency::Hurried,
            reply: AppendReply::Call(done),
        };
        sender.try_send(append).is_ok()
    }

    /// Appends records for a coordinator, and waits for room in the queue.
    pub async fn append_for_coordinator(&self, append: CoordinatorAppend) {
        let sender = &self.senders[self.shard_index(&append.partition)];
        match sender.reserve().await {
            Ok(place) => place.send(append.into_command()),
            Err(_) => append.refuse(),
        }
    }

    /// Has a partition's shard do something. For threads that may wait.
    pub(in crate::shard) fn blocking_run_on<T: Send + 'static>(
        &self,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, LogError> {
        let (reply, answer) = oneshot::channel();
        let work = Box::new(move |hosted: Result<&mut Partition, LogError>| {
            let _ = reply.send(hosted.and_then(work));
        });
        let command = Command::Run { partition: partition.clone(), work };
        self.blocking_send(partition, command)?;
        let answer = answer.blocking_recv();
        answer.unwrap_or_else(|_| Err(not_here_error(partition)))
    }

    /// Sends a command to a partition's shard. For threads that may wait.
    pub(in crate::shard) fn blocking_send(
        &self,
        partition: &TopicPartition,
        command: Command,
    ) -> Result<(), LogError> {
        let shard = &self.senders[self.shard_index(partition)];
        let sent = shard.blocking_send(command);
        sent.map_err(|_| not_here_error(partition))
    }

    /// Does anything else to one partition, on its shard's thread: truncation, epochs, DeleteRecords,
    /// new settings. Fails with `NotHere` if this broker has no log of it.
    pub async fn run_on<T: Send + 'static>(
        &self,
        partition: TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<Result<T, LogError>, ShardGone> {
        let (reply, answer) = oneshot::channel();
        let shard = self.shard_index(&partition);
        let work = Box::new(move |hosted: Result<&mut Partition, LogError>| {
            let _ = reply.send(hosted.and_then(work));
        });
        self.send(shard, Command::Run { partition, work }).await?;
        answer.await.map_err(|_| ShardGone)
    }

    /// Returns the known damage of each partition that has some.
    pub async fn damage_report(&self) -> Vec<(TopicPartition, DamageReport)> {
        let names: Vec<TopicPartition> = self.damage().lock().keys().cloned().collect();
        let reports = self.inspect_each(&names, |hosted| hosted.log.damage_report()).await;

        let found = names.into_iter().zip(reports.unwrap_or_default());
        let found = found.filter_map(|(name, report)| Some((name, report?)));
        found.filter(|(_, report)| *report != DamageReport::default()).collect()
    }

    /// Returns whether a damaged leader may have an offer to hand over.
    pub fn has_damage_handover(&self) -> bool {
        self.damage().has_handover(self.context().now_ms())
    }

    /// Records a batch that was refused before it reached its shard, so that no later batch overtakes it.
    pub fn record_refusal(&self, partition: &TopicPartition, records: &[u8]) {
        self.context().record_refusal(partition, records);
    }
}
