//! The ensemble and the faults of a run.

use std::time::Duration;

use harness::rng::Rng;
use harness::zk::Kind;

use crate::histories::clients::Habit;

/// The timing of `conf/cluster`.
const CLUSTER_TIMING: [&str; 3] = ["tickTime=500", "initLimit=80", "syncLimit=20"];
/// The timing of Apache's `zoo_sample.cfg`. A key alone restores its default.
const SAMPLE_TIMING: [&str; 4] =
    ["tickTime=2000", "initLimit=10", "syncLimit=5", "minSessionTimeout"];
pub(crate) const APACHE_VERSION: &str = "3.9.5";
const ROUNDS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// The victims lose the other servers and keep their clients.
    Isolate,
    /// Packets from the victims to the other servers are lost.
    Mute,
    /// Packets from the other servers to the victims are lost.
    Deafen,
    /// The victims lose the leader only. A leader loses one follower.
    CutLink,
    PullCable,
    /// A percentage of the packets between the victims and all servers is lost.
    Lose(u8),
    Pause,
    Kill,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Victims {
    Leader,
    Follower,
    /// a follower, if there is no observer
    Observer,
    /// the largest minority with the leader, and the observer
    LeaderSide,
    /// the largest minority without the leader, and the observer
    FollowerSide,
    All,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) trouble: Trouble,
    pub(crate) victims: Victims,
    /// `None` lasts until the other servers have given away the locks of the victims' clients.
    pub(crate) duration: Option<Duration>,
}

/// Faults that the same sessions and keys go through, one after the other.
#[derive(Debug, Clone)]
pub(crate) struct Round {
    /// of the readers and the holders
    pub(crate) habit: Habit,
    pub(crate) faults: Vec<Fault>,
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) voters: usize,
    /// of the voters, then of the observer
    pub(crate) kinds: Vec<Kind>,
    pub(crate) timing: &'static [&'static str],
    pub(crate) rounds: Vec<Round>,
}

impl Plan {
    /// Three voters and an observer, with the faults that need a lease.
    pub(crate) fn short() -> Self {
        let round = |habit, trouble, victims, duration| Round {
            habit,
            faults: vec![Fault { trouble, victims, duration }],
        };
        let brief = Some(Duration::from_secs(3));
        Self {
            voters: 3,
            kinds: vec![Kind::Ours; 4],
            timing: &CLUSTER_TIMING,
            rounds: vec![
                round(Habit::Stays, Trouble::Isolate, Victims::LeaderSide, None),
                round(Habit::Stays, Trouble::Pause, Victims::Leader, None),
                round(Habit::Stays, Trouble::Deafen, Victims::Follower, None),
                round(Habit::Roams, Trouble::Kill, Victims::Leader, brief),
            ],
        }
    }

    pub(crate) fn random(rng: &mut Rng) -> Self {
        let voters = *rng.pick(&[3, 5]);
        let mut kinds = vec![Kind::Ours; voters + usize::from(rng.chance(40))];
        if rng.chance(50) {
            // At least one voter stays ours.
            for _ in 0..=rng.below(voters - 1) {
                let member = rng.below(kinds.len());
                kinds[member] = Kind::Java(APACHE_VERSION);
            }
        }
        // The first round replaces the leader, so that every run has a takeover.
        let mut rounds = vec![Round {
            habit: Habit::Stays,
            faults: vec![lasting_fault(rng, &[Victims::Leader, Victims::LeaderSide])],
        }];
        rounds.extend((1..ROUNDS).map(|_| random_round(rng)));
        Self {
            voters,
            kinds,
            timing: rng.pick::<&[&str]>(&[&CLUSTER_TIMING, &SAMPLE_TIMING]),
            rounds,
        }
    }
}

const MINORITIES: [Victims; 7] = [
    Victims::Leader,
    Victims::Leader,
    Victims::LeaderSide,
    Victims::LeaderSide,
    Victims::Follower,
    Victims::FollowerSide,
    Victims::Observer,
];
/// Troubles after which the victims cannot keep a session alive.
const SEPARATIONS: [Trouble; 8] = [
    Trouble::Isolate,
    Trouble::Isolate,
    Trouble::Mute,
    Trouble::Deafen,
    Trouble::PullCable,
    Trouble::Pause,
    Trouble::Pause,
    Trouble::Kill,
];

fn random_round(rng: &mut Rng) -> Round {
    let habit = *rng.pick(&[Habit::Stays, Habit::Stays, Habit::FailsOver, Habit::Roams]);
    let faults = (0..=rng.below(2)).map(|_| {
        // A holder that moves keeps its lock, so there is no takeover to wait for.
        if habit == Habit::Stays && rng.chance(60) {
            lasting_fault(rng, &MINORITIES)
        } else {
            timed_fault(rng)
        }
    });
    let faults = faults.collect();
    Round { habit, faults }
}

fn lasting_fault(rng: &mut Rng, victims: &[Victims]) -> Fault {
    Fault { trouble: *rng.pick(&SEPARATIONS), victims: *rng.pick(victims), duration: None }
}

fn timed_fault(rng: &mut Rng) -> Fault {
    let minority = *rng.pick(&MINORITIES);
    let loss = Trouble::Lose(*rng.pick(&[10, 30, 50]));
    let (trouble, victims) = match rng.below(10) {
        0 => (loss, Victims::All),
        1 => (loss, minority),
        2 => (Trouble::CutLink, minority),
        3 => (*rng.pick(&[Trouble::Kill, Trouble::Pause]), Victims::All),
        _ => (*rng.pick(&SEPARATIONS), minority),
    };
    // Half of them end near the time of the early detection, the others up to beyond syncLimit.
    let max_ms = *rng.pick(&[4000, 13_000]);
    Fault {
        trouble,
        victims,
        duration: Some(Duration::from_millis(300 + rng.below(max_ms) as u64)),
    }
}
