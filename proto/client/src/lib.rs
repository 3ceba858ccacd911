//! Clients of ZooKeeper and Kafka, for the tools and for the servers among themselves.
#![warn(clippy::match_bool)]

pub mod four_letter;
pub mod kafka_client;
pub mod wrong_port;
pub mod zk_client;
