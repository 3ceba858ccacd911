//! State of the cluster, as the controller knows it. Pure data. Mirrors
//! kafka.controller.ControllerContext.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_common::ids::{BrokerEpoch, BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::eligible::OtherControllers;
use broker_common::zk::json::{BrokerInfo, LeaseMark};
use broker_storage::mutants::{self, Mutant};
use proto::kafka::Uuid;

use super::{Assignment, LeaderAndIsr};

/// A registered broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveBroker {
    pub id: BrokerId,
    /// czxid of its registration
    pub epoch: BrokerEpoch,
    /// the ZooKeeper session that owns its registration
    pub session: i64,
    pub info: BrokerInfo,
}

impl LiveBroker {
    /// Whether this registration shows that the `former` one was marked as replaced. A broker with a lease registers twice in
    /// one session only after that mark, and each process has sessions of its own.
    pub(super) fn follows_replacement_of(&self, former: &Self) -> bool {
        self.epoch != former.epoch && self.session == former.session && former.info.lease.is_some()
    }
}

/// Leadership as the state znode has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) state: LeaderAndIsr,
    pub(super) version: PartitionEpoch,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) assignment: Assignment,
    /// what the topic's znode has until brokers know that the assignment has become shorter
    pub(super) former: Option<Assignment>,
    /// The new assignment in a pending write of the topic's znode. Only partitions with one adopt that write's result.
    pub(super) next: Option<Assignment>,
    /// the brokers need a new leader epoch: it brings them the assignment, or ends a pending change of the ISR
    pub(super) unsent: bool,
    /// The next leader epoch answers a refused change of the ISR. A stopping follower that learnt of it would fetch, and
    /// the leader would propose it again.
    pub(super) skips_stopping: bool,
    /// brokers that have no replica any more, and stop theirs when the next epoch is written
    pub(super) leaving: Vec<BrokerId>,
    /// `None`: new, no broker has led it yet
    pub(super) leadership: Option<Leadership>,
    /// brokers on which its log is in a directory that has failed, until they come back
    pub(super) offline: BTreeSet<BrokerId>,
    /// a write of its state is on its way; the next decision waits for the outcome
    pub(super) writing: bool,
    pub(super) copy_check: CopyCheck,
}

/// The question whether a reassignment keeps an intact replica. A replica can be in sync although it has damage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum CopyCheck {
    #[default]
    Due,
    Asked,
    Passed,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    pub(super) id: Option<Uuid>,
    /// of its znode
    pub(super) version: i32,
    /// A partition is large, and the map has room for at least eleven.
    pub(super) partitions: BTreeMap<i32, Box<Partition>>,
}

#[derive(Debug, Default)]
pub(super) struct ClusterState {
    pub(super) brokers: BTreeMap<BrokerId, LiveBroker>,
    /// brokers that asked to be relieved, and may still be reached
    pub(super) shutting_down: BTreeSet<BrokerId>,
    /// brokers whose lease has ended, though ZooKeeper still has their session; they are not in `brokers`
    pub(super) replaced: BTreeSet<BrokerId>,
    /// all brokers that ZooKeeper has, also those that are replaced or about to join
    pub(super) registered: BTreeSet<BrokerId>,
    pub(super) other_controllers: OtherControllers,
    pub(super) topics: BTreeMap<Arc<str>, Topic>,
}

impl ClusterState {
    /// Whether replicas of this broker may lead.
    pub(super) fn is_live(&self, broker: BrokerId) -> bool {
        self.brokers.contains_key(&broker) && !self.shutting_down.contains(&broker)
    }

    /// Whether this broker's replica of a partition may lead (ControllerContext.isReplicaOnline).
    pub(super) fn is_online(&self, broker: BrokerId, partition: &Partition) -> bool {
        self.is_live(broker)
            && !partition.offline.contains(&broker)
            && partition.assignment.replicas.contains(&broker)
    }

    /// Whether the partition has a reachable leader.
    pub(super) fn is_led(&self, partition: &Partition) -> bool {
        let leader = partition.leadership.as_ref().map(|now| now.state.leader);
        leader.is_some_and(|id| self.brokers.contains_key(&id) && !partition.offline.contains(&id))
    }

    /// Whether a member of this ISR is registered but takes no part at the moment. It has all records, and may be back soon.
    pub(super) fn awaits_isr_member(&self, isr: &[BrokerId]) -> bool {
        let is_awaited =
            |id: &BrokerId| self.registered.contains(id) && !self.brokers.contains_key(id);
        isr.iter().any(is_awaited) && !mutants::is_active(Mutant::ElectUncleanEarly)
    }

    /// Notes which brokers ZooKeeper has, and returns those that are not replaced.
    pub(super) fn set_registrations(&mut self, mut all: Vec<LiveBroker>) -> Vec<LiveBroker> {
        let is_replaced = |broker: &LiveBroker| broker.info.mark() == LeaseMark::Replaced;
        self.registered = all.iter().map(|broker| broker.id).collect();
        let replaced = all.iter().filter(|broker| is_replaced(broker));
        self.replaced = replaced.map(|broker| broker.id).collect();
        all.retain(|broker| !is_replaced(broker));
        all
    }

    /// Forgets the failed log directories of a broker that has left. They may work again when it returns.
    pub(super) fn forget_offline(&mut self, broker: BrokerId) {
        for topic in self.topics.values_mut() {
            for partition in topic.partitions.values_mut() {
                partition.offline.remove(&broker);
            }
        }
    }

    pub(super) fn partition(&self, tp: &TopicPartition) -> Option<&Partition> {
        self.topics.get(&tp.topic)?.partitions.get(&tp.partition).map(Box::as_ref)
    }

    pub(super) fn partition_mut(&mut self, tp: &TopicPartition) -> Option<&mut Partition> {
        self.topics.get_mut(&tp.topic)?.partitions.get_mut(&tp.partition).map(Box::as_mut)
    }

    /// Every partition with its name.
    pub(super) fn all_partitions(&self) -> impl Iterator<Item = (TopicPartition, &Partition)> {
        self.topics.iter().flat_map(|(topic, state)| {
            state.partitions.iter().map(|(index, partition)| {
                (TopicPartition { topic: topic.clone(), partition: *index }, partition.as_ref())
            })
        })
    }

    /// The partitions that have a replica on this broker.
    pub(super) fn partitions_on_broker(&self, broker: BrokerId) -> Vec<TopicPartition> {
        let here = |partition: &Partition| partition.assignment.replicas.contains(&broker);
        self.all_partitions().filter(|(_, partition)| here(partition)).map(|(tp, _)| tp).collect()
    }
}
