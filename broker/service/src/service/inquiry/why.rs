//! Answers questions to a running broker: its history, then the present state and the broker that knows more.

use broker_common::names::TopicPartition;
use broker_common::recover_orders::COMMAND;
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use proto::escape;
use proto_runtime::format::text;
use proto_runtime::logging::without_hidden;
use proto_runtime::process::clock::now_ms;
use proto_status::findings::damage;
use proto_status::history::{self, Answer, Note, Question};

use super::Observations;
use super::metadata_report::broker_name;

/// Partitions whose state an answer about a whole topic describes.
const MAX_DESCRIBED_PARTITIONS: usize = 5;

/// Answers a question to this broker.
pub async fn answer(observed: &Observations, question: &Question) -> Answer {
    let asked = question.clone();
    let search = move || Answer::new(history::search(&asked));
    let mut answer = history::run_search(Box::new(search)).await;
    let image = observed.cluster.metadata.load_full();
    match question {
        Question::Recent => describe_damage(observed, &image, None, &mut answer).await,
        Question::Controller => answer.add_note(&describe_controller(&image)),
        Question::Group(group) => answer.add_note(&describe_coordinator(observed, &image, group)),
        Question::Topic(topic, partition) => {
            describe_topic(observed, &image, topic, *partition, &mut answer).await;
            describe_damage(observed, &image, Some(topic), &mut answer).await;
            answer.add_note(&describe_controller(&image));
        }
        Question::Session(_) | Question::Znode(_) | Question::Leader => {
            answer.add_note("ZooKeeper's servers record this: ask one with zkWhy.sh.");
        }
    }
    answer
}

fn describe_controller(image: &ClusterImage) -> String {
    match image.controller_id {
        Some(id) => format!(
            "The controller is {}. It records why leaders move and why deletions wait.",
            broker_name(image, id)
        ),
        None => "No controller is known.".to_owned(),
    }
}

fn describe_coordinator(observed: &Observations, image: &ClusterImage, group: &str) -> String {
    let groups = observed.coordinators.groups.get();
    let partition =
        groups.and_then(|groups| groups.with_machine(|machine, _| machine.partition_for(group)));
    let state = partition.and_then(|partition| image.partition(OFFSETS_TOPIC, partition));
    let group = text::format_name(group);
    match state.map(|state| state.leader).filter(|leader| *leader >= 0) {
        Some(id) => format!(
            "The coordinator of group {group} is {}. It records the rebalances.",
            broker_name(image, id)
        ),
        None => format!("Group {group} has no coordinator."),
    }
}

/// Adds this broker's damage in one topic or in all, and the dates of its last scrubs.
async fn describe_damage(
    observed: &Observations,
    image: &ClusterImage,
    topic: Option<&str>,
    answer: &mut Answer,
) {
    let topics = topic.into_iter().map(str::to_owned).collect();
    let question = damage::Question { topics, ..damage::Question::default() };
    let Ok(dirs) = observed.shards.scrub_status(&question).await else {
        return;
    };

    let node = image.nodes.get(&observed.cluster.id);
    let servers = match node
        .and_then(|node| node.end_point(&observed.settings.config().inter_broker_listener))
    {
        Some(point) => format!("{}:{}", escape::name_or(&point.host, "HOST"), point.port),
        None => "HOST:9092".to_owned(),
    };

    for (path, status) in dirs {
        let path = without_hidden(&path.to_string_lossy()).into_owned();
        for finding in status.findings(observed.cluster.id, &path, &servers, now_ms()) {
            answer.add_note(&format!("{} Next step: {}", finding.sentence, finding.command));
        }

        if let Some(ms) = status.report.last_pass_ms {
            let dir = damage::describe_dir(observed.cluster.id, &path);
            answer
                .add_note(&format!("The last scrub of {dir} ended at {}.", text::format_time(ms)));
        }
    }
}

async fn describe_topic(
    observed: &Observations,
    image: &ClusterImage,
    topic: &str,
    wanted: Option<i32>,
    answer: &mut Answer,
) {
    let Some(known) = image.topic(topic) else {
        let topic = text::format_name(topic);
        return answer.add(Note::topic(&topic, "does not exist, or is being deleted"));
    };

    let count = text::format_count(known.partitions.len(), "partition");
    let states: Vec<_> = known
        .partitions
        .values()
        .filter(|state| wanted.is_none_or(|index| index == state.index))
        .collect();
    for state in states.iter().take(MAX_DESCRIBED_PARTITIONS) {
        let tp = TopicPartition::new(topic, state.index);
        let leader = match state.leader {
            ..0 => "no broker".to_owned(),
            id => broker_name(image, id),
        };
        answer.add(Note::leader(&tp.to_string(), &leader, &state.replicas, &state.isr));
        let kept = observed.shards.run_on(tp, |hosted| hosted.explain_kept(now_ms()));
        // Only a broker with a replica knows its segments.
        if let Ok(Ok(kept)) = kept.await {
            answer.add(Note::segments(observed.cluster.id, &kept));
        }
    }

    if states.iter().any(|state| state.leader < 0) {
        answer.add_note(&format!(
            "{COMMAND} shows what a partition without a leader waits for, and the choices."
        ));
    }

    if states.is_empty() {
        answer.add(Note::topic(topic, &format!("has only {count}")));
    } else if states.len() > MAX_DESCRIBED_PARTITIONS {
        answer.add(Note::topic(topic, &format!("has {count}: name one to see its state")));
    }
}
