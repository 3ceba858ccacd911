//! Inputs and outputs of the server core: the whole surface between the pure core and its drivers
//! (the real threads in `threads/`, and the deterministic world of the tests).
//!
//! The driver calls `Server::handle(now, input, &mut outputs)` and carries out the outputs in
//! their order. Time comes in as an argument; `Server::next_deadline` says when to send
//! [`Input::Tick`] at the latest.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use proto_security::kerberos::{KerberosError, ServerStep};

use crate::auth::Identity;
use crate::ids::{ConnId, LinkId, ServerId, SessionId, Zxid};
use crate::image::Image;
use crate::quorum::View;

/// A client's request that its learner has forwarded (Java: `LearnerHandler`, `Leader.REQUEST`).
#[derive(Debug, Clone)]
pub struct RemoteRequest {
    /// by whom; the owner of the session from here on
    pub link: LinkId,
    pub session: SessionId,
    /// the client's xid
    pub xid: i32,
    pub op: i32,
    /// the request's body without its header
    pub body: Bytes,
    /// what the client has proved
    pub ids: Arc<[Identity]>,
}

/// In which role the server handles its clients' requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    #[default]
    Standalone,
    Leading,
    Following,
    Observing,
    /// cut off from the ensemble: reads only
    ReadOnly,
}

impl Mode {
    /// As Java's `srvr` and `mntr` call it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Leading => "leader",
            Self::Following => "follower",
            Self::Observing => "observer",
            Self::ReadOnly => "read-only",
        }
    }
}

/// Messages from the rest of the ensemble to a server, through `zab/`.
#[derive(Debug)]
pub enum FromQuorum {
    /// Leader, learner: a quorum has logged everything up to here.
    Commit { zxid: Zxid },
    /// Learner: the leader proposes this. `Output::Append` follows.
    Proposal { zxid: Zxid, record: Bytes },
    /// Learner: a proposal that came during synchronisation and was appended before the server was
    /// there; its commit is still to come.
    Pending { zxid: Zxid, record: Bytes },
    /// Leader: a request that came through a learner.
    Remote(RemoteRequest),
    /// Leader: a learner has got something from the client of this session.
    Touch { session: SessionId, timeout_ms: i32 },
    /// Leader: until that time a learner may have served sessions whose reports are still missing. `None`: all have arrived.
    /// A learner whose reports take longer than `max_report_ms` has stopped serving.
    Covered { until_us: Option<u64>, max_report_ms: u64 },
    /// Leader: a learner asks whether this session lives, and owns it then.
    Revalidate { link: LinkId, session: SessionId, timeout_ms: i32 },
    /// Learner: the leader's answer to [`ToQuorum::Revalidate`].
    Revalidated { session: SessionId, valid: bool },
    /// Leader, learner: the oldest `sync` may be answered.
    Synced,
    /// No later leader existed at that time of the monotonic clock.
    Confirmed { at_us: u64 },
    /// Learner: the leader has got the oldest report. Its own confirmation had that age when the report arrived.
    Renewed { age_us: u64 },
    /// The voters have answered: no later leader existed at that time, and the reports up to it count.
    Vouched { at_us: u64 },
    /// Leader: the configuration in force, and the last one that was proposed. Sent first, and whenever one
    /// of them changes but for `ToQuorum::Reconfig`.
    Views { active: View, seen: View },
    /// Leader: the learners that have caught up and take part in broadcast (Java: `forwardingFollowers` that
    /// are `synced`), without the leader itself. Sent when it changes.
    SyncedLearners(BTreeSet<ServerId>),
}

/// Messages from a server to the rest of the ensemble.
#[derive(Debug)]
pub enum ToQuorum {
    /// Learner: this goes to the leader (Java: `Leader.REQUEST`); `sync` too. Leader: a `sync`.
    Forward { session: SessionId, xid: i32, op: i32, body: Bytes, ids: Arc<Vec<Identity>> },
    /// Learner: ask the leader whether this session lives.
    Revalidate { session: SessionId, timeout_ms: i32 },
    /// Leader: the answer to [`FromQuorum::Revalidate`].
    Revalidated { link: LinkId, session: SessionId, valid: bool },
    /// Leader, learner: a lease needs a confirmation before the next ping.
    Renew,
    /// Leader, learner: a renewal is late. The voters may answer sooner.
    AskVoters,
    /// Learner: a client depends on a confirmation, and has no lease once the leader has been silent for this time.
    ClientWaiting { lease_ms: u64 },
    /// Leader: the `Append` that comes next proposes this configuration.
    Reconfig { zxid: Zxid, view: View },
    /// The server cannot continue in this role: the counter of zxids is used up, or the leader sent
    /// unreadable data. The server produces no further output.
    Abandon { reason: String },
}

/// The first token of a login with Kerberos.
#[derive(Debug)]
pub struct Ticket {
    pub conn: ConnId,
    /// of the `sasl` request
    pub xid: i32,
    pub token: Vec<u8>,
}

#[derive(Debug)]
pub enum Input {
    /// A client connected; nothing was read yet.
    Connected { conn: ConnId, peer: SocketAddr },
    /// The client has shown a certificate with this subject, and owns it.
    Certified { conn: ConnId, subject: String },
    /// The answer to `Output::CheckTicket`.
    TicketChecked { conn: ConnId, xid: i32, result: Box<Result<ServerStep, KerberosError>> },
    /// Whole frames, each with its 4-byte length, as one socket read brought them.
    Frames { conn: ConnId, frames: Bytes },
    /// The client has sent requests that wait for their turn. Its session lives meanwhile.
    Waiting { conn: ConnId },
    /// The replies that caused the connection's backpressure have been written.
    Drained { conn: ConnId },
    /// The socket is gone. The session lives on until it expires.
    Disconnected { conn: ConnId },
    /// Every `Append` up to this zxid is on stable storage. Commits it when the server is alone; in
    /// an ensemble it is for `zab/`, and nothing follows from it here.
    Logged { zxid: Zxid },
    /// From the rest of the ensemble. A server alone gets none.
    Quorum(FromQuorum),
    /// The snapshot that an `Output::Snapshot` asked for is on disk, or failed.
    SnapshotDone { zxid: Zxid, ok: bool },
    /// Time has passed.
    Tick,
}

#[derive(Debug)]
pub enum Output {
    /// Bytes for the client, frame lengths included. A frame may continue in the next output.
    Send {
        conn: ConnId,
        bytes: Bytes,
    },
    /// Close after what was sent has been written.
    Close {
        conn: ConnId,
    },
    /// Stop reading from this connection: too many of its requests wait.
    Pause {
        conn: ConnId,
    },
    Resume {
        conn: ConnId,
    },
    /// Answer with `Input::Drained` once this connection has few bytes left to write: until then it
    /// gets no further replies, and nothing need be read from it.
    Backpressure {
        conn: ConnId,
    },
    /// Check this ticket with the keytab, and answer with `Input::TicketChecked`.
    CheckTicket(Box<Ticket>),
    /// Log this: `TxnHeader`, transaction and digest, as Java's `SyncRequestProcessor` would. Appends
    /// come in zxid order; the log reports `Input::Logged` when it has synced.
    Append {
        zxid: Zxid,
        record: Bytes,
    },
    /// The next `Append` starts a new log file.
    RollLog,
    /// Write a snapshot of exactly this state.
    Snapshot {
        image: Image,
    },
    /// For the rest of the ensemble. A server alone sends none.
    Quorum(ToQuorum),
}
