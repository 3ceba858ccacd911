//! The core as the [`Member`] to which the ports between servers report.

use std::net::SocketAddr;
use std::time::Duration;

use proto::quorum::QuorumPacket;

use super::core::Core;
use crate::ids::{LinkId, Now, ServerId};
use crate::net::Member;
use crate::peer::{Peer, PeerInput};

impl Member for Core {
    fn now(&self) -> Now {
        Self::now(self)
    }

    fn handle_peer_input(&self, input: PeerInput) {
        Self::handle_peer_input(self, input);
    }

    fn handle_packets(&self, link: LinkId, packets: &mut dyn Iterator<Item = QuorumPacket>) {
        Self::handle_packets(self, link, packets);
    }

    fn visit_peer(&self, visit: &mut dyn FnMut(&mut Peer)) {
        self.with_peer(visit);
    }

    fn warn_of_non_server(&self, peer: SocketAddr, why: &str) {
        if let Some(ensemble) = self.ensemble() {
            let line = format!("Closing the connection of {peer} on the quorum port");
            let now = self.now().mono_us;
            ensemble.host_warnings.warn(peer.ip(), now, &line, why);
        }
    }

    fn record_closing(&self, took: Duration) {
        if let Some(ensemble) = self.ensemble() {
            ensemble.metrics().closing_ms.record(took.as_millis() as u64);
        }
    }

    fn disconnect_election(&self, other: ServerId) {
        if let Some(ensemble) = self.ensemble() {
            ensemble.election.disconnect(other);
        }
    }
}
