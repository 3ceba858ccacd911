//! Keeps a server alive while its user or its container may start no further thread.
#![allow(clippy::disallowed_methods, reason = "starts threads")]

use std::io::{self, Write};
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use crate::sync::RwLock;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The tries of one minute.
const MAX_TRIES: u32 = 120;

/// Lets a panic of any thread end the server, as it does in a release. The dev build, which the quickstart runs, would
/// otherwise continue with half a state.
pub fn abort_on_panic() {
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print_panic(panic);
        std::process::abort();
    }));
}

/// Fails unless `count` further threads can run at once.
fn check_room(count: usize) -> io::Result<()> {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        let closed = gate.write();
        let start = |_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read()));
        let started: io::Result<Vec<_>> = (0..count).map(start).collect();
        drop(closed);
        started?.into_iter().for_each(|thread| drop(thread.join()));
        Ok(())
    })
}

/// Waits until a start can have `count` further threads, and ends the process after a minute. The lines bypass the log, which
/// needs a thread itself.
pub fn wait_for_room(count: usize) {
    let Err(error) = check_room(count) else { return };
    let _ = writeln!(
        io::stderr(),
        "The start waits until it can have {count} further threads ({error}). End other programs, or raise ulimit -u or the \
         container's limit of processes"
    );

    for _ in 0..MAX_TRIES {
        thread::sleep(RETRY_INTERVAL);
        if check_room(count).is_ok() {
            return;
        }
    }
    let _ = writeln!(io::stderr(), "The server did not start: it has waited a minute for threads");
    std::process::exit(1);
}

/// Builds a runtime that always has a thread for blocking work. Such work then waits if no further thread can start. Without
/// that thread, tokio would panic.
pub fn build_runtime(builder: &mut Builder) -> io::Result<Runtime> {
    // The system may count a thread for a moment after its end, so the check asks for a spare one.
    check_room(2)?;
    let runtime = builder.thread_keep_alive(Duration::MAX).build()?;
    runtime.spawn_blocking(|| {});
    Ok(runtime)
}
