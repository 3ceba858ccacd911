//! The part of the tools' client that reaches brokers (Java: `NetworkClient`). It owns the connections, and chooses the broker
//! for a [`Target`]. `leaders` has the metadata of topics, and `retry` decides what is repeated.

mod addresses;
mod leaders;
mod retry;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use proto::kafka::Str;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
};
use proto_runtime::net::resolver;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::time::{sleep, timeout};

pub use self::addresses::{AddressError, parse_addresses};
use self::addresses::{HEAD_START, connect_name, first_of};
pub(super) use self::leaders::{Leader, Leaders, is_passing};
pub use self::retry::{Backoff, Retry};
use super::connection::{CallError, Connection, Options};
use super::reports::{REPORT_AFTER, WaitReporter};

/// Java's `default.api.timeout.ms`.
const DEFAULT_RETRY_TIMEOUT: Duration = Duration::from_mins(1);

/// Java: `FindCoordinatorRequest.CoordinatorType`.
const OF_GROUP: i8 = 0;
const OF_TRANSACTIONS: i8 = 1;

/// The broker that a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<'a> {
    Any,
    Broker(i32),
    Controller,
    /// the coordinator of a group
    Group(&'a str),
    /// the coordinator of a transactional id
    Transaction(&'a str),
}

/// The purpose of a connection. A broker answers in order, so metadata, fetches and joins must not share one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Slot {
    Any,
    Broker(i32),
    Coordinator(i32),
}

#[derive(Debug, Default)]
struct State {
    connections: HashMap<Slot, Connection>,
    brokers: Vec<MetadataResponseBroker>,
    controller_id: i32,
    /// the number of addresses that have given no metadata, and are therefore tried last
    passed_over: usize,
    /// the last transactional id, whose producer would otherwise ask for it twice in each transaction
    txn_coordinator: Option<(Str, Connection)>,
}

/// A handle of the connections to one cluster, which open as they are needed. Clones share them.
#[derive(Debug, Clone)]
pub struct Cluster {
    bootstrap: Arc<[(String, u16)]>,
    options: Arc<Options>,
    state: Arc<Mutex<State>>,
    pub(super) retry_timeout: Duration,
    pub(super) backoff: Backoff,
    may_create_topics: bool,
}

impl Cluster {
    pub fn new(bootstrap: Vec<(String, u16)>, options: Options) -> Self {
        Self {
            bootstrap: bootstrap.into(),
            options: Arc::new(Options { reporter: WaitReporter::for_user(), ..options }),
            state: Arc::default(),
            retry_timeout: DEFAULT_RETRY_TIMEOUT,
            backoff: Backoff::default(),
            may_create_topics: false,
        }
    }

    /// Returns a handle that repeats requests for this time.
    pub fn with_retry_timeout(&self, retry_timeout: Duration) -> Self {
        Self { retry_timeout, ..self.clone() }
    }

    /// Returns a handle that repeats no request, for a caller that has a loop of its own.
    pub fn without_retries(&self) -> Self {
        self.with_retry_timeout(Duration::ZERO)
    }

    pub fn with_backoff(self, backoff: Backoff) -> Self {
        Self { backoff, ..self }
    }

    /// Sets whether a producer or a consumer lets a broker create its topics (`allow.auto.create.topics`).
    pub fn with_topic_creation(self, may_create_topics: bool) -> Self {
        Self { may_create_topics, ..self }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn reporter(&self) -> &WaitReporter {
        &self.options.reporter
    }

    /// Tells the user of a problem, at most once a minute.
    pub(super) fn warn(&self, line: impl ToString) {
        self.reporter().warn(&line.to_string(), "");
    }

    /// The brokers of the last metadata.
    pub fn brokers(&self) -> Vec<MetadataResponseBroker> {
        self.lock().brokers.clone()
    }

    /// Returns the id of a connection's broker in the last metadata, or -1.
    pub fn broker_id_of(&self, connection: &Connection) -> i32 {
        let mut brokers = self.brokers().into_iter();
        let found = brokers.find(|b| format!("{}:{}", b.host, b.port) == connection.address());
        found.map_or(-1, |broker| broker.node_id)
    }

    /// Fails if no bootstrap address has a known name (Java: `ClientUtils.parseAndValidateAddresses`).
    async fn check_bootstrap_names(&self) -> Result<(), CallError> {
        let waiting = || "the name service has not answered yet".to_owned();
        let mut names = Vec::new();
        for (host, port) in self.bootstrap.iter() {
            if self.reporter().wait(waiting, resolver::look_up(host, *port)).await.is_ok() {
                return Ok(());
            }
            names.push(format!("{host}:{port}"));
        }
        Err(CallError::Unresolvable(names.join(",")))
    }

    /// Fails where trying on would not help: no name is known, or it is ZooKeeper that answers.
    pub async fn check(&self) -> Result<(), CallError> {
        self.check_bootstrap_names().await?;
        match timeout(REPORT_AFTER + HEAD_START, self.open_any()).await {
            Ok(Err(error)) if error.is_final() => Err(error),
            _ => Ok(()),
        }
    }

    /// Makes one attempt to reach a target, by the last metadata.
    async fn open(&self, target: Target<'_>) -> Result<Connection, CallError> {
        let controller_id = self.lock().controller_id;
        match target {
            Target::Broker(id) => self.open_broker(id).await,
            Target::Controller if controller_id >= 0 => self.open_broker(controller_id).await,
            Target::Controller | Target::Any => self.open_any().await,
            // A member asks each time, so that it leaves a hung coordinator as soon as there is a new one.
            Target::Group(group) => self.open_coordinator(OF_GROUP, group).await,
            Target::Transaction(id) => {
                let known = self.lock().txn_coordinator.clone();
                if let Some((_, open)) = known.filter(|(key, open)| *key == id && !open.is_closed())
                {
                    return Ok(open);
                }
                let connection = self.open_coordinator(OF_TRANSACTIONS, id).await?;
                self.lock().txn_coordinator = Some((id.into(), connection.clone()));
                Ok(connection)
            }
        }
    }

    fn find_open(&self, slot: Slot) -> Option<Connection> {
        self.lock().connections.get(&slot).filter(|open| !open.is_closed()).cloned()
    }

    /// Returns the slot's connection. If two tasks have connected at once, both use the first one.
    fn keep(&self, slot: Slot, new: Connection) -> Connection {
        let connection = self.find_open(slot).unwrap_or(new);
        self.lock().connections.insert(slot, connection.clone());
        connection
    }

    /// Returns the bootstrap addresses and those of the known brokers, in the order in which to try them.
    fn addresses(&self) -> Vec<(String, u16)> {
        let state = self.lock();
        let mut addresses = self.bootstrap.to_vec();
        let known = state.brokers.iter().map(|broker| to_address(&broker.host, broker.port));
        addresses.extend(known.filter(|address| !self.bootstrap.contains(address)));

        let skipped = state.passed_over.checked_rem(addresses.len()).unwrap_or(0);
        addresses.rotate_left(skipped);
        addresses
    }

    async fn open_any(&self) -> Result<Connection, CallError> {
        if let Some(open) = self.find_open(Slot::Any) {
            return Ok(open);
        }

        let connect = |(host, port)| connect_name(host, port, (*self.options).clone());
        let attempts = self.addresses().into_iter().map(connect).collect();
        Ok(self.keep(Slot::Any, first_of(attempts).await?))
    }

    /// Lets another broker answer the next request for [`Target::Any`].
    fn pass_over(&self) {
        let mut state = self.lock();
        state.connections.remove(&Slot::Any);
        state.passed_over = state.passed_over.wrapping_add(1);
    }

    /// Gives up the connections to coordinators, so that no request waits behind an abandoned one.
    pub(super) fn drop_coordinators(&self) {
        self.lock().connections.retain(|slot, _| !matches!(slot, Slot::Coordinator(_)));
    }

    pub(super) async fn open_broker(&self, id: i32) -> Result<Connection, CallError> {
        let brokers = self.brokers();
        let Some(broker) = brokers.iter().find(|broker| broker.node_id == id) else {
            let running: Vec<_> = brokers.iter().map(|broker| broker.node_id.to_string()).collect();
            return Err(CallError::NoSuchBroker { broker: id, running: running.join(", ") });
        };
        self.open_at(Slot::Broker(id), id, to_address(&broker.host, broker.port)).await
    }

    async fn open_at(
        &self,
        slot: Slot,
        broker: i32,
        address: (String, u16),
    ) -> Result<Connection, CallError> {
        if let Some(open) = self.find_open(slot) {
            return Ok(open);
        }

        // A broker that is alone has just sent its address itself.
        let is_one_of_many = self.lock().brokers.len() > 1;
        // An error about the address that the user typed need not name its broker.
        let was_typed = self.bootstrap.contains(&address);

        let (host, port) = address;
        match connect_name(host.clone(), port, (*self.options).clone()).await {
            Ok(connection) => Ok(self.keep(slot, connection)),
            Err(error) if error.is_refused() && is_one_of_many => {
                Err(CallError::Down { broker, address: format!("{host}:{port}") })
            }
            Err(CallError::Connect { address, error }) if !was_typed => {
                Err(CallError::Advertised { broker, address, error })
            }
            Err(error) => Err(error),
        }
    }

    async fn open_coordinator(&self, key_type: i8, key: &str) -> Result<Connection, CallError> {
        let ask = |broker: Connection| async move {
            let mut request = FindCoordinatorRequest { key_type, ..Default::default() };
            if broker.version_of::<FindCoordinatorRequest>()? >= 4 {
                request.coordinator_keys = vec![key.into()];
            } else {
                request.key = key.into();
            }
            broker.call(&request).await
        };

        let mut r = self.ask_any(self.open_any().await?, ask).await?;
        let found = match r.coordinators.pop() {
            Some(c) => c.error_code.check(c.error_message).map(|()| (c.node_id, c.host, c.port)),
            None => r.error_code.check(r.error_message).map(|()| (r.node_id, r.host, r.port)),
        };
        let (id, host, port) = found.map_err(|refusal| {
            let kind = if key_type == OF_GROUP { "group" } else { "transactional id" };
            CallError::NoCoordinator { of: format!("{kind} {key}"), refusal }
        })?;
        self.open_at(Slot::Coordinator(id), id, to_address(&host, port)).await
    }

    /// Asks `first` a question that changes nothing. While it is silent, another broker is asked too.
    async fn ask_any<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        first: Connection,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, CallError> {
        let ask_another = Box::pin(async {
            sleep(HEAD_START).await;
            self.pass_over();
            ask(self.open_any().await?).await
        });
        let has_others = self.bootstrap.len().max(self.lock().brokers.len()) > 1;
        tokio::select! {
            answer = ask(first) => answer.inspect_err(|_| self.pass_over()),
            Ok(answer) = ask_another, if has_others => Ok(answer),
        }
    }

    /// Asks for the given topics, or for all. Does not create them.
    pub async fn fetch_metadata(
        &self,
        topics: Option<&[&str]>,
    ) -> Result<MetadataResponse, CallError> {
        let topics: Option<Vec<Str>> =
            topics.map(|all| all.iter().copied().map(Str::from).collect());
        let mut retry = Retry::new(self);
        loop {
            let broker = retry.connect(Target::Any).await?;
            match Box::pin(self.ask_metadata(broker, topics.as_deref(), false)).await {
                Ok((_, metadata)) => return Ok(metadata),
                Err(error) => retry.after_lost_request(error).await?,
            }
        }
    }

    /// Makes one attempt. Returns the version of the answer too.
    async fn ask_metadata(
        &self,
        broker: Connection,
        topics: Option<&[Str]>,
        may_create: bool,
    ) -> Result<(i16, MetadataResponse), CallError> {
        let answer =
            self.ask_any(broker, |broker| call_metadata(broker, topics, may_create)).await?;
        let mut state = self.lock();
        state.brokers.clone_from(&answer.1.brokers);
        state.controller_id = answer.1.controller_id;
        Ok(answer)
    }

    /// Returns the text of an error, with the likely reason if a broker has closed a new connection.
    pub fn explain_failed_call(&self, error: &CallError) -> String {
        match error {
            CallError::Closed(_) if self.lock().brokers.is_empty() => {
                format!("{error}{}", self.options.security.mismatch_hint())
            }
            _ => error.to_string(),
        }
    }
}

impl Connection {
    /// Asks this broker once for all topics that it knows.
    pub async fn fetch_own_metadata(&self) -> Result<MetadataResponse, CallError> {
        Ok(call_metadata(self.clone(), None, false).await?.1)
    }
}

fn to_address(host: &str, port: i32) -> (String, u16) {
    (host.to_owned(), u16::try_from(port).unwrap_or(0))
}

async fn call_metadata(
    broker: Connection,
    topics: Option<&[Str]>,
    may_create: bool,
) -> Result<(i16, MetadataResponse), CallError> {
    let version = broker.version_of::<MetadataRequest>()?;
    let topic =
        |name: &Str| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let request = MetadataRequest {
        // In version 0 all topics are an empty list.
        topics: match topics {
            None if version == 0 => Some(Vec::new()),
            other => other.map(|names| names.iter().map(topic).collect()),
        },
        allow_auto_topic_creation: may_create || version < 4,
        ..MetadataRequest::default()
    };

    let response = broker.call_with_version(version, &request).await?;
    // Apache's broker answers like this until a controller has reached it, and denies all topics.
    if response.brokers.is_empty() && response.controller_id < 0 {
        return Err(CallError::UnknownCluster(broker.address().to_owned()));
    }
    Ok((version, response))
}
