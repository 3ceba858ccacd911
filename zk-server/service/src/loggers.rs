//! The class in each log line, `[thread:Class@line]`: Java's where it logs the same things, else our module in its shape.
//! Agents take the lines apart by it. A table; never decides what is logged.

use std::borrow::Cow;

use proto_runtime::logging;

/// Lines of the audit log.
pub const AUDIT: &str = "zk_server::audit";

/// Modules and the class of Java; the longest beginning counts.
const CLASSES: &[(&str, &str)] = &[
    (AUDIT, "Slf4jAuditLogger"),
    ("zk_server", "QuorumPeerMain"),
    ("zk_server::net", "NIOServerCnxnFactory"),
    ("zk_server::net::admin", "JettyAdminServer"),
    ("zk_server::net::connection", "NIOServerCnxn"),
    ("zk_server::net::election", "QuorumCnxManager"),
    ("zk_server::net::four_letter", "NIOServerCnxn"),
    ("zk_server::net::quorum", "LearnerHandler"),
    ("zk_server::core", "ZooKeeperServer"),
    ("zk_server::threads", "ZooKeeperServer"),
    ("zk_server::threads::events", "QuorumPeer"),
    ("zk_server::threads::log", "SyncRequestProcessor"),
    ("zk_server::threads::member", "QuorumPeerMain"),
    ("zk_server::threads::prepare", "FileTxnSnapLog"),
    ("zk_server::threads::quorum_report", "QuorumPeer"),
    ("zk_server::threads::start", "ZooKeeperServerMain"),
];

/// The class for a `tracing` target.
pub fn java_class(target: &str) -> Cow<'_, str> {
    match logging::find_by_module(CLASSES, target) {
        Some(class) => class.into(),
        None => camel_case(target.rsplit("::").next().unwrap_or(target)).into(),
    }
}

/// `port_holder` as `PortHolder`.
fn camel_case(module: &str) -> String {
    let mut name = String::with_capacity(module.len());
    for word in module.split('_') {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.push_str(letters.as_str());
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_names_a_class() {
        for (target, expected) in [
            ("zk_server", "QuorumPeerMain"),
            ("zk_server::net::listener", "NIOServerCnxnFactory"),
            ("zk_server::net::quorum::talk", "LearnerHandler"),
            ("service_common::port_holder", "PortHolder"),
            ("startup", "Startup"),
        ] {
            assert_eq!(java_class(target), expected);
        }
    }
}
