//! The choices for clusters that are described by hand.

use broker_common::recover_orders::{CopyKind, Extent, KeptCopy, Order, ReplicaLog};

use super::facts::{Redundancy, ReplicaState};
use super::plan::Phase;
use super::*;

const MISSING: ReplicaState = ReplicaState::Reported(ReplicaLog::Missing);

fn name(index: i32) -> PartitionName {
    PartitionName { topic: "t".into(), index }
}

fn log(epoch: i32, end: i64) -> ReplicaState {
    ReplicaState::Reported(ReplicaLog::Present(Extent { start: 0, end, epoch }))
}

/// Returns a cluster whose partitions have replicas in these states, on the brokers from 1 on.
fn cluster(leader: i32, partitions: &[&[ReplicaState]]) -> Facts {
    let mut facts = Facts { reporting: [1, 2, 3].into(), controller: 1, ..Facts::default() };
    for (index, states) in (0..).zip(partitions) {
        let replicas = (1..).zip(states.iter().copied()).collect();
        let topic_id = Some("new".to_owned());
        let partition = Partition { leader, replicas, topic_id, ..Partition::default() };
        facts.partitions.insert(name(index), partition);
    }
    facts
}

fn add_stray(facts: &mut Facts, broker: i32, end: i64) {
    let copy = KeptCopy {
        name: name(0),
        kind: CopyKind::Stray,
        path: "/data/t-0.1f-stray".into(),
        topic_id: Some("old".into()),
        extent: Some(Extent { start: 0, end, epoch: 3 }),
        bytes: 100,
        is_from_repair: Some(false),
    };
    facts.copies.entry(name(0)).or_default().push(Located { broker, copy });
}

fn effect_of_loss(states: &[ReplicaState]) -> Result<String, Obstacle> {
    let facts = cluster(-1, &[states]);
    let plan = plan::accept_loss(&facts, &name(0), &facts.partitions[&name(0)], None)?;
    Ok(plan.effects[0].1.clone())
}

#[test]
fn most_complete_running_log_leads() {
    assert_eq!(
        effect_of_loss(&[log(2, 7), log(2, 9), ReplicaState::Absent]).unwrap(),
        "broker 2 leads with offsets 0 to 8. This gives up the records from offset 9 on: a disk of broker 3 may have them."
    );
    assert!(effect_of_loss(&[log(1, 9), log(2, 7)]).unwrap().starts_with("broker 2"));
    assert!(effect_of_loss(&[log(-1, 9), log(2, 7)]).unwrap().starts_with("broker 1"));
    assert!(effect_of_loss(&[MISSING, log(0, 1)]).unwrap().starts_with("broker 2"));
    assert!(effect_of_loss(&[MISSING, MISSING]).unwrap().ends_with("gives up all records."));
}

#[test]
fn shorter_log_of_a_later_epoch_is_named_as_a_loss() {
    let facts = cluster(-1, &[&[log(3, 120), log(4, 110)]]);
    let plan = plan::accept_loss(&facts, &name(0), &facts.partitions[&name(0)], Some(1)).unwrap();
    assert!(plan.effects[0].1.ends_with("later leaders: broker 2 has them up to offset 109."));
}

#[test]
fn working_leader_and_unfinished_restore_allow_no_loss() {
    let facts = cluster(1, &[&[log(3, 120), log(3, 110)]]);
    let mut partition = facts.partitions[&name(0)].clone();
    let obstacle = |partition: &Partition| {
        plan::accept_loss(&facts, &name(0), partition, Some(2)).unwrap_err()
    };
    assert_eq!(obstacle(&partition), Obstacle::HasLeader(1));

    partition.election.is_held = true;
    assert_eq!(obstacle(&partition), Obstacle::Held);
}

#[test]
fn running_log_of_unknown_length_is_not_given_up() {
    let recovering = ReplicaState::Reported(ReplicaLog::Recovering);
    assert_eq!(effect_of_loss(&[log(2, 7), ReplicaState::Silent]), Err(Obstacle::Silent(2)));
    assert_eq!(effect_of_loss(&[MISSING, recovering]), Err(Obstacle::Recovering(2)));
    assert_eq!(effect_of_loss(&[ReplicaState::Absent]), Err(Obstacle::NoReplica));
}

#[test]
fn topic_keeps_its_id_while_another_partition_has_records() {
    for (end, changes_id) in [(0, true), (5, false)] {
        let mut facts = cluster(1, &[&[log(-1, 0), log(-1, 0)], &[log(0, end)]]);
        add_stray(&mut facts, 1, 10);
        add_stray(&mut facts, 2, 20);
        let plan = plan::restore(&facts, "t", None, Uuid::ZERO).unwrap();

        assert_eq!(plan.steps.iter().any(|step| step.phase == Phase::SetTopicId), changes_id);
        assert_eq!(plan.effects.len(), 1 + usize::from(changes_id));
        let elect = Order::Elect {
            name: name(0),
            leader_epoch: 0,
            leader: 2,
            latest_epoch: 3,
            is_in_sync: false,
        };
        assert!(plan.steps.iter().any(|step| step.order == elect));
    }
}

#[test]
fn restore_needs_all_copies_and_an_id_to_displace_records() {
    let restore = |states: &[ReplicaState], broker, id| {
        let mut facts = cluster(1, &[states]);
        add_stray(&mut facts, 1, 10);
        add_stray(&mut facts, broker, 20);
        plan::restore(&facts, "t", id, Uuid::ZERO).err()
    };
    let empty = log(-1, 0);
    assert_eq!(restore(&[log(0, 1), empty], 2, None), Some(Obstacle::NeedsTopicId("old".into())));
    assert_eq!(restore(&[log(0, 1), empty], 2, Some("old")), None);
    assert_eq!(restore(&[empty, empty], 2, Some("other")), Some(Obstacle::NoCopy));
    assert_eq!(restore(&[empty, empty], 3, None), Some(Obstacle::Elsewhere(name(0), 3)));
    let absent = [empty, empty, ReplicaState::Absent];
    assert_eq!(restore(&absent, 2, None), Some(Obstacle::Unavailable(name(0), 3)));
}

#[test]
fn copy_of_a_waiting_partition_is_not_removed() {
    let mut facts = cluster(-1, &[&[MISSING]]);
    add_stray(&mut facts, 1, 10);
    assert_eq!(plan::remove(&facts, &facts.copies_of(&name(0))[0]).err(), Some(Obstacle::Waiting));
}

#[test]
fn only_copy_of_its_records_is_marked() {
    let mut facts = cluster(1, &[&[log(3, 50)]]);
    add_stray(&mut facts, 1, 10);
    add_stray(&mut facts, 2, 20);
    assert_eq!(facts.redundancy_of(&facts.copies_of(&name(0))[0]), Redundancy::OtherCopies);

    let mut longer = facts.copies_of(&name(0))[1].clone();
    assert!(plan::remove(&facts, &longer).unwrap().effects[0].1.contains("this is the only copy"));

    longer.copy.topic_id = Some("new".into());
    assert_eq!(facts.redundancy_of(&longer), Redundancy::Served);
    longer.copy.kind = CopyKind::Cut;
    assert_eq!(facts.redundancy_of(&longer), Redundancy::OnlyCopy);
    longer.copy.extent = None;
    assert_eq!(facts.redundancy_of(&longer), Redundancy::Unknown);
}
