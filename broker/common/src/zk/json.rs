//! The JSON in Kafka's znodes, written as Java writes it and read as leniently as Java reads it.
//! Pure. Mirrors the `encode` and `decode` methods of kafka.zk.ZkData.

use std::collections::BTreeMap;

use proto::kafka::Uuid;
use proto::kafka::extensions::znodes::CLUSTER_INSTANCE_ID;
use proto::kafka::extensions::znodes::{partition_state, registration};
use serde_json::{Map, Value, json};

use super::eligible::{Eligible, OtherControllers};
use super::log_reports::LogReports;
use crate::config::group::GroupProtocol;
use crate::config::{EndPoint, SecurityProtocol};
use crate::ids::{BrokerId, ControllerEpoch, LeaderEpoch};
use crate::names::TopicPartition;

/// Encodes the event that a broker writes to /log_dir_event_notification when a directory fails
/// (LogDirEventNotificationSequenceZNode).
pub fn encode_log_dir_event(broker: i32) -> Vec<u8> {
    const FAILURE: i32 = 1;
    format!("{{\"version\":1,\"broker\":{broker},\"event\":{FAILURE}}}").into_bytes()
}

/// Encodes an event that only asks the controller to send a broker its roles again. Apache's takes it for a failure, and does that too.
pub fn encode_roles_event(broker: i32) -> Vec<u8> {
    to_bytes(&json!({"version": 1, "broker": broker, "event": 1, "roles_only": true}))
}

/// The content of a znode of /log_dir_event_notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogDirEvent {
    pub broker: i32,
    pub is_failure: bool,
}

/// A znode whose content is not what it should be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} cannot be read from {text:?}")]
pub struct JsonError {
    what: &'static str,
    text: String,
}

fn parse(what: &'static str, data: &[u8]) -> Result<Value, JsonError> {
    serde_json::from_slice(data).map_err(|_| json_error(what, data))
}

fn json_error(what: &'static str, data: &[u8]) -> JsonError {
    const MAX_QUOTED_BYTES: usize = 200;
    let text = String::from_utf8_lossy(&data[..data.len().min(MAX_QUOTED_BYTES)]).into_owned();
    JsonError { what, text }
}

pub(super) fn int(value: &Value) -> Option<i32> {
    match value {
        Value::Number(number) => number.as_i64().and_then(|n| n.try_into().ok()),
        _ => None,
    }
}

pub(super) fn ints(value: &Value) -> Option<Vec<i32>> {
    value.as_array()?.iter().map(int).collect()
}

fn numbers<Id: Copy + Into<i32>>(ids: &[Id]) -> Vec<i32> {
    ids.iter().map(|id| (*id).into()).collect()
}

fn to_bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}

/// A broker as /brokers/ids/N has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerInfo {
    pub end_points: Vec<EndPoint>,
    pub jmx_port: i32,
    pub rack: Option<String>,
    pub timestamp_ms: i64,
    /// `None`: the broker holds no lease, as Java's. Java ignores these fields
    pub lease: Option<LeaseTerms>,
    /// the protocols of Kafka 4's groups that the broker serves. Java ignores this field
    pub group_protocols: Vec<GroupProtocol>,
    /// The broker writes [`LogReports`]. Java ignores this field.
    pub reports_logs: bool,
    /// The broker commits nothing while a state has [`Eligible`] replicas. Java ignores this field.
    pub knows_eligible: bool,
    /// The broker searches its log for the original of a retried batch. Java ignores this field.
    pub searches_retries: bool,
}

/// The lease that a broker announces in its registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseTerms {
    /// 0: as long as its session
    pub ms: u64,
    pub mark: LeaseMark,
}

/// The mark that other brokers put on a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseMark {
    Held,
    /// the broker cannot renew its lease until it has removed the mark
    Suspected,
    /// its lease has ended, and others take over
    Replaced,
}

impl BrokerInfo {
    pub fn mark(&self) -> LeaseMark {
        self.lease.map_or(LeaseMark::Held, |lease| lease.mark)
    }

    pub fn with_mark(&self, mark: LeaseMark) -> Self {
        Self { lease: self.lease.map(|lease| LeaseTerms { mark, ..lease }), ..self.clone() }
    }

    /// Version 5: `host` and `port` are the first PLAINTEXT end point, for clients before 0.9.
    pub fn encode(&self) -> Vec<u8> {
        let plaintext = self.end_points.iter().find(|p| p.protocol == SecurityProtocol::Plaintext);
        let protocols: Map<String, Value> = self
            .end_points
            .iter()
            .map(|p| (p.name.clone(), p.protocol.to_string().into()))
            .collect();

        let points: Vec<String> = self.end_points.iter().map(ToString::to_string).collect();
        let mut json = json!({
            "features": {},
            "listener_security_protocol_map": protocols,
            "endpoints": points,
            "jmx_port": self.jmx_port,
            "port": plaintext.map_or(-1, |p| i32::from(p.port)),
            "host": plaintext.map(|p| p.host.as_str()),
            "version": 5,
            "timestamp": self.timestamp_ms.to_string(),
        });

        if let Some(rack) = &self.rack {
            json["rack"] = rack.as_str().into();
        }
        if !self.group_protocols.is_empty() {
            json[registration::GROUP_PROTOCOLS] =
                self.group_protocols.iter().map(|p| p.name()).collect();
        }
        if self.knows_eligible {
            json[registration::KNOWS_ELIGIBLE] = true.into();
        }
        if self.reports_logs {
            json[registration::REPORTS_LOGS] = true.into();
        }
        if self.searches_retries {
            json[registration::SEARCHES_RETRIES] = true.into();
        }

        if let Some(lease) = self.lease {
            json[registration::LEASE_MS] = lease.ms.into();
            match lease.mark {
                LeaseMark::Held => {}
                LeaseMark::Suspected => {
                    json[registration::STANDING] = registration::SUSPECTED.into()
                }
                LeaseMark::Replaced => json[registration::STANDING] = registration::REPLACED.into(),
            }
        }
        to_bytes(&json)
    }

    /// Every version from 1 on.
    pub fn decode(data: &[u8]) -> Result<Self, JsonError> {
        const WHAT: &str = "a broker's registration";

        let json = parse(WHAT, data)?;
        let version = json.get("version").and_then(int).unwrap_or(0);
        let end_points = match version {
            ..1 => None,
            1 => Self::v1_end_points(&json),
            _ => Self::end_points(&json),
        };

        let timestamp = match json.get("timestamp") {
            Some(Value::String(text)) => text.parse().unwrap_or(-1),
            Some(Value::Number(n)) => n.as_i64().unwrap_or(-1),
            _ => -1,
        };
        let mark = match json.get(registration::STANDING).and_then(Value::as_str) {
            Some(registration::SUSPECTED) => LeaseMark::Suspected,
            Some(registration::REPLACED) => LeaseMark::Replaced,
            _ => LeaseMark::Held,
        };

        let lease_ms = json.get(registration::LEASE_MS).and_then(Value::as_u64);
        let protocols = json.get(registration::GROUP_PROTOCOLS).and_then(Value::as_array);
        let protocols = protocols.into_iter().flatten().filter_map(Value::as_str);
        Ok(Self {
            end_points: end_points.ok_or_else(|| json_error(WHAT, data))?,
            jmx_port: json.get("jmx_port").and_then(int).unwrap_or(-1),
            rack: json.get("rack").and_then(Value::as_str).map(str::to_owned),
            timestamp_ms: timestamp,
            lease: lease_ms.map(|ms| LeaseTerms { ms, mark }),
            group_protocols: protocols.filter_map(GroupProtocol::from_name).collect(),
            knows_eligible: json.get(registration::KNOWS_ELIGIBLE) == Some(&Value::Bool(true)),
            reports_logs: json.get(registration::REPORTS_LOGS) == Some(&Value::Bool(true)),
            searches_retries: json.get(registration::SEARCHES_RETRIES) == Some(&Value::Bool(true)),
        })
    }

    fn v1_end_points(json: &Value) -> Option<Vec<EndPoint>> {
        let host = json.get("host")?.as_str()?.to_owned();
        let port = int(json.get("port")?)?.try_into().ok()?;
        let name = "PLAINTEXT".to_owned();
        let protocol = SecurityProtocol::Plaintext;
        Some(vec![EndPoint { name, host, port, protocol }])
    }

    fn end_points(json: &Value) -> Option<Vec<EndPoint>> {
        let mut map = crate::config::default_protocol_map();
        if let Some(own) = json.get("listener_security_protocol_map").and_then(Value::as_object) {
            for (name, protocol) in own {
                map.insert(name.clone(), SecurityProtocol::from_name(protocol.as_str()?)?);
            }
        }
        let points = json.get("endpoints")?.as_array()?;
        points.iter().map(|p| crate::config::parse_end_point(p.as_str()?, &map).ok()).collect()
    }
}

/// Replicas of one partition.
///
/// `Id` is [`BrokerId`] in the controller. Tools and handlers only pass ids between flags, messages and znodes, so they keep
/// the numbers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment<Id = i32> {
    pub replicas: Vec<Id>,
    pub adding: Vec<Id>,
    pub removing: Vec<Id>,
}

impl Assignment {
    fn into_typed(self) -> Assignment<BrokerId> {
        Assignment {
            replicas: BrokerId::list(&self.replicas),
            adding: BrokerId::list(&self.adding),
            removing: BrokerId::list(&self.removing),
        }
    }
}

/// A topic as /brokers/topics/T has it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicAssignment<Id = i32> {
    pub id: Option<Uuid>,
    pub partitions: BTreeMap<i32, Assignment<Id>>,
}

impl<Id: Copy + Into<i32>> TopicAssignment<Id> {
    /// Version 3, with the id if there is one.
    pub fn encode(&self) -> Vec<u8> {
        let list = |of: fn(&Assignment<Id>) -> &Vec<Id>| {
            let all = self.partitions.iter().map(|(index, a)| (index.to_string(), of(a)));
            all.map(|(index, ids)| (index, Value::from(numbers(ids)))).collect::<Map<_, _>>()
        };
        let without_empty = |mut map: Map<String, Value>| {
            map.retain(|_, ids| ids.as_array().is_some_and(|ids| !ids.is_empty()));
            map
        };

        let mut json = json!({ "partitions": list(|a| &a.replicas) });
        if let Some(id) = self.id {
            json["topic_id"] = id.to_string().into();
        }

        json["adding_replicas"] = without_empty(list(|a| &a.adding)).into();
        json["removing_replicas"] = without_empty(list(|a| &a.removing)).into();
        json["version"] = 3.into();
        to_bytes(&json)
    }
}

impl TopicAssignment {
    /// Converts the ids for the controller.
    pub fn into_typed(self) -> TopicAssignment<BrokerId> {
        TopicAssignment {
            id: self.id,
            partitions: self
                .partitions
                .into_iter()
                .map(|(index, one)| (index, one.into_typed()))
                .collect(),
        }
    }

    /// Versions 1 to 3; an id that cannot be read is an error, an absent one is not.
    pub fn decode(data: &[u8]) -> Result<Self, JsonError> {
        const WHAT: &str = "a topic's assignment";

        let json = parse(WHAT, data)?;
        let bad = || json_error(WHAT, data);
        let id = match json.get("topic_id").and_then(Value::as_str) {
            Some(text) => Some(text.parse().map_err(|_| bad())?),
            None => None,
        };

        let others = |key: &str, partition: &str| {
            json.get(key).and_then(|map| map.get(partition)).and_then(ints).unwrap_or_default()
        };
        let mut partitions = BTreeMap::new();
        for (name, replicas) in
            json.get("partitions").and_then(Value::as_object).into_iter().flatten()
        {
            let index = name.parse().ok().filter(|index: &i32| *index >= 0).ok_or_else(bad)?;
            let assignment = Assignment {
                replicas: ints(replicas).ok_or_else(bad)?,
                adding: others("adding_replicas", name),
                removing: others("removing_replicas", name),
            };
            partitions.insert(index, assignment);
        }
        Ok(Self { id, partitions })
    }
}

/// ISR before the controller left one broker alone in it, which may already have been dead. No field of Java's, which
/// passes it over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrBefore<Id = i32> {
    /// in which that one has been alone: with records of this epoch, it has shown that it lived
    pub leader_epoch: LeaderEpoch,
    pub isr: Vec<Id>,
}

/// A partition's leader as its state znode has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderAndIsr<Id = i32> {
    pub leader: Id,
    pub leader_epoch: LeaderEpoch,
    pub isr: Vec<Id>,
    pub controller_epoch: ControllerEpoch,
    /// 1 while the leader recovers from an unclean election (KIP-704)
    pub recovery: i8,
    pub before: Option<IsrBefore<Id>>,
    pub eligible: Option<Eligible>,
    pub reports: LogReports,
}

impl<Id: Copy + Into<i32>> LeaderAndIsr<Id> {
    /// Returns the eligible replicas, unless their list is void.
    pub fn eligible_replicas(&self, now: OtherControllers) -> &[BrokerId] {
        let valid = self.eligible.as_ref().filter(|list| list.other_controllers == now);
        valid.map_or(&[], |list| &list.replicas)
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut json = json!({
            "controller_epoch": self.controller_epoch.get(),
            "leader": Into::<i32>::into(self.leader),
            "version": 1,
            "leader_epoch": self.leader_epoch.get(),
            "isr": numbers(&self.isr),
        });

        if self.recovery != 0 {
            json["leader_recovery_state"] = self.recovery.into();
        }
        if let Some(before) = &self.before {
            json[partition_state::ISR_BEFORE] =
                json!({ "leader_epoch": before.leader_epoch.get(), "isr": numbers(&before.isr) });
        }
        if let Some(eligible) = &self.eligible {
            json[partition_state::ELIGIBLE] = eligible.to_json();
        }
        if !self.reports.is_empty() {
            json[partition_state::LOG_REPORTS] = self.reports.to_json();
        }
        to_bytes(&json)
    }
}

impl LeaderAndIsr {
    /// Converts the ids for the controller.
    pub fn into_typed(self) -> LeaderAndIsr<BrokerId> {
        let before = self.before.map(|before| IsrBefore {
            leader_epoch: before.leader_epoch,
            isr: BrokerId::list(&before.isr),
        });
        LeaderAndIsr {
            leader: BrokerId(self.leader),
            leader_epoch: self.leader_epoch,
            isr: BrokerId::list(&self.isr),
            controller_epoch: self.controller_epoch,
            recovery: self.recovery,
            before,
            eligible: self.eligible,
            reports: self.reports,
        }
    }

    pub fn decode(data: &[u8]) -> Result<Self, JsonError> {
        const WHAT: &str = "a partition's state";

        let json = parse(WHAT, data)?;
        let number = |key: &str| json.get(key).and_then(int);
        let before = || {
            let before = json.get(partition_state::ISR_BEFORE)?;
            Some(IsrBefore {
                leader_epoch: LeaderEpoch(before.get("leader_epoch").and_then(int)?),
                isr: before.get("isr").and_then(ints)?,
            })
        };

        let read = || {
            Some(Self {
                leader: number("leader")?,
                leader_epoch: LeaderEpoch(number("leader_epoch")?),
                isr: ints(json.get("isr")?)?,
                controller_epoch: ControllerEpoch(number("controller_epoch")?),
                recovery: i8::try_from(number("leader_recovery_state").unwrap_or(0)).ok()?,
                before: before(),
                eligible: json.get(partition_state::ELIGIBLE).and_then(Eligible::from_json),
                reports: json
                    .get(partition_state::LOG_REPORTS)
                    .map(LogReports::from_json)
                    .unwrap_or_default(),
            })
        };
        read().ok_or_else(|| json_error(WHAT, data))
    }
}

/// /controller, version 2.
pub fn encode_controller(id: i32, timestamp_ms: i64) -> Vec<u8> {
    to_bytes(&json!({
        "version": 2,
        "brokerid": id,
        "timestamp": timestamp_ms.to_string(),
        "kraftControllerEpoch": -1,
    }))
}

/// The broker that /controller names.
pub fn decode_controller(data: &[u8]) -> Result<i32, JsonError> {
    const WHAT: &str = "the controller's registration";
    parse(WHAT, data)?.get("brokerid").and_then(int).ok_or_else(|| json_error(WHAT, data))
}

/// Whether a KRaft controller has written this /controller. A migration leaves it there for good.
pub fn is_kraft_controller(data: &[u8]) -> bool {
    let json: Value = serde_json::from_slice(data).unwrap_or_default();
    json["kraftControllerEpoch"].as_i64().is_some_and(|epoch| epoch >= 0)
}

/// Returns the names of the features that /feature has in force.
pub fn finalized_features(data: &[u8]) -> Vec<String> {
    const ENABLED: i64 = 1;
    let json: Value = serde_json::from_slice(data).unwrap_or_default();
    match json["features"].as_object() {
        Some(features) if json["status"] == ENABLED => features.keys().cloned().collect(),
        _ => Vec::new(),
    }
}

/// /cluster/id.
pub fn encode_cluster_id(id: &str) -> Vec<u8> {
    to_bytes(&json!({ "version": "1", "id": id }))
}

pub fn decode_cluster_id(data: &[u8]) -> Result<String, JsonError> {
    const WHAT: &str = "the cluster id";
    let json = parse(WHAT, data)?;
    json.get("id").and_then(Value::as_str).map(str::to_owned).ok_or_else(|| json_error(WHAT, data))
}

/// /cluster/id with both of its ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterId {
    pub id: String,
    /// a random id, where a user has chosen the first one
    pub instance_id: Option<String>,
}

impl ClusterId {
    pub fn encode(&self) -> Vec<u8> {
        match &self.instance_id {
            Some(instance) => {
                to_bytes(&json!({ "version": "1", "id": self.id, CLUSTER_INSTANCE_ID: instance }))
            }
            None => encode_cluster_id(&self.id),
        }
    }

    pub fn decode(data: &[u8]) -> Result<Self, JsonError> {
        let json = parse("the cluster id", data)?;
        let instance_id = json[CLUSTER_INSTANCE_ID].as_str().map(str::to_owned);
        Ok(Self { id: decode_cluster_id(data)?, instance_id })
    }

    /// Returns the id that no other cluster has had.
    pub fn unique(&self) -> &str {
        self.instance_id.as_ref().unwrap_or(&self.id)
    }
}

/// /config/*/NAME.
pub fn encode_config(config: &BTreeMap<String, String>) -> Vec<u8> {
    to_bytes(&json!({ "version": 1, "config": config }))
}

/// Nothing and nonsense give no configuration, as in Java. Not for settings that decide what is deleted.
pub fn decode_config(data: &[u8]) -> BTreeMap<String, String> {
    try_decode_config(data).unwrap_or_default()
}

/// Returns `None` for nothing and nonsense.
pub fn try_decode_config(data: &[u8]) -> Option<BTreeMap<String, String>> {
    let json: Value = serde_json::from_slice(data).ok()?;
    let config = json.get("config")?.as_object()?;
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Some(config.iter().map(|(key, value)| (key.clone(), text(value))).collect())
}

/// A sequence znode in /config/changes.
pub fn encode_config_change(entity_path: &str) -> Vec<u8> {
    to_bytes(&json!({ "version": 2, "entity_path": entity_path }))
}

/// The entity that changed, as `topics/NAME`: so in version 2, in two keys in version 1; what the tools of 0.8 write
/// is a topic's name and nothing else.
pub fn decode_config_change(data: &[u8]) -> Result<String, JsonError> {
    const WHAT: &str = "a configuration change";

    let json = parse(WHAT, data)?;
    if let Some(topic) = json.as_str() {
        return Ok(format!("topics/{topic}"));
    }

    let text = |key: &str| json.get(key).and_then(Value::as_str);
    let entity = match json.get("version").and_then(int) {
        Some(1) => {
            text("entity_type").zip(text("entity_name")).map(|(t, name)| format!("{t}/{name}"))
        }
        _ => text("entity_path").map(str::to_owned),
    };
    entity.ok_or_else(|| json_error(WHAT, data))
}

/// /feature, version 2, enabled, without finalized features.
pub fn encode_feature() -> Vec<u8> {
    to_bytes(&json!({ "features": {}, "version": 2, "status": 1 }))
}

/// Partitions in /admin/preferred_replica_election, and what a leader leaves in /isr_change_notification after it has
/// written ISRs itself.
pub fn encode_partitions<'a>(partitions: impl Iterator<Item = (&'a str, i32)>) -> Vec<u8> {
    let one = |(topic, partition)| json!({ "topic": topic, "partition": partition });
    let partitions: Vec<Value> = partitions.map(one).collect();
    to_bytes(&json!({ "version": 1, "partitions": partitions }))
}

/// Partitions in /admin/preferred_replica_election and in /isr_change_notification.
pub fn decode_partitions(data: &[u8]) -> Result<Vec<(String, i32)>, JsonError> {
    const WHAT: &str = "a list of partitions";
    let json = parse(WHAT, data)?;
    let read = |entry: &Value| {
        Some((entry.get("topic")?.as_str()?.to_owned(), int(entry.get("partition")?)?))
    };
    let list =
        json.get("partitions").and_then(Value::as_array).ok_or_else(|| json_error(WHAT, data))?;
    list.iter().map(read).collect::<Option<_>>().ok_or_else(|| json_error(WHAT, data))
}

/// /admin/reassign_partitions: the replicas that partitions are to have.
pub fn encode_reassignment<Id: Copy + Into<i32>>(
    wanted: &BTreeMap<TopicPartition, Vec<Id>>,
) -> Vec<u8> {
    let one = |(tp, replicas): (&TopicPartition, &Vec<Id>)| json!({ "topic": &*tp.topic, "partition": tp.partition, "replicas": numbers(replicas) });
    let partitions: Vec<Value> = wanted.iter().map(one).collect();
    to_bytes(&json!({ "version": 1, "partitions": partitions }))
}

pub fn decode_reassignment(data: &[u8]) -> Result<BTreeMap<TopicPartition, Vec<i32>>, JsonError> {
    const WHAT: &str = "a reassignment";
    let json = parse(WHAT, data)?;
    let read = |entry: &Value| {
        let topic = entry.get("topic")?.as_str()?;
        let partition = int(entry.get("partition")?)?;
        Some((TopicPartition::new(topic, partition), ints(entry.get("replicas")?)?))
    };
    let list = json.get("partitions").and_then(Value::as_array);
    let read = list.and_then(|list| list.iter().map(read).collect());
    read.ok_or_else(|| json_error(WHAT, data))
}

pub fn decode_log_dir_event(data: &[u8]) -> Result<LogDirEvent, JsonError> {
    const WHAT: &str = "a log directory event";
    let json = parse(WHAT, data)?;
    let broker = json.get("broker").and_then(int).ok_or_else(|| json_error(WHAT, data))?;
    Ok(LogDirEvent { broker, is_failure: json.get("roles_only").is_none() })
}

/// A block of producer ids: first and last.
pub fn encode_producer_id_block(broker: i32, first: i64, last: i64) -> Vec<u8> {
    to_bytes(&json!({
        "version": 1,
        "broker": broker,
        "block_start": first.to_string(),
        "block_end": last.to_string(),
    }))
}

pub fn decode_producer_id_block(data: &[u8]) -> Result<(i32, i64, i64), JsonError> {
    const WHAT: &str = "a block of producer ids";
    let json = parse(WHAT, data)?;
    let number = |key: &str| match json.get(key) {
        Some(Value::String(text)) => text.parse().ok(),
        Some(Value::Number(n)) => n.as_i64(),
        _ => None,
    };
    let read = || Some((int(json.get("broker")?)?, number("block_start")?, number("block_end")?));
    read().ok_or_else(|| json_error(WHAT, data))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_a_log_directory_is_written_as_java_writes_it() {
        let event = encode_log_dir_event(3);
        assert_eq!(event, b"{\"version\":1,\"broker\":3,\"event\":1}");
        assert_eq!(decode_log_dir_event(&event), Ok(LogDirEvent { broker: 3, is_failure: true }));
        let request = decode_log_dir_event(&encode_roles_event(3));
        assert_eq!(request, Ok(LogDirEvent { broker: 3, is_failure: false }));
        assert!(decode_log_dir_event(b"{}").is_err());
    }

    #[test]
    fn a_reassignment_is_read_as_javas_tool_writes_it() {
        let text = br#"{"version":1,"partitions":[{"topic":"t","partition":1,"replicas":[2,0]}]}"#;
        let wanted = decode_reassignment(text).unwrap();
        assert_eq!(wanted[&TopicPartition::new("t", 1)], [2, 0]);
        assert_eq!(decode_reassignment(&encode_reassignment(&wanted)), Ok(wanted));
        assert!(decode_reassignment(br#"{"partitions":[{"topic":"t"}]}"#).is_err());
    }

    #[test]
    fn topics_of_every_version_are_read() {
        let v1 =
            TopicAssignment::decode(br#"{"version":1,"partitions":{"1":[2,0],"0":[1]}}"#).unwrap();
        assert_eq!(v1.id, None);
        assert_eq!(v1.partitions[&1].replicas, [2, 0]);
        let mut v3 = v1.clone();
        v3.id = Some(Uuid([7; 16]));
        assert_eq!(TopicAssignment::decode(&v3.encode()).unwrap(), v3);
        for bad in ["", "[]x", r#"{"partitions":{"x":[1]}}"#, r#"{"partitions":{"0":["a"]}}"#] {
            assert!(TopicAssignment::decode(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn brokers_of_every_version_are_read() {
        let v1 = br#"{"jmx_port":-1,"timestamp":"1","host":"h","version":1,"port":9}"#;
        assert_eq!(BrokerInfo::decode(v1).unwrap().end_points[0].to_string(), "PLAINTEXT://h:9");
        let v4 = br#"{"listener_security_protocol_map":{"IN":"PLAINTEXT"},"endpoints":["IN://h:9"],
            "rack":"r","jmx_port":-1,"port":9,"host":"h","version":4,"timestamp":"1"}"#;
        let v4 = BrokerInfo::decode(v4).unwrap();
        assert_eq!(v4.rack.as_deref(), Some("r"));
        assert_eq!(BrokerInfo::decode(&v4.encode()).unwrap(), v4);
        assert!(BrokerInfo::decode(br#"{"version":0}"#).is_err());
    }

    #[test]
    fn states_and_changes_are_read() {
        let state = LeaderAndIsr {
            leader: 1,
            leader_epoch: LeaderEpoch(2),
            isr: vec![1],
            controller_epoch: ControllerEpoch(3),
            recovery: 0,
            before: None,
            eligible: None,
            reports: Default::default(),
        };
        assert_eq!(LeaderAndIsr::decode(&state.encode()).unwrap(), state);
        assert!(LeaderAndIsr::decode(b"{}").is_err());
        let v1 = br#"{"version":1,"entity_type":"topics","entity_name":"t"}"#;
        assert_eq!(decode_config_change(v1).unwrap(), "topics/t");
        assert_eq!(decode_config_change(b"\"t\"").unwrap(), "topics/t");
        assert_eq!(decode_config_change(&encode_config_change("topics/t")).unwrap(), "topics/t");
    }
}
