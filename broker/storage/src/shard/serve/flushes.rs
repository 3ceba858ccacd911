//! Gives a shard's syncs to the threads that run them, and brings their results back.

use std::io;

use broker_common::names::TopicPartition;
use proto_runtime::process::clock::now_ms;
use tokio::sync::mpsc;

use super::command::Command;
use super::state::{InlineAccess, Worker, finish_operation};
use crate::log::{FlushJob, FlushTicket};
use crate::shard::partition::Partition;
use crate::shard::shared::burst::Burst;
use crate::shard::shared::events::Event;
use crate::shard::shared::sync_queue::SyncTask;

/// The waiting reads that the thread of a sync may repeat. The next sync of its disk waits meanwhile.
const MAX_INLINE_READS: usize = 16;

/// A handle that does not keep its shard running.
#[derive(Debug, Clone)]
pub(in crate::shard) struct WeakShard {
    pub(in crate::shard) queue: mpsc::WeakSender<Command>,
    pub(in crate::shard) inline: InlineAccess,
}

impl WeakShard {
    /// Gives the result of a sync to its log. A client waits for that of a tail, so the caller's thread applies it if the shard is idle.
    fn report(&self, partition: TopicPartition, ticket: FlushTicket, result: io::Result<()>) {
        // A shard that has ended has flushed by itself.
        let Some(queue) = self.queue.upgrade() else { return };

        let left = self.inline.try_run(&queue, (ticket, result), |worker, (ticket, result)| {
            let hosted = worker.partitions.get(&partition);
            let has_few_reads = hosted.is_some_and(|hosted| hosted.reads.len() <= MAX_INLINE_READS);
            match worker.seat.clone() {
                Some(seat) if ticket.is_tail() && has_few_reads => {
                    worker.on_flushed(&partition, ticket, result);
                    seat.run_within(|| worker.wake_waiters());
                    Ok(())
                }
                _ => Err((ticket, result)),
            }
        });
        if let Err((ticket, result)) = left {
            let _ = queue.blocking_send(Command::Flushed { partition, ticket, result });
        }
    }
}

pub(in crate::shard) struct FlushTask {
    pub(in crate::shard) partition: TopicPartition,
    pub(in crate::shard) job: FlushJob,
    /// the shard to report to
    pub(in crate::shard) shard: WeakShard,
}

impl FlushTask {
    /// Returns the task in the form that reports its own result to the shard.
    pub(in crate::shard) fn into_sync_task(self) -> SyncTask {
        let Self { partition, job, shard } = self;
        let done = move |ticket, result| shard.report(partition, ticket, result);
        SyncTask { job, done: Box::new(done) }
    }
}

/// Queues the sync that clients wait for, if one is due. It waits for the end of a `burst`.
pub(super) fn queue_due_sync(hosted: &mut Partition, own: &WeakShard, burst: Option<&Burst>) {
    let Some(queue) = hosted.sync_queue().cloned() else { return };
    let Some(job) = hosted.sync_due() else { return };

    let task = FlushTask { partition: hosted.name.clone(), job, shard: own.clone() };
    match burst {
        Some(burst) => burst.submit_sync(queue, task.into_sync_task(), hosted.urgency()),
        None => queue.submit(task.into_sync_task(), hosted.urgency()),
    }
}

impl Worker {
    /// Applies the result of a sync.
    pub(in crate::shard) fn on_flushed(
        &mut self,
        partition: &TopicPartition,
        ticket: FlushTicket,
        result: io::Result<()>,
    ) {
        let Some(hosted) = self.partitions.get_mut(partition) else { return };

        let sole_isr_epoch = hosted.log.sole_isr_epoch();
        // The log itself remembers a failure and reports it.
        let _ = hosted.log.on_flush_done(ticket, result, now_ms());
        if hosted.log.sole_isr_epoch() != sole_isr_epoch {
            let _ = self.events.send(Event::SoleIsrFlushed);
        }
        hosted.on_sync_ended();
        finish_operation(hosted, &self.flusher, &self.own, &self.events, &mut self.to_wake);
    }
}
