//! OverlapIsAnnounced: a producer has several unanswered batches in a log only if each replica would find their retries, and it
//! never has more than five.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Overlaps { broker, partition, batches, older_replica, is_compacted } = seen else {
        return Verdict::Silent;
    };
    let obstacle = match older_replica {
        Some(id) => format!("broker {id} has not announced the search"),
        None if *is_compacted => "the log is compacted".to_owned(),
        None if *batches > 5 => "five are the limit".to_owned(),
        None => return Verdict::Holds,
    };
    let id = broker + 1;
    Verdict::Broken(format!(
        "broker {id} lets {batches} batches of {partition} overlap, but {obstacle}"
    ))
}
