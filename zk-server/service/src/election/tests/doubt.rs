//! Elections with voters whose files may be incomplete.

use proto::quorum::PeerState;

use super::super::testing::{Table, voters};

fn has_no_leader(table: &mut Table) -> bool {
    table.run_for(60_000);
    table.states().iter().all(|(_, state, _)| *state == PeerState::Looking)
}

#[test]
fn shared_doubt_waits_for_all_and_elects_the_longest_history() {
    for count in [2, 3, 5] {
        // Each voter has one bit for its doubt, and one for the length of its history.
        for bits in 0..1_i64 << (2 * count) {
            let is_in_doubt = |id: i64| (bits >> (id - 1)) & 1 == 1;
            let zxid = |id: i64| 5 + ((bits >> (count + id - 1)) & 1);
            let free = (1..=count).filter(|id| !is_in_doubt(*id)).count() as i64;
            if 2 * free > count {
                continue;
            }

            let mut table = Table::new(voters(1..=count));
            table.delay = Box::new(|from, to| Some((from * 7 + to * 3).unsigned_abs() % 5 * 9000));
            (2..=count).for_each(|id| table.start_with_doubt(id, 1, zxid(id), is_in_doubt(id)));
            assert!(has_no_leader(&mut table), "{count}, {bits:b}");

            table.start_with_doubt(1, 1, zxid(1), is_in_doubt(1));
            table.decide(10_000);
            let rank = |id| (zxid(id), !is_in_doubt(id));
            assert_eq!(
                Some(rank(table.leader())),
                (1..=count).map(rank).max(),
                "{count}, {bits:b}"
            );
        }
    }
}

#[test]
fn lone_doubt_abstains_even_with_the_longest_history() {
    let mut table = Table::new(voters(1..=3));
    table.start_with_doubt(3, 1, 9, true);
    table.start(1, 1, 5);
    table.start(2, 1, -1);
    assert!(has_no_leader(&mut table), "a damaged member shares no doubt");

    table.start(2, 1, 5);
    table.decide(10_000);
    assert_eq!(table.leader(), 2);
}

#[test]
fn doubt_outlasts_a_leader_that_has_synchronized_no_member() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 9);
    table.start_with_doubt(2, 1, 5, true);
    table.start_with_doubt(3, 1, 5, true);
    table.decide(10_000);

    table.stop(1);
    table.look(2);
    table.look(3);
    assert!(has_no_leader(&mut table));
}
