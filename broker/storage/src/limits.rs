//! The broker's own limits that clients can meet: the reason for each, and its line in the log. `docs/design/limits.md` lists
//! them. Each value is a constant next to the table that it bounds.

use std::fmt::{self, Display};
use std::mem::discriminant;

use broker_common::security::RefusalLog;
use proto::kafka::{ErrorCode, Refusal};
use proto_runtime::sync::Mutex;

/// A limit with its value. Its text is one sentence, which also says what the user can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    ProducerIds(usize),
    /// The producer ids above which idle ones expire early.
    IdleProducerIds(usize),
    TransactionalIds(usize),
    TransactionalIdBytes(usize),
    /// The memory of the members of all groups.
    MemberBytes(usize),
    /// The record of a group whose partitions the broker assigns.
    GroupRecordBytes(usize),
    /// One append of any group.
    GroupWriteBytes(usize),
    DescribedBytes(usize),
    ShareSessionPartitions(usize),
    ShareGroupPartitions(usize),
    FetchSessionPartitions(usize),
    DecompressedBytes(usize),
    TopicPartitions(usize),
    NewTopics(usize),
    NewPartitions(usize),
    /// The time in which one item of an admin request has to end.
    AdminStallMs(u128),
}

impl Limit {
    /// Returns a refusal that has this limit as its reason.
    pub fn to_refusal(self, code: ErrorCode) -> Refusal {
        Refusal::new(code, self.to_string())
    }
}

impl Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: usize| bytes.div_ceil(1 << 20);
        match *self {
            Self::ProducerIds(count) => write!(
                f,
                "A broker keeps at most {count} producer ids, counted in each partition, so reuse your producers, and retry \
                 when idle ids have expired after an hour."
            ),
            Self::IdleProducerIds(count) => write!(
                f,
                "A broker with more than {count} producer ids, counted in each partition, expires idle ones after an hour at \
                 the latest, so reuse your producers."
            ),
            Self::TransactionalIds(count) => write!(
                f,
                "A broker keeps at most {count} transactional ids, so reuse your ids, and retry when unused ones have expired \
                 after transactional.id.expiration.ms."
            ),
            Self::TransactionalIdBytes(bytes) => write!(
                f,
                "The transactional ids of a broker may take {} MiB, so use shorter ids.",
                mib(bytes)
            ),
            Self::MemberBytes(bytes) => write!(
                f,
                "The subscriptions and assignments of all groups on a broker may take {} MiB, so use fewer members or \
                 smaller subscriptions.",
                mib(bytes)
            ),
            Self::GroupRecordBytes(bytes) => write!(
                f,
                "The subscriptions and assignments of a group may take {} MiB, so use fewer members or smaller subscriptions.",
                mib(bytes)
            ),
            Self::GroupWriteBytes(bytes) => write!(
                f,
                "The record of a group or a commit may take {} MiB, and at most one segment of __consumer_offsets, so use \
                 fewer members, or commit fewer partitions at a time.",
                mib(bytes)
            ),
            Self::DescribedBytes(bytes) => write!(
                f,
                "The subscriptions in one answer may take {} MiB, so describe fewer groups at a time.",
                mib(bytes)
            ),
            Self::ShareSessionPartitions(count) => write!(
                f,
                "The share sessions of a broker have at most {count} partitions, so use fewer members or smaller subscriptions."
            ),
            Self::ShareGroupPartitions(count) => write!(
                f,
                "A broker serves at most {count} partitions of share groups, so run fewer groups at a time, or spread the \
                 partitions over more brokers."
            ),
            Self::FetchSessionPartitions(count) => write!(
                f,
                "The fetch sessions of a broker have at most {count} partitions, and further clients fetch without a session, \
                 so use fewer consumers or more brokers if fetches are slow."
            ),
            Self::DecompressedBytes(bytes) => write!(
                f,
                "A batch may decompress to at most {bytes} bytes, so send smaller batches or smaller records."
            ),
            Self::TopicPartitions(count) => {
                write!(f, "A topic has at most {count} partitions, so ask for fewer.")
            }
            Self::NewTopics(count) => write!(
                f,
                "A request creates at most {count} topics, so divide them among several requests."
            ),
            Self::NewPartitions(count) => write!(
                f,
                "A request creates at most {count} partitions, so ask for fewer, or divide the topics among several requests."
            ),
            Self::AdminStallMs(ms) => write!(
                f,
                "ZooKeeper has not answered the broker within {ms} ms, and may still carry out the request, so check \
                 ZooKeeper, and look at the result before you retry."
            ),
        }
    }
}

/// Logs each limit at most once a minute. Time is an argument, so a state machine can own one.
#[derive(Debug, Default)]
pub struct LimitLog(Mutex<Logged>);

#[derive(Debug, Default)]
struct Logged {
    times: RefusalLog,
    last_line: Option<String>,
}

impl LimitLog {
    /// Warns that `subject` has met the limit, unless that limit had its line within the last minute.
    pub fn report(&self, limit: Limit, subject: impl Display, now_ms: u64) {
        let mut logged = self.0.lock();
        if logged.times.is_due(discriminant(&limit), now_ms) {
            let line = format!("Limit reached for {subject}. {limit}");
            tracing::warn!("{line}");
            logged.last_line = Some(line);
        }
    }

    /// Returns the last line that was logged since the previous call, for the tests of each limit.
    pub fn take_line(&self) -> Option<String> {
        self.0.lock().last_line.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_has_one_sentence_with_its_value_and_one_line_a_minute() {
        const MIB_7: usize = 7 << 20;
        let log = LimitLog::default();
        for (limit, value) in [
            (Limit::ProducerIds(7), "at most 7 producer ids"),
            (Limit::IdleProducerIds(7), "more than 7 producer ids"),
            (Limit::TransactionalIds(7), "at most 7 transactional ids"),
            (Limit::TransactionalIdBytes(MIB_7), "ids of a broker may take 7 MiB"),
            (Limit::MemberBytes(MIB_7), "all groups on a broker may take 7 MiB"),
            (Limit::GroupRecordBytes(MIB_7), "of a group may take 7 MiB"),
            (Limit::GroupWriteBytes(MIB_7), "a commit may take 7 MiB"),
            (Limit::DescribedBytes(MIB_7), "one answer may take 7 MiB"),
            (Limit::ShareSessionPartitions(7), "share sessions of a broker have at most 7 "),
            (Limit::ShareGroupPartitions(7), "at most 7 partitions of share groups"),
            (Limit::FetchSessionPartitions(7), "fetch sessions of a broker have at most 7 "),
            (Limit::DecompressedBytes(7), "decompress to at most 7 bytes"),
            (Limit::TopicPartitions(7), "topic has at most 7 partitions"),
            (Limit::NewTopics(7), "creates at most 7 topics"),
            (Limit::NewPartitions(7), "creates at most 7 partitions"),
            (Limit::AdminStallMs(7), "within 7 ms"),
        ] {
            let text = limit.to_string();
            assert!(text.contains(value) && text.contains(", so "), "{text}");
            assert!(text.ends_with('.') && !text.contains(". "), "{text}");

            for (now_ms, is_logged) in [(5, true), (6, false), (60_004, false), (60_005, true)] {
                log.report(limit, now_ms, now_ms);
                let line = is_logged.then(|| format!("Limit reached for {now_ms}. {text}"));
                assert_eq!(log.take_line(), line);
            }
        }
    }

    #[test]
    fn value_that_a_client_chooses_gets_no_further_line() {
        let log = LimitLog::default();
        log.report(Limit::AdminStallMs(1), "a", 0);
        assert!(log.take_line().is_some());
        log.report(Limit::AdminStallMs(2), "b", 0);
        assert_eq!(log.take_line(), None);
    }
}
