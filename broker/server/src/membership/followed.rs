//! All that a real broker follows in ZooKeeper beside its controller: notifications, members, missed deletions and registrations.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use broker_common::config::KafkaConfig;
use broker_common::zk::paths;
use broker_service::service::Broker;
use broker_service::service::cluster::members;
use broker_service::service::roles::missed_deletions;
use proto_client::zk_client::ZkClient;

use super::announcements::read_announcements;
use super::follower::Follower;
use super::groups::adopt_protocols;
use super::host::Follow;
use super::session::Inbox;

/// The zxid of each folder's last change of children.
type Probed = BTreeMap<&'static str, i64>;

pub(crate) enum Due {
    Probed(Probed),
    Retry,
}

pub(crate) struct Followed {
    client: ZkClient,
    broker: Arc<Broker>,
    notifications: Follower,
    probe: Pin<Box<dyn Future<Output = Probed> + Send>>,
    known_config: Arc<KafkaConfig>,
}

impl Followed {
    pub(super) async fn start(client: ZkClient, broker: Arc<Broker>, inbox: Arc<Inbox>) -> Self {
        let notifications = Follower::start(client.clone(), broker.clone(), inbox).await;
        let probe = Box::pin(notifications.probe());
        follow_registrations(&client, &broker).await;
        members::join(&client, &broker.cluster).await;
        missed_deletions::watch(&client, &broker.roles);

        let known_config = Arc::clone(&broker.config());
        Self { client, broker, notifications, probe, known_config }
    }
}

async fn follow_registrations(client: &ZkClient, broker: &Broker) {
    if let Some(registrations) = read_announcements(client, &broker.overlap).await {
        adopt_protocols(broker, registrations);
    }
}

impl Follow for Followed {
    type Due = Due;

    async fn before_controller(&mut self, path: &str) -> bool {
        if path == paths::BROKER_IDS {
            self.broker.overlap.forget_announcements();
        }
        self.notifications.on_watch_fired(path).await;
        if path == paths::MEMBERS {
            members::read(&self.client, &self.broker.cluster).await;
            return false;
        }
        if path.starts_with(paths::MISSED_DELETIONS) {
            missed_deletions::watch(&self.client, &self.broker.roles);
            return false;
        }
        true
    }

    async fn after_controller(&mut self, path: &str) {
        if path == paths::BROKER_IDS {
            follow_registrations(&self.client, &self.broker).await;
        }
    }

    fn catch_up(&self, folders: &[&'static str]) -> impl Future<Output = ()> {
        self.notifications.catch_up(folders)
    }

    async fn wait_until_due(&mut self) -> Due {
        tokio::select! {
            found = &mut self.probe => Due::Probed(found),
            () = self.notifications.wait_for_retry() => Due::Retry,
        }
    }

    async fn on_due(&mut self, due: Due) {
        match due {
            Due::Probed(found) => {
                self.notifications.on_probed(found).await;
                self.probe = Box::pin(self.notifications.probe());
            }
            Due::Retry => self.notifications.retry().await,
        }
    }

    fn take_new_rules(&mut self) -> bool {
        let before = std::mem::replace(&mut self.known_config, Arc::clone(&self.broker.config()));
        !Arc::ptr_eq(&before, &self.known_config)
            && before.cluster_texts() != self.known_config.cluster_texts()
    }
}
