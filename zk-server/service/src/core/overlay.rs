//! Changes that have a zxid and are not applied yet: what the next write must be checked against
//! (Java: `ZooKeeperServer.outstandingChanges`, `ChangeRecord`).

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use proto::zk::stat::StatPersisted;

use crate::ids::SessionId;
use crate::mutants::{self, Mutant};
use crate::tree::DataTree;
use crate::tree::acls::AclList;
use crate::tree::digest::Crc;

/// Strings that are kept for the next paths, and how long they may be.
const SPARE: usize = 1024;
const SPARE_LENGTH: usize = 128;

/// A znode as it will be.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub stat: StatPersisted,
    pub children: u32,
    pub acl: Arc<AclList>,
    /// before the next change: [`Overlay::put`] needs what it adds to the digest until then
    pub crc: Crc,
    pub data_len: usize,
}

#[derive(Debug, Clone)]
struct Change {
    zxid: i64,
    /// `None` when it will be gone
    record: Option<Record>,
}

#[derive(Debug)]
struct Entry {
    hash: u64,
    path: String,
    change: Change,
}

#[derive(Debug, Default)]
pub(crate) struct Overlay {
    changes: HashTable<Entry>,
    /// how many of them are ephemerals of a session: when thousands expire at once, none of them is to
    /// look at what all the others leave
    owned: HashMap<SessionId, usize, DefaultHashBuilder>,
    hasher: DefaultHashBuilder,
    /// of paths that are gone: each write takes a few for a moment
    spare: Vec<String>,
    /// zxid and path's hash of every change
    order: VecDeque<(i64, u64)>,
    /// the tree's digest after all of them
    digest: i64,
    /// what a failed multi puts back; `None` outside a multi
    undo: Option<Undo>,
}

#[derive(Debug)]
struct Undo {
    changes: Vec<(Box<str>, Option<Change>)>,
    order: usize,
    digest: i64,
}

impl Change {
    /// The session whose ephemeral it will be, or `SessionId::NONE`.
    fn owner(&self) -> SessionId {
        SessionId(self.record.as_ref().map_or(0, |r| r.stat.ephemeral_owner))
    }
}

/// The root goes by one name here.
fn normalize_root(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

impl Overlay {
    /// The node as the next write finds it.
    pub(crate) fn record(&self, tree: &DataTree, path: &str) -> Option<Record> {
        if let Some(change) = self.pending_change(path) {
            return change.record.clone();
        }
        let node = tree.node(tree.find(path)?);
        Some(Record {
            stat: node.stat(),
            children: node.children(),
            acl: tree.acls().get(node.acl),
            crc: tree.crc_of(normalize_root(path), node),
            data_len: node.data_len(),
        })
    }

    /// Will there be such a node?
    pub(crate) fn will_exist(&self, tree: &DataTree, path: &str) -> bool {
        match self.pending_change(path) {
            Some(change) => change.record.is_some(),
            None => tree.find(path).is_some(),
        }
    }

    fn pending_change(&self, path: &str) -> Option<&Change> {
        if self.changes.is_empty() || mutants::is_active(Mutant::ForgetOutstanding) {
            return None;
        }
        let path = normalize_root(path);
        let hash = self.hasher.hash_one(path);
        let found = self.changes.find(hash, |e| *e.path == *path);
        found.map(|entry| &entry.change)
    }

    /// Notes a change that the transaction `zxid` makes. The record's `crc` is that of the node as
    /// it was found (the prefix that of its new data), zero for a new one.
    pub(crate) fn put(&mut self, tree: &DataTree, path: &str, zxid: i64, mut record: Record) {
        let path = normalize_root(path);
        let old = record.crc.whole;
        record.crc = tree.crc(path, record.crc.prefix, &record.stat);
        self.record_change(tree, path, zxid, old, Some(record));
    }

    /// Notes that the transaction `zxid` deletes a node.
    pub(crate) fn remove(&mut self, tree: &DataTree, path: &str, zxid: i64, node: &Record) {
        self.record_change(tree, normalize_root(path), zxid, node.crc.whole, None);
    }

    fn record_change(
        &mut self,
        tree: &DataTree,
        path: &str,
        zxid: i64,
        old_crc: u32,
        record: Option<Record>,
    ) {
        let new_crc = record.as_ref().map_or(0, |r| r.crc.whole);
        self.digest = self
            .digest(tree)
            .unwrap_or(0)
            .wrapping_sub(old_crc.into())
            .wrapping_add(new_crc.into());

        let hash = self.hasher.hash_one(path);
        let before = self.set(hash, path, Change { zxid, record });
        if let Some(undo) = &mut self.undo {
            undo.changes.push((path.into(), before));
        }
        self.order.push_back((zxid, hash));
    }

    fn set(&mut self, hash: u64, path: &str, change: Change) -> Option<Change> {
        let owner = change.owner();
        if owner != SessionId::NONE {
            *self.owned.entry(owner).or_default() += 1;
        }

        if let Some(entry) = self.changes.find_mut(hash, |e| *e.path == *path) {
            let before = std::mem::replace(&mut entry.change, change);
            self.decrement_owner(before.owner());
            return Some(before);
        }

        let mut own = self.spare.pop().unwrap_or_default();
        own.push_str(path);
        let path = own;
        self.changes.insert_unique(hash, Entry { hash, path, change }, |e| e.hash);
        None
    }

    fn remove_change(&mut self, hash: u64, which: impl Fn(&Entry) -> bool) {
        if let Ok(entry) = self.changes.find_entry(hash, which) {
            let (mut gone, _) = entry.remove();
            self.decrement_owner(gone.change.owner());
            if self.spare.len() < SPARE && gone.path.capacity() <= SPARE_LENGTH {
                gone.path.clear();
                self.spare.push(gone.path);
            }
        }
    }

    fn decrement_owner(&mut self, owner: SessionId) {
        if owner == SessionId::NONE {
            return;
        }
        if let Some(count) = self.owned.get_mut(&owner) {
            *count -= 1;
            if *count == 0 {
                self.owned.remove(&owner);
            }
        }
    }

    /// The tree's digest once everything on its way is applied.
    pub(crate) fn digest(&self, tree: &DataTree) -> Option<i64> {
        let now = tree.digest()?;
        Some(if self.order.is_empty() { now } else { self.digest })
    }

    /// From here to [`Overlay::commit`] or [`Overlay::roll_back`] changes can be taken back.
    pub(crate) fn begin(&mut self) {
        self.undo =
            Some(Undo { changes: Vec::new(), order: self.order.len(), digest: self.digest });
    }

    pub(crate) fn commit(&mut self) {
        self.undo = None;
    }

    pub(crate) fn roll_back(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        for (path, before) in undo.changes.into_iter().rev() {
            let hash = self.hasher.hash_one(&*path);
            match before {
                Some(change) => drop(self.set(hash, &path, change)),
                None => self.remove_change(hash, |e| *e.path == *path),
            }
        }
        self.order.truncate(undo.order);
        self.digest = undo.digest;
    }

    /// The transaction was applied: the tree has its changes now.
    pub(crate) fn on_applied(&mut self, zxid: i64) {
        while let Some(&(z, hash)) = self.order.front() {
            if z > zxid || mutants::is_active(Mutant::KeepAppliedChanges) {
                return;
            }
            self.order.pop_front();
            // Another path may have the same hash, but has an entry in `order` of its own.
            self.remove_change(hash, |e| e.hash == hash && e.change.zxid <= zxid);
        }
    }

    /// Checks that each change belongs to one of the `proposed` zxids. Any other would decide the result of later writes.
    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self, proposed: Option<std::ops::RangeInclusive<i64>>) {
        assert!(self.undo.is_none(), "a multi is prepared within one input");
        if let (Some((first, _)), Some((last, _))) = (self.order.front(), self.order.back()) {
            let is_proposed = proposed.is_some_and(|all| all.contains(first) && all.contains(last));
            assert!(is_proposed, "the overlay has only the changes of open proposals");
        } else {
            assert!(self.changes.is_empty() && self.owned.is_empty(), "each change has a zxid");
        }
    }

    /// Makes of the ephemerals that a session has in the tree those that it will have. One that another
    /// session's takes the place of is not its own.
    pub(crate) fn adjust_ephemerals(&self, session: SessionId, paths: &mut BTreeSet<String>) {
        paths.retain(|path| {
            self.pending_change(path).is_none_or(|change| change.owner() == session)
        });
        if self.owned.contains_key(&session) {
            let own = self.changes.iter().filter(|e| e.change.owner() == session);
            paths.extend(own.map(|entry| String::from(&*entry.path)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::EphemeralTypes;

    /// A lock that was deleted and taken by another session is not the first one's to give up, though
    /// it still is in the tree.
    #[test]
    fn recreated_node_belongs_to_its_new_session() {
        let tree = DataTree::new(EphemeralTypes::default(), true);
        let mut overlay = Overlay::default();
        let root = overlay.record(&tree, "/").unwrap();
        let lock = |owner| {
            let mut lock = root.clone();
            lock.stat.ephemeral_owner = owner;
            lock
        };
        let owned = |overlay: &Overlay, session, tree: &[&str]| {
            let mut paths: BTreeSet<String> = tree.iter().map(|&path| path.to_owned()).collect();
            overlay.adjust_ephemerals(session, &mut paths);
            Vec::from_iter(paths)
        };
        overlay.put(&tree, "/lock", 1, lock(7));
        assert_eq!(owned(&overlay, SessionId(7), &[]), ["/lock"]);
        overlay.remove(&tree, "/lock", 2, &lock(7));
        assert!(owned(&overlay, SessionId(7), &["/lock"]).is_empty());
        overlay.put(&tree, "/lock", 3, lock(8));
        assert!(owned(&overlay, SessionId(7), &["/lock"]).is_empty());
        assert_eq!(owned(&overlay, SessionId(8), &["/other"]), ["/lock", "/other"]);
    }

    /// Ephemeral owners are counted down by every revert, replacement and commit.
    #[test]
    fn owners_are_counted_down() {
        let tree = DataTree::new(EphemeralTypes::default(), true);
        let mut overlay = Overlay::default();
        let mut node = overlay.record(&tree, "/").unwrap();
        node.stat.ephemeral_owner = 7;
        overlay.put(&tree, "/a", 1, node.clone());
        overlay.put(&tree, "/a", 2, node.clone());
        overlay.begin();
        overlay.put(&tree, "/b", 3, node.clone());
        overlay.remove(&tree, "/a", 3, &node);
        overlay.roll_back();
        assert_eq!(overlay.owned.get(&SessionId(7)), Some(&1));
        overlay.on_applied(2);
        assert!(overlay.owned.is_empty() && overlay.changes.is_empty());
    }
}
