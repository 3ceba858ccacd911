//! `kafka-metadata-quorum.sh` prints the real leader and members, and the tools that need KRaft say so.

use harness::broker::BrokerConfig;
use harness::broker::node::{CLUSTER_ID, COMBINED, NodeConfig};
use harness::proc::{Finished, wait_until};
use harness::zk::{ZkConfig, four_letter};

use super::quorum::{format_cluster, start_all};
use super::storage::{ALICE, scram_lines, write_login};
use super::{configure_without_voters, tool};

fn describe(node: &NodeConfig, option: &str) -> Finished {
    tool(&format!("kafka-metadata-quorum --bootstrap-server {} describe {option}", node.addr()), "")
}

#[track_caller]
fn field<'a>(status: &'a str, name: &str) -> &'a str {
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("no {name} in {status}")).trim()
}

/// Returns the id and the status of each row.
fn statuses(table: &str) -> Vec<(i32, &str)> {
    let rows = table.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<_>>());
    rows.map(|cells| (cells[0].parse().unwrap(), cells[6])).collect()
}

fn leads(node: &NodeConfig) -> bool {
    four_letter(node.controller_addr(), "srvr").contains("Mode: leader")
}

#[test]
fn report_follows_an_election_and_leaves_a_dead_voter_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let members = [(0, "controller"), (5, "controller"), (1001, "controller"), (7, "broker")];
    let nodes = format_cluster(dir.path(), &members, &[]);
    let mut processes = start_all(&nodes);
    let (voters, [broker]) = nodes.split_at(3) else { panic!("four nodes") };

    let first = voters.iter().position(leads).unwrap();
    let mut status = String::new();
    wait_until("the followers to catch up", || {
        status = describe(broker, "--status").success();
        field(&status, "MaxFollowerLag") == "0"
    });
    assert_eq!(field(&status, "ClusterId"), CLUSTER_ID);
    assert_eq!(field(&status, "LeaderId"), voters[first].id.to_string());
    assert_eq!(field(&status, "CurrentObservers"), r#"[{"id": 7}]"#);
    let epoch: i64 = field(&status, "LeaderEpoch").parse().unwrap();

    processes[first].kill();
    let mut table = String::new();
    wait_until("a new leader with its follower", || {
        table = describe(broker, "--replication").stdout;
        table.contains("Follower")
    });
    let rows = statuses(&table);
    assert_eq!(rows[0], (voters.iter().find(|node| leads(node)).unwrap().id, "Leader"));
    assert!(rows.contains(&(voters[first].id, "unknown")), "{table}");
    assert_eq!(rows[3..], [(7, "Observer")]);

    let status = describe(broker, "--status").success();
    assert_eq!(field(&status, "MaxFollowerLag"), "unknown");
    assert!(field(&status, "LeaderEpoch").parse::<i64>().unwrap() > epoch);

    processes[(first + 1) % 3].kill();
    wait_until("the quorum to end", || describe(broker, "--status").stderr.contains("no leader"));
}

#[test]
fn report_needs_the_right_to_describe_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let port = harness::proc::Port::reserve();
    let node = NodeConfig::cluster(dir.path(), &[(3, COMBINED)], &[]).remove(0);
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let lines = [&scram_lines(&node, &port), authorizer, "super.users=User:ANONYMOUS"];
    node.configure(&node.voter(), &lines);
    node.storage(&["format", "-t", CLUSTER_ID, "-S", ALICE]).success();
    let _process = node.start();

    let login = write_login(dir.path(), "alice", "hush-1");
    let line = format!(
        "kafka-metadata-quorum --bootstrap-server {} --command-config {login} describe --status",
        port.addr()
    );
    assert!(tool(&line, "").stderr.contains("ClusterAuthorizationException"));

    let grant = "--add --allow-principal User:alice --operation Describe --cluster";
    tool(&format!("kafka-acls --bootstrap-server {} {grant}", node.addr()), "").success();
    wait_until("the ACL to apply", || {
        tool(&line, "").stdout.contains("LeaderId:               3\n")
    });
}

#[test]
fn broker_without_a_list_finds_the_single_voter() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = NodeConfig::cluster(dir.path(), &[(5, "controller"), (2, "broker")], &[]);
    configure_without_voters(&nodes[1], &nodes[0], &[]);
    nodes.iter().for_each(NodeConfig::format);
    let _processes = start_all(&nodes);

    let status = describe(&nodes[1], "--status").success();
    assert_eq!(field(&status, "LeaderId"), "5");
    assert!(field(&status, "CurrentVoters").contains(&nodes[0].controller_addr().to_string()));
}

#[test]
fn broker_with_zookeeper_has_no_quorum_to_report() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(dir.path(), 1, &zookeeper.connect_string(), &[]);
    let _process = broker.start();

    let refused = tool(
        &format!("kafka-metadata-quorum --bootstrap-server {} describe --status", broker.addr()),
        "",
    );
    assert_eq!(refused.status.code(), Some(1));
    assert!(refused.stderr.contains("zkServer.sh status"), "{refused:?}");
}

#[test]
fn commands_that_need_kraft_are_refused_in_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let _process = node.start();

    let broker = format!("--bootstrap-server {}", node.addr());
    let controller = format!("--bootstrap-controller {}", node.controller_addr());
    let log = node.log_dir().join("__cluster_metadata-0/00000000000000000000.log");
    for line in [
        format!("kafka-metadata-quorum {broker} add-controller"),
        format!("kafka-metadata-quorum {broker} remove-controller --controller-id 1"),
        format!("kafka-cluster unregister --id 1 {controller}"),
        format!("kafka-configs {controller} --alter --broker 1 --add-config num.io.threads=1"),
        format!("kafka-acls {controller} --add --allow-principal User:a --cluster"),
        format!("kafka-reassign-partitions {controller} --cancel --reassignment-json-file a"),
        format!("kafka-metadata-shell --snapshot {}", log.display()),
        format!("kafka-dump-log --cluster-metadata-decoder --files {}", log.display()),
    ] {
        let refused = tool(&line, "");
        assert_eq!(refused.status.code(), Some(1), "{line}");
        assert!(
            refused.stdout.is_empty() && refused.stderr.contains("KRaft"),
            "{line}: {refused:?}"
        );
        assert_eq!(refused.stderr.lines().count(), 1, "{line}: {refused:?}");
    }
}
