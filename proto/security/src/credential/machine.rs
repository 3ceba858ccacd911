//! Decides when a credential is requested from its source, and what a login gets. Pure.

use std::time::Duration;

/// Time between two requests that the refusals of peers cause.
pub(crate) const PEER_REFUSAL_INTERVAL: Duration = Duration::from_mins(1);
/// Time between the arrival of a credential and the next request, whatever its lifetime is.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Age below which a credential is not replaced for the sake of its policy's `reserve`.
const MIN_EARLY_REFRESH_AGE: Duration = Duration::from_mins(5);
/// Time between two ticks after a failure. Each tick can bring a new secret.
const FAILING_TICK_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two ticks otherwise. Each tick can bring a wall clock that has jumped.
const IDLE_TICK_INTERVAL: Duration = Duration::from_secs(10);

/// A moment on both clocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Time {
    /// This clock never jumps, and stands still while the machine is suspended.
    pub(super) steady: Duration,
    pub(super) wall_ms: i64,
}

impl Time {
    /// Returns the time that has passed, by the clock that shows more.
    fn since(self, earlier: Self) -> Duration {
        let wall_ms = u64::try_from(self.wall_ms.saturating_sub(earlier.wall_ms)).unwrap_or(0);
        self.steady.saturating_sub(earlier.steady).max(Duration::from_millis(wall_ms))
    }
}

/// The pauses that differ between tickets and tokens.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    first_backoff: Duration,
    max_backoff: Duration,
    /// time before a secret that the source has refused is tried again
    refusal_pause: Duration,
    /// the shorter pauses after the first refusals of a process that has never had a credential
    start_pauses: &'static [Duration],
    /// time that a credential has left at its refresh, if it lives long enough
    reserve: Duration,
    /// length of an outage during which a login without a credential waits for the next attempt
    awaited_outage: Duration,
}

impl Policy {
    /// A KDC counts wrong keys, usually for 30 minutes, and locks the account after a few.
    ///
    /// A server whose first key is refused cannot serve, and the KDC may only lack a key that is on its way. Java's server ends then, and
    /// its next start asks again. Ours asks twice more, so one process stays below a KDC's limit of five wrong keys.
    ///
    /// A refresh can meet such a KDC too. The reserve lets the ticket outlast the pause and the request after it.
    pub(crate) const FOR_TICKETS: Self = Self {
        first_backoff: Duration::from_secs(1),
        max_backoff: Duration::from_secs(5),
        refusal_pause: Duration::from_mins(30),
        start_pauses: &[Duration::from_mins(1), Duration::from_mins(5)],
        reserve: Duration::from_mins(32),
        awaited_outage: Duration::ZERO,
    };

    /// A refused secret is tried as often as in Java, because only the provider's side can change.
    pub(crate) fn for_tokens((first_backoff, max_backoff): (Duration, Duration)) -> Self {
        Self {
            first_backoff,
            max_backoff,
            refusal_pause: Duration::from_secs(10),
            start_pauses: &[],
            reserve: Duration::ZERO,
            awaited_outage: max_backoff,
        }
    }

    /// The age at which a credential is replaced.
    fn refresh_age<T>(&self, issued: &Issued<T>) -> Duration {
        let usual = issued.refresh_after.saturating_add(issued.jitter).min(issued.lifetime);
        let latest = issued.lifetime.saturating_sub(self.reserve);
        if latest < MIN_EARLY_REFRESH_AGE {
            return usual;
        }
        usual.min(latest.saturating_sub(issued.jitter))
    }
}

/// The hash of the secret with which a request is made.
pub(crate) type SecretHash = [u8; 32];

/// A new credential. Its times count from its arrival.
pub(crate) struct Issued<T> {
    pub(crate) value: T,
    pub(crate) lifetime: Duration,
    pub(crate) refresh_after: Duration,
    /// random time that keeps apart the refreshes of servers that have started together
    pub(crate) jitter: Duration,
}

/// A request that has brought no credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure<E> {
    /// The source has answered, and would give the same answer again.
    Refused(E),
    /// The source is silent or busy, a clock is wrong, or a file is missing.
    Unavailable(E),
}

/// The reason why a login gets no credential.
#[derive(Debug)]
pub(crate) struct Missing<E> {
    pub(crate) error: E,
    /// An earlier request has succeeded, so the settings are right and the caller should keep trying.
    pub(crate) has_expired: bool,
}

pub(super) enum Event<T, E> {
    /// Time has passed. The hash is that of the secret at this moment.
    Tick(SecretHash),
    Answered(Result<Issued<T>, Failure<E>>),
    /// A peer has refused the credential with this serial number.
    PeerRefused(u64),
}

pub(super) enum Effect<E> {
    /// The driver asks the source, and then sends [`Event::Answered`].
    Request,
    /// The operator gets this failure, which differs from the one before it.
    ReportFailure(Failure<E>),
    ReportRecovery,
}

/// What a login gets.
pub(super) enum Offer<T, E> {
    Ready { value: T, serial: u64 },
    Wait,
    Missing(Missing<E>),
}

struct Held<T> {
    issued: Issued<T>,
    serial: u64,
    arrived: Time,
    /// A peer has refused it. Other peers may accept it, so it stays in use.
    is_doubted: bool,
}

/// The last of the requests that have failed in a row. Its times are on the steady clock.
#[derive(Clone)]
struct Setback<E> {
    failure: Failure<E>,
    secret: SecretHash,
    first_at: Duration,
    pause: Duration,
    retry_at: Duration,
}

/// The state of one credential.
pub(super) struct Machine<T, E> {
    policy: Policy,
    held: Option<Held<T>>,
    /// the secret of the request that is under way
    requested: Option<SecretHash>,
    setback: Option<Setback<E>>,
    /// The refusals whose pause has not ended. A secret that is put back is still refused.
    refusals: Vec<Setback<E>>,
    /// the policy's `start_pauses` that no refusal has used yet
    start_pauses: &'static [Duration],
    /// the time on the steady clock before which the refusal of a peer has no effect
    heeds_peers_at: Duration,
}

impl<T: Clone, E: Clone + PartialEq> Machine<T, E> {
    pub(super) fn new(policy: Policy) -> Self {
        Self {
            policy,
            held: None,
            requested: None,
            setback: None,
            refusals: Vec::new(),
            start_pauses: policy.start_pauses,
            heeds_peers_at: Duration::ZERO,
        }
    }

    /// The last credential, even if it has expired.
    pub(super) fn last_value(&self) -> Option<T> {
        self.held.as_ref().map(|held| held.issued.value.clone())
    }

    pub(super) fn offer(&self, now: Time) -> Offer<T, E> {
        let is_valid = |held: &&Held<T>| {
            now.since(held.arrived) < held.issued.lifetime.max(MIN_REFRESH_INTERVAL)
        };
        if let Some(held) = self.held.as_ref().filter(is_valid) {
            return Offer::Ready { value: held.issued.value.clone(), serial: held.serial };
        }

        let Some(setback) = &self.setback else {
            return Offer::Wait;
        };
        let outage = setback.retry_at.saturating_sub(setback.first_at);
        match &setback.failure {
            Failure::Unavailable(_) if outage < self.policy.awaited_outage => Offer::Wait,
            Failure::Unavailable(error) | Failure::Refused(error) => {
                Offer::Missing(Missing { error: error.clone(), has_expired: self.held.is_some() })
            }
        }
    }

    pub(super) fn handle(&mut self, now: Time, event: Event<T, E>) -> Option<Effect<E>> {
        match event {
            Event::Tick(secret) => self.on_tick(now, secret),
            Event::Answered(answer) => {
                debug_assert!(self.requested.is_some(), "an answer follows a request");
                let secret = self.requested.take()?;
                match answer {
                    Ok(issued) => self.on_issued(now, issued),
                    Err(failure) => self.on_failure(now, secret, failure),
                }
            }
            Event::PeerRefused(serial) => {
                self.on_peer_refused(now, serial);
                None
            }
        }
    }

    /// The time after which the next tick is needed.
    pub(super) fn next_tick(&self, now: Time) -> Duration {
        let (left, interval) = match &self.setback {
            Some(setback) => (setback.retry_at.saturating_sub(now.steady), FAILING_TICK_INTERVAL),
            None => (self.time_until_due(now), IDLE_TICK_INTERVAL),
        };
        if left.is_zero() { FAILING_TICK_INTERVAL } else { left.min(interval) }
    }

    fn time_until_due(&self, now: Time) -> Duration {
        let Some(held) = &self.held else {
            return Duration::ZERO;
        };
        let age =
            if held.is_doubted { Duration::ZERO } else { self.policy.refresh_age(&held.issued) };
        age.max(MIN_REFRESH_INTERVAL).saturating_sub(now.since(held.arrived))
    }

    fn on_tick(&mut self, now: Time, secret: SecretHash) -> Option<Effect<E>> {
        if self.requested.is_some() {
            return None;
        }

        let is_due = self.time_until_due(now).is_zero();
        let is_wanted = match &self.setback {
            None => is_due,
            Some(setback) if setback.secret != secret => true,
            Some(setback) if now.steady < setback.retry_at => false,
            Some(setback) => is_due || matches!(setback.failure, Failure::Unavailable(_)),
        };
        if !is_wanted {
            return None;
        }

        self.refusals.retain(|refusal| now.steady < refusal.retry_at);
        if let Some(refusal) = self.refusals.iter().find(|refusal| refusal.secret == secret) {
            self.setback = Some(refusal.clone());
            return Some(Effect::ReportFailure(refusal.failure.clone()));
        }

        self.requested = Some(secret);
        Some(Effect::Request)
    }

    fn on_issued(&mut self, now: Time, issued: Issued<T>) -> Option<Effect<E>> {
        let serial = self.held.as_ref().map_or(0, |held| held.serial + 1);
        self.held = Some(Held { issued, serial, arrived: now, is_doubted: false });
        self.start_pauses = &[];
        self.setback.take().map(|_| Effect::ReportRecovery)
    }

    fn on_failure(
        &mut self,
        now: Time,
        secret: SecretHash,
        failure: Failure<E>,
    ) -> Option<Effect<E>> {
        let previous = self.setback.take();
        let is_news = previous.as_ref().is_none_or(|previous| previous.failure != failure);

        let pause = match (&failure, &previous) {
            (Failure::Refused(_), _) => self.take_refusal_pause(),
            (Failure::Unavailable(_), None) => self.policy.first_backoff,
            (Failure::Unavailable(_), Some(previous)) => {
                previous.pause.saturating_mul(2).min(self.policy.max_backoff)
            }
        };
        let setback = Setback {
            failure: failure.clone(),
            secret,
            first_at: previous.map_or(now.steady, |previous| previous.first_at),
            pause,
            retry_at: now.steady.saturating_add(pause),
        };

        if let Failure::Refused(_) = failure {
            self.refusals.push(setback.clone());
            // The request that the peer has caused is answered. Only its next refusal causes another one.
            if let Some(held) = &mut self.held {
                held.is_doubted = false;
            }
        }

        self.setback = Some(setback);
        is_news.then_some(Effect::ReportFailure(failure))
    }

    fn take_refusal_pause(&mut self) -> Duration {
        let Some((pause, later)) = self.start_pauses.split_first() else {
            return self.policy.refusal_pause;
        };
        self.start_pauses = later;
        *pause
    }

    fn on_peer_refused(&mut self, now: Time, serial: u64) {
        let Some(held) = self.held.as_mut().filter(|held| held.serial == serial) else {
            return;
        };
        if now.steady >= self.heeds_peers_at {
            held.is_doubted = true;
            self.heeds_peers_at = now.steady + PEER_REFUSAL_INTERVAL;
        }
    }
}
