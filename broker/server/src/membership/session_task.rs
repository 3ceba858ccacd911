//! The driver of sessions and registrations: one task, which also runs the lease and the controller. Mirrors the ZooKeeper side
//! of kafka.server.KafkaServer.
#![allow(clippy::disallowed_methods, reason = "a driver: it reads the clock for its messages")]

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::log_election::{LocalLogs, LogElections, Readiness};
use broker_common::zk::json::BrokerInfo;
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::{access, paths};
use broker_storage::mutants::{self, Mutant};
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{debug, info, warn};

use super::controllership::{Session, serve};
use super::host::Host;
use super::lifecycle::{Lifecycle, Next, Seen};
use super::registration::{Registration, register};
use super::session::Inbox;
use super::{election, lease_keeper};

/// Time that a stop gives the last run number, by which the next start notices an older copy of a disk or of ZooKeeper.
const LAST_RUN_TIMEOUT: Duration = Duration::from_secs(1);

/// Keeps this broker's session with ZooKeeper, its registration, and the controller while it is here.
pub struct ClusterMembership<H, L> {
    pub host: H,
    /// The current session.
    pub client: ZkClient,
    /// The timeout that this broker asks for.
    pub session_timeout: Duration,
    pub info: BrokerInfo,
    pub logs: Arc<L>,
    pub elections: LogElections,
    pub commands: mpsc::Receiver<ControllerRequest>,
    pub stop: watch::Receiver<bool>,
    /// gets one result: registered, or why not
    pub started: Option<oneshot::Sender<Result<(), String>>>,
}

impl<H: Host, L: LocalLogs> ClusterMembership<H, L> {
    /// Serves from the first session on until the stop, which interrupts whatever is under way: without ZooKeeper any
    /// of it may take for ever.
    pub async fn run(mut self, inbox: Arc<Inbox>) {
        let mut stop = self.stop.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.run_sessions(inbox) => {}
        }
        self.leave().await;
    }

    /// Runs one session after another. Returns when another broker holds this broker's id.
    async fn run_sessions(&mut self, mut inbox: Arc<Inbox>) {
        // A server that has just started grants a session its whole timeout again, and rounds it up.
        let timeouts = self.session_timeout * 3 / 2;
        let mut life = Lifecycle::new(timeouts.as_millis().try_into().unwrap_or(u64::MAX));
        let mut next = life.on_event(Seen::Connected, self.logs.now_ms());
        let mut logged = None;
        let mut lost_since = None;

        loop {
            let seen = match next {
                Next::Connect => {
                    (self.client, inbox) = self.host.reconnect().await;
                    Seen::Connected
                }
                Next::Register | Next::RegisterAfter { .. } => {
                    if let Next::RegisterAfter { ms, because } = &next {
                        if logged.as_ref() != Some(because) {
                            self.host.log_obstacle(because);
                            logged = Some(because.clone());
                        }
                        pause(Duration::from_millis(*ms)).await;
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
            next = life.on_event(seen, self.logs.now_ms());
        }
    }

    /// Serves a registered session until it expires. Returns the time at which its connection was lost.
    async fn serve_until_expiry(&mut self, inbox: &Arc<Inbox>) -> Instant {
        let (host, client) = (&self.host, &self.client);
        let session = Session {
            host,
            client,
            inbox,
            commands: &mut self.commands,
            started: &mut self.started,
        };
        // The lease comes first, because the others may use up the task's share of the runtime.
        tokio::select! {
            biased;
            never = lease_keeper::keep(host, client, &self.info, inbox) => match never {},
            never = self.elections.keep(client, &*self.logs) => match never {},
            never = mark_running(client, host.leadership().id, &*self.logs) => match never {},
            () = serve(session) => {}
        }
        lease_keeper::record_loss(host);

        let since = inbox.lost_since().unwrap_or_else(Instant::now);
        warn!(
            "ZooKeeper session 0x{:x} has expired ({} ms after its connection was lost); registering again",
            client.session().id,
            since.elapsed().as_millis()
        );
        election::record_expiry(client.session().id);
        host.on_unregistered();
        since
    }

    /// Takes this broker out of the ISRs if its logs may have lost records, before it can be elected. Returns the obstacle
    /// if that fails.
    async fn leave_isrs_if_unclean(&mut self) -> Option<Seen> {
        if mutants::is_active(Mutant::RegisterBeforeSurvey) {
            return None;
        }
        match self.elections.before_registration(&self.client, &*self.logs).await {
            Ok(Readiness::Ready { missing, recreated }) => {
                self.host.on_surveyed(&missing, &recreated).await;
                None
            }
            Ok(Readiness::Taken { data, session }) => {
                Some(self.identify_id_owner(&data, session).await)
            }
            Err(e) => Some(self.explain(&e)),
        }
    }

    fn explain(&self, error: &Error) -> Seen {
        if self.client.state().is_alive() { Seen::Refused(error.to_string()) } else { Seen::Ended }
    }

    async fn register(&mut self) -> Seen {
        if let Some(obstacle) = self.host.prepare(&self.client).await {
            return obstacle;
        }
        if let Some(obstacle) = self.leave_isrs_if_unclean().await {
            return obstacle;
        }

        // ZooKeeper may complete the registration after a kill. The next run must be able to close its session then.
        self.host.store_session(&self.client);

        self.info.timestamp_ms = self.host.wall_ms();
        let seen = self.try_register().await.unwrap_or_else(|e| self.explain(&e));
        if seen == Seen::Registered {
            self.host.on_registered(&self.client);
        }
        seen
    }

    async fn try_register(&self) -> Result<Seen, Error> {
        let client = &self.client;
        let leadership = self.host.leadership();
        let sent_ms = leadership.lease.now_ms();
        let epoch = match register(client, leadership.id, &self.info).await? {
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
        if let Err(e) = self.host.write_ids().await {
            return Ok(Seen::Failed(format!("its id cannot be written: {e}")));
        }

        if self.info.lease.is_some() {
            lease_keeper::record_renewal(&leadership.lease, client, sent_ms);
        }

        self.host.set_epoch(epoch);
        let points: Vec<_> = self.info.end_points.iter().map(ToString::to_string).collect();
        info!(
            "Registered broker {} at path {} with addresses: {}, czxid (broker epoch): {epoch}",
            leadership.id,
            paths::broker_id(leadership.id),
            points.join(",")
        );
        Ok(Seen::Registered)
    }

    /// Finds the owner of this broker's id: a former run that was killed, or another broker, which
    /// answers.
    async fn identify_id_owner(&self, data: &[u8], session: i64) -> Seen {
        let points = BrokerInfo::decode(data).map_or_else(|_| Vec::new(), |info| info.end_points);
        let lives = self.host.has_running_twin(&points, &self.info).await;
        let by = match points.first() {
            Some(point) => format!("by {}:{} (session 0x{session:x})", point.host, point.port),
            None => format!("by session 0x{session:x}"),
        };
        Seen::Taken { by, lives }
    }

    /// Closes the session on a clean shutdown, so that all brokers notice at once. The session's credentials are kept: if
    /// ZooKeeper has stopped first, the close cannot reach it, and it still has the session when both start again.
    async fn leave(&self) {
        if self.host.is_connected() && self.client.state().is_connected() {
            tokio::select! {
                biased;
                _ = self.elections.end_run(&self.client, &*self.logs) => {}
                () = pause(LAST_RUN_TIMEOUT) => {}
            }
        }
        self.host.on_unregistered();
        self.host.close(&self.client).await;
    }
}

/// Records that this broker may reserve producer ids from now on. Without replicated partitions, nothing else writes its record.
async fn mark_running(client: &ZkClient, id: i32, logs: &impl LocalLogs) -> Infallible {
    let path = paths::run_record(id);
    let mark = async {
        let Some((data, stat)) = access::get(client, &path, false).await? else { return Ok(()) };
        let Some(record) = RunRecord::decode(&data) else { return Ok(()) };
        let data = RunRecord { is_running: true, ..record }.encode();
        // A new run number changes the version, and comes with the same mark.
        access::retry(|| client.set_data(&path, Some(&data), stat.version)).await.map(drop)
    };

    if logs.reserves_producer_ids()
        && let Err(error) = mark.await
    {
        debug!("{path} is not marked as running: {error}");
    }
    std::future::pending().await
}
