//! Our own additions to Kafka's messages, znodes and records. `docs/design/extensions.md` says what Apache's programs do
//! with each.
//!
//! Released brokers send and store these values, so none may change or get another meaning. The content of a field is
//! encoded next to its type.

pub mod tags;
pub mod znodes;

/// `partition_max_bytes` in the fetch of a follower that has no room for records. Java's leader takes it for a small limit.
/// It is neither 0 nor 1, which operators may set.
pub const NO_ROOM_MAX_BYTES: i32 = 7;

/// The client id of a connection over which one broker watches the process of another.
pub const WATCHER_CLIENT_ID: &str = "broker-watch";

/// The client id of Metadata requests for a vouch, before the id of the broker that asks.
pub const VOUCH_CLIENT_PREFIX: &str = "broker-vouch-";

/// The UUID version of an id that a topic got when it already had logs. Other topic ids have version 4.
pub const LATE_TOPIC_ID_VERSION: u8 = 8;

/// The repair of an older ZooKeeper raises a leader epoch by at least this much above every log's.
pub const MIN_EPOCH_JUMP: i32 = 500;

/// Start of the `protocol` in the record of a consumer group. The name of the assignor follows.
pub const CONSUMER_PROTOCOL_PREFIX: &str = "kip848-";
/// The `protocol_type` in the record of a share group.
pub const SHARE_PROTOCOL_TYPE: &str = "share";
/// The `protocol` in the record of a share group.
pub const SHARE_PROTOCOL: &str = "kip932-simple";

/// The topic in the key of a tombstone that has [`GroupChanges`](super::internal::member_state::GroupChanges) after that
/// key. No topic can have this name.
pub const CHANGES_TOPIC: &str = "(changes)";

/// The first word in the metadata of a committed offset that stores the state of a share group.
pub const SHARE_STATE_VERSION: &str = "share1";
