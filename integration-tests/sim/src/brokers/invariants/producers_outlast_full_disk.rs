//! One full disk of three stops no producer for long.

use super::{Facts, Seen, Verdict};
use crate::brokers::plan::SECOND;

/// The look at the free space, a new leader or a smaller ISR, and the client's way to that leader.
const MAX_STALL: u64 = 4 * SECOND;

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::ProducesBesideFullDisk { full, partition, stalled_for } = seen else {
        return Verdict::Silent;
    };
    match *stalled_for <= MAX_STALL {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "only the disk of broker {} is full, and a producer of {partition} has waited for {stalled_for} us",
            full + 1
        )),
    }
}
