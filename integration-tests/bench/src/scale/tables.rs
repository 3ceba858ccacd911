//! The tables of the jobs' costs and of their goals. A job that has reached its time limit gives only a lower bound.

use std::fmt::Write as _;

use super::jobs::{self, Job};
use super::meter::{CPU, CPU_OF_TENTH, MEMORY, SECONDS};
use super::{SEPARATE_STAGES, SHARED_STAGES};
use crate::program::Program;
use crate::report::{Report, Sample, rounded};

const MAX_CPU_GROWTH: f64 = 15.0;
/// Limits as multiples of Apache's values.
const MAX_TIME_SHARE: f64 = 1.0;
const MAX_CPU_SHARE: f64 = 0.5;
const MAX_POWER_CUT_TIME_SHARE: f64 = 1.0 / 3.0;
const MAX_BROKER_MB: f64 = 120.0;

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

fn find(report: &Report, job: Job, metric: &str, program: Program) -> Option<Sample> {
    report.row(job.name, metric)?.samples.iter().find(|sample| sample.program == program).copied()
}

/// Returns whether the tables have columns for Apache's servers.
fn has_apache(report: &Report) -> bool {
    cluster_jobs().any(|job| find(report, job, SECONDS, Program::Apache).is_some())
}

fn table_of(heads: &[String], rows: &[Vec<String>]) -> String {
    let mut table = format!("| {} |\n|{}\n", heads.join(" | "), " --- |".repeat(heads.len()));
    for row in rows {
        let _ = writeln!(table, "| {} |", row[..heads.len()].join(" | "));
    }
    table
}

/// The time and the CPU time of each job at its full size.
pub(crate) fn costs(report: &Report) -> String {
    let mut columns = vec![
        ("ours: seconds", SECONDS, Program::Ours),
        ("Apache's 3.9: seconds", SECONDS, Program::Apache),
        ("ours: CPU seconds", CPU, Program::Ours),
        ("Apache's 3.9: CPU seconds", CPU, Program::Apache),
    ];
    columns.retain(|(_, _, program)| *program == Program::Ours || has_apache(report));
    let mut heads = vec!["job".to_owned()];
    heads.extend(columns.iter().map(|(head, _, _)| (*head).to_owned()));

    let mut rows = Vec::new();
    for job in cluster_jobs().chain(other_jobs()) {
        let mut cells = vec![job.name.to_owned()];
        for &(_, metric, program) in &columns {
            cells.push(match find(report, job, metric, program) {
                Some(cost) if cost.is_behind => format!("more than {}", cost.value.floor()),
                Some(cost) => rounded(cost.value),
                None => NOT_MEASURED.to_owned(),
            });
        }
        rows.push(cells);
    }
    table_of(&heads, &rows)
}

pub(crate) fn goals(report: &Report) -> String {
    let ours = |job, metric| find(report, job, metric, Program::Ours);
    let growth = |job| judge(ours(job, CPU), ours(job, CPU_OF_TENTH), MAX_CPU_GROWTH);
    let share = |job, metric, limit| {
        judge(ours(job, metric), find(report, job, metric, Program::Apache), limit)
    };

    let mut heads = vec!["job".to_owned()];
    heads.push(format!("CPU / CPU at a tenth of the size, at most {MAX_CPU_GROWTH}"));
    if has_apache(report) {
        heads.push(format!("time / Apache's, at most {MAX_TIME_SHARE}"));
        heads.push(format!("CPU / Apache's, at most {MAX_CPU_SHARE}"));
    }

    let mut rows = Vec::new();
    for job in cluster_jobs() {
        let time = share(job, SECONDS, MAX_TIME_SHARE);
        let cpu = share(job, CPU, MAX_CPU_SHARE);
        rows.push(vec![job.name.to_owned(), growth(job), time, cpu]);
    }
    for job in other_jobs() {
        rows.push(vec![job.name.to_owned(), growth(job), "-".to_owned(), "-".to_owned()]);
    }
    let table = table_of(&heads, &rows);

    let power_cut = share(jobs::POWER_CUT, SECONDS, MAX_POWER_CUT_TIME_SHARE);
    let megabyte = Sample::new(Program::Ours, 1.0, false);
    let memory = judge(ours(jobs::ONE_BROKER, MEMORY), Some(megabyte), MAX_BROKER_MB);
    format!(
        "{table}\n| job | goal | ours |\n| --- | --- | --- |\n\
         | {} | time / Apache's, at most {MAX_POWER_CUT_TIME_SHARE:.2} | {power_cut} |\n\
         | {} | resident MB, at most {MAX_BROKER_MB} | {memory} |\n",
        jobs::POWER_CUT.name,
        jobs::ONE_BROKER.name,
    )
}

/// Returns `ours` as a multiple of `other`, and whether that is within the limit.
fn judge(ours: Option<Sample>, other: Option<Sample>, limit: f64) -> String {
    let (Some(ours), Some(other)) = (ours, other) else {
        return NOT_MEASURED.to_owned();
    };
    if ours.is_behind {
        return "did not end: missed".to_owned();
    }

    let ratio = ours.value / other.value;
    if other.is_behind {
        let verdict = if ratio <= limit { "met" } else { "unknown" };
        return format!("less than {ratio:.2}: {verdict}");
    }

    let verdict = if ratio <= limit { "met" } else { "missed" };
    format!("{ratio:.2}: {verdict}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_at_its_time_limit_gives_only_a_bound() {
        let ended = |value| Some(Sample::new(Program::Ours, value, false));
        let late = |value| Some(Sample::new(Program::Ours, value, true));

        assert_eq!(judge(ended(30.0), ended(120.0), 0.5), "0.25: met");
        assert_eq!(judge(ended(90.0), ended(120.0), 0.5), "0.75: missed");
        assert_eq!(judge(ended(30.0), late(120.0), 0.5), "less than 0.25: met");
        assert_eq!(judge(ended(90.0), late(120.0), 0.5), "less than 0.75: unknown");
        assert_eq!(judge(late(30.0), late(120.0), 0.5), "did not end: missed");
        assert_eq!(judge(ended(30.0), None, 0.5), NOT_MEASURED);
    }
}
