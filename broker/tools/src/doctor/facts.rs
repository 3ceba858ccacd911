//! Facts that the checks judge: configuration files, machines, and answers of the running servers. Plain values, so that
//! another machine can send them, and a test can write them.

use std::collections::BTreeMap;

use proto::properties::Properties;
use proto::quorum::{QuorumConfig, Role};
use serde::{Deserialize, Serialize};

/// Keys whose values are never read into facts.
const SECRETS: [&str; 6] = [
    "password",
    "secret",
    "jaas",
    "credential",
    "keystore.key",
    "superdigest",
];

pub(super) fn is_secret(key: &str) -> bool {
    let key = key.to_lowercase();
    SECRETS.iter().any(|part| key.contains(part))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// `zoo.cfg`
    ZooKeeper,
    /// `server.properties`
    Broker,
    /// `myid`: its text is the value of the key `myid`
    MyId,
}

/// One configuration file: keys, values and lines.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ConfigFile {
    pub(crate) kind: Kind,
    pub(super) path: String,
    pub(super) entries: Vec<(String, String, u32)>,
    /// a server refuses to start with it
    pub(super) refusal: Option<String>,
}

impl ConfigFile {
    pub(super) fn new(kind: Kind, path: &str, properties: &Properties) -> Self {
        let entries = properties.iter().map(|one| {
            let value = if is_secret(&one.key) {
                "[hidden]"
            } else {
                &one.value
            };
            (one.key.clone(), value.to_owned(), one.line)
        });
        Self {
            kind,
            path: path.to_owned(),
            entries: entries.collect(),
            refusal: None,
        }
    }

    fn entry(&self, key: &str) -> Option<&(String, String, u32)> {
        self.entries.iter().rev().find(|(name, ..)| name == key)
    }

    /// The value without blanks around it; `None` also for an empty one.
    pub(crate) fn value(&self, key: &str) -> Option<&str> {
        let value = self.entry(key)?.1.trim();
        Some(value).filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, key: &str) -> Option<i64> {
        self.value(key)?.parse().ok()
    }

    pub(super) fn line(&self, key: &str) -> Option<u32> {
        self.entry(key).map(|(_, _, line)| *line)
    }

    /// The members of the ensemble; none for a server alone, or where the lines cannot be read.
    pub(super) fn ensemble(&self) -> QuorumConfig {
        let mut properties = Properties::new(&self.path);
        for (key, value, line) in &self.entries {
            properties.set(key.clone(), value.clone(), *line);
        }
        QuorumConfig::parse(&properties, false, true).unwrap_or_default()
    }

    /// The hosts of the voters.
    pub(super) fn voters(&self) -> Vec<String> {
        let servers = self.ensemble().servers;
        let voters = servers
            .into_iter()
            .filter(|server| server.role == Role::Participant);
        voters
            .filter_map(|server| server.addresses.into_iter().next())
            .map(|(host, ..)| host)
            .collect()
    }

    /// The folders that hold data.
    pub(crate) fn data_folders(&self) -> Vec<(&'static str, String)> {
        let keys: &[&'static str] = match self.kind {
            Kind::ZooKeeper => &["dataDir", "dataLogDir"],
            Kind::Broker => &["log.dirs", "log.dir"],
            Kind::MyId => &[],
        };
        let set = keys.iter().filter_map(|key| Some((*key, self.value(key)?)));
        let set = set.take(if self.kind == Kind::Broker { 1 } else { 2 });
        let folders = set.flat_map(|(key, value)| {
            let separator = if self.kind == Kind::Broker { ',' } else { '\n' };
            let each = value.split(separator).map(str::trim);
            each.filter(|folder| !folder.is_empty())
                .map(move |folder| (key, folder.to_owned()))
        });
        folders.collect()
    }
}

/// A data folder on its disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Folder {
    pub(super) path: String,
    pub(super) total_bytes: u64,
    pub(super) free_bytes: u64,
    /// in memory
    pub(super) is_volatile: bool,
    /// files of other users than the folder's, and one of them
    pub(super) foreign: Option<(usize, String)>,
}

/// A running server of ours.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Server {
    pub(super) name: String,
    pub(super) pid: u32,
    pub(super) swapped_kb: u64,
    pub(super) open_file_limit: u64,
}

/// A port of the configuration that another program listens on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct TakenPort {
    pub(super) port: u16,
    pub(super) key: String,
    pub(super) file: String,
    pub(super) holder: String,
}

/// One machine and the files on it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Machine {
    /// empty where files alone are compared
    pub(super) name: String,
    /// milliseconds before the clock of the machine that asks, where it was compared, and how wrong that may be
    pub(super) clock_ahead_ms: Option<i64>,
    pub(super) clock_error_ms: i64,
    pub(super) files: Vec<ConfigFile>,
    pub(super) folders: Vec<Folder>,
    pub(super) servers: Vec<Server>,
    pub(super) taken_ports: Vec<TakenPort>,
    /// hosts of the configuration that have no address here
    pub(super) unknown_hosts: Vec<String>,
    /// disks with errors of the ext4 file system, and how many
    pub(super) disk_errors: Vec<(String, u64)>,
    /// processes that the kernel has killed for memory since the machine started
    pub(super) oom_kills: u64,
    /// a Raspberry Pi has had too low a voltage since it started
    pub(super) low_voltage: bool,
}

/// A ZooKeeper server that the configuration names, asked with `srvr`.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) address: String,
    /// `leader`, `follower`, `observer` or `standalone`; `None`: no answer
    pub(super) mode: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) index: i32,
    pub(super) leader: i32,
    pub(super) replicas: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) partitions: Vec<Partition>,
    pub(super) min_in_sync: usize,
    pub(super) is_unclean: bool,
}

/// A log directory as its broker describes it.
#[derive(Debug, Clone)]
pub(super) struct LogDir {
    pub(super) broker: i32,
    pub(super) path: String,
    pub(super) has_failed: bool,
    /// all and free bytes; brokers before 3.3 do not say
    pub(super) space: Option<(u64, u64)>,
    pub(super) partitions: usize,
}

/// The answers of the brokers.
#[derive(Debug, Clone, Default)]
pub(super) struct Kafka {
    pub(super) brokers: BTreeMap<i32, String>,
    pub(super) topics: Vec<Topic>,
    pub(super) log_dirs: Vec<LogDir>,
}

/// All that the checks see.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) machines: Vec<Machine>,
    /// empty: not asked
    pub(super) members: Vec<Member>,
    /// `None`: not asked; an error: no broker answers
    pub(super) kafka: Option<Result<Kafka, String>>,
}

impl Facts {
    /// Address of a broker that has answered, for commands to copy.
    pub(super) fn broker_address(&self) -> &str {
        let addresses = self.kafka().and_then(|kafka| kafka.brokers.values().next());
        addresses.map_or("localhost:9092", String::as_str)
    }

    /// The files of a kind, with their machines.
    pub(super) fn files(&self, kind: Kind) -> impl Iterator<Item = (&Machine, &ConfigFile)> {
        let all = self.machines.iter();
        let files = all.flat_map(|machine| machine.files.iter().map(move |file| (machine, file)));
        files.filter(move |(_, file)| file.kind == kind)
    }

    pub(super) fn kafka(&self) -> Option<&Kafka> {
        self.kafka.as_ref()?.as_ref().ok()
    }
}
