//! The units of systemd. On a machine of `deploy.sh` a unit runs each server as a user of its own, so the scripts pass a
//! start or a stop on to that unit.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use proto_runtime::eprintln;
use proto_runtime::process::proc::ProcessDir;
use proto_runtime::process::runner::Service;

use super::process::is_same_file;
use crate::tool::deployment;

/// A unit that `deploy.sh` has started.
#[derive(Debug)]
pub struct DeployedUnit {
    name: &'static str,
    pub(super) config: PathBuf,
}

impl DeployedUnit {
    /// Returns `None` on other machines, for another installation, and inside the unit itself.
    pub(super) fn find(service: Service, home: &Path) -> Option<Self> {
        let name = service.unit();
        let config = deployment::find_config(service, home)?;
        let is_inside = enclosing_unit(std::process::id()).as_deref() == Some(name);
        (!is_inside).then_some(Self { name, config })
    }

    /// Returns the unit if it runs its server with this configuration file.
    pub fn with_file(service: Service, home: &Path, file: &Path) -> Option<Self> {
        Self::find(service, home).filter(|unit| is_same_file(file, &unit.config))
    }

    pub(super) fn main_pid(&self) -> Option<u32> {
        main_pid(self.name)
    }

    /// Starts an enabled unit. Returns whether systemd has done that.
    pub fn start(&self) -> bool {
        let name = self.name;
        if query(&["is-enabled", name]).as_deref() != Some("enabled") {
            return false;
        }

        let is_started = self.request("start");
        if !is_started {
            eprintln!(
                "The unit was not started, so systemd will not manage this server. Prefer: sudo systemctl start {name}"
            );
        }
        is_started
    }

    /// Stops a unit that runs or starts. Returns whether systemd has done that.
    pub fn stop(&self) -> bool {
        let state = query(&["is-active", self.name]);
        matches!(state.as_deref(), Some("active" | "activating")) && self.request("stop")
    }

    /// Fails if sudo asks for a password. The rule that `deploy.sh` writes for the unit's user has exactly these words.
    fn request(&self, action: &str) -> bool {
        let mut command = Command::new("systemctl");
        if !nix::unistd::geteuid().is_root() {
            command = Command::new("sudo");
            command.args(["-n", "systemctl"]);
        }

        command.args([action, self.name]).stderr(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    }
}

/// Returns the unit whose main process is `pid`. A process that a service such as cron has merely started has none.
pub fn unit_of_main_process(pid: u32) -> Option<String> {
    enclosing_unit(pid).filter(|unit| main_pid(unit) == Some(pid))
}

fn enclosing_unit(pid: u32) -> Option<String> {
    let groups = ProcessDir::of(pid).cgroups().ok()?;
    let mut parts = groups.iter().flat_map(|group| group.pathname.rsplit('/'));
    parts.find_map(|part| part.strip_suffix(".service")).map(str::to_owned)
}

fn main_pid(unit: &str) -> Option<u32> {
    query(&["show", "--property=MainPID", "--value", unit])?.parse().ok()
}

fn query(arguments: &[&str]) -> Option<String> {
    let output = Command::new("systemctl").args(arguments).output().ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
