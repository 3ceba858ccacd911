//! Checks of the controller's address. They name the user's file, where `zk-server` would name a generated one.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use broker_common::config::node::{BOOTSTRAP_SERVERS, Node, VOTERS, Voter};
use broker_common::node::storage::FormattedNode;
use broker_common::node::voter_config;
use broker_common::zk::controllers::{ANSWER_TIMEOUT, read_voters};
use broker_common::zk::protection::client_config;
use proto::host_port::is_wildcard;
use proto_client::zk_client::ZkClient;
use proto_runtime::net::{listen, port_holder, resolver};
use tokio::time::timeout;
use tracing::warn;

use crate::start_error::{StartError, to_start_error};

/// Time for which a check waits for the name service.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Refuses a port that the controller cannot open. The node's previous processes must have ended.
pub(super) async fn check_port(formatted: &FormattedNode) -> Result<(), StartError> {
    let FormattedNode { config, node, .. } = formatted;
    let Some(listener) = &node.controller else { return Ok(()) };
    let bound = timeout(LOOKUP_TIMEOUT, listen::bind_host(&listener.host, listener.port)).await;
    let Ok(Err(error)) = bound else { return Ok(()) };

    let place = config.settings.location_of("listeners");
    let port = listener.port;
    let problem = match error.kind() {
        ErrorKind::AddrInUse => format!("is taken{}", port_holder::describe(port)),
        ErrorKind::PermissionDenied => "needs root".to_owned(),
        // The child fails too, but its message names a generated file.
        _ => {
            warn!(
                "{place}: {listener} cannot be opened: {error}: name an address of this machine in listeners"
            );
            return Ok(());
        }
    };

    let listeners = config.settings.own_text("listeners").unwrap_or_default();
    let mut remedy = format!("write listeners={listeners} with another port for {}", listener.name);
    if !formatted.is_of_sample {
        let key = Node::addresses_key(&config.settings);
        remedy += &format!(
            ", and name that port wherever a node has the former one, as in {key} and advertised.listeners"
        );
    }
    Err(StartError(format!(
        "{place}: the controller did not start, because port {port} {problem}: {remedy}"
    )))
}

/// Describes a listener on a loopback address, if another voter is on another machine. Debian gives a machine's own name the
/// address 127.0.1.1.
pub(super) async fn describe_loopback(formatted: &FormattedNode) -> Option<String> {
    let FormattedNode { config, node, .. } = formatted;
    let listener = node.controller.as_ref()?;
    let host = &listener.host;
    if is_wildcard(host) {
        return None;
    }
    let own = look_up(host).await.filter(IpAddr::is_loopback)?;

    for voter in node.voters.iter().filter(|voter| voter.id != node.id) {
        if look_up(&voter.address.host).await.is_some_and(|other| !other.is_loopback()) {
            return Some(format!(
                "{}: other machines cannot reach this node, because {host} is {own} here: remove that host from each entry of \
                 listeners, as in {}://:{}, and start this node again",
                config.settings.location_of("listeners"),
                listener.name,
                listener.port
            ));
        }
    }
    None
}

async fn look_up(host: &str) -> Option<IpAddr> {
    let addresses = timeout(LOOKUP_TIMEOUT, resolver::look_up(host, 0)).await.ok()?.ok()?;
    Some(addresses.first()?.ip())
}

/// Refuses a new port of a voter if the other voters would still dial its former one. Such a voter can follow, so its start
/// looks right, but the quorum ends when the next ones move. Changes no file.
pub(crate) async fn check(formatted: &FormattedNode) -> Result<(), StartError> {
    let FormattedNode { config, node, .. } = formatted;
    let Some(listener) = &node.controller else { return Ok(()) };
    if node.voters.len() == 1 {
        return Ok(());
    }
    warn_of_unused_addresses(formatted);
    if let Some(problem) = describe_loopback(formatted).await {
        warn!("{problem}");
    }

    let former = voter_config::read_former_port(node).map_err(to_start_error)?;
    let Some(former) = former.filter(|port| *port != listener.port) else { return Ok(()) };

    // The list of the format never changes. That of a file may have changed on all nodes while they were stopped.
    let known = if Node::addresses_key(&config.settings) == VOTERS {
        ask_running_quorum(formatted).await?
    } else {
        node.voters.clone()
    };
    if !known.iter().any(|voter| voter.id == node.id && voter.address.port == former) {
        return Ok(());
    }

    let problem = format!(
        "the other voters dial this controller at port {former}, and do not learn a new one: restore that port, or stop all \
         nodes, name the new addresses in {VOTERS} of each, and start them again"
    );
    Err(to_start_error(config.settings.invalid_value_error("listeners", problem)))
}

fn warn_of_unused_addresses(formatted: &FormattedNode) {
    let FormattedNode { config, node, .. } = formatted;
    let is_listed = |address| node.voters.iter().any(|voter| &voter.address == address);
    if !node.bootstrap_servers.iter().all(is_listed) {
        warn!(
            "{}: {BOOTSTRAP_SERVERS} has no effect: this controller dials the voters at {}, and only {VOTERS} changes that",
            config.settings.location_of(BOOTSTRAP_SERVERS),
            node.connect_string()
        );
    }
}

/// Returns the voters that the running quorum lists. The list is empty if no quorum answers.
async fn ask_running_quorum(formatted: &FormattedNode) -> Result<Vec<Voter>, StartError> {
    let config = client_config(&formatted.config).map_err(to_start_error)?;
    let (client, _events) = ZkClient::connect(config).map_err(to_start_error)?;
    let voters = timeout(ANSWER_TIMEOUT, read_voters(&client)).await;
    client.close().await;
    Ok(voters.ok().and_then(Result::ok).unwrap_or_default())
}
