//! Reads, writes and refusals below each child of the root (Java: the metrics `*_per_namespace`).

use hashbrown::HashMap;
use hashbrown::hash_map::EntryRef;
use proto_runtime::metrics::Summary;

/// Limit of the namespaces that get their own metrics.
const MAX_NAMESPACES: usize = 500;
/// Bytes of a stat, which Java adds to each read.
const STAT_BYTES: usize = 6 * 8 + 5 * 4;

/// A figure is there from its first event on, and stays when all are reset, as in Java.
#[derive(Debug, Clone, Default)]
pub struct Namespace {
    /// bytes of each read, path and Stat included
    pub reads: Option<Summary>,
    /// bytes of each write, path included
    pub writes: Option<Summary>,
    /// writes refused by a hard quota
    pub quota_exceeded: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Namespaces(HashMap<Box<str>, Namespace>);

/// The first part of a path; the root has none.
pub fn first_segment(path: &str) -> Option<&str> {
    let slash = |path: &str| path.bytes().position(|byte| byte == b'/');
    let below = &path[slash(path)? + 1..];
    let name = slash(below).map_or(below, |end| &below[..end]);
    (!name.is_empty()).then_some(name)
}

impl Namespaces {
    fn entry_for(&mut self, path: &str) -> Option<&mut Namespace> {
        let name = first_segment(path)?;
        let full = self.0.len() >= MAX_NAMESPACES;
        match self.0.entry_ref(name) {
            EntryRef::Occupied(known) => Some(known.into_mut()),
            EntryRef::Vacant(new) if !full => {
                Some(new.insert_with_key(name.into(), Namespace::default()))
            }
            EntryRef::Vacant(_) => None,
        }
    }

    pub(crate) fn record_read(&mut self, path: &str, bytes: usize) {
        if let Some(namespace) = self.entry_for(path) {
            let bytes = path.len() + bytes + STAT_BYTES;
            let reads = namespace.reads.get_or_insert_default();
            reads.record(bytes as u64);
        }
    }

    pub(crate) fn record_write(&mut self, path: &str, bytes: usize) {
        if let Some(namespace) = self.entry_for(path) {
            let writes = namespace.writes.get_or_insert_default();
            writes.record((path.len() + bytes) as u64);
        }
    }

    /// A namespace ends with its znode. Java keeps it, but here deleted ones would take the places of live ones.
    pub(crate) fn record_deletion(&mut self, path: &str, bytes: usize) {
        if let Some(name) = path.strip_prefix('/').filter(|name| !name.contains('/')) {
            self.0.remove(name);
        } else {
            self.record_write(path, bytes);
        }
    }

    pub(crate) fn record_quota_exceeded(&mut self, path: &str) {
        if let Some(namespace) = self.entry_for(path) {
            *namespace.quota_exceeded.get_or_insert_default() += 1;
        }
    }

    pub(crate) fn reset(&mut self) {
        for namespace in self.0.values_mut() {
            *namespace = Namespace {
                reads: namespace.reads.take().map(|_| Summary::default()),
                writes: namespace.writes.take().map(|_| Summary::default()),
                quota_exceeded: namespace.quota_exceeded.map(|_| 0),
            };
        }
    }

    /// Sorted by name.
    pub fn sorted(&self) -> Vec<(&str, &Namespace)> {
        let all = self.0.iter().map(|(name, namespace)| (&**name, namespace));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable_by_key(|(name, _)| *name);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_belong_to_their_first_part() {
        assert_eq!(
            (first_segment("/a"), first_segment("/a/b/c"), first_segment("/")),
            (Some("a"), Some("a"), None)
        );
        let mut namespaces = Namespaces::default();
        namespaces.record_read("/", 5);
        namespaces.record_read("/a/b", 5);
        namespaces.record_read("/a", 0);
        namespaces.record_write("/a", 3);
        let all = namespaces.sorted();
        assert_eq!(all.len(), 1);
        let reads = all[0].1.reads.as_ref().unwrap();
        assert_eq!((reads.count(), reads.min(), reads.max()), (2, 70, 77));
        assert_eq!(all[0].1.writes.as_ref().unwrap().sum(), 5);
    }

    #[test]
    fn their_number_has_a_limit() {
        let mut namespaces = Namespaces::default();
        for i in 0..2 * MAX_NAMESPACES {
            namespaces.record_write(&format!("/n{i}"), 0);
        }
        assert_eq!(namespaces.sorted().len(), MAX_NAMESPACES);
    }
}
