//! One broker's parts, in rooms. A room uses only the rooms above it in this table, and receives the parts that it uses. Only
//! the handlers, the connections that call them, and the program see the whole [`Broker`].
//!
//! | room | what |
//! | --- | --- |
//! | `settings/` | the settings in force, of the broker, its topics and its groups |
//! | `access/` | ACLs, passwords, tokens and certificates |
//! | `cluster/` | the registration, the metadata, and the ways to ZooKeeper and to other brokers |
//! | `leadership/` | the lease, and the changes of ISRs |
//! | `coordinators/` | groups, transactions and share groups |
//! | `recovery/` | repairs, elections by logs, kept topics, and the orders of `kafka-recover.sh` |
//! | `inquiry/` | the history, the curves and the clients, for the status page of any broker |
//! | `roles/` | the controller's requests, which reach most other rooms |
//! | `broker` | builds the rooms, and has the state that only handlers use |

pub mod access;
mod broker;
pub mod cluster;
pub mod coordinators;
pub mod inquiry;
pub mod leadership;
pub mod recovery;
pub mod roles;
pub mod settings;

pub use broker::Broker;
