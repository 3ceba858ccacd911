//! The writes of a restore's plan.
//!
//! Data is written only to a znode whose ACL lets no further client read it. A notification of Kafka's brokers is in the same
//! multi as its data, so an interrupted restore loses none.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto::zk::path::parent;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_runtime::process::progress::{self, Unit};
use zk_service::tree::ephemeral::{EphemeralType, ttl_of};

use super::plan::{COUNTER_CHILD, Plan, Raise, child_path, has_former_acl, sequence_counter};
use crate::backup::files::{Past, Znode};

/// Bytes of one multi, well below the default of `jute.maxbuffer`.
const MAX_MULTI_BYTES: usize = 128 << 10;
/// Bytes of an operation in a multi apart from its path, data and ACL.
const OP_OVERHEAD_BYTES: usize = 64;

/// Znodes that still need their final ACL, with the present version of their ACL.
type PendingAcls<'a> = BTreeMap<&'a str, i32>;

pub(super) async fn execute(zk: &ZkClient, past: &Past, plan: &Plan) -> Result<(), Error> {
    let mut pending: PendingAcls<'_> =
        plan.set_acl.iter().map(|(path, version)| (&**path, *version)).collect();
    create_znodes(zk, past, plan, &mut pending).await?;
    raise_counters(zk, plan).await?;
    overwrite_data(zk, past, plan, &mut pending).await?;

    // The final ACLs are last, because they may forbid this client the other steps.
    set_acls(zk, past, pending).await
}

/// Returns the znodes that get an entry for `world` if this client has no login. See [`write_with_own_entry`].
pub(super) fn find_opened_znodes<'a>(past: &Past, plan: &'a Plan) -> BTreeSet<&'a str> {
    let parents = find_parents(plan);
    let created = plan.create.iter().filter(|path| parents.contains(path.as_str()));
    let created = created.map(|path| (path, perms::CREATE | perms::DELETE));

    let with_other_acl: HashSet<&String> = plan.set_acl.iter().map(|(path, _)| path).collect();
    let overwritten = plan.set_data.iter().filter(|(path, _)| with_other_acl.contains(path));
    let overwritten = overwritten.map(|(path, _)| (path, perms::WRITE));

    let is_opened = |(path, rights): &(&String, i32)| {
        past.get(path).is_some_and(|node| {
            is_allowed_to_world(&node.acl, perms::READ) && !is_allowed_to_world(&node.acl, *rights)
        })
    };
    created.chain(overwritten).filter(is_opened).map(|(path, _)| path.as_str()).collect()
}

/// Returns the znodes in which the restore creates or deletes children.
fn find_parents(plan: &Plan) -> HashSet<&str> {
    let counted = plan.raise_counter.iter().map(|raise| &*raise.path);
    plan.create.iter().map(|path| parent(path)).chain(counted).collect()
}

async fn create_znodes<'a>(
    zk: &ZkClient,
    past: &Past,
    plan: &'a Plan,
    pending: &mut PendingAcls<'a>,
) -> Result<(), Error> {
    let created = plan.create.len() as u64;
    let _step = progress::begin("Creating", Some(created), Unit::Items("znodes"));
    let parents = find_parents(plan);

    let mut batch = Batch::new(zk);
    for path in &plan.create {
        let Some(node) = past.get(path) else { continue };
        let notification = plan.notifications.get(path);
        let ops = |entry| {
            [create(path, &node, entry)]
                .into_iter()
                .chain(notification.cloned())
                .collect::<Vec<Op>>()
        };

        // This client needs a temporary ACL entry in a parent whose children it will create or delete.
        if parents.contains(path.as_str())
            && !is_allowed_to_world(&node.acl, perms::CREATE | perms::DELETE)
        {
            batch.flush().await?;
            let write = async |entry| send(zk, &ops(entry)).await;
            if write_with_own_entry(&node, perms::CREATE | perms::DELETE, write).await? {
                pending.insert(path, 0);
            }
        } else {
            batch.push(ops(None)).await?;
        }
        progress::advance(1);
    }
    batch.flush().await
}

async fn raise_counters(zk: &ZkClient, plan: &Plan) -> Result<(), Error> {
    let total = plan.raise_counter.iter().map(|raise| 2 * raise.count).sum();
    let _step = progress::begin("Raising counters", Some(total), Unit::Items("writes"));
    for Raise { path, next, .. } in &plan.raise_counter {
        let live = zk.exists(path, false).await?;
        raise_counter(zk, path, next - live.as_ref().map_or(0, sequence_counter)).await?;
    }
    Ok(())
}

async fn overwrite_data<'a>(
    zk: &ZkClient,
    past: &Past,
    plan: &'a Plan,
    pending: &mut PendingAcls<'a>,
) -> Result<(), Error> {
    let total = plan.set_data.len() as u64;
    let _step = progress::begin("Overwriting", Some(total), Unit::Items("znodes"));
    for (path, version) in &plan.set_data {
        let Some(node) = past.get(path) else { continue };
        pending.remove(path.as_str());
        if let Some(acl_version) = protect(zk, path, &node).await? {
            pending.insert(path, acl_version);
        }

        let set_data = Op::SetData {
            path: path.clone(),
            data: node.data.map(Bytes::copy_from_slice),
            version: *version,
        };
        let notification = plan.notifications.get(path).cloned();
        send(zk, &Vec::from_iter([set_data].into_iter().chain(notification))).await?;
        progress::advance(1);
    }
    Ok(())
}

async fn set_acls(zk: &ZkClient, past: &Past, pending: PendingAcls<'_>) -> Result<(), Error> {
    let _step = progress::begin("Setting ACLs", Some(pending.len() as u64), Unit::Items("znodes"));
    for (path, version) in pending {
        let acl = past.get(path).map(|node| node.acl).unwrap_or_default();
        zk.set_acl(path, &acl, version).await?;
        progress::advance(1);
    }
    Ok(())
}

fn is_allowed_to_world(acl: &[OwnedAcl], rights: i32) -> bool {
    acl.iter().any(|entry| entry.scheme == "world" && entry.perms & rights == rights)
}

fn create(path: &str, node: &Znode<'_>, further_acl: Option<OwnedAcl>) -> Op {
    let (mode, ttl) = match node.kind {
        EphemeralType::Container => (CreateMode::Container, 0),
        EphemeralType::Ttl => {
            let ttl = ttl_of(node.stat.ephemeral_owner);
            (CreateMode::PersistentWithTtl, ttl)
        }
        EphemeralType::Void | EphemeralType::Normal => (CreateMode::Persistent, 0),
    };

    Op::Create {
        path: path.to_owned(),
        data: node.data.map(Bytes::copy_from_slice),
        acl: node.acl.iter().cloned().chain(further_acl).collect(),
        mode,
        ttl,
    }
}

/// Gives a znode its former ACL before it gets its data. Returns the ACL's version, if that has an entry for this client.
async fn protect(zk: &ZkClient, path: &str, node: &Znode<'_>) -> Result<Option<i32>, Error> {
    let (acl, stat) = zk.get_acl(path).await?;
    if has_former_acl(&acl, &stat, node) {
        return Ok(None);
    }

    let write = async |entry: Option<OwnedAcl>| {
        let acl: Vec<OwnedAcl> = node.acl.iter().cloned().chain(entry).collect();
        zk.set_acl(path, &acl, stat.aversion).await.map(drop)
    };
    if is_allowed_to_world(&node.acl, perms::WRITE) {
        return write(None).await.map(|()| None);
    }

    let has_entry = write_with_own_entry(node, perms::WRITE, write).await?;
    Ok(has_entry.then_some(stat.aversion.wrapping_add(1)))
}

/// Calls `write` with a further ACL entry that gives this client `rights`. Returns whether there is such an entry.
///
/// A client without a login is `world`. It adds that entry only where all clients may read the data anyway.
async fn write_with_own_entry(
    node: &Znode<'_>,
    rights: i32,
    write: impl AsyncFn(Option<OwnedAcl>) -> Result<(), Error>,
) -> Result<bool, Error> {
    // The next run after an interruption reads the znode, and removes the entry.
    let rights = rights | perms::READ | perms::ADMIN;
    match write(Some(OwnedAcl::new(rights, "auth", ""))).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidAcl) => {}
        done => return done.map(|()| true),
    }
    let is_public = is_allowed_to_world(&node.acl, perms::READ);
    write(is_public.then(|| OwnedAcl::new(rights, "world", "anyone"))).await?;
    Ok(is_public)
}

/// Creates and deletes a child `count` times. No request sets the counter directly.
async fn raise_counter(zk: &ZkClient, path: &str, mut count: i64) -> Result<(), Error> {
    let child = child_path(path, COUNTER_CHILD);
    let pair = [
        Op::Create {
            path: child.clone(),
            data: None,
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::Persistent,
            ttl: 0,
        },
        Op::Delete { path: child.clone(), version: -1 },
    ];

    let pairs_per_multi = (MAX_MULTI_BYTES / (2 * (child.len() + OP_OVERHEAD_BYTES))).max(1);
    while count > 0 {
        let pairs = pairs_per_multi.min(usize::try_from(count).unwrap_or(usize::MAX));
        let ops: Vec<Op> = pair.iter().cycle().take(2 * pairs).cloned().collect();
        send(zk, &ops).await?;
        count -= pairs as i64;
        progress::advance(ops.len() as u64);
    }
    Ok(())
}

/// Sends a multi. Its error names the znode that caused it.
async fn send(zk: &ZkClient, ops: &[Op]) -> Result<(), Error> {
    match zk.multi(ops).await {
        Err(Error::Multi { code, index }) => {
            let path = match ops.get(index) {
                Some(
                    Op::Create { path, .. } | Op::Delete { path, .. } | Op::SetData { path, .. },
                ) => Some(path.clone()),
                _ => None,
            };
            Err(Error::Keeper { code, path })
        }
        done => done.map(drop),
    }
}

/// Gathers creations into multis, so that many share one sync of the servers' logs.
struct Batch<'a> {
    zk: &'a ZkClient,
    ops: Vec<Op>,
    bytes: usize,
}

impl<'a> Batch<'a> {
    fn new(zk: &'a ZkClient) -> Self {
        Self { zk, ops: Vec::new(), bytes: 0 }
    }

    /// Adds operations that must be in one multi.
    async fn push(&mut self, ops: Vec<Op>) -> Result<(), Error> {
        let mut bytes = ops.len() * OP_OVERHEAD_BYTES;
        for op in &ops {
            if let Op::Create { path, data, acl, .. } = op {
                let acl = acl.iter().map(|entry| entry.id.len() + OP_OVERHEAD_BYTES);
                bytes += path.len() + data.as_ref().map_or(0, Bytes::len) + acl.sum::<usize>();
            }
        }

        if self.bytes + bytes > MAX_MULTI_BYTES {
            self.flush().await?;
        }

        self.bytes += bytes;
        self.ops.extend(ops);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Error> {
        self.bytes = 0;
        send(self.zk, &std::mem::take(&mut self.ops)).await
    }
}
