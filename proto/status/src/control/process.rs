//! The servers that a script may signal. A server counts even if its configuration file is gone or unreadable.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Uid, User};
use proto_runtime::process::proc::ProcessDir;
use proto_runtime::process::runner::Service;

use super::{AWAIT_ADDRESSES, OPTION};
use crate::tool::Kind;
use crate::tool::config_file::read_properties;
use crate::tool::process::{Invocation, ServerArguments, all_pids, identity};

/// The folders with Apache's jars in an installation. The second is that of Confluent's layout.
const JAR_FOLDERS: [&str; 2] = ["libs", "share/java/kafka"];
const ID_KEYS: [&str; 2] = ["broker.id", "node.id"];

/// A server of any user, ours or Apache's.
#[derive(Debug)]
pub struct RunningServer {
    pub pid: u32,
    invocation: Invocation,
    arguments: ServerArguments,
}

impl RunningServer {
    pub fn all(service: Service) -> Vec<Self> {
        all_pids().filter_map(|pid| Self::read(service, pid)).collect()
    }

    /// Returns `None` if the process is not a server of `service`, or runs in another container.
    pub fn read(service: Service, pid: u32) -> Option<Self> {
        let invocation = Invocation::read(pid)?;
        let arguments = ServerArguments::parse(&invocation.name, &invocation.words())?;
        Self::new(service, pid, invocation, arguments)
    }

    /// Returns the processes in which start scripts wait for the addresses of their servers. The end of one ends its script.
    pub fn waiting_starts(service: Service) -> Vec<Self> {
        all_pids().filter_map(|pid| Self::read_start(service, pid)).collect()
    }

    fn read_start(service: Service, pid: u32) -> Option<Self> {
        let invocation = Invocation::read(pid)?;
        let servers_words = match invocation.words()[..] {
            [program, OPTION, AWAIT_ADDRESSES, ref rest @ ..] => [&[program], rest].concat(),
            [program, OPTION, "start", _home, file, ..] => vec![program, file],
            _ => return None,
        };
        let arguments = ServerArguments::parse(&invocation.name, &servers_words)?;
        Self::new(service, pid, invocation, arguments)
    }

    fn new(
        service: Service,
        pid: u32,
        invocation: Invocation,
        arguments: ServerArguments,
    ) -> Option<Self> {
        let kind = match service {
            Service::Kafka => Kind::Broker,
            Service::ZooKeeper => Kind::ZooKeeper,
        };

        // A process in a container has a second number there, and its paths mean other files.
        let numbers = ProcessDir::of(pid).status().ok().and_then(|status| status.nspid);
        if arguments.kind != kind || numbers.is_some_and(|numbers| numbers.len() > 1) {
            return None;
        }

        Some(Self { pid, invocation, arguments })
    }

    fn folder(&self) -> ProcessDir {
        ProcessDir::of(self.pid)
    }

    /// Returns a path of the command line in a form that this process can open.
    fn resolve(&self, path: &Path) -> PathBuf {
        self.folder().join("cwd").join(path)
    }

    pub fn config_file(&self) -> Option<PathBuf> {
        Some(self.resolve(self.arguments.file.as_ref()?))
    }

    /// Whether the server uses this file, and the network of this process.
    pub fn serves_file(&self, file: &Path) -> bool {
        let Some(own) = &self.arguments.file else {
            return false;
        };

        // Only root and the server's user can inspect its namespaces.
        let root = self.folder().join("root");
        if !root.exists() {
            return is_same_file(&self.resolve(own), file);
        }

        let seen_by_server = match own.strip_prefix("/") {
            Ok(below_root) => root.join(below_root),
            Err(_) => self.resolve(own),
        };
        let network = self.folder().join("ns/net");
        is_same_file(&seen_by_server, file)
            && is_same_file(&network, &ProcessDir::own().join("ns/net"))
    }

    /// Whether the server runs `program`, or Apache's jars of the installation in `home`.
    pub(super) fn belongs_to(&self, home: &Path, program: &Path) -> bool {
        if self.invocation.name != "java" {
            return self.program().is_some_and(|own| own == program);
        }

        let class_path = self.class_path().unwrap_or_default();
        let mut folders = class_path.split(':').filter_map(|entry| Path::new(entry).parent());
        folders.any(|folder| {
            let folder = self.resolve(folder);
            JAR_FOLDERS.iter().any(|jars| is_same_file(&folder, &home.join(jars)))
        })
    }

    fn program(&self) -> Option<PathBuf> {
        // The link of another user's process is hidden.
        let Ok(target) = self.folder().read_link("exe") else {
            return Path::new(self.invocation.words().first()?).canonicalize().ok();
        };

        // An upgrade replaces the file of a running program.
        let replaced = target.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
        Some(replaced.map_or_else(|| target.clone(), PathBuf::from))
    }

    fn class_path(&self) -> Option<String> {
        let words = self.invocation.words();
        let option =
            words.windows(2).rfind(|pair| ["-cp", "-classpath", "--class-path"].contains(&pair[0]));
        if let Some(pair) = option {
            return Some(pair[1].to_owned());
        }

        let mut variables = self.folder().environment().ok()?.into_iter();
        variables.find(|(name, _)| name == "CLASSPATH").map(|(_, value)| value)
    }

    pub(super) fn broker_id(&self) -> Option<String> {
        self.configured_value(&ID_KEYS)
    }

    pub(super) fn roles(&self) -> Option<String> {
        self.configured_value(&["process.roles"])
    }

    /// Returns the value of any of these synonyms. An `--override` outranks the file.
    fn configured_value(&self, keys: &[&str]) -> Option<String> {
        let mut overrides = self.arguments.overrides.iter().filter_map(|text| text.split_once('='));
        if let Some((_, value)) = overrides.rfind(|(key, _)| keys.contains(&key.trim())) {
            return Some(value.trim().to_owned());
        }

        let properties = read_properties(self.config_file()?.to_str()?).ok()?;
        let properties = crate::tool::sample::resolve(properties, &self.arguments.overrides);
        keys.iter().find_map(|key| properties.trimmed_value(key)).map(str::to_owned)
    }

    /// Sends a signal. `None` only tests the permission. A server that has ended meanwhile is not an error.
    pub fn signal(&self, signal: Option<Signal>) -> nix::Result<()> {
        let pid = i32::try_from(self.pid).map_err(|_| nix::Error::EINVAL)?;
        match kill(Pid::from_raw(pid), signal) {
            Err(nix::Error::ESRCH) => Ok(()),
            result => result,
        }
    }

    /// Whether all threads have ended, so that the ports and locks are free. The parent may not have noticed that yet.
    pub fn has_ended(&self) -> bool {
        match self.folder().status() {
            Ok(status) => status.state.starts_with('Z') && status.threads == 1,
            // A file of an unknown form still shows that the process exists.
            Err(error) => error.kind() != ErrorKind::InvalidData,
        }
    }

    pub fn owner(&self) -> String {
        owner_of(self.folder().path()).unwrap_or_else(|| "another user".to_owned())
    }
}

/// Whether both paths lead to one existing file.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    identity(one).is_ok_and(|one| identity(other).is_ok_and(|other| one == other))
}

/// Returns the name of a file's owner, or the number of a user without a name.
pub fn owner_of(path: &Path) -> Option<String> {
    let id = path.metadata().ok()?.uid();
    let user = User::from_uid(Uid::from_raw(id)).ok().flatten();
    Some(user.map_or_else(|| id.to_string(), |user| user.name))
}
