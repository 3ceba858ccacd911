//! Checks of the running Kafka cluster: brokers, log directories, topics and their replicas.

use std::collections::BTreeSet;

use broker_common::names::{OFFSETS_TOPIC, is_internal};
use broker_common::recover_orders::COMMAND;
use proto::escape::name_or;
use proto_runtime::format::text::format_first_names;
use proto_status::doctor::checks::{check_own_clock, start_command, unprivileged_finding};
use proto_status::doctor::facts::{Facts, Kafka, Kind, Partition, Topic, Unanswered};
use proto_status::findings::{Finding, Rule};

/// Minimum number of brokers with which a topic's replicas can survive a loss and still have a majority.
const REPLICATED_FROM: usize = 3;

/// Time after which the deletion of a topic is stuck.
const DELETION_MS: i64 = 5 * 60_000;

/// Returns the name by which the operator knows the servers with the metadata.
fn name_quorum(facts: &Facts) -> &'static str {
    let has_node = facts.files(Kind::Broker).any(|(_, file)| file.is_node());
    if has_node { "the controllers" } else { "ZooKeeper" }
}

pub(super) fn unanswered_finding(facts: &Facts, why: &Unanswered) -> Finding {
    let quorum = name_quorum(facts);
    let with_keys = "kafka-doctor.sh --command-config admin.properties";
    match why {
        Unanswered::NoKeys(address) => {
            let sentence = format!(
                "not asked: {address} has listeners for TLS or logins: name a file with the keys of a client by \
                 --command-config"
            );
            Rule::BrokerDown.error(sentence, with_keys)
        }
        Unanswered::Certificate(why) => {
            let command = "the broker runs: correct its certificate, or the stores in the file of --command-config";
            Rule::BrokerDown.error(format!("not asked: {why}"), command)
        }
        Unanswered::Refused(why) => {
            let command = format!("correct the client's keys and stores, and run: {with_keys}");
            Rule::BrokerDown.error(format!("not asked: {why}"), command)
        }
        Unanswered::Open(why) => {
            let sentence = format!("a broker accepts connections, and does not answer: {why}");
            let command = format!(
                "read its log: it may wait for {quorum}, or refuse this client's certificate or protocol"
            );
            Rule::BrokerDown.error(sentence, command)
        }
        Unanswered::Silent(why) => {
            let mut servers = facts.machines.iter().flat_map(|machine| &machine.servers);
            let command = if servers.any(|server| server.name == "broker") {
                format!("a broker's process runs, so read its log: it may wait for {quorum}")
            } else {
                start_command(facts, Kind::Broker)
            };
            let sentence =
                format!("no broker answers: {why}; brokers at other addresses may still serve");
            Rule::BrokerDown.error(sentence, command)
        }
    }
}

/// Returns the findings of the cluster's model, or the reason why no broker answers.
pub(super) fn check_brokers(facts: &Facts) -> Vec<Finding> {
    let kafka = match &facts.kafka {
        None => return Vec::new(),
        Some(Err(why @ Unanswered::NoKeys(_)))
            if facts.machines.iter().any(|one| one.is_unprivileged) =>
        {
            return vec![unprivileged_finding(unanswered_finding(facts, why).sentence)];
        }
        Some(Err(why)) => return vec![unanswered_finding(facts, why)],
        Some(Ok(kafka)) => kafka,
    };

    let findings = facts.cluster().unwrap_or_default().findings(&[]);
    let mut findings: Vec<_> =
        findings.into_iter().filter_map(|finding| add_remedy(facts, kafka, finding)).collect();

    let about_isr = |rule| matches!(rule, Rule::BelowMinimum | Rule::UnderReplicated);
    let first = findings.iter_mut().find(|finding| about_isr(finding.rule));
    if let (Some(finding), Some(held)) = (first, describe_held_tombstones(kafka)) {
        finding.sentence = format!("{}. {held}", finding.sentence.trim_end_matches('.'));
    }
    findings
}

/// Names the compacted topics with a replica outside the ISR, and the brokers of those replicas.
fn describe_held_tombstones(kafka: &Kafka) -> Option<String> {
    let is_compacted = |topic: &&Topic| topic.settings.as_ref().is_some_and(|set| set.is_compacted);
    let mut topics = BTreeSet::new();
    let mut brokers = BTreeSet::new();
    for topic in kafka.topics.iter().filter(is_compacted) {
        for partition in &topic.partitions {
            for id in partition.replicas.iter().filter(|id| !partition.in_sync.contains(id)) {
                topics.insert(topic.name.clone());
                brokers.insert(format!("broker {id}"));
            }
        }
    }

    if topics.is_empty() {
        return None;
    }
    let topics = format_first_names(topics.into_iter());
    let brokers = format_first_names(brokers.into_iter());
    Some(format!("Compaction keeps the tombstones of {topics} for {brokers}."))
}

/// Returns `None` for a finding that the doctor's facts do not support.
fn add_remedy(facts: &Facts, kafka: &Kafka, mut finding: Finding) -> Option<Finding> {
    // The doctor's findings are about machines, and the sentence names the broker.
    let broker = std::mem::take(&mut finding.about).parse().unwrap_or(-1);
    finding.command = match finding.rule {
        Rule::BrokerDown => format!(
            "if it runs, read in its log why it does not reach {}. Else {}",
            name_quorum(facts),
            start_command(facts, Kind::Broker)
        ),
        // A broker that takes no connection has the finding `port`.
        Rule::BrokerSilent if kafka.silent.contains_key(&broker) => {
            "read its log: it may hang, or refuse this client's certificate or login".into()
        }
        Rule::LogDirFailed => {
            "look at the log of that broker and at the disk (dmesg), then restart the broker".into()
        }
        Rule::EmptyBroker if !kafka.hides_topics() => finding.command,
        Rule::Leaderless => {
            let (why, command) = explain_leaderless(facts, kafka)?;
            finding.why = Some(why);
            command
        }
        Rule::BelowMinimum | Rule::UnderReplicated => format!(
            "kafka-topics.sh --bootstrap-server {} --describe --under-replicated-partitions: {}",
            facts.broker_address(),
            isr_advice(kafka)
        ),
        _ => return None,
    };

    if let Some(why) = finding.why.take() {
        finding.sentence = format!("{} {why}", finding.sentence);
    }
    Some(finding)
}

/// Returns the brokers that are registered or have replicas.
pub(super) fn known_brokers(kafka: &Kafka) -> BTreeSet<i32> {
    let partitions = kafka.topics.iter().flat_map(|topic| &topic.partitions);
    let replicas = partitions.flat_map(|one| &one.replicas);
    replicas.chain(kafka.brokers.keys()).copied().collect()
}

fn replication_factor(topic: &Topic) -> usize {
    let counts = topic.partitions.iter().map(|one| one.replicas.len());
    counts.min().unwrap_or(0)
}

/// Topics of users, where there are brokers enough for copies.
fn user_topics(facts: &Facts) -> impl Iterator<Item = &Topic> {
    let kafka = facts.kafka().into_iter();
    let kafka = kafka.filter(|kafka| kafka.brokers.len() >= REPLICATED_FROM);
    let topics = kafka.flat_map(|kafka| &kafka.topics);
    topics.filter(|topic| !is_internal(&topic.name))
}

pub(super) fn add_replicas_command(facts: &Facts, topic: &str) -> String {
    let brokers = facts.kafka().map_or(0, |kafka| kafka.brokers.len());
    let mut topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let is_second_enough =
        topics.any(|one| one.name == topic && replication_factor(one) == 1 && min_in_sync(one) < 2);
    let factor = if brokers == 2 && is_second_enough { 2 } else { REPLICATED_FROM };
    let condition = if brokers < factor { "once three brokers run: " } else { "" };

    let name = name_or(topic, "TOPIC");
    format!(
        "{condition}kafka-topics.sh --bootstrap-server {} --alter --topic {name} --replication-factor {factor}",
        facts.broker_address()
    )
}

pub(super) fn check_offsets_topic(facts: &Facts) -> Vec<Finding> {
    let kafka = facts.kafka().filter(|kafka| kafka.brokers.len() > 1);
    let topics = kafka.into_iter().flat_map(|kafka| &kafka.topics);
    let alone =
        topics.filter(|topic| topic.name == OFFSETS_TOPIC && replication_factor(topic) == 1);
    alone
        .map(|_| {
            let sentence = format!(
                "{OFFSETS_TOPIC} has one replica: consumer groups stop when its broker does"
            );
            Rule::OffsetsTopic.error(sentence, add_replicas_command(facts, OFFSETS_TOPIC))
        })
        .collect()
}

pub(super) fn check_single_replica(facts: &Facts) -> Vec<Finding> {
    let alone = user_topics(facts).filter(|topic| replication_factor(topic) == 1);
    alone
        .map(|topic| {
            let sentence = format!("{} has one replica: it is lost with that disk", topic.name);
            Rule::OneCopy.warning(sentence, add_replicas_command(facts, &topic.name))
        })
        .collect()
}

/// 0 where the broker did not describe it.
fn min_in_sync(topic: &Topic) -> usize {
    topic.settings.as_ref().map_or(0, |set| set.min_in_sync)
}

fn set_min_isr_command(facts: &Facts, topic: &Topic, value: usize) -> String {
    format!(
        "kafka-configs.sh --bootstrap-server {} --alter --entity-type topics --entity-name {} --add-config \
         min.insync.replicas={value}",
        facts.broker_address(),
        name_or(&topic.name, "TOPIC")
    )
}

pub(super) fn check_min_isr_all(facts: &Facts) -> Vec<Finding> {
    let kafka = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let strict = kafka.filter(|topic| {
        replication_factor(topic) > 1 && min_in_sync(topic) >= replication_factor(topic)
    });
    strict
        .map(|topic| {
            let name = &topic.name;
            let count = replication_factor(topic);
            let sentence = format!(
                "{name} takes acks=all only while all {count} replicas are in sync: one loss stops producers"
            );
            // fewer than two in sync would leave acknowledged records on one disk
            match replication_factor(topic) {
                2 => Rule::MinIsrAll.warning(sentence, add_replicas_command(facts, name)),
                count => Rule::MinIsrAll.warning(sentence, set_min_isr_command(facts, topic, count - 1)),
            }
        })
        .collect()
}

pub(super) fn check_min_isr_one(facts: &Facts) -> Vec<Finding> {
    let lax = user_topics(facts)
        .filter(|topic| replication_factor(topic) >= 3 && min_in_sync(topic) == 1);
    lax.map(|topic| {
        let sentence = format!(
            "{} acknowledges records that one disk alone has (min.insync.replicas is 1)",
            topic.name
        );
        Rule::MinIsrOne.warning(sentence, set_min_isr_command(facts, topic, 2))
    })
    .collect()
}

/// Names the first partitions for which `is_wrong` holds. `None`: there is no such partition.
pub(super) fn partition_names(
    facts: &Facts,
    is_wrong: impl Fn(&Topic, &Partition) -> bool,
) -> Option<String> {
    let mut names = Vec::new();
    for topic in facts.kafka().into_iter().flat_map(|kafka| &kafka.topics) {
        let wrong = topic.partitions.iter().filter(|one| is_wrong(topic, one));
        names.extend(wrong.map(|one| format!("{}-{}", topic.name, one.index)));
    }
    (!names.is_empty()).then(|| format_first_names(names.into_iter()))
}

/// Returns the broker that has the only replica of a partition without a leader, and runs without its records.
fn broker_without_log(facts: &Facts, topic: &Topic, partition: &Partition) -> Option<i32> {
    let [id] = partition.replicas[..] else {
        return None;
    };
    let mut dirs = facts.kafka()?.log_dirs.iter().filter(|dir| dir.broker == id).peekable();
    dirs.peek()?;
    let name = (topic.name.clone(), partition.index);
    dirs.all(|dir| !dir.has_failed && dir.partitions.get(&name).is_none_or(|bytes| *bytes == 0))
        .then_some(id)
}

/// Returns the command that lists what waits. It changes nothing.
pub(in crate::doctor) fn recover_command(facts: &Facts) -> String {
    format!("{COMMAND} --bootstrap-server {}", facts.broker_address())
}

/// Returns the reason why the first partition has no leader, and the remedy. A missing log comes first.
fn explain_leaderless(facts: &Facts, kafka: &Kafka) -> Option<(String, String)> {
    let recover = recover_command(facts);
    let all =
        kafka.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
    let mut leaderless = all.filter(|(_, one)| one.leader < 0);
    for (topic, one) in leaderless.clone() {
        let Some(id) = broker_without_log(facts, topic, one) else { continue };
        let why = format!(
            "Broker {id} has the only replica of {}-{}, and runs without its records: the disk is new or not mounted",
            topic.name, one.index
        );
        let remedy = "stop that broker, mount its disk or correct log.dirs, and start it";
        return Some((why, format!("{remedy}. If the records are lost for good: {recover}")));
    }

    let (_, first) = leaderless.next()?;
    if first.in_sync.is_empty() {
        let why = "No replica is known to have all records, so the election waits for a broker or its disk";
        return Some((
            why.into(),
            format!(
                "start the awaited broker with its own disk. To serve without its records, add --topic NAME --accept-loss to this command, which names it: {recover}"
            ),
        ));
    }

    let why = format!("The last replicas in sync are on {:?}", first.in_sync);
    let start = start_command(facts, Kind::Broker);
    Some((
        why,
        format!(
            "{recover} shows the choices, such as --accept-loss to serve without them; for each of these brokers that is stopped, {start}"
        ),
    ))
}

/// Says what each broker needs that is missing from an ISR.
fn isr_advice(kafka: &Kafka) -> String {
    let mut missing = BTreeSet::new();
    let partitions = kafka.topics.iter().flat_map(|topic| &topic.partitions);
    for one in partitions.filter(|one| one.leader >= 0) {
        missing.extend(one.replicas.iter().filter(|id| !one.in_sync.contains(id)));
    }

    let advice = missing.into_iter().map(|id: i32| {
        let mut dirs = kafka.log_dirs.iter();
        if !kafka.brokers.contains_key(&id) {
            format!("start broker {id}, or read its log if it runs")
        } else if dirs.any(|dir| dir.broker == id && dir.shortage.is_some()) {
            format!("make room on the full disk of broker {id}")
        } else {
            format!("read the log of broker {id} if it does not catch up")
        }
    });
    format_first_names(advice)
}

/// Retention by time waits for the newest record of a segment, and keeps all later segments meanwhile.
pub(super) fn check_future_timestamps(facts: &Facts) -> Vec<Finding> {
    if !check_own_clock(facts).is_empty() {
        return Vec::new();
    }

    let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let ahead = topics.filter(|topic| topic.partitions.iter().any(|one| one.has_future_record));
    ahead
        .map(|topic| {
            let name = &topic.name;
            let sentence = format!(
                "{name} has a record whose time is more than an hour ahead of the clock here: retention by time keeps it and all \
                 after it"
            );
            let command = format!(
                "compare date here and at the producer, and correct the wrong clock. If the brokers have the right time, for new \
                 records: kafka-configs.sh --bootstrap-server {} --alter \
                 --entity-type topics --entity-name {} --add-config message.timestamp.type=LogAppendTime",
                facts.broker_address(),
                name_or(name, "TOPIC")
            );
            Rule::FutureRecord.warning(sentence, command)
        })
        .collect()
}

pub(super) fn check_stuck_deletions(facts: &Facts) -> Vec<Finding> {
    let mut machines = facts.machines.iter();
    let first = machines.find(|machine| !machine.deletions.is_empty());
    let deletions = first.into_iter().flat_map(|machine| &machine.deletions);
    let stuck = deletions.filter(|deletion| deletion.waited_ms > DELETION_MS);
    stuck
        .map(|deletion| {
            let topic = &deletion.topic;
            let minutes = deletion.waited_ms / 60_000;
            let sentence = format!("the deletion of {topic} has waited {minutes} minutes");
            let absent: Vec<String> = deletion.absent_brokers.iter().map(|id| format!("broker {id}")).collect();
            if absent.is_empty() {
                let command = format!(
                    "a reassignment or a failed disk holds it up: grep -F {} in the log of the controller",
                    name_or(topic, "TOPIC")
                );
                return Rule::Deletion.warning(sentence, command);
            }
            Rule::Deletion.warning(format!("{sentence} for {}", format_first_names(absent.into_iter())), start_command(facts, Kind::Broker))
        })
        .collect()
}
