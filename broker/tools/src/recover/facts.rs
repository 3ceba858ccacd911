//! The partitions and copies of a cluster, as its brokers have reported them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::recover_orders::{
    BrokerReport, CopyKind, ElectionFacts, Extent, KeptCopy, PartitionName, ReplicaLog,
};
use proto::kafka::messages::metadata::MetadataResponse;

use super::deleted::{Deletion, group_reports};

/// The state of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplicaState {
    /// The broker does not run.
    Absent,
    /// The broker runs and does not report: it is one of Apache's, an earlier version, or unreachable.
    Silent,
    Reported(ReplicaLog),
}

impl ReplicaState {
    pub(super) fn extent(self) -> Option<Extent> {
        match self {
            Self::Reported(ReplicaLog::Present(extent)) => Some(extent),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) leader: i32,
    pub(super) leader_epoch: i32,
    pub(super) isr: Vec<i32>,
    /// In the order of the assignment.
    pub(super) replicas: Vec<(i32, ReplicaState)>,
    pub(super) topic_id: Option<String>,
    pub(super) election: ElectionFacts,
}

impl Partition {
    /// Whether the partition has no leader, or a replica that its broker refuses.
    pub(super) fn is_waiting(&self) -> bool {
        self.leader < 0 || self.has_replica(ReplicaState::Reported(ReplicaLog::Refused))
    }

    /// Whether each replica's broker runs without the log, or with an empty one in its place.
    pub(super) fn is_lost_everywhere(&self) -> bool {
        self.replicas.iter().all(|(id, state)| match state.extent() {
            Some(extent) => extent.end == 0 && self.election.missing.contains(id),
            None => *state == ReplicaState::Reported(ReplicaLog::Missing),
        })
    }

    pub(super) fn has_replica(&self, state: ReplicaState) -> bool {
        self.replicas.iter().any(|(_, one)| *one == state)
    }

    pub(super) fn state_of(&self, broker: i32) -> Option<ReplicaState> {
        self.replicas.iter().find(|(id, _)| *id == broker).map(|(_, state)| *state)
    }

    /// The part of a broker's log that it has reported to the election.
    pub(super) fn reported_extent(&self, broker: i32) -> Option<Extent> {
        let found = self.election.reported.iter().find(|(id, _)| *id == broker);
        found.map(|(_, extent)| *extent)
    }

    /// The logs of the running brokers.
    pub(super) fn extents(&self) -> impl Iterator<Item = Extent> {
        self.replicas.iter().filter_map(|(_, state)| state.extent())
    }
}

/// A copy on a broker.
#[derive(Debug, Clone)]
pub(super) struct Located {
    pub(super) broker: i32,
    pub(super) copy: KeptCopy,
}

/// The other places that have the records of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Redundancy {
    /// A served log has them, or the copy has no records.
    Served,
    /// Only further copies have these offsets.
    OtherCopies,
    OnlyCopy,
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) partitions: BTreeMap<PartitionName, Partition>,
    pub(super) copies: BTreeMap<PartitionName, Vec<Located>>,
    /// The deleted topics that the brokers keep, by name.
    pub(super) deletions: BTreeMap<String, Vec<Deletion>>,
    /// The brokers that have sent a report, and so take orders.
    pub(super) reporting: BTreeSet<i32>,
    pub(super) controller: i32,
}

impl Facts {
    pub(super) fn new(metadata: &MetadataResponse, reports: BTreeMap<i32, BrokerReport>) -> Self {
        let running: BTreeSet<i32> = metadata.brokers.iter().map(|one| one.node_id).collect();
        let unreported = |id: &i32| {
            let state =
                if running.contains(id) { ReplicaState::Silent } else { ReplicaState::Absent };
            (*id, state)
        };

        let mut facts = Self { controller: metadata.controller_id, ..Self::default() };
        for topic in &metadata.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            for one in &topic.partitions {
                let partition = Partition {
                    leader: one.leader_id,
                    leader_epoch: one.leader_epoch,
                    isr: one.isr_nodes.clone(),
                    replicas: one.replica_nodes.iter().map(unreported).collect(),
                    ..Partition::default()
                };
                let name = PartitionName { topic: name.to_owned(), index: one.partition_index };
                facts.partitions.insert(name, partition);
            }
        }

        let mut deleted = Vec::new();
        for (broker, mut report) in reports {
            deleted.extend(report.deleted.drain(..).map(|kept| (broker, kept)));
            facts.add_report(broker, report);
        }
        facts.deletions = group_reports(deleted);
        facts
    }

    fn add_report(&mut self, broker: i32, report: BrokerReport) {
        self.reporting.insert(broker);
        for replica in report.replicas {
            let Some(partition) = self.partitions.get_mut(&replica.name) else { continue };
            if let Some((_, state)) = partition.replicas.iter_mut().find(|(id, _)| *id == broker) {
                *state = ReplicaState::Reported(replica.log);
            }
            partition.topic_id = replica.topic_id;
            if let Some(election) = replica.election {
                partition.election = election;
            }
        }

        for copy in report.copies {
            self.copies.entry(copy.name.clone()).or_default().push(Located { broker, copy });
        }
    }

    pub(super) fn deletions_of(&self, topic: &str) -> &[Deletion] {
        self.deletions.get(topic).map_or(&[], Vec::as_slice)
    }

    pub(super) fn copies_of(&self, name: &PartitionName) -> &[Located] {
        self.copies.get(name).map_or(&[], Vec::as_slice)
    }

    /// Judges by offsets, epochs and topic ids whether a running broker has the records of a copy elsewhere.
    pub(super) fn redundancy_of(&self, Located { broker, copy }: &Located) -> Redundancy {
        if copy.bytes == 0 {
            return Redundancy::Served;
        }
        let Some(own) = copy.extent.filter(|own| own.start < own.end) else {
            return Redundancy::Unknown;
        };
        let covers = |other: &Extent| other.start <= own.start && own.end <= other.end;

        let partition = self.partitions.get(&copy.name);
        if let Some(partition) = partition.filter(|one| one.extents().any(|log| covers(&log))) {
            let is_same_topic = copy.topic_id == partition.topic_id;
            let has_same_epoch =
                partition.extents().any(|log| covers(&log) && log.epoch == own.epoch);
            match (copy.kind, copy.is_from_repair) {
                // After a truncation, the log has other records at these offsets.
                (CopyKind::Cut, Some(false)) => {}
                // The operator may have given some of them up.
                (CopyKind::Cut, _) => return Redundancy::Unknown,
                _ if is_same_topic && has_same_epoch => return Redundancy::Served,
                _ if is_same_topic => return Redundancy::Unknown,
                _ => {}
            }
        }

        let has_twin = self.copies_of(&copy.name).iter().any(|other| {
            other.broker != *broker
                && other.copy.topic_id == copy.topic_id
                && other
                    .copy
                    .extent
                    .is_some_and(|extent| covers(&extent) && extent.epoch == own.epoch)
        });
        if has_twin { Redundancy::OtherCopies } else { Redundancy::OnlyCopy }
    }

    pub(super) fn partitions_of(&self, topic: &str) -> Vec<(&PartitionName, &Partition)> {
        let name = |index| PartitionName { topic: topic.to_owned(), index };
        self.partitions.range(name(0)..=name(i32::MAX)).collect()
    }
}
