//! Execution of the planner's plans: a few partitions at a time, until a new plan is empty.
//!
//! The tool stores nothing. Each plan begins with the cluster as it is, so a command continues after an interruption or
//! an error by planning again. The controller removes a replica only when all that stay are in sync.
#![allow(clippy::disallowed_methods, reason = "a driver: waits for replicas")]

mod report;
mod requests;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use kafka_record_tools::errors::{self, Failure};
use kafka_record_tools::shared::listing::is_stranded;
use proto::kafka::ErrorCode;
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::admin::{AdminError, Resource};
use proto_runtime::format::text::{format_count, format_first_names, format_size};
use proto_status::doctor::facts::BROKER_MIN_FREE;
use tokio::time::{sleep, timeout};

use self::report::{format_names, format_obstacles, format_plan};
use self::requests::{
    Snapshot, elect_preferred, fetch_configs, fetch_logs, fetch_snapshot, list_deletions, target_of,
};
use self::throttle::{Throttle, report_leftovers, throttled_topics};
use super::bootstrap::send_reassignments;
use super::plan::{Replicas, planned_moves};
use super::planner::{Broker, Change, Goal, Layout, Plan, plan};

const MIN_IN_SYNC: &str = "min.insync.replicas";

/// Partitions of any size that move at a time.
const MAX_LARGE_MOVES: usize = 5;
/// Partitions that move at a time if together they copy at most [`MAX_SMALL_BATCH_BYTES`].
const MAX_SMALL_MOVES: usize = 100;
const MAX_SMALL_BATCH_BYTES: u64 = 1 << 20;
/// Plans that one command completes. New topics can make each next plan necessary.
const MAX_PLANS: usize = 20;

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Time for the sizes in a line of progress.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which failed requests are retried.
const RETRY_TIMEOUT: Duration = Duration::from_mins(1);
/// Time in which the metadata shows the end of a reassignment.
const METADATA_TIMEOUT: Duration = Duration::from_secs(30);

/// The user's request.
pub(crate) struct Placement {
    pub(crate) goal: Goal,
    /// `false`: the plan is only printed
    pub(crate) executes: bool,
    /// bytes per second; a negative rate stands for none, as in Apache's tool
    pub(crate) throttle: Option<i64>,
    pub(crate) ignores_racks: bool,
}

/// Early end of an attempt.
enum Stop {
    /// The cluster changes, or does not answer.
    Retry(String),
    Failed(Failure),
}

impl From<AdminError> for Stop {
    fn from(error: AdminError) -> Self {
        let (is_temporary, text) = match error {
            AdminError::Call(error) => (error.is_retriable(), error.to_string()),
            AdminError::Refused(why) => {
                // The second code is the answer for a broker that has just stopped.
                let is_temporary =
                    why.code.is_retriable() || why.code == ErrorCode::INVALID_REPLICA_ASSIGNMENT;
                (is_temporary, errors::message(why.code, why.reason()))
            }
        };
        if is_temporary { Self::Retry(text) } else { Self::Failed(Failure(text)) }
    }
}

fn fail<T>(text: String) -> Result<T, Stop> {
    Err(Stop::Failed(Failure(text)))
}

/// Plans, and unless the plan is only printed, returns when the cluster has reached the goal.
pub(crate) async fn place(cluster: Cluster, placement: Placement) -> Result<(), Failure> {
    let rate = placement.throttle.and_then(|rate| u64::try_from(rate).ok());
    if rate == Some(0) {
        return Err(Failure::new("With --throttle 0 no replica would be copied."));
    }

    let mut run = Run {
        cluster,
        placement,
        throttle: rate.map(Throttle::new),
        needed_brokers: BTreeSet::new(),
        moving: Replicas::new(),
        failing_since: None,
        completed_plans: 0,
        has_checked_ids: false,
    };

    let mut reported = String::new();
    let failure = loop {
        let why = match run.reach_goal().await {
            Ok(()) => return Ok(()),
            Err(Stop::Failed(failure)) => break failure,
            Err(Stop::Retry(why)) => why,
        };
        if run.failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIMEOUT {
            break Failure(format!(
                "{why}\nReassignments that have begun continue. Repeat the command for the rest."
            ));
        }

        if why != reported {
            println!("Retrying: {why}");
            reported = why;
        }
        sleep(MAX_POLL_INTERVAL).await;
    };

    if let Some(throttle) = run.throttle.filter(Throttle::is_set) {
        let removed = throttle.remove(&run.cluster, &run.placement.goal).await;
        if removed.is_err() {
            println!("The throttle is still set. The same command removes it at its end.");
        }
    }
    Err(failure)
}

struct Run {
    cluster: Cluster,
    placement: Placement,
    throttle: Option<Throttle>,
    /// Brokers that an earlier plan includes. A plan without one of them would cause needless moves.
    needed_brokers: BTreeSet<i32>,
    /// the targets of the reassignments that this process waits for
    moving: Replicas,
    failing_since: Option<Instant>,
    completed_plans: usize,
    /// A dead broker is unknown once it is drained, so only the first snapshot can show a wrong id.
    has_checked_ids: bool,
}

impl Run {
    async fn reach_goal(&mut self) -> Result<(), Stop> {
        loop {
            self.wait_for_moves().await?;
            self.wait_for_brokers().await?;
            let snapshot = self.settled_snapshot().await?;
            if !std::mem::replace(&mut self.has_checked_ids, true) {
                self.refuse_unknown_brokers(&snapshot).await?;
            }

            let layout = self.read_layout(&snapshot).await?;
            let goal = &self.placement.goal;
            let plan = plan(&layout, goal).or_else(|refusal| fail(refusal.to_string()))?;
            let running: Replicas = snapshot
                .reassignments
                .iter()
                .filter(|(name, _)| {
                    goal.covers(&name.topic) && snapshot.partitions.contains_key(name)
                })
                .map(|(name, assignment)| (name.clone(), target_of(assignment)))
                .collect();

            if !self.placement.executes {
                print_preview(&layout, &plan, &running);
                if let Some(text) = self.describe_blocked_deletions(&snapshot).await? {
                    println!("{text}");
                }
                return Ok(());
            }

            self.needed_brokers =
                layout.brokers.keys().copied().filter(|id| !goal.drains(*id)).collect();

            // A reassignment that cannot end is not waited for yet: the plan may give it another target.
            let mut awaited = running.clone();
            awaited.retain(|name, target| snapshot.obstacle(name, target).is_none());
            if awaited.is_empty() && plan.changes.is_empty() {
                awaited = running;
            }

            if !awaited.is_empty() {
                self.adopt(&snapshot, awaited).await?;
            } else if plan.changes.is_empty() {
                return self.finish(&snapshot, &plan).await;
            } else if self.completed_plans == MAX_PLANS {
                return fail(format!(
                    "The cluster has changed again after each of {MAX_PLANS} plans. Repeat the command when no topics are \
                     being created."
                ));
            } else {
                println!("{}", format_plan(&layout, &plan));
                self.execute(&plan).await?;
                self.completed_plans += 1;
            }
        }
    }

    async fn refuse_unknown_brokers(&mut self, snapshot: &Snapshot) -> Result<(), Stop> {
        let Goal::Drain(drained) = &self.placement.goal else {
            return Ok(());
        };

        let deletions = list_deletions(&self.cluster).await?.unwrap_or_default();
        let replicas = snapshot.partitions.values().flat_map(|one| &one.replicas);
        let replicas = replicas.chain(deletions.values().flatten());
        let known: BTreeSet<i32> = replicas.chain(snapshot.brokers.keys()).copied().collect();
        let Some(id) = drained.iter().find(|id| !known.contains(id)) else {
            return Ok(());
        };

        // An interrupted command may have moved the last replica of a dead broker, and left its throttle.
        let throttle = if self.placement.executes { self.throttle.as_ref() } else { None };
        if let Some(throttle) = throttle {
            let goal = &self.placement.goal;
            if !throttled_topics(&self.cluster, snapshot, goal).await?.is_empty() {
                throttle.remove(&self.cluster, goal).await?;
            }
        }

        let known = format_first_names(known.iter().map(i32::to_string));
        fail(format!(
            "Broker {id} is not registered and has no replicas, so there is nothing to drain. The cluster's brokers: {known}."
        ))
    }

    /// Metadata shows the start and the end of a reassignment later than the controller's list. It has the old and the
    /// new replicas in between, which a plan must not take for the partition's own.
    async fn settled_snapshot(&mut self) -> Result<Snapshot, Stop> {
        let mut first = fetch_snapshot(&self.cluster, None).await?;
        loop {
            sleep(MIN_POLL_INTERVAL).await;
            let second = fetch_snapshot(&self.cluster, None).await?;
            let is_settled = second.partitions.iter().all(|(name, now)| {
                let before = first.partitions.get(name);
                !self.placement.goal.covers(&name.topic)
                    || second.reassignments.contains_key(name)
                    || !first.reassignments.contains_key(name)
                        && before.is_none_or(|before| before.replicas == now.replicas)
            });
            if is_settled {
                return Ok(second);
            }
            first = second;
        }
    }

    /// Adds sizes and limits to a snapshot. A partition that is being reassigned gets its target.
    async fn read_layout(&mut self, snapshot: &Snapshot) -> Result<Layout, Stop> {
        let mut layout = Layout { partitions: snapshot.partitions.clone(), ..Layout::default() };
        for (name, assignment) in &snapshot.reassignments {
            if let Some(partition) = layout.partitions.get_mut(name) {
                let target = target_of(assignment);
                let is_offline =
                    |id: &i32| !snapshot.brokers.contains_key(id) || partition.offline.contains(id);
                partition.offline = target.iter().copied().filter(is_offline).collect();
                partition.replicas = target;
            }
        }

        for (id, rack) in &snapshot.brokers {
            let logs = fetch_logs(&self.cluster, *id).await?;
            for (name, bytes) in logs.sizes() {
                if let Some(partition) = layout.partitions.get_mut(&name) {
                    partition.bytes = partition.bytes.max(bytes);
                }
            }

            let name = id.to_string();
            let configs =
                fetch_configs(&self.cluster, Resource::Broker, &[&name], &[BROKER_MIN_FREE])
                    .await?;
            let min_free =
                configs.get(&name).and_then(|keys| keys.get(BROKER_MIN_FREE)?.parse().ok());
            let broker = Broker {
                rack: if self.placement.ignores_racks { None } else { rack.clone() },
                spare_bytes: logs.spare_bytes(min_free),
            };
            layout.brokers.insert(*id, broker);
        }

        if let Goal::Factor { topics, .. } = &self.placement.goal {
            let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
            let configs =
                fetch_configs(&self.cluster, Resource::Topic, &topics, &[MIN_IN_SYNC]).await?;
            let minimums = configs
                .into_iter()
                .filter_map(|(topic, keys)| Some((topic, keys.get(MIN_IN_SYNC)?.parse().ok()?)));
            layout.min_in_sync = minimums.collect();
        }
        Ok(layout)
    }

    /// Takes over the reassignments of an interrupted command, or of another one.
    async fn adopt(&mut self, snapshot: &Snapshot, awaited: Replicas) -> Result<(), Stop> {
        println!(
            "Waiting for the reassignments that have begun: {}.",
            format_names(awaited.keys())
        );

        if let Some(throttle) = &mut self.throttle {
            let mut moves =
                planned_moves(&snapshot.reassignments, &Replicas::new(), &Replicas::new());
            moves.retain(|name, _| awaited.contains_key(name));
            throttle.set(&self.cluster, snapshot, moves).await?;
        }

        self.moving = awaited;
        Ok(())
    }

    async fn execute(&mut self, plan: &Plan) -> Result<(), Stop> {
        let total = format_count(plan.changes.len(), "partition");
        let total_bytes = format_size(plan.changes.iter().map(Change::copied_bytes).sum());
        println!("Reassigning {total}. After an interruption the same command continues.");
        let mut done = 0;
        while done < plan.changes.len() {
            let rest = &plan.changes[done..];
            let batch = &rest[..batch_length(rest)];
            self.begin(batch).await?;
            self.wait_for_moves().await?;
            done += batch.len();
            let bytes = format_size(plan.changes[..done].iter().map(Change::copied_bytes).sum());
            println!("Reassigned {done} of {total}, and copied {bytes} of {total_bytes}.");
        }
        Ok(())
    }

    async fn begin(&mut self, batch: &[Change]) -> Result<(), Stop> {
        let topics = batch.iter().map(|one| &*one.partition.topic).collect();
        let snapshot = fetch_snapshot(&self.cluster, Some(&topics)).await?;
        let mut current = Replicas::new();
        let mut proposed = Replicas::new();
        for Change { partition, from, to, .. } in batch {
            let now = snapshot.partitions.get(partition);
            let replicas = snapshot.reassignments.get(partition).map(target_of);
            let replicas = replicas.or_else(|| now.map(|now| now.replicas.clone()));
            if replicas.as_ref() != Some(from) || snapshot.obstacle(partition, to).is_some() {
                return Err(Stop::Retry(format!(
                    "{partition} has changed since the plan was made."
                )));
            }
            current.insert(partition.clone(), from.clone());
            proposed.insert(partition.clone(), to.clone());
        }

        if let Some(throttle) = &mut self.throttle {
            let mut moves = planned_moves(&snapshot.reassignments, &proposed, &current);
            moves.retain(|name, _| topics.contains(&*name.topic));
            throttle.set(&self.cluster, &snapshot, moves).await?;
        }

        let targets = proposed.iter().map(|(name, to)| (name, Some(to.clone())));
        let refused = send_reassignments(&self.cluster, targets).await?;
        proposed.retain(|name, _| refused.iter().all(|(other, ..)| other != name));
        self.moving = proposed;
        match refused.into_iter().next() {
            Some((_, refusal)) => Err(AdminError::Refused(refusal).into()),
            None => Ok(()),
        }
    }

    /// Waits until the metadata shows each target, and prints the progress meanwhile.
    async fn wait_for_moves(&mut self) -> Result<(), Stop> {
        let mut interval = MIN_POLL_INTERVAL;
        let mut reported_at = Instant::now();
        let mut unlisted_since: BTreeMap<TopicPartition, Instant> = BTreeMap::new();
        while !self.moving.is_empty() {
            sleep(interval).await;
            interval = (interval + interval / 2).min(MAX_POLL_INTERVAL);
            let topics = self.moving.keys().map(|name| &*name.topic).collect();
            let snapshot = fetch_snapshot(&self.cluster, Some(&topics)).await?;
            self.failing_since = None;

            // A deleted topic needs no move.
            self.moving.retain(|name, target| {
                let now = snapshot.partitions.get(name);
                now.is_some_and(|now| {
                    now.replicas != *target || snapshot.reassignments.contains_key(name)
                })
            });

            for (name, target) in &self.moving {
                if snapshot.reassignments.get(name).map(target_of).as_ref() == Some(target) {
                    unlisted_since.remove(name);
                } else if unlisted_since.entry(name.clone()).or_insert_with(Instant::now).elapsed()
                    > METADATA_TIMEOUT
                {
                    return fail(format!(
                        "Another command has cancelled or changed the reassignment of {name}."
                    ));
                }
            }

            if !self.moving.is_empty() && reported_at.elapsed() >= REPORT_INTERVAL {
                self.report_progress(&snapshot).await;
                reported_at = Instant::now();
            }
        }
        Ok(())
    }

    async fn report_progress(&mut self, snapshot: &Snapshot) {
        let blocked = self
            .moving
            .iter()
            .filter_map(|(name, target)| Some((name.clone(), snapshot.obstacle(name, target)?)));
        let blocked: Vec<_> = blocked.collect();
        for line in format_obstacles(&blocked) {
            println!("Waiting for {line}");
        }

        if blocked.len() == self.moving.len() {
            return;
        }

        let names = format_names(self.moving.keys());
        match timeout(REPORT_TIMEOUT, self.measure_copies(snapshot)).await {
            Ok(Ok((copied, total))) if total > 0 => {
                println!("Copying {names}: {} of {}.", format_size(copied), format_size(total));
            }
            _ => println!("Waiting until the replicas of {names} are in sync."),
        }
    }

    /// Returns the bytes that the new replicas have, and those that their leaders have.
    async fn measure_copies(&mut self, snapshot: &Snapshot) -> Result<(u64, u64), AdminError> {
        let mut sizes = BTreeMap::new();
        for id in snapshot.brokers.keys() {
            let logs = fetch_logs(&self.cluster, *id).await?;
            sizes.extend(logs.sizes().map(|(name, bytes)| ((name, *id), bytes)));
        }

        let mut copied = 0;
        let mut total = 0;
        for (name, assignment) in &snapshot.reassignments {
            let size = |id: i32| sizes.get(&(name.clone(), id)).copied().unwrap_or(0);
            let leader = snapshot.partitions.get(name).and_then(|one| one.leader);
            let Some(leader) = leader else { continue };
            if self.moving.contains_key(name) {
                for id in &assignment.adding {
                    copied += size(*id).min(size(leader));
                    total += size(leader);
                }
            }
        }
        Ok((copied, total))
    }

    async fn wait_for_brokers(&mut self) -> Result<(), Stop> {
        let mut reported = None;
        loop {
            let metadata = self.cluster.fetch_metadata(Some(&[])).await;
            let running = metadata.map_err(AdminError::Call)?.brokers;
            let is_missing = |id: &i32| running.iter().all(|broker| broker.node_id != *id);
            let Some(id) = self.needed_brokers.iter().copied().find(is_missing) else {
                return Ok(());
            };

            self.failing_since = None;
            if reported.replace(id) != Some(id) {
                println!(
                    "Waiting for broker {id}, which has stopped. To plan without it, interrupt and repeat the command."
                );
            }
            sleep(MAX_POLL_INTERVAL).await;
        }
    }

    /// Elects the preferred leaders, removes the throttle, and prints the result.
    async fn finish(&mut self, snapshot: &Snapshot, plan: &Plan) -> Result<(), Stop> {
        self.elect_leaders(snapshot).await?;
        let goal = &self.placement.goal;
        match &self.throttle {
            Some(throttle) => throttle.remove(&self.cluster, goal).await?,
            None => report_leftovers(&self.cluster, snapshot, goal).await,
        }

        self.throttle = None;
        let mut skipped = plan.skipped.clone();
        skipped.retain(|(name, _)| {
            let partition = snapshot.partitions.get(name);
            !partition.is_some_and(|one| is_stranded(one.leader.is_some(), &one.replicas))
        });
        if !skipped.is_empty() {
            let lines = format_obstacles(&skipped).join("\n");
            return fail(format!(
                "Some partitions stay as they are. Repeat the command when they can move.\n{lines}"
            ));
        }

        match goal.clone() {
            Goal::Balance => println!("The cluster is balanced."),
            Goal::Factor { topics, factor } => {
                for topic in topics {
                    println!("Topic {topic} has the replication factor {factor}.");
                }
            }
            Goal::Drain(brokers) => {
                if let Some(text) = self.describe_blocked_deletions(snapshot).await? {
                    return fail(text);
                }
                for id in brokers {
                    self.confirm_drain(snapshot, id).await?;
                }
            }
        }
        Ok(())
    }

    async fn elect_leaders(&mut self, snapshot: &Snapshot) -> Result<(), Stop> {
        let others = snapshot.partitions.iter().filter(|(name, one)| {
            let can_lead = |first: &i32| {
                one.leader.is_some_and(|id| id != *first) && one.in_sync.contains(first)
            };
            self.placement.goal.covers(&name.topic) && one.replicas.first().is_some_and(can_lead)
        });
        let others: Vec<&TopicPartition> = others.map(|(name, _)| name).collect();
        if others.is_empty() {
            return Ok(());
        }

        let failed = elect_preferred(&self.cluster, &others).await?;
        let elected = others.len().saturating_sub(failed.len());
        println!("Elected the preferred leader of {}.", format_count(elected, "partition"));
        if !failed.is_empty() {
            println!("The preferred leader is not in sync for {}.", format_names(&failed));
        }
        Ok(())
    }

    /// Describes the deleted topics that keep a replica on a drained broker, because they wait for a broker that is away.
    async fn describe_blocked_deletions(
        &mut self,
        snapshot: &Snapshot,
    ) -> Result<Option<String>, Stop> {
        let Goal::Drain(drained) = &self.placement.goal else {
            return Ok(None);
        };

        let is_away = |id: &i32| !snapshot.brokers.contains_key(id);
        let Some(mut deletions) = list_deletions(&self.cluster).await? else {
            if drained.iter().any(is_away) {
                println!(
                    "This controller does not report deleted topics, which may still wait for a drained broker. zkCli.sh ls \
                     /admin/delete_topics lists them."
                );
            }
            return Ok(None);
        };

        deletions
            .retain(|_, ids| ids.iter().any(is_away) && ids.iter().any(|id| drained.contains(id)));
        let awaited: BTreeSet<i32> =
            deletions.values().flatten().copied().filter(is_away).collect();
        Ok((!awaited.is_empty()).then(|| {
            format!(
                "The replicas of a deleted topic cannot move, and the deletion of {} waits for {}. Start each such broker, and \
                 repeat the command. If one is lost for good, start a broker with its broker.id and empty log.dirs instead.",
                format_first_names(deletions.into_keys()),
                format_first_names(awaited.iter().map(|id| format!("broker {id}")))
            )
        }))
    }

    /// Metadata leaves out the topics that the user may not describe, but the log directories show them.
    async fn confirm_drain(&mut self, snapshot: &Snapshot, id: i32) -> Result<(), Stop> {
        if !snapshot.brokers.contains_key(&id) {
            println!("Broker {id} has no replicas, and is not registered.");
            return Ok(());
        }

        let logs = fetch_logs(&self.cluster, id).await?;
        let unknown = logs.sizes().filter(|(name, _)| !snapshot.partitions.contains_key(name));
        let unknown: Vec<String> = unknown.map(|(name, _)| name.to_string()).collect();
        if !unknown.is_empty() {
            return fail(format!(
                "Broker {id} still has logs that are not in the metadata: {}. Their topics are new or deleted, or this user \
                 may not describe them. Repeat the command with the right to describe all topics.",
                format_first_names(unknown.into_iter())
            ));
        }

        println!(
            "Broker {id} has no replicas, and may be stopped. While it runs, it gets replicas of new topics."
        );
        Ok(())
    }
}

fn print_preview(layout: &Layout, plan: &Plan, running: &Replicas) {
    if !running.is_empty() {
        println!(
            "The plan begins after the reassignments that have begun: {}.",
            format_names(running.keys())
        );
    }

    for line in format_obstacles(&plan.skipped) {
        println!("The plan leaves out {line}");
    }

    if plan.changes.is_empty() {
        println!("The plan is empty: no replica moves.");
    } else {
        println!("{}\nNothing was changed. Add --execute to begin.", format_plan(layout, plan));
    }
}

/// Returns the number of the first changes that move together.
fn batch_length(changes: &[Change]) -> usize {
    let mut bytes = 0;
    let small = changes.iter().take(MAX_SMALL_MOVES).take_while(|change| {
        bytes += change.copied_bytes();
        bytes <= MAX_SMALL_BATCH_BYTES
    });
    small.count().max(MAX_LARGE_MOVES).min(changes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_partitions_move_in_large_batches() {
        let change = |bytes| Change {
            partition: TopicPartition::new("t", 0),
            from: vec![1],
            to: vec![2],
            bytes,
        };
        for (bytes, count, length) in
            [(1 << 30, 2, 2), (1 << 30, 9, 5), (1 << 17, 50, 8), (0, 500, 100)]
        {
            assert_eq!(batch_length(&vec![change(bytes); count]), length);
        }
    }
}
