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
//! | `pace` | the rates of writes and of assignments |
//! | `topics` | subscribed topics, kept once in memory and in the log |
//! | `describe` | a group as administrators see it |
//!
//! - The targets are computed by the next heartbeat, not when members leave. So a thousand expired sessions cost one assignment.
//! - An assignment visits all members and partitions. So a large consumer group pauses for up to a second between two of them,
//!   like Kafka 4.4's. Epochs that begin in a pause keep the former targets, and all their changes share the next assignment.
//! - The handler matches patterns, outside the coordinator's lock, against the topics that the member may describe. Kafka 4 uses
//!   the permissions of whichever member causes the refresh.
//!
//! # Differences from Apache's coordinator
//!
//! | case | here | why |
//! | --- | --- | --- |
//! | a member waits for partitions of others | it is sent an interval of 250 ms | it gets them up to one interval sooner |
//! | a heartbeat for a group that is gone | UNKNOWN_MEMBER_ID | GROUP_ID_NOT_FOUND ends librdkafka's consumer |
//! | a static member joins again with the same id | accepted | the first reply may have been lost |
//! | a static member is away | partitions outside its target are free at once | it reads nothing |
//! | a classic group is upgraded | after its rebalance, with the partitions that cooperative members still report | during a rebalance their owners are unknown |
//! | a member gets a new epoch | its assignment is sent again | an earlier reply may have been lost |
//! | a group is downgraded | with a classic member's heartbeat, when all members have the same epoch | no member loses its partitions for an illegal generation |
//! | DescribeGroups | describes every kind | older tools and exporters see the members |
//! | an empty group's offsets | expire a retention after their commit and after the last member has left, in classic groups too | Kafka 4 counts from the commit here, and from the last member in a classic group. Each rule alone loses offsets |
//! | a share group's assignment | each member has a partition of each of its topics | a busy topic gets all members |

mod assignors;
mod changes;
pub mod describe;
mod door;
mod heartbeat;
mod limits;
mod member;
mod mixed;
mod pace;
pub mod requests;
mod sessions;
mod state;
mod stored;
mod topics;
mod writes;

pub(super) use state::ServerAssignedGroup;

#[cfg(test)]
mod tests;
