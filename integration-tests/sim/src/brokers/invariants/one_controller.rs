//! OneController: a broker that has obeyed a controller obeys none of an earlier epoch (KAFKA-3083).

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Obeys { broker, controller_epoch, obeyed_before, .. } = seen else {
        return Verdict::Silent;
    };
    match obeyed_before <= controller_epoch {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} obeys the controller of epoch {controller_epoch} after that of {obeyed_before}",
            broker + 1
        )),
    }
}
