//! Common parts of the tools that produce: the producer's settings, and records that are made on a thread and sent as
//! they come.
#![allow(
    clippy::disallowed_methods,
    reason = "starts the thread that makes records, which goes by the clock"
)]

use std::time::{Duration, Instant};

use proto::kafka::Str;
use proto::records::Compression;
use proto_client::kafka_client::cluster::parse_addresses;
use proto_client::kafka_client::partitioner::Partitioner;
use proto_client::kafka_client::producer::{
    Acked, Producer, ProducerOptions, ProducerRecord, Undelivered,
};
use proto_client::kafka_client::reports::REPORT_AFTER;
use proto_client::kafka_client::transactions::TransactionOptions;
use proto_client::kafka_client::{Cluster, Options as ClientOptions, Security};
use proto_runtime::process::clock::now_ms;
use tokio::sync::mpsc;

use super::settings::Settings;
use crate::errors::Failure;

/// Records that may wait between the thread and the producer.
const MAX_QUEUED_RECORDS: usize = 4096;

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

    let mut time = |key, unset| -> Result<Duration, Failure> {
        Ok(set.flag_or_key_duration(key, None)?.unwrap_or(unset))
    };
    Ok(ProducerOptions {
        acks,
        compression,
        retry_backoff: time("retry.backoff.ms", base.retry_backoff)?,
        retry_backoff_max: time("retry.backoff.max.ms", base.retry_backoff_max)?,
        metadata_max_age: time("metadata.max.age.ms", base.metadata_max_age)?,
        request_timeout: time("request.timeout.ms", base.request_timeout)?,
        max_block: time("max.block.ms", base.max_block)?,
        delivery_timeout: time("delivery.timeout.ms", base.delivery_timeout)?,
        batch_size: set.parse_value("batch.size")?.unwrap_or(base.batch_size),
        max_request_size: set.parse_value("max.request.size")?.unwrap_or(base.max_request_size),
        buffer_memory: set.parse_value("buffer.memory")?.unwrap_or(base.buffer_memory),
        retries: set.parse_value("retries")?.unwrap_or(base.retries),
        idempotence: idempotence.unwrap_or(acks == -1),
        partitioner: read_partitioner(set)?,
        keep_acked: false,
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
        transaction_timeout: timeout.unwrap_or(Duration::from_secs(60)),
        retry_backoff: producer.retry_backoff,
        max_block: producer.max_block,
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
    let mut cluster = Cluster::new(addresses, client);
    cluster.check().await?;
    let seed = now_ms() as u64;
    Ok(Producer::new(cluster, topic, options, seed))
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

/// Makes records on a thread, at that pace, until `next` returns `None`.
pub(crate) fn make_records(
    pace: Pace,
    mut next: impl FnMut(u64) -> Option<ProducerRecord> + Send + 'static,
) -> mpsc::Receiver<ProducerRecord> {
    let (sender, receiver) = mpsc::channel(MAX_QUEUED_RECORDS);
    std::thread::spawn(move || {
        for number in 0.. {
            let wait = pace.wait(number);
            if !wait.is_zero() {
                std::thread::sleep(wait);
            }
            let Some(record) = next(number) else {
                return;
            };
            if sender.blocking_send(record).is_err() {
                return;
            }
        }
    });
    receiver
}

/// Result of sent records.
pub(crate) enum Sent {
    Acked(Acked),
    Lost(Undelivered),
}

/// Sends records as they come: those that arrive while others are under way go together.
pub(crate) async fn send_all(
    producer: &mut Producer,
    records: &mut mpsc::Receiver<ProducerRecord>,
    mut tell: impl FnMut(Sent),
) {
    let mut arrived = Vec::new();
    while records.recv_many(&mut arrived, MAX_QUEUED_RECORDS).await > 0 {
        for record in arrived.drain(..) {
            send(producer, record, &mut tell).await;
        }
        flush(producer, &mut tell).await;
    }
}

/// Sends the records in transactions. One that is as old as `duration` when a record was sent is
/// committed.
pub(crate) async fn send_in_transactions(
    producer: &mut Producer,
    records: &mut mpsc::Receiver<ProducerRecord>,
    duration: Duration,
    mut tell: impl FnMut(Sent),
) -> Result<(), Failure> {
    let mut arrived = Vec::new();
    let mut open: Option<Instant> = None;
    while records.recv_many(&mut arrived, MAX_QUEUED_RECORDS).await > 0 {
        for record in arrived.drain(..) {
            let begun = *open.get_or_insert_with(Instant::now);
            send(producer, record, &mut tell).await;
            if begun.elapsed() >= duration {
                commit(producer, &mut tell).await?;
                open = None;
            }
        }
        flush(producer, &mut tell).await;
    }
    commit(producer, &mut tell).await
}

async fn commit(producer: &mut Producer, tell: &mut impl FnMut(Sent)) -> Result<(), Failure> {
    flush(producer, tell).await;
    let committed = producer.commit_transaction().await;
    committed.map_err(|error| Failure::new(error.to_string()))
}

async fn send(producer: &mut Producer, record: ProducerRecord, tell: &mut impl FnMut(Sent)) {
    match producer.send(record).await {
        Ok(true) => flush(producer, tell).await,
        Ok(false) => {}
        Err(lost) => tell(Sent::Lost(lost)),
    }
}

pub(crate) async fn flush(producer: &mut Producer, tell: &mut impl FnMut(Sent)) {
    let lost = producer.flush().await;
    producer.take_acked().into_iter().map(Sent::Acked).for_each(&mut *tell);
    lost.into_iter().map(Sent::Lost).for_each(tell);
}
