//! The whole surface between a server of an ensemble and its drivers (threads and sockets, or the
//! simulator).

use std::net::SocketAddr;

use proto::quorum::{Notification, QuorumPacket};

use crate::core::io::{Input, Output};
use crate::ids::{LinkId, ServerId, Zxid};
use crate::image::Image;
use crate::quorum::View;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::Database;
pub use crate::zab::Port;

/// Time that a machine may take to acknowledge a `Probe`. A lost packet is sent again after 200 ms and 600 ms.
pub const PROBE_TIMEOUT_MS: u64 = 1000;

#[derive(Debug)]
pub enum PeerInput {
    /// Of clients. While no server runs, a connection is closed when its first frame comes.
    Client(Input),
    /// From the election port of another server (or of this one to itself).
    Notification {
        from: ServerId,
        notification: Notification,
    },
    /// The host of that server refuses connections to its election port, or acknowledges nothing; or it answers again.
    OutOfReach {
        server: ServerId,
        gone: bool,
    },
    /// Whether this server's disk is nearly full.
    DiskSpace {
        is_full: bool,
    },
    /// `Listen` for learners succeeded. A port for observers is not reported: a follower does without.
    Listening,
    /// Learners can't connect, or could not: the port is taken, or its address is no one's here.
    NotListening {
        reason: String,
    },
    /// After `NotListening`: they could now.
    CouldListen,
    /// `Dial` succeeded.
    Connected {
        link: LinkId,
    },
    /// A learner connected to a port that this server listens on.
    Accepted {
        link: LinkId,
        peer: SocketAddr,
    },
    Packet {
        link: LinkId,
        packet: QuorumPacket,
    },
    /// A part of a long packet has arrived.
    Receiving {
        link: LinkId,
    },
    /// The last byte of what `SendSnapshot` asked for has been written.
    SnapshotSent {
        link: LinkId,
    },
    /// Snapshot that `ReceiveSnapshot` requested.
    Snapshot {
        link: LinkId,
        database: Box<Database>,
    },
    /// `Dial` failed, or the connection is gone, or what came on it can't be read.
    Gone {
        link: LinkId,
        reason: String,
    },
    /// The present answer of the oracle of an ensemble of two.
    Oracle {
        grants: bool,
    },
    Disk(DiskDone),
    /// An operator's snapshot, to take the place of everything that the ensemble has. Answered by
    /// `PeerEvent::Restored` or `NotRestored`.
    Restore {
        database: Box<Database>,
    },
    Tick,
}

#[derive(Debug)]
pub enum PeerOutput {
    /// `Send`, `Close`, `Pause`, `Resume`, `Backpressure`: for clients' connections.
    Client(Output),
    /// The newest notification for a server takes the place of an unsent older one.
    Notify {
        to: ServerId,
        notification: Notification,
    },
    /// Sends a message to a server that may be gone: `OutOfReach` comes when its machine does not acknowledge it within
    /// [`PROBE_TIMEOUT_MS`]. A process that stands still has a machine that does.
    Probe {
        server: ServerId,
        notification: Notification,
    },
    /// Accept connections on that port alone, or on none.
    Listen(Option<Port>),
    Dial {
        link: LinkId,
        server: ServerId,
        port: Port,
    },
    Send {
        link: LinkId,
        packet: QuorumPacket,
    },
    SendSnapshot {
        link: LinkId,
        image: Image,
    },
    /// A snapshot as of `zxid` comes next: answered by `Snapshot` with a database of that zxid, or
    /// by `Gone`, also when the stream stands still for `initLimit`.
    ReceiveSnapshot {
        link: LinkId,
        zxid: Zxid,
    },
    Close {
        link: LinkId,
    },
    Disk(DiskOrder),
    /// The configuration has changed: write it to the dynamic file, connect elections to it.
    Configured {
        view: View,
        active: bool,
    },
}
