//! The files of a node with `process.roles`. Such a node is not KRaft: its controller role is a ZooKeeper server, and its broker
//! role is the ordinary broker.
//!
//! `storage` formats and inspects the folders, `voter_config` has the configuration of the ZooKeeper server, and `files`
//! writes the small files of both.

mod files;
pub mod storage;
pub mod voter_config;

use std::path::PathBuf;

pub use files::{FileError, read_if_exists, write_private, write_public};
pub use proto_status::tool::QUORUM_FOLDER;

use crate::config::node::Node;

pub fn quorum_dir(node: &Node) -> PathBuf {
    node.metadata_dir.join(QUORUM_FOLDER)
}
