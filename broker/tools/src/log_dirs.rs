//! `kafka-log-dirs`: what lies in the log directories of brokers, as one line of JSON (Java: `LogDirsCommand` of 3.9).

use std::collections::BTreeSet;

use broker_common::flags::{flag, options, takes_value};
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsResult, DescribeLogDirsTopic};
use serde_json::{Value, json};

use super::errors;
use crate::errors::Failure;
use crate::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool, split_list,
};

const ABOUT: &str = "This tool helps to query log directory usage on the specified brokers.";

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
        describe: bool = flag("Describe the log directories").needed_with(ALWAYS),
        topic_list: Option<String> = takes_value("TOPICS", "Topics to describe, separated by commas (default: all)"),
        broker_list: Option<String> = takes_value("IDS", "Ids of the brokers to ask, separated by commas (default: all)"),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let parser = (Parser::JoptSimple, ABOUT);
    run_tool(parser, args, async |options: Options| execute(&options).await).await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let (servers, config) = (&options.bootstrap_server, &options.command_config);
    let mut cluster = connect(servers.as_deref(), config.as_deref()).await?;
    let live: BTreeSet<i32> = cluster.brokers().iter().map(|b| b.node_id).collect();
    let named = parse_broker_ids(options.broker_list.as_deref().unwrap_or_default())?;
    let unknown: Vec<&i32> = named.difference(&live).collect();
    if !unknown.is_empty() {
        return Err(Failure(format!(
            "ERROR: The given brokers do not exist from --broker-list: {}. Current existent brokers: {}",
            join_ids(unknown),
            join_ids(&live)
        )));
    }
    println!("Querying brokers for log directories information");
    let asked = if named.is_empty() { live } else { named };
    let topics = options.topic_list.as_deref().unwrap_or_default();
    let topics: BTreeSet<&str> = split_list(topics).collect();
    let mut brokers = Vec::with_capacity(asked.len());
    for id in &asked {
        let dirs = cluster.describe_log_dirs(*id).await?;
        let dirs: Vec<Value> = dirs.iter().map(|dir| dir_json(dir, &topics)).collect();
        brokers.push(json!({ "broker": id, "logDirs": dirs }));
    }
    println!("Received log directory information from brokers {}", join_ids(&asked));
    println!("{}", json!({ "brokers": brokers, "version": 1 }));
    Ok(0)
}

fn parse_broker_ids(list: &str) -> Result<BTreeSet<i32>, Failure> {
    let ids = split_list(list).map(|id| {
        let wrong = |_| Failure::new(format!("For input string: \"{id}\""));
        id.parse().map_err(wrong)
    });
    ids.collect()
}

fn join_ids<'a>(ids: impl IntoIterator<Item = &'a i32>) -> String {
    let ids: Vec<String> = ids.into_iter().map(i32::to_string).collect();
    ids.join(",")
}

/// With the keys in the order that Java's have.
fn dir_json(dir: &DescribeLogDirsResult, topics: &BTreeSet<&str>) -> Value {
    let is_wanted =
        |topic: &&DescribeLogDirsTopic| topics.is_empty() || topics.contains(&*topic.name);
    let partitions = dir.topics.iter().filter(is_wanted).flat_map(|topic| {
        let each = topic.partitions.iter();
        each.map(|partition| {
            json!({
                "partition": format!("{}-{}", topic.name, partition.partition_index),
                "size": partition.partition_size,
                "offsetLag": partition.offset_lag,
                "isFuture": partition.is_future_key,
            })
        })
    });
    let error = errors::exception_class(dir.error_code);
    json!({
        "partitions": partitions.collect::<Vec<_>>(),
        "error": error,
        "logDir": &*dir.log_dir,
    })
}
