//! The state of a share group in one partition, and its form as the metadata string of a committed offset.
//!
//! The string has six fields: `share1 TOPIC_ID START_OFFSET LEADER_EPOCH STATE_EPOCH RUNS`. A run is a letter and, for more
//! than one offset, a length. `X` stands for records that have ended. `a` to `z` stand for available records that were
//! delivered 0 to 25 times. So `bX3` is one released record and three acknowledged ones.

use std::fmt::Write;

use proto::kafka::Uuid;
use proto::kafka::extensions::SHARE_STATE_VERSION;

use crate::ids::LeaderEpoch;

/// The highest delivery count that has a letter.
pub const MAX_DELIVERY_COUNT: u8 = 25;

/// Consecutive offsets in one state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateRun {
    pub len: i64,
    /// deliveries of each record so far; `None`: the records are acknowledged or archived
    pub delivery_count: Option<u8>,
}

/// Progress of a share group in one partition. Offsets after the runs were never delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareState {
    /// All records before this offset have ended. Negative until the partition's leader has chosen it.
    pub start_offset: i64,
    pub runs: Vec<StateRun>,
}

impl ShareState {
    pub const WITHOUT_START: Self = Self::starting_at(-1);

    pub const fn starting_at(start_offset: i64) -> Self {
        Self { start_offset, runs: Vec::new() }
    }

    /// Returns the number of offsets after the start offset that have ended.
    pub fn ended_count(&self) -> i64 {
        let ended = self.runs.iter().filter(|run| run.delivery_count.is_none());
        ended.map(|run| run.len).sum()
    }

    /// Whether each run has offsets, and all of them are valid.
    pub fn is_valid(&self) -> bool {
        let mut runs = self.runs.iter();
        let end = runs.try_fold(self.start_offset, |at, run| {
            if at < 0 || run.len <= 0 {
                return None;
            }
            at.checked_add(run.len)
        });
        end.is_some()
    }
}

/// A state as the group's coordinator keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredShareState {
    /// A topic that is created again has another id, and starts without a state.
    pub topic_id: Uuid,
    /// of the last leader that has read or written the state
    pub leader_epoch: LeaderEpoch,
    /// Changes with each read and each reset. A write has to name it.
    pub state_epoch: i32,
    pub state: ShareState,
}

impl StoredShareState {
    pub fn to_metadata(&self) -> String {
        let mut text = format!(
            "{SHARE_STATE_VERSION} {} {} {} {} ",
            self.topic_id, self.state.start_offset, self.leader_epoch, self.state_epoch
        );
        for run in &self.state.runs {
            let letter = |count: u8| char::from(b'a' + count.min(MAX_DELIVERY_COUNT));
            text.push(run.delivery_count.map_or('X', letter));
            if run.len > 1 {
                let _ = write!(text, "{}", run.len);
            }
        }
        text
    }

    /// Returns `None` for metadata that a consumer has committed, or has copied to another offset.
    pub fn parse(offset: i64, metadata: &str) -> Option<Self> {
        let mut fields = metadata.splitn(6, ' ');
        fields.next().filter(|version| *version == SHARE_STATE_VERSION)?;
        let topic_id = fields.next()?.parse().ok()?;
        let start_offset = fields.next()?.parse().ok()?;
        let leader_epoch = fields.next()?.parse().ok()?;
        let state_epoch = fields.next()?.parse().ok()?;
        let runs = parse_runs(fields.next()?)?;
        let state = ShareState { start_offset, runs };
        (start_offset == offset && state.is_valid()).then_some(Self {
            topic_id,
            leader_epoch,
            state_epoch,
            state,
        })
    }
}

fn parse_runs(mut text: &str) -> Option<Vec<StateRun>> {
    let mut runs = Vec::new();
    while let Some(letter) = text.bytes().next() {
        let delivery_count = match letter {
            b'X' => None,
            b'a'..=b'z' => Some(letter - b'a'),
            _ => return None,
        };
        let rest = &text[1..];
        let (digits, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let len = match digits {
            "" => 1,
            digits => digits.parse().ok()?,
        };
        runs.push(StateRun { len, delivery_count });
        text = rest;
    }
    Some(runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "share1 AQEBAQEBAQEBAQEBAQEBAQ 40 3 77 ";

    #[test]
    fn metadata_is_read_back() {
        let run = |len, delivery_count| StateRun { len, delivery_count };
        let stored = StoredShareState {
            topic_id: Uuid([1; 16]),
            leader_epoch: LeaderEpoch(3),
            state_epoch: 77,
            state: ShareState {
                start_offset: 40,
                runs: vec![run(1, Some(1)), run(300, None), run(2, Some(25))],
            },
        };
        let metadata = stored.to_metadata();
        assert_eq!(metadata, format!("{HEAD}bX300z2"));
        assert_eq!(stored.state.ended_count(), 300);
        assert_eq!(StoredShareState::parse(41, &metadata), None);
        assert_eq!(StoredShareState::parse(40, &metadata), Some(stored));
    }

    #[test]
    fn other_metadata_is_not_a_state() {
        assert!(StoredShareState::parse(40, HEAD).is_some());
        for runs in ["3", "X0", "é", "b X", "X9223372036854775807"] {
            assert_eq!(StoredShareState::parse(40, &format!("{HEAD}{runs}")), None);
        }
        for metadata in ["", "share1", &HEAD.replace("share1", "share2")] {
            assert_eq!(StoredShareState::parse(40, metadata), None);
        }
    }
}
