//! Applies what is committed, in zxid order, and answers the writers (Java: the second half of
//! `SyncRequestProcessor`, `FinalRequestProcessor`).

use proto::jute::Jute;
use proto::zk::multi::MultiHeader;
use proto::zk::response::ReplyHeader;
use proto::zk::{ErrorCode, OpCode};

use crate::core::io::{Mode, Output};
use crate::core::proposals::{Proposal, Requester};
use crate::core::queue::Waiting;
use crate::core::{Event, Server};
use crate::ids::{SessionId, Zxid};
use crate::tree::Applied;

use super::reply;
use super::watches::Delivery;

const CLOSE_SESSION: i32 = OpCode::CloseSession as i32;
const CREATE_SESSION: i32 = OpCode::CreateSession as i32;

impl Server {
    /// Everything up to `zxid` is durable.
    pub(crate) fn commit_to(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        while let Some(proposal) = self.proposals.pop_to(zxid) {
            self.commit(proposal, out);
        }
    }

    fn commit(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        let Proposal { zxid, mut op, session, record, mut requester } = proposal;
        let ephemerals = self.ephemerals_to_audit(op, session);
        if op == OpCode::CloseSession {
            self.note_close_session(session, &record);
        }

        let mut delivery = Delivery {
            watches: &mut self.watches,
            conns: &mut self.conns,
            providers: &self.settings.providers,
            stats: &mut self.stats,
        };
        let (header, applied) = self
            .db
            .apply(&record, &mut delivery)
            .expect("a record that prep has made or a learner has checked can be applied");

        self.overlay.on_applied(zxid.0);
        let began = self.begin_turn();
        let ms = self.now.wall_ms.saturating_sub(header.time);
        self.stats.applied_ms.record(u64::try_from(ms).unwrap_or(0));
        if self.mode != Mode::Standalone {
            self.stats.committed += 1;
        }

        // A leader's proposal does not name the client's connection, so a learner looks up the request that it forwarded.
        if self.is_learner()
            && let Some(forwarded) = self.forwards.pop_answered(&header)
        {
            op = forwarded.op;
            requester = forwarded.requester;
        }

        if !ephemerals.is_empty() {
            self.audit_ephemerals(session, &ephemerals);
        }

        match header.op {
            CLOSE_SESSION => self.on_session_closed(session),
            CREATE_SESSION if self.settings.local_sessions => self.on_session_created(session),
            _ => {}
        }

        match &requester {
            Some(requester) => {
                self.large_bytes -= requester.large;
                if let Some(asked) = &requester.asked {
                    self.audit_result(asked, &applied, header.op == OpCode::Error.code());
                }

                let there = self.conns.get(requester.slot);
                if there.is_some_and(|conn| conn.id == requester.conn) {
                    self.note_awaited(requester.slot);
                    self.answer_write(op, requester, header.op, &applied, out);
                } else if op == OpCode::CloseSession {
                    self.close_connection_of(session, out);
                } else if header.op != OpCode::Error.code() {
                    self.stats.stale_replies += 1;
                }
            }
            None if op == OpCode::CloseSession => self.close_connection_of(session, out),
            None => {}
        }

        self.note_committed(began, requester.is_some());
        self.report_mismatch(zxid);
        self.db.committed_mut().push(zxid, record);

        if self.snapshots.on_applied(zxid, self.db.tree().snapshot_size()) {
            self.stats.snapshots += 1;
            self.db.reset_snapshot_counters();
            let image = self.db.image();
            out.push(Output::Snapshot { image });
        }
    }

    /// A member of an ensemble: its own log has everything up to `zxid`.
    pub fn on_logged(&mut self, zxid: Zxid) {
        let after = self.last_logged;
        let now = self.now.wall_ms;
        for proposal in self.proposals.between(after, zxid) {
            if let Some(ms) = txn_age_ms(&proposal.record, now) {
                self.stats.logged_ms.record(ms);
            }
        }
        self.last_logged = zxid;
    }

    fn on_session_closed(&mut self, session: SessionId) {
        self.tracker.remove(session);
        self.touched.remove(&session);
        self.upgrading.remove(&session);
    }

    /// Marks a session as the ensemble's; a local one is upgraded.
    fn on_session_created(&mut self, session: SessionId) {
        self.upgrading.remove(&session);
        if self.is_learner() {
            self.tracker.remove(session);
        } else {
            self.tracker.upgrade(session);
        }
    }

    /// Reports the first time that the tree's digest is not the one in the transaction.
    fn report_mismatch(&mut self, zxid: Zxid) {
        if self.db.digest_mismatches() > 0 && !self.mismatch_reported {
            self.mismatch_reported = true;
            self.push_event(Event::DigestMismatch { zxid });
        }
    }

    pub(crate) fn close_connection_of(&mut self, session: SessionId, out: &mut Vec<Output>) {
        if let Some(&slot) = self.by_session.get(&session) {
            self.close(slot, out);
        }
    }

    /// Replies to the client of a committed write, and continues with the requests that have waited behind it.
    fn answer_write(
        &mut self,
        op: OpCode,
        requester: &Requester,
        txn_op: i32,
        applied: &Applied<'_>,
        out: &mut Vec<Output>,
    ) {
        let slot = requester.slot;
        let zxid = self.db.last_zxid().0;
        let latency = self.now.mono_us.saturating_sub(requester.at_us);
        self.stats.latency.add(latency);
        self.stats.update_latency.add(latency);

        let failed = txn_op == OpCode::Error.code();
        if applied.err == ErrorCode::SessionMoved.code() {
            // As Java: no reply, or client and leader would disagree on where the session is.
            let session = self.conns.get(slot).map_or(SessionId::NONE, |conn| conn.session);
            self.push_event(Event::SessionMoved { session });
            return self.close(slot, out);
        }

        if op == OpCode::CreateSession && failed {
            let session = self.conns.get(slot).map_or(SessionId::NONE, |conn| conn.session);
            self.report_invalid_session(slot, session, out);
        } else if op == OpCode::CreateSession {
            self.accept_session(slot, out);
        } else if let Some(conn) = self.conns.get_for_write(slot) {
            let start = conn.out.len();
            let header = ReplyHeader {
                xid: requester.xid,
                zxid,
                // The parts of a multi carry their own codes.
                err: if op == OpCode::Multi && !failed { 0 } else { applied.err },
            };

            let tree = self.db.tree();
            reply::write_frame(&mut conn.out, header, |out| {
                if op == OpCode::Reconfig && !failed {
                    let node = tree.find(applied.path).map(|id| tree.node(id));
                    node.and_then(|node| node.data()).write(out);
                }
                if !failed {
                    write_reply_body(op, applied, out);
                }
            });
            self.stats.packets_sent += 1;
            self.stats.record_response_size(conn.out.len() - start - 4);
        }

        if !failed {
            self.stats.ops.add(op);
            self.count_path(op, || Some(applied.path));
        }

        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let from = requester.at_us;
        let now = self.now.mono_us;
        conn.stats.record_reply(requester.xid, zxid, short_name(op), from, now);
        let is_next =
            matches!(conn.queue.front(), Some(Waiting::Write(token)) if *token == requester.token);
        debug_assert!(is_next, "replies in order");
        if !is_next {
            return self.close(slot, out);
        }

        conn.queue.pop();
        match op {
            OpCode::CloseSession => self.close(slot, out),
            OpCode::CreateSession => self.begin_requests(slot, out),
            _ => {
                self.drain_queue(slot, out);
                self.resume_if_idle(slot, out);
            }
        }
    }
}

/// Age of a transaction in milliseconds, by the clock of the server that made it.
pub(crate) fn txn_age_ms(record: &[u8], now_ms: i64) -> Option<u64> {
    // session, cxid and zxid stand before the time
    let time = record.get(20..28)?.try_into().ok()?;
    u64::try_from(now_ms.saturating_sub(i64::from_be_bytes(time))).ok()
}

/// Encodes the reply of a successful write behind its header.
fn write_reply_body(op: OpCode, applied: &Applied<'_>, out: &mut Vec<u8>) {
    match op {
        OpCode::Create => applied.path.write(out),
        OpCode::Create2 | OpCode::CreateTtl | OpCode::CreateContainer => {
            applied.path.write(out);
            applied.stat.write(out);
        }
        OpCode::SetData | OpCode::SetAcl | OpCode::Reconfig => applied.stat.write(out),
        OpCode::Multi => {
            for sub in &applied.multi {
                write_multi_result(sub, out);
            }
            MultiHeader::END.write(out);
        }
        _ => {}
    }
}

fn write_multi_result(sub: &Applied<'_>, out: &mut Vec<u8>) {
    let op = OpCode::from_code(sub.op).unwrap_or(OpCode::Error);
    // Java sends create2 for all creations but the first kind.
    let sent = match op {
        OpCode::CreateTtl | OpCode::CreateContainer => OpCode::Create2,
        op => op,
    };

    let err = if op == OpCode::Error { sub.err } else { 0 };
    MultiHeader { op: sent.code(), done: false, err }.write(out);
    match op {
        OpCode::Error => err.write(out),
        op => write_reply_body(op, sub, out),
    }
}

/// Name of an operation in the output of `cons`.
pub(crate) fn short_name(op: OpCode) -> &'static str {
    match op {
        OpCode::Ping => "PING",
        OpCode::CreateSession => "SESS",
        OpCode::Multi => "MULT",
        OpCode::MultiRead => "MLTR",
        OpCode::Create | OpCode::Create2 | OpCode::CreateTtl | OpCode::CreateContainer => "CREA",
        OpCode::Delete | OpCode::DeleteContainer => "DELE",
        OpCode::SetData => "SETD",
        OpCode::Reconfig => "RECO",
        OpCode::SetAcl => "SETA",
        OpCode::CloseSession => "CLOS",
        OpCode::Sync => "SYNC",
        OpCode::Check => "CHEC",
        OpCode::Exists => "EXIS",
        OpCode::GetData => "GETD",
        OpCode::SetWatches => "SETW",
        OpCode::SetWatches2 => "STW2",
        OpCode::AddWatch => "ADDW",
        OpCode::GetAcl => "GETA",
        OpCode::GetChildren | OpCode::GetChildren2 => "GETC",
        OpCode::GetAllChildrenNumber => "GETACN",
        OpCode::CheckWatches => "CHKW",
        OpCode::RemoveWatches => "REMW",
        OpCode::WhoAmI => "HOMI",
        OpCode::GetEphemerals => "GETE",
        _ => "NA",
    }
}
