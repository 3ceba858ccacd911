//! `kafka-e2e-latency`: how long a record takes from a producer to a consumer (Java: `EndToEndLatency`).
#![allow(clippy::disallowed_methods, reason = "measures time")]

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use broker_common::flags::{Table, options, takes_value};
use bytes::Bytes;
use clap::{Arg, Command, ValueHint};
use proto::kafka::Str;
use proto::kafka::messages::create_topics::CreatableTopic;
use proto_client::kafka_client::cluster::parse_addresses;
use proto_client::kafka_client::fetcher::{FetchOptions, Fetcher};
use proto_client::kafka_client::offsets::{LATEST, list_offsets};
use proto_client::kafka_client::producer::{Producer, ProducerRecord};
use proto_client::kafka_client::{Cluster, Options as ClientOptions};
use proto_runtime::process::clock::now_ms;

use crate::errors::Failure;
use crate::shared::options::{
    ALWAYS, AdminClient, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, on_standard_error, run_tool,
};
use crate::shared::producing::{Sent, connect, flush, producer_options};
use crate::shared::settings::Settings;

const USAGE: &str = "USAGE: kafka-e2e-latency.sh broker_list topic num_messages producer_acks message_size_bytes [optional] \
                     properties_file";

/// As long may a record take.
const RECORD_TIMEOUT: Duration = Duration::from_mins(1);

const REQUIRED_ARGUMENTS: [(&str, &str); 5] = [
    ("broker_list", "Brokers to connect to: host:port, separated by commas"),
    ("topic_name", "Topic to send the messages through"),
    ("num_messages", "Number of messages to send"),
    ("producer_acks", "Acknowledgements to wait for: 1 or all"),
    ("message_size_bytes", "Size of a message"),
];
const PROPERTIES_FILE: &str = "properties_file";

// Since Kafka 4.2 the arguments also have names.
options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        topic: Option<String> = takes_value("TOPIC", REQUIRED_ARGUMENTS[1].1).needed_with(ALWAYS),
        num_records: Option<usize> = takes_value("COUNT", REQUIRED_ARGUMENTS[2].1).needed_with(ALWAYS),
        producer_acks: Option<String> = takes_value("ACKS", REQUIRED_ARGUMENTS[3].1).needed_with(ALWAYS),
        record_size: Option<usize> = takes_value("BYTES", REQUIRED_ARGUMENTS[4].1).needed_with(ALWAYS),
        record_key_size: Option<usize> = takes_value("BYTES", "Size of a key (default: no key)"),
        num_headers: Option<usize> = takes_value("COUNT", "Number of headers of a message (default: 0)"),
        record_header_key_size: Option<usize> = takes_value("BYTES", "Size of a header's key (default: 0)"),
        record_header_size: Option<i32> = takes_value("BYTES", "Size of a header's value, or -1 for null (default: 0)"),
        command_config: Option<String> = COMMAND_CONFIG,
    }
}

pub(super) fn command(name: &'static str) -> Command {
    let word = |(id, help)| Arg::new(id).help(help).value_hint(ValueHint::Other);
    let file = Arg::new(PROPERTIES_FILE).help("Property file for the producer and the consumer");
    Options::command(name)
        .args(REQUIRED_ARGUMENTS.map(word))
        .arg(file.value_hint(ValueHint::FilePath))
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if args.first().is_some_and(|first| first.starts_with('-')) {
        return run_tool(Parser::JoptSimple, USAGE, args, run_benchmark).await;
    }

    let result = async { run_benchmark(Options::from_words(&args)?).await };
    result.await.unwrap_or_else(|failure| on_standard_error(&failure.0))
}

impl Options {
    /// Reads the arguments without names, as Kafka took them up to 4.1.
    fn from_words(words: &[String]) -> Result<Self, Failure> {
        let ([servers, topic, count, acks, size] | [servers, topic, count, acks, size, _]) = words
        else {
            return Err(Failure::new(USAGE));
        };
        let number = |text: &str| {
            text.parse::<usize>().map_err(|_| Failure(format!("For input string: \"{text}\"")))
        };

        Ok(Self {
            bootstrap_server: Some(servers.clone()),
            topic: Some(topic.clone()),
            num_records: Some(number(count)?),
            producer_acks: Some(acks.clone()),
            record_size: Some(number(size)?),
            record_key_size: None,
            num_headers: None,
            record_header_key_size: None,
            record_header_size: None,
            command_config: words.get(5).filter(|file| !file.trim().is_empty()).cloned(),
        })
    }

    fn make_record(&self, number: usize) -> ProducerRecord {
        let letter = b'A' + (number % 26) as u8;
        let filled = |size: usize| Bytes::from(vec![letter; size]);

        let header_key = filled(self.record_header_key_size.unwrap_or(0));
        let header_value = usize::try_from(self.record_header_size.unwrap_or(0)).ok().map(filled);
        ProducerRecord {
            timestamp: now_ms(),
            key: self.record_key_size.map(filled),
            value: self.record_size.map(filled),
            headers: vec![(header_key, header_value); self.num_headers.unwrap_or(0)],
        }
    }
}

async fn run_benchmark(options: Options) -> Result<i32, Failure> {
    let servers = options.bootstrap_server.as_deref().unwrap_or_default();
    let topic = options.topic.as_deref().unwrap_or_default();
    let count = options.num_records.unwrap_or_default();
    let acks = options.producer_acks.as_deref().unwrap_or_default();
    if !["1", "all"].contains(&acks) {
        return Err(Failure::new(
            "Latency testing requires synchronous acknowledgement. Please use 1 or all",
        ));
    }

    let mut set = Settings::load(options.command_config.as_deref(), "properties_file", &[])?;
    set.override_with_flag("acks", "producer_acks", Some(acks));
    let producing = producer_options(&mut set)?;
    let client_id = set.get("client.id").unwrap_or("e2e-latency").to_owned();
    set.get("bootstrap.servers");
    let security = set.finish()?;
    let mut producer = connect(servers, &client_id, topic, producing, security.clone()).await?;
    let client =
        ClientOptions { client_id: Str::from(&client_id), security, ..ClientOptions::default() };
    let admin = AdminClient {
        addresses: parse_addresses(servers)?,
        options: client,
        api_timeout: RECORD_TIMEOUT,
    };
    let cluster = admin.connect().await?;

    let partitions = ensure_topic(&cluster, topic).await?;
    let times: BTreeMap<_, _> = (0..partitions).map(|n| ((Str::from(topic), n), LATEST)).collect();
    let mut fetcher = Fetcher::new(cluster.clone(), FetchOptions::default());
    for (partition, end) in list_offsets(&cluster, times).await? {
        let end = end.map_err(|error| Failure::from_code(error, None))?;
        fetcher.seek(partition, end);
    }
    // The lookup of the leaders is no part of a latency.
    fetcher.advance().await;

    let mut latencies = Vec::with_capacity(count.min(1 << 20));
    for number in 0..count {
        let record = options.make_record(number);
        let latency = measure_round_trip(&mut producer, &mut fetcher, record).await?;
        if number % 1000 == 0 {
            println!("{number}\t{}", millis(latency));
        }
        latencies.push(latency);
    }
    print_results(&mut latencies);
    Ok(0)
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Number of the topic's partitions. Creates the topic if it is missing.
async fn ensure_topic(cluster: &Cluster, topic: &str) -> Result<i32, Failure> {
    let count = |known: &proto::kafka::messages::metadata::MetadataResponse| {
        let topic = known.topics.first().filter(|topic| topic.error_code.is_none());
        topic.map_or(0, |topic| topic.partitions.len() as i32)
    };
    let known = count(&cluster.fetch_metadata(Some(&[topic])).await?);
    if known > 0 {
        return Ok(known);
    }

    println!(
        "Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1"
    );
    let wanted = CreatableTopic {
        name: topic.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let made = cluster.create_topic(wanted, 30_000, false).await?;
    if made.error_code.is_some() {
        println!("Creation of topic {} failed", made.name);
        return Err(Failure::from_code(made.error_code, made.error_message.as_ref()));
    }

    let begun = Instant::now();
    while begun.elapsed() < RECORD_TIMEOUT {
        let known = cluster.fetch_metadata(Some(&[topic])).await?;
        let has_leader = |t: &proto::kafka::messages::metadata::MetadataResponseTopic| {
            t.partitions.iter().all(|partition| partition.leader_id >= 0)
        };
        if count(&known) > 0 && known.topics.iter().all(has_leader) {
            return Ok(count(&known));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(Failure(format!("Topic {topic} has no leader")))
}

/// Sends a record and waits until it is read.
async fn measure_round_trip(
    producer: &mut Producer,
    fetcher: &mut Fetcher,
    record: ProducerRecord,
) -> Result<Duration, Failure> {
    let value = record.value.clone().unwrap_or_default();

    // the request waits at the broker for the record
    fetcher.send_requests();
    let begun = Instant::now();
    let mut result = None;
    producer.send(record).await;
    flush(producer, &mut |sent| result = Some(sent)).await;
    if let Some(Sent::Lost(lost)) = result {
        return Err(Failure(lost.reason.to_string()));
    }
    while !fetcher.has_records() {
        let limit = RECORD_TIMEOUT.saturating_sub(begun.elapsed());
        if limit.is_zero() {
            let ms = RECORD_TIMEOUT.as_millis();
            return Err(Failure(format!(
                "poll() timed out before finding a result (timeout:[{ms}])"
            )));
        }
        fetcher.advance().await;
    }
    let latency = begun.elapsed();
    let mut read = Vec::new();
    let drained = fetcher.drain_records(&mut |message| {
        read.push(message.record.value.map(Bytes::copy_from_slice).unwrap_or_default());
        ControlFlow::Continue(())
    });
    drained.map_err(|error| Failure(error.to_string())).map(drop)?;
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    match &read[..] {
        [one] if *one == value => Ok(latency),
        [one] => Err(Failure(format!(
            "The message read [{}] did not match the message sent [{}]",
            text(one),
            text(&value)
        ))),
        more => Err(Failure(format!(
            "Only one result was expected during this test. We found [{}]",
            more.len()
        ))),
    }
}

fn print_results(latencies: &mut [Duration]) {
    if latencies.is_empty() {
        return;
    }
    let total: Duration = latencies.iter().sum();
    println!("Avg latency: {:.4} ms", millis(total) / latencies.len() as f64);
    latencies.sort_unstable();
    let at = |part: f64| latencies[(latencies.len() as f64 * part) as usize].as_millis();
    println!("Percentiles: 50th = {}, 99th = {}, 99.9th = {}", at(0.5), at(0.99), at(0.999));
}
