//! The driver of logins with SASL: reads a client's messages, and writes the answers. Mirrors
//! org.apache.kafka.common.network.SaslChannelBuilder and KafkaChannel.prepare.
//!
//! Java's clients do not try again after SASL_AUTHENTICATION_FAILED. A user that is unknown while ZooKeeper is away may be new,
//! so its connection is closed without an answer. The same holds for a token's key while the identity provider is unreachable.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use broker_common::config::{EndPoint, KafkaConfig, SaslSettings, SecurityError};
use broker_service::handlers::{Granted, Login, LoginError, Peer, Refusal, Step};
use broker_service::service::Broker;
use bytes::Bytes;
use proto::sasl::Mechanism;
use proto_runtime::net::complaints::Complaints;
use proto_security::SharedError;
use proto_security::tls::finish;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::buffers::ReadBuffer;
use super::frames::{self, FrameError, Next};
use super::tls::Tls;

/// Time that a client has for each message of its login.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes that one read makes room for at least.
const READ_BYTES: usize = 4 << 10;
/// Passwords are shorter. Few clients at a time may send longer messages.
const MAX_USUAL_BYTES: usize = 16 << 10;
static LONG_MESSAGES: Semaphore = Semaphore::const_new(64);

/// Logins of one listener.
#[derive(Debug)]
pub(super) struct Logins {
    listener: EndPoint,
    settings: Arc<SaslSettings>,
    max_message: usize,
    /// time before a refused client is answered
    delay: Duration,
    complaints: Complaints,
}

/// The socket of a client that logs in, with its TLS.
pub(super) struct Wire<'a> {
    pub(super) stream: &'a TcpStream,
    pub(super) tls: Option<&'a mut Tls>,
    /// received, and not taken yet
    pub(super) received: &'a mut ReadBuffer,
}

enum End {
    /// it hung up, as health checks do
    Gone(io::Error),
    Refused(Refusal),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Gone(error)
    }
}

fn refusal_end(why: LoginError) -> End {
    End::Refused(Refusal { answer: None, why })
}

impl Logins {
    /// Reads the listener's users.
    pub(super) fn new(config: &KafkaConfig, listener: &EndPoint) -> Result<Self, SecurityError> {
        let delay = config.connection_failed_authentication_delay_ms;
        Ok(Self {
            settings: Arc::new(config.read_sasl_settings(listener)?),
            listener: listener.clone(),
            max_message: usize::try_from(config.sasl_server_max_receive_size).unwrap_or(0),
            delay: Duration::from_millis(u64::try_from(delay).unwrap_or(0)),
            complaints: Complaints::default(),
        })
    }

    pub(super) fn settings(&self) -> &SaslSettings {
        &self.settings
    }

    /// A line for each setting that keeps all clients out, or lets all in.
    pub(super) fn warnings(&self) -> Vec<String> {
        let name = &self.listener.name;
        let has_plain = self.settings.mechanisms.contains(&Mechanism::Plain);
        let is_empty = has_plain && self.settings.users().next().is_none();
        let of_plain = is_empty.then(|| {
            let line = KafkaConfig::plain_users_line(name);
            format!("PLAIN has no users, and refuses all clients: write {line}")
        });
        let lines = of_plain.iter().chain(&self.settings.warnings);
        lines.map(|line| format!("listener {name}: {line}")).collect()
    }

    /// Runs a login, or with the mechanism of a session the next one. `None`: the client was turned away, and the log has
    /// the reason.
    pub(super) async fn accept(
        &self,
        wire: &mut Wire<'_>,
        peer: &Peer,
        broker: &Arc<Broker>,
        of_session: Option<Mechanism>,
    ) -> Option<Granted> {
        let previous = of_session.map(|mechanism| (mechanism, peer.principal.clone()));
        let mut login = Login::new(self.settings.clone(), previous);
        let stranger = Arc::new(peer.to_stranger());
        let refusal = match self.run_exchange(&mut login, wire, &stranger, broker).await {
            Ok(granted) => {
                let kind = login.auth_kind_name();
                let principal = &granted.identity.principal;
                debug!("{kind} of {}: {principal}", peer.address);
                return Some(granted);
            }
            Err(End::Gone(error)) => {
                debug!("connection of {} closed during its login: {error}", peer.address);
                login.pending_refusal()?
            }
            Err(End::Refused(refusal)) => refusal,
        };

        let name = &self.listener.name;
        let protocol = self.listener.protocol;
        let why = format!("{}: {}", login.describe_attempt(), refusal.why);
        let why = why.trim_start_matches(": ");
        if self.complaints.may_complain(peer.address.ip(), why) {
            warn!(
                "Failed {} with {} (listener {name}, security.protocol={protocol}): {why}",
                login.auth_kind_name(),
                peer.address
            );
        }

        sleep(self.delay).await;
        if let Some(answer) = refusal.answer {
            // a client that is gone needs no reason
            let _ = timeout(MESSAGE_TIMEOUT, wire.send(&answer)).await;
        }
        if let Some(tls) = &mut wire.tls {
            tls.close(wire.stream);
        }

        finish(wire.stream).await;
        None
    }

    async fn run_exchange(
        &self,
        login: &mut Login,
        wire: &mut Wire<'_>,
        stranger: &Arc<Peer>,
        broker: &Arc<Broker>,
    ) -> Result<Granted, End> {
        loop {
            let message = timeout(MESSAGE_TIMEOUT, wire.receive(self.max_message)).await;
            let message =
                message.map_err(|_| refusal_end(LoginError::Timeout(MESSAGE_TIMEOUT)))??;
            let step = login.receive(broker, stranger, message).await;
            let (answer, granted) = match step.map_err(End::Refused)? {
                Step::Continue(answer) => (answer, None),
                Step::Done(answer, granted) => (answer, Some(granted)),
            };
            if !answer.is_empty() {
                let sent = timeout(MESSAGE_TIMEOUT, wire.send(&answer)).await;
                sent.map_err(|_| refusal_end(LoginError::NotReading))??;
            }

            if let Some(granted) = granted {
                return Ok(granted);
            }
        }
    }
}

fn frame_refusal(error: FrameError, has_tls: bool) -> End {
    refusal_end(match error {
        FrameError::TooLarge { size, max } => LoginError::LongMessage { size, max },
        FrameError::Tls if !has_tls => LoginError::TlsHello,
        error => LoginError::Framing(SharedError::new(error)),
    })
}

impl Wire<'_> {
    /// Waits for a whole message, and returns it without its length.
    async fn receive(&mut self, max: usize) -> Result<Bytes, End> {
        let mut long = None;
        loop {
            let next = frames::peek_size(&self.received.bytes, max);
            if let Next::Request(size) =
                next.map_err(|error| frame_refusal(error, self.tls.is_some()))?
            {
                if frames::is_complete(&self.received.bytes, size) {
                    return Ok(frames::take_frame(&mut self.received.bytes, size));
                }
                if size > MAX_USUAL_BYTES && long.is_none() {
                    long = LONG_MESSAGES.acquire().await.ok();
                }
            }

            self.stream.readable().await?;
            // as much again as is here: memory follows what was sent
            self.received.make_room_to_read(READ_BYTES, self.received.bytes.len());
            let read = match &mut self.tls {
                Some(tls) => tls.read(self.stream, self.received),
                None => self.stream.try_read_buf(&mut self.received.bytes),
            };

            match read {
                Ok(0) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error.into()),
                _ => {}
            }
        }
    }

    async fn send(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            tls.encrypt(bytes)?;
            while !tls.flush(self.stream)? {
                self.stream.writable().await?;
            }
            return Ok(());
        }

        while !bytes.is_empty() {
            self.stream.writable().await?;
            match self.stream.try_write(bytes) {
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
