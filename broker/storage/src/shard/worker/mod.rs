//! Carries out the commands of a shard.
//! A read never waits for the disk here: what is not in memory is read elsewhere first.

mod closing;
pub(super) mod runner;

use std::path::Path;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::partition::{Partition, Role};
use super::serve::command::Command;
use super::serve::state::{MAX_CHECKED_BYTES, Worker, finish_operation, send_files_to_delete};
use super::shared::requests::{
    LogCheckpoint, OffsetQuery, OffsetsFound, ReadItem, ReadResults, Tries, not_here_error,
};
use crate::log::{Disk, LoadOptions, Log, LogError, NotCached, RetentionReport, open_log};
use closing::close_each;

/// The results, unless something has to be read first.
fn require_cached<T>(
    results: Vec<Result<T, LogError>>,
) -> Result<Vec<Result<T, LogError>>, Vec<NotCached>> {
    let error = |result: &Result<T, LogError>| result.as_ref().err()?.not_cached().cloned();
    let cold: Vec<NotCached> = results.iter().filter_map(error).collect();
    if cold.is_empty() { Ok(results) } else { Err(cold) }
}

impl Worker {
    pub(super) fn handle(&mut self, command: Command) {
        match command {
            Command::Append { items, origin, commit_within, burst, urgency, reply } => {
                self.stage_appends(items, origin, commit_within, burst, urgency, reply)
            }
            Command::Read { items, reply, tries } => self.read(items, reply, tries),
            Command::Subscribe { mut reads, pending, tries } => {
                self.read_standing(&mut reads, pending, tries)
            }
            Command::ListOffsets { items, any_replica, reply, tries } => {
                self.list_offsets(items, any_replica, reply, tries)
            }
            Command::Run { partition, work } => self.run_work(&partition, work),
            Command::Inspect(look) => look(&self.partitions),
            Command::Host { partition, log, high_watermark } => {
                self.add_partition(partition, *log, high_watermark)
            }
            Command::Open { partition, dir, options, reply } => {
                let _ = reply.send(self.open(partition, &dir, *options));
            }
            Command::Evict { partition, reply } => self.evict(partition, reply),
            Command::Flushed { partition, ticket, result } => {
                self.on_flushed(&partition, ticket, result)
            }
            Command::FailDir(dir) => self.fail_dir(&dir),
            Command::TryRoom => self.resume_after_full_disk(),
            Command::CheckFollowers => self.check_followers(),
            Command::Retain => self.retain(now_ms()),
            Command::FlushDue => {
                self.for_each_partition("flush", |hosted| hosted.log.queue_due_flush(now_ms()));
            }
            Command::ExpireProducers => self.expire_producers(),
            Command::LogSummary { reply } => {
                let compacted = self.partitions.values().filter(|hosted| hosted.may_compact());
                let surveys =
                    compacted.map(|hosted| (hosted.name.clone(), hosted.log.summary_to_compact()));
                let _ = reply.send(surveys.collect());
            }
            Command::Survey(visit) => self.partitions.values_mut().map(Box::as_mut).for_each(visit),
            Command::Collect { reply } => {
                let _ = reply.send(self.collect_checkpoints());
            }
            Command::Close { .. } | Command::Move(_) => {}
        }
    }

    /// Removes a partition from this shard, fails the requests that wait for it, and replies with its log.
    fn evict(&mut self, partition: TopicPartition, reply: oneshot::Sender<Option<Box<Log>>>) {
        self.context.damage.remove(&partition);
        let evicted = self.partitions.remove(&partition);
        let log = evicted.map(|mut evicted| {
            evicted.clear_role();
            self.waiting_appends.resolve_committed(&mut evicted, &mut self.finished_appends);
            let mut reads = Vec::new();
            evicted.take_concerned_reads(&mut reads);
            self.repeat_reads(&mut reads);
            Box::new(evicted.log)
        });

        let _ = reply.send(log);

        // The map returns its memory after thousands of partitions were deleted together.
        if self.partitions.len() < self.partitions.capacity() / 8 {
            self.partitions.shrink_to(self.partitions.len() * 2);
        }
    }

    /// Stops all appends to the logs of a failed directory.
    fn fail_dir(&mut self, dir: &Path) {
        for hosted in
            self.partitions.values_mut().filter(|hosted| hosted.log.dir().parent() == Some(dir))
        {
            hosted.log.poison();
            hosted.failure_reported = true;
        }
    }

    /// Lets the logs that have found their disk full try to append again.
    fn resume_after_full_disk(&mut self) {
        for hosted in self.partitions.values_mut() {
            if !hosted.try_room() {
                continue;
            }
            finish_operation(hosted, &self.flusher, &self.own, &self.events, &mut self.to_wake);
        }
    }

    /// Forgets inactive producers. A jump of the wall clock does not count as inactivity.
    fn expire_producers(&mut self) {
        let jump_ms = self.take_clock_jump_ms();
        let now = now_ms();
        self.for_each_partition("expiry of producers", |Partition { log, .. }| {
            if jump_ms != 0 {
                log.on_clock_jump(jump_ms, now);
            }
            log.expire_producers(now);
            Ok(())
        });
    }

    /// All results, or what is to be read first.
    pub(super) fn read_all(
        &mut self,
        items: &mut [ReadItem],
        disk: Disk,
    ) -> Result<ReadResults, Vec<NotCached>> {
        let mut budget = MAX_CHECKED_BYTES;
        let read = |item: &mut ReadItem| {
            let Some(partition) = self.partitions.get_mut(&item.partition) else {
                return Err(not_here_error(&item.partition));
            };
            let plan = partition.read(item, disk, &mut budget, None);
            // The follower's position may have committed records that other requests wait for.
            if item.follower.is_some() && partition.should_wake_waiters() {
                self.to_wake.push(item.partition.clone());
            }
            plan
        };
        require_cached(items.iter_mut().map(read).collect())
    }

    /// Checks the followers of all partitions. The command arrives eight times in `replica.lag.time.max.ms`, so a late one shows
    /// that this shard has stalled.
    fn check_followers(&mut self) {
        let now_ms = self.context.now_ms();
        let every_ms = self.context.max_lag_ms / 8;
        let late_ms = now_ms - self.followers_checked_ms.unwrap_or(now_ms) - every_ms;
        self.followers_checked_ms = Some(now_ms);

        let pause_ms = if late_ms > every_ms { late_ms } else { 0 };
        self.context.report_pause(pause_ms);
        for partition in self.partitions.values_mut() {
            partition.log.age_checks();
            if partition.check_followers(pause_ms) && partition.should_wake_waiters() {
                self.to_wake.push(partition.name.clone());
            }
        }
    }

    fn read(
        &mut self,
        mut items: Vec<ReadItem>,
        reply: oneshot::Sender<ReadResults>,
        tries: Tries,
    ) {
        match self.read_all(&mut items, tries.disk_access()) {
            Ok(results) => {
                let _ = reply.send(results);
            }
            Err(cold) => {
                let tries = tries.incremented();
                let again = Command::Read { items, reply, tries };
                self.load_first(cold, again);
            }
        }
    }

    fn list_offsets(
        &mut self,
        items: Vec<(TopicPartition, OffsetQuery, Option<LeaderEpoch>)>,
        any_replica: bool,
        reply: oneshot::Sender<Vec<Result<OffsetsFound, LogError>>>,
        tries: Tries,
    ) {
        let now = now_ms();
        let disk = tries.disk_access();
        let mut found = Vec::with_capacity(items.len());
        for (partition, query, epoch) in &items {
            found.push(match self.partitions.get_mut(partition) {
                Some(hosted) => hosted
                    .check_reader(*epoch, any_replica)
                    .and_then(|()| hosted.find_offsets(*query, now, &mut self.scratch, disk)),
                None => Err(not_here_error(partition)),
            });
        }

        self.trim_scratch();
        match require_cached(found) {
            Ok(found) => {
                let _ = reply.send(found);
            }
            Err(cold) => {
                let tries = tries.incremented();
                let again = Command::ListOffsets { items, any_replica, reply, tries };
                self.load_first(cold, again);
            }
        }
    }

    pub(super) fn add_partition(
        &mut self,
        partition: TopicPartition,
        mut log: Log,
        high_watermark: i64,
    ) {
        log.set_high_watermark(high_watermark);
        log.set_keeps_cuts(self.context.keeps_cuts());
        log.set_flush_metric(self.flush_times.clone());
        log.set_producer_counter(self.context.producers.clone());
        if let Some(broker) = self.context.full.broker() {
            log.tolerate_full_disk(broker);
        }
        let mut hosted = Partition::new(partition.clone(), log, self.context.clone());
        hosted.publish_damage();
        self.partitions.insert(partition, Box::new(hosted));
    }

    fn open(
        &mut self,
        partition: TopicPartition,
        dir: &Path,
        options: LoadOptions,
    ) -> Result<(), LogError> {
        if !self.partitions.contains_key(&partition) {
            let start = options.log_start;
            let log = open_log(dir, options)?;
            self.add_partition(partition, log, start);
        }
        Ok(())
    }

    /// Returns how far the time of day was set forward since the last call, if that exceeds a clock's drift: boards
    /// without a battery begin with an old one.
    fn take_clock_jump_ms(&mut self) -> i64 {
        const DRIFT_MS: i64 = 60_000;
        let ahead = now_ms() - self.context.now_ms();
        let jump_ms = ahead - std::mem::replace(&mut self.time_of_day_ahead_ms, ahead);
        if jump_ms.abs() > DRIFT_MS { jump_ms } else { 0 }
    }

    /// Applies retention to all logs at this time of day.
    pub(super) fn retain(&mut self, wall_ms: i64) {
        let report = RetentionReport::default();
        let clock = self.context.clock_watch.read(wall_ms);
        self.for_each_partition("retention", |hosted| {
            let by_size = !hosted.awaits_compaction(&clock);
            hosted.retain(&report, by_size, &clock)
        });
        report.record();
    }

    fn for_each_partition(
        &mut self,
        what: &str,
        act: impl Fn(&mut Partition) -> Result<(), LogError>,
    ) {
        for hosted in self.partitions.values_mut() {
            if hosted.log.is_poisoned() {
                continue;
            }

            let before = hosted.log.offsets();
            // An error of one partition must not stop the others.
            if let Err(e) = act(hosted) {
                tracing::error!("[{}] {what} failed: {e}", hosted.name);
            }
            if hosted.log.offsets() != before {
                hosted.mark_changed();
            }

            send_files_to_delete(&mut hosted.log, &self.events);
            finish_operation(hosted, &self.flusher, &self.own, &self.events, &mut self.to_wake);
        }
    }

    fn collect_checkpoints(&self) -> Vec<LogCheckpoint> {
        self.partitions
            .values()
            .map(|hosted| checkpoint_of(hosted, !hosted.log.is_poisoned()))
            .collect()
    }

    pub(super) fn close(&mut self) -> Vec<LogCheckpoint> {
        let now = now_ms();
        self.waiting_appends.answer_all();
        self.dismiss_reads();

        close_each(self.partitions.values_mut(), |hosted| {
            let closed = hosted.log.close(now);
            if let Err(e) = &closed {
                tracing::error!("[{}] could not be closed cleanly: {e}", hosted.name);
            }
            checkpoint_of(hosted, closed.is_ok())
        })
    }
}

fn checkpoint_of(hosted: &Partition, sound: bool) -> LogCheckpoint {
    LogCheckpoint {
        partition: hosted.name.clone(),
        dir: hosted.log.dir().to_owned(),
        offsets: hosted.log.offsets(),
        first_segment: hosted.log.first_segment(),
        cleaned_to: hosted.log.cleaned_to(),
        sole_isr_epoch: hosted.log.sole_isr_epoch(),
        size: hosted.log.size(),
        bytes_to_recover: if hosted.log.can_add_resume_point() {
            hosted.bytes_to_recover
        } else {
            0
        },
        is_assigned: !matches!(hosted.role(), Role::Unknown),
        sound,
    }
}
