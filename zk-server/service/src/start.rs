//! Start and stop of a server, alone (Java: `ZooKeeperServerMain.runFromConfig`) or a member of an
//! ensemble (`QuorumPeerMain.runFromConfig`): files, core, log thread, ports, timers, in the order in
//! which each needs the one before.
#![allow(clippy::disallowed_methods, reason = "a driver: starts the tasks and the threads")]

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::logging::STARTUP;
use proto_runtime::net::listen::{self, Listener, OwnHosts};
use proto_runtime::process::limits::Descriptors;
use tokio::time::MissedTickBehavior;

use crate::admin::snapshot_rate_limit::SnapshotRateLimit;
use crate::admin::{AdminState, four_letter, http, monitor, overview};
use crate::clients::{Clients, listener, voter_port};
use crate::clock::{self, Clock};
use crate::config::{Config, DynamicFiles};
use crate::core::Server;
use crate::core::io::Input;
use crate::ids::ServerId;
use crate::net::admission::Admission;
use crate::net::secure::{PortProtocols, Secure};
use crate::net::voter::Voter;
use crate::net::{ClientPortBound, ClientPorts, NetCounters};
use crate::store::FolderLock;
use crate::store::orders::DiskOrder;
use crate::threads::core::Core;
pub use crate::threads::kerberos::check_keytabs;
use crate::threads::log::{LogQueue, LogSettings, LogThread, Purges};
use crate::threads::prepare::{self, RestoredState, unexpected_error};
pub use crate::threads::prepare::{StartError, folder_warnings};
use crate::threads::scrub::{self, ScrubState};
use crate::threads::{disk_watchdog, events, kerberos, member, trim, why};

/// A server that serves.
#[derive(Debug)]
pub struct RunningServer {
    admin: Arc<AdminState>,
    log: LogThread,
    _folders: FolderLock,
}

/// Source of the configuration.
#[derive(Debug, Default)]
pub struct Origin {
    /// zoo.cfg
    pub file: Option<PathBuf>,
    /// its text
    pub text: String,
}

/// Returns the hosts that a start waits for.
pub fn own_hosts(config: &Config) -> Vec<OwnHosts> {
    let for_clients = config.client.iter().chain(&config.tls.port).map(|port| OwnHosts {
        place: port.place.to_string(),
        hosts: port.host.iter().cloned().collect(),
    });
    for_clients.chain(member::election_hosts(config)).collect()
}

/// Starts everything on the current runtime.
pub async fn start(config: Config, origin: Origin) -> Result<RunningServer, StartError> {
    let warn = |line: &str| tracing::warn!(target: STARTUP, "{line}");
    listen::wait_for_hosts(&own_hosts(&config), warn).await.map_err(unexpected_error)?;

    let clock = Clock::start();
    let open_files = proto_runtime::process::limits::raise_open_files().unwrap_or_else(|error| {
        tracing::warn!("cannot raise the limit of open files: {error}");
        proto_runtime::process::limits::OpenFiles { soft: 1024, hard: 1024 }
    });
    let descriptors = Arc::new(Descriptors::new(open_files.soft, KEPT_DESCRIPTORS));

    check_keytabs(&config).map_err(unexpected_error)?;
    let RestoredState { mut worker, mut loaded, folders, startup } =
        prepare::load_database(&config)?;
    let secure = Secure::new(&config).map_err(unexpected_error)?;
    if let Some(secure) = &secure {
        for warning in secure.certificate_warnings(&config) {
            tracing::warn!(target: STARTUP, "{warning}");
        }
    }

    let voter = config.voter.as_ref().map(|voter| Voter::new(&config, voter));
    let voter = voter.transpose().map_err(unexpected_error)?.map(Arc::new);
    let secure_client = match &config.tls.port {
        Some(port) => Some(listener::bind(port).await.map_err(unexpected_error)?),
        None => None,
    };
    let client = match &config.client {
        Some(port) => Some(listener::bind(port).await.map_err(unexpected_error)?),
        None if config.members.distributed || secure_client.is_some() => None,
        None => return Err(no_port_error(&config)),
    };

    let bound = ClientPortBound::default();
    bound.set(address_of(client.as_ref()));
    let secure_bound = ClientPortBound::default();
    secure_bound.set(address_of(secure_client.as_ref()));

    let admin_port = bind_admin(&config).await;
    let queue = Arc::new(LogQueue::default());
    why::open_history(&config);
    let core = if config.members.distributed {
        let queue = queue.clone();
        let descriptors = descriptors.clone();
        let voter = voter.as_ref();
        member::build_core(&config, &mut worker, loaded, clock, queue, descriptors, voter).await?
    } else {
        let mut settings = prepare::core_settings(&config);
        if let Some(voter) = &voter {
            settings.session_key =
                voter.lone_session_key(&loaded.database).map_err(unexpected_error)?;
        }
        if let Some(order) = DiskOrder::first_snapshot(&mut loaded.database) {
            queue.push_disk_order(order);
        }
        let server = Server::new(settings, loaded.database, clock.now());
        Arc::new(Core::new(server, clock, queue.clone()))
    };

    if let Some(voter) = &voter {
        voter.attach_core(Arc::<Core>::downgrade(&core));
    }

    kerberos::start(&config, &core);
    let intake = worker.snapshot_upload();
    let settings = LogSettings {
        dynamic: dynamic_files(&config, origin.file.clone()),
        purges: Purges {
            is_on: config.files.purge_interval_ms > 0,
            retain: usize::try_from(config.files.retain).unwrap_or(3),
        },
        min_free: config.files.disk_min_free,
    };

    let log = LogThread::start(worker, core.clone(), queue.clone(), settings)
        .map_err(|error| unexpected_error(format!("cannot start the log thread: {error}")))?;
    let limits = &config.limits;
    let ports = Arc::new(ClientPorts {
        admission: Arc::new(Admission::new(limits.max_client_cnxns, limits.max_cnxns)),
        counters: NetCounters::default(),
        bound,
        secure_bound,
        secure,
        descriptors,
    });
    let admin = Arc::new(AdminState {
        port: admin_port.as_ref().and_then(http::Port::number),
        startup,
        scrub: Arc::new(ScrubState::read(&config.data_dir)),
        open_files,
        trace_mask: std::sync::atomic::AtomicI64::new(DEFAULT_TRACE_MASK),
        refused_words: four_letter::RefusedWords::default(),
        intake,
        snapshot_rate_limit: SnapshotRateLimit::new(config.admin.rate_interval_ms),
        core,
        log: queue,
        ports,
        config: Arc::new(config),
        initial_config: origin.text,
        config_file: origin.file,
    });
    run(&admin, voter, clock, client, secure_client, admin_port).await;
    Ok(RunningServer { admin, log, _folders: folders })
}

/// The files that a reconfiguration writes.
fn dynamic_files(config: &Config, file: Option<PathBuf>) -> Option<DynamicFiles> {
    let members = &config.members;
    let (file, me) = file.zip(config.server_id)?;
    if !members.distributed || !config.core.reconfig_enabled {
        return None;
    }

    let files = DynamicFiles::new(file, me);
    if members.in_config
        && let Err(error) = files.backup()
    {
        tracing::warn!(
            target: STARTUP,
            "zoo.cfg cannot be copied to zoo.cfg.bak: {error}: make its folder writable for this \
             server, or no reconfiguration is kept over a restart"
        );
    }
    Some(files)
}

/// Number of file descriptors that clients cannot use. The rest of the server needs them.
const KEPT_DESCRIPTORS: u64 = 192;

/// Java's `ZooTrace` begins with these categories.
const DEFAULT_TRACE_MASK: i64 = 306;

/// Puts everything that listens or repeats on the runtime.
async fn run(
    admin: &Arc<AdminState>,
    voter: Option<Arc<Voter>>,
    clock: Clock,
    client: Option<Listener>,
    secure_client: Option<Listener>,
    admin_port: Option<http::Port>,
) {
    let timer = admin.core.clone();
    timer.feed_input(Input::Tick);
    tokio::spawn(async move { timer.run_timer().await });
    tokio::spawn(clock::log_clock_jumps(clock));
    tokio::spawn(admin.log.clone().expire_hourly());
    tokio::spawn(trim::trim_regularly());
    scrub::start(&Arc::new(scrub::Parts {
        config: admin.config.clone(),
        core: admin.core.clone(),
        log: admin.log.clone(),
        state: admin.scrub.clone(),
        voter: voter.clone(),
    }));

    let files = admin.clone();
    tokio::spawn(async move {
        disk_watchdog::run_watchdog(files.log.clone(), &files.config.data_log_dir).await
    });

    let limits = admin.config.limits.clone();
    let clients =
        Clients::new(admin.core.clone(), limits, admin.ports.clone(), admin.clone(), voter.clone());
    let clients = Arc::new(clients);
    tokio::spawn(serve_clients(client, clients.clone(), admin.clone(), voter));
    if let Some(listener) = secure_client {
        tokio::spawn(listener::accept(listener, clients, PortProtocols::Tls));
    }
    if let Some(secure) = &admin.ports.secure {
        secure.watch_certificates();
    }
    if admin.core.ensemble().is_none() {
        events::report_writes_begin(ServerId(0));
    }

    if let Some(listener) = admin_port {
        tokio::spawn(http::serve(listener, admin.clone()));
    }
    if admin.config.metrics.prometheus {
        monitor::serve(admin).await;
    }

    monitor::start_exporters(admin);
    let files = &admin.config.files;
    tracing::info!("autopurge.snapRetainCount set to {}", files.retain);
    let interval = format_hours(files.purge_interval_ms);
    tracing::info!("autopurge.purgeInterval set to {interval}");

    if files.purge_interval_ms > 0 {
        let log = admin.log.clone();
        tokio::spawn(purge(purge_interval(&admin.config), move || log.purge()));
    } else {
        tracing::info!("Purge task is not scheduled.");
    }
}

fn address_of(listener: Option<&Listener>) -> Option<SocketAddr> {
    listener?.local_addr().ok()
}

/// Accepts clients, and on another address once a reconfiguration gives this server one; clients that
/// are connected stay (Java: `NIOServerCnxnFactory.reconfigure`).
async fn serve_clients(
    listener: Option<Listener>,
    clients: Arc<Clients>,
    admin: Arc<AdminState>,
    voter: Option<Arc<Voter>>,
) {
    if let Some(voter) = voter {
        if let Some(tls) = voter.tls() {
            tls.watch_certificates();
        }
        if let Some(listener) = listener {
            voter_port::accept(listener, clients, voter).await;
        }
        return;
    }

    let speaks = if admin.config.tls.on_client_port {
        PortProtocols::Both
    } else {
        PortProtocols::PlainText
    };
    let accept =
        |listener| tokio::spawn(listener::accept(listener, clients.clone(), speaks)).abort_handle();
    let mut accepting = listener.map(accept);
    let Some(ensemble) = admin.core.ensemble() else {
        return;
    };

    let mut addresses = ensemble.client_addresses();
    while addresses.changed().await.is_ok() {
        let Some(port) = addresses.borrow_and_update().clone() else {
            continue;
        };

        // zoo.cfg may have named it before the configuration did
        if admin.ports.bound.get() == Some(port.port) {
            continue;
        }

        match listener::bind(&port).await {
            Ok(listener) => {
                admin.ports.bound.set(address_of(Some(&listener)));
                if let Some(old) = accepting.replace(accept(listener)) {
                    old.abort();
                }
            }
            Err(error) => tracing::error!("Clients stay on the old port: {error}"),
        }
    }
}

impl RunningServer {
    pub fn client_port(&self) -> Option<u16> {
        self.admin.ports.bound.get()
    }

    pub fn secure_client_port(&self) -> Option<u16> {
        self.admin.ports.secure_bound.get()
    }

    /// Writes what the server is doing.
    pub fn describe(&self) -> impl Fn(&mut dyn Write) -> io::Result<()> + Send + Sync + 'static {
        let admin = Arc::downgrade(&self.admin);
        move |out| match admin.upgrade() {
            Some(admin) => overview::write(&admin, out),
            None => Ok(()),
        }
    }

    /// Stops taking requests, and returns when everything acknowledged is on disk.
    pub fn stop(self) {
        self.admin.core.close_all();
        self.log.stop();
        proto_status::history::close();
    }
}

/// Binds the admin port. The server continues even if that fails.
async fn bind_admin(config: &Config) -> Option<http::Port> {
    let admin = &config.admin;
    if !admin.enabled {
        tracing::info!("The AdminServer is off (admin.enableServer=false)");
        return None;
    }

    match http::bind(admin).await {
        Ok(listener) => {
            tracing::info!(
                "Started AdminServer on address {}, port {} and command URL {}",
                admin.address,
                admin.port,
                admin.command_url
            );
            Some(listener)
        }
        Err(error) => {
            tracing::warn!(target: STARTUP, "The server runs without AdminServer: {error}");
            None
        }
    }
}

/// `autopurge.purgeInterval`
pub(crate) fn purge_interval(config: &Config) -> Duration {
    Duration::from_millis(config.files.purge_interval_ms)
}

/// A number of hours, as in the configuration; what is no whole one, with its unit.
fn format_hours(ms: u64) -> String {
    const HOUR: u64 = 3_600_000;
    match ms % HOUR {
        0 => (ms / HOUR).to_string(),
        _ => format!("{:?}", Duration::from_millis(ms)),
    }
}

/// At once, and then after each interval (Java: `DatadirCleanupManager`).
pub async fn purge(interval: Duration, mut purge: impl FnMut()) {
    let mut every = tokio::time::interval(interval);
    // After a pause of the process, all missed purges would run at once, each with a thread.
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        purge();
    }
}

fn no_port_error(config: &Config) -> StartError {
    let advice = match config.typo_warning("clientPort") {
        Some(line) => line.to_owned(),
        None => format!(
            "add a line clientPort=2181 to the configuration of {}",
            config.data_dir.display()
        ),
    };
    StartError {
        message: format!("clientPort is not set, so no client could connect: {advice}."),
        exit_code: 2,
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    #[tokio::test]
    async fn purges_keep_their_interval_after_a_pause() {
        const INTERVAL: Duration = Duration::from_millis(10);
        let (sender, mut purges) = tokio::sync::mpsc::unbounded_channel();
        let mut pause = INTERVAL * 5;
        let purging = tokio::spawn(super::purge(INTERVAL, move || {
            std::thread::sleep(std::mem::take(&mut pause));
            sender.send(Instant::now()).unwrap();
        }));
        let resumed = purges.recv().await.unwrap();
        let _overdue = purges.recv().await.unwrap();
        let next = purges.recv().await.unwrap();
        purging.abort();
        assert!(next >= resumed + INTERVAL);
    }

    #[test]
    fn intervals_are_shown_as_the_configuration_has_them() {
        let shown = [0, 7_200_000, 1_800_000].map(super::format_hours);
        assert_eq!(shown, ["0", "2", "1800s"]);
    }
}
