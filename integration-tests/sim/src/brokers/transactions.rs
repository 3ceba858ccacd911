//! Transactions in a simulated broker: its coordinator, and what brokers ask each other for it. Markers go to the leaders of
//! their partitions; a partition's leader asks the coordinator before it takes the first record of a transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_cluster::coordinator::Producer;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_cluster::txn::effect::{Config, InitRequest, MarkerResult, Markers, Order, Reply};
use broker_cluster::txn::group_by_leader;
use broker_common::names::TopicPartition;
use broker_storage::log::ProducerTxnStatus;
use broker_storage::shard::{AppendCondition, AppendItem, Partition};
use proto::kafka::ErrorCode;
use proto::records::{BatchHeader, EndTxnMarker, control_batch};

use super::asks::{Answer, Ask, Asker};
use super::broker::{Appender, Process, to_append};
use super::coordinators::{Coordinator, Simulated, Which, at};
use super::limits::Limits;
use super::net::{ConnectOutcome, Party, Purpose};
use super::world::World;

pub(super) const TRANSACTIONS: &str = "__transaction_state";

/// Request about transactions. The first three come from producers.
#[derive(Debug)]
pub(super) enum Asked {
    Init(InitRequest),
    Add(Arc<str>, Producer, Vec<TopicPartition>),
    /// commit or abort
    End(Arc<str>, Producer, bool),
    /// whether the partition is in the producer's transaction
    Verify(Arc<str>, Producer, TopicPartition),
    /// this transaction is over here
    Mark(TopicPartition, Producer, EndTxnMarker),
}

/// Request between brokers.
enum Errand {
    Mark(Markers, TopicPartition),
    /// a client's records wait for the answer
    Verify(Asker, Arc<str>, Producer, Box<AppendItem>),
}

/// The connection to another broker for these.
#[derive(Default)]
pub(super) struct Errands {
    conn: Option<u64>,
    is_connected: bool,
    waiting: Vec<Errand>,
    asked: BTreeMap<u64, Errand>,
}

pub(super) fn machine(limits: &Limits, now: u64) -> TransactionCoordinator {
    let config = Config {
        transaction_abort_timed_out_transaction_cleanup_interval_ms: limits
            .transaction_abort_timed_out_transaction_cleanup_interval_ms,
        ..Config::default()
    };
    TransactionCoordinator::new(config, at(now))
}

impl Simulated for TransactionCoordinator {
    const WHICH: Which = Which::Transactions;
    const LOADED: &'static str = "transactions loaded";

    fn of(process: &mut Process) -> &mut Coordinator<Self> {
        &mut process.transactions
    }

    fn answer(reply: Reply) -> Answer {
        Answer::Transaction(reply)
    }

    fn carry_out(world: &mut World, node: usize, order: Order) {
        match order {
            Order::Mark(markers) => world.send_markers(node, &markers),
            Order::Log(line) => world.log(|| format!("broker {}: {line}", node + 1)),
        }
    }
}

impl World {
    pub(super) fn transaction_asked(&mut self, node: usize, asker: Asker, asked: Asked) {
        let now = at(self.now);
        let new_id = self.next_producer + 1;
        let Some(process) = self.at(node) else { return };
        let coordinator = &mut process.transactions;
        match asked {
            Asked::Init(request) => {
                let new_id = coordinator.machine.needs_producer_id(&request).then_some(new_id);
                let token = coordinator.token_of(asker);
                coordinator.machine.init_producer(now, token, &request, new_id);
                self.next_producer += i64::from(new_id.is_some());
            }
            Asked::Add(id, producer, partitions) => {
                let token = coordinator.token_of(asker);
                let machine = &mut coordinator.machine;
                machine.add_partitions(now, token, &id, producer, partitions);
            }
            Asked::End(id, producer, commit) => {
                let token = coordinator.token_of(asker);
                coordinator.machine.end_transaction(now, token, &id, producer, commit);
            }
            Asked::Verify(id, producer, partition) => {
                let machine = &coordinator.machine;
                let codes = machine.verify_partitions(&id, producer, &[partition]);
                self.answer(asker.0, asker.1, Answer::Verified(one_of(codes)));
            }
            Asked::Mark(partition, producer, marker) => {
                let (topic, index) = (&partition.topic, partition.partition);
                let is_known = process.image.partition(topic, index).is_some();
                let batch = control_batch(marker, now.wall_ms, producer.id, producer.epoch);
                match batch {
                    Ok(batch) if is_known => {
                        let item = to_append(partition, batch.into());
                        self.append(node, item, true, Appender::Marker(asker));
                    }
                    _ => {
                        let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                        self.answer(asker.0, asker.1, Answer::Marked(code));
                    }
                }
            }
        }
    }

    fn send_markers(&mut self, node: usize, markers: &Markers) {
        let Some(process) = self.at(node) else { return };
        let (leaders, mut failed) = group_by_leader(&process.image, markers);
        // a broker that has just started knows no partitions, and none of them is deleted
        if process.image.nodes.is_empty() {
            failed.iter_mut().for_each(|one| one.1 = MarkerResult::Unanswered);
        }
        if !failed.is_empty() {
            self.marked(node, markers, failed);
        }
        for (leader, markers) in leaders {
            for partition in markers.partitions.clone() {
                self.send_errand(node, leader, Errand::Mark(markers.clone(), partition));
            }
        }
    }

    fn marked(
        &mut self,
        node: usize,
        markers: &Markers,
        results: Vec<(TopicPartition, MarkerResult)>,
    ) {
        let now = at(self.now);
        if let Some(process) = self.at(node) {
            process.transactions.machine.on_markers_written(now, markers, results);
        }
    }

    /// Records of a transaction have come. It has to be open in their partition; where it is not, the coordinator has to say
    /// that the partition was added.
    pub(super) fn take_transactional(
        &mut self,
        node: usize,
        asker: Asker,
        id: Arc<str>,
        mut item: AppendItem,
    ) {
        let Some(process) = self.at(node) else { return };
        let Ok(Some(header)) = BatchHeader::parse(&item.records) else {
            return;
        };
        let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
        let begin_verification =
            move |hosted: &mut Partition| Ok(hosted.log.begin_verification(&header));
        let status = process.shard.run_on(&item.partition, begin_verification);
        if let Ok(status) = status {
            item.provided = AppendCondition::InTransaction(producer.id, status);
        }
        // where there is no log, the append says so
        if !matches!(status, Ok(ProducerTxnStatus::Outside(_))) {
            return self.append(node, item, true, Appender::Client(asker));
        }
        let known = process.image.partition(TRANSACTIONS, 0);
        match known.map(|known| known.leader).filter(|leader| *leader > 0) {
            Some(coordinator) => {
                let errand = Errand::Verify(asker, id, producer, Box::new(item));
                self.send_errand(node, coordinator, errand);
            }
            None => self.refuse(asker, ErrorCode::NOT_ENOUGH_REPLICAS),
        }
    }

    fn refuse(&mut self, (conn, number): Asker, code: ErrorCode) {
        self.answer(conn, number, Answer::Produced(Err(code)));
    }

    // ---- the way to another broker -----------------------------------------------------------------------------

    fn send_errand(&mut self, node: usize, to: i32, errand: Errand) {
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let errands = process.errands.entry(to).or_default();
        errands.waiting.push(errand);
        if errands.conn.is_some() {
            return self.ask_errands(node, to);
        }
        let purpose = Purpose::Transactions(to);
        let client = Party::Broker { node, life, purpose };
        let conn = self.dial(client, to as usize - 1);
        if let Some(errands) = self.at(node).and_then(|p| p.errands.get_mut(&to)) {
            (errands.conn, errands.is_connected) = (Some(conn), false);
        }
    }

    /// All that waits for the connection.
    fn ask_errands(&mut self, node: usize, to: i32) {
        let errands = self.at(node).and_then(|p| p.errands.get_mut(&to));
        let Some(errands) = errands.filter(|errands| errands.is_connected) else {
            return;
        };
        let (Some(conn), waiting) = (errands.conn, std::mem::take(&mut errands.waiting)) else {
            return;
        };
        for errand in waiting {
            let asked = match &errand {
                Errand::Mark(markers, partition) => {
                    let marker = EndTxnMarker {
                        commit: markers.commit,
                        coordinator_epoch: markers.coordinator_epoch,
                    };
                    Asked::Mark(partition.clone(), markers.producer, marker)
                }
                Errand::Verify(_, id, producer, item) => {
                    Asked::Verify(id.clone(), *producer, item.partition.clone())
                }
            };
            let number = self.ask(conn, Ask::Transaction(asked));
            if let Some(errands) = self.at(node).and_then(|p| p.errands.get_mut(&to)) {
                errands.asked.insert(number, errand);
            }
        }
    }

    pub(super) fn errands_dialled(
        &mut self,
        node: usize,
        to: i32,
        conn: u64,
        tried: ConnectOutcome,
    ) {
        if tried != ConnectOutcome::Connected {
            return self.errands_broken(node, to, conn);
        }
        if let Some(errands) = self.at(node).and_then(|p| p.errands.get_mut(&to)) {
            errands.is_connected = true;
        }
        self.ask_errands(node, to);
    }

    /// Nothing of it will be answered.
    pub(super) fn errands_broken(&mut self, node: usize, to: i32, conn: u64) {
        let errands = self.at(node).and_then(|p| p.errands.get_mut(&to));
        let Some(errands) = errands.filter(|errands| errands.conn == Some(conn)) else {
            return;
        };
        let Errands { waiting, asked, .. } = std::mem::take(errands);
        for errand in asked.into_values().chain(waiting) {
            self.errand_done(node, errand, None);
        }
    }

    pub(super) fn errand_answered(&mut self, node: usize, to: i32, number: u64, answer: Answer) {
        let errands = self.at(node).and_then(|p| p.errands.get_mut(&to));
        if let Some(errand) = errands.and_then(|errands| errands.asked.remove(&number)) {
            self.errand_done(node, errand, Some(answer));
        }
    }

    fn errand_done(&mut self, node: usize, errand: Errand, answer: Option<Answer>) {
        match errand {
            Errand::Mark(markers, partition) => {
                let marked = match answer {
                    Some(Answer::Marked(code)) => MarkerResult::Answered(code),
                    _ => MarkerResult::Unanswered,
                };
                self.marked(node, &markers, vec![(partition, marked)]);
            }
            Errand::Verify(asker, _, _, item) => match answer {
                Some(Answer::Verified(ErrorCode::NONE)) => {
                    self.append(node, *item, true, Appender::Client(asker));
                }
                Some(Answer::Verified(
                    code @ (ErrorCode::PRODUCER_FENCED
                    | ErrorCode::INVALID_PRODUCER_ID_MAPPING
                    | ErrorCode::TRANSACTION_ABORTABLE),
                )) => {
                    self.coverage.happened("record outside a transaction refused");
                    self.refuse(asker, code);
                }
                // clients try again after this one
                _ => self.refuse(asker, ErrorCode::NOT_ENOUGH_REPLICAS),
            },
        }
    }
}

fn one_of(codes: Result<Vec<ErrorCode>, ErrorCode>) -> ErrorCode {
    match codes {
        Ok(codes) => codes.first().copied().unwrap_or(ErrorCode::NONE),
        Err(code) => code,
    }
}
