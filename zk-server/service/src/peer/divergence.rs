//! Notices that a leader which reads no fingerprint (`extensions/fingerprint.rs`) has another history with the same zxids.
//!
//! After DIFF or TRUNC, the digests in the leader's transactions must be those of this server's tree: in the synchronization
//! and at the first commit. Otherwise the server ends its role, and asks that leader for a snapshot. After a snapshot nothing
//! is compared, because those of Java's leaders are fuzzy. A server that the quorum needs cannot ask: Java's leader does not
//! count a learner that reports no history.
//!
//! After an empty DIFF, the learner serves its own tree until the first commit.

use crate::ids::{Epoch, Zxid};
use crate::mutants::{self, Mutant};
use crate::tree::Database;
use crate::zab::Learner;
use crate::zab::event::Sync;

use super::machine::Peer;

#[derive(Debug, Default)]
pub(super) struct Divergence {
    /// the role continues this server's own history, and has had no commit yet
    pub(super) is_checking: bool,
    /// the epoch whose leader has another history
    pub(super) found_in: Option<Epoch>,
}

impl Divergence {
    pub(super) fn on_sync(&mut self, sync: Sync) {
        self.is_checking = sync != Sync::Snap && !mutants::is_active(Mutant::TrustZxid);
    }
}

impl Peer {
    pub(super) fn digest_mismatches(&self) -> u64 {
        self.database().map_or(0, Database::digest_mismatches)
    }

    /// Returns the reason to end the role, if the transaction `zxid` has raised the number of mismatches above `before`.
    pub(super) fn detect_divergence(&mut self, zxid: Zxid, before: u64) -> Option<String> {
        if !self.divergence.is_checking || self.digest_mismatches() == before {
            return None;
        }

        let epoch = self.learner().map(Learner::epoch)?;
        // That leader has lost its quorum without this server, and so would each later one. Java's learner serves too.
        if self.divergence.found_in.replace(epoch).is_some_and(|former| former != epoch) {
            self.divergence.is_checking = false;
            tracing::error!(
                "The znodes of this server differ from the leader's, and the ensemble has no quorum without it, so it serves \
                 them. Start the other members, and then restart this one: it gets the leader's znodes, and keeps a copy of \
                 its own"
            );
            return None;
        }

        Some(format!(
            "the digest of the leader's transaction 0x{zxid:x} shows that the leader has another history. This server asks \
             for a snapshot, and keeps a copy of the znodes that it loses"
        ))
    }
}
