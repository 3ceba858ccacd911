//! The keys of fetching from other brokers. Names, types, defaults and validators are
//! those of Apache Kafka 2.7 and 3.9 (KafkaConfig, LogConfig); the texts are ours. A table, no code.

use crate::config::def::words::*;
use crate::config::def::{Key, key};

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    key("internal.topics.start.small", Bool, Some("false"), Any, Low, ReadOnly, Ours, Effective,
        "One broker alone may [create the internal topics](containers.md#replicas-of-the-internal-topics). Later brokers get the missing replicas.").internal(),
    key("absent.brokers.get.replicas", Bool, Some("false"), Any, Low, ReadOnly, Ours, Effective,
        "You can [create topics while a broker is down](kafka.md#create-topics-while-a-broker-is-down). A node always allows that.").internal(),
    key("replica.fetch.backoff.ms", Int, Some("1000"), AtLeast(0), Medium, ReadOnly, Both, Effective,
        "Sleep of a fetcher after an error."),
    key("replica.fetch.max.bytes", Int, Some("1048576"), AtLeast(0), Medium, ReadOnly, Both, Effective,
        "Bytes that a follower asks for per partition."),
    key("replica.fetch.min.bytes", Int, Some("1"), Any, High, ReadOnly, Both, Effective,
        "Bytes that a follower's fetch waits for."),
    key("replica.fetch.response.max.bytes", Int, Some("10485760"), AtLeast(0), Medium, ReadOnly, Both, Effective,
        "Bytes that a follower asks for per fetch."),
    key("replica.fetch.wait.max.ms", Int, Some("500"), Any, High, ReadOnly, Both, Effective,
        "Longest wait of a follower's fetch."),
    key("replica.high.watermark.checkpoint.interval.ms", Long, Some("5000"), Any, High, ReadOnly, Both, Effective,
        "How often high watermarks are written. Unset: mostly to attributes of the segments, and every 10 minutes to the checkpoint."),
    key("replica.lag.time.max.ms", Long, Some("30000"), Any, High, ReadOnly, Both, Effective,
        "Time without catching up after which a follower leaves the ISR."),
    key("replica.selector.class", Str, None, Any, Medium, ReadOnly, Both, Effective,
        "Java class that picks the replica a consumer reads from."),
    key("replica.socket.receive.buffer.bytes", Int, Some("65536"), Any, High, ReadOnly, Both, Tuning,
        "SO_RCVBUF of fetchers."),
    key("replica.socket.timeout.ms", Int, Some("30000"), Any, High, ReadOnly, Both, Effective,
        "Time that a fetcher's request may take."),
    key("num.replica.fetchers", Int, Some("1"), Any, High, ClusterWide, Both, Effective,
        "Fetchers for each leader."),
];
