//! The controller's ways to brokers: one request at a time, each repeated until it is answered.

use std::collections::{BTreeSet, VecDeque};

use broker_cluster::controller::{ControlRequest, Event as Happened, LiveBroker};
use broker_cluster::replication::fence::{
    AssignedRole, AssignmentAction, StopOrder, is_for_former_run, is_for_later_epoch,
};
use broker_cluster::replication::missing_logs::{MissingLogAction, action_for};
use broker_cluster::replication::replica_manager::{TakenRole, apply_role};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::asks::{Answer, Ask, Asker};
use super::facts::Seen;
use super::net::{ConnectOutcome, Message, Party, Purpose};
use super::plan::{MS, SECOND};
use super::world::{Event, World, id_of, node_of};

/// Between two tries after a connection that was short, and before a request is repeated.
const BACKOFF: u64 = 100 * MS;

/// The way to one broker.
pub(super) struct Channel {
    queue: VecDeque<ControlRequest>,
    conn: Option<u64>,
    is_connected: bool,
    /// the first request of the queue is on its way
    is_asked: bool,
    connected_at: u64,
}

fn epochs_of(request: &ControlRequest) -> (BrokerEpoch, ControllerEpoch) {
    let (broker, controller) = match request {
        ControlRequest::LeaderAndIsr(r) => (r.broker_epoch, r.controller_epoch),
        ControlRequest::UpdateMetadata(r) => (r.broker_epoch, r.controller_epoch),
        ControlRequest::StopReplica(r) => (r.broker_epoch, r.controller_epoch),
    };
    (BrokerEpoch(broker), ControllerEpoch(controller))
}

impl World {
    pub(super) fn open_channel(&mut self, node: usize, broker: &LiveBroker) {
        self.close_channel(node, broker.id);
        let channel = Channel {
            queue: VecDeque::new(),
            conn: None,
            is_connected: false,
            is_asked: false,
            connected_at: 0,
        };
        if let Some(process) = self.at(node) {
            process.channels.insert(broker.id, channel);
        }
        self.connect_channel(node, broker.id);
    }

    pub(super) fn close_channel(&mut self, node: usize, id: BrokerId) {
        let closed = self.at(node).and_then(|process| process.channels.remove(&id));
        if let Some(conn) = closed.and_then(|channel| channel.conn) {
            self.hang_up(conn);
        }
    }

    pub(super) fn connect_channel(&mut self, node: usize, id: BrokerId) {
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let idle = process.channels.get(&id).is_some_and(|c| c.conn.is_none());
        if !idle {
            return;
        }
        let purpose = Purpose::Channel(id);
        let client = Party::Broker { node, life, purpose };
        let conn = self.dial(client, node_of(id));
        if let Some(channel) = self.at(node).and_then(|p| p.channels.get_mut(&id)) {
            channel.conn = Some(conn);
            channel.is_connected = false;
        }
    }

    pub(super) fn channel_dialled(
        &mut self,
        node: usize,
        id: BrokerId,
        conn: u64,
        tried: ConnectOutcome,
    ) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let Some(channel) = process.channels.get_mut(&id).filter(|c| c.conn == Some(conn)) else {
            return;
        };
        if tried == ConnectOutcome::Connected {
            (channel.is_connected, channel.connected_at) = (true, now);
            return self.send_next(node, id);
        }
        channel.conn = None;
        self.schedule(now + BACKOFF, Event::Channel { node, life, id });
    }

    pub(super) fn channel_broken(&mut self, node: usize, id: BrokerId, conn: u64) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let Some(channel) = process.channels.get_mut(&id).filter(|c| c.conn == Some(conn)) else {
            return;
        };
        (channel.conn, channel.is_connected, channel.is_asked) = (None, false, false);
        // a port forwarder accepts the connection for an absent broker, and then closes it
        let was_short = now - channel.connected_at < SECOND;
        let at = if was_short { now + BACKOFF } else { now + 1 };
        self.schedule(at, Event::Channel { node, life, id });
    }

    pub(super) fn send_control(&mut self, node: usize, id: BrokerId, request: ControlRequest) {
        self.log(|| {
            let what = match &request {
                ControlRequest::LeaderAndIsr(_) => "LeaderAndIsr",
                ControlRequest::UpdateMetadata(_) => "UpdateMetadata",
                ControlRequest::StopReplica(_) => "StopReplica",
            };
            format!("controller {} sends {id} {what}", node + 1)
        });
        if let Some(channel) = self.at(node).and_then(|p| p.channels.get_mut(&id)) {
            channel.queue.push_back(request);
        }
        self.send_next(node, id);
    }

    fn send_next(&mut self, node: usize, id: BrokerId) {
        let Some(channel) = self.at(node).and_then(|p| p.channels.get_mut(&id)) else {
            return;
        };
        let (Some(conn), Some(request)) = (channel.conn, channel.queue.front()) else {
            return;
        };
        if channel.is_connected && !channel.is_asked {
            channel.is_asked = true;
            let ask = Ask::Control(request.clone());
            self.ask(conn, ask);
        }
    }

    pub(super) fn control_answered(
        &mut self,
        node: usize,
        id: BrokerId,
        results: Vec<(TopicPartition, ErrorCode)>,
    ) {
        let Some(process) = self.at(node) else { return };
        let Some(channel) = process.channels.get_mut(&id) else {
            return;
        };
        channel.is_asked = false;
        let broker = id;
        let event = match channel.queue.pop_front() {
            Some(ControlRequest::LeaderAndIsr(_)) => Some(Happened::Assigned { broker, results }),
            Some(ControlRequest::StopReplica(_)) => Some(Happened::Stopped { broker, results }),
            _ => None,
        };
        if let Some(event) = event {
            process.tell_controller(event);
        }
        self.send_next(node, id);
    }

    // ---- what a broker does with the controller's requests ------------------------------------------------------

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
            return self.answer_control(node, asker, request);
        }
        let event = Event::Obey { node, life: process.life, asker, request: Box::new(request) };
        self.coverage.happened("successor waited for its vouch");
        self.schedule(self.now + wait_ms * MS, event);
    }

    pub(super) fn answer_control(&mut self, node: usize, asker: Asker, request: ControlRequest) {
        let results = self.obey(node, request);
        if let Some(process) = self.at(node) {
            process.logs.on_roles_changed(&process.image);
        }
        self.answer(asker.0, asker.1, Answer::Control(results));
    }

    fn obey(&mut self, node: usize, request: ControlRequest) -> Vec<(TopicPartition, ErrorCode)> {
        let Some(process) = self.at(node) else {
            return Vec::new();
        };
        let (epoch, controller_epoch) = epochs_of(&request);
        let current = process.epoch;
        if is_for_former_run(epoch, current) {
            self.coverage.happened("request for a former run refused");
            return Vec::new();
        }
        if !process.fence.accept_controller(controller_epoch) {
            self.coverage.happened("request of a former controller refused");
            return Vec::new();
        }
        self.see(&Seen::Obeys {
            broker: node,
            life: self.nodes[node].lives,
            controller_epoch,
            for_epoch: epoch,
            epoch: current,
        });
        match request {
            ControlRequest::LeaderAndIsr(request) => {
                let results = AssignedRole::from_request(&request)
                    .into_iter()
                    .map(|assigned| {
                        let partition = assigned.partition.clone();
                        let code = self.assign(node, assigned).err();
                        (partition, code.unwrap_or(ErrorCode::NONE))
                    })
                    .collect();
                if let Some(process) = self.at(node) {
                    process.leadership.lease.with(|lease, _| lease.on_leader_and_isr(epoch));
                }
                results
            }
            ControlRequest::UpdateMetadata(request) => {
                if let Some(process) = self.at(node) {
                    process.leadership.metadata.update(&request);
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
                let unassigned = self.at(node).map(|one| one.fence.find_unassigned(&request));
                for stop in unassigned.unwrap_or_default() {
                    let _ = self.stop_replica(node, &stop);
                }
                Vec::new()
            }
            ControlRequest::StopReplica(request) => StopOrder::from_request(&request)
                .into_iter()
                .filter_map(|stopped| {
                    let code = self.stop_replica(node, &stopped).err();
                    // the controller learns what is gone, as from the real channel
                    let removed = stopped.delete.then_some(stopped.partition);
                    Some((removed?, code.unwrap_or(ErrorCode::NONE)))
                })
                .collect(),
        }
    }

    fn assign(&mut self, node: usize, mut assigned: AssignedRole) -> Result<(), ErrorCode> {
        let id = id_of(node);
        let partition = assigned.partition.clone();
        let gone = ErrorCode::KAFKA_STORAGE_ERROR;
        let process = self.at(node).ok_or(gone)?;
        let meaning = process.fence.check(&assigned)?;
        if meaning == AssignmentAction::Repeats {
            return Err(ErrorCode::STALE_CONTROLLER_EPOCH);
        }
        if meaning == AssignmentAction::Opens && process.logs.inventory.is_missing(&partition) {
            match action_for(id, &assigned.state) {
                MissingLogAction::Create => {}
                MissingLogAction::Wait => return Ok(()),
                MissingLogAction::Refuse => return Err(gone),
            }
        }
        if meaning == AssignmentAction::Opens && !process.shard.has_partition(&partition) {
            self.open_log(node, &partition);
        }
        if meaning == AssignmentAction::Opens && self.plan.loses_topic_ids {
            let folder = self.nodes[node].volume.folder(&partition);
            broker_storage::log::Log::mark_adopted(&folder).map_err(|_| gone)?;
            if !assigned.state.isr.contains(&id) {
                self.coverage.happened("log adopted outside the ISR");
            }
        }
        let process = self.at(node).ok_or(gone)?;
        if process.fence.only_adds_topic_id(&assigned) {
            return Ok(());
        }
        let state = assigned.state.clone();
        let taken = process.shard.run_on(&partition, move |hosted| apply_role(hosted, id, &state));
        let TakenRole { has_led, is_withheld } = taken.map_err(|e| e.code())?;
        process.logs.set_withheld(&partition, is_withheld);
        if is_withheld {
            assigned.state.leader = BrokerId::NONE;
        }
        process.fence.record_role(&assigned);
        let leads = assigned.state.leader == id;
        let epoch = assigned.state.leader_epoch;
        if has_led != leads {
            self.tell_coordinators(node, &partition, epoch, leads);
        }
        self.log(|| {
            let AssignedRole { state, .. } = &assigned;
            format!(
                "broker {id}: {partition} led by {} in epoch {epoch}, in sync {:?}",
                state.leader, state.isr
            )
        });
        if leads {
            self.begins_to_lead(node, &partition, epoch);
        } else if assigned.state.leader != BrokerId::NONE {
            self.nodes[node].accidents.lacks.remove(&partition);
        }

        // A stopping broker starts no fetch. In some runs it does, because the controller has to cope with Apache's brokers too.
        let is_idle =
            !self.plan.seed.is_multiple_of(3) && self.at(node).is_some_and(|one| one.is_stopping);
        let leader = if leads || is_idle { BrokerId::NONE } else { assigned.state.leader };
        self.follow(node, &partition, leader, epoch);
        Ok(())
    }

    fn stop_replica(&mut self, node: usize, stopped: &StopOrder) -> Result<(), ErrorCode> {
        let partition = &stopped.partition;
        let process = self.at(node).ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        let known = process.fence.check_stop(stopped)?;
        process.fence.record_stopped(stopped);
        process.logs.set_withheld(partition, false);
        let epoch = known.map_or(stopped.leader_epoch, |known| known.leader_epoch);
        if stopped.delete {
            process.shard.remove(partition);
            process.looked.remove(partition);
        } else {
            let nobody = broker_storage::partition::Assignment {
                leader: BrokerId::NONE,
                leader_epoch: epoch,
                ..Default::default()
            };
            let idle = move |hosted: &mut broker_storage::shard::Partition| {
                hosted.become_follower(&nobody);
                Ok(())
            };
            let _ = process.shard.run_on(partition, idle);
        }
        if known.is_some_and(|known| known.leads) {
            self.tell_coordinators(node, partition, epoch, false);
        }
        self.follow(node, partition, BrokerId::NONE, epoch);
        if stopped.delete {
            self.delete_log(node, partition);
        }
        Ok(())
    }

    /// Makes the current controller balance the leaders.
    pub(super) fn balance(&mut self) {
        let all: BTreeSet<usize> = (0..self.nodes.len()).collect();
        for node in all {
            if let Some(process) = self.at(node).filter(|process| process.rules.is_some()) {
                process.tell_controller(Happened::BalanceLeaders);
                self.settle(node);
            }
        }
    }
}
