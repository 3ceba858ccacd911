//! The deleted topics that the brokers keep, and the plans that restore or remove them. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_common::recover_orders::deleted_topics::{
    FormerPartition, GroupOffsets, KeptTopic, NameState, successor_id,
};
use broker_common::recover_orders::{Extent, Order, PartitionName, ReplicaLog};
use proto::escape::name_or;
use proto_runtime::format::text::{format_count, format_duration, format_size, format_time};

use super::facts::{Facts, ReplicaState};
use super::plan::{Obstacle, Phase, Plan, list_sources, ranking};
use super::text::describe_extent;

/// The longest time between two notes of one deletion that have no common id.
const MAX_NOTE_DISTANCE_MS: u64 = 600_000;

/// One deletion of a topic, with the report of each log directory and its broker.
#[derive(Debug)]
pub(super) struct Deletion {
    pub(super) topic: String,
    pub(super) id: String,
    reports: Vec<(i32, KeptTopic)>,
}

/// A log with which a partition can return.
#[derive(Clone, Copy)]
struct Source {
    broker: i32,
    extent: Extent,
    /// An interrupted command has opened it already.
    is_open: bool,
}

/// Groups the brokers' reports by deletion. Returns them by topic, the oldest first.
pub(super) fn group_reports(mut reports: Vec<(i32, KeptTopic)>) -> BTreeMap<String, Vec<Deletion>> {
    reports.sort_by_key(|(_, kept)| (kept.note.has_random_id, kept.note.time_ms));
    let mut topics: BTreeMap<String, Vec<Deletion>> = BTreeMap::new();
    for (broker, kept) in reports {
        let known = topics.entry(kept.note.topic.clone()).or_default();
        let distance = |one: &Deletion| one.time_on(broker).abs_diff(kept.note.time_ms);
        let same = if kept.note.has_random_id {
            let near = known.iter_mut().filter(|one| distance(one) <= MAX_NOTE_DISTANCE_MS);
            near.min_by_key(|one| distance(one))
        } else {
            known.iter_mut().find(|one| one.id == kept.id)
        };

        match same {
            Some(deletion) => deletion.reports.push((broker, kept)),
            None => known.push(Deletion {
                topic: kept.note.topic.clone(),
                id: kept.id.clone(),
                reports: vec![(broker, kept)],
            }),
        }
    }
    topics
}

/// Returns the deletion that `--restore` means, or `None` if it means folders that were set aside.
pub(super) fn select<'a>(
    facts: &'a Facts,
    topic: &str,
    id: Option<&str>,
) -> Result<Option<&'a Deletion>, Obstacle> {
    let all = facts.deletions_of(topic);
    if let Some(id) = id {
        return Ok(all.iter().find(|one| one.id == id));
    }
    if let Some(unfinished) = all.iter().find(|one| one.is_returning(facts)) {
        return Ok(Some(unfinished));
    }
    if !list_sources(facts, topic).is_empty() {
        return Ok(None);
    }

    if all.len() > 1 {
        let ids = Vec::from_iter(all.iter().map(|one| one.id.as_str()));
        return Err(Obstacle::SeveralDeletions(ids.join(", ")));
    }
    Ok(all.first())
}

impl Deletion {
    fn kept(&self) -> impl Iterator<Item = &KeptTopic> {
        self.reports.iter().map(|(_, kept)| kept)
    }

    fn kept_on(&self, broker: i32) -> impl Iterator<Item = &KeptTopic> {
        self.reports.iter().filter(move |(id, _)| *id == broker).map(|(_, kept)| kept)
    }

    /// Returns the time of the deletion, by this broker's clock if it was running then.
    pub(super) fn time_on(&self, broker: i32) -> i64 {
        let was_running = self.kept_on(broker).any(|kept| !kept.note.coordinators.is_empty());
        match self.kept_on(broker).next() {
            Some(kept) if was_running => kept.note.time_ms,
            _ => self.time_ms(),
        }
    }

    fn time_ms(&self) -> i64 {
        self.kept().next().map_or(0, |kept| kept.note.time_ms)
    }

    fn name_state(&self) -> NameState {
        let own = self.kept().filter(|kept| kept.id == self.id);
        own.map(|kept| kept.name_state).max().unwrap_or_default()
    }

    /// Whether an interrupted restore may still need the copies.
    fn is_returning(&self, facts: &Facts) -> bool {
        let partitions = facts.partitions_of(&self.topic);
        let is_waiting = partitions.is_empty() || partitions.iter().any(|(_, one)| one.leader < 0);
        self.name_state() == NameState::Returned && is_waiting
    }

    /// Returns the first report of a replica.
    fn layout(&self) -> Option<&(i32, KeptTopic)> {
        self.reports.iter().find(|(_, kept)| !kept.note.partitions.is_empty())
    }

    /// Returns the groups of each broker's note that is closest to the deletion.
    pub(super) fn groups(&self) -> GroupOffsets {
        let mut groups = GroupOffsets::new();
        for broker in BTreeSet::from_iter(self.reports.iter().map(|(id, _)| *id)) {
            let notes = self.kept_on(broker).map(|kept| &kept.note);
            let notes = notes.filter(|note| !note.coordinators.is_empty());
            let closest = notes.min_by_key(|note| note.time_ms.abs_diff(self.time_on(broker)));
            groups.extend(closest.into_iter().flat_map(|note| note.groups.clone()));
        }

        // If a partition returns shorter, its groups must not skip the new records.
        if self.name_state() == NameState::Free {
            for one in groups.values_mut().flatten() {
                let logs = self.kept().filter_map(|kept| kept.logs.get(&one.partition));
                one.offset = one.offset.min(logs.map(|log| log.end).max().unwrap_or(0));
            }
        }
        groups
    }

    /// Names the settings and offsets that a restore cannot bring back now.
    pub(super) fn describe_gaps(&self, facts: &Facts) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.layout().is_some_and(|(_, kept)| kept.note.settings.is_none()) {
            gaps.push("The topic's settings could not be read at its deletion, so it gets an unlimited retention.".to_owned());
        }

        for id in BTreeSet::from_iter(self.kept().flat_map(|kept| &kept.note.coordinators)) {
            if self.kept_on(*id).any(|kept| kept.note.has_all_groups) {
                continue;
            }
            let why = if facts.reporting.contains(id) {
                "it does not keep all of them, the latest were in an open transaction, or your login may not see them"
            } else {
                "it does not report. If it is down, start it and repeat this command before you start the consumers"
            };
            gaps.push(format!(
                "The offsets of the groups that broker {id} coordinated are missing: {why}."
            ));
        }
        gaps
    }

    fn describe_copies(&self) -> String {
        let size = format_size(self.kept().map(|kept| kept.bytes).sum());
        let time = format_time(self.time_ms());
        format!("{size} of topic {}, which was deleted at {time}", self.topic)
    }

    /// Returns the lines of the list.
    pub(super) fn describe(&self, facts: &Facts) -> Vec<String> {
        let left = format_duration(self.kept().map(|kept| kept.left_ms).min().unwrap_or(0));
        let options = format!(
            "--topic {} --topic-id {}",
            name_or(&self.topic, "TOPIC"),
            name_or(&self.id, "ID")
        );
        let groups = format_count(self.groups().len(), "group");
        let effect = match self.plan_restore(facts, false) {
            Ok(plan) if plan.steps.is_empty() => {
                "the topic is back already, and its groups get their missing offsets".to_owned()
            }
            Ok(_) => {
                format!("it returns with its records, its settings and the offsets of {groups}")
            }
            Err(obstacle) => format!("not possible: {obstacle}"),
        };
        vec![
            format!("The brokers keep {}, for up to {left}.", self.describe_copies()),
            format!("  With --restore {options}: {effect}."),
            format!("  With --remove-copies {options}, these copies are deleted."),
        ]
    }

    pub(super) fn plan_removal(&self, facts: &Facts) -> Result<Plan, Obstacle> {
        if self.is_returning(facts) {
            return Err(Obstacle::Held);
        }
        let mut plan = self.forget();
        plan.remarks.push(format!(
            "This removes the {}. Nothing can restore them afterwards.",
            self.describe_copies()
        ));
        Ok(plan)
    }

    fn forget(&self) -> Plan {
        let mut plan = Plan::default();
        for (broker, kept) in &self.reports {
            let order = Order::RemoveDeleted { topic: self.topic.clone(), id: kept.id.clone() };
            plan.push(Phase::Remove, *broker, order);
        }
        plan
    }

    /// Plans to remove the notes after `restore`, unless a log with records is left.
    pub(super) fn plan_cleanup(&self, restore: &Plan) -> Plan {
        let logs = self.kept().flat_map(|kept| kept.logs.values()).filter(|log| log.end > 0);
        let reopened =
            restore.steps.iter().filter(|step| matches!(step.order, Order::ReopenLog { .. }));
        if logs.count() > reopened.count() { Plan::default() } else { self.forget() }
    }

    /// Plans the steps that are still missing. With `is_partial`, a partition may return without some of its records.
    pub(super) fn plan_restore(&self, facts: &Facts, is_partial: bool) -> Result<Plan, Obstacle> {
        match self.name_state() {
            NameState::Taken => return Err(Obstacle::NameTaken),
            NameState::BeingDeleted => return Err(Obstacle::BeingDeleted),
            NameState::Free | NameState::Returned => {}
        }
        let successor = self.id.parse().map(|id| successor_id(id).to_string()).unwrap_or_default();
        if facts.deletions_of(&self.topic).iter().any(|one| one.id == successor) {
            return Err(Obstacle::DeletedAgain(successor));
        }
        let (broker, layout) = self.layout().ok_or(Obstacle::NoKeptLog)?;

        let mut plan = Plan::default();
        if self.name_state() == NameState::Free {
            // Apache's controller does not read the states of a new topic.
            if !facts.reporting.contains(&facts.controller) {
                return Err(Obstacle::OtherController);
            }
            let order = Order::Recreate { topic: self.topic.clone(), id: self.id.clone() };
            plan.push(Phase::Hold, *broker, order);
        }

        for (index, former) in &layout.note.partitions {
            let name = PartitionName { topic: self.topic.clone(), index: *index };
            // Only a replica reports whether a partition is held.
            let has_replica = former.replicas.iter().any(|id| facts.reporting.contains(id));
            let present = facts.partitions.get(&name);
            let is_back = present
                .is_some_and(|one| one.leader >= 0 || (has_replica && !one.election.is_held));
            if !is_back || self.name_state() == NameState::Free {
                plan.append(self.plan_partition(facts, name, former, is_partial)?);
            }
        }
        Ok(plan)
    }

    fn find_source(
        &self,
        facts: &Facts,
        name: &PartitionName,
        broker: i32,
    ) -> Result<Option<Source>, Obstacle> {
        if let Some(extent) = self.kept_on(broker).find_map(|kept| kept.logs.get(&name.index)) {
            return Ok(Some(Source { broker, extent: *extent, is_open: false }));
        }

        match facts.partitions.get(name).and_then(|one| one.state_of(broker)) {
            Some(ReplicaState::Reported(ReplicaLog::Recovering)) => {
                Err(Obstacle::Recovering(broker))
            }
            Some(ReplicaState::Reported(ReplicaLog::Present(extent))) if extent.end > 0 => {
                Ok(Some(Source { broker, extent, is_open: true }))
            }
            _ => Ok(None),
        }
    }

    /// Whether a broker was in the ISR when it retired its log. One that was down may have left the ISR later than the others saw.
    fn was_in_sync(&self, broker: i32, index: i32) -> bool {
        let mut states = self.kept_on(broker).filter_map(|kept| kept.note.partitions.get(&index));
        states.any(|state| state.isr.contains(&broker))
    }

    fn plan_partition(
        &self,
        facts: &Facts,
        name: PartitionName,
        former: &FormerPartition,
        is_partial: bool,
    ) -> Result<Plan, Obstacle> {
        let mut sources = Vec::new();
        for broker in &former.replicas {
            sources.extend(self.find_source(facts, &name, *broker)?);
        }

        // Apache's controller leaves any one member in the ISR. A longer log of the same epoch has all of that member's records.
        let members = sources.iter().filter(|one| self.was_in_sync(one.broker, name.index));
        let is_in_sync = |one: &Source| {
            let extends = |other: Extent| {
                other.epoch >= 0 && one.extent.epoch == other.epoch && one.extent.end > other.end
            };
            members.clone().any(|member| member.broker == one.broker || extends(member.extent))
        };

        // Among equals, the first replica leads.
        let rank = ranking(sources.iter().map(|one| one.extent));
        let best = sources
            .iter()
            .min_by_key(|one| Reverse((is_in_sync(one), rank(one.extent), one.extent.start)));
        let is_complete = best.is_some_and(is_in_sync);
        if !is_complete && !is_partial {
            return Err(Obstacle::Incomplete(name.clone()));
        }
        let running = former.replicas.iter().copied().find(|id| facts.reporting.contains(id));
        let leader = best.map(|one| one.broker).or(running).ok_or(Obstacle::NoReplica)?;
        let extent = best.map_or(Extent::EMPTY, |one| one.extent);

        // An empty copy stays, so that a repeated command still finds it. So does one that is ahead of its leader.
        let mut plan = Plan::default();
        for one in &sources {
            if !one.is_open && one.extent.end > 0 && rank(one.extent) <= rank(extent) {
                let order = Order::ReopenLog { name: name.clone(), id: self.id.clone() };
                plan.push(Phase::Followers, one.broker, order);
            }
        }

        let end =
            Order::EndTransactions { name: name.clone(), id: self.id.clone(), outcomes: None };
        plan.push(Phase::Leaders, leader, end);
        let latest_epoch = sources.iter().map(|one| one.extent.epoch).max().unwrap_or(-1);
        let elect = Order::Elect {
            name: name.clone(),
            leader_epoch: 0,
            leader,
            latest_epoch,
            is_in_sync: false,
        };
        plan.push(Phase::Leaders, leader, elect);

        let loss = if is_complete { "" } else { " This gives up all further records." };
        plan.effects.push((
            name.clone(),
            format!("broker {leader} leads with {}.{loss}", describe_extent(extent)),
        ));
        Ok(plan)
    }
}
