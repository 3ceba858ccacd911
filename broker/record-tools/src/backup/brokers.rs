//! Requests of `kafka-backup` to the cluster. Each is retried while leaders and coordinators change. Prints nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use broker_common::clock::Clock;
use broker_common::names::OFFSETS_TOPIC;
use bytes::Bytes;
use proto::kafka::messages::create_topics::{CreatableTopic, CreatableTopicResult};
use proto::kafka::messages::describe_configs::DescribeConfigsResourceResult;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use proto::kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use proto::kafka::{ErrorCode, Records, Refusal, Str, Uuid};
use proto::records::Batch;
use proto_client::kafka_client::admin::{AdminError, Resource};
use proto_client::kafka_client::offsets::TopicPartition;
use proto_client::kafka_client::{CallError, Cluster, Connection, Target};

use super::error::BackupError;
use crate::shared::configs::{alter_config, describe_config};
use crate::shared::listing;

/// Time to retry after one request has used the whole timeout: a dead broker leads many partitions.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that a broker may take to replicate records or to create a topic.
const BROKER_TIMEOUT_MS: i32 = 30_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Time for which a broker that cannot be reached is not asked for optional answers.
const RECONNECT_AFTER_MS: u64 = 60_000;
/// Bytes of each partition in a fetch for many partitions.
const PREFETCH_BYTES: i32 = 32 << 10;
/// The last version of Fetch that names topics.
const MAX_FETCH_VERSION: i16 = 12;
/// Source of a key that is set for the topic itself (Java: `ConfigSource.TOPIC_CONFIG`).
const TOPIC_CONFIG: i8 = 1;
/// Sources of a key that is stored in ZooKeeper, for one broker or for all.
const DYNAMIC_BROKER_CONFIGS: [i8; 2] = [2, 3];
/// Source of a key that is not set.
const DEFAULT_CONFIG: i8 = 5;

pub(super) fn is_stored_for_brokers(config: &DescribeConfigsResourceResult) -> bool {
    DYNAMIC_BROKER_CONFIGS.contains(&config.config_source)
}

pub(super) fn is_set_for_topic(config: &DescribeConfigsResourceResult) -> bool {
    // Brokers before 1.1 name no source.
    config.config_source == TOPIC_CONFIG || config.config_source < 0 && !config.is_default
}

impl From<AdminError> for BackupError {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Call(error) => Self::Call(error),
            // The report has Java's text for the code.
            AdminError::Refused(refusal) => refusal.code.into(),
        }
    }
}

impl From<ErrorCode> for BackupError {
    fn from(code: ErrorCode) -> Self {
        Self::Refused(code.into())
    }
}

fn check(code: ErrorCode) -> Result<(), BackupError> {
    code.check(None).map_err(BackupError::Refused)
}

fn ids_of(topics: &[MetadataResponseTopic]) -> HashMap<Str, Uuid> {
    topics.iter().filter_map(|topic| Some((topic.name.clone()?, topic.topic_id))).collect()
}

/// An answer that leaves out the partition.
const NO_ANSWER: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;

/// Sends a fetch in the newest version that names topics.
pub(super) async fn call_fetch(
    broker: &Connection,
    request: &FetchRequest,
) -> Result<FetchResponse, BackupError> {
    let version = broker.version_of::<FetchRequest>()?.min(MAX_FETCH_VERSION);
    let response = broker.call_with_version(version, request).await?;
    check(response.error_code)?;
    Ok(response)
}

async fn fetch_once(
    broker: &Connection,
    partition: &TopicPartition,
    fetch_offset: i64,
    max_bytes: i32,
) -> Result<Option<Bytes>, BackupError> {
    let request = FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes,
        topics: vec![FetchTopic {
            topic: partition.0.clone(),
            partitions: vec![FetchPartition {
                partition: partition.1,
                fetch_offset,
                partition_max_bytes: max_bytes,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = call_fetch(broker, &request).await?;

    let mut answers = response.responses.iter().flat_map(|one| &one.partitions);
    let answer = answers.next().ok_or(NO_ANSWER)?;
    if answer.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
        return Ok(None);
    }
    check(answer.error_code)?;

    let records = answer.records.bytes().filter(|bytes| !bytes.is_empty());
    let records = records.ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
    Ok(Some(records.clone()))
}

/// The identity of an idempotent or transactional producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Producer {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

pub(super) struct Brokers {
    cluster: Cluster,
    timeout: Duration,
    leaders: HashMap<TopicPartition, i32>,
    /// brokers to which a connection has failed, with the time since then
    unreachable: HashMap<i32, Clock>,
    /// batches that [`Self::prefetch`] has read, with the offset that they answer
    prefetched: HashMap<TopicPartition, (i64, Bytes)>,
    /// ids of the topics that a backup copies
    expected_ids: HashMap<Str, Uuid>,
    has_missed_topic: bool,
}

impl Brokers {
    pub(super) fn new(cluster: Cluster, timeout: Duration) -> Self {
        Self {
            // `retry` repeats whole attempts, also after a lost connection.
            cluster: cluster.without_retries(),
            timeout,
            leaders: HashMap::new(),
            unreachable: HashMap::new(),
            prefetched: HashMap::new(),
            expected_ids: HashMap::new(),
            has_missed_topic: false,
        }
    }

    /// A request for one of these topics is no longer retried when the metadata leaves the topic out, or has another id.
    pub(super) fn expect_topics(&mut self, topics: &[MetadataResponseTopic]) {
        self.expected_ids = ids_of(topics);
        self.has_missed_topic = false;
    }

    /// Whether an expected topic was missing for a request, or is missing now.
    pub(super) async fn has_lost_topic(&mut self) -> bool {
        self.has_missed_topic
            || self.fetch_metadata(None).await.is_ok_and(|metadata| {
                let ids = ids_of(&metadata.topics);
                self.expected_ids.iter().any(|(name, id)| ids.get(name) != Some(id))
            })
    }

    async fn retry<T>(
        &mut self,
        attempt: impl AsyncFn(&mut Self) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let clock = Clock::start();
        loop {
            let result = attempt(self).await;
            match &result {
                Err(BackupError::Call(error)) if error.is_retriable() => {}
                Err(BackupError::Refused(refusal)) if refusal.code.is_retriable() => {}
                _ => return result,
            }

            self.leaders.clear();
            self.prefetched.clear();
            if Duration::from_millis(clock.uptime_ms()) >= self.timeout {
                self.timeout = self.timeout.min(SHORT_TIMEOUT);
                return result;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn connect_leader(
        &mut self,
        partition: &TopicPartition,
    ) -> Result<Connection, BackupError> {
        if !self.leaders.contains_key(partition) {
            let name = &partition.0;
            for topic in self.cluster.fetch_metadata(Some(&[name.as_str()])).await?.topics {
                let is_gone = |id: &Uuid| match topic.error_code {
                    ErrorCode::NONE => *id != topic.topic_id,
                    code => code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                };
                if self.expected_ids.get(name).is_some_and(is_gone) {
                    self.has_missed_topic = true;
                    return Err(BackupError::TopicDeleted);
                }

                check(topic.error_code)?;
                let led = topic.partitions.iter().filter(|one| one.leader_id >= 0);
                let led = led.map(|one| ((name.clone(), one.partition_index), one.leader_id));
                self.leaders.extend(led);
            }
        }

        let leader = self.leaders.get(partition).copied();
        let leader = leader.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
        Ok(self.cluster.connect(Target::Broker(leader)).await?)
    }

    /// Returns the leader that has answered the last request for a partition.
    pub(super) fn last_leader(&self, partition: &TopicPartition) -> Option<i32> {
        self.leaders.get(partition).copied()
    }

    /// Returns the metadata of one topic, or of all.
    pub(super) async fn fetch_metadata(
        &mut self,
        topic: Option<&str>,
    ) -> Result<MetadataResponse, BackupError> {
        let names = topic.map(|name| [name]);
        self.retry(async |this| {
            let names = names.as_ref().map(|names| &names[..]);
            Ok(this.cluster.fetch_metadata(names).await?)
        })
        .await
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the partitions of which a broker has logs. Makes one attempt.
    pub(super) async fn fetch_logs(&mut self, id: i32) -> Result<listing::Logs, CallError> {
        listing::fetch_logs(&self.cluster.connect(Target::Broker(id)).await?).await
    }

    pub(super) async fn find_hidden(
        &mut self,
        topics: &BTreeSet<Str>,
    ) -> Result<BTreeSet<Str>, BackupError> {
        self.retry(async |this| Ok(this.cluster.find_hidden(topics).await?)).await
    }

    /// Waits until each group has a coordinator. No broker lists the others.
    pub(super) async fn wait_for_coordinators(&mut self) -> Result<(), BackupError> {
        self.retry(async |this| {
            let metadata = this.cluster.fetch_metadata(None).await?;
            match listing::count_leaderless(&metadata, OFFSETS_TOPIC) {
                0 => Ok(()),
                _ => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE.into()),
            }
        })
        .await
    }

    pub(super) async fn fetch_configs(
        &mut self,
        topic: &str,
    ) -> Result<Vec<DescribeConfigsResourceResult>, BackupError> {
        Ok(describe_config(&self.cluster, Resource::Topic, topic).await?)
    }

    /// Sets keys of a topic, and deletes those without a value.
    pub(super) async fn alter_configs(
        &mut self,
        topic: &str,
        changes: Vec<(&str, Option<String>)>,
    ) -> Result<(), BackupError> {
        if changes.is_empty() {
            return Ok(());
        }
        alter_config(&self.cluster, Resource::Topic, topic, changes).await?;
        Ok(())
    }

    /// Returns the offset of `EARLIEST`, or the high watermark for `LATEST`.
    pub(super) async fn fetch_offset(
        &mut self,
        partition: &TopicPartition,
        timestamp: i64,
    ) -> Result<i64, BackupError> {
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: vec![ListOffsetsTopic {
                name: partition.0.clone(),
                partitions: vec![ListOffsetsPartition {
                    partition_index: partition.1,
                    timestamp,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };

        self.retry(async |this| {
            let response = this.connect_leader(partition).await?.call(&request).await?;
            let mut answers = response.topics.iter().flat_map(|topic| &topic.partitions);
            let answer = answers.next().ok_or(NO_ANSWER)?;
            check(answer.error_code)?;
            Ok(answer.offset)
        })
        .await
    }

    /// Fetches at least one batch from an offset below the high watermark on. Returns `None` if it is out of range.
    pub(super) async fn fetch(
        &mut self,
        partition: &TopicPartition,
        fetch_offset: i64,
        max_bytes: i32,
    ) -> Result<Option<Bytes>, BackupError> {
        if let Some((offset, bytes)) = self.prefetched.remove(partition)
            && offset == fetch_offset
        {
            return Ok(Some(bytes));
        }

        let fetched = self.retry(async |this| {
            let leader = this.connect_leader(partition).await?;
            match fetch_once(&leader, partition, fetch_offset, max_bytes).await {
                // Clients retry this code, but a broker sends it only when no repair is coming.
                Err(error) if error.has_code(&[ErrorCode::CORRUPT_MESSAGE]) => Ok(Err(error)),
                fetched => fetched.map(Ok),
            }
        });
        fetched.await?
    }

    /// Reads the first batches from these offsets of a topic's partitions on, with one request to each leader. The next
    /// [`Self::fetch`] of each partition uses them. After an error, that call asks the leader itself.
    pub(super) async fn prefetch(&mut self, topic: &Str, offsets: &BTreeMap<i32, i64>) {
        self.prefetched.clear();
        if offsets.len() < 2 {
            return;
        }

        let mut by_leader: BTreeMap<Option<i32>, (Connection, Vec<FetchPartition>)> =
            BTreeMap::new();
        for (&partition, &fetch_offset) in offsets {
            let name = (topic.clone(), partition);
            let Ok(leader) = self.connect_leader(&name).await else {
                break;
            };

            let (_, wanted) =
                by_leader.entry(self.last_leader(&name)).or_insert((leader, Vec::new()));
            wanted.push(FetchPartition {
                partition,
                fetch_offset,
                partition_max_bytes: PREFETCH_BYTES,
                ..Default::default()
            });
        }

        for (leader, partitions) in by_leader.into_values() {
            let topics =
                vec![FetchTopic { topic: topic.clone(), partitions, ..Default::default() }];
            let request = FetchRequest { max_bytes: i32::MAX, topics, ..Default::default() };
            let Ok(response) = call_fetch(&leader, &request).await else {
                continue;
            };

            for answer in response.responses.iter().flat_map(|one| &one.partitions) {
                let bytes = answer.records.bytes().cloned().unwrap_or_default();
                let has_batch =
                    answer.error_code.is_none() && matches!(Batch::first(&bytes), Ok(Some(_)));
                if !has_batch {
                    continue;
                }
                if let Some(&offset) = offsets.get(&answer.partition_index) {
                    self.prefetched
                        .insert((topic.clone(), answer.partition_index), (offset, bytes));
                }
            }
        }
    }

    /// Fetches as [`Self::fetch`] does, but from any replica. Makes one attempt.
    pub(super) async fn fetch_from(
        &mut self,
        replica: i32,
        partition: &TopicPartition,
        fetch_offset: i64,
        max_bytes: i32,
    ) -> Result<Option<Bytes>, BackupError> {
        fetch_once(&self.connect(replica).await?, partition, fetch_offset, max_bytes).await
    }

    /// Connects to a broker. A broker that has failed is not tried again for a while, because each attempt may take long.
    pub(super) async fn connect(&mut self, id: i32) -> Result<Connection, BackupError> {
        let has_failed = |since: &Clock| since.uptime_ms() < RECONNECT_AFTER_MS;
        if id < 0 || self.unreachable.get(&id).is_some_and(has_failed) {
            return Err(ErrorCode::BROKER_NOT_AVAILABLE.into());
        }

        let connected = self.cluster.connect(Target::Broker(id)).await;
        if connected.is_err() {
            self.unreachable.insert(id, Clock::start());
        }
        Ok(connected?)
    }

    /// Returns the ids of the running brokers. Makes one attempt.
    pub(super) async fn list_brokers(&mut self) -> Result<Vec<i32>, BackupError> {
        let metadata = self.cluster.fetch_metadata(Some(&[])).await?;
        Ok(metadata.brokers.iter().map(|broker| broker.node_id).collect())
    }

    /// Returns a broker's value of a key, if it has one and shows it to this user.
    pub(super) async fn fetch_broker_config(&mut self, id: i32, key: &str) -> Option<Str> {
        let configs = describe_config(&self.cluster, Resource::Broker, &id.to_string()).await;
        configs.ok()?.into_iter().find(|config| config.name == key)?.value
    }

    /// Returns the value of a broker's key, unless that is the default.
    pub(super) async fn fetch_chosen_config(&mut self, id: i32, key: &str) -> Option<Str> {
        let configs = describe_config(&self.cluster, Resource::Broker, &id.to_string()).await;
        let config = configs.ok()?.into_iter().find(|config| config.name == key)?;
        let is_default = config.is_default || config.config_source == DEFAULT_CONFIG;
        if is_default { None } else { config.value }
    }

    /// Returns each group, and whether it is a share group.
    pub(super) async fn list_groups(&mut self) -> Result<BTreeMap<Str, bool>, BackupError> {
        self.retry(async |this| {
            let mut groups = BTreeMap::new();
            for broker in this.cluster.fetch_metadata(Some(&[])).await?.brokers {
                let listed = this.cluster.list_groups(broker.node_id, &[], &[]).await?.into_iter();
                groups.extend(listed.map(|group| (group.group_id, group.group_type == "share")));
            }
            Ok(groups)
        })
        .await
    }

    pub(super) async fn fetch_committed(
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, BackupError> {
        self.retry(async |this| Ok(this.cluster.committed_offsets(group).await?)).await
    }

    pub(super) async fn commit(
        &mut self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), BackupError> {
        self.retry(async |this| match this.cluster.commit_offsets(group, offsets).await {
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UNKNOWN_MEMBER_ID => {
                Err(ErrorCode::NON_EMPTY_GROUP.into())
            }
            result => Ok(result?),
        })
        .await
    }

    /// Sets the start offsets of a share group, and creates the group if necessary.
    pub(super) async fn set_start_offsets(
        &mut self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), BackupError> {
        self.retry(async |this| Ok(this.cluster.set_start_offsets(group, offsets).await?)).await
    }

    /// Creates a topic, or only validates it. It is not retried: a second attempt could take another client's topic
    /// for its own.
    pub(super) async fn create(
        &mut self,
        topic: CreatableTopic,
        validate_only: bool,
    ) -> Result<CreatableTopicResult, BackupError> {
        // The controller may have moved since the last request.
        self.fetch_metadata(None).await?;
        Ok(self.cluster.create_topic(topic, BROKER_TIMEOUT_MS, validate_only).await?)
    }

    /// Returns the id and epoch of an idempotent producer.
    pub(super) async fn producer_id(&mut self) -> Result<Producer, BackupError> {
        let request =
            InitProducerIdRequest { transaction_timeout_ms: i32::MAX, ..Default::default() };
        self.retry(async |this| {
            let response = this.cluster.call(Target::Any, &request).await?;
            check(response.error_code)?;
            Ok(Producer { id: response.producer_id, epoch: response.producer_epoch })
        })
        .await
    }

    /// Appends a batch to all replicas in sync. Returns its offset, unless the answer of an earlier attempt had it.
    pub(super) async fn produce(
        &mut self,
        partition: &TopicPartition,
        batch: Bytes,
    ) -> Result<Option<i64>, BackupError> {
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: BROKER_TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: partition.0.clone(),
                partition_data: vec![PartitionProduceData {
                    index: partition.1,
                    records: Records::Bytes(batch),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };

        self.retry(async |this| {
            let response = this.connect_leader(partition).await?.call(&request).await?;
            let answer =
                response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
            let answer = answer.ok_or(NO_ANSWER)?;
            match answer.error_code {
                ErrorCode::NONE => Ok(Some(answer.base_offset)),
                ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Ok(None),
                code => {
                    let message = answer.error_message.clone();
                    Err(BackupError::Refused(Refusal { code, message }))
                }
            }
        })
        .await
    }
}
