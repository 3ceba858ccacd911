//! A ticket cache that `kinit` fills. The library also stores the tickets for servers there, where they outlast this process.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::collections::BTreeMap;
use std::time::Instant;

use proto_runtime::sync::Mutex;
use tracing::debug;

use super::KerberosError;
use super::gss::{Credential, Usage};
use super::krb5::remove_ticket;
use crate::credential::PEER_REFUSAL_INTERVAL;

/// The tickets that were removed within the last interval, by cache and server.
static REMOVALS: Mutex<BTreeMap<(UserCache, String), Instant>> = Mutex::new(BTreeMap::new());

/// The library has a default for each part that is missing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UserCache {
    pub(super) principal: Option<String>,
    pub(super) name: Option<String>,
}

impl UserCache {
    pub(super) fn credential(&self) -> Result<Credential, KerberosError> {
        let store = self.name.as_ref().map(|name| (c"ccache", name.clone()));
        Credential::acquire(self.principal.as_deref(), Usage::Client, store.as_slice())
            .map_err(|error| KerberosError::EmptyCache { cause: error.into() })
    }

    /// Removes the ticket that a server has refused, so that the next login gets a new one. It asks no KDC.
    pub(super) fn report_refusal(&self, server: &str) {
        let mut removals = REMOVALS.lock();
        removals.retain(|_, removed| removed.elapsed() < PEER_REFUSAL_INTERVAL);
        let key = (self.clone(), server.to_owned());
        if removals.contains_key(&key) {
            return;
        }
        removals.insert(key, Instant::now());
        drop(removals);

        if let Err(error) = remove_ticket(self.name.as_deref(), self.principal.as_deref(), server) {
            debug!("the refused ticket for {server} stays in its cache: {error}");
        }
    }
}
