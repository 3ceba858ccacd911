//! Runs ours and Apache's servers in turn on the same loads, prints the figures and writes the manual's.
#![allow(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "a benchmark program, which makes the folder of its servers"
)]

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bench::conditions::{check_machine, check_quiet, publishable_commit};
use bench::pages;
use bench::plan::{Group, MIN_PUBLISHED_ROUNDS, Plan};
use bench::report::{Report, table_header};
use clap::Parser;

/// The options are those of scripts/bench.sh, whose --help describes them.
#[derive(Debug, Parser)]
struct Args {
    #[arg(long, default_value = "target/release")]
    binaries: PathBuf,
    #[arg(long)]
    baseline: Option<PathBuf>,
    #[arg(long, default_value_t = MIN_PUBLISHED_ROUNDS)]
    rounds: usize,
    #[arg(long, default_value = "1", value_parser = seconds)]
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

    let mut publication = None;
    if let Some(root) = args.record.filter(|_| plan.is_whole()) {
        match publishable_commit(&root, &plan.binaries, &pages::FILES) {
            Ok(commit) => publication = Some((root, commit)),
            Err(reason) => println!("The pages will stay as they are, because {reason:#}.\n"),
        }
    }

    if plan.is_whole() {
        check_machine(dir.path()).context("the run would fail; choose other loads with --loads")?;
    }
    if let Some((root, commit)) = &publication {
        pages::render(root, &Report::default())?;
        check_quiet()
            .context("the pages need a quiet machine; --rounds 4 measures without them")?;
        println!("This run will write the pages, for commit {commit}.\n");
    }

    println!("{}", table_header());
    let (report, outcome) = bench::run(&plan, dir.path(), publication.is_some());
    let has_run = |load: &str| report.rows.iter().any(|row| row.load == load);
    println!("\n{}", pages::goals(&report, has_run));
    if plan.groups.contains(&Group::Scale) {
        println!("{}", pages::scale_tables(&report));
    }

    if let Some((root, commit)) = publication {
        let description = pages::describe_run(&plan, &commit, &outcome);
        println!("{description}");
        outcome.check().context("the pages are not written")?;
        pages::write(&root, &report, description)?;
    }
    ensure!(outcome.failed.is_empty(), "failed: {}", outcome.failed.join(", "));
    ensure!(!report.rows.is_empty(), "no load has such a name");
    Ok(())
}
