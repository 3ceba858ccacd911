//! Commits, reads and deletions of a group's offsets: commits, answers, and lets go of them (Java:
//! `GroupMetadataManager`).

use broker_common::clock::AgeClock;
use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};
use indexmap::IndexMap;
use proto::kafka::error::ErrorCode;

use super::context::{Appended, GroupContext};
use super::effect::{
    AppendId, CommitRequest, CommittedOffset, Committer, Content, FetchedOffset, Record, Reply,
    Token,
};
use super::offsets::{Entry, PendingCommit};
use super::state::{Group, Membership, Retention};

impl Group {
    pub(super) fn commit(&mut self, token: Token, request: CommitRequest, ctx: &mut GroupContext) {
        let count = request.offsets.len();
        let admitted = match &mut self.membership {
            Membership::Classic(group) => group.admit_commit(&request, ctx),
            Membership::ServerAssigned(group) => group.admit_commit(&request, ctx),
        };
        if let Err(error) = admitted {
            return ctx.reply(token, Reply::Commit(vec![error; count]));
        }

        let limit = ctx.config.offset_metadata_max_bytes;
        let deleted = self
            .server_assigned()
            .map(|group| group.commits_of_deleted_topics(&request, &ctx.topics));
        let deleted = deleted.unwrap_or_default();
        let results: Vec<ErrorCode> = request
            .offsets
            .iter()
            .map(|(at, o)| {
                if o.metadata.encode_utf16().count() > limit {
                    ErrorCode::OFFSET_METADATA_TOO_LARGE
                } else if deleted.contains(at) {
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                } else {
                    ErrorCode::NONE
                }
            })
            .collect();

        // of a partition that is named again the last one counts, and is the only one that is stored
        let offsets: IndexMap<_, _> = request
            .offsets
            .into_iter()
            .zip(&results)
            .filter(|(_, error)| **error == ErrorCode::NONE)
            .map(|(offset, _)| offset)
            .collect();

        if request.generation >= 0
            && let Some(group) = self.classic_mut()
            && group.refuse_if_late(offsets.keys().map(|at| &at.topic), ctx)
        {
            return ctx.reply(token, Reply::Commit(vec![ErrorCode::ILLEGAL_GENERATION; count]));
        }

        self.append_offsets(token, offsets, results, request.producer, ctx);
    }

    /// Appends offsets that were admitted. The reply has `results`, unless the append fails.
    pub(super) fn append_offsets(
        &mut self,
        token: Token,
        offsets: IndexMap<TopicPartition, CommittedOffset>,
        results: Vec<ErrorCode>,
        committer: Option<Committer>,
        ctx: &mut GroupContext,
    ) {
        if offsets.is_empty() {
            return ctx.reply(token, Reply::Commit(results));
        }

        let records = offsets
            .iter()
            .map(|(at, value)| Record::Offset {
                group: self.id.clone(),
                at: at.clone(),
                value: Some(value.clone()),
            })
            .collect();

        if mutants::is_active(Mutant::CommitAtOnce) {
            ctx.reply(token, Reply::Commit(results.clone()));
        }

        let group = self.id.clone();
        let (content, then) = match committer {
            None => (Content::Records(records), Appended::Group(group)),
            Some(Committer { producer, .. }) => {
                let producer_id = producer.id;
                let then = Appended::InTransaction { group, producer_id };
                (Content::InTransaction(producer, records), then)
            }
        };

        let append = ctx.out.append(self.partition, content, then);
        self.offsets.pending.insert(
            append,
            PendingCommit {
                token,
                results,
                offsets,
                producer_id: committer.map(|by| by.producer.id),
            },
        );
    }

    /// Whether the append was a commit of this group.
    pub(super) fn commit_stored(
        &mut self,
        append: AppendId,
        result: Result<i64, ErrorCode>,
        ctx: &mut GroupContext,
    ) -> bool {
        let Some(commit) = self.offsets.pending.remove(&append) else {
            return false;
        };

        let mut results = commit.results;
        match result {
            Ok(log_offset) => match commit.producer_id {
                None => {
                    for (at, value) in commit.offsets {
                        self.offsets.store(at, value, log_offset);
                    }
                }
                Some(id) => {
                    let entries = commit
                        .offsets
                        .into_iter()
                        .map(|(at, value)| (at, Entry { value, log_offset }));
                    let open = self.offsets.transactional.entry(id).or_default();
                    open.extend(entries);
                }
            },
            Err(error) => {
                // The records may be in the log nevertheless.
                if let Some(tombstones) = ctx.tombstones.get_mut(&self.partition) {
                    tombstones.doubt(commit.offsets.into_keys().map(|at| (self.id.clone(), at)));
                }

                let error = commit_error(error);
                results.iter_mut().filter(|r| **r == ErrorCode::NONE).for_each(|r| *r = error);
            }
        }

        ctx.reply(commit.token, Reply::Commit(results));
        true
    }

    /// The coordinator moves away: the results of these appends will not come here.
    pub(super) fn fail_commits(&mut self, ctx: &mut GroupContext) {
        for (_, commit) in self.offsets.pending.drain() {
            let results = vec![ErrorCode::NOT_COORDINATOR; commit.results.len()];
            ctx.reply(commit.token, Reply::Commit(results));
        }
    }

    /// Offsets of the given partitions, or of all that have one.
    pub(super) fn fetch(
        &self,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
    ) -> Vec<FetchedOffset> {
        let one = |at: &TopicPartition| {
            if require_stable && self.offsets.is_unstable(at) {
                let error = ErrorCode::UNSTABLE_OFFSET_COMMIT;
                return FetchedOffset { at: at.clone(), offset: None, error };
            }
            FetchedOffset {
                at: at.clone(),
                offset: self.offsets.committed.get(at).map(|e| e.value.clone()),
                error: ErrorCode::NONE,
            }
        };

        match partitions {
            Some(partitions) => partitions.iter().map(one).collect(),
            None => {
                let mut all: Vec<&TopicPartition> = self.offsets.committed.keys().collect();
                all.sort();
                all.into_iter().map(one).collect()
            }
        }
    }

    /// Partitions whose offsets have outlived their retention (KIP-211).
    ///
    /// Premise: the retention is over by the earliest time that may be right.
    pub(super) fn expired_offsets(
        &self,
        ctx: &GroupContext,
        clock: &AgeClock,
    ) -> Vec<TopicPartition> {
        let (since_empty, spares_subscribed) = match self.retention() {
            Retention::Forever => return Vec::new(),
            Retention::SinceCommit => (None, false),
            Retention::SinceEmpty(since_ms) => (since_ms, false),
            Retention::UnlessSubscribed => (None, true),
        };

        let retention = ctx.config.offsets_retention_ms;
        let expired = |value: &CommittedOffset| match value.expire_timestamp {
            Some(at) => {
                clock.age_ms(value.commit_timestamp) >= at.saturating_sub(value.commit_timestamp)
            }
            None => {
                let is_old = |at_ms| clock.age_ms(at_ms) >= retention;
                is_old(value.commit_timestamp) && since_empty.is_none_or(is_old)
            }
        };

        self.offsets
            .committed
            .iter()
            .filter(|(at, e)| {
                expired(&e.value)
                    && !(spares_subscribed && self.subscribes_to(&at.topic))
                    // it is about to get a new one, which would go with it
                    && !self.offsets.is_unstable(at)
            })
            .map(|(at, _)| at.clone())
            .collect()
    }

    /// Forgets offsets, and gives the records that delete them in the log.
    pub(super) fn remove_offsets(&mut self, partitions: &[TopicPartition]) -> Vec<Record> {
        let mut records = Vec::new();
        for at in partitions {
            let mut is_in_log = self.offsets.committed.remove(at).is_some();
            for transaction in self.offsets.transactional.values_mut() {
                is_in_log |= transaction.remove(at).is_some();
            }
            for commit in self.offsets.pending.values_mut() {
                is_in_log |= commit.offsets.swap_remove(at).is_some();
            }
            if is_in_log {
                let group = self.id.clone();
                records.push(Record::Offset { group, at: at.clone(), value: None });
            }
        }
        records
    }
}

/// Error of a commit whose append has failed (Java:
/// `GroupMetadataManager.maybeConvertOffsetCommitError`).
pub fn commit_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NETWORK_EXCEPTION => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | ErrorCode::REQUEST_TIMED_OUT => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => {
            ErrorCode::NOT_COORDINATOR
        }
        ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::INVALID_FETCH_SIZE => ErrorCode::INVALID_COMMIT_OFFSET_SIZE,
        other => other,
    }
}
