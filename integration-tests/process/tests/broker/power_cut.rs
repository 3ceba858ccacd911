//! A broker on a real file system that loses all unsynced writes.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::process::Command;
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, fetch};
use harness::card::Card;
use harness::proc::{Process, pace_load, skipped, wait_until};
use harness::zk::ZkConfig;
use nix::sched::{CloneFlags, unshare};
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions};

const TOPIC: &str = "readings";
const VALUE_BYTES: usize = 500_000;
/// A start reads at most this much of a log directory, because all earlier records are synced.
const MAX_RECOVERED_BYTES: usize = 150_000_000;

fn value_of(number: usize) -> String {
    format!("{number:010}").repeat(VALUE_BYTES / 10)
}

fn append(client: &mut RawKafka, number: usize) -> ErrorCode {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(1, None, Some(value_of(number).as_bytes()), std::iter::empty());
    client.append(TOPIC, batch.build().unwrap()).error_code
}

fn read_bytes(process: &Process) -> usize {
    let counters = fs::read_to_string(format!("/proc/{}/io", process.pid())).unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

#[test]
#[ignore = "writes a gigabyte to a loop device"]
fn start_after_a_power_cut_is_short_and_keeps_all_synced_records() {
    // A namespace of another test would inherit the mount, and keep its dead file system alive.
    if let Err(why) = unshare(CloneFlags::CLONE_NEWNS) {
        return skipped(&format!("cannot create a mount namespace: {why}"));
    }
    assert!(Command::new("mount").args(["--make-rprivate", "/"]).status().unwrap().success());

    let dir = tempfile::tempdir().unwrap();
    let card = match Card::mount(dir.path().join("card")) {
        Ok(card) => card,
        Err(why) => return skipped(&why.to_string()),
    };
    let logs = card.0.join("logs");
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        &format!("log.dirs={}", logs.display()),
        "log.retention.ms=-1",
        "zookeeper.session.timeout.ms=6000",
    ];
    let config =
        BrokerConfig::new(&dir.path().join("broker"), 0, &zookeeper.connect_string(), &lines);
    let connect = || {
        let mut client = RawKafka::connect(config.addr()).unwrap();
        client.await_leaders(TOPIC);
        wait_until("the end of the recovery", || {
            let answer = client.call(11, &fetch(TOPIC, 0)).unwrap();
            answer.responses[0].partitions[0].error_code.is_none()
        });
        client
    };

    let mut broker = config.start();
    let mut kept = 0;
    for is_written_back in [false, true, false] {
        let mut client = connect();
        let sent = kept + 700;
        for number in kept..sent {
            wait_until("an append", || append(&mut client, number).is_none());
            // The limit holds while the disk keeps up. A memory card takes about these 20 MB a second.
            pace_load(Duration::from_millis(25));
        }
        if is_written_back {
            card.write_back().unwrap();
        }

        card.cut_power(&mut broker).unwrap();
        fs::write(logs.join(".boot-id"), "the boot before").unwrap();
        broker = config.start();
        let mut client = connect();
        assert!(read_bytes(&broker) <= MAX_RECOVERED_BYTES, "{} bytes", read_bytes(&broker));

        let records = client.read_to_end(TOPIC, 0);
        kept = records.len();
        let max_lost = if is_written_back { 0 } else { MAX_RECOVERED_BYTES / VALUE_BYTES };
        assert!(sent - kept <= max_lost, "{kept} of {sent} records");
        for (number, (offset, value)) in records.into_iter().enumerate() {
            assert!(offset == number as i64 && value == value_of(number), "record {number}");
        }
    }
}
