//! A shard's thread: takes commands in the order they came, many at a time, and keeps fetches that
//! wait. A read never waits for the disk here: what is not in memory is read elsewhere first.

use std::collections::HashMap;
use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, mpsc as std_mpsc};

use service_common::metrics::Latency;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::append::StagedAppends;
use super::command::{
    Checkpointed, Command, OffsetQuery, OffsetsFound, ReadItem, ReadResults, ReadWait, Tries,
};
use super::context::ShardContext;
use super::control::Event;
use super::fetch_wait::{Deadlines, MIN_WAITERS_TO_SWEEP, Waiter, Waiters, satisfied};
use super::flusher::FlushTask;
use super::partition::{Partition, Role};
use crate::clock::now_ms;
use crate::log::{Disk, LoadOptions, Log, LogError, NotCached};
use crate::names::TopicPartition;
use crate::threads::ThreadSlot;

/// Commands taken from the queue at once.
const DRAIN: usize = 64;
/// A larger decompression buffer is given back after use.
const SCRATCH_KEPT: usize = 1 << 20;

pub(super) struct Worker {
    pub(super) partitions: HashMap<TopicPartition, Partition>,
    pub(super) waiters: Waiters,
    pub(super) deadlines: Deadlines,
    pub(super) next_waiter: u64,
    /// so many waiters, and those are sent away whose client is gone
    pub(super) crowd: usize,
    pub(super) to_wake: Vec<TopicPartition>,
    pub(super) scratch: Vec<u8>,
    pub(super) unwritten: StagedAppends,
    pub(super) flusher: std_mpsc::Sender<FlushTask>,
    pub(super) own: mpsc::WeakSender<Command>,
    pub(super) events: std_mpsc::Sender<Event>,
    pub(super) context: Arc<ShardContext>,
    flush_times: Arc<Latency>,
    followers_checked_ms: Option<i64>,
    /// how far the time of day was ahead of the uptime
    time_of_day_ahead_ms: i64,
    /// where it runs
    seat: Option<ThreadSlot>,
}

/// The results, unless something has to be read first.
fn all_warm<T>(
    results: Vec<Result<T, LogError>>,
) -> Result<Vec<Result<T, LogError>>, Vec<NotCached>> {
    let error = |result: &Result<T, LogError>| result.as_ref().err()?.cold().cloned();
    let cold: Vec<NotCached> = results.iter().filter_map(error).collect();
    if cold.is_empty() {
        Ok(results)
    } else {
        Err(cold)
    }
}

pub(super) fn not_here(partition: &TopicPartition) -> LogError {
    LogError::NotHere {
        partition: partition.to_string(),
    }
}

impl Worker {
    pub(super) fn new(
        flusher: std_mpsc::Sender<FlushTask>,
        own: mpsc::WeakSender<Command>,
        events: std_mpsc::Sender<Event>,
        flush_times: Arc<Latency>,
        context: Arc<ShardContext>,
    ) -> Self {
        Self {
            flush_times,
            followers_checked_ms: None,
            time_of_day_ahead_ms: now_ms() - context.now_ms(),
            seat: None,
            partitions: HashMap::new(),
            waiters: HashMap::new(),
            deadlines: Deadlines::new(),
            next_waiter: 0,
            crowd: MIN_WAITERS_TO_SWEEP,
            to_wake: Vec::new(),
            scratch: Vec::new(),
            unwritten: StagedAppends::default(),
            flusher,
            own,
            events,
            context,
        }
    }

    /// Runs on a thread until `Close` or until all senders are gone.
    pub(super) fn start(mut self, inbox: mpsc::Receiver<Command>, seat: ThreadSlot) {
        self.seat = Some(seat.clone());
        seat.spawn(self.run_boxed(inbox));
    }

    /// A shard that moves starts itself again, which only a boxed future can do.
    fn run_boxed(self, inbox: mpsc::Receiver<Command>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.run(inbox))
    }

    async fn run(mut self, mut inbox: mpsc::Receiver<Command>) {
        let mut batch = Vec::with_capacity(DRAIN);
        loop {
            let wake = self.deadlines.keys().next().map(|k| k.0);
            tokio::select! {
                biased;
                n = inbox.recv_many(&mut batch, DRAIN) => {
                    if n == 0 {
                        return;
                    }
                    let mut moves_to = None;
                    for command in batch.drain(..) {
                        if !matches!(command, Command::Append { .. }) {
                            self.write_out();
                        }
                        match command {
                            Command::Move(seat) => moves_to = Some(seat),
                            Command::Close { reply } => {
                                let _ = reply.send(self.close());
                                return;
                            }
                            other => self.handle(other),
                        }
                        self.wake_waiters();
                    }
                    // what has come meanwhile is written with it
                    if inbox.is_empty() || moves_to.is_some() {
                        self.write_out();
                    }
                    if let Some(seat) = moves_to {
                        return self.start(inbox, seat);
                    }
                }
                () = tokio::time::sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
            }
            if wake.is_some() {
                self.on_time();
            }
        }
    }

    pub(super) fn handle(&mut self, command: Command) {
        match command {
            Command::Append {
                items,
                origin,
                commit_within,
                reply,
            } => self.take(items, origin, commit_within, reply),
            Command::Read {
                items,
                wait,
                reply,
                tries,
            } => self.read(items, wait, reply, tries),
            Command::Watch {
                items,
                bell,
                max_wait,
            } => self.watch(items, bell, max_wait),
            Command::ListOffsets {
                items,
                reply,
                tries,
            } => self.list_offsets(items, reply, tries),
            Command::Run { partition, work } => self.run_work(&partition, work),
            Command::Host {
                partition,
                log,
                high_watermark,
            } => self.host(partition, *log, high_watermark),
            Command::Open {
                partition,
                dir,
                options,
                reply,
            } => {
                let _ = reply.send(self.open(partition, &dir, *options));
            }
            Command::Evict { partition, reply } => {
                let evicted = self.partitions.remove(&partition);
                let log = evicted.map(|mut evicted| {
                    evicted.clear_role();
                    Self::answer_appends(&mut evicted, &mut self.waiters, &mut self.deadlines);
                    self.wake(evicted.take_concerned(), &partition);
                    Box::new(evicted.log)
                });
                let _ = reply.send(log);
                // the room of thousands that were deleted together is given back
                if self.partitions.len() < self.partitions.capacity() / 8 {
                    self.partitions.shrink_to(self.partitions.len() * 2);
                }
            }
            Command::Flushed {
                partition,
                ticket,
                result,
            } => {
                if let Some(h) = self.partitions.get_mut(&partition) {
                    let sole_isr_epoch = h.log.sole_isr_epoch();
                    // The log itself remembers a failure and reports it.
                    let _ = h.log.flushed(ticket, result, now_ms());
                    if h.log.sole_isr_epoch() != sole_isr_epoch {
                        let _ = self.events.send(Event::StandsAlone);
                    }
                    h.sync_ended();
                    after(h, &self.flusher, &self.own, &self.events, &mut self.to_wake);
                }
            }
            Command::FailDir(dir) => {
                let all = self.partitions.values_mut();
                for hosted in all.filter(|h| h.log.dir().parent() == Some(&dir)) {
                    hosted.log.fail();
                    hosted.failure_reported = true;
                }
            }
            Command::TryRoom => {
                for hosted in self.partitions.values_mut().filter(|h| h.log.lacks_room()) {
                    hosted.log.try_room();
                    hosted.lack_reported = false;
                    after(
                        hosted,
                        &self.flusher,
                        &self.own,
                        &self.events,
                        &mut self.to_wake,
                    );
                }
            }
            Command::CheckFollowers => self.check_followers(),
            Command::Retain => {
                let report = crate::log::RetentionReport::default();
                self.each_log("retention", |log, now| report.apply(log, now));
                report.record();
            }
            Command::FlushDue => self.each_log("flush", Log::queue_due_flush),
            Command::ExpireProducers => {
                let set_by = self.clock_was_set_by();
                self.each_log("expiry of producers", |log, now| {
                    if set_by != 0 {
                        log.clock_was_set(set_by, now);
                    }
                    log.expire_producers(now);
                    Ok(())
                });
            }
            Command::LogSummary { reply } => {
                let logs = self.partitions.values().map(|hosted| (hosted, &hosted.log));
                let compacted = logs.filter(|(_, log)| log.config().compact && !log.is_poisoned());
                let surveys = compacted.map(|(hosted, log)| (hosted.name.clone(), log.survey()));
                let _ = reply.send(surveys.collect());
            }
            Command::Collect { reply } => {
                let _ = reply.send(self.collect());
            }
            Command::Close { .. } | Command::Move(_) => {}
        }
    }

    pub(super) fn trim_scratch(&mut self) {
        if self.scratch.capacity() > SCRATCH_KEPT {
            self.scratch = Vec::new();
        }
    }

    /// All results, or what is to be read first.
    pub(super) fn read_all(
        &mut self,
        items: &mut [ReadItem],
        disk: Disk,
    ) -> Result<ReadResults, Vec<NotCached>> {
        let read = |item: &mut ReadItem| {
            let Some(partition) = self.partitions.get_mut(&item.partition) else {
                return Err(not_here(&item.partition));
            };
            let plan = partition.read(item, disk);
            // its follower may have had what others wait for
            if item.follower.is_some() && partition.concerns_waiters() {
                self.to_wake.push(item.partition.clone());
            }
            plan
        };
        all_warm(items.iter_mut().map(read).collect())
    }

    /// Comes each eighth of the time that a follower may be behind. One that is late shows that this shard stood
    /// still.
    fn check_followers(&mut self) {
        let (now_ms, every_ms) = (self.context.now_ms(), self.context.max_lag_ms / 8);
        let late_ms = now_ms - self.followers_checked_ms.unwrap_or(now_ms) - every_ms;
        self.followers_checked_ms = Some(now_ms);
        let pause_ms = if late_ms > every_ms { late_ms } else { 0 };
        self.context.report_pause(pause_ms);
        for partition in self.partitions.values_mut() {
            if partition.check_followers(pause_ms) && partition.concerns_waiters() {
                self.to_wake.push(partition.name.clone());
            }
        }
    }

    pub(super) fn read(
        &mut self,
        mut items: Vec<ReadItem>,
        wait: Option<ReadWait>,
        reply: oneshot::Sender<ReadResults>,
        tries: Tries,
    ) {
        let results = match self.read_all(&mut items, tries.disk()) {
            Ok(results) => results,
            Err(cold) => {
                let tries = tries.again();
                let again = Command::Read {
                    items,
                    wait,
                    reply,
                    tries,
                };
                return self.load_first(cold, again);
            }
        };
        match wait {
            Some(wait) if !satisfied(&results, wait.min_bytes) && !wait.max_wait.is_zero() => {
                let waiter = Waiter::Read {
                    items,
                    min_bytes: wait.min_bytes,
                    reply,
                };
                self.park(waiter, wait.max_wait);
            }
            _ => {
                let _ = reply.send(results);
            }
        }
    }

    fn list_offsets(
        &mut self,
        items: Vec<(TopicPartition, OffsetQuery, Option<i32>)>,
        reply: oneshot::Sender<Vec<Result<OffsetsFound, LogError>>>,
        tries: Tries,
    ) {
        let (now, disk) = (now_ms(), tries.disk());
        let mut found = Vec::with_capacity(items.len());
        for (partition, query, epoch) in &items {
            found.push(match self.partitions.get_mut(partition) {
                Some(h) => h.find_offsets(*query, *epoch, now, &mut self.scratch, disk),
                None => Err(not_here(partition)),
            });
        }
        self.trim_scratch();
        match all_warm(found) {
            Ok(found) => {
                let _ = reply.send(found);
            }
            Err(cold) => {
                let tries = tries.again();
                let again = Command::ListOffsets {
                    items,
                    reply,
                    tries,
                };
                self.load_first(cold, again);
            }
        }
    }

    /// Has somebody else wait for the disk; then the command comes back. Appends and reads of what is in memory
    /// continue meanwhile.
    pub(super) fn load_first(&self, cold: Vec<NotCached>, again: Command) {
        let (own, seat) = (self.own.clone(), self.seat.clone());
        tokio::task::spawn_blocking(move || {
            // its thread is there until this is done
            let _seat = seat;
            for piece in cold {
                // an error comes again to the one who reads it in the end
                let _ = piece.load();
            }
            if let Some(shard) = own.upgrade() {
                // a shard that has ended has dropped its other callers too
                let _ = shard.blocking_send(again);
            }
        });
    }

    fn run_work(&mut self, partition: &TopicPartition, work: super::command::Work) {
        let Some(hosted) = self.partitions.get_mut(partition) else {
            return work(Err(not_here(partition)));
        };
        let before = hosted.log.offsets().recovery_point;
        work(Ok(hosted));
        if hosted.log.offsets().recovery_point < before {
            // Truncated: recovery must not trust what the checkpoint still has.
            let _ = self.events.send(Event::CheckpointRecoveryPoints);
        }
        hosted.changed();
        send_doomed(&mut hosted.log, &self.events);
        after(
            hosted,
            &self.flusher,
            &self.own,
            &self.events,
            &mut self.to_wake,
        );
    }

    pub(super) fn host(&mut self, partition: TopicPartition, mut log: Log, high_watermark: i64) {
        log.set_high_watermark(high_watermark);
        log.measure_flushes(self.flush_times.clone());
        log.count_producers_with(self.context.producers.clone());
        if let Some(broker) = self.context.full.broker() {
            log.tolerate_full_disk(broker);
        }
        let hosted = Partition::new(partition.clone(), log, self.context.clone());
        self.partitions.insert(partition, hosted);
    }

    fn open(
        &mut self,
        partition: TopicPartition,
        dir: &Path,
        options: LoadOptions,
    ) -> Result<(), LogError> {
        if !self.partitions.contains_key(&partition) {
            let start = options.log_start;
            let log = Log::load(dir, options)?;
            self.host(partition, log, start);
        }
        Ok(())
    }

    /// Returns how far the time of day was set forward since the last call, if that exceeds a clock's drift: boards
    /// without a battery begin with an old one.
    fn clock_was_set_by(&mut self) -> i64 {
        const DRIFT_MS: i64 = 60_000;
        let ahead = now_ms() - self.context.now_ms();
        let set_by = ahead - std::mem::replace(&mut self.time_of_day_ahead_ms, ahead);
        if set_by.abs() > DRIFT_MS { set_by } else { 0 }
    }

    fn each_log(&mut self, what: &str, act: impl Fn(&mut Log, i64) -> Result<(), LogError>) {
        let now = now_ms();
        for hosted in self.partitions.values_mut() {
            if hosted.log.is_poisoned() {
                continue;
            }
            // A bad partition is set aside, not the thread.
            if let Err(e) = act(&mut hosted.log, now) {
                tracing::error!("[{}] {what} failed: {e}", hosted.name);
            }
            send_doomed(&mut hosted.log, &self.events);
            after(
                hosted,
                &self.flusher,
                &self.own,
                &self.events,
                &mut self.to_wake,
            );
        }
    }

    fn collect(&self) -> Vec<Checkpointed> {
        self.partitions
            .values()
            .map(|h| checkpointed(h, !h.log.is_poisoned()))
            .collect()
    }

    pub(super) fn close(&mut self) -> Vec<Checkpointed> {
        let now = now_ms();
        for (_, (waiter, _)) in std::mem::take(&mut self.waiters) {
            match waiter {
                Waiter::Read {
                    mut items, reply, ..
                } => {
                    if let Ok(results) = self.read_all(&mut items, Disk::Wait) {
                        let _ = reply.send(results);
                    }
                }
                Waiter::Appends(waiting) => waiting.reply(),
                Waiter::ChangeCallback { .. } => {}
            }
        }
        let mut all = Vec::with_capacity(self.partitions.len());
        for hosted in self.partitions.values_mut() {
            let closed = hosted.log.close(now);
            if let Err(e) = &closed {
                tracing::error!("[{}] could not be closed cleanly: {e}", hosted.name);
            }
            all.push(checkpointed(hosted, closed.is_ok()));
        }
        all
    }
}

fn checkpointed(hosted: &Partition, sound: bool) -> Checkpointed {
    Checkpointed {
        partition: hosted.name.clone(),
        dir: hosted.log.dir().to_owned(),
        offsets: hosted.log.offsets(),
        first_segment: hosted.log.first_segment(),
        cleaned_to: hosted.log.cleaned_to(),
        sole_isr_epoch: hosted.log.sole_isr_epoch(),
        size: hosted.log.size(),
        is_assigned: !matches!(hosted.role(), Role::Unknown),
        sound,
    }
}

/// A log that has failed takes its whole directory with it, as in Java.
fn report_failure(hosted: &mut Partition, events: &std_mpsc::Sender<Event>) {
    if hosted.log.is_poisoned() && !hosted.failure_reported {
        hosted.failure_reported = true;
        if let Some(dir) = hosted.log.dir().parent() {
            let _ = events.send(Event::DirFailed(dir.to_owned()));
        }
    }
    if hosted.log.lacks_room() && !hosted.lack_reported {
        hosted.lack_reported = true;
        if let Some(dir) = hosted.log.dir().parent() {
            let _ = events.send(Event::NoRoom(dir.to_owned()));
        }
    }
}

/// Files to be removed go to the control thread.
fn send_doomed(log: &mut Log, events: &std_mpsc::Sender<Event>) {
    let doomed = log.take_doomed();
    if !doomed.is_empty() {
        // Without the thread they stay until the next start.
        let _ = events.send(Event::RemoveFiles(doomed));
    }
}

/// After a partition was touched: its flushes go to the flusher, its waiters are looked at soon.
pub(super) fn after(
    hosted: &mut Partition,
    flusher: &std_mpsc::Sender<FlushTask>,
    own: &mpsc::WeakSender<Command>,
    events: &std_mpsc::Sender<Event>,
    to_wake: &mut Vec<TopicPartition>,
) {
    report_failure(hosted, events);
    let rolled = hosted.log.take_flush_jobs().into_iter();
    let urgent = hosted.sync_due();
    let jobs = rolled.map(|job| (job, false));
    for (job, is_urgent) in jobs.chain(urgent.map(|job| (job, true))) {
        let task = FlushTask {
            partition: hosted.name.clone(),
            job,
            shard: own.clone(),
            is_urgent,
        };
        if flusher.send(task).is_err() {
            tracing::error!(
                "[{}] the flusher is gone; a rolled segment is flushed on close",
                hosted.name
            );
        }
    }
    if hosted.concerns_waiters() {
        to_wake.push(hosted.name.clone());
    }
}
