//! Elections with voters that have lost their disks.

use proto::quorum::PeerState;

use super::super::testing::{Table, voters};
use crate::ids::ServerId;

/// Starts an outdated voter 2, and empty voters after it. Voter 1 is absent.
fn without_first(count: i64) -> Table {
    let mut table = Table::new(voters(1..=count));
    table.start(2, 1, 5);
    (3..=count).for_each(|id| table.start(id, 0, 0));
    table
}

#[test]
fn empty_voters_wait_for_the_longest_history() {
    for count in [3, 5] {
        let mut table = without_first(count);
        table.run_for(1000);
        table.look(2);
        table.run_for(1500);
        assert!(table.states().iter().all(|(_, state, _)| *state == PeerState::Looking));

        table.start(1, 1, 9);
        table.decide(100);
        assert_eq!(table.leader(), 1);
        assert!(table.unheard.is_empty());
    }
}

#[test]
fn empty_voters_name_an_absent_one_and_continue() {
    for count in [3, 5] {
        let mut table = without_first(count);
        assert!(table.decide(4000) >= 3000);
        assert_eq!(table.leader(), 2);
        assert_eq!(table.unheard, [ServerId(1)]);
    }
}
