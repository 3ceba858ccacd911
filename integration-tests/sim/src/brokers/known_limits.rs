//! Plans that aim at known limits of the broker. Many of their seeds fail, so they are no scenarios.

use harness::rng::Rng;

use super::compaction::DAY;
use super::faults::{Kind, Planned};
use super::hints::Hint;
use super::plan::{Plan, SECOND};
use super::scenarios::aimed;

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
}
