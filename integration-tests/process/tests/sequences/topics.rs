//! Calls that create, grow, move and delete topics.

use harness::broker::{create_on, metadata};
use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto::kafka::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use proto::kafka::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use proto::kafka::messages::metadata::MetadataResponsePartition;

use crate::call::{ASSIGNED, Call, Draw, PLACED};
use crate::servers::IDS;
use crate::side::Side;
use crate::{configs, groups, records};

/// Requests that wait for a broker that is down end after this time.
pub(crate) const TIMEOUT_MS: i32 = 5_000;

fn shuffled_brokers(draw: &mut Draw) -> Vec<i32> {
    let mut left = IDS.to_vec();
    (0..IDS.len()).map(|_| left.remove(draw.rng.below(left.len()))).collect()
}

pub(crate) fn create(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let mut request = create_on(&name, []);
    request.validate_only = draw.rng.chance(10);

    let odd_before = draw.odd_values;
    let mut setting = String::new();
    let mut title = format!("create, only validate: {}", request.validate_only);
    if name.starts_with(ASSIGNED) {
        let factor = draw.pick(&[1, 2, 2, 3, 3]);
        let mut lists: Vec<Vec<i32>> =
            (0..draw.pick(&[1, 2, 3])).map(|_| shuffled_brokers(draw)[..factor].to_vec()).collect();
        if draw.is_odd(6) {
            lists.push(draw.pick(&[&[1, 1][..], &[], &[1, 2, 3, 9]]).to_vec());
        }
        title += &format!(", on {lists:?}");
        request.topics = create_on(&name, lists).topics;
    } else {
        let topic = &mut request.topics[0];
        let factors: &[i16] = if request.validate_only { &[1, 2, 3] } else { &[3, -1] };
        topic.num_partitions = draw.mostly(&[1, 2, 3, -1], &[0, -2]);
        topic.replication_factor = draw.mostly(factors, &[0, 4, -2]);
        title += &format!(", {} times {}", topic.num_partitions, topic.replication_factor);
    }

    if draw.rng.chance(30) {
        let (key, value) = configs::setting(draw);
        setting = format!(" {key}={value}");
        title += &format!(", {key}={value}");
        request.topics[0].configs.push(CreatableTopicConfig {
            name: key.into(),
            value: Some(value.into()),
            ..Default::default()
        });
    } else if draw.is_odd(5) {
        let invalid = draw.pick(&["", "..", "with blank"]);
        title += &format!(", as {invalid:?}");
        request.topics[0].name = invalid.into();
    }
    request.timeout_ms = TIMEOUT_MS;
    let odd_values = draw.odd_values - odd_before;

    let call = Call::new(&name, title, move |side, _, facts| {
        let faults = odd_values + IDS.len() - side.servers.running().len();
        let kind = if faults > 1 { " with several faults" } else { "" };
        let subject = format!("CreateTopics{kind}{setting}");

        let result = side.ask_controller(7, &request).topics.remove(0);
        facts.note(&subject, result.error_code);
        if result.error_code.is_none() {
            facts.note(format!("{subject} partitions"), result.num_partitions);
            facts.note(format!("{subject} replicas"), result.replication_factor);
        }
    });
    call.shows(view(&name)).shows(configs::view(&name)).leads_to(records::view(&name))
}

pub(crate) fn create_by_metadata(draw: &mut Draw) -> Call {
    let name = draw.name(PLACED);
    let call = Call::new(&name, "create by metadata", |side, name, facts| {
        let is_possible = check_name(side, name, -1).is_none();
        facts.note(
            "Metadata that creates",
            side.ask(12, &metadata(name, true)).topics[0].error_code,
        );
        if !is_possible {
            return;
        }

        // The answer does not say that the topic exists, so the brokers of both clusters get time.
        for broker in side.servers.running() {
            wait_until("the topic", || {
                side.ask_broker(broker, 12, &metadata(name, false)).topics[0].error_code.is_none()
            });
        }
    });
    call.leads_to(view(&name)).leads_to(configs::view(&name))
}

pub(crate) fn delete(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let is_by_id = draw.rng.chance(30);
    let call = Call::new(&name, format!("delete, by id: {is_by_id}"), move |side, name, facts| {
        // After a restart, a node of Kafka 4.4 gives the settings of a deleted topic to the next one with that name.
        if side.servers.is_kraft() {
            side.ask(2, &configs::replacement(name, Vec::new()));
        }

        let known = side.topic(name);
        let topic = if is_by_id && known.error_code.is_none() {
            DeleteTopicState { topic_id: known.topic_id, ..Default::default() }
        } else {
            DeleteTopicState { name: Some(name.into()), ..Default::default() }
        };
        let request = DeleteTopicsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        facts.note("DeleteTopics", side.ask_controller(6, &request).responses[0].error_code);
    });

    let call = call.shows(view(&name)).shows(configs::view(&name));
    draw.names("group").iter().fold(call, |call, group| call.leads_to(groups::view(group, draw)))
}

pub(crate) fn grow(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let added: i32 = draw.mostly(&[1, 1, 2], &[0, -1]);
    let brokers = shuffled_brokers(draw);
    let missing_replicas = draw.mostly(&[0], &[1]);
    let validate_only = draw.rng.chance(10);

    let title = format!(
        "add {added} partitions on {brokers:?} less {missing_replicas}, only validate: {validate_only}"
    );
    let call = Call::new(&name, title, move |side, name, facts| {
        let partitions = side.topic(name).partitions;
        let factor = partitions.first().map_or(1, |first| first.replica_nodes.len());
        let assignment = CreatePartitionsAssignment {
            broker_ids: brokers[..factor - missing_replicas].to_vec(),
            ..Default::default()
        };
        let topic = CreatePartitionsTopic {
            name: name.into(),
            count: partitions.len() as i32 + added,
            assignments: name
                .starts_with(ASSIGNED)
                .then(|| vec![assignment; added.max(0) as usize]),
            ..Default::default()
        };
        let request = CreatePartitionsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            validate_only,
            ..Default::default()
        };

        let is_even = partitions.iter().all(|partition| partition.replica_nodes.len() == factor);
        let subject = if is_even {
            "CreatePartitions"
        } else {
            "CreatePartitions with unequal replica counts"
        };
        facts.note(subject, side.ask_controller(3, &request).results[0].error_code);
    });
    call.shows(view(&name))
}

pub(crate) fn reassign(draw: &mut Draw) -> Call {
    let name = draw.name(ASSIGNED);
    let partition_index = draw.partition();
    let brokers = shuffled_brokers(draw);
    let usual = [Some(&brokers[..1]), Some(&brokers[..2]), Some(&brokers[..]), None];
    let replicas =
        draw.mostly(&usual, &[Some(&[]), Some(&[2, 2]), Some(&[1, 9])]).map(<[i32]>::to_vec);

    let target = replicas.clone().unwrap_or_default();
    let title = format!("reassign {partition_index} to {replicas:?}");
    let partition = ReassignablePartition { partition_index, replicas, ..Default::default() };
    let topic = ReassignableTopic {
        name: (&name).into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };

    let call = Call::new(&name, title, move |side, name, facts| {
        let answer = side.ask_controller(0, &request);
        let code = answer
            .responses
            .first()
            .map_or(answer.error_code, |topic| topic.partitions[0].error_code);
        facts.note("AlterPartitionReassignments", code);

        if code.is_some() {
            return;
        }

        let running = side.servers.running();
        wait_until("the new replicas", || {
            let partition = side.topic(name).partitions.remove(partition_index as usize);
            let is_known = target.iter().all(|id| partition.replica_nodes.contains(id));
            is_known && (partition.leader_id < 0 || has_caught_up(&partition, &running))
        });

        let is_complete =
            |side: &mut Side| moves(side, name).iter().all(|(index, ..)| *index != partition_index);
        if !target.iter().all(|id| running.contains(id)) {
            let state = if is_complete(side) { "complete" } else { "waiting" };
            facts.note("AlterPartitionReassignments that names a broker that is down", state);
        } else if !target.is_empty() && side.leader(name, partition_index).is_some() {
            wait_until("the end of the reassignment", || is_complete(side));
        }
    });
    call.leads_to(moves_view(&name)).leads_to(view(&name)).leads_to(records::view(&name))
}

pub(crate) fn elect(draw: &mut Draw) -> Call {
    let name = draw.name(ASSIGNED);
    let partition = draw.partition();
    let election_type = draw.pick(&[0, 0, 0, 1]);

    let topic = TopicPartitions {
        topic: (&name).into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = ElectLeadersRequest {
        election_type,
        topic_partitions: Some(vec![topic]),
        ..Default::default()
    };
    let call = Call::new(
        &name,
        format!("election of type {election_type} for {partition}"),
        move |side, _, facts| {
            let answer = side.ask_controller(2, &request);
            let result = answer.replica_election_results.first();
            facts.note(
                "ElectLeaders",
                result.map_or(answer.error_code, |topic| topic.partition_result[0].error_code),
            );
        },
    );
    call.leads_to(view(&name))
}

/// Returns the answer that a creation with this name would get.
fn check_name(side: &mut Side, name: &str, replication_factor: i16) -> ErrorCode {
    let mut request = create_on(name, []);
    request.validate_only = true;
    request.topics[0].replication_factor = replication_factor;
    side.ask_controller(7, &request).topics[0].error_code
}

pub(crate) fn view(name: &str) -> Call {
    Call::new(name, "describe", |side, name, facts| {
        let topic = side.topic(name);
        facts.note("Metadata", topic.error_code);
        facts.note("CreateTopics that validates", check_name(side, name, 1));

        for partition in topic.partitions {
            let subject = format!("Metadata partition {}", partition.partition_index);
            facts.note(&subject, partition.error_code);
            if name.starts_with(ASSIGNED) {
                facts.note(format!("{subject} leader"), partition.leader_id);
                facts.note(format!("{subject} order"), format!("{:?}", partition.replica_nodes));
            }
            let in_sync =
                if partition.leader_id < 0 { "in sync without a leader" } else { "in sync" };
            facts.note_set(format!("{subject} {in_sync}"), partition.isr_nodes);
            facts.note_set(format!("{subject} replicas"), partition.replica_nodes);
            facts.note_set(format!("{subject} offline"), partition.offline_replicas);
        }
    })
}

/// Returns the partitions that are being reassigned, with the replicas that they gain and lose.
fn moves(side: &mut Side, name: &str) -> Vec<(i32, Vec<i32>, Vec<i32>)> {
    let answer = side.ask_controller(0, &ListPartitionReassignmentsRequest::default());
    let topics = answer.topics.into_iter().filter(|topic| topic.name == name);

    let mut moves = Vec::new();
    for mut partition in topics.flat_map(|topic| topic.partitions) {
        partition.adding_replicas.sort_unstable();
        partition.removing_replicas.sort_unstable();
        moves.push((
            partition.partition_index,
            partition.adding_replicas,
            partition.removing_replicas,
        ));
    }
    moves
}

pub(crate) fn moves_view(name: &str) -> Call {
    Call::new(name, "list reassignments", |side, name, facts| {
        facts.note_set("ListPartitionReassignments", moves(side, name))
    })
}

pub(crate) fn cluster_view() -> Call {
    Call::new("cluster", "describe", |side, _, facts| {
        let cluster = side.ask(1, &DescribeClusterRequest::default());
        facts.note("DescribeCluster", cluster.error_code);
        facts.note_set(
            "DescribeCluster brokers",
            cluster.brokers.iter().map(|broker| broker.broker_id),
        );
    })
}

fn has_caught_up(partition: &MetadataResponsePartition, running: &[i32]) -> bool {
    partition
        .replica_nodes
        .iter()
        .all(|replica| partition.isr_nodes.contains(replica) || !running.contains(replica))
}

/// Waits until all replicas are in sync, and elects the preferred ones. The leaders then do not depend on the order of the start.
pub(crate) fn restore_preferred_leaders(side: &mut Side) {
    wait_until("all replicas to be in sync, and the preferred ones to lead", || {
        let topics = side.all_topics().topics;
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        if !partitions.clone().all(|partition| has_caught_up(partition, &IDS)) {
            return false;
        }
        side.ask_controller(
            2,
            &ElectLeadersRequest { timeout_ms: TIMEOUT_MS, ..Default::default() },
        );
        partitions.all(|partition| partition.leader_id == partition.replica_nodes[0])
    });
}
