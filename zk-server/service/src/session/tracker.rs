//! Which sessions live and until when (Java: `SessionTrackerImpl`, `ExpiryQueue`).
//!
//! Deadlines are rounded up to multiples of `tickTime`, so that a session is in one bucket and a
//! tick expires a whole bucket. A touch only notes the new deadline; the session moves when its
//! old bucket comes up.
//!
//! **No session expires because this server itself stalled.** The tracker has its own clock,
//! which stands still while the server does: when an input comes later than the time for which
//! the server asked to be woken by more than half a tick, the gap since the last input is taken
//! out of every deadline. The clock also stands still while a leader has no quorum.
//!
//! On a leader, a session whose deadline has passed is *overdue*. It expires when a quorum has answered a later ping, because
//! those answers name each learner that may still serve it (`peer/vouches.rs`).

use std::collections::BTreeMap;

use hashbrown::HashMap;
use proto::zk::ErrorCode;

use crate::ids::{LinkId, SessionId};
use crate::mutants::{self, Mutant};

/// Bucket of an overdue session. Any touch lists it in an earlier one.
const UNLISTED: u64 = u64::MAX;

/// Through which server a session's client talks (Java: `SessionImpl.owner`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// the leader itself
    Here,
    /// the learner at the other end
    Link(LinkId),
}

#[derive(Debug, Clone)]
struct TrackedSession {
    timeout_ms: i32,
    closing: bool,
    /// known to this server alone (Java: `LocalSessionTracker`)
    local: bool,
    /// `None` until the first write of the session
    owner: Option<Owner>,
    /// end of the bucket in which it expires
    deadline: u64,
    /// the bucket that lists it, or `UNLISTED`
    listed: u64,
}

#[derive(Debug)]
pub struct SessionTracker {
    sessions: HashMap<SessionId, TrackedSession>,
    /// number of local sessions
    local: usize,
    buckets: BTreeMap<u64, Vec<SessionId>>,
    tick_ms: u64,
    /// the clock of deadlines: milliseconds that this server was awake
    now_ms: u64,
    last_seen_us: u64,
    stalled_us: u64,
    /// time after this one does not count, on the caller's clock
    stop_us: u64,
    /// since when each session is overdue, on the caller's clock
    overdue: BTreeMap<SessionId, u64>,
}

impl SessionTracker {
    pub fn new(tick_ms: u64, mono_us: u64) -> Self {
        Self {
            sessions: HashMap::new(),
            local: 0,
            buckets: BTreeMap::new(),
            tick_ms: tick_ms.max(1),
            now_ms: mono_us / 1000,
            last_seen_us: mono_us,
            stalled_us: 0,
            stop_us: u64::MAX,
            overdue: BTreeMap::new(),
        }
    }

    /// Notes the time. Returns for how long the server stalled, in microseconds, if it did.
    pub fn advance_clock(&mut self, mono_us: u64) -> Option<u64> {
        let slack = self.tick_ms * 1000 / 2;
        let gap = mono_us.saturating_sub(self.last_seen_us);
        let late = self
            .first_bucket_us()
            .is_some_and(|wanted| mono_us > wanted.max(self.last_seen_us) + slack);
        let stall = late.then_some(gap);
        let stopped = mono_us.saturating_sub(self.stop_us.max(self.last_seen_us));
        self.stalled_us += stall.unwrap_or(stopped);
        self.last_seen_us = self.last_seen_us.max(mono_us);
        self.now_ms = (self.last_seen_us - self.stalled_us) / 1000;
        stall
    }

    /// Lets the clock run until that time. It stands still from there until the next call.
    pub fn stop_clock_at(&mut self, mono_us: u64) {
        self.stop_us = mono_us;
    }

    fn expiry_bucket(&self, timeout_ms: i32) -> u64 {
        let timeout_ms =
            if mutants::is_active(Mutant::ForgetExpiry) { i32::MAX } else { timeout_ms.max(0) };
        let at = self.now_ms + timeout_ms as u64;
        (at / self.tick_ms + 1) * self.tick_ms
    }

    /// Starts to track a session, or touches it.
    pub fn track(&mut self, id: SessionId, timeout_ms: i32) {
        let bucket = self.expiry_bucket(timeout_ms);
        if self.sessions.contains_key(&id) {
            self.touch(id, timeout_ms);
            return;
        }

        self.sessions.insert(
            id,
            TrackedSession {
                timeout_ms,
                closing: false,
                local: false,
                owner: None,
                deadline: bucket,
                listed: bucket,
            },
        );
        self.buckets.entry(bucket).or_default().push(id);
    }

    /// Renews the deadline of a session. False when it is unknown or about to be closed.
    pub fn touch(&mut self, id: SessionId, timeout_ms: i32) -> bool {
        let bucket = self.expiry_bucket(timeout_ms);
        let Some(session) = self.sessions.get_mut(&id) else {
            return false;
        };
        if session.closing {
            return false;
        }

        session.timeout_ms = timeout_ms;
        session.deadline = bucket;

        // A client may come back with a shorter timeout.
        if bucket < session.listed {
            session.listed = bucket;
            self.buckets.entry(bucket).or_default().push(id);
        }
        true
    }

    /// Starts to track a session that only this server knows.
    pub fn track_local(&mut self, id: SessionId, timeout_ms: i32) {
        self.track(id, timeout_ms);
        if let Some(session) = self.sessions.get_mut(&id) {
            self.local += usize::from(!session.local);
            session.local = true;
        }
    }

    /// Timeout of a session that only this server knows.
    pub fn local_timeout_ms(&self, id: SessionId) -> Option<i32> {
        let session = self.sessions.get(&id).filter(|s| s.local);
        session.map(|s| s.timeout_ms)
    }

    pub fn is_local(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|s| s.local)
    }

    /// The session becomes one of the whole ensemble. Its timeout, if it was local.
    pub fn upgrade(&mut self, id: SessionId) -> Option<i32> {
        let session = self.sessions.get_mut(&id).filter(|s| s.local)?;
        session.local = false;
        self.local -= 1;
        Some(session.timeout_ms)
    }

    /// Tracked, and not local.
    pub fn is_global(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|s| !s.local)
    }

    /// The client talks through this server from here on.
    pub fn set_owner(&mut self, id: SessionId, owner: Owner) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.owner = Some(owner);
        }
    }

    /// Checks whether `owner` may write for this session. The first writer becomes the owner (Java: `checkSession`).
    pub fn check(&mut self, id: SessionId, owner: Owner) -> Result<(), ErrorCode> {
        let Some(session) = self.sessions.get_mut(&id) else {
            return Err(ErrorCode::UnknownSession);
        };
        if session.closing {
            return Err(ErrorCode::SessionExpired);
        }
        if *session.owner.get_or_insert(owner) != owner {
            return Err(ErrorCode::SessionMoved);
        }
        Ok(())
    }

    pub fn is_alive(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|s| !s.closing)
    }

    pub fn set_closing(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.closing = true;
        }
    }

    pub fn remove(&mut self, id: SessionId) {
        let removed = self.sessions.remove(&id);
        self.local -= usize::from(removed.is_some_and(|session| session.local));
    }

    /// The sessions that have expired by now; they are closing from here on.
    pub fn expire(&mut self) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while let Some(entry) = self.buckets.first_entry() {
            if *entry.key() > self.now_ms {
                break;
            }

            let (bucket, ids) = entry.remove_entry();
            for id in ids {
                let Some(session) = self.sessions.get_mut(&id) else {
                    continue;
                };
                if session.listed != bucket || session.closing {
                    continue;
                }

                if session.deadline > bucket {
                    session.listed = session.deadline;
                    let next = session.deadline;
                    self.buckets.entry(next).or_default().push(id);
                } else {
                    session.closing = true;
                    expired.push(id);
                }
            }
        }
        expired
    }

    /// Takes back the expiry of a session that `expire` has just returned, and makes it overdue.
    pub fn defer_expiry(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.closing = false;
            session.listed = UNLISTED;
            self.overdue.insert(id, self.last_seen_us);
        }
    }

    /// Returns the sessions that have been overdue since `confirmed_us` or longer; they are closing from here on. Any session
    /// may have shown life at `covered_us`, so none expires within its timeout of that. Covers can follow each other without
    /// end, but a report takes `max_report_ms` at most. That limits the delay.
    pub fn expire_overdue(
        &mut self,
        confirmed_us: u64,
        covered_us: Option<u64>,
        max_report_ms: u64,
    ) -> Vec<SessionId> {
        let next_bucket = self.expiry_bucket(0);
        let mut expired = Vec::new();
        self.overdue.retain(|&id, &mut since_us| {
            let session = self.sessions.get_mut(&id);
            let Some(session) = session.filter(|one| one.listed == UNLISTED && !one.closing) else {
                return false;
            };
            if confirmed_us < since_us {
                return true;
            }

            let timeout_us = u64::try_from(session.timeout_ms).unwrap_or(0) * 1000;
            let is_covered = covered_us.is_some_and(|at_us| confirmed_us < at_us + timeout_us);
            if is_covered && self.now_ms < session.deadline + timeout_us / 1000 + max_report_ms {
                session.listed = next_bucket;
                self.buckets.entry(next_bucket).or_default().push(id);
            } else {
                session.closing = true;
                expired.push(id);
            }
            false
        });
        expired
    }

    /// When `expire` has work, on the caller's clock.
    pub fn next_deadline(&self) -> Option<u64> {
        self.first_bucket_us().filter(|&at| at <= self.stop_us)
    }

    fn first_bucket_us(&self) -> Option<u64> {
        let (bucket, _) = self.buckets.first_key_value()?;
        Some(bucket * 1000 + self.stalled_us)
    }

    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    pub fn local_count(&self) -> usize {
        self.local
    }

    /// Sessions by the time of their expiry, in milliseconds of the caller's monotonic clock.
    pub fn by_expiry(&self) -> BTreeMap<u64, Vec<SessionId>> {
        let mut map: BTreeMap<u64, Vec<SessionId>> = BTreeMap::new();
        for (&id, session) in &self.sessions {
            map.entry(session.deadline + self.stalled_us / 1000).or_default().push(id);
        }
        for ids in map.values_mut() {
            ids.sort_unstable();
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1000;

    /// Runs the clock with a wake-up at every deadline, as a driver does.
    fn run_to(t: &mut SessionTracker, ms: u64) -> Vec<(u64, i64)> {
        let mut expired = Vec::new();
        while let Some(at) = t.next_deadline().filter(|&at| at <= ms * MS) {
            assert_eq!(t.advance_clock(at), None);
            expired.extend(t.expire().into_iter().map(|id| (at / MS, id.0)));
        }
        t.advance_clock(ms * MS);
        expired
    }

    /// Returns a tracker whose session 1 has a timeout of 4 s, and has become overdue at 5 s.
    fn with_overdue_session() -> SessionTracker {
        let mut t = SessionTracker::new(1000, 0);
        t.track(SessionId(1), 4000);
        assert_eq!(run_to(&mut t, 5000), [(5000, 1)]);
        t.defer_expiry(SessionId(1));
        t
    }

    #[test]
    fn overdue_session_expires_with_a_later_confirmation() {
        let mut t = with_overdue_session();
        assert_eq!(t.expire_overdue(4999 * MS, None, 20_000), []);
        assert_eq!(t.expire_overdue(5000 * MS, Some(1000 * MS), 20_000), [SessionId(1)]);
        assert!(!t.is_alive(SessionId(1)));
    }

    #[test]
    fn touch_saves_an_overdue_session() {
        let mut t = with_overdue_session();
        assert!(t.touch(SessionId(1), 4000));
        assert_eq!(t.expire_overdue(5000 * MS, None, 20_000), []);
        assert_eq!(run_to(&mut t, 20_000), [(10_000, 1)]);
    }

    #[test]
    fn each_cover_delays_an_expiry_until_the_reports_arrive() {
        let mut t = with_overdue_session();
        for ms in (5000..20_000).step_by(1000) {
            assert_eq!(t.expire_overdue(ms * MS, Some((ms - 3999) * MS), 20_000), []);
            assert_eq!(run_to(&mut t, ms + 1000), [(ms + 1000, 1)]);
            t.defer_expiry(SessionId(1));
        }
        assert_eq!(t.expire_overdue(20_000 * MS, None, 20_000), [SessionId(1)]);
    }

    #[test]
    fn endless_covers_keep_no_dead_session() {
        let mut t = with_overdue_session();
        for ms in (5000..29_000).step_by(1000) {
            assert_eq!(t.expire_overdue(ms * MS, Some(ms * MS), 20_000), []);
            assert_eq!(run_to(&mut t, ms + 1000), [(ms + 1000, 1)]);
            t.defer_expiry(SessionId(1));
        }
        assert_eq!(t.expire_overdue(29_000 * MS, Some(29_000 * MS), 20_000), [SessionId(1)]);
    }

    #[test]
    fn a_session_expires_in_the_bucket_after_its_timeout() {
        let mut t = SessionTracker::new(2000, 0);
        t.track(SessionId(1), 3000);
        t.track(SessionId(2), 5000);
        assert_eq!(run_to(&mut t, 3900), []);
        assert!(t.touch(SessionId(1), 3000));
        assert_eq!(run_to(&mut t, 20_000), [(6000, 2), (8000, 1)]);
        assert!(!t.is_alive(SessionId(1)) && !t.touch(SessionId(1), 3000), "it is closing");
        t.remove(SessionId(1));
        assert_eq!(t.len(), 1);
    }

    #[test]
    fn time_after_the_stop_does_not_count() {
        let mut t = SessionTracker::new(500, 0);
        t.track(SessionId(1), 6000);
        t.stop_clock_at(1000 * MS);
        for ms in (0..=20_000).step_by(250) {
            assert_eq!(run_to(&mut t, ms), []);
        }
        t.stop_clock_at(u64::MAX);
        assert_eq!(run_to(&mut t, 40_000), [(25_500, 1)]);
    }

    #[test]
    fn a_shorter_timeout_counts_at_once() {
        let mut t = SessionTracker::new(2000, 0);
        t.track(SessionId(1), 30_000);
        assert!(t.touch(SessionId(1), 3000));
        assert_eq!(run_to(&mut t, 40_000), [(4000, 1)]);
    }

    #[test]
    fn no_session_expires_because_the_server_stalled() {
        let mut t = SessionTracker::new(2000, 0);
        t.track(SessionId(1), 4000);
        assert_eq!(run_to(&mut t, 1000), []);
        // The server sleeps for a minute.
        assert_eq!(t.advance_clock(61_000 * MS), Some(60_000 * MS));
        assert_eq!(t.expire(), []);
        // The client has the rest of its time.
        assert_eq!(run_to(&mut t, 65_999), []);
        assert_eq!(run_to(&mut t, 70_000), [(66_000, 1)]);
    }

    #[test]
    fn a_late_tick_within_half_a_tick_is_no_stall() {
        let mut t = SessionTracker::new(2000, 0);
        t.track(SessionId(1), 1000);
        assert_eq!(t.advance_clock(2900 * MS), None);
        assert_eq!(t.expire(), [SessionId(1)]);
    }
}
