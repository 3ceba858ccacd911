//! Running groups of Kafka 4's protocols, and the brokers that do not serve them.

use proto_client::kafka_client::{Cluster, Target};
use proto_status::doctor::facts::{Facts, Kafka};
use proto_status::findings::Finding;
use proto_status::findings::group_protocols::{finding, serves_new_protocols, uses_new_protocol};

/// Asks the brokers that can be reached. Other checks report those that do not answer.
pub(super) async fn add_group_protocols(cluster: &Cluster, kafka: &mut Kafka) {
    let mut serving = Vec::new();
    for id in &kafka.answering_brokers() {
        match cluster.connect(Target::Broker(*id)).await {
            Ok(broker) if serves_new_protocols(&broker) => serving.push(broker),
            Ok(_) => kafka.classic_brokers.push(*id),
            Err(_) => {}
        }
    }

    if kafka.classic_brokers.is_empty() {
        return;
    }

    for broker in serving {
        // A broker that still loads groups lists the others.
        let listed = broker.list_groups(&[], &[]).await;
        let groups = listed.into_iter().flat_map(|listed| listed.groups).filter(uses_new_protocol);
        kafka.new_protocol_groups.extend(groups.map(|group| group.group_id.to_string()));
    }
    kafka.new_protocol_groups.sort();
}

pub(super) fn check_group_protocols(facts: &Facts) -> Vec<Finding> {
    match &facts.kafka {
        Some(Ok(kafka)) => {
            Vec::from_iter(finding(&kafka.classic_brokers, &kafka.new_protocol_groups))
        }
        _ => Vec::new(),
    }
}
