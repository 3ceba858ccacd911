//! Brings a deleted topic back. Each step can be repeated, so the same command finishes an interrupted one.

use broker_common::names::TRANSACTIONS_TOPIC;
use broker_common::recover_orders::Order;
use broker_common::recover_orders::deleted_topics::{FormerOffset, TxnOutcomes};
use kafka_record_tools::errors::Failure;
use proto::kafka::messages::describe_transactions::{
    DescribeTransactionsRequest, TransactionState,
};
use proto::kafka::messages::list_transactions::ListTransactionsRequest;
use proto_client::kafka_client::{Cluster, Target};

use super::deleted::Deletion;
use super::facts::Facts;
use super::plan::Plan;
use super::{print_lines, requests, text};

/// The offsets of an order become one batch, which has to fit into `max.message.bytes`.
const MAX_OFFSETS_PER_ORDER: usize = 25;

/// Prints a plan of [`Deletion::plan_restore`], and carries it out with `--execute`. Returns the exit code.
pub(super) async fn run(
    cluster: &Cluster,
    facts: &Facts,
    deletion: &Deletion,
    mut plan: Plan,
    options: &super::Options,
) -> Result<i32, Failure> {
    let groups = deletion.groups();
    let mut gaps = deletion.describe_gaps(facts);
    plan.remarks.extend(
        groups
            .keys()
            .map(|name| format!("Group {name} gets its offsets back, unless it has newer ones.")),
    );
    print_lines(&text::describe_plan(&plan, &[]));
    if !options.execute {
        print_lines(&gaps);
        println!("Nothing was changed. Add --execute to carry this out.");
        return Ok(i32::from(!gaps.is_empty()));
    }

    // The offsets go first: a running consumer asks for them as soon as the topic exists.
    if !groups.is_empty() {
        println!(
            "If this restore fails and you give it up, run kafka-consumer-groups.sh --delete-offsets for this topic. The groups would \
             otherwise skip records of a new topic with its name."
        );
    }
    for (group, offsets) in &groups {
        if !restore_group(cluster, facts, deletion, group, offsets).await? {
            gaps.push(format!("The offsets of group {group} are missing, because no coordinator takes this command's orders."));
        }
    }

    // A coordinator drops the markers of a topic that it does not know. So only the states after the creation count.
    let cleanup = deletion.plan_cleanup(&plan);
    let mut elections = plan.split_off_leaders();
    requests::execute(cluster, &plan).await?;
    let found = fetch_outcomes(cluster, facts, deletion).await;
    let found = found.map(|known| TxnOutcomes { aborts_unknown: options.partial, ..known });
    for step in &mut elections.steps {
        if let Order::EndTransactions { outcomes, .. } = &mut step.order {
            outcomes.clone_from(&found);
        }
    }
    requests::execute(cluster, &elections).await?;

    if !gaps.is_empty() {
        println!("The records are back.");
        print_lines(&gaps);
        return Ok(1);
    }
    requests::execute(cluster, &cleanup).await?;
    println!("Done.");
    Ok(0)
}

/// Returns false if the group has no coordinator that takes orders.
async fn restore_group(
    cluster: &Cluster,
    facts: &Facts,
    deletion: &Deletion,
    group: &str,
    offsets: &[FormerOffset],
) -> Result<bool, Failure> {
    let Ok(connection) = cluster.connect_coordinator(group).await else { return Ok(false) };
    let coordinator = cluster.broker_id_of(&connection);
    if !facts.reporting.contains(&coordinator) {
        return Ok(false);
    }

    // This call waits until the coordinator has loaded the group.
    cluster.describe_group(group).await?;
    for part in offsets.chunks(MAX_OFFSETS_PER_ORDER) {
        let order = Order::RestoreOffsets {
            topic: deletion.topic.clone(),
            id: deletion.id.clone(),
            group: group.to_owned(),
            offsets: part.to_vec(),
        };
        requests::send_orders(cluster, coordinator, &[&order]).await?;
    }
    Ok(true)
}

/// Asks for the transactions that began before the deletion. Returns `None` unless all coordinators answer.
async fn fetch_outcomes(
    cluster: &Cluster,
    facts: &Facts,
    deletion: &Deletion,
) -> Option<TxnOutcomes> {
    let mut coordinators =
        Vec::from_iter(facts.partitions_of(TRANSACTIONS_TOPIC).iter().map(|(_, one)| one.leader));
    if coordinators.contains(&-1) {
        return None;
    }

    // The login may not see that topic.
    coordinators.extend(&facts.reporting);
    coordinators.sort_unstable();
    coordinators.dedup();

    let mut outcomes = TxnOutcomes::default();
    for broker in coordinators {
        let states = fetch_transactions(cluster, broker).await.ok()?;
        let before = 0..=deletion.time_on(broker);
        for one in states.iter().filter(|one| before.contains(&one.transaction_start_time_ms)) {
            let has_topic = one.topics.iter().any(|data| *data.topic == *deletion.topic);
            match &*one.transaction_state {
                "Ongoing" if has_topic => _ = outcomes.ongoing.insert(one.producer_id),
                "PrepareCommit" | "CompleteCommit" => {
                    _ = outcomes.committed.insert(one.producer_id)
                }
                "PrepareAbort" | "CompleteAbort" => _ = outcomes.aborted.insert(one.producer_id),
                _ => {}
            }
        }
    }
    Some(outcomes)
}

async fn fetch_transactions(
    cluster: &Cluster,
    broker: i32,
) -> Result<Vec<TransactionState>, Failure> {
    let connection = cluster.connect(Target::Broker(broker)).await?;
    let listed = connection.call(&ListTransactionsRequest::default()).await?;
    listed.error_code.check(None)?;

    let transactional_ids =
        listed.transaction_states.into_iter().map(|one| one.transactional_id).collect();
    let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
    let states = connection.call(&request).await?.transaction_states;
    for state in &states {
        state.error_code.check(None)?;
    }
    Ok(states)
}
