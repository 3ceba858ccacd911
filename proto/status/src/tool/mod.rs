//! The parts that [`crate::doctor`] and [`crate::why`] share. `zk-server` and `kafka-tools` both have these two tools, so
//! each installation has them without the other.
//!
//! | file | content |
//! | --- | --- |
//! | `arguments` | command lines |
//! | `config_file` | `zoo.cfg`, `server.properties` and `myid` |
//! | `deployment` | the files of the servers on a machine of `deploy.sh` |
//! | `installation` | the folders of both services |
//! | `node` | the keys of a node with `process.roles` |
//! | `process` | the servers that run on this machine |
//! | `remote` | the same tool on another machine |
//! | `sample` | the shipped `server.properties` as the file of a node |

pub(crate) mod arguments;
pub(crate) mod config_file;
pub mod deployment;
pub mod installation;
mod node;
pub mod process;
pub(crate) mod remote;
pub mod sample;

use std::io;

use proto::escape;

pub use config_file::{ConfigFile, DEFAULT_LOG_DIR, Kind};
pub use installation::installed_nodes;
pub use node::QUORUM_FOLDER;

/// Exit code of a tool that has no result, which includes a wrong command line.
pub(crate) const NO_RESULT: i32 = 3;

/// The program that runs a tool.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// the name in help and errors
    pub name: &'static str,
    /// answers `--version`, and returns the exit code
    pub print_version: fn() -> i32,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0}: {1}")]
    File(String, io::Error),
    #[error("{0} is a folder: name a zoo.cfg or a server.properties")]
    Folder(String),
    /// the message of the parser, which names the file
    #[error("{0}")]
    Syntax(String),
    #[error(
        "{0} is neither a zoo.cfg (dataDir is missing) nor a server.properties (zookeeper.connect or process.roles is missing)"
    )]
    UnknownFile(String),
    #[error(
        "No zoo.cfg and no server.properties belong to this installation: name them with --config FILE..., or a \
             cluster with --bootstrap-server HOST:9092"
    )]
    NothingToCheck,
    #[error(
        "No {0} of a server on this machine was found: name it with --config FILE, or other machines with --ssh"
    )]
    NothingToAsk(&'static str),
    #[error(
        "{0} needs the checks of Kafka, which is not installed here: run kafka-doctor.sh on a machine that has it"
    )]
    NeedsKafka(String),
    #[error("{file}: {folders} does not exist: has this server run on this machine?")]
    NoData { file: String, folders: String },
    #[error("dataDir is not set")]
    NoDataDir,
    /// the reason for each folder
    #[error("{}", .0.join("; "))]
    History(Vec<String>),
    #[error("ssh cannot be started: {0}")]
    NoSsh(io::Error),
    #[error("{command}: {reason}")]
    Command { command: String, reason: String },
    #[error("the answer of {0} cannot be read: {1}. If it has another release, run the tool there")]
    Answer(String, serde_json::Error),
    #[error("{archive} cannot be written: {reason}")]
    Archive { archive: String, reason: String },
}

impl Error {
    #[allow(clippy::print_stderr, reason = "a command line tool")]
    pub(crate) fn print(&self) {
        eprintln!("{}", escape::line(&self.to_string()));
    }
}
