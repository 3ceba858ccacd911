//! The curves of this server: latency, requests, bytes and free disk.

use std::time::Duration;

use proto_page::Page;
use proto_page::chart::{Chart, Unit};
use proto_page::curves::{Curves, Growth, Measure, STEP_MS, per_second};

use crate::admin::AdminState;

/// Title, unit and lines of each chart.
type Layout = (&'static str, Unit, &'static [(&'static str, Measure)]);

const CHARTS: [Layout; 4] = [
    (
        "Latency",
        Unit::Milliseconds,
        &[("reads", Measure::ReadLatency), ("writes", Measure::WriteLatency)],
    ),
    ("Requests per second", Unit::Count, &[("reads", Measure::Reads), ("writes", Measure::Writes)]),
    ("Bytes per second", Unit::Bytes, &[("in", Measure::BytesIn), ("out", Measure::BytesOut)]),
    ("Free disk", Unit::Bytes, &[("this server", Measure::FreeDisk)]),
];

fn uptime_ms(admin: &AdminState) -> u64 {
    admin.core.now().mono_us / 1000
}

/// Returns `None` while the server has no role.
fn counters(admin: &AdminState) -> Option<[u64; 6]> {
    admin.core.with_server(|server| {
        let stats = server.stats();
        let reads = stats.read_latency.summary();
        let writes = stats.update_latency.summary();
        [
            reads.count(),
            writes.count(),
            stats.bytes_received,
            stats.bytes_sent,
            reads.sum(),
            writes.sum(),
        ]
    })
}

/// Never returns.
pub(super) async fn record(curves: &Curves, admin: &AdminState) {
    let mut growth = Growth::default();
    let mut last_ms = uptime_ms(admin);
    loop {
        tokio::time::sleep(Duration::from_millis(STEP_MS - last_ms % STEP_MS)).await;
        let now_ms = uptime_ms(admin);
        let step = (now_ms / STEP_MS).max(last_ms / STEP_MS + 1);
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut last_ms, now_ms));
        let record = |measure, value: Option<f32>| {
            curves.record(step, measure, value.map(|value| ("", value)));
        };
        let (free, shortage) = admin.log.disk_space();
        record(Measure::FreeDisk, (free > 0 || shortage.is_some()).then_some(free as f32));

        let counters = counters(admin).map(|counters| (Box::from(""), counters));
        for (_, grown) in growth.advance(counters.into_iter().collect()) {
            let [reads, writes, received, sent, read_us, write_us] = grown;
            let rate = |amount| Some(per_second(amount, elapsed_ms));
            let mean_ms =
                |us: u64, count: u64| (count > 0).then(|| us as f32 / count as f32 / 1000.0);
            record(Measure::Reads, rate(reads));
            record(Measure::Writes, rate(writes));
            record(Measure::BytesIn, rate(received));
            record(Measure::BytesOut, rate(sent));
            record(Measure::ReadLatency, mean_ms(read_us, reads));
            record(Measure::WriteLatency, mean_ms(write_us, writes));
        }
    }
}

pub(super) fn add_charts(curves: &Curves, admin: &AdminState, page: &mut Page) {
    let step = uptime_ms(admin) / STEP_MS;
    let line = |(name, measure): &(&str, Measure)| {
        Some(((*name).to_owned(), curves.read(step, *measure, "")?.values))
    };
    for (title, unit, lines) in CHARTS {
        let lines = lines.iter().filter_map(line).collect();
        page.add_chart(Chart { title, unit, lines });
    }
}
