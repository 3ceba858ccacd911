//! Login by SASL, once on each connection (Java: `ZooKeeperSaslClient`).

use std::fmt;

use crate::java::jaas::{LoginModule, ModuleError};
use crate::sasl::digest_md5::{DigestClient, DigestProof, Service};
use crate::sasl::nonce;

/// Random numbers (xorshift) that begin with a seed.
#[derive(Debug)]
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn bytes(&mut self) -> [u8; 24] {
        let mut bytes = [0; 24];
        for part in bytes.as_chunks_mut::<8>().0 {
            *part = self.next().to_be_bytes();
        }
        bytes
    }
}

/// User and password.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "login of {}", self.user)
    }
}

impl Login {
    /// Reads a login module.
    pub fn from_module(module: &LoginModule) -> Result<Self, ModuleError> {
        match (module.option("username"), module.option("password")) {
            (Some(user), Some(password)) => {
                Ok(Self { user: user.to_owned(), password: password.to_owned() })
            }
            _ => Err(ModuleError::Password),
        }
    }

    /// Begins a login by DIGEST-MD5.
    pub(super) fn begin(&self, random: &mut Random) -> Box<dyn Exchange> {
        Box::new(DigestExchange {
            login: self.clone(),
            nonce: nonce(&random.bytes()),
            has_begun: false,
            proof: None,
        })
    }
}

/// Failure of a login. Each mechanism has its own enum, and that of Kerberos is in another crate.
pub type ExchangeError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
enum DigestRefusal {
    #[error("the server has no JAAS file with users, or wants no login")]
    NoChallenge,
    #[error("the server refuses the user {user} or its password")]
    Password { user: String },
}

/// A client's side of one login. No call waits.
pub trait Exchange: fmt::Debug + Send + Sync {
    /// Takes the server's token, which is empty in the first call. Returns the next token, or none after the login.
    fn respond(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, ExchangeError>;

    /// The error for a refusal by the server.
    fn refusal(&self) -> ExchangeError;
}

#[derive(Debug)]
struct DigestExchange {
    login: Login,
    nonce: String,
    has_begun: bool,
    /// of the server, after the response to its challenge
    proof: Option<DigestProof>,
}

impl Exchange for DigestExchange {
    fn respond(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, ExchangeError> {
        if !std::mem::replace(&mut self.has_begun, true) {
            return Ok(Some(Vec::new()));
        }
        if let Some(proof) = self.proof.take() {
            proof.check(token)?;
            return Ok(None);
        }
        if token.is_empty() {
            return Err(DigestRefusal::NoChallenge.into());
        }

        let service = Service::CLIENTS;
        let Login { user, password } = &self.login;
        let answer = DigestClient { service }.answer_challenge(token, user, password, &self.nonce);
        let (proof, response) = answer?;
        self.proof = Some(proof);
        Ok(Some(response))
    }

    fn refusal(&self) -> ExchangeError {
        let user = self.login.user.clone();
        DigestRefusal::Password { user }.into()
    }
}
