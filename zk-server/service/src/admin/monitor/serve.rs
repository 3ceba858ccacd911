//! The ports for Prometheus (Java: `PrometheusMetricsProvider`). A port that cannot be served never stops the server.

use std::sync::Arc;
use std::time::Duration;

use proto_runtime::logging::STARTUP;
use proto_status::exporter;
use proto_status::http::{Https, Limits, Request, Response, serve_with_tls};

use super::beans::Beans;
use crate::admin::AdminState;

const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_CONNECTIONS: usize = 32;

/// Serves `/metrics` on the configured ports, until the runtime ends.
pub async fn serve(admin: &Arc<AdminState>) {
    let ports = &admin.config.metrics.ports;
    let is_unified = ports.plain == ports.secure;
    let plain_only = if is_unified { None } else { ports.plain };
    if let Some(port) = plain_only {
        serve_port(admin, "metricsProvider.httpPort", port, None).await;
    }

    let Some(port) = ports.secure else {
        return;
    };

    match ports.acceptor() {
        Ok(acceptor) => {
            let https = Https {
                acceptor,
                plain_connections: is_unified.then(|| admin.ports.counters.insecure_admin.clone()),
            };
            serve_port(admin, "metricsProvider.httpsPort", port, Some(https)).await;
        }
        Err(why) => {
            tracing::warn!(target: STARTUP, "The server runs without metrics over HTTPS: {why}")
        }
    }
}

/// Serves the ports of the JMX exporter that the Java options name.
pub fn start_exporters(admin: &Arc<AdminState>) {
    for agent in &admin.config.exporters {
        exporter::start(agent, http_limits(admin), Arc::new(Beans(admin.clone())));
    }
}

fn http_limits(admin: &AdminState) -> Limits {
    let crowded_from = admin.ports.descriptors.crowded_threshold();
    Limits { idle: IDLE_TIMEOUT, connections: MAX_CONNECTIONS, crowded_from }
}

async fn serve_port(admin: &Arc<AdminState>, key: &str, port: u16, https: Option<Https>) {
    let metrics = &admin.config.metrics;
    let host = &metrics.host;
    let listener = match proto_runtime::net::listen::bind_host(host, port).await {
        Ok(listener) => listener,
        Err(error) => {
            let who = proto_runtime::net::port_holder::find_holder(port)
                .map_or_else(String::new, |who| format!(", held by {who}"));
            tracing::warn!(
                target: STARTUP,
                "The server runs without metrics for Prometheus: cannot bind {host}:{port}{who}: \
                 {error}. Change {key} in zoo.cfg"
            );
            return;
        }
    };

    let scheme = if https.is_some() { "HTTPS" } else { "HTTP" };
    tracing::info!(
        "Starting /metrics {scheme} endpoint at host: {host}, port: {port}, exportJvmInfo: {}",
        metrics.export_process
    );

    let limits = http_limits(admin);
    let admin = admin.clone();
    tokio::spawn(serve_with_tls(listener, https, limits, move |request: Request| {
        let admin = admin.clone();
        async move {
            match request.path.as_str() {
                "/metrics" => Response::metrics(&request, super::prometheus_families(&admin)),
                _ => Response::not_found(),
            }
        }
    }));
}
