//! Leader election (Java: `FastLeaderElection`, `QuorumCnxManager`).
//!
//! Servers without a leader must agree on one that has every committed transaction. Messages get lost or arrive late, servers
//! restart, and any of them may be one of Apache's.
//!
//! A server begins a round by voting for itself. It adopts each better vote, and sends its vote to all voters. Votes are
//! ordered by epoch, then by last zxid, then by server id. A round is decided when a quorum agrees. A server that arrives
//! later joins the leader that a quorum follows, if that leader itself says that it leads.
//!
//! # Invariants
//!
//! - A looking server's vote is of its present round. Looking servers' votes of an earlier round are not counted.
//! - A voter adopts no vote for a shorter history than its own.
//! - A server without a history (last zxid -1) never leads, and its vote is not counted. It may have lost what it had
//!   acknowledged, so it only joins a leader that the others have elected.
//! - A voter with an empty history waits for the other voters before it votes for data (`machine/empty.rs`).
//! - A voter in doubt votes only after it has compared the histories of all voters (`machine/doubt.rs`).
//! - While a configuration is proposed, a candidate needs a quorum of that one and of the active one.
//!
//! A decision only nominates a leader. Two servers can believe that they have won, because votes change while they travel.
//! [`crate::zab`] establishes at most one leader for each epoch, and counts no follower that is ahead of it. A bad decision
//! therefore costs another election, not a transaction.
//!
//! # Design
//!
//! Messages and the order of votes are Apache's, so both kinds of server share one ensemble. [`Election`] and [`Links`] use no
//! socket and no clock: messages and the time go in, and effects come out. Tests can so replay any order of losses and delays.
//! An [`Election`] lives as long as its server, because a server with a leader must answer those that look for one. [`Links`]
//! decides which connections between the election ports are kept.
//!
//! # Differences from Apache's
//!
//! They shorten the time without a leader. The promise at stake is that an acknowledged write survives, which the simulator
//! checks as `AcknowledgedIsKept`.
//!
//! - Apache's waits 200 ms for a better vote after a quorum agrees. This one decides at once when each other voter has voted
//!   in this round, or was heard before and is down now. A voter that was never heard may be starting, and gets the 200 ms:
//!   Apache's servers would take its better vote, and leave ours leading alone.
//! - Apache's elects the same server again and again although its quorum port is out of reach. Here the servers that failed to
//!   reach it pass it over for ten seconds, as if it were down (`passed_over.rs`). If it has the same history as their
//!   candidate, it votes for that one after 2 s, or after 400 ms with `failureDetectionMs`. After three such waits no server is
//!   passed over in that round, because the votes of Apache's servers may be needed.
//! - A looking server repeats its vote after 3 s at the latest (`fastleader.maxNotificationInterval`). Apache's pauses grow
//!   to a minute, so one lost message can keep a server out for that long.
//!
//! # Smaller differences
//!
//! - A server sends its decision to all voters, and answers a worse vote at once.
//! - A server that leads sends its own line to all. A wildcard in it does not replace the host that a learner knows
//!   (`View::with_hosts_of`). In Java's each learner looks for the leader on its own machine then.
//! - A server whose port is taken does not stand for election until it is free. Its first vote is worth less than any, and it
//!   votes for a server that has at least its own history. Java's is elected again and again.

mod ballot;
mod effect;
pub mod links;
mod machine;
mod passed_over;
#[cfg(test)]
mod random;
mod settings;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use ballot::{Basis, Vote};
pub use effect::Effect;
pub use links::Links;
pub use machine::Election;
pub use settings::Settings;
