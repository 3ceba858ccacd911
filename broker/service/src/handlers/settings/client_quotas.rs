//! DescribeClientQuotas and AlterClientQuotas: the limits of users, clients and addresses as ZooKeeper has them. They are in
//! force when the notification comes round. Mirrors ZkAdminManager.describeClientQuotas and alterClientQuotas.

use std::collections::BTreeMap;

use broker_cluster::quota::{CONNECTION_RATE, Kind, text};
use broker_common::zk::paths::DEFAULT_ENTITY;
use broker_common::zk::quotas::{self, Names};
use indexmap::IndexMap;
use proto::kafka::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, OpData, RequestEntryData,
    ResponseEntityData, ResponseEntryData,
};
use proto::kafka::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::sasl::scram::Mechanism;

use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics::{self, code_and_message};
use crate::handlers::{Call, Handled};

const USER: &str = "user";
const CLIENT: &str = "client-id";
const IP: &str = "ip";

/// Entity types in requests, with their folders in ZooKeeper. In the order in which Java's answers have them.
const TYPES: [(&str, &str); 3] = [(CLIENT, "clients"), (USER, "users"), (IP, "ips")];

type Config = BTreeMap<String, String>;

fn invalid_request(why: impl Into<Str>) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, why)
}

/// The answer to requests that Java fails at without a message.
fn unknown_server_error() -> Refusal {
    Refusal::from(ErrorCode::UNKNOWN_SERVER_ERROR)
}

/// A name as ZooKeeper has it; none is the default.
fn encode_name(name: Option<&Str>) -> String {
    match name {
        None => DEFAULT_ENTITY.to_owned(),
        Some(name) => text::encode(name),
    }
}

fn decode_name(name: &str) -> Option<Str> {
    (name != DEFAULT_ENTITY).then(|| text::decode(name).into())
}

pub(in crate::handlers) fn describe(call: Call, request: DescribeClientQuotasRequest) -> Handled {
    Handled::pending(async move {
        let found = StallTimer::new(&call.peer).repeat(|| find(&call, &request)).await;
        let response = match found {
            Ok(entries) => DescribeClientQuotasResponse {
                // as Java's, empty and not null
                error_message: Some(Str::EMPTY),
                entries: Some(entries),
                ..DescribeClientQuotasResponse::default()
            },
            Err(refusal) => DescribeClientQuotasResponse {
                error_code: refusal.code,
                error_message: refusal.message,
                ..DescribeClientQuotasResponse::default()
            },
        };
        call.answer(&response)
    })
}

/// Which names a component asks for.
fn requested_names(component: &ComponentData) -> Result<Names, Refusal> {
    match (component.match_type, &component.r#match) {
        (0, Some(name)) => Ok(Names::One(text::encode(name))),
        (1, _) => Ok(Names::One(DEFAULT_ENTITY.to_owned())),
        (2, _) => Ok(Names::All),
        _ => Err(unknown_server_error()),
    }
}

/// Users, clients and addresses that the components ask for.
fn filter(components: &[ComponentData]) -> Result<[Option<Names>; 3], Refusal> {
    let names: Result<Vec<Names>, Refusal> = components.iter().map(requested_names).collect();
    let mut user = None;
    let mut client = None;
    let mut ip = None;
    for (component, names) in components.iter().zip(names?) {
        let (place, what) = match &*component.entity_type {
            USER => (&mut user, "user"),
            CLIENT => (&mut client, "client"),
            IP => (&mut ip, "ip"),
            "" => {
                return Err(invalid_request("Unexpected empty filter component entity type"));
            }
            other => {
                let why = format!("Custom entity type '{other}' not supported");
                return Err(Refusal::new(ErrorCode::UNSUPPORTED_VERSION, why));
            }
        };
        if place.replace(names).is_some() {
            let why = format!("Duplicate {what} filter component entity type");
            return Err(invalid_request(why));
        }
    }

    if ip.is_some() && (user.is_some() || client.is_some()) {
        return Err(invalid_request(
            "Invalid entity filter component combination, IP filter component should not be used with user or \
             clientId filter component.",
        ));
    }
    Ok([user, client, ip])
}

async fn find(
    call: &Call,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<EntryData>, Refusal> {
    let [user, client, ip] = filter(&request.components)?;
    let zk = call.broker.zk.client().map_err(|e| topics::zk_refusal(&e))?;
    let read = async {
        let mut entities = Vec::new();
        // a strict filter omits entities with a part that no component names
        let others = if request.strict { Names::Nobody } else { Names::All };
        let users = user.as_ref().unwrap_or(&others);
        let clients = client.as_ref().unwrap_or(&others);
        if ip.is_none() {
            if client.is_none() {
                entities.extend(quotas::list_entity_paths(&zk, "users", users).await?);
            }
            if user.is_none() {
                entities.extend(quotas::list_entity_paths(&zk, "clients", clients).await?);
            }
            entities.extend(quotas::list_user_client_paths(&zk, users, clients).await?);
        }

        if user.is_none() && client.is_none() {
            let ips = ip.as_ref().unwrap_or(&others);
            entities.extend(quotas::list_entity_paths(&zk, "ips", ips).await?);
        }
        quotas::read(&zk, entities).await
    };

    let found = read.await.map_err(|e| topics::zk_refusal(&e.into()))?;
    let mut entries = Vec::with_capacity(found.len());
    for (entity, config) in &found {
        entries.extend(quota_entry(entity, config)?);
    }
    Ok(entries)
}

/// `None`: it has no limit.
fn quota_entry(entity: &str, config: &Config) -> Result<Option<EntryData>, Refusal> {
    let mut values = Vec::new();
    for (key, value) in config.iter().filter(|(key, _)| is_limit(entity, key)) {
        values.push(ValueData {
            key: key.into(),
            value: value.trim().parse().map_err(|_| unknown_server_error())?,
            ..ValueData::default()
        });
    }

    let parts = quotas::split_entity_path(entity).into_iter().map(|(kind, name)| {
        let known = TYPES.iter().find(|(_, path)| *path == kind);
        EntityData {
            entity_type: known.map_or("", |(name, _)| *name).into(),
            entity_name: decode_name(name),
            ..EntityData::default()
        }
    });
    let found = EntryData { entity: parts.collect(), values, ..EntryData::default() };
    Ok((!found.values.is_empty()).then_some(found))
}

fn is_limit(entity: &str, key: &str) -> bool {
    if entity.starts_with("ips/") {
        key == CONNECTION_RATE
    } else {
        Kind::ALL.iter().any(|kind| kind.key() == key)
    }
}

/// An entity of a request: type and name. Of a type that is there twice the last one counts.
type Entity = BTreeMap<(usize, Str), Option<Str>>;

fn entity_of(entry: &RequestEntryData) -> Entity {
    let parts = entry.entity.iter().map(|part| {
        let known = TYPES.iter().position(|(name, _)| **name == *part.entity_type);
        let place = known.unwrap_or(TYPES.len());
        ((place, part.entity_type.clone()), part.entity_name.clone())
    });
    parts.collect()
}

pub(in crate::handlers) fn alter(call: Call, request: AlterClientQuotasRequest) -> Handled {
    Handled::pending(async move {
        let done = alter_all(&call, &request).await;
        let entries = done.into_iter().map(|(entity, changed)| {
            let (error_code, error_message) = code_and_message(changed);
            let parts = entity.into_iter().map(|((_, kind), name)| ResponseEntityData {
                entity_type: kind,
                entity_name: name,
                ..ResponseEntityData::default()
            });
            ResponseEntryData {
                error_code,
                error_message,
                entity: parts.collect(),
                ..ResponseEntryData::default()
            }
        });
        call.answer(&AlterClientQuotasResponse {
            entries: entries.collect(),
            ..AlterClientQuotasResponse::default()
        })
    })
}

/// Returns the last result for each entity, in the order of the request.
async fn alter_all(
    call: &Call,
    request: &AlterClientQuotasRequest,
) -> IndexMap<Entity, Result<(), Refusal>> {
    // An entity may be named twice, and the clients of a user share znodes. So the entries below one znode keep their order.
    let mut results = IndexMap::new();
    let mut by_znode: IndexMap<Vec<String>, Vec<&RequestEntryData>> = IndexMap::new();
    for entry in &request.entries {
        let entity = entity_of(entry);
        let path = path_of(&entity).unwrap_or_default();
        let znode = path.split('/').take(2).map(str::to_owned).collect();
        by_znode.entry(znode).or_default().push(entry);
        results.insert(entity, Err(unknown_server_error()));
    }

    let timer = StallTimer::new(&call.peer);
    let altered = join_each(by_znode.values(), |entries| {
        alter_in_order(call, &timer, entries, request.validate_only)
    })
    .await;
    results.extend(altered.into_iter().flatten());
    results
}

async fn alter_in_order(
    call: &Call,
    timer: &StallTimer,
    entries: &[&RequestEntryData],
    validate_only: bool,
) -> Vec<(Entity, Result<(), Refusal>)> {
    let mut results = Vec::with_capacity(entries.len());
    for entry in entries {
        let entity = entity_of(entry);
        let change = || alter_entity(call, &entity, &entry.ops, validate_only);
        let result = timer.repeat(change).await;
        results.push((entity, result));
    }
    results
}

/// Where ZooKeeper has it, below /config.
fn path_of(entity: &Entity) -> Result<String, Refusal> {
    if entity.is_empty() {
        return Err(invalid_request("Invalid empty client quota entity"));
    }

    let mut client = None;
    let mut user = None;
    let mut ip = None;
    for ((place, kind), name) in entity {
        let part = match place {
            0 => &mut client,
            1 => &mut user,
            2 => &mut ip,
            _ => {
                let why = format!("Unhandled client quota entity type: {kind}");
                return Err(invalid_request(why));
            }
        };

        if name.as_deref() == Some("") {
            return Err(invalid_request(format!("Empty {kind} not supported")));
        }
        *part = Some(encode_name(name.as_ref()));
    }

    match (user, client, ip) {
        (Some(user), Some(client), None) => Ok(format!("users/{user}/clients/{client}")),
        (Some(user), None, None) => Ok(format!("users/{user}")),
        (None, Some(client), None) => Ok(format!("clients/{client}")),
        (None, None, Some(ip)) => Ok(format!("ips/{ip}")),
        _ => Err(invalid_request(
            "Invalid quota entity combination, IP entity should not be used with user/client ID entity.",
        )),
    }
}

async fn alter_entity(
    call: &Call,
    entity: &Entity,
    ops: &[OpData],
    validate_only: bool,
) -> Result<(), Refusal> {
    let path = path_of(entity)?;
    let host = path.strip_prefix("ips/");
    if let Some(host) = host.filter(|host| *host != DEFAULT_ENTITY) {
        let found = tokio::net::lookup_host((host, 0)).await;
        if found.is_err() {
            return Err(invalid_request(format!("{host} is not a valid IP or resolvable host.")));
        }
    }

    let zk = &call.broker.zk;
    let read = zk.read_config(&path).await;
    let before = read.map_err(|e| topics::zk_refusal(&e))?;
    let mut config = before.clone();
    for op in ops {
        if op.remove {
            config.remove(&*op.key);
        } else if op.value <= 0.0 && call.broker.config().node.is_some() {
            // Kafka 3.9 accepts such a quota, and Kafka 4 does not.
            return Err(invalid_request(format!("Quota {} must be greater than 0", op.key)));
        } else {
            config.insert(op.key.to_string(), stored_value(&path, op)?);
        }
    }

    if validate_only {
        return Ok(());
    }

    let set = zk.set_quotas(&path, Some(&before), &config).await;
    set.map_err(|e| topics::zk_refusal(&e))
}

/// A value as ZooKeeper has it: bytes and connections are whole numbers.
fn stored_value(path: &str, op: &OpData) -> Result<String, Refusal> {
    const TOLERANCE: f64 = 1e-6;

    let key = &*op.key;
    let value = op.value;

    // users have credentials as well as limits
    let is_credential = Mechanism::by_name(key).is_some();
    if path.starts_with("users/") && is_credential {
        return Err(unknown_server_error());
    }
    if !is_limit(path, key) {
        return Err(invalid_request(format!("Invalid configuration key {key}")));
    }

    let (whole, what) = match key {
        CONNECTION_RATE => (i64::from((value + TOLERANCE) as i32), "INT"),
        "producer_byte_rate" | "consumer_byte_rate" => ((value + TOLERANCE) as i64, "LONG"),
        _ => return Ok(text::format_double(value)),
    };
    if (whole as f64 - value).abs() > TOLERANCE {
        return Err(invalid_request(format!("Configuration {key} must be a {what} value")));
    }
    Ok(whole.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(key: &str, value: f64) -> OpData {
        OpData { key: key.into(), value, ..OpData::default() }
    }

    #[test]
    fn values_are_written_as_java_writes_them() {
        let written = |path, key, number| {
            stored_value(path, &op(key, number)).map_err(|refusal| refusal.text().to_owned())
        };
        let ok = |text: &str| Ok(text.to_owned());
        assert_eq!(written("users/u", "producer_byte_rate", 1e7), ok("10000000"));
        assert_eq!(written("users/u", "request_percentage", 50.0), ok("50.0"));
        assert_eq!(written("ips/a", CONNECTION_RATE, 5.0), ok("5"));
        for (path, key, number, why) in [
            (
                "clients/c",
                "consumer_byte_rate",
                1.5,
                "Configuration consumer_byte_rate must be a LONG value",
            ),
            (
                "ips/a",
                CONNECTION_RATE,
                1e10,
                "Configuration connection_creation_rate must be a INT value",
            ),
            ("ips/a", "producer_byte_rate", 1.0, "Invalid configuration key producer_byte_rate"),
            ("users/u", "SCRAM-SHA-256", 1.0, ""),
        ] {
            assert_eq!(written(path, key, number), Err(why.to_owned()));
        }
    }

    #[test]
    fn an_entity_has_its_place_in_zookeeper() {
        let path = |parts: &[(&str, Option<&str>)]| {
            let parts = parts.iter().map(|(kind, name)| {
                proto::kafka::messages::alter_client_quotas::RequestEntityData {
                    entity_type: (*kind).into(),
                    entity_name: name.map(Str::from),
                    ..Default::default()
                }
            });
            let entry = RequestEntryData { entity: parts.collect(), ..RequestEntryData::default() };
            path_of(&entity_of(&entry)).map_err(|refusal| refusal.text().to_owned())
        };
        let both = path(&[("user", Some("a b")), ("client-id", None)]);
        assert_eq!(both.unwrap(), "users/a%20b/clients/<default>");
        assert_eq!(path(&[("ip", Some("10.0.0.1"))]).unwrap(), "ips/10.0.0.1");
        for wrong in
            [&[][..], &[("ip", None), ("user", None)], &[("user", Some(""))], &[("group", None)]]
        {
            assert!(path(wrong).is_err(), "{wrong:?}");
        }
    }
}
