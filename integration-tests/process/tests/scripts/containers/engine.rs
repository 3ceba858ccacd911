//! The containers of one test, in a real Docker engine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness::netns;
use harness::proc::{Finished, Process, run, skipped, target_dir, wait_until};
use proto_runtime::sync::{Mutex, MutexGuard};
use tempfile::TempDir;

use super::docker::Docker;
use super::images::{IMAGES, Image};

/// Restrictions of `conf/compose.yaml` that keep a program from becoming root.
const NO_PRIVILEGES: [&str; 2] = ["--cap-drop=ALL", "--security-opt=no-new-privileges"];

/// Names of the hosts 1 to 6.
pub(crate) const HOSTS: [&str; 6] = ["zoo1", "zoo2", "zoo3", "kafka1", "kafka2", "kafka3"];

/// A service as a compose file describes it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Service {
    pub(crate) image: String,
    pub(crate) hostname: String,
    pub(crate) environment: Vec<(String, String)>,
    /// `NAME:TARGET`
    pub(crate) volumes: Vec<String>,
    pub(crate) command: Vec<String>,
    pub(crate) user: Option<String>,
    /// Whether the container has an engine's default privileges, and not the restrictions of `conf/compose.yaml`.
    pub(crate) is_unrestricted: bool,
    /// Whether the container can change its root, as by default in an engine.
    pub(crate) is_writable: bool,
}

impl Service {
    /// Sets variables, one `NAME=VALUE` in each line.
    pub(crate) fn with(mut self, lines: &str) -> Self {
        for line in lines.lines() {
            let (name, value) = line.trim_start().split_once('=').unwrap();
            self.environment.retain(|(known, _)| known != name);
            self.environment.push((name.to_owned(), value.to_owned()));
        }
        self
    }

    pub(crate) fn mount(mut self, volume: &str) -> Self {
        self.volumes.push(volume.to_owned());
        self
    }

    pub(crate) fn unrestricted(mut self) -> Self {
        self.is_unrestricted = true;
        self
    }

    pub(crate) fn writable(mut self) -> Self {
        self.is_writable = true;
        self
    }

    fn host(&self) -> u8 {
        let index = HOSTS.iter().position(|name| *name == self.hostname);
        index.unwrap() as u8 + 1
    }

    fn variables(&self) -> impl Iterator<Item = String> {
        let own = self.environment.iter();
        own.map(|(name, value)| format!("{name}={value}"))
    }
}

fn host_address(host: u8) -> String {
    format!("10.77.0.{host}")
}

pub(crate) struct Engine {
    pub(crate) docker: &'static Docker,
    dir: TempDir,
    /// All tests use the same addresses, so one runs at a time.
    _turn: MutexGuard<'static, ()>,
}

impl Engine {
    /// Returns `None`, and skips the test, on a machine that cannot run containers.
    pub(crate) fn new() -> Option<Self> {
        if let Some(reason) = netns::unavailable() {
            skipped(&reason);
            return None;
        }
        if !Path::new("/usr/bin/apt-get").exists() {
            skipped("images are made of Debian's packages, and there is no apt-get here");
            return None;
        }
        let docker = IMAGES.docker.as_ref().inspect_err(|reason| skipped(reason)).ok()?;

        static TURN: Mutex<()> = Mutex::new(());
        let _turn = TURN.lock();
        let dir = tempfile::tempdir_in(target_dir()).unwrap();
        fs::create_dir(dir.path().join("volumes")).unwrap();
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for (host, name) in (1..).zip(HOSTS) {
            hosts += &format!("{} {name}\n", host_address(host));
        }
        fs::write(dir.path().join("volumes/hosts"), hosts).unwrap();
        Some(Self { docker, dir, _turn })
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn volume(&self, name: &str) -> PathBuf {
        self.dir().join("volumes").join(name)
    }

    /// Turns `NAME:TARGET` into `SOURCE:TARGET`. A new volume is a copy of its folder in the image.
    fn bind(&self, image: &Image, volume: &str) -> String {
        let (name, target) = volume.split_once(':').unwrap();
        let source = self.volume(name);
        if !source.exists() {
            let mut copy = Command::new("cp");
            copy.arg("-a").arg(image.root.join(&target[1..]));
            copy.arg(&source);
            run(copy, b"").success();
        }
        format!("{}:{target}", source.display())
    }

    /// Starts a new container.
    pub(crate) fn start(&self, service: &Service) -> Container {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let number = STARTED.fetch_add(1, Ordering::AcqRel);
        let name = format!("test{number}");
        let mut images = IMAGES.unpacked.iter();
        let image = images.find(|image| image.tag == service.image).unwrap();
        let service = service.clone().mount("hosts:/etc/hosts");

        let mut command = self.docker.command(&["docker", "run", "--rm", "--pull=never"]);
        // The client would add a warning to the log of an emulated image.
        command.args(["--platform", &image.platform]);
        command.args(["--name", &name, "--hostname", &service.hostname]);
        command.args(["--network=hosts", "--ip", &host_address(service.host())]);
        command.args(NO_PRIVILEGES.iter().filter(|_| !service.is_unrestricted));
        command.args((!service.is_writable).then_some("--read-only"));
        command.args(service.user.iter().map(|user| format!("--user={user}")));
        command.args(service.variables().map(|one| format!("--env={one}")));
        for volume in &service.volumes {
            command.arg("--volume").arg(self.bind(image, volume));
        }
        command.arg(&service.image).args(&service.command);

        let log = self.dir().join(format!("{name}.log"));
        let process = Process::spawn(&service.hostname, command, &log);
        Container { process, docker: self.docker, name }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // A failed test leaves the containers of Compose.
        let remove = "docker ps --all --quiet | xargs -r docker rm --force --volumes";
        let _ = self.docker.command(&["sh", "-c", remove]).output();
    }
}

pub(crate) struct Container {
    /// the client that has started the container, and prints its output
    pub(crate) process: Process,
    docker: &'static Docker,
    name: String,
}

impl Container {
    #[track_caller]
    fn exec_words<'a>(&self, words: impl IntoIterator<Item = &'a str>, stdin: &str) -> Finished {
        let mut exec = self.docker.command(&["docker", "exec", "--interactive", &self.name, "env"]);
        exec.args(words);
        run(exec, stdin.as_bytes())
    }

    /// Runs a command in the container. Blanks separate its words.
    #[track_caller]
    pub(crate) fn exec(&self, line: &str, stdin: &str) -> Finished {
        self.exec_words(line.split(' '), stdin)
    }

    /// Runs a line of the shell in the container, as a health check with `CMD-SHELL` does.
    #[track_caller]
    pub(crate) fn shell(&self, line: &str) -> Finished {
        self.exec_words(["sh", "-c", line], "")
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.exec("/opt/container/health", "").status.success()
    }

    #[track_caller]
    pub(crate) fn wait_healthy(&mut self) {
        wait_until("a healthy container", || {
            self.process.assert_running();
            self.is_healthy()
        });
    }

    #[track_caller]
    pub(crate) fn wait_for_log(&mut self, text: &str) {
        wait_until(text, || {
            self.process.assert_running();
            self.process.log().contains(text)
        });
    }

    /// Sends SIGTERM to process 1, which must end with status 0. Returns all that the container has printed.
    #[track_caller]
    pub(crate) fn stop(mut self) -> String {
        self.docker.shell(&format!("docker kill --signal=TERM {}", self.name));
        assert_eq!(self.process.wait().code(), Some(0));
        self.process.log()
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // A container outlives the client that has started it.
        if self.process.exited().is_none() {
            let mut remove =
                self.docker.command(&["docker", "rm", "--force", "--volumes", &self.name]);
            let _ = remove.output();
        }
    }
}
