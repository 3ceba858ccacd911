//! The way from the controller to one broker: a queue that it never waits for, be it another broker or its own, whose
//! leaders may need the controller meanwhile. Mirrors kafka.controller.ControllerChannelManager.
#![allow(clippy::disallowed_methods, reason = "a driver: it starts the channel's task")]

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use broker_common::extensions::Extension;
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::threads::spawn_task;
use proto::kafka::ErrorCode;
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use proto::kafka::messages::stop_replica::{
    StopReplicaPartitionError, StopReplicaRequest, StopReplicaResponse,
};
use proto::kafka::messages::update_metadata::{UpdateMetadataRequest, UpdateMetadataResponse};
use proto_client::kafka_client::Security;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::remote::{Dialer, Remote};
use super::{ClearedOffsets, ControlRequest, Event, LiveBroker};
use crate::dial::Timeouts;
use crate::replication::fence::StopOrder;

/// Limit of the requests queued for one broker. Above it, the broker is sent the full state again instead.
const MAX_QUEUED_REQUESTS: usize = 4096;

/// One entry of the queue.
pub enum Item {
    Request(ControlRequest),
    /// all before it has been taken
    Mark(oneshot::Sender<()>),
}

/// A running channel; dropped with the broker or the controllership.
pub struct Channel {
    queue: mpsc::Sender<Item>,
    task: JoinHandle<()>,
    /// The broker is in a controlled shutdown.
    is_stopping: Arc<AtomicBool>,
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Channel {
    pub fn open(
        broker: &LiveBroker,
        listener: &str,
        timeouts: Timeouts,
        security: Security,
        events: mpsc::Sender<Event>,
    ) -> Option<Self> {
        let is_stopping = Arc::new(AtomicBool::new(false));
        let remote = Remote {
            id: broker.id,
            is_stopping: is_stopping.clone(),
            dialer: Dialer::new(&broker.info, listener, timeouts, security)?,
        };

        let mut channel = Self::start(|queue| remote.run(queue, events));
        channel.is_stopping = is_stopping;
        Some(channel)
    }

    /// A queue, and the task that serves it.
    pub fn start<F>(serve: impl FnOnce(mpsc::Receiver<Item>) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, queue) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let task = spawn_task(serve(queue));
        Self { queue: sender, task, is_stopping: Arc::default() }
    }

    /// Ends the warnings that the broker cannot be reached. Its next registration gets a new channel.
    pub fn expect_stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
    }

    /// Requests that wait for the broker.
    pub fn queued_count(&self) -> usize {
        self.queue.max_capacity() - self.queue.capacity()
    }

    /// Whether there is room. The controller never waits for one broker: it would receive no event meanwhile, not
    /// even that this broker is gone.
    pub fn send(&self, request: ControlRequest) -> bool {
        self.queue.try_send(Item::Request(request)).is_ok()
    }

    /// Where the queue is full, `reached` is dropped.
    pub fn enqueue_marker(&self, reached: oneshot::Sender<()>) {
        let _ = self.queue.try_send(Item::Mark(reached));
    }
}

/// The partitions of an answer to StopReplica whose data was to go. Others only stop: a broker that shuts down has the
/// data of a topic that is being deleted until it is asked for that.
pub fn deletion_results(
    request: &StopReplicaRequest,
    answer: StopReplicaResponse,
) -> Vec<(TopicPartition, ErrorCode)> {
    let asked = StopOrder::from_request(request).into_iter().filter(|one| one.delete);
    let asked: HashSet<TopicPartition> = asked.map(|one| one.partition).collect();
    let one = |partition: StopReplicaPartitionError| {
        let tp = TopicPartition::new(&partition.topic_name, partition.partition_index);
        (tp, partition.error_code)
    };
    let all = answer.partition_errors.into_iter().map(one);
    all.filter(|(tp, _)| asked.contains(tp)).collect()
}

/// Returns the topics that a request of our controller deletes.
pub fn deleted_topics(request: &UpdateMetadataRequest) -> BTreeSet<String> {
    let deleted = request.topic_states.iter().filter(|topic| {
        let first = topic.partition_states.first();
        first.is_some_and(|state| LeaderEpoch(state.leader_epoch) == LeaderEpoch::DURING_DELETE)
    });
    deleted.map(|topic| topic.topic_name.to_string()).collect()
}

/// Returns the event for an answer to UpdateMetadata, if the request deletes topics.
pub fn cleared_offsets(
    broker: BrokerId,
    request: &UpdateMetadataRequest,
    answer: &UpdateMetadataResponse,
) -> Option<Event> {
    let topics = deleted_topics(request);
    let cleared = match Extension::ClearedOffsets.read(&answer.unknown_tags) {
        _ if answer.error_code != ErrorCode::NONE => ClearedOffsets::Refused,
        Some(text) => ClearedOffsets::In(text.lines().flat_map(str::parse).collect()),
        None => ClearedOffsets::Unreported,
    };
    (!topics.is_empty()).then_some(Event::OffsetsCleared { broker, topics, cleared })
}

/// The partitions of an answer. From version 5 on it has the ids of topics in place of their names.
pub fn leader_and_isr_results(
    request: &LeaderAndIsrRequest,
    answer: LeaderAndIsrResponse,
) -> Vec<(TopicPartition, ErrorCode)> {
    let mut results = Vec::new();
    for one in answer.partition_errors {
        let tp = TopicPartition::new(&one.topic_name, one.partition_index);
        results.push((tp, one.error_code));
    }

    let names: HashMap<_, _> =
        request.topic_states.iter().map(|topic| (topic.topic_id, &topic.topic_name)).collect();
    for topic in answer.topics {
        let Some(name) = names.get(&topic.topic_id) else {
            continue;
        };
        for one in topic.partition_errors {
            let tp = TopicPartition::new(name, one.partition_index);
            results.push((tp, one.error_code));
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use broker_common::ids::BrokerEpoch;
    use proto::kafka::messages::stop_replica::{StopReplicaPartitionState, StopReplicaTopicState};

    use super::*;
    use broker_common::config::{EndPoint, KafkaConfig, SecurityProtocol};
    use broker_common::zk::json::BrokerInfo;

    /// A broker that listens, and that is all.
    async fn listening() -> (tokio::net::TcpListener, LiveBroker) {
        let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let point = EndPoint {
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port: silent.local_addr().unwrap().port(),
            protocol: SecurityProtocol::Plaintext,
        };
        let broker = LiveBroker {
            id: BrokerId(1),
            epoch: BrokerEpoch(1),
            session: 1,
            info: BrokerInfo {
                end_points: vec![point],
                jmx_port: -1,
                rack: None,
                timestamp_ms: 0,
                lease: None,
                group_protocols: Vec::new(),
                reports_logs: true,
                knows_eligible: true,
                searches_retries: true,
            },
        };
        (silent, broker)
    }

    #[test]
    fn only_data_that_was_to_go_counts_as_removed() {
        let state = |partition_index, delete_partition| StopReplicaPartitionState {
            partition_index,
            delete_partition,
            ..Default::default()
        };
        let request = StopReplicaRequest {
            topic_states: vec![StopReplicaTopicState {
                topic_name: "t".into(),
                partition_states: vec![state(0, true), state(1, false)],
                ..Default::default()
            }],
            ..Default::default()
        };
        let done = |partition_index| StopReplicaPartitionError {
            topic_name: "t".into(),
            partition_index,
            ..Default::default()
        };
        let answer =
            StopReplicaResponse { partition_errors: vec![done(0), done(1)], ..Default::default() };
        let expected = [(TopicPartition::new("t", 0), ErrorCode::NONE)];
        assert_eq!(deletion_results(&request, answer), expected);
    }

    #[tokio::test]
    async fn stalled_broker_does_not_block_the_sender() {
        let (_silent, broker) = listening().await;
        let (events, _received) = mpsc::channel(1);
        let minute = Duration::from_mins(1);
        let timeouts = Timeouts::of(minute);
        let channel =
            Channel::open(&broker, "PLAINTEXT", timeouts, Security::default(), events).unwrap();
        let request = || ControlRequest::UpdateMetadata(UpdateMetadataRequest::default());
        // one more may be on its way
        let taken = (0..MAX_QUEUED_REQUESTS + 2).take_while(|_| channel.send(request())).count();
        assert!((MAX_QUEUED_REQUESTS..=MAX_QUEUED_REQUESTS + 1).contains(&taken), "{taken}");
    }

    fn timeouts(lines: &str) -> Timeouts {
        let text = format!("zookeeper.connect=a:1\n{lines}");
        let file = proto::java::properties::Properties::parse("f", text.as_bytes()).unwrap();
        let settings = broker_common::config::Settings::new(file, &[]).unwrap();
        Timeouts::from_config(&KafkaConfig::new(settings).unwrap())
    }

    #[test]
    fn each_try_to_connect_may_take_longer() {
        let limits = "socket.connection.setup.timeout.ms=100
                      socket.connection.setup.timeout.max.ms=300";
        let tries = |timeouts: Timeouts| {
            [0, 1, 2, 99].map(|failed| timeouts.after_failures(failed).connect.as_millis())
        };
        assert_eq!(tries(timeouts(limits)), [100, 200, 300, 300]);
        let shorter = format!("{limits}\ncontroller.socket.timeout.ms=150");
        assert_eq!(tries(timeouts(&shorter)), [100, 150, 150, 150]);
    }

    /// A request that gets no answer within request.timeout.ms is sent again on another connection.
    #[tokio::test]
    async fn an_answer_is_not_waited_for_longer_than_configured() {
        let (silent, broker) = listening().await;
        let (events, _received) = mpsc::channel(1);
        let timeouts = timeouts("request.timeout.ms=50");
        let channel =
            Channel::open(&broker, "PLAINTEXT", timeouts, Security::default(), events).unwrap();
        assert!(channel.send(ControlRequest::UpdateMetadata(UpdateMetadataRequest::default())));
        let mut open = Vec::new();
        for _ in 0..3 {
            let next = tokio::time::timeout(Duration::from_secs(20), silent.accept());
            open.push(next.await.expect("another try").unwrap());
        }
    }
}
