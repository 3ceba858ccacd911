//! Checks of the way to the brokers: their ports, their ACLs, and the certificates of their clients.

use proto_runtime::format::text::format_first_names;
use proto_status::doctor::checks::firewall_command;
use proto_status::doctor::facts::{Facts, Kafka};
use proto_status::findings::certificates::client_finding;
use proto_status::findings::problems::Problem;
use proto_status::findings::{Finding, Rule};

/// Registered brokers that this machine cannot connect to.
pub(super) fn check_reachable_brokers(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let Some(kafka) = facts.kafka() else {
        return found;
    };
    for (id, address) in kafka.brokers.iter().filter(|(id, _)| kafka.unreachable.contains(*id)) {
        let sentence = format!(
            "{address} cannot be reached from here, and broker {id} is registered with that address"
        );

        // A registration outlasts a power cut by a session timeout.
        let command = format!("if that machine is switched on, {}", firewall_command(address));
        found.push(Rule::PortClosed.error(sentence, command));
    }
    found
}

/// A finding if the ACLs of the brokers hide a part of the cluster from the doctor.
pub(super) fn check_kafka_rights(facts: &Facts, kafka: &Kafka) -> Option<Finding> {
    let hidden = if kafka.is_cluster_forbidden {
        "the cluster".to_owned()
    } else if kafka.forbidden_topics.is_empty() {
        return None;
    } else {
        format_first_names(kafka.forbidden_topics.iter().cloned())
    };
    let sentence = format!(
        "not checked: the ACLs do not allow this client to describe {hidden}, so problems of topics and disks may be missed"
    );

    let command = format!(
        "kafka-acls.sh --bootstrap-server {} --command-config admin.properties --add --allow-principal User:NAME \
         --operation Describe --operation DescribeConfigs --cluster --topic '*'",
        facts.broker_address()
    );
    Some(Rule::Rights.error(sentence, command))
}

pub(super) fn check_rights(facts: &Facts) -> Vec<Finding> {
    let finding = facts.kafka().and_then(|kafka| check_kafka_rights(facts, kafka));
    finding.into_iter().collect()
}

pub(super) fn check_client_certificates(facts: &Facts) -> Vec<Finding> {
    let command = "give each client a new certificate, and restart it: scripts/add-client.sh and scripts/secure.sh renew those that they made";
    Vec::from_iter(
        facts.kafka().and_then(|kafka| client_finding(kafka.ending_clients.clone(), command)),
    )
}

pub(super) fn check_reported_problems(facts: &Facts) -> Vec<Finding> {
    let reported = facts.kafka().into_iter().flat_map(|kafka| &kafka.problems);
    let problems = reported.flat_map(|(id, all)| all.iter().map(|problem| (*id, problem)));

    // The answers of ZooKeeper's own servers say more.
    let knows_zookeeper = !facts.servers().is_empty();
    let news =
        problems.filter(|(_, problem)| !knows_zookeeper || **problem != Problem::NoZooKeeper);

    // All brokers report the same finding about the cluster's ACLs.
    let mut findings: Vec<Finding> = Vec::new();
    for finding in news.map(|(id, problem)| problem.to_finding(id)) {
        if findings.iter().all(|known| known.sentence != finding.sentence) {
            findings.push(finding);
        }
    }
    findings
}
