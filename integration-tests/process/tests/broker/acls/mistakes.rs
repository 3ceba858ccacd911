//! Warnings about ACLs and super users that match no client.

use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{binary, run, wait_until};
use harness::zk::ZkConfig;

use super::{WITH_ACLS, allow_this_machine, kafka_acls};

#[test]
fn acl_that_matches_no_client_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &[WITH_ACLS]);
    let broker = config.start();
    let deny = |principal: &str, host: &str| {
        let to = format!("--bootstrap-server {}", config.bootstrap());
        let acl = format!("--deny-principal {principal} --deny-host {host} --topic t");
        let done = kafka_acls(&format!("{to} --add {acl}"));
        assert_eq!(done.status.code(), Some(0), "{}", done.stdout);
        done.stderr
    };
    for (principal, host) in
        [("User:*", "10.0.0.1"), ("User:a", "0:0:0:0:0:0:0:1"), ("User:CN=a,O=b", "*")]
    {
        assert_eq!(deny(principal, host), "");
    }
    for (principal, host, expected) in [
        ("User:a", "127.0.0.0/8", "\"127.0.0.0/8\" matches no client"),
        ("User:a", "localhost", "\"localhost\" matches no client"),
        ("User:a", "::1", "write it as 0:0:0:0:0:0:0:1"),
        ("user:a", "*", "each client is User:NAME"),
        ("User:a,User:b", "*", "not several users"),
        ("User:team-*", "*", "not a pattern"),
    ] {
        let warning = deny(principal, host);
        assert!(warning.contains(expected), "{warning}");
        wait_until("the broker's warning", || broker.log().contains(expected));
    }
    assert_eq!(broker.log().matches("An ACL of ").count(), 6, "once each");
}

#[test]
fn super_user_that_matches_no_client_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let check = |users: &str| {
        let lines = [WITH_ACLS, &format!("super.users={users}")];
        BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &lines);
        let mut command = Command::new(binary("broker"));
        command.arg("--check").arg(dir.path().join("server.properties"));
        let done = run(command, b"");
        done.stdout + &done.stderr
    };
    for (users, expected) in [
        ("User:a;User:b,User:c", "put a semicolon between them"),
        ("User:b, User:c", "put a semicolon between them"),
        ("User:CN=a, O=b", "no blank after a comma"),
        ("User:*", "wildcard only in ACLs"),
    ] {
        let output = check(users);
        assert!(output.contains(expected), "{output}");
    }
    let output = check("User:ANONYMOUS; User:CN=a,O=b");
    assert!(!output.contains("\" in super.users"), "{output}");
}
