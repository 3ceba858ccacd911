//! Facts that the checks judge: configuration files, machines, and answers of the running servers. Plain values, so that
//! another machine can send them, and a test can write them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use proto::escape::name_or;
use proto::java::properties::Properties;
use proto::quorum::{QuorumConfig, Role};
use proto_security::secrets::shown_value;
use serde::{Deserialize, Serialize};

use super::harmless::is_known_key;

pub(super) const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
/// A sync that takes longer is slow.
pub(super) const SLOW_SYNC_MS: u64 = 100;
/// A member that is this far behind its leader lags.
pub(super) const LAG_TRANSACTIONS: u64 = 1000;
/// Key under which a `zoo.cfg` has this option of its running server.
pub(super) const MAX_BUFFER_OPTION: &str = "-Djute.maxbuffer";
/// Keys with the free bytes below which ZooKeeper and a broker refuse writes.
pub(super) const ZOOKEEPER_MIN_FREE: &str = "diskMinFreeBytes";
pub(super) const BROKER_MIN_FREE: &str = "log.dir.min.free.bytes";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// `zoo.cfg`
    ZooKeeper,
    /// `server.properties`
    Broker,
    /// `myid`: its text is the value of the key `myid`
    MyId,
}

/// One configuration file: its known keys, their values without secrets, and their lines.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ConfigFile {
    pub(crate) kind: Kind,
    pub(super) path: String,
    pub(super) entries: Vec<(String, String, u32)>,
    /// a server refuses to start with it
    pub(super) refusal: Option<String>,
    /// warnings of `--check` about misspelt keys, with their lines
    #[serde(default)]
    pub(super) typos: Vec<(Option<u32>, String)>,
    /// a broker's folders, each with the `broker.id` in its `meta.properties`
    #[serde(default)]
    pub(super) stored_ids: Vec<(String, i64)>,
    /// log directories of the running broker that the file does not name
    #[serde(default)]
    pub(super) omitted_dirs: Vec<String>,
}

impl ConfigFile {
    pub(super) fn new(kind: Kind, path: &str, properties: &Properties) -> Self {
        let known = properties.iter().filter(|one| is_known_key(kind, &one.key));
        let entries =
            known.map(|one| (one.key.clone(), shown_value(&one.key, &one.value), one.line));
        Self {
            kind,
            path: path.to_owned(),
            entries: entries.collect(),
            refusal: None,
            typos: Vec::new(),
            stored_ids: Vec::new(),
            omitted_dirs: Vec::new(),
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

    /// Whether the key has this value, in any case.
    pub(super) fn has_value(&self, key: &str, word: &str) -> bool {
        let value = self.value(key);
        value.is_some_and(|value| value.eq_ignore_ascii_case(word))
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

    /// The hosts in a broker's `listeners`.
    pub(super) fn listener_hosts(&self) -> Vec<String> {
        let listeners = self.value("listeners").unwrap_or_default().split(',');
        let hosts = listeners.filter_map(|one| one.split_once("://")?.1.rsplit_once(':'));
        hosts.map(|(host, _)| host.to_owned()).collect()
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
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Folder {
    pub(super) path: String,
    pub(super) total_bytes: u64,
    pub(super) free_bytes: u64,
    /// `None`: the file system has no limit
    pub(super) free_inodes: Option<u64>,
    /// in memory
    pub(super) is_volatile: bool,
    /// files of other users than the folder's, and one of them
    pub(super) foreign: Option<(usize, String)>,
    /// time of a slow sync, in the folder of ZooKeeper's transaction log
    pub(super) sync_ms: Option<u64>,
    /// the SD card that has it, and the bytes written to that a day
    pub(super) card: Option<(String, u64)>,
    /// size of the newest snapshot, in a `dataDir`
    pub(super) snapshot_bytes: Option<u64>,
}

/// A running server of ours.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Server {
    pub(super) name: String,
    pub(super) pid: u32,
    pub(super) swapped_kb: u64,
    pub(super) open_file_limit: u64,
    /// its program was replaced on the disk after its start
    pub(super) is_replaced: bool,
}

/// A port of the configuration that another program listens on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct TakenPort {
    pub(super) port: u16,
    pub(super) key: String,
    pub(super) file: String,
    pub(super) holder: String,
}

/// A certificate that a server depends on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Certificate {
    /// the file, or the key with its text
    pub(super) store: String,
    pub(super) subject: String,
    pub(super) days_left: i64,
    pub(super) last_day: String,
    /// the reasons for which peers refuse it, other than its end
    #[serde(default)]
    pub(super) faults: Vec<CertificateFault>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct CertificateFault {
    pub(super) sentence: String,
    /// the certificate is not valid yet
    pub(super) is_early: bool,
}

/// A topic that is marked for deletion.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub(super) topic: String,
    pub(super) waited_ms: i64,
    /// brokers that have replicas of it and are not registered
    pub(super) absent_brokers: Vec<i64>,
}

/// One machine and the files on it. The doctor of an older version sends fewer fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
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
    /// addresses that the hosts of the configuration have here
    pub(super) addresses: BTreeMap<String, Vec<IpAddr>>,
    /// megabits a second of the slowest network interface
    pub(super) link_mbits: Option<u64>,
    /// version of the installation, and the time since it was installed
    pub(super) version: String,
    pub(super) installed_ms_ago: i64,
    pub(super) certificates: BTreeSet<Certificate>,
    pub(super) ensemble: Ensemble,
    pub(super) deletions: Vec<Deletion>,
}

/// A ZooKeeper server that the configuration names, asked with `srvr`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) address: String,
    /// `leader`, `follower`, `observer` or `standalone`; `None`: no answer
    pub(super) mode: Option<String>,
    /// transactions that it stayed behind its leader
    pub(super) lag: u64,
    /// its addresses that take no connection
    pub(super) closed: Vec<String>,
}

impl Member {
    pub(super) fn is_leader(&self) -> bool {
        self.mode.as_deref() == Some("leader")
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Znode {
    pub(super) path: String,
    pub(super) data_bytes: u64,
    /// size of the list of its children in an answer
    pub(super) children_bytes: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Tree {
    /// all clients have all rights on `/`
    pub(super) is_root_open: bool,
    pub(super) largest: Vec<Znode>,
}

/// ZooKeeper as one machine sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Ensemble {
    /// empty: not asked
    pub(super) members: Vec<Member>,
    pub(super) tree: Option<Tree>,
    /// reason why the doctor may not ask the members, or not read the tree
    pub(super) refusal: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) index: i32,
    pub(super) leader: i32,
    pub(super) replicas: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
    /// the time of a record is more than an hour ahead
    pub(super) has_future_record: bool,
    /// share of its records that are from the last day, 0 to 1
    pub(super) recent_share: f64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct TopicSettings {
    pub(super) min_in_sync: usize,
    pub(super) is_unclean: bool,
    pub(super) is_compacted: bool,
    /// `None`: no limit
    pub(super) retention_ms: Option<u64>,
    pub(super) retention_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) partitions: Vec<Partition>,
    /// `None`: the broker did not describe them
    pub(super) settings: Option<TopicSettings>,
}

/// A log directory as its broker describes it.
#[derive(Debug, Clone)]
pub(super) struct LogDir {
    pub(super) broker: i32,
    pub(super) path: String,
    pub(super) has_failed: bool,
    /// all and free bytes; brokers before 3.3 do not say
    pub(super) space: Option<(u64, u64)>,
    /// the amount that ends the state of a full disk, as its broker names it
    pub(super) shortage: Option<String>,
    /// bytes of each replica, by topic and partition
    pub(super) partitions: BTreeMap<(String, i32), u64>,
}

/// The answers of the brokers.
#[derive(Debug, Clone, Default)]
pub(super) struct Kafka {
    pub(super) brokers: BTreeMap<i32, String>,
    pub(super) topics: Vec<Topic>,
    pub(super) log_dirs: Vec<LogDir>,
    /// registered brokers that take no connection from this machine
    pub(super) unreachable: BTreeSet<i32>,
    /// the ACLs do not allow the doctor to describe the cluster, or these topics
    pub(super) is_cluster_forbidden: bool,
    pub(super) forbidden_topics: BTreeSet<String>,
}

/// Reason why there are no answers of the brokers.
#[derive(Debug, Clone)]
pub(super) enum Unanswered {
    /// these addresses need TLS or a login, and `--command-config` is missing
    NoKeys(String),
    /// the keys of `--command-config` cannot be read, or the broker refuses them
    Refused(String),
    Silent(String),
}

/// All that the checks see.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) machines: Vec<Machine>,
    /// `None`: not asked
    pub(super) kafka: Option<Result<Kafka, Unanswered>>,
    /// the broker of `--restart`
    pub(super) restart: Option<i32>,
}

impl Facts {
    /// The members of the ensemble, as the first machine that asked them knows them.
    pub(super) fn members(&self) -> &[Member] {
        let mut all = self.machines.iter().map(|one| &one.ensemble.members[..]);
        all.find(|members| !members.is_empty()).unwrap_or_default()
    }

    /// Whether the member has answered any of the machines.
    pub(super) fn has_answered(&self, member: &Member) -> bool {
        let mut all = self.machines.iter().flat_map(|one| &one.ensemble.members);
        all.any(|one| one.address == member.address && one.mode.is_some())
    }

    pub(super) fn tree(&self) -> Option<&Tree> {
        let mut machines = self.machines.iter();
        machines.find_map(|machine| machine.ensemble.tree.as_ref())
    }

    /// Address of a broker that has answered, for commands to copy.
    pub(super) fn broker_address(&self) -> &str {
        let Some(kafka) = self.kafka() else {
            return "localhost:9092";
        };
        let brokers = kafka.brokers.iter();
        let reachable = brokers.filter(|(id, _)| !kafka.unreachable.contains(id));
        let mut addresses = reachable.map(|(_, address)| name_or(address, ""));
        let address = addresses.find(|address| !address.is_empty());
        address.unwrap_or("HOST:9092")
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
