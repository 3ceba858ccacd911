//! Use of client quotas (kafka.server:type=Produce, Fetch, Request and ControllerMutation). Nothing is exported until a
//! quota is set, as with Java's broker.

use broker_cluster::quota::{Kind, QuotaMetrics};
use broker_common::quota::text::encode;
use broker_service::service::Broker;
use proto_runtime::metrics::telemetry::MetricType;

use super::{Group, MetricsBuilder, to_f64};

/// The own port has all kinds under one name, as the exporter's example rules for Kafka do.
const QUOTA: Group = Group("kafka.server", "quota");

/// Kind, attribute, what it is, and where it is found.
type Gauge = (&'static [Kind], &'static str, &'static str, fn(&QuotaMetrics) -> f64);

const GAUGES: [Gauge; 5] = [
    (&[Kind::Produce, Kind::Fetch], "byte-rate", "Bytes a second of a user or client", |usage| {
        usage.rate
    }),
    (
        &[Kind::Request],
        "request-time",
        "Hundredths of a thread's time that a user or client takes",
        |usage| usage.rate,
    ),
    (
        &[Kind::ControllerMutation],
        "mutation-rate",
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
        "throttle-time",
        "Milliseconds that a user or client was held back, on average",
        |usage| usage.throttle_time,
    ),
];

/// Clients choose their ids, and the exporter's rules copy each one several times.
const MAX_BEAN_ID_BYTES: usize = 256;

pub(super) fn export_quotas(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    if !broker.quotas.are_set() {
        return;
    }

    let now_ms = broker.uptime_ms();
    let (all, evicted) = broker.quotas.with_usage(|usage| (usage.metrics(now_ms), usage.evicted()));
    let help = "Clients whose use of a quota was forgotten early, because there were too many";
    out.add_sample(
        QUOTA.named("evicted-clients", help),
        "_total",
        MetricType::Counter,
        to_f64(evicted),
    );

    let max_bytes = if out.is_for_own_port() { usize::MAX } else { MAX_BEAN_ID_BYTES };
    for usage in all.iter().filter(|usage| usage.client.len() <= max_bytes) {
        let kind = format!("{:?}", usage.kind);
        let user = encode(&usage.user);
        let labels = [("resource", &*kind), ("user", &usage.user), ("clientId", &usage.client)];
        for (_, name, help, value_of) in GAUGES.iter().filter(|gauge| gauge.0.contains(&usage.kind))
        {
            let value = value_of(usage);
            out.with_bean(&kind, &[("user", &user), ("client-id", &usage.client)], &|bean| {
                bean.add(name, value);
            });

            if !value.is_nan() {
                out.add_sample(
                    QUOTA.named(name, help).tagged(&labels),
                    "",
                    MetricType::Gauge,
                    value,
                );
            }
        }
    }
}
