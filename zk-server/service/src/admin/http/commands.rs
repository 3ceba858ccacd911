//! The commands of the AdminServer and the fields of their answers (Java: `Commands`).

use std::sync::atomic::Ordering;

use proto_status::http::Request;
use serde_json::{Map, Value, json};

use super::member;
use crate::admin::AdminState;
use crate::admin::monitor::{self, Value as Figure};
use crate::config::shown;
use crate::core::Server;
use crate::core::inspect::ConnInfo;
use crate::core::io::Mode;
use crate::ids::SessionId;
use crate::net::environment;
use crate::peer::Peer;

pub(super) type Body = Map<String, Value>;

pub(super) struct Command {
    pub(super) name: &'static str,
    also: &'static [&'static str],
    pub(super) run: Run,
}

#[derive(Clone, Copy)]
pub(super) enum Run {
    Get(fn(&Request, &AdminState) -> Body),
    /// GET, for administrators of the root
    Snapshot,
    /// POST, for administrators of the root
    Restore,
    /// POST, for administrators of the root
    ShedConnections,
}

impl Run {
    pub(super) fn is_posted(self) -> bool {
        matches!(self, Self::Restore | Self::ShedConnections)
    }
}

const fn command(
    name: &'static str,
    also: &'static [&'static str],
    run: fn(&Request, &AdminState) -> Body,
) -> Command {
    Command { name, also, run: Run::Get(run) }
}

/// In the order of their names, as Java's page lists them.
pub(super) const ALL: &[Command] = &[
    command("configuration", &["conf", "config"], configuration),
    command("connection_stat_reset", &["crst"], |_, admin| {
        admin.core.with_server(Server::reset_connection_stats);
        Body::new()
    }),
    command("connections", &["cons"], |_, admin| connections(admin, false)),
    command("dirs", &[], dirs),
    command("dump", &[], dump),
    command("environment", &["env", "envi"], environment),
    command("get_trace_mask", &["gtmk"], |_, admin| {
        single_field_body("tracemask", trace_mask(admin))
    }),
    command("hash", &[], hash),
    command("initial_configuration", &["icfg"], |_, admin| {
        // Java's members of an ensemble keep none.
        let alone = admin.core.ensemble().is_none();
        let text = alone.then(|| shown::file_text(&admin.initial_config));
        single_field_body("initial_configuration", json!(text))
    }),
    command("is_read_only", &["isro"], |_, admin| {
        let mode = admin.core.with_server(|server| server.mode());
        single_field_body("read_only", json!(mode == Some(Mode::ReadOnly)))
    }),
    command("last_snapshot", &["lsnp"], last_snapshot),
    command("leader", &["lead"], |_, admin| member::leader(admin)),
    command("monitor", &["mntr"], monitor),
    command("observer_connection_stat_reset", &["orst"], |_, admin| {
        admin.core.with_peer(Peer::reset_observers);
        Body::new()
    }),
    command("observers", &["obsr"], |_, admin| member::observers(admin)),
    Command { name: "restore", also: &["rest"], run: Run::Restore },
    command("ruok", &[], |_, _| Body::new()),
    command("server_stats", &["srvr"], |_, admin| server_stats(admin)),
    command("set_trace_mask", &["stmk"], set_trace_mask),
    Command { name: "shed_connections", also: &["shed"], run: Run::ShedConnections },
    Command { name: "snapshot", also: &["snap"], run: Run::Snapshot },
    command("stat_reset", &["srst"], |_, admin| {
        monitor::reset(admin);
        Body::new()
    }),
    command("stats", &["stat"], |_, admin| {
        let mut body = server_stats(admin);
        body.extend(connections(admin, true));
        body
    }),
    command("system_properties", &["sysp"], system_properties),
    command("voting_view", &[], |_, admin| member::voting_view(admin)),
    command("watch_summary", &["wchs"], watch_summary),
    command("watches", &["wchc"], watches),
    command("watches_by_path", &["wchp"], watches_by_path),
    command("zabstate", &[], |_, admin| member::zab_state(admin)),
];

pub(super) fn find(name: &str) -> Option<&'static Command> {
    ALL.iter().find(|command| command.name == name || command.also.contains(&name))
}

fn single_field_body(key: &str, value: Value) -> Body {
    let mut body = Body::new();
    body.insert(key.to_owned(), value);
    body
}

fn session_ids(sessions: impl IntoIterator<Item = SessionId>) -> Value {
    sessions.into_iter().map(|session| session.0).collect()
}

/// Converts a JSON object literal to a body.
pub(super) fn to_body(value: Value) -> Body {
    match value {
        Value::Object(body) => body,
        _ => Body::new(),
    }
}

fn configuration(_: &Request, admin: &AdminState) -> Body {
    let conf = monitor::Conf::collect(admin);
    to_body(json!({
        "client_port": conf.client_port,
        "data_dir": conf.data_dir,
        "data_log_dir": conf.data_log_dir,
        "tick_time": conf.tick_time,
        "max_client_cnxns": conf.max_client_cnxns,
        "min_session_timeout": conf.min_session_timeout,
        "max_session_timeout": conf.max_session_timeout,
        "server_id": conf.server_id.0,
        "client_port_listen_backlog": conf.backlog,
    }))
}

fn connections(admin: &AdminState, brief: bool) -> Body {
    let all: Vec<Value> = admin
        .core
        .with_server(|server| {
            server.connections().map(|conn| connection_json(&conn, brief)).collect()
        })
        .unwrap_or_default();
    to_body(json!({ "connections": all, "secure_connections": [] }))
}

fn connection_json(conn: &ConnInfo<'_>, brief: bool) -> Value {
    let stats = conn.stats;
    let mut info = to_body(json!({
        "remote_socket_address": conn.peer.to_string(),
        "interest_ops": 1,
        "outstanding_requests": conn.outstanding,
        "packets_received": stats.received,
        "packets_sent": stats.sent,
    }));

    if !brief {
        let latency = monitor::ConnLatency::from_stats(stats);
        info.extend(to_body(json!({
            "session_id": conn.session.0,
            "last_operation": stats.last_op,
            "established": stats.established_ms,
            "session_timeout": conn.timeout_ms,
            "last_cxid": stats.last_cxid,
            "last_zxid": stats.last_zxid,
            "last_response_time": stats.last_response_us / 1000,
            "last_latency": latency.last,
            "min_latency": latency.min,
            "avg_latency": latency.avg,
            "max_latency": latency.max,
        })));
    }
    Value::Object(info)
}

fn dirs(_: &Request, admin: &AdminState) -> Body {
    let (data, log) = monitor::dir_sizes(admin);
    to_body(json!({ "datadir_size": data, "logdir_size": log }))
}

fn dump(_: &Request, admin: &AdminState) -> Body {
    let (expiry, ephemerals) = admin
        .core
        .with_server(|server| {
            // learners do not know it of global sessions
            let expiry = match server.mode() {
                Mode::Following | Mode::Observing => Default::default(),
                _ => server.sessions_by_expiry(),
            };
            (expiry, server.ephemerals())
        })
        .unwrap_or_default();

    let expiry: Body =
        expiry.into_iter().map(|(at, sessions)| (at.to_string(), session_ids(sessions))).collect();
    let ephemerals: Body = ephemerals
        .into_iter()
        .map(|(session, paths)| (session.0.to_string(), json!(paths)))
        .collect();
    to_body(json!({
        "expiry_time_to_session_ids": expiry,
        "session_id_to_ephemeral_paths": ephemerals,
    }))
}

fn environment(_: &Request, _: &AdminState) -> Body {
    let entries = environment::entries().into_iter();
    entries.map(|(name, value)| (name.to_owned(), json!(value))).collect()
}

fn trace_mask(admin: &AdminState) -> Value {
    json!(admin.trace_mask.load(Ordering::Acquire))
}

fn set_trace_mask(request: &Request, admin: &AdminState) -> Body {
    let mask = request.query.iter().find(|(name, _)| name == "traceMask");
    let Some((_, text)) = mask else {
        return single_field_body("error", json!("setTraceMask requires long traceMask argument"));
    };

    match text.parse::<i64>() {
        Ok(mask) => {
            admin.trace_mask.store(mask, Ordering::Release);
            single_field_body("tracemask", json!(mask))
        }
        Err(_) => single_field_body(
            "error",
            json!(format!("setTraceMask requires long traceMask argument, got {text}")),
        ),
    }
}

fn hash(_: &Request, admin: &AdminState) -> Body {
    let digests: Vec<Value> = monitor::digest_log(admin)
        .into_iter()
        .map(|(zxid, digest)| json!({ "zxid": zxid, "digest": digest, "digest_version": 2 }))
        .collect();
    single_field_body("digests", json!(digests))
}

fn last_snapshot(_: &Request, admin: &AdminState) -> Body {
    let last = admin.log.metrics().last_snapshot.or(admin.startup.snapshot);
    let (zxid, at) = last.map_or((-1, -1), |(zxid, at)| (zxid.0, at));
    to_body(json!({ "zxid": format!("{zxid:x}"), "timestamp": at }))
}

fn monitor(_: &Request, admin: &AdminState) -> Body {
    let values = monitor::mntr_values(admin).into_iter();
    values
        .map(|(name, value)| {
            let value = match value {
                Figure::Int(value) => json!(value),
                Figure::Real(value) => json!(value),
                Figure::Text(value) => json!(value),
            };
            (name, value)
        })
        .collect()
}

fn server_stats(admin: &AdminState) -> Body {
    let stats = monitor::ServerStats::collect(admin);
    let (data, log) = monitor::dir_sizes(admin);
    let responses = json!({
        "last_buffer_size": stats.last_response,
        "min_buffer_size": stats.min_response,
        "max_buffer_size": stats.max_response,
    });

    let mut body = to_body(json!({
        "version": environment::full_version(),
        "read_only": stats.mode == Mode::ReadOnly,
        "server_stats": {
            "packets_sent": stats.sent,
            "packets_received": stats.received,
            "fsync_threshold_exceed_count": admin.log.metrics().slow_syncs,
            "client_response_stats": responses,
            "data_dir_size": data,
            "log_dir_size": log,
            "provider_null": false,
            "last_processed_zxid": stats.zxid,
            "outstanding_requests": stats.outstanding,
            "server_state": stats.mode.name(),
            "avg_latency": stats.avg_latency,
            "max_latency": stats.max_latency,
            "min_latency": stats.min_latency,
            "num_alive_client_connections": stats.connections,
            "uptime": stats.uptime_ms,
            "auth_failed_count": stats.auth_failed,
            "non_mtlsremote_conn_count": 0,
            "non_mtlslocal_conn_count": 0,
        },
        "client_response": responses,
    }));

    if let Some(sizes) = stats.proposal_sizes {
        let sizes = json!({
            "last_buffer_size": sizes.last,
            "min_buffer_size": sizes.min,
            "max_buffer_size": sizes.max,
        });
        body.insert("proposal_stats".to_owned(), sizes);
    }

    body.insert("node_count".to_owned(), json!(stats.node_count));
    body
}

fn system_properties(_: &Request, admin: &AdminState) -> Body {
    admin
        .config
        .properties
        .iter()
        .map(|(name, value)| (name.clone(), json!(shown::property_value(name, value))))
        .collect()
}

fn watch_summary(_: &Request, admin: &AdminState) -> Body {
    let summary = admin.core.with_server(|server| server.watches_summary()).unwrap_or_default();
    to_body(json!({
        "num_connections": summary.connections,
        "num_paths": summary.paths,
        "num_total_watches": summary.total,
    }))
}

fn watches(_: &Request, admin: &AdminState) -> Body {
    let by_session = admin.core.with_server(|server| server.watches_by_session());
    let map: Body = by_session
        .unwrap_or_default()
        .into_iter()
        .map(|(session, paths)| (session.0.to_string(), json!(paths)))
        .collect();
    single_field_body("session_id_to_watched_paths", Value::Object(map))
}

fn watches_by_path(_: &Request, admin: &AdminState) -> Body {
    let by_path = admin.core.with_server(|server| server.watches_by_path());
    let map: Body = by_path
        .unwrap_or_default()
        .into_iter()
        .map(|(path, sessions)| (path, session_ids(sessions)))
        .collect();
    single_field_body("path_to_session_ids", Value::Object(map))
}
