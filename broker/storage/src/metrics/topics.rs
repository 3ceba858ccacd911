//! Messages and bytes, in all and by topic. Mirrors kafka.server.BrokerTopicStats.

use std::sync::Arc;

use arc_swap::ArcSwap;
use proto::records::Fault;
use proto_runtime::metrics::Counter;

use crate::metadata::SharedMap;

/// The meters of one topic, or of all.
#[derive(Debug, Default)]
pub struct TopicMeters {
    pub messages_in: Counter,
    pub bytes_in: Counter,
    pub bytes_out: Counter,
    /// an estimate, for the status page
    pub records_out: Counter,
    pub produce_requests: Counter,
    pub failed_produce_requests: Counter,
    pub fetch_requests: Counter,
    pub failed_fetch_requests: Counter,
    pub bytes_rejected: Counter,
    pub produce_conversions: Counter,
    pub fetch_conversions: Counter,
    pub corrupt: Counter,
    /// kept for all topics together, as in Kafka
    pub invalid_magic: Counter,
    pub invalid_offset: Counter,
    pub no_key: Counter,
    pub replication_bytes_in: Counter,
    pub replication_bytes_out: Counter,
    pub reassignment_bytes_in: Counter,
    pub reassignment_bytes_out: Counter,
}

/// Outcome of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProduceOutcome {
    /// appended records and their size, converted from an old format or not
    Appended {
        messages: u64,
        bytes: u64,
        converted: bool,
    },
    /// bytes refused as too large
    TooLarge(u64),
    Corrupt,
    /// number of records with this fault
    Invalid(Fault, u64),
    /// refused for another reason; whether through our own fault
    Refused {
        our_fault: bool,
    },
}

type ByTopic = SharedMap<Box<str>, Arc<TopicMeters>>;

#[derive(Debug, Default)]
pub struct BrokerTopicStats {
    all: TopicMeters,
    topics: ArcSwap<ByTopic>,
}

impl BrokerTopicStats {
    pub fn all(&self) -> &TopicMeters {
        &self.all
    }

    /// An append was asked for.
    pub fn record_produce(&self, topic: &str, produced: ProduceOutcome) {
        self.count(topic, |meters| {
            meters.produce_requests.add(1);
            match produced {
                ProduceOutcome::Appended { messages, bytes, converted } => {
                    meters.messages_in.add(messages);
                    meters.bytes_in.add(bytes);
                    if converted {
                        meters.produce_conversions.add(messages);
                    }
                }
                ProduceOutcome::TooLarge(bytes) => meters.bytes_rejected.add(bytes),
                ProduceOutcome::Corrupt => meters.corrupt.add(1),
                ProduceOutcome::Invalid(fault, count) => {
                    meters.failed_produce_requests.add(1);
                    match fault {
                        Fault::Magic => meters.invalid_magic.add(count),
                        Fault::Offset => meters.invalid_offset.add(count),
                        Fault::NoKey => meters.no_key.add(count),
                        Fault::Other => {}
                    }
                }
                ProduceOutcome::Refused { our_fault } => {
                    meters.failed_produce_requests.add(u64::from(our_fault));
                }
            }
        });
    }

    /// Records were rewritten for an old client.
    pub fn record_fetch_conversion(&self, topic: &str) {
        self.count(topic, |meters| meters.fetch_conversions.add(1));
    }

    /// A read for a consumer, or for another replica.
    pub fn record_fetch(
        &self,
        topic: &str,
        (records, bytes): (u64, u64),
        of_follower: bool,
        our_fault: bool,
    ) {
        self.count(topic, |meters| {
            meters.fetch_requests.add(1);
            if of_follower {
                meters.replication_bytes_out.add(bytes);
            } else {
                meters.bytes_out.add(bytes);
                meters.records_out.add(records);
            }
            meters.failed_fetch_requests.add(u64::from(our_fault));
        });
    }

    /// Counts for all, and for the topic if it exists. A request can end after the deletion of its topic.
    fn count(&self, topic: &str, add: impl Fn(&TopicMeters)) {
        add(&self.all);
        if let Some(meters) = self.topics.load().get(topic) {
            add(meters);
        }
    }

    /// Creates the meters of the topics that have none.
    pub fn add<'a>(&self, names: impl Iterator<Item = &'a str>) {
        let known = self.topics.load();
        let new: Vec<&str> = names.filter(|name| !known.contains_key(*name)).collect();
        self.change(&new, |topics, name| {
            if !topics.contains_key(name) {
                topics.insert_mut(name.into(), Arc::default());
            }
        });
    }

    /// Removes the meters of deleted topics.
    pub fn remove(&self, names: &[&str]) {
        self.change(names, |topics, name| {
            topics.remove_mut(name);
        });
    }

    fn change(&self, names: &[&str], change: impl Fn(&mut ByTopic, &str)) {
        if !names.is_empty() {
            self.topics.rcu(|topics| {
                let mut topics = ByTopic::clone(topics);
                names.iter().for_each(|name| change(&mut topics, name));
                topics
            });
        }
    }

    /// Returns the topics that had a request on this broker, by name.
    pub fn topics(&self) -> Vec<(Box<str>, Arc<TopicMeters>)> {
        let topics = self.topics.load();
        let used = topics
            .iter()
            .filter(|(_, one)| one.produce_requests.get() > 0 || one.fetch_requests.get() > 0);
        let mut all: Vec<_> = used.map(|(name, meters)| (name.clone(), meters.clone())).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_and_each_topic() {
        let stats = BrokerTopicStats::default();
        stats.add(["a", "b", "unused"].into_iter());
        let appended = ProduceOutcome::Appended { messages: 3, bytes: 100, converted: true };
        stats.record_produce("a", appended);
        stats.record_produce("b", ProduceOutcome::Refused { our_fault: true });
        stats.record_produce("a", ProduceOutcome::TooLarge(9));
        stats.record_fetch("a", (1, 70), false, false);
        stats.record_fetch("a", (1, 7), true, false);
        let all = stats.all();
        assert_eq!((all.messages_in.get(), all.bytes_in.get()), (3, 100));
        assert_eq!(all.failed_produce_requests.get(), 1);
        assert_eq!((all.produce_conversions.get(), all.bytes_rejected.get()), (3, 9));
        let topics = stats.topics();
        assert_eq!(&*topics[0].0, "a");
        assert_eq!(topics[0].1.produce_requests.get(), 2);
        assert_eq!(topics[0].1.bytes_out.get(), 70);
        assert_eq!(topics[0].1.replication_bytes_out.get(), 7);
        stats.remove(&["a"]);
        stats.record_fetch("a", (0, 0), true, false);
        assert_eq!(stats.topics().len(), 1);
        assert_eq!(stats.all().messages_in.get(), 3);
    }
}
