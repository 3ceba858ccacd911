//! The ACLs in force. Requests read them without a lock; the session's task and requests that change ACLs replace them.
//! Mirrors the cache of kafka.security.authorizer.AclAuthorizer.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::{ArcSwap, Guard};
use broker_common::config::AccessRules;
use broker_common::security::{
    AclEntry, Acls, Authorizer, CHANGE_FOLDERS, RefusalLog, Resource, acl_warning, acls_path,
};
use broker_common::zk::access;
use broker_common::zk::acls::{self, AclError, Found};
use proto_client::zk_client::{Error, ZkClient};
use tracing::{info, warn};

/// Locks that all resources share by their hashes. Far fewer changes are in progress at a time.
const RESOURCE_LOCKS: usize = 256;

#[derive(Debug)]
pub struct AccessControl {
    authorizer: ArcSwap<Authorizer>,
    /// requests pass, and what would be refused is logged
    pub is_dry_run: bool,
    /// Held from a read in ZooKeeper until the result is in force: no older state replaces a newer one. Changes of single
    /// resources share it, and hold their lock in `resource_order` too.
    order: tokio::sync::RwLock<()>,
    resource_order: Vec<tokio::sync::Mutex<()>>,
    /// Held while a change of one resource derives the next `authorizer` from the current one.
    storing: Mutex<()>,
    /// By folder, the newest notification whose change is in force.
    applied: Mutex<HashMap<&'static str, Option<String>>>,
    refusals: Mutex<RefusalLog>,
}

impl AccessControl {
    pub fn new(rules: &AccessRules) -> Self {
        let authorizer = Authorizer {
            super_users: rules.super_users.clone(),
            allows_without_acl: rules.allows_without_acl,
            ..Authorizer::default()
        };
        Self {
            authorizer: ArcSwap::from_pointee(authorizer),
            is_dry_run: rules.is_dry_run,
            order: tokio::sync::RwLock::default(),
            resource_order: (0..RESOURCE_LOCKS).map(|_| tokio::sync::Mutex::default()).collect(),
            storing: Mutex::default(),
            applied: Mutex::default(),
            refusals: Mutex::default(),
        }
    }

    pub fn authorizer(&self) -> Guard<Arc<Authorizer>> {
        self.authorizer.load()
    }

    /// True when a line about this cause is due.
    pub fn should_log(&self, cause: impl Hash, now_ms: u64) -> bool {
        let refusals = self.refusals.lock();
        let mut refusals = refusals.unwrap_or_else(PoisonError::into_inner);
        refusals.is_due(cause, now_ms)
    }

    /// The newest notification in `folder` whose change is in force.
    pub fn last_applied(&self, folder: &str) -> Option<String> {
        let applied = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        applied.get(folder).cloned().flatten()
    }

    pub fn set_last_applied(&self, folder: &'static str, name: Option<String>) {
        let mut applied = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        applied.insert(folder, name);
    }

    /// Resources whose ACLs may be newer in ZooKeeper than here.
    pub(crate) async fn pending_changes(
        &self,
        client: &ZkClient,
    ) -> Result<BTreeSet<Resource>, Error> {
        let mut changed = BTreeSet::new();
        for folder in CHANGE_FOLDERS {
            let names = access::children(client, folder, false).await?;
            let last = self.last_applied(folder);
            changed.extend(acls::read_changes(client, folder, &names, last.as_deref()).await?);
        }
        Ok(changed)
    }

    /// Reads all ACLs. What cannot be read stays as it was, and is returned as a list of paths.
    pub async fn load(&self, client: &ZkClient) -> Result<Vec<String>, Error> {
        let _order = self.order.write().await;
        acls::create_folders(client).await?;
        let found = acls::read_all(client).await?;
        let former = self.authorizer.load_full();
        let mut acls = Acls::default();
        let known = found.iter().filter(|(_, entries)| entries.is_none());
        for (resource, _) in known {
            acls.set(resource, former.acls.get(resource).to_vec());
        }
        Ok(self.store_acls(acls, found))
    }

    /// Reads the ACLs of resources that have changed. Returns the paths of those that cannot be read.
    pub async fn reload(
        &self,
        client: &ZkClient,
        changed: BTreeSet<Resource>,
    ) -> Result<Vec<String>, Error> {
        let _order = self.order.write().await;
        let found = acls::read_each(client, changed.into_iter().collect()).await?;
        Ok(self.store_acls(self.authorizer.load().acls.clone(), found))
    }

    /// Changes the ACLs of a resource in ZooKeeper and here.
    pub(crate) async fn update_acls(
        &self,
        client: &ZkClient,
        resource: &Resource,
        edit: impl FnMut(&mut Vec<AclEntry>),
    ) -> Result<(), AclError> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(resource);
        let _resource_order = self.resource_order[hash as usize % RESOURCE_LOCKS].lock().await;
        let _order = self.order.read().await;
        let entries = acls::update_acls(client, resource, edit).await?;

        let _storing = self.storing.lock().unwrap_or_else(PoisonError::into_inner);
        if *self.authorizer.load().acls.get(resource) != *entries {
            info!("Updated ACLs for {resource}");
        }
        let found = vec![(resource.clone(), Some(entries))];
        self.store_acls(self.authorizer.load().acls.clone(), found);
        Ok(())
    }

    fn store_acls(&self, mut acls: Acls, found: Vec<Found>) -> Vec<String> {
        let former = self.authorizer.load();
        warn_of_unmatched(&former.acls, &found);
        let mut unreadable = Vec::new();
        for (resource, entries) in found {
            match entries {
                Some(entries) => acls.set(&resource, entries),
                None => unreadable.push(acls_path(&resource)),
            }
        }

        let generation = former.generation + 1;
        self.authorizer.store(Arc::new(Authorizer {
            acls,
            generation,
            ..Authorizer::clone(&former)
        }));
        unreadable
    }
}

/// Logs one line for all new entries that apply to no client.
fn warn_of_unmatched(former: &Acls, found: &[Found]) {
    let mut warnings = found.iter().flat_map(|(resource, entries)| {
        entries.iter().flatten().filter_map(move |entry| {
            let warning = acl_warning(entry)?;
            // entries from ZooKeeper are sorted
            let is_new = former.get(resource).binary_search(entry).is_err();
            is_new.then_some((resource, warning))
        })
    });

    let Some((resource, warning)) = warnings.next() else {
        return;
    };

    let others = match warnings.count() {
        0 => String::new(),
        count => format!(" (and {count} more ACLs with such mistakes)"),
    };
    warn!("An ACL of {:?}: {warning}{others}", acls_path(resource));
}
