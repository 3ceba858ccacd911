//! Between brokers: followers' fetches and what leaders answer, and the ISRs that leaders want. What is fetched, cut and
//! proposed is decided by the broker's own code; here it is carried.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use broker_cluster::controller::SubmittedIsrChange;
use broker_cluster::replication::fetch_notes::FetchNotes;
use broker_cluster::replication::sim::{Request, SimFetcher};
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::fetch::session::{Answered, BegunFetch, ReadConditions, Wanted};
use broker_storage::log::{Isolation, LogError, ReadPlan, simulated_sectors};
use broker_storage::partition::follower::LeaderFeatures;
use broker_storage::partition::isr::{ConfirmedIsr, IsrChangeResult};
use broker_storage::shard::{FollowerFetch, IsrEvent, ReadItem, RequestedIsrChange};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::extensions::NO_ROOM_MAX_BYTES;
use proto::kafka::messages::fetch::{
    EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};

use super::asks::{Answer, Ask, Asker, Records};
use super::broker::Commander;
use super::net::{ConnectOutcome, Party, Purpose};
use super::plan::MS;
use super::session::IsrAnswer;
use super::world::{Event, World, id_of, node_of};

/// Of fetches: it names topics, not their ids.
const FETCH_VERSION: i16 = 12;
/// Time that a pending answer gets to arrive when there are new partitions to fetch.
const GRACE: u64 = 10 * MS;
/// Between two tries to have an ISR changed.
const ISR_BACKOFF: u64 = 500 * MS;

/// The fetcher of one leader.
pub(super) struct Following {
    fetcher: SimFetcher,
    conn: Option<u64>,
    is_connected: bool,
    asked: BTreeSet<u64>,
    failures: u32,
    /// The end of the fetcher's syncs is scheduled.
    has_begun_sync: bool,
}

/// A fetch that waits for records.
pub(super) struct Parked {
    asker: Asker,
    fetch: BegunFetch,
    until: u64,
}

#[derive(Default)]
pub(super) struct IsrSender {
    wanted: Vec<RequestedIsrChange>,
    /// these are asked for
    asked: Vec<RequestedIsrChange>,
    conn: Option<u64>,
    /// the controller that it leads to
    controller: BrokerId,
    paused_until: u64,
}

impl World {
    /// Follows `leader` for a partition from now on, or none for [`BrokerId::NONE`].
    pub(super) fn follow(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        leader: BrokerId,
        epoch: LeaderEpoch,
    ) {
        let abilities =
            LeaderFeatures { compares_on_fetch: !self.plan.asks_epochs, knows_epochs: true };
        let backoff = Duration::from_millis(self.plan.limits.replica_fetch_backoff_ms);
        let defers_syncs = self.plan.delays.is_some();
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        for (_, following) in process.following.iter_mut().filter(|(id, _)| **id != leader) {
            following.fetcher.leave(partition);
        }
        if leader.known().is_none() {
            return;
        }
        let id = id_of(node);
        let following = process.following.entry(leader).or_insert_with(|| Following {
            fetcher: SimFetcher::new(id, abilities, backoff),
            conn: None,
            is_connected: false,
            asked: BTreeSet::new(),
            failures: 0,
            has_begun_sync: false,
        });
        if defers_syncs {
            following.fetcher.defer_syncs();
        }
        following.fetcher.follow(partition.clone(), epoch);
        if following.asked.is_empty() {
            self.schedule(self.now, Event::Fetch { node, life, leader });
        } else {
            let at = self.now + GRACE;
            self.schedule(at, Event::InterruptFetch { node, life, leader });
        }
    }

    /// New partitions are not to wait for an answer.
    pub(super) fn interrupt_fetch(&mut self, node: usize, leader: BrokerId) {
        let Some(following) = self.at(node).and_then(|p| p.following.get_mut(&leader)) else {
            return;
        };
        if following.asked.is_empty() {
            return;
        }
        following.asked.clear();
        following.fetcher.on_disconnected();
        if let Some(conn) = following.conn.take() {
            self.hang_up(conn);
        }
        self.fetch(node, leader);
    }

    /// Asks a leader for what is to be asked now.
    pub(super) fn fetch(&mut self, node: usize, leader: BrokerId) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        let (life, epoch) = (process.life, process.epoch);
        let is_known = process.image.nodes.contains_key(&leader.get());
        let Some(following) = process.following.get_mut(&leader) else {
            return;
        };
        if !following.asked.is_empty() || following.fetcher.is_syncing() {
            return;
        }
        if following.fetcher.is_empty() {
            if let Some(conn) = following.conn.take() {
                self.hang_up(conn);
            }
            return;
        }
        let Some(conn) = following.conn else {
            if !is_known {
                return self.fetch_failed(node, leader);
            }
            following.is_connected = false;
            let purpose = Purpose::Fetcher(leader);
            let client = Party::Broker { node, life, purpose };
            let conn = self.dial(client, node_of(leader));
            if let Some(following) = self.at(node).and_then(|p| p.following.get_mut(&leader)) {
                following.conn = Some(conn);
            }
            return;
        };
        if !following.is_connected {
            return;
        }
        let requests = following.fetcher.next_requests(&mut process.shard, now / MS);
        if requests.is_empty() {
            let resumes = following.fetcher.resumes_ms().map(|ms| (ms * MS).max(now + MS));
            if let Some(at) = resumes {
                self.schedule(at, Event::Fetch { node, life, leader });
            }
            return;
        }
        let mut asked = BTreeSet::new();
        for request in requests {
            let ask = match request {
                Request::EndOfEpoch { partition, leader_epoch, asked } => {
                    self.coverage.happened("follower asked where an epoch ends");
                    Ask::EndOfEpoch(partition, leader_epoch, asked)
                }
                Request::Bounds(partition, current) => Ask::Bounds(partition, current),
                Request::Fetch(request) => Ask::Fetch(request, epoch),
            };
            asked.insert(self.ask(conn, ask));
        }
        if let Some(following) = self.at(node).and_then(|p| p.following.get_mut(&leader)) {
            following.asked = asked;
        }
    }

    /// Schedules the end of the syncs for which fetchers have begun to wait.
    pub(super) fn begin_syncs_of_fetchers(&mut self, node: usize) {
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let mut leaders = Vec::new();
        for (leader, following) in &mut process.following {
            if following.fetcher.is_syncing() && !following.has_begun_sync {
                following.has_begun_sync = true;
                leaders.push(*leader);
            }
        }

        for leader in leaders {
            self.coverage.happened("follower waited for its sync");
            let at = self.end_of_sync(node);
            self.schedule(at, Event::FetcherSynced { node, life, leader });
        }
    }

    pub(super) fn fetcher_has_synced(&mut self, node: usize, leader: BrokerId) {
        let now_ms = self.now / MS;
        let Some(process) = self.at(node) else { return };
        let Some(following) = process.following.get_mut(&leader) else {
            return;
        };
        following.has_begun_sync = false;
        following.fetcher.end_syncs(&mut process.shard, now_ms);
        self.fetch(node, leader);
    }

    /// Schedules the retry of a failed fetch after 10 ms, then after twice as long each time.
    fn fetch_failed(&mut self, node: usize, leader: BrokerId) {
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let Some(following) = process.following.get_mut(&leader) else {
            return;
        };
        following.asked.clear();
        following.conn = None;
        following.fetcher.on_disconnected();
        let pause = (10 * MS) << following.failures.min(7);
        following.failures += 1;
        let at = self.now + pause.min(self.plan.limits.replica_fetch_backoff_ms.max(1) * MS);
        self.schedule(at, Event::Fetch { node, life, leader });
    }

    pub(super) fn fetcher_dialled(&mut self, node: usize, leader: BrokerId, tried: ConnectOutcome) {
        if tried != ConnectOutcome::Connected {
            return self.fetch_failed(node, leader);
        }
        if let Some(following) = self.at(node).and_then(|p| p.following.get_mut(&leader)) {
            following.is_connected = true;
        }
        self.fetch(node, leader);
    }

    pub(super) fn fetcher_broken(&mut self, node: usize, leader: BrokerId, conn: u64) {
        let following = self.at(node).and_then(|p| p.following.get_mut(&leader));
        if following.is_some_and(|following| following.conn == Some(conn)) {
            self.fetch_failed(node, leader);
        }
    }

    pub(super) fn fetch_answered(
        &mut self,
        node: usize,
        leader: BrokerId,
        number: u64,
        answer: Answer,
    ) {
        let now_ms = self.now / MS;
        let Some(process) = self.at(node) else { return };
        let Some(following) = process.following.get_mut(&leader) else {
            return;
        };
        if !following.asked.remove(&number) {
            return;
        }
        following.failures = 0;
        let shard = &mut process.shard;
        match answer {
            Answer::Fetched(answer) => following.fetcher.on_fetch_response(answer, shard, now_ms),
            Answer::ToFollower(partition, answer) => {
                following.fetcher.on_offset_answer(partition, answer, shard, now_ms);
            }
            _ => {}
        }
        self.fetch(node, leader);
    }

    // ---- the leader's side -------------------------------------------------------------------------------------

    pub(super) fn fetch_asked(
        &mut self,
        node: usize,
        asker: Asker,
        request: &FetchRequest,
        broker_epoch: BrokerEpoch,
    ) {
        // those that do not compare epochs have none either
        let epoch = if self.plan.asks_epochs { BrokerEpoch::NONE } else { broker_epoch };
        // producers may be faster than such a follower
        let max_bytes = match self.is_healing {
            true => 1 << 20,
            false => self.plan.limits.replica_fetch_max_bytes,
        };
        let item = |wanted: &Wanted| ReadItem {
            partition: TopicPartition::new(topic_of(wanted), wanted.partition),
            offset: wanted.fetch_offset,
            // a follower without room says so by the few bytes that it asks for
            max_bytes: match wanted.max_bytes {
                NO_ROOM_MAX_BYTES => NO_ROOM_MAX_BYTES as usize,
                _ => max_bytes,
            },
            isolation: Isolation::LogEnd,
            leader_epoch: wanted.leader_epoch.known(),
            last_fetched_epoch: wanted.last_fetched_epoch.known(),
            follower: Some(FollowerFetch::new(
                BrokerId(request.replica_id),
                epoch,
                wanted.log_start_offset,
            )),
            any_replica: false,
            near: None,
            min_one_batch: true,
        };
        let wait = self.plan.limits.replica_fetch_wait_max_ms * MS;
        let (now_ms, until) = (self.now / MS, self.now + wait);
        let Some(process) = self.at(node) else { return };
        let (image, life) = (&process.image, process.life);
        let conditions = ReadConditions::new(FETCH_VERSION, request, image);
        let fetch = process.sessions.begin(now_ms, conditions, request, image);
        let items = fetch.wanted.iter().map(|one| (one.slot, item(one)));
        let min_bytes = usize::from(fetch.wanted.len() + fetch.idle > 0);
        process.shard.subscribe(&fetch.round, items.collect(), min_bytes);
        let parked = Parked { asker, fetch, until };
        if !self.answer_fetch(node, parked) {
            self.schedule(until, Event::Parked { node, life });
        }
    }

    /// Answers a fetch, or parks it. Returns whether it is answered.
    fn answer_fetch(&mut self, node: usize, parked: Parked) -> bool {
        let now = self.now;
        // Without notes, followers purge tombstones as Apache's do. The model does not allow that.
        let has_notes = !self.plan.asks_epochs || self.plan.has_compaction();
        let Some(process) = self.at(node) else {
            return true;
        };
        let round = &parked.fetch.round;
        if now >= parked.until {
            round.expire();
        }
        let Poll::Ready(found) = round.poll(&mut task::Context::from_waker(Waker::noop())) else {
            process.parked.push(parked);
            return false;
        };
        let Parked { asker, fetch, .. } = parked;
        let mut found = fetch.context.order_results(fetch.wanted, found.unwrap_or_default());
        process.shard.load_offers(&mut found, usize::MAX);
        let answers = found.into_iter().map(|(wanted, found)| Answered {
            data: data_of(wanted.partition, found.result, wanted.log_start_offset, has_notes),
            is_idle: found.is_idle,
            wanted,
        });
        let sessions = &process.sessions;
        let outcome = sessions.finish(now / MS, fetch.context, answers.collect());
        let responses = outcome.answers.into_iter().map(|one| FetchableTopicResponse {
            topic: one.wanted.topic.unwrap_or_default(),
            partitions: vec![one.data],
            ..FetchableTopicResponse::default()
        });
        let answer = FetchResponse {
            error_code: outcome.error,
            session_id: outcome.session_id,
            responses: responses.collect(),
            ..FetchResponse::default()
        };
        self.answer(asker.0, asker.1, Answer::Fetched(answer));
        true
    }

    /// Answers the fetches that have records, or whose time is over.
    pub(super) fn answer_parked(&mut self, node: usize) {
        let Some(process) = self.at(node) else { return };
        let mut is_any_answered = false;
        for parked in std::mem::take(&mut process.parked) {
            is_any_answered |= self.answer_fetch(node, parked);
        }
        if is_any_answered {
            self.observe(node);
        }
    }

    /// A consumer reads what is committed.
    pub(super) fn read(
        &mut self,
        node: usize,
        partition: TopicPartition,
        offset: i64,
        (leader_epoch, last_epoch): (i32, i32),
        isolation: Isolation,
    ) -> Result<Records, ErrorCode> {
        let process = self.at(node).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        // as with auto.offset.reset=earliest
        let start = process.shard.log_mut(&partition).map_or(0, |log| log.first_offset());
        let (offset, last_epoch) = match offset <= start {
            true => (start, -1),
            false => (offset, last_epoch),
        };
        let item = ReadItem {
            partition: partition.clone(),
            offset,
            max_bytes: 4096,
            isolation,
            leader_epoch: LeaderEpoch(leader_epoch).known(),
            last_fetched_epoch: LeaderEpoch(last_epoch).known(),
            follower: None,
            any_replica: false,
            near: None,
            min_one_batch: true,
        };
        let result = process.shard.read(&mut [item]).pop();
        let plan = result.ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
        let plan = plan.map_err(|e| e.code())?;
        self.judge_served(node, &partition, offset, &plan);
        Ok(Records {
            diverges: plan.diverging.is_some(),
            bytes: bytes_of(&plan),
            aborted: plan.aborted.unwrap_or_default(),
        })
    }

    // ---- ISRs --------------------------------------------------------------------------------------------------

    /// One request at a time: what is wanted meanwhile goes with the next.
    pub(super) fn ask_for_isrs(&mut self, node: usize) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        for event in process.shard.take_isr_events() {
            if let IsrEvent::Wanted(wanted) = event {
                let asked = &wanted.proposal;
                process.leadership.lease.with(|lease, _| {
                    lease.on_isr_proposed(&wanted.partition, asked.partition_epoch, &asked.isr);
                });
                process.isr.wanted.push(wanted);
            }
        }
        let (life, epoch) = (process.life, process.epoch);
        let sender = &mut process.isr;
        if sender.wanted.is_empty() || !sender.asked.is_empty() || now < sender.paused_until {
            return;
        }
        let Some(controller) = process.image.controller_id.map(BrokerId) else {
            return self.isr_broken(node);
        };
        let id = id_of(node);
        let is_here = controller == id;
        if sender.controller != controller {
            sender.controller = controller;
            if let Some(conn) = sender.conn.take() {
                self.hang_up(conn);
                return self.ask_for_isrs(node);
            }
        }
        if !is_here && sender.conn.is_none() {
            // nothing else is begun meanwhile
            sender.paused_until = u64::MAX;
            let purpose = Purpose::Isr;
            let client = Party::Broker { node, life, purpose };
            let conn = self.dial(client, node_of(controller));
            if let Some(process) = self.at(node) {
                process.isr.conn = Some(conn);
            }
            return;
        }
        sender.asked = std::mem::take(&mut sender.wanted);
        let proposals = sender.asked.iter().map(|one| SubmittedIsrChange {
            tp: one.partition.clone(),
            leader_epoch: one.proposal.leader_epoch,
            isr: one.proposal.isr.clone(),
            isr_epochs: Vec::new(),
            recovery: 0,
            version: one.proposal.partition_epoch,
            keeps_refused: false,
        });
        let proposals: Vec<SubmittedIsrChange> = proposals.collect();
        match sender.conn.filter(|_| !is_here) {
            Some(conn) => {
                let ask = Ask::Isr { leader: id, broker_epoch: epoch, proposals };
                self.ask(conn, ask);
            }
            None => self.change_isr(node, Commander::Own, (id, epoch), proposals),
        }
    }

    pub(super) fn isr_dialled(&mut self, node: usize, tried: ConnectOutcome) {
        if tried != ConnectOutcome::Connected {
            return self.isr_broken(node);
        }
        if let Some(process) = self.at(node) {
            process.isr.paused_until = 0;
        }
    }

    /// The controller could not be asked, or has not answered: all is asked for again after a while.
    pub(super) fn isr_broken(&mut self, node: usize) {
        let at = self.now + ISR_BACKOFF;
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let sender = &mut process.isr;
        let mut wanted = std::mem::take(&mut sender.asked);
        wanted.append(&mut sender.wanted);
        sender.wanted = wanted;
        sender.paused_until = at;
        if let Some(conn) = sender.conn.take() {
            self.hang_up(conn);
        }
        self.schedule(at, Event::AskForIsrs { node, life });
    }

    pub(super) fn isrs_answered(&mut self, node: usize, answer: IsrAnswer) {
        let Ok(answers) = answer else {
            return self.isr_broken(node);
        };
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let mut again = Vec::new();
        for (one, answer) in std::mem::take(&mut process.isr.asked).into_iter().zip(answers) {
            let RequestedIsrChange { partition, proposal } = one;
            let answer = answer.map(|(state, version)| ConfirmedIsr {
                leader_epoch: state.leader_epoch,
                partition_epoch: version,
                isr: state.isr,
                has_eligible: state.eligible.is_some(),
            });
            let change = proposal.change.clone();
            let outcome = process
                .shard
                .run_on(&partition, move |hosted| Ok(hosted.on_isr_answer(&proposal, answer)));
            if let Ok(IsrChangeResult::Refused) = outcome {
                process.leadership.lease.with(|lease, _| lease.on_isr_refused(&partition, &change));
            }
            if let Ok(IsrChangeResult::Again(proposal)) = outcome {
                again.push(RequestedIsrChange { partition, proposal });
            }
        }
        if !again.is_empty() {
            process.isr.wanted.splice(0..0, again);
            let at = self.now + ISR_BACKOFF;
            if let Some(process) = self.at(node) {
                process.isr.paused_until = at;
            }
            self.schedule(at, Event::AskForIsrs { node, life });
        }
    }
}

pub(super) fn bytes_of(plan: &ReadPlan) -> Vec<u8> {
    let mut bytes = vec![0; plan.len];
    let read = plan.file.as_ref().map(|file| {
        simulated_sectors::check(file, plan.position..plan.position + plan.len as u64)?;
        file.read_exact_at(&mut bytes, plan.position)
    });
    if read.is_none_or(|read| read.is_err()) {
        bytes.clear();
    }
    bytes
}

fn topic_of(wanted: &Wanted) -> &str {
    wanted.topic.as_deref().unwrap_or_default()
}

/// Returns the answer to a replica whose log starts at `readers_start`.
pub(super) fn data_of(
    partition_index: i32,
    result: Result<ReadPlan, LogError>,
    readers_start: i64,
    has_notes: bool,
) -> PartitionData {
    let notes = match &result {
        _ if !has_notes => FetchNotes::default(),
        Ok(plan) => FetchNotes::for_plan(plan, readers_start),
        Err(error) => FetchNotes::for_error(error),
    };
    let plan = match result {
        Ok(plan) => plan,
        Err(e) => {
            return PartitionData {
                partition_index,
                error_code: e.code(),
                high_watermark: -1,
                unknown_tags: notes.to_tags(),
                ..PartitionData::default()
            };
        }
    };
    PartitionData {
        partition_index,
        high_watermark: plan.offsets.high_watermark,
        log_start_offset: plan.offsets.log_start,
        records: Bytes::from(bytes_of(&plan)).into(),
        unknown_tags: notes.to_tags(),
        diverging_epoch: plan.diverging.map_or_else(Default::default, |end| EpochEndOffset {
            epoch: end.epoch.get(),
            end_offset: end.end_offset,
            ..EpochEndOffset::default()
        }),
        ..PartitionData::default()
    }
}
