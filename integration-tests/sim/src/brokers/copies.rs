//! Reads the records on all disks from their files, and shows the invariants of accidents what is left of the committed ones.
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

use std::collections::BTreeSet;
use std::fs;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::set_aside;
use proto::records::Batches;

use super::accident_facts::{AccidentEvent, Commit, Record};
use super::disk::{Volume, entries};
use super::facts::Seen;
use super::world::{World, id_of};

fn records_in(partition: &TopicPartition, bytes: &[u8]) -> Vec<Record> {
    let all = entries(bytes, 0, i64::MAX).into_iter();
    all.map(|(offset, entry)| (partition.clone(), offset, entry)).collect()
}

impl Volume {
    /// Returns the records in a partition's segments, and the offset at which the first segment begins.
    fn read_segments(&self, partition: &TopicPartition) -> (BTreeSet<Record>, i64) {
        let (mut records, mut bases) = (BTreeSet::new(), Vec::new());
        for file in fs::read_dir(self.folder(partition)).into_iter().flatten().flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            if let Some(base) = name.strip_suffix(".log").and_then(|base| base.parse().ok()) {
                bases.push(base);
                records.extend(records_in(partition, &fs::read(file.path()).unwrap_or_default()));
            }
        }
        (records, bases.into_iter().min().unwrap_or(0))
    }

    /// Returns the records of all logs, and those that the product's own reader finds set aside.
    fn read_all(&self) -> BTreeSet<Record> {
        let mut records = BTreeSet::new();
        for (partition, folder) in set_aside::partition_folders(&self.dir).unwrap_or_default() {
            records.append(&mut self.read_segments(&partition).0);
            for cut in set_aside::list(&folder).unwrap_or_default() {
                let mut reader = cut.batches();
                while let Ok(Some(batch)) = reader.next_batch() {
                    records.extend(records_in(&partition, batch.bytes));
                }
            }
        }
        records
    }
}

impl World {
    /// Returns the records on the disks of these machines, with the disks that are not mounted.
    fn copies_on(&self, nodes: impl Iterator<Item = usize>) -> BTreeSet<Record> {
        let volumes = nodes.flat_map(|index| {
            let node = &self.nodes[index];
            node.accidents.unmounted.iter().chain([&node.volume])
        });
        volumes.flat_map(Volume::read_all).collect()
    }

    /// Notes the batches between two offsets as committed.
    pub(super) fn record_commits(
        &mut self,
        partition: &TopicPartition,
        bytes: &[u8],
        from: i64,
        to: i64,
    ) {
        let retention_ms = self.plan.retention_ms.filter(|_| &*partition.topic == self.plan.topic);
        for batch in Batches::new(bytes).map_while(Result::ok) {
            let expires = |ms| batch.header.max_timestamp + ms as i64;
            let commit =
                Commit { expires_ms: retention_ms.map_or(i64::MAX, expires), is_lost: false };
            for (offset, entry) in entries(batch.bytes, from, to) {
                self.facts.accidents.commits.insert((partition.clone(), offset, entry), commit);
            }
        }
    }

    /// Applies an accident to a machine's disk, and notes the records that it takes. Only those are not the product's loss.
    pub(super) fn lose_copies(
        &mut self,
        node: usize,
        is_unsynced: bool,
        accident: impl FnOnce(&mut Self),
    ) {
        if !self.plan.has_accidents() {
            return accident(self);
        }
        let before = self.copies_on([node].into_iter());
        accident(self);
        let after = self.copies_on([node].into_iter());
        if before.is_subset(&after) {
            return;
        }
        let elsewhere = self.copies_on((0..self.nodes.len()).filter(|other| *other != node));
        let facts = &mut self.facts.accidents;
        for record in before.difference(&after) {
            *facts.torn.entry(record.clone()).or_default() += usize::from(is_unsynced);
            if let Some(commit) = facts.commits.get_mut(record) {
                commit.is_lost = !elsewhere.contains(record);
            }
        }
    }

    /// Notes the logs that a starting broker has had and does not find.
    pub(super) fn note_missing_logs(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let has_records =
            |one: &TopicPartition| self.facts.committed.get(one).is_some_and(|all| !all.is_empty());
        let had = node.accidents.has_had.difference(&node.accidents.given_up);
        let lacks = had.filter(|one| has_records(one) && !node.volume.has_folder(one));
        node.accidents.lacks = lacks.cloned().collect();
        let is_wrong = node.accidents.accepts_loss && node.accidents.unmounted.is_some();
        self.facts.accidents.has_wrong_remedy |= is_wrong;
    }

    /// A broker has compared its disk with ZooKeeper. `accepts_loss`: it was told to let missing logs start empty.
    pub(super) fn judge_survey(&mut self, broker: usize, accepts_loss: bool) {
        let state = &mut self.nodes[broker].accidents;
        if accepts_loss {
            state.accepts_loss = false;
            state.given_up = std::mem::take(&mut state.lacks);
        }
        // Only a broker that has all of its own records can tell a new partition from one that it has forgotten.
        if state.has_changed_disk || self.facts.accidents.is_zookeeper_replaced {
            return;
        }
        for partition in self.facts.states.keys().cloned().collect::<Vec<_>>() {
            let node = &self.nodes[broker];
            let Some(process) = &node.process else { return };
            let is_missing = process.logs.inventory.is_missing(&partition);
            let is_new = !node.accidents.has_had.contains(&partition);
            let partition = &partition;
            self.see(&Seen::Accident(AccidentEvent::Surveys {
                broker,
                partition,
                is_missing,
                is_new,
            }));
        }
    }

    /// Compares the log of a broker that begins to lead with the logs on all other disks.
    pub(super) fn judge_leader(
        &mut self,
        broker: usize,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
    ) {
        let is_missing = self.nodes[broker].accidents.lacks.contains(partition);
        self.see(&Seen::Accident(AccidentEvent::Leads { broker, partition, epoch, is_missing }));

        // A lost ZooKeeper has elected the empty log that the operator had asked for, and the role has arrived only now.
        let is_late = self.facts.accidents.outdated.contains(&broker)
            && !self.facts.states.contains_key(partition);
        if is_late && self.nodes[broker].volume.read_segments(partition).0.is_empty() {
            self.facts.accidents.forked.insert(partition.clone());
        }
        if self.facts.states.get(partition).is_none_or(|now| now.leader != id_of(broker).get()) {
            return;
        }
        let committed = self.facts.committed.get(partition).map_or(&[][..], Vec::as_slice);
        let is_committed =
            |(_, offset, entry): &&Record| committed.get(*offset as usize) == Some(entry);
        let (log, start) = self.nodes[broker].volume.read_segments(partition);
        let last = log.iter().rfind(is_committed);
        let kept = last.map_or(start, |(_, offset, _)| offset + 1);
        if start > committed.len() as i64 {
            // it continues a history that an earlier leader has left, and retention has deleted their common part
            self.facts.accidents.forked.insert(partition.clone());
        }
        let (mut survivors, mut holders) = (BTreeSet::new(), Vec::new());
        let now_ms = self.true_time_ms();
        for (index, node) in self.nodes.iter().enumerate().filter(|_| kept < committed.len() as i64)
        {
            // A broker that has begun a new log from a live leader has given up the one on its absent disk.
            let is_awaited =
                node.accidents.lacks.contains(partition) || !node.volume.has_folder(partition);
            let unmounted = node.accidents.unmounted.iter().filter(|_| is_awaited);
            for volume in unmounted.chain([&node.volume]) {
                let log = volume.read_segments(partition).0;
                let is_due = |record: &&Record| {
                    record.1 >= kept && !self.facts.accidents.has_expired(record, now_ms)
                };
                if let Some(record) = log.iter().filter(is_committed).find(is_due) {
                    survivors.insert(record.clone());
                    holders.push(index);
                }
            }
        }
        if kept < committed.len() as i64 {
            self.log(|| {
                format!(
                    "{partition} keeps {kept} of {} records; {holders:?} have more",
                    committed.len()
                )
            });
            self.coverage.happened(match holders.is_empty() {
                true => "accident took the last copy of committed records",
                false => "leader elected without a copy that has more",
            });
        }
        self.see(&Seen::Accident(AccidentEvent::Elected {
            broker,
            partition,
            kept,
            survivor: survivors.first(),
            holders: &holders,
            replicas: self.replicas_of(partition),
            now: self.now,
        }));
    }

    pub(super) fn judge_copies(&mut self) {
        let (copies, now_ms) = (self.copies_on(0..self.nodes.len()), self.true_time_ms());
        self.see(&Seen::Accident(AccidentEvent::Rests { copies: &copies, now_ms }));
        if !self.facts.accidents.forked.is_empty() {
            self.coverage.happened("broker led by an older ZooKeeper, and could not know");
        }
    }

    pub(super) fn judge_replicas(&mut self) {
        let now_ms = self.true_time_ms();
        for (partition, state) in &self.facts.states.clone() {
            for broker in state.isr.iter().map(|id| *id as usize - 1) {
                let log = &self.nodes[broker].volume.read_segments(partition).0;
                self.see(&Seen::Accident(AccidentEvent::Holds { broker, partition, log, now_ms }));
            }
        }
    }
}
