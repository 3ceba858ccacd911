//! The broker's configuration: every key by name, the values of one broker and of its topics.
//!
//! `def` defines what a key is, `keys` lists them, `settings` holds texts with the place they came from, `broker` the values
//! in use, `listeners` addresses, `tls` their key stores, `sasl` their users, `authorizer` the super users, `locations`
//! folders and ZooKeeper, `topic` what topics set themselves, `describe` what DescribeConfigs answers about all that, `jvm`
//! notes for operators who set Java's options, `providers` values from other files or from the environment, `stored`
//! the keys of TLS and SASL in ZooKeeper, `restrictions` the Java options that end a start, `zookeeper_properties` those
//! that stand in for keys, `security_error` the faults in the keys of TLS and SASL, `group` the settings of groups,
//! `duration` lengths of time as Java writes them, `effect` the dynamic keys that do not act at once,
//! `disk_limit` the limit for a log directory, `unserved` the settings that stop a start or a topic,
//! `node` the keys of a file with `process.roles`, `quorum_security` the protection of its controller's listener,
//! `roles` the role in which a key counts.

mod authorizer;
mod broker;
pub mod def;
pub mod describe;
mod disk_limit;
pub mod duration;
pub mod effect;
pub mod group;
pub mod jvm;
pub mod keys;
mod listeners;
mod locations;
pub mod node;
mod prefixes;
pub mod providers;
pub mod quorum_security;
mod restrictions;
pub mod roles;
mod sasl;
mod security_error;
mod settings;
pub mod slips;
pub mod stored;
mod tls;
mod topic;
pub mod unserved;
pub mod zookeeper_properties;

pub use authorizer::AccessRules;
pub use broker::{KafkaConfig, REPLICATION_RATES};
pub use disk_limit::{DiskLimit, LimitSize};
pub use listeners::{EndPoint, SecurityProtocol, default_protocol_map, parse_end_point};
pub use sasl::SaslSettings;
pub use security_error::{SaslProblem, SecurityError, TlsKeyError};
pub use settings::{ConfigError, Settings, Source, strip_listener_prefix};
pub use topic::{TopicConfig, TopicOverrides, TopicRefusal};
pub use unserved::unserved_topic_key;
