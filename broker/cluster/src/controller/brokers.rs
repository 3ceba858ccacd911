//! Brokers that come, go, change, fall behind, lose log directories and shut down. Mirrors
//! KafkaController.onBrokerStartup, onBrokerFailure, onBrokerUpdate, onBrokerLogDirFailure,
//! processLeaderAndIsrResponseReceived and doControlledShutdown.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;
use tracing::warn;

use super::changes::Absence;
use super::context::LiveBroker;
use super::event::Effect;
use super::machine::Controller;

impl Controller {
    /// Compares the registrations with the known brokers. A broker with a new registration both leaves and joins.
    pub(super) fn on_brokers_changed(&mut self, now: Vec<LiveBroker>, out: &mut Vec<Effect>) {
        let mut was_replaced = std::mem::take(&mut self.context.replaced);
        let now = self.context.set_registrations(now).into_iter();
        let now: BTreeMap<BrokerId, LiveBroker> = now.map(|broker| (broker.id, broker)).collect();
        let mut gone = Vec::new();
        let mut updated = Vec::new();
        for (id, old) in &self.context.brokers {
            match now.get(id) {
                // The broker has registered again before the controller could read its mark.
                Some(new) if new.follows_replacement_of(old) => {
                    was_replaced.insert(*id);
                    gone.push(*id);
                }
                // another registration: the broker was away in between
                Some(new) if new.epoch != old.epoch => gone.push(*id),
                Some(new)
                    if (&new.info.end_points, &new.info.rack)
                        != (&old.info.end_points, &old.info.rack) =>
                {
                    updated.push(*id);
                    out.push(Effect::AddBroker(new.clone()));
                }
                Some(_) => {}
                None => gone.push(*id),
            }
        }

        let joined: Vec<LiveBroker> = now
            .values()
            .filter(|new| {
                self.context.brokers.get(&new.id).is_none_or(|old| old.epoch != new.epoch)
            })
            .cloned()
            .collect();

        // A replaced leader that has registered again keeps its partitions while the loss of others is handled.
        let returning = joined.iter().map(|broker| broker.id);
        let returning: Vec<BrokerId> = returning.filter(|id| was_replaced.contains(id)).collect();
        self.context.replaced.extend(&returning);
        self.on_brokers_left(&gone, &joined, out);
        self.context.replaced.retain(|id| !returning.contains(id));

        for (id, broker) in &now {
            if let Some(old) = self.context.brokers.get_mut(id) {
                old.info = broker.info.clone();
            }
        }

        self.on_brokers_joined(joined, out);
        for id in &was_replaced - &self.context.replaced {
            self.on_replacement_ended(id, out);
        }

        if !gone.is_empty() {
            self.resume_deletions(out);
        }

        if !updated.is_empty() {
            self.batch.add_update_metadata(self.context.brokers.keys().copied(), []);
            // what was on its way to the former address may be lost
            self.send_everything(&updated, out);
            updated.iter().for_each(|id| self.deletions.on_broker_left(*id));
            self.resume_deletions(out);
        }
    }

    /// A replaced broker has registered again, or its session has ended. Decides on the partitions that have waited for it.
    fn on_replacement_ended(&mut self, id: BrokerId, out: &mut Vec<Effect>) {
        let is_back = self.context.brokers.contains_key(&id);
        for tp in self.context.partitions_on_broker(id) {
            let is_kept = is_back && self.leader_of(&tp) == Some(id) && !self.is_writing(&tp);
            if let Some(partition) = self.context.partition_mut(&tp) {
                // Java's followers that were sent an absent leader fetch only after a new epoch
                partition.unsent |= is_kept;
            }
            self.reconcile_partition(&tp, out);
        }
    }

    fn on_brokers_left(&mut self, gone: &[BrokerId], joined: &[LiveBroker], out: &mut Vec<Effect>) {
        for id in gone {
            let absence = self.explain_absence(*id, joined);
            self.changes.record_broker_left(*id, absence);
            self.context.brokers.remove(id);
            self.context.shutting_down.remove(id);
            self.deletions.on_broker_left(*id);
            self.context.forget_offline(*id);
            out.push(Effect::RemoveBroker(*id));
        }

        for id in gone {
            // A broker that has already registered again keeps the partitions of which it is the only replica: no other
            // broker can have led them in between.
            let is_back = joined.iter().any(|broker| broker.id == *id);
            for tp in self.context.partitions_on_broker(*id) {
                let is_only_replica =
                    self.context.partition(&tp).is_some_and(|p| p.assignment.replicas.len() == 1);
                if !(is_back && is_only_replica) {
                    self.reconcile_partition(&tp, out);
                }
                let is_awaited =
                    self.context.replaced.contains(id) && self.leader_of(&tp) == Some(*id);
                if is_awaited && !is_back && !self.is_writing(&tp) {
                    self.changes.record_awaited_leader(*id, &tp);
                }
            }
        }

        if !gone.is_empty() {
            // the replicas there are offline, whether or not anything else changes
            let affected = gone.iter().flat_map(|id| self.context.partitions_on_broker(*id));
            let affected: Vec<_> = affected.collect();
            let all = self.context.brokers.keys().copied();
            self.batch.add_update_metadata(all, affected);
        }
    }

    /// Returns why a broker has left, and logs it if the broker has died.
    fn explain_absence(&self, id: BrokerId, joined: &[LiveBroker]) -> Absence {
        if self.context.shutting_down.contains(&id) {
            Absence::ShutDown
        } else if self.context.replaced.contains(&id) {
            warn!(
                "[Controller id={}] broker {id} has died: it refuses connections or is silent, and its lease has \
                 ended. Replicas in sync take over before its ZooKeeper session ends",
                self.rules.id
            );
            Absence::Died
        } else if joined.iter().any(|broker| broker.id == id) {
            Absence::Restarted
        } else {
            Absence::SessionEnded
        }
    }

    fn on_brokers_joined(&mut self, joined: Vec<LiveBroker>, out: &mut Vec<Effect>) {
        if joined.is_empty() {
            return;
        }

        let existing: Vec<BrokerId> = self.context.brokers.keys().copied().collect();
        let new: Vec<BrokerId> = joined.iter().map(|broker| broker.id).collect();
        for broker in joined {
            self.changes.record_broker_joined(broker.id);
            out.push(Effect::AddBroker(broker.clone()));
            self.context.brokers.insert(broker.id, broker);
        }

        // The metadata is sent before any election, since no broker follows a leader that it does not know as live.
        let affected = new.iter().flat_map(|id| self.context.partitions_on_broker(*id));
        let affected: Vec<_> = affected.collect();
        self.batch.add_update_metadata(existing, affected);
        self.flush(out);
        self.send_everything(&new, out);

        for id in &new {
            for tp in self.context.partitions_on_broker(*id) {
                self.reconcile_partition(&tp, out);
            }
        }

        self.resume_deletions(out);
        self.grow_internal_topics();
    }

    /// Reopens the channel to a broker whose queue has overflowed, and sends it the whole state.
    pub(super) fn resend_state_to(&mut self, id: BrokerId, out: &mut Vec<Effect>) {
        let Some(broker) = self.context.brokers.get(&id).cloned() else {
            return;
        };
        out.push(Effect::AddBroker(broker));
        self.send_everything(&[id], out);
        self.deletions.on_broker_left(id);
        self.resume_deletions(out);
    }

    fn send_everything(&mut self, brokers: &[BrokerId], out: &mut Vec<Effect>) {
        let led =
            self.context.all_partitions().filter(|(_, partition)| partition.leadership.is_some());
        let led: Vec<TopicPartition> = led.map(|(tp, _)| tp).collect();
        self.batch.add_update_metadata(brokers.iter().copied(), led);
        self.flush(out);

        for id in brokers {
            for tp in self.context.partitions_on_broker(*id) {
                // A state that is being replaced is not sent. It could make a broker lead again that has lost power.
                if !self.deletions.contains(&tp.topic) && !self.is_writing(&tp) {
                    self.batch.add_leader_and_isr_for(*id, &tp, false);
                }
            }
        }
        self.flush(out);
    }

    /// Sends LeaderAndIsr to brokers that have reported a failed log directory. Their answers name the affected replicas.
    pub(super) fn query_replica_states(&mut self, brokers: &BTreeSet<BrokerId>) {
        // a broker withholds vouches from a LeaderAndIsr until the next UpdateMetadata
        self.batch.add_update_metadata(brokers.iter().copied(), []);
        for id in brokers {
            for tp in self.context.partitions_on_broker(*id) {
                // a replica that was deleted must not start again
                if !self.deletions.contains(&tp.topic) {
                    self.batch.add_leader_and_isr_for(*id, &tp, false);
                }
            }
        }
    }

    /// Replicas on a failed disk may not lead. Another replica takes over, or the partition has no leader.
    pub(super) fn on_leader_and_isr_response(
        &mut self,
        broker: BrokerId,
        results: Vec<(TopicPartition, ErrorCode)>,
        out: &mut Vec<Effect>,
    ) {
        let mut lost = Vec::new();
        let mut back = Vec::new();
        for (tp, error) in results {
            let Some(partition) = self.context.partition_mut(&tp) else {
                continue;
            };
            match error {
                ErrorCode::NONE if partition.offline.remove(&broker) => back.push(tp),
                ErrorCode::KAFKA_STORAGE_ERROR if partition.offline.insert(broker) => lost.push(tp),
                _ => {}
            }
        }

        for tp in lost.iter().chain(&back) {
            self.reconcile_partition(tp, out);
        }

        if !lost.is_empty() {
            let all = self.context.brokers.keys().copied();
            self.batch.add_update_metadata(all, lost);
        }
    }

    /// Refuses a broker that is not registered, and one that sends the epoch of a former registration (KIP-380). Old
    /// versions of ControlledShutdown have no epoch.
    pub(super) fn check_registration(
        &self,
        id: BrokerId,
        epoch: Option<BrokerEpoch>,
        absent: ErrorCode,
    ) -> Result<(), ErrorCode> {
        let broker = self.context.brokers.get(&id).ok_or(absent)?;
        if epoch.is_some_and(|epoch| epoch < broker.epoch) {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        Ok(())
    }

    /// Hands the broker's leaderships to others.
    pub(super) fn controlled_shutdown(&mut self, id: BrokerId, out: &mut Vec<Effect>) {
        self.context.shutting_down.insert(id);
        for tp in self.context.partitions_on_broker(id) {
            let Some(partition) = self.context.partition(&tp) else {
                continue;
            };
            let follows = partition.leadership.as_ref().is_some_and(|l| l.state.leader != id);
            // The follower stops fetching, or its leader would propose it for the ISR again.
            if follows && partition.assignment.replicas.len() > 1 {
                self.batch.add_stop_replica(id, &tp, false);
            }
            self.reconcile_partition(&tp, out);
        }
    }

    /// Partitions that a broker leads and another replica could lead. Brokers that stop together must not wait for each other.
    pub(super) fn movable_leaderships(&self, id: BrokerId) -> Vec<TopicPartition> {
        let led = self.context.all_partitions().filter(|(tp, partition)| {
            let leader = partition.leadership.as_ref().map(|l| l.state.leader);
            let replicas = &partition.assignment.replicas;
            let is_stopping = |other: &BrokerId| self.context.shutting_down.contains(other);
            let registered =
                || replicas.iter().filter(|one| self.context.brokers.contains_key(one));
            let are_all_stopping = registered().count() > 1 && registered().all(is_stopping);

            let can_move = replicas.len() > 1 && !are_all_stopping;
            leader == Some(id) && can_move && !self.deletions.contains(&tp.topic)
        });
        led.map(|(tp, _)| tp).collect()
    }
}
