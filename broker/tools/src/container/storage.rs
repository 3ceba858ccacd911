//! Inspects the data folders before a start changes them, and formats those of a new node.

use std::path::Path;

use broker_common::config::{KafkaConfig, Settings};
use broker_common::meta_properties::MetaError;
use broker_common::node::storage::{self, StorageError, Users};
use broker_common::security::credential_to_text;
use proto::java::properties::Properties;
use proto::kafka::Uuid;
use proto::sasl::scram::{Mechanism, ScramCredential};
use proto_container::{Refusal, Result, driver, refuse};

use super::CONFIG_FILE;
use super::mapping::Start;
use super::node::Format;
use super::security::Scram;
use crate::configs::credentials::new_salt;

/// The id that Apache's image uses without `CLUSTER_ID`.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

fn to_refusal(error: impl ToString) -> Refusal {
    Refusal(format!("{}.", error.to_string().trim_end_matches('.')))
}

/// Refuses data that this container must not use, while that data still has its owner.
pub(super) fn check_folders(start: &Start) -> Result<()> {
    for folder in &start.plan.data_folders {
        match (storage::read_folder(Path::new(folder)), &start.format) {
            (Ok(found), Some(format)) => {
                let stored = found.meta.and_then(|meta| meta.cluster_id);
                check_cluster_id(format, folder, stored.as_deref())?;
            }
            // The folder may become readable with its new owner.
            (Err(StorageError::File(_)), _) => {}
            (Err(error @ StorageError::Meta(MetaError::KRaft(_))), _) | (Err(error), Some(_)) => {
                return Err(to_refusal(error));
            }
            (_, None) => {}
        }
    }
    Ok(())
}

fn check_cluster_id(format: &Format, folder: &str, stored: Option<&str>) -> Result<()> {
    match (format.cluster_id.as_deref(), stored) {
        (Some(given), Some(stored)) if format.is_strict && given != stored => refuse(format!(
            "CLUSTER_ID is {given}, but {folder} has data of the cluster {stored}: set that id, or mount this node's own volume."
        )),
        _ => Ok(()),
    }
}

/// Reads the written file as the broker will. `options` has the broker's `--override`.
pub(super) fn read_config(options: &[String]) -> Result<KafkaConfig> {
    let overrides = options.iter().filter(|word| *word != "--override");
    let overrides = overrides.map(|word| word.trim_start_matches("--override=").to_owned());
    let overrides: Vec<String> = overrides.collect();

    let text = std::fs::read(CONFIG_FILE);
    let text = text.map_err(|error| Refusal(format!("{CONFIG_FILE} cannot be read: {error}.")))?;
    let file = Properties::parse(CONFIG_FILE, &text).map_err(to_refusal)?;
    let settings = Settings::new(file, &overrides).and_then(Settings::expand_variables);
    settings.and_then(KafkaConfig::new).map_err(to_refusal)
}

/// Formats the folders that need it. The broker judges all others.
pub(super) fn format(config: &KafkaConfig, format: &Format, scram: &Scram) -> Result<()> {
    let Some(node) = &config.node else { return Ok(()) };
    let paths = storage::folder_paths(config, node);
    let folders = paths.iter().filter_map(|path| storage::read_folder(path).ok());
    let metas: Vec<_> = folders.map(|folder| folder.meta).collect();
    let stored_id = metas.iter().flatten().find_map(|meta| meta.cluster_id.as_deref());

    let has_blank = metas.iter().any(Option::is_none);
    let is_due = stored_id.is_none() || has_blank && !format.is_strict;
    if format.is_skipped || !is_due {
        return Ok(());
    }
    if node.controller.is_some() && node.voters.is_empty() {
        return refuse(
            "controller.quorum.bootstrap.servers does not name the voters: list them as ID@HOST:PORT in \
             KAFKA_CONTROLLER_QUORUM_VOTERS.",
        );
    }

    let cluster_id = stored_id.or(format.cluster_id.as_deref()).unwrap_or(DEFAULT_CLUSTER_ID);
    let arguments = storage::Format {
        cluster_id: cluster_id.to_owned(),
        users: make_credentials(scram)?,
        ignores_formatted: true,
        ..storage::Format::default()
    };
    let new_id = || Uuid(uuid::Uuid::new_v4().into_bytes());
    for path in arguments.run(config, node, new_id).map_err(to_refusal)? {
        driver::print_note(&format!(
            "{} is formatted for the cluster {cluster_id}.",
            path.display()
        ));
    }
    Ok(())
}

fn make_credentials(scram: &Scram) -> Result<Users> {
    let mut users = Users::new();
    for login in &scram.logins {
        for mechanism in scram.mechanisms.iter().filter_map(|name| Mechanism::by_name(name)) {
            let salt = new_salt().map_err(to_refusal)?;
            let credential =
                ScramCredential::new(mechanism, &login.password, salt, Mechanism::MIN_ITERATIONS);

            let of_user = users.entry(login.user.clone()).or_default();
            of_user.insert(mechanism.name().to_owned(), credential_to_text(&credential));
        }
    }
    Ok(users)
}
