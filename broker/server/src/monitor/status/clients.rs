//! The page of the cluster's clients. Their users and topics are only for viewers that may read records.

use proto_page::clients::{Absence, ClientList, Report};
use proto_page::{Page, Query, Shared};
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::clock::now_ms;
use proto_status::cluster::Cluster;
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};
use super::is_up;
use super::records::access;

const HIDDEN_NOTE: &str = "This page shows users and topics only where it may show records. kafka-clients.sh and \
    kafka-browse.sh show them with your own login.";

pub(super) async fn page(
    query: &Query,
    lists: &Shared<ClientList>,
    asker: &Asker,
    cluster: &Cluster,
) -> Page {
    let may_read = access::check(&asker.broker.config(), &query.viewer, None).is_ok();
    let list = lists.get_keyed(may_read.to_string(), fetch_list(asker, cluster, may_read)).await;
    list.page(query, now_ms())
}

async fn fetch_list(asker: &Asker, cluster: &Cluster, may_read: bool) -> ClientList {
    let mut asked = Vec::new();
    for id in cluster.brokers.keys() {
        asked.push(fetch_report(asker, cluster, *id));
    }

    let mut reports = join_bounded(asked).await;
    // Another broker may have an authorizer before this one.
    let is_hidden = !may_read || reports.iter().flatten().any(|report| report.has_authorizer);
    if is_hidden {
        reports.iter_mut().flatten().for_each(Report::hide_users_and_topics);
    }

    let mut list = ClientList::merge(cluster.brokers.keys().copied().zip(reports).collect());
    list.notes.extend(is_hidden.then(|| HIDDEN_NOTE.to_owned()));
    list
}

async fn fetch_report(asker: &Asker, cluster: &Cluster, id: i32) -> Result<Report, Absence> {
    if !is_up(cluster, id) {
        return Err(Absence::Unreachable);
    }
    let ask = async { Report::fetch(&asker.connect(id).await.ok_or(Absence::Unreachable)?).await };
    timeout(ANSWER_TIMEOUT, ask).await.unwrap_or(Err(Absence::Unreachable))
}
