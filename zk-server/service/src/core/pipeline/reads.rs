//! Answers from the tree as it is (Java: `FinalRequestProcessor`, the requests that are no
//! transactions). The reply is encoded straight from the znode into the connection's output.

use std::cell::Cell;
use std::net::SocketAddr;

use proto::buf::{ReadError, Reader, RepairedText};
use proto::jute::Jute;
use proto::zk::acl::perms;
use proto::zk::op::xid;
use proto::zk::request::{
    AddWatchRequest, PathRequest, PathWatchRequest, RequestHeader, SetWatches, SetWatches2,
    WatchesRequest,
};
use proto::zk::response::ReplyHeader;
use proto::zk::{ErrorCode, OpCode};

use crate::auth::{Identity, acl};
use crate::core::conn::{Conn, MIN_SHARED_DATA_BYTES, SharedData};
use crate::core::io::{self, Output};
use crate::core::limits::Limit;
use crate::core::namespaces::Namespaces;
use crate::core::settings::Settings;
use crate::core::{Event, Server};
use crate::ids::SessionId;
use crate::tree::DataTree;
use crate::tree::listings::write_names;
use crate::tree::nodes::{Node, NodeId};
use crate::watch::{Full, Mode, Watches};

use super::commit::short_name;
use super::multi_read::multi_read;
use super::reply;
use super::request::is_write;
use super::watches::set_watches;

/// Why a read has no answer.
pub(super) struct Failed(pub(super) ErrorCode);

impl From<ErrorCode> for Failed {
    fn from(code: ErrorCode) -> Self {
        Self(code)
    }
}

/// A request that cannot be read.
impl From<ReadError> for Failed {
    fn from(_: ReadError) -> Self {
        Self(ErrorCode::MarshallingError)
    }
}

/// No room for a watch: nothing that the client did is wrong.
impl From<Full> for Failed {
    fn from(_: Full) -> Self {
        Self(ErrorCode::SystemError)
    }
}

/// Cost of counting a znode, in bytes.
const NODE: usize = 64;

/// Arguments of a read, with the place for its reply.
pub(super) struct Read<'a> {
    pub(super) tree: &'a DataTree,
    pub(super) watches: &'a mut Watches,
    pub(super) namespaces: &'a mut Namespaces,
    pub(super) settings: &'a Settings,
    pub(super) ids: &'a [Identity],
    pub(super) session: SessionId,
    /// the connection, as a watcher
    pub(super) watcher: u32,
    pub(super) header: ReplyHeader,
    pub(super) out: &'a mut Vec<u8>,
    /// approximate bytes of the tree that it scans in addition to its answer
    pub(super) looked_at: Cell<usize>,
    /// events written before the reply
    pub(super) events: u64,
    /// The part of the reply that is not in `out`.
    shared: Option<SharedData>,
}

impl Server {
    /// Answers a request that is no write.
    pub(crate) fn answer_read(
        &mut self,
        slot: u32,
        header: RequestHeader,
        body: &[u8],
        at_us: u64,
        out: &mut Vec<Output>,
    ) {
        let zxid = self.db.last_zxid().0;
        let now = self.now.mono_us;
        let Some(conn) = self.conns.get_for_write(slot) else {
            return;
        };

        let op = match OpCode::from_code(header.op) {
            Some(op) if self.mode == io::Mode::ReadOnly && (is_write(op) || op == OpCode::Sync) => {
                if op == OpCode::CloseSession && self.tracker.is_local(conn.session) {
                    return self.close_local_session(slot, header.xid, out);
                }
                return self.reply_error(slot, header.xid, ErrorCode::NotReadOnly);
            }
            Some(OpCode::CloseSession) if self.tracker.is_local(conn.session) => {
                return self.close_local_session(slot, header.xid, out);
            }
            Some(op) if is_read(op) => op,
            _ => {
                let client = conn.peer;
                reply::write_error(&mut conn.out, header.xid, -1, ErrorCode::Unimplemented);
                self.stats.packets_sent += 1;
                self.stats.unknown_requests += 1;
                let op = header.op;
                self.push_event(Event::UnknownRequest { client, op });
                return self.close(slot, out);
            }
        };

        self.stats.ops.add(op);
        let start = conn.out.len();
        let xid = if op == OpCode::Ping { xid::PING } else { header.xid };
        let Conn { ids, session, out: reply, .. } = conn;
        let mut read = Read {
            tree: self.db.tree(),
            watches: &mut self.watches,
            namespaces: &mut self.stats.namespaces,
            settings: &self.settings,
            ids,
            session: *session,
            watcher: slot,
            header: ReplyHeader { xid, zxid, err: 0 },
            out: reply,
            looked_at: Cell::new(0),
            events: 0,
            shared: None,
        };

        let done = read.run(op, body);
        let events = read.events;
        let shared = read.shared.take();
        let shared_bytes = shared.as_ref().map_or(0, |(_, data)| data.len());
        let looked_at = read.looked_at.get() + shared_bytes;
        let failed = done.is_err();
        let mut is_watch_limit_reached = false;
        if let Err(Failed(code)) = done {
            conn.out.truncate(start);
            reply::write_error(&mut conn.out, xid, zxid, code);
            is_watch_limit_reached = code == ErrorCode::SystemError;
        }

        self.read_bytes += conn.out.len() - start + looked_at;
        let looked_at = u32::try_from(looked_at).unwrap_or(u32::MAX);
        conn.looked_at = conn.looked_at.saturating_add(looked_at);
        let client = conn.peer;
        conn.stats.record_reply(header.xid, zxid, short_name(op), at_us, now);
        conn.stats.sent += events;
        self.stats.packets_sent += 1 + events;

        let bytes = conn.out.len() - start - 4 + shared_bytes;
        if let Some(shared) = shared {
            self.conns.shared.entry(slot).or_default().push(shared);
        }
        self.stats.record_response_size(bytes);
        let latency = now.saturating_sub(at_us);
        self.stats.latency.add(latency);
        self.stats.read_latency.add(latency);
        if bytes > self.settings.max_buffer {
            self.report_long_reply(client, op, bytes);
        }
        if !failed {
            // All that are counted begin with their path.
            self.count_path(op, || Jute::from_bytes(body).ok());
        }

        if is_watch_limit_reached {
            self.on_watch_limit(slot, client, op, out);
        }
    }

    fn on_watch_limit(&mut self, slot: u32, client: SocketAddr, op: OpCode, out: &mut Vec<Output>) {
        self.push_event(Event::LimitReached { client, limit: Limit::Watches });
        // Clients ignore this request's error, and would wait for events that never arrive.
        if matches!(op, OpCode::SetWatches | OpCode::SetWatches2) {
            self.close(slot, out);
        }
    }

    /// Sent all the same, as in Java: the client may have a larger `jute.maxbuffer` than we have. Reported at
    /// the first, second, fourth and so on: a client in a loop must not fill the log.
    fn report_long_reply(&mut self, client: SocketAddr, op: OpCode, bytes: usize) {
        self.stats.long_replies += 1;
        if self.stats.long_replies.is_power_of_two() {
            let op = op.java_name();
            self.push_event(Event::LongReply { client, op, bytes });
        }
    }

    /// Closes a local session at once, since no other server knows it.
    fn close_local_session(&mut self, slot: u32, xid: i32, out: &mut Vec<Output>) {
        let session = self.conns.get(slot).map_or(SessionId::NONE, |conn| conn.session);
        self.tracker.remove(session);
        self.stats.ops.add(OpCode::CloseSession);
        self.reply_error(slot, xid, ErrorCode::Ok);
        self.close(slot, out);
    }
}

fn is_read(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::Ping
            | OpCode::Exists
            | OpCode::GetData
            | OpCode::GetAcl
            | OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::GetAllChildrenNumber
            | OpCode::GetEphemerals
            | OpCode::Sync
            | OpCode::MultiRead
            | OpCode::SetWatches
            | OpCode::SetWatches2
            | OpCode::AddWatch
            | OpCode::CheckWatches
            | OpCode::RemoveWatches
            | OpCode::WhoAmI
    )
}

impl Read<'_> {
    fn run(&mut self, op: OpCode, body: &[u8]) -> Result<(), Failed> {
        let mended = RepairedText::default();
        let r = &mut Reader::with_utf8_repair(body, &mended);
        match op {
            OpCode::Exists => self.exists(Jute::read(r)?)?,
            OpCode::GetData => self.get_data(Jute::read(r)?)?,
            OpCode::GetAcl => self.get_acl(Jute::read(r)?)?,
            OpCode::GetChildren => self.get_children(Jute::read(r)?, false)?,
            OpCode::GetChildren2 => self.get_children(Jute::read(r)?, true)?,
            OpCode::GetAllChildrenNumber => {
                let PathRequest { path } = Jute::read(r)?;
                let (id, _) = self.find_readable(path)?;
                let number = self.tree.descendant_count(path, id);
                self.count_scanned_bytes(number as usize * NODE);
                self.reply_ok(|out| number.write(out));
            }
            OpCode::GetEphemerals => self.get_ephemerals(Jute::read(r)?),
            OpCode::Sync => {
                let PathRequest { path } = Jute::read(r)?;
                self.reply_ok(|out| path.write(out));
            }
            OpCode::MultiRead => multi_read(self, r)?,
            OpCode::SetWatches | OpCode::SetWatches2 => {
                let asked = read_set_watches(op, r)?;
                self.events = set_watches(self, &asked)?;
                self.reply_ok(|_| {});
            }
            OpCode::AddWatch => {
                let AddWatchRequest { path, mode } = Jute::read(r)?;
                let mode = match mode {
                    0 => Mode::PERSISTENT,
                    1 => Mode::RECURSIVE,
                    _ => return Err(ErrorCode::MarshallingError.into()),
                };
                self.watches.add(path, self.watcher, mode)?;
                self.reply_ok(|out| 0i32.write(out));
            }
            OpCode::CheckWatches => {
                let (path, mode) = read_watcher_type(r)?;
                if !self.watches.contains(path, self.watcher, mode) {
                    return Err(ErrorCode::NoWatcher.into());
                }
                self.reply_ok(|_| {});
            }
            OpCode::RemoveWatches => {
                let (path, mode) = read_watcher_type(r)?;
                if !self.watches.remove(path, self.watcher, mode) {
                    return Err(ErrorCode::NoWatcher.into());
                }
                self.reply_ok(|_| {});
            }
            OpCode::WhoAmI => self.who_am_i(),
            _ => self.reply_ok(|_| {}),
        }
        Ok(())
    }

    pub(super) fn reply_ok(&mut self, body: impl FnOnce(&mut Vec<u8>)) {
        reply::write_frame(self.out, self.header, body);
    }

    fn count_scanned_bytes(&self, bytes: usize) {
        self.looked_at.set(self.looked_at.get() + bytes);
    }

    pub(super) fn check_acl(&self, node: Node<'_>, perm: i32) -> Result<(), ErrorCode> {
        let list = self.tree.acls().get_ref(node.acl);
        if list.world_perms() & perm == 0 {
            self.count_scanned_bytes(list.bytes().len());
        }
        acl::check(&self.settings.providers, list, perm, self.ids)
    }

    /// A node that the client may read.
    pub(super) fn find_readable(&self, path: &str) -> Result<(NodeId, Node<'_>), ErrorCode> {
        let id = self.tree.find(path).ok_or(ErrorCode::NoNode)?;
        let node = self.tree.node(id);
        self.check_acl(node, perms::READ)?;
        Ok((id, node))
    }

    /// A node whose data the client may read.
    pub(super) fn find_with_data(&self, path: &str) -> Result<NodeId, ErrorCode> {
        let (id, _) = self.find_readable(path)?;
        let roots = &self.settings.kafka_roots;
        if roots.restricts(self.ids) && roots.is_secret(path) {
            return Err(ErrorCode::NoAuth);
        }
        Ok(id)
    }

    fn exists(&mut self, request: PathWatchRequest<'_>) -> Result<(), Failed> {
        if request.path.contains('\0') {
            return Err(ErrorCode::BadArguments.into());
        }

        let id = self.tree.find(request.path);
        if let Some(id) = id {
            self.check_acl(self.tree.node(id), perms::READ)?;
        }
        if request.watch {
            self.watches.add(request.path, self.watcher, Mode::DATA)?;
        }

        let stat = self.tree.stat(self.tree.node(id.ok_or(ErrorCode::NoNode)?));
        self.namespaces.record_read(request.path, 0);
        self.reply_ok(|out| stat.write(out));
        Ok(())
    }

    fn get_data(&mut self, request: PathWatchRequest<'_>) -> Result<(), Failed> {
        let id = self.find_with_data(request.path)?;
        if request.watch {
            self.watches.add(request.path, self.watcher, Mode::DATA)?;
        }

        let node = self.tree.node(id);
        let stat = self.tree.stat(node);
        self.namespaces.record_read(request.path, node.data_len());
        let header = self.header;
        let is_large = node.data_len() >= MIN_SHARED_DATA_BYTES;
        if let Some(data) = is_large.then(|| node.shared_data()).flatten() {
            let position =
                reply::write_around_data(self.out, header, data.len(), data.len(), Some(stat));
            self.shared = Some((position, data));
            return Ok(());
        }

        self.out.reserve(node.data_len() + 92);
        reply::write_frame(self.out, header, |out| {
            node.data().write(out);
            stat.write(out);
        });
        Ok(())
    }

    fn get_children(
        &mut self,
        request: PathWatchRequest<'_>,
        with_stat: bool,
    ) -> Result<(), Failed> {
        let (id, _) = self.find_readable(request.path)?;
        if request.watch {
            self.watches.add(request.path, self.watcher, Mode::CHILD)?;
        }

        let tree = self.tree;
        let header = self.header;
        if let Some(names) = tree.shared_names(id) {
            let count = tree.node(id).children() as usize;
            let stat = with_stat.then(|| tree.stat(tree.node(id)));
            let position = reply::write_around_data(self.out, header, count, names.len(), stat);
            self.namespaces.record_read(request.path, names.len() - 4 * count);
            self.shared = Some((position, names));
            return Ok(());
        }

        let mut names = 0;
        reply::write_frame(self.out, header, |out| {
            names = write_children(tree, id, out);
            if with_stat {
                tree.stat(tree.node(id)).write(out);
            }
        });
        self.namespaces.record_read(request.path, names);
        Ok(())
    }

    fn get_acl(&mut self, request: PathRequest<'_>) -> Result<(), Failed> {
        let id = self.tree.find(request.path).ok_or(ErrorCode::NoNode)?;
        let node = self.tree.node(id);
        self.check_acl(node, perms::READ | perms::ADMIN)?;
        let admin = self.check_acl(node, perms::ADMIN).is_ok();
        let list = self.tree.acls().get_ref(node.acl);
        let stat = self.tree.stat(node);
        let header = self.header;

        reply::write_frame(self.out, header, |out| {
            if admin {
                out.extend_from_slice(list.bytes());
            } else {
                (list.iter().count() as i32).write(out);
                let mut buffer = String::new();
                for entry in list.iter() {
                    acl::redacted(&entry, &mut buffer).write(out);
                }
            }
            stat.write(out);
        });
        Ok(())
    }

    fn get_ephemerals(&mut self, request: PathRequest<'_>) {
        let prefix = match request.path.trim() {
            "" | "/" => "",
            _ => request.path,
        };
        let mut paths = self.tree.ephemerals_of(self.session);
        self.count_scanned_bytes(paths.len() * NODE);
        paths.retain(|path| path.starts_with(prefix));
        self.reply_ok(|out| {
            (paths.len() as i32).write(out);
            for path in &paths {
                path.as_str().write(out);
            }
        });
    }

    fn who_am_i(&mut self) {
        let ids = self.ids;
        let providers = &self.settings.providers;
        self.reply_ok(|out| {
            (ids.len() as i32).write(out);
            for id in ids {
                (&*id.scheme).write(out);
                providers.user_name(id.as_id()).write(out);
            }
        });
    }
}

/// The names of a node's children, as a jute vector. Returns how many bytes the names have.
pub(super) fn write_children(tree: &DataTree, id: NodeId, out: &mut Vec<u8>) -> usize {
    let children = tree.node(id).children();
    (children as i32).write(out);
    let start = out.len();
    write_names(tree.arena(), id, out);
    out.len() - start - 4 * children as usize
}

fn read_set_watches<'a>(op: OpCode, r: &mut Reader<'a>) -> Result<SetWatches2<'a>, ReadError> {
    if op == OpCode::SetWatches2 {
        return Jute::read(r);
    }

    let old = SetWatches::read(r)?;
    Ok(SetWatches2 {
        relative_zxid: old.relative_zxid,
        data_watches: old.data_watches,
        exist_watches: old.exist_watches,
        child_watches: old.child_watches,
        persistent_watches: Vec::new(),
        persistent_recursive_watches: Vec::new(),
    })
}

/// Path and what Java's `WatcherType` stands for.
fn read_watcher_type<'a>(r: &mut Reader<'a>) -> Result<(&'a str, Mode), Failed> {
    let WatchesRequest { path, watcher_type } = Jute::read(r)?;
    let mode = match watcher_type {
        1 => Mode::CHILD,
        2 => Mode::DATA,
        3 => Mode::ANY,
        4 => Mode::PERSISTENT,
        5 => Mode::RECURSIVE,
        _ => return Err(ErrorCode::MarshallingError.into()),
    };
    Ok((path, mode))
}
