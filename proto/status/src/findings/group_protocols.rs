//! The finding about running groups of Kafka 4's protocols in a cluster with a broker that does not serve them. The doctor,
//! the status page and the broker's log have the same sentence.

use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::list_groups::ListedGroup;
use proto_client::kafka_client::Connection;

use super::{Finding, Rule};

/// Groups that the sentence names.
const MAX_NAMED_GROUPS: usize = 10;

/// Whether a broker serves the new protocols. Apache's 3.9 lists version 0 of the heartbeat, and refuses each one.
pub fn serves_new_protocols(broker: &Connection) -> bool {
    let version = broker.version_of::<ConsumerGroupHeartbeatRequest>();
    version.is_ok_and(|version| version >= 1)
}

/// Whether a group has members, and is a consumer group or a share group.
pub fn uses_new_protocol(group: &ListedGroup) -> bool {
    let is_new =
        ["consumer", "share"].iter().any(|kind| group.group_type.eq_ignore_ascii_case(kind));
    is_new && !matches!(group.group_state.as_str(), "Empty" | "Dead")
}

/// `brokers` do not serve the protocols that `groups` use. Returns `None` if either list is empty.
pub fn finding(brokers: &[i32], groups: &[String]) -> Option<Finding> {
    let ids: Vec<String> = brokers.iter().map(i32::to_string).collect();
    let subject = match &ids[..] {
        [] => return None,
        _ if groups.is_empty() => return None,
        [id] => format!("Broker {id} does"),
        ids => format!("Brokers {} do", ids.join(", ")),
    };

    let named = groups.iter().take(MAX_NAMED_GROUPS).map(|group| format!("{group:?}"));
    let mut names = named.collect::<Vec<_>>().join(", ");
    if groups.len() > MAX_NAMED_GROUPS {
        names += &format!(" and {} more", groups.len() - MAX_NAMED_GROUPS);
    }

    let sentence = format!(
        "{subject} not serve group.protocol=consumer and share groups. The clients of these groups fail when such a \
         broker becomes their coordinator, or leads a share group's partition: {names}"
    );
    Some(Rule::GroupProtocol.warning(
        sentence,
        "set group.protocol=classic in these consumers, and stop the share consumers",
    ))
}
