//! One simulated broker: what its process has, and how it starts and ends.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::controller::{self, SubmittedIsrChange};
use broker_cluster::coordinator::AppendId;
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::txn::connections::ProducerConnections;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_common::clock::Clock;
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_service::service::leadership::overlap::Overlap;
use broker_service::service::leadership::shared_lease::WatcherGuard;
use broker_service::service::leadership::{Leadership, full_disk};
use broker_service::service::recovery::repair;
use broker_storage::fetch::session::FetchSessions;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{AppendCondition, AppendItem, Appended, SimShard};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::Origin;
use proto_client::zk_client::Credentials;
use proto_runtime::process::pause;
use proto_runtime::sync::Mutex;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::sync::{oneshot, watch};

use super::accidents::NodeAccidents;
use super::asks::{Answer, Ask, Asker};
use super::channel::Channel;
use super::coordinators::{Coordinator, Which};
use super::disk::Volume;
use super::facts::Seen;
use super::groups;
use super::local_logs::SimLogs;
use super::member::Member;
use super::net::{Party, Purpose};
use super::pipelines::Pipeline;
use super::plan::{MS, SECOND};
use super::repairs::{Repairer, Workshop};
use super::replication::{Following, IsrSender, Parked};
use super::retention::TopicSettings;
use super::roles::Roles;
use super::scrubs::Scrubber;
use super::session::{Output, Shared};
use super::shares::Shares;
use super::space::{SimReplicas, Space};
use super::task::{Spawned, Task};
use super::transactions::{self, Errands};
use super::wires::News;
use super::world::{Event, World, id_of};
use super::zookeeper::MORNING_MS;

/// Time that a clean stop gives its last steps in ZooKeeper.
const LEAVES_WITHIN: u64 = SECOND;

/// A machine and what lasts on it.
pub(super) struct Node {
    pub(super) process: Option<Process>,
    pub(super) lives: u64,
    pub(super) volume: Volume,
    pub(super) accidents: NodeAccidents,
    /// the session of its last registration
    pub(super) former: Option<Credentials>,
    /// the session of its last attempt to register
    pub(super) stored_session: Option<Credentials>,
    pub(super) paused_until: u64,
    pub(super) deferred: Vec<Event>,
    pub(super) space: Space,
    /// the session that has its registration in ZooKeeper
    pub(super) registered_by: Option<i64>,
    pub(super) heard_by_zookeeper_at: u64,
    /// without power
    pub(super) is_dark: bool,
    /// Partitions that lost records in a power cut or an accident, and have not all of them again: whether it has left the ISR
    /// since.
    pub(super) damaged: BTreeMap<TopicPartition, bool>,
}

pub(super) struct Process {
    pub(super) life: u64,
    pub(super) shared: Shared,
    task: Task,
    /// its ZooKeeper session of now
    pub(super) session: u64,
    clock: Arc<AtomicU64>,
    pub(super) shard: SimShard,
    pub(super) logs: Arc<SimLogs>,
    pub(super) settings: TopicSettings,
    pub(super) roles: Roles,
    pub(super) image: Arc<ClusterImage>,
    /// of its registration
    pub(super) epoch: BrokerEpoch,
    pub(super) following: BTreeMap<BrokerId, Following>,
    pub(super) isr: IsrSender,
    pub(super) sessions: FetchSessions,
    pub(super) parked: Vec<Parked>,
    pub(super) groups: Coordinator<GroupCoordinator>,
    pub(super) transactions: Coordinator<TransactionCoordinator>,
    pub(super) producer_connections: ProducerConnections,
    /// The connections on which idempotent producers wait for answers.
    pub(super) pipelines: BTreeMap<u64, Pipeline>,
    pub(super) overlap: Rc<Overlap>,
    pub(super) shares: Shares,
    pub(super) errands: BTreeMap<i32, Errands>,
    /// controller in this epoch
    pub(super) rules: Option<ControllerEpoch>,
    pub(super) channels: BTreeMap<BrokerId, Channel>,
    pub(super) leadership: Arc<Leadership>,
    /// the connections over which others watch this one
    pub(super) watched_over: BTreeMap<u64, WatcherGuard>,
    /// the tasks' connections, by their numbers
    pub(super) wires: BTreeMap<u64, UnboundedSender<News>>,
    /// the tasks that run beside that of the session
    _tasks: Vec<Spawned>,
    pub(super) scrubber: Scrubber,
    pub(super) workshop: Rc<Workshop>,
    pub(super) started_at: u64,
    appended: Arc<Mutex<Vec<(Appender, TopicPartition, Appended)>>>,
    /// the senders of commands that wait for the controller here
    commands: BTreeMap<u64, (Commander, Spawned)>,
    requests: mpsc::Sender<ControllerRequest>,
    /// the queue of the last controller here
    answers: Option<mpsc::Sender<controller::Event>>,
    next_command: u64,
    pub(super) is_stopping: bool,
    /// ends the task, unless that has been done
    stop: Option<watch::Sender<bool>>,
    /// what has come before the registration
    pub(super) early: Vec<(Asker, Ask)>,
    /// committed up to here, as far as that was looked at
    pub(super) looked: BTreeMap<TopicPartition, i64>,
}

impl Process {
    /// Queues a request for the controller that may be in this broker. Its answer is dropped if there is none.
    pub(super) fn ask_controller(&self, request: ControllerRequest) {
        let _ = self.requests.try_send(request);
    }

    pub(super) fn tell_controller(&self, event: controller::Event) {
        let sent = self.answers.as_ref().map(|queue| queue.try_send(event));
        assert!(
            !matches!(sent, Some(Err(mpsc::error::TrySendError::Full(_)))),
            "a real channel would wait"
        );
    }

    pub(super) fn set_clock(&self, now_ms: u64) {
        self.clock.store(now_ms, Ordering::Release);
    }
}

/// Origin of an append.
#[derive(Debug, Clone, Copy)]
pub(super) enum Appender {
    Client(Asker),
    Coordinator(Which, AppendId),
    /// a broker that coordinates transactions
    Marker(Asker),
}

pub(super) fn to_append(partition: TopicPartition, records: Bytes) -> AppendItem {
    AppendItem { partition, records, checked: None, provided: AppendCondition::Nothing }
}

/// Sender of a request to the controller.
#[derive(Debug, Clone, Copy)]
pub(super) enum Commander {
    Asker(Asker),
    /// the broker that it is in
    Own,
}

impl World {
    pub(super) fn process(&self, node: usize, life: u64) -> Option<&Process> {
        let process = self.nodes.get(node)?.process.as_ref()?;
        (process.life == life).then_some(process)
    }

    pub(super) fn process_mut(&mut self, node: usize, life: u64) -> Option<&mut Process> {
        let process = self.nodes.get_mut(node)?.process.as_mut()?;
        (process.life == life).then_some(process)
    }

    /// A broker that is there.
    pub(super) fn at(&mut self, node: usize) -> Option<&mut Process> {
        self.nodes.get_mut(node)?.process.as_mut()
    }

    /// The broker that rules in the latest epoch.
    pub(super) fn controller(&self) -> Option<usize> {
        let rules = |node: &usize| self.nodes[*node].process.as_ref()?.rules;
        (0..self.nodes.len()).filter(|node| rules(node).is_some()).max_by_key(rules)
    }

    pub(super) fn start(&mut self, index: usize) {
        if self.nodes[index].process.is_some() || self.now < self.nodes[index].accidents.off_until {
            return;
        }
        self.nodes[index].is_dark = false;
        let Some((dirs, inventory)) = self.open_volume(index) else { return };
        self.note_missing_logs(index);
        self.log(|| format!("broker {} starts", index + 1));
        let clock = Arc::new(AtomicU64::new(self.now / MS));
        let max_lag = Duration::from_millis(self.plan.max_lag_ms);
        let leadership = self.new_leadership(index);
        let (node, limits) = (&mut self.nodes[index], &self.plan.limits);
        let is_key_added = self.plan.adds_key_after_power_cut && node.volume.has_lost_power;
        let syncs_first = self.plan.syncs_first() || is_key_added;
        node.lives += 1;
        let (id, life) = (id_of(index), node.lives);
        let shared = Shared::default();
        shared.set_time(MORNING_MS + (self.now / MS) as i64);
        let inventory = Rc::new(inventory);
        let roles = Roles::new(id, inventory.clone());
        #[allow(
            clippy::arc_with_non_send_sync,
            reason = "the real broker shares its logs among threads"
        )]
        let logs = Arc::new(SimLogs::new(inventory, roles.replicas.clone(), shared.clone()));
        let (stop, is_stopped) = watch::channel(false);
        let (requests, commands) = mpsc::channel(1024);
        let is_registered = Rc::new(Cell::new(false));
        let overlap = Rc::<Overlap>::default();
        let member = Member {
            id,
            seed: self.plan.seed ^ (id.get() as u64) << 32 ^ life << 40,
            session_ms: self.plan.session_timeout_ms(),
            lease_ms: self.plan.lease_ms,
            leadership: leadership.clone(),
            clock: Clock::manual(self.uptime_ms.clone()),
            epoch: BrokerEpoch::NONE.into(),
            is_registered: is_registered.clone(),
            former: node.stored_session.clone().filter(|_| node.volume.has_session),
            dirs,
            ids: OnceCell::new(),
            recovery_timeout_ms: self.plan.recovery_timeout_ms,
            is_node: self.plan.elects_as_nodes,
            accepts_loss: node.accidents.accepts_loss,
            stored_topic: self.plan.has_accidents().then_some(self.plan.topic),
            logs: logs.clone(),
            searches_retries: self.plan.announces(index, life),
            overlap: (self.plan.max_in_flight > 1).then(|| overlap.clone()),
            metrics: Arc::default(),
            shared: shared.clone(),
        };
        let shard = SimShard::new(max_lag, syncs_first, Clock::manual(clock.clone()));
        let replicas = SimReplicas { shared: shared.clone(), view: shard.view(), is_registered };
        let mut tasks = vec![shared.spawn(full_disk::run(leadership.clone(), replicas))];
        let workshop = Rc::<Workshop>::default();
        if self.plan.needs_repairs() {
            let repairer = Repairer {
                leadership: leadership.clone(),
                view: shard.view(),
                shared: shared.clone(),
                workshop: workshop.clone(),
            };
            tasks.push(shared.spawn(repair::run(repairer)));
        }
        let process = Process {
            life,
            shared,
            task: Task::new(member.run(commands, is_stopped)),
            session: 0,
            clock,
            shard,
            logs,
            settings: TopicSettings::new(self.plan.topic),
            roles,
            image: Arc::default(),
            epoch: BrokerEpoch::NONE,
            following: BTreeMap::new(),
            isr: IsrSender::default(),
            sessions: FetchSessions::new(limits.max_incremental_fetch_session_cache_slots, || 0),
            parked: Vec::new(),
            groups: Coordinator::new(groups::machine(limits, self.now, id, life)),
            transactions: Coordinator::new(transactions::machine(limits, self.now)),
            producer_connections: ProducerConnections::default(),
            pipelines: BTreeMap::new(),
            overlap,
            shares: Shares::new(),
            errands: BTreeMap::new(),
            rules: None,
            channels: BTreeMap::new(),
            leadership,
            watched_over: BTreeMap::new(),
            wires: BTreeMap::new(),
            _tasks: tasks,
            scrubber: Scrubber::default(),
            workshop,
            started_at: self.now,
            appended: Arc::default(),
            commands: BTreeMap::new(),
            requests,
            answers: None,
            next_command: 0,
            is_stopping: false,
            stop: Some(stop),
            early: Vec::new(),
            looked: BTreeMap::new(),
        };
        process.shard.tolerate_full_disk(id);
        node.process = Some(process);
        self.load_logs(index);
        self.check_clock(index);
        self.check_space(index);
        let every = (self.plan.max_lag_ms * MS / 8).max(MS);
        self.schedule(self.now + every, Event::CheckFollowers { node: index, life });
        self.schedule(self.now + SECOND, Event::Checkpoint { node: index, life });
        self.plan_scrub(index, life);
        self.plan_cleaning(index, life);
        self.settle(index);
    }

    /// `kill -9`.
    pub(super) fn kill(&mut self, node: usize) {
        self.log(|| format!("broker {} is killed", node + 1));
        self.drop_conns(node, false);
        self.end_process(node);
    }

    pub(super) fn end_process(&mut self, index: usize) {
        self.see(&Seen::LosesSession { broker: index });
        self.drop_sessions(index);
        self.facts.accidents.outdated.remove(&index);
        let node = &mut self.nodes[index];
        if let Some(process) = node.process.take() {
            node.volume.run = process.logs.inventory.run();
            for (partition, offsets) in process.shard.offsets() {
                let synced = node.volume.synced.entry(partition).or_default();
                *synced = offsets.recovery_point.max(*synced);
            }
        }
        node.deferred.clear();
        node.paused_until = 0;
        self.apply_disk_changes(index);
    }

    pub(super) fn cut_power(&mut self, index: usize) {
        self.log(|| format!("broker {} loses power", index + 1));
        self.drop_conns(index, true);
        self.lose_copies(index, true, |world| world.lose_unsynced(index));
        let node = &mut self.nodes[index];
        (node.is_dark, node.volume.has_lost_power) = (true, true);
        // Without a proof, the next boot ignores the session file. Runs without accidents are too short to wait for that session's end.
        node.volume.has_session &= node.volume.is_end_proved || !self.plan.has_accidents();
        self.end_process(index);
    }

    /// The operator stops it, and starts it again a moment later.
    pub(super) fn begin_stop(&mut self, node: usize) {
        self.log(|| format!("broker {} is to stop", node + 1));
        self.see(&Seen::Stops { broker: node });
        let Some(process) = self.at(node) else { return };
        process.is_stopping = true;
        process.overlap.begin_stop();
        let life = process.life;
        // controlled.shutdown.max.retries and its backoff, or so
        self.schedule(self.now + 4 * SECOND, Event::StopAnyway { node, life });
        self.ask_to_stop(node);
    }

    pub(super) fn ask_to_stop(&mut self, node: usize) {
        let Some(process) = self.at(node).filter(|process| process.is_stopping) else {
            return;
        };
        let (life, id) = (process.life, process.image.controller_id);
        match id.and_then(|id| usize::try_from(id - 1).ok()) {
            Some(controller) => {
                let purpose = Purpose::Stop;
                let client = Party::Broker { node, life, purpose };
                self.dial(client, controller);
            }
            None => self.schedule(self.now + 500 * MS, Event::AskToStop { node, life }),
        }
    }

    /// Ends a broker's part in the cluster, when all has been handed over or that has taken too long.
    pub(super) fn leave_cluster(&mut self, node: usize) {
        let Some(process) = self.at(node) else { return };
        let Some(stop) = process.stop.take() else { return };
        stop.send_replace(true);
        process.rules = None;
        let life = process.life;
        self.schedule(self.now + LEAVES_WITHIN, Event::Stop { node, life });
    }

    /// Closes the logs and the session, and ends the process.
    pub(super) fn stop(&mut self, node: usize) {
        self.log(|| format!("broker {} stops", node + 1));
        let Some(process) = self.at(node) else { return };
        let (is_clean, session) = (process.shard.close(), process.session);
        let is_clean = is_clean && process.logs.inventory.unsettled_dirs().is_empty();
        self.checkpoint(node);
        self.nodes[node].volume.was_clean = is_clean;
        self.nodes[node].volume.is_end_proved = true;
        // Its session closes, unless ZooKeeper is out of reach. So the next start still has the credentials.
        if let Some(link) = self.sessions.get_mut(&session) {
            link.owner = None;
        }
        self.end_process(node);
        self.drive(session);
        self.drop_conns(node, false);
        self.schedule(self.now + 300 * MS, Event::Start { node });
        self.coverage.happened("broker stopped in good order");
    }

    /// Does all that there is to do in a broker.
    pub(super) fn settle(&mut self, node: usize) {
        let now_ms = self.now / MS;
        loop {
            let Some(process) = self.at(node) else { return };
            process.set_clock(now_ms);
            let mut is_busy = self.run_roles(node);
            is_busy |= self.run_task(node);
            is_busy |= self.appends_are_done(node);
            is_busy |= self.begin_produces(node);
            is_busy |= self.coordinate(node);
            is_busy |= self.run_shares(node);
            self.observe(node);
            self.ask_for_isrs(node);
            if !is_busy {
                break;
            }
        }
        self.answer_parked(node);
        self.begin_syncs(node);
    }

    fn run_task(&mut self, node: usize) -> bool {
        self.update_workshop(node);
        let wall_ms = MORNING_MS + (self.now / MS) as i64;
        let Some(process) = self.at(node) else {
            return false;
        };
        process.shared.set_time(wall_ms);
        let mut is_busy = process.task.run();
        is_busy |= process.shared.run_tasks();
        let (outputs, life) = (process.shared.outputs(), process.life);
        for (time, over) in pause::take_simulated() {
            let at = self.now + time.as_micros() as u64;
            self.schedule(at, Event::PauseOver { node, life, over });
        }
        for output in outputs {
            is_busy = true;
            self.take_output(node, life, output);
        }
        let own: Vec<u64> = self
            .sessions
            .iter()
            .filter(|(_, link)| link.owner == Some((node, life)))
            .map(|(id, _)| *id)
            .collect();
        for id in own {
            is_busy |= self.drive(id);
        }
        is_busy
    }

    pub(super) fn take_output(&mut self, node: usize, life: u64, output: Output) {
        let Some(process) = self.process_mut(node, life) else {
            return;
        };
        match output {
            Output::Opened(session, by_hand) => {
                let id = self.open_session(Some((node, life)), *session, by_hand);
                if let Some(process) = self.at(node) {
                    process.session = id;
                }
            }
            Output::Call(step) => step(self, node),
            Output::WrongCluster => self.on_wrong_cluster(node),
            Output::Surveyed { accepts_loss } => {
                self.nodes[node].volume.has_lost_power = false;
                self.judge_survey(node, accepts_loss);
            }
            Output::Settings(stored) => process.settings.adopt(stored),
            Output::Left => self.stop(node),
            Output::Registers(credentials) => {
                self.nodes[node].stored_session = Some(credentials);
                self.nodes[node].volume.has_session = true;
                // The seed decides which machines are Raspberry Pis.
                self.nodes[node].volume.is_end_proved = (self.plan.seed >> node) & 1 == 1;
            }
            Output::Registered(epoch, credentials) => {
                process.epoch = epoch;
                let early = std::mem::take(&mut process.early);
                let is_stopping = process.is_stopping;
                self.see(&Seen::GainsSession { broker: node });
                if is_stopping {
                    self.see(&Seen::Stops { broker: node });
                }
                self.nodes[node].former = Some(credentials);
                self.log(|| format!("broker {} registered, epoch {epoch}", node + 1));
                for (asker, ask) in early {
                    self.serve(node, asker, ask);
                }
            }
            Output::NewEpoch(epoch) => {
                process.epoch = epoch;
                self.log(|| format!("broker {} registered again, epoch {epoch}", node + 1));
                self.coverage.happened("replaced broker registered again");
            }
            Output::Elected(epoch) => {
                process.rules = Some(epoch);
                self.log(|| format!("broker {} is the controller of epoch {epoch}", node + 1));
                self.coverage.happened("controller elected");
            }
            Output::Resigned => {
                process.rules = None;
                self.log(|| format!("broker {} resigns", node + 1));
                self.coverage.happened("controller resigned");
            }
            Output::Listens(queue) => process.answers = Some(queue),
            Output::Open(broker) => self.open_channel(node, &broker),
            Output::Close(id) => self.close_channel(node, id),
            Output::Send(id, request) => self.send_control(node, id, request),
            Output::IsrChanged(command, answer) => match process.commands.remove(&command) {
                Some((Commander::Asker((conn, number)), _)) => {
                    self.answer(conn, number, Answer::Isr(answer));
                }
                Some((Commander::Own, _)) => self.isrs_answered(node, answer),
                None => {}
            },
            Output::ShutDown(command, answer) => {
                if let Some((Commander::Asker((conn, number)), _)) =
                    process.commands.remove(&command)
                {
                    let client = self.conns.get(&conn).map(|conn| conn.client);
                    if let (Ok(_), Some(Party::Broker { node, life, .. })) = (&answer, client) {
                        // a controller that stood still may answer a run that is over
                        if self.nodes[node].lives == life {
                            self.see(&Seen::HandedOver { broker: node });
                        }
                    }
                    self.answer(conn, number, Answer::ShutDown(answer));
                }
            }
            Output::Wire(number, order) => self.carry_out(node, &number, order),
            Output::GaveUp(why) => {
                self.log(|| format!("broker {} gives up: {why}", node + 1));
                self.kill(node);
                self.schedule(self.now + SECOND, Event::Start { node });
            }
        }
    }

    /// Asks the controller that may be in this broker. `report` passes the answer on, with the number of the command.
    pub(super) fn command<T: 'static>(
        &mut self,
        node: usize,
        who: Commander,
        request: impl FnOnce(oneshot::Sender<Result<T, ErrorCode>>) -> ControllerRequest,
        report: fn(u64, Result<T, ErrorCode>) -> Output,
    ) {
        let Some(process) = self.at(node) else { return };
        let (answer, answered) = oneshot::channel();
        process.ask_controller(request(answer));

        process.next_command += 1;
        let (shared, number) = (process.shared.clone(), process.next_command);
        let task = process.shared.spawn(async move {
            let answer = answered.await.unwrap_or(Err(ErrorCode::NOT_CONTROLLER));
            shared.out(report(number, answer));
        });
        process.commands.insert(number, (who, task));
    }

    pub(super) fn change_isr(
        &mut self,
        node: usize,
        who: Commander,
        (leader, broker_epoch): (BrokerId, BrokerEpoch),
        proposals: Vec<SubmittedIsrChange>,
    ) {
        let request =
            |answer| ControllerRequest::ChangeIsr { leader, broker_epoch, proposals, answer };
        self.command(node, who, request, Output::IsrChanged);
    }

    pub(super) fn append(&mut self, node: usize, item: AppendItem, needs_all: bool, who: Appender) {
        let Some(process) = self.at(node) else { return };
        let origin = match who {
            Appender::Client(_) => Origin::Client,
            _ => Origin::Coordinator,
        };
        let (done, partition) = (process.appended.clone(), item.partition.clone());
        let when = move |appended: Vec<Appended>| {
            let mut done = done.lock();
            done.extend(appended.into_iter().map(|one| (who, partition.clone(), one)));
        };
        let shard = &mut process.shard;
        shard.append(item, origin, needs_all, Box::new(when));
    }

    fn appends_are_done(&mut self, node: usize) -> bool {
        let Some(process) = self.at(node) else {
            return false;
        };
        let appended = process.appended.clone();
        let done = std::mem::take(&mut *appended.lock());
        let is_busy = !done.is_empty();
        if is_busy {
            // what is committed is looked at first
            self.observe(node);
        }
        for (who, partition, appended) in done {
            let result = match (appended.result, appended.uncommitted) {
                (Ok(info), None) => Ok(info.first_offset),
                (Ok(_), Some(why)) => Err(why),
                (Err(e), _) => {
                    self.log(|| format!("broker {}: append refused: {e}", node + 1));
                    Err(e.code())
                }
            };
            match who {
                Appender::Client((conn, number)) => {
                    // The real broker would wait for its lease first, and then decide in the same way.
                    let client = self.client_at(conn).map(|at| &self.clients[at]);
                    let is_committed = client.is_none_or(|one| one.sent_with_acks_one().is_empty());
                    let result = result.and_then(|offset| {
                        match is_committed || self.may_acknowledge(node, &partition) {
                            true => Ok(offset),
                            false => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                        }
                    });
                    if let Ok(offset) = result {
                        self.observe_append(node, conn, offset);
                    }
                    self.answer_in_turn(node, (conn, number), Answer::Produced(result));
                }
                Appender::Coordinator(which, id) => {
                    self.coordinator_appended(node, which, id, result);
                }
                Appender::Marker((conn, number)) => {
                    let code = result.err().unwrap_or(ErrorCode::NONE);
                    self.answer(conn, number, Answer::Marked(code));
                }
            }
        }
        is_busy
    }
}
