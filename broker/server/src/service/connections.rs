//! Connections to other brokers for what transactions and metrics need of them: one for each, made when it is first used.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use broker_common::ids::BrokerId;
use proto_client::kafka_client::{CallError, Connection, Options};

use super::Broker;
use crate::controller::Timeouts;
use crate::replication::fetcher::Peers;

/// Silence of a machine that ends its connection. Callers give up before a request times out, so without this limit a
/// connection to a machine's former address would stay in use.
const RECONNECT_AFTER_SILENCE: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreachable {
    #[error("its address is not known")]
    NoAddress,
    #[error(transparent)]
    Call(#[from] CallError),
}

pub(crate) struct Connections {
    /// the end of the client id that the other brokers see
    purpose: &'static str,
    open: Mutex<HashMap<i32, Connection>>,
}

impl Default for Connections {
    fn default() -> Self {
        Self::new("transactions")
    }
}

impl Connections {
    pub(crate) fn new(purpose: &'static str) -> Self {
        let open = Mutex::default();
        Self { purpose, open }
    }

    pub(crate) async fn get_or_connect(
        &self,
        broker: &Broker,
        id: i32,
    ) -> Result<Connection, Unreachable> {
        if let Some(known) = self.lock().get(&id).filter(|known| !known.is_closed()) {
            return Ok(known.clone());
        }

        let (host, port) = broker.address_of(BrokerId(id)).ok_or(Unreachable::NoAddress)?;
        let config = broker.config();
        let timeouts = Timeouts::from_config(&config);
        let client_id = format!("broker-{}-{}", broker.id, self.purpose);
        let options = Options {
            client_id: client_id.as_str().into(),
            connect_timeout: timeouts.connect,
            request_timeout: timeouts.answer,
            silence: Some(RECONNECT_AFTER_SILENCE),
            security: config.peer_security.clone(),
            ..Options::default()
        };
        let new = Connection::connect(&host, port, options).await?;
        self.lock().insert(id, new.clone());
        Ok(new)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<i32, Connection>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
