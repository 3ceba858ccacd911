//! Keys of the authorizer. The known class names are those of Kafka's own authorizers. Mirrors
//! kafka.security.authorizer.AclAuthorizer.configure.

use std::collections::HashSet;
use std::sync::Arc;

use proto::java::text::{is_word, trim};
use proto_security::tls::ClientAuth;

use super::broker::KafkaConfig;
use super::listeners::SecurityProtocol;
use super::settings::{ConfigError, Settings, Source};
use crate::security::{Principal, super_user_warning, super_users};

/// Both read the same znodes. The second one is the name until Kafka 2.4.
const CLASSES: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// The authorizer of KRaft mode, which has the same rules.
const STANDARD_CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

pub(super) const CLASS: &str = "authorizer.class.name";
const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const DRY_RUN: &str = "authorizer.dry.run";
/// Keys that count only next to [`CLASS`].
pub(super) const KEYS: [&str; 3] = [SUPER_USERS, ALLOW_EVERYONE, DRY_RUN];
const OTHER_ZOOKEEPER: &str = "authorizer.zookeeper.url";
/// Keys that Apache's authorizer also reads from `/config/brokers`, at a start.
pub(super) const STORED_KEYS: [&str; 3] = [SUPER_USERS, ALLOW_EVERYONE, OTHER_ZOOKEEPER];

/// Rules for clients that are not in ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessRules {
    pub super_users: Arc<HashSet<Principal>>,
    /// a resource without any ACL is open to all
    pub allows_without_acl: bool,
    /// refusals are logged, and the requests pass
    pub is_dry_run: bool,
}

impl AccessRules {
    /// Reads the keys. `None`: there is no authorizer, and all clients may do everything.
    pub(super) fn read(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let text = |key: &str| settings.protection_text(key).map_or("", trim);
        let invalid = |key: &str, why: String| Err(settings.invalid_value_error(key, why));
        let class = text(CLASS);
        if class.is_empty() {
            return Ok(None);
        }

        let is_standard = class == STANDARD_CLASS && super::node::is_node(settings);
        if !CLASSES.contains(&class) && !is_standard {
            let why = format!(
                "this Java class cannot be loaded, and running without it would let through what it should stop: \
                 remove the line, or name {}, which has its ACLs in ZooKeeper",
                CLASSES[0]
            );
            return invalid(CLASS, why);
        }

        if !["", text("zookeeper.connect")].contains(&text(OTHER_ZOOKEEPER)) {
            let why = "ACLs are read through zookeeper.connect alone: copy them there, and remove the line";
            return invalid(OTHER_ZOOKEEPER, why.to_owned());
        }

        let own_tls = settings.names().into_iter().find(|name| {
            let general =
                name.strip_prefix("authorizer.").filter(|key| key.starts_with("zookeeper.ssl."));
            general.is_some_and(|key| {
                let in_force = settings.protection_text(key);
                let in_force = in_force.or(settings.text_in(Source::Default, key));
                ![in_force.map_or("", trim), "false"].contains(&text(name))
            })
        });

        let has_tls =
            ["", "authorizer."].map(|prefix| format!("{prefix}zookeeper.ssl.client.enable"));
        let has_tls = has_tls.iter().any(|key| is_word(text(key), "true"));
        if has_tls && let Some(name) = own_tls {
            let why = "ACLs are read with the broker's own TLS: give the key without authorizer. this value";
            return invalid(name, why.to_owned());
        }

        let is_on = |key: &str| match text(key) {
            value if is_word(value, "true") => Ok(true),
            value if value.is_empty() || is_word(value, "false") => Ok(false),
            _ => Err(settings.invalid_value_error(key, "it must be true or false")),
        };
        let super_users = match super_users(text(SUPER_USERS)) {
            Ok(users) => Arc::new(users),
            Err(error) => return invalid(SUPER_USERS, error.to_string()),
        };
        Ok(Some(Self {
            super_users,
            allows_without_acl: is_on(ALLOW_EVERYONE)?,
            is_dry_run: is_on(DRY_RUN)?,
        }))
    }
}

/// Warnings about the value of one of [`KEYS`].
pub(super) fn value_warnings(settings: &Settings, key: &str) -> Vec<String> {
    let value = if key == SUPER_USERS { settings.text_in(Source::Static, key) } else { None };
    let users = super_users(value.map_or("", trim)).unwrap_or_default();
    let mut warnings: Vec<String> = users.iter().filter_map(super_user_warning).collect();
    warnings.sort();
    warnings
}

impl KafkaConfig {
    /// The principal that other brokers see when this one connects to them. `None` where the configuration does not say.
    pub fn own_principal(&self) -> Option<Principal> {
        let name = &self.inter_broker_listener;
        let mut points = self.listeners.iter();
        let point = points.find(|point| point.name == *name)?;
        if let Some(login) = &self.peer_security.login {
            if let Some(account) = login.kerberos_account() {
                let user = self.kerberos_rules(name).ok()?.user_of(&account.as_client()?);
                return user.ok().map(|user| Principal::user(&user));
            }
            return login.user().map(Principal::user);
        }

        if point.protocol != SecurityProtocol::Ssl {
            return Some(Principal::anonymous());
        }

        let (tls, rules) = self.read_tls_settings(point).ok()?;
        if matches!(tls.client_auth, ClientAuth::None) {
            return Some(Principal::anonymous());
        }

        let own = self.peer_security.tls.as_ref()?.live().certificates();
        let user = rules.apply(&own.first()?.subject)?;
        Some(Principal::user(&user))
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    fn rules(lines: &str) -> Result<Option<AccessRules>, String> {
        let text = format!("zookeeper.connect=a:1\n{lines}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let config = KafkaConfig::new(Settings::new(file, &[]).unwrap());
        config.map(|config| config.access).map_err(|e| e.to_string())
    }

    #[test]
    fn both_of_kafkas_class_names_turn_acls_on() {
        assert_eq!(rules("super.users=User:a"), Ok(None));
        assert_eq!(rules("authorizer.class.name="), Ok(None));
        for class in CLASSES {
            let found = rules(&format!(
                "authorizer.class.name={class}\nsuper.users=User:a;User:CN=b,OU=c\n\
                 allow.everyone.if.no.acl.found=TRUE\nauthorizer.dry.run=true\nauthorizer.zookeeper.url=a:1"
            ));
            let found = found.unwrap().unwrap();
            assert!(found.super_users.contains(&Principal::user("CN=b,OU=c")));
            assert!(found.allows_without_acl && found.is_dry_run);
        }
    }

    #[test]
    fn start_is_refused_where_acls_would_not_count() {
        let on = format!("authorizer.class.name={}", CLASSES[0]);
        for (lines, line) in [
            ("authorizer.class.name=org.example.Mine".to_owned(), 2),
            (format!("{on}\nsuper.users=alice"), 3),
            (format!("{on}\nallow.everyone.if.no.acl.found=yes"), 3),
            (format!("{on}\nauthorizer.dry.run=1"), 3),
            (format!("{on}\nauthorizer.zookeeper.url=b:1"), 3),
        ] {
            let error = rules(&lines).unwrap_err();
            assert!(error.starts_with(&format!("f, line {line}: ")), "{lines}: {error}");
        }
    }
}
