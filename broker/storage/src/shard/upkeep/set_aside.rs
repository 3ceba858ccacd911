//! Removes the records that truncations have set aside, by age and by space.
//!
//! The age of a cut is the time that a broker has run with it, so no change of the clock shortens it. The files that recovery
//! leaves stay until the operator removes them.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker_common::clock::Clock;
use broker_common::set_aside::{self, Cause, Cut, FOLDER, KEPT_FILE};
use proto_runtime::format::text::format_size;
use proto_runtime::sync::Mutex;

use crate::log::{file, record_set_aside_event};
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::settings::SetAsideLimits;

/// Space that the folder and the note of a cut use.
const CUT_OVERHEAD_BYTES: u64 = 12 << 10;
/// A follower may need several truncations to reach its leader's log. Cuts within this time count as one.
const SAME_INCIDENT_MS: u64 = 600_000;
/// Name of the folder of a cut that is being removed.
const REMOVED: &str = "removed";

/// Returns the bytes of the cuts in a log directory.
pub(in crate::shard) fn measure_cuts(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for (_, folder) in set_aside::partition_folders(dir)? {
        bytes += set_aside::list_truncations(&folder)?.iter().map(|cut| cut.bytes).sum::<u64>();
    }
    Ok(bytes)
}

/// A cut in a log directory.
struct Candidate {
    partition: String,
    cut: Cut,
    age_ms: u64,
    /// belongs to the newest committed cut of its partition
    is_newest: bool,
}

/// Returns the cuts to remove from one log directory, each with the reason.
fn choose(
    mut cuts: Vec<Candidate>,
    max_age_ms: u64,
    max_bytes: u64,
    is_disk_full: bool,
) -> Vec<(Candidate, &'static str)> {
    // the most valuable first
    cuts.sort_by_key(|one| {
        (!one.cut.is_committed(), one.age_ms, Reverse((one.cut.time_ms, one.cut.number)))
    });

    let mut bytes = 0;
    let mut chosen = Vec::new();
    for one in cuts {
        // Premise: a broker has run with the cut for the whole time, whatever the clock says.
        if one.age_ms >= max_age_ms {
            chosen.push((one, "log.set.aside.ms has passed"));
        } else if is_disk_full && !one.cut.is_committed() {
            // Premise: no record of the cut is known to be committed.
            chosen.push((one, "the disk is full"));
        } else if !one.is_newest {
            // Premise: the cut is not the newest truncation of committed records in its partition.
            let size = one.cut.bytes + CUT_OVERHEAD_BYTES;
            if bytes + size > max_bytes {
                chosen.push((one, "log.set.aside.bytes is exceeded"))
            } else {
                bytes += size;
            }
        }
    }
    chosen
}

/// For each cut, by its folder and time: the uptime at which it was first seen, and its age then.
type FirstSeen = HashMap<(PathBuf, i64), (u64, u64)>;

#[derive(Default)]
struct Expiry {
    limits: SetAsideLimits,
    first_seen: FirstSeen,
}

impl Expiry {
    /// Applies the limits to log directories, each given with whether its disk is full.
    fn run(&mut self, log_dirs: &[(PathBuf, bool)], uptime_ms: u64) {
        let known = std::mem::take(&mut self.first_seen);
        for (dir, is_full) in log_dirs {
            if let Err(error) = self.apply_limits(dir, *is_full, &known, uptime_ms) {
                tracing::warn!("Records that are set aside in {} stay: {error}", dir.display());
            }
        }
    }

    fn apply_limits(
        &mut self,
        dir: &Path,
        is_full: bool,
        known: &FirstSeen,
        uptime_ms: u64,
    ) -> io::Result<()> {
        let mut candidates = Vec::new();
        for (partition, folder) in set_aside::partition_folders(dir)? {
            if !folder.join(FOLDER).exists() {
                continue;
            }

            // left by a crash, if it is there
            let _ = file::remove_dir(&folder.join(FOLDER).join(REMOVED));
            let cuts = set_aside::list_truncations(&folder)?;

            // Other cuts may be as large as a log, and must give way to the records that replace them.
            let is_precious = |cut: &Cut| cut.is_committed() && cut.cause() == Cause::Truncation;
            let newest_ms = cuts.iter().rfind(|cut| is_precious(cut)).map(|cut| cut.time_ms);
            for cut in cuts {
                let is_recent = |newest: i64| newest.abs_diff(cut.time_ms) <= SAME_INCIDENT_MS;
                candidates.push(Candidate {
                    partition: partition.to_string(),
                    age_ms: self.update_age(&cut, known, uptime_ms),
                    is_newest: is_precious(&cut) && newest_ms.is_some_and(is_recent),
                    cut,
                });
            }
        }

        if candidates.is_empty() {
            return Ok(());
        }

        let max_bytes = self.limits.bytes_for(dir)?;
        let chosen = choose(candidates, self.limits.max_age_ms, max_bytes, is_full);
        chosen.iter().try_for_each(|(one, why)| remove(one, why))
    }

    /// Returns the age of a cut, and stores it from time to time: by default each hour, or each day if it is uncommitted.
    fn update_age(&mut self, cut: &Cut, known: &FirstSeen, uptime_ms: u64) -> u64 {
        let key = (cut.path.clone(), cut.time_ms);
        let (seen_ms, age_then_ms) = known.get(&key).copied().unwrap_or((uptime_ms, cut.kept_ms));
        self.first_seen.insert(key, (seen_ms, age_then_ms));
        let age_ms = age_then_ms.saturating_add(uptime_ms - seen_ms);
        let steps = if cut.is_committed() { 7 * 24 } else { 7 };
        if age_ms.saturating_sub(cut.kept_ms) > self.limits.max_age_ms / steps {
            // If this write is lost, the cut stays longer.
            let _ = file::write_plain(&cut.path.join(KEPT_FILE), format!("{age_ms}\n").as_bytes());
        }
        age_ms
    }
}

fn remove(Candidate { partition, cut, .. }: &Candidate, why: &str) -> io::Result<()> {
    // The rename keeps a crash from leaving half a cut. It may fail on a full disk.
    let renamed = cut.path.with_file_name(REMOVED);
    match file::rename_if_exists(&cut.path, &renamed) {
        Ok(true) => file::remove_dir(&renamed)?,
        Ok(false) => return Ok(()),
        Err(_) => file::remove_dir(&cut.path)?,
    }

    let sentence = format!(
        "Removed the {} of {partition} ({}) that were set aside in {}: {why}.",
        cut.describe_offsets(),
        format_size(cut.bytes),
        cut.path.display()
    );
    if cut.is_committed() {
        tracing::warn!("{sentence}");
        record_set_aside_event(partition, &sentence);
    } else {
        tracing::info!("{sentence}");
    }
    Ok(())
}

/// Applies the limits on a thread that lives for one pass: a disk takes long to remove large files.
pub(in crate::shard) struct SetAsideWatch {
    expiry: Arc<Mutex<Expiry>>,
    clock: Clock,
}

impl SetAsideWatch {
    pub(in crate::shard) fn new(limits: SetAsideLimits) -> Self {
        let expiry = Expiry { limits, ..Expiry::default() };
        Self { expiry: Arc::new(Mutex::new(expiry)), clock: Clock::start() }
    }

    /// Begins a pass, unless one is running.
    pub(in crate::shard) fn begin_pass(&self, dirs: &Dirs) {
        if Arc::strong_count(&self.expiry) > 1 {
            return;
        }

        let online = dirs.log_dirs.paths().filter(|dir| !dirs.has_failed(dir));
        let online: Vec<_> = online.map(|dir| (dir.to_owned(), dirs.full.contains(dir))).collect();
        let expiry = self.expiry.clone();
        let uptime_ms = self.clock.uptime_ms();
        let pass = move || expiry.lock().run(&online, uptime_ms);

        // without a thread the next pass does the work
        let _ = std::thread::Builder::new().name("log-set-aside".into()).spawn(pass);
    }
}

#[cfg(test)]
mod tests {
    use broker_common::set_aside::{NOTE_FILE, Note};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const CUT_BYTES: u64 = 1000 + CUT_OVERHEAD_BYTES;

    /// Adds a cut that was made this many hours after 1970.
    fn add(dir: &Path, name: &str, is_committed: bool, hour: u64) {
        let (partition, number) = name.split_once('/').unwrap();
        let folder = dir.join(partition).join(FOLDER).join(number);
        file::create_dir(&folder).unwrap();
        let high_watermark = is_committed.into();
        let time_ms = (hour * HOUR_MS) as i64;
        let note = Note {
            first_offset: 0,
            end_offset: 1,
            high_watermark,
            time_ms,
            cause: Cause::Truncation,
        };
        file::write_plain(&folder.join(NOTE_FILE), note.to_text().as_bytes()).unwrap();
        file::write_plain(&folder.join("0.log"), &[0; 1000]).unwrap();
    }

    fn left(dir: &Path) -> Vec<String> {
        let mut names = Vec::new();
        for (partition, folder) in set_aside::partition_folders(dir).unwrap() {
            let cuts = set_aside::numbered_folders(&folder).unwrap();
            names.extend(cuts.iter().map(|(number, _)| format!("{partition}/{number}")));
        }
        names
    }

    fn with_bytes(max_bytes: u64) -> Expiry {
        let limits = SetAsideLimits { max_bytes: Some(max_bytes), ..SetAsideLimits::default() };
        Expiry { limits, ..Expiry::default() }
    }

    #[test]
    fn age_is_the_running_time_of_brokers_and_ignores_the_clock() {
        let dir = tempfile::tempdir().unwrap();
        let dirs = [(dir.path().to_owned(), false)];
        // by the clock both are decades old
        add(dir.path(), "t-0/1", true, 0);
        add(dir.path(), "t-0/2", false, 0);
        let mut first = with_bytes(1 << 20);
        first.run(&dirs, 1000 * HOUR_MS);
        first.run(&dirs, 1100 * HOUR_MS);
        let mut restarted = with_bytes(1 << 20);
        restarted.run(&dirs, 0);
        restarted.run(&dirs, 67 * HOUR_MS);
        assert_eq!(left(dir.path()), ["t-0/1", "t-0/2"]);
        restarted.run(&dirs, 68 * HOUR_MS);
        assert!(left(dir.path()).is_empty());
    }

    #[test]
    fn space_limit_removes_uncommitted_cuts_first_and_never_the_newest_committed() {
        let dir = tempfile::tempdir().unwrap();
        let dirs = [(dir.path().to_owned(), false)];
        for (name, is_committed, hour) in [
            ("t-0/1", true, 1),
            ("t-0/2", true, 2),
            ("t-0/3", true, 3),
            ("t-0/4", true, 3),
            ("t-0/5", false, 4),
            ("t-0/6", false, 5),
            ("u-0/1", true, 0),
        ] {
            add(dir.path(), name, is_committed, hour);
        }
        // the value that switches the mechanism off removes nothing
        with_bytes(0).run(&dirs, 0);
        assert_eq!(left(dir.path()).len(), 7);
        with_bytes(3 * CUT_BYTES).run(&dirs, 0);
        assert_eq!(left(dir.path()), ["t-0/1", "t-0/2", "t-0/3", "t-0/4", "t-0/6", "u-0/1"]);
        with_bytes(CUT_BYTES).run(&dirs, 0);
        assert_eq!(left(dir.path()), ["t-0/2", "t-0/3", "t-0/4", "u-0/1"]);
        with_bytes(1).run(&dirs, 0);
        assert_eq!(left(dir.path()), ["t-0/3", "t-0/4", "u-0/1"]);
    }

    #[test]
    fn full_disk_removes_only_cuts_that_are_known_to_be_uncommitted() {
        let dir = tempfile::tempdir().unwrap();
        add(dir.path(), "t-0/1", true, 1);
        add(dir.path(), "t-0/2", false, 2);
        add(dir.path(), "t-0/3", false, 3);
        let note = dir.path().join("t-0").join(FOLDER).join("3").join(NOTE_FILE);
        file::write_plain(&note, b"unreadable").unwrap();
        with_bytes(1 << 20).run(&[(dir.path().to_owned(), true)], 0);
        assert_eq!(left(dir.path()), ["t-0/1", "t-0/3"]);
    }
}
