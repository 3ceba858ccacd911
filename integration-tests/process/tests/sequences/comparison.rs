//! Takes both clusters through the same calls and stops, and collects their differences.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Instant;

use harness::peers::Java;
use harness::proc::pause_before_retry;

use crate::call::{Call, Draw, Facts};
use crate::manual::{Difference, Manual};
use crate::servers::{Mode, Servers};
use crate::side::{GROUP, POLL_INTERVAL, SETTLE_TIMEOUT, Side, TRANSACTION};
use crate::{access, configs, groups, records, topics};

type Kind = fn(&mut Draw) -> Call;

/// The kinds of calls, with their weights.
const KINDS: &[(usize, Kind)] = &[
    (14, topics::create),
    (2, topics::create_by_metadata),
    (4, topics::delete),
    (4, topics::grow),
    (4, topics::reassign),
    (3, topics::elect),
    (8, configs::change),
    (2, configs::replace),
    (2, configs::change_default),
    (14, records::produce),
    (3, records::transact),
    (5, records::fetch),
    (4, records::list_offset),
    (3, records::delete),
    (7, groups::commit),
    (6, groups::join_or_leave),
    (2, groups::delete),
    (2, groups::delete_offset),
    (3, access::create_acl),
    (2, access::delete_acls),
    (3, access::change_quota),
    (3, access::change_credential),
];

pub(crate) struct Comparison {
    apache: Side,
    ours: Side,
    draw: Draw,
    manual: Manual,
    phase: &'static str,
    /// The calls for each name, which explain a difference.
    history: BTreeMap<String, Vec<String>>,
    calls: usize,
    compared_values: usize,
    unlisted: BTreeMap<Difference, String>,
}

impl Comparison {
    pub(crate) fn new(java: Java, mode: Mode, dir: &Path, seed: u64) -> Self {
        Self {
            apache: Side::new(Servers::new(&dir.join("apache"), mode, Some(java))),
            ours: Side::new(Servers::new(&dir.join("ours"), mode, None)),
            draw: Draw::new(mode, seed),
            manual: Manual::read(mode),
            phase: "",
            history: BTreeMap::new(),
            calls: 0,
            compared_values: 0,
            unlisted: BTreeMap::new(),
        }
    }

    pub(crate) fn start(&mut self, ids: &[i32]) {
        // A node of Kafka 4.4 may lack a user's credential after a restart, if other credentials were deleted.
        if self.apache.servers.is_kraft() {
            self.draw.names("login").iter().for_each(|name| self.draw.retire(name));
        }

        for side in [&mut self.apache, &mut self.ours] {
            ids.iter().for_each(|id| side.servers.spawn(*id));
        }
        for side in [&mut self.apache, &mut self.ours] {
            side.await_brokers();
            // The first request for a coordinator creates its topic.
            side.coordinator(GROUP, "first");
            side.coordinator(TRANSACTION, "first");
            topics::restore_preferred_leaders(side);
        }

        // A broker of Kafka 3.9 may keep a topic that was deleted in its absence, and then never serves a new one with that name.
        if self.draw.mode == Mode::ZooKeeper {
            self.phase = "after a start";
            for name in self.draw.names("topic") {
                self.compare_view(&topics::view(&name), false, true);
                if self.apache.topic(&name).error_code.is_some() {
                    self.draw.retire(&name);
                }
            }
        }
    }

    pub(crate) fn stop(&mut self, ids: &[i32]) {
        for side in [&mut self.ours, &mut self.apache] {
            side.servers.stop(ids);
            side.await_brokers();
        }
    }

    /// Compares the whole state, and then this number of random calls.
    pub(crate) fn run(&mut self, phase: &'static str, calls: usize) {
        self.phase = phase;
        for view in self.all_views() {
            self.compare_view(&view, false, true);
        }

        let kinds: Vec<Kind> =
            KINDS.iter().flat_map(|&(weight, kind)| vec![kind; weight]).collect();
        for _ in 0..calls {
            let kind = self.draw.pick(&kinds);
            let call = kind(&mut self.draw);
            self.compare_call(&call);
        }
    }

    pub(crate) fn summary(&self) -> String {
        format!(
            "{} calls, {} compared values, {} unlisted differences",
            self.calls,
            self.compared_values,
            self.unlisted.len()
        )
    }

    pub(crate) fn into_unlisted(self) -> Vec<String> {
        self.unlisted.into_values().collect()
    }

    fn all_views(&self) -> Vec<Call> {
        let mut views = vec![topics::cluster_view(), configs::default_view()];
        for topic in self.draw.names("topic") {
            views.extend([
                topics::view(&topic),
                topics::moves_view(&topic),
                configs::view(&topic),
                records::view(&topic),
            ]);
        }
        views.extend(self.draw.names("group").iter().map(|group| groups::view(group, &self.draw)));
        let users = [self.draw.names("user"), self.draw.names("login")].concat();
        views.extend(users.iter().map(|user| access::view(user)));
        views
    }

    fn compare_call(&mut self, call: &Call) {
        self.calls += 1;
        self.choose_contact();
        let theirs = call.send(&mut self.apache);
        let ours = call.send(&mut self.ours);
        let line = format!(
            "call {} ({}): {} -> {:?}",
            self.calls,
            self.phase,
            call.title,
            theirs.0.values()
        );
        self.history.entry(call.name.clone()).or_default().push(line);

        self.compared_values += theirs.0.len();
        let found = differences(&theirs, &ours);
        let has_diverged =
            found.iter().any(|[_, theirs, ours]| !is_error(theirs) || !is_error(ours));
        self.report(call, found);
        if has_diverged {
            self.draw.retire(&call.name);
            return;
        }

        // One broker shows whether a refused call has changed anything.
        let is_refused =
            theirs.0.values().all(|value| value != "NONE") && !call.immediate_views.is_empty();
        let immediate = call.immediate_views.iter().map(|view| (view, true));
        let eventual = call.eventual_views.iter().map(|view| (view, false));
        for (view, is_immediate) in immediate.chain(eventual) {
            if !self.compare_view(view, is_immediate, !is_refused) {
                break;
            }
        }
    }

    /// Returns whether the clusters agree on a view. Apache's brokers always get time to learn of a change.
    fn compare_view(&mut self, view: &Call, is_immediate: bool, asks_all: bool) -> bool {
        let brokers = if asks_all && !view.is_routed {
            self.ours.servers.running()
        } else {
            vec![self.ours.contact]
        };
        let ask = |side: &mut Side, broker: i32| {
            side.contact = broker;
            view.send(side)
        };
        let first_answers: Vec<Facts> =
            brokers.iter().map(|broker| ask(&mut self.ours, *broker)).collect();

        let start = Instant::now();
        for (broker, mut ours) in brokers.into_iter().zip(first_answers) {
            self.compared_values += ours.0.len();
            loop {
                let mut found = differences(&ask(&mut self.apache, broker), &ours);
                found.retain(|difference| !self.manual.lists(difference));
                if found.is_empty() {
                    break;
                }

                let is_known =
                    found.iter().all(|difference| self.unlisted.contains_key(difference));
                if is_known || start.elapsed() > SETTLE_TIMEOUT {
                    self.report(view, found);
                    self.draw.retire(&view.name);
                    return false;
                }

                pause_before_retry(POLL_INTERVAL + start.elapsed() / 10);
                if !is_immediate {
                    ours = ask(&mut self.ours, broker);
                }
            }
        }
        true
    }

    fn choose_contact(&mut self) {
        let contact = self.draw.pick(&self.ours.servers.running());
        self.apache.contact = contact;
        self.ours.contact = contact;
    }

    #[allow(clippy::print_stdout, reason = "a long run shows its findings at once")]
    fn report(&mut self, call: &Call, found: Vec<Difference>) {
        let mut is_new = false;
        for difference in found {
            if self.manual.lists(&difference) || self.unlisted.contains_key(&difference) {
                continue;
            }
            let [subject, theirs, ours] = &difference;
            let text = format!(
                "{subject}: Apache's has {theirs}, and ours has {ours} ({}, {})",
                call.name, self.phase
            );
            println!("{text}");
            self.unlisted.insert(difference, text);
            is_new = true;
        }

        let history = self.history.get(&call.name).filter(|_| is_new);
        for line in history.into_iter().flatten().rev().take(8) {
            println!("    after {line}");
        }
    }
}

fn is_error(value: &str) -> bool {
    value != "NONE" && value.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
}

/// Returns the subjects with different values. If a request's error code differs, its details are left out.
fn differences(theirs: &Facts, ours: &Facts) -> Vec<Difference> {
    let subjects: BTreeSet<&String> = theirs.0.keys().chain(ours.0.keys()).collect();
    let mut found: Vec<Difference> = Vec::new();
    for subject in subjects {
        let value = |facts: &Facts| facts.0.get(subject).cloned().unwrap_or("absent".to_owned());
        let is_detail = found.iter().any(|[known, ..]| subject.starts_with(&format!("{known} ")));
        if value(theirs) != value(ours) && !is_detail {
            found.push([subject.clone(), value(theirs), value(ours)]);
        }
    }
    found
}
