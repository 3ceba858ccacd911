//! A shard without its thread: a simulator does one by one what the thread would do, and has the clock.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, mpsc as std_mpsc};
use std::time::Duration;

use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::records::Origin;
use proto_runtime::process::disk_space::Shortage;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::sync::oneshot;

use super::partition::Partition;
use super::serve::budget::Budget;
use super::serve::command::{Command, DiskTask};
use super::serve::offers::Waves;
use super::serve::state::Worker;
use super::shared::clock_watch::ClockWatch;
use super::shared::context::{IsrEvent, ShardContext};
use super::shared::damage::DamageBoard;
use super::shared::events::Event;
use super::shared::requests::{
    AppendItem, AppendReply, ReadItem, ReadResults, Tries, WhenAppended, not_here_error,
};
use super::shared::subscription::{Found, Round, Slot};
use super::shared::throttle::{Throttles, Window};
use crate::log::{
    CleanError, CleanedSegment, CleanerBuffers, CleanerHost, DirtyRange, Disk, FlushJob,
    FlushTicket, FromFiles, Job, JobKind, Log, LogError, LogSummary, MAX_SEGMENT_BYTES, Offsets,
    last_of_producers, remove_unfinished,
};
use crate::partition::Withdrawal;

/// An append never times out by itself: the caller gives up instead.
const FOR_EVER: Duration = Duration::from_secs(1 << 30);

const CLEANER_BUFFERS: CleanerBuffers = CleanerBuffers {
    map: 1 << 20,
    load_factor: 0.9,
    buffer: 4096,
    decompressed: 1 << 20,
    segment: MAX_SEGMENT_BYTES,
};

/// The host of a simulated compaction.
struct Swaps<'a> {
    shard: &'a mut SimShard,
    partition: &'a TopicPartition,
    summary: &'a LogSummary,
    done: usize,
    limit: usize,
}

impl CleanerHost for Swaps<'_> {
    fn pace(&mut self, _bytes: usize) -> Result<(), CleanError> {
        Ok(())
    }

    fn hand_over(&mut self, cleaned: CleanedSegment) -> Result<(), CleanError> {
        if self.done == self.limit {
            return Err(CleanError::GivenUp);
        }

        let summary = self.summary.clone();
        let install = move |hosted: &mut Partition| hosted.log.install_cleaned(&summary, cleaned);
        if !matches!(self.shard.run_on(self.partition, install), Ok(true)) {
            return Err(CleanError::GivenUp);
        }
        self.done += 1;
        Ok(())
    }
}

/// What the tasks of a broker see of its shard without a call.
#[derive(Clone)]
pub struct SimView(Arc<ShardContext>);

impl SimView {
    pub fn damage(&self) -> &DamageBoard {
        &self.0.damage
    }

    pub fn has_full_dir(&self) -> bool {
        !self.0.full.is_empty()
    }

    pub fn has_damage_handover(&self) -> bool {
        self.0.damage.has_handover(self.0.now_ms())
    }
}

pub struct SimShard {
    worker: Worker,
    context: Arc<ShardContext>,
    isr_events: Option<UnboundedReceiver<IsrEvent>>,
    /// for the threads of a broker's logs
    flushes: std_mpsc::Receiver<DiskTask>,
    events: std_mpsc::Receiver<Event>,
    was_cut: bool,
}

impl SimShard {
    /// `max_lag`: replica.lag.time.max.ms; `syncs_first`: log.flush.before.ack
    pub fn new(max_lag: Duration, syncs_first: bool, clock: Clock) -> Self {
        let throttles = Throttles::new(Window::default(), Window::default());
        let context = Arc::new(ShardContext::new(max_lag, syncs_first, clock, throttles));
        let (flusher, flushes) = std_mpsc::channel();
        let (control, events) = std_mpsc::channel();
        let (own, _) = mpsc::channel(1);
        let times = Arc::default();
        let mut worker = Worker::new(flusher, own.downgrade(), control, times, context.clone());
        worker.first_try = Tries::LAST;
        Self { worker, isr_events: context.take_events(), context, flushes, events, was_cut: false }
    }

    /// The brokers that live, in order.
    pub fn set_live_brokers(&self, ids: Vec<BrokerId>) {
        self.context.live.store(Arc::new(ids));
    }

    pub fn add_partition(&mut self, partition: TopicPartition, log: Log, high_watermark: i64) {
        self.worker.add_partition(partition, log, high_watermark);
    }

    pub fn has_partition(&self, partition: &TopicPartition) -> bool {
        self.worker.partitions.contains_key(partition)
    }

    /// All partitions, in no order.
    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.worker.partitions.values().map(Box::as_ref)
    }

    /// A log, for reads that the shard is not to notice.
    pub fn log_mut(&mut self, partition: &TopicPartition) -> Option<&mut Log> {
        Some(&mut self.worker.partitions.get_mut(partition)?.log)
    }

    /// The log moves out.
    pub fn remove(&mut self, partition: &TopicPartition) {
        let (reply, _) = oneshot::channel();
        self.handle(Command::Evict { partition: partition.clone(), reply });
    }

    /// Whether a truncation has lowered an offset since this was last asked: checkpoints are to be written.
    pub fn take_was_truncated(&mut self) -> bool {
        std::mem::take(&mut self.was_cut)
    }

    /// Treats a disk without room as full, and not as failed. To be called before partitions are added.
    pub fn tolerate_full_disk(&self, broker: BrokerId) {
        self.context.full.enable(broker);
    }

    /// Takes a check of the free space, for all logs. To be called at each change, and each second while the disk is full.
    pub fn check_room(&mut self, is_full: bool) {
        let dirs = self.worker.partitions.values().filter_map(|hosted| hosted.log.dir().parent());
        let full = dirs.map(|dir| (dir.to_owned(), Shortage::Bytes(1)));
        self.context.full.set(if is_full { full.collect() } else { BTreeMap::new() });
        self.handle(Command::TryRoom);
        self.context.full.next_generation();
    }

    pub fn view(&self) -> SimView {
        SimView(self.context.clone())
    }

    pub fn room_generation(&self) -> u64 {
        self.context.full.generation()
    }

    /// Returns the offers of replicas without room to leave their ISRs, in the order of the partitions.
    pub fn withdrawals(&mut self) -> Vec<(TopicPartition, Withdrawal)> {
        let offers = self
            .worker
            .partitions
            .iter_mut()
            .filter_map(|(name, hosted)| Some((name.clone(), hosted.offer_withdrawal()?)));
        let mut offers: Vec<_> = offers.collect();
        offers.sort_by(|a, b| a.0.cmp(&b.0));
        offers
    }

    /// Appends as leader. `done` may be called at any later moment; with `needs_all` once all that are in sync have it.
    pub fn append(
        &mut self,
        item: AppendItem,
        origin: Origin,
        needs_all: bool,
        done: WhenAppended,
    ) {
        let within = needs_all.then_some(FOR_EVER);
        let reply = AppendReply::Call(done);
        self.worker.stage_appends(vec![item], origin, within, None, super::Urgency::Hurried, reply);
        self.worker.write_staged();
        self.remove_files();
    }

    /// Records a batch that was refused before it reached the shard.
    pub fn record_refusal(&self, partition: &TopicPartition, records: &[u8]) {
        self.context.record_refusal(partition, records);
    }

    /// A follower's position counts the first time.
    pub fn read(&mut self, items: &mut [ReadItem]) -> ReadResults {
        let read = self.worker.read_all(items, Disk::Wait);
        self.worker.wake_waiters();
        read.unwrap_or_default()
    }

    /// Reads partitions for a round of a subscription, now and whenever they change.
    pub fn subscribe(&mut self, round: &Round, items: Vec<(Slot, ReadItem)>, min_bytes: usize) {
        self.handle(Command::Subscribe {
            reads: round.issue_reads(items, min_bytes, true, self.context.now_ms()),
            pending: Some(round.pending_shard()),
            tries: Tries::LAST,
        });
    }

    /// Replaces the offers among the results of a round with records.
    pub fn load_offers<T>(&mut self, results: &mut [(T, Found)], max_bytes: usize) {
        let results = results.iter_mut().map(|(_, found)| (usize::MAX, found)).collect();
        let mut waves = Waves::new(results, Budget::new(max_bytes, false));
        while let Some(mut reads) = waves.next_reads() {
            waves.on_read(self.read(&mut reads));
        }
    }

    /// Does anything else to one partition.
    pub fn run_on<T: Send + 'static>(
        &mut self,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, LogError> {
        let (reply, mut answer) = oneshot::channel();
        let work = Box::new(move |hosted: Result<&mut Partition, LogError>| {
            let _ = reply.send(hosted.and_then(work));
        });
        self.handle(Command::Run { partition: partition.clone(), work });
        answer.try_recv().unwrap_or_else(|_| Err(not_here_error(partition)))
    }

    /// Applies retention to all logs at this time of day, as the control thread has it done.
    pub fn retain(&mut self, wall_ms: i64) {
        self.worker.retain(wall_ms);
        self.worker.wake_waiters();
        self.remove_files();
    }

    /// Compacts a log if that is due, as a cleaner thread does, but gives up after `max_swaps` new segments. If the log has
    /// changed, returns the end of the records that may have replaced older ones.
    pub fn compact(
        &mut self,
        partition: &TopicPartition,
        wall_ms: i64,
        max_swaps: usize,
    ) -> Option<i64> {
        let hosted = self.worker.partitions.get(partition)?;
        if !hosted.may_compact() || !hosted.may_run(JobKind::Compaction) {
            return None;
        }

        let summary = hosted.log.summary();
        let clock = self.context.clock_watch.read(wall_ms);
        let dirty = DirtyRange::from_summary(&summary, &clock, &mut FromFiles(&summary)).ok()?;
        if !dirty.is_due(summary.config.min_cleanable_ratio) {
            return None;
        }

        let producers = last_of_producers(&hosted.log);
        let job = Job {
            summary,
            dirty,
            producers,
            clock,
            purgeable_end: hosted.purgeable_end(),
            gives_up_hold: false,
        };
        let mut swaps =
            Swaps { shard: self, partition, summary: &job.summary, done: 0, limit: max_swaps };
        let result = job.run(CLEANER_BUFFERS, &mut swaps);
        let has_changed = swaps.done > 0;
        if result.is_err() {
            remove_unfinished(&job.summary.dir);
        }

        let _ = self.run_on(partition, move |hosted| {
            match result {
                Ok((end, stats)) => {
                    hosted.log.record_cleaned(&job.summary, end, stats.deletion_bytes)
                }
                Err(CleanError::Damaged { segment, .. }) => hosted.log.suspect_offset(segment),
                Err(_) => {}
            }
            Ok(())
        });
        has_changed.then_some(dirty.end)
    }

    /// The time by which old data is deleted. Its first reading is believed.
    pub fn clock(&self) -> &Arc<ClockWatch> {
        &self.context.clock_watch
    }

    /// To be called each eighth of `max_lag`.
    pub fn check_followers(&mut self) {
        self.handle(Command::CheckFollowers);
    }

    /// Returns the ISR events of leaders, in the order of the partitions.
    pub fn take_isr_events(&mut self) -> Vec<IsrEvent> {
        let mut found = Vec::new();
        while let Some(Ok(event)) = self.isr_events.as_mut().map(UnboundedReceiver::try_recv) {
            found.push(event);
        }
        found.sort_by_cached_key(|event| match event {
            IsrEvent::Wanted(wanted) => wanted.partition.clone(),
            IsrEvent::Left(partition, _) | IsrEvent::Stopping(partition, _) => partition.clone(),
        });
        found
    }

    /// Returns the pending flush jobs; then [`Self::on_flush_done`].
    pub fn take_flushes(&mut self) -> Vec<(TopicPartition, FlushJob)> {
        let flushes = self.flushes.try_iter().filter_map(|task| match task {
            DiskTask::Flush(task) => Some((task.partition, task.job)),
            DiskTask::WriteBack(_) => None,
        });
        flushes.collect()
    }

    pub fn on_flush_done(
        &mut self,
        partition: &TopicPartition,
        ticket: FlushTicket,
        result: io::Result<()>,
    ) {
        self.handle(Command::Flushed { partition: partition.clone(), ticket, result });
    }

    /// Offsets for the checkpoints.
    pub fn offsets(&self) -> BTreeMap<TopicPartition, Offsets> {
        self.worker
            .partitions
            .iter()
            .map(|(name, hosted)| (name.clone(), hosted.log.offsets()))
            .collect()
    }

    /// Flushes and closes all logs; whether that went well for all.
    pub fn close(&mut self) -> bool {
        self.worker.close().iter().all(|closed| closed.sound)
    }

    fn handle(&mut self, command: Command) {
        self.worker.handle(command);
        self.worker.wake_waiters();
        self.remove_files();
    }

    /// Removes files at once: no simulated reader uses a file after its request.
    fn remove_files(&mut self) {
        for event in self.events.try_iter() {
            match event {
                Event::RemoveFiles(files) => {
                    files.iter().for_each(crate::log::FileToDelete::remove)
                }
                Event::Truncated => self.was_cut = true,
                _ => {}
            }
        }
    }
}
