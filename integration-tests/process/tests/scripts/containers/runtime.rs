//! Real container runtimes. `TEST_RUNTIME` selects `podman`, `docker` or `namespaces`. The default is podman if it works.
//!
//! podman gets a storage of its own. Docker has none, and a load replaces the user's images of the same names. It therefore
//! runs only on request.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use harness::netns::Net;
use harness::proc::run;

use super::images::process_dir;

/// Restrictions of `conf/compose.yaml` that keep a program from becoming root.
pub(crate) const NO_PRIVILEGES: [&str; 2] = ["--cap-drop=ALL", "--security-opt=no-new-privileges"];

/// podman's default limits are higher than some machines allow.
const RUN_OPTIONS: [&str; 5] =
    ["--rm", "--pull=never", "--ulimit=nofile=4096", "--ulimit=nproc=4096", "--stop-timeout=0"];

pub(crate) enum Runtime {
    Podman { storage: PathBuf, state: PathBuf },
    Docker,
}

impl Runtime {
    /// Returns the runtime to use. `root` is an unpacked image.
    pub(crate) fn find(dir: &Path, root: &Path) -> Option<Self> {
        let podman = || Self::Podman {
            storage: dir.join("storage"),
            // podman refuses a path of more than 50 characters here.
            state: process_dir(Path::new("/run")),
        };
        match std::env::var("TEST_RUNTIME").unwrap_or_default().as_str() {
            "podman" => Some(podman()),
            "docker" => Some(Self::Docker),
            "namespaces" => None,
            "" => Some(podman()).filter(|podman| podman.can_run(root)),
            other => panic!("TEST_RUNTIME={other}: use podman, docker or namespaces"),
        }
    }

    /// Starts a program without an archive, so that a faulty archive is not taken for a faulty runtime.
    fn can_run(&self, root: &Path) -> bool {
        let mut probe = self.run_command();
        probe.args(["--read-only", "--network=none", "--rootfs"]);
        let probed = probe.arg(root).arg("/usr/bin/true").output();
        probed.is_ok_and(|probed| probed.status.success())
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Podman { .. } => "podman",
            Self::Docker => "docker",
        }
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(self.name());
        if let Self::Podman { storage, state } = self {
            command.arg("--root").arg(storage);
            command.arg("--runroot").arg(state.join("run"));
            command.arg("--tmpdir").arg(state.join("tmp"));
            // podman would mount its storage on itself, and that mount would outlive the test.
            command.arg("--storage-opt=overlay.skip_mount_home=true");
            command.args(["--events-backend=none", "--log-level=error"]);
        }
        command.args(words);
        command
    }

    pub(crate) fn run_command(&self) -> Command {
        let mut command = self.command(&["run"]);
        command.args(RUN_OPTIONS);
        if let Self::Podman { .. } = self {
            // The time limit ends the containers of a killed test.
            command.args(["--read-only-tmpfs=false", "--timeout=1800"]);
        }
        command
    }

    pub(crate) fn load(&self, archive: &Path) {
        let mut load = self.command(&["load", "--input"]);
        load.arg(archive);
        run(load, b"").success();
    }
}

/// Returns the address of a host in both kinds of network.
pub(crate) fn host_address(host: u8) -> String {
    format!("10.77.0.{host}")
}

/// The network of one test, without a route to other hosts.
pub(crate) enum Network {
    Namespaces(Net),
    /// Docker joins no foreign namespace. Its networks cannot overlap, so one test runs at a time.
    Docker {
        name: String,
        _turn: MutexGuard<'static, ()>,
    },
}

impl Network {
    pub(crate) fn new(runtime: Option<&Runtime>, hosts: u8) -> Self {
        static TURN: Mutex<()> = Mutex::new(());
        let Some(docker @ Runtime::Docker) = runtime else {
            return Self::Namespaces(Net::new(hosts).unwrap());
        };
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let name = format!("zktest{}", std::process::id());
        let mut create = docker.command(&["network", "create", "--internal"]);
        create.args(["--subnet=10.77.0.0/24", "--gateway=10.77.0.254", &name]);
        run(create, b"").success();
        Self::Docker { name, _turn }
    }

    /// Returns the options of `run` that put a container on a host.
    pub(crate) fn run_options(&self, host: u8) -> Vec<String> {
        match self {
            Self::Namespaces(net) => vec![format!("--network=ns:/run/netns/{}", net.host(host))],
            Self::Docker { name, .. } => {
                vec![format!("--network={name}"), format!("--ip={}", host_address(host))]
            }
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if let Self::Docker { name, .. } = self {
            let _ = Runtime::Docker.command(&["network", "rm", name]).output();
        }
    }
}
