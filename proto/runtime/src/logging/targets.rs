//! Names of modules as `logging.yaml` and log lines have them. Users' files and log agents rely on these names, so they do
//! not follow the crates.

use std::borrow::Cow;

/// The beginning of a module's path, and its published name. The first match applies.
const PUBLISHED: &[(&str, &str)] = &[
    ("broker_cluster::controller::fenced_writer", "broker::controller::writer"),
    ("broker_cluster::group::server_assigned", "broker::group::modern"),
    ("broker_cluster::log_election::full_disk", "broker::controller::full_disk"),
    ("broker_cluster::log_election::startup", "broker::controller::log_election::driver"),
    ("broker_cluster::log_election", "broker::controller::log_election"),
    ("broker_cluster::replication::recover_orders", "broker::replication::recovery"),
    ("broker_cluster", "broker"),
    ("broker_net", "broker::net"),
    ("broker_service::handlers::cluster", "broker::handlers"),
    ("broker_service::handlers::groups", "broker::handlers"),
    ("broker_service::handlers::records", "broker::handlers"),
    ("broker_service::handlers::request", "broker::handlers"),
    ("broker_service::handlers::security", "broker::handlers"),
    ("broker_service::handlers::settings", "broker::handlers"),
    ("broker_service::handlers::topics", "broker::handlers"),
    ("broker_service::handlers::transactions", "broker::handlers"),
    ("broker_service::service::access", "broker::service"),
    ("broker_service::service::cluster", "broker::service"),
    ("broker_service::service::coordinators::share", "broker::service::share"),
    ("broker_service::service::coordinators::txn::markers", "broker::service::txn_markers"),
    (
        "broker_service::service::coordinators::txn::verification",
        "broker::service::txn_verification",
    ),
    ("broker_service::service::coordinators::txn::write_markers", "broker::service::write_markers"),
    ("broker_service::service::inquiry::clients", "broker::service::clients"),
    ("broker_service::service::inquiry::metadata_report", "broker::service::metadata_report"),
    ("broker_service::service::inquiry::why", "broker::service::why"),
    ("broker_service::service::leadership::isr::report", "broker::service::isr_report"),
    ("broker_service::service::leadership::isr", "broker::service::isr_sender"),
    ("broker_service::service::leadership", "broker::service"),
    ("broker_service::service::recovery::recover_orders", "broker::service::recovery"),
    ("broker_service::service::recovery::repair::copy_check", "broker::service::copy_check"),
    ("broker_service::service::recovery::repair", "broker::service::repairs"),
    ("broker_service::service::recovery", "broker::service"),
    ("broker_service::service::roles", "broker::service"),
    ("broker_service::service::settings::live", "broker::service::broker"),
    ("broker_service::service::settings", "broker::service"),
    ("broker_service", "broker"),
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
    ("kafka_record_tools::shared", "kafka_tools"),
    ("kafka_record_tools", "kafka_tools"),
    ("proto_client", "service_common"),
    ("proto_page", "service_common::page"),
    ("proto_runtime::format", "service_common"),
    ("proto_runtime::net", "service_common"),
    ("proto_runtime::process", "service_common"),
    ("proto_runtime", "service_common"),
    ("proto_security::kafka", "service_common::kafka_client"),
    ("proto_security", "service_common"),
    ("proto_status", "service_common"),
    ("zk_service::admin::http", "zk_server::net::admin"),
    ("zk_service::admin", "zk_server::net"),
    ("zk_service::clients::voter_port", "zk_server::net::voter::port"),
    ("zk_service::clients", "zk_server::net"),
    ("zk_service::clock", "zk_server::threads::clock"),
    ("zk_service::start", "zk_server::threads::start"),
    ("zk_service", "zk_server"),
    ("zk_tools::backup::files", "zk_server::store::backup"),
    ("zk_tools::backup", "zk_server::cli::backup"),
    ("zk_tools::cli", "zk_server::cli"),
    ("zk_tools", "zk_server::tools"),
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
            ("broker_cluster::log_election::full_disk", "broker::controller::full_disk"),
            ("broker_cluster::log_election::notices", "broker::controller::log_election::notices"),
            ("broker_cluster::group::server_assigned::door", "broker::group::modern::door"),
            ("broker_service::handlers::records::fetch", "broker::handlers::fetch"),
            ("broker_service::handlers::security::access", "broker::handlers::access"),
            ("broker_service::service::cluster::members", "broker::service::members"),
            ("broker_service::service::recovery::repair", "broker::service::repairs"),
            ("broker_service::service::settings::live", "broker::service::broker"),
            ("broker_net", "broker::net"),
            ("proto_client::zk_client::task", "service_common::zk_client::task"),
            ("proto_runtime::net::port_holder", "service_common::port_holder"),
            ("proto_runtime::logging", "service_common::logging"),
            ("zk_service::admin::http", "zk_server::net::admin"),
            ("zk_service::admin::four_letter", "zk_server::net::four_letter"),
            ("zk_service::clients::connection", "zk_server::net::connection"),
            ("zk_service::start", "zk_server::threads::start"),
            ("zk_service::administration", "zk_server::administration"),
        ] {
            assert_eq!(published_name(target), name);
        }
    }
}
