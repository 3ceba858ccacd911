//! The families of one scrape, named as Kafka's MBeans come through the rules that the JMX exporter
//! ships for Kafka (`kafka_server_brokertopicmetrics_messagesin_total`). Reads, never counts.
//! `cluster` and `groups` have the names of Kafka Exporter.

mod cleaner;
mod cluster;
mod controller;
mod fetchers;
mod groups;
mod network;
mod partitions;
mod quotas;
mod requests;
mod server;

use std::sync::Arc;

use broker_storage::metrics::requests::RANKS;
use proto_runtime::metrics::Latency;
use proto_runtime::metrics::telemetry::{Metric, MetricFamily, MetricType};

use crate::monitor::lag::LagReader;
use crate::service::Broker;

/// Everything that Prometheus gets.
pub(super) async fn collect_families(broker: &Arc<Broker>, lags: &LagReader) -> Vec<MetricFamily> {
    let mut out = MetricsBuilder(Vec::with_capacity(128));
    server::export_server(broker, &mut out);
    server::export_topics(broker, &mut out);
    server::export_groups(broker, &mut out);
    requests::export_requests(broker, &mut out);
    network::export_network(broker, &mut out);
    quotas::export_quotas(broker, &mut out);
    partitions::export_partitions(broker, &mut out).await;
    fetchers::export_fetchers(broker, &mut out).await;
    controller::export_controller(broker, &mut out).await;
    cluster::export_brokers(broker, &mut out);
    groups::export_groups(&lags.read(broker).await, &mut out);
    proto_runtime::metrics::process::export_metrics(&mut out.0);
    out.0
}

struct MetricsBuilder(Vec<MetricFamily>);

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn to_f64(value: u64) -> f64 {
    value as f64
}

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn count_of(value: usize) -> f64 {
    value as f64
}

impl MetricsBuilder {
    fn add_gauge(&mut self, name: &str, help: &str, value: f64) {
        self.0.push(MetricFamily::gauge(name, help, value));
    }

    fn add_counter(&mut self, name: &str, help: &str, value: u64) {
        self.0.push(MetricFamily::counter(name, help, to_f64(value)));
    }

    fn add_gauges(&mut self, name: &str, help: &str, metrics: Vec<Metric>) {
        self.add_family(name, help, MetricType::Gauge, metrics);
    }

    fn add_counters(&mut self, name: &str, help: &str, metrics: Vec<Metric>) {
        self.add_family(name, help, MetricType::Counter, metrics);
    }

    fn add_family(&mut self, name: &str, help: &str, kind: MetricType, metrics: Vec<Metric>) {
        if !metrics.is_empty() {
            self.0.push(MetricFamily::with_metrics(name, help, kind, metrics));
        }
    }

    /// One of Kafka's histograms as the rules show it: percentiles are gauges whose label is text
    /// (`0.50`), so that it is the same in every format. The sum is ours.
    fn add_histogram(&mut self, name: &str, help: &str, of: &[Histogram]) {
        let quantiles = of.iter().flat_map(|histogram| {
            RANKS.iter().zip(histogram.quantiles).map(|((rank, _), value)| {
                let metric = with_labels(Metric::gauge(value), &histogram.labels);
                metric.with_label("quantile", rank)
            })
        });
        let recent = format!("{help}; percentiles of the last minutes");
        self.add_gauges(name, &recent, quantiles.collect());
        let total = |value: fn(&Histogram) -> f64| {
            of.iter().map(|h| with_labels(Metric::counter(value(h)), &h.labels)).collect()
        };
        self.add_counters(&format!("{name}_count"), help, total(|h| h.count));
        self.add_counters(&format!("{name}_sum"), help, total(|h| h.sum));
    }

    fn add_latency(&mut self, name: &str, help: &str, latency: &Latency) {
        let recent = latency.recent();
        let histogram = Histogram {
            labels: Vec::new(),
            count: to_f64(latency.count()),
            sum: to_f64(latency.sum()),
            quantiles: RANKS.map(|(_, rank)| to_f64(recent.percentile(rank))),
        };
        self.add_histogram(name, help, &[histogram]);
    }
}

/// Count, sum and percentiles of one thing.
struct Histogram {
    labels: Vec<(&'static str, String)>,
    count: f64,
    sum: f64,
    quantiles: [f64; RANKS.len()],
}

fn with_labels(metric: Metric, labels: &[(&'static str, String)]) -> Metric {
    labels.iter().fold(metric, |metric, (name, value)| metric.with_label(name, value))
}
