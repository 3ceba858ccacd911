//! Two brokers that restart with each other's address. For a while the other brokers still dial the former ones.

use broker_cluster::dial::is_other_broker;

use super::net::{Party, Place, Purpose};
use super::plan::MS;
use super::world::{Event, World, id_of, node_of};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Swap {
    nodes: [Place; 2],
    /// The name server has the new addresses from then on.
    pub(super) until: u64,
    /// `false`: the controller learns no id when it connects, so only the broker epochs protect.
    has_ids: bool,
}

impl World {
    pub(super) fn swap_addresses(&mut self, one: Place, pick: u64, until: u64) {
        let nodes = [one, (one + 1) % self.nodes.len()];
        self.swap = Swap { nodes, until, has_ids: pick >> 40 & 1 == 0 };

        for node in nodes {
            if self.nodes[node].process.is_some() {
                self.kill(node);
                let pause = 50 * MS + (pick >> (8 * node)) % (400 * MS);
                self.schedule(self.now + pause, Event::Start { node });
            }
        }
    }

    /// Returns the place that a client reaches when it dials `wanted`. `None`: it notices another broker, and hangs up.
    pub(super) fn route(&mut self, client: Party, wanted: Place) -> Option<Place> {
        let Party::Broker { node, purpose, .. } = client else { return Some(wanted) };
        let found = match self.swap.nodes {
            _ if self.now >= self.swap.until || node == wanted => return Some(wanted),
            [one, other] | [other, one] if one == wanted => other,
            _ => return Some(wanted),
        };

        let learns_id = self.swap.has_ids || !matches!(purpose, Purpose::Channel(_));
        if learns_id && is_other_broker(id_of(wanted), id_of(found)) {
            self.coverage.happened("connection to another broker dropped");
            return None;
        }
        Some(found)
    }

    /// Whether a controller's connection has reached another broker than the one that it is for.
    pub(super) fn is_misdirected(&self, conn: u64) -> bool {
        self.conns.get(&conn).is_some_and(|known| match known.client {
            Party::Broker { purpose: Purpose::Channel(id), .. } => node_of(id) != known.server,
            _ => false,
        })
    }
}
