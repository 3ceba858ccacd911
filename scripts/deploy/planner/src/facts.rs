//! The inputs of a plan: the state of each machine, and the user's options.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use proto::host_port::strip_brackets;
use proto_runtime::process::runner;
use proto_status::tool::deployment;
use serde::{Deserialize, Serialize};

use crate::health::{Cluster, Repairs};
use crate::holdings::Holdings;
use crate::notify::NotifierConfig;
use crate::saved::{SavedCluster, SavedRun};
use crate::settings::{Changes, Settings, is_loopback};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Service {
    ZooKeeper,
    Kafka,
}

/// Both services, in the order of their start.
pub(crate) const SERVICES: [Service; 2] = [Service::ZooKeeper, Service::Kafka];

impl Service {
    pub(crate) fn pick<T>(self, zookeeper: T, kafka: T) -> T {
        match self {
            Self::ZooKeeper => zookeeper,
            Self::Kafka => kafka,
        }
    }

    pub(crate) fn unit(self) -> runner::Service {
        self.pick(runner::Service::ZooKeeper, runner::Service::Kafka)
    }

    pub(crate) fn default_config(self) -> &'static str {
        deployment::samples(self.unit())[0]
    }

    pub(crate) fn tls_file(self, name: &str) -> String {
        deployment::tls_file(self.unit(), name).display().to_string()
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pick("zookeeper", "kafka"))
    }
}

/// The kind of a running server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Runs {
    /// Our program, in the package's unit.
    Unit,
    /// Our program, started in another way.
    Other,
    Apache,
}

/// The way to start Apache's server when the package is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WayBack {
    Unit(String),
    Script,
}

/// The way in which a machine runs a server. The settings add the folders and the names. A new card and a restore get both.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ServerLayout {
    pub user: String,
    pub config: String,
    /// The option `-javaagent` of Prometheus' JMX exporter.
    pub exporter: Option<String>,
    /// The start and stop scripts of an installation outside of the package's folders.
    pub scripts: Vec<String>,
    /// The data folders that are on another disk than the system.
    pub mounted_folders: Vec<String>,
}

/// Whether the rule of sudo for the units may name this user. Root needs no rule, and the package's accounts get none.
pub(crate) fn may_get_rule(user: &str) -> bool {
    // sudo reads other words as aliases, groups or lists.
    let is_name = user.contains(|c: char| c.is_ascii_lowercase())
        && user.chars().all(|c| c.is_ascii_alphanumeric() || "._-@".contains(c));
    is_name && !["root", "zookeeper", "kafka"].contains(&user)
}

impl ServerLayout {
    /// Returns the server's own user, if that user needs a rule of sudo for the unit.
    pub(crate) fn operator(&self) -> Option<&str> {
        may_get_rule(&self.user).then_some(&self.user)
    }

    pub(crate) fn is_of_package(&self, service: Service) -> bool {
        self.user == service.to_string() && self.config == service.default_config()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Server {
    #[serde(flatten)]
    pub layout: ServerLayout,
    /// False if the file is missing, or is the unchanged sample of the package.
    pub has_file: bool,
    /// True if `deploy.sh` has started this server before, and it still has a file.
    #[serde(default)]
    pub was_started: bool,
    pub settings: Settings,
    /// The content of `myid`, or the `broker.id` in `meta.properties`.
    pub stored_id: Option<i64>,
    /// A file with data in the folders of the settings.
    pub data: Option<String>,
    /// A file with data in the package's folder.
    pub default_data: Option<String>,
    pub runs: Option<Runs>,
    /// The users whom the rule of `deploy.sh` for sudo lets start and stop the unit.
    #[serde(default)]
    pub permitted_users: BTreeSet<String>,
    /// True if a script of the layout does not call that of the package.
    #[serde(default)]
    pub has_former_scripts: bool,
    /// True if the program or the file is not the one of the last start by `deploy.sh`.
    pub is_stale: bool,
    /// True if the file has changed since the process began.
    pub is_edited: bool,
    /// The text of `tls/authority.pem`, without white space.
    pub trusts: String,
    pub way_back: Option<WayBack>,
    /// True if a unit of the user hides that of the package.
    pub has_own_unit: bool,
}

/// A program that listens on a port.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Listener {
    pub program: String,
    pub pid: u32,
    pub is_quickstart: bool,
}

/// A server that does not run, and has its files in another place than the package.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoppedServer {
    pub config: String,
    /// A file with its data.
    pub data: String,
}

/// The state of an `/etc/hosts` that cloud-init writes again at each boot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ManagedHosts {
    pub template: String,
    /// The names of the command whose lines the next boot removes.
    pub lost_names: Vec<String>,
}

/// The programs of Apache's broker, which runs here or has run here.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ApacheBroker {
    /// The first two numbers of the version.
    pub version: [u32; 2],
    pub jar: String,
}

impl ApacheBroker {
    /// Reads the version from a path such as `libs/kafka_2.13-2.7.0.jar`. Returns `None` for any other file.
    pub(crate) fn from_jar(path: &str) -> Option<Self> {
        let name = path.rsplit('/').next()?.strip_prefix("kafka_")?.strip_suffix(".jar")?;
        let (_, release) = name.split_once('-')?;
        let mut numbers = release.split('.').map(|part| part.parse::<u32>().ok());
        let written = [numbers.next()??, numbers.next()??];

        // Confluent numbers the same releases differently.
        let version = match written {
            _ if !release.contains("-ccs") && !release.contains("-ce") => written,
            [5, minor] => [2, minor],
            [6, minor] => [2, minor.saturating_add(6)],
            [major, minor] => [major.saturating_sub(4), minor],
        };
        Some(Self { version, jar: path.to_owned() })
    }

    /// Whether this version reads a key in PEM that has no password, as `secure.sh` makes them.
    pub(crate) fn reads_our_keys(&self) -> bool {
        self.version >= [3, 3]
    }
}

/// The record of a restore that has not ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestoreMark {
    /// The checksum of the backup.
    pub id: String,
    /// True if the machine has all of its files.
    pub is_copied: bool,
    /// True if `deploy.sh` has started a server with these files.
    pub has_started: bool,
}

/// The report of one machine.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Facts {
    /// A text that two names of one machine have in common.
    pub identity: String,
    pub time_s: i64,
    pub own_addresses: Vec<String>,
    /// The address that each name of the command, and each host of the settings, has on this machine.
    pub resolved: BTreeMap<String, String>,
    pub managed_hosts: Option<ManagedHosts>,
    /// Names and ports of servers that a firewall hides. Only a machine without an ensemble tries those of ZooKeeper's members.
    pub blocked_ports: Vec<(String, u16)>,
    /// The address of a ZooKeeper server that takes this empty machine for a member.
    pub caller: Option<String>,
    /// Ports of other programs than the two servers.
    pub taken_ports: BTreeMap<u16, Listener>,
    /// Free space by mount point.
    pub free_mb: BTreeMap<String, u64>,
    /// Reasons why this machine cannot be changed, whatever the options are.
    pub obstacles: Vec<String>,
    pub zookeeper: Server,
    pub kafka: Server,
    /// Only a machine without data in the known places searches for one.
    pub stopped_server: Option<StoppedServer>,
    pub apache_broker: Option<ApacheBroker>,
    pub restore: Option<RestoreMark>,
    pub notifier: Option<NotifierConfig>,
    pub has_curl: bool,
    pub has_sudo: bool,
    /// The users of this run and of earlier runs whom other rules of sudo let start and stop both units.
    pub administrators: BTreeSet<String>,
    pub is_serving: bool,
    pub is_leader: bool,
    pub cluster_id: Option<String>,
    /// `None` if this machine could not read the brokers' znodes.
    pub cluster: Option<Cluster>,
    pub repairs: Repairs,
}

impl Facts {
    pub(crate) fn server(&self, service: Service) -> &Server {
        service.pick(&self.zookeeper, &self.kafka)
    }

    pub(crate) fn server_mut(&mut self, service: Service) -> &mut Server {
        service.pick(&mut self.zookeeper, &mut self.kafka)
    }

    pub(crate) fn broker_id(&self) -> Option<i64> {
        self.kafka.settings.broker().id().or(self.kafka.stored_id)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Part {
    #[default]
    Stays,
    Joins,
    Leaves,
}

/// A machine of the command line.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Machine {
    pub name: String,
    pub part: Part,
    /// True if ssh fails. Its facts are then unknown. Only a backup, or the removal of this machine, allows that.
    pub is_unreachable: bool,
    pub installed: Option<String>,
    /// The version to install, if the machine has another package or none.
    pub offered: Option<String>,
    pub architecture: String,
    /// The least and the most by which its clock is ahead of the user's.
    pub clock_ms: (i64, i64),
    pub facts: Facts,
    pub holdings: Holdings,
}

impl Machine {
    /// Whether a name or an address leads to this machine, as the machine of `observer` resolves it.
    pub(crate) fn has_host(&self, host: &str, observer: &Facts) -> bool {
        let address = observer.resolved.get(host).map_or(strip_brackets(host), String::as_str);
        let mut own = self.facts.own_addresses.iter().chain(observer.resolved.get(&self.name));
        host == self.name || (!is_loopback(address) && own.any(|own| own == address))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Goal {
    #[default]
    Run,
    Backup,
    BackToApache,
    Uninstall,
}

/// The options of the command, and the content of the folder `keys`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Options {
    pub goal: Goal,
    /// True with `--secure`, and for a new cluster without `--open`.
    pub is_secure: bool,
    pub is_open: bool,
    pub closes_plaintext: bool,
    pub is_new_cluster: bool,
    pub adds_authority: bool,
    pub drops_authority: bool,
    pub removed_client: Option<String>,
    pub resets_clones: bool,
    pub accepts_loss: bool,
    /// The value of `--notify`.
    pub notified_address: Option<String>,
    /// The keys of `--set` and `--unset`, as the user has written them.
    pub changes: Changes,
    /// The checksum of the backup to restore.
    pub restored_id: Option<String>,
    /// The cluster in the folder of `--backup` or `--restore`.
    pub saved: Option<SavedCluster>,
    /// The number of `--keep`, and the earlier runs of that folder, oldest first.
    pub kept_runs: Option<usize>,
    pub saved_runs: Vec<SavedRun>,
    /// False for a script of the first protocol, which does not know the lines of the short output.
    pub wants_summary: bool,
    /// True if the script has named [`crate::ADDITIONS`].
    pub knows_additions: bool,
    /// True if the script has named [`crate::LAYOUTS`].
    pub knows_layouts: bool,
    /// True if the script has named [`crate::ADMINISTRATORS`].
    pub knows_administrators: bool,
    /// True if the script has named [`crate::SAFE_DEFAULTS`].
    pub knows_safe_defaults: bool,
    /// True after a step `PlanAgain`.
    pub is_second_plan: bool,
    pub keys: String,
    /// The certificates of the two authorities in `keys`, without white space.
    pub authority: String,
    pub users_authority: String,
    /// The machines of each cluster that was deployed with this folder.
    pub known_clusters: Vec<Vec<String>>,
    /// The first machine as ssh gets it, and the options that `add-client.sh` needs too.
    pub target: String,
    pub repeated_options: String,
}
