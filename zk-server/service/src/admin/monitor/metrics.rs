//! All metrics at one moment, by Java's names.

use proto_runtime::metrics::Summary;
use proto_runtime::metrics::telemetry::{Metric, MetricFamily, MetricType};

use super::member::Member;
use super::names::{ADVANCED, BASIC, BY_SERVER, COUNTERS, GAUGES};
use super::namespaces::NamespaceMetrics;
use super::{ServerStats, Value, round_to_four_digits};
use crate::admin::AdminState;
use crate::admin::snapshot_rate_limit::SnapshotCommandMetrics;
use crate::core::io::Mode;
use crate::core::stats::{Latency, Sums};
use crate::net::environment;
use crate::net::secure::Secure;
use crate::peer::Peer;
use crate::threads::ensemble::ElectionMetrics;
use crate::threads::log::LogMetrics;
use crate::zab::Leader;

/// Count, sum, least and largest; percentiles where they are kept.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sum {
    pub(super) count: u64,
    pub(super) sum: u64,
    min: u64,
    max: u64,
    /// 50, 95, 99, 99.9 and 90 of a hundred
    pub(super) ranks: [u64; 5],
}

/// `mntr` prints those with a name.
const RANKS: [(Option<&str>, f64); 5] = [
    (Some("p50"), 0.5),
    (Some("p95"), 0.95),
    (Some("p99"), 0.99),
    (Some("p999"), 0.999),
    (None, 0.9),
];

/// The quantiles that Java's provider declares for advanced summaries, and where they stand.
const ADVANCED_RANKS: &[(usize, f64)] = &[(0, 0.5), (4, 0.9), (2, 0.99)];

/// Number of queued packets for each learner, and their waiting time.
fn packets(admin: &AdminState) -> [Vec<(String, Sum)>; 2] {
    let links = Member::collect(admin).into_iter().flat_map(|member| {
        let followers = member.leading.map(|leading| leading.learners);
        followers.into_iter().flatten().chain(member.observers)
    });
    let Some(ensemble) = admin.core.ensemble() else {
        return Default::default();
    };

    let metrics = links.filter_map(|learner| {
        let link = ensemble.quorum.link(learner.link)?;
        Some((learner.server?.to_string(), link.metrics()))
    });
    let of_each = metrics.map(|(server, metrics)| {
        let [waiting, ms] = [&metrics.waiting, &metrics.ms].map(Sum::from_summary);
        ((server.clone(), waiting), (server, ms))
    });
    let (waiting, ms) = of_each.unzip();
    [waiting, ms]
}

fn ack_latencies(peer: &Peer) -> Vec<(String, Sum)> {
    let all = peer.leader().map(Leader::ack_ms).into_iter().flatten();
    all.map(|(server, ms)| (server.to_string(), Sum::from_summary(ms))).collect()
}

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn keyed_summary(server: &str, sum: &Sum, ranks: &[(usize, f64)]) -> Metric {
    let ranks = sum.quantiles(ranks);
    Metric::summary(sum.count, sum.sum as f64, &ranks).with_label("key", server)
}

/// Counters of the core, copied out under its lock.
#[derive(Debug, Default)]
struct CoreMetrics {
    stats: crate::core::stats::Stats,
    ephemerals: usize,
    watches: usize,
    sessions: usize,
    local_sessions: usize,
    data_size: i64,
    digest_mismatches: u64,
    proposals: usize,
    drop_chance: f64,
    namespaces: NamespaceMetrics,
}

#[derive(Debug)]
pub struct Metrics {
    server: ServerStats,
    core: CoreMetrics,
    log: LogMetrics,
    /// free bytes, and whether they are too few
    disk_space: (u64, Option<proto_runtime::process::disk_space::Shortage>),
    rejected: u64,
    sessionless_expired: u64,
    dropped: u64,
    insecure_admin: u64,
    /// TLS handshakes: under way, failed, and closed because there were too many
    handshakes: [u64; 3],
    open_files: u64,
    max_files: u64,
    startup: crate::threads::prepare::Startup,
    snapshot_rate_limit: SnapshotCommandMetrics,
    /// what a leader has of each server of the ensemble
    ack_ms: Vec<(String, Sum)>,
    /// of each learner: packets that wait for it, and how long
    packets: [Vec<(String, Sum)>; 2],
    /// of a member of an ensemble, of one with TLS, and of the scrub
    member: Vec<(&'static str, Value)>,
    elections: ElectionMetrics,
    /// followers may serve observers
    observer_masters: bool,
}

fn scrub_gauges(admin: &AdminState) -> [(&'static str, Value); 3] {
    let report = admin.scrub.report();
    let repairs = report.recent_repairs(proto_runtime::process::clock::now_ms()).count();
    let count = |count: usize| Value::Int(i64::try_from(count).unwrap_or(i64::MAX));
    [
        ("scrub_last_pass_seconds", Value::Int(report.last_pass_ms.unwrap_or(0) / 1000)),
        ("scrub_damaged_files", count(report.damage.len())),
        ("scrub_recent_repairs", count(repairs)),
    ]
}

impl Metrics {
    pub fn collect(admin: &AdminState) -> Self {
        let core = admin.core.with_server(|server| {
            let tree = server.database().tree();
            CoreMetrics {
                stats: server.stats().clone(),
                ephemerals: tree.ephemeral_count(),
                watches: server.watch_count(),
                sessions: server.database().sessions().len(),
                local_sessions: server.local_session_count(),
                data_size: tree.approximate_data_size(),
                digest_mismatches: server.database().digest_mismatches(),
                proposals: server.outstanding_proposals(),
                drop_chance: server.connection_drop_chance(),
                namespaces: NamespaceMetrics::collect(server),
            }
        });

        let mut member =
            Member::collect(admin).map_or_else(Vec::new, |member| member.gauges(admin));
        let for_clients = admin.ports.secure.as_ref().and_then(Secure::days_left);
        let ensemble = admin.core.ensemble();
        let for_servers = ensemble.and_then(|ensemble| ensemble.quorum.certificate_days_left());
        let days_left = for_clients.into_iter().chain(for_servers).min();
        member.extend(days_left.map(|days| ("tls_certificate_days_left", Value::Int(days))));

        let first = admin.ports.secure.iter().flat_map(Secure::client_days_left).min();
        member
            .extend(first.map(|(days, _)| ("tls_client_certificate_days_left", Value::Int(days))));
        member.extend(scrub_gauges(admin));
        Self {
            server: ServerStats::collect(admin),
            core: core.unwrap_or_default(),
            log: admin.log.metrics().clone(),
            disk_space: admin.log.disk_space(),
            rejected: admin.ports.admission.rejected.get(),
            sessionless_expired: admin.ports.counters.sessionless_expired.get(),
            dropped: admin.ports.counters.dropped.get(),
            insecure_admin: admin.ports.counters.insecure_admin.get(),
            handshakes: admin.ports.secure.as_ref().map_or([0; 3], |secure| {
                let under_way = secure.handshakes() as u64;
                [under_way, secure.failed.get(), secure.exceeded.get()]
            }),
            open_files: environment::open_file_count(),
            max_files: admin.open_files.soft,
            startup: admin.startup,
            snapshot_rate_limit: admin.snapshot_rate_limit.metrics(),
            packets: packets(admin),
            ack_ms: admin.core.with_peer(|peer| ack_latencies(peer)).unwrap_or_default(),
            member,
            elections: match admin.core.ensemble() {
                Some(ensemble) => ensemble.metrics().clone(),
                None => ElectionMetrics::default(),
            },
            observer_masters: admin.config.ensemble.observer_port.is_some(),
        }
    }

    pub(super) fn append_values(&self, out: &mut Vec<(String, Value)>) {
        for name in GAUGES {
            out.push((name.to_owned(), self.gauge(name)));
        }

        out.extend(self.member.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        for name in COUNTERS {
            out.push((name.to_owned(), int(self.counter(name))));
        }

        for name in BASIC {
            self.sum(name).append_values(name, false, out);
        }

        for name in ADVANCED {
            self.sum(name).append_values(name, true, out);
        }

        for name in BY_SERVER {
            for (server, sum) in self.by_server(name) {
                let ranks = name != "learner_handler_qp_size";
                sum.append_values(&format!("{server}_{name}"), ranks, out);
            }
        }
        self.core.namespaces.append_values(out);
    }

    #[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
    pub(super) fn families(&self) -> Vec<MetricFamily> {
        let own = GAUGES.iter().map(|name| (*name, self.gauge(name)));
        let gauges = own.chain(self.member.iter().cloned()).map(|(name, value)| {
            let value = match value {
                Value::Int(value) => value as f64,
                Value::Real(value) => value,
                Value::Text(_) => 0.0,
            };
            MetricFamily::gauge(name, name, value)
        });

        let counters = COUNTERS
            .iter()
            .map(|name| MetricFamily::counter(name, name, self.counter(name) as f64));
        let summary = |name: &&str, ranks: &[(usize, f64)]| {
            let sum = self.sum(name);
            MetricFamily::summary(name, name, sum.count, sum.sum as f64, &sum.quantiles(ranks))
        };

        // The quantiles that Java's provider declares for each level of detail.
        let basic = BASIC.iter().map(|name| summary(name, &[(0, 0.5)]));
        let advanced = ADVANCED.iter().map(|name| summary(name, ADVANCED_RANKS));
        let by_server = BY_SERVER.iter().map(|name| {
            let ranks: &[(usize, f64)] = match *name {
                "learner_handler_qp_size" => &[(0, 0.5)],
                _ => ADVANCED_RANKS,
            };
            let all = self.by_server(name).iter();
            let all = all.map(|(server, sum)| keyed_summary(server, sum, ranks)).collect();
            MetricFamily::with_metrics(name, name, MetricType::Summary, all)
        });

        gauges
            .chain(counters)
            .chain(basic)
            .chain(advanced)
            .chain(self.core.namespaces.families())
            .chain(by_server)
            .collect()
    }

    fn by_server(&self, name: &str) -> &[(String, Sum)] {
        match name {
            "ack_latency" => &self.ack_ms,
            "learner_handler_qp_size" => &self.packets[0],
            "learner_handler_qp_time_ms" => &self.packets[1],
            _ => &[],
        }
    }

    fn gauge(&self, name: &str) -> Value {
        let server = &self.server;
        match name {
            "ephemerals_count" => size(self.core.ephemerals),
            "num_alive_connections" => size(server.connections),
            "avg_latency" => Value::Real(server.avg_latency),
            "outstanding_requests" => size(server.outstanding),
            "znode_count" => size(server.node_count),
            "global_sessions" => size(self.core.sessions),
            "local_sessions" => size(self.core.local_sessions),
            "last_client_response_size" => Value::Int(server.last_response),
            "packets_sent" => int(server.sent),
            "packets_received" => int(server.received),
            "max_client_response_size" => Value::Int(server.max_response),
            "connection_drop_probability" => Value::Real(self.core.drop_chance),
            "watch_count" => size(self.core.watches),
            "auth_failed_count" => int(server.auth_failed),
            "min_latency" => int(server.min_latency),
            "max_file_descriptor_count" => int(self.max_files),
            "approximate_data_size" => Value::Int(self.core.data_size),
            "open_file_descriptor_count" => int(self.open_files),
            "outstanding_tls_handshake" => int(self.handshakes[0]),
            "uptime" => int(server.uptime_ms),
            "disk_free_bytes" => int(self.disk_space.0),
            "disk_full" => int(u64::from(self.disk_space.1.is_some())),
            "max_latency" => int(server.max_latency),
            "min_client_response_size" => Value::Int(server.min_response),
            _ => Value::Int(0),
        }
    }

    fn is_leader(&self) -> bool {
        self.server.mode == Mode::Leading
    }

    fn is_learner(&self) -> bool {
        matches!(self.server.mode, Mode::Following | Mode::Observing)
    }

    fn may_serve_observers(&self) -> bool {
        self.observer_masters && self.server.mode == Mode::Following
    }

    fn counter(&self, name: &str) -> u64 {
        let stats = &self.core.stats;
        match name {
            "insecure_admin_count" => self.insecure_admin,
            "unsuccessful_handshake" => self.handshakes[1],
            "tls_handshake_exceeded" => self.handshakes[2],
            "throttled_ops" => stats.throttled_ops,
            "connection_rejected" => self.rejected + stats.connections_throttled,
            "watch_bytes" => stats.watch_bytes,
            "ttl_node_created_count" => stats.ttl_nodes_created,
            "ttl_node_deleted_count" => stats.ttl_nodes_deleted,
            "stale_requests" => stats.stale_requests,
            "stale_requests_dropped" => stats.stale_requests_dropped,
            "stale_replies" => stats.stale_replies,
            "request_throttle_wait_count" => stats.throttle_waits,
            "ensemble_auth_success" => stats.ensemble_auth_ok,
            "ensemble_auth_fail" => stats.ensemble_auth_failed,
            "ensemble_auth_skip" => stats.ensemble_auth_skipped,
            "sessionless_connections_expired" => self.sessionless_expired,
            "connection_drop_count" => self.dropped,
            "bytes_received_count" => stats.bytes_received,
            "response_bytes" => stats.bytes_sent,
            "connection_revalidate_count" => stats.connection_revalidations,
            "prep_processor_request_queued" => stats.latency.summary().count(),
            "sync_processor_request_queued" => self.log.queue_ms.count(),
            "outstanding_changes_queued" => {
                stats.update_latency.summary().count() + self.core.proposals as u64
            }
            "outstanding_changes_removed" => stats.update_latency.summary().count(),
            "large_requests_rejected" => stats.large_requests_rejected,
            "digest_mismatches_count" => self.core.digest_mismatches,
            "snapshot_error_count" => {
                self.log.snapshot_errors + self.snapshot_rate_limit.snapshot_errors
            }
            "snapshot_rate_limited_count" => self.snapshot_rate_limit.snapshots_limited,
            "restore_error_count" => self.snapshot_rate_limit.restore_errors,
            "restore_rate_limited_count" => self.snapshot_rate_limit.restores_limited,
            "connection_request_count" => stats.connection_requests,
            "proposal_count" if self.is_leader() => stats.proposed,
            "commit_count" if self.is_leader() => stats.committed,
            "request_commit_queued" => stats.committed,
            "learner_proposal_received_count" => stats.proposals_received,
            "learner_commit_received_count" if !self.is_leader() => stats.committed,
            "revalidate_count" => stats.revalidations,
            "snap_count" => stats.snapshots + self.elections.snaps,
            "stale_sessions_expired" => stats.sessions_expired,
            "looking_count" => self.elections.looking,
            "diff_count" => self.elections.diffs,
            "quit_leading_due_to_disloyal_voter" => self.elections.disloyal_voters,
            _ => match name.strip_prefix("op_count_") {
                Some(kind) => stats.ops.count_of(kind),
                None => 0,
            },
        }
    }

    fn sum(&self, name: &str) -> Sum {
        let stats = &self.core.stats;
        match name {
            "fsynctime" | "sync_process_time" => Sum::from_summary(&self.log.fsync_ms),
            "sync_processor_batch_size" => Sum::from_summary(&self.log.batch_size),
            "sync_processor_queue_flush_time_ms" => Sum::from_summary(&self.log.fsync_ms),
            "sync_processor_queue_time_ms" => Sum::from_summary(&self.log.queue_ms),
            "sync_processor_queue_and_flush_time_ms" => {
                Sum::from_summary(&self.log.queue_and_flush_ms)
            }
            "prep_process_time" | "proposal_process_time" => Sum::from_micros(&stats.work.prepared),
            "close_session_prep_time" => Sum::from_micros(&stats.work.closings),
            "request_throttle_queue_time_ms" => Sum::from_micros(&stats.work.throttled),
            "restore_time" => Sum::from_summary(&self.snapshot_rate_limit.restore_ms),
            "proposal_latency" => Sum::from_summary(&stats.proposal_ms),
            "proposal_ack_creation_latency" => Sum::from_summary(&stats.logged_ms),
            // A transaction is applied when its quorum, or its commit, is there.
            "propagation_latency" => Sum::from_summary(&stats.applied_ms),
            "quorum_ack_latency" if self.is_leader() => Sum::from_summary(&stats.applied_ms),
            "commit_propagation_latency" if self.is_learner() => {
                Sum::from_summary(&stats.applied_ms)
            }
            "learner_request_processor_queue_size" => Sum::from_sums(&stats.forwards_waiting),
            // What waits is taken as one batch.
            "sync_processor_queue_size" => Sum::from_summary(&self.log.batch_size),
            "follower_sync_time" => Sum::from_summary(&self.elections.follower_sync_ms),
            "observer_sync_time" => Sum::from_summary(&self.elections.observer_sync_ms),
            "inflight_diff_count" => Sum::from_sums(&self.elections.diffs_in_flight),
            "inflight_snap_count" => Sum::from_sums(&self.elections.snaps_in_flight),
            "snapshottime" => Sum::from_summary(&self.log.snapshot_ms),
            // The call that brings a proposal or a commit also sends it to the observers: nothing is waited
            // for.
            "om_proposal_process_time_ms" if self.may_serve_observers() => {
                Sum::zeros(stats.proposals_received)
            }
            "om_commit_process_time_ms" if self.may_serve_observers() => {
                Sum::zeros(stats.committed)
            }
            "readlatency" => Sum::from_latency(&stats.read_latency),
            "updatelatency" => Sum::from_latency(&stats.update_latency),
            "socket_closing_time" => Sum::from_summary(&self.elections.closing_ms),
            "election_time" => Sum::from_summary(&self.elections.election_ms),
            "unavailable_time" => Sum::from_summary(&self.elections.unavailable_ms),
            "leader_unavailable_time" => Sum::from_summary(&self.elections.leader_unavailable_ms),
            "dbinittime" => Sum::single(self.startup.load_ms),
            "startup_snap_load_time" => Sum::single(self.startup.snapshot_ms),
            "startup_txns_loaded" if self.startup.replayed > 0 => {
                Sum::single(self.startup.replayed)
            }
            "startup_txns_load_time" if self.startup.replayed > 0 => {
                Sum::single(self.startup.replay_ms)
            }
            "connection_token_deficit" => Sum::from_sums(&stats.token_deficit),
            "node_created_watch_count" => Sum::from_count(stats.node_created_watches),
            "node_deleted_watch_count" => Sum::from_count(stats.node_deleted_watches),
            "node_changed_watch_count" => Sum::from_count(stats.node_changed_watches),
            "node_children_watch_count" => Sum::from_count(stats.node_children_watches),
            // A request is prepared by the call that brings it: it waits in no queue.
            "prep_processor_queue_time_ms" | "prep_processor_queue_size" if !self.is_learner() => {
                Sum::zeros(stats.work.prepared.count())
            }
            name if self.server.mode != Mode::Standalone => self.commit_processor(name),
            _ => Sum::default(),
        }
    }

    /// Metrics around Java's commit processor.
    fn commit_processor(&self, name: &str) -> Sum {
        let stats = &self.core.stats;
        let turns = &stats.turns;
        let own = stats.update_latency.summary().count();
        match name {
            // A commit is carried out by the call that brings it.
            // To a leader all are its own, those of learners' clients too.
            "local_write_committed_time_ms" if self.is_leader() => Sum::zeros(stats.committed),
            "local_write_committed_time_ms" => Sum::zeros(own),
            "server_write_committed_time_ms" if self.is_learner() => {
                Sum::zeros(stats.committed.saturating_sub(own))
            }
            "commit_process_time" => Sum::from_micros(&stats.work.batches),
            "read_final_proc_time_ms" => Sum::from_micros(&stats.work.reads),
            // In Java a batch is one transaction by default.
            "write_final_proc_time_ms" | "write_batch_time_in_commit_processor" => {
                Sum::from_micros(&stats.work.writes)
            }
            // No other work runs while a transaction is applied.
            "time_waiting_empty_pool_in_commit_processor_read_ms" => {
                Sum::zeros(stats.work.writes.count())
            }
            "write_commitproc_time_ms" => Sum::from_latency(&stats.update_latency),
            "read_commitproc_time_ms" => Sum::from_latency(&stats.read_latency),
            "requests_in_session_queue" => Sum::from_sums(&turns.queued),
            "pending_session_queue_size" => Sum::from_sums(&turns.connections),
            "reads_after_write_in_session_queue" => Sum::from_sums(&turns.reads_behind_write),
            "session_queues_drained" => Sum::from_sums(&turns.released),
            "reads_issued_from_session_queue" => Sum::from_sums(&turns.reads_released),
            "read_commit_proc_req_queued" => Sum::from_sums(&turns.reads_waiting),
            "write_commit_proc_req_queued" => Sum::from_sums(&turns.writes_waiting),
            "read_commit_proc_issued" => Sum::from_sums(&turns.reads),
            "commit_commit_proc_req_queued" | "write_commit_proc_issued" => {
                Sum::from_sums(&turns.commits)
            }
            _ => Sum::default(),
        }
    }
}

impl Sum {
    /// Without values each quantile is NaN, as in Java's library.
    #[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
    pub(super) fn quantiles(&self, ranks: &[(usize, f64)]) -> Vec<(f64, f64)> {
        let value = |at: usize| match self.count {
            0 => f64::NAN,
            _ => self.ranks[at] as f64,
        };
        ranks.iter().map(|(at, rank)| (*rank, value(*at))).collect()
    }

    pub(super) fn from_summary(summary: &Summary) -> Self {
        Self {
            count: summary.count(),
            sum: summary.sum(),
            min: summary.min(),
            max: summary.max(),
            ranks: RANKS.map(|(_, rank)| summary.percentile(rank)),
        }
    }

    fn from_sums(sums: &Sums) -> Self {
        Self {
            count: sums.count,
            sum: sums.sum,
            min: sums.min,
            max: sums.max,
            ranks: Default::default(),
        }
    }

    fn from_latency(latency: &Latency) -> Self {
        Self::from_micros(latency.summary())
    }

    /// Microseconds, shown as milliseconds.
    fn from_micros(us: &Summary) -> Self {
        Self {
            count: us.count(),
            sum: us.sum() / 1000,
            min: us.min() / 1000,
            max: us.max() / 1000,
            ranks: RANKS.map(|(_, rank)| us.percentile(rank) / 1000),
        }
    }

    /// Returns the sum of `count` zeros.
    fn zeros(count: u64) -> Self {
        Self { count, ..Self::default() }
    }

    /// One event with this value.
    fn single(value: u64) -> Self {
        Self { count: 1, sum: value, min: value, max: value, ranks: [value; 5] }
    }

    /// Events of which only their number is known.
    fn from_count(count: u64) -> Self {
        Self {
            count,
            sum: count,
            min: u64::from(count > 0),
            max: u64::from(count > 0),
            ranks: [u64::from(count > 0); 5],
        }
    }

    pub(super) fn append_values(&self, name: &str, ranks: bool, out: &mut Vec<(String, Value)>) {
        #[allow(clippy::cast_precision_loss, reason = "an average is a fraction")]
        let avg = match self.count {
            0 => 0.0,
            count => round_to_four_digits(self.sum as f64 / count as f64),
        };
        out.push((format!("avg_{name}"), Value::Real(avg)));

        for (what, value) in
            [("min", self.min), ("max", self.max), ("cnt", self.count), ("sum", self.sum)]
        {
            out.push((format!("{what}_{name}"), int(value)));
        }

        if ranks {
            for ((what, _), value) in RANKS.iter().zip(self.ranks) {
                if let Some(what) = what {
                    out.push((format!("{what}_{name}"), int(value)));
                }
            }
        }
    }
}

pub(super) fn int(value: u64) -> Value {
    Value::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

fn size(value: usize) -> Value {
    Value::Int(i64::try_from(value).unwrap_or(i64::MAX))
}
