//! PLAIN (RFC 4616): user and password in one message. Mirrors Kafka's `PlainSaslServer`.

use super::{SaslError, check_authzid, constant_time_eq, lossy_text};

pub const MECHANISM: &str = "PLAIN";

/// The only message of a client.
pub fn client_message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

/// A client's claim that a server has to check.
pub struct Login {
    authzid: String,
    user: String,
    password: String,
}

impl Login {
    pub fn read(message: &[u8]) -> Result<Self, SaslError> {
        let message = lossy_text(message);
        let parts: Vec<&str> = message.splitn(4, '\0').collect();
        let [authzid, user, password] = parts[..] else {
            return Err(SaslError::PlainParts(parts.len()));
        };
        if user.is_empty() {
            return Err(SaslError::NoUser);
        }
        if password.is_empty() {
            return Err(SaslError::NoPassword);
        }

        Ok(Self {
            authzid: authzid.to_owned(),
            user: user.to_owned(),
            password: password.to_owned(),
        })
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    /// Compares with the user's password, `None` for an unknown user. The result is the user; the server answers with
    /// an empty message.
    pub fn check(self, password: Option<&str>) -> Result<String, SaslError> {
        if !password
            .is_some_and(|known| constant_time_eq(known.as_bytes(), self.password.as_bytes()))
        {
            return Err(SaslError::WrongPassword);
        }
        check_authzid(&self.authzid, &self.user)?;
        Ok(self.user)
    }
}
