//! A learner as its master sees it (Java: `LearnerHandler`, `SyncLimitCheck`).

use std::net::SocketAddr;
use std::sync::Arc;

use proto::quorum::Identities;

use crate::auth::Identity;
use crate::config::Role;
use crate::extensions::fingerprint::Fingerprint;
use crate::ids::{ServerId, Zxid};
use crate::zab::event::Sync;
use crate::zab::silence::Silence;

/// Stage of the packet exchange with a learner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::zab) enum Stage {
    /// FOLLOWERINFO or OBSERVERINFO is next.
    Connected,
    /// The epoch is not decided. A non-voter also waits until a quorum has accepted it.
    Known,
    /// LEADERINFO is sent, ACKEPOCH is next.
    Informed,
    /// Has acknowledged the epoch, others have not yet. `zxid`: the end of its history.
    Elected { zxid: Zxid },
    /// The missing transactions are being read from the log.
    ReadingLog { zxid: Zxid },
    /// NEWLEADER is sent, its ACK is next. From here on it gets proposals and commits.
    Syncing,
    /// Has acknowledged NEWLEADER, others have not yet.
    Synced,
    /// UPTODATE is sent.
    Active,
}

#[derive(Debug)]
pub(in crate::zab) struct Handler {
    pub peer: SocketAddr,
    /// when it connected, in milliseconds since 1970
    pub since_ms: i64,
    /// `None` until it has identified itself
    pub server: Option<ServerId>,
    pub role: Role,
    pub stage: Stage,
    /// when its id last connected again, until this link shows that it has outlived that moment
    pub superseded_us: Option<u64>,
    /// a warning has named its id
    pub has_twin: bool,
    /// until when it has to send something; `None` while it waits for others
    pub deadline_us: Option<u64>,
    /// leader: up to this tick it counts for the quorum (Java: `tickOfNextAckDeadline`)
    pub counts_until_tick: u64,
    /// how it is brought up to date, until it is
    pub sync: Option<Sync>,
    /// the end of its history, from ACKEPOCH until its synchronization begins
    pub fingerprint: Option<Fingerprint>,
    pub acks: AckCheck,
    /// leader: the last proposal that it has acknowledged
    pub acked: Zxid,
    /// observer master: how often all its renewals were answered while this observer waited for its history
    pub caught_up: u8,
    /// leader: the last round of pings that it has answered
    pub answered_us: u64,
    /// leader: when its last renewal left, on its own clock. All its earlier reports have arrived.
    pub reported_us: u64,
    /// it renews a lease, and so do all its observers
    pub keeps_lease: bool,
    /// leader: it is a follower that leaves a dark leader before `syncLimit`
    pub leaves_early: bool,
    pub silence: Silence,
    /// it has notified its leader that its disk is nearly full
    pub is_disk_full: bool,
    pub received: u64,
    pub sent: u64,
    pub requests: u64,
    /// the last zxid that was sent to it
    pub last_zxid: Zxid,
    /// the identities of the last request's client, as they were on the wire
    last_auth: Identities,
    /// `last_auth`, decoded
    last_identities: Arc<[Identity]>,
}

impl Handler {
    pub(in crate::zab) fn new(
        peer: SocketAddr,
        since_ms: i64,
        deadline_us: u64,
        counts_until_tick: u64,
    ) -> Self {
        Self {
            peer,
            since_ms,
            server: None,
            role: Role::Participant,
            stage: Stage::Connected,
            superseded_us: None,
            has_twin: false,
            deadline_us: Some(deadline_us),
            counts_until_tick,
            sync: None,
            fingerprint: None,
            acks: AckCheck::default(),
            acked: Zxid::NONE,
            caught_up: 0,
            answered_us: 0,
            reported_us: 0,
            keeps_lease: false,
            leaves_early: false,
            silence: Silence::default(),
            is_disk_full: false,
            received: 0,
            sent: 0,
            requests: 0,
            last_zxid: Zxid::NONE,
            last_auth: Identities::default(),
            last_identities: Arc::default(),
        }
    }

    /// Proven identities of a request's client.
    pub(in crate::zab) fn identities(&mut self, auth: &Identities) -> Arc<[Identity]> {
        if self.last_auth != *auth {
            let ids = auth.iter().map(|(scheme, id)| Identity::new(scheme, id));
            self.last_auth = auth.detached();
            self.last_identities = ids.collect();
        }
        self.last_identities.clone()
    }

    /// Whether a snapshot is on its way to it.
    pub(in crate::zab) fn is_snap(&self) -> bool {
        self.sync == Some(Sync::Snap)
    }

    /// Whether proposals, commits and informs go to it.
    pub(in crate::zab) fn is_forwarding(&self) -> bool {
        matches!(self.stage, Stage::Syncing | Stage::Synced | Stage::Active)
    }
}

/// Time that the leader has been waiting for the ACK of a proposal: of one at a time, then of the
/// latest (Java: `SyncLimitCheck`).
#[derive(Debug, Default)]
pub(in crate::zab) struct AckCheck {
    started: bool,
    /// zxid, and when it was sent
    current: Option<(Zxid, u64)>,
    next: Option<(Zxid, u64)>,
}

impl AckCheck {
    pub(in crate::zab) fn start(&mut self) {
        self.started = true;
    }

    pub(in crate::zab) fn on_proposal(&mut self, zxid: Zxid, at_us: u64) {
        if !self.started {
            return;
        }
        if self.current.is_none() {
            self.current = Some((zxid, at_us));
        } else {
            self.next = Some((zxid, at_us));
        }
    }

    pub(in crate::zab) fn on_ack(&mut self, zxid: Zxid) {
        let is = |waiting: Option<(Zxid, u64)>| waiting.is_some_and(|(other, _)| other == zxid);
        if is(self.current) {
            self.current = self.next.take();
        } else if is(self.next) {
            self.next = None;
        }
    }

    /// Returns the proposal that is waited for, and when it was sent.
    pub(in crate::zab) fn awaited(&self) -> Option<(Zxid, u64)> {
        self.current
    }
}
