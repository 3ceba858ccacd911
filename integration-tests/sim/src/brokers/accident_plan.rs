//! Plans with accidents: disks, ZooKeeper, clocks or settings are not what the brokers have left.
//!
//! - A disk is absent for one or two starts, is empty, loses a folder, is an older image, or is swapped with another machine's.
//! - ZooKeeper is an older copy, or is empty. The brokers are stopped for that, or keep running.
//! - A clock is a year ahead or behind. The settings of a topic cannot be read. A broker gets a replica while it is away.
//! - An accident begins with a clean stop, a kill, or a power cut of one machine or of all. That cut also takes unsynced records.
//! - An operator mounts the disk, sets `lost.partitions.start.empty`, removes `meta.properties`, or asks for an unclean election.
//!   In some runs the remedy is wrong. The run ends when every replica is in sync again, and fails if that takes 70 s.

use harness::rng::Rng;

use super::faults::{Kind, Planned};
use super::plan::{MIN_SESSION_MS, MS, Plan, SECOND};
use super::scenarios::aimed;

/// Time after the faults in which the accidents end, the operator applies the remedies, and the cluster recovers.
const RECOVERS_WITHIN: u64 = 70 * SECOND;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccidentKind {
    /// machines lose what they have not synced, whether or not the replicas are in sync
    PowerLoss,
    /// a broker starts on the empty mount point of its disk, which is mounted later
    AbsentForOneStart,
    AbsentForTwoStarts,
    /// a machine gets a new card
    EmptyDisk,
    /// the same if each partition has another replica in sync, and the machine is away until then
    DeadCard,
    /// the folder of one partition is removed
    LostFolder,
    /// a machine gets an image of its disk that was taken at a clean stop
    OlderDiskOfStop,
    /// a machine gets an image of its disk that was taken while its broker ran
    OlderDiskOfRun,
    /// two machines get each other's disks, until the operator swaps them back
    SwappedDisks,
    OlderZooKeeper,
    /// the operator leaves the brokers alone until ZooKeeper's data is found
    EmptyZooKeeper,
    /// the operator removes `meta.properties`, and ZooKeeper's data is found later
    NewCluster,
    /// the clock of one machine or of all is a year ahead for a while
    ClockAhead,
    ClockBehind,
    /// the znode with the topic's settings is damaged or removed for a while
    UnreadableSettings,
    /// a broker gets a new topic or a further replica while it is away
    ReplicaWhileAway,
}

impl AccidentKind {
    /// The kinds that random plans draw from. A further one would change the plan of each recorded seed.
    pub const ALL: &'static [Self] = &[
        Self::PowerLoss,
        Self::AbsentForOneStart,
        Self::AbsentForTwoStarts,
        Self::EmptyDisk,
        Self::LostFolder,
        Self::OlderDiskOfStop,
        Self::OlderDiskOfRun,
        Self::SwappedDisks,
        Self::OlderZooKeeper,
        Self::EmptyZooKeeper,
        Self::NewCluster,
        Self::ClockAhead,
        Self::ClockBehind,
        Self::UnreadableSettings,
        Self::ReplicaWhileAway,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::PowerLoss => "accident: power cut with unsynced records",
            Self::AbsentForOneStart => "accident: disk absent for one start",
            Self::AbsentForTwoStarts => "accident: disk absent for two starts",
            Self::EmptyDisk => "accident: empty disk",
            Self::DeadCard => "accident: dead card",
            Self::LostFolder => "accident: folder lost",
            Self::OlderDiskOfStop => "accident: older disk, copied at a stop",
            Self::OlderDiskOfRun => "accident: older disk, copied while running",
            Self::SwappedDisks => "accident: disks swapped",
            Self::OlderZooKeeper => "accident: older ZooKeeper",
            Self::EmptyZooKeeper => "accident: empty ZooKeeper",
            Self::NewCluster => "accident: empty ZooKeeper, and meta.properties removed",
            Self::ClockAhead => "accident: clock ahead",
            Self::ClockBehind => "accident: clock behind",
            Self::UnreadableSettings => "accident: unreadable settings",
            Self::ReplicaWhileAway => "accident: replica created while its broker is away",
        }
    }

    pub(super) fn is_of_zookeeper(self) -> bool {
        matches!(self, Self::OlderZooKeeper | Self::EmptyZooKeeper | Self::NewCluster)
    }

    fn needs_outage(self) -> bool {
        let is_harmless =
            matches!(self, Self::ClockAhead | Self::ClockBehind | Self::UnreadableSettings);
        !is_harmless && !self.is_of_zookeeper()
    }
}

/// The way in which a broker goes down for an accident. An accident of ZooKeeper takes all brokers down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// the brokers keep running
    Nothing,
    Stop,
    Kill,
    PowerCut,
    /// a power cut of all machines
    Blackout,
}

#[derive(Debug, Clone, Copy)]
pub struct Accident {
    pub kind: AccidentKind,
    pub at: u64,
    pub node: usize,
    pub outage: Outage,
    /// from the outage to the next start
    pub down_for: u64,
    /// from that start to the repair, where there is one
    pub lasts: u64,
    /// the time of the older copy of a disk or of ZooKeeper
    pub copied_at: u64,
    /// the source of all other choices
    pub pick: u64,
}

impl Accident {
    pub(super) fn new(kind: AccidentKind, at: u64, node: usize, outage: Outage) -> Self {
        let (down_for, lasts, copied_at) = (1500 * MS, 9 * SECOND, 4 * SECOND);
        Self { kind, at, node, outage, down_for, lasts, copied_at, pick: 0 }
    }

    pub(super) fn has_bit(&self, bit: u32) -> bool {
        self.pick >> bit & 1 == 1
    }
}

/// The operator's reaction to a partition that has no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Habit {
    /// sets `lost.partitions.start.empty` only if the log is lost for good
    Careful,
    /// sets that key also if the disk is only absent
    StartsEmpty,
    /// asks for an unclean election
    ElectsUncleanly,
}

impl Plan {
    /// Few partitions and slow clients, and no faults yet. Accidents need much simulated time, and few records.
    pub fn small(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x53A11);
        let mut plan = Self {
            partitions: *rng.pick(&[1, 1, 1, 2]),
            replicas: *rng.pick(&[3, 3, 3, 3, 3, 3, 3, 3, 2, 2, 1]),
            max_lag_ms: *rng.pick(&[1500, 3000]),
            session_ms: Some(*rng.pick(&[MIN_SESSION_MS, 6000])),
            retention_ms: *rng.pick(&[None, Some(3_600_000), Some(3_600_000), Some(8000)]),
            recovery_timeout_ms: *rng.pick(&[300_000, 300_000, 8000]),
            producers: *rng.pick(&[1, 2, 2, 3]),
            pause: 400 * MS,
            members: *rng.pick(&[0, 0, 0, 0, 1]),
            transactional: 0,
            heal_at: 0,
            ..Self::calm(seed)
        };
        plan.limits.segment_bytes = *rng.pick(&[1024, 4096, 1 << 20]);
        plan.limits.min_insync_replicas = *rng.pick(&[1, 1, 2]);
        plan
    }

    /// One accident or two, among a few ordinary faults.
    pub fn with_accidents(seed: u64) -> Self {
        let mut plan = Self::small(seed).with_random_syncs();
        let mut rng = Rng::new(seed ^ 0xACC1DE);
        let (careful, empty) = (Habit::Careful, Habit::StartsEmpty);
        plan.habit = *rng.pick(&[careful, careful, careful, empty, Habit::ElectsUncleanly]);
        let at = 9 * SECOND + rng.next_u64() % (7 * SECOND);
        plan.add_random_accident(at, &mut rng);
        if rng.chance(45) {
            let later = if rng.chance(35) { 0 } else { rng.next_u64() % (10 * SECOND) };
            plan.add_random_accident(at + later, &mut rng);
        }
        for _ in 0..*rng.pick(&[0, 0, 1, 2, 4]) {
            let at = 4 * SECOND + rng.next_u64() % (plan.heal_at - 4 * SECOND);
            // the checks of a full disk expect that it is the only fault
            match *rng.pick(Kind::ALL) {
                Kind::FillDisk => {}
                kind => plan.add(at, kind, &mut rng),
            }
        }
        plan
    }

    pub(super) fn has_accidents(&self) -> bool {
        !self.accidents.is_empty()
    }

    pub(super) fn add_accident(&mut self, accident: Accident) {
        let over = accident.at + accident.down_for + accident.lasts;
        self.heal_at = self.heal_at.max(over);
        self.end_at = self.heal_at + RECOVERS_WITHIN;
        self.accidents.push(accident);
    }

    /// Kills the other brokers before an accident, so that its broker is alone in sync. They return `back` after it.
    pub(super) fn leave_alone(&mut self, accident: &Accident, back: u64, rng: &mut Rng) {
        // A new controller needs a moment before it notices the second death.
        for (other, before) in [(1, 5 * SECOND), (2, 3 * SECOND)] {
            let at = accident.at - before + rng.next_u64() % (500 * MS);
            let fault = aimed(Kind::Kill, accident.node as u64 + other, before + back, rng);
            self.faults.push(Planned { at, fault });
        }
    }

    fn add_random_accident(&mut self, at: u64, rng: &mut Rng) {
        let has_zookeeper = self.accidents.iter().any(|one| one.kind.is_of_zookeeper());
        let kind = match *rng.pick(AccidentKind::ALL) {
            kind if kind.is_of_zookeeper() && has_zookeeper => AccidentKind::PowerLoss,
            kind => kind,
        };
        let outages = [Outage::Stop, Outage::Kill, Outage::PowerCut, Outage::Blackout];
        let outage = match kind {
            AccidentKind::PowerLoss => *rng.pick(&outages[2..]),
            _ if !kind.needs_outage() && rng.chance(35) => Outage::Nothing,
            _ => *rng.pick(&outages),
        };
        let node = rng.below(self.replicas);
        let accident = Accident {
            down_for: *rng.pick(&[100 * MS, 1500 * MS, 1500 * MS, 7 * SECOND]),
            lasts: 2 * SECOND + rng.next_u64() % (10 * SECOND),
            copied_at: 4 * SECOND + rng.next_u64() % (at - 6 * SECOND),
            pick: rng.next_u64(),
            ..Accident::new(kind, at, node, outage)
        };
        if rng.chance(35) {
            let back = rng.next_u64() % (8 * SECOND);
            self.leave_alone(&accident, back, rng);
        }
        if kind == AccidentKind::OlderZooKeeper {
            // the copy differs from the present only if leaders have changed
            let at = accident.copied_at + rng.next_u64() % (at - accident.copied_at);
            self.add(at, *rng.pick(&[Kind::Kill, Kind::Stop]), rng);
        }
        if matches!(kind, AccidentKind::ClockAhead | AccidentKind::ClockBehind) {
            self.retention_ms.get_or_insert(3_600_000);
        }
        self.add_accident(accident);
    }
}
