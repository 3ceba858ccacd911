//! A member of a consumer group, by the classic protocol: it reads on from what is committed, and commits what it has
//! read.
#![allow(clippy::disallowed_methods, reason = "drives real brokers")]

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use proto::kafka::messages::leave_group::LeaveGroupRequest;
use proto::kafka::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use proto::kafka::{ErrorCode, Request, Str};

use super::client::{Client, TIMEOUT};
use super::committer::{commit, committed_of};
use super::writer::{PAUSE, number};
use super::{fetch, texts};
use crate::proc::{pace_load, pause_before_retry};
use crate::progress::Progress;

const GROUP: &str = "readers";
const SESSION_MS: i32 = 10_000;
/// Joining waits for the other members.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Records that the group has read: the number of each record by its offset, for each partition.
#[derive(Debug)]
pub(super) struct Seen(Mutex<Vec<Partition>>);

#[derive(Debug, Clone, Default)]
struct Partition {
    numbers: Vec<u64>,
    /// something has been committed
    is_committed: bool,
}

impl Seen {
    pub(super) fn new(partitions: i32) -> Self {
        Self(Mutex::new(vec![Partition::default(); partitions as usize]))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Partition>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A record was read: it is the one that was there before, or the next.
    #[track_caller]
    fn read(&self, partition: i32, offset: i64, number: u64) {
        let numbers = &mut self.lock()[partition as usize].numbers;
        let next = numbers.len() as i64;
        assert!(
            offset <= next,
            "partition {partition}: {offset} is read, and nobody has read {next}"
        );
        let at = offset as usize;
        if at == numbers.len() {
            numbers.push(number);
        }
        assert_eq!(
            numbers[at], number,
            "partition {partition}: another record has offset {offset} now"
        );
    }

    fn committed(&self, partition: i32) {
        self.lock()[partition as usize].is_committed = true;
    }

    /// The number of records read from each partition.
    pub(super) fn counts(&self) -> Vec<u64> {
        self.lock().iter().map(|one| one.numbers.len() as u64).collect()
    }
}

/// Why a request is of no use.
enum Failed {
    /// to be tried again, with what the coordinator or the leader is then
    Again,
    /// the group has a new generation
    Rejoin,
}

impl From<io::Error> for Failed {
    fn from(_: io::Error) -> Self {
        Self::Again
    }
}

pub(super) struct Member {
    client: Client,
    topic: String,
    seen: Arc<Seen>,
    coordinator: Option<i32>,
    id: Str,
    generation: i32,
    /// the next offset of each partition that it has; `None`: it is to join
    positions: Option<BTreeMap<i32, i64>>,
    leaders: BTreeMap<i32, i32>,
}

impl Member {
    pub(super) fn new(client: Client, topic: &str, seen: Arc<Seen>) -> Self {
        Self {
            client,
            topic: topic.to_owned(),
            seen,
            coordinator: None,
            id: Str::EMPTY,
            generation: -1,
            positions: None,
            leaders: BTreeMap::new(),
        }
    }

    pub(super) fn run(mut self, stop: &AtomicBool, progress: &Progress) {
        while !stop.load(Ordering::Acquire) {
            let done = match self.positions.clone() {
                None => self.join().map(|()| false),
                Some(positions) => self.read_on(positions),
            };
            match done {
                Ok(true) => progress.acknowledged(),
                Ok(false) => {}
                Err(Failed::Rejoin) => self.positions = None,
                Err(Failed::Again) => {
                    self.coordinator = None;
                    pause_before_retry(PAUSE);
                }
            }
        }
        let leave = LeaveGroupRequest {
            group_id: GROUP.into(),
            member_id: self.id.clone(),
            ..Default::default()
        };
        let _ = self.ask_coordinator(2, &leave, TIMEOUT);
    }

    fn ask_coordinator<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, Failed> {
        let coordinator = match self.coordinator {
            Some(coordinator) => coordinator,
            None => *self.coordinator.insert(self.client.coordinator(GROUP)?),
        };
        Ok(self.client.call(coordinator, version, request, timeout)?)
    }

    #[track_caller]
    fn check(&mut self, code: ErrorCode) -> Result<(), Failed> {
        match code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION => Err(Failed::Rejoin),
            ErrorCode::UNKNOWN_MEMBER_ID => {
                self.id = Str::EMPTY;
                Err(Failed::Rejoin)
            }
            code if code.is_retriable() => Err(Failed::Again),
            code => panic!("a member of a group is answered with {code}"),
        }
    }

    fn join(&mut self) -> Result<(), Failed> {
        let request = JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: SESSION_MS,
            member_id: self.id.clone(),
            protocol_type: "load".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "shares".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let joined = self.ask_coordinator(5, &request, JOIN_TIMEOUT)?;
        if joined.error_code == ErrorCode::MEMBER_ID_REQUIRED {
            self.id = joined.member_id;
            return Ok(());
        }
        self.check(joined.error_code)?;
        self.id = joined.member_id.clone();
        self.generation = joined.generation_id;
        let sync = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            assignments: shares(&joined, self.seen.counts().len()),
            ..Default::default()
        };
        let synced = self.ask_coordinator(3, &sync, JOIN_TIMEOUT)?;
        self.check(synced.error_code)?;
        let mine: Vec<i32> = synced.assignment.iter().map(|one| i32::from(*one)).collect();
        self.positions = Some(self.committed(&mine)?);
        Ok(())
    }

    fn committed(&mut self, partitions: &[i32]) -> Result<BTreeMap<i32, i64>, Failed> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        // what has been acknowledged before the question must be in the answer
        let known: Vec<bool> = self.seen.lock().iter().map(|p| p.is_committed).collect();
        let request = committed_of(GROUP, &self.topic, partitions);
        let answer = self.ask_coordinator(5, &request, TIMEOUT)?;
        self.check(answer.error_code)?;
        let mut positions = BTreeMap::new();
        for one in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            self.check(one.error_code)?;
            let (partition, offset) = (one.partition_index, one.committed_offset);
            assert!(
                offset >= 0 || !known[partition as usize],
                "the committed offset of partition {partition} is lost"
            );
            positions.insert(partition, offset.max(0));
        }
        Ok(positions)
    }

    /// Reads something of each partition and commits it. Whether there was anything.
    fn read_on(&mut self, mut positions: BTreeMap<i32, i64>) -> Result<bool, Failed> {
        let heartbeat = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..Default::default()
        };
        let beaten = self.ask_coordinator(3, &heartbeat, TIMEOUT)?;
        self.check(beaten.error_code)?;
        let before = positions.clone();
        for (partition, position) in &mut positions {
            // one without a leader holds up no other
            match self.read(*partition, *position) {
                Some(next) => *position = next,
                None => drop(self.leaders.remove(partition)),
            }
        }
        pace_load(PAUSE);
        if positions == before {
            return Ok(false);
        }
        let mut request = commit(GROUP, &self.topic, positions.clone());
        request.generation_id_or_member_epoch = self.generation;
        request.member_id = self.id.clone();
        let answer = self.ask_coordinator(6, &request, TIMEOUT)?;
        for one in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            self.check(one.error_code)?;
            self.seen.committed(one.partition_index);
        }
        self.positions = Some(positions);
        Ok(true)
    }

    /// Gives the next offset.
    fn read(&mut self, partition: i32, position: i64) -> Option<i64> {
        let leader = match self.leaders.get(&partition) {
            Some(leader) => *leader,
            None => {
                let leader = self.client.leader(&self.topic, partition).ok()?;
                self.leaders.insert(partition, leader);
                leader
            }
        };
        let mut request = FetchRequest { max_wait_ms: 20, ..fetch(&self.topic, position) };
        request.topics[0].partitions[0].partition = partition;
        let answer = self.client.call(leader, 11, &request, TIMEOUT).ok()?;
        let answer = &answer.responses.first()?.partitions[0];
        if answer.error_code != ErrorCode::NONE {
            // a real consumer would reset its position
            assert!(
                answer.error_code.is_retriable(),
                "{}-{partition} from {position}: broker {leader} answers {}",
                self.topic,
                answer.error_code
            );
            return None;
        }
        let (records, next) = texts(&answer.records);
        for (offset, value) in records.iter().filter(|(offset, _)| *offset >= position) {
            self.seen.read(partition, *offset, number(value));
        }
        Some(next.unwrap_or(position))
    }
}

/// The leader of the group gives each member its partitions, a byte each.
fn shares(joined: &JoinGroupResponse, partitions: usize) -> Vec<SyncGroupRequestAssignment> {
    // of others the answer names no members
    let count = joined.members.len();
    let members = joined.members.iter().enumerate();
    let shares = members.map(|(at, member)| {
        let its = (0..partitions).filter(|partition| partition % count == at);
        SyncGroupRequestAssignment {
            member_id: member.member_id.clone(),
            assignment: Bytes::from_iter(its.map(|partition| partition as u8)),
            ..Default::default()
        }
    });
    shares.collect()
}
