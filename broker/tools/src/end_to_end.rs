//! `kafka-e2e-latency`: how long a record takes from a producer to a consumer (Java: `EndToEndLatency`).
#![allow(clippy::disallowed_methods, reason = "measures time")]

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use broker_common::arguments::print_version;
use broker_common::flags::{options, takes_value};
use bytes::Bytes;
use clap::{Arg, Command, ValueHint};
use proto::kafka::Str;
use proto::kafka::messages::create_topics::CreatableTopic;
use proto_client::kafka_client::admin::retry::list_offsets;
use proto_client::kafka_client::cluster::parse_addresses;
use proto_client::kafka_client::fetcher::{FetchOptions, Fetcher};
use proto_client::kafka_client::offsets::LATEST;
use proto_client::kafka_client::producer::{Producer, ProducerRecord};
use proto_client::kafka_client::{Cluster, Options as ClientOptions};
use proto_runtime::process::clock::now_ms;
use tokio::time::timeout;

use crate::errors::Failure;
use crate::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, on_standard_error, run_tool,
};
use crate::shared::producing::{connect, producer_options};
use crate::shared::settings::Settings;

const USAGE: &str = "USAGE: kafka-e2e-latency.sh broker_list topic num_messages producer_acks message_size_bytes [optional] \
                     properties_file";

/// As long may a record take.
const RECORD_TIMEOUT: Duration = Duration::from_secs(60);

const REQUIRED_ARGUMENTS: [(&str, &str); 5] = [
    ("broker_list", "Brokers to connect to: host:port, separated by commas"),
    ("topic", "Topic to send the messages through"),
    ("num_messages", "Number of messages to send"),
    ("producer_acks", "Acknowledgements to wait for: 1 or all"),
    ("message_size_bytes", "Size of a message"),
];
const PROPERTIES_FILE: &str = "properties_file";

// Since Kafka 4.2 the arguments also have names.
options! {
    NamedArguments {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        topic: Option<String> = takes_value("TOPIC", REQUIRED_ARGUMENTS[1].1).needed_with(ALWAYS),
        num_records: Option<String> = takes_value("COUNT", REQUIRED_ARGUMENTS[2].1).needed_with(ALWAYS),
        producer_acks: Option<String> = takes_value("ACKS", REQUIRED_ARGUMENTS[3].1).needed_with(ALWAYS),
        record_size: Option<String> = takes_value("BYTES", REQUIRED_ARGUMENTS[4].1).needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
    }
}

pub(super) fn command(name: &'static str) -> Command {
    let required = |(id, help)| Arg::new(id).help(help).required(true).value_hint(ValueHint::Other);
    let file = Arg::new(PROPERTIES_FILE).help("Property file for the producer and the consumer");
    Command::new(name)
        .disable_help_flag(true)
        .args(REQUIRED_ARGUMENTS.map(required))
        .arg(file.value_hint(ValueHint::FilePath))
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if args == ["--version"] {
        return print_version();
    }
    if args.iter().any(|arg| arg.starts_with("--bootstrap-server")) {
        return run_tool((Parser::JoptSimple, USAGE), args, run_named).await;
    }

    // This form has no options, so "--" makes every argument a value.
    let args = ["", "--"].map(str::to_owned).into_iter().chain(args);
    let Ok(matches) = command("").try_get_matches_from(args) else {
        return on_standard_error(USAGE);
    };
    let value = |id| matches.get_one::<String>(id).map_or("", String::as_str);
    let values = REQUIRED_ARGUMENTS.map(|(id, _)| value(id));
    let file = Some(value(PROPERTIES_FILE)).filter(|file| !file.trim().is_empty());
    match check_and_run(values, file).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

async fn run_named(named: NamedArguments) -> Result<i32, Failure> {
    let values = [
        &named.bootstrap_server,
        &named.topic,
        &named.num_records,
        &named.producer_acks,
        &named.record_size,
    ];
    let values = values.map(|value| value.as_deref().unwrap_or_default());
    check_and_run(values, named.command_config.as_deref()).await?;
    Ok(0)
}

/// Runs the test with the values of [`REQUIRED_ARGUMENTS`].
async fn check_and_run(values: [&str; 5], file: Option<&str>) -> Result<(), Failure> {
    let [servers, topic, count, acks, size] = values;
    let number = |text: &str| {
        text.parse::<usize>().map_err(|_| Failure(format!("For input string: \"{text}\"")))
    };
    let count = number(count)?;
    let size = number(size)?;
    if !["1", "all"].contains(&acks) {
        return Err(Failure::new(
            "Latency testing requires synchronous acknowledgement. Please use 1 or all",
        ));
    }

    run_benchmark(servers, topic, (count, size), acks, file).await
}

async fn run_benchmark(
    servers: &str,
    topic: &str,
    (count, size): (usize, usize),
    acks: &str,
    file: Option<&str>,
) -> Result<(), Failure> {
    let mut set = Settings::load(file, "properties_file", &[])?;
    set.override_with_flag("acks", "producer_acks", Some(acks));
    let producing = producer_options(&mut set)?;
    let client_id = set.get("client.id").unwrap_or("e2e-latency").to_owned();
    set.get("bootstrap.servers");
    let security = set.finish()?;
    let mut producer = connect(servers, &client_id, topic, producing, security.clone()).await?;
    let client =
        ClientOptions { client_id: Str::from(&client_id), security, ..ClientOptions::default() };
    let mut cluster = Cluster::new(parse_addresses(servers)?, client);
    let partitions = ensure_topic(&mut cluster, topic).await?;
    let times: BTreeMap<_, _> = (0..partitions).map(|n| ((Str::from(topic), n), LATEST)).collect();
    let mut fetcher = Fetcher::new(cluster, FetchOptions::default());
    for (partition, end) in list_offsets(fetcher.cluster(), times).await? {
        let end = end.map_err(|error| Failure::from_code(error, None))?;
        fetcher.seek(partition, end);
    }
    let mut latencies = Vec::with_capacity(count.min(1 << 20));
    for number in 0..count {
        let letter = b'A' + (number % 26) as u8;
        let latency =
            measure_round_trip(&mut producer, &mut fetcher, Bytes::from(vec![letter; size]))
                .await?;
        if number % 1000 == 0 {
            println!("{number}\t{}", millis(latency));
        }
        latencies.push(latency);
    }
    print_results(&mut latencies);
    Ok(())
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Number of the topic's partitions. Creates the topic if it is missing.
async fn ensure_topic(cluster: &mut Cluster, topic: &str) -> Result<i32, Failure> {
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
    value: Bytes,
) -> Result<Duration, Failure> {
    // the request waits at the broker for the record
    fetcher.start().await?;
    let begun = Instant::now();
    let record = ProducerRecord {
        value: Some(value.clone()),
        timestamp: now_ms(),
        ..ProducerRecord::default()
    };
    let sent = producer.send(record).await;
    let lost = sent.err().into_iter().chain(producer.flush().await).next();
    if let Some(lost) = lost {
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
        fetcher.start().await?;
        // one that brings nothing is followed by the next
        let _ = timeout(limit.min(Duration::from_secs(1)), fetcher.receive()).await;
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
