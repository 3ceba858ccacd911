//! Follows the notifications of changed ACLs. Mirrors the listeners of kafka.security.authorizer.AclAuthorizer.
//!
//! - A session reads all ACLs when it begins. Java reads them at its start alone, and a broker that was without ZooKeeper for
//!   long keeps rights that were taken away.
//! - An ACL and its notification are written in one step, so no change stays unnoticed. Different resources change side by side.
//! - The ACLs of a znode that cannot be read are an error. Java takes a znode without JSON for one without ACLs.

use broker_common::security::{CHANGE_FOLDERS, Operation, Principal, Resource, ResourceType};
use broker_common::zk::access;
use broker_common::zk::acls::{AclError, read_changes};
use broker_service::service::{AccessControl, Broker};
use proto_client::zk_client::{Error, ZkClient};
use tracing::{error, info, warn};

use super::configs::{derive_new_names, purge};
use super::session::Inbox;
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
pub(super) struct AclChanges {
    /// False if there is no authorizer, or ZooKeeper has refused the ACLs.
    is_loaded: bool,
}

impl AclChanges {
    pub(super) fn is_change_path(path: &str) -> bool {
        CHANGE_FOLDERS.contains(&path)
    }

    /// Begins to follow them in a new session, and reads all ACLs: notifications may have come and gone before it.
    pub(super) async fn start(client: &ZkClient, broker: &Broker) -> Self {
        let Some(control) = &broker.access else {
            return Self { is_loaded: false };
        };
        let loaded = load_and_watch(client, control).await;
        if let Err(e) = &loaded {
            error!("ACLs cannot be read, and those from before stay in force: {e}");
        }
        Self { is_loaded: loaded.is_ok() }
    }

    /// Reads the ACLs of which new notifications are, and sets the watch for the next.
    pub(super) async fn handle(
        &mut self,
        client: &ZkClient,
        broker: &Broker,
        path: &str,
        inbox: &Inbox,
    ) {
        let folder = CHANGE_FOLDERS.into_iter().find(|folder| *folder == path);
        let Some((control, folder)) = broker.access.as_ref().zip(folder) else { return };

        if !self.is_loaded {
            *self = Self::start(client, broker).await;
        } else if let Err(e) = list_and_apply(client, control, folder, inbox).await {
            error!("{path}: changed ACLs cannot be read, and those from before stay in force: {e}");
        }
    }

    /// Handles the new notifications in the `changed` folders without a listing. The listing still follows.
    pub(super) async fn catch_up(client: &ZkClient, broker: &Broker, changed: &[&str]) {
        let Some(control) = &broker.access else { return };
        for folder in CHANGE_FOLDERS {
            if !changed.contains(&folder) {
                continue;
            }

            // After an error, the listing reads the same notifications and reports it.
            let Ok(Some(stat)) = client.exists(folder, false).await else { continue };
            let names =
                derive_new_names(&stat, "acl_changes_", control.last_applied(folder).as_deref());
            if !names.is_empty() {
                let _ = apply_new(client, control, folder, &names).await;
            }
        }
    }
}

async fn load_and_watch(client: &ZkClient, control: &AccessControl) -> Result<(), Error> {
    let mut newest = Vec::new();
    for folder in CHANGE_FOLDERS {
        let names = access::children(client, folder, true).await?;
        newest.push((folder, names.into_iter().max()));
    }
    log_unreadable(control.load(client).await?);
    for (folder, name) in newest {
        control.set_last_applied(folder, name);
    }
    Ok(())
}

async fn list_and_apply(
    client: &ZkClient,
    control: &AccessControl,
    folder: &'static str,
    inbox: &Inbox,
) -> Result<(), Error> {
    let mut names = access::children(client, folder, true).await?;
    inbox.on_listed(folder, names.len());

    names.sort_unstable();
    apply_new(client, control, folder, &names).await?;
    purge(client, folder, &names).await
}

/// Applies those of the sorted `names` that are new.
async fn apply_new(
    client: &ZkClient,
    control: &AccessControl,
    folder: &'static str,
    names: &[String],
) -> Result<(), Error> {
    let last = control.last_applied(folder);
    let changed = read_changes(client, folder, names, last.as_deref()).await?;
    for resource in &changed {
        info!("Processing Acl change notification for {resource}");
    }

    if !changed.is_empty() {
        log_unreadable(control.reload(client, changed).await?);
    }
    control.set_last_applied(folder, names.last().cloned());
    Ok(())
}

fn log_unreadable(unreadable: Vec<String>) {
    for path in unreadable {
        error!(
            "{path} has no ACLs that can be read, and those from before stay in force: correct its content, or delete it"
        );
    }
}
