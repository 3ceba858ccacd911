//! `kafka-share-groups`: lists, describes and deletes share groups, and sets and deletes their start offsets (Java:
//! `ShareGroupCommand` of 4.4). A command that fails ends with the exit code 1, where Java's ends with 0.

pub(crate) mod options;
mod requests;

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_record_tools::errors::{Failure, format_exception};
use kafka_record_tools::shared::listing::has_incomplete_list;
use kafka_record_tools::shared::listing::list_all_groups;
use kafka_record_tools::shared::options::{AdminClient, Tool, on_standard_error, parse};
use kafka_record_tools::shared::status::reserve_output_for_data;
use proto::kafka::ErrorCode;
use proto::kafka::messages::list_groups::ListedGroup;
use proto::kafka::messages::share_group_describe::{DescribedGroup, Member};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};

use self::options::{ABOUT, Options};
use super::options::Action;
use super::plan::{Offsets, format_csv, read_plan};
use super::reset::{clamp_to_log, current_offsets, named_partitions, offsets_at_time};
use super::table::{format_known, format_partitions, format_table};
use super::time::parse_date_time;
use super::{print_error, report_missing_group};

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

pub(crate) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let action = match options.check() {
        Ok(action) => action,
        Err(why) => return on_standard_error(&why),
    };
    if options.export && action == Action::ResetOffsets {
        reserve_output_for_data();
    }

    execute(&options, action).await.unwrap_or_else(|failure| {
        report_failed_command(&failure);
        1
    })
}

fn report_failed_command(failure: &Failure) {
    print_error(&format!("Executing share group command failed due to {failure}"));
}

/// Returns the exit code.
async fn execute(options: &Options, action: Action) -> Result<i32, Failure> {
    let timeout = Duration::from_millis(options.timeout.unwrap_or(30_000));
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), timeout)?;
    let cluster = &mut client.connect().await?;
    let group = options.group.first().map_or("", String::as_str);
    match action {
        Action::List => list(cluster, options).await,
        Action::Describe => describe(cluster, options).await,
        Action::Delete => delete(cluster, options).await,
        Action::ResetOffsets => reset_offsets(cluster, options, group).await,
        Action::DeleteOffsets => delete_offsets(cluster, &options.topic, group).await,
    }
}

fn is_share_group(group: &ListedGroup) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}

async fn share_groups(cluster: &Cluster, states: &[String]) -> Result<Vec<ListedGroup>, Failure> {
    let mut groups = list_all_groups(cluster, states, &[]).await?;
    groups.retain(is_share_group);
    Ok(groups)
}

async fn selected_groups(
    cluster: &Cluster,
    options: &Options,
) -> Result<BTreeSet<String>, Failure> {
    if !options.all_groups {
        return Ok(options.group.iter().cloned().collect());
    }
    let all = share_groups(cluster, &[]).await?.into_iter();
    Ok(all.map(|group| group.group_id.to_string()).collect())
}

async fn list(cluster: &Cluster, options: &Options) -> Result<i32, Failure> {
    let groups = share_groups(cluster, &options.states().map_err(Failure)?).await?;
    if options.state.is_none() {
        groups.iter().for_each(|group| println!("{}", group.group_id));
        return Ok(0);
    }
    let rows =
        groups.iter().map(|group| [group.group_id.to_string(), group.group_state.to_string()]);
    print!("{}", format_table([("GROUP", 15, true), ("STATE", 0, true)], rows).trim_start());
    Ok(0)
}

async fn describe(cluster: &Cluster, options: &Options) -> Result<i32, Failure> {
    for id in selected_groups(cluster, options).await? {
        if let Err(failure) = describe_group(cluster, options, &id).await {
            report_failed_command(&failure);
        }
    }
    Ok(0)
}

async fn describe_group(cluster: &Cluster, options: &Options, id: &str) -> Result<(), Failure> {
    let Some(group) = requests::describe(cluster, id).await? else {
        report_missing_group("Share", id, options.all_groups);
        return Ok(());
    };

    if !options.members && options.state.is_none() {
        return print_offsets(cluster, id, options.verbose).await;
    }

    if group.members.is_empty() {
        eprintln!("\nShare group '{id}' has no active members.");
    }

    if options.state.is_some() {
        print_state(&group, super::describe_coordinator(cluster, id).await?, options.verbose);
    } else if !group.members.is_empty() {
        print_members(&group, options.verbose);
    }
    Ok(())
}

async fn print_offsets(cluster: &Cluster, group: &str, verbose: bool) -> Result<(), Failure> {
    let offsets = requests::offsets(cluster, group).await?;
    if offsets.is_empty() {
        println!("\nShare group '{group}' has no offset information.");
        return Ok(());
    }

    let columns = [
        ("GROUP", 15, true),
        ("TOPIC", 15, true),
        ("PARTITION", 10, true),
        ("LEADER-EPOCH", 13, verbose),
        ("START-OFFSET", 13, true),
        ("LAG", 0, true),
    ];

    let rows = offsets.iter().map(|((topic, index), one)| {
        [
            group.to_owned(),
            topic.to_string(),
            index.to_string(),
            format_known(one.leader_epoch),
            format_known(one.start_offset),
            format_known(one.lag),
        ]
    });
    print!("{}", format_table(columns, rows));
    Ok(())
}

fn print_state(group: &DescribedGroup, coordinator: String, verbose: bool) {
    let columns = [
        ("GROUP", 15, true),
        ("COORDINATOR (ID)", 25, true),
        ("STATE", 15, true),
        ("GROUP-EPOCH", 12, verbose),
        ("ASSIGNMENT-EPOCH", 17, verbose),
        ("#MEMBERS", 0, true),
    ];

    let row = [
        group.group_id.to_string(),
        coordinator,
        group.group_state.to_string(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    print!("{}", format_table(columns, [row]));
}

fn print_members(group: &DescribedGroup, verbose: bool) {
    let columns = [
        ("GROUP", 15, true),
        ("CONSUMER-ID", 15, true),
        ("HOST", 15, true),
        ("CLIENT-ID", 15, true),
        ("#PARTITIONS", 12, true),
        ("MEMBER-EPOCH", 13, verbose),
        ("ASSIGNMENT", 0, true),
    ];

    let mut members: Vec<&Member> = group.members.iter().collect();
    members.sort_by_key(|member| &member.member_id);
    let rows = members.iter().map(|member| {
        let all = member.assignment.topic_partitions.iter().flat_map(|topic| {
            topic.partitions.iter().map(|index| (topic.topic_name.clone(), *index))
        });
        let assigned: Vec<TopicPartition> = all.collect();
        [
            group.group_id.to_string(),
            member.member_id.to_string(),
            member.client_host.to_string(),
            member.client_id.to_string(),
            assigned.len().to_string(),
            member.member_epoch.to_string(),
            format_partitions(&assigned),
        ]
    });
    print!("{}", format_table(columns, rows));
}

async fn delete(cluster: &Cluster, options: &Options) -> Result<i32, Failure> {
    // DeleteGroups deletes a group of any kind.
    let known = list_all_groups(cluster, &[], &[]).await?;
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for id in selected_groups(cluster, options).await? {
        let why = match known.iter().find(|group| *group.group_id == *id) {
            None if has_incomplete_list() => format_exception(ErrorCode::COORDINATOR_NOT_AVAILABLE),
            None => format_exception(ErrorCode::GROUP_ID_NOT_FOUND),
            Some(group) if !is_share_group(group) => {
                format!("java.lang.IllegalArgumentException: Group '{id}' is not a share group.")
            }
            Some(_) => match cluster.delete_group(&id).await? {
                ErrorCode::NONE => {
                    deleted.push(format!("'{id}'"));
                    continue;
                }
                ErrorCode::NON_EMPTY_GROUP => {
                    format!(
                        "org.apache.kafka.common.errors.GroupNotEmptyException: Share group '{id}' is not EMPTY."
                    )
                }
                error => format_exception(error),
            },
        };
        failed.push(format!("* Group '{id}' could not be deleted due to: {why}"));
    }

    let deleted = deleted.join(", ");
    if failed.is_empty() {
        println!("Deletion of requested share groups ({deleted}) was successful.");
        return Ok(0);
    }

    print_error("Deletion of some share groups failed:");
    println!("{}", failed.join("\n"));
    if !deleted.is_empty() {
        println!("\nThese share groups were deleted successfully: {deleted}");
    }
    Ok(1)
}

async fn plan_offsets(
    cluster: &Cluster,
    options: &Options,
    group: &str,
) -> Result<Offsets, Failure> {
    if let Some(path) = &options.from_file {
        let wanted = read_plan(path, &options.group)?.remove(group);
        let missing = || Failure(format!("No reset plan for group {group} found in {path}"));
        return clamp_to_log(cluster, wanted.ok_or_else(missing)?).await;
    }

    let partitions: Vec<TopicPartition> = if options.topic.is_empty() {
        requests::offsets(cluster, group).await?.into_keys().collect()
    } else {
        named_partitions(cluster, &options.topic).await?
    };
    if let Some(offset) = options.to_offset {
        return clamp_to_log(cluster, partitions.into_iter().map(|one| (one, offset)).collect())
            .await;
    }

    if options.to_current {
        let starts = requests::offsets(cluster, group).await?.into_iter();
        let starts = starts.map(|(partition, one)| (partition, one.start_offset));
        let known: Offsets = starts.filter(|(_, offset)| *offset >= 0).collect();
        return current_offsets(cluster, partitions, &known).await;
    }

    match &options.to_datetime {
        Some(text) => offsets_at_time(cluster, &partitions, parse_date_time(text)?).await,
        None if options.to_earliest => Ok(cluster.offsets_at(&partitions, EARLIEST).await?),
        None => Ok(cluster.offsets_at(&partitions, LATEST).await?),
    }
}

async fn reset_offsets(cluster: &Cluster, options: &Options, group: &str) -> Result<i32, Failure> {
    let described = requests::describe(cluster, group).await?;
    if described.is_none() && options.all_topics {
        report_missing_group("Share", group, false);
        return Ok(1);
    }
    if described.is_some_and(|group| !group.members.is_empty()) {
        return Ok(on_standard_error(&format!("Share group '{group}' is not empty.")));
    }

    let offsets = plan_offsets(cluster, options, group).await?;
    if options.execute && !offsets.is_empty() {
        cluster.set_start_offsets(group, &offsets).await?;
    }

    if options.export {
        println!("{}", format_csv(&[(group.to_owned(), offsets)].into(), true));
        return Ok(0);
    }

    let columns = [
        ("GROUP", 15, true),
        ("TOPIC", 15, true),
        ("PARTITION", 10, true),
        ("NEW-OFFSET", 0, true),
    ];

    let rows = offsets.iter().map(|((topic, index), offset)| {
        [group.to_owned(), topic.to_string(), index.to_string(), offset.to_string()]
    });
    print!("{}", format_table(columns, rows));
    Ok(0)
}

async fn delete_offsets(cluster: &Cluster, topics: &[String], group: &str) -> Result<i32, Failure> {
    let results = requests::delete_offsets(cluster, group, topics).await?;
    let code = i32::from(results.values().any(Result::is_err));
    let rows = results.into_iter().map(|(topic, result)| match result {
        Ok(()) => [topic, "Successful".to_owned()],
        Err(why) => [topic, format!("Error: {why}")],
    });
    print!("{}", format_table([("TOPIC", 15, true), ("STATUS", 0, true)], rows));
    Ok(code)
}
