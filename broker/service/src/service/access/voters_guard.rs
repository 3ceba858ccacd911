//! Protects the cluster's metadata on a node whose file lacks the authorizer that all voters name.
//!
//! In KRaft, a broker forwards each change to the controller, whose authorizer judges it. Here the broker makes the change itself.
//! Without an authorizer it has no ACLs, so it admits only the voters' super users.

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use broker_common::config::KafkaConfig;
use broker_common::security::Principal;
use broker_common::zk::controllers::{RecordError, common_super_users, read_records};
use proto_client::zk_client::ZkClient;
use proto_status::findings::problems::AUTHORIZER_LINE;
use tracing::{info, warn};

/// The users that may change the metadata. `None` stands for all.
#[derive(Debug, Default)]
pub struct VotersGuard(ArcSwapOption<BTreeSet<String>>);

impl VotersGuard {
    pub(crate) fn is_active(&self) -> bool {
        self.0.load().is_some()
    }

    pub(crate) fn admits(&self, principal: &Principal) -> bool {
        self.0.load().as_ref().is_none_or(|users| users.contains(principal.as_str()))
    }

    /// Reads the records of the voters. After an error, the former users stay.
    pub async fn load(&self, client: &ZkClient, config: &KafkaConfig) -> Result<(), RecordError> {
        // A node that is a voter itself has an authorizer if all voters have one.
        let is_only_broker = config.node.as_ref().is_some_and(|node| node.controller.is_none());
        if !is_only_broker || config.access.is_some() {
            return Ok(());
        }

        let users = common_super_users(read_records(client).await?);
        let was_active = self.0.swap(users.map(Arc::new)).is_some();
        match (was_active, self.is_active()) {
            (false, true) => warn!(
                "All controllers name an authorizer, and this broker's file lacks the line {AUTHORIZER_LINE}. So only the \
                 controllers' super.users may change topics, settings and users here, and all clients may read and write records"
            ),
            (true, false) => {
                info!("A controller names no authorizer, so all clients may change the metadata")
            }
            _ => {}
        }
        Ok(())
    }
}
