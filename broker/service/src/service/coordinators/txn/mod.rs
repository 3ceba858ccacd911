//! The parts of a transaction that pass between its coordinator and the leaders of its partitions.

pub(crate) mod markers;
pub(crate) mod verification;
pub(crate) mod write_markers;
