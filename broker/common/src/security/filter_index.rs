//! Finds the filters that match an ACL, without trying each filter. A request may have one for each ACL of a resource.

use std::collections::HashMap;

use super::{AclEntry, AclFilter, Resource};

/// The principal and the host that a filter names.
type Key<'a> = (Option<&'a str>, Option<&'a str>);

/// Filters with their numbers, which the caller chooses.
#[derive(Debug)]
pub struct FilterIndex<'a>(HashMap<Key<'a>, Vec<(usize, &'a AclFilter)>>);

impl<'a> FilterIndex<'a> {
    pub fn new(filters: impl IntoIterator<Item = (usize, &'a AclFilter)>) -> Self {
        let mut index: HashMap<Key<'a>, Vec<_>> = HashMap::new();
        for (number, filter) in filters {
            let key = (filter.principal.as_deref(), filter.host.as_deref());
            index.entry(key).or_default().push((number, filter));
        }
        Self(index)
    }

    /// Returns the numbers of the filters that match an ACL, in no order.
    pub fn find(
        &'a self,
        resource: &'a Resource,
        entry: &'a AclEntry,
    ) -> impl Iterator<Item = usize> {
        let candidates = self.find_candidates(entry);
        candidates.filter(|(_, filter)| filter.matches(resource, entry)).map(|(number, _)| number)
    }

    fn find_candidates(
        &'a self,
        entry: &'a AclEntry,
    ) -> impl Iterator<Item = (usize, &'a AclFilter)> {
        let principal = Some(entry.principal.as_str());
        let host = Some(&*entry.host);
        let keys = [(principal, host), (principal, None), (None, host), (None, None)];
        keys.into_iter().filter_map(|key| self.0.get(&key)).flatten().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::{Operation, PatternType, Permission, Principal, ResourceType};

    #[test]
    fn acl_is_compared_only_with_filters_for_its_principal_and_host() {
        let filter = |principal: Option<String>, host: Option<&str>| AclFilter {
            resource_type: ResourceType::Any,
            pattern_type: PatternType::Any,
            name: None,
            principal,
            host: host.map(str::to_owned),
            operation: Operation::Any,
            permission: Permission::Any,
        };
        let mut filters = Vec::new();
        for principal in (0..1000).map(|n| Some(format!("User:{n}"))).chain([None]) {
            filters
                .extend([Some("*"), Some("::1"), None].map(|host| filter(principal.clone(), host)));
        }
        filters.push(AclFilter { operation: Operation::Write, ..filter(None, None) });
        let index = FilterIndex::new(filters.iter().enumerate());

        let resource = Resource::new(ResourceType::Topic, PatternType::Literal, "t");
        let entry = AclEntry {
            principal: Principal::user("7"),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        assert_eq!(index.find_candidates(&entry).count(), 5);
        let found: Vec<usize> = index.find(&resource, &entry).collect();
        assert_eq!(found, [21, 23, 3000, 3002]);
    }
}
