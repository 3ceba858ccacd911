//! Moves between the log directories of a broker, as `log_dirs` of a reassignment wants them: how far they are, and their
//! begin. Mirrors verifyReplicaMoves and executeMoves of Kafka's ReassignPartitionsCommand.
#![allow(clippy::disallowed_methods, reason = "a driver: waits for replicas to come")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use kafka_record_tools::errors::{self, Failure};
use kafka_record_tools::shared::status::note_failure;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use proto_client::kafka_client::{Cluster, Target};

use super::End;
use super::plan::{join_commas, plural_suffix};

/// A partition's replica on one broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Replica {
    pub(super) broker: i32,
    pub(super) partition: TopicPartition,
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.partition, self.broker)
    }
}

/// The log directory of each replica that is to have a certain one.
pub(super) type Dirs = BTreeMap<Replica, String>;

/// Where a replica lies, and where it is on its way to.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) current: Option<String>,
    pub(super) future: Option<String>,
}

impl Place {
    /// A line of `--verify`, and whether nothing is to be waited for.
    fn verify_line(&self, replica: &Replica, wanted: &str) -> (String, bool) {
        let Replica { broker, partition } = replica;
        let Some(current) = &self.current else {
            let line = format!(
                "Partition {partition} is not found in any live log dir on broker {broker}. There is likely an \
                 offline log directory on the broker."
            );
            return (line, false);
        };

        let is_wanted = |dir: &str| is_same_dir(dir, wanted);
        match &self.future {
            Some(future) if is_wanted(future) => {
                (format!("Reassignment of replica {replica} is still in progress."), false)
            }
            Some(future) => (
                format!(
                    "Partition {partition} on broker {broker} is being moved to log dir {future} instead of {wanted}."
                ),
                false,
            ),
            None if is_wanted(current) => {
                (format!("Reassignment of replica {replica} completed successfully."), true)
            }
            None => (
                format!(
                    "Partition {partition} on broker {broker} is not being moved from log dir {current} to {wanted}."
                ),
                true,
            ),
        }
    }
}

/// A broker accepts `/a/` and `/a//b` for the directories that it reports as `/a` and `/a/b`.
fn is_same_dir(dir: &str, other: &str) -> bool {
    std::path::Path::new(dir) == std::path::Path::new(other)
}

/// Where these replicas are.
async fn locate_replicas(
    cluster: &Cluster,
    dirs: &Dirs,
) -> Result<BTreeMap<Replica, Place>, Failure> {
    let mut places: BTreeMap<Replica, Place> = BTreeMap::new();
    let brokers: BTreeSet<i32> = dirs.keys().map(|replica| replica.broker).collect();
    for broker in brokers {
        for dir in cluster.describe_log_dirs(broker).await? {
            for topic in &dir.topics {
                for found in &topic.partitions {
                    let partition = TopicPartition::new(&topic.name, found.partition_index);
                    let place = places.entry(Replica { broker, partition }).or_default();
                    let dir = Some(dir.log_dir.to_string());
                    if found.is_future_key {
                        place.future = dir;
                    } else {
                        place.current = dir;
                    }
                }
            }
        }
    }
    Ok(places)
}

/// Prints how far each move is, and returns whether none is to be waited for. Once all replicas `are_on_their_brokers`, one that
/// is not bound for its directory is a failure.
pub(super) async fn verify(
    cluster: &Cluster,
    dirs: &Dirs,
    are_on_their_brokers: bool,
) -> Result<bool, Failure> {
    let places = locate_replicas(cluster, dirs).await?;
    let unknown = Place::default();
    let mut lines = Vec::new();
    let mut all_done = true;
    for (replica, wanted) in dirs {
        let place = places.get(replica).unwrap_or(&unknown);
        let (line, is_done) = place.verify_line(replica, wanted);
        lines.push(line);
        all_done &= is_done;

        let destination = place.future.as_ref().or(place.current.as_ref());
        if are_on_their_brokers && !destination.is_some_and(|dir| is_same_dir(dir, wanted)) {
            note_failure();
        }
    }

    // Java prints an empty line where there are none
    println!("{}", lines.join("\n"));
    Ok(all_done)
}

/// Replicas that are on their way, with where they are.
pub(super) async fn moves_in_progress(cluster: &Cluster, dirs: &Dirs) -> Result<Dirs, Failure> {
    let places = locate_replicas(cluster, dirs).await?.into_iter();
    let moving =
        places.filter(|(replica, place)| dirs.contains_key(replica) && place.future.is_some());
    Ok(moving.filter_map(|(replica, place)| Some((replica, place.current?))).collect())
}

/// Begins all moves. A replica that is only on its way to its broker is asked for again until `timeout` ends.
pub(super) async fn start_moves(
    cluster: &Cluster,
    mut dirs: Dirs,
    timeout: Duration,
) -> Result<(), End> {
    let until = Instant::now() + timeout;
    loop {
        let begun = request_moves(cluster, &dirs).await?;
        for replica in &begun {
            if let Some(dir) = dirs.remove(replica) {
                let Replica { broker, partition } = replica;
                println!(
                    "Successfully started moving log directory to {dir} for replica {partition} with broker {broker} "
                );
            }
        }

        if dirs.is_empty() {
            return Ok(());
        }

        if Instant::now() >= until {
            return Err(End::Refused(format!(
                "Timed out before log directory move{} could be started for: {}",
                plural_suffix(dirs.len()),
                join_commas(dirs.keys())
            )));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the replicas that are being moved.
async fn request_moves(cluster: &Cluster, dirs: &Dirs) -> Result<Vec<Replica>, Failure> {
    let mut begun = Vec::new();
    let brokers: BTreeSet<i32> = dirs.keys().map(|replica| replica.broker).collect();
    for broker in brokers {
        let of_broker = dirs.iter().filter(|(replica, _)| replica.broker == broker);
        let moves = of_broker.map(|(replica, dir)| AlterReplicaLogDir {
            path: dir.as_str().into(),
            topics: vec![AlterReplicaLogDirTopic {
                name: (&*replica.partition.topic).into(),
                partitions: vec![replica.partition.partition],
                ..AlterReplicaLogDirTopic::default()
            }],
            ..AlterReplicaLogDir::default()
        });

        let request = AlterReplicaLogDirsRequest {
            dirs: moves.collect(),
            ..AlterReplicaLogDirsRequest::default()
        };
        let response = cluster.call(Target::Broker(broker), &request).await?;
        for topic in &response.results {
            for done in &topic.partitions {
                let partition = TopicPartition::new(&topic.topic_name, done.partition_index);
                let replica = Replica { broker, partition };
                match done.error_code {
                    ErrorCode::NONE => begun.push(replica),
                    ErrorCode::REPLICA_NOT_AVAILABLE => {}
                    code => {
                        let why = errors::message(code, None);
                        let text = format!("Failed to alter dir for {replica}: {why}");
                        return Err(Failure(text));
                    }
                }
            }
        }
    }
    Ok(begun)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_has_the_line_of_java() {
        let replica = Replica { broker: 7, partition: TopicPartition::new("t", 3) };
        let line = |current: &str, future: &str| {
            let dir = |dir: &str| (!dir.is_empty()).then(|| dir.to_owned());
            let place = Place { current: dir(current), future: dir(future) };
            place.verify_line(&replica, "/b")
        };
        for (current, future, begin, is_done) in [
            ("", "", "Partition t-3 is not found in any live log dir", false),
            ("/a", "/b", "Reassignment of replica t-3-7 is still in", false),
            (
                "/a",
                "/c",
                "Partition t-3 on broker 7 is being moved to log dir /c instead of /b.",
                false,
            ),
            ("/b/", "", "Reassignment of replica t-3-7 completed", true),
            ("/b", "", "Reassignment of replica t-3-7 completed successfully.", true),
            ("/a", "", "Partition t-3 on broker 7 is not being moved from log dir /a to /b.", true),
        ] {
            let (text, done) = line(current, future);
            assert!(text.starts_with(begin) && done == is_done, "{text}");
        }
    }
}
