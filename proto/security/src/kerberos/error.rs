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
    #[error("the keytab has no entry for this principal")]
    NotInKeytab,

    #[error("the ticket cache has no ticket (run kinit): {cause}")]
    EmptyCache { cause: Box<Self> },
    #[error("{principal} cannot log in with the keytab {keytab}: {cause}")]
    KeytabLogin { principal: String, keytab: String, cause: Box<Self> },
    /// The tickets have worked before, and their owner is replacing them.
    #[error("the last ticket is no longer valid: {cause}")]
    Stale { cause: Box<Self> },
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
    #[error("its ticket is refused: this server uses only the keys of {own}: {cause}")]
    OtherServer { own: String, cause: Box<Self> },
    #[error("its last token is refused: {cause}")]
    LastToken { cause: Box<Self> },
}

/// Client not valid yet, service unavailable, ticket not valid yet, replay, no KDC answers, no KDC has an address.
const TRANSIENT_CODES: [i32; 6] = [21, 29, 33, 34, 156, 220];
/// Ticket cannot be postdated, is never valid, has expired, is not valid yet; the clocks differ, in a request or a reply.
const CLOCK_CODES: [i32; 6] = [10, 11, 32, 33, 37, 148];
/// Ticket revoked, cannot be decrypted, is modified, has an unknown version of its key.
const WITHDRAWN_CODES: [i32; 4] = [20, 31, 41, 44];
/// The KDC refuses the proof of a key, its reply cannot be decrypted, the library has run out of ways to prove its key.
const WRONG_KEY_CODES: [i32; 3] = [24, 31, 210];
/// A ticket is for a principal whose keys the server does not have.
const OTHER_SERVER_CODE: i32 = 35;

impl KerberosError {
    /// Whether another try may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Library { code, .. } => TRANSIENT_CODES.contains(code),
            // The client is not at fault, and the keytab may be in the middle of its replacement.
            Self::NoKey { .. } | Self::NoThread(_) => true,
            Self::Stale { .. } => true,
            Self::KeytabLogin { cause, .. } if cause.has_code(&CLOCK_CODES) => true,
            Self::EmptyCache { cause }
            | Self::KeytabLogin { cause, .. }
            | Self::NoTicket { cause, .. }
            | Self::Ticket { cause }
            | Self::LastToken { cause } => cause.is_transient(),
            _ => false,
        }
    }

    fn has_code(&self, codes: &[i32]) -> bool {
        matches!(self, Self::Library { code, .. } if codes.contains(code))
    }

    /// Whether a request for a first ticket has failed because the key is wrong. Only those requests lock an account. An
    /// account that is unknown, disabled or expired can be corrected without a new keytab, so it is tried again soon.
    pub(super) fn is_refusal_of_key(&self) -> bool {
        self.has_code(&WRONG_KEY_CODES)
    }

    /// Returns the error for a ticket that the server with this principal has refused.
    pub(super) fn for_ticket(self, principal: Option<&str>) -> Self {
        let is_for_other_server = self.has_code(&[OTHER_SERVER_CODE]);
        match principal {
            Some(own) if is_for_other_server => {
                Self::OtherServer { own: own.to_owned(), cause: self.into() }
            }
            _ => Self::Ticket { cause: self.into() },
        }
    }

    /// Whether a request for a server's ticket has failed because the KDC refuses the ticket-granting ticket.
    pub(super) fn is_refusal_of_ticket(&self) -> bool {
        let Self::NoTicket { cause, .. } = self else {
            return false;
        };
        cause.has_code(&CLOCK_CODES) || cause.has_code(&WITHDRAWN_CODES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wrong_key_is_a_refusal_of_the_key() {
        let is_refusal =
            |code| KerberosError::Library { code, text: String::new() }.is_refusal_of_key();
        // with and without preauthentication
        assert!([24, 31].into_iter().all(is_refusal));
        // an account that is unknown, locked or expired
        assert!(![6, 18, 23].into_iter().any(is_refusal));
        // clocks, a busy KDC, no KDC for the realm, no answer, no address, a missing file
        let missing_file = 2_i32.wrapping_sub(super::super::gss::ERROR_BASE);
        assert!(![11, 37, 29, 60, 154, 156, 220, missing_file].into_iter().any(is_refusal));
    }
}
