//! The benchmark's parts: load generators that speak the raw protocols, so that the server is
//! measured and not a client library, the accounting of the measured processes, and what is
//! compared with what.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;

pub mod bare_broker;
pub mod brokers;
mod cluster;
pub mod disk;
pub mod ensemble;
pub mod kafka;
pub mod logs;
pub(crate) mod many;
pub mod measure;
pub mod record;
pub mod relay;
pub mod security;
pub mod side;
pub mod steady;
mod system_calls;
pub mod table;
pub mod watch_fanout;
pub mod zk_load;
pub mod zookeeper;

use side::Side;
use table::{Table, Target, or_nan};

/// Options of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// folder of our release binaries
    pub binaries: PathBuf,
    /// pairs of rounds of each load
    pub rounds: usize,
    /// of a round of Apache's
    pub time: Duration,
    /// parts of the names of the loads to run; all when empty
    pub only: Vec<String>,
    /// whether Apache's servers are left out
    pub ours_only: bool,
}

impl Plan {
    /// Whether this load is to run.
    pub fn wants(&self, load: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| load.contains(part))
    }

    /// Starts Apache's side of a load, unless ours runs alone.
    fn with_java<T>(&self, start: impl FnOnce() -> Result<T>) -> Result<Option<T>> {
        (!self.ours_only).then(start).transpose()
    }
}

/// Loads that start servers of their own in a folder, and add their rows to a table.
type Run = fn(&Plan, &Path, &mut Table) -> Result<()>;

/// Calls each function of which a load is wanted. One that fails leaves the others' rows.
fn run_each(plan: &Plan, dir: &Path, all: &[(&[&str], Run)]) -> Table {
    let mut table = Table::default();
    for (loads, run) in all {
        if let Some(load) = loads.iter().find(|load| plan.wants(load)) {
            table.attempt(load, |table| run(plan, dir, table));
            // The next one needs the room. The folder is missing if no server has started.
            let _ = std::fs::remove_dir_all(dir);
        }
    }
    table
}

/// Ready time and idle memory, with the absolute limits of ours.
fn start_figures(
    table: &mut Table,
    ours: &Side,
    java: Option<&Side>,
    ready_s: f64,
    mib: f64,
) -> Result<()> {
    let a = ours.ready.as_secs_f64();
    let b = java.map_or(f64::NAN, |java| java.ready.as_secs_f64());
    let ready = Target::Ours(ready_s);
    table.plain("start", "s to first answer", (a, b, a / b), ready);
    resident(table, "idle", ours, java, Target::Ours(mib))
}

fn resident(
    table: &mut Table,
    load: &str,
    ours: &Side,
    java: Option<&Side>,
    target: Target,
) -> Result<()> {
    let mib = |side: &Side| -> Result<f64> { Ok(side.resident_kib()? as f64 / 1024.0) };
    let (a, b) = (mib(ours)?, or_nan(java, mib)?);
    table.plain(load, "resident MiB", (a, b, a / b), target);
    Ok(())
}
