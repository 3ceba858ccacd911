//! Transactions, one after the other, with the requests that a transactional producer of Java's sends.
//!
//! The load "transactions": one producer commits one batch at a time. It asks for the next transaction after 0.1 ms, while the Java
//! producer waits 20 ms.

#![allow(clippy::disallowed_methods, reason = "a load generator reads the clock")]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::{BatchBuilder, BatchOptions};

use crate::installation::Single;
use crate::measure::{Kind, Measured, compare};
use crate::plan::Plan;
use crate::program::Each;
use crate::report::Report;

pub(crate) const LOAD: &str = "transactions of 100 records";
pub(crate) const CPU: &str = "CPU us/transaction";
const RECORDS: i32 = 100;
const TOPIC: &str = "transactions";
const ID: &str = "bench";

/// For the first answer of a coordinator whose topic has yet to be made.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) fn run(plan: &Plan, brokers: &Each<Single>, report: &mut Report) -> Result<()> {
    let mut sides = brokers.try_map(|_, Single { broker, .. }| {
        Ok(Measured::new([broker], Producer::prepare(broker.addr)?))
    })?;
    let rounds = compare(plan, &mut sides, Kind::Counted, &Producer::run)?;
    report.add(LOAD, CPU, &rounds, Round::cpu_us_per_operation);
    report.add_latencies(LOAD, &rounds);
    Ok(())
}

/// A transactional producer.
#[derive(Debug)]
struct Producer {
    load: KafkaLoad,
    id: i64,
    epoch: i16,
    /// of the next record
    sequence: i32,
}

impl Producer {
    fn prepare(addr: SocketAddr) -> Result<Self> {
        let mut load = KafkaLoad::prepare(addr, TOPIC)?;
        load.await_append()?;
        let find = FindCoordinatorRequest {
            key: ID.into(),
            key_type: 1,
            ..FindCoordinatorRequest::default()
        };
        let init = InitProducerIdRequest {
            transactional_id: Some(ID.into()),
            transaction_timeout_ms: 60_000,
            ..InitProducerIdRequest::default()
        };
        let begun = Instant::now();
        loop {
            // The question alone makes the coordinator's topic.
            load.call(3, &find)?;
            let given = load.call(4, &init)?;
            if given.error_code == ErrorCode::NONE {
                return Ok(Self {
                    load,
                    id: given.producer_id,
                    epoch: given.producer_epoch,
                    sequence: 0,
                });
            }
            let code = given.error_code;
            ensure!(begun.elapsed() < FIRST_ANSWER_TIMEOUT, "no producer id: {code:?}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn run(&mut self, until: Until) -> Result<Round> {
        let mut round = Round::default();
        let start = Instant::now();
        while until.left(start, round.operations) > 0 {
            let begun = Instant::now();
            self.begin()?;
            self.produce()?;
            self.commit()?;
            let took = begun.elapsed().as_micros();
            round.latencies.push(took.min(u32::MAX as u128) as u32);
            round.operations += 1;
        }
        round.elapsed = start.elapsed();
        round.latencies.sort_unstable();
        Ok(round)
    }

    /// Names the partition. The coordinator lets it in when the transaction before is over everywhere. Java's producer
    /// asks again after 20 ms. This one does so at first after 0.1 ms, so that the broker's own time shows.
    fn begin(&mut self) -> Result<()> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: TOPIC.into(),
                partitions: vec![0],
                ..AddPartitionsToTxnTopic::default()
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        let mut pause = Duration::from_micros(100);
        while pause < FIRST_ANSWER_TIMEOUT {
            let answer = self.load.call(3, &request)?;
            let topics = answer.results_by_topic_v3_and_below.iter();
            let mut partitions = topics.flat_map(|topic| &topic.results_by_partition);
            let partition = partitions.next().context("an answer without partitions")?;
            match ErrorCode(partition.partition_error_code) {
                ErrorCode::NONE => return Ok(()),
                ErrorCode::CONCURRENT_TRANSACTIONS => std::thread::sleep(pause),
                code => bail!("the partition is not let in: {code:?}"),
            }
            pause *= 2;
        }
        bail!("a transaction does not end")
    }

    fn produce(&mut self) -> Result<()> {
        let mut batch = BatchBuilder::new(BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: self.sequence,
            transactional: true,
            ..BatchOptions::default()
        });
        let now_ms = kafka_load::now_ms()?;
        for _ in 0..RECORDS {
            batch.append(now_ms, None, Some(&[b'x'; 1_000]), std::iter::empty());
        }
        let mut request = kafka_load::append(TOPIC, -1, [(0, batch.build()?)]);
        request.transactional_id = Some(ID.into());
        let answer = self.load.call(kafka_load::PRODUCE, &request)?;
        self.sequence += RECORDS;
        kafka_load::all_taken(&answer)
    }

    fn commit(&mut self) -> Result<()> {
        let request = EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: true,
            ..EndTxnRequest::default()
        };
        let code = self.load.call(3, &request)?.error_code;
        ensure!(code == ErrorCode::NONE, "no commit: {code:?}");
        Ok(())
    }
}
