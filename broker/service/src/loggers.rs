//! The logger's name at the end of each log line: Kafka's class where an operator's search or
//! alert names it, else our module; and the loggers' levels while the broker runs (KIP-412). A table;
//! never decides what is logged. Mirrors the `%c` of Kafka's log4j.properties and
//! kafka.utils.Log4jController.

use std::collections::BTreeMap;

use proto_runtime::logging::{self, LogConfig};
use tracing::Level;

/// The logger of all that has no level of its own.
pub const ROOT: &str = "root";

/// Modules and the class of Kafka that logs the same things; the longest beginning counts.
const CLASSES: &[(&str, &str)] = &[
    (proto_runtime::logging::STARTUP, "kafka.server.KafkaServer"),
    ("broker::start", "kafka.server.KafkaServer"),
    ("broker::node", "kafka.server.KafkaRaftServer"),
    ("broker::config", "kafka.server.KafkaConfig"),
    ("broker::net", "kafka.network.SocketServer"),
    ("broker::handlers", "kafka.server.KafkaApis"),
    ("broker::handlers::access", "kafka.authorizer.logger"),
    ("broker::fetch", "kafka.server.FetchManager"),
    ("broker::handlers::fetch", "kafka.server.ReplicaManager"),
    ("broker::replication", "kafka.server.ReplicaManager"),
    ("broker::controller", "kafka.controller.KafkaController"),
    ("broker::controller::channel", "kafka.controller.RequestSendThread"),
    ("broker::coordinator", "kafka.coordinator.group.GroupMetadataManager"),
    ("broker::group", "kafka.coordinator.group.GroupMetadataManager"),
    ("broker::group::driver", "kafka.coordinator.group.GroupCoordinator"),
    ("broker::txn", "kafka.coordinator.transaction.TransactionCoordinator"),
    ("broker::txn::markers", "kafka.coordinator.transaction.TransactionMarkerChannelManager"),
    ("broker::txn::producer_id_blocks", "kafka.coordinator.transaction.ZkProducerIdManager"),
    ("broker::log", "kafka.log.UnifiedLog"),
    ("broker::log::segment", "kafka.log.LogSegment"),
    ("broker::log::load", "kafka.log.LogLoader"),
    ("broker::log::producer", "org.apache.kafka.storage.internals.log.ProducerStateManager"),
    ("broker::shard", "kafka.log.LogManager"),
    ("broker::zk", "kafka.zk.KafkaZkClient"),
    ("broker::membership", "kafka.zk.KafkaZkClient"),
    ("broker::membership::configs", "kafka.server.DynamicConfigManager"),
    ("service_common::oauth", "org.apache.kafka.common.security.oauthbearer"),
    ("service_common::zk_client", "org.apache.zookeeper.ClientCnxn"),
];

/// The logger of a `tracing` target.
pub fn logger_name(target: &str) -> &str {
    logging::find_by_module(CLASSES, target).unwrap_or(target)
}

/// Every logger by its name, with its level as Kafka calls it.
pub fn logger_levels(levels: &LogConfig) -> BTreeMap<&'static str, Level> {
    let mut all: BTreeMap<_, _> = CLASSES
        .iter()
        .rev()
        .map(|(module, class)| (*class, levels.effective_level(module)))
        .collect();
    all.insert(ROOT, levels.level());
    all
}

/// The level of this name; Kafka's FATAL is our ERROR.
pub fn parse_level(name: &str) -> Option<Level> {
    match name {
        "FATAL" | "ERROR" => Some(Level::ERROR),
        "WARN" => Some(Level::WARN),
        "INFO" => Some(Level::INFO),
        "DEBUG" => Some(Level::DEBUG),
        "TRACE" => Some(Level::TRACE),
        _ => None,
    }
}

/// Gives a logger another level, until the broker ends or the level of logging.yaml is wanted (`None`).
pub fn set(logger: &str, level: Option<Level>) {
    logging::change_levels(|now, written| apply_level(now, written, logger, level));
}

fn apply_level(now: &mut LogConfig, written: &LogConfig, logger: &str, level: Option<Level>) {
    if logger == ROOT {
        return now.set_level(level.unwrap_or(written.level()));
    }

    for (module, _) in CLASSES.iter().filter(|(_, class)| *class == logger) {
        // those below that are other loggers stay as they are
        let below = CLASSES.iter().filter(|(name, class)| {
            *class != logger && name.strip_prefix(module).is_some_and(|rest| rest.starts_with("::"))
        });
        for (name, _) in below {
            let stays = now.effective_level(name);
            now.set_own_level(name, Some(stays));
        }
        now.set_own_level(module, level.or_else(|| written.own_level(module)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loggers_level_is_its_own() {
        let written = LogConfig::from_yaml("levels:\n  broker::net: warn\n").unwrap();
        let mut now = written.clone();
        apply_level(&mut now, &written, "kafka.server.KafkaApis", Some(Level::DEBUG));
        assert_eq!(now.effective_level("broker::handlers::metadata"), Level::DEBUG);
        assert_eq!(now.effective_level("broker::handlers::fetch"), Level::INFO);
        assert_eq!(logger_levels(&now)["kafka.server.KafkaApis"], Level::DEBUG);
        apply_level(&mut now, &written, "kafka.server.KafkaApis", None);
        assert_eq!(now.effective_level("broker::handlers::metadata"), Level::INFO);
        apply_level(&mut now, &written, "kafka.network.SocketServer", Some(Level::TRACE));
        apply_level(&mut now, &written, "kafka.network.SocketServer", None);
        assert_eq!(logger_levels(&now)["kafka.network.SocketServer"], Level::WARN);
        apply_level(&mut now, &written, ROOT, Some(Level::ERROR));
        assert_eq!(now.effective_level("elsewhere"), Level::ERROR);
    }

    #[test]
    fn the_longest_beginning_counts() {
        for (target, logger) in [
            ("startup", "kafka.server.KafkaServer"),
            ("broker::log::load", "kafka.log.LogLoader"),
            ("broker::log::append", "kafka.log.UnifiedLog"),
            ("broker::logs", "broker::logs"),
            ("broker::controller::driver", "kafka.controller.KafkaController"),
            ("hyper::proto", "hyper::proto"),
        ] {
            assert_eq!(logger_name(target), logger);
        }
    }
}
