//! Runs ours and Apache's servers in turn on the same loads, prints the figures and writes the manual's.
#![allow(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "a benchmark program, which makes the folder of its servers"
)]

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bench::pages;
use bench::plan::{Group, Plan};
use bench::report::{Report, table_header};
use clap::Parser;

/// Rounds that a figure of the manual needs.
const MIN_RECORDED_ROUNDS: usize = 5;

/// The options are those of scripts/bench.sh, whose --help describes them.
#[derive(Debug, Parser)]
struct Args {
    #[arg(long, default_value = "target/release")]
    binaries: PathBuf,
    #[arg(long)]
    baseline: Option<PathBuf>,
    #[arg(long, default_value_t = MIN_RECORDED_ROUNDS)]
    rounds: usize,
    #[arg(long, default_value = "1.5", value_parser = seconds)]
    seconds: Duration,
    #[arg(long, value_delimiter = ',')]
    loads: Vec<Group>,
    #[arg(long)]
    only: Vec<String>,
    #[arg(long)]
    ours_only: bool,
    #[arg(long, conflicts_with = "ours_only")]
    apache_only: bool,
    #[arg(long, default_value = "1")]
    shrink: NonZeroUsize,
    #[arg(long)]
    dir: Option<PathBuf>,
    /// the repository whose pages a whole run writes
    #[arg(long)]
    record: Option<PathBuf>,
}

fn seconds(text: &str) -> Result<Duration> {
    Ok(Duration::try_from_secs_f64(text.parse()?)?)
}

fn main() -> Result<()> {
    let args = Args::parse();
    ensure!(args.rounds > 0, "--rounds must be at least 1");
    let parent = args.dir.unwrap_or_else(std::env::temp_dir);
    // Of its own: the data of an earlier run would be served again.
    let dir = std::fs::create_dir_all(&parent)
        .and_then(|()| tempfile::Builder::new().prefix("bench").tempdir_in(&parent))
        .with_context(|| format!("no folder can be made in {}", parent.display()))?;
    let plan = Plan {
        binaries: args.binaries,
        baseline: args.baseline,
        rounds: args.rounds,
        time: args.seconds,
        groups: args.loads,
        only: args.only,
        ours_only: args.ours_only,
        apache_only: args.apache_only,
        shrink: args.shrink,
    };
    println!("{}", table_header());
    let mut report = Report::default();
    let failed = bench::run(&plan, dir.path(), &mut report);
    if !matches!(plan.groups[..], [Group::Scrub | Group::Scale | Group::Temporary]) {
        println!("\n{}", pages::goals(&report));
    }
    if plan.groups.contains(&Group::Scrub) {
        println!("\n{}", pages::scrub_goals(&report));
    }
    if plan.groups.contains(&Group::Scale) {
        println!("\n{}", pages::scale_tables(&report));
    }

    // A load that has failed does not cost the results of the others.
    if let Some(root) = args.record {
        record(&root, &plan, &report)?;
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    ensure!(!report.rows.is_empty(), "no load has such a name");
    Ok(())
}

/// Writes the pages, if the plan is one whose results they show.
fn record(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    if report.rows.is_empty() || plan.shrink.get() > 1 {
        return Ok(());
    }

    let has_both_sides = !plan.ours_only && !plan.apache_only;
    let is_whole = plan.only.is_empty() && has_both_sides && plan.rounds >= MIN_RECORDED_ROUNDS;
    match plan.groups[..] {
        [] if is_whole => pages::write(root, plan, report),
        [Group::Groups] if is_whole => pages::write_groups(root, plan, report),
        [Group::Scrub] if is_whole => pages::write_scrub(root, plan, report),
        [Group::Tails] if is_whole => pages::write_tails(root, plan, report),
        [Group::Temporary] if is_whole => pages::write_temporary(root, plan, report),
        [Group::Scale] => pages::write_scale(root, plan, report),
        _ => Ok(()),
    }
}
