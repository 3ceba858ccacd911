//! Sets up the cluster that the jobs on partitions share. Apache's brokers take many minutes for thousands of topics in
//! CreateTopics. So the topics are written to ZooKeeper, where the controller finds them together.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use proto::jute::Jute;
use proto::kafka::Uuid;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::CreateRequest;

use super::jobs::{IDLE, PARTITIONS_PER_TOPIC, REPLICAS, TOPICS};
use super::meter::{Deadline, Meter};
use super::site::{LINES, Site, numbered};
use super::topics;

const BROKER_IDS: [i32; REPLICAS] = [1, 2, 3];
const MAX_CREATIONS_IN_FLIGHT: usize = 500;

/// Returns a cluster that has a record in each partition.
pub(super) fn start<'a>(meter: &Meter<'a, '_>, dir: &Path) -> Result<Site<'a>> {
    let deadline = Deadline::for_setup();
    let mut site = Site::new(meter, dir, LINES)?;
    site.start(&BROKER_IDS, deadline)?;

    site.topics = numbered("table", meter.scaled(TOPICS));
    create_znodes(&site, "/config/topics", |_| encode_settings())?;
    create_znodes(&site, "/brokers/topics", encode_assignment)?;

    topics::await_in_sync(&site, &site.topics, deadline)?;
    topics::write_records(&site, &site.topics, deadline)?;
    topics::await_in_sync(&site, &site.topics, deadline)?;

    // A broker refuses requests for a topic until the metadata has reached it too.
    for id in BROKER_IDS {
        deadline.retry(|| topics::describe(&mut site.connect(id, deadline)?, &site.topics))?;
    }
    Ok(site)
}

#[allow(clippy::disallowed_methods, reason = "measures a time without requests")]
pub(super) fn stay_idle(meter: &mut Meter, _: &mut Site) -> Result<()> {
    meter.measure(IDLE, |_| {
        std::thread::sleep(Duration::from_secs(5));
        Ok(())
    })
}

/// Creates a znode for each topic. `encode` gets the topic's number.
fn create_znodes(site: &Site, folder: &str, encode: impl Fn(usize) -> String) -> Result<()> {
    let mut client = site.connect_zookeeper()?;
    let topics: Vec<_> = site.topics.iter().enumerate().collect();
    for batch in topics.chunks(MAX_CREATIONS_IN_FLIGHT) {
        for (number, name) in batch {
            let data = encode(*number);
            let request = CreateRequest {
                path: &format!("{folder}/{name}"),
                data: Some(data.as_bytes()),
                acl: vec![Acl::OPEN],
                flags: 0,
            };
            client.send(OpCode::Create, &request.to_vec());
        }
        for (_, name) in batch {
            ensure!(matches!(client.receive(), Ok((0, _))), "{folder}/{name} is not created");
        }
    }

    client.close();
    Ok(())
}

fn encode_settings() -> String {
    let settings = topics::SETTINGS.map(|(key, value)| format!("{key:?}:{value:?}"));
    format!(r#"{{"version":1,"config":{{{}}}}}"#, settings.join(","))
}

fn encode_assignment(number: usize) -> String {
    // A UUID of version 4, as brokers create them.
    let id = Uuid((0x1000_0000_0000_4000_8000_0000_0000_0000 + number as u128).to_be_bytes());

    let mut partitions = Vec::new();
    for index in 0..PARTITIONS_PER_TOPIC {
        let mut replicas = BROKER_IDS;
        replicas.rotate_left(index % REPLICAS);
        // A leader's partitions fail over to both other brokers.
        replicas[1..].rotate_left(number % 2);
        partitions.push(format!(r#""{index}":{replicas:?}"#));
    }
    format!(r#"{{"version":3,"topic_id":"{id}","partitions":{{{}}}}}"#, partitions.join(","))
}
