//! Containers of one test, on the hosts of its own network: in a real runtime, or else in plain namespaces.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness::netns;
use harness::proc::{Finished, Process, repo_root, run, skipped, target_dir, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::images::{IMAGES, Image, texts};
use super::runtime::{NO_PRIVILEGES, Network, Runtime, host_address};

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
    pub(crate) tmpfs: Vec<String>,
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

    /// Returns the volumes of the image at which the service mounts nothing.
    pub(crate) fn anonymous_volumes<'a>(&self, image: &'a Image) -> Vec<&'a str> {
        let named = self.volumes.iter().filter_map(|one| one.split(':').nth(1));
        let mounted: Vec<&str> = named.chain(self.tmpfs.iter().map(String::as_str)).collect();
        let mut volumes = image.volumes();
        volumes.retain(|target| !mounted.contains(target));
        volumes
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

pub(crate) struct Engine {
    network: Network,
    dir: TempDir,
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
        let runtime = IMAGES.runtime.as_ref();
        println!("runtime: {}", runtime.map_or("namespaces", Runtime::name));
        let dir = tempfile::tempdir_in(target_dir()).unwrap();
        fs::create_dir(dir.path().join("volumes")).unwrap();
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for (host, name) in (1..).zip(HOSTS) {
            hosts += &format!("{} {name}\n", host_address(host));
        }
        fs::write(dir.path().join("volumes/hosts"), hosts).unwrap();
        let network = Network::new(runtime, HOSTS.len() as u8);
        Some(Self { network, dir })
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
        let name = format!("zktest{}c{number}", std::process::id());
        let mut images = IMAGES.unpacked.iter();
        let image = images.find(|image| image.tag == service.image).unwrap();
        let service = service.clone().mount("hosts:/etc/hosts");
        let (command, backend) = match &IMAGES.runtime {
            Some(runtime) => self.in_runtime(runtime, &name, image, &service),
            None => self.in_namespaces(number, image, &service),
        };
        let log = self.dir().join(format!("{name}.log"));
        Container {
            process: Process::spawn(&service.hostname, command, &log),
            backend,
            health_check: texts(&image.config["Healthcheck"]["Test"]).split_off(1),
        }
    }

    fn in_runtime(
        &self,
        runtime: &'static Runtime,
        name: &str,
        image: &Image,
        service: &Service,
    ) -> (Command, Backend) {
        let mut command = runtime.run_command();
        command.args(["--name", name, "--hostname", &service.hostname]);
        command.args(self.network.run_options(service.host()));
        command.args(NO_PRIVILEGES.iter().filter(|_| !service.is_unrestricted));
        command.args((!service.is_writable).then_some("--read-only"));
        command.args(service.tmpfs.iter().map(|one| format!("--tmpfs={one}")));
        command.args(service.user.iter().map(|user| format!("--user={user}")));
        command.args(service.variables().map(|one| format!("--env={one}")));
        for volume in &service.volumes {
            command.arg("--volume").arg(self.bind(image, volume));
        }
        command.arg(&service.image).args(&service.command);
        let name = name.to_owned();
        (command, Backend::Runtime { runtime, name })
    }

    fn in_namespaces(&self, number: usize, image: &Image, service: &Service) -> (Command, Backend) {
        let Network::Namespaces(net) = &self.network else {
            unreachable!("only Docker has another network");
        };
        let config = &image.config;
        let user = service.user.as_deref().or(config["User"].as_str()).unwrap();
        let mut command = Command::new(repo_root().join("integration-tests/packages/container"));
        command.args(service.is_unrestricted.then_some("--unrestricted"));
        command.args(service.is_writable.then_some("--writable"));
        command.arg(&image.root).args([&service.hostname, user]);
        command.arg(config["WorkingDir"].as_str().unwrap());
        // An engine gives an anonymous volume a name of 64 hexadecimal digits.
        let anonymous = service.anonymous_volumes(image).into_iter().enumerate();
        let anonymous = anonymous.map(|(at, target)| format!("{number:032x}{at:032x}:{target}"));
        let volumes = service.volumes.iter().cloned().chain(anonymous);
        command.args(volumes.map(|volume| self.bind(image, &volume)));
        command.args(service.tmpfs.iter().map(|target| format!("tmpfs:{target}")));
        let mut variables = texts(&config["Env"]);
        variables.extend(service.variables());
        command.arg("--").args(&variables).arg("--");
        command.args(texts(&config["Entrypoint"]));
        command.args(&service.command);
        let user = user.to_owned();
        let backend = Backend::Namespaces { user, variables };
        (net.on_host(service.host(), &command), backend)
    }
}

enum Backend {
    Runtime { runtime: &'static Runtime, name: String },
    Namespaces { user: String, variables: Vec<String> },
}

pub(crate) struct Container {
    pub(crate) process: Process,
    backend: Backend,
    health_check: Vec<String>,
}

impl Container {
    /// Process 1 of plain namespaces, once it runs below the image's root as the image's user.
    fn pid(&self) -> Option<u32> {
        let child = |pid: u32| {
            let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
            children.split(' ').next()?.parse::<u32>().ok()
        };
        let pid = child(child(self.process.pid())?)?;
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        (!status.contains("\nUid:\t0\t")).then_some(pid)
    }

    fn try_exec(&self, words: &[String], stdin: &str) -> Option<Finished> {
        let mut enter = match &self.backend {
            Backend::Runtime { runtime, name } => {
                runtime.command(&["exec", "--interactive", name, "/usr/bin/env"])
            }
            Backend::Namespaces { user, variables } => {
                let (uid, gid) = user.split_once(':').unwrap();
                let mut enter = Command::new("nsenter");
                enter.arg(format!("--target={}", self.pid()?));
                enter.args(["--mount", "--uts", "--ipc", "--net", "--pid"]);
                enter.args(["--root", "--wd", "--setuid", uid, "--setgid", gid]);
                enter.args(["/usr/bin/env", "-i"]).args(variables);
                enter
            }
        };
        enter.args(words);
        Some(run(enter, stdin.as_bytes()))
    }

    /// Runs a command in the container, as `docker exec` does.
    #[track_caller]
    pub(crate) fn exec(&self, line: &str, stdin: &str) -> Finished {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        self.try_exec(&words, stdin).expect("a running container")
    }

    /// Runs a line of the shell in the container, as a health check with `CMD-SHELL` does.
    #[track_caller]
    pub(crate) fn shell(&self, line: &str) -> Finished {
        let words = ["sh", "-c", line].map(str::to_owned);
        self.try_exec(&words, "").expect("a running container")
    }

    pub(crate) fn is_healthy(&self) -> bool {
        let checked = self.try_exec(&self.health_check, "");
        checked.is_some_and(|checked| checked.status.success())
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
        match &self.backend {
            Backend::Runtime { runtime, name } => {
                run(runtime.command(&["kill", "--signal=TERM", name]), b"").success();
            }
            Backend::Namespaces { .. } => {
                kill(Pid::from_raw(self.pid().unwrap() as i32), Signal::SIGTERM).unwrap();
            }
        }
        assert_eq!(self.process.wait().code(), Some(0));
        self.process.log()
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // A container outlives the client that has started it.
        if let (Backend::Runtime { runtime, name }, None) = (&self.backend, self.process.exited()) {
            let mut remove = runtime.command(&["rm", "--force", "--volumes", name]);
            let _ = remove.output();
        }
    }
}
