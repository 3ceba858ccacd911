//! Start of a member of an ensemble (Java: `QuorumPeerMain.runFromConfig`, `QuorumPeer.start`).

use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use proto_runtime::logging::STARTUP;
use proto_runtime::net::listen::OwnHosts;
use proto_runtime::process::limits::Descriptors;

use super::core::Core;
use super::ensemble::Ensemble;
use super::log::LogQueue;
use super::oracle;
use super::prepare::{self, StartError, unexpected_error};
use super::quorum_report;
use crate::clock::Clock;
use crate::config::{Config, is_wildcard};
use crate::election;
use crate::ids::ServerId;
use crate::net::election::{ElectionNet, ElectionNetSettings, FromServer};
use crate::net::peer_tls::PeerTls;
use crate::net::quorum::{QuorumNet, QuorumNetSettings};
use crate::net::voter::Voter;
use crate::peer::{Peer, PeerInput, PeerSettings, PeerStart, ZabState};
use crate::quorum::View;
use crate::store::{Loaded, Worker};
use crate::zab;

/// The core of this server as a member; it does nothing before its first tick.
pub(crate) async fn build_core(
    config: &Config,
    worker: &mut Worker,
    loaded: Loaded,
    clock: Clock,
    queue: Arc<LogQueue>,
    descriptors: Arc<Descriptors>,
    voter: Option<&Arc<Voter>>,
) -> Result<Arc<Core>, StartError> {
    let Some(me) = config.server_id.map(ServerId) else {
        return Err(unexpected_error("myid file is missing.".to_owned()));
    };

    tracing::info!(target: STARTUP, "Starting quorum peer, myid={me}");
    let epochs = worker
        .load_epochs(loaded.found.zxid)
        .map_err(|error| prepare::refuse_data(config, prepare::store_error(&error)))?;
    for note in &epochs.notes {
        tracing::warn!(target: STARTUP, "{note}");
    }

    tracing::info!(
        "currentEpoch {}, acceptedEpoch {}, last zxid 0x{:x}",
        epochs.current,
        epochs.accepted,
        loaded.found.zxid.0
    );

    let has_vote = loaded.found.zxid.0 >= 0;
    let active = View::new(config.members.quorum.clone());
    let start = PeerStart {
        database: loaded.database,
        doubted: loaded.doubted,
        current_epoch: epochs.current,
        accepted_epoch: epochs.accepted,
        active: active.clone(),
        seen: config.members.last_seen.clone().map(View::new),
    };

    let tls = PeerTls::new(config).map_err(unexpected_error)?.map(Arc::new);
    if let Some(tls) = &tls {
        tls.watch_certificates();
        let warnings = PeerTls::certificate_warnings(config);
        tokio::spawn(async move {
            for warning in warnings.await {
                tracing::warn!(target: proto_runtime::logging::STARTUP, "{warning}");
            }
        });
    }

    let tls = voter.map_or(tls, |voter| voter.tls().cloned());
    let mut settings = quorum_net_settings(config, me, tls.clone());
    settings.voter = voter.cloned();
    let quorum = Arc::new(QuorumNet::new(settings, active.clone(), descriptors.clone()));
    let runtime = tokio::runtime::Handle::current();
    let mut settings = election_net_settings(config, me, tls);
    settings.voter = voter.cloned();
    let elections = ElectionNet::new(settings, &active, clock, runtime, descriptors);
    let ensemble = Arc::new(Ensemble::new(me, quorum.clone(), elections.clone(), active));
    let peer = Peer::new(peer_settings(config, me), start, clock.now());
    let core = Arc::new(Core::for_member(peer, ensemble, clock, queue));
    quorum.attach_core(Arc::<Core>::downgrade(&core));

    if let Some(path) = &config.ensemble.oracle {
        oracle::spawn_watcher(path.clone(), &core).map_err(|error| {
            unexpected_error(format!("cannot start the oracle's thread: {error}"))
        })?;
    }

    // Voters compare their lists in their greetings.
    let compares_members = voter.is_none();
    let weak_core = Arc::downgrade(&core);
    let forward = move |event| {
        if let Some(core) = weak_core.upgrade() {
            core.handle_peer_input(match event {
                FromServer::Notification { from, notification } => {
                    if let (Some(ensemble), true) = (core.ensemble(), compares_members) {
                        ensemble.warn_of_config_mismatch(from, &notification.config);
                    }
                    PeerInput::Notification { from, notification }
                }
                FromServer::Reach { server, gone } => PeerInput::OutOfReach { server, gone },
            });
        }
    };

    elections
        .start(forward)
        .await
        .map_err(|message| StartError { message, exit_code: ELECTION_PORT })?;

    // It is only listened on while this server leads, which may be in a month. A look-up may take long.
    let quorum_port = tokio::spawn(async move {
        if let Some(why) = quorum.bind_failure().await {
            tracing::warn!(target: STARTUP, "This server could not lead: {why}");
        }
    });
    let _ = tokio::time::timeout(QUORUM_PORT_WAIT, quorum_port).await;
    tokio::spawn(quorum_report::run(Arc::downgrade(&core), clock));
    if !has_vote {
        tokio::spawn(clear_refusal_when_serving(Arc::downgrade(&core), config.data_dir.clone()));
    }
    Ok(core)
}

/// Removes the doctor's note about this member's files, once the member serves.
async fn clear_refusal_when_serving(core: Weak<Core>, data_dir: PathBuf) {
    const POLL_INTERVAL: Duration = Duration::from_millis(100);

    while let Some(status) = core.upgrade().and_then(|core| core.peer_status()) {
        if status.zab == ZabState::Broadcast {
            tokio::task::spawn_blocking(move || proto_status::refused_data::clear(&data_dir));
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fresh voters wait this long for a missing one before they form a new quorum, because it may have data.
const FOUNDING_WAIT_MS: u64 = 3000;

/// A start waits this long for the answer whether the quorum port can be bound.
const QUORUM_PORT_WAIT: Duration = Duration::from_secs(1);

/// Java's `ExitCode.UNABLE_TO_BIND_QUORUM_PORT`.
const ELECTION_PORT: u8 = 14;

pub(crate) fn election_net_settings(
    config: &Config,
    me: ServerId,
    tls: Option<Arc<PeerTls>>,
) -> ElectionNetSettings {
    let ensemble = &config.ensemble;
    ElectionNetSettings {
        me,
        listen_on_all: listens_on_all(config, me),
        connect_timeout: Duration::from_millis(ensemble.connect_timeout_ms),
        hello_timeout: Duration::from_millis(ensemble.hello_timeout_ms),
        bind_retry: ensemble.election_bind_retries,
        keep_alive: ensemble.keep_alive,
        multi_address: ensemble.multi_address,
        reachability: ensemble.reachability_ms.map(Duration::from_millis),
        tls,
        auth: config.quorum_auth.clone(),
        voter: None,
    }
}

/// Returns the hosts of the election port, if a start needs one of them.
pub(crate) fn election_hosts(config: &Config) -> Option<OwnHosts> {
    let own = config.members.quorum.server(config.server_id?)?;
    let has_port = config.members.distributed && config.voter.is_none();
    // With `electionPortBindRetry=0`, a name may get its address only after the client port has answered a probe.
    if !has_port || config.ensemble.listen_on_all || config.ensemble.election_bind_retries == 0 {
        return None;
    }

    let hosts = own.addresses.iter().map(|(host, ..)| host.clone()).collect();
    Some(OwnHosts { place: own.place.to_string(), hosts })
}

/// A server whose own line has a wildcard listens on all interfaces, also when a leader has sent it the address that
/// others have for it: that may be one of a gateway.
fn listens_on_all(config: &Config, me: ServerId) -> bool {
    let own = config.members.quorum.server(me.0);
    let mut hosts = own.iter().flat_map(|server| &server.addresses);
    config.ensemble.listen_on_all || hosts.any(|(host, ..)| is_wildcard(host))
}

fn peer_settings(config: &Config, me: ServerId) -> PeerSettings {
    let ensemble = &config.ensemble;
    PeerSettings {
        id: me,
        server: prepare::core_settings(config),
        zab: zab_settings(config),
        election: election::Settings {
            founding_ms: if config.voter.is_some() { FOUNDING_WAIT_MS } else { 0 },
            min_interval_ms: ensemble.min_notification_ms,
            max_interval_ms: ensemble.max_notification_ms,
            reconfig: config.core.reconfig_enabled,
            multi_address: ensemble.multi_address,
            ..election::Settings::default()
        },
        commit_log_count: ensemble.commit_log_count,
        read_only: ensemble.read_only,
        oracle: ensemble.oracle.as_deref().map(oracle::read_initial_grant),
        sync_enabled: ensemble.sync_enabled,
        observer_election_delay_ms: ensemble.observer_election_delay_ms,
    }
}

fn zab_settings(config: &Config) -> zab::Settings {
    let ensemble = &config.ensemble;
    zab::Settings {
        tick_time_ms: tick_ms(config),
        init_limit: u64::from(ensemble.init_limit),
        sync_limit: u64::from(ensemble.sync_limit),
        connect_limit: u64::from(ensemble.connect_limit),
        failure_detection_ms: ensemble.failure_detection_ms,
        connect_retry_ms: ensemble.connect_retry_ms,
        max_time_to_wait_for_epoch_ms: ensemble.max_wait_for_epoch_ms,
        ack_frequency: ensemble.ack_frequency,
        max_concurrent_snap_syncs: ensemble.max_snap_syncs,
        max_concurrent_diff_syncs: ensemble.max_diff_syncs,
        snapshot_size_factor: ensemble.snapshot_size_factor,
        force_snap_sync: ensemble.force_snapshot_sync,
        longest_record: config.limits.longest_record,
        reconfig_enabled: config.core.reconfig_enabled,
        observer_masters: ensemble.observer_port.is_some(),
        reconnect_delay_ms: ensemble.observer_reconnect_delay_ms,
    }
}

fn quorum_net_settings(
    config: &Config,
    me: ServerId,
    tls: Option<Arc<PeerTls>>,
) -> QuorumNetSettings {
    /// Maximum size of a packet without its record.
    const EXTRA: usize = 1 << 20;

    let ensemble = &config.ensemble;
    let ticks = |ticks: u32| Duration::from_millis(tick_ms(config).saturating_mul(ticks.into()));
    QuorumNetSettings {
        me,
        listen_on_all: listens_on_all(config, me),
        observer_port: ensemble.observer_port,
        // A second try fits into the time in which the leader must be reached.
        connect_timeout: ticks(match ensemble.connect_limit {
            0 => ensemble.init_limit,
            limit => limit,
        }) / 2,
        stall_timeout: ticks(ensemble.init_limit),
        max_packet: config.limits.longest_record + EXTRA,
        accepted_nodelay: ensemble.leader_nodelay,
        dialled_nodelay: ensemble.follower_nodelay,
        keep_alive: ensemble.keep_alive,
        tls,
        auth: config.quorum_auth.clone(),
        voter: None,
        database: prepare::database_settings(config),
    }
}

fn tick_ms(config: &Config) -> u64 {
    u64::try_from(config.tick_time_ms).unwrap_or(1)
}
