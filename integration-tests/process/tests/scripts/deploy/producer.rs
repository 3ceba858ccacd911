//! A producer that writes while `deploy.sh` works, and the check that each of its records is there.

use std::collections::BTreeSet;
use std::fs;

use harness::proc::{Process, run, wait_until};
use serde_json::Value;

use super::pis::{NAMES, Pis};

pub(super) const TOPIC: &str = "orders";
/// The keys of a super user in a secured cluster.
pub(super) const ADMIN: &str = "keys/client/client.properties";

/// Options of a tool for the brokers. A client with a file of keys uses TLS.
pub(super) fn connection(option: &str, keys: Option<&str>) -> String {
    let port = if keys.is_some() { 9093 } else { 9092 };
    let servers = NAMES.map(|name| format!("{name}:{port}")).join(",");
    let keys = keys.map(|file| format!("{option} {file}"));
    format!("--bootstrap-server {servers} {}", keys.unwrap_or_default())
}

pub(super) fn create_topic(pis: &Pis, keys: Option<&str>) {
    let line = format!(
        "kafka-topics {} --create --topic {TOPIC} --partitions 3",
        connection("--command-config", keys)
    );
    run(pis.tool(&line), b"").success();
}

pub(super) struct Producer(Process);

impl Producer {
    /// Starts a producer whose values begin with `prefix`. It retries, as applications do.
    pub(super) fn start(pis: &Pis, prefix: u8, keys: Option<&str>) -> Self {
        let own = keys.map(|file| fs::read_to_string(pis.path(file)).unwrap());
        let retries = "retries=1000000\ndelivery.timeout.ms=600000\n";
        fs::write(pis.path("producer"), own.unwrap_or_default() + retries).unwrap();
        let line = format!(
            "kafka-verifiable-producer {} --producer.config producer --topic {TOPIC} --throughput 20 \
             --repeating-keys 12 --value-prefix {prefix}",
            connection("", keys.map(|_| ""))
        );
        let producer = Self(pis.spawn("producer", pis.tool(&line)));
        producer.wait_for_more();
        producer
    }

    fn values(&self, event: &str) -> Vec<String> {
        let log = self.0.log();
        let lines = log.lines().filter_map(|line| serde_json::from_str(line).ok());
        let events = lines.filter(|line: &Value| line["name"] == event);
        events.map(|line| line["value"].as_str().unwrap().to_owned()).collect()
    }

    #[track_caller]
    pub(super) fn wait_for_more(&self) {
        let count = || self.0.log().matches("producer_send_success").count();
        let wanted = count() + 12;
        wait_until("more acknowledged records", || count() >= wanted);
    }

    /// Stops the producer, and returns the acknowledged values. No write may have failed.
    #[track_caller]
    pub(super) fn finish(mut self) -> Vec<String> {
        self.wait_for_more();
        self.0.stop();
        assert_eq!(self.values("producer_send_error"), [""; 0]);
        self.values("producer_send_success")
    }
}

#[track_caller]
pub(super) fn assert_all_stored(pis: &Pis, keys: Option<&str>, acknowledged: &[String]) {
    let line =
        format!("kafka-get-offsets {} --topic {TOPIC}", connection("--command-config", keys));
    let ends = run(pis.tool(&line), b"").success();
    let mut stored = BTreeSet::new();
    for end in ends.lines() {
        let [_, partition, count] = end.split(':').collect::<Vec<_>>()[..] else {
            panic!("{ends}");
        };
        let line = format!(
            "kafka-console-consumer {} --topic {TOPIC} --partition {partition} --offset earliest --max-messages {count}",
            connection("--consumer.config", keys)
        );
        let read = run(pis.tool(&line), b"").success();
        stored.extend(read.lines().map(str::to_owned));
    }
    let lost = acknowledged.iter().filter(|value| !stored.contains(*value));
    assert_eq!(lost.collect::<Vec<_>>(), [""; 0]);
    println!("all {} acknowledged records are stored", acknowledged.len());
}
