//! The task that owns one session machine and its socket: moves bytes, replies and events
//! between them and the handles.

use std::collections::HashMap;
use std::fmt::Display;
use std::future::{Future, pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use proto::zk::ErrorCode;
use proto::zk::client::call::Request;
use proto::zk::client::{
    Credentials, Event, Exchange, Session, SessionState, States, WatchedEvent,
};
use proto_runtime::net::silence::SilenceWatch;
use proto_security::kerberos::{ClientExchange, KerberosError};
use proto_security::tls::{Connector, Stream, is_ended_by_server};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use super::dial::{Found, dial, is_read_write, look_up_among};
use super::kerberos_login::KerberosLogin;
use super::reach::ConnectHistory;

/// Maximum number of unread events. Beyond it nothing more is read from the server.
pub(super) const MAX_UNREAD_EVENTS: usize = 1 << 16;
/// Bytes asked of the socket at a time.
const READ_SIZE: usize = 16 * 1024;
/// Commands taken before the socket gets its turn.
const MAX_BATCH: usize = 256;

/// Event that a client receives without a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ZkEvent {
    State(SessionState),
    Watch(WatchedEvent),
}

/// The events of a client, in the order in which the server sent them; each comes before the
/// reply that shows the change. An owner that keeps this receiver must read its events, because a long queue of them holds
/// replies back. Dropping the receiver discards all events.
#[derive(Debug)]
pub struct ZkEvents(pub(super) mpsc::Receiver<ZkEvent>);

impl ZkEvents {
    /// The next event; `None` after the session has ended and all are taken.
    pub async fn recv(&mut self) -> Option<ZkEvent> {
        self.0.recv().await
    }

    /// An event that is here already.
    pub fn try_recv(&mut self) -> Option<ZkEvent> {
        self.0.try_recv().ok()
    }

    /// Polls like [`Self::recv`], for callers that share the receiver.
    pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<ZkEvent>> {
        self.0.poll_recv(context)
    }
}

pub(super) type Answer = Result<Bytes, ErrorCode>;

#[derive(Debug)]
pub(super) enum Command {
    Call { request: Request, answer: oneshot::Sender<Answer> },
    AddAuth { scheme: String, auth: Option<Vec<u8>> },
    Close,
}

/// State that handles read without a request to the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) states: States,
    pub(super) credentials: Credentials,
    pub(super) timeout: Duration,
    /// nothing will happen any more
    pub(super) ended: bool,
}

impl Status {
    pub(super) fn from_session(session: &Session) -> Self {
        Self {
            states: session.states(),
            credentials: session.credentials().clone(),
            timeout: Duration::from_millis(session.timeout_ms()),
            ended: session.is_dead(),
        }
    }
}

/// Callers in the order of their calls: the answer that each one waits for, and the state that all of them may read.
pub(super) struct Callers {
    status: watch::Sender<Status>,
    answers: HashMap<u64, oneshot::Sender<Answer>>,
    next_id: u64,
}

impl Callers {
    pub(super) fn new(status: watch::Sender<Status>) -> Self {
        Self { status, answers: HashMap::new(), next_id: 0 }
    }

    pub(super) fn handle_command(&mut self, session: &mut Session, now: u64, command: Command) {
        match command {
            Command::Call { request, answer } => {
                let id = self.next_id;
                self.next_id += 1;
                self.answers.insert(id, answer);
                session.submit(now, id, request);
            }
            Command::AddAuth { scheme, auth } => session.add_auth(now, &scheme, auth.as_deref()),
            Command::Close => session.close(now),
        }
    }

    pub(super) fn answer(&mut self, id: u64, result: Answer) {
        if let Some(answer) = self.answers.remove(&id) {
            // The caller may be gone.
            let _ = answer.send(result);
        }
    }

    pub(super) fn publish_status(&self, session: &Session) {
        let status = Status::from_session(session);
        self.status.send_if_modified(|old| {
            let changed = *old != status;
            if changed {
                *old = status;
            }
            changed
        });
    }
}

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

struct Open {
    stream: Stream,
    input: BytesMut,
    output: BytesMut,
    /// resolves when the server's machine has gone dark
    dark: Boxed<()>,
}

/// A new connection with the login for it.
type Ticket = Result<Box<(Stream, ClientExchange)>, KerberosError>;

enum Connection {
    None,
    LookingUp(Boxed<io::Result<Found>>),
    Dialing(Boxed<io::Result<Stream>>),
    AwaitingTicket(Boxed<Ticket>),
    Open(Box<Open>),
}

/// Event of the connection.
enum Step {
    LookedUp(io::Result<Found>),
    Dialed(io::Result<Stream>),
    Ticket(Ticket),
    Read(io::Result<usize>),
    Written(io::Result<usize>),
}

impl Connection {
    /// Waits for the next thing; nothing is lost when the wait is given up.
    async fn next_step(&mut self, read: bool) -> Step {
        match self {
            Self::None => pending().await,
            Self::LookingUp(answer) => Step::LookedUp(answer.await),
            Self::Dialing(attempt) => Step::Dialed(attempt.await),
            Self::AwaitingTicket(ticket) => Step::Ticket(ticket.await),
            Self::Open(open) => {
                let Open { stream, input, output, dark } = &mut **open;
                input.reserve(READ_SIZE);
                poll_fn(|context| {
                    if dark.as_mut().poll(context).is_ready() {
                        let why = "the server's machine does not answer";
                        let error = io::Error::new(io::ErrorKind::TimedOut, why);
                        return Poll::Ready(Step::Read(Err(error)));
                    }

                    if output.has_remaining() {
                        if let Poll::Ready(n) = pin!(stream.write_buf(output)).poll(context) {
                            return Poll::Ready(Step::Written(n));
                        }
                    } else if let Poll::Ready(Err(error)) =
                        Pin::new(&mut *stream).poll_flush(context)
                    {
                        return Poll::Ready(Step::Written(Err(error)));
                    }

                    if read {
                        pin!(stream.read_buf(input)).poll(context).map(Step::Read)
                    } else {
                        Poll::Pending
                    }
                })
                .await
            }
        }
    }
}

pub(super) struct Task {
    session: Session,
    tls: Option<Arc<Connector>>,
    kerberos: Option<KerberosLogin>,
    /// see `ClientConfig::silence`
    silence: Option<Duration>,
    /// the server that was dialled last
    host: String,
    start: Instant,
    commands: mpsc::Receiver<Command>,
    /// all handles are gone
    is_left: bool,
    events: mpsc::Sender<ZkEvent>,
    /// an event that found no room
    blocked: Option<ZkEvent>,
    callers: Callers,
    connection: Connection,
    probe: Option<Boxed<bool>>,
    reach: Arc<ConnectHistory>,
    /// the server has answered on this connection
    answered: bool,
}

/// Reason why the task woke up.
enum Wakeup {
    Command(Option<Command>),
    Step(Step),
    Probed(bool),
    EventRoom,
    Timeout,
}

impl Task {
    pub(super) fn new(
        session: Session,
        tls: Option<Arc<Connector>>,
        start: Instant,
        commands: mpsc::Receiver<Command>,
        events: mpsc::Sender<ZkEvent>,
        status: watch::Sender<Status>,
        reach: Arc<ConnectHistory>,
    ) -> Self {
        Self {
            session,
            tls,
            kerberos: None,
            silence: None,
            host: String::new(),
            start,
            commands,
            is_left: false,
            events,
            blocked: None,
            callers: Callers::new(status),
            connection: Connection::None,
            probe: None,
            reach,
            answered: false,
        }
    }

    pub(super) fn with_kerberos(self, kerberos: Option<KerberosLogin>) -> Self {
        Self { kerberos, ..self }
    }

    pub(super) fn with_silence(self, silence: Option<Duration>) -> Self {
        Self { silence, ..self }
    }

    fn now(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }

    pub(super) async fn run(mut self) {
        let now = self.now();
        self.session.handle_timeout(now);
        loop {
            self.apply_session_output();
            if self.session.is_dead() && self.blocked.is_none() {
                break;
            }
            let woken = self.wait().await;
            self.handle_wakeup(woken);
        }

        // Commands that came too late are refused by the machine like any others. A caller that has reserved its place in the
        // queue can still send after the close, and only `recv` waits for it.
        self.commands.close();
        while let Some(command) = self.commands.recv().await {
            self.handle_command(command);
            self.apply_session_output();
        }
    }

    async fn wait(&mut self) -> Wakeup {
        let due = self.session.poll_timeout();
        let at = self.start + Duration::from_millis(due.unwrap_or(0));
        let blocked = self.blocked.is_some();
        let takes_commands = !blocked && !self.is_left && self.session.has_room();
        tokio::select! {
            command = self.commands.recv(), if takes_commands => Wakeup::Command(command),
            step = self.connection.next_step(!blocked) => Wakeup::Step(step),
            probed = wait_for(&mut self.probe), if self.probe.is_some() => Wakeup::Probed(probed),
            _ = self.events.reserve(), if blocked => Wakeup::EventRoom,
            () = tokio::time::sleep_until(at.into()), if due.is_some() => Wakeup::Timeout,
        }
    }

    fn handle_wakeup(&mut self, woken: Wakeup) {
        let now = self.now();
        match woken {
            Wakeup::Command(None) => {
                self.is_left = true;
                self.session.close(now);
            }
            Wakeup::Command(Some(command)) => {
                self.handle_command(command);
                for _ in 0..MAX_BATCH {
                    if !self.session.has_room() {
                        break;
                    }
                    let Ok(command) = self.commands.try_recv() else {
                        break;
                    };
                    self.handle_command(command);
                }
            }
            Wakeup::Step(step) => self.handle_step(now, step),
            Wakeup::Probed(read_write) => {
                self.probe = None;
                self.session.on_probe_result(now, read_write);
            }
            Wakeup::EventRoom | Wakeup::Timeout => {}
        }

        if self.session.poll_timeout().is_some_and(|due| now >= due) {
            self.session.handle_timeout(now);
        }
    }

    fn handle_command(&mut self, command: Command) {
        let now = self.now();
        self.callers.handle_command(&mut self.session, now, command);
    }

    fn handle_step(&mut self, now: u64, step: Step) {
        match step {
            Step::LookedUp(Ok(found)) => {
                self.session.on_lookup_done(now);
                self.connection = Connection::Dialing(Box::pin(dial(found, self.tls.clone())));
            }
            Step::Dialed(Ok(stream)) => {
                tracing::debug!(peer = ?stream.peer_addr().ok(), "connected to ZooKeeper");
                let Some(KerberosLogin { account, server }) = &self.kerberos else {
                    self.open(stream);
                    return self.session.on_connected(now);
                };
                let service =
                    server.service_for(&self.host, stream.peer_addr().ok().map(|at| at.ip()));
                let begun = ClientExchange::begin(account.clone(), service);
                let ticket = async { Ok(Box::new((stream, begun.await?))) };
                self.connection = Connection::AwaitingTicket(Box::pin(ticket));
            }
            Step::Ticket(Ok(ticket)) => {
                let (stream, exchange) = *ticket;
                let exchange: Box<dyn Exchange> = Box::new(exchange);
                self.open(stream);
                self.session.on_connected_with(now, Some(exchange));
            }
            Step::Ticket(Err(error)) if error.is_transient() => {
                self.on_connection_failed(error);
                self.drop_connection(now);
            }
            Step::Ticket(Err(error)) => {
                self.connection = Connection::None;
                self.session.fail_login(&error);
            }
            Step::Read(Ok(n)) if n > 0 => {
                if let Connection::Open(open) = &mut self.connection {
                    self.session.handle_bytes(now, &mut open.input);
                }
            }
            Step::Written(Ok(_)) => {}
            Step::LookedUp(Err(error))
            | Step::Dialed(Err(error))
            | Step::Read(Err(error))
            | Step::Written(Err(error)) => {
                tracing::debug!(%error, "connection to ZooKeeper failed");
                if is_ended_by_server(&error) {
                    self.reach.record_failure(error);
                } else {
                    self.on_connection_failed(error);
                }
                self.drop_connection(now);
            }
            Step::Read(Ok(_)) => {
                self.on_connection_failed("the server closed the connection");
                self.drop_connection(now);
            }
        }
    }

    fn open(&mut self, stream: Stream) {
        // Without a watch the session's own timeout ends the connection.
        let watch = |limit| SilenceWatch::new(stream.socket(), limit).ok();
        let dark: Boxed<()> = match self.silence.and_then(watch) {
            Some(watch) => Box::pin(async move { watch.wait().await }),
            None => Box::pin(pending()),
        };
        self.connection = Connection::Open(Box::new(Open {
            dark,
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
        }));
    }

    /// Kafka's broker, too, takes the connection and sends nothing: to it the request is one without an
    /// answer.
    fn on_connection_failed(&self, why: impl Display) {
        let silent = matches!(self.connection, Connection::Open(_)) && !self.answered;
        let more = match (silent, &self.tls) {
            (true, None) => {
                " before there was a session: it is no ZooKeeper, or has no quorum, or has TLS on this port"
            }
            (true, Some(_)) => {
                " before there was a session: it is no ZooKeeper, has no quorum, or refuses the certificate (its log has the reason)"
            }
            (false, _) => "",
        };
        self.reach.record_failure(format_args!("{why}{more}"));
    }

    fn drop_connection(&mut self, now: u64) {
        self.connection = Connection::None;
        self.session.on_disconnected(now);
    }

    /// Does what the machine asks for.
    fn apply_session_output(&mut self) {
        if let Some(why) = self.session.take_login_failure() {
            self.reach.record_failure(why);
        }

        // Handles see the state before they see an event or a reply that follows from it.
        self.callers.publish_status(&self.session);
        if let Some(event) = self.blocked.take() {
            self.notify(event);
        }

        while self.blocked.is_none() {
            let Some(event) = self.session.poll_event() else {
                break;
            };

            match event {
                Event::Dial(server) => {
                    tracing::debug!(%server, "connecting to ZooKeeper");
                    self.reach.record_attempt(&server);
                    self.answered = false;
                    self.host.clone_from(&server.host);
                    self.session.on_lookup_started();
                    let lookup = look_up_among(server, self.session.servers().into());
                    self.connection = Connection::LookingUp(Box::pin(lookup));
                }
                Event::HangUp => {
                    if let Connection::AwaitingTicket(_) = self.connection {
                        self.on_connection_failed("no ticket from a KDC in time");
                    } else if self.session.states() != States::AuthFailed {
                        self.on_connection_failed("no answer in time");
                    }
                    self.connection = Connection::None;
                }
                Event::Probe(server) => {
                    let ask = is_read_write(server, self.tls.clone());
                    self.probe = Some(Box::pin(ask));
                }
                Event::State(state) => {
                    if let SessionState::SyncConnected | SessionState::ConnectedReadOnly = state {
                        self.reach.record_connected();
                        self.answered = true;
                    }
                    self.notify(ZkEvent::State(state));
                }
                Event::Watch(event) => self.notify(ZkEvent::Watch(event)),
                Event::Reply { id, result, .. } => self.callers.answer(id, result),
            }
        }

        if let Some(bytes) = self.session.poll_transmit()
            && let Connection::Open(open) = &mut self.connection
        {
            if open.output.is_empty() {
                open.output = BytesMut::from(Bytes::from(bytes));
            } else {
                open.output.extend_from_slice(&bytes);
            }
        }
    }

    fn notify(&mut self, event: ZkEvent) {
        if let Err(TrySendError::Full(event)) = self.events.try_send(event) {
            self.blocked = Some(event);
        }
    }
}

async fn wait_for(probe: &mut Option<Boxed<bool>>) -> bool {
    match probe {
        Some(probe) => probe.await,
        None => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use proto::zk::client::call::Calls;

    use super::*;
    use crate::zk_client::{ClientConfig, ZkClient};

    /// A caller on another thread reserves its place in the queue, and sends a moment later.
    #[tokio::test]
    async fn call_that_is_sent_while_the_session_ends_gets_its_answer() {
        let config = ClientConfig::new("127.0.0.1:1", Duration::from_secs(1));
        let (client, _events) = ZkClient::connect(config).unwrap();
        let place = client.commands.reserve().await.unwrap();
        client.close().await;
        client.commands.closed().await;

        let (sender, answer) = oneshot::channel();
        let request = Calls::default().sync("/").unwrap().request;
        place.send(Command::Call { request, answer: sender });
        let answer = tokio::time::timeout(Duration::from_secs(20), answer).await;
        assert_eq!(answer.expect("no answer").unwrap(), Err(ErrorCode::SessionExpired));
    }
}
