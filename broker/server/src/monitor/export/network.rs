//! Connections, the threads that serve them, and the memory of requests
//! (kafka.network:type=SocketServer, Processor, Acceptor; kafka.server:type=KafkaRequestHandlerPool).

use broker_service::service::Broker;
use proto_runtime::metrics::telemetry::{Metric, MetricType};

use super::{Group, MetricsBuilder, count_of, to_f64};

const ACCEPTOR: Group = Group("kafka.network", "Acceptor");
const PROCESSOR: Group = Group("kafka.network", "Processor");
const REQUEST_CHANNEL: Group = Group("kafka.network", "RequestChannel");
const SOCKET_SERVER: Group = Group("kafka.network", "SocketServer");
const KAFKA_REQUEST_HANDLER_POOL: Group = Group("kafka.server", "KafkaRequestHandlerPool");

const SOCKETS: Group = Group("kafka.server", "socket-server-metrics");
/// Connections are counted by listener, not by thread. Rules expect this tag, and dashboards sum over it.
const ANY_PROCESSOR: (&str, &str) = ("networkProcessor", "0");
const UNKNOWN_SOFTWARE: (&str, &str) = ("unknown", "unknown");

pub(super) fn export_network(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    export_connections(broker, out);
    export_certificates(broker, out);
    export_threads(broker, out);
    let help = "Appends, reads and other work that wait for the threads of the logs";
    out.add_value(
        REQUEST_CHANNEL.named("RequestQueueSize", help),
        broker.shards().queued_commands(),
    );

    let unsent = broker.metrics.connections.unsent_answers();
    out.add_value(
        REQUEST_CHANNEL.named("ResponseQueueSize", "Answers that wait for sockets"),
        unsent,
    );

    if let Some((size, used)) = broker.metrics.listeners.memory() {
        out.add_value(
            SOCKET_SERVER.named(
                "MemoryPoolAvailable",
                "Bytes of requests for which there is room (queued.max.request.bytes)",
            ),
            size.saturating_sub(used),
        );
        out.add_value(
            SOCKET_SERVER
                .named("MemoryPoolUsed", "Bytes of requests that are being read or handled"),
            used,
        );
    }
}

fn export_connections(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let software = broker.metrics.connections.by_software();
    for (listener, meters) in broker.metrics.listeners.all() {
        let (accepted, closed) = meters.accepted_and_closed();
        let tag = ("listener", &*listener);
        for (attribute, help, count) in [
            ("connection-count", "Connections that are open", accepted - closed),
            ("connection-creation-total", "Connections that were accepted", accepted),
            ("connection-close-total", "Connections that were closed", closed),
        ] {
            let event = attribute.strip_suffix("-total");
            let kind = event.map_or(MetricType::Gauge, |_| MetricType::Counter);
            out.add_sample(SOCKETS.named(attribute, help).tagged(&[tag]), "", kind, to_f64(count));
            out.with_bean(SOCKETS.1, &[tag, ANY_PROCESSOR], &|bean| {
                bean.add(attribute, to_f64(count));
                if let Some(event) = event {
                    let rates = bean.track_rates(attribute, count, None);
                    bean.add(&format!("{event}-rate"), rates.moving[0]);
                }
            });
        }
        let help = "Nanoseconds in which a listener took no connection because of a limit";
        out.add_time_share(
            ACCEPTOR.named("AcceptorBlockedPercent", help).tagged(&[tag]),
            meters.blocked_ns(),
            None,
        );

        let named = software.iter().filter(|(kind, _)| {
            kind.listener == listener && (&*kind.name, &*kind.version) != UNKNOWN_SOFTWARE
        });
        let named = named.map(|(kind, count)| ((&*kind.name, &*kind.version), *count));
        let unknown =
            (accepted - closed).saturating_sub(named.clone().map(|(_, count)| count).sum());
        for ((name, version), count) in named.chain([(UNKNOWN_SOFTWARE, unknown)]) {
            let tags = [
                ("clientSoftwareName", name),
                ("clientSoftwareVersion", version),
                tag,
                ANY_PROCESSOR,
            ];
            out.with_bean(SOCKETS.1, &tags, &|bean| {
                bean.add("connections", count);
            });
        }
    }
}

/// Apache's broker has no such metric.
fn export_certificates(broker: &Broker, out: &mut MetricsBuilder<'_>) {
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
fn export_threads(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let idle = broker.metrics.threads.idle_ratios();
    if !idle.is_empty() {
        let help = "Share of their time that network threads idle, 0 to 1";
        out.add_value(SOCKET_SERVER.named("NetworkProcessorAvgIdlePercent", help), average(&idle));
        out.add_gauge(
            "kafka_network_socketserver_networkprocessoravgidle_percent",
            help,
            average(&idle),
        );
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
        let help = "Nanoseconds that the threads of the logs idled, on average";
        out.add_time_share(
            KAFKA_REQUEST_HANDLER_POOL.named("RequestHandlerAvgIdlePercent", help),
            u64::try_from(idle.as_nanos()).unwrap_or(u64::MAX),
            broker.metrics.handlers.age(),
        );
    }

    let name =
        PROCESSOR.named("IdlePercent", "Share of its time that a network thread idles, 0 to 1");
    for (at, share) in idle.iter().enumerate() {
        out.add_value(name.tagged(&[("networkProcessor", &at.to_string())]), *share);
    }
}
