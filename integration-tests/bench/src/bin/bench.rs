//! Runs ours and Apache's servers side by side on the same load, prints ratios and records them.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "a benchmark program, which makes the folder of its servers"
)]

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bench::{Plan, brokers, disk, ensemble, kafka, logs, record, security, steady, zookeeper};
use clap::{Parser, ValueEnum};

#[derive(Debug, Parser)]
#[command(about = "Ours and Apache's servers, side by side")]
struct Args {
    /// folder of our release binaries
    #[arg(long, default_value = "target/release")]
    binaries: PathBuf,
    /// pairs of rounds of each load
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// seconds of a round of Apache's; ours does as many writes
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// which loads
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "zookeeper,ensemble,kafka,logs,brokers,steady,security,disk"
    )]
    loads: Vec<Loads>,
    /// only loads whose name has this in it (can be repeated); nothing is recorded
    #[arg(long)]
    only: Vec<String>,
    /// starts none of Apache's servers; nothing is recorded
    #[arg(long)]
    ours_only: bool,
    /// a folder on the disk to be measured: the servers keep their data in a new one below it while the
    /// benchmark runs
    #[arg(long)]
    dir: Option<PathBuf>,
    /// the file whose sections the tables replace
    #[arg(long)]
    record: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Loads {
    Zookeeper,
    Ensemble,
    Kafka,
    Logs,
    Brokers,
    Steady,
    Security,
    Disk,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let parent = args.dir.unwrap_or_else(std::env::temp_dir);
    // Of its own: the data of an earlier run would be served again.
    let dir = std::fs::create_dir_all(&parent)
        .and_then(|()| tempfile::Builder::new().prefix("bench").tempdir_in(&parent))
        .with_context(|| format!("no folder can be made in {}", parent.display()))?;
    let dir = dir.path();
    let plan = Plan {
        binaries: args.binaries,
        rounds: args.rounds,
        time: Duration::from_secs_f64(args.seconds),
        only: args.only,
        ours_only: args.ours_only,
    };
    let page = args
        .record
        .filter(|_| plan.only.is_empty() && !plan.ours_only);
    let mut failed = Vec::new();
    for loads in args.loads {
        let (name, table) = match loads {
            Loads::Zookeeper => ("zookeeper", zookeeper::run(&plan, dir)),
            Loads::Ensemble => ("ensemble", ensemble::run(&plan, dir)),
            Loads::Kafka => ("kafka", kafka::run(&plan, dir)),
            Loads::Logs => ("logs", logs::run(&plan, dir)),
            Loads::Brokers => ("brokers", brokers::run(&plan, dir)),
            Loads::Steady => ("steady", steady::run(&plan, dir)),
            Loads::Security => ("security", security::run(&plan, dir)),
            Loads::Disk => ("disk", disk::run(&plan, dir)),
        };
        // The others have their tables nevertheless.
        let table = match table {
            Ok(table) => table,
            Err(error) => {
                eprintln!("{name}: {error:#}");
                failed.push(name);
                continue;
            }
        };
        if let Some(file) = &page {
            record::write(file, name, &table.text)?;
        }
        println!();
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}
