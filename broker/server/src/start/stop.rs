//! The events that stop a running server.
#![allow(clippy::disallowed_methods, reason = "starts a thread")]

use std::future::pending;
use std::io;

use proto_runtime::process::signals::StopSignals;
use tokio::sync::watch;
use tracing::info;

use crate::node::voter::Voter;
use crate::start_error::{StartError, to_start_error};

/// The kind of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    UntilSignal,
    /// The server prints its address, and also stops when its standard input ends.
    Temporary,
}

#[derive(Debug)]
pub(super) struct StopEvents {
    signals: StopSignals,
    /// closed at the end of the standard input
    input: Option<watch::Receiver<()>>,
    pub(super) voter: Option<Voter>,
}

impl StopEvents {
    pub(super) fn listen(lifetime: Lifetime) -> Result<Self, StartError> {
        let signals = StopSignals::listen().map_err(to_start_error)?;
        let input = (lifetime == Lifetime::Temporary).then(watch_input);
        Ok(Self { signals, input, voter: None })
    }

    /// Waits for the next event. An error is a stop that no user has asked for.
    pub(super) async fn wait(&mut self) -> Result<(), StartError> {
        let end_of_input = async {
            let Some(input) = &mut self.input else { return pending().await };
            let _ = input.changed().await;
        };
        let end_of_voter = async {
            let Some(voter) = &mut self.voter else { return pending().await };
            voter.wait().await
        };

        tokio::select! {
            biased;
            signal = self.signals.wait() => info!("Terminating process due to signal {signal}"),
            () = end_of_input => info!("Terminating process at the end of its standard input"),
            why = end_of_voter => return Err(why),
        }
        Ok(())
    }
}

fn watch_input() -> watch::Receiver<()> {
    let (open, input) = watch::channel(());
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(open);
    });
    input
}
