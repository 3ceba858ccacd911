//! Fetch sessions: their cache, and the partitions that a request reads.

use std::assert_matches;

use proto::kafka::messages::fetch::FetchTopic;
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataPartitionState, UpdateMetadataRequest,
    UpdateMetadataTopicState,
};

use super::super::session_cache::EVICTION_MS;
use super::*;

fn open(sessions: &FetchSessions, now_ms: u64, partitions: i32, follower: bool) -> i32 {
    let asked = |partition| FetchPartition { partition, ..FetchPartition::default() };
    let request = FetchRequest {
        replica_id: if follower { 2 } else { -1 },
        session_epoch: INITIAL_EPOCH,
        topics: vec![FetchTopic {
            topic: "t".into(),
            partitions: (0..partitions).map(asked).collect(),
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    };
    finish(sessions, now_ms, begin(sessions, &request), false)
}

fn begin(sessions: &FetchSessions, request: &FetchRequest) -> BegunFetch {
    let image = ClusterImage::default();
    sessions.begin(0, ReadConditions::new(12, request, &image), request, &image)
}

/// Answers all partitions that were read; returns the session's id.
fn finish(sessions: &FetchSessions, now_ms: u64, fetch: BegunFetch, is_idle: bool) -> i32 {
    let answers = fetch.wanted.into_iter().map(|wanted| Answered {
        wanted,
        data: PartitionData::default(),
        is_idle,
    });
    let outcome = sessions.finish(now_ms, fetch.context, answers.collect());
    outcome.session_id
}

#[test]
fn idle_partitions_are_read_again_only_when_something_is_uncertain() {
    let sessions = sessions(1);
    let mut request = FetchRequest {
        session_id: open(&sessions, 0, 100, false),
        session_epoch: 0,
        ..FetchRequest::default()
    };
    let mut next = |isolation_level| {
        request.session_epoch += 1;
        request.isolation_level = isolation_level;
        begin(&sessions, &request)
    };
    let read = |fetch: BegunFetch| {
        let count = fetch.wanted.len();
        assert_eq!(count + fetch.idle, 100);
        finish(&sessions, 0, fetch, true);
        count
    };
    assert_eq!(read(next(0)), 100, "all had records");
    assert_eq!(read(next(0)), 0);
    assert_eq!(read(next(1)), 100, "another isolation level");
    drop(next(1));
    assert_eq!(read(next(1)), 100, "the previous request got no answer");
    let throttled = next(1).context.without_answers();
    assert_ne!(sessions.finish(0, throttled, Vec::new()).session_id, 0);
    assert_eq!(read(next(1)), 100, "the previous request was throttled");
    assert_eq!(read(next(1)), 0);
}

#[test]
fn new_metadata_concerns_only_the_topics_that_it_changes() {
    const DELETED: i32 = -2;

    let sessions = sessions(1);
    let mut image = ClusterImage::default();
    let mut request = FetchRequest {
        session_id: open(&sessions, 0, 100, false),
        session_epoch: 0,
        ..FetchRequest::default()
    };
    let mut read_after_update = |topic: &str, leader: i32, live_broker: i32| {
        let state = UpdateMetadataPartitionState { leader, ..Default::default() };
        let update = UpdateMetadataRequest {
            topic_states: vec![UpdateMetadataTopicState {
                topic_name: topic.into(),
                partition_states: vec![state],
                ..Default::default()
            }],
            live_brokers: vec![UpdateMetadataBroker { id: live_broker, ..Default::default() }],
            ..Default::default()
        };
        image = image.with_update(&update).0;

        request.session_epoch += 1;
        let fetch = sessions.begin(0, ReadConditions::new(12, &request, &image), &request, &image);
        let count = fetch.wanted.len();
        finish(&sessions, 0, fetch, true);
        count
    };

    assert_eq!(read_after_update("t", 1, 1), 100);
    assert_eq!(read_after_update("other", 1, 1), 0);
    assert_eq!(read_after_update("t", 2, 1), 100, "another leader");
    assert_eq!(read_after_update("other", 1, 2), 100, "other live brokers");
    assert_eq!(read_after_update("other", DELETED, 2), 0);
    assert_eq!(read_after_update("t", DELETED, 2), 100);
}

fn sessions(slots: usize) -> FetchSessions {
    FetchSessions::new(slots, || 0)
}

#[test]
fn follower_cannot_continue_the_session_of_another_one() {
    let sessions = sessions(1);
    let session_id = open(&sessions, 0, 1, true);
    let continue_as = |replica_id| {
        let request =
            FetchRequest { replica_id, session_id, session_epoch: 1, ..FetchRequest::default() };
        begin(&sessions, &request).context
    };

    assert_matches!(continue_as(3), Context::Refused(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    assert_matches!(continue_as(2), Context::Incremental { .. });
}

#[test]
fn high_watermark_is_repeated_after_a_diverging_answer() {
    let usual = PartitionData { high_watermark: 5, ..PartitionData::default() };
    let mut diverging = usual.clone();
    diverging.diverging_epoch.end_offset = 5;

    // The diverging answer is the first of its session, or a later one.
    for earlier_answers in 0..2 {
        let sessions = sessions(1);
        let mut request = FetchRequest {
            replica_id: 2,
            session_epoch: INITIAL_EPOCH,
            topics: vec![FetchTopic {
                topic: "t".into(),
                partitions: vec![FetchPartition::default()],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let mut is_sent = |data: &PartitionData| {
            let BegunFetch { context, wanted, .. } = begin(&sessions, &request);
            let answer = |wanted| Answered { wanted, data: data.clone(), is_idle: false };
            let outcome = sessions.finish(0, context, wanted.into_iter().map(answer).collect());
            request.session_id = outcome.session_id;
            request.session_epoch += 1;
            !outcome.answers.is_empty()
        };

        (0..earlier_answers).for_each(|_| assert!(is_sent(&usual)));
        assert!(is_sent(&diverging));
        assert!(is_sent(&usual), "the follower has only cut its log");
        assert!(!is_sent(&usual));
    }
}

#[test]
fn a_full_cache_gives_no_session_to_newcomers() {
    let sessions = sessions(2);
    assert_eq!(open(&sessions, 0, 3, false), 1);
    assert_eq!(open(&sessions, 0, 3, false), 2);
    assert_eq!(open(&sessions, 1000, 9, false), NO_SESSION, "both are new");
    assert_ne!(open(&sessions, 1000, 1, true), NO_SESSION, "a follower goes first");
    assert_eq!(sessions.count(), (2, 4));
}

#[test]
fn a_name_that_no_topic_can_have_stays_in_no_session() {
    let sessions = sessions(2);
    let id = open(&sessions, 0, 1, false);
    let topic = |name: String| FetchTopic {
        topic: name.as_str().into(),
        partitions: vec![FetchPartition::default()],
        ..FetchTopic::default()
    };
    let mut request = FetchRequest {
        session_id: id,
        session_epoch: 1,
        topics: vec![topic("x".repeat(249))],
        ..FetchRequest::default()
    };
    let BegunFetch { context, wanted, .. } = begin(&sessions, &request);
    assert_matches!(context, Context::Incremental { .. });
    assert_eq!(wanted.len(), 2);
    request.topics = vec![topic("x".repeat(250))];
    request.session_epoch = 2;
    let context = begin(&sessions, &request).context;
    let not_found = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
    assert_matches!(context, Context::Refused(code) if code == not_found);
    // the client begins again, and is answered without a session
    (request.session_id, request.session_epoch) = (NO_SESSION, INITIAL_EPOCH);
    let BegunFetch { context, wanted, .. } = begin(&sessions, &request);
    assert_matches!(context, Context::Sessionless);
    assert_eq!(wanted.len(), 1);
    assert_eq!(sessions.count(), (0, 0));
}

#[test]
fn sessions_share_room_for_partitions() {
    let sessions = sessions(9);
    sessions.cache.lock().most_partitions = 10;
    let first = open(&sessions, 0, 6, false);
    assert_ne!(first, NO_SESSION);
    assert_eq!(open(&sessions, 0, 5, false), NO_SESSION);
    let line = sessions.cache.lock().limit_log.take_line().unwrap();
    assert!(line.contains("a fetch of 5 partitions") && line.contains("at most 10 "), "{line}");
    let second = open(&sessions, 0, 4, false);
    assert_ne!(second, NO_SESSION);
    assert!(!sessions.cache.lock().touch(second, 5, 1), "it grew too large");
    assert_eq!(sessions.cache.lock().limit_log.take_line(), None, "once a minute");
    assert_eq!(sessions.count(), (1, 6));
    assert_ne!(open(&sessions, EVICTION_MS + 1, 10, false), NO_SESSION);
    assert_eq!(sessions.count(), (1, 10));
}

#[test]
fn a_partition_that_is_named_again_is_read_once() {
    let partition = |fetch_offset| FetchPartition { fetch_offset, ..FetchPartition::default() };
    let request = FetchRequest {
        topics: vec![FetchTopic {
            topic: "t".into(),
            partitions: vec![partition(1), partition(2)],
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    };
    let wanted = begin(&sessions(1), &request).wanted;
    let offsets: Vec<i64> = wanted.iter().map(|one| one.fetch_offset).collect();
    assert_eq!(offsets, [2]);
}

#[test]
fn unused_session_is_evicted_first() {
    let sessions = sessions(2);
    let old = open(&sessions, 0, 50, false);
    let used = open(&sessions, 1, 50, false);
    sessions.cache.lock().touch(used, 50, EVICTION_MS);
    // the number is free again
    assert_eq!(open(&sessions, EVICTION_MS + 2, 1, false), old);
    assert_eq!(sessions.count(), (2, 51));
}

#[test]
fn many_partitions_push_out_few_once_those_are_settled() {
    let sessions = sessions(1);
    let few = open(&sessions, 0, 5, false);
    let later = EVICTION_MS + 10;
    sessions.cache.lock().touch(few, 5, later);
    assert_eq!(open(&sessions, later, 4, false), NO_SESSION);
    assert_ne!(open(&sessions, later, 6, false), NO_SESSION);
}
