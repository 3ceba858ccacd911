//! Runs one operation on many partitions. All shards work on it, with no wait between two partitions.

use broker_common::names::TopicPartition;
use tokio::sync::oneshot;

use super::command::Command;
use super::partition::Partition;
use super::shards::{ShardGone, Shards};
use crate::log::LogError;

impl Shards {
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
}
