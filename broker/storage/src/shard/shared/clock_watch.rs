//! The driver of the broker's [`ClockGuard`]: it logs the guard's findings, and keeps them in the log directories for the
//! next start. The file exists only after the clock has been doubted.

use std::path::Path;
use std::time::UNIX_EPOCH;

use broker_common::clock::{AgeClock, Clock, ClockChange, ClockGuard};
use proto_runtime::format::text::format_time;
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_status::history::{self, Event, Kind};
use tracing::{info, warn};

use crate::log::{checkpoint, file};
use crate::mutants::{self, Mutant};

/// Ours alone, and no file that Java looks at.
const NOTE_FILE: &str = "clock-checkpoint";

/// Interval at which the remaining time of a doubt is stored.
const SAVE_EVERY_MS: i64 = 300_000;

/// The time by which this broker deletes old data.
#[derive(Debug)]
pub struct ClockWatch {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    guard: ClockGuard,
    has_changed: bool,
    saved_ms: i64,
    /// content of the files
    saved: String,
}

/// Knowledge about the clock from before this start.
#[derive(Debug)]
pub struct ClockNote(String);

impl ClockNote {
    /// Compares the time of day with the last write to the log directories, and stores a doubt there. To be called before
    /// the logs are opened, which writes files with the time of now.
    pub fn read(dirs: &[&Path], wall_ms: i64) -> Self {
        let read = |dir: &&Path| file::read_if_exists(&dir.join(NOTE_FILE)).ok()?;
        let stored = dirs.iter().find_map(read).unwrap_or_default();
        let mut guard = ClockGuard::default();
        guard.restore(0, &String::from_utf8_lossy(&stored));
        if let Some(written_ms) = dirs.iter().filter_map(|dir| last_write_ms(dir)).max() {
            guard.compare_with_last_write(0, wall_ms, written_ms);
        }

        guard.observe(0, wall_ms);
        let note = guard.to_note(0);
        if note.as_bytes() != stored {
            write_note(dirs, &note);
        }
        Self(note)
    }

    /// A note that a simulator has kept from [`ClockWatch::note`], with the time of day of the machine's last write.
    pub fn simulated(note: &str, wall_ms: i64, written_ms: i64) -> Self {
        let mut guard = ClockGuard::default();
        guard.restore(0, note);
        guard.compare_with_last_write(0, wall_ms, written_ms);
        Self(guard.to_note(0))
    }
}

/// A broker writes one of these files within 10 minutes of a commit, and when it stops.
fn last_write_ms(dir: &Path) -> Option<i64> {
    let modified = |name: &str| {
        let time = std::fs::metadata(dir.join(name)).ok()?.modified().ok()?;
        i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
    };
    let names = [checkpoint::HIGH_WATERMARK, checkpoint::RECOVERY_POINT, NOTE_FILE];
    names.into_iter().filter_map(modified).max()
}

fn write_note(dirs: &[&Path], note: &str) {
    for path in dirs.iter().map(|dir| dir.join(NOTE_FILE)) {
        let written = if note.is_empty() {
            file::remove_if_exists(&path).map(drop)
        } else {
            file::write_atomically(&path, note.as_bytes())
        };
        if let Err(e) = written {
            warn!(
                "{e}: the next start may not know that the clock has jumped, so check the clock before a restart"
            );
        }
    }
}

/// Adds the doubt about a clock to the history, and returns the sentence.
fn record_doubt(clock: &AgeClock) -> Option<String> {
    let doubt = clock.describe_doubt()?;
    let sentence = format!("Retention is delayed: {doubt}.");
    history::record(Event::new(Kind::Retention, &sentence));
    Some(sentence)
}

impl ClockWatch {
    pub(in crate::shard) fn new(clock: Clock) -> Self {
        Self { clock, state: Mutex::default() }
    }

    /// Returns the state, and the monotonic time.
    fn lock(&self) -> (MutexGuard<'_, State>, i64) {
        let state = self.state.lock();
        (state, self.clock.uptime_ms() as i64)
    }

    /// Takes the time of day, and returns the clock by which ages count.
    pub fn read(&self, wall_ms: i64) -> AgeClock {
        if mutants::is_active(Mutant::TrustClockStep) {
            return AgeClock::trusted(wall_ms);
        }

        let (mut state, mono_ms) = self.lock();
        let change = state.guard.observe(mono_ms, wall_ms);
        state.has_changed |= change.is_some();
        let clock = state.guard.age_clock(mono_ms, wall_ms);
        let has_doubts = state.guard.has_doubts();
        drop(state);

        match change {
            Some(ClockChange::Forward) => {
                warn!("{}", record_doubt(&clock).unwrap_or_default());
            }
            Some(ClockChange::Back) => {
                info!("The clock of this machine was set back to {}", format_time(wall_ms));
            }
            Some(ClockChange::DoubtEnded) if !has_doubts => {
                info!("Deletion by age uses the clock of this machine again");
            }
            Some(ClockChange::DoubtEnded) | None => {}
        }
        clock
    }

    /// Continues from the last run. To be called before any log gets a role.
    pub fn restore(&self, note: &ClockNote, wall_ms: i64) {
        let (mut state, mono_ms) = self.lock();
        state.guard.restore(mono_ms, &note.0);
        state.saved.clone_from(&note.0);
        drop(state);
        // a machine that was switched off for a night is the usual cause
        if let Some(sentence) = record_doubt(&self.read(wall_ms)) {
            info!("{sentence}");
        }
    }

    /// Takes the time of day of ZooKeeper's leader.
    pub fn compare_with_zookeeper(&self, wall_ms: i64, zookeeper_ms: i64) {
        let (mut state, mono_ms) = self.lock();
        let is_new = state.guard.compare_with_zookeeper(mono_ms, wall_ms, zookeeper_ms);
        state.has_changed = true;
        drop(state);
        if is_new && let Some(sentence) = record_doubt(&self.read(wall_ms)) {
            warn!("{sentence} Otherwise correct the clocks of ZooKeeper's machines.");
        }
    }

    pub fn has_doubts(&self) -> bool {
        self.lock().0.guard.has_doubts()
    }

    /// Text from which the next start continues.
    pub fn note(&self) -> String {
        let (state, mono_ms) = self.lock();
        state.guard.to_note(mono_ms)
    }

    /// Writes the note if that is due, or if the broker `is_stopping`. Waits for the disk.
    pub(in crate::shard) fn save(&self, dirs: &[&Path], is_stopping: bool) {
        let (mut state, mono_ms) = self.lock();
        if !state.has_changed && !is_stopping && mono_ms - state.saved_ms < SAVE_EVERY_MS {
            return;
        }

        state.has_changed = false;
        state.saved_ms = mono_ms;
        let note = state.guard.to_note(mono_ms);
        if note != state.saved {
            state.saved.clone_from(&note);
            drop(state);
            write_note(dirs, &note);
        }
    }
}
