//! Facts that the checks judge: configuration files, machines, and answers of the running servers. Plain values, so that
//! another machine can send them, and a test can write them.
//!
//! The doctors of two neighbouring releases read each other's facts. So a new field needs `#[serde(default)]` for one release.
//! Facts that lack any other field are refused, because a default would look like a sound machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use proto::escape::name_or;
use proto::host_port::HostPort;
use proto::kafka::listener::address_of;
use proto_client::kafka_client::CallError;
use proto_runtime::net::port_holder::Holder;
use proto_runtime::process::disk_space::Shortage;
use proto_security::tls::is_certificate_error;
use serde::{Deserialize, Serialize};

use crate::findings::backups::LastBackup;
use crate::findings::certificates::ClientDays;
use crate::findings::forecast::Forecast;
use crate::findings::problems::Problem;
pub use crate::tool::{ConfigFile, Kind};

pub const HOUR_MS: i64 = 3_600_000;
pub const DAY_MS: i64 = 24 * HOUR_MS;
/// A sync that takes longer is slow.
pub const SLOW_SYNC_MS: u64 = 100;
/// Key under which a `zoo.cfg` has this option of its running server.
pub const MAX_BUFFER_OPTION: &str = "-Djute.maxbuffer";
/// Keys with the free bytes below which ZooKeeper and a broker refuse writes.
pub const ZOOKEEPER_MIN_FREE: &str = "diskMinFreeBytes";
pub const BROKER_MIN_FREE: &str = "log.dir.min.free.bytes";
/// Key of `zoo.cfg` with the chroots in which a client needs an identity.
pub const PROTECTED_ROOTS: &str = "kafka.protectedRoots";

/// A data folder on its disk.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Folder {
    pub path: String,
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// `None`: the file system has no limit
    pub free_inodes: Option<u64>,
    /// in memory
    pub is_volatile: bool,
    /// files of other users than the folder's, and one of them
    pub foreign: Option<(usize, String)>,
    /// time of a slow sync, in the folder of ZooKeeper's transaction log
    pub sync_ms: Option<u64>,
    /// the SD card that has it, and the bytes written to that a day
    pub card: Option<(String, u64)>,
    /// size of the newest snapshot, in a `dataDir`
    pub snapshot_bytes: Option<u64>,
    /// files with znodes that another history has replaced, in a `dataDir`
    pub dropped_znodes: Vec<String>,
    /// the reason why the last start has not used the data, in a `dataDir`
    pub refusal: Option<String>,
    /// it has the folder of a node's voter, and the facts of a `dataDir` are those of that folder
    pub has_voter: bool,
    /// it can be read, and has no folder that is named like a partition
    pub has_no_partitions: bool,
    /// the state of the background check
    pub scrub: Option<crate::scrub::Report>,
    /// time by which the last change of its entries is ahead of the clock
    pub changed_ahead_ms: Option<i64>,
}

/// A running server of ours.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Server {
    pub name: String,
    pub pid: u32,
    pub swapped_kb: u64,
    pub open_file_limit: u64,
    /// its program was replaced on the disk after its start
    pub is_replaced: bool,
    /// the unit of systemd that runs it
    pub unit: Option<String>,
    /// it is the command of a container
    pub is_container: bool,
}

/// A port of the configuration that another program listens on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TakenPort {
    pub port: u16,
    pub key: String,
    pub file: String,
    pub holder: Holder,
}

/// A certificate that a server depends on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Certificate {
    /// the file, or the key with its text
    pub store: String,
    pub subject: String,
    pub days_left: i64,
    pub last_day: String,
    /// the reasons for which peers refuse it, other than its end
    pub faults: Vec<CertificateFault>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CertificateFault {
    pub sentence: String,
    /// the certificate is not valid yet
    pub is_early: bool,
}

/// A topic that is marked for deletion.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Deletion {
    pub topic: String,
    pub waited_ms: i64,
    /// brokers that have replicas of it and are not registered
    pub absent_brokers: Vec<i64>,
}

/// The SCRAM user with which a broker logs in at the others, if the cluster does not have it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MissingUser {
    pub name: String,
    pub mechanism: String,
    /// the command that creates the user
    pub command: String,
}

/// Records that a broker has cut from a log and has kept.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SetAside {
    pub log_dir: String,
    /// the folder or file with the records
    pub path: String,
    pub topic: String,
    pub partition: i32,
    /// `offsets 5 to 9`
    pub offsets: String,
    pub time_ms: i64,
    pub reason: String,
    pub bytes: u64,
    pub is_committed: bool,
    /// the earliest time of its removal by age; `None`: the broker does not remove it
    pub kept_until_ms: Option<i64>,
}

/// The folder of a log that a broker has renamed to end in `-stray`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Stray {
    pub path: String,
    /// of its records; `None`: this user cannot read the folder
    pub bytes: Option<u64>,
}

/// A file of settings, or a folder above it, that the user of its service cannot read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Unreadable {
    pub path: String,
    pub is_folder: bool,
    pub user: String,
}

/// One machine and the files on it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Machine {
    /// empty where files alone are compared
    pub name: String,
    /// milliseconds before the clock of the machine that asks, where it was compared, and how wrong that may be
    pub clock_ahead_ms: Option<i64>,
    pub clock_error_ms: i64,
    pub files: Vec<ConfigFile>,
    pub folders: Vec<Folder>,
    pub servers: Vec<Server>,
    /// `kafka` and `zookeeper`, if systemd runs the machine and has these units
    pub units: Vec<String>,
    /// the doctor's user may not read `myid`, or its folder
    pub is_myid_private: bool,
    /// the doctor runs neither as root nor as the user of each service
    pub is_unprivileged: bool,
    /// problems of `--check` that the missing rights of the doctor may have caused
    pub doubtful: Vec<String>,
    pub unreadable: Vec<Unreadable>,
    pub taken_ports: Vec<TakenPort>,
    /// hosts of the configuration that have no address here
    pub unknown_hosts: Vec<String>,
    /// disks with errors of the ext4 file system, and how many
    pub disk_errors: Vec<(String, u64)>,
    /// servers that the kernel has killed for memory since the machine started
    pub oom_kills: u64,
    /// killed processes whose names the doctor cannot read
    pub unnamed_oom_kills: u64,
    /// addresses that have reached `maxClientCnxns`, with that limit
    pub limited_clients: Vec<(IpAddr, i64)>,
    /// the reason why the notifier's last post has failed
    pub failed_post: Option<String>,
    /// a Raspberry Pi has had too low a voltage since it started
    pub low_voltage: bool,
    pub last_backup: Option<LastBackup>,
    /// addresses that the hosts of the configuration have here
    pub addresses: BTreeMap<String, Vec<IpAddr>>,
    /// megabits a second of the slowest network interface
    pub link_mbits: Option<u64>,
    /// version of the installation, which is only compared, and the time since it was installed
    pub version: String,
    pub installed_ms_ago: i64,
    pub certificates: BTreeSet<Certificate>,
    /// a sentence for each new certificate that a running server has not taken
    pub kept_certificates: BTreeSet<String>,
    /// a sentence for each ticket or token that a running server cannot get
    pub failed_logins: BTreeSet<String>,
    pub ensemble: Ensemble,
    pub deletions: Vec<Deletion>,
    pub missing_user: Option<MissingUser>,
    pub set_aside: Vec<SetAside>,
    pub strays: Vec<Stray>,
}

/// A ZooKeeper server that the configuration names, asked with `srvr`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Member {
    /// its number in `server.N`
    pub id: Option<i64>,
    pub address: String,
    /// it is the voter of a node, and has the node's id
    pub is_of_node: bool,
    /// it has answered that it has no quorum
    pub is_waiting: bool,
    /// `leader`, `follower`, `observer` or `standalone`; `None`: no answer
    pub mode: Option<String>,
    /// transactions that it stayed behind its leader
    pub lag: u64,
    /// its addresses that take no connection
    pub closed: Vec<String>,
    /// its port for elections takes connections
    pub is_electing: bool,
    /// the doctor does not know its port for clients, so `address` is the one for elections
    pub is_port_unknown: bool,
}

impl Member {
    pub fn is_leader(&self) -> bool {
        self.mode.as_deref() == Some("leader")
    }

    pub fn is_standalone(&self) -> bool {
        self.mode.as_deref() == Some("standalone")
    }

    /// Returns the subject of a sentence about this member at one of its addresses.
    pub fn name_at(&self, address: &str) -> String {
        match self.id {
            _ if !self.is_of_node => format!("ZooKeeper at {address}"),
            Some(id) => format!("voter {id} at {address}"),
            None => format!("the voter at {address}"),
        }
    }

    /// Whether its port for clients takes connections.
    pub fn is_open(&self) -> bool {
        !self.is_port_unknown && !self.closed.contains(&self.address)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Znode {
    pub path: String,
    pub data_bytes: u64,
    /// size of the list of its children in an answer
    pub children_bytes: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Tree {
    /// all clients have all rights on `/`
    pub is_root_open: bool,
    pub largest: Vec<Znode>,
    /// the last change of each partition's state, by its path below `/brokers/topics/`
    #[serde(skip)]
    pub state_times: BTreeMap<String, i64>,
    /// Whether the znodes that were read include those of Kafka. `None`: not even `/` was read.
    pub has_kafka: Option<bool>,
    /// time by which the last change of a znode is ahead of the clock
    pub changed_ahead_ms: Option<i64>,
}

/// ZooKeeper as one machine sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Ensemble {
    /// empty: not asked
    pub members: Vec<Member>,
    pub tree: Option<Tree>,
    /// reason why the doctor may not ask the members, or not read the tree
    pub refusal: Option<String>,
    /// the cause of `refusal` is the certificate of a server or of the doctor
    pub is_certificate_refused: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Partition {
    pub index: i32,
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// the time of a record is more than an hour ahead
    pub has_future_record: bool,
    /// share of its records that are from the last day, 0 to 1
    pub recent_share: f64,
}

#[derive(Debug, Clone, Default)]
pub struct TopicSettings {
    pub min_in_sync: usize,
    pub is_unclean: bool,
    pub is_compacted: bool,
    /// `None`: no limit
    pub retention_ms: Option<u64>,
    pub retention_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Topic {
    pub name: String,
    pub partitions: Vec<Partition>,
    /// `None`: the broker did not describe them
    pub settings: Option<TopicSettings>,
}

/// A log directory as its broker describes it.
#[derive(Debug, Clone)]
pub struct LogDir {
    pub broker: i32,
    pub path: String,
    pub has_failed: bool,
    /// all and free bytes; brokers before 3.3 do not say
    pub space: Option<(u64, u64)>,
    /// the amount that ends the state of a full disk, as its broker names it
    pub shortage: Option<Shortage>,
    pub forecast: Option<Forecast>,
    /// `None`: the broker has no scrub
    pub scrub: Option<crate::findings::damage::DirStatus>,
    /// bytes of each replica, by topic and partition
    pub partitions: BTreeMap<(String, i32), u64>,
}

/// The answers of the brokers.
#[derive(Debug, Clone, Default)]
pub struct Kafka {
    pub brokers: BTreeMap<i32, String>,
    pub topics: Vec<Topic>,
    pub log_dirs: Vec<LogDir>,
    /// values that each broker runs with, by key; no entry for a broker that has not described them
    pub settings: BTreeMap<i32, BTreeMap<String, String>>,
    /// `log.flush.before.ack` of each broker that has described its settings; `None`: it does not report that key
    pub syncs_before_ack: BTreeMap<i32, Option<bool>>,
    /// registered brokers that take no connection from this machine
    pub unreachable: BTreeSet<i32>,
    /// registered brokers that take a connection and do not answer, each with the reason if the handshake or the login fails
    pub silent: BTreeMap<i32, Option<String>>,
    /// brokers that do not serve the group protocols of Kafka 4
    pub classic_brokers: Vec<i32>,
    /// running groups that use those protocols; asked for only if there is such a broker
    pub new_protocol_groups: Vec<String>,
    /// clients whose certificates end soon
    pub ending_clients: Vec<ClientDays>,
    /// problems that the brokers report themselves, by broker
    pub problems: BTreeMap<i32, Vec<Problem>>,
    /// the ACLs do not allow the doctor to describe the cluster, or these topics
    pub is_cluster_forbidden: bool,
    pub forbidden_topics: BTreeSet<String>,
}

impl Kafka {
    pub fn hides_topics(&self) -> bool {
        self.is_cluster_forbidden || !self.forbidden_topics.is_empty()
    }

    pub fn has_failed_probe(&self, id: i32) -> bool {
        self.unreachable.contains(&id) || self.silent.contains_key(&id)
    }

    /// Returns the registered brokers that have failed no probe so far.
    pub fn answering_brokers(&self) -> Vec<i32> {
        self.brokers.keys().copied().filter(|id| !self.has_failed_probe(*id)).collect()
    }
}

/// Reason why there are no answers of the brokers.
#[derive(Debug, Clone)]
pub enum Unanswered {
    /// these addresses need TLS or a login, and `--command-config` is missing
    NoKeys(String),
    /// the keys of `--command-config` cannot be read, or the broker refuses them
    Refused(String),
    /// one side does not accept the certificate of the other
    Certificate(String),
    /// a broker accepts connections, and ends them or does not answer
    Open(String),
    Silent(String),
}

impl From<CallError> for Unanswered {
    fn from(error: CallError) -> Self {
        match &error {
            CallError::Connect { error: cause, .. } if is_certificate_error(cause) => {
                Self::Certificate(error.to_string())
            }
            CallError::Connect { .. } if error.is_final() => Self::Refused(error.to_string()),
            _ => Self::Silent(error.to_string()),
        }
    }
}

/// All that the checks see.
#[derive(Debug, Default)]
pub struct Facts {
    pub machines: Vec<Machine>,
    /// `None`: not asked
    pub kafka: Option<Result<Kafka, Unanswered>>,
    /// the file of the client that has asked the brokers
    pub command_config: Option<String>,
    /// the broker of `--restart`
    pub restart: Option<i32>,
    /// this machine has no `kafka-doctor.sh`
    pub is_kafka_missing: bool,
}

impl Machine {
    /// Returns the number of the server that reads a `zoo.cfg`: that of the `myid` in its `dataDir`, or next to a copy.
    pub fn server_id(&self, config: &ConfigFile) -> Option<i64> {
        let folder = if self.name.is_empty() {
            Path::new(&config.path).parent()
        } else {
            config.value("dataDir").map(Path::new)
        };
        let mut ids = self.files.iter().filter(|file| file.kind == Kind::MyId);
        ids.find(|file| Path::new(&file.path).parent() == folder)?.number("myid")
    }
}

impl Facts {
    /// The members of the ensemble, as the first machine that asked them knows them.
    pub fn members(&self) -> &[Member] {
        let mut all = self.machines.iter().map(|one| &one.ensemble.members[..]);
        all.find(|members| !members.is_empty()).unwrap_or_default()
    }

    /// Returns a member as each machine has seen it. Its own machine may know it by another address.
    pub fn views_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Member> {
        let all = self.machines.iter().flat_map(|one| &one.ensemble.members);
        all.filter(move |one| match (one.id, member.id) {
            (Some(id), Some(wanted)) => id == wanted,
            _ => one.address == member.address,
        })
    }

    /// Returns the address by which other machines know a member.
    pub(super) fn address_of<'a>(&'a self, member: &'a Member) -> &'a str {
        let remote = self.views_of(member).find(|one| !is_local(host_of(&one.address)));
        &remote.unwrap_or(member).address
    }

    pub fn tree(&self) -> Option<&Tree> {
        let mut machines = self.machines.iter();
        machines.find_map(|machine| machine.ensemble.tree.as_ref())
    }

    /// Address of a broker that has answered, for commands to copy.
    pub fn broker_address(&self) -> &str {
        let Some(kafka) = self.kafka() else {
            return "localhost:9092";
        };
        let reachable = kafka.brokers.iter().filter(|(id, _)| !kafka.has_failed_probe(**id));
        let mut addresses = reachable.map(|(_, address)| name_or(address, ""));
        let address = addresses.find(|address| !address.is_empty());
        address.unwrap_or("HOST:9092")
    }

    /// The files of a kind, with their machines.
    pub fn files(&self, kind: Kind) -> impl Iterator<Item = (&Machine, &ConfigFile)> {
        let files = self
            .machines
            .iter()
            .flat_map(|machine| machine.files.iter().map(move |file| (machine, file)));
        files.filter(move |(_, file)| file.kind == kind)
    }

    /// The files that start a broker, with their machines.
    pub fn broker_files(&self) -> impl Iterator<Item = (&Machine, &ConfigFile)> {
        self.files(Kind::Broker).filter(|(_, file)| file.has_broker())
    }

    pub fn kafka(&self) -> Option<&Kafka> {
        self.kafka.as_ref()?.as_ref().ok()
    }
}

/// Returns the session timeout that a server with this `zoo.cfg` grants to a client that asks for `wanted_ms`.
pub fn grant_session_ms(zoo: &ConfigFile, wanted_ms: i64) -> i64 {
    let tick = zoo.number("tickTime").unwrap_or(3000);
    let limit = |key: &str, ticks: i64| {
        zoo.number(key).filter(|ms| *ms >= 0).unwrap_or(ticks.saturating_mul(tick))
    };

    // The limits of a file may contradict each other.
    wanted_ms.max(limit("minSessionTimeout", 2)).min(limit("maxSessionTimeout", 20))
}

/// Whether a host of a configuration is the machine that reads it.
pub fn is_local(host: &str) -> bool {
    host == "localhost" || host.starts_with("127.") || host == "::1" || host == "[::1]"
}

/// Returns the host of `host:port`, or of a listener.
pub fn host_of(address: &str) -> &str {
    HostPort::parse(address_of(address)).host
}
