//! The SASL session of a connection, if it ends (KIP-368). Mirrors KafkaChannel.maybeBeginServerReauthentication and
//! serverAuthenticationSessionExpired.

use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_service::handlers::{Granted, Peer};
use broker_service::service::Broker;
use proto::kafka::ApiKey;
use proto::sasl::Mechanism;

use super::close_reason::CloseReason;
use super::login::{Logins, Wire};

/// A SaslHandshake within this time after the previous one gets ILLEGAL_SASL_STATE.
const MIN_HANDSHAKE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Session {
    logins: Arc<Logins>,
    mechanism: Mechanism,
    begun: Instant,
    lifetime: Duration,
    /// beginning of the last re-authentication
    handshake_at: Option<Instant>,
}

impl Session {
    /// Applies a login to its client. Returns `None` if the login does not end.
    pub(super) fn begin(logins: &Arc<Logins>, granted: &Granted, peer: &Peer) -> Option<Box<Self>> {
        peer.allow_token_requests(!granted.identity.is_delegated);
        Some(Box::new(Self {
            lifetime: granted.lifetime?,
            logins: logins.clone(),
            mechanism: granted.mechanism,
            begun: Instant::now(),
            handshake_at: None,
        }))
    }

    /// Checks the request at the start of `received` before it is begun. An expired session can still be renewed.
    pub(super) fn check_request(
        &mut self,
        received: &[u8],
        read_at: Instant,
    ) -> Result<(), CloseReason> {
        // behind the length
        let key = (ApiKey::SaslHandshake as i16).to_be_bytes();
        if received.get(4..6) == Some(&key[..])
            && self.handshake_at.is_none_or(|at| at.elapsed() >= MIN_HANDSHAKE_INTERVAL)
        {
            self.handshake_at = Some(Instant::now());
            return Err(CloseReason::Reauthenticates);
        }

        if read_at.saturating_duration_since(self.begun) < self.lifetime {
            Ok(())
        } else {
            Err(CloseReason::Expired)
        }
    }

    /// Runs the login that [`Self::check_request`] has found, and returns the next session.
    pub(super) async fn renew(
        &self,
        mut wire: Wire<'_>,
        peer: &Peer,
        broker: &Arc<Broker>,
    ) -> Result<Option<Box<Self>>, CloseReason> {
        let granted = self.logins.accept(&mut wire, peer, broker, Some(self.mechanism));
        let granted = granted.await.ok_or(CloseReason::Closed)?;
        let mut next = Self::begin(&self.logins, &granted, peer);
        if let Some(next) = &mut next {
            next.handshake_at = self.handshake_at;
        }
        Ok(next)
    }
}
