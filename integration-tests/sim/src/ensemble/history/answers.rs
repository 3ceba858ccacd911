//! Allowed answers to a write, by the state of the ensemble at its place in the history: what was asked
//! for was done and nothing else, or it was refused for the reason that there is.

use std::collections::BTreeMap;

use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::error::ErrorCode;
use proto::zk::multi::next_header;
use proto::zk::request::CreateMode;
use proto::zk::response::{PathResponse, StatResponse};
use zk_service::ids::SessionId;
use zk_service::tree::ephemeral::{CONTAINER_OWNER, ttl_owner};
use zk_service::tree::txn::{Body, Kind, Record};

use super::committed_reads::stat_is;
use crate::ensemble::model::Model;
use crate::ensemble::operation::{Operation, TTL_MS};

/// A reply to a write, at the zxid of the transaction that it names.
#[derive(Debug, Clone, Copy)]
pub(super) struct Answer<'a> {
    pub zxid: i64,
    pub err: i32,
    pub body: &'a [u8],
    /// the transaction
    pub record: &'a [u8],
}

/// Whether an operation was answered as it must be.
pub(super) fn check(
    model: &Model,
    operation: &Operation,
    answer: &Answer<'_>,
) -> Result<(), String> {
    let record = Record::read(answer.record).map_err(|e| e.to_string())?;
    let mut before = Before {
        model,
        zxid: answer.zxid - 1,
        session: SessionId(record.header.client_id),
        changed: BTreeMap::new(),
    };
    if let Body::Error(code) = record.body
        && code != answer.err
    {
        let replied = answer.err;
        return Err(format!("failed with {code}, error {replied} was sent"));
    }
    let right = match operation {
        // Membership is checked elsewhere.
        Operation::Reconfig { .. } => return Ok(()),
        Operation::Multi { parts } => before.all(parts),
        operation => before.one(operation),
    };
    before.changed.clear();
    let actual = match operation {
        Operation::Multi { .. } => multi_error(answer.body)?,
        _ => answer.err,
    };
    let over_quota = actual == ErrorCode::QuotaExceeded as i32;
    match right {
        _ if over_quota && before.has_quota(operation) => return Ok(()),
        Err(expected) if expected as i32 == actual => return Ok(()),
        Ok(()) if actual == 0 => {}
        right => return Err(format!("got error {actual}, it must be {right:?}")),
    }
    if done(operation, &record.body, &mut before) {
        reply(model, operation, answer)
    } else {
        Err(format!("asked for {operation:?}, got {:?}", record.body))
    }
}

/// Expected result of a multi's parts after `zxid`.
#[cfg(test)]
pub(super) fn expected(model: &Model, zxid: i64, parts: &[Operation]) -> Result<(), ErrorCode> {
    let mut before = Before { model, zxid, session: SessionId(1), changed: BTreeMap::new() };
    before.all(parts)
}

/// The state that a write meets.
struct Before<'a> {
    model: &'a Model,
    zxid: i64,
    session: SessionId,
    /// by the parts of a multi before this one: version and owner, or none
    changed: BTreeMap<String, Option<(i32, i64)>>,
}

type Expected = Result<(), ErrorCode>;

impl Before<'_> {
    /// Version and owner.
    fn at(&self, path: &str) -> Option<(i32, i64)> {
        if let Some(changed) = self.changed.get(path) {
            return *changed;
        }
        // What every server begins with.
        if path.is_empty() || path == "/zookeeper/quota" {
            return Some((0, 0));
        }
        let znode = self.model.at(path, self.zxid)?;
        Some((znode.version, znode.owner))
    }

    fn has(&self, path: &str) -> bool {
        self.at(path).is_some()
    }

    fn there(&self, path: &str) -> Result<(i32, i64), ErrorCode> {
        self.at(path).ok_or(ErrorCode::NoNode)
    }

    fn version(&self, path: &str, version: i32) -> Expected {
        let (now, _) = self.there(path)?;
        let right = version == -1 || version == now;
        right.then_some(()).ok_or(ErrorCode::BadVersion)
    }

    fn one(&self, operation: &Operation) -> Expected {
        match operation {
            Operation::Create { path, mode, .. } => self.create(path, *mode),
            Operation::Set { path, version, .. } | Operation::Check { path, version } => {
                self.version(path, *version)
            }
            Operation::Delete { path, version } => self.delete(path, *version),
            _ => Ok(()),
        }
    }

    /// The parts of a multi, each after those before it.
    fn all(&mut self, parts: &[Operation]) -> Expected {
        for part in parts {
            self.one(part)?;
            self.after(part);
        }
        Ok(())
    }

    /// A part of a multi was done.
    fn after(&mut self, operation: &Operation) {
        let (path, state) = match operation {
            Operation::Create { path, mode, .. } => {
                (path, Some((0, owner(kind(*mode), self.session))))
            }
            Operation::Set { path, .. } => {
                let (version, owner) = self.at(path).unwrap_or_default();
                (path, Some((version + 1, owner)))
            }
            Operation::Delete { path, .. } => (path, None),
            _ => return,
        };
        self.changed.insert(path.clone(), state);
    }

    fn create(&self, path: &str, mode: CreateMode) -> Expected {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let (_, owner) = self.there(parent)?;
        if !mode.is_sequential() && self.has(path) {
            return Err(ErrorCode::NodeExists);
        }
        if owner > 0 {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        Ok(())
    }

    fn delete(&self, path: &str, version: i32) -> Expected {
        self.version(path, version)?;
        let children = self.model.children(path, self.zxid).into_iter();
        let children = children.map(|name| format!("{path}/{name}"));
        let mut children = children.filter(|path| !self.changed.contains_key(path));
        let made = |(child, state): (&String, &Option<_>)| {
            state.is_some() && child.rsplit_once('/').is_some_and(|(parent, _)| parent == path)
        };
        let empty = children.next().is_none() && !self.changed.iter().any(made);
        empty.then_some(()).ok_or(ErrorCode::NotEmpty)
    }

    fn has_quota(&self, operation: &Operation) -> bool {
        let path = match operation {
            Operation::Create { path, .. } | Operation::Set { path, .. } => path,
            Operation::Multi { parts } => return parts.iter().any(|part| self.has_quota(part)),
            _ => return false,
        };
        let top = path.split(['/', '-']).nth(1).unwrap_or_default();
        self.has(&format!("/zookeeper/quota/{top}/zookeeper_limits"))
    }
}

/// Why a multi failed as a whole; 0 when it did not.
fn multi_error(body: &[u8]) -> Result<i32, String> {
    let mut r = Reader::new(body);
    let unreadable = |e| format!("a result of a multi that can't be read: {e}");
    let mut failure = None;
    loop {
        match next_header(&mut r).map_err(unreadable)? {
            None => return Ok(failure.unwrap_or(0)),
            Some(header) if header.op == OpCode::Error.code() => {
                let code = i32::read(&mut r).map_err(unreadable)?;
                // Those before and behind the one that failed have codes of their own.
                let own = [0, ErrorCode::RuntimeInconsistency as i32];
                if !own.contains(&code) {
                    failure = Some(code);
                }
            }
            // Then it was carried out.
            Some(_) => return Ok(0),
        }
    }
}

/// Whether the transaction is what was asked for.
fn done(operation: &Operation, body: &Body<'_>, before: &mut Before<'_>) -> bool {
    match (operation, body) {
        (Operation::Create { path, data, mode, .. }, Body::Create(create)) => {
            let named = if mode.is_sequential() {
                let number = create.path.strip_prefix(path.as_str());
                number.is_some_and(|n| n.len() == 10 && n.bytes().all(|b| b.is_ascii_digit()))
            } else {
                create.path == path
            };
            named && create.data == Some(&data[..]) && create.kind == kind(*mode)
        }
        (Operation::Set { path, data, .. }, Body::SetData { path: p, data: d, version }) => {
            let (old, _) = before.at(path).unwrap_or_default();
            p == path && *d == Some(&data[..]) && *version == old + 1
        }
        (Operation::Delete { path, .. }, Body::Delete { path: p }) => p == path,
        (Operation::Check { path, .. }, Body::Check { path: p }) => p == path,
        (Operation::Multi { parts }, Body::Multi(bodies)) => {
            let same = parts.iter().zip(bodies).all(|(part, &(op, bytes))| {
                let body = Body::read(op, &mut Reader::new(bytes));
                let same = body.is_ok_and(|body| done(part, &body, before));
                before.after(part);
                same
            });
            same && parts.len() == bodies.len()
        }
        (Operation::Close, Body::CloseSession(_)) => true,
        _ => false,
    }
}

fn kind(mode: CreateMode) -> Kind {
    match mode {
        CreateMode::Container => Kind::Container,
        mode if mode.is_ephemeral() => Kind::Ephemeral,
        mode if mode.is_ttl() => Kind::Ttl(TTL_MS),
        _ => Kind::Plain,
    }
}

/// `ephemeralOwner` of what a session makes.
pub fn owner(kind: Kind, session: SessionId) -> i64 {
    match kind {
        Kind::Plain => 0,
        Kind::Ephemeral => session.0,
        Kind::Container => CONTAINER_OWNER,
        Kind::Ttl(ttl) => ttl_owner(ttl).unwrap_or(0),
    }
}

/// Whether the reply to a write that was done describes what it did.
fn reply(model: &Model, operation: &Operation, answer: &Answer<'_>) -> Result<(), String> {
    match operation {
        Operation::Create { path, .. } => {
            let response = PathResponse::from_bytes(answer.body).map_err(|e| e.to_string())?;
            let made = model.at(response.path, answer.zxid);
            if response.path.starts_with(path.as_str())
                && made.is_some_and(|z| z.czxid == answer.zxid)
            {
                Ok(())
            } else {
                Err(format!("{} was reported, it was not made", response.path))
            }
        }
        Operation::Set { path, .. } if !path.starts_with("/zookeeper") => {
            let response = StatResponse::from_bytes(answer.body).map_err(|e| e.to_string())?;
            match model.at(path, answer.zxid) {
                Some(znode) => stat_is(path, answer.zxid, &response.stat, znode),
                None => Err(format!("{path} was reported as set, it is not there")),
            }
        }
        _ => Ok(()),
    }
}
