//! The group coordinator of a simulated broker, and what it is asked.

use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::effect::{
    CommitRequest, Config, Identity, JoinRequest, Notice, Reply, SyncRequest,
};
use broker_cluster::group::server_assigned::requests::HeartbeatRequest;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::asks::{Answer, Asker};
use super::broker::Process;
use super::coordinators::{Coordinator, Simulated, Which, at};
use super::limits::Limits;
use super::world::World;

pub(super) const OFFSETS: &str = "__consumer_offsets";

/// Request that a coordinator may answer later.
#[derive(Debug)]
pub(super) enum Heard {
    Join(JoinRequest),
    Sync(SyncRequest),
    Commit(CommitRequest),
    Heartbeat(Box<HeartbeatRequest>),
}

pub(super) fn machine(limits: &Limits, now: u64, id: BrokerId, life: u64) -> GroupCoordinator {
    let mut members = 0;
    let random_id = move || {
        members += 1;
        format!("{id}-{life}-{members}")
    };
    let config = Config {
        group_initial_rebalance_delay_ms: limits.group_initial_rebalance_delay_ms,
        group_max_size: limits.group_max_size,
        offset_metadata_max_bytes: limits.offset_metadata_max_bytes,
        group_min_session_timeout_ms: 1000,
        // The simulated groups are small. They write their changes as large ones do.
        max_rewritten_bytes: 0,
        ..Config::default()
    };
    GroupCoordinator::new(config, at(now), Box::new(random_id))
}

impl Simulated for GroupCoordinator {
    const WHICH: Which = Which::Groups;
    const LOADED: &'static str = "groups loaded";

    fn of(process: &mut Process) -> &mut Coordinator<Self> {
        &mut process.groups
    }

    fn answer(reply: Reply) -> Answer {
        Answer::Group(reply)
    }

    fn carry_out(world: &mut World, _: usize, Notice { group, message, .. }: Notice) {
        world.log(|| format!("group {group}: {message}"));
    }
}

impl World {
    pub(super) fn group_asked(&mut self, node: usize, asker: Asker, heard: Heard) {
        let now = at(self.now);
        let Some(process) = self.at(node) else { return };
        let token = process.groups.token_of(asker);
        let machine = &mut process.groups.machine;
        match heard {
            Heard::Join(request) => machine.join(now, token, request),
            Heard::Sync(request) => machine.sync(now, token, request),
            Heard::Commit(request) => machine.commit(now, token, request),
            Heard::Heartbeat(request) => machine.group_heartbeat(now, token, &request),
        }
    }

    pub(super) fn heartbeat(
        &mut self,
        node: usize,
        group: &str,
        member_id: String,
        generation: i32,
    ) -> ErrorCode {
        let (now, group_instance_id) = (at(self.now), None);
        let member = Identity { member_id, group_instance_id };
        let asked = self.at(node).map(|process| {
            let machine = &mut process.groups.machine;
            machine.heartbeat(now, group, &member, generation)
        });
        asked.unwrap_or(ErrorCode::NOT_COORDINATOR)
    }

    pub(super) fn committed_offset(
        &mut self,
        node: usize,
        group: &str,
        partition: &TopicPartition,
    ) -> Result<Option<i64>, ErrorCode> {
        let process = self.at(node).ok_or(ErrorCode::NOT_COORDINATOR)?;
        let wanted = std::slice::from_ref(partition);
        let machine = &process.groups.machine;
        let found = machine.fetch_offsets(group, Some(wanted), true)?.pop();
        let found = found.ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
        match found.error {
            ErrorCode::NONE => Ok(found.offset.map(|offset| offset.offset)),
            code => Err(code),
        }
    }
}
