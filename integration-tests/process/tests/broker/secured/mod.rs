//! Secured clusters as a whole: a live migration, a mixture with Apache's brokers, the shipped files, and bad input.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test: writes its files, starts programs, prints what it saw"
)]

mod bad_input;
mod brokers;
mod certificates;
mod check;
mod ensemble;
mod foreign_text;
mod java_options;
mod restrictions;
mod secrets;
mod shipped;
mod stored;
mod takeover;
mod tunnel;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use harness::proc::{binary, run};
use proto_security::tls::{Connector, Password, Settings, StoreSettings};
use tokio::runtime::{Builder, Runtime};

/// Runs one of Kafka's tools, which has to succeed.
#[track_caller]
fn tool(line: &str) {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split(' '));
    run(command, b"").success();
}

/// Adds lines to a configuration. Later lines count.
fn append(file: &Path, lines: &str) {
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, format!("{text}{lines}\n")).unwrap();
}

/// A client without a certificate that trusts this authority.
fn connector(authority: &Path) -> Arc<Connector> {
    let settings = Settings {
        trust_store: Some(StoreSettings::file(authority, Password::None)),
        ..Settings::default()
    };
    Arc::new(Connector::new("test", settings).unwrap())
}

fn runtime() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().unwrap()
}
