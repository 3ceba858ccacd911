//! A configuration file as the tools read it: without the table of its server, and without the values of secrets.
#![allow(clippy::disallowed_methods, reason = "reads the files that the operator names")]

use std::collections::BTreeMap;
use std::path::Path;

use proto::java::properties::Properties;
use proto::kafka::broker_file::BrokerFile;
pub use proto::kafka::broker_file::DEFAULT_LOG_DIR;
use proto::kafka::listener::split_listeners;
use proto::quorum::{ClientAddress, PortKind, QuorumConfig, Role, find_client_address};
use proto_security::secrets::shown_value;
use serde::{Deserialize, Serialize};

use super::Error;
use super::node::{METADATA_DIR, ROLES};
use super::process::ServerProcess;
use crate::check::ProblemKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// `zoo.cfg`
    ZooKeeper,
    /// `server.properties`
    Broker,
    /// `myid`: its text is the value of the key `myid`
    MyId,
}

/// One configuration file: its keys, their values without secrets, and their lines.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConfigFile {
    pub kind: Kind,
    pub path: String,
    pub entries: Vec<(String, String, u32)>,
    /// a server refuses to start with it
    pub refusal: Option<String>,
    /// a node refuses to start with its folders
    pub folder_refusal: Option<String>,
    /// warnings of `--check` about misspelt keys, with their lines
    pub typos: Vec<(Option<u32>, String)>,
    /// all other warnings of `--check`
    pub warnings: Vec<(Option<u32>, String)>,
    /// the kind of each of `warnings`
    pub warning_kinds: Vec<ProblemKind>,
    /// a broker's folders, each with the `broker.id` in its `meta.properties`
    pub stored_ids: Vec<(String, i64)>,
    /// log directories of the running broker that the file does not name
    pub omitted_dirs: Vec<String>,
}

impl ConfigFile {
    pub fn new(kind: Kind, path: &str, properties: &Properties) -> Self {
        let entries = properties
            .iter()
            .map(|one| (one.key.clone(), shown_value(&one.key, &one.value), one.line));
        Self {
            kind,
            path: path.to_owned(),
            entries: entries.collect(),
            refusal: None,
            folder_refusal: None,
            typos: Vec::new(),
            warnings: Vec::new(),
            warning_kinds: Vec::new(),
            stored_ids: Vec::new(),
            omitted_dirs: Vec::new(),
        }
    }

    /// Reads a `zoo.cfg`, `server.properties` or `myid`. Its name and its keys decide which it is.
    pub fn read(path: &str) -> Result<Self, Error> {
        Self::read_for(path, None)
    }

    /// Reads a file as the server that runs with it has read it, if there is one.
    pub fn read_as_running(path: &str) -> Result<Self, Error> {
        Self::read_for(path, ServerProcess::with_file(path).as_ref())
    }

    /// Reads a file as this running server has read it: with its overrides, and from its working directory.
    pub(crate) fn read_for(path: &str, server: Option<&ServerProcess>) -> Result<Self, Error> {
        if Path::new(path).file_name().is_some_and(|name| name == "myid") {
            let id = std::fs::read_to_string(path)
                .map_err(|error| Error::File(path.to_owned(), error))?;
            let mut properties = Properties::new(path);
            properties.set("myid".to_owned(), id.trim().to_owned(), 1);
            return Ok(Self::new(Kind::MyId, path, &properties));
        }

        let mut properties = read_with_overrides(path, server)?;
        let has = |key: &str| properties.value(key).is_some();
        let kind = if has("dataDir") {
            Kind::ZooKeeper
        } else if ["zookeeper.connect", "broker.id", "log.dirs", ROLES].into_iter().any(has) {
            Kind::Broker
        } else {
            return Err(Error::UnknownFile(path.to_owned()));
        };

        // members that were changed while the ensemble ran
        let dynamic = properties.trimmed_value("dynamicConfigFile").map(str::to_owned);
        if let Some(members) = dynamic.and_then(|file| read_properties(&file).ok()) {
            for member in members.iter() {
                properties.set(member.key.clone(), member.value.clone(), 0);
            }
        }

        let mut file = Self::new(kind, path, &properties);
        if let Some(start) = server.and_then(|server| server.folder.as_deref()) {
            file.resolve_folders(start);
        }
        Ok(file)
    }

    /// Makes relative data folders absolute. `start` is the working directory of the server.
    fn resolve_folders(&mut self, start: &Path) {
        let mut by_key: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (key, folder) in self.named_folders() {
            let has_variable = folder.contains("${");
            let folder =
                if has_variable { folder } else { start.join(folder).display().to_string() };
            by_key.entry(key).or_default().push(folder);
        }

        for (key, value, _) in &mut self.entries {
            if let Some(folders) = by_key.get(key.as_str()) {
                *value = folders.join(",");
            }
        }
    }

    pub fn broker(&self) -> BrokerFile<'_> {
        BrokerFile::new(|key| self.value(key))
    }

    fn entry(&self, key: &str) -> Option<&(String, String, u32)> {
        self.entries.iter().rev().find(|(name, ..)| name == key)
    }

    /// The value without blanks around it; `None` also for an empty one.
    pub fn value(&self, key: &str) -> Option<&str> {
        let value = self.entry(key)?.1.trim();
        Some(value).filter(|value| !value.is_empty())
    }

    /// Whether the key has this value, in any case.
    pub fn has_value(&self, key: &str, word: &str) -> bool {
        let value = self.value(key);
        value.is_some_and(|value| value.eq_ignore_ascii_case(word))
    }

    pub fn number(&self, key: &str) -> Option<i64> {
        self.value(key)?.parse().ok()
    }

    pub fn line(&self, key: &str) -> Option<u32> {
        self.entry(key).map(|(_, _, line)| *line)
    }

    /// The members of the ensemble; none for a server alone, or where the lines cannot be read.
    pub fn ensemble(&self) -> QuorumConfig {
        let mut properties = Properties::new(&self.path);
        for (key, value, line) in &self.entries {
            properties.set(key.clone(), value.clone(), *line);
        }
        QuorumConfig::parse(&properties, false, true).unwrap_or_default()
    }

    /// Returns the address for clients that this file gives the server with this id.
    pub fn client_address(&self, id: Option<i64>, kind: PortKind) -> Option<ClientAddress> {
        let entries = self.entries.iter().map(|(key, value, _)| (key.as_str(), value.as_str()));
        find_client_address(entries, id, kind)
    }

    /// The hosts of the voters.
    pub fn voters(&self) -> Vec<String> {
        let servers = self.ensemble().servers;
        let voters = servers.into_iter().filter(|server| server.role == Role::Participant);
        voters
            .filter_map(|server| server.addresses.into_iter().next())
            .map(|(host, ..)| host)
            .collect()
    }

    /// The hosts in a broker's `listeners`.
    pub fn listener_hosts(&self) -> Vec<String> {
        let listeners = split_listeners(self.value("listeners").unwrap_or_default());
        listeners.map(|(_, host, _)| host.to_owned()).collect()
    }

    /// The folders that hold data.
    pub fn data_folders(&self) -> Vec<(&'static str, String)> {
        let mut folders = self.named_folders();
        if !self.is_node() {
            return folders;
        }

        let metadata_dir = folders.iter().position(|(key, _)| *key == METADATA_DIR);
        let metadata_dir = metadata_dir.map(|at| folders.remove(at));
        if folders.is_empty() {
            folders.push(("log.dirs", DEFAULT_LOG_DIR.to_owned()));
        }
        let is_new = |(_, dir): &(&str, String)| {
            folders.iter().all(|(_, other)| Path::new(other) != Path::new(dir))
        };
        let metadata_dir = metadata_dir.filter(is_new);
        folders.extend(metadata_dir);
        folders
    }

    /// Returns the data folders as the file names them. One may be there twice.
    fn named_folders(&self) -> Vec<(&'static str, String)> {
        let mut folders = Vec::new();
        if self.kind == Kind::ZooKeeper {
            for key in ["dataDir", "dataLogDir"] {
                folders.extend(self.value(key).map(|dir| (key, dir.to_owned())));
            }
        } else if let Some(key) = self.broker().log_dirs_key() {
            folders.extend(self.broker().log_dirs().into_iter().map(|dir| (key, dir.to_owned())));
        }

        if self.is_node() {
            folders.extend(self.value(METADATA_DIR).map(|dir| (METADATA_DIR, dir.to_owned())));
        }
        folders
    }
}

/// Reads a file with its secrets, and with the overrides of the server that runs with it.
pub(crate) fn read_with_overrides(
    path: &str,
    server: Option<&ServerProcess>,
) -> Result<Properties, Error> {
    let overrides = server.map_or(&[][..], |server| &server.line.overrides);
    let mut properties = super::sample::resolve(read_properties(path)?, overrides);
    for (key, value) in overrides.iter().filter_map(|text| text.split_once('=')) {
        properties.set(key.trim().to_owned(), value.trim().to_owned(), 0);
    }
    Ok(properties)
}

/// Reads a file with its secrets.
pub(crate) fn read_properties(path: &str) -> Result<Properties, Error> {
    if Path::new(path).is_dir() {
        return Err(Error::Folder(path.to_owned()));
    }
    let text = std::fs::read(path).map_err(|error| Error::File(path.to_owned(), error))?;
    Properties::parse(path, &text).map_err(|error| Error::Syntax(error.to_string()))
}
