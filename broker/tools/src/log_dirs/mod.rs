//! `kafka-log-dirs`: what lies in the log directories of brokers, as one line of JSON (Java: `LogDirsCommand` of 3.9).
//! `shared/damage` has the actions that only our brokers serve.

use std::collections::BTreeSet;

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::damage::{DamageTool, Survey};
use kafka_record_tools::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool, split_list,
};
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsResult, DescribeLogDirsTopic};
use proto_client::kafka_client::Cluster;
use serde_json::{Value, json};

const ABOUT: &str = "This tool helps to query log directory usage on the specified brokers.";

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
        // Apache's tool takes `--d`, because it has no other option with that letter.
        describe: bool = flag("Describe the log directories").or_named("d"),
        scrub: bool = flag("Read all segments now, and wait until the brokers have repaired the damage"),
        damage: bool = flag("List the known damage, the recent repairs and the date of the last scrub"),
        accept_loss: bool = flag("Show the damaged offsets of --topic-list that no running replica has"),
        execute: bool = flag("With --accept-loss: give those offsets up, so that consumers skip them"),
        topic_list: Option<String> = takes_value("TOPICS", "Topics to include, separated by commas (default: all)"),
        broker_list: Option<String> = takes_value("IDS", "Ids of the brokers to ask, separated by commas (default: all)"),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Describe,
    Scrub,
    Damage,
    AcceptLoss,
}

const ACTIONS: [(&str, Action); 4] = [
    ("describe", Action::Describe),
    ("scrub", Action::Scrub),
    ("damage", Action::Damage),
    ("accept-loss", Action::AcceptLoss),
];

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

fn choose_action(options: &Options) -> Result<Action, Failure> {
    if !ACTIONS.iter().any(|(name, _)| options.is_given(name)) {
        return Err(Failure::new("Missing required argument \"[describe]\""));
    }
    let Some((name, action)) = options.action(&ACTIONS) else {
        return Err(Failure::new(
            "Give only one of --describe, --scrub, --damage and --accept-loss",
        ));
    };

    if options.execute && action != Action::AcceptLoss {
        return Err(Failure(format!("--execute cannot be used with --{name}")));
    }
    Ok(action)
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let action = choose_action(options)?;
    let topics = split_list(options.topic_list.as_deref().unwrap_or_default());
    let topics: BTreeSet<String> = topics.map(str::to_owned).collect();
    if action == Action::AcceptLoss && topics.is_empty() {
        return Err(Failure::new("--accept-loss needs --topic-list with at least one topic"));
    }

    let servers = options.bootstrap_server.as_deref();
    let cluster = connect(servers, options.command_config.as_deref()).await?;
    let live: BTreeSet<i32> = cluster.brokers().into_iter().map(|b| b.node_id).collect();
    let named = parse_broker_ids(options.broker_list.as_deref().unwrap_or_default())?;
    let unknown: Vec<&i32> = named.difference(&live).collect();
    if !unknown.is_empty() {
        return Err(Failure(format!(
            "ERROR: The given brokers do not exist from --broker-list: {}. Current existent brokers: {}",
            join_ids(unknown),
            join_ids(&live)
        )));
    }

    if action == Action::Describe {
        let asked = if named.is_empty() { live } else { named };
        return describe(cluster, &asked, &topics).await;
    }

    let survey = Survey::begin(cluster, named, topics, None).await?;
    survey.check_topics()?;
    let tool = DamageTool::new(survey, servers, options.command_config.as_deref());
    Ok(match action {
        Action::Scrub => tool.scrub().await,
        Action::AcceptLoss => tool.accept_loss(options.execute).await,
        Action::Damage | Action::Describe => tool.list(),
    })
}

async fn describe(
    cluster: Cluster,
    asked: &BTreeSet<i32>,
    topics: &BTreeSet<String>,
) -> Result<i32, Failure> {
    println!("Querying brokers for log directories information");
    let mut unseen = topics.clone();
    let mut brokers = Vec::with_capacity(asked.len());
    for id in asked {
        let dirs = cluster.describe_log_dirs(*id).await?;
        for topic in dirs.iter().flat_map(|dir| &dir.topics) {
            unseen.remove(&*topic.name);
        }
        let dirs: Vec<Value> = dirs.iter().map(|dir| dir_json(dir, topics)).collect();
        brokers.push(json!({ "broker": id, "logDirs": dirs }));
    }
    println!("Received log directory information from brokers {}", join_ids(asked));
    println!("{}", json!({ "brokers": brokers, "version": 1 }));

    // The topic may be on a broker that was not asked.
    if asked.len() < cluster.brokers().len() {
        return Ok(0);
    }
    for topic in &unseen {
        tracing::warn!("No running broker has a log of {topic}.");
    }
    Ok(i32::from(!unseen.is_empty()))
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
fn dir_json(dir: &DescribeLogDirsResult, topics: &BTreeSet<String>) -> Value {
    let is_wanted =
        |topic: &&DescribeLogDirsTopic| topics.is_empty() || topics.contains(&*topic.name);
    let partitions = dir.topics.iter().filter(is_wanted).flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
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
