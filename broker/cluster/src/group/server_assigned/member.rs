//! One member of a consumer group or share group, and its steps towards its target (Java: `ConsumerGroupMember`,
//! `CurrentAssignmentBuilder`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use broker_common::config::group::Assignor;
use broker_storage::mutants::{self, Mutant};
use proto_runtime::format::text;

use super::requests::{AWAY_EPOCH, Partition, Partitions, TopicNames};
use super::sessions::Session;

/// Partitions, each with the epoch in which the member got it.
pub(super) type Held = BTreeMap<Partition, i32>;

/// Memory of a member without its texts and partitions.
pub(super) const MEMBER_BYTES: usize = 2048;
/// Memory of a subscribed topic without its name.
pub(super) const TOPIC_BYTES: usize = 48;
/// Memory of a partition in a target, an assignment, their written copies and the table of owners.
pub(super) const PARTITION_BYTES: usize = 160;

/// The part of a member that speaks the classic protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Classic {
    /// in the member's order of preference
    pub(super) protocols: Vec<Arc<str>>,
    /// of its subscription; its assignment has the same
    pub(super) version: i16,
}

#[derive(Debug, Default, Clone)]
pub(super) struct Member {
    pub(super) id: Arc<str>,
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) rack: Option<Arc<str>>,
    pub(super) session_timeout_ms: i32,
    pub(super) rebalance_timeout_ms: i32,
    /// Members with equal topics share the set.
    pub(super) named_topics: Arc<TopicNames>,
    /// empty without a pattern
    pub(super) pattern: Arc<str>,
    pub(super) matched_topics: Arc<TopicNames>,
    pub(super) assignor: Option<Assignor>,
    pub(super) classic: Option<Classic>,
    pub(super) epoch: i32,
    /// the epoch of the request that led to the current one; the reply may have been lost
    pub(super) previous_epoch: i32,
    pub(super) assigned: Held,
    /// no longer assigned, and not yet reported as given up
    pub(super) revoking: Held,
    pub(super) target: Partitions,
    pub(super) session: Session,
}

/// The number of members that hold each partition of a consumer group. Only the assignor of a converted classic group
/// can have given a partition to several.
#[derive(Debug, Default)]
pub(super) struct Owners(HashMap<Partition, u32>);

impl Owners {
    pub(super) fn add(&mut self, partitions: impl IntoIterator<Item = Partition>) {
        for partition in partitions {
            *self.0.entry(partition).or_default() += 1;
        }
    }

    pub(super) fn release(&mut self, partitions: impl IntoIterator<Item = Partition>) {
        for partition in partitions {
            match self.0.get_mut(&partition) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.0.remove(&partition)),
            }
        }
    }

    pub(super) fn contains(&self, partition: &Partition) -> bool {
        self.0.contains_key(partition)
    }

    fn is_free(&self, partition: &Partition) -> bool {
        !self.contains(partition) || mutants::is_active(Mutant::AssignBeforeRevoked)
    }
}

impl Member {
    /// The named topics, then those that only the pattern matches.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        let matched = self.matched_topics.difference(&self.named_topics);
        self.named_topics.iter().chain(matched)
    }

    /// A value that is equal for members that share their sets of topics.
    pub(super) fn subscription_key(&self) -> [*const TopicNames; 2] {
        [&self.named_topics, &self.matched_topics].map(Arc::as_ptr)
    }

    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.named_topics.contains(topic) || self.matched_topics.contains(topic)
    }

    /// All partitions that the member may still read.
    pub(super) fn held(&self) -> impl Iterator<Item = Partition> {
        self.assigned.keys().chain(self.revoking.keys()).copied()
    }

    pub(super) fn is_away(&self) -> bool {
        self.epoch == AWAY_EPOCH
    }

    pub(super) fn is_reconciled(&self, group_epoch: i32) -> bool {
        self.epoch == group_epoch
            && self.revoking.is_empty()
            && self.assigned.len() == self.target.len()
    }

    fn missing(&self) -> impl Iterator<Item = &Partition> {
        self.target.iter().filter(|partition| !self.assigned.contains_key(partition))
    }

    pub(super) fn can_get_partitions(&self, owners: &Owners) -> bool {
        self.assigned.len() < self.target.len() && self.missing().any(|one| owners.is_free(one))
    }

    /// Takes the next step of a consumer group's member. `owned` is the list that its request has. Returns whether the
    /// member has changed.
    pub(super) fn reconcile(
        &mut self,
        group_epoch: i32,
        owned: Option<&Partitions>,
        owners: &mut Owners,
    ) -> bool {
        if self.is_reconciled(group_epoch) {
            return false;
        }

        // A request without a list confirms no revocation.
        let owns_any = |held: &Held| {
            let mut partitions = held.keys();
            partitions.any(|partition| owned.is_none_or(|owned| owned.contains(partition)))
        };
        if owns_any(&self.revoking) {
            return false;
        }

        let mut is_changed = self.release_revoked(owners);
        self.revoke_surplus();

        // The member keeps its epoch, and gets no further partition, until it has given these up.
        if owns_any(&self.revoking) {
            return true;
        }

        is_changed |= self.release_revoked(owners) || self.epoch != group_epoch;
        let free = self.missing().filter(|partition| owners.is_free(partition));
        let free: Vec<Partition> = free.copied().collect();
        is_changed |= !free.is_empty();
        owners.add(free.iter().copied());
        self.assigned.extend(free.into_iter().map(|one| (one, group_epoch)));
        self.epoch = group_epoch;
        is_changed
    }

    /// Takes the only step of a share group's member. Returns whether the member has changed.
    pub(super) fn take_target(&mut self, group_epoch: i32) -> bool {
        if self.is_reconciled(group_epoch) {
            return false;
        }
        self.assigned = self.target.iter().map(|one| (*one, group_epoch)).collect();
        self.epoch = group_epoch;
        true
    }

    /// Begins to revoke the assigned partitions that are not in the target.
    pub(super) fn revoke_surplus(&mut self) {
        self.assigned.retain(|partition, since| {
            let stays = self.target.contains(partition);
            if !stays {
                self.revoking.insert(*partition, *since);
            }
            stays
        });
    }

    /// Returns whether there were any.
    pub(super) fn release_revoked(&mut self, owners: &mut Owners) -> bool {
        let had_any = !self.revoking.is_empty();
        owners.release(std::mem::take(&mut self.revoking).into_keys());
        had_any
    }

    /// The memory without the names of topics, which the group counts.
    pub(super) fn held_bytes(&self) -> usize {
        let texts = [&self.id, &self.client_id, &self.pattern].into_iter();
        let protocols = self.classic.iter().flat_map(|classic| &classic.protocols);
        let texts = texts.chain(&self.instance_id).chain(&self.rack).chain(protocols);
        let subscribed = (self.named_topics.len() + self.matched_topics.len()) * size_of::<usize>();
        let texts: usize = texts.map(|text| text.len() + TOPIC_BYTES).sum();
        MEMBER_BYTES + texts + subscribed + self.target.len() * PARTITION_BYTES
    }

    /// `member app-1 (client app) at 10.0.0.7`. Clients choose ids that do not contain their names.
    pub(super) fn label(&self) -> String {
        format!(
            "member {} (client {}) at {}",
            text::format_name(self.instance_id.as_ref().unwrap_or(&self.id)),
            text::format_name(&self.client_id),
            text::format_name(self.client_host.trim_start_matches('/'))
        )
    }
}
