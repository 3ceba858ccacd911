//! Connections between clients and servers. They keep their order, and a server may stop reading from one.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use zk_service::core::io::Input;
use zk_service::ids::{ConnId, Epoch};
use zk_service::peer::PeerInput;

use super::partitions::{SEGMENT_RTO, SYN_RTO};
use super::server::Server;
use super::world::{Event, FromClient, FromServer, World};
use crate::network::Lane;

/// A connection between a client and a server.
#[derive(Debug, Default)]
pub(super) struct Conn {
    pub(super) client: usize,
    pub(super) server: usize,
    pub(super) life: u64,
    /// of the server, when it began
    pub(super) epoch: Epoch,
    /// no leader had proposed the client's local session when it began
    pub(super) has_local_session: bool,
    up: Lane,
    down: Lane,
    is_paused: bool,
    /// frames that came while it was paused
    unread: VecDeque<Bytes>,
    /// when the server last read from it
    pub(super) read_at: u64,
    /// when the server last wrote to it
    pub(super) answered_at: u64,
    /// a close is on its way to the client
    pub(super) is_closed: bool,
}

impl Conn {
    pub(super) fn new(client: usize, server: &Server) -> Self {
        Self {
            client,
            server: server.index,
            life: server.life,
            epoch: server.epoch(),
            ..Self::default()
        }
    }
}

impl World {
    /// When something that is sent on a connection now can be at its other end.
    fn arrival(&mut self, conn: u64, rto: u64) -> Option<u64> {
        let &Conn { client, server, .. } = self.conns.get(&conn)?;
        let at = self.now + self.delay() + self.retransmission_delay(&[server], rto);
        Some(at.max(self.clients[client].silent_until))
    }

    pub(super) fn send_to_server(&mut self, conn: u64, what: FromClient) {
        let rto = match what {
            FromClient::Open => SYN_RTO,
            _ => SEGMENT_RTO,
        };
        if let Some((at, known)) = self.arrival(conn, rto).zip(self.conns.get_mut(&conn)) {
            let at = known.up.arrival(at);
            self.schedule(at, Event::ToServer { conn, what });
        }
    }

    pub(super) fn send_to_client(&mut self, conn: u64, what: FromServer) {
        let at = self.arrival(conn, SEGMENT_RTO);
        if let Some((at, known)) = at.zip(self.conns.get_mut(&conn)) {
            known.is_closed |= matches!(what, FromServer::Closed);
            let at = known.down.arrival(at);
            self.schedule(at, Event::ToClient { conn, what });
        }
    }

    pub(super) fn reach_server(&mut self, number: u64, what: FromClient) {
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        let (index, life, id) = (conn.server, conn.life, ConnId(number));
        let server = &mut self.servers[index];
        if server.is_dark && server.enlisted {
            return;
        }
        let Some(live) = server.live.as_mut().filter(|_| server.life == life) else {
            conn.life = 0;
            return self.send_to_client(number, FromServer::Closed);
        };
        let input = match what {
            FromClient::Open => {
                live.conns.insert(id, number);
                let peer = SocketAddr::from((Ipv4Addr::new(10, 1, 0, 1), number as u16));
                Input::Connected { conn: id, peer }
            }
            FromClient::Frames(frames) => {
                conn.unread.push_back(frames);
                if conn.is_paused {
                    self.coverage.happened("request waited in a paused connection");
                }
                return self.read_unread(number);
            }
            FromClient::Closed => {
                if live.conns.remove(&id).is_none() {
                    return;
                }
                Input::Disconnected { conn: id }
            }
        };
        self.input(index, life, PeerInput::Client(input));
    }

    /// The server reads what has arrived, until it pauses the connection.
    pub(super) fn read_unread(&mut self, number: u64) {
        let id = ConnId(number);
        while let Some(conn) = self.conns.get_mut(&number).filter(|conn| !conn.is_paused) {
            let Some(frames) = conn.unread.pop_front() else {
                return;
            };
            conn.read_at = self.now;
            let (server, life) = (conn.server, conn.life);
            if self.conn_of(server, id).is_some() {
                let input = Input::Frames { conn: id, frames };
                self.input(server, life, PeerInput::Client(input));
            }
        }
    }

    pub(super) fn set_paused(&mut self, server: usize, id: ConnId, is_paused: bool) {
        let Some(number) = self.conn_of(server, id) else {
            return;
        };
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        conn.is_paused = is_paused;
        if !is_paused && !conn.unread.is_empty() {
            self.schedule(self.now, Event::Read { conn: number });
        }
    }

    /// The process of a server is gone, and so are its connections. Without `notify` its clients get no close.
    pub(super) fn drop_conns(&mut self, server: usize, notify: bool) {
        let Some(live) = self.servers[server].live.as_mut().filter(|_| notify) else {
            return;
        };
        for number in std::mem::take(&mut live.conns).into_values() {
            self.send_to_client(number, FromServer::Closed);
        }
    }
}
