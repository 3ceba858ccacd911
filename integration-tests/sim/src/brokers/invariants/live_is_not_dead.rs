//! LiveIsNotDead: a process that runs is never taken for dead, however silent it is.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::TakenForDead { broker, lives } = seen else {
        return Verdict::Silent;
    };
    match lives {
        false => Verdict::Holds,
        true => Verdict::Broken(format!("broker {broker} lives and is taken for dead")),
    }
}
