//! Where znodes live: chunks of an arena, found by the hash of their path (`index`).
//!
//! Siblings form a list through the nodes' records. Nothing stores a full path. An image of the tree shares the chunks,
//! and the first change of a chunk that an image still holds copies that chunk alone: an image
//! costs no pause, whatever the size of the tree.
//!
//! Rejected: a map of paths, which takes three times the memory.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::DefaultHashBuilder;
use proto::zk::stat::StatPersisted;

use super::chunk::{CHUNK, Chunk, NONE};
pub use super::chunk::{Node, NodeMut};
use super::index::Index;
use super::listings::Listings;

/// Names a node while it lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(u32);

pub const ROOT: NodeId = NodeId(0);

/// The chunks, shared by the live tree and images.
#[derive(Debug, Clone, Default)]
pub struct Arena(Vec<Arc<Chunk>>);

impl Arena {
    pub fn get(&self, id: NodeId) -> Node<'_> {
        self.0[id.0 as usize / CHUNK].get(id.0 as usize % CHUNK)
    }

    fn get_mut(&mut self, id: NodeId) -> NodeMut<'_> {
        Arc::make_mut(&mut self.0[id.0 as usize / CHUNK]).get_mut(id.0 as usize % CHUNK)
    }

    pub fn children(&self, id: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        let mut at = self.get(id).first_child;
        std::iter::from_fn(move || {
            let id = NodeId(at);
            (at != NONE).then(|| {
                at = self.get(id).next;
                id
            })
        })
    }

    /// The child that has been there longest.
    pub fn last_child(&self, id: NodeId) -> Option<NodeId> {
        match self.get(id).first_child {
            NONE => None,
            first => Some(NodeId(self.get(NodeId(first)).prev)),
        }
    }

    /// The sibling that was added after this one.
    pub fn next_sibling(&self, id: NodeId) -> Option<NodeId> {
        let node = self.get(id);
        let first = node.parent == NONE || self.get(NodeId(node.parent)).first_child == id.0;
        (!first).then_some(NodeId(node.prev))
    }

    /// The node and all below it, parents first.
    pub fn subtree(&self, top: NodeId) -> Subtree<'_> {
        Subtree { arena: self, stack: vec![top] }
    }

    pub fn path_of(&self, id: NodeId) -> String {
        let mut chain = Vec::new();
        let mut at = id;
        while at != ROOT {
            chain.push(at);
            at = NodeId(self.get(at).parent);
        }

        let mut path = Vec::new();
        for &id in chain.iter().rev() {
            path.push(b'/');
            path.extend_from_slice(self.get(id).name());
        }
        String::from_utf8_lossy(&path).into_owned()
    }

    pub fn parent(&self, id: NodeId) -> Option<NodeId> {
        match self.get(id).parent {
            NONE => None,
            parent => Some(NodeId(parent)),
        }
    }

    /// Is `path` (the root's is empty) this node's?
    fn is_path(&self, id: NodeId, path: &str) -> bool {
        let mut rest = path.as_bytes();
        let mut at = id;
        while at != ROOT {
            let node = self.get(at);
            let Some(head) =
                rest.strip_suffix(node.name()).and_then(|head| head.strip_suffix(b"/"))
            else {
                return false;
            };
            rest = head;
            at = NodeId(node.parent);
        }
        rest.is_empty()
    }
}

#[derive(Debug)]
pub struct Subtree<'a> {
    arena: &'a Arena,
    stack: Vec<NodeId>,
}

impl Iterator for Subtree<'_> {
    type Item = NodeId;

    fn next(&mut self) -> Option<NodeId> {
        let id = self.stack.pop()?;
        self.stack.extend(self.arena.children(id));
        Some(id)
    }
}

/// The arena with its index and its vacant slots.
#[derive(Debug)]
pub struct Nodes {
    arena: Arena,
    /// by the hash that the node keeps; the root is not in it
    index: Index,
    hasher: DefaultHashBuilder,
    /// The chunks that may have a vacant slot. The first one is filled first, so that the later ones can become empty.
    open_chunks: BTreeSet<usize>,
    /// All empty chunks of the arena share this one.
    empty_chunk: Arc<Chunk>,
    used: usize,
    listings: Listings,
}

impl Nodes {
    /// Only the root, with empty data.
    pub fn new(acl: i32) -> Self {
        let mut nodes = Self {
            arena: Arena::default(),
            index: Index::new(),
            hasher: DefaultHashBuilder::default(),
            open_chunks: BTreeSet::new(),
            empty_chunk: Arc::new(Chunk::new(None)),
            used: 0,
            listings: Listings::default(),
        };

        let root = nodes.allocate_slot();
        let mut node = nodes.arena.get_mut(root);
        node.init(&StatPersisted::default(), b"", Some(b""));
        node.acl = acl;
        nodes
    }

    pub fn arena(&self) -> &Arena {
        &self.arena
    }

    /// Nodes in the tree, the root among them.
    pub fn count(&self) -> usize {
        self.used
    }

    pub fn get(&self, id: NodeId) -> Node<'_> {
        self.arena.get(id)
    }

    pub fn get_mut(&mut self, id: NodeId) -> NodeMut<'_> {
        self.arena.get_mut(id)
    }

    pub fn shared_names(&self, parent: NodeId) -> Option<Bytes> {
        self.listings.get(&self.arena, parent)
    }

    fn hash(&self, path: &str) -> u32 {
        self.hasher.hash_one(path.as_bytes()) as u32
    }

    /// `/` and the empty string both name the root, as in Java.
    pub fn find(&self, path: &str) -> Option<NodeId> {
        if path.len() <= 1 {
            return (path.is_empty() || path == "/").then_some(ROOT);
        }
        let hash = self.hash(path);
        self.index
            .find(hash, |id| {
                let id = NodeId(id);
                self.arena.get(id).hash == hash && self.arena.is_path(id, path)
            })
            .map(NodeId)
    }

    /// Returns a vacant slot, which the caller must fill.
    fn allocate_slot(&mut self) -> NodeId {
        self.used += 1;
        while let Some(&index) = self.open_chunks.first() {
            if let Some(slot) = self.arena.0[index].first_vacant_slot() {
                return NodeId((index * CHUNK + slot) as u32);
            }
            self.open_chunks.pop_first();
        }

        let index = self.arena.0.len();
        let chunk = Chunk::new(self.arena.0.last().map(|last| &**last));
        self.arena.0.push(Arc::new(chunk));
        self.open_chunks.insert(index);
        NodeId((index * CHUNK) as u32)
    }

    fn free_slot(&mut self, id: NodeId) {
        self.arena.get_mut(id).clear();
        self.used -= 1;

        let index = id.0 as usize / CHUNK;
        self.open_chunks.insert(index);
        if self.arena.0[index].is_empty() {
            self.arena.0[index] = self.empty_chunk.clone();
        }
    }

    /// Adds a child that is not there yet. `path` is the whole path.
    pub fn insert(
        &mut self,
        parent: NodeId,
        path: &str,
        data: Option<&[u8]>,
        acl: i32,
        stat: &StatPersisted,
        crc: u32,
    ) -> NodeId {
        let name = proto::zk::path::name(path);
        let hash = self.hash(path);
        let id = self.allocate_slot();
        self.listings.forget(parent);
        let mut above = self.arena.get_mut(parent);
        let next = std::mem::replace(&mut above.first_child, id.0);
        above.children += 1;

        let last = match next {
            NONE => id.0,
            next => std::mem::replace(&mut self.arena.get_mut(NodeId(next)).prev, id.0),
        };
        let mut node = self.arena.get_mut(id);
        node.init(stat, name.as_bytes(), data);
        node.acl = acl;
        node.crc = crc;
        node.hash = hash;
        node.parent = parent.0;
        node.next = next;
        node.prev = last;

        let arena = &self.arena;
        self.index.insert(hash, id.0, |id| arena.get(NodeId(id)).hash);
        id
    }

    /// Takes a node out; its children must be gone.
    pub fn remove(&mut self, id: NodeId) {
        let hash = self.arena.get(id).hash;
        self.index.remove(hash, id.0);
        let node = self.arena.get(id);
        let parent = node.parent;
        let next = node.next;
        let prev = node.prev;
        self.free_slot(id);

        self.listings.forget(NodeId(parent));
        let mut above = self.arena.get_mut(NodeId(parent));
        above.children -= 1;
        let first = above.first_child;
        if first == id.0 {
            above.first_child = next;
        } else {
            self.arena.get_mut(NodeId(prev)).next = next;
        }

        match next {
            // It was the last: the first one names the new last.
            NONE if first != id.0 => self.arena.get_mut(NodeId(first)).prev = prev,
            NONE => {}
            next => self.arena.get_mut(NodeId(next)).prev = prev,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(nodes: &mut Nodes, path: &str, data: Option<&[u8]>) -> NodeId {
        let parent = nodes.find(proto::zk::path::parent(path)).unwrap();
        nodes.insert(parent, path, data, -1, &StatPersisted::default(), 0)
    }

    #[test]
    fn paths_are_found_and_freed_slots_reused() {
        let mut nodes = Nodes::new(-1);
        for i in 0..500 {
            add(&mut nodes, &format!("/n{i}"), Some(b"x"));
            add(&mut nodes, &format!("/n{i}/c"), None);
        }
        assert_eq!(nodes.count(), 1001);
        let id = nodes.find("/n77/c").unwrap();
        assert_eq!(nodes.arena().path_of(id), "/n77/c");
        assert_eq!(nodes.get(id).data(), None);
        for missing in ["/n77/", "/n77/d", "n77", "/c", "//", "/n", "x"] {
            assert_eq!(nodes.find(missing), None, "{missing}");
        }
        let chunks = nodes.arena.0.len();
        for i in 0..500 {
            let id = nodes.find(&format!("/n{i}/c")).unwrap();
            nodes.remove(id);
        }
        assert_eq!(nodes.find("/n77/c"), None);
        for i in 0..500 {
            add(&mut nodes, &format!("/m{i}"), None);
        }
        assert_eq!(nodes.arena.0.len(), chunks);
        assert_eq!(nodes.get(ROOT).children(), 1000);
        assert_eq!(nodes.arena().children(ROOT).count(), 1000);
        assert_eq!(nodes.arena().subtree(ROOT).count(), 1001);
    }

    #[test]
    fn deleted_znodes_give_their_chunks_back() {
        let mut nodes = Nodes::new(-1);
        let count = 100 * CHUNK - 1;
        let ids: Vec<_> = (0..count).map(|n| add(&mut nodes, &format!("/n{n}"), None)).collect();
        let image = nodes.arena().clone();
        ids[..count - 1].iter().for_each(|id| nodes.remove(*id));

        let kept = nodes.arena.0.iter().filter(|chunk| !Arc::ptr_eq(chunk, &nodes.empty_chunk));
        assert_eq!(kept.count(), 2, "those of the root and of the last znode");
        assert_eq!(image.children(ROOT).count(), count);
    }

    #[test]
    fn siblings_are_walked_from_both_ends() {
        let mut nodes = Nodes::new(-1);
        let names: Vec<String> = (0..6).map(|i| format!("/n{i}")).collect();
        for first_gone in 0..6 {
            for name in &names {
                add(&mut nodes, name, None);
            }
            // Every order of taking them out begins with another one.
            for gone in 0..=6 {
                let newest: Vec<NodeId> = nodes.arena().children(ROOT).collect();
                let mut oldest = Vec::new();
                let mut at = nodes.arena().last_child(ROOT);
                while let Some(id) = at {
                    oldest.push(id);
                    at = nodes.arena().next_sibling(id);
                }
                oldest.reverse();
                assert_eq!(newest, oldest);
                assert_eq!(newest.len(), 6 - gone);
                if gone < 6 {
                    let name = &names[(first_gone + gone * 5) % 6];
                    let id = nodes.find(name).unwrap();
                    nodes.remove(id);
                }
            }
        }
    }

    #[test]
    fn an_image_keeps_what_the_tree_changes() {
        let mut nodes = Nodes::new(-1);
        let id = add(&mut nodes, "/a", Some(b"old"));
        let image = nodes.arena().clone();
        nodes.get_mut(id).set_data(Some(b"new"));
        add(&mut nodes, "/b", None);
        assert_eq!(image.get(id).data(), Some(&b"old"[..]));
        assert_eq!(image.children(ROOT).count(), 1);
        assert_eq!(nodes.get(id).data(), Some(&b"new"[..]));
        assert_eq!(nodes.get(id).name(), b"a");
    }
}
