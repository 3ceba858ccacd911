//! Settings of TLS, and what rustls makes of them and of the stores that they name.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto_runtime::process::java_options::property;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite as suites;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ServerConfig, SignatureScheme, SupportedCipherSuite, SupportedProtocolVersion,
};

use super::certificate::{Fields, Summary};
use super::error::{FileError, ReadError, StoreError, TlsError};
use super::groups::{self, NotingGroups};
use super::pkix::{Usage, WeakAlgorithms};
use super::revocation::Revocation;
use super::store::{self, KeyEntry, Store, add_public_key, build_chain};
use super::verify::{ClientVerifier, PeerCheck, ServerVerifier};
use crate::SharedError;

/// Authorities of the system, on Debian, Red Hat, SUSE and Alpine.
const SYSTEM_TRUST_STORES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Where keys or certificates are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    File(PathBuf),
    /// PEM that stands in a configuration, and the key of it
    Text {
        key: String,
        pem: String,
    },
}

#[derive(Clone, PartialEq, Eq, Default)]
pub enum Password {
    #[default]
    None,
    Text(String),
    /// the first line of this file
    File(PathBuf),
}

/// Passwords stay out of logs.
impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Text(_) => "Text([hidden])",
            Self::File(_) => "File",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreSettings {
    pub source: Source,
    pub password: Password,
    /// of the keys in it, where that is another one
    pub key_password: Password,
}

/// Whether clients show a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    Want,
    Need,
}

/// The peers to which a side shows its certificate. They decide which checks a renewed one has to pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// The clients of this server, whose trust stores are unknown.
    Clients,
    /// The servers of the same cluster, in both directions.
    Peers,
    /// The servers whose client this server is.
    Servers,
}

/// One side's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub key_store: Option<StoreSettings>,
    pub trust_store: Option<StoreSettings>,
    /// counts for servers
    pub client_auth: ClientAuth,
    /// counts for clients: the certificate must be for the name that the server was called by
    pub checks_names: bool,
    pub tls12: bool,
    pub tls13: bool,
    /// Java's names of cipher suites; all that are safe when empty
    pub ciphers: Vec<String>,
    pub weak: WeakAlgorithms,
    pub revocation: Revocation,
    pub audience: Audience,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            key_store: None,
            trust_store: None,
            client_auth: ClientAuth::Need,
            checks_names: true,
            tls12: true,
            tls13: true,
            ciphers: Vec::new(),
            weak: WeakAlgorithms::default(),
            revocation: Revocation::default(),
            audience: Audience::Clients,
        }
    }
}

/// Contents of the files.
#[derive(Debug, Clone)]
pub(super) struct Material {
    pub(super) keys: Vec<Arc<CertifiedKey>>,
    pub(super) trusted: Option<Vec<CertificateDer<'static>>>,
    pub(super) peers: Arc<PeerCheck>,
    /// for the log
    pub(super) notes: Vec<String>,
}

impl Source {
    /// Names it in messages.
    pub fn name(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Text { key, .. } => key.clone(),
        }
    }

    fn read(&self) -> Result<Vec<u8>, FileError> {
        match self {
            Self::File(path) => read_file(path),
            Self::Text { pem, .. } => Ok(pem.clone().into_bytes()),
        }
    }
}

pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, FileError> {
    /// The longest store of authorities has a few hundred kilobytes.
    const MAX_BYTES: u64 = 64 << 20;
    let failed = |error: std::io::Error| FileError::Unreadable {
        path: path.into(),
        error: SharedError::new(error),
    };
    match std::fs::metadata(path).map_err(failed)? {
        file if !file.is_file() => Err(FileError::NotFile(path.into())),
        file if file.len() > MAX_BYTES => Err(FileError::TooLong(path.into())),
        _ => std::fs::read(path).map_err(failed),
    }
}

impl Password {
    fn read(&self) -> Result<Option<String>, FileError> {
        match self {
            Self::None => Ok(None),
            Self::Text(text) => Ok(Some(text.clone())),
            Self::File(path) => {
                let text = String::from_utf8(read_file(path)?)
                    .map_err(|_| FileError::NotText(path.clone()))?;
                let text = text.strip_suffix('\n').unwrap_or(&text);
                Ok(Some(text.strip_suffix('\r').unwrap_or(text).to_owned()))
            }
        }
    }

    fn file(&self) -> Option<&PathBuf> {
        match self {
            Self::File(path) => Some(path),
            _ => None,
        }
    }
}

impl StoreSettings {
    /// A store in a file, whose keys have its own password.
    pub fn file(path: impl Into<PathBuf>, password: Password) -> Self {
        Self { source: Source::File(path.into()), password, key_password: Password::None }
    }

    pub fn read(&self) -> Result<Store, ReadError> {
        let bytes = self.source.read().map_err(ReadError::File)?;
        let password = self.password.read().map_err(ReadError::PasswordFile)?;
        let key_password = self.key_password.read().map_err(ReadError::PasswordFile)?;
        let store = store::read(&bytes, password.as_deref(), key_password.as_deref());
        store.map_err(|cause| ReadError::Content { store: self.source.name(), cause })
    }

    fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let own = match &self.source {
            Source::File(path) => Some(path),
            Source::Text { .. } => None,
        };
        let passwords = [self.password.file(), self.key_password.file()];
        own.into_iter().chain(passwords.into_iter().flatten())
    }
}

impl Settings {
    /// Gives a client without a trust store the one that the options of a Java machine name, or else the system's authorities.
    pub fn trust_defaults(&mut self, java_options: &str) {
        let get = |name| property(java_options, name).filter(|value| !value.is_empty());
        let of_java = || {
            let password = get("javax.net.ssl.trustStorePassword").map(Password::Text);
            Some(StoreSettings::file(
                get("javax.net.ssl.trustStore")?,
                password.unwrap_or_default(),
            ))
        };

        let of_system = || {
            let path = SYSTEM_TRUST_STORES.into_iter().find(|path| Path::new(path).exists())?;
            Some(StoreSettings::file(path, Password::None))
        };
        self.trust_store = self.trust_store.take().or_else(of_java).or_else(of_system);
    }

    /// The files whose content counts.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let stores = [&self.key_store, &self.trust_store];
        let of_stores = stores.into_iter().flatten().flat_map(StoreSettings::files);
        of_stores.chain(&self.revocation.file)
    }

    pub(super) fn read(&self) -> Result<Material, TlsError> {
        let mut notes = Vec::new();
        let keys = match &self.key_store {
            Some(settings) => {
                let name = settings.source.name();
                let store = settings.read().map_err(TlsError::KeyStore)?;
                let mut keys = Vec::new();
                let mut unusable = store.unreadable_keys;
                for entry in &store.keys {
                    match certified_key(entry, self.weak) {
                        Ok(key) => keys.push(key),
                        Err(why) => unusable.push(why),
                    }
                }

                if keys.is_empty() {
                    let cause = unusable.into_iter().next().unwrap_or(StoreError::NoPrivateKey);
                    return Err(TlsError::NoUsableKey { store: name, cause });
                }

                for why in unusable {
                    notes.push(format!("{name} {why}; its other keys are used"));
                }

                keys
            }
            None => Vec::new(),
        };

        let trusted = match &self.trust_store {
            Some(settings) => {
                let store = settings.read().map_err(TlsError::TrustStore)?;
                let name = settings.source.name();
                let trusted = if !store.trusted.is_empty() {
                    let trusts_only_own_keys = store.trusted.len() <= store.keys.len();
                    if trusts_only_own_keys && !store.unmarked.is_empty() {
                        notes.push(format!(
                            "{name} trusts only the certificate of its own key, as in Java: to trust its \
                             authority too, add that with keytool -importcert"
                        ));
                    }
                    store.trusted
                } else if store.unmarked.is_empty() {
                    return Err(TlsError::NothingTrusted { store: name });
                } else {
                    notes.push(format!(
                        "{name} marks no certificate as trusted, so all {} of it are; Java's servers trust none \
                         of them: write the file with keytool -importcert for both",
                        store.unmarked.len()
                    ));
                    store.unmarked
                };
                Some(trusted)
            }
            None => None,
        };
        let anchors = trusted.clone().unwrap_or_default();
        let peers = PeerCheck::new(self.trust_store_name(), anchors, self.weak, &self.revocation)
            .map_err(TlsError::CrlFile)?;
        let mut material = Material { peers: Arc::new(peers), keys, trusted, notes };
        material.rank_keys(self.weak);
        Ok(material)
    }

    fn trust_store_name(&self) -> String {
        let store = self.trust_store.as_ref();
        store.map_or_else(
            || "a trust store (none is configured)".to_owned(),
            |store| store.source.name(),
        )
    }

    fn crypto_provider(&self, side: Usage) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut all = vec![
            suites::TLS13_AES_128_GCM_SHA256,
            suites::TLS13_AES_256_GCM_SHA384,
            suites::TLS13_CHACHA20_POLY1305_SHA256,
            suites::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
            suites::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
            suites::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
            suites::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
            suites::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
            suites::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ];

        if !has_aes() {
            all.sort_by_key(|suite| !java_suite_name(suite).contains("CHACHA20"));
        }

        if !self.ciphers.is_empty() {
            all.retain(|suite| self.ciphers.iter().any(|name| *name == java_suite_name(suite)));
            if all.is_empty() {
                return Err(TlsError::NoCipherSuite(self.ciphers.clone()));
            }
        }

        Ok(Arc::new(CryptoProvider {
            cipher_suites: all,
            kx_groups: groups::for_side(side),
            ..base_provider()
        }))
    }

    fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let mut versions = Vec::new();
        if self.tls13 {
            versions.push(&TLS13);
        }
        if self.tls12 {
            versions.push(&TLS12);
        }
        versions
    }

    pub(super) fn server_config(&self, material: &Material) -> Result<ServerConfig, TlsError> {
        let provider = self.crypto_provider(Usage::Server)?;
        let keys = Keys(material.keys.clone());
        if keys.0.is_empty() {
            return Err(TlsError::NoKeyStore);
        }

        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&self.versions())
            .map_err(TlsError::Protocols)?;
        let builder = match self.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            asked => builder.with_client_cert_verifier(Arc::new(ClientVerifier {
                trust: material.peers.clone(),
                is_optional: asked == ClientAuth::Want,
            })),
        };

        let mut config = builder.with_cert_resolver(Arc::new(NotingGroups(keys)));
        // Java never resumes a session, and old clients take a ticket for an error.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.ignore_client_order = !has_aes();
        Ok(config)
    }

    pub(super) fn client_config(&self, material: &Material) -> Result<ClientConfig, TlsError> {
        let provider = self.crypto_provider(Usage::Client)?;
        let keys = Keys(material.keys.clone());
        if material.trusted.is_none() {
            return Err(TlsError::NoTrustStore);
        }

        let verifier =
            ServerVerifier { trust: material.peers.clone(), checks_names: self.checks_names };
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&self.versions())
            .map_err(TlsError::Protocols)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(keys));
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

impl Material {
    /// Puts the key with the fewest faults at this moment first, and returns whether the order has changed. The first key
    /// that fits a handshake is used, and Java prefers one whose certificate is valid.
    pub(super) fn rank_keys(&mut self, weak: WeakAlgorithms) -> bool {
        let before = self.keys.clone();
        self.keys.sort_by_cached_key(|key| super::own::count_faults(&key.cert, weak));
        !self.keys.iter().zip(&before).all(|(now, before)| Arc::ptr_eq(now, before))
    }

    /// Own certificates, and the trusted ones.
    pub(super) fn summaries(&self) -> (Vec<Summary>, Vec<Summary>) {
        let own = self.keys.iter().filter_map(|own| own.cert.first());
        let trusted = self.trusted.iter().flatten();
        (own.filter_map(Summary::parse).collect(), trusted.filter_map(Summary::parse).collect())
    }
}

#[allow(
    deprecated,
    reason = "for want of post-quantum key exchange, which Java's clients lack too"
)]
fn base_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Java's name of a cipher suite.
fn java_suite_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1)
}

/// Whether the processor encrypts AES itself. A Raspberry Pi 4 does not.
fn has_aes() -> bool {
    #[cfg(target_arch = "x86_64")]
    return std::arch::is_x86_feature_detected!("aes");
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes");
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    false
}

/// A side's own keys, of which the other side's abilities choose one.
#[derive(Debug)]
struct Keys(Vec<Arc<CertifiedKey>>);

impl Keys {
    fn choose(&self, schemes: &[SignatureScheme]) -> Option<&Arc<CertifiedKey>> {
        self.0.iter().find(|own| own.key.choose_scheme(schemes).is_some())
    }
}

fn certified_key(entry: &KeyEntry, weak: WeakAlgorithms) -> Result<Arc<CertifiedKey>, StoreError> {
    let Some(first) = entry.chain.first() else {
        return Err(StoreError::NoCertificate);
    };

    let completed = match &entry.key {
        PrivateKeyDer::Pkcs8(key) => add_public_key(key.secret_pkcs8_der(), first),
        _ => None,
    };
    let key = match completed {
        Some(key) => PrivatePkcs8KeyDer::from(key).into(),
        None => entry.key.clone_key(),
    };
    let key = super::keys::load(&key, weak)?;
    let public = key.public_key();
    let is_own = |der: &&CertificateDer<'static>| match (&public, Fields::read(der)) {
        (Some(public), Some(fields)) => public.as_ref() == fields.public_key,
        _ => public.is_none(),
    };
    let Some(own) = entry.chain.iter().find(is_own) else {
        return Err(StoreError::OtherCertificate);
    };

    let chain = build_chain(own.clone(), &entry.chain);
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}

impl ResolvesServerCert for Keys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.choose(hello.signature_schemes()).cloned()
    }
}

impl ResolvesClientCert for Keys {
    /// A key whose authority the server knows, or else any: the server may know its certificate itself.
    fn resolve(
        &self,
        authorities: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let is_known = |own: &&Arc<CertifiedKey>| {
            let mut chain = own.cert.iter().filter_map(|der| Fields::read(der));
            own.key.choose_scheme(schemes).is_some()
                && chain.any(|fields| authorities.contains(&fields.issuer))
        };
        let known = self.0.iter().find(is_known);
        known.or_else(|| self.choose(schemes)).cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}
