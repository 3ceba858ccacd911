//! FormerRunsAreOver: what the controller has sent to a broker's former run means nothing to the next one (KAFKA-7235).

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Obeys { broker, for_epoch, epoch, .. } = seen else {
        return Verdict::Silent;
    };
    match for_epoch >= epoch {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} of epoch {epoch} obeys what was meant for epoch {for_epoch}",
            broker + 1
        )),
    }
}
