//! Newest events in memory, and the thread that writes them. The thread exists only while there are events to write, so an
//! idle server has no wake-ups. Events that cannot be written wait in memory; the oldest are dropped at a limit.
#![allow(clippy::disallowed_methods, reason = "reads the clock and starts the writer")]

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::sync::{Condvar, Mutex};

use super::MAX_ENTRIES;
use super::event::{Entry, Event, Kind};
use super::files::{self, FILE, Line, MAX_FILE_BYTES, Matches};
use super::question::Question;
use proto_runtime::process::clock::now_ms;

const MAX_RECENT_ENTRIES: usize = 100;
/// Bytes that a start reads for the recent entries.
const TAIL_BYTES: u64 = 32 << 10;
pub(super) const MAX_UNWRITTEN_BYTES: usize = 512 << 10;
/// An equal event within this time is a repeat.
const REPEAT_MS: i64 = 60_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Recorder {
    folder: PathBuf,
    server: String,
    state: Mutex<State>,
    /// notified when `is_closing` is set, and when the writer ends
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// with the hashes of their events
    recent: VecDeque<(u64, Entry)>,
    unwritten: VecDeque<Unwritten>,
    unwritten_bytes: usize,
    next_number: u64,
    has_writer: bool,
    is_failing: bool,
    is_closing: bool,
}

#[derive(Debug)]
struct Unwritten {
    number: u64,
    hash: u64,
    line: String,
}

impl State {
    fn drop_unwritten(&mut self, is_dropped: impl Fn(&Unwritten, usize) -> bool) {
        let bytes = &mut self.unwritten_bytes;
        self.unwritten.retain(|one| {
            let is_dropped = is_dropped(one, *bytes);
            if is_dropped {
                *bytes -= one.line.len();
            }
            !is_dropped
        });
    }
}

impl Recorder {
    pub(super) fn open(folder: &Path, server: &str) -> Arc<Self> {
        let mut tail = Matches::new(&Question::Recent, MAX_RECENT_ENTRIES);
        // The first write reports a folder that cannot be used.
        let _ = tail.add_files(folder, TAIL_BYTES);
        let recent = tail.into_entries();
        let has_stopped = match recent.last() {
            Some(last) => last.kind == Kind::Stop,
            None => !folder.join(FILE).exists(),
        };

        let recorder = Arc::new(Self {
            folder: folder.to_owned(),
            server: server.to_owned(),
            state: Mutex::new(State {
                recent: recent.into_iter().map(|entry| (0, entry)).collect(),
                ..State::default()
            }),
            changed: Condvar::new(),
        });

        let sentence = if has_stopped {
            "The process started."
        } else {
            "The process started. The previous one recorded no stop: it was killed, it failed, or the machine lost power."
        };
        recorder.record(Event::new(Kind::Start, sentence));
        recorder
    }

    pub(super) fn record(self: &Arc<Self>, event: Event) {
        let mut hasher = DefaultHasher::new();
        event.hash(&mut hasher);
        let hash = hasher.finish();
        let mut state = self.state.lock();

        // The stop stays the last event.
        if state.is_closing {
            return;
        }

        state.is_closing = event.kind == Kind::Stop;
        let at_ms = now_ms();
        let mut entry = Entry {
            at_ms,
            first_ms: at_ms,
            count: 1,
            server: self.server.clone(),
            kind: event.kind,
            sentence: event.sentence,
            ask: event.ask,
        };

        let is_repeated = |(other, earlier): &(u64, Entry)| {
            *other == hash && (0..REPEAT_MS).contains(&(at_ms - earlier.at_ms))
        };
        let repeated = state.recent.iter().rposition(is_repeated);
        if let Some((_, earlier)) = repeated.and_then(|index| state.recent.remove(index)) {
            entry.first_ms = earlier.first_ms;
            entry.count = earlier.count + 1;
            state.drop_unwritten(|one, _| one.hash == hash);
        }

        while state.recent.len() >= MAX_RECENT_ENTRIES {
            state.recent.pop_front();
        }

        state.recent.push_back((hash, entry.clone()));
        let number = state.next_number;
        let line = Line::encode(entry, event.subjects);
        state.next_number += 1;
        state.unwritten_bytes += line.len();
        state.unwritten.push_back(Unwritten { number, hash, line });

        if state.unwritten_bytes > MAX_UNWRITTEN_BYTES {
            // Room for many, so that a flood does not pass through the queue for each event.
            let target = MAX_UNWRITTEN_BYTES / 8 * 7;
            state.drop_unwritten(|one, bytes| bytes > target && one.number != number);
        }

        if !state.has_writer {
            let recorder = self.clone();
            let thread = std::thread::Builder::new().name("history".to_owned());
            // The next event retries if there is no thread.
            state.has_writer = thread.spawn(move || recorder.write()).is_ok();
        }
    }

    /// Writes until no event is left.
    fn write(&self) {
        let mut state = self.state.lock();
        while !state.unwritten.is_empty() {
            let end = state.next_number;
            let is_last = state.is_closing;
            let lines: Vec<&str> = state.unwritten.iter().map(|one| &*one.line).collect();
            let lines = lines.join("\n");
            let was_failing = state.is_failing;
            drop(state);

            let written = files::append(&self.folder, &lines);
            drop(lines);
            if let (Err(error), false) = (&written, was_failing) {
                let path = self.folder.join(FILE);
                tracing::info!(
                    "{} cannot be written: {error}. Recent events stay in memory; retrying",
                    path.display()
                );
            }

            state = self.state.lock();
            state.is_failing = written.is_err();
            let mut pause = RETRY_INTERVAL;
            if written.is_ok() {
                state.drop_unwritten(|one, _| one.number < end);
                pause = WRITE_INTERVAL;
            }

            if is_last {
                break;
            }

            state = self.changed.wait_timeout_while(state, pause, |state| !state.is_closing);
        }

        state.unwritten.shrink_to_fit();
        state.has_writer = false;
        self.changed.notify_all();
    }

    pub(super) fn close(self: &Arc<Self>) {
        self.record(Event::new(Kind::Stop, "The process stopped in order."));
        self.changed.notify_all();
        let has_writer = |state: &mut State| state.has_writer;
        drop(self.changed.wait_timeout_while(self.state.lock(), CLOSE_TIMEOUT, has_writer));
    }

    pub(super) fn recent(&self, count: usize) -> Vec<Entry> {
        let state = self.state.lock();
        let newest = state.recent.iter().skip(state.recent.len().saturating_sub(count));
        newest.map(|(_, entry)| entry.clone()).collect()
    }

    pub(super) fn search(&self, question: &Question) -> Vec<Entry> {
        // Memory first: a line that is written in between is found twice, and none is missed.
        let copy = |one: &Unwritten| one.line.clone();
        let unwritten: Vec<String> = self.state.lock().unwritten.iter().map(copy).collect();
        let mut matches = Matches::new(question, MAX_ENTRIES);
        // Memory still answers when the disk has failed.
        let _ = matches.add_files(&self.folder, 2 * MAX_FILE_BYTES);
        for line in &unwritten {
            matches.add_line(line.as_bytes());
        }
        matches.into_entries()
    }

    /// Whether the writer runs, and the bytes that wait for it.
    #[cfg(test)]
    pub(super) fn backlog(&self) -> (bool, usize) {
        let state = self.state.lock();
        (state.has_writer, state.unwritten_bytes)
    }
}
