//! The check of `--restart`: whether a broker can stop now without stopping a partition.

use proto_status::cluster::outage::is_same_host;
use proto_status::cluster::{Server, State};
use proto_status::doctor::facts::{Facts, Kafka, Kind, Partition, Topic, host_of};
use proto_status::findings::damage::{Peer, STALLED_COPY_ADVICE, SharedPartition};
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

    // A broker that hangs would cause both errors, and they have the same remedy.
    let wait = now.or_else(|| check_copies(kafka, id));
    [wait, always, check_stalled_copies(kafka, id), check_ensemble(facts, id)]
        .into_iter()
        .flatten()
        .collect()
}

/// Reports the first other broker whose repair may need broker `id`.
fn check_copies(kafka: &Kafka, id: i32) -> Option<Finding> {
    let mut others = kafka.brokers.keys().filter(|other| **other != id);
    let sentence = others.find_map(|other| describe_peer(kafka, *other, id).explain_wait(id))?;
    Some(Rule::Restart.error(sentence, format!("kafka-doctor.sh --restart {id} --wait")))
}

/// Warns of the first other broker that may have to lead with a log that it could not copy. No wait ends that.
fn check_stalled_copies(kafka: &Kafka, id: i32) -> Option<Finding> {
    let others = kafka.brokers.keys().filter(|other| **other != id);
    let mut peers =
        others.map(|other| describe_peer(kafka, *other, id)).filter(|peer| !peer.shared.is_empty());
    let sentence = peers
        .find_map(|peer| peer.dirs?.iter().find_map(|dir| dir.describe_stalled_copy(peer.id)))?;
    Some(Rule::Restart.warning(sentence, STALLED_COPY_ADVICE))
}

fn describe_peer(kafka: &Kafka, id: i32, source: i32) -> Peer<'_> {
    let mut shared = Vec::new();
    for topic in &kafka.topics {
        for Partition { index, replicas, in_sync, .. } in &topic.partitions {
            if replicas.contains(&id) && replicas.contains(&source) {
                let are_all_in_sync = replicas.iter().all(|replica| in_sync.contains(replica));
                shared.push(SharedPartition { topic: &topic.name, index: *index, are_all_in_sync });
            }
        }
    }

    let own_dirs = kafka.log_dirs.iter().filter(|dir| dir.broker == id);
    let statuses = own_dirs.filter_map(|dir| dir.scrub.as_ref());
    Peer { id, dirs: (!kafka.has_failed_probe(id)).then(|| statuses.collect()), shared }
}

/// Returns the id of the ZooKeeper server on a broker's machine, or `None` if neither the files nor the names show it.
fn find_neighbour(facts: &Facts, broker: i32, servers: &[Server]) -> Option<i64> {
    let by_files = facts.files(Kind::ZooKeeper).find_map(|(machine, config)| {
        let mut brokers = machine.files.iter().filter(|file| file.kind == Kind::Broker);
        let has_broker = brokers.any(|file| file.number("broker.id") == Some(i64::from(broker)));
        if has_broker { machine.server_id(config) } else { None }
    });

    let host = host_of(facts.kafka()?.brokers.get(&broker)?);
    by_files.or_else(|| servers.iter().find(|server| is_same_host(&server.host, host))?.id)
}

/// A reboot of the broker's machine also stops the ZooKeeper server there.
fn check_ensemble(facts: &Facts, broker: i32) -> Option<Finding> {
    let (_, config) = facts.files(Kind::ZooKeeper).next()?;
    let voter_count = config.voters().len();
    let servers = facts.servers();

    // A server that only refuses the doctor's questions would make the wait endless.
    let may_vote = |server: &&Server| {
        !matches!(
            server.state,
            State::Down | State::NotServing | State::ReadOnly | State::Observer | State::Standalone
        )
    };
    let mut voting = servers.iter().filter(may_vote);
    let mut remaining = voting.clone().count();

    // An unknown neighbour may be any voter.
    let neighbour = find_neighbour(facts, broker, &servers);
    if voting.any(|server| neighbour.is_none() || server.id == neighbour) {
        remaining -= 1;
    }

    let has_spare = voter_count > 2 && !servers.is_empty();
    (has_spare && remaining * 2 <= voter_count).then(|| {
        let sentence = format!(
            "a reboot of the machine of broker {broker} may now leave ZooKeeper without a quorum: too few other servers serve"
        );
        Rule::Restart.error(sentence, "kafka-doctor.sh names the servers to start first")
    })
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
