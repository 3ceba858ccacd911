//! Cost of a change, of a refusal and of the start, each with 2,000 and with 20,000 ACLs.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_acls::AclCreation;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;

use super::acls::{AUTHORIZER, LITERAL, PREFIXED, allow, create};
use crate::Plan;
use crate::kafka::{Installation, class_path};
use crate::measure::{costed, wait_for};
use crate::side::Side;
use crate::table::{Table, Target, median};

pub(super) const LOADS: [&str; 3] = [
    "broker, a change among many ACLs",
    "broker, a refusal among many ACLs",
    "broker, start with many ACLs",
];
/// The metric of each load, and the limit of ours at the larger number as a multiple of that at the smaller one. A start
/// reads each ACL once.
const METRICS: [(&str, f64); 3] = [
    ("CPU us/change", 2.0),
    ("CPU us/refusal", 2.0),
    ("s to first refusal", 15.0),
];
const COUNTS: [usize; 2] = [2_000, 20_000];

/// ACLs of one request. Each is a write of its own to ZooKeeper, and the request has a deadline.
const BATCH: usize = 100;
const CHANGES_PER_ROUND: usize = 50;
const REFUSALS_PER_ROUND: usize = 20_000;
const GROUPS_PER_REQUEST: usize = 1_000;

const RESOURCE_GROUP: i8 = 3;
const DESCRIBE: i8 = 8;
/// Prefix of the groups that another user has.
const CLOSED: &str = "closed-";

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let ours = measure(plan, None, dir)?;
    let java = plan.with_java(|| measure(plan, Some(class_path()?), dir))?;
    let java = java.unwrap_or([[f64::NAN; 3]; 2]);
    for (at, (load, (metric, limit))) in LOADS.into_iter().zip(METRICS).enumerate() {
        let mut row = |metric: &str, ours: f64, java: f64, target| {
            table.plain(load, metric, (ours, java, ours / java), target);
        };
        for ((count, ours), java) in COUNTS.iter().zip(ours).zip(java) {
            row(
                &format!("{metric} with {count}"),
                ours[at],
                java[at],
                Target::None,
            );
        }
        let [ours, java] = [ours, java].map(|[few, many]| many[at] / few[at]);
        row(
            "the second as a multiple of the first",
            ours,
            java,
            Target::Ours(limit),
        );
    }
    Ok(())
}

/// The medians of the three loads, for each number of ACLs.
fn measure(plan: &Plan, java: Option<String>, dir: &Path) -> Result<[[f64; 3]; 2]> {
    let (files, _zookeeper) = Installation::alone(plan, java, dir, AUTHORIZER)?;
    let mut broker = files.start()?;
    let (mut results, mut created) = ([[0.0; 3]; 2], 0);
    for (count, result) in COUNTS.into_iter().zip(&mut results) {
        let mut client = KafkaLoad::connect(broker.addr, "", 1)?;
        client.await_controller()?;
        while created < count {
            create(
                &mut client,
                (created..count.min(created + BATCH)).map(numbered),
            )?;
            created = count.min(created + BATCH);
        }
        wait_for("a refusal", || Ok(refuses(broker.addr)))?;
        let change = cpu_us(plan, &broker, CHANGES_PER_ROUND, || {
            let numbers = created..created + CHANGES_PER_ROUND;
            created = numbers.end;
            numbers
                .into_iter()
                .try_for_each(|number| create(&mut client, [numbered(number)]))
        })?;
        let refusal = cpu_us(plan, &broker, REFUSALS_PER_ROUND, || {
            let mut requests = 0..REFUSALS_PER_ROUND / GROUPS_PER_REQUEST;
            requests.try_for_each(|_| describe_closed_groups(&mut client, GROUPS_PER_REQUEST))
        })?;
        let mut starts = Vec::new();
        for _ in 0..plan.rounds {
            broker.stop()?;
            broker = files.start_until(refuses)?;
            starts.push(broker.ready.as_secs_f64());
        }
        *result = [change, refusal, median(starts)];
    }
    Ok(results)
}

/// The median CPU time of an operation. The first round only warms the broker up.
fn cpu_us(
    plan: &Plan,
    broker: &Side,
    operations: usize,
    mut work: impl FnMut() -> Result<()>,
) -> Result<f64> {
    work()?;
    let mut times = Vec::new();
    for _ in 0..plan.rounds {
        let round = Round {
            operations: operations as u64,
            ..Round::default()
        };
        let round = costed(std::slice::from_ref(broker), || work().map(|()| round))?;
        times.push(round.cpu_us_per_operation());
    }
    Ok(median(times))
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
    let request = DescribeGroupsRequest {
        groups: groups.collect(),
        ..DescribeGroupsRequest::default()
    };
    let groups = client.call(0, &request)?.groups;
    let refused = groups
        .iter()
        .filter(|group| group.error_code == ErrorCode::GROUP_AUTHORIZATION_FAILED);
    ensure!(refused.count() == count, "a group is not refused");
    Ok(())
}

fn refuses(addr: SocketAddr) -> bool {
    let client = KafkaLoad::connect(addr, "", 1);
    client.is_ok_and(|mut client| describe_closed_groups(&mut client, 1).is_ok())
}
