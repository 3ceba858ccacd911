//! The ACLs in force. Requests read them without a lock; the session's task and requests that change ACLs replace them.
//! Mirrors the cache of kafka.security.authorizer.AclAuthorizer.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use broker_common::config::AccessRules;
use broker_common::security::{
    AclEntry, Acls, Authorizer, CHANGE_FOLDERS, RefusalLog, Resource, acl_warning, acls_path,
    decode_change,
};
use broker_common::zk::access;
use broker_common::zk::acls::{self, AclError, Found};
use broker_common::zk::notifications::Applied;
use bytes::Bytes;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::sync::Mutex;
use proto_status::findings::problems::Problem;
use tracing::{error, info, warn};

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
            refusals: Mutex::default(),
        }
    }

    pub fn authorizer(&self) -> Guard<Arc<Authorizer>> {
        self.authorizer.load()
    }

    /// True when a line about this cause is due.
    pub fn should_log(&self, cause: impl Hash, now_ms: u64) -> bool {
        let mut refusals = self.refusals.lock();
        refusals.is_due(cause, now_ms)
    }

    pub fn unreadable_paths(&self) -> Vec<String> {
        self.authorizer().unreadable.iter().map(acls_path).collect()
    }

    /// Returns the doctor's problem if a stored DENY names a network. All brokers name the same one.
    pub(crate) fn network_problem(&self) -> Option<Problem> {
        let authorizer = self.authorizer();
        let denials: Vec<_> = authorizer.acls.network_denials().collect();
        let (resource, entry) = denials.iter().min()?;
        Some(Problem::DeniedNetwork {
            znode: acls_path(resource),
            host: entry.host.to_string(),
            count: denials.len(),
        })
    }

    /// Applies the changes that other brokers have acknowledged, and that the session's task has not reached yet.
    pub(crate) async fn catch_up(&self, client: &ZkClient, applied: &Applied) -> Result<(), Error> {
        for folder in CHANGE_FOLDERS {
            if let Some(stat) = access::retry(|| client.exists(folder, false)).await? {
                let notifications = applied.read_later(client, folder, &stat).await?;
                self.apply_changes(client, notifications).await?;
            }
        }
        Ok(())
    }

    /// Reads the ACLs of the changed resources, or all ACLs if a notification is unknown.
    pub async fn apply_changes(
        &self,
        client: &ZkClient,
        notifications: Option<Vec<Bytes>>,
    ) -> Result<(), Error> {
        let changed: Option<BTreeSet<Resource>> =
            notifications.and_then(|all| all.iter().map(|data| decode_change(data)).collect());
        let Some(changed) = changed else { return self.load(client).await };

        for resource in &changed {
            info!("Processing Acl change notification for {resource}");
        }
        self.reload(client, changed).await
    }

    pub async fn retry_unreadable(&self, client: &ZkClient) -> Result<(), Error> {
        let unreadable = self.authorizer().unreadable.clone();
        if unreadable.iter().any(|resource| resource.name.is_empty()) {
            return self.load(client).await;
        }
        self.reload(client, unreadable).await
    }

    /// Reads all ACLs. A resource whose znode cannot be read still lists its former ones.
    pub async fn load(&self, client: &ZkClient) -> Result<(), Error> {
        let _order = self.order.write().await;
        let found = acls::read_all(client).await?;
        let former = self.authorizer.load_full();
        let mut acls = Acls::default();
        let known = found.iter().filter(|(_, entries)| entries.is_none());
        for (resource, _) in known {
            acls.set(resource, former.acls.get(resource).to_vec());
        }

        let base = Authorizer { acls, unreadable: BTreeSet::new(), ..Authorizer::clone(&former) };
        self.store_acls(&base, found);
        Ok(())
    }

    async fn reload(&self, client: &ZkClient, changed: BTreeSet<Resource>) -> Result<(), Error> {
        if !changed.is_empty() {
            let _order = self.order.write().await;
            let found = acls::read_each(client, changed.into_iter().collect()).await?;
            self.store_acls(&self.authorizer(), found);
        }
        Ok(())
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

        let _storing = self.storing.lock();
        if *self.authorizer.load().acls.get(resource) != *entries {
            info!("Updated ACLs for {resource}");
        }
        let found = vec![(resource.clone(), Some(entries))];
        self.store_acls(&self.authorizer(), found);
        Ok(())
    }

    /// Puts `base` in force with the ACLs that were `found`.
    fn store_acls(&self, base: &Authorizer, found: Vec<Found>) {
        let former = self.authorizer.load();
        warn_of_unmatched(&former.acls, &found);

        let mut next = Authorizer { generation: former.generation + 1, ..base.clone() };
        for (resource, entries) in found {
            if let Some(entries) = entries {
                next.acls.set(&resource, entries);
                next.unreadable.remove(&resource);
            } else {
                next.unreadable.insert(resource);
            }
        }

        for resource in next.unreadable.difference(&former.unreadable) {
            let why = AclError::Unreadable(acls_path(resource));
            error!("{why}. Until then its resources admit only super users");
        }
        self.authorizer.store(Arc::new(next));
    }
}

/// Logs one line for all new entries that apply to no client.
fn warn_of_unmatched(former: &Acls, found: &[Found]) {
    let mut warnings = found.iter().flat_map(|(resource, entries)| {
        // entries from ZooKeeper are sorted
        let added = former.find_new(resource, entries.as_deref().unwrap_or_default());
        added.filter_map(move |entry| Some((resource, acl_warning(entry)?)))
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
