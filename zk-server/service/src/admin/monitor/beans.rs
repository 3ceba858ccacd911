//! The server as beans, for the JMX exporter's port (Java: `ZooKeeperServerBean`, `DataTreeBean`, `ConnectionBean`,
//! `QuorumBean`, `LocalPeerBean`, `RemotePeerBean`).

use std::net::SocketAddr;
use std::sync::Arc;

use proto::quorum::PeerState;
use proto_runtime::format::local_time::LocalTime;
use proto_status::exporter::{self, Bean, Collecting, Collector, quote_if_needed};

use super::{Conf, ConnLatency, Member, ServerStats, measure_dirs};
use crate::admin::AdminState;
use crate::config::{QuorumServer, Role};
use crate::core::conn::ConnStats;
use crate::core::io::Mode;
use crate::ids::{ServerId, SessionId};
use crate::net::environment;
use crate::peer::PeerStatus;

const DOMAIN: &str = "org.apache.ZooKeeperService";
/// Keys of the parts of a bean's path.
const PATH_KEYS: [&str; 6] = ["name0", "name1", "name2", "name3", "name4", "name5"];

pub(super) struct Beans(pub(super) Arc<AdminState>);

impl exporter::Server for Beans {
    fn collect<'a>(&'a self, out: &'a mut Collector) -> Collecting<'a> {
        Box::pin(async { export_all(&self.0, out) })
    }

    fn java_property(&self, name: &str) -> Option<String> {
        let found = self.0.config.properties.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.clone())
    }

    fn key_of_port(&self, port: u16) -> Option<&'static str> {
        let metrics = &self.0.config.metrics;
        if metrics.prometheus && metrics.ports.plain == Some(port) {
            return Some("metricsProvider.httpPort");
        }
        // A member may bind these later.
        let status = self.0.core.peer_status()?;
        let mut addresses = status.active.server(status.id)?.addresses.iter();
        addresses
            .any(|(_, quorum, election)| [*quorum, *election].contains(&port))
            .then_some("server.N")
    }
}

fn with_bean(
    out: &mut Collector,
    parent: &[&str],
    names: &[&str],
    add: impl FnOnce(&mut Bean<'_>),
) {
    let properties: Vec<_> =
        PATH_KEYS.into_iter().zip(parent.iter().chain(names).copied()).collect();
    add(&mut out.bean(DOMAIN, &properties));
}

fn export_all(admin: &AdminState, out: &mut Collector) {
    let conf = Conf::collect(admin);
    let Some(status) = admin.core.peer_status() else {
        return export_server(admin, &conf, &[], out);
    };

    let config = &admin.config;
    let id = status.id;
    let root = format!("ReplicatedServer_id{id}");
    with_bean(out, &[], &[&root], |bean| {
        bean.add("Name", &*root)
            .add("QuorumSize", status.active.config().voter_count())
            .add("InitLimit", config.ensemble.init_limit)
            .add("SyncLimit", config.ensemble.sync_limit)
            .add("SslQuorum", config.quorum_tls.is_dialled)
            .add("PortUnification", config.quorum_tls.is_unified);
    });

    let others = status.active.config().servers.iter().map(|server| ServerId(server.id));
    for member in others.filter(|other| *other != id).chain([id]) {
        let name = format!("replica.{member}");
        with_bean(out, &[&root], &[&name], |bean| {
            let is_leader = status.state != PeerState::Looking && status.leader == Some(member);
            bean.add("Name", &*name).add("Leader", is_leader);
            if let Some(server) = status.active.server(member) {
                add_addresses(server, bean);
            }
            if member == id {
                add_own_state(admin, &status, bean);
                add_limits(admin, &conf, bean);
            }
        });
    }
    export_server(admin, &conf, &[&root, &format!("replica.{id}")], out);
}

fn add_addresses(server: &QuorumServer, bean: &mut Bean<'_>) {
    let join = |port: fn(&(String, u16, u16)) -> u16| {
        let all = server.addresses.iter().map(|address| format!("{}:{}", address.0, port(address)));
        all.collect::<Vec<_>>().join("|")
    };
    bean.add("QuorumAddress", join(|address| address.1))
        .add("ElectionAddress", join(|address| address.2))
        .add("LearnerType", if server.role == Role::Observer { "OBSERVER" } else { "PARTICIPANT" });
}

fn add_own_state(admin: &AdminState, status: &PeerStatus, bean: &mut Bean<'_>) {
    let state = match status.state {
        PeerState::Looking => "leaderelection",
        PeerState::Following => "following",
        PeerState::Leading => "leading",
        PeerState::Observing => "observing",
    };
    bean.add("State", state)
        .add("ConfigVersion", status.active.version().0)
        .add("PartOfEnsemble", status.active.server(status.id).is_some())
        .add("InitLimit", admin.config.ensemble.init_limit)
        .add("SyncLimit", admin.config.ensemble.sync_limit);
}

fn add_limits(admin: &AdminState, conf: &Conf, bean: &mut Bean<'_>) {
    bean.add("TickTime", conf.tick_time)
        .add("MinSessionTimeout", conf.min_session_timeout)
        .add("MaxSessionTimeout", conf.max_session_timeout)
        .add("MaxClientCnxnsPerHost", conf.max_client_cnxns)
        .add("MaxCnxns", admin.config.limits.max_cnxns);
}

/// A connection with a session, copied so that the rules run outside the core's lock.
struct Client {
    address: SocketAddr,
    session: SessionId,
    timeout_ms: i32,
    outstanding: usize,
    stats: ConnStats,
}

/// Exports nothing during an election, as Apache's server does.
fn export_server(admin: &AdminState, conf: &Conf, parent: &[&str], out: &mut Collector) {
    let stats = ServerStats::collect(admin);
    let copied = admin.core.with_server(|server| {
        let clients = server.connections().filter(|one| one.open).map(|one| Client {
            address: one.peer,
            session: one.session,
            timeout_ms: one.timeout_ms,
            outstanding: one.outstanding,
            stats: one.stats.clone(),
        });
        (server.mode(), server.watch_count(), clients.collect::<Vec<_>>())
    });

    let Some((mode, watches, clients)) = copied.filter(|(mode, ..)| *mode == stats.mode) else {
        return;
    };

    let standalone = format!("StandaloneServer_port{}", conf.client_port);
    let name = match mode {
        Mode::Standalone => &standalone,
        Mode::Leading => "Leader",
        Mode::Following => "Follower",
        Mode::Observing => "Observer",
        Mode::ReadOnly => "ReadOnlyServer",
    };

    with_bean(out, parent, &[name], |bean| {
        bean.add("ClientPort", conf.client_port.to_string());
        add_limits(admin, conf, bean);
        add_stats(admin, &stats, bean);
    });
    with_bean(out, parent, &[name, "InMemoryDataTree"], |bean| {
        bean.add("NodeCount", stats.node_count)
            .add("WatchCount", watches)
            .add("LastZxid", format!("{:#x}", stats.zxid));
    });

    for client in clients {
        let host = client.address.ip().to_string();
        let session = format!("{:#x}", client.session.0);
        with_bean(out, parent, &[name, "Connections", &quote_if_needed(&host), &session], |bean| {
            add_client(&client, bean.add("SessionId", &*session));
        });
    }
}

fn add_stats(admin: &AdminState, stats: &ServerStats, bean: &mut Bean<'_>) {
    let (data_bytes, log_bytes) = measure_dirs(admin);
    bean.add("Version", environment::full_version())
        .add("MinRequestLatency", stats.min_latency)
        .add("AvgRequestLatency", stats.avg_latency)
        .add("MaxRequestLatency", stats.max_latency)
        .add("PacketsReceived", stats.received)
        .add("PacketsSent", stats.sent)
        .add("NumAliveConnections", stats.connections)
        .add("OutstandingRequests", stats.outstanding)
        .add("AuthFailedCount", stats.auth_failed)
        .add("LastClientResponseSize", stats.last_response)
        .add("MinClientResponseSize", stats.min_response)
        .add("MaxClientResponseSize", stats.max_response)
        .add("JuteMaxBufferSize", admin.config.limits.jute_max_buffer)
        .add("DataDirSize", data_bytes)
        .add("LogDirSize", log_bytes);

    if let Some(sizes) = &stats.proposal_sizes {
        bean.add("LastProposalSize", sizes.last)
            .add("MinProposalSize", sizes.min)
            .add("MaxProposalSize", sizes.max);
    }

    if let Some(us) = Member::collect(admin).and_then(|member| member.status.election_us) {
        bean.add("ElectionTimeTaken", us / 1000);
    }
}

fn add_client(client: &Client, bean: &mut Bean<'_>) {
    let latency = ConnLatency::from_stats(&client.stats);
    bean.add("SourceIP", client.address.to_string())
        .add(
            "StartedTime",
            LocalTime::from_millis(client.stats.established_ms).java_date().to_string(),
        )
        .add("SessionTimeout", client.timeout_ms)
        .add("OutstandingRequests", client.outstanding)
        .add("PacketsReceived", client.stats.received)
        .add("PacketsSent", client.stats.sent)
        .add("MinLatency", latency.min)
        .add("AvgLatency", latency.avg)
        .add("MaxLatency", latency.max)
        .add("LastLatency", latency.last);
}
