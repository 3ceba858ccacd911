//! The metrics of one scrape, each under its bean in Apache's broker. Reads, never counts.
//! `cluster` and `groups` have the names of Kafka Exporter.
//!
//! A series with a name of Kafka Exporter's comes from one broker alone, so that sums over all brokers are right: the leader of
//! the partition, the coordinator of the group, or the controller.

mod builder;
mod cleaner;
mod cluster;
mod controller;
mod fetchers;
mod groups;
mod network;
mod partitions;
mod quotas;
mod requests;
mod scrub;
mod server;

use std::sync::Arc;

use broker_service::service::Broker;
use proto_runtime::metrics::telemetry::MetricFamily;
use proto_status::exporter::Collector;

use self::builder::{Group, MetricsBuilder, quote_dir};
use crate::monitor::lag::LagReader;

/// Returns the metrics of the broker's own port.
pub(super) async fn collect_families(broker: &Arc<Broker>, lags: &LagReader) -> Vec<MetricFamily> {
    let mut out = MetricsBuilder::default();
    export_beans(broker, &mut out).await;
    scrub::export_scrub(broker, &mut out).await;
    cluster::export_brokers(broker, &mut out);
    groups::export_groups(&lags.read(broker).await, &mut out);
    proto_runtime::metrics::process::export_metrics(&mut out.families);
    out.families
}

/// Adds the metrics of the JMX exporter's port.
pub(super) async fn collect_beans(broker: &Arc<Broker>, beans: &mut Collector) {
    export_beans(broker, &mut MetricsBuilder::for_exporter(beans)).await;
}

async fn export_beans(broker: &Arc<Broker>, out: &mut MetricsBuilder<'_>) {
    server::export_server(broker, out);
    server::export_topics(broker, out);
    server::export_groups(broker, out);
    requests::export_requests(broker, out);
    network::export_network(broker, out);
    quotas::export_quotas(broker, out);
    partitions::export_partitions(broker, out).await;
    fetchers::export_fetchers(broker, out).await;
    controller::export_controller(broker, out).await;
}

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn to_f64(value: u64) -> f64 {
    value as f64
}

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn count_of(value: usize) -> f64 {
    value as f64
}
