//! One session's events as a set of paths to look at.
#![allow(clippy::disallowed_methods, reason = "starts the task that takes events")]

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker_cluster::controller::request::QueueMarks;
use broker_common::zk::paths;
use broker_storage::metrics::Metrics;
use broker_storage::threads::spawn_task;
use indexmap::IndexMap;
use proto_client::zk_client::{ConnectHistory, SessionState, ZkEvent, ZkEvents};
use proto_runtime::sync::Mutex;
use tokio::sync::{Notify, oneshot};
use tracing::{info, warn};

/// The pause between two listings of a folder of notifications, for each of its children.
const PAUSE_PER_CHILD: Duration = Duration::from_micros(20);
const MAX_LISTING_PAUSE: Duration = Duration::from_millis(500);

/// A request that waits until all earlier events are handled.
pub(super) type Waiter = oneshot::Sender<QueueMarks>;

/// Paths whose watches have fired, each once however often it did.
#[derive(Debug, Default)]
pub struct Inbox {
    state: Mutex<State>,
    changed: Notify,
    /// the lease must not wait in line behind the controller's work
    registration_changed: Notify,
    has_new_waiter: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// with the time of the first event
    paths: IndexMap<String, Instant>,
    /// folders whose events wait until these times
    paused: BTreeMap<&'static str, Instant>,
    /// Waiters that have no place among the events yet.
    new_waiters: Vec<Waiter>,
    /// Each waiter follows the events up to its time.
    waiters: VecDeque<(Instant, Waiter)>,
    /// since when there is no connection
    lost: Option<Instant>,
    ended: bool,
}

impl State {
    fn on_listed(&mut self, folder: &'static str, children: usize, now: Instant) {
        let pause = PAUSE_PER_CHILD * u32::try_from(children).unwrap_or(u32::MAX);
        self.paused.insert(folder, now + pause.min(MAX_LISTING_PAUSE));
    }

    /// Takes the oldest waiter, if only the events of paused folders precede it.
    fn take_due_waiter(&mut self) -> Option<SessionEvent> {
        let (arrival, _) = self.waiters.front()?;
        let oldest = self.paths.iter().find(|(path, _)| !self.paused.contains_key(path.as_str()));
        if oldest.is_some_and(|(_, since)| since <= arrival) {
            return None;
        }

        let (_, waiter) = self.waiters.pop_front()?;
        let changed = self.paused.keys().copied().filter(|folder| self.paths.contains_key(*folder));
        Some(SessionEvent::WaiterDue(waiter, changed.collect()))
    }

    /// Takes the oldest event. That of a topic takes those of all other topics with it, so that a broker's death does not wait
    /// for thousands of reads in a row.
    fn take_first(&mut self, now: Instant) -> Option<SessionEvent> {
        self.paused.retain(|_, until| now < *until);
        if let Some(due) = self.take_due_waiter() {
            return Some(due);
        }

        // No event overtakes a paused one. An election must see the settings that were changed before it.
        if self.paths.keys().all(|path| self.paused.contains_key(path.as_str())) {
            return None;
        }

        let (path, since) = self.paths.shift_remove_index(0)?;
        let Some(first) = paths::topic_of(&path) else {
            return Some(SessionEvent::Changed(path, since.elapsed()));
        };

        let others = self.paths.keys().filter_map(|path| paths::topic_of(path));
        let topics = std::iter::once(first).chain(others).map(str::to_owned).collect();
        self.paths.retain(|path, _| paths::topic_of(path).is_none());
        Some(SessionEvent::TopicsChanged(topics, since.elapsed()))
    }
}

/// An event of the session, as the membership's task sees it.
#[derive(Debug)]
pub(crate) enum SessionEvent {
    /// the path, and how long the event has waited
    Changed(String, Duration),
    /// all topics whose watches have fired, and how long the first event has waited
    TopicsChanged(Vec<String>, Duration),
    /// All events before this waiter are handled, except for those of these paused folders.
    WaiterDue(Waiter, Vec<&'static str>),
    Ended,
}

impl Inbox {
    /// Takes events from now on, so that they never hold replies back.
    pub(crate) fn spawn(
        mut events: ZkEvents,
        metrics: Arc<Metrics>,
        reach: Arc<ConnectHistory>,
    ) -> Arc<Self> {
        let inbox = Arc::new(Self::default());
        let sink = inbox.clone();
        spawn_task(async move {
            let accept = |event| {
                if let ZkEvent::State(state) = &event {
                    count(*state, &metrics);
                    sink.log_state(*state, &reach);
                }
                sink.push_event(event);
            };

            loop {
                tokio::select! {
                    event = events.recv() => match event {
                        Some(event) => accept(event),
                        None => break,
                    },
                    () = sink.has_new_waiter.notified() => {
                        // The events that precede these waiters may still be in the channel.
                        let new = std::mem::take(&mut sink.lock().new_waiters);
                        std::iter::from_fn(|| events.try_recv()).for_each(accept);
                        sink.lock().waiters.extend(new.into_iter().map(|one| (Instant::now(), one)));
                        sink.changed.notify_one();
                    }
                }
            }
            sink.lock().ended = true;
            sink.changed.notify_one();
        });
        inbox
    }

    fn lock(&self) -> proto_runtime::sync::MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Since when the session has no connection, if it has none.
    pub(crate) fn lost_since(&self) -> Option<Instant> {
        self.lock().lost
    }

    /// Logs once that a connection is lost, and once that it is back.
    fn log_state(&self, state: SessionState, reach: &ConnectHistory) {
        let mut own = self.lock();
        let server = reach.connected_server().unwrap_or_default();
        match state {
            SessionState::Disconnected if own.lost.is_none() => {
                own.lost = Some(Instant::now());
                warn!(
                    "the connection to ZooKeeper server {server} is lost ({}), reconnecting: producing and consuming continue where partitions have leaders; elections, new topics and configuration changes wait for ZooKeeper",
                    reach.describe_failures()
                );
            }
            SessionState::SyncConnected => {
                if let Some(since) = own.lost.take() {
                    info!(
                        "ZooKeeper is back: server {server} continues the session, {} ms after \
                         the connection was lost",
                        since.elapsed().as_millis()
                    );
                }
            }
            _ => {}
        }
    }

    /// Takes one event of the session.
    pub fn push_event(&self, event: ZkEvent) {
        let mut state = self.lock();
        match event {
            ZkEvent::Watch(event) => {
                if paths::broker_of(&event.path).is_some() {
                    self.registration_changed.notify_one();
                }
                let since = state.paths.entry(event.path);
                since.or_insert_with(Instant::now);
            }
            ZkEvent::State(
                SessionState::Expired | SessionState::AuthFailed | SessionState::Closed,
            ) => {
                state.ended = true;
            }
            ZkEvent::State(_) => return,
        }

        drop(state);
        self.changed.notify_one();
    }

    /// Queues a waiter behind all events that the session has received.
    pub(super) fn push_waiter(&self, waiter: Waiter) {
        self.lock().new_waiters.push(waiter);
        self.has_new_waiter.notify_one();
    }

    /// Waits until the watch on a broker's registration has fired.
    pub(super) async fn wait_for_registration_change(&self) {
        self.registration_changed.notified().await;
    }

    /// Holds back the next event of a folder of notifications. They stay for 15 minutes, and ZooKeeper lists only all of them.
    /// So a long list has to serve many changes at once.
    pub(super) fn on_listed(&self, folder: &'static str, children: usize) {
        self.lock().on_listed(folder, children, Instant::now());
    }

    /// The next event; the end comes before everything else.
    pub(crate) async fn next_event(&self) -> SessionEvent {
        loop {
            let end_of_pause = {
                let mut state = self.lock();
                if state.ended {
                    return SessionEvent::Ended;
                }
                if let Some(event) = state.take_first(Instant::now()) {
                    return event;
                }
                state.paused.values().min().copied()
            };

            let changed = self.changed.notified();
            match end_of_pause {
                Some(end) => drop(tokio::time::timeout_at(end.into(), changed).await),
                None => changed.await,
            }
        }
    }
}

/// Mirrors kafka.zookeeper.ZooKeeperClient.ZooKeeperClientWatcher.
fn count(state: SessionState, metrics: &Metrics) {
    let meters = &metrics.zookeeper;
    match state {
        SessionState::Expired => meters.expires.add(1),
        SessionState::Disconnected => meters.disconnects.add(1),
        SessionState::SyncConnected => meters.sync_connects.add(1),
        SessionState::AuthFailed => meters.auth_failures.add(1),
        SessionState::ConnectedReadOnly | SessionState::Closed => {}
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn queued_changes_of_topics_are_one_event() {
        let mut state = State::default();
        for path in ["/brokers/topics/a", paths::BROKER_IDS, "/brokers/topics/b", paths::TOPICS] {
            state.paths.insert(path.to_owned(), Instant::now());
        }

        let first = state.take_first(Instant::now());
        assert_matches!(first, Some(SessionEvent::TopicsChanged(topics, _)) if topics == ["a", "b"]);
        assert_eq!(Vec::from_iter(state.paths.keys()), [paths::BROKER_IDS, paths::TOPICS]);
    }

    #[test]
    fn waiter_follows_earlier_events_but_no_pause_and_no_later_event() {
        let mut state = State::default();
        let now = Instant::now();
        state.on_listed(paths::CONFIG_CHANGES, 1_000_000, now);
        state.paths.insert(paths::TOPICS.to_owned(), now);
        state.paths.insert(paths::CONFIG_CHANGES.to_owned(), now);
        state.waiters.push_back((now, oneshot::channel().0));
        state.paths.insert(paths::BROKER_IDS.to_owned(), now + PAUSE_PER_CHILD);

        assert_matches!(state.take_first(now), Some(SessionEvent::Changed(..)));
        let second = state.take_first(now);
        assert_matches!(second, Some(SessionEvent::WaiterDue(_, folders)) if folders == [paths::CONFIG_CHANGES]);
    }

    #[test]
    fn stream_of_notifications_lists_names_in_proportion() {
        for total in [400, 4_000] {
            let mut state = State::default();
            let mut now = Instant::now();
            let mut listed_names = 0;
            for children in 1..=total {
                state.paths.insert(paths::CONFIG_CHANGES.to_owned(), now);
                if state.take_first(now).is_some() {
                    state.on_listed(paths::CONFIG_CHANGES, children, now);
                    listed_names += children;
                }
                now += Duration::from_micros(100);
            }
            assert!(listed_names <= 6 * total, "{listed_names} names for {total} changes");
        }
    }

    #[test]
    fn pause_of_a_folder_ends_with_its_time_or_with_a_later_event() {
        let mut state = State::default();
        let now = Instant::now();
        state.on_listed(paths::CONFIG_CHANGES, 1_000_000, now);
        state.paths.insert(paths::CONFIG_CHANGES.to_owned(), now);
        assert!(state.take_first(now).is_none());

        state.paths.insert(paths::BROKER_IDS.to_owned(), now);
        assert!(state.take_first(now).is_some());
        assert_eq!(Vec::from_iter(state.paths.keys()), [paths::BROKER_IDS]);
        assert!(state.take_first(now).is_some());

        state.paths.insert(paths::CONFIG_CHANGES.to_owned(), now);
        assert!(state.take_first(now + MAX_LISTING_PAUSE).is_some());
    }
}
