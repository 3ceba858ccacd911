//! Configurations of topics, groups, brokers and quotas from /config, updated by the notifications in /config/changes.
//! Mirrors kafka.server.ZkConfigManager and its handlers.
#![allow(clippy::disallowed_methods, reason = "starts a task")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::quota::CONNECTION_RATE;
use broker_common::config::roles::SESSION_TIMEOUT;
use broker_common::config::{KafkaConfig, TopicOverrides};
use broker_common::names::TopicPartition;
use broker_common::zk::controllers::{self, RecordError};
use broker_common::zk::settings::{self, Stored, Unknown};
use broker_common::zk::{access, json, paths, quotas};
use broker_service::service::Broker;
use broker_service::service::stored_settings::{broker_entities, topic_entity};
use broker_storage::threads::spawn_task;
use proto::kafka::extensions::znodes::GROUP_ENTITY_TYPE;
use proto::zk::ErrorCode;
use proto::zk::stat::Stat;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::join_bounded::{join_bounded, try_join_bounded};
use tracing::{info, warn};

use super::groups;
use super::session::Inbox;
use super::users::{set_user, set_users};

/// Time for which notifications are kept for absent brokers.
const KEEP_MS: i64 = 15 * 60 * 1000;

/// Notifications that are checked and removed side by side.
const PURGE_BATCH_SIZE: usize = 64;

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
    let stored = access::children(client, "/config/topics", false).await?;
    let mut names: BTreeSet<String> = stored.into_iter().collect();
    names.extend(broker.all_topic_overrides().keys().cloned());
    names.extend(hosted_topics(broker).iter().map(|topic| (**topic).to_owned()));
    let reads = names.iter().map(|name| broker.read_topic_settings(client, name));
    try_join_bounded(reads.collect()).await.map(drop)
}

fn hosted_topics(broker: &Broker) -> BTreeSet<Arc<str>> {
    broker.replicas.hosted_partitions().into_iter().map(|partition| partition.topic).collect()
}

/// Starts the tasks that give logs their changed settings, and that read unknown settings again. `unknown`: what the start
/// has found of the settings of all brokers, and of this one.
pub(crate) fn follow(broker: &Arc<Broker>, unknown: [Option<Unknown>; 2]) {
    for (entity, why) in broker_entities(broker.id).iter().zip(unknown) {
        broker.stored_settings.set_unknown(entity, why);
    }

    let updating = broker.clone();
    let reading = broker.clone();
    spawn_task(async move {
        loop {
            for (topic, _pending) in updating.stored_settings.take_outdated().await {
                update_logs(&updating, updating.replicas.hosted_partitions_of(&topic));
            }
        }
    });
    spawn_task(async move {
        loop {
            reading.stored_settings.wait_for_unknown().await;
            let count = reading.stored_settings.unknown_entities().len();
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
    let known = &broker.stored_settings;
    for entity in known.unknown_entities() {
        if let Some(topic) = entity.strip_prefix("topics/") {
            broker.read_topic_settings(client, topic).await?;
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
            broker.adopt_topic_settings(topic, Ok(TopicOverrides::new()));
        }
    }
    Ok(())
}

/// Everything, after a time without a session: notifications may have come and gone.
pub(crate) async fn reload(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    reload_broker(client, broker).await?;
    let all = quotas::read_all(client).await?;
    set_users(broker, &all);
    let stored: BTreeSet<&String> = all.iter().map(|(entity, _)| entity).collect();
    for entity in broker.quotas.entities().iter().filter(|entity| !stored.contains(entity)) {
        set_quotas(broker, entity, &TopicOverrides::new()).await;
    }

    for (entity, config) in &all {
        set_quotas(broker, entity, config).await;
    }

    groups::load_settings(client, broker).await?;
    reload_topics(client, broker).await
}

/// Reads the configuration of brokers. A layer that cannot be read keeps its values.
async fn reload_broker(client: &ZkClient, broker: &Arc<Broker>) -> Result<(), Error> {
    let _reading = broker.stored_settings.reading_brokers.lock().await;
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

    broker.set_config(next);
    for (entity, why) in broker_entities(broker.id).iter().zip(unknown) {
        broker.stored_settings.set_unknown(entity, why);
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
        broker.voters_guard.load(client, before).await?;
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
pub(crate) async fn set_quotas(broker: &Broker, entity: &str, config: &TopicOverrides) {
    broker.quotas.record_entity(entity, !config.is_empty());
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
    /// notifications that had been created at the last look
    created: Option<i64>,
    /// A notification has arrived since the last purge.
    is_purge_due: bool,
}

impl Changes {
    /// Handles what is new, and sets the watch for the next.
    pub(crate) async fn handle(
        &mut self,
        client: &ZkClient,
        broker: &Arc<Broker>,
        inbox: &Inbox,
    ) -> Result<(), Error> {
        let listed = access::retry(|| client.get_children(paths::CONFIG_CHANGES, true)).await;
        let (mut names, stat) = match listed {
            Err(e) if e.code() == Some(ErrorCode::NoNode) => return Ok(()),
            listed => listed?,
        };
        inbox.on_listed(paths::CONFIG_CHANGES, names.len());

        names.sort_unstable();
        self.apply_new(client, broker, &names, count_created(&stat)).await?;

        if !std::mem::take(&mut self.is_purge_due) {
            return Ok(());
        }
        purge(client, paths::CONFIG_CHANGES, &names).await
    }

    /// Handles the new notifications without a listing, if their folder is among the `changed` ones. The listing still follows.
    pub(super) async fn catch_up(
        &mut self,
        client: &ZkClient,
        broker: &Arc<Broker>,
        changed: &[&str],
    ) {
        let folder = paths::CONFIG_CHANGES;
        if !changed.contains(&folder) {
            return;
        }

        // After an error, the listing reads the same notifications and reports it.
        let Ok(Some(stat)) = client.exists(folder, false).await else { return };
        let names = derive_new_names(&stat, "config_change_", self.last.as_deref());
        let _ = self.apply_new(client, broker, &names, count_created(&stat)).await;
    }

    /// Applies those of the sorted `names` that are new. The folder has had `created` notifications in all.
    async fn apply_new(
        &mut self,
        client: &ZkClient,
        broker: &Arc<Broker>,
        names: &[String],
        created: i64,
    ) -> Result<(), Error> {
        let mut missed = self.created.map_or(0, |before| created - before);
        let new = &names[names.partition_point(|name| Some(name) <= self.last.as_ref())..];

        let paths: Vec<String> =
            new.iter().map(|name| format!("{}/{name}", paths::CONFIG_CHANGES)).collect();
        let nodes = access::get_all(client, paths.clone(), false).await?;
        let mut entities = Vec::new();
        for (path, node) in paths.iter().zip(nodes) {
            let Some((data, _)) = node else { continue };
            missed -= 1;
            match json::decode_config_change(&data) {
                Ok(entity) => entities.push(entity),
                Err(e) => warn!("{path}: {e}"),
            }
        }
        apply_all(client, broker, &entities).await?;

        // a broker whose clock is ahead removes notifications before the others have read them
        if missed > 0 {
            reload(client, broker).await?;
        }
        self.created = Some(created);

        if let Some(newest) = new.last() {
            self.last = Some(newest.clone());
            self.is_purge_due = true;
        }
        Ok(())
    }
}

/// Returns the number of children that a folder has had, which is the next sequence number. `cversion` also counts deletions.
fn count_created(folder: &Stat) -> i64 {
    (i64::from(folder.cversion) + i64::from(folder.num_children)) / 2
}

/// Returns the names of a folder's notifications after `last`. Unlike a listing, that costs nothing for the older ones.
pub(super) fn derive_new_names(folder: &Stat, prefix: &str, last: Option<&str>) -> Vec<String> {
    let numbers =
        (0..count_created(folder)).rev().take(usize::try_from(folder.num_children).unwrap_or(0));
    let names = numbers.map(|number| format!("{prefix}{number:010}"));
    let mut new: Vec<String> = names.take_while(|name| Some(name.as_str()) > last).collect();
    new.reverse();
    new
}

/// Removes what is not kept any longer, oldest first (ZkNodeChangeNotificationListener.purgeObsoleteNotifications).
pub(super) async fn purge(client: &ZkClient, folder: &str, names: &[String]) -> Result<(), Error> {
    // The oldest one usually shows that there is nothing to remove.
    let (oldest, others) = names.split_at(names.len().min(1));
    for batch in std::iter::once(oldest).chain(others.chunks(PURGE_BATCH_SIZE)) {
        let removals = batch.iter().map(|name| remove_if_expired(client, folder, name));
        let expired = try_join_bounded(removals.collect()).await?;
        if expired.contains(&false) {
            break;
        }
    }
    Ok(())
}

/// Returns false if the notification is still to be kept.
async fn remove_if_expired(client: &ZkClient, folder: &str, name: &str) -> Result<bool, Error> {
    let path = format!("{folder}/{name}");
    let Some(stat) = access::retry(|| client.exists(&path, false)).await? else {
        return Ok(true);
    };
    if proto_runtime::process::clock::now_ms() - stat.ctime <= KEEP_MS {
        return Ok(false);
    }

    // Any broker may be the one that removes it.
    let _ = client.delete(&path, -1).await;
    Ok(true)
}

/// Reads the settings of changed entities side by side, and puts them in force.
async fn apply_all(
    client: &ZkClient,
    broker: &Arc<Broker>,
    entities: &[String],
) -> Result<(), Error> {
    // Topics take their defaults from the brokers. An operator may rely on the order between changes of the two.
    let runs: Vec<&[String]> =
        entities.chunk_by(|a, b| a.starts_with("brokers/") == b.starts_with("brokers/")).collect();
    for run in runs {
        let distinct: BTreeSet<&String> = run.iter().collect();
        let changes = distinct.into_iter().map(|entity| apply(client, broker, entity));

        // An entity that cannot be read does not cancel the others.
        for applied in join_bounded(changes.collect()).await {
            applied?;
        }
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
            broker.adopt_topic_settings(topic, stored);
        }
        Some((GROUP_ENTITY_TYPE, name)) => groups::reload_group(client, broker, name).await?,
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
        let pending = broker.stored_settings.begin_log_update();
        spawn_task(async move {
            let latest = broker.clone();
            let topic = partition.topic.clone();
            let set = broker.replicas.shards().run_on(partition, move |hosted| {
                hosted.set_config(latest.log_config(&topic));
                Ok(())
            });
            let _ = set.await;
            drop(pending);
        });
    }
}
