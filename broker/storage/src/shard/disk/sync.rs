//! The syncs that `log.flush.before.ack` and `flush.messages` ask for. None of them runs on a shard's thread.
//!
//! A leader counts its own records once they are synced, and a follower fetches on from where it has synced, so both hold the
//! high watermark back. With `flush.messages`, an append with acks=1 waits too. While a partition is synced its next appends
//! gather, and the next sync serves them all.

use broker_common::names::TopicPartition;
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::clock::now_ms;

use crate::log::LogError;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::requests::ShardGone;

impl Shards {
    /// Flushes these logs concurrently, and returns a result for each.
    pub async fn sync(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<Result<(), LogError>>, ShardGone> {
        let items = partitions.iter().map(|name| (name.clone(), ())).collect();
        let jobs = self.run_on_each(items, |partition, ()| partition.log.flush_job());
        // the system writes those of several files together
        let runs = jobs.await?.into_iter().map(async |job| {
            let Some(job) = job? else { return Ok(None) };
            let ticket = job.ticket();
            let run = tokio::task::spawn_blocking(move || job.run());
            let result = run.await.unwrap_or_else(|e| Err(std::io::Error::other(e)));
            Ok(Some((ticket, result)))
        });

        let runs: Vec<Result<_, LogError>> = join_bounded(runs.collect()).await;

        // Each flush is reported to its log. That log's answer then replaces the preliminary `Ok`.
        let mut synced = Vec::new();
        let mut places = Vec::new();
        let mut items = Vec::new();
        for (at, (partition, run)) in partitions.into_iter().zip(runs).enumerate() {
            match run {
                Ok(Some(flush)) => {
                    places.push(at);
                    items.push((partition, flush));
                    synced.push(Ok(()));
                }
                Ok(None) => synced.push(Ok(())),
                Err(error) => synced.push(Err(error)),
            }
        }

        let reported = self.run_on_each(items, |partition, (ticket, result)| {
            partition.log.on_flush_done(ticket, result, now_ms())
        });
        for (at, reported) in places.into_iter().zip(reported.await?) {
            synced[at] = reported;
        }
        Ok(synced)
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
