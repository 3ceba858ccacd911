//! Stops the servers of an installation, for `kafka-server-stop.sh` and `zookeeper-server-stop.sh`. Like Apache's scripts,
//! it does not wait for their end.

use std::path::Path;

use nix::sys::signal::Signal;
use proto_runtime::process::console::env_var;
use proto_runtime::process::runner::Service;
use proto_runtime::{eprintln, println};

use super::process::{RunningServer, is_same_file};
use super::selection::{Selection, fits_roles};
use super::unit::DeployedUnit;

/// Returns whether a server was asked to stop.
pub(super) fn stop_servers(service: Service, home: &Path, words: &[String]) -> bool {
    let signal_name = env_var("SIGNAL").filter(|name| !name.is_empty());
    let Ok(signal) = parse_signal(signal_name.as_deref().unwrap_or("TERM")) else {
        eprintln!("SIGNAL does not name a signal: set it to TERM or KILL");
        return false;
    };
    let Ok(program) = std::env::current_exe() else {
        eprintln!("The running servers cannot be found, because /proc cannot be read");
        return false;
    };

    // A start may become a server between the two searches, but not the reverse.
    let mut servers = RunningServer::waiting_starts(service);
    servers.extend(RunningServer::all(service));
    let unit = DeployedUnit::find(service, home);

    // The unit of ZooKeeper runs the program of the package's other folder.
    let unit_pid = unit.as_ref().and_then(DeployedUnit::main_pid);
    servers.retain(|server| server.belongs_to(home, &program) || Some(server.pid) == unit_pid);
    let running = servers.len();
    let selection = Selection::parse(words, running, |word| Path::new(word).is_file());
    servers.retain(|server| is_selected(server, &selection));
    servers.retain(|server| fits_roles(words, server.roles().as_deref()));

    // systemd has its own signal.
    if signal_name.is_none() {
        // The unit of deploy.sh runs a server without process.roles.
        let names_all = selection == Selection::All && fits_roles(words, None);
        let is_stopped = unit.is_some_and(|unit| stop_unit(&unit, names_all, &mut servers));
        if is_stopped && servers.is_empty() {
            return true;
        }
    }

    if servers.is_empty() {
        println!("No {} server to stop", service.unit());
        if running > 0 {
            eprintln!(
                "The arguments name none of the running servers. Without arguments, this script stops them all"
            );
        }
        return false;
    }
    signal_servers(&servers, signal)
}

/// Reads a signal as `kill -s` does: by its number, or by its name with or without `SIG`.
fn parse_signal(name: &str) -> nix::Result<Option<Signal>> {
    match name.parse::<i32>() {
        Ok(0) => Ok(None),
        Ok(number) => Signal::try_from(number).map(Some),
        Err(_) => format!("SIG{}", name.to_uppercase().trim_start_matches("SIG")).parse().map(Some),
    }
}

fn is_selected(server: &RunningServer, selection: &Selection<'_>) -> bool {
    match selection {
        Selection::All => true,
        Selection::Id(id) => server.broker_id().as_deref() == Some(id),
        Selection::Files(files) => server
            .config_file()
            .is_some_and(|own| files.iter().any(|file| is_same_file(Path::new(file), &own))),
    }
}

/// Stops the unit if it is selected, and removes its process from `servers`. Returns whether it was stopped.
fn stop_unit(unit: &DeployedUnit, names_all: bool, servers: &mut Vec<RunningServer>) -> bool {
    let pid = unit.main_pid();

    // A unit may be between two starts, and then has no process.
    let is_named = names_all || servers.iter().any(|one| Some(one.pid) == pid);
    if !is_named || !unit.stop() {
        return false;
    }

    servers.retain(|server| Some(server.pid) != pid);
    true
}

/// Returns whether any server got the signal. Several users may run their own servers from one installation.
fn signal_servers(servers: &[RunningServer], signal: Option<Signal>) -> bool {
    let mut is_sent = false;
    for server in servers {
        match server.signal(signal) {
            Ok(()) => is_sent = true,
            Err(_) => eprintln!(
                "Process {} belongs to {}: stop it as that user, or with sudo",
                server.pid,
                server.owner()
            ),
        }
    }
    is_sent
}
