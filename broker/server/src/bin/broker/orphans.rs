//! Reaps the orphans that the first process of a container inherits, such as those of a health check.
//!
//! The images have no init for that, because `docker kill --signal STOP` would stop only the init.

use std::time::Duration;
use std::{process, thread};

use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use proto_runtime::process::proc::ProcessDir;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time in which a node takes the exit status of its own voter.
const VOTER_DELAY: Duration = Duration::from_secs(5);

pub(super) fn reap_if_first_process() {
    if process::id() == 1 {
        // The broker also works without this thread.
        let _ = thread::Builder::new().name("orphans".into()).spawn(reap);
    }
}

fn reap() {
    loop {
        // The call fails while this process has no child.
        let ended = waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT);
        let Some(pid) = ended.ok().and_then(|status| status.pid()) else {
            thread::sleep(POLL_INTERVAL);
            continue;
        };

        let name = ProcessDir::of(pid.as_raw().unsigned_abs()).name();
        if name.is_ok_and(|name| name == "zk-server") {
            thread::sleep(VOTER_DELAY);
        }
        let _ = waitpid(pid, Some(WaitPidFlag::WNOHANG));
    }
}
