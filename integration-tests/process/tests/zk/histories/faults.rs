//! Causes a fault in an ensemble, and ends it.

use harness::rng::Rng;
use harness::zk::Ensemble;

use crate::histories::plan::{Plan, Trouble, Victims};

/// Returns the ids of the victims.
pub(crate) fn choose(victims: Victims, plan: &Plan, leader: usize, rng: &mut Rng) -> Vec<usize> {
    let mut followers: Vec<usize> = (1..=plan.voters).filter(|&id| id != leader).collect();
    followers.rotate_left(rng.below(plan.voters - 1));
    let observers: Vec<usize> = (plan.voters + 1..=plan.kinds.len()).collect();
    let minority = plan.voters / 2;
    match victims {
        Victims::Leader => vec![leader],
        Victims::Observer if !observers.is_empty() => observers,
        Victims::Follower | Victims::Observer => vec![followers[0]],
        Victims::LeaderSide => [&[leader], &followers[..minority - 1], &observers].concat(),
        Victims::FollowerSide => [&followers[..minority], &observers].concat(),
        Victims::All => (1..=plan.kinds.len()).collect(),
    }
}

pub(crate) fn cause(ensemble: &mut Ensemble, trouble: Trouble, victims: &[usize], leader: usize) {
    let all: Vec<usize> = ensemble.ids().collect();
    let mut others = all.clone();
    others.retain(|id| !victims.contains(id));
    let lose = |from: &[usize], to: &[usize], percent| {
        let from: Vec<u8> = from.iter().map(|&id| id as u8).collect();
        for &to in to {
            ensemble.net().unwrap().lose(&from, to as u8, percent);
        }
    };
    let separate = |these: &[usize], those: &[usize]| {
        lose(those, these, 100);
        lose(these, those, 100);
    };
    match trouble {
        Trouble::Isolate => separate(victims, &others),
        Trouble::Mute => lose(victims, &others, 100),
        Trouble::Deafen => lose(&others, victims, 100),
        Trouble::CutLink if victims.contains(&leader) => separate(&[leader], &others[..1]),
        Trouble::CutLink => separate(victims, &[leader]),
        Trouble::Lose(percent) => {
            lose(&all, victims, percent);
            lose(victims, &others, percent);
        }
        Trouble::PullCable => victims.iter().for_each(|&id| ensemble.cut(id, true)),
        Trouble::Pause => victims.iter().for_each(|&id| ensemble.pause(id)),
        Trouble::Kill => victims.iter().for_each(|&id| ensemble.kill(id)),
    }
}

pub(crate) fn end(ensemble: &mut Ensemble, trouble: Trouble, victims: &[usize], plan: &Plan) {
    let victims = victims.iter().copied();
    match trouble {
        Trouble::PullCable => victims.for_each(|id| ensemble.cut(id, false)),
        Trouble::Pause => victims.for_each(|id| ensemble.unpause(id)),
        Trouble::Kill => victims.for_each(|id| ensemble.start_again(id, plan.kinds[id - 1])),
        _ => ensemble.net().unwrap().stop_losing(),
    }
}
