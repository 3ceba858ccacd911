//! Restrictions of Apache's broker that the Java options ask for and that this broker does not apply. Each ends the start.

use proto_runtime::process::java_options::kafka_property;
use proto_security::java_security::{Protection, RestrictionError};

use super::broker::KafkaConfig;
use super::node::Node;
use super::sasl::mechanisms;

impl KafkaConfig {
    /// Refuses Java options that would keep out a peer that this configuration admits.
    pub fn check_java_restrictions(&self) -> Result<(), RestrictionError> {
        let mut protection = Protection {
            ports: Vec::new(),
            connects_with_tls: self.zookeeper_ssl_client_enable,
            sets_protocols: true,
            mechanisms: Vec::new(),
            keys: ["ssl.enabled.protocols", "ssl.cipher.suites"],
        };

        // `check_listeners` reports the mistakes in these keys.
        let of_quorum = self.node.as_ref().map(Node::quorum_listener);
        for listener in self.listeners.iter().chain(&of_quorum) {
            if listener.protocol.has_tls() {
                let read = self.read_tls_settings(listener);
                protection.ports.extend(read.map(|(settings, _)| settings));
            }
            if listener.protocol.has_sasl() {
                let served = mechanisms(&self.settings, &listener.name).unwrap_or_default();
                protection.mechanisms.extend(served.iter().map(|one| one.name()));
            }
        }

        protection.connects_with_tls |= protection.mechanisms.contains(&"OAUTHBEARER");
        protection
            .check(&|name| kafka_property(name).map(|(value, variable)| (value, variable.into())))
    }
}
