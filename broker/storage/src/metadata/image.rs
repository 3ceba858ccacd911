//! The cluster as one value, which UpdateMetadata turns into the next one. Pure. Mirrors
//! kafka.server.metadata.ZkMetadataCache and its MetadataSnapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::ids::PartitionEpoch;
use broker_common::names::TopicPartition;
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataPartitionState, UpdateMetadataRequest,
};
use proto::kafka::{Str, Uuid};

use super::SharedMap;

/// Leader of a partition whose topic is being deleted (LeaderAndIsr.LEADER_DURING_DELETE).
pub(crate) const LEADER_DURING_DELETE: i32 = -2;

/// One address of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeEndPoint {
    pub listener: Str,
    pub host: Str,
    pub port: i32,
    pub security_protocol: i16,
}

/// A live broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub id: i32,
    pub end_points: Vec<NodeEndPoint>,
    pub rack: Option<Str>,
}

impl Node {
    /// Address of the broker on a listener.
    pub fn end_point(&self, listener: &str) -> Option<&NodeEndPoint> {
        self.end_points.iter().find(|point| &*point.listener == listener)
    }
}

/// One partition as the controller last sent it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionImage {
    pub index: i32,
    pub leader: i32,
    pub leader_epoch: i32,
    pub controller_epoch: i32,
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<i32>,
    pub replicas: Vec<i32>,
    pub offline: Vec<i32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImage {
    pub name: Str,
    /// the same text, for the keys of partitions
    shared_name: Arc<str>,
    /// zero where a controller without topic ids wrote
    pub id: Uuid,
    pub partitions: BTreeMap<i32, Arc<PartitionImage>>,
    /// of the last image that has changed this topic
    generation: u64,
}

/// The cluster, as UpdateMetadata requests describe it.
#[derive(Debug, Clone, Default)]
pub struct ClusterImage {
    /// counts the updates
    pub generation: u64,
    /// of the last image that has changed the controller or the live brokers
    brokers_generation: u64,
    pub controller_id: Option<i32>,
    pub controller_epoch: i32,
    pub nodes: BTreeMap<i32, Arc<Node>>,
    pub topics: SharedMap<Str, Arc<TopicImage>>,
    names: SharedMap<Uuid, Str>,
    /// the topics with a dot in their names, by [`metric_name`]
    dotted: SharedMap<String, Vec<Str>>,
}

/// Returns a topic's name as Kafka's metrics have it. Topics collide if these names are equal, as for `a.b` and `a_b`.
pub fn metric_name(topic: &str) -> String {
    topic.replace('.', "_")
}

impl ClusterImage {
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(name)
    }

    pub fn partition(&self, topic: &str, partition: i32) -> Option<&Arc<PartitionImage>> {
        self.topic(topic)?.partitions.get(&partition)
    }

    /// Returns the key of a partition. It takes no allocation if the topic is known.
    pub fn key_of(&self, topic: &str, partition: i32) -> TopicPartition {
        let known = self.topic(topic).map(|known| known.shared_name.clone());
        TopicPartition { topic: known.unwrap_or_else(|| topic.into()), partition }
    }

    pub fn topic_name(&self, id: &Uuid) -> Option<&Str> {
        self.names.get(id)
    }

    /// Whether a topic exists, and it and the brokers are as in the image of an earlier `generation`.
    pub fn is_unchanged_since(&self, topic: &str, generation: u64) -> bool {
        (self.brokers_generation..=self.generation).contains(&generation)
            && self.topic(topic).is_some_and(|topic| topic.generation <= generation)
    }

    /// Whether each topic has an id of its own.
    pub fn has_all_topic_ids(&self) -> bool {
        self.names.size() == self.topics.size()
    }

    /// Id of a topic; zero where it has none or is unknown.
    pub fn topic_id(&self, name: &str) -> Uuid {
        self.topic(name).map_or(Uuid::ZERO, |topic| topic.id)
    }

    /// Returns a topic that has the same [`metric_name`].
    pub fn colliding_topic(&self, name: &str) -> Option<&Str> {
        let metric_name = metric_name(name);
        match self.topic(&metric_name) {
            Some(topic) => Some(&topic.name),
            None => self.dotted.get(&metric_name)?.first(),
        }
    }

    /// The leader's address on a listener.
    pub fn leader_on(
        &self,
        topic: &str,
        partition: i32,
        listener: &str,
    ) -> Option<(i32, &NodeEndPoint)> {
        let leader = self.partition(topic, partition)?.leader;
        Some((leader, self.nodes.get(&leader)?.end_point(listener)?))
    }

    /// The next image, and the partitions that are gone with their topics.
    pub fn with_update(&self, request: &UpdateMetadataRequest) -> (Self, Vec<(Str, i32)>) {
        let mut next = self.clone();
        let mut deleted = Vec::new();
        next.generation += 1;
        next.controller_id = (request.controller_id >= 0).then_some(request.controller_id);
        next.controller_epoch = request.controller_epoch;
        next.nodes =
            request.live_brokers.iter().map(to_node).map(|n| (n.id, Arc::new(n))).collect();
        if next.nodes != self.nodes || next.controller_epoch != self.controller_epoch {
            next.brokers_generation = next.generation;
        }

        // Old controllers list partitions in any order. Each topic is copied only once.
        let mut ungrouped: BTreeMap<&Str, Vec<UpdateMetadataPartitionState>> = BTreeMap::new();
        for state in &request.ungrouped_partition_states {
            ungrouped.entry(&state.topic_name).or_default().push(state.clone());
        }
        for (name, states) in ungrouped {
            next.apply(name, None, &states, &mut deleted);
        }

        for topic in &request.topic_states {
            let id = Some(topic.topic_id).filter(|id| !id.is_zero());
            next.apply(&topic.topic_name, id, &topic.partition_states, &mut deleted);
        }
        (next, deleted)
    }

    /// The image without the topic that has this id, and that topic's partitions.
    pub(super) fn without_topic(&self, id: Uuid) -> (Self, Vec<(Str, i32)>) {
        let mut next = self.clone();
        let mut deleted = Vec::new();
        next.generation += 1;

        if let Some(topic) = self.topic_name(&id).and_then(|name| self.topic(name)) {
            let states = topic.partitions.keys().map(|index| UpdateMetadataPartitionState {
                partition_index: *index,
                leader: LEADER_DURING_DELETE,
                ..Default::default()
            });
            next.apply(&topic.name, None, &Vec::from_iter(states), &mut deleted);
        }
        (next, deleted)
    }

    fn apply(
        &mut self,
        name: &Str,
        id: Option<Uuid>,
        states: &[UpdateMetadataPartitionState],
        deleted: &mut Vec<(Str, i32)>,
    ) {
        let mut topic = match self.topics.get(name) {
            Some(topic) => TopicImage::clone(topic),
            // detached: the image outlives the request's frame by far
            None => TopicImage {
                name: name.detach(),
                shared_name: name.as_str().into(),
                id: Uuid::ZERO,
                partitions: BTreeMap::new(),
                generation: 0,
            },
        };
        topic.generation = self.generation;

        if let Some(id) = id {
            if id != topic.id {
                self.names.remove_mut(&topic.id);
            }
            topic.id = id;
            self.names.insert_mut(id, topic.name.clone());
        }
        for state in states {
            if state.leader == LEADER_DURING_DELETE {
                topic.partitions.remove(&state.partition_index);
                deleted.push((topic.name.clone(), state.partition_index));
            } else {
                topic.partitions.insert(state.partition_index, Arc::new(to_partition_image(state)));
            }
        }

        self.update_dotted(&topic);
        if topic.partitions.is_empty() {
            self.names.remove_mut(&topic.id);
            self.topics.remove_mut(name);
        } else {
            self.topics.insert_mut(topic.name.clone(), Arc::new(topic));
        }
    }

    /// Lists a topic in `dotted` while it has partitions.
    fn update_dotted(&mut self, topic: &TopicImage) {
        let exists = !topic.partitions.is_empty();
        if !topic.name.contains('.') || exists == self.topics.contains_key(&topic.name) {
            return;
        }

        let key = metric_name(&topic.name);
        let mut names = self.dotted.get(&key).cloned().unwrap_or_default();
        if exists {
            names.push(topic.name.clone());
        } else {
            names.retain(|name| *name != topic.name);
        }

        if names.is_empty() {
            self.dotted.remove_mut(&key);
        } else {
            self.dotted.insert_mut(key, names);
        }
    }
}

fn to_node(broker: &UpdateMetadataBroker) -> Node {
    let mut end_points: Vec<NodeEndPoint> = broker
        .endpoints
        .iter()
        .map(|point| NodeEndPoint {
            // before version 3 a listener is named after its security protocol
            listener: if point.listener.is_empty() {
                protocol_name(point.security_protocol).into()
            } else {
                point.listener.detach()
            },
            host: point.host.detach(),
            port: point.port,
            security_protocol: point.security_protocol,
        })
        .collect();

    if end_points.is_empty() && !broker.v0_host.is_empty() {
        let host = broker.v0_host.detach();
        let port = broker.v0_port;
        end_points.push(NodeEndPoint {
            listener: "PLAINTEXT".into(),
            host,
            port,
            security_protocol: 0,
        });
    }
    Node { id: broker.id, end_points, rack: broker.rack.as_ref().map(Str::detach) }
}

fn protocol_name(id: i16) -> &'static str {
    match id {
        1 => "SSL",
        2 => "SASL_PLAINTEXT",
        3 => "SASL_SSL",
        _ => "PLAINTEXT",
    }
}

fn to_partition_image(state: &UpdateMetadataPartitionState) -> PartitionImage {
    PartitionImage {
        index: state.partition_index,
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        controller_epoch: state.controller_epoch,
        partition_epoch: PartitionEpoch(state.zk_version),
        isr: state.isr.clone(),
        replicas: state.replicas.clone(),
        offline: state.offline_replicas.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::update_metadata::{
        UpdateMetadataEndpoint, UpdateMetadataTopicState,
    };

    use super::*;

    fn request(topic: &str, id: u8, partition: i32, leader: i32) -> UpdateMetadataRequest {
        UpdateMetadataRequest {
            controller_id: 1,
            topic_states: vec![UpdateMetadataTopicState {
                topic_name: topic.into(),
                topic_id: Uuid([id; 16]),
                partition_states: vec![UpdateMetadataPartitionState {
                    partition_index: partition,
                    leader,
                    replicas: vec![leader],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            live_brokers: vec![UpdateMetadataBroker {
                id: 1,
                endpoints: vec![UpdateMetadataEndpoint {
                    host: "h".into(),
                    port: 9,
                    listener: "PLAINTEXT".into(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[test]
    fn topics_come_change_and_go() {
        let (image, _) = ClusterImage::default().with_update(&request("t", 7, 0, 1));
        let (image, _) = image.with_update(&request("t", 7, 1, 2));
        assert_eq!(image.topic("t").unwrap().partitions.len(), 2);
        assert_eq!(image.topic_name(&Uuid([7; 16])).map(|name| &**name), Some("t"));
        assert_eq!(
            image.leader_on("t", 0, "PLAINTEXT").map(|(id, point)| (id, point.port)),
            Some((1, 9))
        );
        assert!(image.leader_on("t", 1, "PLAINTEXT").is_none());
        let (image, deleted) = image.with_update(&request("t", 7, 0, LEADER_DURING_DELETE));
        assert_eq!(deleted, [("t".into(), 0)]);
        let (image, _) = image.with_update(&request("t", 7, 1, LEADER_DURING_DELETE));
        assert!(image.topic("t").is_none());
        assert!(image.topic_name(&Uuid([7; 16])).is_none());
    }

    #[test]
    fn topics_collide_while_they_exist() {
        let mut image = ClusterImage::default();
        let mut update = |topic, id, leader| {
            image = image.with_update(&request(topic, id, 0, leader)).0;
            image.colliding_topic("a.b.c").map(ToString::to_string)
        };
        assert_eq!(update("a.b-c", 1, 1), None);
        assert_eq!(update("a.b_c", 2, 1).unwrap(), "a.b_c");
        assert_eq!(update("a_b.c", 3, 1).unwrap(), "a.b_c");
        assert_eq!(update("a.b_c", 2, LEADER_DURING_DELETE).unwrap(), "a_b.c");
        assert_eq!(update("a_b.c", 3, LEADER_DURING_DELETE), None);
        assert_eq!(update("a_b_c", 4, 1).unwrap(), "a_b_c");
    }

    #[test]
    fn topic_without_an_id_counts_until_it_gets_one_or_is_deleted() {
        let mut image = ClusterImage::default();
        let mut update = |topic, id, leader| {
            image = image.with_update(&request(topic, id, 0, leader)).0;
            image.has_all_topic_ids()
        };
        assert!(update("a", 1, 1));
        assert!(!update("b", 0, 1));
        assert!(update("b", 2, 1));
        assert!(update("b", 3, 1));
        assert!(!update("c", 0, 1));
        assert!(!update("a", 1, LEADER_DURING_DELETE));
        assert!(update("c", 0, LEADER_DURING_DELETE));
    }

    #[test]
    fn recreated_topic_has_another_id() {
        let (image, _) = ClusterImage::default().with_update(&request("t", 1, 0, 1));
        let (image, _) = image.with_update(&request("t", 2, 0, 1));
        assert!(image.topic_name(&Uuid([1; 16])).is_none());
        assert_eq!(image.topic_id("t"), Uuid([2; 16]));
    }
}
