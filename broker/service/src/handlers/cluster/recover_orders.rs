//! The requests of `kafka-recover`, which travel in DescribeLogDirs and AlterReplicaLogDirs. Those APIs check the permission on
//! the cluster. Apache has no such requests.

use broker_common::extensions::Extension;
use broker_common::recover_orders::{self, Order, Receipt};
use broker_common::security::{Operation, ResourceType};
use proto::kafka::types::Tags;

use crate::handlers::Call;
use crate::service;

/// Returns the tagged field with this broker's report, as far as the client may describe its topics.
pub(in crate::handlers) async fn report(call: &Call) -> Tags {
    let mut report = service::recovery::recover_orders::report(&call.broker.recovery).await;
    let may_list = |topic: &str| call.may_list(Operation::Describe, ResourceType::Topic, topic);
    report.replicas.retain(|replica| may_list(&replica.name.topic));
    report.copies.retain(|copy| may_list(&copy.name.topic));
    report.deleted.retain(|kept| may_list(&kept.note.topic));

    for note in report.deleted.iter_mut().map(|kept| &mut kept.note) {
        let count = note.groups.len();
        note.groups
            .retain(|group, _| call.may_list(Operation::Describe, ResourceType::Group, group));
        note.has_all_groups &= note.groups.len() == count;
    }
    recover_orders::to_tags(Extension::RecoveryReport, &report)
}

/// Carries out the orders in the tagged fields of a request, and returns the field with the receipt.
pub(super) async fn execute(call: &Call, tags: &Tags) -> Tags {
    let refuse = |why: String| Receipt { done: 0, error: Some(why) };
    let receipt = match recover_orders::from_tags::<Vec<Order>>(Extension::RecoveryOrders, tags) {
        None => refuse("the broker does not understand the orders of this version".to_owned()),
        Some(orders) => match orders.iter().find_map(|order| find_forbidden(call, order)) {
            Some(action) => refuse(format!("the user may not {action}")),
            None => {
                service::recovery::recover_orders::execute(&call.broker.recovery, &orders).await
            }
        },
    };
    recover_orders::to_tags(Extension::RecoveryOrders, &receipt)
}

/// Returns the action of an order that the client may not take. An order that takes records from a topic, or undoes a deletion,
/// needs the permission of DeleteRecords. An election needs only that of ElectLeaders.
fn find_forbidden(call: &Call, order: &Order) -> Option<String> {
    let topic = order.topic();
    let may = |operation| call.authorize(operation, ResourceType::Topic, topic);
    match order {
        _ if !call.may_change_metadata() => Some(format!("change topic {topic}")),
        Order::Elect { .. } | Order::EnsureLog { .. } => None,
        _ if !may(Operation::Delete) => Some(format!("delete topic {topic}")),
        Order::Recreate { .. } | Order::RestoreOffsets { .. } if !may(Operation::Create) => {
            Some(format!("create topic {topic}"))
        }
        Order::RestoreOffsets { .. } if !may(Operation::Read) => {
            Some(format!("read topic {topic}"))
        }
        Order::RestoreOffsets { group, .. }
            if !call.authorize(Operation::Read, ResourceType::Group, group) =>
        {
            Some(format!("commit for group {group}"))
        }
        _ => None,
    }
}
