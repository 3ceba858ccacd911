//! The messages between ZooKeeper servers: election notifications, the packets of ZAB, and the configuration
//! of the ensemble as text (Java: `org.apache.zookeeper.server.quorum`).

pub mod auth;
pub mod client_address;
pub mod config;
pub mod election;
pub mod identities;
pub mod initial;
pub mod packet;
pub mod payload;
pub mod server_line;
#[cfg(test)]
mod tests;

pub use auth::{AuthPacket, AuthPacketError, AuthStatus, is_sasl};
pub use client_address::{ClientAddress, PortKind, find_client_address};
pub use config::{ConfigTextError, QuorumConfig};
pub use election::{Notification, PeerState};
pub use identities::Identities;
pub use initial::{Address, InitialError, InitialMessage};
pub use packet::{PacketError, PacketType, QuorumPacket};
pub use payload::{LearnerInfo, PROTOCOL_VERSION, Request, Revalidate, Revalidated, Touch};
pub use server_line::{QuorumServer, Role};
