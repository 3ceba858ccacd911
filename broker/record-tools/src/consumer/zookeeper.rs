//! `kafka-console-consumer --zookeeper`: the consumer of 0.8, which finds brokers, its group and
//! its offsets in ZooKeeper (Java: `ConsoleConsumer` of 0.8.2.1).
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: commits go by the clock, a consumer's name holds the time"
)]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proto::kafka::Str;
use proto::zk::client::SessionState;
use proto_client::kafka_client::fetcher::{
    FetchOptions, Fetcher, PartitionFailure, Progress, warn_of_truncation,
};
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};
use proto_client::kafka_client::reports::REPORT_AFTER;
use proto_client::kafka_client::{Cluster, Options as ClientOptions, Security};
use proto_client::zk_client::ZkEvents;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::signals::Interrupt;
use tokio::time::timeout;

use super::old_group::{OldGroup, Wanted};
use super::options::Options;
use super::{Shown, Stop, build_formatter};
use crate::errors::Failure;
use crate::shared::closing::{
    CLOSE_TIME, END_TIME, find_pending_offsets, finish_output, is_reader_behind,
};
use crate::shared::options::TopicFilter;
use crate::shared::output::while_read;
use crate::shared::settings::Settings;
use crate::shared::status::note_failure;
use crate::shared::znodes;

struct OldConsumer {
    group: OldGroup,
    events: ZkEvents,
    fetcher: Fetcher,
    /// where to begin without a committed offset
    reset: i64,
    commit_interval: Option<Duration>,
    committed: BTreeMap<TopicPartition, i64>,
    /// the first offset of each partition that the reader does not have yet
    pending: BTreeMap<TopicPartition, i64>,
}

/// The settings that the properties give.
struct Plan {
    security: Security,
    group: String,
    own_group: bool,
    session_timeout: Duration,
    commit_interval: Option<Duration>,
    fetch: FetchOptions,
    client_id: String,
}

fn build_plan(options: &Options) -> Result<Plan, Failure> {
    let file = options.consumer_config.as_deref();
    let mut set = Settings::load(file, "consumer-property", &options.consumer_property)?;
    let named = options.group_id(set.get("group.id"))?;
    let base = FetchOptions::default();
    let interval = set.flag_or_key_duration("auto.commit.interval.ms", None)?;
    let commits = set.parse_value("auto.commit.enable")?.unwrap_or(true);

    if set.get("offsets.storage").is_some_and(|s| s != "zookeeper") {
        return Err(Failure::new(
            "offsets.storage: only zookeeper with --zookeeper; for offsets in Kafka use \
             --bootstrap-server",
        ));
    }

    for set_by_flags in ["zookeeper.connect", "auto.offset.reset", "group.id"] {
        set.get(set_by_flags);
    }

    let mut plan = Plan {
        security: Security::default(),
        own_group: named.is_none(),
        group: named.unwrap_or_else(super::random_group),
        session_timeout: set
            .flag_or_key_duration("zookeeper.session.timeout.ms", None)?
            .unwrap_or(Duration::from_secs(6)),
        commit_interval: commits.then(|| interval.unwrap_or(Duration::from_mins(1))),
        fetch: FetchOptions {
            max_wait_ms: set.parse_value("fetch.wait.max.ms")?.unwrap_or(100),
            min_bytes: set.parse_value("fetch.min.bytes")?.unwrap_or(base.min_bytes),
            max_partition_bytes: set
                .parse_value("fetch.message.max.bytes")?
                .unwrap_or(base.max_partition_bytes),
            ..base
        },
        client_id: set.get("client.id").unwrap_or("console-consumer").to_owned(),
    };
    plan.security = set.finish()?;
    Ok(plan)
}

fn topic_selection(options: &Options) -> Result<Wanted, Failure> {
    let only = options.topic.as_ref().or(options.include.as_ref());
    match (only.or(options.whitelist.as_ref()), &options.blacklist) {
        (Some(text), None) => Ok(Wanted::Only(TopicFilter::new(text)?, text.clone())),
        (None, Some(text)) => Ok(Wanted::AllBut(TopicFilter::new(text)?, text.clone())),
        _ => Err(Failure::new("Exactly one of whitelist/blacklist/topic is required.")),
    }
}

pub(super) async fn consume(options: &Options, connect: &str) -> Result<i32, Failure> {
    let mut shown = Shown::new(build_formatter(options)?, options);
    let wanted = topic_selection(options)?;
    let plan = build_plan(options)?;
    let refusal = format!("Unable to connect to zookeeper server {connect}");
    let (zookeeper, events) = znodes::connect(connect, plan.session_timeout, &refusal).await?;
    let group = OldGroup::new(zookeeper, &plan.group, consumer_id(&plan.group), wanted);
    if options.delete_consumer_offsets {
        group.delete_group().await?;
    } else if options.from_beginning && group.has_offsets().await? {
        return Err(Failure::new(format!(
            "Found previous offset information for this group {}. Please use \
             --delete-consumer-offsets to delete previous offsets metadata",
            plan.group
        )));
    }

    let client = ClientOptions {
        client_id: Str::from(&plan.client_id),
        connect_timeout: REPORT_AFTER,
        security: plan.security.clone(),
        ..ClientOptions::default()
    };
    let cluster = Cluster::new(group.brokers().await?, client);

    let mut consumer = OldConsumer {
        group,
        events,
        fetcher: Fetcher::new(cluster, plan.fetch),
        reset: if options.from_beginning { EARLIEST } else { LATEST },
        commit_interval: plan.commit_interval,
        committed: BTreeMap::new(),
        pending: BTreeMap::new(),
    };
    if plan.commit_interval.is_some() && !plan.own_group {
        shown.out.follow_pipe();
    }

    let mut interrupt = Interrupt::listen(END_TIME)?;
    let ended = interrupt.run_until_signal(consumer.run(&mut shown, options.timeout_ms));
    let mut code = 0;
    if let Ok(Err(stop)) = ended.await {
        code = stop.exit_code();
        let why = match stop {
            Stop::Timeout => Failure::new("kafka.consumer.ConsumerTimeoutException"),
            Stop::Unprintable(failure, _) | Stop::Failed(failure) => failure,
        };
        tracing::error!("Error processing message, stopping consumer: {why}");
    }

    let out = &mut shown.out;
    if is_reader_behind(out, &interrupt) {
        consumer.pending = find_pending_offsets(out);
        let committed = timeout(interrupt.left_of(CLOSE_TIME), consumer.commit());
        let _ = tokio::join!(committed, finish_output(out, &mut interrupt));
    } else {
        finish_output(out, &mut interrupt).await;
    }
    consumer.pending = find_pending_offsets(out);

    eprintln!("Consumed {} messages", shown.count_written());
    let close = timeout(interrupt.left_of(CLOSE_TIME), consumer.close(plan.own_group));
    if interrupt.finish("ZooKeeper, to commit and to leave the group", close).await.is_err() {
        note_failure();
        tracing::warn!("ZooKeeper has not answered, so the last offsets may not be committed.");
    }
    Ok(interrupt.code().unwrap_or(code))
}

/// Java: `group_host-time-random`.
fn consumer_id(group: &str) -> String {
    let host = nix::unistd::gethostname()
        .ok()
        .and_then(|h| h.into_string().ok())
        .unwrap_or_else(|| "localhost".to_owned());
    let random = uuid::Uuid::new_v4().simple().to_string();
    format!("{group}_{host}-{}-{}", now_ms(), &random[..8])
}

impl OldConsumer {
    async fn run(&mut self, shown: &mut Shown, timeout_ms: Option<i64>) -> Result<(), Stop> {
        self.group.register(now_ms()).await?;
        self.rebalance().await?;
        let message_timeout = timeout_ms.and_then(|ms| u64::try_from(ms).ok());
        let message_timeout = message_timeout.map(Duration::from_millis);
        let mut last_message = Instant::now();
        let mut last_commit = Instant::now();
        while shown.wants_more() {
            let before = shown.count;
            if !self.fetcher.has_records() {
                let Some(polled) = while_read(self.poll_once()).await else {
                    break;
                };
                polled?;
            }

            let drained = self.fetcher.drain_records(&mut |message| shown.print_message(&message));
            if let Some(Stop::Unprintable(_, (partition, offset))) = &shown.stop {
                self.fetcher.seek(partition.clone(), *offset);
            }

            let is_written = shown.out.flush().await;
            self.pending = find_pending_offsets(&mut shown.out);
            shown.stop.take().map_or(Ok(()), Err)?;
            if !is_written {
                break;
            }
            drained.map(drop).map_err(|e| Failure::new(e.to_string()))?;

            if shown.count > before {
                last_message = Instant::now();
            } else if message_timeout.is_some_and(|p| last_message.elapsed() >= p) {
                return Err(Stop::Timeout);
            }

            if self.commit_interval.is_some_and(|i| last_commit.elapsed() >= i) {
                self.commit().await?;
                last_commit = Instant::now();
            }
        }
        Ok(())
    }

    /// Commits, and leaves the group.
    async fn close(mut self, own_group: bool) {
        let mut done = self.commit().await;
        if own_group {
            // No consumer returns to a group with a random name.
            done = done.and(self.group.delete_group().await);
        }
        if let Err(failure) = done {
            note_failure();
            tracing::warn!("The last offsets may not be committed: {failure}");
        }
        self.group.close().await;
    }

    /// One answer, one change of the group, or a short while.
    async fn poll_once(&mut self) -> Result<(), Failure> {
        tokio::select! {
            event = self.events.recv() => self.on_event(event).await,
            progress = self.fetcher.advance() => match progress {
                Progress::Answer(failures) => failures.into_iter().try_for_each(|one| self.on_failure(one)),
                Progress::Metadata | Progress::None => Ok(()),
            },
        }
    }

    async fn on_event(
        &mut self,
        event: Option<proto_client::zk_client::ZkEvent>,
    ) -> Result<(), Failure> {
        use proto_client::zk_client::ZkEvent;

        match event {
            Some(ZkEvent::Watch(_)) => {
                // Those that came with it are answered by the same work.
                while self.events.try_recv().is_some() {}
                self.rebalance().await
            }
            None | Some(ZkEvent::State(SessionState::Expired)) => {
                Err(Failure::new("the ZooKeeper session has expired: start the consumer again"))
            }
            Some(ZkEvent::State(_)) => Ok(()),
        }
    }

    async fn rebalance(&mut self) -> Result<(), Failure> {
        self.commit().await?;
        let mine = self.group.rebalance().await?;
        let mut positions = BTreeMap::new();
        let mut fresh = BTreeMap::new();
        for partition in mine {
            // What we have read of a partition that stays ours is later than what is committed.
            let known = match self.fetcher.positions().get(&partition) {
                Some(position) => Some(*position),
                None => self.group.committed_offset(&partition).await?,
            };
            match known.filter(|offset| *offset >= 0) {
                Some(offset) => positions.insert(partition, offset),
                None => fresh.insert(partition, self.reset),
            };
        }

        // The committed offset of a partition that stays ours may be below its position.
        self.committed.retain(|partition, _| positions.contains_key(partition));
        for (partition, offset) in &positions {
            self.committed.entry(partition.clone()).or_insert(*offset);
        }

        positions.extend(fresh);
        self.fetcher.assign(positions);
        Ok(())
    }

    fn on_failure(&mut self, failure: PartitionFailure) -> Result<(), Failure> {
        match failure {
            PartitionFailure::Refused(_, error) => return Err(Failure::from_code(error, None)),
            PartitionFailure::OutOfRange(partition, _) => self.fetcher.seek(partition, self.reset),
            PartitionFailure::Truncated(partition, end) => {
                warn_of_truncation(&partition, end);
                self.fetcher.seek(partition, end);
            }
        }
        Ok(())
    }

    /// Commits what moved, where commits are automatic.
    async fn commit(&mut self) -> Result<(), Failure> {
        if self.commit_interval.is_none() {
            return Ok(());
        }

        let offsets = self.fetcher.offsets_to_commit(&self.pending, &self.committed);
        for (partition, offset) in &offsets {
            if self.committed.get(partition) != Some(offset) {
                self.group.commit(partition, *offset).await?;
            }
        }
        self.committed = offsets;
        Ok(())
    }
}
