//! `kafka-storage info`: prints the folders of a file, their ids and their problems. It also reads an ordinary broker's.

use std::path::{Path, PathBuf};

use broker_common::config::KafkaConfig;
use broker_common::meta_properties::{FILE_NAME, MetaProperties, Owner};
use broker_common::node::{read_if_exists, storage};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::Arguments;

use super::{read_file, to_failure, to_settings};

/// Returns the exit code, which is 1 if a folder has a problem.
pub(super) fn run(arguments: &Arguments) -> Result<i32, Failure> {
    let config = KafkaConfig::new(to_settings(read_file(arguments)?)?).map_err(to_failure)?;
    let mut paths = match &config.node {
        Some(node) => storage::folder_paths(&config, node),
        None => config.log_dirs.iter().map(PathBuf::from).collect(),
    };
    paths.sort();

    let mut first: Option<MetaProperties> = None;
    let mut problems = Vec::new();
    for path in &paths {
        match (read_meta(&config, path), &first) {
            (Err(problem), _) => problems.push(problem.0),
            (Ok(meta), None) => first = Some(meta),
            (Ok(meta), Some(first)) => problems.extend(compare(first, &meta)),
        }
    }

    let found = paths.iter().filter(|path| path.is_dir());
    let found: Vec<String> = found.map(|path| path.display().to_string()).collect();
    print_list("log directory", "log directories", &found);
    if let Some(meta) = first {
        let text = meta.to_text();
        let entries: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        println!("Found metadata: {{{}}}\n", entries.join(", "));
    }
    print_list("problem", "problems", &problems);
    Ok(i32::from(!problems.is_empty()))
}

fn read_meta(config: &KafkaConfig, path: &Path) -> Result<MetaProperties, Failure> {
    let problem = |what: &str| Failure(format!("{} {what}", path.display()));
    if !path.try_exists().map_err(|error| problem(&format!("cannot be read: {error}")))? {
        return Err(problem("does not exist"));
    }
    if !path.is_dir() {
        return Err(problem("is not a directory"));
    }

    let meta = if config.node.is_some() {
        storage::read_folder(path).map_err(to_failure)?.meta
    } else {
        let file = path.join(FILE_NAME);
        let bytes = read_if_exists(&file).map_err(to_failure)?;
        let meta = bytes.map(|bytes| MetaProperties::parse_for(Owner::Broker, &file, &bytes));
        meta.transpose().map_err(to_failure)?
    };
    meta.ok_or_else(|| problem("is not formatted."))
}

fn compare(first: &MetaProperties, other: &MetaProperties) -> Option<String> {
    let ids = if first.cluster_id != other.cluster_id {
        "cluster"
    } else if first.broker_id != other.broker_id {
        "node"
    } else {
        return None;
    };
    Some(format!("Mismatched {ids} IDs between storage directories."))
}

fn print_list(singular: &str, plural: &str, items: &[String]) {
    let name = match items {
        [] => return,
        [_] => singular,
        _ => plural,
    };
    println!("Found {name}:\n  {}\n", items.join("\n  "));
}
