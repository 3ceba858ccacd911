//! `--bootstrap-controller` and `kafka-features.sh` answer the questions that only read.

use std::fs;

use harness::broker::node::{CLUSTER_ID, NodeConfig};
use harness::proc::{repo_root, wait_until};
use harness::zk::four_letter;

use super::quorum::{CONTROLLERS, format_cluster, start_all};
use super::{TOPIC, tool, write_first_record};

#[test]
fn controllers_answer_without_a_broker_but_not_without_a_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &[]);
    let mut processes = start_all(&nodes);
    let at = format!("--bootstrap-controller {}", nodes[0].controller_addr());
    let has_mode =
        |node: &NodeConfig, mode| four_letter(node.controller_addr(), "srvr").contains(mode);

    let leader = nodes.iter().find(|node| has_mode(node, "Mode: leader")).unwrap();
    let third_port = nodes[2].controller_addr().port();
    for (line, expected) in [
        ("kafka-metadata-quorum describe --status", &*format!("LeaderId: {} ", leader.id)),
        ("kafka-metadata-quorum describe --replication", "Follower"),
        ("kafka-cluster cluster-id", CLUSTER_ID),
        ("kafka-cluster list-endpoints", &format!("3 127.0.0.1 {third_port} null controller")),
        ("kafka-features describe --node-id 2", "kraft.version SupportedMinVersion: 0"),
        ("kafka-configs --describe --entity-type brokers", "Default configs for brokers"),
        ("kafka-reassign-partitions --list", "No partition reassignments found."),
    ] {
        let text = tool(&format!("{line} {at}"), "").success();
        assert!(text.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected), "{text}");
    }

    processes[1].kill();
    processes[2].kill();
    wait_until("the quorum to end", || !has_mode(&nodes[0], "Mode: "));
    let file = dir.path().join("client.properties");
    fs::write(&file, "default.api.timeout.ms=500").unwrap();
    let failed = tool(&format!("kafka-cluster cluster-id {at} --config {}", file.display()), "");
    assert_eq!(failed.status.code(), Some(1));
    assert!(failed.stderr.contains("No quorum has answered"), "{failed:?}");
}

#[test]
fn controller_shows_what_the_broker_has_stored() {
    let dir = tempfile::tempdir().unwrap();
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let node = NodeConfig::single(dir.path(), &[authorizer, "super.users=User:ANONYMOUS"]);
    node.format();
    let _process = node.start();
    write_first_record(node.addr(), 1);

    let broker = format!("--bootstrap-server {} --topic {TOPIC}", node.addr());
    let controller = format!("--bootstrap-controller {} --topic {TOPIC}", node.controller_addr());
    for (name, change, question, expected) in [
        ("kafka-acls", "--add --allow-principal User:alice", "--list", "User:alice"),
        ("kafka-configs", "--alter --add-config retention.ms=77", "--describe", "retention.ms=77"),
    ] {
        tool(&format!("{name} {broker} {change}"), "").success();
        let text = tool(&format!("{name} {controller} {question}"), "").success();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn request_for_a_feature_succeeds_only_if_it_is_true_already() {
    for has_groups in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let switch = format!("new.group.protocols.enable={has_groups}");
        let protocols = "group.coordinator.rebalance.protocols=classic,consumer,streams,share";
        let node = NodeConfig::single(dir.path(), &[&switch, protocols]);
        node.format();
        let process = node.start();
        assert!(process.log().contains("streams is not served"));

        for at in
            [format!("server {}", node.addr()), format!("controller {}", node.controller_addr())]
        {
            for (words, is_true) in [
                ("upgrade --feature share.version=1 --feature group.version=1", has_groups),
                ("disable --feature share.version", !has_groups),
                ("downgrade --feature streams.version=0 --dry-run", true),
                ("upgrade --feature streams.version=1", false),
                ("upgrade --release-version 4.1", false),
            ] {
                let finished = tool(&format!("kafka-features --bootstrap-{at} {words}"), "");
                assert_eq!(finished.status.success(), is_true, "{words}: {finished:?}");
                assert_ne!(finished.stdout.contains("Could not"), is_true, "{words}: {finished:?}");
            }
        }
    }
}

#[test]
fn releases_have_the_features_that_apaches_tool_prints() {
    let file = repo_root().join("integration-tests/golden/kafka-config/features-4.4.0.txt");
    for exchange in fs::read_to_string(file).unwrap().split("$ ").skip(1) {
        let (question, answer) = exchange.split_once('\n').unwrap();
        for name in ["kafka-storage", "kafka-features"] {
            assert_eq!(tool(&format!("{name} {question}"), "").stdout, answer, "{question}");
        }
    }
}
