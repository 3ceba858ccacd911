//! The operator of a simulated cluster, who makes topics and moves replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::zk::json::{Assignment, TopicAssignment, encode_reassignment};
use broker_common::zk::paths;
use proto::kafka::Uuid;
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};
use proto_runtime::process::pause::pause;

use super::groups::OFFSETS;
use super::plan::Plan;
use super::session::{Input, Shared};
use super::transactions::TRANSACTIONS;

/// Makes the topics once all brokers are there, and then does what is asked.
pub(super) async fn operator(shared: Shared, plan: Plan) {
    let client = shared.open(plan.seed ^ 0x0E, 40_000, None);
    loop {
        let there = client.get_children(paths::BROKER_IDS, false).await;
        if there.is_ok_and(|(ids, _)| ids.len() == plan.brokers) {
            break;
        }
        pause(Duration::from_millis(50)).await;
    }
    create(&client, plan.topic, plan.partitions, plan.replicas, plan.brokers).await;
    create(&client, OFFSETS, 1, 3, plan.brokers).await;
    if plan.transactional > 0 {
        create(&client, TRANSACTIONS, 1, 3, plan.brokers).await;
    }
    loop {
        if let Input::Reassign(moves) = shared.next().await {
            let (data, acl) = (encode_reassignment(&moves), [OwnedAcl::OPEN]);
            // one at a time: the znode is there while the last is under way
            let path = paths::REASSIGN_PARTITIONS;
            let _ = client.create(path, Some(&data), &acl, CreateMode::Persistent).await;
        }
    }
}

pub(super) fn topic_id(topic: &str) -> Uuid {
    let mut id = [7; 16];
    id[0] = topic.len() as u8;
    Uuid(id)
}

async fn create(client: &ZkClient, topic: &str, partitions: i32, copies: usize, brokers: usize) {
    let replicas = |index: i32| {
        let ids = (0..copies as i32).map(|n| (index + n) % brokers as i32 + 1);
        let assignment = Assignment { replicas: ids.collect(), ..Assignment::default() };
        (index, assignment)
    };
    let assignment = TopicAssignment {
        id: Some(topic_id(topic)),
        partitions: (0..partitions).map(replicas).collect::<BTreeMap<_, _>>(),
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
