//! Plan for bringing a learner to the leader's history: the decisions of Java's
//! `LearnerHandler.syncFollower` and `queueCommittedProposals`.
//!
//! Stricter than Java in one point: where a history that would be sent has a hole, or may hide one, the learner gets
//! a snapshot (ZOOKEEPER-4925, 2846).
//!
//! The history that is sent never begins before a snapshot that this server has received, because the log before that may belong
//! to another history.

use bytes::Bytes;

use crate::ids::Zxid;
use crate::tree::Database;

use crate::zab::settings::Settings;

/// Transactions, committed all.
pub(super) type History = Vec<(Zxid, Bytes)>;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plan {
    /// `announce`: the leader's last committed zxid, which the packet names
    Diff {
        announce: Zxid,
        then: History,
    },
    /// Cut everything after `to`.
    Trunc {
        to: Zxid,
    },
    Snap,
    /// Decide again with what the log has after the learner's last zxid.
    ReadLog {
        bytes: u64,
    },
}

/// Chooses DIFF, TRUNC or SNAP for a learner whose history ends at the zxid `learner`, from the transactions in memory.
pub(super) fn plan_sync(learner: Zxid, db: &Database, settings: &Settings) -> Plan {
    let last = db.last_zxid();
    let committed = db.committed();
    let min = committed.min_zxid().unwrap_or(last);
    let max = committed.max_zxid().unwrap_or(last);
    if settings.force_snap_sync || learner < Zxid::ZERO {
        Plan::Snap
    } else if last == learner {
        Plan::Diff { announce: learner, then: Vec::new() }
    } else if max != last {
        // The committed log is not that of this database.
        Plan::Snap
    } else if learner > max && !learner.begins_epoch() {
        // It has what no quorum committed: it may be an old leader.
        Plan::Trunc { to: max }
    } else if (min..=max).contains(&learner) {
        let history = committed.iter().map(|(zxid, record)| (zxid, record.clone()));
        plan_from_history(learner, max, history, settings)
    } else if learner < min && settings.snapshot_size_factor >= 0.0 {
        let size = db.tree().snapshot_size() as f64;
        Plan::ReadLog { bytes: (size * settings.snapshot_size_factor) as u64 }
    } else {
        Plan::Snap
    }
}

/// `log` begins at or before the learner's last zxid; its end may not be committed.
pub(super) fn plan_with_log(
    learner: Zxid,
    db: &Database,
    log: &[(Zxid, Bytes)],
    settings: &Settings,
) -> Plan {
    if log.first().is_none_or(|&(first, _)| first > learner) {
        return Plan::Snap;
    }

    // No zxid shows that the end of an epoch is missing, and no start has compared the digests of these older logs.
    if learner.epoch() < db.committed().after().epoch() {
        return Plan::Snap;
    }

    let last = db.last_zxid();
    let read = log.iter().cloned();
    // The memory has the rest without a gap, even if someone has removed a log since the start.
    let read: History = read.take_while(|&(zxid, _)| zxid <= db.committed().after()).collect();
    let read_to = read.last().map_or(learner, |&(zxid, _)| zxid);

    // A snapshot was received since, or more has been committed than memory keeps. (That an epoch begins
    // behind it proves nothing: the snapshot may be of an epoch in between.)
    if read_to < db.committed().after() {
        return Plan::Snap;
    }

    let rest = db.committed().iter().filter(|&(zxid, _)| zxid > read_to);
    let rest: History = rest.map(|(zxid, record)| (zxid, record.clone())).collect();
    let end = rest.last().map_or(read_to, |&(zxid, _)| zxid);
    if end != last {
        return Plan::Snap;
    }
    plan_from_history(learner, end, read.into_iter().chain(rest), settings)
}

/// Plans a DIFF with the transactions of `history` after the zxid `learner`. Plans a snapshot if `history` does not contain
/// that zxid, has a hole after it, or has a record that is too long for a learner.
///
/// Java writes such records when `auth` entries expand to long identities. They fit into a snapshot, whose fields are read one
/// by one. Java also truncates a learner that ends between two transactions of one epoch, which cannot happen without holes.
fn plan_from_history(
    learner: Zxid,
    announce: Zxid,
    history: impl Iterator<Item = (Zxid, Bytes)>,
    settings: &Settings,
) -> Plan {
    // A learner at the start of an epoch has all earlier transactions (Java: `isPeerNewEpochZxid`).
    let mut found = learner.begins_epoch();
    let mut last = learner;
    let mut then = Vec::new();
    for (zxid, record) in history {
        found |= zxid == learner;
        if zxid <= last {
            continue;
        }
        if !found || !zxid.is_successor_of(last) || record.len() > settings.longest_record {
            return Plan::Snap;
        }
        last = zxid;
        then.push((zxid, record));
    }
    if found { Plan::Diff { announce, then } } else { Plan::Snap }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::tree::EphemeralTypes;
    use crate::zab::testing::{database, record, zxid as z};

    /// The leader's database after this history, with the last `kept` transactions in memory.
    fn leader(history: &[i64], kept: usize) -> Database {
        database(history, kept)
    }

    fn then(zxids: &[i64]) -> History {
        zxids.iter().map(|&zxid| (Zxid(zxid), record(zxid))).collect()
    }

    fn diff(announce: i64, zxids: &[i64]) -> Plan {
        Plan::Diff { announce: Zxid(announce), then: then(zxids) }
    }

    fn plan(learner: i64, db: &Database, settings: &Settings) -> Plan {
        plan_sync(Zxid(learner), db, settings)
    }

    fn plan_after_reading(learner: i64, db: &Database, log: &[i64]) -> Plan {
        plan_with_log(Zxid(learner), db, &then(log), &DEFAULT)
    }

    const NO_LOG: Settings = Settings { snapshot_size_factor: -1.0, ..DEFAULT };
    const DEFAULT: Settings = Settings::DEFAULT;

    /// Java: `LearnerHandlerTest.testEmptyCommittedLog`.
    #[test]
    fn without_a_committed_log() {
        let db = leader(&[1], 0);
        assert_eq!(plan(3, &db, &DEFAULT), Plan::Trunc { to: Zxid(1) });
        assert_eq!(plan(1, &db, &DEFAULT), diff(1, &[]));
        assert_eq!(plan(0, &db, &NO_LOG), Plan::Snap);
        assert_matches!(plan(0, &db, &DEFAULT), Plan::ReadLog { .. });
    }

    /// Java: `testCommittedLog`.
    #[test]
    fn within_the_committed_log() {
        let db = leader(&[1, 2, 3, 4, 5], 3);
        assert_eq!(plan(6, &db, &DEFAULT), Plan::Trunc { to: Zxid(5) });
        assert_eq!(plan(5, &db, &DEFAULT), diff(5, &[]));
        assert_eq!(plan(4, &db, &DEFAULT), diff(5, &[5]));
        assert_eq!(plan(3, &db, &DEFAULT), diff(5, &[4, 5]));
        assert_eq!(plan(2, &db, &NO_LOG), Plan::Snap);
        let forced = Settings { force_snap_sync: true, ..DEFAULT };
        assert_eq!(plan(5, &db, &forced), Plan::Snap);
        assert_eq!(plan(-1, &db, &DEFAULT), Plan::Snap, "it has no data");
        let short = Settings { longest_record: record(4).len() - 1, ..DEFAULT };
        assert_eq!(plan(3, &db, &short), Plan::Snap, "no learner reads it");
        assert_eq!(plan(5, &db, &short), diff(5, &[]));
    }

    /// Java: `testTxnLog`, `testTxnLogOnly`, `testTxnLogGap`. The log ends with what is not
    /// committed.
    #[test]
    fn from_the_log_on_disk() {
        for kept in [0, 1, 3] {
            let db = leader(&[1, 2, 3, 4, 5, 6, 7], kept);
            let of = |learner, log: &[i64]| plan_after_reading(learner, &db, log);
            assert_matches!(plan(3, &db, &DEFAULT), Plan::ReadLog { .. });
            assert_eq!(of(3, &[3, 4, 5, 6, 7, 8]), diff(7, &[4, 5, 6, 7]));
            assert_eq!(of(3, &[2, 3, 4, 5, 6, 7]), diff(7, &[4, 5, 6, 7]));
            assert_eq!(of(3, &[4, 5, 6, 7]), Plan::Snap, "begins too late");
            assert_eq!(of(3, &[]), Plan::Snap);
            assert_eq!(of(3, &[3, 5, 6, 7]), Plan::Snap, "a hole");
        }
        let db = leader(&[1, 2, 3, 4, 5, 6, 7, 8], 2);
        let of = |log: &[i64]| plan_after_reading(3, &db, log);
        assert_eq!(of(&[2, 3, 4]), Plan::Snap, "a gap before the committed log");
        assert_eq!(of(&[2, 3, 4, 5, 6]), diff(8, &[4, 5, 6, 7, 8]));
    }

    /// The log that was read ends before the snapshot that this server has received, whose epoch none of
    /// the transactions on either side shows; or before one that it has restored, which was taken long ago.
    #[test]
    fn a_snapshot_between_the_log_on_disk_and_the_committed_log() {
        for taken in [z(10, 1), z(5, 31)] {
            let mut db = Database::for_snapshot(EphemeralTypes::default(), true);
            db.finish_load(Zxid(taken));
            db.continue_at(Zxid(z(10, 1)));
            db.committed_mut().set_limit(500);
            for zxid in [z(11, 1), z(11, 2)] {
                let applied = db.apply_logged(&record(zxid));
                applied.expect("a record that can be applied");
                db.committed_mut().push(Zxid(zxid), record(zxid));
            }
            assert_matches!(plan(z(9, 5), &db, &DEFAULT), Plan::ReadLog { .. });
            let of_log = plan_after_reading(z(9, 5), &db, &[z(9, 4), z(9, 5)]);
            assert_eq!(of_log, Plan::Snap);
        }
    }

    #[test]
    fn old_logs_are_not_sent_across_a_change_of_epoch() {
        let db = leader(&[z(1, 1), z(2, 1), z(3, 1), z(3, 2), z(4, 1)], 1);
        // Someone has removed the log of epoch 2.
        let log = [z(1, 1), z(3, 1), z(3, 2), z(4, 1)];
        assert_eq!(plan_after_reading(z(1, 1), &db, &log), Plan::Snap);
        assert_eq!(plan_after_reading(z(3, 1), &db, &log), diff(z(4, 1), &log[2..]));

        // The removed log had the end of epoch 1, of which the memory has only a part.
        let db = leader(&[z(1, 1), z(1, 2), z(1, 3), z(2, 1)], 2);
        assert_eq!(plan_after_reading(z(1, 1), &db, &[z(1, 1), z(2, 1)]), Plan::Snap);
    }

    /// Java: `testNewEpochZxid`.
    #[test]
    fn learners_that_have_seen_only_the_beginning_of_an_epoch() {
        let history = [z(0, 1), z(1, 1), z(1, 2)];
        let db = leader(&history, 2);
        let end = z(1, 2);
        assert_eq!(plan(z(1, 1), &db, &DEFAULT), diff(end, &[end]));
        let of_log = plan_after_reading(0, &db, &history);
        assert_eq!(of_log, Plan::Snap, "nothing says that it lacks no more");
        let db = leader(&history, 3);
        let all = diff(z(1, 2), &[z(1, 1), z(1, 2)]);
        assert_eq!(plan(z(1, 0), &db, &DEFAULT), all);
        assert_eq!(plan(z(2, 0), &db, &DEFAULT), Plan::Snap, "later than all here");
        // The leader too: it began with a snapshot of that moment.
        let mut db = Database::for_snapshot(EphemeralTypes::default(), true);
        db.finish_load(Zxid(z(2, 0)));
        assert_eq!(plan(z(2, 0), &db, &DEFAULT), diff(z(2, 0), &[]));
        assert_eq!(plan(z(2, 3), &db, &DEFAULT), Plan::Trunc { to: Zxid(z(2, 0)) });
        let of_log = plan_after_reading(z(1, 1), &db, &history);
        assert_eq!(of_log, Plan::Snap, "its log may be another history (ZOOKEEPER-2846)");
    }

    /// Java: `testCrossEpochTrunc`.
    #[test]
    fn transactions_of_an_older_epoch_are_not_truncated() {
        let history = [z(1, 1), z(2, 1), z(2, 2), z(4, 1)];
        for kept in [0, 4] {
            let db = leader(&history, kept);
            let learner = z(3, 1);
            let decided = match plan(learner, &db, &DEFAULT) {
                Plan::ReadLog { .. } => plan_after_reading(learner, &db, &history),
                other => other,
            };
            assert_eq!(decided, Plan::Snap);
        }
    }

    /// ZOOKEEPER-4925: a hole in the committed log is not handed on.
    #[test]
    fn a_hole_is_never_sent() {
        let db = leader(&[z(1, 1), z(1, 2), z(1, 4), z(2, 1)], 4);
        assert_eq!(plan(z(1, 2), &db, &DEFAULT), Plan::Snap);
        assert_eq!(plan(z(1, 4), &db, &DEFAULT), diff(z(2, 1), &[z(2, 1)]));
        let db = leader(&[z(1, 1), z(2, 2)], 4);
        assert_eq!(plan(z(1, 1), &db, &DEFAULT), Plan::Snap, "an epoch begins with 1");
    }
}
