//! The topics of a producer or a consumer, with their leaders and leader epochs (Java: `Metadata`). A lookup runs as a task, so
//! it delays no record of a partition whose leader is known.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::kafka::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use proto::kafka::{ErrorCode, Str, Uuid};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Cluster;
use crate::kafka_client::CallError;
use crate::kafka_client::reports::REPORT_AFTER;

/// Brokers with earlier versions of Metadata name outdated epochs during a reassignment.
const RELIABLE_EPOCHS_VERSION: i16 = 9;
/// After this many lookups without news another broker is asked, because the controller may not reach this one.
const LOOKUPS_PER_BROKER: u32 = 10;

/// Whether a consumer looks for a partition's leader after this error, and asks again. Damaged records do not pass.
pub(crate) fn is_passing(error: ErrorCode) -> bool {
    error == ErrorCode::UNKNOWN_SERVER_ERROR
        || error.is_retriable() && error != ErrorCode::CORRUPT_MESSAGE
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) id: i32,
    /// -1 if it is unknown. A former leader refuses a fetch with its epoch, and would serve one without.
    pub(crate) epoch: i32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Topic {
    pub(crate) id: Uuid,
    pub(crate) is_internal: bool,
    /// an error that no wait removes
    pub(crate) refusal: Option<ErrorCode>,
    /// empty while the topic does not exist
    pub(crate) partitions: BTreeMap<i32, Leader>,
}

impl Topic {
    fn from_answer(answer: &MetadataResponseTopic, version: i16) -> Self {
        let partitions = answer.partitions.iter().map(|partition| {
            let epoch =
                if version >= RELIABLE_EPOCHS_VERSION { partition.leader_epoch } else { -1 };
            (partition.partition_index, Leader { id: partition.leader_id, epoch })
        });

        // Java's clients wait after all other errors, whether these are called retriable or not.
        let refusals = [ErrorCode::INVALID_TOPIC_EXCEPTION, ErrorCode::TOPIC_AUTHORIZATION_FAILED];
        Self {
            id: answer.topic_id,
            is_internal: answer.is_internal,
            refusal: refusals.into_iter().find(|code| *code == answer.error_code),
            partitions: partitions.collect(),
        }
    }

    /// Keeps each partition of `known` that this answer lacks, or has with an earlier epoch. Returns whether there is one.
    fn keep_later(&mut self, known: &Self) -> bool {
        if self.id != known.id || self.partitions.is_empty() {
            return false;
        }

        let mut is_outdated = false;
        for (index, leader) in &known.partitions {
            if self.partitions.get(index).is_none_or(|new| (0..leader.epoch).contains(&new.epoch)) {
                self.partitions.insert(*index, *leader);
                is_outdated = true;
            }
        }
        is_outdated
    }
}

#[derive(Debug)]
pub(crate) struct Leaders {
    cluster: Cluster,
    /// `None`: all topics
    wanted: Option<Vec<Str>>,
    max_age: Duration,
    topics: BTreeMap<Str, Topic>,
    /// partitions whose leader has failed, and gets no request for them before the next answer
    doubted: BTreeSet<(Str, i32)>,
    is_stale: bool,
    lookup: JoinSet<Result<(i16, MetadataResponse), CallError>>,
    /// the end of the last lookup; `None` if the next one needs no pause
    looked_up: Option<Instant>,
    lookups_without_news: u32,
    outdated_answers: usize,
}

impl Leaders {
    pub(crate) fn new(cluster: Cluster, wanted: Option<Vec<Str>>, max_age: Duration) -> Self {
        Self {
            cluster,
            wanted,
            max_age,
            topics: BTreeMap::new(),
            doubted: BTreeSet::new(),
            is_stale: true,
            lookup: JoinSet::new(),
            looked_up: None,
            lookups_without_news: 0,
            outdated_answers: 0,
        }
    }

    pub(crate) fn topics(&self) -> &BTreeMap<Str, Topic> {
        &self.topics
    }

    pub(crate) fn add_topic(&mut self, topic: &Str) {
        if let Some(wanted) = self.wanted.as_mut().filter(|wanted| !wanted.contains(topic)) {
            wanted.push(topic.clone());
            self.restart_lookup();
        }
    }

    pub(crate) fn set_topics(&mut self, wanted: Option<Vec<Str>>) {
        self.wanted = wanted;
        self.restart_lookup();
    }

    /// Lets the next update bring an answer from after this call.
    pub(crate) fn restart_lookup(&mut self) {
        self.lookup = JoinSet::new();
        self.looked_up = None;
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.looked_up.is_none_or(|at| at.elapsed() >= self.max_age)
    }

    /// Returns a partition's entry in the last answer, whose id is negative if it has no leader.
    pub(crate) fn entry(&self, topic: &Str, index: i32) -> Option<Leader> {
        self.topics.get(topic)?.partitions.get(&index).copied()
    }

    /// Returns the broker that gets a partition's requests. If there is none, a lookup becomes due.
    pub(crate) fn find(&mut self, topic: &Str, index: i32) -> Option<Leader> {
        let is_doubted = self.doubted.contains(&(topic.clone(), index));
        let leader = self.entry(topic, index).filter(|one| one.id >= 0 && !is_doubted);
        self.is_stale |= leader.is_none();
        leader
    }

    /// Notes that a broker has not served a partition.
    pub(crate) fn doubt(&mut self, topic: &Str, index: i32, broker: i32) {
        if self.entry(topic, index).is_some_and(|leader| leader.id == broker) {
            self.doubted.insert((topic.clone(), index));
        }
    }

    /// Notes that a leader owes an answer since `due`. If it hangs, it may have a successor long before the request times out.
    pub(crate) fn await_answer(&mut self, due: Instant) {
        self.is_stale |= due.elapsed() >= REPORT_AFTER;
    }

    /// Waits until a lookup is due and has ended. Returns whether it has brought an answer. The future may be dropped.
    pub(crate) async fn update(&mut self) -> bool {
        if self.lookup.is_empty() {
            let backoff = self.cluster.backoff.between_questions(self.lookups_without_news);
            let interval = if self.is_stale { backoff } else { self.max_age.max(backoff) };
            if let Some(left) = self.looked_up.and_then(|at| interval.checked_sub(at.elapsed())) {
                sleep(left).await;
            }

            let cluster = self.cluster.clone();
            let wanted = self.wanted.clone();
            self.lookup.spawn(async move {
                let broker = cluster.open_any().await?;
                cluster.ask_metadata(broker, wanted.as_deref(), cluster.may_create_topics).await
            });
        }

        let Some(Ok(answer)) = self.lookup.join_next().await else { return false };
        self.looked_up = Some(Instant::now());
        self.lookups_without_news = self.lookups_without_news.saturating_add(1);
        match &answer {
            Ok((version, metadata)) => self.apply(*version, metadata),
            Err(error) => {
                self.is_stale = true;
                self.cluster.warn(self.cluster.explain_failed_call(error));
            }
        }
        answer.is_ok()
    }

    fn apply(&mut self, version: i16, metadata: &MetadataResponse) {
        // If all brokers name earlier epochs, the topic was restored, or created again without an id.
        let trusts_epochs = self.outdated_answers <= self.cluster.addresses().len();
        let mut is_outdated = false;
        let mut is_missing = false;
        let mut topics = BTreeMap::new();
        for answer in &metadata.topics {
            let Some(name) = &answer.name else { continue };
            let mut topic = Topic::from_answer(answer, version);
            if let Some(known) = self.topics.get(name) {
                is_outdated |= trusts_epochs && topic.keep_later(known);
            }
            if topic.partitions.is_empty() && topic.refusal.is_none() {
                is_missing = true;
                self.report_missing(name, answer.error_code, metadata.brokers.len());
            }
            topics.insert(name.detach(), topic);
        }

        if topics != self.topics || !self.is_stale {
            self.lookups_without_news = 0;
        }
        let is_turn_over = self.lookups_without_news % LOOKUPS_PER_BROKER == LOOKUPS_PER_BROKER - 1;
        if is_outdated || is_turn_over {
            self.cluster.pass_over();
        }

        self.outdated_answers = if is_outdated { self.outdated_answers + 1 } else { 0 };
        self.is_stale = is_missing || is_outdated;
        self.topics = topics;
        self.doubted.clear();
    }

    fn report_missing(&self, topic: &str, error: ErrorCode, running: usize) {
        let mut line = format!("Error while fetching metadata : {{{topic}={error}}}");
        if error == ErrorCode::INVALID_REPLICATION_FACTOR {
            line += &format!(
                ": topic {topic} does not exist, and can't be made with as many replicas as default.replication.factor \
                 says while {running} broker(s) run"
            );
        }
        self.cluster.warn(line);
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::metadata::MetadataResponsePartition;

    use super::*;
    use crate::kafka_client::Options;

    impl Leaders {
        /// Makes a topic known whose partitions all have one leader.
        pub(crate) fn set_leader_of_all(&mut self, topic: &str, count: i32, id: i32) {
            let partitions = (0..count).map(|index| (index, Leader { id, epoch: 0 })).collect();
            self.topics.insert(topic.into(), Topic { partitions, ..Topic::default() });
        }
    }

    #[test]
    fn earlier_epoch_counts_only_for_a_new_topic_or_when_all_brokers_name_it() {
        let cluster = Cluster::new(vec![("a".into(), 1)], Options::default());
        let mut leaders = Leaders::new(cluster, None, Duration::MAX);
        let mut answer = |id: u8, leader_id, leader_epoch| {
            let partition =
                MetadataResponsePartition { leader_id, leader_epoch, ..Default::default() };
            let topic = MetadataResponseTopic {
                name: Some("t".into()),
                topic_id: Uuid([id; 16]),
                partitions: vec![partition],
                ..Default::default()
            };
            leaders.apply(12, &MetadataResponse { topics: vec![topic], ..Default::default() });
            leaders.find(&"t".into(), 0).unwrap().id
        };

        assert_eq!(answer(1, 10, 5), 10);
        assert_eq!([(); 3].map(|()| answer(1, 11, 4)), [10, 10, 11]);
        assert_eq!(answer(2, 12, 0), 12);
    }

    #[test]
    fn topic_that_cannot_be_created_yet_is_awaited() {
        let refusal = |error_code| {
            Topic::from_answer(&MetadataResponseTopic { error_code, ..Default::default() }, 12)
                .refusal
        };
        assert_eq!(refusal(ErrorCode::INVALID_REPLICATION_FACTOR), None);
        assert!(refusal(ErrorCode::INVALID_TOPIC_EXCEPTION).is_some());
    }
}
