//! The speed of a scheduled pass. Pure.

use std::time::Duration;

/// A pause is at least this many times as long as the read before it. So a pass takes at most a quarter of a busy disk's time.
const PAUSE_PER_READ_TIME: u32 = 3;
/// Limits the pause after a slow read, which may also be a read during which the process stood still.
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// Returns the pause after a read of `bytes` that took `read_time`.
pub(super) fn pause_after(bytes: u64, read_time: Duration, bytes_per_second: u64) -> Duration {
    let planned = Duration::from_micros(bytes.saturating_mul(1_000_000) / bytes_per_second.max(1));
    let backoff = read_time.saturating_mul(PAUSE_PER_READ_TIME).min(MAX_BACKOFF);
    planned.saturating_sub(read_time).max(backoff)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pause_ms(read_ms: u64) -> u128 {
        pause_after(1 << 20, Duration::from_millis(read_ms), 4 << 20).as_millis()
    }

    #[test]
    fn quick_disk_is_read_at_the_configured_speed() {
        assert_eq!(pause_ms(0), 250);
        assert_eq!(pause_ms(10), 240);
    }

    #[test]
    fn slow_reads_lengthen_the_pause_up_to_a_limit() {
        assert_eq!(pause_ms(500), 1500);
        assert_eq!(pause_ms(3_600_000), 10_000);
    }
}
