//! Parts of the coordinator that a group needs while it handles an input: the time, timers, and where
//! effects go.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::clock::AgeClock;
use broker_storage::limits::{Limit, LimitLog};
use broker_storage::metadata::ClusterImage;
use proto::kafka::error::ErrorCode;
use proto_runtime::format::text;

use super::coordinator::GroupCoordinator;
use super::effect::{AppendId, Config, Content, JoinReply, Notice, Now, Record, Reply, Token};
use super::timers::Timer;
use super::tombstones::Tombstones;
use crate::coordinator::{AgeSource, Outbox, Timers};

/// Makes the random part of a member id.
pub(super) type RandomId = Box<dyn FnMut() -> String + Send>;

pub(super) struct GroupContext {
    pub(super) now: Now,
    pub(super) config: Config,
    /// the topics that the coordinator assigns; of generation 0 until the broker knows them
    pub(super) topics: Arc<ClusterImage>,
    pub(super) timers: Timers<Timer>,
    pub(super) out: Outbox<GroupCoordinator, Appended>,
    pub(super) ages: AgeSource,
    /// for each loaded partition
    pub(super) tombstones: BTreeMap<i32, Tombstones>,
    pub(super) limit_log: LimitLog,
    random_id: RandomId,
}

/// Purpose of an append.
pub(super) enum Appended {
    Group(Arc<str>),
    /// Offsets that a producer has committed for a group.
    InTransaction {
        group: Arc<str>,
        producer_id: i64,
    },
    /// Tombstones that a `DeleteGroups` or `OffsetDelete` waits for.
    Deletion(Token),
    /// States of a share group, or their tombstones.
    ShareStates(Arc<str>, Option<Token>),
    /// The end of a transaction that offsets were committed in.
    TransactionEnd {
        token: Token,
        partition: i32,
        producer_id: i64,
        commit: bool,
    },
    /// Tombstones of offsets that expired or whose partitions are gone. The log takes them with any ISR, as Apache's does.
    Tombstones,
}

impl GroupContext {
    pub(super) fn new(config: Config, now: Now, random_id: RandomId) -> Self {
        let mut timers = Timers::default();
        timers.set(now.mono_ms + config.offsets_retention_check_interval_ms, Timer::Retention);
        let ages = Box::new(AgeClock::trusted);
        Self {
            now,
            config,
            ages,
            tombstones: BTreeMap::new(),
            topics: Arc::default(),
            timers,
            out: Outbox::default(),
            limit_log: LimitLog::default(),
            random_id,
        }
    }

    pub(super) fn reply(&mut self, token: Token, reply: Reply) {
        self.out.reply(token, reply);
    }

    pub(super) fn reply_join(&mut self, token: Token, member_id: &str, error: ErrorCode) {
        self.reply(token, Reply::Join(JoinReply::error(member_id, error)));
    }

    pub(super) fn append(
        &mut self,
        partition: i32,
        records: Vec<Record>,
        then: Appended,
    ) -> AppendId {
        let removed = Tombstones::keys_of(&records);
        let id = self.out.append(partition, Content::Records(records), then);
        if let Some(tombstones) = self.tombstones.get_mut(&partition) {
            tombstones.on_append(id, removed);
        }
        id
    }

    pub(super) fn log(&mut self, group: &Arc<str>, message: String) {
        let group = group.clone();
        self.out.push_effect(Notice { group, message, sentence: None, is_warning: false });
    }

    pub(super) fn warn(&mut self, group: &Arc<str>, message: String) {
        let group = group.clone();
        self.out.push_effect(Notice { group, message, sentence: None, is_warning: true });
    }

    /// Warns that a group has met a limit, at most once a minute for each limit.
    pub(super) fn report_limit(&self, limit: Limit, group: &str) {
        let subject = format_args!("group {}", text::format_name(group));
        self.limit_log.report(limit, subject, self.now.mono_ms);
    }

    /// Logs a step of a rebalance, and adds it to the history. `what` follows the group's name there.
    pub(super) fn log_step(&mut self, group: &Arc<str>, message: String, what: &str) {
        let sentence = Some(format!("Group {} {what}.", text::format_name(group)));
        let group = group.clone();
        self.out.push_effect(Notice { group, message, sentence, is_warning: false });
    }

    pub(super) fn new_member_id(&mut self, prefix: &str) -> String {
        format!("{prefix}-{}", (self.random_id)())
    }
}
