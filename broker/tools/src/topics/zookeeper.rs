//! `kafka-topics --zookeeper`: writes and reads the znodes itself, as Kafka's tools did up to 2.8
//! (Java: `TopicCommand.ZookeeperTopicService`, `AdminZkClient` of 2.7).

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

use broker_common::assign::{Candidate, Start, assign_replicas};
use broker_common::config::TopicConfig;
use broker_common::names::LONGEST_TOPIC;
use broker_common::names::is_internal;
use broker_common::zk::access::topic_write_error;
use broker_common::zk::json::{
    Assignment, BrokerInfo, LeaderAndIsr, TopicAssignment, decode_config, encode_config,
};
use broker_common::zk::{ZkAccess, paths};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::znodes;
use proto::zk::ErrorCode;
use proto::zk::client::Error;
use proto::zk::request::CreateMode;
use proto_client::zk_client::ZkClient;

use super::options::Options;
use super::selection::{ensure_found, select_topics};
use super::view::{PartitionView, Style, TopicView};

/// Time to wait for the first broker of a cluster: one may have been started just before.
const BROKER_TIMEOUT: (Duration, Duration) = (Duration::from_secs(5), Duration::from_millis(50));

pub(super) struct ZooKeeper {
    client: ZkClient,
}

impl ZooKeeper {
    pub(super) async fn connect(hosts: &str) -> Result<Self, Failure> {
        let refusal = "Timed out waiting for connection while in state: CONNECTING";
        let (client, _events) = znodes::connect(hosts, znodes::CONNECT_TIMEOUT, refusal).await?;
        Ok(Self { client })
    }

    pub(super) async fn close(&self) {
        self.client.close().await;
    }

    pub(super) async fn selected_topics(&self, options: &Options) -> Result<Vec<String>, Failure> {
        let all = match self.client.get_children(paths::TOPICS, false).await {
            Ok((names, _)) => names,
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        select_topics(options, all)
    }

    pub(super) async fn list(&self, options: &Options) -> Result<(), Failure> {
        for name in self.selected_topics(options).await? {
            if self.is_marked_for_deletion(&name).await? {
                println!("{name} - marked for deletion");
            } else {
                println!("{name}");
            }
        }
        Ok(())
    }

    async fn is_marked_for_deletion(&self, topic: &str) -> Result<bool, Failure> {
        Ok(self.client.exists(&paths::delete_topic(topic), false).await?.is_some())
    }

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Failure> {
        match self.client.get_data(path, false).await {
            Ok((data, _)) => Ok(Some(data.map(|d| d.to_vec()).unwrap_or_default())),
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn brokers(&self) -> Result<Vec<(i32, BrokerInfo)>, Failure> {
        let ids = match self.client.get_children(paths::BROKER_IDS, false).await {
            Ok((ids, _)) => ids,
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let mut brokers = Vec::new();
        for id in ids.iter().filter_map(|id| id.parse::<i32>().ok()) {
            // It may have gone since the list was read.
            if let Some(data) = self.read(&paths::broker_id(id)).await? {
                let info = BrokerInfo::decode(&data).map_err(|e| Failure::new(e.to_string()))?;
                brokers.push((id, info));
            }
        }

        brokers.sort_by_key(|(id, _)| *id);
        Ok(brokers)
    }

    /// Live brokers with their racks, or without them when not all have one.
    async fn assignable_brokers(&self, options: &Options) -> Result<Vec<Candidate>, Failure> {
        let (timeout, step) = BROKER_TIMEOUT;
        let mut waited = Duration::ZERO;
        let mut brokers = self.brokers().await?;
        while brokers.is_empty() && waited < timeout {
            tokio::time::sleep(step).await;
            waited += step;
            brokers = self.brokers().await?;
        }

        let aware = !options.disable_rack_aware;
        Ok(brokers
            .into_iter()
            .map(|(id, info)| Candidate { id, rack: if aware { info.rack } else { None } })
            .collect())
    }

    pub(super) async fn create(&self, options: &Options) -> Result<(), Failure> {
        let topic = options.topic.as_deref().unwrap_or_default();
        let configs: BTreeMap<String, String> = options.configs()?.into_iter().collect();
        let partitions = match options.assignment()? {
            Some(all) => {
                let running = self.brokers().await?.into_iter().map(|(id, _)| id);
                options.warn_of_absent_brokers(&running.collect())?;
                (0..).zip(all).collect()
            }
            None => {
                let count = |n: Option<i32>| usize::try_from(n.unwrap_or(0)).unwrap_or(0);
                let partitions = count(options.partitions);
                let factor = count(options.replication_factor);
                let brokers = self.assignable_brokers(options).await?;
                let start = random_start(brokers.len());
                assign_replicas(&brokers, partitions, factor, 0, start)
                    .map_err(|e| Failure::new(e.to_string()))?
            }
        };

        match self.write_topic(topic, &configs, partitions).await {
            Err(Failed::Exists) if options.if_not_exists => Ok(()),
            Err(Failed::Exists) => Err(Failure::new(format!("Topic '{topic}' already exists."))),
            Err(Failed::Other(failure)) => Err(failure),
            Ok(()) => {
                println!("Created topic {topic}.");
                Ok(())
            }
        }
    }

    async fn write_topic(
        &self,
        topic: &str,
        configs: &BTreeMap<String, String>,
        partitions: BTreeMap<i32, Vec<i32>>,
    ) -> Result<(), Failed> {
        check_name(topic)?;
        let (all, _) = match self.client.get_children(paths::TOPICS, false).await {
            Ok(found) => found,
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Default::default(),
            Err(error) => return Err(error.into()),
        };
        if all.iter().any(|name| name == topic) {
            return Err(Failed::Exists);
        }

        let colliding: Vec<&str> =
            all.iter().map(String::as_str).filter(|name| names_collide(name, topic)).collect();
        if !colliding.is_empty() {
            let others = colliding.join(", ");
            let text = format!("Topic '{topic}' collides with existing topics: {others}");
            return Err(Failure::new(text).into());
        }

        validate(configs)?;
        // The configuration is written first, so that a broker that sees the topic also finds it.
        self.write_config(topic, configs).await?;
        let assignment = TopicAssignment {
            id: None,
            partitions: partitions
                .into_iter()
                .map(|(index, replicas)| (index, Assignment { replicas, ..Assignment::default() }))
                .collect(),
        };

        let assignment = assignment.encode();
        match self.create_znode(&paths::topic(topic), &assignment).await {
            Ok(()) => Ok(()),
            Err(error) if error.code() == Some(ErrorCode::NodeExists) => Err(Failed::Exists),
            Err(error) => Err(write_failure(error, &assignment).into()),
        }
    }

    async fn create_znode(&self, path: &str, data: &[u8]) -> Result<(), Error> {
        znodes::create_with_parents(&self.client, path, data, CreateMode::Persistent).await
    }

    async fn write_config(
        &self,
        topic: &str,
        configs: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let path = paths::topic_config(topic);
        let data = encode_config(configs);
        match self.client.set_data(&path, Some(&data), -1).await {
            Err(error) if error.code() == Some(ErrorCode::NoNode) => {
                self.create_znode(&path, &data).await
            }
            done => done.map(drop),
        }
    }

    async fn read_config(&self, topic: &str) -> Result<BTreeMap<String, String>, Failure> {
        let data = self.read(&paths::topic_config(topic)).await?;
        Ok(data.map(|d| decode_config(&d)).unwrap_or_default())
    }

    async fn read_assignment(&self, topic: &str) -> Result<Option<TopicAssignment>, Failure> {
        let Some(data) = self.read(&paths::topic(topic)).await? else {
            return Ok(None);
        };
        TopicAssignment::decode(&data).map(Some).map_err(|e| Failure::new(e.to_string()))
    }

    pub(super) async fn describe(&self, options: &Options) -> Result<(), Failure> {
        let names = self.selected_topics(options).await?;
        ensure_found(options, &names)?;
        let live: Vec<i32> = self.brokers().await?.into_iter().map(|(id, _)| id).collect();
        for name in names {
            let Some(assignment) = self.read_assignment(&name).await? else {
                println!("Topic {name} doesn't exist!");
                continue;
            };
            let view = self.read_view(name, assignment).await?;
            for line in view.format_lines(options, &live, Style::ZooKeeper) {
                println!("{line}");
            }
        }
        Ok(())
    }

    async fn read_view(
        &self,
        name: String,
        assignment: TopicAssignment,
    ) -> Result<TopicView, Failure> {
        let mut partitions = Vec::new();
        for (index, assigned) in assignment.partitions {
            let data = self.read(&paths::partition_state(&name, index)).await?;
            let state = data.and_then(|d| LeaderAndIsr::decode(&d).ok());
            partitions.push(PartitionView {
                index,
                leader: state.as_ref().map(|s| s.leader).filter(|id| *id >= 0),
                replicas: assigned.replicas,
                isr: state.map(|s| s.isr).unwrap_or_default(),
                ..PartitionView::default()
            });
        }

        Ok(TopicView {
            id: None,
            configs: self.read_config(&name).await?.into_iter().collect(),
            min_insync_replicas: None,
            partitions,
            marked_for_deletion: self.is_marked_for_deletion(&name).await?,
            name,
        })
    }

    pub(super) async fn alter(&self, options: &Options) -> Result<(), Failure> {
        let names = self.selected_topics(options).await?;
        let added = options.configs()?;
        validate(&added.iter().cloned().collect())?;
        ensure_found(options, &names)?;

        for name in names {
            if !added.is_empty() || !options.delete_config.is_empty() {
                self.alter_config(&name, &added, &options.delete_config).await?;
            }
            if let Some(count) = options.partitions {
                self.add_partitions(&name, count, options).await?;
            }
        }
        Ok(())
    }

    async fn alter_config(
        &self,
        topic: &str,
        added: &[(String, String)],
        removed: &[String],
    ) -> Result<(), Failure> {
        println!(
            "WARNING: Altering topic configuration from this script has been deprecated and may \
             be removed in future releases."
        );
        println!("         Going forward, please use kafka-configs.sh for this functionality");

        let before = self.read_config(topic).await?;
        let mut configs = before.clone();
        configs.extend(added.iter().cloned());
        for name in removed {
            configs.remove(name.trim());
        }

        validate(&configs)?;
        let access = ZkAccess::default();
        access.set(Some(self.client.clone()));
        let stored = access.set_config(&format!("topics/{topic}"), Some(&before), &configs).await;
        stored.map_err(|error| Failure::new(error.to_string()))?;
        println!("Updated config for topic {topic}.");
        Ok(())
    }

    async fn add_partitions(
        &self,
        topic: &str,
        count: i32,
        options: &Options,
    ) -> Result<(), Failure> {
        if is_internal(topic) {
            return Err(Failure::new(format!(
                "The number of partitions for the internal topic {topic} cannot be changed."
            )));
        }

        println!(
            "WARNING: If partitions are increased for a topic that has a key, the partition logic \
             or ordering of the messages will be affected"
        );
        let Some(mut known) = self.read_assignment(topic).await? else {
            return Err(Failure::new(format!("The topic {topic} does not exist")));
        };

        let have = known.partitions.len();
        let wanted = usize::try_from(count).unwrap_or(0);
        if wanted <= have {
            return Err(Failure::new(format!(
                "The number of partitions for a topic can only be increased. Topic {topic} \
                 currently has {have} partitions, {count} would not be an increase."
            )));
        }

        let fresh = match options.assignment()? {
            Some(all) if all.len() != wanted => {
                return Err(Failure::new(format!(
                    "Increasing the number of partitions by {} but {} assignments provided.",
                    wanted - have,
                    all.len().saturating_sub(have)
                )));
            }
            Some(all) => (0..).zip(all).skip(have).collect(),
            None => {
                let first = known.partitions.values().next().cloned().unwrap_or_default();
                let brokers = self.assignable_brokers(options).await?;
                let leader = first.replicas.first();
                let index = brokers.iter().position(|b| Some(&b.id) == leader).unwrap_or(0);
                let start = Start { index, shift: index };
                assign_replicas(&brokers, wanted - have, first.replicas.len(), have, start)
                    .map_err(|e| Failure::new(e.to_string()))?
            }
        };

        for (index, replicas) in fresh {
            known.partitions.insert(index, Assignment { replicas, ..Assignment::default() });
        }

        let path = paths::topic(topic);
        let known = known.encode();
        let set = self.client.set_data(&path, Some(&known), -1).await;
        set.map_err(|error| write_failure(error, &known))?;
        println!("Adding partitions succeeded!");
        Ok(())
    }

    pub(super) async fn delete(&self, options: &Options) -> Result<(), Failure> {
        let names = self.selected_topics(options).await?;
        ensure_found(options, &names)?;
        for name in names {
            if is_internal(&name) {
                return Err(Failure::new(format!(
                    "Topic {name} is a kafka internal topic and is not allowed to be marked for \
                     deletion."
                )));
            }

            match self.create_znode(&paths::delete_topic(&name), &[]).await {
                Ok(()) => {
                    println!("Topic {name} is marked for deletion.");
                    println!(
                        "Note: This will have no impact if delete.topic.enable is not set to true."
                    );
                }
                Err(error) if error.code() == Some(ErrorCode::NodeExists) => {
                    println!("Topic {name} is already marked for deletion.");
                }
                Err(_) => {
                    return Err(Failure::new(format!("Error while deleting topic {name}")));
                }
            }
        }
        Ok(())
    }
}

/// Why a topic was not written.
enum Failed {
    Exists,
    Other(Failure),
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self::Other(error.into())
    }
}

/// Why ZooKeeper did not take a topic's assignment.
fn write_failure(error: Error, assignment: &[u8]) -> Failure {
    Failure::new(topic_write_error(error, assignment.len()).to_string())
}

fn validate(configs: &BTreeMap<String, String>) -> Result<(), Failure> {
    let overrides = configs.iter().map(|(k, v)| (k.clone(), v.clone())).collect();
    TopicConfig::validate(&overrides).map_err(|why| Failure::new(why.to_string()))
}

/// Java: `Topic.validate` of 2.7.
fn check_name(name: &str) -> Result<(), Failure> {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let problem = if name.is_empty() {
        "is illegal, it can't be empty".to_owned()
    } else if matches!(name, "." | "..") {
        "cannot be \".\" or \"..\"".to_owned()
    } else if name.len() > LONGEST_TOPIC {
        format!(
            "is illegal, it can't be longer than {LONGEST_TOPIC} characters, topic name: {name}"
        )
    } else if !name.chars().all(legal) {
        format!(
            "\"{name}\" is illegal, it contains a character other than ASCII alphanumerics, '.', \
             '_' and '-'"
        )
    } else {
        return Ok(());
    };
    Err(Failure::new(format!("Topic name {problem}")))
}

/// Whether the two would have the same names in metrics.
fn names_collide(a: &str, b: &str) -> bool {
    a.replace('.', "_") == b.replace('.', "_")
}

/// Where the round robin of replicas begins: anywhere, so that brokers share the load.
fn random_start(brokers: usize) -> Start {
    let pick = || {
        let random = RandomState::new().build_hasher().finish();
        usize::try_from(random % (brokers.max(1) as u64)).unwrap_or(0)
    };
    Start { index: pick(), shift: pick() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_kafkas_rules() {
        assert!(check_name("a.b_c-9").is_ok());
        for bad in ["", ".", "..", "a b", "é", &"x".repeat(250)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
        assert!(names_collide("a.b", "a_b") && !names_collide("a.b", "a.c"));
    }
}
