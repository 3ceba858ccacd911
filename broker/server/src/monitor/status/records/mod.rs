//! The page of a topic's records, read with the broker's own rights. `access` decides which viewers get it.

pub(super) mod access;

use std::collections::HashMap;

use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto_client::kafka_client::Connection;
use proto_page::records::{Leaders, Records};
use proto_page::{Page, Query, Site};
use proto_status::cluster::{Cluster, Topic};
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};

/// The code of each filter of DescribeAcls that matches all.
const ANY: i8 = 1;

pub(super) async fn page(
    records: &Records,
    site: &Site,
    query: &Query,
    asker: &Asker,
    cluster: &Cluster,
    name: &str,
    topic: &Topic,
) -> Page {
    let allowed =
        access::check(&asker.broker.config(), &query.viewer, site.tunnel_command().as_deref());
    if let Err(refusal) = allowed {
        return Page::forbidden(format!("Topic {name}"), refusal);
    }
    let leaders = OpenLeaders { asker, cluster, name };
    records.page(query, &leaders, name, topic).await
}

/// The leaders of a topic, as long as none has an authorizer.
struct OpenLeaders<'a> {
    asker: &'a Asker,
    cluster: &'a Cluster,
    name: &'a str,
}

impl Leaders for OpenLeaders<'_> {
    async fn fetch_offsets(&self, partitions: &[i32], timestamp: i64) -> HashMap<i32, i64> {
        let named = |index: &i32| TopicPartition::new(self.name, *index);
        let names: Vec<TopicPartition> = partitions.iter().map(named).collect();
        let found = self.asker.fetch_offsets(self.cluster, &names, timestamp).await;
        found.into_iter().map(|(at, (offset, _))| (at.partition, offset)).collect()
    }

    /// A leader may have an authorizer before this broker: a cluster is secured one broker at a time.
    async fn connect(&self, id: i32) -> Result<Option<Connection>, String> {
        let request = DescribeAclsRequest {
            resource_type_filter: ANY,
            resource_name_filter: Some(self.name.into()),
            operation: ANY,
            permission_type: ANY,
            ..DescribeAclsRequest::default()
        };

        let ask = async {
            let connection = self.asker.connect(id).await?;
            Some((connection.call(&request).await.ok()?.error_code, connection))
        };
        match timeout(ANSWER_TIMEOUT, ask).await.ok().flatten() {
            None => Ok(None),
            Some((ErrorCode::SECURITY_DISABLED, connection)) => Ok(Some(connection)),
            Some(_) => Err(access::HAS_AUTHORIZER.to_owned()),
        }
    }
}
