//! The owner of a ticket or a token. Its thread refreshes the credential, and a login only takes what is there (Java:
//! `KerberosLogin`, `ExpiringCredentialRefreshingLogin`, ZooKeeper's `Login`).
//!
//! `machine` has the rules. This file drives it with the clocks and a [`Source`].
#![allow(clippy::disallowed_methods, reason = "a driver: it reads clocks, and starts its thread")]

mod machine;

use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Instant;

use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::{Condvar, Mutex, MutexGuard};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::SharedError;
use crate::notes::FAILED_LOGINS;
use machine::{Effect, Event, Machine, Offer, Time};
pub(crate) use machine::{Failure, Issued, Missing, PEER_REFUSAL_INTERVAL, Policy, SecretHash};

/// A KDC or an identity provider, with the secret for it. Only the owner's thread makes calls that wait.
pub(crate) trait Source: Send + Sync + 'static {
    type Value: Clone + Send;
    type Error: Clone + Display + PartialEq + Send;

    /// Tells the operator what follows a refusal.
    const AFTER_REFUSAL: &'static str;

    /// Names the credential in messages.
    fn name(&self) -> String;

    fn hash_secret(&self) -> SecretHash;

    /// Asks for the successor of `previous`.
    fn request(
        &self,
        previous: Option<Self::Value>,
    ) -> Result<Issued<Self::Value>, Failure<Self::Error>>;

    /// The error for a thread that cannot be started.
    fn thread_error(&self, error: SharedError) -> Self::Error;
}

/// The owner of one credential. Its thread starts with the first login, and ends when the owner is dropped.
pub(crate) struct Owner<S: Source>(Arc<Shared<S>>);

/// A credential that a login has taken.
pub(crate) struct Lease<S: Source> {
    pub(crate) value: S::Value,
    serial: u64,
    shared: Arc<Shared<S>>,
}

type Taken<S> = Result<Lease<S>, Missing<<S as Source>::Error>>;

struct Shared<S: Source> {
    source: S,
    created: Instant,
    /// The lock is never held during a request, or while a file is read.
    state: Mutex<State<S>>,
    /// wakes the thread
    tick: Condvar,
    /// These two wake the logins that wait: those on threads, and those in tasks.
    answered: Condvar,
    answers: watch::Sender<()>,
}

struct State<S: Source> {
    machine: Machine<S::Value, S::Error>,
    is_running: bool,
}

impl<S: Source> Owner<S> {
    pub(crate) fn new(source: S, policy: Policy) -> Self {
        Self(Arc::new(Shared {
            source,
            created: Instant::now(),
            state: Mutex::new(State { machine: Machine::new(policy), is_running: false }),
            tick: Condvar::new(),
            answered: Condvar::new(),
            answers: watch::Sender::new(()),
        }))
    }

    pub(crate) fn source(&self) -> &S {
        &self.0.source
    }

    pub(crate) fn has_valid_credential(&self) -> bool {
        matches!(self.0.lock().machine.offer(self.0.now()), Offer::Ready { .. })
    }

    /// Takes the credential. Waits for the source only if no valid one is there.
    pub(crate) async fn take(&self) -> Taken<S> {
        let mut answers = self.0.answers.subscribe();
        loop {
            if let Some(taken) = self.try_take(&mut self.0.lock()) {
                return taken;
            }
            // The sender lives as long as the owner.
            let _ = answers.changed().await;
        }
    }

    /// Does the same as [`Self::take`] on a thread that may block.
    pub(crate) fn take_blocking(&self) -> Taken<S> {
        let mut state = self.0.lock();
        loop {
            if let Some(taken) = self.try_take(&mut state) {
                return taken;
            }
            state = self.0.answered.wait(state);
        }
    }

    /// Returns `None` if the login has to wait for an answer.
    fn try_take(&self, state: &mut State<S>) -> Option<Taken<S>> {
        if !state.is_running {
            let shared = self.0.clone();
            let thread = std::thread::Builder::new().name("credential".to_owned());
            if let Err(error) = thread.spawn(move || shared.run()) {
                let error = self.0.source.thread_error(SharedError::new(error));
                return Some(Err(Missing { error, has_expired: false }));
            }
            state.is_running = true;
        }

        match state.machine.offer(self.0.now()) {
            Offer::Ready { value, serial } => {
                Some(Ok(Lease { value, serial, shared: self.0.clone() }))
            }
            Offer::Missing(missing) => Some(Err(missing)),
            Offer::Wait => {
                self.0.tick.notify_one();
                None
            }
        }
    }
}

impl<S: Source> Drop for Owner<S> {
    fn drop(&mut self) {
        self.0.lock().is_running = false;
        self.0.tick.notify_one();
    }
}

impl<S: Source> Lease<S> {
    /// Tells the owner that a peer has refused this credential.
    pub(crate) fn report_refusal(&self) {
        self.shared.lock().machine.handle(self.shared.now(), Event::PeerRefused(self.serial));
        self.shared.tick.notify_one();
    }
}

impl<S: Source> Shared<S> {
    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock()
    }

    fn now(&self) -> Time {
        Time { steady: self.created.elapsed(), wall_ms: now_ms() }
    }

    fn run(&self) {
        loop {
            let secret = self.source.hash_secret();
            let mut state = self.lock();
            if !state.is_running {
                break;
            }

            let now = self.now();
            let Some(effect) = state.machine.handle(now, Event::Tick(secret)) else {
                let pause = state.machine.next_tick(now);
                drop(self.tick.wait_timeout(state, pause));
                continue;
            };
            drop(state);

            self.apply(effect);
            self.answered.notify_all();
            self.answers.send_replace(());
        }

        FAILED_LOGINS.set(&self.source.name(), None);
    }

    fn apply(&self, effect: Effect<S::Error>) {
        let name = self.source.name();
        match effect {
            Effect::Request => {
                let previous = self.lock().machine.last_value();
                let answer = self.source.request(previous);
                let next = self.lock().machine.handle(self.now(), Event::Answered(answer));
                if let Some(report) = next {
                    self.apply(report);
                }
            }
            Effect::ReportFailure(failure) => {
                let (error, next) = match failure {
                    Failure::Refused(error) => (error, S::AFTER_REFUSAL),
                    Failure::Unavailable(error) => (error, "retrying"),
                };
                let sentence = format!("the request for {name} has failed: {error}; {next}");
                FAILED_LOGINS.set(&name, Some(&sentence));

                // Before the first credential, the login that waits for it reports the error. A tool then ends.
                let is_refresh = self.lock().machine.last_value().is_some();
                if is_refresh {
                    warn!("{sentence}");
                } else {
                    info!("{sentence}");
                }
            }
            Effect::ReportRecovery => {
                info!("the request for {name} has succeeded");
                FAILED_LOGINS.set(&name, None);
            }
        }
    }
}

/// A number between 0 and 1, which spreads the refreshes of servers that have started together.
pub(crate) fn random_share() -> f64 {
    RandomState::new().hash_one(()) as f64 / u64::MAX as f64
}

#[cfg(test)]
mod tests;
