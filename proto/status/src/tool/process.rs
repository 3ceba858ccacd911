//! The servers that run on this machine, as `/proc` shows them: their files, arguments and environments.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use proto_runtime::process::proc::{self, ProcessDir};

use super::Kind;

/// A running server, ours or Apache's.
#[derive(Debug)]
pub(crate) struct ServerProcess {
    pub(crate) pid: u32,
    /// `broker`, `zk-server` or `java`
    pub(crate) name: String,
    pub(crate) user: u32,
    pub(crate) program: PathBuf,
    /// the working directory, unless the process is another user's
    pub(crate) folder: Option<PathBuf>,
    pub(crate) line: CommandLine,
}

/// The parts of a server's command line that decide its configuration.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CommandLine {
    pub(crate) kind: Kind,
    pub(crate) file: PathBuf,
    /// `key=value` of each `--override`
    pub(crate) overrides: Vec<String>,
    /// each `-Dname=value`
    pub(crate) properties: Vec<String>,
}

impl CommandLine {
    /// Returns `None` for a tool, for `--check`, and for a server without a file. `name` is the name of the program.
    fn parse(name: &str, words: &[&str]) -> Option<Self> {
        let ServerArguments { kind, file, overrides } = ServerArguments::parse(name, words)?;
        let properties = words.iter().filter(|word| word.starts_with("-D"));
        let properties = properties.map(|word| (*word).to_owned()).collect();
        Some(Self { kind, file: file?, overrides, properties })
    }
}

/// The name and the command line of a process that may be a server.
#[derive(Debug)]
pub struct Invocation {
    pub name: String,
    words: Vec<String>,
}

impl Invocation {
    pub fn read(pid: u32) -> Option<Self> {
        let process = ProcessDir::of(pid);
        let name = process.name().ok()?;
        // The command line of another process may be unreadable for as long as its disk hangs.
        if !["broker", "zk-server", "java"].contains(&name.as_str()) {
            return None;
        }
        Some(Self { name, words: process.command_line().unwrap_or_default() })
    }

    pub fn words(&self) -> Vec<&str> {
        self.words.iter().map(String::as_str).collect()
    }
}

/// The arguments of a server's main class.
#[derive(Debug)]
pub struct ServerArguments {
    pub kind: Kind,
    pub file: Option<PathBuf>,
    /// `key=value` of each `--override`
    pub overrides: Vec<String>,
}

impl ServerArguments {
    /// Returns `None` for a tool, and for `--check`. `name` is the name of the program.
    pub fn parse(name: &str, words: &[&str]) -> Option<Self> {
        let kind_of_class = |word: &str| match word.rsplit_once('.')?.1 {
            "Kafka" | "SupportedKafka" => Some(Kind::Broker),
            "QuorumPeerMain" | "ZooKeeperServerMain" => Some(Kind::ZooKeeper),
            _ => None,
        };
        // `zk-server` also runs ZooKeeper's tools, each under a name of its own.
        let started_as = Path::new(words.first()?).file_name()?.to_str()?;
        let (start, kind) = match name {
            "broker" => (0, Kind::Broker),
            "zk-server" if started_as == name || !started_as.starts_with("zk-") => {
                (0, Kind::ZooKeeper)
            }
            "java" => {
                words.iter().enumerate().find_map(|(at, word)| Some((at, kind_of_class(word)?)))?
            }
            _ => return None,
        };
        let mut files = Vec::new();
        let mut overrides = Vec::new();
        let mut rest = words[start + 1..].iter().copied();
        while let Some(word) = rest.next() {
            // The command of `zkServer.sh print-cmd` has all options for Java.
            let is_for_java = word.starts_with("-D")
                || word.starts_with("-X")
                || (kind == Kind::ZooKeeper && !word.starts_with("--"));
            if !word.starts_with('-') {
                files.push(word);
            } else if word == "--as-java" {
                rest.next();
            } else if !is_for_java {
                let text = word.trim_start_matches('-');
                let (option, value) = text
                    .split_once('=')
                    .map_or((text, None), |(option, value)| (option, Some(value)));
                if !"override".starts_with(option) {
                    return None;
                }
                overrides.extend(value.or_else(|| rest.next()).map(str::to_owned));
            }
        }

        // `zk-server PORT DATADIR` has no file.
        if kind == Kind::ZooKeeper && files.len() > 1 {
            files.clear();
        }
        Some(Self { kind, file: files.first().map(PathBuf::from), overrides })
    }
}

/// Returns no process if `/proc` cannot be read.
pub(crate) fn all_pids() -> impl Iterator<Item = u32> {
    proc::list_pids().into_iter().flatten()
}

/// Returns the device and the inode of a file.
pub(crate) fn identity(path: &Path) -> std::io::Result<(u64, u64)> {
    path.metadata().map(|file| (file.dev(), file.ino()))
}

impl ServerProcess {
    /// Whether the file was changed more than a second after this process started.
    pub(crate) fn is_older_than(&self, file: &Path) -> Option<bool> {
        let changed = std::fs::metadata(file).ok()?.modified().ok()?;
        let Ok(file_age) = changed.elapsed() else { return Some(true) };

        let started = ProcessDir::of(self.pid).start_since_boot().ok()?;
        let age = proc::uptime().ok()?.saturating_sub(started);
        Some(age > file_age + Duration::from_secs(1))
    }

    /// Returns the servers whose files this process sees, which excludes those in other containers.
    pub(crate) fn all() -> Vec<Self> {
        all_pids().filter_map(Self::read).collect()
    }

    /// Returns the server that was started with this file.
    pub(crate) fn with_file(path: &str) -> Option<Self> {
        let wanted = Path::new(path).canonicalize().ok()?;
        let has_file =
            |server: &Self| server.line.file.canonicalize().is_ok_and(|file| file == wanted);
        Self::all().into_iter().find(has_file)
    }

    fn read(pid: u32) -> Option<Self> {
        let invocation = Invocation::read(pid)?;
        let words = invocation.words();
        let mut line = CommandLine::parse(&invocation.name, &words)?;
        let process = ProcessDir::of(pid);
        let link = |name: &str| process.read_link(name).ok();
        let folder = link("cwd");
        line.file =
            std::path::absolute(folder.clone().unwrap_or_default().join(&line.file)).ok()?;

        let here = identity(&line.file).ok()?;
        let there = identity(&process.resolve_in_root(&line.file));
        if there.is_ok_and(|there| there != here) {
            return None;
        }

        Some(Self {
            pid,
            name: invocation.name.clone(),
            user: process.owner().ok()?,
            program: link("exe")
                .or_else(|| Path::new(words[0]).canonicalize().ok())
                .unwrap_or_default(),
            folder,
            line,
        })
    }

    /// Returns the variables that the process was started with. Those of another user's process are hidden.
    pub(crate) fn environment(&self) -> Vec<(String, String)> {
        ProcessDir::of(self.pid).environment().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: &str, line: &str) -> Option<CommandLine> {
        CommandLine::parse(name, &line.split(' ').collect::<Vec<_>>())
    }

    #[test]
    fn file_and_overrides_are_found_in_each_spelling() {
        for (name, line) in [
            ("broker", "/opt/broker f --override a=1 --override=b=2"),
            ("broker", "broker --as-java kafka.Kafka f --override a=1 --override b=2"),
            ("broker", "broker -override a=1 --over b=2 f"),
            ("java", "java -cp x.jar kafka.Kafka f --override a=1 --override b=2"),
        ] {
            let found = parse(name, line).unwrap();
            assert_eq!((found.kind, found.file), (Kind::Broker, "f".into()), "{line}");
            assert_eq!(found.overrides, ["a=1", "b=2"], "{line}");
        }
        let found =
            parse("zk-server", "zk-server -Da=1 -Xmx1g -server --as-java a.QuorumPeerMain f")
                .unwrap();
        assert_eq!((found.kind, found.properties), (Kind::ZooKeeper, vec!["-Da=1".to_owned()]));
    }

    #[test]
    fn tools_and_checks_are_not_servers() {
        for (name, line) in [
            ("broker", "broker --check f"),
            ("zk-server", "zk-server --check f"),
            ("broker", "broker --control stop-servers /opt/kafka f"),
            ("zk-server", "zk-cleanup f"),
            ("zk-server", "zk-server 2181 /data"),
            ("java", "java kafka.admin.TopicCommand f"),
        ] {
            assert_eq!(parse(name, line), None, "{line}");
        }
    }
}
