//! A Python with packages of others, installed once for all test processes.
#![allow(clippy::disallowed_methods, reason = "installs into target/")]

use std::path::PathBuf;
use std::process::Command;

use super::maven::{cache, lock};
use crate::proc::{defer_to_extended_run, run};

/// The version of librdkafka's binding for all tests, as pip names it.
pub const CONFLUENT_KAFKA: &str = "confluent_kafka==2.17.0";

/// A Python that has `packages` (`kazoo==2.11.0`), kept under `name`, or the reason why it is unavailable.
#[track_caller]
pub fn python(name: &str, packages: &[&str]) -> Result<PathBuf, String> {
    defer_to_extended_run("it needs packages from PyPI");

    let _held = lock(name);
    let venv = cache(name).join("venv");
    let python = venv.join("bin/python3");
    let (installed, wanted) = (cache(name).join("packages"), packages.join("\n"));
    if python.exists() && std::fs::read_to_string(&installed).ok().as_ref() == Some(&wanted) {
        return Ok(python);
    }
    let mut made = Command::new("python3");
    let made = made.args(["-m", "venv"]).arg(&venv).output();
    if !made.is_ok_and(|output| output.status.success()) {
        return Err("no Python with venv here (scripts/test.sh installs one)".into());
    }
    let mut pip = Command::new(&python);
    pip.args(["-m", "pip", "--disable-pip-version-check", "-q", "install"])
        // Its source needs a library that is built first.
        .args(["--only-binary", "confluent_kafka"])
        .args(packages);
    let pip = crate::netns::outside(|| run(pip, b""));
    if !pip.status.success() {
        let why = pip.stderr.trim();
        return Err(format!("pip installs no {}: {why}", packages.join(", ")));
    }
    std::fs::write(&installed, wanted).expect("target/ can be written");
    Ok(python)
}
