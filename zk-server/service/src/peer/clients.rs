//! Clients' connections: they go to the server while there is one. Without one a connection is closed
//! when its first frame comes, as Java closes it.

use crate::core::io::{Input, Output};

use super::io::PeerOutput;
use super::machine::{DatabaseOwner, Peer};

impl Peer {
    /// The server that begins gets the connections that came before it.
    pub(super) fn admit_early_clients(&mut self, out: &mut Vec<PeerOutput>) {
        for (conn, peer) in std::mem::take(&mut self.early) {
            self.handle_client_input(Input::Connected { conn, peer }, out);
        }
    }

    pub(super) fn handle_client_input(&mut self, input: Input, out: &mut Vec<PeerOutput>) {
        if matches!(self.db_owner, DatabaseOwner::Serving(_)) {
            return self.feed_server(input, out);
        }

        match input {
            Input::Connected { conn, peer } => {
                self.early.insert(conn, peer);
            }
            Input::Frames { conn, .. } if self.early.remove(&conn).is_some() => {
                out.push(PeerOutput::Client(Output::Close { conn }));
            }
            Input::Disconnected { conn } => {
                self.early.remove(&conn);
            }
            _ => {}
        }
    }
}
