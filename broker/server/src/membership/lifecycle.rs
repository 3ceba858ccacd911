//! Session, registration and the right to serve as one state machine: what happened goes in, what
//! to do next comes out. No I/O, no clock. Replaces the scattered handling of expiry in
//! kafka.zookeeper.ZooKeeperClient, KafkaZkClient.registerBroker and KafkaController.

/// The events that the membership's task reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Seen {
    Connected,
    /// the session has expired, or could not be had
    Ended,
    Registered,
    /// another session has registered the broker id
    Taken {
        /// address and session of the owner, for messages
        by: String,
        /// another broker answers at its own address, so waiting does not help
        lives: bool,
    },
    /// ZooKeeper does not take the registration, though the session lives
    Refused(String),
    /// this broker cannot serve, whatever ZooKeeper says
    Failed(String),
}

/// Why a registration has to wait, as text for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    Taken(String),
    Refused(String),
}

/// Next step of the membership task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    Connect,
    Register,
    RegisterAfter {
        ms: u64,
        because: Obstacle,
    },
    /// compete for the controllership and handle watches
    Serve,
    /// give up: this broker cannot start
    Refuse(String),
}

/// Where the broker is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Connecting,
    Registering { since_ms: u64 },
    Serving,
}

#[derive(Debug)]
pub struct Lifecycle {
    phase: Phase,
    /// how long an id may be taken before a start gives up: a former owner's session ends by then
    timeout_ms: u64,
    served: bool,
}

impl Lifecycle {
    pub fn new(timeout_ms: u64) -> Self {
        Self { phase: Phase::Connecting, timeout_ms, served: false }
    }

    pub fn on_event(&mut self, seen: Seen, now_ms: u64) -> Next {
        match (self.phase, seen) {
            (_, Seen::Ended) => {
                self.phase = Phase::Connecting;
                Next::Connect
            }
            (Phase::Connecting, Seen::Connected) => {
                self.phase = Phase::Registering { since_ms: now_ms };
                Next::Register
            }
            (_, Seen::Failed(why)) => Next::Refuse(why),
            (Phase::Registering { .. }, Seen::Registered) => {
                self.phase = Phase::Serving;
                self.served = true;
                Next::Serve
            }
            (Phase::Registering { since_ms }, Seen::Taken { by, lives }) => {
                let waited = now_ms.saturating_sub(since_ms) >= self.timeout_ms;
                // Only a first start gives up. A broker that has served retries, since its partitions may be waiting for it.
                if !self.served && (lives || waited) {
                    return Next::Refuse(format!(
                        "this broker's id is taken {by}. If log.dirs have the records of this id, the other broker was started \
                         with it by mistake: stop that one. A new broker needs another number here, and log.dirs of its own"
                    ));
                }
                Next::RegisterAfter { ms: 500, because: Obstacle::Taken(by) }
            }
            // An operator needs time to fix the cause, and a new session would be refused as well.
            (Phase::Registering { .. }, Seen::Refused(why)) => {
                Next::RegisterAfter { ms: 1000, because: Obstacle::Refused(why) }
            }
            (Phase::Connecting, _) => Next::Connect,
            (Phase::Registering { .. }, _) => Next::Register,
            (Phase::Serving, _) => Next::Serve,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn each_session_registers_before_it_serves() {
        let mut life = Lifecycle::new(1000);
        assert_eq!(life.on_event(Seen::Connected, 5), Next::Register);
        assert_eq!(life.on_event(Seen::Registered, 6), Next::Serve);
        assert_eq!(life.on_event(Seen::Ended, 7), Next::Connect);
        assert_eq!(life.on_event(Seen::Connected, 8), Next::Register);
    }

    #[test]
    fn a_taken_id_is_waited_for_and_then_refused() {
        let mut life = Lifecycle::new(1000);
        life.on_event(Seen::Connected, 100);
        let taken = |lives| Seen::Taken { by: "by h:9092".into(), lives };
        assert_matches!(life.on_event(taken(false), 200), Next::RegisterAfter { .. });
        let refused = |next| matches!(next, Next::Refuse(why) if why.contains("by h:9092"));
        assert!(refused(life.on_event(taken(false), 1100)));
        let mut life = Lifecycle::new(1000);
        life.on_event(Seen::Connected, 100);
        assert!(refused(life.on_event(taken(true), 100)));
    }

    #[test]
    fn refused_zookeeper_write_is_retried_later() {
        let mut life = Lifecycle::new(1000);
        life.on_event(Seen::Connected, 0);
        for now in [0, 99_999] {
            let next = life.on_event(Seen::Refused("no node".into()), now);
            assert_matches!(next, Next::RegisterAfter { ms: 1000, .. });
        }
        assert_eq!(life.on_event(Seen::Registered, 100_000), Next::Serve);
    }

    #[test]
    fn broker_that_has_served_keeps_retrying_its_registration() {
        let mut life = Lifecycle::new(1000);
        life.on_event(Seen::Connected, 0);
        life.on_event(Seen::Registered, 0);
        life.on_event(Seen::Ended, 0);
        life.on_event(Seen::Connected, 0);
        let taken = Seen::Taken { by: "by h:9092".into(), lives: true };
        assert_matches!(life.on_event(taken, 99_999), Next::RegisterAfter { .. });
    }
}
