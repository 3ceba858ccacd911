//! The encoded names of the children of large znodes. All replies share one such list, until a child is added or removed.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::jute::Jute;
use proto_runtime::sync::Mutex;

use super::nodes::{Arena, NodeId};

/// A shorter list is encoded for each reply.
const MIN_SHARED_CHILDREN: u32 = 2048;

/// The lists that were read since their last change. They have each name of the tree at most once.
#[derive(Debug, Default)]
pub(super) struct Listings(Mutex<BTreeMap<NodeId, Bytes>>);

impl Listings {
    /// Returns the bytes of [`write_names`], if the znode has many children.
    pub(super) fn get(&self, arena: &Arena, parent: NodeId) -> Option<Bytes> {
        if arena.get(parent).children() < MIN_SHARED_CHILDREN {
            return None;
        }

        let mut lists = self.0.lock();
        let list = lists.entry(parent).or_insert_with(|| {
            let mut names = Vec::new();
            write_names(arena, parent, &mut names);
            names.into_boxed_slice().into()
        });
        Some(list.clone())
    }

    pub(super) fn forget(&mut self, parent: NodeId) {
        self.0.get_mut().remove(&parent);
    }
}

/// Writes the name of each child with its length.
pub fn write_names(arena: &Arena, parent: NodeId, out: &mut Vec<u8>) {
    for child in arena.children(parent) {
        Some(arena.get(child).name()).write(out);
    }
}
