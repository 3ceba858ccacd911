//! A fetcher without its task and its connection: a simulator carries the messages and has the clock.

use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::FlushJob;
use broker_storage::partition::follower::{EpochEnd, LeaderFeatures};
use broker_storage::shard::{SimShard, Throttle, Window};
use proto::kafka::messages::fetch::{FetchRequest, FetchResponse};
use proto::kafka::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::apply::{Done, Work, apply};
use super::followers::{Followers, Step};
use super::offset_queries::{Asked, Question};

/// Fetches name topics, not their ids.
const VERSION: i16 = 12;
const VERSION_WITHOUT_EPOCHS: i16 = 11;
const MAX_BYTES: i32 = 1 << 20;

/// Request to the leader.
#[derive(Debug)]
pub enum Request {
    /// where the epoch `asked` ends
    EndOfEpoch {
        partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        asked: LeaderEpoch,
    },
    /// where the log starts and ends
    Bounds(TopicPartition, LeaderEpoch),
    Fetch(FetchRequest),
}

/// The answer to a question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderAnswer {
    /// -1 if absent
    EndOfEpoch {
        epoch: i32,
        end: i64,
    },
    Bounds {
        start: i64,
        end: i64,
    },
}

/// A change of a log whose records are not on the disk yet.
struct Unsynced {
    partition: TopicPartition,
    job: FlushJob,
    /// `None` once the partition has got another role. Its sync still ends.
    step: Option<(Step, Done)>,
}

pub struct SimFetcher {
    followers: Followers,
    replica: BrokerId,
    leader: LeaderFeatures,
    /// without a limit
    throttle: Throttle,
    /// when the simulator's clock showed 0
    zero: Instant,
    /// See [`Self::defer_syncs`].
    defers_syncs: bool,
    unsynced: Vec<Unsynced>,
}

impl SimFetcher {
    #[allow(clippy::disallowed_methods, reason = "only times between two moments count")]
    pub fn new(replica: BrokerId, leader: LeaderFeatures, longest_pause: Duration) -> Self {
        let mut followers = Followers::new(format!("[ReplicaFetcher replicaId={replica}]"));
        followers.longest_pause = longest_pause;
        Self {
            followers,
            replica,
            leader,
            throttle: Throttle::new(Window::default()),
            zero: Instant::now(),
            defers_syncs: false,
            unsynced: Vec::new(),
        }
    }

    /// Lets each sync last until [`Self::end_syncs`]. Otherwise it ends within the step that needs it.
    pub fn defer_syncs(&mut self) {
        self.defers_syncs = true;
    }

    /// Whether the fetcher waits for its disk. It fetches no partition meanwhile.
    pub fn is_syncing(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// Runs the deferred syncs, and finishes the steps that have waited for them.
    pub fn end_syncs(&mut self, shard: &mut SimShard, now_ms: u64) {
        let now = self.instant_at(now_ms);
        let time = i64::try_from(now_ms).unwrap_or(i64::MAX);
        for Unsynced { partition, job, step } in std::mem::take(&mut self.unsynced) {
            let (ticket, result) = (job.ticket(), job.run());
            let synced = shard
                .run_on(&partition, move |hosted| hosted.log.on_flush_done(ticket, result, time));
            if let Some((step, done)) = step {
                self.followers.on_step_done(partition, step, synced.map(|()| done), now);
            }
        }
    }

    /// A real fetcher takes its orders after the sync, and an order discards the state that the step has left.
    fn forget_unsynced_step(&mut self, partition: &TopicPartition) {
        for unsynced in self.unsynced.iter_mut().filter(|one| one.partition == *partition) {
            unsynced.step = None;
        }
    }

    fn instant_at(&self, now_ms: u64) -> Instant {
        self.zero + Duration::from_millis(now_ms)
    }

    pub fn follow(&mut self, partition: TopicPartition, leader_epoch: LeaderEpoch) {
        self.forget_unsynced_step(&partition);
        self.followers.follow(partition, Uuid::ZERO, leader_epoch);
        self.followers.refresh_topic_ids();
    }

    pub fn leave(&mut self, partition: &TopicPartition) {
        self.forget_unsynced_step(partition);
        self.followers.leave(partition);
        self.followers.refresh_topic_ids();
    }

    pub fn is_empty(&self) -> bool {
        self.followers.is_empty()
    }

    /// When a partition is to be looked at that is left alone now.
    pub fn resumes_ms(&self) -> Option<u64> {
        let at = self.followers.next_resumes()?;
        u64::try_from(at.duration_since(self.zero).as_millis()).ok()
    }

    /// The connection is gone: the next one begins a new session.
    pub fn on_disconnected(&mut self) {
        self.followers.session.reset();
    }

    /// Does what can be done here; what is to be sent then. Nothing: all partitions are left alone for now.
    pub fn next_requests(&mut self, shard: &mut SimShard, now_ms: u64) -> Vec<Request> {
        self.followers.resume(self.instant_at(now_ms));
        if self.followers.is_empty() || self.is_syncing() {
            return Vec::new();
        }

        self.followers.watch_room(shard.room_generation());
        self.followers.begin_session();
        while let Some(todo) = self.followers.next_work(self.leader) {
            self.apply(todo.works, shard, now_ms);
            if !todo.asked.is_empty() {
                let mut asked: Vec<_> = todo.asked;
                asked.sort_by(|a, b| a.partition.cmp(&b.partition));
                return asked.into_iter().map(to_request).collect();
            }
            if self.is_syncing() {
                return Vec::new();
            }
        }

        let now = self.instant_at(now_ms);
        let changes = self.followers.session_changes(self.leader, MAX_BYTES, &self.throttle, now);
        let Some(changes) = changes else {
            return Vec::new();
        };

        let version = if self.leader.compares_on_fetch { VERSION } else { VERSION_WITHOUT_EPOCHS };
        let mut request =
            FetchRequest { replica_id: self.replica.get(), ..FetchRequest::default() };
        self.followers.session.fill_request(version, changes, &mut request);
        for topic in &mut request.topics {
            topic.partitions.sort_by_key(|p| p.partition);
        }
        vec![Request::Fetch(request)]
    }

    pub fn on_fetch_response(&mut self, answer: FetchResponse, shard: &mut SimShard, now_ms: u64) {
        let session = &mut self.followers.session;
        if session.on_response(answer.error_code, answer.session_id).is_err() {
            return;
        }

        let mut works = Vec::new();
        for topic in answer.responses {
            for data in topic.partitions {
                let partition = TopicPartition::new(&topic.topic, data.partition_index);
                let now = self.instant_at(now_ms);
                if let Some(work) = self.followers.read(&partition, data, now) {
                    works.push((partition, work));
                }
            }
        }
        self.apply(works, shard, now_ms);
    }

    /// The leader has answered a question.
    pub fn on_offset_answer(
        &mut self,
        partition: TopicPartition,
        answer: Result<LeaderAnswer, ErrorCode>,
        shard: &mut SimShard,
        now_ms: u64,
    ) {
        let work = match answer {
            Ok(LeaderAnswer::EndOfEpoch { epoch, end }) => {
                Work::CutByEpoch(EpochEnd::from_wire(epoch, end))
            }
            Ok(LeaderAnswer::Bounds { start, end }) => Work::CutToBounds { start, end },
            Err(code) => {
                let now = self.instant_at(now_ms);
                return self.followers.on_refused(&partition, code, now);
            }
        };
        self.apply(vec![(partition, work)], shard, now_ms);
    }

    fn apply(&mut self, mut works: Vec<(TopicPartition, Work)>, shard: &mut SimShard, now_ms: u64) {
        works.sort_by(|a, b| a.0.cmp(&b.0));
        let now = self.instant_at(now_ms);
        for (partition, work) in works {
            let Some(epoch) = self.followers.leader_epoch(&partition) else {
                continue;
            };

            let step = Step::from_work(&work);
            let time = i64::try_from(now_ms).unwrap_or(i64::MAX);
            let defers_syncs = self.defers_syncs;
            let applied = shard.run_on(&partition, move |hosted| {
                let done = apply(hosted, epoch, work, time)?;
                if done.needs_sync && !defers_syncs {
                    hosted.log.flush(time)?;
                }
                let job = if done.needs_sync { hosted.log.flush_job()? } else { None };
                Ok((done, job))
            });

            match applied {
                Ok((done, Some(job))) => {
                    self.unsynced.push(Unsynced { partition, job, step: Some((step, done)) });
                }
                applied => {
                    let done = applied.map(|(done, _)| done);
                    self.followers.on_step_done(partition, step, done, now);
                }
            }
        }
    }
}

fn to_request(asked: Asked) -> Request {
    match asked.question {
        Question::EndOfEpoch(epoch) => Request::EndOfEpoch {
            partition: asked.partition,
            leader_epoch: asked.leader_epoch,
            asked: epoch,
        },
        Question::Bounds => Request::Bounds(asked.partition, asked.leader_epoch),
    }
}
