//! Admin requests about the state of one broker. Each is sent once, and the caller judges a partial answer.

use proto::kafka::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use proto::kafka::messages::list_groups::{ListGroupsRequest, ListGroupsResponse};
use proto::kafka::types::Tags;
use proto::kafka::{ApiKey, Str};

use crate::kafka_client::{CallError, Connection};

/// The logs that a description of log directories has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WithLogs {
    All,
    None,
}

impl Connection {
    /// Describes the broker's log directories. The request carries `tags` if its version allows that.
    pub async fn describe_log_dirs(
        &self,
        logs: WithLogs,
        tags: Tags,
    ) -> Result<DescribeLogDirsResponse, CallError> {
        let topics = (logs == WithLogs::None).then(Vec::new);
        let mut request = DescribeLogDirsRequest { topics, ..Default::default() };
        if self.version_of::<DescribeLogDirsRequest>()? >= ApiKey::DescribeLogDirs.flexible_from() {
            request.unknown_tags = tags;
        }
        self.call(&request).await
    }

    /// Lists the groups with these states and types. An empty list allows all. A broker that still loads groups answers with
    /// an error code and the groups that it has loaded.
    pub async fn list_groups(
        &self,
        states: &[String],
        types: &[String],
    ) -> Result<ListGroupsResponse, CallError> {
        let request = ListGroupsRequest {
            states_filter: states.iter().map(Str::from).collect(),
            types_filter: types.iter().map(Str::from).collect(),
            ..ListGroupsRequest::default()
        };
        self.call(&request).await
    }

    /// Describes groups that this broker coordinates. Each entry has its own error code.
    pub async fn describe_groups(
        &self,
        groups: Vec<Str>,
    ) -> Result<Vec<DescribedGroup>, CallError> {
        Ok(self.call(&DescribeGroupsRequest { groups, ..Default::default() }).await?.groups)
    }
}
