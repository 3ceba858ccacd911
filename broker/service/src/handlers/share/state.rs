//! ReadShareGroupState and WriteShareGroupState, which the leaders of partitions send to a group's coordinator (Java:
//! `KafkaApis.handleReadShareGroupStateRequest`, `handleWriteShareGroupStateRequest`). A write has the whole state.

use broker_cluster::share::{OpenedState, PartitionKey};
use broker_common::ids::LeaderEpoch;
use proto::kafka::messages::read_share_group_state::{
    self as read, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
};
use proto::kafka::messages::write_share_group_state::{
    self as write, WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};
use proto::kafka::{ErrorCode, Str};

use crate::handlers::security::refusals::Refusable;
use crate::handlers::{Call, Handled};
use crate::service::coordinators::share::calls::{
    from_wire_runs, read_local, to_wire_runs, write_local,
};

pub(in crate::handlers) fn read(call: Call, request: ReadShareGroupStateRequest) -> Handled {
    let partitions = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|one| {
            let key = PartitionKey { topic_id: topic.topic_id, partition: one.partition };
            (key, LeaderEpoch(one.leader_epoch))
        })
    });
    let results = read_local(&call.broker.coordinators, &request.group_id, partitions);
    Handled::pending(async move {
        let results = results.await;
        call.answer(&read_response(&request, results.into_iter(), None))
    })
}

fn read_response(
    request: &ReadShareGroupStateRequest,
    mut results: impl Iterator<Item = Result<OpenedState, ErrorCode>>,
    message: Option<&Str>,
) -> ReadShareGroupStateResponse {
    let batch = |(first_offset, last_offset, delivery_state, delivery_count)| read::StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
        ..Default::default()
    };

    let partition = |(asked, result): (&read::PartitionData, Result<OpenedState, _>)| match result {
        Ok(found) => read::PartitionResult {
            partition: asked.partition,
            state_epoch: found.state_epoch,
            start_offset: found.state.start_offset,
            state_batches: to_wire_runs(&found.state).map(batch).collect(),
            ..Default::default()
        },
        Err(error_code) => read::PartitionResult {
            partition: asked.partition,
            error_code,
            error_message: message.cloned(),
            ..Default::default()
        },
    };

    let topic = |topic: &read::ReadStateData| read::ReadStateResult {
        topic_id: topic.topic_id,
        partitions: (topic.partitions.iter().zip(&mut results).map(partition)).collect(),
        ..Default::default()
    };
    ReadShareGroupStateResponse {
        results: request.topics.iter().map(topic).collect(),
        ..Default::default()
    }
}

pub(in crate::handlers) fn write(call: Call, request: WriteShareGroupStateRequest) -> Handled {
    let mut states = Vec::new();
    for topic in &request.topics {
        for one in &topic.partitions {
            let runs = one.state_batches.iter().map(|run| {
                let state = run.delivery_state;
                let count = run.delivery_count;
                (run.first_offset, run.last_offset, state, count)
            });
            let Some(state) = from_wire_runs(one.start_offset, runs) else {
                let why = "The state batches have to follow the start offset without a gap.";
                let results = std::iter::repeat(Err(ErrorCode::INVALID_REQUEST));
                return call.answer_now(&write_response(&request, results, Some(&why.into())));
            };

            let key = PartitionKey { topic_id: topic.topic_id, partition: one.partition };
            let state_epoch = one.state_epoch;
            let new = OpenedState { state_epoch, state };
            states.push((key, LeaderEpoch(one.leader_epoch), new));
        }
    }

    let results = write_local(&call.broker.coordinators, &request.group_id, states);
    Handled::pending(async move {
        let results = results.await;
        call.answer(&write_response(&request, results.into_iter(), None))
    })
}

fn write_response(
    request: &WriteShareGroupStateRequest,
    mut results: impl Iterator<Item = Result<(), ErrorCode>>,
    message: Option<&Str>,
) -> WriteShareGroupStateResponse {
    let partition =
        |(asked, result): (&write::PartitionData, Result<(), ErrorCode>)| write::PartitionResult {
            partition: asked.partition,
            error_code: result.err().unwrap_or(ErrorCode::NONE),
            error_message: message.cloned(),
            ..Default::default()
        };

    let topic = |topic: &write::WriteStateData| write::WriteStateResult {
        topic_id: topic.topic_id,
        partitions: (topic.partitions.iter().zip(&mut results).map(partition)).collect(),
        ..Default::default()
    };
    WriteShareGroupStateResponse {
        results: request.topics.iter().map(topic).collect(),
        ..Default::default()
    }
}

impl Refusable for ReadShareGroupStateRequest {
    fn refused(&self, _: i16, why: &Str) -> ReadShareGroupStateResponse {
        let results = std::iter::repeat(Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
        read_response(self, results, Some(why))
    }
}

impl Refusable for WriteShareGroupStateRequest {
    fn refused(&self, _: i16, why: &Str) -> WriteShareGroupStateResponse {
        let results = std::iter::repeat(Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
        write_response(self, results, Some(why))
    }
}
