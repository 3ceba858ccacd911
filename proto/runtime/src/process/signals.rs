//! Signals that end a daemon in good order, as they end a JVM: SIGTERM, SIGINT, SIGHUP. One that was ignored at the
//! start stays ignored: shells start background commands with SIGINT ignored, and `nohup` does the same with SIGHUP.
#![allow(clippy::disallowed_methods, reason = "starts a thread, ends the process")]

use std::future::Future;
use std::io;
use std::time::Duration;

use nix::libc::{SIGHUP, SIGINT, SIGTERM};
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::proc::ProcessDir;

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
        let ignored = ignored_signals(&ProcessDir::own());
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

/// `timeout` signals its command twice, so only a Ctrl-C after this time is a person's wish not to wait.
const MOMENT: Duration = Duration::from_secs(1);

/// The end of a tool by a signal. It has the exit code and the time of the first one.
#[derive(Debug)]
pub struct Interrupt(watch::Receiver<Option<(i32, Instant)>>);

impl Interrupt {
    /// Begins to listen, on a thread of its own. That thread ends the process `limit` after a signal, or at a later Ctrl-C.
    pub fn listen(limit: Duration) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let mut signals = {
            let _inside = runtime.enter();
            StopSignals::listen()?
        };

        let (tell, told) = watch::channel(None);
        let wait_for_end = async move {
            let code = 128
                + match signals.wait().await {
                    "SIGINT" => SIGINT,
                    "SIGHUP" => SIGHUP,
                    _ => SIGTERM,
                };
            let first = Instant::now();
            tell.send_replace(Some((code, first)));

            let later_ctrl_c =
                async { while signals.wait().await != "SIGINT" || first.elapsed() < MOMENT {} };
            let _ = timeout(limit, later_ctrl_c).await;
            code
        };
        std::thread::spawn(move || std::process::exit(runtime.block_on(wait_for_end)));
        Ok(Self(told))
    }

    /// Returns the exit code, if a signal has come.
    pub fn code(&self) -> Option<i32> {
        self.0.borrow().map(|(code, _)| code)
    }

    /// Returns what is left of a time that begins with the signal.
    pub fn left_of(&self, time: Duration) -> Duration {
        self.0.borrow().map_or(time, |(_, at)| time.saturating_sub(at.elapsed()))
    }

    async fn wait(&mut self) -> Option<i32> {
        self.0.wait_for(Option::is_some).await.ok()?.map(|(code, _)| code)
    }

    /// Carries the work out. An error is the exit code of a signal that came first.
    pub async fn run_until_signal<T>(&mut self, work: impl Future<Output = T>) -> Result<T, i32> {
        tokio::select! {
            done = work => Ok(done),
            Some(code) = self.wait() => Err(code),
        }
    }

    /// Waits for work that belongs to an end in good order. After a signal and a second, it says what is `awaited`.
    pub async fn finish<T>(&mut self, awaited: &str, work: impl Future<Output = T>) -> T {
        let explain = async {
            self.wait().await;
            sleep(MOMENT).await;
            // Standard error may be the very pipe or terminal that is stalled, and must not block the work.
            let line = format!("Waiting for {awaited}. Ctrl-C ends the tool at once.\n");
            std::thread::spawn(move || nix::unistd::write(io::stderr(), line.as_bytes()));
            std::future::pending().await
        };
        tokio::select! {
            done = work => done,
            never = explain => never,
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
fn ignored_signals(process: &ProcessDir) -> u64 {
    process.status().map_or(0, |status| status.sigign)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_status() {
        let root = tempfile::tempdir().unwrap();
        let process = ProcessDir::below(root.path(), 7);
        assert_eq!(ignored_signals(&process), 0);

        let status = "Name:\tzk-server\nState:\tS\nPid:\t7\nPPid:\t1\nUid:\t0 0 0 0\nGid:\t0 0 0 0\nThreads:\t1\n\
                      SigBlk:\t0000000000000000\nSigIgn:\t0000000000001006\n";
        std::fs::create_dir(process.path()).unwrap();
        std::fs::write(process.join("status"), status).unwrap();
        assert_eq!(ignored_signals(&process), 1 << (SIGINT - 1) | 1 << 2 | 1 << 12);
    }
}
