//! Names of modules as `logging.yaml` and log lines have them. Users' files and log agents rely on these names, so they do
//! not follow the crates.

use std::borrow::Cow;

/// The beginning of a module's path, and its published name. The first match applies.
const PUBLISHED: &[(&str, &str)] = &[
    ("broker::controller::fenced_writer", "broker::controller::writer"),
    ("broker::group::server_assigned", "broker::group::modern"),
    ("broker::log_election::full_disk", "broker::controller::full_disk"),
    ("broker::log_election::startup", "broker::controller::log_election::driver"),
    ("broker::log_election", "broker::controller::log_election"),
    ("broker::replication::recover_orders", "broker::replication::recovery"),
    ("broker::service::inquiry::metadata_report", "broker::service::metadata_report"),
    ("broker::service::inquiry::why", "broker::service::why"),
    ("broker::service::isr::report", "broker::service::isr_report"),
    ("broker::service::isr", "broker::service::isr_sender"),
    ("broker::service::repair::copy_check", "broker::service::copy_check"),
    ("broker::service::repair", "broker::service::repairs"),
    ("broker::service::txn::markers", "broker::service::txn_markers"),
    ("broker::service::txn::verification", "broker::service::txn_verification"),
    ("broker::service::txn::write_markers", "broker::service::write_markers"),
    ("broker::service::recover_orders", "broker::service::recovery"),
    ("broker_storage::log::files", "broker::log"),
    ("broker_storage::log::jobs::repair", "broker::log::damage"),
    ("broker_storage::log::jobs", "broker::log"),
    ("broker_storage::log::partition_log::append", "broker::log::append"),
    ("broker_storage::log::partition_log::full_disk", "broker::log::room"),
    ("broker_storage::log::partition_log::install", "broker::log::damage::install"),
    ("broker_storage::log::partition_log::limit", "broker::log::limit"),
    ("broker_storage::log::partition_log::retention", "broker::log::retention"),
    ("broker_storage::log::partition_log::set_aside", "broker::log::set_aside"),
    ("broker_storage::log::partition_log::truncate", "broker::log::truncate"),
    ("broker_storage::log::segment::index", "broker::log::index"),
    ("broker_storage::log::state", "broker::log"),
    ("broker_storage::shard::manager::deleted_topics", "broker::shard::deleted_topics"),
    ("broker_storage::shard::manager::retirement", "broker::shard::retirement"),
    ("broker_storage::shard::partition::full_disk", "broker::shard::room"),
    ("broker_storage::shard::serve::state", "broker::shard::worker"),
    ("broker_storage::shard::shared::placement", "broker::shard::manager"),
    ("broker_storage::shard::shared", "broker::shard"),
    ("broker_storage::shard::disk", "broker::shard"),
    ("broker_storage::shard::serve", "broker::shard"),
    ("broker_storage::shard::startup", "broker::shard"),
    ("broker_storage::shard::upkeep", "broker::shard"),
    ("broker_storage", "broker"),
    ("kafka_tools::shared", "kafka_tools"),
    ("proto_client", "service_common"),
    ("proto_runtime::format", "service_common"),
    ("proto_runtime::net", "service_common"),
    ("proto_runtime::process", "service_common"),
    ("proto_runtime", "service_common"),
    ("proto_security::kafka", "service_common::kafka_client"),
    ("proto_security", "service_common"),
    ("proto_status", "service_common"),
    ("zk_server::admin::http", "zk_server::net::admin"),
    ("zk_server::admin", "zk_server::net"),
    ("zk_server::tools::backup::files", "zk_server::store::backup"),
    ("zk_server::tools::backup", "zk_server::cli::backup"),
    ("zk_server::tools::cli", "zk_server::cli"),
];

/// Returns the published name of a `tracing` target.
pub(super) fn published_name(target: &str) -> Cow<'_, str> {
    let renamed = PUBLISHED.iter().find_map(|(module, name)| {
        let rest = target.strip_prefix(module)?;
        (rest.is_empty() || rest.starts_with("::")).then(|| format!("{name}{rest}"))
    });
    renamed.map_or(Cow::Borrowed(target), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_keep_their_released_names() {
        for (target, name) in [
            ("broker_storage::log::jobs::load", "broker::log::load"),
            ("broker_storage::log::state::producer", "broker::log::producer"),
            ("broker_storage::shard::upkeep::cleaner", "broker::shard::cleaner"),
            ("broker_storage::shard::partition::full_disk", "broker::shard::room"),
            ("broker::log_election::full_disk", "broker::controller::full_disk"),
            ("broker::log_election::notices", "broker::controller::log_election::notices"),
            ("broker::group::server_assigned::door", "broker::group::modern::door"),
            ("broker::net", "broker::net"),
            ("proto_client::zk_client::task", "service_common::zk_client::task"),
            ("proto_runtime::net::port_holder", "service_common::port_holder"),
            ("proto_runtime::logging", "service_common::logging"),
            ("zk_server::admin::http", "zk_server::net::admin"),
            ("zk_server::admin::four_letter", "zk_server::net::four_letter"),
            ("zk_server::administration", "zk_server::administration"),
        ] {
            assert_eq!(published_name(target), name);
        }
    }
}
