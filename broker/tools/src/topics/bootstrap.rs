//! `kafka-topics --bootstrap-server`: through the brokers' admin requests (Java: `TopicCommand` of
//! 3.9).

use std::collections::HashMap;

use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::listing::fetch_all_topics;
use kafka_record_tools::shared::options::AdminClient;
use proto::kafka::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use proto::kafka::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::describe_configs::DescribeConfigsResult;
use proto::kafka::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto::kafka::{ErrorCode, Str, Uuid};
use proto_client::kafka_client::admin::{Keys, Resource};
use proto_client::kafka_client::{CallError, Cluster, Target};

use super::options::Options;
use super::selection::{ensure_found, select_topics};
use super::view::{PartitionView, Style, TopicView};
use crate::reassign::placement::{Placement, place};
use crate::reassign::planner::Goal;

/// Source of a value that was never set (Java: `ConfigSource.DEFAULT_CONFIG`).
const DEFAULT_CONFIG: i8 = 5;
/// Milliseconds that a broker may take for a change.
const TIMEOUT_MS: i32 = 30_000;

pub(super) struct Bootstrap {
    cluster: Cluster,
}

impl Bootstrap {
    pub(super) async fn connect(client: AdminClient) -> Result<Self, Failure> {
        let cluster = client.connect().await?;
        Ok(Self { cluster })
    }

    pub(super) async fn selected_topics(
        &mut self,
        options: &Options,
    ) -> Result<Vec<String>, Failure> {
        let all = fetch_all_topics(&self.cluster).await?;
        let names = all.topics.into_iter().filter_map(|t| t.name).map(|n| n.to_string());
        select_topics(options, names.collect())
    }

    pub(super) async fn create(&mut self, options: &Options) -> Result<(), Failure> {
        options.replication_factor.map(check_factor).transpose()?;
        if options.partitions.is_some_and(|p| p < 1) {
            return Err(Failure::new("The partitions must be greater than 0"));
        }

        let name = Str::from(options.topic.as_deref().unwrap_or_default());
        if name.is_empty() {
            let text = "The given topic name '' cannot be represented in a request.";
            return Err(Failure::new(text));
        }

        let wanted = new_topic(name.clone(), options)?;
        let running = self.cluster.brokers().into_iter().map(|broker| broker.node_id);
        options.warn_of_absent_brokers(&running.collect())?;
        let topic = self.cluster.create_topic(wanted, TIMEOUT_MS, false).await?;
        match topic.error_code {
            ErrorCode::NONE => println!("Created topic {name}."),
            ErrorCode::TOPIC_ALREADY_EXISTS if options.if_not_exists => {}
            error => return Err(Failure::from_code(error, topic.error_message.as_ref())),
        }
        Ok(())
    }

    pub(super) async fn alter(&mut self, options: &Options) -> Result<(), Failure> {
        let names = self.selected_topics(options).await?;
        ensure_found(options, &names)?;
        if names.is_empty() {
            return Ok(());
        }
        let Some(count) = options.partitions else {
            return Ok(());
        };

        let assignment = options.assignment()?;
        let known = self.partition_counts(&names).await?;
        let topics = names.iter().map(|name| {
            let have = known.get(name).copied().unwrap_or(0);
            let added = assignment.as_ref().map(|all| {
                let one = |broker_ids: &Vec<i32>| CreatePartitionsAssignment {
                    broker_ids: broker_ids.clone(),
                    ..CreatePartitionsAssignment::default()
                };
                all.iter().skip(have).map(one).collect()
            });

            CreatePartitionsTopic {
                name: name.as_str().into(),
                count,
                assignments: added,
                ..CreatePartitionsTopic::default()
            }
        });

        let request = CreatePartitionsRequest {
            topics: topics.collect(),
            timeout_ms: TIMEOUT_MS,
            ..CreatePartitionsRequest::default()
        };
        let response = self
            .cluster
            .call_controller(&request, |r| {
                r.results.iter().any(|t| t.error_code == ErrorCode::NOT_CONTROLLER)
            })
            .await?;
        match response.results.iter().find(|r| r.error_code != ErrorCode::NONE) {
            Some(r) => Err(Failure::from_code(r.error_code, r.error_message.as_ref())),
            None => Ok(()),
        }
    }

    pub(super) async fn change_factor(
        mut self,
        options: &Options,
        factor: i32,
    ) -> Result<(), Failure> {
        let factor = check_factor(factor)?;
        let names = self.selected_topics(options).await?;
        ensure_found(options, &names)?;
        if names.is_empty() {
            return Ok(());
        }

        let topics = names.into_iter().collect();
        let placement = Placement {
            goal: Goal::Factor { topics, factor },
            executes: true,
            throttle: options.throttle,
            ignores_racks: options.disable_rack_aware,
        };
        place(self.cluster, placement).await
    }

    async fn partition_counts(
        &mut self,
        names: &[String],
    ) -> Result<HashMap<String, usize>, Failure> {
        let topics = self.fetch_metadata(names).await?;
        let count = |t: MetadataResponseTopic| {
            (t.name.map(|n| n.to_string()).unwrap_or_default(), t.partitions.len())
        };
        Ok(topics.into_iter().map(count).collect())
    }

    async fn fetch_metadata(
        &mut self,
        names: &[String],
    ) -> Result<Vec<MetadataResponseTopic>, Failure> {
        let named: Vec<&str> = names.iter().map(String::as_str).collect();
        let response = self.cluster.fetch_metadata(Some(&named)).await?;
        let partial = |t: &MetadataResponseTopic| {
            // A partition without a leader is part of a good answer.
            !matches!(t.error_code, ErrorCode::NONE | ErrorCode::LEADER_NOT_AVAILABLE)
        };
        match response.topics.iter().find(|t| partial(t)) {
            Some(topic) => Err(Failure::from_code(topic.error_code, None)),
            None => Ok(response.topics),
        }
    }

    pub(super) async fn delete(&mut self, options: &Options) -> Result<(), Failure> {
        let names = self.selected_topics(options).await?;
        ensure_found(options, &names)?;
        if names.is_empty() {
            return Ok(());
        }

        let request = self.cluster.deletion_request(&names, TIMEOUT_MS).await?;
        let response = self.cluster.call_controller(&request, |r| {
            r.responses.iter().any(|t| t.error_code == ErrorCode::NOT_CONTROLLER)
        });
        let response = response.await?;
        let done = response.responses.iter().filter(|topic| topic.error_code == ErrorCode::NONE);
        for remark in done.filter_map(|topic| topic.error_message.as_ref()) {
            println!("{remark}");
        }

        match response.responses.iter().find(|r| r.error_code != ErrorCode::NONE) {
            Some(r) => Err(Failure::from_code(r.error_code, r.error_message.as_ref())),
            None => Ok(()),
        }
    }

    pub(super) async fn describe(&mut self, options: &Options) -> Result<(), Failure> {
        let read = |text: &str| {
            let id = text.parse::<Uuid>();
            id.map_err(|e| Failure::new(format!("Input string `{text}` is {e}")))
        };
        let id = options.topic_id.as_deref().map(read).transpose()?;
        let names = match id.filter(|id| !id.is_zero()) {
            Some(id) => self.named_by_id(options, id).await?,
            None => {
                let names = self.selected_topics(options).await?;
                if let Some(remark) = self.deletion_status(options, &names).await? {
                    println!("{remark}");
                    return Ok(());
                }
                ensure_found(options, &names)?;
                names
            }
        };

        if names.is_empty() {
            return Ok(());
        }

        let topics = self.fetch_metadata(&names).await?;
        let live: Vec<i32> = self.cluster.brokers().into_iter().map(|b| b.node_id).collect();
        let configs = self.fetch_configs(&names).await?;
        let reassignments = self.fetch_reassignments(&topics).await?;
        for topic in &topics {
            let view = topic_view(topic, &configs, &reassignments);
            for line in view.format_lines(options, &live, Style::Broker) {
                println!("{line}");
            }
        }
        Ok(())
    }

    /// The controller's message about a topic that is being deleted, which is in no metadata any more: it comes with
    /// the answer to a check of a new topic of that name.
    async fn deletion_status(
        &mut self,
        options: &Options,
        found: &[String],
    ) -> Result<Option<Str>, Failure> {
        if !found.is_empty() {
            return Ok(None);
        }
        let Some(name) = options.topic.as_deref() else {
            return Ok(None);
        };

        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: name.into(),
                num_partitions: 1,
                replication_factor: 1,
                ..CreatableTopic::default()
            }],
            timeout_ms: TIMEOUT_MS,
            validate_only: true,
            ..CreateTopicsRequest::default()
        };

        let response = self.cluster.call(Target::Controller, &request).await?;
        let topic = response.topics.into_iter().next();
        let topic = topic.filter(|t| t.error_code == ErrorCode::TOPIC_ALREADY_EXISTS);
        let message = topic.and_then(|topic| topic.error_message);
        Ok(message.filter(|text| text.contains("marked for deletion")))
    }

    async fn named_by_id(&mut self, options: &Options, id: Uuid) -> Result<Vec<String>, Failure> {
        let all = self.cluster.fetch_metadata(None).await?;
        let found: Vec<String> = all
            .topics
            .into_iter()
            .filter(|t| t.topic_id == id)
            .filter_map(|t| t.name.map(|n| n.to_string()))
            .collect();
        if found.is_empty() && !options.if_exists {
            return Err(Failure::new(format!("TopicId '{id}' does not exist as expected")));
        }
        Ok(found)
    }

    async fn fetch_configs(
        &mut self,
        names: &[String],
    ) -> Result<HashMap<String, DescribeConfigsResult>, Failure> {
        let mut configs = HashMap::new();
        for result in self.cluster.describe_configs(Resource::Topic, names, Keys::All).await? {
            if result.error_code != ErrorCode::NONE {
                return Err(Failure::from_code(result.error_code, result.error_message.as_ref()));
            }
            configs.insert(result.resource_name.to_string(), result);
        }
        Ok(configs)
    }

    /// Adding and removing replicas by topic and partition; nothing from brokers that do not know the request.
    async fn fetch_reassignments(
        &mut self,
        topics: &[MetadataResponseTopic],
    ) -> Result<Reassignments, Failure> {
        let one = |t: &MetadataResponseTopic| ListPartitionReassignmentsTopics {
            name: t.name.clone().unwrap_or_default(),
            partition_indexes: t.partitions.iter().map(|p| p.partition_index).collect(),
            ..ListPartitionReassignmentsTopics::default()
        };
        let request = ListPartitionReassignmentsRequest {
            timeout_ms: TIMEOUT_MS,
            topics: Some(topics.iter().map(one).collect()),
            ..ListPartitionReassignmentsRequest::default()
        };
        let response = match self.cluster.call(Target::Controller, &request).await {
            Ok(response) => response,
            Err(CallError::Unsupported { .. }) => return Ok(Reassignments::new()),
            Err(error) => return Err(error.into()),
        };

        let mut found = Reassignments::new();
        for topic in response.topics {
            for p in topic.partitions {
                let key = (topic.name.to_string(), p.partition_index);
                found.insert(key, (p.adding_replicas, p.removing_replicas));
            }
        }
        Ok(found)
    }
}

type Reassignments = HashMap<(String, i32), (Vec<i32>, Vec<i32>)>;

fn check_factor(factor: i32) -> Result<usize, Failure> {
    let most = i16::MAX;
    match usize::try_from(factor) {
        Ok(valid) if (1..=i32::from(most)).contains(&factor) => Ok(valid),
        _ => Err(Failure(format!("The replication factor must be between 1 and {most} inclusive"))),
    }
}

fn new_topic(name: Str, options: &Options) -> Result<CreatableTopic, Failure> {
    let assignment = options.assignment()?;
    let configs = options.configs()?.into_iter().map(|(name, value)| CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
        ..CreatableTopicConfig::default()
    });

    let factor = options.replication_factor.and_then(|f| i16::try_from(f).ok());
    let assigned = assignment.is_some();
    let assignments = assignment.unwrap_or_default().into_iter().zip(0..);
    Ok(CreatableTopic {
        name,
        // -1 leaves the number to the broker.
        num_partitions: if assigned { -1 } else { options.partitions.unwrap_or(-1) },
        replication_factor: if assigned { -1 } else { factor.unwrap_or(-1) },
        assignments: assignments
            .map(|(broker_ids, partition_index)| CreatableReplicaAssignment {
                partition_index,
                broker_ids,
                ..CreatableReplicaAssignment::default()
            })
            .collect(),
        configs: configs.collect(),
        ..CreatableTopic::default()
    })
}

fn topic_view(
    topic: &MetadataResponseTopic,
    configs: &HashMap<String, DescribeConfigsResult>,
    reassignments: &Reassignments,
) -> TopicView {
    let name = topic.name.as_ref().map(|n| n.to_string()).unwrap_or_default();
    let entries = configs.get(&name).map(|c| c.configs.as_slice()).unwrap_or_default();
    let value = |wanted: &str| {
        let entry = entries.iter().find(|e| e.name.as_str() == wanted)?;
        entry.value.as_ref()?.parse().ok()
    };

    let partitions = topic.partitions.iter().map(|p| {
        let moving = reassignments.get(&(name.clone(), p.partition_index)).cloned();
        let (adding, removing) = moving.unwrap_or_default();
        PartitionView {
            index: p.partition_index,
            leader: Some(p.leader_id).filter(|id| *id >= 0),
            replicas: p.replica_nodes.clone(),
            isr: p.isr_nodes.clone(),
            adding,
            removing,
        }
    });

    TopicView {
        id: Some(topic.topic_id).filter(|id| !id.is_zero()).map(|id| id.to_string()),
        configs: entries
            .iter()
            .filter(|e| e.config_source != DEFAULT_CONFIG && !e.is_default)
            .map(|e| {
                let value = e.value.as_ref().map_or("null".to_owned(), |v| v.to_string());
                (e.name.to_string(), value)
            })
            .collect(),
        min_insync_replicas: value("min.insync.replicas"),
        partitions: partitions.collect(),
        marked_for_deletion: false,
        name,
    }
}
