//! Deletes container nodes that have lost their last child and TTL nodes whose time is over
//! (Java: `ContainerManager`).

use std::collections::VecDeque;

use proto::zk::stat::StatPersisted;

use crate::core::io::{Mode, Output};
use crate::core::server::Server;
use crate::ids::SessionId;
use crate::tree::ephemeral::{EphemeralType, ttl_of};
use crate::tree::nodes::NodeId;

use super::request::Write;

impl Server {
    /// Whether this server deletes unused containers. Only a server that creates transactions does.
    pub(crate) fn should_sweep(&self) -> bool {
        matches!(self.mode, Mode::Standalone | Mode::Leading)
    }

    pub(crate) fn sweep_containers(&mut self, out: &mut Vec<Output>) {
        if !self.should_sweep() {
            return;
        }

        let now = self.now.mono_us;
        let sweep = &self.containers;
        if sweep.candidates.is_empty() && sweep.next_check_us <= now {
            self.containers.candidates = self.container_candidates();
            let sweep = &mut self.containers;
            sweep.next_delete_us = now;
            // Checks that a stall swallowed are not made up for.
            while sweep.next_check_us <= now {
                sweep.next_check_us += sweep.check_interval_us;
            }
        }

        while self.containers.next_delete_us <= now {
            let Some(path) = self.containers.candidates.pop_front() else {
                return;
            };

            // Premise: the znode is still unused, and its age is no effect of a clock that jumped. Since the check it may
            // have been used, or something else may have taken its place.
            let node = self.overlay.record(self.db.tree(), &path);
            if !node.is_some_and(|node| self.is_unused(&node.stat, node.children)) {
                continue;
            }

            self.containers.next_delete_us += self.containers.pace_us;
            let path = proto::zk::request::PathRequest { path: &path };
            self.propose_internal(SessionId::NONE, &Write::DeleteContainer(path), out);
        }
    }

    fn container_candidates(&self) -> VecDeque<String> {
        let tree = self.db.tree();
        let unused = |id: &NodeId| {
            let node = tree.node(*id);
            self.is_unused(&node.stat(), node.children())
        };
        let all = tree.containers().chain(tree.ttls()).filter(unused);
        all.map(|id| tree.arena().path_of(id)).collect()
    }

    /// Whether a container is no longer used, or a node's TTL has expired.
    fn is_unused(&self, stat: &StatPersisted, children: u32) -> bool {
        let owner = stat.ephemeral_owner;
        let age = self.containers.ages.age_ms(stat, self.now);
        let old = match self.settings.types.classify(owner) {
            // One that never had a child may be about to get its first.
            EphemeralType::Container => {
                let never_used = self.settings.container_max_never_used_ms;
                stat.cversion > 0 || never_used != 0 && age > never_used
            }
            EphemeralType::Ttl => ttl_of(owner) != 0 && age > ttl_of(owner),
            EphemeralType::Normal | EphemeralType::Void => false,
        };
        old && children == 0
    }
}
