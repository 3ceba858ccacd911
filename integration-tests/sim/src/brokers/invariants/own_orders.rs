//! ObeysOwnOrders: a broker never obeys what the controller has sent to a later registration, which may be another broker's.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    match seen {
        Seen::Obeys { broker, for_epoch, epoch, .. } if for_epoch > epoch => Verdict::Broken(
            format!("broker {} of epoch {epoch} obeys an order for epoch {for_epoch}", broker + 1),
        ),
        Seen::Obeys { .. } => Verdict::Holds,
        _ => Verdict::Silent,
    }
}
