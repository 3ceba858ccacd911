//! Work that is about one name does not grow with the number of ACLs.

use std::hint::black_box;
use std::time::Duration;

use broker_common::security::{
    AclEntry, Authorizer, Bootstrap, Operation, PatternType, Permission, Principal, RefusalLog,
    Resource, ResourceType, grant_advice,
};
use nix::time::{ClockId, clock_gettime};

const TOPIC: ResourceType = ResourceType::Topic;
const HOST: &str = "10.0.0.1";
const STEPS: usize = 200;

/// Of the costs with 100 times the ACLs. A scan costs 100 times as much, a tree about twice as much.
const MAX_RATIO: u32 = 15;

/// CPU time of this thread for a step: other load on the machine does not count.
fn cost(steps: usize, step: impl FnMut(usize)) -> Duration {
    let now = || Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).unwrap());
    let before = now();
    (0..steps).for_each(step);
    (now() - before) / u32::try_from(steps).unwrap()
}

fn allow(authorizer: &mut Authorizer, n: usize) {
    let pattern_type = [PatternType::Literal, PatternType::Prefixed][n % 2];
    let entry = AclEntry {
        principal: Principal::user(&format!("u{n}")),
        host: "*".into(),
        operation: Operation::Write,
        permission: Permission::Allow,
    };
    let resource = Resource::new(TOPIC, pattern_type, &format!("team{n}."));
    authorizer.acls.set(&resource, vec![entry]);
}

fn costs(count: usize) -> [(&'static str, Duration); 4] {
    let mut all = Authorizer::default();
    let load = cost(count, |n| allow(&mut all, n));
    let change = cost(STEPS, |n| allow(&mut all.clone(), count + n));
    let stranger = Principal::user("stranger");
    let refusal = cost(STEPS, |n| {
        black_box(grant_advice(
            &all,
            &stranger,
            HOST,
            Operation::Read,
            TOPIC,
            &format!("t{n}"),
            Bootstrap { address: "b:1", needs_config: false },
        ));
    });
    let may_write = |user: &Principal| all.may_somewhere(user, HOST, Operation::Write, TOPIC);
    let idempotence = cost(STEPS, |_| {
        assert!(may_write(&Principal::user("u7")) && !may_write(&stranger));
    });
    [
        ("loading an ACL", load),
        ("a change", change),
        ("a refusal", refusal),
        ("InitProducerId", idempotence),
    ]
}

#[test]
fn cost_of_one_name_is_independent_of_other_acls() {
    for ((what, few), (_, many)) in costs(200).into_iter().zip(costs(20_000)) {
        println!("{what}: {few:?} with 200 ACLs, {many:?} with 20,000");
        assert!(many < few * MAX_RATIO, "{what}");
    }
}

#[test]
fn removed_acl_leaves_the_indexes_but_not_an_older_snapshot() {
    let mut before = Authorizer::default();
    for n in [1, 3] {
        allow(&mut before, n);
    }
    let mut after = before.clone();
    let prefix = Resource::new(TOPIC, PatternType::Prefixed, "team1.");
    after.acls.set(&prefix, Vec::new());
    for (all, n, expected) in [(&before, 1, true), (&after, 1, false), (&after, 3, true)] {
        let user = Principal::user(&format!("u{n}"));
        let operations = all.allowed_operations(&user, HOST, TOPIC, &format!("team{n}.x"));
        assert_eq!(operations.contains(Operation::Write), expected);
        assert_eq!(all.may_somewhere(&user, HOST, Operation::Write, TOPIC), expected);
    }
}

#[test]
fn cost_of_a_refusal_is_independent_of_earlier_refusals() {
    let mut log = RefusalLog::default();
    let first = cost(10_000, |n| assert!(log.is_due(n, 0)));
    let when_full = cost(10_000, |n| assert!(!log.is_due(10_000 + n, 0)));
    assert!(when_full < first * MAX_RATIO, "{first:?}, {when_full:?}");
    assert!(log.is_due("later", 60_000));
}
