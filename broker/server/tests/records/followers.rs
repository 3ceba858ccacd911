//! Followers that fetch: what their position brings about, and what they are answered.

use std::assert_matches;

use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::partition::isr::{ChangeKind, ConfirmedIsr, IsrChangeResult};
use broker_storage::shard::{IsrEvent, Partition, RequestedIsrChange};
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::fetch::{FetchRequest, PartitionData, ReplicaState};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataRequest,
};
use proto::records::{Batches, set_base_offset};
use tokio::sync::mpsc::UnboundedReceiver;

use super::fetch::{fetch, texts};
use super::support::{
    Client, Server, TEST_TIMEOUT, produce, start, start_with, values, wait_until,
};

/// Broker 2 asks for what comes after what it has.
pub(crate) fn replicate(topic: &str, offset: i64) -> FetchRequest {
    FetchRequest { replica_id: 2, ..fetch(topic, offset) }
}

async fn answer(client: &mut Client, version: i16, request: &FetchRequest) -> PartitionData {
    let mut response = client.call(version, request).await;
    response.responses.remove(0).partitions.remove(0)
}

async fn with<T: Send + 'static>(
    server: &Server,
    work: impl FnOnce(&mut Partition) -> T + Send + 'static,
) -> T {
    let partition = TopicPartition::new("t", 0);
    let done = server.logs.shards().run_on(partition, |p| Ok(work(p)));
    done.await.unwrap().unwrap()
}

#[tokio::test]
async fn followers_of_every_version_read_to_the_end_of_the_log() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a", "b"])).await;
    let consumed = client.call(11, &fetch("t", 0)).await;
    assert!(texts(&consumed).is_empty(), "nothing is committed");
    for version in 4..=17 {
        let mut request = replicate("t", 0);
        if version >= 15 {
            request.replica_id = -1;
            request.replica_state =
                ReplicaState { replica_id: 2, replica_epoch: 5, ..Default::default() };
        }
        let response = client.call(version, &request).await;
        assert_eq!(texts(&response), ["a", "b"], "v{version}");
    }
    answer(&mut client, 11, &replicate("t", 2)).await;
    let consumed = client.call(11, &fetch("t", 0)).await;
    assert_eq!(texts(&consumed), ["a", "b"]);
}

#[tokio::test]
async fn each_answer_to_a_follower_has_where_its_log_parts() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a", "b"])).await;
    let mut request = replicate("t", 2);
    request.session_epoch = 0;
    let asked = &mut request.topics[0].partitions[0];
    (asked.current_leader_epoch, asked.last_fetched_epoch) = (3, 2);
    let mut response = client.call(12, &request).await;
    for epoch in 1..4 {
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::NONE);
        let end = &partition.diverging_epoch;
        assert_eq!((end.epoch, end.end_offset), (2, 0));
        let next = FetchRequest {
            session_id: response.session_id,
            session_epoch: epoch,
            topics: Vec::new(),
            max_wait_ms: 60_000,
            ..request.clone()
        };
        response = client.call(12, &next).await;
    }
    let committed = with(&server, |p| p.log.high_watermark()).await;
    assert_eq!(committed, 0, "it does not have what is here");
}

#[tokio::test]
async fn non_replica_fetch_is_refused() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    let mut stranger = replicate("t", 0);
    stranger.replica_id = 9;
    let refused = answer(&mut client, 11, &stranger).await;
    assert_eq!(refused.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    stranger.topics[0].partitions[0].current_leader_epoch = 3;
    let refused = answer(&mut client, 11, &stranger).await;
    assert_eq!(refused.error_code, ErrorCode::UNKNOWN_LEADER_EPOCH);
}

async fn next(events: &mut UnboundedReceiver<IsrEvent>) -> RequestedIsrChange {
    match tokio::time::timeout(TEST_TIMEOUT, events.recv()).await.unwrap() {
        Some(IsrEvent::Wanted(wanted)) => wanted,
        other => panic!("{other:?}"),
    }
}

/// As the controller would.
async fn confirm(server: &Server, wanted: RequestedIsrChange) -> IsrChangeResult {
    let proposal = wanted.proposal;
    let confirmed = ConfirmedIsr {
        has_eligible: false,
        leader_epoch: proposal.leader_epoch,
        partition_epoch: PartitionEpoch(proposal.partition_epoch.get() + 1),
        isr: proposal.isr.clone(),
    };
    with(server, move |p| p.on_isr_answer(&proposal, Ok(confirmed))).await
}

#[tokio::test]
async fn a_follower_that_is_behind_leaves_and_comes_back() {
    let server = start_with("replica.fetch.wait.max.ms=10\nreplica.lag.time.max.ms=50");
    let mut wanted = server.logs.shards().take_isr_events().unwrap();
    let topic = LogConfig { min_insync_replicas: 2, ..LogConfig::default() };
    server.topic("t", 1, topic, false).await;
    let mut client = server.client().await;
    let mut request = produce("t", 0, values(&["a"]), -1);
    request.timeout_ms = 60_000;
    client.send(9, &request).await;
    let leave = next(&mut wanted).await;
    assert_matches!(&leave.proposal.change, ChangeKind::Leave(gone) if gone[0].replica == BrokerId(2));
    assert_eq!(leave.proposal.isr, [BrokerId(1)]);
    confirm(&server, leave).await;
    let code = |done: &proto::kafka::messages::produce::ProduceResponse| {
        done.responses[0].partition_responses[0].error_code
    };
    let mut other = server.client().await;
    let refused = other.call(9, &request).await;
    assert_eq!(code(&refused), ErrorCode::NOT_ENOUGH_REPLICAS);
    let why = &refused.responses[0].partition_responses[0].error_message;
    let numbers = "1 of 2 replicas of t-0 in sync, and min.insync.replicas asks for 2";
    let apaches = "Messages are rejected since there are fewer in-sync replicas than required.";
    assert_eq!(why.as_deref(), Some(&*format!("{apaches} {numbers}")));
    let consumed = other.call(11, &fetch("t", 0)).await;
    assert!(texts(&consumed).is_empty(), "only one replica has it");
    let counts = with(&server, |p| p.isr_status()).await.unwrap();
    assert_eq!((counts.in_sync, counts.replicas, counts.least), (1, 2, 2));

    answer(&mut other, 11, &replicate("t", 1)).await;
    let join = next(&mut wanted).await;
    assert_eq!(
        (&join.proposal.change, &join.proposal.isr[..]),
        (&ChangeKind::Join(BrokerId(2)), &[BrokerId(1), BrokerId(2)][..])
    );
    confirm(&server, join).await;
    let (_, done) = client.receive::<ProduceRequest>(9).await;
    assert_eq!(code(&done), ErrorCode::NONE, "two replicas have it now");
    client.send(9, &request).await;
    let mut follower = server.client().await;
    for offset in [1, 2] {
        let mut request = replicate("t", offset);
        request.max_wait_ms = if offset == 1 { 60_000 } else { 0 };
        answer(&mut follower, 11, &request).await;
    }
    let (_, done) = client.receive::<ProduceRequest>(9).await;
    assert_eq!(code(&done), ErrorCode::NONE);
}

#[tokio::test]
async fn consumers_read_nothing_that_fewer_than_min_isr_have() {
    let server = start();
    let topic = LogConfig { min_insync_replicas: 2, ..LogConfig::default() };
    server.topic("t", 1, topic, false).await;
    let alone = broker_storage::partition::Assignment {
        leader: BrokerId(1),
        leader_epoch: LeaderEpoch(4),
        replicas: BrokerId::list(&[1, 2]),
        isr: BrokerId::list(&[1]),
        ..Default::default()
    };
    with(&server, move |p| p.become_leader(&alone).unwrap()).await;
    let mut client = server.client().await;
    client.call(9, &produce("t", 0, values(&["a"]), 1)).await;
    assert!(texts(&client.call(11, &fetch("t", 0)).await).is_empty());
    with(&server, |p| p.set_config(LogConfig::default())).await;
    assert_eq!(texts(&client.call(11, &fetch("t", 0)).await), ["a"]);
}

#[tokio::test]
async fn follower_is_read_again_after_direct_answer_at_request_limit() {
    let server = start_with("queued.max.requests=1");
    server.topic("t", 1, LogConfig::default(), false).await;
    let (mut follower, mut producer) = (server.client().await, server.client().await);
    for offset in 0..20 {
        let mut request = replicate("t", offset);
        (request.max_wait_ms, request.min_bytes) = (60_000, 1);
        follower.send(11, &request).await;
        wait_until(async || with(&server, |p| p.log.high_watermark()).await == offset).await;
        producer.call(9, &produce("t", 0, values(&["a"]), 1)).await;
        follower.receive::<FetchRequest>(11).await;
    }
}

#[tokio::test]
async fn a_follower_out_of_sync_waits_while_replication_takes_too_much() {
    let window = "replication.quota.window.num=2\nreplication.quota.window.size.seconds=3600";
    let server = start_with(window);
    server.topic("t", 1, LogConfig::default(), false).await;
    let lead = |leader_epoch: i32, isr: &'static [i32]| {
        with(&server, move |p| {
            let assigned = broker_storage::partition::Assignment {
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(leader_epoch),
                replicas: BrokerId::list(&[1, 2]),
                isr: BrokerId::list(isr),
                ..Default::default()
            };
            p.become_leader(&assigned).unwrap();
        })
    };
    lead(4, &[1]).await;
    let pair = |key: &str| (key.to_owned(), "0:1".to_owned());
    let overrides = [
        pair("leader.replication.throttled.replicas"),
        pair("follower.replication.throttled.replicas"),
    ];
    server.broker.settings.set_topic_overrides("t", overrides.into());
    let throttles = server.logs.shards().throttles();
    assert!(throttles.follower.applies_to("t", 0) && !throttles.follower.applies_to("t", 1));
    let throttle = throttles.leader.clone();
    throttle.set_limit(Some(0));
    let mut client = server.client().await;
    client.produce("t", values(&["a"])).await;
    client.produce("t", values(&["b"])).await;
    let first = client.call(11, &replicate("t", 0)).await;
    assert_eq!(texts(&first), ["a", "b"], "nothing was taken before");
    let mut again = replicate("t", 0);
    again.max_wait_ms = 1;
    let second = client.call(11, &again).await;
    assert!(texts(&second).is_empty());
    assert_eq!(second.responses[0].partitions[0].error_code, ErrorCode::NONE);
    lead(5, &[1, 2]).await;
    let in_sync = client.call(11, &again).await;
    assert_eq!(texts(&in_sync), ["a", "b"]);
    lead(6, &[1]).await;
    throttle.set_limit(None);
    let unlimited = client.call(11, &again).await;
    assert_eq!(texts(&unlimited), ["a", "b"]);
}

/// The previous leader may have committed more than the new one knows.
#[tokio::test]
async fn a_new_leader_does_not_send_consumers_back() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a", "b"])).await;
    with(&server, |p| {
        let mut assigned = broker_storage::partition::Assignment {
            leader: BrokerId(2),
            leader_epoch: LeaderEpoch(4),
            replicas: BrokerId::list(&[1, 2]),
            isr: BrokerId::list(&[1, 2]),
            ..Default::default()
        };
        p.become_follower(&assigned);
        (assigned.leader, assigned.leader_epoch) = (BrokerId(1), LeaderEpoch(5));
        p.become_leader(&assigned).unwrap();
    })
    .await;
    let latest = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    for (version, code) in
        [(4, ErrorCode::LEADER_NOT_AVAILABLE), (5, ErrorCode::OFFSET_NOT_AVAILABLE)]
    {
        let answer = client.call(version, &latest).await;
        assert_eq!(answer.topics[0].partitions[0].error_code, code);
    }
    answer(&mut client, 11, &replicate("t", 2)).await;
    let found = client.call(5, &latest).await;
    assert_eq!(found.topics[0].partitions[0].offset, 2);
}

/// The cluster as the test wants it: broker 2 is in another rack than broker 1.
fn racks(server: &Server) {
    let broker = |id: i32| UpdateMetadataBroker {
        id,
        rack: Some(format!("rack-{id}").as_str().into()),
        endpoints: vec![UpdateMetadataEndpoint {
            host: "h".into(),
            port: 9092,
            listener: "PLAINTEXT".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    server.broker.metadata.update(&UpdateMetadataRequest {
        controller_id: 1,
        live_brokers: vec![broker(1), broker(2)],
        ..Default::default()
    });
}

#[tokio::test]
async fn consumers_read_from_a_follower_in_their_rack() {
    let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let server = start_with(&format!("replica.selector.class={selector}"));
    server.topic("t", 1, LogConfig::default(), false).await;
    racks(&server);
    let mut client = server.client().await;
    client.produce("t", values(&["a"])).await;
    answer(&mut client, 11, &replicate("t", 1)).await;
    let of = |rack: &str| FetchRequest { rack_id: rack.into(), ..fetch("t", 0) };
    for (rack, nearest) in [("", -1), ("rack-1", -1), ("rack-2", 2), ("rack-3", -1)] {
        let found = answer(&mut client, 11, &of(rack)).await;
        assert_eq!(found.preferred_read_replica, nearest, "{rack}");
        assert_eq!(found.records.is_empty(), nearest >= 0);
    }
    // the one in the rack follows, and answers with what is committed
    with(&server, |p| {
        p.become_follower(&broker_storage::partition::Assignment {
            leader: BrokerId(2),
            leader_epoch: LeaderEpoch(4),
            ..Default::default()
        });
    })
    .await;
    let found = client.call(11, &of("rack-1")).await;
    assert_eq!(texts(&found), ["a"]);
    let found = answer(&mut client, 10, &fetch("t", 0)).await;
    assert_eq!(found.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[tokio::test]
async fn records_are_deleted_when_all_replicas_have_deleted_them() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a", "b"])).await;
    let mut follower = server.client().await;
    let mut fetch = replicate("t", 2);
    fetch.topics[0].partitions[0].log_start_offset = 0;
    answer(&mut follower, 11, &fetch).await;
    let mut request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: "t".into(),
            partitions: vec![DeleteRecordsPartition { offset: 1, ..Default::default() }],
            ..Default::default()
        }],
        timeout_ms: 1,
        ..Default::default()
    };
    let first = client.call(1, &request).await;
    let first = &first.topics[0].partitions[0];
    assert_eq!((first.error_code, first.low_watermark), (ErrorCode::REQUEST_TIMED_OUT, 0));
    request.timeout_ms = 60_000;
    client.send(1, &request).await;
    fetch.topics[0].partitions[0].log_start_offset = 1;
    answer(&mut follower, 11, &fetch).await;
    let (_, second) = client.receive::<DeleteRecordsRequest>(1).await;
    let second = &second.topics[0].partitions[0];
    assert_eq!((second.error_code, second.low_watermark), (ErrorCode::NONE, 1));
}

#[tokio::test]
async fn follower_lists_its_offsets_only_for_the_debugging_id() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), false).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a", "b"])).await;
    let role = broker_storage::partition::Assignment {
        leader: BrokerId(2),
        leader_epoch: LeaderEpoch(4),
        ..Default::default()
    };
    with(&server, move |p| p.become_follower(&role)).await;

    for (version, replica_id) in [(0, -2), (5, -2), (0, -1), (5, -1), (5, 3)] {
        let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: "t".into(), partitions, ..Default::default() }];
        let request = ListOffsetsRequest { replica_id, topics, ..Default::default() };
        let found = client.call(version, &request).await.topics.remove(0).partitions.remove(0);
        match (version, replica_id) {
            (0, -2) => assert_eq!(found.old_style_offsets, [2]),
            (_, -2) => assert_eq!((found.offset, found.leader_epoch), (2, 4)),
            _ => assert_eq!(found.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        }
    }
}

#[tokio::test]
async fn one_fetch_passes_all_rows_of_empty_batches_and_only_followers_get_them() {
    let server = start();
    server.topic("t", 1, LogConfig { down_conversion: false, ..LogConfig::default() }, false).await;
    let mut stored = Vec::new();
    for offset in 0..30 {
        let mut batch = values(&["a"]).to_vec();
        set_base_offset(&mut batch, offset);
        if offset % 3 > 0 {
            // Only the header stays, with its new length, count and checksum.
            batch.truncate(61);
            batch[8..12].copy_from_slice(&49_i32.to_be_bytes());
            batch[57..].fill(0);
            let crc = proto::checksum::crc32c(&batch[21..]);
            batch[17..21].copy_from_slice(&crc.to_be_bytes());
        }
        stored.extend(batch);
    }
    with(&server, |p| {
        p.log.append_as_follower(&stored.into(), 0).unwrap();
        p.log.set_high_watermark(30);
    })
    .await;

    let mut client = server.client().await;
    for (request, counts) in [
        (fetch("t", 0), vec![1; 10]),
        (fetch("t", 1), vec![1; 9]),
        (fetch("t", 28), vec![0]),
        (replicate("t", 0), [1, 0, 0].repeat(10)),
    ] {
        let found = answer(&mut client, 10, &request).await;
        let batches = Batches::new(found.records.bytes().unwrap());
        assert_eq!(Vec::from_iter(batches.map(|batch| batch.unwrap().header.count)), counts);
    }
}
