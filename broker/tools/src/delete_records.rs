//! `kafka-delete-records`: deletes the records of partitions up to the offsets that a file names (Java:
//! `DeleteRecordsCommand` of 2.7 and 3.9).
#![allow(clippy::disallowed_methods, reason = "reads the file that the user names")]

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::flags::{options, takes_value};
use broker_common::names::TopicPartition;
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::json_file;
use kafka_record_tools::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool,
};
use kafka_record_tools::shared::status::report_failure;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::delete_records;

const ABOUT: &str =
    "This tool helps to delete records of the given partitions down to the specified offset.";

/// Java's `request.timeout.ms`, for the brokers' part.
const OF_BROKERS: Duration = Duration::from_secs(30);

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        offset_json_file: Option<String> = takes_value(
            "FILE",
            "File with the first offset to keep in each partition: \
             {\"partitions\":[{\"topic\":\"foo\",\"partition\":1,\"offset\":1}],\"version\":1}",
        ).needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let path = options.offset_json_file.as_deref().unwrap_or_default();
    let text = std::fs::read(path);
    let text = text.map_err(|error| Failure::new(format!("{path}: {error}")))?;
    let offsets = parse_offsets(&proto::java::text::decode(&text))?;
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let cluster = connect(servers.as_deref(), config.as_deref()).await?;
    println!("Executing records delete operation");

    let offsets =
        offsets.into_iter().map(|(tp, offset)| ((Str::from(&*tp.topic), tp.partition), offset));
    let deleted = delete_records(&cluster, offsets.collect(), OF_BROKERS).await?;

    println!("Records delete operation completed:");
    for ((topic, partition), begin) in deleted {
        let name = format!("partition: {topic}-{partition}");
        match begin {
            Ok(begin) => println!("{name}\tlow_watermark: {begin}"),
            Err(code) => {
                let why = errors::format_exception(code);
                report_failure(format!("{name}\terror: {why}{}", advice_for(code)));
            }
        }
    }
    Ok(0)
}

/// An addition to the messages of Java's tool.
fn advice_for(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::POLICY_VIOLATION => " The topic is compacted: its cleanup.policy has no delete.",
        _ => "",
    }
}

fn parse_offsets(text: &str) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let json = json_file::parse(text)?;
    if json.get("partitions").is_none() {
        return Err(Failure::new("Missing partitions field"));
    }

    let mut offsets = Vec::new();
    for one in json_file::list(&json, "partitions")? {
        offsets.push((json_file::parse_partition(one)?, json_file::number_field(one, "offset")?));
    }

    let names: Vec<&TopicPartition> = offsets.iter().map(|(partition, _)| partition).collect();
    match json_file::describe_duplicates(&names) {
        Some(twice) => Err(Failure::new(format!(
            "Offset json file contains duplicate topic partitions: {twice}"
        ))),
        None => Ok(offsets.into_iter().collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_names_each_partition_once() {
        let one = r#"{"topic":"t","partition":1,"offset":5}"#;
        let read = parse_offsets(&format!(r#"{{"partitions":[{one}]}}"#)).unwrap();
        assert_eq!(read, BTreeMap::from([(TopicPartition::new("t", 1), 5)]));
        for (text, why) in [
            (
                "x".to_owned(),
                "The input string is not a valid JSON: expected value at line 1 column 1",
            ),
            (r#"{"version":1}"#.to_owned(), "Missing partitions field"),
            (r#"{"version":2}"#.to_owned(), "Not supported version field value 2"),
            (
                r#"{"partitions":[{"topic":"t","partition":1}]}"#.to_owned(),
                "No such field exists: `offset`, there is `topic`, `partition`",
            ),
            (
                format!(r#"{{"partitions":[{one},{one}]}}"#),
                "Offset json file contains duplicate topic partitions: t-1",
            ),
        ] {
            assert_eq!(parse_offsets(&text).unwrap_err().0, why);
        }
    }
}
