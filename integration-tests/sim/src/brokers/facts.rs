//! Observations of a run: the invariants judge each new thing by all before it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker_common::ids::{BrokerEpoch, ControllerEpoch, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;

use super::accident_facts::{AccidentEvent, AccidentFacts};
use super::group_facts::{GroupEvent, GroupFacts};
use super::leaders::Leaders;

/// A record: the leader epoch that it was written in, and a number for its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    pub epoch: i32,
    pub value: u64,
}

impl Entry {
    /// FNV-1a over key and value.
    pub fn hash(key: Option<&[u8]>, value: Option<&[u8]>) -> u64 {
        let parts = [key.unwrap_or_default(), &[0xff], value.unwrap_or_default()];
        parts.iter().flat_map(|part| part.iter()).fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
        })
    }
}

/// Something that has just happened.
#[derive(Debug, Clone)]
pub enum Seen<'a> {
    /// a leader's high watermark has passed these
    Commits {
        broker: usize,
        partition: &'a TopicPartition,
        records: &'a [(i64, Entry)],
    },
    /// a broker begins to lead, with a log that ends there
    Leads {
        broker: usize,
        partition: &'a TopicPartition,
        epoch: LeaderEpoch,
        end: i64,
        /// the last records below what is committed
        records: &'a [(i64, Entry)],
        /// its session has its registration
        is_registered: bool,
        /// the start of its process
        started_at: u64,
        now: u64,
    },
    /// a replica that is in sync has this where the last committed record is
    InSync {
        broker: usize,
        partition: &'a TopicPartition,
        offset: i64,
        committed: Entry,
        there: Option<Entry>,
    },
    /// a replica that is in sync has its log on the disk up to there
    OnDisk {
        broker: usize,
        partition: &'a TopicPartition,
        synced_end: i64,
    },
    /// a replica has these in its log
    Has {
        broker: usize,
        partition: &'a TopicPartition,
        records: &'a [(i64, Entry)],
    },
    /// a producer's record was acknowledged by the whole ISR
    Acknowledged {
        partition: &'a TopicPartition,
        offset: i64,
        value: u64,
    },
    /// a leader acknowledges a record with acks=1
    Appended {
        broker: usize,
        partition: &'a TopicPartition,
        offset: i64,
        value: u64,
    },
    /// a broker answers a client with success, as the leader or the coordinator of this partition
    Serves {
        broker: usize,
        partition: &'a TopicPartition,
        is_coordinator: bool,
        now: u64,
    },
    /// a broker is to hand over all that it leads
    Stops {
        broker: usize,
    },
    /// a broker's process or its session ends
    LosesSession {
        broker: usize,
    },
    /// a broker has registered in a new session
    GainsSession {
        broker: usize,
    },
    /// a broker is replaced whose lease of `failover.lease.ms` has ended
    LeaseLapses {
        broker: usize,
    },
    /// ZooKeeper has ended the session of a running broker that has the default timeout
    DefaultSessionExpired {
        broker: usize,
        silent_for: u64,
    },
    /// a leader or a coordinator gets a request in a run with slow machines
    AskedOnSlowMachines {
        broker: usize,
        partition: &'a TopicPartition,
        is_refused: bool,
    },
    /// a full disk is the only fault, and a producer has had no acknowledgement for this time
    ProducesBesideFullDisk {
        full: usize,
        partition: &'a TopicPartition,
        stalled_for: u64,
    },
    /// a full disk is the only fault, and all records on it have expired
    RetainsOnFullDisk {
        broker: usize,
        partition: &'a TopicPartition,
        bytes: u64,
    },
    /// a consumer got these
    Read {
        partition: &'a TopicPartition,
        records: &'a [(i64, Entry)],
    },
    /// a consumer gets records from this offset on, has read this one before, and the log has that one there
    ReadsOn {
        partition: &'a TopicPartition,
        offset: i64,
        before: Entry,
        now: Option<Entry>,
    },
    /// a consumer was notified that its log has diverged
    Diverges {
        partition: &'a TopicPartition,
    },
    /// a producer's record was refused as out of order
    OutOfOrder {
        partition: &'a TopicPartition,
        /// the first record of the batch, if the producer has sent later ones
        followed: Option<u64>,
    },
    /// a broker begins a producer's batch while earlier ones have no answer
    Overlaps {
        broker: usize,
        partition: &'a TopicPartition,
        batches: usize,
        /// a replica that has never announced the search for retries
        older_replica: Option<i32>,
        is_compacted: bool,
    },
    /// the state of a partition was written, by this session
    Written {
        partition: &'a TopicPartition,
        state: &'a LeaderAndIsr,
        session: i64,
        /// the registered broker that has that session
        writer: Option<i32>,
        /// the broker that has that session, also before its registration
        owner: Option<i32>,
    },
    /// a controller was elected
    Elected {
        epoch: ControllerEpoch,
        session: i64,
    },
    /// a broker does what a controller sends, for a registration of this epoch
    Obeys {
        broker: usize,
        life: u64,
        controller_epoch: ControllerEpoch,
        /// the latest controller that it had obeyed when the request began
        obeyed_before: ControllerEpoch,
        for_epoch: BrokerEpoch,
        epoch: BrokerEpoch,
    },
    /// a broker has registered, or its registration is gone
    Registered {
        broker: i32,
    },
    /// the controller has given all that this broker led to others
    HandedOver {
        broker: usize,
    },
    /// a broker with the default lease is replaced before its session ends
    TakenForDead {
        broker: i32,
        lives: bool,
    },
    /// a commit was sent, and then perhaps answered
    Commit {
        offset: i64,
        is_done: bool,
    },
    /// the committed offset that a group has fetched, and the last commit that was answered before it asked
    Offset {
        offset: Option<i64>,
        done_before: i64,
    },
    /// a producer begins a transaction that is to have these records
    Begins {
        number: u64,
        values: &'a [u64],
    },
    /// a producer is notified that its transaction is committed, or aborted
    Decided {
        number: u64,
        commit: bool,
        now: u64,
    },
    /// records of a transaction are committed as any are: whether they count is open
    Writes {
        partition: &'a TopicPartition,
        producer: i64,
        records: &'a [(i64, Entry)],
        now: u64,
    },
    /// a producer's transaction is over here
    Ends {
        partition: &'a TopicPartition,
        producer: i64,
        offset: i64,
        commit: bool,
    },
    /// a consumer that reads committed records alone got these of what lies there
    ReadsCommitted {
        partition: &'a TopicPartition,
        offsets: Range<i64>,
        records: &'a [(i64, Entry)],
    },
    /// a cluster without faults: such a reader gets this far
    Stable {
        partition: &'a TopicPartition,
        last_stable: i64,
        now: u64,
    },
    /// a cluster without faults: what has become of this transaction?
    Rests {
        number: u64,
    },
    /// in the consumer group or the share group
    Group(GroupEvent<'a>),
    Accident(AccidentEvent<'a>),
}

/// State of a record for readers of committed ones. All others are theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordState {
    Open,
    Committed,
    Aborted,
    /// itself the end of a transaction
    Marker,
}

/// A transaction, as its producer numbers it.
#[derive(Debug, Default)]
pub struct Transaction {
    /// the outcome that its producer received, and when
    pub outcome: Option<(bool, u64)>,
    /// what it came to in each partition
    pub ends: BTreeMap<TopicPartition, bool>,
    /// records that its producer knows to be there
    pub acknowledged: Vec<(TopicPartition, i64)>,
}

/// Records of a producer whose transaction is open in a partition.
#[derive(Debug)]
pub struct Open {
    pub offsets: Vec<i64>,
    /// the transactions that they belong to: there is to be one
    pub numbers: BTreeSet<u64>,
    pub since: u64,
}

/// All that counts of the past.
#[derive(Debug, Default)]
pub struct Facts {
    /// by offset, from 0 on; after an accident, the history that the leader continues
    pub committed: BTreeMap<TopicPartition, Vec<Entry>>,
    /// The promise of `log.flush.before.ack` is in force. Another ZooKeeper ends it, and so does an unclean election. So does each
    /// change of a disk, except for the first death of a card while each partition has another replica in sync.
    pub is_durable: bool,
    /// the offset below which some replica has compacted
    pub compacted: BTreeMap<TopicPartition, i64>,
    /// the offset below which the retention of some replica has deleted
    pub expired: BTreeMap<TopicPartition, i64>,
    pub records: BTreeMap<(TopicPartition, i64, i32), u64>,
    pub states: BTreeMap<TopicPartition, LeaderAndIsr>,
    /// when each of them was written, and when brokers have last come or gone
    pub written: BTreeMap<TopicPartition, u64>,
    pub registered: BTreeMap<i32, u64>,
    pub leaders: Leaders,
    pub groups: GroupFacts,
    pub accidents: AccidentFacts,
    pub controller_epoch: ControllerEpoch,
    pub controller_session: i64,
    /// the latest controller that each run of a broker has obeyed
    pub obeyed: BTreeMap<(usize, u64), ControllerEpoch>,
    /// they wait for their end, and lead nothing
    pub handed_over: BTreeSet<i32>,
    /// the last commit that was answered, and the largest that was sent
    pub offset: (i64, i64),
    /// the transaction of each record
    pub numbers: BTreeMap<u64, u64>,
    pub transactions: BTreeMap<u64, Transaction>,
    pub open: BTreeMap<(TopicPartition, i64), Open>,
    /// of records of transactions
    pub record_states: BTreeMap<TopicPartition, BTreeMap<i64, RecordState>>,
    /// records of open transactions that a consumer of committed ones got, or passed over
    pub read_early: BTreeMap<TopicPartition, BTreeMap<i64, bool>>,
}

impl Facts {
    /// Returns the offset from which every replica still has each record.
    pub fn compacted_end(&self, partition: &TopicPartition) -> i64 {
        self.compacted.get(partition).copied().unwrap_or(0)
    }

    /// Returns whether a record was committed, and the retention of some replica has deleted it since.
    pub fn has_expired(&self, partition: &TopicPartition, value: u64) -> bool {
        let end = self.expired.get(partition).map_or(0, |end| *end as usize);
        let committed = self.committed.get(partition).into_iter().flatten();
        committed.take(end).any(|entry| entry.value == value)
    }

    pub fn record_state(&self, partition: &TopicPartition, offset: i64) -> Option<RecordState> {
        self.record_states.get(partition)?.get(&offset).copied()
    }

    /// The first record of a transaction that is open.
    pub fn first_open(&self, partition: &TopicPartition) -> Option<(i64, &Open)> {
        let open = self.open.iter().filter(|((at, _), _)| at == partition);
        let first = open.filter_map(|(_, open)| Some((*open.offsets.first()?, open)));
        first.min_by_key(|(offset, _)| *offset)
    }

    fn learn_of_transactions(&mut self, seen: &Seen<'_>) {
        match seen {
            Seen::Begins { number, values } => {
                let values = values.iter().map(|value| (*value, *number));
                self.numbers.extend(values);
            }
            Seen::Decided { number, commit, now } => {
                let transaction = self.transactions.entry(*number).or_default();
                transaction.outcome = Some((*commit, *now));
            }
            Seen::Acknowledged { partition, offset, value } => {
                if let Some(number) = self.numbers.get(value) {
                    let transaction = self.transactions.entry(*number).or_default();
                    let place = ((*partition).clone(), *offset);
                    transaction.acknowledged.push(place);
                }
            }
            Seen::ReadsCommitted { partition, offsets, records } => {
                let open =
                    |offset: &i64| self.record_state(partition, *offset) == Some(RecordState::Open);
                let is_read = |offset| records.iter().any(|(read, _)| *read == offset);
                let early: Vec<i64> = offsets.clone().filter(open).collect();
                let early = early.into_iter().map(|offset| (offset, is_read(offset)));
                let known = self.read_early.entry((*partition).clone()).or_default();
                known.extend(early);
            }
            Seen::Writes { partition, producer, records, now } => {
                let place = ((*partition).clone(), *producer);
                let open = self.open.entry(place).or_insert_with(|| Open {
                    offsets: Vec::new(),
                    numbers: BTreeSet::new(),
                    since: *now,
                });
                let record_states = self.record_states.entry((*partition).clone()).or_default();
                for (offset, entry) in *records {
                    open.offsets.push(*offset);
                    open.numbers.extend(self.numbers.get(&entry.value));
                    record_states.insert(*offset, RecordState::Open);
                }
            }
            Seen::Ends { partition, producer, offset, commit } => {
                let record_states = self.record_states.entry((*partition).clone()).or_default();
                record_states.insert(*offset, RecordState::Marker);
                let place = ((*partition).clone(), *producer);
                let Some(open) = self.open.remove(&place) else {
                    return;
                };
                let record_state = match commit {
                    true => RecordState::Committed,
                    false => RecordState::Aborted,
                };
                record_states.extend(open.offsets.iter().map(|offset| (*offset, record_state)));
                for number in open.numbers {
                    let transaction = self.transactions.entry(number).or_default();
                    transaction.ends.insert((*partition).clone(), *commit);
                }
            }
            _ => {}
        }
    }

    /// Takes in what the invariants have judged.
    pub fn learn(&mut self, seen: &Seen<'_>) {
        self.leaders.learn(seen, &self.states, &self.committed);
        match seen {
            Seen::Commits { partition, records, .. } => {
                let committed = self.committed.entry((*partition).clone()).or_default();
                for (offset, entry) in *records {
                    if *offset == committed.len() as i64 {
                        committed.push(*entry);
                    }
                }
            }
            Seen::Has { partition, records, .. } => {
                for (offset, entry) in *records {
                    let place = ((*partition).clone(), *offset, entry.epoch);
                    self.records.insert(place, entry.value);
                }
            }
            Seen::Written { partition, state, .. } => {
                self.states.insert((*partition).clone(), (*state).clone());
            }
            Seen::Elected { epoch, session } => {
                (self.controller_epoch, self.controller_session) = (*epoch, *session);
                self.handed_over.clear();
            }
            Seen::Obeys { broker, life, controller_epoch, .. } => {
                let last = self.obeyed.entry((*broker, *life)).or_default();
                *last = (*last).max(*controller_epoch);
            }
            Seen::Registered { broker } => drop(self.handed_over.remove(broker)),
            Seen::HandedOver { broker } => drop(self.handed_over.insert(*broker as i32 + 1)),
            Seen::Commit { offset, is_done } => {
                let (done, sent) = &mut self.offset;
                *sent = (*sent).max(*offset);
                if *is_done {
                    *done = (*done).max(*offset);
                }
            }
            Seen::Group(event) => self.groups.learn(event),
            Seen::Accident(event) => self.accidents.learn(event, &mut self.committed),
            _ => self.learn_of_transactions(seen),
        }
    }
}
