//! Reads the delegation tokens at the start, and deletes expired ones. Mirrors the token cleaner of KafkaController.
#![allow(clippy::disallowed_methods, reason = "starts a task")]

use std::sync::Arc;
use std::time::Duration;

use broker_common::security::{TOKEN_CHANGES, TOKENS};
use broker_common::zk::access;
use broker_service::service::Broker;
use broker_service::service::access::TokenStore;
use broker_storage::threads::spawn_task;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::clock::now_ms;
use tracing::{info, warn};

/// Reads the tokens before the first login, and starts the task that deletes expired ones.
pub(crate) async fn load(broker: &Arc<Broker>, client: &ZkClient) -> Result<(), Error> {
    let Some(store) = &broker.access.tokens else {
        return Ok(());
    };
    for folder in [TOKENS, TOKEN_CHANGES] {
        access::create_all(client, folder, None).await?;
    }
    store.load(client).await?;
    spawn_task(remove_expired_loop(broker.clone()));
    Ok(())
}

async fn remove_expired_loop(broker: Arc<Broker>) {
    let Some(store) = &broker.access.tokens else {
        return;
    };

    let interval = Duration::from_millis(store.rules.check_interval_ms.unsigned_abs());
    loop {
        tokio::time::sleep(interval).await;
        let is_controller = broker.metadata.load().controller_id == Some(broker.id);
        if !is_controller {
            continue;
        }
        let Ok(client) = broker.zk.client() else {
            continue;
        };
        let clock = broker.shards().clock().read(now_ms());
        if let Err(e) = delete_expired(store, &client, clock.earliest_ms()).await {
            warn!("expired delegation tokens cannot be deleted: {e}");
        }
    }
}

/// Deletes the tokens that have expired by `earliest_ms`, the earliest time of day that may be right.
async fn delete_expired(
    store: &TokenStore,
    client: &ZkClient,
    earliest_ms: i64,
) -> Result<(), Error> {
    for stored in store.all() {
        let token = &stored.token;
        if token.is_expired(earliest_ms) && store.update(client.clone(), &stored, None).await? {
            info!(
                "Delegation token expired for token: {} for owner: {:?}",
                token.id,
                token.owner.as_str()
            );
        }
    }
    Ok(())
}
