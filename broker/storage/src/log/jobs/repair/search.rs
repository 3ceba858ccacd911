//! Decides which replica is asked for which offset during a splice. Pure.
//!
//! The search stays with a replica for as long as that has the next offset. Only if no replica has an offset does it skip to
//! the first one that any of them may have. So replicas with damage in different places complete each other.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use broker_common::ids::BrokerId;

use crate::log::files::missing::RepairState;

/// Returns the offsets to skip in damage of unknown extent. The steps grow, so that a large range costs few questions.
pub(super) fn blind_step(earlier_steps: u32) -> i64 {
    1 << (earlier_steps / 8).min(30)
}

#[derive(Debug)]
pub(super) struct Search {
    /// The offsets that are still wanted, in their order.
    wanted: VecDeque<Range<i64>>,
    /// The replicas that answer. The first one is asked next.
    peers: VecDeque<BrokerId>,
    /// The number of them that do not have the wanted offset.
    refusals: usize,
    /// The lowest offset that one of those may have.
    resume_offset: i64,
    /// The number of answers with damage of unknown extent since the last records.
    blind_refusals: u32,
    is_peer_unavailable: bool,
    /// The offsets that no replica has supplied.
    pub(super) unsupplied: Vec<Range<i64>>,
    pub(super) sources: BTreeSet<BrokerId>,
}

impl Search {
    pub(super) fn new(wanted: Vec<Range<i64>>, peers: &[BrokerId]) -> Self {
        let mut search = Self {
            wanted: wanted.into_iter().filter(|range| !range.is_empty()).collect(),
            peers: peers.iter().copied().collect(),
            refusals: 0,
            resume_offset: i64::MAX,
            blind_refusals: 0,
            is_peer_unavailable: false,
            unsupplied: Vec::new(),
            sources: BTreeSet::new(),
        };
        search.skip_refused();
        search
    }

    /// Returns the replica to ask next, and the offsets to ask it for.
    pub(super) fn question(&self) -> Option<(BrokerId, Range<i64>)> {
        Some((*self.peers.front()?, self.wanted.front()?.clone()))
    }

    /// Returns the state of the offsets that no replica has supplied.
    pub(super) fn state_of_rest(&self) -> RepairState {
        if self.is_peer_unavailable { RepairState::WaitsForReplica } else { RepairState::Lost }
    }

    /// The replica has supplied the offsets below `next_offset`.
    pub(super) fn on_supplied(&mut self, next_offset: i64) {
        self.sources.extend(self.peers.front());
        self.blind_refusals = 0;
        self.advance_to(next_offset);
    }

    pub(super) fn on_lacks(&mut self, until: i64) {
        self.resume_offset = self.resume_offset.min(until);
        self.refusals += 1;
        self.peers.rotate_left(self.peers.len().min(1));
        self.skip_refused();
    }

    pub(super) fn on_damaged(&mut self) {
        let step = blind_step(self.blind_refusals);
        self.blind_refusals += 1;
        let offset = self.wanted.front().map_or(0, |range| range.start);
        self.on_lacks(offset.saturating_add(step));
    }

    pub(super) fn on_unavailable(&mut self) {
        self.peers.pop_front();
        self.is_peer_unavailable = true;
        self.skip_refused();
    }

    /// Ends the search. A later repair continues it.
    pub(super) fn stop(&mut self) {
        self.wanted.clear();
    }

    /// Skips offsets for as long as no replica is left to ask for them.
    fn skip_refused(&mut self) {
        while self.refusals >= self.peers.len() {
            let Some(range) = self.wanted.front() else {
                return;
            };
            let skipped = range.start..self.resume_offset.clamp(range.start + 1, range.end);
            self.advance_to(skipped.end);
            match self.unsupplied.last_mut() {
                Some(last) if last.end == skipped.start => last.end = skipped.end,
                _ => self.unsupplied.push(skipped),
            }
        }
    }

    fn advance_to(&mut self, offset: i64) {
        self.refusals = 0;
        self.resume_offset = i64::MAX;
        let Some(range) = self.wanted.front_mut() else {
            return;
        };
        range.start = offset;
        if range.is_empty() {
            self.wanted.pop_front();
        }
    }
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init, reason = "lists of ranges")]
mod tests {
    use super::*;

    const PEERS: [BrokerId; 2] = [BrokerId(2), BrokerId(3)];

    #[test]
    fn replicas_with_different_holes_complete_each_other() {
        let mut search = Search::new(vec![10..40], &PEERS);
        assert_eq!(search.question(), Some((BrokerId(2), 10..40)));
        search.on_lacks(20);
        search.on_supplied(30);
        assert_eq!(search.question(), Some((BrokerId(3), 30..40)));
        search.on_lacks(50);
        assert_eq!(search.question(), Some((BrokerId(2), 30..40)));
        search.on_supplied(40);
        assert_eq!(search.question(), None);
        assert!(search.unsupplied.is_empty());
    }

    #[test]
    fn only_the_offsets_that_all_replicas_lack_are_lost() {
        let mut search = Search::new(vec![10..40], &PEERS);
        search.on_lacks(30);
        search.on_lacks(20);
        assert_eq!(search.question(), Some((BrokerId(2), 20..40)));
        assert_eq!(search.unsupplied, [10..20]);
        assert_eq!(search.state_of_rest(), RepairState::Lost);
    }

    #[test]
    fn offsets_are_not_lost_while_a_replica_is_away() {
        let mut search = Search::new(vec![10..20, 30..40], &PEERS);
        search.on_unavailable();
        search.on_lacks(25);
        assert_eq!(search.question(), Some((BrokerId(3), 30..40)));
        assert_eq!(search.state_of_rest(), RepairState::WaitsForReplica);
    }

    #[test]
    fn single_replica_has_no_replica_to_ask() {
        let search = Search::new(vec![10..20, 30..40], &[]);
        assert_eq!(search.question(), None);
        assert_eq!(search.unsupplied, [10..20, 30..40]);
    }
}
