//! Carries out the controller's writes to ZooKeeper: each multi begins with a check of /controller_epoch's version, and
//! those of one event are on their way together. Mirrors the writing half of kafka.zk.KafkaZkClient.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_common::ids::{BrokerId, ControllerEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, create_all, create_op, get, retry};
use broker_common::zk::paths;
use broker_storage::mutants::{self, Mutant};
use proto::zk::ErrorCode as ZkCode;
use proto_client::zk_client::{Error, Op, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::process::pause::pause;
use tracing::{info, warn};

use super::driver::ControlLoss;
use super::multi_ops::{MAX_OPS, delete_op, is_long, ops_of, path_of, split_into_batches};
use super::znodes::{decode_state, read_topic};
use super::{LeaderAndIsr, MissedDeletion, Write, WriteResult};

/// Limit of the notes for one broker, which may never return. It keeps the logs of further topics for an operator.
const MAX_MISSED_DELETIONS: i32 = 10_000;

/// Writes the controller's changes to ZooKeeper.
pub(super) struct Writer {
    pub(super) client: ZkClient,
    /// of this broker
    pub(super) id: BrokerId,
    /// of the leadership
    pub(super) epoch: ControllerEpoch,
    /// version of /controller_epoch by which every write is fenced
    pub(super) epoch_version: i32,
}

impl Writer {
    /// The result of each write. States of partitions go first and together, since a successor continues from them,
    /// then topics; the znodes of requests are removed last.
    pub(super) async fn write(
        &self,
        writes: Vec<Write>,
    ) -> Result<Vec<(Write, WriteResult)>, ControlLoss> {
        let is_state =
            |write: &Write| matches!(write, Write::CreateState(..) | Write::SetState(..));
        let (states, others): (Vec<_>, Vec<_>) = writes.into_iter().partition(is_state);
        self.create_parents(&states).await?;

        let writes = split_into_batches(states).into_iter();
        let writes = writes.map(|batch| self.write_states(batch));
        let written = try_join_bounded(writes.collect()).await?;
        let mut written: Vec<_> = written.into_iter().flatten().collect();

        let is_topic =
            |write: &Write| matches!(write, Write::SetTopic(..) | Write::DeleteTopic(..));
        let (topics, others): (Vec<_>, Vec<_>) = others.into_iter().partition(is_topic);
        let writes = topics.iter().map(|write| self.write_one(write));
        let outcomes = try_join_bounded(writes.collect()).await?;
        written.extend(topics.into_iter().zip(outcomes));

        for write in others {
            let outcome = self.write_one(&write).await?;
            written.push((write, outcome));
        }
        Ok(written)
    }

    /// Creates the parent znodes of new partitions.
    async fn create_parents(&self, states: &[Write]) -> Result<(), ControlLoss> {
        let new = states.iter().filter_map(|write| match write {
            Write::CreateState(tp, _) => Some(&*tp.topic),
            _ => None,
        });
        let topics: BTreeSet<&str> = new.collect();
        let parents: Vec<String> = topics.into_iter().map(paths::partitions).collect();
        let create = parents.iter().map(|path| self.create_all(path));
        try_join_bounded(create.collect()).await?;
        Ok(())
    }

    /// Creates each znode. A refused one concerns its topic alone, and shows when its state is
    /// written.
    async fn create_all(&self, path: &str) -> Result<(), ControlLoss> {
        split_refusal(create_all(&self.client, path, None).await).map(drop)
    }

    /// Writes states in one multi, and repeats it without those that another writer has changed. After any other refusal,
    /// each state is written by itself.
    async fn write_states(
        &self,
        mut writes: Vec<Write>,
    ) -> Result<Vec<(Write, WriteResult)>, ControlLoss> {
        let mut results = Vec::with_capacity(writes.len());
        while !writes.is_empty() {
            let ops = writes.iter().flat_map(ops_of).collect();
            let Err(code) = self.run_fenced_multi(ops).await? else {
                for write in writes {
                    let version = version_after(&write);
                    results.push((write, WriteResult::Done(version)));
                }
                return Ok(results);
            };
            if code != ZkCode::BadVersion {
                break;
            }

            let conflicts = writes.iter().map(|write| self.find_conflict(write));
            let conflicts = try_join_bounded(conflicts.collect()).await?;
            if conflicts.iter().all(Option::is_none) {
                break;
            }
            for (write, conflict) in std::mem::take(&mut writes).into_iter().zip(conflicts) {
                match conflict {
                    Some(result) => results.push((write, result)),
                    None => writes.push(write),
                }
            }
        }

        let each = writes.iter().map(|write| self.write_state(write));
        let outcomes = try_join_bounded(each.collect()).await?;
        results.extend(writes.into_iter().zip(outcomes));
        Ok(results)
    }

    /// Returns the result of a write whose znode no longer has the expected version.
    async fn find_conflict(&self, write: &Write) -> Result<Option<WriteResult>, ControlLoss> {
        let Write::SetState(tp, wanted, expected) = write else {
            return Ok(None);
        };
        Ok(match self.read_state(tp, wanted, ZkCode::BadVersion).await? {
            WriteResult::State(_, version) if version == *expected => None,
            WriteResult::Failed(_) => None,
            result => Some(result),
        })
    }

    async fn write_state(&self, write: &Write) -> Result<WriteResult, ControlLoss> {
        let (Write::CreateState(tp, state) | Write::SetState(tp, state, _)) = write else {
            return Ok(WriteResult::Failed("not a state".into()));
        };

        // The partition's znode may exist already, so it is created outside the multi.
        let mut ops = ops_of(write);
        if matches!(write, Write::CreateState(..)) {
            let parent = paths::partition(&tp.topic, tp.partition);
            self.create_all(&parent).await?;
            ops.drain(..ops.len() - 1);
        }

        let outcome = match self.run_fenced_multi(ops).await? {
            Ok(()) => WriteResult::Done(version_after(write)),
            Err(code) if is_refusal(code) => WriteResult::Failed(format!("{code:?}")),
            Err(code) => self.read_state(tp, state, code).await?,
        };
        if let WriteResult::Failed(why) = &outcome {
            warn!("[Controller id={}] state of {tp} is not written: {why}", self.id);
        }
        Ok(outcome)
    }

    /// Reads the state that prevented a write. If it is the `wanted` one, an attempt whose answer was lost has written it.
    async fn read_state(
        &self,
        tp: &TopicPartition,
        wanted: &LeaderAndIsr,
        code: ZkCode,
    ) -> Result<WriteResult, ControlLoss> {
        let path = paths::partition_state(&tp.topic, tp.partition);
        let node = match split_refusal(get(&self.client, &path, false).await)? {
            Ok(node) => node,
            Err(code) => return Ok(WriteResult::Failed(format!("{code:?}"))),
        };
        match node.map(|(data, stat)| (decode_state(&data), stat.version)) {
            Some((Ok(state), _)) if state.controller_epoch > self.epoch => Err(ControlLoss::Fenced),
            Some((Ok(state), version)) if state == *wanted => Ok(WriteResult::Done(version)),
            Some((Ok(state), version)) => Ok(WriteResult::State(state, PartitionEpoch(version))),
            Some((Err(e), _)) => Ok(WriteResult::Failed(e.to_string())),
            None => Ok(WriteResult::Failed(format!("{tp}: {code:?}"))),
        }
    }

    async fn write_one(&self, write: &Write) -> Result<WriteResult, ControlLoss> {
        if let Write::DeleteTopic(name, missed) = write {
            return self.delete_topic(name, missed.as_ref()).await;
        }

        match (self.run_fenced_multi(ops_of(write)).await?, write) {
            (Ok(()), _) => Ok(WriteResult::Done(version_after(write))),
            (Err(ZkCode::ConnectionLoss), _) => {
                let ops = ops_of(write);
                let path = ops.first().map_or("a znode", |op| path_of(op));
                warn!(
                    "[Controller id={}] {path} is not written: it would be longer than ZooKeeper takes \
                     (jute.maxbuffer); move fewer partitions of a topic at once",
                    self.id
                );
                Ok(WriteResult::Failed("too long".into()))
            }
            (Err(code), Write::SetTopic(name, ..)) if is_refusal(code) => {
                warn!("[Controller id={}] topic {name} is not written: {code:?}", self.id);
                Ok(WriteResult::Failed(format!("{code:?}")))
            }
            (Err(_), Write::SetTopic(name, ..)) => {
                Ok(WriteResult::Topic(read_topic(&self.client, name).await?))
            }
            (Err(ZkCode::NoNode), _) => Ok(WriteResult::Done(0)),
            (Err(code), _) => Ok(WriteResult::Failed(format!("{code:?}"))),
        }
    }

    /// Deletes notifications, many in each multi. One that cannot be deleted stays, and is read again with the next ones.
    pub(super) async fn delete_notifications(&self, paths: &[String]) -> Result<(), ControlLoss> {
        let batches = paths.chunks(MAX_OPS).map(|batch| self.delete_batch(batch));
        try_join_bounded(batches.collect()).await.map(drop)
    }

    async fn delete_batch(&self, paths: &[String]) -> Result<(), ControlLoss> {
        let ops: Vec<Op> = paths.iter().cloned().map(delete_op).collect();
        if self.run_fenced_multi(ops.clone()).await?.is_ok() {
            return Ok(());
        }

        let each = ops.into_iter().map(|op| self.run_fenced_multi(vec![op]));
        try_join_bounded(each.collect()).await.map(drop)
    }

    /// From the leaves up; the request to delete goes last, so that a successor continues with it. Without that request
    /// nothing is deleted: an operator has cancelled it, or a client has created the topic again.
    async fn delete_topic(
        &self,
        name: &str,
        missed: Option<&MissedDeletion>,
    ) -> Result<WriteResult, ControlLoss> {
        let mark = paths::delete_topic(name);
        let is_marked = || Op::Check { path: mark.clone(), version: -1 };
        let below = match split_refusal(self.list_topic_znodes(name).await)? {
            Ok(below) => below,
            Err(code) => return Ok(self.report_failed_delete(&paths::partitions(name), code)),
        };
        for chunk in below.chunks(MAX_OPS) {
            let deletions = chunk.iter().cloned().map(delete_op);
            let ops = std::iter::once(is_marked()).chain(deletions);
            if self.run_fenced_multi(ops.collect()).await?.is_ok() {
                continue;
            }

            for path in chunk {
                let ops = vec![is_marked(), delete_op(path.clone())];
                match self.run_fenced_multi(ops).await? {
                    Ok(()) | Err(ZkCode::NoNode) => {}
                    Err(code) => return Ok(self.report_failed_delete(path, code)),
                }
            }
        }

        // in one transaction, because a client may create the topic again as soon as it is gone
        while self.exists(&mark).await? {
            let mut last = vec![delete_op(mark.clone())];
            for path in [paths::topic(name), paths::topic_config(name)] {
                if self.exists(&path).await? {
                    last.push(delete_op(path));
                }
            }
            if let Some(missed) = missed {
                last.extend(self.prepare_notes(name, missed).await?);
            }

            match self.run_fenced_multi(last).await? {
                Ok(()) => {
                    info!(
                        "[Controller id={}] deletion of topic {name} successfully completed",
                        self.id
                    );
                    return Ok(WriteResult::Done(0));
                }
                // another client has deleted or created one of them
                Err(ZkCode::NoNode) => {}
                Err(code) => return Ok(self.report_failed_delete(&paths::topic(name), code)),
            }
        }
        Ok(WriteResult::Topic(read_topic(&self.client, name).await?))
    }

    /// Returns the operations that note a deletion for the brokers that miss it, and creates their parents.
    async fn prepare_notes(
        &self,
        name: &str,
        missed: &MissedDeletion,
    ) -> Result<Vec<Op>, ControlLoss> {
        let mut ops = Vec::new();
        for broker in &missed.brokers {
            let folder = paths::missed_deletions(broker.get());
            self.create_all(&folder).await?;
            let stat = retry(|| self.client.exists(&folder, false)).await?;
            let has_room = stat.is_some_and(|stat| stat.num_children < MAX_MISSED_DELETIONS);

            let path = format!("{folder}/{}", missed.topic_id);
            if has_room && !self.exists(&path).await? {
                ops.push(create_op(path, name.into()));
            }
        }
        Ok(ops)
    }

    async fn exists(&self, path: &str) -> Result<bool, ControlLoss> {
        let stat = retry(|| self.client.exists(path, false)).await?;
        Ok(stat.is_some())
    }

    fn report_failed_delete(&self, path: &str, code: ZkCode) -> WriteResult {
        warn!("[Controller id={}] {path} is not deleted: {code:?}", self.id);
        WriteResult::Failed(format!("{code:?}"))
    }

    /// The znodes below a topic's, from the leaves up.
    async fn list_topic_znodes(&self, name: &str) -> Result<Vec<String>, Error> {
        let parent = paths::partitions(name);
        let partitions = children(&self.client, &parent, false).await?;
        let below = partitions.iter().map(|partition| {
            let path = format!("{parent}/{partition}");
            async move {
                let names = children(&self.client, &path, false).await?;
                let mut to_delete: Vec<String> =
                    names.iter().map(|name| format!("{path}/{name}")).collect();
                to_delete.push(path);
                Ok::<_, Error>(to_delete)
            }
        });
        let mut to_delete = try_join_bounded(below.collect()).await?.concat();
        to_delete.push(parent);
        Ok(to_delete)
    }

    /// Applies all of `ops` or none, and only while this is the controller. The inner error is ZooKeeper's refusal.
    async fn run_fenced_multi(&self, mut ops: Vec<Op>) -> Result<Result<(), ZkCode>, ControlLoss> {
        let fence = Op::Check {
            path: paths::CONTROLLER_EPOCH.into(),
            version: if mutants::is_active(Mutant::WriteUnfenced) {
                -1
            } else {
                self.epoch_version
            },
        };

        ops.insert(0, fence);
        // A server closes the connection on a request above its limit, so a long one is not retried for ever.
        let mut tries_left = is_long(&ops).then_some(3);
        loop {
            return match self.client.multi(&ops).await {
                Ok(_) => Ok(Ok(())),
                Err(Error::Multi { index: 0, .. }) => Err(ControlLoss::Fenced),
                Err(Error::Multi { code, .. }) => Ok(Err(code)),
                Err(e) if e.is_connection_loss() => {
                    tries_left = tries_left.map(|tries| tries - 1);
                    if tries_left == Some(0) {
                        return Ok(Err(ZkCode::ConnectionLoss));
                    }
                    // If the lost attempt has succeeded, the retry reports a conflict, which the caller resolves.
                    pause(Duration::from_millis(100)).await;
                    continue;
                }
                Err(e) => Err(e.into()),
            };
        }
    }
}

/// Separates refusals that concern one topic from errors that end the leadership.
fn split_refusal<T>(result: Result<T, Error>) -> Result<Result<T, ZkCode>, ControlLoss> {
    match result {
        Ok(done) => Ok(Ok(done)),
        Err(error) => match error.code() {
            Some(code @ (ZkCode::NoAuth | ZkCode::QuotaExceeded)) => Ok(Err(code)),
            _ => Err(error.into()),
        },
    }
}

/// Errors that come again however often it is tried: rights and limits. All other errors mean that another writer was first.
fn is_refusal(code: ZkCode) -> bool {
    !matches!(code, ZkCode::BadVersion | ZkCode::NodeExists | ZkCode::NoNode)
}

/// The znode's version once the write is done.
fn version_after(write: &Write) -> i32 {
    match write {
        Write::SetState(_, _, version) => version.get() + 1,
        Write::SetTopic(_, _, version) | Write::SetReassignment(_, version) => version + 1,
        _ => 0,
    }
}
