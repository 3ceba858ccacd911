//! Requests that the network holds back while their producer continues. The broker's own `ProducerConnections` and
//! coordinator decide which of them are late.

use broker_cluster::coordinator::Producer;
use broker_cluster::txn::connections::{ConnectionId, Purpose, Sender};
use broker_cluster::txn::effect::Reply;
use proto::kafka::ErrorCode;
use proto::records::BatchHeader;

use super::asks::{Answer, Ask, Asker};
use super::clients::BACKOFF;
use super::coordinators::at;
use super::net::Message;
use super::plan::{MS, SECOND};
use super::transactions::Asked;
use super::world::World;

/// Returns the transactional id, the producer and the purpose of a request inside a transaction.
fn identify(ask: &Ask) -> Option<(&str, Producer, Purpose<'_>)> {
    match ask {
        Ask::Transaction(Asked::Add(id, producer, _)) => Some((id, *producer, Purpose::Add)),
        Ask::Transaction(Asked::End(id, producer, _)) => Some((id, *producer, Purpose::End)),
        Ask::Produce { partition, records, transactional_id: Some(id), .. } => {
            let header = BatchHeader::parse(records).ok()??;
            let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
            let purpose =
                Purpose::Produce { topic: &partition.topic, partition: partition.partition };
            Some((id, producer, purpose))
        }
        _ => None,
    }
}

impl World {
    /// Sends a client's request. If the network holds it back, the client gives up, and continues on a new connection.
    pub(super) fn send_request(&mut self, client: usize, conn: u64, ask: Ask) {
        let is_of_producer = matches!(ask, Ask::Produce { .. } | Ask::Transaction(_));
        if self.plan.late_percent == 0 || self.is_healing || !is_of_producer {
            self.record_request(client, &ask);
            self.ask(conn, ask);
            return;
        }

        self.record_request(client, &ask);

        let is_late = self.rng.chance(self.plan.late_percent);
        if is_late {
            let longest = *self.rng.pick(&[500 * MS, 2 * SECOND]);
            let until = self.now + BACKOFF + self.rng.next_u64() % longest;
            self.stall(conn, until);
        }
        // The broker may refuse the first batch of a new producer, and be ready when the second one arrives.
        if self.producer(client).is_some_and(|producer| producer.has_sent_second_batch()) {
            let until = self.now + self.rng.next_u64() % (2 * BACKOFF);
            self.stall(conn, until);
        }
        self.ask(conn, ask);

        if is_late {
            self.coverage.happened("request arrived after its client had reconnected");
            self.restart_session(client);
        }
    }

    /// Returns whether a request may take effect. Otherwise the broker has refused it, or has closed its connection.
    pub(super) fn admit(&mut self, node: usize, (conn, number): Asker, ask: &Ask) -> bool {
        let now = self.now;
        let Some(known) = self.conns.get_mut(&conn) else { return true };
        let Some(process) = &mut self.nodes[node].process else { return true };
        let silent_ms = now / MS - known.last_txn_request_at / MS;
        if matches!(ask, Ask::Transaction(_)) {
            known.last_txn_request_at = now;
        }

        let connection = ConnectionId(conn);
        let connections = &mut process.producer_connections;
        if let Some((transactional_id, producer, purpose)) = identify(ask)
            && !connections.admit(Sender { transactional_id, producer, connection }, purpose)
        {
            self.coverage.happened("replaced connection closed");
            self.send(conn, false, Message::Closed);
            return false;
        }

        let coordinator = &process.transactions.machine;
        let refusal = match ask {
            Ask::Transaction(Asked::Init(request))
                if !connections.admit_init(&request.transactional_id, connection) =>
            {
                Reply::Producer(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))
            }
            Ask::Transaction(Asked::End(id, ..))
                if coordinator.has_loaded_within(at(now), id, silent_ms) =>
            {
                Reply::Done(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
            }
            _ => return true,
        };
        self.answer(conn, number, Answer::Transaction(refusal));
        false
    }
}
