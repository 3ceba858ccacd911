//! TLS and logins from the variables and files of Confluent's image and of Bitnami's.

use std::collections::BTreeSet;

use proto::java::jaas::JaasFile;
use proto::java::text::decode;
use proto_container::logins::{Login, digest_section, server_options};
use proto_container::{Host, Plan, Result, Variables, refuse};

use super::CONFIG_DIR;
use super::config::{Config, bitnami_dirs};
use super::listeners::{self, Listener};

const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// Credentials that are stored before the broker starts: in ZooKeeper, or by the format of a node.
#[derive(Default)]
pub(super) struct Scram {
    pub(super) logins: Vec<Login>,
    pub(super) mechanisms: BTreeSet<String>,
}

pub(super) struct Security<'a> {
    pub(super) variables: &'a Variables,
    pub(super) host: &'a dyn Host,
    pub(super) config: &'a mut Config,
    pub(super) plan: &'a mut Plan,
}

impl Security<'_> {
    /// Returns the users for SCRAM, and the value of `KAFKA_OPTS`.
    pub(super) fn configure(mut self) -> Result<(Scram, String)> {
        self.read_secrets()?;
        let all = listeners::read_with_quorum(self.config);
        let has_login = all.iter().any(Listener::has_login);
        let mut stores_users = self.variables.is_on("KAFKA_ZOOKEEPER_BOOTSTRAP_SCRAM_USERS")?
            || self.variables.is_on("KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS")?;

        // The user's own file describes its listeners completely.
        if self.config.settings.get("listeners").is_some() {
            stores_users |= has_login;
            for listener in &all {
                if listener.has_tls() {
                    self.add_tls(listener)?;
                }
                if listener.has_login() && listener.is_controller {
                    self.add_controller_login(listener);
                } else if listener.has_login() {
                    self.add_logins(listener)?;
                }
            }
        }

        let mut scram = Scram::default();
        let mechanisms = self.mechanisms().into_iter();
        scram.mechanisms.extend(mechanisms.filter(|name| name.starts_with("SCRAM-")));
        if stores_users && !scram.mechanisms.is_empty() {
            scram.logins = self.read_logins()?.0;
        }

        let protocol = self.variables.get("KAFKA_ZOOKEEPER_PROTOCOL");
        let protocol = protocol.unwrap_or("PLAINTEXT");
        if !["PLAINTEXT", "SASL", "SSL", "SASL_SSL"].contains(&protocol) {
            return refuse("KAFKA_ZOOKEEPER_PROTOCOL takes PLAINTEXT, SASL, SSL or SASL_SSL.");
        }

        if protocol.ends_with("SSL") {
            self.add_zookeeper_tls()?;
        }
        Ok((scram, self.java_options(has_login, protocol.starts_with("SASL"))?))
    }

    /// Reads the files in `/etc/kafka/secrets` that the variables of Confluent and Apache name.
    fn read_secrets(&mut self) -> Result<()> {
        for store in ["key", "keystore", "truststore"] {
            let file = |suffix: &str| {
                let name = format!("KAFKA_SSL_{}_{suffix}", store.to_ascii_uppercase());
                let path = format!("/etc/kafka/secrets/{}", self.variables.get(&name)?);
                Some((name, path))
            };
            if let Some((name, path)) = file("FILENAME") {
                self.host.read_for(&name, &path)?;
                self.config.settings.set(format!("ssl.{store}.location"), path);
            }
            if let Some((name, path)) = file("CREDENTIALS") {
                let password = self.host.read_secret(&name, &path)?;
                self.config.settings.set(format!("ssl.{store}.password"), password);
            }
        }
        Ok(())
    }

    fn find_file(&self, name: &str) -> Option<String> {
        let paths = bitnami_dirs(self.variables).map(|folder| format!("{folder}/{name}"));
        paths.into_iter().find(|path| self.host.exists(path))
    }

    fn copy_variable(&mut self, name: &str, key: &str) {
        if let Some(value) = self.variables.get(name) {
            self.config.set_default(key, value);
        }
    }

    /// Sets the stores of `service`, which is `kafka` or `zookeeper`. Returns whether Bitnami's folders have its key store.
    fn add_stores(
        &mut self,
        service: &str,
        names: &str,
        keys: &str,
        joined: &'static str,
    ) -> Result<bool> {
        let type_name = format!("{names}_TYPE");
        let kind = self.variables.get(&type_name).unwrap_or("JKS").to_ascii_uppercase();
        let extension = kind.to_ascii_lowercase();
        let key_store = self.find_file(&format!("certs/{service}.keystore.{extension}"));
        let named = self.variables.get(&format!("{names}_TRUSTSTORE_FILE"));
        let found = || self.find_file(&format!("certs/{service}.truststore.{extension}"));
        let trust_store = named.map(str::to_owned).or_else(found);
        let has_key_store = key_store.is_some();

        let key_store = match key_store {
            Some(chain) if kind == "PEM" => {
                let key = format!("{}key", chain.trim_end_matches("pem"));
                let read = |path: &str| self.host.read_for(&type_name, path);
                self.plan.add_file(joined, [read(&key)?, read(&chain)?].join(&b'\n'));
                Some(format!("{CONFIG_DIR}/{joined}"))
            }
            other => other,
        };

        for (store, path) in [("keystore", key_store), ("truststore", trust_store)] {
            if let Some(path) = path {
                self.config.set_default(&format!("{keys}.{store}.location"), &path);
                self.config.set_default(&format!("{keys}.{store}.type"), &kind);
            }
        }
        Ok(has_key_store)
    }

    fn add_tls(&mut self, listener: &Listener) -> Result<()> {
        // These two count wherever the key store is.
        self.copy_variable("KAFKA_TLS_CLIENT_AUTH", "ssl.client.auth");
        let key = format!("listener.name.{}.ssl.client.auth", listener.name.to_ascii_lowercase());
        self.copy_variable(&format!("KAFKA_TLS_{}_CLIENT_AUTH", listener.name), &key);
        if !self.add_stores("kafka", "KAFKA_TLS", "ssl", "keystore.pem")? {
            return Ok(());
        }

        self.config.set_default("ssl.client.auth", "required");
        // Without a trust store, a certificate of any public authority would identify a client.
        let trust = ["ssl.truststore.location", "ssl.truststore.certificates"];
        if trust.iter().all(|key| self.config.get(key).is_none()) {
            return refuse(
                "The key store needs a trust store: mount kafka.truststore.jks or .pem next to it, or set KAFKA_TLS_TRUSTSTORE_FILE.",
            );
        }

        for store in ["key", "keystore", "truststore"] {
            if self.config.get(&format!("ssl.{store}.type")) != Some("PEM") {
                self.copy_variable("KAFKA_CERTIFICATE_PASSWORD", &format!("ssl.{store}.password"));
            }
        }
        Ok(())
    }

    fn add_zookeeper_tls(&mut self) -> Result<()> {
        let names = "KAFKA_ZOOKEEPER_TLS";
        let keys = "zookeeper.ssl";
        self.config.settings.set("zookeeper.ssl.client.enable", "true");
        let socket = "org.apache.zookeeper.ClientCnxnSocketNetty";
        self.config.set_default("zookeeper.clientCnxnSocket", socket);
        self.add_stores("zookeeper", names, keys, "zookeeper-keystore.pem")?;
        for store in ["keystore", "truststore"] {
            let name = format!("{names}_{}_PASSWORD", store.to_ascii_uppercase());
            self.copy_variable(&name, &format!("{keys}.{store}.password"));
        }

        let verify = "KAFKA_ZOOKEEPER_TLS_VERIFY_HOSTNAME";
        if self.variables.has(verify) && !self.variables.is_on(verify)? {
            self.config.set_default("zookeeper.ssl.endpoint.identification.algorithm", "");
        }
        Ok(())
    }

    fn mechanisms(&self) -> Vec<String> {
        let list = self.config.get(MECHANISMS).unwrap_or_default().split(',');
        list.map(|name| name.trim().to_owned()).collect()
    }

    /// Returns all users, and the one with which brokers log in. Bitnami's default name applies, but not its password.
    fn read_logins(&self) -> Result<(Vec<Login>, Option<Login>)> {
        let mut variables = self.variables.clone();
        for (user, password) in [
            ("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"),
            ("KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"),
        ] {
            if variables.has(password) && !variables.has(user) {
                variables.set(user, "user");
            }
        }

        let mut all = Login::read_list(&variables, "KAFKA_CLIENT")?;
        if !variables.has("KAFKA_INTER_BROKER_USER") {
            let first = all.first().cloned();
            return Ok((all, first));
        }

        let own = Login::read(&variables, "KAFKA_INTER_BROKER")?;
        all.push(own.clone());
        Ok((all, Some(own)))
    }

    fn add_logins(&mut self, listener: &Listener) -> Result<()> {
        let (all, own) = self.read_logins()?;
        if own.is_some() || self.find_file("kafka_jaas.conf").is_some() {
            self.config.set_default(MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
        }

        let Some(own) = own.as_ref().map(Login::client_options) else {
            return Ok(());
        };

        for mechanism in self.mechanisms() {
            self.add_entry(listener, &mechanism, &own, &all);
        }
        Ok(())
    }

    /// The quorum's listener accepts only the nodes' own user.
    fn add_controller_login(&mut self, listener: &Listener) {
        let password = self.variables.get("KAFKA_CONTROLLER_PASSWORD");
        let is_of_bitnami = password.is_some() || self.find_file("kafka_jaas.conf").is_some();
        // The broker reports a missing mechanism.
        let Some(mechanism) = self.config.get("sasl.mechanism.controller.protocol") else { return };
        let mechanism = mechanism.to_owned();
        if is_of_bitnami {
            let key = format!("listener.name.{}.{MECHANISMS}", listener.name.to_ascii_lowercase());
            self.config.set_default(&key, &mechanism);
        }

        let Some(password) = password else { return };
        let user = self.variables.get("KAFKA_CONTROLLER_USER").unwrap_or("controller_user");
        let own = Login { user: user.to_owned(), password: password.to_owned() };
        self.add_entry(listener, &mechanism, &own.client_options(), &[own]);
    }

    /// Sets the JAAS entry of a mechanism. `own` has the options with which this broker logs in.
    fn add_entry(&mut self, listener: &Listener, mechanism: &str, own: &str, accepted: &[Login]) {
        let entry = match mechanism {
            "PLAIN" => format!("plain.PlainLoginModule required{own}{};", server_options(accepted)),
            name if name.starts_with("SCRAM-") => format!("scram.ScramLoginModule required{own};"),
            _ => return,
        };
        let key = format!("listener.name.{}.{mechanism}.sasl.jaas.config", listener.name);
        let entry = format!("org.apache.kafka.common.security.{entry}");
        self.config.set_default(&key.to_ascii_lowercase(), &entry);
    }

    /// Returns `KAFKA_OPTS` with Bitnami's JAAS file in front, so that the user's own option wins.
    fn java_options(&mut self, has_login: bool, logs_in_to_zookeeper: bool) -> Result<String> {
        let given = self.variables.get("KAFKA_OPTS").unwrap_or_default();
        // Bitnami's image writes this file if it is missing, and users name it.
        let is_not_written = |word: &str| {
            let path = word.trim_matches(['"', '\'']).strip_prefix(JAAS_OPTION);
            path.is_some_and(|path| {
                path.starts_with("/opt/bitnami/kafka/")
                    && path.ends_with("/kafka_jaas.conf")
                    && !self.host.exists(path)
            })
        };

        let words: Vec<&str> = given.split(' ').filter(|word| !is_not_written(word)).collect();
        let given = words.join(" ");
        let mut file = self.find_file("kafka_jaas.conf");
        if logs_in_to_zookeeper {
            let mounted = file.as_ref().map(|path| self.host.read_for("The login", path));
            let text = decode(&mounted.transpose()?.unwrap_or_default()).into_owned();
            let sections = JaasFile::parse("", &text, |_| Some(String::new()));
            // The broker reports a file that cannot be parsed.
            if sections.is_ok_and(|sections| sections.section("Client").is_none()) {
                let login = Login::read(self.variables, "KAFKA_ZOOKEEPER")?;
                let client = digest_section("Client", &login.client_options())?;
                self.plan.add_file("jaas.conf", format!("{text}\n{client}"));
                file = Some(format!("{CONFIG_DIR}/jaas.conf"));
            }
        }

        Ok(match file {
            Some(file) if has_login || logs_in_to_zookeeper => {
                format!("{JAAS_OPTION}{file} {given}")
            }
            _ => given,
        })
    }
}
