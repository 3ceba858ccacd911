//! State of the background check of a data folder (the scrub): its last pass, the damage that it has found, and the repairs.
//!
//! A server keeps one [`Report`] for each data folder, in the file [`FILE`]. The doctor reads that file, and the status page
//! and the metrics read the server's copy. So all of them use the same sentences.
#![allow(clippy::disallowed_methods, reason = "reads and writes the report's file")]

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use proto_runtime::format::text::{format_first_names, format_time};
use proto_runtime::process::files::{self, Access};
use serde::{Deserialize, Serialize};

use crate::findings::{Finding, Level, Rule};
use crate::tool::QUORUM_FOLDER;

pub const FILE: &str = "scrub.json";
const UNFINISHED_FILE: &str = "scrub.json.tmp";
const VERSION: u32 = 1;
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Entries that a report keeps in each of its lists.
const MAX_ENTRIES: usize = 100;
/// Days for which a repair counts against its disk.
const REPAIR_MEMORY_DAYS: u64 = 90;
/// Repairs within [`REPAIR_MEMORY_DAYS`] that show a failing disk. `alerts.yml` has the same number.
const FAILING_DISK_REPAIRS: usize = 2;

/// Damage that is not repaired.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Damage {
    /// a file, or a partition with its offsets
    pub subject: String,
    /// a clause such as "the record's checksum is wrong"
    pub reason: String,
    pub found_ms: i64,
    /// the operator's next step, or empty while the server repairs it
    pub remedy: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Repair {
    pub subject: String,
    pub at_ms: i64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    pub checked_bytes: u64,
    pub total_bytes: u64,
}

/// Times are milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// the end of the last complete pass
    pub last_pass_ms: Option<i64>,
    /// the place at which an unfinished pass continues, in a form that the server chooses
    pub place: Option<String>,
    /// the progress of the running pass, or of the last one
    pub progress: Progress,
    /// files that the last pass could not open, for another reason than damage
    pub unchecked_files: u64,
    /// finished passes that an operator has requested
    pub requested_passes: u64,
    pub damage: Vec<Damage>,
    /// oldest first
    pub repairs: Vec<Repair>,
}

#[derive(Serialize, Deserialize)]
struct Versioned {
    version: u32,
    #[serde(flatten)]
    report: Report,
}

impl Report {
    /// Returns `None` if the folder has no report that this version can read.
    pub fn read(folder: &Path) -> Option<Self> {
        let file = File::open(folder.join(FILE)).ok()?;
        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES).read_to_end(&mut bytes).ok()?;

        let stored: Versioned = serde_json::from_slice(&bytes).ok()?;
        (stored.version == VERSION).then_some(stored.report)
    }

    /// Replaces the folder's report. After a power cut, the file has the old report or the new one.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        let bytes = serde_json::to_vec(&Versioned { version: VERSION, report: self.clone() })?;

        let unfinished = folder.join(UNFINISHED_FILE);
        files::replace(&folder.join(FILE), &unfinished, &bytes, Access::Default)
    }

    /// Whether a pass is unfinished, or the last one is an interval away. That may be in the future, if the clock was wrong.
    pub fn is_pass_due(&self, now_ms: i64, interval_ms: u64) -> bool {
        let is_old = self.last_pass_ms.is_none_or(|last| last.abs_diff(now_ms) >= interval_ms);
        is_old || self.place.is_some()
    }

    /// Returns false if the subject is already listed.
    pub fn add_damage(&mut self, damage: Damage) -> bool {
        if self.damage.iter().any(|known| known.subject == damage.subject) {
            return false;
        }

        if self.damage.len() < MAX_ENTRIES {
            self.damage.push(damage);
        }
        true
    }

    /// Records a repair, and removes the damage that has the same subject.
    pub fn add_repair(&mut self, subject: &str, now_ms: i64) {
        self.damage.retain(|damage| damage.subject != subject);

        if self.repairs.len() >= MAX_ENTRIES {
            self.repairs.remove(0);
        }
        self.repairs.push(Repair { subject: subject.to_owned(), at_ms: now_ms });
    }

    /// Returns the repairs that still count against the disk, oldest first.
    pub fn recent_repairs(&self, now_ms: i64) -> impl Iterator<Item = &Repair> {
        let memory_ms = REPAIR_MEMORY_DAYS * 86_400_000;
        self.repairs.iter().filter(move |repair| repair.at_ms.abs_diff(now_ms) < memory_ms)
    }

    /// Returns the problems that need an operator's attention.
    pub fn findings(&self, folder: &str, now_ms: i64) -> Vec<Finding> {
        let mut findings: Vec<Finding> = self.damage.iter().map(Damage::finding).collect();
        findings.extend(self.failing_disk(folder, now_ms));
        findings
    }

    /// Returns the advice to replace the disk, if repairs repeat.
    pub fn failing_disk(&self, folder: &str, now_ms: i64) -> Option<Finding> {
        let repairs = self.recent_repairs(now_ms).count();
        if repairs < FAILING_DISK_REPAIRS {
            return None;
        }

        let sentence = format!(
            "Data in {folder} needed {repairs} repairs within {REPAIR_MEMORY_DAYS} days: replace this card or disk."
        );
        Some(Rule::FailingDisk.warning(sentence, "take a backup first"))
    }

    /// Returns the doctor's note with the date of the last pass, and the recent repairs.
    pub fn note(&self, folder: &str, now_ms: i64) -> Option<Finding> {
        let date = format_time(self.last_pass_ms?);
        let mut sentence = format!("the last scrub of {folder} ended at {date}");

        let repairs: Vec<String> = self.recent_repairs(now_ms).map(Repair::describe).collect();
        if !repairs.is_empty() {
            let newest = format_first_names(repairs.into_iter().rev());
            sentence.push_str(&format!(", and the server has repaired {newest}"));
        }
        Some(Rule::Scrub.finding(Level::Note, sentence, ""))
    }
}

impl Damage {
    /// Describes a running ZooKeeper server whose files are no longer in `folder`.
    pub fn of_lost_files(folder: &str, now_ms: i64) -> Self {
        let reason = "its files were removed, moved or replaced while the server ran, so a restart from that folder may lose this \
                      server's present znodes";
        let command = if folder.ends_with(QUORUM_FOLDER) {
            format!("libs/zk-server --scrub {folder}")
        } else {
            "zkServer.sh scrub".to_owned()
        };
        let remedy = format!(
            "to discard them, stop the server now; to keep them, also after a move, run {command} before the server's next \
             snapshot, election or stop, and then use only the files that it writes"
        );

        Self {
            subject: format!("ZooKeeper's data in {folder}"),
            reason: reason.to_owned(),
            found_ms: now_ms,
            remedy,
        }
    }

    /// Returns the sentence for the log, the history and the findings.
    pub fn sentence(&self) -> String {
        format!("{} is damaged: {}.", self.subject, self.reason)
    }

    fn finding(&self) -> Finding {
        Rule::Damage.error(self.sentence(), &self.remedy).with_since(Some(self.found_ms))
    }
}

impl Repair {
    fn describe(&self) -> String {
        format!("{} ({})", self.subject, format_time(self.at_ms))
    }
}
