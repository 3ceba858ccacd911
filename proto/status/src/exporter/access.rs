//! Password and TLS of the exporter's port: the section `httpServer` of its file (Java: `HTTPServerFactory`).

use std::error::Error;
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto_runtime::process::console::env_var;
use proto_security::java_security::Protection;
use proto_security::tls::{
    Acceptor, ClientAuth, Password, Revocation, Settings, StoreSettings, TlsError,
};
use ring::{digest, pbkdf2};
use subtle::ConstantTimeEq;
use tokio::sync::Mutex;

use super::Server;
use super::file::{FileError, Node};
use crate::http::Https;

const MAX_WAITING_CHECKS: usize = 8;
const HANDSHAKE_SILENCE: Duration = Duration::from_secs(30);

/// The user of HTTP's basic authentication.
pub(super) struct Login {
    user: String,
    hashing: Hashing,
    salt: String,
    hash: Vec<u8>,
    /// the hash of the credentials that were right, so that Prometheus does not wait behind wrong ones
    accepted: OnceLock<digest::Digest>,
    /// held during a check, which can take a second
    turn: Arc<Mutex<()>>,
}

enum Hashing {
    Digest(&'static digest::Algorithm),
    Pbkdf2(pbkdf2::Algorithm, NonZeroU32),
}

impl Login {
    pub(super) fn read(authentication: &Node) -> Result<Self, FileError> {
        authentication.check_keys(&["basic"])?;
        let basic = authentication.require("basic")?;
        let algorithm = basic.text_of("algorithm")?;
        let (hashing, salt, hash) = match algorithm.filter(|a| !a.eq_ignore_ascii_case("plaintext"))
        {
            None => {
                let password = resolve(&basic.require("password")?)?;
                let hash = hash_with_salt(&digest::SHA256, "", password.as_bytes());
                (Hashing::Digest(&digest::SHA256), String::new(), hash)
            }
            Some(algorithm) => {
                let hashing = read_hashing(&algorithm, &basic)?;
                let hash = read_hash(&basic.require("passwordHash")?, &hashing)?;
                (hashing, basic.require("salt")?.text()?, hash)
            }
        };
        let user = resolve(&basic.require("username")?)?;
        Ok(Self { user, hashing, salt, hash, accepted: OnceLock::new(), turn: Arc::default() })
    }

    /// Checks the header `Authorization`.
    pub(super) async fn admits(self: Arc<Self>, header: Option<&str>) -> bool {
        let header = header.and_then(|header| header.split_once(' '));
        let basic = header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Basic"));
        let Some(credentials) = basic.and_then(|(_, text)| STANDARD.decode(text).ok()) else {
            return false;
        };

        let fingerprint = digest::digest(&digest::SHA256, &credentials);
        if self.accepted.get().is_some_and(|known| is_equal(known.as_ref(), fingerprint.as_ref())) {
            return true;
        }

        // Each waiting check has a reference, and holds one of the port's connections.
        if Arc::strong_count(&self.turn) > MAX_WAITING_CHECKS {
            return false;
        }

        let turn = self.turn.clone().lock_owned().await;
        let check = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let is_right = self.verify(&credentials);
            if is_right {
                let _ = self.accepted.set(fingerprint);
            }
            is_right
        });
        check.await.unwrap_or(false)
    }

    fn verify(&self, credentials: &[u8]) -> bool {
        let Some(colon) = credentials.iter().position(|byte| *byte == b':') else {
            return false;
        };

        let user = &credentials[..colon];
        let password = &credentials[colon + 1..];
        let has_password = match self.hashing {
            Hashing::Digest(by) => is_equal(&hash_with_salt(by, &self.salt, password), &self.hash),
            Hashing::Pbkdf2(by, rounds) => {
                pbkdf2::verify(by, rounds, self.salt.as_bytes(), password, &self.hash).is_ok()
            }
        };
        has_password & is_equal(user, self.user.as_bytes())
    }
}

fn is_equal(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

fn hash_with_salt(algorithm: &'static digest::Algorithm, salt: &str, password: &[u8]) -> Vec<u8> {
    digest::digest(algorithm, &[salt.as_bytes(), b":", password].concat()).as_ref().to_vec()
}

fn read_hashing(algorithm: &str, basic: &Node) -> Result<Hashing, FileError> {
    let (function, default_rounds) = match algorithm {
        "SHA-1" => return Ok(Hashing::Digest(&digest::SHA1_FOR_LEGACY_USE_ONLY)),
        "SHA-256" => return Ok(Hashing::Digest(&digest::SHA256)),
        "SHA-512" => return Ok(Hashing::Digest(&digest::SHA512)),
        "PBKDF2WithHmacSHA1" => (pbkdf2::PBKDF2_HMAC_SHA1, "1300000"),
        "PBKDF2WithHmacSHA256" => (pbkdf2::PBKDF2_HMAC_SHA256, "600000"),
        "PBKDF2WithHmacSHA512" => (pbkdf2::PBKDF2_HMAC_SHA512, "210000"),
        _ => return Err(basic.error("has an unknown algorithm")),
    };

    // Agents take keyLength as bytes, and later ones also as bits.
    let bytes = basic.require("passwordHash")?.text()?.replace(':', "").len() / 2;
    let length = basic.text_of("keyLength")?.map_or(Ok(128), |length| length.parse());
    if length != Ok(bytes) && length != Ok(bytes * 8) {
        return Err(basic.error("has a passwordHash whose length is not keyLength"));
    }

    let rounds = basic.text_of("iterations")?.as_deref().unwrap_or(default_rounds).parse();
    Ok(Hashing::Pbkdf2(function, rounds.map_err(|_| basic.error("has invalid iterations"))?))
}

fn read_hash(node: &Node, hashing: &Hashing) -> Result<Vec<u8>, FileError> {
    // Agents before 1.0 expect a digest without its leading zeros.
    let width = match hashing {
        Hashing::Digest(algorithm) => algorithm.output_len() * 2,
        Hashing::Pbkdf2(..) => 0,
    };
    let hex = format!("{:0>width$}", node.text()?.replace(':', ""));
    let bytes =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok());
    bytes.collect::<Option<_>>().ok_or_else(|| node.error("is not hexadecimal"))
}

/// Returns a text, or for `${NAME}` the value of that variable.
fn resolve(node: &Node) -> Result<String, FileError> {
    let text = node.text()?;
    let value = match text.trim().strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) {
        Some(name) => env_var(name.trim()).unwrap_or_default().trim().to_owned(),
        None => text,
    };
    if value.trim().is_empty() {
        Err(node.error("is empty, or names a variable that is not set"))
    } else {
        Ok(value)
    }
}

/// Reads the section `ssl`, and the stores that it names.
pub(super) fn read_https(ssl: &Node, server: &dyn Server) -> Result<Https, FileError> {
    ssl.check_keys(&[
        "keyStore",
        "certificate",
        "trustStore",
        "mutualTLS",
        "protocols",
        "ciphers",
    ])?;

    let key_store = read_store(ssl, "keyStore", server)?;
    let content = key_store.read().map_err(|error| Box::new(TlsError::KeyStore(error)))?;
    if content.keys.len() + content.unreadable_keys.len() > 1 {
        return Err(ssl.error("names a key store with several keys: keep only that of the alias"));
    }

    let is_mutual = ssl.is_set("mutualTLS")?;
    let protocols = read_list(ssl, "protocols")?;
    let allows = |name| protocols.is_empty() || protocols.iter().any(|one| one == name);
    let mut settings = Settings {
        key_store: Some(key_store),
        trust_store: is_mutual.then(|| read_store(ssl, "trustStore", server)).transpose()?,
        client_auth: if is_mutual { ClientAuth::Need } else { ClientAuth::None },
        tls12: allows("TLSv1.2"),
        tls13: allows("TLSv1.3"),
        ciphers: read_list(ssl, "ciphers")?,
        ..Settings::default()
    };
    apply_java_options(&mut settings, server)
        .map_err(|why| ssl.error(format!("cannot be served: {why}")))?;
    let acceptor = Acceptor::new("the JMX exporter's port", settings, HANDSHAKE_SILENCE, None);
    Ok(Https { acceptor: acceptor.map_err(Box::new)?, plain_connections: None })
}

/// Applies the options that restrict all TLS of a Java machine. The error names one that is not in force.
fn apply_java_options(settings: &mut Settings, server: &dyn Server) -> Result<(), Box<dyn Error>> {
    let property = |name: &str| Some((server.java_property(name)?, "the Java options".to_owned()));
    if settings.trust_store.is_some() {
        settings.revocation = Revocation::default().with_java_options(property)?;
    }

    let protection = Protection {
        ports: vec![settings.clone()],
        connects_with_tls: false,
        sets_protocols: false,
        mechanisms: Vec::new(),
        keys: ["httpServer.ssl.protocols", "httpServer.ssl.ciphers"],
    };
    Ok(protection.check(&property)?)
}

fn read_store(ssl: &Node, key: &str, server: &dyn Server) -> Result<StoreSettings, FileError> {
    let read = |field, suffix| match ssl.get(key).and_then(|store| store.get(field)) {
        Some(node) => resolve(&node).map(Some),
        None => Ok(server.java_property(&format!("javax.net.ssl.{key}{suffix}"))),
    };
    let path = read("filename", "")?.ok_or_else(|| ssl.error(format!("has no {key}.filename")))?;
    Ok(StoreSettings::file(
        path,
        read("password", "Password")?.map_or(Password::None, Password::Text),
    ))
}

fn read_list(ssl: &Node, key: &str) -> Result<Vec<String>, FileError> {
    let text = ssl.text_of(key)?.unwrap_or_default();
    Ok(text.split([',', ' ']).filter(|word| !word.is_empty()).map(str::to_owned).collect())
}
