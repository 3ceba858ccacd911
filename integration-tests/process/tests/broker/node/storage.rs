//! `kafka-storage.sh format` gives a cluster its first users and its voters. `apache` compares its checks with Apache's.

use std::fs;
use std::path::Path;

use harness::broker::node::{CLUSTER_ID, NodeConfig};
use harness::proc::{Finished, Port};

use super::{TOPIC, configure_without_voters, read_tree, tool, write_first_record};

pub(super) const ALICE: &str = "SCRAM-SHA-256=[name=alice,password=hush-1]";

/// Returns the lines that give a combined node a second listener, on which clients log in with SCRAM.
pub(super) fn scram_lines(node: &NodeConfig, port: &Port) -> String {
    format!(
        "listeners=PLAINTEXT://{},SECURE://{},CONTROLLER://{}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         sasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.secure.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
        node.addr(),
        port.addr(),
        node.controller_addr()
    )
}

/// Writes a client's file, and returns its path.
pub(super) fn write_login(dir: &Path, user: &str, password: &str) -> String {
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{user}\" password=\"{password}\";\n"
    );
    let file = dir.join("client.properties");
    fs::write(&file, text).unwrap();
    file.display().to_string()
}

fn format(node: &NodeConfig, options: &[&str]) -> Finished {
    node.storage(&[&["format", "-t", CLUSTER_ID], options].concat())
}

#[test]
fn users_of_the_format_log_in_at_once() {
    // PBKDF2 of "pencil" with the salt of RFC 7677.
    const BOB: &str = "SCRAM-SHA-256=[name=\"bob@lab\",salt=\"W22ZaJ0SNY7soEsUEjb6gQ==\",\
        saltedpassword=\"xKSVEDI6tPlSysH6mUQZOeeOp01r6B3fcJbodRPcYV0=\"]";

    let dir = tempfile::tempdir().unwrap();
    let port = Port::reserve();
    let node = NodeConfig::single(dir.path(), &[]);
    node.configure(&node.voter(), &[&scram_lines(&node, &port)]);
    format(&node, &["--add-scram", ALICE, "-S", BOB]).success();
    let _process = node.start();

    let logs_in = |user: &str, password: &str| {
        let file = write_login(dir.path(), user, password);
        let line = format!("kafka-cluster cluster-id -b {} -c {file}", port.addr());
        tool(&line, "").stdout.contains(CLUSTER_ID)
    };
    assert!(logs_in("alice", "hush-1"));
    assert!(logs_in("bob@lab", "pencil"));
    assert!(!logs_in("alice", "pencil"));

    let mut files = read_tree(&node.log_dir()).into_values().flatten();
    assert!(!files.any(|bytes| bytes.windows(6).any(|part| part == b"hush-1")));
}

#[test]
fn refused_format_shows_no_password_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    for words in [
        &["SCRAM-SHA-256=[name=alice,password=a,hush]"][..],
        &["SCRAM-SHA-256=[name=alice,password=a,hush=b]"],
        &["SCRAM-SHA-256=[name=alice,password=a", "hush]"],
        &["name=alice,password=hush"],
    ] {
        let refused = format(&node, &[&["--add-scram"], words].concat());
        assert_eq!(refused.status.code(), Some(1), "{words:?}");
        assert!(!refused.stderr.contains("hush"), "{refused:?}");
        assert!(!node.log_dir().exists());
    }
}

#[test]
fn format_refuses_protection_that_the_controller_does_not_have() {
    let dir = tempfile::tempdir().unwrap();
    let lines = [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "sasl.mechanism.controller.protocol=GSSAPI",
    ];
    let node = NodeConfig::single(dir.path(), &lines);

    assert_eq!(format(&node, &[]).status.code(), Some(1));
    assert!(!node.log_dir().exists());
}

#[test]
fn initial_controllers_form_the_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let members = [(1, "controller"), (2, "controller"), (3, "controller"), (4, "broker")];
    let nodes = NodeConfig::cluster(dir.path(), &members, &[]);
    let (controllers, [broker]) = nodes.split_at(3) else { panic!("four nodes") };

    let with_directory = |node: &NodeConfig| {
        format!("{}:{}", node.voter(), tool("kafka-storage random-uuid", "").success().trim_end())
    };
    let voters = controllers.iter().map(with_directory).collect::<Vec<_>>().join(",");
    nodes.iter().for_each(|node| configure_without_voters(node, &nodes[0], &[]));
    for node in controllers {
        format(node, &["--initial-controllers", &voters]).success();
    }
    format(broker, &["--no-initial-controllers"]).success();

    let _processes = super::quorum::start_all(&nodes);
    write_first_record(broker.addr(), 4);

    // This broker's file has no ids, so it reads them from the quorum.
    let at = format!("--bootstrap-server {}", broker.addr());
    let status = tool(&format!("kafka-metadata-quorum {at} describe --status"), "").success();
    for node in controllers {
        let voter = format!(
            r#"{{"id": {}, "endpoints": ["CONTROLLER://{}"]}}"#,
            node.id,
            node.controller_addr()
        );
        assert!(status.contains(&voter), "{status}");
    }
    assert!(tool(&format!("kafka-topics {at} --list"), "").success().contains(TOPIC));
}
