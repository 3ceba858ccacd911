//! `kafka-consumer-groups --zookeeper`: groups of consumers up to 0.8, which ZooKeeper holds (Java:
//! `ConsumerGroupCommand.ZkConsumerGroupService` and the group part of `AdminUtils`, 0.9 to 1.1).

use std::collections::{BTreeMap, BTreeSet};

use broker_common::zk::json::TopicAssignment;
use broker_common::zk::paths;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::status::report_failure;
use kafka_record_tools::shared::znodes::{
    CONNECT_TIMEOUT, brokers, children, connect, delete_tree, read,
};
use proto::kafka::Str;
use proto_client::kafka_client::offsets::{LATEST, TopicPartition};
use proto_client::kafka_client::{Cluster, Options as ClientOptions};
use proto_client::zk_client::ZkClient;

use super::options::OldAction;
use super::view::{self, OffsetRow};

const NOTE: &str = "Note: This will only show information about consumers that use ZooKeeper (not those \
                    using the Java consumer API).\n";

/// Timeout of a broker's answer.
const ADMIN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

pub(super) async fn run(hosts: &str, action: OldAction<'_>) -> Result<(), Failure> {
    eprintln!("{NOTE}");
    let refusal = format!("Unable to connect to zookeeper server {hosts}");
    let (client, _events) = connect(hosts, CONNECT_TIMEOUT, &refusal).await?;
    let old = ZkGroups { client };
    let done = match action {
        OldAction::List => old.list().await,
        OldAction::Describe(group) => old.describe(group).await,
        OldAction::Delete([], Some(topic)) => old.delete_topic(topic).await,
        OldAction::Delete(groups, topic) => old.delete(groups, topic).await,
    };
    old.client.close().await;
    done
}

struct ZkGroups {
    client: ZkClient,
}

fn path(group: &str, rest: &str) -> String {
    format!("{}/{group}{rest}", paths::CONSUMERS)
}

impl ZkGroups {
    async fn groups(&self) -> Result<BTreeSet<String>, Failure> {
        let names = children(&self.client, paths::CONSUMERS, false).await?;
        Ok(names.into_iter().collect())
    }

    async fn topics(&self, group: &str) -> Result<BTreeSet<String>, Failure> {
        let names = children(&self.client, &path(group, "/owners"), false).await?;
        Ok(names.into_iter().collect())
    }

    async fn exists(&self, group: &str) -> Result<bool, Failure> {
        Ok(self.client.exists(&path(group, ""), false).await?.is_some())
    }

    async fn members(&self, group: &str) -> Result<BTreeSet<String>, Failure> {
        let names = children(&self.client, &path(group, "/ids"), false).await?;
        Ok(names.into_iter().collect())
    }

    async fn list(&self) -> Result<(), Failure> {
        for group in self.groups().await? {
            println!("{group}");
        }
        Ok(())
    }

    async fn describe(&self, group: &str) -> Result<(), Failure> {
        if !self.exists(group).await? {
            report_failure(format!("Error: The consumer group '{group}' does not exist."));
            return Ok(());
        }
        let rows = self.offset_rows(group).await?;
        print!("{}", view::format_old_offsets(&rows));
        Ok(())
    }

    /// Each partition of the group's topics, then the members that own none.
    async fn offset_rows(&self, group: &str) -> Result<Vec<OffsetRow>, Failure> {
        let mut partitions: Vec<TopicPartition> = Vec::new();
        for topic in self.topics(group).await? {
            let Some(data) = read(&self.client, &paths::topic(&topic), false).await? else {
                continue;
            };
            let assignment =
                TopicAssignment::decode(&data).map_err(|e| Failure::new(e.to_string()))?;
            let name = Str::from(&topic);
            partitions.extend(assignment.partitions.into_keys().map(|p| (name.clone(), p)));
        }

        partitions.sort();
        let cluster = Cluster::new(brokers(&self.client).await?, ClientOptions::default());
        let cluster = cluster.with_retry_timeout(ADMIN_TIMEOUT);
        let mut in_kafka = BTreeMap::new();
        let mut ends = BTreeMap::new();
        if !partitions.is_empty() {
            // Consumers of 0.8.2 could keep their offsets there already.
            in_kafka = cluster.committed_offsets(group).await?;
            ends = cluster.offsets_at(&partitions, LATEST).await?;
        }

        let mut idle = self.members(group).await?;
        let mut rows = Vec::new();
        for partition in partitions {
            let consumer = self.owner(group, &partition).await?;
            let consumer_id = consumer.unwrap_or_else(|| "-".to_owned());
            idle.remove(&consumer_id);
            let kept = in_kafka.get(&partition).copied();
            let current = match kept {
                Some(offset) => Some(offset),
                None => self.offset(group, &partition).await?,
            };
            rows.push(OffsetRow {
                end: ends.get(&partition).copied(),
                current,
                consumer_id,
                ..OffsetRow::unknown(partition)
            });
        }

        rows.extend(
            idle.into_iter().map(|consumer_id| OffsetRow {
                consumer_id,
                ..OffsetRow::unknown(("-".into(), -1))
            }),
        );
        Ok(rows)
    }

    /// The consumer that reads the partition: its thread's name without the number.
    async fn owner(&self, group: &str, p: &TopicPartition) -> Result<Option<String>, Failure> {
        let at = path(group, &format!("/owners/{}/{}", p.0, p.1));
        let data = read(&self.client, &at, false).await?;
        let thread = data.map(|d| String::from_utf8_lossy(&d).into_owned());
        Ok(thread.map(|t| t.rsplit_once('-').map_or(t.clone(), |(id, _)| id.to_owned())))
    }

    async fn offset(&self, group: &str, p: &TopicPartition) -> Result<Option<i64>, Failure> {
        let at = path(group, &format!("/offsets/{}/{}", p.0, p.1));
        let data = read(&self.client, &at, false).await?;
        Ok(data.and_then(|d| String::from_utf8(d).ok()?.trim().parse().ok()))
    }

    async fn delete(&self, groups: &[String], topic: Option<&str>) -> Result<(), Failure> {
        for group in groups {
            let of_topic = topic.map_or_else(String::new, |topic| format!(" topic '{topic}'"));
            let failed = format!("Error: Delete for group '{group}'{of_topic} failed because");
            if !self.exists(group).await? {
                report_failure(format!("{failed} group does not exist."));
            } else if !self.delete_one(group, topic).await? {
                report_failure(format!("{failed} its consumers are still active."));
            } else if topic.is_some() {
                println!(
                    "Deleted consumer group information for group '{group}'{of_topic} in zookeeper."
                );
            } else {
                println!(
                    "Deleted all consumer group information for group '{group}' in zookeeper."
                );
            }
        }
        Ok(())
    }

    async fn delete_topic(&self, topic: &str) -> Result<(), Failure> {
        for group in self.groups().await? {
            if self.topics(&group).await?.contains(topic) {
                self.delete_one(&group, Some(topic)).await?;
            }
        }
        println!(
            "Deleted consumer group information for all inactive consumer groups for topic \
             '{topic}' in zookeeper."
        );
        Ok(())
    }

    /// Whether it was done; not while the group has members.
    async fn delete_one(&self, group: &str, topic: Option<&str>) -> Result<bool, Failure> {
        if !self.members(group).await?.is_empty() {
            return Ok(false);
        }

        let topics = self.topics(group).await?;
        match topic {
            // Nothing would be left of the group.
            Some(topic) if topics.len() > 1 || !topics.contains(topic) => {
                for kind in ["owners", "offsets"] {
                    delete_tree(&self.client, &path(group, &format!("/{kind}/{topic}"))).await?;
                }
            }
            _ => delete_tree(&self.client, &path(group, "")).await?,
        }
        Ok(true)
    }
}
