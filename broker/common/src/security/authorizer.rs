//! The authorizer. Mirrors kafka.security.authorizer.AclAuthorizer.
//!
//! One pass over the ACLs of a name gives all operations at once, which [`PeerAccess`](super::PeerAccess) keeps.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use rpds::{HashTrieMapSync, RedBlackTreeSetSync};

use super::{
    AclEntry, AclFilter, Operation, Operations, PatternType, Permission, Principal, Resource,
    ResourceType,
};

/// The ACLs of all resources. A clone shares them, and a change copies only the path to what it changes.
#[derive(Debug, Clone, Default)]
pub struct Acls {
    by_type: HashMap<ResourceType, Named>,
}

/// The entries of a name are sorted, so those of one principal are neighbours.
type Entries = HashTrieMapSync<Arc<str>, Arc<[AclEntry]>>;

/// A pattern with its entries.
type Pattern<'a> = (PatternType, &'a Arc<str>, &'a [AclEntry]);

/// The ACLs of one resource type.
#[derive(Debug, Clone, Default)]
struct Named {
    literal: Entries,
    prefixed: Entries,
    /// how many prefixes there are of each length in bytes
    prefix_lengths: BTreeMap<usize, usize>,
    /// each entry that allows, with its pattern, for the search by principal
    allowing: RedBlackTreeSetSync<(AclEntry, PatternType, Arc<str>)>,
}

impl Named {
    fn entries(&self, pattern_type: PatternType) -> &Entries {
        match pattern_type {
            PatternType::Prefixed => &self.prefixed,
            _ => &self.literal,
        }
    }

    fn pattern(&self, pattern_type: PatternType, name: &str) -> Option<Pattern<'_>> {
        let (name, entries) = self.entries(pattern_type).get_key_value(name)?;
        Some((pattern_type, name, &**entries))
    }

    fn patterns(&self) -> impl Iterator<Item = Pattern<'_>> {
        let pattern_types = [PatternType::Literal, PatternType::Prefixed].into_iter();
        pattern_types.flat_map(move |pattern_type| {
            let all = self.entries(pattern_type).iter();
            all.map(move |(name, entries)| (pattern_type, name, &**entries))
        })
    }

    /// The patterns that are about a name.
    fn matching_patterns<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Pattern<'a>> {
        let lengths = self.prefix_lengths.range(..=name.len());
        let prefixes = lengths.filter_map(move |(length, _)| {
            self.pattern(PatternType::Prefixed, name.get(..*length)?)
        });
        let wildcard = (name != Resource::WILDCARD).then_some(Resource::WILDCARD);
        let literal = wildcard.into_iter().chain([name]);
        prefixes.chain(literal.filter_map(move |name| self.pattern(PatternType::Literal, name)))
    }

    /// The entries that are about a name.
    fn matching_acls<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a AclEntry> {
        self.matching_patterns(name).flat_map(|(_, _, entries)| entries)
    }

    fn set(&mut self, pattern_type: PatternType, name: &Arc<str>, mut entries: Vec<AclEntry>) {
        entries.sort();
        entries.dedup();
        let former = self.entries(pattern_type).get(name).cloned();
        let former: &[AclEntry] = former.as_deref().unwrap_or_default();
        if *former == *entries {
            return;
        }

        let is_allowing = |entry: &&AclEntry| entry.permission == Permission::Allow;
        let key = |entry: &AclEntry| (entry.clone(), pattern_type, name.clone());
        for entry in subtract(former, &entries).filter(is_allowing) {
            self.allowing.remove_mut(&key(entry));
        }

        for entry in subtract(&entries, former).filter(is_allowing) {
            self.allowing.insert_mut(key(entry));
        }

        let all = if pattern_type == PatternType::Prefixed {
            let count = self.prefix_lengths.entry(name.len()).or_default();
            *count = *count + usize::from(former.is_empty()) - usize::from(entries.is_empty());
            if *count == 0 {
                self.prefix_lengths.remove(&name.len());
            }
            &mut self.prefixed
        } else {
            &mut self.literal
        };

        if entries.is_empty() {
            all.remove_mut(name);
        } else {
            all.insert_mut(name.clone(), entries.into());
        }
    }

    /// True when `is_wanted` holds for a pattern that has this allowing entry.
    fn any_pattern_with(
        &self,
        entry: &AclEntry,
        is_wanted: impl Fn(PatternType, &str) -> bool,
    ) -> bool {
        let first = (entry.clone(), PatternType::Unknown, Arc::<str>::from(""));
        let following = self.allowing.range(first..);
        let mut with_entry = following.take_while(|(other, ..)| other == entry);
        with_entry.any(|(_, pattern_type, name)| is_wanted(*pattern_type, name))
    }
}

/// Returns the entries that are not in `others`. Both lists are sorted.
fn subtract<'a>(
    entries: &'a [AclEntry],
    others: &[AclEntry],
) -> impl Iterator<Item = &'a AclEntry> {
    let mut others = others.iter().peekable();
    entries.iter().filter(move |entry| {
        while others.next_if(|other| other < entry).is_some() {}
        others.next_if_eq(entry).is_none()
    })
}

/// Returns the entries that name a principal.
fn entries_of<'a>(entries: &'a [AclEntry], principal: &str) -> &'a [AclEntry] {
    let start = entries.partition_point(|entry| entry.principal.as_str() < principal);
    let end = entries.partition_point(|entry| entry.principal.as_str() <= principal);
    &entries[start..end]
}

/// Returns the entries that name a principal or all principals.
pub(super) fn entries_for<'a>(
    entries: &'a [AclEntry],
    principal: &Principal,
) -> impl Iterator<Item = &'a AclEntry> + use<'a> {
    let of_all = entries_of(entries, AclEntry::WILDCARD_PRINCIPAL);
    entries_of(entries, principal.as_str()).iter().chain(of_all)
}

impl Acls {
    /// Replaces the ACLs of a resource. No entries remove it.
    pub fn set(&mut self, resource: &Resource, entries: Vec<AclEntry>) {
        let named = self.by_type.entry(resource.resource_type).or_default();
        named.set(resource.pattern_type, &resource.name, entries);
    }

    pub fn get(&self, resource: &Resource) -> &[AclEntry] {
        let named = self.by_type.get(&resource.resource_type);
        let pattern = named.and_then(|named| named.pattern(resource.pattern_type, &resource.name));
        pattern.map_or(&[], |(_, _, entries)| entries)
    }

    /// Returns those of the sorted `entries` that a resource does not have.
    pub fn find_new<'a>(
        &self,
        resource: &Resource,
        entries: &'a [AclEntry],
    ) -> impl Iterator<Item = &'a AclEntry> {
        subtract(entries, self.get(resource))
    }

    /// Returns each entry that denies a network, with its resource, in no order.
    pub fn network_denials(&self) -> impl Iterator<Item = (Resource, &AclEntry)> {
        self.by_type.iter().flat_map(|(&resource_type, named)| {
            named.patterns().flat_map(move |(pattern_type, name, entries)| {
                let denying = entries.iter().filter(|entry| entry.permission == Permission::Deny);
                let of_networks = denying.filter(|entry| entry.is_for_network());
                of_networks
                    .map(move |entry| (Resource::new(resource_type, pattern_type, name), entry))
            })
        })
    }

    /// The ACLs that a filter matches, in no order. Only a filter without a name reads all of its resource type.
    pub fn find(&self, filter: &AclFilter) -> Vec<(Resource, Vec<AclEntry>)> {
        let mut found = Vec::new();
        for (&resource_type, named) in &self.by_type {
            if ![ResourceType::Any, resource_type].contains(&filter.resource_type) {
                continue;
            }

            let patterns: Vec<Pattern<'_>> = match &filter.name {
                Some(name) => named.matching_patterns(name).collect(),
                None => named.patterns().collect(),
            };
            for (pattern_type, name, entries) in patterns {
                let resource = Resource { resource_type, pattern_type, name: name.clone() };
                let principal = filter.principal.as_deref();
                let entries = principal.map_or(entries, |principal| entries_of(entries, principal));
                let entries = entries.iter().filter(|one| filter.matches(&resource, one));
                let entries: Vec<AclEntry> = entries.cloned().collect();
                if !entries.is_empty() {
                    found.push((resource, entries));
                }
            }
        }
        found
    }
}

/// The ACLs with the keys of server.properties that go with them. Replaced as a whole, with another generation, when one of
/// them changes.
#[derive(Debug, Clone, Default)]
pub struct Authorizer {
    pub acls: Acls,
    /// Patterns whose ACLs are unknown, and may have a DENY. An empty name stands for all names.
    pub unreadable: BTreeSet<Resource>,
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
        if self.find_unreadable(resource_type, name).is_some() {
            return Operations::default();
        }

        let named = self.by_type(resource_type);
        let mut patterns =
            named.into_iter().flat_map(|named| named.matching_patterns(name)).peekable();
        if patterns.peek().is_none() && self.allows_without_acl {
            return Operations::EVERY;
        }

        let entries = patterns.flat_map(|(_, _, entries)| entries_for(entries, principal));
        let mut allowed = Operations::default();
        let mut denied = Operations::default();
        for entry in entries.filter(|entry| entry.applies_to(principal, host)) {
            match entry.permission {
                Permission::Allow => allowed.add(entry.operations()),
                Permission::Deny => denied.add(entry.operations()),
                Permission::Unknown | Permission::Any => {}
            }
        }
        with_implied(allowed).without(denied)
    }

    /// Returns a pattern with unknown ACLs that matches a resource.
    pub fn find_unreadable(&self, resource_type: ResourceType, name: &str) -> Option<&Resource> {
        let mut of_type = self.unreadable.iter().filter(|one| one.resource_type == resource_type);
        of_type.find(|one| match one.pattern_type {
            PatternType::Prefixed => name.starts_with(&*one.name),
            _ => ["", Resource::WILDCARD, name].contains(&&*one.name),
        })
    }

    /// True when the principal may have the operation from some host.
    pub fn may_from_some_host(
        &self,
        principal: &Principal,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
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
        principal: &Principal,
        host: &str,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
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
            entries.into_iter().map(move |entry| (resource.clone(), entry))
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
        let Some(named) = self.by_type(resource_type) else {
            return self.allows_without_acl;
        };

        let denies = |(_, _, entries): Pattern<'_>| {
            entries_for(entries, principal).any(|entry| {
                entry.permission == Permission::Deny
                    && entry.operations().contains(operation)
                    && entry.applies_to(principal, host)
            })
        };

        let wildcard = named.pattern(PatternType::Literal, Resource::WILDCARD);
        if wildcard.is_some_and(denies) {
            return false;
        }
        if self.allows_without_acl {
            return true;
        }

        let is_free = |pattern_type: PatternType, name: &str| {
            let mut patterns = named.matching_patterns(name);
            match pattern_type {
                // the denial of one name leaves the others that have the prefix
                PatternType::Prefixed => !patterns.any(|one| one.0 == pattern_type && denies(one)),
                _ => name == Resource::WILDCARD || !patterns.any(denies),
            }
        };

        for principal in [principal.clone(), Principal::user("*")] {
            for host in [host, AclEntry::WILDCARD_HOST] {
                for operation in [operation, Operation::All] {
                    let entry = AclEntry {
                        principal: principal.clone(),
                        host: host.into(),
                        operation,
                        permission: Permission::Allow,
                    };
                    if named.any_pattern_with(&entry, is_free) {
                        return true;
                    }
                }
            }
        }
        false
    }

    fn by_type(&self, resource_type: ResourceType) -> Option<&Named> {
        self.acls.by_type.get(&resource_type)
    }
}

/// Read, Write, Delete and Alter imply Describe, and AlterConfigs implies DescribeConfigs.
fn with_implied(mut allowed: Operations) -> Operations {
    use Operation::*;
    if [Read, Write, Delete, Alter].iter().any(|one| allowed.contains(*one)) {
        allowed.add(Operations::of(&[Describe]));
    }
    if allowed.contains(AlterConfigs) {
        allowed.add(Operations::of(&[DescribeConfigs]));
    }
    allowed
}
