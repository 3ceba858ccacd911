//! The limit for a log directory (`log.dir.limit`): a thread deletes the oldest segments before the disk is full. Java has no
//! such limit. The thread starts when a limit is set. It syncs nothing, so it keeps up with producers on a slow disk.
//!
//! `capacity` estimates the room, `plan` decides, `partition` carries that out, and `forecast` says how long a disk lasts.
//!
//! - One thread serves all directories, so a disk that hangs delays the limit on the others.
//! - Rejected: a key of topics for the exemption. Java validates all keys of a topic at each change, and refuses unknown ones.
//! - Rejected: keeping records for a follower outside the ISR. One dead machine would fill the disks of the others.
//! - Rejected: handing leadership to the longest log. With equal disks it would move at each deletion.

mod capacity;
mod forecast;
mod partition;
mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use broker_common::config::DiskLimit;
use broker_common::names::TopicPartition;
use broker_common::node::QUORUM_FOLDER;
use proto_runtime::format::text::{format_count, format_first_names, format_size};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Volume;
use proto_status::history::{self, Kind, Partitions};

use crate::shard::disk::space::{headroom_of, measure_folder};
use crate::shard::serve::shards::Shards;
use crate::shard::shared::events::Event;
use crate::shard::shared::limit::Limiter;
use crate::shard::shared::placement::Dirs;
use capacity::{Capacity, Reading};
use plan::{Action, Budget};

/// Interval of the passes that no append has caused.
const PASS_INTERVAL: Duration = Duration::from_secs(5);
/// Passes while producers write as much as the limit.
const PASSES_PER_LIMIT: u64 = 64;
const WARNING_INTERVAL: Duration = Duration::from_mins(10);

impl Shards {
    /// Puts the keys of the limit in force.
    pub fn set_disk_limit(&self, rules: DiskLimit) {
        let context = self.context();
        let is_on = rules.is_on();
        let limiter = &context.limiter;
        limiter.rules.store(Arc::new(rules));

        let mut running = limiter.running();
        if let Some(thread) = limiter.thread.get() {
            thread.unpark();
        } else if is_on {
            let shards = self.clone();
            match std::thread::Builder::new().name("log-limit".into()).spawn(move || run(&shards)) {
                Ok(started) => _ = limiter.thread.set(running.insert(started).thread().clone()),
                Err(e) => tracing::error!(
                    "log.dir.limit has no effect, because its thread cannot start: {e}"
                ),
            }
        }
    }
}

fn run(shards: &Shards) {
    let context = shards.context();
    let mut watched = HashMap::new();
    let limiter = &context.limiter;
    while limiter.running().is_some() {
        limiter.appended.store(0, Ordering::Release);
        let pass_bytes = run_pass(shards, limiter, &mut watched);
        limiter.pass_bytes.store(pass_bytes.unwrap_or(u64::MAX), Ordering::Release);
        std::thread::park_timeout(PASS_INTERVAL);
    }
}

#[derive(Debug, Default)]
struct WatchedDir {
    capacity: Capacity,
    warned_at: Option<Instant>,
    /// the rules that the log has named last
    announced: DiskLimit,
}

impl WatchedDir {
    fn announce(&mut self, dir: &Path, limit: u64, rules: &DiskLimit) {
        if self.announced == *rules {
            return;
        }

        self.announced = rules.clone();
        self.warned_at = None;
        match &rules.unknown_key {
            Some(key) => tracing::warn!(
                "log.dir.limit deletes nothing while the unknown key {key} is set. Correct or remove that key"
            ),
            None => tracing::info!(
                "log.dir.limit keeps the logs in {} within {}. It spares the topics [{}], and records younger than {} ms",
                dir.display(),
                format_size(limit),
                rules.exempt_topics.join(","),
                rules.min_age_ms
            ),
        }
    }
}

/// Applies the limit to each directory. Returns the appended bytes after which the next pass is due.
fn run_pass(
    shards: &Shards,
    limiter: &Limiter,
    watched: &mut HashMap<PathBuf, WatchedDir>,
) -> Option<u64> {
    let rules = limiter.rules.load_full();
    let (dirs, min_free) = limiter.disks()?;
    if !rules.is_on() {
        return None;
    }

    // No served record may give way to the copy of a deleted topic.
    dirs.expire_deleted_topics();

    let logs = shards.survey(|hosted| SurveyedLog {
        folder: hosted.log.dir().to_owned(),
        name: hosted.name.clone(),
        usage: hosted.usage(now_ms()),
    });
    let pass = Pass { shards, dirs: &dirs, rules: &rules, min_free, logs };

    let limit_dir = |dir: &Path| {
        let volume = Volume::read(dir).ok()?;
        pass.limit_dir(dir, &volume, watched.entry(dir.to_owned()).or_default())
    };
    dirs.usable().filter_map(limit_dir).min()
}

struct SurveyedLog {
    folder: PathBuf,
    pub(in crate::shard) name: TopicPartition,
    usage: plan::LogUsage,
}

/// The inputs that all directories share in one pass.
struct Pass<'a> {
    shards: &'a Shards,
    dirs: &'a Dirs,
    rules: &'a DiskLimit,
    /// `log.dir.min.free.bytes`
    min_free: Option<u64>,
    logs: Vec<SurveyedLog>,
}

impl Pass<'_> {
    /// Applies the limit to one directory. Returns the appended bytes after which it needs the next pass.
    fn limit_dir(&self, dir: &Path, volume: &Volume, watched: &mut WatchedDir) -> Option<u64> {
        let Self { shards, dirs, rules, min_free, .. } = *self;
        let now = Instant::now();
        let Some(limit) = rules.size.bytes_of(volume.total_bytes) else {
            if watched.warned_at.replace(now).is_none() {
                tracing::warn!(
                    "log.dir.limit has no effect in {}, because its file system reports no size",
                    dir.display()
                );
            }
            return None;
        };

        watched.announce(dir, limit, rules);
        let here = self.logs.iter().filter(|log| log.folder.parent() == Some(dir));
        let (names, logs): (Vec<_>, Vec<_>) =
            here.map(|log| (log.name.clone(), log.usage.clone())).unzip();
        let used: u64 = logs.iter().map(|log| log.bytes).sum();

        // On a disk that is close to full, the files that are deleted already must not wait for their delay.
        let headroom = headroom_of(volume);
        let reserve = volume.min_free_bytes(min_free) + headroom;
        if volume.free_bytes < reserve + headroom {
            let _ = dirs.events.send(Event::RoomNeeded(dir.to_owned()));
        }

        let capacity = watched.capacity.observe(Reading { used, free: volume.free_bytes }, now);
        // The data of a node's voter counts against the limit. The free space already shows it.
        let of_voter = measure_folder(&dir.join(QUORUM_FOLDER));
        let budget = Budget {
            limit: limit.saturating_sub(of_voter),
            room: capacity.saturating_sub(reserve),
            min_age_ms: rules.min_age_ms,
        };
        let allowed = budget.allowed(&logs);
        let (actions, left) = plan::plan(budget, &logs);

        let bound =
            if allowed == budget.room { "the disk has room for" } else { "log.dir.limit allows" };
        let mut cause = format!(
            "the logs in {} had {}, and {bound} {}",
            dir.display(),
            format_size(used),
            format_size(allowed)
        );
        if of_voter > 0 {
            cause += &format!(" next to the {} of {QUORUM_FOLDER}", format_size(of_voter));
        }
        let deleted = apply(shards, names.into_iter().zip(actions), &cause);

        // A second reading shows how much of the deleted space the file system has yet to report as free.
        if deleted > 0 {
            let free = Volume::read(dir).map_or(volume.free_bytes, |after| after.free_bytes);
            watched.capacity.observe(Reading { used: used.saturating_sub(deleted), free }, now);
        }

        if left > allowed && watched.warned_at.is_none_or(|at| now - at >= WARNING_INTERVAL) {
            watched.warned_at = Some(now);
            let kept = describe_kept(&logs, left, rules.min_age_ms);
            let sentence = format!(
                "log.dir.limit cannot free enough: {cause}. {kept} A full disk refuses producers."
            );
            tracing::warn!("{sentence}");
            history::record(history::Event::new(Kind::Disk, &sentence));
        }
        Some((limit / PASSES_PER_LIMIT).min(headroom / 8))
    }
}

/// Returns the reasons why these logs still have `left` bytes after a pass.
fn describe_kept(logs: &[plan::LogUsage], left: u64, min_age_ms: i64) -> String {
    let spared: u64 = logs.iter().filter(|log| log.candidates.is_none()).map(|log| log.bytes).sum();
    let stable = logs.iter().flat_map(|log| log.candidates.iter().flatten());
    let young: u64 = stable
        .filter(|one| !plan::is_old_enough(one.stored_ms, min_age_ms))
        .map(|one| one.bytes)
        .sum();
    let parts = [
        (spared, "exempt, compacted, internal or without a leader"),
        (young, "younger than log.dir.limit.min.age.ms"),
        (left.saturating_sub(spared + young), "uncommitted, or in the newest segments"),
    ];
    let parts = parts.into_iter().filter(|(bytes, _)| *bytes > 0);
    Vec::from_iter(parts.map(|(bytes, why)| format!("{} are {why}.", format_size(bytes)))).join(" ")
}

/// Carries the actions out, and records the deletions. Returns the deleted bytes.
fn apply(
    shards: &Shards,
    actions: impl Iterator<Item = (TopicPartition, Action)>,
    cause: &str,
) -> u64 {
    let mut partitions = Partitions::default();
    let mut outrun = BTreeSet::new();
    let mut segments = 0;
    let mut bytes = 0;
    let mut log_start = 0;
    for (name, action) in actions.filter(|(_, action)| *action != Action::default()) {
        // the log has left its shard, or has reported its failure
        let Ok(deleted) =
            shards.blocking_run_on(&name, move |hosted| hosted.apply_limit(action, now_ms()))
        else {
            continue;
        };

        deleted.files.iter().for_each(|file| file.remove());
        if deleted.segments > 0 {
            partitions.add(&name.topic, name.partition);
            outrun.extend(deleted.outrun);
            segments += deleted.segments;
            bytes += deleted.bytes;
            log_start = deleted.log_start;
        }
    }

    if segments == 0 {
        return 0;
    }

    let mut sentence = format!(
        "log.dir.limit deleted {} ({bytes} bytes) of {partitions} on this broker: {cause}.",
        format_count(segments, "segment")
    );
    if partitions.len() == 1 {
        sentence += &format!(" The log starts at offset {log_start}.");
    }

    if !outrun.is_empty() {
        sentence += &format!(
            " Replicas that are out of sync (broker {}) have not fetched these records, so they lose their older ones when they catch up.",
            format_first_names(outrun.iter().map(ToString::to_string))
        );
        tracing::warn!("{sentence}");
    }

    history::record(history::Event::new(Kind::Retention, &sentence).with_partitions(partitions));
    bytes
}
