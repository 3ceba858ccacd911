//! Answers to clients that may not send a request at all. Mirrors `getErrorResponse` of the requests that need an operation
//! on the cluster.

use broker_common::extensions::Extension;
use broker_common::security::Operation;
use proto::kafka::messages::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};
use proto::kafka::messages::alter_client_quotas as alter_quotas;
use proto::kafka::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use proto::kafka::messages::alter_partition_reassignments as reassign;
use proto::kafka::messages::alter_replica_log_dirs as move_logs;
use proto::kafka::messages::alter_user_scram_credentials as alter_users;
use proto::kafka::messages::controlled_shutdown::{
    ControlledShutdownRequest, ControlledShutdownResponse,
};
use proto::kafka::messages::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use proto::kafka::messages::delete_acls::{
    DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse,
};
use proto::kafka::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use proto::kafka::messages::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use proto::kafka::messages::describe_user_scram_credentials as describe_users;
use proto::kafka::messages::elect_leaders as elect;
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use proto::kafka::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use proto::kafka::messages::stop_replica::{StopReplicaRequest, StopReplicaResponse};
use proto::kafka::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use proto::kafka::messages::update_metadata::{UpdateMetadataRequest, UpdateMetadataResponse};
use proto::kafka::messages::write_txn_markers as markers;
use proto::kafka::{ApiKey, ErrorCode, Request, Str};

use crate::handlers::{Call, unique_by};

const CODE: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

/// The text of a refusal. It begins with Apache's words for the API, which scripts match.
pub(in crate::handlers) fn message(call: &Call, operations: &[Operation]) -> String {
    let why = format!(
        "Cluster authorization failed. {} has no permission for {} on the cluster.",
        call.peer.principal,
        operations.last().map_or("", |operation| operation.name())
    );
    match call.api_key {
        ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ListPartitionReassignments => {
            format!("Request {} is not authorized. {why}", call.api_key.name())
        }
        _ => why,
    }
}

/// A request that may be refused as a whole.
pub(in crate::handlers) trait Refusable: Request {
    fn refused(&self, version: i16, why: &Str) -> Self::Response;
}

/// Requests with one code for everything, and a reason where the answer has a place for it.
macro_rules! refused_with_code {
    ($($request:ident => $response:ident $(, $reason:ident)?;)*) => {$(
        impl Refusable for $request {
            fn refused(&self, _: i16, _why: &Str) -> Self::Response {
                $response {
                    error_code: CODE,
                    $($reason: Some(_why.clone()),)?
                    ..$response::default()
                }
            }
        }
    )*};
}

refused_with_code! {
    LeaderAndIsrRequest => LeaderAndIsrResponse;
    StopReplicaRequest => StopReplicaResponse;
    UpdateMetadataRequest => UpdateMetadataResponse;
    ControlledShutdownRequest => ControlledShutdownResponse;
    AlterPartitionRequest => AlterPartitionResponse;
    AllocateProducerIdsRequest => AllocateProducerIdsResponse;
    DescribeLogDirsRequest => DescribeLogDirsResponse;
    DescribeAclsRequest => DescribeAclsResponse, error_message;
    DescribeClientQuotasRequest => DescribeClientQuotasResponse, error_message;
    ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse, error_message;
    UpdateFeaturesRequest => UpdateFeaturesResponse, error_message;
}

impl Refusable for CreateAclsRequest {
    fn refused(&self, _: i16, why: &Str) -> CreateAclsResponse {
        let result = AclCreationResult {
            error_code: CODE,
            error_message: Some(why.clone()),
            ..AclCreationResult::default()
        };
        CreateAclsResponse {
            results: vec![result; self.creations.len()],
            ..CreateAclsResponse::default()
        }
    }
}

impl Refusable for DeleteAclsRequest {
    fn refused(&self, _: i16, why: &Str) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult {
            error_code: CODE,
            error_message: Some(why.clone()),
            ..DeleteAclsFilterResult::default()
        };
        DeleteAclsResponse {
            filter_results: vec![result; self.filters.len()],
            ..DeleteAclsResponse::default()
        }
    }
}

impl Refusable for markers::WriteTxnMarkersRequest {
    fn refused(&self, _: i16, _: &Str) -> markers::WriteTxnMarkersResponse {
        let partition = |&partition_index: &i32| markers::WritableTxnMarkerPartitionResult {
            partition_index,
            error_code: CODE,
            ..Default::default()
        };
        let topic =
            |topic: &markers::WritableTxnMarkerTopic| markers::WritableTxnMarkerTopicResult {
                name: topic.name.clone(),
                partitions: topic.partition_indexes.iter().map(partition).collect(),
                ..Default::default()
            };
        let marker = |marker: &markers::WritableTxnMarker| markers::WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics: marker.topics.iter().map(topic).collect(),
            ..Default::default()
        };
        markers::WriteTxnMarkersResponse {
            markers: self.markers.iter().map(marker).collect(),
            ..Default::default()
        }
    }
}

impl Refusable for elect::ElectLeadersRequest {
    fn refused(&self, version: i16, _: &Str) -> elect::ElectLeadersResponse {
        let partition = |&partition_id: &i32| elect::PartitionResult {
            partition_id,
            error_code: CODE,
            ..Default::default()
        };
        let topics = self.topic_partitions.iter().flatten();
        let results = topics.map(|topic| elect::ReplicaElectionResult {
            topic: topic.topic.clone(),
            partition_result: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });

        // the first version has no place for it
        let error_code = if version == 0 { ErrorCode::NONE } else { CODE };
        elect::ElectLeadersResponse {
            error_code,
            replica_election_results: results.collect(),
            ..Default::default()
        }
    }
}

impl Refusable for reassign::AlterPartitionReassignmentsRequest {
    fn refused(&self, _: i16, why: &Str) -> reassign::AlterPartitionReassignmentsResponse {
        let partition =
            |partition: &reassign::ReassignablePartition| reassign::ReassignablePartitionResponse {
                partition_index: partition.partition_index,
                error_code: CODE,
                ..Default::default()
            };
        let responses = self.topics.iter().map(|topic| reassign::ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });
        reassign::AlterPartitionReassignmentsResponse {
            error_code: CODE,
            error_message: Some(why.clone()),
            responses: responses.collect(),
            ..Default::default()
        }
    }
}

impl Refusable for move_logs::AlterReplicaLogDirsRequest {
    fn refused(&self, _: i16, _: &Str) -> move_logs::AlterReplicaLogDirsResponse {
        let partition = |&partition_index: &i32| move_logs::AlterReplicaLogDirPartitionResult {
            partition_index,
            error_code: CODE,
            ..Default::default()
        };
        let topics = self.dirs.iter().flat_map(|dir| &dir.topics);
        let results = topics.map(|topic| move_logs::AlterReplicaLogDirTopicResult {
            topic_name: topic.name.clone(),
            partitions: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });

        let mut response = move_logs::AlterReplicaLogDirsResponse {
            results: results.collect(),
            ..Default::default()
        };
        if Extension::Unregister.read(&self.unknown_tags).is_some() {
            Extension::Unregister.add_to(&mut response.unknown_tags, CODE.0.to_string());
        }
        response
    }
}

impl Refusable for alter_quotas::AlterClientQuotasRequest {
    fn refused(&self, _: i16, why: &Str) -> alter_quotas::AlterClientQuotasResponse {
        let part = |part: &alter_quotas::RequestEntityData| alter_quotas::ResponseEntityData {
            entity_type: part.entity_type.clone(),
            entity_name: part.entity_name.clone(),
            ..Default::default()
        };
        let entries = self.entries.iter().map(|entry| alter_quotas::ResponseEntryData {
            error_code: CODE,
            error_message: Some(why.clone()),
            entity: entry.entity.iter().map(part).collect(),
            ..Default::default()
        });
        alter_quotas::AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }
    }
}

impl Refusable for describe_users::DescribeUserScramCredentialsRequest {
    fn refused(&self, _: i16, why: &Str) -> describe_users::DescribeUserScramCredentialsResponse {
        let users = self.users.iter().flatten();
        let results = users.map(|user| describe_users::DescribeUserScramCredentialsResult {
            user: user.name.clone(),
            error_code: CODE,
            error_message: Some(why.clone()),
            ..Default::default()
        });
        describe_users::DescribeUserScramCredentialsResponse {
            error_code: CODE,
            error_message: Some(why.clone()),
            results: results.collect(),
            ..Default::default()
        }
    }
}

impl Refusable for alter_users::AlterUserScramCredentialsRequest {
    fn refused(&self, _: i16, why: &Str) -> alter_users::AlterUserScramCredentialsResponse {
        let deletions = self.deletions.iter().map(|one| one.name.clone());
        let upsertions = self.upsertions.iter().map(|one| one.name.clone());
        let users: Vec<Str> = deletions.chain(upsertions).collect();
        let results = unique_by(&users, |user| user.as_str());
        let results = results.map(|user| alter_users::AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: CODE,
            error_message: Some(why.clone()),
            ..Default::default()
        });
        alter_users::AlterUserScramCredentialsResponse {
            results: results.collect(),
            ..Default::default()
        }
    }
}
