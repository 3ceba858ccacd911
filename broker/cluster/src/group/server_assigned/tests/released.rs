//! Groups that commit 7734e330 wrote. One member of each has read the topic `tasks`, and has left.

use super::*;
use crate::coordinator::batches;

const SEGMENTS: [&[u8]; 2] = [
    include_bytes!("../../../../../../integration-tests/golden/released/offsets-0-7734e330.bin"),
    include_bytes!("../../../../../../integration-tests/golden/released/offsets-1-7734e330.bin"),
];

fn load(is_kept: fn(&Record) -> bool) -> World {
    let mut w = World::new(Config::default());
    w.set_topic("tasks", "NpwQnMzcSq-3u5FbneG3IA".parse().unwrap(), 1);
    for segment in SEGMENTS {
        for stored in batches::decode::<GroupCoordinator>(segment, 0, 0..i64::MAX).0 {
            let Stored::Record { record, .. } = stored else { continue };
            w.log.extend(is_kept(&record).then(|| GroupCoordinator::encode(&record).unwrap()));
        }
    }
    w.move_coordinator();
    w
}

#[test]
fn released_groups_keep_their_kinds_and_offsets() {
    let mut w = load(|_| true);
    let offsets = |w: &World, group: &str| -> Vec<i64> {
        let all = w.coordinator.fetch_offsets(group, None, true).unwrap();
        all.into_iter().map(|one| one.offset.unwrap().offset).collect()
    };
    let groups = w.coordinator.list(&[]).1;
    let found: Vec<(GroupKind, i64)> =
        groups.iter().map(|one| (one.kind, offsets(&w, &one.group_id).iter().sum())).collect();
    assert_eq!(
        found,
        [(GroupKind::Share, 40), (GroupKind::Classic, 700), (GroupKind::Consumer, 60)]
    );
    w.set_topic("tasks", w.metadata.topic_id("tasks"), 2);
    assert_eq!(offsets(&w, "jobs"), [40, 0]);
}

#[test]
fn released_members_continue_and_are_written_as_before() {
    let mut w = load(
        |record| !matches!(record, Record::Group { value: Some(group), .. } if group.members.is_empty()),
    );
    let released = w.records();
    for (group, kind) in [("jobs", GroupKind::Share), ("modern", GroupKind::Consumer)] {
        let member = w.coordinator.describe_server_assigned(group, kind).unwrap().members.remove(0);
        let request = HeartbeatRequest {
            client_id: (*member.client_id).into(),
            client_host: (*member.client_host).into(),
            ..HeartbeatRequest::new(kind, group.into(), (*member.id).into(), 2)
        };
        let count = w.log.len();
        assert_eq!(w.ask(&request), assigned(2, &[0]));
        assert!(released.contains(&w.records()[count]));
    }
}
