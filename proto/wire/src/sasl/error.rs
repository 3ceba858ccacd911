//! Reasons for which an exchange ends without a login. Most texts are those of Java's servers and clients.

use super::jwt::SignatureError;
use super::scram::{MAX_CLIENT_ITERATIONS, Mechanism};

/// Failure of an exchange.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    #[error("Invalid SASL/PLAIN response: expected 3 tokens, got {0}")]
    PlainParts(usize),
    #[error("Authentication failed: username not specified")]
    NoUser,
    #[error("Authentication failed: password not specified")]
    NoPassword,
    #[error("Authentication failed: Invalid username or password")]
    WrongPassword,
    #[error(
        "Authentication failed: Client requested an authorization id that is different from username"
    )]
    OtherAuthzid,
    #[error(
        "Authentication failed: Client requested an authorization id ({authzid}) that is different from the token's \
         principal name ({principal})"
    )]
    OtherAuthzidThanToken { authzid: String, principal: String },
    #[error("{}", .0.json())]
    TokenRefused(TokenRefusal),
    /// Both principals have the form `TYPE.NAME`.
    #[error("Cannot change principals during re-authentication from {old}: {new}")]
    OtherPrincipal { old: String, new: String },
    #[error(transparent)]
    Scram(#[from] ScramError),
    #[error(transparent)]
    Digest(#[from] DigestError),
    #[error(transparent)]
    Bearer(#[from] BearerError),
}

impl SaslError {
    /// Whether the peer gets the text (Java: `SaslAuthenticationException`). Other texts are only logged.
    pub fn is_public(&self) -> bool {
        match self {
            Self::PlainParts(_)
            | Self::NoUser
            | Self::NoPassword
            | Self::WrongPassword
            | Self::OtherAuthzid
            | Self::OtherAuthzidThanToken { .. }
            | Self::TokenRefused(_)
            | Self::OtherPrincipal { .. } => true,
            Self::Scram(_) | Self::Digest(_) | Self::Bearer(_) => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    #[error("Invalid SCRAM client first message format")]
    ClientFirst,
    #[error("Invalid SCRAM client final message format")]
    ClientFinal,
    #[error("Invalid SCRAM server first message format")]
    ServerFirst,
    #[error("Invalid SCRAM server final message format")]
    ServerFinal,
    #[error("Token Authentication failed: Invalid tokenId")]
    UnknownToken,
    #[error("Authentication failed: Invalid user credentials")]
    UnknownUser,
    #[error("Iterations {iterations} is less than the minimum {} for {}", Mechanism::MIN_ITERATIONS, .mechanism.name())]
    StoredIterations { iterations: u32, mechanism: Mechanism },
    #[error(
        "Requested iterations {iterations} is not between the minimum {} for {} and {MAX_CLIENT_ITERATIONS}",
        Mechanism::MIN_ITERATIONS,
        .mechanism.name()
    )]
    RequestedIterations { iterations: u32, mechanism: Mechanism },
    #[error("Invalid client nonce in the final client message.")]
    ClientNonce,
    #[error("Invalid server nonce: does not start with client nonce")]
    ServerNonce,
    #[error("Invalid client credentials")]
    ClientProof,
    #[error("Invalid server signature in server final message")]
    ServerSignature,
    /// `value` is the server's attribute `e`.
    #[error("The server refused the login: {value}")]
    Refused { value: String },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DigestError {
    #[error("DIGEST-MD5: a message is malformed")]
    Malformed,
    #[error("DIGEST-MD5: {0} was sent twice")]
    RepeatedDirective(&'static str),
    #[error("DIGEST-MD5: the client sent no {0}")]
    MissingDirective(&'static str),
    #[error("DIGEST-MD5: the client's response is too long")]
    LongResponse,
    #[error("DIGEST-MD5: the client sent an unknown charset")]
    Charset,
    #[error("DIGEST-MD5: the client sent another realm")]
    OtherRealm,
    #[error("DIGEST-MD5: the client sent another nonce")]
    OtherNonce,
    #[error("DIGEST-MD5: the client wants a protection that is not offered")]
    ClientProtection,
    #[error("DIGEST-MD5: the client means another service")]
    OtherService,
    #[error("DIGEST-MD5: the user is unknown")]
    UnknownUser,
    #[error("DIGEST-MD5: the password is wrong")]
    WrongPassword,
    #[error("DIGEST-MD5: the server's challenge is too long")]
    LongChallenge,
    #[error("DIGEST-MD5: the server wants another algorithm than md5-sess")]
    Algorithm,
    #[error("DIGEST-MD5: the server wants a protection that is not supported")]
    ServerProtection,
    #[error("DIGEST-MD5: the server sent no nonce")]
    NoNonce,
    #[error("DIGEST-MD5: the user's name is too long")]
    LongUser,
    #[error("DIGEST-MD5: the server's last message is too long")]
    LongProof,
    #[error("DIGEST-MD5: the server does not know the password")]
    WrongProof,
}

/// Fault of the first message of OAUTHBEARER.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BearerError {
    #[error("The token is empty, or has other characters than those of base64")]
    OwnToken,
    #[error("Extension name {name} or its value is invalid")]
    OwnExtension { name: String },
    #[error("Invalid OAUTHBEARER client first message")]
    Malformed,
    #[error("Invalid OAUTHBEARER client first message: 'auth' not specified")]
    NoAuth,
    #[error("Invalid scheme in OAUTHBEARER client first message")]
    Scheme,
    #[error("Invalid OAUTHBEARER client first message: invalid 'auth' format")]
    Token,
}

/// A server's reason to refuse a token. The text is for the log, and may quote claims. The client gets only
/// [`Self::message`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenRefusal {
    #[error("The token is not a JSON Web Token")]
    NotJwt,
    #[error(transparent)]
    Signature(#[from] SignatureError),
    #[error("The token has critical headers, which are not supported")]
    CriticalHeaders,
    #[error("The token has no claim {0}")]
    NoClaim(&'static str),
    #[error("The claim {0} is not a time")]
    NotTime(&'static str),
    #[error("The claim {claim} is not a name")]
    NotName { claim: String },
    #[error("The token has no text in the claim {claim} ({key})")]
    NoUser { claim: String, key: &'static str },
    #[error(
        "The token is for the audience {found:?}, and sasl.oauthbearer.expected.audience has {expected:?}"
    )]
    Audience { found: Vec<String>, expected: Vec<String> },
    #[error(
        "The token is for the audience {found:?}, and oauth.check.audience asks for {expected:?}"
    )]
    StrimziAudience { found: Vec<String>, expected: String },
    #[error("The token has the issuer {found:?}, and {key} is {expected:?}")]
    Issuer { found: String, key: &'static str, expected: String },
    #[error(
        "The token has the type {found:?}, and oauth.check.access.token.type asks for \"Bearer\""
    )]
    Type { found: String },
    #[error("The claim {claim} has an empty or a repeated value")]
    MalformedScope { claim: String },
    #[error("A required scope is missing in the token")]
    InsufficientScope { required: Vec<String> },
    #[error("The token expires before it is valid")]
    NeverValid,
    #[error("The token has expired, by the clock of this broker")]
    Expired,
    #[error("The token is not valid yet, by the clock of this broker")]
    NotYetValid,
    #[error(transparent)]
    Unsecured(#[from] UnsecuredRefusal),
}

/// Reasons of the validator of unsigned tokens.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsecuredRefusal {
    #[error("The token is signed, and only unsigned ones are accepted here")]
    Signed,
    #[error("Required claim missing: {claim}")]
    NoClaim { claim: String },
    #[error("The '{0}' claim is not a number")]
    NotNumber(&'static str),
    #[error("The {claim} claim is no text")]
    NotText { claim: String },
    #[error("No principal name in JWT claim: {claim}")]
    NoUser { claim: String },
    #[error("No expiration time in JWT")]
    NoExpiry,
    #[error("The token is from the future")]
    NotYetValid,
    #[error("The token has expired")]
    Expired,
    #[error("The token expires before it was issued")]
    NeverValid,
}
