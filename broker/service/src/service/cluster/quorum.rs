//! Asks the voters of a node for their state, on behalf of `kafka-metadata-quorum`. That tool may be unable to resolve their
//! names, or to pass the TLS of their port.

use broker_common::config::node::{Address, Node};
use broker_common::node::quorum_report::{QuorumReport, VoterReport};
use broker_common::zk::controllers::{ANSWER_TIMEOUT, ask_progress, read_voters};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::ClusterView;

/// Keeps clients from using up the connections that a voter allows this machine.
static TURN: Mutex<()> = Mutex::const_new(());

/// Returns `None` for a broker with `zookeeper.connect`.
pub(crate) async fn report(cluster: &ClusterView) -> Option<QuorumReport> {
    let node = cluster.settings.config().node.clone()?;
    let _turn = TURN.lock().await;

    let mut answers = JoinSet::new();
    for (id, address) in find_voters(cluster, &node).await.unwrap_or_default() {
        let tls = cluster.zookeeper_tls.get().cloned();
        answers.spawn(async move {
            let answer = timeout(ANSWER_TIMEOUT, ask_progress(&address, tls.as_deref())).await;
            let progress = answer.ok().flatten();
            VoterReport { id, address: address.to_string(), progress }
        });
    }
    let mut voters = answers.join_all().await;

    // Addresses without an id all stand for the only voter.
    voters.sort_by_key(|voter| (voter.id, voter.progress.is_none()));
    voters.dedup_by_key(|voter| voter.id);
    Some(QuorumReport { listener: node.listener_name, voters })
}

/// Returns the ids and addresses from the file, or else those that the quorum lists.
async fn find_voters(cluster: &ClusterView, node: &Node) -> Option<Vec<(Option<i32>, Address)>> {
    if !node.voters.is_empty() {
        return Some(node.voters.iter().map(|it| (Some(it.id), it.address.clone())).collect());
    }

    let client = cluster.zk.client().ok()?;
    let voters = timeout(ANSWER_TIMEOUT, read_voters(&client)).await.ok()?.ok()?;
    if voters.is_empty() {
        return Some(node.bootstrap_servers.iter().map(|it| (None, it.clone())).collect());
    }
    Some(voters.into_iter().map(|it| (Some(it.id), it.address)).collect())
}
