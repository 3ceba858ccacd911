//! The speed of the disk alone. A broker that syncs before it answers can write only the bytes in flight with each sync.

#![allow(clippy::disallowed_methods, reason = "writes files and times them")]

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use super::{BYTE_RATE, MAX_ROUNDS};
use crate::plan::Plan;
use crate::program::Program;
use crate::report::{Report, Sample};

/// Adds the disk to the rows of a load: a writer for each replica appends `bytes_in_flight` to its file, and syncs it.
pub(super) fn add_row(
    plan: &Plan,
    dir: &Path,
    load: &str,
    replicas: usize,
    bytes_in_flight: usize,
    report: &mut Report,
) -> Result<()> {
    let mut samples = Vec::new();
    for _ in 0..plan.rounds.min(MAX_ROUNDS) {
        nix::unistd::sync();
        let rate = measure(dir, replicas, bytes_in_flight, plan.time)?;
        samples.push(Sample::new(Program::Disk, rate / 1e6, false));
    }
    report.put(load, BYTE_RATE, &samples);
    Ok(())
}

/// Returns the bytes a second of the slowest writer.
fn measure(dir: &Path, writers: usize, bytes: usize, time: Duration) -> Result<f64> {
    std::thread::scope(|scope| {
        let start = |_| scope.spawn(|| append_and_sync(dir, bytes, time));
        let threads: Vec<_> = (0..writers).map(start).collect();

        let mut slowest = f64::INFINITY;
        for thread in threads {
            slowest = slowest.min(thread.join().map_err(|_| anyhow!("a writer panicked"))??);
        }
        Ok(slowest)
    })
}

fn append_and_sync(dir: &Path, bytes: usize, time: Duration) -> Result<f64> {
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    let content = vec![b'x'; bytes];

    let begun = Instant::now();
    let mut written = 0;
    while begun.elapsed() < time {
        file.write_all(&content)?;
        file.as_file().sync_data()?;
        written += bytes;
    }
    Ok(written as f64 / begun.elapsed().as_secs_f64())
}
