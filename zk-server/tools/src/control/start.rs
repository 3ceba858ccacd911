//! `zkServer.sh start`: starts a detached server, and waits until it answers or ends.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use proto_runtime::net::listen;
use proto_runtime::process::modes;
use proto_runtime::process::runner::Service;
use proto_status::control::{owner_of, unit_of_main_process};
use zk_service::config::{self, JvmFlags};
use zk_service::net::environment::user_name;
use zk_service::start::own_hosts;

use super::client_port::ClientPort;
use super::{Instance, MAIN_CLASS, POLL_INTERVAL, announce, create_with_folder, fail, folder_of};

/// A server that still reads its files after this time counts as started.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for a server to notice that another program has its port.
const TAKEN_PORT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for an early end of a server that cannot be asked.
const NO_PORT_TIMEOUT: Duration = Duration::from_secs(1);
const FAILED: &str = "FAILED TO START";

/// Returns false if an address has not arrived. The server itself reports a file that it cannot use.
pub(super) fn await_addresses(file: &Path, flags: JvmFlags) -> bool {
    let Ok((config, _)) = config::load(file, flags) else { return true };
    listen::wait_in_script(&own_hosts(&config))
}

pub(super) fn run(instance: &Instance<'_>, options: &[String]) -> ExitCode {
    let find_running = || instance.recorded_server().or_else(|| instance.find_server());
    if find_running().is_none() && !await_addresses(instance.config, instance.flags.clone()) {
        out!("Starting zookeeper ... {FAILED}");
        return ExitCode::FAILURE;
    }

    // Another start may have succeeded during the wait.
    announce("Starting zookeeper");
    if let Some(server) = find_running() {
        out!("already running as process {}.", server.pid);
        if let Some(unit) = unit_of_main_process(server.pid) {
            err!("systemd has started it: see systemctl status {unit}");
        }
        return ExitCode::FAILURE;
    }

    if instance.unit().is_some_and(|unit| unit.start()) {
        out!("STARTED");
        return ExitCode::SUCCESS;
    }
    start_process(instance, options)
}

fn start_process(instance: &Instance<'_>, options: &[String]) -> ExitCode {
    // The pid file is usually the first file of the data folder. A failure shows in the next step.
    if is_pid_file_in_data_dir(instance) {
        let _ = modes::create_data_folder(folder_of(instance.pid_file));
    }

    // No server may start that could not be stopped.
    if create_with_folder(instance.pid_file).is_err() {
        return fail_without_pid_file(instance);
    }
    let Ok(output) = create_with_folder(instance.output) else {
        let advice = advice_for_folder(instance.log_dir());
        let file = instance.output.display();
        return fail(FAILED, &format!("cannot write {file}: {advice}, or set ZOO_LOG_DIR"));
    };

    // An answer before the start comes from another program, so later answers prove nothing.
    let port = ClientPort::find(instance, |_| {});
    let answers = || port.as_ref().is_some_and(|port| port.ask(instance).is_some());
    let is_taken = answers();
    let timeout = match port {
        None => NO_PORT_TIMEOUT,
        Some(_) if is_taken => TAKEN_PORT_TIMEOUT,
        Some(_) => ANSWER_TIMEOUT,
    };

    let mut server = match spawn_server(instance, options, output) {
        Ok(server) => server,
        Err(error) => return fail(FAILED, &format!("cannot start the process: {error}")),
    };
    if instance.write_pid_file(server.id()).is_err() {
        let _ = server.kill();
        return fail_without_pid_file(instance);
    }

    let begun = Instant::now();
    loop {
        std::thread::sleep(POLL_INTERVAL);
        if !matches!(server.try_wait(), Ok(None)) {
            instance.remove_pid_file();
            return fail(FAILED, &last_message(instance.output));
        }
        if begun.elapsed() >= timeout || !is_taken && answers() {
            out!("STARTED");
            return ExitCode::SUCCESS;
        }
    }
}

fn spawn_server(instance: &Instance<'_>, options: &[String], output: File) -> io::Result<Child> {
    // As after `nohup COMMAND &`, the signals of the terminal must not end the server. Safe Rust cannot ignore a signal.
    let mut command = Command::new("bash");
    command.args(["-c", r#"trap '' HUP INT QUIT; exec "$0" "$@""#]);

    // The first argument is the path by which the script has found this program.
    command.args(std::env::args_os().next());
    command.args(options).args(["--as-java", MAIN_CLASS]).arg(instance.config);

    // Agents read the whole log from this file, where Apache's server writes it.
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    command.spawn()
}

/// Returns the reason for a failed start. Only a line that Apache's server prints too may follow it.
fn last_message(output: &Path) -> String {
    let bytes = fs::read(output).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let reason = text.lines().rfind(|line| *line != "Invalid config, exiting abnormally");
    reason.unwrap_or("the server has ended without a message").to_owned()
}

fn is_pid_file_in_data_dir(instance: &Instance<'_>) -> bool {
    instance.value("dataDir").is_some_and(|data| Path::new(&data) == folder_of(instance.pid_file))
}

fn fail_without_pid_file(instance: &Instance<'_>) -> ExitCode {
    let folder = folder_of(instance.pid_file);
    let advice = if folder.is_dir() {
        advice_for_folder(folder)
    } else if is_pid_file_in_data_dir(instance) {
        format!(
            "{} is no folder and cannot be made one: name another dataDir in {}",
            folder.display(),
            instance.config.display()
        )
    } else {
        format!("{} is no folder: set ZOOPIDFILE to another file", folder.display())
    };

    fail("FAILED TO WRITE PID", &format!("cannot write {}: {advice}", instance.pid_file.display()))
}

/// Returns the advice for a folder that this user cannot write to. Its owner's server may need it as it is.
fn advice_for_folder(folder: &Path) -> String {
    let shown = folder.display();
    let Some(owner) = owner_of(folder).filter(|owner| *owner != user_name()) else {
        return format!("it cannot be written to: see ls -ld {shown}");
    };

    let mut advice =
        format!("{shown} belongs to {owner}: start the server as that user (sudo -u {owner})");
    if Service::ZooKeeper.has_unit(Path::new("/")) {
        advice.push_str(", or its service (systemctl start zookeeper)");
    }
    advice
}
