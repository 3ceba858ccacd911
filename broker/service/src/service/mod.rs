//! One broker's parts, and the tasks that join them. Modules below this one know no [`Broker`].
//!
//! | file | what |
//! | --- | --- |
//! | `broker` | the state that all handlers share |
//! | `first_metadata` | the moment from which a broker that has started knows its cluster |
//! | `access_control` | the ACLs in force |
//! | `token_store` | the delegation tokens |
//! | `coordinators` | the coordinators of groups and transactions, attached to a broker |
//! | `group_support` | the settings of groups, and the group protocols of the registered brokers |
//! | `controller_channels` | requests of the controller in this broker to all brokers |
//! | `catch_up` | the wait of an admin request until all brokers have its change |
//! | `members`, `missed_deletions` | the brokers that get replicas while they are down, and the topics that were deleted meanwhile |
//! | `shared_lease`, `broker_watch` | this broker's lease, and the watch on another broker's |
//! | `isr/` | ISR changes of leaders here, sent to the controller, and their log lines |
//! | `full_disk` | replicas on a full disk leave their ISRs |
//! | `repair/` | damaged replicas are inspected, and repaired from the others |
//! | `local_logs` | the logs here, for the elections by logs |
//! | `recover_orders` | the report for `kafka-recover.sh`, and its orders |
//! | `deleted_topics` | the notes of a deleted topic, and its return |
//! | `quorum` | the state of a node's voters, for `kafka-metadata-quorum.sh` |
//! | `txn/` | the markers of transactions, and the check that a partition belongs to one |
//! | `share/` | the driver of share groups, and its calls to their coordinators |
//! | `end_offsets` | the ends of logs, from their leaders |
//! | `clients` | the clients of the last day |
//! | `inquiry/` | the history, the curves and the clients, for the status page of any broker |
//! | `connections` | connections to other brokers, for transactions and metrics |

mod access_control;
mod broker;
pub mod broker_watch;
pub mod catch_up;
pub(crate) mod clients;
mod connections;
pub mod controller_channels;
pub mod coordinators;
pub mod deleted_topics;
pub mod end_offsets;
pub mod first_metadata;
pub mod full_disk;
mod group_support;
pub mod inquiry;
pub mod isr;
pub mod local_logs;
pub mod members;
pub mod missed_deletions;
pub(crate) mod quorum;
pub(crate) mod recover_orders;
pub mod repair;
pub(crate) mod share;
pub(crate) mod shared_lease;
pub mod stored_settings;
mod token_store;
mod txn;
mod voters_guard;

pub use access_control::AccessControl;
pub use broker::Broker;
pub use connections::Connections;
pub use token_store::{StoredToken, TokenStore};
pub(crate) use txn::verification::verify;
pub(crate) use txn::write_markers::write_markers;
