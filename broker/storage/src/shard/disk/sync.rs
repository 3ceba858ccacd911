//! The syncs that `log.flush.before.ack` and `flush.messages` ask for. None of them runs on a shard's thread.
//!
//! A leader counts its own records once they are synced, and a follower fetches on from where it has synced, so both hold the
//! high watermark back. With `flush.messages`, an append with acks=1 waits too. While a log directory is synced, the next
//! appends of all its partitions collect in its queue (`shard/shared/sync_queue.rs`), and the next sync serves them all.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use crate::log::{FlushTicket, LogError};
use crate::shard::partition::Partition;
use crate::shard::serve::each_partition::RunBy;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::requests::{ShardGone, not_here_error};
use crate::shard::shared::sync_queue::{SyncQueue, SyncTask};

/// A question about offsets waits this long for a disk that stalls, and then gets the offsets that are durable.
const MAX_VISIBILITY_WAIT: Duration = Duration::from_secs(10);

/// Queues the tasks of each log directory together.
fn submit_by_dir(mut tasks: Vec<(Arc<SyncQueue>, SyncTask)>, due: Instant) {
    while let Some((queue, _)) = tasks.first() {
        let queue = queue.clone();
        let own = tasks.extract_if(.., |(other, _)| Arc::ptr_eq(other, &queue));
        // A closed queue takes none of them, and they must still leave the list.
        let own: Vec<SyncTask> = own.map(|(_, task)| task).collect();
        queue.submit_all(own, due);
    }
}

impl Shards {
    /// Makes the records of these logs durable, and returns a result for each. The syncs begin after `delay` at the latest.
    pub async fn sync(
        &self,
        run_by: RunBy,
        partitions: Vec<TopicPartition>,
        delay: Duration,
    ) -> Result<Vec<Result<(), LogError>>, ShardGone> {
        let due = Instant::now() + delay;
        let items = partitions.iter().map(|name| (name.clone(), ())).collect();
        let plan = |hosted: &mut Partition, ()| {
            let queue = hosted.sync_queue().cloned().ok_or_else(|| not_here_error(&hosted.name))?;
            Ok(hosted.sync_job()?.map(|job| (queue, job)))
        };
        let planned = self.run_by(run_by, items, plan).await?;

        let mut results = Vec::with_capacity(planned.len());
        let mut tasks = Vec::new();
        let mut answers = Vec::new();
        for (index, (partition, planned)) in partitions.into_iter().zip(planned).enumerate() {
            let Ok(Some((queue, job))) = planned else {
                results.push(planned.map(drop));
                continue;
            };

            let (reply, answer) = oneshot::channel::<(FlushTicket, io::Result<()>)>();
            let done = Box::new(move |ticket, result| drop(reply.send((ticket, result))));
            tasks.push((queue, SyncTask { job, done }));
            answers.push((index, partition, answer));
            results.push(Ok(()));
        }
        submit_by_dir(tasks, due);

        // Each sync is reported to its log. That log's answer then replaces the preliminary `Ok`.
        let mut indexes = Vec::with_capacity(answers.len());
        let mut ended = Vec::with_capacity(answers.len());
        for (index, partition, answer) in answers {
            indexes.push(index);
            ended.push((partition, answer.await.map_err(|_| ShardGone)?));
        }

        let reported = self.run_by(run_by, ended, |hosted, (ticket, result)| {
            hosted.log.on_flush_done(ticket, result, now_ms())?;
            hosted.raise_high_watermark();
            Ok(())
        });
        for (index, reported) in indexes.into_iter().zip(reported.await?) {
            results[index] = reported;
        }
        Ok(results)
    }

    /// Waits until readers see the records that these partitions have answered with `acks=1`, if they have no other replica. With
    /// Apache's broker, a client that writes there and then asks for the end finds its record.
    pub async fn show_answered_records(
        &self,
        mut partitions: Vec<TopicPartition>,
    ) -> Result<(), ShardGone> {
        if !self.context.syncs_first {
            return Ok(());
        }

        let mut hidden =
            self.inspect_each(&partitions, Partition::hides_answered_records).await?.into_iter();
        partitions.retain(|_| hidden.next() == Some(Some(true)));
        if partitions.is_empty() {
            return Ok(());
        }

        // The sync has a task of its own, so that its log learns of a failure even after the wait has ended.
        let shards = self.clone();
        let sync =
            tokio::spawn(
                async move { shards.sync(RunBy::Shard, partitions, Duration::ZERO).await },
            );
        let _ = tokio::time::timeout(MAX_VISIBILITY_WAIT, sync).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use broker_common::ids::{BrokerId, LeaderEpoch};
    use std::sync::Arc;
    use std::time::Duration;

    use proto::records::{BatchBuilder, BatchOptions, Origin};
    use proto_runtime::sync::Mutex;

    use super::*;
    use crate::log::{LoadOptions, LogConfig, open_log};
    use crate::partition::Assignment;
    use crate::shard::SimShard;
    use crate::shard::partition::Partition;
    use crate::shard::shared::requests::{AppendCondition, AppendItem};
    use broker_common::clock::Clock;

    fn hosted(dir: &std::path::Path, name: &TopicPartition, syncs_first: bool) -> SimShard {
        let clock = Clock::manual(Arc::default());
        let mut shard = SimShard::new(Duration::from_secs(10), syncs_first, clock);
        let options = LoadOptions {
            name: name.to_string(),
            config: LogConfig {
                flush_messages: if syncs_first { i64::MAX } else { 1 },
                ..LogConfig::default()
            },
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: 0,
        };
        shard.add_partition(name.clone(), open_log(dir, options).unwrap(), 0);
        let alone = Assignment {
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(1),
            replicas: vec![BrokerId(1)],
            isr: vec![BrokerId(1)],
            ..Assignment::default()
        };
        let lead = move |partition: &mut Partition| partition.become_leader(&alone);
        shard.run_on(name, lead).unwrap();
        shard
    }

    #[test]
    fn one_sync_serves_all_that_came_while_the_last_one_ran() {
        check_answers_follow_syncs(true, true);
    }

    #[test]
    fn flush_messages_delays_each_answer_until_another_thread_has_synced() {
        check_answers_follow_syncs(false, true);
        check_answers_follow_syncs(false, false);
    }

    fn check_answers_follow_syncs(syncs_first: bool, needs_all: bool) {
        let dir = tempfile::tempdir().unwrap();
        let name = TopicPartition::new("t", 0);
        let mut shard = hosted(dir.path(), &name, syncs_first);
        let acknowledged = Arc::new(Mutex::new(Vec::new()));
        for _ in 0..4 {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(1, None, Some(b"v"), std::iter::empty());
            let records = batch.build().unwrap().into();
            let acknowledged = acknowledged.clone();
            let done = Box::new(move |appended: Vec<crate::shard::Appended>| {
                let info = appended[0].result.as_ref().unwrap();
                assert_eq!(appended[0].uncommitted, None);
                acknowledged.lock().push(info.first_offset);
            });
            let item = AppendItem {
                partition: name.clone(),
                records,
                checked: None,
                provided: AppendCondition::Nothing,
            };
            shard.append(item, Origin::Client, needs_all, done);
        }
        let mut seen = Vec::new();
        loop {
            seen.push(acknowledged.lock().clone());
            let visible = shard.log_mut(&name).unwrap().high_watermark();
            assert_eq!(visible as usize, acknowledged.lock().len());
            let mut jobs = shard.take_flushes();
            assert!(jobs.len() <= 1, "one at a time");
            let Some((_, job)) = jobs.pop() else { break };
            let result = job.run();
            shard.on_flush_done(&name, job.ticket(), result);
        }
        assert_eq!(seen, [vec![], vec![0], vec![0, 1, 2, 3]]);
    }
}
