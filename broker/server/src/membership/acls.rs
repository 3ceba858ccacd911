//! Follows the notifications of changed ACLs. Mirrors the listeners of kafka.security.authorizer.AclAuthorizer.

use broker_common::security::{CHANGE_FOLDERS, Operation, Principal, Resource, ResourceType};
use broker_common::zk::access;
use broker_common::zk::acls::{AclError, read_changes};
use proto_client::zk_client::{Error, ZkClient};
use tracing::{error, info, warn};

use super::configs::purge;
use super::session::Inbox;
use crate::service::{AccessControl, Broker};
use crate::start_error::{StartError, to_start_error};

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

    let authorizer = control.authorizer();
    if authorizer.may_from_some_host(
        &own,
        Operation::ClusterAction,
        ResourceType::Cluster,
        Resource::CLUSTER,
    ) {
        return Ok(());
    }

    let advice = if own == Principal::anonymous() && broker.config().node.is_some() {
        // No tool can write ACLs into the quorum of a node without a login.
        "Give the listener between brokers a login or client certificates, and add that user to super.users".to_owned()
    } else if own == Principal::anonymous() {
        format!(
            "Allow it only from the addresses of the brokers, for each: kafka-acls.sh --authorizer-properties \
             zookeeper.connect={} --add --allow-principal {own} --allow-host ADDRESS --operation ClusterAction --cluster",
            proto::escape::shell_word(&broker.config().zookeeper_connect)
        )
    } else {
        "Add it to super.users of all brokers, with a semicolon between several".to_owned()
    };

    warn!(
        target: proto_runtime::logging::STARTUP,
        "{}: {own}, as other brokers know this one, is not in super.users, and no ACL allows it ClusterAction: brokers \
         refuse each other's requests{}. {advice}",
        broker.config().settings.location_of("super.users"),
        if control.is_dry_run { " once authorizer.dry.run is off" } else { "" }
    );
    Ok(())
}

/// A session's watches on the folders of notifications.
#[derive(Debug)]
pub(crate) struct AclChanges(());

impl AclChanges {
    pub(crate) fn is_change_path(path: &str) -> bool {
        CHANGE_FOLDERS.contains(&path)
    }

    /// Begins to follow them in a new session, and reads all ACLs: notifications may have come and gone before it.
    pub(crate) async fn load_and_watch(
        client: &ZkClient,
        control: &AccessControl,
    ) -> Result<Self, Error> {
        let mut newest = Vec::new();
        for folder in CHANGE_FOLDERS {
            let names = access::children(client, folder, true).await?;
            newest.push((folder, names.into_iter().max()));
        }
        log_unreadable(control.load(client).await?);
        for (folder, name) in newest {
            control.set_last_applied(folder, name);
        }
        Ok(Self(()))
    }

    /// Reads the ACLs of which new notifications are, and sets the watch for the next.
    pub(crate) async fn handle(
        &self,
        client: &ZkClient,
        control: &AccessControl,
        path: &str,
        inbox: &Inbox,
    ) -> Result<(), Error> {
        let Some(folder) = CHANGE_FOLDERS.into_iter().find(|folder| *folder == path) else {
            return Ok(());
        };

        let mut names = access::children(client, folder, true).await?;
        inbox.on_listed(folder, names.len());

        names.sort_unstable();
        let last = control.last_applied(folder);
        let changed = read_changes(client, folder, &names, last.as_deref()).await?;
        for resource in &changed {
            info!("Processing Acl change notification for {resource}");
        }

        if !changed.is_empty() {
            log_unreadable(control.reload(client, changed).await?);
        }

        control.set_last_applied(folder, names.last().cloned());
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
