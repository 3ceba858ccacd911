//! The part of requests in the list of clients.

use broker_common::security::{Operation, ResourceType};
use proto::kafka::ApiKey;
use proto_page::Audience;
use proto_page::clients::{Identity, Report};

use crate::handlers::{Call, Needs};
use crate::service::inquiry;
use crate::service::inquiry::clients::{Direction, cut_name};

/// The beginning of the software of our brokers and tools.
const OWN_SOFTWARE: &str = "zk-kafka-tools ";

impl Call {
    pub(in crate::handlers) fn note_client(&self) {
        let is_for_brokers =
            matches!(self.needs, Needs::Cluster(all) if all.contains(&Operation::ClusterAction));
        // ApiVersions arrives before the login, and before the software is known.
        if is_for_brokers || self.api_key == ApiKey::ApiVersions {
            return;
        }

        let id = cut_name(self.client_id.as_deref().unwrap_or_default());
        let now_ms = self.broker.uptime_ms();
        self.peer.senders().note_request(
            &self.broker.observations.clients,
            id,
            self.api_key,
            self.api_version,
            now_ms,
            || self.identify(id),
        );
    }

    /// Notes a topic that exists, and that the client may use.
    pub(in crate::handlers) fn note_topic(&self, direction: Direction, topic: &str) {
        self.peer.senders().note_topic(direction, topic);
    }

    fn identify(&self, client_id: &str) -> Option<Identity> {
        let software = self.peer.software.get();
        let is_own = software.is_some_and(|name| name.starts_with(OWN_SOFTWARE));
        let is_broker = is_id_of_broker(client_id, is_own)
            && self.is_allowed_on_cluster(Operation::ClusterAction);
        (!is_broker && inquiry::audience(&self.broker.observations) != Audience::Off).then(|| {
            Identity {
                client_id: client_id.to_owned(),
                address: self.peer.address.ip().to_canonical().to_string(),
                user: Some(cut_name(self.peer.principal.as_str()).to_owned()),
                software: software.cloned(),
            }
        })
    }

    /// Removes the topics that the sender of this request may not describe.
    pub(in crate::handlers) fn hide_topics(&self, report: &mut Report) {
        for topics in report.clients.iter_mut().flat_map(|one| [&mut one.writes, &mut one.reads]) {
            topics.retain(|name| self.may_list(Operation::Describe, ResourceType::Topic, name));
        }
    }
}

/// Whether brokers use this client id. An id that an application might choose too counts only with our own software.
fn is_id_of_broker(id: &str, is_own_software: bool) -> bool {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    let purpose = id.strip_prefix("broker-");
    let fetcher = purpose.and_then(|rest| rest.split_once("-fetcher-"));
    let is_ours =
        purpose.is_some() || is_number(id) || matches!(id, "controller" | "advertised.listeners");
    fetcher.is_some_and(|(broker, thread)| is_number(broker) && is_number(thread))
        || is_own_software && is_ours
}
