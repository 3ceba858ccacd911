//! The requests about the cluster and its brokers: metadata, versions, disks, and the orders of the controller.

pub(super) mod api_versions;
pub(super) mod control;
pub(super) mod describe_cluster;
pub(super) mod find_coordinator;
pub(super) mod kraft;
pub(super) mod log_dirs;
pub(super) mod metadata;
pub(super) mod recover_orders;
