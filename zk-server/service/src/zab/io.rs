//! Effects of the leader and learner machines. `peer/` carries it out, in order.

use bytes::Bytes;
use proto::quorum::QuorumPacket;

use crate::core::io::RemoteRequest;
use crate::ids::{Epoch, LinkId, ServerId, SessionId, Zxid};
use crate::quorum::View;
use crate::store::orders::DiskOrder;
use crate::tree::Database;

use super::event::Event;

/// A port on which a server waits for learners. It listens on one of them at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// the leader's, of its line `server.N`
    Quorum,
    /// a follower's, for observers (`observerMasterPort`)
    Observers,
}

#[derive(Debug)]
pub enum Effect {
    // -- network
    /// Learner: connect to that port of that server; answered by `connected` or `gone`.
    Dial {
        link: LinkId,
        server: ServerId,
        port: Port,
    },
    /// Nothing has come from that server for longer than it should. The answer is `set_unreachable` if its machine does not
    /// acknowledge what is sent to its election port.
    Probe {
        server: ServerId,
    },
    /// Packets of one link arrive in the order of their effects.
    Send {
        link: LinkId,
        packet: QuorumPacket,
    },
    /// Leader, observer master: stream the database as it is now, then Java's signature. Follows a `Snap` packet;
    /// answered by `snapshot_sent`.
    SendSnapshot {
        link: LinkId,
    },
    /// Learner: what comes next on the link is a snapshot as of `zxid`, not a packet. Answered by
    /// `snapshot`, or by `gone` also when nothing more comes for `initLimit`: a learner can't see
    /// how far the stream is.
    ReceiveSnapshot {
        link: LinkId,
        zxid: Zxid,
    },
    Close {
        link: LinkId,
    },
    // -- files, carried out in order by one thread
    Disk(DiskOrder),
    // -- the database while no server runs on it (a learner in synchronisation)
    /// A committed transaction: log it and apply it.
    Apply {
        zxid: Zxid,
        record: Bytes,
    },
    /// Replaces the database (SNAP, TRUNC).
    Install(Box<Database>),
    /// Leader: the snapshot that it is to bring takes the place of the database, as of `zxid`; answered by
    /// `offered`. No file knows of it yet.
    InstallRestored {
        zxid: Zxid,
    },
    /// Leader: enough others have the restored snapshot to form a quorum with this server. Write it to the files, then the
    /// epoch; answered by `EpochWritten`.
    PersistRestored {
        epoch: Epoch,
    },
    // -- the server
    /// Clients may be served from here on. A leader's first zxid is the one after `epoch << 32`.
    Serve {
        epoch: Epoch,
    },
    /// Learner: a transaction to log; the answer is `logged`.
    Propose {
        zxid: Zxid,
        record: Bytes,
    },
    /// A quorum has logged everything up to here: apply it.
    Commit {
        zxid: Zxid,
    },
    /// Leader: a learner's client wants this.
    Request(RemoteRequest),
    /// Leader, observer master: a learner has got something from the client of this session.
    Touch {
        session: SessionId,
        timeout_ms: i32,
    },
    /// Leader: until that time a learner may have served sessions whose reports are still missing. `None`: all have arrived.
    Covered {
        until_us: Option<u64>,
    },
    /// Leader: a voter's disk has become nearly full, or has room again.
    FreeSpaceChanged,
    /// Leader: a learner asks whether this session lives; the answer goes back by `on_revalidated`.
    Revalidate {
        link: LinkId,
        session: SessionId,
        timeout_ms: i32,
    },
    /// Learner: the leader asks which sessions are alive; `Learner::answer_ping` sends the answer.
    Pinged {
        zxid: Zxid,
    },
    /// Learner: the leader's answer.
    Revalidated {
        session: SessionId,
        valid: bool,
    },
    /// The oldest `sync` of this server's clients is answered.
    Synced,
    /// Leader: no later leader existed at that time of the monotonic clock.
    Confirmed {
        at_us: u64,
    },
    /// Observer master: an observer renews its lease. This server reports its sessions, and calls `Learner::renew`.
    Renew {
        observer: LinkId,
        is_urgent: bool,
    },
    /// Learner: the leader has answered the oldest renewal. Its own confirmation had that age when that arrived.
    Renewed {
        age_us: u64,
    },
    // -- configuration
    /// Proposed, not active yet (Java: `setLastSeenQuorumVerifier`).
    Seen(View),
    /// Active from here on (Java: `processReconfig`).
    Activate {
        view: View,
        /// the designated leader, if the change names one
        leader: Option<ServerId>,
    },
    /// For the log.
    Log(Event),
    /// Ends the role; the server looks for a leader again. `reason` is for the operator.
    Abandon {
        reason: String,
    },
}
