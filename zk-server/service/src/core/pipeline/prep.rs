//! Turns a write into the transaction that Java would log, or into an error transaction (Java:
//! `PrepRequestProcessor`).
//!
//! Checks run in Java's order, against the tree and the overlay of changes on their way. Nothing
//! here changes the tree.

use std::sync::Arc;

use proto::jute::Jute;
use proto::zk::acl::{Acl, perms};
use proto::zk::path;
use proto::zk::request::{
    CheckVersionRequest, CreateMode, DeleteRequest, SetAclRequest, SetDataRequest,
};
use proto::zk::stat::StatPersisted;
use proto::zk::txn::{TxnDigest, TxnHeader};
use proto::zk::{ErrorCode, OpCode};

use crate::auth::{Identity, acl};
use crate::core::events::QuotaExceeded;
use crate::core::growth::Growth;
use crate::core::overlay::{Overlay, Record};
use crate::core::settings::Settings;
use crate::core::views::Views;
use crate::quorum::View;
use crate::tree::DataTree;
use crate::tree::acls::AclList;
use crate::tree::data_tree::{TxnStamp, new_stat, owner_of};
use crate::tree::digest::{self, Crc};
use crate::tree::ephemeral::{EphemeralType, ttl_owner};
use crate::tree::quota::{self, StatsTrack};
use crate::tree::txn::Kind;

use super::request::{CreateOp, Write};

/// An operation that failed, in the record of a multi: type, length, code.
const ERROR_IN_MULTI: usize = 12;
/// Bytes of an ephemeral's path, data and permissions.
const SMALL_EPHEMERAL: usize = 4096;
/// Bytes of a znode in a snapshot without its path and data.
const STAT_BYTES: usize = 80;
const CLOSE: i32 = OpCode::CloseSession as i32;

/// Everything that the preparation of one write looks at.
#[derive(Debug)]
pub(crate) struct Prep<'a> {
    pub(crate) tree: &'a DataTree,
    pub(crate) overlay: &'a mut Overlay,
    pub(crate) settings: &'a Settings,
    pub(crate) growth: &'a mut Growth,
    pub(crate) ids: &'a [Identity],
    pub(crate) allowed: Allowed,
    pub(crate) at: TxnStamp,
    pub(crate) quota_events: &'a mut Vec<QuotaExceeded>,
    /// a leader's
    pub(crate) views: Option<&'a Views>,
    /// the configuration that this write proposes
    pub(crate) next_view: Option<View>,
    /// why a reconfiguration is refused
    pub(crate) reconfig_refused: Option<String>,
    /// bytes of the record that are for the operations of a multi behind this one, should they fail
    pub(crate) reserved: usize,
}

pub(crate) type Checked<T = ()> = Result<T, ErrorCode>;

/// Whether the session may write through the server that it came through.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Allowed {
    pub(crate) any: Checked,
    /// create an ephemeral znode
    pub(crate) global: Checked,
}

impl Allowed {
    pub(crate) const ALL: Self = Self { any: Ok(()), global: Ok(()) };
}

impl Prep<'_> {
    /// Writes the log record of a write: header, transaction, digest. `xid` is the client's; `out`
    /// is empty.
    pub(crate) fn record(&mut self, xid: i32, write: &Write<'_>, out: &mut Vec<u8>) {
        let mut header = TxnHeader {
            client_id: self.at.session.0,
            cxid: xid,
            zxid: self.at.zxid,
            time: self.at.time,
            op: write.op().code(),
        };

        header.write(out);
        let start = out.len();
        match self.write(write, out) {
            // Without the list and the digest, as 3.5 wrote it: all versions delete what the tree
            // lists. A longer record would keep Java's server from starting.
            Ok(()) if out.len() > self.settings.max_record_body() && header.op == CLOSE => {
                out.truncate(start);
            }
            Ok(()) => {
                if let Some(tree_digest) = self.overlay.digest(self.tree) {
                    let version = digest::VERSION;
                    TxnDigest { version, tree_digest }.write(out);
                }
            }
            Err(err) => {
                out.clear();
                header.op = OpCode::Error.code();
                header.write(out);
                debug_assert_eq!(out.len(), start);
                err.code().write(out);
            }
        }
    }

    fn write(&mut self, write: &Write<'_>, out: &mut Vec<u8>) -> Checked {
        match write {
            Write::Create(op) => self.create(op, out),
            Write::Delete(op) => self.delete(op, out),
            Write::DeleteContainer(op) => self.delete_container(op.path, out),
            Write::SetData(op) => self.set_data(op, out),
            Write::SetAcl(op) => self.set_acl(op, out),
            Write::Check(op) => self.check_version(op, out),
            Write::Reconfig(op) => self.reconfig(op, out),
            Write::Multi(ops) => {
                self.multi(ops, out);
                Ok(())
            }
            Write::BadMulti => Err(ErrorCode::MarshallingError),
            Write::Refused { err, .. } => Err(*err),
            Write::CreateSession { timeout } => {
                timeout.write(out);
                Ok(())
            }
            Write::CloseSession => {
                self.close_session(out);
                Ok(())
            }
        }
    }

    /// All operations or, after the first that fails, none.
    fn multi(&mut self, ops: &[Write<'_>], out: &mut Vec<u8>) {
        (ops.len() as i32).write(out);
        self.overlay.begin();
        let growth = *self.growth;
        let mut failed = false;
        for (i, op) in ops.iter().enumerate() {
            let start = out.len();
            op.op().code().write(out);
            0i32.write(out);
            let body = out.len();
            self.reserved = (ops.len() - i - 1) * ERROR_IN_MULTI;

            let done =
                if failed { Err(ErrorCode::RuntimeInconsistency) } else { self.write(op, out) };
            if let Err(err) = done {
                if !failed {
                    failed = true;
                    self.overlay.roll_back();
                    *self.growth = growth;
                }
                out.truncate(body);
                out[start..start + 4].copy_from_slice(&OpCode::Error.code().to_be_bytes());
                err.code().write(out);
            }

            let len = (out.len() - body) as u32;
            out[start + 4..body].copy_from_slice(&len.to_be_bytes());
        }

        if !failed {
            self.overlay.commit();
        }
    }

    /// Refuses a record that is too long for Java's server to read. Must be called before the overlay is changed.
    pub(super) fn check_record_size(&self, out: &[u8]) -> Checked {
        if out.len() + self.reserved > self.settings.max_record_body() {
            return Err(ErrorCode::BadArguments);
        }
        Ok(())
    }

    pub(super) fn find(&self, path: &str) -> Checked<Record> {
        self.overlay.record(self.tree, path).ok_or(ErrorCode::NoNode)
    }

    pub(super) fn record_change(&mut self, path: &str, record: Record) {
        self.overlay.put(self.tree, path, self.at.zxid, record);
    }

    pub(super) fn check_acl(&self, record: &Record, perm: i32) -> Checked {
        acl::check(&self.settings.providers, &record.acl, perm, self.ids)
    }

    /// Validates and expands a requested ACL, which must fit into the record after `out`. Equal lists share their memory.
    fn fixup_acl(&self, asked: &[Acl<'_>], out: &[u8]) -> Checked<Arc<AclList>> {
        if asked == [Acl::OPEN] {
            return Ok(AclList::open());
        }
        let taken = out.len() + self.reserved;
        let room = self.settings.max_record_body().saturating_sub(taken);
        let fixed = acl::fixup(&self.settings.providers, asked, self.ids, room)?;
        let bytes = crate::tree::acls::list_bytes(&fixed);
        Ok(match self.tree.acls().find(&bytes) {
            Some(shared) => shared,
            None => Arc::new(AclList::new(bytes)),
        })
    }

    fn create(&mut self, op: &CreateOp<'_>, out: &mut Vec<u8>) -> Checked {
        let (kind, sequential) = self.node_kind(op)?;
        if kind == Kind::Ephemeral {
            self.allowed.global?;
        } else {
            self.allowed.any?;
        }

        if op.path.contains('\0') {
            return Err(ErrorCode::BadArguments);
        }

        let slash = path::last_slash(op.path).ok_or(ErrorCode::BadArguments)?;
        let parent_path = &op.path[..slash];
        let acl = self.fixup_acl(&op.acl, out)?;
        let mut parent = self.find(parent_path)?;
        self.check_acl(&parent, perms::CREATE)?;

        let numbered;
        let path = if sequential {
            numbered = format!("{}{:010}", op.path, parent.stat.cversion);
            &numbered
        } else {
            op.path
        };
        path::validate(path).map_err(|_| ErrorCode::BadArguments)?;
        if self.overlay.will_exist(self.tree, path) {
            return Err(ErrorCode::NodeExists);
        }
        if self.tree.types().classify(parent.stat.ephemeral_owner) == EphemeralType::Normal {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }

        check_quota_text(path, op.data)?;
        self.check_quota(path, op.data.map_or(0, <[u8]>::len) as i64, 1)?;

        let cversion = parent.stat.cversion.wrapping_add(1);
        path.write(out);
        op.data.write(out);
        out.extend_from_slice(acl.bytes());

        match kind {
            Kind::Plain => false.write(out),
            Kind::Ephemeral => true.write(out),
            Kind::Container | Kind::Ttl(_) => {}
        }

        cversion.write(out);
        if let Kind::Ttl(ttl) = kind {
            ttl.write(out);
        }

        self.check_record_size(out)?;
        let record = Record {
            stat: new_stat(self.at, owner_of(kind, self.at.session)),
            children: 0,
            acl,
            crc: Crc { prefix: self.tree.prefix_crc(path, op.data), whole: 0 },
            data_len: op.data.map_or(0, <[u8]>::len),
        };

        self.growth.add(self.snapshot_bytes(path, &record))?;
        parent.children += 1;
        parent.stat.cversion = cversion;
        parent.stat.pzxid = self.at.zxid;
        self.record_change(parent_path, parent);
        self.record_change(path, record);
        Ok(())
    }

    /// Type of the node that an operation creates, and whether its name gets a number.
    fn node_kind(&self, op: &CreateOp<'_>) -> Checked<(Kind, bool)> {
        let mode = CreateMode::from_flag(op.flags).ok_or(ErrorCode::BadArguments)?;
        if mode.is_ttl() && !self.tree.types().extended {
            return Err(ErrorCode::Unimplemented);
        }

        let ttl_fits = if mode.is_ttl() { ttl_owner(op.ttl).is_some() } else { op.ttl < 0 };
        // A createTTL without a TTL stops Java's server.
        if !ttl_fits || (op.op == OpCode::CreateTtl && !mode.is_ttl()) {
            return Err(ErrorCode::BadArguments);
        }

        let kind = match op.op {
            OpCode::CreateTtl => Kind::Ttl(op.ttl),
            OpCode::CreateContainer => Kind::Container,
            _ if mode.is_ephemeral() => Kind::Ephemeral,
            _ => Kind::Plain,
        };
        Ok((kind, mode.is_sequential()))
    }

    fn delete(&mut self, op: &DeleteRequest<'_>, out: &mut Vec<u8>) -> Checked {
        self.allowed.any?;
        let parent_path = deletable_parent(op.path)?;
        let parent = self.find(parent_path)?;
        self.check_acl(&parent, perms::DELETE)?;

        let node = self.find(op.path)?;
        next_version(node.stat.version, op.version)?;
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }

        op.path.write(out);
        self.check_record_size(out)?;
        self.unlink(parent_path, parent, op.path, &node);
        Ok(())
    }

    fn delete_container(&mut self, path: &str, out: &mut Vec<u8>) -> Checked {
        let parent_path = deletable_parent(path)?;
        let node = self.find(path)?;
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        if self.tree.types().classify(node.stat.ephemeral_owner) == EphemeralType::Normal {
            return Err(ErrorCode::BadVersion);
        }

        let parent = self.find(parent_path)?;
        path.write(out);
        self.check_record_size(out)?;
        self.unlink(parent_path, parent, path, &node);
        Ok(())
    }

    fn unlink(&mut self, parent_path: &str, mut parent: Record, path: &str, node: &Record) {
        parent.children = parent.children.saturating_sub(1);
        parent.stat.pzxid = self.at.zxid;
        self.record_change(parent_path, parent);
        self.overlay.remove(self.tree, path, self.at.zxid, node);
        // Less is never refused.
        let _ = self.growth.add(-self.snapshot_bytes(path, node));
    }

    /// Bytes that a znode takes in a snapshot, about. Small ephemerals count nothing: locks and members of clusters go
    /// on while the disks are nearly full.
    fn snapshot_bytes(&self, path: &str, node: &Record) -> i64 {
        let owner = node.stat.ephemeral_owner;
        let is_ephemeral = self.tree.types().classify(owner) == EphemeralType::Normal;
        let bytes = path.len() + node.data_len + node.acl.bytes().len();
        if is_ephemeral && bytes <= SMALL_EPHEMERAL { 0 } else { (bytes + STAT_BYTES) as i64 }
    }

    fn set_data(&mut self, op: &SetDataRequest<'_>, out: &mut Vec<u8>) -> Checked {
        self.allowed.any?;
        path::validate(op.path).map_err(|_| ErrorCode::BadArguments)?;
        let mut node = self.find(op.path)?;
        self.check_acl(&node, perms::WRITE)?;
        check_quota_text(op.path, op.data)?;

        let len = op.data.map_or(0, <[u8]>::len);
        self.check_quota(op.path, len as i64 - node.data_len as i64, 0)?;
        let version = next_version(node.stat.version, op.version)?;
        op.path.write(out);
        op.data.write(out);
        version.write(out);
        self.check_record_size(out)?;

        let before = self.snapshot_bytes(op.path, &node);
        node.data_len = len;
        self.growth.add(self.snapshot_bytes(op.path, &node) - before)?;
        node.stat =
            StatPersisted { version, mtime: self.at.time, mzxid: self.at.zxid, ..node.stat };
        node.crc.prefix = self.tree.prefix_crc(op.path, op.data);
        self.record_change(op.path, node);
        Ok(())
    }

    fn set_acl(&mut self, op: &SetAclRequest<'_>, out: &mut Vec<u8>) -> Checked {
        self.allowed.any?;
        path::validate(op.path).map_err(|_| ErrorCode::BadArguments)?;
        let acl = self.fixup_acl(&op.acl, out)?;
        let mut node = self.find(op.path)?;
        self.check_acl(&node, perms::ADMIN)?;

        let version = next_version(node.stat.aversion, op.version)?;
        op.path.write(out);
        out.extend_from_slice(acl.bytes());
        version.write(out);
        self.check_record_size(out)?;
        node.stat.aversion = version;

        let before = self.snapshot_bytes(op.path, &node);
        // Java's record keeps the old list until the transaction is applied: a write behind it
        // would be checked against permissions that are gone.
        node.acl = acl;
        self.growth.add(self.snapshot_bytes(op.path, &node) - before)?;
        self.record_change(op.path, node);
        Ok(())
    }

    fn check_version(&mut self, op: &CheckVersionRequest<'_>, out: &mut Vec<u8>) -> Checked {
        self.allowed.any?;
        path::validate(op.path).map_err(|_| ErrorCode::BadArguments)?;
        let node = self.find(op.path)?;
        self.check_acl(&node, perms::READ)?;
        let version = next_version(node.stat.version, op.version)?;
        op.path.write(out);
        version.write(out);
        self.check_record_size(out)
    }

    /// Names every ephemeral that the session has or is about to have.
    fn close_session(&mut self, out: &mut Vec<u8>) {
        let mut paths: std::collections::BTreeSet<String> =
            self.tree.ephemerals_of(self.at.session).into_iter().collect();
        self.overlay.adjust_ephemerals(self.at.session, &mut paths);

        for path in &paths {
            let parent_path = path::parent(path);
            if let (Ok(parent), Ok(node)) = (self.find(parent_path), self.find(path)) {
                self.unlink(parent_path, parent, path, &node);
            }
        }

        if self.settings.close_session_txn {
            (paths.len() as i32).write(out);
            for path in &paths {
                path.as_str().write(out);
            }
        }
    }

    fn check_quota(&mut self, path: &str, bytes: i64, count: i64) -> Checked {
        if !self.settings.enforce_quota {
            return Ok(());
        }
        let Some((prefix, limits, current)) = self.tree.quota_of(path) else {
            return Ok(());
        };

        let counted = ("count", count, limits.count(), limits.count_hard_limit(), current.count());
        let sized = ("bytes", bytes, limits.bytes(), limits.byte_hard_limit(), current.bytes());
        for (what, more, soft, hard, now) in [counted, sized] {
            let is_hard = hard > -1;
            let limit = if is_hard { hard } else { soft };
            let then = now.wrapping_add(more);
            if more == 0 || limit < 0 || then <= limit {
                continue;
            }

            self.quota_events.push(QuotaExceeded {
                prefix: prefix.to_owned(),
                what,
                current: then,
                limit,
                hard: is_hard,
            });
            if is_hard {
                return Err(ErrorCode::QuotaExceeded);
            }
        }
        Ok(())
    }
}

fn next_version(current: i32, expected: i32) -> Checked<i32> {
    if expected != -1 && expected != current {
        return Err(ErrorCode::BadVersion);
    }
    // -1 matches any version, so it is skipped.
    Ok(match current.wrapping_add(1) {
        -1 => 0,
        next => next,
    })
}

/// Refuses a malformed quota, and a quota for the root. A Java server before 3.10 fails on those, also when it replays its log.
fn check_quota_text(path: &str, data: Option<&[u8]>) -> Checked {
    match quota::subtree_of(path) {
        Some(subtree) if subtree.is_empty() || !data.is_some_and(StatsTrack::is_valid) => {
            Err(ErrorCode::BadArguments)
        }
        _ => Ok(()),
    }
}

/// The parent of a path that may be deleted.
fn deletable_parent(path: &str) -> Checked<&str> {
    const SPECIAL: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];
    match path::last_slash(path) {
        Some(slash) if !path.contains('\0') && !SPECIAL.contains(&path) => Ok(&path[..slash]),
        _ => Err(ErrorCode::BadArguments),
    }
}
