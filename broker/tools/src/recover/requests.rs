//! Asks the brokers for their reports, and sends them the orders of a plan.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::extensions::Extension;
use broker_common::recover_orders::{self, BrokerReport, Order, PartitionName, Receipt};
use kafka_record_tools::errors::Failure;
use proto::kafka::messages::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use proto_client::kafka_client::admin::WithLogs;
use proto_client::kafka_client::{CallError, Cluster, Target};
use tokio::time::{sleep, timeout};

use super::facts::Facts;
use super::plan::Plan;

/// A broker needs a few writes to its disk or to ZooKeeper for each order, and has to answer before the request times out.
const MAX_ORDERS_PER_REQUEST: usize = 50;

/// Time for the brokers to learn of the new leaders.
const LEADER_WAIT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// `on_silence` is called for each broker that gives no report because of an error.
pub(super) async fn fetch_facts(
    cluster: &Cluster,
    on_silence: impl Fn(),
) -> Result<Facts, Failure> {
    let metadata = cluster.fetch_metadata(None).await?;
    let mut reports = BTreeMap::new();
    for id in metadata.brokers.iter().map(|broker| broker.node_id) {
        let asked = async {
            let broker = cluster.connect(Target::Broker(id)).await?;
            broker.describe_log_dirs(WithLogs::None, Extension::RecoveryReport.to_tags(&[])).await
        };
        let answer: Result<_, CallError> = asked.await;
        let response = match answer {
            Ok(response) => response,
            Err(error) => {
                eprintln!("Broker {id} does not answer: {error}");
                on_silence();
                continue;
            }
        };
        response.error_code.check(None)?;

        match recover_orders::from_tags(Extension::RecoveryReport, &response.unknown_tags) {
            Some(BrokerReport { error: Some(error), .. }) => {
                eprintln!("Broker {id} cannot report its logs: {}", proto::escape::line(&error));
                on_silence();
            }
            Some(report) => drop(reports.insert(id, report)),
            None => {}
        }
    }
    Ok(Facts::new(&metadata, reports))
}

pub(super) async fn send_orders(
    cluster: &Cluster,
    broker: i32,
    orders: &[&Order],
) -> Result<(), Failure> {
    let unknown_tags = recover_orders::to_tags(Extension::RecoveryOrders, &orders);
    let request = AlterReplicaLogDirsRequest { unknown_tags, ..Default::default() };

    // An order was checked against facts that a lost connection may outdate, so it is not repeated.
    let connection = cluster.connect(Target::Broker(broker)).await?.with_extra_timeout(LEADER_WAIT);
    let response = connection.call(&request).await?;

    // The response has no field for an error, so a refusal is an empty one.
    let receipt: Option<Receipt> =
        recover_orders::from_tags(Extension::RecoveryOrders, &response.unknown_tags);
    let Some(receipt) = receipt else {
        return Err(Failure(format!(
            "Broker {broker} has refused the orders: the user needs the permission Alter on the cluster."
        )));
    };
    let Some(error) = receipt.error else { return Ok(()) };
    let topic = orders.get(receipt.done).or(orders.last()).map_or("", |order| order.topic());
    Err(Failure(format!(
        "Broker {broker} has stopped at topic {topic}: {}. Run the command again for the rest.",
        proto::escape::line(&error)
    )))
}

/// Carries out a plan, and returns when its partitions have their new leaders.
pub(super) async fn execute(cluster: &Cluster, plan: &Plan) -> Result<(), Failure> {
    let mut batches: BTreeMap<_, Vec<&Order>> = BTreeMap::new();
    let mut elected = BTreeMap::new();
    for step in &plan.steps {
        batches.entry((step.phase, step.broker)).or_default().push(&step.order);
        if let Order::Elect { name, leader_epoch, .. } = &step.order {
            elected.insert(name, *leader_epoch);
        }
    }

    for ((_, broker), orders) in batches {
        for chunk in orders.chunks(MAX_ORDERS_PER_REQUEST) {
            send_orders(cluster, broker, chunk).await?;
        }
    }

    let waited = timeout(LEADER_WAIT, await_leaders(cluster, &elected)).await;
    waited.map_err(|_| {
        Failure::new("Not all partitions have a leader yet: see the controller's log.")
    })?
}

/// Waits until each partition has a leader in a later epoch than the given one.
async fn await_leaders(
    cluster: &Cluster,
    elected: &BTreeMap<&PartitionName, i32>,
) -> Result<(), Failure> {
    loop {
        let facts = Facts::new(&cluster.fetch_metadata(None).await?, BTreeMap::new());
        let is_done = elected.iter().all(|(name, former_epoch)| {
            let partition = facts.partitions.get(name);
            partition.is_none_or(|one| one.leader >= 0 && one.leader_epoch > *former_epoch)
        });
        if is_done {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}
