//! Two programs that pass what is in a topic on to others: Spark Streaming counts its words, and a program in Python
//! stores its lines in HDFS. Run by `scripts/soak.sh`.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::java_or_skip;
use harness::peers::{CONFLUENT_KAFKA, Java, python};
use harness::proc::{Port, Process, binary, repo_root, run, skipped, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use tempfile::TempDir;

const SPARK: &str = "spark-streaming-2.2.1";
const HADOOP: &str = "hdfs-3.4.1";

fn source(name: &str) -> PathBuf {
    let folder = repo_root().join("integration-tests/scenarios/clients");
    folder.join(name)
}

/// ZooKeeper and a broker with a topic. The fields are in the order in which they end.
struct Services {
    _broker: Process,
    config: BrokerConfig,
    zookeeper: ZkServer,
    dir: TempDir,
}

impl Services {
    fn start(topic: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zookeeper")).start_ours();
        let connect = zookeeper.connect_string();
        let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
        let services = Self { _broker: config.start(), config, zookeeper, dir };
        let create = "--create --replication-factor 1 --partitions 1";
        services.tool("kafka-topics", create, topic, "");
        services
    }

    fn tool(&self, tool: &str, options: &str, topic: &str, stdin: &str) {
        let mut command = Command::new(binary("kafka-tools"));
        command.args([tool, "--bootstrap-server", &self.config.bootstrap()]);
        command.args(["--topic", topic]);
        command.args(options.split_whitespace());
        run(command, stdin.as_bytes()).success();
    }

    /// A program in Java that leaves its temporary files here.
    fn program(&self, java: Java, peer: &str, options: &[&str], name: &str) -> Command {
        let folder = format!("-Djava.io.tmpdir={}", self.dir.path().display());
        let mut all = vec![&*folder];
        all.extend(options);
        java.program_with(peer, &all, &source(name))
    }

    /// Starts a program in a folder of its own.
    fn spawn(&self, name: &str, mut command: Command) -> Process {
        let folder = self.dir.path().join(name);
        std::fs::create_dir(&folder).unwrap();
        command.current_dir(&folder);
        Process::spawn(name, command, &folder.join("log"))
    }
}

/// The words that Spark has printed, `(word,count)` in each batch, with their sums.
fn counted(log: &str) -> BTreeMap<String, u32> {
    let mut sums = BTreeMap::new();
    let complete = log.rsplit_once('\n').map_or("", |(complete, _)| complete);
    for line in complete.lines() {
        let pair = line.strip_prefix('(').and_then(|l| l.strip_suffix(')'));
        if let Some((word, count)) = pair.and_then(|pair| pair.split_once(',')) {
            *sums.entry(word.to_owned()).or_default() += count.parse::<u32>().unwrap();
        }
    }
    sums
}

#[test]
#[ignore = "fetches Spark, a hundred megabytes"]
fn spark_streaming_counts_words() {
    const TOPIC: &str = "Hello-Kafka";
    // Written for Java 8, it looks into Java's own classes.
    const OPTIONS: [&str; 7] = [
        "-Xmx1g",
        "--add-opens=java.base/java.lang=ALL-UNNAMED",
        "--add-opens=java.base/java.lang.invoke=ALL-UNNAMED",
        "--add-opens=java.base/java.nio=ALL-UNNAMED",
        "--add-opens=java.base/java.util=ALL-UNNAMED",
        "--add-opens=java.base/java.util.concurrent=ALL-UNNAMED",
        "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    ];
    let java = java_or_skip!();
    let services = Services::start(TOPIC);
    let program = "java/CountWords.java";
    let mut command = services.program(java, SPARK, &OPTIONS, program);
    command.arg(services.zookeeper.connect_string());
    command.args(["test", TOPIC, "1"]);
    let mut spark = services.spawn("spark", command);

    let mut client = ZkClient::connect(services.zookeeper.addr(), 30_000).unwrap();
    wait_until("Spark to own the partition", || {
        spark.assert_running();
        let owner = client.synced("/consumers/test/owners/Hello-Kafka/0");
        owner.unwrap().is_some()
    });
    client.close();
    let type_in = |lines| services.tool("kafka-console-producer", "", TOPIC, lines);
    // It begins at the end of the topic, wherever that is when it first asks.
    wait_until("Spark to read", || {
        spark.assert_running();
        type_in("first\n");
        counted(&spark.log()).contains_key("first")
    });
    type_in("to be or not to be\nthat is the question\n");
    let mut words = BTreeMap::new();
    wait_until("Spark to count ten words", || {
        spark.assert_running();
        words = counted(&spark.log());
        words.remove("first");
        words.values().sum::<u32>() >= 10
    });
    let once = ["is", "not", "or", "question", "that", "the"].map(|word| (word.to_owned(), 1));
    let twice = ["be", "to"].map(|word| (word.to_owned(), 2));
    assert_eq!(words, once.into_iter().chain(twice).collect());
}

#[test]
#[ignore = "fetches HDFS, a hundred megabytes"]
fn lines_are_stored_in_hdfs() {
    const OPTIONS: [&str; 2] = ["-Xmx512m", "--add-opens=java.base/java.lang=ALL-UNNAMED"];
    const CAT: &str = "import hdfs, sys
with hdfs.InsecureClient(sys.argv[1]).read('/root/data/data_stream.txt') as file:
    sys.stdout.buffer.write(file.read())";
    let java = java_or_skip!();
    let packages = [CONFLUENT_KAFKA, "hdfs==2.7.3"];
    let python = match python("confluent-kafka-hdfs", &packages) {
        Ok(python) => python,
        Err(why) => return skipped(&why),
    };
    let services = Services::start("data_stream");
    let [rpc, http] = [(); 2].map(|()| Port::reserve());
    let mut command = services.program(java, HADOOP, &OPTIONS, "java/Hdfs.java");
    command.args([&rpc, &http].map(|port| port.number().to_string()));
    let mut hdfs = services.spawn("hdfs", command);
    wait_until("HDFS to serve", || {
        hdfs.assert_running();
        hdfs.log().contains("HDFS serves\n")
    });

    let script = |name: &str| {
        let mut command = Command::new(&python);
        command.arg(source(name)).arg(services.config.bootstrap());
        command
    };
    run(script("python/produce.py"), b"").success();
    let lines = Vec::from_iter((0..10).map(|number| format!("reading {number}: 21 °C\n")));
    let mut command = script("python/consume_in_hdfs.py");
    command.arg(format!("http://{}", http.addr()));
    let mut consumer = services.spawn("consumer", command);
    wait_until("the consumer to store all lines", || {
        consumer.assert_running();
        consumer.log().matches("appended\n").count() >= lines.len()
    });

    let mut cat = Command::new(&python);
    cat.args(["-c", CAT]).arg(format!("http://{}", http.addr()));
    assert_eq!(run(cat, b"").success(), lines.concat());
}
