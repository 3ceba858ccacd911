//! The controller (kafka.controller:type=KafkaController, ControllerStats, ControllerEventManager,
//! ControllerChannelManager). Zeros on all brokers but the controller, as in Kafka.
#![allow(clippy::disallowed_methods, reason = "does not wait for a busy controller")]

use std::sync::Arc;
use std::time::Duration;

use proto_runtime::metrics::telemetry::Metric;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{MetricsBuilder, count_of};
use crate::controller::request::{ControllerMetrics, ControllerRequest};
use crate::service::Broker;

/// A controller that waits for ZooKeeper must not keep Prometheus waiting.
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn export_controller(broker: &Arc<Broker>, out: &mut MetricsBuilder) {
    export_cluster(broker, out);
    let meters = &broker.metrics.controller;
    out.add_gauge(
        "kafka_controller_kafkacontroller_controllerstate",
        "What the controller is at work on (kafka.controller.ControllerState); 0 idle",
        f64::from(meters.state()),
    );
    for (name, latency) in meters.times() {
        let name = format!("kafka_controller_controllerstats_{name}rateandtimems");
        out.add_latency(&name, "Milliseconds of a task of the controller", latency);
    }
    out.add_latency(
        "kafka_controller_controllereventmanager_eventqueuetimems",
        "Milliseconds that events waited for the controller",
        &meters.queued,
    );
    out.add_counter(
        "kafka_controller_controllerstats_uncleanleaderelections_total",
        "Leaders elected outside the ISR, with loss of data",
        meters.unclean_elections.get(),
    );
    let asked = match broker.is_controller() {
        true => query_controller(broker).await,
        false => Some(ControllerMetrics::default()),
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
        broker.membership.send(command).await.ok()?;
        answered.await.ok()
    })
    .await
    .ok()?
}

/// Metrics that every broker derives from the metadata.
fn export_cluster(broker: &Broker, out: &mut MetricsBuilder) {
    let image = broker.metadata.load();
    let active = broker.is_controller();
    let partitions = || image.topics.values().flat_map(|t| t.partitions.values());
    let here = |count: usize| if active { count_of(count) } else { 0.0 };
    let offline = partitions().filter(|p| !image.nodes.contains_key(&p.leader)).count();
    let imbalanced = partitions().filter(|p| p.replicas.first() != Some(&p.leader)).count();
    for (name, help, value) in [
        ("activecontrollercount", "1 on the broker that is the controller", here(1)),
        ("offlinepartitionscount", "Partitions without a leader", here(offline)),
        (
            "preferredreplicaimbalancecount",
            "Partitions that are not led by their preferred replica",
            here(imbalanced),
        ),
        ("globaltopiccount", "Topics of the cluster", here(image.topics.len())),
        ("globalpartitioncount", "Partitions of the cluster", here(partitions().count())),
        ("activebrokercount", "Brokers that are registered", here(image.nodes.len())),
    ] {
        let name = format!("kafka_controller_kafkacontroller_{name}");
        out.add_gauge(&name, help, value);
    }
    out.add_gauge(
        "kafka_server_metadataloader_currentcontrollerid",
        "Id of the controller; -1 while there is none",
        f64::from(image.controller_id.unwrap_or(-1)),
    );
}

fn export_deletions(values: &ControllerMetrics, out: &mut MetricsBuilder) {
    for (name, help, value) in [
        ("topicstodeletecount", "Topics that are being deleted", values.topics_to_delete),
        (
            "topicsineligibletodeletecount",
            "Topics whose deletion waits for a broker that is away",
            values.topics_ineligible,
        ),
        ("replicastodeletecount", "Replicas that are being deleted", values.replicas_to_delete),
        (
            "replicasineligibletodeletecount",
            "Replicas whose deletion waits for their broker",
            values.replicas_ineligible,
        ),
    ] {
        let name = format!("kafka_controller_kafkacontroller_{name}");
        out.add_gauge(&name, help, count_of(value));
    }
}

fn export_queues(values: &ControllerMetrics, out: &mut MetricsBuilder) {
    out.add_gauge(
        "kafka_controller_controllereventmanager_eventqueuesize",
        "Events that wait for the controller",
        count_of(values.events),
    );
    let each = values.channels.iter().map(|(broker, waiting)| {
        Metric::gauge(count_of(*waiting)).with_label("broker_id", &broker.to_string())
    });
    out.add_gauges(
        "kafka_controller_controllerchannelmanager_queuesize",
        "Requests of the controller that wait for a broker",
        each.collect(),
    );
    out.add_gauge(
        "kafka_controller_controllerchannelmanager_totalqueuesize",
        "Requests of the controller that wait for brokers",
        count_of(values.channels.iter().map(|(_, waiting)| waiting).sum()),
    );
}
