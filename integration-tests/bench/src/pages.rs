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

use crate::chart;
use crate::plan::Plan;
use crate::program::Program;
use crate::report::{Report, rounded};
use crate::summary::{Bound, GOALS, GROUP_GOALS, HEADLINES};

/// Paths in the repository.
pub const CSV: &str = "docs/performance.csv";
const CHART: &str = "docs/performance.svg";
const MANUAL: &str = "docs/performance.md";
const METHOD: &str = "integration-tests/benchmarks.md";

/// Returns the path and the content of each file that follows from a report.
pub fn render(root: &Path, report: &Report) -> Result<[(&'static str, String); 4]> {
    Ok([
        (CSV, report.to_csv()),
        (CHART, chart::draw(report)),
        (MANUAL, with_section(root, MANUAL, "headlines", &headlines(report))?),
        (METHOD, with_section(root, METHOD, "goals", &goals(report))?),
    ])
}

pub fn write(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let write = |path: &str, text: String| {
        fs::write(root.join(path), text).with_context(|| format!("cannot write {path}"))
    };
    for (path, text) in render(root, report)? {
        write(path, text)?;
    }
    write(MANUAL, with_section(root, MANUAL, "run", &provenance(plan))?)
}

/// Writes the manual's section on Kafka 4's groups.
pub fn write_groups(root: &Path, plan: &Plan, report: &Report) -> Result<()> {
    let content = format!("{}\n{}", group_goals(report), provenance(plan));
    let text = with_section(root, MANUAL, "groups", &content)?;
    fs::write(root.join(MANUAL), text).with_context(|| format!("cannot write {MANUAL}"))
}

fn group_goals(report: &Report) -> String {
    let other = Program::Kraft.title();
    let mut table =
        format!("| load | metric | ours | {other} | ratio | goal |\n|{}\n", " --- |".repeat(6));
    for (load, metric, bound) in GROUP_GOALS {
        let Some(row) = report.row(load, metric) else {
            continue;
        };
        let medians = row.median(Program::Ours).zip(row.median(Program::Kraft));
        let ratio = medians.map_or(f64::NAN, |(ours, other)| ours / other);
        let (goal, is_met) = match bound {
            Bound::AtMost(limit) => (format!("at most {limit}"), ratio <= limit),
            Bound::AtLeast(limit) => (format!("at least {limit}"), ratio >= limit),
        };
        let verdict = if is_met { "met" } else { "missed" };
        let [ours, other] = [Program::Ours, Program::Kraft].map(|program| row.cell(program, ""));
        let _ = writeln!(
            table,
            "| {load} | {metric} | {ours} | {other} | {} | {goal}: {verdict} |",
            rounded(ratio)
        );
    }
    table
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

/// The goals whose loads have run.
pub fn goals(report: &Report) -> String {
    let mut table =
        "| load | metric | as a multiple of | goal | ours | |\n| --- | --- | --- | --- | --- | --- |\n"
            .to_owned();
    for goal in &GOALS {
        let Some(row) = report.row(goal.load, goal.metric) else {
            continue;
        };
        let other = goal.next_to.map_or(Some(1.0), |other| row.median(other));
        let (value, verdict) = match row.median(Program::Ours).zip(other) {
            Some((ours, other)) if ours / other <= goal.limit => (rounded(ours / other), "met"),
            Some((ours, other)) => (rounded(ours / other), "missed"),
            None => ("-".to_owned(), "not measured"),
        };
        let (load, metric, limit) = (goal.load, goal.metric, goal.limit);
        let other = goal.next_to.map_or("-", Program::title);
        let _ = writeln!(table, "| {load} | {metric} | {other} | {limit} | {value} | {verdict} |");
    }
    table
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

/// Describes when, where and with which build the figures were measured.
fn provenance(plan: &Plan) -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let model = cpu.lines().find_map(|line| line.strip_prefix("model name"));
    let model =
        model.map_or(std::env::consts::ARCH, |rest| rest.trim_start_matches([' ', '\t', ':']));
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = read("/proc/sys/kernel/osrelease");
    let kernel = kernel.trim().split('-').next().unwrap_or_default();
    let version = Command::new(plan.binaries.join("broker")).arg("--version").output();
    let version = version.map(|output| [output.stdout, output.stderr].concat()).unwrap_or_default();
    let version = String::from_utf8_lossy(&version);
    let now = LocalTime::from_millis(now_ms());
    format!(
        "Measured on {}-{:02}-{:02}, in {} rounds of {:?}: `{}`.\nServers and load share {cores} cores of {model}, with Linux {kernel}.\n",
        now.year,
        now.month,
        now.day,
        plan.rounds,
        plan.time,
        version.lines().find(|line| line.contains("commit")).unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_is_replaced_and_the_rest_stays() {
        let text = "head\n<!-- a: begin -->\nold\n<!-- a: end -->\ntail\n";
        let new = "head\n<!-- a: begin -->\nnew\n<!-- a: end -->\ntail\n";
        assert_eq!(replaced(text, "a", "new\n").as_deref(), Some(new));
        assert_eq!(replaced(text, "b", "new\n"), None);
    }
}
