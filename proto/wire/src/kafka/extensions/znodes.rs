//! Our own znodes, and our own fields in the JSON of Apache's znodes.

/// Parent of a znode for each broker, with the number of its last run and its log directories.
pub const RUN_RECORDS: &str = "/brokers/log_dirs";
/// Parent of an empty znode for each broker that gets new replicas also while it is down.
pub const MEMBERS: &str = "/brokers/members";
/// Parent of the znodes `BROKER/TOPIC_ID`. Each has the name of a topic that was deleted while that broker was down.
pub const MISSED_DELETIONS: &str = "/brokers/missed_deletions";
/// Start of the path of a short-lived znode whose creation time shows ZooKeeper's clock.
pub const CLOCK_PROBE_PREFIX: &str = "/brokers/clock-";
/// A znode that a controller creates and deletes within its election. The parent's `cversion` counts these elections.
pub const ELECTION_MARK: &str = "/controller_epoch/knows_eligible";
/// The entity type of groups, below `/config` and in the notifications of `/config/changes`.
pub const GROUP_ENTITY_TYPE: &str = "groups";

/// Field of `/cluster/id` with a random id of a cluster whose first id a user has chosen.
pub const CLUSTER_INSTANCE_ID: &str = "instance_id";

/// Fields of `/brokers/ids/ID`.
pub mod registration {
    /// The length of the broker's lease.
    pub const LEASE_MS: &str = "lease_ms";
    /// The mark that other brokers put on the lease: [`SUSPECTED`] or [`REPLACED`].
    pub const STANDING: &str = "standing";
    pub const SUSPECTED: &str = "suspected";
    pub const REPLACED: &str = "replaced";
    /// The protocols of Kafka 4's groups that the broker serves.
    pub const GROUP_PROTOCOLS: &str = "group_protocols";
    /// Whether the broker writes [`LOG_REPORTS`](super::partition_state::LOG_REPORTS).
    pub const REPORTS_LOGS: &str = "reports_logs";
    /// Whether the broker commits nothing while a state has [`ELIGIBLE`](super::partition_state::ELIGIBLE).
    pub const KNOWS_ELIGIBLE: &str = "knows_eligible";
    /// Whether the broker searches its log for the original of a retried batch.
    pub const SEARCHES_RETRIES: &str = "searches_retries";
}

/// Fields of `/brokers/topics/TOPIC/partitions/N/state`.
pub mod partition_state {
    /// The ISR before the controller left one broker alone in it.
    pub const ISR_BEFORE: &str = "isr_before";
    /// The replicas' reports on their logs, while the partition has no leader.
    pub const LOG_REPORTS: &str = "log_reports";
    /// The replicas outside the ISR that have all committed records.
    pub const ELIGIBLE: &str = "eligible";
}
