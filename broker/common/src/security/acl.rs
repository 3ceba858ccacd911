//! Access control lists: entries, the resources that they are about, and filters. Mirrors the packages
//! org.apache.kafka.common.acl and org.apache.kafka.common.resource.

use std::fmt;
use std::sync::Arc;

use proto::kafka::{ErrorCode, Refusal};

use super::Principal;

/// An enum with the numbers of requests, and the names of znodes.
macro_rules! codes {
    ($(#[$doc:meta])* enum $type:ident { $($name:ident = $code:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $type { $($name = $code,)* }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            pub fn code(self) -> i8 {
                self as i8
            }

            /// Numbers of later versions become `Unknown`.
            pub fn by_code(code: i8) -> Self {
                Self::ALL.iter().copied().find(|one| one.code() == code).unwrap_or(Self::Unknown)
            }

            /// `DescribeConfigs`
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// In any letter case.
            pub fn by_name(name: &str) -> Self {
                let is_it = |one: &Self| one.name().eq_ignore_ascii_case(name);
                Self::ALL.iter().copied().find(is_it).unwrap_or(Self::Unknown)
            }

            /// `DESCRIBE_CONFIGS`
            pub fn constant_name(self) -> String {
                let mut out = String::new();
                for c in self.name().chars() {
                    if c.is_ascii_uppercase() && !out.is_empty() {
                        out.push('_');
                    }
                    out.push(c.to_ascii_uppercase());
                }
                out
            }
        }
    };
}

codes! {
    enum ResourceType {
        Unknown = 0,
        Any = 1,
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

codes! {
    /// Meaning of a resource's name. `Any` and `Match` are for filters.
    enum PatternType {
        Unknown = 0,
        Any = 1,
        Match = 2,
        Literal = 3,
        Prefixed = 4,
    }
}

codes! {
    enum Operation {
        Unknown = 0,
        Any = 1,
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
    }
}

codes! {
    enum Permission {
        Unknown = 0,
        Any = 1,
        Deny = 2,
        Allow = 3,
    }
}

/// A set of operations, a bit for each by its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Operations(u16);

impl Operations {
    /// Not `Unknown`, `Any` and `All`.
    pub const EVERY: Self = Self(0x7ff8);

    pub fn of(operations: &[Operation]) -> Self {
        let bit = |operation: &Operation| 1 << *operation as u16;
        Self(operations.iter().map(bit).fold(0, std::ops::BitOr::bitor))
    }

    pub fn contains(self, operation: Operation) -> bool {
        self.0 & (1 << operation as u16) != 0
    }

    pub(super) fn add(&mut self, others: Self) {
        self.0 |= others.0;
    }

    pub(super) fn without(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// The field `authorized_operations` of Metadata, DescribeCluster and DescribeGroups, limited to the resource type's.
    pub fn bits_for(self, resource_type: ResourceType) -> i32 {
        i32::from(self.0 & resource_type.operations().0)
    }
}

impl ResourceType {
    /// Operations that exist for the type (AclEntry.supportedOperations).
    pub fn operations(self) -> Operations {
        use Operation::*;

        Operations::of(match self {
            Self::Topic => {
                &[Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs]
            }
            Self::Group => &[Read, Describe, Delete],
            Self::Cluster => &[
                Create,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
                Alter,
                Describe,
            ],
            Self::TransactionalId => &[Describe, Write],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
            Self::Unknown | Self::Any => &[],
        })
    }
}

/// The target of an ACL.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Resource {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub name: Arc<str>,
}

impl Resource {
    /// Of literal patterns this one is every name's.
    pub const WILDCARD: &str = "*";
    /// The only name of a cluster.
    pub const CLUSTER: &str = "kafka-cluster";

    pub fn new(resource_type: ResourceType, pattern_type: PatternType, name: &str) -> Self {
        Self { resource_type, pattern_type, name: name.into() }
    }
}

/// As Java prints it in log lines.
impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "ResourcePattern(resourceType={}, name={}, patternType={})",
            self.resource_type.constant_name(),
            self.name,
            self.pattern_type.constant_name()
        )
    }
}

/// One entry of an ACL: allows or denies a principal an operation from a host.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AclEntry {
    pub principal: Principal,
    /// An address as text, or `*`.
    pub host: Arc<str>,
    pub operation: Operation,
    pub permission: Permission,
}

impl AclEntry {
    pub const WILDCARD_HOST: &str = "*";
    pub const WILDCARD_PRINCIPAL: &str = "User:*";

    /// Whether the host is a network, such as `10.0.0.0/8`. Kafka 4.4 recognizes one by its slash too.
    pub fn is_for_network(&self) -> bool {
        self.host.contains('/')
    }

    /// Refuses a new entry for a network, as Kafka 4.4 does before its upgrade is finalized. Such an entry matches no client.
    pub fn check_new(&self) -> Result<(), Refusal> {
        if !self.is_for_network() {
            return Ok(());
        }
        let why = "The host of an ACL cannot be a network in this version: add an ACL for each IP address.";
        Err(Refusal::new(ErrorCode::UNSUPPORTED_VERSION, why))
    }

    pub(super) fn applies_to(&self, principal: &Principal, host: &str) -> bool {
        (self.principal == *principal || self.principal.as_str() == Self::WILDCARD_PRINCIPAL)
            && (*self.host == *host || *self.host == *Self::WILDCARD_HOST)
    }

    /// The operations that the entry allows or denies, with `All` expanded.
    pub(super) fn operations(&self) -> Operations {
        match self.operation {
            Operation::All => Operations::EVERY,
            one => Operations::of(&[one]),
        }
    }
}

/// Filter of DescribeAcls and DeleteAcls. A field that is `None` or `Any` matches all.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AclFilter {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Operation,
    pub permission: Permission,
}

impl AclFilter {
    pub fn matches(&self, resource: &Resource, entry: &AclEntry) -> bool {
        self.matches_resource(resource) && self.matches_entry(entry)
    }

    /// `Match` finds all patterns that are about the name.
    pub fn matches_resource(&self, resource: &Resource) -> bool {
        let any_pattern = matches!(self.pattern_type, PatternType::Any | PatternType::Match);
        if self.resource_type != ResourceType::Any && self.resource_type != resource.resource_type
            || !any_pattern && self.pattern_type != resource.pattern_type
        {
            return false;
        }

        let Some(name) = &self.name else {
            return true;
        };

        match (self.pattern_type, resource.pattern_type) {
            (PatternType::Match, PatternType::Prefixed) => name.starts_with(&*resource.name),
            (PatternType::Match, _) => {
                **name == *resource.name || *resource.name == *Resource::WILDCARD
            }
            _ => **name == *resource.name,
        }
    }

    /// Returns the filter that finds all entries of the same resources.
    #[must_use]
    pub fn for_all_entries(&self) -> Self {
        Self {
            name: self.name.clone(),
            principal: None,
            host: None,
            operation: Operation::Any,
            permission: Permission::Any,
            ..*self
        }
    }

    pub fn matches_entry(&self, entry: &AclEntry) -> bool {
        self.principal.as_deref().is_none_or(|wanted| wanted == entry.principal.as_str())
            && self.host.as_deref().is_none_or(|wanted| *wanted == *entry.host)
            && (self.operation == Operation::Any || self.operation == entry.operation)
            && (self.permission == Permission::Any || self.permission == entry.permission)
    }
}
