//! The operator of a simulated cluster, who makes topics, stores their settings and moves replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::names::TopicPartition;
use broker_common::zk::access::{create_all, retry};
use broker_common::zk::json::{Assignment, TopicAssignment, encode_config, encode_reassignment};
use broker_common::zk::paths;
use proto::kafka::Uuid;
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};
use proto_runtime::process::pause::pause;

use super::groups::OFFSETS;
use super::plan::Plan;
use super::retention::RETENTION_KEY;
use super::session::{Input, Shared};
use super::transactions::TRANSACTIONS;

/// A topic without clients, which is created while a broker is away.
pub(super) const LATE_TOPIC: &str = "late";

/// Makes the topics once all brokers are there, if the cluster `is_new`, and then does what is asked.
pub(super) async fn operator(shared: Shared, plan: Plan, is_new: bool) {
    let client = shared.open(plan.seed ^ 0x0E, 40_000, None);
    if is_new {
        set_up(&client, &plan).await;
    }
    loop {
        match shared.next().await {
            Input::Reassign(moves) => reassign(&client, &moves).await,
            Input::StoreSettings(data) => store_settings(&client, plan.topic, data).await,
            Input::CreateLateTopic { away, is_added } => {
                let all = ring(away + 1, plan.brokers, plan.brokers);
                let first = &all[..all.len() - usize::from(is_added)];
                create(&client, LATE_TOPIC, vec![first.to_vec()]).await;
                if is_added {
                    reassign(&client, &[(TopicPartition::new(LATE_TOPIC, 0), all)].into()).await;
                }
            }
        }
    }
}

async fn set_up(client: &ZkClient, plan: &Plan) {
    if plan.has_accidents() {
        store_settings(client, plan.topic, Some(encode_settings(plan))).await;
    }
    loop {
        let there = client.get_children(paths::BROKER_IDS, false).await;
        if there.is_ok_and(|(ids, _)| ids.len() == plan.brokers) {
            break;
        }
        pause(Duration::from_millis(50)).await;
    }
    let partitions = (0..plan.partitions as usize).map(|at| ring(at, plan.replicas, plan.brokers));
    create(client, plan.topic, partitions.collect()).await;
    create(client, OFFSETS, vec![ring(0, 3, plan.brokers)]).await;
    if plan.transactional > 0 {
        create(client, TRANSACTIONS, vec![ring(0, 3, plan.brokers)]).await;
    }
}

/// Returns the ids of `count` brokers, from that on machine `first` on.
fn ring(first: usize, count: usize, brokers: usize) -> Vec<i32> {
    (first..first + count).map(|node| (node % brokers) as i32 + 1).collect()
}

/// The znode with the settings of the clients' topic.
pub(super) fn encode_settings(plan: &Plan) -> Vec<u8> {
    let retention_ms = plan.retention_ms.map_or(-1, |ms| ms as i64);
    encode_config(&[(RETENTION_KEY.to_owned(), retention_ms.to_string())].into())
}

/// `None` removes the znode.
async fn store_settings(client: &ZkClient, topic: &str, data: Option<Vec<u8>>) {
    let path = paths::topic_config(topic);
    let Some(data) = data else {
        let _ = retry(|| client.delete(&path, -1)).await;
        return;
    };
    let _ = create_all(client, &path, Some(&data)).await;
    let _ = retry(|| client.set_data(&path, Some(&data), -1)).await;
}

async fn reassign(client: &ZkClient, moves: &BTreeMap<TopicPartition, Vec<i32>>) {
    let (data, acl) = (encode_reassignment(moves), [OwnedAcl::OPEN]);
    // one at a time: the znode is there while the last is under way
    let path = paths::REASSIGN_PARTITIONS;
    let _ = client.create(path, Some(&data), &acl, CreateMode::Persistent).await;
}

pub(super) fn topic_id(topic: &str) -> Uuid {
    let mut id = [7; 16];
    id[0] = topic.len() as u8;
    Uuid(id)
}

async fn create(client: &ZkClient, topic: &str, partitions: Vec<Vec<i32>>) {
    let assign = |replicas| Assignment { replicas, ..Assignment::default() };
    let assignment = TopicAssignment {
        id: Some(topic_id(topic)),
        partitions: (0..).zip(partitions.into_iter().map(assign)).collect(),
    };
    let (data, acl) = (assignment.encode(), [OwnedAcl::OPEN]);
    let path = paths::topic(topic);
    loop {
        let made = client.create(&path, Some(&data), &acl, CreateMode::Persistent).await;
        match made {
            Err(e) if e.is_connection_loss() => pause(Duration::from_millis(50)).await,
            _ => return,
        }
    }
}
