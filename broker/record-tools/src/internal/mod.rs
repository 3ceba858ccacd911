//! Records of Kafka's own topics as text and as JSON (Java: the brokers' `OffsetsMessageFormatter`,
//! `GroupMetadataMessageFormatter` and `TransactionLogMessageFormatter`, and those of the tools from 3.9 on,
//! which write JSON).

pub(super) mod dumped;
mod scala;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use broker_common::share_format::StoredShareState;
use bytes::Bytes;
use proto::java::text::hash_code;
use proto::kafka::Str;
use proto::kafka::internal::offsets::{
    GroupMetadataValue, MemberMetadata, OffsetCommitValue, OffsetsKey,
};
use proto::kafka::internal::transactions::{TransactionLogKey, TransactionLogValue};
use proto::kafka::internal::{StoredError, from_versioned, version_of};
use proto::kafka::wire::Message;

use crate::errors::Failure;

/// Type of the printed records; others are skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Offsets,
    Groups,
    Transactions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct InternalFormatter {
    kind: Kind,
    json: bool,
}

/// JSON for a version that is not known.
const UNKNOWN: &str = "\"unknown\"";

impl InternalFormatter {
    /// The formatter of a Java class, whatever package it was in.
    pub(super) fn from_class_name(class: &str) -> Option<Self> {
        let (package, short) = class.rsplit_once(['.', '$'])?;
        let kind = match short {
            "OffsetsMessageFormatter" => Kind::Offsets,
            "GroupMetadataMessageFormatter" => Kind::Groups,
            "TransactionLogMessageFormatter" => Kind::Transactions,
            _ => return None,
        };

        let json = package == "org.apache.kafka.tools.consumer";
        let owner = match kind {
            Kind::Transactions => "TransactionLog",
            _ => "Manager",
        };
        (json || package.ends_with(owner)).then_some(Self { kind, json })
    }

    pub(super) fn write(
        self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let key = key.map(Bytes::copy_from_slice);
        let value = value.map(Bytes::copy_from_slice);
        let line = if self.json {
            self.format_json(key.as_ref(), value.as_ref())
        } else {
            match &key {
                Some(key) => self.format_text(key, value.as_ref()),
                None => return Ok(()),
            }
        };

        if let Some(line) = line.map_err(|e| Failure::new(e.to_string()))? {
            out.extend_from_slice(line.as_bytes());
            out.push(b'\n');
        }
        Ok(())
    }

    fn format_text(
        self,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<Option<String>, StoredError> {
        let (name, value) = match (self.kind, decode_key(self.kind, key)?) {
            (Kind::Offsets, Key::Offset(of)) => {
                let name = format!("[{},{},{}]", of.group, of.topic, of.partition);
                (name, value.map(from_versioned).transpose()?.map(format_offset))
            }
            (Kind::Groups, Key::Group(id)) => {
                let value = value.map(from_versioned).transpose()?;
                let value = value.map(|value| format_group(&id, &value));
                (id.to_string(), value)
            }
            (Kind::Transactions, Key::Transaction(id)) => {
                let value = value.map(from_versioned).transpose()?;
                let value = value.map(|value| format_transaction(&id, &value));
                (id.to_string(), value)
            }
            (Kind::Transactions, Key::Unknown) => {
                let version = version_or_none(key);
                return Ok(Some(format!("unknown::version={version}")));
            }
            _ => return Ok(None),
        };
        let value = value.as_deref().unwrap_or("NULL");
        Ok(Some(format!("{name}::{value}")))
    }

    fn format_json(
        self,
        key: Option<&Bytes>,
        value: Option<&Bytes>,
    ) -> Result<Option<String>, StoredError> {
        let key = match key {
            None => "null".to_owned(),
            Some(key) => {
                let data = match (self.kind, decode_key(self.kind, key)?) {
                    (_, Key::Unknown) => UNKNOWN.to_owned(),
                    (Kind::Offsets, Key::Offset(of)) => json_object(&[
                        ("group", json_string(&of.group)),
                        ("topic", json_string(&of.topic)),
                        ("partition", of.partition.to_string()),
                    ]),
                    (Kind::Groups, Key::Group(id)) => json_object(&[("group", json_string(&id))]),
                    (Kind::Transactions, Key::Transaction(id)) => {
                        json_object(&[("transactionalId", json_string(&id))])
                    }
                    _ => return Ok(None),
                };
                versioned_json(key, data)
            }
        };

        let value = match value {
            None => "null".to_owned(),
            Some(value) => {
                let data = match self.kind {
                    Kind::Offsets => json_if_known(value, offset_json)?,
                    Kind::Groups => json_if_known(value, group_json)?,
                    Kind::Transactions => json_if_known(value, transaction_json)?,
                };
                versioned_json(value, data)
            }
        };
        Ok(Some(json_object(&[("key", key), ("value", value)])))
    }
}

enum Key {
    Offset(proto::kafka::internal::offsets::OffsetCommitKey),
    Group(Str),
    Transaction(Str),
    /// of a later Kafka
    Unknown,
}

fn decode_key(kind: Kind, key: &Bytes) -> Result<Key, StoredError> {
    if kind == Kind::Transactions {
        return match from_versioned::<TransactionLogKey>(key) {
            Ok(key) => Ok(Key::Transaction(key.transactional_id)),
            Err(StoredError::Version { .. }) => Ok(Key::Unknown),
            Err(e) => Err(e),
        };
    }

    Ok(match OffsetsKey::read(key)? {
        OffsetsKey::Offset(key) => Key::Offset(key),
        OffsetsKey::Group(key) => Key::Group(key.group),
        OffsetsKey::Unknown(_) => Key::Unknown,
    })
}

fn version_or_none(bytes: &Bytes) -> i16 {
    version_of(bytes).unwrap_or(-1)
}

fn format_offset(stored: OffsetCommitValue) -> String {
    let epoch = match stored.leader_epoch {
        -1 => "Optional.empty".to_owned(),
        epoch => format!("Optional[{epoch}]"),
    };
    let expires = match stored.expire_timestamp {
        -1 => "None".to_owned(),
        at => format!("Some({at})"),
    };
    format!(
        "OffsetAndMetadata(offset={}, leaderEpoch={epoch}, metadata={}, commitTimestamp={}, \
         expireTimestamp={expires})",
        stored.offset, stored.metadata, stored.commit_timestamp
    )
}

fn format_group(id: &Str, stored: &GroupMetadataValue) -> String {
    let protocol = stored.protocol.as_ref().map_or("null", Str::as_str);
    let member = |member: &MemberMetadata| {
        let instance = member.group_instance_id.as_ref();
        let rebalance = match member.rebalance_timeout {
            // version 0 has one timeout for both
            -1 => member.session_timeout,
            timeout => timeout,
        };

        let id = &member.member_id;
        let text = format!(
            "{id} -> MemberMetadata(memberId={id}, groupInstanceId={}, clientId={}, clientHost={}, \
             sessionTimeoutMs={}, rebalanceTimeoutMs={rebalance}, supportedProtocols=List({protocol}))",
            instance.map_or_else(|| "None".to_owned(), |id| format!("Some({id})")),
            member.client_id,
            member.client_host,
            member.session_timeout,
        );
        (hash_code(id), text)
    };

    let members = scala::in_table_order(stored.members.iter().map(member));
    let kind = stored.protocol_type.as_str();
    format!(
        "GroupMetadata(groupId={id}, generation={}, protocolType={}, currentState={}, \
         members=HashMap({}))",
        stored.generation,
        match kind {
            "" if members.is_empty() => "None".to_owned(),
            kind => format!("Some({kind})"),
        },
        if members.is_empty() { "Empty" } else { "Stable" },
        members.join(", ")
    )
}

/// Java: `TransactionState`.
fn state_of(stored: &TransactionLogValue) -> &'static str {
    const STATES: [&str; 8] = [
        "Empty",
        "Ongoing",
        "PrepareCommit",
        "PrepareAbort",
        "CompleteCommit",
        "CompleteAbort",
        "Dead",
        "PrepareEpochFence",
    ];

    let state = usize::try_from(stored.transaction_status);
    let state = state.ok().and_then(|at| STATES.get(at));
    state.unwrap_or(&"unknown")
}

/// In the order of Java's set.
fn partitions_of(stored: &TransactionLogValue) -> Vec<String> {
    let topics = stored.transaction_partitions.iter().flatten();
    let partitions = topics.flat_map(|topic| {
        topic.partition_ids.iter().map(move |partition| {
            let hash = 31_i32.wrapping_add(*partition).wrapping_mul(31);
            let hash = hash.wrapping_add(hash_code(&topic.topic));
            (hash, format!("{}-{partition}", topic.topic))
        })
    });
    scala::in_table_order(partitions)
}

fn format_transaction(id: &Str, stored: &TransactionLogValue) -> String {
    format!(
        "TransactionMetadata(transactionalId={id}, producerId={}, producerEpoch={}, txnTimeoutMs={}, \
         state={}, pendingState=None, topicPartitions=HashSet({}), txnStartTimestamp={}, \
         txnLastUpdateTimestamp={})",
        stored.producer_id,
        stored.producer_epoch,
        stored.transaction_timeout_ms,
        state_of(stored),
        partitions_of(stored).join(", "),
        stored.transaction_start_timestamp_ms,
        stored.transaction_last_update_timestamp_ms,
    )
}

/// The value as JSON, of a version that is known.
fn json_if_known<M: Message>(
    bytes: &Bytes,
    json: fn(i16, &M) -> String,
) -> Result<String, StoredError> {
    match from_versioned(bytes) {
        Ok(stored) => Ok(json(version_or_none(bytes), &stored)),
        Err(StoredError::Version { .. }) => Ok(UNKNOWN.to_owned()),
        Err(e) => Err(e),
    }
}

/// The fields that the version has.
fn offset_json(version: i16, stored: &OffsetCommitValue) -> String {
    let mut fields = vec![("offset", stored.offset.to_string())];
    if version >= 3 {
        fields.push(("leaderEpoch", stored.leader_epoch.to_string()));
    }

    fields.push(("metadata", json_string(&stored.metadata)));
    if let Some(share) = StoredShareState::parse(stored.offset, &stored.metadata) {
        fields.push(("shareState", share_state_json(&share)));
    }

    fields.push(("commitTimestamp", stored.commit_timestamp.to_string()));
    if version == 1 {
        fields.push(("expireTimestamp", stored.expire_timestamp.to_string()));
    }
    json_object(&fields)
}

/// The state that the metadata of a share group's offset encodes.
fn share_state_json(stored: &StoredShareState) -> String {
    let mut next = stored.state.start_offset;
    let runs = stored.state.runs.iter().map(|run| {
        let first = next;
        next += run.len;
        let mut fields =
            vec![("firstOffset", first.to_string()), ("lastOffset", (next - 1).to_string())];
        match run.delivery_count {
            Some(count) => fields.extend([
                ("state", "\"available\"".to_owned()),
                ("deliveryCount", count.to_string()),
            ]),
            None => fields.push(("state", "\"ended\"".to_owned())),
        }
        json_object(&fields)
    });

    json_object(&[
        ("topicId", format!("\"{}\"", stored.topic_id)),
        ("leaderEpoch", stored.leader_epoch.to_string()),
        ("stateEpoch", stored.state_epoch.to_string()),
        ("records", json_array(runs)),
    ])
}

fn group_json(version: i16, stored: &GroupMetadataValue) -> String {
    if dumped::is_of_new_protocol(stored) {
        dumped::group_json(version, stored)
    } else {
        group_json_with(version, stored, |_, bytes| json_base64(bytes))
    }
}

/// Field of a member's protocol bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemberField {
    Subscription,
    Assignment,
}

fn group_json_with(
    version: i16,
    stored: &GroupMetadataValue,
    show: impl Fn(MemberField, &Bytes) -> String,
) -> String {
    let mut fields = vec![
        ("protocolType", json_string(&stored.protocol_type)),
        ("generation", stored.generation.to_string()),
        ("protocol", json_string_or_null(stored.protocol.as_ref())),
        ("leader", json_string_or_null(stored.leader.as_ref())),
    ];
    if version >= 2 {
        let since = stored.current_state_timestamp;
        fields.push(("currentStateTimestamp", since.to_string()));
    }

    let members = stored.members.iter().map(|member| {
        let mut fields = vec![("memberId", json_string(&member.member_id))];
        if version >= 3 {
            let instance = member.group_instance_id.as_ref();
            fields.push(("groupInstanceId", json_string_or_null(instance)));
        }

        fields.push(("clientId", json_string(&member.client_id)));
        fields.push(("clientHost", json_string(&member.client_host)));
        if version >= 1 {
            fields.push(("rebalanceTimeout", member.rebalance_timeout.to_string()));
        }

        fields.push(("sessionTimeout", member.session_timeout.to_string()));
        fields.push(("subscription", show(MemberField::Subscription, &member.subscription)));
        fields.push(("assignment", show(MemberField::Assignment, &member.assignment)));
        json_object(&fields)
    });
    fields.push(("members", json_array(members)));
    json_object(&fields)
}

fn transaction_json(_version: i16, stored: &TransactionLogValue) -> String {
    let partitions = stored.transaction_partitions.as_ref().map(|topics| {
        json_array(topics.iter().map(|topic| {
            let partitions = topic.partition_ids.iter().map(i32::to_string);
            let partitions = json_array(partitions);
            json_object(&[("topic", json_string(&topic.topic)), ("partitionIds", partitions)])
        }))
    });

    let updated = stored.transaction_last_update_timestamp_ms;
    let started = stored.transaction_start_timestamp_ms;
    json_object(&[
        ("producerId", stored.producer_id.to_string()),
        ("producerEpoch", stored.producer_epoch.to_string()),
        ("transactionTimeoutMs", stored.transaction_timeout_ms.to_string()),
        ("transactionStatus", stored.transaction_status.to_string()),
        ("transactionPartitions", partitions.unwrap_or_else(|| "null".to_owned())),
        ("transactionLastUpdateTimestampMs", updated.to_string()),
        ("transactionStartTimestampMs", started.to_string()),
    ])
}

fn versioned_json(bytes: &Bytes, data: String) -> String {
    let version = version_or_none(bytes).to_string();
    json_object(&[("version", version), ("data", data)])
}

/// Values are JSON already, and stay in this order.
fn json_object(fields: &[(&str, String)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("\"{name}\":{value}"));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

fn json_array(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

fn json_string(text: &Str) -> String {
    serde_json::Value::from(text.as_str()).to_string()
}

fn json_string_or_null(text: Option<&Str>) -> String {
    text.map_or_else(|| "null".to_owned(), json_string)
}

fn json_base64(bytes: &[u8]) -> String {
    format!("\"{}\"", STANDARD.encode(bytes))
}
