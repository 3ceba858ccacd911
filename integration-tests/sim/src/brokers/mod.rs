//! Kafka brokers in the deterministic world: the same seed is the same run.
//!
//! **What is real**: the controller with its election, its reads and its writes in ZooKeeper; registration; the shard with
//! its partitions, logs, files and cleaner; what followers ask and cut; the group coordinator; delivery to share groups; the lease and the
//! failure detector; and the whole ZooKeeper server and its clients' session machine. The loops of the session, the lease, the watches,
//! the repairs and the offers of full disks are real too, and so is the replica manager: `task` polls their futures. **What is
//! simulated**: the network, the clocks, what a power cut leaves of files, and the handlers and drivers that
//! `integration-tests/README.md` lists.
//!
//! | file | what it is |
//! | --- | --- |
//! | `plan`, `limits`, `faults` | what a seed makes of a run; what happens to it |
//! | `world` | one queue of events, one source of chance |
//! | `net`, `packets`, `late` | connections between all parts; lost and rejected packets; late requests |
//! | `slow` | slow syncs, narrow links, and changes of roles that take time |
//! | `zookeeper` | a real server without files, and what is written in it |
//! | `session`, `task`, `wires` | the line between the world and a broker's tasks; their executor; their connections |
//! | `member`, `local_logs` | the host of the broker's loops for session and controller; the logs as they see them |
//! | `lease`, `watchers` | the same for its own lease, and for its watch on the leases of others |
//! | `roles` | the same for its replica manager, which takes the controller's requests |
//! | `broker`, `requests`, `replication`, `channel` | the carrying in one broker: requests, followers, the controller's ways |
//! | `coordinators`, `groups`, `transactions` | the same around its coordinators |
//! | `shares` | the same around its delivery to a share group |
//! | `disk`, `space`, `retention` | a broker's files; full disks; retention with its clock and its settings |
//! | `durability` | brokers that sync before they acknowledge; cuts of all machines, and dead cards |
//! | `compaction`, `absences` | keys and cleaners; machines that are switched off |
//! | `ordinary` | days without an accident |
//! | `rot`, `hints`, `scrubs`, `repairs` | damage in old segments and in the other files; its discovery; the host of the repairs |
//! | `model`, `views` | what a consumer may see; the comparison of each replica with that |
//! | `accident_plan`, `accidents`, `restores`, `remedies` | wrong disks, ZooKeepers, clocks and settings; the operator's answer |
//! | `copies`, `accident_facts` | the committed records that are left on the disks |
//! | `clients`, `operator` | consumers and members of groups; topics |
//! | `producers`, `transactional`, `pipelines` | producers without and with transactions; a broker's end of the former's connections |
//! | `subscribers`, `workers` | members of a consumer group and of a share group; the fetches of the latter |
//! | `facts`, `group_facts`, `leaders`, `invariants` | what was seen, and what must never be |
//! | `scenarios`, `known_limits` | the situations of known bugs; plans that are expected to fail |
//! | `tests` | worlds that are led step by step into one situation, and lawful situations that must raise no alarm |
//!
//! # Faults
//!
//! - Of three replicas one at a time may lose what it has not synced, and only while all are in sync. Other faults may follow
//!   before it has caught up. In most runs, committed records are synced. All machines then lose power together at any moment.
//! - A message that was sent arrives, even when its sender has given up or died since.
//!
//! Three seeds in ten add these events. One simulated second stands for the day of `delete.retention.ms`.
//!
//! | scenario | what happens |
//! | --- | --- |
//! | `compaction`, `rotting-tables` | Each broker compacts at its own times, also the coordinators' topics. Two of three replicas may have damaged segments |
//! | `long-absence` | A machine is away for 3 to 12 such days |
//! | `wrong-hints`, `wrong-aborts` | Indexes, producer snapshots and the file of leader epochs are changed, cut, lost or unreadable, on any replica. Checkpoints and attributes are lost |
//! | `KAFKA-17754` | Requests arrive after their producer has continued on a new connection. Producers often change their ids |
//! | `five-in-flight` | Leaders change while the batches of producers overlap. The first runs of one broker may not announce the search for retries |
//! | `cluster-stop` | All brokers stop cleanly in any order, and one may not return. `MajorityServes` requires that the others serve within 20 s |

pub mod absences;
pub mod accident_facts;
pub mod accident_plan;
mod accidents;
mod addresses;
mod asks;
mod broker;
mod channel;
mod clients;
mod compaction;
mod coordinators;
mod copies;
pub mod coverage;
mod disk;
mod durability;
pub mod facts;
pub mod faults;
pub mod group_facts;
mod groups;
pub mod hints;
pub mod invariants;
mod known_limits;
mod late;
mod leaders;
mod lease;
pub mod limits;
mod local_logs;
mod member;
mod model;
mod net;
mod observe;
mod operator;
mod ordinary;
mod packets;
mod pipelines;
pub mod plan;
mod producers;
mod remedies;
pub mod repairs;
mod replication;
mod requests;
mod restores;
mod retention;
mod roles;
pub mod rot;
pub mod scenarios;
mod scrubs;
mod session;
mod shares;
pub mod slow;
mod space;
mod subscribers;
mod task;
#[cfg(test)]
mod tests;
mod transactional;
mod transactions;
pub mod views;
mod watchers;
mod wires;
mod workers;
mod world;
mod zookeeper;

pub use plan::Plan;
pub use scenarios::{SCENARIOS, Scenario};
pub use world::World;
