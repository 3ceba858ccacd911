//! Requests, their errors and where their time went (kafka.network:type=RequestMetrics).

use broker_storage::metrics::requests::{PARTS, has_part};
use proto_runtime::metrics::telemetry::Metric;

use super::{Histogram, MetricsBuilder, to_f64};
use crate::service::Broker;

const PREFIX: &str = "kafka_network_requestmetrics";

/// Help text of each of [`PARTS`].
const HELP: [&str; PARTS.len()] = [
    "Milliseconds from a request to the last byte of its answer",
    "Milliseconds until a request was begun",
    "Milliseconds of this broker's own work",
    "Milliseconds of waiting for others: records, replicas, group members, ZooKeeper",
    "Milliseconds that answers waited for earlier ones of their connection",
    "Milliseconds until the socket had taken an answer",
    "Bytes of requests",
    "Milliseconds of rewriting records in another format or codec",
    "Bytes that were held only to rewrite records",
    "Milliseconds that clients were told to wait, because of their quotas",
];

pub(super) fn export_requests(broker: &Broker, out: &mut MetricsBuilder) {
    let apis = broker.metrics.requests.api_metrics();
    let mut counts = Vec::new();
    for api in &apis {
        for (version, count) in &api.versions {
            counts.push(
                Metric::counter(to_f64(*count))
                    .with_label("request", api.request)
                    .with_label("version", &version.to_string()),
            );
        }
    }
    let help = "Requests by API and version";
    out.add_counters(&format!("{PREFIX}_requests_total"), help, counts);
    for (at, (part, help)) in PARTS.iter().zip(HELP).enumerate() {
        let histograms: Vec<Histogram> = apis
            .iter()
            .filter(|api| has_part(api.request, at))
            .map(|api| Histogram {
                labels: vec![("request", api.request.to_owned())],
                count: to_f64(api.count),
                sum: api.parts[at].sum,
                quantiles: api.parts[at].quantiles,
            })
            .collect();
        out.add_histogram(&format!("{PREFIX}_{part}"), help, &histograms);
    }
    let errors = broker.metrics.requests.error_counts();
    let errors = errors.into_iter().map(|(request, code, count)| {
        Metric::counter(to_f64(count))
            .with_label("request", request)
            .with_label("error", &code.to_string())
    });
    let help = "Error codes in answers, NONE included, by API";
    out.add_counters(&format!("{PREFIX}_errors_total"), help, errors.collect());
}
