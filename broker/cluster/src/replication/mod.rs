//! Replication between brokers: the roles that the controller assigns, and the records that followers fetch from leaders.
//! Mirrors `ReplicaManager` and `ReplicaFetcherThread`.
//!
//! # The problem
//!
//! A record is committed when all replicas in sync (the ISR) have it, and each of them must be able to lead without losing it.
//! But leaders change while requests are in flight. Assignments arrive late, twice, or from a former controller. The answer
//! to a fetch may come from a former leader. A former leader may have records that its successor never received.
//!
//! # Invariants
//!
//! - A broker obeys no controller older than the latest one that it has obeyed. It refuses an assignment with an older leader
//!   epoch, and a repeated one changes no role (`fence.rs`).
//! - A broker keeps no role for a partition that the controller has assigned only to others (`fence.rs`).
//! - A follower changes its log only in the leader epoch in which it asked. The shard checks that, so a late answer changes
//!   nothing (`apply.rs`).
//! - Two logs that have a record with the same offset and epoch are equal up to it. So a follower compares its last epoch with
//!   the leader's log, and cuts where they diverge. It cuts to its high watermark only if there is no epoch to compare.
//!   An older ZooKeeper breaks that premise, so after its repair a follower also compares records (`fork_search.rs`).
//!   A restored log breaks it too (`restored.rs`).
//! - Log start <= high watermark <= log end holds on a follower too: it limits both offsets of its leader to its own log.
//! - A leader's proposals never remove it from its ISR. At most one of them is pending.
//!
//! # Design
//!
//! The decisions are pure: `fence.rs` and `followers.rs` here, `partition/leader.rs` and `partition/follower.rs` in the storage
//! crate. The simulator drives the same code through `sim.rs`. `replica_manager.rs` applies the controller's requests one at a
//! time, and the simulator runs it with another host (`host.rs`). A fetcher (`fetcher.rs`) is a task with its own connection to one
//! leader. It compares the checksums, and hands the shards slices of the answer's frame. So a slow leader stalls no shard.
//!
//! # Differences from Apache's broker
//!
//! - A failed fetch is retried after 10 ms, then after twice as long each time, up to `replica.fetch.backoff.ms`. Java waits that
//!   long each time, and a follower often learns of an election just before its new leader. Only the timing differs.
//! - A partition that gets a new leader does not wait for a fetch that is parked there: that fetch is abandoned.
//! - If the leader is Kafka 2.7 or 2.8, a follower first asks where its epoch ends. Some of those versions count a diverging fetch
//!   as replicated (KAFKA-13141), and would acknowledge records that the follower does not have.
//! - A follower on a full disk continues to fetch, and drops the records. So it learns the leader's log start, and retention
//!   frees its disk. It leaves the ISR when it is behind, so producers continue.
//!
//! # Stale roles
//!
//! - A follower whose last record has a later epoch than its role cuts nothing and fetches nothing. That role comes from an older
//!   ZooKeeper. Java cuts to the leader's end or to the high watermark.
//! - A StopReplica has no topic id. The fence remembers the id from the UpdateMetadata that every controller sends first. A log
//!   is set aside instead of deleted if its id differs, if the controller has not listed it, or if it has a later leader epoch.
//! - A role ends when the controller's metadata lists its partition without this broker. A controller that dies at the end of a
//!   reassignment sends no StopReplica. The log stays as a restart would leave it, and `kafka-recover.sh` lists it. Java keeps
//!   the role in ZooKeeper mode.

mod apply;
pub mod broker_host;
pub mod fence;
pub mod fetch_notes;
mod fetch_session;
pub mod fetcher;
pub mod fetchers;
mod followers;
mod fork_search;
pub mod host;
mod invariants;
mod lag_diagnosis;
mod log_dirs;
pub mod missed_deletions;
mod missing_logs;
mod offset_queries;
mod parking;
pub mod recover_orders;
pub mod repair_source;
pub mod replica_manager;
mod restored;
pub mod sim;
pub mod strays;
#[cfg(test)]
mod tests;
pub mod topic_ids;
pub mod versions;
mod withdrawals;
