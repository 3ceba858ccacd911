//! The content of `meta.properties`, by which a folder names its cluster, its broker and the kind of its data. Mirrors
//! org.apache.kafka.metadata.properties.MetaProperties.

use std::path::Path;

use proto::java::properties::{Properties, PropertiesError, escape_value};
use proto::java::text::trim;

pub const FILE_NAME: &str = "meta.properties";

/// The version of a node's folder. It is no number, so Apache's broker refuses the folder. With a version that it knows, it
/// would start without topics and discard the partitions.
const NODE_VERSION: &str = "quorum-1";
const KRAFT_VERSION: &str = "1";

/// The kind of server that a folder belongs to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Owner {
    /// a broker with `zookeeper.connect`
    #[default]
    Broker,
    /// a node with `process.roles`
    Node,
}

impl Owner {
    pub fn version(self) -> &'static str {
        match self {
            Self::Broker => "0",
            Self::Node => NODE_VERSION,
        }
    }

    fn id_key(self) -> &'static str {
        match self {
            Self::Broker => "broker.id",
            Self::Node => "node.id",
        }
    }
}

/// Reason why a server must not use a folder.
#[derive(Debug, thiserror::Error)]
pub enum MetaError {
    #[error(transparent)]
    Malformed(#[from] PropertiesError),
    #[error("{file}: {key}={value} is not a number")]
    NoNumber { file: String, key: &'static str, value: String },
    #[error(
        "Found unexpected version in {0}: Apache Kafka has written this folder in KRaft mode, and this broker cannot read such \
         data, so keep the folder for Apache's broker and name another one in log.dirs"
    )]
    KRaft(String),
    #[error(
        "Found unexpected version in {file}: this broker does not know version={version}, so use the release that has written \
         the folder"
    )]
    UnknownVersion { file: String, version: String },
    #[error(
        "{0} belongs to a cluster with a ZooKeeper of its own, and process.roles would give it a second, empty quorum: start it \
         from its file with zookeeper.connect, or name other folders in log.dirs"
    )]
    OfBroker(String),
    #[error(
        "{0} belongs to a node with process.roles: start it from its own file, or turn it into an ordinary broker with \
         kafka-storage.sh convert"
    )]
    OfNode(String),
}

/// Content of a folder's `meta.properties`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetaProperties {
    pub owner: Owner,
    pub cluster_id: Option<String>,
    /// `broker.id`, or a node's `node.id`
    pub broker_id: Option<i32>,
    /// all further keys, such as `directory.id` and those that a later version writes
    pub other: Vec<(String, String)>,
}

impl MetaProperties {
    /// Parses the file of a folder that must belong to this kind of server.
    pub fn parse_for(owner: Owner, path: &Path, bytes: &[u8]) -> Result<Self, MetaError> {
        let meta = Self::parse(path, bytes)?;
        let file = path.display().to_string();
        match meta.owner {
            found if found == owner => Ok(meta),
            Owner::Broker => Err(MetaError::OfBroker(file)),
            Owner::Node => Err(MetaError::OfNode(file)),
        }
    }

    pub fn parse(path: &Path, bytes: &[u8]) -> Result<Self, MetaError> {
        let file = path.display().to_string();
        let properties = Properties::parse(&file, bytes)?;
        let owner = match properties.value("version").map(trim) {
            None | Some("0") => Owner::Broker,
            Some(NODE_VERSION) => Owner::Node,
            Some(KRAFT_VERSION) => return Err(MetaError::KRaft(file)),
            Some(version) => {
                return Err(MetaError::UnknownVersion { file, version: version.to_owned() });
            }
        };

        let mut meta = Self { owner, ..Self::default() };
        for property in properties.iter() {
            let value = trim(&property.value).to_owned();
            match property.key.as_str() {
                "version" => {}
                "cluster.id" => meta.cluster_id = Some(value),
                key if key == owner.id_key() => {
                    let Ok(id) = value.parse() else {
                        return Err(MetaError::NoNumber { file, key: owner.id_key(), value });
                    };
                    meta.broker_id = Some(id);
                }
                key => meta.other.push((key.to_owned(), value)),
            }
        }
        Ok(meta)
    }

    /// Returns the value of one of the further keys.
    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.other.iter().find(|(name, _)| name == key);
        found.map(|(_, value)| value.as_str())
    }

    pub fn set(&mut self, key: &str, value: &str) {
        self.remove(key);
        self.other.push((key.to_owned(), value.to_owned()));
    }

    pub fn remove(&mut self, key: &str) {
        self.other.retain(|(name, _)| name != key);
    }

    pub fn to_text(&self) -> String {
        let line = |key: &str, value: &str| format!("{key}={}", escape_value(value));

        let mut lines = vec![line("version", self.owner.version())];
        lines.extend(self.cluster_id.as_ref().map(|id| line("cluster.id", id)));
        lines.extend(self.broker_id.map(|id| line(self.owner.id_key(), &id.to_string())));
        lines.extend(self.other.iter().map(|(key, value)| line(key, value)));
        lines.sort();
        format!("#\n{}\n", lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn parse_for(owner: Owner, text: &str) -> Result<MetaProperties, MetaError> {
        MetaProperties::parse_for(owner, Path::new("f"), text.as_bytes())
    }

    #[test]
    fn each_kind_of_server_opens_only_its_own_folders() {
        assert!(parse_for(Owner::Broker, "broker.id=1").is_ok());
        assert_matches!(parse_for(Owner::Node, "broker.id=1"), Err(MetaError::OfBroker(_)));
        assert_matches!(parse_for(Owner::Broker, "version=quorum-1"), Err(MetaError::OfNode(_)));

        for owner in [Owner::Broker, Owner::Node] {
            assert_matches!(parse_for(owner, "version=1"), Err(MetaError::KRaft(_)));
            let later = parse_for(owner, "version=quorum-2");
            assert_matches!(later, Err(MetaError::UnknownVersion { .. }));
        }
    }

    #[test]
    fn typed_cluster_id_stays_text() {
        let cluster_id = Some("caf\u{e9}\\\nversion=0".to_owned());
        let meta =
            MetaProperties { owner: Owner::Node, cluster_id, broker_id: Some(7), other: vec![] };
        assert_eq!(parse_for(Owner::Node, &meta.to_text()).unwrap(), meta);
    }
}
