//! Facts of other machines, by ssh: each runs the same tool with `--facts`, and sends what it has read without passwords.
#![allow(clippy::disallowed_methods, reason = "starts ssh and reads the clock")]

use std::path::Path;
use std::process::{Command, Output, Stdio};

use broker_common::clock::now_ms;
use proto::escape::shell_word;

use super::facts::Machine;
use crate::errors::Failure;

/// A machine that is off holds up the others no longer.
const CONNECT: &str = "ConnectTimeout=5";

pub(crate) fn ssh(host: &str, command: &str) -> Result<Output, Failure> {
    let mut ssh = Command::new("ssh");
    ssh.args(["-o", "BatchMode=yes", "-o", CONNECT, "--", host, command]);
    let done = ssh.stdin(Stdio::null()).output();
    let done = done.map_err(|error| Failure(format!("ssh cannot be started: {error}")))?;
    if done.status.success() {
        return Ok(done);
    }
    let why = String::from_utf8_lossy(&done.stderr);
    let why = why
        .trim()
        .lines()
        .last()
        .unwrap_or("it gives no reason")
        .to_owned();
    Err(Failure(format!("ssh {host} {command}: {why}")))
}

/// Where this installation has the script; the other machines have it there as well.
pub(crate) fn script_path(name: &str) -> Result<String, Failure> {
    let program = std::env::current_exe()?.canonicalize()?;
    let home = program
        .ancestors()
        .nth(2)
        .unwrap_or(Path::new("/opt/kafka"));
    let script = home.join("bin").join(name).display().to_string();
    Ok(shell_word(&script).into_owned())
}

/// The facts of a machine, its clock in the time of this one.
pub(super) fn inspect_host(host: &str) -> Result<Machine, Failure> {
    let facts = ssh(
        host,
        &format!("{} --facts", script_path("kafka-doctor.sh")?),
    )?;
    let facts = serde_json::from_slice(&facts.stdout);
    let mut machine: Machine =
        facts.map_err(|error| Failure(format!("the answer of {host} cannot be read: {error}")))?;
    machine.name = host.rsplit('@').next().unwrap_or(host).to_owned();
    let asked = now_ms();
    let clock = ssh(host, "date +%s%3N")?;
    let answered = now_ms();
    let clock = String::from_utf8_lossy(&clock.stdout).trim().parse::<i64>();
    // one that has no milliseconds is not compared
    machine.clock_ahead_ms = clock.ok().map(|clock| clock - (asked + answered) / 2);
    machine.clock_error_ms = (answered - asked) / 2;
    Ok(machine)
}
