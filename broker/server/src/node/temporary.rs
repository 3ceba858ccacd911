//! A node for tests: one process of each role on free ports of 127.0.0.1, in a folder that ends with them.
#![allow(clippy::disallowed_methods, reason = "creates a folder and starts a process")]

use std::fs::DirBuilder;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use broker_cluster::replication::topic_ids::new_topic_id;
use broker_common::config::{KafkaConfig, Settings};
use broker_common::node::storage::Format;
use proto::java::properties::Properties;
use proto::kafka::listener::split_listeners;
use proto_runtime::process::syncs;
use proto_status::tool::sample::{PROTOCOL_MAP, add_controller_protocol};
use rustix::io::{FdFlags, fcntl_setfd};
use socket2::{Domain, Socket, Type};

use crate::start_error::{StartError, to_start_error};

pub const OPTION: &str = "--temporary";

/// One partition for each internal topic, and no delay for a new group, let a test read its first record at once.
const SETTINGS: [(&str, &str); 12] = [
    ("process.roles", "broker,controller"),
    ("controller.listener.names", "CONTROLLER"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.flush.before.ack", "false"),
    ("log.scrub.interval.ms", "-1"),
    ("num.network.threads", "1"),
    ("num.io.threads", "1"),
];

/// Keys that would put data outside the folder.
const FOLDER_KEYS: [&str; 3] = ["log.dir", "log.dirs", "metadata.log.dir"];

/// Waits for the end of its input, and then removes the folder. Signals to a whole group or unit do not stop it early.
const REMOVER: &str = r#"trap '' HUP INT TERM; read -r _; exec rm -rf -- "$0""#;

/// The resources of a temporary node. The folder is gone when this value has been dropped.
#[derive(Debug)]
pub struct TemporaryNode {
    /// keeps other programs from getting the controller's port before the child listens on it
    _port: Socket,
    remover: Child,
}

impl TemporaryNode {
    /// Creates and formats the folder. Returns the configuration to serve.
    pub fn create(overrides: &[String]) -> Result<(Self, KafkaConfig), StartError> {
        let folder = std::env::temp_dir().join(format!("kafka-{}", new_topic_id()));
        let (port, address) = reserve_port().map_err(to_start_error)?;
        let config = configure(&folder, address, overrides)?;
        syncs::turn_off();

        // The remover comes first, so that no kill leaves the folder behind.
        let unusable = |error| StartError(format!("{} cannot be used: {error}", folder.display()));
        let remover = start_remover(&folder).map_err(unusable)?;
        let temporary = Self { _port: port, remover };
        DirBuilder::new().mode(0o700).create(&folder).map_err(unusable)?;

        let format = Format { cluster_id: new_topic_id().to_string(), ..Format::default() };
        let node = config.node.as_ref().ok_or_else(|| to_start_error("process.roles is empty"))?;
        format.run(&config, node, new_topic_id).map_err(to_start_error)?;
        Ok((temporary, config))
    }
}

impl Drop for TemporaryNode {
    fn drop(&mut self) {
        // This closes the remover's input first.
        let _ = self.remover.wait();
    }
}

fn configure(
    folder: &Path,
    controller: SocketAddr,
    overrides: &[String],
) -> Result<KafkaConfig, StartError> {
    let given = Settings::new(Properties::new(OPTION), overrides).map_err(to_start_error)?;
    if let Some(key) = FOLDER_KEYS.into_iter().find(|key| given.is_set(key)) {
        let problem = format!("{OPTION} keeps all data in a folder of its own, below TMPDIR");
        return Err(to_start_error(given.invalid_value_error(key, problem)));
    }

    let mut file = Properties::new(OPTION);
    let mut set = |key: &str, value: String| file.set(key.to_owned(), value, 0);
    for (key, value) in SETTINGS {
        set(key, value.to_owned());
    }
    set("log.dirs", folder.display().to_string());

    let text = |key: &str| given.text(key).map(|(text, _)| text.trim());
    let id = text("node.id").or(text("broker.id")).unwrap_or("1");
    set("node.id", id.to_owned());
    set("controller.quorum.voters", format!("{id}@{controller}"));

    // The user cannot know the controller's port, so an override of the listeners names only the broker's.
    let of_broker = text("listeners").unwrap_or("PLAINTEXT://127.0.0.1:0");
    let mut overrides = overrides.to_vec();
    overrides.push(format!("listeners={of_broker},CONTROLLER://{controller}"));
    overrides.push(format!("{PROTOCOL_MAP}={}", add_controller_protocol(text(PROTOCOL_MAP))));

    // The node has no other broker, so a test need not say how brokers reach each other.
    let names: Vec<&str> = split_listeners(of_broker).map(|(name, ..)| name).collect();
    let has_default =
        names.contains(&"PLAINTEXT") || given.is_set("security.inter.broker.protocol");
    if let (Some(first), false) = (names.first(), has_default) {
        set("inter.broker.listener.name", (*first).to_owned());
    }

    let name = text("inter.broker.listener.name").or(names.first().copied()).unwrap_or_default();
    let of_listener = format!("listener.name.{}.sasl.enabled.mechanisms", name.to_lowercase());
    let mechanisms = text(&of_listener).or(text("sasl.enabled.mechanisms"));
    if let Some(first) = mechanisms.and_then(|list| list.split(',').next()) {
        set("sasl.mechanism.inter.broker.protocol", first.trim().to_owned());
    }

    let settings = Settings::new(file, &overrides).map_err(to_start_error)?;
    let config = KafkaConfig::new(settings).map_err(to_start_error)?;
    if config.log_dirs.iter().map(Path::new).ne([folder]) {
        let folder = folder.display();
        return Err(StartError(format!(
            "{folder} cannot be a log directory: set TMPDIR to another folder"
        )));
    }
    Ok(config)
}

/// Binds a socket that never listens. A server with SO_REUSEADDR can still listen on its port.
fn reserve_port() -> io::Result<(Socket, SocketAddr)> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    socket.set_reuse_address(true)?;

    let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
    Ok((socket, address))
}

/// Starts a process whose input closes when both servers have ended, also after `kill -9`.
fn start_remover(folder: &Path) -> io::Result<Child> {
    // Premise: the folder has a new random name, and only this node writes to it.
    let mut command = Command::new("/bin/sh");
    command.args(["-c", REMOVER]).arg(folder).env("PATH", "/usr/bin:/bin");
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let remover = command.process_group(0).spawn()?;

    // The controller inherits the pipe.
    if let Some(input) = &remover.stdin {
        fcntl_setfd(input, FdFlags::empty())?;
    }
    Ok(remover)
}
