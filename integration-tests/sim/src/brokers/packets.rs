//! Lost and rejected packets, as TCP shows them: a lost packet arrives late, and a firewall that rejects ends connections.

use super::net::Place;
use super::plan::MS;
use super::world::World;

/// Linux's smallest retransmission timeout. It doubles with each loss in a row.
const MIN_RTO: u64 = 200 * MS;
const MAX_LOSSES_IN_A_ROW: u32 = 5;

/// A network that loses packets.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Loss {
    /// the machine whose packets are lost, in both directions; `None`: all
    pub(super) place: Option<Place>,
    pub(super) percent: u64,
    pub(super) until: u64,
}

impl World {
    /// Whether a packet between two places is lost.
    pub(super) fn loses_packet(&mut self, one: Place, other: Place) -> bool {
        let loss = self.loss;
        let is_concerned = loss.place.is_none_or(|place| [one, other].contains(&place));
        let is_lossy = self.now < loss.until && one != other && is_concerned;
        is_lossy && self.rng.next_u64() % 100 < loss.percent
    }

    /// The time that retransmissions add to a message.
    pub(super) fn retransmission_delay(&mut self, one: Place, other: Place) -> u64 {
        let losses = (0..MAX_LOSSES_IN_A_ROW).take_while(|_| self.loses_packet(one, other));
        let losses = losses.count();
        if losses > 0 {
            self.coverage.happened("packet sent again");
        }
        MIN_RTO * ((1 << losses) - 1)
    }

    /// A firewall rejects the connections that `from` makes to `to`, and resets those that it has.
    pub(super) fn reject(&mut self, from: Place, to: Place, until: u64) {
        self.firewalls.cut(from, to, until);
        self.reset_where(|conn| conn.end(false) == from && conn.server == to);
    }

    pub(super) fn is_rejected(&self, from: Place, to: Place) -> bool {
        self.firewalls.is_cut(from, to, self.now)
    }
}
