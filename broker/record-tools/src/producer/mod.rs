//! `kafka-console-producer`: each line of standard input becomes a record (Java: `ConsoleProducer`).
//!
//! Lines are sent as they come: those that arrive while a request is under way make the next
//! batch, so a line never waits for a timer.

mod input;
pub(super) mod options;
mod reader;

use std::cell::Cell;
use std::collections::HashMap;
use std::pin::pin;

use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto_client::kafka_client::producer::{DeliveryError, Producer, ProducerRecord, Undelivered};
use proto_client::kafka_client::reports::REPORT_AFTER;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::signals::Interrupt;
use tokio::time::timeout;

use self::input::{Lines, read_stdin};
use self::options::{Options, RunOptions};
use self::reader::LineReader;
use crate::errors::Failure;
use crate::shared::closing::{CLOSE_TIME, END_TIME};
use crate::shared::options::{Tool, on_standard_error, parse};
use crate::shared::producing::{Sent, connect, flush, receive, send};
use crate::shared::settings::Settings;

const TOOL: Tool = Tool {
    about: "This tool helps to read data from standard input and publish it to Kafka.",
    alone: None,
    bad_value: on_standard_error,
};

pub async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    produce(&options).await.unwrap_or_else(|failure| on_standard_error(&failure.0))
}

/// Returns the exit code.
async fn produce(options: &Options) -> Result<i32, Failure> {
    let RunOptions { servers, client_id, topic, producer, security } = options.check()?;
    let reader = LineReader::new(&reader_properties(options)?)?;
    let producer = connect(&servers, &client_id, &topic, producer, security).await?;
    let mut interrupt = Interrupt::listen(END_TIME)?;
    let (lines, stop_input) = read_stdin()?;

    let delivery = Delivery { topic, is_sync: options.sync, ..Delivery::default() };
    let mut work = pin!(delivery.send_lines(producer, lines, reader));
    let signal = match interrupt.run_until_signal(&mut work).await {
        Ok(ended) => return ended.map(|()| i32::from(delivery.has_lost_lines.get())),
        Err(signal) => signal,
    };

    // An address at which no broker has ever answered is not worth a long wait.
    drop(stop_input);
    let limit = interrupt.left_of(CLOSE_TIME);
    let rest = async {
        match timeout(REPORT_AFTER, &mut work).await {
            Ok(ended) => Some(ended),
            Err(_) if delivery.has_found_topic.get() => Some(work.await),
            Err(_) => None,
        }
    };
    match interrupt.finish("the brokers to store the last lines", timeout(limit, rest)).await {
        Ok(Some(Ok(()))) => {}
        Ok(Some(Err(failure))) => eprintln!("{failure}"),
        Ok(None) | Err(_) => {
            tracing::error!("No broker has confirmed the last lines, so they may not be stored.");
        }
    }
    Ok(signal)
}

/// The way of the lines to their topic.
#[derive(Default)]
struct Delivery {
    topic: String,
    is_sync: bool,
    has_found_topic: Cell<bool>,
    has_lost_lines: Cell<bool>,
}

impl Delivery {
    /// Returns when each line has its result. An error is about a line that cannot be read.
    async fn send_lines(
        &self,
        mut producer: Producer,
        mut lines: Lines,
        mut reader: LineReader,
    ) -> Result<(), Failure> {
        let mut tell = |sent| {
            if let Sent::Lost(undelivered) = sent {
                self.has_lost_lines.set(true);
                report_lost(&self.topic, &undelivered);
            }
        };
        let mut unreadable = None;

        'read: while let Some(chunks) = receive(&mut producer, &mut lines, &mut tell).await {
            for line in chunks.into_iter().flatten() {
                match line.and_then(|line| reader.read(&line, now_ms())) {
                    Ok(record) => send(&mut producer, record, &mut tell).await,
                    Err(failure) => {
                        unreadable = Some(failure);
                        break 'read;
                    }
                }

                // The producer takes a record only when it knows the partitions.
                if !producer.is_idle() {
                    self.has_found_topic.set(true);
                }

                if self.is_sync {
                    flush(&mut producer, &mut tell).await;
                    if self.has_lost_lines.get() {
                        break 'read;
                    }
                }
            }
        }

        flush(&mut producer, &mut tell).await;
        unreadable.map_or(Ok(()), Err)
    }
}

fn reader_properties(options: &Options) -> Result<HashMap<String, String>, Failure> {
    match options.line_reader.as_deref() {
        None
        | Some(
            "kafka.tools.ConsoleProducer$LineMessageReader"
            | "org.apache.kafka.tools.LineMessageReader",
        ) => {}
        Some(other) => {
            return Err(Failure::new(format!(
                "--line-reader {other}: only kafka.tools.ConsoleProducer$LineMessageReader is here"
            )));
        }
    }

    const KEYS: [&str; 8] = [
        "parse.key",
        "key.separator",
        "parse.headers",
        "headers.delimiter",
        "headers.separator",
        "headers.key.separator",
        "ignore.error",
        "null.marker",
    ];

    let file = options.reader_config.as_deref();
    let mut set = Settings::load_as_written(file, "property", &options.property)?;
    let pick = |key: &&str| Some(((*key).to_owned(), set.get(key)?.to_owned()));
    let properties = KEYS.iter().filter_map(pick).collect();
    set.finish()?;
    Ok(properties)
}

/// Advice for an error that concerns the topic: an addition to the messages of Java's tool.
fn advice_for(reason: &DeliveryError) -> &'static str {
    match reason {
        DeliveryError::Code(ErrorCode::MESSAGE_TOO_LARGE) => {
            ": the topic takes no more at once than its max.message.bytes, which is the broker's message.max.bytes \
             where it has none of its own"
        }
        DeliveryError::Code(ErrorCode::INVALID_TOPIC_EXCEPTION) => {
            ": a topic's name has up to 249 letters, digits and any of . _ - and nothing else"
        }
        _ => "",
    }
}

fn report_lost(topic: &str, lost: &Undelivered) {
    let size = |field: &Option<Bytes>| {
        let text = |b: &Bytes| format!("{} bytes", b.len());
        field.as_ref().map_or("null".to_owned(), text)
    };
    for ProducerRecord { key, value, .. } in &lost.records {
        tracing::error!(
            "Error when sending message to topic {topic} with key: {}, value: {} with error: {}{}",
            size(key),
            size(value),
            lost.reason,
            advice_for(&lost.reason)
        );
    }
}
