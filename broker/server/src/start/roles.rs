//! Runs the roles of a node with `process.roles`. The controller starts first and stops last, because the broker hands its
//! partitions over through the quorum.

use std::io::Write;
use std::sync::Arc;

use broker_common::config::KafkaConfig;
use broker_common::config::node::Node;
use broker_common::config::roles::idle_key_notes;
use broker_common::node::storage::FormattedNode;
use broker_common::node::voter_config;
use broker_service::service::Broker;
use proto::host_port::join_host_port;
use proto_runtime::logging::STARTUP;
use proto_runtime::process::thread_dump::ThreadDump;
use tracing::{info, warn};

use super::stop::{Lifetime, StopEvents};
use super::{run_broker, warn_of};
use crate::node::voter::Voter;
use crate::node::{address, cluster, unformatted};
use crate::start_error::{StartError, to_start_error};

pub(super) async fn run_node(
    config: &KafkaConfig,
    node: &Node,
    lifetime: Lifetime,
    mut stop_events: StopEvents,
    dump: &ThreadDump,
) -> Result<(), StartError> {
    let formatted = FormattedNode::read(config, node);
    let formatted = formatted.map_err(|error| unformatted::explain(error, config, node))?;
    voter_config::check_with_files(&formatted.config, &formatted.node).map_err(to_start_error)?;
    formatted.config.check_java_restrictions().map_err(to_start_error)?;

    warn_of(&formatted.config, lifetime);
    for line in idle_key_notes(&formatted.config.settings) {
        warn!("{line}");
    }
    info!(
        target: STARTUP,
        "Node {} starts from a file for KRaft, but this is not KRaft: its controllers are ZooKeeper servers, so Apache's nodes \
         cannot join them, and neither side opens the other's data",
        node.id
    );
    if formatted.is_of_sample {
        info!(
            target: STARTUP,
            "{} was formatted for a node, so zookeeper.connect has no effect: for a broker with ZooKeeper, name another folder in \
             log.dirs",
            node.metadata_dir.display()
        );
    }

    if node.controller.is_some() {
        tokio::select! {
            checked = address::check(&formatted) => checked?,
            stop = stop_events.wait() => return stop,
        }
        let voter = tokio::select! {
            voter = Voter::start(&formatted) => voter?,
            stop = stop_events.wait() => return stop,
        };
        stop_events.voter = Some(voter);
    }

    let result = run_in_cluster(formatted, lifetime, &mut stop_events, dump).await;
    if let Some(voter) = stop_events.voter.take() {
        voter.stop().await;
    }
    result
}

async fn run_in_cluster(
    formatted: FormattedNode,
    lifetime: Lifetime,
    stop_events: &mut StopEvents,
    dump: &ThreadDump,
) -> Result<(), StartError> {
    let config = tokio::select! {
        joined = cluster::join(&formatted) => joined?,
        stop = stop_events.wait() => return stop,
    };
    if formatted.node.has_broker {
        return run_broker(config, lifetime, stop_events, dump).await;
    }

    info!(target: STARTUP, "[ControllerServer id={}] started", formatted.node.id);
    log_started(formatted.node.id);
    stop_events.wait().await
}

/// Reports a node's broker as ready once a topic can be created. Testcontainers waits for these lines.
pub(super) async fn announce(broker: Arc<Broker>, lifetime: Lifetime) {
    broker.cluster.known.wait().await;
    broker.metadata.wait_for(|image| image.controller_id.is_some()).await;

    let id = broker.id;
    info!(target: STARTUP, "[BrokerLifecycleManager id={id}] Transitioning from RECOVERY to RUNNING.");
    log_started(id);

    if lifetime == Lifetime::Temporary {
        print_address(&broker);
    }
}

fn log_started(id: i32) {
    info!(target: STARTUP, "[KafkaRaftServer nodeId={id}] Kafka Server started");
}

/// Prints the first advertised listener with its bound port.
fn print_address(broker: &Broker) {
    let image = broker.metadata.load();
    let config = broker.config();
    let first = config.advertised_listeners.first();
    let point = first.and_then(|first| image.nodes.get(&broker.id)?.end_point(&first.name));
    let Some(point) = point else { return };

    let address = join_host_port(&point.host, point.port);
    // The reader may have ended.
    let _ = writeln!(std::io::stdout(), "{address}");
}
