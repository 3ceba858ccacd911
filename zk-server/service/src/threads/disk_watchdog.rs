//! Warns while a write of the log is stalled, so that an operator sees the cause before the write ends. Java logs slow syncs
//! when they are over. Never gives up on the disk: what waits for it is not acknowledged.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto_runtime::sync::Mutex;

use super::log::LogQueue;

/// Duration of a write before the first warning, and interval of further warnings.
const WARN_AFTER: Duration = Duration::from_secs(5);
const WARN_AGAIN_AFTER: Duration = Duration::from_mins(1);

/// Since when the log thread has been waiting for the disk.
#[derive(Debug, Default)]
pub(crate) struct Waiting(Mutex<Option<Instant>>);

impl Waiting {
    pub(super) fn begin(&self) {
        self.set(Some(Instant::now()));
    }

    pub(super) fn end(&self) {
        self.set(None);
    }

    fn set(&self, since: Option<Instant>) {
        *self.0.lock() = since;
    }

    pub(crate) fn since(&self) -> Option<Instant> {
        *self.0.lock()
    }
}

/// Since when the disk had been busy at the last warning, and when that was.
#[derive(Debug, Default)]
struct LastWarning(Option<(Instant, Instant)>);

impl LastWarning {
    /// Duration of the current wait, when a warning is due.
    fn wait_to_report(&mut self, since: Option<Instant>, now: Instant) -> Option<Duration> {
        let since = since?;
        let lasts = now.saturating_duration_since(since);
        let again = match self.0 {
            Some((warned_of, at)) if warned_of == since => {
                now.saturating_duration_since(at) >= WARN_AGAIN_AFTER
            }
            _ => lasts >= WARN_AFTER,
        };
        again.then(|| {
            self.0 = Some((since, now));
            lasts
        })
    }
}

/// Looks once a second, also whether the disks have room. Never returns.
pub(crate) async fn run_watchdog(queue: Arc<LogQueue>, folder: &Path) {
    let mut last_warning = LastWarning::default();
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let hangs = queue.waiting.since().is_some_and(|since| since.elapsed() >= WARN_AFTER);
        if hangs && let Some(jobs) = queue.jobs() {
            jobs.cancel_log_reads();
        }
        if let Some(jobs) = queue.jobs() {
            // A disk on a network may keep it waiting. A panic there is logged by the runtime.
            let _ = tokio::task::spawn_blocking(move || jobs.check_disk_space()).await;
        }

        if let Some(lasts) = last_warning.wait_to_report(queue.waiting.since(), Instant::now()) {
            tracing::warn!(
                "The disk of {} has not finished a write of the transaction log for {} s: this \
                 server counts no write as done until it has. Look at the disk (dmesg, iostat; is it on a network?)",
                folder.display(),
                lasts.as_secs()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_hangs_is_logged_once_a_minute() {
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut last_warning = LastWarning::default();
        assert_eq!(last_warning.wait_to_report(None, at(0)), None);
        assert_eq!(last_warning.wait_to_report(Some(begun), at(4)), None);
        assert_eq!(last_warning.wait_to_report(Some(begun), at(6)), Some(Duration::from_secs(6)));
        assert_eq!(last_warning.wait_to_report(Some(begun), at(7)), None);
        assert!(last_warning.wait_to_report(Some(begun), at(66)).is_some());
        assert_eq!(last_warning.wait_to_report(Some(at(66)), at(67)), None, "another one");
        assert!(last_warning.wait_to_report(Some(at(66)), at(71)).is_some());
    }
}
