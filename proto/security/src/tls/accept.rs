//! Handshakes with clients: the certificate of a server and whom it lets in. The arithmetic is done by a thread of
//! its own, so that a crowd of new clients does not hold up those that are served.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::net::complaints::Complaints;
use rustls::pki_types::CertificateDer;
use rustls::{
    AlertDescription, CertificateError, Error, OtherError, PeerIncompatible, ServerConfig,
};
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, mpsc, oneshot};

use super::certificate::Summary;
use super::error::TlsError;
use super::pkix::Usage;
use super::records::{Progress, Records};
use super::reload::Live;
use super::settings::Settings;
use super::verify::Untrusted;

/// Handshakes that may be under way. A further client replaces one that has stalled, or is closed and comes again.
const MAX_HANDSHAKES: usize = 2000;
/// A handshake has stalled when its client has sent nothing for this time.
const STALLED_AFTER: Duration = Duration::from_secs(1);
/// Time that a client waits for the place of a stalled handshake.
const PLACE_WAIT: Duration = Duration::from_millis(100);
/// A handshake that takes longer is given up, however busy this server is.
const MAX_DURATION: Duration = Duration::from_secs(30);
/// Bytes read by one call.
const READ: usize = 4 << 10;
/// The first byte of each TLS connection.
const HANDSHAKE: u8 = 0x16;

/// A server's side: makes connections of sockets, with the certificates as they are now.
#[derive(Debug)]
pub struct Acceptor {
    live: Arc<Live<ServerConfig>>,
    arithmetic: mpsc::Sender<Job>,
    places: Semaphore,
    /// handshakes that may be under way
    limit: usize,
    /// asks a stalled handshake for its place; `None` with a configured limit, which closes new clients as in Java
    place_wanted: Option<Notify>,
    silence: Duration,
    complaints: Complaints,
}

/// A client whose handshake is done.
#[derive(Debug)]
pub struct Accepted {
    pub records: Box<Records>,
    /// what it has sent behind the handshake
    pub first_bytes: Vec<u8>,
    /// The subject of its certificate, as Java prints it. None where it has shown none.
    pub subject: Option<String>,
}

impl Accepted {
    /// The client's own certificate, if it has shown one.
    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.records.peer_certificates().first()
    }
}

/// Reason for which a client is turned away. Each text continues a sentence that begins with its address.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Port scanners and health checks do this, so it is not logged.
    #[error("it hung up before it sent anything")]
    Silent,
    #[error("too many TLS handshakes are under way")]
    Crowded,
    #[error(transparent)]
    Failed(#[from] HandshakeError),
}

const USE_TLS: &str = "to a port for TLS: turn TLS on in the client, or use the other port";

/// Failure of a client's handshake.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error("it sent plain text {USE_TLS}")]
    PlainText,
    #[error("it sent an HTTP request {USE_TLS}")]
    Http,
    #[error("its handshake took longer than {} s", MAX_DURATION.as_secs())]
    TooSlow,
    #[error("it sent nothing for {0:?} during its handshake")]
    Stalled(Duration),
    #[error("it reads nothing")]
    NotReading,
    #[error("it ended its handshake")]
    Ended,
    #[error("it hung up during its handshake: it may not trust this server's certificate")]
    HungUp,
    #[error("its connection broke: {0}")]
    Broken(io::Error),
    #[error("this server is stopping")]
    Stopping,
    #[error("it showed no certificate: give it a key store, or do not require one here")]
    NoCertificate,
    #[error(transparent)]
    Untrusted(Untrusted),
    #[error("its certificate was refused: {}", .0.0)]
    Certificate(OtherError),
    #[error(
        "it refused this server's certificate {} ({alert:?}): its log has the reason, such as an issuer that its trust \
         store lacks, or another name for this server",
        describe_certificates(.own)
    )]
    OwnCertificate { own: Vec<Summary>, alert: AlertDescription },
    #[error("it offers no protocol that is served here, which is {served}")]
    NoProtocol { served: &'static str },
    #[error("it offers no cipher suite that is served here")]
    NoCipherSuite,
    #[error("it offers no cipher suite that is served here with this server's kind of key")]
    NoCipherSuiteForKey,
    #[error("its handshake failed: {0}")]
    Protocol(Error),
}

struct Job {
    records: Box<Records>,
    received: Vec<u8>,
    done: oneshot::Sender<Done>,
}

struct Done {
    records: Box<Records>,
    plain: Vec<u8>,
    out: Vec<u8>,
    progress: Result<Progress, Error>,
}

impl Acceptor {
    /// Reads the stores. `name` begins log lines. A client may be silent for up to `silence` during its handshake. Up to
    /// `limit` handshakes may be in progress, if a limit is given.
    pub fn new(
        name: impl Into<String>,
        settings: Settings,
        silence: Duration,
        limit: Option<usize>,
    ) -> Result<Self, TlsError> {
        let place_wanted = limit.is_none().then(Notify::new);
        let limit = limit.unwrap_or(MAX_HANDSHAKES).min(MAX_HANDSHAKES);
        let live = Live::new(name, settings, Settings::server_config)?;
        let (arithmetic, jobs) = mpsc::channel(MAX_HANDSHAKES);
        std::thread::Builder::new()
            .name("tls".to_owned())
            .spawn(|| run_handshake_jobs(jobs))
            .map_err(TlsError::Thread)?;
        Ok(Self {
            live: Arc::new(live),
            arithmetic,
            places: Semaphore::new(limit),
            limit,
            place_wanted,
            silence,
            complaints: Complaints::default(),
        })
    }

    /// The settings and certificates. [`Live::spawn_reloader`] keeps them up to date.
    pub fn live(&self) -> &Arc<Live<ServerConfig>> {
        &self.live
    }

    /// Does the handshake on a socket from which nothing was read yet.
    pub async fn accept(&self, stream: &TcpStream) -> Result<Accepted, Refusal> {
        let _place = self.acquire_permit().await.ok_or(Refusal::Crowded)?;
        match tokio::time::timeout(MAX_DURATION, self.handshake(stream)).await {
            Ok(accepted) => accepted,
            Err(_) => Err(HandshakeError::TooSlow.into()),
        }
    }

    async fn acquire_permit(&self) -> Option<SemaphorePermit<'_>> {
        if let Ok(place) = self.places.try_acquire() {
            return Some(place);
        }
        self.place_wanted.as_ref()?.notify_one();
        let place = tokio::time::timeout(PLACE_WAIT, self.places.acquire()).await;
        place.ok()?.ok()
    }

    /// Returns when the calling handshake has stalled, and another client needs its place.
    async fn wait_for_eviction(&self) {
        let Some(wanted) = &self.place_wanted else {
            return std::future::pending().await;
        };
        tokio::time::sleep(STALLED_AFTER).await;
        loop {
            wanted.notified().await;
            // a notification may be left from an earlier crowd
            if self.places.available_permits() == 0 {
                return;
            }
        }
    }

    async fn handshake(&self, stream: &TcpStream) -> Result<Accepted, Refusal> {
        let broken = |error| self.classify_error(error);
        let mut records = Box::new(Records::new(self.live.config()).map_err(broken)?);
        let mut is_first = true;
        loop {
            let received = tokio::select! {
                biased;
                received = self.read(stream, is_first) => received?,
                () = self.wait_for_eviction() => return Err(Refusal::Crowded),
            };
            if is_first && received[0] != HANDSHAKE {
                return Err(classify_plain_text(&received).into());
            }
            is_first = false;
            let (done, result) = oneshot::channel();
            let job = Job { records, received, done };

            self.arithmetic.send(job).await.map_err(|_| HandshakeError::Stopping)?;
            let result = result.await.map_err(|_| HandshakeError::Stopping)?;
            let sent = self.write(stream, &result.out).await;
            match result.progress.map_err(broken)? {
                Progress::Handshake => {}
                Progress::Closed => return Err(HandshakeError::Ended.into()),
                Progress::Open => {
                    sent?;
                    let certificates = result.records.peer_certificates();
                    let revocation = self.live.check_revocation(certificates, Usage::Client);
                    revocation.await.map_err(broken)?;
                    let subject = certificates.first().and_then(|own| self.live.record_client(own));
                    return Ok(Accepted {
                        records: result.records,
                        first_bytes: result.plain,
                        subject,
                    });
                }
            }
            sent?;
            records = result.records;
        }
    }

    async fn read(&self, stream: &TcpStream, is_first: bool) -> Result<Vec<u8>, Refusal> {
        let read = async {
            loop {
                stream.readable().await?;
                let mut bytes = vec![0; READ];
                match stream.try_read(&mut bytes) {
                    Ok(count) => {
                        bytes.truncate(count);
                        return Ok(bytes);
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        };

        match tokio::time::timeout(self.silence, read).await {
            Ok(Ok(bytes)) if !bytes.is_empty() => Ok(bytes),
            Ok(_) if is_first => Err(Refusal::Silent),
            Ok(Ok(_)) => Err(HandshakeError::HungUp.into()),
            Ok(Err(error)) => Err(HandshakeError::Broken(error).into()),
            Err(_) => Err(HandshakeError::Stalled(self.silence).into()),
        }
    }

    async fn write(&self, stream: &TcpStream, mut bytes: &[u8]) -> Result<(), HandshakeError> {
        let write = async {
            while !bytes.is_empty() {
                stream.writable().await?;
                match stream.try_write(bytes) {
                    Ok(count) => bytes = &bytes[count..],
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
            io::Result::Ok(())
        };
        match tokio::time::timeout(self.silence, write).await {
            Ok(written) => written.map_err(HandshakeError::Broken),
            Err(_) => Err(HandshakeError::NotReading),
        }
    }

    /// Whether a refusal of this client is to be logged: each reason once a minute for an address.
    pub fn may_complain(&self, client: SocketAddr, why: &str) -> bool {
        self.complaints.may_complain(client.ip(), why)
    }

    /// Finds the cause behind an error of rustls.
    fn classify_error(&self, error: Error) -> HandshakeError {
        if let Some(untrusted) = Untrusted::find_in(&error) {
            return HandshakeError::Untrusted(untrusted);
        }

        let settings = self.live.settings();
        match error {
            Error::InvalidCertificate(CertificateError::Other(other)) => {
                HandshakeError::Certificate(other)
            }
            Error::NoCertificatesPresented => HandshakeError::NoCertificate,
            Error::AlertReceived(
                alert @ (AlertDescription::UnknownCA
                | AlertDescription::BadCertificate
                | AlertDescription::CertificateUnknown
                | AlertDescription::CertificateExpired),
            ) => HandshakeError::OwnCertificate { own: self.live.certificates(), alert },
            Error::PeerIncompatible(
                PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
                | PeerIncompatible::Tls12NotOffered
                | PeerIncompatible::Tls12NotOfferedOrEnabled
                | PeerIncompatible::Tls13RequiredForQuic
                | PeerIncompatible::SupportedVersionsExtensionRequired,
            ) => {
                let served = match (settings.tls12, settings.tls13) {
                    (true, true) => "TLSv1.2 and TLSv1.3",
                    (true, false) => "TLSv1.2 only",
                    _ => "TLSv1.3 only",
                };
                HandshakeError::NoProtocol { served }
            }
            Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
                HandshakeError::NoCipherSuite
            }
            // What rustls says where no key of this server fits the client's cipher suites.
            Error::General(why) if why.contains("no server certificate chain resolved") => {
                HandshakeError::NoCipherSuiteForKey
            }
            error => HandshakeError::Protocol(error),
        }
    }

    /// Handshakes that are under way.
    pub fn pending_handshakes(&self) -> usize {
        self.limit - self.places.available_permits()
    }
}

fn describe_certificates(all: &[Summary]) -> String {
    let describe = |own: &Summary| {
        if own.names.is_empty() {
            own.subject.clone()
        } else {
            format!("{} for {}", own.subject, own.names.join(", "))
        }
    };
    all.iter().map(describe).collect::<Vec<_>>().join(" or ")
}

/// Ends the stream of a client that was turned away, without a reset that could overtake the reason.
pub async fn finish(stream: &TcpStream) {
    let _ = socket2::SockRef::from(stream).shutdown(std::net::Shutdown::Write);
    let drained = async {
        let mut bytes = [0; 256];
        while stream.readable().await.is_ok() {
            match stream.try_read(&mut bytes) {
                Ok(0) => return,
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return,
                _ => {}
            }
        }
    };
    let _ = tokio::time::timeout(Duration::from_millis(200), drained).await;
}

/// Whether a connection that begins with this byte speaks TLS.
pub fn is_tls(first: u8) -> bool {
    first == HANDSHAKE
}

fn classify_plain_text(received: &[u8]) -> HandshakeError {
    match received {
        [b'A'..=b'Z', b'A'..=b'Z', b'A'..=b'Z', b' ' | b'A'..=b'Z', ..] => HandshakeError::Http,
        _ => HandshakeError::PlainText,
    }
}

/// Does the arithmetic of all handshakes, one after the other.
fn run_handshake_jobs(mut jobs: mpsc::Receiver<Job>) {
    while let Some(job) = jobs.blocking_recv() {
        let Job { mut records, mut received, done } = job;
        // A client that has given up meanwhile needs no signature.
        if done.is_closed() {
            continue;
        }
        let mut plain = Vec::new();
        let mut out = Vec::new();
        let progress = records.receive(&mut received, &mut plain, &mut out);
        let _ = done.send(Done { records, plain, out, progress });
    }
}
