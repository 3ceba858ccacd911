//! Inspects the segments of damaged partitions one at a time, in place of the broker's scrubber.

use std::collections::BTreeMap;

use broker_common::names::TopicPartition;
use broker_storage::log::{Inspection, inspection_from};

use super::plan::{MS, SECOND};
use super::world::{Event, World};

/// While faults last, a broker scrubs one segment in this time. So readers find much of the damage first.
const INTERVAL: u64 = SECOND;
const INTERVAL_AFTER_FAULTS: u64 = 20 * MS;

/// After the faults, a broker ends its pass and makes two whole ones. Further passes would take most of a run's time.
const PASSES_AFTER_FAULTS: u32 = 3;

#[derive(Default)]
pub(super) struct Scrubber {
    /// For each partition, the offset at which its scrub continues.
    scrubbed: BTreeMap<TopicPartition, i64>,
    /// For each partition, the number of passes that have ended after the faults.
    passes: BTreeMap<TopicPartition, u32>,
    /// For each partition, the base offset of the segment that was active after the first of those passes.
    last_active: BTreeMap<TopicPartition, i64>,
}

impl World {
    pub(super) fn plan_scrub(&mut self, node: usize, life: u64) {
        if self.plan.needs_repairs() {
            let interval = if self.is_healing { INTERVAL_AFTER_FAULTS } else { INTERVAL };
            self.schedule(self.now + interval, Event::Scrub { node, life });
        }
    }

    /// Inspects one segment of each partition that was damaged anywhere.
    pub(super) fn scrub_next(&mut self, node: usize) {
        let is_healing = self.is_healing;
        for partition in self.rotten.keys().cloned().collect::<Vec<_>>() {
            let Some(process) = self.at(node) else { return };
            let passes = process.scrubber.passes.entry(partition.clone()).or_default();
            if *passes == PASSES_AFTER_FAULTS {
                self.scrub_last_active(node, &partition);
                continue;
            }

            let offset = process.scrubber.scrubbed.remove(&partition).unwrap_or(0);
            let log = process.shard.log_mut(&partition);
            if let Some(inspection) = log.and_then(|log| inspection_from(log, offset)) {
                process.scrubber.scrubbed.insert(partition.clone(), inspection.base_offset() + 1);
                self.inspect_segment(node, &partition, inspection);
            } else {
                *passes += u32::from(is_healing);
                if *passes == 1 {
                    process.scrubber.last_active.insert(partition.clone(), offset - 1);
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
        let Some(&base_offset) = process.scrubber.last_active.get(partition) else { return };
        let Some(log) = process.shard.log_mut(partition) else { return };
        if inspection_from(log, base_offset + 1).is_none() {
            return;
        }

        process.scrubber.last_active.remove(partition);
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
}
