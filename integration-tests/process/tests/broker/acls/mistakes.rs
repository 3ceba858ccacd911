//! ACLs and super users that match no client.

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
    assert_eq!(broker.log().matches("An ACL of ").count(), 5, "once each");
}

#[test]
fn acl_for_a_network_is_refused_and_a_stored_one_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);

    let stored = r#"{"version":1,"acls":[{"principal":"User:a","permissionType":"Deny","operation":"Read","host":"10.0.0.0/8"}]}"#;
    let mut zkcli = Command::new(binary("zk-cli"));
    zkcli.args(["-server", &connect, "create", "/kafka-acl/Topic/old", stored]);
    run(zkcli, b"").success();

    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &[WITH_ACLS]);
    let broker = config.start();
    assert!(broker.log().contains("\"10.0.0.0/8\" matches no client"), "{}", broker.log());

    let to_broker = format!("--bootstrap-server {}", config.bootstrap());
    for to in [&to_broker, &format!("--authorizer-properties zookeeper.connect={connect}")] {
        for acl in [
            "--allow-principal User:a --deny-principal User:a --deny-host 10.0.0.0/8",
            "--allow-principal User:a --allow-host 2001:db8::/32",
        ] {
            let refused = kafka_acls(&format!("{to} --add {acl} --topic new"));
            assert_eq!(refused.status.code(), Some(1), "{refused:?}");
            assert!(refused.stdout.contains("UnsupportedVersionException"), "{refused:?}");
        }

        kafka_acls(&format!("{to} --add --allow-principal User:b --topic old")).success();
        let listed = kafka_acls(&format!("{to} --list")).success();
        assert!(listed.contains("host=10.0.0.0/8") && !listed.contains("name=new"), "{listed}");
    }

    let diagnose = || {
        let mut doctor = Command::new(binary("kafka-tools"));
        doctor.args(["kafka-doctor", "--config"]).arg(dir.path().join("b/server.properties"));
        run(doctor, b"")
    };
    let found = diagnose();
    assert_eq!(found.status.code(), Some(2), "{found:?}");
    assert!(found.stdout.contains("10.0.0.0/8 in /kafka-acl/Topic/old"), "{found:?}");

    let acl = "--deny-principal User:a --deny-host 10.0.0.0/8 --operation Read --topic old";
    kafka_acls(&format!("{to_broker} --remove --force {acl}")).success();
    assert!(!diagnose().stdout.contains("10.0.0.0/8"));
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
