//! The controller's ways to brokers: one request at a time, each repeated until it is answered.

use std::collections::{BTreeSet, VecDeque};

use broker_cluster::controller::{ControlRequest, Event as Happened, LiveBroker};
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::asks::Ask;
use super::net::{ConnectOutcome, Party, Purpose};
use super::plan::{MS, SECOND};
use super::world::{Event, World, node_of};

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
