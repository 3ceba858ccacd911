//! Administrative requests about groups: what there is, which offsets, and taking them away. Part of
//! the coordinator's machine. Mirrors the handlers of DescribeGroups, ListGroups, OffsetFetch,
//! DeleteGroups and OffsetDelete in Java's GroupCoordinator.

use std::collections::{BTreeSet, HashSet};

use broker_common::names::TopicPartition;
use proto::kafka::error::ErrorCode;

use super::classic::GroupState;
use super::context::Appended;
use super::coordinator::GroupCoordinator;
use super::effect::{
    FetchedOffset, GroupDescription, GroupKind, GroupListing, Now, Record, Reply, Token,
};
use super::state::{Group, Membership};

/// Tombstones in one batch, after their first append has failed.
const MAX_REPEATED_TOMBSTONES: usize = 16;

impl GroupCoordinator {
    pub fn delete_group(&mut self, now: Now, token: Token, group_id: &str) {
        self.ctx.now = now;
        if let Err(error) = self.check_group(group_id, true) {
            return self.ctx.reply(token, Reply::Deleted(error));
        }
        let Some(group) = self.groups.get_mut(group_id) else {
            return self.ctx.reply(token, Reply::Deleted(ErrorCode::GROUP_ID_NOT_FOUND));
        };
        if group.has_members() {
            return self.ctx.reply(token, Reply::Deleted(ErrorCode::NON_EMPTY_GROUP));
        }

        let all: Vec<TopicPartition> = group.offsets.partitions().cloned().collect();
        let mut records = group.remove_offsets(&all);
        records.extend(group.dissolve(&mut self.ctx));
        let partition = group.partition;
        self.groups.remove(group_id);
        self.write_tombstones(partition, records, token);
    }

    /// `OffsetDelete`: deletes offsets of topics that no member of the group subscribes to.
    pub fn delete_offsets(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        partitions: &[TopicPartition],
    ) -> Vec<ErrorCode> {
        self.ctx.now = now;
        let error = match self.check_group(group_id, false) {
            Err(error) => error,
            Ok(_) => match self.groups.get_mut(group_id) {
                None => ErrorCode::GROUP_ID_NOT_FOUND,
                Some(g) if g.kind() == GroupKind::Share => ErrorCode::GROUP_ID_NOT_FOUND,
                Some(g) if g.has_members() && &*g.protocol_type() != "consumer" => {
                    ErrorCode::NON_EMPTY_GROUP
                }
                Some(group) => {
                    let subscribed = |at: &TopicPartition| group.subscribes_to(&at.topic);
                    let results: Vec<ErrorCode> = partitions
                        .iter()
                        .map(|at| {
                            if subscribed(at) {
                                ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
                            } else {
                                ErrorCode::NONE
                            }
                        })
                        .collect();

                    let free: Vec<TopicPartition> =
                        partitions.iter().filter(|at| !subscribed(at)).cloned().collect();
                    let mut records = group.remove_offsets(&free);
                    let partition = group.partition;
                    if group.is_unused() && !self.ctx.config.keeps_unused_groups {
                        records.extend(group.dissolve(&mut self.ctx));
                        self.groups.remove(group_id);
                    }

                    self.write_tombstones(partition, records, token);
                    return results;
                }
            },
        };
        self.ctx.reply(token, Reply::Deleted(error));
        Vec::new()
    }

    /// Removes the offsets of deleted partitions, so that new partitions with the same names start without any.
    pub fn on_partitions_deleted(&mut self, now: Now, gone: &HashSet<TopicPartition>) {
        self.ctx.now = now;
        for deleted in self.deleted_during_load.values_mut() {
            deleted.extend(gone.iter().cloned());
        }

        let topics = HashSet::<_>::from_iter(gone.iter().map(|at| &at.topic));
        for group in self.groups.values_mut().filter_map(Group::classic_mut) {
            topics.iter().for_each(|topic| group.mark_deleted(topic));
        }

        let removes_unused = !self.ctx.config.keeps_unused_groups;
        self.forget_offsets(removes_unused, |group, _| group.offsets.committed_among(gone));

        let all = self.ctx.tombstones.iter_mut();
        let doubtful =
            Vec::from_iter(all.map(|(partition, one)| (*partition, one.take_doubtful(gone))));
        for (partition, records) in doubtful {
            // The size of their batch may have been the reason of the failure.
            for batch in records.chunks(MAX_REPEATED_TOMBSTONES) {
                self.ctx.append(partition, batch.to_vec(), Appended::Tombstones);
            }
        }
    }

    /// Returns the partitions whose logs have all tombstones for these deleted topics, each with the end that a replica needs.
    pub fn find_tombstone_ends(&self, topics: &BTreeSet<String>) -> Vec<(i32, i64)> {
        let all = self.ctx.tombstones.iter();
        all.filter_map(|(partition, one)| Some((*partition, one.written_end(topics)?))).collect()
    }

    fn write_tombstones(&mut self, partition: i32, records: Vec<Record>, token: Token) {
        if records.is_empty() {
            self.ctx.reply(token, Reply::Deleted(ErrorCode::NONE));
        } else {
            self.ctx.append(partition, records, Appended::Deletion(token));
        }
    }

    // ---- requests that are answered at once ----

    pub fn fetch_offsets(
        &self,
        group_id: &str,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
    ) -> Result<Vec<FetchedOffset>, ErrorCode> {
        self.check_group(group_id, true)?;
        Ok(match self.groups.get(group_id) {
            Some(group) => group.fetch(partitions, require_stable),
            None => partitions
                .unwrap_or_default()
                .iter()
                .map(|at| FetchedOffset { at: at.clone(), offset: None, error: ErrorCode::NONE })
                .collect(),
        })
    }

    pub fn describe(&self, group_id: &str) -> GroupDescription {
        let nothing = |error, state| GroupDescription {
            error,
            state,
            protocol_type: "".into(),
            protocol: "".into(),
            members: Vec::new(),
        };

        match self.check_group(group_id, true) {
            Err(error) => nothing(error, ""),
            Ok(_) => match self.groups.get(group_id) {
                None => nothing(ErrorCode::NONE, GroupState::Dead.name()),
                Some(group) => match &group.membership {
                    Membership::Classic(group) => group.describe(),
                    Membership::ServerAssigned(group) => {
                        group.describe_as_classic(&self.ctx.topics)
                    }
                },
            },
        }
    }

    /// The groups of this broker, sorted; an error besides when some are still being loaded.
    pub fn list(&self, states: &[String]) -> (ErrorCode, Vec<GroupListing>) {
        let error = if self.partitions.is_loading() {
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        } else {
            ErrorCode::NONE
        };
        let states: HashSet<String> = states.iter().map(|s| s.to_lowercase()).collect();
        let mut groups: Vec<GroupListing> = self
            .groups
            .values()
            .map(Group::listing)
            .filter(|g| states.is_empty() || states.contains(&g.state.to_lowercase()))
            .collect();
        groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
        (error, groups)
    }

    /// Offsets that are committed in all groups.
    pub fn offset_count(&self) -> usize {
        self.groups.values().map(|group| group.offsets.committed.len()).sum()
    }
}
