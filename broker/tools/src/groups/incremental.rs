//! `kafka-consumer-groups --describe` of a group with `group.protocol=consumer`, in the columns of Kafka 4.

use kafka_record_tools::errors::Failure;
use proto::kafka::messages::consumer_group_describe::{Assignment, DescribedGroup, Member};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::offsets::TopicPartition;

use super::options::Options;
use super::table::{MISSING, format_known, format_partitions, format_table};
use super::{offset_rows, print_state_note};

/// `member_type` of a member that speaks the classic protocol, and of one that speaks the new one.
const CLASSIC: i8 = 0;
const UPGRADED: i8 = 1;

pub(super) async fn describe(
    cluster: &Cluster,
    options: &Options,
    group: &DescribedGroup,
    coordinator: &str,
) -> Result<(), Failure> {
    let id = &group.group_id;
    let state = &group.group_state;
    let text = if options.members {
        format_members(group, options.verbose)
    } else if options.state.is_some() {
        format_state(group, coordinator, options.verbose)
    } else {
        format_offsets(cluster, group, options.verbose).await?
    };
    if print_state_note(options, id, state) {
        print!("{text}");
    }
    Ok(())
}

fn partitions_of(assignment: &Assignment) -> Vec<TopicPartition> {
    let all = assignment
        .topic_partitions
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_name.clone(), *index)));
    all.collect()
}

async fn format_offsets(
    cluster: &Cluster,
    group: &DescribedGroup,
    verbose: bool,
) -> Result<String, Failure> {
    let id = &group.group_id;
    let owners = group.members.iter().map(|member| {
        let names: [&str; 3] = [&member.member_id, &member.client_host, &member.client_id];
        (partitions_of(&member.assignment), names)
    });
    let rows = offset_rows(cluster, id, owners.collect()).await?;
    if rows.is_empty() {
        return Ok(String::new());
    }

    let epochs =
        if verbose { cluster.committed_leader_epochs(id).await? } else { Default::default() };
    let rows = rows.into_iter().map(|row| {
        let lag = row.current.zip(row.end).map(|(at, end)| (end - at).to_string());
        [
            id.to_string(),
            row.partition.0.to_string(),
            row.partition.1.to_string(),
            format_known(epochs.get(&row.partition).copied().unwrap_or(-1)),
            format_known(row.current.unwrap_or(-1)),
            format_known(row.end.unwrap_or(-1)),
            lag.unwrap_or_else(|| MISSING.to_owned()),
            row.consumer_id,
            row.host,
            row.client_id,
        ]
    });

    let columns = [
        ("GROUP", 15, true),
        ("TOPIC", 15, true),
        ("PARTITION", 10, true),
        ("LEADER-EPOCH", 15, verbose),
        ("CURRENT-OFFSET", 15, true),
        ("LOG-END-OFFSET", 15, true),
        ("LAG", 15, true),
        ("CONSUMER-ID", 15, true),
        ("HOST", 15, true),
        ("CLIENT-ID", 0, true),
    ];
    Ok(format_table(columns, rows))
}

fn format_members(group: &DescribedGroup, verbose: bool) -> String {
    let mut members: Vec<&Member> = group.members.iter().collect();
    members.sort_by_key(|member| &member.member_id);
    let has_type = |kind: i8| members.iter().any(|member| member.member_type == kind);
    let columns = [
        ("GROUP", 15, true),
        ("CONSUMER-ID", 15, true),
        ("GROUP-INSTANCE-ID", 17, members.iter().any(|member| member.instance_id.is_some())),
        ("HOST", 15, true),
        ("CLIENT-ID", 15, true),
        ("#PARTITIONS", 15, true),
        ("CURRENT-EPOCH", 15, verbose),
        ("CURRENT-ASSIGNMENT", 20, verbose),
        ("TARGET-EPOCH", 15, verbose),
        ("TARGET-ASSIGNMENT", 20, verbose),
        ("UPGRADED", 0, verbose && has_type(CLASSIC) && has_type(UPGRADED)),
    ];

    let rows = members.iter().map(|member| {
        let assigned = partitions_of(&member.assignment);
        [
            group.group_id.to_string(),
            member.member_id.to_string(),
            member.instance_id.as_deref().unwrap_or_default().to_owned(),
            member.client_host.to_string(),
            member.client_id.to_string(),
            assigned.len().to_string(),
            member.member_epoch.to_string(),
            format_partitions(&assigned),
            group.assignment_epoch.to_string(),
            format_partitions(&partitions_of(&member.target_assignment)),
            (member.member_type == UPGRADED).to_string(),
        ]
    });
    format_table(columns, rows)
}

fn format_state(group: &DescribedGroup, coordinator: &str, verbose: bool) -> String {
    let columns = [
        ("GROUP", 15, true),
        ("COORDINATOR (ID)", 25, true),
        ("ASSIGNMENT-STRATEGY", 20, true),
        ("STATE", 20, true),
        ("GROUP-EPOCH", 15, verbose),
        ("TARGET-ASSIGNMENT-EPOCH", 25, verbose),
        ("#MEMBERS", 0, true),
    ];

    let assignor = Some(group.assignor_name.as_str()).filter(|name| !name.is_empty());
    let row = [
        group.group_id.to_string(),
        coordinator.to_owned(),
        assignor.unwrap_or(MISSING).to_owned(),
        group.group_state.to_string(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    format_table(columns, [row])
}
