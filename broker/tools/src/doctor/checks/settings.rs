//! Checks of the numbers that brokers are configured with, in their files and while they run.

use std::collections::BTreeSet;

use broker_common::config::slips::{FLOORS, Harm, MIN_RETENTION_MS};
use broker_common::names::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use proto::escape::name_or;
use proto_runtime::format::text::format_count;
use proto_status::doctor::facts::Facts;
use proto_status::findings::{Finding, Level, Rule};

use super::topics::known_brokers;

pub(in crate::doctor) const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";
/// Keys with a number of brokers, each with the effect of a larger one than the cluster has.
pub(in crate::doctor) const FACTORS: [(&str, Level, &str); 5] = [
    ("default.replication.factor", Level::Error, "no topic is created with this default"),
    ("min.insync.replicas", Level::Warning, "no topic has that many replicas in sync"),
    (OFFSETS_FACTOR, Level::Error, "consumer groups wait"),
    ("transaction.state.log.replication.factor", Level::Warning, "no transaction can work"),
    (
        "transaction.state.log.min.isr",
        Level::Warning,
        "the transaction log has fewer replicas in sync",
    ),
];
/// Fewer files may be a part of a cluster's.
const MIN_COUNTED_FILES: usize = 3;

/// The key with which the brokers create an internal topic, and the effect of adding partitions later.
pub(in crate::doctor) struct PartitionCount {
    pub(in crate::doctor) key: &'static str,
    topic: &'static str,
    effect: &'static str,
    remedy: &'static str,
}

pub(in crate::doctor) const PARTITION_COUNTS: [PartitionCount; 2] = [
    PartitionCount {
        key: "offsets.topic.num.partitions",
        topic: OFFSETS_TOPIC,
        effect: "groups lose the offsets that they committed before",
        remedy: "check the offsets of each group",
    },
    PartitionCount {
        key: "transaction.state.log.num.partitions",
        topic: TRANSACTIONS_TOPIC,
        effect: "earlier transactions can stay open",
        remedy: "look for hanging transactions",
    },
];

/// Judges a key in each file, and in each running broker that has another value than its file.
fn findings_for_key(
    facts: &Facts,
    key: &str,
    judge: impl Fn(i64) -> Option<Finding>,
) -> Vec<Finding> {
    let files = facts.broker_files();
    let in_files = files
        .filter_map(|(machine, file)| Some(judge(file.number(key)?)?.at_key(machine, file, key)));
    let brokers = facts.kafka().into_iter().flat_map(|kafka| &kafka.settings);
    let running = brokers.filter_map(|(id, settings)| {
        let value: i64 = settings.get(key)?.parse().ok()?;
        let is_in_file = facts.broker_files().any(|(_, file)| {
            let own = file.broker_id();
            file.number(key) == Some(value) && own.is_none_or(|own| own == i64::from(*id))
        });
        if is_in_file {
            return None;
        }
        Some(judge(value)?.about(&format!("broker {id}")))
    });
    in_files.chain(running).collect()
}

pub(super) fn check_factors(facts: &Facts) -> Vec<Finding> {
    let files = facts.broker_files().count();
    let count = match facts.kafka() {
        Some(kafka) => known_brokers(kafka).len(),
        None if files >= MIN_COUNTED_FILES => files,
        None => return Vec::new(),
    };

    let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let topics: BTreeSet<&str> = topics.map(|topic| topic.name.as_str()).collect();
    let starts_small = facts
        .broker_files()
        .any(|(_, file)| file.value("internal.topics.start.small") == Some("true"));
    let check = |(key, level, effect): (&str, Level, &str)| {
        // The internal topics then grow with the cluster, so the default is only their limit.
        let is_of_internal_topic = key == OFFSETS_FACTOR || key.starts_with("transaction.");
        let is_default = facts.broker_files().all(|(_, file)| file.value(key).is_none());
        if starts_small && is_of_internal_topic && is_default {
            return Vec::new();
        }

        findings_for_key(facts, key, |value| {
            let factor = usize::try_from(value).ok().filter(|factor| *factor > count)?;
            // More than half of the brokers create this topic, and add the other replicas later.
            let (level, effect) = if key == OFFSETS_FACTOR
                && (2 * count > factor || starts_small || topics.contains(OFFSETS_TOPIC))
            {
                (Level::Warning, "the offsets of groups have fewer replicas")
            } else {
                (level, effect)
            };

            let brokers = format_count(count, "broker");
            let sentence = format!("{key} is {factor}, and the cluster has {brokers}: {effect}");
            let command = format!("start the missing brokers, or set {key}={count}");
            Some(Rule::Factor.finding(level, sentence, command))
        })
    };
    FACTORS.into_iter().flat_map(check).collect()
}

pub(super) fn check_partition_counts(facts: &Facts) -> Vec<Finding> {
    let check = |PartitionCount { key, topic, effect, remedy }| {
        let kafka = facts.kafka()?;
        let count = kafka.topics.iter().find(|one| one.name == topic)?.partitions.len();
        let values = kafka.settings.values().filter_map(|all| all.get(key)?.parse::<usize>().ok());

        // Any broker may have created the topic.
        let configured = values.max().filter(|configured| *configured < count)?;
        let sentence = format!(
            "{topic} has {count} partitions, and {key} is {configured}: if partitions were added, {effect}"
        );
        Some(
            Rule::AddedPartitions
                .warning(sentence, format!("{remedy}, and then set {key}={count}")),
        )
    };
    PARTITION_COUNTS.into_iter().filter_map(check).collect()
}

fn find_slips(facts: &Facts, harm: Harm, rule: Rule) -> Vec<Finding> {
    let floors = FLOORS.iter().filter(|floor| floor.harm == harm);
    let found = floors.flat_map(|floor| {
        findings_for_key(facts, floor.key, |value| {
            floor.judge(value).map(|slip| rule.warning(slip.sentence, slip.remedy))
        })
    });
    found.collect()
}

pub(super) fn check_sizes(facts: &Facts) -> Vec<Finding> {
    find_slips(facts, Harm::RefusesWrites, Rule::TinySize)
}

pub(super) fn check_retention(facts: &Facts) -> Vec<Finding> {
    let is_short = |ms: &i64| (0..MIN_RETENTION_MS).contains(ms);
    let found = find_slips(facts, Harm::DeletesRecords, Rule::Retention);
    if !found.is_empty() {
        return found;
    }

    let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let short = topics.filter_map(|topic| {
        let settings = topic.settings.as_ref().filter(|set| !set.is_compacted)?;
        let ms = i64::try_from(settings.retention_ms?).ok().filter(is_short)?;
        let sentence = format!("{} keeps its records for {ms} milliseconds (retention.ms)", topic.name);
        let command = format!(
            "for a week: kafka-configs.sh --bootstrap-server {} --alter --entity-type topics --entity-name {} --add-config \
             retention.ms=604800000",
            facts.broker_address(),
            name_or(&topic.name, "TOPIC")
        );
        Some(Rule::Retention.warning(sentence, command))
    });
    short.collect()
}
