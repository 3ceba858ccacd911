//! The interfaces of operators.
//!
//! | module | what it is | in Java |
//! | --- | --- | --- |
//! | [`four_letter`] | four-letter words | `server.command` |
//! | [`http`] | the AdminServer and the status page | `server.admin` |
//! | [`monitor`] | the values of mntr and Prometheus | `ServerMetrics` |
//! | `overview` | the report at SIGQUIT | |
//! | [`snapshot_rate_limit`] | what the two large commands may do and did | `RateLimiter` |
#![allow(
    clippy::disallowed_methods,
    reason = "this module serves sockets: it starts tasks and reads clocks"
)]

pub mod four_letter;
pub mod http;
pub mod monitor;
pub(crate) mod overview;
pub mod snapshot_rate_limit;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use proto_runtime::process::limits::OpenFiles;

use self::four_letter::RefusedWords;
use self::snapshot_rate_limit::SnapshotRateLimit;
use crate::config::Config;
use crate::net::ClientPorts;
use crate::store::SnapshotUpload;
use crate::threads::core::Core;
use crate::threads::log::LogQueue;
use crate::threads::prepare::Startup;
use crate::threads::scrub::ScrubState;

/// The parts that operators can look at, and the state of their interfaces.
#[derive(Debug)]
pub struct AdminState {
    pub(crate) core: Arc<Core>,
    pub(crate) log: Arc<LogQueue>,
    pub(crate) ports: Arc<ClientPorts>,
    pub(crate) scrub: Arc<ScrubState>,
    pub(crate) config: Arc<Config>,
    /// zoo.cfg as it was read
    pub(crate) initial_config: String,
    /// the path of zoo.cfg; `None`: the command line has the settings
    pub(crate) config_file: Option<PathBuf>,
    /// the port of the AdminServer
    pub(crate) port: Option<u16>,
    pub(crate) startup: Startup,
    pub(crate) open_files: OpenFiles,
    /// the mask of `stmk`; it has no effect, as in Java without trace logging
    pub(crate) trace_mask: AtomicI64,
    pub(crate) refused_words: RefusedWords,
    /// takes snapshots from operators
    pub(crate) intake: SnapshotUpload,
    pub(crate) snapshot_rate_limit: SnapshotRateLimit,
}
