//! The tables of the jobs' costs and of their goals.

use std::fmt::Write as _;

use super::jobs::{self, Job};
use super::meter::{CPU, CPU_OF_TENTH, MEMORY, SECONDS, SECONDS_OF_TENTH};
use super::{PUBLISHED_JOBS, SEPARATE_STAGES, SHARED_STAGES};
use crate::program::Program;
use crate::report::{Report, rounded};

const MAX_CPU_GROWTH: f64 = 15.0;
/// Limits as multiples of Apache's values.
const MAX_TIME_SHARE: f64 = 1.0;
const MAX_CPU_SHARE: f64 = 0.5;
const MAX_POWER_CUT_TIME_SHARE: f64 = 1.0 / 3.0;
const MAX_BROKER_MB: f64 = 120.0;

const COST_COLUMNS: [(&str, &str, Program); 3] = [
    ("seconds", SECONDS, Program::Ours),
    ("CPU seconds", CPU, Program::Ours),
    ("MB of the largest server", MEMORY, Program::Ours),
];

const NOT_MEASURED: &str = "not measured";

/// Returns the jobs on 12,000 partitions with three replicas.
fn cluster_jobs() -> impl Iterator<Item = Job> {
    let shared = SHARED_STAGES.into_iter().flat_map(|stage| stage.jobs).copied();
    std::iter::once(jobs::CREATE).chain(shared)
}

fn other_jobs() -> impl Iterator<Item = Job> {
    let separate = SEPARATE_STAGES.into_iter().flat_map(|stage| stage.jobs).copied();
    separate.filter(|job| job.name != jobs::CREATE.name)
}

fn find(report: &Report, job: Job, metric: &str, program: Program) -> Option<f64> {
    report.row(job.name, metric)?.median(program)
}

fn table_of(heads: &[String], rows: &[Vec<String>]) -> String {
    let mut table = format!("| {} |\n|{}\n", heads.join(" | "), " --- |".repeat(heads.len()));
    for row in rows {
        let _ = writeln!(table, "| {} |", row.join(" | "));
    }
    table
}

/// The cost of each job at its full size.
pub(crate) fn costs(report: &Report) -> String {
    values(report, "job", cluster_jobs().chain(other_jobs()), &COST_COLUMNS)
}

/// The rows of [`costs`] that the manual shows.
pub(crate) fn published_costs(report: &Report) -> String {
    values(report, "job", PUBLISHED_JOBS.into_iter(), &COST_COLUMNS)
}

/// The jobs that both sides run, at a tenth of their size.
pub(crate) fn comparison(report: &Report) -> String {
    let columns = [
        ("ours: seconds", SECONDS_OF_TENTH, Program::Ours),
        ("Apache's 3.9: seconds", SECONDS_OF_TENTH, Program::Apache),
        ("ours: CPU seconds", CPU_OF_TENTH, Program::Ours),
        ("Apache's 3.9: CPU seconds", CPU_OF_TENTH, Program::Apache),
    ];
    let jobs =
        cluster_jobs().filter(|&job| find(report, job, CPU_OF_TENTH, Program::Apache).is_some());
    values(report, "job, with a tenth of each count", jobs, &columns)
}

/// Returns a table whose columns each have a head, a metric and a program.
fn values(
    report: &Report,
    title: &str,
    jobs: impl Iterator<Item = Job>,
    columns: &[(&str, &str, Program)],
) -> String {
    let mut heads = vec![title.to_owned()];
    heads.extend(columns.iter().map(|(head, _, _)| (*head).to_owned()));

    let mut rows = Vec::new();
    for job in jobs {
        let mut cells = vec![job.name.to_owned()];
        for &(_, metric, program) in columns {
            cells.push(find(report, job, metric, program).map_or(NOT_MEASURED.to_owned(), rounded));
        }
        rows.push(cells);
    }
    table_of(&heads, &rows)
}

pub(crate) fn goals(report: &Report) -> String {
    let ours = |job, metric| find(report, job, metric, Program::Ours);
    let share = |job, metric, limit| {
        judge(ours(job, metric), find(report, job, metric, Program::Apache), limit)
    };

    let heads = [
        "job".to_owned(),
        format!("CPU / CPU at a tenth of the size, at most {MAX_CPU_GROWTH}"),
        format!("time / Apache's, at most {MAX_TIME_SHARE}"),
        format!("CPU / Apache's, at most {MAX_CPU_SHARE}"),
    ];
    let mut rows = Vec::new();
    for job in cluster_jobs().chain(other_jobs()).filter(|job| job.name != jobs::IDLE.name) {
        let growth = judge(ours(job, CPU), ours(job, CPU_OF_TENTH), MAX_CPU_GROWTH);
        let time = share(job, SECONDS_OF_TENTH, MAX_TIME_SHARE);
        let cpu = share(job, CPU_OF_TENTH, MAX_CPU_SHARE);
        rows.push(vec![job.name.to_owned(), growth, time, cpu]);
    }
    let table = table_of(&heads, &rows);

    let power_cut = share(jobs::POWER_CUT, SECONDS_OF_TENTH, MAX_POWER_CUT_TIME_SHARE);
    let memory = judge(ours(jobs::ONE_BROKER, MEMORY), Some(1.0), MAX_BROKER_MB);
    format!(
        "{table}\n| job | goal | ours |\n| --- | --- | --- |\n\
         | {} | time / Apache's, at most {MAX_POWER_CUT_TIME_SHARE:.2} | {power_cut} |\n\
         | {} | resident MB, at most {MAX_BROKER_MB} | {memory} |\n",
        jobs::POWER_CUT.name,
        jobs::ONE_BROKER.name,
    )
}

/// Returns `ours` as a multiple of `other`, and whether that is within the limit.
fn judge(ours: Option<f64>, other: Option<f64>, limit: f64) -> String {
    let (Some(ours), Some(other)) = (ours, other) else {
        return NOT_MEASURED.to_owned();
    };

    let ratio = ours / other;
    let verdict = if ratio <= limit { "met" } else { "missed" };
    format!("{ratio:.2}: {verdict}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goal_needs_both_figures() {
        assert_eq!(judge(Some(30.0), Some(120.0), 0.5), "0.25: met");
        assert_eq!(judge(Some(90.0), Some(120.0), 0.5), "0.75: missed");
        assert_eq!(judge(Some(30.0), None, 0.5), NOT_MEASURED);
    }
}
