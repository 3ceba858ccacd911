//! The schemes that this server knows, and the identities that clients have proved (Java:
//! `ProviderRegistry`, `AuthenticationProvider`).

use proto::zk::acl::Id;

use super::digest::Algorithm;
use super::{digest, ip, sasl};

/// An identity of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub scheme: Box<str>,
    pub id: Box<str>,
}

impl Identity {
    pub fn new(scheme: &str, id: &str) -> Self {
        Self { scheme: scheme.into(), id: id.into() }
    }

    pub fn as_id(&self) -> Id<'_> {
        Id::new(&self.scheme, &self.id)
    }
}

/// Authentication settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Providers {
    /// `zookeeper.skipACL`
    pub skip_acl: bool,
    /// `zookeeper.DigestAuthenticationProvider.enabled`
    pub digest_enabled: bool,
    pub digest_algorithm: Algorithm,
    /// `zookeeper.DigestAuthenticationProvider.superDigest`
    pub super_digest: Option<String>,
    /// the scheme `x509`: clients are named by their certificates
    pub x509: bool,
    /// `zookeeper.X509AuthenticationProvider.superUser`
    pub x509_super: Option<String>,
    /// the scheme `sasl`: its class is configured
    pub sasl: bool,
    /// `zookeeper.letAnySaslUserDoX`: an ACL entry for this id is one for all users of `sasl`
    pub any_sasl_user: Option<String>,
    /// the scheme `ensemble` with `zookeeper.ensembleAuthName`; none when its class is not configured
    pub ensemble: Option<EnsembleNames>,
}

/// Names that this ensemble goes by; none when clients may give any.
pub type EnsembleNames = Option<Vec<String>>;

/// Result of an `auth` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    Proved(Vec<Identity>),
    Failed,
    /// The client wants an ensemble of this name, and this is it, or either side does not care.
    RightEnsemble {
        checked: bool,
    },
    /// The server closes the connection without an answer, so that the client tries another server.
    WrongEnsemble,
}

impl Default for Providers {
    fn default() -> Self {
        Self {
            skip_acl: false,
            digest_enabled: true,
            digest_algorithm: Algorithm::Sha1,
            super_digest: None,
            x509: false,
            x509_super: None,
            sasl: false,
            any_sasl_user: None,
            ensemble: None,
        }
    }
}

impl Providers {
    /// The identities of a client whose certificate has this subject.
    pub fn certificate_identities(&self, subject: &str) -> Vec<Identity> {
        let mut ids = Vec::new();
        if self.x509_super.as_deref() == Some(subject) {
            ids.push(Identity::new("super", subject));
        }
        ids.push(Identity::new("x509", subject));
        ids
    }

    /// May an ACL name this id of this scheme?
    pub fn is_valid(&self, id: Id<'_>) -> bool {
        match id.scheme {
            "ip" => ip::is_valid(id.id),
            "digest" => self.digest_enabled && digest::is_valid(id.id),
            "x509" => self.x509 && proto_security::tls::name::is_valid(id.id),
            "sasl" => self.sasl && sasl::is_valid(id.id),
            _ => false,
        }
    }

    /// Does an ACL entry with scheme `auth` stand for identities of this scheme?
    pub fn is_authenticated(&self, scheme: &str) -> bool {
        match scheme {
            "digest" => self.digest_enabled,
            "x509" => self.x509,
            "sasl" => self.sasl,
            _ => false,
        }
    }

    /// Checks an `auth` request. `address` is the client's.
    pub fn authenticate(&self, scheme: &str, auth: Option<&[u8]>, address: &str) -> Proof {
        match scheme {
            "ip" => Proof::Proved(vec![Identity::new("ip", address)]),
            "digest" if self.digest_enabled => {
                // Java falls over a null.
                let Some(auth) = auth else {
                    return Proof::Failed;
                };
                let id = digest::generate(self.digest_algorithm, &String::from_utf8_lossy(auth));
                let mut ids = Vec::new();
                if self.super_digest.as_ref() == Some(&id) {
                    ids.push(Identity::new("super", ""));
                }
                ids.push(Identity::new("digest", &id));
                Proof::Proved(ids)
            }
            "ensemble" => match &self.ensemble {
                Some(Some(names)) if auth.is_some_and(|auth| !auth.is_empty()) => {
                    let name = String::from_utf8_lossy(auth.unwrap_or_default());
                    if names.iter().any(|known| *known == name) {
                        Proof::RightEnsemble { checked: true }
                    } else {
                        Proof::WrongEnsemble
                    }
                }
                Some(_) => Proof::RightEnsemble { checked: false },
                None => Proof::Failed,
            },
            _ => Proof::Failed,
        }
    }

    /// The name that `whoAmI` shows.
    pub fn user_name<'a>(&self, id: Id<'a>) -> &'a str {
        match id.scheme {
            "ip" => id.id,
            "x509" if self.x509 => id.id,
            "sasl" if self.sasl => id.id,
            "digest" if self.digest_enabled => id.id.split(':').next().unwrap_or_default(),
            _ => "",
        }
    }
}
