//! A coordinator as its driver sees it: requests, finished appends, loaded records and time go in; replies and records
//! to append come out.

use std::fmt::Debug;

use broker_common::clock::AgeClock;
use broker_common::ids::LeaderEpoch;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::encode::EncodeError;
use proto::kafka::internal::StoredError;
use proto::records::EndTxnMarker;

/// Names one request that waits for its reply; chosen by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Token(pub u64);

/// Names one append that was asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AppendId(pub u64);

/// The moment of an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Now {
    /// milliseconds of a clock that never goes back
    pub mono_ms: u64,
    /// milliseconds since 1970
    pub wall_ms: i64,
}

/// Turns the time of day into the clock by which offsets and transactional ids expire.
pub type AgeSource = Box<dyn Fn(i64) -> AgeClock + Send>;

/// A producer with an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// Key and value of one record; a tombstone has no value.
pub type KeyValue = (Bytes, Option<Bytes>);

/// Content of one append.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content<R> {
    Records(Vec<R>),
    /// they count if the producer's transaction is committed
    InTransaction(Producer, Vec<R>),
    /// the producer's transaction is over here
    Marker(Producer, EndTxnMarker),
}

/// Content of the topic, as read at load.
#[derive(Debug)]
pub enum Stored<R> {
    /// `producer_id` is set if the record belongs to a transaction.
    Record { record: R, offset: i64, producer_id: Option<i64> },
    /// The end of a producer's transaction.
    Marker { producer_id: i64, is_commit: bool },
}

#[derive(Debug)]
pub enum Effect<M: Machine> {
    Reply {
        token: Token,
        reply: M::Reply,
    },
    /// Append this to the partition of the machine's topic, and report with [`Machine::appended`] once it is committed.
    Append {
        id: AppendId,
        partition: i32,
        content: Content<M::Record>,
    },
    Other(M::Other),
}

pub trait Machine: Debug + Send + Sized + 'static {
    /// Record type of the topic.
    type Record: Debug + Send;
    type Reply: Debug + Send;
    /// Effects other than replies and appends.
    type Other: Debug + Send;

    const TOPIC: &'static str;
    /// Description of the topic's content, for log lines.
    const CONTENT: &'static str;
    /// The configuration key for the number of bytes that a load reads at once.
    const LOAD_BUFFER: &'static str;
    /// Whether loaded records cause actions. A load then waits until they are replicated, because the next leader may not have them.
    const ACTS_ON_RECORDS: bool;

    fn encode(record: &Self::Record) -> Result<KeyValue, EncodeError>;
    /// `None` for keys of kinds that a later Kafka added.
    fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Self::Record>, StoredError>;

    /// Returns the effects of the inputs since the last call, in order.
    fn effects(&mut self) -> Vec<Effect<Self>>;
    /// When [`Self::tick`] is due.
    fn next_deadline_ms(&self) -> Option<u64>;
    fn tick(&mut self, now: Now);
    /// Whether an append needs `min.insync.replicas`, and is reported only when it is committed.
    fn awaits_commit(&self, _id: AppendId) -> bool {
        true
    }
    /// Reports the offset of a committed append, or the error of a failed one.
    fn appended(&mut self, now: Now, id: AppendId, result: Result<i64, ErrorCode>);

    fn set_partition_count(&mut self, count: i32);
    /// Starts to load a partition that this broker leads now: its records follow through
    /// [`Self::load`].
    fn begin_load(&mut self, partition: i32, epoch: LeaderEpoch);
    /// Takes the next records in the log's order. Returns false if this load was cancelled.
    fn load(
        &mut self,
        partition: i32,
        epoch: LeaderEpoch,
        stored: Vec<Stored<Self::Record>>,
    ) -> bool;
    /// Starts to serve a partition whose log has been read to its end.
    fn finish_load(&mut self, now: Now, partition: i32, epoch: LeaderEpoch);
    /// Another broker leads the partition, or it is gone: every waiting request gets an error.
    fn unload(&mut self, partition: i32);
    /// The epoch in which this broker owns or loads the partition.
    fn epoch_of(&self, partition: i32) -> Option<LeaderEpoch>;
}
