//! The typed configuration: what the rest of the server is given. Built from the texts of the files
//! alone; reads no file, resolves no name. Mirrors the checks of `QuorumPeerConfig` and
//! `ServerConfig`, and the defaults of the classes that read system properties.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto::java::config_lint::is_for_a_shell;
use proto::java::properties::{Place, Properties};
use proto::java::text::trim;
use proto_page::Audience;
use proto_status::check::{Effective, Problem, ProblemKind};
use proto_status::exporter::Agent;

use super::access::{Access, ThrottleSettings, read_access, read_connection_throttle};
use super::ensemble::{Ensemble, MemberFiles, Members, read_ensemble, read_members};
use super::error::ConfigError;
use super::flags::JvmFlags;
use super::https::{AdminTls, MetricsPorts, read_admin_tls, read_metrics_ports};
use super::path_stats::{PathStats, read_path_stats};
use super::quorum::QuorumConfig;
use super::resolve::Settings;
use super::sasl::{JaasText, QuorumAuth, read_quorum_auth};
use super::tls::{ClientTls, QuorumTls, read_client_tls, read_quorum_tls};
use super::voter::{VoterConfig, read_voter};
use crate::auth::digest::Algorithm;

/// The texts that a configuration is made of.
#[derive(Debug, Default)]
pub struct Sources {
    pub cfg: Properties,
    pub flags: JvmFlags,
    /// the file that `dynamicConfigFile` names
    pub dynamic: Option<Properties>,
    /// `zoo.cfg.dynamic.next`
    pub next: Option<Properties>,
    /// the file that `java.security.auth.login.config` names
    pub jaas: Option<JaasText>,
    /// the file that `voter.securityFile` names
    pub voter_security: Option<Properties>,
    /// the first line of `dataDir/myid`
    pub myid: Option<String>,
    /// what `dataDir` is instead of a folder, where it has no `myid`
    pub no_data_dir: Option<&'static str>,
    /// what the files themselves showed
    pub warnings: Vec<Problem>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    pub data_dir: PathBuf,
    pub data_log_dir: PathBuf,
    pub client: Option<ClientPort>,
    pub tls: ClientTls,
    pub quorum_tls: QuorumTls,
    /// logins of servers at each other
    pub quorum_auth: Option<Arc<QuorumAuth>>,
    /// set if this server is the voter of a Kafka node
    pub voter: Option<VoterConfig>,
    pub tick_time_ms: i32,
    pub min_session_timeout_ms: i32,
    pub max_session_timeout_ms: i32,
    /// from `myid`
    pub server_id: Option<i64>,
    pub members: Members,
    pub ensemble: Ensemble,
    pub limits: Limits,
    pub core: Core,
    pub access: Access,
    pub files: Files,
    pub four_letter: FourLetter,
    pub admin: Admin,
    pub metrics: Metrics,
    /// ports of Prometheus' JMX exporter
    pub exporters: Vec<Agent>,
    pub path_stats: PathStats,
    /// system properties as Java would see them
    pub properties: Vec<(String, String)>,
    /// the values that count, with their places, as `--check` prints them
    pub in_force: Vec<Effective>,
    /// keys that are accepted without effect
    pub notes: Vec<String>,
    pub warnings: Vec<Problem>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientPort {
    /// `clientPort` or `secureClientPort`
    pub key: &'static str,
    /// `None`: all addresses
    pub host: Option<String>,
    pub port: u16,
    pub backlog: Option<u32>,
    /// the line to change when it cannot be bound
    pub place: Place,
    /// that line is `server.N` of this number, not `clientPort`
    pub server: Option<i64>,
}

/// Limits on the resources of clients.
#[derive(Debug, Clone, PartialEq)]
pub struct Limits {
    /// of one address; 0: no limit
    pub max_client_cnxns: u32,
    /// in all; 0: no limit
    pub max_cnxns: u32,
    /// longest frame in bytes
    pub jute_max_buffer: usize,
    /// `jute.maxbuffer` and its extra size: in bytes, of what is read from files and other members
    pub longest_record: usize,
    pub sessionless_timeout_ms: u64,
    pub keep_alive: bool,
    pub global_outstanding: u32,
    /// 0: no limit
    pub throttle_max_requests: u32,
    /// 0: never
    pub throttled_op_wait_ms: u64,
    /// whether what waited for longer than its session's timeout is stale, and dropped
    pub stale_latency_check: bool,
    pub drop_stale: bool,
    pub connection_throttle: ThrottleSettings,
    pub large_request_max_bytes: u64,
    /// `None`: no request is large
    pub large_request_threshold: Option<u64>,
    pub multi_read_max_ops: usize,
    pub multi_read_max_bytes: usize,
}

/// Settings of the tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Core {
    pub skip_acl: bool,
    pub enforce_quota: bool,
    pub audit: bool,
    pub extended_types: bool,
    pub emulate_353_ttl: bool,
    pub reconfig_enabled: bool,
    pub digest_enabled: bool,
    pub close_session_txn: bool,
    pub digest_auth: bool,
    pub digest_algorithm: Algorithm,
    pub super_digest: Option<String>,
    pub container_check_interval_ms: u64,
    pub container_max_per_minute: u32,
    pub container_max_never_used_ms: u64,
}

/// Settings of log and snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    pub pre_alloc_kb: u64,
    pub snap_count: u32,
    pub snap_size_limit_kb: Option<u64>,
    pub log_size_limit_kb: Option<u64>,
    pub force_sync: bool,
    pub fsync_warning_ms: u64,
    pub autocreate_dir: bool,
    pub autocreate_db: bool,
    pub trust_empty_snapshot: bool,
    /// `gz`, `snappy` or empty
    pub compression: String,
    pub last_processed_zxid: bool,
    /// `diskMinFreeBytes`; `None`: by the size of the disk
    pub disk_min_free: Option<u64>,
    /// `None`: no pass starts by itself
    pub scrub_interval_ms: Option<u64>,
    /// `None`: no limit
    pub scrub_bytes_per_second: Option<u64>,
    pub retain: u32,
    /// 0: no purge
    pub purge_interval_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FourLetter {
    pub enabled: Vec<String>,
    pub all: bool,
}

impl FourLetter {
    pub fn allows(&self, word: &str) -> bool {
        self.all || self.enabled.iter().any(|enabled| enabled == word)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admin {
    pub enabled: bool,
    pub address: String,
    pub port: u16,
    pub idle_timeout_ms: u64,
    pub command_url: String,
    /// `admin.snapshot.enabled`
    pub snapshot: bool,
    /// `admin.restore.enabled`
    pub restore: bool,
    /// `admin.rateLimiterIntervalInMS`
    pub rate_interval_ms: u64,
    /// `admin.status`
    pub status: Audience,
    pub tls: Option<AdminTls>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metrics {
    /// whether the values are exported on a port
    pub prometheus: bool,
    pub host: String,
    pub ports: MetricsPorts,
    pub export_process: bool,
    /// `NullMetricsProvider`: mntr shows no counters
    pub off: bool,
}

/// Longest frame that is accepted from zoo.cfg: 1 GiB, the most that lengths of Java arrays allow
/// with room for what a frame holds besides.
const LARGEST_FRAME: i32 = 1 << 30;

impl Config {
    pub fn new(mut sources: Sources) -> Result<Self, ConfigError> {
        let cfg = std::mem::take(&mut sources.cfg);
        let flags = std::mem::take(&mut sources.flags);
        let mut set = Settings::new(cfg, flags, std::mem::take(&mut sources.warnings));
        let config = match set.check() {
            Ok(()) => Self::from_settings(&mut set, &sources),
            Err(error) => Err(error),
        };
        config.map_err(|error| {
            let mut error = error.with_warnings(set.warnings());
            if error.subject == ProblemKind::MyId {
                error.next = check_without_id(&mut set).err().map(|next| Box::new(next.problem()));
            }
            error
        })
    }

    fn from_settings(set: &mut Settings, sources: &Sources) -> Result<Self, ConfigError> {
        let data_dir = data_dir(set)?;
        let data_log_dir = match set.text("dataLogDir") {
            dir if dir.is_empty() => data_dir.clone(),
            dir => PathBuf::from(dir),
        };
        for dir in [&data_dir, &data_log_dir] {
            warn_of_relative_path(set, dir);
        }

        let client = read_client_port(set)?;
        let (tick, min, max) = read_session_times(set)?;
        let server_id = server_id(sources.myid.as_deref(), &data_dir)?;
        let member_files = MemberFiles {
            dynamic: sources.dynamic.as_ref(),
            next: sources.next.as_ref(),
            server_id,
            data_dir: &data_dir,
            no_data_dir: sources.no_data_dir,
        };

        let members = read_members(set, &member_files)?;
        let client = merge_client_port(client, &members.quorum, server_id)?;
        let mut config = Self {
            data_dir,
            data_log_dir,
            client,
            tls: read_client_tls(set)?,
            quorum_tls: read_quorum_tls(set, members.distributed)?,
            quorum_auth: read_quorum_auth(set, sources.jaas.as_ref(), members.distributed)?,
            voter: read_voter(set, sources.voter_security.as_ref())?,
            tick_time_ms: tick,
            min_session_timeout_ms: min,
            max_session_timeout_ms: max,
            server_id,
            members,
            ensemble: read_ensemble(set),
            limits: read_limits(set),
            core: read_core(set)?,
            access: read_access(set, sources.jaas.as_ref())?,
            files: read_files(set),
            four_letter: read_four_letter(set),
            admin: read_admin(set)?,
            metrics: read_metrics(set)?,
            exporters: set.flags().exporters(),
            path_stats: read_path_stats(set),
            properties: set.system_properties(),
            in_force: set.effective_values(),
            notes: Vec::new(),
            warnings: Vec::new(),
        };

        if let Some(voter) = &config.voter {
            voter.restrict(&mut config.access);
        }
        config.admin.tls = read_admin_tls(set, &config.quorum_tls.settings);
        super::restrictions::check(set, &config)?;
        config.notes = set.notes().to_vec();
        config.warnings = set.warnings().to_vec();
        Ok(config)
    }

    /// The warning about a line that seems to mean this key, which is not set.
    pub fn typo_warning(&self, key: &str) -> Option<&str> {
        typo_warning(&self.warnings, key)
    }
}

/// Checks the keys of a member that a start reads after `myid`. The copy of a file on another machine has no `myid`.
fn check_without_id(set: &mut Settings) -> Result<(), ConfigError> {
    read_core(set)?;
    read_admin(set)?;
    read_metrics(set)?;
    read_client_tls(set)?;
    read_quorum_tls(set, true)?;
    read_quorum_auth(set, None, false)?;
    read_access(set, None).map(drop)
}

/// The warning that proposes this key, without the punctuation at its end.
fn typo_warning<'a>(warnings: &'a [Problem], key: &str) -> Option<&'a str> {
    let ends = [format!(" {key}."), format!(" {key}?")];
    let proposes_key = |line: &&String| ends.iter().any(|end| line.ends_with(end));
    let line = warnings.iter().map(|warning| &warning.message).find(proposes_key)?;
    Some(line.trim_end_matches(['.', '?']))
}

fn data_dir(set: &Settings) -> Result<PathBuf, ConfigError> {
    match set.text("dataDir") {
        dir if dir.is_empty() => Err(ConfigError::invalid(format!(
            "{}: dataDir is not set: {}.",
            set.file().source(),
            typo_warning(set.warnings(), "dataDir")
                .unwrap_or("add a line dataDir=/path/to/a/folder")
        ))),
        dir => Ok(PathBuf::from(dir)),
    }
}

fn warn_of_relative_path(set: &mut Settings, dir: &Path) {
    let text = dir.display().to_string();
    let known = format!("{text} is relative");
    if dir.is_relative()
        && !text.starts_with('.')
        && !set.warnings().iter().any(|one| one.message.starts_with(&known))
    {
        let more = match (text.starts_with('~'), is_for_a_shell(&text)) {
            (true, _) => {
                " No shell reads this file: ~ is the name of a folder here, and not your home."
            }
            (_, true) => " No shell reads this file: a variable is the name of a folder here.",
            _ => "",
        };
        set.warn(format!("{known}. Prepend ./ to indicate that you're sure!{more}"));
    }
}

fn read_client_port(set: &mut Settings) -> Result<Option<ClientPort>, ConfigError> {
    let host = set.value("clientPortAddress").map(|value| match value.text {
        // To Java no name is the name of the loopback address.
        empty if empty.is_empty() => "localhost".to_owned(),
        host => host,
    });
    let Some(port) = set.value("clientPort") else {
        if host.is_some() {
            return Err(ConfigError::invalid(format!(
                "{}: clientPortAddress is set but clientPort is not set: {}.",
                set.describe_key("clientPortAddress"),
                typo_warning(set.warnings(), "clientPort").unwrap_or("add a line clientPort=2181")
            )));
        }
        return Ok(None);
    };

    let place = port.place.clone();
    let port = read_port(set, "clientPort")?;
    let backlog = u32::try_from(set.int("clientPortListenBacklog")).ok();
    Ok(Some(ClientPort {
        key: "clientPort",
        host,
        port,
        backlog: backlog.filter(|&backlog| backlog > 0),
        place,
        server: None,
    }))
}

pub(super) fn read_port(set: &mut Settings, key: &str) -> Result<u16, ConfigError> {
    let number = set.int(key);
    u16::try_from(number).map_err(|_| {
        ConfigError::invalid(format!(
            "{}: port out of range: write a number from 1 to 65535.",
            set.describe_key(key)
        ))
    })
}

fn read_session_times(set: &mut Settings) -> Result<(i32, i32, i32), ConfigError> {
    let tick = set.int("tickTime");
    if tick <= 0 {
        return Err(ConfigError::invalid(format!(
            "{}: tickTime is not set: write a number of milliseconds over 0.",
            set.describe_key("tickTime")
        )));
    }

    let or_ticks = |value: i32, ticks: i32| match value {
        -1 => tick.saturating_mul(ticks),
        value => value,
    };
    let min = or_ticks(set.int("minSessionTimeout"), 2);
    let max = or_ticks(set.int("maxSessionTimeout"), 20);
    if min > max {
        return Err(ConfigError::invalid(format!(
            "{} ({min}) and {} ({max}): minSessionTimeout must not be larger than maxSessionTimeout.",
            set.describe_key("minSessionTimeout"),
            set.describe_key("maxSessionTimeout")
        )));
    }
    Ok((tick, min, max))
}

fn server_id(myid: Option<&str>, data_dir: &Path) -> Result<Option<i64>, ConfigError> {
    let Some(text) = myid else {
        return Ok(None);
    };

    let text = trim(text);
    text.parse().map(Some).map_err(|_| {
        let what = match text {
            "" => "has no number in its first line".to_owned(),
            // a file of any length may stand here
            _ => {
                let begin: String = text.chars().take(40).collect();
                format!("serverid {begin:?} is not a number")
            }
        };

        ConfigError::invalid(format!(
            "{}: {what}: write the N of this server's line server.N into it and nothing else.",
            data_dir.join("myid").display()
        ))
        .on_machine(ProblemKind::File)
    })
}

/// The client address of this server's own line in a dynamic file counts, and must not contradict.
fn merge_client_port(
    client: Option<ClientPort>,
    quorum: &QuorumConfig,
    server_id: Option<i64>,
) -> Result<Option<ClientPort>, ConfigError> {
    let own = server_id.and_then(|id| quorum.server(id));
    let Some((own, (host, port))) = own.and_then(|s| Some((s, s.client.as_ref()?))) else {
        return Ok(client);
    };

    let any = |host: Option<&str>| matches!(host, None | Some("0.0.0.0" | "::"));
    if let Some(known) = &client {
        // a name and an address may mean the same
        let is_address = |host: &str| host.parse::<std::net::IpAddr>().is_ok();
        let may_be = |own: &String| own == host || !is_address(own) || !is_address(host);
        let same_host = any(known.host.as_deref()) || known.host.as_ref().is_some_and(may_be);
        if known.port != *port || !same_host {
            return Err(ConfigError::invalid(format!(
                "{}: the client address for this server (id = {}) is {}:{} there and {host}:{port} in {}: make them equal.",
                known.place,
                own.id,
                known.host.as_deref().unwrap_or("0.0.0.0"),
                known.port,
                own.place
            )));
        }
    }

    Ok(Some(ClientPort {
        key: "clientPort",
        host: (!any(Some(host))).then(|| host.clone()),
        port: *port,
        backlog: client.and_then(|client| client.backlog),
        place: own.place.clone(),
        server: Some(own.id),
    }))
}

fn read_limits(set: &mut Settings) -> Limits {
    let frame = set.int("jute.maxbuffer").clamp(0, LARGEST_FRAME);
    let extra = match set.value("jute.maxbuffer.extrasize") {
        Some(_) => set.int("jute.maxbuffer.extrasize"),
        None => frame,
    };
    let longest_record = frame.saturating_add(extra.max(1024));
    let at_least_0 = |value: i32| u32::try_from(value).unwrap_or(0);

    Limits {
        max_client_cnxns: at_least_0(set.int("maxClientCnxns")),
        max_cnxns: at_least_0(set.int("maxCnxns")),
        jute_max_buffer: usize::try_from(frame).unwrap_or_default(),
        longest_record: usize::try_from(longest_record).unwrap_or_default(),
        sessionless_timeout_ms: u64::from(at_least_0(set.int("nio.sessionlessCnxnTimeout"))),
        keep_alive: set.bool("clientTcpKeepAlive"),
        global_outstanding: at_least_0(set.int("globalOutstandingLimit")).max(1),
        throttle_max_requests: at_least_0(set.int("request_throttle_max_requests")),
        throttled_op_wait_ms: u64::from(at_least_0(set.int("throttled_op_wait_time"))),
        stale_latency_check: set.bool("request_stale_latency_check"),
        drop_stale: set.bool("request_throttle_drop_stale"),
        connection_throttle: read_connection_throttle(set),
        large_request_max_bytes: u64::from(at_least_0(set.int("largeRequestMaxBytes"))),
        large_request_threshold: u64::try_from(set.int("largeRequestThreshold")).ok(),
        multi_read_max_ops: match usize::try_from(set.int("multiRead.maxOps")) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(most) => most,
        },
        // No reply can be longer.
        multi_read_max_bytes: match set.long("multiRead.maxResponseBytes") {
            ..1 => LARGEST_FRAME as usize,
            most => usize::try_from(most)
                .map_or(LARGEST_FRAME as usize, |most| most.min(LARGEST_FRAME as usize)),
        },
    }
}

fn read_core(set: &mut Settings) -> Result<Core, ConfigError> {
    let super_digest = set.text("DigestAuthenticationProvider.superDigest");
    let algorithm = set.text("DigestAuthenticationProvider.digestAlg");
    let Some(digest_algorithm) = Algorithm::from_name(&algorithm) else {
        return Err(ConfigError::invalid(format!(
            "{}: not a digest algorithm: write SHA1, SHA-256, SHA-384 or SHA-512.",
            set.describe_key("DigestAuthenticationProvider.digestAlg")
        )));
    };

    Ok(Core {
        digest_algorithm,
        skip_acl: set.text("skipACL") == "yes",
        enforce_quota: set.bool("enforceQuota"),
        audit: set.bool("audit.enable"),
        extended_types: set.bool("extendedTypesEnabled"),
        emulate_353_ttl: set.bool("emulate353TTLNodes"),
        reconfig_enabled: set.bool("reconfigEnabled"),
        digest_enabled: set.bool("digest.enabled"),
        close_session_txn: set.bool("closeSessionTxn.enabled"),
        digest_auth: set.bool("DigestAuthenticationProvider.enabled"),
        super_digest: Some(super_digest).filter(|digest| !digest.is_empty()),
        container_check_interval_ms: u64::try_from(set.int("znode.container.checkIntervalMs"))
            .unwrap_or(0)
            .max(1),
        container_max_per_minute: u32::try_from(set.int("znode.container.maxPerMinute"))
            .unwrap_or(0)
            .max(1),
        container_max_never_used_ms: u64::try_from(
            set.long("znode.container.maxNeverUsedIntervalMs"),
        )
        .unwrap_or(0),
    })
}

fn read_files(set: &mut Settings) -> Files {
    let over_0 = |value: i64| u64::try_from(value).ok().filter(|&value| value > 0);
    let retain = set.int("autopurge.snapRetainCount");
    if retain < 3 {
        set.warn(
            Problem::from(format!("Invalid autopurge.snapRetainCount: {retain}. Defaulting to 3"))
                .with_key("autopurge.snapRetainCount"),
        );
    }

    let snap_count = set.int("snapCount");
    if snap_count < 2 {
        set.warn(
            Problem::from("SnapCount should be 2 or more. Now, snapCount is reset to 2".to_owned())
                .with_key("snapCount"),
        );
    }

    let mut compression = set.text("snapshot.compression.method").to_lowercase();
    if !matches!(compression.as_str(), "" | "gz" | "snappy") {
        set.warn(format!(
            "{}: snapshots are written without compression: write gz or snappy.",
            set.describe_key("snapshot.compression.method")
        ));
        compression.clear();
    }

    let purge = set.milliseconds("autopurge.purgeInterval");
    let pre_alloc = set.long("preAllocSize");
    let fsync = set.long("fsync.warningthresholdms");
    Files {
        pre_alloc_kb: u64::try_from(pre_alloc).unwrap_or(0),
        snap_count: u32::try_from(snap_count).unwrap_or(2).max(2),
        snap_size_limit_kb: over_0(set.long("snapSizeLimitInKb")),
        log_size_limit_kb: over_0(set.long("txnLogSizeLimitInKb")),
        force_sync: set.text("forceSync") != "no",
        fsync_warning_ms: u64::try_from(fsync).unwrap_or(0),
        autocreate_dir: set.bool("datadir.autocreate"),
        autocreate_db: set.bool("db.autocreate"),
        trust_empty_snapshot: set.bool("snapshot.trust.empty"),
        compression,
        last_processed_zxid: set.bool("serializeLastProcessedZxid.enabled"),
        disk_min_free: u64::try_from(set.long("diskMinFreeBytes")).ok(),
        scrub_interval_ms: over_0(set.long("scrub.interval.ms")),
        scrub_bytes_per_second: over_0(set.long("scrub.bytes.per.second")),
        retain: u32::try_from(retain).unwrap_or(3).max(3),
        purge_interval_ms: u64::try_from(purge).unwrap_or(0),
    }
}

/// `srvr` is always answered (zkServer.sh needs it), `isro` where read-only mode is on.
fn read_four_letter(set: &Settings) -> FourLetter {
    let text = set.text("4lw.commands.whitelist");
    let words = text.split(',').map(trim);
    let mut enabled: Vec<String> =
        words.filter(|word| !word.is_empty() && *word != "*").map(str::to_owned).collect();
    let mut always = vec!["srvr"];
    if set.text("readonlymode.enabled") == "true" {
        always.push("isro");
    }

    for word in always {
        if !enabled.iter().any(|known| known == word) {
            enabled.push(word.to_owned());
        }
    }
    FourLetter { enabled, all: text.split(',').any(|word| trim(word) == "*") }
}

fn read_admin(set: &mut Settings) -> Result<Admin, ConfigError> {
    let idle = set.int("admin.idleTimeout");
    let mut command_url = set.text("admin.commandURL");
    if !command_url.starts_with('/') {
        command_url.insert(0, '/');
    }

    let status = Audience::parse(&set.text("admin.status")).ok_or_else(|| {
        let place = set.describe_key("admin.status");
        ConfigError::invalid(format!("{place}: write local, all or off."))
    })?;
    Ok(Admin {
        status,
        tls: None,
        enabled: set.text("admin.enableServer") != "false",
        address: set.text("admin.serverAddress"),
        port: read_port(set, "admin.serverPort")?,
        idle_timeout_ms: u64::try_from(idle).unwrap_or(0),
        command_url,
        snapshot: set.bool("admin.snapshot.enabled"),
        restore: set.bool("admin.restore.enabled"),
        rate_interval_ms: u64::try_from(set.int("admin.rateLimiterIntervalInMS")).unwrap_or(0),
    })
}

fn read_metrics(set: &mut Settings) -> Result<Metrics, ConfigError> {
    let class = set.text("metricsProvider.className");
    let (prometheus, off) = match class.as_str() {
        "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider" => (true, false),
        "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider" => (false, false),
        "org.apache.zookeeper.metrics.impl.NullMetricsProvider" => (false, true),
        _ => {
            return Err(ConfigError::invalid(format!(
                "{}: metrics provider class was not found: \
                 DefaultMetricsProvider and NullMetricsProvider of org.apache.zookeeper.metrics.impl and \
                 org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider are built in.",
                set.describe_key("metricsProvider.className")
            )));
        }
    };

    Ok(Metrics {
        prometheus,
        host: set.text("metricsProvider.httpHost"),
        ports: read_metrics_ports(set)?,
        export_process: set.bool("metricsProvider.exportJvmInfo"),
        off,
    })
}
