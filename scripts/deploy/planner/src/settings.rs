//! The settings of a configuration file, and edits that keep each line of the user.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::config::providers::Providers;
use proto::host_port;
use proto::java::properties::{Properties, PropertiesError, escape_value, strip_bom_to_latin_1};
use proto::java::text::trim;
use proto::kafka::broker_file::BrokerFile;
use proto::kafka::listener::split_listeners;
use proto::quorum::{ClientAddress, PortKind, find_client_address};
use serde::{Deserialize, Serialize};

use crate::facts::Service;

const HEADING: &str = "# added by deploy.sh";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Settings(pub BTreeMap<String, String>);

/// New values by key. `None` removes a key.
pub(crate) type Changes = BTreeMap<String, Option<String>>;

impl Settings {
    pub(crate) fn parse(source: &str, text: &[u8]) -> Result<Self, PropertiesError> {
        let file = Properties::parse(source, text)?;
        Ok(Self(file.iter().map(|line| (line.key.clone(), trim(&line.value).into())).collect()))
    }

    /// The settings of a new cluster.
    pub(crate) fn template(service: Service) -> Self {
        Self::parse("", template_text(service).as_bytes()).unwrap_or_default()
    }

    /// The settings that the package brings for a single server.
    pub(crate) fn sample(service: Service) -> Self {
        let text = service.pick(
            include_str!("../../../../conf/zoo_sample.cfg"),
            include_str!("../../../../conf/server.properties"),
        );
        Self::parse("", text.as_bytes()).unwrap_or_default()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn broker(&self) -> BrokerFile<'_> {
        BrokerFile::new(|key| self.get(key))
    }

    /// Replaces the variables in the folders and the id, as the broker does. Other values may be secrets, and stay.
    pub(crate) fn expand_places(&mut self) {
        let Ok(providers) = Providers::new(|key| self.get(key)) else { return };
        let keys = [self.broker().log_dirs_key(), Some(self.broker().id_key())];
        for key in keys.into_iter().flatten() {
            if let Some(Ok(Some(value))) = self.get(key).map(|text| providers.expand(text)) {
                self.set(key, trim(&value));
            }
        }
    }

    pub(crate) fn has(&self, key: &str, value: &str) -> bool {
        self.get(key) == Some(value)
    }

    pub(crate) fn set(&mut self, key: &str, value: impl Into<String>) {
        self.0.insert(key.to_owned(), value.into());
    }

    pub(crate) fn set_default(&mut self, key: &str, value: &str) {
        self.0.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }

    pub(crate) fn remove(&mut self, key: &str) {
        self.0.remove(key);
    }

    pub(crate) fn changes_to(&self, wanted: &Self) -> Changes {
        let keys = self.0.keys().chain(wanted.0.keys());
        let changed = keys.filter(|key| self.0.get(*key) != wanted.0.get(*key));
        changed.map(|key| (key.clone(), wanted.0.get(key).cloned())).collect()
    }

    /// Returns the host and the port of one protocol in a list of listeners.
    pub(crate) fn listener(&self, key: &str, protocol: &str) -> Option<(&str, &str)> {
        let (_, host, port) =
            split_listeners(self.get(key)?).find(|(name, ..)| *name == protocol)?;
        Some((host, port))
    }

    /// Returns the listeners of a list that the user has added to PLAINTEXT and SSL.
    pub(crate) fn added_listeners(&self, key: &str) -> Vec<(&str, &str, &str)> {
        let is_ours =
            |name: &str| ["PLAINTEXT", "SSL"].iter().any(|own| own.eq_ignore_ascii_case(name));
        split_listeners(self.get(key).unwrap_or_default())
            .filter(|(name, ..)| !is_ours(name))
            .collect()
    }

    /// Replaces PLAINTEXT and SSL in a list of listeners, and keeps the others.
    pub(crate) fn set_listeners(&mut self, key: &str, ours: String) {
        let mut all = vec![ours];
        for (name, host, port) in self.added_listeners(key) {
            all.push(join_listener(name, host, port));
        }
        self.set(key, all.join(","));
    }

    pub(crate) fn plain_listener(&self) -> Option<(&str, &str)> {
        match self.get("listeners") {
            Some(_) => self.listener("listeners", "PLAINTEXT"),
            None => Some((self.get("host.name").unwrap_or(""), self.get("port").unwrap_or("9092"))),
        }
    }

    pub(crate) fn plain_advertised(&self) -> Option<(&str, &str)> {
        self.listener("advertised.listeners", "PLAINTEXT").or_else(|| {
            let port = self.get("advertised.port").or(Some(self.plain_listener()?.1))?;
            Some((self.get("advertised.host.name")?, port))
        })
    }

    /// Returns the address of the broker on this machine for clients without TLS.
    pub(crate) fn plain_address<'a>(&'a self, name: &'a str) -> (&'a str, &'a str) {
        let (host, port) =
            self.plain_advertised().or(self.plain_listener()).unwrap_or(("", "9092"));
        (if is_wildcard(host) { name } else { host }, port)
    }

    pub(crate) fn tls_address<'a>(&'a self, name: &'a str) -> (&'a str, &'a str) {
        self.listener("advertised.listeners", "SSL").unwrap_or((self.plain_address(name).0, "9093"))
    }

    /// Returns the path below which the brokers keep their znodes, which may be empty.
    pub(crate) fn chroot(&self) -> &str {
        let connect = self.get("zookeeper.connect").unwrap_or_default();
        connect.find('/').map_or("", |at| &connect[at..])
    }

    /// Whether a broker with these settings shows a certificate to ZooKeeper.
    pub(crate) fn has_certificate_for_zookeeper(&self) -> bool {
        self.has("zookeeper.ssl.client.enable", "true")
            && self.get("zookeeper.ssl.keystore.location").is_some()
    }

    /// Returns the data folders that the file names.
    pub(crate) fn data_folders(&self, service: Service) -> Vec<String> {
        let folders = match service {
            Service::ZooKeeper => {
                ["dataDir", "dataLogDir"].iter().filter_map(|key| self.get(key)).collect()
            }
            Service::Kafka => self.broker().named_log_dirs().unwrap_or_default(),
        };
        folders.into_iter().map(Into::into).collect()
    }

    /// Returns the address without TLS of the ZooKeeper server with this id.
    pub(crate) fn client_address(&self, id: Option<i64>) -> Option<ClientAddress> {
        let entries = self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        find_client_address(entries, id, PortKind::Plain)
    }

    pub(crate) fn client_port(&self, id: Option<i64>) -> String {
        self.client_address(id).map_or(2181, |address| address.port).to_string()
    }

    pub(crate) fn super_users(&self) -> impl Iterator<Item = &str> {
        self.get("super.users").into_iter().flat_map(|users| users.split(';')).map(str::trim)
    }
}

/// The key of ZooKeeper that lists the chroots whose znodes of Kafka need an identity.
pub(crate) const PROTECTED_ROOTS_KEY: &str = "kafka.protectedRoots";

/// The key and the usual port of the broker's status page.
pub(crate) const PAGE_PORT_KEY: &str = "metrics.http.port";
pub(crate) const PAGE_PORT: u16 = 7071;

/// Whether a host stands for every interface. The planner keeps the brackets of its hosts.
pub(crate) fn is_wildcard(host: &str) -> bool {
    host_port::is_wildcard(host_port::strip_brackets(host))
}

pub(crate) fn is_loopback(host: &str) -> bool {
    host.starts_with("127.") || matches!(host, "::1" | "[::1]" | "localhost")
}

pub(crate) fn join_address((host, port): (&str, &str)) -> String {
    format!("{host}:{port}")
}

pub(crate) fn join_listener(name: &str, host: &str, port: &str) -> String {
    format!("{name}://{host}:{port}")
}

/// Returns a file of `conf/cluster`, without the comments about its three machines.
fn template_text(service: Service) -> String {
    let text = service.pick(
        include_str!("../../../../conf/cluster/zoo.cfg"),
        include_str!("../../../../conf/cluster/pi-node13/server.properties"),
    );
    let (_, rest) = text.split_once('\n').unwrap_or_default();
    rest.trim_start().replace("the three ZooKeeper servers", "the ZooKeeper servers")
}

/// Returns the text of a new file with exactly these settings.
pub(crate) fn write_new(service: Service, settings: &Changes) -> Vec<u8> {
    let wanted = settings.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
    let changes = Settings::template(service).changes_to(&Settings(wanted.collect()));
    rewrite(template_text(service).as_bytes(), &changes, false)
}

/// Applies changes to a file of the user. A line that changes stays as a comment.
pub(crate) fn edit(text: &[u8], changes: &Changes) -> Result<Vec<u8>, PropertiesError> {
    let now = Settings::parse("the configuration", text)?;
    let mut changes = changes.clone();
    changes.retain(|key, value| now.0.get(key) != value.as_ref());
    Ok(if changes.is_empty() {
        text.to_vec()
    } else {
        rewrite(&strip_bom_to_latin_1(text), &changes, true)
    })
}

fn rewrite(text: &[u8], changes: &Changes, keeps_former: bool) -> Vec<u8> {
    let mut out = Vec::new();
    let mut written = BTreeSet::new();
    let mut lines = proto::java::properties::natural_lines(text);
    let end: &[u8] = if text.windows(2).any(|two| two == b"\r\n") { b"\r\n" } else { b"\n" };
    let mut has_heading = false;
    while let Some(first) = lines.next() {
        has_heading |= first == HEADING.as_bytes();
        let is_comment = matches!(first.trim_ascii_start(), [b'#' | b'!', ..]);
        let mut parts = vec![first];
        while !is_comment && parts.last().is_some_and(|part| is_continued(part)) {
            // An empty line ends a continuation at the end of the file, which would take the next key.
            parts.push(lines.next().unwrap_or_default());
        }

        let own = Settings::parse("", &parts.join(&b'\n')).unwrap_or_default();
        let change = own.0.keys().find_map(|key| changes.get_key_value(key));
        if change.is_none() || keeps_former {
            let mark: &[u8] = if change.is_some() { b"# " } else { b"" };
            out.extend(parts.iter().flat_map(|part| [mark, part, end].concat()));
        }
        if let Some((key, Some(value))) = change.filter(|(key, _)| written.insert(*key)) {
            out.extend([format_line(key, value).as_bytes(), end].concat());
        }
    }

    for (key, value) in changes.iter().filter(|(key, _)| !written.contains(key)) {
        let Some(value) = value else { continue };
        if !std::mem::replace(&mut has_heading, true) {
            out.extend([end, HEADING.as_bytes(), end].concat());
        }
        out.extend([format_line(key, value).as_bytes(), end].concat());
    }
    out
}

fn is_continued(line: &[u8]) -> bool {
    line.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1
}

fn format_line(key: &str, value: &str) -> String {
    let key = escape_value(key).replace(' ', "\\ ").replace('=', "\\=").replace(':', "\\:");
    format!("{key}={}", escape_value(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_keep_each_line_of_the_user() {
        let text = "# mine \\\r\n id : 7\r\nconnect=a,\\\r\n  id=b\r\nfactor 1\nidle=$(x) & \\\\\nold=1\nid=8\nlast=\\";
        let now = Settings::parse("", text.as_bytes()).unwrap();
        let mut wanted = now.clone();
        for (key, value) in [("id", "1"), ("connect", "c:1/&"), ("factor", "3"), ("a b", "\\é")] {
            wanted.set(key, value);
        }
        wanted.remove("old");
        let changes = now.changes_to(&wanted);
        let edited = edit(text.as_bytes(), &changes).unwrap();
        assert_eq!(Settings::parse("", &edited).unwrap(), wanted);
        assert_eq!(edit(&edited, &changes).unwrap(), edited);
        let edited = String::from_utf8(edited).unwrap();
        for line in text.lines() {
            let is_kept = |own: &str| own == line || own.strip_prefix("# ") == Some(line);
            assert!(edited.lines().any(is_kept), "{line} in:\n{edited}");
        }
    }

    #[test]
    fn folders_come_from_a_provider() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../conf/cluster/zoo.cfg");
        let mut settings = Settings::default();
        settings.set("config.providers", "file");
        settings.set("config.providers.file.class", "FileConfigProvider");
        settings.set("log.dirs", format!("${{file:{file}:dataDir}}/a, /b,"));

        settings.expand_places();
        assert_eq!(settings.broker().log_dirs(), ["/opt/zookeeper_data/a", "/b"]);
    }

    #[test]
    fn new_file_has_no_setting_of_the_template() {
        let wanted = Settings::parse("", b"broker.id=7\nlog.retention.ms=-1").unwrap();
        let text = write_new(Service::Kafka, &Settings::default().changes_to(&wanted));
        assert_eq!(Settings::parse("", &text).unwrap(), wanted);
    }
}
