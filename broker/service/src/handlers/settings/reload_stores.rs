//! Reads key stores and trust stores again for AlterConfigs. Scripts send a value that is in force, and take the answer as proof
//! that the new files count.

use std::collections::BTreeSet;

use broker_common::config::stored;
use proto::kafka::Refusal;

use super::alter_configs::invalid_request;
use crate::handlers::Call;
use crate::service::Broker;

/// Reloads each listener whose store is among the `keys` of a request for the broker `resource`.
pub(in crate::handlers) async fn reload_stores(
    call: &Call,
    resource: &str,
    keys: Vec<&str>,
) -> Result<(), Refusal> {
    let listeners = keys.iter().filter_map(|name| {
        let (listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
        stored::needs_listener(key).then(|| listener.to_owned())
    });
    for listener in listeners.collect::<BTreeSet<String>>() {
        let broker = call.broker.clone();
        let read = tokio::task::spawn_blocking(move || reload_listener(&broker, &listener)).await;
        read.unwrap_or_else(|error| Err(error.to_string())).map_err(|why| {
            invalid_request(format!(
                "Invalid config value for resource ConfigResource(type=BROKER, name='{resource}'): {why}"
            ))
        })?;
    }
    Ok(())
}

/// Blocks on the files.
fn reload_listener(broker: &Broker, listener: &str) -> Result<(), String> {
    let config = broker.config();
    let point = config.listeners.iter().find(|point| point.name.eq_ignore_ascii_case(listener));
    let Some((point, acceptor)) = point.zip(broker.access.acceptor(listener)) else {
        return Ok(());
    };
    let settings = config.read_fresh_tls_settings(point).map_err(|error| error.to_string())?;

    // Both directions get the new trust store, even if the certificate stays.
    let mut reloaded = acceptor.live().reload(settings.clone());
    if point.name == config.inter_broker_listener
        && let Some(connector) = &config.peer_security.tls
    {
        reloaded = reloaded.and(connector.live().reload(settings));
    }
    reloaded.map_err(|error| error.to_string())
}
