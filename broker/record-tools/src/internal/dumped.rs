//! Records of Kafka's own topics as `kafka-dump-log` prints them: a text for the key, and one for the value (Java:
//! `OffsetsMessageParser` of `DumpLogSegments`, `TransactionLog.formatRecordKeyAndValue`).

use bytes::Bytes;
use proto::kafka::extensions::{CONSUMER_PROTOCOL_PREFIX, SHARE_PROTOCOL};
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE, TopicPartition,
};
use proto::kafka::internal::member_state::{MemberState, TopicPartitions};
use proto::kafka::internal::offsets::{GroupMetadataValue, OffsetCommitValue, OffsetsKey};
use proto::kafka::internal::transactions::{TransactionLogKey, TransactionLogValue};
use proto::kafka::internal::{StoredError, from_versioned};

use super::{
    MemberField, group_json_with, json_array, json_base64, json_object, json_string,
    json_string_or_null, offset_json, partitions_of, state_of, version_or_none,
};

pub(crate) type KeyAndValue = (String, Option<String>);

const DELETED: &str = "<DELETE>";

/// A record of `__consumer_offsets`.
pub(crate) fn format_offsets_record(
    offset: i64,
    key: &Bytes,
    value: Option<&Bytes>,
) -> KeyAndValue {
    let parsed = offsets_or_error(offset, key, value);
    parsed.unwrap_or_else(|error| (format!("Error at offset {offset}, skipping. {error}"), None))
}

fn offsets_or_error(
    offset: i64,
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<KeyAndValue, StoredError> {
    let (data, is_group) = match OffsetsKey::read(key)? {
        OffsetsKey::Offset(of) => {
            let fields = [
                ("group", json_string(&of.group)),
                ("topic", json_string(&of.topic)),
                ("partition", of.partition.to_string()),
            ];
            (json_object(&fields), false)
        }
        OffsetsKey::Group(key) => (json_object(&[("group", json_string(&key.group))]), true),
        OffsetsKey::Unknown(version) => {
            let text = format!("Unknown record type {version} at offset {offset}, skipping.");
            return Ok((text, None));
        }
    };

    let numbered = |name, bytes, data| {
        let version = format!("\"{}\"", version_or_none(bytes));
        json_object(&[(name, version), ("data", data)])
    };
    let key = numbered("type", key, data);
    let Some(value) = value else {
        return Ok((key, Some(DELETED.to_owned())));
    };

    let version = version_or_none(value);
    let data = if is_group {
        group_json(version, &from_versioned(value)?)
    } else {
        offset_json(version, &from_versioned::<OffsetCommitValue>(value)?)
    };
    Ok((key, Some(numbered("version", value, data))))
}

/// Whether a record is that of a share group, or of a group with `group.protocol=consumer`.
pub(super) fn is_of_new_protocol(stored: &GroupMetadataValue) -> bool {
    let protocol = stored.protocol.as_deref().unwrap_or_default();
    protocol.starts_with(CONSUMER_PROTOCOL_PREFIX) || protocol == SHARE_PROTOCOL
}

/// With the fields of consumers in the place of their bytes.
pub(super) fn group_json(version: i16, stored: &GroupMetadataValue) -> String {
    let has_states = is_of_new_protocol(stored);
    let is_of_consumers = has_states || stored.protocol_type == PROTOCOL_TYPE;
    group_json_with(version, stored, |field, bytes| {
        let read = match field {
            _ if !is_of_consumers => None,
            MemberField::Subscription => from_versioned(bytes)
                .ok()
                .map(|read| subscription_json(version_or_none(bytes), &read, has_states)),
            MemberField::Assignment => {
                from_versioned(bytes).ok().map(|read| assignment_json(&read))
            }
        };
        read.unwrap_or_else(|| json_base64(bytes))
    })
}

fn subscription_json(
    version: i16,
    stored: &ConsumerProtocolSubscription,
    has_state: bool,
) -> String {
    let user_data = stored.user_data.as_ref();
    let state = match user_data {
        Some(bytes) if has_state => from_versioned(bytes).ok(),
        _ => None,
    };
    let mut fields = vec![
        ("topics", json_array(stored.topics.iter().map(json_string))),
        match state {
            Some(state) => ("memberState", member_state_json(&state)),
            None => ("userData", user_data_json(user_data)),
        },
    ];

    if version >= 1 {
        fields.push(("ownedPartitions", partitions_json(&stored.owned_partitions)));
    }
    if version >= 2 {
        fields.push(("generationId", stored.generation_id.to_string()));
    }
    if version >= 3 {
        fields.push(("rackId", json_string_or_null(stored.rack_id.as_ref())));
    }
    json_object(&fields)
}

fn member_state_json(state: &MemberState) -> String {
    let numbers = |all: &[i32]| json_array(all.iter().map(i32::to_string));
    let topics = |all: &[TopicPartitions]| {
        json_array(all.iter().map(|topic| {
            json_object(&[
                ("topicId", format!("\"{}\"", topic.topic_id)),
                ("partitions", numbers(&topic.partitions)),
                ("epochs", numbers(&topic.epochs)),
            ])
        }))
    };

    let classic = state.classic.as_ref();
    let protocols = classic.map(|classic| json_array(classic.protocols.iter().map(json_string)));
    let mut fields = vec![
        ("epoch", state.epoch.to_string()),
        ("previousEpoch", state.previous_epoch.to_string()),
        ("sessionTimeoutMs", state.session_timeout_ms.to_string()),
        ("rack", json_string_or_null(state.rack.as_ref())),
        ("namedTopics", state.named_topics.to_string()),
        ("pattern", json_string_or_null(state.pattern.as_ref())),
        ("assignor", json_string_or_null(state.assignor.as_ref())),
        ("classicProtocols", protocols.unwrap_or_else(|| "null".to_owned())),
        ("assigned", topics(&state.assigned)),
        ("revoking", topics(&state.revoking)),
        ("target", topics(&state.target)),
    ];

    for (name, ranges) in
        [("namedRanges", &state.named_ranges), ("matchedRanges", &state.matched_ranges)]
    {
        fields.extend((!ranges.is_empty()).then(|| (name, numbers(ranges))));
    }
    json_object(&fields)
}

fn assignment_json(stored: &ConsumerProtocolAssignment) -> String {
    json_object(&[
        ("assignedPartitions", partitions_json(&stored.assigned_partitions)),
        ("userData", user_data_json(stored.user_data.as_ref())),
    ])
}

fn user_data_json(bytes: Option<&Bytes>) -> String {
    bytes.map_or_else(|| "null".to_owned(), |bytes| json_base64(bytes))
}

fn partitions_json(topics: &[TopicPartition]) -> String {
    json_array(topics.iter().map(|topic| {
        let partitions = json_array(topic.partitions.iter().map(i32::to_string));
        json_object(&[("topic", json_string(&topic.topic)), ("partitions", partitions)])
    }))
}

/// A record of `__transaction_state`.
pub(crate) fn format_txn_record(
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<KeyAndValue, StoredError> {
    let id = match from_versioned::<TransactionLogKey>(key) {
        Ok(key) => key.transactional_id,
        Err(StoredError::Version { version, .. }) => {
            return Ok((format!("unknown::version={version}"), None));
        }
        Err(error) => return Err(error),
    };

    let key = format!("transaction_metadata::transactionalId={id}");
    let Some(value) = value else {
        return Ok((key, Some(DELETED.to_owned())));
    };

    let stored: TransactionLogValue = from_versioned(value)?;
    let value = format!(
        "producerId:{},producerEpoch:{},state={},partitions=[{}],txnLastUpdateTimestamp={},txnTimeoutMs={}",
        stored.producer_id,
        stored.producer_epoch,
        state_of(&stored),
        partitions_of(&stored).join(","),
        stored.transaction_last_update_timestamp_ms,
        stored.transaction_timeout_ms,
    );
    Ok((key, Some(value)))
}
