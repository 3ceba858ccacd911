//! TLS, Kerberos, OAuth and secrets, for both services and their clients.
#![warn(clippy::match_bool)]

mod credential;
pub mod jaas;
pub mod java_security;
pub mod kafka;
pub mod kerberos;
pub mod notes;
pub mod oauth;
pub mod password_encoder;
pub mod secrets;
mod shared_error;
pub mod tls;
mod url;

pub use shared_error::SharedError;
