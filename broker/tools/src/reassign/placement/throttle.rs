//! The `--throttle` of a placement: rates on the brokers, and lists of the moving replicas on their topics.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::admin::{AdminError, Resource};
use proto_runtime::format::text::format_first_names;

use super::requests::{Snapshot, configure, fetch_configs, fetch_snapshot};
use crate::reassign::plan::{Move, throttled_replicas};
use crate::reassign::planner::Goal;
use crate::reassign::{Changes, RATES, REPLICAS};

pub(super) struct Throttle {
    /// bytes per second
    rate: u64,
    /// brokers that have got the rate from this process
    brokers: BTreeSet<i32>,
    /// topics that have got lists from this process
    topics: BTreeSet<String>,
}

fn unset(keys: [&'static str; 2]) -> Changes {
    keys.map(|key| (key, None)).to_vec()
}

impl Throttle {
    pub(super) fn new(rate: u64) -> Self {
        Self { rate, brokers: BTreeSet::new(), topics: BTreeSet::new() }
    }

    pub(super) fn is_set(&self) -> bool {
        !self.brokers.is_empty()
    }

    /// Limits the moves that copy a partition.
    pub(super) async fn set(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        mut moves: BTreeMap<TopicPartition, Move>,
    ) -> Result<(), AdminError> {
        moves.retain(|_, one| one.has_copy());
        if moves.is_empty() {
            return Ok(());
        }

        for id in snapshot.brokers.keys() {
            if !self.brokers.contains(id) {
                let rates = RATES.map(|key| (key, Some(self.rate.to_string())));
                configure(cluster, Resource::Broker, &id.to_string(), rates.to_vec()).await?;
                self.brokers.insert(*id);
            }
        }

        let throttled = throttled_replicas(&moves);
        // Listed replicas that are in sync use up the rate too.
        for topic in self.topics.clone() {
            if !throttled.contains_key(&topic) {
                configure(cluster, Resource::Topic, &topic, unset(REPLICAS)).await?;
                self.topics.remove(&topic);
            }
        }

        for (topic, lists) in throttled {
            self.topics.insert(topic.clone());
            let changes = REPLICAS.into_iter().zip(lists.map(Some));
            configure(cluster, Resource::Topic, &topic, changes.collect()).await?;
        }
        Ok(())
    }

    /// Removes the throttle, also that of an interrupted command. Reassignments that still run keep theirs.
    pub(super) async fn remove(&self, cluster: &Cluster, goal: &Goal) -> Result<(), AdminError> {
        let snapshot = fetch_snapshot(cluster, None).await?;
        let moving: BTreeSet<&str> =
            snapshot.reassignments.keys().map(|name| &*name.topic).collect();
        for topic in throttled_topics(cluster, &snapshot, goal).await? {
            if !moving.contains(&*topic) {
                configure(cluster, Resource::Topic, &topic, unset(REPLICAS)).await?;
            }
        }

        if !moving.is_empty() {
            println!(
                "The brokers keep their throttle, because reassignments still run. Repeat the command when they have ended."
            );
            return Ok(());
        }

        for id in snapshot.brokers.keys() {
            configure(cluster, Resource::Broker, &id.to_string(), unset(RATES)).await?;
        }

        println!("The throttle is removed.");
        Ok(())
    }
}

pub(super) async fn throttled_topics(
    cluster: &Cluster,
    snapshot: &Snapshot,
    goal: &Goal,
) -> Result<Vec<String>, AdminError> {
    let mut topics: Vec<&str> = snapshot.partitions.keys().map(|name| &*name.topic).collect();
    topics.dedup();
    topics.retain(|topic| goal.covers(topic));
    let mut configs = fetch_configs(cluster, Resource::Topic, &topics, &REPLICAS).await?;
    configs.retain(|_, values| !values.is_empty());
    Ok(configs.into_keys().collect())
}

/// Names the throttles that a command without `--throttle` leaves. An operator may have set them on purpose.
pub(super) async fn report_leftovers(cluster: &Cluster, snapshot: &Snapshot, goal: &Goal) {
    // The placement itself needs no right to describe the configuration.
    let topics = throttled_topics(cluster, snapshot, goal).await.unwrap_or_default();
    if !topics.is_empty() {
        println!(
            "Replication is throttled for {}. If an interrupted command has left that, repeat it with its --throttle.",
            format_first_names(topics.into_iter())
        );
    }
}
