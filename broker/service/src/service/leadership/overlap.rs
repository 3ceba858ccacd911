//! What a broker knows for [the overlap of a producer's batches](broker_storage::partition::claims): the announcements of all
//! brokers, and its own stop.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use broker_storage::partition::claims::OverlapInputs;
use proto_client::zk_client::{States, ZkClient};
use tokio::sync::watch;

#[derive(Default)]
pub struct Overlap {
    /// `None` while the registrations are unknown.
    announcements: ArcSwapOption<Announcements>,
    /// It has a receiver for each [`OverlapGuard`].
    is_stopping: watch::Sender<bool>,
}

struct Announcements {
    brokers: Vec<i32>,
    /// The session that watches the registrations. It learns of no change while it has no connection.
    session: ZkClient,
}

/// The state of a partition that the metadata does not have.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaFacts {
    pub may_be_compacted: bool,
    pub is_reassigning: bool,
}

/// A guard that exists while a request that overlaps an earlier one has no answer.
pub struct OverlapGuard {
    _counted: watch::Receiver<bool>,
}

impl Overlap {
    /// Records the brokers that search their logs for a retry, as `session` has just read them.
    pub fn set_announcements(&self, brokers: Vec<i32>, session: ZkClient) {
        self.announcements.store(Some(Arc::new(Announcements { brokers, session })));
    }

    pub fn forget_announcements(&self) {
        self.announcements.store(None);
    }

    /// Returns whether a batch may begin while an earlier one has no answer. The caller takes its guard first, so no stop misses it.
    pub fn is_allowed(
        &self,
        partition: &TopicPartition,
        image: &ClusterImage,
        facts: ReplicaFacts,
    ) -> bool {
        let announcements = self.announcements.load();
        let announced = match announcements.as_deref() {
            Some(known) if known.session.state() == States::Connected => &known.brokers[..],
            _ => &[],
        };

        let inputs = OverlapInputs {
            image,
            announced,
            may_be_compacted: facts.may_be_compacted,
            is_reassigning: facts.is_reassigning,
            is_stopping: *self.is_stopping.borrow(),
        };
        inputs.allow_overlap(partition)
    }

    pub fn new_guard(&self) -> OverlapGuard {
        OverlapGuard { _counted: self.is_stopping.subscribe() }
    }

    /// Lets no further batch overlap.
    pub fn begin_stop(&self) {
        self.is_stopping.send_replace(true);
    }

    /// Waits until all overlapping batches have their answers.
    pub async fn wait_for_answers(&self) {
        self.is_stopping.closed().await;
    }
}
