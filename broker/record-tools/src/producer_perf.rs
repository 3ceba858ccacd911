//! `kafka-producer-perf-test`: how many records a topic takes, and how long each is under way (Java: `ProducerPerformance`).
#![allow(
    clippy::disallowed_methods,
    reason = "reads the payloads that the user names, measures time"
)]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use broker_common::flags::{flag, options, takes_value, takes_values};
use bytes::Bytes;
use proto_client::kafka_client::producer::{Acked, ProducerRecord};
use proto_runtime::process::clock::now_ms;

use crate::errors::Failure;
use crate::shared::options::{ALWAYS, BOOTSTRAP_SERVER, Parser, run_tool};
use crate::shared::producing::{
    Pace, Sent, connect, make_records, producer_options, send_all, send_in_transactions,
    transaction_options,
};
use crate::shared::settings::Settings;

const ABOUT: &str = "This tool is used to verify the producer performance.";

const TRANSACTIONAL_ID: &str = "performance-producer-default-transactional-id";

const DEFAULT_REPORT_INTERVAL_MS: u64 = 5000;

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to produce to").needed_with(ALWAYS),
        num_records: Option<u64> = takes_value("COUNT", "Number of records to send").needed_with(ALWAYS),
        warmup_records: Option<i64> = takes_value(
            "COUNT",
            "Print a second summary, without this number of records from the beginning",
        ),
        record_size: Option<usize> = takes_value("BYTES", "Size of a record"),
        payload_file: Option<String> = takes_value("FILE", "File with payloads. Each record gets one at random"),
        payload_delimiter: Option<String> = takes_value(
            "DELIMITER",
            "Separator of the payloads in --payload-file (default: a line end)",
        ),
        payload_monotonic: bool = flag("Use the numbers from 0 as payloads"),
        throughput: Option<f64> = takes_value("RATE", "Records per second, or -1 for no limit").needed_with(ALWAYS),
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        producer_props: Vec<String> = takes_values(
            "KEY=VALUE",
            "Properties of the producer, such as bootstrap.servers. Also named --command-property",
        ).or_named("command-property"),
        producer_config: Option<String> = takes_value("FILE", "Property file for the producer. Also named --command-config")
            .named("producer.config").or_named("command-config"),
        reporting_interval: Option<u64> = takes_value("MS", "Time between two lines of progress (default: 5000)"),
        print_metrics: bool = flag("Print the producer's metrics at the end"),
        transactional_id: Option<String> = takes_value(
            "ID",
            "Transactional id of the producer (default: performance-producer-default-transactional-id)",
        ),
        transaction_duration_ms: Option<i64> = takes_value(
            "MS",
            "Commit each transaction after this time. The default of 0 uses no transactions",
        ),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::Argparse4j, ABOUT, args, async |options: Options| {
        run_benchmark(&options).await
    })
    .await
}

/// Payload of the records.
enum Payload {
    Random(usize),
    OneOf(Vec<Bytes>),
    Numbers,
}

impl Payload {
    fn from_options(options: &Options) -> Result<Self, Failure> {
        const WAYS: &str = "--record-size --payload-file --payload-monotonic";
        match (options.record_size, &options.payload_file, options.payload_monotonic) {
            (Some(size), None, false) => Ok(Self::Random(size)),
            (None, None, true) => Ok(Self::Numbers),
            (None, Some(file), false) => Self::read(file, options.payload_delimiter.as_deref()),
            (None, None, false) => Err(Failure(format!("one of the arguments {WAYS} is required"))),
            _ => Err(Failure(format!("only one of the arguments {WAYS} is allowed"))),
        }
    }

    fn read(file: &str, delimiter: Option<&str>) -> Result<Self, Failure> {
        let shown = std::path::absolute(file).unwrap_or_else(|_| file.into());
        println!("Reading payloads from: {}", shown.display());
        let text = std::fs::read(file).map_err(|error| Failure(format!("{file}: {error}")))?;
        let delimiter = match delimiter {
            None | Some("\\n") => "\n",
            Some(other) => other,
        };

        let text = Bytes::from(text);
        let payloads = split(&text, delimiter.as_bytes());
        if text.is_empty() {
            return Err(Failure::new("File does not exist or empty file provided."));
        }

        println!("Number of messages read: {}", payloads.len());
        Ok(Self::OneOf(payloads))
    }

    fn next(&self, number: u64, random: &mut u64) -> Bytes {
        let mut below = |limit: usize| {
            // xorshift
            *random ^= *random << 13;
            *random ^= *random >> 7;
            *random ^= *random << 17;
            (*random % limit.max(1) as u64) as usize
        };

        match self {
            Self::Random(size) => (0..*size).map(|_| b'A' + below(26) as u8).collect(),
            Self::OneOf(payloads) => payloads[below(payloads.len())].clone(),
            Self::Numbers => Bytes::from(number.to_string()),
        }
    }
}

/// The parts of a text of any encoding. As Java, it leaves out what is empty at the end.
fn split(text: &Bytes, delimiter: &[u8]) -> Vec<Bytes> {
    let mut parts = Vec::new();
    let mut begin = 0;
    while !delimiter.is_empty() {
        let mut rest = text[begin..].windows(delimiter.len());
        let Some(length) = rest.position(|part| part == delimiter) else {
            break;
        };
        parts.push(text.slice(begin..begin + length));
        begin += length + delimiter.len();
    }

    parts.push(text.slice(begin..));
    while parts.len() > 1 && parts.last().is_some_and(Bytes::is_empty) {
        parts.pop();
    }
    parts
}

async fn run_benchmark(options: &Options) -> Result<i32, Failure> {
    let count = options.num_records.unwrap_or_default();
    let warmup = u64::try_from(options.warmup_records.unwrap_or(0)).unwrap_or(0);
    if warmup > 0 && warmup >= count {
        return Err(Failure::new("--warmup-records must be less than --num-records."));
    }

    let payload = Payload::from_options(options)?;
    let file = options.producer_config.as_deref();
    if file.is_none() && options.producer_props.is_empty() && options.bootstrap_server.is_none() {
        return Err(Failure::new(
            "Either --producer-props or --producer.config must be specified.",
        ));
    }
    if let Some(wrong) = options.producer_props.iter().find(|p| !p.contains('=')) {
        return Err(Failure(format!("Invalid property: {wrong}")));
    }
    let mut set = Settings::load(file, "producer-props", &options.producer_props)?;
    let servers = options.bootstrap_server.as_ref();
    set.override_with_flag("bootstrap.servers", "bootstrap-server", servers);
    let producing = producer_options(&mut set)?;
    let duration = options.transaction_duration_ms.unwrap_or(0);
    let duration = u64::try_from(duration).ok().filter(|ms| *ms > 0);
    let transactions = match duration {
        None => None,
        Some(ms) => {
            let flag = options.transactional_id.as_ref();
            set.override_with_flag("transactional.id", "transactional-id", flag);
            let id = set.get("transactional.id").unwrap_or(TRANSACTIONAL_ID);
            let id = id.to_owned();
            let transactions = transaction_options(&mut set, &id, &producing)?;
            Some((Duration::from_millis(ms), transactions))
        }
    };
    let client_id = set.get("client.id").unwrap_or("perf-producer-client").to_owned();
    let servers = set.get("bootstrap.servers").unwrap_or_default().to_owned();
    let security = set.finish()?;
    let topic = options.topic.as_deref().unwrap_or_default();
    let mut producer = connect(&servers, &client_id, topic, producing, security).await?;
    let mut duration = None;
    if let Some((each, transactions)) = transactions {
        let begun = producer.init_transactions(transactions).await;
        begun.map_err(|error| Failure::new(error.to_string()))?;
        duration = Some(each);
    }

    if warmup > 0 {
        println!(
            "Warmup first {warmup} records. Steady state results will print after the complete test summary."
        );
    }
    let mut seed = 0x9e37_79b9_7f4a_7c15;
    let pace = Pace::new(options.throughput.unwrap_or(-1.0));
    let mut records = make_records(pace, move |number| {
        (number < count).then(|| ProducerRecord {
            value: Some(payload.next(number, &mut seed)),
            timestamp: now_ms(),
            ..ProducerRecord::default()
        })
    });
    let mut stats =
        Stats::new(options.reporting_interval.unwrap_or(DEFAULT_REPORT_INTERVAL_MS), warmup);
    let mut lost = 0;
    let tell = |sent| match sent {
        Sent::Acked(acked) => stats.record(&acked),
        Sent::Lost(undelivered) => {
            lost += undelivered.records.len() as u64;
            for _ in &undelivered.records {
                eprintln!("{}", undelivered.reason);
            }
        }
    };
    match duration {
        None => send_all(&mut producer, &mut records, tell).await,
        Some(each) => send_in_transactions(&mut producer, &mut records, each, tell).await?,
    }
    stats.print_total();
    if options.print_metrics {
        stats.print_metrics(&client_id, lost);
    }
    Ok(i32::from(lost > 0))
}

/// Records sent in one interval.
#[derive(Debug)]
struct Window {
    begun: Instant,
    count: u64,
    bytes: u64,
    /// milliseconds
    latency: i64,
    most: i64,
}

impl Window {
    fn new() -> Self {
        Self { begun: Instant::now(), count: 0, bytes: 0, latency: 0, most: 0 }
    }

    fn record(&mut self, latency: i64, bytes: usize) {
        self.count += 1;
        self.bytes += bytes as u64;
        self.latency += latency;
        self.most = self.most.max(latency);
    }

    /// Records and megabytes in a second, milliseconds of a record.
    fn rates(&self) -> (f64, f64, f64) {
        // as Java counts, in whole milliseconds
        let seconds = self.begun.elapsed().as_millis().max(1) as f64 / 1000.0;
        let megabytes = self.bytes as f64 / (1 << 20) as f64;
        let latency = self.latency as f64 / self.count.max(1) as f64;
        (self.count as f64 / seconds, megabytes / seconds, latency)
    }
}

/// The records of a line at the end of the test.
#[derive(Debug)]
struct Summary {
    totals: Window,
    /// the number of records for each latency in milliseconds
    latencies: BTreeMap<i64, u64>,
}

impl Summary {
    fn new() -> Self {
        Self { totals: Window::new(), latencies: BTreeMap::new() }
    }

    fn record(&mut self, latency: i64, bytes: usize) {
        self.totals.record(latency, bytes);
        *self.latencies.entry(latency).or_default() += 1;
    }

    /// The latency that this part of all records has at most.
    fn percentile(&self, part: f64) -> i64 {
        let rank = (part * self.totals.count as f64) as u64;
        let mut seen = 0;
        let mut reached = self.latencies.iter().filter(|(_, count)| {
            seen += **count;
            seen > rank
        });
        reached.next().map_or(self.totals.most, |(latency, _)| *latency)
    }

    fn print(&self, label: &str) {
        let (records, megabytes, latency) = self.totals.rates();
        println!(
            "{} {label} sent, {records:.6} records/sec ({megabytes:.2} MB/sec), {latency:.2} ms avg latency, {:.2} ms max \
             latency, {} ms 50th, {} ms 95th, {} ms 99th, {} ms 99.9th.",
            self.totals.count,
            self.totals.most as f64,
            self.percentile(0.5),
            self.percentile(0.95),
            self.percentile(0.99),
            self.percentile(0.999)
        );
    }
}

#[derive(Debug)]
struct Stats {
    all: Summary,
    warmup_records: u64,
    /// the records that were acknowledged after the warm-up
    steady: Option<Summary>,
    window: Window,
    report_interval: Duration,
}

impl Stats {
    fn new(report_interval_ms: u64, warmup_records: u64) -> Self {
        Self {
            all: Summary::new(),
            warmup_records,
            steady: None,
            window: Window::new(),
            report_interval: Duration::from_millis(report_interval_ms),
        }
    }

    fn record(&mut self, acked: &Acked) {
        let now = now_ms();
        for record in &acked.records {
            let latency = (now - record.timestamp).max(0);
            let bytes = record.value.as_ref().map_or(0, Bytes::len);
            if self.warmup_records > 0 && self.all.totals.count == self.warmup_records {
                self.begin_steady_state(latency);
            }

            self.all.record(latency, bytes);
            self.window.record(latency, bytes);
            if let Some(steady) = &mut self.steady {
                steady.record(latency, bytes);
            }
        }

        if self.window.begun.elapsed() >= self.report_interval {
            let (records, megabytes, latency) = self.window.rates();
            println!(
                "{} records sent, {records:.1} records/sec ({megabytes:.2} MB/sec), {latency:.1} ms avg latency, {:.1} ms \
                 max latency.",
                self.window.count, self.window.most as f64
            );
            self.window = Window::new();
        }
    }

    /// The steady state began when its first record was sent, which was `latency_ms` ago.
    fn begin_steady_state(&mut self, latency_ms: i64) {
        println!("In steady state.");
        let mut steady = Summary::new();
        let sent =
            steady.totals.begun.checked_sub(Duration::from_millis(latency_ms.unsigned_abs()));
        steady.totals.begun = sent.unwrap_or(self.all.totals.begun);
        self.steady = Some(steady);
    }

    fn print_total(&self) {
        self.all.print("records");
        if let Some(steady) = &self.steady {
            steady.print("steady state records");
        }
    }

    /// Prints the metrics of Java's producer that this one has, in Java's format.
    fn print_metrics(&self, client_id: &str, lost: u64) {
        let (records, megabytes, _) = self.all.totals.rates();
        let rows = [
            ("outgoing-byte-rate", megabytes * (1 << 20) as f64),
            ("record-error-total", lost as f64),
            ("record-send-rate", records),
            ("record-send-total", self.all.totals.count as f64),
        ];
        print_metrics("producer-metrics", client_id, &rows);
    }
}

/// Java: `ToolsUtils.printMetrics`.
pub(super) fn print_metrics(group: &str, client_id: &str, rows: &[(&str, f64)]) {
    let name = |metric: &str| format!("{group}:{metric}:{{client-id={client_id}}}");
    let width = rows.iter().map(|(metric, _)| name(metric).len()).max();
    let width = width.unwrap_or_default();
    println!("\n{:width$}   Value", "Metric Name");
    for (metric, value) in rows {
        println!("{:width$} : {value:.3}", name(metric));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_those_of_sorted_latencies() {
        let mut stats = Stats::new(DEFAULT_REPORT_INTERVAL_MS, 0);
        let now = now_ms();
        let records =
            (0..1000).map(|n| ProducerRecord { timestamp: now - n, ..ProducerRecord::default() });
        stats.record(&Acked { partition: 0, base_offset: 0, records: records.collect() });
        let least = stats.all.latencies.keys().next().copied().unwrap();
        for (part, wanted) in [(0.0, 0), (0.5, 500), (0.99, 990), (1.0, 999)] {
            assert_eq!(stats.all.percentile(part) - least, wanted, "{part}");
        }
    }

    #[test]
    fn payloads_are_of_the_kind_that_was_asked_for() {
        let mut random = 1;
        let letters = Payload::Random(50).next(0, &mut random);
        assert!(letters.len() == 50 && letters.iter().all(u8::is_ascii_uppercase));
        assert_eq!(Payload::Numbers.next(7, &mut random), "7");
        let latin = Bytes::from_static(b"caf\xe9\n\nb\n\n");
        assert_eq!(split(&latin, b"\n"), [&b"caf\xe9"[..], b"", b"b"]);
        assert_eq!(split(&latin, b"--"), std::slice::from_ref(&latin));
    }
}
