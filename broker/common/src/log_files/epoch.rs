//! `leader-epoch-checkpoint`: the first offset of each leader epoch (KIP-101).

use crate::ids::LeaderEpoch;

use super::checkpoint;

/// The first offset written in a leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    pub epoch: LeaderEpoch,
    pub start_offset: i64,
}

impl EpochEntry {
    /// Parses the whole file.
    pub fn parse_all(bytes: &[u8]) -> Result<Vec<Self>, String> {
        checkpoint::parse_lines(bytes, |fields| match fields {
            [epoch, offset] => {
                Some(Self { epoch: epoch.parse().ok()?, start_offset: offset.parse().ok()? })
            }
            _ => None,
        })
    }

    /// The whole file.
    pub fn format_all(entries: &[Self]) -> String {
        checkpoint::format_lines(entries.iter().map(|e| format!("{} {}", e.epoch, e.start_offset)))
    }
}
