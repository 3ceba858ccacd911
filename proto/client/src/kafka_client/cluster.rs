//! A cluster as its clients see it: bootstrap addresses, brokers by id, leaders, coordinators. Meant for tools, which report
//! long waits to their users.

use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::time::Duration;

use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
};
use proto::kafka::{ErrorCode, Refusal, Str, listener};
use proto_runtime::net::resolver;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::connection::{CallError, Connection, Options};
use super::failover::Failover;
use super::reports::{REPORT_AFTER, WaitReporter};

/// Connections to the brokers of one cluster, opened as they are needed. A clone begins with those that stand.
#[derive(Debug, Clone)]
pub struct Cluster {
    bootstrap: Vec<(String, u16)>,
    options: Options,
    /// by broker id; -1 is the bootstrap connection
    connections: HashMap<i32, Connection>,
    brokers: Vec<MetadataResponseBroker>,
    controller_id: i32,
    /// addresses that have given no metadata, and are therefore tried last
    passed_over: usize,
    pub(super) retry_timeout: Duration,
    /// `allow.auto.create.topics`
    may_create_topics: bool,
}

const BOOTSTRAP: i32 = -1;
/// Java's `default.api.timeout.ms`.
const DEFAULT_RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Java: `FindCoordinatorRequest.CoordinatorType`.
const OF_GROUP: i8 = 0;
const OF_TRANSACTIONS: i8 = 1;

/// Why an address list can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Invalid url in bootstrap.servers: {0}: write host:port, such as localhost:9092")]
pub struct AddressError(pub String);

/// Reads `host:port,host:port`; `[v6]:port` too, and a scheme in front as in `listeners`.
pub fn parse_addresses(list: &str) -> Result<Vec<(String, u16)>, AddressError> {
    let mut addresses = Vec::new();
    for item in list.split(',').map(str::trim).filter(|s| !s.is_empty()) {
        let parsed = listener::address_of(item).rsplit_once(':').and_then(|(host, port)| {
            // to Java no name is the name of the loopback address
            let host = match host.trim_start_matches('[').trim_end_matches(']') {
                "" => "localhost",
                host => host,
            };
            Some((host.to_owned(), port.parse().ok()?))
        });
        addresses.push(parsed.ok_or_else(|| AddressError(item.to_owned()))?);
    }

    if addresses.is_empty() {
        return Err(AddressError(list.to_owned()));
    }
    Ok(addresses)
}

/// Time after which the next address is tried while one is still silent.
const HEAD_START: Duration = Duration::from_secs(1);

/// The first that answers, tried in their order.
async fn first_of(
    mut addresses: VecDeque<(String, u16)>,
    options: &Options,
) -> Result<Connection, CallError> {
    let mut tries = JoinSet::new();
    let mut last = None;
    loop {
        if let Some((host, port)) = addresses.pop_front() {
            let options = options.clone();
            tries.spawn(async move { Connection::connect(&host, port, options).await });
        }

        let tried = if addresses.is_empty() {
            tries.join_next().await
        } else {
            match timeout(HEAD_START, tries.join_next()).await {
                Ok(tried) => tried,
                Err(_) => continue,
            }
        };

        match tried {
            Some(Ok(Ok(connection))) => return Ok(connection),
            Some(Ok(Err(error))) => last = Some(error),
            // one that panicked
            Some(Err(_)) => {}
            None => {
                let none = || CallError::Closed("no bootstrap address".to_owned());
                return Err(last.unwrap_or_else(none));
            }
        }
    }
}

/// Whether a topic may still come for which metadata has this error. Java's clients try on with all but two, whether the error
/// is called retriable or not (`Metadata.handleMetadataResponse`).
pub fn may_come(error: ErrorCode) -> bool {
    !matches!(error, ErrorCode::INVALID_TOPIC_EXCEPTION | ErrorCode::TOPIC_AUTHORIZATION_FAILED)
}

fn port_of(number: i32) -> u16 {
    u16::try_from(number).unwrap_or(0)
}

impl Cluster {
    pub fn new(bootstrap: Vec<(String, u16)>, options: Options) -> Self {
        Self {
            bootstrap,
            options: Options { reporter: WaitReporter::for_user(), ..options },
            connections: HashMap::new(),
            brokers: Vec::new(),
            controller_id: -1,
            passed_over: 0,
            retry_timeout: DEFAULT_RETRY_TIMEOUT,
            may_create_topics: true,
        }
    }

    /// Sets the time for which an admin request about groups or offsets is retried.
    pub fn with_retry_timeout(self, retry_timeout: Duration) -> Self {
        Self { retry_timeout, ..self }
    }

    /// Sets whether [`Self::fetch_metadata_or_create`] lets a broker create topics.
    pub fn with_topic_creation(self, may_create_topics: bool) -> Self {
        Self { may_create_topics, ..self }
    }

    /// Any broker: the first that answers of the bootstrap addresses, and of those that are known by now.
    pub async fn connect_any(&mut self) -> Result<Connection, CallError> {
        if let Some(open) = self.connections.get(&BOOTSTRAP).filter(|c| !c.is_closed()) {
            return Ok(open.clone());
        }

        let mut addresses: VecDeque<_> = self.bootstrap.iter().cloned().collect();
        for broker in &self.brokers {
            let address = (broker.host.to_string(), port_of(broker.port));
            if !addresses.contains(&address) {
                addresses.push_back(address);
            }
        }

        addresses.rotate_left(self.passed_over.checked_rem(addresses.len()).unwrap_or(0));
        let connection = first_of(addresses, &self.options).await?;
        self.cache_connection(BOOTSTRAP, &connection);
        Ok(connection)
    }

    /// An error where no bootstrap address has a name that is known: waiting would not help
    /// (Java: `ClientUtils.parseAndValidateAddresses`).
    pub async fn check_bootstrap_names(&self) -> Result<(), CallError> {
        let waiting = || "the name service has not answered yet".to_owned();
        let reporter = &self.options.reporter;
        reporter.wait(waiting, self.try_resolve()).await
    }

    async fn try_resolve(&self) -> Result<(), CallError> {
        let mut names = Vec::new();
        for (host, port) in &self.bootstrap {
            if resolver::look_up(host, *port).await.is_ok() {
                return Ok(());
            }
            names.push(format!("{host}:{port}"));
        }
        Err(CallError::Unresolvable(names.join(",")))
    }

    /// Fails where trying on would not help: no name is known, or it is ZooKeeper that answers.
    pub async fn check(&mut self) -> Result<(), CallError> {
        self.check_bootstrap_names().await?;
        match timeout(REPORT_AFTER + HEAD_START, self.connect_any()).await {
            Ok(Err(error)) if error.is_final() => Err(error),
            _ => Ok(()),
        }
    }

    /// Any broker, trying on until `limit` ends (Java: `default.api.timeout.ms` of admin clients).
    pub async fn connect_any_within(&mut self, limit: Duration) -> Result<Connection, CallError> {
        self.check_bootstrap_names().await?;
        let mut last = None;
        let tries = async {
            let mut pause = Duration::from_millis(50);
            loop {
                match self.connect_any().await {
                    Ok(connection) => return Ok(connection),
                    Err(error) if error.is_final() => return Err(error),
                    Err(error) if last.is_none() => {
                        let ms = limit.as_millis();
                        match &error {
                            // over a quota of connections, for instance
                            CallError::Closed(address) => tracing::warn!(
                                "{address} closes new connections{}; trying again for {ms} ms",
                                self.options.security.mismatch_hint()
                            ),
                            error => tracing::warn!("{error}; retrying for {ms} ms"),
                        }
                        last = Some(error);
                    }
                    Err(error) => last = Some(error),
                }

                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(Duration::from_secs(1));
            }
        };
        match timeout(limit, tries).await {
            Ok(found) => found,
            Err(_) => Err(CallError::NoBroker { after: limit, last: last.map(Box::new) }),
        }
    }

    pub fn reporter(&self) -> &WaitReporter {
        &self.options.reporter
    }

    /// The brokers of the last [`Self::fetch_metadata`].
    pub fn brokers(&self) -> &[MetadataResponseBroker] {
        &self.brokers
    }

    /// Returns the id of a connection's broker in the last metadata, or -1.
    pub fn broker_id_of(&self, connection: &Connection) -> i32 {
        let mut brokers = self.brokers.iter();
        let found = brokers.find(|b| format!("{}:{}", b.host, b.port) == connection.address());
        found.map_or(-1, |broker| broker.node_id)
    }

    /// The broker with this id, at the address in the last metadata.
    pub async fn connect_broker(&mut self, id: i32) -> Result<Connection, CallError> {
        let connection = self.retry_connect(|| self.start_connect(id)).await?;
        self.cache_connection(id, &connection);
        Ok(connection)
    }

    /// Connects again while the broker hangs up, for as long as a request may take: a quota of connections
    /// (`connection_creation_rate`) has it do so with those that are too many.
    async fn retry_connect<F>(&self, connect: impl Fn() -> F) -> Result<Connection, CallError>
    where
        F: Future<Output = Result<Connection, CallError>>,
    {
        let first = connect().await;
        let Err(CallError::Closed(address)) = &first else {
            return first;
        };

        let hint = self.options.security.mismatch_hint();
        let waiting = || format!("{address} closes new connections{hint}, as over a quota of them");

        // on the heap: what a tool awaits is as large as all of this
        let tries = Box::pin(async {
            let mut left = self.options.request_timeout;
            let mut pause = Duration::from_millis(50);
            while pause <= left {
                tokio::time::sleep(pause).await;
                left -= pause;
                pause = (pause * 2).min(Duration::from_secs(1));
                match connect().await {
                    Err(CallError::Closed(_)) => {}
                    tried => return Some(tried),
                }
            }
            None
        });
        let tried = self.options.reporter.wait(waiting, tries).await;
        tried.unwrap_or(first)
    }

    /// Starts a connection for callers that do other work meanwhile, and pass it to [`Self::cache_connection`] then.
    pub fn start_connect(
        &self,
        id: i32,
    ) -> impl Future<Output = Result<Connection, CallError>> + Send + use<> {
        let node = self.brokers.iter().find(|b| b.node_id == id);
        let address = node.map(|b| (b.host.clone(), b.port));
        let reached = address.map(|(host, port)| self.start_connect_at(id, &host, port));
        let running = self.brokers.iter().map(|b| b.node_id.to_string());
        let unknown =
            CallError::NoSuchBroker { broker: id, running: running.collect::<Vec<_>>().join(", ") };
        async move {
            match reached {
                Some(reached) => reached.await,
                None => Err(unknown),
            }
        }
    }

    /// Whether this broker has hung up since it was last asked for.
    pub fn has_lost(&self, id: i32) -> bool {
        self.connections.get(&id).is_some_and(Connection::is_closed)
    }

    pub fn cache_connection(&mut self, id: i32, connection: &Connection) {
        self.connections.insert(id, connection.clone());
    }

    fn start_connect_at(
        &self,
        id: i32,
        host: &str,
        port: i32,
    ) -> impl Future<Output = Result<Connection, CallError>> + Send + use<> {
        let open = self.connections.get(&id).filter(|c| !c.is_closed());
        let open = open.cloned();
        let options = self.options.clone();
        let host = host.to_owned();
        let port = port_of(port);

        // a broker that is alone has just sent its address itself
        let is_one_of_many = self.brokers.len() > 1;

        // an error about the address that the user typed need not name its broker
        let was_typed = self.bootstrap.iter().any(|(h, p)| *h == host && *p == port);
        async move {
            if let Some(open) = open {
                return Ok(open);
            }

            let connected = Connection::connect(&host, port, options).await;
            connected.map_err(|error| match error {
                error if error.is_refused() && is_one_of_many => {
                    CallError::Down { broker: id, address: format!("{host}:{port}") }
                }
                CallError::Connect { address, error } if !was_typed => {
                    CallError::Advertised { broker: id, address, error }
                }
                other => other,
            })
        }
    }

    /// The controller, for requests that change topics.
    pub async fn connect_controller(&mut self) -> Result<Connection, CallError> {
        if self.brokers.is_empty() {
            self.fetch_metadata(Some(&[])).await?;
        }

        let mut failover = Failover::default();
        while self.controller_id >= 0 {
            match self.connect_broker(self.controller_id).await {
                Err(error) => failover.wait(self, error).await?,
                connected => return connected,
            }
        }
        self.connect_any().await
    }

    /// Asks for the given topics, or for all. Does not create them. While brokers do not know their cluster, it asks one
    /// after another for as long as a request may take.
    pub async fn fetch_metadata(
        &mut self,
        topics: Option<&[&str]>,
    ) -> Result<MetadataResponse, CallError> {
        let mut waited = Duration::ZERO;
        let mut pause = Duration::from_millis(50);
        loop {
            match self.ask_metadata(topics, false).await {
                Err(error @ CallError::UnknownCluster(_))
                    if waited < self.options.request_timeout =>
                {
                    if waited < REPORT_AFTER && waited + pause >= REPORT_AFTER {
                        tracing::warn!("{error}; retrying");
                    }
                }
                answer => return answer,
            }

            tokio::time::sleep(pause).await;
            waited += pause;
            pause = (pause * 2).min(Duration::from_secs(1));
        }
    }

    /// Asks once for the given topics. A broker with `auto.create.topics.enable` makes what is missing.
    pub async fn fetch_metadata_or_create(
        &mut self,
        topics: &[&str],
    ) -> Result<MetadataResponse, CallError> {
        self.ask_metadata(Some(topics), self.may_create_topics).await
    }

    async fn ask_metadata(
        &mut self,
        topics: Option<&[&str]>,
        create: bool,
    ) -> Result<MetadataResponse, CallError> {
        let connection = self.connect_any().await?;
        let version = connection.version_of::<MetadataRequest>()?;
        let named = |names: &[&str]| {
            let topic = |name: &&str| MetadataRequestTopic {
                name: Some(Str::from(*name)),
                ..MetadataRequestTopic::default()
            };
            names.iter().map(topic).collect::<Vec<_>>()
        };

        let request = MetadataRequest {
            // In version 0 all topics are an empty list.
            topics: match topics {
                None if version == 0 => Some(Vec::new()),
                other => other.map(named),
            },
            allow_auto_topic_creation: create || version < 4,
            ..MetadataRequest::default()
        };

        let answer = match connection.call_with_version(version, &request).await {
            // Apache's broker answers like this until a controller has reached it, and denies all topics.
            Ok(response) if response.brokers.is_empty() && response.controller_id < 0 => {
                Err(CallError::UnknownCluster(connection.address().to_string()))
            }
            answer => answer,
        };

        let response = answer.inspect_err(|_| self.pass_over_bootstrap())?;
        self.brokers.clone_from(&response.brokers);
        self.controller_id = response.controller_id;
        Ok(response)
    }

    /// Sends the next request for metadata to a broker that answers by then, because the present one may hang.
    pub(super) fn pass_over_bootstrap(&mut self) {
        self.connections.remove(&BOOTSTRAP);
        self.passed_over = self.passed_over.wrapping_add(1);
    }

    /// Returns the text of an error, with the likely reason if a broker has closed a new connection.
    pub fn explain_failed_call(&self, error: &CallError) -> String {
        match error {
            CallError::Closed(_) => format!("{error}{}", self.options.security.mismatch_hint()),
            _ => error.to_string(),
        }
    }

    /// Has users read why metadata has no partitions of a topic.
    pub fn explain_missing_topic(&self, topic: &str, error: ErrorCode) -> String {
        let cause = match (error, self.brokers.len()) {
            (ErrorCode::INVALID_REPLICATION_FACTOR, running) => format!(
                ": topic {topic} does not exist, and can't be made with as many replicas as default.replication.factor \
                 says while {running} broker(s) run"
            ),
            _ => String::new(),
        };
        format!("Error while fetching metadata : {{{topic}={error}}}{cause}")
    }

    /// The coordinator of a group, asked for again while it is being found; the error code and
    /// message of the last answer when `timeout` ends.
    pub async fn find_coordinator(
        &mut self,
        group: &str,
        timeout: Duration,
    ) -> Result<Result<Connection, Refusal>, CallError> {
        self.wait_for_coordinator(OF_GROUP, group, timeout).await
    }

    /// Finds the coordinator of a transactional id.
    pub async fn find_txn_coordinator(
        &mut self,
        id: &str,
        timeout: Duration,
    ) -> Result<Result<Connection, Refusal>, CallError> {
        self.wait_for_coordinator(OF_TRANSACTIONS, id, timeout).await
    }

    async fn wait_for_coordinator(
        &mut self,
        key_type: i8,
        key: &str,
        timeout: Duration,
    ) -> Result<Result<Connection, Refusal>, CallError> {
        let step = Duration::from_millis(100);
        let mut waited = Duration::ZERO;
        loop {
            let refusal = match self.look_up_coordinator(key_type, key).await? {
                Ok((id, host, port)) => {
                    let connection =
                        self.retry_connect(|| self.start_connect_at(id, &host, port)).await?;
                    self.cache_connection(id, &connection);
                    return Ok(Ok(connection));
                }
                Err(refusal) if refusal.code.is_retriable() && waited < timeout => refusal,
                Err(refusal) => return Ok(Err(refusal)),
            };

            tokio::time::sleep(step).await;
            waited += step;
            if waited == REPORT_AFTER {
                let why = refusal.reason().map_or_else(|| refusal.code.to_string(), Str::to_string);
                let kind = if key_type == OF_GROUP { "group" } else { "transactional id" };
                tracing::warn!("{kind} {key} has no coordinator yet: {why}");
            }
        }
    }

    /// Asks another broker if the first one is silent, because a member's heartbeat waits for the answer.
    async fn look_up_coordinator(
        &mut self,
        key_type: i8,
        key: &str,
    ) -> Result<Result<(i32, Str, i32), Refusal>, CallError> {
        if self.brokers.is_empty() {
            Box::pin(self.fetch_metadata(Some(&[]))).await?;
        }

        if self.brokers.len() > 1 {
            match timeout(HEAD_START, self.ask_coordinator(key_type, key)).await {
                Ok(answer) => return answer,
                Err(_) => self.pass_over_bootstrap(),
            }
        }
        self.ask_coordinator(key_type, key).await
    }

    async fn ask_coordinator(
        &mut self,
        key_type: i8,
        key: &str,
    ) -> Result<Result<(i32, Str, i32), Refusal>, CallError> {
        let connection = self.connect_any().await?;
        let version = connection.version_of::<FindCoordinatorRequest>()?;
        let mut request = FindCoordinatorRequest { key_type, ..FindCoordinatorRequest::default() };
        if version >= 4 {
            request.coordinator_keys = vec![key.into()];
        } else {
            request.key = key.into();
        }

        let r = connection.call_with_version(version, &request).await?;
        Ok(match r.coordinators.into_iter().next() {
            Some(c) => c.error_code.check(c.error_message).map(|()| (c.node_id, c.host, c.port)),
            None => r.error_code.check(r.error_message).map(|()| (r.node_id, r.host, r.port)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_address_lists() {
        let read = |s| parse_addresses(s).map_err(|e| e.0);
        assert_eq!(
            read(" a:1, [::1]:2,PLAINTEXT://c:3,"),
            Ok(vec![("a".into(), 1), ("::1".into(), 2), ("c".into(), 3)])
        );
        assert_eq!(read(":9092"), Ok(vec![("localhost".into(), 9092)]));
        assert_eq!(read("a"), Err("a".into()));
        assert_eq!(read("a:x"), Err("a:x".into()));
        assert_eq!(read(""), Err(String::new()));
    }
}
