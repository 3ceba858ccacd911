//! Cache of a connection's permissions by resource name: a request costs one look-up for each topic, with any number of
//! ACLs.

use std::collections::HashMap;

use super::{Authorizer, Operation, Operations, Principal, ResourceType};

/// The cache is cleared when it has this many names.
const MAX_REMEMBERED_NAMES: usize = 1024;
/// Longer names are not kept: no topic has one, and a client may send any.
const MAX_REMEMBERED_BYTES: usize = 249;

#[derive(Debug)]
pub struct PeerAccess {
    principal: Principal,
    /// Java's text of the address: IPv6 as `0:0:0:0:0:0:0:1`.
    host: String,
    /// of the authorizer that `known` is from
    generation: u64,
    known: HashMap<ResourceType, HashMap<Box<str>, Operations>>,
    names: usize,
}

impl PeerAccess {
    pub fn new(principal: Principal, address: std::net::IpAddr) -> Self {
        Self {
            principal,
            host: format_java_address(address),
            generation: 0,
            known: HashMap::new(),
            names: 0,
        }
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn allowed_operations(
        &mut self,
        authorizer: &Authorizer,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        if self.generation != authorizer.generation || self.names >= MAX_REMEMBERED_NAMES {
            self.generation = authorizer.generation;
            self.known.clear();
            self.names = 0;
        }

        let known = self.known.entry(resource_type).or_default();
        if let Some(operations) = known.get(name) {
            return *operations;
        }

        let operations =
            authorizer.allowed_operations(&self.principal, &self.host, resource_type, name);
        if name.len() > MAX_REMEMBERED_BYTES {
            return operations;
        }

        known.insert(name.into(), operations);
        self.names += 1;
        operations
    }

    /// The line of Kafka's `kafka.authorizer.logger`.
    pub fn log_line(
        &self,
        is_allowed: bool,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
        request: &str,
        references: usize,
    ) -> String {
        format!(
            "Principal = {} is {} Operation = {} from host = {} on resource = {}:LITERAL:{name} \
             for request = {request} with resourceRefCount = {references}",
            self.principal,
            if is_allowed { "Allowed" } else { "Denied" },
            operation.name(),
            self.host,
            resource_type.name(),
        )
    }
}

/// `InetAddress.getHostAddress`: ACLs compare it as text.
pub(super) fn format_java_address(address: std::net::IpAddr) -> String {
    match address.to_canonical() {
        std::net::IpAddr::V4(v4) => v4.to_string(),
        std::net::IpAddr::V6(v6) => v6.segments().map(|part| format!("{part:x}")).join(":"),
    }
}
