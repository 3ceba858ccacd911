//! The wall clock. State machines get the time as an argument, and their drivers read it here.
#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970. An earlier time is 0.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
