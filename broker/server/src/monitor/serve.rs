//! The HTTP endpoint for Prometheus and the status page, where `metrics.http.port` is set. Its failure to bind never
//! stops the broker.
#![allow(clippy::disallowed_methods, reason = "starts the endpoint's task")]

use std::sync::Arc;
use std::time::Duration;

use broker_service::service::{Broker, inquiry};
use broker_storage::threads::spawn_task;
use proto_page::Audience;
use proto_status::http::{Limits, Request, Response, serve};
use tracing::{info, warn};

use super::lag::LagReader;
use super::status::StatusPage;
use super::{export, sampler};

pub(super) const HTTP_LIMITS: Limits =
    Limits { idle: Duration::from_secs(30), connections: 32, crowded_from: u64::MAX };

/// Serves `/metrics` and the status page from now on, until the runtime ends.
pub(crate) async fn start(broker: &Arc<Broker>) {
    let config = broker.config();
    let Some(port) = config.metrics_http_port else {
        return;
    };

    // The pages of other brokers show the curves of one whose port is taken.
    if inquiry::audience(&broker.observations) != Audience::Off {
        spawn_task(sampler::run(broker.clone()));
    }

    let port = u16::try_from(port).unwrap_or(0);
    let host = config.metrics_http_host.as_str();
    let place = config.settings.location_of("metrics.http.port");
    let listener = match proto_runtime::net::listen::bind_host(host, port).await {
        Ok(listener) => listener,
        Err(error) => {
            let who = proto_runtime::net::port_holder::find_holder(port)
                .map_or_else(String::new, |who| format!(", held by {who}"));
            warn!(
                "The broker runs without metrics for Prometheus: {place}: metrics.http.port={port} \
                 cannot be bound on {host}{who}: {error}"
            );
            return;
        }
    };

    let port = listener.local_addr().map_or(port, |address| address.port());
    info!("Serving metrics for Prometheus at http://{host}:{port}/metrics");
    let broker = broker.clone();
    let lags = Arc::new(LagReader::default());
    let page = Arc::new(StatusPage::new(&broker, port));
    let watched = page.clone();
    spawn_task(async move { watched.watch_brokers().await });
    spawn_task(serve(listener, HTTP_LIMITS, move |request| {
        answer(broker.clone(), lags.clone(), page.clone(), request)
    }));
}

async fn answer(
    broker: Arc<Broker>,
    lags: Arc<LagReader>,
    page: Arc<StatusPage>,
    request: Request,
) -> Response {
    if let Some(route) = page.route(&request) {
        return page.answer(route).await;
    }
    if request.path != "/metrics" {
        return Response::not_found();
    }
    Response::metrics(&request, export::collect_families(&broker, &lags).await)
}
