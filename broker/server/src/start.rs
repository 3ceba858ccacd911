//! One broker from its configuration to the signal that stops it: the order of the parts, and a
//! sentence for each reason why it cannot start. Mirrors kafka.server.KafkaServer.startup and
//! shutdown.
#![allow(clippy::disallowed_methods, reason = "starts the broker's tasks and reads its files")]

pub mod arguments;
mod check;
mod config_file;
mod identity;
mod roles;
mod stop;
mod stored;
mod unserved;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_common::config::{EndPoint, KafkaConfig, TopicOverrides, jvm};
use broker_common::ids::BrokerId;
use broker_common::meta_properties::Owner;
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::notifications::Position;
use broker_common::zk::protection::{certificate_warnings, client_config, open_secrets};
use broker_common::zk::{access, controllers, paths};
use broker_storage::log::LogConfig;
use broker_storage::metadata::OFFSETS_TOPIC;
use broker_storage::metrics::BrokerState;
use broker_storage::shard::{
    BootNotes, ClockNote, DirFacts, Inventory, LogDirs, LogManager, LogManagerSettings,
};
use broker_storage::threads::spawn_task;
use proto::java::text::trim;
use proto_client::zk_client::{ClientConfig, ZkClient, ZkEvents};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::folders::{is_mounted_in_image, is_tmpfs};
use proto_runtime::process::thread_dump::ThreadDump;
use proto_runtime::process::threads;
use proto_status::check::{Problem, ProblemKind, Scope};
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{info, warn};

use crate::addresses::{
    broker_info, check_advertised, check_end_points, dial_advertised, is_no_zookeeper,
    localhost_warning, wait_for_own_hosts,
};
use crate::membership::broker_host::BrokerHost;
use crate::membership::connect::{self, ConnectError};
use crate::membership::session::Inbox;
use crate::membership::session_task::ClusterMembership;
use crate::membership::{acls, clock_check, configs, tokens, users};
use crate::monitor;
use crate::node::unformatted::advise_during;
use crate::shutdown::shut_down;
use crate::start_error::{StartError, to_start_error};
use broker_cluster::replication::fetchers::Fetchers;
use broker_cluster::txn::producer_id_blocks::{has_unfinished_run, skip_used_ids};
use broker_cluster::txn::{ProducerIds, ZkBlocks};
use broker_net::Net;
use broker_service::service::Broker;
use broker_service::service::cluster::first_metadata;
use broker_service::service::coordinators::{attach_groups, attach_transactions};
use broker_service::service::leadership::{full_disk, isr};
use broker_service::service::recovery::local_logs::BrokerLogs;
use broker_service::service::recovery::{deleted_topics, repair};

pub use crate::addresses::own_hosts;
pub use check::{check, is_known_key};
pub use config_file::read_config;
use identity::{Identity, resolve_identity};
pub use stop::Lifetime;
use stop::StopEvents;

/// The threads that a start needs to load, sync, flush, check, clean and remove logs.
const UPKEEP_THREADS: usize = 9;

/// The warnings with which a start begins.
fn warn_of(config: &KafkaConfig, lifetime: Lifetime) {
    let [others, of_folders] = warnings(config);
    for warning in others {
        warn!("{}", config.settings.hide_secrets(&warning.message));
    }
    if lifetime == Lifetime::Temporary {
        return;
    }
    for warning in of_folders {
        let warning = config.settings.hide_secrets(&warning.message);
        warn!(target: proto_runtime::logging::STARTUP, "{warning}");
    }
}

/// The second part is about the log directories.
fn warnings(config: &KafkaConfig) -> [Vec<Problem>; 2] {
    let variable =
        |name: &'static str| Some((name, proto_runtime::process::java_options::variable(name)?));
    let mut others = config.settings.warnings();
    let of_file = config.chroot_warning().into_iter().chain(config.selector_warning());
    let of_file = of_file.chain(config.group_warnings()).chain(config.cleaner_warning());
    others.extend(of_file.map(Problem::from));
    others.extend(localhost_warning(config).map(|line| ProblemKind::Advertised.on_machine(line)));

    let of_machine = |line: String| ProblemKind::Setting.on_machine(line);
    let of_jaas = proto_security::kafka::jaas::read_named_properties();
    let ignored = jvm::ignored_option_notes(jvm::variables().filter_map(variable), &of_jaas);
    others.extend(ignored.into_iter().chain(monitor::exporter::check_files()).map(of_machine));
    let volatile = config.log_dirs.iter().filter_map(|dir| volatile_warning(dir, config));
    let volatile = volatile.chain(volatile_quorum_warning(config));
    [others, volatile.chain(old_log_dir_warnings(config).into_iter().map(of_machine)).collect()]
}

/// Describes the records that a power cut of all machines would lose, which no replica prevents.
fn power_cut_line(config: &KafkaConfig) -> String {
    let what = "If all machines lose power at once,";
    if config.log_flush_before_ack {
        return format!(
            "{what} nothing that acks=all has acknowledged here is lost (log.flush.before.ack=true)"
        );
    }

    let messages = config.topic_defaults.flush_messages;
    let ms = config.topic_defaults.flush_ms;
    let every_ms = config.log_flush_scheduler_interval_ms;
    match (messages, ms.max(every_ms)) {
        (1, _) => {
            format!("{what} nothing that was acknowledged is lost (log.flush.interval.messages=1)")
        }
        (i64::MAX, i64::MAX) => format!(
            "{what} records of about the last half minute are lost, those of acks=all too (log.flush.before.ack=false)"
        ),
        (messages, i64::MAX) => format!(
            "{what} up to {messages} records of each partition are lost (log.flush.interval.messages)"
        ),
        (_, ms) => format!("{what} records of up to {ms} ms are lost (log.flush.interval.ms)"),
    }
}

/// The first release took characters off the end of a folder's name that Java leaves: half of an `à`, for instance.
fn old_log_dir_warnings(config: &KafkaConfig) -> Vec<String> {
    let text = config.key_of_log_dirs().and_then(|key| config.settings.text(key));
    let dirs = text.map_or("", |(text, _)| text).split(',');
    let renamed = dirs.map(|dir| (dir.trim(), trim(dir))).filter(|(former, dir)| former != dir);
    let has_data = |former: &str| Path::new(former).join("meta.properties").exists();
    let found = renamed.filter(|(former, _)| has_data(former)).map(|(former, dir)| {
        format!(
            "{}: {dir:?} is a folder of log.dirs, and an earlier version of this broker kept its data in {former:?}: to go \
             on with that, stop this broker and put what is in there into the other folder, but for partitions that are in both",
            config.place_of_log_dirs()
        )
    });
    found.collect()
}

/// Returns the reason why a folder does not last, if there is one.
fn find_volatility(dir: &Path) -> Option<(Scope, &'static str)> {
    if is_tmpfs(dir) {
        return Some((Scope::Machine, "is in memory (tmpfs) and lost when the machine stops"));
    }
    let is_temporary =
        ["/tmp", "/var/tmp"].iter().any(|tmp| dir.starts_with(tmp)) && !is_mounted_in_image(dir);
    let why = "is in a folder that the system empties, at the next boot at the latest";
    is_temporary.then_some((Scope::File, why))
}

/// A warning about a `metadata.log.dir` that does not last.
fn volatile_quorum_warning(config: &KafkaConfig) -> Option<Problem> {
    let dir = &config.node.as_ref()?.metadata_dir;
    if config.log_dirs.iter().any(|log_dir| Path::new(log_dir) == dir) {
        return None;
    }

    let (scope, why) = find_volatility(dir)?;
    let place = config.settings.location_of("metadata.log.dir");
    let dir = dir.display();
    let message = format!(
        "{place}: metadata.log.dir={dir} {why}, and all topics with it: name a folder that lasts"
    );
    Some(ProblemKind::Volatile.in_scope(scope, message))
}

/// A warning about a log directory that does not last.
fn volatile_warning(dir: &str, config: &KafkaConfig) -> Option<Problem> {
    let (scope, why) = find_volatility(Path::new(dir))?;
    let place = config.place_of_log_dirs();
    let message = match config.key_of_log_dirs() {
        Some(key) => {
            format!("{place}: {key}={dir} {why}, and all data with it: name a folder that lasts")
        }
        None => format!(
            "{place}: log.dirs is not set, and its default {dir} {why}, and all data with it: set log.dirs \
             to a folder that lasts"
        ),
    };
    Some(ProblemKind::Volatile.in_scope(scope, message))
}

/// An error with the line to change.
fn error_at(place: String) -> impl Fn(broker_storage::shard::StartError) -> StartError {
    move |error| StartError(format!("{place}: {error}"))
}

/// Runs a broker on threads of its own until a signal stops it. The program calls nothing else: each task that it ran itself
/// would be compiled with it once more.
pub fn serve(config: KafkaConfig, lifetime: Lifetime, dump: &ThreadDump) -> Result<(), StartError> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let count = |configured: i32| usize::try_from(configured).unwrap_or(1).clamp(1, cores);
    let workers = count(config.background_threads);
    // Each thread of the connections and of the logs has a second one for blocking work.
    let paired = count(config.num_network_threads) + count(config.num_io_threads);
    threads::wait_for_room(workers + 2 * paired + UPKEEP_THREADS);

    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(workers).thread_name("background").enable_all();
    let runtime = threads::build_runtime(&mut builder).map_err(to_start_error)?;
    let done = runtime.block_on(run(config, lifetime, dump));
    runtime.shutdown_timeout(Duration::from_secs(1));
    done
}

async fn run(config: KafkaConfig, lifetime: Lifetime, dump: &ThreadDump) -> Result<(), StartError> {
    let mut stop_events = StopEvents::listen(lifetime)?;
    tokio::select! {
        waited = wait_for_own_hosts(&config) => waited?,
        stop = stop_events.wait() => return stop,
    }

    if let Some(node) = &config.node {
        return roles::run_node(&config, node, lifetime, stop_events, dump).await;
    }

    warn_of(&config, lifetime);
    run_broker(config, lifetime, &mut stop_events, dump).await
}

/// Runs a broker until an event stops it, which may be before it serves.
async fn run_broker(
    config: KafkaConfig,
    lifetime: Lifetime,
    stop_events: &mut StopEvents,
    dump: &ThreadDump,
) -> Result<(), StartError> {
    let prepared = tokio::select! {
        prepared = prepare(config) => prepared?,
        stop = stop_events.wait() => return stop,
    };

    let PreparedBroker { broker, net, membership, events, stop, is_started, failures, doubtful } =
        prepared;
    let described = Arc::downgrade(&broker);
    dump.describe(move |out| match described.upgrade() {
        Some(broker) => monitor::overview::write(&broker, out),
        None => Ok(()),
    });

    let (net_stop, net_stopped) = watch::channel(false);
    // other brokers and the controller may call as soon as the registration is seen
    net.serve(&broker, &net_stopped);
    let session_dir = membership.host.log_dir.clone();
    let inbox = Inbox::spawn(events, broker.metrics.clone(), membership.client.reach());
    let membership = spawn_task(membership.run(inbox));
    let end = tokio::select! {
        started = wait_until_started(&broker, is_started) => {
            started?;
            let config = Arc::clone(&broker.config());
            if config.node.is_some() {
                spawn_task(roles::announce(broker.clone(), lifetime));
            }
            spawn_task(dial_advertised(config, BrokerId(broker.id), broker.cluster_id.clone(), doubtful));
            tokio::select! {
                stop = stop_events.wait() => stop,
                why = watch_dir_failures(&broker, failures) => Err(why),
            }
        }
        stop = stop_events.wait() => stop,
    };

    shut_down(&broker, &stop, &net_stop, membership, session_dir).await;
    info!(target: proto_runtime::logging::STARTUP, "[KafkaServer id={}] shut down completed", broker.id);
    end
}

/// Reports each log directory that fails to the controller; returns when none is left
/// (ReplicaManager.handleLogDirFailure, LogManager.handleLogDirFailure).
async fn watch_dir_failures(
    broker: &Arc<Broker>,
    mut failures: watch::Receiver<BTreeSet<PathBuf>>,
) -> StartError {
    let mut reported = 0;
    loop {
        let failed = failures.borrow_and_update().len();
        let dirs = &broker.config().log_dirs.clone();
        if failed >= dirs.len() {
            return StartError(format!(
                "{}: Shutdown broker because all log dirs in {} have failed: look at the disk (full? \
                 read-only? worn out?), then start again",
                broker.config().place_of_log_dirs(),
                dirs.join(", ")
            ));
        }

        let report = async {
            if reported >= failed {
                std::future::pending::<()>().await;
            }
            match broker.zk.report_log_dir_failure(broker.id).await {
                Ok(()) => reported += 1,
                Err(e) => {
                    warn!("the controller cannot be notified of a failed log directory: {e}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        };

        // the next one may be the last, and ZooKeeper away
        tokio::select! {
            changed = failures.changed() => if changed.is_err() {
                std::future::pending::<()>().await;
            },
            () = report => {}
        }
    }
}

/// A broker that has its data and a session, and serves no client yet.
struct PreparedBroker {
    broker: Arc<Broker>,
    net: Net,
    membership: ClusterMembership<BrokerHost, BrokerLogs>,
    events: ZkEvents,
    stop: watch::Sender<bool>,
    is_started: oneshot::Receiver<Result<(), String>>,
    failures: watch::Receiver<BTreeSet<PathBuf>>,
    /// advertised addresses that do not lead straight to a listener
    doubtful: Vec<EndPoint>,
}

/// Locks the log directories. The previous process holds them and its ports until it has exited. Operators are used to
/// starting a broker right after its stop, because a JVM takes longer to start than to stop.
async fn open_dirs(config: &KafkaConfig) -> Result<LogDirs, StartError> {
    const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

    let paths: Vec<PathBuf> = config.log_dirs.iter().map(PathBuf::from).collect();
    let owner = if config.node.is_some() { Owner::Node } else { Owner::Broker };
    let begun = Instant::now();
    let mut warned = false;
    loop {
        let error = match LogDirs::open_for(owner, &paths) {
            Ok(dirs) => return Ok(dirs),
            Err(error) => error,
        };
        let is_held = matches!(error, broker_storage::shard::StartError::Locked { .. });
        if !is_held || begun.elapsed() >= SHUTDOWN_TIMEOUT {
            return Err(error_at(config.place_of_log_dirs())(error));
        }

        if !warned {
            warn!("{error} Waiting {} s for it to end", SHUTDOWN_TIMEOUT.as_secs());
            warned = true;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Whether the logs may be from a later time than ZooKeeper's data, or are from a backup.
async fn may_logs_be_ahead(client: &ZkClient, inventory: &Inventory) -> Result<bool, StartError> {
    let path = paths::run_record(inventory.owner().get());
    let node = access::get(client, &path, false).await.map_err(to_start_error)?;
    let record = node.and_then(|(data, _)| RunRecord::decode(&data));
    let is_unfinished = has_unfinished_run(client, inventory.owner().get()).await;
    // New disks cannot tell whether this broker has run since ZooKeeper's record.
    let has_new_disks = record.is_some() && inventory.run() == 0;
    let is_unknown = is_unfinished.map_err(to_start_error)? || has_new_disks;
    Ok(is_unknown || inventory.survey(record.as_ref()).may_be_ahead())
}

async fn prepare(config: KafkaConfig) -> Result<PreparedBroker, StartError> {
    info!("starting");
    let mut log_dirs = open_dirs(&config).await?;
    let mut net = Net::bind_ports(&config).map_err(to_start_error)?;
    let mut doubtful = check_advertised(&config, &net).await;
    let first_dir = log_dirs.paths().next().map(Path::to_owned).unwrap_or_default();
    let client_config = client_config(&config).map_err(to_start_error)?;
    for warning in certificate_warnings(&client_config) {
        tracing::warn!(target: proto_runtime::logging::STARTUP, "{warning}");
    }

    if let Some(tls) = &client_config.tls {
        tls.live().spawn_reloader();
    }

    let (mut client, mut events) = tokio::select! {
        joined = advise_during(&config, open_session(&config, &client_config, &first_dir)) => joined?,
        why = is_no_zookeeper(&config, &net) => return Err(why),
        why = stored::mistake_in_file(&config) => return Err(why),
    };
    let mut info = broker_info(&config, &net);
    let Identity { cluster, id, ids } =
        resolve_identity(&config, &client, &mut log_dirs, &info).await?;
    // The start reads all settings after this point, so the session only has to apply later changes.
    let changes = client.exists(paths::CONFIG_CHANGES, false).await.ok().flatten();
    let position = changes.map(|folder| Position::at_end(&client, &folder));
    let adopted = controllers::adopt_keys(&client, &config).await.map_err(to_start_error)?;
    let of_file = adopted.unwrap_or(config);
    let (config, unknown_settings) = stored::load(&of_file, &client, id).await?;

    if config.listeners != of_file.listeners
        || config.advertised_listeners != of_file.advertised_listeners
    {
        drop(net);
        // Listeners that are stored in ZooKeeper were unknown before the folders were locked.
        wait_for_own_hosts(&config).await?;
        net = Net::bind_ports(&config).map_err(to_start_error)?;
        doubtful = check_advertised(&config, &net).await;
        info = broker_info(&config, &net);
    }

    let net = net.protect(&config).map_err(to_start_error)?;
    while let Err(error) = check_end_points(&config, &client, id, &info).await {
        if client.state().is_alive() {
            return Err(error);
        }
        (client, events) = open_session(&config, &client_config, &first_dir).await?;
    }
    info!("{}", power_cut_line(&config));
    let overrides = configs::load_topics(&client).await.map_err(to_start_error)?;
    unserved::check(&client, id, &overrides).await?;

    let mut boot = BootNotes::read(&log_dirs).map_err(to_start_error)?;
    let inventory = Arc::new(open_inventory(&log_dirs, &boot, id, config.broker_id_former));
    let former_run = inventory.run();
    inventory.join_cluster(cluster.unique());

    // The registration ends the difference between the disks and ZooKeeper, so this comes first.
    if inventory.run() < former_run || may_logs_be_ahead(&client, &inventory).await? {
        skip_used_ids(&client, id).await.map_err(to_start_error)?;
    }

    let clock_note = ClockNote::read(&log_dirs.paths().collect::<Vec<_>>(), now_ms());
    let logs = open_logs(log_dirs, id, &config, &overrides).await?;
    proto_security::notes::report_in(&first_dir);
    proto_status::history::open(&first_dir, &format!("broker {id}"));
    let failures = logs.watch_failed_dirs();
    boot.set_failed_dirs(failures.clone());

    let (sender, commands) = mpsc::channel(16);
    let broker = Arc::new(Broker::new(
        id,
        cluster.id.clone(),
        config,
        logs.shards().clone(),
        Some(logs),
        sender,
    ));
    let shards = broker.shards().threads().runtime_metrics();
    broker.metrics.handlers.set_runtimes(shards);

    let _ = broker.metrics.zookeeper_latency.set(client_config.latency.clone());
    if let Some(tls) = &client_config.tls {
        let _ = broker.cluster.zookeeper_tls.set(tls.clone());
    }

    broker.replicas.set_inventory(inventory.clone());
    broker.settings.set_all_topic_overrides(overrides);
    if let Some(position) = position {
        broker.settings.applied_notifications.set(paths::CONFIG_CHANGES, position);
    }
    configs::follow(&broker, unknown_settings);
    broker.shards().clock().restore(&clock_note, now_ms());
    clock_check::start(&broker, &client).await;
    configs::load_clients(&client, &broker).await.map_err(to_start_error)?;
    if let Some(line) = open_secrets(&broker.config(), &client).await {
        warn!(target: proto_runtime::logging::STARTUP, "{line}");
    }
    if let Some(line) = users::unknown_own_user_warning(&broker) {
        warn!(target: proto_runtime::logging::STARTUP, "{line}");
    }

    acls::load(&broker, &client).await?;
    broker.access.voters_guard.load(&client, &of_file).await.map_err(to_start_error)?;
    tokens::load(&broker, &client).await.map_err(to_start_error)?;

    start_services(&broker, &net);

    let (stop, stopped) = watch::channel(false);
    let (started, is_started) = oneshot::channel();
    let logs = BrokerLogs {
        recovery: broker.recovery.clone(),
        roles_changed: broker.roles.changed.clone(),
        inventory,
        failed_dirs: failures.clone(),
    };
    let logs = Arc::new(logs);
    let session_timeout = client_config.session_timeout;
    let host = BrokerHost {
        broker: broker.clone(),
        client_config,
        cluster,
        log_dir: first_dir,
        logs: logs.clone(),
        boot: Some(boot),
        ids: Some(ids),
        store_error: None,
    };
    let membership = ClusterMembership {
        host,
        client,
        session_timeout,
        info,
        elections: logs.elections(),
        logs,
        commands,
        stop: stopped,
        started: Some(started),
    };
    Ok(PreparedBroker { broker, net, membership, events, stop, is_started, failures, doubtful })
}

/// Attaches the coordinators and the fetchers, and starts the background tasks.
fn start_services(broker: &Arc<Broker>, net: &Net) {
    let id = broker.id;
    let access = broker.clone();
    let blocks = ZkBlocks::new(id, Box::new(move || access.zk.client().ok()));
    let _ = broker.coordinators.producer_ids.set(ProducerIds::new(Box::new(blocks)));
    let groups = attach_groups(&broker.coordinators);
    let transactions = attach_transactions(&broker.coordinators);
    broker.replicas.set_listeners(vec![Box::new(groups), Box::new(transactions)]);

    let cluster = &broker.cluster;
    let shards = broker.shards();
    let fetchers = Fetchers::new(BrokerId(id), cluster.clone(), shards.clone(), net.threads());
    broker.replicas.fetch_with(fetchers);
    let settings = broker.settings.clone();
    isr::start(
        &broker.leadership,
        settings,
        cluster.clone(),
        shards.clone(),
        broker.metrics.clone(),
    );
    full_disk::start(broker.leadership.clone(), cluster.clone(), broker.replicas.clone());
    repair::start(&broker.recovery);
    first_metadata::start(cluster);
    spawn_task(deleted_topics::watch_outages(broker.recovery.clone()));

    let roles = broker.roles.clone();
    spawn_task(async move { roles.serve_deferred().await });
}

/// Waits for the registration, and logs that the broker serves.
async fn wait_until_started(
    broker: &Arc<Broker>,
    is_started: oneshot::Receiver<Result<(), String>>,
) -> Result<(), StartError> {
    let id = broker.id;
    match is_started.await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => {
            let place = broker.config().settings.location_of("broker.id");
            return Err(StartError(format!("{place}: broker.id={id}: {why}")));
        }
        Err(_) => return Err(StartError("the session with ZooKeeper was lost".into())),
    }

    broker.metrics.state.set(BrokerState::Running);
    info!(target: proto_runtime::logging::STARTUP, "[KafkaServer id={id}] started");
    monitor::serve::start(broker).await;
    monitor::exporter::start(broker);
    if let Some(ids) = broker.coordinators.producer_ids.get() {
        ids.prefetch_block().await;
    }

    warn_of_internal_topics(broker).await;
    Ok(())
}

/// Joins the cluster. A node with a voter does not give up, because the others may need its vote.
async fn open_session(
    config: &KafkaConfig,
    client_config: &ClientConfig,
    first_dir: &Path,
) -> Result<(ZkClient, ZkEvents), StartError> {
    let has_voter = config.node.as_ref().is_some_and(|node| node.controller.is_some());
    let mut has_warned = false;
    loop {
        let joined = join_cluster(config, client_config, first_dir).await;
        if joined.is_ok() || !has_voter {
            return joined;
        }

        if !std::mem::replace(&mut has_warned, true) {
            warn!("The quorum gives this node's broker no session; retrying");
        }
        tokio::time::sleep(connect::RETRY_PAUSE).await;
    }
}

/// A session, after the former run's is closed and the chroot is there.
async fn join_cluster(
    config: &KafkaConfig,
    client_config: &ClientConfig,
    first_dir: &Path,
) -> Result<(ZkClient, ZkEvents), StartError> {
    let limit = Duration::from_millis(
        u64::try_from(config.zookeeper_connect_timeout_ms()).unwrap_or(18_000),
    );
    let unreachable = |why: ConnectError| {
        let place = config.settings.location_of("zookeeper.connect");
        let remedy = match why {
            ConnectError::Login(_) => {
                "correct the section Client of the JAAS file in KAFKA_OPTS, or its keytab"
            }
            ConnectError::Unreachable(_) => {
                "start ZooKeeper, or name the servers that run; a start waits zookeeper.connection.timeout.ms for them"
            }
        };
        StartError(format!("{place}: {why}: {remedy}"))
    };

    let begun = Instant::now();
    let left = || limit.saturating_sub(begun.elapsed());
    info!("Connecting to zookeeper on {}", config.zookeeper_connect);

    if let Some((servers, chroot)) = config.zookeeper_connect.split_once('/') {
        let rooted = ClientConfig { connect: servers.to_owned(), ..client_config.clone() };
        let (client, _events) =
            connect::connect(&rooted, config, left()).await.map_err(unreachable)?;
        access::create_all(&client, &format!("/{chroot}"), None).await.map_err(to_start_error)?;
        client.close().await;
    }

    connect::close_old(client_config, config, first_dir, left()).await.map_err(unreachable)?;
    connect::connect(client_config, config, left()).await.map_err(unreachable)
}

/// Reads which partitions each log directory has had. `former` is `broker.id.former`.
fn open_inventory(log_dirs: &LogDirs, boot: &BootNotes, id: i32, former: i32) -> Inventory {
    let dirs = log_dirs.paths().map(|path| DirFacts {
        path: path.to_owned(),
        is_own: log_dirs.broker_id_in(path).is_some_and(|stored| stored == id || stored == former),
        may_lack_records: boot.may_lack_records(path),
    });
    Inventory::open(dirs.collect(), !log_dirs.are_all_online(), BrokerId(id), BrokerId(former))
}

async fn open_logs(
    log_dirs: LogDirs,
    id: i32,
    config: &KafkaConfig,
    overrides: &BTreeMap<String, TopicOverrides>,
) -> Result<LogManager, StartError> {
    let settings = LogManagerSettings::from_config(config, BrokerId(id));
    let config = config.clone();
    let overrides = overrides.clone();
    let opening = tokio::task::spawn_blocking(move || {
        LogManager::start(log_dirs, &settings, |topic| {
            let values = overrides.get(topic).map(|overrides| config.topic_config(overrides));
            let values = values.as_ref().unwrap_or(&config.topic_defaults);
            LogConfig::from_topic(topic, values, config.producer_id_expiration_ms.into())
        })
    });
    opening.await.map_err(to_start_error)?.map_err(to_start_error)
}

/// Warns the operator if an internal topic cannot be created. Groups wait until their topic exists.
async fn warn_of_internal_topics(broker: &Arc<Broker>) {
    let Ok(client) = broker.zk.client() else {
        return;
    };

    let made = client.exists(&paths::topic(OFFSETS_TOPIC), false).await;
    let live = client.get_children(paths::BROKER_IDS, false).await;
    let (Ok(None), Ok((live, _))) = (made, live) else {
        return;
    };

    let config = broker.config();
    let factor = config.offsets_topic_replication_factor;
    let place = config.settings.location_of("offsets.topic.replication.factor");
    let needed = usize::try_from(factor / 2 + 1).unwrap_or(1);
    if needed <= live.len() || config.internal_topics_start_small {
        return;
    }

    let text = format!(
        "{place}: offsets.topic.replication.factor={factor}, but brokers that live: {}; until there \
         are {needed}, consumer groups wait (COORDINATOR_NOT_AVAILABLE): start more, or set it to 1",
        live.len()
    );

    // One broker of a new cluster is always the first. A group that has to wait causes a warning of its own.
    if config.zookeeper_connect.contains(',') {
        info!(target: proto_runtime::logging::STARTUP, "{text}")
    } else {
        warn!(target: proto_runtime::logging::STARTUP, "{text}")
    }
}

#[cfg(test)]
mod tests;
