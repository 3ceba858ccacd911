//! The login of a client as the properties of a Java machine and its JAAS file have it (Java: `ZKClientConfig`,
//! `ZooKeeperSaslClient`).

use std::path::Path;

use proto::java::jaas::{self, JaasError, JaasFile, ModuleError};
use proto::java::text::{decode, is_word};
use proto::zk::client::Login;
use proto_security::kerberos::{Account, KerberosError};

use super::handle::ClientConfig;
use super::kerberos_login::{KerberosLogin, ServerPrincipal};

/// A JAAS file that gives no login. No text has a password.
#[derive(Debug, thiserror::Error)]
pub enum JaasLoginError {
    #[error("{path} (java.security.auth.login.config): {error}")]
    Unreadable { path: String, error: std::io::Error },
    #[error(transparent)]
    Malformed(#[from] JaasError),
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
}

impl LoginProperties {
    /// Reads the definitions among the options of a Java machine, like `-Dname=value`.
    pub fn from_options(options: &str) -> Self {
        let mut properties = Self::default();
        for option in options.split_ascii_whitespace() {
            // docker --env-file leaves quotes around a value
            let definition = option.trim_matches(['"', '\'']).strip_prefix("-D");
            if let Some((key, value)) = definition.and_then(|d| d.split_once('=')) {
                properties.set_property(key, value);
            }
        }
        properties
    }

    /// Takes a property if it is about the login; a later one counts more.
    pub fn set_property(&mut self, key: &str, value: &str) {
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

    /// Gives a client the login of the JAAS file, if one is wanted and the file has it.
    pub fn apply(&self, client: &mut ClientConfig) -> Result<(), JaasLoginError> {
        let Some(location) = self.file.as_ref().filter(|_| !self.is_off) else {
            return Ok(());
        };

        let path = jaas::path_of(location);
        let bytes = std::fs::read(Path::new(path))
            .map_err(|error| JaasLoginError::Unreadable { path: path.to_owned(), error })?;
        let home = |name: &str| {
            proto_runtime::process::console::env_var("HOME").filter(|_| name == "user.home")
        };
        let file = JaasFile::parse(path, &decode(&bytes), home)?;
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
        let file = self.file.as_ref().filter(|_| !self.is_off)?;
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
}
