//! `kafka-console-producer`: each line of standard input becomes a record (Java: `ConsoleProducer`).
//!
//! Lines are sent as they come: those that arrive while a request is under way make the next
//! batch, so a line never waits for a timer.
#![allow(clippy::disallowed_methods, reason = "a thread reads standard input")]

pub(super) mod options;
mod reader;

use std::cell::Cell;
use std::collections::HashMap;
use std::io::{BufRead, BufReader, IsTerminal, Write};

use bytes::{Bytes, BytesMut};
use proto::kafka::ErrorCode;
use proto_client::kafka_client::producer::{DeliveryError, ProducerRecord, Undelivered};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::console::Piped;
use tokio::sync::mpsc;

use self::options::{Options, RunOptions};
use self::reader::LineReader;
use crate::errors::Failure;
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
    match produce(&options).await {
        Ok(lost) => i32::from(lost > 0),
        Err(failure) => {
            eprintln!("{failure}");
            1
        }
    }
}

/// Produces the records, and returns the number of lost ones.
async fn produce(options: &Options) -> Result<usize, Failure> {
    let RunOptions { servers, client_id, topic, producer, security } = options.check()?;
    let mut reader = LineReader::new(&reader_properties(options)?)?;
    let mut producer = connect(&servers, &client_id, &topic, producer, security).await?;
    let mut lines = stdin_lines();
    let lost = Cell::new(0);
    let mut tell = |sent| {
        if let Sent::Lost(undelivered) = sent {
            lost.set(lost.get() + report_lost(&topic, &undelivered));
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

            if options.sync {
                flush(&mut producer, &mut tell).await;
                if lost.get() > 0 {
                    break 'read;
                }
            }
        }
    }

    flush(&mut producer, &mut tell).await;
    unreadable.map_or(Ok(lost.get()), Err)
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

fn report_lost(topic: &str, lost: &Undelivered) -> usize {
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
    lost.records.len()
}

/// Lines of standard input, as many at a time as have arrived. An error of the input comes last.
fn stdin_lines() -> mpsc::Receiver<Vec<Result<Bytes, Failure>>> {
    let (sender, receiver) = mpsc::channel(16);
    std::thread::spawn(move || {
        let prompt = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        let input = BufReader::new(Piped::new(std::io::stdin().lock()));
        let give = |lines| sender.blocking_send(lines).is_ok();

        let read = read_lines(input, prompt, |lines| give(lines.into_iter().map(Ok).collect()));
        if let Err(error) = read {
            let message = format!("The rest of the input cannot be read, and is not sent: {error}");
            give(vec![Err(Failure::new(message))]);
        }
    });
    receiver
}

fn read_lines(
    mut input: impl BufRead,
    prompt: bool,
    mut give: impl FnMut(Vec<Bytes>) -> bool,
) -> std::io::Result<()> {
    let mut pending = BytesMut::new();
    let show = |count: usize| -> std::io::Result<()> {
        if prompt {
            let mut out = std::io::stdout().lock();
            out.write_all(">".repeat(count).as_bytes())?;
            out.flush()?;
        }
        Ok(())
    };

    show(1)?;
    // A carriage return ends a line, and so does the line feed that may follow it.
    let mut after_return = false;
    loop {
        let chunk = input.fill_buf()?;
        let taken = chunk.len();
        let mut lines = Vec::new();
        let mut rest = chunk;
        while let Some(at) = rest.iter().position(|b| matches!(b, b'\n' | b'\r')) {
            let second_half = at == 0 && rest[at] == b'\n' && after_return;
            after_return = rest[at] == b'\r';
            if !second_half {
                pending.extend_from_slice(&rest[..at]);
                lines.push(pending.split().freeze());
            }
            rest = &rest[at + 1..];
        }

        pending.extend_from_slice(rest);
        after_return &= rest.is_empty();
        input.consume(taken);
        let at_end = taken == 0;
        if at_end && !pending.is_empty() {
            lines.push(pending.split().freeze());
        }

        let count = lines.len();
        if count > 0 && !give(lines) || at_end {
            return Ok(());
        }
        show(count)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_as_in_java() {
        let mut all = Vec::new();
        let input = std::io::BufReader::with_capacity(2, &b"a\r\nb\n\nc\rd"[..]);
        read_lines(input, false, |lines| {
            all.extend(lines);
            true
        })
        .unwrap();
        assert_eq!(all, ["a", "b", "", "c", "d"].map(Bytes::from));
    }
}
