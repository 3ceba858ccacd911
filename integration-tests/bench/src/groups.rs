//! Kafka 4's consumer groups and share groups on one broker, next to Kafka 4.4.

mod consumers;
mod queue;

use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use proto::kafka::messages::sync_group::SyncGroupRequest;
use proto::kafka::{ErrorCode, Str};

use crate::installation::Single;
use crate::measure::{Kind, Measured, compare, wait_for};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, Report};
use consumers::Consumers;
use queue::Queue;

pub(crate) const JOIN: &str = "a member joins 100 others with 1,000 partitions";
pub(crate) const SHARE_TIME: &str = "s until it has its share";
pub(crate) const TAKEN: &str = "partitions that the others stop reading";
pub(crate) const HEARTBEAT: &str = "heartbeat without changes, 1 in flight";
pub(crate) const QUEUE: &str = "queue with four consumers";
pub(crate) const RECORD_RATE: &str = "records/s";
pub(crate) const RECORD_CPU: &str = "CPU us/record";

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Groups, load);
    if !plan.wants_any(Group::Groups, [JOIN, HEARTBEAT, QUEUE]) {
        return Ok(());
    }
    let programs = plan.programs(&[Program::Kraft, Program::Ours]);
    let brokers = Each::try_new(&programs, |program| Single::start(plan, program, dir, ""))?;
    if wants(QUEUE) {
        run_queue(plan, &brokers, report)?;
    }
    if !wants(JOIN) && !wants(HEARTBEAT) {
        return Ok(());
    }
    let mut sides = brokers.try_map(|_, Single { broker, .. }| {
        Ok(Measured::new([broker], Consumers::prepare(broker.addr)?))
    })?;
    // It also warms the JVM for the joins.
    let rounds = compare(plan, &mut sides, Kind::Timed, &Consumers::send_heartbeats)?;
    report.add(HEARTBEAT, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
    if wants(JOIN) {
        let rounds = sides.rounds(plan.rounds, |_, side| side.load.add_member())?;
        report.add_values(JOIN, SHARE_TIME, &rounds, |join| join.time.as_secs_f64());
        report.add_values(JOIN, TAKEN, &rounds, |join| join.revoked as f64);
    }
    Ok(())
}

/// Each round delivers the same number of records, which are produced before it.
fn run_queue(plan: &Plan, brokers: &Each<Single>, report: &mut Report) -> Result<()> {
    let mut sides = brokers.try_map(|program, Single { broker, .. }| {
        let mut side = Measured::new([broker], Queue::prepare(broker.addr)?);
        let fill_and_drain = |queue: &mut Queue| queue.fill().and_then(|()| queue.drain());
        match program.is_java() {
            true => side.warm_up(fill_and_drain)?,
            false => drop(fill_and_drain(&mut side.load)?),
        }
        Ok(side)
    })?;
    let rounds = sides.rounds(plan.rounds, |_, side| {
        side.load.fill()?;
        side.round(Queue::drain)
    })?;
    report.add(QUEUE, RECORD_RATE, &rounds, Round::operations_per_second);
    report.add(QUEUE, RECORD_CPU, &rounds, Round::cpu_us_per_operation);
    Ok(())
}

/// The first request creates the topic of offsets.
fn await_coordinator(load: &mut KafkaLoad, group: &str) -> Result<()> {
    let find = FindCoordinatorRequest { key: group.into(), ..FindCoordinatorRequest::default() };
    wait_for("a coordinator", || Ok(load.call(3, &find)?.error_code == ErrorCode::NONE))
}

/// Forms a classic group with one member.
pub(crate) fn join_alone(
    coordinator: &mut KafkaLoad,
    group: &Str,
    session_timeout_ms: i32,
) -> Result<JoinGroupResponse> {
    let join = JoinGroupRequest {
        group_id: group.clone(),
        session_timeout_ms,
        rebalance_timeout_ms: 10_000,
        protocol_type: "bench".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "all".into(), ..Default::default() }],
        ..Default::default()
    };
    let joined = coordinator.call(3, &join)?;
    ensure!(joined.error_code == ErrorCode::NONE, "the join is refused: {:?}", joined.error_code);

    let sync = SyncGroupRequest {
        group_id: group.clone(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        ..Default::default()
    };
    let code = coordinator.call(2, &sync)?.error_code;
    ensure!(code == ErrorCode::NONE, "the assignment is refused: {code:?}");
    Ok(joined)
}
