//! Inspects and repairs the damaged partitions of this broker. The logs decide; this task reads, fetches and waits.
//!
//! It takes one partition at a time. A long or throttled repair gets a task of its own, so that it delays no other inspection or handover.

pub(crate) mod copy_check;
pub mod host;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::log::{LogError, PeerAnswer, Repair, RepairOutcome, next_inspection};
use broker_storage::mutants::{self, Mutant};
use broker_storage::shard::{Partition, ShardGone};
use broker_storage::threads::spawn_task;
use proto_runtime::process::pause::pause;
use tokio::sync::{Semaphore, mpsc};
use tracing::debug;

use super::Recovery;
use host::{Host, Sources};

/// A moment, as the time since the broker's start.
type Uptime = Duration;

fn uptime(host: &impl Host) -> Uptime {
    Duration::from_millis(host.uptime_ms())
}

const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(250);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(15);

/// A partition whose damage remains may use one part in this many of the time for further attempts.
const RETRY_TIME_PARTS: u32 = 4;

/// The pause after a round, for each partition that waits for a retry.
const PAUSE_PER_RETRY: Duration = Duration::from_micros(20);

/// Steps of one partition before the others get their turn.
const MAX_STEPS_PER_ROUND: usize = 64;

/// A repair that reads more bytes than this is a long one.
const MAX_QUICK_REPAIR_BYTES: u64 = 16 << 20;
const MAX_LONG_REPAIRS: usize = 2;

/// If a repair has fetched more bytes than this without a result, its partition rests.
const MAX_CHEAP_ATTEMPT_BYTES: u64 = 1 << 20;
const FIRST_REST: Duration = Duration::from_mins(1);
const MAX_REST: Duration = Duration::from_hours(24);

/// The end of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    Whole,
    Damaged,
    /// The log is still damaged, and the round has fetched much to find that out.
    Exhausted,
    NeedsLongRepair,
}

#[derive(Debug, thiserror::Error)]
pub enum RoundError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Gone(#[from] ShardGone),
    #[error(transparent)]
    Cancelled(#[from] tokio::task::JoinError),
}

/// The next attempt for a partition whose damage has remained.
#[derive(Debug, Clone, Copy)]
struct Retry {
    due: Uptime,
    pause: Duration,
}

impl Retry {
    /// Schedules the attempt after one that started at `begun`. The pause doubles, and is longer after a slow retry.
    fn after(last: Option<Self>, begun: Uptime, now: Uptime) -> Self {
        let Some(last) = last else {
            return Self { due: now + FIRST_RETRY_PAUSE, pause: FIRST_RETRY_PAUSE };
        };

        let pause = MAX_RETRY_PAUSE.min(last.pause * 2);
        let min_idle_time = (now - begun) * RETRY_TIME_PARTS;
        Self { due: now + pause.max(min_idle_time.min(FIRST_REST)), pause }
    }
}

/// The pause of a partition whose next attempt would read the same bytes, with the same result. Its leader can still hand over.
#[derive(Debug)]
struct Rest {
    since: Uptime,
    length: Duration,
    /// The state of the other replicas when the attempt began.
    peers: Vec<PeerState>,
}

#[derive(Debug, PartialEq, Eq)]
struct PeerState {
    id: i32,
    is_alive: bool,
    is_in_sync: bool,
}

fn peer_states(host: &impl Host, partition: &TopicPartition) -> Vec<PeerState> {
    let image = host.image();
    let Some(state) = image.partition(&partition.topic, partition.partition) else {
        return Vec::new();
    };
    let describe = |id: &i32| PeerState {
        id: *id,
        is_alive: image.nodes.contains_key(id),
        is_in_sync: state.isr.contains(id),
    };
    state.replicas.iter().map(describe).collect()
}

impl Rest {
    /// The first attempt may have met a replica that was just starting, so it is repeated without a rest.
    fn after(last: Option<Self>, peers: Vec<PeerState>, now: Uptime) -> Self {
        let repeated = last.filter(|last| last.peers == peers);
        let length =
            repeated.map_or(Duration::ZERO, |last| (4 * last.length).clamp(FIRST_REST, MAX_REST));
        Self { since: now, length, peers }
    }

    fn continues(&self, peers: &[PeerState], now: Uptime) -> bool {
        now - self.since < self.length && self.peers == peers
    }
}

/// Starts the task. To be called once, within a tokio runtime.
pub fn start(recovery: &Arc<Recovery>) {
    spawn_task(run(recovery.clone()));
}

/// The result of a long repair's task.
struct LongRound {
    partition: TopicPartition,
    begun: Uptime,
    peers: Vec<PeerState>,
    round: Round,
}

/// A repair with a task of its own.
pub struct LongRepair {
    partition: TopicPartition,
    turns: Arc<Semaphore>,
    results: mpsc::Sender<LongRound>,
}

impl LongRepair {
    pub async fn run(self, host: impl Host) {
        let Self { partition, turns, results } = self;
        let turn = turns.acquire().await;
        let begun = uptime(&host);
        let peers = peer_states(&host, &partition);

        let mut sources = host.new_sources();
        let mut healer =
            Healer { host: &host, partition: &partition, sources: &mut sources, is_long: true };
        let round = healer.run_round().await.unwrap_or_else(|error| {
            debug!("[{partition}] The repair is retried: {error}");
            Round::Damaged
        });

        drop((sources, turn));
        // The receiver ends only together with this task.
        let _ = results.send(LongRound { partition, begun, peers, round }).await;
    }
}

/// Runs one round after another, until the shards stop.
pub async fn run<H: Host>(host: H) {
    let board = host.damage();
    let mut retries: BTreeMap<TopicPartition, Retry> = BTreeMap::new();
    let mut rests: BTreeMap<TopicPartition, Rest> = BTreeMap::new();
    let mut long: BTreeMap<TopicPartition, H::Task> = BTreeMap::new();
    let turns = Arc::new(Semaphore::new(MAX_LONG_REPAIRS));
    let (results, mut long_rounds) = mpsc::channel(MAX_LONG_REPAIRS);
    loop {
        let mut sources = host.new_sources();
        let mut former = std::mem::take(&mut retries);
        for (partition, has_new_work) in board.take_partitions() {
            let last = if has_new_work { None } else { former.remove(&partition) };
            if let Some(waiting) = last.filter(|retry| uptime(&host) < retry.due) {
                retries.insert(partition, waiting);
                continue;
            }

            if has_new_work {
                rests.remove(&partition);
            }
            let peers = peer_states(&host, &partition);
            let is_resting =
                rests.get(&partition).is_some_and(|rest| rest.continues(&peers, uptime(&host)));

            let begun = uptime(&host);
            let mut healer = Healer {
                host: &host,
                partition: &partition,
                sources: &mut sources,
                is_long: false,
            };
            let round = if is_resting || long.contains_key(&partition) {
                healer.inspect_and_hand_over().await.map(|()| Round::Damaged)
            } else {
                healer.run_round().await
            };
            match round {
                Ok(Round::Whole) => continue,
                Ok(Round::Damaged) => {}
                Ok(Round::Exhausted) => {
                    let rest = Rest::after(rests.remove(&partition), peers, uptime(&host));
                    rests.insert(partition.clone(), rest);
                }
                Ok(Round::NeedsLongRepair) => {
                    let repair = LongRepair {
                        partition: partition.clone(),
                        turns: turns.clone(),
                        results: results.clone(),
                    };
                    long.insert(partition.clone(), host.start(repair));
                }
                Err(RoundError::Gone(_) | RoundError::Cancelled(_)) => return,
                Err(error) => debug!("[{partition}] The repair is retried: {error}"),
            }

            if !mutants::is_active(Mutant::RepairOnce) {
                retries.insert(partition, Retry::after(last, begun, uptime(&host)));
            }
        }
        drop(sources);
        rests.retain(|partition, _| retries.contains_key(partition));

        // Each round visits all damaged partitions. With thousands of them, it has to serve more than one.
        let waiting = u32::try_from(retries.len()).unwrap_or(u32::MAX);
        pause(PAUSE_PER_RETRY * waiting).await;

        let due = retries.values().map(|retry| retry.due).min();
        tokio::select! {
            biased;
            Some(LongRound { partition, begun, peers, round }) = long_rounds.recv() => {
                long.remove(&partition);
                if round == Round::Exhausted {
                    let rest = Rest::after(rests.remove(&partition), peers, uptime(&host));
                    rests.insert(partition.clone(), rest);
                }
                retries.entry(partition).and_modify(|last| *last = Retry::after(Some(*last), begun, uptime(&host)));
            }
            () = board.wait_for_change() => {}
            () = pause(due.unwrap_or_default().saturating_sub(uptime(&host))), if due.is_some() => {}
        }
    }
}

/// One round on one partition.
struct Healer<'a, H: Host> {
    host: &'a H,
    partition: &'a TopicPartition,
    sources: &'a mut H::Sources,
    /// The round has a task of its own, so it may take any time.
    is_long: bool,
}

impl<H: Host> Healer<'_, H> {
    async fn on_shard<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, RoundError> {
        self.host.on_shard(self.partition, work).await
    }

    /// Inspects the suspect segments, and tries each repair once.
    async fn run_round(&mut self) -> Result<Round, RoundError> {
        let mut offset = 0;
        let mut wasted_bytes = 0;
        for _ in 0..MAX_STEPS_PER_ROUND {
            self.inspect_and_hand_over().await?;
            let Some(repair) = self.plan_repair(offset).await? else {
                break;
            };
            let Some((outcome, fetched_bytes)) = self.run_repair(repair).await? else {
                return Ok(Round::NeedsLongRepair);
            };
            if let RepairOutcome::Stalled { next_offset } = outcome {
                offset = next_offset;
                wasted_bytes = fetched_bytes.max(wasted_bytes);
            }
        }

        if self.on_shard(|hosted| Ok(hosted.settle_damage())).await? {
            return Ok(Round::Whole);
        }
        Ok(if wasted_bytes > MAX_CHEAP_ATTEMPT_BYTES { Round::Exhausted } else { Round::Damaged })
    }

    /// Inspects the suspect segments. A leader that still cannot serve then hands over, also if an inspection has failed.
    async fn inspect_and_hand_over(&mut self) -> Result<(), RoundError> {
        let mut inspected = Ok(true);
        for _ in 0..MAX_STEPS_PER_ROUND {
            inspected = self.inspect_next().await;
            if !matches!(inspected, Ok(true)) {
                break;
            }
        }

        let offsets = self.on_shard(|hosted| Ok(hosted.offsets_to_hand_over())).await?;
        let intact = self.find_successors(&offsets).await;
        self.on_shard(move |hosted| {
            hosted.ask_handover(intact);
            Ok(())
        })
        .await?;
        inspected.map(drop)
    }

    /// Returns the replicas in sync that serve the first of these offsets that any of them serves.
    async fn find_successors(&mut self, offsets: &[i64]) -> Vec<BrokerId> {
        let image = self.host.image();
        let state = image.partition(&self.partition.topic, self.partition.partition);
        let mut peers = state.map(|state| BrokerId::list(&state.isr)).unwrap_or_default();
        peers.retain(|peer| *peer != self.host.id());

        let mut intact = Vec::new();
        for &offset in offsets {
            for &peer in &peers {
                let answer =
                    self.sources.ask_once(peer, self.partition, &(offset..offset + 1)).await;
                if answer.is_some_and(|answer| answer.can_serve()) {
                    intact.push(peer);
                }
            }
            if !intact.is_empty() {
                break;
            }
        }
        intact
    }

    /// Returns whether there was a segment to inspect.
    async fn inspect_next(&self) -> Result<bool, RoundError> {
        let Some(inspection) = self.on_shard(|hosted| Ok(next_inspection(&hosted.log))).await?
        else {
            return Ok(false);
        };

        // Consumers wait for the result, so it reads as fast as it can.
        let findings = self.host.on_disk(move || inspection.run(&mut |_bytes| true)).await??;
        self.on_shard(move |hosted| {
            hosted.apply_findings(findings);
            Ok(true)
        })
        .await
    }

    async fn plan_repair(&self, offset: i64) -> Result<Option<Repair>, RoundError> {
        let Some(peers) = self.other_replicas() else {
            return Ok(None);
        };
        let (room, now_ms) = (self.host.room(), self.host.wall_ms());
        self.on_shard(move |hosted| hosted.plan_repair(offset, &peers, room, now_ms)).await
    }

    /// Returns the other replicas, the leader and those in sync first. `None`: they are not known yet, which must not count as none.
    fn other_replicas(&self) -> Option<Vec<BrokerId>> {
        let image = self.host.image();
        let state = image.partition(&self.partition.topic, self.partition.partition)?;
        if !state.replicas.contains(&self.host.id().get()) {
            return None;
        }

        let mut others = state.replicas.clone();
        others.retain(|id| *id != self.host.id().get());
        others.sort_by_key(|id| (*id != state.leader, !state.isr.contains(id)));
        Some(BrokerId::list(&others))
    }

    /// Returns the outcome and the number of fetched bytes, or `None` if the repair needs a task of its own.
    async fn run_repair(
        &mut self,
        mut repair: Repair,
    ) -> Result<Option<(RepairOutcome, u64)>, RoundError> {
        if !self.is_long && repair.bytes() > MAX_QUICK_REPAIR_BYTES {
            return Ok(None);
        }

        self.host.on_planned(self.partition, &repair);
        let mut fetched_bytes = 0;
        while let Some((peer, wanted)) = repair.question() {
            let answer = if self.is_long {
                self.sources.ask_patiently(peer, self.partition, &wanted).await
            } else if let Some(answer) = self.sources.ask_once(peer, self.partition, &wanted).await
            {
                answer
            } else {
                return Ok(None);
            };
            if let PeerAnswer::Records(records) = &answer {
                fetched_bytes += records.bytes.len() as u64;
            }

            repair = self
                .host
                .on_disk(move || {
                    repair.on_answer(answer);
                    repair
                })
                .await?;
        }

        let repaired = self.host.on_disk(move || repair.finish()).await?;
        let now_ms = self.host.wall_ms();
        let outcome = self.on_shard(move |hosted| hosted.finish_repair(repaired, now_ms)).await?;
        self.host.on_finished(self.partition, &outcome);
        Ok(Some((outcome, fetched_bytes)))
    }
}
