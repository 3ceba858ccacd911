//! The ports of Prometheus' JMX exporter that the Java options name.

use std::sync::Arc;

use broker_service::service::Broker;
use proto_runtime::process::java_options::{kafka_options, kafka_property};
use proto_status::exporter::{self, Agent, Collecting, Collector};

use super::export::collect_beans;
use super::serve::HTTP_LIMITS;

pub(crate) fn start(broker: &Arc<Broker>) {
    for agent in Agent::find_all(kafka_options().split_whitespace()) {
        exporter::start(&agent, HTTP_LIMITS, Arc::new(Beans(broker.clone())));
    }
}

pub(crate) fn check_files() -> Vec<String> {
    let agents = Agent::find_all(kafka_options().split_whitespace());
    agents.iter().flat_map(exporter::check_file).collect()
}

struct Beans(Arc<Broker>);

impl exporter::Server for Beans {
    fn collect<'a>(&'a self, out: &'a mut Collector) -> Collecting<'a> {
        Box::pin(collect_beans(&self.0, out))
    }

    fn java_property(&self, name: &str) -> Option<String> {
        Some(kafka_property(name)?.0)
    }

    fn key_of_port(&self, port: u16) -> Option<&'static str> {
        (self.0.config().metrics_http_port == Some(port.into())).then_some("metrics.http.port")
    }
}
