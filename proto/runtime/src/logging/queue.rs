//! Passes log lines to a thread that writes them, so that a disk or a pipe that stalls holds up no other thread.
//!
//! While writes are quick, a caller waits a moment for its line. So the line is in the file before its event has an effect, and
//! before a crash.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::sync::{Condvar, Mutex, MutexGuard};

/// Bytes of lines that may wait. Further lines are dropped and counted.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// The longest time that a caller waits for its line.
const MAX_WAIT: Duration = Duration::from_millis(20);
/// After a write that has taken longer, no caller waits until a write is quick again.
const QUICK_WRITE: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) is_for_console: bool,
}

#[derive(Debug, Default)]
struct State {
    lines: Vec<Line>,
    bytes: usize,
    dropped: u64,
    /// Numbers of the lines that were accepted, and of those that are written.
    queued: u64,
    written: u64,
    is_slow: bool,
}

#[derive(Debug, Default)]
pub(super) struct LineQueue {
    state: Mutex<State>,
    has_lines: Condvar,
    has_written: Condvar,
}

impl LineQueue {
    /// Starts the thread. `write` gets the lines, and the number of those that were dropped after them.
    pub(super) fn start(
        mut write: impl FnMut(&[Line], u64) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Arc::<Self>::default();
        let own = queue.clone();
        std::thread::Builder::new().name("log-lines".into()).spawn(move || {
            loop {
                own.write_next(&mut write);
            }
        })?;
        Ok(queue)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn write_next(&self, write: &mut impl FnMut(&[Line], u64)) {
        let mut state = self.has_lines.wait_while(self.lock(), |state| state.lines.is_empty());
        let lines = std::mem::take(&mut state.lines);
        let dropped = std::mem::take(&mut state.dropped);
        state.bytes = 0;
        drop(state);

        let begun = Instant::now();
        write(&lines, dropped);
        let mut state = self.lock();
        state.written += lines.len() as u64;
        state.is_slow = begun.elapsed() > QUICK_WRITE;
        self.has_written.notify_all();
    }

    pub(super) fn push(&self, line: Line) {
        let mut state = self.lock();
        if state.bytes >= MAX_QUEUED_BYTES {
            state.dropped += 1;
            return;
        }

        state.bytes += line.text.len();
        state.lines.push(line);
        state.queued += 1;
        self.has_lines.notify_one();

        if !state.is_slow {
            let number = state.queued;
            let mut state = self.wait_for(state, MAX_WAIT);
            state.is_slow |= state.written < number;
        }
    }

    /// Waits until all lines are written, for `limit` at most.
    pub(super) fn flush(&self, limit: Duration) {
        drop(self.wait_for(self.lock(), limit));
    }

    fn wait_for<'a>(&self, state: MutexGuard<'a, State>, limit: Duration) -> MutexGuard<'a, State> {
        let number = state.queued;
        self.has_written.wait_timeout_while(state, limit, |now| now.written < number)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn stalled_writer_blocks_no_caller_and_dropped_lines_are_counted() {
        let (release, stalled) = mpsc::channel::<()>();
        let (report, reports) = mpsc::channel();
        let queue = LineQueue::start(move |lines, dropped| {
            let _ = stalled.recv();
            let numbers = lines.iter().map(|line| line.text.trim().parse::<u64>().unwrap());
            report.send((numbers.collect::<Vec<_>>(), dropped)).unwrap();
        })
        .unwrap();
        for number in 0..20_000 {
            queue.push(Line { text: format!("{number:1000}"), is_for_console: false });
        }
        assert!(queue.lock().bytes < MAX_QUEUED_BYTES + 1000);
        drop(release);
        queue.flush(Duration::from_mins(1));
        let (batches, dropped): (Vec<_>, Vec<_>) = reports.try_iter().unzip();
        let written = batches.concat();
        let dropped = dropped.iter().sum::<u64>();
        assert!(dropped > 0 && written.is_sorted() && written[0] == 0);
        assert_eq!(written.len() as u64 + dropped, 20_000);
    }
}
