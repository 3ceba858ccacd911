//! Machines that are switched off: one for days, or all in any order. A majority that returns after such a stop has to serve.

use harness::rng::Rng;

use super::compaction::DAY;
use super::faults::{Kind, Planned};
use super::plan::{MS, Plan, SECOND};
use super::scenarios::aimed;
use super::world::{Event, World};

/// The name of the rule, as a failure has it.
pub const RULE: &str = "MajorityServes";

/// The longest time of a clean stop.
const STOPS_WITHIN: u64 = 5 * SECOND;

/// The time in which two brokers have to serve again. It includes their wait for the third.
const SERVES_WITHIN: u64 = 20 * SECOND;

#[derive(Debug, Clone, Copy)]
pub struct Absence {
    pub node: usize,
    pub from: u64,
    pub until: u64,
    /// The broker is stopped, and not killed.
    pub is_clean: bool,
}

impl Plan {
    /// Keeps one machine away for several times `delete.retention.ms`.
    pub fn with_long_absence(mut self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0xAB5E);
        let node = (self.sound_node() + 1 + rng.below(self.brokers - 1)) % self.brokers;
        let from = 4 * SECOND + rng.next_u64() % (8 * SECOND);
        let until = self.heal_at.min(from + 3 * DAY + rng.next_u64() % (9 * DAY));
        self.absences.push(Absence { node, from, until, is_clean: rng.chance(50) });
        self
    }

    /// Stops a second machine just before the absent one returns. That one may then fetch from a former follower.
    pub fn with_stop_before_return(mut self) -> Self {
        let first = self.absences[0];
        let node = (first.node + 1 + (self.seed % 2) as usize) % self.brokers;
        let until = self.heal_at.min(first.until + 2 * SECOND);
        self.absences.push(Absence { node, from: first.until - 500 * MS, until, is_clean: true });
        self
    }

    /// Stops two brokers, and cuts the third off from them and from ZooKeeper. The two return, and serve next to it.
    pub fn with_isolated_last_broker(mut self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x10E1);
        self = match self.seed % 3 {
            0 => Self { commits: false, ..self },
            1 => self.with_transactions(),
            _ => self.with_consumer_group().with_share_group(),
        };

        let last = rng.below(self.brokers);
        for turn in 1..self.brokers {
            let node = (last + turn) % self.brokers;
            let from = 4 * SECOND + rng.next_u64() % (2 * SECOND);
            self.absences.push(Absence { node, from, until: 11 * SECOND, is_clean: true });
        }

        // In some runs the cut meets the return of the others to the ISR.
        let at = 8 * SECOND + rng.next_u64() % (4 * SECOND);
        let fault = aimed(Kind::CutOff, last as u64, 22 * SECOND, &mut rng);
        let heal_at = at + fault.lasts;
        self.faults.push(Planned { at, fault });
        Self { pause: 200 * MS, heal_at, end_at: heal_at + self.end_at - self.heal_at, ..self }
    }

    /// Stops all brokers in a random order, and starts them in another. In most runs, one stays away until the others are judged.
    ///
    /// A commit needs two replicas, and a clean stop loses nothing. So any two brokers have all committed records, and can know that.
    pub fn with_cluster_stop(mut self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x570B);
        let spread = *rng.pick(&[MS, 300 * MS, 3 * SECOND, 3 * SECOND]);
        let all_off_at = 4 * SECOND + spread + STOPS_WITHIN;
        let judged_at = all_off_at + 3 * SECOND + SERVES_WITHIN;
        let missing = rng.below(self.brokers + 1);
        for node in 0..self.brokers {
            let from = 4 * SECOND + rng.next_u64() % spread;
            let returns_at = all_off_at + rng.next_u64() % (3 * SECOND);
            let until = if node == missing { judged_at + MS } else { returns_at };
            self.absences.push(Absence { node, from, until, is_clean: true });
        }

        Self {
            majority_serves_at: Some(judged_at),
            pause: 3 * self.pause,
            heal_at: judged_at + MS,
            end_at: judged_at + self.end_at - self.heal_at,
            ..self
        }
    }
}

impl World {
    pub(super) fn plan_absences(&mut self) {
        self.facts.leaders.keeps_lone_records = !self.plan.elects_as_nodes;
        for absence in self.plan.absences.clone() {
            self.schedule(absence.from, Event::Absence(absence));
        }
        if let Some(at) = self.plan.majority_serves_at {
            self.schedule(at, Event::JudgeMajority);
        }
    }

    pub(super) fn begin_absence(&mut self, Absence { node, until, is_clean, .. }: Absence) {
        self.coverage.happened("machine switched off");
        self.disturbed_at = self.now;
        self.nodes[node].accidents.off_until = until;
        self.schedule(until, Event::Start { node });

        match self.nodes[node].process {
            Some(_) if is_clean => self.begin_stop(node),
            Some(_) => self.kill(node),
            None => {}
        }
    }

    pub(super) fn judge_majority(&mut self) {
        self.coverage.check(RULE);
        let mut states = self.facts.states.iter();
        let offline = states.find(|(_, state)| state.leader < 0 || state.isr.len() < 2);
        if let Some((partition, state)) = offline {
            return self
                .fail(RULE, format!("most brokers are back, and {partition} has {state:?}"));
        }

        let stuck = self.clients.iter().position(|client| client.stuck_since(self.now).is_some());
        if let Some(client) = stuck {
            self.fail(RULE, format!("most brokers are back, and client {client} is not served"));
        }
    }
}
