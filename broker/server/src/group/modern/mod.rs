//! Kafka 4's consumer groups (KIP-848) and share groups (KIP-932): the coordinator assigns the partitions (Java:
//! `ModernGroup`, `ConsumerGroup`, `ShareGroup`).
//!
//! The group's epoch rises when its members, their subscriptions or the subscribed topics change. The next heartbeat
//! computes a target for each member. Each member then moves to its target with its own heartbeats, while the others read.
//!
//! Invariants:
//!
//! - In a consumer group a member gets a partition only while no other member owns it. A member owns a partition until it
//!   reports that it has given it up, leaves, or times out.
//! - A member is sent only a state of its own that is committed in the log.
//! - The targets do not change within an epoch that a member has reached.
//!
//! | file | what |
//! | --- | --- |
//! | `requests` | heartbeats and their replies |
//! | `door` | a heartbeat's way to its group, which may be created or converted for it |
//! | `state`, `member` | one group; one member, and its steps towards its target |
//! | `heartbeat` | joining, staying and leaving |
//! | `sessions` | deadlines of members |
//! | `limits` | the size of a group's record, and the memory of members |
//! | `assignors` | the targets |
//! | `mixed` | classic members in a consumer group, and the conversion in both directions |
//! | `writes`, `stored` | one write in flight, and the replies that wait for it; the record |
//! | `changes` | the differences that follow the record of a large group |
//! | `topics` | subscribed topics, kept once in memory and in the log |
//! | `describe` | a group as administrators see it |

mod assignors;
mod changes;
pub mod describe;
mod door;
mod heartbeat;
mod limits;
mod member;
mod mixed;
pub mod requests;
mod sessions;
mod state;
mod stored;
mod topics;
mod writes;

pub(super) use state::ModernGroup;

#[cfg(test)]
mod tests;
