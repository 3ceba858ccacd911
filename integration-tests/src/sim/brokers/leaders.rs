//! Facts about leaders: since when each is replaced, and which of them Apache's controller would have kept.

use std::collections::{BTreeMap, BTreeSet};

use broker::names::TopicPartition;
use broker::zk::json::LeaderAndIsr;

use super::facts::{Entry, Seen};

/// A record that its leader alone has acknowledged (acks=1).
#[derive(Debug, Clone, Copy)]
pub struct Unreplicated {
    pub broker: usize,
    pub offset: i64,
    pub value: u64,
}

#[derive(Debug, Default)]
pub struct Leaders {
    /// since when ZooKeeper names another leader than this broker
    pub replaced_at: BTreeMap<(TopicPartition, usize), u64>,
    /// Leaders that have kept their process and their registration, and that nobody has asked to hand over.
    entitled: BTreeSet<(TopicPartition, usize)>,
    /// what those have acknowledged and is not committed yet
    pub unreplicated: BTreeMap<TopicPartition, Vec<Unreplicated>>,
}

impl Leaders {
    pub fn is_entitled(&self, partition: &TopicPartition, broker: usize) -> bool {
        self.entitled.contains(&(partition.clone(), broker))
    }

    /// Apache's brokers too may lose what this broker alone has of one partition, or of all.
    fn release(&mut self, broker: usize, only: Option<&TopicPartition>) {
        let is_meant = |partition: &TopicPartition| only.is_none_or(|only| only == partition);
        self.entitled
            .retain(|(partition, leader)| *leader != broker || !is_meant(partition));
        for (partition, records) in &mut self.unreplicated {
            records.retain(|record| record.broker != broker || !is_meant(partition));
        }
    }

    /// `states` and `committed` do not have `seen` yet.
    pub(super) fn learn(
        &mut self,
        seen: &Seen<'_>,
        states: &BTreeMap<TopicPartition, LeaderAndIsr>,
        committed: &BTreeMap<TopicPartition, Vec<Entry>>,
    ) {
        match *seen {
            Seen::Leads {
                broker,
                partition,
                epoch,
                is_settled: true,
                ..
            } if states.get(partition).map(|now| now.leader_epoch) == Some(epoch) => {
                self.entitled.insert((partition.clone(), broker));
            }
            Seen::Registered { broker } => self.release(broker as usize - 1, None),
            Seen::Resigns { broker, partition } => self.release(broker, partition),
            Seen::Written {
                partition,
                state,
                brokers,
                now,
                ..
            } => {
                let before = states.get(partition).map_or(-1, |before| before.leader);
                // A leader that stays in the ISR has not been taken for dead: a preferred replica takes over.
                if state.leader >= 0 && state.leader != before && state.isr.contains(&before) {
                    self.release(before as usize - 1, Some(partition));
                }
                for broker in (0..brokers).filter(|_| state.leader >= 0) {
                    let key = (partition.clone(), broker);
                    if broker as i32 + 1 == state.leader {
                        self.replaced_at.remove(&key);
                    } else {
                        self.replaced_at.entry(key).or_insert(now);
                    }
                }
            }
            Seen::Appended {
                broker,
                partition,
                offset,
                value,
            } => {
                let is_open = offset >= committed.get(partition).map_or(0, Vec::len) as i64;
                if is_open && self.is_entitled(partition, broker) {
                    let records = self.unreplicated.entry(partition.clone()).or_default();
                    records.push(Unreplicated {
                        broker,
                        offset,
                        value,
                    });
                }
            }
            Seen::Commits {
                partition, records, ..
            } => {
                if let (Some(open), Some((last, _))) =
                    (self.unreplicated.get_mut(partition), records.last())
                {
                    open.retain(|record| record.offset > *last);
                }
            }
            _ => {}
        }
    }
}
