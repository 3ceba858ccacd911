//! The files of a node with `process.roles`. Such a node is not KRaft: its controller role is a ZooKeeper server, and its broker
//! role is the ordinary broker.
//!
//! `storage` formats and inspects the folders, `voter_config` has the configuration of the ZooKeeper server, and `files`
//! writes the small files of both. `quorum_report` is the state of the voters, as a broker reports it.

mod files;
pub mod quorum_report;
pub mod storage;
pub mod voter_config;

use std::path::PathBuf;

pub use files::{FileError, create_folder, read_if_exists, write_private, write_public};
pub use proto_status::tool::QUORUM_FOLDER;

use crate::config::node::Node;

pub fn quorum_dir(node: &Node) -> PathBuf {
    node.metadata_dir.join(QUORUM_FOLDER)
}
