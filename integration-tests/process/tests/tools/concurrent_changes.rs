//! A tool succeeds although another command changes the cluster between two of its requests.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::assert_matches;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use broker_common::zk::{ZkAccess, ZkError};
use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::{ApiKey, ErrorCode};
use proto_client::zk_client::{ClientConfig, ZkClient};
use tempfile::TempDir;

const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// The next request with this key waits until the test drops the sender that it gets.
type Gate = Arc<Mutex<Option<(ApiKey, mpsc::Sender<mpsc::Sender<()>>)>>>;

fn forward_requests(mut client: &TcpStream, mut broker: &TcpStream, gate: &Gate) -> io::Result<()> {
    loop {
        let mut size = [0; 4];
        client.read_exact(&mut size)?;
        let mut request = vec![0; u32::from_be_bytes(size) as usize];
        client.read_exact(&mut request)?;
        let key = i16::from_be_bytes([request[0], request[1]]);
        let closed = gate.lock().unwrap().take_if(|(awaited, _)| *awaited as i16 == key);
        if let Some((_, arrivals)) = closed {
            let (hold, release) = mpsc::channel();
            arrivals.send(hold).unwrap();
            let _ = release.recv();
        }
        broker.write_all(&[&size[..], &request].concat())?;
    }
}

fn relay(listener: &TcpListener, broker: SocketAddr, gate: &Gate) {
    for client in listener.incoming().flatten() {
        let Ok(broker) = TcpStream::connect(broker) else { continue };
        let (mut from, mut to) = (broker.try_clone().unwrap(), client.try_clone().unwrap());
        let gate = gate.clone();
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            to.shutdown(Shutdown::Both)
        });
        thread::spawn(move || {
            let _ = forward_requests(&client, &broker, &gate);
            broker.shutdown(Shutdown::Both)
        });
    }
}

struct GatedCluster {
    brokers: Vec<(Process, BrokerConfig)>,
    bootstrap: String,
    gate: Gate,
    _zookeeper: ZkServer,
    dir: TempDir,
}

impl GatedCluster {
    fn start(count: i32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let (gate, mut bootstrap, mut brokers) = (Gate::default(), String::new(), Vec::new());
        for id in 1..=count {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            bootstrap = listener.local_addr().unwrap().to_string();
            let lines = [
                &format!("advertised.listeners=PLAINTEXT://{bootstrap}"),
                "offsets.topic.num.partitions=1",
                "offsets.topic.replication.factor=1",
            ];
            let folder = dir.path().join(id.to_string());
            let config = BrokerConfig::new(&folder, id, &zookeeper.connect_string(), &lines);
            let (address, gate) = (config.addr(), gate.clone());
            thread::spawn(move || relay(&listener, address, &gate));
            brokers.push((config.start(), config));
        }
        Self { brokers, bootstrap, gate, _zookeeper: zookeeper, dir }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        let line = format!("kafka-{line} --bootstrap-server {}", self.bootstrap);
        command.current_dir(self.dir.path()).args(line.split(' '));
        command
    }

    fn tool(&self, line: &str) -> String {
        run(self.command(line), b"").success()
    }

    fn fill(&self, topic: &str) {
        for (_, config) in &self.brokers {
            RawKafka::connect(config.addr()).unwrap().await_leaders(topic);
        }
        run(self.command(&format!("console-producer --topic {topic}")), b"a\nb\n").success();
    }

    /// Runs a tool, and makes a change before its first request with `key` arrives.
    fn interrupt(&self, line: &str, key: ApiKey, change: impl FnOnce()) -> Finished {
        let (arrivals, arrival) = mpsc::channel();
        *self.gate.lock().unwrap() = Some((key, arrivals));
        let command = self.command(line);
        let tool = thread::spawn(move || run(command, b""));
        let hold = arrival.recv_timeout(REQUEST_TIMEOUT).unwrap();
        change();
        drop(hold);
        tool.join().unwrap()
    }
}

#[test]
fn tools_follow_a_leader_and_a_coordinator_that_move() {
    let cluster = GatedCluster::start(2);
    cluster.fill("orders");
    let offsets = r#"{"partitions":[{"topic":"orders","partition":0,"offset":1}]}"#;
    std::fs::write(cluster.dir.path().join("offsets"), offsets).unwrap();
    let group = |action: &str| format!("consumer-groups --timeout 60000 --group g {action}");
    let reset = group("--reset-offsets --topic orders --to-latest --execute");
    cluster.tool(&reset);
    let mut ids = [1, 2].into_iter().cycle();
    let mut move_all = || {
        cluster.tool(&format!("reassign-partitions --drain {} --execute", ids.next().unwrap()));
    };
    move_all();
    for (line, key, expected) in [
        ("delete-records --offset-json-file offsets", ApiKey::DeleteRecords, "low_watermark: 1"),
        ("get-offsets --topic orders", ApiKey::ListOffsets, "orders:0:2"),
        (&group("--describe"), ApiKey::DescribeGroups, "orders"),
        (&group("--describe"), ApiKey::OffsetFetch, "orders"),
        (&group("--delete-offsets --topic orders"), ApiKey::OffsetDelete, "Successful"),
        (&reset, ApiKey::OffsetCommit, "orders"),
        (&group("--delete"), ApiKey::DeleteGroups, "was successful"),
    ] {
        let finished = cluster.interrupt(line, key, &mut move_all);
        assert!(finished.stdout.contains(expected), "{line}: {finished:?}");
    }
}

#[test]
fn backup_is_complete_although_a_topic_is_deleted_meanwhile() {
    let cluster = GatedCluster::start(1);
    cluster.fill("orders");
    for (key, is_created_again) in [
        (ApiKey::DescribeConfigs, false),
        (ApiKey::ListOffsets, false),
        (ApiKey::Fetch, false),
        (ApiKey::Fetch, true),
    ] {
        cluster.fill("brief");
        let change = || {
            cluster.tool("topics --delete --topic brief");
            wait_until("the deletion", || !cluster.tool("topics --list").contains("brief"));
            if is_created_again {
                cluster.fill("brief");
            }
        };
        cluster.interrupt("backup --to backup --timeout 3600000", key, change).success();
        cluster.tool("backup --from backup --verify");
        let listed = cluster.tool("backup --from backup --list");
        assert!(listed.contains("orders"), "{listed}");
        assert_eq!(listed.contains("brief"), is_created_again, "{listed}");
    }
}

#[test]
fn concurrent_changes_of_settings_are_all_kept() {
    const TOPIC: i8 = 2;
    let cluster = GatedCluster::start(2);
    cluster.fill("orders");
    let keys = ["flush.ms", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms"];
    let brokers = cluster.brokers.iter().cycle().take(keys.len());
    let mut clients: Vec<RawKafka> =
        brokers.map(|(_, config)| RawKafka::connect(config.addr()).unwrap()).collect();
    for value in ["7000000", "8000000", "9000000"] {
        for (client, key) in clients.iter_mut().zip(keys) {
            let config = AlterableConfig {
                name: key.into(),
                value: Some(value.into()),
                ..Default::default()
            };
            let resources = vec![AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: "orders".into(),
                configs: vec![config],
                ..Default::default()
            }];
            client
                .send(0, &IncrementalAlterConfigsRequest { resources, ..Default::default() })
                .unwrap();
        }
        for client in &mut clients {
            let answer = client.receive::<IncrementalAlterConfigsRequest>(0).unwrap();
            assert_eq!(answer.responses[0].error_code, ErrorCode::NONE);
        }
        wait_until("all settings", || {
            let described = cluster.tool("configs --describe --topic orders");
            keys.iter().all(|key| described.contains(&format!(" {key}={value}")))
        });
    }
}

/// Both writers use one session, so the number of round trips decides between which two requests the removal arrives.
#[test]
fn change_of_a_quota_brings_no_revoked_credential_back() {
    const PATH: &str = "/config/users/ann";
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(dir.path()).start_ours();
    let before = BTreeMap::from([("SCRAM-SHA-256".to_owned(), "revoked".to_owned())]);
    let mut after = before.clone();
    after.insert("producer_byte_rate".to_owned(), "1000".to_owned());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let config = ClientConfig::new(&zookeeper.connect_string(), REQUEST_TIMEOUT);
        let client = ZkClient::connect(config).unwrap().0;
        client.wait_connected(REQUEST_TIMEOUT).await.unwrap();
        let access = ZkAccess::default();
        access.set(Some(client.clone()));
        for round_trips in 0..5 {
            access.set_config("users/ann", None, &before).await.unwrap();
            let revoke = async {
                for _ in 0..round_trips {
                    client.exists("/", false).await.unwrap();
                }
                client.delete(PATH, -1).await.unwrap();
            };
            let change = access.set_config("users/ann", Some(&before), &after);
            let (changed, ()) = tokio::join!(biased; change, revoke);
            assert_matches!(changed, Ok(()) | Err(ZkError::ChangedSettings));
            assert!(client.exists(PATH, false).await.unwrap().is_none(), "{round_trips}");
        }
    });
}
