//! Reduces a history of a mixed ensemble to the promises of Apache's servers. A history of ours alone stays whole.
//!
//! | answer | demand in a mixed ensemble |
//! | --- | --- |
//! | write, compare-and-set, acquire, release | linearizable on every server |
//! | read after `sync`, if the server and its leader are ours | linearizable |
//! | any other read after `sync` | a state that existed at some time since the session's creation or its latest write. A client's versions never go back |
//! | to a holder, from our server | the holder has the lock, also under Apache's leader |
//! | to a holder, from Apache's leader | the holder has the lock, if the session has 4 s or more and that leader was not paused |
//! | to a holder, from our server that a fault hit together with Apache's leader | as from that leader |
//! | to a holder, from Apache's follower or observer | none: it serves an ended session while it is cut off |

use std::collections::{BTreeMap, BTreeSet};

use harness::zk::Kind;

use crate::histories::history::{Event, Op};
use crate::histories::plan::Trouble;

/// Apache's cut-off leader gives up at about the time at which its followers do. A shorter session has no margin for that
/// on a busy machine.
const MIN_APACHE_SESSION_MS: i32 = 4000;

#[derive(Debug, Default)]
pub(crate) struct Promises {
    kinds: Vec<Kind>,
    /// leader of each epoch that the test has seen
    leaders: BTreeMap<i64, usize>,
    /// epochs whose leader was paused
    paused: BTreeSet<i64>,
    /// epochs, each with the servers that a fault hit together with its leader
    companions: BTreeSet<(i64, usize)>,
}

impl Promises {
    pub(crate) fn new(kinds: &[Kind]) -> Self {
        Self { kinds: kinds.to_vec(), ..Self::default() }
    }

    pub(crate) fn note_leader(&mut self, epoch: i64, leader: usize) {
        self.leaders.entry(epoch).or_insert(leader);
    }

    pub(crate) fn note_fault(&mut self, trouble: Trouble, victims: &[usize]) {
        let Some((&epoch, leader)) = self.leaders.last_key_value() else {
            return;
        };
        if victims.contains(leader) {
            self.companions.extend(victims.iter().map(|&id| (epoch, id)));
            if trouble == Trouble::Pause {
                self.paused.insert(epoch);
            }
        }
    }

    fn is_ours(&self, server: usize) -> bool {
        self.kinds[server - 1] == Kind::Ours
    }

    /// Whether a read after `sync` must show every acknowledged write. The leader answers a `sync`.
    fn is_fresh(&self, read: &Event) -> bool {
        let leader_is_ours = match self.leaders.get(&read.epoch) {
            Some(&leader) => self.is_ours(leader),
            None => self.kinds.iter().all(|&kind| kind == Kind::Ours),
        };
        self.is_ours(read.server) && leader_is_ours
    }

    /// Whether an answer proves that the session has not ended.
    fn proves_session(&self, answer: &Event) -> bool {
        let leader = self.leaders.get(&answer.epoch).copied();
        let apache_stops_in_time = !self.paused.contains(&answer.epoch)
            && answer.session_timeout_ms >= MIN_APACHE_SESSION_MS;
        if !self.is_ours(answer.server) {
            return leader == Some(answer.server) && apache_stops_in_time;
        }
        // Our server follows Apache's replaced leader here, so it learns of the new leader no earlier.
        let relies_on_apache = leader.is_some_and(|leader| !self.is_ours(leader))
            && self.companions.contains(&(answer.epoch, answer.server));
        !relies_on_apache || apache_stops_in_time
    }

    /// Returns the events that must be linearizable.
    pub(crate) fn demanded(&self, events: &[Event]) -> Vec<Event> {
        let mut stale_reads = BTreeSet::new();
        let demand = |event: &Event| match event.op {
            Op::Hold if !self.proves_session(event) => None,
            // The read may take effect at any time since the session's own latest write. A repetition then adds only
            // work for the checker.
            Op::Read if !self.is_fresh(event) => {
                let seen = (event.session, event.last_write, event.value, event.version);
                let is_new = stale_reads.insert((event.key.clone(), seen));
                is_new.then(|| Event { call: event.last_write, ..event.clone() })
            }
            _ => Some(event.clone()),
        };
        events.iter().filter_map(demand).collect()
    }
}

#[test]
fn only_answers_that_rely_on_apaches_servers_are_excused() {
    let mut promises = Promises::new(&[Kind::Ours, Kind::Java("3.9.5")]);
    for (epoch, leader) in [(1, 1), (2, 2)] {
        promises.note_leader(epoch, leader);
    }
    let call = |promises: &Promises, op, server, epoch| {
        let event = Event {
            op,
            server,
            epoch,
            last_write: 3,
            call: 7,
            session_timeout_ms: 6000,
            ..Event::default()
        };
        promises.demanded(&[event]).first().map(|event| event.call)
    };
    assert_eq!(call(&promises, Op::Read, 1, 1), Some(7));
    assert_eq!(call(&promises, Op::Read, 1, 2), Some(3));
    assert_eq!(call(&promises, Op::Read, 2, 1), Some(3));
    assert_eq!(call(&promises, Op::Write, 2, 2), Some(7));
    assert_eq!(call(&promises, Op::Hold, 1, 2), Some(7));
    assert_eq!(call(&promises, Op::Hold, 2, 1), None);
    assert_eq!(call(&promises, Op::Hold, 2, 2), Some(7));
    promises.note_fault(Trouble::Pause, &[2]);
    assert_eq!(call(&promises, Op::Hold, 2, 2), None);
    assert_eq!(call(&promises, Op::Hold, 1, 2), Some(7));
    promises.note_fault(Trouble::Pause, &[1, 2]);
    assert_eq!(call(&promises, Op::Hold, 1, 2), None);
    assert_eq!(call(&promises, Op::Hold, 1, 1), Some(7));
    assert_eq!(call(&Promises::new(&[Kind::Ours]), Op::Read, 1, 9), Some(7));
}
