//! Follows the notifications of changed ACLs. Mirrors the listeners of kafka.security.authorizer.AclAuthorizer.

use std::collections::BTreeSet;

use service_common::zk_client::{Error, ZkClient};
use tracing::{error, info, warn};

use super::configs::purge;
use crate::security::{
    EXTENDED_CHANGES, LITERAL_CHANGES, Operation, Principal, Resource, ResourceType, decode_change,
};
use crate::service::{AccessControl, Broker};
use crate::start_error::{StartError, to_start_error};
use crate::zk::access;
use crate::zk::acls::AclError;

/// Reads the ACLs before the first request, and warns where they keep out this broker itself.
pub(crate) async fn load(broker: &Broker, client: &ZkClient) -> Result<(), StartError> {
    let Some(control) = &broker.access else {
        return Ok(());
    };
    let unreadable = control.load(client).await.map_err(to_start_error)?;
    if let Some(path) = unreadable.first() {
        let why = AclError::Unreadable(path.clone());
        return Err(StartError(format!("ZooKeeper: {why}")));
    }
    let Some(own) = broker.config().own_principal() else {
        return Ok(());
    };
    let cluster = (ResourceType::Cluster, Resource::CLUSTER);
    let authorizer = control.authorizer();
    if authorizer.may_from_some_host(&own, Operation::ClusterAction, cluster) {
        return Ok(());
    }
    let advice = if own == Principal::anonymous() {
        format!(
            "Allow it from the brokers' addresses alone, for each: kafka-acls.sh --authorizer-properties \
             zookeeper.connect={} --add --allow-principal {own} --allow-host ADDRESS --operation ClusterAction --cluster",
            broker.config().zookeeper_connect
        )
    } else {
        "Add it to super.users of all brokers, with a semicolon between several".to_owned()
    };
    warn!(
        target: service_common::logging::STARTUP,
        "{}: {own}, as other brokers know this one, is not in super.users, and no ACL allows it ClusterAction: brokers \
         refuse each other's requests{}. {advice}",
        broker.config().settings.location_of("super.users"),
        if control.is_dry_run { " once authorizer.dry.run is off" } else { "" }
    );
    Ok(())
}

/// Folders of notifications, each with the last one that was handled.
#[derive(Debug)]
pub(crate) struct AclChanges([(&'static str, Option<String>); 2]);

impl AclChanges {
    pub(crate) fn is_change_path(path: &str) -> bool {
        [LITERAL_CHANGES, EXTENDED_CHANGES].contains(&path)
    }

    /// Begins to follow them in a new session, and reads all ACLs: notifications may have come and gone before it.
    pub(crate) async fn load_and_watch(
        client: &ZkClient,
        control: &AccessControl,
    ) -> Result<Self, Error> {
        let mut this = Self([(LITERAL_CHANGES, None), (EXTENDED_CHANGES, None)]);
        for (folder, last) in &mut this.0 {
            *last = access::children(client, folder, true)
                .await?
                .into_iter()
                .max();
        }
        log_unreadable(control.load(client).await?);
        Ok(this)
    }

    /// Reads the ACLs of which new notifications are, and sets the watch for the next.
    pub(crate) async fn handle(
        &mut self,
        client: &ZkClient,
        control: &AccessControl,
        path: &str,
    ) -> Result<(), Error> {
        let Some((folder, last)) = self.0.iter_mut().find(|(folder, _)| *folder == path) else {
            return Ok(());
        };
        let mut names = access::children(client, folder, true).await?;
        names.sort_unstable();
        let is_new = |name: &&String| last.as_ref().is_none_or(|last| *name > last);
        let new = names.iter().filter(is_new);
        let paths = new.map(|name| format!("{folder}/{name}"));
        let paths: Vec<String> = paths.collect();
        let mut changed = BTreeSet::new();
        for (path, node) in paths
            .iter()
            .zip(access::get_all(client, paths.clone(), false).await?)
        {
            match node.map(|(data, _)| decode_change(&data)) {
                Some(Some(resource)) => {
                    info!("Processing Acl change notification for {resource}");
                    changed.insert(resource);
                }
                Some(None) => warn!("{path} names no resource that this version knows"),
                None => {}
            }
        }
        if !changed.is_empty() {
            log_unreadable(control.reload(client, changed).await?);
        }
        *last = names.last().cloned();
        purge(client, folder, &names).await
    }
}

fn log_unreadable(unreadable: Vec<String>) {
    for path in unreadable {
        error!(
            "{path} has no ACLs that can be read, and those from before stay in force: correct its content, or delete it"
        );
    }
}
