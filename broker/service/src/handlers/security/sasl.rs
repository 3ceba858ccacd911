//! The login of a client, before its first other request and for each later session. Mirrors SaslServerAuthenticator.
//! SaslHandshake and SaslAuthenticate on connections that need none, or have theirs, are refused as KafkaApis does it.

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::SaslSettings;
use broker_common::security::Principal;
use bytes::Bytes;
use proto::kafka::decode::Decoder;
use proto::kafka::header::RequestHeader;
use proto::kafka::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use proto::kafka::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use proto::kafka::{ApiKey, ErrorCode, Message, Request, Str, frame};
use proto::sasl::{Mechanism, SaslError};
use proto_runtime::process::clock::now_ms;
use proto_security::SharedError;

use super::login_error::{LoginError, quote_for_log};
use super::mechanisms::{Expected, Failure, Identity, Progress, Verifier};
use crate::handlers::{Call, Handled, Peer, dispatch};
use crate::service::Broker;

/// First byte of the first token of GSS-API (RFC 2743, 3.1).
const GSSAPI_TAG: u8 = 0x60;

pub(in crate::handlers) fn handshake(call: Call, _: SaslHandshakeRequest) -> Handled {
    call.answer_now(&SaslHandshakeResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        ..SaslHandshakeResponse::default()
    })
}

pub(in crate::handlers) fn authenticate(call: Call, _: SaslAuthenticateRequest) -> Handled {
    let why = "SaslAuthenticate request received after successful authentication";
    call.answer_now(&SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        error_message: Some(Str::from_static(why)),
        ..SaslAuthenticateResponse::default()
    })
}

/// One client's login: takes its messages, and returns the answers.
pub struct Login {
    settings: Arc<SaslSettings>,
    stage: Stage,
    /// tokens are in requests of SaslAuthenticate; without a header after a handshake of version 0
    has_headers: bool,
    mechanism: Option<Mechanism>,
    /// the claimed name, for the log
    user: Option<String>,
    /// of the session that this login renews
    previous: Option<(Mechanism, Principal)>,
}

/// The next message.
enum Stage {
    /// ApiVersions or SaslHandshake
    Start,
    Handshake,
    Token(Box<Expected>),
    Over,
}

/// Result of a message.
#[derive(Debug)]
pub enum Step {
    Continue(Bytes),
    Done(Bytes, Granted),
}

/// A successful login.
#[derive(Debug)]
pub struct Granted {
    pub mechanism: Mechanism,
    pub identity: Identity,
    /// `None`: the session does not end
    pub lifetime: Option<Duration>,
}

/// The end of a login without a principal.
#[derive(Debug)]
pub struct Refusal {
    /// Java's clients do not try again after it. Without one they do.
    pub answer: Option<Bytes>,
    /// for the log
    pub why: LoginError,
}

fn silent_refusal(why: LoginError) -> Refusal {
    Refusal { answer: None, why }
}

fn response<M: Message>(header: &RequestHeader, body: &M) -> Option<Bytes> {
    let key = header.api_key;
    let version = header.api_version;
    let id = header.correlation_id;
    frame::encode_response(key, version, id, body).ok()?.into_bytes()
}

fn read<R: Request>(header: &RequestHeader, body: &mut Decoder<'_>) -> Result<R, Refusal> {
    let key = header.api_key;
    let version = header.api_version;
    if !key.versions().contains(version) {
        return Err(silent_refusal(LoginError::Version { key, version }));
    }
    R::decode(body, version)
        .map_err(|error| silent_refusal(LoginError::MalformedRequest { key, version, error }))
}

impl Login {
    /// A login that renews a session must have the mechanism and the principal of the `previous` one.
    pub fn new(settings: Arc<SaslSettings>, previous: Option<(Mechanism, Principal)>) -> Self {
        Self {
            settings,
            stage: Stage::Start,
            previous,
            has_headers: false,
            mechanism: None,
            user: None,
        }
    }

    /// Mechanism and user, as far as they are known.
    pub fn describe_attempt(&self) -> String {
        let mechanism = self.mechanism.map_or("", Mechanism::name);
        match &self.user {
            Some(user) => format!("{mechanism} user {}", quote_for_log(user)),
            None => mechanism.to_owned(),
        }
    }

    /// `authentication` or `re-authentication`
    pub fn auth_kind_name(&self) -> &'static str {
        match self.previous {
            Some(_) => "re-authentication",
            None => "authentication",
        }
    }

    /// The reason of a refusal that the client has not confirmed yet.
    pub fn pending_refusal(&self) -> Option<Refusal> {
        let Stage::Token(expected) = &self.stage else {
            return None;
        };
        match &**expected {
            Expected::Confirmation(refusal) => {
                Some(silent_refusal(LoginError::Bearer(refusal.clone())))
            }
            _ => None,
        }
    }

    /// Takes the next message, without its length.
    pub async fn receive(
        &mut self,
        broker: &Arc<Broker>,
        peer: &Arc<Peer>,
        message: Bytes,
    ) -> Result<Step, Refusal> {
        // Clients of 0.9 begin with their ticket. No request has such an API key.
        if matches!(self.stage, Stage::Start)
            && message.first() == Some(&GSSAPI_TAG)
            && self.previous.is_none()
            && self.settings.mechanisms.contains(&Mechanism::Gssapi)
        {
            self.mechanism = Some(Mechanism::Gssapi);
            self.stage = Stage::Token(Box::new(Expected::First(Mechanism::Gssapi)));
        }

        let (expected, mechanism) =
            match (std::mem::replace(&mut self.stage, Stage::Over), self.mechanism) {
                (Stage::Token(expected), Some(mechanism)) => (*expected, mechanism),
                (stage, _) => return self.handle_first_request(broker, peer, message, &stage),
            };
        if !self.has_headers {
            let answer = self.handle_token(broker, mechanism, expected, &message).await;
            let (answer, granted) = answer.map_err(|failure| match failure {
                Failure::Refused(_, why) | Failure::Unready(why) => silent_refusal(why),
            })?;
            // The last token of Kerberos has no answer, not even an empty one.
            if mechanism == Mechanism::Gssapi && granted.is_some() {
                return Ok(next_step(Bytes::new(), granted));
            }
            let size = i32::try_from(answer.len()).unwrap_or(0);
            let answer = [&size.to_be_bytes()[..], &answer].concat().into();
            return Ok(next_step(answer, granted));
        }

        let mut decoder = Decoder::new(&message);
        let header = RequestHeader::read(&mut decoder)
            .map_err(|error| silent_refusal(LoginError::Framing(SharedError::new(error))))?;
        if header.api_key != ApiKey::SaslAuthenticate {
            return Err(silent_refusal(LoginError::EarlyRequest(header.api_key)));
        }

        let request: SaslAuthenticateRequest = read(&header, &mut decoder)?;
        match self.handle_token(broker, mechanism, expected, &request.auth_bytes).await {
            Ok((answer, granted)) => {
                let lifetime = granted.as_ref().and_then(|granted| granted.lifetime);
                let body = SaslAuthenticateResponse {
                    session_lifetime_ms: lifetime.map_or(0, |time| time.as_millis() as i64),
                    // as Java's, empty and not null
                    error_message: Some(Str::EMPTY),
                    auth_bytes: answer.into(),
                    ..SaslAuthenticateResponse::default()
                };
                let answer = response(&header, &body)
                    .ok_or_else(|| silent_refusal(LoginError::UnencodableAnswer))?;
                Ok(next_step(answer, granted))
            }
            Err(Failure::Unready(why)) => Err(silent_refusal(why)),
            Err(Failure::Refused(error, why)) => {
                let message = match error {
                    Some(public) => public.to_string(),
                    None => format!(
                        "Authentication failed during {} due to invalid credentials with SASL mechanism {}",
                        self.auth_kind_name(),
                        mechanism.name()
                    ),
                };

                let body = SaslAuthenticateResponse {
                    error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
                    error_message: Some(message.into()),
                    ..SaslAuthenticateResponse::default()
                };
                let answer = response(&header, &body);
                Err(Refusal { answer, why })
            }
        }
    }

    fn handle_first_request(
        &mut self,
        broker: &Arc<Broker>,
        peer: &Arc<Peer>,
        message: Bytes,
        stage: &Stage,
    ) -> Result<Step, Refusal> {
        let mut decoder = Decoder::new(&message);
        let header = RequestHeader::read(&mut decoder)
            .map_err(|_| silent_refusal(LoginError::NotRequest))?;
        match (header.api_key, stage) {
            (ApiKey::ApiVersions, Stage::Start) => {
                let unserved = || silent_refusal(LoginError::RequestOfBroker);
                let Handled::Ready(answer, _) = dispatch(broker, peer, message.clone()) else {
                    return Err(unserved());
                };
                let answer = answer.into_bytes().ok_or_else(unserved)?;
                // behind length and correlation id is the error code, with which the client asks again
                let is_answered = answer.get(8..10) == Some(&[0, 0]);
                self.stage = if is_answered { Stage::Handshake } else { Stage::Start };
                Ok(Step::Continue(answer))
            }
            (ApiKey::SaslHandshake, _) => self.handle_handshake(&header, &mut decoder),
            (other, _) => Err(silent_refusal(LoginError::NoLogin(other))),
        }
    }

    fn handle_handshake(
        &mut self,
        header: &RequestHeader,
        body: &mut Decoder<'_>,
    ) -> Result<Step, Refusal> {
        let request: SaslHandshakeRequest = read(header, body)?;
        let (served, holder) = match &self.previous {
            Some((mechanism, _)) => (std::slice::from_ref(mechanism), "its session"),
            None => (&self.settings.mechanisms[..], "the listener"),
        };
        let names = served.iter().map(|one| Str::from_static(one.name()));
        let names: Vec<Str> = names.collect();
        let wanted = Mechanism::by_name(&request.mechanism).filter(|one| served.contains(one));

        let Some(mechanism) = wanted else {
            let why =
                LoginError::Mechanism { wanted: request.mechanism, holder, served: names.clone() };
            let body = SaslHandshakeResponse {
                error_code: ErrorCode::UNSUPPORTED_SASL_MECHANISM,
                mechanisms: names,
                ..SaslHandshakeResponse::default()
            };
            let answer = response(header, &body);
            return Err(Refusal { answer, why });
        };

        self.mechanism = Some(mechanism);
        self.has_headers = header.api_version > 0;
        self.stage = Stage::Token(Box::new(Expected::First(mechanism)));
        let body = SaslHandshakeResponse { mechanisms: names, ..SaslHandshakeResponse::default() };
        let answer =
            response(header, &body).ok_or_else(|| silent_refusal(LoginError::UnencodableAnswer))?;
        Ok(Step::Continue(answer))
    }

    /// Returns the answer to a token, and the login once it is done.
    async fn handle_token(
        &mut self,
        broker: &Broker,
        mechanism: Mechanism,
        expected: Expected,
        token: &[u8],
    ) -> Result<(Vec<u8>, Option<Granted>), Failure> {
        let mut verifier = Verifier { broker, settings: &self.settings, user: &mut self.user };
        let (answer, progress) = verifier.receive(expected, token).await?;
        let granted = match progress {
            Progress::Continue(expected) => {
                self.stage = Stage::Token(Box::new(expected));
                None
            }
            Progress::Done(identity) => Some(self.grant(mechanism, identity)?),
        };
        Ok((answer, granted))
    }

    fn grant(&self, mechanism: Mechanism, identity: Identity) -> Result<Granted, Failure> {
        let new = &identity.principal;
        if let Some((_, old)) = self.previous.as_ref().filter(|(_, old)| old != new) {
            let why = LoginError::OtherPrincipal(old.clone());
            let [old, new] = [old, new].map(|one| format!("{}.{}", one.kind(), one.name()));
            return Err(Failure::of_exchange(SaslError::OtherPrincipal { old, new }, why));
        }
        let left = identity.expires_ms.map(|end| end.saturating_sub(now_ms()).max(0));
        let left = left.map(|ms| Duration::from_millis(ms.unsigned_abs()));
        let limits = left.into_iter().chain(self.settings.max_session(mechanism));
        Ok(Granted { mechanism, identity, lifetime: limits.min() })
    }
}

fn next_step(answer: Bytes, granted: Option<Granted>) -> Step {
    match granted {
        Some(granted) => Step::Done(answer, granted),
        None => Step::Continue(answer),
    }
}
