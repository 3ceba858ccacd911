//! `zkServer.sh stop`: ends the server of the pid file, and waits for its end.

use std::fs;
use std::io::ErrorKind;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use proto_runtime::process::runner::{FIRST_PID, Service};
use proto_status::control::{RunningServer, unit_of_main_process};

use super::{Instance, POLL_INTERVAL, announce, fail};

/// All acknowledged writes are on disk, so a server normally ends within the time of one sync.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const FAILED: &str = "FAILED TO STOP";

pub(super) fn run(instance: &Instance<'_>) -> ExitCode {
    announce("Stopping zookeeper");
    if let Some(server) = instance.recorded_server() {
        return stop_process(instance, &server);
    }

    // A start that waits for its address has no pid file yet.
    let mut starts = RunningServer::waiting_starts(Service::ZooKeeper);
    starts.retain(|start| start.serves_file(instance.config));
    if let Err(reason) = starts.iter().try_for_each(|start| end_process(instance, start)) {
        return fail(FAILED, &reason);
    }

    // One of them may just have started its server.
    match instance.recorded_server() {
        Some(server) => stop_process(instance, &server),
        None => stop_unrecorded(instance, !starts.is_empty()),
    }
}

fn stop_process(instance: &Instance<'_>, server: &RunningServer) -> ExitCode {
    if let Err(reason) = end_process(instance, server) {
        return fail(FAILED, &reason);
    }

    instance.remove_pid_file();
    out!("STOPPED");
    ExitCode::SUCCESS
}

/// Signals a process and waits for its end. An error is the reason why it still runs.
fn end_process(instance: &Instance<'_>, server: &RunningServer) -> Result<(), String> {
    let pid = server.pid;
    if server.signal(Some(Signal::SIGTERM)).is_err() {
        let owner = server.owner();
        return Err(format!(
            "process {pid} belongs to {owner}: stop it as that user, or with sudo"
        ));
    }

    let begun = Instant::now();
    while !server.has_ended() {
        if begun.elapsed() >= STOP_TIMEOUT {
            return Err(format!(
                "process {pid} has not ended within {} seconds of the signal: its log is in {}",
                STOP_TIMEOUT.as_secs(),
                instance.log_dir().display()
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Handles a stop for which the pid file names no server. That is a failure only if a server goes on running.
fn stop_unrecorded(instance: &Instance<'_>, has_ended_start: bool) -> ExitCode {
    if instance.unit().is_some_and(|unit| unit.stop()) {
        out!("STOPPED");
        return ExitCode::SUCCESS;
    }

    // The unit's own user needs no sudo for a signal, and the unit does not restart a server after a clean end.
    let server = instance.find_server();
    if let (Some(_), Some(server)) = (instance.unit(), &server) {
        return stop_process(instance, server);
    }

    if has_ended_start && server.is_none() {
        out!("STOPPED");
        return ExitCode::SUCCESS;
    }

    let other = server.as_ref().map(|server| server.pid);
    if let Some(pid) = other
        && let Some(unit) = unit_of_main_process(pid)
    {
        let reason = format!("process {pid} is a service of systemd: systemctl stop {unit}");
        return fail(FAILED, &reason);
    }

    // The pid file of another user's server is in a folder that only that user can enter.
    let recorded = fs::read_to_string(instance.pid_file);
    if recorded.as_ref().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        && let Some(server) = &server
    {
        return stop_process(instance, server);
    }

    let file = instance.pid_file.display();
    match recorded {
        Ok(pid) => {
            instance.remove_pid_file();
            out!("no zookeeper to stop (process {} of {file} has ended)", pid.trim());
        }
        Err(_) => out!("no zookeeper to stop (could not find file {file})"),
    }

    match other {
        None => return ExitCode::SUCCESS,
        Some(FIRST_PID) => err!("the server is the command of this container, and ends with it"),
        Some(pid) => {
            err!("process {pid} serves it, started otherwise: end it there, or with kill {pid}")
        }
    }
    ExitCode::FAILURE
}
