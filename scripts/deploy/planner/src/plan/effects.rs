//! Judges the values that the servers would use after `--set` and `--unset`, before any machine changes.

use std::collections::BTreeSet;

use broker_common::config::def::{Data, Key};
use broker_common::config::keys;
use broker_common::config::slips::{FLOORS, Harm, Slip};
use broker_common::zk::paths::DEFAULT_ENTITY;
use proto::kafka::listener::split_listeners;
use proto_runtime::format::text::format_first_names;
use proto_status::doctor::facts::BROKER_MIN_FREE;

use super::layout::Layout;
use super::losses::Losses;
use super::members;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::holdings::{LogDir, StoredSettings};
use crate::settings::{Settings, join_address};

const FIRST_USER_PORT: u16 = 1024;
const CONSENT: &str = "If you want that, add --accept-loss";

impl<'a> Layout<'a> {
    pub(super) fn check_effects(&mut self) {
        for n in self.all() {
            self.check_overrides(n);
            self.check_changed_ports(n);
        }
        self.note_own_values_of_topics();
        self.problems.extend(self.find_slips(Harm::RefusesWrites));
        self.check_losses();
    }

    fn stored(&self) -> Option<&'a StoredSettings> {
        self.machines.iter().find_map(|machine| machine.holdings.stored.as_ref())
    }

    /// Returns the stored settings of a machine's broker by their entity, the weakest first.
    fn stored_layers(&self, n: usize) -> Vec<(&'a String, &'a Settings)> {
        let own = self.broker_ids[n].unwrap_or(-1).to_string();
        let entities = [DEFAULT_ENTITY, own.as_str()];
        entities.iter().filter_map(|name| self.stored()?.brokers.get_key_value(*name)).collect()
    }

    /// Returns the lines that a broker with this file obeys.
    fn resolve(&self, n: usize, file: &Settings) -> Settings {
        let mut settings = file.clone();
        for (_, layer) in self.stored_layers(n) {
            settings.0.extend(layer.0.clone());
        }
        for synonyms in keys::unit_synonyms() {
            if let Some(first) = synonyms.iter().position(|key| settings.get(key).is_some()) {
                synonyms[first + 1..].iter().for_each(|key| settings.remove(key));
            }
        }
        settings
    }

    fn check_overrides(&mut self, n: usize) {
        let effective = self.resolve(n, &self.changed_settings(n, Kafka));
        for (key, value) in &self.options.changes {
            if effective.0.get(key) == value.as_ref() {
                continue;
            }

            for (entity, layer) in self.stored_layers(n) {
                let mut synonyms = keys::synonyms_of(key).into_iter();
                let Some(stored) = synonyms.find(|name| layer.0.contains_key(*name)) else {
                    continue;
                };
                let remedy = format!(
                    "kafka-configs.sh has stored a value of {stored}, which takes precedence. To remove it, run on {}: {}",
                    self.name(0),
                    self.format_removal(entity, stored)
                );
                if value.is_some() {
                    self.refuse(n, format!("{key} would have no effect: {remedy}"));
                } else {
                    self.notes.push(format!("The default of {key} does not apply: {remedy}"));
                }
            }
        }
    }

    fn format_removal(&self, entity: &str, key: &str) -> String {
        let settings = self.settings(0, Kafka);
        let connection = match settings.plain_listener() {
            Some(_) => join_address(settings.plain_address(self.name(0))),
            None => format!(
                "{} --command-config {}",
                join_address(settings.tls_address(self.name(0))),
                Kafka.tls_file("client.properties")
            ),
        };
        let entity = match entity {
            DEFAULT_ENTITY => "--entity-default".to_owned(),
            id => format!("--entity-name {id}"),
        };
        format!(
            "sudo kafka-configs.sh --bootstrap-server {connection} --alter --entity-type brokers {entity} --delete-config {key}"
        )
    }

    fn note_own_values_of_topics(&mut self) {
        let Some(stored) = self.stored() else { return };
        let changes = &self.options.changes;
        for key in keys::topic_keys() {
            if !key.synonyms.iter().any(|name| changes.contains_key(*name)) {
                continue;
            }

            let name = key.key.name;
            let own = stored.topics.iter().filter(|(_, settings)| settings.get(name).is_some());
            let topics = Vec::from_iter(own.map(|(topic, _)| topic.clone()));
            if !topics.is_empty() {
                let topics = format_first_names(topics.into_iter());
                self.notes.push(format!("These topics keep their own {name}: {topics}."));
            }
        }
    }

    /// Whether a program of a machine has this port. The JMX exporter of a broker often has that of our status page.
    pub(super) fn is_port_used(&self, n: usize, port: u16) -> bool {
        let id = self.server(n, ZooKeeper).stored_id;
        let own = list_ports(id, self.settings(n, ZooKeeper), self.settings(n, Kafka));
        let has_exporter = |service| {
            let option = self.server(n, service).layout.exporter.as_deref().unwrap_or_default();
            option.rsplit([':', '=']).nth(1) == Some(&port.to_string())
        };

        self.machines[n].facts.taken_ports.contains_key(&port)
            || own.iter().any(|(_, used)| *used == port)
            || has_exporter(ZooKeeper)
            || has_exporter(Kafka)
    }

    fn check_changed_ports(&mut self, n: usize) {
        let id = self.server_ids[n];
        let former = list_ports(id, self.settings(n, ZooKeeper), self.settings(n, Kafka));
        let all =
            list_ports(id, &self.changed_settings(n, ZooKeeper), &self.changed_settings(n, Kafka));
        for &(key, port) in all.difference(&former) {
            self.check_ports(n, vec![port]);

            // A broker that cannot open its port for metrics only warns.
            let service = if keys::broker_key(key).is_some() { Kafka } else { ZooKeeper };
            if port < FIRST_USER_PORT && self.server(n, service).layout.user != "root" {
                self.refuse(
                    n,
                    format!(
                        "only root may open port {port}. Give {key} one from {FIRST_USER_PORT} on"
                    ),
                );
            }
            if let Some((other, _)) = all.iter().find(|(other, own)| *own == port && *other != key)
            {
                self.refuse(n, format!("port {port} is taken by {other}. Give {key} another one"));
            }
        }
    }

    /// Returns the doctor's sentences about the values that this run brings into effect.
    fn find_slips(&self, harm: Harm) -> BTreeSet<String> {
        let mut sentences = BTreeSet::new();
        for n in self.all() {
            let former = self.resolve(n, self.settings(n, Kafka));
            let changed = self.resolve(n, &self.changed_settings(n, Kafka));
            for floor in FLOORS.iter().filter(|floor| floor.harm == harm) {
                // The files of a restore already have the changes.
                let is_named = self.options.changes.contains_key(floor.key);
                let is_new = |value: &&str| is_named || !former.has(floor.key, value);
                let value = changed.get(floor.key).filter(is_new);
                let slip = value.and_then(|value| floor.judge(value.parse().ok()?));
                sentences
                    .extend(slip.map(|Slip { sentence, remedy }| format!("{sentence}; {remedy}.")));
            }
        }
        sentences
    }

    /// Returns `None` if the records of a broker that may delete more are unknown.
    fn estimate_losses(&self) -> Option<Losses<'a>> {
        let mut losses = Losses::default();
        for n in self.all() {
            let former = self.resolve(n, self.settings(n, Kafka));
            let changed = self.resolve(n, &self.changed_settings(n, Kafka));
            let may_delete =
                |key: &str| former.get(key) != changed.get(key) && !changed.has(key, "-1");
            if !keys::deleting(Data::Records).any(|key| may_delete(key.name)) {
                continue;
            }

            for dir in self.machines[n].holdings.log_dirs.as_ref()? {
                losses.add(dir, self.stored()?, &former, &changed);
            }
        }
        Some(losses)
    }

    /// Returns a sentence for each tighter limit on other data than the topics' records, if a broker may have such data.
    fn find_other_losses(&self) -> BTreeSet<String> {
        let mut sentences = BTreeSet::new();
        for n in self.all() {
            let former = self.resolve(n, self.settings(n, Kafka));
            let changed = self.resolve(n, &self.changed_settings(n, Kafka));
            let dirs = self.machines[n].holdings.log_dirs.as_ref();
            let may_have = |has: fn(&LogDir) -> bool| dirs.is_none_or(|all| all.iter().any(has));

            for key in keys::broker_keys().filter(|key| is_tightened(key, &former, &changed)) {
                for data in key.deletes {
                    let (name, is_present) = match data {
                        Data::Records => continue,
                        Data::DeletedTopics => (
                            "the deleted topics that they keep",
                            may_have(|dir| dir.has_deleted_topics),
                        ),
                        Data::CutRecords => (
                            "the records that they have set aside",
                            may_have(|dir| dir.has_cut_records),
                        ),
                        Data::GroupOffsets => {
                            ("the offsets of idle groups", may_have(LogDir::has_group_offsets))
                        }
                    };
                    if is_present {
                        sentences.insert(format!(
                            "With this {}, the brokers may remove {name}.",
                            key.name
                        ));
                    }
                }
            }
        }
        sentences
    }

    fn check_losses(&mut self) {
        let mut sentences = Vec::from_iter(self.find_slips(Harm::DeletesRecords));
        let is_slip = !sentences.is_empty();

        // A restore has its own forecast, and an older script measures nothing.
        let is_measured = self.options.knows_additions && self.options.restored_id.is_none();
        let mut needs_consent = match self.estimate_losses() {
            _ if !is_measured => is_slip,
            Some(losses) => {
                let amount = losses.describe();
                let is_harmful_slip = is_slip && amount.is_some();
                sentences.extend(amount);
                is_harmful_slip || losses.is_large()
            }
            None => {
                sentences.push("The logs of a broker or the topics' settings cannot be read, so this change may delete any number of records.".into());
                true
            }
        };

        if is_measured {
            let others = self.find_other_losses();
            needs_consent |= !others.is_empty();
            sentences.extend(others);
        }

        if needs_consent && !self.options.accepts_loss {
            self.problems.push(format!("{} {CONSENT}", sentences.join(" ")));
        } else {
            self.notes.extend(sentences);
        }
    }
}

/// Whether a limit may keep less after the change. A limit without a value depends on the disk, so it may be any number.
fn is_tightened(key: &Key, former: &Settings, changed: &Settings) -> bool {
    let read = |settings: &Settings| match settings.get(key.name) {
        // Without this key, offsets stay.
        None if key.name == "offsets.retention.minutes" => Some(i64::MAX),
        text => text.or(key.default)?.parse::<i64>().ok(),
    };
    match (read(former), read(changed)) {
        (Some(former), Some(changed)) if key.name == BROKER_MIN_FREE => changed > former,
        (Some(former), Some(changed)) => changed < former,
        (former, changed) => former != changed,
    }
}

/// Returns the ports of a machine's two servers, each with its key.
fn list_ports(
    id: Option<i64>,
    zookeeper: &Settings,
    kafka: &Settings,
) -> BTreeSet<(&'static str, u16)> {
    let list = members::read(zookeeper);
    let client_port = zookeeper.client_port(id);
    let mut ports = vec![("clientPort", client_port.as_str())];
    let mut add = |key, default| ports.push((key, zookeeper.get(key).unwrap_or(default)));
    add("secureClientPort", "");
    if !zookeeper.has("admin.enableServer", "false") {
        add("admin.serverPort", "8080");
    }
    if zookeeper.get("metricsProvider.className").is_some_and(|name| name.contains("Prometheus")) {
        add("metricsProvider.httpPort", "7000");
    }
    if let Some(member) = id.and_then(|id| list.get(&id)) {
        ports.extend(member.ports.split(':').map(|port| ("server.N", port)));
    }

    let listeners = split_listeners(kafka.get("listeners").unwrap_or_default());
    ports.extend(listeners.map(|(.., port)| ("listeners", port)));
    ports.extend(kafka.plain_listener().map(|(_, port)| ("listeners", port)));
    ports.extend(kafka.get("metrics.http.port").map(|port| ("metrics.http.port", port)));

    // With 0, the system chooses a free port.
    let numbers = ports.into_iter().filter_map(|(key, port)| Some((key, port.parse().ok()?)));
    numbers.filter(|(_, port)| *port != 0).collect()
}
