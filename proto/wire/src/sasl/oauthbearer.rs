//! OAUTHBEARER (RFC 7628): the client shows a token, and a refused one costs another round trip. Mirrors Kafka's
//! `OAuthBearerSaslClient`, `OAuthBearerSaslServer` and `OAuthBearerClientInitialResponse`.

use super::{SaslError, lossy_text, private_error, public_error};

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
            return private_error(
                "The token is empty, or has other characters than those of base64",
            );
        }
        let mut message = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
        for (name, value) in extensions {
            if *name == "auth" || !is_extension(name, value) {
                return private_error(format!("Extension name {name} or its value is invalid"));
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
        const WRONG: &str = "Invalid OAUTHBEARER client first message";
        let message = lossy_text(message);
        let Some((authzid, pairs)) = split_message(&message) else {
            return private_error(WRONG);
        };
        let mut bearer = Self {
            token: String::new(),
            authzid: authzid.to_owned(),
            extensions: Vec::new(),
        };
        let mut auth = None;
        for pair in pairs.split_terminator(SEPARATOR) {
            match pair.split_once('=') {
                Some((name, value)) if is_extension(name, value) => match name {
                    "auth" => auth = Some(value),
                    _ => bearer.extensions.push((name.to_owned(), value.to_owned())),
                },
                _ => return private_error(WRONG),
            }
        }
        let Some(auth) = auth else {
            return private_error("Invalid OAUTHBEARER client first message: 'auth' not specified");
        };
        match auth.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
                token.trim_start_matches(' ').clone_into(&mut bearer.token);
            }
            _ => return private_error("Invalid scheme in OAUTHBEARER client first message"),
        }
        if !is_token(&bearer.token) {
            return private_error(
                "Invalid OAUTHBEARER client first message: invalid 'auth' format",
            );
        }
        Ok(bearer)
    }

    /// Checks the name that the client wants against the token's. The server answers with an empty message.
    pub fn accept(&self, principal: &str) -> Result<(), SaslError> {
        if self.authzid.is_empty() || self.authzid == principal {
            return Ok(());
        }
        public_error(format!(
            "Authentication failed: Client requested an authorization id ({}) that is different from the token's principal name ({principal})",
            self.authzid
        ))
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

/// A server's reason to refuse a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRefusal {
    /// `invalid_token` or `insufficient_scope`
    pub status: &'static str,
    /// what the token would need
    pub scope: Option<String>,
    /// For the log. The client does not get it.
    pub reason: String,
}

impl TokenRefusal {
    pub fn invalid(reason: impl Into<String>) -> Self {
        Self {
            status: "invalid_token",
            scope: None,
            reason: reason.into(),
        }
    }

    /// The server's answer.
    pub fn message(&self) -> Vec<u8> {
        self.json().into_bytes()
    }

    fn json(&self) -> String {
        let scope = self.scope.as_ref();
        let scope = scope.map_or_else(String::new, |scope| format!(", \"scope\":\"{scope}\""));
        format!("{{\"status\":\"{}\"{scope}}}", self.status)
    }

    /// Takes what the client sends next: the confirmation, which ends the exchange with the error, or another token.
    pub fn handle_reply(self, message: &[u8]) -> Result<Bearer, SaslError> {
        if message == [SEPARATOR as u8] {
            return public_error(self.json());
        }
        Bearer::read(message)
    }
}
