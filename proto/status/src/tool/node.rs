//! The `server.properties` of a node with `process.roles`. It stands for both services: it names the voters of the quorum, and
//! the folder of its own voter. The tools never judge the `zoo.cfg` in that folder, because each start writes it again.

use std::path::{Path, PathBuf};

use proto::kafka::listener::address_of;

use super::config_file::{ConfigFile, Kind};

/// The folder of the voter's data in the metadata directory. No partition's folder has such a name.
pub const QUORUM_FOLDER: &str = "__quorum";

pub(super) const ROLES: &str = "process.roles";
pub(super) const METADATA_DIR: &str = "metadata.log.dir";
const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

impl ConfigFile {
    fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        let entries = self.value(key).unwrap_or_default().split(',');
        entries.map(str::trim).filter(|entry| !entry.is_empty())
    }

    pub fn is_node(&self) -> bool {
        self.kind == Kind::Broker && self.value(ROLES).is_some()
    }

    /// Whether this file starts a broker, alone or as a role of its node.
    pub fn has_broker(&self) -> bool {
        if self.is_node() {
            return self.list(ROLES).any(|role| role == "broker");
        }
        self.kind == Kind::Broker
    }

    /// Returns the key with the id of the broker or node.
    pub fn id_key(&self) -> &'static str {
        self.broker().id_key()
    }

    /// Returns the id of the broker or node, unless it is left to ZooKeeper.
    pub fn broker_id(&self) -> Option<i64> {
        self.broker().id()
    }

    /// Returns the key with the addresses of ZooKeeper or of the voters.
    pub fn connect_key(&self) -> &'static str {
        if !self.is_node() {
            return "zookeeper.connect";
        }
        if self.value(VOTERS).is_some() { VOTERS } else { BOOTSTRAP_SERVERS }
    }

    /// Returns those addresses in the form of `zookeeper.connect`.
    pub fn connect_string(&self) -> Option<String> {
        let value = self.value(self.connect_key())?;
        if !self.is_node() {
            return Some(value.to_owned());
        }

        let entries = self.list(self.connect_key());
        let without_ids = entries.map(|entry| entry.split_once('@').map_or(entry, |(_, it)| it));
        Some(without_ids.map(address_of).collect::<Vec<_>>().join(","))
    }

    /// Returns the entries of `listeners` or `advertised.listeners` without those of the controllers.
    pub fn broker_listeners(&self, key: &str) -> Vec<&str> {
        self.broker().listeners(key)
    }

    /// Returns `metadata.log.dir` of a node, or else its first log directory.
    pub fn metadata_dir(&self) -> Option<PathBuf> {
        if !self.is_node() {
            return None;
        }
        let first = || Some(self.data_folders().into_iter().next()?.1);
        self.value(METADATA_DIR).map(str::to_owned).or_else(first).map(PathBuf::from)
    }

    /// Returns the data folder of the voter, if this is the file of a node with the role controller.
    pub fn quorum_dir(&self) -> Option<PathBuf> {
        if !self.list(ROLES).any(|role| role == "controller") {
            return None;
        }
        Some(self.metadata_dir()?.join(QUORUM_FOLDER))
    }

    /// Whether this is the file of a node that is more than a sample. Another user's folder may have anything.
    pub(super) fn is_formatted_node(&self) -> bool {
        let has_meta = |dir: &Path| dir.join("meta.properties").try_exists().unwrap_or(true);
        self.metadata_dir().is_some_and(|dir| has_meta(&dir))
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    fn file(text: &str) -> ConfigFile {
        ConfigFile::new(Kind::Broker, "f", &Properties::parse("f", text.as_bytes()).unwrap())
    }

    #[test]
    fn voter_has_its_folder_in_the_metadata_directory() {
        for (text, expected) in [
            ("process.roles=controller", Some("/tmp/kafka-logs/__quorum")),
            ("process.roles=broker, controller\nlog.dirs=/a,/b", Some("/a/__quorum")),
            ("process.roles=controller\nlog.dir=/a\nmetadata.log.dir=/m", Some("/m/__quorum")),
            ("process.roles=broker\nlog.dirs=/a", None),
            ("log.dirs=/a\nmetadata.log.dir=/m", None),
        ] {
            assert_eq!(file(text).quorum_dir(), expected.map(PathBuf::from), "{text}");
        }
    }

    #[test]
    fn node_has_its_own_keys_for_id_and_addresses() {
        let keys = "node.id=4\nbroker.id=5\ncontroller.quorum.voters=1@a:1, 2@[::1]:2\n\
                    controller.listener.names=C\nlisteners=c://:1,PLAINTEXT://:2,\n";
        let node = file(&format!("{keys}process.roles=broker"));
        assert_eq!(node.broker_id(), Some(4));
        assert_eq!(node.connect_string().unwrap(), "a:1,[::1]:2");
        assert_eq!(node.broker_listeners("listeners"), ["PLAINTEXT://:2"]);

        let broker = file(&format!("{keys}zookeeper.connect=z:1/k"));
        assert_eq!(broker.broker_id(), Some(5));
        assert_eq!(broker.connect_string().unwrap(), "z:1/k");
        assert_eq!(broker.broker_listeners("listeners").len(), 2);
    }
}
