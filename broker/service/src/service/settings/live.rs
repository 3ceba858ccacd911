//! The configuration of this broker and of its topics. Requests read it without a lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::config::{
    DiskLimit, KafkaConfig, REPLICATION_RATES, TopicConfig, TopicOverrides, unserved_topic_key,
};
use broker_common::ids::BrokerId;
use broker_common::zk::settings::Unknown;
use broker_common::zk::{ZkAccess, notifications};
use broker_storage::log::LogConfig;
use broker_storage::metadata::SharedMap;
use broker_storage::shard::{CleanerSettings, Shards};
use tokio::sync::watch;
use tracing::warn;

use super::group_support::GroupSupport;
use super::stored_settings::{StoredSettings, topic_entity};

pub struct LiveSettings {
    pub(super) id: i32,
    config: ArcSwap<KafkaConfig>,
    /// notified at every change of `config`
    reconfigured: watch::Sender<()>,
    topic_overrides: ArcSwap<SharedMap<String, TopicOverrides>>,
    pub stored: StoredSettings,
    pub applied_notifications: notifications::Applied,
    pub(super) group_support: GroupSupport,
    pub(super) zk: Arc<ZkAccess>,
    /// They get the limits and the throttles.
    pub(super) replicas: Arc<ReplicaManager>,
}

impl LiveSettings {
    pub(crate) fn new(
        id: i32,
        config: KafkaConfig,
        zk: Arc<ZkAccess>,
        replicas: Arc<ReplicaManager>,
    ) -> Self {
        set_replication_quotas(replicas.shards(), &config);
        replicas.shards().set_disk_limit(DiskLimit::from_config(&config));
        Self {
            id,
            group_support: GroupSupport::new(&config),
            config: ArcSwap::from_pointee(config),
            reconfigured: watch::Sender::new(()),
            topic_overrides: ArcSwap::default(),
            stored: StoredSettings::default(),
            applied_notifications: notifications::Applied::default(),
            zk,
            replicas,
        }
    }

    /// The configuration of this moment: dynamic changes replace it.
    pub fn config(&self) -> Guard<Arc<KafkaConfig>> {
        self.config.load()
    }

    pub fn set_config(&self, config: KafkaConfig) {
        set_replication_quotas(self.replicas.shards(), &config);
        self.replicas.shards().set_disk_limit(DiskLimit::from_config(&config));
        let cleaner = CleanerSettings::from_config(&config);
        if cleaner != CleanerSettings::from_config(&self.config())
            && let Err(e) = self.replicas.shards().configure_cleaner(cleaner)
        {
            warn!("threads of log.cleaner.threads cannot be started: {e}");
        }

        self.config.store(Arc::new(config));
        self.reconfigured.send_replace(());
        if let Some(fetchers) = self.replicas.fetchers() {
            fetchers.resize();
        }
    }

    /// Changes whenever dynamic changes have replaced the configuration.
    pub fn watch_config(&self) -> watch::Receiver<()> {
        self.reconfigured.subscribe()
    }

    /// The configuration that a topic sets itself.
    pub fn topic_overrides(&self, topic: &str) -> TopicOverrides {
        self.topic_overrides.load().get(topic).cloned().unwrap_or_default()
    }

    pub fn all_topic_overrides(&self) -> Arc<SharedMap<String, TopicOverrides>> {
        self.topic_overrides.load_full()
    }

    pub fn set_all_topic_overrides(&self, all: BTreeMap<String, TopicOverrides>) {
        for (topic, overrides) in &all {
            warn_of_unreadable(topic, overrides);
            self.set_throttled_replicas(topic, overrides);
        }
        self.topic_overrides.store(Arc::new(all.into_iter().collect()));
    }

    /// Which replicas of a topic are held back here where replication takes more than it may.
    fn set_throttled_replicas(&self, topic: &str, overrides: &TopicOverrides) {
        let throttles = self.replicas.shards().throttles();
        for (throttle, key) in [
            (&throttles.leader, "leader.replication.throttled.replicas"),
            (&throttles.follower, "follower.replication.throttled.replicas"),
        ] {
            let replicas = overrides.get(key).map(String::as_str);
            throttle.set_replicas(topic, replicas, BrokerId(self.id));
        }
    }

    pub fn set_topic_overrides(&self, topic: &str, overrides: TopicOverrides) {
        self.set_throttled_replicas(topic, &overrides);
        let before = self.topic_overrides.rcu(|all| {
            let mut all = SharedMap::clone(all);
            if overrides.is_empty() {
                all.remove_mut(topic);
            } else {
                all.insert_mut(topic.to_owned(), overrides.clone());
            }
            all
        });
        if before.get(topic) != Some(&overrides) {
            warn_of_unreadable(topic, &overrides);
        }
    }

    /// The effective configuration of a topic.
    pub fn topic_config(&self, topic: &str) -> TopicConfig {
        match self.topic_overrides.load().get(topic) {
            Some(overrides) => self.config().topic_config(overrides),
            None => self.config().topic_defaults.clone(),
        }
    }

    /// Returns whether a topic is compacted, or its settings are unknown. Unlike [`Self::topic_config`], it parses no other key.
    pub(crate) fn may_be_compacted(&self, topic: &str) -> bool {
        if self.stored.describe_unknown(self.id, topic).is_some() {
            return true;
        }
        let overrides = self.topic_overrides.load();
        match overrides.get(topic).and_then(|own| own.get("cleanup.policy")) {
            Some(policies) => policies.contains("compact"),
            None => self.config().topic_defaults.cleanup_compact,
        }
    }

    pub fn log_config(&self, topic: &str) -> LogConfig {
        // read first: settings become known after their values are in force
        let unknown = self.stored.describe_unknown(self.id, topic);
        let expiration_ms = self.config().producer_id_expiration_ms.into();
        let unserved_key = self.topic_overrides.load().get(topic).and_then(unserved_topic_key);
        let of_topic = LogConfig::from_topic(topic, &self.topic_config(topic), expiration_ms);
        LogConfig { unknown, unserved_key, ..of_topic }
    }

    /// Returns the settings for a log that runs with `former`. A deleted topic loses its settings before its logs stop, so those
    /// keep theirs.
    pub fn next_log_config(&self, topic: &str, former: &LogConfig) -> LogConfig {
        let latest = self.log_config(topic);
        match self.stored.why_unknown(&topic_entity(topic)) {
            Some(Unknown::NoTopic) if latest.unknown.is_some() => {
                LogConfig { unknown: latest.unknown, ..former.clone() }
            }
            _ => latest,
        }
    }
}

/// Sets the replication quotas of this broker's dynamic configuration.
fn set_replication_quotas(shards: &Shards, config: &KafkaConfig) {
    let throttles = shards.throttles();
    let all = [&throttles.leader, &throttles.follower, &throttles.log_dirs];
    for (throttle, key) in all.into_iter().zip(REPLICATION_RATES) {
        throttle.set_limit(config.replication_rate(key));
    }
}

fn warn_of_unreadable(topic: &str, overrides: &TopicOverrides) {
    for line in TopicConfig::invalid_override_warnings(overrides) {
        warn!("configuration of topic {topic}: {line}");
    }
    if let Some(key) = unserved_topic_key(overrides) {
        warn!(
            "Topic {topic} has {key}=true, and this broker has no tiered storage, so it serves no replica of that topic. If it \
             has one, stop this broker, and reassign the topic to brokers with tiered storage"
        );
    }
}
