//! Cost of a change, of a refusal and of the start, each with 2,000 and with 20,000 ACLs.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_acls::AclCreation;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;

use super::acls::{AUTHORIZER, LITERAL, PREFIXED, allow, create};
use crate::installation::{ON_ZOOKEEPER, Single};
use crate::measure::{Kind, Measured, compare, wait_for};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::Report;

const CHANGE: &str = "broker, a change among many ACLs";
const REFUSAL: &str = "broker, a refusal among many ACLs";
const START: &str = "broker, start with many ACLs";
const COUNTS: [usize; 2] = [2_000, 20_000];

/// ACLs of one request. Each is a write of its own to ZooKeeper, and the request has a deadline.
const BATCH: usize = 100;
const CHANGES_PER_ROUND: usize = 50;
const GROUPS_PER_REQUEST: usize = 1_000;

const RESOURCE_GROUP: i8 = 3;
const DESCRIBE: i8 = 8;
/// Prefix of the groups that another user has.
const CLOSED: &str = "closed-";

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Security, [CHANGE, REFUSAL, START]) {
        return Ok(());
    }
    for count in COUNTS {
        let mut brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| {
            Single::start(plan, program, &dir.join(count.to_string()), AUTHORIZER)
        })?;
        // Each client has the number of the next ACL.
        let mut sides = brokers.try_map(|_, Single { broker, .. }| {
            let mut client = KafkaLoad::connect(broker.addr, "", 1)?;
            client.await_controller()?;
            for first in (0..count).step_by(BATCH) {
                create(&mut client, (first..first + BATCH).map(numbered))?;
            }
            wait_for("a refusal", || Ok(refuses(broker.addr)))?;
            Ok(Measured::new([broker], (client, count)))
        })?;
        let cpu = Round::cpu_us_per_operation;
        let rounds = compare(plan, &mut sides, Kind::Timed, &|(client, _), until| {
            let (begun, mut round) = (Instant::now(), Round::default());
            while until.left(begun, round.operations) > 0 {
                describe_closed_groups(client, GROUPS_PER_REQUEST)?;
                round.operations += GROUPS_PER_REQUEST as u64;
            }
            Ok(round)
        })?;
        report.add(REFUSAL, &format!("CPU us with {count}"), &rounds, cpu);
        let rounds = compare(plan, &mut sides, Kind::Timed, &|(client, next), _| {
            for _ in 0..CHANGES_PER_ROUND {
                create(client, [numbered(*next)])?;
                *next += 1;
            }
            Ok(Round { operations: CHANGES_PER_ROUND as u64, ..Round::default() })
        })?;
        report.add(CHANGE, &format!("CPU us with {count}"), &rounds, cpu);
        let starts = brokers.rounds(plan.rounds, |_, single| {
            single.broker.stop()?;
            single.broker = single.files.start_until(refuses)?;
            Ok(single.broker.ready.as_secs_f64())
        })?;
        report.add_values(START, &format!("s to the first refusal with {count}"), &starts, |&s| s);
    }
    Ok(())
}

/// Each ACL has a resource of its own, and every second one a prefix. The first one closes the groups.
fn numbered(number: usize) -> AclCreation {
    let user = format!("user-{}", number % 100);
    match number {
        0 => AclCreation {
            resource_type: RESOURCE_GROUP,
            operation: DESCRIBE,
            ..allow(CLOSED, PREFIXED, &user)
        },
        _ if number % 2 == 0 => allow(&format!("prefix-{number}-"), PREFIXED, &user),
        _ => allow(&format!("topic-{number}"), LITERAL, &user),
    }
}

fn describe_closed_groups(client: &mut KafkaLoad, count: usize) -> Result<()> {
    let groups = (0..count).map(|number| format!("{CLOSED}{number}").as_str().into());
    let request =
        DescribeGroupsRequest { groups: groups.collect(), ..DescribeGroupsRequest::default() };
    let groups = client.call(0, &request)?.groups;
    let refused =
        groups.iter().filter(|group| group.error_code == ErrorCode::GROUP_AUTHORIZATION_FAILED);
    ensure!(refused.count() == count, "a group is not refused");
    Ok(())
}

fn refuses(addr: SocketAddr) -> bool {
    let client = KafkaLoad::connect(addr, "", 1);
    client.is_ok_and(|mut client| describe_closed_groups(&mut client, 1).is_ok())
}
