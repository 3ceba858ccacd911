//! ACLs by their znodes, before there is a broker.

use broker_common::security::{AclEntry, AclFilter, FilterIndex, Resource, acls_path};
use broker_common::zk::acls::{self, AclError};
use kafka_record_tools::errors::Failure;
use proto_client::zk_client::ZkClient;

use super::to_failure;

/// All ACLs with their resources.
pub(super) async fn read_all(client: &ZkClient) -> Result<Vec<(Resource, Vec<AclEntry>)>, Failure> {
    let all = acls::read_all(client).await?.into_iter();
    let readable = all.map(|(resource, entries)| match entries {
        Some(entries) => Ok((resource, entries)),
        None => Err(AclError::Unreadable(acls_path(&resource)).into()),
    });
    readable.collect()
}

pub(super) async fn add(
    client: &ZkClient,
    resource: &Resource,
    added: &[AclEntry],
) -> Result<(), Failure> {
    let checked = added.iter().try_for_each(AclEntry::check_new);
    checked.map_err(|refusal| to_failure(refusal.code, refusal.message.as_ref()))?;

    acls::update_acls(client, resource, |entries| {
        entries.extend(added.iter().cloned());
    })
    .await?;
    Ok(())
}

pub(super) async fn remove(client: &ZkClient, filters: &[AclFilter]) -> Result<(), Failure> {
    let index = FilterIndex::new(filters.iter().enumerate());
    for (resource, entries) in read_all(client).await? {
        let is_meant = |entry: &AclEntry| index.find(&resource, entry).next().is_some();
        if entries.iter().any(is_meant) {
            acls::update_acls(client, &resource, |entries| {
                entries.retain(|entry| !is_meant(entry));
            })
            .await?;
        }
    }
    Ok(())
}
