//! The metrics of the server under Java's names: for `mntr`, the AdminServer's `monitor` and
//! Prometheus (Java: `ServerMetrics`, `ServerStats`, the metrics providers). All three read the same
//! [`Metrics`].
//!
//! Counters continue when a member changes its role. Those that Java keeps for each role (packets, latencies) start again.

mod beans;
mod member;
mod metrics;
mod names;
mod namespaces;
mod serve;

use std::path::Path;

use proto::quorum::PeerState;
use proto_runtime::metrics::Summary;
use proto_runtime::metrics::telemetry::{MetricFamily, MetricType};

use crate::admin::AdminState;
use crate::core::Server;
use crate::core::conn::ConnStats;
use crate::core::io::Mode;
use crate::ids::ServerId;
use crate::net::deferred_flush;
use crate::zab::leader::ProposalSizes;
pub use member::{Member, zab_name};
pub use metrics::Metrics;
pub use proto_status::exporter::format_java_double;
pub use serve::{serve, start_exporters};

#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Int(i64),
    Real(f64),
    Text(String),
}

/// Names and values as `mntr` prints them, without its `zk_`.
pub fn mntr_values(admin: &AdminState) -> Vec<(String, Value)> {
    let mut values = vec![
        ("version".to_owned(), Value::Text(crate::net::environment::full_version().to_owned())),
        ("server_state".to_owned(), Value::Text(mode(admin).name().to_owned())),
    ];
    if let Some(member) = Member::collect(admin) {
        let state = Value::Text(member.state());
        values.push(("peer_state".to_owned(), state));
        if member.status.state == PeerState::Observing {
            let master = member.master.map_or(-1, |id| id.0);
            values.push(("observer_master_id".to_owned(), Value::Int(master)));
        }
    }

    if admin.config.metrics.prometheus {
        // Java's mntr shows what the provider keeps, as that names it.
        for family in families(admin) {
            append_samples(&family, &mut values);
        }
    } else if !admin.config.metrics.off {
        Metrics::collect(admin).append_values(&mut values);
    }
    values
}

fn mode(admin: &AdminState) -> Mode {
    admin.core.with_server(|server| server.mode()).unwrap_or_default()
}

/// Returns the metrics for Prometheus, with counters under their names of 3.9 and 3.10.
pub fn prometheus_families(admin: &AdminState) -> Vec<MetricFamily> {
    let mut all = families(admin);
    let counters = all.iter().filter(|family| family.r#type() == MetricType::Counter);
    let totals: Vec<MetricFamily> = counters.map(with_name_of_3_10).collect();
    all.extend(totals);
    all
}

/// A counter under the name that it has in ZooKeeper 3.10.
fn with_name_of_3_10(counter: &MetricFamily) -> MetricFamily {
    let name = counter.name.as_ref().map(|name| format!("{name}_total"));
    MetricFamily { name, ..counter.clone() }
}

fn families(admin: &AdminState) -> Vec<MetricFamily> {
    let mut families = Metrics::collect(admin).families();
    if admin.config.metrics.export_process {
        proto_runtime::metrics::process::export_metrics(&mut families);
    }
    families
}

/// Every sample of a family under its name with labels (Java:
/// `PrometheusMetricsProvider.buildKeyForDump`).
#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn append_samples(family: &MetricFamily, out: &mut Vec<(String, Value)>) {
    let name = family.name.as_deref().unwrap_or_default();
    for metric in &family.metric {
        let labels: Vec<String> = metric
            .label
            .iter()
            .map(|l| {
                let name = l.name.as_deref();
                let value = l.value.as_deref();
                format!("{}=\"{}\"", name.unwrap_or_default(), value.unwrap_or_default())
            })
            .collect();

        let mut put = |suffix: &str, rank: Option<f64>, value: f64| {
            let mut labels = labels.clone();
            labels.extend(rank.map(|rank| format!("quantile=\"{}\"", format_java_double(rank))));
            let labels =
                if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
            out.push((format!("{name}{suffix}{labels}"), Value::Real(value)));
        };

        let single = metric.counter.as_ref().and_then(|counter| counter.value);
        let single = single.or_else(|| metric.gauge.as_ref().and_then(|gauge| gauge.value));
        if let Some(value) = single {
            put("", None, value);
        }

        if let Some(summary) = &metric.summary {
            for quantile in &summary.quantile {
                put("", quantile.quantile, quantile.value.unwrap_or_default());
            }
            put("_count", None, summary.sample_count.unwrap_or_default() as f64);
            put("_sum", None, summary.sample_sum.unwrap_or_default());
        }
    }
}

/// `srst`
pub fn reset(admin: &AdminState) {
    admin.core.with_server(Server::reset_stats);
    admin.ports.counters.reset();
    if let Some(secure) = &admin.ports.secure {
        secure.reset();
    }
    admin.ports.admission.rejected.reset();
    admin.snapshot_rate_limit.reset();
    admin.log.metrics().reset();
    if let Some(ensemble) = admin.core.ensemble() {
        ensemble.metrics().reset();
    }
}

/// Values of `srvr` and `server_stats`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServerStats {
    pub mode: Mode,
    /// of a leader
    pub proposal_sizes: Option<ProposalSizes>,
    pub min_latency: u64,
    pub avg_latency: f64,
    pub max_latency: u64,
    pub received: u64,
    pub sent: u64,
    pub connections: usize,
    pub outstanding: usize,
    pub zxid: i64,
    pub node_count: usize,
    pub uptime_ms: u64,
    pub last_response: i64,
    pub min_response: i64,
    pub max_response: i64,
    pub auth_failed: u64,
}

impl ServerStats {
    pub fn collect(admin: &AdminState) -> Self {
        let now = admin.core.now();
        let connections = admin.core.connection_count();
        let proposal_sizes = Member::collect(admin).and_then(|member| member.proposal_sizes());
        admin
            .core
            .with_server(|server| {
                let stats = server.stats();
                let (min_latency, avg_latency, max_latency) =
                    min_avg_max_ms(stats.latency.summary());
                Self {
                    mode: server.mode(),
                    proposal_sizes,
                    min_latency,
                    avg_latency,
                    max_latency,
                    received: stats.packets_received,
                    sent: stats.packets_sent,
                    connections,
                    outstanding: server.outstanding_requests(),
                    zxid: last_zxid(server),
                    node_count: server.database().tree().node_count(),
                    uptime_ms: now.mono_us.saturating_sub(server.started_us()) / 1000,
                    last_response: stats.last_response,
                    min_response: stats.min_response,
                    max_response: stats.max_response,
                    auth_failed: stats.auth_failed,
                }
            })
            .unwrap_or_default()
    }
}

/// A leader counts from the beginning of its epoch, before its first transaction.
fn last_zxid(server: &Server) -> i64 {
    let last = server.last_processed_zxid().0;
    match server.mode() {
        Mode::Leading => last.max(server.last_assigned().0 & !0xffff_ffff),
        _ => last,
    }
}

/// Latencies of one connection in milliseconds, as Java shows them before there are any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnLatency {
    pub last: u64,
    pub min: u64,
    pub avg: u64,
    pub max: u64,
}

impl ConnLatency {
    pub fn from_stats(stats: &ConnStats) -> Self {
        Self {
            last: stats.last_latency_us / 1000,
            min: stats.min_latency_us / 1000,
            avg: stats.total_latency_us.checked_div(stats.count).unwrap_or(0) / 1000,
            max: stats.max_latency_us / 1000,
        }
    }
}

/// Values of `conf` (Java: `ZooKeeperServerConf`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conf {
    pub client_port: i64,
    pub secure_client_port: i64,
    pub data_dir: String,
    pub data_log_dir: String,
    pub tick_time: i32,
    pub max_client_cnxns: u32,
    pub min_session_timeout: i32,
    pub max_session_timeout: i32,
    pub server_id: ServerId,
    pub backlog: i64,
}

impl Conf {
    pub fn collect(admin: &AdminState) -> Self {
        let config = &admin.config;
        let client = config.client.as_ref();
        Self {
            client_port: admin.ports.bound.get().map_or(-1, i64::from),
            secure_client_port: admin.ports.secure_bound.get().map_or(-1, i64::from),
            data_dir: version_dir(&config.data_dir),
            data_log_dir: version_dir(&config.data_log_dir),
            tick_time: config.tick_time_ms,
            max_client_cnxns: config.limits.max_client_cnxns,
            min_session_timeout: config.min_session_timeout_ms,
            max_session_timeout: config.max_session_timeout_ms,
            // A standalone server does not take it from myid, in Java too.
            server_id: admin.core.peer_status().map_or(ServerId(0), |peer| peer.id),
            backlog: client.and_then(|c| c.backlog).map_or(-1, i64::from),
        }
    }
}

fn version_dir(dir: &Path) -> String {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let path = dir.join(crate::store::facade::VERSION_DIR);
    proto_runtime::logging::without_hidden(&path.to_string_lossy()).into_owned()
}

/// Returns the bytes in the folders of snapshots and of the log. A hanging disk must not block threads that serve clients.
pub fn dir_sizes(admin: &AdminState) -> (u64, u64) {
    deferred_flush::flush_and_block(|| measure_dirs(admin))
}

fn measure_dirs(admin: &AdminState) -> (u64, u64) {
    let size = |dir: &Path| size_of(&dir.join(crate::store::facade::VERSION_DIR), 0);
    (size(&admin.config.data_dir), size(&admin.config.data_log_dir))
}

fn size_of(dir: &Path, depth: u32) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else {
        return 0;
    };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() && depth < 8 => size_of(&entry.path(), depth + 1),
        Ok(found) => found.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

/// zxid and digest, oldest first (Java: `DataTree.getDigestLog`). Java notes one at every 128th
/// transaction.
pub fn digest_log(admin: &AdminState) -> Vec<(i64, i64)> {
    let digests = admin.core.with_server(|server| server.database().digest_log());
    digests.unwrap_or_default()
}

/// Least, average and largest of microseconds, in milliseconds. Only the average has a fraction, as in Java: the largest is
/// rounded up, for it is not below the average.
fn min_avg_max_ms(us: &Summary) -> (u64, f64, u64) {
    (us.min() / 1000, us_to_ms(us.avg()), us.max().div_ceil(1000))
}

/// Microseconds as milliseconds with four digits, as Java rounds its averages.
fn us_to_ms(us: f64) -> f64 {
    round_to_four_digits(us / 1000.0)
}

fn round_to_four_digits(value: f64) -> f64 {
    (value * 10_000.0).round() / 10_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_print_as_in_java() {
        for (value, text) in [
            (0.0, "0.0"),
            (3.0, "3.0"),
            (0.5, "0.5"),
            (5.5555, "5.5555"),
            (12_345_678.0, "1.2345678E7"),
            (10_000_000.0, "1.0E7"),
        ] {
            assert_eq!(format_java_double(value), text);
        }
        assert!((round_to_four_digits(1.234_56) - 1.2346).abs() < 1e-9);
    }

    #[test]
    fn no_average_is_above_the_maximum() {
        let mut us = Summary::default();
        assert_eq!(min_avg_max_ms(&us), (0, 0.0, 0));
        us.record(400);
        assert_eq!(min_avg_max_ms(&us), (0, 0.4, 1));
        us.record(2000);
        assert_eq!(min_avg_max_ms(&us), (0, 1.2, 2));
    }
}
