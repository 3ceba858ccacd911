//! The memory of a broker during and after a burst of producers.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, produce};
use harness::load::kafka_load::KafkaLoad;
use harness::peers::broker_count;
use harness::proc::{Process, binary, skipped, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions, Compression};

use crate::full_disk::{create, record};

const PRODUCER_COUNT: usize = 200;
const BATCH_BYTES: usize = 900_000;

fn status_mib(process: &Process, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid())).unwrap();
    let value = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    value.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
}

#[test]
fn memory_returns_after_a_burst() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["queued.max.request.bytes=400000000"];
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &lines);
    let broker = config.start();
    create(&[config.addr()], "t", &[0]);
    let before = status_mib(&broker, "RssAnon:");
    let load = KafkaLoad::connect(config.addr(), "t", 1).unwrap();
    let frame = load.produce_frame(record(BATCH_BYTES).into()).unwrap();
    let (most, last) = frame.split_at(frame.len() - 1);
    let mut producers =
        Vec::from_iter((0..PRODUCER_COUNT).map(|_| TcpStream::connect(config.addr()).unwrap()));
    for producer in &mut producers {
        producer.write_all(most).unwrap();
    }
    wait_until("the broker to grow", || status_mib(&broker, "RssAnon:") > 100);
    for producer in &mut producers {
        producer.write_all(last).unwrap();
        producer.read_exact(&mut [0; 4]).unwrap();
    }
    // the producers stay connected
    wait_until("the memory to return", || status_mib(&broker, "RssAnon:") <= before + 6);
}

/// The broker finds the limit in a mount namespace of its own, and the test checks its peak.
#[test]
fn producers_wait_within_the_limit_of_a_cgroup() {
    if !rustix::process::geteuid().is_root() {
        return skipped("only root can mount the files of a cgroup");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &[]);
    let script = "mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir memory && \
                  echo 128000000 | tee memory.max > memory/memory.limit_in_bytes && exec \"$0\" \"$1\"";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script]).env_remove("LOG_DIR");
    command.args([binary("broker"), dir.path().join("server.properties")]);
    let broker = Process::spawn("broker", command, &dir.path().join("kafkaServer.out"));
    let addr = config.addr();
    wait_until("the broker to serve", || broker_count(addr) == Some(1));
    create(&[addr], "t", &[0]);
    let before = status_mib(&broker, "VmHWM:");
    let request = produce("t", 1, record(BATCH_BYTES));
    let start = std::sync::Barrier::new(PRODUCER_COUNT);
    std::thread::scope(|scope| {
        for _ in 0..PRODUCER_COUNT {
            let (mut client, request, start) = (RawKafka::connect(addr).unwrap(), &request, &start);
            scope.spawn(move || {
                start.wait();
                (0..2).for_each(|_| client.send(8, request).unwrap());
                for _ in 0..2 {
                    let answer = client.receive::<ProduceRequest>(8).unwrap();
                    assert_eq!(
                        answer.responses[0].partition_responses[0].error_code,
                        ErrorCode::NONE
                    );
                }
            });
        }
    });
    let sizes = [(15_000_000, ErrorCode::NONE), (100_000_000, ErrorCode::MESSAGE_TOO_LARGE)];
    for (bytes, code) in sizes {
        let options = BatchOptions { compression: Compression::Zstd, ..BatchOptions::default() };
        let mut batch = BatchBuilder::new(options);
        batch.append(0, None, Some(&vec![0; bytes]), std::iter::empty());
        let answer = RawKafka::connect(addr).unwrap().append("t", batch.build().unwrap());
        assert_eq!(answer.error_code, code);
    }
    let growth = status_mib(&broker, "VmHWM:") - before;
    assert!(growth < 70, "{growth} MiB");
    let mut large = TcpStream::connect(addr).unwrap();
    large.write_all(&40_000_000_i32.to_be_bytes()).unwrap();
    let refusal = "socket.request.max.bytes=32000000. This process may have 128000000 bytes";
    wait_until("the refusal with its reason", || broker.log().contains(refusal));
}
