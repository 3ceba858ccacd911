//! The broker's knowledge of stored settings: which of them are unknown, and which logs have to get new ones. While the
//! settings of a topic or of this broker are unknown, the last known ones stay in force, and the logs delete nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::replication::fence::AssignedRole;
use broker_common::config::TopicOverrides;
use broker_common::zk::settings::{self, Stored, Unknown};
use broker_common::zk::{ZkError, paths};
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::pause::pause;
use proto_runtime::sync::Mutex;
use tokio::sync::{Notify, watch};
use tracing::{info, warn};

use super::LiveSettings;

const SESSION_POLLS: usize = 200;
const SESSION_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A guard that exists while a log has yet to get changed settings.
pub(crate) type PendingUpdate = watch::Receiver<()>;

#[derive(Debug, Default)]
pub struct StoredSettings {
    /// by entity, such as `topics/NAME`
    unknown: Mutex<BTreeMap<String, Unknown>>,
    /// users, clients, addresses and groups that have settings, or may have some
    clients: Mutex<BTreeSet<String>>,
    /// topics whose logs may have older settings than the broker
    outdated: Mutex<BTreeMap<String, PendingUpdate>>,
    /// Has a receiver for each pending update.
    log_updates: watch::Sender<()>,
    has_outdated: Notify,
    has_unknown: Notify,
    /// held from reading the settings of brokers until they are in force
    pub reading_brokers: tokio::sync::Mutex<()>,
}

pub fn topic_entity(topic: &str) -> String {
    format!("topics/{topic}")
}

/// Whether the settings of an entity decide which records are deleted.
pub fn is_of_logs(entity: &str) -> bool {
    entity.starts_with("topics/") || entity.starts_with("brokers/")
}

/// The entities of all brokers, and of one.
pub fn broker_entities(id: i32) -> [String; 2] {
    [format!("brokers/{}", paths::DEFAULT_ENTITY), format!("brokers/{id}")]
}

impl StoredSettings {
    pub fn why_unknown(&self, entity: &str) -> Option<Unknown> {
        self.unknown.lock().get(entity).copied()
    }

    /// Records why an entity's settings are unknown, or that they are known. Logs each change once.
    pub fn set_unknown(&self, entity: &str, why: Option<Unknown>) {
        let before = match why {
            Some(why) => self.unknown.lock().insert(entity.to_owned(), why),
            None => self.unknown.lock().remove(entity),
        };
        if before == why {
            return;
        }

        let Some(why) = why else {
            if before.is_some_and(|why| settings::remedy(entity, why).is_some()) {
                info!("/config/{entity} can be read again, and its settings apply");
            }
            return;
        };

        self.has_unknown.notify_one();
        if let Some(remedy) = settings::remedy(entity, why) {
            let effect = match entity.split('/').collect::<Vec<_>>()[..] {
                ["topics", _] => "deletes and compacts nothing of this topic",
                ["brokers", _] => "deletes and compacts nothing of any topic",
                ["users"] | ["users", _] => "accepts no password that is stored there",
                _ => "does not apply its settings",
            };
            warn!(
                "/config/{entity} {why}, so this broker {effect} until it is corrected. {remedy}"
            );
        }
    }

    /// Records what was read from a topic's znode. Values that differ from those `in_force` go to `put_in_force`.
    pub fn adopt_topic(
        &self,
        topic: &str,
        stored: Stored,
        in_force: &TopicOverrides,
        put_in_force: impl FnOnce(TopicOverrides),
    ) {
        let entity = topic_entity(topic);
        let why = stored.as_ref().err().copied();
        let next = stored.ok().filter(|next| next != in_force);
        if next.is_none() && why == self.why_unknown(&entity) {
            return;
        }

        // first the values, so that no log deletes by the former ones
        if let Some(next) = next {
            put_in_force(next);
        }

        self.set_unknown(&entity, why);
        self.mark_outdated(topic);
    }

    /// Describes the first znode with unknown settings that a topic's logs on broker `id` depend on.
    pub fn describe_unknown(&self, id: i32, topic: &str) -> Option<Arc<str>> {
        let unknown = self.unknown.lock();
        if unknown.is_empty() {
            return None;
        }
        let mut entities = broker_entities(id).into_iter().chain([topic_entity(topic)]);
        entities
            .find_map(|entity| Some(format!("/config/{entity} {}", unknown.get(&entity)?).into()))
    }

    pub fn unknown_entities(&self) -> Vec<String> {
        self.unknown.lock().keys().cloned().collect()
    }

    /// Returns the znodes that an operator has to correct.
    pub(crate) fn unreadable_paths(&self) -> Vec<String> {
        let unknown = self.unknown.lock();
        let faulty =
            unknown.iter().filter(|(_, why)| !matches!(why, Unknown::NoTopic | Unknown::NotRead));
        faulty.map(|(entity, _)| format!("/config/{entity}")).collect()
    }

    pub fn record_client(&self, entity: &str, has_settings: bool) {
        let mut clients = self.clients.lock();
        if has_settings {
            clients.insert(entity.to_owned());
        } else {
            clients.remove(entity);
        }
    }

    pub fn client_entities(&self) -> BTreeSet<String> {
        self.clients.lock().clone()
    }

    /// Returns once any settings are unknown.
    pub async fn wait_for_unknown(&self) {
        while self.unknown_entities().is_empty() {
            self.has_unknown.notified().await;
        }
    }

    pub fn begin_log_update(&self) -> PendingUpdate {
        self.log_updates.subscribe()
    }

    /// Waits until all logs have the broker's settings.
    pub(crate) async fn wait_for_log_updates(&self) {
        self.log_updates.closed().await;
    }

    pub(crate) fn mark_outdated(&self, topic: &str) {
        self.outdated.lock().insert(topic.to_owned(), self.begin_log_update());
        self.has_outdated.notify_one();
    }

    /// Waits for topics whose logs have to get their settings again.
    pub async fn take_outdated(&self) -> BTreeMap<String, PendingUpdate> {
        self.has_outdated.notified().await;
        std::mem::take(&mut *self.outdated.lock())
    }
}

impl LiveSettings {
    /// Puts what was read from a topic's znode in force.
    pub fn adopt_topic_settings(&self, topic: &str, stored: Stored) {
        let in_force = self.topic_overrides(topic);
        self.stored.adopt_topic(topic, stored, &in_force, |next| {
            self.set_topic_overrides(topic, next);
        });
    }

    fn topic_settings(&self, topic: &str) -> (TopicOverrides, Option<Unknown>) {
        (self.topic_overrides(topic), self.stored.why_unknown(&topic_entity(topic)))
    }

    /// Reads a topic's configuration from ZooKeeper; without ZooKeeper the known one stays in force.
    pub(crate) async fn read_topic_overrides(&self, topic: &str) {
        if let Err(e) = self.read_with_session(topic).await {
            warn!("configuration of topic {topic}: {e}");
        }
    }

    /// Reads a topic's configuration in order to show it. A malformed one is no error: tools read before they correct it.
    pub async fn try_read_topic_overrides(&self, topic: &str) -> Result<(), ZkError> {
        self.read_with_session(topic).await?;
        let entity = topic_entity(topic);
        match self.stored.why_unknown(&entity) {
            Some(why @ Unknown::Refused) => {
                Err(ZkError::UnknownSettings(format!("/config/{entity} {why}")))
            }
            _ => Ok(()),
        }
    }

    async fn read_with_session(&self, topic: &str) -> Result<(), ZkError> {
        Ok(self.read_topic_settings(&self.zk.client()?, topic).await?)
    }

    pub async fn read_topic_settings(&self, client: &ZkClient, topic: &str) -> Result<(), Error> {
        let before = self.topic_settings(topic);
        let stored = settings::read(client, &topic_entity(topic)).await?;
        // another task may have set newer settings meanwhile
        if self.topic_settings(topic) == before {
            self.adopt_topic_settings(topic, stored);
        }
        Ok(())
    }

    /// Reads the settings of the topics in which a request gives a log its first role, and returns these topics. No request
    /// and no notification brings the settings of a new topic, and its logs may be there from an earlier one.
    pub(crate) async fn read_settings_for_roles(
        &self,
        request: &LeaderAndIsrRequest,
    ) -> BTreeSet<Arc<str>> {
        let all = AssignedRole::from_request(request).into_iter().map(|one| one.partition);
        let new = all.filter(|partition| !self.replicas.is_hosted(partition));
        let new = new.filter(|partition| partition.is_valid_folder_name());
        let topics: BTreeSet<Arc<str>> = new.map(|partition| partition.topic).collect();

        // the controller's first request can arrive just before the new session is handed to the broker
        for _ in 0..SESSION_POLLS {
            if topics.is_empty() || self.zk.client().is_ok() {
                break;
            }
            pause(SESSION_POLL_INTERVAL).await;
        }

        let reads = topics.iter().map(|topic| self.read_settings_for_role(topic));
        join_bounded(reads.collect()).await;
        topics
    }

    async fn read_settings_for_role(&self, topic: &str) {
        let Err(e) = self.read_with_session(topic).await else {
            return;
        };
        if !e.is_unreachable() {
            warn!("configuration of topic {topic}: {e}");
        }
        if self.stored.why_unknown(&topic_entity(topic)).is_none() {
            self.adopt_topic_settings(topic, Err(Unknown::NotRead));
        }
    }
}
