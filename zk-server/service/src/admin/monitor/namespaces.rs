//! The metrics of each namespace (a child of the root) under Java's names. `mntr` prefixes the metric with the namespace,
//! and Prometheus has it as the label `key`.

use std::collections::BTreeMap;

use proto_runtime::metrics::Summary;
use proto_runtime::metrics::telemetry::{Metric, MetricFamily, MetricType};

use super::Value;
use super::metrics::{Sum, int};
use crate::core::Server;
use crate::core::namespaces::first_segment;

/// Sums over all quotas of a namespace (Java: `QuotaMetricsUtils`).
#[derive(Debug, Clone, Copy, Default)]
struct Quota {
    count_limit: i64,
    bytes_limit: i64,
    count_usage: i64,
    bytes_usage: i64,
}

#[derive(Debug)]
struct Traffic {
    name: String,
    writes: Option<Sum>,
    reads: Option<Sum>,
    quota_exceeded: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct NamespaceMetrics {
    quotas: BTreeMap<String, Quota>,
    traffic: Vec<Traffic>,
}

/// The name of a metric, and how its value is read.
type Named<T, V> = (&'static str, fn(&T) -> V);

const GAUGES: [Named<Quota, i64>; 4] = [
    ("quota_count_limit_per_namespace", |q| q.count_limit),
    ("quota_bytes_limit_per_namespace", |q| q.bytes_limit),
    ("quota_count_usage_per_namespace", |q| q.count_usage),
    ("quota_bytes_usage_per_namespace", |q| q.bytes_usage),
];
const EXCEEDED: &str = "quota_exceeded_error_per_namespace";
const SUMS: [Named<Traffic, Option<Sum>>; 2] =
    [("write_per_namespace", |t| t.writes), ("read_per_namespace", |t| t.reads)];

impl NamespaceMetrics {
    pub(super) fn collect(server: &Server) -> Self {
        let mut quotas: BTreeMap<String, Quota> = BTreeMap::new();
        for (path, limits, usage) in server.database().tree().all_quotas() {
            let Some(name) = first_segment(path) else {
                continue;
            };

            let hard_or = |hard: i64, soft: i64| if hard > -1 { hard } else { soft };
            let quota = quotas.entry(name.to_owned()).or_default();
            let add = |sum: &mut i64, more| *sum = sum.wrapping_add(more);
            let count = limits.count_hard_limit();
            let bytes = limits.byte_hard_limit();
            add(&mut quota.count_limit, hard_or(count, limits.count()));
            add(&mut quota.bytes_limit, hard_or(bytes, limits.bytes()));
            add(&mut quota.count_usage, usage.count());
            add(&mut quota.bytes_usage, usage.bytes());
        }

        let traffic = server.stats().namespaces.sorted().into_iter();
        let sum = |summary: &Option<Summary>| summary.as_ref().map(Sum::from_summary);
        let traffic = traffic.map(|(name, namespace)| Traffic {
            name: name.to_owned(),
            writes: sum(&namespace.writes),
            reads: sum(&namespace.reads),
            quota_exceeded: namespace.quota_exceeded,
        });
        Self { quotas, traffic: traffic.collect() }
    }

    fn quota_exceeded_counts(&self) -> impl Iterator<Item = (&str, u64)> {
        self.traffic.iter().filter_map(|t| Some((&*t.name, t.quota_exceeded?)))
    }

    pub(super) fn append_values(&self, out: &mut Vec<(String, Value)>) {
        for (metric, value) in GAUGES {
            for (name, quota) in &self.quotas {
                out.push((format!("{name}_{metric}"), Value::Int(value(quota))));
            }
        }

        for (name, times) in self.quota_exceeded_counts() {
            out.push((format!("{name}_{EXCEEDED}"), int(times)));
        }

        for (metric, sum) in SUMS {
            for traffic in &self.traffic {
                if let Some(sum) = sum(traffic) {
                    sum.append_values(&format!("{}_{metric}", traffic.name), false, out);
                }
            }
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
    pub(super) fn families(&self) -> Vec<MetricFamily> {
        let family = |name, kind, metrics| MetricFamily::with_metrics(name, name, kind, metrics);
        let mut families = Vec::new();
        for (metric, value) in GAUGES {
            let all = self
                .quotas
                .iter()
                .map(|(name, q)| Metric::gauge(value(q) as f64).with_label("key", name));
            families.push(family(metric, MetricType::Gauge, all.collect()));
        }

        let all = self.quota_exceeded_counts();
        let all = all.map(|(name, times)| Metric::counter(times as f64).with_label("key", name));
        families.push(family(EXCEEDED, MetricType::Counter, all.collect()));

        for (metric, sum) in SUMS {
            let all = self.traffic.iter().filter_map(|traffic| {
                let sum = sum(traffic)?;
                let median = [(0.5, sum.ranks[0] as f64)];
                let summary = Metric::summary(sum.count, sum.sum as f64, &median);
                Some(summary.with_label("key", &traffic.name))
            });
            families.push(family(metric, MetricType::Summary, all.collect()));
        }
        families
    }
}
