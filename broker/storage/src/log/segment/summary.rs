//! The summary of a closed segment, which spares a start all reads of its files.
//!
//! A start needs a closed segment's end, to notice a lost successor, and its newest timestamp, for retention. The summary has both,
//! so nothing is deleted on the word of an unchecked index. Reads and searches confirm each index entry that they use.
//!
//! The summary is an extended attribute, which the disk delivers with the file's size. Its checksum also covers the sizes of all
//! files and the time of the data, so any broker that changes the segment voids it. The start then checks that segment once.

use proto::checksum::{crc32c, crc32c_append};

use super::Segment;
use crate::log::files::file;

/// An attribute of the time index, because the inode of the data has no room for another. Another format needs another name.
const ATTRIBUTE: &str = "user.sum";

impl Segment {
    /// Stores the summary. Premise: this broker has written or checked the indexes, and the batches end at `end_offset`.
    pub(in crate::log) fn store_summary(&mut self, end_offset: i64) {
        let Some((timestamp, offset)) = self.max_timestamp else { return };
        let checksum = self.summary_checksum([end_offset, timestamp, offset]);
        let summary = [end_offset, timestamp, offset, checksum];
        file::set_numbers(self.times.file().path(), ATTRIBUTE, summary);
    }

    /// Takes the newest timestamp from the summary, and returns the segment's end. Returns `None` without a valid summary.
    pub(in crate::log) fn load_summary(&mut self) -> Option<i64> {
        let summary = file::numbers(self.times.file().path(), ATTRIBUTE)?;
        let [end_offset, timestamp, offset, checksum] = summary;
        if checksum != self.summary_checksum([end_offset, timestamp, offset]) {
            return None;
        }

        self.max_timestamp = Some((timestamp, offset));
        Some(end_offset)
    }

    fn summary_checksum(&mut self, values: [i64; 3]) -> i64 {
        let mut checksum = crc32c(values.map(i64::to_be_bytes).as_flattened());
        for file in self.files() {
            checksum = crc32c_append(checksum, &file.len().to_be_bytes());
        }

        // Apache's tools expect an offset index even if it is empty.
        checksum = crc32c_append(checksum, &[u8::from(self.offsets.file().exists())]);
        crc32c_append(checksum, &self.modified_ms().to_be_bytes()).into()
    }
}
