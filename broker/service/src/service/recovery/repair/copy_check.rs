//! Asks the replicas that a reassignment keeps for their damage, before the controller deletes the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker_cluster::controller::{Copies, Event};
use broker_common::extensions::Extension;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto_runtime::join_bounded::join_bounded;
use proto_status::findings::damage::{DirStatus, Question, Range, RangeState};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::service::cluster::Connections;
use crate::service::recovery::Recovery;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const WARNING_INTERVAL_MS: u64 = 300_000;

pub(crate) struct CopyChecker {
    recovery: Arc<Recovery>,
    connections: Connections,
    next_warning_ms: AtomicU64,
}

impl CopyChecker {
    pub(crate) fn new(recovery: Arc<Recovery>) -> Self {
        let connections = Connections::new("reassignments");
        Self { recovery, connections, next_warning_ms: AtomicU64::new(0) }
    }

    /// Sends each broker one request, and the controller an answer for each partition.
    pub(crate) async fn answer(self: Arc<Self>, all: Vec<Copies>, events: mpsc::Sender<Event>) {
        let topics = all.iter().map(|copies| copies.tp.topic.to_string()).collect();
        let question = Question { topics, ..Question::default() };
        let ids: BTreeSet<BrokerId> = all.iter().flat_map(|one| &one.brokers).copied().collect();
        let asked: Vec<_> =
            ids.iter().map(|id| timeout(ANSWER_TIMEOUT, self.ask(*id, &question))).collect();
        let replies: BTreeMap<_, _> = ids.into_iter().zip(join_bounded(asked).await).collect();

        let mut passed = Vec::new();
        let mut failed = Vec::new();
        for copies in all {
            let mut known =
                copies.brokers.iter().filter_map(|id| replies[id].as_ref().ok()?.as_ref());
            if known.any(|dirs| !dirs.iter().any(|dir| may_need_peer(dir, &copies.tp))) {
                passed.push((copies, true));
            } else {
                failed.push((copies, false));
            }
        }

        // A controller that has resigned needs no answer.
        let _ = events.send(Event::CopiesChecked(passed)).await;
        if let Some((first, _)) = failed.first() {
            self.warn_of_wait(&first.tp);
            sleep(RETRY_PAUSE).await;
            let _ = events.send(Event::CopiesChecked(failed)).await;
        }
    }

    /// Returns `None` if the broker does not answer. Apache's broker answers without a status, and never passes a hole.
    async fn ask(&self, id: BrokerId, question: &Question) -> Option<Vec<DirStatus>> {
        if id.get() == self.recovery.cluster.id {
            let dirs = self.recovery.replicas.shards().scrub_status(question).await.ok()?;
            return Some(dirs.into_iter().map(|(_, status)| status).collect());
        }

        let connection =
            self.connections.get_or_connect(&self.recovery.cluster, id.get()).await.ok()?;
        let has_tags =
            connection.version_of::<DescribeLogDirsRequest>().is_ok_and(|version| version >= 2);
        if !has_tags {
            return Some(Vec::new());
        }

        let unknown_tags = Extension::Scrub.to_tags(&[question.to_json()]);
        let request = DescribeLogDirsRequest { topics: Some(Vec::new()), unknown_tags };
        let response = connection.call(&request).await.ok()?;
        let texts =
            response.results.iter().filter_map(|dir| Extension::Scrub.read(&dir.unknown_tags));
        texts.map(DirStatus::from_json).collect()
    }

    fn warn_of_wait(&self, tp: &TopicPartition) {
        let now_ms = self.recovery.clock.uptime_ms();
        if now_ms >= self.next_warning_ms.load(Ordering::Acquire) {
            self.next_warning_ms.store(now_ms + WARNING_INTERVAL_MS, Ordering::Release);
            warn!(
                "The reassignment of {tp} keeps its former replicas until a remaining one is known to be intact. Start all \
                 their brokers. kafka-log-dirs.sh --damage shows the state of the repairs"
            );
        }
    }
}

/// Whether the replica in this directory may be missing records that another replica has.
fn may_need_peer(dir: &DirStatus, tp: &TopicPartition) -> bool {
    let is_repairable = |range: &Range| {
        let is_given_up = matches!(range.state, RangeState::Lost | RangeState::Accepted);
        range.partition == tp.partition && range.topic == *tp.topic && !is_given_up
    };
    dir.has_open_work || dir.unlisted_ranges > 0 || dir.ranges.iter().any(is_repairable)
}
