//! The way in which a server is run, and the advice that depends on it. The doctor, the status page and the log share it.

use std::path::Path;

use proto::escape::name_or;

use super::proc::{ProcessCGroup, ProcessDir, ROOT};

/// Process id of the first process of a container.
pub const FIRST_PID: u32 = 1;
/// Programs that container engines put in front of a container's command.
const CONTAINER_INITS: [&str; 5] = ["docker-init", "podman-init", "catatonit", "tini", "dumb-init"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    ZooKeeper,
    Kafka,
}

impl Service {
    pub const ALL: [Self; 2] = [Self::Kafka, Self::ZooKeeper];

    /// Returns the name of the unit that the packages install.
    pub fn unit(self) -> &'static str {
        match self {
            Self::ZooKeeper => "zookeeper",
            Self::Kafka => "kafka",
        }
    }

    /// Whether systemd runs the machine whose files are below `root`, and has this service's unit.
    pub fn has_unit(self, root: &Path) -> bool {
        let has_file = |folder: &&str| {
            let file = format!("{folder}/systemd/system/{}.service", self.unit());
            root.join(file).exists()
        };
        root.join("run/systemd/system").exists() && ["etc", "lib", "usr/lib"].iter().any(has_file)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Runner {
    /// with the name of the unit
    Systemd(String),
    /// the server is the command of a container
    Container,
    /// a shell, by hand or by the scripts of the installation
    #[default]
    Script,
}

impl Runner {
    pub fn of_process(pid: u32) -> Self {
        Self::read(Path::new(ROOT), pid)
    }

    pub fn of_this_process() -> Self {
        Self::of_process(std::process::id())
    }

    fn read(proc: &Path, pid: u32) -> Self {
        if is_container_command(proc, pid) {
            return Self::Container;
        }

        let process = ProcessDir::below(proc, pid);
        let own = ("SYSTEMD_EXEC_PID".to_owned(), pid.to_string());
        let is_main_process = process.environment().is_ok_and(|variables| variables.contains(&own));
        let groups = process.cgroups().unwrap_or_default();
        find_unit(&groups, is_main_process).map_or(Self::Script, Self::Systemd)
    }

    /// Returns the probable runner of a stopped server. The running servers show it, those of the same service best.
    pub fn infer(service: Service, running: &[(Option<Service>, Self)], has_unit: bool) -> Self {
        let same = running.iter().find(|(of, _)| *of == Some(service));
        let is_used = |runner: Self| running.iter().any(|(_, used)| *used == runner);
        match same {
            Some((_, runner)) => runner.clone(),
            None if is_used(Self::Container) => Self::Container,
            None if has_unit && !is_used(Self::Script) => Self::Systemd(service.unit().to_owned()),
            None => Self::Script,
        }
    }

    /// Returns the probable runner of the servers of `service`, for this process, which is a server of `own`.
    pub fn infer_from_this_process(own: Service, service: Service) -> Self {
        let running = [(Some(own), Self::of_this_process())];
        Self::infer(service, &running, service.has_unit(Path::new("/")))
    }

    pub fn start_command(&self, service: Service) -> String {
        match (self, service) {
            (Self::Systemd(unit), _) => format!("systemctl start {}", name_or(unit, "UNIT")),
            (Self::Container, _) => "start its container".to_owned(),
            (Self::Script, Service::ZooKeeper) => "zkServer.sh start".to_owned(),
            (Self::Script, Service::Kafka) => {
                "kafka-server-start.sh -daemon server.properties".to_owned()
            }
        }
    }

    pub fn restart_command(&self, service: Service) -> String {
        match (self, service) {
            (Self::Systemd(unit), _) => format!("systemctl restart {}", name_or(unit, "UNIT")),
            (Self::Container, _) => "restart its container".to_owned(),
            (Self::Script, Service::ZooKeeper) => "zkServer.sh restart".to_owned(),
            (Self::Script, Service::Kafka) => {
                format!("kafka-server-stop.sh, then {}", self.start_command(service))
            }
        }
    }

    /// Returns the command that raises the limit of open files.
    pub fn open_files_command(&self, limit: &str) -> String {
        match self {
            Self::Systemd(unit) => {
                format!("systemctl edit {}: [Service] LimitNOFILE={limit}", name_or(unit, "UNIT"))
            }
            Self::Container => format!("start its container with --ulimit nofile={limit}"),
            Self::Script => format!(
                "start it after ulimit -n {limit}, which /etc/security/limits.conf has to allow"
            ),
        }
    }

    /// Returns the advice for a data folder that this process may not use.
    pub fn folder_access_advice(&self, service: Service) -> String {
        let user = nix::unistd::geteuid();
        let as_owner = "start the server as the user to whom the folder belongs";
        match self {
            Self::Systemd(unit) => format!(
                "give the folder and its files to user {user}, as which the unit {} runs (chown -R)",
                name_or(unit, "UNIT")
            ),
            Self::Container => format!(
                "give the folder and its files to user {user} (chown -R on the container's host), or run the container as \
                 their owner"
            ),
            Self::Script if service.has_unit(Path::new("/")) => {
                format!("{as_owner}, or its service: systemctl start {}", service.unit())
            }
            Self::Script => as_owner.to_owned(),
        }
    }
}

/// Whether the end of a process is that of the container in which this process runs.
pub fn is_needed_by_container(pid: u32) -> bool {
    is_container_command(Path::new(ROOT), pid)
}

/// An init or a shell may be in front of the command, and shares its output. A daemon has a file of its own instead.
fn is_container_command(proc: &Path, pid: u32) -> bool {
    if pid == FIRST_PID {
        return true;
    }

    let process = ProcessDir::below(proc, pid);
    let first_process = ProcessDir::below(proc, FIRST_PID);
    let Ok(own) = process.read_link("fd/1") else {
        return false;
    };

    match first_process.read_link("fd/1").ok() {
        // The first process of a machine writes to a device.
        Some(first) => first == own && (!own.starts_with("/dev") || own.starts_with("/dev/pts")),
        // The first process is another user's.
        None => {
            let is_child =
                process.status().is_ok_and(|status| u32::try_from(status.ppid) == Ok(FIRST_PID));
            let first = first_process.name().unwrap_or_default();
            is_child && own.is_relative() && CONTAINER_INITS.contains(&first.as_str())
        }
    }
}

/// A server that a shell has started may be in the unit of `ssh` or `cron`, so a unit counts only for its main process, or
/// with the name of a service.
fn find_unit(groups: &[ProcessCGroup], is_main_process: bool) -> Option<String> {
    let paths = groups.iter().filter_map(|group| group.pathname.strip_prefix("/system.slice/"));
    let mut units = paths.filter_map(|path| path.rsplit('/').next()?.strip_suffix(".service"));
    let is_named = |unit: &str| Service::ALL.iter().any(|one| unit.contains(one.unit()));
    units.find(|unit| is_main_process || is_named(unit)).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::disallowed_methods, reason = "writes a substitute for /proc")]

    use std::fs;

    use super::*;
    use crate::process::proc::parse_cgroups;

    #[test]
    fn unit_of_a_login_is_not_that_of_the_server() {
        let unit =
            |path: &str, is_main| find_unit(&parse_cgroups(&format!("0::{path}\n")), is_main);
        assert_eq!(unit("/system.slice/kafka.service", false).unwrap(), "kafka");
        assert_eq!(unit("/system.slice/queue.service", true).unwrap(), "queue");
        assert_eq!(unit("/system.slice/ssh.service", false), None);
        assert_eq!(unit("/user.slice/user-1000.slice/session-3.scope", false), None);
    }

    #[test]
    fn command_behind_an_init_is_a_container_and_a_daemon_is_not() {
        for (first, first_output, output, runner) in [
            ("sh", Some("pipe:[5]"), "pipe:[5]", Runner::Container),
            ("tini", Some("/dev/pts/0"), "/dev/pts/0", Runner::Container),
            ("docker-init", None, "pipe:[5]", Runner::Container),
            ("docker-init", None, "/logs/server.out", Runner::Script),
            ("sh", Some("pipe:[5]"), "/logs/server.out", Runner::Script),
            ("systemd", Some("/dev/null"), "/dev/null", Runner::Script),
            ("systemd", None, "socket:[5]", Runner::Script),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let proc = dir.path();
            for (pid, output) in [(1, first_output), (7, Some(output))] {
                fs::create_dir_all(proc.join(format!("{pid}/fd"))).unwrap();
                if let Some(output) = output {
                    std::os::unix::fs::symlink(output, proc.join(format!("{pid}/fd/1"))).unwrap();
                }
            }
            fs::write(proc.join("1/comm"), format!("{first}\n")).unwrap();
            let status = "Name:\ta\nState:\tS\nPid:\t7\nPPid:\t1\nUid:\t0 0 0 0\nGid:\t0 0 0 0\nThreads:\t1\n";
            fs::write(proc.join("7/status"), status).unwrap();
            assert_eq!(Runner::read(proc, 7), runner, "{first} {output}");
            assert_eq!(Runner::read(proc, 1), Runner::Container);
        }
    }

    #[test]
    fn container_gets_no_advice_for_systemd() {
        for service in Service::ALL {
            let runner = Runner::infer(service, &[(None, Runner::Container)], true);
            for advice in [
                runner.start_command(service),
                runner.restart_command(service),
                runner.open_files_command("65536"),
                runner.folder_access_advice(service),
            ] {
                assert!(advice.contains("container") && !advice.contains("system"), "{advice}");
            }
        }
    }
}
