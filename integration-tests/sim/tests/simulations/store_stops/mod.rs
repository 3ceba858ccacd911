//! Short stories of zk-server's files, stopped by a kill and by power cuts before each operation that changes or syncs a file.
//!
//! The next start must find a state through which the unfinished work leads, and must report no damage. A state is a tree together
//! with both epochs, so `currentEpoch` cannot be ahead of its history. That start is then stopped before each of its own operations.
#![allow(clippy::unwrap_used, reason = "a test")]
#![allow(clippy::print_stdout, reason = "prints the number of stops")]

mod model;
mod search;

use harness::rng::seed;

use model::Step::{Accept, Establish, Log, Roll, Snap, Snapshot, Trunc};
use search::Work::{Batch, Close, Damage, Purge, Start};
use search::{DATA_DIR, Search, Story, Work};

const FIRST_EPOCH: Work = Batch(&[Accept(1), Establish(1), Log { epoch: 1, count: 2 }]);
const SNAPSHOT_AND_LOG: Work = Batch(&[Roll, Snapshot, Log { epoch: 1, count: 1 }]);

const DIFF: Story = Story {
    past: &[Start, FIRST_EPOCH],
    stopped: &[
        Batch(&[Accept(3)]),
        Batch(&[Log { epoch: 1, count: 1 }, Log { epoch: 2, count: 2 }, Establish(3)]),
        Batch(&[Log { epoch: 3, count: 1 }]),
    ],
};

/// Checks a story with one folder, and with a separate disk for the logs.
fn check(story: &Story) {
    let seed = seed();
    println!("TEST_SEED={seed}");
    for log_dir in [DATA_DIR, "/logs"] {
        let mut search = Search::new(log_dir, seed);
        search.run(story).unwrap_or_else(|error| panic!("logs in {log_dir}: {error}"));

        let Search { first_stops, second_stops, .. } = search;
        println!("logs in {log_dir}: {first_stops} stops, and {second_stops} during recoveries");
    }
}

#[test]
fn first_run_survives_every_stop() {
    check(&Story { past: &[], stopped: &[Start, FIRST_EPOCH, Close] });
}

#[test]
fn snapshot_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH],
        stopped: &[SNAPSHOT_AND_LOG, Batch(&[Log { epoch: 1, count: 2 }, Snapshot, Roll])],
    });
}

#[test]
fn purge_survives_every_stop() {
    check(&Story {
        past: &[
            Start,
            FIRST_EPOCH,
            SNAPSHOT_AND_LOG,
            SNAPSHOT_AND_LOG,
            SNAPSHOT_AND_LOG,
            SNAPSHOT_AND_LOG,
            SNAPSHOT_AND_LOG,
        ],
        stopped: &[Purge],
    });
}

#[test]
fn diff_survives_every_stop() {
    check(&DIFF);
}

#[test]
fn trunc_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH, SNAPSHOT_AND_LOG, Batch(&[Accept(3)])],
        stopped: &[Batch(&[Trunc { kept: 1 }]), Batch(&[Log { epoch: 2, count: 1 }, Establish(3)])],
    });
}

/// Only the leader's snapshot has the transactions between the two logs.
#[test]
fn truncation_below_a_leaders_snapshot_survives_every_stop() {
    check(&Story {
        past: &[
            Start,
            FIRST_EPOCH,
            Batch(&[Snap { kept: 2, epoch: 1, count: 1 }, Log { epoch: 1, count: 1 }]),
        ],
        stopped: &[Batch(&[Trunc { kept: 2 }])],
    });
}

#[test]
fn snap_of_a_later_state_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH, Batch(&[Accept(3)])],
        stopped: &[Batch(&[
            Snap { kept: 2, epoch: 2, count: 1 },
            Log { epoch: 2, count: 1 },
            Establish(3),
        ])],
    });
}

/// The member has no transaction of epoch 2, and the leader of epoch 4 fails before NEWLEADER.
#[test]
fn snap_after_an_unfinished_diff_survives_every_stop() {
    check(&Story {
        past: &[
            Start,
            FIRST_EPOCH,
            Batch(&[Accept(2), Establish(2), Accept(4), Log { epoch: 3, count: 1 }, Accept(5)]),
        ],
        stopped: &[Batch(&[Snap { kept: 3, epoch: 5, count: 1 }, Establish(5)])],
    });
}

#[test]
fn snap_of_an_earlier_state_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH, SNAPSHOT_AND_LOG, Batch(&[Accept(2)])],
        stopped: &[Batch(&[Snap { kept: 1, epoch: 1, count: 0 }, Establish(2)])],
    });
}

#[test]
fn snap_of_another_history_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH, Batch(&[Accept(2)])],
        stopped: &[Batch(&[Snap { kept: 0, epoch: 1, count: 1 }, Establish(2)])],
    });
}

#[test]
fn snap_for_a_damaged_member_survives_every_stop() {
    check(&Story {
        past: &[Start, FIRST_EPOCH, Close, Damage, Start],
        stopped: &[
            Batch(&[Accept(2)]),
            Batch(&[Snap { kept: 2, epoch: 2, count: 1 }, Establish(2)]),
        ],
    });
}

#[cfg(debug_assertions)]
#[test]
fn stops_find_a_missing_sync_and_a_wrong_order() {
    use zk_service::mutants::{self, Mutant};

    for mutant in [Mutant::SkipSync, Mutant::TrustUnsyncedLog, Mutant::EpochBeforeHistory] {
        mutants::set(Some(mutant));
        let checked = Search::new(DATA_DIR, 0).run(&DIFF);
        mutants::set(None);

        println!("{mutant:?}: {checked:?}");
        assert!(checked.is_err_and(|error| error.to_string().contains("the model allows")));
    }
}
