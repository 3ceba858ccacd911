//! TLS as Java's programs have it: their key stores, their rules of trust, their names of people. Nothing here knows
//! which service it serves.
//!
//! A service fills in [`Settings`] and makes an [`Acceptor`] for a port, or a [`Connector`] for its own connections.
//! Both read their files at once, and a [`TlsError`] names the file. [`Live::spawn_reloader`] has changed files
//! read again, and certificates that end soon warned about.
//!
//! - [`Acceptor::accept`] does the handshake on an accepted socket. It gives the client's name for access control
//!   lists, and [`Records`], from which a [`Wire`] is made that is written like a socket and opens what was read.
//! - [`Connector::connect`] gives a [`Stream`], which is read and written like a socket.
//!
//! | file | what it has | in Java |
//! | --- | --- | --- |
//! | `settings` | settings to rustls' configurations | `X509Util`, `SslFactory` |
//! | `store`, `jks`, `pkcs12`, `pem`, `pbe`, `hash`, `der` | bytes of key stores to keys and certificates | `KeyStore`, `PemReader` |
//! | `error` | faults of settings and stores | |
//! | `certificate`, `name` | fields, hosts and subjects | `X509Certificate`, `X500Principal` |
//! | `pkix` | which certificates are trusted | `PKIXValidator` |
//! | `verify` | the checks of a peer in a handshake | `X509TrustManagerImpl` |
//! | `revocation` | files and URLs with lists of revoked certificates | `URICertStore` |
//! | `keys`, `groups` | own keys, signature schemes, key exchange | `SignatureScheme`, `NamedGroup` |
//! | `reload` | changed files, certificates that end | `FileChangeWatcher` |
//! | `renewal` | whether a new certificate may replace the current one | |
//! | `clients` | the ends of clients' certificates | |
//! | `host` | whether a certificate is for the peer's host, in ZooKeeper | `ZKTrustManager` |
//! | `own` | the faults that peers will find in a side's own certificate | `SslEngineValidator` |
//! | `accept` | the server's side of a handshake | `SslHandler` |
//! | `records` | either side of a connection, without a socket | `SSLEngine` |
//! | `wire` | a socket that is written with TLS or without | `NettyServerCnxn` |
//! | `duplex` | reading and writing behind TLS or without, for one task | `SSLSocket` |
//! | `connect` | the client's side | |
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of TLS: it reads key stores and clocks, and starts its tasks"
)]

mod accept;
mod certificate;
mod clients;
mod connect;
mod der;
mod duplex;
mod error;
mod groups;
mod hash;
mod host;
mod jks;
mod keys;
pub mod name;
mod own;
mod pbe;
mod pem;
mod pkcs12;
mod pkix;
mod records;
mod reload;
mod renewal;
mod revocation;
mod settings;
mod store;
mod verify;
mod wire;

pub use accept::{Accepted, Acceptor, HandshakeError, Refusal, finish, is_tls};
pub use certificate::{Summary, describe_needed_name, subject};
pub use connect::{Connector, Stream, is_certificate_error, is_ended_by_server};
pub use duplex::{Duplex, read_buf, write_all};
pub use error::{FileError, NotCrl, ReadError, Setting, StoreError, TlsError};
pub use host::{HostError, HostRule, Remote};
pub use own::{describe_own_fault, expiry_warnings};
pub use pkix::{Cause, Crl, Feature, Rejection, Trust, Usage, WeakAlgorithms, check_own_chain};
pub use records::{Progress, Records};
pub use reload::{Live, describe_expiry};
pub use revocation::{NoLists, Revocation};
pub use settings::{Audience, ClientAuth, Password, Settings, Source, StoreSettings};
pub use store::{KeyEntry, Store};
pub use wire::{Received, Wire};

/// The day of a time in seconds since 1970, in UTC: `2027-03-31`.
pub fn format_date(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds)
        .map_or_else(|_| "a far day".to_owned(), |time| time.strftime("%Y-%m-%d").to_string())
}
