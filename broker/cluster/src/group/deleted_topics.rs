//! Hands out the offsets of topics that are being deleted, and stores them again when such a topic returns.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::{FormerOffset, GroupOffsets};
use broker_common::share_format::StoredShareState;
use indexmap::IndexMap;
use proto::kafka::{ErrorCode, Uuid};

use super::coordinator::GroupCoordinator;
use super::effect::{CommittedOffset, Now, Reply, Token};
use super::state::Group;

impl GroupCoordinator {
    /// Adds the committed offsets to each of these topics. Returns false if some groups are not loaded yet, or have offsets
    /// in an open transaction.
    pub fn collect_offsets(&self, topics: &mut BTreeMap<String, GroupOffsets>) -> bool {
        for group in self.groups.values() {
            for (at, entry) in &group.offsets.committed {
                let Some(groups) = topics.get_mut(&*at.topic) else { continue };
                groups.entry(group.id.to_string()).or_default().push(FormerOffset {
                    partition: at.partition,
                    offset: entry.value.offset,
                    metadata: entry.value.metadata.to_string(),
                });
            }
        }

        let mut undecided = self.groups.values().flat_map(|group| group.offsets.in_transactions());
        self.deleted_during_load.is_empty() && !undecided.any(|at| topics.contains_key(&*at.topic))
    }

    /// Commits the offsets that a group does not have, even if it has members. `topic_id` is the id with which the topic returns.
    /// [`Reply::Commit`] follows.
    pub fn restore_offsets(
        &mut self,
        now: Now,
        token: Token,
        group_id: &str,
        topic: &str,
        topic_id: Uuid,
        former: &[FormerOffset],
    ) {
        self.ctx.now = now;
        let partition = match self.check_group(group_id, true) {
            Ok(partition) => partition,
            Err(code) => return self.ctx.reply(token, Reply::Commit(vec![code])),
        };

        let mut offsets = IndexMap::new();
        for one in former {
            let metadata = match StoredShareState::parse(one.offset, &one.metadata) {
                Some(stored) => {
                    self.create_share_group(group_id, partition);
                    let leader_epoch = LeaderEpoch::NONE;
                    StoredShareState { topic_id, leader_epoch, ..stored }.to_metadata()
                }
                None => one.metadata.clone(),
            };
            let value = CommittedOffset {
                metadata: metadata.into(),
                commit_timestamp: now.wall_ms,
                ..CommittedOffset::from_offset(one.offset)
            };
            offsets.insert(TopicPartition::new(topic, one.partition), value);
        }

        // A repeated command must not take a group back.
        let id: Arc<str> = group_id.into();
        let group =
            self.groups.entry(id.clone()).or_insert_with(|| Group::new(id, partition, now.wall_ms));
        offsets.retain(|at, _| {
            !group.offsets.committed.contains_key(at) && !group.offsets.is_unstable(at)
        });

        let results = vec![ErrorCode::NONE; offsets.len()];
        group.append_offsets(token, offsets, results, None, &mut self.ctx);
    }
}
