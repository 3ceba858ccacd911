//! Configurations of topics, groups, brokers and quotas from /config, updated by the notifications in /config/changes.
//! Mirrors kafka.server.ZkConfigManager and its handlers.
#![allow(clippy::disallowed_methods, reason = "starts a task")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::quota::{CONNECTION_RATE, text};
use broker_common::config::roles::SESSION_TIMEOUT;
use broker_common::config::{KafkaConfig, TopicOverrides};
use broker_common::names::TopicPartition;
use broker_common::zk::controllers::{self, RecordError};
use broker_common::zk::settings::{self, Stored, Unknown};
use broker_common::zk::{access, json, paths, quotas};
use broker_service::service::Broker;
use broker_service::service::settings::stored_settings::{
    broker_entities, is_of_logs, topic_entity,
};
use broker_storage::threads::spawn_task;
use bytes::Bytes;
use proto::kafka::extensions::znodes::GROUP_ENTITY_TYPE;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use tracing::{info, warn};

use super::users::set_user;

/// Pause between two reads of the znodes whose settings are unknown. A correction by hand sends no notification.
const REREAD_PAUSE: Duration = Duration::from_secs(2);

/// Further pause for each of these znodes.
const REREAD_PAUSE_PER_ZNODE: Duration = Duration::from_millis(10);

/// The overrides of every topic that has some, for opening the logs. A log's settings are read again for its role.
pub(crate) async fn load_topics(
    client: &ZkClient,
) -> Result<BTreeMap<String, TopicOverrides>, Error> {
    let names = access::children(client, "/config/topics", false).await?;
    let entities: Vec<String> = names.iter().map(|name| topic_entity(name)).collect();
    let reads = entities.iter().map(|entity| settings::read(client, entity));
    let stored = try_join_bounded(reads.collect()).await?;
    let configs = names.into_iter().zip(stored).filter_map(|(name, stored)| {
        Some((name, stored.ok().filter(|overrides| !overrides.is_empty())?))
    });
    Ok(configs.collect())
}

/// Reads the configurations of all topics. A broker is notified only of changes, and only while it has a session. A
/// controller needs the configurations to decide which replicas may lead.
pub(crate) async fn reload_topics(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let stored = access::unless_refused(access::children(client, "/config/topics", false).await)?;
    let mut names: BTreeSet<String> = stored.into_iter().flatten().collect();
    names.extend(broker.settings.all_topic_overrides().keys().cloned());
    names.extend(hosted_topics(broker).iter().map(|topic| (**topic).to_owned()));
    let reads = names.iter().map(|name| broker.settings.read_topic_settings(client, name));
    try_join_bounded(reads.collect()).await.map(drop)
}

fn hosted_topics(broker: &Broker) -> BTreeSet<Arc<str>> {
    broker.replicas.hosted_partitions().into_iter().map(|partition| partition.topic).collect()
}

/// Starts the tasks that give logs their changed settings, and that read unknown settings again. `unknown`: what the start
/// has found of the settings of all brokers, and of this one.
pub(crate) fn follow(broker: &Arc<Broker>, unknown: [Option<Unknown>; 2]) {
    for (entity, why) in broker_entities(broker.id).iter().zip(unknown) {
        broker.settings.stored.set_unknown(entity, why);
    }

    let updating = broker.clone();
    let reading = broker.clone();
    spawn_task(async move {
        loop {
            for (topic, _pending) in updating.settings.stored.take_outdated().await {
                update_logs(&updating, updating.replicas.hosted_partitions_of(&topic));
            }
        }
    });
    spawn_task(async move {
        loop {
            reading.settings.stored.wait_for_unknown().await;
            let count = reading.settings.stored.unknown_entities().len();
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            tokio::time::sleep(REREAD_PAUSE + REREAD_PAUSE_PER_ZNODE * count).await;
            if let Ok(client) = reading.zk.client() {
                // after an error they stay unknown until the next round
                let _ = reread_unknown(&client, &reading).await;
            }
        }
    });
}

async fn reread_unknown(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let known = &broker.settings.stored;
    for entity in known.unknown_entities().into_iter().filter(|entity| is_of_logs(entity)) {
        if let Some(topic) = entity.strip_prefix("topics/") {
            broker.settings.read_topic_settings(client, topic).await?;
        } else if settings::read(client, &entity).await?.err() != known.why_unknown(&entity) {
            reload_broker(client, broker).await?;
        }
    }

    // a deleted topic is forgotten once its logs are gone
    let hosted = hosted_topics(broker);
    for entity in known.unknown_entities() {
        let topic = entity.strip_prefix("topics/").filter(|topic| !hosted.contains(*topic));
        let is_gone = |topic: &&str| {
            known.why_unknown(&entity) == Some(Unknown::NoTopic)
                && broker.metadata.load().topic(topic).is_none()
        };
        if let Some(topic) = topic.filter(is_gone) {
            broker.settings.adopt_topic_settings(topic, Ok(TopicOverrides::new()));
        }
    }
    Ok(())
}

/// Reads the settings of all users, clients, addresses and groups, and forgets those that are deleted.
pub(crate) async fn load_clients(client: &ZkClient, broker: &Broker) -> Result<(), Error> {
    let mut entities = broker.settings.stored.client_entities();
    entities.extend(quotas::list_all(client).await?);
    let reads = entities.iter().map(|entity| read_client(client, broker, entity));
    try_join_bounded(reads.collect()).await.map(drop)
}

/// Looks whether the refused znode of a user, client, address or group may be read now. It may have been a folder of others.
pub(super) async fn retry_clients(client: &ZkClient, broker: &Broker) -> Result<(), Error> {
    let mut refused = broker.settings.stored.unknown_entities();
    refused.retain(|entity| !is_of_logs(entity));
    let reads = refused.iter().map(|entity| settings::read(client, entity));
    let found = try_join_bounded(reads.collect()).await?;
    if found.iter().any(|stored| *stored != Err(Unknown::Refused)) {
        load_clients(client, broker).await?;
    }
    Ok(())
}

/// Puts the settings of a user, client, address or group in force. If they are unknown, a user cannot log in, and limits stay.
async fn read_client(client: &ZkClient, broker: &Broker, entity: &str) -> Result<(), Error> {
    let node = access::get(client, &format!("/config/{entity}"), false).await;
    let node = access::unless_refused(node)?;
    let is_refused = node.is_none();
    let config = node.flatten().map(|(data, _)| json::decode_config(&data)).unwrap_or_default();

    broker.settings.stored.record_client(entity, is_refused || !config.is_empty());
    broker.settings.stored.set_unknown(entity, is_refused.then_some(Unknown::Refused));
    set_user(&mut broker.access.scram_users(), entity, &config);
    match entity.split_once('/') {
        _ if is_refused => {}
        Some((GROUP_ENTITY_TYPE, name)) => {
            broker.settings.set_group_overrides(&text::decode(name), config)
        }
        _ => set_quotas(broker, entity, &config).await,
    }
    Ok(())
}

/// Reads the configuration of brokers. A layer that cannot be read keeps its values.
async fn reload_broker(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let _reading = broker.settings.stored.reading_brokers.lock().await;
    let [default, own] = load_broker(client, broker.id).await?;
    let unknown = [default.as_ref().err().copied(), own.as_ref().err().copied()];
    let before = Arc::clone(&broker.config());
    let layers = [
        default.unwrap_or_else(|_| before.settings.dynamic_default().clone()),
        own.unwrap_or_else(|_| before.settings.dynamic_broker().clone()),
    ];
    let of_files = reload_controllers(client, broker, &before).await?;
    let next = with_dynamic(of_files.as_ref().unwrap_or(&before), layers);
    for line in next.settings.deferred_change_notes(&before.settings) {
        info!("{line}");
    }

    broker.settings.set_config(next);
    for (entity, why) in broker_entities(broker.id).iter().zip(unknown) {
        broker.settings.stored.set_unknown(entity, why);
    }

    resize_shards(broker);
    update_logs(broker, broker.replicas.hosted_partitions());
    Ok(())
}

/// Returns the configuration with the current keys of the controllers' files, or `None` if the former ones stay.
async fn reload_controllers(
    client: &ZkClient,
    broker: &Broker,
    before: &KafkaConfig,
) -> Result<Option<KafkaConfig>, Error> {
    let adopted = async {
        broker.access.voters_guard.load(client, before).await?;
        controllers::adopt_keys(client, before).await
    };
    let next = match adopted.await {
        Ok(Some(next)) if next.cluster_texts() != before.cluster_texts() => next,
        Ok(_) => return Ok(None),
        Err(RecordError::Client(error)) => return Err(error),
        Err(error) => {
            warn!("The former keys of the controllers stay in force: {error}");
            return Ok(None);
        }
    };

    info!("The keys in the controllers' files have changed");
    for line in next.outranked_key_notes() {
        warn!("{line}");
    }
    if next.zookeeper_session_timeout() != before.zookeeper_session_timeout() {
        warn!("The controllers' new {SESSION_TIMEOUT} applies from this broker's next start on");
    }
    Ok(Some(next))
}

/// The dynamic configuration of all brokers, and of this one.
pub(crate) async fn load_broker(client: &ZkClient, id: i32) -> Result<[Stored; 2], Error> {
    let [default, own] = broker_entities(id);
    Ok([settings::read(client, &default).await?, settings::read(client, &own).await?])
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
async fn set_quotas(broker: &Broker, entity: &str, config: &TopicOverrides) {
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

/// Puts the settings of the changed entities in force, or those of all entities if a notification is unknown.
pub(super) async fn apply_changes(
    client: &ZkClient,
    broker: &Arc<Broker>,
    notifications: Option<Vec<Bytes>>,
) -> Result<(), Error> {
    let decode = |data: &Bytes| {
        let entity = json::decode_config_change(data);
        entity.inspect_err(|e| warn!("{}: {e}", paths::CONFIG_CHANGES)).ok()
    };
    let entities: Option<Vec<String>> =
        notifications.and_then(|all| all.iter().map(decode).collect());
    let Some(entities) = entities else {
        load_clients(client, broker).await?;
        reload_broker(client, broker).await?;
        return reload_topics(client, broker).await;
    };

    // Topics take their defaults from the brokers. An operator may rely on the order between changes of the two.
    let runs: Vec<&[String]> =
        entities.chunk_by(|a, b| a.starts_with("brokers/") == b.starts_with("brokers/")).collect();
    for run in runs {
        let distinct: BTreeSet<&String> = run.iter().collect();
        let changes = distinct.into_iter().map(|entity| apply(client, broker, entity));
        try_join_bounded(changes.collect()).await?;
    }
    Ok(())
}

async fn apply(client: &ZkClient, broker: &Arc<Broker>, entity: &str) -> Result<(), Error> {
    match entity.split_once('/') {
        Some(("topics", topic)) => {
            let stored = settings::read(client, entity).await?;
            if let Ok(overrides) = &stored {
                info!("Processing override for entityPath: {entity} with config: {overrides:?}");
            }
            broker.settings.adopt_topic_settings(topic, stored);
        }
        Some(("brokers", _)) => {
            info!("Processing override for entityPath: {entity}");
            reload_broker(client, broker).await?;
        }
        _ => {
            read_client(client, broker, entity).await?;
            info!("Processing override for entityPath: {entity}");
        }
    }
    Ok(())
}

/// As many threads for the logs as `num.io.threads` is now. In a task of its own, which may wait for a disk.
fn resize_shards(broker: &Arc<Broker>) {
    let broker = broker.clone();
    spawn_task(async move {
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
fn update_logs(broker: &Arc<Broker>, partitions: Vec<TopicPartition>) {
    for partition in partitions {
        let broker = broker.clone();
        let pending = broker.settings.stored.begin_log_update();
        spawn_task(async move {
            let latest = broker.settings.clone();
            let topic = partition.topic.clone();
            let set = broker.replicas.shards().run_on(partition, move |hosted| {
                hosted.set_config(latest.next_log_config(&topic, hosted.log.config()));
                Ok(())
            });
            let _ = set.await;
            drop(pending);
        });
    }
}
