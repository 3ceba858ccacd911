//! Sections of the JAAS file that `java.security.auth.login.config` names (Java: `ServerCnxnFactory.configureSaslLogin`).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use proto::java::jaas::LoginModule;
use proto::java::text::is_word;
use proto::zk::client::Login;
use proto_security::kerberos::{Account, Rules, Service};
use proto_status::check::ProblemKind;

use super::error::ConfigError;
use super::resolve::Settings;
use crate::auth::sasl::{KerberosLogins, SaslLogins};

const KEY: &str = "java.security.auth.login.config";
/// Login modules that leave the login to DIGEST-MD5. Kafka's is what some of its users have in the file of ZooKeeper.
const DIGEST_MODULES: [&str; 2] = [
    "org.apache.zookeeper.server.auth.DigestLoginModule",
    "org.apache.kafka.common.security.plain.PlainLoginModule",
];

/// A JAAS file and its text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JaasText {
    pub file: String,
    pub text: String,
}

/// The login modules of a section.
struct Section {
    /// decides between Kerberos and DIGEST-MD5
    first: LoginModule,
    /// passwords by user, of all modules; the last one counts
    users: BTreeMap<String, String>,
}

/// Reads a section; none where the file or the section is missing.
fn read_section(
    set: &mut Settings,
    jaas: Option<&JaasText>,
    section: &str,
) -> Result<Option<Section>, ConfigError> {
    let Some(JaasText { file, text }) = jaas else {
        return Ok(None);
    };

    let properties: BTreeMap<String, String> = set.system_properties().into_iter().collect();
    let parsed = proto_security::jaas::parse(file, text, |name| properties.get(name).cloned())
        .map_err(|error| ConfigError::security(format!("{error}.")))?;
    let Some(modules @ [module, ..]) = parsed.section(section) else {
        return Ok(None);
    };

    if let Some(warning) = modules.iter().find_map(LoginModule::pasted_text_warning) {
        set.warn(ProblemKind::Security.on_machine(format!("{file}, section {section}: {warning}")));
    }

    let users = modules.iter().flat_map(LoginModule::users);
    let found = Section {
        first: module.clone(),
        users: users.map(|(user, password)| (user.to_owned(), password.to_owned())).collect(),
    };
    if Account::is_module(module) {
        return Ok(Some(found));
    }

    if !DIGEST_MODULES.contains(&module.class.as_str()) {
        return Err(ConfigError::security(format!(
            "{file}: the section {section} has an unknown login module: write {} or \
             com.sun.security.auth.module.Krb5LoginModule.",
            DIGEST_MODULES[0]
        )));
    }

    // Java's servers of 3.9.6 refuse these logins unless it is false. No operator sets it to true by accident.
    if set.value("fips-mode").is_some_and(|value| is_word(&value.text, "true")) {
        return Err(ConfigError::security(format!(
            "{}: it forbids the logins by DIGEST-MD5 that the section {section} of {file} asks for: take one of them out.",
            set.describe_key("fips-mode")
        )));
    }
    Ok(Some(found))
}

/// The account with which a section checks tickets, if it asks for Kerberos.
fn server_account(
    section: &str,
    module: Option<&LoginModule>,
    set: &Settings,
) -> Result<Option<Account>, ConfigError> {
    let module = module.filter(|module| Account::is_module(module));
    let account = module.map(Account::for_server).transpose();
    account.map_err(|why| {
        ConfigError::security(format!("{}: the section {section} {why}.", set.describe_key(KEY)))
    })
}

fn read_kerberos_logins(set: &Settings, account: Account) -> Result<KerberosLogins, ConfigError> {
    const RULES: &str = "security.auth_to_local";
    let rules = Rules::parse_zookeeper(&set.text(RULES))
        .map_err(|why| ConfigError::security(format!("{}: {why}.", set.describe_key(RULES))))?;
    // Java takes these two only in lower case.
    Ok(KerberosLogins {
        account,
        rules,
        removes_host: set.text("kerberos.removeHostFromPrincipal") == "true",
        removes_realm: set.text("kerberos.removeRealmFromPrincipal") == "true",
    })
}

/// Users that may log in as clients.
pub(super) fn read_sasl_logins(
    set: &mut Settings,
    jaas: Option<&JaasText>,
) -> Result<SaslLogins, ConfigError> {
    let section = set.text("sasl.serverconfig");
    let module = read_section(set, jaas, &section)?;
    if module.is_none() && set.value(KEY).is_some() {
        set.warn(ProblemKind::Security.on_machine(format!(
            "{}: no such file with a section {section} is here, so clients cannot log in by SASL",
            set.describe_key(KEY)
        )));
    }

    let kerberos = match server_account(&section, module.as_ref().map(|found| &found.first), set)? {
        Some(account) => Some(read_kerberos_logins(set, account)?),
        None => None,
    };
    let digest_module = if kerberos.is_none() { module } else { None };
    let users = digest_module.map(|module| {
        let mut users = module.users;
        let password = set.value("SASLAuthenticationProvider.superPassword");
        if let (Some(known), Some(password)) = (users.get_mut("super"), password) {
            *known = password.text;
        }
        users
    });

    let mut super_users = set.values_with_prefix("superUser.");
    super_users.push(set.text("superUser"));
    super_users.retain(|user| !user.is_empty());
    Ok(SaslLogins {
        users,
        kerberos,
        super_users,
        keeps_failed: set.bool("allowSaslFailedClients"),
        secret: [0; 32],
    })
}

/// A server's login at others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerLogin {
    Password(Login),
    Kerberos {
        account: Account,
        /// `quorum.auth.kerberos.servicePrincipal`; its host can be `_HOST`
        service: Service,
    },
}

/// Logins of servers at each other (Java: `QuorumAuth`).
#[derive(Clone, PartialEq, Eq)]
pub struct QuorumAuth {
    /// Passwords of the users as which servers may come.
    pub users: BTreeMap<String, String>,
    /// Servers log in with Kerberos, and this account checks their tickets.
    pub kerberos: Option<Account>,
    /// `kerberos.canonicalizeHostNames`: principals have the name of a server's address
    pub canonicalizes_hosts: bool,
    /// `quorum.auth.learnerRequireSasl`: this server logs in at others
    pub login: Option<PeerLogin>,
    /// `quorum.auth.serverRequireSasl`: a server without a login is closed
    pub is_required: bool,
}

/// Without passwords.
impl fmt::Debug for QuorumAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuorumAuth")
            .field("users", &self.users.len())
            .field("kerberos", &self.kerberos)
            .field("canonicalizes_hosts", &self.canonicalizes_hosts)
            .field("login", &self.login)
            .field("is_required", &self.is_required)
            .finish()
    }
}

/// `is_member`: the server is one of several.
pub(super) fn read_quorum_auth(
    set: &mut Settings,
    jaas: Option<&JaasText>,
    is_member: bool,
) -> Result<Option<Arc<QuorumAuth>>, ConfigError> {
    const ENABLED: &str = "quorum.auth.enableSasl";
    const SERVER: &str = "quorum.auth.serverRequireSasl";
    const LEARNER: &str = "quorum.auth.learnerRequireSasl";

    for (key, needed) in [(SERVER, ENABLED), (LEARNER, ENABLED), (SERVER, LEARNER)] {
        if set.bool(key) && !set.bool(needed) {
            return Err(ConfigError::invalid(format!(
                "{}: it needs {needed}=true.",
                set.describe_key(key)
            )));
        }
    }

    if !is_member || !set.bool(ENABLED) {
        return Ok(None);
    }

    let mut module = |context: &str| {
        let section = set.text(context);
        match read_section(set, jaas, &section)? {
            Some(module) => Ok((section, module)),
            None => Err(ConfigError::security(format!(
                "{}: servers log in by a JAAS file with the section {section}: name one by -D{KEY}=FILE in \
                 SERVER_JVMFLAGS.",
                set.describe_key(ENABLED)
            ))),
        }
    };

    let (server_section, server) = module("quorum.auth.server.saslLoginContext")?;
    let (section, learner) = module("quorum.auth.learner.saslLoginContext")?;
    let learner = learner.first;
    let login = if Account::is_module(&learner) {
        Account::for_client(&learner).map(|account| PeerLogin::Kerberos {
            account,
            service: Service::parse(&set.text("quorum.auth.kerberos.servicePrincipal")),
        })
    } else {
        Login::from_module(&learner).map(PeerLogin::Password)
    };

    let login = if set.bool(LEARNER) {
        Some(login.map_err(|why| {
            ConfigError::security(format!(
                "{}: the section {section} {why}.",
                set.describe_key(LEARNER)
            ))
        })?)
    } else {
        None
    };

    Ok(Some(Arc::new(QuorumAuth {
        kerberos: server_account(&server_section, Some(&server.first), set)?,
        users: server.users,
        canonicalizes_hosts: set.bool("kerberos.canonicalizeHostNames"),
        login,
        is_required: set.bool(SERVER),
    })))
}
