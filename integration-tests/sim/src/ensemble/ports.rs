//! A server's port for learners, and strangers that hold it: another program on its machine that accepts connections and
//! sends nothing, or closes them.

use zk_service::peer::PeerInput;
use zk_service::peer::io::Port;

use super::plan::MS;
use super::world::{Event, World};

/// Time that a leader tries to bind its port before it gives up its role, as the driver does.
const BIND_TIMEOUT: u64 = 1500 * MS;

/// Process that holds a server's port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stranger {
    pub until: u64,
    /// takes connections and keeps them
    pub silent: bool,
}

impl World {
    /// A server that leads has its port already.
    pub(super) fn take_port(&mut self, index: usize, stranger: Stranger) {
        let server = &mut self.servers[index];
        let listens = server.live.as_ref().and_then(|live| live.listens);
        if listens == Some(Port::Quorum) {
            return;
        }
        server.stranger = Some(stranger);
        self.schedule(stranger.until, Event::PortFree { server: index });
    }

    pub(super) fn port_free(&mut self, index: usize) {
        let server = &mut self.servers[index];
        let Some(stranger) = server.stranger else {
            return;
        };
        if self.now < stranger.until && !self.healing {
            return;
        }
        server.stranger = None;
        let life = server.life;
        let listens = server.live.as_ref().and_then(|live| live.listens);
        self.input(index, life, PeerInput::CouldListen);
        if listens == Some(Port::Quorum) {
            self.input(index, life, PeerInput::Listening);
        }
    }

    /// A process that starts tries its port.
    pub(super) fn try_port(&mut self, index: usize) {
        let server = &self.servers[index];
        if server.stranger.is_some() {
            let reason = "the port is taken".to_owned();
            self.input(index, server.life, PeerInput::NotListening { reason });
        }
    }

    pub(super) fn listen(&mut self, index: usize, port: Option<Port>) {
        let server = &mut self.servers[index];
        let (life, taken) = (server.life, server.stranger.is_some());
        if let Some(live) = &mut server.live {
            live.listens = port;
        }
        if port != Some(Port::Quorum) {
            return;
        }
        let (at, event) = if taken {
            let event = Event::NotBound { server: index, life };
            (self.now + BIND_TIMEOUT, event)
        } else {
            let event = Event::Input { server: index, life, input: PeerInput::Listening };
            (self.now, event)
        };
        self.schedule(at, event);
    }

    /// Reports that the port could not be bound in time.
    pub(super) fn not_bound(&mut self, index: usize, life: u64) {
        let server = &self.servers[index];
        let listens = server.live.as_ref().and_then(|live| live.listens);
        let waits = listens == Some(Port::Quorum) && server.life == life;
        if waits && server.stranger.is_some() {
            self.coverage.happened("leader without its port");
            let reason = "the port is taken".to_owned();
            self.input(index, life, PeerInput::NotListening { reason });
        }
    }

    /// A learner has dialled a port that a stranger has: what comes of it, if one has.
    pub(super) fn stranger_at(&mut self, target: usize, port: Port) -> Option<Stranger> {
        let stranger = self.servers[target].stranger?;
        (port == Port::Quorum).then_some(stranger)
    }

    /// Connects a link to a stranger that does not speak the protocol.
    pub(super) fn met(&mut self, number: u64, stranger: Stranger) {
        self.coverage.happened("stranger at a quorum port");
        if let Some(link) = self.links.get_mut(&number) {
            link.ends[1].open = false;
        }
        if !stranger.silent {
            self.transmit(number, 0, super::net::Message::Closed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::{Plan, SECOND};
    use super::*;

    /// Server 3 would be elected, and a silent stranger has its port: another one leads, and soon.
    #[test]
    fn server_without_port_leads_no_ensemble() {
        for silent in [true, false] {
            let mut world = World::new(Plan::calm(1));
            let until = 20 * SECOND;
            world.take_port(2, Stranger { until, silent });
            while world.now() < 2 * SECOND {
                assert!(world.step());
            }
            assert_eq!(world.leader(), Some(1));
            assert!(world.servers[2].serves());
            // It was elected before, and lost its port while it was down.
            world.kill(1);
            while world.now() < 10 * SECOND {
                assert!(world.step());
            }
            assert_eq!(world.leader(), Some(0));
            world.run().expect("no property is broken");
        }
    }

    /// A follower loses its port, and then has to lead: it is elected, gives up, and then another
    /// one leads.
    #[test]
    fn a_leader_that_cannot_listen_gives_up_and_is_not_elected_again() {
        for silent in [true, false] {
            let mut world = World::new(Plan::calm(2));
            while world.now() < 2 * SECOND {
                assert!(world.step());
            }
            assert_eq!(world.leader(), Some(2));
            world.kill(2);
            while world.now() < 6 * SECOND {
                assert!(world.step());
            }
            assert_eq!(world.leader(), Some(1));
            world.start(2);
            while world.now() < 8 * SECOND {
                assert!(world.step());
            }
            let until = 30 * SECOND;
            world.take_port(2, Stranger { until, silent });
            world.kill(1);
            // The others notice at once, or have to wait for initLimit (5 s).
            while world.now() < 12 * SECOND {
                assert!(world.step());
            }
            assert_eq!(world.leader(), Some(0), "silent: {silent}");
            world.run().expect("no property is broken");
        }
    }
}
