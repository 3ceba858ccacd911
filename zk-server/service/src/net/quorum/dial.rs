//! Connecting to a server's quorum port (Java: `Learner.connectToLeader`, `LeaderConnector`): all addresses are tried
//! at once, and the first that answers is taken.

use std::sync::Arc;
use std::time::Duration;

use proto::quorum::Address;
use proto_security::tls::Duplex;
use tokio::task::JoinSet;

use crate::net::dial;
use crate::net::peer_tls::PeerTls;

/// Connects; the error lists what was tried.
pub(super) async fn connect(
    addresses: Vec<(String, u16)>,
    connect_timeout: Duration,
    tls: Option<Arc<PeerTls>>,
) -> Result<Duplex, String> {
    let mut tries = JoinSet::new();
    for (host, port) in addresses {
        let address = Address { host, port };
        let tls = tls.clone();
        tries.spawn(async move { dial::connect(&address, connect_timeout, tls.as_deref()).await });
    }

    let mut failed = Vec::new();
    while let Some(tried) = tries.join_next().await {
        match tried {
            Ok(Ok((stream, _))) => return Ok(stream),
            Ok(Err(why)) => failed.push(why.reason),
            Err(error) => failed.push(error.to_string()),
        }
    }

    if failed.is_empty() {
        failed.push("the configuration has no address for this server".to_owned());
    }
    Err(failed.join("; "))
}
