//! The job in which many consumer groups get a member and commit offsets.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow};
use harness::load::kafka_load::KafkaLoad;
use proto::kafka::Str;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::jobs::{self, PARTITIONS_PER_TOPIC};
use super::meter::{Deadline, Meter};
use super::site::{Site, check_codes, numbered};
use super::topics;
use crate::groups::join_alone;

const CLIENTS: usize = 20;
/// The longest that brokers allow by default. The members stay for the later jobs, without heartbeats.
const SESSION_TIMEOUT_MS: i32 = 1_800_000;

pub(super) fn join_and_commit(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let site = &*site;

    // The first group makes the brokers create the topic of offsets.
    form_groups(site, &site.topics[..1], &["first".into()], Deadline::for_setup())?;
    topics::await_in_sync(site, &["__consumer_offsets".into()], Deadline::for_setup())?;

    let groups = numbered("group", meter.scaled(jobs::GROUP_COUNT));
    let per_client = groups.len().div_ceil(CLIENTS);
    meter.measure(jobs::GROUPS, |deadline| {
        std::thread::scope(|scope| {
            let mut clients = Vec::new();
            for (topics, groups) in site.topics.chunks(per_client).zip(groups.chunks(per_client)) {
                clients.push(scope.spawn(move || form_groups(site, topics, groups, deadline)));
            }
            for client in clients {
                client.join().map_err(|_| anyhow!("a client panicked"))??;
            }
            Ok(())
        })
    })
}

/// Forms one group after the other, each with its own topic.
fn form_groups(site: &Site, topics: &[Str], groups: &[Str], deadline: Deadline) -> Result<()> {
    let mut bootstrap = site.connect_any(deadline)?;
    let mut brokers = BTreeMap::new();
    for id in site.running_ids() {
        brokers.insert(id, site.connect(id, deadline)?);
    }

    for (topic, group) in topics.iter().zip(groups) {
        let find = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
        deadline.retry(|| {
            let id = bootstrap.call(3, &find)?.node_id;
            form_group(brokers.get_mut(&id).context("no coordinator")?, topic, group)
        })?;
    }
    Ok(())
}

fn form_group(coordinator: &mut KafkaLoad, topic: &Str, group: &Str) -> Result<()> {
    let joined = join_alone(coordinator, group, SESSION_TIMEOUT_MS)?;

    let offsets = (0..PARTITIONS_PER_TOPIC as i32).map(|index| OffsetCommitRequestPartition {
        partition_index: index,
        committed_offset: 1,
        ..Default::default()
    });
    let commit = OffsetCommitRequest {
        group_id: group.clone(),
        generation_id_or_member_epoch: joined.generation_id,
        member_id: joined.member_id,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.clone(),
            partitions: offsets.collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = coordinator.call(6, &commit)?;
    let results = response.topics.iter().flat_map(|topic| &topic.partitions);
    check_codes(PARTITIONS_PER_TOPIC, results.map(|result| result.error_code))
}
