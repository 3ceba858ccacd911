//! One consumer group or share group: its members, its epoch and its targets.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use broker_common::config::group::Assignor;
use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use broker_storage::mutants::{self, Mutant};
use proto::kafka::extensions::SHARE_PROTOCOL_TYPE;
use proto::kafka::internal::consumer_protocol::PROTOCOL_TYPE;
use proto::kafka::{ErrorCode, Uuid};
use proto_runtime::format::text;

use super::assignors::{self, Topic};
use super::member::{Member, Owners, TOPIC_BYTES};
use super::pace::Pace;
use super::requests::{Partition, Partitions, Refusal, unknown_member};
use super::topics::TopicSets;
use super::writes::Writes;
use crate::coordinator::MAX_CHECKED_ITEMS;
use crate::group::context::GroupContext;
use crate::group::effect::{CommitRequest, GroupKind};

/// The longest pause after an assignment, which is the default interval of Kafka 4.4.
const MAX_ASSIGNMENT_PAUSE_MS: usize = 1000;

#[derive(Debug)]
pub(crate) struct ServerAssignedGroup {
    pub(super) id: Arc<str>,
    /// of `__consumer_offsets`
    pub(super) partition: i32,
    pub(super) kind: GroupKind,
    pub(super) epoch: i32,
    /// the epoch for which the targets were computed
    pub(super) target_epoch: i32,
    /// time of day at which the epoch last rose
    pub(super) changed_at_ms: Option<i64>,
    pub(super) assignor: Assignor,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// members' ids by their instance ids
    pub(super) static_members: HashMap<Arc<str>, Arc<str>>,
    pub(super) owners: Owners,
    pub(super) topic_sets: TopicSets,
    /// the subscribed topics from which the targets were computed, and the generation of the metadata that has them so
    topics: Option<(Vec<Topic>, u64)>,
    assignments: Pace,
    /// The targets are those of an earlier epoch, until the pause between two assignments ends.
    pub(super) is_assignment_deferred: bool,
    /// the member at which the search for one that has not reached its target resumes
    last_unreconciled: Arc<str>,
    /// the last epoch that all members have reached
    pub(super) stable_epoch: i32,
    pub(super) writes: Writes,
}

impl ServerAssignedGroup {
    /// An empty group. Its first member gets a higher epoch than this one.
    pub(super) fn new(id: Arc<str>, partition: i32, kind: GroupKind, epoch: i32) -> Self {
        let epoch = epoch.max(1);
        Self {
            id,
            partition,
            kind,
            epoch,
            target_epoch: epoch,
            changed_at_ms: None,
            assignor: Assignor::Uniform,
            members: BTreeMap::new(),
            static_members: HashMap::new(),
            owners: Owners::default(),
            topic_sets: TopicSets::default(),
            topics: None,
            assignments: Pace::default(),
            is_assignment_deferred: false,
            last_unreconciled: Arc::default(),
            stable_epoch: epoch,
            writes: Writes::default(),
        }
    }

    /// Checks the tables on which the invariants in the header of [`super`] depend.
    pub(crate) fn check_invariants(&self) {
        debug_assert!(self.target_epoch <= self.epoch);
        self.writes.check_invariants();
        for member in self.members.values().take(MAX_CHECKED_ITEMS) {
            debug_assert!(member.session.last_change <= self.writes.last_change);
        }

        for (instance_id, id) in self.static_members.iter().take(MAX_CHECKED_ITEMS) {
            let found = self.members.get(id).and_then(|one| one.instance_id.as_ref());
            debug_assert_eq!(found, Some(instance_id));
        }

        if self.kind == GroupKind::Consumer {
            let held = self.members.values().take(MAX_CHECKED_ITEMS).flat_map(Member::held);
            for partition in held.take(MAX_CHECKED_ITEMS) {
                debug_assert!(self.owners.contains(&partition), "a held partition is not free");
            }
        }
    }

    pub(crate) fn kind(&self) -> GroupKind {
        self.kind
    }

    pub(crate) fn protocol_type(&self) -> &'static str {
        match self.kind {
            GroupKind::Share => SHARE_PROTOCOL_TYPE,
            GroupKind::Classic | GroupKind::Consumer => PROTOCOL_TYPE,
        }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn changed_at_ms(&self) -> Option<i64> {
        self.changed_at_ms
    }

    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        self.members.values().any(|one| one.subscribes_to(topic))
    }

    /// The topics of all members. A name may occur several times.
    pub(crate) fn subscribed_names(&self) -> impl Iterator<Item = &Arc<str>> {
        let mut seen = HashSet::new();
        let different =
            self.members.values().filter(move |one| seen.insert(one.subscription_key()));
        different.flat_map(Member::topics)
    }

    /// Returns the topics in the members' targets, or `None` if the targets may be those of an earlier epoch.
    pub(crate) fn targeted_topic_ids(&self) -> Option<HashSet<Uuid>> {
        // The log does not have the epoch of the targets, but a member reaches an epoch only after they were computed.
        if self.members.values().all(|one| one.epoch != self.epoch) {
            return None;
        }

        let targets = self.members.values().flat_map(|one| &one.target);
        Some(targets.map(|partition| partition.topic).collect())
    }

    pub(crate) fn held_bytes(&self) -> usize {
        let names: usize = self.topic_sets.names().map(|name| name.len() + TOPIC_BYTES).sum();
        self.id.len() + names + self.members.values().map(Member::held_bytes).sum::<usize>()
    }

    pub(crate) fn bytes_held_by(&self, member_id: &str) -> Option<usize> {
        self.members.get(member_id).map(Member::held_bytes)
    }

    /// Finds a member that has not reached its target. The members before the last such one are visited last.
    fn find_unreconciled(&self) -> Option<&Member> {
        let later = self.members.range(self.last_unreconciled.clone()..);
        let earlier = self.members.range(..self.last_unreconciled.clone());
        let mut members = later.chain(earlier).map(|(_, member)| member);
        members.find(|member| !member.is_reconciled(self.epoch))
    }

    /// The name that Kafka's tools print.
    pub(crate) fn state_name(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if self.is_assignment_deferred {
            "Assigning"
        } else if self.kind == GroupKind::Share || self.find_unreconciled().is_none() {
            "Stable"
        } else if self.target_epoch < self.epoch {
            "Assigning"
        } else {
            "Reconciling"
        }
    }

    pub(super) fn static_member(&self, instance_id: &str) -> Option<&Member> {
        self.members.get(self.static_members.get(instance_id)?)
    }

    /// Finds the sender of a request. It must be the current owner of its instance id.
    pub(super) fn sender(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<&Member, Refusal> {
        let Some(instance_id) = instance_id else {
            let member = self.members.get(member_id);
            return member.ok_or_else(|| unknown_member(&self.id, member_id));
        };

        match self.static_member(instance_id) {
            Some(member) if *member.id == *member_id => Ok(member),
            Some(member) => Err(Refusal::new(
                ErrorCode::FENCED_INSTANCE_ID,
                format!(
                    "Static member {member_id} with instance id {instance_id} was fenced by member {}.",
                    member.id
                ),
            )),
            None => Err(Refusal::new(
                ErrorCode::UNKNOWN_MEMBER_ID,
                format!("Instance id {instance_id} is unknown."),
            )),
        }
    }

    pub(super) fn insert(&mut self, member: Member) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        if self.kind == GroupKind::Consumer {
            self.owners.add(member.held());
        }
        self.members.insert(member.id.clone(), member);
    }

    /// Takes a member out, and frees its partitions. The caller raises the epoch, or puts another member in its place.
    pub(super) fn take(&mut self, member_id: &str, ctx: &mut GroupContext) -> Option<Member> {
        let mut member = self.members.remove(member_id)?;
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        if !mutants::is_active(Mutant::KeepPartitionsOfRemoved) {
            self.owners.release(member.held());
        }
        member.session.end(ctx);
        self.writes.note_difference(&member.id);
        self.refuse_replies_to(member_id, ctx);
        Some(member)
    }

    /// Removes a member. `what` says what it has done.
    pub(super) fn remove(&mut self, member_id: &str, what: &str, ctx: &mut GroupContext) {
        if let Some(member) = self.take(member_id, ctx) {
            self.raise_epoch(&format!("{} {what}", member.label()), ctx);
        }
    }

    /// Begins a rebalance. The next heartbeat computes the targets.
    pub(super) fn raise_epoch(&mut self, why: &str, ctx: &mut GroupContext) {
        self.epoch = self.epoch.saturating_add(1);
        self.changed_at_ms = Some(ctx.now.wall_ms);
        self.writes.note_change();
        let what = if self.members.is_empty() {
            format!("is empty in epoch {}: {why}", self.epoch)
        } else {
            format!("began a rebalance: {why}")
        };

        // An empty group gets no heartbeat that would compute its targets.
        if self.members.is_empty() {
            self.target_epoch = self.epoch;
            self.topics = None;
            self.is_assignment_deferred = false;
            self.owners = Owners::default();
        }

        // Clients repeat a join for as long as it cannot be stored.
        if self.writes.has_failed {
            return;
        }
        ctx.log_step(
            &self.id,
            format!("Bumped group epoch to {} (reason: {why})", self.epoch),
            &what,
        );
    }

    /// Logs the end of a rebalance once.
    pub(super) fn log_if_stable(&mut self, ctx: &mut GroupContext) {
        if self.stable_epoch >= self.epoch || self.writes.has_failed || self.is_assignment_deferred
        {
            return;
        }
        if let Some(member) = self.find_unreconciled() {
            self.last_unreconciled = member.id.clone();
            return;
        }

        self.stable_epoch = self.epoch;
        let members = text::format_count(self.members.len(), "member");
        let what = format!("has {members} in epoch {}", self.epoch);
        ctx.log_step(&self.id, format!("Stabilized group {}: it {what}", self.id), &what);
    }

    /// Whether the group has to wait for its next assignment. A share group never waits: it has few members, and a new
    /// coordinator tells new topics by their absence from its targets.
    fn is_assignment_paused(&self, ctx: &GroupContext) -> bool {
        self.kind == GroupKind::Consumer && ctx.now.mono_ms < self.assignments.paused_until_ms
    }

    /// Takes from a member's target what it no longer subscribes to, if the next epoch will keep the former targets.
    pub(super) fn trim_target(&mut self, id: &str, ctx: &GroupContext) {
        if self.target_epoch < self.epoch
            && self.is_assignment_paused(ctx)
            && let Some(member) = self.members.get_mut(id)
        {
            let mut target = std::mem::take(&mut member.target);
            let count = target.len();
            target.retain(|partition| {
                let name = ctx.topics.topic_name(&partition.topic);
                name.is_some_and(|name| member.subscribes_to(name))
            });
            member.target = target;
            if member.target.len() < count {
                self.note_change_of(id);
            }
        }
    }

    /// Computes the targets again if the epoch has risen, a subscribed topic has changed, or a pause has ended.
    pub(super) fn update_targets(&mut self, ctx: &mut GroupContext) {
        let generation = ctx.topics.generation;
        let is_due = self.target_epoch < self.epoch;
        if !is_due && self.topics.as_ref().is_some_and(|(_, seen)| *seen == generation) {
            return;
        }

        if (is_due || self.is_assignment_deferred) && self.is_assignment_paused(ctx) {
            self.is_assignment_deferred = true;
            self.topics = None;
            self.target_epoch = self.epoch;
            return;
        }

        let was_deferred = std::mem::take(&mut self.is_assignment_deferred);
        let mut members: Vec<&Member> = self.members.values().collect();
        // A static member keeps its place in the order when it restarts.
        members.sort_by_key(|one| (one.instance_id.is_none(), one.instance_id.as_ref()));
        let topics = subscribed_topics(&members, &ctx.topics);
        let previous = self.topics.take();
        if is_due || previous.is_none_or(|(previous, _)| previous != topics) {
            let assignor = self.elect_assignor(ctx.config.default_assignor);
            let current: Vec<&Partitions> = members.iter().map(|one| &one.target).collect();
            let targets = match (self.kind, assignor) {
                (GroupKind::Share, _) => assignors::share(&topics, &current),
                (_, Assignor::Uniform) => assignors::uniform(&topics, &current),
                (_, Assignor::Range) => assignors::range(&topics, current.len()),
            };
            let is_changed = !targets.iter().eq(current);
            let ids: Vec<Arc<str>> = members.iter().map(|one| one.id.clone()).collect();

            let items =
                topics.iter().map(|topic| topic.partitions as usize + topic.subscribers.len());
            self.count_assignment(ids.len() + items.sum::<usize>(), ctx);

            // Members may have reached this epoch, so other targets need the next one.
            if was_deferred && !is_due {
                self.raise_epoch("the pause between two assignments has ended", ctx);
            } else if is_changed && !is_due {
                self.raise_epoch("its topics have changed", ctx);
            }
            if self.target_epoch < self.epoch || is_changed {
                self.set_targets(ids.into_iter().zip(targets));
                self.assignor = assignor;
            }
        }
        self.topics = Some((topics, generation));
    }

    fn count_assignment(&mut self, items: usize, ctx: &GroupContext) {
        let pause_ms = items.saturating_mul(ctx.config.assignment_pause_per_item_us) / 1000;
        self.assignments.count_step(ctx.now.mono_ms, pause_ms.min(MAX_ASSIGNMENT_PAUSE_MS) as u64);
    }

    fn set_targets(&mut self, targets: impl Iterator<Item = (Arc<str>, Partitions)>) {
        for (id, target) in targets {
            let Some(member) = self.members.get_mut(&id) else {
                continue;
            };

            debug_assert!(
                self.target_epoch < self.epoch || self.epoch == i32::MAX,
                "targets do not change within an epoch"
            );
            if member.target != target || member.is_away() {
                self.writes.note_difference(&id);
            }
            member.target = target;

            if member.is_away() {
                // It reads nothing, so others need not wait for its return.
                member.revoke_surplus();
                member.release_revoked(&mut self.owners);
            }
        }

        self.target_epoch = self.epoch;
        self.writes.note_change();
    }

    /// The assignor that most members name.
    fn elect_assignor(&self, default: Assignor) -> Assignor {
        let votes = |assignor: &Assignor| {
            (
                self.members.values().filter(|one| one.assignor == Some(*assignor)).count(),
                *assignor == default,
            )
        };
        let all = [Assignor::Uniform, Assignor::Range].into_iter();
        all.max_by_key(votes).unwrap_or(default)
    }

    /// The partitions of a commit that belong to a deleted topic, whose name another topic has now. The member has not been
    /// given that one's partition, and still holds one with this index in a topic that is gone.
    pub(crate) fn commits_of_deleted_topics(
        &self,
        request: &CommitRequest,
        metadata: &ClusterImage,
    ) -> HashSet<TopicPartition> {
        if metadata.generation == 0 {
            return HashSet::new();
        }
        let Some(member) = self.members.get(request.member.member_id.as_str()) else {
            return HashSet::new();
        };

        let is_foreign = |at: &&TopicPartition| {
            let partition = Partition { topic: metadata.topic_id(&at.topic), index: at.partition };
            !member.assigned.contains_key(&partition) && !member.revoking.contains_key(&partition)
        };
        let named = request.offsets.iter().map(|(at, _)| at);
        let mut foreign: HashSet<TopicPartition> = named.filter(is_foreign).cloned().collect();
        if !foreign.is_empty() {
            let gone = member.held().filter(|one| metadata.topic_name(&one.topic).is_none());
            let indexes: HashSet<i32> = gone.map(|one| one.index).collect();
            foreign.retain(|at| indexes.contains(&at.partition));
        }
        foreign
    }

    /// Checks the sender of a commit. An older epoch counts for the partitions that the member has held since then.
    pub(crate) fn admit_commit(
        &self,
        request: &CommitRequest,
        ctx: &GroupContext,
    ) -> Result<(), ErrorCode> {
        if self.kind == GroupKind::Share {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }

        let sender = &request.member;
        let epoch = request.generation;

        // older versions of TxnOffsetCommit name no member
        let is_anonymous = sender.member_id.is_empty() && sender.group_instance_id.is_none();
        if epoch < 0 && (self.members.is_empty() || is_anonymous && request.producer.is_some()) {
            return Ok(());
        }

        let member = self.members.get(sender.member_id.as_str());
        if member.is_none() && mutants::is_active(Mutant::AcceptCommitOfRemoved) {
            return Ok(());
        }

        let member = member.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        let has_held = |(at, _): &(TopicPartition, _)| {
            let partition =
                Partition { topic: ctx.topics.topic_id(&at.topic), index: at.partition };
            let since = member.assigned.get(&partition).or_else(|| member.revoking.get(&partition));
            since.is_some_and(|since| *since <= epoch)
        };

        if epoch == member.epoch && !member.is_away() {
            Ok(())
        } else if ctx.topics.generation == 0 {
            // The coordinator needs the ids of the topics to find the partitions that the member has held.
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        } else if epoch < member.epoch && request.offsets.iter().all(has_held) {
            Ok(())
        } else if member.classic.is_some() || request.producer.is_some() {
            Err(ErrorCode::ILLEGAL_GENERATION)
        } else {
            Err(ErrorCode::STALE_MEMBER_EPOCH)
        }
    }
}

/// The topics that can be assigned, by name. Subscribers are positions in `members`.
fn subscribed_topics(members: &[&Member], metadata: &ClusterImage) -> Vec<Topic> {
    let mut alike: HashMap<_, Vec<usize>> = HashMap::new();
    for (position, member) in members.iter().enumerate() {
        alike.entry(member.subscription_key()).or_default().push(position);
    }

    let mut subscribers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for positions in alike.values() {
        for name in members[positions[0]].topics() {
            subscribers.entry(name).or_default().extend(positions);
        }
    }

    let topics = subscribers.into_iter().filter_map(|(name, mut subscribers)| {
        subscribers.sort();
        let topic = metadata.topic(name).filter(|topic| !topic.id.is_zero())?;
        let partitions = topic.partitions.last_key_value()?.0.saturating_add(1);
        Some(Topic { id: topic.id, partitions, subscribers })
    });
    topics.collect()
}
