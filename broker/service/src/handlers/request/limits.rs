//! The log lines of the limits that handlers enforce.

use std::fmt::Display;
use std::sync::LazyLock;

use broker_common::clock::Clock;
use broker_storage::limits::{Limit, LimitLog};

static LOG: LazyLock<(LimitLog, Clock)> = LazyLock::new(|| (LimitLog::default(), Clock::start()));

/// Warns that `subject` has met the limit, at most once a minute for each limit.
pub(in crate::handlers) fn report_limit(limit: Limit, subject: impl Display) {
    let (log, clock) = &*LOG;
    log.report(limit, subject, clock.uptime_ms());
}
