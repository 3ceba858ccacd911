//! A client's login with SASL: before its first other request, and again before its session ends (Java:
//! `SaslClientAuthenticator`, `LoginManager`).

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::java::jaas::LoginModule;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::{ApiKey, ErrorCode, Request, Str, frame};
use proto::sasl::scram::{self, ScramClient, ScramProof};
use proto::sasl::{Mechanism, SaslError, nonce, plain};
use proto_security::kerberos::{Account, ClientExchange, KerberosError, Service};
use proto_security::oauth::{InvalidKey, TokenSource};
use proto_security::tls::{Connector, Stream};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::connection::{Waiting, lock, read_frame};

/// Bytes of the largest answer that a broker may give during a login.
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// Share of a session after which the client logs in again.
const RENEWAL_SHARE: f64 = 0.85;
/// Brokers refuse a second re-authentication within this time.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

const SERVICE_NAME: &str = "sasl.kerberos.service.name";

/// The protection of connections: `security.protocol`.
#[derive(Debug, Clone, Default)]
pub struct Security {
    /// of SSL and SASL_SSL
    pub tls: Option<Arc<Connector>>,
    /// of SASL_PLAINTEXT and SASL_SSL
    pub login: Option<Arc<Login>>,
}

impl Security {
    /// Part of a sentence about a server that closes connections.
    pub(super) fn mismatch_hint(&self) -> &'static str {
        match (&self.tls, &self.login) {
            (None, None) => " (does it want TLS or a login?)",
            (Some(_), None) => " (does it want a login?)",
            _ => "",
        }
    }
}

/// A mechanism with the credential that it proves.
pub struct Login(Credential);

enum Credential {
    Plain(Password),
    Scram(scram::Mechanism, Password),
    Bearer(TokenSource),
    /// with the first part of the brokers' principals
    Kerberos(Account, String),
}

struct Password {
    user: String,
    password: String,
    /// user and password are a delegation token's id and HMAC
    is_token: bool,
}

/// A configuration without a usable login.
#[derive(Debug)]
pub enum LoginError {
    /// No login module has the options of [`Login::jaas_template`].
    NoUser,
    Invalid(InvalidLogin),
    /// A file or the library of Kerberos is missing.
    Unusable(KerberosError),
}

/// A value that gives no login. The text continues a sentence that begins with [`Self::key`].
#[derive(Debug, thiserror::Error)]
pub enum InvalidLogin {
    #[error("it differs from serviceName of the login module: remove one of them")]
    TwoServiceNames,
    #[error("GSSAPI needs the first part of the brokers' principals in it, like kafka")]
    NoServiceName,
    #[error("{}", .0.problem)]
    Oauth(InvalidKey),
}

impl InvalidLogin {
    /// The key that has the value.
    pub fn key(&self) -> &'static str {
        match self {
            Self::TwoServiceNames | Self::NoServiceName => SERVICE_NAME,
            Self::Oauth(invalid) => invalid.key,
        }
    }
}

/// Failure of a login on a connection. Callers get it inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
enum LoginFailure {
    #[error("this listener has no {}: set sasl.mechanism to one of {}", .wanted.name(), .served.join(", "))]
    Mechanism { wanted: Mechanism, served: Vec<Str> },
    #[error("this listener has no SASL: use its other port, or security.protocol=PLAINTEXT or SSL")]
    NoSasl,
    #[error("the broker refused the login: {0:?}")]
    Handshake(ErrorCode),
    /// `message` is the broker's.
    #[error("{}", .message.as_deref().unwrap_or("Authentication failed"))]
    Refused { message: Option<Str> },
    #[error("the broker refused the token, and its log has the reason: {}", String::from_utf8_lossy(.status))]
    Token { status: Bytes },
    #[error(transparent)]
    Scram(SaslError),
    #[error(transparent)]
    Kerberos(KerberosError),
    #[error("the broker closed the connection during the login: its log has the reason")]
    Closed,
    #[error("the system has no random numbers")]
    NoRandomness,
}

/// The kind `InvalidData` means that another try has the same result.
impl From<LoginFailure> for io::Error {
    fn from(failure: LoginFailure) -> Self {
        let kind = match &failure {
            LoginFailure::Closed => io::ErrorKind::ConnectionAborted,
            LoginFailure::NoRandomness => io::ErrorKind::Other,
            LoginFailure::Kerberos(error) if error.is_transient() => io::ErrorKind::Other,
            _ => io::ErrorKind::InvalidData,
        };
        Self::new(kind, failure)
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({self})")
    }
}

/// User and mechanism, without a secret.
impl fmt::Display for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(account) = self.kerberos_account() {
            let principal = account.principal();
            return write!(f, "{} (GSSAPI)", principal.unwrap_or("the owner of the ticket cache"));
        }

        let issuer = match &self.0 {
            Credential::Bearer(tokens) => tokens.issuer(),
            _ => None,
        };
        match (self.user(), issuer) {
            (Some(user), _) => f.write_str(user)?,
            (None, Some(issuer)) => write!(f, "that of the tokens from {issuer}")?,
            (None, None) => f.write_str("the owner of a delegation token")?,
        }
        write!(f, " ({})", self.mechanism().name())
    }
}

impl Password {
    fn from_module(module: &LoginModule) -> Option<Self> {
        let is_token = module.option("tokenauth");
        Some(Self {
            user: module.option("username")?.to_owned(),
            password: module.option("password")?.to_owned(),
            is_token: is_token.is_some_and(|word| word.eq_ignore_ascii_case("true")),
        })
    }
}

fn kerberos_credential(
    modules: &[LoginModule],
    service: Option<String>,
) -> Result<Credential, LoginError> {
    let module = modules.iter().find(|module| Account::is_module(module));
    let module = module.ok_or(LoginError::NoUser)?;
    let account = Account::for_client(module).map_err(|_| LoginError::NoUser)?;
    let service = match (service.as_deref(), module.option("serviceName")) {
        (Some(one), Some(other)) if one != other => {
            return Err(LoginError::Invalid(InvalidLogin::TwoServiceNames));
        }
        (Some(name), _) | (None, Some(name)) if !name.is_empty() => name.to_owned(),
        _ => return Err(LoginError::Invalid(InvalidLogin::NoServiceName)),
    };
    account.check().map_err(LoginError::Unusable)?;
    Ok(Credential::Kerberos(account, service))
}

impl Login {
    /// Takes the credential from the first login module that has one. `get` returns the client's `sasl.` keys.
    pub fn new(
        mechanism: Mechanism,
        modules: &[LoginModule],
        get: &mut dyn FnMut(&str) -> Option<String>,
    ) -> Result<Self, LoginError> {
        let password = modules.iter().find_map(Password::from_module);
        let credential = match mechanism {
            Mechanism::Plain => password.map(Credential::Plain),
            Mechanism::Scram(scram) => password.map(|password| Credential::Scram(scram, password)),
            Mechanism::OauthBearer => {
                let module = Self::oauth_module(modules).ok_or(LoginError::NoUser)?;
                let tokens = TokenSource::new(module, get);
                let tokens = tokens.map_err(|key| LoginError::Invalid(InvalidLogin::Oauth(key)))?;
                tokens.map(Credential::Bearer)
            }
            Mechanism::Gssapi => Some(kerberos_credential(modules, get(SERVICE_NAME))?),
        };
        credential.map(Self).ok_or(LoginError::NoUser)
    }

    /// Finds the login module of OAUTHBEARER.
    pub fn oauth_module(modules: &[LoginModule]) -> Option<&LoginModule> {
        let (class, _) = Self::jaas_template(Mechanism::OauthBearer);
        modules.iter().find(|module| module.class == class)
    }

    /// The class of a mechanism's login module, and the options that name a user.
    pub fn jaas_template(mechanism: Mechanism) -> (&'static str, &'static str) {
        const PASSWORD: &str = "username=\"NAME\" password=\"PASSWORD\"";

        match mechanism {
            Mechanism::Plain => {
                ("org.apache.kafka.common.security.plain.PlainLoginModule", PASSWORD)
            }
            Mechanism::Scram(_) => {
                ("org.apache.kafka.common.security.scram.ScramLoginModule", PASSWORD)
            }
            Mechanism::OauthBearer => (
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
                "unsecuredLoginStringClaim_sub=\"NAME\"",
            ),
            Mechanism::Gssapi => (
                "com.sun.security.auth.module.Krb5LoginModule",
                "useKeyTab=true keyTab=\"FILE\" principal=\"NAME\"",
            ),
        }
    }

    pub fn mechanism(&self) -> Mechanism {
        match &self.0 {
            Credential::Plain(_) => Mechanism::Plain,
            Credential::Scram(mechanism, _) => Mechanism::Scram(*mechanism),
            Credential::Bearer(_) => Mechanism::OauthBearer,
            Credential::Kerberos(..) => Mechanism::Gssapi,
        }
    }

    pub fn kerberos_account(&self) -> Option<&Account> {
        match &self.0 {
            Credential::Kerberos(account, _) => Some(account),
            _ => None,
        }
    }

    /// The user, if the configuration names it.
    pub fn user(&self) -> Option<&str> {
        match &self.0 {
            Credential::Bearer(tokens) => tokens.principal(),
            _ => self.user_and_password().map(|(user, _)| user),
        }
    }

    /// Returns `None` for tokens of any kind.
    pub fn user_and_password(&self) -> Option<(&str, &str)> {
        match &self.0 {
            Credential::Scram(_, own) if own.is_token => None,
            Credential::Plain(own) | Credential::Scram(_, own) => Some((&own.user, &own.password)),
            Credential::Bearer(_) | Credential::Kerberos(..) => None,
        }
    }

    /// Logs in, and returns the session if it ends. An error of the kind `InvalidData` is final: another try has the same
    /// result.
    pub(super) async fn run(
        self: &Arc<Self>,
        stream: &mut Stream,
        host: &str,
        client_id: &Str,
    ) -> io::Result<Option<Box<Session>>> {
        let mut exchange = Exchange::new(Channel::New(stream), client_id, Versions::default());
        exchange.ask_versions().await?;
        self.authenticate(&mut exchange, host).await?;
        Ok(exchange.renew_at.map(|renew_at| {
            Box::new(Session {
                login: self.clone(),
                host: host.to_owned(),
                client_id: client_id.clone(),
                versions: exchange.versions,
                renew_at: Some(renew_at),
                renewed_at: None,
            })
        }))
    }

    async fn authenticate(&self, exchange: &mut Exchange<'_>, host: &str) -> io::Result<()> {
        exchange.handshake(self.mechanism()).await?;
        match &self.0 {
            Credential::Plain(own) => {
                let message = plain::client_message(&own.user, &own.password);
                exchange.send(message).await.map(drop)
            }
            Credential::Scram(mechanism, own) => {
                let mut random = [0; 24];
                let filled = SystemRandom::new().fill(&mut random);
                filled.map_err(|_| LoginFailure::NoRandomness)?;
                let user = &own.user;
                let password = &own.password;
                let nonce = nonce(&random);
                let (client, first) =
                    ScramClient::new(*mechanism, user, password, own.is_token, &nonce);
                let answer = exchange.send(first).await?;
                let (proof, last) = compute_proof(client, answer).await?;
                let answer = exchange.send(last).await?;
                Ok(proof.check(&answer).map_err(LoginFailure::Scram)?)
            }
            Credential::Bearer(tokens) => {
                let (client, first) = tokens.begin_login().await?;
                let answer = exchange.send(first).await?;
                let Some(confirmation) = client.answer(&answer) else {
                    return Ok(());
                };
                // the answer to it repeats the refusal
                let _ = exchange.send(confirmation).await;
                Err(LoginFailure::Token { status: answer }.into())
            }
            Credential::Kerberos(account, name) => {
                let service = Service {
                    name: name.clone(),
                    host: Some(host.to_owned()),
                    address: host.parse::<IpAddr>().ok(),
                    realm: None,
                };
                exchange.send_ticket(account.clone(), service).await
            }
        }
    }
}

/// A login that the broker ends after a time (KIP-368).
pub(super) struct Session {
    login: Arc<Login>,
    /// of the broker
    host: String,
    client_id: Str,
    versions: Versions,
    /// `None`: the last login does not end
    renew_at: Option<Instant>,
    renewed_at: Option<Instant>,
}

impl Session {
    /// Whether the next request needs a new login first. An idle connection needs none: brokers accept a login after the
    /// end of a session too.
    pub(super) fn is_due(&self) -> bool {
        self.renew_at.is_some_and(|time| time <= Instant::now())
    }

    /// Logs in again. The answers arrive after those to the requests in `waiting`.
    pub(super) async fn renew(
        &mut self,
        writer: &mut (dyn AsyncWrite + Unpin + Send),
        waiting: &Waiting,
    ) -> io::Result<()> {
        if let Some(previous) = self.renewed_at {
            sleep_until(previous + MIN_RENEWAL_INTERVAL).await;
        }
        let channel = Channel::InUse(writer, waiting);
        let mut exchange = Exchange::new(channel, &self.client_id, self.versions);
        self.login.authenticate(&mut exchange, &self.host).await?;
        self.renew_at = exchange.renew_at;
        self.renewed_at = Some(Instant::now());
        Ok(())
    }
}

/// Thousands of hashes: other connections of this thread do not wait for them.
async fn compute_proof(client: ScramClient, answer: Bytes) -> io::Result<(ScramProof, Vec<u8>)> {
    let proving = tokio::task::spawn_blocking(move || client.prove(&answer));
    let proved: Result<_, SaslError> = proving.await.map_err(io::Error::other)?;
    Ok(proved.map_err(LoginFailure::Scram)?)
}

fn with_length(token: &[u8]) -> io::Result<Vec<u8>> {
    let size = i32::try_from(token.len()).map_err(io::Error::other)?;
    Ok([&size.to_be_bytes()[..], token].concat())
}

/// The connection of a login.
enum Channel<'a> {
    New(&'a mut Stream),
    /// The connection's reader delivers the answers.
    InUse(&'a mut (dyn AsyncWrite + Unpin + Send), &'a Waiting),
}

/// Versions of the two requests that the broker speaks.
#[derive(Clone, Copy, Default)]
struct Versions {
    /// After version 0, which brokers before 1.0 have, tokens are sent without a header.
    handshake: i16,
    /// Version 1 has the session's lifetime.
    authenticate: i16,
}

struct Exchange<'a> {
    channel: Channel<'a>,
    client_id: &'a Str,
    next_id: i32,
    versions: Versions,
    /// from the last answer
    renew_at: Option<Instant>,
}

impl<'a> Exchange<'a> {
    fn new(channel: Channel<'a>, client_id: &'a Str, versions: Versions) -> Self {
        Self { channel, client_id, next_id: 0, versions, renew_at: None }
    }

    async fn ask_versions(&mut self) -> io::Result<()> {
        let known = self.call(0, &ApiVersionsRequest::default()).await?;
        let version = |key: ApiKey| {
            let api = known.api_keys.iter().find(|api| api.api_key == key as i16);
            api.map_or(0, |api| api.max_version.clamp(0, 1))
        };
        self.versions = Versions {
            handshake: version(ApiKey::SaslHandshake),
            authenticate: version(ApiKey::SaslAuthenticate),
        };
        Ok(())
    }

    async fn handshake(&mut self, mechanism: Mechanism) -> io::Result<()> {
        let request = SaslHandshakeRequest {
            mechanism: Str::from_static(mechanism.name()),
            ..SaslHandshakeRequest::default()
        };
        let answer = self.call(self.versions.handshake, &request).await?;
        let failure = match answer.error_code {
            ErrorCode::NONE => return Ok(()),
            ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
                LoginFailure::Mechanism { wanted: mechanism, served: answer.mechanisms }
            }
            ErrorCode::ILLEGAL_SASL_STATE => LoginFailure::NoSasl,
            other => LoginFailure::Handshake(other),
        };
        Err(failure.into())
    }

    async fn send_ticket(&mut self, account: Account, service: Service) -> io::Result<()> {
        let begun = ClientExchange::begin(account, service).await;
        let mut client = begun.map_err(LoginFailure::Kerberos)?;
        let mut challenge = Bytes::new();
        while let Some(token) = client.step(&challenge).map_err(LoginFailure::Kerberos)? {
            // Without headers the last token gets no answer.
            let is_unanswered = client.is_complete() && self.versions.handshake == 0;
            if let (true, Channel::New(stream)) = (is_unanswered, &mut self.channel) {
                stream.write_all(&with_length(&token)?).await?;
                return stream.flush().await;
            }
            challenge = self.send(token).await?;
        }
        Ok(())
    }

    /// Sends a token, and returns the broker's.
    async fn send(&mut self, token: Vec<u8>) -> io::Result<Bytes> {
        if self.versions.handshake == 0 {
            return self.exchange(&with_length(&token)?).await;
        }

        let request = SaslAuthenticateRequest {
            auth_bytes: token.into(),
            ..SaslAuthenticateRequest::default()
        };
        let sent = Instant::now();
        let answer = self.call(self.versions.authenticate, &request).await?;
        if answer.error_code.is_some() {
            let message = answer.error_message;
            return Err(LoginFailure::Refused { message }.into());
        }

        let lifetime = u64::try_from(answer.session_lifetime_ms).ok().filter(|ms| *ms > 0);
        let usable = lifetime.map(|ms| Duration::from_millis(ms).mul_f64(RENEWAL_SHARE));
        self.renew_at = usable.and_then(|usable| sent.checked_add(usable));
        Ok(answer.auth_bytes)
    }

    async fn call<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        self.next_id += 1;
        let client_id = Some(self.client_id.clone());
        let frame = frame::encode_request(version, self.next_id, client_id, request);
        let frame = frame.map_err(io::Error::other)?.into_bytes();
        let answer = self.exchange(&frame.unwrap_or_default()).await?;
        let (_, answer) = frame::read_response::<R>(&answer, version).map_err(io::Error::other)?;
        Ok(answer)
    }

    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        let closed = || io::Error::from(LoginFailure::Closed);
        let stream = match &mut self.channel {
            Channel::New(stream) => stream,
            Channel::InUse(writer, waiting) => {
                let (sender, answer) = oneshot::channel();
                lock(waiting).push_back((self.next_id, sender));
                writer.write_all(frame).await?;
                writer.flush().await?;
                return answer.await.map_err(|_| closed());
            }
        };

        stream.write_all(frame).await?;
        stream.flush().await?;
        match read_frame(stream, MAX_ANSWER_BYTES).await {
            Ok(answer) => answer.ok_or_else(closed),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(closed()),
            Err(error) => Err(error),
        }
    }
}
