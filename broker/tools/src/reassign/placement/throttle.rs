//! The `--throttle` of a placement: rates on the brokers, and lists of the moving replicas on their topics.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use proto_runtime::format::text::format_first_names;

use super::requests::Snapshot;
use crate::configs::resource::Resource;
use crate::reassign::admin::{Admin, RequestError};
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
        admin: &mut Admin,
        snapshot: &Snapshot,
        mut moves: BTreeMap<TopicPartition, Move>,
    ) -> Result<(), RequestError> {
        moves.retain(|_, one| one.has_copy());
        if moves.is_empty() {
            return Ok(());
        }
        for id in snapshot.brokers.keys() {
            if !self.brokers.contains(id) {
                let rates = RATES.map(|key| (key, Some(self.rate.to_string())));
                admin.configure(Resource::Broker, &id.to_string(), rates.to_vec()).await?;
                self.brokers.insert(*id);
            }
        }
        let throttled = throttled_replicas(&moves);
        // Listed replicas that are in sync use up the rate too.
        for topic in self.topics.clone() {
            if !throttled.contains_key(&topic) {
                admin.configure(Resource::Topic, &topic, unset(REPLICAS)).await?;
                self.topics.remove(&topic);
            }
        }
        for (topic, lists) in throttled {
            self.topics.insert(topic.clone());
            let changes = REPLICAS.into_iter().zip(lists.map(Some));
            admin.configure(Resource::Topic, &topic, changes.collect()).await?;
        }
        Ok(())
    }

    /// Removes the throttle, also that of an interrupted command. Reassignments that still run keep theirs.
    pub(super) async fn remove(&self, admin: &mut Admin, goal: &Goal) -> Result<(), RequestError> {
        let snapshot = admin.snapshot(None).await?;
        let moving: BTreeSet<&str> =
            snapshot.reassignments.keys().map(|name| &*name.topic).collect();
        for topic in throttled_topics(admin, &snapshot, goal).await? {
            if !moving.contains(&*topic) {
                admin.configure(Resource::Topic, &topic, unset(REPLICAS)).await?;
            }
        }
        if !moving.is_empty() {
            println!(
                "The brokers keep their throttle, because reassignments still run. Repeat the command when they have ended."
            );
            return Ok(());
        }
        for id in snapshot.brokers.keys() {
            admin.configure(Resource::Broker, &id.to_string(), unset(RATES)).await?;
        }
        println!("The throttle is removed.");
        Ok(())
    }
}

pub(super) async fn throttled_topics(
    admin: &mut Admin,
    snapshot: &Snapshot,
    goal: &Goal,
) -> Result<Vec<String>, RequestError> {
    let mut topics: Vec<&str> = snapshot.partitions.keys().map(|name| &*name.topic).collect();
    topics.dedup();
    topics.retain(|topic| goal.covers(topic));
    let mut configs = admin.configs(Resource::Topic, &topics, &REPLICAS).await?;
    configs.retain(|_, values| !values.is_empty());
    Ok(configs.into_keys().collect())
}

/// Names the throttles that a command without `--throttle` leaves. An operator may have set them on purpose.
pub(super) async fn report_leftovers(admin: &mut Admin, snapshot: &Snapshot, goal: &Goal) {
    // The placement itself needs no right to describe the configuration.
    let topics = throttled_topics(admin, snapshot, goal).await.unwrap_or_default();
    if !topics.is_empty() {
        println!(
            "Replication is throttled for {}. If an interrupted command has left that, repeat it with its --throttle.",
            format_first_names(topics.into_iter())
        );
    }
}
