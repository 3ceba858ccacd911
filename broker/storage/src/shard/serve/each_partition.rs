//! Runs one operation on many partitions. All shards work on it, with no wait between two partitions.

use broker_common::names::TopicPartition;
use tokio::sync::oneshot;

use super::command::Command;
use super::shards::Shards;
use crate::log::LogError;
use crate::shard::partition::Partition;
use crate::shard::shared::requests::{ShardGone, not_here_error};

/// Partitions that a shard looks at before it serves other commands again.
const MAX_INSPECTED_PARTITIONS: usize = 128;

/// More partitions than this are left to the shards' threads, which work at the same time.
const MAX_INLINE_PARTITIONS: usize = 8;

/// The threads that may do the work on a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunBy {
    Shard,
    /// The caller's too, while the shard is idle. Only for a caller that may wait for the disk.
    ShardOrCaller,
}

impl Shards {
    /// Looks at each partition. The answers are in their order, with `None` for one that has no log here.
    pub async fn inspect_each<T: Send + 'static>(
        &self,
        partitions: &[TopicPartition],
        look: impl Fn(&Partition) -> T + Copy + Send + 'static,
    ) -> Result<Vec<Option<T>>, ShardGone> {
        let mut all: Vec<Option<T>> = partitions.iter().map(|_| None).collect();
        for (shard, places, _) in self.split_by_shard(partitions.to_vec(), |name| name) {
            for places in places.chunks(MAX_INSPECTED_PARTITIONS) {
                let names: Vec<_> = places.iter().map(|at| partitions[*at].clone()).collect();
                let (reply, answer) = oneshot::channel::<Vec<_>>();
                let inspect = Command::Inspect(Box::new(move |hosted| {
                    let find = |name| hosted.get(name).map(|partition| look(partition));
                    let _ = reply.send(names.iter().map(find).collect());
                }));
                self.send(shard, inspect).await?;
                let found = answer.await.map_err(|_| ShardGone)?;
                places.iter().zip(found).for_each(|(at, one)| all[*at] = one);
            }
        }
        Ok(all)
    }

    /// Collects a description of each partition. For threads that may wait.
    pub(in crate::shard) fn survey<T: Send + 'static>(
        &self,
        describe: impl Fn(&mut Partition) -> T + Clone + Send + 'static,
    ) -> Vec<T> {
        let (reply, answers) = std::sync::mpsc::channel();
        for sender in self.senders() {
            let reply = reply.clone();
            let describe = describe.clone();
            let visit = move |hosted: &mut Partition| drop(reply.send(describe(hosted)));
            let _ = sender.blocking_send(Command::Survey(Box::new(visit)));
        }
        drop(reply);
        answers.into_iter().collect()
    }

    /// Does `work` to each partition, on its shard's thread. The answers are in the order of the items.
    pub async fn run_on_each<I: Send + 'static, T: Send + 'static>(
        &self,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> Result<T, LogError> + Clone + Send + 'static,
    ) -> Result<Vec<Result<T, LogError>>, ShardGone> {
        let mut answers = Vec::with_capacity(items.len());
        for (partition, item) in items {
            let (reply, answer) = oneshot::channel();
            let work = work.clone();
            let shard = self.shard_index(&partition);
            let run = Command::Run {
                partition,
                work: Box::new(move |hosted| {
                    let _ = reply.send(hosted.and_then(|hosted| work(hosted, item)));
                }),
            };
            self.send(shard, run).await?;
            answers.push(answer);
        }

        let mut results = Vec::with_capacity(answers.len());
        for answer in answers {
            results.push(answer.await.map_err(|_| ShardGone)?);
        }
        Ok(results)
    }

    /// As [`Self::run_on_each`]. If `run_by` allows it, the caller's thread does the work on a few partitions until it finds a
    /// busy shard.
    pub async fn run_by<I: Send + 'static, T: Send + 'static>(
        &self,
        run_by: RunBy,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> Result<T, LogError> + Copy + Send + 'static,
    ) -> Result<Vec<Result<T, LogError>>, ShardGone> {
        if run_by == RunBy::Shard || items.len() > MAX_INLINE_PARTITIONS {
            return self.run_on_each(items, work).await;
        }

        let mut results = Vec::with_capacity(items.len());
        let mut items = items.into_iter();
        while let Some((partition, item)) = items.next() {
            let tried = self.try_run(self.shard_index(&partition), item, |worker, item| {
                let result = worker.run_work(&partition, |hosted| work(hosted?, item));
                worker.wake_waiters();
                Ok(result)
            });
            match tried {
                Ok(result) => results.push(result),
                Err(item) => {
                    // Nothing overtakes work that is left to a shard.
                    let rest = [(partition, item)].into_iter().chain(&mut items).collect();
                    results.extend(self.run_on_each(rest, work).await?);
                }
            }
        }
        Ok(results)
    }

    /// As [`Self::run_on_each`], for `work` that uses no file and changes nothing that a fetch sees. The caller's thread does
    /// the work until it finds a busy shard.
    pub async fn run_in_memory<I: Send + 'static, T: Send + 'static>(
        &self,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> T + Copy + Send + 'static,
    ) -> Result<Vec<Result<T, LogError>>, ShardGone> {
        let mut results = Vec::with_capacity(items.len());
        let mut items = items.into_iter();
        while let Some((partition, item)) = items.next() {
            let tried = self.try_run(self.shard_index(&partition), item, |worker, item| {
                let hosted = worker.partitions.get_mut(&partition);
                Ok(hosted.map(|hosted| work(hosted, item)))
            });
            match tried {
                Ok(result) => results.push(result.ok_or_else(|| not_here_error(&partition))),
                Err(item) => {
                    let rest = [(partition, item)].into_iter().chain(&mut items).collect();
                    let work = move |hosted: &mut Partition, item| Ok(work(hosted, item));
                    results.extend(self.run_on_each(rest, work).await?);
                }
            }
        }
        Ok(results)
    }
}
