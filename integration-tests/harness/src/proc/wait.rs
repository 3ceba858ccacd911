//! Waiting for conditions instead of for times, and the three reasons for which a test may sleep.
#![allow(clippy::disallowed_methods, reason = "drives real processes")]

use std::time::{Duration, Instant};

/// Time limit of every wait in a test. Generous: machines are slow and shared.
pub const TEST_TIMEOUT: Duration = Duration::from_mins(2);
/// Between two looks. To look is work for the server that is waited for, so it is done less often after a while: a wait is
/// at most a twentieth longer for that.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Polls until `condition` holds; panics, naming `what`, after [`TEST_TIMEOUT`].
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TEST_TIMEOUT, "after {TEST_TIMEOUT:?} still waiting for: {what}");
        pause_before_retry((start.elapsed() / 20).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
    }
}

/// Asserts that three of five attempts pass. The attempts end as soon as the verdict is certain.
///
/// Use this only if a time is the promise, so that a busy machine can spoil an attempt. If a timeout must not be awaited,
/// set it to ten minutes and wait for the result. An attempt asserts all that does not depend on time.
#[track_caller]
pub fn assert_three_of_five(what: &str, mut attempt: impl FnMut() -> bool) {
    const MAJORITY: usize = 3;

    let (mut passed, mut failed) = (0, 0);
    while passed < MAJORITY {
        if attempt() {
            passed += 1;
        } else {
            failed += 1;
        }
        assert!(failed < MAJORITY, "{failed} attempts failed, and {passed} passed: {what}");
    }
}

/// Waits for a condition, and then asserts that it lasts. Use this for the absence of a message, which one lucky answer does
/// not show. A busy machine may cause a true message for a moment, so three of five answers have to agree.
#[track_caller]
pub fn wait_until_steady(what: &str, mut condition: impl FnMut() -> bool) {
    wait_until(what, &mut condition);
    assert_three_of_five(what, condition);
}

/// Pauses in a loop that polls or retries, and that [`wait_until`] does not fit. The loop's condition ends the wait.
pub fn pause_before_retry(pause: Duration) {
    std::thread::sleep(pause);
}

/// Pauses between the requests of a load, to limit its rate.
pub fn pace_load(pause: Duration) {
    std::thread::sleep(pause);
}

/// Sleeps where time is the subject: the moment or the length of a fault, or a period in which something must not happen.
pub fn let_time_pass(time: Duration) {
    std::thread::sleep(time);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(outcomes: &[bool]) {
        let mut outcomes = outcomes.iter();
        assert_three_of_five("the outcomes", || *outcomes.next().expect("a further attempt"));
        assert_eq!(outcomes.next(), None);
    }

    #[test]
    fn third_pass_ends_the_attempts() {
        judge(&[true, true, true]);
        judge(&[false, true, false, true, true]);
    }

    #[test]
    #[should_panic(expected = "3 attempts failed, and 2 passed: the outcomes")]
    fn third_failure_fails_the_test() {
        judge(&[true, false, true, false, false]);
    }
}
