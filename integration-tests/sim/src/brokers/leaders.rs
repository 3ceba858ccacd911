//! Facts about leaders: which were replaced, and which Apache's controller would have kept.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;

use super::facts::{Entry, Seen};

/// A record that its leader alone has acknowledged (acks=1).
#[derive(Debug, Clone, Copy)]
pub struct Unreplicated {
    pub broker: usize,
    pub offset: i64,
    pub value: u64,
    /// The leader has been the whole ISR ever since, so Apache's brokers keep it through a stop.
    is_lone: bool,
}

/// The first broker that has led a partition after another was deposed.
#[derive(Debug, Clone, Copy)]
pub struct Successor {
    pub broker: usize,
    /// the start of its process
    pub started_at: u64,
    pub leads_since: u64,
}

/// A leader that was taken for dead.
#[derive(Debug)]
struct Deposed {
    /// the first leader epoch without it
    epoch: LeaderEpoch,
    successor: Option<Successor>,
}

#[derive(Debug, Default)]
pub struct Leaders {
    /// The run is too short for an eligible replica to lead.
    pub(super) keeps_lone_records: bool,
    deposed: BTreeMap<(TopicPartition, usize), Deposed>,
    /// The last members of an ISR that an election has passed over, until they are in sync again.
    bypassed: BTreeSet<(TopicPartition, usize)>,
    /// Leaders that have kept their process and their session, and have no request to hand over.
    entitled: BTreeSet<(TopicPartition, usize)>,
    /// Brokers that have let a lease of `failover.lease.ms` end. That key gives up their last records.
    lapsed: BTreeSet<usize>,
    /// brokers that have asked for a controlled shutdown
    stopping: BTreeSet<usize>,
    /// what entitled leaders have acknowledged and is not committed yet
    pub unreplicated: BTreeMap<TopicPartition, Vec<Unreplicated>>,
}

impl Leaders {
    pub fn is_entitled(&self, partition: &TopicPartition, broker: usize) -> bool {
        self.entitled.contains(&(partition.clone(), broker))
    }

    /// Whether no record that this leader acknowledges may be lost.
    pub fn keeps_records(&self, partition: &TopicPartition, broker: usize) -> bool {
        self.is_entitled(partition, broker) && !self.lapsed.contains(&broker)
    }

    pub fn successor(&self, partition: &TopicPartition, broker: usize) -> Option<Successor> {
        self.deposed.get(&(partition.clone(), broker))?.successor
    }

    /// Whether a replica outside the ISR has succeeded this broker, which may not know that.
    pub fn is_bypassed(&self, partition: &TopicPartition, broker: usize) -> bool {
        self.bypassed.contains(&(partition.clone(), broker))
    }

    /// A lease asks no replica outside the ISR for a vouch, so it does not cover the election of one.
    fn learn_of_isr(&mut self, partition: &TopicPartition, before: &[i32], isr: &[i32]) {
        let replica = |id: &i32| (partition.clone(), *id as usize - 1);
        if !isr.is_empty() && isr.iter().all(|id| !before.contains(id)) {
            self.deposed.retain(|(of, _), _| of != partition);
            self.bypassed.extend(before.iter().map(replica));
        }
        for id in isr {
            self.bypassed.remove(&replica(id));
        }
    }

    /// Apache's brokers too may lose what this broker alone has of one partition, or of all.
    fn release(&mut self, broker: usize, only: Option<&TopicPartition>) {
        let is_meant = |partition: &TopicPartition| only.is_none_or(|only| only == partition);
        self.entitled.retain(|(partition, leader)| *leader != broker || !is_meant(partition));
        for (partition, records) in &mut self.unreplicated {
            records
                .retain(|record| record.is_lone || record.broker != broker || !is_meant(partition));
        }
    }

    fn learn_of_state(&mut self, partition: &TopicPartition, before: i32, state: &LeaderAndIsr) {
        if state.isr.len() > 1 {
            self.unreplicated
                .entry(partition.clone())
                .or_default()
                .retain(|record| !record.is_lone);
        }
        // An unclean election takes a replica that no lease has asked for a vouch.
        if state.recovery == 1 {
            self.deposed.retain(|(of, _), _| of != partition);
        }
        let Some(former) = usize::try_from(before - 1).ok() else {
            return;
        };
        if state.leader == before {
            return;
        }
        // a leader that stays in the ISR gives way to the preferred replica
        if state.leader >= 0 && state.isr.contains(&before) {
            self.release(former, Some(partition));
        } else if !self.stopping.contains(&former) {
            let deposed = self.deposed.entry((partition.clone(), former));
            deposed.or_insert(Deposed { epoch: state.leader_epoch, successor: None });
        }
    }

    fn learn_of_leader(
        &mut self,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
        leader: Successor,
    ) {
        self.deposed.retain(|(of, former), deposed| {
            if of != partition || epoch < deposed.epoch {
                return true;
            }
            deposed.successor.get_or_insert(leader);
            *former != leader.broker
        });
    }

    /// `states` and `committed` do not have `seen` yet.
    pub(super) fn learn(
        &mut self,
        seen: &Seen<'_>,
        states: &BTreeMap<TopicPartition, LeaderAndIsr>,
        committed: &BTreeMap<TopicPartition, Vec<Entry>>,
    ) {
        match *seen {
            Seen::Leads { broker, partition, epoch, is_registered, started_at, now, .. } => {
                let leader = Successor { broker, started_at, leads_since: now };
                self.learn_of_leader(partition, epoch, leader);
                let is_latest = states.get(partition).map(|one| one.leader_epoch) == Some(epoch);
                if is_latest && is_registered && !self.stopping.contains(&broker) {
                    self.entitled.insert((partition.clone(), broker));
                }
            }
            Seen::Stops { broker } => {
                self.stopping.insert(broker);
                self.release(broker, None);
            }
            Seen::LosesSession { broker } => self.release(broker, None),
            Seen::GainsSession { broker } => {
                self.stopping.remove(&broker);
                self.lapsed.remove(&broker);
                self.release(broker, None);
            }
            Seen::LeaseLapses { broker } => {
                self.lapsed.insert(broker);
                for records in self.unreplicated.values_mut() {
                    records.retain(|record| record.broker != broker);
                }
            }
            Seen::Written { partition, state, .. } => {
                let before = states.get(partition).map_or(-1, |before| before.leader);
                self.learn_of_state(partition, before, state);
                if let Some(before) = states.get(partition) {
                    self.learn_of_isr(partition, &before.isr, &state.isr);
                }
            }
            Seen::Appended { broker, partition, offset, value } => {
                let is_open = offset >= committed.get(partition).map_or(0, Vec::len) as i64;
                if is_open && self.keeps_records(partition, broker) {
                    let records = self.unreplicated.entry(partition.clone()).or_default();
                    let is_whole_isr =
                        states.get(partition).is_some_and(|one| one.isr == [broker as i32 + 1]);
                    let is_lone = is_whole_isr && self.keeps_lone_records;
                    records.push(Unreplicated { broker, offset, value, is_lone });
                }
            }
            Seen::Commits { partition, records, .. } => {
                let open = self.unreplicated.get_mut(partition);
                if let (Some(open), Some((last, _))) = (open, records.last()) {
                    open.retain(|record| record.offset > *last);
                }
            }
            _ => {}
        }
    }
}
