//! `kafka-consumer-perf-test`: how fast a member of a group reads (Java: `ConsumerPerformance`).
#![allow(clippy::disallowed_methods, reason = "measures time")]

use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::time::Duration;

use broker_common::flags::{flag, may_take, options, takes_value};
use proto_client::kafka_client::consumer::{Consumer, Reset, Subscription};
use proto_client::kafka_client::fetcher::Delivered;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::signals::Interrupt;

use super::producer_perf::print_metrics;
use crate::errors::Failure;
use crate::shared::closing::{END_TIME, close_consumer};
use crate::shared::consuming::{connect, consumer_options};
use crate::shared::date_format::DateFormat;
use crate::shared::options::{ALWAYS, BOOTSTRAP_SERVER, Parser, TopicFilter, run_tool};
use crate::shared::output::Output;
use crate::shared::settings::Settings;

const ABOUT: &str = "This tool is used to verify the consumer performance.";
const CLIENT_ID: &str = "perf-consumer-client";

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to read"),
        include: Option<String> = takes_value("REGEX", "Regular expression of the topics to read, in the place of --topic"),
        messages: Option<u64> = takes_value("COUNT", "Number of messages to read. Also named --num-records")
            .or_named("num-records").needed_with(ALWAYS),
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        broker_list: Option<String> = takes_value("SERVERS", "Former name of --bootstrap-server"),
        group: Option<String> = takes_value("GROUP", "Consumer group to join (default: a new one)"),
        fetch_size: Option<u64> = takes_value("BYTES", "Bytes to fetch from a partition in one request (default: 1048576)"),
        from_latest: bool = flag("Begin at the end instead of the beginning if the group has no offset yet"),
        timeout: Option<u64> = may_take("MS", "10000", "Stop when no message has arrived for this time (default: 10000)"),
        consumer_config: Option<String> = takes_value("FILE", "Property file for the consumer. Also named --command-config")
            .named("consumer.config").or_named("command-config"),
        command_property: Vec<String> = takes_value("KEY=VALUE", "Property of the consumer"),
        show_detailed_stats: bool = flag("Print a line for each interval instead of one at the end"),
        reporting_interval: Option<u64> = takes_value("MS", "Length of an interval (default: 5000)"),
        date_format: Option<String> = takes_value(
            "FORMAT",
            "Format of times, as for Java's SimpleDateFormat (default: yyyy-MM-dd HH:mm:ss:SSS)",
        ),
        hide_header: bool = flag("Do not print the names of the columns"),
        print_metrics: bool = flag("Print the consumer's metrics at the end"),
        threads: Option<u32> = takes_value("count", ""),
        num_fetch_threads: Option<u32> = takes_value("count", ""),
    }
    ignored {
        // the system sizes it
        "socket-buffer-size" = takes_value("size", ""),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| {
        run_benchmark(&options).await
    })
    .await
}

fn subscription(options: &Options) -> Result<Subscription, Failure> {
    match (&options.topic, &options.include) {
        (Some(topic), None) => Ok(Subscription::Topics(vec![topic.as_str().into()])),
        (None, Some(pattern)) => {
            let filter = TopicFilter::new(pattern)?;
            Ok(Subscription::Pattern(Box::new(move |topic| filter.allows(topic))))
        }
        (None, None) => Err(Failure::new("Missing required argument \"[topic]\"")),
        (Some(_), Some(_)) => Err(Failure::new("Exactly one of --include/--topic is required.")),
    }
}

async fn run_benchmark(options: &Options) -> Result<i32, Failure> {
    let subscription = subscription(options)?;
    let servers = options.bootstrap_server.as_ref();
    let servers = servers.or(options.broker_list.as_ref());
    let servers =
        servers.ok_or_else(|| Failure::new("Missing required option(s) [bootstrap-server]"))?;
    let interval = options.reporting_interval.unwrap_or(5000);
    if interval == 0 {
        return Err(Failure::new("Reporting interval must be greater than 0."));
    }

    if options.threads.is_some() || options.num_fetch_threads.is_some() {
        println!(
            "WARNING: option [threads] and [num-fetch-threads] have been deprecated and will be ignored by the test"
        );
    }

    let pattern = options.date_format.as_deref().unwrap_or("yyyy-MM-dd HH:mm:ss:SSS");
    let dates = DateFormat::new(pattern)?;
    let file = options.consumer_config.as_deref();
    let mut set = Settings::load(file, "command-property", &options.command_property)?;
    set.override_with_flag("max.partition.fetch.bytes", "fetch-size", options.fetch_size);
    set.set_default("check.crcs", false);

    // the flag's, and not the file's
    set.get("auto.offset.reset");
    let reset = if options.from_latest { Reset::Latest } else { Reset::Earliest };
    let consuming = consumer_options(&mut set, reset, true)?;
    let random = || format!("perf-consumer-{}", RandomState::new().hash_one(0) % 100_000);
    let group = options.group.clone().unwrap_or_else(random);

    if !options.hide_header {
        let first =
            if options.show_detailed_stats { "time, threadId" } else { "start.time, end.time" };
        println!(
            "{first}, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, \
             fetch.MB.sec, fetch.nMsg.sec"
        );
    }

    let mut interrupt = Interrupt::listen(END_TIME)?;
    let begun = Progress { time: now_ms(), ..Progress::default() };
    let mut consumer =
        connect(set, servers, CLIENT_ID, Some(group), subscription, consuming).await?;
    let mut read = begun;
    let interval = options.show_detailed_stats.then_some((interval as i64, &dates));
    let work = consume(&mut consumer, options, &mut read, interval);
    let ended = match interrupt.run_until_signal(work).await {
        Ok(done) => done.map(|()| None)?,
        Err(signal) => Some(signal),
    };

    read.time = now_ms();
    read.rebalancing = millis(consumer.rebalancing());
    close_consumer(consumer, &mut Output::new(), &mut interrupt).await;

    if !options.show_detailed_stats {
        let start = dates.format_millis(begun.time);
        let end = dates.format_millis(read.time);
        println!("{start}, {end}, {}", read.format_since(&begun));
    }

    if options.print_metrics {
        let rows = [
            ("bytes-consumed-total", read.bytes as f64),
            ("records-consumed-total", read.messages as f64),
        ];
        print_metrics("consumer-fetch-manager-metrics", CLIENT_ID, &rows);
    }
    Ok(ended.unwrap_or(0))
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// Records and bytes read so far.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    time: i64,
    messages: u64,
    bytes: u64,
    /// milliseconds that rebalances took
    rebalancing: i64,
}

impl Progress {
    fn add(&mut self, message: &Delivered<'_>) {
        let len = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
        self.messages += 1;
        self.bytes += (len(message.record.key) + len(message.record.value)) as u64;
    }

    /// The columns behind the times. Totals count from the beginning, rates from `before`.
    fn format_since(&self, before: &Self) -> String {
        let megabytes = |bytes: u64| bytes as f64 / (1 << 20) as f64;
        let seconds = (self.time - before.time).max(1) as f64 / 1000.0;
        let rebalancing = self.rebalancing - before.rebalancing;
        let fetching = self.time - before.time - rebalancing;
        let fetch_seconds = fetching as f64 / 1000.0;
        let per_second = |amount: f64| {
            if fetching <= 0 { 0.0 } else { amount / fetch_seconds }
        };
        let new = megabytes(self.bytes - before.bytes);
        let count = (self.messages - before.messages) as f64;

        format!(
            "{:.4}, {:.4}, {}, {:.4}, {rebalancing}, {fetching}, {:.4}, {:.4}",
            megabytes(self.bytes),
            new / seconds,
            self.messages,
            count / seconds,
            per_second(new),
            per_second(count)
        )
    }
}

/// Reads until all have come, or none for the timeout.
async fn consume(
    consumer: &mut Consumer,
    options: &Options,
    read: &mut Progress,
    interval: Option<(i64, &DateFormat)>,
) -> Result<(), Failure> {
    let failed = |error: &dyn std::fmt::Display| Failure(error.to_string());
    let wanted = options.messages.unwrap_or_default();
    let timeout = options.timeout.unwrap_or(10_000);
    let mut last_message = now_ms();
    let mut reported = *read;
    while read.messages < wanted && now_ms() - last_message <= timeout as i64 {
        let polled = consumer.poll(Some(Duration::from_millis(100))).await;
        if polled.map_err(|e| failed(&e))? {
            last_message = now_ms();
        }

        let drained = consumer.drain_records(|message| {
            read.add(&message);
            if read.messages < wanted { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        drained.map_err(|e| failed(&e)).map(drop)?;

        let now = now_ms();
        if let Some((_, dates)) = interval.filter(|(ms, _)| now - reported.time >= *ms) {
            read.time = now;
            read.rebalancing = millis(consumer.rebalancing());
            println!("{}, 0, {}", dates.format_millis(now), read.format_since(&reported));
            reported = *read;
        }
    }

    if read.messages < wanted {
        println!(
            "WARNING: Exiting before consuming the expected number of messages: timeout ({timeout} ms) exceeded. You can use \
             the --timeout option to increase the timeout."
        );
    }
    Ok(())
}
