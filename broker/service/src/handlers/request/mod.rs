//! The parts that requests of each subject use: their client, quotas, order, limits and threads.

pub(super) mod admin_order;
pub(super) mod clients;
pub(super) mod limits;
pub(super) mod offload;
pub(super) mod peer;
pub(super) mod side_by_side;
pub(super) mod stall_timer;
pub(super) mod throttle;
