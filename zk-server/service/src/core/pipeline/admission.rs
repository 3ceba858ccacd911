//! The checks that a client's request must pass, on every path by which it reaches the tree or a queue.

use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::request::RequestHeader;
use proto::zk::{ErrorCode, OpCode};

use crate::core::io::Output;
use crate::core::{Event, Server};

/// The place at which a request is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The request has arrived before its session, and is checked again when it leaves the queue.
    BeforeSession,
    Arrived,
    /// The request leaves the queue, where its size was already counted.
    Queued,
}

/// The reason why a request ends its connection.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refusal {
    Malformed,
    Unauthenticated { xid: i32 },
    ServersOnly { op: i32 },
    TooLarge { bytes: usize },
}

/// Whether an operation proves the client's identity.
pub(super) fn is_authentication(op: i32) -> bool {
    op == OpCode::Auth.code() || op == OpCode::Sasl.code()
}

impl Server {
    /// Returns the header of a request that may proceed. Changes nothing.
    pub(super) fn check_request(
        &self,
        slot: u32,
        frame: &[u8],
        stage: Stage,
    ) -> Result<RequestHeader, Refusal> {
        let header =
            RequestHeader::read(&mut Reader::new(frame)).map_err(|_| Refusal::Malformed)?;

        // Before the session exists, the client's login may still wait in the queue.
        if stage != Stage::BeforeSession {
            if is_authentication(header.op) {
                return Ok(header);
            }
            if !self.is_authenticated(slot) {
                return Err(Refusal::Unauthenticated { xid: header.xid });
            }
            // This operation has no ACL check.
            if header.op == OpCode::DeleteContainer.code() {
                return Err(Refusal::ServersOnly { op: header.op });
            }
        }

        let bytes = if stage == Stage::Queued { 0 } else { self.large_request_bytes(frame.len()) };
        if bytes > 0 && self.large_bytes + bytes > self.settings.large_request_max_bytes {
            return Err(Refusal::TooLarge { bytes });
        }
        Ok(header)
    }

    /// Returns the header of a request that may proceed. Closes its connection otherwise.
    pub(crate) fn admit_request(
        &mut self,
        slot: u32,
        frame: &[u8],
        stage: Stage,
        out: &mut Vec<Output>,
    ) -> Option<RequestHeader> {
        let refusal = match self.check_request(slot, frame, stage) {
            Ok(header) => return Some(header),
            Err(refusal) => refusal,
        };

        let client = self.conns.get(slot)?.peer;
        let event = match refusal {
            Refusal::Malformed => Event::Malformed { client },
            Refusal::Unauthenticated { xid } => {
                self.reply_error(slot, xid, ErrorCode::SessionClosedRequireSaslAuth);
                Event::NotAuthenticated { client }
            }
            Refusal::ServersOnly { op } => Event::UnknownRequest { client, op },
            Refusal::TooLarge { bytes } => {
                self.stats.large_requests_rejected += 1;
                Event::LargeRequestRefused { client, bytes }
            }
        };
        self.push_event(event);
        self.close(slot, out);
        None
    }
}
