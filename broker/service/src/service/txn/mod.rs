//! The parts of a transaction that pass between its coordinator and the leaders of its partitions.

pub(super) mod markers;
pub(super) mod verification;
pub(super) mod write_markers;
