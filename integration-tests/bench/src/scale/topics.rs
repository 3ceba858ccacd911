//! Creates topics by the thousand, writes to them, and waits for their partitions.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad, PRODUCE};
use proto::kafka::Str;
use proto::kafka::messages::create_topics::CreateTopicsRequest;
use proto::kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponsePartition, MetadataResponseTopic,
};
use proto::kafka::messages::produce::{ProduceRequest, TopicProduceData};

use super::meter::Deadline;
use super::site::{Site, check_codes};

/// Topics of one request. A poll repeats only the request that has found an unfinished partition.
const TOPICS_PER_POLL: usize = 40;
const TOPICS_PER_WRITE: usize = 400;
const RECORD_BYTES: usize = 100;

pub(super) const SETTINGS: [(&str, &str); 3] =
    [("retention.ms", "86400000"), ("cleanup.policy", "delete"), ("min.insync.replicas", "1")];

/// Creates topics with settings, and writes a record to each partition.
pub(super) fn create(
    site: &Site,
    names: &[Str],
    partitions: usize,
    replicas: usize,
    deadline: Deadline,
) -> Result<()> {
    for names in names.chunks(TOPICS_PER_WRITE) {
        let topics = names.iter().flat_map(|name| {
            kafka_load::topic(name, partitions as i32, replicas as i16, &SETTINGS).topics
        });
        let request = CreateTopicsRequest {
            topics: topics.collect(),
            timeout_ms: i32::MAX,
            ..Default::default()
        };
        let response = site.connect_controller(deadline)?.call(4, &request)?;
        check_codes(names.len(), response.topics.iter().map(|topic| topic.error_code))?;
    }

    await_in_sync(site, names, deadline)?;
    write_records(site, names, deadline).map(drop)
}

pub(super) fn describe(
    client: &mut KafkaLoad,
    names: &[Str],
) -> Result<Vec<MetadataResponseTopic>> {
    let topics = names
        .iter()
        .map(|name| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    };

    let topics = client.call(7, &request)?.topics;
    check_codes(names.len(), topics.iter().map(|topic| topic.error_code))?;
    Ok(topics)
}

/// Waits until a broker's metadata has shown each partition as ready.
pub(super) fn await_partitions(
    site: &Site,
    names: &[Str],
    deadline: Deadline,
    is_ready: impl Fn(&MetadataResponsePartition) -> bool,
) -> Result<()> {
    let mut client = site.connect_any(deadline)?;
    for names in names.chunks(TOPICS_PER_POLL) {
        deadline.retry(|| {
            for topic in describe(&mut client, names)? {
                ensure!(topic.partitions.iter().all(&is_ready), "not ready: {topic:?}");
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Waits until each partition has a running leader, and exactly its running replicas are in sync.
pub(super) fn await_in_sync(site: &Site, names: &[Str], deadline: Deadline) -> Result<()> {
    let running = site.running_ids();
    await_partitions(site, names, deadline, |partition| {
        let is_settled = |id| running.contains(id) == partition.isr_nodes.contains(id);
        running.contains(&partition.leader_id) && partition.replica_nodes.iter().all(is_settled)
    })
}

/// Waits until all running replicas are in sync, and have taken a further record.
pub(super) fn await_service(site: &Site, deadline: Deadline) -> Result<()> {
    await_in_sync(site, &site.topics, deadline)?;

    let lowest_offset = write_records(site, &site.topics, deadline)?;
    ensure!(lowest_offset > 0, "a partition has lost its records");

    // The first look may have seen the states from before the job.
    await_in_sync(site, &site.topics, deadline)
}

/// Writes a record to each partition with `acks=all`. Returns the lowest of their offsets.
pub(super) fn write_records(site: &Site, names: &[Str], deadline: Deadline) -> Result<i64> {
    let mut lowest_offset = i64::MAX;
    for names in names.chunks(TOPICS_PER_WRITE) {
        deadline.retry(|| {
            let topics = describe(&mut site.connect_any(deadline)?, names)?;
            for (leader, topic_data) in records_by_leader(&topics)? {
                let request = ProduceRequest {
                    acks: -1,
                    timeout_ms: 30_000,
                    topic_data,
                    ..Default::default()
                };
                let response = site.connect(leader, deadline)?.call(PRODUCE, &request)?;
                kafka_load::all_taken(&response)?;

                for result in response.responses.iter().flat_map(|topic| &topic.partition_responses)
                {
                    lowest_offset = lowest_offset.min(result.base_offset);
                }
            }
            Ok(())
        })?;
    }
    Ok(lowest_offset)
}

fn records_by_leader(
    topics: &[MetadataResponseTopic],
) -> Result<BTreeMap<i32, Vec<TopicProduceData>>> {
    let batch = kafka_load::batch(RECORD_BYTES)?;

    let mut records: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for topic in topics {
        let mut batches: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        for partition in &topic.partitions {
            let of_leader = batches.entry(partition.leader_id).or_default();
            of_leader.push((partition.partition_index, batch.clone()));
        }

        let name = topic.name.as_deref().unwrap_or_default();
        for (leader, batches) in batches {
            let request = kafka_load::append(name, -1, batches);
            records.entry(leader).or_default().extend(request.topic_data);
        }
    }
    Ok(records)
}
