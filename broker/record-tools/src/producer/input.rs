//! The lines of standard input, which a thread reads. After a signal it still passes on each whole line that it has read, and
//! those that wait in its pipe.
#![allow(clippy::disallowed_methods, reason = "a thread reads standard input")]

use std::io::{
    self, BufRead, BufReader, ErrorKind, IsTerminal, PipeReader, PipeWriter, Read, Write,
};
use std::os::fd::AsFd;

use bytes::{Bytes, BytesMut};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use proto_runtime::process::console::Piped;
use tokio::sync::mpsc;

use crate::errors::Failure;
use crate::shared::pipe::count_unread_bytes;

/// Lines, as many at a time as have arrived. An error of the input comes last.
pub(super) type Lines = mpsc::Receiver<Vec<Result<Bytes, Failure>>>;

/// Starts the thread. It stops reading when the returned end of a pipe is dropped.
pub(super) fn read_stdin() -> io::Result<(Lines, PipeWriter)> {
    let (sender, receiver) = mpsc::channel(16);
    let (stopped, stop) = io::pipe()?;
    std::thread::spawn(move || {
        let prompt = io::stdin().is_terminal() && io::stdout().is_terminal();
        let input = BufReader::new(Piped::new(StoppableInput { stopped, last_bytes: None }));
        let give = |lines| sender.blocking_send(lines).is_ok();

        let read = read_lines(input, prompt, |lines| give(lines.into_iter().map(Ok).collect()));
        if let Err(error) = read {
            let message = format!("The rest of the input cannot be read, and is not sent: {error}");
            give(vec![Err(Failure::new(message))]);
        }
    });
    Ok((receiver, stop))
}

/// Standard input, which ends with [`ErrorKind::Interrupted`] after a stop.
struct StoppableInput {
    stopped: PipeReader,
    /// set at the stop: the rest of what the input's pipe had then
    last_bytes: Option<usize>,
}

impl StoppableInput {
    fn try_read(&mut self, out: &mut [u8]) -> nix::Result<Option<usize>> {
        let stdin = io::stdin();
        if self.last_bytes.is_none() {
            let files = [self.stopped.as_fd(), stdin.as_fd()];
            let mut files = files.map(|file| PollFd::new(file, PollFlags::POLLIN));
            poll(&mut files, PollTimeout::NONE)?;
            if files[0].any() == Some(true) {
                self.last_bytes = Some(count_unread_bytes(&stdin) as usize);
            }
        }

        let wanted = match self.last_bytes {
            Some(0) => return Ok(None),
            Some(left) => left.min(out.len()),
            None => out.len(),
        };
        let size = nix::unistd::read(&stdin, &mut out[..wanted])?;
        self.last_bytes = self.last_bytes.map(|left| left - size);
        Ok(Some(size))
    }
}

impl Read for StoppableInput {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.try_read(out) {
                Ok(Some(size)) => return Ok(size),
                Ok(None) => return Err(ErrorKind::Interrupted.into()),
                Err(Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn read_lines(
    mut input: impl BufRead,
    prompt: bool,
    mut give: impl FnMut(Vec<Bytes>) -> bool,
) -> io::Result<()> {
    let mut pending = BytesMut::new();
    let show = |count: usize| -> io::Result<()> {
        if prompt {
            let mut out = io::stdout().lock();
            out.write_all(">".repeat(count).as_bytes())?;
            out.flush()?;
        }
        Ok(())
    };

    show(1)?;
    // A carriage return ends a line, and so does the line feed that may follow it.
    let mut after_return = false;
    loop {
        let chunk = match input.fill_buf() {
            Ok(chunk) => chunk,
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            Err(_) if pending.is_empty() => return Ok(()),
            Err(_) => return Err(io::Error::other("a signal has come in the middle of a line")),
        };

        let taken = chunk.len();
        let mut lines = Vec::new();
        let mut rest = chunk;
        while let Some(at) = rest.iter().position(|b| matches!(b, b'\n' | b'\r')) {
            let second_half = at == 0 && rest[at] == b'\n' && after_return;
            after_return = rest[at] == b'\r';
            if !second_half {
                pending.extend_from_slice(&rest[..at]);
                lines.push(pending.split().freeze());
            }
            rest = &rest[at + 1..];
        }

        pending.extend_from_slice(rest);
        after_return &= rest.is_empty();
        input.consume(taken);
        let at_end = taken == 0;
        if at_end && !pending.is_empty() {
            lines.push(pending.split().freeze());
        }

        let count = lines.len();
        if count > 0 && !give(lines) || at_end {
            return Ok(());
        }
        show(count)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_as_in_java() {
        let mut all = Vec::new();
        let input = io::BufReader::with_capacity(2, &b"a\r\nb\n\nc\rd"[..]);
        read_lines(input, false, |lines| {
            all.extend(lines);
            true
        })
        .unwrap();
        assert_eq!(all, ["a", "b", "", "c", "d"].map(Bytes::from));
    }
}
