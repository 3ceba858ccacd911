//! Effects of server.properties on logs and connections that no client of Apache could see.

use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::partition::Assignment;
use broker_storage::shard::{LogDirs, LogManager, LogManagerSettings, Partition};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions};

use super::fetch::{fetch, texts};
use super::queues::LONG_POLL_MS;
use super::support::{
    NOW, Server, TEST_TIMEOUT, config, minutes_ago, produce, start_with, values, wait_until,
};

/// A server with a topic that uses its configuration.
async fn serving(lines: &str) -> Server {
    let server = start_with(lines);
    let config = server.broker.settings.log_config("t");
    server.topic("t", 1, config, true).await;
    server
}

/// Condition of the topic's log, or operation on it.
async fn log<T: Send + 'static>(
    server: &Server,
    work: impl FnOnce(&mut Partition) -> T + Send + 'static,
) -> T {
    let partition = TopicPartition::new("t", 0);
    let done = server.logs.shards().run_on(partition, |hosted| Ok(work(hosted)));
    done.await.unwrap().unwrap()
}

#[tokio::test]
async fn changes_of_groups_outlast_a_short_retention_of_tombstones() {
    for (configured_ms, kept_ms) in [(1000, 120_000), (600_000, 600_000)] {
        let server = start_with(&format!("log.cleaner.delete.retention.ms={configured_ms}"));
        let retention_ms = |topic| server.broker.settings.log_config(topic).delete_retention_ms;
        assert_eq!(retention_ms("__consumer_offsets"), kept_ms);
        assert_eq!(retention_ms("t"), configured_ms);
    }
}

/// Intervals and what is written after them.
const CHECKPOINTS: [(&str, &str); 3] = [
    ("log.flush.offset.checkpoint.interval.ms", "recovery-point-offset-checkpoint"),
    ("log.flush.start.offset.checkpoint.interval.ms", "log-start-offset-checkpoint"),
    ("replica.high.watermark.checkpoint.interval.ms", "replication-offset-checkpoint"),
];

#[tokio::test]
async fn each_checkpoint_is_written_at_its_own_interval() {
    const RECORD_ROUNDS: i64 = 20;
    for (often, _) in CHECKPOINTS {
        let interval = |key| if key == often { 10 } else { i32::MAX };
        let lines = CHECKPOINTS.map(|(key, _)| format!("{key}={}", interval(key)));
        let lines = lines.join("\n");
        let first =
            "log.initial.task.delay.ms=0\nlog.flush.interval.messages=1\nlog.retention.ms=-1";
        let server = serving(&format!("{first}\n{lines}")).await;
        let mut client = server.client().await;
        // One record stays above the start. Otherwise a late first retention deletes the segment, whose name then has the start.
        client.produce("t", values(&["v"])).await;
        let has_offset = |file: &str, start: i64| {
            let offset = start + i64::from(file != "log-start-offset-checkpoint");
            let text = std::fs::read_to_string(server.dir.path().join(file)).unwrap_or_default();
            text.contains(&format!("t 0 {offset}\n"))
        };
        let follow = async {
            for offset in 1..=RECORD_ROUNDS {
                client.produce("t", values(&["v"])).await;
                log(&server, move |h| h.log.advance_log_start(offset)).await.unwrap();
                let (_, file) = CHECKPOINTS.into_iter().find(|(key, _)| *key == often).unwrap();
                wait_until(async || has_offset(file, offset)).await;
            }
        };
        // the shortest default is 5 s a round
        tokio::time::timeout(TEST_TIMEOUT, follow).await.expect(often);
        for (key, file) in CHECKPOINTS {
            assert_eq!(has_offset(file, RECORD_ROUNDS), key == often, "{file}, {often}");
        }
    }
}

/// Two are to move, while moves have taken more than they may.
#[tokio::test]
async fn as_many_logs_move_at_once_as_configured() {
    let window = "alter.log.dirs.replication.quota.window.num=2\n\
                  alter.log.dirs.replication.quota.window.size.seconds=3600";
    for (threads, at_once) in [("num.replica.alter.log.dirs.threads=1", 1), ("", 2)] {
        let folder = tempfile::tempdir().unwrap();
        let dirs = ["a", "b"].map(|name| folder.path().join(name));
        let settings =
            LogManagerSettings::from_config(&config(&format!("{window}\n{threads}")), BrokerId(1));
        let logs = LogDirs::open(&dirs).unwrap();
        let logs = LogManager::start(logs, &settings, |_| LogConfig::default()).unwrap();
        let throttle = &logs.shards().throttles().log_dirs;
        throttle.set_limit(Some(1));
        throttle.record(36_000);
        assert_eq!(throttle.bytes_per_second(), 10.0);
        for partition in [0, 1] {
            let partition = TopicPartition::new("t", partition);
            let made = logs.create(partition.clone(), None, true, LogConfig::default());
            made.await.unwrap().unwrap();
            // A move waits until its log has a role.
            let followed = logs.shards().run_on(partition.clone(), |hosted| {
                hosted.become_follower(&Assignment { leader: BrokerId(2), ..Default::default() });
                Ok(())
            });
            followed.await.unwrap().unwrap();

            let is_here = dirs[0].join(partition.to_string()).exists();
            let other = dirs[usize::from(is_here)].to_str().unwrap();
            logs.move_to(&partition, other, true).await.unwrap();
        }
        // the folder of one that waits is empty
        let moving = async || {
            let folders = dirs.iter().flat_map(|dir| std::fs::read_dir(dir).unwrap());
            let folders = folders.map(|entry| entry.unwrap().path());
            let copies = folders.filter(|path| path.to_str().unwrap().ends_with("-future"));
            let begun =
                |path: &std::path::PathBuf| std::fs::read_dir(path).unwrap().next().is_some();
            copies.filter(begun).count()
        };
        wait_until(async || moving().await >= at_once).await;
        assert_eq!(moving().await, at_once);
        tokio::task::spawn_blocking(move || logs.close(BrokerEpoch(1))).await.unwrap();
    }
}

#[tokio::test]
async fn logs_are_flushed_after_their_time() {
    // which log.flush.interval.ms begins with, too
    let interval = "log.flush.scheduler.interval.ms=10";
    let server = serving(&format!("log.initial.task.delay.ms=0\n{interval}")).await;
    let mut client = server.client().await;
    client.produce("t", values(&["v"])).await;
    wait_until(async || log(&server, |h| h.log.offsets().recovery_point).await == 1).await;
}

/// By default they stay for a minute.
#[tokio::test]
async fn files_of_deleted_segments_stay_as_long_as_configured() {
    let server = serving(
        "log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=10\nlog.retention.ms=-1\n\
         log.retention.bytes=0\nlog.segment.bytes=100\nlog.segment.delete.delay.ms=20",
    )
    .await;
    let mut client = server.client().await;
    for _ in 0..10 {
        client.produce("t", values(&["v"])).await;
    }
    let count = || std::fs::read_dir(server.dir.path().join("t-0")).unwrap().count();
    let gone = wait_until(async || {
        let left = log(&server, |hosted| hosted.log.segment_count()).await;
        // the ten segments had more than thirty
        left == 1 && count() < 15
    });
    tokio::time::timeout(TEST_TIMEOUT / 2, gone).await.unwrap();
}

/// Number of segments after 200 batches with 50 s between them.
async fn segments(lines: &str) -> usize {
    let server = serving(lines).await;
    let mut client = server.client().await;
    for n in 0..200 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(NOW + n * 50_000, None, Some(b"v"), std::iter::empty());
        let answer = client.produce("t", builder.build().unwrap().into()).await;
        assert_eq!(answer.base_offset, n);
    }
    log(&server, |hosted| hosted.log.segment_count()).await
}

#[tokio::test]
async fn segments_end_by_their_keys() {
    assert_eq!(segments("").await, 1);
    // every batch has an entry, and an index has room for ten of 8 bytes or six of 12
    let index = "log.index.interval.bytes=1\nlog.index.size.max.bytes=80";
    assert!((20..=40).contains(&segments(index).await));
    for (age, jitter) in [
        ("log.roll.ms=1000000", "log.roll.jitter.ms=1000000"),
        ("log.roll.hours=1", "log.roll.jitter.hours=1"),
    ] {
        let (even, spread) = (segments(age).await, segments(&format!("{age}\n{jitter}")).await);
        assert!(even > 1 && spread > even, "{jitter}: {even} and {spread}");
    }
}

#[tokio::test]
async fn records_are_compressed_at_the_level_of_their_key() {
    // numbers in an order that no short window finds again
    let numbers = (0..60_000u32).map(|n| n.wrapping_mul(2_654_435_761) >> 19);
    let text: String = numbers.map(|n| format!("{n} ")).collect();
    for (codec, key, levels) in
        [("gzip", "compression.gzip.level", [1, 9]), ("zstd", "compression.zstd.level", [-50, 19])]
    {
        let mut sizes = Vec::new();
        for level in levels {
            let server = serving(&format!("compression.type={codec}\n{key}={level}")).await;
            let mut client = server.client().await;
            client.produce("t", values(&[&text])).await;
            sizes.push(log(&server, |hosted| hosted.log.size()).await);
        }
        assert!(sizes[0] > sizes[1] && sizes[1] > 0, "{codec}: {sizes:?}");
    }
}

/// Producers expire by the time of their last write, not by the time of their records.
#[tokio::test]
async fn producers_are_remembered_as_long_as_configured() {
    for (expiration_ms, are_forgotten) in [(50, true), (3_600_000, false)] {
        let server = serving(&format!(
            "producer.id.expiration.ms={expiration_ms}\nproducer.id.expiration.check.interval.ms=10\n\
             log.initial.task.delay.ms=0"
        ))
        .await;
        let send = async |base_sequence| {
            let mut builder = BatchBuilder::new(BatchOptions {
                producer_id: 1,
                producer_epoch: 0,
                base_sequence,
                ..Default::default()
            });
            builder.append(minutes_ago(120), None, Some(b"v"), std::iter::empty());
            let records = builder.build().unwrap().into();
            let answer = server.client().await.produce("t", records).await;
            answer.error_code
        };
        assert_eq!(send(0).await, ErrorCode::NONE);
        if are_forgotten {
            // an unknown producer may begin with any sequence number
            wait_until(async || send(7).await == ErrorCode::NONE).await;
        } else {
            assert_eq!(send(7).await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        }
    }
}

/// The records that a fetch finds which the next request of its connection appends.
async fn appended_behind_a_fetch(lines: &str, max_wait_ms: i32) -> Vec<String> {
    let server = serving(lines).await;
    let mut client = server.client().await;
    let waiting = FetchRequest { max_wait_ms, ..fetch("t", 0) };
    client.send(4, &waiting).await;
    client.send(9, &produce("t", 0, values(&["a"]), 1)).await;
    let (_, found) = client.receive::<FetchRequest>(4).await;
    client.receive::<ProduceRequest>(9).await;
    texts(&found)
}

#[tokio::test]
async fn requests_are_begun_while_there_is_room_for_them() {
    assert_eq!(appended_behind_a_fetch("", LONG_POLL_MS).await, ["a"]);
    let one = "queued.max.requests=1";
    assert!(appended_behind_a_fetch(one, 100).await.is_empty());
}
