//! The ZooKeeper server of a node with the role controller, as a child process whose log lines join the broker's.
#![allow(clippy::disallowed_methods, reason = "a driver: writes files and starts a process")]

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use broker_common::config::node::Node;
use broker_common::node::storage::FormattedNode;
use broker_common::node::{self, voter_config};
use broker_storage::threads::spawn_task;
use proto_runtime::net::listen::IPV4_PROPERTY;
use proto_runtime::process::{java_options, syncs};
use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::watch;
use tracing::{debug, error, info, warn};

use super::address;
use crate::start_error::{StartError, to_start_error};

const PROGRAM: &str = "zk-server";
const LOCK_FILE: &str = ".lock";
/// The file with the ids of the voters that have written the folder's data.
const VOTER_IDS_FILE: &str = "voter-ids";
/// The line that `zk-server --voter` prints when its port is open.
const LISTENING: &str = "listening";

/// Time for which a start waits until the node's previous processes have ended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a child that does not end is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Starting,
    Listening,
    /// with the reason
    Ended(String),
}

/// A running child.
#[derive(Debug)]
pub(crate) struct Voter {
    input: Option<ChildStdin>,
    state: watch::Receiver<State>,
}

impl Voter {
    /// Starts the child, and waits until its port is open.
    pub(crate) async fn start(formatted: &FormattedNode) -> Result<Self, StartError> {
        let program = find_program()?;
        let folder = node::quorum_dir(&formatted.node);
        let unusable = |error| StartError(format!("{} cannot be used: {error}", folder.display()));
        let folder = create_folder(&folder).map_err(unusable)?;
        let lock = lock(&folder).await?;

        address::check_port(formatted).await?;
        check_voter_ids(formatted, &folder)?;
        let files = voter_config::files(formatted, &folder, new_secret()?);
        for file in files.map_err(to_start_error)? {
            node::write_private(&folder.join(file.name), &file.text).map_err(to_start_error)?;
        }

        let mut child = spawn(&program, &folder)?;
        let input = child.stdin.take();
        let (report, mut state) = watch::channel(State::Starting);
        spawn_task(watch_child(child, lock, report));

        let first = state.wait_for(|state| *state != State::Starting).await.map(|it| it.clone());
        match first.map_err(to_start_error)? {
            State::Ended(why) => Err(StartError(format!("the controller did not start: {why}"))),
            _ => Ok(Self { input, state }),
        }
    }

    /// Waits until the child has ended, and returns the reason.
    pub(crate) async fn wait(&mut self) -> StartError {
        let ended = self.state.wait_for(|state| matches!(state, State::Ended(_))).await;
        let why = match ended.as_deref() {
            Ok(State::Ended(why)) => why,
            _ => "its state is unknown",
        };
        StartError(format!("the controller's {PROGRAM} has ended, so this node stops: {why}"))
    }

    pub(crate) async fn stop(mut self) {
        drop(self.input.take());
        if tokio::time::timeout(STOP_TIMEOUT, self.wait()).await.is_err() {
            warn!("{PROGRAM} has not ended within {} s, and is killed", STOP_TIMEOUT.as_secs());
        }
    }
}

fn new_secret() -> Result<String, StartError> {
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(to_start_error)?;
    Ok(proto::sasl::nonce(&random))
}

fn find_program() -> Result<PathBuf, StartError> {
    let own = std::env::current_exe().map_err(to_start_error)?;
    let program = own.with_file_name(PROGRAM);
    if !program.exists() {
        let program = program.display();
        return Err(StartError(format!(
            "{program} is missing, and the role controller runs it: install it next to the broker"
        )));
    }
    Ok(program)
}

/// Returns the folder's absolute path.
fn create_folder(folder: &Path) -> io::Result<PathBuf> {
    let folder = std::path::absolute(folder)?;
    if !folder.is_dir() {
        fs::create_dir(&folder)?;
        folder.parent().map_or(Ok(()), proto_runtime::process::folders::sync)?;
    }
    Ok(folder)
}

/// Takes a lock that the child inherits, so that it lasts until both processes have ended.
async fn lock(folder: &Path) -> Result<File, StartError> {
    let path = folder.join(LOCK_FILE);
    let failed =
        |error: io::Error| StartError(format!("{} cannot be locked: {error}", path.display()));
    let file = OpenOptions::new().create(true).append(true).open(&path).map_err(failed)?;
    let held = format!(
        "Failed to acquire lock on file {LOCK_FILE} in {}. A Kafka instance in another process is using this directory: stop \
         it, or give this node folders of its own.",
        folder.display()
    );

    let begun = Instant::now();
    let mut has_warned = false;
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => break,
            Err(Errno::WOULDBLOCK) if begun.elapsed() < LOCK_TIMEOUT => {}
            Err(Errno::WOULDBLOCK) => return Err(StartError(held)),
            Err(error) => return Err(failed(error.into())),
        }

        if !has_warned {
            warn!("{held} Waiting {} s for it to end", LOCK_TIMEOUT.as_secs());
            has_warned = true;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    fcntl_setfd(&file, FdFlags::empty()).map_err(|error| failed(error.into()))?;
    Ok(file)
}

/// Refuses other voters than those that have written the folder's data. A majority of the new ones might miss committed changes.
fn check_voter_ids(formatted: &FormattedNode, folder: &Path) -> Result<(), StartError> {
    let ids: Vec<String> = formatted.node.voters.iter().map(|voter| voter.id.to_string()).collect();
    let ids = ids.join(",");
    let file = folder.join(VOTER_IDS_FILE);

    if let Some(former) = node::read_if_exists(&file).map_err(to_start_error)? {
        let former = String::from_utf8_lossy(&former);
        let former = former.trim();
        if former != ids && may_have_transactions(folder) {
            let settings = &formatted.config.settings;
            let problem = format!(
                "the quorum in {} has the voters {former}, and its voters cannot change: name these, or format other folders \
                 for a new cluster",
                folder.display()
            );
            let error = settings.invalid_value_error(Node::addresses_key(settings), problem);
            return Err(to_start_error(error));
        }
    }
    node::write_public(&file, &format!("{ids}\n")).map_err(to_start_error)
}

/// A voter that has never been in a quorum has at most the empty first snapshot. An unreadable folder may have anything.
fn may_have_transactions(folder: &Path) -> bool {
    let is_history = |name: &str| {
        name.starts_with("log.") || (name.starts_with("snapshot.") && name != "snapshot.0")
    };
    match fs::read_dir(folder.join("version-2")) {
        Ok(mut entries) => entries.any(|entry| {
            entry.map_or(true, |entry| is_history(&entry.file_name().to_string_lossy()))
        }),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

fn spawn(program: &Path, folder: &Path) -> Result<Child, StartError> {
    let mut command = Command::new(program);
    command.arg("--voter").arg(folder.join(voter_config::CONFIG_FILE));
    command.args(syncs::are_off().then_some(syncs::OFF_ARGUMENT));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.kill_on_drop(true);

    // These options are the broker's. The child would open the same port for metrics, for example.
    for name in java_options::kafka_variables().into_iter().chain(["SERVER_JVMFLAGS", "JVMFLAGS"]) {
        command.env_remove(name);
    }
    // A firewall may rely on this one for all ports.
    if let Some((value, _)) = java_options::kafka_property(IPV4_PROPERTY) {
        command.env("JVMFLAGS", format!("-D{IPV4_PROPERTY}={value}"));
    }

    let child = command.spawn();
    child.map_err(|error| StartError(format!("{} cannot be started: {error}", program.display())))
}

/// Relays the child's output until it has ended.
async fn watch_child(mut child: Child, lock: File, report: watch::Sender<State>) {
    let (of_log, of_errors) =
        tokio::join!(relay(child.stdout.take(), &report), relay(child.stderr.take(), &report));
    let status = child.wait().await.map_or_else(|error| error.to_string(), |it| it.to_string());
    drop(lock);

    report.send_replace(State::Ended(of_log.or(of_errors).unwrap_or(status)));
}

/// Logs each line at its own level. Returns the last line if it reports an error.
async fn relay(
    output: Option<impl AsyncRead + Unpin>,
    report: &watch::Sender<State>,
) -> Option<String> {
    let mut lines = BufReader::new(output?).split(b'\n');
    let mut last_error = None;
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        if line == LISTENING {
            report.send_replace(State::Listening);
            continue;
        }

        let (level, message) = split_line(&line).unwrap_or(("ERROR", &line));
        match level {
            "ERROR" => error!("[Controller] {message}"),
            "WARN" => warn!("[Controller] {message}"),
            "INFO" => info!("[Controller] {message}"),
            _ => debug!("[Controller] {message}"),
        }
        last_error = (level == "ERROR").then(|| message.to_owned());
    }
    last_error
}

/// Returns the level and the message of `TIME [myid:1] - WARN  [THREAD:CLASS@LINE] - MESSAGE`.
fn split_line(line: &str) -> Option<(&str, &str)> {
    let (_, rest) = line.split_once("] - ")?;
    let (origin, message) = rest.split_once("] - ")?;
    Some((origin.split(' ').next()?, message))
}
