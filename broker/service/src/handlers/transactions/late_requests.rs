//! Applies the rules of [`broker_cluster::txn::connections`] to the requests of transactions. The handlers authorize them first.

use std::sync::atomic::Ordering;

use broker_cluster::txn::connections::{ProducerConnections, Purpose, Sender};
use broker_cluster::txn::effect::Producer;
use proto_runtime::sync::MutexGuard;
use tracing::info;

use crate::handlers::Call;

impl Call {
    /// Whether the client may send each request on any connection of a pool, so that the connection shows nothing. kafka-go does
    /// that, and retries after no error. It does not name its software, but it begins with the oldest ApiVersions.
    fn may_be_pooled(&self) -> bool {
        self.peer.greeting.get() == Some(&0)
    }

    /// Returns false if the producer has replaced this connection. The handler then closes it.
    pub(super) fn admit(
        &self,
        transactional_id: &str,
        producer: Producer,
        purpose: Purpose<'_>,
    ) -> bool {
        let sender = Sender { transactional_id, producer, connection: self.peer.connection };
        let is_admitted = self.may_be_pooled() || self.lock_connections().admit(sender, purpose);
        if !is_admitted {
            info!(
                "Closing the connection of {} and ignoring its late {}: producer {} has continued on a newer connection",
                self.peer.address, self.api_key, producer.id
            );
        }
        is_admitted
    }

    /// Returns false if the client has to repeat its InitProducerId.
    pub(super) fn admit_init(&self, transactional_id: &str) -> bool {
        self.may_be_pooled()
            || self.lock_connections().admit_init(transactional_id, self.peer.connection)
    }

    /// Records a request to a coordinator, and returns the milliseconds since the previous one. A producer waits for each
    /// answer, so it has sent this request within that time.
    pub(super) fn note_txn_request(&self) -> u64 {
        if self.may_be_pooled() {
            return 0;
        }
        let now_ms = self.broker.uptime_ms();
        now_ms.saturating_sub(self.peer.last_txn_request_ms.swap(now_ms, Ordering::AcqRel))
    }

    fn lock_connections(&self) -> MutexGuard<'_, ProducerConnections> {
        self.broker.coordinators.producer_connections.lock()
    }
}
