//! Records this broker's curves for the status page: traffic, free disk, and the lag of the groups that it coordinates. All
//! wake at the same moment, and a slow disk or leader delays only its own curve.

use std::sync::Arc;
use std::time::Duration;

use broker_service::service::Broker;
use broker_service::service::inquiry::TRAFFIC;
use broker_storage::metrics::TopicMeters;
use proto_page::curves::{Growth, MAX_GROUPS, Measure, STEP_MS, per_second};

use super::lag::{GroupLag, LagReader};

/// Never returns.
pub(super) async fn run(broker: Arc<Broker>) {
    tokio::join!(record_traffic(&broker), record_disk(&broker), record_lags(&broker));
}

/// Waits for the next step, and returns its number.
async fn next_step(broker: &Broker) -> u64 {
    let now_ms = broker.uptime_ms();
    tokio::time::sleep(Duration::from_millis(STEP_MS - now_ms % STEP_MS)).await;
    (broker.uptime_ms() / STEP_MS).max(now_ms / STEP_MS + 1)
}

/// The counters of [`TRAFFIC`].
fn counters(meters: &TopicMeters) -> [u64; 4] {
    [
        meters.messages_in.get(),
        meters.records_out.get(),
        meters.bytes_in.get(),
        meters.bytes_out.get(),
    ]
}

async fn record_traffic(broker: &Broker) {
    let mut growth = Growth::default();
    let mut last_ms = 0;
    loop {
        let step = next_step(broker).await;
        let stats = &broker.metrics.topics;
        let mut all = vec![(Box::from(""), counters(stats.all()))];
        let topics = stats.topics().into_iter();
        all.extend(topics.map(|(name, meters)| (name, counters(&meters))));

        let grown = growth.advance(all);
        let now_ms = broker.uptime_ms();
        let elapsed_ms = now_ms - std::mem::replace(&mut last_ms, now_ms);
        for (at, measure) in TRAFFIC.into_iter().enumerate() {
            let rates =
                grown.iter().map(|(name, grown)| (&**name, per_second(grown[at], elapsed_ms)));
            broker.observations.curves.record(step, measure, rates);
        }
    }
}

/// Of several log directories the one with the least free space counts.
async fn record_disk(broker: &Broker) {
    let mut step = broker.uptime_ms() / STEP_MS;
    loop {
        let dirs = broker.replicas.log_dir_space().await;
        let free = dirs.iter().map(|(_, (_, free))| *free).min();
        let free = free.map(|bytes| ("", bytes as f32));
        broker.observations.curves.record(step, Measure::FreeDisk, free);
        step = next_step(broker).await;
    }
}

async fn record_lags(broker: &Arc<Broker>) {
    let reader = LagReader::default();
    loop {
        let step = next_step(broker).await;
        let groups = reader.measure(broker).await;
        // The most active groups are first. The curves of those beyond the limit end, which makes room.
        let with_members = groups.iter().filter(|group| group.members > 0).count();
        let lags = groups.iter().take(MAX_GROUPS.max(with_members));
        let lags = lags.filter_map(|group| Some((&*group.group_id, total_lag(group)? as f32)));
        broker.observations.curves.record(step, Measure::Lag, lags);
    }
}

/// Returns `None` if a leader has not answered: the sum of a part would look like progress.
fn total_lag(group: &GroupLag) -> Option<i64> {
    let mut total: Option<i64> = None;
    for one in group.topics.values().flatten() {
        if let Some(committed) = one.committed {
            let lag = one.end?.saturating_sub(committed).max(0);
            total = Some(total.unwrap_or(0).saturating_add(lag));
        }
    }
    total
}
