//! The options of `kafka-acls`, and the ACLs that they select.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::flags::{Table, flag, options, takes_value};
use broker_common::security::{
    AclEntry, Operation, Operations, PatternType, Permission, Principal, Resource, ResourceType,
};
use kafka_record_tools::shared::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, ZK_TLS_CONFIG_FILE};

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        authorizer: Option<String> = takes_value(
            "CLASS",
            "Class of the authorizer. It is not needed: the only one keeps its ACLs in ZooKeeper",
        ),
        authorizer_properties: Vec<String> = takes_value(
            "KEY=VALUE",
            "zookeeper.connect=host:port uses ZooKeeper instead of --bootstrap-server. This works before the first broker \
             starts",
        ),
        add: bool = flag("Add ACLs"),
        remove: bool = flag("Remove ACLs. Without a principal, remove all ACLs of the resources"),
        list: bool = flag("List the ACLs of the resources, or all ACLs"),
        topic: Vec<String> = takes_value("TOPIC", "Topic that the ACLs apply to, or * for all"),
        group: Vec<String> = takes_value("GROUP", "Consumer group that the ACLs apply to, or * for all"),
        cluster: bool = flag("Apply the ACLs to the cluster"),
        transactional_id: Vec<String> = takes_value("ID", "Transactional id that the ACLs apply to, or * for all"),
        delegation_token: Vec<String> = takes_value("TOKEN", "Delegation token that the ACLs apply to, or * for all"),
        user_principal: Vec<String> = takes_value("PRINCIPAL", "User for whom others may create or describe tokens"),
        resource_pattern_type: Option<String> = takes_value(
            "TYPE",
            "LITERAL (the default) or PREFIXED. --list and --remove also take ANY, and MATCH for all patterns that match \
             a name",
        ),
        operation: Vec<String> = takes_value(
            "OPERATION",
            "Operation to allow or deny, such as Read or Write (default: All)",
        ),
        allow_principal: Vec<String> = takes_value("PRINCIPAL", "Principal to allow: User:NAME, or User:* for all"),
        deny_principal: Vec<String> = takes_value("PRINCIPAL", "Principal to deny, even if another ACL allows it"),
        allow_host: Vec<String> = takes_value("ADDRESS", "Address from which the principals are allowed (default: *)"),
        deny_host: Vec<String> = takes_value("ADDRESS", "Address from which the principals are denied (default: *)"),
        principal: Vec<String> = takes_value("PRINCIPAL", "With --list, list only the ACLs of this principal"),
        producer: bool = flag("Use the operations of a producer: Write, Describe and Create on --topic"),
        consumer: bool = flag("Use the operations of a consumer: Read and Describe on --topic, and Read on --group"),
        idempotent: bool = flag("With --producer, also use IdempotentWrite on the cluster"),
        force: bool = flag("Remove ACLs without asking"),
        zk_tls_config_file: Option<String> = ZK_TLS_CONFIG_FILE,
    }
}

/// ACLs by resource. Where a pattern type is `Any` or `Match` the resource is a filter.
pub(super) type Wanted = BTreeMap<Resource, BTreeSet<AclEntry>>;

/// Options that do not go with another one.
const UNFIT: [(&str, &[&str]); 3] = [
    (
        "list",
        &["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"],
    ),
    ("producer", &["operation", "deny-principal", "deny-host"]),
    ("consumer", &["operation", "deny-principal", "deny-host"]),
];

impl Options {
    /// The first mistake in the arguments, with Java's message.
    pub(super) fn check(&self) -> Result<(), String> {
        let problem = |text: &str| Err(text.to_owned());
        let through_brokers = self.bootstrap_server.is_some();
        if through_brokers && self.authorizer.is_some() {
            return problem("Only one of --bootstrap-server or --authorizer must be specified");
        }

        if through_brokers && !self.authorizer_properties.is_empty() {
            return problem(
                "The --authorizer-properties option can only be used with --authorizer option",
            );
        }

        if !through_brokers && self.authorizer_properties.is_empty() {
            return problem("Missing required argument \"[authorizer-properties]\"");
        }

        if !through_brokers && self.command_config.is_some() {
            return problem(
                "The --command-config option can only be used with --bootstrap-server option",
            );
        }

        if [self.add, self.remove, self.list].iter().filter(|one| **one).count() != 1 {
            return problem("Command must include exactly one action: --list, --add, --remove. ");
        }

        for (used, unfit) in UNFIT {
            if !self.is_given(used) {
                continue;
            }
            if let Some(unfit) = unfit.iter().find(|unfit| self.is_given(unfit)) {
                return Err(format!("Option \"[{used}]\" can't be used with option \"[{unfit}]\""));
            }
        }

        if !self.principal.is_empty() && !self.list {
            return problem("The --principal option is only available if --list is set");
        }
        if self.producer && self.topic.is_empty() {
            return problem("With --producer you must specify a --topic");
        }
        if self.idempotent && !self.producer {
            return problem("The --idempotent option is only available if --producer is set");
        }

        let others = !self.producer && (self.cluster || !self.transactional_id.is_empty());
        if self.consumer && (self.topic.is_empty() || self.group.is_empty() || others) {
            return problem(
                "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option \
                 should be specified.",
            );
        }
        Ok(())
    }

    /// The resources that are named, in the order of their types.
    pub(super) fn resources(&self) -> Result<BTreeSet<Resource>, String> {
        let named = self.resource_pattern_type.as_deref().unwrap_or("LITERAL");
        let pattern_type = PatternType::by_name(named);
        if pattern_type == PatternType::Unknown {
            return Err(format!("Cannot parse argument '{named}' of option resource-pattern-type"));
        }

        let all = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ];

        let all = all.into_iter().flat_map(|(resource_type, names)| {
            let resource =
                move |name: &String| Resource::new(resource_type, pattern_type, name.trim());
            names.iter().map(resource)
        });
        let mut all: BTreeSet<Resource> = all.collect();
        if pattern_type == PatternType::Literal && (self.cluster || self.idempotent) {
            all.insert(cluster_resource());
        }
        Ok(all)
    }

    /// ACLs that are to be added or removed.
    pub(super) fn requested_acls(&self) -> Result<Wanted, String> {
        use Operation::{All, Create, Describe, IdempotentWrite, Read, Write};

        let resources = self.resources()?;
        if resources.is_empty() {
            return Err(
                "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
                 --delegation-token <Delegation Token ID>"
                    .to_owned(),
            );
        }

        let mut wanted = Wanted::new();
        if !self.producer && !self.consumer {
            let named = self.operation.iter().map(|name| Operation::by_name(name.trim()));
            let mut operations: Vec<Operation> = named.collect();
            if operations.is_empty() {
                operations.push(All);
            }
            for resource in &resources {
                wanted.insert(resource.clone(), self.entries(&operations)?);
            }
        }

        let roles: [(bool, ResourceType, &[Operation]); 4] = [
            (self.producer, ResourceType::Topic, &[Write, Describe, Create]),
            (self.producer, ResourceType::TransactionalId, &[Write, Describe]),
            (self.consumer, ResourceType::Topic, &[Read, Describe]),
            (self.consumer, ResourceType::Group, &[Read]),
        ];
        for (_, resource_type, operations) in roles.iter().filter(|(is_meant, ..)| *is_meant) {
            for resource in resources.iter().filter(|one| one.resource_type == *resource_type) {
                let entries = self.entries(operations)?;
                wanted.entry(resource.clone()).or_default().extend(entries);
            }
        }

        if self.idempotent {
            wanted.insert(cluster_resource(), self.entries(&[IdempotentWrite])?);
        }

        for (resource, entries) in &wanted {
            check_operations(resource.resource_type, entries)?;
        }
        Ok(wanted)
    }

    /// ACLs for `--add`, which needs principals and refuses filters.
    pub(super) fn acls_to_add(&self) -> Result<Wanted, String> {
        let wanted = self.requested_acls()?;
        let is_filter =
            |one: &Resource| matches!(one.pattern_type, PatternType::Any | PatternType::Match);
        if let Some(filter) = wanted.keys().find(|resource| is_filter(resource)) {
            return Err(format!(
                "A '--resource-pattern-type' value of '{}' is not valid when adding acls.",
                filter.pattern_type.constant_name()
            ));
        }

        if wanted.values().any(BTreeSet::is_empty) {
            return Err(
                "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs."
                    .to_owned(),
            );
        }
        Ok(wanted)
    }

    pub(super) fn parse_principals<'a>(
        names: impl IntoIterator<Item = &'a String>,
    ) -> Result<Vec<Principal>, String> {
        let principal = |name: &String| {
            Principal::parse(name.trim()).ok_or_else(|| {
                format!("expected a string in format principalType:principalName but got {name}")
            })
        };
        names.into_iter().map(principal).collect()
    }

    /// All principals with all operations from all hosts.
    fn entries(&self, operations: &[Operation]) -> Result<BTreeSet<AclEntry>, String> {
        let mut all = BTreeSet::new();
        for (permission, principals, hosts) in [
            (Permission::Allow, &self.allow_principal, &self.allow_host),
            (Permission::Deny, &self.deny_principal, &self.deny_host),
        ] {
            let everywhere = [AclEntry::WILDCARD_HOST.to_owned()];
            let hosts = if hosts.is_empty() { &everywhere[..] } else { hosts };
            for principal in Self::parse_principals(principals)? {
                for &operation in operations {
                    all.extend(hosts.iter().map(|host| AclEntry {
                        principal: principal.clone(),
                        host: host.trim().into(),
                        operation,
                        permission,
                    }));
                }
            }
        }
        Ok(all)
    }
}

fn cluster_resource() -> Resource {
    Resource::new(ResourceType::Cluster, PatternType::Literal, Resource::CLUSTER)
}

fn check_operations(
    resource_type: ResourceType,
    entries: &BTreeSet<AclEntry>,
) -> Result<(), String> {
    let supported: Operations = resource_type.operations();
    // Kafka 4 has added the configuration of groups.
    let configures = [Operation::DescribeConfigs, Operation::AlterConfigs];
    let is_known = |one: Operation| {
        one == Operation::All
            || supported.contains(one)
            || resource_type == ResourceType::Group && configures.contains(&one)
    };
    if entries.iter().all(|entry| is_known(entry.operation)) {
        return Ok(());
    }

    let names = Operation::ALL.iter().filter(|one| is_known(**one));
    let names: Vec<&str> = names.map(|one| one.name()).collect();
    Err(format!(
        "ResourceType {} only supports operations {}",
        resource_type.constant_name(),
        names.join(", ")
    ))
}
