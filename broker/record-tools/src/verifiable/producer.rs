//! `kafka-verifiable-producer`: sends numbers, and prints which arrived.

use broker_common::flags::{options, takes_value};
use bytes::Bytes;
use proto_client::kafka_client::producer::ProducerRecord;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::console::is_output_lost;
use proto_runtime::process::signals::Interrupt;
use serde_json::json;
use tokio::time::timeout;

use super::{json_string, print_event};
use crate::errors::Failure;
use crate::shared::closing::{CLOSE_TIME, END_TIME};
use crate::shared::options::{ALWAYS, Parser, run_tool};
use crate::shared::producing::{
    Pace, Sent, connect, flush, make_records, producer_options, send_all,
};
use crate::shared::settings::Settings;
use crate::shared::status::note_failure;

const ABOUT: &str = "This tool produces increasing integers to the specified topic and prints JSON metadata to stdout on each \
            \"send\" request, making externally visible which messages have been acked and which have not.";

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to produce to").needed_with(ALWAYS),
        bootstrap_server: Option<String> = takes_value("SERVERS", "Brokers to connect to: host:port, separated by commas"),
        broker_list: Option<String> = takes_value("SERVERS", "Former name of --bootstrap-server"),
        max_messages: Option<i64> = takes_value(
            "COUNT",
            "Number of messages to send. The default of -1 sends until a signal arrives",
        ),
        throughput: Option<i64> = takes_value("RATE", "Messages per second. The default of -1 sets no limit"),
        acks: Option<i16> = takes_value("ACKS", "Acknowledgements to wait for: 0, 1 or -1 (the default)"),
        producer_config: Option<String> = takes_value("FILE", "Property file for the producer. Also named --command-config")
            .named("producer.config").or_named("command-config"),
        message_create_time: Option<i64> = takes_value(
            "MS",
            "Timestamp of the first record. Later records add the time since then",
        ),
        value_prefix: Option<i32> = takes_value("NUMBER", "Number to put before each value, separated by a dot"),
        repeating_keys: Option<u64> = takes_value("COUNT", "Use the numbers from 0 to COUNT - 1 as keys, in a cycle"),
    }
}

pub(crate) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::Argparse4j, ABOUT, args, async |options: Options| produce(&options).await)
        .await
}

/// The record of a number.
fn record(number: u64, begun: i64, options: &Options) -> ProducerRecord {
    let now = now_ms();
    let value = match options.value_prefix {
        Some(prefix) => format!("{prefix}.{number}"),
        None => number.to_string(),
    };
    let keys = options.repeating_keys.filter(|keys| *keys > 0);
    let created = options.message_create_time.filter(|time| *time != -1);
    ProducerRecord {
        timestamp: created.map_or(now, |first| first + now - begun),
        key: keys.map(|keys| Bytes::from((number % keys).to_string())),
        value: Some(Bytes::from(value)),
        ..ProducerRecord::default()
    }
}

async fn produce(options: &Options) -> Result<i32, Failure> {
    let servers = options.bootstrap_server.as_ref();
    let servers = servers.or(options.broker_list.as_ref()).ok_or_else(|| {
        Failure::new("one of the arguments --bootstrap-server --broker-list is required")
    })?;
    let mut set = Settings::load(options.producer_config.as_deref(), "producer.config", &[])?;
    set.set_default("acks", options.acks.unwrap_or(-1));
    // what fails is to be seen
    set.set_default("retries", 0);
    let producing = producer_options(&mut set)?;
    let client_id = set.get("client.id").unwrap_or("producer-1").to_owned();
    set.get("bootstrap.servers");
    let security = set.finish()?;
    let topic = options.topic.clone().unwrap_or_default();
    let mut interrupt = Interrupt::listen(END_TIME)?;
    let mut producer = connect(servers, &client_id, &topic, producing, security).await?;
    print_event("startup_complete", &[]);

    let throughput = options.throughput.unwrap_or(-1);
    let begun = now_ms();
    let most = options.max_messages.unwrap_or(-1);
    let most = u64::try_from(most).unwrap_or(u64::MAX);
    let mut records = {
        let options = options.clone();
        make_records(Pace::new(throughput as f64), move |number| {
            // A run without a limit has no work to finish after its reader has ended.
            let is_abandoned = most == u64::MAX && is_output_lost();
            (number < most && !is_abandoned).then(|| record(number, begun, &options))
        })
    };
    let mut acked = 0;
    let mut lost = 0;
    let mut tell = |sent| match sent {
        Sent::Acked(batch) => {
            acked += batch.records.len();
            for (offset, record) in (batch.base_offset..).zip(&batch.records) {
                let fields = [
                    ("key", json_string(record.key.as_deref())),
                    ("value", json_string(record.value.as_deref())),
                    ("offset", offset.to_string()),
                    ("topic", json!(topic).to_string()),
                    ("partition", batch.partition.to_string()),
                ];
                print_event("producer_send_success", &fields);
            }
        }
        Sent::Lost(undelivered) => {
            lost += undelivered.records.len();
            for record in &undelivered.records {
                let fields = [
                    ("topic", json!(topic).to_string()),
                    ("key", json_string(record.key.as_deref())),
                    ("value", json_string(record.value.as_deref())),
                    (
                        "exception",
                        json!("class org.apache.kafka.common.KafkaException").to_string(),
                    ),
                    ("message", json!(undelivered.reason.to_string()).to_string()),
                ];
                print_event("producer_send_error", &fields);
            }
        }
    };
    let sent = interrupt.run_until_signal(send_all(&mut producer, &mut records, &mut tell)).await;
    let ended = sent.err();
    let flushed = timeout(interrupt.left_of(CLOSE_TIME), flush(&mut producer, &mut tell));
    if interrupt.finish("the results of the last records", flushed).await.is_err() {
        note_failure();
        tracing::warn!("The last records have no result. They may or may not be stored.");
    }
    print_event("shutdown_complete", &[]);
    let seconds = (now_ms() - begun).max(1) as f64 / 1000.0;
    let fields = [
        ("sent", (acked + lost).to_string()),
        ("acked", acked.to_string()),
        ("target_throughput", throughput.to_string()),
        ("avg_throughput", json!(acked as f64 / seconds).to_string()),
    ];
    print_event("tool_data", &fields);
    Ok(ended.unwrap_or(i32::from(lost > 0)))
}
