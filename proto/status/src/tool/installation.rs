//! The folders `zookeeper` and `kafka` of the installation that this program belongs to. Either may be missing.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto_runtime::process::console::env_var;
use proto_runtime::process::proc::ProcessDir;
use proto_runtime::process::runner::Service;

use super::process::ServerProcess;
use super::{ConfigFile, Kind, deployment};

/// The file that the entry point of the broker's image writes at each start.
pub(crate) const FILE_OF_IMAGE: &str = "/dev/shm/kafka/server.properties";

#[derive(Debug)]
pub struct Installation {
    pub(crate) zookeeper: PathBuf,
    pub kafka: PathBuf,
}

impl Installation {
    /// A program is in `lib` or `libs` of its service, whose folder may have any name. The other service is next to it.
    pub fn find() -> io::Result<Self> {
        let program = std::env::current_exe()?.canonicalize()?;
        let own = program.ancestors().nth(2).unwrap_or(Path::new("/"));
        Ok(if program.ends_with("zk-server") {
            Self { zookeeper: own.to_owned(), kafka: own.with_file_name("kafka") }
        } else {
            Self { zookeeper: own.with_file_name("zookeeper"), kafka: own.to_owned() }
        })
    }

    /// Whether a server runs a program of this installation. Any user can start one with any file, so only the servers of
    /// root, of this user, of a container's first process and of the owner of the logs count.
    fn has_server(&self, server: &ServerProcess) -> bool {
        let home = server.program.ancestors().nth(2);
        let is_home = |own: &&PathBuf| own.canonicalize().is_ok_and(|own| Some(&*own) == home);
        let Some(home) = [&self.zookeeper, &self.kafka].into_iter().find(is_home) else {
            return false;
        };
        let of_logs = home.join("logs").metadata().ok().map(|logs| logs.uid());
        let own = rustix::process::geteuid().as_raw();
        [Some(0), Some(own), ProcessDir::of(1).owner().ok(), of_logs].contains(&Some(server.user))
    }

    /// Returns the files of this installation's running servers. For a service that does not run, it returns the file that
    /// a start would read. Nodes need no ZooKeeper, so next to them only a running one counts.
    fn config_files(&self, kinds: &[Kind]) -> Vec<PathBuf> {
        let mut servers = ServerProcess::all();
        servers.retain(|server| self.has_server(server));
        let of_kind = |kind: &Kind| {
            let running = servers.iter().filter(|server| server.line.kind == *kind);
            let mut files: BTreeSet<PathBuf> =
                running.map(|server| server.line.file.clone()).collect();
            if files.is_empty() {
                files.insert(match kind {
                    Kind::Broker => self.broker_file(),
                    _ => self.zoo_cfg(),
                });
            }
            files
        };

        let is_node = |path: &PathBuf| {
            let file = ConfigFile::read_as_running(&path.to_string_lossy());
            file.is_ok_and(|file| file.is_formatted_node())
        };
        let has_only_nodes = kinds.contains(&Kind::Broker)
            && servers.iter().all(|server| server.line.kind == Kind::Broker)
            && of_kind(&Kind::Broker).iter().all(is_node);
        let kinds = if has_only_nodes { &[Kind::Broker] } else { kinds };
        kinds.iter().flat_map(of_kind).filter(|file| file.exists()).collect()
    }

    /// In the container image the file in `config` is only a sample. Root in `docker exec` may not inspect the broker's process.
    fn broker_file(&self) -> PathBuf {
        let written = Path::new(FILE_OF_IMAGE);
        if Path::new("/opt/container/start").exists() && written.exists() {
            written.to_owned()
        } else {
            let deployed = deployment::find_config(Service::Kafka, &self.kafka);
            deployed.unwrap_or_else(|| self.kafka.join("config/server.properties"))
        }
    }

    /// Returns the file that `zkServer.sh` starts with. The container image sets `ZOOCFGDIR`.
    fn zoo_cfg(&self) -> PathBuf {
        let variable = |name| {
            // `docker --env-file` leaves quotes around values.
            let value = env_var(name)?.trim_matches(['"', '\'']).to_owned();
            Some(value).filter(|value| !value.is_empty())
        };
        let folder =
            variable("ZOOCFGDIR").map_or_else(|| self.zookeeper.join("conf"), PathBuf::from);
        let named = folder.join(variable("ZOOCFG").as_deref().unwrap_or("zoo.cfg"));
        let default = self.zookeeper.join("conf/zoo.cfg");
        if named != default && named.exists() {
            return named;
        }
        deployment::find_config(Service::ZooKeeper, &self.zookeeper).unwrap_or(default)
    }
}

/// Returns the files of the installation's nodes, unless it also has other servers.
pub fn installed_nodes() -> Vec<ConfigFile> {
    let paths = config_paths(&[], &[Kind::ZooKeeper, Kind::Broker]);
    let read_node = |path: &String| {
        ConfigFile::read_as_running(path).ok().filter(ConfigFile::is_formatted_node)
    };
    paths.iter().map(read_node).collect::<Option<_>>().unwrap_or_default()
}

/// Returns the files of `--config`, or else the installation's files of these kinds. A folder stands for its `zoo.cfg` and
/// `server.properties`.
pub(crate) fn config_paths(named: &[String], kinds: &[Kind]) -> Vec<String> {
    let existing = |files: [PathBuf; 2]| -> Vec<String> {
        let files = files.iter().zip([Kind::ZooKeeper, Kind::Broker]);
        let files = files.filter(|(file, kind)| kinds.contains(kind) && file.exists());
        files.map(|(file, _)| file.display().to_string()).collect()
    };
    if named.is_empty() {
        let files = Installation::find().map(|own| own.config_files(kinds));
        let files = files.into_iter().flatten();
        return files.map(|file| file.display().to_string()).collect();
    }

    let expand = |path: &String| {
        let inside =
            existing(["zoo.cfg", "server.properties"].map(|name| Path::new(path).join(name)));
        if inside.is_empty() { vec![path.clone()] } else { inside }
    };
    named.iter().flat_map(expand).collect()
}
