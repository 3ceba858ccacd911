//! Plans `--set` and `--unset`: finds the file of each key, and refuses a change that would break the cluster.
//!
//! The servers' own `--check` judges the values, and knows the keys of ZooKeeper.

use broker_common::config::def::Usage;
use broker_common::config::{keys, strip_listener_prefix};
use proto::java::properties::nearest_key;

use super::layout::Layout;
use super::new_files::{ADDRESS_KEYS, REPLICA_KEYS, is_own};
use super::security::{REVOCATIONS_KEY, STAGES, Stage, read_stage};
use super::{Edit, Step};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{SERVICES, Service};
use crate::settings::{PROTECTED_ROOTS_KEY, Settings, is_loopback, is_wildcard};

/// Keys with the data and the address of a ZooKeeper server, whose table this program does not have.
const ZOOKEEPER_PLACES: [&str; 5] =
    ["dataDir", "dataLogDir", "dynamicConfigFile", "clientPort", "clientPortAddress"];

/// Keys of the broker's authorizer, which the table of the broker's keys does not have.
const AUTHORIZER_KEYS: [&str; 2] = ["super.users", "allow.everyone.if.no.acl.found"];

/// Keys that `--secure` writes, and that the user may change.
const OPEN_KEYS: [&str; 2] = ["super.users", "ssl.enabledProtocols"];

/// Keys that `--secure` does not always write, and on whose values it relies.
const GUARDING_KEYS: [&str; 12] = [
    PROTECTED_ROOTS_KEY,
    REVOCATIONS_KEY,
    "allow.everyone.if.no.acl.found",
    "listener.security.protocol.map",
    "principal.builder.class",
    "ssl.principal.mapping.rules",
    "ssl.endpoint.identification.algorithm",
    "client.portUnification",
    "ssl.clientAuth",
    "ssl.quorum.clientAuth",
    "ssl.hostnameVerification",
    "ssl.quorum.hostnameVerification",
];

fn is_broker_key(key: &str) -> bool {
    keys::broker_key(key).is_some()
        || strip_listener_prefix(key).is_some()
        || AUTHORIZER_KEYS.contains(&key)
        || key.starts_with("authorizer.")
        || key.starts_with("config.providers")
}

impl Layout<'_> {
    /// Returns the key of an option, if it is for this service's file.
    fn key_for<'k>(&self, service: Service, written: &'k str, is_removed: bool) -> Option<&'k str> {
        if let Some(key) = written.strip_prefix("zookeeper:") {
            return (service == ZooKeeper).then_some(key);
        }

        // A line with an unknown key can be removed from either file.
        let is_meant = if is_broker_key(written) {
            service == Kafka
        } else {
            service == ZooKeeper || is_removed
        };
        is_meant.then_some(written)
    }

    pub(super) fn apply_changes(&self, service: Service, settings: &mut Settings) {
        for (written, value) in &self.options.changes {
            match (self.key_for(service, written, value.is_none()), value) {
                (Some(key), Some(value)) => settings.set(key, value),
                (Some(key), None) => settings.remove(key),
                (None, _) => {}
            }
        }
    }

    pub(super) fn changed_settings(&self, n: usize, service: Service) -> Settings {
        let mut settings = self.settings(n, service).clone();
        self.apply_changes(service, &mut settings);
        settings
    }

    /// Whether the server's next start reads other settings than its last one.
    pub(super) fn is_edited(&self, n: usize, service: Service) -> bool {
        self.server(n, service).is_edited
            || self.changed_settings(n, service) != *self.settings(n, service)
    }

    /// Returns the steps in which each machine's programs check the changed files.
    pub(super) fn order_settings_checks(&self) -> Vec<(usize, Step)> {
        let mut checks = Vec::new();
        for n in self.select(|n| !self.is_new(n, Kafka)) {
            let mut edit = Edit::default();
            for service in SERVICES {
                let changes =
                    self.settings(n, service).changes_to(&self.changed_settings(n, service));
                if !changes.is_empty() {
                    edit.files.push((service, changes));
                }
            }
            if !edit.files.is_empty() {
                checks.push((n, Step::CheckSettings(edit)));
            }
        }
        checks
    }

    pub(super) fn check_changes(&mut self) {
        if self.options.changes.is_empty() {
            return;
        }
        if self.has_new_server() && self.options.restored_id.is_none() {
            let problem = "not all machines are set up. First run this without --set and --unset";
            return self.problems.push(problem.into());
        }

        for (written, value) in &self.options.changes {
            let key = written.trim_start_matches("zookeeper:");
            let is_in_use =
                self.servers().any(|(n, one)| self.settings(n, one).0.contains_key(key));
            if value.is_some() || !is_in_use {
                self.problems.extend(find_misspelling(written));
            }
            self.problems.extend(self.find_harm(key, value.as_deref()));

            if value.is_none() && !is_in_use {
                self.notes.push(format!("No machine has a line with {key}."));
            } else if keys::broker_key(key).is_some_and(|key| !key.deletes.is_empty()) {
                self.notes.push(format!(
                    "{key} decides which records the brokers delete, also in existing topics."
                ));
            }
        }
        if self.problems.is_empty() {
            for n in self.select(|n| !self.is_new(n, Kafka)) {
                self.check_changed_stages(n);
                self.check_changed_broker(n);
            }
            self.check_effects();
        }
    }

    fn find_harm(&self, key: &str, value: Option<&str>) -> Option<String> {
        let is_one_address = ADDRESS_KEYS.contains(&key)
            && self.machines.len() > 1
            && value.is_some_and(|host| !is_wildcard(host) && !is_loopback(host));
        let is_locating = keys::is_used(key, Usage::Locating) || ZOOKEEPER_PLACES.contains(&key);
        if is_own(key) || is_locating || is_one_address {
            return Some(format!(
                "{key} concerns the identity, the addresses or the data of one machine, so --set and --unset do not change it"
            ));
        }

        // The doctor advises this line, and `--secure` writes it too.
        let closes_admin_server = (key, value) == ("admin.serverAddress", Some("127.0.0.1"));
        if !closes_admin_server && self.is_security_key(strip_listener_prefix(key).unwrap_or(key)) {
            return Some(format!(
                "{key} belongs to --secure, and a change could open the cluster or lock its servers out. See docs/reference/tls.md"
            ));
        }

        let count = value?.parse::<usize>().ok()?;
        let brokers = self.cluster.map_or(0, |all| all.brokers.len()).max(self.machines.len());
        let counts_replicas = REPLICA_KEYS.iter().any(|(known, _)| *known == key);
        (counts_replicas && count > brokers)
            .then(|| format!("{key}={count} needs {count} brokers, and the cluster has {brokers}"))
    }

    fn is_security_key(&self, key: &str) -> bool {
        let is_written = |service, stage| {
            let mut settings = Settings::default();
            self.secure(0, service, stage, &mut settings);
            settings.get(key).is_some()
        };
        let is_written =
            STAGES.iter().any(|(stage, _)| SERVICES.iter().any(|one| is_written(*one, *stage)));
        GUARDING_KEYS.contains(&key) || (is_written && !OPEN_KEYS.contains(&key))
    }

    /// With a setup of TLS or logins that `deploy.sh` has not made, it can neither replace a card nor make a backup.
    fn check_changed_stages(&mut self, n: usize) {
        for service in SERVICES {
            let changed = self.changed_settings(n, service);
            let Err(key) = read_stage(service, &changed) else { continue };
            if read_stage(service, self.settings(n, service)).is_ok() {
                self.refuse(
                    n,
                    format!("{key} is for a secured cluster. First run this with --secure"),
                );
            }
        }
    }

    fn check_changed_broker(&mut self, n: usize) {
        let settings = self.changed_settings(n, Kafka);
        if read_stage(Kafka, &settings).is_ok_and(|stage| stage != Stage::Plain) {
            let mut needed = settings.clone();
            self.add_super_users(&mut needed);
            if needed != settings && self.options.changes.contains_key("super.users") {
                let users = needed.get("super.users").unwrap_or_default();
                self.refuse(
                    n,
                    format!("the brokers would refuse each other. Write super.users={users}"),
                );
            }
        }

        for synonyms in keys::unit_synonyms() {
            let mut present = synonyms.iter().filter(|key| settings.get(key).is_some());
            let Some(first) = present.next() else { continue };
            if let Some(key) = present.find(|key| self.options.changes.contains_key(**key)) {
                self.refuse(n, format!("{key} has no effect next to {first}. Add --unset {first}"));
            }
        }
    }
}

fn find_misspelling(key: &str) -> Option<String> {
    if is_broker_key(key) || key.starts_with("zookeeper:") {
        return None;
    }
    if keys::topic_key(key).is_some() {
        return Some(format!("{key} is a setting of a topic. Change it with kafka-configs.sh"));
    }

    let nearest = nearest_key(key, keys::broker_keys().map(|known| known.name))?;
    Some(format!(
        "{key} is not a key of Kafka: did you mean {nearest}? If it is a key of ZooKeeper, write zookeeper: before it"
    ))
}
