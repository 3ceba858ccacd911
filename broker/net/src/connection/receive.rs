//! Reads requests from a connection's socket, and reserves their memory.

use std::io;

use bytes::BufMut;
use proto::kafka::ApiKey;
use tokio::io::Interest;

use super::{Connection, READ_SIZE_RANGE};
use crate::close_reason::CloseReason;
use crate::frames::{self, Next};

impl Connection {
    /// Starts the deadline for the rest of a request that has reserved memory.
    pub(super) fn start_body_deadline(&mut self, size: usize) {
        let is_kept = matches!(self.reserved, Some(Some(_)));
        if is_kept && !self.expects {
            self.expects = true;
            let now = std::time::Instant::now();
            self.activity.touch(now);
            self.activity.set_body_deadline(size, now);
        }
    }

    /// Whether the request at the start of the buffer has its memory.
    pub(super) fn reserve_memory(&mut self, size: usize) -> bool {
        if self.reserving.is_some() {
            return false;
        }
        self.reserved = self.rules.memory.try_reserve(size);
        // the API key decides where the request waits
        if let (None, Some(key)) = (&self.reserved, frames::peek_api_key(&self.buf.bytes)) {
            self.buf.shrink(READ_SIZE_RANGE.0);
            let may_overtake = key != ApiKey::Produce as i16;
            self.reserving = Some(Box::pin(self.rules.memory.clone().reserve(size, may_overtake)));
        }
        self.reserved.is_some()
    }

    /// Reads once, and returns whether any bytes arrived.
    pub(super) fn read(&mut self) -> Result<bool, CloseReason> {
        let here = self.buf.bytes.len();
        let missing = match frames::peek_size(&self.buf.bytes, self.rules.max_request)? {
            Next::Unknown => 0,
            Next::Request(size) => frames::bytes_to_reserve(here, size),
        };
        let max_ahead = self.rules.max_read_ahead.unwrap_or(usize::MAX);
        let least = self.reach.min(max_ahead).saturating_sub(here).max(READ_SIZE_RANGE.0);
        self.buf.make_room_to_read(least, missing);

        let spare = self.buf.spare_capacity().min(missing.max(least).max(max_ahead));
        match self.read_some(spare) {
            Ok(0) => {
                self.read_closed = true;
                Ok(false)
            }
            Ok(read) => {
                self.read_at = std::time::Instant::now();
                self.was_read_full = read >= spare;
                // a busy peer's requests come in few reads, an idle one's take little room
                if read == spare {
                    self.reach = (self.reach * 2).min(READ_SIZE_RANGE.1);
                } else if read < self.reach / 4 {
                    self.reach = (self.reach / 2).max(READ_SIZE_RANGE.0);
                }
                Ok(true)
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                if self.buf.bytes.is_empty() {
                    // an idle connection keeps no buffer
                    self.buf.release();
                }
                Ok(false)
            }
            Err(e) => Err(e.into()),
        }
    }

    /// Makes one system call. A short read has drained the socket, so it clears the socket's readiness. That saves a second
    /// call that would find nothing.
    fn read_some(&mut self, spare: usize) -> io::Result<usize> {
        let Self { stream, buf, .. } = self;
        if let Some(tls) = self.outbox.tls() {
            return tls.read(stream, buf);
        }

        let mut got = 0;
        let read = stream.try_io(Interest::READABLE, || {
            got = stream.try_read_buf(&mut (&mut buf.bytes).limit(spare))?;
            if (1..spare).contains(&got) { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        match got {
            0 => read.map(|()| 0),
            _ => Ok(got),
        }
    }
}
