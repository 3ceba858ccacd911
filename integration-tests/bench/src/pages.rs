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

use crate::conditions::Outcome;
use crate::plan::Plan;
use crate::program::Program;
use crate::report::{Report, Row};
use crate::summary::{self, Bound, DETAILS, GROUP_GOALS, HEADLINES, Headline, TEMPORARY_GOALS};
use crate::{chart, scale, sensors, speed};

/// Paths in the repository.
pub const CSV: &str = "docs/reference/performance.csv";
const CHART: &str = "docs/reference/performance.svg";
const MANUAL: &str = "docs/reference/performance.md";
const GOALS: &str = "integration-tests/goals.md";
pub const FILES: [&str; 4] = [CSV, CHART, MANUAL, GOALS];

const GOALS_HEADER: &str =
    "| load | metric | as a multiple of | goal | ours | |\n| --- | --- | --- | --- | --- | --- |\n";

/// Returns the path and the content of each file that follows from a report.
pub fn render(root: &Path, report: &Report) -> Result<[(&'static str, String); 4]> {
    let temporary = TEMPORARY_GOALS.map(|goal| (goal.load, goal.metric));
    let manual = [
        ("headlines", labelled_table(report, &HEADLINES)),
        ("details", labelled_table(report, &DETAILS)),
        ("network", network_table(report)),
        ("speed", speed_table(report)),
        ("scale", scale::tables::published_costs(report)),
        ("temporary", table_next_to_kraft(report, temporary)),
    ];
    let goals = [("goals", goals(report, summary::has_load))];

    Ok([
        (CSV, report.to_csv()),
        (CHART, chart::draw(report)),
        (MANUAL, with_sections(root, MANUAL, &manual)?),
        (GOALS, with_sections(root, GOALS, &goals)?),
    ])
}

/// Replaces all published figures with those of one run, and the description of that run.
pub fn write(root: &Path, report: &Report, description: String) -> Result<()> {
    write_files(root, &render(root, report)?)?;

    let run = [("run", description)];
    write_files(root, &[(MANUAL, with_sections(root, MANUAL, &run)?)])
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

/// Returns a table with the throughput of each load across a network.
fn network_table(report: &Report) -> String {
    let programs = [Program::Ours, Program::Apache, Program::ApacheSynced];
    let titles = programs.map(Program::title_with_syncs).join(" | ");
    let mut table = format!("| {} | {titles} |\n|{}\n", speed::BYTE_RATE, " --- |".repeat(4));
    for row in speed::network::loads().filter_map(|load| report.row(load.name, speed::BYTE_RATE)) {
        let cells = programs.map(|program| row.cell(program, ""));
        let _ = writeln!(table, "| {} | {} |", row.load, cells.join(" | "));
    }
    table
}

/// Returns a table with a row for each load and program.
fn speed_table(report: &Report) -> String {
    let mut rows = String::new();
    for load in speed::LOOPBACK_LOADS {
        for program in [Program::Ours, Program::Apache, Program::Disk] {
            let cell = |metric| Some(report.row(load, metric)?.cell(program, ""));
            let cells: Option<Vec<_>> = speed::METRICS.into_iter().map(cell).collect();
            let has_run = |row: &Row| row.figure(program).is_some();
            if let Some(cells) = cells
                && report.row(load, speed::BYTE_RATE).is_some_and(has_run)
            {
                let title = program.title_with_syncs();
                let _ = writeln!(rows, "| {load} | {title} | {} |", cells.join(" | "));
            }
        }
    }
    if rows.is_empty() {
        return "The published run has not measured these loads.\n".to_owned();
    }

    let rule = " --- |".repeat(2 + speed::METRICS.len());
    format!("| load | broker | {} |\n|{rule}\n{rows}", speed::METRICS.join(" | "))
}

fn write_files(root: &Path, files: &[(&str, String)]) -> Result<()> {
    for (path, text) in files {
        fs::write(root.join(path), text).with_context(|| format!("cannot write {path}"))?;
    }
    Ok(())
}

fn labelled_table(report: &Report, headlines: &[Headline]) -> String {
    let programs = [Program::Ours, Program::Apache];
    let titles: Vec<_> = programs.iter().map(|program| program.title_with_syncs()).collect();
    let mut table =
        format!("| | {} |\n|{}\n", titles.join(" | "), " --- |".repeat(1 + titles.len()));
    for headline in headlines {
        if let Some(row) = report.row(headline.load, headline.metric) {
            let cells: Vec<_> = programs.iter().map(|&one| row.cell(one, headline.unit)).collect();
            let _ = writeln!(table, "| {} | {} |", headline.label, cells.join(" | "));
        }
    }
    table
}

/// Returns the table of the goals of some loads, apart from those of the large jobs.
pub fn goals(report: &Report, has_load: impl Fn(&str) -> bool) -> String {
    let mut table = GOALS_HEADER.to_owned();
    for goal in summary::goals().filter(|goal| has_load(goal.load)) {
        table +=
            &goal_line(report, goal.load, goal.metric, goal.next_to, Bound::AtMost(goal.limit));
    }
    for (load, multiple) in summary::throughput_goals().filter(|goal| has_load(goal.0)) {
        let apache = Some(Program::Apache);
        table += &goal_line(report, load, speed::BYTE_RATE, apache, Bound::AtLeast(multiple));
    }
    for (load, metric, bound) in GROUP_GOALS.into_iter().filter(|goal| has_load(goal.0)) {
        table += &goal_line(report, load, metric, Some(Program::Kraft), bound);
    }
    table
}

/// Returns the tables of the large jobs.
pub fn scale_tables(report: &Report) -> String {
    use scale::tables::{comparison, costs, goals};
    [costs(report), comparison(report), goals(report)].join("\n")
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

/// Returns a page with new contents for the named sections.
fn with_sections(root: &Path, path: &str, sections: &[(&str, String)]) -> Result<String> {
    let mut text =
        fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"))?;
    for (name, content) in sections {
        text = replaced(&text, name, content)
            .with_context(|| format!("{path} has no section {name}"))?;
    }
    Ok(text)
}

fn replaced(text: &str, name: &str, content: &str) -> Option<String> {
    let begin = format!("<!-- {name}: begin -->\n");
    let from = text.find(&begin)? + begin.len();
    let to = from + text[from..].find(&format!("<!-- {name}: end -->"))?;
    Some(format!("{}{content}{}", &text[..from], &text[to..]))
}

/// Describes when and where the figures were measured.
pub fn describe_run(plan: &Plan, commit: &str, outcome: &Outcome) -> String {
    let Plan { rounds, time, .. } = plan;
    let mut text = format!(
        "One run of `scripts/bench.sh` has measured all tables of this page on {}, with commit `{commit}`, in {rounds} rounds of {} s.\n\
         The sensors ran for {} s. {}\
         In each part of the run, other programs took at most {:.1} % of the machine, and a hypervisor withheld at most {:.1} %.\n",
        today(),
        time.as_secs_f64(),
        sensors::MEASURED_SECONDS,
        describe_machine(),
        outcome.foreign_load * 100.0,
        outcome.stolen * 100.0,
    );
    if !outcome.repeated.is_empty() {
        let _ =
            writeln!(text, "These parts needed a second attempt: {}.", outcome.repeated.join(", "));
    }
    text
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
    let java = java_version();
    format!("Servers and load share {cores} cores of {model}, with Linux {kernel} and {java}.\n")
}

/// Returns the name and the version of the JVM in `PATH`, such as "openjdk 25.0.3".
fn java_version() -> String {
    let Ok(output) = Command::new("java").arg("--version").output() else {
        return "an unknown JVM".to_owned();
    };
    let text = String::from_utf8_lossy(&output.stdout);
    Vec::from_iter(text.split_whitespace().take(2)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Sample;

    #[test]
    fn run_writes_a_copy_of_the_pages() {
        let copy = tempfile::tempdir().unwrap();
        for file in FILES {
            let path = copy.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::copy(harness::proc::repo_root().join(file), path).unwrap();
        }
        let mut report = Report::default();
        for row in &HEADLINES {
            report.put(row.load, row.metric, &[Sample::new(Program::Ours, 77.0, false)]);
        }

        write(copy.path(), &report, "the conditions\n".to_owned()).unwrap();

        let manual = fs::read_to_string(copy.path().join(MANUAL)).unwrap();
        assert_eq!(manual.matches("| 77 ").count(), HEADLINES.len());
        assert!(manual.contains("the conditions\n<!-- run: end"));
    }

    #[test]
    fn speed_table_has_only_measured_loads() {
        let mut report = Report::default();
        assert!(!speed_table(&report).contains('|'));

        for (metric, value) in speed::METRICS.into_iter().zip([10.0, 20.0, 30.0, 40.0]) {
            report.put(speed::ONE.paced, metric, &[Sample::new(Program::Ours, value, false)]);
        }
        let table = speed_table(&report);
        assert!(table.contains("| ours, synced | 10 | 20 | 30 | 40 |"), "{table}");
        assert_eq!(table.lines().count(), 3);
    }

    #[test]
    fn goal_without_a_row_is_listed_as_not_measured() {
        assert_eq!(
            goals(&Report::default(), |_| true).matches("not measured").count(),
            summary::goals().count() + summary::throughput_goals().count() + GROUP_GOALS.len()
        );
    }

    #[test]
    fn section_is_replaced_and_the_rest_stays() {
        let text = "head\n<!-- a: begin -->\nold\n<!-- a: end -->\ntail\n";
        let new = "head\n<!-- a: begin -->\nnew\n<!-- a: end -->\ntail\n";
        assert_eq!(replaced(text, "a", "new\n").as_deref(), Some(new));
        assert_eq!(replaced(text, "b", "new\n"), None);
    }
}
