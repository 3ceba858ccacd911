//! The tickets that a client gets with a keytab. A process has one owner for each principal and keytab, however many JAAS
//! sections name them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::process::java_options::read_file;
use proto_runtime::sync::{Mutex, MutexGuard};
use sha2::{Digest, Sha256};

use super::KerberosError;
use super::gss::{self, Context, Credential, Name, Usage};
use super::krb5::{MemoryCache, OwnKeys};
use crate::SharedError;
use crate::credential::{Failure, Issued, Lease, Owner, Policy, SecretHash, Source, random_share};

/// Share of its lifetime after which a ticket is replaced, and the most that chance adds. Both are Java's.
const REFRESH_SHARE: f64 = 0.8;
const REFRESH_JITTER: f64 = 0.05;
/// Servers whose tickets a refresh gets in advance.
const MAX_KNOWN_SERVERS: usize = 256;

/// The owners live as long as the process, because they remember which keys a KDC has refused.
static OWNERS: Mutex<BTreeMap<Keytab, Arc<Owner<Keytab>>>> = Mutex::new(BTreeMap::new());

/// A principal, with its realm if one is known, and the file with its keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Keytab {
    principal: String,
    path: String,
}

/// A ticket-granting ticket, and the tickets for servers that were obtained with it.
pub(super) struct Tickets {
    cache: MemoryCache,
    servers: Mutex<BTreeSet<String>>,
}

fn find_owner(principal: &str, path: &str) -> Arc<Owner<Keytab>> {
    let realm = if principal.contains('@') { None } else { gss::realm(None) };
    let realm = realm.map_or_else(String::new, |realm| format!("@{realm}"));
    let keytab = Keytab { principal: format!("{principal}{realm}"), path: path.to_owned() };

    let mut owners = OWNERS.lock();
    let create = |keytab: &Keytab| Arc::new(Owner::new(keytab.clone(), Policy::FOR_TICKETS));
    owners.entry(keytab).or_insert_with_key(create).clone()
}

/// Returns whether a keytab has already given tickets that are still valid.
pub(super) fn are_valid(principal: &str, path: &str) -> bool {
    find_owner(principal, path).has_valid_credential()
}

/// Takes the tickets of a principal. Waits for a KDC only if no valid ones are there.
pub(super) fn take(principal: &str, path: &str) -> Result<Lease<Keytab>, KerberosError> {
    find_owner(principal, path).take_blocking().map_err(|missing| {
        let error = KerberosError::KeytabLogin {
            principal: principal.to_owned(),
            keytab: path.to_owned(),
            cause: missing.error.into(),
        };
        if missing.has_expired { KerberosError::Stale { cause: error.into() } } else { error }
    })
}

impl Tickets {
    /// Each login has a handle of its own, because the library locks a handle while it waits for a KDC.
    pub(super) fn credential(&self) -> Result<Credential, KerberosError> {
        Credential::acquire(None, Usage::Client, &[(c"ccache", self.cache.name().to_owned())])
    }

    fn servers(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.servers.lock()
    }

    /// Records that the cache has a ticket for this server.
    pub(super) fn record_server(&self, server: &str) {
        let mut servers = self.servers();
        if servers.len() < MAX_KNOWN_SERVERS {
            servers.insert(server.to_owned());
        }
    }

    /// Gets tickets for the servers of `previous`, so that a later outage of the KDC does not stop logins there.
    fn inherit_servers(&self, previous: &Self, credential: &Credential) {
        let servers = previous.servers().clone();
        for server in servers {
            let name = Name::new(&server);
            match name.and_then(|name| Context::new().initiate(credential, &name, &[])) {
                Ok(_) => self.record_server(&server),
                Err(error) if error.is_transient() => return,
                // The next login at that server reports the error.
                Err(_) => {}
            }
        }
    }
}

impl Keytab {
    fn request_tickets(
        &self,
        previous: Option<&Tickets>,
    ) -> Result<Issued<Arc<Tickets>>, KerberosError> {
        let cache = OwnKeys::read(&self.path, &self.principal)?.request_ticket()?;
        let tickets = Tickets { cache, servers: Mutex::default() };
        let credential = tickets.credential()?;
        if let Some(previous) = previous {
            tickets.inherit_servers(previous, &credential);
        }

        // The library counts whole seconds, and the last one has begun.
        let lifetime = credential.lifetime()?.saturating_sub(Duration::from_secs(1));
        let refresh_after = lifetime.mul_f64(REFRESH_SHARE);
        let jitter = lifetime.mul_f64(REFRESH_JITTER * random_share());
        Ok(Issued { value: Arc::new(tickets), lifetime, refresh_after, jitter })
    }
}

impl Source for Keytab {
    type Value = Arc<Tickets>;
    type Error = KerberosError;

    const AFTER_REFUSAL: &'static str = "to keep the account from being locked, this key is tried again only when the \
        keytab changes, after a restart, or after 30 minutes. A server that runs without its first ticket also tries it after 1 and 6 minutes";

    fn name(&self) -> String {
        format!("a ticket of {} with the keytab {}", self.principal, self.path)
    }

    fn hash_secret(&self) -> SecretHash {
        Sha256::digest(read_file(&self.path).unwrap_or_default()).into()
    }

    fn request(
        &self,
        previous: Option<Arc<Tickets>>,
    ) -> Result<Issued<Arc<Tickets>>, Failure<KerberosError>> {
        self.request_tickets(previous.as_deref()).map_err(|error| {
            if error.is_refusal_of_key() {
                Failure::Refused(error)
            } else {
                Failure::Unavailable(error)
            }
        })
    }

    fn thread_error(&self, error: SharedError) -> KerberosError {
        KerberosError::NoThread(error)
    }
}
