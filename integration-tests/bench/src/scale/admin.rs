//! Jobs that are large admin requests.

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use proto::kafka::Str;
use proto::kafka::messages::alter_client_quotas as quotas;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::alter_user_scram_credentials as credentials;
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::incremental_alter_configs as configs;

use super::jobs::{self, PARTITIONS_PER_TOPIC, REPLICAS};
use super::meter::{Deadline, Meter};
use super::site::{Site, check_codes, numbered};
use super::topics;
use crate::security::acls::{self, LITERAL, RESOURCE_TOPIC};

/// Matches every value in a filter of ACLs.
const ANY: i8 = 1;
const SCRAM_SHA_256: i8 = 1;

pub(super) fn change_settings(meter: &mut Meter, site: &mut Site) -> Result<()> {
    meter.measure(jobs::SETTINGS, |deadline| {
        set_retention(&mut site.connect_controller(deadline)?, &site.topics, "172800000")
    })
}

pub(super) fn set_retention(client: &mut KafkaLoad, names: &[Str], millis: &str) -> Result<()> {
    let setting = configs::AlterableConfig {
        name: "retention.ms".into(),
        value: Some(millis.into()),
        ..Default::default()
    };
    let resources = names.iter().map(|name| configs::AlterConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: name.clone(),
        configs: vec![setting.clone()],
        ..Default::default()
    });
    let request = configs::IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        ..Default::default()
    };

    let results = client.call(1, &request)?.responses;
    check_codes(names.len(), results.iter().map(|topic| topic.error_code))
}

pub(super) fn change_acls(meter: &mut Meter, site: &mut Site) -> Result<()> {
    meter.measure(jobs::CREATE_ACLS, |deadline| {
        let creations = site.topics.iter().map(|name| acls::allow(name, LITERAL, "alice"));
        acls::create(&mut site.connect_controller(deadline)?, creations)?;
        await_acls(site, site.topics.len(), deadline)
    })?;

    let filter = DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some("User:alice".into()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    meter.measure(jobs::DELETE_ACLS, |deadline| {
        let results = site.connect_controller(deadline)?.call(1, &request)?.filter_results;
        let deleted = results.iter().flat_map(|result| &result.matching_acls);
        check_codes(site.topics.len(), deleted.map(|acl| acl.error_code))?;
        await_acls(site, 0, deadline)
    })
}

/// Waits until each broker has ACLs for `count` resources.
fn await_acls(site: &Site, count: usize, deadline: Deadline) -> Result<()> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };

    for id in site.running_ids() {
        let mut client = site.connect(id, deadline)?;
        deadline.retry(|| {
            let found = client.call(1, &request)?.resources.len();
            ensure!(found == count, "broker {id} has ACLs for {found} resources");
            Ok(())
        })?;
    }
    Ok(())
}

pub(super) fn add_users(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let users = numbered("user", meter.scaled(jobs::USER_COUNT));
    meter.measure(jobs::USERS, |deadline| {
        set_quotas(&mut site.connect_controller(deadline)?, &users)?;
        set_passwords(&mut site.connect_controller(deadline)?, &users)
    })
}

fn set_quotas(client: &mut KafkaLoad, users: &[Str]) -> Result<()> {
    let entries = users.iter().map(|user| quotas::RequestEntryData {
        entity: vec![quotas::RequestEntityData {
            entity_type: "user".into(),
            entity_name: Some(user.clone()),
            ..Default::default()
        }],
        ops: vec![quotas::OpData {
            key: "producer_byte_rate".into(),
            value: 1e6,
            ..Default::default()
        }],
        ..Default::default()
    });
    let request =
        quotas::AlterClientQuotasRequest { entries: entries.collect(), ..Default::default() };

    let results = client.call(0, &request)?.entries;
    check_codes(users.len(), results.iter().map(|user| user.error_code))
}

fn set_passwords(client: &mut KafkaLoad, users: &[Str]) -> Result<()> {
    let upsertions = users.iter().map(|user| credentials::ScramCredentialUpsertion {
        name: user.clone(),
        mechanism: SCRAM_SHA_256,
        iterations: 4096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 32].into(),
        ..Default::default()
    });
    let request = credentials::AlterUserScramCredentialsRequest {
        upsertions: upsertions.collect(),
        ..Default::default()
    };

    let results = client.call(0, &request)?.results;
    check_codes(users.len(), results.iter().map(|user| user.error_code))
}

pub(super) fn delete_topic(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let topic_names = vec![Str::from("wide")];
    let partitions = meter.scaled(jobs::DELETED_PARTITIONS);
    topics::create(site, &topic_names, partitions, REPLICAS, Deadline::for_setup())?;

    let request = DeleteTopicsRequest { topic_names, timeout_ms: i32::MAX, ..Default::default() };
    meter.measure(jobs::DELETE, |deadline| {
        let results = site.connect_controller(deadline)?.call(4, &request)?.responses;
        check_codes(1, results.iter().map(|topic| topic.error_code))?;

        // The controller removes the znode when all brokers have deleted their replicas.
        let mut zookeeper = site.connect_zookeeper()?;
        deadline.retry(|| {
            let znode = zookeeper.synced("/brokers/topics/wide");
            ensure!(matches!(znode, Ok(None)), "the topic's znode is still there");
            Ok(())
        })?;
        zookeeper.close();
        Ok(())
    })
}

/// Moves replicas from broker 3 to a new broker.
pub(super) fn reassign(meter: &mut Meter, site: &mut Site) -> Result<()> {
    site.start(&[4], Deadline::for_setup())?;

    let target = |index: i32| {
        let mut replicas = vec![1, 2, 4];
        replicas.rotate_left(index as usize % REPLICAS);
        replicas
    };
    let partitions = (0..PARTITIONS_PER_TOPIC as i32).map(|index| ReassignablePartition {
        partition_index: index,
        replicas: Some(target(index)),
        ..Default::default()
    });
    let names = &site.topics[..meter.scaled(jobs::MOVED_TOPICS)];
    let moves = names.iter().map(|name| ReassignableTopic {
        name: name.clone(),
        partitions: partitions.clone().collect(),
        ..Default::default()
    });
    let request =
        AlterPartitionReassignmentsRequest { topics: moves.collect(), ..Default::default() };

    meter.measure(jobs::REASSIGN, |deadline| {
        let response = site.connect_controller(deadline)?.call(0, &request)?;
        let results = response.responses.iter().flat_map(|topic| &topic.partitions);
        check_codes(names.len() * PARTITIONS_PER_TOPIC, results.map(|result| result.error_code))?;

        topics::await_partitions(site, names, deadline, |partition| {
            partition.replica_nodes == target(partition.partition_index)
        })?;
        topics::await_in_sync(site, names, deadline)
    })
}
