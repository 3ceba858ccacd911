//! The progress of followers here with their leaders (kafka.server:type=ReplicaFetcherManager,
//! type=FetcherLagMetrics).

use broker_service::service::Broker;
use proto_status::exporter::Value;

use super::{Group, MetricsBuilder};

const FETCHER_LAG_METRICS: Group = Group("kafka.server", "FetcherLagMetrics");
const REPLICA_FETCHER_MANAGER: Group = Group("kafka.server", "ReplicaFetcherManager");

pub(super) async fn export_fetchers(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let reports = match broker.replicas.fetchers() {
        Some(fetchers) => fetchers.reports().await,
        None => Vec::new(),
    };
    let help = "Lag of a replica on this broker behind its leader, in messages";
    for (client, report) in &reports {
        for (at, behind) in &report.lags {
            let partition = at.partition.to_string();
            let tags = [("clientId", &**client), ("topic", &at.topic), ("partition", &partition)];
            out.add_value(
                FETCHER_LAG_METRICS.named("ConsumerLag", help).tagged(&tags),
                (*behind).max(0),
            );
        }
    }

    let all = reports.iter().flat_map(|(_, report)| &report.lags);
    let most = all.map(|(_, behind)| *behind).max().unwrap_or(0);
    let slowest = reports.iter().map(|(_, report)| report.rate);
    let slowest = slowest.reduce(f64::min).unwrap_or(0.0);
    let failing: usize = reports.iter().map(|(_, report)| report.failing).sum();
    for (name, help, value) in [
        (
            "MaxLag",
            "Largest lag of any replica behind its leader, in messages",
            Value::Int(most.max(0)),
        ),
        ("MinFetchRate", "Fetches per second of the slowest fetcher", slowest.into()),
        ("FailedPartitionsCount", "Replicas that cannot be fetched", failing.into()),
    ] {
        out.add_value(
            REPLICA_FETCHER_MANAGER.named(name, help).tagged(&[("clientId", "Replica")]),
            value,
        );
    }
}
