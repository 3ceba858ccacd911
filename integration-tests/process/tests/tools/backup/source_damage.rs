//! `kafka-backup.sh` on brokers whose logs are damaged, or lose records while it runs.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on, produce};
use harness::java_or_skip;
use harness::netns;
use harness::peers::JavaBroker;
use harness::proc::{
    Finished, Port, Process, binary, exchange, run, skipped, wait_until, with_small_disk,
};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::records::{BatchBuilder, BatchOptions, Batches};
use tempfile::TempDir;

use super::{assert_lines, assert_refused};

const LINES: [&str; 2] = ["auto.create.topics.enable=false", "log.retention.ms=-1"];
const BATCHES: i64 = 40;
const RECORDS_PER_BATCH: i64 = 10;

struct Site {
    dir: TempDir,
    zookeeper: ZkServer,
    brokers: Vec<(BrokerConfig, Process)>,
}

impl Site {
    /// Starts one broker for each list of further lines.
    fn start(brokers: &[&[&str]]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let start = |(id, lines): (i32, &&[&str])| {
            let folder = dir.path().join(id.to_string());
            let lines = [&LINES[..], lines].concat();
            let config = BrokerConfig::new(&folder, id, &zookeeper.connect_string(), &lines);
            let process = config.start();
            (config, process)
        };
        let brokers = (1..).zip(brokers).map(start).collect();
        Self { dir, zookeeper, brokers }
    }

    fn first(&self) -> RawKafka {
        RawKafka::connect(self.brokers[0].0.addr()).unwrap()
    }

    fn command(&self, line: &str) -> Command {
        tool_command(self.dir.path(), &self.brokers[0].0.bootstrap(), line)
    }

    fn tool(&self, line: &str) -> Finished {
        run(self.command(line), b"")
    }

    fn saved(&self, topic: &str) -> Vec<i64> {
        saved_batches(self.dir.path(), topic)
    }
}

fn tool_command(dir: &Path, server: &str, line: &str) -> Command {
    let mut command = Command::new(binary("kafka-tools"));
    command.current_dir(dir).args(format!("kafka-{line} --bootstrap-server {server}").split(' '));
    command
}

fn create(broker: &mut RawKafka, topic: &str, replicas: &[i32], segment_bytes: u32) {
    let mut request = create_on(topic, [replicas.to_vec()]);
    request.topics[0].configs.push(CreatableTopicConfig {
        name: "segment.bytes".into(),
        value: Some(segment_bytes.to_string().into()),
        ..Default::default()
    });
    wait_until("the topic", || {
        let code = broker.call(4, &request).unwrap().topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&code)
    });
}

/// Appends [`BATCHES`] batches of records without keys.
fn fill(broker: &mut RawKafka, topic: &str, value_bytes: usize) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..RECORDS_PER_BATCH {
        builder.append(1_000, None, Some(&vec![b'x'; value_bytes]), [].into_iter());
    }
    let batch = builder.build().unwrap();
    for _ in 0..BATCHES {
        wait_until("the append", || broker.append(topic, batch.clone()).error_code.is_none());
    }
}

fn segments(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut logs: Vec<PathBuf> =
        paths.filter(|path| path.extension() == Some("log".as_ref())).collect();
    logs.sort();
    logs
}

/// Returns the numbers of the batches in the backup of partition 0.
fn saved_batches(dir: &Path, topic: &str) -> Vec<i64> {
    let mut numbers = Vec::new();
    for path in segments(&dir.join(format!("backup/logs/{topic}-0"))) {
        let bytes = fs::read(path).unwrap();
        numbers
            .extend(Batches::new(&bytes).map(|one| one.unwrap().header.offset / RECORDS_PER_BATCH));
    }
    numbers
}

fn all_but(missed: &[i64]) -> Vec<i64> {
    (0..BATCHES).filter(|number| !missed.contains(number)).collect()
}

/// Flips a bit in a batch of the first segment. All batches have one size.
fn flip(log_dir: &Path, topic: &str, batch: u64, byte: u64) {
    let path = &segments(&log_dir.join(format!("{topic}-0")))[0];
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut length = [0; 4];
    file.read_exact_at(&mut length, 8).unwrap();

    let at = batch * (u64::from(u32::from_be_bytes(length)) + 12) + byte;
    let mut value = [0];
    file.read_exact_at(&mut value, at).unwrap();
    file.write_all_at(&[value[0] ^ 0x40], at).unwrap();
}

/// Damages one field in each of several topics, backs them up, repairs them, and backs them up again.
fn check_damaged_fields(dir: &Path, broker: std::net::SocketAddr, log_dir: &Path) {
    let tool = |line: &str| run(tool_command(dir, &broker.to_string(), line), b"");
    let mut raw = RawKafka::connect(broker).unwrap();
    let fields = [("risen", 6), ("fallen", 7), ("length", 11), ("magic", 16), ("value", 100)];
    for (topic, byte) in fields {
        create(&mut raw, topic, &[1], 1 << 20);
        // A batch is larger than the distance between two entries of the index.
        fill(&mut raw, topic, 500);
        flip(log_dir, topic, 7, byte);
    }

    let failed = tool("backup --to backup --timeout 10000");
    assert!(!failed.status.success());
    for (topic, _) in fields {
        let saved = saved_batches(dir, topic);
        // A broker that cannot find its way past the batch also withholds the next one.
        assert!(
            saved == all_but(&[7]) || saved == all_but(&[7, 8]),
            "{topic}: {saved:?}\n{failed:?}"
        );
        assert_lines(
            &failed.stderr,
            &[&format!("{topic}-0: no replica has an intact copy of the offsets 70 to ")],
        );
    }
    assert_refused(tool("backup --from backup --verify"), "no replica had an intact copy");
    assert_refused(tool("backup --to backup --timeout 10000"), "offsets 70 to ");
}

#[test]
fn backup_saves_all_intact_batches_and_fails_until_the_loss_is_accepted() {
    let site = Site::start(&[&[]]);
    let config = &site.brokers[0].0;
    check_damaged_fields(site.dir.path(), config.addr(), &config.log_dir());

    assert_lines(
        &site.tool("backup --to backup --timeout 10000 --accept-missed").success(),
        &["given up"],
    );
    site.tool("backup --from backup --verify").success();
    let restored = site.tool("backup --from backup --restore value --as copy --execute");
    assert_lines(&restored.success(), &["Restored 390 record(s)"]);
}

#[test]
fn backup_of_apaches_broker_fetches_missed_records_once_they_are_readable() {
    let java = java_or_skip!();
    let site = Site::start(&[]);
    let dir = site.dir.path();
    let broker = JavaBroker::start(java, "3.9.2", dir, 1, &site.zookeeper.connect_string(), &LINES);
    let log_dir = dir.join("kafka-logs");
    check_damaged_fields(dir, broker.addr(), &log_dir);

    flip(&log_dir, "value", 7, 100);
    let command = tool_command(dir, &broker.addr().to_string(), "backup --to backup --topic value");
    assert_lines(&run(command, b"").success(), &["earlier runs could not read"]);
    assert_eq!(site.saved("value"), all_but(&[]));
}

#[test]
fn replicas_with_damage_in_different_places_give_a_whole_backup() {
    let site = Site::start(&[&[], &[]]);
    create(&mut site.first(), "t", &[1, 2], 1 << 20);
    fill(&mut site.first(), "t", 500);
    flip(&site.brokers[0].0.log_dir(), "t", 7, 6);
    flip(&site.brokers[1].0.log_dir(), "t", 20, 100);

    site.tool("backup --to backup").success();
    assert_eq!(site.saved("t"), all_but(&[]));
}

#[test]
fn backup_gets_the_records_of_a_larger_disk_and_the_plan_warns_of_the_limit() {
    let site = Site::start(&[&["log.dir.limit=1MB"], &[]]);
    create(&mut site.first(), "t", &[1, 2], 200_000);
    fill(&mut site.first(), "t", 10_000);
    wait_until("the limit to delete", || {
        !site.tool("get-offsets --topic t --time -2").success().contains("t:0:0\n")
    });

    for _ in 0..2 {
        site.tool("backup --to backup").success();
    }
    assert_eq!(site.saved("t"), all_but(&[]));
    let plan = site.tool("backup --from backup --restore t --as r").success();
    assert_lines(&plan, &["produce 400 record(s)", "log.dir.limit of broker 1 may delete them"]);

    let exempt =
        "--alter --entity-type brokers --entity-default --add-config log.dir.limit.exempt.topics";
    site.tool(&format!("configs {exempt}=other")).success();
    wait_until("advice that keeps the other exemption", || {
        site.tool("backup --from backup --restore t --as r").success().contains("=[other,r]")
    });

    site.tool(&format!("configs {exempt}=[other,r]")).success();
    wait_until("a plan without the warning", || {
        !site.tool("backup --from backup --restore t --as r").success().contains("log.dir.limit")
    });
}

#[test]
fn run_that_has_missed_deleted_records_fails_once() {
    let site = Site::start(&[&[]]);
    create(&mut site.first(), "t", &[1], 1 << 20);
    site.tool("backup --to backup").success();
    fill(&mut site.first(), "t", 10);
    let json = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":20}]}"#;
    fs::write(site.dir.path().join("delete.json"), json).unwrap();
    site.tool("delete-records --offset-json-file delete.json").success();

    assert_refused(site.tool("backup --to backup"), "the offsets 0 to 19 were deleted before");
    assert_eq!(site.saved("t"), all_but(&[0, 1]));
    site.tool("backup --to backup").success();
}

#[test]
fn folder_that_competes_with_the_logs_is_refused() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let site = Site::start(&[]);
    let card = site.dir.path().join("card");
    fs::create_dir(&card).unwrap();
    let log_dirs = format!("log.dirs={}", card.join("logs").display());
    let folder = site.dir.path().join("broker");
    let config = BrokerConfig::new(&folder, 1, &site.zookeeper.connect_string(), &[&log_dirs]);
    let mut command = Command::new(binary("broker"));
    command.arg(folder.join("server.properties"));
    let broker =
        Process::spawn("broker", with_small_disk(&card, 40 << 10, &command), &folder.join("out"));
    wait_until("the broker", || RawKafka::connect(config.addr()).is_ok());
    let mut raw = RawKafka::connect(config.addr()).unwrap();
    create(&mut raw, "t", &[1], 1 << 20);
    fill(&mut raw, "t", 45_000);

    let to = broker.path(&card.join("backup"));
    let line = format!("backup --to {}", to.display());
    let refused = run(tool_command(site.dir.path(), &config.bootstrap(), &line), b"");
    assert_refused(refused, "Name a folder on another disk");
    assert!(!to.join("logs/t-0").exists());
}

#[test]
fn many_small_partitions_take_few_requests() {
    const PARTITIONS: i32 = 200;
    let port = Port::reserve();
    let site = Site::start(&[&[&format!("metrics.http.port={}", port.number())]]);
    site.tool(&format!("topics --create --topic t --partitions {PARTITIONS}")).success();

    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_000, None, Some(b"value"), [].into_iter());
    let mut request = produce("t", -1, builder.build().unwrap());
    let mut broker = site.first();
    for index in 0..PARTITIONS {
        request.topic_data[0].partition_data[0].index = index;
        wait_until("the append", || {
            let answer = broker.call(8, &request).unwrap();
            answer.responses[0].partition_responses[0].error_code.is_none()
        });
    }

    let count_requests = || -> f64 {
        let answer = exchange(port.addr(), b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n");
        let text = String::from_utf8_lossy(&answer);
        let lines = text.lines().filter(|line| line.contains("requestmetrics_requests_total{"));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    };
    // The second run compares the last batch of each partition.
    for _ in 0..2 {
        let before = count_requests();
        site.tool("backup --to backup").success();
        let requests = count_requests() - before;
        assert!((3.0..40.0).contains(&requests), "{requests}");
    }
    let restored = site.tool("backup --from backup --restore t --as r").success();
    assert_eq!(restored.matches("produce 1 record(s)").count(), PARTITIONS as usize);
}
