//! The part of a start that depends on `/config/brokers`: listeners, key stores and users may be stored there.

use std::time::Duration;

use broker_common::config::{KafkaConfig, SecurityError, stored};
use broker_common::zk::ZkAccess;
use broker_common::zk::settings::Unknown;
use broker_net::check_protection;
use broker_service::service::settings::stored_settings::broker_entities;
use proto_client::zk_client::ZkClient;
use proto_status::check::{Problem, ProblemKind};
use tracing::{info, warn};

use crate::membership::configs;
use crate::start_error::{StartError, to_start_error};

/// Time after which the key stores and users of the file are judged without ZooKeeper.
const ZOOKEEPER_WAIT: Duration = Duration::from_secs(3);

/// Returns the configuration with the stored settings, and with its protection of connections to other brokers. The second
/// part has the reasons why the settings of all brokers, or of this one, are unknown.
pub(super) async fn load(
    config: &KafkaConfig,
    client: &ZkClient,
    id: i32,
) -> Result<(KafkaConfig, [Option<Unknown>; 2]), StartError> {
    let layers = configs::load_broker(client, id).await.map_err(to_start_error)?;
    let unknown = layers.each_ref().map(|layer| layer.as_ref().err().copied());
    // the znode may have listeners and passwords that admit fewer clients than the file does
    if let Some(at) = unknown.iter().position(|why| *why == Some(Unknown::Refused)) {
        return Err(StartError(format!(
            "/config/{} {}: give the broker the right to read it (setAcl in zkCli.sh)",
            broker_entities(id)[at],
            Unknown::Refused
        )));
    }

    let [default, mut own] = layers.map(Result::unwrap_or_default);
    let is_changed = config.settings.replace_old_secret(&mut own);
    if is_changed.map_err(to_start_error)? {
        let access = ZkAccess::default();
        access.set(Some(client.clone()));
        let written = access.set_config(&format!("brokers/{id}"), None, &own).await;
        written.map_err(to_start_error)?;
        info!("Stored passwords are now encrypted with {}", stored::SECRET);
    }

    let mut config = configs::with_dynamic(config, [default.clone(), own.clone()]);
    for line in config.adopt_stored(&default, &own).map_err(to_start_error)? {
        warn!(target: proto_runtime::logging::STARTUP, "/config/brokers/{id}: {line}");
    }

    let names = config.settings.stored_names().join(", ");
    if !names.is_empty() {
        info!("/config/brokers/{id} outranks server.properties in {names}");
    }

    config.check_listeners().map_err(to_start_error)?;
    config.check_java_restrictions().map_err(to_start_error)?;
    config.peer_security = config.read_peer_security().map_err(to_start_error)?;
    if let Some(tls) = &config.peer_security.tls {
        tls.live().spawn_reloader();
    }
    Ok((config, unknown))
}

/// Returns a mistake in the key stores or users of the file while ZooKeeper does not answer. Never returns for a file
/// that expects stored passwords.
pub(super) async fn mistake_in_file(config: &KafkaConfig) -> StartError {
    tokio::time::sleep(ZOOKEEPER_WAIT).await;
    if !config.settings.is_set(stored::SECRET) {
        if let Err(why) = check_protection(config) {
            return to_start_error(why);
        }
        if let Err(why) = config.check_java_restrictions() {
            return to_start_error(why);
        }
    }
    std::future::pending().await
}

/// Adds to an error of `--check` that a start may find the missing setting in ZooKeeper.
pub(super) fn explain_check(config: &KafkaConfig, why: SecurityError) -> Problem {
    let problem = if config.settings.is_set(stored::SECRET) {
        ProblemKind::Security.on_machine(format!(
            "{why}. A start also reads the settings in ZooKeeper, and this check does not"
        ))
    } else {
        ProblemKind::Security.in_scope(why.scope(), &why)
    };
    match why {
        SecurityError::Config(error) => Problem { key: Problem::from(error).key, ..problem },
        _ => problem,
    }
}
