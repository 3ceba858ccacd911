//! Transactions in every version of their requests: of the producer, of one that was fenced, of strangers.

use harness::proc::wait_until;
use proto::kafka::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
};
use proto::kafka::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use proto::kafka::messages::describe_transactions::DescribeTransactionsRequest;
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::list_transactions::ListTransactionsRequest;
use proto::kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use proto::kafka::{ErrorCode, Request};
use proto::records::BatchOptions;

use super::{Side, batch, produce};

const TOPIC: &str = "transacted";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Producer {
    id: i64,
    epoch: i16,
}

pub(crate) fn story(side: &mut Side) {
    side.create(TOPIC, 2, &[]);
    side.append(TOPIC, batch(BatchOptions::default(), &[1]));
    wait_until("a coordinator", || {
        let find = FindCoordinatorRequest { key: "any".into(), key_type: 1, ..Default::default() };
        side.broker.call(3, &find).unwrap().error_code == ErrorCode::NONE
    });
    for version in 0..=5 {
        round(side, version);
    }
    going_on(side);
    outside(side);
    administration(side);
}

/// Writes and offsets of a transaction that the partition was never added to: in each version a producer gets an error that
/// it knows (KIP-890).
fn outside(side: &mut Side) {
    let (_, producer) = init(side, 5, "outside", NOBODY);
    for version in 3..=11 {
        let options = BatchOptions {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: 0,
            transactional: true,
            ..BatchOptions::default()
        };
        let mut request = produce(TOPIC, 0, -1, batch(options, &[1_700_000_000_000]));
        request.transactional_id = Some("outside".into());
        let answer = side.broker.call(version, &request).unwrap();
        let answer = answer.responses[0].partition_responses[0].clone();
        side.note(format!("write outside v{version}"), answer);
    }
    for version in 0..=4 {
        commit_offsets(side, version, "outside", producer, -1);
    }
}

/// Asks until no other transaction is in the way, and the coordinator has read what there is.
fn settled<R: Request>(
    side: &mut Side,
    version: i16,
    request: &R,
    code: impl Fn(&R::Response) -> ErrorCode,
) -> R::Response {
    let mut last = None;
    wait_until("the transaction before to end", || {
        let answer = side.broker.call(version, request).unwrap();
        let passing = [
            ErrorCode::CONCURRENT_TRANSACTIONS,
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            ErrorCode::NOT_COORDINATOR,
        ];
        let is_free = !passing.contains(&code(&answer));
        last = Some(answer);
        is_free
    });
    last.unwrap()
}

fn init(side: &mut Side, version: i16, name: &str, from: Producer) -> (ErrorCode, Producer) {
    let request = InitProducerIdRequest {
        transactional_id: Some(name.into()),
        transaction_timeout_ms: 30_000,
        producer_id: from.id,
        producer_epoch: from.epoch,
        ..Default::default()
    };
    let answer = settled(side, version, &request, |answer| answer.error_code);
    let producer = Producer { id: answer.producer_id, epoch: answer.producer_epoch };
    (answer.error_code, producer)
}

const NOBODY: Producer = Producer { id: -1, epoch: -1 };

fn codes(answer: &AddPartitionsToTxnResponse) -> Vec<(i32, i16)> {
    let by_transaction = answer.results_by_transaction.iter();
    let topics = by_transaction
        .flat_map(|one| &one.topic_results)
        .chain(&answer.results_by_topic_v3_and_below);
    let partitions = topics.flat_map(|topic| &topic.results_by_partition);
    let mut codes: Vec<_> =
        partitions.map(|one| (one.partition_index, one.partition_error_code)).collect();
    codes.sort_unstable();
    codes
}

fn add(side: &mut Side, version: i16, name: &str, who: Producer, partitions: &[i32], verify: bool) {
    let topics = vec![AddPartitionsToTxnTopic {
        name: TOPIC.into(),
        partitions: partitions.to_vec(),
        ..Default::default()
    }];
    let request = match version {
        0..=3 => AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: name.into(),
            v3_and_below_producer_id: who.id,
            v3_and_below_producer_epoch: who.epoch,
            v3_and_below_topics: topics,
            ..Default::default()
        },
        _ => AddPartitionsToTxnRequest {
            transactions: vec![AddPartitionsToTxnTransaction {
                transactional_id: name.into(),
                producer_id: who.id,
                producer_epoch: who.epoch,
                verify_only: verify,
                topics,
                ..Default::default()
            }],
            ..Default::default()
        },
    };
    let first = |answer: &AddPartitionsToTxnResponse| ErrorCode(codes(answer)[0].1);
    let answer = settled(side, version, &request, first);
    let what = format!("add v{version} {partitions:?} verify {verify} epoch {}", who.epoch);
    side.note(what, codes(&answer));
}

fn add_offsets(side: &mut Side, version: i16, name: &str, who: Producer) {
    let request = AddOffsetsToTxnRequest {
        transactional_id: name.into(),
        producer_id: who.id,
        producer_epoch: who.epoch,
        group_id: "transacting".into(),
        ..Default::default()
    };
    let answer = settled(side, version, &request, |answer| answer.error_code);
    side.note(format!("add offsets v{version} epoch {}", who.epoch), answer);
}

fn commit_offsets(side: &mut Side, version: i16, name: &str, who: Producer, generation_id: i32) {
    let partition = |partition_index| TxnOffsetCommitRequestPartition {
        partition_index,
        committed_offset: 7,
        committed_metadata: (partition_index == 0).then(|| "m".into()),
        ..Default::default()
    };
    let request = TxnOffsetCommitRequest {
        transactional_id: name.into(),
        group_id: "transacting".into(),
        producer_id: who.id,
        producer_epoch: who.epoch,
        generation_id,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: TOPIC.into(),
            partitions: [0, 1, 5].map(partition).into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut answer = side.broker.call(version, &request).unwrap();
    for topic in &mut answer.topics {
        topic.partitions.sort_by_key(|one| one.partition_index);
    }
    let what = format!("commit offsets v{version} epoch {} generation {generation_id}", who.epoch);
    side.note(what, answer);
}

fn end(side: &mut Side, version: i16, name: &str, who: Producer, committed: bool) {
    let request = EndTxnRequest {
        transactional_id: name.into(),
        producer_id: who.id,
        producer_epoch: who.epoch,
        committed,
        ..Default::default()
    };
    let answer = settled(side, version, &request, |answer| answer.error_code);
    let what = format!("end v{version} {committed} epoch {}", who.epoch);
    side.note(what, answer);
}

fn write(side: &mut Side, name: &str, who: Producer, partition: i32, sequence: i32) {
    let options = BatchOptions {
        producer_id: who.id,
        producer_epoch: who.epoch,
        base_sequence: sequence,
        transactional: true,
        ..BatchOptions::default()
    };
    let mut request = produce(TOPIC, partition, -1, batch(options, &[1_700_000_000_000]));
    request.transactional_id = Some(name.into());
    let answer = side.broker.call(9, &request).unwrap();
    let code = answer.responses[0].partition_responses[0].error_code;
    let what = format!("write to {partition} epoch {} {sequence}", who.epoch);
    side.note(what, code);
}

fn round(side: &mut Side, version: i16) {
    let name = &format!("round-{version}");
    let (code, old) = init(side, version, name, NOBODY);
    side.note(format!("init v{version}"), (code, old.epoch));
    let (code, new) = init(side, version, name, NOBODY);
    side.note(format!("init v{version}"), (code, new.epoch, new.id == old.id));
    let of_others = Producer { id: 1 << 40, epoch: new.epoch };
    let of_later = Producer { epoch: new.epoch + 1, ..new };
    let older = version.min(4);
    end(side, older, name, new, true);
    for who in [old, of_later, of_others, new] {
        for verify in [false, true].into_iter().filter(|verify| version > 3 || !verify) {
            add(side, version, name, who, &[0, 1], verify);
        }
        add_offsets(side, older, name, who);
    }
    add(side, version, name, new, &[1, 9], false);
    write(side, name, new, 0, 0);
    commit_offsets(side, older, name, new, -1);
    if older > 2 {
        commit_offsets(side, older, name, new, 3);
    }
    for who in [old, of_later, of_others, new] {
        end(side, older, name, who, version % 2 == 0);
    }
    // asked again, and the opposite
    end(side, older, name, new, version % 2 == 0);
    end(side, older, name, new, version % 2 == 1);
    // without a transactional id there is no transaction
    end(side, older, "", new, true);
    add_offsets(side, older, "", new);
    add_offsets(side, older, "nobody", new);
}

/// KIP-360
fn going_on(side: &mut Side) {
    for version in 3..=5 {
        let name = &format!("going-on-{version}");
        let (_, first) = init(side, version, name, NOBODY);
        let (_, second) = init(side, version, name, first);
        for (what, from) in [
            ("with the present epoch", second),
            ("with the one before", second),
            ("with an old one", first),
            ("with another id", Producer { id: 1 << 40, ..first }),
        ] {
            let (code, producer) = init(side, version, name, from);
            side.note(format!("v{version} goes on {what}"), (code, producer.epoch));
        }
    }
}

fn administration(side: &mut Side) {
    init(side, 5, "open", NOBODY);
    let (_, open) = init(side, 5, "open", NOBODY);
    add(side, 3, "open", open, &[1], false);
    write(side, "open", open, 1, 0);
    write(side, "open", open, 1, 1);
    let describe = DescribeTransactionsRequest {
        transactional_ids: ["open", "nobody", ""].map(Into::into).into(),
        ..Default::default()
    };
    let mut described = side.broker.call(0, &describe).unwrap();
    for state in &mut described.transaction_states {
        (state.producer_id, state.transaction_start_time_ms) = (0, 0);
    }
    side.note("describe", described);
    for (version, states, ids, duration_filter) in [
        (0, &["Ongoing"][..], vec![], -1),
        (0, &["Ongoing", "Dead", "Nonsense"], vec![open.id], -1),
        (1, &["Empty"], vec![open.id], -1),
        (1, &[], vec![open.id], 0),
        (1, &[], vec![open.id], 1_000_000),
    ] {
        let list = ListTransactionsRequest {
            state_filters: states.iter().map(|&state| state.into()).collect(),
            producer_id_filters: ids,
            duration_filter,
            ..Default::default()
        };
        let mut listed = side.broker.call(version, &list).unwrap();
        listed.unknown_state_filters.sort();
        for state in &mut listed.transaction_states {
            state.producer_id = 0;
        }
        let what = format!("list v{version} {states:?} {duration_filter}");
        side.note(what, listed);
    }
    let producers = DescribeProducersRequest {
        topics: vec![
            TopicRequest {
                name: TOPIC.into(),
                partition_indexes: vec![1, 9],
                ..Default::default()
            },
            TopicRequest {
                name: "not a name".into(),
                partition_indexes: vec![0],
                ..Default::default()
            },
        ],
        ..Default::default()
    };
    let marker = WritableTxnMarker {
        producer_id: open.id,
        producer_epoch: open.epoch,
        topics: vec![WritableTxnMarkerTopic {
            name: TOPIC.into(),
            partition_indexes: vec![1, 9],
            ..Default::default()
        }],
        ..Default::default()
    };
    for version in 0..=1 {
        let mut found = side.broker.call(0, &producers).unwrap();
        for partition in found.topics.iter_mut().flat_map(|t| &mut t.partitions) {
            let mine = |producer: &proto::kafka::messages::describe_producers::ProducerState| {
                producer.producer_id == open.id
            };
            partition.active_producers.retain(mine);
            partition.error_message = None;
            for producer in &mut partition.active_producers {
                (producer.producer_id, producer.last_timestamp) = (0, 0);
            }
        }
        side.note(format!("producers before {version}"), found);
        for producer_epoch in [open.epoch, open.epoch - 1] {
            let request = WriteTxnMarkersRequest {
                markers: vec![WritableTxnMarker { producer_epoch, ..marker.clone() }],
                ..Default::default()
            };
            let mut written = side.broker.call(version, &request).unwrap();
            for result in &mut written.markers {
                result.producer_id = 0;
                for topic in &mut result.topics {
                    topic.partitions.sort_by_key(|one| one.partition_index);
                }
            }
            side.note(format!("markers v{version} {producer_epoch}"), written);
        }
        // as a coordinator sends them when a partition's leader has moved meanwhile
        let parts = [vec![1], vec![0]].map(|partition_indexes| {
            let mut part = marker.clone();
            part.topics[0].partition_indexes = partition_indexes;
            part
        });
        let request = WriteTxnMarkersRequest { markers: parts.into(), ..Default::default() };
        let mut written = side.broker.call(version, &request).unwrap();
        for result in &mut written.markers {
            result.producer_id = 0;
            for topic in &mut result.topics {
                topic.partitions.sort_by_key(|one| one.partition_index);
            }
        }
        side.note(format!("two markers of a producer v{version}"), written);
    }
    end(side, 4, "open", open, false);
}
