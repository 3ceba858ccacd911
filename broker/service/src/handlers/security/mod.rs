//! Logins and permissions, and the requests that manage ACLs, users and tokens.

pub(super) mod access;
pub(super) mod acls;
pub(super) mod delegation_tokens;
pub(super) mod login_error;
pub(super) mod mechanisms;
pub(super) mod refusals;
pub(super) mod sasl;
pub(super) mod user_credentials;
