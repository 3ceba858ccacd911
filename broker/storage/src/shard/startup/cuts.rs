//! Corrects a checkpoint that a truncation has outdated. The checkpoint follows the truncation, so a crash can come between them.
//! The note of the cut is durable before the log changes, and shows that the log has given up those offsets on purpose.

use std::fs::read_to_string;
use std::path::Path;

use broker_common::set_aside::{self, Cause, NOTE_FILE};

use crate::log::checkpoint;
use crate::log::ops::with_descriptor;

/// Lowers the `offset` that the checkpoint file `name` has for the log in `folder`, if a later truncation has removed it.
pub(super) fn lower_to_cuts(folder: &Path, name: &str, mut offset: i64) -> i64 {
    for (_, path) in with_descriptor(folder, set_aside::numbered_folders).unwrap_or_default() {
        // An earlier cut must not explain the loss of records that were fetched after it. A clock can step back, so the order
        // of two files' times proves nothing: the note has to name this very checkpoint.
        let text = with_descriptor(&path.join(NOTE_FILE), read_to_string).unwrap_or_default();
        if checkpoint::version_line(folder, name).is_none_or(|line| !text.contains(&line)) {
            continue;
        }

        let Ok(cut) = with_descriptor(&path, set_aside::read_cut) else { continue };
        let Some(note) = cut.note.filter(|note| note.cause == Cause::Truncation) else { continue };
        let highest =
            if name == checkpoint::HIGH_WATERMARK { note.high_watermark } else { note.end_offset };
        if offset <= note.first_offset || offset > highest {
            continue;
        }

        // A log that was emptied may continue below the first record of its cut.
        let first_file = cut.files.first().and_then(|file| file.file_name());
        let is_emptied = first_file.is_some_and(|file| !folder.join(file).exists());
        offset = if is_emptied { 0 } else { note.first_offset };
    }
    offset
}
