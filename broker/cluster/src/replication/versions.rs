//! In which version this broker asks others: the lower of what the other one lists and what
//! inter.broker.protocol.version allows. Mirrors org.apache.kafka.server.common.MetadataVersion.
//!
//! Different from Java on purpose: Java's brokers send the versions of their configuration, whatever the peer supports. A
//! 3.9 broker in a cluster with a 2.7 broker thus has to be set to 2.7. That setting works here too, and is not needed.

use broker_common::config::KafkaConfig;
use proto::kafka::Request;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_offsets::ListOffsetsRequest;
use proto::kafka::messages::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use proto::kafka::messages::write_txn_markers::WriteTxnMarkersRequest;
use proto_client::kafka_client::{CallError, Connection};

/// A version of Kafka: three numbers, and how often the protocol had changed within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Protocol([u16; 4]);

/// The protocol of `0.MAJOR.MINOR-IV` and of `MAJOR.MINOR-IV`.
const fn zero_dot(major: u16, minor: u16, iv: u16) -> Protocol {
    Protocol([0, major, minor, iv])
}
const fn new(major: u16, minor: u16, iv: u16) -> Protocol {
    Protocol([major, minor, 0, iv])
}

impl Protocol {
    const NEWEST: Self = Self([u16::MAX; 4]);

    /// Of inter.broker.protocol.version; the newest where that is not set.
    pub fn from_config(config: &KafkaConfig) -> Self {
        let set = config.settings.text("inter.broker.protocol.version");
        set.and_then(|(text, _)| Self::parse(text)).unwrap_or(Self::NEWEST)
    }

    /// `2.7` and `2.7.0` are all of 2.7, `2.7-IV1` a part of it.
    fn parse(text: &str) -> Option<Self> {
        let (numbers, iv) = match text.trim().split_once("-IV") {
            Some((numbers, iv)) => (numbers, iv.parse().ok()?),
            None => (text.trim(), u16::MAX),
        };
        let mut numbers = numbers.split('.').map(|part| part.parse::<u16>());
        let major = numbers.next()?.ok()?;
        let minor = numbers.next()?.ok()?;
        // from 1.0 on the third one is a release that changes nothing
        let third = if major == 0 { numbers.next().and_then(Result::ok) } else { None };
        Some(Self([major, minor, third.unwrap_or(0), iv]))
    }

    /// Whether leaders ask the controller for another ISR. Older brokers write it to ZooKeeper themselves.
    pub fn has_alter_partition(self) -> bool {
        self >= new(2, 7, 2)
    }

    /// Whether followers name their topics by ids.
    pub fn fetches_by_topic_id(self) -> bool {
        self >= new(3, 1, 0)
    }

    fn highest_version(self, since: &[(Self, i16)]) -> i16 {
        let known = since.iter().take_while(|(protocol, _)| *protocol <= self);
        known.last().map_or(0, |(_, version)| *version)
    }
}

/// A request that brokers send each other, and the highest version of it since which protocol.
pub trait BetweenBrokers: Request {
    const SINCE: &'static [(Protocol, i16)];
}

impl BetweenBrokers for FetchRequest {
    const SINCE: &'static [(Protocol, i16)] = &[
        (zero_dot(9, 0, 0), 1),
        (zero_dot(10, 0, 0), 2),
        (zero_dot(10, 1, 1), 3),
        (zero_dot(11, 0, 0), 4),
        (zero_dot(11, 0, 1), 5),
        (new(1, 1, 0), 7),
        (new(2, 0, 1), 8),
        (new(2, 1, 2), 10),
        (new(2, 3, 1), 11),
        (new(2, 7, 1), 12),
        (new(3, 1, 0), 13),
        (new(3, 5, 0), 14),
        (new(3, 5, 1), 15),
        (new(3, 7, 4), 16),
        (new(3, 9, 0), 17),
    ];
}

impl BetweenBrokers for OffsetForLeaderEpochRequest {
    const SINCE: &'static [(Protocol, i16)] =
        &[(new(2, 0, 0), 1), (new(2, 1, 1), 2), (new(2, 3, 1), 3), (new(2, 8, 0), 4)];
}

impl BetweenBrokers for ListOffsetsRequest {
    const SINCE: &'static [(Protocol, i16)] = &[
        // the only answer of version 0 is a list of segments
        (zero_dot(8, 0, 0), 1),
        (zero_dot(11, 0, 0), 2),
        (new(2, 0, 1), 3),
        (new(2, 1, 1), 4),
        (new(2, 2, 1), 5),
        (new(2, 8, 0), 6),
        (new(3, 0, 1), 7),
        (new(3, 5, 0), 8),
        (new(3, 9, 0), 9),
    ];
}

impl BetweenBrokers for WriteTxnMarkersRequest {
    const SINCE: &'static [(Protocol, i16)] = &[(new(2, 8, 1), 1)];
}

/// The version in which a broker is asked.
pub fn request_version<R: BetweenBrokers>(
    protocol: Protocol,
    connection: &Connection,
) -> Result<i16, CallError> {
    Ok(connection.version_of::<R>()?.min(protocol.highest_version(R::SINCE)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_as_java_chooses_them() {
        let fetch = |text| Protocol::parse(text).unwrap().highest_version(FetchRequest::SINCE);
        let found = ["0.8.2", "0.10.1-IV0", "0.10.1", "1.0", "2.7-IV0", "2.7"].map(fetch);
        assert_eq!(found, [0, 2, 3, 5, 11, 12]);
        assert_eq!(["2.7.0", "3.0", "3.9-IV0"].map(fetch), [12, 12, 17]);
        assert_eq!(Protocol::NEWEST.highest_version(FetchRequest::SINCE), 17);
    }

    #[test]
    fn isr_change_goes_to_controller_from_version_2_7() {
        let asks = |text: &&str| Protocol::parse(text).unwrap().has_alter_partition();
        let old = ["0.10.2", "2.6", "2.6-IV0", "2.7-IV0", "2.7-IV1"];
        assert!(!old.iter().any(asks));
        let new = ["2.7-IV2", "2.7", " 2.7.0 ", "2.8-IV0", "3.9-IV0"];
        assert!(new.iter().all(asks));
    }
}
