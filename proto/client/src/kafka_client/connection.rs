//! One connection to one broker: versions agreed on once, any number of requests in flight,
//! answers in request order (Java: `NetworkClient` for one node).
#![allow(clippy::disallowed_methods, reason = "a driver starts the connection's tasks")]

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use proto::buf::ReadError;
use proto::kafka::frame;
use proto::kafka::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use proto::kafka::messages::list_offsets::ListOffsetsRequest;
use proto::kafka::{
    ApiKey, ErrorCode, FrameOut, Request, Segment, Str, ThrottleTime, VersionRange,
};
use proto_runtime::net::resolver;
use proto_runtime::net::silence::SilenceWatch;
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_security::SharedError;
use proto_security::tls::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::timeout;

pub use super::call_error::CallError;
use super::hold::ThrottleDelay;
use super::identity::{Refusals, broker_id_from_tags, broker_id_to_tags};
use super::login::{Security, Session};
use super::reports::WaitReporter;
use crate::wrong_port::is_zookeeper;

/// Time without an acknowledgement after which a machine that a user waits for counts as gone. The machine of a slow broker
/// still acknowledges.
const GONE_AFTER: Duration = Duration::from_secs(5);

pub(super) const MAX_QUEUED_CALLS: usize = 64;

/// Options of a connection.
#[derive(Debug, Clone)]
pub struct Options {
    /// what the broker's log calls us
    pub client_id: Str,
    /// for name resolution and the TCP handshake together
    pub connect_timeout: Duration,
    /// for one request, from call to answer; a connection that exceeds it is closed, as Java does
    pub request_timeout: Duration,
    /// of a machine; the connection ends after it. Where a user waits, it has a limit always
    pub silence: Option<Duration>,
    /// reports waits to the caller
    pub reporter: WaitReporter,
    /// the largest answer that is read, in bytes
    pub max_frame: usize,
    pub security: Security,
    /// The id that a broker expects of another one. The other one is then asked for its id.
    pub expected_broker: Option<i32>,
    /// The one address of the name to connect to. Without it, all are tried in their order.
    pub address: Option<SocketAddr>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            client_id: Str::EMPTY,
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_mins(1),
            silence: None,
            reporter: WaitReporter::default(),
            max_frame: 200 << 20,
            security: Security::default(),
            expected_broker: None,
            address: None,
        }
    }
}

struct Encoded {
    api: ApiKey,
    correlation_id: i32,
    frame: FrameOut,
}

struct Call {
    request: Encoded,
    /// `None` for a request that has no answer (produce with acks=0)
    answer: Option<oneshot::Sender<Bytes>>,
    /// notifies the caller when the request is written
    written: Option<oneshot::Sender<Bytes>>,
}

/// A handle; clones share the connection, which closes when the last one goes.
#[derive(Debug, Clone)]
pub struct Connection {
    address: Arc<str>,
    calls: mpsc::Sender<Call>,
    next_id: Arc<AtomicI32>,
    versions: Arc<Vec<(i16, VersionRange)>>,
    broker_id: Option<i32>,
    refusals: Arc<Refusals>,
    options: Arc<Options>,
    hold: Arc<ThrottleDelay>,
    was_closed_in_order: Arc<AtomicBool>,
    /// why the other side has refused this one after the TLS handshake
    refusal: Arc<OnceLock<SharedError>>,
    task: AbortHandle,
}

impl Connection {
    /// Connects to `host`:`port`, resolving the name again, and asks for the broker's versions.
    pub async fn connect(host: &str, port: u16, options: Options) -> Result<Self, CallError> {
        let reporter = options.reporter.clone();
        let waiting = || format!("{host}:{port} does not answer yet");
        // on the heap: it is rare, and would make each future large that may connect
        let connecting = Box::pin(Self::try_connect(host, port, options));
        reporter.wait(waiting, connecting).await
    }

    async fn try_connect(host: &str, port: u16, options: Options) -> Result<Self, CallError> {
        let connection = Self::open(host, port, options.clone()).await?;
        let address = match connection.with_versions().await {
            Err(CallError::Closed(address)) => address,
            tried => return tried,
        };
        if options.security.tls.is_some() {
            return Err(connection.refusal_error());
        }
        if is_zookeeper(host, port).await {
            return Err(CallError::ZooKeeper(address));
        }

        // Brokers before 0.10 hang up on a request that they do not know, and answer others.
        let mut connection = Self::open(host, port, options.clone()).await?;
        let known = ListOffsetsRequest { replica_id: -1, ..ListOffsetsRequest::default() };
        connection.exchange(connection.encode(0, &known)?).await?;

        match connection.with_versions().await {
            Err(CallError::Closed(_)) => {
                connection = Self::open(host, port, options).await?;
                connection.versions = Arc::new(versions_of_0_9());
                Ok(connection)
            }
            tried => tried,
        }
    }

    /// A handle with the versions that the broker names.
    async fn with_versions(&self) -> Result<Self, CallError> {
        let answer = self.ask_versions().await?;
        let ranges = answer.api_keys.iter().map(|v| {
            let min = v.min_version;
            let max = v.max_version;
            (v.api_key, VersionRange { min, max })
        });
        let broker_id = broker_id_from_tags(&answer.unknown_tags);
        let connection = Self { versions: Arc::new(ranges.collect()), broker_id, ..self.clone() };
        connection.apply_throttle(answer.throttle_time_ms);
        Ok(connection)
    }

    async fn open(host: &str, port: u16, options: Options) -> Result<Self, CallError> {
        let address: Arc<str> = format!("{host}:{port}").into();
        let failed = |error| CallError::Connect { address: address.to_string(), error };
        let addresses = match options.address {
            Some(address) => vec![address],
            None => resolver::look_up(host, port).await.map_err(failed)?,
        };
        let for_user = options.reporter.has_user().then_some(GONE_AFTER);
        let silence = options.silence.or(for_user);
        let connecting = async {
            let stream = dial(addresses).await?;
            let watch = silence.map(|limit| SilenceWatch::new(&stream, limit));
            let watch = watch.transpose()?;
            let stream = match &options.security.tls {
                Some(tls) => tls.connect(host, stream).await?,
                None => Stream::Plain(stream),
            };
            io::Result::Ok((stream, watch))
        };

        let late = |_| failed(io::ErrorKind::TimedOut.into());
        let connecting = timeout(options.connect_timeout, connecting).await;
        let (mut stream, watch) = connecting.map_err(late)?.map_err(failed)?;
        let mut session = None;
        if let Some(login) = &options.security.login {
            let login = login.run(&mut stream, host, &options.client_id);
            let login = timeout(options.request_timeout, login).await;
            session = login.map_err(late)?.map_err(failed)?;
        }

        let (calls, inbox) = mpsc::channel(MAX_QUEUED_CALLS);
        let end = ConnectionEnd::default();
        let max_frame = options.max_frame;
        let task = match stream {
            Stream::Plain(stream) => {
                let (reader, writer) = stream.into_split();
                tokio::spawn(exchange_frames(
                    reader,
                    writer,
                    inbox,
                    session,
                    max_frame,
                    watch,
                    end.clone(),
                ))
            }
            stream @ Stream::Tls(_) => {
                let (reader, writer) = tokio::io::split(stream);
                tokio::spawn(exchange_frames(
                    reader,
                    writer,
                    inbox,
                    session,
                    max_frame,
                    watch,
                    end.clone(),
                ))
            }
        };

        Ok(Self {
            address,
            calls,
            next_id: Arc::default(),
            versions: Arc::default(),
            broker_id: None,
            refusals: Arc::default(),
            options: Arc::new(options),
            hold: Arc::default(),
            was_closed_in_order: end.was_closed_in_order,
            refusal: end.refusal,
            task: task.abort_handle(),
        })
    }

    async fn ask_versions(&self) -> Result<ApiVersionsResponse, CallError> {
        let request = ApiVersionsRequest {
            client_software_name: Str::from_static("zk-kafka-tools"),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            unknown_tags: self.options.expected_broker.map(broker_id_to_tags).unwrap_or_default(),
        };
        let mut answer = self.ask_versions_as(3, &request).await?;
        if answer.error_code == ErrorCode::UNSUPPORTED_VERSION {
            answer = self.ask_versions_as(0, &request).await?;
        }
        Ok(answer)
    }

    /// Sends nothing for `ms` milliseconds.
    fn apply_throttle(&self, ThrottleTime(ms): ThrottleTime) {
        /// Brokers before 2.0 answer when the wait is over; this version of Produce came with those that do not (KIP-219).
        const SINCE: i16 = 6;
        let mut versions = self.versions.iter();
        let is_to_come = versions.any(|(key, v)| *key == ApiKey::Produce as i16 && v.max >= SINCE);
        let wait = Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        if is_to_come && !wait.is_zero() {
            self.options.reporter.report_throttle(self.hold.extend(wait));
        }
    }

    async fn ask_versions_as(
        &self,
        version: i16,
        request: &ApiVersionsRequest,
    ) -> Result<ApiVersionsResponse, CallError> {
        let frame = self.exchange(self.encode(version, request)?).await?;
        let read = frame::read_response::<ApiVersionsRequest>(&frame, version)
            // A broker that does not know the version answers in version 0.
            .or_else(|_| frame::read_response::<ApiVersionsRequest>(&frame, 0));
        read.map(|(_, body)| body).map_err(|error| self.decode_error(ApiKey::ApiVersions, error))
    }

    /// `host:port` as it was dialled.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether the other side has hung up.
    pub fn is_closed(&self) -> bool {
        self.calls.is_closed()
    }

    /// The id that the broker has named. Apache's brokers name none.
    pub fn broker_id(&self) -> Option<i32> {
        self.broker_id
    }

    /// Whether a broker should keep this connection to another one. If that one has named no id and only refuses, the name may
    /// have a new address.
    pub fn is_usable(&self) -> bool {
        !self.is_closed() && !self.refusals.have_lasted()
    }

    /// Whether the other side has closed the connection, which neither a reset nor a timeout does.
    pub fn was_closed_in_order(&self) -> bool {
        self.was_closed_in_order.load(Ordering::Acquire)
    }

    /// Waits until the other side has hung up.
    pub async fn wait_until_closed(&self) {
        self.calls.closed().await;
    }

    /// Returns this connection with a longer timeout, for requests whose answer takes `more` time: what they ask for
    /// has to happen first.
    pub fn with_extra_timeout(&self, more: Duration) -> Self {
        let options = Options {
            request_timeout: self.options.request_timeout.saturating_add(more),
            ..(*self.options).clone()
        };
        Self { options: Arc::new(options), ..self.clone() }
    }

    /// The versions that the broker supports, by API key.
    pub fn versions(&self) -> &[(i16, VersionRange)] {
        &self.versions
    }

    /// The highest version of `R` that both sides speak.
    pub fn version_of<R: Request>(&self) -> Result<i16, CallError> {
        let theirs = self.versions.iter().find(|(key, _)| *key == R::KEY as i16).map(|(_, v)| *v);
        theirs
            .map(|v| (v.min.max(R::VERSIONS.min), v.max.min(R::VERSIONS.max)))
            .filter(|(min, max)| min <= max)
            .map(|(_, max)| max)
            .ok_or_else(|| CallError::Unsupported {
                address: self.address.to_string(),
                api: R::KEY,
            })
    }

    /// Sends `request` in the highest common version and waits for its answer.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, CallError> {
        self.call_with_version(self.version_of::<R>()?, request).await
    }

    /// As [`Self::call`], in the version that the caller chose.
    pub async fn call_with_version<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let request = self.encode(version, request)?;
        let id = request.correlation_id;
        let frame = self.exchange(request).await?;
        self.decode::<R>(version, id, &frame)
    }

    fn decode<R: Request>(
        &self,
        version: i16,
        id: i32,
        frame: &Bytes,
    ) -> Result<R::Response, CallError> {
        let (got, summary, body) = frame::read_summarized_response::<R>(frame, version)
            .map_err(|error| self.decode_error(R::KEY, error))?;
        self.apply_throttle(summary.throttled);
        if self.broker_id != self.options.expected_broker {
            self.refusals.record_answer(summary.has_error, Instant::now());
        }
        if got != id {
            return Err(self.decode_error(R::KEY, ReadError::Invalid("correlation id")));
        }
        Ok(body)
    }

    /// Sends a request that may have no answer. Such a request ends when the system has it.
    pub(super) async fn call_or_send<R: Request>(
        &self,
        version: i16,
        request: &R,
        has_answer: bool,
    ) -> Result<Option<R::Response>, CallError> {
        let (sender, receiver) = oneshot::channel();
        let (answer, written) =
            if has_answer { (Some(sender), None) } else { (None, Some(sender)) };
        let request = self.encode(version, request)?;
        let id = request.correlation_id;
        self.calls.try_send(Call { request, answer, written }).map_err(|_| self.closed_error())?;

        let work = async { receiver.await.map_err(|_| self.closed_error()) };
        let frame = self.wait_for_frame(R::KEY, work).await?;
        has_answer.then(|| self.decode::<R>(version, id, &frame)).transpose()
    }

    /// Returns the frame of the answer. It takes bytes, so that it is compiled once and not for each type of request.
    async fn exchange(&self, request: Encoded) -> Result<Bytes, CallError> {
        let api = request.api;
        let (sender, receiver) = oneshot::channel();
        let work = async {
            let call = Call { request, answer: Some(sender), written: None };
            self.calls.send(call).await.map_err(|_| self.closed_error())?;
            receiver.await.map_err(|_| self.closed_error())
        };

        self.hold.wait_until_over().await;
        self.wait_for_frame(api, work).await
    }

    async fn wait_for_frame(
        &self,
        api: ApiKey,
        work: impl Future<Output = Result<Bytes, CallError>>,
    ) -> Result<Bytes, CallError> {
        let after = self.options.request_timeout;
        let limited = async {
            match self.hold.run_with_timeout(after, work).await {
                Some(done) => done,
                None => {
                    // the next caller gets a new connection, and does not queue behind this request
                    self.task.abort();
                    self.calls.closed().await;
                    Err(CallError::Timeout { address: self.address.to_string(), api, after })
                }
            }
        };

        match api {
            // how long these take is the caller's wish, or that of others
            ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::JoinGroup | ApiKey::SyncGroup => {
                limited.await
            }
            // The wait for a quota has its own report.
            _ if !self.hold.remaining().is_zero() => limited.await,
            _ => {
                let address = &self.address;
                let ms = after.as_millis();
                let waiting =
                    || format!("{address} has not answered {api:?} yet, which may take {ms} ms");
                self.options.reporter.wait(waiting, limited).await
            }
        }
    }

    fn encode<R: Request>(&self, version: i16, request: &R) -> Result<Encoded, CallError> {
        let id = self.next_id.fetch_add(1, Ordering::AcqRel) & i32::MAX;
        let client_id = Some(self.options.client_id.clone());
        let frame = frame::encode_request(version, id, client_id, request)
            .map_err(|error| CallError::Encode { api: R::KEY, error })?;
        Ok(Encoded { api: R::KEY, correlation_id: id, frame })
    }

    /// The error of a connection that ended after its TLS handshake. With TLS 1.3 a server looks at the client's
    /// certificate only then.
    fn refusal_error(&self) -> CallError {
        let error = match self.refusal.get() {
            Some(why) => io::Error::new(io::ErrorKind::InvalidData, why.clone()),
            None => io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the broker closed the connection after the TLS handshake: its log has the reason",
            ),
        };
        let address = self.address.to_string();
        CallError::Connect { address, error }
    }

    fn closed_error(&self) -> CallError {
        CallError::Closed(self.address.to_string())
    }

    fn decode_error(&self, api: ApiKey, error: ReadError) -> CallError {
        CallError::Read { address: self.address.to_string(), api, error }
    }
}

async fn dial(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut last: Option<io::Error> = None;
    for address in addresses {
        match TcpStream::connect(address).await {
            Ok(stream) => {
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            // that one address refuses is of less use than that another one does not answer
            Err(error) if last.is_some() && error.kind() == io::ErrorKind::ConnectionRefused => {}
            Err(error) => last = Some(error),
        }
    }

    let none = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    Err(last.unwrap_or_else(none))
}

/// Requests without an answer yet, in order.
pub(super) type Waiting = Mutex<VecDeque<(i32, oneshot::Sender<Bytes>)>>;

pub(super) fn lock(waiting: &Waiting) -> MutexGuard<'_, VecDeque<(i32, oneshot::Sender<Bytes>)>> {
    waiting.lock()
}

/// Reasons for the end of a connection, known before any caller is notified.
#[derive(Debug, Clone, Default)]
struct ConnectionEnd {
    was_closed_in_order: Arc<AtomicBool>,
    refusal: Arc<OnceLock<SharedError>>,
}

/// Writes requests and reads answers until one of the two ends. All callers are notified then.
async fn exchange_frames(
    reader: impl AsyncRead + Unpin,
    writer: impl AsyncWrite + Unpin + Send,
    mut inbox: mpsc::Receiver<Call>,
    session: Option<Box<Session>>,
    max_frame: usize,
    watch: Option<SilenceWatch>,
    end: ConnectionEnd,
) {
    let waiting = Mutex::new(VecDeque::new());
    let silence = async {
        match watch {
            Some(watch) => watch.wait().await,
            None => std::future::pending().await,
        }
    };
    let ended = tokio::select! {
        ended = write_calls(writer, &mut inbox, session, &waiting) => ended,
        ended = read_answers(reader, &waiting, max_frame) => ended,
        () = silence => Ok(()),
    };

    if let Err(error) = ended {
        let kind = error.kind();
        if kind == io::ErrorKind::InvalidData {
            let _ = end.refusal.set(SharedError::new(error));
        }
        let is_orderly = kind == io::ErrorKind::UnexpectedEof;
        end.was_closed_in_order.store(is_orderly, Ordering::Release);
    }
}

async fn write_calls(
    mut writer: impl AsyncWrite + Unpin + Send,
    inbox: &mut mpsc::Receiver<Call>,
    mut session: Option<Box<Session>>,
    waiting: &Waiting,
) -> io::Result<()> {
    while let Some(call) = inbox.recv().await {
        if let Some(session) = session.as_mut().filter(|session| session.is_due()) {
            // on the heap: connections without a login have no room for it
            Box::pin(session.renew(&mut writer, waiting)).await?;
        }
        if let Some(answer) = call.answer {
            lock(waiting).push_back((call.request.correlation_id, answer));
        }

        for segment in call.request.frame.into_segments() {
            // What we send never lies in a file.
            let Segment::Bytes(bytes) = segment else {
                return Ok(());
            };
            writer.write_all(&bytes).await?;
        }

        writer.flush().await?;
        if let Some(written) = call.written {
            let _ = written.send(Bytes::new());
        }
    }

    // The last handle is gone: the other side is notified.
    writer.shutdown().await
}

async fn read_answers(
    reader: impl AsyncRead + Unpin,
    waiting: &Waiting,
    max_frame: usize,
) -> io::Result<()> {
    /// Answers up to this size arrive with their length in one read.
    const READ_BYTES: usize = 32 << 10;

    let mut reader = tokio::io::BufReader::with_capacity(READ_BYTES, reader);
    while let Some(frame) = read_frame(&mut reader, max_frame).await? {
        let id = frame.get(..4).map(|b| i32::from_be_bytes([b[0], b[1], b[2], b[3]]));
        let next = lock(waiting).pop_front();
        match next {
            Some((expected, answer)) if Some(expected) == id => {
                // The caller may have given up.
                let _ = answer.send(frame);
            }
            _ => return Ok(()),
        }
    }
    Ok(())
}

pub(super) async fn read_frame(
    reader: &mut (impl AsyncRead + Unpin),
    max_frame: usize,
) -> io::Result<Option<Bytes>> {
    let mut head = [0; 4];
    reader.read_exact(&mut head).await?;
    let Some(len) = usize::try_from(i32::from_be_bytes(head)).ok().filter(|n| *n <= max_frame)
    else {
        return Ok(None);
    };

    // Grown as bytes arrive, not by what the length claims.
    let mut frame = BytesMut::with_capacity(len.min(1 << 20));
    let mut body = reader.take(len as u64);
    while frame.len() < len {
        if body.read_buf(&mut frame).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(Some(frame.freeze()))
}

/// Versions of a broker of 0.9, which does not answer ApiVersions.
fn versions_of_0_9() -> Vec<(i16, VersionRange)> {
    const MAX_VERSIONS: [(ApiKey, i16); 17] = [
        (ApiKey::Produce, 1),
        (ApiKey::Fetch, 1),
        (ApiKey::ListOffsets, 0),
        (ApiKey::Metadata, 0),
        (ApiKey::LeaderAndIsr, 0),
        (ApiKey::StopReplica, 0),
        (ApiKey::UpdateMetadata, 1),
        (ApiKey::ControlledShutdown, 1),
        (ApiKey::OffsetCommit, 2),
        (ApiKey::OffsetFetch, 1),
        (ApiKey::FindCoordinator, 0),
        (ApiKey::JoinGroup, 0),
        (ApiKey::Heartbeat, 0),
        (ApiKey::LeaveGroup, 0),
        (ApiKey::SyncGroup, 0),
        (ApiKey::DescribeGroups, 0),
        (ApiKey::ListGroups, 0),
    ];

    MAX_VERSIONS
        .iter()
        .map(|(key, max)| (*key as i16, VersionRange { min: 0, max: *max }))
        .collect()
}
