//! Derives the configuration of a node's ZooKeeper server from the node's file. Each start writes it again.

use std::fmt::Write as _;
use std::path::Path;

use proto::java::properties::escape_value;

use super::storage::FormattedNode;
use crate::config::node::{LISTENER_NAMES, Node};
use crate::config::{ConfigError, KafkaConfig, SecurityProtocol};

pub const CONFIG_FILE: &str = "zoo.cfg";

/// The lines that do not depend on the node. The log grows in steps of 1 MB, because a lab's disk may be small or in memory.
const FIXED_LINES: &str = "tickTime=500\n\
    initLimit=80\n\
    syncLimit=20\n\
    minSessionTimeout=1000\n\
    maxSessionTimeout=600000\n\
    maxClientCnxns=0\n\
    preAllocSize=1024\n\
    autopurge.snapRetainCount=3\n\
    autopurge.purgeInterval=24\n\
    admin.enableServer=false\n";

/// A file in the quorum's folder.
#[derive(Debug)]
pub struct VoterFile {
    pub name: &'static str,
    pub text: String,
}

/// Refuses a quorum that this version cannot protect as the file asks. A format and a start call this before they change anything.
pub fn check(config: &KafkaConfig, node: &Node) -> Result<(), ConfigError> {
    let refuse = |key: &str, problem: &str| Err(config.settings.invalid_value_error(key, problem));
    if node.protocol != SecurityProtocol::Plaintext {
        return refuse(LISTENER_NAMES, "this controller serves only PLAINTEXT");
    }
    if config.access.is_some() {
        return refuse("authorizer.class.name", "this controller has no authorizer");
    }
    if node.voters.len() > 1 {
        return refuse(Node::addresses_key(&config.settings), "this quorum has only one voter");
    }
    Ok(())
}

/// Returns the files of a node with the role controller. `folder` is the absolute path of the quorum's folder.
pub fn files(formatted: &FormattedNode, folder: &Path) -> Vec<VoterFile> {
    let Some(listener) = &formatted.node.controller else { return Vec::new() };

    let mut text = "# Each start of the node writes this file again.\n".to_owned();
    let _ = writeln!(text, "dataDir={}", escape_value(&folder.to_string_lossy()));
    let _ = writeln!(text, "clientPort={}", listener.port);
    if !listener.host.is_empty() {
        let _ = writeln!(text, "clientPortAddress={}", listener.host);
    }
    text.push_str(FIXED_LINES);
    vec![VoterFile { name: CONFIG_FILE, text }]
}
