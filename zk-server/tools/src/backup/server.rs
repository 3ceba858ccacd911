//! The server whose files the tool reads and fills: that of a `zoo.cfg`, or the voter of a Kafka node with `process.roles`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto::host_port::{connectable_host, join_host_port};
use proto::quorum::PortKind;
use proto_client::zk_client::ClientConfig;
use proto_security::tls::Connector;
use proto_status::tool::{ConfigFile, installed_nodes};
use zk_service::config::{self, JvmFlags, PeerLogin};
use zk_service::store::StoreConfig;
use zk_service::store::facade::VERSION_DIR;

use super::arguments::Options;
use super::error::ToolError;

pub(super) enum Server {
    /// with its `zoo.cfg`
    Ordinary(Option<PathBuf>),
    /// with its data folder, in which each start writes a `zoo.cfg`
    Voter(PathBuf),
}

impl Server {
    pub(super) fn find(options: &Options) -> Result<Self, ToolError> {
        let zoo_cfg = options.zoo_cfg.as_deref().map(Path::new);
        let ordinary = Self::Ordinary(zoo_cfg.map(Path::to_owned));
        let nodes = match zoo_cfg {
            Some(_) if options.is_zoo_cfg_default => installed_nodes(),
            Some(path) => Vec::from_iter(read_named_node(path)?),
            None => Vec::new(),
        };
        let Some(first) = nodes.first() else {
            return Ok(ordinary);
        };

        let voters = nodes.iter().filter_map(|node| Some((&node.path, node.quorum_dir()?)));
        let (mut files, mut folders): (Vec<_>, Vec<_>) = voters.unzip();
        if options.is_zoo_cfg_default && ordinary.has_data() {
            if folders.is_empty() {
                return Ok(ordinary);
            }
            files.extend(&options.zoo_cfg);
        }
        if files.len() > 1 {
            return Err(ToolError::SeveralServers(files.into_iter().cloned().collect()));
        }

        let folder = folders.pop().ok_or_else(|| ToolError::NoVoter(first.path.clone()))?;
        if folder.to_string_lossy().contains("${") {
            return Err(ToolError::VariableFolder(folder));
        }
        Ok(Self::Voter(folder))
    }

    fn has_data(&self) -> bool {
        let folders = self.folders("");
        folders.is_ok_and(|it| it.data_dir.join(VERSION_DIR).try_exists().unwrap_or(true))
    }

    fn zoo_cfg(&self) -> Option<PathBuf> {
        match self {
            Self::Ordinary(file) => file.clone(),
            Self::Voter(folder) => Some(folder.join("zoo.cfg")),
        }
    }

    /// Returns the `host:port` without TLS at which this machine reaches the server.
    pub(super) fn local_address(&self) -> Option<String> {
        let address = config::read_client_address(&self.zoo_cfg()?, PortKind::Plain)?;
        let host = connectable_host(address.host.as_deref().unwrap_or_default());
        Some(join_host_port(host, address.port))
    }

    /// Reads a key of the server's `zoo.cfg`.
    pub(super) fn value(&self, key: &str) -> Result<Option<String>, ToolError> {
        let Some(file) = self.zoo_cfg() else {
            return Ok(None);
        };
        let value = config::read_value(&file, key).map_err(ToolError::Config)?;
        Ok(value.filter(|value| !value.is_empty()))
    }

    /// Returns the data folders. `advice` follows the error for a missing `dataDir`.
    pub(super) fn folders(&self, advice: &'static str) -> Result<StoreConfig, ToolError> {
        if let Self::Voter(folder) = self {
            return Ok(StoreConfig::new(folder));
        }

        let data_dir = self.value("dataDir")?.ok_or(ToolError::NoDataDir { advice })?;
        let mut config = StoreConfig::new(Path::new(&data_dir));
        if let Some(log_dir) = self.value("dataLogDir")? {
            config.log_dir = log_dir.into();
        }
        Ok(config)
    }

    /// Gives a client the address, the TLS and the login with which the other voters reach this one.
    pub(super) fn reach_voter(&self, client: &mut ClientConfig) -> Result<(), ToolError> {
        let Self::Voter(folder) = self else {
            return Ok(());
        };

        // The certificate has the name in the list of voters. That line ends with the port for elections.
        let id = self.value("myid")?.unwrap_or_default();
        let line = self.value(&format!("server.{id}"))?.unwrap_or_default();
        if let Some((address, _)) = line.rsplit_once(':') {
            address.clone_into(&mut client.connect);
        }

        let loaded = config::load(&folder.join("zoo.cfg"), JvmFlags::default());
        let Some(voter) = loaded.map_err(ToolError::Config)?.0.voter else {
            return Ok(());
        };
        if let Some(settings) = voter.tls {
            client.tls = Some(Arc::new(Connector::new("zkBackup.sh", settings)?));
        }
        if let Some(PeerLogin::Password(login)) = voter.logins.and_then(|it| it.login.clone()) {
            client.login = Some(login);
        }
        Ok(())
    }
}

/// Returns the node that `--config` names, by its file or by a folder that has no `zoo.cfg`. The script has appended `/zoo.cfg`.
fn read_named_node(zoo_cfg: &Path) -> Result<Option<ConfigFile>, ToolError> {
    let named = zoo_cfg.parent().unwrap_or(zoo_cfg);
    if named.is_file() {
        let file = ConfigFile::read_as_running(&named.to_string_lossy())?;
        return if file.is_node() { Ok(Some(file)) } else { Err(ToolError::NoNode(file.path)) };
    }

    if zoo_cfg.exists() {
        return Ok(None);
    }
    let file = ConfigFile::read_as_running(&named.join("server.properties").to_string_lossy());
    Ok(file.ok().filter(ConfigFile::is_node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a test: writes a configuration")]
    fn restore_goes_to_the_port_on_which_the_server_listens() {
        for (lines, address) in [
            ("clientPort=5\nclientPortAddress=::", Some("localhost:5")),
            ("clientPort=5\nclientPortAddress=::1", Some("[::1]:5")),
            ("clientPort=5\nserver.1=a:1:2;10.0.0.1:5", Some("10.0.0.1:5")),
            ("server.1=a:1:2;5\nserver.2=a:3:4;2181", Some("localhost:5")),
            ("secureClientPort=6", None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("zoo.cfg");
            std::fs::write(&file, format!("dataDir={}\n{lines}", dir.path().display())).unwrap();
            std::fs::write(dir.path().join("myid"), "1").unwrap();

            let server = Server::Ordinary(Some(file));
            assert_eq!(server.local_address().as_deref(), address, "{lines}");
        }
    }
}
