//! The part of one broker in the cluster, as one task: registration, election, controller. What is done in ZooKeeper is the
//! broker's own code. The loops are those of its `session_task`, which waits with `select!` where the world here chooses
//! the order.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use broker::membership::controller_watch::{DeadController, look_up_controller};
use broker::membership::election::{self, ElectionResult};
use broker::membership::lease_keeper;
use broker::membership::lifecycle::{Lifecycle, Next, Seen};
use broker::membership::registration::{Registration, register};
use broker::membership::session::Inbox;
use broker_cluster::controller::driver::{ActiveController, ControlLoss};
use broker_cluster::controller::{
    self, BrokerTransport, ControlRequest, Election, LiveBroker, Rules, SubmittedIsrChange,
};
use broker_cluster::log_election::{LocalLog, LogElections, Readiness, Settings};
use broker_common::config::{EndPoint, SecurityProtocol};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{create_all, get, retry};
use broker_common::zk::json::{self, BrokerInfo, LeaderAndIsr, LeaseMark, LeaseTerms};
use broker_common::zk::paths;
use broker_common::zk::settings::Stored;
use broker_storage::shard::{IdNotes, LogDirs};
use proto::kafka::{ErrorCode, Uuid};
use proto::zk::client::connect_string::{Chroot, Server};
use proto::zk::client::{Config, Session};
use proto_client::zk_client::{ByHand, Credentials, Error, ZkClient};
use proto_runtime::process::pause::pause;
use tokio::sync::{Notify, oneshot};

use super::lease::SimHolder;
use super::local_logs::SimLogs;
use super::task::{Spawned, Task};
use super::wires;

/// Delay after which a controller that had to resign is a candidate again.
pub(super) const RETRY: Duration = Duration::from_secs(5);

/// Input of the task.
#[derive(Debug)]
pub(super) enum Input {
    Changed(String),
    SessionEnded,
    /// for the controller that is here
    Controller(controller::Event),
    ChangeIsr {
        leader: BrokerId,
        broker_epoch: BrokerEpoch,
        proposals: Vec<SubmittedIsrChange>,
        ask: u64,
    },
    ControlledShutdown {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        ask: u64,
    },
    /// time to stand for election again
    Stand,
    ControllerDied(DeadController),
    /// for the controller that is here
    ElectUncleanly(TopicPartition),
    /// for an operator: the znode with the settings of the clients' topic gets this data, or is removed
    StoreSettings(Option<Vec<u8>>),
    /// for an operator: a new topic has a replica on this machine, from the start or by a reassignment
    CreateLateTopic {
        away: usize,
        is_added: bool,
    },
    /// for an operator: these replicas are to move
    Reassign(BTreeMap<TopicPartition, Vec<i32>>),
}

pub(super) type IsrAnswer =
    Result<Vec<Result<(LeaderAndIsr<BrokerId>, PartitionEpoch), ErrorCode>>, ErrorCode>;

/// Output of the task.
pub(super) enum Output {
    /// it has a new session, whose machine is to be driven
    Opened(Box<Session>, ByHand),
    /// the elections by logs ask for the state of these
    Describe(Vec<TopicPartition>, oneshot::Sender<Vec<LocalLog>>),
    /// ZooKeeper has another cluster id than the disk
    WrongCluster,
    /// the cluster knows which logs are not whole
    Surveyed {
        accepts_loss: bool,
    },
    /// of the clients' topic
    Settings(Stored),
    /// The broker stores this session for its next run.
    Registers(Credentials),
    Registered(BrokerEpoch, Credentials),
    /// with this broker epoch, in the same session
    NewEpoch(BrokerEpoch),
    /// the handovers of these partitions, with their leader epochs, are off
    KeepsLeading(Vec<(TopicPartition, LeaderEpoch)>),
    /// controller, in this epoch
    Elected(ControllerEpoch),
    Resigned,
    /// another broker is the controller: its process is to be watched
    Watch(Option<(DeadController, BrokerInfo)>),
    /// the controller wants a way to this broker
    Open(LiveBroker),
    Close(BrokerId),
    Send(BrokerId, ControlRequest),
    IsrChanged(u64, IsrAnswer),
    ShutDown(u64, Result<Vec<TopicPartition>, ErrorCode>),
    GaveUp(String),
    Wire(wires::Number, wires::Order),
    /// a clean stop has done its last step in ZooKeeper
    Left,
}

/// Between the task and the world.
#[derive(Default)]
pub(super) struct Line {
    inputs: VecDeque<Input>,
    outputs: Vec<Output>,
    waker: Option<Waker>,
    pub(super) wall_ms: i64,
    sessions: u64,
    /// of the last session
    client: Option<ZkClient>,
    /// of the last session
    inbox: Arc<Inbox>,
    tasks: Vec<Weak<RefCell<Task>>>,
}

#[derive(Clone, Default)]
pub(super) struct Shared(Rc<RefCell<Line>>);

impl Shared {
    pub(super) fn push(&self, input: Input) {
        let mut line = self.0.borrow_mut();
        line.inputs.push_back(input);
        if let Some(waker) = line.waker.take() {
            waker.wake();
        }
    }

    pub(super) fn spawn(&self, future: impl Future<Output = ()> + 'static) -> Spawned {
        let task = Rc::new(RefCell::new(Task::new(future)));
        self.0.borrow_mut().tasks.push(Rc::downgrade(&task));
        task
    }

    /// Polls the spawned tasks in the order of their starts. Returns whether any had something to do.
    pub(super) fn run_tasks(&self) -> bool {
        let mut is_busy = false;
        // A task may start and end others.
        for index in 0.. {
            let Some(task) = self.0.borrow().tasks.get(index).map(Weak::upgrade) else { break };
            is_busy |= task.is_some_and(|task| task.borrow_mut().run());
        }
        if is_busy {
            self.0.borrow_mut().tasks.retain(|task| task.strong_count() > 0);
        }
        is_busy
    }

    pub(super) fn set_time(&self, wall_ms: i64) {
        self.0.borrow_mut().wall_ms = wall_ms;
    }

    pub(super) fn outputs(&self) -> Vec<Output> {
        std::mem::take(&mut self.0.borrow_mut().outputs)
    }

    /// The world's time.
    pub(super) fn uptime_ms(&self) -> u64 {
        (self.0.borrow().wall_ms - super::zookeeper::MORNING_MS).max(0) as u64
    }

    pub(super) fn client(&self) -> Option<ZkClient> {
        self.0.borrow().client.clone()
    }

    pub(super) fn inbox(&self) -> Arc<Inbox> {
        self.0.borrow().inbox.clone()
    }

    pub(super) fn out(&self, output: Output) {
        self.0.borrow_mut().outputs.push(output);
    }

    pub(super) async fn next(&self) -> Input {
        std::future::poll_fn(|context| {
            let mut line = self.0.borrow_mut();
            match line.inputs.pop_front() {
                Some(input) => Poll::Ready(input),
                None => {
                    line.waker = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }

    /// A session of its own; what came of the last one is forgotten.
    pub(super) fn open(
        &self,
        seed: u64,
        timeout_ms: u64,
        session: Option<Credentials>,
    ) -> ZkClient {
        let mut line = self.0.borrow_mut();
        line.sessions += 1;
        let config = Config {
            servers: vec![Server { host: "zookeeper".into(), port: 2181 }],
            chroot: Chroot::default(),
            timeout_ms: timeout_ms as _,
            session,
            read_only: false,
            expire_when_silent: false,
            seed: seed ^ line.sessions,
            max_frame: 64 << 20,
            login: None,
            max_outstanding: 4096,
        };
        let now_ms = (line.wall_ms - super::zookeeper::MORNING_MS).max(0) as u64;
        let session = Session::new(config, now_ms);
        let (client, by_hand) = ByHand::new(&session);
        line.client = Some(client.clone());
        line.inbox = Arc::default();
        line.inputs.retain(|input| {
            matches!(input, Input::ChangeIsr { .. } | Input::ControlledShutdown { .. })
        });
        line.outputs.push(Output::Opened(Box::new(session), by_hand));
        client
    }
}

/// The controller's ways to brokers are the world's.
struct SimWays {
    shared: Shared,
    open: BTreeSet<BrokerId>,
}

impl BrokerTransport for SimWays {
    fn check_copies(
        &mut self,
        all: Vec<broker_cluster::controller::Copies>,
    ) -> Option<broker_cluster::controller::Event> {
        let answers = all.into_iter().map(|copies| (copies, true));
        Some(broker_cluster::controller::Event::CopiesChecked(answers.collect()))
    }

    fn open(&mut self, broker: &LiveBroker) {
        self.open.insert(broker.id);
        self.shared.out(Output::Open(broker.clone()));
    }

    fn close(&mut self, id: BrokerId) {
        self.open.remove(&id);
        self.shared.out(Output::Close(id));
    }

    fn send(&mut self, id: BrokerId, request: ControlRequest) -> Option<bool> {
        self.open.contains(&id).then(|| {
            self.shared.out(Output::Send(id, request));
            true
        })
    }
}

impl Drop for SimWays {
    fn drop(&mut self) {
        for id in std::mem::take(&mut self.open) {
            self.shared.out(Output::Close(id));
        }
    }
}

fn rules(id: BrokerId, epoch: ControllerEpoch) -> Rules {
    Rules {
        id,
        epoch,
        inter_broker_listener: "PLAINTEXT".into(),
        delete_topics: true,
        deletes_without_absent_brokers: false,
        members: Box::new(Vec::new),
        imbalance_percentage: 0,
        internal_topics: Vec::new(),
        unclean: Box::new(|topic| topic == super::scenarios::UNCLEAN),
        // Some plans give the leaders a lower minimum.
        min_isr: Box::new(|_| 2),
        topic_id: Box::new(|_, _, _| Uuid([9; 16])),
    }
}

/// Answers the sender, even when this controller has resigned.
fn or_lost<T>(
    result: Result<Result<T, ErrorCode>, ControlLoss>,
) -> (Result<T, ErrorCode>, Result<(), ControlLoss>) {
    match result {
        Ok(answer) => (answer, Ok(())),
        Err(lost) => (Err(ErrorCode::NOT_CONTROLLER), Err(lost)),
    }
}

enum Controllership {
    Here(Box<ActiveController<SimWays>>),
    Elsewhere,
    Resigned,
}

pub(super) struct Member {
    pub(super) id: BrokerId,
    pub(super) seed: u64,
    pub(super) session_ms: u64,
    /// `failover.lease.ms`
    pub(super) lease_ms: u64,
    pub(super) holder: SimHolder,
    /// the session that a former run has left
    pub(super) former: Option<Credentials>,
    pub(super) logs: Rc<SimLogs>,
    pub(super) dirs: LogDirs,
    /// set once ZooKeeper is known to have the cluster of the disk
    pub(super) ids: OnceCell<IdNotes>,
    /// `unclean.recovery.timeout.ms`
    pub(super) recovery_timeout_ms: u64,
    pub(super) is_node: bool,
    /// `lost.partitions.start.empty`
    pub(super) accepts_loss: bool,
    /// the topic whose settings are in ZooKeeper
    pub(super) stored_topic: Option<&'static str>,
    /// notified at a clean stop
    pub(super) stop: Rc<Notify>,
    pub(super) shared: Shared,
}

impl Member {
    /// Runs until a clean stop, or until the start is refused.
    pub(super) async fn run(self) {
        let mut elections = LogElections::new(Settings {
            id: self.id,
            session_timeout_ms: self.session_ms,
            timeout_ms: Some(self.recovery_timeout_ms),
            accepts_loss: self.accepts_loss,
            is_node: self.is_node,
        });
        tokio::select! {
            biased;
            () = self.stop.notified() => {}
            () = self.run_sessions(&mut elections) => return,
        }
        if let Some(client) = self.shared.client().filter(|one| one.state().is_connected()) {
            elections.advance_run(&client, &*self.logs).await;
        }
        self.shared.out(Output::Left);
    }

    /// Session after session.
    async fn run_sessions(&self, elections: &mut LogElections) {
        let mut former = self.former.clone();
        let (mut life, mut next) = Lifecycle::new(former.is_some(), self.session_ms * 3 / 2);
        let mut client = None;
        loop {
            let seen = match (next, client.as_ref()) {
                (Next::CloseOld, _) => {
                    let old = self.shared.open(self.seed, self.session_ms, former.take());
                    // one that has expired is over
                    if retry(|| old.exists("/", false)).await.is_ok() {
                        old.close().await;
                    }
                    Seen::OldClosed
                }
                (Next::Refuse(why), _) => return self.shared.out(Output::GaveUp(why)),
                (Next::Register, Some(client)) => self.register(client, elections).await,
                (Next::RegisterAfter { ms, .. }, Some(client)) => {
                    pause(Duration::from_millis(ms)).await;
                    self.register(client, elections).await
                }
                (Next::Serve, Some(client)) => {
                    let (info, inbox) = (self.info(), self.shared.inbox());
                    tokio::select! {
                        biased;
                        () = self.serve(client) => {}
                        never = lease_keeper::keep(&self.holder, client, &info, &inbox) => match never {},
                        never = elections.keep(client, &*self.logs) => match never {},
                    }
                    lease_keeper::record_loss(&self.holder);
                    Seen::Ended
                }
                (_, _) => {
                    client = Some(self.shared.open(self.seed, self.session_ms, None));
                    Seen::Connected
                }
            };
            next = life.on_event(seen, self.shared.uptime_ms());
        }
    }

    fn wall_ms(&self) -> i64 {
        self.shared.0.borrow().wall_ms
    }

    pub(super) fn info(&self) -> BrokerInfo {
        let (ms, mark) = (self.lease_ms, LeaseMark::Held);
        BrokerInfo {
            end_points: vec![EndPoint {
                name: "PLAINTEXT".into(),
                host: format!("broker{}", self.id),
                port: 9092,
                protocol: SecurityProtocol::Plaintext,
            }],
            jmx_port: -1,
            rack: None,
            timestamp_ms: 0,
            lease: Some(LeaseTerms { ms, mark }),
            group_protocols: Vec::new(),
            reports_logs: true,
            knows_eligible: true,
        }
    }

    /// Compares the cluster ids of ZooKeeper and of the disk, once for each process. Returns whether they agree.
    async fn identify(&self, client: &ZkClient) -> Result<bool, Error> {
        if self.ids.get().is_some() {
            return Ok(true);
        }
        let new = json::encode_cluster_id(&format!("{:x}", self.seed));
        create_all(client, paths::CLUSTER_ID, Some(&new)).await?;
        let node = get(client, paths::CLUSTER_ID, false).await?;
        let cluster = node.and_then(|(data, _)| json::decode_cluster_id(&data).ok());
        let cluster = cluster.filter(|cluster| self.dirs.check_cluster_id(cluster, 0).is_ok());
        cluster.iter().for_each(|cluster| self.logs.inventory.join_cluster(cluster));
        let ids = cluster.map(|cluster| self.dirs.ids_to_store(&cluster, self.id.get()));
        Ok(ids.is_some_and(|ids| self.ids.set(ids).is_ok()))
    }

    async fn register(&self, client: &ZkClient, elections: &mut LogElections) -> Seen {
        let taken = |by: &str| Seen::Taken { by: by.into(), lives: false };
        match self.identify(client).await {
            Ok(true) => {}
            Ok(false) => {
                self.shared.out(Output::WrongCluster);
                return Seen::Failed("its disk belongs to another cluster".into());
            }
            Err(e) if client.state().is_alive() => return Seen::Refused(e.to_string()),
            Err(_) => return Seen::Ended,
        }
        match elections.before_registration(client, &*self.logs).await {
            Ok(Readiness::Ready { .. }) => {
                self.shared.out(Output::Surveyed { accepts_loss: self.accepts_loss })
            }
            Ok(Readiness::Taken { .. }) => return taken("by another session"),
            Err(e) if client.state().is_alive() => return Seen::Refused(e.to_string()),
            Err(_) => return Seen::Ended,
        }
        self.shared.out(Output::Registers(client.session()));
        let sent_ms = self.shared.uptime_ms();
        match register(client, self.id.get(), &self.info()).await {
            Ok(Registration::Done(epoch)) => {
                if let Some(Err(e)) = self.ids.get().map(IdNotes::write) {
                    return Seen::Failed(e.to_string());
                }
                lease_keeper::record_renewal(&self.holder.leadership.lease, client, sent_ms);
                self.holder.epoch.set(epoch);
                let registered = Output::Registered(epoch, client.session());
                self.shared.out(registered);
                Seen::Registered
            }
            Ok(Registration::Taken(..)) => taken("by another session"),
            Ok(Registration::JustEnded) => taken("by a session that has just ended"),
            Ok(Registration::Ended) => Seen::Ended,
            Err(e) if client.state().is_alive() => Seen::Refused(e.to_string()),
            Err(_) => Seen::Ended,
        }
    }

    /// Watches, controllership, commands: until the session ends.
    async fn serve(&self, client: &ZkClient) {
        self.read_settings(client).await;
        let mut controllership = match self.elect(client, None).await {
            Ok(controllership) => controllership,
            Err(lost) => self.resigned(&lost),
        };
        while client.state().is_alive() {
            let done = match self.shared.next().await {
                Input::SessionEnded => return,
                Input::Changed(path) => self.changed(client, &path, &mut controllership).await,
                Input::Controller(event) => match &mut controllership {
                    Controllership::Here(rule) => rule.handle_event(event).await,
                    _ => Ok(()),
                },
                Input::Stand if matches!(controllership, Controllership::Resigned) => {
                    let elected = self.elect(client, None).await;
                    elected.map(|elected| controllership = elected)
                }
                Input::Stand => Ok(()),
                // a broker that is controller itself watches no other controller's process
                Input::ControllerDied(dead)
                    if matches!(controllership, Controllership::Elsewhere) =>
                {
                    let elected = self.elect(client, Some(dead)).await;
                    elected.map(|elected| controllership = elected)
                }
                Input::ControllerDied(_) => Ok(()),
                command => self.command(command, &mut controllership).await,
            };
            if let Err(lost) = done {
                controllership = self.resigned(&lost);
            }
        }
    }

    fn resigned(&self, _: &ControlLoss) -> Controllership {
        self.shared.out(Output::Resigned);
        Controllership::Resigned
    }

    async fn changed(
        &self,
        client: &ZkClient,
        path: &str,
        controllership: &mut Controllership,
    ) -> Result<(), ControlLoss> {
        if self.stored_topic.is_some_and(|topic| path == paths::topic_config(topic)) {
            self.read_settings(client).await;
            return Ok(());
        }
        if path == paths::CONTROLLER {
            let node = loop {
                match client.exists(path, true).await {
                    Err(e) if e.is_connection_loss() => pause(Duration::from_millis(100)).await,
                    done => break done?,
                }
            };
            let ours = node.is_some_and(|stat| stat.ephemeral_owner == client.session().id);
            if ours && !matches!(controllership, Controllership::Elsewhere) {
                return Ok(());
            }
            *controllership = Controllership::Elsewhere;
            *controllership = self.elect(client, None).await?;
            return Ok(());
        }
        match controllership {
            Controllership::Here(rule) => rule.on_watch_fired(path).await,
            _ => Ok(()),
        }
    }

    async fn command(
        &self,
        command: Input,
        controllership: &mut Controllership,
    ) -> Result<(), ControlLoss> {
        let rule = match controllership {
            Controllership::Here(rule) => Some(rule),
            _ => None,
        };
        match command {
            Input::ChangeIsr { leader, broker_epoch, proposals, ask } => {
                let changed = match rule {
                    Some(rule) => rule.change_isr(leader, broker_epoch, proposals).await,
                    None => Ok(Err(ErrorCode::NOT_CONTROLLER)),
                };
                let (answer, lost) = or_lost(changed);
                self.shared.out(Output::IsrChanged(ask, answer));
                lost
            }
            Input::ControlledShutdown { broker, broker_epoch, ask } => {
                let left = match rule {
                    Some(rule) => rule.controlled_shutdown(broker, broker_epoch).await,
                    None => Ok(Err(ErrorCode::NOT_CONTROLLER)),
                };
                let (answer, lost) = or_lost(left);
                self.shared.out(Output::ShutDown(ask, answer));
                lost
            }
            Input::ElectUncleanly(partition) => match rule {
                Some(rule) => rule.elect_leaders(&[partition], Election::Unclean).await.map(drop),
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }

    async fn elect(
        &self,
        client: &ZkClient,
        dead: Option<DeadController>,
    ) -> Result<Controllership, ControlLoss> {
        let elected =
            election::try_become_controller(client, self.id, self.wall_ms(), dead).await?;
        let ElectionResult::Here { epoch, epoch_version } = elected else {
            let controller = look_up_controller(client).await;
            self.shared.out(Output::Watch(controller.ok().flatten()));
            return Ok(Controllership::Elsewhere);
        };
        self.shared.out(Output::Elected(epoch));
        let ways = SimWays { shared: self.shared.clone(), open: BTreeSet::new() };
        let active = ActiveController::take_control(
            client.clone(),
            rules(self.id, epoch),
            epoch_version,
            Arc::default(),
            ways,
        );
        Ok(Controllership::Here(Box::new(active.await?)))
    }
}
