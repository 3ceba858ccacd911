//! Where Kafka keeps what in ZooKeeper. Mirrors the `path` methods of kafka.zk.ZkData.

use proto::kafka::extensions::znodes::GROUP_ENTITY_TYPE;
pub use proto::kafka::extensions::znodes::{MEMBERS, MISSED_DELETIONS, RUN_RECORDS};

pub const BROKER_IDS: &str = "/brokers/ids";
pub const BROKER_SEQUENCE: &str = "/brokers/seqid";
pub const TOPICS: &str = "/brokers/topics";
pub const CLUSTER_ID: &str = "/cluster/id";
pub const CONFIG_CHANGES: &str = "/config/changes";
pub const CONTROLLER: &str = "/controller";
/// Parent of a znode for each node with the role controller. Apache Kafka does not have it.
pub const CONTROLLER_RECORDS: &str = "/cluster/controllers";
pub const CONTROLLER_EPOCH: &str = "/controller_epoch";
pub const DELETE_TOPICS: &str = "/admin/delete_topics";
pub const FEATURE: &str = "/feature";
pub const ISR_CHANGES: &str = "/isr_change_notification";
pub const LOG_DIR_EVENTS: &str = "/log_dir_event_notification";
pub const PREFERRED_ELECTION: &str = "/admin/preferred_replica_election";
pub const REASSIGN_PARTITIONS: &str = "/admin/reassign_partitions";
pub const PRODUCER_ID_BLOCK: &str = "/latest_producer_id_block";
pub const CONSUMERS: &str = "/consumers";

/// The name for all brokers, users or clients in /config.
pub const DEFAULT_ENTITY: &str = "<default>";

/// Paths that every broker creates at its start (ZkData.PersistentZkPaths).
pub const PERSISTENT_PATHS: &[&str] = &[
    CONSUMERS,
    BROKER_IDS,
    TOPICS,
    CONFIG_CHANGES,
    DELETE_TOPICS,
    BROKER_SEQUENCE,
    ISR_CHANGES,
    PRODUCER_ID_BLOCK,
    LOG_DIR_EVENTS,
    "/config/topics",
    "/config/clients",
    "/config/users",
    "/config/brokers",
    "/config/ips",
];

pub fn broker_id(id: i32) -> String {
    format!("{BROKER_IDS}/{id}")
}

pub fn run_record(id: i32) -> String {
    format!("{RUN_RECORDS}/{id}")
}

pub fn member(id: i32) -> String {
    format!("{MEMBERS}/{id}")
}

pub fn missed_deletions(id: i32) -> String {
    format!("{MISSED_DELETIONS}/{id}")
}

pub fn topic(name: &str) -> String {
    format!("{TOPICS}/{name}")
}

pub fn partitions(topic: &str) -> String {
    format!("{TOPICS}/{topic}/partitions")
}

pub fn partition(topic: &str, partition: i32) -> String {
    format!("{TOPICS}/{topic}/partitions/{partition}")
}

pub fn partition_state(topic: &str, partition: i32) -> String {
    format!("{TOPICS}/{topic}/partitions/{partition}/state")
}

pub fn delete_topic(name: &str) -> String {
    format!("{DELETE_TOPICS}/{name}")
}

pub fn topic_config(name: &str) -> String {
    format!("/config/topics/{name}")
}

pub fn broker_config(id: &str) -> String {
    format!("/config/brokers/{id}")
}

/// A group's path below /config. Its name is encoded like a user's, and ZooKeeper refuses the names `.` and `..`.
pub fn group_entity(group: &str) -> String {
    let name = match group {
        "." | ".." => group.replace('.', "%2E"),
        _ => crate::names::encode(group),
    };
    format!("{GROUP_ENTITY_TYPE}/{name}")
}

/// The topic in `/brokers/topics/NAME`, and in nothing below it.
pub fn topic_of(path: &str) -> Option<&str> {
    path.strip_prefix(TOPICS)?.strip_prefix('/').filter(|name| !name.contains('/'))
}

/// The broker in `/brokers/ids/N`.
pub fn broker_of(path: &str) -> Option<i32> {
    path.strip_prefix(BROKER_IDS)?.strip_prefix('/')?.parse().ok()
}
