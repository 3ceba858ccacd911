//! Reasons for which a login with Kerberos fails.

use super::gss::LIBRARY;
use super::{CONFIG_PROPERTY, CONFIG_VARIABLE, MAX_TOKEN_BYTES};
use crate::SharedError;

/// Failure of a login. A variant with a `cause` names the step that has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KerberosError {
    #[error(
        "Kerberos needs the library {LIBRARY} ({0}): install the package libgssapi-krb5-2 or krb5-libs"
    )]
    NoLibrary(SharedError),
    #[error("-D{CONFIG_PROPERTY} cannot be applied ({error}): set {CONFIG_VARIABLE}={path}")]
    ConfigNotApplied { path: String, error: SharedError },
    #[error("{path} (-D{CONFIG_PROPERTY} or {CONFIG_VARIABLE}): {error}")]
    NoConfig { path: String, error: SharedError },
    #[error("no thread for Kerberos: {0}")]
    NoThread(SharedError),
    /// A call of the library has failed. `code` is Kerberos' number of the error, and `text` is the library's.
    #[error("{text}")]
    Library { code: i32, text: String },
    #[error("the principal is not UTF-8")]
    PrincipalEncoding,
    #[error("a path has a null character")]
    NullInPath,

    #[error("the ticket cache has no ticket (run kinit): {cause}")]
    EmptyCache { cause: Box<Self> },
    #[error("{principal} cannot log in with the keytab {keytab}: {cause}")]
    KeytabLogin { principal: String, keytab: String, cause: Box<Self> },
    #[error("no ticket for {server}: {cause}")]
    NoTicket { server: String, cause: Box<Self> },
    #[error("the server {server}: {cause}")]
    ServerToken { server: String, cause: Box<Self> },
    #[error("the server refuses the ticket for {server}: its log has the reason")]
    RefusedByServer { server: String },
    #[error("it has no Kerberos, or refuses the ticket")]
    NoProof,
    #[error("its proof is incomplete")]
    IncompleteProof,
    #[error("it demands a security layer of SASL")]
    SecurityLayer,

    #[error("the keytab {keytab} gives no key of {}: {cause}", .principal.as_deref().unwrap_or("any principal"))]
    NoKey { keytab: String, principal: Option<String>, cause: Box<Self> },
    #[error("it sent no ticket, and this server has only Kerberos")]
    EmptyTicket,
    #[error("its token has more than {MAX_TOKEN_BYTES} bytes")]
    LongToken,
    #[error("the token is not a complete request of Kerberos 5")]
    IncompleteTicket,
    #[error("its ticket is refused: {cause}")]
    Ticket { cause: Box<Self> },
    #[error("its last token is refused: {cause}")]
    LastToken { cause: Box<Self> },
}

/// Client not valid yet, service unavailable, ticket not valid yet, replay, no KDC answers, no KDC has an address.
const TRANSIENT_CODES: [i32; 6] = [21, 29, 33, 34, 156, 220];

impl KerberosError {
    /// Whether another try may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Library { code, .. } => TRANSIENT_CODES.contains(code),
            // The client is not at fault, and the keytab may be in the middle of its replacement.
            Self::NoKey { .. } | Self::NoThread(_) => true,
            Self::EmptyCache { cause }
            | Self::KeytabLogin { cause, .. }
            | Self::NoTicket { cause, .. }
            | Self::Ticket { cause }
            | Self::LastToken { cause } => cause.is_transient(),
            _ => false,
        }
    }
}
