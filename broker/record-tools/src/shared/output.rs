//! Standard output of the consumers. A slow reader does not block the thread, which also sends the heartbeats. The number of
//! delivered bytes is known at each moment, so that a commit passes no record that the reader may never get.
//!
//! A pipe loses its content when its reader ends, so a byte is delivered only when it has left the pipe. The bytes of other
//! writers count as this one's, which can only make a commit lower.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::LazyLock;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{O_NOCTTY, O_NONBLOCK, PIPE_BUF};
use nix::poll::{PollFd, PollFlags, poll};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::pipe::count_unread_bytes;
use super::status::note_failure;

/// Limit of one wait for room. A tool that ends waits for the thread with that wait.
const ROOM_WAIT_MS: u8 = 200;
const READER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest and the longest pause between two looks at a pipe's content. The system has no event for an empty pipe.
const MIN_PIPE_PAUSE: Duration = Duration::from_millis(1);
const MAX_PIPE_PAUSE: Duration = Duration::from_millis(50);
const STDOUT_LINK: &str = "/proc/self/fd/1";

/// A terminal with room may take less than a piece. It is opened again, because the shell shares the flags of standard output.
static TERMINAL: LazyLock<Option<File>> = LazyLock::new(|| {
    let open = || File::options().write(true).custom_flags(O_NONBLOCK | O_NOCTTY).open(STDOUT_LINK);
    io::stdout().is_terminal().then(open)?.ok()
});

/// A pipe with a name can get another reader before the next record.
static HAS_NAME: LazyLock<bool> =
    LazyLock::new(|| std::fs::read_link(STDOUT_LINK).is_ok_and(|target| target.is_absolute()));

/// A file never makes its writer wait, and other consumers may append to it between two writes.
static IS_FILE: LazyLock<bool> = LazyLock::new(|| std::path::Path::new(STDOUT_LINK).is_file());

/// A buffer with the places of its records, each of which has a label of the caller's.
#[derive(Debug)]
pub(crate) struct Output<T> {
    pub(crate) buffer: Vec<u8>,
    written: usize,
    /// the bytes that were written before those of `buffer`
    earlier: u64,
    /// the bytes that were delivered at the last look, counted from the first one
    delivered: u64,
    /// whether the content of a pipe is not delivered yet
    follows_pipe: bool,
    /// when a byte was last written or delivered
    progressed_at: Instant,
    records: VecDeque<(T, Range<u64>)>,
}

impl<T> Output<T> {
    /// Returns an output on which each written byte counts as delivered.
    pub(crate) fn new() -> Self {
        Self {
            buffer: Vec::new(),
            written: 0,
            earlier: 0,
            delivered: 0,
            follows_pipe: false,
            progressed_at: Instant::now(),
            records: VecDeque::new(),
        }
    }

    /// Lets a byte count as delivered only when it has left the pipe.
    pub(crate) fn follow_pipe(&mut self) {
        self.follows_pipe = true;
    }

    /// Notes that the bytes of the buffer from `start` on are a record.
    pub(crate) fn mark(&mut self, label: T, start: usize) {
        let bytes = self.count_up_to(start)..self.count_up_to(self.buffer.len());
        self.records.push_back((label, bytes));
    }

    /// Returns the number of all bytes before a place in the buffer.
    fn count_up_to(&self, place: usize) -> u64 {
        self.earlier + place as u64
    }

    /// Writes the buffer. Returns whether that has succeeded. The future may be dropped while it waits.
    pub(crate) async fn flush(&mut self) -> bool {
        if !self.write_up_to(self.buffer.len()).await {
            return false;
        }

        self.earlier = self.count_up_to(self.written);
        self.buffer.clear();
        self.written = 0;
        true
    }

    /// Looks how far the reader is. Returns whether written bytes wait for it.
    pub(crate) fn has_unread_bytes(&mut self) -> bool {
        let written = self.count_up_to(self.written);
        let may_be_unread = self.follows_pipe && self.delivered < written;
        let unread = if may_be_unread { count_unread_bytes(io::stdout()) } else { 0 };
        if written.saturating_sub(unread) > self.delivered {
            self.delivered = written - unread;
            self.progressed_at = Instant::now();
        }
        self.delivered < written
    }

    /// Returns the time for which the reader has taken nothing.
    pub(crate) fn stalled_for(&self) -> Duration {
        self.progressed_at.elapsed()
    }

    /// Waits until the reader has taken all written bytes, has ended, or has taken none for `max_stall`.
    pub(crate) async fn wait_for_reader(&mut self, max_stall: Duration) {
        let begun = Instant::now();
        while self.has_unread_bytes() && has_reader() && self.stalled_for() < max_stall {
            sleep((begun.elapsed() / 4).clamp(MIN_PIPE_PAUSE, MAX_PIPE_PAUSE)).await;
        }
    }

    /// Removes the records that are delivered completely, and returns their labels.
    pub(crate) fn take_delivered(&mut self) -> Vec<T> {
        self.has_unread_bytes();
        let whole = self.records.partition_point(|(_, bytes)| bytes.end <= self.delivered);
        self.records.drain(..whole).map(|(label, _)| label).collect()
    }

    /// Returns the labels of the records that [`Self::take_delivered`] has left, in their order.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &T> {
        self.records.iter().map(|(label, _)| label)
    }

    /// Returns the number of records that are not written completely.
    pub(crate) fn count_unwritten(&self) -> usize {
        let written = self.count_up_to(self.written);
        self.records.iter().rev().take_while(|(_, bytes)| bytes.end > written).count()
    }

    /// Returns the place in the buffer at which a partly written record ends.
    pub(crate) fn find_torn_record(&self) -> Option<usize> {
        let written = self.count_up_to(self.written);
        let (_, bytes) = self.records.iter().find(|(_, bytes)| bytes.end > written)?;
        (bytes.start < written).then(|| (bytes.end - self.earlier) as usize)
    }

    /// Writes the buffer up to a place. Returns whether that has succeeded. The future may be dropped while it waits.
    pub(crate) async fn write_up_to(&mut self, end: usize) -> bool {
        let stdout = io::stdout();
        let target = TERMINAL.as_ref().map_or(stdout.as_fd(), AsFd::as_fd);
        while self.written < end {
            if !has_event(PollFlags::POLLOUT, 0) {
                let _ = spawn_blocking(|| has_event(PollFlags::POLLOUT, ROOM_WAIT_MS)).await;
                continue;
            }

            let rest = &self.buffer[self.written..end];
            let piece = if *IS_FILE { rest } else { next_piece(rest) };
            match nix::unistd::write(target, piece) {
                Ok(size @ 1..) => {
                    self.written += size;
                    self.progressed_at = Instant::now();
                }
                Err(Errno::EINTR | Errno::EAGAIN) => sleep(Duration::from_millis(1)).await,
                failed => {
                    // A reader such as `head` ends on purpose.
                    if !matches!(failed, Err(Errno::EPIPE | Errno::ECONNRESET)) {
                        note_failure();
                    }
                    report_lost_output();
                    return false;
                }
            }
        }
        true
    }
}

/// Returns as many bytes as a pipe with room takes without a wait. They end with a line if possible, so that a signal tears none.
fn next_piece(rest: &[u8]) -> &[u8] {
    let Some(piece) = rest.get(..PIPE_BUF) else {
        return rest;
    };
    let line_end = piece.iter().rposition(|byte| *byte == b'\n');
    line_end.map_or(piece, |at| &piece[..=at])
}

/// Waits for `work`. Returns `None` if the reader ends first, as `head` does on a quiet topic.
pub(crate) async fn while_read<T>(work: impl Future<Output = T>) -> Option<T> {
    let reader_end = async {
        while *HAS_NAME || has_reader() {
            sleep(READER_CHECK_INTERVAL).await;
        }
        report_lost_output();
    };
    tokio::select! {
        done = work => Some(done),
        () = reader_end => None,
    }
}

pub(crate) fn has_reader() -> bool {
    !has_event(PollFlags::empty(), 0)
}

/// Whether standard output has one of these events, an error, or no reader.
fn has_event(events: PollFlags, wait_ms: u8) -> bool {
    let stdout = io::stdout();
    poll(&mut [PollFd::new(stdout.as_fd(), events)], wait_ms) == Ok(1)
}

pub(crate) fn report_lost_output() {
    eprintln!("Unable to write to standard out, closing consumer.");
}
