//! Metadata: brokers, topics and leaders as the asking listener sees them; topics that do not
//! exist are created where that is allowed. Mirrors KafkaApis.handleTopicMetadataRequest and
//! ZkMetadataCache.getTopicMetadata.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker_common::ids::BrokerId;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::{ClusterImage, PartitionImage, TopicImage};
use proto::kafka::extensions::VOUCH_CLIENT_PREFIX;
use proto::kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use proto::kafka::{ErrorCode, Str, Uuid};
use proto_runtime::join_bounded::join_bounded;
use tracing::{info, warn};

use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::security::access::{DeniedNames, NOT_ASKED};
use crate::handlers::topics;
use crate::handlers::{Call, Handled, unique_by};
use crate::service::Broker;

/// Topics that one request makes. A client that asks for more gets the next ones when it asks again: the controller has
/// others to work for.
const MAX_AUTO_CREATED: usize = 100;

/// Answers from the cache; at once, unless a topic has to be created.
pub(in crate::handlers) fn handle(call: Call, request: MetadataRequest) -> Handled {
    let image = call.broker.metadata.load_full();
    let mut known = Known::default();
    let names = request.topics.iter().flatten();
    let names = names.filter_map(|topic| name_of(&image, topic));
    known.denied = call.denied_names(Operation::Describe, ResourceType::Topic, names);

    let mut unknown = topics_to_create(&call, &request, &image, &mut known);
    if unknown.len() > MAX_AUTO_CREATED {
        info!(
            "A client ({}) asks for {} topics that do not exist: each request makes {MAX_AUTO_CREATED} of them, and the others \
             get UNKNOWN_TOPIC_OR_PARTITION",
            call.client_id.as_deref().unwrap_or_default(),
            unknown.len()
        );
        // groups and transactions wait for theirs
        unknown.sort_unstable_by_key(|name| !topics::is_internal(name));
        unknown.truncate(MAX_AUTO_CREATED);
    }

    if unknown.is_empty() {
        let response = respond(&call, &request, &image, &known);
        return call.answer_now(&response);
    }

    Handled::pending(async move {
        let timer = StallTimer::to_auto_create();
        let creations = unknown.iter().map(|name| topics::auto_create(&call.broker, name, &timer));
        let refusals = join_bounded(creations.collect()).await;

        for (name, refusal) in unknown.into_iter().zip(refusals) {
            warn_of_too_few_brokers(&call.broker, &name, refusal.code, refusal.text());
            if refusal.code == ErrorCode::LEADER_NOT_AVAILABLE && call.broker.zk.is_connected() {
                call.has_made_topic();
            }
            known.errors.insert(name, refusal.code);
        }
        call.answer(&respond(&call, &request, &image, &known))
    })
}

/// Warns of topics that want more replicas than there are brokers. Clients ask again and again: once is enough.
fn warn_of_too_few_brokers(broker: &Broker, name: &str, error: ErrorCode, why: &str) {
    let was_logged = &broker.logged.why_topics_wait;
    if error == ErrorCode::LEADER_NOT_AVAILABLE {
        was_logged.store(false, Ordering::Release);
    }

    if error != ErrorCode::INVALID_REPLICATION_FACTOR
        || topics::is_internal(name)
        || was_logged.swap(true, Ordering::AcqRel)
    {
        return;
    }

    let image = broker.metadata.load();
    let partitions = image.topics.values().flat_map(|t| t.partitions.values());
    let known = partitions.flat_map(|partition| partition.replicas.iter().copied());
    let away = topics::describe_absent_brokers(&image, known)
        .map_or_else(String::new, |away| format!(" Away: {away}."));
    let config = broker.config();
    warn!(
        "Topic {name}, which a client asks for, cannot be created: {why}{away} Start more brokers or set \
         default.replication.factor={} ({}, now {})",
        image.nodes.len().max(1),
        config.settings.location_of("default.replication.factor"),
        config.default_replication_factor
    );
}

/// Answers that are known before the topics are looked at.
#[derive(Default)]
struct Known {
    /// names of topics that the client may not describe
    denied: DeniedNames,
    /// of names that there are no topics of
    errors: HashMap<Str, ErrorCode>,
}

/// The name that a request means by a name or an id.
fn name_of<'a>(image: &'a ClusterImage, asked: &'a MetadataRequestTopic) -> Option<&'a Str> {
    let name = asked.name.as_ref().filter(|name| !name.is_empty());
    name.or_else(|| image.topic_name(&asked.topic_id))
}

/// Names that are to be created. Those that the client may not create get an error.
fn topics_to_create(
    call: &Call,
    request: &MetadataRequest,
    image: &ClusterImage,
    known: &mut Known,
) -> Vec<Str> {
    let allowed = call.api_version < 4 || request.allow_auto_topic_creation;
    if !allowed {
        return Vec::new();
    }
    let Some(asked) = &request.topics else {
        return Vec::new();
    };

    // If the controller of KRaft refuses a creation, the client only learns that the topic is unknown.
    let enabled = call.broker.config().auto_create_topics_enable && call.may_change_metadata();
    let names = asked.iter().filter_map(|topic| topic.name.clone());
    let unknown = names.filter(|name| image.topic(name).is_none());
    let unknown: HashSet<Str> = unknown
        .filter(|name| enabled || topics::is_internal(name))
        .filter(|name| !known.denied.contains(name))
        .collect();
    if unknown.is_empty() || call.is_allowed_on_cluster(Operation::Create) {
        return unknown.into_iter().collect();
    }

    let denied = call.denied_names(Operation::Create, ResourceType::Topic, &unknown);
    let (refused, allowed) = unknown.into_iter().partition(|name| denied.contains(name));
    let refused: Vec<Str> = refused;
    if enabled {
        let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        known.errors.extend(refused.into_iter().map(|name| (name, code)));
    }
    allowed
}

/// Whether a broker of the metadata asks for a vouch, and gets none. The answer then lists no broker at all: one that lists
/// the asker is a vouch, and one that lists only others shows that the asker was replaced.
fn withholds_vouch(call: &Call, image: &ClusterImage) -> bool {
    let asker = call.client_id.as_ref().and_then(|id| id.strip_prefix(VOUCH_CLIENT_PREFIX));
    let asker = asker.and_then(|id| id.parse().ok()).filter(|id| image.nodes.contains_key(id));
    asker.is_some_and(|asker| {
        !call.is_from_broker()
            || !call.broker.lease.with(|lease, now| lease.vouch_for(BrokerId(asker), now))
    })
}

fn respond(
    call: &Call,
    request: &MetadataRequest,
    image: &ClusterImage,
    known: &Known,
) -> MetadataResponse {
    let view = View { call, image, has_operations: request.include_topic_authorized_operations };
    let lists_brokers = !withholds_vouch(call, image);
    let brokers = image.nodes.values().filter_map(|node| {
        if !lists_brokers {
            return None;
        }
        let point = node.end_point(&call.peer.listener)?;
        Some(MetadataResponseBroker {
            node_id: node.id,
            host: point.host.clone(),
            port: point.port,
            rack: node.rack.clone(),
            ..MetadataResponseBroker::default()
        })
    });

    // version 0 says "all" by an empty list
    let all = match &request.topics {
        None => true,
        Some(topics) => call.api_version == 0 && topics.is_empty(),
    };
    let topics = if all {
        let is_seen = |topic: &&Arc<TopicImage>| {
            call.may_list(Operation::Describe, ResourceType::Topic, &topic.name)
        };
        let seen = image.topics.values().filter(is_seen);
        seen.map(|topic| view.topic_metadata(topic)).collect()
    } else {
        let asked = request.topics.as_deref().unwrap_or_default();
        unique_by(asked, |topic| (&topic.name, topic.topic_id))
            .map(|topic| match name_of(image, topic) {
                Some(name) if known.denied.contains(name) => view.denied_topic(topic),
                _ => view.requested_topic(topic.name.as_ref(), topic.topic_id, &known.errors),
            })
            .collect()
    };

    MetadataResponse {
        brokers: brokers.collect(),
        cluster_id: Some(call.broker.cluster_id.as_str().into()),
        controller_id: image.controller_id.unwrap_or(-1),
        topics,
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            call.authorized_cluster_operations()
        } else {
            NOT_ASKED
        },
        ..MetadataResponse::default()
    }
}

/// The cluster as seen through one request.
struct View<'a> {
    call: &'a Call,
    image: &'a ClusterImage,
    /// the answer says what the client may do with each topic
    has_operations: bool,
}

impl View<'_> {
    fn authorized_operations(&self, topic: &str) -> i32 {
        if self.has_operations {
            self.call.authorized_operations(ResourceType::Topic, topic)
        } else {
            NOT_ASKED
        }
    }

    /// A topic that the client may not describe, whether it exists or not. By its id it has no name.
    fn denied_topic(&self, asked: &MetadataRequestTopic) -> MetadataResponseTopic {
        let name = asked.name.clone().filter(|name| !name.is_empty());
        MetadataResponseTopic {
            error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            topic_id: if name.is_some() { Uuid::ZERO } else { asked.topic_id },
            name: name.or((self.call.api_version < 12).then_some(Str::EMPTY)),
            topic_authorized_operations: NOT_ASKED,
            ..MetadataResponseTopic::default()
        }
    }

    fn requested_topic(
        &self,
        name: Option<&Str>,
        id: Uuid,
        errors: &HashMap<Str, ErrorCode>,
    ) -> MetadataResponseTopic {
        let by_id = name.is_none_or(|name| name.is_empty()) && !id.is_zero();
        let found = if by_id {
            self.image.topic_name(&id).and_then(|name| self.image.topic(name))
        } else {
            name.and_then(|name| self.image.topic(name))
        };
        if let Some(topic) = found {
            return self.topic_metadata(topic);
        }

        let error = match name {
            _ if by_id => ErrorCode::UNKNOWN_TOPIC_ID,
            None => ErrorCode::INVALID_REQUEST,
            Some(name) => match errors.get(name) {
                Some(error) => *error,
                None if topics::check_name(name).is_err() => ErrorCode::INVALID_TOPIC_EXCEPTION,
                None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            },
        };

        // before version 12 a name cannot be null
        let name = match name {
            Some(name) if !by_id => Some(name.clone()),
            _ if self.call.api_version < 12 => Some(Str::EMPTY),
            _ => None,
        };
        let is_internal = name.as_deref().is_some_and(topics::is_internal);
        let has_operations = !by_id && error != ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let operations = match &name {
            Some(name) if has_operations => self.authorized_operations(name),
            _ => NOT_ASKED,
        };

        MetadataResponseTopic {
            error_code: error,
            name,
            topic_id: id,
            is_internal,
            topic_authorized_operations: operations,
            ..Default::default()
        }
    }

    fn topic_metadata(&self, topic: &Arc<TopicImage>) -> MetadataResponseTopic {
        MetadataResponseTopic {
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            is_internal: topics::is_internal(&topic.name),
            partitions: topic
                .partitions
                .values()
                .map(|partition| self.partition_metadata(&topic.name, partition))
                .collect(),
            topic_authorized_operations: self.authorized_operations(&topic.name),
            ..MetadataResponseTopic::default()
        }
    }

    fn is_reachable(&self, broker: i32) -> bool {
        self.image
            .nodes
            .get(&broker)
            .is_some_and(|node| node.end_point(&self.call.peer.listener).is_some())
    }

    fn partition_metadata(
        &self,
        topic: &str,
        partition: &PartitionImage,
    ) -> MetadataResponsePartition {
        // version 0 promises that every replica in an answer can be reached
        let strict = self.call.api_version == 0;
        let shown = |ids: &[i32]| -> Vec<i32> {
            ids.iter().copied().filter(|id| !strict || self.is_reachable(*id)).collect()
        };
        let replica_nodes = shown(&partition.replicas);
        let isr_nodes = shown(&partition.isr);
        let offline = partition.replicas.iter().copied();
        let offline =
            offline.filter(|id| partition.offline.contains(id) || !self.is_reachable(*id));
        let broker = &self.call.broker;

        // while the lease is only in doubt, consumers read on: they get committed records alone
        let is_fenced = partition.leader == broker.id
            && broker.lease.is_lost()
            && !broker.leadership.may_lead(topic, partition);
        let (error_code, leader_id) = if is_fenced {
            (ErrorCode::LEADER_NOT_AVAILABLE, -1)
        } else if self.is_reachable(partition.leader) {
            let missing = strict
                && (replica_nodes.len() < partition.replicas.len()
                    || isr_nodes.len() < partition.isr.len());
            let error = if missing { ErrorCode::REPLICA_NOT_AVAILABLE } else { ErrorCode::NONE };
            (error, partition.leader)
        } else if self.image.nodes.contains_key(&partition.leader) && self.call.api_version >= 6 {
            (ErrorCode::LISTENER_NOT_FOUND, -1)
        } else {
            (ErrorCode::LEADER_NOT_AVAILABLE, -1)
        };

        let is_hidden = partition.leader >= 0 && error_code == ErrorCode::LEADER_NOT_AVAILABLE;
        MetadataResponsePartition {
            error_code,
            partition_index: partition.index,
            leader_id,
            // The leader may return in the same epoch, and librdkafka 2.4 to 2.7 takes a leader only with a higher epoch.
            leader_epoch: if is_hidden {
                partition.leader_epoch.max(0) - 1
            } else {
                partition.leader_epoch
            },
            replica_nodes,
            isr_nodes,
            offline_replicas: offline.collect(),
            ..MetadataResponsePartition::default()
        }
    }
}
