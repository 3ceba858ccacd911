//! ZAB, the protocol between a leader and its learners (Java: `Leader`, `LearnerHandler`, `Learner`, `Follower`, `Observer`).
//!
//! All servers must apply the same transactions in the same order, and keep each one that a client saw acknowledged. Any of
//! them can lose power, and a replaced leader may not know that it is replaced. An elected leader goes through three phases:
//!
//! 1. Discovery. It chooses an epoch above all that a quorum has accepted. A quorum then writes that epoch to disk, and so
//!    promises to follow no earlier leader. A follower whose history is ahead of the leader's is not counted.
//! 2. Synchronisation. It gives each learner its own history, by DIFF, TRUNC or SNAP, and then sends NEWLEADER.
//! 3. Broadcast. It serves once a quorum has acknowledged NEWLEADER. It commits a proposal when a quorum has logged it.
//!
//! Any two quorums share a server. So the leader has all that earlier leaders have committed, and they can commit nothing that
//! it does not have. Of two servers, an oracle (`oraclePath`) can take the place of the second one.
//!
//! # Invariants
//!
//! - A server's accepted epoch never falls, and only the accepted epoch becomes its current one.
//! - A learner acknowledges NEWLEADER when the history and then the epoch are on its disk, and a proposal when it is logged.
//! - A leader proposes in its own epoch, without holes. Commits have the order of the proposals.
//! - A serving server applies only what is committed, and only what it has handed to its log. Its own disk may be behind.
//!
//! Debug builds assert the order of epochs, proposals and commits, here and in [`crate::peer`]. A packet that would break it
//! is ignored, or ends its link or the role. The random runs in `tests/` and the simulator check what is on the disks.
//!
//! # Design
//!
//! [`Leader`] and [`Learner`] own no tree, file or socket. Packets and completions go in, and [`Effect`]s come out. The owner
//! carries out the effects of one call, in order, before the next call, so a leader's database holds all that it has
//! committed. One call decides what a learner is missing, sends it, and adds the learner to the broadcast. No proposal can
//! come between these steps, and no lock is needed.
//!
//! # Differences from Apache's
//!
//! The packets are Apache's, so both kinds of server share one ensemble. `docs/design/evidence.md` names the tests of each promise.
//!
//! - A follower that is synchronised again loses its acknowledgements of uncommitted proposals, because its log may be cut.
//!   Apache's leader still counts them, and can lose an acknowledged write when two servers then lose power.
//! - A link does not acknowledge for its id after that id has connected again, until it answers a later ping (`leader/twins.rs`).
//! - A leader measures when a quorum last answered it, and learners renew a lease from that. So no server answers a session
//!   that another one has ended, and a replaced leader answers no `sync`. Apache's servers do both until `syncLimit`.
//! - Followers leave a leader whose machine is dark before `syncLimit`, but only while the leader and all its learners keep
//!   leases. Otherwise a lock could have two holders.
//!
//! # The beginning and the end of a role
//!
//! - A leader steps down for a voter that has accepted a later epoch than its own, unless one of that id follows it. With Java's
//!   that server stays out until the next election.
//! - Limits of time are Java's, but a learner that is sent a snapshot has `initLimit` from the snapshot's last byte on. So has a
//!   leader that has no quorum without that learner.
//! - A leader looks again as soon as those that elected it look again or follow another one, for it has proposed nothing yet.
//!   Java's waits for `initLimit`.
//! - With `failureDetectionMs`, a follower gives the leader 1.5 s to accept a connection. A leader gives its own disk as long for
//!   an epoch, or four times its last write. Then another server has its turn. The timeout doubles after each such failed
//!   attempt.
//! - A leader drops a follower that answers pings, but has not acknowledged a proposal for `syncLimit`. While no quorum has
//!   logged that proposal, it waits for `initLimit` more. An election would need the same disks, and would stop reads too.
//! - A follower dials again when its first connection ends before a packet: something between the two may accept before the
//!   leader listens (docker-proxy, stunnel). A connection that ends after a silence had reached a leader without a quorum. The
//!   follower then looks again, and does not pass that server over.
//! - A leader counts itself only when its port is open.
//! - A follower leaves at once when its leader has begun to look for a leader itself. Another program may have that port by then
//!   and be silent. Apache's followers wait there for `initLimit`.

mod config;
pub mod event;
mod handler;
pub mod io;
pub mod leader;
pub mod learner;
mod observer_master;
pub mod settings;
mod silence;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use event::Event;
pub use io::{Effect, Port};
pub use leader::Leader;
pub use learner::Learner;
pub use settings::{Settings, Start};
