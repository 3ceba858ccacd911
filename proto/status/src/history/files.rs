//! Files of the history: a JSON object on each line, appended without a sync. A full file replaces the previous one. Readers
//! skip lines that are torn or have another version.
//!
//! Apache's servers never open them: Kafka loads only the folders in a log directory, and ZooKeeper only `version-2`.
#![allow(clippy::disallowed_methods, reason = "the driver of the history's files")]

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::event::{Entry, Subjects};
use super::question::Question;

/// Name of the file with the newest events.
pub const FILE: &str = ".why-history";
const PREVIOUS_FILE: &str = ".why-history.1";

pub(super) const MAX_FILE_BYTES: u64 = 2 << 20;
const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Line {
    version: u32,
    event: Entry,
    about: Subjects,
}

impl Line {
    pub(super) fn encode(event: Entry, about: Subjects) -> String {
        let line = Self { version: VERSION, event, about };
        serde_json::to_string(&line).unwrap_or_default()
    }
}

/// Appends lines. Begins with a line break, which ends a line that a failed write has torn.
pub(super) fn append(folder: &Path, lines: &str) -> io::Result<()> {
    let path = folder.join(FILE);
    let size = std::fs::metadata(&path).map_or(0, |file| file.len());
    if size > 0 && size + lines.len() as u64 >= MAX_FILE_BYTES {
        std::fs::rename(&path, folder.join(PREVIOUS_FILE))?;
    }
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    file.write_all(format!("\n{lines}").as_bytes())
}

/// Newest entries that answer a question.
#[derive(Debug)]
pub(super) struct Matches<'a> {
    question: &'a Question,
    max_entries: usize,
    entries: VecDeque<Entry>,
}

impl<'a> Matches<'a> {
    pub(super) fn new(question: &'a Question, max_entries: usize) -> Self {
        Self { question, max_entries, entries: VecDeque::new() }
    }

    /// Takes the next line. A later count of an event replaces the earlier one.
    pub(super) fn add_line(&mut self, line: &[u8]) {
        let Ok(mut line) = serde_json::from_slice::<Line>(line) else {
            return;
        };
        if line.version != VERSION || !self.question.is_answered_by(line.event.kind, &line.about) {
            return;
        }

        if let Question::Topic(topic, partition) = self.question {
            let listed = &line.about.partitions;
            if listed.contains(topic, *partition) {
                listed.name_in(&mut line.event.sentence, topic, *partition);
            } else if line.about.is_truncated {
                line.event.sentence +=
                    " (Not all partitions were recorded: this one may not be among them.)";
            }
        }

        self.entries.retain(|known| !known.is_same_event(&line.event));
        self.entries.push_back(line.event);
        if self.entries.len() > self.max_entries {
            self.entries.pop_front();
        }
    }

    /// Takes the last `max_bytes` of the two files.
    pub(super) fn add_files(&mut self, folder: &Path, max_bytes: u64) -> io::Result<()> {
        // Newest first: a rotation in between yields one file twice, and skips none.
        let mut files = Vec::new();
        let mut left = max_bytes;
        for name in [FILE, PREVIOUS_FILE] {
            let mut file = match File::open(folder.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => file?,
            };
            let size = file.metadata()?.len();
            let wanted = size.min(left);
            file.seek(SeekFrom::Start(size - wanted))?;
            files.push(BufReader::new(file.take(wanted)));
            left -= wanted;
        }

        for file in files.into_iter().rev() {
            for line in file.split(b'\n') {
                self.add_line(&line?);
            }
        }
        Ok(())
    }

    pub(super) fn into_entries(self) -> Vec<Entry> {
        self.entries.into()
    }
}

/// Reads up to `max_entries` of the newest answers to a question from a server's folder, oldest first. The server need not run.
pub fn read(folder: &Path, question: &Question, max_entries: usize) -> io::Result<Vec<Entry>> {
    let mut matches = Matches::new(question, max_entries);
    matches.add_files(folder, 2 * MAX_FILE_BYTES)?;
    Ok(matches.into_entries())
}
