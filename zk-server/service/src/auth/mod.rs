//! Authentication and authorization of clients: the schemes `world`, `auth`, `digest`, `ip`, `x509`, `sasl` and
//! `super`.

pub mod acl;
pub mod digest;
pub mod ip;
pub mod kafka;
pub mod provider;
pub mod sasl;

pub use provider::{Identity, Proof, Providers};
