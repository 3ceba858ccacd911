//! The part of a start that depends on `/config/brokers`: listeners, key stores and users may be stored there.

use std::time::Duration;

use broker_common::config::{KafkaConfig, SecurityError, stored};
use broker_common::zk::ZkAccess;
use proto_client::zk_client::ZkClient;
use tracing::{info, warn};

use crate::membership::configs;
use crate::net::check_protection;
use crate::start_error::{StartError, to_start_error};

/// Time after which the key stores and users of the file are judged without ZooKeeper.
const ZOOKEEPER_WAIT: Duration = Duration::from_secs(3);

/// Returns the configuration with the stored settings, and with its protection of connections to other brokers.
pub(super) async fn load(
    config: &KafkaConfig,
    client: &ZkClient,
    id: i32,
) -> Result<KafkaConfig, StartError> {
    let layers = configs::load_broker(client, id).await;
    let [default, mut own] = layers.map_err(to_start_error)?;
    let is_changed = config.settings.replace_old_secret(&mut own);
    if is_changed.map_err(to_start_error)? {
        let access = ZkAccess::default();
        access.set(Some(client.clone()));
        let written = access.set_config(&format!("brokers/{id}"), &own).await;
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
    Ok(config)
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
pub(super) fn explain_check(config: &KafkaConfig, why: &SecurityError) -> StartError {
    StartError(match config.settings.is_set(stored::SECRET) {
        true => {
            format!("{why}. A start also reads the settings in ZooKeeper, and this check does not")
        }
        false => why.to_string(),
    })
}
