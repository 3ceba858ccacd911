//! Delivery to share groups: sessions, ShareFetch and ShareAcknowledge.

use harness::proc::wait_until;
use proto::kafka::messages::share_acknowledge::{self as acknowledge, ShareAcknowledgeRequest};
use proto::kafka::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use proto::kafka::{ErrorCode, Uuid};
use proto::records::Batches;

use super::{Side, configs, shares};

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

/// The first offset, the last offset, and one type or one for each offset.
type Acknowledgement<'a> = (i64, i64, &'a [i8]);

/// A member's session for partition 0 of a topic.
#[derive(Clone)]
pub(super) struct Session {
    group: &'static str,
    member: Uuid,
    topic_id: Uuid,
    epoch: i32,
    version: i16,
}

impl Session {
    pub(super) fn new(group: &'static str, member: u8, topic_id: Uuid) -> Self {
        Self { group, member: Uuid([member; 16]), topic_id, epoch: 0, version: 2 }
    }

    fn with_epoch(&self, epoch: i32) -> Self {
        Self { epoch, ..self.clone() }
    }

    fn request(&self, acknowledgements: &[Acknowledgement<'_>]) -> ShareFetchRequest {
        let batch =
            |&(first_offset, last_offset, types): &Acknowledgement<'_>| AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types: types.to_vec(),
                ..Default::default()
            };
        ShareFetchRequest {
            group_id: Some(self.group.into()),
            member_id: Some(self.member.to_string().into()),
            share_session_epoch: self.epoch,
            max_wait_ms: 100,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            topics: vec![FetchTopic {
                topic_id: self.topic_id,
                partitions: vec![FetchPartition {
                    acknowledgement_batches: acknowledgements.iter().map(batch).collect(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn call(&mut self, side: &mut Side, request: &ShareFetchRequest) -> ShareFetchResponse {
        let answer = side.call(self.version, request);
        self.epoch += i32::from(answer.error_code == ErrorCode::NONE);
        answer
    }

    /// Fetches once. Partitions without an error or a record are left out: an answer need not list them.
    fn send(&mut self, side: &mut Side, question: &str, request: &ShareFetchRequest) {
        let answer = self.call(side, request);
        side.note(format!("ShareFetch, {question}"), summarize(&answer));
    }

    pub(super) fn fetch(&mut self, side: &mut Side, question: &str) {
        self.send(side, question, &self.request(&[]));
    }

    /// Fetches until records arrive.
    pub(super) fn acquire(
        &mut self,
        side: &mut Side,
        question: &str,
        change: impl Fn(&mut ShareFetchRequest),
    ) {
        wait_until(question, || {
            let mut request = self.request(&[]);
            change(&mut request);
            let answer = self.call(side, &request);
            assert_eq!(answer.error_code, ErrorCode::NONE, "{question}");
            let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
            let has_records = partitions.any(|p| !p.acquired_records.is_empty());
            if has_records {
                let answer = (answer.acquisition_lock_timeout_ms, summarize(&answer));
                side.note(format!("ShareFetch, {question}"), answer);
            }
            has_records
        });
    }

    pub(super) fn acknowledge(
        &mut self,
        side: &mut Side,
        question: &str,
        acknowledgements: &[Acknowledgement<'_>],
    ) {
        let batch = |&(first_offset, last_offset, types): &Acknowledgement<'_>| {
            acknowledge::AcknowledgementBatch {
                first_offset,
                last_offset,
                acknowledge_types: types.to_vec(),
                ..Default::default()
            }
        };
        let topic = acknowledge::AcknowledgeTopic {
            topic_id: self.topic_id,
            partitions: vec![acknowledge::AcknowledgePartition {
                acknowledgement_batches: acknowledgements.iter().map(batch).collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let has_renewal = acknowledgements.iter().any(|one| one.2.contains(&RENEW));
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.group.into()),
            member_id: Some(self.member.to_string().into()),
            share_session_epoch: self.epoch,
            is_renew_ack: has_renewal && self.version >= 2,
            topics: Vec::from_iter((!acknowledgements.is_empty()).then_some(topic)),
            ..Default::default()
        };
        let answer = side.call(self.version, &request);
        self.epoch += i32::from(answer.error_code == ErrorCode::NONE);
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let codes: Vec<_> = partitions.map(|p| p.error_code).collect();
        side.note(format!("ShareAcknowledge, {question}"), (answer.error_code, codes));
    }

    pub(super) fn close(&self, side: &mut Side, question: &str) {
        self.with_epoch(-1).acknowledge(side, question, &[]);
    }
}

/// Returns the codes, the acquired offsets in runs with their counts, and whether the batches contain those.
fn summarize(answer: &ShareFetchResponse) -> String {
    let mut summary = format!("{:?}", answer.error_code);
    for partition in answer.responses.iter().flat_map(|topic| &topic.partitions) {
        let codes = [partition.error_code, partition.acknowledge_error_code];
        if codes != [ErrorCode::NONE; 2] {
            summary += &format!(" {codes:?}");
        }
        let bytes = partition.records.bytes().cloned().unwrap_or_default();
        let batches = Batches::new(&bytes).map(|batch| batch.unwrap().header);
        let sent: Vec<i64> = batches.flat_map(|h| h.offset..h.next_offset()).collect();
        let mut runs: Vec<(i64, i64, i16)> = Vec::new();
        for range in &partition.acquired_records {
            let mut offsets = range.first_offset..=range.last_offset;
            assert!(offsets.all(|offset| sent.contains(&offset)), "{range:?}");
            match runs.last_mut() {
                Some(run) if (run.1 + 1, run.2) == (range.first_offset, range.delivery_count) => {
                    run.1 = range.last_offset;
                }
                _ => runs.push((range.first_offset, range.last_offset, range.delivery_count)),
            }
        }
        for (first, last, count) in runs {
            summary += &format!(" {first}..={last} #{count}");
        }
    }
    summary
}

/// Creates a topic and a share group of one name, which begins at the first record.
pub(super) fn create_queue(side: &mut Side, name: &'static str) -> Uuid {
    let topic_id = side.create(name, 1);
    configs::set(side, name, "share.auto.offset.reset", "earliest");
    shares::settle(side, &shares::join(name, "a", name), 1);
    topic_id
}

pub(super) fn story(side: &mut Side) {
    sessions(side);
    acknowledgements(side);
    record_limits(side);
}

fn sessions(side: &mut Side) {
    let topic_id = create_queue(side, "sessions");
    let session = |member| Session::new("sessions", member, topic_id);
    let mut a = session(1);
    a.with_epoch(1).fetch(side, "missing session");
    a.with_epoch(-1).fetch(side, "end of a missing session");
    a.with_epoch(1).acknowledge(side, "missing session", &[]);
    a.clone().acknowledge(side, "epoch 0", &[]);
    a.send(side, "acknowledgement with epoch 0", &a.request(&[(0, 0, &[ACCEPT])]));
    let mut request = a.request(&[]);
    request.group_id = None;
    a.send(side, "no group", &request);
    let mut request = a.request(&[]);
    request.member_id = Some("".into());
    a.send(side, "no member id", &request);
    a.fetch(side, "new session");
    a.fetch(side, "next epoch");
    a.with_epoch(1).fetch(side, "previous epoch");
    a.with_epoch(9).acknowledge(side, "future epoch", &[]);
    a.epoch = 0;
    a.fetch(side, "the same member opens a session again");

    let mut unknown = Session::new("sessions", 2, Uuid([9; 16]));
    unknown.fetch(side, "unknown topic id");
    let mut third = session(3);
    let mut request = third.request(&[]);
    request.topics[0].partitions[0].partition_index = 5;
    third.send(side, "unknown partition", &request);
    session(4).fetch(side, "fourth session of at most 3");
    for session in [&a, &unknown, &third] {
        session.close(side, "end of a session");
    }
    a.fetch(side, "closed session");
}

fn acknowledgements(side: &mut Side) {
    let topic_id = create_queue(side, "acks");
    let [mut a, mut b] = [1, 2].map(|member| Session::new("acks", member, topic_id));
    b.version = 1;
    side.append("acks", 10);
    a.acquire(side, "first batch", |_| {});
    b.fetch(side, "all records are held");
    b.acknowledge(side, "records of another member", &[(0, 1, &[ACCEPT])]);
    b.acknowledge(side, "renewal in version 1", &[(0, 1, &[RENEW])]);
    let refused: [(&str, &[Acknowledgement<'_>]); 8] = [
        ("reversed range", &[(3, 1, &[ACCEPT])]),
        ("overlapping ranges", &[(0, 3, &[ACCEPT]), (2, 4, &[ACCEPT])]),
        ("descending ranges", &[(4, 5, &[ACCEPT]), (0, 1, &[ACCEPT])]),
        ("no type", &[(0, 1, &[])]),
        ("too few types", &[(0, 2, &[ACCEPT, ACCEPT])]),
        ("unknown type", &[(0, 0, &[5])]),
        ("offsets after the end", &[(20, 21, &[ACCEPT])]),
        ("range across the end", &[(8, 12, &[ACCEPT])]),
    ];
    for (question, acknowledgements) in refused {
        a.acknowledge(side, question, acknowledgements);
    }
    let each = [ACCEPT, RELEASE, REJECT, GAP, RELEASE];
    a.acknowledge(side, "each type", &[(0, 4, &each), (5, 6, &[RENEW])]);
    a.acknowledge(side, "rejected record", &[(2, 2, &[ACCEPT])]);
    a.acknowledge(side, "released record", &[(1, 1, &[ACCEPT])]);
    a.acknowledge(side, "record before the start", &[(0, 0, &[ACCEPT])]);
    a.acknowledge(side, "one valid and one invalid range", &[(2, 2, &[ACCEPT]), (5, 5, &[ACCEPT])]);
    b.acquire(side, "released records", |_| {});
    b.send(side, "invalid acknowledgement", &b.request(&[(5, 5, &[ACCEPT])]));
    b.send(side, "acknowledgement", &b.request(&[(4, 4, &[ACCEPT])]));
    b.acknowledge(side, "second release", &[(1, 1, &[RELEASE])]);
    b.acquire(side, "last delivery", |_| {});
    b.acknowledge(side, "release at the limit of deliveries", &[(1, 1, &[RELEASE])]);
    b.fetch(side, "after the limit of deliveries");
    let mut renewal = a.request(&[(5, 9, &[RENEW])]);
    renewal.is_renew_ack = true;
    a.send(side, "renewal that also asks for records", &renewal);
    a.close(side, "end of a session that holds records");
    b.acquire(side, "records of a closed session", |_| {});
    b.with_epoch(-1).acknowledge(side, "with the end of the session", &[(5, 9, &[ACCEPT])]);
    side.append("acks", 3);
    // Apache's broker stores the start offset late, so only the lag is compared.
    let offsets = shares::start_offsets(side, 1, "acks", None);
    side.note("lag when ten of 13 records have ended", offsets.rsplit(' ').next());
}

fn record_limits(side: &mut Side) {
    let topic_id = create_queue(side, "limits");
    let mut a = Session::new("limits", 1, topic_id);
    for _ in 0..15 {
        side.append("limits", 10);
    }
    a.acquire(side, "whole batches for 15 records", |r| r.max_records = 15);
    a.acquire(side, "exactly 15 records", |r| {
        (r.max_records, r.share_acquire_mode) = (15, 1);
    });
    a.acquire(side, "one byte", |r| r.max_bytes = 1);
    a.acquire(side, "up to the limit of locks", |_| {});
    a.fetch(side, "at the limit of locks");
    a.acknowledge(side, "first 20 records", &[(0, 19, &[ACCEPT])]);
    a.acquire(side, "after the start has moved", |_| {});
    a.close(side, "end of the limited session");
}
