//! Looks at brokers as they run: what they commit, what they begin with when they lead, what is written in ZooKeeper.

use std::ops::Range;

use broker_common::ids::{ControllerEpoch, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::{BrokerInfo, LeaderAndIsr, LeaseMark};
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::paths;
use broker_storage::log::Offsets;
use broker_storage::shard::Role;
use proto::records::{Batches, EndTxnMarker};

use super::asks::Answer;
use super::broker::Process;
use super::disk::entries;
use super::facts::{Entry, Seen};
use super::group_facts::GroupEvent;
use super::net::Party;
use super::operator::LATE_TOPIC;
use super::plan::{MS, SECOND};
use super::roles::led_epoch;
use super::scenarios::UNCLEAN;
use super::transactional::marker_of;
use super::world::{Event, World};
use super::zookeeper::{Change, Op};

/// Number of records below the committed offset that are compared when a broker begins to lead.
const TAIL: i64 = 8;

/// Time in which a cluster without faults has to recover, with a session of 6 s at most.
const HEALS_WITHIN: u64 = 12 * SECOND;
const SESSION_IN_THAT: u64 = 6 * SECOND;
/// Further time in which groups remove their dead members, rebalance, and work off their backlog.
const GROUPS_SETTLE_WITHIN: u64 = 4 * SECOND;

impl World {
    /// Records what leaders on this node have committed since the last look.
    pub(super) fn observe(&mut self, node: usize) {
        self.lower_checkpoints(node);
        let Some(process) = self.at(node) else { return };
        let mut passed = Vec::new();
        for hosted in process.shard.partitions() {
            if !matches!(hosted.role(), Role::Leader(_)) {
                continue;
            }
            let high_watermark = hosted.log.high_watermark();
            let looked = process.looked.entry(hosted.name.clone()).or_default();
            if high_watermark > *looked {
                passed.push((hosted.name.clone(), *looked, high_watermark));
                *looked = high_watermark;
            }
        }
        passed.sort();
        for (partition, from, to) in passed {
            let bytes = self.read_log(node, &partition, from, to);
            let known = self.facts.committed.get(&partition).map_or(0, Vec::len) as i64;
            self.see(&Seen::Commits {
                broker: node,
                partition: &partition,
                records: &entries(&bytes, from, to),
            });
            if self.plan.has_accidents() {
                self.record_commits(&partition, &bytes, from, to);
            }
            if self.plan.transactional > 0 {
                self.see_transactions(&partition, &bytes, known..to);
            }
            if known < to {
                self.look_in_sync(&partition);
                self.look_on_disks(&partition);
            }
        }
    }

    /// Compares the last committed record with what is there on all that are in sync and run. A broker that has lost records
    /// in a power cut stays in the ISR until the cluster learns of it.
    fn look_in_sync(&mut self, partition: &TopicPartition) {
        let committed = self.facts.committed.get(partition);
        let last = committed.and_then(|all| Some((all.len() as i64 - 1, *all.last()?)));
        let state = self.facts.states.get(partition);
        let (Some((offset, committed)), Some(state)) = (last, state) else {
            return;
        };
        let in_sync: Vec<usize> = state.isr.iter().map(|id| *id as usize - 1).collect();
        // A leader that has deleted a record no longer compares it. Its followers delete theirs with the next answer.
        let leader = usize::try_from(state.leader - 1).ok();
        if leader.is_some_and(|leader| self.has_expired(leader, partition, offset)) {
            return;
        }
        for broker in in_sync {
            let node = &self.nodes[broker];
            // A start may cut a damaged log. The broker reports that before it registers, and cannot lead until then.
            let has_log = |process: &Process| {
                process.epoch.known().is_some() && process.shard.has_partition(partition)
            };
            let is_here = node.process.as_ref().is_some_and(has_log);
            let is_exempt = node.damaged.contains_key(partition) || &*partition.topic == UNCLEAN;
            if !is_here || is_exempt || self.has_expired(broker, partition, offset) {
                continue;
            }
            let there = self.records(broker, partition, offset, offset + 1);
            self.see(&Seen::InSync {
                broker,
                partition,
                offset,
                committed,
                there: there.first().map(|(_, entry)| *entry),
            });
        }
    }

    /// Records the transactions in newly committed batches.
    fn see_transactions(&mut self, partition: &TopicPartition, bytes: &[u8], new: Range<i64>) {
        let now = self.now;
        for batch in Batches::new(bytes).map_while(Result::ok) {
            let (header, offset) = (&batch.header, batch.header.last_offset());
            if !header.is_transactional() || !new.contains(&offset) {
                continue;
            }
            let producer = header.producer_id;
            if !header.is_control() {
                self.see(&Seen::Writes {
                    partition,
                    producer,
                    records: &entries(batch.bytes, new.start, new.end),
                    now,
                });
                continue;
            }
            if let Some(EndTxnMarker { commit, .. }) = marker_of(&batch) {
                self.see(&Seen::Ends { partition, producer, offset, commit });
            }
        }
    }

    /// Whether retention has deleted a record on a broker, or compaction may have.
    fn has_expired(&mut self, node: usize, partition: &TopicPartition, offset: i64) -> bool {
        if offset < self.facts.compacted_end(partition) {
            return true;
        }
        let expires = self.plan.retention_ms.is_some();
        let log = self.at(node).and_then(|one| one.shard.log_mut(partition));
        expires && log.is_some_and(|log| offset < log.first_offset())
    }

    fn records(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        from: i64,
        to: i64,
    ) -> Vec<(i64, Entry)> {
        let bytes = self.read_log(node, partition, from, to);
        entries(&bytes, from, to)
    }

    pub(super) fn begins_to_lead(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
    ) {
        if self.plan.has_accidents() {
            self.judge_leader(node, partition, epoch);
        }
        let committed = self.facts.committed.get(partition).map_or(0, Vec::len) as i64;
        let Some(process) = self.at(node) else { return };
        let offsets = process.shard.offsets().get(partition).copied();
        let Some(offsets) = offsets else { return };
        // it may have committed more in this moment
        let looked = committed.min(offsets.high_watermark);
        process.looked.insert(partition.clone(), looked);
        let started_at = process.started_at;
        let records = self.records(node, partition, (committed - TAIL).max(0), committed);
        self.coverage.happened("leader elected");
        self.doom(node);
        self.see(&Seen::Leads {
            broker: node,
            partition,
            epoch,
            end: offsets.log_end,
            records: &records,
            is_registered: self.is_registered(node),
            started_at,
            now: self.now,
        });
    }

    /// The client that waits at the other end of a connection.
    pub(super) fn client_at(&self, conn: u64) -> Option<usize> {
        match self.conns.get(&conn).filter(|conn| !conn.is_left)?.client {
            Party::Client(client) => Some(client),
            _ => None,
        }
    }

    /// A leader acknowledges a client's batch.
    pub(super) fn observe_append(&mut self, broker: usize, conn: u64, first: i64) {
        let Some(client) = self.client_at(conn).map(|at| &self.clients[at]) else {
            return;
        };
        let (partition, values) = (client.partition.clone(), client.sent_with_acks_one().to_vec());
        for (offset, value) in (first..).zip(values) {
            self.see(&Seen::Appended { broker, partition: &partition, offset, value });
        }
    }

    /// A broker sends an answer, which may be one that only a leader or a coordinator can give.
    pub(super) fn observe_answer(&mut self, conn: u64, answer: &Answer) {
        let (Some(client), true) = (self.client_at(conn), answer.confirms()) else {
            return;
        };
        // A committed record is acknowledged in any case, and `AcknowledgedIsCommitted` judges that.
        let has_acks_one = !self.clients[client].sent_with_acks_one().is_empty();
        if matches!(answer, Answer::Produced(_)) && !has_acks_one {
            return;
        }
        let partition = self.clients[client].partition.clone();
        let broker = self.conns[&conn].server;
        let is_coordinator = !matches!(answer, Answer::Produced(_));
        if self.facts.leaders.is_bypassed(&partition, broker) {
            self.coverage.happened(if is_coordinator {
                "lone coordinator served next to its successor"
            } else {
                "lone leader served next to its successor"
            });
        }
        self.see(&Seen::Serves { broker, partition: &partition, is_coordinator, now: self.now });
    }

    /// A consumer is served: is this the log that it has read until now?
    pub(super) fn reads_on(&mut self, node: usize, conn: u64, partition: &TopicPartition) {
        // one that has asked elsewhere meanwhile is further on
        let Some(client) = self.client_at(conn) else {
            return;
        };
        let Some((offset, before)) = self.clients[client].last_read() else {
            return;
        };
        if self.has_expired(node, partition, offset - 1) {
            return;
        }
        let there = self.records(node, partition, offset - 1, offset);
        self.see(&Seen::ReadsOn {
            partition,
            offset,
            before,
            now: there.first().map(|(_, entry)| *entry),
        });
    }

    /// Something was written in ZooKeeper.
    pub(super) fn written(&mut self, change: &Change) {
        let Change { session, path, data, .. } = change;
        if let Some(broker) = paths::broker_of(path) {
            return self.observe_registration(broker, change);
        }
        let Some(data) = data else { return };
        if let Some(record) =
            path.starts_with(paths::RUN_RECORDS).then(|| RunRecord::decode(data)).flatten()
        {
            let mut brokers = self.nodes.iter_mut().zip(1..);
            if let Some((node, _)) = brokers.find(|(_, id)| *path == paths::run_record(*id)) {
                node.accidents.zookeeper_run = record.run;
            }
            return;
        }
        if path == paths::CONTROLLER_EPOCH {
            let epoch = std::str::from_utf8(data).ok().and_then(|text| text.parse().ok());
            if let Some(epoch) = epoch.filter(|epoch| *epoch > ControllerEpoch(0)) {
                let session = *session;
                self.see(&Seen::Elected { epoch, session });
            }
            return;
        }
        let below = path.strip_prefix(paths::TOPICS).and_then(|path| path.strip_suffix("/state"));
        let mut parts = below.unwrap_or_default().split('/').skip(1);
        let (Some(topic), _, Some(index)) = (parts.next(), parts.next(), parts.next()) else {
            return;
        };
        let (Ok(state), Ok(index)) = (LeaderAndIsr::decode(data), index.parse()) else {
            return;
        };
        let partition = TopicPartition::new(topic, index);
        self.log(|| format!("{partition}: {state:?}"));
        self.facts.written.insert(partition.clone(), self.now);
        let before = self.facts.states.get(&partition).map_or(0, |before| before.isr.len());
        let what = match state.isr.len().cmp(&before) {
            std::cmp::Ordering::Less => "ISR shrunk",
            _ if before == 0 => "partition created",
            std::cmp::Ordering::Greater => "ISR expanded",
            std::cmp::Ordering::Equal => "leader changed",
        };
        self.coverage.happened(what);
        let mut brokers = self.nodes.iter().zip(1..);
        let writer =
            brokers.find_map(|(node, id)| (node.registered_by == Some(*session)).then_some(id));
        let before = self.facts.states.get(&partition).cloned();
        self.see(&Seen::Written {
            partition: &partition,
            state: &state,
            session: *session,
            writer,
            owner: writer.or_else(|| self.owner_of_session(*session)),
        });
        self.facts.accidents.on_state(&partition, before.as_ref(), &state, self.now);
        for (node, id) in self.nodes.iter_mut().zip(1..) {
            let is_in_sync = state.isr.contains(&id);
            match node.damaged.get_mut(&partition) {
                Some(true) if is_in_sync => drop(node.damaged.remove(&partition)),
                Some(has_left) => *has_left |= !is_in_sync,
                None => {}
            }
        }
        self.look_in_sync(&partition);
        self.look_on_disks(&partition);
    }

    /// Whether a broker runs, and its own session has its registration.
    pub(super) fn is_registered(&self, broker: usize) -> bool {
        let node = &self.nodes[broker];
        // a process that has just started knows the session of the last one
        let has_registered = node.process.as_ref().is_some_and(|one| one.epoch.known().is_some());
        let own = node.former.as_ref().filter(|_| has_registered);
        own.is_some_and(|own| Some(own.id) == node.registered_by)
    }

    /// A registration was made, marked or removed.
    fn observe_registration(&mut self, id: i32, change: &Change) {
        let broker = id as usize - 1;
        let lives = self.is_registered(broker);
        if change.op == Op::Set {
            let info = change.data.as_ref().and_then(|data| BrokerInfo::decode(data).ok());
            let mark = info.map(|info| info.mark());
            self.log(|| format!("broker {id} is marked as {mark:?}"));
            match mark {
                Some(LeaseMark::Replaced) => self.observe_replacement(broker, lives),
                Some(LeaseMark::Held) => self.coverage.happened("suspected broker objected"),
                _ => {}
            }
            return;
        }
        self.log(|| format!("registration of broker {id}: {:?}", change.op));
        if self.plan.returns_at_mark && change.op == Op::Create {
            self.observe_early_return(id, change.session);
        }
        let node = &mut self.nodes[broker];
        node.registered_by = (change.op == Op::Create).then_some(change.session);
        let silent_for = self.now - node.heard_by_zookeeper_at;
        if change.op == Op::Expire {
            if lives && self.plan.session_ms.is_none() {
                self.see(&Seen::DefaultSessionExpired { broker, silent_for });
            }
            self.see(&Seen::LosesSession { broker });
        }
        self.facts.registered.insert(id, self.now);
        self.see(&Seen::Registered { broker: id });
    }

    fn observe_replacement(&mut self, broker: usize, lives: bool) {
        self.coverage.happened("death noticed before the session ended");
        if self.plan.returns_at_mark {
            self.return_before_controller();
        }
        if self.plan.lease_ms == 0 {
            let broker = broker as i32 + 1;
            return self.see(&Seen::TakenForDead { broker, lives });
        }
        let has_lapsed = |one: &mut Process| !one.leadership.lease.is_valid();
        if self.at(broker).is_some_and(has_lapsed) {
            self.see(&Seen::LeaseLapses { broker });
        }
    }

    /// Counts a leader without a successor that registers again during the pause that began with its mark.
    fn observe_early_return(&mut self, id: i32, session: i64) {
        let former = self.nodes[id as usize - 1].former.as_ref();
        let is_same_session = former.is_some_and(|former| former.id == session);
        let is_unread = self.controller().is_some_and(|at| self.now < self.nodes[at].paused_until);
        let leads_alone = self.facts.states.iter().any(|(partition, state)| {
            state.leader == id && state.isr == [id] && self.replicas_of(partition) > 1
        });
        if is_same_session && is_unread && leads_alone {
            self.coverage.happened("lone leader registered again before its mark was read");
        }
    }

    /// The number of replicas of a partition.
    pub(super) fn replicas_of(&self, partition: &TopicPartition) -> usize {
        match &*partition.topic {
            topic if topic == self.plan.topic => self.plan.replicas,
            // an older ZooKeeper may have lost the reassignment that adds the third
            LATE_TOPIC => 2,
            _ => 3,
        }
    }

    /// Whether all replicas are in sync, and have been since their brokers have registered.
    pub(super) fn all_in_sync(&self) -> bool {
        let is_fine = |(state, at): (&LeaderAndIsr, &u64)| {
            let since = |id: &i32| self.facts.registered.get(id).is_some_and(|when| when < at);
            state.isr.len() == 3 && state.isr.iter().all(since)
        };
        let states = self.facts.states.values().zip(self.facts.written.values());
        !self.facts.states.is_empty() && states.into_iter().all(is_fine)
    }

    /// Compares what all replicas have.
    pub(super) fn look(&mut self) {
        for node in 0..self.nodes.len() {
            let offsets = self.at(node).map(|process| process.shard.offsets());
            for (partition, offsets) in offsets.unwrap_or_default() {
                let from = (offsets.log_end - 200).max(0);
                let records = self.records(node, &partition, from, offsets.log_end);
                self.see(&Seen::Has { broker: node, partition: &partition, records: &records });
            }
        }
        if self.now < self.plan.heal_at {
            self.schedule(self.now + 4 * SECOND, Event::Look);
            if self.plan.has_compaction() || !self.plan.wrong_hints.is_empty() {
                self.judge_views(false);
            }
        }
    }

    /// Ends all faults, and brings absent brokers back.
    pub(super) fn heal(&mut self) {
        self.log(|| "all faults end".to_owned());
        self.is_healing = true;
        self.next_leader_dies = None;
        let now = self.now;
        self.cuts.heal();
        self.unblock();
        self.slowness = 1;
        self.firewalls.heal();
        self.loss.until = now;
        self.swap.until = now;
        self.disturbed_at = now;
        for node in 0..self.nodes.len() {
            self.nodes[node].space.filled_until = now;
            self.free_disk(node);
            if self.nodes[node].paused_until > now {
                self.nodes[node].paused_until = now;
                self.schedule(now, Event::Resume { node });
            }
            self.schedule(now + SECOND, Event::Start { node });
        }
        if self.plan.has_accidents() {
            // the operator's inspections end the run
            return;
        }
        // The session of a process that could not close it has to expire first. Its registration may still wait for a slow sync.
        let mut brokers = 0..self.nodes.len();
        let is_syncing = self.zookeeper.sync_backlog(now) > 0;
        let is_orphan = |at: usize| {
            let node = &self.nodes[at];
            let may_register_late = is_syncing && node.process.is_none();
            (node.registered_by.is_some() || may_register_late) && !self.is_registered(at)
        };
        let longer = match brokers.any(is_orphan) {
            true => (self.plan.session_timeout_ms() * MS).saturating_sub(SESSION_IN_THAT),
            false => 0,
        };
        let longer = match self.plan.subscribers + self.plan.workers {
            0 => longer,
            _ => longer + GROUPS_SETTLE_WITHIN,
        };
        // No broker can register or elect before ZooKeeper has finished its slow syncs.
        let longer = longer + self.zookeeper.sync_backlog(now);
        for index in 0..self.plan.partitions {
            let committed = self.facts.committed.get(&TopicPartition::new(self.plan.topic, index));
            self.backlog.push(committed.map_or(0, Vec::len) as i64);
        }
        self.plan.end_at += longer;
        self.schedule(now + HEALS_WITHIN + longer, Event::Healed);
    }

    fn judge_stable_offsets(&mut self) {
        for (partition, state) in self.facts.states.clone() {
            // The rule `Heals` reports a partition that no broker leads.
            if let Some(offsets) = self.offsets_of_leader(&partition, state.leader) {
                let (last_stable, now) = (offsets.last_stable, self.now);
                self.see(&Seen::Stable { partition: &partition, last_stable, now });
            }
        }
    }

    /// Returns `None` unless that broker runs, and knows that it leads.
    fn offsets_of_leader(&mut self, partition: &TopicPartition, leader: i32) -> Option<Offsets> {
        let process = self.at(usize::try_from(leader - 1).ok()?)?;
        let hosted = process.shard.partitions().find(|hosted| hosted.name == *partition)?;
        led_epoch(hosted).map(|_| hosted.log.offsets())
    }

    /// The cluster has to be whole by now: all replicas in sync, equal, and everything committed.
    pub(super) fn healed(&mut self) {
        self.look();
        // An open transaction also breaks the views, whose rule would not name the cause.
        if self.plan.transactional > 0 {
            self.judge_stable_offsets();
        }
        self.judge_views(true);
        self.judge_healed();
        self.coverage.check("Heals");
        for (partition, state) in self.facts.states.clone() {
            if state.leader < 0 || state.isr.len() < self.replicas_of(&partition) {
                return self.fail("Heals", format!("{partition} is left with {state:?}"));
            }
            let Some(offsets) = self.offsets_of_leader(&partition, state.leader) else {
                return self
                    .fail("Heals", format!("broker {} does not lead {partition}", state.leader));
            };
            let committed = self.facts.committed.get(&partition).map_or(0, Vec::len) as i64;
            // producers go on, and their last records are on their way
            let is_forked = self.facts.accidents.forked.contains(&partition);
            if partition.topic.as_ref() != UNCLEAN && !is_forked && offsets.log_end > committed + 20
            {
                let what = format!(
                    "{partition} ends at {}, and {committed} are committed",
                    offsets.log_end
                );
                return self.fail("Heals", what);
            }
        }
        // those of the last moments have no markers yet
        let before = self.now.saturating_sub(6 * SECOND);
        let ended = self.facts.transactions.iter().filter(|(_, known)| {
            let outcome = known.outcome.as_ref();
            outcome.is_some_and(|(_, when)| *when < before)
        });
        let ended: Vec<u64> = ended.map(|(number, _)| *number).collect();
        for number in ended {
            self.see(&Seen::Rests { number });
        }
        let internal = 1 + usize::from(self.plan.transactional > 0);
        if self.facts.states.len() < self.plan.partitions as usize + internal {
            self.fail("Heals", "topics have no leaders".to_owned());
        }
        if self.plan.subscribers > 0 {
            let (partitions, now) = (self.plan.partitions, self.now);
            self.see(&Seen::Group(GroupEvent::Settled { partitions, now }));
        }
        if self.plan.workers > 0 {
            for (index, end) in (0..).zip(self.backlog.clone()) {
                let now = self.now;
                self.see(&Seen::Group(GroupEvent::Drained { index, end, now }));
            }
        }
        for at in 0..self.clients.len() {
            if let Some(stuck) = self.clients[at].stuck_since(self.now) {
                return self
                    .fail("Heals", format!("client {at} got nothing done since {stuck} us"));
            }
        }
    }
}
