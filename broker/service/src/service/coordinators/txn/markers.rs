//! Markers on their way to the leaders of their partitions, ours and Apache's. What fails goes back to the coordinator,
//! which asks again. Mirrors the sending half of `TransactionMarkerChannelManager`.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: a task for each broker, and for each request"
)]

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use broker_cluster::dial::Unreachable;
use broker_cluster::replication::versions::{Protocol, request_version};
use broker_cluster::txn::effect::{MarkerResult, Markers, Results};
use broker_cluster::txn::markers::{build_request, group_by_leader, results_of};
use broker_storage::threads::spawn_task;
use proto::kafka::messages::write_txn_markers::{WritableTxnMarkerResult, WriteTxnMarkersRequest};
use tokio::sync::{Semaphore, mpsc};
use tracing::debug;

use super::write_markers::{try_append_marker, write_markers};
use crate::service::coordinators::Coordinators;

/// The logger of markers, for its level in logging.yaml.
const LOGGER: &str = "broker::txn::markers";

/// Transactions in one request.
const MAX_TXNS_PER_REQUEST: usize = 1000;
/// Requests on their way to a broker. What comes meanwhile goes together, and a partition that is slow to commit holds up
/// no others.
const IN_FLIGHT: usize = 8;

type Queue = mpsc::UnboundedSender<Markers>;

/// Hands the markers of partitions that are led here straight to their shards, and queues the others. Runs under the
/// coordinator's lock.
pub(crate) fn route_markers(
    coordinators: &Weak<Coordinators>,
    queue: &Queue,
    mut markers: Markers,
) {
    let partitions = std::mem::take(&mut markers.partitions);
    let strong = coordinators.upgrade();
    let shared = Arc::new(markers.clone());
    for partition in partitions {
        let coordinators = coordinators.clone();
        let all = shared.clone();
        let at = partition.clone();
        let done = Box::new(move |code| {
            if let Some(coordinators) = coordinators.upgrade() {
                notify_coordinator(&coordinators, &all, vec![(at, MarkerResult::Answered(code))]);
            }
        });
        let append = |coordinators: &Arc<Coordinators>| {
            try_append_marker(coordinators, &markers, &partition, done)
        };
        if !strong.as_ref().is_some_and(append) {
            markers.partitions.push(partition);
        }
    }

    if !markers.partitions.is_empty() {
        // its task ends with the broker
        let _ = queue.send(markers);
    }
}

/// Sends what the coordinator asks for, as long as there is one.
pub(crate) async fn send(
    coordinators: Weak<Coordinators>,
    mut inbox: mpsc::UnboundedReceiver<Markers>,
) {
    let mut queues: HashMap<i32, Queue> = HashMap::new();
    while let Some(markers) = inbox.recv().await {
        let Some(strong) = coordinators.upgrade() else {
            return;
        };

        // a broker that has just started knows no partitions, and none of them is deleted
        strong.cluster.known.wait().await;
        let (leaders, failed) = group_by_leader(&strong.cluster.metadata.load(), &markers);
        if !failed.is_empty() {
            notify_coordinator(&strong, &markers, failed);
        }

        for (leader, markers) in leaders {
            let begin = || {
                let (queue, waiting) = mpsc::unbounded_channel();
                spawn_task(send_to(leader, coordinators.clone(), waiting));
                queue
            };
            // its task ends with the broker
            let _ = queues.entry(leader).or_insert_with(begin).send(markers);
        }
    }
}

fn notify_coordinator(coordinators: &Coordinators, markers: &Markers, results: Results) {
    if let Some(transactions) = coordinators.transactions.get() {
        transactions.with_machine(|machine, now| machine.on_markers_written(now, markers, results));
    }
}

/// One broker's queue.
async fn send_to(
    leader: i32,
    coordinators: Weak<Coordinators>,
    mut waiting: mpsc::UnboundedReceiver<Markers>,
) {
    let places = Arc::new(Semaphore::new(IN_FLIGHT));
    loop {
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };

        let mut all = Vec::new();
        let count = waiting.recv_many(&mut all, MAX_TXNS_PER_REQUEST).await;
        if count == 0 {
            return;
        }
        let Some(coordinators) = coordinators.upgrade() else {
            return;
        };

        spawn_task(async move {
            let request = build_request(&all);
            let answers = if leader == coordinators.cluster.id {
                Some(write_markers(&coordinators, &request.markers).await)
            } else {
                send_request(&coordinators, leader, &request).await
            };
            report_results(&coordinators, &all, answers);
            drop(place);
        });
    }
}

async fn send_request(
    coordinators: &Coordinators,
    leader: i32,
    request: &WriteTxnMarkersRequest,
) -> Option<Vec<WritableTxnMarkerResult>> {
    let protocol = Protocol::from_config(&coordinators.settings.config());
    let answered = async {
        let connection =
            coordinators.txn_connections.get_or_connect(&coordinators.cluster, leader).await?;
        let version = request_version::<WriteTxnMarkersRequest>(protocol, &connection)?;
        Ok::<_, Unreachable>(connection.call_with_version(version, request).await?)
    };
    match answered.await {
        Ok(response) => Some(response.markers),
        Err(why) => {
            debug!(target: LOGGER, "broker {leader} has not answered markers: {why}");
            None
        }
    }
}

/// Reports the result of each marker to the coordinator.
fn report_results(
    coordinators: &Coordinators,
    all: &[Markers],
    answers: Option<Vec<WritableTxnMarkerResult>>,
) {
    for (markers, results) in all.iter().zip(results_of(all, answers)) {
        notify_coordinator(coordinators, markers, results);
    }
}
