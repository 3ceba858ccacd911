//! Until when a member of an ensemble may answer each session. Another server can end a session in two ways:
//!
//! - A later leader gives it its whole timeout, and begins after the last *confirmation*: a moment at which a quorum still
//!   followed this leader.
//! - This leader expires a learner's session one timeout after the last *report* of it.
//!
//! The connection is closed before either. That also ends a learner's connections whose clients have fallen silent (Java:
//! `ConnectionExpirerThread`). While a renewal is late, the voters are asked, and their *vouch* takes its place.
//!
//! - Every input checks the earliest end first, with one comparison. A process that wakes from a pause closes before it answers.
//! - The answer to a connect request waits until there is a lease. A leader reports a session as expired only after a new
//!   confirmation, because its successor may have opened that session.
//! - A leader's session clock stops when a confirmation is 100 ms late. A client that it turns away keeps its session.
//! - Local sessions and read-only servers have no lease: no other server can end their sessions.
//! - Pings every half tick suffice for sessions of two ticks. A server asks for a renewal in between when a third of its shortest
//!   timeout has passed, or a client comes after half of its timeout.

use std::collections::VecDeque;

use crate::ids::{ConnId, SessionId};
use crate::mutants::{self, Mutant};

use super::conn::{Conn, Phase};
use super::io::{Mode, Output, ToQuorum};
use super::server::Server;

/// The part of a timeout after the last confirmation at which a renewal is requested.
const RENEW_DIVISOR: u64 = 3;
/// The longest time that a renewal may take before the voters are asked, and between two questions.
const ASK_INTERVAL_US: u64 = 250_000;
/// Time by which a confirmation may be late before a leader stops the clock of its sessions.
const CONFIRMATION_SLACK_US: u64 = 100_000;

/// The lease of one connection.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ConnLease {
    /// The least time that a later leader gives the session; 0 if the connection needs no lease.
    timeout_ms: u32,
    /// The leader has renewed the session at or after this time.
    reported_us: u64,
}

impl ConnLease {
    /// For a request that is about to leave for the leader, which renews the session when it arrives.
    pub(crate) fn requested_at(now_us: u64) -> Self {
        Self { timeout_ms: 0, reported_us: now_us }
    }

    fn timeout_us(self) -> u64 {
        u64::from(self.timeout_ms) * 1000
    }
}

/// A connect request whose answer waits for a confirmation.
#[derive(Debug)]
struct Handshake {
    slot: u32,
    conn: ConnId,
    timeout_us: u64,
    /// its session, and when that was found to be unknown; `None` if it lives
    unknown: Option<(SessionId, u64)>,
}

/// A report that the leader has not answered yet.
#[derive(Debug)]
struct Report {
    sent_us: u64,
    sessions: Vec<SessionId>,
}

/// The state that the leases of all connections share. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    confirmed_us: u64,
    vouched_us: u64,
    /// Leader: until this time a learner may have served sessions whose reports are still missing.
    pub(super) covered_us: Option<u64>,
    /// Leader: the longest time for which such a report can be missing.
    pub(super) max_report_ms: u64,
    /// when the voters were asked last
    asked_us: u64,
    /// Learner: a client came late at this time, and neither a renewal nor a vouch has covered its report.
    late_us: Option<u64>,
    /// No lease has a shorter timeout. It may be that of a connection that is gone.
    shortest_lease_us: Option<u64>,
    /// As `shortest_lease_us`, with the connect requests that wait for a lease.
    shortest_us: Option<u64>,
    /// Learner: no report runs out before this.
    reports_end_us: Option<u64>,
    /// A renewal is requested, and no confirmation has come since.
    is_renewing: bool,
    handshakes: Vec<Handshake>,
    reports: VecDeque<Report>,
}

impl Leases {
    /// When a lease may end or need a renewal.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        let shortest_us = self.shortest_us?;
        let renew_us =
            (!self.is_renewing).then_some(self.confirmed_us + shortest_us / RENEW_DIVISOR);
        let end_us = self.shortest_lease_us.map(|us| self.start_us() + us);
        let times = [renew_us, Some(self.ask_us(shortest_us)), end_us, self.reports_end_us];
        times.into_iter().flatten().min()
    }

    /// Returns the time from which all leases count.
    fn start_us(&self) -> u64 {
        self.confirmed_us.max(self.vouched_us)
    }

    /// Returns when the voters are to be asked next.
    fn ask_us(&self, shortest_us: u64) -> u64 {
        let due_us = self.start_us() + shortest_us / RENEW_DIVISOR;
        let due_us = self.late_us.map_or(due_us, |late_us| late_us.min(due_us));
        due_us.max(self.asked_us) + ASK_INTERVAL_US.min(shortest_us / 8).max(1)
    }

    fn is_fresh(&self, timeout_us: u64, now_us: u64) -> bool {
        now_us < self.confirmed_us + timeout_us / RENEW_DIVISOR
    }

    fn has_ended(&self, timeout_us: u64, now_us: u64) -> bool {
        self.start_us() + timeout_us <= now_us
    }

    fn add(&mut self, conn: &Conn, is_learner: bool) {
        lower(&mut self.shortest_us, conn.lease.timeout_us());
        lower(&mut self.shortest_lease_us, conn.lease.timeout_us());
        if is_learner {
            lower(&mut self.reports_end_us, report_end_us(conn));
        }
    }
}

fn lower(bound: &mut Option<u64>, value: u64) {
    *bound = Some(bound.map_or(value, |bound| bound.min(value)));
}

/// The notice that a session with that timeout waits for the leader's answer.
pub(super) fn client_waiting(timeout_ms: i32) -> Output {
    let lease_ms = u64::try_from(timeout_ms).unwrap_or(0) / 2;
    Output::Quorum(ToQuorum::ClientWaiting { lease_ms })
}

/// When the leader may expire the session of a learner's connection.
fn report_end_us(conn: &Conn) -> u64 {
    conn.lease.reported_us + u64::try_from(conn.timeout_ms).unwrap_or(0) * 1000
}

impl Server {
    /// The timeout of a connection's lease, or `None` if no other server can end its session.
    fn lease_timeout_ms(&self, conn: &Conn) -> Option<u32> {
        let has_leases = match self.mode {
            Mode::Standalone | Mode::ReadOnly => false,
            Mode::Leading => !mutants::leads_without_lease(),
            Mode::Following | Mode::Observing => !mutants::is_active(Mutant::LearnerWithoutLease),
        };
        if !has_leases || self.tracker.is_local(conn.session) {
            return None;
        }

        // A later leader knows only the timeout with which the session was created.
        let created = self.db.sessions().get(&conn.session);
        let timeout_ms = created.map_or(conn.timeout_ms, |&ms| ms.min(conn.timeout_ms));
        Some(u32::try_from(timeout_ms).unwrap_or(0).max(1))
    }

    /// Begins the lease of a connection whose session is the ensemble's.
    pub(crate) fn begin_lease(&mut self, slot: u32) {
        let is_learner = self.is_learner();
        let timeout_ms = self.conns.get(slot).and_then(|c| self.lease_timeout_ms(c));
        if let (Some(conn), Some(timeout_ms)) = (self.conns.get_mut(slot), timeout_ms) {
            conn.lease.timeout_ms = timeout_ms;
            self.leases.add(conn, is_learner);
        }
    }

    /// Answers a connect request whose session lives, as soon as there is a lease for it.
    pub(crate) fn accept_session(&mut self, slot: u32, out: &mut Vec<Output>) {
        if !self.try_accept_session(slot, out) {
            self.await_confirmation(slot, None, out);
        }
    }

    /// Returns false if the request has to wait.
    fn try_accept_session(&mut self, slot: u32, out: &mut Vec<Output>) -> bool {
        let Some(conn) = self.conns.get(slot) else {
            return true;
        };

        let session = conn.session;
        let timeout_ms = conn.timeout_ms;

        // The session may have expired while the request waited.
        if self.mode == Mode::Leading && !self.tracker.is_alive(session) {
            self.close(slot, out);
            return true;
        }

        if let Some(timeout_ms) = self.lease_timeout_ms(conn) {
            let now_us = self.now.mono_us;
            if self.is_learner() && report_end_us(conn) <= now_us {
                self.close(slot, out);
                return true;
            }
            if self.leases.has_ended(u64::from(timeout_ms) * 1000, now_us) {
                return false;
            }
            self.begin_lease(slot);
        }

        self.finish_session_init(slot, true, out);
        // The request may have waited behind other data for most of the timeout.
        if self.is_late(slot) {
            self.touch_session(session, timeout_ms);
            self.report_if_late(slot, out);
        }
        true
    }

    /// Answers a connect request for a session that this server does not know. A leader first confirms that it has no
    /// successor, which may have opened the session.
    pub(crate) fn refuse_session(&mut self, slot: u32, session: SessionId, out: &mut Vec<Output>) {
        if self.mode == Mode::Leading && !mutants::is_active(Mutant::ExpiredWithoutRound) {
            self.await_confirmation(slot, Some((session, self.now.mono_us)), out);
        } else {
            self.report_invalid_session(slot, session, out);
        }
    }

    fn await_confirmation(
        &mut self,
        slot: u32,
        unknown: Option<(SessionId, u64)>,
        out: &mut Vec<Output>,
    ) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };
        conn.phase = Phase::Connecting;
        let timeout_us = u64::try_from(conn.timeout_ms).unwrap_or(0).max(1) * 1000;
        self.leases.handshakes.push(Handshake { slot, conn: conn.id, timeout_us, unknown });
        lower(&mut self.leases.shortest_us, timeout_us);
        self.leases.is_renewing = true;
        out.push(Output::Quorum(ToQuorum::Renew));
    }

    fn request_renewal(&mut self, out: &mut Vec<Output>) {
        if !std::mem::replace(&mut self.leases.is_renewing, true) {
            out.push(Output::Quorum(ToQuorum::Renew));
        }
    }

    /// Reports a learner's session at once if its client is late: the leader's next ping may come after its end.
    pub(crate) fn report_if_late(&mut self, slot: u32, out: &mut Vec<Output>) {
        if self.is_late(slot) {
            self.leases.late_us.get_or_insert(self.now.mono_us);
            self.request_renewal(out);
        }
    }

    /// Whether half of the time has passed that the last report of a learner's session gives it.
    fn is_late(&self, slot: u32) -> bool {
        let is_late = |conn: &Conn| {
            let reported_us = conn.lease.reported_us;
            let half_us = (report_end_us(conn) - reported_us) / 2;
            conn.lease.timeout_ms > 0 && reported_us + half_us <= self.now.mono_us
        };
        self.is_learner() && self.conns.get(slot).is_some_and(is_late)
    }

    /// Closes the connections whose leases have ended. It comes before every input.
    pub(crate) fn check_leases(&mut self, out: &mut Vec<Output>) {
        let now_us = self.now.mono_us;
        if self.leases.next_deadline().is_none_or(|at| now_us < at) {
            return;
        }

        let is_learner = self.is_learner();
        let leases = &mut self.leases;
        let is_open = |one: &Handshake| self.conns.get(one.slot).is_some_and(|c| c.id == one.conn);
        leases.handshakes.retain(is_open);
        leases.shortest_us = leases.handshakes.iter().map(|one| one.timeout_us).min();
        leases.shortest_lease_us = None;
        leases.reports_end_us = None;

        let mut ended = Vec::new();
        let mut unconfirmed = 0;
        for (slot, conn) in &self.conns.slots {
            if conn.lease.timeout_ms == 0 {
                continue;
            }
            let is_unconfirmed = leases.has_ended(conn.lease.timeout_us(), now_us);
            if is_unconfirmed || is_learner && report_end_us(conn) <= now_us {
                unconfirmed += usize::from(is_unconfirmed);
                ended.push(slot as u32);
            } else {
                leases.add(conn, is_learner);
            }
        }

        let ms = now_us.saturating_sub(leases.start_us()) / 1000;
        let shortest_us = leases.shortest_us;
        if shortest_us.is_some_and(|us| !leases.is_fresh(us, now_us)) {
            self.request_renewal(out);
        }

        if let Some(us) = shortest_us.filter(|&us| self.leases.ask_us(us) <= now_us) {
            self.leases.asked_us = now_us;
            out.push(Output::Quorum(ToQuorum::AskVoters));
            if is_learner {
                out.push(client_waiting(i32::try_from(us / 1000).unwrap_or(i32::MAX)));
            }
        }

        if unconfirmed > 0 {
            self.push_event(super::Event::LeasesEnded { connections: unconfirmed, ms });
        }

        for slot in ended {
            self.close(slot, out);
        }
    }

    /// Learner: the sessions whose clients have sent something since the last call, with their timeouts. The caller sends
    /// them to the leader, and a renewal behind them. Each call is answered by one `FromQuorum::Renewed`.
    pub fn take_report(&mut self, now_us: u64) -> Vec<(SessionId, i32)> {
        let mut touched: Vec<_> = self.touched.drain().collect();
        touched.sort_unstable();
        self.leases.reports.push_back(Report {
            sent_us: now_us,
            sessions: touched.iter().map(|&(session, _)| session).collect(),
        });
        touched
    }

    /// The leader has got the oldest report. Its own confirmation had that age when the report arrived.
    pub(crate) fn on_renewed(&mut self, age_us: u64, out: &mut Vec<Output>) {
        let Some(Report { sent_us, sessions }) = self.leases.reports.pop_front() else {
            return;
        };
        self.count_report(sent_us, sessions);
        self.on_confirmed(sent_us.saturating_sub(age_us), out);
    }

    /// No later leader existed at that time, and the reports up to it have arrived or need not arrive.
    pub(crate) fn on_vouched(&mut self, at_us: u64, out: &mut Vec<Output>) {
        self.leases.vouched_us = self.leases.vouched_us.max(at_us);
        let mut reports = std::mem::take(&mut self.leases.reports);
        for report in reports.iter_mut().take_while(|report| report.sent_us <= at_us) {
            self.count_report(report.sent_us, std::mem::take(&mut report.sessions));
        }
        self.leases.reports = reports;
        self.answer_handshakes(out);
    }

    fn count_report(&mut self, sent_us: u64, sessions: Vec<SessionId>) {
        self.leases.late_us = self.leases.late_us.filter(|&late_us| sent_us < late_us);
        for session in sessions {
            let slot = self.by_session.get(&session);
            let conn = slot.and_then(|&slot| self.conns.get_mut(slot));
            // A lease that still runs proves that the report came before the session's end.
            if let Some(conn) = conn.filter(|conn| conn.lease.timeout_ms > 0) {
                conn.lease.reported_us = conn.lease.reported_us.max(sent_us);
            }
        }
    }

    /// No later leader existed at that time.
    pub(crate) fn on_confirmed(&mut self, at_us: u64, out: &mut Vec<Output>) {
        self.leases.confirmed_us = self.leases.confirmed_us.max(at_us);
        self.leases.is_renewing = false;
        if self.mode == Mode::Leading {
            // Without a quorum this server turns clients away, so their silence says nothing.
            let pause_us = self.settings.tick_time_ms * 1000 / 2 + CONFIRMATION_SLACK_US;
            self.tracker.stop_clock_at(self.now.mono_us.max(at_us) + pause_us);
            let Leases { covered_us, max_report_ms, .. } = self.leases;
            for session in self.tracker.expire_overdue(at_us, covered_us, max_report_ms) {
                self.expire_session(session, out);
            }
        }
        self.answer_handshakes(out);
    }

    fn answer_handshakes(&mut self, out: &mut Vec<Output>) {
        for handshake in std::mem::take(&mut self.leases.handshakes) {
            let slot = handshake.slot;
            if self.conns.get(slot).is_none_or(|c| c.id != handshake.conn) {
                continue;
            }
            match handshake.unknown {
                Some((session, at)) if at <= self.leases.confirmed_us => {
                    self.report_invalid_session(slot, session, out);
                }
                None if self.try_accept_session(slot, out) => self.begin_requests(slot, out),
                _ => self.leases.handshakes.push(handshake),
            }
        }
    }
}
