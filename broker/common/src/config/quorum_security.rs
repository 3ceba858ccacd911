//! The protection of the controller's listener: its TLS, its users, and the login of this node at the voters.
//!
//! A client of the quorum can read and change all metadata, including ACLs. So with an authorizer only super users may use the
//! port. Apache's controller demands CLUSTER_ACTION, which only super users have until it has loaded its ACLs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proto::java::text::trim;
use proto::sasl::Mechanism;
use proto::zk::client::Login;
use proto_security::tls::{Acceptor, ClientAuth, Connector, Settings as TlsSettings};

use super::authorizer::CLASS;
use super::broker::KafkaConfig;
use super::listeners::{EndPoint, SecurityProtocol};
use super::node::Node;
use super::security_error::SecurityError;
use super::settings::ConfigError;
use super::{sasl, tls};
use crate::security::Principal;

const MECHANISM: &str = "sasl.mechanism.controller.protocol";
const SUPER_USERS: &str = "super.users";

/// The keys of a listener that a voter reads as they are written.
pub(super) const TLS_KEYS: [&str; 14] = [
    "ssl.allow.weak.certificates",
    "ssl.cipher.suites",
    "ssl.crl.location",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
];

/// The peers that may use a voter's port, after its TLS has admitted them.
pub enum Admitted {
    All,
    /// peers whose certificate has a user; with a list, one of these users
    Certificates(Option<Vec<String>>),
    /// peers that log in as one of these users, as this node does with `own`
    Logins {
        passwords: BTreeMap<String, String>,
        own: Login,
    },
    /// the programs that can read the voter's folder
    ThisNode,
}

/// The protection of a voter's port.
pub struct PortSecurity {
    /// keys of TLS without the listener's prefix, and their values; empty without TLS
    pub tls: Vec<(&'static str, String)>,
    pub admitted: Admitted,
}

/// The keys of the listener on which a node reaches the voters.
#[derive(Debug)]
pub struct QuorumSecurity<'a> {
    config: &'a KafkaConfig,
    node: &'a Node,
    listener: EndPoint,
}

impl<'a> QuorumSecurity<'a> {
    pub fn new(config: &'a KafkaConfig, node: &'a Node) -> Self {
        Self { config, node, listener: node.quorum_listener() }
    }

    /// Refuses protection that is not built. Reads no file.
    pub fn check_keys(&self) -> Result<(), ConfigError> {
        let settings = &self.config.settings;
        tls::check_classes(settings, &self.listener)?;
        self.check_mechanism()?;
        if self.listener.protocol.has_tls() && self.tls_settings()?.trust_store.is_none() {
            let why = "the certificates of the controllers are checked with it";
            return Err(settings.missing_key_error("ssl.truststore.location", why));
        }
        if self.node.controller.is_none() {
            return Ok(());
        }

        tls::check(settings, &self.listener, true)?;
        sasl::check(settings, &self.listener, false)?;
        let has_other_nodes = self.node.voters.len() > 1 || !self.node.has_broker;
        if has_other_nodes && self.admits_only_this_node()? {
            let problem = format!(
                "other nodes are User:ANONYMOUS on listener {}, and only super users may use it: give that listener SASL or \
                 client certificates, or add User:ANONYMOUS to {SUPER_USERS}, which gives all rights to each client without \
                 a login",
                self.listener.name
            );
            return Err(settings.invalid_value_error(CLASS, problem));
        }
        Ok(())
    }

    fn check_mechanism(&self) -> Result<(), ConfigError> {
        if !self.listener.protocol.has_sasl() {
            return Ok(());
        }

        let settings = &self.config.settings;
        let name = &self.listener.name;
        let mechanism = settings.protection_text(MECHANISM).map(trim).and_then(Mechanism::by_name);
        let is_enabled = self.node.controller.is_none()
            || sasl::mechanisms(settings, name)?.contains(&Mechanism::Plain);
        if mechanism == Some(Mechanism::Plain) && is_enabled {
            return Ok(());
        }

        let problem = format!(
            "the controllers have only the mechanism PLAIN: write it here and in listener.name.{}.{}, or use SSL with client \
             certificates on listener {name}",
            name.to_lowercase(),
            sasl::MECHANISMS
        );
        Err(settings.invalid_value_error(MECHANISM, problem))
    }

    fn tls_settings(&self) -> Result<TlsSettings, ConfigError> {
        Ok(self.config.read_tls_settings(&self.listener)?.0)
    }

    /// Whether each peer of this listener is User:ANONYMOUS.
    fn is_anonymous(&self) -> Result<bool, ConfigError> {
        Ok(match self.listener.protocol {
            SecurityProtocol::Plaintext => true,
            SecurityProtocol::Ssl => self.tls_settings()?.client_auth == ClientAuth::None,
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => false,
        })
    }

    fn may_use_port(&self, user: &Principal) -> bool {
        self.config.access.as_ref().is_none_or(|rules| rules.super_users.contains(user))
    }

    /// Whether the listener can name no user that may use it. The node then logs in at its own voter with a secret.
    pub fn admits_only_this_node(&self) -> Result<bool, ConfigError> {
        let is_closed = self.is_anonymous()? && !self.may_use_port(&Principal::anonymous());
        Ok(self.node.controller.is_some() && is_closed)
    }

    /// Reads the key stores for connections to the voters. `None`: the listener has no TLS.
    pub fn connector(&self) -> Result<Option<Arc<Connector>>, SecurityError> {
        if !self.listener.protocol.has_tls() {
            return Ok(None);
        }
        let connector = Connector::new("connections to the controllers", self.tls_settings()?);
        let connector =
            connector.map_err(|why| self.config.listener_tls_error(&self.listener, why));
        Ok(Some(Arc::new(connector?)))
    }

    /// Reads this node's user from its key or from the JAAS file. `None`: the listener has no SASL.
    pub fn login(&self) -> Result<Option<Login>, SecurityError> {
        if !self.listener.protocol.has_sasl() {
            return Ok(None);
        }

        let modules = self.config.login_modules(&self.listener.name, Mechanism::Plain)?;
        let login = modules.iter().find_map(|module| Login::from_module(module).ok());
        let problem =
            "it needs username and password, with which this node logs in at the controllers";
        Ok(Some(login.ok_or_else(|| self.jaas_error(problem))?))
    }

    fn jaas_error(&self, problem: &str) -> ConfigError {
        let settings = &self.config.settings;
        let key = sasl::key_of_mechanism(&self.listener.name, Mechanism::Plain, sasl::JAAS);
        if settings.is_set(&key) {
            return settings.invalid_value_error(&key, problem);
        }
        let problem =
            format!("the section KafkaServer of a JAAS file can take its place, and {problem}");
        settings.missing_key_error(&key, problem)
    }

    /// Reads the key stores and the users of a node with the role controller. Refuses a node that would lock itself out.
    pub fn read_port(&self) -> Result<PortSecurity, SecurityError> {
        let admitted = if let Some(own) = self.login()? {
            self.read_logins(own)?
        } else if self.admits_only_this_node()? {
            Admitted::ThisNode
        } else if self.is_anonymous()? {
            Admitted::All
        } else {
            self.read_certificate_users()?
        };
        Ok(PortSecurity { tls: self.read_tls_keys()?, admitted })
    }

    fn read_logins(&self, own: Login) -> Result<Admitted, SecurityError> {
        let sasl = self.config.read_sasl_settings(&self.listener)?;
        if sasl.password_of(&own.user) != Some(&own.password) {
            let problem = "this node logs in at its own controller, so user_NAME must repeat its username and password";
            return Err(self.jaas_error(problem).into());
        }
        self.check_own_user(&own.user)?;

        let users = sasl.users().filter(|user| self.may_use_port(&Principal::user(user)));
        let with_password =
            |user: &str| Some((user.to_owned(), sasl.password_of(user)?.to_owned()));
        Ok(Admitted::Logins { passwords: users.filter_map(with_password).collect(), own })
    }

    fn read_certificate_users(&self) -> Result<Admitted, SecurityError> {
        let (_, rules) = self.config.read_tls_settings(&self.listener)?;
        let certificates = self.connector()?.map(|tls| tls.live().certificates());
        if let Some(own) = certificates.iter().flatten().next() {
            let user = rules.apply(&own.subject).ok_or_else(|| {
                let key =
                    tls::effective_key_name(&self.config.settings, &self.listener.name, tls::RULES);
                let problem = format!("no rule matches this node's certificate {}", own.subject);
                self.config.settings.invalid_value_error(&key, problem)
            })?;
            self.check_own_user(&user)?;
        }

        let super_users = self.config.access.as_ref().map(|rules| {
            let users = rules.super_users.iter().filter(|user| user.kind() == "User");
            let mut names: Vec<String> = users.map(|user| user.name().to_owned()).collect();
            names.sort();
            names
        });
        Ok(Admitted::Certificates(super_users))
    }

    fn check_own_user(&self, user: &str) -> Result<(), ConfigError> {
        if self.may_use_port(&Principal::user(user)) {
            return Ok(());
        }
        let problem = format!(
            "this node is User:{user} on listener {}, and only super users may use it: add that user to {SUPER_USERS}",
            self.listener.name
        );
        Err(self.config.settings.invalid_value_error(CLASS, problem))
    }

    fn read_tls_keys(&self) -> Result<Vec<(&'static str, String)>, SecurityError> {
        if !self.listener.protocol.has_tls() {
            return Ok(Vec::new());
        }
        let parsed = self.tls_settings()?;
        let checked = Acceptor::new(&self.listener.name, parsed.clone(), Duration::ZERO, None);
        checked.map_err(|why| self.config.listener_tls_error(&self.listener, why))?;

        let settings = &self.config.settings;
        let written = |key: &'static str| {
            let name = tls::effective_key_name(settings, &self.listener.name, key);
            Some((key, settings.protection_text(&name)?.to_owned()))
        };
        let mut keys: Vec<_> = TLS_KEYS.into_iter().filter_map(written).collect();

        // These two also depend on the listener's protocol and on Java's options.
        let client_auth = match parsed.client_auth {
            ClientAuth::None => "none",
            ClientAuth::Want => "requested",
            ClientAuth::Need => "required",
        };
        keys.push(("ssl.client.auth", client_auth.to_owned()));
        keys.push(("ssl.crl.enable", parsed.revocation.uses_distribution_points.to_string()));
        Ok(keys)
    }
}
