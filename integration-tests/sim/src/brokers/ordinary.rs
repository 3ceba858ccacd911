//! Days without an accident, on brokers with `zookeeper.connect`. The simulator has no names, threads or deletions of topics,
//! so only the endurance test draws those.

use harness::rng::Rng;

use super::absences::Absence;
use super::faults::{Fault, Kind, Planned};
use super::plan::{MS, Plan, SECOND};

impl Plan {
    /// Draws the clients, and one of the days below. A record that a leader acknowledges as the whole ISR must then never be lost.
    pub fn with_ordinary_day(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x0DA7);
        let mut plan = Self { elects_as_nodes: false, lease_ms: 0, pause: 200 * MS, ..self };
        if rng.chance(30) {
            plan = plan.with_compaction();
        }

        let first = rng.below(plan.brokers);
        let judged_at = if rng.chance(60) {
            plan.start_late(first, &mut rng)
        } else {
            plan.lose_zookeeper(first)
        };
        Self {
            majority_serves_at: Some(judged_at),
            heal_at: judged_at + MS,
            end_at: judged_at + plan.end_at - plan.heal_at,
            ..plan
        }
    }

    /// Stops one broker after the other, and starts the last one 15 s late. Returns the time at which they have to serve.
    fn start_late(&mut self, first: usize, rng: &mut Rng) -> u64 {
        let mut from = 4 * SECOND;
        for turn in 1..=self.brokers {
            let until = if turn == self.brokers { 30 * SECOND } else { 15 * SECOND };
            self.absences.push(Absence {
                node: (first + turn) % self.brokers,
                from,
                until,
                is_clean: true,
            });
            from += rng.next_u64() % (3 * SECOND);
        }
        42 * SECOND
    }

    /// Stops one broker, and later takes ZooKeeper from the others. Returns a time at which their leases have long ended.
    fn lose_zookeeper(&mut self, stopped: usize) -> u64 {
        let judged_at = 28 * SECOND;
        self.absences.push(Absence {
            node: stopped,
            from: 4 * SECOND,
            until: judged_at + MS,
            is_clean: true,
        });
        for node in (0..self.brokers).filter(|node| *node != stopped) {
            let fault = Fault { kind: Kind::LoseSession, pick: node as u64, lasts: 12 * SECOND };
            self.faults.push(Planned { at: 10 * SECOND, fault });
        }
        judged_at
    }
}
