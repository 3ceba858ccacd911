//! `kafka-storage format`: checks the options against the file, and formats the folders.

use std::path::Path;

use broker_common::config::KafkaConfig;
use broker_common::config::node::{self, BOOTSTRAP_SERVERS, InitialVoters, Node, VOTERS};
use broker_common::meta_properties::{FILE_NAME, MetaProperties, Owner};
use broker_common::node::storage::{Format, StorageError, folder_paths};
use broker_common::node::{read_if_exists, voter_config};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::Arguments;
use kafka_record_tools::shared::options::split_list;
use proto::java::text::trim;
use proto::kafka::Uuid;
use proto_status::tool::sample;

use super::{
    ADD_SCRAM, CLUSTER_ID, FEATURE, IGNORE_FORMATTED, INITIAL_CONTROLLERS, NO_INITIAL_CONTROLLERS,
    RELEASE_VERSION, STANDALONE, features, parse_file, random_id, read_text, scram, to_failure,
    to_settings,
};

/// The first line is Apache's, and scripts search for it.
const LEGACY: &str = "The kafka configuration file appears to be for a legacy cluster. Formatting is only supported for clusters \
    in KRaft mode.\nA broker with zookeeper.connect needs no format. For a node with process.roles, use \
    config/kraft/server.properties, or --standalone with the shipped config/server.properties.";

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let text = read_text(arguments)?;
    let file = parse_file(arguments, &text)?;
    let is_of_sample = arguments.has(STANDALONE) && sample::is_sample(&text);
    let settings = to_settings(if is_of_sample { sample::to_node(&file) } else { file })?;
    if !node::is_node(&settings) {
        return Err(Failure::new(LEGACY));
    }
    let mut config = KafkaConfig::new(settings).map_err(to_failure)?;

    let voters = choose_voters(arguments, node_of(&config)?)?;
    features::check(arguments, !node_of(&config)?.voters.is_empty())?;
    if let Some(voters) = &voters {
        let settings = config.settings.with_initial_voters(voters.clone());
        config = KafkaConfig::new(settings).map_err(to_failure)?;
    }
    let node = node_of(&config)?;
    voter_config::check(&config, node).map_err(to_failure)?;
    if is_of_sample {
        folder_paths(&config, node).iter().try_for_each(|path| check_no_broker_data(path))?;
    }

    let format = Format {
        cluster_id: read_cluster_id(arguments)?,
        voters,
        users: scram::parse_users(arguments.values(ADD_SCRAM))?,
        ignores_formatted: arguments.has(IGNORE_FORMATTED),
        is_of_sample,
    };
    let formatted = format.run(&config, node, random_id).map_err(explain)?;
    if formatted.is_empty() {
        println!("All of the log directories are already formatted.");
        return Ok(());
    }

    for path in &formatted {
        let kind = describe_folder(path, node, &format);
        println!("Formatting {kind} {} with version {}.", path.display(), Owner::Node.version());
    }
    warn_of_options(arguments, node, formatted.contains(&node.metadata_dir));
    Ok(())
}

/// Refuses a folder that the sample has used with ZooKeeper. Its logs count even if `meta.properties` was removed.
fn check_no_broker_data(folder: &Path) -> Result<(), Failure> {
    let file = folder.join(FILE_NAME);
    let has_data = match read_if_exists(&file).map_err(to_failure)? {
        Some(bytes) => MetaProperties::parse_for(Owner::Broker, &file, &bytes).is_ok(),
        None if folder.exists() => {
            let mut entries = folder.read_dir().map_err(to_failure)?.flatten();
            entries
                .any(|one| one.path().is_dir() && one.file_name().to_string_lossy().contains('-'))
        }
        None => false,
    };

    if has_data {
        return Err(Failure(format!(
            "{} has data of a broker with ZooKeeper: start that broker without a format, or name another folder in log.dirs.",
            folder.display()
        )));
    }
    Ok(())
}

/// Adds the next step to Apache's words for a second format, which lessons repeat with a new id.
fn explain(error: StorageError) -> Failure {
    match error {
        StorageError::Differs { key: "cluster.id", .. } => Failure(format!(
            "{error}\nThis folder belongs to an earlier cluster: start the node without a format, or name another folder in log.dirs."
        )),
        other => to_failure(other),
    }
}

fn node_of(config: &KafkaConfig) -> Result<&Node, Failure> {
    config.node.as_ref().ok_or_else(|| Failure::new(LEGACY))
}

/// Blanks around an id would be lost when `meta.properties` is read.
fn read_cluster_id(arguments: &Arguments) -> Result<String, Failure> {
    match trim(arguments.value(CLUSTER_ID).unwrap_or_default()) {
        "" => {
            Err(Failure::new("The cluster id is empty: kafka-storage.sh random-uuid prints one."))
        }
        id => Ok(id.to_owned()),
    }
}

/// Returns the voters that the folders must remember, because the file names none.
fn choose_voters(arguments: &Arguments, node: &Node) -> Result<Option<InitialVoters>, Failure> {
    let given = match arguments.value(INITIAL_CONTROLLERS) {
        Some(text) => Some(parse_initial_controllers(text)?),
        None => arguments.has(STANDALONE).then_some(InitialVoters::Standalone),
    };
    if arguments.has(STANDALONE) && node.controller.is_none() {
        return Err(Failure::new("You can only use --standalone on a controller."));
    }

    if node.voters.is_empty() {
        let is_decided = given.is_some() || arguments.has(NO_INITIAL_CONTROLLERS);
        if node.controller.is_some() && !is_decided {
            return Err(Failure(format!(
                "Because {VOTERS} is not set on this controller, you must specify one of the following: --standalone, \
                 --initial-controllers, or --no-initial-controllers."
            )));
        }
        return Ok(given);
    }

    // Kafka 3.9.0 and 4.0.0 accept the option next to the key, so lessons have both.
    let repeats_file = match &given {
        None => true,
        Some(InitialVoters::Standalone) => node.voters.len() == 1,
        Some(InitialVoters::Listed(voters)) => *voters == node.voters,
    };
    if !repeats_file {
        return Err(Failure(format!(
            "You cannot specify {VOTERS} and format the node with --initial-controllers or --standalone, if they name other \
             voters: leave the option out, or replace that key by {BOOTSTRAP_SERVERS}."
        )));
    }
    Ok(None)
}

/// Parses `ID@HOST:PORT:DIRECTORY_ID,...`. The ids of the directories are only checked, because no voter can be replaced.
fn parse_initial_controllers(text: &str) -> Result<InitialVoters, Failure> {
    let refuse = |why: String| Failure(format!("--{INITIAL_CONTROLLERS}: {why}"));

    let mut voters = Vec::new();
    for entry in split_list(text) {
        match entry.rsplit_once(':') {
            Some((voter, directory)) if directory.parse::<Uuid>().is_ok() => voters.push(voter),
            _ => {
                return Err(refuse(format!(
                    "{entry} is not ID@HOST:PORT:DIRECTORY_ID, where kafka-storage.sh random-uuid prints the last part"
                )));
            }
        }
    }
    if voters.is_empty() {
        return Err(refuse("no voter is named".to_owned()));
    }
    node::parse_voters(&voters.join(",")).map(InitialVoters::Listed).map_err(refuse)
}

/// Returns Apache's name for the kind of a folder.
fn describe_folder(path: &Path, node: &Node, format: &Format) -> &'static str {
    if path != node.metadata_dir {
        "data directory"
    } else if format.voters.is_none() {
        "metadata directory"
    } else if node.controller.is_none() {
        "dynamic metadata directory"
    } else {
        "dynamic metadata voter directory"
    }
}

fn warn_of_options(arguments: &Arguments, node: &Node, has_new_metadata_dir: bool) {
    for name in [RELEASE_VERSION, FEATURE].into_iter().filter(|name| arguments.has(name)) {
        eprintln!("Warning: --{name} has no effect, because this node does not run KRaft.");
    }

    let has_new_voter = node.controller.is_some() && has_new_metadata_dir;
    if arguments.has(ADD_SCRAM) && !has_new_voter {
        eprintln!("Warning: --{ADD_SCRAM} counts only in the first format of a controller.");
    }
    if has_new_voter && node.voters.is_empty() {
        eprintln!("Warning: {}.", StorageError::NoVoters);
    }
}
