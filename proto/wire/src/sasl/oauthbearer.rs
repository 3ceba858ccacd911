//! OAUTHBEARER (RFC 7628): the client shows a token, and a refused one costs another round trip. Mirrors Kafka's
//! `OAuthBearerSaslClient`, `OAuthBearerSaslServer` and `OAuthBearerClientInitialResponse`.

use super::{BearerError, SaslError, TokenRefusal, lossy_text};

pub const MECHANISM: &str = "OAUTHBEARER";

/// Stands between the parts of a message. Alone it is the client's answer to a refusal.
const SEPARATOR: char = '\u{1}';

/// A client that has shown its token.
#[derive(Debug)]
pub struct OauthClient(());

impl OauthClient {
    /// `extensions` are names of letters with values of visible ASCII. The bytes are the first message.
    pub fn new(token: &str, extensions: &[(&str, &str)]) -> Result<(Self, Vec<u8>), SaslError> {
        if !is_token(token) {
            return Err(BearerError::OwnToken.into());
        }

        let mut message = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
        for (name, value) in extensions {
            if *name == "auth" || !is_extension(name, value) {
                let name = (*name).to_owned();
                return Err(BearerError::OwnExtension { name }.into());
            }
            message.extend([name, "=", value, "\u{1}"]);
        }

        message.push(SEPARATOR);
        Ok((Self(()), message.into_bytes()))
    }

    /// Takes the server's answer: an empty one is the login. The bytes go back to a server that has refused, and its next
    /// answer is the error.
    pub fn answer(self, message: &[u8]) -> Option<Vec<u8>> {
        (!message.is_empty()).then(|| vec![SEPARATOR as u8])
    }
}

/// A token that the server has to check.
pub struct Bearer {
    pub token: String,
    authzid: String,
    pub extensions: Vec<(String, String)>,
}

impl Bearer {
    pub fn read(message: &[u8]) -> Result<Self, SaslError> {
        let message = lossy_text(message);
        let Some((authzid, pairs)) = split_message(&message) else {
            return Err(BearerError::Malformed.into());
        };

        let mut bearer =
            Self { token: String::new(), authzid: authzid.to_owned(), extensions: Vec::new() };
        let mut auth = None;
        for pair in pairs.split_terminator(SEPARATOR) {
            match pair.split_once('=') {
                Some((name, value)) if is_extension(name, value) => match name {
                    "auth" => auth = Some(value),
                    _ => bearer.extensions.push((name.to_owned(), value.to_owned())),
                },
                _ => return Err(BearerError::Malformed.into()),
            }
        }

        let Some(auth) = auth else {
            return Err(BearerError::NoAuth.into());
        };

        match auth.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
                token.trim_start_matches(' ').clone_into(&mut bearer.token);
            }
            _ => return Err(BearerError::Scheme.into()),
        }

        if !is_token(&bearer.token) {
            return Err(BearerError::Token.into());
        }
        Ok(bearer)
    }

    /// Checks the name that the client wants against the token's. The server answers with an empty message.
    pub fn accept(&self, principal: &str) -> Result<(), SaslError> {
        if self.authzid.is_empty() || self.authzid == principal {
            return Ok(());
        }
        Err(SaslError::OtherAuthzidThanToken {
            authzid: self.authzid.clone(),
            principal: principal.to_owned(),
        })
    }
}

/// The name that the client wants, and all pairs, each with its separator.
fn split_message(message: &str) -> Option<(&str, &str)> {
    let (authzid, pairs) = message.strip_prefix("n,")?.split_once(',')?;
    let authzid = match authzid {
        "" => "",
        named => named.strip_prefix("a=").filter(|name| !name.is_empty())?,
    };
    let pairs = pairs.strip_prefix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
    (pairs.is_empty() || pairs.ends_with(SEPARATOR)).then_some((authzid, pairs))
}

fn is_extension(name: &str, value: &str) -> bool {
    let of_value = |b| matches!(b, b' '..=b'~' | b'\t' | b'\r' | b'\n');
    !name.is_empty()
        && name.bytes().all(|b| b.is_ascii_alphabetic())
        && !value.is_empty()
        && value.bytes().all(of_value)
}

/// The characters of base64 in any alphabet, then `=` alone.
fn is_token(token: &str) -> bool {
    let of_token = |b: u8| b.is_ascii_alphanumeric() || b"-_~+/.".contains(&b);
    let token = token.trim_end_matches('=');
    !token.is_empty() && token.bytes().all(of_token)
}

/// The content of a token that a server has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidToken {
    pub principal: String,
    /// end of the login, in milliseconds since 1970
    pub expires_ms: i64,
}

impl TokenRefusal {
    /// The error code of RFC 6750, section 3.1.
    pub fn status(&self) -> &'static str {
        match self {
            Self::InsufficientScope { .. } => "insufficient_scope",
            _ => "invalid_token",
        }
    }

    /// The server's answer.
    pub fn message(&self) -> Vec<u8> {
        self.json().into_bytes()
    }

    pub(super) fn json(&self) -> String {
        let scope = match self {
            Self::InsufficientScope { required } => {
                format!(", \"scope\":\"[{}]\"", required.join(", "))
            }
            _ => String::new(),
        };
        format!("{{\"status\":\"{}\"{scope}}}", self.status())
    }

    /// Takes what the client sends next: the confirmation, which ends the exchange with the error, or another token.
    pub fn handle_reply(self, message: &[u8]) -> Result<Bearer, SaslError> {
        if message == [SEPARATOR as u8] {
            return Err(SaslError::TokenRefused(self));
        }
        Bearer::read(message)
    }
}
