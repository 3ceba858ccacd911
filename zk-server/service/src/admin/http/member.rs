//! Commands of the AdminServer about the ensemble (Java: `LeaderCommand`, `SyncedObserverConsCommand`,
//! `VotingViewCommand`, `ZabStateCommand` of `Commands`).

use proto::host_port::join_host_port;
use serde_json::{Value, json};

use super::commands::{Body, to_body};
use crate::admin::AdminState;
use crate::admin::monitor::{Member, zab_name};
use crate::config::{QuorumServer, Role};
use crate::ids::ServerId;

pub(super) fn leader(admin: &AdminState) -> Body {
    let Some(member) = Member::collect(admin) else {
        return to_body(json!({ "error": "server is not initialized" }));
    };

    let status = &member.status;
    // As in Java: an observer of a follower names that one.
    let master = admin.core.with_peer(|peer| peer.learner().map(|learner| learner.master()));
    let leader = master.flatten().or(status.leader);
    let server = leader.and_then(|id| status.active.server(id));
    let host = server.and_then(|server| server.addresses.first());
    to_body(json!({
        "is_leader": member.leading.is_some(),
        "leader_id": leader.map_or(-1, |id| id.0),
        "leader_ip": host.map_or("", |(host, ..)| host.as_str()),
    }))
}

pub(super) fn observers(admin: &AdminState) -> Body {
    let learners = match Member::collect(admin) {
        Some(member) => member.leading.map_or(member.observers, |leading| leading.learners),
        None => Vec::new(),
    };
    let waiting = |link| match admin.core.ensemble() {
        Some(ensemble) => ensemble.quorum.queued_bytes(link),
        None => 0,
    };

    let observers: Vec<Value> = learners
        .iter()
        .filter(|learner| learner.role == Role::Observer && learner.synced)
        .map(|learner| {
            let bytes = waiting(learner.link);
            json!({
                "remote_socket_address": format!("/{}", learner.peer),
                "sid": learner.server.map_or(-1, |id| id.0),
                "established": learner.since_ms,
                "queued_packets": usize::from(bytes > 0),
                "queued_packets_size": bytes,
                "packets_received": learner.received,
                "packets_sent": learner.sent,
                "requests": learner.requests,
                "last_zxid": learner.last_zxid.0,
            })
        })
        .collect();
    to_body(json!({ "synced_observers": observers.len(), "observers": observers }))
}

pub(super) fn voting_view(admin: &AdminState) -> Body {
    let Some(member) = Member::collect(admin) else {
        return to_body(json!({ "current_config": {} }));
    };

    let servers = &member.status.active.config().servers;
    let voters = servers.iter().filter(|s| s.role == Role::Participant);
    let view: Body = voters
        .map(|server| {
            let addresses = |port: fn(&(String, u16, u16)) -> u16| -> Vec<String> {
                server.addresses.iter().map(|a| join_host_port(&a.0, port(a))).collect()
            };
            let view = json!({
                "server_addresses": addresses(|a| a.1),
                "election_addresses": addresses(|a| a.2),
                "client_address": client_address(admin, server, member.status.id),
                "learner_type": "participant",
            });
            (server.id.to_string(), view)
        })
        .collect();
    to_body(json!({ "current_config": view }))
}

pub(super) fn zab_state(admin: &AdminState) -> Body {
    // While no server runs Java knows nothing of the member either.
    let serving = admin.core.with_server(|_| ()).is_some();
    let member = match Member::collect(admin) {
        Some(member) if serving => member,
        _ => return to_body(json!({ "voting": false, "zabstate": "" })),
    };

    let status = &member.status;
    let zxid = status.last_processed;
    let own = status.active.server(status.id);
    let address = |port: fn(&(String, u16, u16)) -> u16| {
        own.map_or(Value::Null, |server| addresses_json(server, port))
    };
    to_body(json!({
        "myid": status.id.0,
        "is_leader": member.leading.is_some(),
        "quorum_address": address(|a| a.1),
        "election_address": address(|a| a.2),
        "client_address": own.map_or(String::new(), |server| client_address(admin, server, status.id)),
        "voting": status.active.is_voter(status.id),
        "last_zxid": format!("0x{zxid:x}"),
        "zab_epoch": zxid.epoch().0,
        "zab_counter": zxid.counter(),
        "zabstate": zab_name(status.zab),
    }))
}

/// Fields of Java's `MultipleAddresses` that hold a server's addresses.
fn addresses_json(server: &QuorumServer, port: fn(&(String, u16, u16)) -> u16) -> Value {
    let all = &server.addresses;
    let shown: Vec<String> = all.iter().map(|a| join_host_port(&a.0, port(a))).collect();
    let ports: Vec<u16> = all.iter().map(port).collect();
    let hosts: Vec<&str> = all.iter().map(|a| a.0.as_str()).collect();

    // They are this server's own: a packet to them always arrives.
    let first = shown.first();
    json!({
        "empty": shown.is_empty(),
        "all_addresses": &shown,
        "wildcard_addresses": ports.iter().map(|port| format!("0.0.0.0:{port}")).collect::<Vec<_>>(),
        "all_ports": ports,
        "all_host_strings": hosts,
        "reachable_address": first,
        "all_reachable_addresses": &shown,
        "all_reachable_addresses_or_all": &shown,
        "reachable_or_one": first,
        "one": first,
    })
}

/// Where clients reach a server, as far as this one knows.
fn client_address(admin: &AdminState, server: &QuorumServer, me: ServerId) -> String {
    if let Some((host, port)) = &server.client {
        return join_host_port(host, *port);
    }
    if ServerId(server.id) != me {
        return String::new();
    }

    admin.config.client.as_ref().map_or(String::new(), |client| {
        let host = client.host.as_deref().unwrap_or("0.0.0.0");
        join_host_port(host, admin.ports.bound.get().unwrap_or(client.port))
    })
}
