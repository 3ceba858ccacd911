//! Tells the doctor what only a running server knows. The stores and keytabs do not show it, and the doctor may be unable to
//! connect. So the server's data folder has a file with one sentence for each fault, for as long as there is one.
#![allow(clippy::disallowed_methods, reason = "writes and reads the files of the notes")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use proto_runtime::sync::Mutex;

/// The new certificates that the server has not taken, by port.
pub static KEPT_CERTIFICATES: Notes = Notes::new("kept-certificates");
/// The tickets and tokens whose last request has failed.
pub static FAILED_LOGINS: Notes = Notes::new("failed-logins");

/// The sentences of one file.
pub struct Notes {
    name: &'static str,
    content: Mutex<Content>,
}

struct Content {
    file: Option<PathBuf>,
    by_subject: BTreeMap<String, String>,
}

/// Keeps the files in `folder` from now on, and removes those of a former run.
pub fn report_in(folder: &Path) {
    for notes in [&KEPT_CERTIFICATES, &FAILED_LOGINS] {
        notes.change(|content| content.file = Some(folder.join(notes.name)));
    }
}

impl Notes {
    const fn new(name: &'static str) -> Self {
        Self { name, content: Mutex::new(Content { file: None, by_subject: BTreeMap::new() }) }
    }

    fn change(&self, edit: impl FnOnce(&mut Content)) {
        let mut content = self.content.lock();
        edit(&mut content);

        let Some(file) = &content.file else { return };
        let sentences = content.by_subject.values();
        let lines = sentences.map(|sentence| format!("{}\n", proto::escape::line(sentence)));
        let text = String::from_iter(lines);
        // The log has the same sentences.
        let _ = if text.is_empty() { fs::remove_file(file) } else { fs::write(file, text) };
    }

    pub(crate) fn set(&self, subject: &str, sentence: Option<&str>) {
        self.change(|content| {
            content.by_subject.remove(subject);
            content.by_subject.extend(sentence.map(|text| (subject.to_owned(), text.to_owned())));
        });
    }

    /// Returns the sentences of the server that runs in `folder`.
    pub fn read(&self, folder: &Path) -> Vec<String> {
        let text = fs::read_to_string(folder.join(self.name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }
}
