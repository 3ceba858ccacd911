//! `kafka-streams-application-reset`: resets the offsets of a Kafka Streams application, and deletes its internal topics
//! (Java: `StreamsResetter` of 3.9).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::errors::{Failure, exception_with_reason, format_exception};
use kafka_record_tools::shared::listing::{fetch_all_topics, has_incomplete_list, list_all_groups};
use kafka_record_tools::shared::options::{
    AdminClient, COMMAND_CONFIG, Tool, on_standard_error, parse, split_list,
};
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_groups::DescribedGroupMember;
use proto::kafka::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::membership::partitions_of;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};
use proto_runtime::process::clock::now_ms;

use super::plan::{Offsets, read_plan};
use super::time::{duration_ms, parse_date_time};

const TOOL: Tool = Tool {
    about: "This tool resets a Kafka Streams application, so that it processes its input again. It sets the offsets of the \
            input topics, by default to their beginning, and deletes the internal topics. That cannot be undone: run it \
            with --dry-run first.\nThe output topics stay. So does the state of each instance: delete its state.dir, or \
            call KafkaStreams#cleanUp(). Otherwise the application computes wrong results.",
    alone: None,
    bad_value: on_standard_error,
};

/// Java's `default.api.timeout.ms`.
const API_TIMEOUT: Duration = Duration::from_mins(1);
const DELETION_TIMEOUT_MS: i32 = 30_000;

options! {
    Options {
        application_id: Option<String> = takes_value("ID", "The application.id of the application"),
        bootstrap_server: Option<String> = takes_value(
            "SERVERS",
            "Brokers to connect to: host:port, separated by commas (default: localhost:9092)",
        ).or_named("bootstrap-servers"),
        config_file: Option<String> = COMMAND_CONFIG.or_named("command-config"),
        input_topics: Vec<String> = takes_value("TOPICS", "Topics whose offsets are reset, separated by commas"),
        intermediate_topics: Vec<String> = takes_value(
            "TOPICS",
            "Topics that the application writes and reads, separated by commas. Their offsets move to the end",
        ),
        internal_topics: Vec<String> = takes_value(
            "TOPICS",
            "Internal topics to delete, separated by commas (default: all that --dry-run lists)",
        ),
        to_offset: Option<i64> = takes_value("OFFSET", "Reset the input topics to this offset"),
        to_datetime: Option<String> = takes_value("TIME", "Reset the input topics to this time: YYYY-MM-DDTHH:mm:SS.sss"),
        by_duration: Option<String> = takes_value("DURATION", "Reset the input topics to this long ago: PnDTnHnMnS"),
        to_earliest: bool = flag("Reset the input topics to their beginning"),
        to_latest: bool = flag("Reset the input topics to their end"),
        from_file: Option<String> = takes_value("FILE", "Reset the input topics to the lines of this file: topic,partition,offset"),
        shift_by: Option<i64> = takes_value("COUNT", "Add this number to the offsets of the input topics. It may be negative"),
        force: bool = flag("Remove the members of the group. Stop all instances of the application first"),
        dry_run: bool = flag("Print the actions, and change nothing"),
    }
    ignored {
        "execute" = flag(""),
        "zookeeper" = takes_value("SERVERS", ""),
    }
}

/// Options of which at most one chooses the new offsets.
const POSITIONS: [&str; 7] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "from-file",
    "shift-by",
];

pub(crate) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let Some(id) = &options.application_id else {
        return on_standard_error("Missing required option(s) [application-id]");
    };

    let mut positions = POSITIONS.into_iter().filter(|name| options.is_given(name));
    if let Some((one, other)) = positions.next().zip(positions.next()) {
        return on_standard_error(&format!(
            "Option \"[{one}]\" can't be used with option \"[{other}]\""
        ));
    }

    match execute(id, &options).await {
        Ok(code) => code,
        Err(failure) => on_standard_error(&format!("ERROR: {failure}")),
    }
}

fn names(lists: &[String]) -> Vec<&str> {
    lists.iter().flat_map(|list| split_list(list)).collect()
}

async fn execute(id: &str, options: &Options) -> Result<i32, Failure> {
    let servers = options.bootstrap_server.as_deref().unwrap_or("localhost:9092");
    let client = AdminClient::new(Some(servers), options.config_file.as_deref(), API_TIMEOUT)?;
    let cluster = client.connect().await?;
    let mut reset = Reset { id, options, cluster, topics: BTreeMap::new() };
    reset.remove_members().await?;

    for topic in fetch_all_topics(&reset.cluster).await?.topics {
        let name = topic.name.unwrap_or_default();
        let partitions = topic.partitions.iter().map(|one| (name.clone(), one.partition_index));
        reset.topics.insert(name.to_string(), partitions.collect());
    }

    // A failure of this lookup has to come before the offsets move.
    let longer_ids = reset.find_longer_ids().await?;
    if options.dry_run {
        println!(
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----"
        );
    }

    let has_all_topics = reset.reset_offsets().await?;
    let internal = reset.internal_topics(&longer_ids)?;
    if !options.dry_run && !internal.is_empty() {
        delete_topics(&reset.cluster, &internal).await?;
    }

    println!("Done.");
    Ok(i32::from(!has_all_topics))
}

struct Reset<'a> {
    /// the application, and its group
    id: &'a str,
    options: &'a Options,
    cluster: Cluster,
    /// the partitions of all topics
    topics: BTreeMap<String, BTreeSet<TopicPartition>>,
}

impl Reset<'_> {
    async fn members(&mut self) -> Result<Vec<DescribedGroupMember>, Failure> {
        let group = self.cluster.describe_group(self.id).await?;
        match group.error_code {
            ErrorCode::NONE | ErrorCode::GROUP_ID_NOT_FOUND => Ok(group.members),
            code => Err(Failure(format_exception(code))),
        }
    }

    async fn remove_members(&mut self) -> Result<(), Failure> {
        let id = self.id;
        let members = self.members().await?;
        if members.is_empty() {
            return Ok(());
        }

        if !self.options.force {
            let members: Vec<String> = members.iter().map(format_member).collect();
            return Err(Failure(format!(
                "java.lang.IllegalStateException: Consumer group '{id}' is still active and has following members: [{}]. \
                 Make sure to stop all running application instances before running the reset tool. You can use option \
                 '--force' to remove active members from the group.",
                members.join(", ")
            )));
        }

        println!("Force deleting all active members in the group: {id}");
        // Apache's tool removes them in a dry run too.
        if self.options.dry_run {
            return Ok(());
        }

        let members = members.into_iter().map(|member| MemberIdentity {
            member_id: member.member_id,
            group_instance_id: member.group_instance_id,
            ..MemberIdentity::default()
        });
        let request = LeaveGroupRequest {
            group_id: id.into(),
            members: members.collect(),
            ..LeaveGroupRequest::default()
        };
        let response = self.cluster.call_coordinator(id, &request, |r| Some(r.error_code)).await?;
        let codes = response.members.iter().map(|member| member.error_code);
        let mut codes = codes.chain([response.error_code]);

        // A member may have left by itself meanwhile.
        match codes.find(|code| code.is_some() && *code != ErrorCode::UNKNOWN_MEMBER_ID) {
            Some(code) => Err(Failure(format_exception(code))),
            None => Ok(()),
        }
    }

    /// Returns whether all named topics exist.
    async fn reset_offsets(&mut self) -> Result<bool, Failure> {
        let id = self.id;
        let inputs = names(&self.options.input_topics);
        let intermediates = names(&self.options.intermediate_topics);
        if inputs.is_empty() && intermediates.is_empty() {
            println!("No input or intermediate topics specified. Skipping seek.");
            return Ok(true);
        }

        if !inputs.is_empty() {
            println!("Reset-offsets for input topics [{}]", inputs.join(", "));
        }
        if !intermediates.is_empty() {
            println!("Seek-to-end for intermediate topics [{}]", intermediates.join(", "));
        }

        let mut has_all_topics = true;
        for (kind, label, topics) in
            [("input", "Topic: ", &inputs), ("intermediate", "Topic:", &intermediates)]
        {
            let mut missing =
                topics.iter().filter(|topic| !self.topics.contains_key(**topic)).peekable();
            if missing.peek().is_some() {
                println!("Following {kind} topics are not found, skipping them");
                has_all_topics = false;
            }
            missing.for_each(|topic| println!("{label}{topic}"));
        }

        let partitions = |topics: &[&str]| -> BTreeSet<TopicPartition> {
            topics.iter().filter_map(|topic| self.topics.get(*topic)).flatten().cloned().collect()
        };
        let inputs = partitions(&inputs);
        let intermediates = &partitions(&intermediates) - &inputs;
        let mut offsets = Offsets::new();
        if !inputs.is_empty() {
            println!("Following input topics offsets will be reset to (for consumer group {id})");
            offsets = self.input_offsets(&inputs).await?;
            for ((topic, partition), offset) in &offsets {
                println!("Topic: {topic} Partition: {partition} Offset: {offset}");
            }
        }

        if !intermediates.is_empty() {
            println!(
                "Following intermediate topics offsets will be reset to end (for consumer group {id})"
            );
            intermediates.iter().for_each(|(topic, _)| println!("Topic: {topic}"));
            offsets.extend(self.cluster.offsets_at(&intermediates, LATEST).await?);
        }

        if !offsets.is_empty() {
            if !self.options.dry_run {
                self.cluster.commit_offsets(id, &offsets).await?;
            }
            println!("Done.");
        }
        Ok(has_all_topics)
    }

    async fn input_offsets(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<Offsets, Failure> {
        let options = self.options;
        let time = match (&options.to_datetime, &options.by_duration) {
            (Some(text), _) => Some(parse_date_time(text)?),
            (_, Some(text)) => Some(now_ms().saturating_sub(duration_ms(text)?)),
            _ => None,
        };

        let ends = self.cluster.offsets_at(partitions, LATEST).await?;
        if let Some(time) = time {
            // A negative time has another meaning in the request.
            let mut offsets = self.cluster.offsets_at(partitions, time.max(0)).await?;
            for (name, offset) in offsets.iter_mut().filter(|(_, offset)| **offset < 0) {
                println!(
                    "Partition {} from topic {} is empty, without a committed record. Falling back to latest known offset.",
                    name.1, name.0
                );
                *offset = ends[name];
            }
            return Ok(offsets);
        }

        let starts = self.cluster.offsets_at(partitions, EARLIEST).await?;
        let mut offsets: Offsets = if let Some(offset) = options.to_offset {
            partitions.iter().map(|name| (name.clone(), offset)).collect()
        } else if let Some(shift) = options.shift_by {
            // A consumer without a committed offset is at the end.
            let committed = self.cluster.committed_offsets(self.id).await?;
            let shifted = |(name, end)| {
                (
                    TopicPartition::clone(name),
                    committed.get(name).unwrap_or(end).saturating_add(shift),
                )
            };
            ends.iter().map(shifted).collect()
        } else if let Some(path) = &options.from_file {
            read_offsets(path, self.id, partitions)?
        } else {
            return Ok(if options.to_latest { ends } else { starts });
        };

        for (name, offset) in &mut offsets {
            let (relation, bound) = match (starts[name], ends[name]) {
                (_, end) if *offset >= end => ("higher than latest", end),
                (start, _) if *offset <= start => ("lower than earliest", start),
                _ => continue,
            };
            println!("New offset ({offset}) is {relation} offset. Value will be set to {bound}");
            *offset = bound;
        }
        Ok(offsets)
    }

    /// Returns the groups of other applications whose topics look like those of this one, such as `ID-v2`.
    async fn find_longer_ids(&self) -> Result<Vec<String>, Failure> {
        let has_candidates = self.topics.keys().any(|name| is_internal_of(self.id, name));
        if !has_candidates || !self.options.internal_topics.is_empty() {
            return Ok(Vec::new());
        }

        let groups = list_all_groups(&self.cluster, &[], &[]).await?;
        if has_incomplete_list() {
            return Err(Failure::new(
                "Without all groups, the topics of other applications cannot be recognized. Name those to delete in \
                 --internal-topics.",
            ));
        }

        let ids = groups.into_iter().map(|group| group.group_id.to_string());
        Ok(ids.filter(|other| begins_with_id(other, self.id)).collect())
    }

    /// Returns the topics to delete, and prints them.
    fn internal_topics(&self, longer_ids: &[String]) -> Result<Vec<&str>, Failure> {
        let options = self.options;
        let of_user = [names(&options.input_topics), names(&options.intermediate_topics)].concat();
        let all = self.topics.keys().map(String::as_str);
        let mut topics: Vec<&str> =
            all.filter(|name| is_internal_of(self.id, name) && !of_user.contains(name)).collect();
        let mut kind = "inferred";

        topics.retain(|name| {
            let owner = longer_ids.iter().find(|other| begins_with_id(name, other));
            if let Some(owner) = owner {
                eprintln!(
                    "Keeping {name}, which may belong to the application {owner}. To delete it, name it in --internal-topics."
                );
            }
            owner.is_none()
        });

        // An empty value must not stand for all topics.
        if !options.internal_topics.is_empty() {
            let specified = names(&options.internal_topics);
            if !specified.iter().all(|name| topics.contains(name)) {
                return Err(Failure::new(
                    "java.lang.IllegalArgumentException: Invalid topic specified in the --internal-topics option. Ensure \
                     that the topics specified are all internal topics. Do a dry run without the --internal-topics \
                     option to see the list of all internal topics that can be deleted.",
                ));
            }
            kind = "specified";
            topics = specified;
        }

        println!("Deleting {kind} internal topics [{}]", topics.join(", "));
        topics.sort_unstable();
        topics.dedup();
        Ok(topics)
    }
}

/// Reads an offset for each of `partitions`, and for no other.
fn read_offsets(
    path: &str,
    id: &str,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Offsets, Failure> {
    let offsets = read_plan(path, &[id.to_owned()])?.remove(id).unwrap_or_default();
    if let Some((topic, index)) = partitions.iter().find(|name| !offsets.contains_key(name)) {
        return Err(Failure(format!("{path} has no offset for {topic}-{index}")));
    }
    match offsets.keys().find(|name| !partitions.contains(name)) {
        Some((topic, index)) => {
            Err(Failure(format!("{path} has {topic}-{index}, which is not in --input-topics")))
        }
        None => Ok(offsets),
    }
}

/// Java: `MemberDescription.toString`.
fn format_member(member: &DescribedGroupMember) -> String {
    let partitions = partitions_of(&member.member_assignment).into_iter();
    let partitions: Vec<String> =
        partitions.map(|(topic, index)| format!("{topic}-{index}")).collect();
    format!(
        "(memberId={}, groupInstanceId={}, clientId={}, host={}, assignment=(topicPartitions={}), \
         targetAssignment=Optional.empty)",
        member.member_id,
        member.group_instance_id.as_deref().unwrap_or("null"),
        member.client_id,
        member.client_host,
        partitions.join(",")
    )
}

fn begins_with_id(name: &str, id: &str) -> bool {
    name.strip_prefix(id).is_some_and(|rest| rest.starts_with('-'))
}

/// Whether Kafka Streams gives such a name to a topic of this application.
fn is_internal_of(id: &str, topic: &str) -> bool {
    const ENDINGS: [&str; 4] = [
        "-changelog",
        "-repartition",
        "-subscription-registration-topic",
        "-subscription-response-topic",
    ];
    const JOINS: [&str; 2] =
        ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE"];

    let numbered = topic.strip_suffix("-topic").and_then(|rest| rest.rsplit_once('-'));
    let is_join = numbered.is_some_and(|(start, number)| {
        let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
        is_number && JOINS.iter().any(|join| start.ends_with(join))
    });
    begins_with_id(topic, id) && (is_join || ENDINGS.iter().any(|ending| topic.ends_with(ending)))
}

async fn delete_topics(cluster: &Cluster, topics: &[&str]) -> Result<(), Failure> {
    let request = cluster.deletion_request(topics, DELETION_TIMEOUT_MS).await?;
    let response = cluster.call_controller(&request, |response| {
        let mut results = response.responses.iter();
        results.any(|one| one.error_code == ErrorCode::NOT_CONTROLLER)
    });
    let mut failed = response.await?.responses;
    failed.retain(|one| one.error_code.is_some());
    for one in &failed {
        eprintln!("ERROR: deleting topic {}", one.name.as_deref().unwrap_or_default());
        eprintln!("{}", exception_with_reason(one.error_code, one.error_message.as_ref()));
    }

    if failed.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(
            "java.lang.RuntimeException: Encountered an error deleting one or more topics",
        ))
    }
}
