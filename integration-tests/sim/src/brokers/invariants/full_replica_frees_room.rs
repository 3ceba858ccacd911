//! Retention deletes the records of a replica whose disk is full, as it does those of its leader.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::RetainsOnFullDisk { broker, partition, bytes } = seen else {
        return Verdict::Silent;
    };
    match *bytes {
        0 => Verdict::Holds,
        bytes => Verdict::Broken(format!(
            "the disk of broker {} is full, and keeps {bytes} bytes of {partition} that are older than retention.ms",
            broker + 1
        )),
    }
}
