//! Membership of this broker in its cluster: its session with ZooKeeper, its registration, and the election of the
//! controller.
//!
//! `lifecycle` decides about session and registration, and `session_task` carries it out. `controllership` serves a registered
//! session, and owns the controller while this broker has it. `registration` and `election` are what they do in ZooKeeper.
//! The simulator runs these loops too, so they reach the rest of the broker through `host`, which `broker_host` and `followed` implement.
//!
//! `connect` opens a session, and `session_file` keeps it for the next start; `lease_keeper` renews the lease of `lease_holder`;
//! `controller_watch` notices the death of another controller; `former_id` lets a broker change its number,
//! and `former_settings` moves its stored settings; `follower` follows the notifications of changes; `configs`
//! keeps what /config has, and `users` the passwords among it; `acls` loads the ACLs of clients, `tokens` their
//! delegation tokens; `announcements` reads the registrations of all brokers, and `groups` keeps their group protocols;
//! `clock_check` compares this machine's clock with ZooKeeper's.
//!
//! `meta.properties` is written after the registration, as in Java, and before the controller's first request is served. A start
//! that is refused leaves no id.

pub(crate) mod acls;
pub mod announcements;
pub(crate) mod broker_host;
pub(crate) mod clock_check;
pub(crate) mod configs;
pub(crate) mod connect;
mod controller_requests;
pub mod controller_watch;
mod controllership;
pub mod election;
mod followed;
mod follower;
pub(crate) mod former_id;
mod former_settings;
pub(crate) mod groups;
pub mod host;
mod lease_holder;
pub mod lease_keeper;
pub mod lifecycle;
mod registration;
pub mod session;
pub(crate) mod session_file;
pub mod session_task;
pub(crate) mod tokens;
pub(crate) mod users;

/// Lines about the controllership belong to the controller's logger.
const CONTROLLER: &str = "broker::controller";
