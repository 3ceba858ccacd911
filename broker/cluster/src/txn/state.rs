//! State of one transactional id, with its transitions (Java: `TransactionMetadata`).

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::effect::InitRequest;
use crate::coordinator::{Producer, Token};

/// Before a producer has an epoch, and where there was none before.
pub(super) const NO_EPOCH: i16 = -1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    Empty,
    Ongoing,
    /// it is decided, and partitions lack their markers
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

impl Status {
    pub(super) const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Number of the state in `__transaction_state`.
    pub(super) fn id(self) -> i8 {
        match self {
            Self::Empty => 0,
            Self::Ongoing => 1,
            Self::PrepareCommit => 2,
            Self::PrepareAbort => 3,
            Self::CompleteCommit => 4,
            Self::CompleteAbort => 5,
        }
    }

    /// The name that Kafka's tools print.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Whether it is decided and not done: commit or abort.
    pub(super) fn pending_decision(self) -> Option<bool> {
        match self {
            Self::PrepareCommit => Some(true),
            Self::PrepareAbort => Some(false),
            _ => None,
        }
    }
}

/// A transactional id as the log keeps it (Java: `TransactionLogValue`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct State {
    pub producer: Producer,
    pub timeout_ms: i32,
    pub status: Status,
    /// of the open transaction; while it ends, those without a marker
    pub partitions: Arc<BTreeSet<TopicPartition>>,
    /// milliseconds since 1970
    pub updated_ms: i64,
    /// when the first partition was added, -1 before
    pub started_ms: i64,
}

/// A record of `__transaction_state`; without a state it is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub transactional_id: Arc<str>,
    pub state: Option<State>,
}

/// Partitions that a producer adds.
#[derive(Debug)]
pub(super) struct Added {
    pub(super) token: Token,
    pub(super) producer: Producer,
    pub(super) partitions: Vec<TopicPartition>,
}

#[derive(Debug)]
pub(super) struct Transaction {
    /// of `__transaction_state`
    pub(super) partition: i32,
    pub(super) state: State,
    /// the producer before it requested a later epoch itself (KIP-360); it asks again if the answer was lost
    pub(super) former: Producer,
    /// the next state is on its way into the log
    pub(super) is_writing: bool,
    /// the current epoch was meant to fence a producer but could not be written, so no producer has received it
    pub(super) has_unused_epoch: bool,
    /// what the next transaction begins with, while this one ends
    pub(super) added: Option<Added>,
}

impl Transaction {
    pub(super) fn new(partition: i32, state: State) -> Self {
        Self {
            partition,
            former: Producer { id: -1, epoch: NO_EPOCH },
            state,
            is_writing: false,
            has_unused_epoch: false,
            added: None,
        }
    }

    /// Nothing can be changed now: clients ask again (CONCURRENT_TRANSACTIONS).
    pub(super) fn is_busy(&self) -> bool {
        self.is_writing || self.state.status.pending_decision().is_some()
    }

    /// The last epoch is kept for fencing: no client gets it.
    pub(super) fn is_exhausted(&self) -> bool {
        is_exhausted(self.state.producer.epoch)
    }

    /// Whether `InitProducerId` returns a new producer id.
    pub(super) fn takes_new_id(&self, goes_on: Option<Producer>) -> bool {
        let epoch = self.state.producer.epoch;
        self.is_exhausted() && goes_on.is_none_or(|own| own.epoch == epoch)
    }

    /// Checks that a producer that continues after an error still owns this transactional id.
    pub(super) fn check_resuming_producer(&self, own: Producer) -> Result<(), ErrorCode> {
        let Producer { id, epoch } = self.state.producer;
        let is_ours = match self.state.status {
            // Java lets one that was fenced abort what its successor has begun
            Status::Ongoing => own == self.state.producer,
            // the former producer may have missed the answer with the new id
            _ => own.id == id || own.id == self.former.id && is_exhausted(own.epoch),
        };
        if epoch == NO_EPOCH || is_ours { Ok(()) } else { Err(ErrorCode::PRODUCER_FENCED) }
    }

    /// Returns the next id and epoch of a producer without an open transaction, and the previous
    /// ones.
    pub(super) fn next_producer(
        &self,
        goes_on: Option<Producer>,
        new_id: Option<i64>,
    ) -> Result<(Producer, Producer), ErrorCode> {
        let now = self.state.producer;
        let former = |epoch| Producer { id: now.id, epoch };
        if self.takes_new_id(goes_on) {
            // none at the moment: clients ask again
            let id = new_id.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?;
            let last = goes_on.map_or(NO_EPOCH, |_| now.epoch);
            return Ok((Producer { id, epoch: 0 }, former(last)));
        }

        let next = || Producer { id: now.id, epoch: now.epoch.saturating_add(1) };
        match goes_on {
            None => Ok((next(), former(NO_EPOCH))),
            Some(own) if now.epoch == NO_EPOCH || own.epoch == now.epoch => {
                Ok((next(), former(now.epoch)))
            }
            // its request is done, and it has not got the answer
            Some(own) if own.epoch == self.former.epoch => Ok((now, self.former)),
            Some(_) => Err(ErrorCode::PRODUCER_FENCED),
        }
    }

    /// Bumps the epoch to fence the producer that has the current one.
    pub(super) fn bump_epoch(&mut self) {
        if !self.has_unused_epoch {
            let epoch = &mut self.state.producer.epoch;
            *epoch = epoch.saturating_add(1);
        }
        self.former.epoch = NO_EPOCH;
    }

    /// Whether this is the producer of this transactional id.
    pub(super) fn check(&self, producer: Producer) -> Result<(), ErrorCode> {
        if producer.id != self.state.producer.id {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }
        if producer.epoch != self.state.producer.epoch {
            return Err(ErrorCode::PRODUCER_FENCED);
        }
        Ok(())
    }
}

fn is_exhausted(epoch: i16) -> bool {
    epoch >= i16::MAX - 1
}

impl State {
    /// The state of a new transactional id.
    pub(super) fn new(producer_id: i64, timeout_ms: i32, now_ms: i64) -> Self {
        Self {
            producer: Producer { id: producer_id, epoch: NO_EPOCH },
            timeout_ms,
            status: Status::Empty,
            partitions: Arc::default(),
            updated_ms: now_ms,
            started_ms: -1,
        }
    }

    pub(super) fn initialized(
        &self,
        producer: Producer,
        request: &InitRequest,
        now_ms: i64,
    ) -> Self {
        Self { producer, ..Self::new(self.producer.id, request.timeout_ms, now_ms) }
    }

    pub(super) fn with_partitions(&self, added: Vec<TopicPartition>, now_ms: i64) -> Self {
        let mut next = self.clone();
        if self.status != Status::Ongoing {
            next.started_ms = now_ms;
        }
        next.status = Status::Ongoing;
        Arc::make_mut(&mut next.partitions).extend(added);
        next.updated_ms = now_ms;
        next
    }

    pub(super) fn prepared(&self, commit: bool, now_ms: i64) -> Self {
        let status = if commit { Status::PrepareCommit } else { Status::PrepareAbort };
        Self { status, updated_ms: now_ms, ..self.clone() }
    }

    /// All partitions have their markers.
    pub(super) fn completed(&self, commit: bool, now_ms: i64) -> Self {
        let status = if commit { Status::CompleteCommit } else { Status::CompleteAbort };
        Self { status, partitions: Arc::default(), updated_ms: now_ms, ..self.clone() }
    }
}
