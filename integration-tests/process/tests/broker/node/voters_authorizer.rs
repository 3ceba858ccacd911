//! An authorizer in the controllers' files protects the metadata on a broker that has none.

use harness::broker::node::{NodeConfig, await_started};
use harness::broker::{RawKafka, create_on, metadata};
use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreateTopicsRequest;

use super::quorum::{CONTROLLERS, await_line, format_cluster, start_all};
use super::security::{AUTHORIZER, PLAIN, SUPER_ADMIN, protocol};
use super::{TOPIC, tool, write_first_record};

#[test]
fn broker_refuses_changes_while_all_voters_name_an_authorizer() {
    let dir = tempfile::tempdir().unwrap();
    let protocol = protocol("SASL_PLAINTEXT");
    let members = [&CONTROLLERS[..], &[(4, "broker")]].concat();
    let nodes = format_cluster(dir.path(), &members, &[&protocol, PLAIN]);
    let mut voters = start_all(&nodes);
    let mut broker = voters.pop().unwrap();
    let addr = nodes[3].addr();
    write_first_record(addr, 4);

    let mut restart = |at: usize, lines: &[&str]| {
        voters[at].stop();
        nodes[at].configure(&NodeConfig::voters(&nodes), &[&protocol, PLAIN, &lines.join("\n")]);
        voters[at] = nodes[at].spawn();
        await_started(&mut voters[at]);
    };
    let try_creation = || {
        let request = CreateTopicsRequest { validate_only: true, ..create_on("new", [vec![4]]) };
        RawKafka::connect(addr).unwrap().call(4, &request).unwrap().topics[0].error_code
    };
    let await_code = |code: ErrorCode| wait_until(&code.to_string(), || try_creation() == code);
    let run = |line: &str, input| tool(&format!("kafka-{line} --bootstrap-server {addr}"), input);

    let with_client = [AUTHORIZER, "super.users=User:admin;User:ANONYMOUS"];
    restart(0, &[AUTHORIZER, SUPER_ADMIN]);
    restart(1, &with_client);
    await_code(ErrorCode::NONE);
    restart(2, &with_client);
    await_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED);

    broker.stop();
    broker = nodes[3].start();
    assert_eq!(try_creation(), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    await_line(&broker, &["lacks the line authorizer.class.name="]);
    let report = run(&format!("doctor --config {}", nodes[3].file().display()), "");
    assert!(report.stdout.contains("add authorizer.class.name="), "{report:?}");

    for line in [
        "topics --delete --topic lessons",
        "topics --alter --topic lessons --partitions 2",
        "configs --alter --topic lessons --add-config retention.ms=1",
        "configs --alter --broker-defaults --add-config log.retention.ms=1",
        "configs --alter --user a --add-config producer_byte_rate=1",
        "configs --alter --user a --add-config SCRAM-SHA-256=[password=b]",
        "leader-election --election-type unclean --all-topic-partitions",
        "cluster unregister --id 7",
    ] {
        let refused = run(line, "");
        let output = format!("{}{}", refused.stdout, refused.stderr).to_lowercase();
        assert!(!refused.status.success() && output.contains("authoriz"), "{line}: {output}");
    }
    let answer = RawKafka::connect(addr).unwrap().call(7, &metadata("unknown", true)).unwrap();
    assert_eq!(answer.topics[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);

    // The group needs a new internal topic.
    run(&format!("console-producer --topic {TOPIC}"), "second\n").success();
    let read =
        run(&format!("console-consumer --topic {TOPIC} --from-beginning --max-messages 2"), "");
    assert!(read.success().ends_with("second\n"));

    restart(0, &with_client);
    await_code(ErrorCode::NONE);
    restart(0, &[]);
    await_line(&broker, &["A controller names no authorizer"]);
}
