//! A broker's scrubs and repairs, one step at a time, so that faults can happen between any two. Mirrors `service/recovery/repair/mod.rs`.

use std::collections::BTreeMap;

use broker_cluster::replication::repair_source::read_answer;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::log::{
    Inspection, Isolation, PeerAnswer, PeerRecords, Repair, RepairOutcome, Room, inspection_from,
    next_inspection,
};
use broker_storage::shard::ReadItem;
use harness::rng::Rng;

use super::plan::{MS, Plan, SECOND};
use super::replication::data_of;
use super::rot::batches_before_damage;
use super::world::{Event, World, id_of, node_of};

/// The name of the rule that a log is compared or copied only for a reason, as a failure has it.
pub const RULE: &str = "WholeLogIsNotCopied";

/// The time between two steps of a broker.
const STEP_INTERVAL: u64 = 40 * MS;

/// While faults last, a broker scrubs one segment in this many steps. So readers find much of the damage first.
const STEPS_PER_SCRUB: u64 = 25;

/// After the faults, a broker ends its pass and makes two whole ones. Further passes would take most of a run's time.
const PASSES_AFTER_FAULTS: u32 = 3;

/// The answers are small, and a copy fetches a whole log.
const FETCHES_PER_STEP: usize = 16;

#[derive(Default)]
pub(super) struct Healer {
    steps: u64,
    /// The end of the pause that a quota of the repair's source has imposed.
    throttled_until: u64,
    repair: Option<(TopicPartition, Box<Repair>)>,
    /// For each damaged partition, the offset at which its next repair begins.
    offsets: BTreeMap<TopicPartition, i64>,
    /// For each partition, the offset at which its scrub continues.
    scrubbed: BTreeMap<TopicPartition, i64>,
    /// For each partition, the number of passes that have ended after the faults.
    passes: BTreeMap<TopicPartition, u32>,
    /// For each partition, the base offset of the segment that was active after the first of those passes.
    last_active: BTreeMap<TopicPartition, i64>,
}

impl Healer {
    pub(super) fn is_repairing(&self) -> bool {
        self.repair.is_some()
    }
}

impl Plan {
    /// Returns the bytes that each disk has for a repair while the faults last. A nearly full one has room for one segment or two.
    fn spare_bytes(&self) -> u64 {
        *Rng::new(self.seed ^ 0x92F).pick(&[u64::MAX, u64::MAX, 2500, 5000])
    }

    /// Returns whether a default quota for consumers slows the repairs, as Apache's brokers would apply it.
    fn throttles_repairs(&self) -> bool {
        Rng::new(self.seed ^ 0x907A).chance(25)
    }
}

impl World {
    pub(super) fn plan_repair_step(&mut self, node: usize, life: u64) {
        if self.plan.needs_repairs() {
            let interval = if self.is_healing { STEP_INTERVAL / 4 } else { STEP_INTERVAL };
            self.schedule(self.now + interval, Event::RepairStep { node, life });
        }
    }

    pub(super) fn run_repair_step(&mut self, node: usize, life: u64) {
        self.plan_repair_step(node, life);
        let is_healing = self.is_healing;
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        if now < process.healer.throttled_until {
            return;
        }
        process.healer.steps += 1;
        let steps = process.healer.steps;

        if let Some((partition, repair)) = process.healer.repair.take() {
            return self.continue_repair(node, partition, repair);
        }

        let damaged = process.shard.damage().take_partitions();
        if !damaged.is_empty() {
            let (partition, _) = damaged[steps as usize % damaged.len()].clone();
            self.begin_repair(node, partition);
        }
        if steps % if is_healing { 2 } else { STEPS_PER_SCRUB } == 0 {
            self.scrub_next(node);
        }
    }

    /// Inspects one segment of each partition that was damaged anywhere.
    fn scrub_next(&mut self, node: usize) {
        let is_healing = self.is_healing;
        for partition in self.rotten.keys().cloned().collect::<Vec<_>>() {
            let Some(process) = self.at(node) else { return };
            let passes = process.healer.passes.entry(partition.clone()).or_default();
            if *passes == PASSES_AFTER_FAULTS {
                self.scrub_last_active(node, &partition);
                continue;
            }

            let offset = process.healer.scrubbed.remove(&partition).unwrap_or(0);
            let log = process.shard.log_mut(&partition);
            if let Some(inspection) = log.and_then(|log| inspection_from(log, offset)) {
                process.healer.scrubbed.insert(partition.clone(), inspection.base_offset() + 1);
                self.inspect_segment(node, &partition, inspection);
            } else {
                *passes += u32::from(is_healing);
                if *passes == 1 {
                    process.healer.last_active.insert(partition.clone(), offset - 1);
                }
                let _ = process.shard.run_on(&partition, |hosted| {
                    hosted.log.on_scrubbed();
                    Ok(())
                });
            }
        }
    }

    /// Inspects that segment once it is closed, as a real broker's next pass would. A pass does not judge growing indexes.
    fn scrub_last_active(&mut self, node: usize, partition: &TopicPartition) {
        let Some(process) = self.at(node) else { return };
        let Some(&base_offset) = process.healer.last_active.get(partition) else { return };
        let Some(log) = process.shard.log_mut(partition) else { return };
        if inspection_from(log, base_offset + 1).is_none() {
            return;
        }

        process.healer.last_active.remove(partition);
        if let Some(inspection) = inspection_from(log, base_offset) {
            self.inspect_segment(node, partition, inspection);
        }
    }

    fn inspect_segment(&mut self, node: usize, partition: &TopicPartition, inspection: Inspection) {
        let findings = match inspection.run(&mut |_bytes| true) {
            Ok(findings) => findings,
            Err(error) => return self.fail("LogsLoad", format!("broker {}: {error}", node + 1)),
        };
        let Some(process) = self.at(node) else { return };
        let _ = process.shard.run_on(partition, move |hosted| {
            hosted.apply_findings(findings);
            Ok(())
        });
    }

    fn begin_repair(&mut self, node: usize, partition: TopicPartition) {
        let now_ms = self.clock_ms(node);
        let peers: Vec<BrokerId> =
            (0..self.nodes.len()).filter(|peer| *peer != node).map(id_of).collect();
        let Some(process) = self.at(node) else { return };
        if let Some(inspection) =
            process.shard.log_mut(&partition).and_then(|log| next_inspection(log))
        {
            return self.inspect_segment(node, &partition, inspection);
        }

        self.find_successors(node, &partition, &peers);
        let room =
            Room::Simulated(if self.is_healing { u64::MAX } else { self.plan.spare_bytes() });
        let Some(process) = self.at(node) else { return };
        let offset = process.healer.offsets.remove(&partition).unwrap_or(0);
        let planned = process.shard.run_on(&partition, move |hosted| {
            hosted.settle_damage();
            hosted.plan_repair(offset, &peers, room, now_ms)
        });
        let Ok(Some(repair)) = planned else { return };
        let is_copy = repair.is_copy();
        process.healer.repair = Some((partition.clone(), Box::new(repair)));
        if is_copy {
            self.judge_copy(node, &partition);
        }
    }

    /// Requires that a log is compared only if a disk has damage, or is older than its broker has reported.
    fn judge_copy(&mut self, node: usize, partition: &TopicPartition) {
        self.coverage.check(RULE);
        let has_damage = self.rotten.contains_key(partition) || !self.plan.wrong_hints.is_empty();
        let has_older_disk = self.plan.has_accidents() || self.torn.contains(partition);
        if !has_damage && !has_older_disk {
            self.fail(
                RULE,
                format!("broker {} compares {partition} with another replica", node + 1),
            );
        }
    }

    fn continue_repair(&mut self, node: usize, partition: TopicPartition, mut repair: Box<Repair>) {
        if repair.question().is_none() {
            return self.finish_repair(node, partition, *repair);
        }

        for _ in 0..FETCHES_PER_STEP {
            let Some((peer, wanted)) = repair.question() else { break };
            let answer = self.ask_for_records(node, node_of(peer), &partition, wanted.start);
            repair.on_answer(answer);
        }

        let mut throttled_until = 0;
        if self.plan.throttles_repairs() && !self.is_healing {
            self.coverage.happened("repair throttled");
            throttled_until = self.now + self.rng.next_u64() % SECOND;
        }

        let Some(process) = self.at(node) else { return };
        process.healer.throttled_until = throttled_until;
        process.healer.repair = Some((partition, repair));
    }

    /// Lets a leader that cannot serve offer its partition to the replicas that can.
    fn find_successors(&mut self, node: usize, partition: &TopicPartition, peers: &[BrokerId]) {
        let Some(process) = self.at(node) else { return };
        let offsets = process.shard.run_on(partition, |hosted| Ok(hosted.offsets_to_hand_over()));
        for offset in offsets.unwrap_or_default() {
            let mut intact = peers.to_vec();
            intact.retain(|peer| {
                self.ask_for_records(node, node_of(*peer), partition, offset).can_serve()
            });
            if intact.is_empty() {
                continue;
            }

            let Some(process) = self.at(node) else { return };
            let _ = process.shard.run_on(partition, move |hosted| {
                hosted.ask_handover(intact);
                Ok(())
            });
            return;
        }
    }

    fn finish_repair(&mut self, node: usize, partition: TopicPartition, repair: Repair) {
        let now_ms = self.clock_ms(node);
        let repaired = repair.finish();
        let Some(process) = self.at(node) else { return };
        let outcome =
            process.shard.run_on(&partition, move |hosted| hosted.finish_repair(repaired, now_ms));
        if let Ok(RepairOutcome::Stalled { next_offset }) = outcome {
            process.healer.offsets.insert(partition.clone(), next_offset);
        }

        self.log(|| format!("broker {}: repair of {partition}: {outcome:?}", node + 1));
        match outcome {
            Ok(RepairOutcome::Healed) => self.coverage.happened("replica repaired"),
            Ok(RepairOutcome::Stalled { .. }) => self.coverage.happened("repair waited"),
            _ => {}
        }
    }

    fn ask_for_records(
        &mut self,
        node: usize,
        peer: usize,
        partition: &TopicPartition,
        offset: i64,
    ) -> PeerAnswer {
        let now = self.now;
        let is_cut = self.cuts.is_cut(node, peer, now) || self.cuts.is_cut(peer, node, now);
        if is_cut || now < self.nodes[peer].paused_until {
            return PeerAnswer::Unavailable;
        }

        let item = ReadItem {
            partition: partition.clone(),
            offset,
            max_bytes: 1024,
            isolation: Isolation::Repair,
            leader_epoch: None,
            last_fetched_epoch: None,
            follower: None,
            any_replica: true,
            near: None,
            min_one_batch: true,
        };
        let Some(result) = self.at(peer).and_then(|process| process.shard.read(&mut [item]).pop())
        else {
            return PeerAnswer::Unavailable;
        };
        if let Ok(plan) = &result {
            self.judge_served(peer, partition, offset, plan);
        }

        let answer = read_answer(&data_of(partition.partition, result, 0, true), offset);
        match answer.unwrap_or(PeerAnswer::Lacks { until: i64::MAX }) {
            PeerAnswer::Lacks { .. } if self.plan.asks_epochs => {
                self.answer_as_apache(partition, offset)
            }
            answer => answer,
        }
    }

    /// Apache's broker does not know its damage, and sends the damaged batch.
    fn answer_as_apache(&mut self, partition: &TopicPartition, offset: i64) -> PeerAnswer {
        let rotten = self.rotten.get(partition).map_or(&[][..], Vec::as_slice);
        let Some(batches) = batches_before_damage(rotten, offset) else {
            return PeerAnswer::Lacks { until: offset + 1 };
        };

        let mut bytes = batches.to_vec();
        if let Some(byte) = bytes.get_mut(30) {
            *byte ^= 1;
        }
        self.coverage.happened("repair was sent a damaged batch");
        PeerAnswer::Records(PeerRecords {
            bytes: bytes.into(),
            high_watermark: i64::MAX,
            missed: None,
        })
    }
}
