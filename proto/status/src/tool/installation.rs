//! The folders `zookeeper` and `kafka` of the installation that this program belongs to. Either may be missing.

use std::io;
use std::path::{Path, PathBuf};

use proto_runtime::process::console::env_var;

use super::Kind;

#[derive(Debug)]
pub(crate) struct Installation {
    pub(crate) zookeeper: PathBuf,
    pub(crate) kafka: PathBuf,
}

impl Installation {
    /// A program is in `lib` or `libs` of its service, whose folder may have any name. The other service is next to it.
    pub(crate) fn find() -> io::Result<Self> {
        let program = std::env::current_exe()?.canonicalize()?;
        let own = program.ancestors().nth(2).unwrap_or(Path::new("/"));
        Ok(match program.ends_with("zk-server") {
            true => Self {
                zookeeper: own.to_owned(),
                kafka: own.with_file_name("kafka"),
            },
            false => Self {
                zookeeper: own.with_file_name("zookeeper"),
                kafka: own.to_owned(),
            },
        })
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
        match named.exists() {
            true => named,
            false => self.zookeeper.join("conf/zoo.cfg"),
        }
    }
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
        let installed = Installation::find();
        let files =
            installed.map(|own| [own.zoo_cfg(), own.kafka.join("config/server.properties")]);
        return files.map(existing).unwrap_or_default();
    }
    let expand = |path: &String| {
        let inside =
            existing(["zoo.cfg", "server.properties"].map(|name| Path::new(path).join(name)));
        if inside.is_empty() {
            vec![path.clone()]
        } else {
            inside
        }
    };
    named.iter().flat_map(expand).collect()
}
