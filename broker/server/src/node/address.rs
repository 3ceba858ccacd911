//! Refuses a new port of a voter if the other voters would still dial its former one. Such a voter can follow, so its start
//! looks right, but the quorum ends when the next ones move.

use broker_common::config::node::{BOOTSTRAP_SERVERS, Node, VOTERS, Voter};
use broker_common::node::storage::FormattedNode;
use broker_common::node::voter_config;
use broker_common::zk::controllers::{ANSWER_TIMEOUT, read_voters};
use broker_common::zk::protection::client_config;
use proto_client::zk_client::ZkClient;
use tokio::time::timeout;
use tracing::warn;

use crate::start_error::{StartError, to_start_error};

/// Checks the port against that of the last start, and changes no file.
pub(crate) async fn check(formatted: &FormattedNode) -> Result<(), StartError> {
    let FormattedNode { config, node, .. } = formatted;
    let Some(listener) = &node.controller else { return Ok(()) };
    if node.voters.len() == 1 {
        return Ok(());
    }
    warn_of_unused_addresses(formatted);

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
