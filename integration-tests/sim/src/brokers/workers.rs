//! Workers of the share group. Each fetches one partition for a member, and accepts, rejects and releases its records.

use std::collections::BTreeMap;

use broker_cluster::share::{AckBatch, OPENING_EPOCH};
use proto::kafka::ErrorCode;

use super::asks::Ask;
use super::clients::Role;
use super::disk::entries;
use super::facts::Seen;
use super::group_facts::GroupEvent;
use super::plan::MS;
use super::shares::{LOCK_DURATION, ShareFetch, ShareFetched, finished_offsets};
use super::world::World;

#[derive(Debug)]
pub(super) struct Worker {
    /// the client that sends the member's heartbeats
    member: usize,
    /// the member that has opened the session
    member_id: String,
    session_epoch: i32,
    /// the acquired offsets, with the type of their acknowledgement
    held: BTreeMap<i64, i8>,
}

impl Worker {
    pub(super) fn new(member: usize) -> Self {
        Self {
            member,
            member_id: String::new(),
            session_epoch: OPENING_EPOCH,
            held: BTreeMap::new(),
        }
    }

    /// Forgets the session and its records.
    pub(super) fn reset(&mut self) {
        *self = Self::new(self.member);
    }
}

impl World {
    fn worker(&mut self, at: usize) -> &mut Worker {
        match &mut self.clients[at].role {
            Role::Worker(worker) => worker,
            other => unreachable!("client {at} is {other:?}"),
        }
    }

    pub(super) fn workers_request(&mut self, at: usize) -> Ask {
        let index = self.clients[at].partition.partition;
        let max_records = match self.is_healing {
            true => 100,
            false => *self.rng.pick(&[1, 5, 20]),
        };
        let is_exact = self.rng.chance(50);
        let member = self.worker(at).member;
        let member = self.subscriber(member);
        // a broker keeps one session for each id, and may lead several partitions
        let member_id = format!("{}/{index}", member.id);
        let is_assigned = member.assigned.contains(&index);
        let worker = self.worker(at);
        if worker.member_id != member_id {
            // its predecessor has died with its records, and has closed nothing
            worker.reset();
            worker.member_id.clone_from(&member_id);
        }
        let held = std::mem::take(&mut worker.held).into_iter();
        let acks = held.map(|(offset, kind)| AckBatch {
            first_offset: offset,
            last_offset: offset,
            types: vec![kind],
        });
        let request = ShareFetch {
            member_id,
            session_epoch: worker.session_epoch,
            index,
            acks: acks.collect(),
            max_records: if is_assigned { max_records } else { 0 },
            is_exact,
        };
        worker.session_epoch += 1;
        let offsets = &finished_offsets(&request.acks);
        self.see(&Seen::Group(GroupEvent::Finishes { index, offsets }));
        Ask::ShareFetch(request)
    }

    pub(super) fn worker_answered(&mut self, at: usize, result: Result<ShareFetched, ErrorCode>) {
        let Ok(ShareFetched { offsets, bytes }) = result else {
            return self.restart_session(at);
        };
        if self.misbehaves(15) {
            self.coverage.happened("answer to a worker lost");
            return self.restart_session(at);
        }
        self.clients[at].progress_at = self.now;
        if offsets.is_empty() {
            return self.plan_turn(at, 200 * MS);
        }
        let partition = &self.clients[at].partition.clone();
        let records = &entries(&bytes, 0, i64::MAX);
        self.see(&Seen::Read { partition, records });
        for offset in offsets {
            let kind = if records.iter().all(|(found, _)| *found != offset) {
                AckBatch::GAP
            } else if self.misbehaves(150) {
                AckBatch::RELEASE
            } else if self.misbehaves(50) {
                AckBatch::REJECT
            } else {
                AckBatch::ACCEPT
            };
            self.worker(at).held.insert(offset, kind);
        }
        if self.misbehaves(15) {
            self.coverage.happened("worker died with records");
            return self.restart_session(at);
        }
        let pause = match self.misbehaves(20) {
            true => 2 * LOCK_DURATION,
            false => 80 * MS,
        };
        self.plan_turn(at, pause);
    }
}
