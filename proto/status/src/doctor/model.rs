//! Fills the model of the cluster with the doctor's facts.

use super::facts::{Facts, Member, host_of};
use crate::cluster::{Broker, BrokerState, Cluster, LogDir, Partition, Server, State, Topic};

impl Facts {
    /// Returns `None` if no broker has answered. The doctor has its own facts about free space and damage.
    pub fn cluster(&self) -> Option<Cluster> {
        let kafka = self.kafka()?;
        let mut cluster = Cluster::default();
        for (id, address) in &kafka.brokers {
            let port = address.rsplit(':').next().and_then(|port| port.parse().ok());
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
