//! A request of each API about the same few resources, and what is left of the answers for a comparison.

use std::fmt::Debug;
use std::net::{Ipv4Addr, SocketAddr};

use harness::broker::{RawKafka, fetch, metadata, produce};
use proto::kafka::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use proto::kafka::messages::allocate_producer_ids::AllocateProducerIdsRequest;
use proto::kafka::messages::alter_client_quotas as quotas;
use proto::kafka::messages::alter_configs as whole_configs;
use proto::kafka::messages::alter_partition::AlterPartitionRequest;
use proto::kafka::messages::alter_partition_reassignments as reassign;
use proto::kafka::messages::alter_replica_log_dirs as move_logs;
use proto::kafka::messages::alter_user_scram_credentials as alter_users;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::controlled_shutdown::ControlledShutdownRequest;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::create_delegation_token::CreateDelegationTokenRequest;
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::delete_records as records;
use proto::kafka::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::describe_client_quotas::DescribeClientQuotasRequest;
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto::kafka::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use proto::kafka::messages::describe_transactions::DescribeTransactionsRequest;
use proto::kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};
use proto::kafka::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::incremental_alter_configs as configs;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::join_group::JoinGroupRequest;
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;
use proto::kafka::messages::leave_group::LeaveGroupRequest;
use proto::kafka::messages::list_groups::ListGroupsRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use proto::kafka::messages::list_transactions::ListTransactionsRequest;
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::offset_commit as commit;
use proto::kafka::messages::offset_delete as delete_offsets;
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use proto::kafka::messages::offset_for_leader_epoch as epochs;
use proto::kafka::messages::renew_delegation_token::RenewDelegationTokenRequest;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::messages::stop_replica::StopReplicaRequest;
use proto::kafka::messages::sync_group::SyncGroupRequest;
use proto::kafka::messages::txn_offset_commit as txn_commit;
use proto::kafka::messages::update_features::UpdateFeaturesRequest;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::messages::write_txn_markers as markers;
use proto::kafka::{ErrorCode, Request, Str, Uuid};
use proto::records::{BatchBuilder, BatchOptions};

/// Address of the clients whose rights change. Brokers and administrators have 127.0.0.1.
pub(crate) const CLIENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

pub(crate) const TOPIC: &str = "t";
pub(crate) const GROUP: &str = "g";
pub(crate) const TRANSACTION: &str = "x";

const TOPIC_CONFIG: i8 = 2;
const BROKER_CONFIG: i8 = 4;

/// Fields that depend on permissions: codes, names that may be left out, and operations.
const FIELDS: [&str; 13] = [
    "error_code",
    "partition_error_code",
    "topic_config_error_code",
    "name",
    "topic",
    "group_id",
    "transactional_id",
    "topic_authorized_operations",
    "cluster_authorized_operations",
    "authorized_operations",
    "resource_name",
    "principal",
    "operation",
];

/// One broker, and its answers by request.
pub(crate) struct Side {
    pub(crate) addr: SocketAddr,
    pub(crate) answers: Vec<(String, String)>,
    /// of [`TOPIC`]
    pub(crate) topic_id: Uuid,
    /// of a topic that the client deletes as soon as it may
    pub(crate) id_in_deletion: Uuid,
}

impl Side {
    fn answer<R: Request>(&self, version: i16, request: &R) -> String
    where
        R::Response: Debug,
    {
        let mut client = RawKafka::connect_from(CLIENT, self.addr).unwrap();
        let answer = client.call(version, request);
        answer.map_or_else(|e| e.kind().to_string(), |answer| format!("{answer:?}"))
    }

    /// Notes a refusal, or only that there was none: other tests compare the rest of an answer.
    fn ask<R: Request>(&mut self, what: &str, version: i16, request: &R)
    where
        R::Response: Debug,
    {
        let answer = fields(&self.answer(version, request));
        let is_refused = answer.contains("AUTHORIZATION_FAILED");
        let answer = if is_refused { answer } else { "allowed".into() };
        self.answers.push((format!("{} v{version} {what}", R::KEY), answer));
    }

    /// Notes all names and operations of an answer, in any order.
    fn list<R: Request>(&mut self, what: &str, version: i16, request: &R)
    where
        R::Response: Debug,
    {
        let answer = fields(&self.answer(version, request));
        let mut parts: Vec<&str> = answer.split("; ").collect();
        parts.sort_unstable();
        let name = format!("{} v{version} {what}", R::KEY);
        self.answers.push((name, parts.join("; ")));
    }
}

/// The [`FIELDS`] of an answer as Rust prints it.
fn fields(answer: &str) -> String {
    let parts = answer.split([',', '{', '}', '[', ']']).map(str::trim);
    let known = parts.filter(|part| {
        let name = part.split(':').next().unwrap_or_default();
        FIELDS.contains(&name)
    });
    let known = known.map(|part| match part.split_once("_error_code: ") {
        // codes that the messages have as numbers
        Some((name, number)) => {
            let code = number.parse().map(ErrorCode);
            code.map_or_else(|_| part.to_owned(), |code| format!("{name}: {code:?}"))
        }
        None => part.to_owned(),
    });
    known.collect::<Vec<_>>().join("; ")
}

fn records(is_transactional: bool) -> Vec<u8> {
    let mut options = BatchOptions::default();
    if is_transactional {
        options.producer_id = 7;
        options.producer_epoch = 0;
        options.base_sequence = 0;
        options.transactional = true;
    }
    let mut builder = BatchBuilder::new(options);
    builder.append(1_700_000_000_000, None, Some(b"v"), std::iter::empty());
    builder.build().unwrap()
}

/// Sends a request of each API.
pub(crate) fn ask_all(side: &mut Side) {
    of_records(side);
    of_metadata(side);
    of_groups(side);
    of_transactions(side);
    of_topics(side);
    of_configs(side);
    of_acls(side);
    of_cluster(side);
    of_brokers(side);
    without_permission(side);
}

fn of_records(side: &mut Side) {
    let topic = || Str::from(TOPIC);
    side.ask("", 11, &produce(TOPIC, -1, records(false)));
    side.ask("no topic", 11, &produce("none", -1, records(false)));
    let mut request = produce(TOPIC, -1, records(true));
    request.transactional_id = Some(TRANSACTION.into());
    side.ask("transactional", 11, &request);
    side.ask("", 12, &fetch(TOPIC, 0));
    let mut request = fetch(TOPIC, 0);
    request.replica_id = 5;
    side.ask("replica", 12, &request);
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: topic(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 9, &request);
    side.ask("", 0, &request);
    let request = epochs::OffsetForLeaderEpochRequest {
        replica_id: -1,
        topics: vec![epochs::OffsetForLeaderTopic {
            topic: topic(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 4, &request);
    let request = records::DeleteRecordsRequest {
        topics: vec![records::DeleteRecordsTopic {
            name: topic(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        timeout_ms: 5000,
        ..Default::default()
    };
    side.ask("", 2, &request);
    let request = DescribeProducersRequest {
        topics: vec![TopicRequest {
            name: topic(),
            partition_indexes: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 0, &request);
}

fn of_metadata(side: &mut Side) {
    let with_operations = |request: MetadataRequest| MetadataRequest {
        include_topic_authorized_operations: true,
        include_cluster_authorized_operations: true,
        ..request
    };
    for name in [TOPIC, "none"] {
        side.list(name, 10, &with_operations(metadata(name, false)));
        side.list(name, 1, &metadata(name, false));
    }
    let by_id = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { topic_id: side.topic_id, ..Default::default() }]),
        ..Default::default()
    };
    side.list("by id", 12, &with_operations(by_id));
    let all = MetadataRequest { topics: None, ..Default::default() };
    side.list("all", 12, &with_operations(all));
    // no phase lets clients make topics by asking for them alone
    side.list("creation", 12, &metadata("asked-for", true));
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    side.list("", 1, &request);
}

fn of_groups(side: &mut Side) {
    let (group, topic) = (|| Str::from(GROUP), || Str::from(TOPIC));
    for (version, key_type, key) in
        [(3, 0, GROUP), (6, 0, GROUP), (3, 1, TRANSACTION), (6, 1, TRANSACTION)]
    {
        let request = FindCoordinatorRequest {
            key: if version < 4 { key.into() } else { Str::EMPTY },
            key_type,
            coordinator_keys: if version < 4 { Vec::new() } else { vec![key.into()] },
            ..Default::default()
        };
        side.ask(key, version, &request);
    }
    let request = JoinGroupRequest {
        group_id: group(),
        session_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        ..Default::default()
    };
    side.ask("", 9, &request);
    let request = SyncGroupRequest {
        group_id: group(),
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        ..Default::default()
    };
    side.ask("", 5, &request);
    let request = HeartbeatRequest { group_id: group(), ..Default::default() };
    side.ask("", 4, &request);
    let request = LeaveGroupRequest { group_id: group(), ..Default::default() };
    side.ask("", 5, &request);
    let request = commit::OffsetCommitRequest {
        group_id: group(),
        topics: vec![commit::OffsetCommitRequestTopic {
            name: topic(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 9, &request);
    side.ask("", 0, &request);
    for topics in [None, Some(vec![TOPIC, "none"])] {
        let one = |name: &str| OffsetFetchRequestTopics {
            name: name.into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: group(),
                topics: topics.map(|topics| topics.into_iter().map(one).collect()),
                ..Default::default()
            }],
            ..Default::default()
        };
        side.list("", 9, &request);
    }
    let request = OffsetFetchRequest { group_id: group(), ..Default::default() };
    side.ask("", 5, &request);
    let request = delete_offsets::OffsetDeleteRequest {
        group_id: group(),
        topics: vec![delete_offsets::OffsetDeleteRequestTopic {
            name: topic(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 0, &request);
    let request = DescribeGroupsRequest {
        groups: vec![group()],
        include_authorized_operations: true,
        ..Default::default()
    };
    side.list("", 5, &request);
    side.list("", 5, &ListGroupsRequest::default());
    let request = DeleteGroupsRequest { groups_names: vec!["gone".into()], ..Default::default() };
    side.ask("", 2, &request);
}

fn of_transactions(side: &mut Side) {
    let (id, topic) = (|| Str::from(TRANSACTION), || Str::from(TOPIC));
    let request = |transactional_id| InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: 10_000,
        ..Default::default()
    };
    side.ask("", 4, &request(None));
    side.ask("transactional", 4, &request(Some(id())));
    for (version, name) in [(3, TOPIC), (3, "none"), (3, "__consumer_offsets"), (4, TOPIC)] {
        let topics = vec![AddPartitionsToTxnTopic {
            name: name.into(),
            partitions: vec![0],
            ..Default::default()
        }];
        let mut request = AddPartitionsToTxnRequest::default();
        if version < 4 {
            request.v3_and_below_transactional_id = id();
            request.v3_and_below_topics = topics;
        } else {
            request.transactions = vec![AddPartitionsToTxnTransaction {
                transactional_id: id(),
                verify_only: true,
                topics,
                ..Default::default()
            }];
        }
        side.ask(name, version, &request);
    }
    let request = AddOffsetsToTxnRequest {
        transactional_id: id(),
        group_id: GROUP.into(),
        ..Default::default()
    };
    side.ask("", 3, &request);
    let request = txn_commit::TxnOffsetCommitRequest {
        transactional_id: id(),
        group_id: GROUP.into(),
        topics: vec![txn_commit::TxnOffsetCommitRequestTopic {
            name: topic(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 3, &request);
    let request = EndTxnRequest { transactional_id: id(), ..Default::default() };
    side.ask("", 3, &request);
    let request = markers::WriteTxnMarkersRequest {
        markers: vec![markers::WritableTxnMarker {
            topics: vec![markers::WritableTxnMarkerTopic {
                name: "none".into(),
                partition_indexes: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 1, &request);
    let request =
        DescribeTransactionsRequest { transactional_ids: vec![id()], ..Default::default() };
    side.ask("", 0, &request);
    side.list("", 1, &ListTransactionsRequest::default());
}

fn of_topics(side: &mut Side) {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "new".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        validate_only: true,
        ..Default::default()
    };
    side.ask("", 7, &request);
    side.ask("", 1, &request);
    let request = DeleteTopicsRequest { topic_names: vec!["none".into()], ..Default::default() };
    side.ask("", 5, &request);
    let topic = |name: Option<&str>, topic_id| DeleteTopicState {
        name: name.map(Str::from),
        topic_id,
        ..Default::default()
    };
    for (what, topic) in
        [("by id", topic(None, side.id_in_deletion)), ("by name", topic(Some("none"), Uuid::ZERO))]
    {
        let request =
            DeleteTopicsRequest { topics: vec![topic], timeout_ms: 5000, ..Default::default() };
        side.ask(what, 6, &request);
    }
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: TOPIC.into(), count: 9, ..Default::default() }],
        validate_only: true,
        ..Default::default()
    };
    side.ask("", 3, &request);
}

fn of_configs(side: &mut Side) {
    for (resource_type, name, key) in
        [(TOPIC_CONFIG, TOPIC, "retention.ms"), (BROKER_CONFIG, "0", "log.retention.ms")]
    {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type,
                resource_name: name.into(),
                configuration_keys: Some(vec![key.into()]),
                ..Default::default()
            }],
            ..Default::default()
        };
        side.ask(key, 4, &request);
        let request = whole_configs::AlterConfigsRequest {
            resources: vec![whole_configs::AlterConfigsResource {
                resource_type,
                resource_name: name.into(),
                configs: vec![whole_configs::AlterableConfig {
                    name: key.into(),
                    value: Some("100000".into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            validate_only: true,
            ..Default::default()
        };
        side.ask(key, 2, &request);
        let request = configs::IncrementalAlterConfigsRequest {
            resources: vec![configs::AlterConfigsResource {
                resource_type,
                resource_name: name.into(),
                configs: vec![configs::AlterableConfig {
                    name: key.into(),
                    value: Some("100000".into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            validate_only: true,
            ..Default::default()
        };
        side.ask(key, 1, &request);
    }
    side.ask("", 1, &DescribeClientQuotasRequest::default());
    let request = quotas::AlterClientQuotasRequest {
        entries: vec![quotas::RequestEntryData {
            entity: vec![quotas::RequestEntityData {
                entity_type: "user".into(),
                entity_name: Some("u".into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        validate_only: true,
        ..Default::default()
    };
    side.ask("", 1, &request);
    // Java's broker does not answer a refused request for all users
    let request = DescribeUserScramCredentialsRequest {
        users: Some(vec![UserName { name: "u".into(), ..Default::default() }]),
        ..Default::default()
    };
    side.ask("", 0, &request);
    let request = alter_users::AlterUserScramCredentialsRequest {
        deletions: vec![alter_users::ScramCredentialDeletion {
            name: "u".into(),
            mechanism: 1,
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 0, &request);
}

fn of_acls(side: &mut Side) {
    let request = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    side.list("", 3, &request);
    // refused where the client may change ACLs
    let request = CreateAclsRequest {
        creations: vec![AclCreation {
            resource_type: 4,
            resource_name: "other".into(),
            principal: "User:u".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 3, &request);
    let request = DeleteAclsRequest {
        filters: vec![DeleteAclsFilter {
            resource_type_filter: 2,
            resource_name_filter: Some("none".into()),
            operation: 1,
            permission_type: 1,
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 3, &request);
}

fn of_cluster(side: &mut Side) {
    let request = ElectLeadersRequest {
        topic_partitions: Some(vec![TopicPartitions {
            topic: "none".into(),
            partitions: vec![0],
            ..Default::default()
        }]),
        ..Default::default()
    };
    side.ask("", 2, &request);
    side.ask("", 0, &request);
    let request = reassign::AlterPartitionReassignmentsRequest {
        topics: vec![reassign::ReassignableTopic {
            name: "none".into(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 0, &request);
    side.ask("", 0, &ListPartitionReassignmentsRequest::default());
    side.ask("", 4, &DescribeLogDirsRequest::default());
    let request = move_logs::AlterReplicaLogDirsRequest {
        dirs: vec![move_logs::AlterReplicaLogDir {
            path: "/none".into(),
            topics: vec![move_logs::AlterReplicaLogDirTopic {
                name: "none".into(),
                partitions: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    side.ask("", 2, &request);
    side.ask("", 1, &UpdateFeaturesRequest::default());
}

/// Sends what brokers and controllers send to each other. All of it is out of date.
fn of_brokers(side: &mut Side) {
    side.ask("", 7, &LeaderAndIsrRequest::default());
    side.ask("", 4, &StopReplicaRequest::default());
    side.ask("", 8, &UpdateMetadataRequest::default());
    let request = ControlledShutdownRequest { broker_id: 99, ..Default::default() };
    side.ask("", 3, &request);
    side.ask("", 3, &AlterPartitionRequest::default());
    side.ask("", 0, &AllocateProducerIdsRequest::default());
}

fn without_permission(side: &mut Side) {
    let request = ApiVersionsRequest {
        client_software_name: "tests".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    side.ask("", 4, &request);
    let request = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
    side.ask("", 1, &request);
    side.ask("", 2, &SaslAuthenticateRequest::default());
    side.ask("", 3, &CreateDelegationTokenRequest::default());
    side.ask("", 2, &RenewDelegationTokenRequest::default());
    side.ask("", 2, &ExpireDelegationTokenRequest::default());
    side.ask("", 3, &DescribeDelegationTokenRequest::default());
    side.ask("", 0, &ConsumerGroupHeartbeatRequest::default());
    side.ask("", 0, &ConsumerGroupDescribeRequest::default());
}
