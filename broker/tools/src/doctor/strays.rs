//! Finds the logs that the brokers of this machine have set aside as a whole, in folders that end in `-stray`.

use std::cmp::Reverse;
use std::path::Path;
use std::{fs, io};

use broker_common::set_aside;
use proto_runtime::format::text::{format_count, format_size};
use proto_status::doctor::facts::{ConfigFile, Facts, Stray};
use proto_status::findings::{Finding, Level, Rule};

use super::checks::recover_command;
use super::set_aside::list_log_dirs;

/// Folders of one machine that get a finding of their own.
const MAX_NAMED_FOLDERS: usize = 20;

pub(super) fn read_strays(file: &ConfigFile) -> Vec<Stray> {
    let entries = list_log_dirs(file).into_iter().flat_map(fs::read_dir).flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    let strays = paths.filter(|path| path.to_string_lossy().ends_with("-stray") && path.is_dir());
    strays
        .map(|path| Stray { path: path.display().to_string(), bytes: measure_records(&path).ok() })
        .collect()
}

/// Returns the bytes of the segments and cuts in a partition's folder.
fn measure_records(folder: &Path) -> io::Result<u64> {
    let mut bytes: u64 = set_aside::list(folder)?.iter().map(|cut| cut.bytes).sum();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "log") {
            bytes += path.metadata()?.len();
        }
    }
    Ok(bytes)
}

/// Reports the largest folders of each machine, and counts the others.
pub(super) fn check_strays(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let mut strays: Vec<&Stray> = machine.strays.iter().collect();
        strays.sort_by_key(|&one| (Reverse(one.bytes.unwrap_or(u64::MAX)), &one.path));
        for (at, stray) in strays.iter().enumerate().take(MAX_NAMED_FOLDERS + 1) {
            let size = stray.bytes.map_or_else(|| "unknown size".to_owned(), format_size);
            let sentence = match at {
                MAX_NAMED_FOLDERS => {
                    let count = format_count(strays.len() - at, "further -stray folder");
                    format!("log.dirs has {count}, the largest of {size}")
                }
                _ => format!(
                    "{} is a log ({size}) that the broker has set aside, and neither serves nor removes. Kafka 2.7 does not \
                     start with it",
                    stray.path
                ),
            };

            let (level, advice) = match stray.bytes {
                Some(0) => (Level::Note, "it has no records. This shows how to remove it"),
                _ => (Level::Warning, "this shows its records, and how to restore or remove them"),
            };
            let command = format!("{advice}: {}", recover_command(facts));
            found.push(Rule::Stray.finding(level, sentence, command).on_machine(machine));
        }
    }
    found
}
