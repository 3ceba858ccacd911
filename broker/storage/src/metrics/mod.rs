//! Counters and timers of the broker.
//!
//! `requests`, `topics`, `listeners` and `meters` are counters that the data path adds to: atomics, no locks.
//! The server's module `monitor` exports them under the names that Kafka's MBeans have behind the JMX exporter.

mod connections;
mod listeners;
mod meters;
pub mod requests;
mod threads;
mod topics;

use std::sync::{Arc, OnceLock};

use proto_runtime::metrics::Latency;

pub use connections::{ConnectionMeters, Software, SoftwareCount, UnsentAnswers};
pub use listeners::{ListenerMeters, Listeners};
pub use meters::{
    BrokerState, ControllerMeters, ControllerTask, IsrMeters, StateMeter, VerificationMeters,
    WaitMeter, Waiting, Waits, ZooKeeperMeters,
};
pub use requests::{Account, RequestMetrics, RequestTimer};
pub use threads::ThreadMeters;
pub use topics::{BrokerTopicStats, ProduceOutcome, TopicMeters};

/// All counters of one broker.
#[derive(Debug, Default)]
pub struct Metrics {
    pub requests: RequestMetrics,
    pub topics: BrokerTopicStats,
    pub listeners: Listeners,
    pub connections: Arc<ConnectionMeters>,
    pub zookeeper: ZooKeeperMeters,
    /// of requests to ZooKeeper
    pub zookeeper_latency: OnceLock<Arc<Latency>>,
    pub waiting: Waiting,
    pub isr: IsrMeters,
    pub controller: ControllerMeters,
    pub verification: VerificationMeters,
    pub state: StateMeter,
    pub threads: ThreadMeters,
    /// of the log shards, which do the work of Kafka's request handlers
    pub handlers: ThreadMeters,
}
