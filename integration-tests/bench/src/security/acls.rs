//! Cost of 1,000 ACLs for a produce: a broker that has them, and one without an authorizer.

use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};

use crate::installation::{ON_ZOOKEEPER, Single};
use crate::measure::{Kind, Measured, compare, wait_for};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_REQUEST, Report};

const LOAD: &str = "broker, produce 1 KB with 1000 ACLs, 5 in flight";
const TOPIC: &str = "load";

/// The cluster has no ACL, so the broker's own requests and those that set the load up pass.
const AUTHORIZER: &str = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n\
    allow.everyone.if.no.acl.found=true";

/// Numbers in requests.
pub(crate) const RESOURCE_TOPIC: i8 = 2;
pub(crate) const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const WRITE: i8 = 4;
const ALLOW: i8 = 3;

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Security, LOAD) {
        return Ok(());
    }
    for (kind, lines) in [("with the ACLs", AUTHORIZER), ("without an authorizer", "")] {
        let start =
            |program| Single::start(plan, program, &dir.join(lines.len().to_string()), lines);
        let brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?;
        let mut sides = brokers.try_map(|_, Single { broker, .. }| {
            let mut load = KafkaLoad::prepare(broker.addr, TOPIC)?;
            load.await_append()?;
            if lines == AUTHORIZER {
                create_acls(&mut load)?;
            }
            Ok(Measured::new([broker], load))
        })?;
        let produce = |load: &mut KafkaLoad, until| load.produce(1_000, 5, until);
        let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
        let metric = format!("{CPU_PER_REQUEST} {kind}");
        report.add(LOAD, &metric, &rounds, Round::cpu_us_per_operation);
    }
    Ok(())
}

/// An ACL that lets a user write to topics.
pub(crate) fn allow(name: &str, pattern: i8, user: &str) -> AclCreation {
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
pub(crate) fn create(
    load: &mut KafkaLoad,
    acls: impl IntoIterator<Item = AclCreation>,
) -> Result<()> {
    let request =
        CreateAclsRequest { creations: acls.into_iter().collect(), ..CreateAclsRequest::default() };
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
