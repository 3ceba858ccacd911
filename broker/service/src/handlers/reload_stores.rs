//! Reads key stores and trust stores again for AlterConfigs. Scripts send a value that is in force, and take the answer as proof
//! that the new files count.

use std::collections::BTreeSet;

use proto::kafka::Refusal;

use super::Call;
use super::alter_configs::invalid_request;

const STORE_KEYS: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];

/// Reloads each listener whose store is among the `keys` of a request for the broker `resource`.
pub(super) async fn reload_stores(
    call: &Call,
    resource: &str,
    keys: Vec<&str>,
) -> Result<(), Refusal> {
    let listeners = keys.iter().filter_map(|name| {
        let (listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
        STORE_KEYS.contains(&key).then(|| listener.to_owned())
    });
    for listener in listeners.collect::<BTreeSet<String>>() {
        let broker = call.broker.clone();
        let read = tokio::task::spawn_blocking(move || broker.reload_stores(&listener)).await;
        let read = read.map(|read| read.map_err(|error| error.to_string()));
        read.unwrap_or_else(|error| Err(error.to_string())).map_err(|why| {
            invalid_request(format!(
                "Invalid config value for resource ConfigResource(type=BROKER, name='{resource}'): {why}"
            ))
        })?;
    }
    Ok(())
}
