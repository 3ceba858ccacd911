//! The lease that lets a broker be replaced before its ZooKeeper session ends. Java has none.
//!
//! | file | what it is |
//! | --- | --- |
//! | `holder` | a broker's own lease, and the vouches that it gets and gives; pure |
//! | `detector` | the suspicion that another broker has stopped; pure |
//! | `registration` | renewal and replacement in ZooKeeper |

mod detector;
mod holder;
mod registration;

pub use detector::FailureDetector;
pub use holder::Lease;
pub use registration::{Renewal, register_again, renew, replace};

/// Period of the leases after a watcher's connection has ended.
const SHORT_LEASE_MS: u64 = 500;

/// Time for which leases stay short. The watcher may take the broker for ended during most of it.
const SHORT_PHASE_MS: u64 = 5000;
