//! The topics of `KAFKA_CREATE_TOPICS` and `CREATE_TOPICS`. A second process creates them while the broker starts.

use std::time::Duration;

use broker_common::zk::paths;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::znodes;
use proto_container::{Refusal, Result, Variables, driver, refuse};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longest wait for the brokers that a topic needs, as in wurstmeister's image.
const BROKERS_TIMEOUT: Duration = Duration::from_mins(10);

/// `NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY]`
struct Topic<'a> {
    name: &'a str,
    partitions: u32,
    replicas: usize,
    policy: Option<&'a str>,
}

impl<'a> Topic<'a> {
    fn parse(entry: &'a str) -> Option<Self> {
        let mut parts = entry.split(':').map(str::trim);
        Some(Self {
            name: parts.next().filter(|name| !name.is_empty())?,
            partitions: parts.next()?.parse().ok()?,
            replicas: parts.next()?.parse().ok()?,
            policy: parts.next().filter(|policy| !policy.is_empty()),
        })
    }

    fn arguments(&self, connect: &str) -> Vec<String> {
        let mut arguments = vec![
            "--create".to_owned(),
            "--if-not-exists".to_owned(),
            format!("--zookeeper={connect}"),
            format!("--topic={}", self.name),
            format!("--partitions={}", self.partitions),
            format!("--replication-factor={}", self.replicas),
        ];
        arguments.extend(self.policy.map(|it| format!("--config=cleanup.policy={it}")));
        arguments
    }
}

/// Returns the valid entries. The other images also start with an invalid one, so it only gets a note.
pub(super) fn read(variables: &Variables, notes: &mut Vec<String>) -> Vec<String> {
    let list = variables.first_of(&["KAFKA_CREATE_TOPICS", "CREATE_TOPICS"]);
    // The separator is a value of the shell's IFS, which users write as $'\n'.
    let marks = variables.get("KAFKA_CREATE_TOPICS_SEPARATOR").unwrap_or(",");
    let marks = if marks.contains("\\n") { "\n" } else { marks };
    let entries = list.unwrap_or_default().split(|c| marks.contains(c) || c == '\n');
    let entries = entries.map(|entry| entry.trim().trim_matches(['"', '\'']));
    let entries = entries.filter(|entry| !entry.is_empty()).map(str::to_owned);
    let (valid, invalid): (Vec<_>, Vec<_>) = entries.partition(|it| Topic::parse(it).is_some());
    notes.extend(invalid.iter().map(|entry| {
        format!("The topic {entry} is not created: write NAME:PARTITIONS:REPLICAS[:POLICY].")
    }));
    valid
}

pub(super) async fn create(connect: &str, entries: &[String]) -> Result<()> {
    let mut topics: Vec<Topic> = entries.iter().filter_map(|it| Topic::parse(it)).collect();
    // A topic that waits for further brokers delays no other.
    topics.sort_by_key(|topic| topic.replicas);
    let mut failed = Vec::new();
    for topic in &topics {
        let waited = wait_for_brokers(connect, topic).await;
        waited.map_err(|why| Refusal(format!("The topic {} is not created: {why}", topic.name)))?;
        if crate::topics::run(topic.arguments(connect)).await != 0 {
            failed.push(topic.name);
        }
    }

    if failed.is_empty() {
        Ok(())
    } else {
        refuse(format!("These topics are not created: {}.", failed.join(", ")))
    }
}

async fn wait_for_brokers(connect: &str, topic: &Topic<'_>) -> std::result::Result<(), Failure> {
    let timeout = znodes::CONNECT_TIMEOUT;
    let (client, _events) = znodes::connect(connect, timeout, "ZooKeeper does not answer").await?;
    let wait = async {
        let mut is_noted = false;
        loop {
            let live = znodes::children(&client, paths::BROKER_IDS, false).await;
            let live = live.map_or(0, |ids| ids.len());
            if live >= topic.replicas {
                break;
            }
            if live > 0 && !std::mem::replace(&mut is_noted, true) {
                let name = topic.name;
                let wanted = topic.replicas;
                driver::print_note(&format!("The topic {name} waits for {wanted} brokers."));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let waited = tokio::time::timeout(BROKERS_TIMEOUT, wait).await;
    client.close().await;
    waited.map_err(|_| Failure(format!("it needs {} brokers.", topic.replicas)))
}
