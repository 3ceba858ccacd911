//! Thirty nightly backups with retention, compaction, deletions, a dead broker and pruning. Each remaining run must
//! restore what a consumer saw in its night.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use harness::broker::{BrokerConfig, Client, fetch, produce};
use harness::proc::{Finished, Process, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::ZkConfig;
use proto::records::{Batch, BatchBuilder, BatchOptions, Batches};

use super::topic_faults::tool_in;
use super::{text, zk_backup};

const NIGHTS: usize = 30;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Names and options. The brokers 1 and 2 each lead two topics.
const TOPICS: [(&str, &str); 4] = [
    ("retained", "1:2 --config retention.bytes=2000"),
    ("compacted", "2:1 --config cleanup.policy=compact"),
    ("trimmed", "2:1"),
    ("recreated", "1:2"),
];
const LINES: [&str; 9] = [
    "zookeeper.session.timeout.ms=4000",
    "auto.create.topics.enable=false",
    "log.retention.ms=-1",
    "log.segment.bytes=1024",
    "log.initial.task.delay.ms=0",
    "log.retention.check.interval.ms=100",
    "log.cleaner.backoff.ms=100",
    "log.cleaner.delete.retention.ms=1",
    "log.cleaner.min.cleanable.ratio=0.01",
];

/// A topic as a consumer sees it.
#[derive(Debug, Default, PartialEq)]
struct View {
    records: BTreeMap<i64, String>,
    end: i64,
    bytes: u64,
}

type Views = BTreeMap<&'static str, View>;

struct Site<'a> {
    dir: &'a Path,
    configs: [BrokerConfig; 2],
    brokers: [Option<Process>; 2],
}

impl<'a> Site<'a> {
    fn new(dir: &'a Path, name: &str, zk: &ZkConfig, lines: &[&str]) -> Self {
        let config = |id| {
            BrokerConfig::new(&dir.join(format!("{name}{id}")), id, &zk.connect_string(), lines)
        };
        Self { dir, configs: [1, 2].map(config), brokers: [None, None] }
    }

    fn start_stopped(&mut self) {
        for (broker, config) in self.brokers.iter_mut().zip(&self.configs) {
            broker.get_or_insert_with(|| config.start());
        }
    }

    fn try_tool(&self, line: &str) -> Finished {
        let [first, second] = self.configs.each_ref().map(BrokerConfig::addr);
        tool_in(self.dir, &format!("kafka-{line} --bootstrap-server {first},{second}"), "")
    }

    fn tool(&self, line: &str) -> String {
        self.try_tool(line).success()
    }

    fn client(&self) -> Client {
        let running = (0..2).filter(|at| self.brokers[*at].is_some());
        Client::new(&running.map(|at| (at as i32 + 1, self.configs[at].addr())).collect())
    }

    fn create(&self, (topic, options): (&str, &str)) {
        let line = format!("topics --create --topic {topic} --replica-assignment {options}");
        wait_until("the new topic", || self.try_tool(&line).status.success());
    }

    fn append(&self, topic: &str, random: &mut Rng) {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for _ in 0..=random.below(6) {
            let key = [random.below(12) as u8];
            let value = random.chance(85).then(|| random.bytes(60));
            builder.append(1000, Some(&key), value.as_deref(), [].into_iter());
        }

        let request = produce(topic, -1, builder.build().unwrap());
        wait_until("the new records", || {
            let mut client = self.client();
            let answer =
                client.leader(topic, 0).and_then(|id| client.call(id, 8, &request, TIMEOUT));
            answer.is_ok_and(|all| all.responses[0].partition_responses[0].error_code.is_none())
        });
    }

    /// Returns `None` while the leader changes, or while a follower has not yet deleted the same records.
    fn try_read(&self, topic: &str, start: i64) -> Option<View> {
        let mut client = self.client();
        let leader = client.leader(topic, 0).ok()?;
        let mut view = View { end: start, ..View::default() };
        let mut scratch = Vec::new();
        let mut ask = |id, offset| {
            let mut request = fetch(topic, offset);
            request.max_wait_ms = 0;
            let answer =
                client.call(id, 11, &request, TIMEOUT).ok()?.responses.pop()?.partitions.pop()?;
            answer.error_code.is_none().then_some(answer)
        };

        let follower = 3 - leader;
        if start > 0
            && self.brokers[follower as usize - 1].is_some()
            && ask(follower, start - 1).is_some()
        {
            return None;
        }
        loop {
            let answer = ask(leader, view.end)?;
            if view.end >= answer.high_watermark {
                return Some(view);
            }
            let bytes = answer.records.bytes().filter(|bytes| !bytes.is_empty())?;
            for batch in Batches::new(bytes).map(Result::unwrap) {
                view.end = batch.header.next_offset();
                view.bytes += count_bytes(&batch);
                let records = batch.records(&mut scratch, 1 << 20).unwrap().map(Result::unwrap);
                for record in records.filter(|record| record.offset >= start) {
                    view.records
                        .insert(record.offset, format!("{:?} {:?}", record.key, record.value));
                }
            }
        }
    }

    fn read(&self, topics: &[&'static str]) -> Views {
        let mut views = None;
        wait_until("the records of all topics", || {
            let starts = self.try_tool("get-offsets --time -2").stdout;
            let read = |topic: &&'static str| {
                let prefix = format!("{topic}:0:");
                let start = starts.lines().find_map(|line| line.strip_prefix(&prefix))?;
                Some((*topic, self.try_read(topic, start.parse().ok()?)?))
            };
            views = topics.iter().map(read).collect();
            views.is_some()
        });
        views.unwrap()
    }

    /// Returns the number of a run during which the brokers have deleted nothing, and their records.
    fn back_up(&self, topics: &[&'static str]) -> (u32, Views) {
        loop {
            let before = self.read(topics);
            let output = self.tool("backup --to backup");
            if self.read(topics) == before {
                let (_, rest) = output.split_once("Saved run ").unwrap();
                return (rest.split(',').next().unwrap().parse().unwrap(), before);
            }
        }
    }

    fn delete_records(&self, offset: usize) {
        let partition = format!(r#"{{"topic":"trimmed","partition":0,"offset":{offset}}}"#);
        fs::write(
            self.dir.join("delete.json"),
            format!(r#"{{"version":1,"partitions":[{partition}]}}"#),
        )
        .unwrap();
        self.tool("delete-records --offset-json-file delete.json");
    }
}

/// An empty batch does not count, because a fetch that begins with one skips it.
fn count_bytes(batch: &Batch<'_>) -> u64 {
    if batch.header.count == 0 { 0 } else { batch.bytes.len() as u64 }
}

fn segment_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| segment_bytes(&entry.unwrap().path())).sum(),
        Err(_) if text(path).ends_with(".log") => {
            Batches::new(&fs::read(path).unwrap()).map(|batch| count_bytes(&batch.unwrap())).sum()
        }
        Err(_) => 0,
    }
}

/// Starts new servers on a run, and compares their records.
fn check_cluster_restore(dir: &Path, run: u32, seen: &Views) {
    let zk = ZkConfig::new(&dir.join(format!("zk{run}")));
    let cfg = zk.write();
    let args = ["--zoo-cfg", text(&cfg), "--restore-data-dir", "--execute"];
    zk_backup(&dir.join(format!("znodes{run}")), &args).success();
    let _zookeeper = zk.start_ours();

    let lines =
        [LINES[1], LINES[2], "log.cleaner.enable=false", "log.initial.task.delay.ms=3600000"];
    let mut site = Site::new(dir, &format!("restored{run}-"), &zk, &lines);
    for logs in site.configs.iter().map(BrokerConfig::log_dir) {
        site.tool(&format!(
            "backup --from backup --run {run} --restore-logs {} --execute",
            text(&logs)
        ));
        assert_eq!(
            segment_bytes(&logs),
            seen.values().map(|view| view.bytes).sum::<u64>(),
            "run {run}"
        );
    }
    site.start_stopped();

    let topics = Vec::from_iter(seen.keys().copied());
    wait_until("the high watermarks", || {
        site.read(&topics).iter().all(|(topic, view)| view.end >= seen[topic].end)
    });
    assert_eq!(site.read(&topics), *seen, "run {run}");
    assert_eq!(site.tool("topics --list").lines().count(), topics.len());

    site.tool(&format!("backup --from backup --run {run} --restore compacted --as copy --execute"));
    assert!(site.read(&["copy"])["copy"].records.values().eq(seen["compacted"].records.values()));
}

#[test]
fn each_run_restores_what_a_consumer_saw_in_its_night() {
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut random = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let zk = ZkConfig::new(&dir.join("zk"));
    let _zookeeper = zk.start_ours();
    let mut site = Site::new(dir, "broker", &zk, &LINES);
    site.start_stopped();
    TOPICS.into_iter().for_each(|topic| site.create(topic));

    let death = 2 + random.below(NIGHTS - 8);
    let dead_nights = death..death + 2 + random.below(4);
    let spared_nights = [random.below(NIGHTS), death + 1];
    let mut topics = Vec::from(TOPICS.map(|(name, _)| name));
    let mut seen = BTreeMap::<u32, Views>::new();
    let mut spared = Vec::new();
    for night in 0..NIGHTS {
        if night == dead_nights.start {
            site.brokers[random.below(2)] = None;
        } else if night == dead_nights.end {
            site.start_stopped();
        }

        // A deletion waits for all replicas.
        if !dead_nights.contains(&night) && random.chance(20) {
            if topics.len() == TOPICS.len() {
                site.tool("topics --delete --topic recreated");
                wait_until("the deletion", || !site.tool("topics --list").contains("recreated"));
                topics.pop();
            }
            if random.chance(60) {
                site.create(TOPICS[3]);
                topics.push(TOPICS[3].0);
            }
        }
        for topic in &topics {
            (0..=random.below(3)).for_each(|_| site.append(topic, &mut random));
        }
        if random.chance(30) {
            let saved = seen.values().next_back().map_or(0, |views| views["trimmed"].end as usize);
            site.delete_records(saved.saturating_sub(random.below(8)));
        }

        let (run, views) = site.back_up(&topics);
        zk_backup(&zk.data_dir(), &["--to", text(&dir.join(format!("znodes{run}")))]).success();
        seen.insert(run, views);
        if spared_nights.contains(&night) {
            spared.push(run.to_string());
        }
        if random.chance(30) || night == NIGHTS - 1 {
            let also = [&spared[..], &[run.to_string()]].concat().join(",");
            site.tool(&format!(
                "backup --from backup --keep {} --also-keep {also}",
                2 + random.below(3)
            ));
        }
    }

    site.tool("backup --from backup --verify");
    let listed = site.tool("backup --from backup --list-runs");
    drop(site);
    seen.retain(|run, _| listed.contains(&format!("run {run}:")));
    assert!((2..=6).contains(&seen.len()), "{listed}");
    let last = seen.values().next_back().unwrap();
    for topic in ["retained", "compacted"] {
        assert!(
            (last[topic].records.len() as i64) < last[topic].end,
            "{topic} has all its records"
        );
    }

    // Each cluster waits for the sessions of the former brokers, so they start together.
    std::thread::scope(|scope| {
        for (run, views) in &seen {
            scope.spawn(move || check_cluster_restore(dir, *run, views));
        }
    });
}
