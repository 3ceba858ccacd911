//! Consumer groups on the status page: state, members and lag, from their coordinators and the leaders of their partitions.
#![allow(clippy::disallowed_methods, reason = "starts a task for each broker that is asked")]

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_cluster::coordinator::partition_for;
use broker_common::config::group::GroupProtocol;
use broker_common::names::{OFFSETS_TOPIC, TopicPartition};
use broker_service::service::Broker;
use proto::kafka::Str;
use proto::kafka::internal::consumer_protocol::{ConsumerProtocolAssignment, PROTOCOL_TYPE};
use proto::kafka::internal::from_versioned_or_later;
use proto::kafka::messages::describe_groups::DescribedGroup;
use proto::kafka::messages::list_groups::ListedGroup;
use proto_client::kafka_client::offsets::{GroupOffset, ask_for_committed};
use proto_page::{Cell, Page, Query, Subject, Table};
use proto_status::cluster::Cluster;
use proto_status::findings::{Finding, Level, group_protocols};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};
use super::{LATEST, Offsets, is_up};

/// Groups of one coordinator that are described.
const MAX_GROUPS: usize = 1000;
/// Committed offsets of one coordinator after which further groups have no lag.
const MAX_OFFSETS: usize = 10_000;

struct Group {
    described: DescribedGroup,
    listed: ListedGroup,
    coordinator: i32,
    committed: BTreeMap<TopicPartition, i64>,
}

impl Group {
    /// The sum of the known lags, of one topic or of all.
    fn lag(&self, ends: &Offsets, topic: Option<&str>) -> Option<i64> {
        let partitions =
            self.committed.keys().filter(|at| topic.is_none_or(|topic| *at.topic == *topic));
        partitions.filter_map(|at| self.lag_of(at, ends)).reduce(i64::saturating_add)
    }

    fn lag_of(&self, at: &TopicPartition, ends: &Offsets) -> Option<i64> {
        let (end, _) = ends.get(at)?;
        Some(end.saturating_sub(*self.committed.get(at)?).max(0))
    }

    /// Brokers before Kafka 3.8 name no type.
    fn type_cell(&self) -> Cell {
        match self.listed.group_type.as_str() {
            "" => Cell::text("classic"),
            name => Cell::text(&name.to_lowercase()),
        }
    }

    fn state_cell(&self) -> Cell {
        match self.described.group_state.as_str() {
            "Stable" => Cell::State(Level::Ok, "stable"),
            "Empty" => Cell::State(Level::Neutral, "empty"),
            "PreparingRebalance" | "CompletingRebalance" | "AwaitingSync" => {
                Cell::State(Level::Warning, "rebalancing")
            }
            _ => Cell::State(Level::Neutral, "unknown"),
        }
    }
}

pub(super) struct Groups {
    all: Vec<Group>,
    ends: Offsets,
    /// a coordinator has not described all of its groups
    is_partial: bool,
}

impl Groups {
    /// Asks all brokers that answer.
    pub(super) async fn query_all(asker: &Asker, cluster: &Cluster) -> Self {
        let ids = cluster.brokers.keys().copied();
        Self::ask_coordinators(asker, cluster, ids.collect(), None).await
    }

    /// Asks these brokers for one group, or for all of theirs.
    async fn ask_coordinators(
        asker: &Asker,
        cluster: &Cluster,
        ids: Vec<i32>,
        name: Option<Str>,
    ) -> Self {
        let mut answers = JoinSet::new();
        for id in ids.into_iter().filter(|id| is_up(cluster, *id)) {
            let asker = asker.clone();
            let name = name.clone();
            answers.spawn(async move {
                let mut groups = Vec::new();
                let is_whole =
                    timeout(ANSWER_TIMEOUT, describe(&asker, id, name, &mut groups)).await;
                (groups, is_whole == Ok(Some(true)))
            });
        }

        let answers = answers.join_all().await;
        let is_partial = answers.iter().any(|(_, is_whole)| !is_whole);
        let all: Vec<Group> = answers.into_iter().flat_map(|(groups, _)| groups).collect();
        // Offsets before ends: no group is ahead of its topic.
        let partitions: BTreeSet<_> = all.iter().flat_map(|group| group.committed.keys()).collect();
        let partitions: Vec<TopicPartition> = partitions.into_iter().cloned().collect();
        let ends = asker.fetch_offsets(cluster, &partitions, LATEST).await;
        Self { all, ends, is_partial }
    }

    /// The warning about running groups whose protocol a registered broker does not serve.
    pub(super) fn protocol_finding(&self, broker: &Broker) -> Option<Finding> {
        let running = self.all.iter().map(|group| &group.listed);
        let running = running.filter(|group| group_protocols::uses_new_protocol(group));
        let names: Vec<String> = running.map(|group| group.group_id.to_string()).collect();
        group_protocols::finding(&broker.settings.brokers_without(GroupProtocol::Consumer), &names)
    }

    /// Adds the table of all groups, or of those that read `topic`: the largest lag first.
    pub(super) fn add_to(&self, query: &Query, page: &mut Page, topic: Option<&str>) {
        let reads = |group: &&Group| {
            topic.is_none_or(|topic| group.committed.keys().any(|at| *at.topic == *topic))
        };
        let groups = self.all.iter().filter(reads);
        let mut groups: Vec<_> =
            groups.map(|group| (group.lag(&self.ends, topic), group)).collect();
        groups.sort_by_key(|&(lag, group)| (Reverse(lag), group.described.group_id.as_str()));

        let row = |at: usize| {
            let (lag, group) = groups[at];
            let name = group.described.group_id.to_string();
            vec![
                Cell::Link(name.clone(), Subject::Group(name).href()),
                group.state_cell(),
                Cell::count(group.described.members.len()),
                Cell::number(lag),
                Cell::broker(group.coordinator),
                group.type_cell(),
            ]
        };

        let columns = &["Group", "State", "Members", "Lag", "Coordinator", "Type"];
        page.add(Table::new(query, "groups", "Groups", columns, groups.len(), &row));
        if topic.is_none() {
            page.facts.push(("Groups", Cell::count(groups.len())));
        }

        if self.is_partial {
            page.notes.push(
                "Some groups or lags are missing: a broker has not described all of its groups."
                    .to_owned(),
            );
        }
    }
}

/// Adds the groups of a coordinator to `groups`. Returns whether these are all.
async fn describe(
    asker: &Asker,
    coordinator: i32,
    name: Option<Str>,
    groups: &mut Vec<Group>,
) -> Option<bool> {
    let connection = asker.connect(coordinator).await?;
    let mut is_whole = true;
    let mut listed = connection.list_groups(&[], &[]).await.ok()?;
    // The limits cut the groups without members first.
    listed.groups.sort_by_key(|group| matches!(group.group_state.as_str(), "Empty" | "Dead"));

    let names = match name {
        Some(name) => vec![name],
        None => {
            is_whole = listed.error_code.is_none() && listed.groups.len() <= MAX_GROUPS;
            listed.groups.iter().take(MAX_GROUPS).map(|group| group.group_id.clone()).collect()
        }
    };

    if names.is_empty() {
        return Some(is_whole);
    }

    for described in connection.describe_groups(names).await.ok()? {
        if described.error_code.is_some() {
            is_whole = false;
        } else if described.group_state.as_str() != "Dead" {
            let own = listed.groups.iter().find(|one| one.group_id == described.group_id);
            groups.push(Group {
                listed: own.cloned().unwrap_or_default(),
                described,
                coordinator,
                committed: BTreeMap::new(),
            });
        }
    }

    // Brokers before Kafka 2.6 list no states.
    groups.sort_by_key(|group| group.described.members.is_empty());
    let mut count = 0;
    for group in groups {
        if count > MAX_OFFSETS {
            return Some(false);
        }
        let fetched = ask_for_committed(connection.clone(), &group.described.group_id, None, false)
            .await
            .ok()?;
        is_whole &= fetched.is_ok();
        for ((topic, index), GroupOffset { offset, .. }) in fetched.unwrap_or_default() {
            // KafkaJS commits a negative offset for a reset. It is no position, so it has no lag.
            if offset >= 0 {
                group.committed.insert(TopicPartition::new(&topic, index), offset);
            }
        }
        count += group.committed.len();
    }
    Some(is_whole)
}

/// The broker that leads the group's partition of `__consumer_offsets`.
fn coordinator(cluster: &Cluster, name: &str) -> Option<i32> {
    let partitions = &cluster.topics.get(OFFSETS_TOPIC)?.partitions;
    let count = i32::try_from(partitions.len()).ok().filter(|count| *count > 0)?;
    let at = usize::try_from(partition_for(name, count)).ok()?;
    Some(partitions.get(at)?.leader)
}

pub(super) async fn group_page(
    query: &Query,
    asker: &Asker,
    cluster: &Cluster,
    name: &str,
) -> Page {
    let title = format!("Group {name}");
    // A longer name does not fit into a request.
    let name_fits = i16::try_from(name.len()).is_ok();
    let id = if name_fits { coordinator(cluster, name) } else { None };
    let found =
        Groups::ask_coordinators(asker, cluster, id.into_iter().collect(), Some(name.into())).await;
    let (Some(group), ends) = (found.all.first(), &found.ends) else {
        let note = if found.is_partial || id.is_some_and(|id| !is_up(cluster, id)) {
            "The coordinator of this group is not available."
        } else {
            "This group does not exist."
        };
        return Page::missing(title, note);
    };

    let members = &group.described.members;
    let mut owners = BTreeMap::new();
    let mut counts = vec![None; members.len()];
    if group.described.protocol_type.as_str() == PROTOCOL_TYPE {
        for (member, count) in members.iter().zip(&mut counts) {
            let assignment =
                from_versioned_or_later::<ConsumerProtocolAssignment>(&member.member_assignment);
            let topics = assignment.map(|read| read.assigned_partitions).unwrap_or_default();
            *count = Some(topics.iter().map(|topic| topic.partitions.len()).sum::<usize>());

            for topic in &topics {
                // Clients write the assignment: only partitions that exist get a row.
                let known = cluster
                    .topics
                    .get(topic.topic.as_str())
                    .map_or(0, |known| known.partitions.len());
                let exists =
                    |index: &&i32| usize::try_from(**index).is_ok_and(|index| index < known);
                for index in topic.partitions.iter().filter(exists) {
                    owners.insert(TopicPartition::new(&topic.topic, *index), member);
                }
            }
        }
    }

    let mut page = Page::titled(title);
    if found.is_partial {
        page.notes.push("The coordinator has not returned the offsets of this group.".to_owned());
    }

    page.facts = vec![
        ("State", group.state_cell()),
        ("Lag", Cell::number(group.lag(ends, None))),
        ("Members", Cell::count(members.len())),
        ("Coordinator", Cell::broker(group.coordinator)),
        ("Type", group.type_cell()),
    ];

    let row = |at: usize| {
        let member = &members[at];
        vec![
            Cell::text(&member.client_id),
            Cell::text(member.client_host.trim_start_matches('/')),
            counts[at].map_or(Cell::Unknown, Cell::count),
            member.group_instance_id.as_deref().map_or(Cell::Unknown, Cell::text),
            Cell::Code(member.member_id.to_string()),
        ]
    };

    let columns = &["Client", "Host", "Partitions", "Instance", "Member id"];
    page.add(Table::new(query, "members", "Members", columns, members.len(), &row));
    let partitions: BTreeSet<&TopicPartition> =
        group.committed.keys().chain(owners.keys()).collect();
    let partitions: Vec<&TopicPartition> = partitions.into_iter().collect();
    let row = |at: usize| {
        let at = partitions[at];
        vec![
            Cell::topic(&at.topic),
            Cell::Number(at.partition.into()),
            Cell::number(group.committed.get(at).copied()),
            Cell::number(ends.get(at).map(|(end, _)| *end)),
            Cell::number(group.lag_of(at, ends)),
            owners.get(at).map_or(Cell::Unknown, |member| Cell::text(&member.client_id)),
        ]
    };

    let columns = &["Topic", "Partition", "Committed", "End offset", "Lag", "Client"];
    page.add(Table::new(query, "partitions", "Partitions", columns, partitions.len(), &row));
    page
}
