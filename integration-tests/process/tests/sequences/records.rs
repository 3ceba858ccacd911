//! Calls that append, read and delete records.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use harness::broker;
use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::describe_transactions::DescribeTransactionsRequest;
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions, Batches};

use crate::call::{Call, Draw, Facts};
use crate::configs;
use crate::side::{Side, TRANSACTION};
use crate::topics::TIMEOUT_MS;

const HOUR_MS: i64 = 3_600_000;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;

/// The records are older than the markers of transactions, which have the time of their broker.
static FIRST_TIMESTAMP: LazyLock<i64> = LazyLock::new(|| {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64 - HOUR_MS
});

type Partition<'a> = (&'a str, i32);

#[derive(Debug, Clone, Copy)]
struct Content {
    count: usize,
    size: usize,
    has_key: bool,
    time: i64,
}

const ONE_RECORD: Content = Content { count: 1, size: 5, has_key: true, time: 0 };

fn request_for(
    (topic, index): Partition,
    content: Content,
    options: BatchOptions,
) -> ProduceRequest {
    let mut builder = BatchBuilder::new(options);
    let key = content.has_key.then_some(&b"key"[..]);
    for _ in 0..content.count {
        builder.append(
            *FIRST_TIMESTAMP + content.time,
            key,
            Some(&vec![b'v'; content.size]),
            std::iter::empty(),
        );
    }

    let mut request = broker::produce(topic, -1, builder.build().unwrap());
    request.topic_data[0].partition_data[0].index = index;
    request
}

/// Returns whether the leader has acknowledged the records.
fn append(side: &mut Side, request: &ProduceRequest, subject: &str, facts: &mut Facts) -> bool {
    let topic = &request.topic_data[0];
    let answer = side.ask_leader((&topic.name, topic.partition_data[0].index), 11, request);
    let result = &answer.responses[0].partition_responses[0];
    facts.note(subject, result.error_code);
    facts.note(format!("{subject} offset"), result.base_offset);
    result.error_code.is_none()
}

pub(crate) fn produce(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let index = draw.partition();
    let is_from_future = draw.rng.chance(1);
    let content = Content {
        count: draw.pick(&[1, 2, 5]),
        size: draw.mostly(&[0, 10, 50], &[2_000]),
        has_key: draw.rng.chance(85),
        time: if is_from_future { 5 * HOUR_MS } else { draw.rng.below(1_000) as i64 },
    };

    let request = request_for((&name, index), content, BatchOptions::default());
    let subject = if is_from_future { "Produce of a time in hours" } else { "Produce" };
    Call::new(&name, format!("append {content:?} to {index}"), move |side, _, facts| {
        append(side, &request, subject, facts);
    })
}

pub(crate) fn transact(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let id = draw.new_name("transaction");
    let committed = draw.rng.chance(50);

    let call = Call::new(
        &name,
        format!("transaction, committed: {committed}"),
        move |side, name, facts| {
            // A marker that has to wait would arrive between later calls, at a different place in each cluster.
            let probe = request_for((name, 0), ONE_RECORD, BatchOptions::default());
            if append(side, &probe, "Produce", facts) {
                run_transaction(side, name, &id, committed, facts);
            }
        },
    );
    call.leads_to(view(&name))
}

fn run_transaction(side: &mut Side, topic: &str, id: &str, committed: bool, facts: &mut Facts) {
    let key = (TRANSACTION, id);
    let init = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let producer = side.ask_coordinator(key, 4, &init);
    let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
    facts.note("Produce after InitProducerId", producer.error_code);

    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: topic.into(),
            partitions: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    let added = side.ask_coordinator(key, 3, &add).results_by_topic_v3_and_below.remove(0);
    facts.note(
        "Produce after AddPartitionsToTxn",
        ErrorCode::from(added.results_by_partition[0].partition_error_code),
    );

    for (subject, base_sequence) in
        [("Produce in a transaction", 0), ("Produce again", 0), ("Produce out of order", 7)]
    {
        let options = BatchOptions {
            producer_id,
            producer_epoch,
            base_sequence,
            transactional: true,
            ..Default::default()
        };
        let request = ProduceRequest {
            transactional_id: Some(id.into()),
            ..request_for((topic, 0), ONE_RECORD, options)
        };
        append(side, &request, subject, facts);
    }

    let end = EndTxnRequest {
        transactional_id: id.into(),
        producer_id,
        producer_epoch,
        committed,
        ..Default::default()
    };
    facts.note("Produce before EndTxn", side.ask_coordinator(key, 3, &end).error_code);

    let describe =
        DescribeTransactionsRequest { transactional_ids: vec![id.into()], ..Default::default() };
    wait_until("the transaction's markers", || {
        let state =
            side.ask_coordinator(key, 0, &describe).transaction_states.remove(0).transaction_state;
        facts.note("Produce before DescribeTransactions", &state);
        !state.starts_with("Prepare")
    });
}

fn read(
    side: &mut Side,
    partition: Partition,
    offset: i64,
    isolation_level: i8,
    facts: &mut Facts,
) {
    let mut request =
        FetchRequest { max_wait_ms: 0, isolation_level, ..broker::fetch(partition.0, offset) };
    request.topics[0].partitions[0].partition = partition.1;
    let data = side.ask_leader(partition, 12, &request).responses.remove(0).partitions.remove(0);

    let subject = format!("Fetch partition {}", partition.1);
    facts.note(&subject, data.error_code);
    if data.error_code.is_some() {
        return;
    }
    facts.note(format!("{subject} start"), data.log_start_offset);
    facts.note(format!("{subject} end"), data.high_watermark);
    facts.note(format!("{subject} stable"), data.last_stable_offset);
    facts.note_set(
        format!("{subject} aborted"),
        data.aborted_transactions.iter().flatten().map(|aborted| aborted.first_offset),
    );

    let bytes = data.records.bytes().cloned().unwrap_or_default();
    let mut records = Vec::new();
    let mut scratch = Vec::new();
    for batch in Batches::new(&bytes).map(Result::unwrap) {
        let decoded = batch.records(&mut scratch, 1 << 20).unwrap().map(Result::unwrap);
        records.extend(decoded.map(|record| (record.offset, record.value.map_or(0, <[u8]>::len))));
    }
    facts.note_set(format!("{subject} records"), records);
}

pub(crate) fn fetch(draw: &mut Draw) -> Call {
    let index = draw.partition();
    let offset = draw.mostly(&[0, 0, 1, 3, 8], &[-1, 1_000]);
    let isolation_level = draw.pick(&[0, 1]);
    Call::new(
        &draw.name("topic"),
        format!("fetch {index} from {offset}"),
        move |side, name, facts| {
            read(side, (name, index), offset, isolation_level, facts);
        },
    )
}

fn find_offset(
    side: &mut Side,
    (topic, partition_index): Partition,
    timestamp: i64,
) -> (ErrorCode, i64) {
    let partition = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
    let topics = vec![ListOffsetsTopic {
        name: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };

    let answer = side.ask_leader((topic, partition_index), 7, &request);
    let found = &answer.topics[0].partitions[0];
    (found.error_code, found.offset)
}

pub(crate) fn list_offset(draw: &mut Draw) -> Call {
    let index = draw.partition();
    let time = *FIRST_TIMESTAMP + draw.rng.below(1_200) as i64;
    let (kind, timestamp) = draw.pick(&[
        ("latest", LATEST),
        ("earliest", EARLIEST),
        ("largest time", MAX_TIMESTAMP),
        ("by time", time),
    ]);
    Call::new(
        &draw.name("topic"),
        format!("find the offset of {index}: {kind}"),
        move |side, name, facts| {
            let (code, offset) = find_offset(side, (name, index), timestamp);
            facts.note("ListOffsets", code);

            let (_, start) = find_offset(side, (name, index), EARLIEST);
            let state = if start > 0 { " after DeleteRecords" } else { "" };
            facts.note(format!("ListOffsets {kind}{state}"), offset);
        },
    )
}

pub(crate) fn delete(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let partition_index = draw.partition();
    let offset = draw.mostly(&[0, 1, 3, LATEST], &[-5, 1_000]);

    let partition = DeleteRecordsPartition { partition_index, offset, ..Default::default() };
    let topic = DeleteRecordsTopic {
        name: (&name).into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request =
        DeleteRecordsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };

    let call = Call::new(
        &name,
        format!("delete records of {partition_index} before {offset}"),
        move |side, name, facts| {
            let answer = side.ask_leader((name, partition_index), 2, &request);
            let result = &answer.topics[0].partitions[0];

            let has_no_policy = configs::view(name)
                .send(side)
                .0
                .get("DescribeConfigs cleanup.policy")
                .is_some_and(|value| value == " (topic)");
            let subject = if has_no_policy {
                "DeleteRecords with an empty cleanup.policy"
            } else {
                "DeleteRecords"
            };
            facts.note(subject, result.error_code);
            facts.note(format!("{subject} start"), result.low_watermark);
        },
    );
    call.shows(view(&name))
}

/// Reads the partitions that the calls write to.
pub(crate) fn view(name: &str) -> Call {
    Call::new(name, "read", |side, name, facts| {
        for index in 0..side.topic(name).partitions.len().min(3) as i32 {
            let (_, start) = find_offset(side, (name, index), EARLIEST);
            read(side, (name, index), start.max(0), 1, facts);
        }
    })
    .routed()
}
