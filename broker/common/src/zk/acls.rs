//! ACLs of clients in ZooKeeper: read, and changed together with the notification for other brokers. Mirrors the ACLs'
//! methods of kafka.zk.KafkaZkClient.

use std::collections::BTreeSet;

use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use tracing::warn;

use super::access::{self, MAX_REQUEST_BYTES};
use crate::security::{
    AclEntry, EXTENDED_CHANGES, LITERAL_CHANGES, Resource, ResourceType, acls_path, change_path,
    decode_acls, decode_change, encode_acls, encode_change, roots,
};
use proto_runtime::join_bounded::try_join_bounded;

/// Bytes that paths and the notification take next to the ACLs.
const MAX_OVERHEAD_BYTES: usize = 8192;

/// Why ACLs were not changed.
#[derive(Debug, thiserror::Error)]
pub enum AclError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0} has no ACLs that can be read: correct its content, or delete it")]
    Unreadable(String),
    #[error("{0} has more ACLs than ZooKeeper takes in one znode")]
    TooLong(String),
}

/// ACLs of a resource; `None`: the content of its znode cannot be read.
pub type Found = (Resource, Option<Vec<AclEntry>>);

/// Creates the folders of ACLs and of notifications (KafkaZkClient.createAclPaths).
pub async fn create_folders(client: &ZkClient) -> Result<(), Error> {
    for (root, _) in roots() {
        for resource_type in ResourceType::ALL {
            if !matches!(resource_type, ResourceType::Unknown | ResourceType::Any) {
                let folder = format!("{root}/{}", resource_type.name());
                access::create_all(client, &folder, None).await?;
            }
        }
    }

    for folder in [LITERAL_CHANGES, EXTENDED_CHANGES] {
        access::create_all(client, folder, None).await?;
    }
    Ok(())
}

/// Reads the ACLs of all resources.
pub async fn read_all(client: &ZkClient) -> Result<Vec<Found>, Error> {
    let mut resources = Vec::new();
    for (root, pattern_type) in roots() {
        for folder in access::children(client, root, false).await? {
            let resource_type = ResourceType::by_name(&folder);
            // folders of later versions, for which no request here asks
            if matches!(resource_type, ResourceType::Unknown | ResourceType::Any) {
                continue;
            }
            let names = access::children(client, &format!("{root}/{folder}"), false).await?;
            resources
                .extend(names.iter().map(|name| Resource::new(resource_type, pattern_type, name)));
        }
    }
    read_each(client, resources).await
}

/// Reads the ACLs of these resources.
pub async fn read_each(client: &ZkClient, resources: Vec<Resource>) -> Result<Vec<Found>, Error> {
    let reads = resources.into_iter().map(|resource| async move {
        let (entries, _) = read(client, &resource).await?;
        Ok((resource, entries))
    });
    try_join_bounded(reads.collect()).await
}

/// The resources that the notifications `names` in `folder` are about, as far as they are newer than `after`.
pub async fn read_changes(
    client: &ZkClient,
    folder: &str,
    names: &[String],
    after: Option<&str>,
) -> Result<BTreeSet<Resource>, Error> {
    let new = names.iter().filter(|name| Some(name.as_str()) > after);
    let paths: Vec<String> = new.map(|name| format!("{folder}/{name}")).collect();
    let nodes = access::get_all(client, paths.clone(), false).await?;
    let mut changed = BTreeSet::new();
    for (path, node) in paths.iter().zip(nodes) {
        match node.map(|(data, _)| decode_change(&data)) {
            Some(Some(resource)) => {
                changed.insert(resource);
            }
            Some(None) => warn!("{path} names no resource that this version knows"),
            None => {}
        }
    }
    Ok(changed)
}

/// The ACLs of a resource, and the version of its znode where there is one.
async fn read(
    client: &ZkClient,
    resource: &Resource,
) -> Result<(Option<Vec<AclEntry>>, Option<i32>), Error> {
    let node = access::get(client, &acls_path(resource), false).await?;
    Ok(match node {
        Some((data, stat)) => (decode_acls(&data), Some(stat.version)),
        None => (Some(Vec::new()), None),
    })
}

/// Changes the ACLs of a resource, and returns them. The last one takes the znode with it. Where another program was
/// quicker, `edit` gets what that one wrote (AclAuthorizer.updateResourceAcls).
pub async fn update_acls(
    client: &ZkClient,
    resource: &Resource,
    mut edit: impl FnMut(&mut Vec<AclEntry>),
) -> Result<Vec<AclEntry>, AclError> {
    let path = acls_path(resource);
    loop {
        let (before, version) = read(client, resource).await?;
        let before = before.ok_or_else(|| AclError::Unreadable(path.clone()))?;
        let mut entries = before.clone();
        edit(&mut entries);
        entries.sort();
        entries.dedup();
        if entries == before {
            return Ok(entries);
        }

        let data = encode_acls(&entries);
        if data.len() + MAX_OVERHEAD_BYTES > MAX_REQUEST_BYTES {
            return Err(AclError::TooLong(path));
        }

        let result = (!entries.is_empty()).then(|| data.clone());
        let written = match version {
            None => access::create_op(path.clone(), data),
            Some(version) if entries.is_empty() => Op::Delete { path: path.clone(), version },
            Some(version) => Op::SetData { path: path.clone(), data: Some(data.into()), version },
        };
        let ops = [written, acl_change_op(resource)];
        match access::write_once(client, &ops, &path, result.as_deref()).await {
            Ok(()) => return Ok(entries),
            Err(Error::Multi { code: ErrorCode::NodeExists | ErrorCode::BadVersion, .. }) => {}
            // another program has deleted the znode, or the folders
            Err(Error::Multi { code: ErrorCode::NoNode, .. }) => create_folders(client).await?,
            Err(error) => return Err(error.into()),
        }
    }
}

fn acl_change_op(resource: &Resource) -> Op {
    Op::Create {
        path: change_path(resource),
        data: Some(encode_change(resource).into()),
        acl: vec![OwnedAcl::OPEN],
        mode: CreateMode::PersistentSequential,
        ttl: -1,
    }
}
