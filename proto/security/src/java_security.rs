//! Properties with which a Java machine restricts the peers of its program. These servers do not apply them, so one that
//! would refuse a peer that the server admits ends the start. Mirrors `java.security.Security`, `SSLConfiguration` and
//! `DisabledAlgorithmConstraints` of the JDK.

use std::io::{self, ErrorKind};

use proto::java::properties::{Properties, PropertiesError};
use proto::java::text::{is_word, trim};
use proto_runtime::process::java_options::{CHECK_REVOCATION, read_file};

use crate::tls::{Revocation, Settings};

const FILE: &str = "java.security.properties";

/// Groups of the key exchange that a handshake may use.
const GROUPS: [&str; 4] = ["x25519", "secp256r1", "secp384r1", "secp521r1"];
/// Beginnings of the names of protocols, algorithms and curves that no handshake uses, in capitals.
const NEVER_USED: &str = "SSL DTLS MD2 MD5 SHA1 SHA-1 RC2 RC4 DES 3DES DH DIFFIEHELLMAN DSA ECDH_ ANON NULL EXPORT KRB5 \
    K_ C_ M_ B_ IDEA SEED CAMELLIA ARIA PSK SRP FFDHE SECT SECP1 SECP22 SECP256K X9.62 BRAINPOOL RSA_EXPORT \
    RSA_PKCS1_SHA1 ECDSA_SHA1 HMACMD5 HMACSHA1 RIPEMD";
/// The providers that the JDK brings along.
const PROVIDERS: &str =
    "SUN SunRsaSign SunEC SunJSSE SunJCE SunJGSS SunSASL XMLDSig SunPCSC JdkLDAP JdkSASL SunPKCS11";
/// Names of the JDK's own trust managers.
pub const TRUST_MANAGERS: [&str; 5] = ["PKIX", "SunPKIX", "SunX509", "X509", "X.509"];

/// The protection that a server has, which decides the properties that matter.
#[derive(Debug)]
pub struct Protection {
    /// of each port with TLS
    pub ports: Vec<Settings>,
    /// whether the server opens connections with TLS
    pub connects_with_tls: bool,
    /// Apache's server always sets its own versions of TLS, so that the list of the JDK has no effect.
    pub sets_protocols: bool,
    /// names of the SASL mechanisms that it serves
    pub mechanisms: Vec<&'static str>,
    /// its keys for the versions of TLS and for the cipher suites
    pub keys: [&'static str; 2],
}

/// A Java option that ends the start. The text is a sentence without its full stop.
#[derive(Debug, thiserror::Error)]
pub enum RestrictionError {
    #[error("{variable}: -D{name}={value}: {restriction}")]
    SystemProperty { variable: String, name: &'static str, value: String, restriction: Restriction },
    #[error("{path}, line {line} (-D{FILE} of {variable}): {name}: {restriction}")]
    SecurityProperty {
        path: String,
        line: u32,
        variable: String,
        name: String,
        restriction: Box<Restriction>,
    },
    #[error("{variable}: -D{FILE}: the file cannot be read: {error}")]
    UnreadableFile { variable: String, error: io::Error },
    #[error(transparent)]
    MalformedFile(#[from] PropertiesError),
}

const REMOVE: &str = "remove it, or keep Apache's server";

/// A restriction that is not in force. `key` is the server's own key for the same purpose.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Restriction {
    #[error("this server does not apply the policy of a security manager: {REMOVE}")]
    SecurityManager,
    #[error(
        "krb5.conf decides whose principals become users: write this realm there as default_realm"
    )]
    Realm,
    #[error("this server would accept TLSv1.2: write the same list in {key}")]
    Protocols { key: &'static str },
    #[error("this server would accept other suites: write the same list in {key}")]
    CipherSuites { key: &'static str },
    #[error("this server does not ask for that in TLSv1.2: write only TLSv1.3 in {key}")]
    LegacyHandshake { key: &'static str },
    #[error("this server does not apply this limit of TLS: {REMOVE}")]
    TlsLimit,
    #[error("{}", Revocation::NO_OCSP)]
    Ocsp,
    #[error("this server also needs a list for each intermediate authority: {REMOVE}")]
    LeafRevocationOnly,
    #[error("this Java class cannot be loaded, and it may refuse peers: {REMOVE}")]
    JavaClass,
    #[error("this server reads no further file: write its lines here")]
    Include,
    #[error("this server would serve {0}: remove that mechanism from its configuration")]
    Mechanism(&'static str),
    #[error(
        "this server does not read that JAAS file: name it by -Djava.security.auth.login.config instead"
    )]
    JaasUrl,
    #[error("this server would accept {entry}: list the others in {key}")]
    ServedAlgorithm { entry: String, key: &'static str },
    #[error("this server does not apply the entry {entry}: {REMOVE}")]
    UnknownAlgorithm { entry: String },
}

/// Returns the value of a system property, and the variable that has it.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<(String, String)>;

fn items(list: &str) -> impl Iterator<Item = &str> {
    let items = list.trim_matches('"').split(',').map(trim);
    items.filter(|item| !item.is_empty())
}

fn has_item(list: &str, name: &str) -> bool {
    items(list).any(|item| item.eq_ignore_ascii_case(name))
}

impl Protection {
    /// Refuses the first restriction that is not in force.
    pub fn check(&self, property: Lookup<'_>) -> Result<(), RestrictionError> {
        for name in [
            "java.security.manager",
            "java.security.krb5.realm",
            "jdk.tls.server.protocols",
            "jdk.tls.server.cipherSuites",
            "jdk.tls.namedGroups",
            "jdk.tls.server.SignatureSchemes",
            "jdk.tls.maxCertificateChainLength",
            "jdk.tls.server.maxInboundCertificateChainLength",
            "jdk.tls.maxHandshakeMessageSize",
            "jdk.tls.allowLegacyMasterSecret",
            "sun.security.ssl.allowLegacyHelloMessages",
        ] {
            let Some((value, variable)) = property(name) else {
                continue;
            };
            if let Some(restriction) = self.judge_system_property(name, &value) {
                return Err(RestrictionError::SystemProperty {
                    variable,
                    name,
                    value,
                    restriction,
                });
            }
        }
        self.check_file(property)
    }

    fn has_tls(&self) -> bool {
        self.connects_with_tls || !self.ports.is_empty()
    }

    fn judge_system_property(&self, name: &str, value: &str) -> Option<Restriction> {
        let [protocols, suites] = self.keys;
        let is_below = |usual: u32| value.parse().is_ok_and(|limit: u32| limit < usual);
        let serves_tls12 = self.ports.iter().any(|port| port.tls12);

        match name {
            "java.security.manager" => {
                (!["allow", "disallow"].contains(&value)).then_some(Restriction::SecurityManager)
            }
            "java.security.krb5.realm" => (self.mechanisms.contains(&"GSSAPI")
                && crate::kerberos::default_realm().as_deref() != Some(value))
            .then_some(Restriction::Realm),
            _ if self.ports.is_empty() || value.is_empty() => None,
            "jdk.tls.server.protocols" => {
                (serves_tls12 && !self.sets_protocols && !has_item(value, "TLSv1.2"))
                    .then_some(Restriction::Protocols { key: protocols })
            }
            // The server's own list outranks it in Java too.
            "jdk.tls.server.cipherSuites" => self
                .ports
                .iter()
                .any(|port| port.ciphers.is_empty())
                .then_some(Restriction::CipherSuites { key: suites }),
            "jdk.tls.namedGroups" => {
                GROUPS.iter().any(|group| !has_item(value, group)).then_some(Restriction::TlsLimit)
            }
            "jdk.tls.maxCertificateChainLength" => is_below(10).then_some(Restriction::TlsLimit),
            "jdk.tls.server.maxInboundCertificateChainLength" => {
                is_below(8).then_some(Restriction::TlsLimit)
            }
            "jdk.tls.maxHandshakeMessageSize" => is_below(32_768).then_some(Restriction::TlsLimit),
            "jdk.tls.allowLegacyMasterSecret" | "sun.security.ssl.allowLegacyHelloMessages" => {
                (serves_tls12 && is_word(value, "false"))
                    .then_some(Restriction::LegacyHandshake { key: protocols })
            }
            _ => Some(Restriction::TlsLimit),
        }
    }

    /// Checks the file of security properties. Java ignores one that does not exist.
    fn check_file(&self, property: Lookup<'_>) -> Result<(), RestrictionError> {
        let Some((location, variable)) = property(FILE) else {
            return Ok(());
        };
        if !self.has_tls() && self.mechanisms.is_empty() {
            return Ok(());
        }

        let path = proto::java::jaas::path_of(&location);
        let text = match read_file(path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound && !path.contains("://") => {
                return Ok(());
            }
            Err(error) => return Err(RestrictionError::UnreadableFile { variable, error }),
        };

        let file = Properties::parse(path, &text)?;
        let is_on = |name: &str| property(name).is_some_and(|(value, _)| is_word(&value, "true"));
        let has_lists = |port: &Settings| port.revocation.uses_distribution_points;
        let checks_revocation =
            self.has_tls() && is_on(CHECK_REVOCATION) || self.ports.iter().any(has_lists);
        for entry in file.iter() {
            let name = entry.key.as_str();
            let value = trim(&entry.value);
            let why = match name {
                "ocsp.enable" => {
                    (checks_revocation && is_word(value, "true")).then_some(Restriction::Ocsp)
                }
                "com.sun.security.onlyCheckRevocationOfEECert" => (checks_revocation
                    && is_word(value, "true"))
                .then_some(Restriction::LeafRevocationOnly),
                _ => self.judge_security_property(name, value, &file),
            };

            if let Some(restriction) = why {
                return Err(RestrictionError::SecurityProperty {
                    path: path.to_owned(),
                    line: entry.line,
                    variable,
                    name: name.to_owned(),
                    restriction: Box::new(restriction),
                });
            }
        }
        Ok(())
    }

    fn judge_security_property(
        &self,
        name: &str,
        value: &str,
        file: &Properties,
    ) -> Option<Restriction> {
        let is_of_jdk = |class: &str| {
            let packages = ["sun.", "com.sun.", "org.jcp."];
            packages.iter().any(|package| class.starts_with(package))
                || PROVIDERS.split(' ').any(|provider| provider == class)
        };
        match name {
            _ if value.is_empty() => None,
            "include" => Some(Restriction::Include),
            "jdk.sasl.disabledMechanisms" => {
                let served = self.mechanisms.iter().find(|one| has_item(value, one))?;
                Some(Restriction::Mechanism(served))
            }
            "login.configuration.provider" => (!is_of_jdk(value)).then_some(Restriction::JavaClass),
            _ if name.starts_with("login.config.url.") => Some(Restriction::JaasUrl),
            _ if name.starts_with("security.provider.") => {
                (!is_of_jdk(value)).then_some(Restriction::JavaClass)
            }
            _ if !self.has_tls() => None,
            "ssl.TrustManagerFactory.algorithm" => {
                (!TRUST_MANAGERS.iter().any(|one| one.eq_ignore_ascii_case(value)))
                    .then_some(Restriction::JavaClass)
            }
            "jdk.tls.disabledAlgorithms" | "jdk.certpath.disabledAlgorithms" => {
                let mut entries =
                    items(value).flat_map(|entry| match entry.strip_prefix("include ") {
                        Some(other) => items(file.value(trim(other)).unwrap_or_default()).collect(),
                        None => vec![entry],
                    });
                entries.find_map(|entry| self.judge_disabled(entry))
            }
            _ => None,
        }
    }

    /// Judges one entry of a list of disabled algorithms. An unknown one may name something that is in use.
    fn judge_disabled(&self, entry: &str) -> Option<Restriction> {
        let [protocols, suites] = self.keys;
        let capitals = entry.to_ascii_uppercase();
        let words: Vec<&str> = capitals.split_whitespace().collect();
        let is_served = |is_in: &dyn Fn(&Settings) -> bool, key| {
            let why = || Restriction::ServedAlgorithm { entry: entry.to_owned(), key };
            self.ports.iter().any(is_in).then(why)
        };

        let is_harmless = match words[..] {
            ["TLSV1.2"] => return is_served(&|port| port.tls12, protocols),
            ["TLSV1.3"] => return is_served(&|port| port.tls13, protocols),
            [suite] if suite.starts_with("TLS_") => {
                let is_listed = |port: &Settings| {
                    let may_have = port.ciphers.is_empty() || suite.contains('*');
                    may_name_served_suite(suite)
                        && (may_have || port.ciphers.iter().any(|one| one == suite))
                };
                return is_served(&is_listed, suites);
            }
            ["TLSV1" | "TLSV1.0" | "TLSV1.1" | "ECDH"] => true,
            [kind @ ("RSA" | "EC"), "KEYSIZE", operator @ ("<" | "<="), bits] => {
                let least = if kind == "RSA" { 2048 } else { 256 };
                bits.parse::<u32>()
                    .is_ok_and(|bits| bits < least || bits == least && operator == "<")
            }
            // These concern only the authorities and the archives of the JDK.
            [_, "JDKCA", ..] | [_, "USAGE", "SIGNEDJAR", ..] => true,
            [name, ..] => {
                name.contains("CBC")
                    || NEVER_USED.split_whitespace().any(|begin| name.starts_with(begin))
            }
            [] => true,
        };
        (!is_harmless).then(|| Restriction::UnknownAlgorithm { entry: entry.to_owned() })
    }
}

/// Whether a name or a pattern with `*` may match a cipher suite of TLS 1.3, or one with ECDHE and without CBC.
fn may_name_served_suite(name: &str) -> bool {
    let fixed = name.split('*').next().unwrap_or_default();
    let families = ["TLS_AES_", "TLS_CHACHA20_", "TLS_ECDHE_"];
    let is_of = |family: &&str| fixed.starts_with(family) || family.starts_with(fixed);
    families.iter().any(is_of) && !["CBC", "RC4", "NULL"].iter().any(|part| name.contains(part))
}
