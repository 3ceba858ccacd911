//! Messages that tell a tool's user what a long wait is for. Each is printed at most once a minute. Also has the reasons
//! for undelivered records.
#![allow(clippy::disallowed_methods, reason = "a driver: goes by the clock")]

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::kafka::ErrorCode;
use proto_runtime::sync::Mutex;
use tokio::time::timeout;

/// The reason why a producer has given up on records.
#[derive(Debug, Clone, thiserror::Error)]
pub enum DeliveryError {
    /// a broker's error code without a message
    #[error("{0}")]
    Code(ErrorCode),
    #[error("{0}")]
    Explained(String),
}

/// Time after which a wait is explained.
pub const REPORT_AFTER: Duration = Duration::from_secs(2);
/// Interval at which a continuing problem is reported again.
const AGAIN: Duration = Duration::from_mins(1);

/// Recent reports, with their times.
#[derive(Debug, Default)]
struct Reported(BTreeMap<String, Instant>);

impl Reported {
    /// Whether it has to be reported now; it counts as reported from here on.
    fn is_due(&mut self, line: &str) -> bool {
        let now = Instant::now();
        self.0.retain(|_, at| now - *at < AGAIN);
        let is_due = !self.0.contains_key(line);
        if is_due {
            self.0.insert(line.to_owned(), now);
        }
        is_due
    }
}

/// Reporter of waits; clones share their state. The default reports nothing, for an unattended program.
#[derive(Debug, Clone, Default)]
pub struct WaitReporter(Option<Arc<User>>);

#[derive(Debug)]
struct User {
    moment: Duration,
    reported: Mutex<Reported>,
    /// the waits for quotas that were not reported yet
    held: Mutex<Duration>,
}

impl User {
    fn is_due(&self, line: &str) -> bool {
        let mut reported = self.reported.lock();
        reported.is_due(line)
    }
}

impl WaitReporter {
    pub fn for_user() -> Self {
        Self::with_delay(REPORT_AFTER)
    }

    fn with_delay(moment: Duration) -> Self {
        let (reported, held) = Default::default();
        Self(Some(Arc::new(User { moment, reported, held })))
    }

    pub fn has_user(&self) -> bool {
        self.0.is_some()
    }

    /// Logs a problem with a remark, unless the same problem was logged in the last minute.
    pub(super) fn warn(&self, problem: &str, remark: &str) {
        if self.0.as_ref().is_some_and(|user| user.is_due(problem)) {
            tracing::warn!("{problem}{remark}");
        }
    }

    /// Notes that a quota makes the client wait for `wait`. Short waits are reported together.
    pub fn report_throttle(&self, wait: Duration) {
        let Some(user) = &self.0 else {
            return;
        };
        let mut held = user.held.lock();
        *held += wait;
        if *held >= user.moment && user.is_due("a quota") {
            let wait = std::mem::take(&mut *held).as_secs_f64();
            tracing::warn!("a quota makes this client wait {wait:.1} s");
        }
    }

    /// Waits for `work`, and tells `what` after a moment.
    pub async fn wait<T>(&self, what: impl FnOnce() -> String, work: impl Future<Output = T>) -> T {
        self.wait_beyond(Duration::ZERO, what, work).await
    }

    /// Waits for `work`, which may take the time `usual`. Tells `what` a moment after that time.
    pub async fn wait_beyond<T>(
        &self,
        usual: Duration,
        what: impl FnOnce() -> String,
        work: impl Future<Output = T>,
    ) -> T {
        let Some(user) = &self.0 else {
            return work.await;
        };

        let mut work = pin!(work);
        if let Ok(done) = timeout(usual + user.moment, &mut work).await {
            return done;
        }

        self.warn(&what(), "");
        work.await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn long_wait_is_explained() {
        let asked = Cell::new(0);
        let what = || {
            asked.set(asked.get() + 1);
            "a".to_owned()
        };
        let reporter = WaitReporter::with_delay(Duration::ZERO);
        assert_eq!(reporter.wait(what, async { 1 }).await, 1);
        assert_eq!(asked.get(), 0);
        let slow = async {
            while asked.get() == 0 {
                tokio::task::yield_now().await;
            }
            2
        };
        assert_eq!(reporter.wait(what, slow).await, 2);
        let user = reporter.0.unwrap();
        assert!(!user.is_due("a") && user.is_due("b") && !user.is_due("b"));
    }
}
