//! A client's tickets. A process has one owner for each principal and its keytab or cache, however many JAAS sections name them.
//!
//! Each process gets its own tickets for servers, as in Java. One from the user's cache may be outdated, and would be shown until
//! the next `kinit`. So it is used only while no KDC answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proto_runtime::process::java_options::read_file;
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
static OWNERS: Mutex<BTreeMap<Origin, Arc<Owner<Origin>>>> = Mutex::new(BTreeMap::new());

/// The source of a ticket-granting ticket.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Keytab(Keytab),
    Cache(UserCache),
}

/// A cache that `kinit` fills. The library has a default for each part that is missing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UserCache {
    pub(super) principal: Option<String>,
    pub(super) name: Option<String>,
}

/// A principal, with its realm if one is known, and the file with its keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Keytab {
    principal: String,
    path: String,
}

/// A ticket-granting ticket, and the tickets for servers that were obtained with it.
pub(super) struct Tickets {
    origin: Origin,
    cache: MemoryCache,
    servers: Mutex<BTreeSet<String>>,
}

fn find_owner(origin: Origin) -> Arc<Owner<Origin>> {
    let mut owners = OWNERS.lock().unwrap_or_else(PoisonError::into_inner);
    let create = |origin: &Origin| Arc::new(Owner::new(origin.clone(), Policy::FOR_TICKETS));
    owners.entry(origin).or_insert_with_key(create).clone()
}

/// Takes the tickets that follow from a cache, if it has a valid ticket-granting ticket.
pub(super) fn take_for_cache(cache: UserCache) -> Option<Lease<Origin>> {
    find_owner(Origin::Cache(cache)).take_blocking().ok()
}

/// Takes the tickets of a principal. Waits for a KDC only if no valid ones are there.
pub(super) fn take_for_keytab(principal: &str, path: &str) -> Result<Lease<Origin>, KerberosError> {
    let realm = if principal.contains('@') { None } else { gss::realm(None) };
    let realm = realm.map_or_else(String::new, |realm| format!("@{realm}"));
    let keytab = Keytab { principal: format!("{principal}{realm}"), path: path.to_owned() };

    find_owner(Origin::Keytab(keytab)).take_blocking().map_err(|missing| {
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
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the cache has a ticket for this server. The user's cache gets one too, while the KDC is known to answer.
    pub(super) fn record_server(&self, server: &str) {
        let mut servers = self.servers();
        let is_new = servers.len() < MAX_KNOWN_SERVERS && servers.insert(server.to_owned());
        drop(servers);

        if let (true, Origin::Cache(cache)) = (is_new, &self.origin) {
            // Only a later process misses this ticket, and only during an outage.
            let _ = cache.credential().and_then(|credential| request_for(server, &credential));
        }
    }

    /// Gets tickets for the servers of `previous`, so that a later outage of the KDC does not stop logins there. Fails if
    /// the KDC is silent.
    fn inherit_servers(
        &self,
        previous: &Self,
        credential: &Credential,
    ) -> Result<(), KerberosError> {
        let servers = previous.servers().clone();
        for server in servers {
            match request_for(&server, credential) {
                Ok(()) => self.record_server(&server),
                Err(error) if error.is_transient() => return Err(error),
                // The next login at that server reports the error.
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Has the library put a ticket for this server into the credential's cache, unless one is there.
fn request_for(server: &str, credential: &Credential) -> Result<(), KerberosError> {
    Context::new().initiate(credential, &Name::new(server)?, &[]).map(drop)
}

impl UserCache {
    pub(super) fn credential(&self) -> Result<Credential, KerberosError> {
        let store = self.name.as_ref().map(|name| (c"ccache", name.clone()));
        Credential::acquire(self.principal.as_deref(), Usage::Client, store.as_slice())
            .map_err(|error| KerberosError::EmptyCache { cause: error.into() })
    }
}

impl Origin {
    fn request_tickets(
        &self,
        previous: Option<&Tickets>,
    ) -> Result<Issued<Arc<Tickets>>, KerberosError> {
        let cache = match self {
            Self::Keytab(Keytab { principal, path }) => {
                OwnKeys::read(path, principal)?.request_ticket()?
            }
            Self::Cache(cache) => MemoryCache::with_granting_tickets_of(&cache.credential()?)?,
        };
        let tickets = Tickets { origin: self.clone(), cache, servers: Mutex::default() };
        let credential = tickets.credential()?;

        let inherited = previous.map(|previous| tickets.inherit_servers(previous, &credential));
        // A copy is no sign that the KDC answers, and the former tickets for servers may still be valid.
        if let (Self::Cache(_), Some(Err(error))) = (self, inherited) {
            return Err(error);
        }

        // The library counts whole seconds, and the last one has begun.
        let lifetime = credential.lifetime()?.saturating_sub(Duration::from_secs(1));
        let refresh_after = lifetime.mul_f64(REFRESH_SHARE + REFRESH_JITTER * random_share());
        Ok(Issued { value: Arc::new(tickets), lifetime, refresh_after })
    }
}

impl Source for Origin {
    type Value = Arc<Tickets>;
    type Error = KerberosError;

    const AFTER_REFUSAL: &'static str = "to keep the account from being locked, this key is tried again only when the \
        keytab changes, after 30 minutes, or after a restart";

    fn name(&self) -> Option<String> {
        match self {
            Self::Keytab(Keytab { principal, path }) => {
                Some(format!("a ticket of {principal} with the keytab {path}"))
            }
            // An empty cache is usual next to a keytab. Without one, each login names the cause.
            Self::Cache(_) => None,
        }
    }

    fn hash_secret(&self) -> SecretHash {
        match self {
            Self::Keytab(keytab) => {
                Sha256::digest(read_file(&keytab.path).unwrap_or_default()).into()
            }
            Self::Cache(_) => SecretHash::default(),
        }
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
