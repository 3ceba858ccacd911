//! Tells the doctor which certificates a running server has kept. The stores do not show that, and the doctor may be unable to
//! connect with them. So the server's data folder has a file with one sentence for each, for as long as there is one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

const FILE: &str = "kept-certificates";

static NOTES: Mutex<Notes> = Mutex::new(Notes { file: None, by_port: BTreeMap::new() });

struct Notes {
    file: Option<PathBuf>,
    by_port: BTreeMap<String, String>,
}

fn change(edit: impl FnOnce(&mut Notes)) {
    let mut notes = NOTES.lock().unwrap_or_else(PoisonError::into_inner);
    edit(&mut notes);

    let Some(file) = &notes.file else { return };
    let lines =
        notes.by_port.values().map(|sentence| format!("{}\n", proto::escape::line(sentence)));
    let text = String::from_iter(lines);
    // The log has the same sentences.
    let _ = if text.is_empty() { fs::remove_file(file) } else { fs::write(file, text) };
}

/// Keeps the file in `folder` from now on, and removes that of a former run.
pub fn report_in(folder: &Path) {
    change(|notes| notes.file = Some(folder.join(FILE)));
}

pub(super) fn set(port: &str, sentence: Option<&str>) {
    change(|notes| {
        notes.by_port.remove(port);
        notes.by_port.extend(sentence.map(|text| (port.to_owned(), text.to_owned())));
    });
}

/// Returns the sentences of the server that runs in `folder`.
pub fn read(folder: &Path) -> Vec<String> {
    let text = fs::read_to_string(folder.join(FILE)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}
