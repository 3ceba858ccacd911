//! Finds and acquires the records of a ShareFetch, and waits for them. Mirrors `DelayedShareFetch`.
//!
//! A round asks the machine for the offsets, reads the logs there, scans the headers, and acquires. No lock is held between
//! these steps. So another member may acquire the same records first, and the next round begins.
#![allow(clippy::disallowed_methods, reason = "measures how long requests wait")]

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::share::scan::{ScanLimit, Scanned, scan};
use broker_cluster::share::{
    AcquireLimit, Acquired, PartitionKey, Position, Refusal, SessionId, ShareLeader,
};
use broker_common::config::group::{GroupSettings, ShareIsolationLevel, ShareOffsetReset};
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::file::{MAX_COPIED_BYTES, read_cached};
use broker_storage::log::{Isolation, LogError, ReadPlan};
use broker_storage::shard::{OffsetQuery, OffsetsFound, ReadItem, ReadWait, ShardGone};
use bytes::Bytes;
use proto::kafka::{ErrorCode, Records, Region};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};

use super::session::{PendingAcks, check_led, denied_topics};
use crate::handlers::Call;
use crate::handlers::request::offload;
use crate::handlers::security::access::DeniedNames;
use crate::handlers::settings::group_configs;
use crate::service::coordinators::share::Confirmation;

/// A read with `read_committed` lists the aborted transactions of all its bytes.
const MAX_READ_COMMITTED_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, Copy)]
pub(super) struct FetchLimits {
    pub(super) max_bytes: usize,
    pub(super) min_bytes: usize,
    pub(super) max_records: i64,
    pub(super) is_exact: bool,
    pub(super) max_wait: Duration,
}

/// Records that are acquired, and may be sent once they are confirmed.
pub(super) struct Delivery {
    pub(super) key: PartitionKey,
    pub(super) at: TopicPartition,
    pub(super) acquired: Vec<Acquired>,
    pub(super) records: Records,
    pub(super) confirmation: Confirmation,
}

pub(super) struct Outcome {
    pub(super) acks: PendingAcks,
    pub(super) deliveries: Vec<Delivery>,
    pub(super) errors: BTreeMap<PartitionKey, Refusal>,
}

/// A partition that this broker leads.
#[derive(Clone)]
struct Led {
    key: PartitionKey,
    at: TopicPartition,
    leader_epoch: LeaderEpoch,
}

/// The work of one round.
struct Round {
    /// with their offsets
    readable: Vec<(Led, i64)>,
    without_start: Vec<Led>,
    /// partitions whose group the coordinator does not know
    without_group: Vec<PartitionKey>,
    changed: watch::Receiver<()>,
}

/// Bytes that a read has found.
struct Found {
    led: Led,
    read_offset: i64,
    plan: ReadPlan,
}

pub(super) struct Acquisition {
    session: SessionId,
    /// the partitions without an error, in the order in which they get records
    keys: Vec<PartitionKey>,
    limits: FetchLimits,
    pub(super) settings: GroupSettings,
    outcome: Outcome,
    /// The answer does not wait any longer: a partition has failed, or the client is over its quota.
    is_urgent: bool,
}

impl Acquisition {
    pub(super) fn new(
        session: SessionId,
        keys: Vec<PartitionKey>,
        acks: PendingAcks,
        limits: FetchLimits,
        settings: GroupSettings,
    ) -> Self {
        Self {
            session,
            keys,
            limits,
            settings,
            outcome: Outcome { acks, deliveries: Vec::new(), errors: BTreeMap::new() },
            is_urgent: false,
        }
    }

    /// Acquires records, and starts the write of the acknowledgements.
    pub(super) async fn run(mut self, call: &Call) -> Result<Outcome, ShardGone> {
        let deadline = Instant::now() + self.limits.max_wait;
        let denied = denied_topics(call, &call.broker.metadata.load(), self.keys.iter());
        let mut is_first = true;
        while let Some(mut round) = self.begin_round(call, &denied) {
            // As in Java, errors from the outset do not end the wait. They may last, and the client would spin.
            self.is_urgent &= !is_first;

            // the first round does not wait, because the acknowledgements are stored with its records
            let is_quick = is_first || self.is_urgent || !round.without_start.is_empty();
            let until = if is_quick { Instant::now() } else { deadline };
            is_first = false;

            let has_chosen = self.choose_starts(call, &round.without_start).await?;
            let found = tokio::select! {
                biased;
                found = self.read(call, round.readable, until) => found?,
                // Records may have become available before the offsets of this read, so the next round asks again.
                _ = round.changed.changed(), if !is_quick => Vec::new(),
            };
            let scanned = self.scan_all(call, found, deadline).await?;
            self.acquire(call, scanned);

            // The locks of acquired records begin with their write, so the answer waits for no further ones.
            if self.is_urgent || !self.outcome.deliveries.is_empty() {
                break;
            }

            // A partition that has just got its start offset is read once, even after the deadline.
            if Instant::now() >= deadline && !has_chosen {
                // Only now is a missing group an error: a heartbeat could have created it during the wait.
                let why = "The group is not a share group with members or offsets.";
                let refusal = Refusal::new(ErrorCode::UNKNOWN_SERVER_ERROR, why);
                (self.outcome.errors)
                    .extend(round.without_group.into_iter().map(|key| (key, refusal.clone())));
                break;
            }
        }

        // A request without any round has not started the write of its acknowledgements yet.
        call.broker.coordinators.shares().with(|state, now_ms| {
            self.outcome.acks.store(state, now_ms, &self.session);
        });
        Ok(self.outcome)
    }

    fn fail(&mut self, key: PartitionKey, refusal: impl Into<Refusal>) {
        self.outcome.errors.insert(key, refusal.into());
        self.is_urgent = true;
    }

    /// Returns `None` if the session has ended, or no partition is left.
    fn begin_round(&mut self, call: &Call, denied: &DeniedNames) -> Option<Round> {
        let image = call.broker.metadata.load();
        let mut partitions = Vec::with_capacity(self.keys.len());
        for key in std::mem::take(&mut self.keys) {
            match check_led(call, &image, denied, key) {
                Ok((at, leader_epoch)) => partitions.push(Led { key, at, leader_epoch }),
                Err(code) => self.fail(key, code),
            }
        }

        self.keys = partitions.iter().map(|led| led.key).collect();
        if partitions.is_empty() {
            return None;
        }

        call.broker.coordinators.shares().with(|state, now_ms| {
            let mut readable = Vec::new();
            let mut without_start = Vec::new();
            let mut without_group = Vec::new();
            for led in partitions {
                let key = led.key;
                let epoch = led.leader_epoch;
                match state.leader.position(now_ms, &self.session, key, epoch)? {
                    Position::At(offset) => readable.push((led, offset)),
                    Position::WithoutStart => without_start.push(led),
                    Position::Blocked => {}
                    Position::Refused(ErrorCode::GROUP_ID_NOT_FOUND) => without_group.push(key),
                    Position::Refused(_) => self.fail(key, ErrorCode::NOT_LEADER_OR_FOLLOWER),
                    Position::OverLimit => self.fail(key, ShareLeader::over_limit_refusal()),
                }
            }

            self.keys.retain(|key| !self.outcome.errors.contains_key(key));
            (!self.keys.is_empty()).then(|| Round {
                readable,
                without_start,
                without_group,
                changed: state.watch_group(&self.session.group),
            })
        })
    }

    /// Applies `share.auto.offset.reset`. Returns whether a partition has got its start offset.
    async fn choose_starts(&mut self, call: &Call, partitions: &[Led]) -> Result<bool, ShardGone> {
        if partitions.is_empty() {
            return Ok(false);
        }

        // The choice is final, so outdated settings would skip records or deliver aborted ones.
        if let Some(now) = group_configs::read_current_settings(call, &self.session.group).await {
            self.settings.share_auto_offset_reset = now.share_auto_offset_reset;
            self.settings.share_isolation_level = now.share_isolation_level;
        }

        let latest = OffsetQuery::Latest(Isolation::HighWatermark);
        let query = match self.settings.share_auto_offset_reset {
            ShareOffsetReset::Latest => latest,
            ShareOffsetReset::Earliest => OffsetQuery::Earliest,
            ShareOffsetReset::ByDuration(age_ms) => {
                let since = proto_runtime::process::clock::now_ms().saturating_sub(age_ms);
                OffsetQuery::At(since.max(0), Isolation::HighWatermark)
            }
        };

        // The end counts if no record is new enough. It is read first, so a record that arrives meanwhile is not skipped.
        let ends = list_offsets(call, partitions, latest).await?;
        let starts = list_offsets(call, partitions, query).await?;
        let mut has_chosen = false;
        call.broker.coordinators.shares().with(|state, now_ms| {
            for ((led, start), end) in partitions.iter().zip(starts).zip(ends) {
                match start.transpose().or(end.transpose()) {
                    Some(Ok(offset)) => {
                        (state.leader).set_start(now_ms, &self.session, led.key, offset);
                        has_chosen = true;
                    }
                    Some(Err(code)) => self.fail(led.key, code),
                    None => self.fail(led.key, ErrorCode::OFFSET_NOT_AVAILABLE),
                }
            }
        });
        Ok(has_chosen)
    }

    /// Reads the logs. Waits until they have `min_bytes`, or until the given time.
    async fn read(
        &mut self,
        call: &Call,
        partitions: Vec<(Led, i64)>,
        until: Instant,
    ) -> Result<Vec<Found>, ShardGone> {
        let max_wait = until.saturating_duration_since(Instant::now());
        if partitions.is_empty() {
            if !max_wait.is_zero() {
                sleep_until(until).await;
            }
            return Ok(Vec::new());
        }

        let limits = self.limits;
        let (isolation, max_bytes) = match self.settings.share_isolation_level {
            ShareIsolationLevel::ReadUncommitted => (Isolation::HighWatermark, limits.max_bytes),
            ShareIsolationLevel::ReadCommitted => {
                let max_bytes = limits.max_bytes.min(MAX_READ_COMMITTED_BYTES);
                (Isolation::TxnCommitted, max_bytes.max(limits.min_bytes))
            }
        };

        let item = |(led, offset): &(Led, i64)| ReadItem {
            partition: led.at.clone(),
            offset: *offset,
            max_bytes,
            isolation,
            leader_epoch: led.leader_epoch.known(),
            last_fetched_epoch: None,
            follower: None,
            any_replica: false,
            near: None,
            min_one_batch: true,
        };

        let items = partitions.iter().map(item).collect();
        let wait = ReadWait { min_bytes: limits.min_bytes.max(1), max_wait };
        let plans = call.broker.shards().read(items, Some(wait)).await?;
        let mut found = Vec::new();
        for ((led, read_offset), plan) in partitions.into_iter().zip(plans) {
            match plan {
                Ok(plan) if read_offset >= plan.offsets.high_watermark => {}
                Ok(plan) => found.push(Found { led, read_offset, plan }),
                Err(LogError::OffsetOutOfRange { start, end, .. }) => {
                    call.broker.coordinators.shares().with(|state, now_ms| {
                        (state.leader).on_out_of_range(
                            now_ms,
                            &self.session,
                            led.key,
                            read_offset,
                            start..end,
                        );
                    });
                }
                Err(error) => {
                    debug!("share fetch from {}: {error}", led.at);
                    self.fail(led.key, error.code());
                }
            }
        }
        Ok(found)
    }

    /// Scans as many of the plans as the request's limits need.
    async fn scan_all(
        &mut self,
        call: &Call,
        found: Vec<Found>,
        deadline: Instant,
    ) -> Result<Vec<(Found, Scanned)>, ShardGone> {
        let bytes: usize = found.iter().map(|one| one.plan.len).sum();
        // A read ends with its segment, so a wait would add no bytes to one that has further segments.
        let is_enough = bytes == 0
            || bytes >= self.limits.min_bytes
            || found.iter().any(|one| one.plan.more_segments);
        let mut all = Vec::new();
        if !is_enough && Instant::now() < deadline {
            return Ok(all);
        }

        let mut max_records = self.limits.max_records;
        let mut max_bytes = self.limits.max_bytes;
        for one in found {
            if max_records <= 0 || max_bytes == 0 {
                break;
            }

            let Led { key, leader_epoch, .. } = one.led;
            let position = call.broker.coordinators.shares().with(|state, now_ms| {
                (state.leader).position(now_ms, &self.session, key, leader_epoch)
            });
            let Some(Position::At(next_offset)) = position else {
                continue;
            };

            // Other members have released earlier records since the read, or have acquired all of it.
            if !(one.read_offset..one.plan.offsets.high_watermark).contains(&next_offset) {
                continue;
            }

            let limit = ScanLimit {
                read_offset: one.read_offset,
                next_offset,
                max_records,
                max_bytes,
                min_one_batch: max_bytes == self.limits.max_bytes,
            };

            match scan_plan(&one.plan, limit).await? {
                Ok(scanned) => {
                    max_records -= scanned.record_count;
                    if scanned.record_count > 0 {
                        max_bytes = max_bytes.saturating_sub(scanned.byte_count());
                    }
                    all.push((one, scanned));
                }
                Err(error) => {
                    warn!("[{}] cannot be read for a share group: {error}", one.led.at);
                    self.fail(key, ErrorCode::KAFKA_STORAGE_ERROR);
                }
            }
        }
        Ok(all)
    }

    /// Acquires records, and starts one write for them and the acknowledgements.
    fn acquire(&mut self, call: &Call, scanned: Vec<(Found, Scanned)>) {
        let mut limit =
            AcquireLimit { max_records: self.limits.max_records, is_exact: self.limits.is_exact };
        let taken = call.broker.coordinators.shares().with(|state, now_ms| {
            let session = &self.session;
            let mut taken = Vec::new();
            for (one, scanned) in scanned {
                let key = one.led.key;
                let slice = &scanned.slice;
                let acquired = state.leader.acquire(now_ms, session, key, slice, limit);
                if let Some((acquired, ticket)) = acquired {
                    let lengths = acquired.iter().map(|a| a.offsets.end - a.offsets.start);
                    limit.max_records -= lengths.sum::<i64>();
                    let bytes = scanned.bytes_of(&acquired);
                    taken.push((one, acquired, bytes, ticket, state.await_ticket(ticket)));
                }
            }

            let sizes = taken.iter().map(|(_, _, at, ..)| (at.end - at.start) as usize);
            if !taken.is_empty() && !call.charge_fetch(|| sizes.sum()) {
                self.is_urgent = true;
                for (.., ticket, _) in taken.drain(..) {
                    state.leader.cancel(now_ms, session, ticket);
                }
            }

            self.outcome.acks.store(state, now_ms, session);
            taken
        });

        let mut copyable = MAX_COPIED_BYTES;
        for (one, acquired, bytes, _, confirmation) in taken {
            let Some(file) = one.plan.file else { continue };
            let position = bytes.start;
            let len = (bytes.end - bytes.start) as usize;
            let copy = (len <= copyable).then(|| read_cached(&file, position, len));
            let records = match copy.flatten() {
                Some(copy) => {
                    copyable -= len;
                    Records::Bytes(copy)
                }
                None => {
                    Records::Region(Region { file, position, len, in_memory: one.plan.in_memory })
                }
            };

            self.outcome.deliveries.push(Delivery {
                key: one.led.key,
                at: one.led.at,
                acquired,
                records,
                confirmation,
            });
        }
    }
}

async fn list_offsets(
    call: &Call,
    partitions: &[Led],
    query: OffsetQuery,
) -> Result<Vec<Result<Option<i64>, ErrorCode>>, ShardGone> {
    let item = |led: &Led| (led.at.clone(), query, led.leader_epoch.known());
    let items = partitions.iter().map(item).collect();
    let found = call.broker.shards().list_offsets(items, false).await?;
    let found = offload::run_deferred_searches(&call.broker, found).await;
    let offset = |found: Result<OffsetsFound, LogError>| match found {
        Ok(OffsetsFound::One(found)) => Ok(found.map(|found| found.offset)),
        Ok(OffsetsFound::Many(_)) => Ok(None),
        Err(error) => Err(error.code()),
    };
    Ok(found.ok_or(ShardGone)?.into_iter().map(offset).collect())
}

/// Scans headers that are in memory on this thread, and others on a thread that may wait for the disk.
async fn scan_plan(plan: &ReadPlan, limit: ScanLimit) -> Result<io::Result<Scanned>, ShardGone> {
    let cached = scan(plan, limit, |position, len| {
        let file = plan.file.as_deref();
        let bytes = file.and_then(|file| read_cached(file, position, len));
        bytes.ok_or_else(|| io::ErrorKind::WouldBlock.into())
    });
    let (Err(_), Some(file)) = (&cached, plan.file.clone()) else {
        return Ok(cached);
    };

    let plan = plan.clone();
    let scan = move || scan(&plan, limit, |position, len| read_at(&file, position, len));
    let scanned = tokio::task::spawn_blocking(scan).await;
    scanned.map_err(|_| ShardGone)
}

fn read_at(file: &Arc<File>, position: u64, len: usize) -> io::Result<Bytes> {
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, position)?;
    Ok(bytes.into())
}
