//! The end in good order: overlapping batches are answered, leaderships handed over, connections closed, logs flushed and closed.
//! Mirrors kafka.server.KafkaServer.shutdown and controlledShutdown.
//!
//! The hand-over waits for servers that run, because a busy controller or a follower that catches up still moves leaderships.
//! It has one deadline for servers that have gone. So the logs are closed before a container's engine kills the broker.
#![allow(clippy::disallowed_methods, reason = "ends what the start has started")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::dial::Timeouts;
use broker_cluster::replication::fetcher::dial_peer;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_service::service::Broker;
use broker_service::service::cluster::catch_up;
use broker_storage::metadata::ClusterImage;
use broker_storage::metrics::BrokerState;
use proto::kafka::messages::controlled_shutdown::ControlledShutdownRequest;
use proto::zk::client::ConnectString;
use proto_client::kafka_client::Connection;
use proto_client::zk_client::ZkClient;
use tokio::net::TcpStream;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at, sleep, timeout};
use tracing::{info, warn};

use crate::membership::session_file::{self, Machine};

/// Time without an answer after which the hand-over ends. The close of the session may take 2 s more, and Docker kills after 10 s.
const MIN_SILENCE: Duration = Duration::from_secs(5);
/// Time for the other brokers to take a stopping controller's last requests. One may first wait 2 s for its vouch to expire.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(2500);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Time for the answers to overlapping batches. They take a round trip, unless a follower hangs.
const OVERLAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Time in which a session must find another server of ZooKeeper.
const RECONNECT_TIMEOUT: Duration = Duration::from_millis(700);
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(300);
const CONNECTION_POLL_INTERVAL: Duration = Duration::from_millis(20);

const NO_ZOOKEEPER: &str = "ZooKeeper does not answer: leaderships stay where they are";

/// The brokers on which the next step of the hand-over depends.
enum Awaited {
    Controller,
    /// One of these may catch up, and can then lead.
    Followers(BTreeSet<i32>),
}

impl Awaited {
    fn brokers(&self, broker: &Broker) -> BTreeSet<i32> {
        match self {
            Self::Controller => broker.metadata.load().controller_id.into_iter().collect(),
            Self::Followers(followers) => followers.clone(),
        }
    }
}

pub(crate) async fn shut_down(
    broker: &Arc<Broker>,
    stop: &watch::Sender<bool>,
    net_stop: &watch::Sender<bool>,
    membership: tokio::task::JoinHandle<()>,
    session_dir: PathBuf,
) {
    info!("[KafkaServer id={}] shutting down", broker.id);

    // Other brokers may stop at the same time. Their batches need this follower, also in the epochs that a hand-over begins.
    end_overlap(broker).await;
    if let Some(fetchers) = broker.replicas.fetchers() {
        fetchers.begin_stop();
    }
    if broker.config().controlled_shutdown_enable {
        broker.metrics.state.set(BrokerState::PendingControlledShutdown);
        controlled_shutdown(broker).await;
    }

    broker.metrics.state.set(BrokerState::ShuttingDown);
    let _ = net_stop.send(true);
    let _ = stop.send(true);
    let _ = membership.await;
    if let Some(fetchers) = broker.replicas.fetchers() {
        fetchers.close();
    }

    if let Some(logs) = broker.replicas.take_logs().await {
        let epoch = broker.cluster.epoch();
        let inventory = broker.replicas.inventory().cloned();
        let close = move || {
            // The folder is still locked, so a session of this boot in the file is this run's.
            let machine = Machine::read();
            let session = session_file::load(&session_dir, &machine);

            let unsettled = inventory.map(|one| one.unsettled_dirs()).unwrap_or_default();
            logs.close_with_unsettled(epoch, &unsettled);

            // ZooKeeper may have missed the close. If this note fails, the next boot only waits for the session's end.
            if let Some(session) = session {
                let _ = session_file::mark_ended(&session_dir, session.id, &machine);
            }
        };
        let _ = tokio::task::spawn_blocking(close).await;
    }
    let _ = tokio::task::spawn_blocking(proto_status::history::close).await;
}

/// Answers the overlapping batches, because Apache's broker may start on these logs next. A producer still repeats those whose
/// answer was an error.
async fn end_overlap(broker: &Broker) {
    broker.overlap.begin_stop();
    if timeout(OVERLAP_TIMEOUT, broker.overlap.wait_for_answers()).await.is_err() {
        info!(
            "Some batches have no answer after {} ms. The stop continues, and their producers will send them again",
            OVERLAP_TIMEOUT.as_millis()
        );
    }
}

/// Hands the leaderships over, for as long as the servers that are needed for that still run.
async fn controlled_shutdown(broker: &Arc<Broker>) {
    let is_alone = broker.metadata.load().nodes.len() <= 1;
    if is_alone {
        return;
    }
    // A session without a connection may only be moving to another server.
    let Ok(zookeeper) = broker.zk.client() else { return warn!("{NO_ZOOKEEPER}") };

    let limit = MIN_SILENCE.max(retry_backoff(broker));
    let (awaited, observed) = watch::channel(Awaited::Controller);
    let steps = async {
        while zookeeper.wait_connected(limit).await.is_err() {
            sleep(CONNECTION_POLL_INTERVAL).await;
        }
        hand_over(broker, &awaited).await;

        // If ZooKeeper loses its quorum with this machine, no further controller tells the brokers the new states.
        if broker.cluster.is_controller() {
            let _ = timeout(ANNOUNCE_TIMEOUT, catch_up::wait_for_cluster(&broker.cluster)).await;
        }
    };
    tokio::select! {
        biased;
        () = steps => {}
        () = wait_for_lost_quorum(broker, &zookeeper) => warn!("{NO_ZOOKEEPER}"),
        () = wait_for_silence(broker, &zookeeper, &observed, limit) => warn!(
            "ZooKeeper, the controller or the followers have not answered for {} ms: leaderships stay where they are",
            limit.as_millis()
        ),
    }
}

fn retry_backoff(broker: &Broker) -> Duration {
    let ms = broker.config().controlled_shutdown_retry_backoff_ms;
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Asks the controller until no leadership can move, or until the configured tries are used up.
async fn hand_over(broker: &Arc<Broker>, awaited: &watch::Sender<Awaited>) {
    let mut tries = broker.config().controlled_shutdown_max_retries;
    // A retry after a change of the cluster uses up no try. Each broker may become the controller, and then leave.
    let mut early_retries = 2 * broker.metadata.load().nodes.len();

    while tries > 0 {
        let asked = broker.metadata.load_full();
        let has_new_controller = |now: &ClusterImage| now.controller_id != asked.controller_id;
        awaited.send_replace(Awaited::Controller);
        let answer = tokio::select! {
            biased;
            answer = ask_controller(broker) => answer,
            () = broker.metadata.wait_for(has_new_controller) => Err("the controller has changed".into()),
        };

        match answer {
            Ok(left) if left.is_empty() => {
                return info!("Controlled shutdown request returned successfully");
            }
            Ok(left) => {
                let followers = find_live_followers(broker, &left);
                if followers.is_empty() {
                    return warn!(
                        "{} partitions have no leader until this broker is back: no other replica of them is alive",
                        left.len()
                    );
                }
                info!("Remaining partitions to move: {}", left.len());
                awaited.send_replace(Awaited::Followers(followers));
            }
            // The next try follows at once.
            Err(why) if has_new_controller(&broker.metadata.load_full()) => {
                info!("controlled shutdown: {why}");
            }
            Err(why) => warn!("controlled shutdown: {why}"),
        }

        let change = broker.metadata.wait_for(|now| {
            early_retries > 0
                && (has_new_controller(now) || now.nodes.keys().ne(asked.nodes.keys()))
        });
        let backoff = if tries > 1 { retry_backoff(broker) } else { Duration::ZERO };
        let has_changed = timeout(backoff, change).await.is_ok();
        if has_changed {
            early_retries -= 1;
        } else {
            tries -= 1;
        }
    }
    warn!("Proceeding to do an unclean shutdown as all the controlled shutdown attempts failed");
}

/// Returns the other live replicas of these partitions, in sync or not.
fn find_live_followers(broker: &Broker, partitions: &[TopicPartition]) -> BTreeSet<i32> {
    let image = broker.metadata.load();
    let known = partitions.iter().filter_map(|at| image.partition(&at.topic, at.partition));
    let replicas = known.flat_map(|partition| &partition.replicas).copied();
    replicas.filter(|id| *id != broker.id && image.nodes.contains_key(id)).collect()
}

/// Returns when the session has no connection, and too few servers run to elect a leader. An election may take some seconds.
async fn wait_for_lost_quorum(broker: &Broker, zookeeper: &ZkClient) {
    let servers = broker.config().zookeeper_connect.clone();
    while zookeeper.wait_connected(RECONNECT_TIMEOUT).await.is_ok()
        || does_majority_listen(&servers).await
    {
        sleep(CONNECTION_POLL_INTERVAL).await;
    }
}

async fn does_majority_listen(connect: &str) -> bool {
    let Ok(ConnectString { servers, .. }) = ConnectString::parse(connect) else { return false };
    let mut attempts = JoinSet::new();
    for server in servers {
        attempts.spawn(timeout(ACCEPT_TIMEOUT, TcpStream::connect((server.host, server.port))));
    }

    let results = attempts.join_all().await;
    let listening = results.iter().filter(|result| matches!(result, Ok(Ok(_)))).count();
    2 * listening > results.len()
}

/// Returns when ZooKeeper or the awaited brokers have not answered for `limit`.
async fn wait_for_silence(
    broker: &Arc<Broker>,
    zookeeper: &ZkClient,
    awaited: &watch::Receiver<Awaited>,
    limit: Duration,
) {
    let wait_for_answers = || async {
        // The probes overlap, so that one which hangs does not hide the answer of a new controller.
        let mut probes = JoinSet::new();
        let mut ticks = interval_at(Instant::now() + PROBE_INTERVAL, PROBE_INTERVAL);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    for id in awaited.borrow().brokers(broker) {
                        probes.spawn(probe(broker.clone(), zookeeper.clone(), id));
                    }
                }
                Some(result) = probes.join_next() => if matches!(result, Ok(true)) {
                    return;
                },
            }
        }
    };
    while timeout(limit, wait_for_answers()).await.is_ok() {}
}

/// Returns whether both broker `id` and ZooKeeper's leader answer.
async fn probe(broker: Arc<Broker>, zookeeper: ZkClient, id: i32) -> bool {
    let is_running = id == broker.id || connect(&broker, id).await.is_ok();
    is_running && zookeeper.sync("/").await.is_ok()
}

/// Connects to another broker, and waits for its versions.
async fn connect(broker: &Broker, id: i32) -> Result<Connection, String> {
    let timeouts = Timeouts::from_config(&broker.config());
    let dialled = dial_peer(&*broker.cluster, BrokerId(id), &broker.id.to_string(), timeouts).await;
    dialled.map_err(|why| format!("broker {id}: {why}"))
}

/// The leaderships that have not moved.
async fn ask_controller(broker: &Arc<Broker>) -> Result<Vec<TopicPartition>, String> {
    if broker.cluster.is_controller() {
        let limit = Timeouts::from_config(&broker.config()).answer;
        let answer = timeout(limit, ask_own_controller(broker)).await;
        return answer.map_err(|_| format!("no answer within {} ms", limit.as_millis()))?;
    }

    let controller = broker.metadata.load().controller_id.ok_or("there is no controller")?;
    let connection = connect(broker, controller).await?;
    let request = ControlledShutdownRequest {
        broker_id: broker.id,
        broker_epoch: broker.cluster.epoch().get(),
        ..Default::default()
    };
    let answer = connection.call(&request).await.map_err(|e| e.to_string())?;
    if answer.error_code != proto::kafka::ErrorCode::NONE {
        return Err(format!("{:?}", answer.error_code));
    }

    Ok(answer
        .remaining_partitions
        .iter()
        .map(|one| TopicPartition::new(&one.topic_name, one.partition_index))
        .collect())
}

async fn ask_own_controller(broker: &Arc<Broker>) -> Result<Vec<TopicPartition>, String> {
    let (answer, answered) = oneshot::channel();
    let command = ControllerRequest::ControlledShutdown {
        broker: BrokerId(broker.id),
        broker_epoch: broker.cluster.epoch(),
        answer,
    };
    let sent = broker.cluster.membership.send(command).await;
    sent.map_err(|e| e.to_string())?;

    match answered.await {
        Ok(Ok(left)) => Ok(left.into_iter().collect()),
        Ok(Err(code)) => Err(format!("{code:?}")),
        Err(_) => Err("this broker is not the controller any more".into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn election_is_awaited_only_while_a_majority_listens() {
        let running = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stopped = TcpSocket::new_v4().unwrap();
        stopped.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let up = running.local_addr().unwrap();
        let down = stopped.local_addr().unwrap();

        assert!(does_majority_listen(&format!("{up},{up},{down}/kafka")).await);
        assert!(!does_majority_listen(&format!("{up},{down},{down}")).await);
    }
}
