//! A client's login with SASL, before its first other request (Java: `SaslClientAuthenticator`, `LoginManager`).

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use proto::jaas::LoginModule;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::{ApiKey, ErrorCode, Request, Str, frame};
use proto::sasl::scram::{ScramClient, ScramProof};
use proto::sasl::{Mechanism, SaslError, nonce, plain};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::io::AsyncWriteExt;

use super::connection::read_frame;
use crate::tls::{Connector, Stream};

/// Bytes of the largest answer that a broker may give during a login.
const MAX_ANSWER_BYTES: usize = 1 << 20;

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
    pub(super) fn hint(&self) -> &'static str {
        match (&self.tls, &self.login) {
            (None, None) => " (does it want TLS or a login?)",
            (Some(_), None) => " (does it want a login?)",
            _ => "",
        }
    }
}

/// A user with a password, and the mechanism that proves it.
pub struct Login {
    mechanism: Mechanism,
    user: String,
    password: String,
    /// user and password are a delegation token's id and HMAC
    is_token: bool,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("mechanism", &self.mechanism)
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// The end of a login that gets no further by a second try.
fn refused(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

impl Login {
    /// Takes user and password from the first login module that has them. `None`: there is none.
    pub fn new(mechanism: Mechanism, modules: &[LoginModule]) -> Option<Self> {
        let login = |module: &LoginModule| {
            let is_token = module.option("tokenauth");
            Some(Self {
                mechanism,
                user: module.option("username")?.to_owned(),
                password: module.option("password")?.to_owned(),
                is_token: is_token.is_some_and(|word| word.eq_ignore_ascii_case("true")),
            })
        };
        modules.iter().find_map(login)
    }

    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    pub fn password(&self) -> &str {
        &self.password
    }

    /// Logs in. An error of the kind `InvalidData` is final: another try has the same result.
    pub(super) async fn run(&self, stream: &mut Stream, client_id: &Str) -> io::Result<()> {
        let mut exchange = Exchange {
            stream,
            client_id,
            next_id: 0,
            has_headers: false,
        };
        exchange.shake_hands(self.mechanism).await?;
        match self.mechanism {
            Mechanism::Plain => {
                let message = plain::client_message(&self.user, &self.password);
                exchange.send(message).await.map(drop)
            }
            Mechanism::Scram(mechanism) => {
                let mut random = [0; 24];
                let filled = SystemRandom::new().fill(&mut random);
                filled.map_err(|_| io::Error::other("the system has no random numbers"))?;
                let (user, password, nonce) = (&self.user, &self.password, nonce(&random));
                let (client, first) =
                    ScramClient::new(mechanism, user, password, self.is_token, &nonce);
                let answer = exchange.send(first).await?;
                let (proof, last) = prove(client, answer).await?;
                let answer = exchange.send(last).await?;
                proof.check(&answer).map_err(|why| refused(why.to_string()))
            }
        }
    }
}

/// Thousands of hashes: other connections of this thread do not wait for them.
async fn prove(client: ScramClient, answer: Bytes) -> io::Result<(ScramProof, Vec<u8>)> {
    let proving = tokio::task::spawn_blocking(move || client.prove(&answer));
    let proved: Result<_, SaslError> = proving.await.map_err(io::Error::other)?;
    proved.map_err(|why| refused(why.to_string()))
}

struct Exchange<'a> {
    stream: &'a mut Stream,
    client_id: &'a Str,
    next_id: i32,
    /// tokens are in requests of SaslAuthenticate; brokers before 1.0 take them alone
    has_headers: bool,
}

impl Exchange<'_> {
    async fn shake_hands(&mut self, mechanism: Mechanism) -> io::Result<()> {
        let known = self.call(0, &ApiVersionsRequest::default()).await?;
        let mut known = known.api_keys.iter();
        let handshake = known.find(|api| api.api_key == ApiKey::SaslHandshake as i16);
        let version = handshake.map_or(0, |api| api.max_version.clamp(0, 1));
        let request = SaslHandshakeRequest {
            mechanism: Str::from_static(mechanism.name()),
            ..SaslHandshakeRequest::default()
        };
        let answer = self.call(version, &request).await?;
        self.has_headers = version > 0;
        match answer.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNSUPPORTED_SASL_MECHANISM => Err(refused(format!(
                "this listener has no {}: set sasl.mechanism to one of {}",
                mechanism.name(),
                answer.mechanisms.join(", ")
            ))),
            ErrorCode::ILLEGAL_SASL_STATE => Err(refused(
                "this listener has no SASL: use its other port, or security.protocol=PLAINTEXT or SSL",
            )),
            other => Err(refused(format!("the broker refused the login: {other:?}"))),
        }
    }

    /// Sends a token, and returns the broker's.
    async fn send(&mut self, token: Vec<u8>) -> io::Result<Bytes> {
        if !self.has_headers {
            let size = i32::try_from(token.len()).map_err(io::Error::other)?;
            let frame = [&size.to_be_bytes()[..], &token].concat();
            return self.exchange(&frame).await;
        }
        let request = SaslAuthenticateRequest {
            auth_bytes: token.into(),
            ..SaslAuthenticateRequest::default()
        };
        let answer = self.call(0, &request).await?;
        if answer.error_code.is_some() {
            let why = answer.error_message.as_deref();
            return Err(refused(why.unwrap_or("Authentication failed")));
        }
        Ok(answer.auth_bytes)
    }

    async fn call<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        self.next_id += 1;
        let client_id = Some(self.client_id.clone());
        let frame = frame::request(version, self.next_id, client_id, request);
        let frame = frame.map_err(io::Error::other)?.into_bytes();
        let answer = self.exchange(&frame.unwrap_or_default()).await?;
        let (_, answer) = frame::read_response::<R>(&answer, version).map_err(io::Error::other)?;
        Ok(answer)
    }

    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        let closed = || {
            let why = "the broker closed the connection during the login: its log has the reason";
            io::Error::new(io::ErrorKind::ConnectionAborted, why)
        };
        self.stream.write_all(frame).await?;
        self.stream.flush().await?;
        match read_frame(&mut self.stream, MAX_ANSWER_BYTES).await {
            Ok(answer) => answer.ok_or_else(closed),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(closed()),
            Err(error) => Err(error),
        }
    }
}
