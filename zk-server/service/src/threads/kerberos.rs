//! Checks the Kerberos tickets of clients outside the core's lock: the library reads the keytab and writes its replay
//! cache.
//!
//! The later steps of that login only compute. They run in the core, so a request after the last token has the identity.

use std::sync::Arc;

use proto_security::kerberos::{KerberosError, ServerExchange};
use tokio::sync::mpsc;

use super::core::Core;
use crate::config::{Config, PeerLogin};
use crate::core::io::{Input, Ticket};

/// Tickets that wait for their check. The connection of a further one is closed, and its client connects again.
const MAX_WAITING_TICKETS: usize = 1024;

/// Checks the library and all keytabs that the configuration names.
pub fn check_keytabs(config: &Config) -> Result<(), KerberosError> {
    let quorum = config.quorum_auth.as_deref();
    let learner = match quorum.and_then(|auth| auth.login.as_ref()) {
        Some(PeerLogin::Kerberos { account, .. }) => Some(account),
        _ => None,
    };
    let clients = config.access.logins.kerberos.as_ref();
    let accounts = [
        clients.map(|kerberos| &kerberos.account),
        quorum.and_then(|auth| auth.kerberos.as_ref()),
        learner,
    ];
    accounts.into_iter().flatten().try_for_each(|account| account.check())
}

/// Starts the task that answers `Output::CheckTicket`, if clients log in with Kerberos.
pub(crate) fn start(config: &Config, core: &Arc<Core>) {
    let Some(kerberos) = &config.access.logins.kerberos else {
        return;
    };

    let (sender, mut tickets) = mpsc::channel(MAX_WAITING_TICKETS);
    core.send_tickets_to(sender);
    let account = kerberos.account.clone();
    let core = Arc::downgrade(core);
    tokio::spawn(async move {
        while let Some(Ticket { conn, xid, token }) = tickets.recv().await {
            let result = Box::new(ServerExchange::begin(account.clone(), token).await);
            let Some(core) = core.upgrade() else { return };
            core.feed_input(Input::TicketChecked { conn, xid, result });
        }
    });
}
