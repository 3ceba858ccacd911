//! Connections, the threads that serve them, and the memory of requests
//! (kafka.network:type=SocketServer, Processor, Acceptor; kafka.server:type=KafkaRequestHandlerPool).

use proto_runtime::metrics::telemetry::Metric;

use super::{MetricsBuilder, count_of, to_f64};
use crate::service::Broker;

pub(super) fn export_network(broker: &Broker, out: &mut MetricsBuilder) {
    export_connections(broker, out);
    export_certificates(broker, out);
    export_threads(broker, out);
    if let Some((size, used)) = broker.metrics.listeners.memory() {
        out.add_gauge(
            "kafka_network_socketserver_memorypoolavailable",
            "Bytes of requests for which there is room (queued.max.request.bytes)",
            count_of(size.saturating_sub(used)),
        );
        out.add_gauge(
            "kafka_network_socketserver_memorypoolused",
            "Bytes of requests that are being read or handled",
            count_of(used),
        );
    }
}

fn export_connections(broker: &Broker, out: &mut MetricsBuilder) {
    let (mut open, mut accepted, mut closed) = (Vec::new(), Vec::new(), Vec::new());
    let mut blocked = Vec::new();
    for (name, meters) in broker.metrics.listeners.all() {
        let (in_all, gone) = meters.accepted_and_closed();
        let labelled = |metric: Metric| metric.with_label("listener", &name);
        open.push(labelled(Metric::gauge(to_f64(in_all - gone))));
        accepted.push(labelled(Metric::counter(to_f64(in_all))));
        closed.push(labelled(Metric::counter(to_f64(gone))));
        blocked.push(labelled(Metric::counter(to_f64(meters.blocked_ns()))));
    }
    const PREFIX: &str = "kafka_server_socket_server_metrics_connection";
    out.add_gauges(&format!("{PREFIX}_count"), "Connections that are open", open);
    let help = "Connections that were accepted";
    out.add_counters(&format!("{PREFIX}_creation_total"), help, accepted);
    let help = "Connections that were closed";
    out.add_counters(&format!("{PREFIX}_close_total"), help, closed);
    out.add_counters(
        "kafka_network_acceptor_acceptorblockedpercent_count",
        "Nanoseconds in which a listener took no connection because of a limit",
        blocked,
    );
}

/// Apache's broker has no such metric.
fn export_certificates(broker: &Broker, out: &mut MetricsBuilder) {
    let listeners = broker.metrics.listeners.all();
    let days = listeners.iter().filter_map(|(name, meters)| {
        let days = meters.certificate_days_left()?;
        Some(Metric::gauge(days as f64).with_label("listener", name))
    });
    let days: Vec<Metric> = days.collect();
    if !days.is_empty() {
        let help = "Whole days until the certificate of a listener expires";
        out.add_gauges("kafka_server_tls_certificate_days_left", help, days);
    }
    if let Some((days, _)) = broker.metrics.listeners.client_days_left().into_iter().min() {
        let help = "Whole days until the first certificate of a client expires";
        let days = vec![Metric::gauge(days as f64)];
        out.add_gauges("kafka_server_tls_client_certificate_days_left", help, days);
    }
}

fn average(shares: &[f64]) -> f64 {
    shares.iter().sum::<f64>() / count_of(shares.len())
}

/// Names that end in `_percent` are those of Strimzi's rules for the JMX exporter.
fn export_threads(broker: &Broker, out: &mut MetricsBuilder) {
    let idle = broker.metrics.threads.idle_ratios();
    if !idle.is_empty() {
        let help = "Share of their time that network threads idle, 0 to 1";
        const NAME: &str = "kafka_network_socketserver_networkprocessoravgidle";
        out.add_gauge(&format!("{NAME}percent"), help, average(&idle));
        out.add_gauge(&format!("{NAME}_percent"), help, average(&idle));
    }
    let handlers = broker.metrics.handlers.idle_ratios();
    if !handlers.is_empty() {
        out.add_gauge(
            "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
            "Share of their time that the threads of the logs idle, 0 to 1",
            average(&handlers),
        );
    }
    if let Some(idle) = broker.metrics.handlers.idle_time() {
        out.add_counter(
            "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_count",
            "Nanoseconds that the threads of the logs idled, on average",
            u64::try_from(idle.as_nanos()).unwrap_or(u64::MAX),
        );
    }
    let each = idle
        .iter()
        .enumerate()
        .map(|(at, share)| Metric::gauge(*share).with_label("networkProcessor", &at.to_string()));
    out.add_gauges(
        "kafka_network_processor_idlepercent",
        "Share of its time that a network thread idles, 0 to 1",
        each.collect(),
    );
}
