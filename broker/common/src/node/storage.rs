//! Formats the folders of a node, and checks them before a start. Mirrors org.apache.kafka.metadata.storage.Formatter and
//! KafkaRaftServer.initializeLogDirs.
//!
//! Both read all folders before they change any, so a refusal leaves every byte as it was.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use proto::kafka::Uuid;
use proto_status::tool::sample;

use super::files::create_data_folder;
use super::{FileError, QUORUM_FOLDER, quorum_dir, read_if_exists, write_private, write_public};
use crate::config::node::{BOOTSTRAP_SERVERS, InitialVoters, Node, VOTERS};
use crate::config::{ConfigError, KafkaConfig};
use crate::meta_properties::{FILE_NAME, MetaError, MetaProperties, Owner};

/// Key of `meta.properties` with the random id that the cluster got when it first formed. A typed cluster id is the same after
/// each format, so only this one shows that the quorum's data was lost.
pub const INSTANCE_ID: &str = "cluster.instance.id";
/// Key of `meta.properties` with [`InitialVoters`].
pub const INITIAL_VOTERS: &str = "initial.voters";
/// Key of `meta.properties` with the folder to which `kafka-storage.sh convert` moves the quorum's data.
pub const CONVERTED_TO: &str = "converted.to";
const DIRECTORY_ID: &str = "directory.id";

/// The folder of the metadata log that Apache Kafka has in KRaft mode.
const KRAFT_LOG: &str = "__cluster_metadata-0";
/// The file in the quorum's folder with the users that a new cluster begins with.
const INITIAL_USERS: &str = "initial-users.json";

/// The settings of each user, as `/config/users` has them: a credential for each SCRAM mechanism.
pub type Users = BTreeMap<String, BTreeMap<String, String>>;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Meta(#[from] MetaError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(
        "No `meta.properties` found in {}: if its disk is not mounted, mount it, and otherwise format a new node with \
         kafka-storage.sh format", .0.display()
    )]
    Unformatted(PathBuf),
    #[error(
        "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.",
        .0.display()
    )]
    Formatted(PathBuf),
    #[error("{} has no {key}", .dir.join(FILE_NAME).display())]
    Incomplete { dir: PathBuf, key: &'static str },
    #[error("Invalid {key} in: {}. Expected {expected}, but read {found}", .dir.join(FILE_NAME).display())]
    Differs { dir: PathBuf, key: &'static str, expected: String, found: String },
    #[error("{} is damaged: {why}", .file.display())]
    Damaged { file: PathBuf, why: String },
    #[error(
        "this controller was formatted without voters, and a running quorum takes no further ones: name all voters in {VOTERS}, \
         in the place of {BOOTSTRAP_SERVERS}"
    )]
    NoVoters,
    #[error(
        "Found unexpected metadata location {}: the controller would start without this data, so name {} in metadata.log.dir",
        .0.join(QUORUM_FOLDER).display(), .0.display()
    )]
    MisplacedQuorum(PathBuf),
    #[error(
        "the conversion of this node is unfinished: run kafka-storage.sh convert again, with --to {0} and --execute"
    )]
    Converting(String),
}

/// A folder of a node.
#[derive(Debug)]
pub struct Folder {
    pub path: PathBuf,
    /// `None` before the format
    pub meta: Option<MetaProperties>,
}

/// Returns the metadata directory, and then the other log directories.
pub fn folder_paths(config: &KafkaConfig, node: &Node) -> Vec<PathBuf> {
    let log_dirs = config.log_dirs.iter().map(PathBuf::from);
    let mut paths = vec![node.metadata_dir.clone()];
    paths.extend(log_dirs.filter(|dir| *dir != node.metadata_dir));
    paths
}

/// Reads a folder's `meta.properties`, and refuses the data of any other kind of server.
pub fn read_folder(path: &Path) -> Result<Folder, StorageError> {
    let file = path.join(FILE_NAME);
    let meta = match read_if_exists(&file)? {
        Some(bytes) => Some(MetaProperties::parse_for(Owner::Node, &file, &bytes)?),
        None => None,
    };

    let kraft_log = path.join(KRAFT_LOG);
    if kraft_log.exists() {
        return Err(MetaError::KRaft(kraft_log.display().to_string()).into());
    }
    Ok(Folder { path: path.to_owned(), meta })
}

/// Refuses a voter's data outside the metadata directory, as after a change of the order in `log.dirs`.
fn check_quorum_location(config: &KafkaConfig, node: &Node) -> Result<(), StorageError> {
    let metadata_dir = node.metadata_dir.canonicalize().ok();
    let is_misplaced = |path: &PathBuf| {
        path.join(QUORUM_FOLDER).exists() && path.canonicalize().ok() != metadata_dir
    };
    let misplaced = folder_paths(config, node).into_iter().find(is_misplaced);
    misplaced.map_or(Ok(()), |path| Err(StorageError::MisplacedQuorum(path)))
}

/// Checks that a formatted folder belongs to this node of this cluster.
fn check_ids(
    dir: &Path,
    meta: &MetaProperties,
    node: &Node,
    cluster_id: &str,
) -> Result<(), StorageError> {
    let check = |key, found: Option<String>, expected: String| match found {
        Some(found) if found == expected => Ok(()),
        Some(found) => Err(StorageError::Differs { dir: dir.to_owned(), key, expected, found }),
        None => Err(StorageError::Incomplete { dir: dir.to_owned(), key }),
    };
    check("cluster.id", meta.cluster_id.clone(), cluster_id.to_owned())?;
    check("node.id", meta.broker_id.map(|id| id.to_string()), node.id.to_string())
}

/// The options of a format.
#[derive(Debug, Default)]
pub struct Format {
    /// as it was typed
    pub cluster_id: String,
    pub voters: Option<InitialVoters>,
    pub users: Users,
    /// whether formatted folders are passed over, where they otherwise stop the format
    pub ignores_formatted: bool,
    /// whether the folders get [`sample::MARK`]
    pub is_of_sample: bool,
}

impl Format {
    /// Formats the folders that have no `meta.properties`, and returns them.
    pub fn run(
        &self,
        config: &KafkaConfig,
        node: &Node,
        mut new_id: impl FnMut() -> Uuid,
    ) -> Result<Vec<PathBuf>, StorageError> {
        check_quorum_location(config, node)?;

        let mut blank = Vec::new();
        let mut first_formatted = None;
        for path in folder_paths(config, node) {
            match read_folder(&path)?.meta {
                Some(meta) => {
                    check_ids(&path, &meta, node, &self.cluster_id)?;
                    first_formatted.get_or_insert(path);
                }
                None => blank.push(path),
            }
        }
        if let (Some(path), false) = (first_formatted, self.ignores_formatted) {
            return Err(StorageError::Formatted(path));
        }

        for path in &blank {
            let mut meta = MetaProperties {
                owner: Owner::Node,
                cluster_id: Some(self.cluster_id.clone()),
                broker_id: Some(node.id),
                other: vec![(DIRECTORY_ID.to_owned(), new_id().to_string())],
            };
            if self.is_of_sample {
                meta.set(sample::MARK, "true");
            }
            if *path == node.metadata_dir && node.controller.is_some() {
                self.write_users(node)?;
                if let Some(voters) = &self.voters {
                    meta.set(INITIAL_VOTERS, &voters.to_string());
                }
            }

            // This file comes last, so that an interrupted format can be repeated.
            write_public(&path.join(FILE_NAME), &meta.to_text())?;
        }
        Ok(blank)
    }

    fn write_users(&self, node: &Node) -> Result<(), FileError> {
        let file = quorum_dir(node).join(INITIAL_USERS);
        if self.users.is_empty() && !file.exists() {
            return Ok(());
        }

        create_data_folder(&node.metadata_dir)?;
        write_private(&file, &serde_json::json!(self.users).to_string())
    }
}

/// A node whose folders are formatted and agree.
#[derive(Debug)]
pub struct FormattedNode {
    /// includes the voters of the format
    pub config: KafkaConfig,
    pub node: Node,
    pub cluster_id: String,
    /// [`INSTANCE_ID`], once the node has joined the cluster
    pub instance_id: Option<String>,
    /// whether the metadata directory has [`sample::MARK`]
    pub is_of_sample: bool,
}

impl FormattedNode {
    /// Reads the folders of a node, and changes nothing.
    pub fn read(config: &KafkaConfig, node: &Node) -> Result<Self, StorageError> {
        check_quorum_location(config, node)?;
        let folders = read_formatted(config, node)?;
        Self::from_folders(config, node, &folders)
    }

    /// Checks that folders agree. The first is the metadata directory.
    pub fn from_folders(
        config: &KafkaConfig,
        node: &Node,
        folders: &[(PathBuf, MetaProperties)],
    ) -> Result<Self, StorageError> {
        let (first_dir, first) = &folders[0];
        let Some(cluster_id) = first.cluster_id.clone() else {
            return Err(StorageError::Incomplete { dir: first_dir.clone(), key: "cluster.id" });
        };

        let mut instance_id: Option<String> = None;
        for (dir, meta) in folders {
            check_ids(dir, meta, node, &cluster_id)?;

            let Some(found) = meta.get(INSTANCE_ID).map(str::to_owned) else { continue };
            let expected = instance_id.get_or_insert_with(|| found.clone()).clone();
            if found != expected {
                let dir = dir.clone();
                return Err(StorageError::Differs { dir, key: INSTANCE_ID, expected, found });
            }
        }

        let mut config = config.clone();
        if let Some(text) = first.get(INITIAL_VOTERS) {
            let damaged = |why| StorageError::Damaged { file: first_dir.join(FILE_NAME), why };
            let voters = InitialVoters::parse(text).map_err(damaged)?;
            config = KafkaConfig::new(config.settings.with_initial_voters(voters))?;
        }

        let node = config.node.clone().unwrap_or_else(|| node.clone());
        if node.controller.is_some() && node.voters.is_empty() {
            return Err(StorageError::NoVoters);
        }
        let is_of_sample = first.get(sample::MARK).is_some();
        Ok(Self { config, node, cluster_id, instance_id, is_of_sample })
    }

    /// Stores [`INSTANCE_ID`] in the metadata directory. The broker does that in the log directories.
    pub fn store_instance_id(&self, id: &str) -> Result<(), StorageError> {
        let Folder { path, meta } = read_folder(&self.node.metadata_dir)?;
        let Some(mut meta) = meta else { return Err(StorageError::Unformatted(path)) };
        meta.set(INSTANCE_ID, id);
        Ok(write_public(&path.join(FILE_NAME), &meta.to_text())?)
    }

    /// Returns the users that the format was given.
    pub fn initial_users(&self) -> Result<Users, StorageError> {
        let file = quorum_dir(&self.node).join(INITIAL_USERS);
        let Some(bytes) = read_if_exists(&file)? else { return Ok(Users::new()) };
        serde_json::from_slice(&bytes)
            .map_err(|error| StorageError::Damaged { file, why: error.to_string() })
    }
}

/// Returns each usable folder with its `meta.properties`, the metadata directory first.
fn read_formatted(
    config: &KafkaConfig,
    node: &Node,
) -> Result<Vec<(PathBuf, MetaProperties)>, StorageError> {
    let mut folders = Vec::new();
    for path in folder_paths(config, node) {
        let folder = match read_folder(&path) {
            // The broker runs without a log directory whose disk has failed, and reports it.
            Err(StorageError::File(_)) if path != node.metadata_dir => continue,
            folder => folder?,
        };
        if let Some(target) = folder.meta.as_ref().and_then(|meta| meta.get(CONVERTED_TO)) {
            return Err(StorageError::Converting(target.to_owned()));
        }
        folders.push(folder);
    }

    // Foreign data in any folder is reported first, because the advice to format does not apply to it.
    let formatted = folders.into_iter().map(|Folder { path, meta }| match meta {
        Some(meta) => Ok((path, meta)),
        None => Err(StorageError::Unformatted(path)),
    });
    formatted.collect()
}
