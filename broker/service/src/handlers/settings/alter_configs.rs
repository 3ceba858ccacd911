//! AlterConfigs and IncrementalAlterConfigs of topics, groups and brokers: checked here, written to
//! /config, and in force when the notification comes round. Mirrors ZkAdminManager.alterConfigs
//! and incrementalAlterConfigs.

use std::collections::{BTreeMap, HashMap, HashSet};

use broker_common::config::def::{Key, Kind, Status, Update, Value};
use broker_common::config::{
    KafkaConfig, Settings, TopicConfig, TopicRefusal, effect, keys, stored, strip_listener_prefix,
};
use broker_common::extensions::Extension;
use broker_common::security;
use broker_common::zk::paths::DEFAULT_ENTITY;
use indexmap::IndexMap;
use proto::kafka::messages::{alter_configs as whole, incremental_alter_configs as steps};
use proto::kafka::{ErrorCode, Refusal, Str};

use super::describe_configs::{BROKER, BROKER_LOGGER, TOPIC, check_allowed};
use super::group_configs;
use super::reload_stores::reload_stores;
use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics::{self, code_and_message};
use crate::handlers::{Call, Handled};
use crate::loggers;

type Configs = BTreeMap<String, String>;

/// The change that is wanted of one resource.
struct Change<'a> {
    kind: i8,
    name: &'a str,
    steps: Vec<Step<'a>>,
    /// the steps are all that is to be left
    replaces: bool,
    validate_only: bool,
}

/// A configuration that is checked, and ready to be stored.
struct Replacement {
    /// the path below /config
    entity: String,
    /// the stored configuration that the steps were applied to
    before: Option<Configs>,
    configs: Configs,
}

struct Step<'a> {
    name: &'a str,
    operation: Operation,
    value: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Set,
    Delete,
    Append,
    Subtract,
    Unknown(i8),
}

impl Operation {
    fn from_code(number: i8) -> Self {
        match number {
            0 => Self::Set,
            1 => Self::Delete,
            2 => Self::Append,
            3 => Self::Subtract,
            other => Self::Unknown(other),
        }
    }
}

pub(in crate::handlers) fn handle(call: Call, request: whole::AlterConfigsRequest) -> Handled {
    Handled::pending(async move {
        let changes = request
            .resources
            .iter()
            .map(|resource| parse_full_change(resource, request.validate_only));
        let done = alter_all(&call, changes.collect()).await;
        let mut response = whole::AlterConfigsResponse::default();
        for (resource, done) in request.resources.iter().zip(done) {
            let (error_code, error_message) = code_and_message(done);
            response.responses.push(whole::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..Default::default()
            });
        }
        call.answer(&response)
    })
}

/// The last value of a repeated name wins, as in Kafka 2.7: clients send the result of DescribeConfigs, followed by their
/// changes. (Kafka 3.9 refuses that.)
fn parse_full_change(resource: &whole::AlterConfigsResource, validate_only: bool) -> Change<'_> {
    let mut steps = IndexMap::with_capacity(resource.configs.len());
    for config in &resource.configs {
        let step =
            Step { name: &config.name, operation: Operation::Set, value: config.value.as_deref() };
        steps.insert(step.name, step);
    }

    Change {
        kind: resource.resource_type,
        name: &resource.resource_name,
        steps: steps.into_values().collect(),
        replaces: true,
        validate_only,
    }
}

pub(in crate::handlers) fn handle_incremental(
    call: Call,
    request: steps::IncrementalAlterConfigsRequest,
) -> Handled {
    Handled::pending(async move {
        let changes = request
            .resources
            .iter()
            .map(|resource| parse_incremental_change(resource, request.validate_only));
        let done = alter_all(&call, changes.collect()).await;
        let mut response = steps::IncrementalAlterConfigsResponse::default();
        if Extension::ConfigNotes.read(&request.unknown_tags).is_some() {
            let accepted = request.resources.iter().zip(&done).filter(|(_, done)| done.is_ok());
            let notes: Vec<String> = accepted.flat_map(|(one, _)| effect_notes(one)).collect();
            response.unknown_tags = Extension::ConfigNotes.to_tags(&notes);
        }

        for (resource, done) in request.resources.iter().zip(done) {
            let (error_code, error_message) = code_and_message(done);
            response.responses.push(steps::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..Default::default()
            });
        }
        call.answer(&response)
    })
}

fn effect_notes(resource: &steps::AlterConfigsResource) -> impl Iterator<Item = String> {
    resource.configs.iter().filter_map(|config| {
        let is_set = Operation::from_code(config.config_operation) != Operation::Delete;
        match resource.resource_type {
            BROKER if effect::is_read_at_start(&config.name) => {
                Some(format!("{} applies from the broker's next start on", config.name))
            }
            BROKER if is_set => effect::describe_idle_broker_key(&config.name),
            TOPIC if is_set => effect::describe_idle_topic_key(&config.name),
            _ => None,
        }
    })
}

fn parse_incremental_change(
    resource: &steps::AlterConfigsResource,
    validate_only: bool,
) -> Change<'_> {
    let mut steps = Vec::with_capacity(resource.configs.len());
    for config in &resource.configs {
        steps.push(Step {
            name: &config.name,
            operation: Operation::from_code(config.config_operation),
            value: config.value.as_deref(),
        });
    }

    Change {
        kind: resource.resource_type,
        name: &resource.resource_name,
        steps,
        replaces: false,
        validate_only,
    }
}

pub(in crate::handlers) fn invalid_request(why: impl Into<Str>) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, why)
}

/// Changes the resources side by side. Those that are named twice are refused.
async fn alter_all(call: &Call, changes: Vec<Change<'_>>) -> Vec<Result<(), Refusal>> {
    let mut count: HashMap<(i8, &str), usize> = HashMap::new();
    for change in &changes {
        *count.entry((change.kind, change.name)).or_default() += 1;
    }

    let timer = &StallTimer::new(&call.peer);
    let count = &count;
    join_each(changes.iter(), |change| async move {
        if count[&(change.kind, change.name)] > 1 {
            return Err(invalid_request("Each resource must appear at most once."));
        }
        timer.repeat(|| alter(call, change)).await
    })
    .await
}

async fn alter(call: &Call, change: &Change<'_>) -> Result<(), Refusal> {
    let mut names = HashSet::new();
    if !change.steps.iter().all(|step| names.insert(step.name)) {
        return Err(invalid_request("Error due to duplicate config keys"));
    }

    let needs = |step: &&Step| step.operation != Operation::Delete && step.value.is_none();
    let null: Vec<&str> = change.steps.iter().filter(needs).map(|s| s.name).collect();
    if !null.is_empty() {
        let why = format!("Null value not supported for : {}", null.join(", "));
        return Err(invalid_request(why));
    }

    let operation = security::Operation::AlterConfigs;
    // The levels of loggers are no metadata, so the voters do not judge them.
    if change.kind != BROKER_LOGGER || call.broker.access.acls.is_some() {
        check_allowed(call, operation, change.kind, change.name)?;
    }
    let Replacement { entity, before, configs } = match change.kind {
        TOPIC => new_topic_config(call, change).await?,
        BROKER => new_broker_config(call, change).await?,
        BROKER_LOGGER => return change_loggers(call, change),
        other if group_configs::is_group(call, other) => return change_group(call, change).await,
        other => return Err(invalid_request(format!("Unknown resource type {other}"))),
    };

    if change.validate_only {
        return Ok(());
    }

    let set = call.broker.zk.set_config(&entity, before.as_ref(), &configs).await;
    set.map_err(|e| topics::zk_refusal(&e))
}

async fn change_group(call: &Call, change: &Change<'_>) -> Result<(), Refusal> {
    let entity = group_configs::entity(change.name)?;
    let before = read_basis(call, change, &entity).await?;
    let mut configs = before.clone().unwrap_or_default();
    apply(&change.steps, &mut configs, keys::group_key)?;
    group_configs::store(call, &entity, before.as_ref(), &configs, change.validate_only).await
}

async fn new_topic_config(call: &Call, change: &Change<'_>) -> Result<Replacement, Refusal> {
    if change.name.is_empty() {
        return Err(invalid_request("Default topic resources are not allowed."));
    }

    let known = call.broker.metadata.load().topic(change.name).is_some();
    let entity = format!("topics/{}", change.name);
    let before = if known { read_basis(call, change, &entity).await? } else { None };
    let mut configs = before.clone().unwrap_or_default();
    let key = |name: &str| keys::topic_key(name).map(|topic| &topic.key);
    apply(&change.steps, &mut configs, key)?;
    if !known {
        let why = format!("The topic '{}' does not exist.", change.name);
        return Err(Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
    }

    TopicConfig::validate(&configs).map_err(|refusal| {
        let why = match refusal {
            TopicRefusal::Whole(why) => why,
            TopicRefusal::Value(why) => format!(
                "Invalid config value for resource ConfigResource(type=TOPIC, name='{}'): {why}",
                change.name
            ),
        };
        Refusal::new(ErrorCode::INVALID_CONFIG, why)
    })?;
    Ok(Replacement { entity, before, configs })
}

async fn new_broker_config(call: &Call, change: &Change<'_>) -> Result<Replacement, Refusal> {
    let entity = match change.name {
        "" => DEFAULT_ENTITY,
        name => {
            check_node(call, name)?;
            name
        }
    };

    let entity = format!("brokers/{entity}");
    let before = read_basis(call, change, &entity).await?;
    let mut configs = before.clone().unwrap_or_default();
    configs.retain(|name, _| !stored::is_ignored(name));
    apply(&change.steps, &mut configs, keys::broker_key)?;
    check_dynamic(call, change.name.is_empty(), &configs)?;
    reload_stores(call, change.name, change.steps.iter().map(|step| step.name).collect()).await?;

    let config = call.broker.config();
    for step in change.steps.iter().filter(|s| stored::is_password(s.name)) {
        if let Some(text) = configs.get_mut(step.name) {
            let encrypted = config.settings.encrypt(step.name, text);
            *text = encrypted
                .map_err(|why| Refusal::new(ErrorCode::INVALID_CONFIG, why.to_string()))?;
        }
    }
    Ok(Replacement { entity, before, configs })
}

/// Levels of loggers (KIP-412), which last until the broker ends. All steps or none.
fn change_loggers(call: &Call, change: &Change<'_>) -> Result<(), Refusal> {
    if change.replaces {
        return Err(invalid_request(
            "Unknown resource type 8. AlterConfigs does not change loggers: use IncrementalAlterConfigs.",
        ));
    }

    check_node(call, change.name).map_err(|refused| match change.name.parse::<i32>() {
        // Apache's text has the id of this broker twice.
        Ok(asked) => invalid_request(format!(
            "Unexpected node id. Expected {0}, but received {0}. The request names broker {asked}.",
            call.broker.id
        )),
        Err(_) => refused,
    })?;

    let known = loggers::logger_levels(&proto_runtime::logging::levels());
    let not_allowed = |what: &str| {
        Err(invalid_request(format!(
            "{what} is not allowed for the BROKER_LOGGER resource. A logger has one level: use SET or DELETE."
        )))
    };

    let mut levels = Vec::with_capacity(change.steps.len());
    for step in &change.steps {
        let name = step.name;
        let value = step.value.unwrap_or_default();
        let wrong = |why: String| Err(Refusal::new(ErrorCode::INVALID_CONFIG, why));
        if matches!(step.operation, Operation::Set | Operation::Delete) && !known.contains_key(name)
        {
            return wrong(format!("Logger {name} does not exist!"));
        }

        levels.push(match step.operation {
            Operation::Set => match loggers::parse_level(value) {
                Some(level) => Some(level),
                None => {
                    return wrong(format!(
                        "Cannot set the log level of {name} to {value} as it is not a supported log level. \
                         Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN"
                    ));
                }
            },
            Operation::Delete if name == loggers::ROOT => {
                return Err(invalid_request("Removing the log level of the root logger is not allowed"));
            }
            Operation::Delete => None,
            Operation::Append => return not_allowed("APPEND operation"),
            Operation::Subtract => return not_allowed("SUBTRACT operation"),
            Operation::Unknown(number) => return not_allowed(&format!("Unknown operation type {number}")),
        });
    }

    if !change.validate_only {
        for (step, level) in change.steps.iter().zip(levels) {
            loggers::set(step.name, level);
        }
    }
    Ok(())
}

/// Returns the stored configuration, unless the change replaces all of it.
async fn read_basis(
    call: &Call,
    change: &Change<'_>,
    entity: &str,
) -> Result<Option<Configs>, Refusal> {
    if change.replaces {
        return Ok(None);
    }
    let read = call.broker.zk.read_config(entity).await;
    read.map(Some).map_err(|e| topics::zk_refusal(&e))
}

/// Only a broker itself knows what it can change.
fn check_node(call: &Call, name: &str) -> Result<(), Refusal> {
    match name.parse::<i32>() {
        Ok(id) if id == call.broker.id => Ok(()),
        Ok(_) => Err(invalid_request(format!(
            "Unexpected broker id, expected {}, but received {name}",
            call.broker.id
        ))),
        Err(_) => Err(invalid_request(format!("Node id must be an integer, but it is: {name}"))),
    }
}

fn apply(
    steps: &[Step],
    configs: &mut Configs,
    key: impl Fn(&str) -> Option<&'static Key>,
) -> Result<(), Refusal> {
    for step in steps {
        let value = step.value.unwrap_or_default();
        match step.operation {
            Operation::Set => {
                configs.insert(step.name.to_owned(), value.to_owned());
            }
            Operation::Delete => {
                configs.remove(step.name);
            }
            Operation::Append | Operation::Subtract => {
                let list =
                    apply_list_operation(step, value, configs.get(step.name), key(step.name))?;
                configs.insert(step.name.to_owned(), list);
            }
            Operation::Unknown(number) => {
                return Err(invalid_request(format!("Unknown operations type {number}")));
            }
        }
    }
    Ok(())
}

/// A list with more or fewer elements; the stored one, or the key's default.
fn apply_list_operation(
    step: &Step,
    value: &str,
    now: Option<&String>,
    key: Option<&Key>,
) -> Result<String, Refusal> {
    let adds = step.operation == Operation::Append;
    let Some(key) = key else {
        let why = format!("Unknown config name: {}", step.name);
        return Err(Refusal::new(ErrorCode::INVALID_CONFIG, why));
    };

    if key.kind != Kind::List {
        let what = if adds { "append" } else { "subtract" };
        let name = step.name;
        let why = format!("Config value {what} is not allowed for config key: {name}");
        return Err(Refusal::new(ErrorCode::INVALID_CONFIG, why));
    }

    let now = now.map(String::as_str).or(key.default).unwrap_or_default();
    let mut list: Vec<&str> = now.split(',').filter(|item| !item.is_empty()).collect();
    let items: Vec<&str> = value.split(',').collect();
    if adds {
        let had = list.clone();
        list.extend(items.iter().filter(|item| !had.contains(item)));
    } else {
        for item in items {
            if let Some(at) = list.iter().position(|one| *one == item) {
                list.remove(at);
            }
        }
    }
    Ok(list.join(","))
}

/// Refuses keys that cannot change while a broker runs, and values that contradict others.
fn check_dynamic(call: &Call, default: bool, configs: &Configs) -> Result<(), Refusal> {
    let config = call.broker.config();
    let settings = &config.settings;
    let names = |wrong: &dyn Fn(&Key) -> bool| {
        let names = configs.keys().filter(|name| keys::broker_key(name).is_some_and(wrong));
        names.map(String::as_str).collect::<Vec<_>>().join(", ")
    };

    // as Scala prints what it found
    let set = |names: String| if names.is_empty() { names } else { format!("Set({names})") };
    let refuse = |why: &str, names: String| {
        if names.is_empty() { Ok(()) } else { Err(invalid_request(format!("{why}: {names}"))) }
    };
    let fixed = |key: &Key| matches!(key.update, Update::ReadOnly | Update::Topic);
    refuse("Cannot update these configs dynamically", set(names(&fixed)))?;

    let of_listeners = |key: &Key| stored::needs_listener(key.name);
    refuse(
        "These security configs can be dynamically updated only per-listener using the listener prefix",
        set(names(&of_listeners)).replace("Set(", "HashSet("),
    )?;

    for (name, text) in configs {
        let bare = base_key(name);
        if let Some(why) = keys::broker_key(bare).and_then(|key| key.invalid_value_message(text)) {
            return Err(invalid_request(if bare == name {
                why
            } else {
                // Java finds out when it tries the configuration as a whole.
                format!(
                    "Invalid value org.apache.kafka.common.config.ConfigException: {why} for configuration \
                     Invalid dynamic configuration"
                )
            }));
        }
    }

    if default {
        let of_one_broker = |name: &&String| match base_key(name) {
            bare if bare == name.as_str() => {
                keys::broker_key(bare).is_some_and(|key| key.update == Update::PerBroker)
            }
            bare => !OF_ALL_BROKERS.contains(&bare),
        };
        let names: Vec<&str> = configs.keys().filter(of_one_broker).map(String::as_str).collect();
        refuse(
            "Cannot update these configs at default cluster level, broker id must be specified",
            set(names.join(", ")),
        )?;
    }

    check_served(settings, default, configs)?;
    let next = if default {
        settings.with_dynamic(configs.clone(), settings.dynamic_broker().clone())
    } else {
        settings.with_dynamic(settings.dynamic_default().clone(), configs.clone())
    };
    check_pools(settings, &next)?;

    let next = KafkaConfig::new(next).map_err(|e| invalid_request(e.to_string()))?;
    for point in &config.listeners {
        let mut same = next.listeners.iter().filter(|new| new.name == point.name);
        if same.any(|new| new.protocol != point.protocol) {
            return Err(invalid_request(format!(
                "Security protocol cannot be updated for existing listener {}",
                point.name
            )));
        }
    }
    check_addresses(&config, &next)
}

/// Refuses a change of the addresses, also by the deletion of a key. A broker binds and registers them only at its start.
fn check_addresses(now: &KafkaConfig, next: &KafkaConfig) -> Result<(), Refusal> {
    for (name, old, new) in [
        ("listeners", &now.listeners, &next.listeners),
        ("advertised.listeners", &now.advertised_listeners, &next.advertised_listeners),
    ] {
        if old.len() != new.len() || !old.iter().all(|point| new.contains(point)) {
            let is_stored = now.settings.dynamic_broker().contains_key(name);
            let why = stored::NeedsRestart { name: name.to_owned(), is_stored };
            return Err(invalid_request(why.to_string()));
        }
    }
    Ok(())
}

/// Keys that `listener.name.NAME.` may precede at the level of all brokers.
const OF_ALL_BROKERS: [&str; 3] =
    ["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// The key without the listener that it is for.
fn base_key(name: &str) -> &str {
    strip_listener_prefix(name).unwrap_or(name)
}

/// Refuses values that ask for a protection which this broker does not have.
fn check_served(settings: &Settings, default: bool, configs: &Configs) -> Result<(), Refusal> {
    let before = if default { settings.dynamic_default() } else { settings.dynamic_broker() };
    let in_force = settings.stored_names().into_iter();
    let in_force = in_force.filter(|name| stored::is_protection(name));
    for name in in_force.filter(|name| !default && before.contains_key(*name)) {
        if !configs.contains_key(name) {
            let deleted = settings.check_protection_change(name, None);
            deleted.map_err(|why| invalid_request(why.to_string()))?;
        }
    }

    for (name, value) in configs {
        // what a Java broker has left there may stay
        if before.get(name) == Some(value) {
            continue;
        }

        let key = keys::broker_key(base_key(name));
        if stored::is_password(name)
            || key.is_some_and(|key| key.status == Status::Protection && !key.is_tuning_number())
        {
            // Java reads changed files when it gets the values that it has
            let changed = settings.check_protection_change(name, Some(value));
            changed.map_err(|why| invalid_request(why.to_string()))?;
        }

        let Some(key) = key else {
            continue;
        };
        if key.default == Some(value.as_str()) || value.is_empty() || key.is_tuning_number() {
            continue;
        }
        if let (Status::JavaClass, Some(note)) = (key.status, key.status.no_effect_reason()) {
            return Err(invalid_request(format!("{name} cannot be set: it {note}")));
        }
    }
    Ok(())
}

/// The pools of threads that change by half at most, and to the double at most
/// (DynamicThreadPool.validateReconfiguration, LogCleaner.validateReconfiguration).
fn check_pools(now: &Settings, next: &Settings) -> Result<(), Refusal> {
    const POOLS: [&str; 5] = [
        "num.io.threads",
        "num.network.threads",
        "num.replica.fetchers",
        "num.recovery.threads.per.data.dir",
        "background.threads",
    ];
    const CLEANER: &str = "log.cleaner.threads";

    for name in POOLS.into_iter().chain([CLEANER]) {
        let number = |settings: &Settings| {
            let value = settings.value(keys::broker_key(name)?).ok()??;
            match value {
                Value::Number(number) => Some(number),
                _ => None,
            }
        };

        let (Some(old), Some(new)) = (number(now), number(next)) else {
            continue;
        };

        let problem = match name {
            CLEANER if new < 1 && new != old => {
                "Log cleaner threads should be at least 1".to_owned()
            }
            CLEANER if new < old / 2 => format!(
                "Log cleaner threads cannot be reduced to less than half the current value {old}"
            ),
            CLEANER if new > old.saturating_mul(2) => format!(
                "Log cleaner threads cannot be increased to more than double the current value {old}"
            ),
            CLEANER => continue,
            _ => {
                let bound = if new < old / 2 {
                    "be at least half"
                } else if new > old.saturating_mul(2) {
                    "not be greater than double"
                } else {
                    continue;
                };
                format!(
                    "Dynamic thread count update validation failed for {name}={new}, value should {bound} the current value {old}"
                )
            }
        };

        // as Java, which puts its own text in the place of the key, and the cause in that of the value
        return Err(invalid_request(format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {problem} for configuration Invalid dynamic configuration"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    #[test]
    fn the_last_value_of_a_whole_configuration_counts() {
        let config = |name: &str, value: &str| whole::AlterableConfig {
            name: name.into(),
            value: Some(value.into()),
            ..Default::default()
        };
        let resource = whole::AlterConfigsResource {
            configs: vec![config("a", "1"), config("b", "2"), config("a", "3")],
            ..Default::default()
        };
        let change = parse_full_change(&resource, false);
        let steps: Vec<_> = change.steps.iter().map(|s| (s.name, s.value)).collect();
        assert_eq!(steps, [("a", Some("3")), ("b", Some("2"))]);
    }

    #[test]
    fn unsupported_safety_keys_are_refused_and_limits_accepted() {
        let file = Properties::parse("server.properties", b"zookeeper.connect=a").unwrap();
        let settings = Settings::new(file, &[]).unwrap();
        let set = |name: &str, value: &str| {
            let configs = Configs::from([(name.to_owned(), value.to_owned())]);
            check_served(&settings, false, &configs).map_err(|refusal| refusal.code)
        };
        assert_eq!(set("sasl.kerberos.min.time.before.relogin", "58000"), Ok(()));
        assert_eq!(set("ssl.client.auth", "none"), Ok(()));
        assert_eq!(set("ssl.client.auth", "required"), Err(ErrorCode::INVALID_REQUEST));
    }
}
