//! ClientsContinue: if no leader is elected outside the ISR, no client gets an error about missing data. No consumer's
//! offset is gone, and no producer's last batch.

use super::{Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let (partition, what) = match seen {
        Seen::Diverges { partition } => {
            (partition, "a consumer is told that its log is another one")
        }
        // A stated limit: a restart keeps only a producer's last batch, and no search finds an earlier one that has expired.
        Seen::OutOfOrder { partition, followed: Some(value) }
            if facts.has_expired(partition, *value) =>
        {
            return Verdict::Silent;
        }
        Seen::OutOfOrder { partition, .. } => {
            (partition, "a producer is told that a batch is missing")
        }
        Seen::Acknowledged { .. } => return Verdict::Holds,
        _ => return Verdict::Silent,
    };
    match partition.topic.as_ref() == UNCLEAN {
        true => Verdict::Silent,
        false => Verdict::Broken(format!("{partition}: {what}")),
    }
}
