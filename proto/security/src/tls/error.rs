//! Reasons for which settings give no TLS, and the setting that is at fault.

use std::io;
use std::path::PathBuf;

use super::pbe::MAX_ROUNDS;
use super::pkix::Cause;
use crate::SharedError;

/// Settings that cannot be used. The text names the file.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error(transparent)]
    KeyStore(ReadError),
    #[error("{store} {cause}")]
    NoUsableKey { store: String, cause: StoreError },
    #[error(transparent)]
    TrustStore(ReadError),
    #[error("{store} has no certificate to trust")]
    NothingTrusted { store: String },
    #[error(transparent)]
    CrlFile(FileError),
    #[error("none of the cipher suites {} is served", .0.join(","))]
    NoCipherSuite(Vec<String>),
    #[error("protocols and cipher suites do not fit together: {0}")]
    Protocols(rustls::Error),
    #[error("a server with TLS needs a key store")]
    NoKeyStore,
    #[error("a client with TLS needs a trust store")]
    NoTrustStore,
    /// The other files are in force.
    #[error("{0}")]
    KeptCertificate(String),
    #[error("cannot start the thread for handshakes: {0}")]
    Thread(io::Error),
}

/// A part of [`Settings`](super::Settings). Each service has its own keys for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    KeyStore,
    KeyStorePassword,
    KeyPassword,
    TrustStore,
    TrustStorePassword,
    CrlFile,
    CipherSuites,
}

impl TlsError {
    /// Whether the content of a store is at fault, and not the access to its file.
    pub fn is_in_store(&self) -> bool {
        match self {
            Self::KeyStore(error) | Self::TrustStore(error) => {
                matches!(error, ReadError::Content { .. })
            }
            Self::NoUsableKey { .. } | Self::NothingTrusted { .. } => true,
            _ => false,
        }
    }

    /// The settings that may be wrong. The first one that a configuration has is the one to change.
    pub fn suspects(&self) -> &'static [Setting] {
        use Setting::*;

        match self {
            Self::KeyStore(error) if error.is_about_password() => &[KeyStorePassword, KeyStore],
            Self::NoUsableKey { cause, .. } if cause.is_wrong_password() => {
                &[KeyPassword, KeyStorePassword, KeyStore]
            }
            Self::KeyStore(_) | Self::NoUsableKey { .. } | Self::KeptCertificate(_) => &[KeyStore],
            Self::TrustStore(error) if error.is_about_password() => {
                &[TrustStorePassword, TrustStore]
            }
            Self::TrustStore(_) | Self::NothingTrusted { .. } => &[TrustStore],
            Self::CrlFile(_) => &[CrlFile],
            Self::NoCipherSuite(_) | Self::Protocols(_) => &[CipherSuites],
            Self::NoKeyStore | Self::NoTrustStore | Self::Thread(_) => &[],
        }
    }
}

/// Failure of [`StoreSettings::read`](super::StoreSettings::read).
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    File(FileError),
    #[error(transparent)]
    PasswordFile(FileError),
    #[error("{store} {cause}")]
    Content { store: String, cause: StoreError },
}

impl ReadError {
    fn is_about_password(&self) -> bool {
        match self {
            Self::File(_) => false,
            Self::PasswordFile(_) => true,
            Self::Content { cause, .. } => cause.is_wrong_password(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    #[error("{} cannot be read: {error}", .path.display())]
    Unreadable { path: PathBuf, error: SharedError },
    #[error("{} is no file", .0.display())]
    NotFile(PathBuf),
    #[error("{} is too long", .0.display())]
    TooLong(PathBuf),
    #[error("{} is no text in UTF-8", .0.display())]
    NotText(PathBuf),
    #[error("{} has more than {limit} bytes", .path.display())]
    CrlTooLong { path: PathBuf, limit: usize },
    #[error("{} {NotCrl}", .0.display())]
    NotCrl(PathBuf),
}

/// Bytes without a list of revoked certificates. The text continues a sentence that begins with their place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("is not a list of revoked certificates (CRL) in PEM or DER")]
pub struct NotCrl;

const SERVED_KEYS: &str = "use RSA, the curve P-256, P-384 or P-521, Ed25519 or Ed448";

/// Fault of a store, or of one of its keys. Each text continues a sentence that begins with the store.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    #[error("was written with another password, or is damaged")]
    WrongPassword,
    #[error("has a key with another password than the store's")]
    WrongKeyPassword,
    #[error("needs a password, and none is set")]
    NoPassword,
    #[error("is damaged: it ends early, or its parts do not fit together")]
    Damaged,
    #[error(
        "is neither JKS, PKCS12 nor PEM (BCFKS is not read: convert it to PKCS12 with keytool -importkeystore)"
    )]
    UnknownFormat,
    #[error(
        "is no PKCS12 store (BCFKS is not read: convert it to PKCS12 with keytool -importkeystore)"
    )]
    NotPkcs12,
    #[error("is encrypted for a certificate, which is not read")]
    EncryptedForCertificate,
    #[error(
        "is a JCEKS store with a secret key, which is not read: convert it with keytool -importkeystore -srcstoretype \
         JCEKS -deststoretype PKCS12"
    )]
    SecretKey,
    #[error(
        "is protected in a way that is not read ({oid}): write it again with keytool or openssl, with their defaults"
    )]
    UnknownScheme { oid: String },
    #[error("asks for {0} rounds of its password: at most {MAX_ROUNDS} are done")]
    Rounds(u32),
    #[error("has a certificate that cannot be read")]
    MalformedCertificate,
    #[error(
        "has a key that is encrypted in an old form: convert it with openssl pkcs8 -topk8 -in FILE"
    )]
    OldKeyEncryption,
    #[error("has a key of a kind that is not read: {0} PRIVATE KEY")]
    KeyLabel(&'static str),
    #[error("has no private key")]
    NoPrivateKey,
    #[error("has no certificate for its private key")]
    NoCertificate,
    #[error("has a private key and a certificate that do not belong together")]
    OtherCertificate,
    #[error(
        "has a private key that is not served (it is damaged, or on another curve): {SERVED_KEYS}"
    )]
    DamagedKey,
    #[error("has a private key that is not served (DSA is not safe): {SERVED_KEYS}")]
    DsaKey,
    #[error("has a private key that is not served (its type is {oid}): {SERVED_KEYS}")]
    KeyType { oid: String },
    #[error(transparent)]
    KeySize(Cause),
}

impl StoreError {
    pub(super) fn is_wrong_password(&self) -> bool {
        matches!(self, Self::WrongPassword | Self::WrongKeyPassword)
    }
}
