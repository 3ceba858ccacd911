//! The progress of followers here with their leaders (kafka.server:type=ReplicaFetcherManager,
//! type=FetcherLagMetrics).

use proto_runtime::metrics::telemetry::Metric;

use super::{MetricsBuilder, count_of, to_f64};
use crate::service::Broker;

pub(super) async fn export_fetchers(broker: &Broker, out: &mut MetricsBuilder) {
    let reports = match broker.replicas.fetchers() {
        Some(fetchers) => fetchers.reports().await,
        None => Vec::new(),
    };
    let lag = |lag: i64| to_f64(u64::try_from(lag).unwrap_or(0));
    let lags = reports.iter().flat_map(|(name, report)| {
        report.lags.iter().map(move |(at, behind)| {
            Metric::gauge(lag(*behind))
                .with_label("clientId", name)
                .with_label("topic", &at.topic)
                .with_label("partition", &at.partition.to_string())
        })
    });
    out.add_gauges(
        "kafka_server_fetcherlagmetrics_consumerlag",
        "Lag of a replica on this broker behind its leader, in messages",
        lags.collect(),
    );
    let all = reports.iter().flat_map(|(_, report)| &report.lags);
    let most = all.map(|(_, behind)| *behind).max().unwrap_or(0);
    let slowest = reports.iter().map(|(_, report)| report.rate);
    let slowest = slowest.reduce(f64::min).unwrap_or(0.0);
    let failing = reports.iter().map(|(_, report)| report.failing).sum();
    for (name, help, value) in [
        ("maxlag", "Largest lag of any replica behind its leader, in messages", lag(most)),
        ("minfetchrate", "Fetches per second of the slowest fetcher", slowest),
        ("failedpartitionscount", "Replicas that cannot be fetched", count_of(failing)),
    ] {
        let name = format!("kafka_server_replicafetchermanager_{name}");
        let metric = Metric::gauge(value).with_label("clientId", "Replica");
        out.add_gauges(&name, help, vec![metric]);
    }
}
