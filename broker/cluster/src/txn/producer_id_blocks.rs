//! Blocks of producer ids from the znode /latest_producer_id_block, which brokers of all versions
//! count up by compare and set. Mirrors ZkProducerIdManager.getNewProducerIdBlock.
//!
//! A broker whose logs are newer than ZooKeeper's data moves that counter ahead by at least 10^12 before it registers. It also
//! does so if a broker has ended without a stop, because a backup of a running cluster looks the same.
#![allow(clippy::disallowed_methods, reason = "waits with a limit of time")]

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::{access, json, paths};
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, OwnedAcl, ZkClient};
use tracing::{info, warn};

use super::producer_ids::{BLOCK_SIZE, Block, BlockSource};

/// A producer waits for its id: it had better ask again than wait for ZooKeeper for ever.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// More blocks than a cluster uses in its life.
const MIN_SKIPPED_BLOCKS: i64 = 1 << 30;

/// Gives the session of the moment.
type Session = Box<dyn Fn() -> Option<ZkClient> + Send + Sync>;

pub struct ZkBlocks {
    broker: i32,
    session: Session,
}

impl ZkBlocks {
    pub fn new(broker: i32, session: Session) -> Self {
        Self { broker, session }
    }
}

impl BlockSource for ZkBlocks {
    fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>> {
        Box::pin(async { reserve(&(self.session)()?, self.broker).await })
    }
}

/// Reserves the next block for a broker. `None` (with a line in the log): not at the moment.
pub(crate) async fn reserve(client: &ZkClient, broker: i32) -> Option<Block> {
    match tokio::time::timeout(BLOCK_TIMEOUT, try_reserve(client, broker, 0)).await {
        Ok(Ok(block)) => block,
        Ok(Err(e)) => {
            warn!("no block of producer ids: {e}");
            None
        }
        Err(_) => {
            warn!("no block of producer ids: ZooKeeper does not answer");
            None
        }
    }
}

/// Whether ZooKeeper's data ends during the run of this broker, or of one that is no longer registered. The data may then be a
/// backup, after which that broker has reserved further ids.
pub async fn has_unfinished_run(client: &ZkClient, broker: i32) -> Result<bool, Error> {
    let registered = access::children(client, paths::BROKER_IDS, false).await?;
    let mut ids = access::children(client, paths::RUN_RECORDS, false).await?;
    ids.retain(|id| id.parse() == Ok(broker) || !registered.contains(id));

    let records = ids.iter().filter_map(|id| id.parse().ok()).map(paths::run_record);
    let nodes = access::get_all(client, records.collect(), false).await?;
    let mut records = nodes.iter().flatten().filter_map(|(data, _)| RunRecord::decode(data));
    Ok(records.any(|record| record.is_running))
}

/// Moves the counter far ahead, because ZooKeeper may be older than the logs or has lost its data. A log would take the batches of a
/// producer that gets a used id for duplicates, and acknowledge them without a write. The distance is random, because the lost
/// state may have had such a gap too.
pub async fn skip_used_ids(client: &ZkClient, broker: i32) -> Result<(), Error> {
    let random = i64::from(uuid::Uuid::new_v4().as_fields().0);
    let gap = (MIN_SKIPPED_BLOCKS + random) * BLOCK_SIZE;
    access::retry(|| try_reserve(client, broker, gap)).await.map(drop)
}

/// Reserves the block that begins `gap` ids after the last one.
async fn try_reserve(client: &ZkClient, broker: i32, gap: i64) -> Result<Option<Block>, Error> {
    loop {
        let (data, version) = match client.get_data(paths::PRODUCER_ID_BLOCK, false).await {
            Ok((data, stat)) => (data.unwrap_or_default(), Some(stat.version)),
            Err(e) if e.code() == Some(ErrorCode::NoNode) => Default::default(),
            Err(e) => return Err(e),
        };
        let Some(block) = next_block(&data) else {
            return Ok(None);
        };

        let last = block.end().checked_add(gap).unwrap_or(*block.end());
        let first = last - (BLOCK_SIZE - 1);
        let json = json::encode_producer_id_block(broker, first, last);
        let written = write(client, version, &json).await;
        match written.map_err(|e| (e.code(), e)) {
            Ok(()) => {
                info!("Acquired new producerId block {first} to {last} for broker {broker}");
                return Ok(Some(first..=last));
            }
            // another broker was faster, or this write came through after all: on to the next
            Err((
                Some(ErrorCode::BadVersion | ErrorCode::NodeExists | ErrorCode::ConnectionLoss),
                _,
            )) => {}
            Err((_, e)) => return Err(e),
        }
    }
}

async fn write(client: &ZkClient, version: Option<i32>, json: &[u8]) -> Result<(), Error> {
    let path = paths::PRODUCER_ID_BLOCK;
    match version {
        Some(version) => client.set_data(path, Some(json), version).await.map(drop),
        None => {
            let acl = [OwnedAcl::OPEN];
            let created = client.create(path, Some(json), &acl, CreateMode::Persistent);
            created.await.map(drop)
        }
    }
}

/// The block after the one in the znode; `None` (with a line in the log) if there can be none.
fn next_block(data: &[u8]) -> Option<Block> {
    if data.is_empty() {
        return Some(0..=BLOCK_SIZE - 1);
    }

    match json::decode_producer_id_block(data) {
        Ok((_, _, last)) if !(-1..=i64::MAX - BLOCK_SIZE).contains(&last) => {
            warn!("{}: no producer id is left after {last}", paths::PRODUCER_ID_BLOCK);
            None
        }
        Ok((_, _, last)) => Some(last + 1..=last + BLOCK_SIZE),
        Err(e) => {
            warn!("{}: {e}", paths::PRODUCER_ID_BLOCK);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_follow_each_other() {
        assert_eq!(next_block(b""), Some(0..=999));
        let json = json::encode_producer_id_block(7, 5000, 5999);
        assert_eq!(next_block(&json), Some(6000..=6999));
        let json = json::encode_producer_id_block(7, 0, i64::MAX - 1);
        assert_eq!(next_block(&json), None);
        assert_eq!(next_block(b"{}"), None);
    }
}
