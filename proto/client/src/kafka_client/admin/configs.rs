//! Admin requests about the configurations of topics, groups, brokers and loggers.

use proto::kafka::Str;
use proto::kafka::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult,
};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use proto::kafka::types::Tags;

use super::UNANSWERED;
use crate::kafka_client::{CallError, Cluster, Target};

/// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Java: `ConfigResource.Type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    Group = 32,
}

/// The keys that a description has.
#[derive(Debug, Clone, Copy)]
pub enum Keys<'a> {
    All,
    /// all, each with the values that it overrides
    WithSynonyms,
    Only(&'a [&'a str]),
}

/// Only a broker itself describes or changes its keys.
fn owner_of(resource: Resource, name: &str) -> Target<'static> {
    match (resource, name.parse()) {
        (Resource::Broker | Resource::BrokerLogger, Ok(id)) => Target::Broker(id),
        _ => Target::Any,
    }
}

impl Cluster {
    /// Describes several topics or groups, or one broker. Each result has its own error code.
    pub async fn describe_configs(
        &self,
        resource: Resource,
        names: &[impl AsRef<str>],
        keys: Keys<'_>,
    ) -> Result<Vec<DescribeConfigsResult>, CallError> {
        let resources = names.iter().map(|name| DescribeConfigsResource {
            resource_type: resource as i8,
            resource_name: name.as_ref().into(),
            configuration_keys: match keys {
                Keys::Only(keys) => Some(keys.iter().copied().map(Str::from).collect()),
                Keys::All | Keys::WithSynonyms => None,
            },
            ..Default::default()
        });

        let request = DescribeConfigsRequest {
            resources: resources.collect(),
            include_synonyms: matches!(keys, Keys::WithSynonyms),
            ..Default::default()
        };
        let owner = owner_of(resource, names.first().map_or("", AsRef::as_ref));
        let mut results = self.call(owner, &request).await?.results;

        if let (Some(name), true) = (names.first(), results.is_empty()) {
            let resource_name = name.as_ref().into();
            results.push(DescribeConfigsResult {
                resource_name,
                error_code: UNANSWERED,
                ..Default::default()
            });
        }
        Ok(results)
    }

    /// Sets values, and deletes each key that has no value. The request carries `tags` if its version allows that.
    pub async fn alter_configs(
        &self,
        resource: Resource,
        name: &str,
        changes: impl IntoIterator<Item = (impl Into<Str>, Option<String>)>,
        tags: Tags,
    ) -> Result<IncrementalAlterConfigsResponse, CallError> {
        let configs = changes.into_iter().map(|(key, value)| AlterableConfig {
            name: key.into(),
            config_operation: if value.is_some() { SET } else { DELETE },
            value: value.map(Str::from),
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

        let owner = owner_of(resource, name);
        if self.wait_for_connection(owner).await?.version_of::<IncrementalAlterConfigsRequest>()?
            > 0
        {
            request.unknown_tags = tags;
        }

        let mut response = self.call(owner, &request).await?;
        if response.responses.is_empty() {
            response.responses.push(AlterConfigsResourceResponse {
                error_code: UNANSWERED,
                ..Default::default()
            });
        }
        Ok(response)
    }
}
