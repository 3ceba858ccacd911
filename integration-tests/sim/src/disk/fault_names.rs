//! The names of what a disk does to its user, by which runs are counted.

/// An operation that changes something.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Write,
    Resize,
    Sync,
    Create,
    Rename,
    Remove,
    SyncDir,
}

/// Names of the events that a disk can cause: a crash at each kind of operation, and what happened to
/// writes.
pub const DEEDS: &[&str] = &[
    "power lost at a write",
    "power lost at a change of length",
    "power lost at a sync",
    "power lost at a creation",
    "power lost at a rename",
    "power lost at a removal",
    "power lost at a folder's sync",
    "process ended at a write",
    "process ended at a change of length",
    "process ended at a sync",
    "process ended at a creation",
    "process ended at a rename",
    "process ended at a removal",
    "process ended at a folder's sync",
    UNSYNCED_LOST,
    TORN,
    NAME_LOST,
    NO_ROOM,
    REFUSED,
    FLIPPED,
];
pub(super) const UNSYNCED_LOST: &str = "unsynced write lost";
pub(super) const TORN: &str = "write torn";
pub(super) const NAME_LOST: &str = "unsynced name lost";
pub(super) const NO_ROOM: &str = "write refused by a full disk";
pub(super) const REFUSED: &str = "sync refused";
pub(super) const FLIPPED: &str = "bit flipped";

/// The crash of machine or process at that operation.
pub(super) fn crashed_at(step: Step, process_only: bool) -> &'static str {
    let at = match step {
        Step::Write => 0,
        Step::Resize => 1,
        Step::Sync => 2,
        Step::Create => 3,
        Step::Rename => 4,
        Step::Remove => 5,
        Step::SyncDir => 6,
    };
    DEEDS[at + if process_only { 7 } else { 0 }]
}
