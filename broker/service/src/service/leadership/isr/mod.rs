//! Asks for the ISRs that leaders here want, and brings them the answers: of the controller, or, where that is older
//! than 2.7, by writing the partitions' states itself. Mirrors kafka.server.DefaultAlterPartitionManager and
//! ZkAlterPartitionManager.
#![allow(clippy::disallowed_methods, reason = "a driver: starts its task, waits between tries")]

mod report;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::SubmittedIsrChange;
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::dial::{Timeouts, Unreachable};
use broker_cluster::replication::fetcher::dial_peer;
use broker_cluster::replication::versions::Protocol;
use broker_common::extensions::Extension;
use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::zk::access::{self, ZkError};
use broker_common::zk::json::{self, LeaderAndIsr};
use broker_common::zk::paths;
use broker_storage::metadata::ClusterImage;
use broker_storage::metrics::Metrics;
use broker_storage::partition::isr::{ChangeKind, ConfirmedIsr, IsrChangeResult};
use broker_storage::shard::{IsrEvent, RequestedIsrChange, Shards};
use broker_storage::threads::spawn_task;
use proto::kafka::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, RequestPartitionData,
    RequestTopicData,
};
use proto::kafka::{ErrorCode, Str, Uuid};
use proto_client::kafka_client::{CallError, Connection};
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::report::IsrReport;
use super::Leadership;
use super::shared_lease::SharedLease;
use crate::service::cluster::ClusterView;
use crate::service::settings::LiveSettings;

/// The logger of replication, for its level in logging.yaml.
const LOGGER: &str = "broker::replication";

/// Changes in one request.
const MAX_CHANGES: usize = 4096;
/// After a try that has failed, and between notifications to an old controller.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The time in which the effects of one broker's end on many partitions are collected for one line of the log.
const REPORT_WINDOW: Duration = Duration::from_secs(1);

/// An answer for each change that was asked for.
type Answers = Vec<Result<ConfirmedIsr, ErrorCode>>;

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error("there is no controller")]
    NoController,
    #[error("the controller refuses: {0:?}")]
    Refused(ErrorCode),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Dial(#[from] Unreachable),
    #[error(transparent)]
    ZooKeeper(#[from] ZkError),
}

/// Once, before leaders have followers. Within a tokio runtime.
pub fn start(
    leadership: &Leadership,
    settings: Arc<LiveSettings>,
    cluster: Arc<ClusterView>,
    shards: Shards,
    metrics: Arc<Metrics>,
) {
    if let Some(events) = shards.take_isr_events() {
        let sender = IsrSender {
            lease: leadership.lease.clone(),
            settings,
            cluster,
            shards,
            metrics,
            controller: None,
            report: IsrReport::default(),
            report_due: None,
        };
        spawn_task(sender.run(events));
    }
}

struct IsrSender {
    lease: Arc<SharedLease>,
    settings: Arc<LiveSettings>,
    cluster: Arc<ClusterView>,
    shards: Shards,
    metrics: Arc<Metrics>,
    /// with its id
    controller: Option<(i32, Connection)>,
    report: IsrReport,
    /// when it is logged
    report_due: Option<Instant>,
}

impl IsrSender {
    /// One request at a time: what is wanted meanwhile goes with the next.
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<IsrEvent>) {
        let mut events = Vec::new();
        let mut wanted = Vec::new();
        let mut is_failing = false;
        loop {
            self.log_report();
            if wanted.is_empty() {
                let due = self.report_due.unwrap_or_else(Instant::now);
                tokio::select! {
                    count = inbox.recv_many(&mut events, MAX_CHANGES) => if count == 0 {
                        return;
                    },
                    () = tokio::time::sleep_until(due), if self.report_due.is_some() => {}
                }
            }

            while events.len() < MAX_CHANGES {
                let Ok(one) = inbox.try_recv() else { break };
                events.push(one);
            }

            for one in events.drain(..) {
                match one {
                    IsrEvent::Wanted(one) => {
                        let tp = &one.partition;
                        let asked = &one.proposal;
                        self.lease.with(|lease, _| {
                            lease.on_isr_proposed(tp, asked.partition_epoch, &asked.isr)
                        });
                        wanted.push(one);
                    }
                    IsrEvent::Left(partition, gone) => self.report.record_left(&partition, &gone),
                    IsrEvent::Stopping(partition, id) => {
                        self.report.record_stopping(&partition, id)
                    }
                }
            }

            if wanted.is_empty() {
                continue;
            }

            match self.submit_changes(&wanted).await {
                Ok(answers) => {
                    is_failing = false;
                    wanted = self.apply_answers(wanted, answers).await;
                }
                Err(why) => {
                    if !is_failing {
                        warn!(
                            target: LOGGER,
                            "the ISRs of {} partitions cannot be changed: {why}; retrying",
                            wanted.len()
                        );
                    }
                    is_failing = true;
                    self.controller = None;
                }
            }

            if !wanted.is_empty() {
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }

    /// Logs once all has come together that belongs together.
    fn log_report(&mut self) {
        if self.report.is_empty() && !self.report.has_events() {
            return;
        }

        let now = Instant::now();
        if now >= *self.report_due.get_or_insert(now + REPORT_WINDOW) {
            self.report_due = None;
            let events = self.report.take_events().into_iter();
            events.for_each(proto_status::history::record);
            let image = self.cluster.metadata.load_full();
            self.report.retain_replicas(|tp, replica| {
                let partition = image.partition(&tp.topic, tp.partition);
                partition.is_some_and(|partition| partition.replicas.contains(&replica.get()))
            });
            let lines = self.report.take_lines();
            lines.warnings.iter().for_each(|line| warn!(target: LOGGER, "{line}"));
            lines.notes.iter().for_each(|line| info!(target: LOGGER, "{line}"));
        }
    }

    /// Gives the leaders their answers; what is to be asked again comes back.
    async fn apply_answers(
        &mut self,
        wanted: Vec<RequestedIsrChange>,
        answers: Answers,
    ) -> Vec<RequestedIsrChange> {
        let metrics = self.metrics.clone();
        let meters = &metrics.isr;

        let items = wanted
            .iter()
            .zip(answers)
            .map(|(one, answer)| (one.partition.clone(), (one.proposal.clone(), answer)));
        let outcomes = self.shards.run_on_each(items.collect(), |hosted, (proposal, answer)| {
            Ok(hosted.on_isr_answer(&proposal, answer))
        });
        let outcomes = outcomes.await.unwrap_or_default();

        let mut again = Vec::new();
        for (RequestedIsrChange { partition, proposal }, outcome) in
            wanted.into_iter().zip(outcomes)
        {
            // a partition that is gone wants nothing
            let Ok(outcome) = outcome else {
                continue;
            };

            match outcome {
                IsrChangeResult::Changed(change) => {
                    match change {
                        ChangeKind::Join(replica) => {
                            meters.expands.add(1);
                            self.report.record_joined(&partition, replica);
                        }
                        ChangeKind::DropEligible => {}
                        ChangeKind::Leave(gone) => {
                            meters.shrinks.add(1);
                            self.report.record_removed(&partition, &gone);
                        }
                    }
                    debug!(target: LOGGER, "[{partition}] ISR updated to {:?}", proposal.isr);
                }
                IsrChangeResult::Late => {}
                IsrChangeResult::Refused => {
                    meters.failed_updates.add(1);
                    self.lease.with(|lease, _| lease.on_isr_refused(&partition, &proposal.change));
                }
                IsrChangeResult::Unknown => meters.failed_updates.add(1),
                IsrChangeResult::Again(proposal) => {
                    meters.failed_updates.add(1);
                    again.push(RequestedIsrChange { partition, proposal });
                }
            }
        }
        again
    }

    async fn submit_changes(
        &mut self,
        wanted: &[RequestedIsrChange],
    ) -> Result<Answers, Unanswered> {
        if self.cluster.is_controller() {
            return self.submit_locally(wanted).await;
        }
        let config = Arc::clone(&self.settings.config());
        if Protocol::from_config(&config).has_alter_partition() {
            match self.submit_to_controller(wanted).await {
                Err(Unanswered::Call(CallError::Unsupported { .. })) => {}
                done => return done,
            }
        }
        self.write(wanted).await
    }

    /// The controller in this broker, which needs no connection.
    async fn submit_locally(&self, wanted: &[RequestedIsrChange]) -> Result<Answers, Unanswered> {
        let proposals = wanted.iter().map(|one| SubmittedIsrChange {
            tp: one.partition.clone(),
            leader_epoch: one.proposal.leader_epoch,
            isr: one.proposal.isr.clone(),
            isr_epochs: Vec::new(),
            recovery: 0,
            version: one.proposal.partition_epoch,
            keeps_refused: false,
        });

        let (answer, answered) = oneshot::channel();
        let command = ControllerRequest::ChangeIsr {
            leader: BrokerId(self.cluster.id),
            broker_epoch: self.cluster.epoch(),
            proposals: proposals.collect(),
            answer,
        };
        let _ = self.cluster.membership.send(command).await;
        let answers = answered.await.map_err(|_| Unanswered::NoController)?;
        let answers = answers.map_err(Unanswered::Refused)?.into_iter();
        Ok(answers
            .map(|answer| answer.map(|(state, version)| to_confirmed(state, version)))
            .collect())
    }

    async fn submit_to_controller(
        &mut self,
        wanted: &[RequestedIsrChange],
    ) -> Result<Answers, Unanswered> {
        let connection = self.controller_connection().await?;
        let image = self.cluster.metadata.load_full();
        let mut version = connection.version_of::<AlterPartitionRequest>()?;
        let has_id = |one: &RequestedIsrChange| !image.topic_id(&one.partition.topic).is_zero();
        if !wanted.iter().all(has_id) {
            version = version.min(1);
        }

        let request = AlterPartitionRequest {
            broker_id: self.cluster.id,
            broker_epoch: self.cluster.epoch().get(),
            topics: request_topics(wanted, version, &image),
            ..AlterPartitionRequest::default()
        };
        let response = connection.call_with_version(version, &request).await?;
        if response.error_code != ErrorCode::NONE {
            return Err(Unanswered::Refused(response.error_code));
        }
        Ok(match_answers(wanted, version, &image, response))
    }

    /// To the controller of this moment.
    async fn controller_connection(&mut self) -> Result<Connection, Unanswered> {
        let id = self.cluster.metadata.load().controller_id.ok_or(Unanswered::NoController)?;
        if let Some((known, connection)) = &self.controller
            && *known == id
            && connection.is_usable()
        {
            return Ok(connection.clone());
        }

        let timeouts = Timeouts::from_config(&self.settings.config());
        let client_id = self.cluster.id.to_string();
        let connection = dial_peer(&*self.cluster, BrokerId(id), &client_id, timeouts).await?;
        self.controller = Some((id, connection.clone()));
        Ok(connection)
    }

    /// Up to 2.6 leaders write the states themselves, and leave the controller a notification.
    async fn write(&self, wanted: &[RequestedIsrChange]) -> Result<Answers, Unanswered> {
        let client = self.cluster.zk.client()?;
        let writes = wanted.iter().map(|one| write_one(&client, one));
        let answers = try_join_bounded(writes.collect()).await?;
        let changed = wanted.iter().zip(&answers).filter(|(_, a)| a.is_ok());
        let changed = changed.map(|(one, _)| (&*one.partition.topic, one.partition.partition));
        let note = json::encode_partitions(changed);
        let prefix = format!("{}/isr_change_", paths::ISR_CHANGES);
        let acl = [OwnedAcl::OPEN];
        let mode = CreateMode::PersistentSequential;

        // one more than is needed does no harm
        access::retry(|| client.create(&prefix, Some(&note), &acl, mode))
            .await
            .map_err(ZkError::from)?;
        tokio::time::sleep(RETRY_BACKOFF).await;
        Ok(answers)
    }
}

/// Writes a state if it still is the one that the leader knows. Where the answer to a write is lost, the next look
/// shows whether it was done.
async fn write_one(
    client: &ZkClient,
    wanted: &RequestedIsrChange,
) -> Result<Result<ConfirmedIsr, ErrorCode>, ZkError> {
    let RequestedIsrChange { partition, proposal } = wanted;
    let path = paths::partition_state(&partition.topic, partition.partition);
    loop {
        let Some((data, stat)) = access::get(client, &path, false).await? else {
            return Ok(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        };

        let now = LeaderAndIsr::decode(&data)?.into_typed();
        if (now.leader, now.leader_epoch) != (proposal.leader, proposal.leader_epoch) {
            return Ok(Err(ErrorCode::FENCED_LEADER_EPOCH));
        }
        if now.isr == proposal.isr && now.eligible.is_none() {
            return Ok(Ok(to_confirmed(now, PartitionEpoch(stat.version))));
        }
        if PartitionEpoch(stat.version) != proposal.partition_epoch {
            return Ok(Err(ErrorCode::INVALID_UPDATE_VERSION));
        }

        // the rest stays, above all the epoch of the controller that has chosen this leader
        let next = LeaderAndIsr { isr: proposal.isr.clone(), eligible: None, ..now };
        let data = next.encode();
        match access::retry(|| client.set_data(&path, Some(&data), stat.version)).await {
            Ok(stat) => return Ok(Ok(to_confirmed(next, PartitionEpoch(stat.version)))),
            Err(e) if e.code() == Some(proto::zk::ErrorCode::BadVersion) => {}
            Err(e) => return Err(e.into()),
        }
    }
}

fn to_confirmed(state: LeaderAndIsr<BrokerId>, version: PartitionEpoch) -> ConfirmedIsr {
    ConfirmedIsr {
        leader_epoch: state.leader_epoch,
        partition_epoch: version,
        isr: state.isr,
        has_eligible: state.eligible.is_some(),
    }
}

/// From version 2 on topics have ids alone.
fn request_topics(
    wanted: &[RequestedIsrChange],
    version: i16,
    image: &ClusterImage,
) -> Vec<RequestTopicData> {
    let mut topics: HashMap<&str, RequestTopicData> = HashMap::new();
    for RequestedIsrChange { partition, proposal } in wanted {
        let topic = topics.entry(&partition.topic).or_insert_with(|| RequestTopicData {
            topic_name: Str::from(&*partition.topic),
            topic_id: image.topic_id(&partition.topic),
            ..RequestTopicData::default()
        });
        let mut data = RequestPartitionData {
            partition_index: partition.partition,
            leader_epoch: proposal.leader_epoch.get(),
            partition_epoch: proposal.partition_epoch.get(),
            ..RequestPartitionData::default()
        };

        if version < 3 {
            data.new_isr = BrokerId::numbers(&proposal.isr);
        } else {
            // brokers that live by ZooKeeper send no epochs here
            let states = proposal
                .isr
                .iter()
                .map(|id| BrokerState { broker_id: id.get(), ..BrokerState::default() });
            data.new_isr_with_epochs = states.collect();
        }
        topic.partitions.push(data);
    }
    topics.into_values().collect()
}

/// In the order of the questions; what was not answered is asked again.
fn match_answers(
    wanted: &[RequestedIsrChange],
    version: i16,
    image: &ClusterImage,
    response: AlterPartitionResponse,
) -> Answers {
    let key = |name: &Str, id: Uuid| match version {
        0..=1 => name.to_string(),
        _ => id.to_string(),
    };
    let mut found = HashMap::new();
    for topic in response.topics {
        let key = key(&topic.topic_name, topic.topic_id);
        for one in topic.partitions {
            let answer = match one.error_code {
                ErrorCode::NONE => Ok(ConfirmedIsr {
                    leader_epoch: LeaderEpoch(one.leader_epoch),
                    partition_epoch: PartitionEpoch(one.partition_epoch),
                    isr: BrokerId::list(&one.isr),
                    has_eligible: Extension::ConfirmedEligible.read(&one.unknown_tags).is_some(),
                }),
                error => Err(error),
            };
            found.insert((key.clone(), one.partition_index), answer);
        }
    }

    let answer = |one: &RequestedIsrChange| {
        let topic = &one.partition.topic;
        let key = key(&Str::from(&**topic), image.topic_id(topic));
        let answer = found.remove(&(key, one.partition.partition));
        answer.unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR))
    };
    wanted.iter().map(answer).collect()
}
