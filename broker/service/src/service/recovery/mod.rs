//! What brings logs back: repairs, elections by logs, kept topics, and the orders of an operator.
//!
//! | file | what |
//! | --- | --- |
//! | `repair/` | damaged replicas are inspected, and repaired from the others |
//! | `local_logs` | the logs here, for the elections by logs |
//! | `places` | the mounts of the log directories |
//! | `deleted_topics` | the notes of a deleted topic, and its return |
//! | `recover_orders` | the report for `kafka-recover.sh`, and its orders |

pub mod deleted_topics;
pub mod local_logs;
mod places;
pub(crate) mod recover_orders;
pub mod repair;

use std::sync::Arc;

use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::clock::Clock;

use super::cluster::ClusterView;
use super::coordinators::Coordinators;
use super::settings::LiveSettings;

/// The parts that a recovery reads and changes. It has no state of its own, because the logs keep that.
pub struct Recovery {
    cluster: Arc<ClusterView>,
    settings: Arc<LiveSettings>,
    replicas: Arc<ReplicaManager>,
    /// A deleted topic takes the offsets of groups with it.
    coordinators: Arc<Coordinators>,
    clock: Clock,
}

impl Recovery {
    pub(super) fn new(
        cluster: Arc<ClusterView>,
        settings: Arc<LiveSettings>,
        replicas: Arc<ReplicaManager>,
        coordinators: Arc<Coordinators>,
        clock: Clock,
    ) -> Self {
        Self { cluster, settings, replicas, coordinators, clock }
    }
}
