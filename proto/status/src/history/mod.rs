//! History of a server: recent events, each with its reason in a sentence. State machines return what happened, and their
//! drivers record it here. A process has one history, as it has one log. Events are dropped until [`open`] is called, so
//! simulators write no file.
//!
//! | file | what it is |
//! | --- | --- |
//! | `event` | an event and its subjects |
//! | `question` | questions and answers |
//! | `note` | the notes of an answer |
//! | `files` | the two files |
//! | `recorder` | events in memory, and the thread that writes them |

mod event;
mod files;
mod note;
mod question;
mod recorder;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::{Arc, OnceLock};

pub use event::{Entry, Event, Kind, Partitions};
pub use files::{FILE, read};
pub use note::{Note, NoteKind};
pub use question::{Answer, Question};

use recorder::Recorder;

/// Entries in the answer of a running server.
pub const MAX_ENTRIES: usize = 200;

static HISTORY: OnceLock<Arc<Recorder>> = OnceLock::new();

/// Continues the history in `folder`, and records the start. `server` is the name in its entries: `broker 1`. The caller
/// holds the folder's lock.
pub fn open(folder: &Path, server: &str) {
    HISTORY.get_or_init(|| Recorder::open(folder, server));
}

/// Adds an event. Never waits for the disk, and never fails.
pub fn record(event: Event) {
    if let Some(recorder) = HISTORY.get() {
        recorder.record(event);
    }
}

/// Records the stop, and waits up to a second for the file.
pub fn close() {
    if let Some(recorder) = HISTORY.get() {
        recorder.close();
    }
}

/// Returns up to `count` of the newest entries, oldest first. Reads only memory, which has up to 100.
pub fn recent(count: usize) -> Vec<Entry> {
    let recorder = HISTORY.get();
    recorder.map_or_else(Vec::new, |recorder| recorder.recent(count))
}

/// Returns the entries that answer a question, oldest first. Reads the files, so it blocks.
pub fn search(question: &Question) -> Vec<Entry> {
    let recorder = HISTORY.get();
    recorder.map_or_else(Vec::new, |recorder| recorder.search(question))
}

/// Runs a search on a thread for blocking work, one at a time: a disk that hangs holds one thread.
pub async fn run_search(work: Box<dyn FnOnce() -> Answer + Send>) -> Answer {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let turn = TURN.lock().await;
    let done = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        work()
    });
    done.await.unwrap_or_default()
}
