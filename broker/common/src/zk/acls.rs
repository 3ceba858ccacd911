//! ACLs of clients in ZooKeeper: read, and changed together with the notification for other brokers. Mirrors the ACLs'
//! methods of kafka.zk.KafkaZkClient.

use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};

use super::access::{self, MAX_REQUEST_BYTES};
use crate::security::{
    AclEntry, EXTENDED_CHANGES, LITERAL_CHANGES, Resource, ResourceType, acls_path, change_path,
    decode_acls, encode_acls, encode_change, roots,
};
use proto_runtime::join_bounded::try_join_bounded;

/// Bytes that paths and the notification take next to the ACLs.
const MAX_OVERHEAD_BYTES: usize = 8192;

/// Why ACLs were not changed.
#[derive(Debug, thiserror::Error)]
pub enum AclError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0} has no ACLs that can be read: correct its content or its own ACL, or delete it")]
    Unreadable(String),
    #[error("{0} has more ACLs than ZooKeeper takes in one znode")]
    TooLong(String),
}

/// ACLs of a resource; `None`: its znode cannot be read. An empty name stands for a whole folder.
pub type Found = (Resource, Option<Vec<AclEntry>>);

fn stored_types() -> impl Iterator<Item = ResourceType> {
    let all = ResourceType::ALL.iter().copied();
    all.filter(|one| !matches!(one, ResourceType::Unknown | ResourceType::Any))
}

/// Creates the folders of ACLs and of notifications (KafkaZkClient.createAclPaths).
pub async fn create_folders(client: &ZkClient) -> Result<(), Error> {
    for (root, _) in roots() {
        for resource_type in stored_types() {
            access::create_all(client, &format!("{root}/{}", resource_type.name()), None).await?;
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
    let mut found = Vec::new();
    for (root, pattern_type) in roots() {
        for resource_type in stored_types() {
            let named = |name: &str| Resource::new(resource_type, pattern_type, name);
            let folder = format!("{root}/{}", resource_type.name());
            match access::unless_refused(access::children(client, &folder, false).await)? {
                Some(names) => resources.extend(names.iter().map(|name| named(name))),
                None => found.push((named(""), None)),
            }
        }
    }
    found.extend(read_each(client, resources).await?);
    Ok(found)
}

/// Reads the ACLs of these resources.
pub async fn read_each(client: &ZkClient, resources: Vec<Resource>) -> Result<Vec<Found>, Error> {
    let reads = resources.into_iter().map(|resource| async move {
        let stored = access::unless_refused(read(client, &resource).await)?;
        Ok((resource, stored.and_then(|(entries, _)| entries)))
    });
    try_join_bounded(reads.collect()).await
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
