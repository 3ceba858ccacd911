//! Common parts of the tools that produce: the producer's settings, and records that are made on a thread and sent as
//! they come.
#![allow(
    clippy::disallowed_methods,
    reason = "starts the thread that makes records, which goes by the clock"
)]

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use proto::kafka::Str;
use proto::records::Compression;
use proto_client::kafka_client::cluster::{Backoff, parse_addresses};
use proto_client::kafka_client::partitioner::Partitioner;
pub(crate) use proto_client::kafka_client::producer::Sent;
use proto_client::kafka_client::producer::{
    DEFAULT_MAX_REQUEST_BYTES, Producer, ProducerOptions, ProducerRecord,
};
use proto_client::kafka_client::reports::REPORT_AFTER;
use proto_client::kafka_client::transactions::TransactionOptions;
use proto_client::kafka_client::{Cluster, Options as ClientOptions, Security};
use proto_runtime::process::clock::now_ms;
use tokio::sync::mpsc;

use super::settings::Settings;
use crate::errors::Failure;

/// The memory of the records that the thread makes at a time. They wait for each other, and that counts as their latency.
const MAX_PORTION_BYTES: usize = 256 << 10;

/// Java's `ProducerConfig` from settings.
pub(crate) fn producer_options(set: &mut Settings) -> Result<ProducerOptions, Failure> {
    let base = ProducerOptions::default();
    let codec = set.get("compression.type").unwrap_or("none").to_owned();
    let compression = Compression::from_name(&codec).ok_or_else(|| {
        Failure(format!(
            "Invalid value {codec} for configuration compression.type: String must be one of: none, gzip, snappy, lz4, \
             zstd"
        ))
    })?;

    let acks = match set.get("acks").unwrap_or("-1") {
        "-1" | "all" => -1,
        "0" => 0,
        "1" => 1,
        other => {
            return Err(Failure(format!(
                "Invalid value {other} for configuration acks: String must be one of: all, -1, 0, 1"
            )));
        }
    };

    let idempotence = set.parse_value("enable.idempotence")?;
    if idempotence == Some(true) && acks != -1 {
        tracing::warn!("The configuration 'enable.idempotence' has no effect without acks=all.");
    }

    let max_in_flight = set.parse_value("max.in.flight.requests.per.connection")?;
    if max_in_flight > Some(NonZeroUsize::MIN) {
        tracing::warn!(
            "The configuration 'max.in.flight.requests.per.connection' has no effect above 1 within a partition. This tool has one \
             batch of each partition in flight."
        );
    }

    let request_timeout =
        set.flag_or_key_duration("request.timeout.ms", None)?.unwrap_or(base.request_timeout);
    let delivery_timeout = set.flag_or_key_duration("delivery.timeout.ms", None)?;
    let delivery_timeout = delivery_timeout.unwrap_or(base.delivery_timeout.max(request_timeout));

    let mut time = |key, unset| -> Result<Duration, Failure> {
        Ok(set.flag_or_key_duration(key, None)?.unwrap_or(unset))
    };
    Ok(ProducerOptions {
        acks,
        compression,
        backoff: Backoff {
            first: time("retry.backoff.ms", base.backoff.first)?,
            max: time("retry.backoff.max.ms", base.backoff.max)?,
        },
        metadata_max_age: time("metadata.max.age.ms", base.metadata_max_age)?,
        request_timeout,
        max_block: time("max.block.ms", base.max_block)?,
        delivery_timeout,
        batch_size: set.parse_value("batch.size")?.unwrap_or(base.batch_size),
        max_request_size: set.parse_value("max.request.size")?.or(Some(DEFAULT_MAX_REQUEST_BYTES)),
        max_in_flight: max_in_flight.map_or(base.max_in_flight, NonZeroUsize::get),
        buffer_memory: set.parse_value("buffer.memory")?.unwrap_or(base.buffer_memory),
        retries: set.parse_value("retries")?.unwrap_or(base.retries),
        idempotence: idempotence.unwrap_or(acks == -1),
        partitioner: read_partitioner(set)?,
    })
}

fn read_partitioner(set: &mut Settings) -> Result<Partitioner, Failure> {
    let ignores_keys = set.parse_value("partitioner.ignore.keys")?.unwrap_or(false);
    let Some(class) = set.get("partitioner.class").filter(|class| !class.is_empty()) else {
        return Ok(if ignores_keys { Partitioner::Sticky } else { Partitioner::ByKey });
    };

    Ok(match class.strip_prefix("org.apache.kafka.clients.producer.") {
        Some("RoundRobinPartitioner") => Partitioner::RoundRobin,
        Some("UniformStickyPartitioner") => Partitioner::Sticky,
        Some("internals.DefaultPartitioner") => Partitioner::ByKey,
        _ => {
            tracing::warn!(
                "The configuration 'partitioner.class' names a class that this tool does not have. It uses the default \
                 partitioner."
            );
            Partitioner::ByKey
        }
    })
}

/// Options of a transactional producer.
pub(crate) fn transaction_options(
    set: &mut Settings,
    transactional_id: &str,
    producer: &ProducerOptions,
) -> Result<TransactionOptions, Failure> {
    if producer.acks != -1 {
        return Err(Failure::new(
            "Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence.",
        ));
    }

    if !producer.idempotence {
        return Err(Failure::new(
            "Cannot set a transactional.id without also enabling idempotence.",
        ));
    }

    let timeout = set.flag_or_key_duration("transaction.timeout.ms", None)?;
    Ok(TransactionOptions {
        transactional_id: transactional_id.into(),
        transaction_timeout: timeout.unwrap_or(Duration::from_mins(1)),
    })
}

/// The time in which a broker's own timeout has to reach the producer.
const MAX_ANSWER_DELAY: Duration = Duration::from_secs(2);

/// Fails where trying on would not help.
pub(crate) async fn connect(
    servers: &str,
    client_id: &str,
    topic: &str,
    options: ProducerOptions,
    security: Security,
) -> Result<Producer, Failure> {
    let client = ClientOptions {
        client_id: Str::from(client_id),
        // it tries on
        connect_timeout: REPORT_AFTER,
        // Leaves room for the time that the broker itself may take.
        request_timeout: options.request_timeout + options.request_timeout.min(MAX_ANSWER_DELAY),
        security,
        ..ClientOptions::default()
    };

    let addresses = parse_addresses(servers).map_err(|_| {
        let form = "Please provide valid host:port like host1:9091,host2:9092";
        match servers.trim() {
            "" => Failure(format!("{form}\n bootstrap.servers is not set")),
            _ => Failure(format!("{form}\n {servers} is none")),
        }
    })?;
    let cluster = Cluster::new(addresses, client);
    cluster.check().await?;
    let seed = now_ms() as u64;
    Ok(Producer::new(&cluster, topic, options, seed))
}

/// A rate in records a second. A negative rate means no limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    begun: Instant,
    per_second: f64,
}

impl Pace {
    pub(crate) fn new(per_second: f64) -> Self {
        let begun = Instant::now();
        Self { begun, per_second }
    }

    /// Time until the record of this number is due.
    fn wait(&self, number: u64) -> Duration {
        if self.per_second < 0.0 {
            return Duration::ZERO;
        }
        let due = Duration::try_from_secs_f64(number as f64 / self.per_second);
        due.unwrap_or(Duration::MAX).saturating_sub(self.begun.elapsed())
    }
}

/// The records of a thread. It makes a portion only on request, so none waits outside `buffer.memory`. The exception is the
/// last one of a portion, for which the producer may have to make room, as for the record in Java's `send`.
pub(crate) struct MadeRecords {
    /// the memory that the next portion may take
    requests: mpsc::UnboundedSender<usize>,
    portions: mpsc::Receiver<Vec<ProducerRecord>>,
}

impl MadeRecords {
    /// Waits for a portion while the producer works. Returns `None` after the last one.
    async fn next_portion(
        &mut self,
        producer: &mut Producer,
        tell: &mut impl FnMut(Sent),
    ) -> Option<Vec<ProducerRecord>> {
        self.requests.send(producer.free_memory().min(MAX_PORTION_BYTES)).ok()?;
        receive(producer, &mut self.portions, tell).await?.pop()
    }
}

/// Makes records on a thread, at that pace, until `next` returns `None`. It must then return `None` for good.
pub(crate) fn make_records(
    pace: Pace,
    mut next: impl FnMut(u64) -> Option<ProducerRecord> + Send + 'static,
) -> MadeRecords {
    let (requests, mut rooms) = mpsc::unbounded_channel::<usize>();
    let (sender, portions) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut number = 0;
        while let Some(mut room) = rooms.blocking_recv() {
            std::thread::sleep(pace.wait(number));

            let mut portion = Vec::new();
            while let Some(record) = next(number) {
                number += 1;
                room = room.saturating_sub(record.memory());
                portion.push(record);
                if room == 0 || !pace.wait(number).is_zero() {
                    break;
                }
            }
            if portion.is_empty() || sender.blocking_send(portion).is_err() {
                return;
            }
        }
    });
    MadeRecords { requests, portions }
}

/// Waits for further input while the producer works. Returns `None` at the end of the input.
pub(crate) async fn receive<T>(
    producer: &mut Producer,
    input: &mut mpsc::Receiver<T>,
    tell: &mut impl FnMut(Sent),
) -> Option<Vec<T>> {
    let mut arrived = Vec::new();
    let limit = input.max_capacity();
    // An input that is always ready must leave the connections their turn.
    tokio::task::yield_now().await;
    loop {
        producer.take_results().into_iter().for_each(&mut *tell);
        let wants_more = !producer.is_saturated();
        tokio::select! {
            biased;
            () = producer.advance() => {}
            count = input.recv_many(&mut arrived, limit), if wants_more => return (count > 0).then_some(arrived),
        }
    }
}

/// Sends records as they come: those that arrive while others are under way go together.
pub(crate) async fn send_all(
    producer: &mut Producer,
    records: &mut MadeRecords,
    mut tell: impl FnMut(Sent),
) {
    while let Some(arrived) = records.next_portion(producer, &mut tell).await {
        for record in arrived {
            send(producer, record, &mut tell).await;
        }
    }
    flush(producer, &mut tell).await;
}

/// Sends the records in transactions. One that is as old as `duration` when a record was sent is
/// committed.
pub(crate) async fn send_in_transactions(
    producer: &mut Producer,
    records: &mut MadeRecords,
    duration: Duration,
    mut tell: impl FnMut(Sent),
) -> Result<(), Failure> {
    let mut open: Option<Instant> = None;
    while let Some(arrived) = records.next_portion(producer, &mut tell).await {
        for record in arrived {
            let begun = *open.get_or_insert_with(Instant::now);
            send(producer, record, &mut tell).await;
            if begun.elapsed() >= duration {
                commit(producer, &mut tell).await?;
                open = None;
            }
        }
    }
    commit(producer, &mut tell).await
}

async fn commit(producer: &mut Producer, tell: &mut impl FnMut(Sent)) -> Result<(), Failure> {
    flush(producer, tell).await;
    let committed = producer.commit_transaction().await;
    committed.map_err(|error| Failure::new(error.to_string()))
}

pub(crate) async fn send(
    producer: &mut Producer,
    record: ProducerRecord,
    tell: &mut impl FnMut(Sent),
) {
    producer.send(record).await;
    producer.take_results().into_iter().for_each(tell);
}

/// Waits until each record has its result.
pub(crate) async fn flush(producer: &mut Producer, tell: &mut impl FnMut(Sent)) {
    producer.take_results().into_iter().for_each(&mut *tell);
    while !producer.is_idle() {
        producer.advance().await;
        producer.take_results().into_iter().for_each(&mut *tell);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_delivery_timeout_is_at_least_the_request_timeout() {
        let seconds_with = |pairs: &str| {
            let pairs: Vec<String> = pairs.split_whitespace().map(str::to_owned).collect();
            let mut set = Settings::load(None, "producer-property", &pairs).unwrap();
            producer_options(&mut set).unwrap().delivery_timeout.as_secs()
        };

        assert_eq!(seconds_with(""), 120);
        assert_eq!(seconds_with("request.timeout.ms=200000"), 200);
        assert_eq!(seconds_with("request.timeout.ms=200000 delivery.timeout.ms=8000"), 8);
    }

    #[test]
    fn portion_ends_with_the_record_that_fills_the_room() {
        let record = ProducerRecord { value: Some(vec![0; 1000].into()), ..Default::default() };
        let size = record.memory();
        let mut made =
            make_records(Pace::new(-1.0), move |number| (number < 9).then(|| record.clone()));

        let counts = [0, size * 3, size * 2 + 1, usize::MAX, usize::MAX].map(|room| {
            made.requests.send(room).unwrap();
            made.portions.blocking_recv().map(|portion| portion.len())
        });
        assert_eq!(counts, [Some(1), Some(3), Some(3), Some(2), None]);
    }

    #[test]
    fn record_does_not_wait_for_the_next_one_that_is_due_later() {
        let mut made = make_records(Pace::new(0.001), |_| Some(ProducerRecord::default()));
        made.requests.send(MAX_PORTION_BYTES).unwrap();
        assert_eq!(made.portions.blocking_recv().unwrap().len(), 1);
    }
}
