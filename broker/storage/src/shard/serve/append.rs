//! Appends that came together are written together, one call for a partition: the system keeps what it is given at once in
//! few large pieces, which cost it far less than many small ones. An append is neither answered nor visible to readers
//! before it is written.

use std::time::Duration;

use proto::records::Origin;
use proto_runtime::process::clock::now_ms;
use smallvec::SmallVec;
use tokio::time::Instant;

use super::commit_wait::WaitingRequest;
use super::state::{Worker, finish_in_burst};
use crate::log::{AppendInfo, LogError, Offsets};
use crate::shard::partition::waiters::Waiter;
use crate::shard::shared::burst::Burst;
use crate::shard::shared::requests::{AppendItem, AppendReply, Appended, not_here_error};
use crate::shard::shared::sync_queue::Urgency;

/// Bytes, and appends, at which the staged ones are written before more are accepted. Bounds the wait of the first.
const ENOUGH_BYTES: usize = 512 * 1024;
const ENOUGH_APPENDS: usize = 64;

/// The longest wait of an append with acks=1 for its sync. Its producer has given up by then.
const MAX_SYNC_WAIT: Duration = Duration::from_mins(2);

/// Appends that their logs have taken but not written.
#[derive(Default)]
pub(in crate::shard) struct StagedAppends {
    appends: Vec<StagedRequest>,
    /// The bursts of the appends, without repetitions in a row.
    bursts: Vec<Option<Burst>>,
    bytes: usize,
}

impl StagedAppends {
    pub(in crate::shard) fn is_empty(&self) -> bool {
        self.appends.is_empty()
    }
}

struct StagedRequest {
    items: Vec<AppendItem>,
    /// for each the result of its log, and how long that took
    results: SmallVec<[(Result<AppendInfo, LogError>, Duration); 1]>,
    commit_within: Option<Duration>,
    reply: AppendReply,
}

impl Worker {
    /// Validates a request's records, assigns their offsets and buffers them. Writes all staged appends once there are enough.
    pub(in crate::shard) fn stage_appends(
        &mut self,
        mut items: Vec<AppendItem>,
        origin: Origin,
        commit_within: Option<Duration>,
        burst: Option<Burst>,
        urgency: Urgency,
        reply: AppendReply,
    ) {
        let now = now_ms();
        let mut results = SmallVec::with_capacity(items.len());
        for item in &mut items {
            let Some(partition) = self.partitions.get_mut(&item.partition) else {
                self.context.record_refusal(&item.partition, &item.records);
                results.push((Err(not_here_error(&item.partition)), Duration::ZERO));
                continue;
            };
            let checked = item.checked.as_ref().map(|checked| checked.took);
            let begun = (checked.is_none() && may_be_converted(&item.records)).then(Instant::now);
            let needs_all = commit_within.is_some();
            let result = partition.stage_append(item, origin, needs_all, now, &mut self.scratch);
            match &result {
                Ok(info) => partition.note_append(info.last_offset + 1, needs_all, urgency),
                Err(_) => self.context.record_refusal(&item.partition, &item.records),
            }

            let took = checked.or_else(|| Some(begun?.elapsed()));
            results.push((result, took.unwrap_or_default()));
            self.unwritten.bytes += item.records.len();
        }

        self.trim_scratch();
        self.unwritten.appends.push(StagedRequest { items, results, commit_within, reply });
        if self.unwritten.bursts.last() != Some(&burst) {
            self.unwritten.bursts.push(burst);
        }

        let StagedAppends { appends, bytes, .. } = &self.unwritten;
        if *bytes >= ENOUGH_BYTES || appends.len() >= ENOUGH_APPENDS {
            self.write_staged();
        }
    }

    /// Writes the staged appends. Each request is then answered, or parked until the ISR has its records.
    pub(in crate::shard) fn write_staged(&mut self) {
        if self.unwritten.is_empty() {
            return;
        }

        let now = now_ms();
        let mut appends = std::mem::take(&mut self.unwritten.appends);
        self.unwritten.bytes = 0;

        // The shares end only after the waiting fetches have these records.
        if let [only] = &mut self.unwritten.bursts[..] {
            self.written_burst = only.take();
        }
        // The syncs of several partitions must not begin with the first of them.
        let has_one_write = matches!(&appends[..], [only] if only.items.len() == 1);
        let sync_burst =
            self.written_burst.clone().or_else(|| (!has_one_write).then(Burst::default));

        for staged in appends.drain(..) {
            let request_id = self.waiting_appends.next_id();
            let needs_all = staged.commit_within.is_some();
            let each = staged.items.into_iter().zip(staged.results).enumerate();
            let done = each.map(|(at, (item, (result, took)))| {
                let waiter = Waiter { request_id, item: at, needs_all };
                self.finish_append(&item, result, took, waiter, sync_burst.as_ref(), now)
            });

            // the records' memory is free before the connection gets the result
            let done: Vec<Appended> = done.collect();
            if done.iter().any(Appended::is_open) {
                let waiting = WaitingRequest::new(done, staged.reply, &self.context);
                self.park_appends(waiting, staged.commit_within.unwrap_or(MAX_SYNC_WAIT));
            } else {
                self.finished_appends.push((staged.reply, done));
            }
        }

        // The empty vector keeps its capacity for the next appends.
        self.unwritten.appends = appends;

        drop(sync_burst);
        self.wake_waiters();
        self.written_burst = None;
        self.unwritten.bursts.clear();
    }

    /// Writes a staged append, and returns its result. The first call for a partition writes all of its staged batches.
    fn finish_append(
        &mut self,
        item: &AppendItem,
        result: Result<AppendInfo, LogError>,
        took: Duration,
        waiter: Waiter,
        burst: Option<&Burst>,
        now: i64,
    ) -> Appended {
        let Some(partition) = self.partitions.get_mut(&item.partition) else {
            return Appended {
                result,
                uncommitted: None,
                offsets: Offsets::default(),
                took,
                waited: Duration::ZERO,
            };
        };

        let is_staged = result.is_ok();
        let result = result.and_then(|info| partition.write_staged(now).map(|()| info));
        if is_staged && result.is_err() {
            self.context.record_refusal(&item.partition, &item.records);
        }

        let appended = partition.append_result(result, took, waiter);
        finish_in_burst(
            partition,
            burst,
            &self.flusher,
            &self.own,
            &self.events,
            &mut self.to_wake,
        );
        appended
    }
}

/// Whether the append is worth timing: records in old formats and compressed records may be rewritten.
fn may_be_converted(records: &[u8]) -> bool {
    const MAGIC: usize = 16;
    const CODEC: usize = 22;
    records.get(MAGIC).is_some_and(|magic| *magic < 2)
        || records.get(CODEC).is_some_and(|attributes| attributes & 7 > 0)
}
