//! Reaps the orphans that the first process of a container inherits. The server starts no child, so each child is an orphan.

use std::time::Duration;
use std::{process, thread};

use nix::sys::wait::wait;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn reap_if_first_process() {
    if process::id() == 1 {
        // The server also works without this thread.
        let _ = thread::Builder::new().name("orphans".into()).spawn(reap);
    }
}

fn reap() {
    loop {
        // The call fails while this process has no child.
        if wait().is_err() {
            thread::sleep(POLL_INTERVAL);
        }
    }
}
