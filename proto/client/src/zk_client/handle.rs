//! [`ZkClient`]: what users of ZooKeeper call (Java: `ZooKeeper`).

use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::zk::client::{
    Call, Calls, Config, ConnectString, ConnectStringError, Credentials, Error, Login, Op,
    OpResult, OwnedAcl, Session, States, WatcherType, multi,
};
use proto::zk::request::CreateMode;
use proto::zk::stat::Stat;
use proto::zk::{ErrorCode, OpCode};
use proto_runtime::metrics::Latency;
use proto_security::tls::Connector;
use tokio::sync::{mpsc, oneshot, watch};

use super::kerberos_login::KerberosLogin;
use super::reach::ConnectHistory;
use super::task::{Command, MAX_UNREAD_EVENTS, Status, Task, ZkEvents};

/// Requests without answer beyond which callers wait.
pub(super) const MAX_OUTSTANDING: usize = 4096;

/// Default of [`ClientConfig::silence`]. The next server is reached long before a session ends.
const DEFAULT_SILENCE: Duration = Duration::from_secs(2);

/// Addresses of a service, and timeout of a session.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    /// `host:port,host:port/chroot`
    pub connect: String,
    /// to be negotiated with the server
    pub session_timeout: Duration,
    /// an earlier session to take up again
    pub session: Option<Credentials>,
    /// a read-only server will do
    pub read_only: bool,
    /// see `proto::zk::client::Config::expire_when_silent`
    pub expire_when_silent: bool,
    /// silence of a server's machine after which the next server is tried; `None`: two thirds of the timeout, as in Java
    pub silence: Option<Duration>,
    /// longest reply that is read
    pub max_frame: usize,
    /// connections have TLS, with these stores
    pub tls: Option<Arc<Connector>>,
    /// user and password for each connection
    pub login: Option<Login>,
    /// a login with Kerberos, in the place of `login`
    pub kerberos: Option<KerberosLogin>,
    /// ACL of a znode by its path, in the place of the one that a caller gives
    pub acls: Option<fn(&str) -> Vec<OwnedAcl>>,
    /// how long requests take; sessions made of one configuration share it
    pub latency: Arc<Latency>,
}

impl ClientConfig {
    pub fn new(connect: &str, session_timeout: Duration) -> Self {
        Self {
            connect: connect.to_owned(),
            session_timeout,
            session: None,
            read_only: false,
            expire_when_silent: false,
            silence: Some(DEFAULT_SILENCE),
            max_frame: 64 << 20,
            tls: None,
            login: None,
            kerberos: None,
            acls: None,
            latency: Arc::default(),
        }
    }

    /// Whether connections log in by SASL.
    pub fn has_login(&self) -> bool {
        self.login.is_some() || self.kerberos.is_some()
    }
}

/// A handle of a session; clones share it. When the last one is dropped the session is closed.
#[derive(Debug, Clone)]
pub struct ZkClient {
    calls: Calls,
    pub(super) commands: mpsc::Sender<Command>,
    status: watch::Receiver<Status>,
    latency: Arc<Latency>,
    reach: Arc<ConnectHistory>,
    answered_writes: Arc<AtomicU64>,
}

impl ZkClient {
    /// Starts a session on the current tokio runtime. It connects in the background:
    /// [`Self::wait_connected`], or just call; calls wait for the first connection.
    pub fn connect(config: ClientConfig) -> Result<(Self, ZkEvents), ConnectStringError> {
        let ConnectString { mut servers, chroot } = ConnectString::parse(&config.connect)?;
        let seed = random_seed();
        shuffle(&mut servers, seed);
        let start = Instant::now();
        let machine = Config {
            servers,
            chroot: chroot.clone(),
            timeout_ms: i32::try_from(config.session_timeout.as_millis()).unwrap_or(i32::MAX),
            session: config.session,
            read_only: config.read_only,
            expire_when_silent: config.expire_when_silent,
            seed,
            max_frame: config.max_frame,
            login: config.login,
            max_outstanding: MAX_OUTSTANDING,
        };

        let session = Session::new(machine, 0);
        let (commands, receiver) = mpsc::channel(MAX_OUTSTANDING);
        let (event_sender, events) = mpsc::channel(MAX_UNREAD_EVENTS);
        let (status_sender, status) = watch::channel(Status::from_session(&session));
        let reach = Arc::<ConnectHistory>::default();
        let task = Task::new(
            session,
            config.tls,
            start,
            receiver,
            event_sender,
            status_sender,
            reach.clone(),
        );

        let task = task.with_silence(config.silence);
        tokio::spawn(task.with_kerberos(config.kerberos).run());
        let client = Self {
            calls: Calls { chroot, acls: config.acls },
            commands,
            status,
            latency: config.latency,
            reach,
            answered_writes: Arc::default(),
        };
        Ok((client, ZkEvents(events)))
    }

    /// Creates a handle of a session that the caller drives by hand.
    pub(super) fn from_channels(
        commands: mpsc::Sender<Command>,
        status: watch::Receiver<Status>,
    ) -> Self {
        Self {
            calls: Calls::default(),
            commands,
            status,
            latency: Arc::default(),
            reach: Arc::default(),
            answered_writes: Arc::default(),
        }
    }

    /// The state of the session at this moment.
    pub fn state(&self) -> States {
        self.status.borrow().states
    }

    /// Id and password, by which another process can take the session up. Id 0 before the first
    /// connection.
    pub fn session(&self) -> Credentials {
        self.status.borrow().credentials.clone()
    }

    /// Which server it has, and why others did not answer; keeping it keeps no session.
    pub fn reach(&self) -> Arc<ConnectHistory> {
        self.reach.clone()
    }

    /// Returns the number of this session's calls that may have changed znodes, and that a server has answered.
    pub fn answered_writes(&self) -> u64 {
        self.answered_writes.load(Ordering::Acquire)
    }

    /// The negotiated timeout.
    pub fn session_timeout(&self) -> Duration {
        self.status.borrow().timeout
    }

    /// Waits until the session stands, or has ended (the error), or `limit` has passed
    /// (`ConnectionLoss`).
    pub async fn wait_connected(&self, limit: Duration) -> Result<(), Error> {
        let mut status = self.status.clone();
        let settled = status.wait_for(|s| s.states.is_connected() || s.ended);
        let states = match tokio::time::timeout(limit, settled).await {
            Ok(Ok(status)) => status.states,
            Ok(Err(_)) => States::Closed,
            Err(_) => States::Connecting,
        };
        let code = match states {
            States::Connected | States::ConnectedReadOnly => return Ok(()),
            States::Connecting => ErrorCode::ConnectionLoss,
            States::Closed => ErrorCode::SessionExpired,
            States::AuthFailed => ErrorCode::AuthFailed,
        };
        Err(Error::Keeper { code, path: None })
    }

    /// Ends the session at the server and waits until that is done, or until no server could be reached.
    pub async fn close(&self) {
        let _ = self.commands.send(Command::Close).await;
        let mut status = self.status.clone();
        let _ = status.wait_for(|s| s.ended).await;
    }

    /// Authenticates this and all later connections. A refusal ends the session with
    /// `AuthFailed`.
    pub async fn add_auth(&self, scheme: &str, auth: Option<&[u8]>) {
        let scheme = scheme.to_owned();
        let auth = auth.map(<[u8]>::to_vec);
        let _ = self.commands.send(Command::AddAuth { scheme, auth }).await;
    }

    /// Makes calls without this handle's methods, e.g. many at once.
    pub fn calls(&self) -> &Calls {
        &self.calls
    }

    /// Sends a call and waits for its answer. Calls are carried out in the order in which they
    /// were first polled.
    pub async fn run<T>(&self, call: Call<T>) -> Result<T, Error> {
        let begun = Instant::now();
        let is_write = matches!(
            call.request.op,
            OpCode::Create | OpCode::Create2 | OpCode::SetData | OpCode::Delete | OpCode::Multi
        );
        let (sender, answer) = oneshot::channel();
        let command = Command::Call { request: call.request, answer: sender };
        let answer = match self.commands.send(command).await {
            Ok(()) => answer.await.unwrap_or(Err(ErrorCode::SessionExpired)),
            Err(_) => Err(match self.state() {
                States::AuthFailed => ErrorCode::AuthFailed,
                _ => ErrorCode::SessionExpired,
            }),
        };

        if is_write && answer.is_ok() {
            self.answered_writes.fetch_add(1, Ordering::AcqRel);
        }
        self.latency.record(begun.elapsed());
        call.reader.read(&self.calls.chroot, answer)
    }
}

/// The operations: see [`Calls`] for what each does.
impl ZkClient {
    pub async fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[OwnedAcl],
        mode: CreateMode,
    ) -> Result<String, Error> {
        self.run(self.calls.create(path, data, acl, mode, 0)?).await
    }

    /// `ttl` counts for the modes with a TTL.
    pub async fn create_with_ttl(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[OwnedAcl],
        mode: CreateMode,
        ttl: Duration,
    ) -> Result<String, Error> {
        let ttl = i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX);
        self.run(self.calls.create(path, data, acl, mode, ttl)?).await
    }

    /// As [`Self::create`], with the Stat of the new znode.
    pub async fn create2(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[OwnedAcl],
        mode: CreateMode,
    ) -> Result<(String, Stat), Error> {
        self.run(self.calls.create2(path, data, acl, mode, 0)?).await
    }

    pub async fn delete(&self, path: &str, version: i32) -> Result<(), Error> {
        self.run(self.calls.delete(path, version)?).await
    }

    /// `None` when there is no such znode; the watch is set in either case.
    pub async fn exists(&self, path: &str, watch: bool) -> Result<Option<Stat>, Error> {
        match self.run(self.calls.exists(path, watch)?).await {
            Ok(stat) => Ok(Some(stat)),
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub async fn get_data(&self, path: &str, watch: bool) -> Result<(Option<Bytes>, Stat), Error> {
        self.run(self.calls.get_data(path, watch)?).await
    }

    pub async fn get_config(&self, watch: bool) -> Result<(Option<Bytes>, Stat), Error> {
        self.run(self.calls.get_config(watch)).await
    }

    pub async fn set_data(
        &self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
    ) -> Result<Stat, Error> {
        self.run(self.calls.set_data(path, data, version)?).await
    }

    pub async fn get_acl(&self, path: &str) -> Result<(Vec<OwnedAcl>, Stat), Error> {
        self.run(self.calls.get_acl(path)?).await
    }

    pub async fn set_acl(&self, path: &str, acl: &[OwnedAcl], version: i32) -> Result<Stat, Error> {
        self.run(self.calls.set_acl(path, acl, version)?).await
    }

    pub async fn get_children(
        &self,
        path: &str,
        watch: bool,
    ) -> Result<(Vec<String>, Stat), Error> {
        self.run(self.calls.get_children(path, watch)?).await
    }

    pub async fn get_all_children_number(&self, path: &str) -> Result<i32, Error> {
        self.run(self.calls.get_all_children_number(path)?).await
    }

    pub async fn get_ephemerals(&self, prefix: &str) -> Result<Vec<String>, Error> {
        self.run(self.calls.get_ephemerals(prefix)?).await
    }

    pub async fn sync(&self, path: &str) -> Result<(), Error> {
        self.run(self.calls.sync(path)?).await
    }

    pub async fn add_watch(&self, path: &str, recursive: bool) -> Result<(), Error> {
        self.run(self.calls.add_watch(path, recursive)?).await
    }

    pub async fn remove_watches(
        &self,
        path: &str,
        kind: WatcherType,
        local: bool,
    ) -> Result<(), Error> {
        self.run(self.calls.remove_watches(path, kind, local)?).await
    }

    pub async fn who_am_i(&self) -> Result<Vec<(String, String)>, Error> {
        self.run(self.calls.who_am_i()).await
    }

    pub async fn reconfig(
        &self,
        joining: Option<&str>,
        leaving: Option<&str>,
        members: Option<&str>,
        from_config: i64,
    ) -> Result<(Option<Bytes>, Stat), Error> {
        let call = self.calls.reconfig(joining, leaving, members, from_config);
        self.run(call).await
    }

    /// All of `ops` or none ([`Error::Multi`] names the one that stopped it). Operations that read
    /// are each for itself, with their errors among the results.
    pub async fn multi(&self, ops: &[Op]) -> Result<Vec<OpResult>, Error> {
        if ops.is_empty() {
            return Ok(Vec::new());
        }
        let results = self.run(self.calls.multi(ops)?).await?;
        if ops[0].is_read() {
            return Ok(results);
        }
        match multi::first_error(&results) {
            Some((index, code)) => Err(Error::Multi { code, index }),
            None => Ok(results),
        }
    }
}

pub(super) fn random_seed() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Spreads clients over the servers.
pub(super) fn shuffle<T>(items: &mut [T], seed: u64) {
    let mut random = seed | 1;
    for last in (1..items.len()).rev() {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        items.swap(last, (random % (last as u64 + 1)) as usize);
    }
}
