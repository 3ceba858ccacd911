//! The driver of session, registration and controllership: one task, one queue. Mirrors the ZooKeeper side
//! of kafka.server.KafkaServer and KafkaController.elect.
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of the session reads clocks and starts its task"
)]

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_cluster::controller::Event;
use broker_cluster::controller::driver::{ActiveController, ControlLoss};
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::log_election::{LogElections, Readiness};
use broker_cluster::txn::producer_id_blocks::skip_used_ids;
use broker_common::config::KafkaConfig;
use broker_common::ids::BrokerId;
use broker_common::zk::json::{self, BrokerInfo};
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::{access, paths};
use broker_service::service::Broker;
use broker_service::service::cluster::members;
use broker_service::service::recovery::local_logs::BrokerLogs;
use broker_service::service::roles::controller_channels::{Channels, controller_rules};
use broker_service::service::roles::missed_deletions;
use broker_storage::shard::{BootNotes, IdNotes};
use broker_storage::threads::spawn_task;
use proto_client::zk_client::{ClientConfig, Error, ZkClient, ZkEvents};
use proto_runtime::process::clock::now_ms;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::Interval;
use tracing::{error, info, warn};

use super::CONTROLLER;
use super::configs::reload_topics;
use super::connect::{RETRY_PAUSE, close_at_stop, connect};
use super::controller_requests::{answer_waiter, handle_request};
use super::controller_watch::{self, DeadController};
use super::election::{self, ElectionResult};
use super::follower::Follower;
use super::groups::read_protocols;
use super::lease_keeper;
use super::lifecycle::{Lifecycle, Next, Obstacle, Seen};
use super::registration::{Registration, has_running_twin, register};
use super::session::{Inbox, SessionEvent};
use super::session_file::{self, Machine};

/// Delay before a controller that had to resign starts again.
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// Delay before a new controller first checks whether the preferred replicas lead
/// (KafkaController.onControllerFailover).
const FIRST_BALANCE: Duration = Duration::from_secs(5);

/// Time that a stop gives the last run number, by which the next start notices an older copy of a disk or of ZooKeeper.
const LAST_RUN_TIMEOUT: Duration = Duration::from_secs(1);

/// The controller, as this broker knows it.
enum Controllership {
    /// The controller runs here, with the timer for balancing leaders if that is enabled.
    Here(Box<ActiveController<Channels>>, Option<Interval>),
    /// another broker, or no broker; the watch on /controller or the end of this future triggers the next election
    Elsewhere(Pin<Box<dyn Future<Output = DeadController> + Send>>),
    /// this broker, which had to resign and begins again after a while
    Resigned,
}

impl Controllership {
    fn active(&mut self) -> Option<&mut ActiveController<Channels>> {
        match self {
            Self::Here(active, _) => Some(active),
            Self::Elsewhere(_) | Self::Resigned => None,
        }
    }

    /// Waits for the next work that comes with time, which may be for ever.
    async fn wait_until_due(&mut self) -> DueWork {
        match self {
            Self::Here(_, Some(balances)) => {
                balances.tick().await;
                DueWork::Balance
            }
            Self::Elsewhere(death) => DueWork::Election(death.await),
            Self::Here(_, None) | Self::Resigned => std::future::pending().await,
        }
    }
}

/// Work that is due.
enum DueWork {
    /// Leadership returns to the preferred replicas.
    Balance,
    /// the process of the controller, another broker, has died
    Election(DeadController),
}

/// Keeps this broker's session with ZooKeeper, its registration, and the controller while it is here.
pub(crate) struct ClusterMembership {
    pub(crate) broker: Arc<Broker>,
    /// The current session.
    pub(crate) client: ZkClient,
    pub(crate) client_config: ClientConfig,
    pub(crate) cluster: json::ClusterId,
    pub(crate) info: BrokerInfo,
    pub(crate) log_dir: PathBuf,
    pub(crate) logs: Arc<BrokerLogs>,
    /// used by one step of this task at a time
    pub(crate) elections: Arc<Mutex<LogElections>>,
    /// Written and removed once this broker has left the ISRs of its suspect logs.
    pub(crate) boot: Option<BootNotes>,
    /// until this broker has registered
    pub(crate) ids: Option<IdNotes>,
    pub(crate) commands: mpsc::Receiver<ControllerRequest>,
    pub(crate) stop: watch::Receiver<bool>,
    /// gets one result: registered, or why not
    pub(crate) started: Option<oneshot::Sender<Result<(), String>>>,
}

impl ClusterMembership {
    /// Serves from the first session on until the stop, which interrupts whatever is under way: without ZooKeeper any
    /// of it may take for ever.
    pub(crate) async fn run(mut self, events: ZkEvents) {
        let mut stop = self.stop.clone();
        tokio::select! {
            () = self.run_sessions(events) => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
        self.leave().await;
    }

    /// Runs one session after another. Returns when another broker holds this broker's id.
    async fn run_sessions(&mut self, events: ZkEvents) {
        let start = Instant::now();
        // A server that has just started grants a session its whole timeout again, and rounds it up.
        let timeouts = self.client_config.session_timeout * 3 / 2;
        let timeouts = timeouts.as_millis().try_into().unwrap_or(u64::MAX);
        let (mut life, _) = Lifecycle::new(false, timeouts);
        let elapsed = || u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        let metrics = self.broker.metrics.clone();
        let mut inbox = Inbox::spawn(events, metrics, self.client.reach());
        let mut next = life.on_event(Seen::Connected, elapsed());
        let mut logged = None;
        let mut lost_since = None;

        loop {
            let seen = match next {
                Next::CloseOld => Seen::OldClosed,
                Next::Connect => {
                    inbox = self.reconnect().await;
                    Seen::Connected
                }
                Next::Register | Next::RegisterAfter { .. } => {
                    if let Next::RegisterAfter { ms, because } = &next {
                        if logged.as_ref() != Some(because) {
                            self.log_obstacle(because);
                            logged = Some(because.clone());
                        }
                        tokio::time::sleep(Duration::from_millis(*ms)).await;
                    }

                    let seen = self.register().await;
                    if let (Seen::Registered, Some(since)) = (&seen, lost_since) {
                        lost_since = None;
                        info!(
                            "ZooKeeper is back: registered again with session 0x{:x}, {} ms after the previous one was last usable",
                            self.client.session().id,
                            Instant::now().duration_since(since).as_millis()
                        );
                    }
                    seen
                }
                Next::Serve => {
                    lost_since = Some(self.serve_until_expiry(&inbox).await);
                    Seen::Ended
                }
                Next::Refuse(why) => {
                    if let Some(started) = self.started.take() {
                        let _ = started.send(Err(why));
                    }
                    return;
                }
            };
            next = life.on_event(seen, elapsed());
        }
    }

    /// Serves a registered session until it expires. Returns the time at which its connection was lost.
    async fn serve_until_expiry(&mut self, inbox: &Inbox) -> Instant {
        let client = self.client.clone();
        let broker = self.broker.clone();
        let info = self.info.clone();
        let logs = self.logs.clone();
        let elections = self.elections.clone();
        let mut elections = elections.lock().await;
        tokio::select! {
            never = elections.keep(&client, &*logs) => match never {},
            () = self.serve(&client, inbox) => {}
            never = lease_keeper::keep(&broker, &client, &info, inbox) => match never {},
        }
        lease_keeper::record_loss(&broker);

        let since = inbox.lost_since().unwrap_or_else(Instant::now);
        warn!(
            "ZooKeeper session 0x{:x} has expired ({} ms after its connection was lost); registering again",
            client.session().id,
            since.elapsed().as_millis()
        );
        election::record_expiry(client.session().id);
        self.broker.zk.set(None);
        since
    }

    fn log_obstacle(&self, obstacle: &Obstacle) {
        let config = self.broker.config();
        let settings = &config.settings;
        let id = self.broker.id;
        let id_key = if config.node.is_some() { "node.id" } else { "broker.id" };
        match obstacle {
            Obstacle::Taken(by) => warn!(
                "{}: {id_key}={id} is taken {by}; waiting for that session to end. After a power cut that is the \
                 session of this broker's former run. If another broker has it, give this one a number of its own",
                settings.location_of(id_key)
            ),
            Obstacle::Refused(why) if config.node.is_some() => {
                error!("registration of broker {id}: {why}; trying again each second");
            }
            Obstacle::Refused(why) => error!(
                "registration of broker {id}: {why}; trying again each second. If the path at the end of \
                 zookeeper.connect ({}) has been removed, restart this broker: its start creates the path",
                settings.location_of("zookeeper.connect")
            ),
        }
    }

    /// Notices an older ZooKeeper under the running broker. After the registration a start would find no difference.
    async fn skip_forgotten_producer_ids(&self) -> Result<(), Error> {
        let path = paths::run_record(self.broker.id);
        let node = access::get(&self.client, &path, false).await?;
        let record = node.and_then(|(data, _)| RunRecord::decode(&data));
        if record.map_or(0, |record| record.run) < self.logs.inventory.run() {
            skip_used_ids(&self.client, self.broker.id).await?;
        }
        Ok(())
    }

    /// A new session, however long it takes.
    async fn reconnect(&mut self) -> Arc<Inbox> {
        loop {
            let limit = self.client_config.session_timeout;
            match connect(&self.client_config, &self.broker.config(), limit).await {
                Ok((client, events)) => {
                    let reach = client.reach();
                    self.client = client;
                    if let Err(e) = self.skip_forgotten_producer_ids().await {
                        warn!("The counter of producer ids cannot be checked: {e}");
                    }
                    return Inbox::spawn(events, self.broker.metrics.clone(), reach);
                }
                Err(e) => warn!("{e}; retrying"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Takes this broker out of the ISRs if its logs may have lost records, before it can be elected. Returns the obstacle
    /// if that fails.
    async fn leave_isrs_if_unclean(&mut self) -> Option<Seen> {
        let shards = self.broker.shards().clone();
        let outcome =
            self.elections.lock().await.before_registration(&self.client, &*self.logs).await;
        match outcome {
            Ok(Readiness::Ready { missing, recreated }) => {
                self.logs.report_missing(&missing, &recreated)
            }
            Ok(Readiness::Taken { data, session }) => {
                return Some(self.identify_id_owner(&data, session).await);
            }
            Err(e) if self.client.state().is_alive() => return Some(Seen::Refused(e.to_string())),
            Err(_) => return Some(Seen::Ended),
        }

        if let Some(boot) = self.boot.take() {
            let note = async move {
                shards.recovery().finish().await;
                if let Err(e) = boot.write() {
                    warn!(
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
        None
    }

    /// Returns an obstacle if ZooKeeper has got another cluster's data since this broker's start. Java checks only at a start.
    async fn check_cluster_id(&self) -> Option<Seen> {
        let Some((data, _)) = access::get(&self.client, paths::CLUSTER_ID, false).await.ok()?
        else {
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

    async fn register(&mut self) -> Seen {
        if let Some(obstacle) = self.check_cluster_id().await {
            return obstacle;
        }

        // The survey of the disks must not take a deleted topic's log for that of a new topic.
        missed_deletions::apply(&self.client, &self.broker.roles).await;
        if let Some(obstacle) = self.leave_isrs_if_unclean().await {
            return obstacle;
        }

        // ZooKeeper may complete the registration after a kill. The next run must be able to close its session then.
        let stored = session_file::store(&self.log_dir, &self.client.session(), &Machine::read());

        self.info.timestamp_ms = now_ms();
        match self.try_register(&self.client).await {
            Ok(Seen::Registered) => {
                self.ids = None;
                // The broker does not wait for a disk that stalls. Without the file, its next start only takes longer.
                let log_dir = self.log_dir.clone();
                tokio::task::spawn_blocking(move || {
                    if let Err(e) = stored.and_then(|()| session_file::sync(&log_dir)) {
                        warn!("the session cannot be kept in {}: {e}", log_dir.display());
                    }
                });
                self.broker.zk.set(Some(self.client.clone()));
                Seen::Registered
            }
            Ok(seen) => seen,
            Err(e) if self.client.state().is_alive() => Seen::Refused(e.to_string()),
            Err(_) => Seen::Ended,
        }
    }

    async fn try_register(&self, client: &ZkClient) -> Result<Seen, Error> {
        let sent_ms = self.broker.lease.now_ms();
        let epoch = match register(client, self.broker.id, &self.info).await? {
            Registration::Done(epoch) => epoch,
            Registration::Taken(data, session) => {
                return Ok(self.identify_id_owner(&data, session).await);
            }
            Registration::JustEnded => {
                return Ok(Seen::Taken {
                    by: "by a session that has just ended".into(),
                    lives: false,
                });
            }
            Registration::Ended => return Ok(Seen::Ended),
        };

        // before the controller's requests are served: no partition lies in a directory without an id
        if let Some(ids) = self.ids.clone() {
            let written = tokio::task::spawn_blocking(move || ids.write()).await;
            if let Err(e) = written.unwrap_or_else(|e| Err(io::Error::other(e))) {
                return Ok(Seen::Failed(format!("its id cannot be written: {e}")));
            }
        }

        if self.info.lease.is_some() {
            lease_keeper::record_renewal(&self.broker.lease, client, sent_ms);
        }

        self.broker.cluster.set_epoch(epoch);
        let points: Vec<_> = self.info.end_points.iter().map(ToString::to_string).collect();
        info!(
            "Registered broker {} at path {} with addresses: {}, czxid (broker epoch): {epoch}",
            self.broker.id,
            paths::broker_id(self.broker.id),
            points.join(",")
        );
        Ok(Seen::Registered)
    }

    /// Finds the owner of this broker's id: a former run that was killed, or another broker, which
    /// answers.
    async fn identify_id_owner(&self, data: &[u8], session: i64) -> Seen {
        let points = BrokerInfo::decode(data).map_or_else(|_| Vec::new(), |info| info.end_points);
        let lives = has_running_twin(&self.broker, &points, &self.info).await;
        let by = match points.first() {
            Some(point) => format!("by {}:{} (session 0x{session:x})", point.host, point.port),
            None => format!("by session 0x{session:x}"),
        };
        Seen::Taken { by, lives }
    }

    /// Handles watches, the controller's election and events, and requests to the controller, until the session ends.
    async fn serve(&mut self, client: &ZkClient, inbox: &Inbox) {
        let mut follower = Follower::start(client, self.broker.clone(), inbox).await;
        let mut probe = Box::pin(follower.probe());
        read_protocols(client, &self.broker).await;
        members::join(client, &self.broker.cluster).await;
        missed_deletions::watch(client, &self.broker.roles);

        let (events, mut queue) = mpsc::channel(1024);
        let mut retry =
            tokio::time::interval_at(tokio::time::Instant::now() + RETRY_EVERY, RETRY_EVERY);
        let mut known_config = Arc::clone(&self.broker.config());
        let mut controllership = match self.run_election(client, &events, None).await {
            Ok(controllership) => controllership,
            Err(lost) => self.resign(client, &lost),
        };

        if !client.state().is_alive() {
            return;
        }

        // A broker that is the controller has joined only when it has applied its own first requests.
        let mut own_queue_drained =
            controllership.active().map(|controller| controller.transport().own_queue_drained());
        if own_queue_drained.is_none() {
            self.mark_joined();
        }

        loop {
            let mut done = tokio::select! {
                event = inbox.next_event() => match event {
                    SessionEvent::Ended => return,
                    SessionEvent::WaiterDue(waiter, folders) => {
                        follower.catch_up(&folders).await;
                        answer_waiter(waiter, controllership.active(), &mut queue).await
                    }
                    SessionEvent::TopicsChanged(names, waited) => match controllership.active() {
                        Some(controller) => {
                            self.broker.metrics.controller.queued.record(waited);
                            controller.on_topics_changed(names).await
                        }
                        None => Ok(()),
                    },
                    SessionEvent::Changed(path, waited) => {
                        if controllership.active().is_some() {
                            self.broker.metrics.controller.queued.record(waited);
                        }
                        follower.on_watch_fired(&path).await;
                        let done = self.on_watch_fired(client, &path, &mut controllership, &events).await;
                        // after the controller's work, which elects leaders
                        if path == paths::BROKER_IDS {
                            read_protocols(client, &self.broker).await;
                        }
                        done
                    }
                },
                () = wait_for_signal(&mut own_queue_drained), if own_queue_drained.is_some() => {
                    own_queue_drained = None;
                    self.mark_joined();
                    Ok(())
                }
                found = &mut probe => {
                    follower.on_probed(found).await;
                    probe.set(follower.probe());
                    Ok(())
                }
                () = follower.wait_for_retry() => {
                    follower.retry().await;
                    Ok(())
                }
                Some(event) = queue.recv() => match controllership.active() {
                    Some(controller) => controller.handle_event(event).await,
                    None => Ok(()),
                },
                Some(command) = self.commands.recv() => {
                    handle_request(command, controllership.active(), queue.len(), inbox).await
                }
                _ = retry.tick(), if matches!(controllership, Controllership::Resigned) => {
                    self.run_election(client, &events, None).await.map(|elected| controllership = elected)
                }
                due = controllership.wait_until_due() => match (due, controllership.active()) {
                    (DueWork::Balance, Some(controller)) => controller.handle_event(Event::BalanceLeaders).await,
                    (DueWork::Balance, None) => Ok(()),
                    (DueWork::Election(dead), _) => {
                        warn!(
                            target: CONTROLLER,
                            "the controller, broker {}, has died: it refuses connections or is silent, and its lease \
                             has ended",
                            dead.id
                        );
                        self.run_election(client, &events, Some(dead)).await.map(|elected| controllership = elected)
                    }
                },
            };

            // A controller reads the keys of the files only when it begins.
            let before = std::mem::replace(&mut known_config, Arc::clone(&self.broker.config()));
            let has_new_rules = !Arc::ptr_eq(&before, &known_config)
                && before.cluster_texts() != known_config.cluster_texts();
            if has_new_rules && done.is_ok() && controllership.active().is_some() {
                controllership = Controllership::Resigned;
                let elected = self.run_election(client, &events, None).await;
                done = elected.map(|elected| controllership = elected);
            }

            if let Err(lost) = done {
                controllership = self.resign(client, &lost);
                retry.reset();
                if !client.state().is_alive() {
                    return;
                }
            }
        }
    }

    /// Marks this broker as a member of the cluster.
    fn mark_joined(&mut self) {
        self.broker.cluster.mark_joined();
        if let Some(started) = self.started.take() {
            let _ = started.send(Ok(()));
        }
    }

    fn resign(&self, client: &ZkClient, lost: &ControlLoss) -> Controllership {
        let id = self.broker.id;
        match lost {
            ControlLoss::Fenced => {
                info!(target: CONTROLLER, "[Controller id={id}] resigned: {lost}")
            }
            lost if client.state().is_alive() => error!(
                target: CONTROLLER,
                "[Controller id={id}] resigned: {lost}; trying again in {} s",
                RETRY_EVERY.as_secs()
            ),
            lost => error!(target: CONTROLLER, "[Controller id={id}] resigned: {lost}"),
        }
        Controllership::Resigned
    }

    async fn on_watch_fired(
        &self,
        client: &ZkClient,
        path: &str,
        controllership: &mut Controllership,
        events: &mpsc::Sender<Event>,
    ) -> Result<(), ControlLoss> {
        match path {
            paths::CONFIG_CHANGES => match controllership.active() {
                Some(controller) => controller.handle_event(Event::TopicConfigs).await,
                None => Ok(()),
            },
            paths::MEMBERS => {
                members::read(client, &self.broker.cluster).await;
                Ok(())
            }
            _ if path.starts_with(paths::MISSED_DELETIONS) => {
                missed_deletions::watch(client, &self.broker.roles);
                Ok(())
            }
            paths::CONTROLLER => {
                let node = access::get(client, path, true).await?;
                let ours =
                    node.is_some_and(|(_, stat)| stat.ephemeral_owner == client.session().id);
                if ours && !matches!(controllership, Controllership::Elsewhere(_)) {
                    return Ok(());
                }
                *controllership = Controllership::Elsewhere(Box::pin(std::future::pending()));
                *controllership = self.run_election(client, events, None).await?;
                Ok(())
            }
            _ => match controllership.active() {
                Some(controller) => controller.on_watch_fired(path).await,
                None => Ok(()),
            },
        }
    }

    /// Competes for /controller, and begins as controller where that succeeds. `dead`: takes it from this one.
    async fn run_election(
        &self,
        client: &ZkClient,
        events: &mpsc::Sender<Event>,
        dead: Option<DeadController>,
    ) -> Result<Controllership, ControlLoss> {
        let elected =
            election::try_become_controller(client, BrokerId(self.broker.id), now_ms(), dead)
                .await?;
        let ElectionResult::Here { epoch, epoch_version } = elected else {
            let death =
                controller_watch::wait_for_controller_death(client.clone(), self.broker.clone());
            return Ok(Controllership::Elsewhere(Box::pin(death)));
        };

        let former = self.broker.metadata.load().controller_id;
        election::record_election(
            client,
            BrokerId(self.broker.id),
            epoch,
            former.map(BrokerId),
            dead,
        )
        .await;
        reload_topics(client, &self.broker).await?;

        let active = ActiveController::take_control(
            client.clone(),
            controller_rules(&self.broker.roles, epoch),
            epoch_version,
            self.broker.metrics.clone(),
            Channels::new(self.broker.roles.clone(), events.clone()),
        );
        let active = Box::new(active.await?);
        let first = tokio::time::Instant::now() + FIRST_BALANCE;
        let balances = balance_interval(&self.broker.config());
        let balances = balances.map(|period| tokio::time::interval_at(first, period));
        Ok(Controllership::Here(active, balances))
    }

    /// Closes the session on a clean shutdown, so that all brokers notice at once. The session's credentials are kept: if
    /// ZooKeeper has stopped first, the close cannot reach it, and it still has the session when both start again.
    async fn leave(&self) {
        if self.broker.zk.is_connected() && self.client.state().is_connected() {
            let elections = self.elections.lock().await;
            let _ = tokio::time::timeout(
                LAST_RUN_TIMEOUT,
                elections.advance_run(&self.client, &*self.logs),
            )
            .await;
        }
        self.broker.zk.set(None);
        close_at_stop(&self.client).await;
    }
}

/// Waits for the channel's result, or until its sender is gone.
async fn wait_for_signal(channel: &mut Option<oneshot::Receiver<()>>) {
    if let Some(channel) = channel {
        let _ = channel.await;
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
        assert_eq!(every(""), Some(Duration::from_secs(300)));
        assert_eq!(every("auto.leader.rebalance.enable=false"), None);
    }
}
