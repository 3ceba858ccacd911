//! `kafka-storage convert`: turns a stopped node into an ordinary broker and an ordinary ZooKeeper server. Apache has no such
//! command.
//!
//! `configs` derives their files, `quorum_data` moves the voter's data, `lifetime` judges the target, and `locks` keeps a running
//! node out.
//!
//! The first step marks the metadata directory, so the node no longer starts and its data no longer changes. The last step gives
//! that directory to the ordinary broker. Each step between them can be repeated.

mod configs;
mod lifetime;
mod locks;
mod quorum_data;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use broker_common::config::KafkaConfig;
use broker_common::config::node::Node;
use broker_common::meta_properties::{FILE_NAME, MetaError, MetaProperties, Owner};
use broker_common::node::storage::{
    self, CONVERTED_TO, FormattedNode, INITIAL_VOTERS, StorageError,
};
use broker_common::node::{self, read_if_exists};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::Arguments;
use nix::unistd::{AccessFlags, access, geteuid};
use proto::escape::shell_word;
use proto_status::control::owner_of;

use self::configs::{BROKER_FILE, Configs, ZOOKEEPER_FILE};
use self::lifetime::Lifetime;
use self::quorum_data::QuorumData;
use super::{ALLOW_OPEN_ZOOKEEPER, EXECUTE, PEER_PORTS, TO, read_file, to_failure, to_settings};

/// The folders of a node with their `meta.properties`, the metadata directory first.
type Folders = Vec<(PathBuf, MetaProperties)>;

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let file = read_file(arguments)?;
    let config = KafkaConfig::new(to_settings(file.clone())?).map_err(to_failure)?;
    let Some(node) = &config.node else {
        return Err(Failure::new(
            "The file has no process.roles, so it belongs to an ordinary broker already.",
        ));
    };

    let folders = read_folders(&config, node)?;
    let (_, first) = &folders[0];
    let begun = first.get(CONVERTED_TO).map(PathBuf::from);
    if let (Owner::Broker, Some(target)) = (first.owner, &begun) {
        println!(
            "Node {} is converted already, and its new files are in {}.",
            node.id,
            target.display()
        );
        return Ok(());
    }

    let formatted = FormattedNode::from_folders(&config, node, &folders).map_err(to_failure)?;
    check_user(&node.metadata_dir)?;
    let _locks = locks::take(node, folders.iter().map(|(path, _)| path.as_path()))?;

    let target =
        resolve_target(arguments.value(TO).unwrap_or_default(), &folders, begun.as_deref())?;
    let data = node.controller.is_some().then(|| QuorumData::new(node, &target));
    let data_dir = quorum_data::data_dir(&target);
    let configs = Configs::new(&formatted, &file, &data_dir, arguments.value(PEER_PORTS))?;
    let conversion = Conversion { folders, target, data, configs };
    conversion.check_target(begun.is_some())?;

    // A node whose conversion has begun no longer starts, so that conversion may always finish.
    let risk = conversion.describe_short_life()?;
    if begun.is_none() {
        if let Some(risk) = &risk {
            return Err(Failure(format!(
                "Nothing was changed, because {risk}: name a folder that lasts in --{TO}."
            )));
        }
        conversion.check_permission()?;
    }

    conversion.print_plan(&formatted.node);
    if let Some(risk) = &risk {
        println!(
            "Warning: {risk}. Move it to a folder that lasts as soon as the node is converted, and correct dataDir in its zoo.cfg."
        );
    }
    if !arguments.has(EXECUTE) {
        println!("Nothing was changed. Add --execute to convert the node.");
        return Ok(());
    }
    if conversion.configs.warning.is_some() && !arguments.has(ALLOW_OPEN_ZOOKEEPER) {
        return Err(Failure(format!(
            "Nothing was changed, because ZooKeeper would have less protection than the controllers have: add \
             --{ALLOW_OPEN_ZOOKEEPER} to accept that."
        )));
    }

    conversion.execute().map_err(|why| {
        Failure(format!(
            "{why}\nThe conversion is unfinished: remove the cause, and run the same command again."
        ))
    })?;
    conversion.print_next_steps(node);
    Ok(())
}

/// Reads all folders. Those of an ordinary broker are accepted only if a conversion has made them so.
fn read_folders(config: &KafkaConfig, node: &Node) -> Result<Folders, Failure> {
    let mut folders = Vec::new();
    for path in storage::folder_paths(config, node) {
        let meta = match storage::read_folder(&path) {
            Err(StorageError::Meta(MetaError::OfBroker(_))) => Some(read_converted(&path)?),
            folder => folder.map_err(to_failure)?.meta,
        };
        folders.push((path, meta));
    }

    // Foreign data in any folder is reported first, because the advice to format does not apply to it.
    let formatted = folders.into_iter().map(|(path, meta)| match meta {
        Some(meta) => Ok((path, meta)),
        None => Err(to_failure(StorageError::Unformatted(path))),
    });
    formatted.collect()
}

fn read_converted(folder: &Path) -> Result<MetaProperties, Failure> {
    let file = folder.join(FILE_NAME);
    let bytes = read_if_exists(&file).map_err(to_failure)?.unwrap_or_default();
    let meta = MetaProperties::parse(&file, &bytes).map_err(to_failure)?;
    if meta.get(CONVERTED_TO).is_none() {
        return Err(Failure(format!(
            "{} belongs to an ordinary broker, and not to this node.",
            folder.display()
        )));
    }
    Ok(meta)
}

/// The servers could not read the private files of another user.
fn check_user(metadata_dir: &Path) -> Result<(), Failure> {
    let file = metadata_dir.join(FILE_NAME);
    if file.metadata()?.uid() == geteuid().as_raw() {
        return Ok(());
    }
    let owner = owner_of(&file).unwrap_or_default();
    Err(Failure(format!("{} belongs to {owner}: run this command as that user.", file.display())))
}

/// Returns the real path of `--to`. `begun` is that of an interrupted conversion.
fn resolve_target(
    typed: &str,
    folders: &Folders,
    begun: Option<&Path>,
) -> Result<PathBuf, Failure> {
    let refuse = |why: &dyn std::fmt::Display| Failure(format!("--{TO} {typed}: {why}"));
    let target = match begun {
        // A boot may have removed the folders above it.
        Some(begun) if begun == Path::new(typed) => begun.to_owned(),
        _ => real_path(Path::new(typed)).map_err(|error| refuse(&error))?,
    };
    if target.to_str().is_none_or(|text| text != proto::java::text::trim(text)) {
        return Err(refuse(&"a property file cannot name this folder"));
    }

    for (folder, _) in folders {
        if target.starts_with(folder.canonicalize()?) {
            let folder = folder.display();
            return Err(refuse(&format_args!(
                "Apache's broker refuses a log directory with other folders, so name one outside of {folder}"
            )));
        }
    }
    match begun {
        Some(begun) if begun != target => Err(refuse(&format_args!(
            "a conversion has begun with {}, so name that folder",
            begun.display()
        ))),
        _ => Ok(target),
    }
}

/// Resolves the links of a path whose last part may be missing.
fn real_path(path: &Path) -> std::io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) if !path.exists() => Ok(parent.canonicalize()?.join(name)),
        _ => path.canonicalize(),
    }
}

struct Conversion {
    folders: Folders,
    target: PathBuf,
    /// `None` without the role controller
    data: Option<QuorumData>,
    configs: Configs,
}

impl Conversion {
    /// Refuses to replace anything but this node's own files from an interrupted run.
    fn check_target(&self, has_begun: bool) -> Result<(), Failure> {
        if self.target.exists() && !self.target.is_dir() {
            return Err(Failure(format!("{} is not a folder.", self.target.display())));
        }

        for name in [ZOOKEEPER_FILE, BROKER_FILE] {
            let path = self.target.join(name);
            let Some(bytes) = read_if_exists(&path).map_err(to_failure)? else { continue };
            if !has_begun || !bytes.starts_with(self.configs.header.as_bytes()) {
                return Err(taken_error(&path));
            }
        }
        self.data.as_ref().map_or(Ok(()), |data| data.check(has_begun))
    }

    /// Returns a clause if the target may lose its files while a folder of the node keeps them.
    fn describe_short_life(&self) -> Result<Option<String>, Failure> {
        let target = Lifetime::inspect(&self.target);
        for (folder, _) in &self.folders {
            let own = Lifetime::inspect(&folder.canonicalize()?);
            if let Some(why) = target.find_earlier_end(own) {
                let target = self.target.display();
                let folder = folder.display();
                return Ok(Some(format!(
                    "{target} {why}, and lasts less than the data in {folder}"
                )));
            }
        }
        Ok(None)
    }

    /// Refuses a target that this user can neither create nor fill.
    fn check_permission(&self) -> Result<(), Failure> {
        let existing = self.target.ancestors().find(|folder| folder.exists());
        let Some(Err(error)) = existing.map(|folder| access(folder, AccessFlags::W_OK)) else {
            return Ok(());
        };

        let target = self.target.to_string_lossy();
        let problem =
            format!("Nothing was changed, because {target} cannot be written ({})", error.desc());
        // A folder that exists may have files of others, so nobody is told to give it away.
        Err(Failure(if self.target.exists() {
            format!("{problem}: name a folder of this user in --{TO}.")
        } else {
            format!(
                "{problem}: create it with sudo install -d -o {} {}",
                geteuid(),
                shell_word(&target)
            )
        }))
    }

    fn print_plan(&self, node: &Node) {
        println!("The conversion of node {} has these steps:", node.id);
        if let Some(data) = &self.data {
            println!("  {data}");
        }
        for file in &self.configs.files {
            println!("  Write {}, with {}.", self.target.join(file.name).display(), file.summary);
        }
        for (path, _) in &self.folders {
            println!("  Set version=0 in {}.", path.join(FILE_NAME).display());
        }

        println!(
            "There is no way back. Stop all nodes of the cluster first, and convert each before you start any."
        );
        if let Some(warning) = &self.configs.warning {
            println!("Warning: {warning}");
        }
    }

    fn execute(&self) -> Result<(), Failure> {
        // The mark binds the node to its target, so that folder must prove usable first.
        node::create_folder(&self.target).map_err(|error| {
            Failure(format!("{} cannot be created: {error}", self.target.display()))
        })?;
        let (metadata_dir, meta) = &self.folders[0];
        self.write_meta(metadata_dir, meta.clone())?;

        if let Some(data) = &self.data {
            data.move_out(self.configs.server_id)?;
        }
        for file in &self.configs.files {
            node::write_private(&self.target.join(file.name), &file.text).map_err(to_failure)?;
        }

        for (path, meta) in self.folders.iter().rev() {
            let mut meta = MetaProperties { owner: Owner::Broker, ..meta.clone() };
            meta.remove(INITIAL_VOTERS);
            meta.remove(proto_status::tool::sample::MARK);
            self.write_meta(path, meta)?;
        }
        Ok(())
    }

    fn write_meta(&self, folder: &Path, mut meta: MetaProperties) -> Result<(), Failure> {
        meta.set(CONVERTED_TO, &self.target.to_string_lossy());
        node::write_public(&folder.join(FILE_NAME), &meta.to_text()).map_err(to_failure)
    }

    fn print_next_steps(&self, node: &Node) {
        println!(
            "Node {} is converted. When all nodes are, start the ZooKeeper servers, and then the brokers:",
            node.id
        );
        for file in &self.configs.files {
            println!("  {} -daemon {}", file.script, self.target.join(file.name).display());
        }
    }
}

fn taken_error(path: &Path) -> Failure {
    Failure(format!(
        "{} exists already: give each node a folder of its own in --{TO}.",
        path.display()
    ))
}
