//! Empty files in a log's folder whose names store offsets. They need no free block. Apache's broker removes the last one, and
//! ignores the others.
//!
//! | name | the folder is synced | if the change fails |
//! | --- | --- | --- |
//! | `log-start-N` | by the next flush, or before the checkpoint has that start | The log stops. On a full disk, it deletes its segments all the same. |
//! | `shared-start-N` | when the file is created | The log stops. On a full disk, the limit deletes nothing. |
//! | `damaged-segment-N` | by the next flush | The next read or scrub finds the damage again. |
//! | `unread-offsets-N-M` | at each change, and before the removal | The log warns. |
//! | `missed-from-N` | when the file is created | The follower does not append the batches. |
//! | `purged-below-N` | by the next flush or compaction, or before a hold is given up | After a restart, an older copy of a follower may stay unnoticed. |
//! | `unconfirmed-from-N` | by the restore, and after the removal | The replica neither leads nor fetches. |
//! | `*.durable.deleted` | by the next flush, and after the removal | After a power cut, an election waits longer. A failed removal stops the log. |

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use broker_common::names::UNCONFIRMED_FROM;

use super::file;

/// The name of [`Marker::Synced`]. Other programs take it for the file of a deleted segment.
const SYNC_NOTE: &str = "00000000000000000000.durable.deleted";
/// The name of [`Marker::SyncedWithoutJournal`].
const FORMER_SYNC_NOTE: &str = "00000000000000000000.synced.deleted";

pub(in crate::log) fn is_sync_note(name: &str) -> bool {
    [SYNC_NOTE, FORMER_SYNC_NOTE].contains(&name)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::log) enum Marker {
    /// The records below this offset were deleted on purpose.
    LogStart(i64),
    /// The start of all replicas, if the limit of a disk has shortened this one.
    SharedStart(i64),
    /// The next start inspects the segment with this base offset.
    DamagedSegment(i64),
    /// The state of the producers has missed these offsets.
    Unread(Range<i64>),
    /// Version 1.1.0 has written this marker, which counts as [`Self::Unread`].
    Unindexed(Range<i64>),
    /// From this offset on, the replica has missed deletions.
    MissedFrom(i64),
    /// Compaction has purged deletions below this offset.
    PurgedBelow(i64),
    /// From this offset on, a restored log may differ from the other replicas.
    UnconfirmedFrom(i64),
    /// The log has been whole, and has synced each write since.
    Synced,
    /// Version 1.6.0 has written this marker, which counts as [`Self::Synced`]. That version trusts it and knows no journal.
    SyncedWithoutJournal,
}

impl Marker {
    /// Returns the markers among the names of a log's files.
    pub(in crate::log) fn find_all(names: &[String]) -> Vec<Self> {
        names.iter().filter_map(|name| Self::parse(name)).collect()
    }

    fn parse(name: &str) -> Option<Self> {
        match name {
            SYNC_NOTE => return Some(Self::Synced),
            FORMER_SYNC_NOTE => return Some(Self::SyncedWithoutJournal),
            _ => {}
        }

        let (kind, numbers) = name.split_at(name.find(|one: char| one.is_ascii_digit())?);
        let offset = || numbers.parse().ok();
        let offsets = || {
            let (start, end) = numbers.split_once('-')?;
            Some(start.parse().ok()?..end.parse().ok()?)
        };

        match kind {
            "log-start-" => offset().map(Self::LogStart),
            "shared-start-" => offset().map(Self::SharedStart),
            "damaged-segment-" => offset().map(Self::DamagedSegment),
            "unread-offsets-" => offsets().map(Self::Unread),
            "unindexed-offsets-" => offsets().map(Self::Unindexed),
            "missed-from-" => offset().map(Self::MissedFrom),
            "purged-below-" => offset().map(Self::PurgedBelow),
            UNCONFIRMED_FROM => offset().map(Self::UnconfirmedFrom),
            _ => None,
        }
    }

    fn path_in(&self, dir: &Path) -> PathBuf {
        dir.join(match self {
            Self::LogStart(offset) => format!("log-start-{offset}"),
            Self::SharedStart(offset) => format!("shared-start-{offset}"),
            Self::DamagedSegment(base) => format!("damaged-segment-{base}"),
            Self::MissedFrom(offset) => format!("missed-from-{offset}"),
            Self::PurgedBelow(offset) => format!("purged-below-{offset}"),
            Self::UnconfirmedFrom(offset) => format!("{UNCONFIRMED_FROM}{offset}"),
            Self::Unread(Range { start, end }) => format!("unread-offsets-{start}-{end}"),
            Self::Unindexed(Range { start, end }) => format!("unindexed-offsets-{start}-{end}"),
            Self::Synced => SYNC_NOTE.to_owned(),
            Self::SyncedWithoutJournal => FORMER_SYNC_NOTE.to_owned(),
        })
    }
}

/// Creates, renames or removes a marker in the folder of a log.
pub(in crate::log) fn replace(
    dir: &Path,
    former: Option<Marker>,
    new: Option<Marker>,
) -> io::Result<()> {
    let Some(new) = new else {
        return former.map_or(Ok(()), |former| remove(dir, &former));
    };

    let is_renamed = match former {
        Some(former) => file::rename_if_exists(&former.path_in(dir), &new.path_in(dir))?,
        None => false,
    };
    if !is_renamed {
        file::write_plain(&new.path_in(dir), b"")?;
    }

    let needs_sync = match new {
        Marker::LogStart(_)
        | Marker::DamagedSegment(_)
        | Marker::PurgedBelow(_)
        | Marker::Synced
        | Marker::SyncedWithoutJournal => false,
        Marker::SharedStart(_) => !is_renamed,
        Marker::Unread(_)
        | Marker::Unindexed(_)
        | Marker::MissedFrom(_)
        | Marker::UnconfirmedFrom(_) => true,
    };
    if needs_sync { file::sync_dir(dir) } else { Ok(()) }
}

/// Removes a marker that only causes a needless check if it stays.
pub(in crate::log) fn discard(dir: &Path, marker: Marker) {
    if let Err(error) = remove(dir, &marker) {
        tracing::debug!("{error}");
    }
}

fn remove(dir: &Path, marker: &Marker) -> io::Result<()> {
    // Without the marker, a power cut must not bring back the wrong snapshots and indexes.
    if matches!(marker, Marker::Unread(_) | Marker::Unindexed(_)) {
        file::sync_dir(dir)?;
    }
    file::remove_if_exists(&marker.path_in(dir)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_keep_their_released_names() {
        let dir = tempfile::tempdir().unwrap();
        let mut former = None;
        for (name, marker) in [
            ("log-start-0", Marker::LogStart(0)),
            ("shared-start-12", Marker::SharedStart(12)),
            ("damaged-segment-40", Marker::DamagedSegment(40)),
            ("missed-from-8", Marker::MissedFrom(8)),
            ("purged-below-5", Marker::PurgedBelow(5)),
            ("unconfirmed-from-6", Marker::UnconfirmedFrom(6)),
            ("unread-offsets-3-9", Marker::Unread(3..9)),
            ("unindexed-offsets-0-7", Marker::Unindexed(0..7)),
        ] {
            replace(dir.path(), former, Some(marker.clone())).unwrap();
            let names = file::list(dir.path(), false).unwrap();
            assert_eq!(names, [name]);

            former = Marker::find_all(&names).pop();
            assert_eq!(former, Some(marker));
        }

        replace(dir.path(), former, None).unwrap();
        assert!(file::list(dir.path(), false).unwrap().is_empty());
        assert_eq!(Marker::parse("log-start-offset-checkpoint"), None);
    }
}
