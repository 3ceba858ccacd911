//! The login of a client as the properties of a Java machine and its JAAS file have it (Java: `ZKClientConfig`,
//! `ZooKeeperSaslClient`).

use std::collections::BTreeMap;
use std::fmt;

use proto::java::jaas::{ModuleError, path_of};
use proto::java::text::is_word;
use proto::zk::client::Login;
use proto_runtime::process::java_options::property;
use proto_security::jaas::{self, JaasFileError};
use proto_security::kerberos::{Account, KerberosError};

use super::handle::ClientConfig;
use super::kerberos_login::{KerberosLogin, ServerPrincipal};

/// A JAAS file that gives no login. No text has a password.
#[derive(Debug, thiserror::Error)]
pub enum JaasLoginError {
    #[error(transparent)]
    File(#[from] JaasFileError),
    #[error("{path}: the section {section} {error}")]
    Incomplete { path: String, section: String, error: ModuleError },
    #[error(transparent)]
    Kerberos(#[from] KerberosError),
    #[error(
        "zookeeper.fips-mode=true forbids the login by DIGEST-MD5 that {path} asks for: take one of them out"
    )]
    ForbiddenByFips { path: String },
}

/// Properties that decide whether a client logs in, and how.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LoginProperties {
    /// `java.security.auth.login.config`
    file: Option<String>,
    /// `zookeeper.sasl.clientconfig`
    section: Option<String>,
    /// `zookeeper.sasl.client=false`
    is_off: bool,
    /// `zookeeper.fips-mode=true`, which forbids DIGEST-MD5
    is_fips: bool,
    server: ServerPrincipal,
    /// The file can name any property as `${NAME}`.
    all: Values,
}

/// Properties by their names. Any value may be a password.
#[derive(Default, PartialEq, Eq)]
struct Values(BTreeMap<String, String>);

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl LoginProperties {
    /// Reads the definitions among the options of a Java machine, like `-Dname=value`.
    pub fn from_options(options: &str) -> Self {
        let mut properties = Self::default();
        for option in options.split_ascii_whitespace() {
            // docker --env-file leaves quotes around a value
            let definition = option.trim_matches(['"', '\'']).strip_prefix("-D");
            if let Some((key, _)) = definition.and_then(|d| d.split_once('=')) {
                properties.set_property(key, &property(option, key).unwrap_or_default());
            }
        }
        properties
    }

    /// Takes a property; a later one counts more.
    pub fn set_property(&mut self, key: &str, value: &str) {
        self.all.0.insert(key.to_owned(), value.to_owned());

        let text = || Some(value.to_owned()).filter(|text| !text.is_empty());
        match key {
            "java.security.auth.login.config" => self.file = text(),
            "zookeeper.sasl.clientconfig" => self.section = text(),
            "zookeeper.sasl.client" => self.is_off = !is_word(value, "true"),
            "zookeeper.fips-mode" => self.is_fips = is_word(value, "true"),
            "zookeeper.server.principal" => self.server.fixed = text(),
            "zookeeper.server.realm" => self.server.realm = text(),
            "zookeeper.sasl.client.username" => self.server.name = text(),
            "zookeeper.sasl.client.canonicalize.hostname" => {
                self.server.keeps_host = !is_word(value, "true");
            }
            _ => {}
        }
    }

    fn section(&self) -> &str {
        self.section.as_deref().unwrap_or("Client")
    }

    /// Returns the location of the JAAS file, unless the login is turned off.
    fn active_file(&self) -> Option<&str> {
        if self.is_off { None } else { self.file.as_deref() }
    }

    /// Gives a client the login of the JAAS file, if one is wanted and the file has it.
    pub fn apply(&self, client: &mut ClientConfig) -> Result<(), JaasLoginError> {
        let Some(location) = self.active_file() else {
            return Ok(());
        };

        let path = path_of(location);
        let file = jaas::read(path, |name| self.all.0.get(name).cloned())?;
        let section = self.section();
        let Some([module, ..]) = file.section(section) else {
            return Ok(());
        };

        let invalid = |error| JaasLoginError::Incomplete {
            path: path.to_owned(),
            section: section.to_owned(),
            error,
        };
        if Account::is_module(module) {
            let account = Account::for_client(module).map_err(invalid)?;
            account.check()?;
            let server = self.server.clone();
            client.kerberos = Some(KerberosLogin { account, server });
            return Ok(());
        }

        let login = Login::from_module(module).map_err(invalid)?;
        if self.is_fips {
            return Err(JaasLoginError::ForbiddenByFips { path: path.to_owned() });
        }

        client.login = Some(login);
        Ok(())
    }

    /// Sentence about a JAAS file without a login for clients.
    pub fn missing_section_warning(&self) -> Option<String> {
        let file = self.active_file()?;
        let section = self.section();
        Some(format!("{file} has no section {section}: connecting without a login"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_of_the_file_has_the_user() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("jaas.conf");
        let text = "Client { org.apache.zookeeper.server.auth.DigestLoginModule required\n\
                    username=\"bob\" password=\"secret\"; };\n\
                    Kerberos { com.sun.security.auth.module.Krb5LoginModule required; };\n\
                    Half { M required username=bob; };";
        std::fs::write(&file, text).unwrap();
        let login = |options: &str| {
            let file = file.display();
            let options =
                format!("-Xmx1g \"-Djava.security.auth.login.config=file:{file} {options}\"");
            let mut client = ClientConfig::new("localhost", std::time::Duration::ZERO);
            let applied = LoginProperties::from_options(&options).apply(&mut client);
            applied.map(|()| client.login).map_err(|error| error.to_string())
        };
        let bob = login("").unwrap().unwrap();
        assert_eq!((&*bob.user, &*bob.password), ("bob", "secret"));
        assert!(!format!("{bob:?}").contains("secret"));
        assert_eq!(login("-Dzookeeper.sasl.client=false"), Ok(None));
        assert_eq!(login("-Dzookeeper.sasl.clientconfig=Other"), Ok(None));
        for (options, part) in [
            ("-Dzookeeper.sasl.clientconfig=Kerberos", "useKeyTab"),
            ("-Dzookeeper.sasl.clientconfig=Half", "no password"),
            ("-Dzookeeper.fips-mode=true", "forbids"),
        ] {
            let why = login(options).unwrap_err();
            assert!(why.contains(part), "{why}");
        }
        assert_eq!(login("-Djava.security.auth.login.config="), Ok(None));
    }

    #[test]
    fn each_section_can_name_a_property() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "KafkaServer { M required user_alice=\"${alice}\"; };\n\
                    Client { M required username=bob password=\"${bob}\"; };";
        std::fs::write(&file, text).unwrap();
        let path = file.path().display();
        let options = format!("-Djava.security.auth.login.config={path} -Dalice=a -Dbob='secret'");
        let properties = LoginProperties::from_options(&options);

        let mut client = ClientConfig::new("localhost", std::time::Duration::ZERO);
        properties.apply(&mut client).unwrap();
        assert_eq!(client.login.unwrap().password, "secret");
        assert!(!format!("{properties:?}").contains("secret"));
    }
}
