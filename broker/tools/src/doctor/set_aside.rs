//! Finds the records that the brokers of this machine have cut from their logs and have kept.

use std::collections::BTreeMap;
use std::path::Path;

use broker_common::config::keys;
use broker_common::names::is_internal;
use broker_common::set_aside;
use proto::escape::{name_or, shell_word};
use proto_runtime::format::text::{format_count, format_size, format_time};
use proto_runtime::process::clock::now_ms;
use proto_status::doctor::facts::{ConfigFile, Facts, SetAside};
use proto_status::findings::{Finding, Level, Rule};
use proto_status::tool::DEFAULT_LOG_DIR;

const MAX_AGE_KEY: &str = "log.set.aside.ms";
/// Committed cuts of one machine that get a finding of their own.
const MAX_NAMED_CUTS: usize = 20;

pub(super) fn list_log_dirs(file: &ConfigFile) -> Vec<String> {
    let mut log_dirs: Vec<String> = file.data_folders().into_iter().map(|(_, dir)| dir).collect();
    if log_dirs.is_empty() {
        log_dirs.push(DEFAULT_LOG_DIR.to_owned());
    }
    log_dirs
}

/// Lists the cuts in the log directories of a `server.properties`, as far as this user can read them.
pub(super) fn read_set_aside(file: &ConfigFile) -> Vec<SetAside> {
    let default = || keys::broker_key(MAX_AGE_KEY)?.default?.parse().ok();
    let max_age_ms: i64 = file.number(MAX_AGE_KEY).or_else(default).unwrap_or(0);
    let mut found = Vec::new();
    for log_dir in list_log_dirs(file) {
        let folders = set_aside::partition_folders(Path::new(&log_dir)).unwrap_or_default();
        for (partition, folder) in folders {
            for cut in set_aside::list(&folder).unwrap_or_default() {
                // The broker stores the age only from time to time, but has not run for longer than the clock shows.
                let left_ms = max_age_ms.saturating_sub_unsigned(cut.kept_ms);
                let by_age = now_ms().saturating_add(left_ms);
                let until_ms = by_age.min(cut.time_ms.saturating_add(max_age_ms)).max(now_ms());
                found.push(SetAside {
                    log_dir: log_dir.clone(),
                    path: cut.path.display().to_string(),
                    topic: partition.topic.to_string(),
                    partition: partition.partition,
                    offsets: cut.describe_offsets(),
                    time_ms: cut.time_ms,
                    reason: cut.reason().to_owned(),
                    bytes: cut.bytes,
                    is_committed: cut.is_committed(),
                    kept_until_ms: cut.number.map(|_| until_ms),
                });
            }
        }
    }
    found
}

fn committed_finding(facts: &Facts, cut: &SetAside) -> Finding {
    let SetAside { topic, partition, offsets, reason, .. } = cut;
    let until = match cut.kept_until_ms {
        Some(ms) => format!("until {} or later", format_time(ms)),
        None => "until you remove that file".to_owned(),
    };
    let size = format_size(cut.bytes);
    let time = format_time(cut.time_ms);
    let sentence = if reason == set_aside::REPAIR_REASON {
        // The offsets are those of the whole file, and the log still has most of them.
        format!(
            "a repair has replaced a damaged file of {topic}-{partition} ({size}) at {time}. The log has kept its intact records. \
             The file has the remains of the others, and is kept in {} {until}",
            cut.path
        )
    } else {
        format!(
            "{offsets} of {topic}-{partition} ({size}) were cut from the log at {time}, because {reason}. They may have been \
             acknowledged, and are kept in {} {until}",
            cut.path
        )
    };

    let path = shell_word(&cut.path);
    let command = if is_internal(topic) {
        format!(
            "check the offsets of groups and the open transactions. The records are in the files that this lists: \
             kafka-backup.sh --set-aside {path} --list"
        )
    } else {
        format!(
            "copy them into a topic of their own: kafka-backup.sh --bootstrap-server {} --set-aside {path} --as {}-recovered \
             --execute",
            facts.broker_address(),
            name_or(topic, "TOPIC")
        )
    };

    // A leader forgets the requests of users when it restarts, so only the owner knows whether the deletion was meant.
    if reason == set_aside::LEADERS_START_REASON {
        let command = format!("do nothing if they were deleted on purpose. Otherwise {command}");
        return Rule::SetAside.warning(sentence, command);
    }
    Rule::SetAside.warning(sentence, command)
}

/// Reports each committed cut, and sums up the others of each log directory.
pub(super) fn check_set_aside(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let mut named = 0;
        let mut others: BTreeMap<(&str, bool), (usize, u64)> = BTreeMap::new();
        for cut in &machine.set_aside {
            if cut.is_committed && named < MAX_NAMED_CUTS {
                named += 1;
                found.push(committed_finding(facts, cut).on_machine(machine));
            } else {
                let (count, bytes) = others.entry((&cut.log_dir, cut.is_committed)).or_default();
                *count += 1;
                *bytes = bytes.saturating_add(cut.bytes);
            }
        }

        for ((dir, is_committed), (count, bytes)) in others {
            let (level, noun, remark) = if is_committed {
                (Level::Warning, "further cut", "that may have been acknowledged")
            } else {
                (
                    Level::Note,
                    "cut",
                    "that a repair has replaced, or that a failover has left uncommitted",
                )
            };

            let count = format_count(count, noun);
            let size = format_size(bytes);
            let sentence = format!("{dir} keeps {count} ({size}) of records {remark}");
            let command =
                format!("list them: kafka-backup.sh --set-aside {} --list", shell_word(dir));
            found.push(Rule::SetAside.finding(level, sentence, command).on_machine(machine));
        }
    }
    found
}
