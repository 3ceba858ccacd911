//! Settings of a server that is the voter of a Kafka node: its cluster, and the protection of its one port.
//!
//! The node writes the file that `voter.securityFile` names. It has these keys:
//!
//! | key | value |
//! | --- | --- |
//! | `ssl.*` | the listener's keys, as Kafka spells them. With a key store, the port has TLS |
//! | `ssl.crl.enable` | `true` if the lists that certificates name are fetched |
//! | `certificate.users` | `any`, or `listed`. If it is set, the mapping rules give each peer a user |
//! | `certificate.user.N` | a user that may use the port |
//! | `sasl.user.N`, `sasl.password.N` | a user that may log in. With one, each peer must log in |
//! | `login.user`, `login.password` | the login of this voter at the others |

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::java::properties::Properties;
use proto::zk::client::Login;
use proto_security::kafka::ssl;
use proto_security::tls::Settings as TlsSettings;

use super::access::Access;
use super::error::ConfigError;
use super::resolve::Settings;
use super::sasl::{PeerLogin, QuorumAuth};
use crate::auth::sasl::SaslLogins;

pub(super) const CLUSTER_ID: &str = "voter.clusterId";
pub(super) const SECURITY_FILE: &str = "voter.securityFile";

#[derive(Debug, Clone, PartialEq)]
pub struct VoterConfig {
    pub cluster_id: String,
    pub tls: Option<TlsSettings>,
    /// `None`: a certificate does not name a user
    pub certificate_users: Option<CertificateUsers>,
    /// the users of all three channels, and this voter's own
    pub logins: Option<Arc<QuorumAuth>>,
}

/// Users that certificates stand for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateUsers {
    /// `ssl.principal.mapping.rules`
    pub rules: String,
    /// `None`: any user may use the port
    pub allowed: Option<Vec<String>>,
}

impl VoterConfig {
    /// Requires the login of clients, if this voter has users.
    pub(super) fn restrict(&self, access: &mut Access) {
        let Some(logins) = &self.logins else {
            return;
        };
        access.sasl = true;
        access.enforced = true;
        access.schemes = vec!["sasl".to_owned()];
        access.logins = SaslLogins { users: Some(logins.users.clone()), ..SaslLogins::default() };
    }
}

pub(super) fn is_voter(set: &Settings) -> bool {
    set.value(CLUSTER_ID).is_some()
}

/// `file` has the content of `voter.securityFile`.
pub(super) fn read_voter(
    set: &Settings,
    file: Option<&Properties>,
) -> Result<Option<VoterConfig>, ConfigError> {
    if set.value(SECURITY_FILE).is_some() && (file.is_none() || !is_voter(set)) {
        return Err(ConfigError::security(format!(
            "{}: it counts only in zoo.cfg, next to {CLUSTER_ID}.",
            set.describe_key(SECURITY_FILE)
        )));
    }
    if !is_voter(set) {
        return Ok(None);
    }

    let empty = Properties::default();
    let file = file.unwrap_or(&empty);
    let tls = ssl::settings(|key| file.value(key).map(str::to_owned));
    let mut tls = tls.map_err(|why| {
        ConfigError::security(format!("{}: {}: {why}.", file.source(), why.key()))
    })?;
    tls.revocation.uses_distribution_points |= file.value("ssl.crl.enable") == Some("true");
    Ok(Some(VoterConfig {
        cluster_id: set.text(CLUSTER_ID),
        tls: tls.key_store.is_some().then_some(tls),
        certificate_users: read_certificate_users(file),
        logins: read_logins(file).map(Arc::new),
    }))
}

/// The values of `PREFIX.0`, `PREFIX.1` and so on.
fn numbered_values<'a>(file: &'a Properties, prefix: &'a str) -> impl Iterator<Item = String> + 'a {
    (0..).map_while(move |n: u32| file.value(&format!("{prefix}.{n}")).map(str::to_owned))
}

fn read_certificate_users(file: &Properties) -> Option<CertificateUsers> {
    let is_restricted = file.value("certificate.users")? != "any";
    Some(CertificateUsers {
        rules: file.value("ssl.principal.mapping.rules").unwrap_or("DEFAULT").to_owned(),
        allowed: is_restricted.then(|| numbered_values(file, "certificate.user").collect()),
    })
}

fn read_logins(file: &Properties) -> Option<QuorumAuth> {
    file.value("sasl.user.0")?;
    let names = numbered_values(file, "sasl.user");
    let users: BTreeMap<_, _> = names.zip(numbered_values(file, "sasl.password")).collect();
    let login = file.value("login.user").zip(file.value("login.password"));
    let login = login.map(|(user, password)| {
        PeerLogin::Password(Login { user: user.to_owned(), password: password.to_owned() })
    });
    Some(QuorumAuth { users, kerberos: None, canonicalizes_hosts: false, login, is_required: true })
}
