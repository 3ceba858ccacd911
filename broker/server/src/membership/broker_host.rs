//! The real broker's side of the session's loops: its files, its settings and its channels.
#![allow(clippy::disallowed_methods, reason = "a driver: it reads clocks and writes files")]

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::request::QueueMarks;
use broker_cluster::controller::{Event, Rules};
use broker_cluster::txn::producer_id_blocks::{has_unfinished_run, skip_used_ids};
use broker_common::config::{EndPoint, KafkaConfig};
use broker_common::ids::{BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::{self, BrokerInfo};
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::{access, paths};
use broker_service::service::Broker;
use broker_service::service::leadership::broker_watch::wait_until_replaced;
use broker_service::service::recovery::local_logs::BrokerLogs;
use broker_service::service::roles::controller_channels::{Channels, controller_rules};
use broker_service::service::roles::missed_deletions;
use broker_storage::metrics::Metrics;
use broker_storage::shard::{BootNotes, IdNotes};
use broker_storage::threads::spawn_task;
use proto_client::zk_client::{ClientConfig, Error, ZkClient};
use proto_runtime::process::clock::now_ms;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, Interval};
use tracing::{error, warn};

use super::configs::reload_topics;
use super::connect::{RETRY_PAUSE, close_at_stop, connect};
use super::controller_watch::{DeadController, wait_for_controller_death};
use super::followed::Followed;
use super::host::{Host, QueuedTransport, Registrant};
use super::lifecycle::{Obstacle, Seen};
use super::registration::has_running_twin;
use super::session::Inbox;
use super::session_file::{self, Machine};

/// The logger of the session, for its level in logging.yaml.
const LOGGER: &str = "broker::membership::session_task";

/// Delay before a new controller first checks whether the preferred replicas lead
/// (KafkaController.onControllerFailover).
const FIRST_BALANCE: Duration = Duration::from_secs(5);

pub(crate) struct BrokerHost {
    pub(crate) broker: Arc<Broker>,
    pub(crate) client_config: ClientConfig,
    pub(crate) cluster: json::ClusterId,
    pub(crate) log_dir: PathBuf,
    pub(crate) logs: Arc<BrokerLogs>,
    /// Written and removed once this broker has left the ISRs of its suspect logs.
    pub(crate) boot: Option<BootNotes>,
    /// until this broker has registered
    pub(crate) ids: Option<IdNotes>,
    /// why the session of the present attempt is not in its file
    pub(crate) store_error: Option<io::Error>,
}

impl BrokerHost {
    /// Notices an older ZooKeeper under the running broker. After the registration a start would find no difference.
    async fn skip_forgotten_producer_ids(&self, client: &ZkClient) -> Result<(), Error> {
        let path = paths::run_record(self.broker.id);
        let node = access::get(client, &path, false).await?;
        let record = node.and_then(|(data, _)| RunRecord::decode(&data));
        let is_older = record.map_or(0, |record| record.run) < self.logs.inventory.run();
        if is_older || has_unfinished_run(client, self.broker.id).await? {
            skip_used_ids(client, self.broker.id).await?;
        }
        Ok(())
    }

    /// Returns an obstacle if ZooKeeper has got another cluster's data since this broker's start. Java checks only at a start.
    async fn check_cluster_id(&self, client: &ZkClient) -> Option<Seen> {
        let Some((data, _)) = access::get(client, paths::CLUSTER_ID, false).await.ok()? else {
            // Controllers that were formatted again are about to found another cluster.
            let why =
                "the quorum has lost this broker's cluster, and its next start says what to do";
            return self.cluster.instance_id.is_some().then(|| Seen::Refused(why.to_owned()));
        };

        let cluster = json::ClusterId::decode(&data).ok()?;
        let found = cluster.unique();
        let own = self.cluster.unique();
        (found != own).then(|| {
            Seen::Refused(format!(
                "ZooKeeper now has the cluster {found}, and this broker has started in {own}. Its next start says which side \
                 is new"
            ))
        })
    }
}

impl Registrant for BrokerHost {
    async fn reconnect(&self) -> (ZkClient, Arc<Inbox>) {
        loop {
            let limit = self.client_config.session_timeout;
            match connect(&self.client_config, &self.broker.config(), limit).await {
                Ok((client, events)) => {
                    if let Err(e) = self.skip_forgotten_producer_ids(&client).await {
                        warn!(target: LOGGER, "The counter of producer ids cannot be checked: {e}");
                    }
                    let inbox = Inbox::spawn(events, self.broker.metrics.clone(), client.reach());
                    return (client, inbox);
                }
                Err(e) => warn!(target: LOGGER, "{e}; retrying"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn prepare(&self, client: &ZkClient) -> Option<Seen> {
        if let Some(obstacle) = self.check_cluster_id(client).await {
            return Some(obstacle);
        }

        // The survey of the disks must not take a deleted topic's log for that of a new topic.
        missed_deletions::apply(client, &self.broker.roles).await;
        None
    }

    async fn on_surveyed(&mut self, missing: &[TopicPartition], recreated: &[TopicPartition]) {
        self.logs.report_missing(missing, recreated);

        let shards = self.broker.shards().clone();
        if let Some(boot) = self.boot.take() {
            let note = async move {
                shards.recovery().finish().await;
                if let Err(e) = boot.write() {
                    warn!(
                        target: LOGGER,
                        "{e}: the next start will take its logs for those of a machine that has lost power"
                    );
                }
            };

            if self.broker.shards().recovery().partitions().is_empty() {
                note.await;
            } else {
                // The note follows the recovery. After a crash in between, the next start checks the logs as thoroughly.
                spawn_task(note);
            }
        }
    }

    fn store_session(&mut self, client: &ZkClient) {
        let stored = session_file::store(&self.log_dir, &client.session(), &Machine::read());
        self.store_error = stored.err();
    }

    async fn has_running_twin(&self, points: &[EndPoint], own: &BrokerInfo) -> bool {
        has_running_twin(&self.broker, points, own).await
    }

    fn log_obstacle(&self, obstacle: &Obstacle) {
        let config = self.broker.config();
        let settings = &config.settings;
        let id = self.broker.id;
        let id_key = if config.node.is_some() { "node.id" } else { "broker.id" };
        match obstacle {
            Obstacle::Taken(by) => warn!(
                target: LOGGER,
                "{}: {id_key}={id} is taken {by}; waiting for that session to end. After a power cut that is the \
                 session of this broker's former run. If another broker has it, give this one a number of its own",
                settings.location_of(id_key)
            ),
            Obstacle::Refused(why) if config.node.is_some() => {
                error!(target: LOGGER, "registration of broker {id}: {why}; trying again each second");
            }
            Obstacle::Refused(why) => error!(
                target: LOGGER,
                "registration of broker {id}: {why}; trying again each second. If the path at the end of \
                 zookeeper.connect ({}) has been removed, restart this broker: its start creates the path",
                settings.location_of("zookeeper.connect")
            ),
        }
    }

    async fn write_ids(&self) -> io::Result<()> {
        let Some(ids) = self.ids.clone() else { return Ok(()) };
        let written = tokio::task::spawn_blocking(move || ids.write()).await;
        written.unwrap_or_else(|e| Err(io::Error::other(e)))
    }

    fn on_registered(&mut self, client: &ZkClient) {
        self.ids = None;

        // The broker does not wait for a disk that stalls. Without the file, its next start only takes longer.
        let log_dir = self.log_dir.clone();
        let stored = self.store_error.take().map_or(Ok(()), Err);
        tokio::task::spawn_blocking(move || {
            if let Err(e) = stored.and_then(|()| session_file::sync(&log_dir)) {
                warn!(target: LOGGER, "the session cannot be kept in {}: {e}", log_dir.display());
            }
        });
        self.broker.zk.set(Some(client.clone()));
    }

    fn is_connected(&self) -> bool {
        self.broker.zk.is_connected()
    }

    fn on_unregistered(&self) {
        self.broker.zk.set(None);
    }

    async fn close(&self, client: &ZkClient) {
        close_at_stop(client).await;
    }
}

impl Host for BrokerHost {
    type Follower = Followed;
    type Transport = Channels;
    type ControllerWatch = Pin<Box<dyn Future<Output = DeadController> + Send>>;

    fn wall_ms(&self) -> i64 {
        now_ms()
    }

    fn metrics(&self) -> &Arc<Metrics> {
        &self.broker.metrics
    }

    async fn follow(&self, client: &ZkClient, inbox: &Arc<Inbox>) -> Followed {
        Followed::start(client.clone(), self.broker.clone(), inbox.clone()).await
    }

    fn mark_joined(&self) {
        self.broker.cluster.mark_joined();
    }

    fn watch_controller(&self, client: &ZkClient) -> Self::ControllerWatch {
        let (client, broker) = (client.clone(), self.broker.clone());
        Box::pin(async move {
            let client = &client;
            let watch = |watched| async move {
                let config = Arc::clone(&broker.config());
                wait_until_replaced(client, &config, &watched).await;
            };
            wait_for_controller_death(client, watch).await
        })
    }

    async fn reload_topics(&self, client: &ZkClient) -> Result<(), Error> {
        reload_topics(client, &self.broker).await
    }

    fn rules(&self, epoch: ControllerEpoch) -> Rules {
        controller_rules(&self.broker.roles, epoch)
    }

    fn transport(&self, events: mpsc::Sender<Event>) -> Channels {
        Channels::new(self.broker.roles.clone(), events)
    }

    fn start_balances(&self) -> Option<Interval> {
        let period = balance_interval(&self.broker.config())?;
        Some(tokio::time::interval_at(Instant::now() + FIRST_BALANCE, period))
    }
}

impl QueuedTransport for Channels {
    fn queued_counts(&self) -> Vec<(BrokerId, usize)> {
        Channels::queued_counts(self)
    }

    fn mark_queues(&self) -> QueueMarks {
        Channels::mark_queues(self)
    }

    fn own_queue_drained(&self) -> oneshot::Receiver<()> {
        Channels::own_queue_drained(self)
    }
}

/// Interval at which leadership returns to preferred replicas; `None`: never.
fn balance_interval(config: &KafkaConfig) -> Option<Duration> {
    let seconds = config.leader_imbalance_check_interval_seconds;
    let period = Duration::from_secs(u64::try_from(seconds).unwrap_or(300).max(1));
    config.auto_leader_rebalance_enable.then_some(period)
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;
    use broker_common::config::Settings;

    #[test]
    fn leaders_are_balanced_where_that_is_wanted() {
        let every = |line: &str| {
            let text = format!("zookeeper.connect=a:1\n{line}");
            let file = Properties::parse("f", text.as_bytes()).unwrap();
            balance_interval(&KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap())
        };
        assert_eq!(every(""), Some(Duration::from_mins(5)));
        assert_eq!(every("auto.leader.rebalance.enable=false"), None);
    }
}
