//! Tells how many bytes a read would get, without reading them. A fetch waits and divides its budget by these numbers, so an
//! error in them costs only time.

use super::Log;
use super::read::{Isolation, ReadPlan};
use crate::log::files::error::LogError;
use crate::log::files::file::Disk;
use crate::log::segment::BatchPosition;

/// The way in which one reader's bytes are counted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gauge {
    /// The reader waits for a number of bytes. For other readers, the mean size of the segment's records is enough.
    is_exact: bool,
    /// The reader's first batch, and the serial number of its segment.
    pub(in crate::log) start: Option<(u64, BatchPosition)>,
}

impl Gauge {
    pub(crate) fn new(is_exact: bool) -> Self {
        Self { is_exact, start: None }
    }
}

impl Log {
    /// Returns a plan that has a length and no file, or `None` if the read itself needs no look at the records.
    pub(crate) fn offer(
        &mut self,
        offset: i64,
        max_bytes: usize,
        isolation: Isolation,
        gauge: &mut Gauge,
    ) -> Result<Option<ReadPlan>, LogError> {
        self.check_not_missing(offset)?;
        let bound = self.visible_end(isolation);
        if !(self.log_start()..bound).contains(&offset) || self.remembers_position_of(offset) {
            return Ok(None);
        }

        let index = self.state.segments.index_of(offset).unwrap_or(0);
        let measured = self.measure(index, offset, bound, gauge);
        let (first_batch_len, available) =
            measured.unwrap_or_else(|| (1, self.estimate(index, offset, bound)));

        let mut plan = self.empty_plan(isolation);
        plan.len = first_batch_len.max(available.min(max_bytes as u64) as usize);
        plan.more_segments = self.state.end_of_segment(index) < bound;
        Ok(Some(plan))
    }

    /// Returns the size of the first batch and that of all visible ones, if the positions are in memory.
    fn measure(
        &mut self,
        index: usize,
        offset: i64,
        bound: i64,
        gauge: &mut Gauge,
    ) -> Option<(usize, u64)> {
        if !gauge.is_exact {
            return None;
        }

        let segment = &mut self.state.segments[index];
        let first = match gauge.start {
            Some((serial, first)) if serial == segment.serial => first,
            _ => segment.locate(offset, Disk::Never).ok()??,
        };
        gauge.start = Some((segment.serial, first));

        let end = self.end_position(index, bound, Disk::Never).ok()?;
        Some((first.size, end.saturating_sub(first.position)))
    }

    fn estimate(&self, index: usize, offset: i64, bound: i64) -> u64 {
        let segment = &self.state.segments[index];
        let end = self.state.end_of_segment(index);
        let visible = end.min(bound) - offset.max(segment.base_offset);
        let share = visible as f64 / (end - segment.base_offset).max(1) as f64;
        (segment.size() as f64 * share).ceil() as u64
    }
}
