//! The door of the group coordinator: which groups are ours, and each request's way in.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::limits::Limit;
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use bytes::Bytes;
use proto::kafka::encode::EncodeError;
use proto::kafka::error::ErrorCode;
use proto::kafka::extensions::{CONSUMER_PROTOCOL_PREFIX, SHARE_PROTOCOL};
use proto::kafka::internal::StoredError;
use proto::records::EndTxnMarker;

use super::classic;
use super::commit::commit_error;
use super::context::{Appended, GroupContext, RandomId};
use super::effect::{
    AppendId, CommitRequest, Committer, Config, Content, Effect, Identity, JoinRequest, Notice,
    Now, Producer, Record, Reply, SyncReply, SyncRequest, Token,
};
use super::ended_txns::Ends;
use super::idle;
use super::load::Loading;
use super::records;
use super::state::{Group, Membership};
use super::timers::Timer;
use super::tombstones::Tombstones;
use crate::coordinator::batches::BATCH_MAX;
use crate::coordinator::{KeyValue, MAX_CHECKED_ITEMS, Machine, Partitions, Stored};

/// Bytes that all members together may bring along.
pub(super) const MEMBERS_MAX: usize = 256 << 20;

/// Further bytes for running members whose subscriptions grow.
const MEMBERS_GROWTH_BYTES: usize = 64 << 20;

/// Factor by which a subscription with short names grows when it is parsed.
const PARSED_GROWTH: usize = 16;

/// Every group of the partitions of `__consumer_offsets` that this broker leads.
pub struct GroupCoordinator {
    pub(super) ctx: GroupContext,
    pub(super) partitions: Partitions<Loading>,
    pub(super) groups: HashMap<Arc<str>, Group>,
    /// groups that may have offsets of a producer's open transaction
    pub(super) in_transactions: HashMap<i64, HashSet<Arc<str>>>,
    /// partitions and the ids of producers whose transactions are open there
    open: HashSet<(i32, i64)>,
    ends: Ends,
    /// for each partition that is being loaded, the partitions of topics that were deleted meanwhile
    pub(super) deleted_during_load: HashMap<i32, HashSet<TopicPartition>>,
    /// upper bound of the bytes that members hold: members that left are not subtracted
    held: usize,
}

impl std::fmt::Debug for GroupCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupCoordinator({} groups)", self.groups.len())
    }
}

impl GroupCoordinator {
    pub fn new(config: Config, now: Now, random_id: RandomId) -> Self {
        Self {
            ctx: GroupContext::new(config, now, random_id),
            partitions: Partitions::default(),
            groups: HashMap::new(),
            in_transactions: HashMap::new(),
            open: HashSet::new(),
            ends: Ends::default(),
            deleted_during_load: HashMap::new(),
            held: 0,
        }
    }

    /// Sets the clock by which offsets expire. Without it the time of day is believed.
    pub fn set_age_source(&mut self, ages: crate::coordinator::AgeSource) {
        self.ctx.ages = ages;
    }

    /// The partition of `__consumer_offsets` that holds the group, once the topic exists.
    pub fn partition_for(&self, group_id: &str) -> Option<i32> {
        self.partitions.partition_for(group_id)
    }

    /// Whether this coordinator took over while a connection was silent. A producer may then have repeated that connection's
    /// next request at the previous coordinator, so only a retry may take effect.
    pub fn has_loaded_within(&self, now: Now, group_id: &str, silent_ms: u64) -> bool {
        self.partitions.has_loaded_within(group_id, silent_ms, now.mono_ms)
    }

    pub(super) fn check_group(&self, group_id: &str, may_be_empty: bool) -> Result<i32, ErrorCode> {
        if group_id.is_empty() && !may_be_empty {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }
        self.partitions.owned_partition_for(group_id)
    }

    // ---- requests that may wait ----

    pub fn join(&mut self, now: Now, token: Token, mut request: JoinRequest) {
        self.ctx.now = now;
        let mut names = HashSet::new();
        request.protocols.retain(|(name, _)| names.insert(name.clone()));
        let partition = match self.check_group(&request.group_id, false) {
            Ok(partition) => partition,
            Err(error) => return self.ctx.reply_join(token, &request.member_id, error),
        };

        let limits = &self.ctx.config;
        let allowed = limits.group_min_session_timeout_ms..=limits.group_max_session_timeout_ms;
        if !allowed.contains(&request.session_timeout_ms) {
            let error = ErrorCode::INVALID_SESSION_TIMEOUT;
            return self.ctx.reply_join(token, &request.member_id, error);
        }

        let is_reserved =
            |name: &str| name.starts_with(CONSUMER_PROTOCOL_PREFIX) || name == SHARE_PROTOCOL;
        if request.protocols.iter().any(|(name, _)| is_reserved(name)) {
            // A stored group with such a protocol is loaded as one of another kind.
            let error = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
            return self.ctx.reply_join(token, &request.member_id, error);
        }

        if !self.has_room_for(&request) {
            self.ctx.report_limit(Limit::MemberBytes(MEMBERS_MAX), &request.group_id);
            let error = ErrorCode::GROUP_MAX_SIZE_REACHED;
            return self.ctx.reply_join(token, &request.member_id, error);
        }

        let id: Arc<str> = request.group_id.as_str().into();
        if !self.groups.contains_key(&id) {
            if !request.member_id.is_empty() {
                let error = ErrorCode::UNKNOWN_MEMBER_ID;
                return self.ctx.reply_join(token, &request.member_id, error);
            }
            self.groups.insert(id.clone(), Group::new(id.clone(), partition, now.wall_ms));
        }

        if let Some(group) = self.groups.get_mut(&id) {
            group.join(token, request, &mut self.ctx);
        }
        self.run_due();
    }

    /// Whether there is memory for a new member, which may keep megabytes here for as long as its
    /// session lasts.
    fn has_room_for(&mut self, request: &JoinRequest) -> bool {
        let size = classic::member::size(&request.client_id, &request.protocols);
        let group = self.groups.get(request.group_id.as_str());
        // A consumer group keeps each name of a subscription by itself.
        let size = group.and_then(Group::server_assigned).map_or(size, |_| size * PARSED_GROWTH);
        match group.and_then(|group| group.bytes_held_by(&request.member_id)) {
            Some(held) => size <= held || self.reserve(size - held, true),
            None => self.reserve(size + request.group_id.len(), false),
        }
    }

    /// Counts further bytes of members. `false`: they exceed the limit of all groups.
    pub(super) fn reserve(&mut self, size: usize, is_member: bool) -> bool {
        let limit = MEMBERS_MAX + if is_member { MEMBERS_GROWTH_BYTES } else { 0 };
        // The sum still includes members that have left. An exact count visits all groups, so it is rare.
        if self.held + size > limit {
            self.held = self.groups.values().map(Group::held_bytes).sum();
        }
        let has_room = self.held + size <= limit;
        self.held += if has_room { size } else { 0 };
        has_room
    }

    pub fn sync(&mut self, now: Now, token: Token, request: SyncRequest) {
        self.ctx.now = now;
        let error = match self.check_group(&request.group_id, false) {
            Ok(_) => match self.groups.get_mut(request.group_id.as_str()) {
                Some(group) => {
                    return match &mut group.membership {
                        Membership::Classic(group) => group.sync(token, request, &mut self.ctx),
                        Membership::ServerAssigned(group) => {
                            group.classic_sync(token, &request, &mut self.ctx)
                        }
                    };
                }
                None => ErrorCode::UNKNOWN_MEMBER_ID,
            },
            // The coordinator lost its memory of the wait: the member joins again.
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => ErrorCode::REBALANCE_IN_PROGRESS,
            Err(error) => error,
        };
        self.ctx.reply(token, Reply::Sync(SyncReply::error(error)));
    }

    pub fn commit(&mut self, now: Now, token: Token, request: CommitRequest) {
        self.ctx.now = now;
        let error = match self.check_group(&request.group_id, true) {
            Ok(partition) if !self.is_txn_open(partition, request.producer) => {
                // A client whose transaction has timed out recovers only from the first of these errors.
                if request.producer.is_some_and(|by| self.ends.has_fenced(by.producer)) {
                    ErrorCode::INVALID_PRODUCER_EPOCH
                } else {
                    ErrorCode::INVALID_TXN_STATE
                }
            }
            Ok(partition) => {
                let id: Arc<str> = request.group_id.as_str().into();
                // A client without a generation only stores offsets, so no join has created its group.
                let is_new = request.generation < 0 && !self.groups.contains_key(&id);
                if is_new {
                    let group = Group::new(id.clone(), partition, now.wall_ms);
                    self.groups.insert(id.clone(), group);
                }

                match self.groups.get_mut(&id) {
                    Some(group) => {
                        group.commit(token, request, &mut self.ctx);
                        // a group that exists only for a commit that was refused
                        if is_new && group.offsets.is_empty() {
                            self.groups.remove(&id);
                        }
                        return;
                    }
                    None if request.producer.is_some() => ErrorCode::UNKNOWN_MEMBER_ID,
                    None => ErrorCode::ILLEGAL_GENERATION,
                }
            }
            Err(error) => error,
        };
        self.refuse_commit(token, &request, error);
    }

    pub fn refuse_commit(&mut self, token: Token, request: &CommitRequest, error: ErrorCode) {
        self.ctx.reply(token, Reply::Commit(vec![error; request.offsets.len()]));
    }

    /// Whether a producer's transaction is open in the partition of this group, and the number of transactions that have
    /// ended so far. Where it is not open, the transaction's coordinator has to say that it may begin there.
    pub fn txn_status(&self, group_id: &str, producer_id: i64) -> Result<(bool, u64), ErrorCode> {
        let partition = self.check_group(group_id, true)?;
        let is_open = self.open.contains(&(partition, producer_id));
        Ok((is_open, self.ends.count()))
    }

    /// Whether the producer's transaction is still open. A commit after its end would belong to a transaction that never
    /// ends.
    fn is_txn_open(&mut self, partition: i32, committer: Option<Committer>) -> bool {
        let Some((id, end_count)) = committer.and_then(|by| Some((by.producer.id, by.open_at?)))
        else {
            return true;
        };
        let is_open = !self.ends.has_after(end_count, partition, id);
        if is_open {
            self.open.insert((partition, id));
        }
        is_open
    }

    /// Ends a producer's transaction in a partition of `__consumer_offsets`. What it has committed there counts once that
    /// is in the log, or is forgotten.
    pub fn end_transaction(
        &mut self,
        now: Now,
        token: Token,
        partition: i32,
        producer: Producer,
        marker: EndTxnMarker,
    ) {
        self.ctx.now = now;
        if self.partitions.check(partition).is_err() {
            // what the transaction's coordinator expects of a partition that moves
            let reply = Reply::Ended(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            return self.ctx.reply(token, reply);
        }

        // what is decided from now on comes behind it
        self.open.remove(&(partition, producer.id));
        self.ends.add(partition, producer);
        let then = Appended::TransactionEnd {
            token,
            partition,
            producer_id: producer.id,
            commit: marker.commit,
        };
        let content = Content::Marker(producer, marker);
        self.ctx.out.append(partition, content, then);
    }

    fn on_transaction_ended(&mut self, partition: i32, producer_id: i64, commit: bool) {
        let Some(names) = self.in_transactions.get_mut(&producer_id) else {
            return;
        };

        names.retain(|name| match self.groups.get_mut(name) {
            Some(group) if group.partition == partition => {
                group.offsets.end_transaction(producer_id, commit);
                false
            }
            other => other.is_some(),
        });
        if names.is_empty() {
            self.in_transactions.remove(&producer_id);
        }
    }

    pub fn heartbeat(
        &mut self,
        now: Now,
        group_id: &str,
        member: &Identity,
        generation: i32,
    ) -> ErrorCode {
        self.ctx.now = now;
        match self.check_group(group_id, false) {
            // The member's session is not lost while its group is being read.
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => ErrorCode::NONE,
            Err(error) => error,
            Ok(_) => match self.groups.get_mut(group_id) {
                None => ErrorCode::UNKNOWN_MEMBER_ID,
                Some(group) => group.classic_heartbeat(member, generation, &mut self.ctx),
            },
        }
    }

    /// One code for the request, or one for each member.
    pub fn leave(
        &mut self,
        now: Now,
        group_id: &str,
        members: &[(Identity, Option<String>)],
    ) -> Result<Vec<ErrorCode>, ErrorCode> {
        self.ctx.now = now;
        self.check_group(group_id, false)?;
        let Some(group) = self.groups.get_mut(group_id) else {
            return Ok(vec![ErrorCode::UNKNOWN_MEMBER_ID; members.len()]);
        };

        let ctx = &mut self.ctx;
        Ok(members
            .iter()
            .map(|(who, reason)| match &mut group.membership {
                Membership::Classic(group) => group.leave(who, reason.as_deref(), ctx),
                Membership::ServerAssigned(group) => group.classic_leave(who, ctx),
            })
            .collect())
    }

    #[cfg(test)]
    pub(super) fn timer_count(&self) -> usize {
        self.ctx.timers.len()
    }

    /// Checks the groups of a coordinator that has few of them.
    fn check_invariants(&self) {
        if self.groups.len() > MAX_CHECKED_ITEMS {
            return;
        }

        for (id, group) in &self.groups {
            debug_assert!(
                self.partitions.check(group.partition).is_ok(),
                "this broker coordinates {id}"
            );
            match &group.membership {
                Membership::Classic(group) => group.check_invariants(),
                Membership::ServerAssigned(group) => group.check_invariants(),
            }
        }
    }

    fn run_due(&mut self) {
        while let Some(timer) = self.ctx.timers.pop_due(self.ctx.now.mono_ms) {
            let ctx = &mut self.ctx;
            match timer {
                Timer::Member { group, member } => {
                    if let Some(group) = self.groups.get_mut(&group) {
                        match &mut group.membership {
                            Membership::Classic(group) => group.on_member_timer(&member, ctx),
                            Membership::ServerAssigned(group) => {
                                group.on_member_timer(&member, ctx)
                            }
                        }
                    }
                }
                Timer::Pending { group, member } => {
                    if let Some(group) = self.groups.get_mut(&group).and_then(Group::classic_mut) {
                        group.remove_pending(&member, ctx);
                    }
                }
                Timer::Join { group } => {
                    if let Some(group) = self.groups.get_mut(&group).and_then(Group::classic_mut) {
                        group.on_join_timeout(ctx);
                    }
                }
                Timer::Sync { group, generation } => {
                    if let Some(group) = self.groups.get_mut(&group).and_then(Group::classic_mut) {
                        group.on_sync_timeout(generation, ctx);
                    }
                }
                Timer::Write { group } => {
                    if let Some(group) =
                        self.groups.get_mut(&group).and_then(Group::server_assigned_mut)
                    {
                        group.write_changes(ctx);
                    }
                }
                Timer::Retention => self.expire_offsets(),
            }
        }
    }

    fn expire_offsets(&mut self) {
        let interval = self.ctx.config.offsets_retention_check_interval_ms.max(1);
        self.ctx.timers.set(self.ctx.now.mono_ms + interval, Timer::Retention);

        let clock = (self.ctx.ages)(self.ctx.now.wall_ms);
        let spared = idle::choose_spared(self.groups.values(), &self.ctx, &clock);
        self.forget_offsets(true, |group, ctx| {
            let mut expired = group.expired_offsets(ctx, &clock);
            if spared.contains(&group.id) {
                expired.retain(|at| group.offsets.has_own_retention(at));
            }
            for at in &expired {
                let message = format!("the offset of {}-{} expired", at.topic, at.partition);
                ctx.log(&group.id, message);
            }
            expired
        });
    }

    /// Takes offsets away from every group. With `removes_unused`, a group that has nothing left goes too.
    pub(super) fn forget_offsets(
        &mut self,
        removes_unused: bool,
        which: impl Fn(&Group, &mut GroupContext) -> Vec<TopicPartition>,
    ) {
        let ctx = &mut self.ctx;
        self.groups.retain(|_, group| {
            let gone = which(group, ctx);
            let mut records = group.remove_offsets(&gone);
            let is_removed = removes_unused && group.is_unused();
            if is_removed {
                records.extend(group.dissolve(ctx));
            }
            if !records.is_empty() {
                ctx.append(group.partition, records, Appended::Tombstones);
            }
            !is_removed
        });
    }
}

impl Machine for GroupCoordinator {
    type Record = Record;
    type Reply = Reply;
    type Other = Notice;

    const TOPIC: &'static str = OFFSETS_TOPIC;
    const CONTENT: &'static str = "offsets and group metadata";
    const LOAD_BUFFER: &'static str = "offsets.load.buffer.size";
    const ACTS_ON_RECORDS: bool = false;

    fn encode(record: &Record) -> Result<KeyValue, EncodeError> {
        records::encode(record)
    }

    fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Record>, StoredError> {
        records::decode(key, value)
    }

    fn effects(&mut self) -> Vec<Effect> {
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
        self.ctx.out.take_effects()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.ctx.timers.next_deadline()
    }

    fn tick(&mut self, now: Now) {
        self.ctx.now = now;
        self.run_due();
    }

    fn awaits_commit(&self, id: AppendId) -> bool {
        !matches!(self.ctx.out.find_append(id), Some((_, Appended::Tombstones)))
    }

    fn appended(&mut self, now: Now, id: AppendId, result: Result<i64, ErrorCode>) {
        self.ctx.now = now;
        let partition = self.ctx.out.find_append(id).map(|(partition, _)| partition);
        if let Some(tombstones) = partition.and_then(|at| self.ctx.tombstones.get_mut(at)) {
            tombstones.on_appended(id, result);
        }

        let purpose = self.ctx.out.finish_append(id);
        if result == Err(ErrorCode::MESSAGE_TOO_LARGE)
            && let Some(Appended::Group(group) | Appended::InTransaction { group, .. }) = &purpose
        {
            self.ctx.report_limit(Limit::GroupWriteBytes(BATCH_MAX), group);
        }

        match purpose {
            None | Some(Appended::Tombstones) => {}
            Some(Appended::Deletion(token)) => {
                let error = result.err().map_or(ErrorCode::NONE, group_error);
                self.ctx.reply(token, Reply::Deleted(error));
            }
            Some(Appended::ShareStates(group_id, token)) => {
                if let Some(group) = self.groups.get_mut(&group_id) {
                    group.offsets.has_unstored_states |= result.is_err();
                }
                if let Some(token) = token {
                    let error = result.err().map_or(ErrorCode::NONE, commit_error);
                    self.ctx.reply(token, Reply::ShareStates(error));
                }
            }
            Some(Appended::TransactionEnd { token, partition, producer_id, commit }) => {
                if result.is_ok() {
                    self.on_transaction_ended(partition, producer_id, commit);
                }
                let code = result.err().unwrap_or(ErrorCode::NONE);
                self.ctx.reply(token, Reply::Ended(code));
            }
            Some(Appended::InTransaction { group, producer_id }) => {
                if let Some(known) = self.groups.get_mut(&group) {
                    if result.is_ok() {
                        let groups = self.in_transactions.entry(producer_id).or_default();
                        groups.insert(group);
                    }
                    known.commit_stored(id, result, &mut self.ctx);
                }
            }
            Some(Appended::Group(group_id)) => {
                let Some(group) = self.groups.get_mut(&group_id) else {
                    return;
                };

                if !group.commit_stored(id, result, &mut self.ctx) {
                    match &mut group.membership {
                        Membership::Classic(group) => group.on_metadata_stored(
                            id,
                            result.map(drop).map_err(group_error),
                            &mut self.ctx,
                        ),
                        Membership::ServerAssigned(group) => {
                            group.on_stored(id, result.map(drop), &mut self.ctx)
                        }
                    }
                }
            }
        }
        self.run_due();
    }

    fn set_partition_count(&mut self, count: i32) {
        self.partitions.set_count(count);
    }

    fn begin_load(&mut self, partition: i32, epoch: LeaderEpoch) {
        self.unload(partition);
        self.partitions.begin_load(partition, epoch);
        self.deleted_during_load.insert(partition, HashSet::new());
    }

    fn load(&mut self, partition: i32, epoch: LeaderEpoch, stored: Vec<Stored<Record>>) -> bool {
        let loading = self.partitions.load_in_progress(partition, epoch);
        let is_wanted = loading.is_some();
        if let Some(loading) = loading {
            stored.into_iter().for_each(|stored| loading.apply_stored(stored));
        }
        is_wanted
    }

    fn finish_load(&mut self, now: Now, partition: i32, epoch: LeaderEpoch) {
        self.ctx.now = now;
        let Some(mut loading) = self.partitions.finish_load(partition, epoch, now.mono_ms) else {
            return;
        };

        self.ctx.tombstones.insert(partition, Tombstones::loaded(loading.tombstones_end));
        let deleted = self.deleted_during_load.remove(&partition).unwrap_or_default();
        let deleted_topics = HashSet::<_>::from_iter(deleted.iter().map(|at| &at.topic));
        let emptied_topics = std::mem::take(&mut loading.emptied_topics);
        for mut group in loading.into_groups(partition, now.wall_ms) {
            let gone = group.offsets.committed_among(&deleted);
            let tombstones = group.remove_offsets(&gone);
            if !tombstones.is_empty() {
                self.ctx.append(partition, tombstones, Appended::Tombstones);
            }

            group.on_loaded(&mut self.ctx);
            if let Some(classic) = group.classic_mut() {
                let emptied = emptied_topics.get(&classic.id).into_iter().flatten();
                for topic in emptied.chain(deleted_topics.iter().copied()) {
                    classic.mark_deleted(topic);
                }
            }

            group.start_new_partitions(&ClusterImage::default(), &mut self.ctx);
            for producer_id in group.offsets.transactional.keys() {
                self.open.insert((partition, *producer_id));
                let groups = self.in_transactions.entry(*producer_id).or_default();
                groups.insert(group.id.clone());
            }
            self.groups.insert(group.id.clone(), group);
        }
    }

    fn unload(&mut self, partition: i32) {
        self.partitions.remove(partition);
        self.ctx.tombstones.remove(&partition);
        self.deleted_during_load.remove(&partition);
        self.open.retain(|(of, _)| *of != partition);
        let ctx = &mut self.ctx;
        self.groups.retain(|_, group| {
            if group.partition != partition {
                return true;
            }
            group.on_unloaded(ctx);
            false
        });
        self.in_transactions.retain(|_, names| {
            names.retain(|name| self.groups.contains_key(name));
            !names.is_empty()
        });
    }

    fn epoch_of(&self, partition: i32) -> Option<LeaderEpoch> {
        self.partitions.epoch_of(partition)
    }
}

/// Error of a member whose append has failed (Java: `GroupMetadataManager.storeGroup`).
fn group_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => {
            ErrorCode::NOT_COORDINATOR
        }
        ErrorCode::REQUEST_TIMED_OUT => ErrorCode::REBALANCE_IN_PROGRESS,
        ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::INVALID_FETCH_SIZE => ErrorCode::UNKNOWN_SERVER_ERROR,
        other => other,
    }
}
