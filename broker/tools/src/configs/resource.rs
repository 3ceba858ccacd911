//! Configurations of topics, groups, brokers and loggers, as brokers describe and change them.

use broker_common::extensions::Extension;
use proto::kafka::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::{CallError, Cluster, Connection};

use crate::errors::Failure;

/// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Java: `ConfigResource.Type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resource {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    Group = 32,
}

/// A broker's own configuration is that broker's to tell and to change.
async fn connect_to_owner(
    cluster: &mut Cluster,
    resource: Resource,
    name: &str,
) -> Result<Connection, CallError> {
    match name.parse() {
        Ok(id) if matches!(resource, Resource::Broker | Resource::BrokerLogger) => {
            cluster.connect_broker(id).await
        }
        _ => cluster.connect_any().await,
    }
}

/// Some errors come with an empty message, which says nothing.
fn failure(error: ErrorCode, message: Option<&Str>) -> Failure {
    Failure::from_code(error, message.filter(|message| !message.is_empty()))
}

pub(crate) async fn describe(
    cluster: &mut Cluster,
    resource: Resource,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: resource as i8,
            resource_name: name.into(),
            ..DescribeConfigsResource::default()
        }],
        include_synonyms: true,
        ..DescribeConfigsRequest::default()
    };
    let connection = connect_to_owner(cluster, resource, name).await?;
    let mut configs = Vec::new();
    for result in connection.call(&request).await?.results {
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
pub(crate) async fn alter<K: Into<Str>>(
    cluster: &mut Cluster,
    resource: Resource,
    name: &str,
    changes: impl IntoIterator<Item = (K, Option<String>)>,
) -> Result<Vec<String>, Failure> {
    let configs = changes.into_iter().map(|(key, value)| AlterableConfig {
        name: key.into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(|value| Str::from(value.as_str())),
        ..AlterableConfig::default()
    });
    let mut request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: resource as i8,
            resource_name: name.into(),
            configs: configs.collect(),
            ..AlterConfigsResource::default()
        }],
        ..IncrementalAlterConfigsRequest::default()
    };
    let connection = connect_to_owner(cluster, resource, name).await?;
    // Version 0 has no tagged fields.
    if connection.version_of::<IncrementalAlterConfigsRequest>()? > 0 {
        request.unknown_tags = Extension::ConfigNotes.to_tags(&[]);
    }
    let response = connection.call(&request).await?;
    let notes = Extension::ConfigNotes.read(&response.unknown_tags).unwrap_or_default();
    let mut failed = response.responses.iter();
    match failed.find(|one| one.error_code.is_some()) {
        Some(one) => Err(failure(one.error_code, one.error_message.as_ref())),
        None => Ok(notes.lines().map(str::to_owned).collect()),
    }
}
