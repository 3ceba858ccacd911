//! An installation of the scripts and programs, as `scripts/install.sh` makes it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::proc::{Finished, Port, binary, repo_root, run, wait_until};
use harness::zk::{ZkClient, four_letter};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::CreateRequest;

/// An installation under a temporary folder, with a zoo.cfg.
pub(super) struct Installed {
    pub(super) dir: tempfile::TempDir,
    pub(super) port: Port,
}

impl Installed {
    pub(super) fn new(lines: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut install = Command::new(repo_root().join("scripts/install.sh"));
        let binaries = binary("zk-server");
        install.arg("--prefix").arg(dir.path());
        install.arg("--binaries").arg(binaries.parent().unwrap());
        install.arg("--systemd").arg(dir.path().join("units"));
        run(install, b"").success();
        let installed = Self { dir, port: Port::reserve() };
        let cfg = format!(
            "dataDir={}\ndataLogDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\n\
             admin.enableServer=false\npreAllocSize=64\n{lines}\n",
            installed.path("data").display(),
            installed.path("logs-of-transactions").display(),
            installed.port.number(),
        );
        fs::write(installed.path("zookeeper/conf/zoo.cfg"), cfg).unwrap();
        installed
    }

    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let script = words.next().unwrap();
        let mut command = Command::new(self.path("zookeeper/bin").join(script));
        command.args(words);
        for name in [
            "ZOOCFGDIR",
            "ZOOCFG",
            "ZOO_LOG_DIR",
            "ZOO_LOG_FILE",
            "ZOOPIDFILE",
            "JVMFLAGS",
            "SERVER_JVMFLAGS",
        ] {
            command.env_remove(name);
        }
        command
    }

    pub(super) fn run(&self, line: &str) -> Finished {
        run(self.command(line), b"")
    }

    /// Exit code and standard output.
    pub(super) fn output(&self, line: &str) -> (Option<i32>, String) {
        let finished = self.run(line);
        (finished.status.code(), finished.stdout)
    }

    /// `zkServer.sh start`, which on a busy machine ends before the server serves.
    pub(super) fn start(&self) {
        self.run("zkServer.sh start").success();
        wait_until("the server to serve", || self.srvr().contains("Mode: "));
    }

    pub(super) fn srvr(&self) -> String {
        four_letter(self.port.addr(), "srvr")
    }

    pub(super) fn pid(&self) -> i32 {
        let pid = fs::read_to_string(self.path("data/zookeeper_server.pid"));
        pid.unwrap().parse().unwrap()
    }

    /// Names in `folder/version-2`, sorted.
    pub(super) fn files(&self, folder: &str) -> Vec<String> {
        names(&self.path(folder).join("version-2"))
    }

    pub(super) fn fill(&self, count: usize) {
        let mut client = ZkClient::connect(self.port.addr(), 20_000).unwrap();
        for _ in 0..count {
            let create =
                CreateRequest { path: "/n-", data: Some(b"x"), acl: vec![Acl::OPEN], flags: 2 };
            client.must(OpCode::Create, &create);
        }
        // Nothing of it ends by itself later.
        client.close();
    }
}

impl Drop for Installed {
    fn drop(&mut self) {
        // Whatever a failed test has left running.
        for file in ["data/zookeeper_server.pid", "elsewhere.pid"] {
            let pid = fs::read_to_string(self.path(file)).ok();
            if let Some(pid) = pid.and_then(|pid| pid.parse().ok()) {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }
}

pub(super) fn names(folder: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(folder) else {
        return Vec::new();
    };
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = names.filter(|name| name != "pairing").collect();
    names.sort();
    names
}
