//! Kafka's command line tools that read or write records, and the parts that all tools share.
#![warn(clippy::match_bool)]

// These replace the standard macros in all tools, so that a closed pipe never ends a tool before its work is done.
#[macro_use(eprintln, print, println)]
extern crate proto_runtime;

mod backup;
pub mod consumer;
mod consumer_perf;
mod dump_log;
mod end_to_end;
pub mod errors;
mod internal;
pub mod producer;
mod producer_perf;
pub mod shared;
mod verifiable;
mod verification;

use std::pin::Pin;

use broker_common::flags::Table;
use clap::Command;

/// The run of a tool, which ends with its exit code. Without the box, all tools would be compiled into one function.
pub type Running = Pin<Box<dyn Future<Output = i32>>>;

pub struct Tool {
    pub script: &'static str,
    /// first line of the manual page
    pub summary: &'static str,
    /// main classes in Apache's releases, which `kafka-run-class.sh` gets
    pub classes: &'static [&'static str],
    pub command: fn(&'static str) -> Command,
    pub run: fn(Vec<String>) -> Running,
}

impl Tool {
    pub fn name(&self) -> &'static str {
        self.script.trim_end_matches(".sh")
    }
}

pub static TOOLS: &[Tool] = &[
    Tool {
        script: "kafka-console-producer.sh",
        summary: "Send the lines of standard input to a topic",
        classes: &["kafka.tools.ConsoleProducer", "org.apache.kafka.tools.ConsoleProducer"],
        command: producer::options::Options::command,
        run: |args| Box::pin(producer::run(args)),
    },
    Tool {
        script: "kafka-console-consumer.sh",
        summary: "Print the records of topics",
        classes: &[
            "org.apache.kafka.tools.consumer.ConsoleConsumer",
            "kafka.tools.ConsoleConsumer",
        ],
        command: consumer::options::Options::command,
        run: |args| Box::pin(consumer::run(args)),
    },
    Tool {
        script: "kafka-console-share-consumer.sh",
        summary: "Print the records that a share group hands out",
        classes: &["org.apache.kafka.tools.consumer.ConsoleShareConsumer"],
        command: consumer::share::Options::command,
        run: |args| Box::pin(consumer::share::run(args)),
    },
    Tool {
        script: "kafka-replica-verification.sh",
        summary: "Check that the replicas of topics have the same records",
        classes: &[
            "org.apache.kafka.tools.ReplicaVerificationTool",
            "kafka.tools.ReplicaVerificationTool",
        ],
        command: verification::Options::command,
        run: |args| Box::pin(verification::run(args)),
    },
    Tool {
        script: "kafka-dump-log.sh",
        summary: "Print or check the files of a log",
        classes: &["kafka.tools.DumpLogSegments"],
        command: dump_log::Options::command,
        run: |args| Box::pin(dump_log::run(args)),
    },
    Tool {
        script: "kafka-producer-perf-test.sh",
        summary: "Measure the throughput and latency of a producer",
        classes: &[
            "org.apache.kafka.tools.ProducerPerformance",
            "org.apache.kafka.clients.tools.ProducerPerformance",
        ],
        command: producer_perf::Options::command,
        run: |args| Box::pin(producer_perf::run(args)),
    },
    Tool {
        script: "kafka-consumer-perf-test.sh",
        summary: "Measure the throughput of a consumer",
        classes: &["org.apache.kafka.tools.ConsumerPerformance", "kafka.tools.ConsumerPerformance"],
        command: consumer_perf::Options::command,
        run: |args| Box::pin(consumer_perf::run(args)),
    },
    Tool {
        script: "kafka-verifiable-producer.sh",
        summary: "Produce numbers, and report each result as JSON",
        classes: &["org.apache.kafka.tools.VerifiableProducer"],
        command: verifiable::producer::Options::command,
        run: |args| Box::pin(verifiable::producer::run(args)),
    },
    Tool {
        script: "kafka-verifiable-consumer.sh",
        summary: "Consume a topic, and report each event as JSON",
        classes: &["org.apache.kafka.tools.VerifiableConsumer"],
        command: verifiable::consumer::Options::command,
        run: |args| Box::pin(verifiable::consumer::run(args)),
    },
    Tool {
        script: "kafka-e2e-latency.sh",
        summary: "Measure the time from a producer to a consumer",
        classes: &["org.apache.kafka.tools.EndToEndLatency", "kafka.tools.EndToEndLatency"],
        command: end_to_end::command,
        run: |args| Box::pin(end_to_end::run(args)),
    },
    Tool {
        script: "kafka-backup.sh",
        summary: "Back up topics with their groups' offsets, and restore them",
        classes: &[],
        command: backup::command,
        run: |args| Box::pin(backup::run(args)),
    },
];
