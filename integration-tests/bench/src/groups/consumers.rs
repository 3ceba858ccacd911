//! The members of a large consumer group. They behave as Java's do: each sends a heartbeat after the interval that the broker
//! names, and confirms a new assignment at once.
//!
//! The load "a member joins 100 others": the members' heartbeats are spread over the default interval of 5 s. The members confirm a
//! revocation at once.

#![allow(clippy::disallowed_methods, reason = "a load generator reads the clock")]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use proto::kafka::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, RequestTopicPartitions,
};
use proto::kafka::{ErrorCode, Str};

use super::await_coordinator;
use crate::measure::wait_for;

const GROUP: &str = "consumers";
const TOPIC: &str = "thousand";
const MEMBERS: usize = 100;
const PARTITIONS: usize = 1000;
const JOIN_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Consumers {
    load: KafkaLoad,
    members: Vec<Member>,
    /// partitions that members have had to give up
    revoked: usize,
}

#[derive(Debug)]
struct Member {
    id: Str,
    epoch: i32,
    owned: Vec<RequestTopicPartitions>,
    /// The next heartbeat has to list the partitions.
    has_news: bool,
    interval: Duration,
    due: Instant,
}

/// The cost of one further member.
#[derive(Debug)]
pub(super) struct Join {
    pub(super) time: Duration,
    pub(super) revoked: usize,
}

impl Member {
    fn new(number: usize) -> Self {
        Self {
            id: format!("member-{number}").into(),
            epoch: 0,
            owned: Vec::new(),
            has_news: false,
            interval: Duration::ZERO,
            due: Instant::now(),
        }
    }

    fn partitions(&self) -> &[i32] {
        self.owned.first().map_or(&[], |topic| &topic.partitions)
    }
}

impl Consumers {
    pub(super) fn prepare(addr: SocketAddr) -> Result<Self> {
        let mut load = KafkaLoad::connect(addr, TOPIC, 1)?;
        load.create(&kafka_load::topic(TOPIC, PARTITIONS as i32, 1, &[]))?;
        await_coordinator(&mut load, GROUP)?;
        let members = (0..MEMBERS).map(Member::new).collect();
        let mut consumers = Self { load, members, revoked: 0 };
        consumers.stabilize()?;
        Ok(consumers)
    }

    /// Sends heartbeats without pauses until all members have equal shares.
    fn stabilize(&mut self) -> Result<()> {
        wait_for("a stable group", || {
            (0..MEMBERS).try_for_each(|at| self.send_heartbeat(at))?;
            let epoch = self.members[0].epoch;
            let is_settled = |one: &Member| {
                one.epoch == epoch
                    && !one.has_news
                    && one.partitions().len() == PARTITIONS / MEMBERS
            };
            Ok(self.members.iter().all(is_settled))
        })
    }

    fn send_heartbeat(&mut self, at: usize) -> Result<()> {
        let member = &mut self.members[at];
        let is_first = member.epoch == 0;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: Str::from_static(GROUP),
            member_id: member.id.clone(),
            member_epoch: member.epoch,
            rebalance_timeout_ms: if is_first { 300_000 } else { -1 },
            subscribed_topic_names: is_first.then(|| vec![Str::from_static(TOPIC)]),
            topic_partitions: (is_first || member.has_news).then(|| member.owned.clone()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let response = self.load.call(1, &request)?;
        match response.error_code {
            ErrorCode::NONE => {}
            // The session has ended while another program had its turn.
            ErrorCode::UNKNOWN_MEMBER_ID => (member.epoch, member.owned) = (0, Vec::new()),
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
                if is_first => {}
            code => bail!("a heartbeat fails with {code}: {:?}", response.error_message),
        }
        member.epoch = response.member_epoch;
        member.has_news = false;
        if let Some(assignment) = response.assignment {
            let before = member.partitions().to_vec();
            let topics =
                assignment.topic_partitions.into_iter().map(|topic| RequestTopicPartitions {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions,
                    ..RequestTopicPartitions::default()
                });
            member.owned = topics.collect();
            let revoked = before.iter().filter(|one| !member.partitions().contains(one)).count();
            member.has_news = revoked > 0 || before.len() != member.partitions().len();
            self.revoked += revoked;
        }
        member.interval = Duration::from_millis(u64::try_from(response.heartbeat_interval_ms)?);
        member.due =
            Instant::now() + if member.has_news { Duration::ZERO } else { member.interval };
        Ok(())
    }

    pub(super) fn send_heartbeats(&mut self, until: Until) -> Result<Round> {
        self.stabilize()?;
        let (mut round, start, epoch) = (Round::default(), Instant::now(), self.members[0].epoch);
        while until.left(start, round.operations) > 0 {
            self.send_heartbeat(round.operations as usize % MEMBERS)?;
            round.operations += 1;
        }
        round.elapsed = start.elapsed();
        ensure!(self.members.iter().all(|one| one.epoch == epoch), "the group has changed");
        Ok(round)
    }

    /// A further member joins, gets its share, and leaves.
    pub(super) fn add_member(&mut self) -> Result<Join> {
        self.stabilize()?;
        let start = Instant::now();
        // The heartbeats are spread over the interval, in an order that is unrelated to the members' names.
        for (at, member) in self.members.iter_mut().enumerate() {
            member.due = start + member.interval * (at * 37 % MEMBERS + 1) as u32 / MEMBERS as u32;
        }
        self.members.push(Member::new(MEMBERS));
        self.revoked = 0;
        while self.members[MEMBERS].partitions().len() < PARTITIONS / (MEMBERS + 1) {
            ensure!(start.elapsed() < JOIN_TIMEOUT, "the new member does not get its share");
            let next = self.members.iter().enumerate().min_by_key(|(_, one)| one.due);
            let (at, member) = next.context("no members")?;
            std::thread::sleep(member.due.saturating_duration_since(Instant::now()));
            self.send_heartbeat(at)?;
        }
        let join = Join { time: start.elapsed(), revoked: self.revoked };
        self.members[MEMBERS].epoch = -1;
        self.send_heartbeat(MEMBERS)?;
        self.members.truncate(MEMBERS);
        Ok(join)
    }
}
