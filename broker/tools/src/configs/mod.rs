//! `kafka-configs`: shows and changes the configurations of topics, groups, brokers and their loggers, the quotas of users,
//! clients and addresses, and the passwords of users (Java: `ConfigCommand` of 2.7 and 3.9).
#![allow(clippy::disallowed_methods, reason = "reads the file that the user names")]

mod controllers;
pub(crate) mod credentials;
pub(super) mod options;
mod quotas;
mod zk_quotas;
mod zookeeper;

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::configs::{alter_config, describe_config};
use kafka_record_tools::shared::listing::{fetch_all_topics, list_all_groups};
use kafka_record_tools::shared::options::{
    AdminClient, Tool, on_standard_error, parse, split_list,
};
use proto::java::properties::Properties;
use proto::java::text::trim;
use proto::kafka::Str;
use proto::kafka::messages::describe_configs::DescribeConfigsResourceResult;
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::admin::Resource;
use proto_security::secrets::{is_secret, mentions_secret, shown_arguments};

pub(super) use self::options::Options;
use self::options::{Entities, Kind};

const ABOUT: &str = "This tool helps to manipulate and describe entity config for a topic, client, user, broker or ip";

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

const API_TIMEOUT: Duration = Duration::from_mins(1);

/// Keys to set and keys to delete.
#[derive(Debug, Default)]
struct Changes {
    added: BTreeMap<String, String>,
    deleted: Vec<String>,
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let shown = shown_arguments(&args);
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let entities = match options.check() {
        Ok(entities) => entities,
        Err(why) => return on_standard_error(&why),
    };

    let changes = match parse_changes(&options) {
        Ok(changes) => changes,
        Err(failure) => return on_standard_error(&failure.0),
    };
    match execute(&options, &entities, changes).await {
        Ok(()) => 0,
        Err(End::Refused(why)) => on_standard_error(&why),
        Err(End::Failed(failure)) => on_standard_error(&format!(
            "Error while executing config command with args '{shown}'\n{failure}"
        )),
    }
}

/// Why a command comes to nothing: it makes no sense, or a server does not do it.
enum End {
    Refused(String),
    Failed(Failure),
}

impl<E: Into<Failure>> From<E> for End {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

async fn execute(options: &Options, entities: &Entities, changes: Changes) -> Result<(), End> {
    if let Some(servers) = &options.bootstrap_controller {
        return controllers::execute(servers, options, entities).await;
    }
    if let Some(hosts) = &options.zookeeper {
        println!(
            "Warning: --zookeeper is deprecated and will be removed in a future version of Kafka."
        );
        println!("Use --bootstrap-server instead to specify a broker to connect to.");
        let tls_file = options.zk_tls_config_file.as_deref();
        return zookeeper::execute(hosts, tls_file, options.alter, entities, changes).await;
    }

    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), API_TIMEOUT)?;
    let cluster = client.connect().await?;
    let kind = entities.kind();
    let resource = match kind {
        Kind::Topic => Resource::Topic,
        Kind::Group => Resource::Group,
        Kind::Broker => Resource::Broker,
        Kind::BrokerLogger => Resource::BrokerLogger,
        Kind::User | Kind::Client | Kind::Ip if options.alter => {
            quotas::alter(&cluster, entities, changes).await?;
            print_completed(entities);
            return Ok(());
        }
        Kind::User | Kind::Client | Kind::Ip => {
            return quotas::describe(&cluster, entities).await;
        }
        Kind::ClientMetrics => {
            return Err(End::Refused("client-metrics are there in KRaft mode only".into()));
        }
    };

    if options.alter {
        alter(&cluster, resource, &entities.names[0], changes).await?;
        print_completed(entities);
        return Ok(());
    }

    let names = match entities.names.first() {
        Some(name) => vec![name.clone()],
        None => list_entities(&cluster, kind).await?,
    };
    for name in names {
        print_heading(kind, &name, if options.all { "All" } else { "Dynamic" });
        let configs = describe_config(&cluster, resource, &name).await?;
        for config in configs.iter().filter(|c| options.all || is_own(c, resource, &name)) {
            println!("  {}", format_config(config));
        }
    }
    Ok(())
}

fn print_heading(kind: Kind, name: &str, which: &str) {
    let whose = kind.to_string();
    match name {
        "" => println!("Default configs for {whose} in the cluster are:"),
        name => println!("{which} configs for {} {name} are:", whose.trim_end_matches('s')),
    }
}

fn print_completed(entities: &Entities) {
    let kind = entities.kind().to_string();
    match entities.names.first().map(String::as_str) {
        None | Some("") => println!("Completed updating default config for {kind} in the cluster."),
        Some(name) => {
            println!("Completed updating config for {} {name}.", kind.trim_end_matches('s'))
        }
    }
}

async fn list_entities(cluster: &Cluster, kind: Kind) -> Result<Vec<String>, Failure> {
    if kind == Kind::Topic {
        let topics = fetch_all_topics(cluster).await?.topics.into_iter();
        let mut names: Vec<String> = topics.filter_map(|t| Some(t.name?.to_string())).collect();
        names.sort();
        return Ok(names);
    }

    if kind == Kind::Group {
        let groups = list_all_groups(cluster, &[], &[]).await?.into_iter();
        return Ok(groups.map(|group| group.group_id.to_string()).collect());
    }

    let ids = cluster.brokers().into_iter().map(|broker| broker.node_id.to_string());
    Ok(ids.chain([String::new()]).collect())
}

/// Java: `ConfigEntry.ConfigSource`, by its number.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

fn source_name(number: i8) -> &'static str {
    let number = usize::try_from(number).unwrap_or(0);
    SOURCES.get(number).copied().unwrap_or("UNKNOWN")
}

/// Whether it was set for this entity itself.
fn is_own(config: &DescribeConfigsResourceResult, resource: Resource, name: &str) -> bool {
    let source = source_name(config.config_source);
    match resource {
        Resource::Topic => source == "DYNAMIC_TOPIC_CONFIG",
        Resource::Broker if name.is_empty() => source == "DYNAMIC_DEFAULT_BROKER_CONFIG",
        Resource::Broker => source == "DYNAMIC_BROKER_CONFIG",
        Resource::Group => source == "DYNAMIC_GROUP_CONFIG",
        Resource::BrokerLogger => true,
    }
}

fn format_config(config: &DescribeConfigsResourceResult) -> String {
    let value = |value: &Option<Str>| value.as_deref().unwrap_or("null").to_owned();
    let synonyms = config.synonyms.iter().map(|synonym| {
        let name = &synonym.name;
        let value = value(&synonym.value);
        format!("{}:{name}={value}", source_name(synonym.source))
    });
    let synonyms: Vec<String> = synonyms.collect();
    format!(
        "{}={} sensitive={} synonyms={{{}}}",
        config.name,
        value(&config.value),
        config.is_sensitive,
        synonyms.join(", ")
    )
}

async fn alter(
    cluster: &Cluster,
    resource: Resource,
    name: &str,
    changes: Changes,
) -> Result<(), End> {
    let Changes { added, deleted } = changes;
    let known = describe_config(cluster, resource, name).await?;
    let known = known.iter().filter(|config| is_own(config, resource, name));
    let known: Vec<&str> = known.map(|config| &*config.name).collect();
    let is_unknown = |key: &&str| !known.contains(key);
    let (what, concerned): (_, Vec<&str>) = match resource {
        Resource::BrokerLogger => {
            let all = deleted.iter().chain(added.keys());
            ("broker logger", all.map(String::as_str).collect())
        }
        _ => ("config", deleted.iter().map(String::as_str).collect()),
    };

    let unknown: Vec<&str> = concerned.into_iter().filter(is_unknown).collect();
    if !unknown.is_empty() {
        return Err(End::Refused(format!("Invalid {what}(s): {}", unknown.join(","))));
    }

    let added = added.into_iter().map(|(key, value)| (key, Some(value)));
    let deleted = deleted.into_iter().map(|key| (key, None));
    for note in alter_config(cluster, resource, name, added.chain(deleted)).await? {
        eprintln!("Warning: {}.", proto::escape::line(&note));
    }
    Ok(())
}

fn parse_changes(options: &Options) -> Result<Changes, Failure> {
    let mut changes = Changes::default();
    if let Some(path) = &options.add_config_file {
        let text = std::fs::read(path).map_err(|e| Failure::new(format!("{path}: {e}")))?;
        let read = Properties::parse(path, &text).map_err(|e| Failure::new(e.to_string()))?;
        let pairs = read.iter().map(|p| (p.key.clone(), p.value.clone()));
        changes.added.extend(pairs);
    }

    if let Some(text) = &options.add_config {
        changes.added.extend(parse_pairs(text)?);
    }

    let deleted = options.delete_config.iter().flat_map(|keys| split_list(keys));
    changes.deleted = deleted.map(str::to_owned).collect();
    Ok(changes)
}

/// `k1=v1,k2=[v1,v2]`: commas and equals signs between brackets belong to the value.
fn parse_pairs(text: &str) -> Result<Vec<(String, String)>, Failure> {
    let mut depth = 0;
    let items = text.split(|c| {
        match c {
            '[' => depth += 1,
            ']' => depth -= 1,
            _ => {}
        }
        c == ',' && depth <= 0
    });

    let pair = |item: &str| {
        let (key, value) = item.split_once('=')?;
        let is_plain = value.contains('[') || !value.contains('=');
        let value = value.replace(['[', ']'], "").trim().to_owned();
        is_plain.then(|| (key.trim().to_owned(), value))
    };

    let mut pairs: Vec<(String, String)> = Vec::new();
    for item in items.map(trim).filter(|item| !item.is_empty()) {
        if let Some(pair) = pair(item) {
            pairs.push(pair);
            continue;
        }

        let advice = match pairs.last() {
            Some((key, _)) if is_secret(key) => {
                format!(" A value with commas or equals signs needs brackets: {key}=[...]")
            }
            Some((key, value)) if !item.contains('=') && !mentions_secret(item) => {
                format!(" A value with commas needs brackets: {key}=[{value},{item}]")
            }
            _ => String::new(),
        };
        return Err(Failure(format!(
            "requirement failed: Invalid entity config: all configs to be added must be in the format \"key=val\".{advice}"
        )));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_keep_a_value_together() {
        let read = parse_pairs("a=1, b = [2,3],c=").unwrap();
        let read: Vec<(&str, &str)> = read.iter().map(|(k, v)| (&**k, &**v)).collect();
        assert_eq!(read, [("a", "1"), ("b", "2,3"), ("c", "")]);
        assert_eq!(parse_pairs("a=1,").unwrap().len(), 1);
        let why = parse_pairs("cleanup.policy=compact,delete").unwrap_err().0;
        assert!(why.ends_with("cleanup.policy=[compact,delete]"), "{why}");
        for wrong in ["a", "a=1,b", "a=1=2"] {
            assert!(parse_pairs(wrong).is_err(), "{wrong}");
        }
    }
}
