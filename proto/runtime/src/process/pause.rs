//! The wait before something is tried again: by the system's clock, or by that of a simulator on this thread.
#![allow(clippy::disallowed_methods, reason = "a driver's wait")]

use std::cell::RefCell;
use std::time::Duration;

use tokio::sync::oneshot;

/// Waits that a simulator ends when its time has come. One that is dropped is over.
type Pauses = Vec<(Duration, oneshot::Sender<()>)>;

thread_local! {
    static SIMULATED: RefCell<Option<Pauses>> = const { RefCell::new(None) };
}

pub async fn pause(time: Duration) {
    let simulated = SIMULATED.with_borrow_mut(|pauses| {
        let (over, wait) = oneshot::channel();
        pauses.as_mut()?.push((time, over));
        Some(wait)
    });
    match simulated {
        Some(wait) => drop(wait.await),
        None => tokio::time::sleep(time).await,
    }
}

/// From now on this thread's pauses are a simulator's, or the system's again.
pub fn set_simulated(on: bool) {
    SIMULATED.set(on.then(Vec::new));
}

/// The simulated pauses that have begun since this was last asked.
pub fn take_simulated() -> Pauses {
    SIMULATED.with_borrow_mut(|pauses| pauses.as_mut().map(std::mem::take).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_simulator_says_when_a_pause_is_over() {
        set_simulated(true);
        let pauses = async {
            tokio::task::yield_now().await;
            take_simulated().into_iter().map(|(time, _)| time).collect::<Vec<_>>()
        };
        let hour = Duration::from_hours(1);
        let ((), begun) = tokio::join!(pause(hour), pauses);
        assert_eq!(begun, [hour]);
        set_simulated(false);
        pause(Duration::from_millis(1)).await;
        assert!(super::take_simulated().is_empty());
    }
}
