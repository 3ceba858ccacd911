//! Finds where the batches of a segment end. No checksum covers an offset, and no batch follows the last one to confirm it.

use std::io;

use broker_common::log_files::Continuity;

use super::Segment;
use crate::log::files::file::Disk;

/// The offset after the last batch of a segment.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct SegmentEnd {
    pub(in crate::log) offset: i64,
    /// The last batch continues its predecessor, or the index has its offset too.
    pub(in crate::log) is_confirmed: bool,
}

impl Segment {
    /// Reads the batches after the last index entry. Returns `None` if the file does not end where a batch does.
    pub(in crate::log) fn find_end(&mut self) -> io::Result<Option<SegmentEnd>> {
        let entry = self.offsets.last(Disk::Wait)?;
        let mut position = entry.map_or(0, |(_, position)| position);
        let mut is_confirmed = true;

        let mut continuity = Continuity::new(self.base_offset, i64::MAX);
        let mut scanner = self.scan(position);
        while let Some(judged) = scanner.next_past_damage(&mut continuity)? {
            is_confirmed = match entry {
                Some((offset, at)) if at == judged.position => {
                    offset == judged.header.last_offset()
                }
                _ => !judged.has_gap_before,
            };
            position = judged.end_position();
        }

        let end = SegmentEnd { offset: continuity.next_offset(), is_confirmed };
        Ok((position == self.size()).then_some(end))
    }
}
