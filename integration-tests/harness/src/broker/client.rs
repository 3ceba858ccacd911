//! A client of a cluster. It finds partition leaders and group coordinators, as Kafka's clients do, and gives up on a broker
//! that does not answer in time.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::{ErrorCode, Request};

use super::{RawKafka, metadata};

/// For a connection, and for most answers.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy)]
struct Leader {
    id: i32,
    epoch: i32,
}

/// Knows all brokers from the beginning, by their ids.
#[derive(Debug)]
pub struct Client {
    brokers: BTreeMap<i32, SocketAddr>,
    open: HashMap<i32, RawKafka>,
    /// the broker that gets the next request that any broker can answer
    turn: usize,
    leaders: HashMap<(String, i32), Leader>,
}

impl Client {
    pub fn new(brokers: &BTreeMap<i32, SocketAddr>) -> Self {
        Self { brokers: brokers.clone(), open: HashMap::new(), turn: 0, leaders: HashMap::new() }
    }

    /// Asks that broker. After a failure the next request has a connection of its own.
    pub fn call<R: Request>(
        &mut self,
        broker: i32,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> io::Result<R::Response> {
        let addr = self.brokers.get(&broker);
        let addr = *addr.ok_or_else(|| io::Error::other(format!("there is no broker {broker}")))?;
        let mut connection = match self.open.remove(&broker) {
            Some(connection) => connection,
            None => RawKafka::connect_within(addr, TIMEOUT)?,
        };
        connection.stream.set_read_timeout(Some(timeout))?;
        let answer = connection.call(version, request)?;
        self.open.insert(broker, connection);
        Ok(answer)
    }

    /// Asks one after the other until one answers. The next question begins with the next one.
    pub fn ask<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        let ids: Vec<i32> = self.brokers.keys().copied().collect();
        let mut answer = Err(io::Error::other("there are no brokers"));
        for _ in &ids {
            let next = ids[self.turn % ids.len()];
            self.turn += 1;
            answer = self.call(next, version, request, TIMEOUT);
            if answer.is_ok() {
                break;
            }
        }
        answer
    }

    /// Leader of a partition, by the latest of all answers: a broker that was away may name a former leader (KIP-320).
    pub fn leader(&mut self, topic: &str, partition: i32) -> io::Result<i32> {
        let known = self.ask(7, &metadata(topic, false))?;
        let mut partitions = known.topics.iter().flat_map(|topic| &topic.partitions);
        let now = partitions.find(|one| one.partition_index == partition);
        let now = now.filter(|one| one.leader_id >= 0);
        let now = now.ok_or_else(|| io::Error::other("the partition has no leader"))?;
        let now = Leader { id: now.leader_id, epoch: now.leader_epoch };
        let latest = self.leaders.entry((topic.to_owned(), partition));
        let latest = latest.or_insert(now);
        if now.epoch > latest.epoch {
            *latest = now;
        }
        Ok(latest.id)
    }

    pub fn coordinator(&mut self, group: &str) -> io::Result<i32> {
        let request = FindCoordinatorRequest { key: group.into(), ..Default::default() };
        let found = self.ask(2, &request)?;
        match found.error_code {
            ErrorCode::NONE => Ok(found.node_id),
            code => Err(io::Error::other(format!("no coordinator: {code}"))),
        }
    }
}
