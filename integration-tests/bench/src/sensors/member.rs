//! The only member of the group that reads the sensors. Its requests and intervals are those of Apache's Java consumer.

#![allow(clippy::disallowed_methods, reason = "starts threads")]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::thread::JoinHandle;

use anyhow::{Result, anyhow, ensure};
use harness::load::kafka_load::{FETCH, KafkaLoad};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::join_group::JoinGroupResponse;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::Batches;

use super::TOPIC;
use crate::groups::join_alone;
use crate::measure::wait_for;

const GROUP: &str = "reader";
const HEARTBEAT_SECONDS: i64 = 3;
const COMMIT_SECONDS: i64 = 5;
/// The member is silent while another program warms up.
const SESSION_TIMEOUT_MS: i32 = 1_800_000;

pub(super) struct Member {
    coordinator: KafkaLoad,
    joined: JoinGroupResponse,
    /// Each thread fetches from one broker, until that broker ends.
    fetchers: Vec<JoinHandle<Result<Infallible>>>,
    partition_count: usize,
    /// Each partition gets at least one record in each of these seconds.
    seconds: i64,
}

impl Member {
    /// `connect` takes the id of a broker.
    pub(super) fn join(
        connect: &dyn Fn(i32) -> Result<KafkaLoad>,
        partitions_by_leader: BTreeMap<i32, Vec<i32>>,
    ) -> Result<Self> {
        let partition_count = partitions_by_leader.values().map(Vec::len).sum();
        let mut any = connect(1)?;
        let find = FindCoordinatorRequest { key: GROUP.into(), ..Default::default() };
        let mut coordinator_id = -1;
        wait_for("a coordinator", || {
            let answer = any.call(3, &find)?;
            coordinator_id = answer.node_id;
            Ok(answer.error_code == ErrorCode::NONE)
        })?;

        // A commit from outside of the group shows that the coordinator and its followers are ready.
        let mut coordinator = connect(coordinator_id)?;
        let outsider = JoinGroupResponse { generation_id: -1, ..Default::default() };
        wait_for("a commit", || commit(&mut coordinator, &outsider, partition_count, 0))?;
        let joined = join_alone(&mut coordinator, &GROUP.into(), SESSION_TIMEOUT_MS)?;

        let mut fetchers = Vec::new();
        for (id, partitions) in partitions_by_leader {
            let leader = connect(id)?;
            fetchers.push(std::thread::spawn(move || follow(leader, &partitions)));
        }
        Ok(Self { coordinator, joined, fetchers, partition_count, seconds: 0 })
    }

    /// Sends the requests that are due after a further second of the load. Fails if a fetch has failed.
    pub(super) fn end_second(&mut self) -> Result<()> {
        if let Some(ended) = self.fetchers.iter().position(JoinHandle::is_finished) {
            self.fetchers.remove(ended).join().map_err(|_| anyhow!("a fetcher panicked"))??;
        }

        self.seconds += 1;
        if self.seconds % HEARTBEAT_SECONDS == 0 {
            let heartbeat = HeartbeatRequest {
                group_id: GROUP.into(),
                generation_id: self.joined.generation_id,
                member_id: self.joined.member_id.clone(),
                ..Default::default()
            };
            let code = self.coordinator.call(3, &heartbeat)?.error_code;
            ensure!(code == ErrorCode::NONE, "a heartbeat is refused: {code:?}");
        }
        if self.seconds % COMMIT_SECONDS == 0 {
            wait_for("a commit", || {
                commit(&mut self.coordinator, &self.joined, self.partition_count, self.seconds)
            })?;
        }
        Ok(())
    }
}

/// Returns whether the coordinator has stored the offset for all partitions.
fn commit(
    coordinator: &mut KafkaLoad,
    member: &JoinGroupResponse,
    partition_count: usize,
    offset: i64,
) -> Result<bool> {
    let partitions =
        (0..partition_count as i32).map(|partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: offset,
            ..Default::default()
        });
    let topic = OffsetCommitRequestTopic {
        name: TOPIC.into(),
        partitions: partitions.collect(),
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: member.generation_id,
        member_id: member.member_id.clone(),
        topics: vec![topic],
        ..Default::default()
    };

    let answer = coordinator.call(7, &request)?;
    let results = answer.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(results.filter(|one| one.error_code == ErrorCode::NONE).count() == partition_count)
}

/// Reads partitions in a fetch session, in which a request names only the partitions that have moved.
fn follow(mut leader: KafkaLoad, partitions: &[i32]) -> Result<Infallible> {
    let position = |partition, fetch_offset| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let partitions = partitions.iter().map(|&partition| position(partition, 0)).collect();
    let mut request = FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        session_epoch: 0,
        topics: vec![FetchTopic { topic: TOPIC.into(), partitions, ..Default::default() }],
        ..Default::default()
    };

    loop {
        let response = leader.call(FETCH, &request)?;
        ensure!(response.session_id != 0, "a fetch has no session: {:?}", response.error_code);
        request.session_id = response.session_id;
        request.session_epoch += 1;

        let moved = &mut request.topics[0].partitions;
        moved.clear();
        for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
            ensure!(result.error_code == ErrorCode::NONE, "fetch failed: {:?}", result.error_code);
            let records = result.records.bytes().cloned().unwrap_or_default();
            if let Some(last) = Batches::new(&records).last().transpose()? {
                moved.push(position(result.partition_index, last.header.next_offset()));
            }
        }
    }
}
