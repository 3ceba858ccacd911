//! The number of a topic's records, older records of all partitions, and the page that follows new records.

use harness::proc::{run, wait_until};
use harness::zk::ZkConfig;
use proto::records::Compression;
use serde_json::json;

use super::browser::Browser;
use super::cluster::Broker;
use super::{MARKUP, librdkafka, status};

#[test]
fn older_pages_have_each_record_once_with_any_timestamps() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let [one, mut two] =
        [1, 2].map(|id| Broker::start(dir.path(), id, &zookeeper.connect_string(), &[]));
    one.create("t", &[&[1], &[1], &[1], &[2]]);
    // The times are equal, falling, and in no order.
    for (partition, step) in [(0, 0), (1, 100), (2, 37)] {
        let values: Vec<_> = (0..70).map(|at| ((50 + at * step) % 101, &b"x"[..])).collect();
        one.append(("t", partition), Compression::None, &values);
    }
    let (mut query, mut ends) = (Some("t".to_owned()), [70; 3]);
    while let Some(page) = query.map(|query| one.records(&query)) {
        for record in page["records"].as_array().unwrap() {
            let end = &mut ends[record["partition"].as_u64().unwrap() as usize];
            *end -= 1;
            assert_eq!(record["offset"], *end);
        }
        query = page["cursor"].as_str().map(|cursor| format!("t&cursor={cursor}"));
    }
    assert_eq!(ends, [0; 3]);
    assert_eq!(one.records("t&cursor=x")["notes"][0], "'x' is not a cursor.");
    assert_eq!(one.records("t&count")["facts"], json!({ "records": 210 }));

    two.process.stop();
    wait_until("the count without one leader", || {
        status(one.page(), "records=t&count")["facts"]
            == json!({ "records_at_least": 210, "records_at_most": null })
    });
}

/// Commits three records, aborts three, and leaves three undecided.
const TRANSACTIONS: &str = "
import sys, confluent_kafka as k
p = k.Producer({'bootstrap.servers': sys.argv[1], 'transactional.id': 'x'})
p.init_transactions()
for end in p.commit_transaction, p.abort_transaction, p.flush:
    p.begin_transaction()
    for value in 'abc':
        p.produce('t', value)
    p.flush()
    end()
";

#[test]
fn count_leaves_out_markers_and_aborted_and_compacted_records() {
    let Some(mut producer) = librdkafka(TRANSACTIONS) else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
        "log.cleaner.backoff.ms=100",
    ];
    let broker = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &lines);
    broker.create("t", &[&[1]]);
    producer.arg(broker.config.addr().to_string());
    run(producer, b"").success();
    wait_until("the offsets", || {
        status(broker.page(), "topic=t")["facts"]["records_at_most"].as_i64() >= Some(11)
    });
    assert_eq!(broker.records("t&count")["facts"], json!({ "records": 3 }));
    assert_eq!(broker.records("t&count&search=b")["facts"], json!({ "records": 1 }));

    let create =
        "kafka-topics --create --topic c --config cleanup.policy=compact --config segment.ms=1000";
    run(broker.tool(create), b"").success();
    broker.append(("c", 0), Compression::None, &[(0, &b"x"[..]); 9]);
    broker.append(("c", 0), Compression::None, &[(5000, b"y")]);
    wait_until("the compaction", || broker.records("c&count")["facts"]["records"] == 2);
    assert_eq!(broker.records("c")["facts"], json!({ "records_at_most": 10 }));
}

#[test]
fn browser_follows_new_records_and_indents_json() {
    let dir = tempfile::tempdir().unwrap();
    let Some(browser) = Browser::start(dir.path()) else {
        return;
    };
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &[]);
    broker.create("t", &[&[1], &[1]]);
    broker.append(("t", 0), Compression::None, &[(0, &b"x"[..]); 50]);
    broker.records("t");
    browser.open(&format!("http://{}/?records=t", broker.page()));
    browser.click("Follow new records");
    wait_until("the live page", || browser.text("#records h2").contains("live"));
    let value = format!(r#"{{"b":1.10,"a":"{MARKUP}"}}"#);
    broker.append(("t", 1), Compression::None, &[(1, value.as_bytes())]);
    let indented = format!("{{\n  \"b\": 1.10,\n  \"a\": \"{MARKUP}\"\n}}");
    wait_until("the new record", || browser.text("#records .value") == indented);
    assert_eq!(broker.values("t")[0], value);
    browser.click("Older");
    wait_until("the oldest record", || browser.text("#records .place a") == "offset 0");
    assert_eq!(browser.evaluate("document.scripts.length"), 0);
    assert_eq!(browser.messages(), json!([]));
}
