//! Two brokers and their pages: records, settings, curves, and reasons from the other broker.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, Client, RawKafka, create_on, produce};
use harness::proc::{Port, Process, assert_three_of_five, binary, wait_until};
use harness::zk::{ZkConfig, http_get};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::records::{BatchBuilder, BatchOptions, Compression, Header};
use serde_json::{Value, json};

use super::browser::Browser;
use super::{
    MARKUP, RECORD_MS, admin_lines, column, commit, html, status, status_code, wait_finding,
};

const AUTHORIZER: [&str; 2] =
    ["authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:ANONYMOUS"];

pub(super) struct Broker {
    pub(super) config: BrokerConfig,
    web: Port,
    pub(super) process: Process,
}

impl Broker {
    pub(super) fn start(dir: &Path, id: i32, connect: &str, own: &[&str]) -> Self {
        let web = Port::reserve();
        let port = format!("metrics.http.port={}", web.number());
        let lines = [&*port, "metrics.http.host=127.0.0.1", "log.retention.ms=-1"];
        let lines = [&lines, own].concat();
        let config = BrokerConfig::new(&dir.join(format!("broker{id}")), id, connect, &lines);
        let process = config.start();
        wait_until("the page", || process.log().contains("Serving metrics"));
        Self { config, web, process }
    }

    pub(super) fn page(&self) -> SocketAddr {
        self.web.addr()
    }

    pub(super) fn tool(&self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(line.split(' ')).arg("--bootstrap-server").arg(self.config.addr().to_string());
        command
    }

    pub(super) fn create(&self, topic: &str, replicas: &[&[i32]]) {
        let mut request = create_on(topic, replicas.iter().map(|ids| ids.to_vec()));
        request.topics[0].configs.push(CreatableTopicConfig {
            name: "max.message.bytes".into(),
            value: Some("3000000".into()),
            ..Default::default()
        });
        let mut kafka = RawKafka::connect(self.config.addr()).unwrap();
        wait_until("the topic", || {
            let created = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS];
            created.contains(&kafka.call(4, &request).unwrap().topics[0].error_code)
        });
    }

    /// Appends one batch of values with their times, each with a key and a header.
    pub(super) fn append(
        &self,
        (topic, partition): (&str, i32),
        compression: Compression,
        values: &[(i64, &[u8])],
    ) {
        let mut batch = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
        for (ms, value) in values {
            let header = Header { key: b"trace", value: Some(&[0, 1]) };
            batch.append(RECORD_MS + ms, Some(b"k"), Some(value), [header].into_iter());
        }
        let mut request = produce(topic, -1, batch.build().unwrap());
        request.topic_data[0].partition_data[0].index = partition;
        let mut kafka = RawKafka::connect(self.config.addr()).unwrap();
        wait_until("the append", || {
            let answer = kafka.call(8, &request).unwrap();
            answer.responses[0].partition_responses[0].error_code == ErrorCode::NONE
        });
    }

    /// Returns the first page of records on which no leader was too slow.
    pub(super) fn records(&self, query: &str) -> Value {
        let mut page = Value::Null;
        wait_until(query, || {
            page = status(self.page(), &format!("records={query}"));
            page["records"].is_array() && !page["notes"].to_string().contains("are missing")
        });
        page
    }

    pub(super) fn values(&self, query: &str) -> Vec<String> {
        let page = self.records(query);
        let records = page["records"].as_array().unwrap().iter();
        records.map(|one| one["value"]["text"].as_str().unwrap().to_owned()).collect()
    }
}

fn numbered(numbers: impl Iterator<Item = i64>) -> Vec<String> {
    numbers.map(|number| format!("n{number}.")).collect()
}

/// Writes the even numbers up to 200 to partition 0 of `orders`, and the odd ones to partition 1.
fn fill_orders(leaders: [&Broker; 2]) {
    leaders[0].create("orders", &[&[1], &[2]]);
    let codecs = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];
    for (partition, leader) in (0..).zip(leaders) {
        let numbers: Vec<i64> = (partition.into()..200).step_by(2).collect();
        for (numbers, codec) in numbers.chunks(20).zip(codecs) {
            let texts = numbered(numbers.iter().copied());
            let values = numbers.iter().zip(&texts).map(|(ms, text)| (*ms, text.as_bytes()));
            leader.append(("orders", partition), codec, &values.collect::<Vec<_>>());
        }
    }
}

#[test]
fn records_are_found_on_any_leader_and_stay_text() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let one = Broker::start(dir.path(), 1, &connect, &["metrics.http.status=all"]);
    let open = ["metrics.http.status=all", "metrics.http.records=all"];
    let mut two = Broker::start(dir.path(), 2, &connect, &open);
    fill_orders([&one, &two]);

    assert_eq!(one.values("orders"), numbered((150..200).rev()));
    let older = "orders&partition=1&before=50";
    assert_eq!(one.values(older), numbered((1..100).rev().step_by(2)));
    assert_eq!(one.values("orders&partition=1&offset=97"), numbered([195, 197, 199].into_iter()));
    assert_eq!(one.values(&format!("orders&time={}", RECORD_MS + 7)), numbered(7..57));
    assert_eq!(one.values("orders&search=N13."), ["n13."]);
    wait_until("the link", || {
        html(one.page(), "/?records=orders&partition=1").contains(&older.replace('&', "&amp;"))
    });
    for (query, note) in [
        ("offset=100", "No record"),
        ("time=2100-01-01", "No record"),
        ("offset=-1", "not an offset"),
        ("time=noon", "not a time"),
        ("partition=2", "only 2 partitions"),
    ] {
        let page = one.records(&format!("orders&{query}"));
        assert!(page["notes"][0].as_str().unwrap().contains(note), "{page}");
        assert_eq!(page["records"], json!([]));
    }

    // Broker 1 has no replica of this topic.
    one.create("odd", &[&[2]]);
    let (text, large, huge) = (format!("{MARKUP}\x1b\u{202e}"), [b'x'; 300_000], vec![0; 17 << 20]);
    let values = [(0, text.as_bytes()), (1, br#"{"a":1.10}"#), (2, &large)];
    two.append(("odd", 0), Compression::None, &values);
    two.append(("odd", 0), Compression::Zstd, &[(3, &huge)]);
    let page = one.records("odd&offset=0");
    assert!(
        page["notes"][0].as_str().unwrap().contains("decompress to more than"),
        "{}",
        page["notes"]
    );
    assert_eq!(page["records"][0]["value"]["text"], text);
    assert_eq!(page["records"][0]["headers"][0]["value"]["text"], "00 01");
    assert_eq!(page["records"][2]["value"]["cut"], 300_000 - 2048);
    assert_eq!(one.values("odd&offset=1&single"), ["{\n  \"a\": 1.10\n}"]);
    assert_eq!(one.values("odd&offset=2&single")[0].len(), 256 << 10);
    assert!(one.values("odd&before=1&format=hex")[0].starts_with("3c 69 6d 67"));
    wait_until("the escaped text", || {
        let page = html(one.page(), "/?records=odd&before=1&time=&search=%3Cimg");
        assert!(!page.contains("<img") && !page.contains('\x1b'), "{page}");
        page.contains("&lt;img src=x onerror=alert(1)&gt;\\u{1b}\\u{202e}")
    });
    wait_until("the settings", || {
        let page = status(one.page(), "settings=odd");
        let own = &page["tables"]["settings"]["rows"][0];
        own["setting"] == "max.message.bytes"
            && own["value"] == "3000000"
            && own["set_by"] == "topic"
    });

    two.records("orders");
    for path in ["/?records=orders", "/status.json?records=orders"] {
        for (headers, by_default, if_open) in [
            ("Host: localhost:7071\r\n", "200", "200"),
            ("Host: pi-node13:7071\r\n", "403", "200"),
            ("Host: localhost\r\nX-Forwarded-For: 192.0.2.1\r\n", "403", "200"),
            ("Host: rebound.example.org\r\n", "403", "403"),
            ("", "403", "403"),
        ] {
            let codes = [&one, &two].map(|broker| status_code(broker.page(), path, headers));
            assert_eq!(codes, [by_default, if_open], "{headers}");
            assert_eq!(status_code(one.page(), "/?topic=orders", headers), "200");
        }
    }

    // An authorizer on the leader alone closes the records on both pages.
    two.process.stop();
    let two = Broker::start(dir.path(), 2, &connect, &[open, AUTHORIZER].concat());
    for broker in [&one, &two] {
        wait_until("the refusal", || {
            let answer = http_get(broker.page(), "/?records=odd", &[]);
            let page = String::from_utf8_lossy(&answer.body);
            assert!(!page.contains("onerror"), "{page}");
            answer.status == 403 && page.contains("has an authorizer")
        });
    }
    let three = Broker::start(dir.path(), 3, &connect, &["metrics.http.records=off"]);
    wait_until("the refusal", || {
        html(three.page(), "/?records=orders").contains("metrics.http.records=off")
    });
}

#[test]
fn overview_shows_records_retention_and_kept_topics() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["deleted.topic.retention.ms=86400000"];
    let broker = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &lines);
    for topic in ["orders", "former", "__own"] {
        broker.create(topic, &[&[1]]);
        broker.append((topic, 0), Compression::None, &[(0, b"a"), (1, b"b")]);
    }
    harness::proc::run(broker.tool("kafka-topics --delete --topic former"), b"").success();

    wait_until("the tables", || {
        let page = status(broker.page(), "");
        let orders = &page["tables"]["topics"]["rows"][0];
        column(&page, "deleted", "topic") == ["former"]
            && orders["records_at_most"] == 2
            && orders["retention"] == "unlimited"
            && page["facts"]["partitions"] == 2
    });
    assert!(html(broker.page(), "/").contains("1 <small>+ 1 internal</small>"));
}

/// The sum of a line's values, times the seconds of a step.
fn area(page: &Value, chart: &str, line: &str) -> f64 {
    let values = page["curves"][chart]["lines"][line].as_array().into_iter().flatten();
    values.filter_map(Value::as_f64).sum::<f64>() * 10.0
}

#[test]
fn browser_shows_curves_and_reasons_of_other_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let Some(browser) = Browser::start(dir.path()) else {
        return;
    };
    let admin = Port::reserve();
    let config = ZkConfig::new(&dir.path().join("zk"));
    let config = admin_lines(&admin).iter().fold(config, |config, line| config.line(line));
    let zookeeper = config.start_ours();
    // The first broker is the controller. The pages are those of the second.
    let [one, two, mut three] =
        [1, 2, 3].map(|id| Broker::start(dir.path(), id, &zookeeper.connect_string(), &[]));
    fill_orders([&one, &two]);
    let mut consumer = RawKafka::connect(one.config.addr()).unwrap();
    assert_eq!(consumer.read_to_end("orders", 0).len(), 100);
    let brokers =
        [(1, &one), (2, &two), (3, &three)].map(|(id, broker)| (id, broker.config.addr()));
    commit(&mut Client::new(&brokers.into()), "orders", 1);
    for query in ["curves", "curves&topic=orders"] {
        // A step of a busy machine is longer, so its rate counts for less than it should.
        wait_until("the traffic of both leaders", || {
            let page = status(two.page(), query);
            let records = |line| area(&page, "records_per_second", line);
            assert!(records("in") < 400.0 && records("out") < 200.0, "{page}");
            records("in") > 0.0
                && records("out") > 0.0
                && area(&page, "bytes_per_second", "out") > 0.0
        });
    }
    wait_until("the lag", || {
        let lags = status(two.page(), "curves")["curves"]["lag"]["lines"][MARKUP].take();
        lags.as_array().is_some_and(|lags| lags.contains(&json!(99.0)))
    });
    wait_until("ZooKeeper's latency", || {
        area(&status(admin.addr(), "curves"), "latency", "writes") > 0.0
    });

    one.create("moved", &[&[3, 1]]);
    wait_until("the first leader", || {
        column(&status(two.page(), "topic=moved"), "partitions", "leader") == ["3"]
    });
    three.process.stop();
    for (query, table) in [("topic=moved", "history"), ("table=events", "events")] {
        wait_until("the controller's reason", || {
            let events = column(&status(two.page(), query), table, "event");
            let mut moves =
                events.iter().filter_map(Value::as_str).filter(|text| text.contains("moved-0"));
            moves.clone().any(|text| text.ends_with("(Recorded by broker 1.)"))
                && !moves
                    .any(|text| text.contains("took the leadership") && text.contains("Ask broker"))
        });
    }

    // Broker 2 has no event of its own about the loss.
    wait_finding(two.page(), "broker-down", |one| {
        one["why"].as_str().is_some_and(|why| why.ends_with("(Recorded by broker 1.)"))
    });

    browser.open(&format!("http://{}/?paused", two.page()));
    assert!(browser.text("#curves").contains("Records per second"));
    let marks = "[...document.querySelectorAll('#curves .mark title')].length > 0";
    assert_eq!(browser.evaluate(marks), true);
    assert!(!browser.text("#topics").contains("__consumer_offsets"));
    browser.click("1 internal topic");
    wait_until("the rows", || browser.text("#topics").contains("__consumer_offsets"));
    browser.click("Partitions");
    wait_until("the order", || browser.text("#topics td") == "__consumer_offsets");

    // The forms need no JavaScript of the page.
    browser.emulate("setScriptExecutionDisabled", &json!({ "value": true }));
    // A second submission would cancel the first one.
    let submit = |selector: &str, text: &str| {
        let input = format!("document.querySelector('{selector}')");
        let send = format!("{input}.value = '{text}', window.isSent = true, {input}.form.submit()");
        browser.evaluate(&format!("window.isSent || ({send})"));
    };
    submit("header [name=search]", "ORD");
    wait_until("the search", || browser.text("#topics tbody").starts_with("orders"));
    assert!(!browser.text("#topics").contains("moved"));
    browser.click("orders");
    browser.click("Records");
    wait_until("the form", || !browser.text("#selection").is_empty());
    // The page gives a leader 5 s for its answer.
    assert_three_of_five("the search for a record", || {
        submit("#selection [name=search]", "n42.");
        let is_loaded = "!window.isSent && document.readyState == 'complete'";
        wait_until("the result", || browser.evaluate(is_loaded) == true);
        assert_eq!(browser.evaluate("location.search.includes('n42.')"), true);
        browser.text("#records .value") == "n42."
    });
    browser.emulate("setScriptExecutionDisabled", &json!({ "value": false }));

    browser.click("ZooKeeper");
    wait_until("ZooKeeper's page", || browser.text("#curves").contains("Latency"));
    browser.click("Znodes");
    for name in ["brokers", "topics", "orders"] {
        browser.click(name);
        wait_until(name, || browser.text("#tree [aria-current]") == name);
    }
    browser.click("Kafka");
    wait_until("a broker's page", || browser.text(".brand strong") == "Kafka");
    assert_eq!(browser.messages(), json!([]));

    let desktop = json!({ "width": 1280, "height": 800, "deviceScaleFactor": 1, "mobile": false });
    browser.emulate("setDeviceMetricsOverride", &desktop);
    let tallest = |selector: &str| {
        let heights =
            format!("[...document.querySelectorAll('{selector}')].map(e => e.offsetHeight)");
        browser.evaluate(&format!("Math.max(0, ...{heights})")).as_i64().unwrap()
    };
    two.append(("orders", 1), Compression::None, &[(1000, &[0; 5000])]);
    for (query, selector, max_pixels) in
        [("settings=orders", "tbody code", 40), ("records=orders", "article", 300)]
    {
        wait_until(query, || {
            browser.open(&format!("http://{}/?{query}&paused", two.page()));
            tallest(selector) > 0
        });
        assert!(tallest(selector) < max_pixels, "{query}");
    }

    let phone = json!({ "width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": false });
    browser.emulate("setDeviceMetricsOverride", &phone);
    let pages =
        ["records=orders&format=hex", "settings=orders", ""].map(|query| (two.page(), query));
    for (page, query) in pages.into_iter().chain([(admin.addr(), "znode=/brokers/topics/orders")]) {
        browser.open(&format!("http://{page}/?{query}"));
        let overflows = "[...document.querySelectorAll('html, .card')].some(e => e.scrollWidth > e.clientWidth)";
        assert_eq!(browser.evaluate(overflows), false, "{query}");
    }
}
