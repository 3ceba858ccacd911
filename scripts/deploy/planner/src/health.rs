//! The brokers' state as ZooKeeper has it, and the conditions that a plan waits for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::facts::{Facts, Runs, SERVICES};

pub(crate) const START_EMPTY_KEY: &str = "lost.partitions.start.empty";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Cluster {
    /// The registered brokers, with their addresses.
    pub brokers: BTreeMap<i64, Vec<String>>,
    pub partitions: Vec<Partition>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Partition {
    pub topic: String,
    pub index: i32,
    pub replicas: Vec<i64>,
    /// The replicas that remain when a running reassignment has ended.
    pub factor: usize,
    pub in_sync: Vec<i64>,
    pub leader: Option<i64>,
}

impl Cluster {
    pub(crate) fn partitions_on(&self, id: i64) -> impl Iterator<Item = &Partition> + Clone {
        self.partitions.iter().filter(move |partition| partition.replicas.contains(&id))
    }

    /// A broker that has just ended is still in the lists of its partitions.
    pub(crate) fn is_in_sync(&self, partition: &Partition, id: i64) -> bool {
        partition.leader.is_some()
            && partition.in_sync.contains(&id)
            && self.brokers.contains_key(&id)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    /// The machine's ZooKeeper server is in a quorum.
    Serving,
    /// The machine's ZooKeeper server is in a quorum, and its broker is registered.
    Registered,
    /// The session of the machine's broker has ended.
    Unregistered,
    /// The package's units run both servers.
    InUnits,
    /// All replicas are in sync, except for those of a broker that is gone for good.
    InSync(Option<i64>),
    /// The broker is in sync in each of its partitions that has a leader.
    CaughtUp(i64),
    /// Each partition whose only replica is on this broker has a leader.
    Leads(i64),
    /// The broker has no replicas.
    Drained(i64),
}

impl Condition {
    /// Returns the reason why the condition does not hold on a machine.
    pub(crate) fn find_missing(self, facts: &Facts) -> Option<String> {
        let unless = |holds: bool, reason: &str| (!holds).then(|| reason.to_owned());
        let is_registered = |cluster: &Cluster| {
            facts.broker_id().is_some_and(|id| cluster.brokers.contains_key(&id))
        };
        match (self, &facts.cluster) {
            (Self::InUnits, _) => unless(
                SERVICES.iter().all(|service| facts.server(*service).runs == Some(Runs::Unit)),
                "another program has started the former server again",
            ),
            // Without a quorum no session ends, so a wait would not help.
            (Self::Unregistered, cluster) => unless(
                !cluster.as_ref().is_some_and(is_registered),
                "the broker is still registered",
            ),
            _ if !facts.is_serving => Some("ZooKeeper does not serve".into()),
            (Self::Serving, _) => None,
            (_, None) => Some("ZooKeeper does not list the brokers and partitions".into()),
            (Self::Registered, Some(cluster)) => unless(
                facts.kafka.runs.is_some() && is_registered(cluster),
                "the broker is not registered",
            ),
            (Self::InSync(gone), Some(cluster)) => {
                describe_lag(cluster.partitions.iter().filter(|partition| {
                    let mut ids = partition.replicas.iter().filter(|id| Some(**id) != gone);
                    ids.any(|id| !cluster.is_in_sync(partition, *id))
                }))
            }
            (Self::CaughtUp(id), Some(cluster)) => describe_lag(
                cluster
                    .partitions_on(id)
                    .filter(|one| one.leader.is_some() && !cluster.is_in_sync(one, id)),
            ),
            (Self::Leads(id), Some(cluster)) => describe_lag(
                cluster
                    .partitions
                    .iter()
                    .filter(|one| one.replicas == [id] && one.leader.is_none()),
            ),
            (Self::Drained(id), Some(cluster)) => {
                let Partition { topic, index, .. } = cluster.partitions_on(id).next()?;
                Some(format!("broker {id} still has a replica of {topic}-{index}"))
            }
        }
    }
}

fn describe_lag<'a>(partitions: impl Iterator<Item = &'a Partition>) -> Option<String> {
    let all = Vec::from_iter(partitions);
    let first = all.first()?;
    let more = if all.len() > 1 { format!(" and {} more", all.len() - 1) } else { String::new() };
    let advice = match all.iter().find(|partition| partition.leader.is_none()) {
        Some(Partition { topic, index, replicas, .. }) if replicas.len() == 1 => format!(
            "{topic}-{index} has no leader, and its only replica is on broker {}. If that log is lost for good, give it up \
             with kafka-recover.sh, and run this again",
            replicas[0]
        ),
        Some(Partition { topic, index, replicas, .. }) => {
            format!(
                "{topic}-{index} has no leader, and kafka-recover.sh on one of the brokers {replicas:?} says why"
            )
        }
        None => "kafka-doctor.sh on a machine names the reason".into(),
    };
    Some(format!("replicas are not in sync: {}-{}{more}. {advice}", first.topic, first.index))
}
