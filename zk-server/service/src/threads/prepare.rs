//! Preparation of a start, before anything runs: folders, files, and what the configuration means
//! to the core.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use proto_runtime::logging::STARTUP;
use proto_runtime::process::folders::is_tmpfs;
use proto_runtime::process::fstab::find_absent_mount;
use proto_runtime::process::runner::{Runner, Service};
use proto_status::check::{Problem, ProblemKind, Scope};
use proto_status::refused_data;

use crate::auth::Providers;
use crate::auth::sasl::SaslLogins;
use crate::config::Config;
use crate::core::Settings;
use crate::core::settings::ZXIDS_PER_EPOCH;
use crate::ids::{ServerId, Zxid};
use crate::net::environment;
use crate::quorum::View;
use crate::store::{
    Compression, DatabaseSettings, FolderLock, Loaded, RealDisk, Store, StoreConfig, StoreError,
    Worker, names,
};
use crate::tree::EphemeralTypes;

/// Durations of the start.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Startup {
    /// milliseconds for everything
    pub(crate) load_ms: u64,
    /// of these for the snapshot
    pub(crate) snapshot_ms: u64,
    /// transactions of the log, and milliseconds for them
    pub(crate) replayed: u64,
    pub(crate) replay_ms: u64,
    /// the snapshot that it began with: zxid, and when it was written (seconds since 1970)
    pub(crate) snapshot: Option<(Zxid, i64)>,
}

/// Why a server did not start, in one sentence, and the exit code of Java's `ExitCode`.
#[derive(Debug)]
pub struct StartError {
    pub message: String,
    pub exit_code: u8,
}

/// State restored from the files.
pub(crate) struct RestoredState {
    pub(crate) worker: Worker,
    pub(crate) loaded: Loaded,
    pub(crate) folders: FolderLock,
    pub(crate) startup: Startup,
}

/// Refuses to begin an empty tree in the place of an absent disk. A broker on that disk would join it, and lose its new records.
fn check_mounts(config: &Config) -> Result<(), StartError> {
    for folder in [&config.data_dir, &config.data_log_dir] {
        if !folder.join("version-2").exists()
            && let Some(point) = find_absent_mount(folder)
        {
            return Err(unexpected_error(format!(
                "{} has no data, and /etc/fstab has a disk for {} that is not mounted. Mount it, or remove that line if the disk is \
                 gone for good.",
                folder.display(),
                point.display()
            )));
        }
    }
    Ok(())
}

/// Reads snapshot and log.
pub(crate) fn load_database(config: &Config) -> Result<RestoredState, StartError> {
    let begun = Instant::now();
    check_mounts(config)?;
    let store = Store::open(Arc::new(RealDisk), store_config(config))
        .map_err(|e| refuse_data(config, folder_error(&e)))?;

    // Before the log is read: what another server is writing looks like a torn end.
    let folders =
        FolderLock::acquire(&store_config(config)).map_err(|error| store_error(&error))?;
    refused_data::clear(&config.data_dir);

    let others = quorum_without_self(config);
    let voters = View::new(config.members.quorum.clone()).voters().len();
    let open = if !others.is_empty() {
        Worker::open_member
    } else if config.members.distributed && voters > 1 {
        Worker::open_needed_member
    } else {
        Worker::open
    };
    let (worker, loaded) = open(store, database_settings(config))
        .map_err(|error| refuse_data(config, store_error(&error)))?;

    let found = &loaded.found;
    if found.zxid.0 < 0 && !config.members.distributed {
        return Err(refuse_data(config, empty_data_dir_error(config)));
    }
    if found.zxid.0 < 0 {
        report_missing_vote(config, &loaded, &others);
    }

    for note in &found.notes {
        tracing::warn!(target: STARTUP, "{note}");
    }

    let ms = |took: Duration| u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
    let startup = Startup {
        load_ms: ms(begun.elapsed()),
        snapshot_ms: ms(found.snapshot_took),
        replayed: found.replayed,
        replay_ms: ms(found.replay_took),
        snapshot: found.snapshot.as_deref().and_then(snapshot_zxid_and_time),
    };

    tracing::info!(
        "Snapshot loaded in {} ms, highest zxid is 0x{:x}, {} transactions replayed",
        startup.load_ms,
        found.zxid.0,
        found.replayed
    );
    Ok(RestoredState { worker, loaded, folders, startup })
}

/// Leaves the reason of a failed start for the doctor.
pub(super) fn refuse_data(config: &Config, error: StartError) -> StartError {
    refused_data::write(&config.data_dir, &error.message);
    error
}

/// Tells the log and the doctor why a member begins without a vote. The servers `others` can refill it.
fn report_missing_vote(config: &Config, loaded: &Loaded, others: &[String]) {
    let message = match &loaded.damage {
        Some(doubt) if loaded.doubted.is_some() => format!(
            "This server's files are in doubt. Start all other members, and nothing else has to be done: it waits until they have a \
             leader, which gives it a snapshot, or until all answer and compare their files. Until then it has no vote and serves no \
             client. The reason: {doubt}"
        ),
        Some(damage) => format!(
            "{damage}. Nothing has to be done if a quorum runs without this server: it waits until the servers \
             {} have a leader, which gives it a snapshot. Until then it has no vote and serves no client",
            others.join(", ")
        ),
        None => format!(
            "dataDir is empty and db.autocreate is false, so this server has no vote until a leader gives it a snapshot. If no \
             member has ever had data, restart each one after: touch {}",
            proto::escape::shell_word(&config.data_dir.join("initialize").to_string_lossy())
        ),
    };

    if loaded.damage.is_some() && loaded.doubted.is_none() {
        tracing::error!(target: STARTUP, "{message}");
    } else {
        tracing::warn!(target: STARTUP, "{message}");
    }
    refused_data::write(&config.data_dir, &message);
}

/// The voters that can elect a leader without this server, if they are enough for it.
fn quorum_without_self(config: &Config) -> Vec<String> {
    let view = View::new(config.members.quorum.clone());
    let others = view.voters().iter().copied();
    let me = config.server_id.map(ServerId);
    let others: Vec<ServerId> = others.filter(|&id| Some(id) != me).collect();
    if !config.members.distributed || !view.is_quorum(&others) {
        return Vec::new();
    }
    others.iter().map(ServerId::to_string).collect()
}

/// Of a snapshot: its zxid, and the second in which it was written.
fn snapshot_zxid_and_time(path: &Path) -> Option<(Zxid, i64)> {
    let zxid = names::zxid_of(path.file_name()?.to_str()?, names::SNAPSHOT)?;
    let at = path.metadata().ok()?.modified().ok()?;
    let at = at.duration_since(UNIX_EPOCH).ok()?.as_secs();
    Some((zxid, i64::try_from(at).ok()?))
}

pub(crate) fn database_settings(config: &Config) -> DatabaseSettings {
    DatabaseSettings {
        types: EphemeralTypes {
            extended: config.core.extended_types,
            emulate_353: config.core.emulate_353_ttl,
        },
        digest: config.core.digest_enabled,
        commit_log: if config.members.distributed { config.ensemble.commit_log_count } else { 0 },
    }
}

pub(crate) fn store_config(config: &Config) -> StoreConfig {
    let files = &config.files;
    StoreConfig {
        data_dir: config.data_dir.clone(),
        log_dir: config.data_log_dir.clone(),
        pre_alloc: files.pre_alloc_kb.saturating_mul(1024),
        force_sync: files.force_sync,
        log_size_limit: files.log_size_limit_kb.map(|kb| kb.saturating_mul(1024)),
        fsync_warning: Duration::from_millis(files.fsync_warning_ms),
        compression: match files.compression.as_str() {
            "gz" => Compression::Gzip,
            "snappy" => Compression::Snappy,
            _ => Compression::None,
        },
        last_zxid_trailer: files.last_processed_zxid,
        datadir_autocreate: files.autocreate_dir,
        db_autocreate: files.autocreate_db,
        trust_empty_snapshot: files.trust_empty_snapshot,
        pairing_id: random_number(),
    }
}

fn random_number() -> i64 {
    getrandom::u64().map_or_else(
        |_| proto_runtime::process::clock::now_ms(),
        |number| i64::from_ne_bytes(number.to_ne_bytes()),
    )
}

pub(crate) fn core_settings(config: &Config) -> Settings {
    let core = &config.core;
    let limits = &config.limits;
    let files = &config.files;
    let ensemble = &config.ensemble;
    let member = config.members.distributed;
    let access = &config.access;
    let size = |value: u64| usize::try_from(value).unwrap_or(usize::MAX);

    Settings {
        // A server that is alone numbers its sessions from 1, whatever myid says, in Java too.
        server_id: ServerId(if config.members.distributed {
            config.server_id.unwrap_or(1)
        } else {
            1
        }),
        voter_rank: voter_rank(config),
        session_key: None,
        tick_time_ms: u64::try_from(config.tick_time_ms).unwrap_or(1),
        min_session_timeout_ms: config.min_session_timeout_ms,
        max_session_timeout_ms: config.max_session_timeout_ms,
        providers: Providers {
            skip_acl: core.skip_acl,
            digest_enabled: core.digest_auth || access.digest,
            digest_algorithm: core.digest_algorithm,
            super_digest: core.super_digest.clone(),
            x509: config.tls.is_served() || access.x509,
            x509_super: config.tls.super_user.clone(),
            sasl: access.sasl,
            any_sasl_user: access.any_sasl_user.clone(),
            ensemble: access.ensemble.then(|| access.ensemble_names.clone()),
        },
        sasl: Arc::new(sasl_logins(config)),
        kafka_roots: access.kafka_roots.clone(),
        types: EphemeralTypes { extended: core.extended_types, emulate_353: core.emulate_353_ttl },
        digest_enabled: core.digest_enabled,
        close_session_txn: core.close_session_txn,
        enforce_quota: core.enforce_quota,
        audit: core.audit.then(environment::user_name),
        reconfig_enabled: core.reconfig_enabled,
        eager_acl_check: ensemble.eager_acl_check,
        local_sessions: member && ensemble.local_sessions,
        local_sessions_upgrading: member && ensemble.local_sessions_upgrading,
        leader_serves: ensemble.leader_serves,
        multi_address: ensemble.multi_address,
        standalone_enabled: ensemble.standalone_enabled,
        snap_count: u64::from(files.snap_count),
        snap_size_bytes: files.snap_size_limit_kb.unwrap_or(0).saturating_mul(1024),
        global_outstanding_limit: size(u64::from(limits.global_outstanding)),
        throttle_max_requests: size(u64::from(limits.throttle_max_requests)),
        throttled_op_wait_ms: limits.throttled_op_wait_ms,
        stale_latency_check: limits.stale_latency_check,
        drop_stale: limits.drop_stale,
        enforced_schemes: if access.enforced { access.schemes.clone() } else { Vec::new() },
        connection_throttle: limits.connection_throttle,
        large_request_threshold: limits.large_request_threshold.map(size),
        large_request_max_bytes: size(limits.large_request_max_bytes),
        multi_read_max_ops: limits.multi_read_max_ops,
        multi_read_max_bytes: limits.multi_read_max_bytes,
        max_buffer: limits.jute_max_buffer,
        longest_record: limits.longest_record,
        container_check_interval_ms: core.container_check_interval_ms,
        container_max_per_minute: u64::from(core.container_max_per_minute),
        container_max_never_used_ms: i64::try_from(core.container_max_never_used_ms)
            .unwrap_or(i64::MAX),
        path_stats: config.path_stats,
        seed: random_number(),
        zxids_per_epoch: ZXIDS_PER_EPOCH,
        initial_counter: ensemble.initial_counter,
    }
}

/// The position of a voter's node id among those of all voters, from 1.
fn voter_rank(config: &Config) -> Option<ServerId> {
    config.voter.as_ref()?;
    let me = config.server_id?;
    let up_to_me = config.members.quorum.servers.iter().filter(|server| server.id <= me);
    Some(ServerId(up_to_me.count() as i64))
}

/// With the secret of this process. Without random bytes no client can log in.
fn sasl_logins(config: &Config) -> SaslLogins {
    let mut logins = config.access.logins.clone();
    if let Err(error) = getrandom::fill(&mut logins.secret) {
        tracing::error!("No client can log in by SASL: the system gives no random bytes: {error}");
        logins.users = logins.users.map(|_| BTreeMap::new());
    }
    logins
}

/// A warning for each folder whose data will not last.
pub fn folder_warnings(config: &Config) -> Vec<Problem> {
    let mut warnings = Vec::new();
    let mut folders = vec![("dataDir", &config.data_dir)];
    if config.data_log_dir != config.data_dir {
        folders.push(("dataLogDir", &config.data_log_dir));
    }

    for (key, folder) in folders {
        let (scope, why) = if is_tmpfs(folder) {
            (Scope::Machine, "is in memory (tmpfs) and is lost when the machine stops")
        } else if folder.starts_with("/tmp") || folder.starts_with("/var/tmp") {
            (Scope::File, "is in a folder for temporary files, which systems empty")
        } else {
            continue;
        };
        let folder = proto_security::secrets::shown_value(key, &folder.to_string_lossy());
        let message = format!("{key}={folder} {why}: choose a folder that lasts");
        warnings.push(ProblemKind::Volatile.in_scope(scope, message).with_key(key));
    }
    warnings
}

/// The folders are missing, unwritable or swapped.
fn folder_error(error: &StoreError) -> StartError {
    StartError {
        message: format!("{error}. Change dataDir or dataLogDir, or the folder."),
        exit_code: 3,
    }
}

/// A standalone server has no peer to get a tree from. Java's starts, and refuses every client.
fn empty_data_dir_error(config: &Config) -> StartError {
    unexpected_error(format!(
        "dataDir={} is empty, and db.autocreate=false forbids to begin with an empty tree. If it had data, bring that back: \
         is its disk mounted? A new server begins after: touch {0}/initialize",
        config.data_dir.display()
    ))
}

pub(super) fn store_error(error: &StoreError) -> StartError {
    let remedy = match error {
        StoreError::Io { source, .. } => advice_for(source.kind()),
        _ => String::new(),
    };
    unexpected_error(format!("{error}{remedy}."))
}

/// Advice for an error of the disk.
fn advice_for(kind: ErrorKind) -> String {
    let advice = match kind {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            ": remove other files from that disk, then start again"
        }
        ErrorKind::ReadOnlyFilesystem => ": mount it for writing, then start again",
        ErrorKind::PermissionDenied => {
            let advice = Runner::of_this_process().folder_access_advice(Service::ZooKeeper);
            return format!(
                ": {advice}; what another user's run has left there is given back to the folder's owner"
            );
        }
        _ => ": look at the disk (dmesg tells of its errors), then start again",
    };
    advice.to_owned()
}

pub(crate) fn unexpected_error(error: impl ToString) -> StartError {
    StartError { message: error.to_string(), exit_code: 1 }
}
