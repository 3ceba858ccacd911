//! Replies and events, encoded straight into a connection's output.

use std::cmp::Ordering;

use proto::jute::Jute;
use proto::zk::multi::MultiHeader;
use proto::zk::op::xid;
use proto::zk::response::ReplyHeader;
use proto::zk::stat::Stat;
use proto::zk::watch::{EventType, state};
use proto::zk::{ErrorCode, OpCode};

/// The answer to a write that gets no transaction.
#[derive(Debug, Clone, Copy)]
pub(super) enum Rejection {
    Whole(ErrorCode),
    /// The operation with the index `failed` has the error, in a multi of `count` operations.
    InMulti {
        err: ErrorCode,
        failed: usize,
        count: usize,
    },
}

impl From<ErrorCode> for Rejection {
    fn from(err: ErrorCode) -> Self {
        Self::Whole(err)
    }
}

/// Writes one frame: header, then what `body` writes.
pub(super) fn write_frame(out: &mut Vec<u8>, header: ReplyHeader, body: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    header.write(out);
    body(out);
    let len = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&len.to_be_bytes());
}

/// Writes a reply without the `data_len` bytes of its `count` items, and returns the position at which these belong.
pub(super) fn write_around_data(
    out: &mut Vec<u8>,
    header: ReplyHeader,
    count: usize,
    data_len: usize,
    stat: Option<Stat>,
) -> usize {
    let start = out.len();
    write_frame(out, header, |out| (count as i32).write(out));
    let position = out.len();
    if let Some(stat) = stat {
        stat.write(out);
    }

    let len = (out.len() - start - 4 + data_len) as u32;
    out[start..start + 4].copy_from_slice(&len.to_be_bytes());
    position
}

pub(super) fn write_ok(out: &mut Vec<u8>, xid: i32, zxid: i64, body: impl FnOnce(&mut Vec<u8>)) {
    write_frame(out, ReplyHeader { xid, zxid, err: 0 }, body);
}

pub(super) fn write_error(out: &mut Vec<u8>, xid: i32, zxid: i64, err: ErrorCode) {
    let err = err.code();
    write_frame(out, ReplyHeader { xid, zxid, err }, |_| {});
}

/// A multi gets a result for each operation, as if its transaction had failed.
pub(super) fn write_rejection(out: &mut Vec<u8>, xid: i32, zxid: i64, rejection: Rejection) {
    match rejection {
        Rejection::Whole(err) => write_error(out, xid, zxid, err),
        Rejection::InMulti { err, failed, count } => write_ok(out, xid, zxid, |out| {
            for index in 0..count {
                let err = match index.cmp(&failed) {
                    Ordering::Less => ErrorCode::Ok.code(),
                    Ordering::Equal => err.code(),
                    Ordering::Greater => ErrorCode::RuntimeInconsistency.code(),
                };
                MultiHeader { op: OpCode::Error.code(), done: false, err }.write(out);
                err.write(out);
            }
            MultiHeader::END.write(out);
        }),
    }
}

/// A watch event; `zxid` is -1 when no transaction caused it.
pub(super) fn write_event(out: &mut Vec<u8>, kind: EventType, path: &str, zxid: i64) {
    let header = ReplyHeader { xid: xid::NOTIFICATION, zxid, err: 0 };
    write_frame(out, header, |out| {
        (kind as i32).write(out);
        state::SYNC_CONNECTED.write(out);
        path.write(out);
    });
}
