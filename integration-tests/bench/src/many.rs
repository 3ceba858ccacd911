//! Partitions by the thousand: how a cluster gets them, and whether all are led.

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};

use super::measure::wait_for;

/// Number of partitions in a topic, chosen so that no response is too long.
const EACH: i32 = 1_000;

/// Makes `topics` topics, one after the other, through the broker that `controller` connects to.
pub(super) fn create(
    topics: i32,
    replicas: i16,
    controller: impl Fn() -> Result<KafkaLoad>,
) -> Result<()> {
    for topic in 0..topics {
        let mut load = controller()?;
        load.create(&kafka_load::topic(&name(topic), EACH, replicas, &[]))?;
        wait_for(&format!("all replicas of {}", name(topic)), || {
            is_led(&mut load, &name(topic), EACH, None, replicas as usize)
        })?;
    }
    Ok(())
}

/// Whether each partition has a leader other than `dead`, and the given number of replicas in sync.
pub(super) fn are_led(
    load: &mut KafkaLoad,
    topics: i32,
    dead: Option<i32>,
    in_sync: usize,
) -> Result<bool> {
    for topic in 0..topics {
        if !is_led(load, &name(topic), EACH, dead, in_sync)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// As [`are_led`], for one topic that has `count` partitions.
pub(super) fn is_led(
    load: &mut KafkaLoad,
    topic: &str,
    count: i32,
    dead: Option<i32>,
    in_sync: usize,
) -> Result<bool> {
    let response = load.metadata(topic)?;
    let partitions: Vec<_> = response.topics.iter().flat_map(|t| &t.partitions).collect();
    let is_led = partitions.iter().all(|partition| {
        partition.leader_id >= 0
            && Some(partition.leader_id) != dead
            && partition.isr_nodes.len() >= in_sync
    });
    Ok(is_led && partitions.len() == count as usize)
}

fn name(topic: i32) -> String {
    format!("many-{topic}")
}
