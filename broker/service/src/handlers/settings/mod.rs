//! The requests that describe and change settings and quotas.

pub(super) mod alter_configs;
pub(super) mod client_quotas;
pub(super) mod describe_configs;
pub(super) mod group_configs;
pub(super) mod reload_stores;
