//! Retention of simulated brokers, with the clock and the settings that it depends on. The broker's own shard decides what
//! expires, and its own [`StoredSettings`] knows whether the settings can be trusted.

use broker_common::config::TopicOverrides;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::access::retry;
use broker_common::zk::paths;
use broker_common::zk::settings::{self, Stored, Unknown};
use broker_service::service::settings::stored_settings::{StoredSettings, topic_entity};
use broker_storage::log::LogConfig;
use broker_storage::shard::ClockNote;
use proto_client::zk_client::ZkClient;

use super::accident_facts::AccidentEvent;
use super::facts::Seen;
use super::plan::MS;
use super::session::{Output, Shared};
use super::world::{World, id_of};
use super::zookeeper::MORNING_MS;

pub(super) const RETENTION_KEY: &str = "retention.ms";

/// The brokers' `log.retention.ms` in runs with accidents. It stands for seven days, and is shorter than any topic's.
const DEFAULT_RETENTION_MS: i64 = 1000;

/// A broker's knowledge of the settings of the clients' topic.
pub(super) struct TopicSettings {
    topic: &'static str,
    overrides: TopicOverrides,
    stored: StoredSettings,
}

impl TopicSettings {
    pub(super) fn new(topic: &'static str) -> Self {
        let mut settings =
            Self { topic, overrides: TopicOverrides::new(), stored: StoredSettings::default() };
        settings.adopt(Err(Unknown::NotRead));
        settings
    }

    pub(super) fn adopt(&mut self, stored: Stored) {
        let in_force = self.overrides.clone();
        self.stored.adopt_topic(self.topic, stored, &in_force, |next| self.overrides = next);
    }

    /// A broker reads the settings of a topic that ZooKeeper does not list only when it gets a role in it.
    fn apply(&self, id: BrokerId, config: LogConfig, has_role: bool) -> LogConfig {
        let why = self.stored.why_unknown(&topic_entity(self.topic));
        let has_read = has_role || why != Some(Unknown::NoTopic);
        let unknown = self.stored.describe_unknown(id.get(), self.topic).filter(|_| has_read);
        let own_ms = self.overrides.get(RETENTION_KEY).and_then(|ms| ms.parse().ok());
        LogConfig { retention_ms: own_ms.unwrap_or(DEFAULT_RETENTION_MS), unknown, ..config }
    }
}

/// Reads the settings of a topic, and watches them.
pub(super) async fn read_settings(shared: &Shared, client: &ZkClient, topic: &str) {
    let path = paths::topic_config(topic);
    // the next session reads again
    let _ = retry(|| client.exists(&path, true)).await;
    if let Ok(stored) = settings::read(client, &format!("topics/{topic}")).await {
        shared.out(Output::Settings(stored));
    }
}

impl World {
    pub(super) fn true_time_ms(&self) -> i64 {
        MORNING_MS + (self.now / MS) as i64
    }

    /// The time of day on a machine.
    pub(super) fn clock_ms(&self, node: usize) -> i64 {
        self.true_time_ms() + self.nodes[node].accidents.clock_offset_ms
    }

    /// Compares a starting broker's clock with its last write, and with ZooKeeper's clock.
    pub(super) fn check_clock(&self, index: usize) {
        let (node, wall_ms) = (&self.nodes[index], self.clock_ms(index));
        let Some(process) = &node.process else { return };
        let written_ms = node.volume.written_ms.unwrap_or(wall_ms);
        let note = ClockNote::simulated(&node.volume.clock_note, wall_ms, written_ms);
        process.shard.clock().restore(&note, wall_ms);
        process.shard.clock().compare_with_zookeeper(wall_ms, self.true_time_ms());
    }

    pub(super) fn apply_retention(&mut self, broker: usize) {
        if self.plan.has_accidents() {
            self.apply_settings(broker);
        } else if self.plan.retention_ms.is_none() {
            return;
        }
        self.date_damaged_logs(broker);

        let (wall_ms, now_ms) = (self.clock_ms(broker), self.true_time_ms());
        let Some(process) = self.at(broker) else { return };
        let before = process.shard.offsets();
        process.shard.retain(wall_ms);
        for ((partition, after), before) in process.shard.offsets().iter().zip(before.values()) {
            let start = after.log_start;
            if start > before.log_start {
                self.coverage.happened("retention deleted segments");
                let expired = self.facts.expired.entry(partition.clone()).or_default();
                *expired = start.max(*expired);
                self.see(&Seen::Accident(AccidentEvent::Expires {
                    broker,
                    partition,
                    start,
                    now_ms,
                }));
            }
        }
    }

    fn apply_settings(&mut self, node: usize) {
        for index in 0..self.plan.partitions {
            let partition = TopicPartition::new(self.plan.topic, index);
            let has_role =
                self.at(node).is_some_and(|one| one.roles.replicas.is_hosted(&partition));
            let config = self.config_on(node, &partition, has_role);
            if let Some(log) = self.at(node).and_then(|one| one.shard.log_mut(&partition)) {
                log.set_config(config);
            }
        }
    }

    /// Returns the settings of a log, as its broker knows them. Only runs with accidents store settings in ZooKeeper.
    pub(super) fn config_on(
        &self,
        node: usize,
        partition: &TopicPartition,
        has_role: bool,
    ) -> LogConfig {
        let config = self.log_config(partition);
        let is_stored = self.plan.has_accidents() && &*partition.topic == self.plan.topic;
        match &self.nodes[node].process {
            Some(process) if is_stored => process.settings.apply(id_of(node), config, has_role),
            _ => config,
        }
    }
}
