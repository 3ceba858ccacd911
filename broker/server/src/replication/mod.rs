//! Replication between brokers: roles that the controller assigns, records fetched from leaders.

mod apply;
pub mod fence;
mod fetch_session;
pub(crate) mod fetcher;
pub(crate) mod fetchers;
mod followers;
mod lag_diagnosis;
mod log_dirs;
pub(crate) mod missing_logs;
mod offset_queries;
pub mod replica_manager;
pub mod sim;
#[cfg(test)]
mod tests;
pub(crate) mod versions;
mod withdrawals;
