//! The brokers on which a power cut of all machines can take acknowledged records. A migration and an operator's choice cause
//! that on purpose, so these findings are notes. `proto_status` has the check of ZooKeeper's `forceSync`.

use proto_status::doctor::facts::{Facts, Kafka};
use proto_status::findings::{Finding, Level, Rule};

pub(in crate::doctor) const SYNC_KEY: &str = "log.flush.before.ack";

/// Reports each file that turns the key off, and each running broker that has it off for another reason.
pub(super) fn check_unsynced_acks(facts: &Facts) -> Vec<Finding> {
    let note = Rule::UnsyncedAcks.finding(
        Level::Note,
        format!(
            "{SYNC_KEY}=false acknowledges records before they are on disk: a power cut of all machines can lose them"
        ),
        format!("set {SYNC_KEY}=true, and restart the broker"),
    );

    let files = facts.broker_files().filter(|(_, file)| file.has_value(SYNC_KEY, "false"));
    let files: Vec<_> = files.collect();
    let in_files = files.iter().map(|(machine, file)| note.clone().at_key(machine, file, SYNC_KEY));

    let has_file = |id: i32| {
        files.iter().any(|(_, file)| file.broker_id().is_none_or(|own| own == i64::from(id)))
    };
    let brokers = facts.kafka().into_iter().flat_map(|kafka| &kafka.syncs_before_ack);
    let in_running = Rule::UnsyncedAcks.finding(
        Level::Note,
        "this broker acknowledges records before they are on disk: a power cut of all machines can lose them",
        format!("keep log.dirs on a disk, set {SYNC_KEY}=true, and restart the broker"),
    );
    let running = brokers
        .filter(|(id, syncs)| **syncs == Some(false) && !has_file(**id))
        .map(|(id, _)| in_running.clone().about(&format!("broker {id}")));
    in_files.chain(running).collect()
}

/// Reports each broker that has a replica, and does not know the key.
pub(super) fn check_apache_replicas(facts: &Facts) -> Vec<Finding> {
    let Some(kafka) = facts.kafka() else {
        return Vec::new();
    };

    let sentence = "this broker is Apache's or an earlier release, so a power cut of all machines can lose acknowledged \
        records of its partitions";
    let command =
        format!("finish the migration or the upgrade, so that all brokers have {SYNC_KEY}=true");
    let note = Rule::ApacheReplica.finding(Level::Note, sentence, command);

    let brokers = kafka.syncs_before_ack.iter();
    let others = brokers.filter(|(id, syncs)| syncs.is_none() && has_replica(kafka, **id));
    others.map(|(id, _)| note.clone().about(&format!("broker {id}"))).collect()
}

fn has_replica(kafka: &Kafka, id: i32) -> bool {
    let mut partitions = kafka.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.replicas.contains(&id))
}
