//! Events in, effects out: topics and partitions. One decision a partition at a time: while a
//! write of its state is on its way nothing else is decided about it, and each outcome leads to
//! the next look. No I/O, no clock. Mirrors kafka.controller.KafkaController with its partition
//! and replica state machines.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use broker_common::ids::{BrokerId, ControllerEpoch, PartitionEpoch};
use broker_common::names::{TopicPartition, is_internal};
use broker_common::zk::json::IsrBefore;
use broker_storage::mutants::{self, Mutant};
use proto::kafka::{Str, Uuid};

use super::batch::{Batch, Sender};
use super::changes::{Changes, DeletionStep};
use super::context::{ClusterState, Leadership, Partition};
use super::deletion::Deletions;
use super::event::{Effect, Event, Loaded, Write, WriteResult};
use super::leader_choice::{self, NO_LEADER, RECOVERING};
use super::reassignment::PendingPlan;
use super::requested_elections::{Election, to_topic_partitions};
use super::{Assignment, LeaderAndIsr, TopicAssignment};

/// Gives a topic of this name and assignment an id. The last argument says whether the topic has logs already.
pub(crate) type GiveId = Box<dyn FnMut(&str, &TopicAssignment, bool) -> Uuid + Send + Sync>;

/// Configuration that the controller decides by.
pub struct Rules {
    /// of this broker
    pub id: BrokerId,
    /// of the leadership, from /controller_epoch
    pub epoch: ControllerEpoch,
    pub inter_broker_listener: String,
    pub delete_topics: bool,
    /// A deletion leaves a note for each broker that is down, and does not wait for it.
    pub deletes_without_absent_brokers: bool,
    /// The brokers that belong to the cluster even while they are down.
    pub members: Box<dyn Fn() -> Vec<BrokerId> + Send + Sync>,
    /// share of a broker's partitions, in per cent, that others may lead before they move back
    pub imbalance_percentage: usize,
    /// internal topics, and how many replicas their partitions are to have
    pub internal_topics: Vec<(&'static str, usize)>,
    /// whether this topic may be led by a replica outside the ISR
    pub unclean: Box<dyn Fn(&str) -> bool + Send + Sync>,
    /// `min.insync.replicas` of a topic. Its leaders may have another value.
    pub min_isr: Box<dyn Fn(&str) -> usize + Send + Sync>,
    /// the id of a topic that has none in its znode: what logs remember, else a new one
    pub topic_id: GiveId,
}

/// State of the controller: the cluster, and the work in progress.
pub struct Controller {
    pub(super) rules: Rules,
    pub(super) context: ClusterState,
    pub(super) deletions: Deletions,
    pub(super) batch: Batch,
    /// topics whose znodes are to be written, with assignments that are new
    pub(super) rewrites: BTreeMap<Arc<str>, BTreeMap<i32, Assignment>>,
    pub(super) requested: PendingPlan,
    /// leaders that were elected outside the ISR
    pub(super) unclean_elections: u64,
    pub(super) changes: Changes,
}

impl Controller {
    /// Takes control of the cluster from ZooKeeper's state (KafkaController.onControllerFailover).
    pub fn from_loaded_state(rules: Rules, loaded: Loaded, out: &mut Vec<Effect>) -> Self {
        let mut this = Self {
            rules,
            context: ClusterState::default(),
            deletions: Deletions::default(),
            batch: Batch::default(),
            rewrites: BTreeMap::new(),
            requested: PendingPlan::default(),
            unclean_elections: 0,
            changes: Changes::default(),
        };

        this.context.other_controllers = loaded.other_controllers;
        for broker in this.context.set_registrations(loaded.brokers) {
            out.push(Effect::AddBroker(broker.clone()));
            this.context.brokers.insert(broker.id, broker);
        }

        // brokers first learn which brokers are live, so that they can answer metadata requests
        this.batch.add_update_metadata(this.context.brokers.keys().copied(), []);
        this.flush(out);
        let with_logs: BTreeSet<_> =
            loaded.states.iter().map(|(tp, ..)| tp.topic.clone()).collect();
        for (name, assignment, version) in loaded.topics {
            if assignment.id.is_none() && with_logs.contains(&*name) {
                let id = (this.rules.topic_id)(&name, &assignment, true);
                this.context.topics.entry(name.as_str().into()).or_default().id = Some(id);
            }
            this.adopt_topic(&name, assignment, version);
        }

        for (tp, state, version) in loaded.states {
            if let Some(partition) = this.context.partition_mut(&tp) {
                partition.leadership = Some(Leadership { state, version });
            }
        }

        // no broker may start a replica of a topic that is being deleted
        this.delete_requested(loaded.deletions, out);
        let all = this.context.all_partitions().map(|(tp, _)| tp);
        let all: Vec<_> = all.filter(|tp| !this.deletions.contains(&tp.topic)).collect();
        for tp in &all {
            this.announce_leader(tp, false);
        }

        this.flush(out);
        for tp in &all {
            // the last controller may have died before it sent the leader the replicas that are to come or go
            if let Some(partition) = this.context.partition_mut(tp) {
                partition.unsent = partition.assignment.is_being_reassigned();
            }
            this.reconcile_partition(tp, out);
        }

        if let Some(partitions) = loaded.preferred_election {
            this.on_preferred_election(&partitions, out);
        }

        this.on_reassignment_request(loaded.reassignments);
        this.grow_internal_topics();
        this.end_event(out);
        this
    }

    pub fn epoch(&self) -> ControllerEpoch {
        self.rules.epoch
    }

    /// Takes one event.
    pub fn on_event(&mut self, event: Event, out: &mut Vec<Effect>) {
        match event {
            Event::Brokers(brokers) => self.on_brokers_changed(brokers, out),
            Event::TopicNames(names) => self.on_topic_names(&names, out),
            Event::Topic(name, Some((assignment, version))) => {
                self.on_topic_changed(&name, assignment, version, out)
            }
            Event::Topic(name, None) => self.on_topic_removed(&name),
            Event::Deletions(names) => self.delete_requested(names, out),
            Event::PreferredElection(partitions) => {
                self.on_preferred_election(&partitions, out);
            }
            Event::Reassignments(wanted) => self.on_reassignment_request(wanted),
            Event::States(states) => self.on_states_changed(states, out),
            Event::Written(writes) => {
                let mut has_new_partition = false;
                for (write, outcome) in writes {
                    has_new_partition |=
                        matches!(&write, Write::CreateState(tp, _) if is_internal(&tp.topic));
                    self.on_write_result(write, outcome, out);
                }
                // a broker may have joined after the replicas of an internal topic were chosen
                if has_new_partition {
                    self.grow_internal_topics();
                }
            }
            Event::Stopped { broker, results } => self.on_replicas_stopped(broker, results, out),
            Event::OffsetsCleared { broker, topics, cleared } => {
                self.on_offsets_cleared(broker, &topics, &cleared, out)
            }
            Event::RepeatDeletions => self.repeat_deletions(out),
            Event::ControlledShutdown(broker) => self.controlled_shutdown(broker, out),
            Event::TopicConfigs => self.elect_for_leaderless(out),
            Event::Behind(id) => self.resend_state_to(id, out),
            Event::LogDirFailures(brokers) => self.query_replica_states(&brokers),
            Event::Assigned { broker, results } => {
                self.on_leader_and_isr_response(broker, results, out)
            }
            Event::CopiesChecked(answers) => self.on_copies_checked(answers, out),
            Event::BalanceLeaders => self.balance_leaders(out),
        }
        self.end_event(out);
    }

    /// Starts the elections that a tool requested in /admin/preferred_replica_election, and deletes the znode:
    /// the next tool writes there, too.
    fn on_preferred_election(&mut self, partitions: &[(String, i32)], out: &mut Vec<Effect>) {
        self.elect_leaders(&to_topic_partitions(partitions), Election::Preferred, out);
        out.push(Effect::Write(Write::DeletePreferredElection));
    }

    /// Starts the pending writes of topics, and sends the collected requests unless a write is pending. So each broker gets
    /// one request of a kind for an event, which includes the results of its writes.
    pub(super) fn end_event(&mut self, out: &mut Vec<Effect>) {
        let writes = |out: &[Effect]| out.iter().any(|effect| matches!(effect, Effect::Write(_)));
        self.write_topics(out);
        if !writes(out) {
            self.drop_done_requests(out);
        }
        if !writes(out) {
            self.flush(out);
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    /// Names of the topics with these ids.
    pub(super) fn topic_names_of(&self, ids: &[Uuid]) -> HashMap<Uuid, Str> {
        let ids: HashSet<&Uuid> = ids.iter().collect();
        let named = self
            .context
            .topics
            .iter()
            .filter_map(|(name, topic)| Some((topic.id?, Str::from(&**name))));
        named.filter(|(id, _)| ids.contains(id)).collect()
    }

    /// Sends what was collected.
    pub(super) fn flush(&mut self, out: &mut Vec<Effect>) {
        let sender = Sender {
            id: self.rules.id,
            epoch: self.rules.epoch,
            inter_broker_listener: self.rules.inter_broker_listener.clone(),
        };
        let deletions = &self.deletions;
        std::mem::take(&mut self.batch).send(
            &sender,
            &self.context,
            &|topic| deletions.contains(topic),
            out,
        );
    }

    /// Unclean elections since this was last asked.
    pub(super) fn take_unclean_elections(&mut self) -> u64 {
        std::mem::take(&mut self.unclean_elections)
    }

    fn on_topic_names(&mut self, names: &BTreeSet<String>, out: &mut Vec<Effect>) {
        let new: Vec<_> = names
            .iter()
            .filter(|name| !self.context.topics.contains_key(name.as_str()))
            .cloned()
            .collect();
        let gone: Vec<_> =
            self.context.topics.keys().filter(|name| !names.contains(&***name)).cloned().collect();
        for name in gone {
            self.on_topic_removed(&name);
        }

        if !new.is_empty() {
            out.push(Effect::ReadTopics(new));
        }
    }

    /// Handles a removed topic znode. An operator removed it by hand, or this controller's own deletion did.
    fn on_topic_removed(&mut self, name: &str) {
        self.context.topics.remove(name);
        self.deletions.forget(name);
    }

    fn on_topic_changed(
        &mut self,
        name: &str,
        assignment: TopicAssignment,
        version: i32,
        out: &mut Vec<Effect>,
    ) {
        // A change of the znode must not start replicas that the deletion has to stop.
        if self.deletions.contains(name) {
            return;
        }

        let known = self.context.topics.get(name);
        let is_recreated = known.is_some_and(|topic| {
            assignment.id.is_some() && topic.id.is_some() && assignment.id != topic.id
        });

        // Another id means that the topic was deleted and created again between two reads.
        if is_recreated {
            self.context.topics.remove(name);
        }

        let new = self.adopt_topic(name, assignment, version);
        for tp in new {
            self.reconcile_partition(&tp, out);
        }
    }

    /// Takes over a topic's znode; returns the partitions that are new. The znode is written again if a tool has left out
    /// the id or a known partition, since partitions are never deleted singly.
    fn adopt_topic(
        &mut self,
        name: &str,
        znode: TopicAssignment,
        version: i32,
    ) -> Vec<TopicPartition> {
        let key: Arc<str> = name.into();
        let topic = self.context.topics.entry(key.clone()).or_default();
        let known = topic.id.or(znode.id);
        let id = known.unwrap_or_else(|| (self.rules.topic_id)(name, &znode, false));
        topic.id = Some(id);
        topic.version = version;

        let has_all_partitions =
            topic.partitions.keys().all(|index| znode.partitions.contains_key(index));
        if znode.id != Some(id) || !has_all_partitions {
            self.rewrites.entry(key.clone()).or_default();
        }

        let mut new = Vec::new();
        for (index, assignment) in znode.partitions {
            topic.partitions.entry(index).or_insert_with(|| {
                new.push(TopicPartition { topic: key.clone(), partition: index });
                Box::new(Partition { assignment, ..Partition::default() })
            });
        }
        new
    }

    /// Decides what is due for one partition: its first leader, another one, a smaller ISR.
    pub(super) fn reconcile_partition(&mut self, tp: &TopicPartition, out: &mut Vec<Effect>) {
        let idle = self.context.partition(tp).is_some_and(|p| !p.writing);
        if self.deletions.contains(&tp.topic) || !idle {
            return;
        }

        self.complete_reassignment(tp, out);
        let Some(partition) = self.context.partition(tp) else {
            return;
        };

        let write = match &partition.leadership {
            None => {
                let live = |id| self.context.is_online(id, partition);
                let first = leader_choice::initial_leader_and_isr(
                    &partition.assignment.replicas,
                    self.rules.epoch,
                    live,
                );
                first.map(|state| Write::CreateState(tp.clone(), state))
            }
            Some(leadership) => self
                .desired_leader_and_isr(tp, partition, &leadership.state)
                .and_then(|(leader, isr)| self.next_state(tp, leader, isr)),
        };
        self.write_state(tp, write, out);
    }

    /// Whether a write of this partition's state is in progress; its result is sent to the
    /// partition's brokers.
    pub(super) fn is_writing(&self, tp: &TopicPartition) -> bool {
        let partition = self.context.partition(tp);
        partition.is_some_and(|partition| partition.writing)
    }

    pub(super) fn write_state(
        &mut self,
        tp: &TopicPartition,
        write: Option<Write>,
        out: &mut Vec<Effect>,
    ) {
        if cfg!(debug_assertions) {
            self.check_decision(tp, write.as_ref());
        }
        if let Some(Write::SetState(_, state, _)) = &write {
            self.note_proposed(tp, state);
        }
        if let (Some(write), Some(partition)) = (write, self.context.partition_mut(tp)) {
            partition.writing = true;
            out.push(Effect::Write(write));
        }
    }

    /// The write that gives a partition this leader and ISR, if that is anything new.
    pub(super) fn next_state(
        &self,
        tp: &TopicPartition,
        leader: BrokerId,
        isr: Vec<BrokerId>,
    ) -> Option<Write> {
        let partition = self.context.partition(tp)?;
        let now = partition.leadership.as_ref()?;
        let eligible = self.next_eligible(tp, leader, &isr);
        let is_same =
            (leader, &isr, &eligible) == (now.state.leader, &now.state.isr, &now.state.eligible);

        // Brokers learn of other replicas only with a new leader epoch, even if leader and ISR stay.
        if is_same && !partition.unsent {
            return None;
        }

        let is_clean = leader == NO_LEADER || now.state.isr.contains(&leader);
        let before = self.previous_isr(partition, &now.state, &isr);
        let state = LeaderAndIsr {
            leader,
            leader_epoch: now.state.leader_epoch.next(),
            isr,
            controller_epoch: self.rules.epoch,
            recovery: if is_clean { now.state.recovery } else { RECOVERING },
            before,
            eligible,
            // A leader changes the logs that the reports describe.
            reports: if leader == NO_LEADER {
                now.state.reports.clone()
            } else {
                Default::default()
            },
        };
        Some(Write::SetState(tp.clone(), state, now.version))
    }

    /// The ISR before a change that leaves one broker alone, as that broker may already be dead. If its machine has
    /// lost power, the others have more.
    fn previous_isr(
        &self,
        partition: &Partition,
        now: &LeaderAndIsr,
        isr: &[BrokerId],
    ) -> Option<IsrBefore<BrokerId>> {
        if isr == now.isr {
            return now.before.clone();
        }
        let is_dropped =
            |id: &BrokerId| !isr.contains(id) && partition.assignment.replicas.contains(id);
        let others: Vec<BrokerId> = now.isr.iter().copied().filter(is_dropped).collect();
        let is_alone = isr.len() == 1 && now.isr.contains(&isr[0]) && !others.is_empty();
        is_alone.then(|| IsrBefore { leader_epoch: now.leader_epoch.next(), isr: others })
    }

    /// Returns the leader and the ISR that the live brokers call for. `None`: the state stays as it is.
    fn desired_leader_and_isr(
        &self,
        tp: &TopicPartition,
        partition: &Partition,
        state: &LeaderAndIsr,
    ) -> Option<(BrokerId, Vec<BrokerId>)> {
        let live = |id| self.context.is_online(id, partition);
        let replicas = &partition.assignment.replicas;
        if !self.context.is_led(partition) {
            let unclean =
                (self.rules.unclean)(&tp.topic) && !self.context.awaits_isr_member(&state.isr);
            // a leader that no replica in sync can succeed may still serve its clients
            let stays = self.context.replaced.contains(&state.leader)
                && !mutants::is_active(Mutant::DropLeaderEarly);
            return leader_choice::elect_for_offline(replicas, state, live, unclean).or_else(
                || {
                    let is_due = if state.leader == NO_LEADER {
                        self.next_eligible(tp, NO_LEADER, &state.isr) != state.eligible
                    } else {
                        !stays
                    };
                    // every ISR member had all committed records: the first one that returns may lead (Java keeps one)
                    is_due.then(|| (NO_LEADER, state.isr.clone()))
                },
            );
        }

        let leaves = !replicas.contains(&state.leader);
        // The leader is reachable, but shuts down or has lost its replica in a reassignment.
        if !live(state.leader) && (leaves || replicas.len() > 1) {
            let moved = leader_choice::elect_for_shutdown(replicas, state, live);
            // A leader that is no longer assigned continues to lead until another replica is in sync.
            if moved.is_some() || leaves {
                return moved;
            }
        }

        // A leader without a successor stays in the ISR while it shuts down.
        let isr = state.isr.iter().copied().filter(|id| live(*id) || *id == state.leader).collect();
        Some((state.leader, isr))
    }

    /// Queues LeaderAndIsr for the partition's replicas.
    pub(super) fn announce_leader(&mut self, tp: &TopicPartition, is_new: bool) {
        let Some(partition) = self.context.partition(tp) else {
            return;
        };
        let Some(now) = &partition.leadership else {
            return;
        };

        let Assignment { mut replicas, adding, .. } = partition.assignment.clone();
        if partition.skips_stopping {
            replicas.retain(|id| {
                now.state.isr.contains(id) || !self.context.shutting_down.contains(id)
            });
        }

        self.batch.add_leader_and_isr(&replicas, tp, is_new, &self.context);
        if partition.unsent {
            for broker in adding {
                self.batch.add_leader_and_isr_for(broker, tp, true);
            }
        }
    }

    fn on_write_result(&mut self, write: Write, outcome: WriteResult, out: &mut Vec<Effect>) {
        if let Write::SetState(tp, wanted, _) = &write {
            // A write whose answer was lost finds its own state.
            let is_found = matches!(&outcome, WriteResult::State(found, _) if found == wanted);
            let is_done = matches!(outcome, WriteResult::Done(_));
            self.changes.finish_write(tp, is_done || is_found);
        }

        match (write, outcome) {
            (Write::CreateState(tp, state), WriteResult::Done(version)) => {
                self.apply_leadership(&tp, state, PartitionEpoch(version), true, out);
            }
            (Write::SetState(tp, state, _), WriteResult::Done(version)) => {
                let before = self.context.partition(&tp);
                let before = before.and_then(|partition| partition.leadership.as_ref());
                let in_sync = before.is_some_and(|now| now.state.isr.contains(&state.leader));
                self.unclean_elections += u64::from(state.leader != NO_LEADER && !in_sync);
                self.apply_leadership(&tp, state, PartitionEpoch(version), false, out);
            }
            (
                Write::CreateState(tp, _) | Write::SetState(tp, ..),
                WriteResult::State(state, version),
            ) => {
                self.apply_leadership(&tp, state, version, false, out);
                // brokers that joined meanwhile were not sent the state, and an ISR that the leader changed has no new epoch
                if !self.is_writing(&tp) {
                    self.announce_leader(&tp, false);
                }
            }
            (Write::CreateState(tp, _) | Write::SetState(tp, ..), _) => {
                if let Some(partition) = self.context.partition_mut(&tp) {
                    partition.writing = false;
                }
                // brokers that joined meanwhile were not sent the state
                self.announce_leader(&tp, false);
            }
            (Write::SetTopic(name, znode, _), WriteResult::Done(version)) => {
                self.on_topic_written(&name, znode, version, out);
            }
            (Write::SetTopic(name, znode, _), WriteResult::Topic(Some((assignment, version)))) => {
                self.on_topic_changed(&name, assignment, version, out);
                self.write_topic_again(&name, znode);
            }
            (Write::SetTopic(name, ..), WriteResult::Topic(None)) => self.on_topic_removed(&name),
            (Write::DeleteTopic(name, _), WriteResult::Done(_) | WriteResult::Topic(None)) => {
                self.changes.record_deletion_step(&name, DeletionStep::Done);
                self.on_topic_removed(&name);
            }
            // the request to delete the topic is gone: the topic is loaded again
            (Write::DeleteTopic(name, _), WriteResult::Topic(Some((assignment, version)))) => {
                self.on_topic_removed(&name);
                self.on_topic_changed(&name, assignment, version, out);
            }
            (Write::DeleteTopic(name, _), _) => self.deletions.retry_later(&name),
            _ => {}
        }
    }

    fn apply_leadership(
        &mut self,
        tp: &TopicPartition,
        state: LeaderAndIsr,
        version: PartitionEpoch,
        is_new: bool,
        out: &mut Vec<Effect>,
    ) {
        let Some(partition) = self.context.partition_mut(tp) else {
            return;
        };

        partition.writing = false;
        // a leader that has changed its ISR itself knows that it leads
        let known = partition.leadership.as_ref();
        let is_same_epoch =
            known.is_some_and(|known| known.state.leader_epoch == state.leader_epoch);
        let is_led = state.leader != NO_LEADER;
        partition.leadership = Some(Leadership { state, version });

        if is_same_epoch {
            let all = self.context.brokers.keys().copied();
            self.batch.add_update_metadata(all, [tp.clone()]);
        } else {
            self.announce_leader(tp, is_new);
            if is_led {
                self.on_replicas_sent(tp);
            }
        }
        self.reconcile_partition(tp, out);
    }

    /// Leaders themselves may change the ISR in ZooKeeper (brokers before 2.7).
    fn on_states_changed(
        &mut self,
        states: Vec<(TopicPartition, LeaderAndIsr, PartitionEpoch)>,
        out: &mut Vec<Effect>,
    ) {
        for (tp, state, version) in states {
            let known = self.context.partition(&tp).map(|known| &known.leadership);
            let is_new = known
                .is_some_and(|known| known.as_ref().is_none_or(|known| known.version < version));
            if is_new && !self.deletions.contains(&tp.topic) {
                self.record_withdrawal(&tp, &state);
                self.apply_leadership(&tp, state, version, false, out);
            }
        }
    }
}
