//! The stored settings of topics and brokers. They decide which records are deleted, so a znode that cannot be read means
//! "unknown". Apache's broker takes it for "no settings".

use std::borrow::Cow;
use std::collections::BTreeMap;

use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};

use super::{access, json, paths};
use crate::names::is_internal;

type Config = BTreeMap<String, String>;

/// The settings of an entity, or the reason why they are unknown.
pub type Stored = Result<Config, Unknown>;

/// Reason why settings are unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unknown {
    #[error("does not have the form {{\"version\":1,\"config\":{{\"KEY\":\"VALUE\"}}}}")]
    Malformed,
    /// Apache's brokers and tools create this znode before the topic.
    #[error("is missing")]
    Missing,
    #[error("may not be read by this broker")]
    Refused,
    #[error("belongs to no topic")]
    NoTopic,
    #[error("has not been read yet")]
    NotRead,
}

/// Reads the settings of `topics/NAME` or `brokers/NAME`. A broker without a znode has no settings.
pub async fn read(client: &ZkClient, entity: &str) -> Result<Stored, Error> {
    let path = format!("/config/{entity}");
    let mut node = access::get(client, &path, false).await;
    if let (Ok(None), Some(topic)) = (&node, entity.strip_prefix("topics/")) {
        let topic = paths::topic(topic);
        match access::retry(|| client.exists(&topic, false)).await {
            Ok(None) => return Ok(Err(Unknown::NoTopic)),
            Err(error) if error.code() != Some(ErrorCode::NoAuth) => return Err(error),
            _ => {}
        }
        // the topic may have been created between the two reads
        node = access::get(client, &path, false).await;
        if matches!(node, Ok(None)) {
            return Ok(Err(Unknown::Missing));
        }
    }

    match node {
        Ok(Some((data, _))) => Ok(json::try_decode_config(&data).ok_or(Unknown::Malformed)),
        Ok(None) => Ok(Ok(Config::new())),
        Err(error) if error.code() == Some(ErrorCode::NoAuth) => Ok(Err(Unknown::Refused)),
        Err(error) => Err(error),
    }
}

/// The key that a replacement of unknown settings has to set.
fn retention_key(entity: &str) -> &'static str {
    if entity.starts_with("topics/") { "retention.ms" } else { "log.retention.ms" }
}

/// Tells an operator how to make unknown settings known. `None`: there is nothing to do.
pub fn remedy(entity: &str, why: Unknown) -> Option<String> {
    let (kind, name) = entity.split_once('/').unwrap_or((entity, ""));
    let target = match name {
        paths::DEFAULT_ENTITY => "--entity-default".to_owned(),
        name => format!("--entity-name {name}"),
    };
    let key = retention_key(entity);

    let limit = match kind {
        "topics" => {
            "If a broker has log.dir.limit, first add the topic to its log.dir.limit.exempt.topics"
        }
        _ => "log.dir.limit.exempt.topics becomes * unless you name it",
    };
    match why {
        Unknown::Malformed | Unknown::Missing => Some(format!(
            "Set all of its settings again in one command, which must include {key} (-1 keeps all records) and any cleanup policy. \
             {limit}: \
             kafka-configs.sh --bootstrap-server HOST:PORT --alter --entity-type {kind} {target} --add-config {key}=-1"
        )),
        Unknown::Refused => {
            Some("Give the broker the right to read it (setAcl in zkCli.sh)".into())
        }
        Unknown::NoTopic | Unknown::NotRead => None,
    }
}

/// Returns what to store for an entity, or the reason for a refusal.
///
/// Premise: the caller has built `config` from the stored settings. If those are unknown, they may have kept records for ever.
/// Then the caller has to name the retention time, and no size limit applies unless it names one.
pub(super) async fn check_replacement<'a>(
    client: &ZkClient,
    entity: &str,
    config: &'a Config,
) -> Result<Result<Cow<'a, Config>, String>, Error> {
    if !entity.starts_with("topics/") && !entity.starts_with("brokers/") {
        return Ok(Ok(Cow::Borrowed(config)));
    }
    let Err(why @ (Unknown::Malformed | Unknown::Missing)) = read(client, entity).await? else {
        return Ok(Ok(Cow::Borrowed(config)));
    };

    let Some(retention_ms) = config.get(retention_key(entity)) else {
        let remedy = remedy(entity, why).unwrap_or_default();
        return Ok(Err(format!(
            "/config/{entity} {why}, so this change would replace unknown settings by defaults that delete records. {remedy}"
        )));
    };

    let safe: &[(&str, &str)] = match entity.strip_prefix("topics/") {
        Some(topic) if is_internal(topic) => &[("cleanup.policy", "compact")],
        // the broker's default may be compaction, and `delete` removes nothing only without limits
        Some(_) if retention_ms == "-1" && !config.contains_key("retention.bytes") => {
            &[("cleanup.policy", "delete"), ("retention.bytes", "-1")]
        }
        Some(_) => &[("retention.bytes", "-1")],
        None => &[("log.retention.bytes", "-1"), ("log.dir.limit.exempt.topics", "*")],
    };

    let mut config = config.clone();
    for (key, value) in safe {
        config.entry((*key).to_owned()).or_insert_with(|| (*value).to_owned());
    }
    Ok(Ok(Cow::Owned(config)))
}
