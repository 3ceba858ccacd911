//! The line between the world and the tasks of one broker, or of the operator.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Poll, Waker};

use broker::membership::session::Inbox;
use broker_cluster::controller::{self, ControlRequest, LiveBroker};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;
use broker_common::zk::settings::Stored;
use broker_storage::shard::SimShard;
use proto::kafka::ErrorCode;
use proto::zk::client::connect_string::{Chroot, Server};
use proto::zk::client::{Config, Session};
use proto_client::zk_client::{ByHand, Credentials, ZkClient};
use tokio::sync::{mpsc, oneshot};

use super::task::{Spawned, Task};
use super::wires;
use super::world::World;

/// An order for the operator.
#[derive(Debug)]
pub(super) enum Input {
    /// the znode with the settings of the clients' topic gets this data, or is removed
    StoreSettings(Option<Vec<u8>>),
    /// a new topic has a replica on this machine, from the start or by a reassignment
    CreateLateTopic { away: usize, is_added: bool },
    /// these replicas are to move
    Reassign(BTreeMap<TopicPartition, Vec<i32>>),
}

pub(super) type IsrAnswer =
    Result<Vec<Result<(LeaderAndIsr<BrokerId>, PartitionEpoch), ErrorCode>>, ErrorCode>;

pub(super) type Step = Box<dyn FnOnce(&mut World, usize)>;

/// Output of a task.
pub(super) enum Output {
    /// it has a new session, whose machine is to be driven
    Opened(Box<Session>, ByHand),
    /// a step that needs the world, with the number of the broker's machine
    Call(Step),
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
    /// controller, in this epoch
    Elected(ControllerEpoch),
    /// the controller here takes the brokers' answers from this queue
    Listens(mpsc::Sender<controller::Event>),
    Resigned,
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
    wall_ms: i64,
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

    pub(super) fn wall_ms(&self) -> i64 {
        self.0.borrow().wall_ms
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

    /// Runs a step in the world, which gets the number of this broker's machine.
    pub(super) async fn call<T: 'static>(
        &self,
        step: impl FnOnce(&mut World, usize) -> T + 'static,
    ) -> T {
        let (result, received) = oneshot::channel();
        self.out(Output::Call(Box::new(move |world, node| drop(result.send(step(world, node))))));
        match received.await {
            Ok(result) => result,
            // The process has ended.
            Err(_) => std::future::pending().await,
        }
    }

    /// Runs a step on this broker's shard.
    pub(super) async fn on_shard<T: 'static>(
        &self,
        step: impl FnOnce(&mut SimShard) -> T + 'static,
    ) -> T {
        match self.call(|world, node| world.at(node).map(|process| step(&mut process.shard))).await
        {
            Some(result) => result,
            None => unreachable!("the world runs no step of a process that has ended"),
        }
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
        line.inputs.clear();
        line.outputs.push(Output::Opened(Box::new(session), by_hand));
        client
    }
}
