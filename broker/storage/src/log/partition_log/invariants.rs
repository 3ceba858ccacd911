//! The rules of a log's state, which builds with debug assertions check. So each simulated run checks them.

use super::Log;

impl Log {
    /// Checks the order of the log's offsets, under debug assertions.
    pub(super) fn assert_offsets(&self) {
        debug_assert!(
            self.log_start() <= self.high_watermark && self.high_watermark <= self.state.log_end,
            "{}: {:?}",
            self.state.name,
            self.offsets()
        );
        debug_assert!(
            self.state.start.is_in_order(),
            "{}: {:?}",
            self.state.name,
            self.state.start
        );
        debug_assert!(self.durable.end <= self.state.log_end, "{}", self.state.name);
        debug_assert!(!self.state.segments.is_empty(), "{}: no segment", self.state.name);
    }

    /// Also checks the segments and their holes. That visits each segment, so appends do not call it.
    pub(super) fn assert_layout(&self) {
        if !cfg!(debug_assertions) {
            return;
        }
        self.assert_offsets();

        let name = &self.state.name;
        let bases: Vec<i64> =
            self.state.segments.iter().map(|segment| segment.base_offset).collect();
        assert!(bases[0] <= self.log_start(), "{name}: segments {bases:?}, {:?}", self.state.start);

        for (index, segment) in self.state.segments.iter().enumerate() {
            let holes = segment.damage().holes();
            let mut offsets = vec![segment.base_offset];
            offsets.extend(
                holes.iter().flat_map(|hole| [hole.range.offsets.start, hole.range.offsets.end]),
            );
            offsets.push(self.state.end_of_segment(index));
            assert!(
                offsets.is_sorted(),
                "{name}: a segment and its holes have the offsets {offsets:?}"
            );

            let positions = holes.iter().flat_map(|hole| [hole.bytes.start, hole.bytes.end]);
            assert!(positions.chain([segment.size()]).is_sorted(), "{name}: {holes:?}");
        }
    }
}
