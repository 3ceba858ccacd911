//! The server's side of each SASL mechanism, with the users that this broker knows. Mirrors Kafka's `SaslServer` classes and
//! their callback handlers.

use broker_common::config::SaslSettings;
use broker_common::security::Principal;
use proto::sasl::oauthbearer::Bearer;
use proto::sasl::scram::{self, ClientFirst, ScramCredential, ScramServer};
use proto::sasl::{Mechanism, SaslError, TokenRefusal, nonce, plain};
use proto_runtime::process::clock::now_ms;
use proto_security::kerberos::{KerberosError, ServerExchange, ServerStep};
use proto_security::oauth::Rejection;

use crate::handlers::LoginError;
use crate::service::Broker;

/// The user that a client has proved to be.
#[derive(Debug)]
pub struct Identity {
    pub principal: Principal,
    /// end of the credential, in milliseconds since 1970
    pub(super) expires_ms: Option<i64>,
    /// the credential is a delegation token
    pub is_delegated: bool,
}

impl Identity {
    fn from_user(name: &str) -> Self {
        Self { principal: Principal::user(name), expires_ms: None, is_delegated: false }
    }
}

/// The message that a mechanism expects next.
pub(in crate::handlers) enum Expected {
    First(Mechanism),
    ScramProof(ScramServer, Identity),
    /// the client's confirmation that its token is refused
    Confirmation(TokenRefusal),
    KerberosResponse(Box<ServerExchange>),
}

/// State after a message.
pub(super) enum Progress {
    Continue(Expected),
    Done(Identity),
}

/// Failure of a message, with the reason for the log.
pub(super) enum Failure {
    /// with the error of the exchange, if the client may read its text
    Refused(Option<Box<SaslError>>, LoginError),
    /// the client has to try again
    Unready(LoginError),
}

impl Failure {
    pub(super) fn of_exchange(error: SaslError, why: LoginError) -> Self {
        Self::Refused(error.is_public().then(|| Box::new(error)), why)
    }
}

/// A refusal whose reason the client does not learn.
impl From<LoginError> for Failure {
    fn from(why: LoginError) -> Self {
        Self::Refused(None, why)
    }
}

impl From<SaslError> for Failure {
    fn from(error: SaslError) -> Self {
        Self::of_exchange(error.clone(), LoginError::Exchange(error))
    }
}

impl From<KerberosError> for Failure {
    fn from(error: KerberosError) -> Self {
        if error.is_transient() {
            Self::Unready(LoginError::Kerberos(error))
        } else {
            LoginError::Kerberos(error).into()
        }
    }
}

/// The answer to a message, and the state after it.
type Reply = Result<(Vec<u8>, Progress), Failure>;

/// The context of one message.
pub(super) struct Verifier<'a> {
    pub(in crate::handlers) broker: &'a Broker,
    pub(in crate::handlers) settings: &'a SaslSettings,
    /// the claimed name, for the log
    pub(in crate::handlers) user: &'a mut Option<String>,
}

impl Verifier<'_> {
    pub(in crate::handlers) async fn receive(
        &mut self,
        expected: Expected,
        message: &[u8],
    ) -> Reply {
        match expected {
            Expected::First(Mechanism::Plain) => self.check_password(message),
            Expected::First(Mechanism::Scram(scram)) => self.begin_scram(scram, message).await,
            Expected::First(Mechanism::OauthBearer) => self.check_bearer(message).await,
            Expected::First(Mechanism::Gssapi) => {
                let (account, _) = self.settings.kerberos.as_ref().ok_or(LoginError::NoVerifier)?;
                let step = ServerExchange::begin(account.clone(), message.to_vec()).await?;
                self.continue_kerberos(step)
            }
            Expected::KerberosResponse(exchange) => self.continue_kerberos(exchange.step(message)?),
            Expected::ScramProof(server, identity) => match server.finish(message) {
                Ok(answer) => Ok((answer, Progress::Done(identity))),
                Err(_) if identity.is_delegated => Err(LoginError::WrongHmac.into()),
                Err(_) => Err(self.refuse_unless_new(LoginError::WrongPassword)),
            },
            Expected::Confirmation(refusal) => {
                let why = LoginError::Bearer(refusal.clone());
                // a second token gets no second check: refusals are delayed
                Err(match refusal.handle_reply(message) {
                    Err(error) => Failure::of_exchange(error, why),
                    Ok(_) => why.into(),
                })
            }
        }
    }

    /// Refuses a credential that ZooKeeper has, unless it may have changed without a notification.
    fn refuse_unless_new(&self, why: LoginError) -> Failure {
        if self.broker.zk.is_connected() {
            why.into()
        } else {
            Failure::Unready(LoginError::NoZooKeeper)
        }
    }

    fn check_password(&mut self, message: &[u8]) -> Reply {
        let login = plain::Login::read(message)?;
        let known = self.settings.password_of(login.user());
        *self.user = Some(login.user().to_owned());
        let user = login.check(known).map_err(|error| match known {
            Some(_) => Failure::from(error),
            None => Failure::of_exchange(error, LoginError::UnknownUser),
        })?;
        Ok((Vec::new(), Progress::Done(Identity::from_user(&user))))
    }

    async fn begin_scram(&mut self, mechanism: scram::Mechanism, message: &[u8]) -> Reply {
        let first = ClientFirst::read(message)?;
        let user = first.user();
        *self.user = Some(user.to_owned());
        let (credential, identity) = if first.is_token() {
            self.look_up_token(user, mechanism).await?
        } else {
            let credential = self.broker.access.scram_credential(user, mechanism);
            let credential = credential
                .ok_or_else(|| self.refuse_unless_new(LoginError::NoCredential(mechanism)))?;
            (credential, Identity::from_user(user))
        };

        let mut random = [0; 24];
        if getrandom::fill(&mut random).is_err() {
            return Err(Failure::Unready(LoginError::NoRandomness));
        }

        let (server, answer) = first.answer(mechanism, Some(credential), &nonce(&random))?;
        Ok((answer, Progress::Continue(Expected::ScramProof(server, identity))))
    }

    /// Looks up a delegation token.
    async fn look_up_token(
        &self,
        id: &str,
        mechanism: scram::Mechanism,
    ) -> Result<(ScramCredential, Identity), Failure> {
        let Some(store) = &self.broker.access.tokens else {
            return Err(LoginError::NoTokenSecret.into());
        };

        let stored = store.get(id);
        let stored = stored.ok_or_else(|| self.refuse_unless_new(LoginError::UnknownToken))?;
        if stored.token.is_expired(now_ms()) {
            return Err(self.refuse_unless_new(LoginError::ExpiredToken));
        }
        let identity = Identity {
            principal: Principal::user(stored.token.owner.name()),
            expires_ms: Some(stored.token.expires_ms),
            is_delegated: true,
        };
        match store.credential(&stored, mechanism).await {
            Some(credential) => Ok((credential, identity)),
            None => Err(Failure::Unready(LoginError::Stopping)),
        }
    }

    /// The identity that a client asks for does not count, as in Java.
    fn continue_kerberos(&mut self, step: ServerStep) -> Reply {
        let client = match step {
            ServerStep::Challenge(exchange, token) => {
                *self.user = Some(exchange.principal().to_owned());
                return Ok((token, Progress::Continue(Expected::KerberosResponse(exchange))));
            }
            ServerStep::Complete(client) => client,
        };
        let (_, rules) = self.settings.kerberos.as_ref().ok_or(LoginError::NoVerifier)?;
        let user = rules.user_of(&client).map_err(LoginError::KerberosName)?;
        Ok((Vec::new(), Progress::Done(Identity::from_user(&user))))
    }

    async fn check_bearer(&mut self, message: &[u8]) -> Reply {
        let bearer = Bearer::read(message)?;
        let Some(validator) = &self.settings.oauth else {
            return Err(LoginError::NoVerifier.into());
        };

        let valid = match validator.check(&bearer.token).await {
            Ok(valid) => valid,
            Err(Rejection::Unready(why)) => {
                return Err(Failure::Unready(LoginError::NoSigningKeys(why)));
            }
            Err(Rejection::Refused(refusal)) => {
                let answer = refusal.message();
                return Ok((answer, Progress::Continue(Expected::Confirmation(refusal))));
            }
        };

        *self.user = Some(valid.principal.clone());
        bearer.accept(&valid.principal)?;
        let identity = Identity {
            expires_ms: Some(valid.expires_ms),
            ..Identity::from_user(&valid.principal)
        };
        Ok((Vec::new(), Progress::Done(identity)))
    }
}
