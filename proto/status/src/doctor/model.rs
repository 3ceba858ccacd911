//! Fills the model of the cluster with the doctor's facts.

use proto::host_port::HostPort;

use super::facts::{Facts, Kind, Member, grant_session_ms, host_of};
use crate::cluster::wait::compute_failover_ms;
use crate::cluster::{Broker, BrokerState, Cluster, LogDir, Partition, Server, State, Topic};

/// The default of `zookeeper.session.timeout.ms`.
const DEFAULT_SESSION_MS: i64 = 18_000;

impl Facts {
    /// Returns `None` if no broker has answered. The doctor has its own facts about free space and damage.
    pub fn cluster(&self) -> Option<Cluster> {
        let kafka = self.kafka()?;
        let mut cluster = Cluster::default();
        for (id, address) in &kafka.brokers {
            let port = HostPort::parse(address).port.and_then(|port| port.parse().ok());
            let dirs = kafka.log_dirs.iter().filter(|dir| dir.broker == *id);
            let dirs = dirs.map(|dir| LogDir {
                path: dir.path.clone(),
                has_failed: dir.has_failed,
                shortage: dir.shortage,
                ..LogDir::default()
            });
            let broker = Broker {
                state: if kafka.has_failed_probe(*id) {
                    BrokerState::Silent
                } else {
                    BrokerState::Up
                },
                address: port.map(|port| (host_of(address).to_owned(), port)),
                log_dirs: dirs.collect(),
                refusal: kafka.silent.get(id).cloned().flatten(),
                failover_ms: self.find_failover_ms(*id),
                ..Broker::default()
            };
            cluster.brokers.insert(*id, broker);
        }

        for topic in &kafka.topics {
            let changed_ms = |index| {
                self.tree()?
                    .state_times
                    .get(&format!("{}/partitions/{index}/state", topic.name))
                    .copied()
            };
            let partitions = topic.partitions.iter().map(|one| Partition {
                index: one.index,
                leader: one.leader,
                replicas: one.replicas.clone(),
                in_sync: one.in_sync.clone(),
                changed_ms: changed_ms(one.index),
                sizes: Vec::new(),
            });
            let mut partitions = Vec::from_iter(partitions);
            partitions.sort_by_key(|one| one.index);
            let min_in_sync = topic.settings.as_ref().map(|settings| settings.min_in_sync);
            cluster.topics.insert(topic.name.clone(), Topic { min_in_sync, partitions });
        }
        cluster.add_missing_brokers();
        Some(cluster)
    }

    /// Reads the time from the file of this broker, or else from that of another one.
    fn find_failover_ms(&self, id: i32) -> Option<u64> {
        let files = self.broker_files().map(|(_, file)| file);
        let file = files.min_by_key(|file| file.broker_id() != Some(id.into()))?;

        let of_node = if file.is_node() { file.number("broker.session.timeout.ms") } else { None };
        let wanted = file.number("zookeeper.session.timeout.ms").or(of_node);
        let wanted = wanted.unwrap_or(DEFAULT_SESSION_MS);
        let granted = match self.files(Kind::ZooKeeper).next() {
            Some((_, zoo)) if !file.is_node() => grant_session_ms(zoo, wanted),
            _ => wanted,
        };

        let lease_ms = file.number("failover.lease.ms").and_then(|ms| u64::try_from(ms).ok());
        Some(compute_failover_ms(granted.try_into().ok()?, lease_ms.unwrap_or(0)))
    }

    /// Returns the servers in the order of [`Self::members`].
    pub fn servers(&self) -> Vec<Server> {
        self.members().iter().map(|member| self.to_server(member)).collect()
    }

    fn to_server(&self, member: &Member) -> Server {
        let views = || self.views_of(member);
        let state = match views().find_map(|one| one.mode.as_deref()) {
            Some(mode) => State::from_mode(mode),
            None if views().any(|one| one.is_waiting) => State::NotServing,
            // A server that takes connections may only refuse the doctor.
            None if views().any(Member::is_open) => State::Unknown,
            None if views().any(|one| one.is_electing) => State::Running,
            None => State::Down,
        };

        let host = host_of(self.address_of(member)).to_owned();
        Server { id: member.id, host, is_of_node: member.is_of_node, state, ..Server::default() }
    }
}
