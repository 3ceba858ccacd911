//! Reads the sequential znodes that announce changed settings, ACLs and tokens. Mirrors ZkNodeChangeNotificationListener.
//!
//! A broker whose clock is ahead of ZooKeeper's removes a notification before the others have read it. Apache's broker then misses
//! the change. Here the folder's counter shows the gap.

use std::collections::HashMap;

use bytes::Bytes;
use proto::zk::stat::Stat;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::Mutex;

use super::{access, paths};
use crate::security::TOKEN_CHANGES;

/// Time for which notifications are kept for absent brokers.
const KEEP_MS: i64 = 15 * 60 * 1000;

/// Notifications that are checked and removed side by side.
const PURGE_BATCH_SIZE: usize = 64;

/// A place in the sequence of one folder.
#[derive(Debug, Clone, Copy)]
pub struct Position {
    /// ZooKeeper may have been restored between two sessions, so a position counts only in one.
    session: i64,
    /// A folder that was created again has a new sequence.
    folder_czxid: i64,
    next_number: i64,
}

impl Position {
    /// Returns the end of a folder's sequence.
    pub fn at_end(client: &ZkClient, folder: &Stat) -> Self {
        // `cversion` counts creations and deletions.
        let next_number = (i64::from(folder.cversion) + i64::from(folder.num_children)) / 2;
        Self { session: client.session().id, folder_czxid: folder.czxid, next_number }
    }
}

/// For each folder, the position up to which the changes are in force.
#[derive(Debug, Default)]
pub struct Applied(Mutex<HashMap<&'static str, Position>>);

impl Applied {
    pub fn set(&self, folder: &'static str, position: Position) {
        self.0.lock().insert(folder, position);
    }

    /// Reads the later notifications of a folder that has this `stat` now. Returns `None` if any of them is unknown. Their names
    /// follow from their numbers, so the older ones cost nothing.
    pub async fn read_later(
        &self,
        client: &ZkClient,
        folder: &str,
        stat: &Stat,
    ) -> Result<Option<Vec<Bytes>>, Error> {
        let from = self.0.lock().get(folder).copied();
        let Some(from) = from else { return Ok(None) };
        let to = Position::at_end(client, stat);
        let is_same_sequence = from.session == to.session && from.folder_czxid == to.folder_czxid;
        if !is_same_sequence || to.next_number - from.next_number > stat.num_children.into() {
            return Ok(None);
        }

        let prefix = match folder {
            paths::CONFIG_CHANGES => "config_change_",
            TOKEN_CHANGES => "token_change_",
            _ => "acl_changes_",
        };
        let numbers = from.next_number..to.next_number;
        let paths = numbers.map(|number| format!("{folder}/{prefix}{number:010}"));
        let nodes = access::get_all(client, paths.collect(), false).await?;
        Ok(nodes.into_iter().map(|node| Some(node?.0)).collect())
    }
}

/// Removes the notifications that are not kept any longer, oldest first.
pub async fn purge(client: &ZkClient, folder: &str, mut names: Vec<String>) -> Result<(), Error> {
    names.sort_unstable();

    // The oldest one usually shows that there is nothing to remove.
    let (oldest, others) = names.split_at(names.len().min(1));
    for batch in std::iter::once(oldest).chain(others.chunks(PURGE_BATCH_SIZE)) {
        let removals = batch.iter().map(|name| remove_if_expired(client, folder, name));
        let expired = try_join_bounded(removals.collect()).await?;
        if expired.contains(&false) {
            break;
        }
    }
    Ok(())
}

/// Returns false if the notification is known to be too young.
async fn remove_if_expired(client: &ZkClient, folder: &str, name: &str) -> Result<bool, Error> {
    let path = format!("{folder}/{name}");
    let found = access::retry(|| client.exists(&path, false)).await;
    let Some(Some(stat)) = access::unless_refused(found)? else { return Ok(true) };
    if now_ms() - stat.ctime <= KEEP_MS {
        return Ok(false);
    }

    // Any broker may be the one that removes it.
    let _ = client.delete(&path, -1).await;
    Ok(true)
}
