//! `zkBackup.sh --restore` on the znodes of a Kafka cluster, with our broker and with Apache's.

use std::net::SocketAddr;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, produce};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::{binary, run, wait_until};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::acl::Acl;

use super::znode_restores::Setup;
use super::znodes::{connect, content, create, delete, set};
use super::{assert_lines, assert_refused};

const LINES: [&str; 3] = [
    "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
    "super.users=User:ANONYMOUS",
    "auto.create.topics.enable=false",
];

fn tool(broker: SocketAddr, line: &str) -> String {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split(' '));
    command.arg("--bootstrap-server").arg(broker.to_string());
    run(command, b"").success()
}

/// Returns whether the broker appends a record of 5,000 bytes to the topic `t`, and whether it throttles the producer.
fn produce_large_record(broker: SocketAddr) -> (bool, bool) {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(&[0; 5000]), std::iter::empty());
    let request = produce("t", -1, batch.build().unwrap());
    let response = RawKafka::connect(broker).unwrap().call(7, &request).unwrap();
    let error = response.responses[0].partition_responses[0].error_code;
    (error.is_none(), response.throttle_time_ms.0 > 0)
}

/// Removes settings after a backup, restores `root`, and waits until the running broker has them again.
fn check_restored_settings(setup: &Setup, broker: SocketAddr, chroot: &str, root: &str) {
    let acls =
        ["--topic t", "--transactional-id pay", "--group app --resource-pattern-type prefixed"];
    // An idle session would expire while the broker starts.
    let client = || connect(setup.config.addr());
    let quota = "kafka-configs --entity-type clients --entity-default --alter";
    let user = "kafka-configs --entity-type users --entity-name ann";
    let has_user = || tool(broker, &format!("{user} --describe")).contains("SCRAM-SHA-256");
    let count_acls = || tool(broker, "kafka-acls --list").matches("User:guest").count();
    for topic in ["t", "deleted"] {
        tool(broker, &format!("kafka-topics --create --topic {topic}"));
    }
    for resource in acls {
        tool(
            broker,
            &format!(
                "kafka-acls --add --deny-principal User:guest --operation Describe {resource}"
            ),
        );
    }
    tool(broker, &format!("{user} --alter --add-config SCRAM-SHA-256=[password=secret]"));
    tool(broker, &format!("{quota} --add-config producer_byte_rate=100"));
    wait_until("the first settings", || {
        count_acls() == 3 && has_user() && produce_large_record(broker) == (true, true)
    });
    setup.back_up();

    for resource in acls {
        tool(broker, &format!("kafka-acls --remove --force {resource}"));
    }
    tool(broker, &format!("{user} --alter --delete-config SCRAM-SHA-256"));
    tool(broker, "kafka-configs --topic t --alter --add-config max.message.bytes=1000");
    tool(broker, &format!("{quota} --delete-config producer_byte_rate"));
    tool(broker, "kafka-topics --alter --topic t --partitions 2");
    tool(broker, "kafka-topics --delete --topic deleted");
    let path = |name: &str| format!("{chroot}/{name}");
    wait_until("the changes", || {
        let exists = |name| client().synced(&path(name)).unwrap().is_some();
        !exists("admin/delete_topics/deleted")
            && exists("brokers/topics/t/partitions/1/state")
            && count_acls() == 0
            && !has_user()
            && produce_large_record(broker) == (false, false)
    });
    let topics = content(&mut client(), &path("brokers/topics"));

    let done = setup.restore(root, &["--execute"]).success();
    assert_lines(&done, &["notify Kafka's brokers of 6 ", "Kafka is running"]);
    wait_until("the restored settings", || {
        count_acls() == 3 && has_user() && produce_large_record(broker) == (true, true)
    });
    assert_eq!(content(&mut client(), &path("brokers/topics")), topics);
    assert_eq!(client().synced(&path("config/topics/deleted")).unwrap(), None);
    for name in ["brokers", "brokers/topics/t", "brokers/topics/deleted/partitions/0"] {
        assert_refused(setup.restore(&path(name), &["--execute"]), "belongs to Kafka's brokers");
    }
}

#[test]
fn restored_settings_are_in_force_on_our_broker() {
    let setup = Setup::new();
    let connect = format!("{}/apps/kafka", setup.config.connect_string());
    let config = BrokerConfig::new(&setup.dir.path().join("broker"), 1, &connect, &LINES);
    let _broker = config.start();
    check_restored_settings(&setup, config.addr(), "/apps/kafka", "/apps");
}

#[test]
#[ignore = "a further mixture of restored_settings_are_in_force_on_our_broker"]
fn restored_settings_are_in_force_on_apaches_broker() {
    let java = java_or_skip!();
    let setup = Setup::new();
    let (dir, connect) = (setup.dir.path().join("broker"), setup.config.connect_string());
    let broker = JavaBroker::start(java, "3.9.2", &dir, 1, &connect, &LINES);
    check_restored_settings(&setup, broker.addr(), "", "/");
}

#[test]
fn restore_never_sets_kafkas_counters_back() {
    let mut setup = Setup::new();
    let state = "/brokers/topics/t/partitions/0/state";
    let owned = |number: i32| {
        [
            ("/controller_epoch", number.to_string()),
            ("/latest_producer_id_block", format!(r#"{{"block_end":"{number}"}}"#)),
            (state, format!(r#"{{"leader_epoch":{number}}}"#)),
            ("/brokers/log_dirs/1", format!(r#"{{"run":{number}}}"#)),
        ]
    };
    let request = "/admin/delete_topics/t";
    let parents = state.match_indices('/').skip(1).map(|(end, _)| &state[..end]);
    for path in parents.chain([
        "/brokers/ids",
        "/brokers/log_dirs",
        "/admin",
        "/admin/delete_topics",
        request,
    ]) {
        create(&mut setup.client, path, b"", Acl::OPEN, 0);
    }
    for (path, data) in owned(9) {
        create(&mut setup.client, path, data.as_bytes(), Acl::OPEN, 0);
    }
    setup.back_up();
    delete(&mut setup.client, request);

    for (is_running, present, expected) in
        [(false, 10, 10), (false, 1, 9), (true, 10, 10), (true, 1, 1)]
    {
        if is_running {
            // Returns an error code the second time.
            setup.client.create("/brokers/ids/1", 1).unwrap();
        }
        for (path, data) in owned(present) {
            set(&mut setup.client, path, &data);
        }
        setup.restore("/", &["--execute"]).success();
        for (path, data) in owned(expected) {
            assert_eq!(setup.client.synced(path).unwrap().unwrap(), data.as_bytes());
        }
        assert_eq!(setup.client.synced(request).unwrap(), None);
    }
}

/// Creates the znodes that are missing on the way to `path`, without data.
fn create_all(setup: &mut Setup, path: &str) {
    let ends = path.match_indices('/').skip(1).map(|(end, _)| end);
    for end in ends.chain([path.len()]) {
        setup.client.create(&path[..end], 0).unwrap();
    }
}

#[test]
fn restore_leaves_out_a_topic_that_was_created_again() {
    for ids in [["", ""], [r#""topic_id":"a","#, r#""topic_id":"b","#]] {
        let mut setup = Setup::new();
        let (topic, state) = ("/brokers/topics/t", "/brokers/topics/t/partitions/0/state");
        let create_topic = |setup: &mut Setup, id: &str, epoch: i32| {
            create_all(setup, state);
            let assignment = format!(r#"{{{id}"partitions":{{"0":[1]}}}}"#);
            set(&mut setup.client, topic, &assignment);
            let leadership = format!(r#"{{"leader_epoch":{epoch}}}"#);
            set(&mut setup.client, state, &leadership);
        };
        create_all(&mut setup, "/brokers/ids");
        create_topic(&mut setup, ids[0], 9);
        setup.back_up();
        for node in setup.client.below(topic).iter().rev() {
            delete(&mut setup.client, &node.path);
        }
        create_topic(&mut setup, ids[1], 0);
        let wanted = content(&mut setup.client, topic);

        let done = setup.restore("/", &["--execute"]).success();
        assert_lines(&done, &["deleted and created again"]);
        let alone = setup.restore(state, &["--execute"]);
        assert_refused(alone, "belongs to Kafka's brokers");
        assert_eq!(content(&mut setup.client, topic), wanted);
    }
}

#[test]
fn setting_above_the_restored_path_is_notified() {
    let mut setup = Setup::new();
    let (user, quota) = ("/config/users/ann", "/config/users/ann/clients/app");
    for path in ["/brokers/ids", "/config/changes", quota] {
        create_all(&mut setup, path);
    }
    setup.back_up();
    for node in setup.client.below(user).iter().rev() {
        delete(&mut setup.client, &node.path);
    }
    setup.restore(quota, &["--execute"]).success();
    let first = "/config/changes/config_change_0000000000";
    let data = setup.client.synced(first).unwrap().unwrap();
    assert!(String::from_utf8_lossy(&data).contains(r#""users/ann""#));
}
