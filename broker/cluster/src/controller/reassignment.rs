//! Partitions that move to other brokers: the new replicas are added, and once all that are to stay are in sync the
//! others go. Resumed by a new controller from the topic's znode. Mirrors KafkaController.onPartitionReassignment and
//! kafka.controller.ReplicaAssignment.
//!
//! The znode has the longer list before any broker is sent it, and the shorter one only after a leader's epoch
//! without the others is written: a new controller that reads it in between continues from there.
//!
//! A leader that has lost its place to a cancelled reassignment leads until a replica that stays is in sync. Java deletes its
//! records first.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::ids::BrokerId;
use broker_common::java_errors::format_collection;
use broker_common::names::TopicPartition;
use proto::kafka::{ErrorCode, Refusal};
use tracing::{info, warn};

use super::context::{ClusterState, CopyCheck, Partition};
use super::event::{Copies, Effect, Reassignments, Write};
use super::machine::Controller;
use super::{Assignment, TopicAssignment};

/// Unfinished part of the plan in /admin/reassign_partitions, with the znode's version.
#[derive(Debug, Default)]
pub(super) struct PendingPlan {
    partitions: BTreeMap<TopicPartition, Vec<BrokerId>>,
    version: i32,
    /// The znode has to be rewritten or deleted, for example because a later request has overruled a part.
    is_stale: bool,
}

impl Partition {
    /// The assignment in the topic's znode.
    pub(super) fn stored_assignment(&self) -> &Assignment {
        self.former.as_ref().unwrap_or(&self.assignment)
    }
}

impl Controller {
    /// Begins reassignments, or cancels them where there is no target; the answers are in the order of the requests.
    pub(super) fn reassign(
        &mut self,
        requests: &[(TopicPartition, Option<Vec<BrokerId>>)],
        out: &mut Vec<Effect>,
    ) -> Vec<Result<(), Refusal>> {
        let mut answers = Vec::new();
        for (tp, target) in requests {
            let answer =
                validate_target(&self.context, &(self.rules.members)(), tp, target.as_deref())
                    .and_then(|()| self.begin_reassignment(tp, target.as_deref()));
            if answer.is_ok() {
                // the latest request counts
                let overruled = self.requested.partitions.remove(tp).is_some();
                self.requested.is_stale |= overruled;
            }
            answers.push(answer);
        }

        self.end_event(out);
        answers
    }

    /// Returns the replicas of a partition, without those that a reassignment is adding.
    pub(super) fn original_replicas(&self, tp: &TopicPartition) -> Option<Vec<BrokerId>> {
        Some(self.context.partition(tp)?.stored_assignment().original_replicas())
    }

    /// Whether a partition has these replicas or gets them. One that has gone meanwhile is no failure.
    pub(super) fn has_target(&self, tp: &TopicPartition, target: &[BrokerId]) -> bool {
        let written = self.context.partition(tp).map(Partition::stored_assignment);
        written.is_none_or(|now| now.target_replicas() == target)
    }

    /// Starts the reassignments that a tool requested in /admin/reassign_partitions.
    pub(super) fn on_reassignment_request(&mut self, wanted: Reassignments) {
        let is_there = wanted.is_some();
        let (wanted, version) = wanted.unwrap_or_default();
        let known = std::mem::take(&mut self.requested.partitions);
        for (tp, target) in &wanted {
            if known.get(tp) == Some(target) {
                continue;
            }
            if let Err(Refusal { code, .. }) = self.begin_reassignment(tp, Some(target)) {
                warn!("{tp} is not reassigned to {target:?}: {code}");
            }
        }

        // A plan that is empty or cannot be parsed is deleted.
        let is_stale = is_there && wanted.is_empty();
        self.requested = PendingPlan { partitions: wanted, version, is_stale };
    }

    /// Queues the write of the assignment that leads to `target`. `None` cancels the reassignment in progress.
    fn begin_reassignment(
        &mut self,
        tp: &TopicPartition,
        target: Option<&[BrokerId]>,
    ) -> Result<(), Refusal> {
        let is_being_deleted = self.deletions.contains(&tp.topic);
        let known = if is_being_deleted { None } else { self.context.partition(tp) };
        let missing = || {
            let why = "The partition does not exist.".to_owned();
            Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
        };

        let idle = || {
            let why = "No partition reassignment is in progress.".to_owned();
            Refusal::new(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, why)
        };
        let now = match (known, target) {
            (Some(partition), _) => partition.stored_assignment(),
            (None, Some(_)) => return Err(missing()),
            (None, None) => return Err(idle()),
        };
        let next = match target {
            // the replicas that a partition has would all be deleted
            Some([]) => return Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT.into()),
            Some(target) => now.reassigned_to(target),
            None if now.is_being_reassigned() => now.reassigned_to(&now.original_replicas()),
            None => return Err(idle()),
        };

        if next == *now && now.is_being_reassigned() {
            return Ok(()); // a new controller finds what the last one had begun
        }

        info!("reassignment of {tp} from {now:?} to {next:?}");
        let topic = self.rewrites.entry(tp.topic.clone()).or_default();
        topic.insert(tp.partition, next);
        Ok(())
    }

    /// The partitions that are being reassigned; only those of `wanted`, where it is given.
    pub fn reassignments(
        &self,
        wanted: Option<&[TopicPartition]>,
    ) -> Vec<(TopicPartition, Assignment)> {
        let under_way = |(tp, partition): (TopicPartition, &Partition)| {
            let written = partition.stored_assignment();
            let counts = written.is_being_reassigned();
            counts.then(|| (tp, written.clone()))
        };
        match wanted {
            Some(wanted) => {
                let known = |tp: &TopicPartition| Some((tp.clone(), self.context.partition(tp)?));
                wanted.iter().filter_map(known).filter_map(under_way).collect()
            }
            None => self.context.all_partitions().filter_map(under_way).collect(),
        }
    }

    /// Adopts the pending assignments of a topic, now that its znode has them.
    pub(super) fn on_topic_written(
        &mut self,
        name: &str,
        znode: TopicAssignment,
        version: i32,
        out: &mut Vec<Effect>,
    ) {
        let key: Arc<str> = name.into();
        let Some(topic) = self.context.topics.get_mut(&key) else {
            return;
        };

        topic.version = version;
        let mut changes = Vec::new();
        for (index, written) in znode.partitions {
            let partition = topic.partitions.get_mut(&index);
            if let Some(partition) = partition.filter(|p| p.next.as_ref() == Some(&written)) {
                partition.next = None;
                changes.push((index, written));
            }
        }

        for (partition, assignment) in changes {
            let tp = TopicPartition { topic: key.clone(), partition };
            self.on_assignment_written(&tp, assignment, out);
        }
    }

    /// Writes the wanted assignment again, after another writer has changed the topic's znode.
    pub(super) fn write_topic_again(&mut self, name: &str, wanted: TopicAssignment) {
        let Some((key, topic)) = self.context.topics.get_key_value(name) else {
            return;
        };

        // The topic was created again, and the reassignment was meant for the former one.
        if topic.id != wanted.id {
            return;
        }

        let is_change = |(index, assignment): &(i32, Assignment)| {
            let partition = topic.partitions.get(index);
            partition.is_some_and(|partition| partition.next.as_ref() == Some(assignment))
        };
        let changes: Vec<_> = wanted.partitions.into_iter().filter(is_change).collect();
        self.rewrites.entry(key.clone()).or_default().extend(changes);
    }

    fn on_assignment_written(
        &mut self,
        tp: &TopicPartition,
        next: Assignment,
        out: &mut Vec<Effect>,
    ) {
        let Some(partition) = self.context.partition_mut(tp) else {
            return;
        };
        if partition.assignment == next || partition.former.as_ref() == Some(&next) {
            return;
        }

        partition.former = None;
        partition.replace_assignment(next);
        self.reconcile_partition(tp, out);

        // without a leader there is no new epoch with which brokers would learn of it
        let partition = self.context.partition(tp);
        if partition.is_some_and(|p| p.unsent && !p.writing && p.former.is_none()) {
            let all = self.context.brokers.keys().copied();
            self.batch.add_update_metadata(all, [tp.clone()]);
        }
    }

    /// Shrinks the assignment to the target replicas once all are in sync, and one is intact. The znode follows in
    /// [`Self::on_replicas_sent`].
    pub(super) fn complete_reassignment(&mut self, tp: &TopicPartition, out: &mut Vec<Effect>) {
        let Some(partition) = self.context.partition_mut(tp) else {
            return;
        };
        let Some(now) = partition.leadership.as_ref() else {
            return;
        };

        let target = partition.assignment.target_replicas();
        let caught_up = target.iter().all(|id| now.state.isr.contains(id));
        if !partition.assignment.is_being_reassigned() || !caught_up {
            partition.copy_check = CopyCheck::Due;
            return;
        }

        // Premise: a replica that stays has every record that those to be deleted could supply.
        if !partition.assignment.removing.is_empty() && partition.copy_check != CopyCheck::Passed {
            if partition.copy_check == CopyCheck::Due {
                partition.copy_check = CopyCheck::Asked;
                out.push(Effect::CheckCopies(Copies { tp: tp.clone(), brokers: target }));
            }
            return;
        }

        info!("target replicas {target:?} of {tp} have all caught up with the leader");
        let next = Assignment { replicas: target, ..Assignment::default() };
        partition.former = Some(partition.assignment.clone());
        partition.replace_assignment(next);
    }

    /// Completes the reassignments that keep an intact replica, and asks again for the others.
    pub(super) fn on_copies_checked(
        &mut self,
        answers: Vec<(Copies, bool)>,
        out: &mut Vec<Effect>,
    ) {
        for (Copies { tp, brokers }, is_intact) in answers {
            let Some(partition) = self.context.partition_mut(&tp) else { continue };
            let is_awaited = partition.copy_check == CopyCheck::Asked
                && partition.assignment.target_replicas() == brokers;
            if is_awaited {
                partition.copy_check = if is_intact { CopyCheck::Passed } else { CopyCheck::Due };
                self.reconcile_partition(&tp, out);
            }
        }
    }

    /// Deletes the replicas that have left, and queues the write of a shrunk assignment. To be called once ZooKeeper has a
    /// new leader epoch with a leader, which brings the assignment to the brokers.
    pub(super) fn on_replicas_sent(&mut self, tp: &TopicPartition) {
        let Some(partition) = self.context.partition_mut(tp) else {
            return;
        };

        partition.unsent = false;
        partition.skips_stopping = false;
        let leaving = std::mem::take(&mut partition.leaving);
        if partition.former.take().is_some() {
            self.rewrites.entry(tp.topic.clone()).or_default();
        }

        for broker in leaving {
            self.batch.add_stop_replica(broker, tp, true);
        }
    }

    /// One write for each topic whose znode is to change.
    pub(super) fn write_topics(&mut self, out: &mut Vec<Effect>) {
        for (name, changes) in std::mem::take(&mut self.rewrites) {
            if self.deletions.contains(&name) {
                continue;
            }
            let Some(topic) = self.context.topics.get_mut(&name) else {
                continue;
            };

            for (index, next) in &changes {
                if let Some(partition) = topic.partitions.get_mut(index) {
                    partition.next = Some(next.clone());
                }
            }

            let mut partitions: BTreeMap<i32, Assignment> = topic
                .partitions
                .iter()
                .map(|(index, partition)| (*index, partition.stored_assignment().clone()))
                .collect();
            partitions.extend(changes);

            let znode = TopicAssignment { id: topic.id, partitions };
            let write = Write::SetTopic(name.to_string(), znode, topic.version);
            out.push(Effect::Write(write));
        }
    }

    /// Removes the finished partitions from /admin/reassign_partitions. The tool that wrote the plan waits for that.
    pub(super) fn drop_done_requests(&mut self, out: &mut Vec<Effect>) {
        let before = self.requested.partitions.len();
        let context = &self.context;
        self.requested.partitions.retain(|tp, _| {
            let partition = context.partition(tp);
            partition.is_some_and(|p| p.stored_assignment().is_being_reassigned() || p.unsent)
        });

        let is_stale = std::mem::take(&mut self.requested.is_stale);
        if is_stale || self.requested.partitions.len() != before {
            let left = self.requested.partitions.clone();
            let write = Write::SetReassignment(left, self.requested.version);
            self.requested.version += 1;
            out.push(Effect::Write(write));
        }
    }
}

impl Controller {
    /// Internal topics that were made while brokers were few get as many replicas as the configuration wants, once
    /// there are brokers for them. (Java never adds replicas, so their data may depend on one broker.)
    pub(super) fn grow_internal_topics(&mut self) {
        let live: Vec<BrokerId> = self.context.brokers.keys().copied().collect();
        for (name, factor) in &self.rules.internal_topics {
            let can_replicate = (2..=live.len()).contains(factor);
            if !can_replicate || self.deletions.contains(name) {
                continue;
            }
            let Some((key, topic)) = self.context.topics.get_key_value(*name) else {
                continue;
            };

            let few = topic.partitions.iter().filter_map(|(index, partition)| {
                let now = partition.stored_assignment();
                let can_grow = now.replicas.len() < *factor
                    && !now.is_being_reassigned()
                    && self.context.is_led(partition)
                    && !partition.writing;
                let all = || extend_replicas(&now.replicas, &live, *index, *factor);
                can_grow.then(|| (*index, now.reassigned_to(&all())))
            });

            let changes: BTreeMap<i32, Assignment> = few.collect();
            if changes.is_empty() {
                continue;
            }

            info!(
                "{} partitions of {name} have fewer than {factor} replicas, and get them now that there are {} brokers",
                changes.len(),
                live.len()
            );
            let topic = self.rewrites.entry(key.clone()).or_default();
            topic.extend(changes);
        }
    }
}

/// Extends the replicas `own` to `factor` brokers. Each partition begins at another live broker, which spreads the load.
fn extend_replicas(
    own: &[BrokerId],
    live: &[BrokerId],
    partition: i32,
    factor: usize,
) -> Vec<BrokerId> {
    let others: Vec<BrokerId> = live.iter().copied().filter(|id| !own.contains(id)).collect();
    let first = usize::try_from(partition).unwrap_or(0) % others.len().max(1);
    let others = others.iter().cycle().skip(first).take(factor - own.len());
    own.iter().chain(others).copied().collect()
}

impl Partition {
    /// Sets the assignment, and notes the replicas that leave. Brokers learn of both with the next leader epoch.
    fn replace_assignment(&mut self, next: Assignment) {
        let before = std::mem::replace(&mut self.assignment, next);
        self.leaving.extend(before.replicas);
        let stay = &self.assignment.replicas;
        self.leaving.retain(|id| !stay.contains(id));
        self.leaving.sort_unstable();
        self.leaving.dedup();
        self.unsent = true;
        self.copy_check = CopyCheck::Due;
    }
}

/// Whether replicas may be asked for (KafkaController.validateReplicas).
fn validate_target(
    context: &ClusterState,
    members: &[BrokerId],
    tp: &TopicPartition,
    target: Option<&[BrokerId]>,
) -> Result<(), Refusal> {
    let Some(target) = target else {
        return Ok(());
    };

    let list = |ids: &[BrokerId]| format_collection("ArrayBuffer", ids);
    let refuse = |why: String| Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
    if target.is_empty() {
        return refuse("Empty replica list specified in partition reassignment.".to_owned());
    }

    let mut unique = target.to_vec();
    unique.sort_unstable();
    unique.dedup();

    if unique.len() != target.len() {
        return refuse(format!(
            "Duplicate replica ids in partition reassignment replica list: {}",
            list(target)
        ));
    }

    if unique[0].known().is_none() {
        return refuse(format!("Invalid broker id in replica list: {}", list(target)));
    }

    let now = context.partition(tp).map(|p| p.stored_assignment().clone());
    let adding = now.unwrap_or_default().reassigned_to(target).adding;
    if adding.iter().any(|id| !context.is_live(*id) && !members.contains(id)) {
        let live = context.brokers.keys().copied();
        let live: Vec<BrokerId> = live.filter(|id| context.is_live(*id)).collect();
        return refuse(format!(
            "Replica assignment has brokers that are not alive. Replica list: {}, live broker list: {}",
            list(&adding),
            format_collection("Set", live)
        ));
    }
    Ok(())
}
