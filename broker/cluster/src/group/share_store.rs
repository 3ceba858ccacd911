//! The states of share groups in their partitions, kept as committed offsets. Part of the coordinator's machine. Mirrors
//! `ShareCoordinatorShard`.
//!
//! **A read is a write.** It stores the state again with the next state epoch, and is answered when that is committed. So the
//! reader gets every write that was accepted before, and all later writes of former readers are refused.
//!
//! The offsets in memory change when an append begins. Each decision sees all earlier ones, in the order of the log.
//!
//! **All partitions of a topic get their states together**, most of them without a start offset. So a partition that has no
//! state next to others with one was added later. It starts at offset 0, whatever `share.auto.offset.reset` says.
//!
//! - A reset or a new state gets a random epoch. A counter would begin again after a deletion, and meet a former reader's number.
//! - The string has the topic's id. So a topic that is created again has no state, even if the coordinator missed the deletion.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::share_format::{ShareState, StoredShareState};
use broker_storage::metadata::ClusterImage;
use proto::kafka::{ErrorCode, Uuid};

use super::context::{Appended, GroupContext};
use super::coordinator::GroupCoordinator;
use super::effect::{CommittedOffset, GroupKind, Now, Record, Reply, Token};
use super::offsets::Entry;
use super::state::Group;
use crate::share::OpenedState;

/// The longest string of a record.
const MAX_METADATA_BYTES: usize = i16::MAX as usize;

/// A partition, as its leader names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedBy {
    pub at: TopicPartition,
    pub topic_id: Uuid,
    pub leader_epoch: LeaderEpoch,
}

/// Result of the search for a partition's state.
#[derive(PartialEq, Eq)]
enum Lookup {
    Stored(StoredShareState),
    /// The partition has no state. It starts at its committed offset, if there is one.
    Missing(ShareState),
}

/// Returns the epoch of a new or reset state. It is random, so that it differs from those of deleted states.
fn first_state_epoch(ctx: &mut GroupContext) -> i32 {
    let random = ctx.new_member_id(&ctx.now.wall_ms.to_string());
    (proto::checksum::crc32c(random.as_bytes()) >> 1) as i32
}

impl Group {
    fn share_state(&self, at: &TopicPartition, id: Uuid) -> Lookup {
        let Some(Entry { value, .. }) = self.offsets.committed.get(at) else {
            return Lookup::Missing(ShareState::WITHOUT_START);
        };
        match StoredShareState::parse(value.offset, &value.metadata) {
            Some(stored) if stored.topic_id == id => Lookup::Stored(stored),
            Some(_) => Lookup::Missing(ShareState::WITHOUT_START),
            None => Lookup::Missing(ShareState::starting_at(value.offset.max(-1))),
        }
    }

    /// Whether the partition has a state of the topic with this id, or an offset that a consumer has committed.
    fn has_share_state(&self, at: &TopicPartition, id: Uuid) -> bool {
        self.share_state(at, id) != Lookup::Missing(ShareState::WITHOUT_START)
    }

    /// The partitions of a topic that have no state, and whether others have one.
    fn missing_share_states(
        &self,
        name: &Arc<str>,
        metadata: &ClusterImage,
    ) -> (Vec<TopicPartition>, bool) {
        let Some(topic) = metadata.topic(name).filter(|topic| !topic.id.is_zero()) else {
            return (Vec::new(), false);
        };
        let all = topic
            .partitions
            .keys()
            .map(|&partition| TopicPartition { topic: name.clone(), partition });
        let missing: Vec<_> = all.filter(|at| !self.has_share_state(at, topic.id)).collect();
        let is_known = missing.len() < topic.partitions.len();
        (missing, is_known)
    }

    /// Gives each of the partitions its first state, and returns the records.
    fn create_share_states(
        &mut self,
        partitions: &[TopicPartition],
        start: &ShareState,
        ctx: &mut GroupContext,
    ) -> Vec<Record> {
        let create = |at: &TopicPartition| {
            let stored = StoredShareState {
                topic_id: ctx.topics.topic_id(&at.topic),
                leader_epoch: LeaderEpoch::NONE,
                state_epoch: first_state_epoch(ctx),
                state: start.clone(),
            };
            self.set_share_state(at, &stored, ctx.now.wall_ms).ok()
        };
        partitions.iter().filter_map(create).collect()
    }

    /// Gives a state to all partitions of the topic, if this partition has none. Returns the records.
    fn begin_topic_of(
        &mut self,
        at: &TopicPartition,
        id: Uuid,
        ctx: &mut GroupContext,
    ) -> Vec<Record> {
        if self.has_share_state(at, id) {
            return Vec::new();
        }
        let (missing, is_known) = self.missing_share_states(&at.topic, &ctx.topics);
        let start = if is_known { ShareState::starting_at(0) } else { ShareState::WITHOUT_START };
        self.create_share_states(&missing, &start, ctx)
    }

    /// Starts partitions at offset 0 that were added to the topics of a share group, or whose topic was created since
    /// `before` while members subscribed to it. Their lag so counts before the first fetch.
    pub(super) fn start_new_partitions(&mut self, before: &ClusterImage, ctx: &mut GroupContext) {
        let Some(members) = self.server_assigned().filter(|group| group.kind() == GroupKind::Share)
        else {
            return;
        };

        // A coordinator that has just loaded the group has no earlier metadata. The stored targets show which topics the
        // former coordinator knew.
        let targeted = if before.generation == 0 { members.targeted_topic_ids() } else { None };
        let is_created = |name: &&Arc<str>| {
            let Some(topic) = ctx.topics.topic(name) else {
                return false;
            };
            match &targeted {
                Some(ids) => !ids.contains(&topic.id),
                None => before.generation > 0 && before.topic(name).is_none(),
            }
        };
        let created: BTreeSet<_> = members.subscribed_names().filter(is_created).collect();
        let size =
            |image: &ClusterImage, name: &str| image.topic(name).map(|one| one.partitions.len());
        let read = self.offsets.committed.keys().map(|at| &at.topic);
        let grown: BTreeSet<_> =
            read.filter(|name| size(before, name) != size(&ctx.topics, name)).collect();
        let mut added = Vec::new();
        for name in created.union(&grown) {
            let (missing, is_known) = self.missing_share_states(name, &ctx.topics);
            if is_known || created.contains(name) {
                added.extend(missing);
            }
        }

        let records = self.create_share_states(&added, &ShareState::starting_at(0), ctx);
        if !records.is_empty() {
            self.append_share_states(records, None, ctx);
        }
    }

    /// After a failed append, this one also has the states that no leader has read. No leader would write them again.
    fn append_share_states(
        &mut self,
        mut records: Vec<Record>,
        token: Option<Token>,
        ctx: &mut GroupContext,
    ) {
        if std::mem::take(&mut self.offsets.has_unstored_states) {
            let is_unread = |(_, Entry { value, .. }): &(&TopicPartition, &Entry)| {
                let stored = StoredShareState::parse(value.offset, &value.metadata);
                stored.is_some_and(|stored| stored.leader_epoch == LeaderEpoch::NONE)
            };
            let mut unread: Vec<_> = self.offsets.committed.iter().filter(is_unread).collect();
            unread.sort_unstable_by_key(|(at, _)| *at);
            records.extend(unread.into_iter().map(|(at, entry)| Record::Offset {
                group: self.id.clone(),
                at: at.clone(),
                value: Some(entry.value.clone()),
            }));
        }
        ctx.append(self.partition, records, Appended::ShareStates(self.id.clone(), token));
    }

    /// Sets a state in memory, and returns its record.
    fn set_share_state(
        &mut self,
        at: &TopicPartition,
        stored: &StoredShareState,
        wall_ms: i64,
    ) -> Result<Record, ErrorCode> {
        let metadata = stored.to_metadata();
        if metadata.len() > MAX_METADATA_BYTES || !stored.state.is_valid() {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // The leader epoch of an offset stays unknown: a classic consumer would take it for that of the previous record.
        let value = CommittedOffset {
            metadata: metadata.into(),
            commit_timestamp: wall_ms,
            ..CommittedOffset::from_offset(stored.state.start_offset)
        };

        // commits from before the group's change of kind precede this record in the log
        for commit in self.offsets.pending.values_mut() {
            commit.offsets.shift_remove(at);
        }

        for transaction in self.offsets.transactional.values_mut() {
            transaction.remove(at);
        }

        let entry = Entry { value: value.clone(), log_offset: -1 };
        self.offsets.committed.insert(at.clone(), entry);
        Ok(Record::Offset { group: self.id.clone(), at: at.clone(), value: Some(value) })
    }
}

impl GroupCoordinator {
    fn check_share_group(&self, group_id: &str) -> Result<&Group, ErrorCode> {
        self.check_group(group_id, false)?;
        let group = self.groups.get(group_id);
        let group = group.filter(|group| group.kind() == GroupKind::Share);
        group.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
    }

    fn check_empty_share_group(&self, group_id: &str) -> Result<(), ErrorCode> {
        if self.check_share_group(group_id)?.has_members() {
            Err(ErrorCode::NON_EMPTY_GROUP)
        } else {
            Ok(())
        }
    }

    /// Appends the records that `change` collects in a share group. [`Reply::ShareStates`] follows in any case.
    fn change_share_group<T>(
        &mut self,
        token: Token,
        group_id: &str,
        checked: Result<(), ErrorCode>,
        change: impl FnOnce(&mut Group, &mut GroupContext, &mut Vec<Record>) -> Vec<T>,
    ) -> Vec<T> {
        let code = checked.err().unwrap_or(ErrorCode::NONE);
        let mut records = Vec::new();
        let mut results = Vec::new();
        let group = if checked.is_ok() { self.groups.get_mut(group_id) } else { None };
        if let Some(group) = group {
            results = change(group, &mut self.ctx, &mut records);
            if !records.is_empty() {
                group.append_share_states(records, Some(token), &mut self.ctx);
                return results;
            }
        }

        self.ctx.reply(token, Reply::ShareStates(code));
        results
    }

    /// ReadShareGroupState. Returns a result for each partition, which counts if [`Reply::ShareStates`] has no error.
    pub fn read_share_states(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        partitions: &[LedBy],
    ) -> Vec<Result<OpenedState, ErrorCode>> {
        self.ctx.now = now;
        let checked = self.check_share_group(group_id).map(drop);
        self.change_share_group(token, group_id, checked, |group, ctx, records| {
            let read = |led: &LedBy| {
                records.extend(group.begin_topic_of(&led.at, led.topic_id, ctx));
                let (state_epoch, state) = match group.share_state(&led.at, led.topic_id) {
                    Lookup::Stored(last) if last.leader_epoch > led.leader_epoch => {
                        return Err(ErrorCode::FENCED_LEADER_EPOCH);
                    }
                    Lookup::Stored(last) => {
                        (last.state_epoch.wrapping_add(1) & i32::MAX, last.state)
                    }
                    Lookup::Missing(start) => (first_state_epoch(ctx), start),
                };

                let stored = StoredShareState {
                    topic_id: led.topic_id,
                    leader_epoch: led.leader_epoch,
                    state_epoch,
                    state,
                };
                records.push(group.set_share_state(&led.at, &stored, now.wall_ms)?);
                let state = stored.state;
                Ok(OpenedState { state_epoch, state })
            };
            partitions.iter().map(read).collect()
        })
    }

    /// WriteShareGroupState, with whole states. The results count as those of [`Self::read_share_states`] do.
    pub fn write_share_states(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        states: Vec<(LedBy, OpenedState)>,
    ) -> Vec<Result<(), ErrorCode>> {
        self.ctx.now = now;
        let checked = self.check_share_group(group_id).map(drop);
        self.change_share_group(token, group_id, checked, |group, _, records| {
            let write = |(led, new): (LedBy, OpenedState)| {
                let Lookup::Stored(last) = group.share_state(&led.at, led.topic_id) else {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                };
                if last.leader_epoch > led.leader_epoch {
                    return Err(ErrorCode::FENCED_LEADER_EPOCH);
                }
                if last.state_epoch != new.state_epoch {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }

                let stored =
                    StoredShareState { leader_epoch: led.leader_epoch, state: new.state, ..last };
                records.push(group.set_share_state(&led.at, &stored, now.wall_ms)?);
                Ok(())
            };
            states.into_iter().map(write).collect()
        })
    }

    /// AlterShareGroupOffsets: sets the start offsets of an empty group, which it creates if necessary. Each partition has
    /// its topic's id. [`Reply::ShareStates`] follows.
    pub fn reset_share_states(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        offsets: &[(TopicPartition, Uuid, i64)],
    ) {
        self.ctx.now = now;
        if let Ok(partition) = self.check_group(group_id, false) {
            self.create_share_group(group_id, partition);
        }

        let checked = self.check_empty_share_group(group_id);
        self.change_share_group::<()>(token, group_id, checked, |group, ctx, records| {
            let state_epoch = first_state_epoch(ctx);
            for (at, topic_id, offset) in offsets {
                records.extend(group.begin_topic_of(at, *topic_id, ctx));
                let stored = StoredShareState {
                    topic_id: *topic_id,
                    leader_epoch: LeaderEpoch::NONE,
                    state_epoch,
                    state: ShareState::starting_at(*offset),
                };
                records.extend(group.set_share_state(at, &stored, now.wall_ms));
            }
            Vec::new()
        });
    }

    /// DeleteShareGroupOffsets. Returns for each topic whether it had offsets. [`Reply::ShareStates`] follows.
    pub fn delete_share_states(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        topics: &[&str],
    ) -> Vec<bool> {
        self.ctx.now = now;
        let checked = self.check_empty_share_group(group_id);
        self.change_share_group(token, group_id, checked, |group, _, records| {
            let named: HashSet<&str> = topics.iter().copied().collect();
            let known = group.offsets.committed.keys().filter(|at| named.contains(&*at.topic));
            let mut gone: Vec<TopicPartition> = known.cloned().collect();
            gone.sort_unstable();
            *records = group.remove_offsets(&gone);
            let found: HashSet<&str> = gone.iter().map(|at| &*at.topic).collect();
            topics.iter().map(|name| found.contains(name)).collect()
        })
    }

    /// DescribeShareGroupOffsets: the states of a group, with the epochs of their last leaders. `topic_id` gives the id that
    /// a topic has now. A group of another kind has no states.
    pub fn describe_share_states(
        &self,
        group_id: &str,
        topic_id: impl Fn(&str) -> Uuid,
    ) -> Result<Vec<(TopicPartition, LeaderEpoch, ShareState)>, ErrorCode> {
        let group = match self.check_share_group(group_id) {
            Err(ErrorCode::GROUP_ID_NOT_FOUND) => return Ok(Vec::new()),
            other => other?,
        };
        let describe = |at: &TopicPartition| match group.share_state(at, topic_id(&at.topic)) {
            Lookup::Stored(stored) => (at.clone(), stored.leader_epoch, stored.state),
            Lookup::Missing(start) => (at.clone(), LeaderEpoch::NONE, start),
        };
        Ok(group.offsets.committed.keys().map(describe).collect())
    }
}
