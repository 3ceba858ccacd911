//! Watch events: of changes as they are applied, and those that a client missed while it was
//! away (Java: `DataTree.setWatches`, `NIOServerCnxn.process`).

use proto::zk::acl::perms;
use proto::zk::request::SetWatches2;
use proto::zk::watch::EventType;

use crate::auth::{Providers, acl};
use crate::core::conn::Conns;
use crate::core::stats::Stats;
use crate::mutants::{self, Mutant};
use crate::tree::acls::AclList;
use crate::tree::nodes::Node;
use crate::tree::{Changed, Observer};
use crate::watch::{Full, Mode, Watches};

use super::reads::Read;
use super::reply;

/// Gets changes and writes events to the connections that watch. The transaction's own reply is written
/// afterwards, so a client sees the event before the change.
#[derive(Debug)]
pub(crate) struct Delivery<'a> {
    pub(crate) watches: &'a mut Watches,
    pub(crate) conns: &'a mut Conns,
    pub(crate) providers: &'a Providers,
    pub(crate) stats: &'a mut Stats,
}

impl Delivery<'_> {
    fn trigger_data_watches(&mut self, path: &str) -> Vec<u32> {
        let mut watchers = Vec::new();
        self.watches.trigger_data(path, &mut watchers);
        watchers
    }

    fn trigger_child_watches(&mut self, path: &str) -> Vec<u32> {
        let mut watchers = Vec::new();
        self.watches.trigger_child(path, &mut watchers);
        watchers
    }

    /// Sends an event to the watchers that may read the znode.
    fn send(&mut self, to: &[u32], kind: EventType, path: &str, acl: &AclList, zxid: i64) {
        for &slot in to {
            let Some(conn) = self.conns.get(slot) else {
                continue;
            };

            if acl::check(self.providers, acl, perms::READ, &conn.ids).is_err()
                || mutants::is_active(Mutant::LoseWatchEvents)
            {
                continue;
            }

            if let Some(conn) = self.conns.get_for_write(slot) {
                let start = conn.out.len() + 4;
                reply::write_event(&mut conn.out, kind, path, zxid);
                self.stats.watch_bytes += (conn.out.len() - start) as u64;
                self.stats.packets_sent += 1;
            }
        }
    }

    fn notify_children_changed(&mut self, parent: &str, acl: &AclList, zxid: i64) {
        let watchers = self.trigger_child_watches(parent);
        self.stats.node_children_watches += watchers.len() as u64;
        self.send(&watchers, EventType::NodeChildrenChanged, parent, acl, zxid);
    }
}

impl Observer for Delivery<'_> {
    fn created(&mut self, node: Changed<'_>, parent: &str, parent_acl: &AclList, zxid: i64) {
        let Changed { path, acl, bytes, .. } = node;
        self.stats.ttl_nodes_created += u64::from(node.has_ttl);
        self.stats.namespaces.record_write(path, bytes);
        let watchers = self.trigger_data_watches(path);
        self.stats.node_created_watches += watchers.len() as u64;
        self.send(&watchers, EventType::NodeCreated, path, acl, zxid);
        self.notify_children_changed(parent, parent_acl, zxid);
    }

    fn deleted(&mut self, node: Changed<'_>, parent: &str, parent_acl: &AclList, zxid: i64) {
        let Changed { path, acl, bytes, .. } = node;
        self.stats.ttl_nodes_deleted += u64::from(node.has_ttl);
        self.stats.namespaces.record_deletion(path, bytes);
        let data = self.trigger_data_watches(path);
        let mut child = self.trigger_child_watches(path);
        self.stats.node_deleted_watches += (data.len() + child.len()) as u64;
        self.send(&data, EventType::NodeDeleted, path, acl, zxid);
        // A watcher of both gets one event.
        child.retain(|watcher| !data.contains(watcher));
        self.send(&child, EventType::NodeDeleted, path, acl, zxid);
        self.notify_children_changed(parent, parent_acl, zxid);
    }

    fn data_changed(&mut self, node: Changed<'_>, zxid: i64) {
        let Changed { path, acl, bytes, .. } = node;
        self.stats.namespaces.record_write(path, bytes);
        let watchers = self.trigger_data_watches(path);
        self.stats.node_changed_watches += watchers.len() as u64;
        self.send(&watchers, EventType::NodeDataChanged, path, acl, zxid);
    }
}

/// Sets the watches of a client that came back, or sends it the events that it missed: those of znodes that it may
/// read, or that are gone. Returns the number of events.
pub(super) fn set_watches(read: &mut Read<'_>, asked: &SetWatches2<'_>) -> Result<u64, Full> {
    let mut sent = 0;
    let tree = read.tree;
    let find = |path: &str| tree.find(path).map(|id| tree.node(id));
    let mut send = |read: &mut Read<'_>, kind, path: &str, node: Option<Node<'_>>| {
        if node.is_none_or(|node| read.check_acl(node, perms::READ).is_ok()) {
            reply::write_event(read.out, kind, path, -1);
            sent += 1;
        }
    };

    for path in &asked.data_watches {
        match find(path) {
            None => send(read, EventType::NodeDeleted, path, None),
            Some(node) if node.stat().mzxid > asked.relative_zxid => {
                send(read, EventType::NodeDataChanged, path, Some(node));
            }
            Some(_) => read.watches.add(path, read.watcher, Mode::DATA)?,
        }
    }

    for path in &asked.exist_watches {
        match find(path) {
            Some(node) => send(read, EventType::NodeCreated, path, Some(node)),
            None => read.watches.add(path, read.watcher, Mode::DATA)?,
        }
    }

    for path in &asked.child_watches {
        match find(path) {
            None => send(read, EventType::NodeDeleted, path, None),
            Some(node) if node.stat().pzxid > asked.relative_zxid => {
                send(read, EventType::NodeChildrenChanged, path, Some(node));
            }
            Some(_) => read.watches.add(path, read.watcher, Mode::CHILD)?,
        }
    }

    for path in &asked.persistent_watches {
        read.watches.add(path, read.watcher, Mode::PERSISTENT)?;
    }

    for path in &asked.persistent_recursive_watches {
        read.watches.add(path, read.watcher, Mode::RECURSIVE)?;
    }
    Ok(sent)
}
