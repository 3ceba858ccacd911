//! Recognizes the late requests of transactional producers. Pure.
//!
//! A request does not say which of its producer's transactions it belongs to. A producer that gets no answer repeats the
//! request on a new connection, and continues. The original may then arrive during the next transaction (KAFKA-17754).
//!
//! A client may use several connections at once, but only one for each [`Purpose`]. So **a connection is replaced once its
//! producer has used a newer one for the same purpose.** The broker closes it at the producer's next request. A client that still
//! waits there retries on a new connection.
//!
//! The retry may instead have gone to another coordinator. The coordinators' `has_loaded_within` covers that case.

use broker_common::recent::Recent;

use super::effect::Producer;

/// The number of a connection. A broker gives higher numbers to later connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// A kind of requests whose order a producer relies on.
#[derive(Debug, Clone, Copy, Hash)]
pub enum Purpose<'a> {
    /// AddPartitionsToTxn and AddOffsetsToTxn
    Add,
    Produce {
        topic: &'a str,
        partition: i32,
    },
    CommitOffsets {
        group: &'a str,
    },
    End,
}

/// The origin of a request.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Sender<'a> {
    /// The client has the right to this id, so it cannot replace the connections of others.
    pub transactional_id: &'a str,
    pub producer: Producer,
    pub connection: ConnectionId,
}

/// The connections of all transactional producers to one broker.
#[derive(Debug, Default)]
pub struct ProducerConnections {
    /// By producer and purpose.
    newest: Recent<ConnectionId>,
    /// By [`Sender`].
    replaced: Recent<()>,
    /// By transactional id.
    inits: Recent<InitConnections>,
}

#[derive(Debug, Clone, Copy)]
struct InitConnections {
    newest: ConnectionId,
    last_refused: Option<ConnectionId>,
}

impl ProducerConnections {
    /// Records a request. Returns false if its connection is replaced.
    pub fn admit(&mut self, sender: Sender<'_>, purpose: Purpose<'_>) -> bool {
        let key = (sender.transactional_id, sender.producer, purpose);
        let newest = self.newest.get(key).unwrap_or(sender.connection);
        if sender.connection < newest || self.replaced.get(sender).is_some() {
            return false;
        }

        // The former connection may also carry requests that the producer has given up, and never repeats.
        if newest < sender.connection {
            self.replaced.insert(Sender { connection: newest, ..sender }, ());
        }
        self.newest.insert(key, sender.connection);
        true
    }

    /// Records an InitProducerId. Returns false if the client has to repeat it. An older connection may be that of another
    /// producer with this id, whose retry shows that it still waits.
    pub fn admit_init(&mut self, transactional_id: &str, connection: ConnectionId) -> bool {
        let first = InitConnections { newest: connection, last_refused: None };
        let known = self.inits.get(transactional_id).unwrap_or(first);
        let is_admitted = connection >= known.newest || known.last_refused == Some(connection);

        let newest = known.newest.max(connection);
        let last_refused = (!is_admitted).then_some(connection);
        self.inits.insert(transactional_id, InitConnections { newest, last_refused });
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PURPOSES: [Purpose<'_>; 5] = [
        Purpose::Add,
        Purpose::Produce { topic: "t", partition: 0 },
        Purpose::Produce { topic: "t", partition: 1 },
        Purpose::CommitOffsets { group: "g" },
        Purpose::End,
    ];

    fn on(connection: u64) -> Sender<'static> {
        let producer = Producer { id: 7, epoch: 1 };
        Sender { transactional_id: "bank", producer, connection: ConnectionId(connection) }
    }

    #[test]
    fn original_is_refused_after_its_retry() {
        for purpose in PURPOSES {
            let mut connections = ProducerConnections::default();
            assert!(connections.admit(on(2), purpose));
            assert!(!connections.admit(on(1), purpose));
        }
    }

    #[test]
    fn replaced_connection_serves_no_purpose() {
        let mut connections = ProducerConnections::default();
        assert!(connections.admit(on(1), Purpose::Add));
        assert!(connections.admit(on(2), Purpose::Add));
        for purpose in PURPOSES {
            assert!(!connections.admit(on(1), purpose));
        }
    }

    #[test]
    fn each_purpose_may_have_its_own_connection() {
        let mut connections = ProducerConnections::default();
        for (connection, purpose) in (0..).zip(PURPOSES).cycle().take(15) {
            assert!(connections.admit(on(connection), purpose));
        }
    }

    #[test]
    fn fenced_producer_replaces_no_connection_of_its_successor() {
        let mut connections = ProducerConnections::default();
        let fenced = Sender { producer: Producer { id: 7, epoch: 0 }, ..on(2) };
        assert!(connections.admit(fenced, Purpose::End));
        assert!(connections.admit(on(1), Purpose::End));
    }

    #[test]
    fn init_on_an_older_connection_needs_a_retry() {
        let mut connections = ProducerConnections::default();
        let admitted = [3, 1, 2, 2].map(|id| connections.admit_init("bank", ConnectionId(id)));
        assert_eq!(admitted, [true, false, false, true]);
    }
}
