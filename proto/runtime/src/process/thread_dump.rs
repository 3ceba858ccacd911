//! Report of a daemon's activities, printed on SIGQUIT (`kill -3`, Ctrl-\) while it continues: the thread dump of a
//! JVM.
//!
//! A thread of its own prints it, the threads first: also when the parts of the daemon wait for each other.
#![allow(
    clippy::disallowed_methods,
    reason = "starts the thread that prints, which names the time"
)]

use std::fmt::Write as _;
use std::io::{self, Write};
use std::sync::{Arc, OnceLock};

use nix::sys::signal::{SigSet, Signal};

use crate::format::local_time::LocalTime;
use crate::metrics::process::{self, Thread};
use crate::process::clock::now_ms;

/// Writes whole lines, so that the earlier ones are visible if a lock is never released.
type Parts = Box<dyn Fn(&mut dyn Write) -> io::Result<()> + Send + Sync>;

/// Prints at each SIGQUIT.
#[derive(Clone)]
pub struct ThreadDump {
    parts: Arc<OnceLock<Parts>>,
}

impl ThreadDump {
    /// From here on the signal is taken. Threads that were there before would be killed by it, with the process: this
    /// one comes first.
    pub fn on_quit(program: &'static str) -> Self {
        let dump = Self { parts: Arc::default() };
        let mut quit = SigSet::empty();
        quit.add(Signal::SIGQUIT);

        if quit.thread_block().is_ok() {
            let dump = dump.clone();
            let thread = std::thread::Builder::new().name("signals".to_owned());
            // Without a thread for it the signal has no effect.
            let _ = thread.spawn(move || {
                while quit.wait().is_ok() {
                    dump.print(program);
                }
            });
        }
        dump
    }

    /// Sets the function that describes the parts of the daemon, once they run.
    pub fn describe(
        &self,
        parts: impl Fn(&mut dyn Write) -> io::Result<()> + Send + Sync + 'static,
    ) {
        let _ = self.parts.set(Box::new(parts));
    }

    /// Prints the dump. Write errors are ignored, since they could not be reported either.
    fn print(&self, program: &str) {
        let mut text =
            format!("{}\nFull thread dump {program}:\n\n", LocalTime::from_millis(now_ms()));
        for thread in process::threads() {
            write_thread(&thread, &mut text);
        }

        text.push('\n');
        let mut out = io::stdout();
        let _ = out.write_all(text.as_bytes());
        if let Some(parts) = self.parts.get() {
            let _ = parts(&mut out);
        }
        let _ = out.write_all(b"\n");
    }
}

fn write_thread(thread: &Thread, out: &mut String) {
    let state = match thread.state {
        'R' => "runnable",
        'D' => "waiting for a device",
        'T' | 't' => "stopped",
        _ => "waiting",
    };

    // Writing into a String cannot fail.
    let _ =
        write!(out, "\"{}\" #{} cpu={:.2}s {state}", thread.name, thread.id, thread.cpu_seconds);
    if let Some(place) = &thread.waits_in {
        let _ = write!(out, " in {place}");
    }
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_a_line() {
        let thread = Thread {
            id: 7,
            name: "log".to_owned(),
            cpu_seconds: 1.5,
            state: 'D',
            waits_in: Some("jbd2_log_wait_commit".to_owned()),
        };
        let mut text = String::new();
        write_thread(&thread, &mut text);
        let expected = "\"log\" #7 cpu=1.50s waiting for a device in jbd2_log_wait_commit\n";
        assert_eq!(text, expected);
    }
}
