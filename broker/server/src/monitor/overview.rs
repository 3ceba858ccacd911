//! Report of the broker's activities, printed at SIGQUIT. Reads counters and the current images, and never waits.

use std::io::{self, Write};

use broker_service::service::Broker;
use broker_storage::metrics::WaitMeter;

pub(crate) fn write(broker: &Broker, out: &mut dyn Write) -> io::Result<()> {
    let metrics = &broker.metrics;
    let state = match metrics.state.get() {
        1 => "starting",
        3 => "running",
        6 => "handing its leaderships over",
        _ => "stopping",
    };
    writeln!(out, "Broker {}: {state}", broker.id)?;

    let session = match broker.zk.client() {
        Ok(client) if client.state().is_connected() => "connected",
        Ok(_) => "the connection is lost, the session may live",
        Err(_) => "no session",
    };
    writeln!(out, "ZooKeeper: {session}")?;

    let image = broker.metadata.load();
    let controller = image.controller_id.map(|id| id.to_string());
    writeln!(
        out,
        "Cluster: controller {}, brokers {:?}, {} topics",
        controller.as_deref().unwrap_or("unknown"),
        image.nodes.keys().collect::<Vec<_>>(),
        image.topics.size()
    )?;
    for (listener, meters) in metrics.listeners.all() {
        let (accepted, closed) = meters.accepted_and_closed();
        writeln!(out, "Listener {listener}: {} connections", accepted - closed)?;
    }

    let mut waiting = |what: &str, meter: &WaitMeter| {
        let (requests, partitions) = meter.waiting_counts();
        writeln!(out, "{what}: {requests} requests for {partitions} partitions")
    };
    waiting("Wait for records", &metrics.waiting.fetch)?;
    waiting("Wait for replicas", broker.shards().uncommitted())
}
