//! Publishes the record of a controller in its quorum.
//!
//! The znode is persistent, and the first controller writes it before it founds the cluster. So no broker starts without the
//! controllers' keys, and a stopped controller still protects topics.

use broker_common::node::storage::FormattedNode;
use broker_common::zk::controllers::{ControllerRecord, RecordError, read_records};
use broker_common::zk::{access, paths};
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, Op, ZkClient};
use tracing::warn;

/// Writes this controller's record, unless the quorum has it already.
pub(super) async fn publish(formatted: &FormattedNode, client: &ZkClient) -> Result<(), Error> {
    let Some(record) = ControllerRecord::new(&formatted.config, &formatted.node) else {
        return Ok(());
    };
    let path = format!("{}/{}", paths::CONTROLLER_RECORDS, record.id);
    let data = record.encode();

    let stored = access::get(client, &path, false).await?;
    // Even the first record of a voter without any key matters: that voter names no authorizer.
    let has_brokers = !access::children(client, paths::BROKER_IDS, false).await?.is_empty();
    let changes_keys = has_brokers || stored.is_some() || !record.config.is_empty();
    let write = match stored {
        Some((stored, _)) if stored == data => return Ok(()),
        Some(_) => Op::SetData { path, data: Some(data.into()), version: -1 },
        None => {
            access::create_all(client, paths::CONTROLLER_RECORDS, None).await?;
            access::create_op(path, data)
        }
    };
    change(client, write, changes_keys).await
}

/// Removes the records of former voters, which a restored backup may have, and names the controllers with other keys.
pub(super) async fn compare(
    formatted: &FormattedNode,
    client: &ZkClient,
) -> Result<(), RecordError> {
    let Some(own) = ControllerRecord::new(&formatted.config, &formatted.node) else {
        return Ok(());
    };

    for ControllerRecord { id, config, .. } in read_records(client).await? {
        if formatted.node.voters.iter().all(|voter| voter.id != id) {
            let path = format!("{}/{id}", paths::CONTROLLER_RECORDS);
            change(client, Op::Delete { path, version: -1 }, true).await?;
        } else if config != own.config {
            warn!(
                "Controller {id} has started with {config:?}, and this one has {:?}: give all controllers the same values",
                own.config
            );
        }
    }
    Ok(())
}

async fn change(client: &ZkClient, write: Op, changes_keys: bool) -> Result<(), Error> {
    let mut steps = vec![write];
    if changes_keys {
        // Each broker knows this notification, and then reads all of its settings again.
        access::create_all(client, paths::CONFIG_CHANGES, None).await?;
        steps.push(access::config_change_op(&format!("brokers/{}", paths::DEFAULT_ENTITY)));
    }

    match access::retry(|| client.multi(&steps)).await {
        // The answer to an earlier attempt was lost.
        Err(Error::Multi { index: 0, code: ErrorCode::NodeExists }) => Ok(()),
        done => done.map(drop),
    }
}
