//! The part of a container engine that the tests need: images are unpacked, and containers run on the hosts of a network.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::netns::Net;
use harness::proc::{Finished, Process, repo_root, run, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

/// Names of the hosts 1 to 6.
pub(crate) const HOSTS: [&str; 6] = ["zoo1", "zoo2", "zoo3", "kafka1", "kafka2", "kafka3"];

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn untar(archive: &Path, folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xpf").arg(archive).arg("-C").arg(folder);
    run(tar, b"").success();
}

fn texts(list: &Value) -> Vec<String> {
    serde_json::from_value(list.clone()).unwrap()
}

/// Returns the path of a blob in the layout, after a check of its size and its digest.
fn blob(layout: &Path, descriptor: &Value) -> String {
    let digest = descriptor["digest"].as_str().unwrap();
    let path = format!("blobs/{}", digest.replace(':', "/"));
    let file = layout.join(&path);
    assert_eq!(descriptor["size"], file.metadata().unwrap().len());
    let mut sum = Command::new("sha256sum");
    sum.arg(file);
    assert_eq!(digest, format!("sha256:{}", &run(sum, b"").success()[..64]));
    path
}

struct Image {
    tag: String,
    root: PathBuf,
    config: Value,
}

impl Image {
    fn unpack(archive: &Path, dir: &Path) -> Self {
        let (layout, root) = (dir.join("layout"), dir.join("root"));
        untar(archive, &layout);
        let version = read_json(&layout.join("oci-layout"));
        assert_eq!(version["imageLayoutVersion"], "1.0.0");
        let entry = &read_json(&layout.join("index.json"))["manifests"][0];
        let manifest = read_json(&layout.join(blob(&layout, entry)));
        let config_path = blob(&layout, &manifest["config"]);
        let config = read_json(&layout.join(&config_path));
        assert_eq!(config["architecture"], entry["platform"]["architecture"]);
        let docker = &read_json(&layout.join("manifest.json"))[0];
        assert_eq!(docker["Config"], config_path);
        for (at, layer) in manifest["layers"].as_array().unwrap().iter().enumerate() {
            let path = blob(&layout, layer);
            assert_eq!(config["rootfs"]["diff_ids"][at], layer["digest"]);
            assert_eq!(docker["Layers"][at], path);
            untar(&layout.join(path), &root);
        }
        Self {
            tag: texts(&docker["RepoTags"]).remove(0),
            root,
            config: config["config"].clone(),
        }
    }
}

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
}

pub(crate) struct Engine {
    images: Vec<Image>,
    net: Net,
    dir: PathBuf,
    started: usize,
}

impl Engine {
    pub(crate) fn new(dir: &Path, archives: &[PathBuf]) -> Self {
        let net = Net::new(HOSTS.len() as u8).unwrap();
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for (host, name) in (1..).zip(HOSTS) {
            hosts += &format!("{} {name}\n", net.addr(host));
        }
        let mut images = Vec::new();
        for (at, archive) in archives.iter().enumerate() {
            let image = Image::unpack(archive, &dir.join(format!("image{at}")));
            fs::write(image.root.join("etc/hosts"), &hosts).unwrap();
            images.push(image);
        }
        fs::create_dir(dir.join("volumes")).unwrap();
        Self {
            images,
            net,
            dir: dir.to_owned(),
            started: 0,
        }
    }

    pub(crate) fn volume(&self, name: &str) -> PathBuf {
        self.dir.join("volumes").join(name)
    }

    /// Starts a new container. A new volume is a copy of its folder in the image.
    pub(crate) fn start(&mut self, service: &Service) -> Container {
        self.started += 1;
        let mut images = self.images.iter();
        let image = images.find(|image| image.tag == service.image).unwrap();
        let config = &image.config;
        let user = service.user.as_deref().or(config["User"].as_str()).unwrap();
        let mut command = Command::new(repo_root().join("integration-tests/packages/container"));
        command.arg(&image.root).args([&service.hostname, user]);
        command.arg(config["WorkingDir"].as_str().unwrap());
        let anonymous = config["Volumes"].as_object().unwrap().keys().enumerate();
        let anonymous = anonymous.map(|(at, target)| format!("{}.{at}:{target}", self.started));
        // Named volumes are mounted later, over the anonymous ones.
        for volume in anonymous.chain(service.volumes.iter().cloned()) {
            let (name, target) = volume.split_once(':').unwrap();
            let source = self.volume(name);
            if !source.exists() {
                let mut copy = Command::new("cp");
                copy.arg("-a").arg(image.root.join(&target[1..]));
                copy.arg(&source);
                run(copy, b"").success();
            }
            command.arg(format!("{}:{target}", source.display()));
        }
        let mut variables = texts(&config["Env"]);
        let own = service.environment.iter();
        variables.extend(own.map(|(name, value)| format!("{name}={value}")));
        command.arg("--").args(&variables).arg("--");
        command.args(texts(&config["Entrypoint"]));
        command.args(&service.command);
        let host = HOSTS.iter().position(|name| *name == service.hostname);
        let command = self.net.on_host(host.unwrap() as u8 + 1, &command);
        let log = self.dir.join(format!("{}.log", self.started));
        Container {
            process: Process::spawn(&service.hostname, command, &log),
            user: user.to_owned(),
            variables,
            health_check: texts(&config["Healthcheck"]["Test"]).split_off(1),
        }
    }
}

pub(crate) struct Container {
    pub(crate) process: Process,
    user: String,
    variables: Vec<String>,
    health_check: Vec<String>,
}

impl Container {
    /// Process 1 of the container, once it runs below the image's root as the image's user.
    pub(crate) fn pid(&self) -> Option<u32> {
        let child = |pid: u32| {
            let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
            children.split(' ').next()?.parse::<u32>().ok()
        };
        let pid = child(child(self.process.pid())?)?;
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        (!status.contains("\nUid:\t0\t")).then_some(pid)
    }

    fn try_exec(&self, words: &[String], stdin: &str) -> Option<Finished> {
        let (uid, gid) = self.user.split_once(':').unwrap();
        let mut enter = Command::new("nsenter");
        enter.arg(format!("--target={}", self.pid()?));
        enter.args(["--mount", "--uts", "--ipc", "--net", "--pid"]);
        enter.args(["--root", "--wd", "--setuid", uid, "--setgid", gid]);
        enter.args(["/usr/bin/env", "-i"]).args(&self.variables);
        enter.args(words);
        Some(run(enter, stdin.as_bytes()))
    }

    /// Runs a command in the container, as `docker exec` does.
    #[track_caller]
    pub(crate) fn exec(&self, line: &str, stdin: &str) -> Finished {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        self.try_exec(&words, stdin).expect("a running container")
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
        kill(Pid::from_raw(self.pid().unwrap() as i32), Signal::SIGTERM).unwrap();
        assert_eq!(self.process.wait().code(), Some(0));
        self.process.log()
    }
}
