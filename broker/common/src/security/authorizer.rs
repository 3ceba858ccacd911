//! The authorizer. Mirrors kafka.security.authorizer.AclAuthorizer.
//!
//! One pass over the ACLs of a name gives all operations at once, which [`PeerAccess`](super::PeerAccess) keeps.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::{
    AclEntry, AclFilter, Operation, Operations, PatternType, Permission, Principal, Resource,
    ResourceType,
};

/// The ACLs of all resources. A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct Acls {
    by_type: HashMap<ResourceType, Named>,
}

type Entries = HashMap<Arc<str>, Arc<[AclEntry]>>;

/// The ACLs of one resource type.
#[derive(Debug, Clone, Default)]
struct Named {
    literal: Entries,
    prefixed: Entries,
    /// which lengths prefixes have, in bytes
    prefix_lengths: BTreeSet<usize>,
}

impl Named {
    /// All that are about a name.
    fn matching_acls<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a AclEntry> {
        let lengths = self.prefix_lengths.range(..=name.len());
        let prefixes = lengths.filter_map(|length| self.prefixed.get(name.get(..*length)?));
        let literal = [Resource::WILDCARD, name].into_iter();
        let literal = literal.filter_map(|name| self.literal.get(name));
        prefixes.chain(literal).flat_map(|entries| entries.iter())
    }
}

impl Acls {
    /// Replaces the ACLs of a resource. No entries remove it.
    pub fn set(&mut self, resource: &Resource, entries: Vec<AclEntry>) {
        let named = self.by_type.entry(resource.resource_type).or_default();
        let is_prefix = resource.pattern_type == PatternType::Prefixed;
        let all = if is_prefix {
            &mut named.prefixed
        } else {
            &mut named.literal
        };
        if entries.is_empty() {
            all.remove(&resource.name);
        } else {
            all.insert(resource.name.clone(), entries.into());
        }
        if is_prefix {
            named.prefix_lengths = named.prefixed.keys().map(|name| name.len()).collect();
        }
    }

    pub fn get(&self, resource: &Resource) -> &[AclEntry] {
        let entries = self.by_type.get(&resource.resource_type).and_then(|named| {
            match resource.pattern_type {
                PatternType::Prefixed => named.prefixed.get(&resource.name),
                _ => named.literal.get(&resource.name),
            }
        });
        entries.map_or(&[], |entries| entries)
    }

    /// Every resource with its entries, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (Resource, &[AclEntry])> {
        self.by_type.iter().flat_map(|(resource_type, named)| {
            let kinds = [
                (PatternType::Literal, &named.literal),
                (PatternType::Prefixed, &named.prefixed),
            ];
            kinds.into_iter().flat_map(move |(pattern_type, all)| {
                all.iter().map(move |(name, entries)| {
                    let resource = Resource {
                        resource_type: *resource_type,
                        pattern_type,
                        name: name.clone(),
                    };
                    (resource, &**entries)
                })
            })
        })
    }

    /// ACLs for the answer to DescribeAcls, in no order.
    pub fn find(&self, filter: &AclFilter) -> Vec<(Resource, Vec<AclEntry>)> {
        self.iter()
            .filter(|(resource, _)| filter.matches_resource(resource))
            .filter_map(|(resource, entries)| {
                let found = entries.iter().filter(|entry| filter.matches_entry(entry));
                let found: Vec<AclEntry> = found.cloned().collect();
                (!found.is_empty()).then_some((resource, found))
            })
            .collect()
    }
}

/// The ACLs with the keys of server.properties that go with them. Replaced as a whole, with another generation, when one of
/// them changes.
#[derive(Debug, Clone, Default)]
pub struct Authorizer {
    pub acls: Acls,
    /// `super.users`: may do everything
    pub super_users: Arc<HashSet<Principal>>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_acl: bool,
    pub generation: u64,
}

impl Authorizer {
    /// All operations that the principal may use on the resource.
    pub fn allowed_operations(
        &self,
        principal: &Principal,
        host: &str,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        if self.super_users.contains(principal) {
            return Operations::EVERY;
        }
        let named = self.by_type(resource_type);
        let mut entries = named
            .into_iter()
            .flat_map(|named| named.matching_acls(name))
            .peekable();
        if entries.peek().is_none() && self.allows_without_acl {
            return Operations::EVERY;
        }
        let (mut allowed, mut denied) = (Operations::default(), Operations::default());
        for entry in entries.filter(|entry| entry.applies_to(principal, host)) {
            match entry.permission {
                Permission::Allow => allowed.add(entry.operations()),
                Permission::Deny => denied.add(entry.operations()),
                Permission::Unknown | Permission::Any => {}
            }
        }
        with_implied(allowed).without(denied)
    }

    /// True when the principal may have the operation from some host.
    pub fn may_from_some_host(
        &self,
        principal: &Principal,
        operation: Operation,
        (resource_type, name): (ResourceType, &str),
    ) -> bool {
        let entries = self.by_type(resource_type).into_iter();
        let hosts = entries.flat_map(|named| named.matching_acls(name).map(|entry| &*entry.host));
        hosts.chain([AclEntry::WILDCARD_HOST]).any(|host| {
            let operations = self.allowed_operations(principal, host, resource_type, name);
            operations.contains(operation)
        })
    }

    /// The ACL that denies an operation, with its resource.
    pub fn find_denying_acl(
        &self,
        (principal, host): (&Principal, &str),
        operation: Operation,
        (resource_type, name): (ResourceType, &str),
    ) -> Option<(Resource, AclEntry)> {
        let found = self.acls.find(&AclFilter {
            resource_type,
            pattern_type: PatternType::Match,
            name: Some(name.to_owned()),
            principal: None,
            host: None,
            operation: Operation::Any,
            permission: Permission::Deny,
        });
        let mut entries = found.into_iter().flat_map(|(resource, entries)| {
            entries
                .into_iter()
                .map(move |entry| (resource.clone(), entry))
        });
        entries.find(|(_, entry)| {
            entry.applies_to(principal, host) && entry.operations().contains(operation)
        })
    }

    /// True when the principal may have the operation on some resource of the type (`authorizeByResourceType`). No
    /// operation implies another here.
    pub fn may_somewhere(
        &self,
        principal: &Principal,
        host: &str,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        if self.super_users.contains(principal) {
            return true;
        }
        let matching = |all: Option<&'_ Entries>, permission| -> HashSet<Arc<str>> {
            let names = all.into_iter().flatten().filter(|(_, entries)| {
                entries.iter().any(|entry| {
                    entry.permission == permission
                        && entry.operations().contains(operation)
                        && entry.applies_to(principal, host)
                })
            });
            names.map(|(name, _)| name.clone()).collect()
        };
        let named = self.by_type(resource_type);
        let literal = named.map(|named| &named.literal);
        let prefixed = named.map(|named| &named.prefixed);
        let denied = matching(literal, Permission::Deny);
        if denied.contains(Resource::WILDCARD) {
            return false;
        }
        if self.allows_without_acl {
            return true;
        }
        let denied_prefixes = matching(prefixed, Permission::Deny);
        let is_denied = |name: &str| {
            let mut ends = name.char_indices().map(|(at, c)| at + c.len_utf8());
            ends.any(|end| denied_prefixes.contains(&name[..end]))
        };
        let is_free = |name: &Arc<str>| {
            **name == *Resource::WILDCARD || !denied.contains(name) && !is_denied(name)
        };
        let mut prefixes = matching(prefixed, Permission::Allow).into_iter();
        prefixes.any(|prefix| !is_denied(&prefix))
            || matching(literal, Permission::Allow).iter().any(is_free)
    }

    fn by_type(&self, resource_type: ResourceType) -> Option<&Named> {
        self.acls.by_type.get(&resource_type)
    }
}

/// Read, Write, Delete and Alter imply Describe, and AlterConfigs implies DescribeConfigs.
fn with_implied(mut allowed: Operations) -> Operations {
    use Operation::*;
    if [Read, Write, Delete, Alter]
        .iter()
        .any(|one| allowed.contains(*one))
    {
        allowed.add(Operations::of(&[Describe]));
    }
    if allowed.contains(AlterConfigs) {
        allowed.add(Operations::of(&[DescribeConfigs]));
    }
    allowed
}
