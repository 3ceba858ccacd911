//! The facts that a broker adds to its answer when another replica fetches, in a tagged field of the partition.

use std::ops::Range;

use broker_common::extensions::Extension;
use broker_common::ids::LeaderEpoch;
use broker_storage::log::{DeletionNotes, EpochEntry, LogError, ReadPlan};
use proto::kafka::types::Tags;

/// The first version of Fetch with tagged fields.
pub const FIRST_VERSION_WITH_NOTES: i16 = 12;

/// The notes of one partition. Apache's broker and earlier versions send none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchNotes {
    /// Users have asked to delete the records below this offset. It is sent when the follower has records to delete.
    pub requested_start: Option<i64>,
    /// The replica has no record from the requested offset up to this one.
    pub missing_until: Option<i64>,
    /// Set if a follower may continue at `missing_until`. It has the leader epochs of the offsets that the follower skips.
    pub epochs_to_skip: Option<Vec<EpochEntry>>,
    pub deletions: DeletionNotes,
    /// The leader gathers, and these records may wait for the follower's next tick.
    pub is_unhurried: bool,
}

impl FetchNotes {
    /// Returns the notes for a follower whose log starts at `followers_start`.
    pub fn for_plan(plan: &ReadPlan, followers_start: i64) -> Self {
        let must_delete = followers_start < plan.offsets.log_start;
        Self {
            requested_start: must_delete.then_some(plan.requested_start),
            deletions: plan.deletions.clone(),
            is_unhurried: plan.is_hurried == Some(false),
            ..Self::default()
        }
    }

    pub fn for_error(error: &LogError) -> Self {
        match error {
            LogError::OffsetOutOfRange { offset, start, requested_start, .. } if offset < start => {
                Self {
                    requested_start: Some(*requested_start),
                    missing_until: Some(*start),
                    ..Self::default()
                }
            }
            LogError::Missing { missing, .. } if !missing.offsets.is_empty() => Self {
                missing_until: Some(missing.offsets.end),
                epochs_to_skip: missing.epochs_to_skip.clone(),
                ..Self::default()
            },
            _ => Self::default(),
        }
    }

    pub fn to_tags(&self) -> Tags {
        if *self == Self::default() {
            return Tags::default();
        }

        let mut lines = Vec::new();
        lines.extend(self.requested_start.map(|offset| format!("requested.start={offset}")));
        lines.extend(self.missing_until.map(|offset| format!("missing.until={offset}")));

        lines.extend(self.is_unhurried.then(|| "records=unhurried".to_owned()));

        let DeletionNotes { are_held, purged_end, missed } = &self.deletions;
        lines.extend(are_held.then(|| "deletions=held".to_owned()));
        lines.extend(purged_end.map(|offset| format!("purged.below={offset}")));
        lines.extend(missed.iter().map(|Range { start, end }| format!("missed={start}-{end}")));
        if let Some(epochs) = &self.epochs_to_skip {
            let entries =
                epochs.iter().map(|entry| format!("{}:{}", entry.epoch, entry.start_offset));
            lines.push(format!("skip={}", entries.collect::<Vec<_>>().join(",")));
        }
        Extension::FetchNotes.to_tags(&lines)
    }

    /// Reads the notes, and ignores lines that it does not know.
    pub fn from_tags(tags: &Tags) -> Self {
        let text = Extension::FetchNotes.read(tags).unwrap_or_default();
        let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        Self {
            requested_start: value("requested.start=").and_then(|text| text.parse().ok()),
            missing_until: value("missing.until=").and_then(|text| text.parse().ok()),
            epochs_to_skip: value("skip=").and_then(parse_epochs),
            deletions: DeletionNotes {
                are_held: value("deletions=") == Some("held"),
                purged_end: value("purged.below=").and_then(|text| text.parse().ok()),
                missed: value("missed=").and_then(parse_range),
            },
            is_unhurried: value("records=") == Some("unhurried"),
        }
    }
}

fn parse_range(text: &str) -> Option<Range<i64>> {
    let (start, end) = text.split_once('-')?;
    Some(start.parse().ok()?..end.parse().ok()?)
}

fn parse_epochs(text: &str) -> Option<Vec<EpochEntry>> {
    let parse_entry = |entry: &str| {
        let (epoch, offset) = entry.split_once(':')?;
        Some(EpochEntry {
            epoch: LeaderEpoch(epoch.parse().ok()?),
            start_offset: offset.parse().ok()?,
        })
    };
    text.split_terminator(',').map(parse_entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_survive_their_encoding() {
        let epochs = vec![EpochEntry { epoch: LeaderEpoch(3), start_offset: 40 }];
        for epochs_to_skip in [None, Some(Vec::new()), Some(epochs)] {
            let notes = FetchNotes {
                requested_start: Some(0),
                missing_until: Some(50),
                epochs_to_skip,
                deletions: DeletionNotes {
                    are_held: true,
                    purged_end: Some(7),
                    missed: Some(3..9),
                },
                is_unhurried: true,
            };
            assert_eq!(FetchNotes::from_tags(&notes.to_tags()), notes);
        }
        assert_eq!(FetchNotes::from_tags(&Tags::default()), FetchNotes::default());
    }
}
