//! Reports how far back the records of each log directory reach, and when its disk is full.

use std::collections::BTreeSet;

use broker_common::config::DiskLimit;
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
    dirs.filter_map(outlook_finding).chain(check_exemptions(facts)).collect()
}

/// Finds entries of the exempt topics that protect nothing.
fn check_exemptions(facts: &Facts) -> Option<Finding> {
    const KEY: &str = "log.dir.limit.exempt.topics";

    let kafka = facts.kafka().filter(|_| facts.restart.is_none())?;
    let entries =
        kafka.settings.values().filter_map(|set| set.get(KEY)).flat_map(|list| list.split(','));
    let is_used = |entry| {
        ["", "*"].contains(&entry)
            || kafka.topics.iter().any(|topic| DiskLimit::matches(entry, &topic.name))
    };

    let mut unused = BTreeSet::from_iter(entries);
    unused.retain(|entry| !is_used(*entry));
    let names = Vec::from_iter(unused).join(", ");
    let command = "correct the entry, unless you will create such a topic";
    (!names.is_empty()).then(|| {
        Rule::DiskOutlook.finding(
            Level::Warning,
            format!("no topic matches {names} in {KEY}"),
            command,
        )
    })
}

fn outlook_finding(dir: &LogDir) -> Option<Finding> {
    let outlook = dir.outlook?;
    let reach = format_duration(outlook.reach_ms?);
    let end = match outlook.full_in_ms {
        None => "does not fill".to_owned(),
        Some(0) => "is full now".to_owned(),
        Some(ms) => format!("is full in {}", format_duration(ms)),
    };
    let mut sentence = format!(
        "the oldest records in {} of broker {} reach back {reach}, and at their rates the disk {end}",
        dir.path, dir.broker
    );
    if let Some((bytes, ms)) = outlook.limit_bytes.zip(outlook.limited_reach_ms) {
        sentence += &format!(
            ". log.dir.limit is {}, and the most shortened log reaches back {}",
            format_size(bytes),
            format_duration(ms)
        );
    }

    if outlook.shorter_leaders > 0 {
        sentence += &format!(
            ". The broker leads {} whose older records only other replicas have",
            format_count(outlook.shorter_leaders, "partition")
        );
    }

    let (level, command) = match (outlook.limit_bytes, outlook.full_in_ms) {
        (Some(_), Some(ms)) => (
            if ms < MIN_LASTING_MS { Level::Warning } else { Level::Note },
            "add a disk, or protect fewer records: shorten the retention of any exempt topics, and lower log.dir.limit.min.age.ms if it is set",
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
