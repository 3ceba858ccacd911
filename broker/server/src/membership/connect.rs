//! Opens a session with ZooKeeper, and closes the one that a former run has left.
#![allow(clippy::disallowed_methods, reason = "a driver: reads the clock")]

use std::time::{Duration, Instant};

use broker_common::config::KafkaConfig;
use proto_client::zk_client::{ClientConfig, States, ZkClient, ZkEvents};
use tracing::{info, warn};

use super::session_file::{self, Machine};

/// Reason why there is no session.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error("{0}")]
    Unreachable(String),
    #[error("the login to ZooKeeper has failed ({0})")]
    Login(String),
}

/// Time without an answer after which a warning names what the start is waiting for.
const WARN_AFTER: Duration = Duration::from_secs(2);

/// Pause after an attempt that has failed. Each refused login costs ZooKeeper two transactions.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// One attempt at a first session. `broker` decides how messages name the servers.
pub(crate) async fn connect(
    config: &ClientConfig,
    broker: &KafkaConfig,
    limit: Duration,
) -> Result<(ZkClient, ZkEvents), ConnectError> {
    let (server, key) = match broker.node {
        Some(_) => ("quorum", ""),
        None => ("ZooKeeper server", "zookeeper.connect="),
    };

    let connecting = ZkClient::connect(config.clone());
    let (client, events) = connecting.map_err(|e| ConnectError::Unreachable(e.to_string()))?;
    let mut waited = client.wait_connected(limit.min(WARN_AFTER)).await;
    if waited.is_err() && client.state().is_alive() && limit > WARN_AFTER {
        warn!(
            "no {server} answers yet at {key}{} ({}); retrying for {} ms",
            config.connect,
            client.reach().describe_failures(),
            (limit - WARN_AFTER).as_millis()
        );
        waited = client.wait_connected(limit - WARN_AFTER).await;
    }

    match waited {
        Ok(()) => Ok((client, events)),
        Err(_) if client.state() == States::AuthFailed => {
            Err(ConnectError::Login(client.reach().describe_failures()))
        }
        Err(_) => Err(ConnectError::Unreachable(format!(
            "no {server} answers at {key}{} within {} ms ({})",
            config.connect,
            limit.as_millis(),
            client.reach().describe_failures()
        ))),
    }
}

/// Ends the session that a former run has left, so that its registration does not stand in the
/// way (Java waits for its expiry, or fails). Fails where no server answers in time: the session is
/// left to the next start then.
pub(crate) async fn close_old(
    config: &ClientConfig,
    broker: &KafkaConfig,
    log_dir: &std::path::Path,
    limit: Duration,
) -> Result<(), ConnectError> {
    let Some(old) = session_file::load(log_dir, &Machine::read()) else {
        return Ok(());
    };

    let begun = Instant::now();
    let id = old.id;
    let config = ClientConfig { session: Some(old), ..config.clone() };
    match connect(&config, broker, limit).await {
        Ok((client, _events)) if client.session().id == id => {
            info!("Closing session 0x{id:x} of this broker's former run");
            client.close().await;
        }
        Err(why @ ConnectError::Login(_)) => return Err(why),
        Err(why) if begun.elapsed() >= limit => return Err(why),
        // it has expired
        _ => {}
    }

    session_file::remove(log_dir);
    Ok(())
}

/// Closes the session of a broker that stops. If ZooKeeper does not answer soon, the session is left to [`close_old`].
pub(super) async fn close_at_stop(client: &ZkClient) {
    const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
    const RECONNECT_TIMEOUT: Duration = Duration::from_millis(300);

    let limit = if client.state().is_connected() { ANSWER_TIMEOUT } else { RECONNECT_TIMEOUT };
    let _ = tokio::time::timeout(limit, client.close()).await;
}
