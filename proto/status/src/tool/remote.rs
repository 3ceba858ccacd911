//! Runs a tool on another machine, by ssh. That machine has its installation in the same place or in `/opt`, of this release or a
//! neighbouring one.
#![allow(clippy::disallowed_methods, reason = "starts ssh")]

use std::path::Path;
use std::process::{Command, Output, Stdio};

use proto::escape::shell_word;
use serde::de::DeserializeOwned;

use super::Error;
use super::installation::Installation;

/// A machine that is off holds up the others no longer.
const CONNECT: &str = "ConnectTimeout=5";

/// The scripts of one tool.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scripts {
    pub(crate) zookeeper: &'static str,
    pub(crate) kafka: &'static str,
}

/// Returns the machines of `--ssh`.
pub(crate) fn hosts(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|host| !host.is_empty())
}

/// Runs a command. An error names it as `shown`.
fn run_as(host: &str, command: &str, shown: &str) -> Result<Output, Error> {
    let mut ssh = Command::new("ssh");
    ssh.args(["-o", "BatchMode=yes", "-o", CONNECT, "--", host, command]);
    let done = ssh.stdin(Stdio::null()).output().map_err(Error::NoSsh)?;
    if done.status.success() {
        return Ok(done);
    }
    let errors = String::from_utf8_lossy(&done.stderr);
    let reason = errors.trim().lines().last().unwrap_or("it gives no reason");
    Err(Error::Command { command: format!("ssh {host} {shown}"), reason: reason.to_owned() })
}

pub(crate) fn run(host: &str, command: &str) -> Result<Output, Error> {
    run_as(host, command, command)
}

/// Runs Kafka's script, or ZooKeeper's on a machine without Kafka. `arguments` is text for a shell.
pub(crate) fn run_tool(host: &str, scripts: Scripts, arguments: &str) -> Result<Output, Error> {
    let own = Installation::find()?;
    let path = |home: &Path, name| {
        shell_word(&home.join("bin").join(name).display().to_string()).into_owned()
    };
    let kafka = path(&own.kafka, scripts.kafka);
    let zookeeper = path(&own.zookeeper, scripts.zookeeper);
    let packaged =
        format!("/opt/kafka/bin/{} /opt/zookeeper/bin/{}", scripts.kafka, scripts.zookeeper);
    let command = format!(
        "for tool in {kafka} {zookeeper} {packaged} {zookeeper}; do [ ! -x \"$tool\" ] || break; done; \"$tool\" {arguments}"
    );
    let shown = if own.kafka.exists() { kafka } else { zookeeper };
    run_as(host, &command, &format!("{shown} {arguments}"))
}

/// Parses the JSON that a tool has printed.
pub(crate) fn parse_answer<T: DeserializeOwned>(host: &str, output: &Output) -> Result<T, Error> {
    serde_json::from_slice(&output.stdout).map_err(|error| Error::Answer(host.to_owned(), error))
}
