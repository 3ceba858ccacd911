//! The controller's requests: this broker takes its roles and its metadata from them, and tells the other parts.
//!
//! | file | what |
//! | --- | --- |
//! | `controller_channels` | requests of the controller in this broker to all brokers |
//! | `missed_deletions` | the topics that were deleted while this broker was down |
#![allow(clippy::disallowed_methods, reason = "a driver: waits for the lease, and between rounds")]

pub mod controller_channels;
pub mod missed_deletions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::config::TopicOverrides;
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::settings::Unknown;
use broker_storage::metrics::Metrics;
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use proto::kafka::messages::update_metadata::{UpdateMetadataRequest, UpdateMetadataResponse};
use proto::kafka::{ErrorCode, Str};
use tokio::sync::Notify;

use super::cluster::ClusterView;
use super::coordinators::{Coordinators, report_cleared_offsets};
use super::inquiry::metadata_report::change_events;
use super::leadership::shared_lease::SharedLease;
use super::recovery::Recovery;
use super::recovery::deleted_topics::DeletedOffsets;
use super::settings::LiveSettings;

pub struct Roles {
    /// notified after each LeaderAndIsr and UpdateMetadata
    pub changed: Arc<Notify>,
    applying_missed_deletions: tokio::sync::Mutex<()>,
    cluster: Arc<ClusterView>,
    settings: Arc<LiveSettings>,
    replicas: Arc<ReplicaManager>,
    lease: Arc<SharedLease>,
    coordinators: Arc<Coordinators>,
    recovery: Arc<Recovery>,
    metrics: Arc<Metrics>,
}

impl Roles {
    pub(super) fn new(
        cluster: Arc<ClusterView>,
        settings: Arc<LiveSettings>,
        replicas: Arc<ReplicaManager>,
        lease: Arc<SharedLease>,
        coordinators: Arc<Coordinators>,
        recovery: Arc<Recovery>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            changed: Arc::default(),
            applying_missed_deletions: tokio::sync::Mutex::default(),
            cluster,
            settings,
            replicas,
            lease,
            coordinators,
            recovery,
            metrics,
        }
    }

    pub(crate) async fn apply_leader_and_isr(
        &self,
        request: &LeaderAndIsrRequest,
    ) -> LeaderAndIsrResponse {
        let lease = &self.lease;
        let wait_ms = lease.with(|lease, now| {
            lease.before_leader_and_isr(BrokerId(self.cluster.id), request, now)
        });
        if wait_ms > 0 {
            tokio::time::sleep(Duration::from_millis(wait_ms)).await;
        }

        let topics = self.settings.read_settings_for_roles(request).await;
        let response = self
            .replicas
            .apply_leader_and_isr(request, &|topic| self.settings.log_config(topic))
            .await;

        // a change of settings during the request has passed these logs by
        topics.iter().for_each(|topic| self.settings.stored.mark_outdated(topic));
        self.changed.notify_one();
        if response.error_code == ErrorCode::NONE {
            lease.with(|lease, _| lease.on_leader_and_isr(BrokerEpoch(request.broker_epoch)));
        }
        response
    }

    /// Serves partitions as their logs get ready: those that the start recovers, and later those that a full disk has refused.
    pub async fn serve_deferred(&self) {
        const RETRY_INTERVAL: Duration = Duration::from_secs(2);
        const PAUSE_PER_LOG: Duration = Duration::from_micros(20);

        let config = |topic: &str| self.settings.log_config(topic);
        let mut left = self.replicas.shards().recovery().watch_remaining();
        loop {
            left.mark_unchanged();
            self.replicas.assign_deferred(&config).await;
            self.changed.notify_one();
            tokio::select! {
                Ok(()) = left.changed() => {}
                () = self.replicas.wait_for_refused_log() => tokio::time::sleep(RETRY_INTERVAL).await,
            }

            // Each round visits all logs that wait. With thousands of them, it has to serve more than one.
            let waiting = u32::try_from(*left.borrow()).unwrap_or(u32::MAX);
            tokio::time::sleep(PAUSE_PER_LOG * waiting).await;
        }
    }

    pub(crate) async fn update_metadata(
        &self,
        request: &UpdateMetadataRequest,
    ) -> UpdateMetadataResponse {
        // The note is durable before the groups lose their offsets. Another controller may take over meanwhile.
        let is_current =
            || self.replicas.accept_controller(ControllerEpoch(request.controller_epoch));
        if is_current() {
            missed_deletions::apply_before(self, request).await;
            if let Some(offsets) = DeletedOffsets::collect(&self.recovery, request) {
                offsets.store(&self.recovery).await;
            }
        }

        if !is_current() {
            let error_code = ErrorCode::STALE_CONTROLLER_EPOCH;
            return UpdateMetadataResponse { error_code, ..UpdateMetadataResponse::default() };
        }

        // The groups may have committed while the note was written.
        let latest = DeletedOffsets::collect(&self.recovery, request);
        self.adopt_metadata(request);
        if let Some(offsets) = latest {
            offsets.store(&self.recovery).await;
        }

        self.replicas.give_up_unassigned(request).await;
        let unknown_tags = report_cleared_offsets(&self.coordinators, request).await;
        UpdateMetadataResponse { unknown_tags, ..UpdateMetadataResponse::default() }
    }

    fn adopt_metadata(&self, request: &UpdateMetadataRequest) {
        self.replicas.record_topic_ids(request);
        let before = self.cluster.metadata.load_full();
        // The meters exist before any client can find the topic.
        let names = request.topic_states.iter().map(|topic| &*topic.topic_name);
        let ungrouped = request.ungrouped_partition_states.iter().map(|one| &*one.topic_name);
        let names: BTreeSet<&str> = names.chain(ungrouped).collect();
        self.metrics.topics.add(names.iter().copied());
        let deleted = self.cluster.metadata.update(request);
        let image = self.cluster.metadata.load_full();
        self.changed.notify_one();
        self.lease.with(|lease, _| {
            lease.on_update_metadata();
            lease.forget_proposals(|tp| {
                Some(image.partition(&tp.topic, tp.partition)?.partition_epoch)
            });
        });
        for event in change_events(self.cluster.id, &before, &image, &names) {
            proto_status::history::record(event);
        }
        let live = self.cluster.metadata.load().nodes.keys().copied().map(BrokerId).collect();
        self.replicas.shards().set_live_brokers(live);
        let mut logged = self.coordinators.logged_dead.lock();
        logged.retain(|id| !self.cluster.metadata.load().nodes.contains_key(id));
        drop(logged);

        self.forget_partitions(&deleted);
    }

    /// Drops the state of the partitions that have left the metadata, and gives the groups the new metadata.
    fn forget_partitions(&self, deleted: &[(Str, i32)]) {
        let image = self.cluster.metadata.load_full();
        let mut deleted_topics: BTreeSet<&str> =
            deleted.iter().map(|(topic, _)| topic.as_str()).collect();
        deleted_topics.retain(|topic| self.cluster.metadata.load().topic(topic).is_none());
        for topic in &deleted_topics {
            // a log that is still here must not get the defaults
            self.settings.adopt_topic_settings(topic, Err(Unknown::NoTopic));
            self.settings.set_topic_overrides(topic, TopicOverrides::new());
        }
        self.metrics.topics.remove(&Vec::from_iter(deleted_topics));

        if let Some(groups) = self.coordinators.groups.get() {
            if !deleted.is_empty() {
                let gone = deleted.iter().map(|(t, p)| TopicPartition::new(t, *p));
                let gone = gone.collect();
                groups
                    .with_machine(|coordinator, now| coordinator.on_partitions_deleted(now, &gone));
            }
            if self.cluster.known.is_open() {
                groups.with_machine(|coordinator, _| coordinator.set_topics(&image));
            }
        }
        self.coordinators.shares.on_metadata(&image, self.cluster.id);
    }
}
