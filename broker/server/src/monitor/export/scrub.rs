//! Damage, repairs and the scrub. Apache's broker has no such beans, and `zk-server` has the same names where they fit.

use broker_service::service::Broker;
use proto_runtime::metrics::telemetry::{Metric, MetricFamily, MetricType};
use proto_runtime::process::clock::now_ms;
use proto_status::findings::damage::{DirStatus, Question, RangeState};

use super::{MetricsBuilder, count_of, quote_dir, to_f64};

pub(super) async fn export_scrub(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let Ok(dirs) = broker.shards().scrub_status(&Question::default()).await else {
        return;
    };
    let mut add = |name: &str, help: &str, value: fn(&DirStatus) -> f64| {
        let metrics = dirs.iter().map(|(dir, status)| {
            Metric::gauge(value(status)).with_label("logDirectory", &quote_dir(dir))
        });
        out.add_gauges(name, help, metrics.collect());
    };

    add("scrub_last_pass_seconds", "End of the last pass of the scrub, or 0", |status| {
        to_f64(status.report.last_pass_ms.unwrap_or(0).unsigned_abs() / 1000)
    });
    add("scrub_damaged_ranges", "Damaged ranges of offsets that are not repaired", |status| {
        count_of(status.range_count())
    });
    add("scrub_lost_ranges", "Damaged ranges of which no replica has a copy", |status| {
        count_of(status.ranges.iter().filter(|range| range.state == RangeState::Lost).count())
    });
    add("scrub_recent_repairs", "Incidents with repairs within 90 days", |status| {
        count_of(status.report.recent_repairs(now_ms()).count())
    });

    let counts = broker.shards().damage().counts();
    for (name, help, count) in [
        ("scrub_findings_total", "Findings of damage since the start", counts.findings),
        ("scrub_repairs_total", "Repairs since the start", counts.repairs),
    ] {
        let metrics = vec![Metric::counter(to_f64(count))];
        out.families.push(MetricFamily::with_metrics(name, help, MetricType::Counter, metrics));
    }
}
