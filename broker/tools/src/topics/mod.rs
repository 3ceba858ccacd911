//! `kafka-topics`: lists, describes, creates, alters and deletes topics, through a broker or
//! through ZooKeeper (Java: `TopicCommand` of 3.9 and of 2.7).

mod bootstrap;
pub(super) mod options;
mod selection;
mod view;
mod zookeeper;

use std::time::Duration;

use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{AdminClient, Tool, parse};
use kafka_record_tools::shared::status::report_failure;

use self::bootstrap::Bootstrap;
use self::options::{Action, Options};
use self::zookeeper::ZooKeeper;

const TOOL: Tool = Tool {
    about: "This tool helps to create, delete, describe, or change a topic.",
    alone: Some("Create, delete, describe, or change a topic."),
    bad_value: |message| {
        report_error(message);
        1
    },
};

/// Java's `default.api.timeout.ms`.
const API_TIMEOUT: Duration = Duration::from_mins(1);

pub async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let action = match options.check() {
        Ok(action) => action,
        Err(message) => {
            eprintln!("{message}");
            if options.mixes_factor_with_other_changes() {
                tracing::warn!(
                    "Change the replication factor in a command of its own, with --bootstrap-server"
                );
            }
            return 1;
        }
    };

    match execute(&options, action).await {
        Ok(()) => 0,
        Err(failure) => {
            report_error(&failure.0);
            1
        }
    }
}

fn report_error(message: &str) {
    report_failure(format!("Error while executing topic command : {message}"));
}

async fn execute(options: &Options, action: Action) -> Result<(), Failure> {
    let name = options.topic.as_deref().unwrap_or_default();
    if action == Action::Create && name.contains(['.', '_']) {
        println!(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or \
             underscore ('_') could collide. To avoid issues it is best to use either, but not \
             both."
        );
    }

    if action == Action::Describe
        && options.if_exists
        && options.topic.is_some()
        && options.topic_id.is_some()
    {
        println!(
            "Only topic id will be used when both --topic and --topic-id are specified and topicId \
             is not Uuid.ZERO_UUID"
        );
    }

    if let Some(hosts) = &options.zookeeper {
        let zookeeper = ZooKeeper::connect(hosts).await?;
        let result = run_via_zookeeper(&zookeeper, options, action).await;
        zookeeper.close().await;
        return result;
    }

    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), API_TIMEOUT)?;
    let mut topics = Bootstrap::connect(client).await?;
    match action {
        Action::Create => topics.create(options).await,
        Action::List => {
            println!("{}", topics.selected_topics(options).await?.join("\n"));
            Ok(())
        }
        Action::Describe => topics.describe(options).await,
        Action::Alter => match options.replication_factor {
            Some(factor) => topics.change_factor(options, factor).await,
            None => topics.alter(options).await,
        },
        Action::Delete => topics.delete(options).await,
    }
}

async fn run_via_zookeeper(
    zookeeper: &ZooKeeper,
    options: &Options,
    action: Action,
) -> Result<(), Failure> {
    match action {
        Action::Create => zookeeper.create(options).await,
        Action::List => zookeeper.list(options).await,
        Action::Describe => zookeeper.describe(options).await,
        Action::Alter => zookeeper.alter(options).await,
        Action::Delete => zookeeper.delete(options).await,
    }
}
