//! Reads the ACLs at the start. A znode that cannot be read may hide a DENY, so it ends the start. Java takes a znode without
//! JSON for one without ACLs.

use broker_common::security::{Operation, Principal, Resource, ResourceType};
use broker_common::zk::acls::{AclError, create_folders};
use broker_service::service::Broker;
use proto_client::zk_client::ZkClient;
use tracing::warn;

use crate::start_error::{StartError, to_start_error};

/// Reads the ACLs before the first request, and warns where they keep out this broker itself.
pub(crate) async fn load(broker: &Broker, client: &ZkClient) -> Result<(), StartError> {
    let Some(control) = &broker.access.acls else {
        return Ok(());
    };

    create_folders(client).await.map_err(to_start_error)?;
    control.load(client).await.map_err(to_start_error)?;
    if let Some(path) = control.unreadable_paths().first() {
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
