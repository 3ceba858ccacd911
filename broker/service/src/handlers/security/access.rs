//! Permissions of clients, as handlers ask for them. Mirrors kafka.server.AuthHelper, and the log lines of AclAuthorizer.

use std::collections::HashMap;

use broker_common::security::{
    Bootstrap, Operation, Operations, Resource, ResourceType, grant_advice,
};
use proto::kafka::{ApiKey, Str};
use tracing::{Level, debug, enabled, info, warn};

use crate::handlers::Call;
use crate::service::access::AccessControl;

/// Value of the fields `authorized_operations` for requests that do not ask for them.
pub(in crate::handlers) const NOT_ASKED: i32 = i32::MIN;

/// Number of the security protocol whose clients need no settings.
const PLAINTEXT: i16 = 0;

/// Names in one request whose refusals are logged.
const MAX_LOGGED_NAMES: usize = 1000;

/// Names that the client may not use.
#[derive(Debug, Default)]
pub(in crate::handlers) struct DeniedNames(HashMap<Str, usize>);

impl DeniedNames {
    pub(in crate::handlers) fn contains(&self, name: &str) -> bool {
        !self.0.is_empty() && self.0.contains_key(name)
    }
}

/// Whether a broker of KRaft forwards this change to the controller (KafkaApis.maybeForwardToController).
fn is_judged_by_controller(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics
            | ApiKey::DeleteTopics
            | ApiKey::CreatePartitions
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::AlterClientQuotas
            | ApiKey::AlterUserScramCredentials
            | ApiKey::CreateDelegationToken
            | ApiKey::UpdateFeatures
    )
}

impl Call {
    /// Whether the voters' authorizer lets this client change the metadata through a broker that has none.
    pub(in crate::handlers) fn may_change_metadata(&self) -> bool {
        self.broker.access.voters_guard.admits(&self.peer.principal)
    }

    fn is_allowed_without_authorizer(&self) -> bool {
        !is_judged_by_controller(self.api_key) || self.may_change_metadata()
    }

    /// True when the client may use the operation on the resource. A refusal is logged.
    pub(in crate::handlers) fn authorize(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        let Some(control) = &self.broker.access.acls else {
            return self.is_allowed_without_authorizer();
        };
        let is_allowed = self.allowed_operations(control, resource_type, name).contains(operation);
        if is_allowed {
            self.log_grant(operation, (resource_type, name), 1);
            return true;
        }
        self.log_refusal(control, operation, (resource_type, name), 1);
        control.is_dry_run
    }

    /// True when an ACL allows the operation on the resource. Where it does not, another one may do, so nothing is logged.
    pub(in crate::handlers) fn is_allowed(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        match &self.broker.access.acls {
            Some(control) => {
                self.allowed_operations(control, resource_type, name).contains(operation)
            }
            None => self.is_allowed_without_authorizer(),
        }
    }

    pub(in crate::handlers) fn is_allowed_on_cluster(&self, operation: Operation) -> bool {
        self.is_allowed(operation, ResourceType::Cluster, Resource::CLUSTER)
    }

    /// Whether the client may be another broker of this cluster.
    pub fn is_from_broker(&self) -> bool {
        *self.peer.listener == *self.broker.config().inter_broker_listener
            && self.is_allowed_on_cluster(Operation::ClusterAction)
    }

    /// True when the resource belongs into an answer with all that the client may see. Nothing is refused, so nothing is
    /// logged.
    pub(in crate::handlers) fn may_list(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        let is_dry_run = |control: &AccessControl| control.is_dry_run;
        self.broker.access.acls.as_ref().is_none_or(is_dry_run)
            || self.is_allowed(operation, resource_type, name)
    }

    /// True when the client has one of the operations on the cluster. Only the last one is logged as refused.
    pub(in crate::handlers) fn authorize_on_cluster(&self, operations: &[Operation]) -> bool {
        let Some((last, others)) = operations.split_last() else {
            return true;
        };
        others.iter().any(|operation| self.is_allowed_on_cluster(*operation))
            || self.authorize(*last, ResourceType::Cluster, Resource::CLUSTER)
    }

    /// Returns the names on which the client may not use the operation. Each is logged once.
    pub(in crate::handlers) fn denied_names<'a>(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        names: impl IntoIterator<Item = &'a Str>,
    ) -> DeniedNames {
        let mut denied = DeniedNames::default();
        let Some(control) = &self.broker.access.acls else {
            if !self.is_allowed_without_authorizer() {
                denied.0.extend(names.into_iter().map(|name| (name.clone(), 1)));
            }
            return denied;
        };

        // partitions of a topic follow each other
        let mut previous: Option<(&Str, bool)> = None;
        for name in names {
            let is_allowed = match previous {
                Some((previous, is_allowed)) if previous == name => is_allowed,
                _ => self.allowed_operations(control, resource_type, name).contains(operation),
            };
            previous = Some((name, is_allowed));
            if !is_allowed {
                *denied.0.entry(name.clone()).or_default() += 1;
            }
        }

        for (name, references) in denied.0.iter().take(MAX_LOGGED_NAMES) {
            self.log_refusal(control, operation, (resource_type, name), *references);
        }
        if control.is_dry_run { DeniedNames::default() } else { denied }
    }

    /// True when ACLs allow the operation on some resource of the type.
    pub(in crate::handlers) fn is_allowed_on_any(
        &self,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        self.broker.access.acls.as_ref().is_none_or(|control| {
            let access = self.peer.access();
            let principal = access.principal();
            let host = access.host();
            let authorizer = control.authorizer();
            authorizer.may_somewhere(principal, host, operation, resource_type)
        })
    }

    /// The field `authorized_operations` for a resource.
    pub(in crate::handlers) fn authorized_operations(
        &self,
        resource_type: ResourceType,
        name: &str,
    ) -> i32 {
        let operations = match &self.broker.access.acls {
            Some(control) if !control.is_dry_run => {
                self.allowed_operations(control, resource_type, name)
            }
            _ => Operations::EVERY,
        };
        operations.bits_for(resource_type)
    }

    /// The field for the cluster. A client that may not describe it gets no operation.
    pub(in crate::handlers) fn authorized_cluster_operations(&self) -> i32 {
        if self.authorize_on_cluster(&[Operation::Describe]) {
            self.authorized_operations(ResourceType::Cluster, Resource::CLUSTER)
        } else {
            0
        }
    }

    fn allowed_operations(
        &self,
        control: &AccessControl,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        let authorizer = control.authorizer();
        self.peer.access().allowed_operations(&authorizer, resource_type, name)
    }

    fn log_line(
        &self,
        is_allowed: bool,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
        references: usize,
    ) -> String {
        let request = self.api_key.name();
        self.peer.access().log_line(is_allowed, operation, resource_type, name, request, references)
    }

    fn log_grant(&self, operation: Operation, resource: (ResourceType, &str), references: usize) {
        if enabled!(Level::DEBUG) {
            let (resource_type, name) = resource;
            debug!("{}", self.log_line(true, operation, resource_type, name, references));
        }
    }

    /// Logs each refusal in Kafka's words, and what allows it once a minute.
    fn log_refusal(
        &self,
        control: &AccessControl,
        operation: Operation,
        resource: (ResourceType, &str),
        references: usize,
    ) {
        let (resource_type, name) = resource;
        let line = self.log_line(false, operation, resource_type, name, references);
        if !control.is_dry_run {
            info!("{line}");
        }

        let access = self.peer.access();
        let client = (access.principal(), access.host());
        if !control.should_log((client, operation, resource), self.broker.uptime_ms()) {
            return;
        }

        let image = self.broker.metadata.load();
        let own = image.nodes.get(&self.broker.id);
        let point = own.and_then(|node| node.end_point(&self.peer.listener));
        let address = point.map(|point| format!("{}:{}", point.host, point.port));
        let server = Bootstrap {
            address: address.as_deref().unwrap_or_default(),
            needs_config: point.is_none_or(|point| point.security_protocol != PLAINTEXT),
        };
        let remedy = grant_advice(
            &control.authorizer(),
            access.principal(),
            access.host(),
            operation,
            resource_type,
            name,
            server,
        );
        if control.is_dry_run {
            warn!("authorizer.dry.run=true lets this pass: {line}; {remedy}")
        } else {
            warn!("{} of {}: {remedy}", self.api_key, client.0)
        }
    }
}
