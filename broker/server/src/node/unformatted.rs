//! Advice for a start on a folder that was never formatted, or that a reboot has emptied.
#![allow(clippy::disallowed_methods, reason = "a driver: reads the configuration and waits")]

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::config::node::Node;
use broker_common::meta_properties::FILE_NAME;
use broker_common::node::storage::{StorageError, read_folder};
use proto_runtime::logging::STARTUP;
use proto_runtime::net::port_holder;
use proto_status::tool::sample;
use tracing::warn;

use crate::start_error::{StartError, to_start_error};

const NEW_ID: &str = "$(kafka-storage.sh random-uuid)";
/// Time for a ZooKeeper that was started together with the broker.
const ADVICE_DELAY: Duration = Duration::from_secs(2);

/// Completes the command with which the error for an unformatted folder ends.
pub(crate) fn explain(error: StorageError, config: &KafkaConfig, node: &Node) -> StartError {
    if !matches!(error, StorageError::Unformatted(_)) {
        return to_start_error(error);
    }

    let is_alone = is_only_voter(node);
    let needs_voters = node.controller.is_some() && node.voters.is_empty();
    let voters = match (needs_voters, is_alone) {
        (true, true) => " --standalone",
        (true, false) => " --initial-controllers ALL_VOTERS",
        (false, _) => "",
    };

    // A node that gets a further disk keeps its cluster.
    let meta = read_folder(&node.metadata_dir).ok().and_then(|folder| folder.meta);
    let cluster = match meta.and_then(|meta| meta.cluster_id) {
        Some(id) => format!("--ignore-formatted --cluster-id={id}"),
        None if is_alone => format!("-t {NEW_ID}"),
        None => "-t ID_OF_THE_CLUSTER".to_owned(),
    };
    StartError(format!("{error}{voters} {cluster} -c {}", config.settings.file_name()))
}

/// Returns whether the file names no other controller. Only such a node may be advised to found a cluster.
fn is_only_voter(node: &Node) -> bool {
    let Some(own) = &node.controller else { return false };
    if !node.voters.is_empty() {
        return node.voters.iter().all(|voter| voter.id == node.id);
    }

    let own_hosts = [own.host.as_str(), "localhost", "127.0.0.1"];
    let mut servers = node.bootstrap_servers.iter();
    servers.all(|server| server.port == own.port && own_hosts.contains(&server.host.as_str()))
}

/// Waits for a broker's first session with ZooKeeper. With an empty folder, the shipped file may also be meant for a node. The
/// start cannot tell which lesson its user follows, so it names the format early, and continues to wait.
pub(crate) async fn advise_during<T>(
    config: &KafkaConfig,
    connection: impl Future<Output = Result<T, StartError>>,
) -> Result<T, StartError> {
    let mut connection = pin!(connection);
    if let Ok(result) = tokio::time::timeout(ADVICE_DELAY, &mut connection).await {
        return result;
    }
    let Some(advice) = find_advice(config) else { return connection.await };

    warn!(target: STARTUP, "{advice}");
    connection.await.map_err(|error| StartError(format!("{error}. {advice}")))
}

fn find_advice(config: &KafkaConfig) -> Option<String> {
    let file = config.settings.file_name();
    // A pipe cannot be read a second time.
    let is_sample = Path::new(&file).is_file() && sample::is_sample(&std::fs::read(&file).ok()?);
    let is_blank = |dir: &String| matches!(Path::new(dir).join(FILE_NAME).try_exists(), Ok(false));
    let port = config.zookeeper_connect.strip_prefix("localhost:")?.parse().ok()?;
    if !is_sample || !config.log_dirs.iter().all(is_blank) || port_holder::is_listened(port) {
        return None;
    }

    Some(format!(
        "{}: {} is not formatted or was emptied, so this broker looks for ZooKeeper. For a node without ZooKeeper, as in Kafka 4, \
         end this start and run: kafka-storage.sh format --standalone -t {NEW_ID} -c {file}",
        config.place_of_log_dirs(),
        config.log_dirs.join(",")
    ))
}
