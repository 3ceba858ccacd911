//! The controller (kafka.controller:type=KafkaController, ControllerStats, ControllerEventManager,
//! ControllerChannelManager). Zeros on all brokers but the controller, as in Kafka.
#![allow(clippy::disallowed_methods, reason = "does not wait for a busy controller")]

use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::request::{ControllerMetrics, ControllerRequest};
use broker_service::service::Broker;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Group, MetricsBuilder};

const CONTROLLER_CHANNEL_MANAGER: Group = Group("kafka.controller", "ControllerChannelManager");
const CONTROLLER_EVENT_MANAGER: Group = Group("kafka.controller", "ControllerEventManager");
const CONTROLLER_STATS: Group = Group("kafka.controller", "ControllerStats");
const KAFKA_CONTROLLER: Group = Group("kafka.controller", "KafkaController");
const METADATA_LOADER: Group = Group("kafka.server", "MetadataLoader");

/// A controller that waits for ZooKeeper must not keep Prometheus waiting.
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn export_controller(broker: &Arc<Broker>, out: &mut MetricsBuilder<'_>) {
    export_cluster(broker, out);
    let meters = &broker.metrics.controller;
    out.add_value(
        KAFKA_CONTROLLER.named(
            "ControllerState",
            "What the controller is at work on (kafka.controller.ControllerState); 0 idle",
        ),
        meters.state(),
    );

    for (name, latency) in meters.times() {
        let name = format!("{name}RateAndTimeMs");
        out.add_timer(
            CONTROLLER_STATS.named(&name, "Milliseconds of a task of the controller"),
            latency,
        );
    }

    out.add_latency(
        CONTROLLER_EVENT_MANAGER
            .named("EventQueueTimeMs", "Milliseconds that events waited for the controller"),
        &meters.queued,
    );
    out.add_meter(
        CONTROLLER_STATS.named(
            "UncleanLeaderElectionsPerSec",
            "Leaders elected outside the ISR, with loss of data",
        ),
        meters.unclean_elections.get(),
    );

    let asked = if broker.cluster.is_controller() {
        query_controller(broker).await
    } else {
        Some(ControllerMetrics::default())
    };
    let Some(values) = asked else {
        return;
    };

    export_deletions(&values, out);
    export_queues(&values, out);
}

async fn query_controller(broker: &Arc<Broker>) -> Option<ControllerMetrics> {
    let (answer, answered) = oneshot::channel();
    let command = ControllerRequest::Metrics { answer };
    timeout(CONTROLLER_TIMEOUT, async {
        broker.cluster.membership.send(command).await.ok()?;
        answered.await.ok()
    })
    .await
    .ok()?
}

/// Metrics that every broker derives from the metadata.
fn export_cluster(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let image = broker.metadata.load();
    let active = broker.cluster.is_controller();
    let partitions = || image.topics.values().flat_map(|t| t.partitions.values());
    let here = |count: usize| if active { count } else { 0 };
    let offline = partitions().filter(|p| !image.nodes.contains_key(&p.leader)).count();
    let imbalanced = partitions().filter(|p| p.replicas.first() != Some(&p.leader)).count();
    for (name, help, value) in [
        ("ActiveControllerCount", "1 on the broker that is the controller", here(1)),
        ("OfflinePartitionsCount", "Partitions without a leader", here(offline)),
        (
            "PreferredReplicaImbalanceCount",
            "Partitions that are not led by their preferred replica",
            here(imbalanced),
        ),
        ("GlobalTopicCount", "Topics of the cluster", here(image.topics.size())),
        ("GlobalPartitionCount", "Partitions of the cluster", here(partitions().count())),
        ("ActiveBrokerCount", "Brokers that are registered", here(image.nodes.len())),
    ] {
        out.add_value(KAFKA_CONTROLLER.named(name, help), value);
    }

    out.add_value(
        METADATA_LOADER
            .named("CurrentControllerId", "Id of the controller; -1 while there is none"),
        image.controller_id.unwrap_or(-1),
    );
}

fn export_deletions(values: &ControllerMetrics, out: &mut MetricsBuilder<'_>) {
    for (name, help, value) in [
        ("TopicsToDeleteCount", "Topics that are being deleted", values.topics_to_delete),
        (
            "TopicsIneligibleToDeleteCount",
            "Topics whose deletion waits for a broker that is away",
            values.topics_ineligible,
        ),
        ("ReplicasToDeleteCount", "Replicas that are being deleted", values.replicas_to_delete),
        (
            "ReplicasIneligibleToDeleteCount",
            "Replicas whose deletion waits for their broker",
            values.replicas_ineligible,
        ),
    ] {
        out.add_value(KAFKA_CONTROLLER.named(name, help), value);
    }
}

fn export_queues(values: &ControllerMetrics, out: &mut MetricsBuilder<'_>) {
    out.add_value(
        CONTROLLER_EVENT_MANAGER.named("EventQueueSize", "Events that wait for the controller"),
        values.events,
    );

    let queue = CONTROLLER_CHANNEL_MANAGER
        .named("QueueSize", "Requests of the controller that wait for a broker");
    for (broker, waiting) in &values.channels {
        out.add_value(queue.tagged(&[("broker-id", &broker.to_string())]), *waiting);
    }

    out.add_value(
        CONTROLLER_CHANNEL_MANAGER
            .named("TotalQueueSize", "Requests of the controller that wait for brokers"),
        values.channels.iter().map(|(_, waiting)| waiting).sum::<usize>(),
    );
}
