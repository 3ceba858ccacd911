//! `kafka-transactions`: lists and describes transactions, and ends those that hang (Java: `TransactionsCommand`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::arguments::asks_for_help;
use broker_common::flags::{Table, options, takes_value, usage};
use broker_common::names::TRANSACTIONS_TOPIC;
use broker_common::names::TopicPartition;
use broker_common::patterns;
use clap::{Arg, Command};
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::listing::ask_coordinators;
use kafka_record_tools::shared::listing::print_table;
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Tool, connect, on_standard_error, parse_with_words,
};
use kafka_record_tools::shared::status::note_failure;
use proto::kafka::messages::describe_producers::{
    DescribeProducersRequest, ProducerState, TopicRequest,
};
use proto::kafka::messages::describe_transactions::{
    DescribeTransactionsRequest, TransactionState,
};
use proto::kafka::messages::list_transactions::{
    ListTransactionsRequest, TransactionState as Listed,
};
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::admin::AdminError;
use proto_client::kafka_client::transactions::{TransactionOptions, Transactions};
use proto_client::kafka_client::{CallError, Cluster, Connection, Target};
use proto_runtime::process::clock::now_ms;

const ABOUT: &str = "usage: kafka-transactions.sh --bootstrap-server host:port [--command-config FILE] COMMAND ...\n\n\
                     This tool is used to analyze the transactional state of producers in the cluster. It can be used to \
                     detect and recover from hanging transactions.\n\n\
                     commands: list, describe, describe-producers, abort, find-hanging, forceTerminateTransaction";

const TOOL: Tool = Tool { about: ABOUT, alone: None, bad_value: on_standard_error };

/// Partitions in one request.
const MAX_PARTITIONS_PER_REQUEST: usize = 500;

const TERMINATE: &str = "forceTerminateTransaction";
const OF_TRANSACTION: &[&str] = &["describe", TERMINATE];
const PRODUCERS: &[&str] = &["describe-producers", "find-hanging"];
const OF_PARTITION: &[&str] = &["describe-producers", "find-hanging", "abort"];
const ABORT: &[&str] = &["abort"];
const COMMANDS: [&str; 6] =
    ["list", "describe", "describe-producers", "abort", "find-hanging", TERMINATE];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        duration_filter: Option<i64> = takes_value(
            "MS",
            "With list, print only transactions that have run longer than this",
        ).only_with(&["list"]),
        transactional_id: Option<String> = takes_value(
            "ID",
            "Transactional id for describe and forceTerminateTransaction. Also named --transactionalId",
        ).or_named("transactionalId").needed_with(OF_TRANSACTION),
        transactional_id_pattern: Option<String> = takes_value(
            "REGEX",
            "With list, print only transactions whose whole id matches this pattern",
        ).only_with(&["list"]),
        topic: Option<String> = takes_value(
            "TOPIC",
            "Topic for describe-producers, abort and find-hanging",
        ).only_with(OF_PARTITION),
        partition: Option<i32> = takes_value("NUMBER", "Partition of --topic").only_with(OF_PARTITION),
        broker_id: Option<i32> = takes_value(
            "ID",
            "Broker to ask for describe-producers and find-hanging",
        ).only_with(PRODUCERS),
        start_offset: Option<i64> = takes_value(
            "OFFSET",
            "First offset of the transaction to abort. Needs brokers of 3.0 or later",
        ).only_with(ABORT),
        producer_id: Option<i64> = takes_value(
            "ID",
            "Producer of the transaction to abort on older brokers. Needs --producer-epoch and --coordinator-epoch",
        ).only_with(ABORT),
        producer_epoch: Option<i16> = takes_value("EPOCH", "Epoch of --producer-id").only_with(ABORT),
        coordinator_epoch: Option<i32> = takes_value("EPOCH", "Epoch of the transaction's coordinator").only_with(ABORT),
        max_transaction_timeout: Option<i64> = takes_value(
            "MINUTES",
            "With find-hanging, check transactions that have run longer than this (default: 15)",
        ).only_with(&["find-hanging"]),
    }
}

pub(super) fn command(name: &'static str) -> Command {
    let command = Arg::new("COMMAND").required(true).value_parser(COMMANDS);
    Options::command(name).arg(command.help("Action on the transactions or their producers"))
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if asks_for_help(&args) {
        println!("{ABOUT}\n{}", usage(&Options::flags()));
        return 0;
    }

    let (options, words): (Options, _) = match parse_with_words(&TOOL, args) {
        Ok(parsed) => parsed,
        Err(code) => return code,
    };
    let command = match &words[..] {
        [] => return on_standard_error("kafka-transactions.sh: error: too few arguments"),
        [command] if COMMANDS.contains(&command.as_str()) => command.as_str(),
        [command] => {
            return on_standard_error(&format!(
                "invalid choice: '{command}' (choose from {})",
                COMMANDS.join(", ")
            ));
        }
        [_, stray, ..] => return on_standard_error(&format!("unrecognized arguments: '{stray}'")),
    };

    let needs_partition = ["describe-producers", "abort"].contains(&command);
    let missing = [
        ("bootstrap-server", options.bootstrap_server.is_none()),
        ("topic", needs_partition && options.topic.is_none()),
        ("partition", needs_partition && options.partition.is_none()),
    ];
    let missing = missing.iter().find(|(_, is_missing)| *is_missing);
    let missing = missing.map(|(name, _)| (*name).to_owned());
    if let Some(missing) = missing.or_else(|| options.missing_with(command)) {
        return on_standard_error(&format!("argument --{missing} is required"));
    }
    if let Some(unfit) = options.unfit_with(command) {
        return on_standard_error(&format!("unrecognized arguments: '--{unfit}'"));
    }

    match execute(command, &options).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

async fn execute(command: &str, options: &Options) -> Result<(), Failure> {
    let config = options.command_config.as_deref();
    let cluster = connect(options.bootstrap_server.as_deref(), config).await?;
    match command {
        "list" => list(&cluster, options).await,
        "describe" => describe(&cluster, options).await,
        "describe-producers" => describe_producers(&cluster, options).await,
        "abort" => abort(&cluster, options).await,
        TERMINATE => terminate(&cluster, options).await,
        _ => find_hanging(&cluster, options).await,
    }
}

/// Java: `printErrorAndExit`, but for the advice at its end.
fn failure_with_cause(what: &str, why: impl std::fmt::Display) -> Failure {
    Failure(format!("{what}: {why}"))
}

/// Of all brokers, each with those that it coordinates.
async fn list_transactions(
    cluster: &Cluster,
    request: &ListTransactionsRequest,
) -> Result<Vec<(i32, Listed)>, Failure> {
    let ask = async |broker: &Connection| {
        let answer = broker.call(request).await?;
        answer.error_code.check(None)?;
        Ok(answer.transaction_states)
    };

    ask_coordinators(cluster, TRANSACTIONS_TOPIC, "transactions", ask).await.map_err(|error| {
        let why = match error {
            AdminError::Call(error) => error.to_string(),
            AdminError::Refused(refusal) => errors::message(refusal.code, None),
        };
        failure_with_cause("Failed to list transactions", why)
    })
}

async fn list(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let request = ListTransactionsRequest {
        duration_filter: options.duration_filter.unwrap_or(-1),
        ..ListTransactionsRequest::default()
    };
    let mut listed = list_transactions(cluster, &request).await?;

    // Brokers in ZooKeeper mode do not take a pattern.
    if let Some(pattern) =
        options.transactional_id_pattern.as_deref().filter(|text| !text.is_empty())
    {
        let ids = listed.iter().map(|(_, one)| one.transactional_id.to_string()).collect();
        let matching = patterns::matching(pattern, ids).map_err(|why| {
            failure_with_cause(&format!("The pattern `{pattern}` is invalid"), why)
        })?;
        let matching = BTreeSet::from_iter(matching);
        listed.retain(|(_, one)| matching.contains(one.transactional_id.as_str()));
    }

    let rows = listed.into_iter().map(|(broker, one)| {
        vec![
            one.transactional_id.to_string(),
            broker.to_string(),
            one.producer_id.to_string(),
            one.transaction_state.to_string(),
        ]
    });
    let headers = ["TransactionalId", "Coordinator", "ProducerId", "TransactionState"];
    print_table(&headers, &rows.collect::<Vec<_>>());
    Ok(())
}

/// Returns the state of a transactional id and its coordinator; `None`: it knows none.
async fn fetch_state(
    cluster: &Cluster,
    id: &str,
) -> Result<Option<(i32, TransactionState)>, Failure> {
    let request =
        &DescribeTransactionsRequest { transactional_ids: vec![id.into()], ..Default::default() };
    let ask = |broker: Connection| async move {
        let state = broker.call(request).await?.transaction_states.pop();
        Ok((broker, state))
    };
    let answer =
        cluster.repeat(Target::Transaction(id), ask, |(_, state)| Some(state.as_ref()?.error_code));
    let (coordinator, state) = answer.await.map_err(|error| match error {
        CallError::NoCoordinator { refusal, .. } => {
            Failure(errors::message(refusal.code, refusal.reason()))
        }
        error => error.into(),
    })?;
    let state = state.ok_or_else(|| Failure::new("the coordinator's answer is empty"))?;

    match state.error_code {
        ErrorCode::NONE => Ok(Some((cluster.broker_id_of(&coordinator), state))),
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => Ok(None),
        error => Err(Failure(errors::message(error, None))),
    }
}

fn partitions_of(state: &TransactionState) -> Vec<TopicPartition> {
    let each = state.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| TopicPartition::new(&topic.topic, *partition))
    });
    each.collect()
}

async fn describe(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let id = options.transactional_id.as_deref().unwrap_or_default();
    let what = format!("Failed to describe transaction state of transactional-id `{id}`");
    let state = fetch_state(cluster, id).await.map_err(|why| failure_with_cause(&what, why))?;
    let Some((coordinator, state)) = state else {
        let why = format!(
            "DescribeTransactions request for transactionalId `{id}` failed because the ID could not be found"
        );
        return Err(failure_with_cause(&what, why));
    };

    let begun = Some(state.transaction_start_time_ms).filter(|begun| *begun >= 0);
    let or_none = |number: Option<i64>| number.map_or("None".to_owned(), |n| n.to_string());
    let partitions: Vec<String> = partitions_of(&state).iter().map(ToString::to_string).collect();
    let row = vec![
        coordinator.to_string(),
        id.to_owned(),
        state.producer_id.to_string(),
        state.producer_epoch.to_string(),
        state.transaction_state.to_string(),
        state.transaction_timeout_ms.to_string(),
        or_none(begun),
        or_none(begun.map(|begun| now_ms() - begun)),
        partitions.join(","),
    ];

    let headers = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    print_table(&headers, &[row]);
    Ok(())
}

/// Aborts the open transaction of an id and fences its producer, as the start of its next producer would.
async fn terminate(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let id = options.transactional_id.as_deref().unwrap_or_default();
    let what = format!("Failed to force terminate transactionalId `{id}`");

    // A successor would create a mistyped id. Brokers before 3.0 cannot say whether they know it.
    let broker = cluster.connect(Target::Any).await?;
    if broker.version_of::<DescribeTransactionsRequest>().is_ok() {
        let state = fetch_state(cluster, id).await.map_err(|why| failure_with_cause(&what, why))?;
        if state.is_none() {
            return Err(failure_with_cause(&what, "the ID could not be found"));
        }
    }

    let mut successor = Transactions::new(
        cluster.clone(),
        TransactionOptions {
            transactional_id: id.into(),
            transaction_timeout: Duration::from_mins(1),
        },
    );

    successor.init().await.map_err(|why| failure_with_cause(&what, why))?;
    Ok(())
}

/// The partition that the options name.
fn partition(options: &Options) -> TopicPartition {
    let topic = options.topic.as_deref().unwrap_or_default();
    TopicPartition::new(topic, options.partition.unwrap_or_default())
}

/// Returns the leader of a partition, or the requested replica.
async fn choose_broker(
    cluster: &Cluster,
    of: &TopicPartition,
    named: Option<i32>,
) -> Result<i32, Failure> {
    if let Some(named) = named {
        return Ok(named);
    }

    let known = cluster.fetch_metadata(Some(&[&*of.topic])).await?;
    let topic = known.topics.iter().find(|topic| topic.name.as_deref() == Some(&*of.topic));
    let error = topic.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |topic| topic.error_code);
    if error.is_some() {
        return Err(Failure(errors::message(error, None)));
    }

    let mut partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
    match partitions.find(|one| one.partition_index == of.partition) {
        Some(one) if one.leader_id >= 0 => Ok(one.leader_id),
        Some(_) => Err(Failure(errors::message(ErrorCode::LEADER_NOT_AVAILABLE, None))),
        None => {
            Err(Failure(format!("The partition {}-{} does not exist.", of.topic, of.partition)))
        }
    }
}

/// The active producers of these partitions, as that broker knows them.
async fn fetch_producers(
    cluster: &Cluster,
    broker: i32,
    partitions: &[TopicPartition],
) -> Result<Vec<(TopicPartition, ProducerState)>, Failure> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for one in partitions {
        topics.entry(&one.topic).or_default().push(one.partition);
    }

    let topics = topics.into_iter().map(|(name, partition_indexes)| TopicRequest {
        name: name.into(),
        partition_indexes,
        ..TopicRequest::default()
    });
    let request = DescribeProducersRequest {
        topics: topics.collect(),
        ..DescribeProducersRequest::default()
    };
    let answer = cluster.call(Target::Broker(broker), &request).await?;
    let mut all = Vec::new();

    for topic in answer.topics {
        for one in topic.partitions {
            if one.error_code.is_some() {
                return Err(Failure(errors::message(one.error_code, one.error_message.as_ref())));
            }
            let name = TopicPartition::new(&topic.name, one.partition_index);
            all.extend(one.active_producers.into_iter().map(|state| (name.clone(), state)));
        }
    }
    Ok(all)
}

async fn describe_producers(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let partition = partition(options);
    let asked = async {
        let replica = choose_broker(cluster, &partition, options.broker_id).await?;
        fetch_producers(cluster, replica, std::slice::from_ref(&partition)).await
    };
    let found = asked.await.map_err(|why| {
        let replica = options.broker_id.map_or("leader".to_owned(), |id| format!("broker {id}"));
        failure_with_cause(
            &format!("Failed to describe producers for partition {partition} on {replica}"),
            why,
        )
    })?;

    let rows = found.into_iter().map(|(_, state)| {
        let begun = Some(state.current_txn_start_offset).filter(|begun| *begun >= 0);
        vec![
            state.producer_id.to_string(),
            state.producer_epoch.to_string(),
            state.coordinator_epoch.to_string(),
            state.last_sequence.to_string(),
            state.last_timestamp.to_string(),
            begun.map_or("None".to_owned(), |begun| begun.to_string()),
        ]
    });

    let headers = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    print_table(&headers, &rows.collect::<Vec<_>>());
    Ok(())
}

async fn abort(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let partition = partition(options);
    let missing = |name: &str| Failure(format!("Missing required argument --{name}"));
    let leader = choose_broker(cluster, &partition, None).await?;
    let (producer_id, producer_epoch, coordinator_epoch) = match (
        options.start_offset,
        options.producer_id,
    ) {
        (None, None) => {
            return Err(Failure::new(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or \
                 with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)",
            ));
        }
        (None, Some(id)) => {
            let epoch = options.producer_epoch.ok_or_else(|| missing("producer-epoch"))?;
            let of_coordinator =
                options.coordinator_epoch.ok_or_else(|| missing("coordinator-epoch"))?;
            // This form also serves brokers before 3.0, and users who may not list the producers.
            let all = fetch_producers(cluster, leader, std::slice::from_ref(&partition)).await;
            if all.is_ok_and(|all| all.iter().all(|(_, state)| state.producer_id != id)) {
                return Err(Failure(format!(
                    "Could not find producer {id} on partition {partition}"
                )));
            }
            (id, epoch, of_coordinator)
        }
        (Some(begun), _) => {
            let all = fetch_producers(cluster, leader, std::slice::from_ref(&partition)).await;
            let all = all.map_err(|why| {
                failure_with_cause(
                    &format!("Failed to validate producer state for partition {partition}"),
                    why,
                )
            })?;
            let found = all.iter().find(|(_, state)| state.current_txn_start_offset == begun);
            let (_, state) = found.ok_or_else(|| {
                Failure(format!(
                    "Could not find any open transactions starting at offset {begun} on partition {partition}"
                ))
            })?;
            let epoch = i16::try_from(state.producer_epoch).unwrap_or(-1);
            (state.producer_id, epoch, state.coordinator_epoch)
        }
    };

    let marker = WritableTxnMarker {
        producer_id,
        producer_epoch,
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic {
            name: Str::from(&*partition.topic),
            partition_indexes: vec![partition.partition],
            ..WritableTxnMarkerTopic::default()
        }],
        // none was known when a transaction of a new producer began to hang
        coordinator_epoch: coordinator_epoch.max(0),
        ..WritableTxnMarker::default()
    };

    let request =
        WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
    let answer = cluster.call(Target::Broker(leader), &request).await?;
    let topics = answer.markers.iter().flat_map(|marker| &marker.topics);
    let mut written = topics.flat_map(|topic| &topic.partitions);
    match written.find(|one| one.error_code.is_some()) {
        None => Ok(()),
        Some(one) => Err(failure_with_cause(
            &format!("Failed to abort transaction of producer {producer_id} on {partition}"),
            errors::message(one.error_code, None),
        )),
    }
}

/// The partitions that are searched, by the broker that is asked for them.
async fn partitions_to_search(
    cluster: &Cluster,
    options: &Options,
) -> Result<BTreeMap<i32, Vec<TopicPartition>>, CallError> {
    let topic = options.topic.as_deref();
    let known = cluster.fetch_metadata(topic.as_ref().map(std::slice::from_ref)).await?;
    let mut found: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for topic in &known.topics {
        let Some(name) = &topic.name else { continue };
        for one in &topic.partitions {
            let broker = match options.broker_id {
                Some(id) if !one.replica_nodes.contains(&id) => continue,
                Some(id) => id,
                None => one.leader_id,
            };
            if options.partition.is_none_or(|wanted| wanted == one.partition_index) {
                let partition = TopicPartition::new(name, one.partition_index);
                found.entry(broker).or_default().push(partition);
            }
        }
    }

    if found.is_empty() {
        let topic = topic.map(|name| format!(" --topic {name}"));
        let partition = options.partition.map(|index| format!(" --partition {index}"));
        let broker = options.broker_id.map(|id| format!(" --broker-id {id}"));
        let scope: String = [topic, partition, broker].into_iter().flatten().collect();
        tracing::warn!("No partition matches{scope}, so nothing is searched.");
        // A broker may rightly have no partition.
        if options.topic.is_some() {
            note_failure();
        }
    }
    Ok(found)
}

/// Transactions that are open for longer than any may be, and that no coordinator is going to end.
async fn find_hanging(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    if options.topic.is_none() && options.broker_id.is_none() {
        return Err(Failure::new(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search",
        ));
    }

    if options.partition.is_some() && options.topic.is_none() {
        return Err(Failure::new("The --partition argument requires --topic to be provided"));
    }

    let longest = options.max_transaction_timeout.unwrap_or(15).saturating_mul(60_000);
    let mut open = Vec::new();
    for (broker, partitions) in partitions_to_search(cluster, options).await? {
        for some in partitions.chunks(MAX_PARTITIONS_PER_REQUEST) {
            let active = fetch_producers(cluster, broker, some).await.map_err(|why| {
                let count = some.len();
                failure_with_cause(
                    &format!(
                        "Failed to describe producers for {count} partitions on broker {broker}"
                    ),
                    why,
                )
            })?;

            let now = now_ms();
            open.extend(active.into_iter().filter(|(_, state)| {
                state.current_txn_start_offset >= 0 && now - state.last_timestamp > longest
            }));
        }
    }

    let expected = known_transactions(cluster, &open).await?;
    open.retain(|(partition, state)| !expected.contains(&(state.producer_id, partition.clone())));
    let rows = open.iter().map(|(partition, state)| {
        vec![
            partition.topic.to_string(),
            partition.partition.to_string(),
            state.producer_id.to_string(),
            state.producer_epoch.to_string(),
            state.coordinator_epoch.to_string(),
            state.current_txn_start_offset.to_string(),
            state.last_timestamp.to_string(),
            ((now_ms() - state.last_timestamp) / 60_000).to_string(),
        ]
    });

    let headers = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    print_table(&headers, &rows.collect::<Vec<_>>());
    Ok(())
}

/// Where coordinators know of these producers' transactions.
async fn known_transactions(
    cluster: &Cluster,
    open: &[(TopicPartition, ProducerState)],
) -> Result<BTreeSet<(i64, TopicPartition)>, Failure> {
    let mut expected = BTreeSet::new();
    let ids: BTreeSet<i64> = open.iter().map(|(_, state)| state.producer_id).collect();
    if ids.is_empty() {
        return Ok(expected);
    }

    let request = ListTransactionsRequest {
        producer_id_filters: ids.into_iter().collect(),
        ..ListTransactionsRequest::default()
    };
    for (_, one) in list_transactions(cluster, &request).await? {
        if let Some((_, state)) = fetch_state(cluster, &one.transactional_id).await? {
            let partitions = partitions_of(&state).into_iter();
            expected.extend(partitions.map(|partition| (one.producer_id, partition)));
        }
    }
    Ok(expected)
}
