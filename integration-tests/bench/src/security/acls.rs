//! Cost of 1,000 ACLs for a produce: a broker that has them next to one of the same side without an authorizer.

use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::{Round, Until};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};

use crate::Plan;
use crate::kafka::{Installation, class_path};
use crate::measure::{Kind, Pair, until_warm, wait_for};
use crate::table::{Table, Target};

pub(super) const LOAD: &str = "broker, produce 1 KB with 1000 ACLs, 16 in flight";
const TOPIC: &str = "load";

/// The cluster has no ACL, so the broker's own requests and those that set the load up pass.
pub(super) const AUTHORIZER: &str = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n\
    allow.everyone.if.no.acl.found=true";

/// Rounds are split into this many: a difference of 2 % shows only between close neighbours.
const ROUND_PARTS: u32 = 4;

/// Numbers in requests.
const RESOURCE_TOPIC: i8 = 2;
pub(super) const LITERAL: i8 = 3;
pub(super) const PREFIXED: i8 = 4;
const WRITE: i8 = 4;
const ALLOW: i8 = 3;

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let ours = measure(plan, None, dir)?;
    let java = plan.with_java(|| measure(plan, Some(class_path()?), dir))?;
    let java = java.unwrap_or([f64::NAN; 3]);
    let rows = [
        ("CPU us/request", Target::None),
        ("CPU us/request without an authorizer", Target::None),
        ("CPU as a multiple of that without", Target::Ours(1.02)),
    ];
    for (((metric, target), ours), java) in rows.into_iter().zip(ours).zip(java) {
        table.plain(LOAD, metric, (ours, java, ours / java), target);
    }
    Ok(())
}

/// CPU time of a request with ACLs, without, and their ratio.
fn measure(plan: &Plan, java: Option<String>, dir: &Path) -> Result<[f64; 3]> {
    let start = |folder: &str, lines: &'static str| -> Result<_> {
        let (files, zookeeper) = Installation::alone(plan, java.clone(), &dir.join(folder), lines)?;
        Ok((files.start()?, zookeeper))
    };
    let (with, _zookeeper) = start("with", AUTHORIZER)?;
    let (without, _another) = start("without", "")?;
    // The broker without an authorizer has the place of Apache's.
    let mut pair = Pair::of_servers(plan, (with, Some(without)), |addr| {
        let mut load = KafkaLoad::prepare(addr, TOPIC)?;
        load.await_append()?;
        Ok(load)
    })?;
    create_acls(&mut pair.ours.load)?;
    let produce = |load: &mut KafkaLoad, until| load.produce(1_000, 16, until);
    for side in pair.java.iter_mut().chain([&mut pair.ours]) {
        let mut round = |time| side.round(|load| produce(load, Until::Time(time)));
        match java {
            Some(_) => until_warm(|| round(plan.time / 2))?,
            None => drop(round(plan.time / ROUND_PARTS)?),
        }
    }
    (pair.rounds, pair.time) = (plan.rounds * ROUND_PARTS as usize, plan.time / ROUND_PARTS);
    let c = pair.compare(LOAD, Kind::Writes, &mut || Ok(0.0), &produce)?;
    Ok(c.medians_of(Round::cpu_us_per_operation).into())
}

/// An ACL that lets a user write to topics.
pub(super) fn allow(name: &str, pattern: i8, user: &str) -> AclCreation {
    AclCreation {
        resource_type: RESOURCE_TOPIC,
        resource_name: name.into(),
        resource_pattern_type: pattern,
        principal: format!("User:{user}").as_str().into(),
        host: "*".into(),
        operation: WRITE,
        permission_type: ALLOW,
        ..AclCreation::default()
    }
}

/// Creates ACLs with one request.
pub(super) fn create(
    load: &mut KafkaLoad,
    acls: impl IntoIterator<Item = AclCreation>,
) -> Result<()> {
    let request = CreateAclsRequest {
        creations: acls.into_iter().collect(),
        ..CreateAclsRequest::default()
    };
    for result in load.call(2, &request)?.results {
        let code = result.error_code;
        ensure!(code == ErrorCode::NONE, "an ACL is refused: {code:?}");
    }
    Ok(())
}

/// Creates the ACLs, of which one allows the load, and waits until the broker enforces them.
fn create_acls(load: &mut KafkaLoad) -> Result<()> {
    let creations = (0..1_000).map(|n| match n {
        0..500 => allow(&format!("topic-{n}"), LITERAL, &format!("user-{n}")),
        500..900 => allow(&format!("prefix-{n}"), PREFIXED, &format!("user-{n}")),
        900..999 => allow(TOPIC, LITERAL, &format!("user-{n}")),
        _ => allow(TOPIC, LITERAL, "ANONYMOUS"),
    });
    create(load, creations)?;
    for topic in ["topic-499", "prefix-899-a"] {
        wait_for(&format!("the ACL of {topic}"), || {
            let topics = load.metadata(topic)?.topics;
            let mut codes = topics.iter().map(|topic| topic.error_code);
            Ok(codes.any(|code| code == ErrorCode::TOPIC_AUTHORIZATION_FAILED))
        })?;
    }
    load.await_append()
}
