//! The events that stop the server: signals, or the end of the broker that has started it as a node's controller.

use std::io::{self, Write};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getppid};
use proto_runtime::process::signals::StopSignals;
use tokio::sync::watch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifetime {
    UntilSignal,
    /// The parent holds this process's standard input, so that input ends with the parent at the latest.
    WithParent,
}

impl Lifetime {
    /// Lets the parent know that it can connect.
    pub(crate) fn report_listening(self) {
        if self == Self::WithParent {
            // The parent may have ended.
            let _ = writeln!(io::stdout(), "listening");
        }
    }
}

pub(crate) struct StopEvents {
    signals: StopSignals,
    parent: Option<Parent>,
}

struct Parent {
    pid: Pid,
    /// closed at the end of the standard input
    input: watch::Receiver<()>,
}

impl StopEvents {
    pub(crate) fn listen(lifetime: Lifetime) -> io::Result<Self> {
        let parent = (lifetime == Lifetime::WithParent).then(Parent::watch);
        Ok(Self { signals: StopSignals::listen()?, parent })
    }

    /// Waits for the next event, and returns its name.
    pub(crate) async fn wait(&mut self) -> &'static str {
        let Some(parent) = &mut self.parent else { return self.signals.wait().await };
        loop {
            tokio::select! {
                biased;
                _ = parent.input.changed() => return "The node's broker has ended",
                // Ctrl-C and systemd signal both processes. The broker needs this server for its own stop, so it goes first.
                _ = self.signals.wait() => parent.ask_to_stop(),
            }
        }
    }
}

impl Parent {
    fn watch() -> Self {
        let (open, input) = watch::channel(());
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            drop(open);
        });
        Self { pid: getppid(), input }
    }

    fn ask_to_stop(&self) {
        // An orphan has another parent, which must not get the signal.
        if getppid() == self.pid {
            let _ = kill(self.pid, Signal::SIGTERM);
        }
    }
}
