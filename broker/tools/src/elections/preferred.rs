//! `kafka-preferred-replica-election`: gives partitions back to their preferred leaders, through the brokers or by
//! /admin/preferred_replica_election (Java: `PreferredReplicaLeaderElectionCommand` of 2.7).

use std::collections::BTreeSet;
use std::time::Duration;

use broker_common::flags::{options, takes_value};
use broker_common::names::TopicPartition;
use broker_common::zk::json::{TopicAssignment, encode_partitions};
use broker_common::zk::paths;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    AdminClient, BOOTSTRAP_SERVER, Tool, ZOOKEEPER, on_standard_error, parse,
};
use kafka_record_tools::shared::status::report_failure;
use kafka_record_tools::shared::znodes;
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};

use super::{elect, join_partitions, read_partitions};

const TOOL: Tool = Tool {
    about: "This tool gives partitions back to their preferred leaders.",
    alone: Some(
        "This tool helps to causes leadership for each partition to be transferred back to the 'preferred replica', it \
         can be used to balance leadership among the servers.",
    ),
    bad_value: on_standard_error,
};

const API_TIMEOUT: Duration = Duration::from_mins(1);

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        zookeeper: Option<String> = ZOOKEEPER,
        admin_config: Option<String> = takes_value(
            "FILE",
            "Property file for the connection to --bootstrap-server",
        ).named("admin.config"),
        path_to_json_file: Option<String> = takes_value(
            "FILE",
            "File with partitions: {\"partitions\":[{\"topic\":\"foo\",\"partition\":1}]} (default: all partitions)",
        ),
    }
}

pub(crate) async fn run(args: Vec<String>) -> i32 {
    println!(
        "This tool is deprecated. Please use kafka-leader-election tool. Tracking issue: KAFKA-8405"
    );
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    if options.bootstrap_server.is_some() == options.zookeeper.is_some() {
        let text = "Exactly one of '[bootstrap-server]' or '[zookeeper]' must be provided";
        return on_standard_error(text);
    }

    match execute(&options).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

async fn execute(options: &Options) -> Result<(), Failure> {
    let path = options.path_to_json_file.as_deref();
    let read = |path| read_partitions(path, "Preferred replica election data is empty");
    let partitions = path.map(read).transpose()?;
    if let Some(hosts) = &options.zookeeper {
        println!(
            "Warning: --zookeeper is deprecated and will be removed in a future version of Kafka."
        );
        println!("Use --bootstrap-server instead to specify a broker to connect to.");
        let refusal = "Timed out waiting for connection while in state: CONNECTING";
        let (client, _events) = znodes::connect(hosts, znodes::CONNECT_TIMEOUT, refusal).await?;
        let done = elect_via_zookeeper(&client, partitions).await;
        client.close().await;
        return done;
    }

    let servers = &options.bootstrap_server;
    let config = &options.admin_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), API_TIMEOUT)?;
    let results = elect(client, 0, partitions.as_ref(), 30_000).await?;
    if !results.elected.is_empty() {
        let elected = join_partitions(&results.elected);
        println!("Successfully completed preferred leader election for partitions {elected}");
    }

    if !results.unneeded.is_empty() {
        // (2.7 names those that were elected here)
        let unneeded = join_partitions(&results.unneeded);
        println!("Preferred replica already elected for partitions {unneeded}");
    }

    for (tp, why) in &results.failed {
        println!("Error completing preferred leader election for partition: {tp}: {why}");
    }

    match results.failed.len() {
        0 => Ok(()),
        count => Err(Failure(format!("{count} preferred replica(s) could not be elected"))),
    }
}

async fn elect_via_zookeeper(
    client: &ZkClient,
    wanted: Option<BTreeSet<TopicPartition>>,
) -> Result<(), Failure> {
    let mut known = BTreeSet::new();
    for topic in znodes::children(client, paths::TOPICS, false).await? {
        let data = znodes::read(client, &paths::topic(&topic), false).await?;
        let assignment = data.map(|data| TopicAssignment::decode(&data)).transpose();
        let assignment = assignment.map_err(|error| Failure::new(error.to_string()))?;
        let partitions = assignment.into_iter().flat_map(|topic| topic.partitions);
        known.extend(partitions.map(|(index, _)| TopicPartition::new(&topic, index)));
    }

    let wanted = wanted.unwrap_or_else(|| known.clone());
    let valid: Vec<TopicPartition> = wanted.intersection(&known).cloned().collect();
    let named = valid.iter().map(|tp| (&*tp.topic, tp.partition));
    let path = paths::PREFERRED_ELECTION;
    let data = encode_partitions(named);
    let acl = [OwnedAcl::OPEN];
    let mode = CreateMode::Persistent;

    match client.create(path, Some(&data), &acl, mode).await {
        Err(error) if znodes::has_code(&error, ErrorCode::NodeExists) => {
            let text =
                "Preferred replica leader election currently in progress. Aborting operation";
            return Err(Failure::new(text));
        }
        done => drop(done?),
    }

    let names: Vec<String> = valid.iter().map(ToString::to_string).collect();
    println!("Created preferred replica election path with {}", names.join(","));
    println!(
        "Successfully started preferred replica election for partitions Set({})",
        join_partitions(&valid)
    );

    for tp in wanted.difference(&known) {
        report_failure(format!(
            "Skipping preferred replica leader election for partition {tp} since it doesn't exist."
        ));
    }
    Ok(())
}
