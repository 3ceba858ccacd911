//! A client of one of the two clusters. It finds the broker for a request, and retries while leaders and coordinators load.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use harness::broker::{RawKafka, metadata};
use harness::proc::{pause_before_retry, wait_until};
use proto::kafka::Request;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::metadata::{MetadataRequest, MetadataResponse, MetadataResponseTopic};

use crate::servers::Servers;

/// The time after which an error or a difference counts as lasting.
pub(crate) const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) const GROUP: i8 = 0;
pub(crate) const TRANSACTION: i8 = 1;

/// A member that the test has in a group.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) epoch: i32,
    pub(crate) is_classic: bool,
}

pub(crate) struct Side {
    pub(crate) servers: Servers,
    /// The broker for the requests that any broker answers.
    pub(crate) contact: i32,
    pub(crate) members: BTreeMap<String, Member>,
    connections: BTreeMap<i32, RawKafka>,
}

impl Side {
    pub(crate) fn new(servers: Servers) -> Self {
        Self { servers, contact: 1, members: BTreeMap::new(), connections: BTreeMap::new() }
    }

    /// Waits until each running broker lists exactly the running ones, and connects to them.
    pub(crate) fn await_brokers(&mut self) {
        let running = self.servers.running();
        self.connections.clear();
        for &id in &running {
            wait_until("the brokers to know each other", || {
                self.servers.assert_running();
                let Ok(mut connection) = RawKafka::connect(self.servers.addr(id)) else {
                    return false;
                };
                let Ok(known) = connection.call(12, &MetadataRequest::default()) else {
                    return false;
                };
                self.connections.insert(id, connection);
                known.brokers.len() == running.len() && running.contains(&known.controller_id)
            });
            self.contact = id;
        }
    }

    pub(crate) fn ask_broker<R: Request>(
        &mut self,
        id: i32,
        version: i16,
        request: &R,
    ) -> R::Response {
        self.connections.get_mut(&id).unwrap().call(version, request).unwrap()
    }

    pub(crate) fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.ask_broker(self.contact, version, request)
    }

    pub(crate) fn all_topics(&mut self) -> MetadataResponse {
        self.ask(12, &MetadataRequest { topics: None, ..Default::default() })
    }

    pub(crate) fn topic(&mut self, name: &str) -> MetadataResponseTopic {
        let mut topic = self.ask(12, &metadata(name, false)).topics.remove(0);
        topic.partitions.sort_by_key(|partition| partition.partition_index);
        topic
    }

    pub(crate) fn leader(&mut self, topic: &str, partition: i32) -> Option<i32> {
        let leader = self.topic(topic).partitions.get(partition as usize)?.leader_id;
        self.connections.contains_key(&leader).then_some(leader)
    }

    pub(crate) fn ask_controller<R: Request<Response: Debug>>(
        &mut self,
        version: i16,
        request: &R,
    ) -> R::Response {
        retry(&["NOT_CONTROLLER"], || {
            let controller = self.ask(12, &MetadataRequest::default()).controller_id;
            self.ask_broker(controller, version, request)
        })
    }

    /// Asks a partition's leader, or the contact if there is none.
    pub(crate) fn ask_leader<R: Request<Response: Debug>>(
        &mut self,
        (topic, partition): (&str, i32),
        version: i16,
        request: &R,
    ) -> R::Response {
        if self.leader(topic, partition).is_none() {
            return self.ask(version, request);
        }
        retry(
            &["NOT_LEADER_OR_FOLLOWER", "UNKNOWN_TOPIC_OR_PARTITION", "OFFSET_NOT_AVAILABLE"],
            || {
                let leader = self.leader(topic, partition).unwrap_or(self.contact);
                self.ask_broker(leader, version, request)
            },
        )
    }

    pub(crate) fn coordinator(&mut self, key_type: i8, key: &str) -> i32 {
        let request = FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() };
        let mut found = -1;
        wait_until("a coordinator", || {
            found = self.ask(3, &request).node_id;
            self.connections.contains_key(&found)
        });
        found
    }

    pub(crate) fn ask_coordinator<R: Request<Response: Debug>>(
        &mut self,
        (key_type, key): (i8, &str),
        version: i16,
        request: &R,
    ) -> R::Response {
        retry(
            &["NOT_COORDINATOR", "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE"],
            || {
                let coordinator = self.coordinator(key_type, key);
                self.ask_broker(coordinator, version, request)
            },
        )
    }
}

/// Asks again while any part of the answer has one of these errors.
fn retry<T: Debug>(errors: &[&str], mut ask: impl FnMut() -> T) -> T {
    let start = Instant::now();
    loop {
        let answer = ask();
        let text = format!("{answer:?}");
        if !errors.iter().any(|error| text.contains(error)) || start.elapsed() > SETTLE_TIMEOUT {
            return answer;
        }
        pause_before_retry(POLL_INTERVAL);
    }
}
