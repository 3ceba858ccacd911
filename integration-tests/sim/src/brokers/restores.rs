//! Replaces ZooKeeper's data by an older copy or by nothing, together with the facts that mirror that data.

use std::collections::BTreeMap;

use broker_common::ids::ControllerEpoch;
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;
use zk_service::image::Image;

use super::leaders::Leaders;
use super::net::ZOOKEEPER;
use super::world::World;

#[derive(Default)]
pub(super) struct ZooKeeperCopy {
    /// `None`: an empty folder
    image: Option<Image>,
    states: BTreeMap<TopicPartition, LeaderAndIsr>,
    written: BTreeMap<TopicPartition, u64>,
    controller: (ControllerEpoch, i64),
    /// the session with the registration and the run number of each broker
    brokers: Vec<(Option<i64>, u64)>,
}

impl World {
    pub(super) fn copy_zookeeper(&self) -> ZooKeeperCopy {
        let brokers = self.nodes.iter().map(|one| (one.registered_by, one.accidents.zookeeper_run));
        ZooKeeperCopy {
            image: Some(self.zookeeper.image()),
            states: self.facts.states.clone(),
            written: self.facts.written.clone(),
            controller: (self.facts.controller_epoch, self.facts.controller_session),
            brokers: brokers.collect(),
        }
    }

    /// Restarts ZooKeeper on a copy, or on an empty folder. `continues`: its zxids do not fall.
    pub(super) fn replace_zookeeper(&mut self, copy: Option<ZooKeeperCopy>, continues: bool) {
        let copy = copy.unwrap_or_default();
        self.reset_where(|conn| conn.server == ZOOKEEPER);
        self.zookeeper.restart(copy.image.as_ref(), continues, self.now);
        for index in 0..self.nodes.len() {
            let (registered_by, run) = copy.brokers.get(index).copied().unwrap_or_default();
            if self.run_on_disk(index) <= run {
                self.facts.accidents.unaware.insert(index);
            }
            let node = &mut self.nodes[index];
            (node.registered_by, node.accidents.zookeeper_run) = (registered_by, run);
            self.facts.accidents.outdated.extend(node.process.is_some().then_some(index));
        }
        let facts = &mut self.facts;
        for (partition, now) in &facts.states {
            if copy.image.is_some() && copy.states.get(partition) != Some(now) {
                facts.accidents.rewound.insert(partition.clone(), now.leader_epoch);
            }
        }
        facts.is_durable = false;
        facts.accidents.is_zookeeper_replaced = true;
        facts.accidents.elections.clear();
        for (partition, state) in &copy.states {
            facts.accidents.on_state(partition, Some(state), state, self.now);
        }
        (facts.states, facts.written) = (copy.states, copy.written);
        (facts.controller_epoch, facts.controller_session) = copy.controller;
        facts.handed_over.clear();
        facts.leaders = Leaders::default();
        self.restart_operator();
        self.zookeeper_due = u64::MAX;
        let done = self.zookeeper.tick(self.now);
        self.zookeeper_did(done);
    }
}
