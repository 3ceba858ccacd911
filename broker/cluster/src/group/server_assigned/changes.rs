//! The changes that follow the record of a large group: the members and the partitions that differ from the log's state.
//!
//! - Changes follow the key of an offset's tombstone, whose topic is `(changes)` and whose partition counts from the last record.
//! - Apache's brokers ignore bytes after a key, and tombstones of offsets that do not exist. Compaction removes these by itself.
//!   Rejected: a record for each member. Apache's brokers would list it as a group or as an offset.
//! - A load applies changes up to the first gap. Members that are ahead of that state are fenced, and join again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_common::config::group::Assignor;
use bytes::Bytes;
use proto::kafka::Str;
use proto::kafka::internal::member_state::{
    GroupChanges, MemberChanges, MemberProfile, PartitionChanges,
};
use proto::kafka::internal::{from_versioned, to_versioned};

use super::member::{Classic, Held, Member};
use super::state::ServerAssignedGroup;
use super::stored::{held_in, partitions_of, to_shared_str, to_topics, to_wire_str};
use super::topics::{NameTable, TopicSets};

const CHANGES_VERSION: i16 = 1;

/// A group as the log has it after the writes that have begun.
#[derive(Debug)]
pub(super) struct Written {
    members: BTreeMap<Arc<str>, Member>,
    names: NameTable,
    epoch: i32,
    /// the only members that may differ from the group's
    pub(super) touched: BTreeSet<Arc<str>>,
}

impl Written {
    pub(super) fn new(group: &ServerAssignedGroup, names: NameTable) -> Self {
        Self { members: group.members.clone(), names, epoch: group.epoch, touched: BTreeSet::new() }
    }

    /// Takes over the group's state, and returns the encoded difference.
    pub(super) fn catch_up(&mut self, group: &ServerAssignedGroup) -> Option<Bytes> {
        let mut changes = GroupChanges {
            previous_epoch: self.epoch,
            epoch: group.epoch,
            changed_at_ms: group.changed_at_ms.unwrap_or(-1),
            assignor: Str::from_static(group.assignor.name()),
            ..GroupChanges::default()
        };

        for id in std::mem::take(&mut self.touched) {
            let Some(member) = group.members.get(&id) else {
                changes.removed_members.extend(self.members.remove(&id).map(|_| to_wire_str(&id)));
                continue;
            };

            let before = self.members.get(&member.id);
            let has_profile = before.is_some_and(|before| before.has_profile_of(member));
            if has_profile && before.is_some_and(|before| before.has_progress_of(member)) {
                continue;
            }
            let profile =
                (!has_profile).then(|| member.to_profile(&mut self.names, &mut changes.topics));
            let before = self.members.insert(member.id.clone(), member.clone()).unwrap_or_default();
            changes.members.push(MemberChanges { profile, ..member.progress_since(&before) });
        }

        self.epoch = group.epoch;
        to_versioned(&changes, CHANGES_VERSION).ok()
    }
}

impl ServerAssignedGroup {
    /// Applies changes while the group is restored. `None`: they are unreadable, or follow another state.
    pub(super) fn apply_changes(&mut self, bytes: &Bytes, names: &mut NameTable) -> Option<()> {
        let changes: GroupChanges = from_versioned(bytes).ok()?;
        if changes.previous_epoch != self.epoch {
            return None;
        }

        self.epoch = changes.epoch;
        self.target_epoch = changes.epoch;
        self.stable_epoch = changes.epoch;
        self.changed_at_ms = Some(changes.changed_at_ms).filter(|at_ms| *at_ms >= 0);
        self.assignor = Assignor::from_name(&changes.assignor).unwrap_or(self.assignor);
        names.add(&changes.topics);
        for id in &changes.removed_members {
            self.members.remove(id.as_str());
        }

        for one in &changes.members {
            let before = self.members.remove(one.id.as_str());
            let member = match &one.profile {
                Some(profile) => {
                    before.unwrap_or_default().with_profile(profile, names, &mut self.topic_sets)
                }
                None => before,
            };
            if let Some(mut member) = member {
                member.apply_progress(one);
                self.members.insert(member.id.clone(), member);
            }
        }
        Some(())
    }
}

impl Member {
    pub(super) fn has_profile_of(&self, other: &Self) -> bool {
        self.instance_id == other.instance_id
            && self.client_id == other.client_id
            && self.client_host == other.client_host
            && self.rack == other.rack
            && self.session_timeout_ms == other.session_timeout_ms
            && self.rebalance_timeout_ms == other.rebalance_timeout_ms
            && self.pattern == other.pattern
            && self.assignor == other.assignor
            && self.classic == other.classic
            && self.named_topics == other.named_topics
            && self.matched_topics == other.matched_topics
    }

    pub(super) fn has_progress_of(&self, other: &Self) -> bool {
        self.epoch == other.epoch
            && self.previous_epoch == other.previous_epoch
            && self.assigned == other.assigned
            && self.revoking == other.revoking
            && self.target == other.target
    }

    fn to_profile(&self, names: &mut NameTable, added: &mut Vec<Str>) -> MemberProfile {
        MemberProfile {
            instance_id: self.instance_id.as_ref().map(to_wire_str),
            client_id: to_wire_str(&self.client_id),
            client_host: to_wire_str(&self.client_host),
            rack: self.rack.as_ref().map(to_wire_str),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            pattern: to_wire_str(&self.pattern),
            assignor: self.assignor.map(|one| Str::from_static(one.name())),
            classic: self.classic.as_ref().map(Classic::to_state),
            named_ranges: names.encode(&self.named_topics, added),
            matched_ranges: names.encode(&self.matched_topics, added),
            ..MemberProfile::default()
        }
    }

    fn with_profile(
        self,
        profile: &MemberProfile,
        names: &NameTable,
        sets: &mut TopicSets,
    ) -> Option<Self> {
        Some(Self {
            instance_id: profile.instance_id.as_ref().map(to_shared_str),
            client_id: to_shared_str(&profile.client_id),
            client_host: to_shared_str(&profile.client_host),
            rack: profile.rack.as_ref().map(to_shared_str),
            session_timeout_ms: profile.session_timeout_ms,
            rebalance_timeout_ms: profile.rebalance_timeout_ms,
            pattern: to_shared_str(&profile.pattern),
            assignor: profile.assignor.as_deref().and_then(Assignor::from_name),
            classic: profile.classic.as_ref().map(Classic::restore),
            named_topics: sets.share(&names.decode(&profile.named_ranges)?),
            matched_topics: sets.share(&names.decode(&profile.matched_ranges)?),
            ..self
        })
    }

    fn progress_since(&self, before: &Self) -> MemberChanges {
        MemberChanges {
            id: to_wire_str(&self.id),
            epoch: self.epoch,
            previous_epoch: self.previous_epoch,
            assigned: compare_held(&before.assigned, &self.assigned),
            revoking: compare_held(&before.revoking, &self.revoking),
            target: PartitionChanges {
                removed: to_topics(before.target.difference(&self.target), std::iter::empty()),
                added: to_topics(self.target.difference(&before.target), std::iter::empty()),
                ..PartitionChanges::default()
            },
            ..MemberChanges::default()
        }
    }

    fn apply_progress(&mut self, changes: &MemberChanges) {
        self.id = to_shared_str(&changes.id);
        self.epoch = changes.epoch;
        self.previous_epoch = changes.previous_epoch;

        for (held, changes) in
            [(&mut self.assigned, &changes.assigned), (&mut self.revoking, &changes.revoking)]
        {
            for partition in changes.removed.iter().flat_map(partitions_of) {
                held.remove(&partition);
            }
            held.extend(held_in(&changes.added));
        }

        for partition in changes.target.removed.iter().flat_map(partitions_of) {
            self.target.remove(&partition);
        }
        self.target.extend(changes.target.added.iter().flat_map(partitions_of));
    }
}

fn compare_held(before: &Held, after: &Held) -> PartitionChanges {
    let removed = before.keys().filter(|one| !after.contains_key(one));
    let added = after.iter().filter(|(one, since)| before.get(one) != Some(*since));
    PartitionChanges {
        removed: to_topics(removed, std::iter::empty()),
        added: to_topics(added.clone().map(|(one, _)| one), added.map(|(_, since)| *since)),
        ..PartitionChanges::default()
    }
}
