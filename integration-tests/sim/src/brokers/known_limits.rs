//! Plans that aim at known limits of the broker. Many of their seeds fail, so they are no scenarios.

use harness::rng::Rng;

use super::compaction::DAY;
use super::faults::{Fault, Kind, Planned};
use super::hints::Hint;
use super::plan::{MS, Plan, SECOND};
use super::scenarios::aimed;
use super::world::{Event, World};

impl Plan {
    /// Cuts a leader off until the end. Meanwhile the others compact the start of their epoch away, and lose their files of epochs.
    pub fn with_lost_epoch_start(seed: u64) -> Self {
        let plan = Self { lease_ms: 1000, ..Self::calm(seed) };
        let mut plan = plan.with_compaction().with_wrong_hints(&[Hint::LeaderEpochs], SECOND);
        plan.cleaner_pauses.fill(DAY);

        let at = 4 * SECOND;
        let fault = aimed(Kind::CutOff, seed, plan.heal_at - at, &mut Rng::new(seed));
        plan.faults.push(Planned { at, fault });
        plan
    }

    /// Kills a leader's only follower, cuts the leader off, and lets it return as soon as it is marked as replaced.
    pub fn with_unread_mark(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut plan =
            Self { replicas: 2, lease_ms: 1000, returns_at_mark: true, ..Self::calm(seed) };
        for (at, kind, node) in [(4 * SECOND, Kind::Kill, 1), (8 * SECOND, Kind::CutOff, 0)] {
            plan.faults.push(Planned { at, fault: aimed(kind, node, 10 * SECOND, &mut rng) });
        }
        plan
    }
}

impl World {
    /// Ends all cuts, and pauses the controller for less than its lease.
    pub(super) fn return_before_controller(&mut self) {
        let pause = Fault { kind: Kind::PauseController, pick: 0, lasts: 400 * MS };
        self.schedule(self.now, Event::Fault(pause));
        self.cuts.heal();
        self.schedule(self.now, Event::Unblock);
    }
}
