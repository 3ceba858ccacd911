//! Searches the transaction log for the life of a znode or a session, newest file first. Takes no lock and changes nothing,
//! so a server may run meanwhile.

use std::collections::VecDeque;
use std::path::Path;

use proto::buf::Reader;
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;

use super::disk::Disk;
use super::error::StoreError;
use super::facade::VERSION_DIR;
use super::names::{self, LOG};
use super::reader::{LogReader, Step};
use crate::tree::txn::{Body, Kind, Record};

/// Newest matches that a search keeps.
const MAX_MATCHES: usize = 100;

/// Subject of a search.
#[derive(Debug, Clone, Copy)]
pub enum Target<'a> {
    Znode(&'a str),
    Session(i64),
}

/// Effect of a transaction on the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Created(Kind),
    /// by a client's request
    Deleted,
    /// by the server: an empty container, or a znode whose TTL is over
    Swept,
    SessionOpened {
        timeout_ms: i32,
    },
    /// by its client; deletes its ephemerals
    SessionClosed,
    SessionExpired,
}

#[derive(Debug, Clone, Copy)]
pub struct Match {
    pub header: TxnHeader,
    pub effect: Effect,
}

/// Result of a search.
#[derive(Debug, Default)]
pub struct Found {
    /// oldest first
    pub matches: VecDeque<Match>,
    /// time of the oldest transaction that was read
    pub since_ms: Option<i64>,
    /// older files were left out because of the limit
    pub is_partial: bool,
}

/// Reads files until one has the end of a znode or the beginning of a session, or until `max_bytes` are read.
pub fn search(
    disk: &dyn Disk,
    log_dir: &Path,
    target: Target<'_>,
    max_bytes: u64,
) -> Result<Found, StoreError> {
    let dir = log_dir.join(VERSION_DIR);
    let entries = disk.list(&dir).map_err(StoreError::io("list", &dir))?;
    let mut found = Found::default();
    let mut bytes = 0;
    let is_enough = |one: &Match| match target {
        Target::Znode(_) => !matches!(one.effect, Effect::Created(_)),
        Target::Session(_) => matches!(one.effect, Effect::SessionOpened { .. }),
    };

    for file in names::sorted_by_zxid(&dir, &entries, LOG).iter().rev() {
        if found.matches.iter().any(is_enough) {
            break;
        }
        if bytes >= max_bytes {
            found.is_partial = true;
            break;
        }

        // A file that was just created has no header.
        let Ok(mut reader) = LogReader::open(disk, &file.path)? else {
            continue;
        };

        let mut matches = VecDeque::new();
        let mut first_ms = None;
        // The record that a running server is writing looks damaged.
        while reader.advance()? == Step::Entry {
            let entry = reader.entry();
            let header = entry.header;
            bytes += entry.bytes.len() as u64;
            first_ms.get_or_insert(header.time);
            if let Ok(record) = Record::read(entry.bytes) {
                let mut add = |effect| push_bounded(&mut matches, Match { header, effect });
                find_effects(target, &header, header.op, &record.body, &mut add);
            }
        }

        found.since_ms = first_ms.or(found.since_ms);
        for newer in std::mem::replace(&mut found.matches, matches) {
            push_bounded(&mut found.matches, newer);
        }
    }
    Ok(found)
}

fn push_bounded(matches: &mut VecDeque<Match>, newest: Match) {
    if matches.len() == MAX_MATCHES {
        matches.pop_front();
    }
    matches.push_back(newest);
}

fn find_effects(
    target: Target<'_>,
    header: &TxnHeader,
    op: i32,
    body: &Body<'_>,
    add: &mut dyn FnMut(Effect),
) {
    // The leader ends a session without a request, and so without an xid.
    let end = match header.cxid {
        0 => Effect::SessionExpired,
        _ => Effect::SessionClosed,
    };
    match (target, body) {
        (Target::Session(id), _) if id != header.client_id => {}
        (Target::Session(_), Body::CreateSession { timeout }) => {
            add(Effect::SessionOpened { timeout_ms: *timeout })
        }
        (Target::Session(_), Body::CloseSession(_)) => add(end),
        (Target::Znode(wanted), Body::Create(create)) if create.path == wanted => {
            add(Effect::Created(create.kind));
        }
        (Target::Znode(wanted), Body::Delete { path }) if *path == wanted => {
            let is_swept = op == OpCode::DeleteContainer.code();
            add(if is_swept { Effect::Swept } else { Effect::Deleted });
        }
        (Target::Znode(wanted), Body::CloseSession(Some(paths))) if paths.contains(&wanted) => {
            add(end)
        }
        (Target::Znode(_), Body::Multi(parts)) => {
            let parts = parts.iter().filter(|(op, _)| *op != OpCode::Multi.code());
            for &(op, bytes) in parts {
                if let Ok(body) = Body::read(op, &mut Reader::new(bytes)) {
                    find_effects(target, header, op, &body, add);
                }
            }
        }
        _ => {}
    }
}
