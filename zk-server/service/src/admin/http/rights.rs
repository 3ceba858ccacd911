//! The rights on single znodes that the commands `snapshot` and `restore` need. Apache's server looks only at the ACL of the root,
//! to which any client can add itself by default.

use std::sync::Arc;

use proto::zk::acl::perms;

use super::access::Refused;
use crate::auth::kafka::KafkaRoots;
use crate::auth::{Identity, Providers, acl};
use crate::core::Server;
use crate::image::Image;
use crate::tree::DataTree;
use crate::tree::acls::AclList;

pub(super) const NOT_SERVING: Refused =
    Refused { status: 503, why: "This ZooKeeper instance is not currently serving requests" };
const NO_IDENTITY: Refused = Refused {
    status: 403,
    why: "Not authorized: with kafka.protectedRoots, this command needs the super user or a certificate",
};
const UNREADABLE_ZNODE: Refused = Refused {
    status: 403,
    why: "Not authorized: this user may not read all znodes, so this command needs the super user",
};
const PROTECTED_ZNODE: Refused = Refused {
    status: 403,
    why: "Not authorized: a znode is not open to all clients, so this command needs the super user",
};

/// A copy of the tree with the rules of the same moment. Long ACLs are searched without the core's lock.
pub(super) struct FrozenTree {
    image: Image,
    /// The lists in use that do not let `world` read.
    restricting_lists: Vec<Arc<AclList>>,
    providers: Providers,
    kafka_roots: KafkaRoots,
}

impl FrozenTree {
    pub(super) fn new(server: &Server) -> Self {
        let acls = server.database().tree().acls();
        let lists = acls.uses().map(|(key, _)| acls.get_ref(key));
        let restricting = lists.filter(|list| list.world_perms() & perms::READ == 0);
        Self {
            image: server.image(),
            restricting_lists: restricting.cloned().collect(),
            providers: server.settings().providers.clone(),
            kafka_roots: server.settings().kafka_roots.clone(),
        }
    }

    /// Returns the copy if a client with these identities may read each of its znodes.
    pub(super) fn into_image_for(self, ids: &[Identity]) -> Result<Image, Refused> {
        if self.kafka_roots.restricts(ids) {
            return Err(NO_IDENTITY);
        }
        for list in &self.restricting_lists {
            acl::check(&self.providers, list, perms::READ, ids).map_err(|_| UNREADABLE_ZNODE)?;
        }
        Ok(self.image)
    }
}

/// Checks that a client with these identities may replace all znodes.
pub(super) fn check_restore(server: &Server, ids: &[Identity]) -> Result<(), Refused> {
    let settings = server.settings();
    if settings.kafka_roots.restricts(ids) {
        return Err(NO_IDENTITY);
    }

    let ignores_acls = acl::is_super(ids) || settings.providers.skip_acl;
    if ignores_acls || is_open(server.database().tree()) { Ok(()) } else { Err(PROTECTED_ZNODE) }
}

/// Checks that a client with these identities may close the connections of others, which may be Kafka's brokers.
pub(super) fn check_shedding(server: &Server, ids: &[Identity]) -> Result<(), Refused> {
    if server.settings().kafka_roots.restricts(ids) { Err(NO_IDENTITY) } else { Ok(()) }
}

/// Whether `world` has all rights on each znode outside `/zookeeper`. The table of ACLs counts its uses, so only that subtree is
/// visited.
fn is_open(tree: &DataTree) -> bool {
    let is_closed = |key: i32| {
        let list = tree.acls().get_ref(key);
        !list.is_empty() && list.world_perms() & perms::ALL != perms::ALL
    };
    let uses = tree.acls().uses().filter(|(key, _)| is_closed(*key));
    let closed: u64 = uses.map(|(_, count)| count).sum();

    let own = tree.find("/zookeeper").into_iter().flat_map(|top| tree.arena().subtree(top));
    own.filter(|id| is_closed(tree.node(*id).acl)).count() as u64 == closed
}
