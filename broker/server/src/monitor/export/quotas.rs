//! Use of client quotas (kafka.server:type=Produce, Fetch, Request and ControllerMutation). Nothing is exported until a
//! quota is set, as with Java's broker.

use proto_runtime::metrics::telemetry::Metric;

use super::MetricsBuilder;
use crate::quota::{Kind, QuotaMetrics};
use crate::service::Broker;

/// Kind, name of the gauge, what it is, and where it is found.
type Gauge = (&'static [Kind], &'static str, &'static str, fn(&QuotaMetrics) -> f64);

const GAUGES: [Gauge; 5] = [
    (&[Kind::Produce, Kind::Fetch], "byte_rate", "Bytes a second of a user or client", |usage| {
        usage.rate
    }),
    (
        &[Kind::Request],
        "request_time",
        "Hundredths of a thread's time that a user or client takes",
        |usage| usage.rate,
    ),
    (
        &[Kind::ControllerMutation],
        "mutation_rate",
        "Partitions a second that a user or client makes or deletes",
        |usage| usage.rate,
    ),
    (
        &[Kind::ControllerMutation],
        "tokens",
        "Partitions that a user or client may still make or delete at once",
        |usage| usage.tokens,
    ),
    (
        &Kind::ALL,
        "throttle_time",
        "Milliseconds that a user or client was held back, on average",
        |usage| usage.throttle_time,
    ),
];

pub(super) fn export_quotas(broker: &Broker, out: &mut MetricsBuilder) {
    if !broker.quotas.are_set() {
        return;
    }
    let now_ms = broker.uptime_ms();
    let (all, evicted) = broker.quotas.with_usage(|usage| (usage.metrics(now_ms), usage.evicted()));
    let help = "Clients whose use of a quota was forgotten early, because there were too many";
    out.add_counter("kafka_server_quota_evicted_clients_total", help, evicted);
    for (kinds, name, help, value_of) in GAUGES {
        let found = all.iter().filter(|usage| kinds.contains(&usage.kind));
        let metrics = found.filter_map(|usage| {
            let value = Some(value_of(usage)).filter(|value| !value.is_nan())?;
            let metric = Metric::gauge(value)
                .with_label("resource", &format!("{:?}", usage.kind))
                .with_label("user", &usage.user)
                .with_label("clientId", &usage.client);
            Some(metric)
        });
        out.add_gauges(&format!("kafka_server_quota_{name}"), help, metrics.collect());
    }
}
