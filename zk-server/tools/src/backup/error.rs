//! Errors of `zkBackup.sh` after its command line is read. Those of the files are in `files`.

use std::io;
use std::path::PathBuf;

use proto::zk::ErrorCode;
use proto::zk::client::ConnectStringError;
use proto_client::zk_client::Error as ClientError;
use proto_security::tls::TlsError;
use zk_service::config::ConfigError;

use super::files::BackupError;
use super::plan::COUNTER_CHILD;
use crate::cli::fail::Failure;

#[derive(Debug, thiserror::Error)]
pub(super) enum ToolError {
    #[error(transparent)]
    Files(#[from] BackupError),
    #[error("no signal handler: {0}")]
    Signals(io::Error),
    #[error("no runtime: {0}")]
    Runtime(io::Error),
    #[error("cannot write the output: {0}")]
    Output(io::Error),
    #[error("{0}")]
    Config(ConfigError),
    #[error("zoo.cfg has no dataDir. {advice}")]
    NoDataDir { advice: &'static str },
    #[error(transparent)]
    NodeFile(#[from] proto_status::tool::Error),
    #[error(
        "{0} has no process.roles: --config takes the file of a Kafka node, or the folder of a zoo.cfg"
    )]
    NoNode(String),
    #[error(
        "The node of {0} has no role controller, and so no znodes: run this tool at a controller"
    )]
    NoVoter(String),
    #[error(
        "Several servers of this machine have znodes ({}): name a node's file or the folder of a zoo.cfg with --config",
        .0.join(", ")
    )]
    SeveralServers(Vec<String>),
    #[error("{} has a variable: name a copy of the node's file that has the path with --config", .0.display())]
    VariableFolder(PathBuf),
    #[error(
        "{root} does not exist at {moment}. The command \"history {root}\" lists its changes, and --at chooses the moment"
    )]
    NoZnode { root: String, moment: String },
    #[error("{0}. {DATA_DIR_ADVICE}")]
    DataDirIncomplete(BackupError),

    // The restore of a subtree.
    #[error("/zookeeper belongs to the servers, and is not restored")]
    ServerZnodes,
    #[error(
        "A file that a server has set aside is not a backup. Read it with get, ls or export, or use --restore PATH"
    )]
    SetAsideIsNoBackup,
    #[error("{0} belongs to Kafka's brokers, and is not restored. Nothing was changed.")]
    BrokerZnodes(String),
    /// Error in the settings that `zkCli.sh` reads too.
    #[error("{}", .0.message)]
    Settings(Failure),
    #[error(transparent)]
    VoterTls(#[from] TlsError),
    #[error(transparent)]
    ConnectString(#[from] ConnectStringError),
    #[error(
        "The files have whole paths: write the chroot into the path of --restore, not into --server"
    )]
    Chroot,
    #[error("{file}: {error}")]
    AuthFile { file: String, error: io::Error },
    #[error("{file}, line {line}: write digest USER:PASSWORD")]
    BadLogin { file: String, line: usize },
    #[error("No session with {server}: {error}. {attempts}")]
    NoSession { server: String, error: ClientError, attempts: String },
    /// Failed request. `state` says what the restore has changed.
    #[error("{} {state}", explain_request(.error))]
    Request { error: ClientError, state: String },
}

pub(super) const DATA_DIR_ADVICE: &str =
    "The data folders are incomplete. Run the same command again before you start the server.";

impl ToolError {
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::Settings(failure) => u8::try_from(failure.code).unwrap_or(1),
            _ => 1,
        }
    }
}

fn explain_request(error: &ClientError) -> String {
    let is_counter = matches!(error, ClientError::Keeper { path: Some(path), .. } if path.ends_with(COUNTER_CHILD));
    let advice = match error.code() {
        Some(ErrorCode::NoAuth) if is_counter => {
            " Raising a counter needs the rights c and d. Log in with --auth-file, or add --skip-counters."
        }
        Some(ErrorCode::NoAuth) => {
            " Log in with --auth-file or --client-configuration as a user that the ACLs allow. In a secured cluster of \
             deploy.sh, run this in your clone with --server HOST:2281 --client-configuration keys/client/zookeeper.cfg."
        }
        Some(ErrorCode::Unimplemented) => " TTL znodes need extendedTypesEnabled=true.",
        _ => "",
    };
    format!("{}.{advice}", Failure::from(error.clone()).message)
}
