//! ZooKeeper as the brokers see it: the core of a real zk-server, whose log is synced at once unless the machines are
//! slow. What is written is read from its transactions.

use std::collections::{BTreeSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};

use bytes::{Bytes, BytesMut};
use proto::buf::Reader;
use proto::zk::client::{Event, Session};
use proto_client::zk_client::{ByHand, ZkEvent};
use zk_service::core::io::{Input, Output};
use zk_service::core::{Server, Settings};
use zk_service::ids::{ConnId, Now, Zxid};
use zk_service::image::{Image, ImageSink};
use zk_service::tree::txn::{Body, Record};
use zk_service::tree::{Database, EphemeralTypes};

use super::net::{ConnectOutcome, Message, Party, Purpose, ZOOKEEPER};
use super::plan::{MIN_SESSION_MS, MS};
use super::world::World;

/// The time of day when a run begins.
pub(super) const MORNING_MS: i64 = 1_700_000_000_000;

/// `tickTime`: a session ends up to this much after its timeout.
pub(super) const TICK: u64 = 2000 * MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Create,
    Set,
    Delete,
    /// the session of an ephemeral znode has ended
    Expire,
}

/// Something that was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    /// whose
    pub(super) session: i64,
    pub(super) path: String,
    pub(super) op: Op,
    /// `None`: it is gone
    pub(super) data: Option<Bytes>,
}

/// For the client of a connection; nothing: it is closed.
pub(super) type Sent = (u64, Option<Bytes>);

pub(super) struct ZooKeeper {
    server: Server,
    /// the connections that it reads
    open: BTreeSet<u64>,
    pub(super) sync_takes: u64,
    /// the transactions that wait for a slow sync, each with the end of its sync
    unsynced: VecDeque<(u64, Zxid, Vec<Change>)>,
}

fn at(now: u64) -> Now {
    Now { mono_us: now, wall_ms: MORNING_MS + (now / MS) as i64 }
}

impl ZooKeeper {
    pub(super) fn new() -> Self {
        Self::serve(Database::new(EphemeralTypes::default(), false), 0)
    }

    fn serve(database: Database, now: u64) -> Self {
        let settings = Settings {
            tick_time_ms: (TICK / MS) as _,
            min_session_timeout_ms: MIN_SESSION_MS as _,
            snap_count: u64::MAX / 4,
            digest_enabled: false,
            ..Settings::default()
        };
        Self {
            server: Server::new(settings, database, at(now)),
            open: BTreeSet::new(),
            sync_takes: 0,
            unsynced: VecDeque::new(),
        }
    }

    pub(super) fn image(&self) -> Image {
        self.server.image()
    }

    /// Starts again on an image, or on an empty folder. `continues`: the zxids do not fall to those of the image.
    pub(super) fn restart(&mut self, image: Option<&Image>, continues: bool, now: u64) {
        let mut database = Database::new(EphemeralTypes::default(), false);
        if let Some(Image(image)) = image {
            database = Database::for_snapshot(EphemeralTypes::default(), false);
            image.sessions(&mut |id, timeout_ms| database.session(id, timeout_ms));
            image.acls(&mut |key, acl| database.acl(key, acl.to_vec()));
            image.nodes(&mut |node| assert_eq!(database.node(node), Ok(())));
            database.finish_load(image.zxid());
            if continues {
                database.continue_at(self.server.last_assigned());
            }
        }
        *self = Self::serve(database, now);
    }

    /// When it wants to be woken. With any input it does what is due, too: sessions end, and others hear of it.
    pub(super) fn next(&self) -> Option<u64> {
        let synced_at = self.unsynced.front().map(|(at, ..)| *at);
        self.server.next_deadline().into_iter().chain(synced_at).min()
    }

    pub(super) fn tick(&mut self, now: u64) -> (Vec<Sent>, Vec<Change>) {
        self.handle(now, Input::Tick)
    }

    pub(super) fn connected(&mut self, now: u64, conn: u64) -> (Vec<Sent>, Vec<Change>) {
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 10_000));
        self.open.insert(conn);
        let conn = ConnId(conn);
        self.handle(now, Input::Connected { conn, peer })
    }

    pub(super) fn disconnected(&mut self, now: u64, conn: u64) -> (Vec<Sent>, Vec<Change>) {
        self.open.remove(&conn);
        let conn = ConnId(conn);
        self.handle(now, Input::Disconnected { conn })
    }

    pub(super) fn reads(&self, conn: u64) -> bool {
        self.open.contains(&conn)
    }

    pub(super) fn frames(
        &mut self,
        now: u64,
        conn: u64,
        frames: Bytes,
    ) -> (Vec<Sent>, Vec<Change>) {
        let conn = ConnId(conn);
        self.handle(now, Input::Frames { conn, frames })
    }

    /// Returns the time from `now` until the slow syncs that are planned have ended.
    pub(super) fn sync_backlog(&self, now: u64) -> u64 {
        self.unsynced.back().map_or(0, |(at, ..)| at.saturating_sub(now))
    }

    /// A transaction that comes during a sync is in the sync after it.
    fn end_of_next_sync(&self, now: u64) -> u64 {
        match (self.unsynced.front(), self.unsynced.back()) {
            (Some(&(running, ..)), Some(&(last, ..)))
                if running < last || running == now + self.sync_takes =>
            {
                last
            }
            (Some(&(running, ..)), _) => running + self.sync_takes,
            _ => now + self.sync_takes,
        }
    }

    fn handle(&mut self, now: u64, input: Input) -> (Vec<Sent>, Vec<Change>) {
        let (mut sent, mut changes) = (Vec::new(), Vec::new());
        let mut inputs = vec![input];
        let synced = self.unsynced.iter().take_while(|(at, ..)| *at <= now).count();
        for (_, zxid, written) in self.unsynced.drain(..synced) {
            changes.extend(written);
            inputs.insert(1, Input::Logged { zxid });
        }
        while let Some(input) = inputs.pop() {
            let mut out = Vec::new();
            self.server.handle(at(now), input, &mut out);
            let mut logged = None;
            for output in out {
                match output {
                    Output::Send { conn, bytes } => sent.push((conn.0, Some(bytes))),
                    Output::Close { conn } => sent.push((conn.0, None)),
                    Output::Append { zxid, record }
                        if self.sync_takes > 0 || !self.unsynced.is_empty() =>
                    {
                        let at = self.end_of_next_sync(now);
                        self.unsynced.push_back((at, zxid, changes_of(&record)));
                    }
                    Output::Append { zxid, record } => {
                        changes.extend(changes_of(&record));
                        logged = Some(Input::Logged { zxid });
                    }
                    Output::Backpressure { conn } => inputs.push(Input::Drained { conn }),
                    Output::Snapshot { image } => {
                        let (zxid, ok) = (image.0.zxid(), true);
                        inputs.push(Input::SnapshotDone { zxid, ok });
                    }
                    Output::Pause { .. }
                    | Output::Resume { .. }
                    | Output::CheckTicket(_)
                    | Output::RollLog
                    | Output::Quorum(_) => {}
                }
            }
            inputs.extend(logged);
        }
        self.server.drain_events();
        (sent, changes)
    }
}

/// A client's session: the machine that all clients of ours have.
pub(super) struct Link {
    session: Session,
    by_hand: ByHand,
    /// broker and life; `None`: an operator's
    pub(super) owner: Option<(usize, u64)>,
    conn: Option<u64>,
    input: BytesMut,
    /// when it is looked at next
    due: u64,
}

impl World {
    pub(super) fn open_session(
        &mut self,
        owner: Option<(usize, u64)>,
        session: Session,
        by_hand: ByHand,
    ) -> u64 {
        self.next_session += 1;
        let link =
            Link { session, by_hand, owner, conn: None, input: BytesMut::new(), due: u64::MAX };
        self.sessions.insert(self.next_session, link);
        self.next_session
    }

    /// Returns the broker that has the session with this id of ZooKeeper's.
    pub(super) fn owner_of_session(&self, id: i64) -> Option<i32> {
        let link = self.sessions.values().find(|link| link.session.credentials().id == id)?;
        link.owner.map(|(node, _)| node as i32 + 1)
    }

    /// Does what the machine wants done; whether that was anything.
    pub(super) fn drive(&mut self, id: u64) -> bool {
        let now = self.now / MS;
        let Some(link) = self.sessions.get_mut(&id) else {
            return false;
        };
        if link.session.poll_timeout().is_some_and(|due| due <= now) {
            link.session.handle_timeout(now);
        }
        link.by_hand.submit_pending_calls(&mut link.session, now);
        let (mut dials, mut hangs_up, mut inputs, mut is_busy) = (false, false, Vec::new(), false);
        let mut notifications = Vec::new();
        loop {
            link.by_hand.publish_status(&link.session);
            let Some(event) = link.session.poll_event() else {
                break;
            };
            is_busy = true;
            if self.trace && matches!(event, Event::State(_) | Event::Watch(_)) {
                notifications.push(format!("{event:?}"));
            }
            match event {
                Event::Dial(_) => (dials, hangs_up) = (true, true),
                Event::HangUp => (dials, hangs_up) = (false, true),
                Event::Probe(_) => {}
                Event::State(state) => inputs.push(ZkEvent::State(state)),
                Event::Watch(event) => inputs.push(ZkEvent::Watch(event)),
                Event::Reply { id, result, .. } => link.by_hand.answer(id, result),
            }
        }
        let (owner, bytes) = (link.owner, link.session.poll_transmit());
        let due = link.session.poll_timeout().map(|due| (due * MS).max(self.now));
        let wakes = due.filter(|due| *due < link.due || link.due <= self.now);
        if let Some(due) = wakes {
            link.due = due;
        }
        let (old, is_dead) = (link.conn, link.session.is_dead());
        if hangs_up {
            link.conn = None;
            link.input.clear();
        }
        for event in notifications {
            let owner = owner.map(|(node, _)| node + 1);
            self.log(|| format!("session {id} of broker {owner:?}: {event}"));
        }
        if let Some(due) = wakes {
            self.schedule(due.max(self.now + 1), super::world::Event::Session { id });
        }
        if let (Some(conn), Some(bytes)) = (old, bytes) {
            self.send(conn, true, Message::Bytes(bytes.into()));
        }
        if let Some(old) = old.filter(|_| hangs_up) {
            self.hang_up(old);
        }
        if dials {
            let client = match owner {
                Some((node, life)) => Party::Broker { node, life, purpose: Purpose::ZooKeeper(id) },
                None => Party::Operator(id),
            };
            let conn = self.dial(client, ZOOKEEPER);
            if let Some(link) = self.sessions.get_mut(&id) {
                link.conn = Some(conn);
            }
        }
        if is_dead {
            self.sessions.remove(&id);
        }
        if let Some((node, life)) = owner {
            // a session that was closed by the next one's beginning is of no interest
            if let Some(process) = self.process_mut(node, life).filter(|p| p.session == id) {
                for input in inputs {
                    process.shared.inbox().push_event(input);
                }
            }
        }
        is_busy
    }

    /// Whether a message belongs to the session's current connection, not to an abandoned one.
    fn is_current(&self, id: u64, conn: u64) -> bool {
        let link = self.sessions.get(&id);
        link.is_some_and(|link| link.conn == Some(conn))
    }

    pub(super) fn session_dialled(&mut self, id: u64, conn: u64, tried: ConnectOutcome) {
        if !self.is_current(id, conn) {
            return self.hang_up(conn);
        }
        let now = self.now / MS;
        if let Some(link) = self.sessions.get_mut(&id) {
            match tried {
                ConnectOutcome::Connected => link.session.on_connected(now),
                _ => {
                    link.conn = None;
                    link.session.on_disconnected(now);
                }
            }
        }
        self.drive(id);
    }

    pub(super) fn session_bytes(&mut self, id: u64, conn: u64, bytes: &[u8]) {
        if !self.is_current(id, conn) {
            return;
        }
        let now = self.now / MS;
        if let Some(link) = self.sessions.get_mut(&id) {
            link.input.extend_from_slice(bytes);
            link.session.handle_bytes(now, &mut link.input);
        }
        self.drive(id);
    }

    pub(super) fn session_disconnected(&mut self, id: u64, conn: u64) {
        if !self.is_current(id, conn) {
            return;
        }
        let now = self.now / MS;
        if let Some(link) = self.sessions.get_mut(&id) {
            link.conn = None;
            link.input.clear();
            link.session.on_disconnected(now);
        }
        self.drive(id);
    }

    /// The process is gone, and says no goodbye.
    pub(super) fn drop_sessions(&mut self, node: usize) {
        let is_its = |link: &Link| link.owner.is_some_and(|(owner, _)| owner == node);
        self.sessions.retain(|_, link| !is_its(link));
    }
}

fn changes_of(record: &[u8]) -> Vec<Change> {
    let Ok(record) = Record::read(record) else {
        return Vec::new();
    };
    let session = record.header.client_id;
    let change = |op, path: &str, data: Option<&[u8]>| Change {
        op,
        session,
        path: path.to_owned(),
        data: data.map(Bytes::copy_from_slice),
    };
    let one = |body: &Body<'_>| match body {
        Body::Create(create) => Some(change(Op::Create, create.path, create.data.or(Some(&[])))),
        Body::SetData { path, data, .. } => Some(change(Op::Set, path, data.or(Some(&[])))),
        Body::Delete { path } => Some(change(Op::Delete, path, None)),
        _ => None,
    };
    match &record.body {
        Body::Multi(txns) => {
            let bodies =
                txns.iter().filter_map(|(op, body)| Body::read(*op, &mut Reader::new(body)).ok());
            let bodies: Vec<Body<'_>> = bodies.collect();
            // one that failed takes all others along, and those before it are in the log as they were wanted
            match bodies.iter().any(|body| matches!(body, Body::Error(_))) {
                true => Vec::new(),
                false => bodies.iter().filter_map(one).collect(),
            }
        }
        Body::CloseSession(paths) => {
            let paths = paths.iter().flatten();
            paths.map(|path| change(Op::Expire, path, None)).collect()
        }
        body => one(body).into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use proto::zk::OpCode;

    use super::*;

    /// The bytes of a record's header before its operation: session, cxid, zxid and time.
    const IDS_AND_TIME_BYTES: usize = 28;

    fn multi(operations: &[(OpCode, &[u8])]) -> Vec<u8> {
        let mut record = vec![0; IDS_AND_TIME_BYTES];
        record.put_i32(OpCode::Multi.code());
        record.put_u32(operations.len() as u32);
        for (op, body) in operations {
            record.put_i32(op.code());
            record.put_u32(body.len() as u32);
            record.put_slice(body);
        }
        record
    }

    #[test]
    fn failed_multi_changes_nothing() {
        let delete = (OpCode::Delete, &b"\0\0\0\x02/a"[..]);
        let bad_version = (OpCode::Error, &(-103_i32).to_be_bytes()[..]);
        assert_eq!(changes_of(&multi(&[delete])).len(), 1);
        assert!(changes_of(&multi(&[delete, bad_version])).is_empty());
    }
}
