//! The znodes as a client without a login sees them. A copy of the tree shares its memory, and is read without the core's
//! lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::zk::acl::perms;

use crate::admin::AdminState;
use crate::core::Server;
use crate::tree::acls::{AclList, OPEN};
use crate::tree::nodes::{Arena, Node, NodeId};

pub(super) struct PublicTree {
    arena: Arena,
    acls: Arc<BTreeMap<i32, Arc<AclList>>>,
    /// `skipACL`
    is_all_readable: bool,
}

/// Whether every client must authenticate before it reads a znode. `world` then means the clients that have.
pub(super) fn needs_login(admin: &AdminState) -> bool {
    admin.config.access.enforced || admin.ports.bound.get().is_none()
}

impl PublicTree {
    /// Returns `None` if no znode is public.
    pub(super) fn from_server(admin: &AdminState, server: &Server) -> Option<Self> {
        let tree = server.database().tree();
        (!needs_login(admin)).then(|| Self {
            arena: tree.arena().clone(),
            acls: tree.acls().snapshot_lists(),
            is_all_readable: server.settings().providers.skip_acl,
        })
    }

    /// Runs `work` on a thread that serves no clients. Returns `None` if no znode is public, or no server runs.
    pub(super) async fn read<T: Send + 'static>(
        admin: &AdminState,
        work: fn(&Self) -> T,
    ) -> Option<T> {
        let tree = admin.core.with_server(|server| Self::from_server(admin, server)).flatten()?;
        tokio::task::spawn_blocking(move || work(&tree)).await.ok()
    }

    /// Returns the znode if `world` may read it.
    pub(super) fn node(&self, id: NodeId) -> Option<Node<'_>> {
        let node = self.arena.get(id);
        let grants = |acl: &Arc<AclList>| acl.is_empty() || acl.world_perms() & perms::READ != 0;
        let is_readable = self.is_all_readable
            || node.acl == OPEN
            || self.acls.get(&node.acl).is_some_and(grants);
        is_readable.then_some(node)
    }

    /// Returns the names and ids of the children, or none if `world` may not read the parent.
    pub(super) fn children(&self, parent: NodeId) -> impl Iterator<Item = (&str, NodeId)> {
        let children = self.node(parent).map(|_| self.arena.children(parent));
        children.into_iter().flatten().map(|id| (self.name_of(id), id))
    }

    /// The name of a znode that the viewer has named, or whose parent is public.
    pub(super) fn name_of(&self, id: NodeId) -> &str {
        std::str::from_utf8(self.arena.get(id).name()).unwrap_or("\u{fffd}")
    }

    pub(super) fn parent(&self, id: NodeId) -> Option<NodeId> {
        self.arena.parent(id)
    }

    /// Finds the znode at `path` below `top`, through the lists of children.
    pub(super) fn find_below(&self, top: NodeId, path: &str) -> Option<NodeId> {
        path.split('/').try_fold(top, |parent, wanted| {
            let mut children = self.children(parent);
            children.find(|(name, _)| *name == wanted).map(|(_, id)| id)
        })
    }

    /// The path of a znode. That of the root is empty.
    pub(super) fn path_of(&self, id: NodeId) -> String {
        self.arena.path_of(id)
    }
}
