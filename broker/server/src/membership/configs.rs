//! Configurations of topics, groups, brokers and quotas from /config, updated by the notifications in /config/changes.
//! Mirrors kafka.server.ZkConfigManager and its handlers.
#![allow(clippy::disallowed_methods, reason = "starts a task")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_common::config::{KafkaConfig, TopicOverrides};
use broker_common::names::TopicPartition;
use broker_common::zk::{access, json, paths, quotas};
use proto_client::zk_client::{Error, ZkClient};
use tracing::{info, warn};

use super::groups;
use super::users::{set_user, set_users};
use crate::quota::CONNECTION_RATE;
use crate::service::Broker;

/// Time for which notifications are kept for absent brokers.
const KEEP_MS: i64 = 15 * 60 * 1000;

/// The overrides of every topic that has some.
pub(crate) async fn load_topics(
    client: &ZkClient,
) -> Result<BTreeMap<String, TopicOverrides>, Error> {
    let names = access::children(client, "/config/topics", false).await?;
    let nodes = access::get_all(
        client,
        names.iter().map(|name| paths::topic_config(name)).collect(),
        false,
    )
    .await?;
    let configs = names.into_iter().zip(nodes).filter_map(|(name, node)| {
        let overrides = json::decode_config(&node?.0);
        (!overrides.is_empty()).then_some((name, overrides))
    });
    Ok(configs.collect())
}

/// Reads the configurations of all topics. A broker is notified only of changes, and only while it has a session. A
/// controller needs the configurations to decide which replicas may lead.
pub(crate) async fn reload_topics(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let before = broker.all_topic_overrides();
    let now = load_topics(client).await?;
    let names: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    for name in names {
        // what has been set since the reading began is newer
        let is_untouched = broker.all_topic_overrides().get(name) == before.get(name);
        if is_untouched && before.get(name) != now.get(name) {
            broker.set_topic_overrides(name, now.get(name).cloned().unwrap_or_default());
        }
    }
    update_logs(broker, None);
    Ok(())
}

/// Everything, after a time without a session: notifications may have come and gone. (A quota that was removed then stays until
/// the next start.)
pub(crate) async fn reload(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    reload_broker(client, broker).await?;
    let all = quotas::read_all(client).await?;
    set_users(broker, &all);
    for (entity, config) in &all {
        set_quotas(broker, entity, config).await;
    }
    groups::load_settings(client, broker).await?;
    reload_topics(client, broker).await
}

/// The configuration of brokers.
async fn reload_broker(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let layers = load_broker(client, broker.id).await?;
    let next = with_dynamic(&broker.config(), layers);
    for line in next.settings.deferred_change_notes(&broker.config().settings) {
        info!("{line}");
    }
    broker.set_config(next);
    resize_shards(broker);
    update_logs(broker, None);
    Ok(())
}

/// The dynamic configuration of all brokers, and of this one.
pub(crate) async fn load_broker(client: &ZkClient, id: i32) -> Result<[TopicOverrides; 2], Error> {
    let mut layers = [TopicOverrides::new(), TopicOverrides::new()];
    for (layer, name) in layers.iter_mut().zip([paths::DEFAULT_ENTITY.to_owned(), id.to_string()]) {
        let node = access::get(client, &paths::broker_config(&name), false).await?;
        *layer = node.map(|(data, _)| json::decode_config(&data)).unwrap_or_default();
    }
    Ok(layers)
}

/// The file's configuration with dynamic layers; a wrong value there is left out, with a warning.
pub(crate) fn with_dynamic(config: &KafkaConfig, layers: [TopicOverrides; 2]) -> KafkaConfig {
    let (mut next, wrong) = config.with_dynamic(layers);
    next.peer_security.clone_from(&config.peer_security);
    for line in wrong {
        warn!("{line}");
    }
    next
}

/// Applies the quotas of a user, client or address.
pub(crate) async fn set_quotas(broker: &Broker, entity: &str, config: &TopicOverrides) {
    let Some(name) = entity.strip_prefix("ips/") else {
        for line in broker.quotas.set(entity, config) {
            warn!("/config/{entity}: {line} is not a number and has no effect");
        }
        return;
    };
    let text = config.get(CONNECTION_RATE);
    let rate = text.and_then(|text| text.trim().parse().ok());
    if text.is_some() && rate.is_none() {
        warn!("/config/{entity}: {CONNECTION_RATE} is not a number and has no effect");
    }
    if name == paths::DEFAULT_ENTITY {
        broker.quotas.change_addresses(|all| all.set_default(rate));
        return;
    }
    let mut limit = None;
    if let Some(rate) = rate {
        match tokio::net::lookup_host((name, 0)).await {
            Ok(mut found) => limit = found.next().map(|found| (found.ip(), rate)),
            Err(e) => {
                warn!("/config/{entity}: {name} has no address, and what was in force stays: {e}");
                return;
            }
        }
    }
    broker.quotas.change_addresses(|all| all.set(name, limit));
}

/// Follows /config/changes.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    last: Option<String>,
}

impl Changes {
    /// Handles what is new, and sets the watch for the next.
    pub(crate) async fn handle(
        &mut self,
        client: &ZkClient,
        broker: &Arc<Broker>,
    ) -> Result<(), Error> {
        let mut names = access::children(client, paths::CONFIG_CHANGES, true).await?;
        names.sort_unstable();
        let is_new = self.last.as_ref() < names.last();
        for name in &names {
            if self.last.as_ref().is_some_and(|last| name <= last) {
                continue;
            }
            let path = format!("{}/{name}", paths::CONFIG_CHANGES);
            if let Some((data, _)) = access::get(client, &path, false).await? {
                match json::decode_config_change(&data) {
                    Ok(entity) => apply(client, broker, &entity).await?,
                    Err(e) => warn!("{path}: {e}"),
                }
            }
            self.last = Some(name.clone());
        }
        match is_new {
            true => purge(client, paths::CONFIG_CHANGES, &names).await,
            false => Ok(()),
        }
    }
}

/// Removes what is not kept any longer, oldest first (ZkNodeChangeNotificationListener.purgeObsoleteNotifications).
pub(super) async fn purge(client: &ZkClient, folder: &str, names: &[String]) -> Result<(), Error> {
    for name in names {
        let path = format!("{folder}/{name}");
        match access::retry(|| client.exists(&path, false)).await? {
            Some(stat) if proto_runtime::process::clock::now_ms() - stat.ctime <= KEEP_MS => break,
            // Any broker may be the one that removes it.
            Some(_) => drop(client.delete(&path, -1).await),
            None => {}
        }
    }
    Ok(())
}

async fn apply(client: &ZkClient, broker: &Arc<Broker>, entity: &str) -> Result<(), Error> {
    match entity.split_once('/') {
        Some(("topics", topic)) => {
            let node = access::get(client, &paths::topic_config(topic), false).await?;
            let overrides = node.map(|(data, _)| json::decode_config(&data)).unwrap_or_default();
            info!("Processing override for entityPath: {entity} with config: {overrides:?}");
            broker.set_topic_overrides(topic, overrides);
            update_logs(broker, Some(topic));
        }
        Some(("groups", name)) => groups::reload_group(client, broker, name).await?,
        Some(("brokers", _)) => {
            info!("Processing override for entityPath: {entity}");
            reload_broker(client, broker).await?;
        }
        _ => {
            let node = access::get(client, &format!("/config/{entity}"), false).await?;
            let config = node.map(|(data, _)| json::decode_config(&data));
            info!("Processing override for entityPath: {entity}");
            let config = config.unwrap_or_default();
            set_user(&mut broker.scram_users(), entity, &config);
            set_quotas(broker, entity, &config).await;
        }
    }
    Ok(())
}

/// As many threads for the logs as `num.io.threads` is now. In a task of its own, which may wait for a disk.
fn resize_shards(broker: &Arc<Broker>) {
    let broker = broker.clone();
    tokio::spawn(async move {
        let shards = broker.shards();
        let before = shards.threads().count();
        let wanted = usize::try_from(broker.config().num_io_threads).unwrap_or(1);
        match shards.resize(wanted).await {
            Ok(count) if count != before => {
                broker.metrics.handlers.set_runtimes(shards.threads().runtime_metrics());
                info!("Log threads are {count} now");
            }
            Ok(_) => {}
            Err(e) => warn!("threads for the logs cannot be started: {e}"),
        }
    });
}

/// Logs use the new values at once. In a task for each: a controller waits for no disk, not even this broker's, and no log for
/// another one's disk.
fn update_logs(broker: &Arc<Broker>, topic: Option<&str>) {
    let of_topic =
        |partition: &TopicPartition| topic.is_none_or(|topic| *topic == *partition.topic);
    for partition in broker.replicas.hosted_partitions().into_iter().filter(of_topic) {
        let broker = broker.clone();
        tokio::spawn(async move {
            let (latest, topic) = (broker.clone(), partition.topic.clone());
            let set = broker.replicas.shards().run_on(partition, move |hosted| {
                hosted.set_config(latest.log_config(&topic));
                Ok(())
            });
            let _ = set.await;
        });
    }
}
