//! The brokers' state as ZooKeeper has it, and the conditions that a plan waits for.
//! The structs are the JSON that planners exchange. The conditions judge the model that the doctor and the page use.

use std::collections::BTreeMap;

use proto_status::cluster::{self as model, Broker, BrokerState};
use proto_status::findings::damage::{DirStatus, Peer, SharedPartition};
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
    /// The deletion of its topic is not finished, but no client sees it.
    #[serde(default)]
    pub is_deleted: bool,
}

/// What a machine knows about the repairs of its broker.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Repairs {
    /// The machine's planner is older. It does not know [`Condition::NeedsNoRepairFrom`] either.
    #[default]
    NotAsked,
    /// The broker is stopped, or is Apache's.
    Impossible,
    /// The state of each log directory.
    Answered(Vec<DirStatus>),
    /// The reason why the broker has not answered. A later question may succeed.
    Silent(String),
    /// The reason why the broker cannot be asked with its own settings.
    Refused(String),
}

impl Cluster {
    pub(crate) fn partitions_on(&self, id: i64) -> impl Iterator<Item = &Partition> + Clone {
        self.partitions.iter().filter(move |partition| partition.replicas.contains(&id))
    }

    /// Whether all replicas are on brokers that no machine has, and that are still not registered. No wait gives it a leader.
    pub(crate) fn is_stranded(&self, partition: &Partition, former: &[i64]) -> bool {
        partition.replicas.iter().all(|id| former.contains(id) && !self.brokers.contains_key(id))
    }

    /// Returns the partitions that have replicas on both brokers.
    fn list_shared(&self, id: i64, source: i64) -> Vec<SharedPartition<'_>> {
        let shared =
            self.partitions_on(id).filter(|partition| partition.replicas.contains(&source));
        let described = shared.map(|Partition { topic, index, replicas, in_sync, .. }| {
            let are_all_in_sync = replicas.iter().all(|replica| in_sync.contains(replica));
            SharedPartition { topic, index: *index, are_all_in_sync }
        });
        described.collect()
    }

    pub(crate) fn to_model(&self) -> model::Cluster {
        let mut cluster = model::Cluster::default();
        for id in self.brokers.keys() {
            let broker = Broker { state: BrokerState::Up, ..Broker::default() };
            cluster.brokers.insert(to_model_id(*id), broker);
        }

        for one in &self.partitions {
            let topic = cluster.topics.entry(one.topic.clone()).or_default();
            topic.partitions.push(model::Partition {
                index: one.index,
                leader: one.leader.map_or(-1, to_model_id),
                replicas: one.replicas.iter().copied().map(to_model_id).collect(),
                in_sync: one.in_sync.iter().copied().map(to_model_id).collect(),
                ..model::Partition::default()
            });
        }
        cluster
    }
}

/// A file may have a larger number, but no broker starts with it.
pub(crate) fn to_model_id(id: i64) -> i32 {
    i32::try_from(id).unwrap_or(-1)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    /// The machine's ZooKeeper server is in a quorum.
    Serving,
    /// The machine's ZooKeeper server is in a quorum, and its broker is registered.
    Registered,
    /// The session of the machine's broker has ended.
    Unregistered,
    /// The package's units run both servers.
    InUnits,
    /// All replicas are in sync, except for those of a broker that is gone for good, and the partitions that are stranded on
    /// former brokers.
    InSync { gone: Option<i64>, former: Vec<i64> },
    /// The broker is in sync in each of its partitions that has a leader.
    CaughtUp(i64),
    /// Each partition whose only replica is on this broker has a leader.
    Leads(i64),
    /// The broker has no replicas.
    Drained(i64),
    /// The machine's broker runs no repair that may need the broker with this id.
    NeedsNoRepairFrom(i64),
}

impl Condition {
    /// Returns the reason why the condition does not hold on a machine.
    pub(crate) fn find_missing(&self, facts: &Facts) -> Option<String> {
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
            (Self::NeedsNoRepairFrom(_), _) if facts.repairs == Repairs::Impossible => None,
            _ if !facts.is_serving => Some("ZooKeeper does not serve".into()),
            (Self::Serving, _) => None,
            (_, None) => Some("ZooKeeper does not list the brokers and partitions".into()),
            (Self::Registered, Some(cluster)) => unless(
                facts.kafka.runs.is_some() && is_registered(cluster),
                "the broker is not registered",
            ),
            (Self::InSync { gone, former }, Some(cluster)) => {
                let mut awaited = cluster.clone();
                awaited.partitions.retain(|one| !cluster.is_stranded(one, former));
                describe_lag(&awaited, |_, id| Some(id) != *gone)
            }
            (&Self::CaughtUp(own), Some(cluster)) => {
                describe_lag(cluster, |one, id| id == own && one.leader >= 0)
            }
            (&Self::Leads(own), Some(cluster)) => describe_lag(cluster, |one, id| {
                id == own && one.replicas.len() == 1 && one.leader < 0
            }),
            (&Self::Drained(id), Some(cluster)) => {
                let Partition { topic, index, .. } = cluster.partitions_on(id).next()?;
                Some(format!("broker {id} still has a replica of {topic}-{index}"))
            }
            (&Self::NeedsNoRepairFrom(source), Some(cluster)) => {
                describe_repair(facts, cluster, source)
            }
        }
    }
}

/// Returns the reason why the machine's broker may still need broker `source`.
fn describe_repair(facts: &Facts, cluster: &Cluster, source: i64) -> Option<String> {
    let Some(id) = facts.broker_id() else { return Some("a broker has no id yet".into()) };
    let (dirs, detail) = match &facts.repairs {
        Repairs::Answered(dirs) => (
            Some(dirs.iter().collect()),
            "kafka-log-dirs.sh --damage shows the repairs, and that broker's log names an obstacle, such as a disk that is too full for a copy",
        ),
        Repairs::Silent(reason) | Repairs::Refused(reason) => (None, reason.as_str()),
        Repairs::NotAsked | Repairs::Impossible => (None, "it was not asked"),
    };

    let peer = Peer { id: to_model_id(id), dirs, shared: cluster.list_shared(id, source) };
    Some(format!("{}: {detail}", peer.explain_wait(to_model_id(source))?))
}

/// Names the partitions in which an awaited replica is not in sync, the worst first.
fn describe_lag(
    cluster: &Cluster,
    is_awaited: impl Fn(&model::Partition, i64) -> bool,
) -> Option<String> {
    let cluster = cluster.to_model();
    let mut all = cluster.partitions_by_health();
    all.retain(|(_, one, _)| {
        one.replicas.iter().any(|&id| is_awaited(one, id.into()) && !cluster.is_in_sync(one, id))
    });

    let (topic, worst, _) = all.first()?;
    let name = format!("{topic}-{}", worst.index);
    let more = if all.len() > 1 { format!(" and {} more", all.len() - 1) } else { String::new() };
    let advice = match &worst.replicas[..] {
        _ if worst.leader >= 0 => "kafka-doctor.sh on a machine names the reason".into(),
        [id] => format!(
            "{name} has no leader, and its only replica is on broker {id}. If that log is lost for good, give it up \
             with kafka-recover.sh, and run this again"
        ),
        ids => format!(
            "{name} has no leader, and kafka-recover.sh on one of the brokers {ids:?} says why"
        ),
    };
    Some(format!("replicas are not in sync: {name}{more}. {advice}"))
}
