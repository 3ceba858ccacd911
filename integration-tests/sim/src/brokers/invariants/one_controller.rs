//! OneController: a broker that has obeyed a controller obeys none of an earlier epoch (KAFKA-3083).

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Obeys { broker, life, controller_epoch, .. } = seen else {
        return Verdict::Silent;
    };
    let last = facts.obeyed.get(&(*broker, *life)).copied().unwrap_or_default();
    match last <= *controller_epoch {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} obeys the controller of epoch {controller_epoch} after that of {last}",
            broker + 1
        )),
    }
}
