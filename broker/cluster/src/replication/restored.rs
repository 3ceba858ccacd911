//! Compares a restored log with the batches of its leader. Pure. Java has no such comparison.
//!
//! After the restore of a whole cluster the logs are equal, but the leader may have compacted its own since. That must not count as
//! a difference, because the follower may be in the ISR. The follower compacts nothing meanwhile: its high watermark has not risen.

use std::ops::Range;

use proto::records::BatchHeader;

use super::fork_search::{Comparison, compare_batches};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    SameBelow(i64),
    DiffersFrom(i64),
}

/// Judges the batches that the leader has sent for the offset `from`. The log has the offsets `own`, and `read` returns its first
/// batch that ends at an offset or later.
pub(super) fn compare<E>(
    from: i64,
    leaders: impl IntoIterator<Item = BatchHeader>,
    own: &Range<i64>,
    mut read: impl FnMut(i64) -> Result<Option<BatchHeader>, E>,
) -> Result<Verdict, E> {
    if from < own.start {
        return Ok(Verdict::DiffersFrom(from));
    }

    let mut read = |offset| if offset < own.end { read(offset) } else { Ok(None) };
    let mut at = from;
    for theirs in leaders {
        let mut ours = read(at)?;
        while let Some(compacted) = ours.filter(|ours| ours.next_offset() <= theirs.offset) {
            // An added marker may stand in the place of a record that the leader's compaction has removed.
            if compacted.is_control() && compacted.count > 0 && !compacted.has_delete_horizon() {
                return Ok(Verdict::DiffersFrom(at));
            }
            at = compacted.next_offset();
            ours = read(at)?;
        }
        if theirs.offset >= own.end {
            return Ok(Verdict::SameBelow(own.end));
        }

        let is_same = match ours.filter(|ours| ours.offset < theirs.next_offset()) {
            // The restore puts an empty batch in the place of a lost end.
            Some(ours) if ours.count == 0 && ours.producer_id < 0 && theirs.count > 0 => false,
            Some(ours) => {
                compare_batches(ours.offset.max(theirs.offset), &ours, &theirs)
                    != Comparison::Different
            }
            // A backup does not get all empty batches.
            None => theirs.count == 0,
        };
        if !is_same {
            return Ok(Verdict::DiffersFrom(at));
        }
        at = theirs.next_offset();
    }
    Ok(Verdict::SameBelow(at))
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions};

    use super::Verdict::{DiffersFrom, SameBelow};
    use super::*;

    /// `log` has a sign for each offset: a small letter for a record, a capital for a marker, `_` for an empty batch, or a dot for a gap.
    fn headers(log: &str) -> Vec<BatchHeader> {
        let to_header = |(base_offset, sign): (i64, u8)| {
            let control = sign.is_ascii_uppercase();
            let mut batch =
                BatchBuilder::new(BatchOptions { base_offset, control, ..BatchOptions::default() });
            batch.append(0, None, Some(&[sign]), std::iter::empty());
            let header = BatchHeader::parse(&batch.build().unwrap()).unwrap().unwrap();
            BatchHeader { count: i32::from(sign != b'_'), ..header }
        };
        (0..).zip(log.bytes()).filter(|(_, sign)| *sign != b'.').map(to_header).collect()
    }

    #[test]
    fn restored_log_is_cut_only_where_it_differs() {
        for (ours, start, theirs, expected) in [
            ("a.bA", 0, "a.bAc", SameBelow(4)),
            ("abcA", 0, "..cA", SameBelow(4)),
            ("abcA", 0, "ab", SameBelow(2)),
            ("abA", 0, "abC", DiffersFrom(2)),
            ("aAc", 0, "abc", DiffersFrom(1)),
            ("aA", 0, "a.bC", DiffersFrom(1)),
            ("a.c", 0, "abc", DiffersFrom(1)),
            ("a..", 0, "a.c", DiffersFrom(1)),
            ("a_", 0, "a_c", SameBelow(2)),
            ("a_", 0, "a.c", SameBelow(2)),
            ("a_", 0, "ab", DiffersFrom(1)),
            ("..", 2, "ab", DiffersFrom(0)),
        ] {
            let read = |at| Ok::<_, ()>(headers(ours).into_iter().find(|one| one.offset >= at));
            let verdict = compare(0, headers(theirs), &(start..ours.len() as i64), read);
            assert_eq!(verdict, Ok(expected), "{ours} {theirs}");
        }
    }
}
