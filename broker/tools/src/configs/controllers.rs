//! `kafka-configs --bootstrap-controller --describe`: prints the settings that the quorum stores for topics and brokers.

use broker_common::config::{REPLICATION_RATES, keys, strip_listener_prefix};
use broker_common::zk::{access, paths, settings};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::controllers::{self, Controllers, NEEDS_BROKER};
use proto_security::secrets::{is_secret, shown_value};

use super::options::{Entities, Kind, Options};
use super::{End, print_heading};

pub(super) async fn execute(
    servers: &str,
    options: &Options,
    entities: &Entities,
) -> Result<(), End> {
    let kind = entities.kind();
    if options.alter || options.all || !matches!(kind, Kind::Topic | Kind::Broker) {
        return Err(End::Refused(NEEDS_BROKER.to_owned()));
    }

    let question = async |quorum: &Controllers| {
        let mut names = entities.names.clone();
        if names.is_empty() {
            names = list_names(quorum, kind).await?;
        }
        for name in names {
            describe(quorum, kind, &name).await?;
        }
        Ok(())
    };
    Ok(controllers::ask(servers, options.command_config.as_deref(), question).await?)
}

/// The empty name stands for the defaults of all brokers.
async fn list_names(quorum: &Controllers, kind: Kind) -> Result<Vec<String>, Failure> {
    if kind == Kind::Topic {
        let mut names = access::children(&quorum.client, paths::TOPICS, false).await?;
        names.sort();
        return Ok(names);
    }
    let ids = quorum.read_brokers().await?.into_keys().map(|id| id.to_string());
    Ok(ids.chain([String::new()]).collect())
}

async fn describe(quorum: &Controllers, kind: Kind, name: &str) -> Result<(), Failure> {
    let (znode, source) = match (kind, name) {
        (Kind::Topic, _) => (name, "DYNAMIC_TOPIC_CONFIG"),
        (_, "") => (paths::DEFAULT_ENTITY, "DYNAMIC_DEFAULT_BROKER_CONFIG"),
        _ => (name, "DYNAMIC_BROKER_CONFIG"),
    };
    let entity = format!("{kind}/{znode}");
    let stored = settings::read(&quorum.client, &entity).await?;
    let stored = stored.map_err(|why| Failure(format!("/config/{entity} {why}")))?;

    print_heading(kind, name, "Dynamic");
    for (key, value) in stored {
        // As on a broker, an unknown key may be a password.
        let is_sensitive = is_secret(&key) || !is_known(&key);
        let value = if is_sensitive { "null".to_owned() } else { shown_value(&key, &value) };
        println!("  {key}={value} sensitive={is_sensitive} synonyms={{{source}:{key}={value}}}");
    }
    Ok(())
}

fn is_known(key: &str) -> bool {
    keys::topic_key(key).is_some()
        || keys::broker_key(strip_listener_prefix(key).unwrap_or(key)).is_some()
        || REPLICATION_RATES.contains(&key)
}
