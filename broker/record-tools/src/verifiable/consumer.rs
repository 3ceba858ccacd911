//! `kafka-verifiable-consumer`: prints what a member of a group is given, reads and commits.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use broker_common::flags::{flag, options, takes_value};
use proto_client::kafka_client::consumer::{Consumer, Subscription};
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::process::signals::Interrupt;
use serde_json::json;

use super::{format_event, json_string, print_event};
use crate::errors::Failure;
use crate::shared::closing::{END_TIME, Place, close_consumer, write_records};
use crate::shared::consuming::{connect, consumer_options, reset};
use crate::shared::options::{ALWAYS, Parser, run_tool};
use crate::shared::output::{Output, while_read};
use crate::shared::settings::Settings;

const ABOUT: &str = "This tool consumes messages from a specific topic and emits consumer events (e.g. group rebalances, received \
            messages, and offsets committed) as JSON objects to STDOUT.";

const RANGE: &str = "org.apache.kafka.clients.consumer.RangeAssignor";

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to read").needed_with(ALWAYS),
        group_id: Option<String> = takes_value("GROUP", "Consumer group to join").needed_with(ALWAYS),
        bootstrap_server: Option<String> = takes_value("SERVERS", "Brokers to connect to: host:port, separated by commas"),
        broker_list: Option<String> = takes_value("SERVERS", "Former name of --bootstrap-server"),
        group_instance_id: Option<String> = takes_value("ID", "Static id of this member"),
        max_messages: Option<i64> = takes_value(
            "COUNT",
            "Number of messages to read. The default of -1 reads until a signal arrives",
        ),
        session_timeout: Option<u64> = takes_value("MS", "Session timeout (default: 30000)"),
        verbose: bool = flag("Print each record"),
        enable_autocommit: bool = flag("Commit at intervals instead of after each fetch"),
        reset_policy: Option<String> = takes_value(
            "POLICY",
            "Start of a group without an offset: earliest (the default), latest or none",
        ),
        assignment_strategy: Option<String> = takes_value(
            "CLASS",
            "Assignor of the partitions. The default is RangeAssignor",
        ),
        group_protocol: Option<String> = takes_value("PROTOCOL", "Protocol of the group. Only classic is supported"),
        consumer_config: Option<String> = takes_value("FILE", "Property file for the consumer. Also named --command-config")
            .named("consumer.config").or_named("command-config"),
    }
    ignored {
        // of the other group protocol
        "group-remote-assignor" = takes_value("GROUP_REMOTE_ASSIGNOR", ""),
    }
}

pub(crate) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::Argparse4j, ABOUT, args, async |options: Options| consume(&options).await)
        .await
}

/// Refuses what this member could not do.
fn check(options: &Options) -> Result<(), Failure> {
    let protocol = options.group_protocol.as_deref().unwrap_or("classic");
    if !protocol.eq_ignore_ascii_case("classic") {
        return Err(Failure(format!("--group-protocol {protocol}: this tool has only classic")));
    }
    Ok(())
}

async fn consume(options: &Options) -> Result<i32, Failure> {
    check(options)?;
    let servers = options.bootstrap_server.as_ref();
    let servers = servers.or(options.broker_list.as_ref()).ok_or_else(|| {
        Failure::new("one of the arguments --bootstrap-server --broker-list is required")
    })?;
    let mut set = Settings::load(options.consumer_config.as_deref(), "consumer.config", &[])?;
    let session = options.session_timeout.unwrap_or(30_000);
    set.override_with_flag("session.timeout.ms", "session-timeout", Some(session));

    let assignor = options.assignment_strategy.as_deref().unwrap_or(RANGE);
    set.override_with_flag("partition.assignment.strategy", "assignment-strategy", Some(assignor));

    let instance = options.group_instance_id.as_ref();
    set.override_with_flag("group.instance.id", "group-instance-id", instance);
    let commits = Some(options.enable_autocommit);
    set.override_with_flag("enable.auto.commit", "enable-autocommit", commits);
    set.get("auto.offset.reset");

    let policy = options.reset_policy.as_deref().unwrap_or("earliest");
    let consuming = consumer_options(&mut set, reset(Some(policy))?, false)?;
    let topic = options.topic.as_deref().unwrap_or_default();
    let subscription = Subscription::Topics(vec![topic.into()]);
    let mut interrupt = Interrupt::listen(END_TIME)?;
    let group = options.group_id.clone();
    let consumer =
        connect(set, servers.as_str(), "consumer-1", group, subscription, consuming).await?;
    print_event("startup_complete", &[]);

    let mut reader = Reader {
        consumer,
        options,
        left: options.max_messages.and_then(|most| u64::try_from(most).ok()),
        assigned: Vec::new(),
        out: Output::new(),
    };
    let code = match interrupt.run_until_signal(reader.run()).await {
        Ok(Ok(())) => 0,
        Ok(Err(failure)) => {
            tracing::error!("Error during processing, terminating consumer process: {failure}");
            1
        }
        Err(signal) => signal,
    };

    close_consumer(reader.consumer, &mut reader.out, &mut interrupt).await;
    if !reader.assigned.is_empty() {
        print!("{}", format_partitions("partitions_revoked", &reader.assigned));
    }
    print_event("shutdown_complete", &[]);
    Ok(code)
}

fn format_partitions(event: &str, partitions: &[TopicPartition]) -> String {
    let partition = |(topic, partition): &TopicPartition| {
        let topic = json!(topic.as_str());
        format!("{{\"topic\":{topic},\"partition\":{partition}}}")
    };
    let partitions: Vec<String> = partitions.iter().map(partition).collect();
    format_event(event, &[("partitions", format!("[{}]", partitions.join(",")))])
}

/// Records of one partition in one answer.
#[derive(Debug, Clone, Copy)]
struct Summary {
    count: u64,
    least: i64,
    most: i64,
}

struct Reader<'a> {
    consumer: Consumer,
    options: &'a Options,
    /// `None`: no limit
    left: Option<u64>,
    assigned: Vec<TopicPartition>,
    out: Output<Place>,
}

impl Reader<'_> {
    async fn run(&mut self) -> Result<(), Failure> {
        let failed = |error: &dyn std::fmt::Display| Failure(error.to_string());
        while self.left != Some(0) {
            // a short poll, so that a rebalance is reported before a record arrives
            let poll = self.consumer.poll(Some(Duration::from_millis(100)));
            let Some(polled) = while_read(poll).await else {
                break;
            };
            let has_records = polled.map_err(|e| failed(&e))?;
            if let Some(assigned) = self.consumer.take_assigned() {
                if !self.assigned.is_empty() {
                    let line = format_partitions("partitions_revoked", &self.assigned);
                    self.out.buffer.extend(line.bytes());
                }
                let line = format_partitions("partitions_assigned", &assigned);
                self.out.buffer.extend(line.bytes());
                self.assigned = assigned;
            }

            if has_records {
                self.read().map_err(|e| failed(&e))?;
            }
            if !self.flush().await? {
                break;
            }

            if has_records && !self.options.enable_autocommit {
                self.commit().await;
                if !self.flush().await? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns whether the events are written.
    async fn flush(&mut self) -> Result<bool, Failure> {
        let written = write_records(&mut self.consumer, &mut self.out).await;
        written.map_err(|error| Failure(error.to_string()))
    }

    fn read(&mut self) -> Result<(), proto_client::kafka_client::consumer::ConsumerError> {
        let mut read = BTreeMap::new();
        let left = &mut self.left;
        let verbose = self.options.verbose;
        let drained = self.consumer.drain_records(|message| {
            let topic = message.topic;
            let partition = message.partition;
            let record = &message.record;
            let offset = record.offset;
            let new = Summary { count: 0, least: offset, most: offset };
            let summary = read.entry((topic.clone(), partition)).or_insert(new);
            summary.count += 1;
            summary.most = offset;

            if verbose {
                let fields = [
                    ("key", json_string(record.key)),
                    ("value", json_string(record.value)),
                    ("topic", json!(topic.as_str()).to_string()),
                    ("partition", partition.to_string()),
                    ("offset", offset.to_string()),
                ];
                let line = format_event("record_data", &fields);
                self.out.buffer.extend(line.bytes());
            }

            match left {
                Some(left) => {
                    *left -= 1;
                    if *left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
                }
                None => ControlFlow::Continue(()),
            }
        });

        if read.is_empty() {
            return drained.map(drop);
        }

        let count: u64 = read.values().map(|summary| summary.count).sum();
        let partitions = read.iter().map(|((topic, partition), summary)| {
            let topic = json!(topic.as_str());
            let Summary { count, least, most } = summary;
            format!(
                "{{\"topic\":{topic},\"partition\":{partition},\"count\":{count},\"minOffset\":{least},\"maxOffset\":{most}}}"
            )
        });

        let partitions: Vec<String> = partitions.collect();
        let partitions = format!("[{}]", partitions.join(","));
        let line = format_event(
            "records_consumed",
            &[("count", count.to_string()), ("partitions", partitions)],
        );
        self.out.buffer.extend(line.bytes());

        // The records of one poll count as written only with their summary.
        for (partition, summary) in read {
            self.out.mark((partition, summary.least), 0);
        }
        drained.map(drop)
    }

    async fn commit(&mut self) {
        let Some((offsets, error)) = self.consumer.commit_now().await else {
            return;
        };

        let offsets = offsets.iter().map(|((topic, partition), offset)| {
            let topic = json!(topic.as_str());
            format!("{{\"topic\":{topic},\"partition\":{partition},\"offset\":{offset}}}")
        });
        let offsets: Vec<String> = offsets.collect();
        let mut fields = vec![("offsets", format!("[{}]", offsets.join(",")))];
        fields.extend(error.as_ref().map(|error| ("error", json!(error).to_string())));
        fields.push(("success", error.is_none().to_string()));
        let line = format_event("offsets_committed", &fields);
        self.out.buffer.extend(line.bytes());
    }
}
