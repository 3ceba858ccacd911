//! The check of `--restart`: whether a broker can stop now without stopping a partition.

use proto_status::cluster::Server;
use proto_status::doctor::facts::{Facts, Partition, Topic};
use proto_status::findings::{Finding, Rule};

use super::access::check_kafka_rights;
use super::topics::{add_replicas_command, partition_names, unanswered_finding};

/// Errors may end by waiting. Warnings are about partitions with too few replicas for any restart.
pub(super) fn check_restart(facts: &Facts) -> Vec<Finding> {
    let Some(id) = facts.restart else {
        return Vec::new();
    };

    let of_restart = |finding| Finding { rule: Rule::Restart, ..finding };
    let kafka = match &facts.kafka {
        Some(Ok(kafka)) => kafka,
        Some(Err(why)) => return vec![of_restart(unanswered_finding(facts, why))],
        None => {
            let command = format!("kafka-doctor.sh --restart {id} --bootstrap-server HOST:9092");
            return vec![Rule::Restart.error("not asked: no broker is named", command)];
        }
    };

    if let Some(finding) = check_kafka_rights(facts, kafka) {
        return vec![of_restart(finding)];
    }

    if !kafka.brokers.contains_key(&id) {
        let sentence = format!("broker {id} is not registered");
        let command = "name the id of a running broker";
        return vec![Rule::Restart.error(sentence, command)];
    }

    let needed = |topic: &Topic| topic.settings.as_ref().map_or(1, |set| set.min_in_sync);
    let stops = |topic: &Topic, one: &Partition| {
        // A broker that hangs or has died stays in the ISR for a while, and cannot take over.
        let can_take_over = |other: &&i32| **other != id && !kafka.has_failed_probe(**other);
        one.in_sync.contains(&id)
            && one.in_sync.iter().filter(can_take_over).count() < needed(topic)
    };

    let can_catch_up = |topic: &Topic, one: &Partition| one.replicas.len() > needed(topic);
    let now = partition_names(facts, |topic, one| stops(topic, one) && can_catch_up(topic, one));
    let now = now.map(|names| {
        let sentence = format!(
            "stopping broker {id} now stops acks=all on {names}: too few other replicas are in sync"
        );
        Rule::Restart.error(sentence, format!("kafka-doctor.sh --restart {id} --wait"))
    });

    let always =
        partition_names(facts, |topic, one| stops(topic, one) && !can_catch_up(topic, one));
    let always = always.map(|names| {
        let sentence =
            format!("each stop of broker {id} stops acks=all on {names}: no replica is spare");
        Rule::Restart.warning(sentence, add_replicas_command(facts, "TOPIC"))
    });
    now.into_iter().chain(always).collect()
}

/// Whether the quorum has no majority without the voter of the node of `--restart`, although it has voters to spare.
pub(in crate::doctor) fn ends_quorum(facts: &Facts) -> bool {
    let voters = facts.servers();
    let is_stopped = |voter: &Server| {
        voter.is_of_node && facts.restart.is_some_and(|id| voter.id == Some(id.into()))
    };
    let remaining = voters.iter().filter(|voter| !is_stopped(voter) && voter.state.is_serving());
    let has_spare = voters.len() > 2;
    has_spare && voters.iter().any(is_stopped) && remaining.count() * 2 <= voters.len()
}

/// The stop of a combined node also stops its voter.
pub(super) fn check_voter_restart(facts: &Facts) -> Vec<Finding> {
    if !ends_quorum(facts) {
        return Vec::new();
    }
    let sentence =
        "stopping this node now leaves the quorum without a majority: too few other voters serve";
    vec![Rule::Restart.error(sentence, "kafka-doctor.sh names the voters to start first")]
}
