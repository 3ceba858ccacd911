//! The door of the transaction coordinator: which transactional ids are ours, and each request's way in. Mirrors
//! `TransactionCoordinator` and `TransactionStateManager`.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::clock::AgeClock;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::limits::{Limit, LimitLog};
use broker_storage::metadata::TRANSACTIONS_TOPIC;
use broker_storage::mutants::{self, Mutant};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::encode::EncodeError;
use proto::kafka::internal::StoredError;
use proto_runtime::format::text;

use super::effect::{
    AppendId, Config, Content, Effect, InitRequest, Markers, Now, Order, Producer, Reply, Token,
};
use super::records;
use super::state::{Added, NO_EPOCH, Record, State, Status, Transaction};
use crate::coordinator::{AgeSource, KeyValue, Machine, Outbox, Partitions, Stored, Timers};

/// Transactional ids of one broker, and bytes of them where there are long ones.
const MAX_IDS: usize = 1_000_000;
const LONG_ID: usize = 256;
const LONG_IDS_MAX: usize = 256 << 20;

/// Transactions read from a partition so far.
pub(super) type Loading = BTreeMap<Arc<str>, State>;

pub(super) enum Timer {
    /// look for transactions that have been open for too long
    TimedOut,
    /// look for unused transactional ids
    Expired,
    /// markers that have failed are due again
    Mark(Markers),
    /// the last record of a transaction could not be written
    Complete(Arc<str>),
    /// a request that waits for the end of a transaction has timed out
    Waited(Arc<str>, Token),
}

/// Request that waits for the end of a transaction.
#[derive(Debug, Clone, Copy)]
pub(super) enum Asker {
    End(Token),
    /// a restarted producer, which has to ask again
    Init(Token),
    /// its time is over
    Clock,
}

/// Continuation of an append.
pub(super) enum Then {
    Written {
        transactional_id: Arc<str>,
        next: State,
        step: Step,
    },
    /// tombstones
    Removed(Vec<Arc<str>>),
}

/// Step of a transactional id.
pub(super) enum Step {
    Init { token: Token, former: Producer },
    Add(Token),
    Decide { asker: Asker, fences: bool },
    Complete,
}

/// Decision on partitions that a producer adds to its transaction.
enum Adding<'a> {
    /// The open transaction has all of them, so the coordinator writes nothing.
    AlreadyAdded,
    /// The request waits until the previous transaction has ended.
    AfterEnd,
    To(&'a State),
}

/// Every transactional id of the partitions of `__transaction_state` that this broker leads.
pub struct TransactionCoordinator {
    pub(super) now: Now,
    pub(super) config: Config,
    pub(super) ages: AgeSource,
    pub(super) partitions: Partitions<Loading>,
    pub(super) transactions: BTreeMap<Arc<str>, Transaction>,
    pub(super) timers: Timers<Timer>,
    pub(super) out: Outbox<Self, Then>,
    pub(super) max_ids: usize,
    pub(super) max_id_bytes: usize,
    pub(super) limit_log: LimitLog,
}

impl std::fmt::Debug for TransactionCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TransactionCoordinator({})", self.transactions.len())
    }
}

impl TransactionCoordinator {
    pub fn new(config: Config, now: Now) -> Self {
        let mut coordinator = Self {
            now,
            config,
            ages: Box::new(AgeClock::trusted),
            partitions: Partitions::default(),
            transactions: BTreeMap::new(),
            timers: Timers::default(),
            out: Outbox::default(),
            max_ids: MAX_IDS,
            max_id_bytes: LONG_IDS_MAX,
            limit_log: LimitLog::default(),
        };
        coordinator.schedule_timeout_check();
        coordinator.schedule_expiry_check();
        coordinator
    }

    /// The partition of `__transaction_state` that holds the transactional id, once the topic exists.
    pub fn partition_for(&self, transactional_id: &str) -> Option<i32> {
        self.partitions.partition_for(transactional_id)
    }

    /// Whether this coordinator took over while a connection was silent. A producer may then have repeated that connection's
    /// next request at the previous coordinator, so only a retry may take effect.
    pub fn has_loaded_within(&self, now: Now, transactional_id: &str, silent_ms: u64) -> bool {
        self.partitions.has_loaded_within(transactional_id, silent_ms, now.mono_ms)
    }

    /// The transaction, where this broker coordinates it and there is one.
    pub(super) fn find(&self, transactional_id: &str) -> Result<Option<&Transaction>, ErrorCode> {
        self.partitions.owned_partition_for(transactional_id)?;
        Ok(self.transactions.get(transactional_id))
    }

    /// Checks a request in its producer's name.
    fn find_for_producer(
        &self,
        transactional_id: &str,
        producer: Producer,
    ) -> Result<&Transaction, ErrorCode> {
        if transactional_id.is_empty() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let found = self.find(transactional_id)?;
        let transaction = found.ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
        transaction.check(producer)?;
        Ok(transaction)
    }

    // ---- InitProducerId ----

    /// Whether the request needs a new producer id.
    pub fn needs_producer_id(&self, request: &InitRequest) -> bool {
        match self.find(&request.transactional_id) {
            Err(_) => false,
            Ok(None) => true,
            Ok(Some(known)) => !known.is_busy() && known.takes_new_id(request.goes_on),
        }
    }

    /// Gives a producer its id and epoch, and fences the one before. `new_id` is for those that need one.
    pub fn init_producer(
        &mut self,
        now: Now,
        token: Token,
        request: &InitRequest,
        new_id: Option<i64>,
    ) {
        self.now = now;
        if let Err(code) = self.try_init(token, request, new_id) {
            self.out.reply(token, Reply::Producer(Err(code)));
        }
    }

    fn try_init(
        &mut self,
        token: Token,
        request: &InitRequest,
        new_id: Option<i64>,
    ) -> Result<(), ErrorCode> {
        let id = &request.transactional_id;
        if id.is_empty() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if !(1..=self.config.transaction_max_timeout_ms).contains(&request.timeout_ms) {
            return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
        }

        let partition = self.partitions.owned_partition_for(id)?;
        let now_ms = self.now.wall_ms;
        if !self.transactions.contains_key(id) {
            if let Some(limit) = self.find_reached_limit(id) {
                let subject = format_args!("transactional id {}", text::format_name(id));
                self.limit_log.report(limit, subject, self.now.mono_ms);
                return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
            }
            // none at the moment: clients ask again
            let producer_id = new_id.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?;
            let state = State::new(producer_id, request.timeout_ms, now_ms);
            let transaction = Transaction::new(partition, state);
            self.transactions.insert(id.clone(), transaction);
        }

        let Some(transaction) = self.transactions.get_mut(id) else {
            return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
        };
        if transaction.is_busy() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        if let Some(own) = request.goes_on {
            transaction.check_resuming_producer(own)?;
        }

        // The previous producer has left a transaction open. The new one retries until that is aborted.
        if transaction.state.status == Status::Ongoing {
            self.fence_and_abort(id, Asker::Init(token));
            return Ok(());
        }

        let (producer, former) = transaction.next_producer(request.goes_on, new_id)?;
        let next = transaction.state.initialized(producer, request, now_ms);
        self.write(id, next, Step::Init { token, former });
        Ok(())
    }

    /// Returns the limit that refuses a new transactional id. An id stays until it expires, by default after a week.
    fn find_reached_limit(&self, id: &str) -> Option<Limit> {
        if self.transactions.len() >= self.max_ids {
            return Some(Limit::TransactionalIds(self.max_ids));
        }

        let held = || self.transactions.keys().map(|id| id.len()).sum::<usize>();
        let is_too_long = id.len() >= LONG_ID && held() > self.max_id_bytes;
        is_too_long.then_some(Limit::TransactionalIdBytes(self.max_id_bytes))
    }

    // ---- partitions of a transaction ----

    /// Adds partitions to a transaction, which begins with the first one:
    pub fn add_partitions(
        &mut self,
        now: Now,
        token: Token,
        transactional_id: &Arc<str>,
        producer: Producer,
        partitions: Vec<TopicPartition>,
    ) {
        self.now = now;
        let added = Added { token, producer, partitions };
        let code = match self.check_adding(transactional_id, &added) {
            Ok(Adding::AlreadyAdded) => ErrorCode::NONE,
            Ok(Adding::AfterEnd) => return self.wait_for_end(transactional_id, added),
            Ok(Adding::To(state)) => {
                let next = state.with_partitions(added.partitions, now.wall_ms);
                return self.write(transactional_id, next, Step::Add(token));
            }
            Err(code) => code,
        };
        self.out.reply(token, Reply::Done(code));
    }

    fn check_adding(&self, id: &str, added: &Added) -> Result<Adding<'_>, ErrorCode> {
        let transaction = self.find_for_producer(id, added.producer)?;
        let state = &transaction.state;
        // Only one request waits for the end. A further one is refused below, and its client retries.
        if state.status.pending_decision().is_some() && transaction.added.is_none() {
            return Ok(Adding::AfterEnd);
        }
        if transaction.is_busy() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        let is_there = |at| state.partitions.contains(at);
        if state.status == Status::Ongoing && added.partitions.iter().all(is_there) {
            return Ok(Adding::AlreadyAdded);
        }
        Ok(Adding::To(state))
    }

    /// Whether each of these partitions is in the producer's transaction (KIP-890).
    pub fn verify_partitions(
        &self,
        transactional_id: &str,
        producer: Producer,
        partitions: &[TopicPartition],
    ) -> Result<Vec<ErrorCode>, ErrorCode> {
        if mutants::is_active(Mutant::TakeLateRecords) {
            return Ok(vec![ErrorCode::NONE; partitions.len()]);
        }

        let transaction = self.find_for_producer(transactional_id, producer)?;
        // The markers are on their way. A record after its marker would open a transaction that never ends.
        if transaction.state.status.pending_decision().is_some() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        let code = |at| {
            if transaction.state.partitions.contains(at) {
                ErrorCode::NONE
            } else {
                ErrorCode::TRANSACTION_ABORTABLE
            }
        };
        Ok(partitions.iter().map(code).collect())
    }

    // ---- EndTxn ----

    pub fn end_transaction(
        &mut self,
        now: Now,
        token: Token,
        transactional_id: &Arc<str>,
        producer: Producer,
        commit: bool,
    ) {
        self.now = now;
        let code = match self.find_for_producer(transactional_id, producer) {
            Err(code) => code,
            Ok(transaction) if transaction.is_busy() => ErrorCode::CONCURRENT_TRANSACTIONS,
            Ok(transaction) => match (transaction.state.status, commit) {
                (Status::Ongoing, _) if mutants::is_active(Mutant::DecideAtOnce) => {
                    self.prepare_end(transactional_id, commit, Asker::Clock, false);
                    ErrorCode::NONE
                }
                (Status::Ongoing, _) => {
                    return self.prepare_end(transactional_id, commit, Asker::End(token), false);
                }
                // asked again
                (Status::CompleteCommit, true) | (Status::CompleteAbort, false) => ErrorCode::NONE,
                _ => ErrorCode::INVALID_TXN_STATE,
            },
        };
        self.out.reply(token, Reply::Done(code));
    }

    /// Answers an EndTxn that may be late. A producer that still waits for it retries.
    pub fn refuse_end(&mut self, token: Token) {
        self.out.reply(token, Reply::Done(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    }

    // ---- the log ----

    /// Has the next state written; it counts once it is committed.
    pub(super) fn write(&mut self, id: &Arc<str>, next: State, step: Step) {
        let Some(transaction) = self.transactions.get_mut(id) else {
            return;
        };
        if cfg!(debug_assertions) {
            transaction.check_transition(&next);
        }
        transaction.is_writing = true;
        let record = Record { transactional_id: id.clone(), state: Some(next.clone()) };
        let then = Then::Written { transactional_id: id.clone(), next, step };
        let content = Content::Records(vec![record]);
        self.out.append(transaction.partition, content, then);
    }

    fn on_state_written(
        &mut self,
        id: &Arc<str>,
        next: State,
        step: Step,
        result: Result<(), ErrorCode>,
    ) {
        let Some(transaction) = self.transactions.get_mut(id) else {
            return self.answer(&step, Err(ErrorCode::NOT_COORDINATOR));
        };

        transaction.is_writing = false;
        if result.is_ok() {
            transaction.state = next;
        }

        let producer = transaction.state.producer;
        let partition = transaction.partition;
        match (&step, result) {
            (Step::Init { former, .. }, Ok(())) => {
                transaction.former = *former;
                let Producer { id: number, epoch } = producer;
                self.out.push_effect(Order::Log(format!(
                    "Initialized transactionalId {id} with producerId {number} and producer epoch {epoch} on \
                     partition {TRANSACTIONS_TOPIC}-{partition}"
                )));
            }
            // No client has received this producer id, so the retry may begin with another one.
            (Step::Init { .. }, Err(_)) if producer.epoch == NO_EPOCH => {
                self.transactions.remove(id);
            }
            (Step::Decide { asker, .. }, Ok(())) => {
                transaction.has_unused_epoch = false;
                if matches!(asker, Asker::Clock) {
                    self.out.push_effect(Order::Log(format!(
                        "Completed rollback of ongoing transaction for transactionalId {id} due to timeout"
                    )));
                }
                self.request_markers(id);
            }
            // The retry uses the same epoch. Otherwise repeated failures would use up all epochs.
            (Step::Decide { fences: true, .. }, Err(_)) => transaction.has_unused_epoch = true,
            (Step::Complete, Ok(())) => {
                if let Some(added) = transaction.added.take() {
                    let Added { token, producer, partitions } = added;
                    self.add_partitions(self.now, token, id, producer, partitions);
                }
            }
            // The producer already has its answer, so no client would repeat this step.
            (Step::Complete, Err(_)) => self.retry_completion(id),
            _ => {}
        }
        self.answer(&step, result.map(|()| producer));
    }

    /// Answers the request that waits for this step.
    fn answer(&mut self, step: &Step, result: Result<Producer, ErrorCode>) {
        let code = result.err().unwrap_or(ErrorCode::NONE);
        match *step {
            Step::Init { token, .. } => self.out.reply(token, Reply::Producer(result)),
            Step::Add(token) | Step::Decide { asker: Asker::End(token), .. } => {
                self.out.reply(token, Reply::Done(code))
            }
            Step::Decide { asker: Asker::Init(token), .. } => {
                // the next try finds the transaction aborted, and gets an epoch of its own
                let code = result.err().unwrap_or(ErrorCode::CONCURRENT_TRANSACTIONS);
                self.out.reply(token, Reply::Producer(Err(code)));
            }
            Step::Decide { asker: Asker::Clock, .. } | Step::Complete => {}
        }
    }

    fn run_due(&mut self) {
        while let Some(timer) = self.timers.pop_due(self.now.mono_ms) {
            match timer {
                Timer::TimedOut => self.abort_timed_out(),
                Timer::Expired => self.remove_expired(),
                Timer::Mark(markers) => self.retry_markers(markers),
                Timer::Complete(id) => self.complete_transaction(&id),
                Timer::Waited(id, token) => self.has_waited(&id, token),
            }
        }
    }
}

/// Error of a producer whose append has failed (Java:
/// `TransactionStateManager.appendTransactionToLog`).
fn append_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | ErrorCode::REQUEST_TIMED_OUT => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => {
            ErrorCode::NOT_COORDINATOR
        }
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            ErrorCode::UNKNOWN_SERVER_ERROR
        }
        other => other,
    }
}

impl Machine for TransactionCoordinator {
    type Record = Record;
    type Reply = Reply;
    type Other = Order;

    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    const CONTENT: &'static str = "transaction metadata";
    const LOAD_BUFFER: &'static str = "transaction.state.log.load.buffer.size";
    /// it ends transactions that were being ended
    const ACTS_ON_RECORDS: bool = true;

    fn encode(record: &Record) -> Result<KeyValue, EncodeError> {
        records::encode(record)
    }

    fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Record>, StoredError> {
        records::decode(key, value)
    }

    fn effects(&mut self) -> Vec<Effect> {
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
        self.out.take_effects()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.timers.next_deadline()
    }

    fn tick(&mut self, now: Now) {
        self.now = now;
        self.run_due();
    }

    fn appended(&mut self, now: Now, id: AppendId, result: Result<i64, ErrorCode>) {
        self.now = now;
        let result = result.map(drop).map_err(append_error);
        match self.out.finish_append(id) {
            None => {}
            Some(Then::Written { transactional_id, next, step }) => {
                self.on_state_written(&transactional_id, next, step, result)
            }
            Some(Then::Removed(ids)) => self.on_tombstones_written(&ids, result.is_ok()),
        }
        self.run_due();
    }

    fn set_partition_count(&mut self, count: i32) {
        self.partitions.set_count(count);
    }

    fn begin_load(&mut self, partition: i32, epoch: LeaderEpoch) {
        self.unload(partition);
        self.partitions.begin_load(partition, epoch);
    }

    fn load(&mut self, partition: i32, epoch: LeaderEpoch, stored: Vec<Stored<Record>>) -> bool {
        let Some(loading) = self.partitions.load_in_progress(partition, epoch) else {
            return false;
        };

        for stored in stored {
            // the coordinator's own records are in no transaction
            let Stored::Record { record, offset: _, producer_id: None } = stored else {
                continue;
            };
            match record.state {
                Some(state) => loading.insert(record.transactional_id, state),
                None => loading.remove(&record.transactional_id),
            };
        }
        true
    }

    fn finish_load(&mut self, now: Now, partition: i32, epoch: LeaderEpoch) {
        self.now = now;
        let Some(loading) = self.partitions.finish_load(partition, epoch, now.mono_ms) else {
            return;
        };

        for (id, state) in loading {
            let is_decided = state.status.pending_decision().is_some();
            let transaction = Transaction::new(partition, state);
            self.transactions.insert(id.clone(), transaction);
            // The log does not say which markers the previous coordinator has written, so all are sent again.
            if is_decided && !mutants::is_active(Mutant::ForgetDecided) {
                self.request_markers(&id);
            }
        }
    }

    fn unload(&mut self, partition: i32) {
        self.partitions.remove(partition);
        let moved = ErrorCode::NOT_COORDINATOR;
        self.transactions.retain(|_, transaction| {
            let stays = transaction.partition != partition;
            if let Some(added) = transaction.added.take_if(|_| !stays) {
                self.out.reply(added.token, Reply::Done(moved));
            }
            stays
        });

        for then in self.out.cancel_appends(partition) {
            if let Then::Written { step, .. } = then {
                self.answer(&step, Err(moved));
            }
        }
    }

    fn epoch_of(&self, partition: i32) -> Option<LeaderEpoch> {
        self.partitions.epoch_of(partition)
    }
}
