//! Feeds the model with the requests and answers of clients, and compares each replica in sync with it. A replica is read as a
//! fetch reads it.

use std::collections::BTreeMap;

use broker_cluster::coordinator::{Machine, batches};
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::{group, txn};
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::{AbortedTxn, Disk, Isolation};
use broker_storage::shard::ReadItem;
use proto::kafka::ErrorCode;
use proto::records::Batches;

use super::asks::{Answer, Ask};
use super::clients::Role;
use super::coordinators::at;
use super::groups::{self, OFFSETS};
use super::model::{Record, Request, View};
use super::plan::TOPIC;
use super::replication::bytes_of;
use super::transactional::committed_batches;
use super::transactions::Asked;
use super::world::{World, id_of, node_of};

/// The name of the rule, as a failure has it.
pub const RULE: &str = "ReplicasMatchModel";

/// Small fetches begin and end inside of segments, so they depend on the indexes.
const FETCH_BYTES: usize = 900;

/// The whole batches in the answer to one fetch.
struct Fetched {
    bytes: Vec<u8>,
    aborted: Vec<AbortedTxn>,
}

/// The result of reading a replica from its start.
pub(super) struct Reading {
    answers: Vec<Fetched>,
    end: i64,
    /// The reason why the reader did not reach the end.
    error: Option<String>,
}

impl Reading {
    /// Returns all batches, if the reader has reached the end.
    pub(super) fn whole_log(&self) -> Option<Vec<u8>> {
        let parts: Vec<&[u8]> = self.answers.iter().map(|answer| &answer.bytes[..]).collect();
        self.error.is_none().then(|| parts.concat())
    }
}

impl World {
    pub(super) fn record_request(&mut self, client: usize, ask: &Ask) {
        let transaction = match &self.clients[client].role {
            Role::Transactional(producer) => Some(producer.transaction),
            _ => None,
        };
        let request = match ask {
            Ask::Produce { partition, records, .. } => {
                Some(Request::produce(partition, records, transaction))
            }
            Ask::Transaction(Asked::End(_, _, true)) => transaction.map(Request::CommitTransaction),
            Ask::Commit(commit) => Some(Request::CommitOffsets {
                group: commit.group_id.to_string(),
                offsets: commit.offsets.iter().map(|(of, one)| (of.clone(), one.offset)).collect(),
            }),
            _ => None,
        };

        if let Some(request) = &request {
            self.model.on_sent(request);
        }
        // A producer may have several requests in flight, and reports each acknowledgement itself.
        let client = &mut self.clients[client];
        client.pending = if client.is_producer() { None } else { request };
    }

    pub(super) fn record_answer(&mut self, client: usize, answer: &Answer) {
        let Some(request) = self.clients[client].pending.take() else { return };
        let first_offset = match answer {
            Answer::Produced(Ok(offset)) => Some(*offset),
            Answer::Transaction(txn::effect::Reply::Done(ErrorCode::NONE)) => None,
            Answer::Group(group::effect::Reply::Commit(codes))
                if codes.iter().all(|code| *code == ErrorCode::NONE) =>
            {
                None
            }
            _ => return,
        };
        self.model.on_acknowledged(request, first_offset);
    }

    /// Compares the replicas in sync with the model. Until the cluster `is_healed`, a replica may answer with an error.
    pub(super) fn judge_views(&mut self, is_healed: bool) {
        for (partition, state) in self.facts.states.clone() {
            // `SurvivorsStay` and `CopyIsKept` judge a partition from which an accident has taken records.
            let accidents = &self.facts.accidents;
            if accidents.forked.contains(&partition) || accidents.shortened.contains(&partition) {
                continue;
            }

            for node in state.isr.iter().map(|id| node_of(BrokerId(*id))) {
                // A read reveals damage to the broker. Most damage has to stay for the cleaner and the scrub.
                let has_lost_power = self.nodes[node].damaged.contains_key(&partition);
                if !is_healed && (has_lost_power || self.rng.chance(75)) {
                    continue;
                }

                let verdict = match &*partition.topic {
                    TOPIC => self.check_records(node, &partition, is_healed),
                    OFFSETS => self.check_offsets(node, &partition, is_healed),
                    _ => continue,
                };
                self.coverage.check(RULE);
                if let Err(what) = verdict {
                    return self.fail(RULE, format!("{partition} on broker {}: {what}", node + 1));
                }
            }
        }
    }

    fn check_records(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        is_healed: bool,
    ) -> Result<(), String> {
        let Reading { answers, end, error } =
            self.read_replica(node, partition, Isolation::TxnCommitted);
        let mut records = BTreeMap::new();
        for Fetched { bytes, aborted } in answers {
            records.extend(committed_batches(&bytes, aborted).iter().flat_map(Record::all_in));
        }

        // Inside the compacted part, a record may have given way to one that the reader has not reached.
        let start = self.expected_start(node, partition);
        let offsets = if end < self.facts.compacted_end(partition) { 0..0 } else { start..end };
        let view = View { offsets, records, is_compacted: self.plan.is_compacted(partition) };
        self.model.check(partition, &view)?;
        if !is_healed {
            return Ok(());
        }

        error.map_or(Ok(()), Err)?;
        let backlog = self.backlog.get(partition.partition as usize).copied().unwrap_or(0);
        let due = backlog.max(self.facts.compacted_end(partition));
        if end < due {
            return Err(format!("a consumer gets to offset {end}, and all is decided up to {due}"));
        }
        self.check_searches(node, partition, &view)
    }

    /// Requires that a consumer that seeks to a record's time does not skip the record.
    fn check_searches(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        view: &View,
    ) -> Result<(), String> {
        let log = self.at(node).and_then(|process| process.shard.log_mut(partition));
        let log = log.ok_or("the log is missing")?;
        for (offset, record) in view.records.range(view.offsets.clone()).step_by(23) {
            let found = log.offset_for_timestamp(record.timestamp, &mut Vec::new(), Disk::Wait);
            if !matches!(&found, Ok(Some(found)) if found.offset <= *offset) {
                return Err(format!("a search for the time of offset {offset} returns {found:?}"));
            }
        }
        Ok(())
    }

    /// Loads a new coordinator from a replica, and asks it for all offsets.
    fn check_offsets(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        is_healed: bool,
    ) -> Result<(), String> {
        let reading = self.read_replica(node, partition, Isolation::LogEnd);
        let Some(bytes) = reading.whole_log() else {
            return if is_healed { Err(reading.error.unwrap_or_default()) } else { Ok(()) };
        };

        let (records, _) = batches::decode::<GroupCoordinator>(&bytes, 0, 0..reading.end);
        let mut coordinator = groups::machine(&self.plan.limits, self.now, id_of(node), 0);
        coordinator.set_partition_count(1);
        coordinator.begin_load(0, LeaderEpoch(0));
        coordinator.load(0, LeaderEpoch(0), records);
        coordinator.finish_load(at(self.now), 0, LeaderEpoch(0));

        self.model.check_offsets(|group, partition| {
            let wanted = std::slice::from_ref(partition);
            let found = coordinator.fetch_offsets(group, Some(wanted), true).ok()?.pop()?;
            Some(found.offset?.offset)
        })
    }

    /// Returns the offset from which a replica must have its records. `ExpiresWhenDue` judges what retention deletes.
    fn expected_start(&mut self, node: usize, partition: &TopicPartition) -> i64 {
        let expires = self.plan.retention_ms.is_some() && *partition.topic == *self.plan.topic;
        if !expires && !self.plan.has_accidents() {
            return 0;
        }
        let log = self.at(node).and_then(|process| process.shard.log_mut(partition));
        log.map_or(0, |log| log.first_offset())
    }

    /// Fetches from a replica until it has no further batch, or returns an error.
    pub(super) fn read_replica(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        isolation: Isolation,
    ) -> Reading {
        let mut end = self.expected_start(node, partition);
        let mut answers = Vec::new();
        let error = loop {
            let item = ReadItem {
                partition: partition.clone(),
                offset: end,
                max_bytes: FETCH_BYTES,
                isolation,
                leader_epoch: None,
                last_fetched_epoch: None,
                follower: None,
                any_replica: true,
                near: None,
                min_one_batch: true,
            };
            let plan = match self.at(node).and_then(|one| one.shard.read(&mut [item]).pop()) {
                Some(Ok(plan)) if plan.len == 0 => break None,
                Some(Ok(plan)) => plan,
                Some(Err(error)) => break Some(format!("a fetch at {end} fails: {error}")),
                None => break Some("the broker does not run".to_owned()),
            };

            let mut bytes = bytes_of(&plan);
            let offset = end;
            let mut whole_bytes = 0;
            for batch in Batches::new(&bytes).map_while(Result::ok) {
                whole_bytes += batch.bytes.len();
                end = batch.header.next_offset();
            }
            if end <= offset {
                break Some(format!("a fetch at {offset} returns no later batch"));
            }
            bytes.truncate(whole_bytes);
            answers.push(Fetched { bytes, aborted: plan.aborted.unwrap_or_default() });
        };
        Reading { answers, end, error }
    }
}
