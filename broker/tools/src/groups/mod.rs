//! `kafka-consumer-groups`: lists, describes and deletes groups of consumers, sets and deletes
//! their offsets (Java: `ConsumerGroupCommand` of 3.9).
//!
//! Rows are in the order of topic and partition, each on a line of its own (Java 3.9: in the
//! order of a hash table, some without line ends).

mod incremental;
mod old;
pub(super) mod options;
mod plan;
mod reset;
pub(super) mod share;
pub(super) mod streams_reset;
pub(crate) mod table;
mod time;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::flags::Table;
use broker_common::patterns;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::errors::format_exception;
use kafka_record_tools::shared::listing::list_all_groups;
use kafka_record_tools::shared::options::{AdminClient, Tool, parse, split_list};
use kafka_record_tools::shared::status::{
    note_failure, print_remark, report_failure, reserve_output_for_data,
};
use proto::kafka::messages::describe_groups::DescribedGroup;
use proto::kafka::messages::list_groups::ListedGroup;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::membership::partitions_of;
use proto_client::kafka_client::offsets::{LATEST, TopicPartition, list_offsets};

use self::options::{Action, Options};
use self::view::OffsetRow;

const TOOL: Tool = Tool {
    about: options::ABOUT,
    alone: Some(options::ABOUT),
    bad_value: |message| {
        report_failed_command(message);
        1
    },
};

/// The early end of a command.
enum Stop {
    /// The arguments do not fit the group (Java: `IllegalArgumentException`).
    Mistake(String),
    Failed(Failure),
}

impl Stop {
    fn report(self) {
        match self {
            Self::Mistake(message) => {
                note_failure();
                eprintln!("{message}");
            }
            Self::Failed(failure) => report_failed_command(&failure.0),
        }
    }
}

impl<E: Into<Failure>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

pub async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    if let Some(pattern) = &options.validate_regex {
        return validate_regex(&options, pattern);
    }
    if let Some(hosts) = &options.zookeeper {
        return run_old(&options, hosts).await;
    }

    let checked = options.check().and_then(|action| {
        let filters = Filters::from_options(&options)?;
        Ok((action, filters))
    });
    let (action, filters) = match checked {
        Ok(checked) => checked,
        Err(message) => {
            eprintln!("{message}");
            return 1;
        }
    };

    if options.export && action == Action::ResetOffsets {
        reserve_output_for_data();
    }
    execute(&options, action, &filters).await.unwrap_or_else(Stop::report);
    0
}

/// Prints whether a broker would accept the pattern. An invalid pattern ends with 1, and in Java with 0.
fn validate_regex(options: &Options, pattern: &str) -> i32 {
    if let Some((other, _)) = options::ACTIONS.iter().find(|(name, _)| options.is_given(name)) {
        eprintln!("Command must include exactly one action: --{other}, --validate-regex");
        return 1;
    }

    if let Err(reason) = patterns::matching::<&str>(pattern, Vec::new()) {
        println!("The regular expression `{pattern}` is invalid: {reason}.");
        return 1;
    }
    println!("The regular expression `{pattern}` is valid.");
    0
}

/// Groups of the old consumers.
async fn run_old(options: &Options, hosts: &str) -> i32 {
    let action = match options.check_old() {
        Ok(action) => action,
        Err(message) => {
            eprintln!("{message}");
            return 1;
        }
    };

    if let Err(failure) = old::run(hosts, action).await {
        report_failure(format!("Error: Executing consumer group command failed due to {failure}"));
    }
    0
}

async fn execute(options: &Options, action: Action, filters: &Filters) -> Result<(), Stop> {
    let timeout = Duration::from_millis(options.timeout.unwrap_or(5000));
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), timeout)?;
    let cluster = client.connect().await?;
    match action {
        Action::List => list(&cluster, options, filters).await?,
        Action::Describe => describe(&cluster, options).await?,
        Action::Delete => delete(&cluster, options).await?,
        Action::ResetOffsets => reset::run(&cluster, options).await?,
        Action::DeleteOffsets => delete_offsets(&cluster, options).await?,
    }
    Ok(())
}

fn report_failed_command(why: &str) {
    print_error(&format!("Executing consumer group command failed due to {why}"));
}

fn print_error(message: &str) {
    report_failure(format!("\nError: {message}"));
}

/// The states and types that `--list` is to show.
struct Filters {
    states: Vec<String>,
    types: Vec<String>,
}

const STATES: [&str; 7] = [
    "PreparingRebalance",
    "CompletingRebalance",
    "Stable",
    "Dead",
    "Empty",
    "Assigning",
    "Reconciling",
];
const TYPES: [&str; 2] = ["Consumer", "Classic"];

impl Filters {
    fn from_options(options: &Options) -> Result<Self, String> {
        let read = |value: &Option<String>, known: &[&str], what: &str| {
            let text = value.as_deref().unwrap_or_default();
            let mut names = Vec::new();
            for name in split_list(text) {
                match known.iter().find(|k| k.eq_ignore_ascii_case(name)) {
                    Some(known) => names.push((*known).to_owned()),
                    None => {
                        return Err(format!(
                            "Invalid {what}s list '{text}'. Valid {what}s are: {}",
                            known.join(", ")
                        ));
                    }
                }
            }
            Ok(names)
        };

        let states = if options.describe {
            Vec::new()
        } else {
            read(&options.state, &STATES, "state")
                .map_err(|e| e.replacen("states list", "state list", 1))?
        };
        Ok(Self { states, types: read(&options.group_type, &TYPES, "type")? })
    }
}

/// A group, and where its coordinator is.
struct Description {
    group: DescribedGroup,
    coordinator: String,
}

async fn describe_classic(cluster: &Cluster, id: &str) -> Result<Description, Failure> {
    let group = cluster.describe_group(id).await?;
    group.error_code.check(None)?;
    Ok(Description { group, coordinator: describe_coordinator(cluster, id).await? })
}

/// Returns `host:port  (id)`.
async fn describe_coordinator(cluster: &Cluster, group: &str) -> Result<String, Failure> {
    let coordinator = cluster.connect_coordinator(group).await?;
    cluster.fetch_metadata(Some(&[])).await?;
    Ok(format!("{}  ({})", coordinator.address(), cluster.broker_id_of(&coordinator)))
}

async fn list_consumer_groups(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Vec<ListedGroup>, Failure> {
    let mut groups = list_all_groups(cluster, states, types).await?;
    groups.retain(|g| g.protocol_type.is_empty() || g.protocol_type == "consumer");
    Ok(groups)
}

async fn list(cluster: &Cluster, options: &Options, filters: &Filters) -> Result<(), Failure> {
    let groups = list_consumer_groups(cluster, &filters.states, &filters.types).await?;
    let types = options.group_type.is_some();
    let states = options.state.is_some();
    if types || states {
        print!("{}", view::format_list(&groups, types, states));
    } else {
        for group in groups {
            println!("{}", group.group_id);
        }
    }
    Ok(())
}

/// The groups that are meant, sorted, each once.
async fn selected_groups(
    cluster: &Cluster,
    options: &Options,
) -> Result<BTreeSet<String>, Failure> {
    if options.all_groups {
        let all = list_consumer_groups(cluster, &[], &[]).await?;
        return Ok(all.into_iter().map(|g| g.group_id.to_string()).collect());
    }
    Ok(options.group.iter().cloned().collect())
}

async fn describe(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    for group in selected_groups(cluster, options).await? {
        if let Err(failure) = describe_group(cluster, options, &group).await {
            report_failed_command(&failure.0);
        }
    }
    Ok(())
}

async fn describe_group(cluster: &Cluster, options: &Options, group: &str) -> Result<(), Failure> {
    if let Some(found) = cluster.describe_incremental(group).await? {
        let coordinator = describe_coordinator(cluster, group).await?;
        return incremental::describe(cluster, options, &found, &coordinator).await;
    }

    let Description { group: found, coordinator } = describe_classic(cluster, group).await?;
    let members = &found.members;
    let state = &found.group_state;
    if options.members {
        // Java shows the heading even of a group that is not there.
        print_state_note(options, group, state);
        print!("{}", view::format_members(group, members, options.verbose));
    } else if options.state.is_some() {
        if print_state_note(options, group, state) {
            let assignor = &found.protocol_data;
            print!("{}", view::format_state(group, &coordinator, assignor, state, members.len()));
        }
    } else {
        let owners = members.iter().map(|m| {
            let names: [&str; 3] = [&m.member_id, &m.client_host, &m.client_id];
            (partitions_of(&m.member_assignment), names)
        });
        let rows = offset_rows(cluster, group, owners.collect()).await?;
        if print_state_note(options, group, state) && !rows.is_empty() {
            print!("{}", view::format_offsets(group, &rows));
        }
    }
    Ok(())
}

/// Reports a group that does not exist. One that has vanished since the list of all groups is no failure.
fn report_missing_group(kind: &str, group: &str, is_listed: bool) {
    print_remark(format!("\nError: {kind} group '{group}' does not exist."));
    if !is_listed {
        note_failure();
    }
}

/// Prints what is unusual about the group. Returns whether it exists.
fn print_state_note(options: &Options, group: &str, state: &str) -> bool {
    match state {
        "Dead" => report_missing_group("Consumer", group, options.all_groups),
        "Empty" => eprintln!("\nConsumer group '{group}' has no active members."),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            eprintln!("\nWarning: Consumer group '{group}' is rebalancing.");
        }
        _ => {}
    }
    state != "Dead"
}

/// Returns the ends of the partitions that have a known one.
async fn find_log_ends(
    cluster: &Cluster,
    partitions: BTreeSet<&TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let times = partitions.into_iter().map(|partition| (partition.clone(), LATEST));
    let mut ends = BTreeMap::new();
    for (partition, end) in list_offsets(cluster, times.collect()).await? {
        match end {
            Ok(end) => drop(ends.insert(partition, end)),
            // A member's assignment names a deleted topic until the next rebalance.
            Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
            Err(code) => {
                let (topic, index) = partition;
                note_failure();
                eprintln!(
                    "Error: The end of {topic}-{index} is unknown: {}",
                    format_exception(code)
                );
            }
        }
    }
    Ok(ends)
}

/// Members with the most partitions first, then the partitions that no member reads. `shares` has the partitions of each
/// member, with its id, host and client id.
async fn offset_rows(
    cluster: &Cluster,
    group: &str,
    mut shares: Vec<(Vec<TopicPartition>, [&str; 3])>,
) -> Result<Vec<OffsetRow>, Failure> {
    let committed = cluster.stored_offsets(group).await?;
    shares.sort_by_key(|(partitions, _)| std::cmp::Reverse(partitions.len()));
    let assigned: BTreeSet<TopicPartition> = shares.iter().flat_map(|(p, _)| p.clone()).collect();
    let all: BTreeSet<&TopicPartition> = assigned.iter().chain(committed.keys()).collect();
    let ends = find_log_ends(cluster, all).await?;
    let row = |partition: &TopicPartition, [consumer_id, host, client_id]: [&str; 3]| OffsetRow {
        partition: partition.clone(),
        current: committed.get(partition).copied().filter(|offset| *offset >= 0),
        end: ends.get(partition).copied(),
        consumer_id: consumer_id.to_owned(),
        host: host.to_owned(),
        client_id: client_id.to_owned(),
    };

    let mut rows = Vec::new();
    for (mut partitions, who) in shares {
        partitions.sort();
        rows.extend(partitions.iter().map(|p| row(p, who)));
    }

    let unread = committed.keys().filter(|p| !assigned.contains(p));
    rows.extend(unread.map(|p| row(p, ["-", "-", "-"])));
    Ok(rows)
}

async fn delete(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for group in selected_groups(cluster, options).await? {
        match cluster.delete_group(&group).await? {
            ErrorCode::NONE => deleted.push(group),
            error => failed.push((group, error)),
        }
    }

    if failed.is_empty() {
        println!(
            "Deletion of requested consumer groups ('{}') was successful.",
            deleted.join(", ")
        );
        return Ok(());
    }

    print_error("Deletion of some consumer groups failed:");
    for (group, error) in failed {
        println!(
            "* Group '{group}' could not be deleted due to: \
             java.util.concurrent.ExecutionException: {}",
            format_exception(error)
        );
    }

    if !deleted.is_empty() {
        println!("\nThese consumer groups were deleted successfully: '{}', '", deleted.join("'"));
    }
    Ok(())
}

async fn delete_offsets(cluster: &Cluster, options: &Options) -> Result<(), Failure> {
    let group = options.group.first().map(String::as_str).unwrap_or_default();
    let mut results: BTreeMap<TopicPartition, ErrorCode> = BTreeMap::new();
    let mut partitions = BTreeSet::new();
    for argument in &options.topic {
        let (topic, named) = options::parse_topic_argument(argument)?;
        match named {
            Some(named) => {
                partitions.extend(named.into_iter().map(|p| (Str::from(topic.as_str()), p)));
            }
            None => match cluster.list_partitions(&topic).await? {
                Ok(all) => partitions.extend(all),
                Err(error) => {
                    results.insert((topic.as_str().into(), -1), error);
                }
            },
        }
    }

    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
    let (whole, found) = cluster.delete_offsets(group, &partitions).await?;
    for partition in partitions {
        let missing = ErrorCode::UNKNOWN_SERVER_ERROR;
        let error = match whole {
            ErrorCode::NONE => found.get(&partition).copied().unwrap_or(missing),
            whole => whole,
        };
        results.insert(partition, error);
    }

    let mut errors = [whole].into_iter().chain(results.values().copied());
    match errors.find(|error| error.is_some()).unwrap_or(ErrorCode::NONE) {
        ErrorCode::NONE => println!(
            "Request succeed for deleting offsets with topic {} group {group}",
            options.topic.join(", ")
        ),
        ErrorCode::INVALID_GROUP_ID => print_error(&format!("'{group}' is not valid.")),
        ErrorCode::GROUP_ID_NOT_FOUND => print_error(&format!("'{group}' does not exist.")),
        ErrorCode::GROUP_AUTHORIZATION_FAILED => {
            print_error(&format!("Access to '{group}' is not authorized."));
        }
        ErrorCode::NON_EMPTY_GROUP => print_error(&format!(
            "Deleting offsets of a consumer group '{group}' is forbidden if the group is not empty."
        )),
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            print_error("Encounter some partition level error, see the follow-up details:");
        }
        other => print_error(&format!("Encounter some unknown error: {other}")),
    }

    println!("\n{:<30} {:<15} {:<15}", "TOPIC", "PARTITION", "STATUS");
    for ((topic, partition), error) in results {
        let number = match partition {
            -1 => "Not Provided".to_owned(),
            known => known.to_string(),
        };
        let status = match error {
            ErrorCode::NONE => "Successful".to_owned(),
            error => format!("Error: :{}", format_exception(error)),
        };
        println!("{topic:<30} {number:<15} {status:<15}");
    }
    Ok(())
}
