//! The page's finding of a broker without replicas.

use proto::escape::name_or;

use super::kafka::{BrokerState, Cluster};
use super::query::Subject;
use crate::findings::placement::{balance_command, find_empty_brokers};
use crate::findings::{Finding, Rule};

pub(super) fn empty_broker_findings(cluster: &Cluster) -> Vec<Finding> {
    let running = cluster.brokers.iter().filter(|(_, broker)| broker.state == BrokerState::Up);
    let partitions = cluster.topics.values().flat_map(|topic| &topic.partitions);
    let replicas = partitions.flat_map(|partition| &partition.replicas);
    let empty = find_empty_brokers(running.map(|(id, _)| *id), replicas.copied());
    let findings = empty.into_iter().map(|id| {
        let address = match &cluster.brokers[&id].address {
            Some((host, port)) => format!("{}:{port}", name_or(host, "HOST")),
            None => "HOST:9092".to_owned(),
        };
        let sentence = format!(
            "Broker {id} has no replicas. Stop it if it was drained, or give it its share."
        );
        let finding = Rule::EmptyBroker.warning(sentence, balance_command(&address));
        finding.about(&id.to_string()).with_link(Subject::Broker(id.to_string()).href())
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::kafka::{Broker, Partition, Topic};
    use crate::page::{Page, Query};

    #[test]
    fn overview_names_an_empty_broker_with_the_command() {
        let broker = Broker {
            state: BrokerState::Up,
            address: Some(("pi2".to_owned(), 9093)),
            ..Broker::default()
        };
        let partition =
            Partition { leader: 1, replicas: vec![1], in_sync: vec![1], ..Partition::default() };
        let topic = Topic { partitions: vec![partition; 2], ..Topic::default() };
        let cluster = Cluster {
            controller: Some(1),
            brokers: [(1, broker.clone()), (2, broker)].into(),
            topics: [("t".to_owned(), topic)].into(),
            ..Cluster::default()
        };
        let mut page = Page::default();
        cluster.add_brokers(&Query::parse(&[], false), &[], &mut page);
        let found = page.findings.iter().map(|one| (&*one.about, &*one.command));
        let command =
            "kafka-reassign-partitions.sh --bootstrap-server pi2:9093 --balance --execute";
        assert_eq!(found.collect::<Vec<_>>(), [("2", command)]);
    }
}
