//! Requests, their errors and where their time went (kafka.network:type=RequestMetrics).

use broker_service::service::Broker;
use broker_storage::metrics::requests::{PARTS, has_part};

use super::{Group, MetricsBuilder};

const REQUEST_METRICS: Group = Group("kafka.network", "RequestMetrics");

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

pub(super) fn export_requests(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let requests = REQUEST_METRICS.named("RequestsPerSec", "Requests by API and version");
    for api in broker.metrics.requests.api_metrics() {
        let request = ("request", api.request);
        for (version, count) in &api.versions {
            out.add_meter(requests.tagged(&[request, ("version", &version.to_string())]), *count);
        }
        for at in (0..PARTS.len()).filter(|at| has_part(api.request, *at)) {
            let part = REQUEST_METRICS.named(PARTS[at], HELP[at]);
            out.add_histogram(part.tagged(&[request]), api.count, &api.parts[at]);
        }
    }

    let errors =
        REQUEST_METRICS.named("ErrorsPerSec", "Error codes in answers, NONE included, by API");
    for (request, code, count) in broker.metrics.requests.error_counts() {
        out.add_meter(errors.tagged(&[("request", request), ("error", &code.to_string())]), count);
    }
}
