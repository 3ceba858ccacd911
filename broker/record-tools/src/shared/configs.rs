//! Configurations of topics, groups, brokers and loggers, with the error texts of `kafka-configs`.

use broker_common::extensions::Extension;
use proto::kafka::messages::describe_configs::DescribeConfigsResourceResult;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::admin::{Keys, Resource};

use crate::errors::Failure;

/// Some errors come with an empty message, which says nothing.
fn failure(error: ErrorCode, message: Option<&Str>) -> Failure {
    Failure::from_code(error, message.filter(|message| !message.is_empty()))
}

pub async fn describe_config(
    cluster: &Cluster,
    resource: Resource,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let mut configs = Vec::new();
    for result in cluster.describe_configs(resource, &[name], Keys::WithSynonyms).await? {
        if result.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            // brokers say it in these words where they say more than the code
            return Err(Failure(format!("The topic '{name}' does not exist.")));
        }
        if result.error_code.is_some() {
            return Err(failure(result.error_code, result.error_message.as_ref()));
        }
        configs.extend(result.configs);
    }

    configs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(configs)
}

/// Sets values, and deletes each key that has no value. Returns the broker's notes on keys that do not act at once.
pub async fn alter_config<K: Into<Str>>(
    cluster: &Cluster,
    resource: Resource,
    name: &str,
    changes: impl IntoIterator<Item = (K, Option<String>)>,
) -> Result<Vec<String>, Failure> {
    let question = Extension::ConfigNotes.to_tags(&[]);
    let response = cluster.alter_configs(resource, name, changes, question).await?;
    let notes = Extension::ConfigNotes.read(&response.unknown_tags).unwrap_or_default();
    let mut failed = response.responses.iter();
    match failed.find(|one| one.error_code.is_some()) {
        Some(one) => Err(failure(one.error_code, one.error_message.as_ref())),
        None => Ok(notes.lines().map(str::to_owned).collect()),
    }
}
