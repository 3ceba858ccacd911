//! Common parts of the simulated networks: things stay in the order in which they were sent, and wait where nothing
//! gets through.

use std::collections::BTreeMap;

/// One direction of a connection, or whatever else keeps its order.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lane {
    last: u64,
}

impl Lane {
    /// When something arrives that could be there at `at`: behind all that was sent before it.
    pub fn arrival(&mut self, at: u64) -> u64 {
        self.last = at.max(self.last + 1);
        self.last
    }
}

/// Routes from one place to another that let nothing through for a while, and the items that wait for them, each with
/// its lane.
#[derive(Debug)]
pub struct Cuts<L, T> {
    until: BTreeMap<(usize, usize), u64>,
    held: Vec<(L, T)>,
}

impl<L, T> Default for Cuts<L, T> {
    fn default() -> Self {
        Self { until: BTreeMap::new(), held: Vec::new() }
    }
}

impl<L: PartialEq, T> Cuts<L, T> {
    pub fn cut(&mut self, from: usize, to: usize, until: u64) {
        let known = self.until.entry((from, to)).or_default();
        *known = until.max(*known);
    }

    pub fn is_cut(&self, from: usize, to: usize, now: u64) -> bool {
        !self.until.is_empty() && self.until.get(&(from, to)).is_some_and(|until| *until > now)
    }

    /// Nothing is cut, as of the last release.
    pub fn is_whole(&self) -> bool {
        self.until.is_empty()
    }

    /// Whether something waits on that lane. What comes behind it has to wait, too.
    pub fn holds(&self, lane: &L) -> bool {
        self.held.iter().any(|(held, _)| held == lane)
    }

    pub fn hold(&mut self, lane: L, what: T) {
        self.held.push((lane, what));
    }

    /// Holds a message on a lane where only the newest counts.
    pub fn hold_newest(&mut self, lane: L, what: T) {
        self.held.retain(|(held, _)| *held != lane);
        self.held.push((lane, what));
    }

    pub fn held(&self) -> usize {
        self.held.len()
    }

    /// Ends the cuts that have expired, and returns all held messages in order. Some of them may be held again.
    pub fn release(&mut self, now: u64) -> Vec<(L, T)> {
        self.until.retain(|_, until| *until > now);
        std::mem::take(&mut self.held)
    }

    /// Every cut ends; what is held waits for its release.
    pub fn heal(&mut self) {
        self.until.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_overtakes_on_a_lane() {
        let mut lane = Lane::default();
        assert_eq!([10, 5, 5, 20].map(|at| lane.arrival(at)), [10, 11, 12, 20]);
    }

    #[test]
    fn a_cut_holds_things_until_it_is_over() {
        let mut cuts = Cuts::default();
        cuts.cut(1, 2, 100);
        cuts.cut(1, 2, 50);
        assert!(cuts.is_cut(1, 2, 99) && !cuts.is_cut(1, 2, 100) && !cuts.is_cut(2, 1, 0));
        cuts.hold('a', 1);
        cuts.hold('b', 2);
        cuts.hold('a', 3);
        cuts.hold_newest('b', 4);
        assert!(cuts.holds(&'a') && !cuts.holds(&'c'));
        assert_eq!(cuts.release(60), [('a', 1), ('a', 3), ('b', 4)]);
        assert!(!cuts.is_whole() && !cuts.holds(&'a'));
        cuts.hold('a', 5);
        cuts.heal();
        assert!(cuts.is_whole() && cuts.holds(&'a'));
    }
}
