//! Topics that are being deleted: every replica is stopped and its data removed before the
//! znodes go; a broker that is away is waited for, or gets a note.
//! Mirrors kafka.controller.TopicDeletionManager.
//!
//! Unlike Apache's controller, this one also waits until the coordinators have removed the topic's offsets for good. Otherwise
//! groups could skip the first records of a new topic with that name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::BrokerId;
use broker_common::names::{OFFSETS_TOPIC, TopicPartition};
use broker_common::zk::log_reports::Report;
use proto::kafka::ErrorCode;
use tracing::warn;

use super::ClearedOffsets;
use super::changes::DeletionStep;
use super::event::{Effect, MissedDeletion, Write};
use super::machine::Controller;

/// The pause before the coordinators are asked again doubles between these limits.
const MIN_REPEAT_DELAY: Duration = Duration::from_millis(10);
const MAX_REPEAT_DELAY: Duration = Duration::from_secs(1);

/// About 15 s.
const REPEATS_BEFORE_WARNING: u32 = 20;

/// Partition and broker.
type Replica = (i32, BrokerId);

/// Progress of one topic's deletion.
#[derive(Debug, Default)]
struct Deletion {
    /// (partition, broker) that were sent StopReplica, and have not answered
    asked: BTreeSet<Replica>,
    done: BTreeSet<Replica>,
    /// The absent brokers for which the wait has been logged.
    awaited: BTreeSet<BrokerId>,
    /// The partitions of `__consumer_offsets` that may still have offsets of the topic.
    uncleared: BTreeSet<i32>,
    /// The brokers that were sent the deletion in UpdateMetadata, and have not answered.
    notified: BTreeSet<BrokerId>,
    repeats: u32,
    /// the znodes are being removed
    removing: bool,
}

/// The topics that are being deleted.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    topics: BTreeMap<Arc<str>, Deletion>,
    is_repeat_planned: bool,
}

impl Deletions {
    pub(super) fn contains(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    pub(super) fn forget(&mut self, topic: &str) {
        self.topics.remove(topic);
    }

    /// The znodes could not be removed: the next occasion tries again.
    pub(super) fn retry_later(&mut self, topic: &str) {
        if let Some(deletion) = self.topics.get_mut(topic) {
            deletion.removing = false;
        }
    }

    /// Marks the requests to a stopped broker as possibly lost.
    pub(super) fn on_broker_left(&mut self, broker: BrokerId) {
        for deletion in self.topics.values_mut() {
            deletion.asked.retain(|(_, id)| *id != broker);
            deletion.notified.remove(&broker);
        }
    }
}

impl Controller {
    pub(super) fn delete_requested(&mut self, names: Vec<String>, out: &mut Vec<Effect>) {
        for name in names {
            let known =
                self.context.topics.get_key_value(name.as_str()).map(|(key, _)| key.clone());
            match known {
                Some(key) if self.rules.delete_topics => {
                    if self.deletions.contains(&name) {
                        continue;
                    }
                    let deletion = self.begin_deletion(&key);
                    self.deletions.topics.insert(key.clone(), deletion);
                    self.changes.record_deletion_step(&name, DeletionStep::Began);
                    // all brokers forget the topic before its data is deleted
                    let all = self.partitions_of(&key);
                    self.batch.add_update_metadata(self.context.brokers.keys().copied(), all);
                }
                // The topic does not exist, or deletion is disabled. The request must not delete a topic later.
                known => {
                    if known.is_some() {
                        self.changes.record_deletion_step(&name, DeletionStep::Disabled);
                    }
                    out.push(Effect::Write(Write::DeleteRequest(name)));
                }
            }
        }
        self.resume_deletions(out);
    }

    fn begin_deletion(&self, topic: &Arc<str>) -> Deletion {
        // No broker knows a topic without a state, so no group has offsets in it.
        let is_known =
            self.partitions_of(topic).iter().any(|tp| self.leader_in_state(tp).is_some());
        let coordinators = if is_known { self.find_coordinators() } else { BTreeMap::new() };
        Deletion {
            uncleared: coordinators.into_keys().collect(),
            notified: self.context.brokers.keys().copied().collect(),
            ..Deletion::default()
        }
    }

    /// Returns a list for each topic that is being deleted, which says for each remaining replica whether its broker is live.
    pub(super) fn topics_in_deletion(&self) -> impl Iterator<Item = Vec<bool>> {
        self.deletions.topics.iter().map(|(name, deletion)| {
            let topic = self.context.topics.get(name);
            let all = topic.into_iter().flat_map(|topic| &topic.partitions);
            let all = all.flat_map(|(index, partition)| {
                partition.assignment.replicas.iter().map(move |broker| (*index, *broker))
            });
            all.filter(|replica| !deletion.done.contains(replica))
                .map(|(_, broker)| self.context.brokers.contains_key(&broker))
                .collect()
        })
    }

    fn partitions_of(&self, topic: &Arc<str>) -> Vec<TopicPartition> {
        let partitions = self.context.topics.get(topic).map(|topic| topic.partitions.keys());
        let all = partitions.into_iter().flatten();
        all.map(|index| TopicPartition { topic: topic.clone(), partition: *index }).collect()
    }

    /// Sends StopReplica to every replica that can be reached and has not got it; removes the znodes of topics whose
    /// replicas are all gone.
    pub(super) fn resume_deletions(&mut self, out: &mut Vec<Effect>) {
        let skips_absent = self.rules.deletes_without_absent_brokers;
        self.plan_repeat(out);

        let mut finished = Vec::new();
        for (name, deletion) in &mut self.deletions.topics {
            let Some(topic) = self.context.topics.get(name) else {
                continue;
            };

            let mut has_replicas = false;
            let mut away = BTreeSet::new();
            for (index, partition) in &topic.partitions {
                for broker in partition.assignment.replicas.iter().chain(&partition.leaving) {
                    let replica = (*index, *broker);
                    if deletion.done.contains(&replica) {
                        continue;
                    }
                    let is_absent = !self.context.brokers.contains_key(broker);
                    has_replicas |= !(is_absent && skips_absent);
                    if is_absent {
                        away.insert(*broker);
                    } else if deletion.asked.insert(replica) {
                        let tp = TopicPartition { topic: name.clone(), partition: *index };
                        self.batch.add_stop_replica(*broker, &tp, true);
                    }
                }
            }

            if !has_replicas && deletion.uncleared.is_empty() && !deletion.removing {
                deletion.removing = true;
                finished.push((name.clone(), away.clone()));
            }

            if skips_absent {
                away.clear();
            }
            for index in &deletion.uncleared {
                let offsets = self.context.partition(&TopicPartition::new(OFFSETS_TOPIC, *index));
                let Some(leadership) = offsets.and_then(|one| one.leadership.as_ref()) else {
                    continue;
                };
                let isr = &leadership.state.isr;
                if !isr.iter().any(|id| self.context.brokers.contains_key(id)) {
                    away.extend(isr);
                }
            }

            if !away.is_subset(&deletion.awaited) {
                let ids: Vec<String> = away.iter().map(ToString::to_string).collect();
                warn!(
                    "[Controller id={}] deletion of topic {name} waits for broker {}, probably not running: its \
                     replicas go when it is back, and so do its groups' offsets",
                    self.rules.id,
                    ids.join(", ")
                );
            }

            if !away.is_empty() && away != deletion.awaited {
                let step = DeletionStep::Waits(away.iter().copied().collect());
                self.changes.record_deletion_step(name, step);
            }

            deletion.awaited = away;
        }

        // If all replicas are down, the brokers have not been sent the deletion yet. That needs the topic's state.
        if skips_absent && !finished.is_empty() {
            self.flush(out);
        }
        for (name, absent) in finished {
            let missed = self.find_missed_deletion(&name, absent);
            out.push(Effect::Write(Write::DeleteTopic(name.to_string(), missed)));
        }
    }

    fn leader_in_state(&self, tp: &TopicPartition) -> Option<BrokerId> {
        Some(self.context.partition(tp)?.leadership.as_ref()?.state.leader)
    }

    /// Returns the partitions of `__consumer_offsets` with their leaders, which may be absent.
    fn find_coordinators(&self) -> BTreeMap<i32, BrokerId> {
        if self.deletions.contains(OFFSETS_TOPIC) {
            return BTreeMap::new();
        }
        let partitions = self.partitions_of(&OFFSETS_TOPIC.into());
        let awaited = partitions.iter().filter(|tp| self.awaits_coordinator(tp));
        awaited.filter_map(|tp| Some((tp.partition, self.leader_in_state(tp)?))).collect()
    }

    fn awaits_coordinator(&self, tp: &TopicPartition) -> bool {
        let Some(partition) = self.context.partition(tp) else { return false };

        // Without any log, no coordinator appears until an operator acts. A broker refuses a missing log like a failed disk.
        let has_lost_log = |id: &BrokerId| {
            let report = partition.leadership.as_ref().and_then(|now| now.state.reports.of(*id));
            partition.offline.contains(id) || matches!(report, Some(Report::Missing { .. }))
        };
        if partition.assignment.replicas.iter().all(has_lost_log) {
            return false;
        }

        // Apache's sample file gives the offsets one replica. One absent broker must not then block each deletion.
        let [only] = partition.assignment.replicas[..] else { return true };
        self.rules.deletes_without_absent_brokers || self.context.brokers.contains_key(&only)
    }

    pub(super) fn on_offsets_cleared(
        &mut self,
        broker: BrokerId,
        topics: &BTreeSet<String>,
        cleared: &ClearedOffsets,
        out: &mut Vec<Effect>,
    ) {
        let coordinators = self.find_coordinators();
        let is_cleared =
            |index: &i32| coordinators.get(index) == Some(&broker) && cleared.covers(*index);
        for name in topics {
            let Some(deletion) = self.deletions.topics.get_mut(name.as_str()) else { continue };
            deletion.notified.remove(&broker);
            deletion.uncleared.retain(|index| !is_cleared(index));
        }
        self.resume_deletions(out);
    }

    fn plan_repeat(&mut self, out: &mut Vec<Effect>) {
        let waiting = self.deletions.topics.values().filter(|one| !one.uncleared.is_empty());
        let Some(repeats) = waiting.map(|one| one.repeats).min() else { return };
        if !std::mem::replace(&mut self.deletions.is_repeat_planned, true) {
            let delay = MIN_REPEAT_DELAY * 2_u32.saturating_pow(repeats);
            out.push(Effect::RepeatDeletionsAfter(delay.min(MAX_REPEAT_DELAY)));
        }
    }

    /// Sends each deletion again to the coordinators that have answered without clearing their offsets.
    pub(super) fn repeat_deletions(&mut self, out: &mut Vec<Effect>) {
        self.deletions.is_repeat_planned = false;
        let coordinators = self.find_coordinators();
        let mut due = Vec::new();
        for (name, deletion) in &mut self.deletions.topics {
            deletion.uncleared.retain(|index| coordinators.contains_key(index));
            deletion.repeats = deletion.repeats.saturating_add(1);
            if deletion.repeats == REPEATS_BEFORE_WARNING && !deletion.uncleared.is_empty() {
                warn!(
                    "The deletion of topic {name} waits for the partitions {:?} of {OFFSETS_TOPIC}. Run kafka-doctor.sh",
                    deletion.uncleared
                );
            }

            for broker in deletion.uncleared.iter().map(|index| coordinators[index]) {
                if self.context.brokers.contains_key(&broker) && deletion.notified.insert(broker) {
                    due.push((broker, name.clone()));
                }
            }
        }

        for (broker, name) in due {
            let partitions = self.partitions_of(&name);
            self.batch.add_update_metadata([broker], partitions);
        }
        self.resume_deletions(out);
    }

    /// Adds the other absent members to the `brokers` with a replica. One that is only cut off has the topic in its metadata.
    fn find_missed_deletion(
        &self,
        name: &str,
        mut brokers: BTreeSet<BrokerId>,
    ) -> Option<MissedDeletion> {
        if !self.rules.deletes_without_absent_brokers {
            return None;
        }

        brokers.extend((self.rules.members)());
        brokers.retain(|id| !self.context.brokers.contains_key(id));
        let topic_id = self.context.topics.get(name)?.id?;
        Some(MissedDeletion { topic_id, brokers })
    }

    /// A broker has removed replicas, or answers with the error.
    pub(super) fn on_replicas_stopped(
        &mut self,
        broker: BrokerId,
        results: Vec<(TopicPartition, ErrorCode)>,
        out: &mut Vec<Effect>,
    ) {
        for (tp, error) in results {
            let Some(deletion) = self.deletions.topics.get_mut(&tp.topic) else {
                continue;
            };
            // After an error the replica stays in `asked`, so its broker is asked again only when it rejoins.
            if error == ErrorCode::NONE || error == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                deletion.asked.remove(&(tp.partition, broker));
                deletion.done.insert((tp.partition, broker));
            } else {
                let step = DeletionStep::Refused(broker, error.0);
                self.changes.record_deletion_step(&tp.topic, step);
            }
        }
        self.resume_deletions(out);
    }
}
