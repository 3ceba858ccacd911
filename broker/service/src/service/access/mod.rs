//! What decides who a client is, and what it may do.
//!
//! | file | what |
//! | --- | --- |
//! | `access_control` | the ACLs in force |
//! | `token_store` | the delegation tokens |
//! | `voters_guard` | the protection of a node whose file lacks the voters' authorizer |

mod access_control;
mod token_store;
mod voters_guard;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::config::KafkaConfig;
use broker_common::security::ScramUsers;
use proto::sasl::scram::{Mechanism, ScramCredential};
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_security::tls::Acceptor;

pub use self::access_control::AccessControl;
pub use self::token_store::{StoredToken, TokenStore};
use self::voters_guard::VotersGuard;

pub struct Access {
    /// `None`: all clients may do everything that `voters_guard` admits
    pub acls: Option<AccessControl>,
    pub voters_guard: VotersGuard,
    /// `None`: delegation tokens are off
    pub tokens: Option<TokenStore>,
    /// of `/config/users`
    scram_users: Mutex<ScramUsers>,
    /// of the listeners with TLS, by their names in lower case
    acceptors: Mutex<BTreeMap<String, Arc<Acceptor>>>,
}

impl Access {
    pub(super) fn new(config: &KafkaConfig) -> Self {
        Self {
            acls: config.access.as_ref().map(AccessControl::new),
            voters_guard: VotersGuard::default(),
            tokens: config.token_rules().map(TokenStore::new),
            scram_users: Mutex::default(),
            acceptors: Mutex::default(),
        }
    }

    pub fn add_acceptor(&self, listener: &str, acceptor: Arc<Acceptor>) {
        let mut acceptors = self.acceptors.lock();
        acceptors.insert(listener.to_lowercase(), acceptor);
    }

    /// Returns the TLS of a listener, whose name is in lower case.
    pub(crate) fn acceptor(&self, listener: &str) -> Option<Arc<Acceptor>> {
        self.acceptors.lock().get(listener).cloned()
    }

    pub fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.scram_users().get(user, mechanism).cloned()
    }

    /// SCRAM credentials as ZooKeeper had them last.
    pub fn scram_users(&self) -> MutexGuard<'_, ScramUsers> {
        self.scram_users.lock()
    }
}
