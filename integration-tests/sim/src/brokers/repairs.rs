//! Runs the broker's own repairs. This file is their simulated host, whose steps take time, so that faults can happen between any two.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::replication::repair_source::read_answer;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_service::service::leadership::Leadership;
use broker_service::service::recovery::repair::host::{Host, Sources};
use broker_service::service::recovery::repair::{LongRepair, RoundError};
use broker_storage::log::{
    Isolation, LogError, PeerAnswer, PeerRecords, Repair, RepairOutcome, Room,
};
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{DamageBoard, Partition, ReadItem, SimView};
use harness::rng::Rng;
use proto_runtime::process::pause::pause;

use super::plan::{Plan, SECOND};
use super::replication::data_of;
use super::rot::batches_before_damage;
use super::session::{Output, Shared};
use super::task::Spawned;
use super::world::{World, node_of};

/// The name of the rule that a log is compared or copied only for a reason, as a failure has it.
pub const RULE: &str = "WholeLogIsNotCopied";

/// The time of each step on the disk.
const DISK_TIME: Duration = Duration::from_millis(3);

/// A quota pauses a repair at one fetch in this many. The answers are small, and a copy fetches a whole log.
const FETCHES_PER_PAUSE: usize = 16;

/// What the world and the repairs of one broker know of each other.
#[derive(Default)]
pub(super) struct Workshop {
    pub(super) is_repairing: Cell<bool>,
    spare_bytes: Cell<u64>,
    /// by which the machine's time of day is wrong
    clock_offset_ms: Cell<i64>,
}

#[derive(Clone)]
pub(super) struct Repairer {
    pub(super) leadership: Arc<Leadership>,
    pub(super) view: SimView,
    pub(super) shared: Shared,
    pub(super) workshop: Rc<Workshop>,
}

impl Host for Repairer {
    type Sources = Shared;
    type Task = Spawned;

    fn id(&self) -> BrokerId {
        BrokerId(self.leadership.id)
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.leadership.metadata.load_full()
    }

    fn damage(&self) -> &DamageBoard {
        self.view.damage()
    }

    fn uptime_ms(&self) -> u64 {
        self.shared.uptime_ms()
    }

    fn wall_ms(&self) -> i64 {
        self.shared.wall_ms() + self.workshop.clock_offset_ms.get()
    }

    fn room(&self) -> Room {
        Room::Simulated(self.workshop.spare_bytes.get())
    }

    fn new_sources(&self) -> Shared {
        self.shared.clone()
    }

    fn start(&self, repair: LongRepair) -> Spawned {
        self.shared.spawn(repair.run(self.clone()))
    }

    async fn on_shard<T: Send + 'static>(
        &self,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, RoundError> {
        let partition = partition.clone();
        Ok(self.shared.on_shard(move |shard| shard.run_on(&partition, work)).await?)
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RoundError> {
        pause(DISK_TIME).await;
        Ok(work())
    }

    fn on_planned(&self, partition: &TopicPartition, repair: &Repair) {
        self.workshop.is_repairing.set(true);
        if repair.is_copy() {
            let partition = partition.clone();
            self.shared
                .out(Output::Call(Box::new(move |world, node| world.judge_copy(node, &partition))));
        }
    }

    fn on_finished(&self, partition: &TopicPartition, outcome: &RepairOutcome) {
        self.workshop.is_repairing.set(false);
        let (partition, outcome) = (partition.clone(), *outcome);
        self.shared.out(Output::Call(Box::new(move |world, node| {
            world.log(|| format!("broker {}: repair of {partition}: {outcome:?}", node + 1));
            match outcome {
                RepairOutcome::Healed => world.coverage.happened("replica repaired"),
                RepairOutcome::Stalled { .. } => world.coverage.happened("repair waited"),
                _ => {}
            }
        })));
    }
}

impl Sources for Shared {
    async fn ask_once(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> Option<PeerAnswer> {
        let (partition, offset) = (partition.clone(), wanted.start);
        self.call(move |world, node| {
            let is_throttled = world.is_repair_throttled();
            (!is_throttled)
                .then(|| world.ask_for_records(node, node_of(broker), &partition, offset))
        })
        .await
    }

    async fn ask_patiently(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> PeerAnswer {
        loop {
            if let Some(answer) = self.ask_once(broker, partition, wanted).await {
                return answer;
            }
            let micros = self.call(|world, _| world.rng.next_u64() % SECOND).await;
            pause(Duration::from_micros(micros)).await;
        }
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
    /// Tells a broker's repairs the room on its disk, and its time of day.
    pub(super) fn update_workshop(&self, node: usize) {
        let Some(process) = &self.nodes[node].process else { return };
        let spare_bytes = if self.is_healing { u64::MAX } else { self.plan.spare_bytes() };
        process.workshop.spare_bytes.set(spare_bytes);
        process.workshop.clock_offset_ms.set(self.nodes[node].accidents.clock_offset_ms);
    }

    fn is_repair_throttled(&mut self) -> bool {
        let has_quota = self.plan.throttles_repairs() && !self.is_healing;
        let is_throttled = has_quota && self.rng.below(FETCHES_PER_PAUSE) == 0;
        if is_throttled {
            self.coverage.happened("repair throttled");
        }
        is_throttled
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
