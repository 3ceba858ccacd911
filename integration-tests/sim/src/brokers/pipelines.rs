//! The connections of idempotent producers at a simulated broker. Requests begin in their order, when the broker's own [`Claims`]
//! let them, and their answers leave in that order.

use std::collections::VecDeque;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_service::service::leadership::overlap::ReplicaFacts;
use broker_storage::partition::claims::Claims;

use super::asks::{Answer, Ask, Asker};
use super::facts::Seen;
use super::world::{World, node_of};

/// The requests of one connection that have no answer yet.
#[derive(Default)]
pub(super) struct Pipeline {
    claims: Claims,
    /// The requests that have not begun, with the numbers that the network gave them.
    waiting: VecDeque<(u64, Ask)>,
    /// The requests that have begun, with the answers that wait for earlier ones.
    begun: VecDeque<(u64, Option<Answer>)>,
    sent_answers: u64,
}

impl World {
    /// Takes a request from the network.
    pub(super) fn receive(&mut self, node: usize, (conn, number): Asker, ask: Ask) {
        if !matches!(ask, Ask::Produce { needs_all: true, transactional_id: None, .. }) {
            return self.serve(node, (conn, number), ask);
        }
        if let Some(process) = self.at(node) {
            process.pipelines.entry(conn).or_default().waiting.push_back((number, ask));
        }
        self.begin_produces(node);
    }

    /// Begins all requests that need not wait. Returns whether there was one.
    pub(super) fn begin_produces(&mut self, node: usize) -> bool {
        let Some(process) = self.at(node) else { return false };
        let conns: Vec<u64> = process.pipelines.keys().copied().collect();

        let mut has_begun = false;
        for conn in conns {
            while let Some((number, ask)) = self.claim_next(node, conn) {
                self.serve(node, (conn, number), ask);
                has_begun = true;
            }
        }
        has_begun
    }

    /// Returns the next request of a connection, if it gets its partition.
    fn claim_next(&mut self, node: usize, conn: u64) -> Option<(u64, Ask)> {
        let process = self.nodes[node].process.as_mut()?;
        let pipeline = process.pipelines.get_mut(&conn)?;
        let (_, Ask::Produce { partition, .. }) = pipeline.waiting.front()? else { return None };
        let partitions = [partition.clone()];

        let facts = ReplicaFacts {
            may_be_compacted: self.plan.is_compacted(partition),
            is_reassigning: process.roles.replicas.reassigning_partitions().contains_key(partition),
        };
        let may_overlap =
            |partition: &_| process.overlap.is_allowed(partition, &process.image, facts);
        let unanswered = pipeline.sent_answers..pipeline.sent_answers + pipeline.begun.len() as u64;
        if !pipeline.claims.try_claim(&partitions, unanswered, may_overlap) {
            return None;
        }

        let (number, ask) = pipeline.waiting.pop_front()?;
        pipeline.begun.push_back((number, None));
        // A producer writes to one partition.
        let batches = pipeline.begun.len();
        if batches > 1 {
            self.observe_overlap(node, &partitions[0], batches);
        }
        Some((number, ask))
    }

    fn observe_overlap(&mut self, broker: usize, partition: &TopicPartition, batches: usize) {
        let Some(process) = &self.nodes[broker].process else { return };
        let known = process.image.partition(&partition.topic, partition.partition);
        let mut replicas = known.iter().flat_map(|known| &known.replicas).copied();
        let is_older = |id: &i32| {
            let node = node_of(BrokerId(*id));
            !self.plan.announces(node, self.nodes[node].lives)
        };
        let older_replica = replicas.find(is_older);

        if batches == 5 {
            self.coverage.happened("five batches overlapped");
        }
        let is_compacted = self.plan.is_compacted(partition);
        self.see(&Seen::Overlaps { broker, partition, batches, older_replica, is_compacted });
    }

    /// Sends an answer as soon as those to the connection's earlier requests have left.
    pub(super) fn answer_in_turn(&mut self, node: usize, (conn, number): Asker, answer: Answer) {
        let Some(process) = self.at(node) else { return };
        let Some(pipeline) = process.pipelines.get_mut(&conn) else {
            return self.answer(conn, number, answer);
        };
        if let Some((_, place)) = pipeline.begun.iter_mut().find(|(own, _)| *own == number) {
            *place = Some(answer);
        }

        let count = pipeline.begun.iter().take_while(|(_, answer)| answer.is_some()).count();
        let due = pipeline.begun.drain(..count);
        let due: Vec<_> = due.filter_map(|(number, answer)| Some((number, answer?))).collect();
        pipeline.sent_answers += count as u64;
        if pipeline.begun.is_empty() && pipeline.waiting.is_empty() {
            process.pipelines.remove(&conn);
        }

        for (number, answer) in due {
            self.answer(conn, number, answer);
        }
    }
}
