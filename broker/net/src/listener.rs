//! Binds listeners, accepts connections within the limits, and starts a task for each. Mirrors
//! kafka.network.SocketServer and its Acceptor.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use broker_common::config::{EndPoint, KafkaConfig};
use broker_service::handlers::Peer;
use broker_service::service::Broker;
use broker_storage::metrics::ListenerMeters;
use broker_storage::threads::{Purpose, Threads, spawn_task};
use proto_runtime::net::complaints::Complaints;
use proto_runtime::net::listen::{self, Listener};
use proto_runtime::net::port_holder;
use proto_runtime::process::limits::Descriptors;
use proto_runtime::process::memory::limit_bytes;
use proto_runtime::sync::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tracing::{debug, error, info, warn};

use super::broker_addresses::BrokerAddresses;
use super::close_reason::CloseReason;
use super::connection::{Connection, Rules, max_read_ahead};
use super::entrance::{Entrance, Entrances, load_entrances};
use super::frames::FrameError;
use super::limits::{Limits, Quotas};
use super::memory::Memory;
use super::open::OpenConnections;
use super::page_cache::Readers;

/// A listener that cannot be bound, and the line to change.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error(
        "{place}: listeners={listener}: port {port} is taken by {by}: {stop}choose another port. A second \
         broker needs listeners, an id and log.dirs of its own"
    )]
    Taken { place: String, listener: String, port: u16, by: String, stop: &'static str },
    /// such as the public address of a machine in a cloud, which its router has
    #[error(
        "{place}: listeners={listener}: no network interface of this machine has that address: write \
         listeners={name}://0.0.0.0:{port}, and advertised.listeners={listener} if clients are to use it"
    )]
    Elsewhere { place: String, listener: String, name: String, port: u16 },
    #[error("{place}: listeners={listener}: {error}")]
    Other { place: String, listener: String, error: io::Error },
    /// about key stores or users
    #[error(transparent)]
    Entrance(broker_common::config::SecurityError),
    #[error("threads for connections cannot be started: {0}")]
    Threads(io::Error),
}

impl BindError {
    fn new(config: &KafkaConfig, point: &EndPoint, error: io::Error) -> Self {
        let place = config.settings.location_of("listeners");
        let listener = point.to_string();
        let port = point.port;
        match error.kind() {
            io::ErrorKind::AddrInUse => {
                let by = port_holder::find_holder(port)
                    .map_or_else(|| "a process of another user".to_owned(), String::from);
                let stop = if port_holder::may_be_stopped(port) { "stop it or " } else { "" };
                Self::Taken { place, listener, port, by, stop }
            }
            io::ErrorKind::AddrNotAvailable => {
                Self::Elsewhere { place, listener, name: point.name.clone(), port }
            }
            _ => Self::Other { place, listener, error },
        }
    }
}

/// The threads that connections run on. Their blocking threads read data that is not in memory.
const THREADS: Purpose = Purpose { name: "network", sockets: true, blocking: 16 };

/// Returns `num.network.threads`, limited to the number of threads that the machine can run at a time.
fn network_thread_count(config: &KafkaConfig) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    usize::try_from(config.num_network_threads).map_or(1, |count| count.clamp(1, cores))
}

/// The configuration of connections.
#[derive(Debug, Clone)]
pub struct NetSettings {
    /// the reason why `max_request` is below the configured value
    lowered_note: Option<String>,
    max_request: usize,
    max_in_progress: usize,
    max_idle: Option<Duration>,
    memory: usize,
    sockets: listen::Options,
}

impl NetSettings {
    pub fn new(config: &KafkaConfig) -> Self {
        let size = |value: i32| usize::try_from(value).unwrap_or(0);
        let buffer = |value: i32| usize::try_from(value).ok().filter(|bytes| *bytes > 0);
        let idle = u64::try_from(config.connections_max_idle_ms).ok().map(Duration::from_millis);
        let (memory, max_request) = config.request_memory(limit_bytes());
        let lowered_note = (max_request < size(config.socket_request_max_bytes)).then(|| {
            format!(
                "This process may have {} bytes of memory, so it lowers socket.request.max.bytes to {max_request}. For larger requests, give it more memory, or set queued.max.request.bytes",
                limit_bytes()
            )
        });

        Self {
            lowered_note,
            max_request,
            max_in_progress: size(config.queued_max_requests).max(1),
            max_idle: idle,
            memory,
            sockets: listen::Options {
                backlog: config.socket_listen_backlog_size,
                receive_buffer: buffer(config.socket_receive_buffer_bytes),
                send_buffer: buffer(config.socket_send_buffer_bytes),
            },
        }
    }
}

/// The bound listeners, not serving yet: the ports are known, and taken.
pub struct Net {
    bound: Vec<(EndPoint, Listener)>,
    entrances: Entrances,
    settings: NetSettings,
    threads: Arc<Threads>,
}

struct Shared {
    limits: Mutex<Limits>,
    open: Mutex<OpenConnections>,
    closed: Notify,
    start: Instant,
    complaints: Complaints,
    descriptors: Descriptors,
    broker_addresses: Arc<BrokerAddresses>,
    threads: Arc<Threads>,
    /// connections that are open only to be closed a moment later
    refused: AtomicUsize,
    lowered_note: Option<String>,
}

/// Maximum number of refused connections that wait to be closed.
const MAX_REFUSED: usize = 256;

/// Number of file descriptors that are reserved for logs, ZooKeeper and other brokers. If the limit is low, a quarter of it
/// is reserved instead.
const KEPT_DESCRIPTORS: u64 = 4096;

fn descriptor_limits() -> Descriptors {
    match proto_runtime::process::limits::raise_open_files() {
        Ok(files) => Descriptors::new(files.soft, KEPT_DESCRIPTORS),
        Err(_) => Descriptors::default(),
    }
}

impl Net {
    /// Binds every listener of the configuration, and reads its key stores and users.
    pub fn bind(config: &KafkaConfig) -> Result<Self, BindError> {
        Self::bind_ports(config)?.protect(config)
    }

    /// Reads the key stores and users of the listeners.
    pub fn protect(mut self, config: &KafkaConfig) -> Result<Self, BindError> {
        self.entrances = load_entrances(config).map_err(BindError::Entrance)?;
        for line in self.entrances.values().flat_map(|one| one.warnings(config)) {
            warn!(target: proto_runtime::logging::STARTUP, "{line}");
        }
        Ok(self)
    }

    /// Binds every listener. Those with TLS or SASL serve no client without [`Self::protect`].
    pub fn bind_ports(config: &KafkaConfig) -> Result<Self, BindError> {
        let settings = NetSettings::new(config);
        let mut bound = Vec::new();
        for point in &config.listeners {
            let found = bind_addresses(point, &config.listeners);
            let listener = Listener::open_at(found, &point.host, point.port, settings.sockets);
            let listener =
                listener.require_bound().map_err(|error| BindError::new(config, point, error))?;
            bound.push((point.clone(), listener));
        }

        let threads =
            Threads::start(THREADS, network_thread_count(config)).map_err(BindError::Threads)?;
        Ok(Self { bound, entrances: Entrances::new(), settings, threads: Arc::new(threads) })
    }

    /// The port that a listener got.
    pub fn port(&self, name: &str) -> Option<u16> {
        let (_, listener) = self.bound.iter().find(|(point, _)| point.name == name)?;
        listener.local_addr().ok().map(|address| address.port())
    }

    /// Threads of the connections, for use by connections to other brokers.
    pub fn threads(&self) -> Arc<Threads> {
        self.threads.clone()
    }

    /// Whether connections to this address of this machine come here.
    pub fn is_bound_to(&self, address: SocketAddr) -> bool {
        let bound = self.bound.iter().filter_map(|(_, l)| l.local_addr().ok());
        let mut same_port = bound.filter(|bound| bound.port() == address.port());
        same_port.any(|bound| bound.ip().is_unspecified() || bound.ip() == address.ip())
    }

    /// Serves until `stop` turns true; connections end with it.
    pub fn serve(self, broker: &Arc<Broker>, stop: &watch::Receiver<bool>) {
        let s = self.settings;
        broker.metrics.threads.set_runtimes(self.threads.runtime_metrics());
        let shared = Arc::new(Shared {
            limits: Mutex::new(Limits::new(Quotas::new(&broker.config()))),
            open: Mutex::default(),
            closed: Notify::new(),
            start: Instant::now(),
            complaints: Complaints::default(),
            descriptors: descriptor_limits(),
            broker_addresses: Arc::default(),
            threads: self.threads,
            refused: AtomicUsize::new(0),
            lowered_note: s.lowered_note.clone().inspect(|note| info!("{note}")),
        });

        spawn_task(super::trim::trim_regularly(Arc::downgrade(&shared.threads)));
        let connections = Arc::downgrade(&shared);
        let is_short = move || {
            if let Some(shared) = connections.upgrade() {
                shared.open().evict_slow(Instant::now());
            }
        };
        let memory = Memory::new(s.memory, Arc::new(is_short));
        let (size, free) = memory.pool();
        broker.metrics.listeners.set_memory(size, free);

        let rules = Arc::new(Rules {
            max_request: s.max_request,
            max_in_progress: s.max_in_progress,
            max_idle: s.max_idle,
            memory,
            max_read_ahead: max_read_ahead(limit_bytes()),
            readers: Readers::default(),
        });

        for (point, listener) in self.bound {
            let entrance = self.entrances.get(&point.name).cloned();
            if entrance.is_none() && (point.protocol.has_tls() || point.protocol.has_sasl()) {
                error!("listener {point} stays closed: its key stores and users were not read");
                continue;
            }

            let host = match point.host.as_str() {
                "" => "0.0.0.0",
                host => host,
            };
            info!("Awaiting socket connections on {host}:{}.", port_of(&listener));

            let name: Arc<str> = point.name.as_str().into();
            let meters = broker.metrics.listeners.register(&name);
            if let Some(entrance) = &entrance {
                entrance.watch_certificates(broker, &meters);
            }

            let acceptor = Acceptor {
                entrance,
                meters,
                name,
                broker: broker.clone(),
                rules: rules.clone(),
                shared: shared.clone(),
                stop: stop.clone(),
            };
            spawn_task(acceptor.run(listener));
        }
    }
}

fn port_of(listener: &Listener) -> u16 {
    listener.local_addr().map_or(0, |address| address.port())
}

/// Where a listener is bound. `0.0.0.0` means the interfaces of IPv4 alone where a listener of IPv6 has the same port.
fn bind_addresses(point: &EndPoint, all: &[EndPoint]) -> io::Result<Vec<SocketAddr>> {
    let on_its_port = all.iter().filter(|other| other.port == point.port);
    if point.host == "0.0.0.0" && point.port != 0 && on_its_port.count() > 1 {
        return Ok(vec![(Ipv4Addr::UNSPECIFIED, point.port).into()]);
    }
    listen::addresses(&point.host, point.port)
}

async fn wait_for_stop(mut stop: watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

struct Acceptor {
    name: Arc<str>,
    entrance: Option<Arc<Entrance>>,
    meters: Arc<ListenerMeters>,
    broker: Arc<Broker>,
    rules: Arc<Rules>,
    shared: Arc<Shared>,
    stop: watch::Receiver<bool>,
}

impl Acceptor {
    async fn run(mut self, mut listener: Listener) {
        let stopped = wait_for_stop(self.stop.clone());
        tokio::select! {
            () = stopped => {}
            () = self.accept_all(&mut listener) => {}
        }
    }

    async fn accept_all(&mut self, listener: &mut Listener) {
        let mut reconfigured = self.broker.settings.watch_config();
        loop {
            self.wait_for_room(&mut reconfigured).await;
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = reconfigured.changed() => {
                    self.reconfigure();
                    continue;
                }
            };

            match accepted {
                Ok((stream, address)) => self.spawn_connection(stream, address),
                Err(e) => {
                    // out of file descriptors, mostly: the backlog waits with us
                    let text = format!("listener {} cannot accept: {e}", self.name);
                    let no_client = Ipv4Addr::UNSPECIFIED.into();
                    if self.shared.complaints.may_complain(no_client, &text) {
                        warn!("{text}");
                    }
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    async fn wait_for_room(&self, reconfigured: &mut watch::Receiver<()>) {
        let mut since = None;
        loop {
            let mut closed = pin!(self.shared.closed.notified());
            closed.as_mut().enable();
            let now_us = self.shared.now_us();
            let allowed = self.shared.lock().may_accept(&self.name, now_us);
            match allowed {
                Ok(()) => {
                    if let Some(since) = since {
                        let blocked = now_us.saturating_sub(since);
                        self.meters.record_blocked_time(Duration::from_micros(blocked));
                    }
                    return;
                }
                Err(None) => drop(since.get_or_insert(now_us)),
                Err(Some(us)) => {
                    since.get_or_insert(now_us);
                    tokio::time::sleep(Duration::from_micros(us)).await;
                    continue;
                }
            }

            tokio::select! {
                () = closed => {}
                _ = reconfigured.changed() => self.reconfigure(),
            }
        }
    }

    fn reconfigure(&self) {
        let config = self.broker.config();
        self.shared.apply(&config);

        // the first of several listeners that is notified does it
        let threads = &self.shared.threads;
        let count = network_thread_count(&config);
        if threads.count() != count {
            match threads.resize(count) {
                Ok(()) => info!("Network threads are {count} now"),
                Err(e) => warn!("network threads cannot be started: {e}"),
            }
            self.broker.metrics.threads.set_runtimes(threads.runtime_metrics());
        }
    }

    /// Time that a new connection waits without an answer, because its address has exceeded its
    /// rate.
    fn throttle_delay(&self, ip: IpAddr) -> Option<Duration> {
        let per_second = self.broker.quotas.connection_rate(&ip)?;
        let now_ms = self.shared.now_us() / 1000;
        let delay = self.shared.lock().throttle_delay_ms(&self.name, ip, per_second, now_ms)?;
        Some(Duration::from_millis(delay))
    }

    /// Whether a connection from this address may be another broker's.
    fn is_from_broker(&self, ip: IpAddr) -> bool {
        self.broker.config().inter_broker_listener == *self.name
            && self.shared.broker_addresses.recognize(&self.broker, ip)
    }

    fn spawn_connection(&self, stream: TcpStream, address: SocketAddr) {
        let Some(seat) = self.shared.threads.next_slot() else {
            return;
        };

        // it is served by another thread than this one
        let Ok(stream) = stream.into_std() else {
            return;
        };

        let ip = address.ip().to_canonical();
        let address = SocketAddr::new(ip, address.port());
        let descriptors = &self.shared.descriptors;
        let protected = self.shared.lock().quotas().is_protected(&self.name);
        let room = descriptors.has_room_for_client(&stream)
            || !descriptors.is_crowded(&stream) && (protected || self.is_from_broker(ip));
        if !room {
            if let Some(complaint) = descriptors.warning_if_due() {
                error!("{complaint}, or lower max.connections");
            }
            return;
        }

        if let Some(delay) = self.throttle_delay(ip) {
            self.shared.refuse_after(stream, delay);
            return;
        }

        let opened = self.shared.lock().open(&self.name, ip);
        if let Err(too_many) = opened {
            let why = too_many.to_string();
            if self.shared.complaints.may_complain(ip, &why) {
                warn!("{address} refused: {why}");
            }
            return;
        }

        let socket = socket2::SockRef::from(&stream);
        let _ = socket.set_tcp_nodelay(true);
        let _ = socket.set_keepalive(true);
        let peer = Peer::new(address, self.name.clone(), self.broker.uptime_ms());
        let entrance = self.entrance.clone();
        let activity = self.shared.open().insert(protected);
        self.shared.evict_excess();

        let broker = self.broker.clone();
        let rules = self.rules.clone();
        let name = self.name.clone();
        let shared = self.shared.clone();
        let stop = wait_for_stop(self.stop.clone());
        let open = self.meters.open();
        seat.spawn(async move {
            let end = match TcpStream::from_std(stream) {
                Ok(stream) => {
                    let serve = |stream, peer, broker| {
                        Connection::new(stream, peer, broker, rules, activity.clone())
                    };
                    // in a place of its own: the task would have room for it twice
                    let run: Pin<Box<dyn Future<Output = CloseReason> + Send>> = match entrance {
                        None => Box::pin(serve(stream, peer, broker).run()),
                        Some(entrance) => Box::pin(async move {
                            serve_behind(&entrance, stream, peer, broker, serve).await
                        }),
                    };
                    tokio::select! {
                        end = run => end,
                        () = stop => CloseReason::Closed,
                        why = activity.wait_for_eviction() => CloseReason::Evicted(why),
                    }
                }
                Err(e) => CloseReason::Io(e),
            };

            shared.lock().close(&name, ip);
            shared.open().remove(&activity);
            shared.closed.notify_waiters();
            drop(open);

            match end {
                CloseReason::Closed
                | CloseReason::Idle
                | CloseReason::Failed
                | CloseReason::Reauthenticates
                | CloseReason::Io(_) => {
                    debug!("connection of {address}: {end}");
                }
                CloseReason::Frame(_)
                | CloseReason::Refused
                | CloseReason::Expired
                | CloseReason::Evicted(_) => {
                    if shared.complaints.may_complain(ip, &end.to_string()) {
                        match (&end, &shared.lowered_note) {
                            (CloseReason::Frame(FrameError::TooLarge { .. }), Some(note)) => {
                                warn!("connection of {address} closed: {end}. {note}");
                            }
                            _ => warn!("connection of {address} closed: {end}"),
                        }
                    }
                }
            }
        });
    }
}

/// Serves a client after its handshakes. One that is turned away has its log line already.
async fn serve_behind(
    entrance: &Entrance,
    stream: TcpStream,
    mut peer: Peer,
    broker: Arc<Broker>,
    serve: impl FnOnce(TcpStream, Peer, Arc<Broker>) -> Connection,
) -> CloseReason {
    // on the heap, and gone after the handshakes: the connection may last for months
    let Some(entered) = Box::pin(entrance.run_handshakes(&stream, &peer, &broker)).await else {
        return CloseReason::Closed;
    };
    peer.principal = entered.principal.clone();
    serve(stream, peer, broker).with_handshake(entered).run().await
}

impl Shared {
    fn lock(&self) -> proto_runtime::sync::MutexGuard<'_, Limits> {
        self.limits.lock()
    }

    fn open(&self) -> proto_runtime::sync::MutexGuard<'_, OpenConnections> {
        self.open.lock()
    }

    /// Uses the limits of this configuration from now on.
    fn apply(&self, config: &KafkaConfig) {
        // hosts' names are looked up, which may take long
        let quotas = Quotas::new(config);
        self.lock().set_quotas(quotas);
        self.closed.notify_waiters();
        self.evict_excess();
    }

    /// Closes as many connections as are too many, those first that did nothing for the longest.
    fn evict_excess(&self) {
        let excess = self.lock().excess_connections();
        if excess > 0 {
            self.open().evict(excess);
        }
    }

    /// Closes a connection after `delay`. A client that is refused at once reconnects at once.
    fn refuse_after(self: &Arc<Self>, stream: std::net::TcpStream, delay: Duration) {
        let shared = self.clone();
        if shared.refused.fetch_add(1, Ordering::AcqRel) < MAX_REFUSED {
            spawn_task(async move {
                tokio::time::sleep(delay).await;
                drop(stream);
                shared.refused.fetch_sub(1, Ordering::AcqRel);
            });
        } else {
            shared.refused.fetch_sub(1, Ordering::AcqRel);
        }
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;
    use socket2::SockRef;

    use super::*;
    use broker_common::config::Settings;

    #[tokio::test]
    async fn sockets_have_the_buffers_that_are_configured() {
        let buffers = |lines: &str| {
            let text = format!("zookeeper.connect=a:1\n{lines}");
            let file = Properties::parse("f", text.as_bytes()).unwrap();
            let config = KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap();
            let loopback = (Ipv4Addr::LOCALHOST, 0).into();
            let sockets = NetSettings::new(&config).sockets;
            let listener = listen::listen(loopback, &sockets).unwrap();
            let socket = SockRef::from(&listener);
            (socket.send_buffer_size().unwrap(), socket.recv_buffer_size().unwrap())
        };
        // Linux doubles the size to allow for its own bookkeeping
        let given = "socket.send.buffer.bytes=20000\nsocket.receive.buffer.bytes=30000";
        assert_eq!(buffers(given), (40_000, 60_000));
        let (send, receive) =
            buffers("socket.send.buffer.bytes=-1\nsocket.receive.buffer.bytes=-1");
        assert!(send != 40_000 && receive != 60_000);
    }

    #[test]
    fn a_port_is_shared_by_listeners_of_ipv4_and_ipv6() {
        let point = |host: &str, port| EndPoint {
            name: host.to_owned(),
            host: host.to_owned(),
            port,
            protocol: broker_common::config::SecurityProtocol::Plaintext,
        };
        let points = [point("0.0.0.0", 9092), point("::1", 9092), point("0.0.0.0", 9093)];
        let first = |at: usize| bind_addresses(&points[at], &points).unwrap()[0].to_string();
        assert_eq!([0, 1, 2].map(first), ["0.0.0.0:9092", "[::1]:9092", "[::]:9093"]);
    }
}
