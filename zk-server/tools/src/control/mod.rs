//! The commands `start`, `stop` and `status` of `zkServer.sh`. The script only resolves its variables to paths.
//!
//! Standard output has the lines of Apache's script, because other scripts parse them. Advice goes to standard error.

mod client_port;
mod start;
mod status;
mod stop;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use proto_runtime::process::runner::Service;
use proto_status::control::{AWAIT_ADDRESSES, DeployedUnit, RunningServer, is_same_file};
use zk_service::config::{self, JvmFlags};

/// The class that `jps` and the process list show. Init scripts search for it.
pub const MAIN_CLASS: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The server that the script is called for.
struct Instance<'a> {
    /// the folder of the installation
    home: &'a Path,
    config: &'a Path,
    pid_file: &'a Path,
    /// the file for the console of a detached server
    output: &'a Path,
    flags: JvmFlags,
}

/// Runs `ACTION HOME CONFIG PID_FILE OUTPUT [JAVA OPTION]...`, or an action of Kafka's scripts.
pub fn run(arguments: &[String], flags: JvmFlags) -> ExitCode {
    if let [action, file, ..] = arguments
        && action == AWAIT_ADDRESSES
    {
        return ExitCode::from(u8::from(!start::await_addresses(Path::new(file), flags)));
    }

    let run_kafkas = || proto_status::control::run(Service::ZooKeeper, arguments);
    let [action, home, config, pid_file, output, options @ ..] = arguments else {
        return run_kafkas();
    };

    let instance = Instance {
        home: Path::new(home),
        config: Path::new(config),
        pid_file: Path::new(pid_file),
        output: Path::new(output),
        flags,
    };
    match action.as_str() {
        "start" => start::run(&instance, options),
        "stop" => stop::run(&instance),
        "status" => status::run(&instance),
        _ => run_kafkas(),
    }
}

impl Instance<'_> {
    fn value(&self, key: &str) -> Option<String> {
        read_value(self.config, key)
    }

    fn log_dir(&self) -> &Path {
        folder_of(self.output)
    }

    fn unit(&self) -> Option<DeployedUnit> {
        DeployedUnit::with_file(Service::ZooKeeper, self.home, self.config)
    }

    /// Returns the server of the pid file, if it serves our data. The number in an old file may be another server's by now.
    fn recorded_server(&self) -> Option<RunningServer> {
        let pid = fs::read_to_string(self.pid_file).ok()?.trim().parse().ok()?;
        let server = RunningServer::read(Service::ZooKeeper, pid)?;

        // A server with an unknown configuration counts as ours, because two must not serve the same data.
        let Some(file) = server.config_file().filter(|file| File::open(file).is_ok()) else {
            return Some(server);
        };
        let has_our_data = is_same_file(&file, self.config)
            || read_value(&file, "dataDir") == self.value("dataDir");
        has_our_data.then_some(server)
    }

    /// Searches all processes for a server with our configuration. One that systemd or a terminal has started has no pid file.
    fn find_server(&self) -> Option<RunningServer> {
        let servers = RunningServer::all(Service::ZooKeeper);
        servers.into_iter().find(|server| server.serves_file(self.config))
    }

    fn write_pid_file(&self, pid: u32) -> io::Result<()> {
        fs::write(self.pid_file, pid.to_string())
    }

    fn remove_pid_file(&self) {
        // A file that stays does no harm, because its number is checked before each use.
        let _ = fs::remove_file(self.pid_file);
    }
}

fn read_value(file: &Path, key: &str) -> Option<String> {
    config::read_value(file, key).ok()?.filter(|value| !value.is_empty())
}

fn create_with_folder(file: &Path) -> io::Result<File> {
    fs::create_dir_all(folder_of(file))?;
    File::create(file)
}

fn folder_of(file: &Path) -> &Path {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Prints the beginning of a line, which the result completes.
fn announce(text: &str) {
    let mut out = io::stdout();
    let _ = write!(out, "{text} ... ").and_then(|()| out.flush());
}

fn fail(result: &str, reason: &str) -> ExitCode {
    out!("{result}");
    err!("{reason}");
    ExitCode::FAILURE
}
