//! Which writes go to ZooKeeper in one multi: pure, from what the controller wants written to operations within the
//! limits of ZooKeeper's servers. Mirrors the encoding half of kafka.zk.KafkaZkClient.

use broker_common::zk::access::{MAX_REQUEST_BYTES, create_op};
use broker_common::zk::json::encode_reassignment;
use broker_common::zk::paths;
use proto_client::zk_client::Op;

use super::event::Write;

/// Operations in one multi: a server applies it whole, and others wait meanwhile.
pub(super) const MAX_OPS: usize = 200;

/// Bytes in one multi: well below any server's jute.maxbuffer.
const MAX_BYTES: usize = MAX_REQUEST_BYTES / 4;

/// Bytes of an operation without its path and data: type, rights, version.
const OPERATION_OVERHEAD_BYTES: usize = 64;

/// The operations of a write that is nothing but operations; none for those that have to read first.
pub fn ops_of(write: &Write) -> Vec<Op> {
    match write {
        Write::CreateState(tp, state) => {
            let above = Op::Create {
                path: paths::partition(&tp.topic, tp.partition),
                data: None,
                acl: vec![proto_client::zk_client::OwnedAcl::OPEN],
                mode: proto_client::zk_client::CreateMode::Persistent,
                ttl: -1,
            };
            let path = paths::partition_state(&tp.topic, tp.partition);
            vec![above, create_op(path, state.encode())]
        }
        Write::SetState(tp, state, version) => {
            let path = paths::partition_state(&tp.topic, tp.partition);
            vec![set_op(path, state.encode(), version.get())]
        }
        Write::SetTopic(name, assignment, version) => {
            vec![set_op(paths::topic(name), assignment.encode(), *version)]
        }
        Write::DeleteRequest(name) => vec![delete_op(paths::delete_topic(name))],
        Write::SetReassignment(left, version) if left.is_empty() => {
            vec![Op::Delete { path: paths::REASSIGN_PARTITIONS.into(), version: *version }]
        }
        Write::SetReassignment(left, version) => {
            let path = paths::REASSIGN_PARTITIONS.into();
            vec![set_op(path, encode_reassignment(left), *version)]
        }
        Write::DeletePreferredElection => vec![delete_op(paths::PREFERRED_ELECTION.into())],
        Write::DeleteTopic(..) => Vec::new(),
    }
}

/// Writes of partition states, as many together as a multi may have.
pub(crate) fn split_into_batches(writes: Vec<Write>) -> Vec<Vec<Write>> {
    let mut batches: Vec<Vec<Write>> = Vec::new();
    let mut ops = MAX_OPS;
    let mut bytes = 0;
    for write in writes {
        let own = ops_of(&write);
        let length: usize = own.iter().map(length_of).sum();
        match batches.last_mut() {
            Some(last) if ops + own.len() <= MAX_OPS && bytes + length <= MAX_BYTES => {
                last.push(write);
                ops += own.len();
                bytes += length;
            }
            _ => {
                batches.push(vec![write]);
                ops = own.len();
                bytes = length;
            }
        }
    }
    batches
}

/// Whether a server with the usual jute.maxbuffer refuses them.
pub(super) fn is_long(ops: &[Op]) -> bool {
    ops.iter().map(length_of).sum::<usize>() > MAX_REQUEST_BYTES - OPERATION_OVERHEAD_BYTES
}

pub(super) fn path_of(op: &Op) -> &str {
    match op {
        Op::Create { path, .. }
        | Op::SetData { path, .. }
        | Op::Delete { path, .. }
        | Op::Check { path, .. }
        | Op::GetData { path }
        | Op::GetChildren { path } => path,
    }
}

fn length_of(op: &Op) -> usize {
    let data = match op {
        Op::Create { data, .. } | Op::SetData { data, .. } => data.as_ref(),
        _ => None,
    };
    OPERATION_OVERHEAD_BYTES + path_of(op).len() + data.map_or(0, |data| data.len())
}

pub(super) fn delete_op(path: String) -> Op {
    Op::Delete { path, version: -1 }
}

fn set_op(path: String, data: Vec<u8>, version: i32) -> Op {
    Op::SetData { path, data: Some(data.into()), version }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::LeaderAndIsr;
    use broker_common::ids::{BrokerId, ControllerEpoch, LeaderEpoch, PartitionEpoch};
    use broker_common::names::TopicPartition;

    fn set_state(topic: &str, partition: i32, isr: usize) -> Write {
        let state = LeaderAndIsr {
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(2),
            isr: vec![BrokerId(1_000_000); isr],
            controller_epoch: ControllerEpoch(3),
            recovery: 0,
            before: None,
            eligible: None,
            reports: Default::default(),
        };
        Write::SetState(TopicPartition::new(topic, partition), state, PartitionEpoch(4))
    }

    #[test]
    fn ten_thousand_states_are_fifty_multis_in_their_order() {
        let writes: Vec<Write> = (0..10_000).map(|n| set_state("t", n, 3)).collect();
        let batches = split_into_batches(writes.clone());
        assert_eq!(batches.len(), 10_000 / MAX_OPS);
        assert_eq!(batches.concat(), writes);
    }

    #[test]
    fn no_multi_is_longer_than_a_server_takes() {
        let topic = "x".repeat(249);
        let writes: Vec<Write> = (0..100).map(|n| set_state(&topic, n, 1000)).collect();
        let batches = split_into_batches(writes.clone());
        for batch in &batches {
            let length: usize = batch.iter().flat_map(ops_of).map(|op| length_of(&op)).sum();
            assert!(length <= MAX_BYTES, "{length}");
        }
        assert!(batches.len() > 1);
        assert_eq!(batches.concat(), writes);
    }
}
