//! `kafka-console-share-consumer`: prints the records that a share group hands to this member, and acknowledges them (Java:
//! `ConsoleShareConsumer` of 4.3). A record is acknowledged only after it was delivered to standard output.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use broker_common::flags::{flag, options, takes_value};
use proto_client::kafka_client::consumer::ConsumerError;
use proto_client::kafka_client::share_consumer::{Acknowledgement, ShareConsumer};
use proto_runtime::process::signals::Interrupt;
use tokio::time::timeout;

use super::formatter::Formatter;
use super::{TERMINATING, TIMEOUT_EXCEPTION, formatter_properties};
use crate::errors::Failure;
use crate::shared::closing::{
    CLOSE_TIME, END_TIME, MAX_READER_STALL, finish_output, is_reader_behind,
};
use crate::shared::consuming::connect_to_share_group;
use crate::shared::options::{ALWAYS, BOOTSTRAP_SERVER, Parser, run_tool};
use crate::shared::output::{Output, has_reader, report_lost_output, while_read};
use crate::shared::settings::Settings;
use crate::shared::status::note_failure;

const ABOUT: &str = "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.";

/// The default of `group.id` and of `client.id`.
const NAME: &str = "console-share-consumer";
/// The interval at which the records in a pipe get their locks again. By default a group's locks last for at least 15 s.
const RENEW_INTERVAL: Duration = Duration::from_secs(3);

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        topic: Option<String> = takes_value("TOPIC", "Topic to read"),
        group: Option<String> = takes_value("GROUP", "Share group to join. The default is console-share-consumer"),
        max_messages: Option<i32> = takes_value("COUNT", "Stop after this number of messages"),
        timeout_ms: Option<i64> = takes_value("MS", "Stop when no message has arrived for this time"),
        reject: bool = flag("Reject each message, so that the group does not get it again"),
        release: bool = flag("Release each message, so that the group gets it again"),
        reject_message_on_error: bool = flag("Reject a message that cannot be formatted instead of stopping"),
        command_property: Vec<String> = takes_value("KEY=VALUE", "Property of the consumer"),
        command_config: Option<String> = takes_value("FILE", "Property file for the consumer"),
        consumer_property: Vec<String> = takes_value("KEY=VALUE", "Former name of --command-property"),
        consumer_config: Option<String> = takes_value("FILE", "Former name of --command-config"),
        formatter: Option<String> = takes_value("CLASS", "Formatter of the messages, as for kafka-console-consumer.sh"),
        formatter_property: Vec<String> = takes_value(
            "KEY=VALUE",
            "Property of the formatter: print.delivery, or one of those of kafka-console-consumer.sh",
        ),
        property: Vec<String> = takes_value("KEY=VALUE", "Former name of --formatter-property"),
        formatter_config: Option<String> = takes_value("FILE", "Property file for the formatter"),
        key_deserializer: Option<String> = takes_value("CLASS", "Deserializer of keys"),
        value_deserializer: Option<String> = takes_value("CLASS", "Deserializer of values"),
        enable_systest_events: bool = flag("Print a line to standard output when the consumer has stopped"),
    }
}

pub(crate) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, consume).await
}

async fn consume(options: Options) -> Result<i32, Failure> {
    let Some(topic) = &options.topic else {
        return Err(Failure::new("--topic is a required argument"));
    };

    let outcome = match (options.reject, options.release) {
        (true, true) => {
            return Err(Failure::new("At most one of --reject and --release may be specified."));
        }
        (true, false) => Acknowledgement::Reject,
        (false, true) => Acknowledgement::Release,
        (false, false) => Acknowledgement::Accept,
    };

    let pairs = [&options.property[..], &options.formatter_property].concat();
    let set = Settings::load_as_written(
        options.formatter_config.as_deref(),
        "formatter-property",
        &pairs,
    )?;

    let class = options.formatter.as_deref();
    let properties =
        formatter_properties(set, class, [&options.key_deserializer, &options.value_deserializer])?;
    let formatter = Formatter::new(class, &properties, false)?;
    let mut consumer = build_consumer(&options, topic).await?;
    let mut interrupt = Interrupt::listen(END_TIME)?;
    let mut count = 0;
    let mut out = Output::new();
    out.follow_pipe();
    let work = print_messages(&mut consumer, &options, &formatter, outcome, &mut count, &mut out);
    let ended = interrupt.run_until_signal(work).await;

    let code = match &ended {
        Ok(Ok(())) => 0,
        Ok(Err(failure)) => {
            tracing::error!("{TERMINATING}: {failure}");
            1
        }
        Err(signal) => *signal,
    };

    if is_reader_behind(&mut out, &interrupt) {
        acknowledge_delivered(&mut consumer, &mut out);
        let acknowledged = timeout(interrupt.left_of(CLOSE_TIME), consumer.send_acknowledgements());
        let _ = tokio::join!(acknowledged, finish_output(&mut out, &mut interrupt));
    } else {
        finish_output(&mut out, &mut interrupt).await;
    }
    acknowledge_delivered(&mut consumer, &mut out);

    let close = consumer.close(interrupt.left_of(CLOSE_TIME));
    if !interrupt.finish("the brokers, to acknowledge records and to leave the group", close).await
    {
        note_failure();
    }
    eprintln!("Processed a total of {} messages", count - out.count_unwritten());
    if options.enable_systest_events {
        println!("shutdown_complete");
    }
    Ok(interrupt.code().unwrap_or(code))
}

/// The partition and the offset of a record, and its outcome once it is delivered.
type Pending = (i32, i64, Acknowledgement);

fn acknowledge_delivered(consumer: &mut ShareConsumer, out: &mut Output<Pending>) {
    for (partition, offset, outcome) in out.take_delivered() {
        consumer.acknowledge(partition, offset, outcome);
    }
}

/// Writes the records of a poll, and waits until the reader has them, has ended, or has taken nothing for `max_stall`.
async fn deliver_records(
    consumer: &mut ShareConsumer,
    out: &mut Output<Pending>,
    max_stall: Duration,
) -> Result<(), Failure> {
    loop {
        let delivery = async {
            if !out.flush().await {
                return Err(Failure::new(
                    "the last records were not printed, and return to the group",
                ));
            }
            out.wait_for_reader(max_stall).await;
            Ok(())
        };
        let ended = consumer.keep_alive(timeout(RENEW_INTERVAL, delivery)).await;
        acknowledge_delivered(consumer, out);
        if let Ok(result) = ended.map_err(|error| Failure::new(error.to_string()))? {
            if consumer.has_waiting_records() {
                consumer.send_acknowledgements().await;
            }
            return result;
        }

        // The records of a reader that hangs have to return to the group.
        consumer.send_acknowledgements().await;
        if out.stalled_for() < MAX_READER_STALL {
            let pending = out.pending().map(|(partition, offset, _)| (*partition, *offset));
            consumer.renew_locks(pending).await.map_err(|error| Failure::new(error.to_string()))?;
        }
    }
}

async fn build_consumer(options: &Options, topic: &str) -> Result<ShareConsumer, Failure> {
    if options.command_config.is_some() && options.consumer_config.is_some() {
        return Err(Failure::new(
            "Options --consumer-config and --command-config cannot be specified together.",
        ));
    }

    let file = options.command_config.as_deref().or(options.consumer_config.as_deref());
    let pairs = [&options.consumer_property[..], &options.command_property].concat();
    let mut set = Settings::load(file, "command-property", &pairs)?;
    let mut in_file = Settings::load(file, "command-config", &[])?;
    let named = [options.group.as_deref(), in_file.get("group.id"), set.get("group.id")];
    let groups: BTreeSet<String> = named.into_iter().flatten().map(str::to_owned).collect();
    if groups.len() > 1 {
        let quoted: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return Err(Failure(format!(
            "The group ids provided in different places (directly using '--group', via '--command-property', or via \
             '--command-config') do not match. Detected group ids: {}",
            quoted.join(", ")
        )));
    }

    let group = groups.first().map_or(NAME, String::as_str);
    let servers = options.bootstrap_server.as_deref().unwrap_or_default();
    connect_to_share_group(set, servers, NAME, group, topic).await
}

/// Prints messages until there are enough, or none arrives in time.
async fn print_messages(
    consumer: &mut ShareConsumer,
    options: &Options,
    formatter: &Formatter,
    outcome: Acknowledgement,
    count: &mut usize,
    out: &mut Output<Pending>,
) -> Result<(), Failure> {
    let wait = options.timeout_ms.and_then(|ms| u64::try_from(ms).ok());
    let wait = wait.map_or(Duration::MAX, Duration::from_millis);
    let mut left = options.max_messages.filter(|most| *most >= 0);
    let ends_by_itself = left.is_some() || wait < Duration::MAX;
    let max_stall = if ends_by_itself { MAX_READER_STALL } else { Duration::MAX };
    let failed = |e: ConsumerError| Failure::new(e.to_string());
    while left != Some(0) {
        let Some(polled) = while_read(timeout(wait, consumer.poll(left))).await else {
            break;
        };
        let Ok(polled) = polled else {
            // As in Java, this is no failure of the program.
            tracing::error!("{TERMINATING}: {TIMEOUT_EXCEPTION}");
            break;
        };

        polled.map_err(failed)?;
        let mut unprintable = None;
        let drained = consumer.drain_records(|message| {
            *count += 1;
            left = left.map(|left| left - 1);
            let flow =
                if left == Some(0) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
            let begin = out.buffer.len();
            let mut outcome = outcome;
            if let Err(failure) = formatter.write(&message, &mut out.buffer) {
                out.buffer.truncate(begin);
                if !options.reject_message_on_error {
                    unprintable = Some(failure);
                    return ControlFlow::Break(());
                }
                tracing::error!("Error processing message, rejecting this message: {failure}");
                outcome = Acknowledgement::Reject;
            }

            out.mark((message.partition, message.record.offset, outcome), begin);
            flow
        });

        deliver_records(consumer, out, max_stall).await?;
        unprintable.map_or(Ok(()), Err)?;

        let has_pending = out.pending().next().is_some();
        if has_pending && !has_reader() {
            report_lost_output();
        }
        if drained.map_err(failed)?.is_break() || has_pending {
            break;
        }
    }
    Ok(())
}
