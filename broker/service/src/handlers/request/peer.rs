//! The client of a connection, with its quotas: handlers say until when it is left alone, and the connection says how
//! much time of threads it has taken. Mirrors ThrottledChannel, and the times in RequestChannel.Request.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use broker_cluster::txn::connections::ConnectionId;
use broker_common::security::{PeerAccess, Principal};
use broker_storage::metrics::SoftwareCount;
use broker_storage::shard::Burst;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::handlers::records::gaps::Gaps;
use crate::handlers::records::pace::Pace;
use crate::service::coordinators::share::ShareConnection;
use crate::service::inquiry::clients::Senders;
use crate::service::leadership::shared_lease::WatcherGuard;

static NEXT_CONNECTION: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
pub struct Peer {
    pub connection: ConnectionId,
    /// the broker's uptime at the last request of a transaction to a coordinator, or else at the connection's start
    pub(in crate::handlers) last_txn_request_ms: AtomicU64,
    pub address: SocketAddr,
    pub socket: Weak<TcpStream>,
    /// name of the listener that it came through
    pub listener: Arc<str>,
    pub principal: Principal,
    /// it has a name, and not by a delegation token
    may_request_tokens: AtomicBool,
    /// from the first request on that an authorizer looks at
    access: OnceLock<Box<Mutex<PeerAccess>>>,
    /// by the broker's uptime; 0: it is not held
    held_until_ms: AtomicU64,
    spent_ns: AtomicU64,
    /// counts the connection for the software that it has named, before or after its login
    pub(in crate::handlers) software_count: Arc<OnceLock<Option<SoftwareCount>>>,
    pub(in crate::handlers) gaps: Gaps,
    pub(in crate::handlers) pace: Mutex<Pace>,
    /// It is set by a consumer's fetch, and cleared by a produce request.
    pub(in crate::handlers) has_fetched: AtomicBool,
    /// It is set while the connection begins produce requests that have arrived together.
    burst: Mutex<Option<Burst>>,
    /// set if another broker watches this one over the connection
    pub(in crate::handlers) watcher: OnceLock<WatcherGuard>,
    /// ends the share sessions of the connection
    pub(in crate::handlers) share_connection: OnceLock<ShareConnection>,
    /// name and version from ApiVersions
    pub(in crate::handlers) software: Arc<OnceLock<String>>,
    /// the version of the first ApiVersions
    pub(in crate::handlers) greeting: Arc<OnceLock<i16>>,
    /// only the requests of this connection take the lock
    senders: Mutex<Senders>,
}

impl Peer {
    pub fn new(address: SocketAddr, listener: Arc<str>, uptime_ms: u64) -> Self {
        Self {
            connection: ConnectionId(NEXT_CONNECTION.fetch_add(1, Ordering::AcqRel)),
            last_txn_request_ms: AtomicU64::new(uptime_ms),
            address,
            socket: Weak::new(),
            listener,
            principal: Principal::anonymous(),
            may_request_tokens: AtomicBool::new(false),
            access: OnceLock::new(),
            held_until_ms: AtomicU64::new(0),
            spent_ns: AtomicU64::new(0),
            software_count: Arc::default(),
            gaps: Gaps::default(),
            pace: Mutex::default(),
            has_fetched: AtomicBool::new(false),
            burst: Mutex::default(),
            watcher: OnceLock::new(),
            share_connection: OnceLock::new(),
            software: Arc::default(),
            greeting: Arc::default(),
            senders: Mutex::default(),
        }
    }

    /// Returns this client without a name, for the requests of a login.
    pub fn to_stranger(&self) -> Self {
        let mut stranger = Self::new(self.address, self.listener.clone(), 0);
        stranger.greeting = self.greeting.clone();
        stranger.software = self.software.clone();
        stranger.software_count = self.software_count.clone();
        stranger
    }

    /// Whether the client's side is open. A read would not show its end while further requests wait for their turn.
    pub(in crate::handlers) fn is_connected(&self) -> bool {
        let Some(socket) = self.socket.upgrade() else { return false };
        let readiness = pin!(socket.ready(Interest::READABLE));
        match readiness.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(ready) => ready.is_ok_and(|ready| !ready.is_read_closed()),
            Poll::Pending => true,
        }
    }

    pub(in crate::handlers) fn may_request_tokens(&self) -> bool {
        self.may_request_tokens.load(Ordering::Acquire)
    }

    pub fn allow_token_requests(&self, is_allowed: bool) {
        self.may_request_tokens.store(is_allowed, Ordering::Release);
    }

    /// The permissions of this client that are known already.
    pub fn access(&self) -> MutexGuard<'_, PeerAccess> {
        let new = || PeerAccess::new(self.principal.clone(), self.address.ip());
        let access = self.access.get_or_init(|| Box::new(Mutex::new(new())));
        access.lock()
    }

    pub(super) fn senders(&self) -> MutexGuard<'_, Senders> {
        self.senders.lock()
    }

    pub(in crate::handlers) fn burst(&self) -> Option<Burst> {
        self.burst.lock().clone()
    }

    /// Sets the burst of the next appends, and returns the former one.
    pub fn replace_burst(&self, burst: Option<Burst>) -> Option<Burst> {
        std::mem::replace(&mut self.burst.lock(), burst)
    }

    /// Nothing is read from it, and no further request begun, before this millisecond. Whether that is later than before.
    pub fn mute_until(&self, ms: u64) -> bool {
        self.held_until_ms.fetch_max(ms, Ordering::AcqRel) < ms
    }

    pub fn muted_until(&self) -> u64 {
        self.held_until_ms.load(Ordering::Acquire)
    }

    pub fn is_muted(&self) -> bool {
        self.muted_until() != 0
    }

    /// The time is over, unless it is another by now.
    pub fn unmute(&self, ms: u64) {
        let exchanged = Ordering::AcqRel;
        let failed = Ordering::Acquire;
        let _ = self.held_until_ms.compare_exchange(ms, 0, exchanged, failed);
    }

    pub fn add_thread_time(&self, time: Duration) {
        let ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.spent_ns.fetch_add(ns, Ordering::AcqRel);
    }

    /// Returns the thread time spent since the last call.
    pub fn take_thread_time(&self) -> Duration {
        Duration::from_nanos(self.spent_ns.swap(0, Ordering::AcqRel))
    }
}
