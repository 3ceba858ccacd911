//! Asks brokers about the damage in their log directories, and keeps their latest answers.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::extensions::Extension;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResponse;
use proto_client::kafka_client::admin::WithLogs;
use proto_client::kafka_client::{CallError, Cluster, Target};
use proto_status::findings::damage::{Action, DirStatus, Preview, Question};

use crate::errors::Failure;

/// The reason why a broker's damage is unknown.
#[derive(Debug, thiserror::Error)]
pub enum Unanswered {
    #[error("it has replicas, but is not registered: it is stopped, or is still starting")]
    NotRegistered,
    #[error("it has no scrub, which Apache's brokers and our earlier releases do not have")]
    Unsupported,
    #[error("this client has no permission for {0} on the cluster")]
    Forbidden(&'static str),
    #[error("it answers with the error {0:?}")]
    Refused(ErrorCode),
    #[error("{0}")]
    Call(#[from] CallError),
}

/// The latest answer of one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answer {
    /// by path
    pub(super) dirs: BTreeMap<String, DirStatus>,
    pub(super) failed_dirs: Vec<String>,
}

pub struct Survey {
    cluster: Cluster,
    /// empty: all topics
    topics: BTreeSet<String>,
    pub partition: Option<i32>,
    /// named topics of which no broker has reported a replica
    unknown_topics: BTreeSet<String>,
    pub answers: BTreeMap<i32, Answer>,
    /// brokers that are not asked again
    pub unanswered: BTreeMap<i32, Unanswered>,
}

impl Survey {
    /// Lists the damage on the `named` brokers, or on all if the set is empty.
    pub async fn begin(
        cluster: Cluster,
        named: BTreeSet<i32>,
        topics: BTreeSet<String>,
        partition: Option<i32>,
    ) -> Result<Self, Failure> {
        let question = Question { action: Action::List, topics, partition, preview: None };
        let mut unanswered = BTreeMap::new();

        let mut brokers = named;
        if brokers.is_empty() {
            let metadata = cluster.fetch_metadata(None).await?;
            brokers.extend(metadata.brokers.iter().map(|broker| broker.node_id));

            // The replicas of a stopped broker are not checked, and the result has to say so.
            let absent = metadata
                .topics
                .iter()
                .filter(|topic| question.covers(topic.name.as_deref().unwrap_or_default()))
                .flat_map(|topic| &topic.partitions)
                .flat_map(|partition| &partition.replica_nodes)
                .filter(|id| !brokers.contains(*id));
            unanswered.extend(absent.map(|id| (*id, Unanswered::NotRegistered)));
        }

        let mut answers = BTreeMap::new();
        let mut unknown_topics = question.topics.clone();
        for id in brokers {
            let answer = call(&cluster, id, WithLogs::All, &question).await.and_then(|response| {
                for topic in response.results.iter().flat_map(|dir| &dir.topics) {
                    unknown_topics.remove(&*topic.name);
                }
                read_answer(&response)
            });
            match answer {
                Ok(answer) => drop(answers.insert(id, answer)),
                Err(reason) => drop(unanswered.insert(id, reason)),
            }
        }

        Ok(Self {
            cluster,
            topics: question.topics,
            partition,
            unknown_topics,
            answers,
            unanswered,
        })
    }

    /// Fails for a mistyped topic, which must not look intact.
    pub fn check_topics(&self) -> Result<(), Failure> {
        match self.unknown_topics.first() {
            Some(topic) if self.unanswered.is_empty() => {
                Err(Failure(format!("None of the asked brokers has a replica of {topic}.")))
            }
            _ => Ok(()),
        }
    }

    /// Asks each broker that has answered so far.
    pub async fn ask(&mut self, action: Action, preview: Option<Preview>) {
        let mut topics = self.topics.clone();
        // A broker gives up records only of topics that are named.
        if action == Action::AcceptLoss && topics.is_empty() {
            let ranges = self.dirs().flat_map(|(.., status)| &status.ranges);
            topics.extend(ranges.map(|range| range.topic.clone()));
        }

        let question = Question { action, topics, partition: self.partition, preview };
        for id in std::mem::take(&mut self.answers).into_keys() {
            let response = call(&self.cluster, id, WithLogs::None, &question).await;
            match response.and_then(|response| read_answer(&response)) {
                Ok(answer) => drop(self.answers.insert(id, answer)),
                Err(reason) => drop(self.unanswered.insert(id, reason)),
            }
        }
    }

    /// Returns each log directory with its broker and its path.
    pub fn dirs(&self) -> impl Iterator<Item = (i32, &str, &DirStatus)> {
        self.answers.iter().flat_map(|(id, answer)| {
            answer.dirs.iter().map(|(path, status)| (*id, path.as_str(), status))
        })
    }
}

async fn call(
    cluster: &Cluster,
    id: i32,
    logs: WithLogs,
    question: &Question,
) -> Result<DescribeLogDirsResponse, Unanswered> {
    let broker = cluster.connect(Target::Broker(id)).await?;
    let tags = Extension::Scrub.to_tags(&[question.to_json()]);
    let response = broker.describe_log_dirs(logs, tags).await?;

    match response.error_code {
        ErrorCode::NONE => Ok(response),
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED if question.action == Action::List => {
            Err(Unanswered::Forbidden("Describe"))
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Err(Unanswered::Forbidden("Alter")),
        code => Err(Unanswered::Refused(code)),
    }
}

fn read_answer(response: &DescribeLogDirsResponse) -> Result<Answer, Unanswered> {
    if response.results.is_empty() {
        return Err(Unanswered::Unsupported);
    }

    let mut answer = Answer::default();
    for dir in &response.results {
        let path = dir.log_dir.to_string();
        if dir.error_code.is_some() {
            answer.failed_dirs.push(path);
            continue;
        }

        let status = Extension::Scrub.read(&dir.unknown_tags).and_then(DirStatus::from_json);
        answer.dirs.insert(path, status.ok_or(Unanswered::Unsupported)?);
    }
    Ok(answer)
}
