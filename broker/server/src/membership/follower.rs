//! Follows the notifications of changed settings, ACLs and delegation tokens, by the same rules for all three.
//!
//! - After a gap, a notification that cannot be read, or a new session, everything of that kind is read again.
//! - A znode that may not be read affects only its own entity. It is tried again, because `setAcl` sends no notification.
//! - ZooKeeper drops a watch that fires while its folder may not be read. So a probe looks for changes once per session timeout.
//! - A lost connection is no such case: each read waits for the next connection, so the changes keep their order.
#![allow(clippy::disallowed_methods, reason = "a driver: it times the retries")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_common::security::{CHANGE_FOLDERS, TOKEN_CHANGES};
use broker_common::zk::notifications::{Position, purge};
use broker_common::zk::{access, paths};
use broker_service::service::Broker;
use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::stat::Stat;
use proto_client::zk_client::{Error, ZkClient};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::error;

use super::configs;
use super::session::Inbox;

const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// The follower of one session.
pub(super) struct Follower {
    client: ZkClient,
    broker: Arc<Broker>,
    inbox: Arc<Inbox>,
    folders: Vec<&'static str>,
    /// Folders whose last look has failed, so they may have no watch.
    failed: BTreeSet<&'static str>,
    /// The zxid of each folder's last change of children, at its last listing.
    listed: BTreeMap<&'static str, i64>,
    retry_at: Instant,
}

impl Follower {
    pub(super) async fn start(client: ZkClient, broker: Arc<Broker>, inbox: Arc<Inbox>) -> Self {
        let mut folders = vec![paths::CONFIG_CHANGES];
        folders.extend(broker.access.acls.iter().flat_map(|_| CHANGE_FOLDERS));
        folders.extend(broker.access.tokens.iter().map(|_| TOKEN_CHANGES));

        let retry_at = Instant::now() + RETRY_PAUSE;
        let mut follower = Self {
            client,
            broker,
            inbox,
            folders,
            failed: BTreeSet::new(),
            listed: BTreeMap::new(),
            retry_at,
        };
        for folder in follower.folders.clone() {
            follower.on_watch_fired(folder).await;
        }
        follower
    }

    /// Applies the new notifications if `path` is one of their folders, and sets the watch for the next.
    pub(super) async fn on_watch_fired(&mut self, path: &str) {
        let Some(&folder) = self.folders.iter().find(|folder| **folder == path) else { return };
        let Err(error) = self.list_and_apply(folder).await else {
            self.failed.remove(folder);
            return;
        };

        if self.failed.insert(folder) && self.client.state().is_alive() {
            error!("{folder} cannot be followed, so its changes may take effect late: {error}");
        }
        let _ = self.apply(folder, None).await;
    }

    /// Applies the new notifications in the `changed` folders without a listing. The listing still follows, and reports errors.
    pub(super) async fn catch_up(&self, changed: &[&'static str]) {
        for folder in changed {
            if let Ok(Some(stat)) = self.client.exists(folder, false).await {
                let _ = self.apply_until(folder, &stat).await;
            }
        }
    }

    /// Waits for a session timeout, and then reads the zxid of each folder's last change of children.
    pub(super) fn probe(&self) -> impl Future<Output = BTreeMap<&'static str, i64>> + use<> {
        let client = self.client.clone();
        let folders = self.folders.clone();
        let pause = self.broker.config().zookeeper_session_timeout();
        async move {
            sleep(pause).await;

            let mut found = BTreeMap::new();
            for folder in folders {
                match client.exists(folder, false).await {
                    Ok(Some(stat)) => _ = found.insert(folder, stat.pzxid),
                    // A folder that may not be read counts as changed.
                    Err(error) if error.code() == Some(ErrorCode::NoAuth) => {
                        _ = found.insert(folder, i64::MAX)
                    }
                    Ok(None) | Err(_) => {}
                }
            }
            found
        }
    }

    /// Lists the folders that have changed without an event.
    pub(super) async fn on_probed(&mut self, found: BTreeMap<&'static str, i64>) {
        for (folder, zxid) in found {
            if self.listed.get(folder).is_none_or(|listed| *listed < zxid) {
                self.on_watch_fired(folder).await;
            }
        }
    }

    /// Waits until [`Self::retry`] is due, which may be for ever.
    pub(super) async fn wait_for_retry(&self) {
        if self.failed.is_empty() && self.broker.unreadable_znodes().is_empty() {
            std::future::pending::<()>().await;
        }
        sleep_until(self.retry_at).await;
    }

    pub(super) async fn retry(&mut self) {
        for folder in self.failed.clone() {
            self.on_watch_fired(folder).await;
        }

        // After an error, the znodes stay unknown until the next round.
        let _ = configs::retry_clients(&self.client, &self.broker).await;
        if let Some(acls) = &self.broker.access.acls {
            let _ = acls.retry_unreadable(&self.client).await;
        }
        if let Some(tokens) = &self.broker.access.tokens {
            let _ = tokens.retry_unreadable(&self.client).await;
        }
        self.retry_at = Instant::now() + RETRY_PAUSE;
    }

    async fn list_and_apply(&mut self, folder: &'static str) -> Result<(), Error> {
        let (names, stat) = match access::retry(|| self.client.get_children(folder, true)).await {
            // A tool creates a removed folder again with its next change.
            Err(error) if error.code() == Some(ErrorCode::NoNode) => {
                return match access::retry(|| self.client.exists(folder, true)).await? {
                    Some(_) => Err(error),
                    None => self.apply(folder, None).await,
                };
            }
            listed => listed?,
        };
        self.inbox.on_listed(folder, names.len());
        self.listed.insert(folder, stat.pzxid);

        self.apply_until(folder, &stat).await?;
        purge(&self.client, folder, names).await
    }

    async fn apply_until(&self, folder: &'static str, stat: &Stat) -> Result<(), Error> {
        let applied = &self.broker.settings.applied_notifications;
        let notifications = applied.read_later(&self.client, folder, stat).await?;
        let is_whole = notifications.is_none();
        match self.apply(folder, notifications).await {
            // A notification that was written by hand may name an impossible path.
            Err(_) if !is_whole => self.apply(folder, None).await?,
            applied => applied?,
        }
        applied.set(folder, Position::at_end(&self.client, stat));
        Ok(())
    }

    /// Reads the entities that the notifications name. `None` stands for all entities.
    async fn apply(&self, folder: &str, notifications: Option<Vec<Bytes>>) -> Result<(), Error> {
        let Self { client, broker, .. } = self;
        match (folder, &broker.access.tokens, &broker.access.acls) {
            (paths::CONFIG_CHANGES, ..) => {
                configs::apply_changes(client, broker, notifications).await
            }
            (TOKEN_CHANGES, Some(tokens), _) => tokens.apply_changes(client, notifications).await,
            (_, _, Some(acls)) => acls.apply_changes(client, notifications).await,
            _ => Ok(()),
        }
    }
}
