//! A call, the views of the state that it may change, and the random choices from which calls are made.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};

use harness::rng::Rng;

use crate::servers::Mode;
use crate::side::Side;

/// The values that a client has seen, by their subjects. A subject begins with the name of its request.
#[derive(Debug, Default)]
pub(crate) struct Facts(pub(crate) BTreeMap<String, String>);

impl Facts {
    pub(crate) fn note(&mut self, subject: impl Into<String>, value: impl Display) {
        self.0.insert(subject.into(), value.to_string());
    }

    /// Notes values whose order has no meaning.
    pub(crate) fn note_set<T: Debug + Ord>(
        &mut self,
        subject: impl Into<String>,
        values: impl IntoIterator<Item = T>,
    ) {
        let mut values: Vec<T> = values.into_iter().collect();
        values.sort();
        self.note(subject, format!("{values:?}"));
    }
}

type Requests = Box<dyn Fn(&mut Side, &mut Facts)>;

/// Requests that both clusters get. A view is a call that changes nothing.
pub(crate) struct Call {
    /// The topic, group or user that the call is about.
    pub(crate) name: String,
    pub(crate) title: String,
    requests: Requests,
    /// A leader or a coordinator answers, so each contact gives the same view.
    pub(crate) is_routed: bool,
    /// Our brokers must show these views right at the first try.
    pub(crate) immediate_views: Vec<Call>,
    /// Both clusters get time for these views, because they depend on replication.
    pub(crate) eventual_views: Vec<Call>,
}

impl Call {
    pub(crate) fn new(
        name: &str,
        title: impl Into<String>,
        requests: impl Fn(&mut Side, &str, &mut Facts) + 'static,
    ) -> Self {
        let own_name = name.to_owned();
        Self {
            name: name.to_owned(),
            title: title.into(),
            requests: Box::new(move |side, facts| requests(side, &own_name, facts)),
            is_routed: false,
            immediate_views: Vec::new(),
            eventual_views: Vec::new(),
        }
    }

    pub(crate) fn routed(self) -> Self {
        Self { is_routed: true, ..self }
    }

    pub(crate) fn shows(mut self, view: Self) -> Self {
        self.immediate_views.push(view);
        self
    }

    pub(crate) fn leads_to(mut self, view: Self) -> Self {
        self.eventual_views.push(view);
        self
    }

    pub(crate) fn send(&self, side: &mut Side) -> Facts {
        let mut facts = Facts::default();
        (self.requests)(side, &mut facts);
        facts
    }
}

/// The test assigns the replicas of these topics, so their leaders can be compared.
pub(crate) const ASSIGNED: &str = "topic-assigned";
/// The controller places the replicas of these topics at random, so they have one on each broker.
pub(crate) const PLACED: &str = "topic-placed";

/// The source of random calls. It has few names, so that the calls meet.
pub(crate) struct Draw {
    pub(crate) rng: Rng,
    pub(crate) mode: Mode,
    /// The number of odd values so far.
    pub(crate) odd_values: usize,
    names: Vec<String>,
    serial: usize,
}

impl Draw {
    pub(crate) fn new(mode: Mode, seed: u64) -> Self {
        let mut draw =
            Self { rng: Rng::new(seed), mode, odd_values: 0, names: Vec::new(), serial: 0 };
        for kind in [
            ASSIGNED, ASSIGNED, ASSIGNED, PLACED, PLACED, "group", "group", "group", "user",
            "user", "login", "login",
        ] {
            let name = draw.new_name(kind);
            draw.names.push(name);
        }
        draw
    }

    pub(crate) fn new_name(&mut self, kind: &str) -> String {
        self.serial += 1;
        format!("{kind}-{}", self.serial)
    }

    pub(crate) fn names(&self, kind: &str) -> Vec<String> {
        self.names.iter().filter(|name| name.starts_with(kind)).cloned().collect()
    }

    pub(crate) fn name(&mut self, kind: &str) -> String {
        let names = self.names(kind);
        self.rng.pick(&names).clone()
    }

    /// Replaces a name whose state differs between the clusters.
    pub(crate) fn retire(&mut self, name: &str) {
        if let Some(index) = self.names.iter().position(|known| known == name) {
            self.names[index] = self.new_name(name.rsplit_once('-').unwrap().0);
        }
    }

    pub(crate) fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        *self.rng.pick(values)
    }

    /// Decides whether the next value is one that the servers may refuse.
    pub(crate) fn is_odd(&mut self, percent: usize) -> bool {
        let is_odd = self.rng.chance(percent);
        self.odd_values += usize::from(is_odd);
        is_odd
    }

    /// Picks one of the usual values, or sometimes one that the servers may refuse.
    pub(crate) fn mostly<T: Copy>(&mut self, usual: &[T], odd: &[T]) -> T {
        let values = if self.is_odd(12) { odd } else { usual };
        self.pick(values)
    }

    pub(crate) fn partition(&mut self) -> i32 {
        self.mostly(&[0, 0, 0, 1], &[2, 9])
    }
}
