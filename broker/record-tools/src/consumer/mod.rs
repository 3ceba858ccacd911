//! `kafka-console-consumer`: shows the records of topics (Java: `ConsoleConsumer` of 3.9, and of
//! 0.8.2 through ZooKeeper).
#![allow(clippy::disallowed_methods, reason = "a driver: measures how long no message has come")]

mod formatter;
mod old_group;
pub(super) mod options;
pub(super) mod share;
mod zookeeper;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use proto_client::kafka_client::consumer::{
    Consumer, ConsumerError, ConsumerOptions, Reset, Subscription,
};
use proto_client::kafka_client::fetcher::Delivered;
use proto_runtime::process::signals::Interrupt;
use tokio::time::timeout;

use self::formatter::Formatter;
use self::options::Options;
use crate::errors::Failure;
use crate::shared::closing::{
    END_TIME, MAX_URGENT_READER_STALL, Place, close_consumer, find_pending_offsets, write_records,
};
use crate::shared::consuming::{connect, consumer_options, reset};
use crate::shared::options::{Tool, TopicFilter, on_standard_error, parse};
use crate::shared::output::{Output, while_read};
use crate::shared::settings::Settings;

const TOOL: Tool =
    Tool { about: options::ABOUT, alone: Some(options::ABOUT), bad_value: on_standard_error };

pub async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    match consume(&options).await {
        Ok(code) => code,
        Err(failure) => {
            eprintln!("{failure}");
            1
        }
    }
}

async fn consume(options: &Options) -> Result<i32, Failure> {
    options.check()?;
    if let Some(connect) = &options.zookeeper {
        return zookeeper::consume(options, connect).await;
    }

    let mut shown = Shown::new(build_formatter(options)?, options);
    let mut consumer = build_consumer(options).await?;
    if consumer.has_auto_commit() {
        shown.out.follow_pipe();
    }

    let mut interrupt = Interrupt::listen(END_TIME)?;
    let work = print_messages(&mut consumer, &mut shown, options.timeout_ms);
    let ended = interrupt.run_until_signal(work).await;

    let mut code = 0;
    if let Ok(Err(stop)) = ended {
        code = stop.exit_code();
        match stop {
            Stop::Timeout => tracing::error!("{TERMINATING}: {TIMEOUT_EXCEPTION}"),
            Stop::Failed(failure) => tracing::error!("{TERMINATING}: {failure}"),
            Stop::Unprintable(failure, _) => {
                tracing::error!("Unknown error when running consumer: {failure}");
            }
        }
    }

    close_consumer(consumer, &mut shown.out, &mut interrupt).await;
    eprintln!("Processed a total of {} messages", shown.count_written());
    let code = interrupt.code().unwrap_or(code);
    if code != 0 && options.enable_systest_events {
        println!("shutdown_complete");
    }
    Ok(code)
}

const TERMINATING: &str = "Error processing message, terminating consumer process";
const TIMEOUT_EXCEPTION: &str = "org.apache.kafka.common.errors.TimeoutException";

/// The end of a consumer that still wants messages.
enum Stop {
    /// No message has come within `--timeout-ms`.
    Timeout,
    /// The formatter has refused the message at this place, at which the group has to continue.
    Unprintable(Failure, Place),
    Failed(Failure),
}

impl Stop {
    fn exit_code(&self) -> i32 {
        i32::from(!matches!(self, Self::Timeout))
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<ConsumerError> for Stop {
    fn from(error: ConsumerError) -> Self {
        Self::Failed(Failure::new(error.to_string()))
    }
}

/// A slow reader holds up the other members of its group for this time at most.
const MAX_REBALANCE_DELAY: Duration = Duration::from_secs(10);

/// The longest poll while records wait in the pipe. After each one, the commits follow the reader.
const PENDING_POLL_TIME: Duration = Duration::from_millis(200);

/// Size of the output after which no further message is taken before a write.
const MAX_BUFFERED_BYTES: usize = 1 << 16;

struct Shown {
    formatter: Formatter,
    out: Output<Place>,
    count: i64,
    most: i64,
    skip_errors: bool,
    /// set by a message that could not be shown
    stop: Option<Stop>,
}

impl Shown {
    fn new(formatter: Formatter, options: &Options) -> Self {
        Self {
            formatter,
            out: Output::new(),
            count: 0,
            most: options.max_messages.unwrap_or(-1),
            skip_errors: options.skip_message_on_error,
            stop: None,
        }
    }

    fn wants_more(&self) -> bool {
        self.most < 0 || self.count < self.most
    }

    /// Takes a message; breaks after the last one, when the buffer is full, and when one can't be shown.
    fn print_message(&mut self, message: &Delivered<'_>) -> ControlFlow<()> {
        self.count += 1;
        let place = ((message.topic.clone(), message.partition), message.record.offset);
        let begin = self.out.buffer.len();
        if let Err(failure) = self.formatter.write(message, &mut self.out.buffer) {
            self.out.buffer.truncate(begin);
            if !self.skip_errors {
                self.stop = Some(Stop::Unprintable(failure, place));
                return ControlFlow::Break(());
            }
            tracing::error!("Error processing message, skipping this message: {failure}");
        }

        // A message without text cannot be lost, and the pipe would not limit the number of its marks.
        if self.out.buffer.len() > begin {
            self.out.mark(place, begin);
        }
        if self.out.buffer.len() > MAX_BUFFERED_BYTES || !self.wants_more() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    fn count_written(&self) -> i64 {
        self.count - self.out.count_unwritten() as i64
    }
}

/// Shows messages until there are enough, or the output is lost.
async fn print_messages(
    consumer: &mut Consumer,
    shown: &mut Shown,
    timeout_ms: Option<i64>,
) -> Result<(), Stop> {
    let wait = timeout_ms.and_then(|ms| u64::try_from(ms).ok());
    let wait = wait.map_or(Duration::MAX, Duration::from_millis);
    let mut last_message = Instant::now();
    while shown.wants_more() {
        // A member that takes a partition over would get the records in the pipe again.
        if consumer.is_rebalance_due() && shown.out.has_unread_bytes() {
            let paused = Instant::now();
            let emptied = shown.out.wait_for_reader(MAX_URGENT_READER_STALL);
            let _ = consumer.keep_alive(timeout(MAX_REBALANCE_DELAY, emptied)).await?;
            last_message += paused.elapsed();
        }

        let pending = find_pending_offsets(&mut shown.out);
        let poll_time = (!pending.is_empty()).then_some(PENDING_POLL_TIME);
        consumer.set_pending(pending);

        let left = wait.saturating_sub(last_message.elapsed());
        let Some(polled) = while_read(timeout(left, consumer.poll(poll_time))).await else {
            break;
        };
        if !polled.map_err(|_| Stop::Timeout)?? {
            continue;
        }

        let before = shown.count;
        let drained = consumer.drain_records(|message| shown.print_message(&message));
        if let Some(Stop::Unprintable(_, (partition, offset))) = &shown.stop {
            consumer.seek(partition.clone(), *offset);
        }

        let is_written = write_records(consumer, &mut shown.out).await?;
        shown.stop.take().map_or(Ok(()), Err)?;
        if !is_written {
            break;
        }
        drained.map(drop)?;

        // A fetch may have only markers and aborted records.
        if shown.count > before {
            last_message = Instant::now();
        }
    }
    Ok(())
}

fn build_formatter(options: &Options) -> Result<Formatter, Failure> {
    let file = options.formatter_config.as_deref();
    let set = Settings::load_as_written(file, "property", &options.property)?;
    let class = options.formatter.as_deref();
    let deserializers = [&options.key_deserializer, &options.value_deserializer];
    let properties = formatter_properties(set, class, deserializers)?;
    Formatter::new(class, &properties, options.zookeeper.is_some())
}

/// The properties that the formatter `class` reads, with the flags for the deserializers of keys and values.
fn formatter_properties(
    mut set: Settings,
    class: Option<&str>,
    deserializers: [&Option<String>; 2],
) -> Result<HashMap<String, String>, Failure> {
    let mut properties = HashMap::new();
    for (key, class) in ["key.deserializer", "value.deserializer"].into_iter().zip(deserializers) {
        if let Some(class) = class.as_ref().filter(|c| !c.is_empty()) {
            properties.insert(key.to_owned(), class.clone());
        }
    }

    for key in formatter::KEYS {
        if let Some(value) = set.get(key) {
            properties.insert(key.to_owned(), value.to_owned());
        }
    }

    let prints_checksums = class.is_some_and(|class| class.ends_with("ChecksumMessageFormatter"));
    if let Some(topic) = set.get("topic")
        && prints_checksums
    {
        properties.insert("topic".to_owned(), topic.to_owned());
    }

    set.finish()?;
    Ok(properties)
}

async fn build_consumer(options: &Options) -> Result<Consumer, Failure> {
    let file = options.consumer_config.as_deref();
    let in_file = match file {
        Some(_) => Settings::load(file, "consumer.config", &[])?.get("group.id").map(str::to_owned),
        None => None,
    };
    let group = options.group_id(in_file.as_deref())?;
    let mut set = Settings::load(file, "consumer-property", &options.consumer_property)?;
    let consumer = own_options(options, &mut set, group.is_some())?;
    let subscription = subscription(options)?;
    let group = match subscription {
        Subscription::Partition(..) => None,
        _ => Some(group.unwrap_or_else(random_group)),
    };
    let servers = options.bootstrap_server.as_deref().unwrap_or_default();
    connect(set, servers, "console-consumer", group, subscription, consumer).await
}

fn random_group() -> String {
    let number = RandomState::new().hash_one(0) % 100_000;
    format!("console-consumer-{number}")
}

fn subscription(options: &Options) -> Result<Subscription, Failure> {
    let Some(topic) = &options.topic else {
        let pattern = options.include.as_ref().or(options.whitelist.as_ref());
        let filter = TopicFilter::new(pattern.map_or("", String::as_str))?;
        return Ok(Subscription::Pattern(Box::new(move |t| filter.allows(t))));
    };

    match options.partition {
        Some(partition) => {
            let start = options.start()?;
            Ok(Subscription::Partition((topic.into(), partition), start))
        }
        None => Ok(Subscription::Topics(vec![topic.into()])),
    }
}

fn own_options(
    options: &Options,
    set: &mut Settings,
    has_group: bool,
) -> Result<ConsumerOptions, Failure> {
    let isolation = options.isolation_level.as_ref();
    set.override_with_flag("isolation.level", "isolation-level", isolation);
    let reset = match set.get("auto.offset.reset") {
        Some(other) if options.from_beginning && other != "earliest" => {
            return Err(Failure::new(format!(
                "Can't simultaneously specify --from-beginning and 'auto.offset.reset={other}', \
                 please remove one option"
            )));
        }
        None if options.from_beginning => Reset::Earliest,
        policy => reset(policy)?,
    };
    Ok(ConsumerOptions {
        from_beginning: options.from_beginning,
        ..consumer_options(set, reset, has_group)?
    })
}
