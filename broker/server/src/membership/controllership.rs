//! The loop of a registered session: watches, the election of the controller, and the controller while it is here. Mirrors
//! kafka.controller.KafkaController.elect.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use broker_cluster::controller::Event;
use broker_cluster::controller::driver::{ActiveController, ControlLoss};
use broker_cluster::controller::request::ControllerRequest;
use broker_common::ids::BrokerId;
use broker_common::zk::{access, paths};
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Interval;
use tracing::{error, info, warn};

use super::CONTROLLER;
use super::controller_requests::{answer_waiter, handle_request};
use super::controller_watch::DeadController;
use super::election::{self, ElectionResult};
use super::host::{Follow, Host, QueuedTransport};
use super::session::{Inbox, SessionEvent};

/// Delay before a controller that had to resign starts again.
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// The number of sources in [`Service::next_work`].
const SOURCES: usize = 6;

/// The controller, as this broker knows it.
enum Controllership<H: Host> {
    /// The controller runs here, with the timer for balancing leaders if that is enabled.
    Here(Box<ActiveController<H::Transport>>, Option<Interval>),
    /// Another broker has it, or none. The watch on /controller or the end of this future triggers the next election.
    Elsewhere(H::ControllerWatch),
    /// This broker had to resign, and is a candidate again when this future ends.
    Resigned(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// An election is about to run.
    Unknown,
}

impl<H: Host> Controllership<H> {
    fn active(&mut self) -> Option<&mut ActiveController<H::Transport>> {
        match self {
            Self::Here(active, _) => Some(active),
            Self::Elsewhere(_) | Self::Resigned(_) | Self::Unknown => None,
        }
    }

    /// Waits for the next work that comes with time, which may be for ever.
    async fn wait_until_due(&mut self) -> Work<H> {
        match self {
            Self::Here(_, Some(balances)) => {
                balances.tick().await;
                Work::Controller(Event::BalanceLeaders)
            }
            Self::Elsewhere(death) => Work::Election(Some(death.await)),
            Self::Resigned(delay) => {
                delay.await;
                Work::Election(None)
            }
            Self::Here(_, None) | Self::Unknown => std::future::pending().await,
        }
    }
}

enum Work<H: Host> {
    Session(SessionEvent),
    /// This broker is the controller, and has applied its own first requests.
    Joined,
    Follower(<H::Follower as Follow>::Due),
    Controller(Event),
    Request(ControllerRequest),
    /// This broker stands for election, perhaps in place of a controller whose process has died.
    Election(Option<DeadController>),
}

/// What a session borrows from its task.
pub(super) struct Session<'a, H> {
    pub(super) host: &'a H,
    pub(super) client: &'a ZkClient,
    pub(super) inbox: &'a Arc<Inbox>,
    pub(super) commands: &'a mut mpsc::Receiver<ControllerRequest>,
    pub(super) started: &'a mut Option<oneshot::Sender<Result<(), String>>>,
}

struct Service<'a, H: Host> {
    session: Session<'a, H>,
    follower: H::Follower,
    controllership: Controllership<H>,
    /// The brokers' answers to the controller go through this queue.
    events: mpsc::Sender<Event>,
    queue: mpsc::Receiver<Event>,
    own_queue_drained: Option<oneshot::Receiver<()>>,
    /// the source of work that was asked first the last time
    first_source: usize,
}

/// Handles watches, the controller's election and events, and requests to the controller, until the session ends.
pub(super) async fn serve<H: Host>(session: Session<'_, H>) {
    let follower = session.host.follow(session.client, session.inbox).await;
    let (events, queue) = mpsc::channel(1024);
    let service = Service {
        session,
        follower,
        controllership: Controllership::Unknown,
        events,
        queue,
        own_queue_drained: None,
        first_source: 0,
    };
    service.run().await;
}

impl<H: Host> Service<'_, H> {
    async fn run(mut self) {
        let client = self.session.client;
        if let Err(lost) = self.run_election(None).await {
            self.resign(&lost);
        }
        if !client.state().is_alive() {
            return;
        }

        // A broker that is the controller has joined only when it has applied its own first requests.
        let active = self.controllership.active();
        self.own_queue_drained =
            active.map(|controller| controller.transport().own_queue_drained());
        if self.own_queue_drained.is_none() {
            self.mark_joined();
        }

        loop {
            let work = self.next_work().await;
            if matches!(work, Work::Session(SessionEvent::Ended)) {
                return;
            }
            let mut done = self.handle(work).await;

            // A controller reads the keys of the files only when it begins.
            let has_new_rules = self.follower.take_new_rules();
            if has_new_rules && done.is_ok() && self.controllership.active().is_some() {
                done = self.run_election(None).await;
            }

            if let Err(lost) = done {
                self.resign(&lost);
                if !client.state().is_alive() {
                    return;
                }
            }
        }
    }

    /// Waits for any source. They take turns at being asked first, so none starves. `select!` would choose by chance, and a
    /// simulator could not repeat a run.
    async fn next_work(&mut self) -> Work<H> {
        self.first_source = (self.first_source + 1) % SOURCES;
        let mut event = pin!(self.session.inbox.next_event());
        let mut joined = pin!(wait_for_signal(&mut self.own_queue_drained));
        let mut followed = pin!(self.follower.wait_until_due());
        let mut answer = pin!(receive(&mut self.queue));
        let mut request = pin!(receive(self.session.commands));
        let mut due = pin!(self.controllership.wait_until_due());

        let first = self.first_source;
        poll_fn(|context| {
            let mut polls = (first..first + SOURCES).map(|turn| match turn % SOURCES {
                0 => event.as_mut().poll(context).map(Work::Session),
                1 => joined.as_mut().poll(context).map(|()| Work::Joined),
                2 => followed.as_mut().poll(context).map(Work::Follower),
                3 => answer.as_mut().poll(context).map(Work::Controller),
                4 => request.as_mut().poll(context).map(Work::Request),
                _ => due.as_mut().poll(context),
            });
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    async fn handle(&mut self, work: Work<H>) -> Result<(), ControlLoss> {
        match work {
            Work::Session(event) => return self.on_session_event(event).await,
            Work::Joined => {
                self.own_queue_drained = None;
                self.mark_joined();
            }
            Work::Follower(due) => self.follower.on_due(due).await,
            Work::Controller(event) => return self.tell_controller(event).await,
            Work::Request(request) => {
                let active = self.controllership.active();
                return handle_request(request, active, self.queue.len(), self.session.inbox).await;
            }
            Work::Election(dead) => {
                if let Some(DeadController { id, .. }) = dead {
                    warn!(
                        target: CONTROLLER,
                        "the controller, broker {id}, has died: it refuses connections or is silent, and its lease has ended"
                    );
                }
                return self.run_election(dead).await;
            }
        }
        Ok(())
    }

    async fn tell_controller(&mut self, event: Event) -> Result<(), ControlLoss> {
        match self.controllership.active() {
            Some(controller) => controller.handle_event(event).await,
            None => Ok(()),
        }
    }

    async fn on_session_event(&mut self, event: SessionEvent) -> Result<(), ControlLoss> {
        let waits = &self.session.host.metrics().controller.queued;
        match event {
            SessionEvent::Ended => Ok(()),
            SessionEvent::WaiterDue(waiter, folders) => {
                self.follower.catch_up(&folders).await;
                answer_waiter(waiter, self.controllership.active(), &mut self.queue).await
            }
            SessionEvent::TopicsChanged(names, waited) => {
                let Some(controller) = self.controllership.active() else { return Ok(()) };
                waits.record(waited);
                controller.on_topics_changed(names).await
            }
            SessionEvent::Changed(path, waited) => {
                if self.controllership.active().is_some() {
                    waits.record(waited);
                }
                if !self.follower.before_controller(&path).await {
                    return Ok(());
                }
                let done = self.on_watch_fired(&path).await;
                self.follower.after_controller(&path).await;
                done
            }
        }
    }

    async fn on_watch_fired(&mut self, path: &str) -> Result<(), ControlLoss> {
        match path {
            paths::CONFIG_CHANGES => self.tell_controller(Event::TopicConfigs).await,
            paths::CONTROLLER => {
                let client = self.session.client;
                let node = access::get(client, path, true).await?;
                let ours =
                    node.is_some_and(|(_, stat)| stat.ephemeral_owner == client.session().id);
                if ours && !matches!(self.controllership, Controllership::Elsewhere(_)) {
                    return Ok(());
                }
                self.run_election(None).await
            }
            _ => match self.controllership.active() {
                Some(controller) => controller.on_watch_fired(path).await,
                None => Ok(()),
            },
        }
    }

    /// Marks this broker as a member of the cluster.
    fn mark_joined(&mut self) {
        self.session.host.mark_joined();
        if let Some(started) = self.session.started.take() {
            let _ = started.send(Ok(()));
        }
    }

    fn resign(&mut self, lost: &ControlLoss) {
        let Session { host, client, .. } = self.session;
        let id = host.leadership().id;
        match lost {
            ControlLoss::Fenced => {
                info!(target: CONTROLLER, "[Controller id={id}] resigned: {lost}")
            }
            lost if client.state().is_alive() => error!(
                target: CONTROLLER,
                "[Controller id={id}] resigned: {lost}; trying again in {} s",
                RETRY_EVERY.as_secs()
            ),
            lost => error!(target: CONTROLLER, "[Controller id={id}] resigned: {lost}"),
        }
        self.controllership = Controllership::Resigned(Box::pin(pause(RETRY_EVERY)));
    }

    /// Competes for /controller, and begins as controller where that succeeds. `dead`: takes it from this one.
    async fn run_election(&mut self, dead: Option<DeadController>) -> Result<(), ControlLoss> {
        // A controller that was here ends before the next one can begin.
        self.controllership = Controllership::Unknown;

        let Session { host, client, .. } = self.session;
        let id = BrokerId(host.leadership().id);
        let elected = election::try_become_controller(client, id, host.wall_ms(), dead).await?;
        let ElectionResult::Here { epoch, epoch_version } = elected else {
            self.controllership = Controllership::Elsewhere(host.watch_controller(client));
            return Ok(());
        };

        let former = host.leadership().metadata.load().controller_id;
        election::record_election(client, id, epoch, former.map(BrokerId), dead).await;
        host.reload_topics(client).await?;

        let active = ActiveController::take_control(
            client.clone(),
            host.rules(epoch),
            epoch_version,
            host.metrics().clone(),
            host.transport(self.events.clone()),
        );
        let active = Box::new(active.await?);
        self.controllership = Controllership::Here(active, host.start_balances());
        Ok(())
    }
}

/// Waits for the channel's result, or until its sender is gone. Without a channel it waits for ever.
async fn wait_for_signal(channel: &mut Option<oneshot::Receiver<()>>) {
    match channel {
        Some(channel) => drop(channel.await),
        None => std::future::pending().await,
    }
}

/// Waits for the next message, which is for ever once the senders are gone.
async fn receive<T>(channel: &mut mpsc::Receiver<T>) -> T {
    match channel.recv().await {
        Some(message) => message,
        None => std::future::pending().await,
    }
}
