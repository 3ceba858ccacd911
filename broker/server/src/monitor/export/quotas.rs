//! Use of client quotas (kafka.server:type=Produce, Fetch, Request and ControllerMutation). Nothing is exported until a
//! quota is set, as with Java's broker.

use proto_runtime::metrics::telemetry::Metric;

use super::MetricsBuilder;
use crate::quota::{Figures, Kind};
use crate::service::Broker;

/// Kind, name of the figure, what it is, and where it is found.
type Figure = (
    &'static [Kind],
    &'static str,
    &'static str,
    fn(&Figures) -> f64,
);

const FIGURES: [Figure; 5] = [
    (
        &[Kind::Produce, Kind::Fetch],
        "byte_rate",
        "Bytes a second of a user or client",
        |figures| figures.rate,
    ),
    (
        &[Kind::Request],
        "request_time",
        "Hundredths of a thread's time that a user or client takes",
        |figures| figures.rate,
    ),
    (
        &[Kind::ControllerMutation],
        "mutation_rate",
        "Partitions a second that a user or client makes or deletes",
        |figures| figures.rate,
    ),
    (
        &[Kind::ControllerMutation],
        "tokens",
        "Partitions that a user or client may still make or delete at once",
        |figures| figures.tokens,
    ),
    (
        &Kind::ALL,
        "throttle_time",
        "Milliseconds that a user or client was held back, on average",
        |figures| figures.throttle_time,
    ),
];

pub(super) fn export_quotas(broker: &Broker, out: &mut MetricsBuilder) {
    if !broker.quotas.are_set() {
        return;
    }
    let now_ms = broker.uptime_ms();
    let all = broker.quotas.with_usage(|usage| usage.metrics(now_ms));
    for (kinds, name, help, figure) in FIGURES {
        let found = all.iter().filter(|figures| kinds.contains(&figures.kind));
        let metrics = found.filter_map(|figures| {
            let value = Some(figure(figures)).filter(|value| !value.is_nan())?;
            let metric = Metric::gauge(value)
                .with_label("resource", &format!("{:?}", figures.kind))
                .with_label("user", &figures.user)
                .with_label("clientId", &figures.client);
            Some(metric)
        });
        out.add_gauges(
            &format!("kafka_server_quota_{name}"),
            help,
            metrics.collect(),
        );
    }
}
