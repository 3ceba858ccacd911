//! Reports how far back the records of each log directory reach, and when its disk is full.

use proto_runtime::format::text::{format_count, format_duration, format_size};
use proto_status::doctor::facts::{DAY_MS, Facts, LogDir};
use proto_status::findings::{Finding, Level, Rule};

/// A disk that fills sooner in spite of its limit is a warning. Without a limit, `disk-plan` warns.
const MIN_LASTING_MS: u64 = 30 * DAY_MS as u64;

pub(super) fn check_outlooks(facts: &Facts) -> Vec<Finding> {
    let dirs = facts
        .kafka()
        .filter(|_| facts.restart.is_none())
        .into_iter()
        .flat_map(|kafka| &kafka.log_dirs);
    dirs.filter_map(outlook_finding).collect()
}

fn outlook_finding(dir: &LogDir) -> Option<Finding> {
    let outlook = dir.outlook?;
    let reach = format_duration(outlook.reach_ms?);
    let end = outlook
        .full_in_ms
        .map_or("does not fill".to_owned(), |ms| format!("is full in {}", format_duration(ms)));
    let mut sentence = format!(
        "the records in {} of broker {} reach back {reach}, and at their rates the disk {end}",
        dir.path, dir.broker
    );
    if let Some((bytes, ms)) = outlook.limit_bytes.zip(outlook.limited_reach_ms) {
        sentence += &format!(
            ". log.dir.limit ({}) leaves {} of the logs that it shortens",
            format_size(bytes),
            format_duration(ms)
        );
    }
    if outlook.shorter_leaders > 0 {
        sentence += &format!(
            ". It leads {} whose older records only other replicas have",
            format_count(outlook.shorter_leaders, "partition")
        );
    }
    let (level, command) = match (outlook.limit_bytes, outlook.full_in_ms) {
        (Some(_), Some(ms)) => (
            if ms < MIN_LASTING_MS { Level::Warning } else { Level::Note },
            "add a disk, lower log.dir.limit.min.age.ms, or shorten the retention of log.dir.limit.exempt.topics",
        ),
        (None, Some(_)) => {
            (Level::Note, "to have the oldest records deleted before that, set log.dir.limit=80%")
        }
        _ if outlook.shorter_leaders > 0 => (
            Level::Note,
            "if consumers need those records, let the broker with the largest disk lead",
        ),
        _ => (Level::Note, "no action is needed"),
    };
    Some(Rule::DiskOutlook.finding(level, sentence, command))
}
