//! Signals that end a daemon in good order, as they end a JVM: SIGTERM, SIGINT, SIGHUP. One that was ignored at the
//! start stays ignored: shells start background commands with SIGINT ignored, and `nohup` does the same with SIGHUP.
#![allow(clippy::disallowed_methods, reason = "reads /proc, starts a thread, ends the process")]

use std::future::Future;
use std::io;
use std::time::Duration;

use nix::libc::{SIGHUP, SIGINT, SIGTERM};
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Waits for the signal to stop.
#[derive(Debug)]
pub struct StopSignals {
    /// `None`: ignored
    term: Option<Signal>,
    int: Option<Signal>,
    hup: Option<Signal>,
}

impl StopSignals {
    /// Begins to listen; from here on these signals no longer kill the process.
    pub fn listen() -> io::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = ignored_signals(&status);
        let listen = |number: i32| match ignored & 1 << (number - 1) {
            0 => signal(SignalKind::from_raw(number)).map(Some),
            _ => Ok(None),
        };
        Ok(Self { term: listen(SIGTERM)?, int: listen(SIGINT)?, hup: listen(SIGHUP)? })
    }

    /// The name of the signal that came.
    pub async fn wait(&mut self) -> &'static str {
        tokio::select! {
            () = wait_for_signal(&mut self.term) => "SIGTERM",
            () = wait_for_signal(&mut self.int) => "SIGINT",
            () = wait_for_signal(&mut self.hup) => "SIGHUP",
        }
    }
}

/// Time that a tool has to finish its work after a signal.
const CLOSING: Duration = Duration::from_millis(500);
/// Time after which a tool ends even if a missing server or a blocked terminal holds it up: the
/// process ends.
const END: Duration = Duration::from_millis(800);

/// The end of a tool by a signal, within a second.
#[derive(Debug)]
pub struct Interrupt(oneshot::Receiver<i32>);

impl Interrupt {
    /// Begins to listen, on a thread of its own.
    pub fn listen() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let mut signals = {
            let _inside = runtime.enter();
            StopSignals::listen()?
        };
        let (tell, told) = oneshot::channel();
        std::thread::spawn(move || {
            let code = 128
                + match runtime.block_on(signals.wait()) {
                    "SIGINT" => SIGINT,
                    "SIGHUP" => SIGHUP,
                    _ => SIGTERM,
                };
            let _ = tell.send(code);
            std::thread::sleep(END);
            std::process::exit(code);
        });
        Ok(Self(told))
    }

    /// Carries the work out. An error is the exit code of a signal that came first.
    pub async fn run_until_signal<T>(&mut self, work: impl Future<Output = T>) -> Result<T, i32> {
        tokio::select! {
            done = work => Ok(done),
            Ok(code) = &mut self.0 => Err(code),
        }
    }

    /// Does what belongs to an end in good order; after a signal, as far as there is time.
    pub async fn close(ended: Option<i32>, work: impl Future<Output = ()>) {
        match ended {
            None => work.await,
            Some(_) => drop(timeout(CLOSING, work).await),
        }
    }
}

async fn wait_for_signal(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}

/// The set of ignored signals in `/proc/PID/status`, a bit each; none where the system does not show it.
fn ignored_signals(status: &str) -> u64 {
    let set = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_status() {
        let status = "Name:\tzk-server\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000001006\n";
        assert_eq!(ignored_signals(status), 1 << (SIGINT - 1) | 1 << 2 | 1 << 12);
        assert_eq!(ignored_signals(""), 0);
    }
}
