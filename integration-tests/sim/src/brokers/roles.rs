//! Runs the broker's own [`ReplicaManager`] for the controller's requests. This file is its simulated host.
//!
//! Each request is a task, whose steps the world carries out. In runs with [`Delays`](super::slow::Delays), each step takes time.
//! Fetches, clients and faults then meet a broker in the middle of a change of roles.

use std::collections::BTreeMap;
use std::rc::Rc;

use broker_cluster::controller::ControlRequest;
use broker_cluster::controller::channel::{deletion_results, leader_and_isr_results};
use broker_cluster::replication::fence::{
    AssignedRole, StopOrder, is_for_former_run, is_for_later_epoch,
};
use broker_cluster::replication::fetchers::Following;
use broker_cluster::replication::host::{InventoryChange, OpenOutcome, ReplicaHost};
use broker_cluster::replication::replica_manager::{ConfigOf, ReplicaManager};
use broker_cluster::replication::strays::KeptIds;
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::{Log, LogConfig, LogError};
use broker_storage::shard::{Inventory, Partition, Role, ShardGone};
use proto::kafka::ErrorCode;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use tokio::sync::oneshot;

use super::asks::{Answer, Asker};
use super::facts::Seen;
use super::net::Message;
use super::plan::MS;
use super::session::{Output, Shared};
use super::task::Spawned;
use super::world::{Event, World, id_of};

/// The error code of each partition, as the controller's channel reads it from an answer.
type Results = Vec<(TopicPartition, ErrorCode)>;

/// The replicas of one run of a broker, and the requests that change their roles.
pub(super) struct Roles {
    pub(super) replicas: Rc<ReplicaManager<SimHost>>,
    /// These tasks have a line of their own, so a request without delays ends before anything else happens.
    line: Shared,
    tasks: Vec<Spawned>,
}

impl Roles {
    pub(super) fn new(id: BrokerId, inventory: Rc<Inventory>) -> Self {
        let line = Shared::default();
        let host = SimHost { line: line.clone(), inventory };
        Self { replicas: Rc::new(ReplicaManager::with_host(id, host)), line, tasks: Vec::new() }
    }
}

/// One shard and one log directory, whose folders have no topic ids.
pub(super) struct SimHost {
    line: Shared,
    inventory: Rc<Inventory>,
}

impl SimHost {
    /// Runs a step in the world, and returns when its result has reached the task.
    async fn run_step<T: 'static>(&self, step: impl FnOnce(&mut World, usize) -> T + 'static) -> T {
        let timed = |world: &mut World, node| (step(world, node), world.delay_step(node));
        let (result, delay) = self.line.call(timed).await;
        if let Some(delay) = delay {
            // The world drops the sender only together with this process.
            let _ = delay.await;
        }
        result
    }

    /// Runs a step in the world, for which the task does not wait.
    fn notify(&self, step: impl FnOnce(&mut World, usize) + 'static) {
        self.line.out(Output::Call(Box::new(step)));
    }
}

impl ReplicaHost for SimHost {
    async fn run_on_each<I: Send + 'static, T: Send + 'static>(
        &self,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> Result<T, LogError> + Clone + Send + 'static,
    ) -> Result<Vec<Result<T, LogError>>, ShardGone> {
        let run_all = move |world: &mut World, node: usize| {
            let mut results = Vec::new();
            for (partition, item) in items {
                let work = work.clone();
                let run = move |hosted: &mut Partition| work(hosted, item);
                results.push(world.run_and_observe(node, &partition, run)?);
            }
            Ok(results)
        };
        self.run_step(run_all).await
    }

    fn is_log_missing(&self, partition: &TopicPartition) -> bool {
        self.inventory.is_missing(partition)
    }

    async fn filter_unloaded(&self, mut partitions: Vec<TopicPartition>) -> Vec<TopicPartition> {
        let filtered = self.line.on_shard(move |shard| {
            partitions.retain(|partition| !shard.has_partition(partition));
            partitions
        });
        filtered.await
    }

    async fn open_log(
        replicas: &ReplicaManager<Self>,
        assigned: &AssignedRole,
        config: &ConfigOf<'_>,
        _is_retry: bool,
    ) -> Result<OpenOutcome, ErrorCode> {
        let assigned = assigned.clone();
        let config = config(&assigned.partition.topic);
        let open = move |world: &mut World, node| world.open_assigned(node, &assigned, config);
        replicas.host().run_step(open).await
    }

    async fn delete_log(
        replicas: &ReplicaManager<Self>,
        order: &StopOrder,
        _kept: &KeptIds,
    ) -> Result<(), ErrorCode> {
        let partition = order.partition.clone();
        replicas.host().run_step(move |world, node| world.delete_log(node, &partition)).await;
        Ok(())
    }

    async fn forget_deleted(&self) {
        self.run_step(|world, node| world.nodes[node].volume.forget_absent_logs()).await;
    }

    async fn update_inventory(&self, change: InventoryChange, partitions: Vec<TopicPartition>) {
        let inventory = self.inventory.clone();
        self.run_step(move |_, _| change(&inventory, &partitions)).await;
    }

    fn notify_coordinators(&self, partition: &TopicPartition, epoch: LeaderEpoch, leads: bool) {
        let partition = partition.clone();
        self.notify(move |world, node| world.tell_coordinators(node, &partition, epoch, leads));
    }

    fn follow(&self, partitions: Vec<(TopicPartition, Following)>) {
        self.notify(move |world, node| world.follow_assigned(node, partitions));
    }

    fn stop_following(&self, partition: &TopicPartition) {
        let partition = partition.clone();
        self.notify(move |world, node| {
            world.follow(node, &partition, BrokerId::NONE, LeaderEpoch::NONE);
        });
    }
}

fn epochs_of(request: &ControlRequest) -> (BrokerEpoch, ControllerEpoch) {
    let (broker, controller) = match request {
        ControlRequest::LeaderAndIsr(r) => (r.broker_epoch, r.controller_epoch),
        ControlRequest::UpdateMetadata(r) => (r.broker_epoch, r.controller_epoch),
        ControlRequest::StopReplica(r) => (r.broker_epoch, r.controller_epoch),
    };
    (BrokerEpoch(broker), ControllerEpoch(controller))
}

/// Returns the epoch in which a partition is led here.
pub(super) fn led_epoch(hosted: &Partition) -> Option<LeaderEpoch> {
    match hosted.role() {
        Role::Leader(leader) => Some(leader.epoch()),
        _ => None,
    }
}

/// Hands a request to the replicas, as the broker's handlers do. Returns `None` if they know a later controller.
async fn obey(
    replicas: &ReplicaManager<SimHost>,
    request: ControlRequest,
    config: &ConfigOf<'_>,
) -> Option<Results> {
    match request {
        ControlRequest::LeaderAndIsr(request) => {
            let answer = replicas.apply_leader_and_isr(&request, config).await;
            if answer.error_code != ErrorCode::NONE {
                return None;
            }

            let epoch = BrokerEpoch(request.broker_epoch);
            replicas.host().notify(move |world, node| {
                if let Some(process) = world.at(node) {
                    process.leadership.lease.with(|lease, _| lease.on_leader_and_isr(epoch));
                }
            });
            Some(leader_and_isr_results(&request, answer))
        }
        ControlRequest::UpdateMetadata(request) => {
            if !replicas.accept_controller(ControllerEpoch(request.controller_epoch)) {
                return None;
            }

            replicas.record_topic_ids(&request);
            let adopted = replicas.host().line.call(move |world, node| {
                world.adopt_metadata(node, &request);
                request
            });
            let request = adopted.await;
            replicas.give_up_unassigned(&request).await;
            Some(Results::new())
        }
        ControlRequest::StopReplica(request) => {
            let answer = replicas.stop_replicas(&request, &KeptIds::new()).await;
            (answer.error_code == ErrorCode::NONE).then(|| deletion_results(&request, answer))
        }
    }
}

impl World {
    /// A broker that is to take over from one that it has vouched for waits until the vouch has expired.
    pub(super) fn control_asked(&mut self, node: usize, asker: Asker, request: ControlRequest) {
        let is_misdirected = self.is_misdirected(asker.0);
        let Some(process) = self.at(node) else { return };

        // The broker ends the connection for a later epoch. The controller does so when a broker without an id refuses.
        let (epoch, _) = epochs_of(&request);
        let is_refused = is_misdirected && is_for_former_run(epoch, process.epoch);
        if is_refused || is_for_later_epoch(epoch, process.epoch) {
            self.coverage.happened("request for another epoch sent again");
            return self.send(asker.0, false, Message::Closed);
        }

        let wait_ms = match &request {
            ControlRequest::LeaderAndIsr(request) => {
                let lease = &process.leadership.lease;
                lease
                    .with(|lease, now_ms| lease.before_leader_and_isr(id_of(node), request, now_ms))
            }
            _ => 0,
        };
        if wait_ms == 0 {
            return self.begin_control(node, asker, request);
        }
        let event = Event::Obey { node, life: process.life, asker, request: Box::new(request) };
        self.coverage.happened("successor waited for its vouch");
        self.schedule(self.now + wait_ms * MS, event);
    }

    /// Starts the task of a controller's request, and runs it as far as it gets without a delay.
    pub(super) fn begin_control(&mut self, node: usize, asker: Asker, request: ControlRequest) {
        let (for_epoch, controller_epoch) = epochs_of(&request);
        let configs = self.configs_for_roles(node, &request);
        let life = self.nodes[node].lives;
        let obeyed_before = self.facts.obeyed.get(&(node, life)).copied().unwrap_or_default();
        let Some(process) = self.at(node) else { return };
        let epoch = process.epoch;
        if is_for_former_run(for_epoch, epoch) {
            self.coverage.happened("request for a former run refused");
            return self.answer_control(node, asker, Results::new());
        }

        let obeys =
            Seen::Obeys { broker: node, life, controller_epoch, obeyed_before, for_epoch, epoch };
        let replicas = process.roles.replicas.clone();
        let task = process.roles.line.spawn(async move {
            let results = obey(&replicas, request, &|topic| configs[topic].clone()).await;
            replicas.host().notify(move |world, node| {
                match results {
                    Some(_) => world.see(&obeys),
                    None => world.coverage.happened("request of a former controller refused"),
                }
                world.answer_control(node, asker, results.unwrap_or_default());
            });
        });
        process.roles.tasks.push(task);
        self.run_roles(node);
    }

    /// Polls the tasks of the controller's requests, and carries out their steps. Returns whether any had something to do.
    pub(super) fn run_roles(&mut self, node: usize) -> bool {
        let Some(process) = self.at(node).filter(|one| !one.roles.tasks.is_empty()) else {
            return false;
        };
        let (line, life) = (process.roles.line.clone(), process.life);

        let mut is_busy = false;
        while line.run_tasks() {
            is_busy = true;
            for output in line.outputs() {
                self.take_output(node, life, output);
            }
        }

        if let Some(process) = self.at(node) {
            process.roles.tasks.retain(|task| !task.borrow().is_over());
        }
        is_busy
    }

    fn answer_control(&mut self, node: usize, asker: Asker, results: Results) {
        if let Some(process) = self.at(node) {
            process.logs.on_roles_changed(&process.image);
        }
        self.answer(asker.0, asker.1, Answer::Control(results));
    }

    /// Returns the settings of each topic in which a request assigns a role.
    fn configs_for_roles(
        &self,
        node: usize,
        request: &ControlRequest,
    ) -> BTreeMap<String, LogConfig> {
        let ControlRequest::LeaderAndIsr(request) = request else {
            return BTreeMap::new();
        };
        let configs = request.topic_states.iter().map(|topic| {
            let first = TopicPartition::new(&topic.topic_name, 0);
            (topic.topic_name.to_string(), self.config_on(node, &first, true))
        });
        configs.collect()
    }

    /// Returns the end of a step's delay, if steps take time in this run.
    fn delay_step(&mut self, node: usize) -> Option<oneshot::Receiver<()>> {
        let longest = self.plan.delays?.role_step;
        let at = self.now + self.rng.next_u64() % longest;
        let (over, delay) = oneshot::channel();
        self.schedule(at, Event::PauseOver { node, life: self.nodes[node].lives, over });
        self.coverage.happened("change of roles took time");
        Some(delay)
    }

    /// Does `work` to a partition. The checks see a new leader before it can commit anything.
    fn run_and_observe<T: Send + 'static>(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<Result<T, LogError>, ShardGone> {
        let process = self.at(node).ok_or(ShardGone)?;
        let observed = process.shard.run_on(partition, move |hosted| {
            let before = led_epoch(hosted);
            let result = work(hosted)?;
            Ok((result, led_epoch(hosted).filter(|epoch| before != Some(*epoch))))
        });

        if let Ok((_, Some(epoch))) = observed {
            self.log(|| format!("broker {} leads {partition} in epoch {epoch}", node + 1));
            self.begins_to_lead(node, partition, epoch);
        }
        Ok(observed.map(|(result, _)| result))
    }

    fn open_assigned(
        &mut self,
        node: usize,
        assigned: &AssignedRole,
        config: LogConfig,
    ) -> Result<OpenOutcome, ErrorCode> {
        let AssignedRole { partition, state, .. } = assigned;
        if self.at(node).is_some_and(|process| !process.shard.has_partition(partition)) {
            self.open_log(node, partition, config);
        }

        if self.plan.loses_topic_ids {
            let folder = self.nodes[node].volume.folder(partition);
            Log::mark_adopted(&folder).map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
            if !state.isr.contains(&id_of(node)) {
                self.coverage.happened("log adopted outside the ISR");
            }
        }
        Ok(OpenOutcome::Opened)
    }

    fn follow_assigned(&mut self, node: usize, partitions: Vec<(TopicPartition, Following)>) {
        // A stopping broker starts no fetch. In some runs it does, because the controller has to cope with Apache's brokers too.
        let is_idle =
            !self.plan.seed.is_multiple_of(3) && self.at(node).is_some_and(|one| one.is_stopping);

        for (partition, Following { leader, leader_epoch, .. }) in partitions {
            if leader != BrokerId::NONE {
                let id = id_of(node);
                self.log(|| {
                    format!("broker {id}: {partition} led by {leader} in epoch {leader_epoch}")
                });
                self.nodes[node].accidents.lacks.remove(&partition);
            }
            let leader = if is_idle { BrokerId::NONE } else { leader };
            self.follow(node, &partition, leader, leader_epoch);
        }
    }

    fn adopt_metadata(&mut self, node: usize, request: &UpdateMetadataRequest) {
        let Some(process) = self.at(node) else { return };
        process.leadership.metadata.update(request);
        process.image = process.leadership.metadata.load_full();
        process.on_metadata(node);

        let live = process.image.nodes.keys().copied().map(BrokerId).collect();
        process.shard.set_live_brokers(live);
        process.leadership.lease.with(|lease, _| {
            lease.on_update_metadata();
            lease.forget_proposals(|tp| {
                let known = process.image.partition(&tp.topic, tp.partition)?;
                Some(known.partition_epoch)
            });
        });
    }
}
