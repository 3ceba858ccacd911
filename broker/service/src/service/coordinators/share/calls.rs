//! Reads and writes of share states at a group's coordinator: a direct call if that is this broker, and ReadShareGroupState
//! or WriteShareGroupState otherwise. Mirrors `PersisterStateManager`.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;

use broker_cluster::coordinator::{Now, Token, partition_for};
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::effect::Reply;
use broker_cluster::group::share_store::LedBy;
use broker_cluster::share::{OpenedState, PartitionKey, StateCall};
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::share_format::{ShareState, StateRun};
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::messages::{read_share_group_state as read, write_share_group_state as write};
use proto::kafka::{ErrorCode, Request, Uuid};
use tokio::runtime::Handle;

use crate::service::coordinators::Coordinators;

/// `DeliveryState` in Kafka's messages.
const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVED: i8 = 4;

/// Half of the default of `max.message.bytes`.
const MAX_APPEND_BYTES: usize = 512 << 10;
/// One byte for each record in flight, and the names and numbers around them.
const MAX_STATE_BYTES: usize = 11_000;

/// One result for each partition, in their order.
pub(crate) type Results<T> = Pin<Box<dyn Future<Output = Vec<Result<T, ErrorCode>>> + Send>>;

/// Returns the number of states of a group that always fit one batch.
pub(super) fn max_states_in_append(group: &str) -> usize {
    (MAX_APPEND_BYTES / (MAX_STATE_BYTES + group.len())).max(1)
}

/// A run of a state as messages have it: first offset, last offset, delivery state, delivery count.
pub(crate) type WireRun = (i64, i64, i8, i16);

pub(crate) fn to_wire_runs(state: &ShareState) -> impl Iterator<Item = WireRun> {
    let mut next = state.start_offset;
    state.runs.iter().map(move |run| {
        let first = next;
        next += run.len;
        match run.delivery_count {
            Some(count) => (first, next - 1, AVAILABLE, count.into()),
            None => (first, next - 1, ACKNOWLEDGED, 0),
        }
    })
}

/// Returns `None` unless the runs follow the start offset and each other without a gap.
pub(crate) fn from_wire_runs(
    start_offset: i64,
    runs: impl Iterator<Item = WireRun>,
) -> Option<ShareState> {
    let mut state = ShareState::starting_at(start_offset);
    let mut next = start_offset;
    for (first, last, delivery_state, count) in runs {
        let delivery_count = match delivery_state {
            AVAILABLE => Some(u8::try_from(count).ok()?),
            ACKNOWLEDGED | ARCHIVED => None,
            _ => return None,
        };
        if first != next {
            return None;
        }
        next = last.checked_add(1)?;
        state.runs.push(StateRun { len: next.checked_sub(first)?, delivery_count });
    }
    state.is_valid().then_some(state)
}

/// Calls the coordinator in this broker for the partitions that exist. The call takes effect before this returns.
fn call_local<P, T: Send + 'static>(
    coordinators: &Arc<Coordinators>,
    partitions: Vec<(PartitionKey, LeaderEpoch, P)>,
    call: impl FnOnce(&mut GroupCoordinator, Now, Token, Vec<(LedBy, P)>) -> Vec<Result<T, ErrorCode>>,
) -> Results<T> {
    let image = coordinators.cluster.metadata.load();
    let mut known = Vec::new();
    let mut exists = Vec::new();
    for (key, leader_epoch, payload) in partitions {
        let name = image.topic_name(&key.topic_id);
        let name = name.filter(|name| image.partition(name, key.partition).is_some());
        exists.push(name.is_some());
        known.extend(name.map(|name| {
            let led = LedBy {
                at: TopicPartition::new(name, key.partition),
                topic_id: key.topic_id,
                leader_epoch,
            };
            (led, payload)
        }));
    }

    let mut results = Vec::new();
    let groups = match coordinators.groups.get() {
        Some(groups)
            if coordinators.leadership.may_coordinate(OFFSETS_TOPIC)
                && coordinators.cluster.known.is_open() =>
        {
            Some(groups)
        }
        _ => None,
    };
    let reply = groups.map(|groups| {
        groups.submit_request(|machine, now, token| {
            machine.set_topics(&image);
            results = call(machine, now, token, known);
        })
    });

    let coordinators = coordinators.clone();
    Box::pin(async move {
        let reply = match reply {
            Some(reply) => reply.await.ok(),
            None => None,
        };
        let may_answer = coordinators
            .leadership
            .lease
            .wait_until(|| coordinators.leadership.may_coordinate(OFFSETS_TOPIC))
            .await;
        let code = match reply {
            Some(Reply::ShareStates(code)) if may_answer => code,
            _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        };
        if !code.is_none() {
            results.clear();
        }

        let mut results = results.into_iter();
        let result = |exists| {
            if exists {
                results.next().unwrap_or(Err(code))
            } else {
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
            }
        };
        exists.into_iter().map(result).collect()
    })
}

pub(crate) fn read_local(
    coordinators: &Arc<Coordinators>,
    group: &str,
    partitions: impl Iterator<Item = (PartitionKey, LeaderEpoch)>,
) -> Results<OpenedState> {
    let partitions = partitions.map(|(key, epoch)| (key, epoch, ())).collect();
    call_local(coordinators, partitions, |machine, now, token, known| {
        let known: Vec<LedBy> = known.into_iter().map(|(led, ())| led).collect();
        machine.read_share_states(now, token, group, &known)
    })
}

pub(crate) fn write_local(
    coordinators: &Arc<Coordinators>,
    group: &str,
    states: Vec<(PartitionKey, LeaderEpoch, OpenedState)>,
) -> Results<()> {
    call_local(coordinators, states, |machine, now, token, known| {
        machine.write_share_states(now, token, group, known)
    })
}

/// Returns the id of a group's coordinator, or -1.
fn coordinator_of(coordinators: &Coordinators, group: &str) -> i32 {
    let image = coordinators.cluster.metadata.load();
    let topic = image.topic(OFFSETS_TOPIC);
    let count = topic.map_or(0, |topic| topic.partitions.len());
    let partition = partition_for(group, i32::try_from(count).unwrap_or(0));
    let partition = image.partition(OFFSETS_TOPIC, partition);
    partition.map_or(-1, |partition| partition.leader)
}

/// Returns the runtime that awaits a direct call. On the caller's own, the answer wakes one thread only.
fn local_runtime(coordinators: &Arc<Coordinators>) -> Handle {
    Handle::try_current().unwrap_or_else(|_| coordinators.shares().runtime.clone())
}

/// Starts reads. Returns their results, and the runtime that is to await them.
pub(super) fn read(
    coordinators: &Arc<Coordinators>,
    group: &str,
    calls: &[StateCall],
) -> (Handle, Results<OpenedState>) {
    let coordinator = coordinator_of(coordinators, group);
    if coordinator == coordinators.cluster.id {
        let partitions = calls.iter().map(|call| (call.key, call.leader_epoch));
        return (local_runtime(coordinators), read_local(coordinators, group, partitions));
    }

    let topic = |call: &StateCall| read::ReadStateData {
        topic_id: call.key.topic_id,
        partitions: vec![read::PartitionData {
            partition: call.key.partition,
            leader_epoch: call.leader_epoch.get(),
            ..Default::default()
        }],
        ..Default::default()
    };

    let request = read::ReadShareGroupStateRequest {
        group_id: group.into(),
        topics: calls.iter().map(topic).collect(),
        ..Default::default()
    };
    let keys = calls.iter().map(|call| call.key).collect();
    call_remote(coordinators, coordinator, request, keys, |response| {
        let mut found = HashMap::new();
        for topic in response.results {
            for one in topic.partitions {
                let result = check(one.error_code).and_then(|()| opened_state(&one));
                found.insert((topic.topic_id, one.partition), result);
            }
        }
        found
    })
}

fn opened_state(found: &read::PartitionResult) -> Result<OpenedState, ErrorCode> {
    let runs = found.state_batches.iter().map(|run| {
        let state = run.delivery_state;
        let count = run.delivery_count;
        (run.first_offset, run.last_offset, state, count)
    });
    let state = from_wire_runs(found.start_offset, runs).ok_or(ErrorCode::CORRUPT_MESSAGE)?;
    let state_epoch = found.state_epoch;
    Ok(OpenedState { state_epoch, state })
}

/// As [`read()`], for writes.
pub(super) fn write(
    coordinators: &Arc<Coordinators>,
    group: &str,
    writes: Vec<(StateCall, OpenedState)>,
) -> (Handle, Results<()>) {
    let coordinator = coordinator_of(coordinators, group);
    if coordinator == coordinators.cluster.id {
        let states = writes.into_iter().map(|(call, new)| (call.key, call.leader_epoch, new));
        let results = write_local(coordinators, group, states.collect());
        return (local_runtime(coordinators), results);
    }

    let batch = |(first_offset, last_offset, delivery_state, delivery_count)| write::StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
        ..Default::default()
    };

    let topic = |(call, new): &(StateCall, OpenedState)| write::WriteStateData {
        topic_id: call.key.topic_id,
        partitions: vec![write::PartitionData {
            partition: call.key.partition,
            state_epoch: new.state_epoch,
            leader_epoch: call.leader_epoch.get(),
            start_offset: new.state.start_offset,
            state_batches: to_wire_runs(&new.state).map(batch).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };

    let request = write::WriteShareGroupStateRequest {
        group_id: group.into(),
        topics: writes.iter().map(topic).collect(),
        ..Default::default()
    };
    let keys = writes.iter().map(|(call, _)| call.key).collect();
    call_remote(coordinators, coordinator, request, keys, |response| {
        let mut found = HashMap::new();
        for topic in response.results {
            for one in topic.partitions {
                found.insert((topic.topic_id, one.partition), check(one.error_code));
            }
        }
        found
    })
}

fn check(code: ErrorCode) -> Result<(), ErrorCode> {
    match code {
        ErrorCode::NONE => Ok(()),
        code => Err(code),
    }
}

type ByPartition<T> = HashMap<(Uuid, i32), Result<T, ErrorCode>>;

fn call_remote<R, T>(
    coordinators: &Arc<Coordinators>,
    coordinator: i32,
    request: R,
    keys: Vec<PartitionKey>,
    parse: fn(R::Response) -> ByPartition<T>,
) -> (Handle, Results<T>)
where
    R: Request + Send + Sync + 'static,
    T: Send + 'static,
{
    let runtime = coordinators.shares().runtime.clone();
    let coordinators = coordinators.clone();
    let results = async move {
        let call = async {
            let connections = &coordinators.shares().connections;
            let connection = connections.get_or_connect(&coordinators.cluster, coordinator).await;
            let connection = connection.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
            let version = connection.version_of::<R>();
            let version = version.map_err(|_| ErrorCode::UNSUPPORTED_VERSION)?;
            let response = connection.call_with_version(version, &request).await;
            response.map(parse).map_err(|_| ErrorCode::NETWORK_EXCEPTION)
        };

        // a coordinator that has stopped answering is replaced long before the request's timeout
        let group_moved = coordinators.cluster.metadata.wait_for(|image| {
            let topic = image.topic(OFFSETS_TOPIC).into_iter();
            let mut partitions = topic.flat_map(|topic| topic.partitions.values());
            !partitions.any(|partition| partition.leader == coordinator)
        });
        let mut found = tokio::select! {
            found = call => found,
            () = group_moved => Err(ErrorCode::NOT_COORDINATOR),
        };
        let result = |key: &PartitionKey| {
            let found = found.as_mut().map_err(|code| *code)?;
            let result = found.remove(&(key.topic_id, key.partition));
            result.unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR))
        };
        keys.iter().map(result).collect()
    };
    (runtime, Box::pin(results))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_messages_have_no_gap_and_no_overlap() {
        let runs = [(5, 6, AVAILABLE, 2), (7, 7, ACKNOWLEDGED, 0)];
        let state = from_wire_runs(5, runs.into_iter()).unwrap();
        assert_eq!(to_wire_runs(&state).collect::<Vec<_>>(), runs);
        for (start, run) in [
            (4, (5, 6, AVAILABLE, 0)),
            (5, (5, 4, AVAILABLE, 0)),
            (5, (5, i64::MAX, ARCHIVED, 0)),
            (5, (5, 6, 1, 0)),
            (5, (5, 6, AVAILABLE, -1)),
            (-1, (-1, 6, ARCHIVED, 0)),
        ] {
            assert_eq!(from_wire_runs(start, [run].into_iter()), None);
        }
    }
}
