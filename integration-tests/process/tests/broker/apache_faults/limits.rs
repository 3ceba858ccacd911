//! The cases in which a replica must not lead or be deleted, because another one has more. They run only on our brokers.

use std::fs;
use std::process::Command;
use std::time::Duration;

use harness::proc::{binary, run, wait_until};
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::records::{BatchOptions, Batches};

use super::client::{SHORT_WAIT, Site, TOPIC};

/// Checks that brokers 1 and 2 wait for a record that broker 3 commits alone.
fn assert_wait_for_last_broker(mut site: Site) {
    site.write("alone");
    site.cluster.kill(3);
    site.start(&[1, 2]);
    assert!(!site.gets_leader_within(Duration::from_secs(12)));

    site.start(&[3]);
    assert_eq!(site.read_keys(), ["alone"]);
}

#[test]
fn lowered_minimum_of_the_topic_ends_eligibility() {
    let mut site = Site::new(None, SHORT_WAIT);
    site.stop(&[1, 2]);
    alter_topic(&site, "--add-config", "min.insync.replicas=1");
    assert_wait_for_last_broker(site);
}

#[test]
fn lower_minimum_in_the_last_brokers_file_ends_eligibility() {
    let mut site = Site::new(None, SHORT_WAIT);
    alter_topic(&site, "--delete-config", "min.insync.replicas");
    site.stop(&[1, 2, 3]);

    let file = site.cluster.folder(3).join("server.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "min.insync.replicas=1\n").unwrap();
    site.start(&[3]);
    assert_wait_for_last_broker(site);
}

fn alter_topic(site: &Site, option: &str, value: &str) {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-configs", "--alter", "--topic", TOPIC, option, value]);
    command.arg("--bootstrap-server").arg(site.cluster.addrs()[&3].to_string());
    run(command, b"").success();
}

#[test]
fn last_broker_sets_its_uncommitted_records_aside() {
    let mut site = Site::new(None, SHORT_WAIT);
    site.write("first");
    site.stop(&[1, 2]);
    wait_until("an answer with acks=1", || {
        site.send(BatchOptions::default(), 1, "only-on-three", Some("value"))
            == Some(ErrorCode::NONE)
    });
    site.stop(&[3]);

    site.start(&[1, 2]);
    assert_eq!(site.read_keys(), ["first"]);
    site.start(&[3]);
    site.cluster.check_files(TOPIC, 0);

    let mut search = Command::new("grep");
    search.args(["-rqa", "only-on-three"]).arg(site.cluster.folder(3).join("logs"));
    run(search, b"").success();
    wait_until("the warning", || site.cluster.log(3).contains("does not have committed records"));
}

/// Flips a bit in the batch with the key `second` on broker 1.
fn damage_second_batch(site: &Site, byte: usize) {
    let path = site.cluster.folder(1).join(format!("logs/{TOPIC}-0/{:020}.log", 0));
    let mut bytes = fs::read(&path).unwrap();
    let is_second = |batch: &[u8]| batch.windows(6).take(100).any(|key| key == b"second");
    let batches = Batches::new(&bytes).map(|batch| batch.unwrap().bytes);
    let start: usize = batches.take_while(|batch| !is_second(batch)).map(<[u8]>::len).sum();
    bytes[start + byte] ^= 1;
    fs::write(path, bytes).unwrap();
}

const IN_LENGTH: usize = 10;
const IN_RECORD: usize = 68;

#[test]
fn followers_keep_the_batch_that_their_killed_leader_has_lost() {
    // A log of more than 64 MB is recovered in the background.
    let megabyte = "x".repeat(1_000_000);
    for (byte, megabytes) in [(IN_RECORD, 1), (IN_LENGTH, 1), (IN_RECORD, 70)] {
        let mut site = Site::new(None, &["log.segment.bytes=100000000"]);
        for _ in 0..megabytes {
            site.write_with(BatchOptions::default(), "first", Some(&megabyte));
        }
        site.write("second");
        (1..=3).for_each(|id| site.cluster.pause(id, true));
        (1..=3).for_each(|id| site.cluster.kill(id));
        damage_second_batch(&site, byte);

        site.start(&[1]);
        site.start(&[2, 3]);
        assert_eq!(site.read_keys(), ["first", "second"], "byte {byte}, {megabytes} MB");
    }
}

#[test]
fn reassignment_waits_for_the_only_intact_copy() {
    let mut site = Site::new(None, &[]);
    site.cluster.reassign(TOPIC, &[1, 2]);
    alter_topic(&site, "--add-config", "min.insync.replicas=1");
    let keys = ["first", "second", "third"];
    keys.iter().for_each(|key| site.write(key));
    site.stop(&[2, 1]);
    damage_second_batch(&site, IN_RECORD);
    site.start(&[1]);

    let partitions =
        vec![ReassignablePartition { replicas: Some(vec![1, 3]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    assert_eq!(site.cluster.ask_controller(0, &request).unwrap().error_code, ErrorCode::NONE);
    wait_until("the controller to wait", || {
        site.cluster.log(3).contains("keeps its former replicas")
    });

    site.start(&[2]);
    site.cluster.reassign(TOPIC, &[1, 3]);
    assert_eq!(site.read_keys(), keys);
}
