//! The files that a run writes into the repository. In a page it replaces the sections between two comments, and leaves the
//! text around them.

#![allow(clippy::disallowed_methods, reason = "reads and writes the pages")]

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::process::clock::now_ms;

use crate::plan::Plan;
use crate::program::Program;
use crate::report::Report;
use crate::summary::{Bound, GOALS, GROUP_GOALS, Goal, HEADLINES, SCRUB_GOALS, TEMPORARY_GOALS};
use crate::{chart, scale, tails};

/// Paths in the repository.
pub const CSV: &str = "docs/reference/performance.csv";
pub const SCALE_CSV: &str = "integration-tests/scale.csv";
const CHART: &str = "docs/reference/performance.svg";
const MANUAL: &str = "docs/reference/performance.md";
const METHOD: &str = "integration-tests/benchmarks.md";

const GOALS_HEADER: &str =
    "| load | metric | as a multiple of | goal | ours | |\n| --- | --- | --- | --- | --- | --- |\n";

/// Returns the path and the content of each file that follows from a report.
pub fn render(root: &Path, report: &Report) -> Result<[(&'static str, String); 4]> {
    Ok([
        (CSV, report.to_csv()),
        (CHART, chart::draw(report)),
        (MANUAL, with_section(root, MANUAL, "headlines", &headlines(report))?),
        (METHOD, with_section(root, METHOD, "goals", &goals(report))?),
    ])
}

/// Returns the path and the content of each file that follows from a report of `--loads scale`.
pub fn render_scale(root: &Path, report: &Report) -> Result<[(&'static str, String); 3]> {
    Ok([
        (SCALE_CSV, report.to_csv()),
        (MANUAL, with_section(root, MANUAL, "scale", &scale::tables::costs(report))?),
        (METHOD, with_section(root, METHOD, "scale", &scale::tables::goals(report))?),
    ])
}

pub fn write(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    write_files(root, &render(root, report)?)?;
    write_section(root, MANUAL, "tails", &describe_run(&tails::with_long_rounds(plan)))?;
    write_section(root, MANUAL, "run", &describe_run(plan))?;
    write_section(root, METHOD, "build", &describe_build(plan))
}

/// Writes the sections on Kafka 4's groups: the values into the manual, and the goals next to the method.
pub fn write_groups(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let values = table_next_to_kraft(report, GROUP_GOALS.map(|(load, metric, _)| (load, metric)));
    let mut goals = GOALS_HEADER.to_owned();
    for (load, metric, bound) in GROUP_GOALS {
        goals += &goal_line(report, load, metric, Some(Program::Kraft), bound);
    }
    write_section(root, MANUAL, "groups", &format!("{values}\n{}", describe_run(plan)))?;
    write_section(root, METHOD, "groups", &format!("{goals}\n{}", describe_build(plan)))
}

/// Writes the sections on a node for tests: the values into the manual, and the goals next to the method.
pub fn write_temporary(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let values = table_next_to_kraft(report, TEMPORARY_GOALS.map(|goal| (goal.load, goal.metric)));
    let run =
        format!("Measured on {}, in {} rounds.\n{}", today(), plan.rounds, describe_machine());
    write_section(root, MANUAL, "temporary", &format!("{values}\n{run}"))?;

    let goals = goal_table(report, &TEMPORARY_GOALS);
    write_section(root, METHOD, "temporary", &format!("{goals}\n{}", describe_build(plan)))
}

/// Returns a table with a row for each load and metric.
fn table_next_to_kraft<const N: usize>(report: &Report, rows: [(&str, &str); N]) -> String {
    let other = Program::Kraft.title();
    let mut table = format!("| load | metric | ours | {other} |\n|{}\n", " --- |".repeat(4));
    for (load, metric) in rows {
        if let Some(row) = report.row(load, metric) {
            let cells = [Program::Ours, Program::Kraft].map(|program| row.cell(program, ""));
            let _ = writeln!(table, "| {load} | {metric} | {} |", cells.join(" | "));
        }
    }
    table
}

/// Writes the goals of the scrub next to the method.
pub fn write_scrub(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let run = describe_run(plan) + &describe_build(plan);
    write_section(root, METHOD, "scrub", &format!("{}\n{run}", scrub_goals(report)))
}

/// Replaces the rows of the long rounds, and keeps the other recorded rows.
pub fn write_tails(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let report = merge_with_recorded(root, CSV, report)?;
    write_files(root, &render(root, &report)?)?;
    write_section(root, MANUAL, "tails", &describe_run(&tails::with_long_rounds(plan)))
}

/// Replaces the results of the programs and jobs that have run, and keeps the other recorded ones.
pub fn write_scale(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let report = merge_with_recorded(root, SCALE_CSV, report)?;
    write_files(root, &render_scale(root, &report)?)?;

    let run = format!("were measured on {}.\n{}", today(), describe_machine());
    if !plan.apache_only {
        let text = format!("Our servers {run}{}", describe_build(plan));
        write_section(root, METHOD, "scale, ours", &text)?;
    }
    if !plan.ours_only {
        write_section(root, METHOD, "scale, Apache's", &format!("Apache's servers {run}"))?;
    }
    Ok(())
}

fn merge_with_recorded(root: &Path, path: &str, report: &Report) -> Result<Report> {
    let text =
        fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"))?;

    let mut merged = Report::from_csv(&text)?;
    for row in &report.rows {
        merged.put(&row.load, &row.metric, &row.samples);
    }
    Ok(merged)
}

fn write_files(root: &Path, files: &[(&str, String)]) -> Result<()> {
    for (path, text) in files {
        fs::write(root.join(path), text).with_context(|| format!("cannot write {path}"))?;
    }
    Ok(())
}

fn headlines(report: &Report) -> String {
    let programs = [Program::Ours, Program::Apache, Program::Kraft];
    let titles = programs.map(Program::title).join(" | ");
    let mut table = format!("| | {titles} |\n| --- | --- | --- | --- |\n");
    for headline in &HEADLINES {
        if let Some(row) = report.row(headline.load, headline.metric) {
            let cells = programs.map(|program| row.cell(program, headline.unit));
            let _ = writeln!(table, "| {} | {} |", headline.label, cells.join(" | "));
        }
    }
    table
}

/// The table of all goals of a run without options.
pub fn goals(report: &Report) -> String {
    goal_table(report, &GOALS)
}

/// The table of the goals of `--loads scrub`.
pub fn scrub_goals(report: &Report) -> String {
    goal_table(report, &SCRUB_GOALS)
}

/// The tables of `--loads scale`.
pub fn scale_tables(report: &Report) -> String {
    format!("{}\n{}", scale::tables::costs(report), scale::tables::goals(report))
}

fn goal_table(report: &Report, goals: &[Goal]) -> String {
    let lines = goals.iter().map(|goal| {
        goal_line(report, goal.load, goal.metric, goal.next_to, Bound::AtMost(goal.limit))
    });
    format!("{GOALS_HEADER}{}", lines.collect::<String>())
}

fn goal_line(
    report: &Report,
    load: &str,
    metric: &str,
    next_to: Option<Program>,
    bound: Bound,
) -> String {
    let median = |program| report.row(load, metric)?.median(program);
    let medians = median(Program::Ours).zip(next_to.map_or(Some(1.0), median));
    let (goal, allowed) = match bound {
        Bound::AtMost(limit) => (format!("at most {limit}"), 0.0..=limit),
        Bound::AtLeast(limit) => (format!("at least {limit}"), limit..=f64::INFINITY),
    };
    let result = match medians.map(|(ours, other)| ours / other) {
        Some(value) if allowed.contains(&value) => format!("{value:.2} | met"),
        Some(value) => format!("{value:.2} | missed"),
        None => "- | not measured".to_owned(),
    };
    format!("| {load} | {metric} | {} | {goal} | {result} |\n", next_to.map_or("-", Program::title))
}

fn write_section(root: &Path, path: &str, name: &str, content: &str) -> Result<()> {
    let text = with_section(root, path, name, content)?;
    write_files(root, &[(path, text)])
}

fn with_section(root: &Path, path: &str, name: &str, content: &str) -> Result<String> {
    let text =
        fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"))?;
    replaced(&text, name, content).with_context(|| format!("{path} has no section {name}"))
}

fn replaced(text: &str, name: &str, content: &str) -> Option<String> {
    let begin = format!("<!-- {name}: begin -->\n");
    let from = text.find(&begin)? + begin.len();
    let to = from + text[from..].find(&format!("<!-- {name}: end -->"))?;
    Some(format!("{}{content}{}", &text[..from], &text[to..]))
}

fn describe_build(plan: &Plan) -> String {
    let version = Command::new(plan.binaries.join("broker")).arg("--version").output();
    let version = version.map(|output| [output.stdout, output.stderr].concat()).unwrap_or_default();
    let version = String::from_utf8_lossy(&version);
    let version = version.lines().find(|line| line.contains("commit")).unwrap_or("unknown");
    format!("The measured build is `{version}`.\n")
}

/// Describes when and where the figures were measured.
fn describe_run(plan: &Plan) -> String {
    let Plan { rounds, time, .. } = plan;
    format!("Measured on {}, in {rounds} rounds of {time:?}.\n{}", today(), describe_machine())
}

fn today() -> String {
    let now = LocalTime::from_millis(now_ms());
    format!("{}-{:02}-{:02}", now.year, now.month, now.day)
}

fn describe_machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let model = cpu.lines().find_map(|line| line.strip_prefix("model name"));
    let model =
        model.map_or(std::env::consts::ARCH, |rest| rest.trim_start_matches([' ', '\t', ':']));
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = read("/proc/sys/kernel/osrelease");
    let kernel = kernel.trim().split('-').next().unwrap_or_default();
    format!("Servers and load share {cores} cores of {model}, with Linux {kernel}.\n",)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_the_sections_that_a_run_writes() {
        for (path, name) in [
            (MANUAL, "run"),
            (MANUAL, "groups"),
            (METHOD, "build"),
            (METHOD, "groups"),
            (METHOD, "scrub"),
            (MANUAL, "temporary"),
            (METHOD, "temporary"),
            (MANUAL, "tails"),
            (METHOD, "scale, ours"),
            (METHOD, "scale, Apache's"),
        ] {
            with_section(harness::proc::repo_root(), path, name, "").unwrap();
        }
    }

    #[test]
    fn goal_without_a_row_is_listed_as_not_measured() {
        assert_eq!(goals(&Report::default()).matches("not measured").count(), GOALS.len());
    }

    #[test]
    fn section_is_replaced_and_the_rest_stays() {
        let text = "head\n<!-- a: begin -->\nold\n<!-- a: end -->\ntail\n";
        let new = "head\n<!-- a: begin -->\nnew\n<!-- a: end -->\ntail\n";
        assert_eq!(replaced(text, "a", "new\n").as_deref(), Some(new));
        assert_eq!(replaced(text, "b", "new\n"), None);
    }
}
