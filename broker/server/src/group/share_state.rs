//! The states of share groups in their partitions, kept as committed offsets. Part of the coordinator's machine. Mirrors
//! `ShareCoordinatorShard`.
//!
//! **A read is a write.** It stores the state again with the next state epoch, and is answered when that is committed. So the
//! reader gets every write that was accepted before, and all later writes of former readers are refused.
//!
//! The offsets in memory change when an append begins. Each decision sees all earlier ones, in the order of the log.

use std::collections::HashSet;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::share_state::{ShareState, StoredShareState};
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

/// Returns the epoch of a new or reset state. It is random, so that it differs from those of deleted states.
fn first_state_epoch(ctx: &mut GroupContext) -> i32 {
    let random = ctx.new_member_id(&ctx.now.wall_ms.to_string());
    (proto::checksum::crc32c(random.as_bytes()) >> 1) as i32
}

impl Group {
    /// Returns `Err` with the start of a partition that has no state: its committed offset, if there is one.
    fn share_state(&self, at: &TopicPartition, id: Uuid) -> Result<StoredShareState, ShareState> {
        let Some(Entry { value, .. }) = self.offsets.committed.get(at) else {
            return Err(ShareState::WITHOUT_START);
        };
        match StoredShareState::parse(value.offset, &value.metadata) {
            Some(stored) if stored.topic_id == id => Ok(stored),
            Some(_) => Err(ShareState::WITHOUT_START),
            None => Err(ShareState::starting_at(value.offset.max(-1))),
        }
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
        match self.check_share_group(group_id)?.has_members() {
            true => Err(ErrorCode::NON_EMPTY_GROUP),
            false => Ok(()),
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
        let (mut records, mut results) = (Vec::new(), Vec::new());
        if let Some(group) = self.groups.get_mut(group_id).filter(|_| checked.is_ok()) {
            results = change(group, &mut self.ctx, &mut records);
            if !records.is_empty() {
                let then = Appended::ShareStates(token);
                self.ctx.append(group.partition, records, then);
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
                let (state_epoch, state) = match group.share_state(&led.at, led.topic_id) {
                    Ok(last) if last.leader_epoch > led.leader_epoch => {
                        return Err(ErrorCode::FENCED_LEADER_EPOCH);
                    }
                    Ok(last) => (last.state_epoch.wrapping_add(1) & i32::MAX, last.state),
                    Err(start) => (first_state_epoch(ctx), start),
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
                let last = group.share_state(&led.at, led.topic_id);
                let last = last.map_err(|_| ErrorCode::FENCED_STATE_EPOCH)?;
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
            let known = group.offsets.committed.keys();
            let known = known.filter(|at| named.contains(&*at.topic));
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
            Ok(stored) => (at.clone(), stored.leader_epoch, stored.state),
            Err(start) => (at.clone(), LeaderEpoch::NONE, start),
        };
        Ok(group.offsets.committed.keys().map(describe).collect())
    }
}
