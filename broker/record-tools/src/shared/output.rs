//! Standard output of the consumers. A slow reader does not block the thread, which also sends the heartbeats. The number of
//! written bytes is exact at each moment, so that a commit passes no record that the reader cannot get.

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
use proto_runtime::process::signals::Interrupt;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::closing::RECORD_TIME;

/// Limit of one wait for room. A tool that ends waits for the thread with that wait.
const ROOM_WAIT_MS: u8 = 200;
const READER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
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
    records: Vec<(T, Range<usize>)>,
}

impl<T> Output<T> {
    pub(crate) fn new() -> Self {
        Self { buffer: Vec::new(), written: 0, records: Vec::new() }
    }

    /// Notes that the bytes from `start` on are a record.
    pub(crate) fn mark(&mut self, label: T, start: usize) {
        self.records.push((label, start..self.buffer.len()));
    }

    /// Its size in memory. A formatter may print nothing for a record.
    pub(crate) fn size(&self) -> usize {
        self.buffer.len().max(size_of_val(&self.records[..]))
    }

    /// Writes the buffer. Returns whether that has succeeded. The future may be dropped while it waits.
    pub(crate) async fn flush(&mut self) -> bool {
        self.write_up_to(self.buffer.len()).await
    }

    /// Removes the records that are written completely, and returns their labels.
    pub(crate) fn take_written(&mut self) -> Vec<T> {
        let whole = self.records.partition_point(|(_, bytes)| bytes.end <= self.written);
        if self.written == self.buffer.len() {
            self.buffer.clear();
            self.written = 0;
        }
        self.records.drain(..whole).map(|(label, _)| label).collect()
    }

    /// Returns the labels of the records that are not written completely, the last one first.
    pub(crate) fn unwritten(&self) -> impl Iterator<Item = &T> {
        let records = self.records.iter().rev();
        records.take_while(|(_, bytes)| bytes.end > self.written).map(|(label, _)| label)
    }

    /// Returns the end of the record that a signal has interrupted.
    pub(crate) fn find_interrupted(&self, interrupt: &Interrupt) -> Option<usize> {
        interrupt.code()?;
        let (_, bytes) = self.records.iter().find(|(_, bytes)| bytes.end > self.written)?;
        (bytes.start < self.written).then_some(bytes.end)
    }

    /// Writes the rest of that record, if its reader takes it in time.
    pub(crate) async fn finish_record(&mut self, end: usize, interrupt: &mut Interrupt) {
        let write = timeout(interrupt.left_of(RECORD_TIME), self.write_up_to(end));
        let _ = interrupt.finish("the reader to take the rest of a record", write).await;
    }

    async fn write_up_to(&mut self, end: usize) -> bool {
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
                Ok(size @ 1..) => self.written += size,
                Err(Errno::EINTR | Errno::EAGAIN) => sleep(Duration::from_millis(1)).await,
                _ => {
                    report_failure();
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
        while *HAS_NAME || !has_event(PollFlags::empty(), 0) {
            sleep(READER_CHECK_INTERVAL).await;
        }
        report_failure();
    };
    tokio::select! {
        done = work => Some(done),
        () = reader_end => None,
    }
}

/// Whether standard output has one of these events, an error, or no reader.
fn has_event(events: PollFlags, wait_ms: u8) -> bool {
    let stdout = io::stdout();
    poll(&mut [PollFd::new(stdout.as_fd(), events)], wait_ms) == Ok(1)
}

fn report_failure() {
    eprintln!("Unable to write to standard out, closing consumer.");
}
