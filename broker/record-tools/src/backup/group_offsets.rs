//! Gives each group the offsets of the run after `--restore-logs`, or names the groups that will not continue.
//!
//! The copy of `__consumer_offsets` may lack a commit, because the brokers compact that topic during a run. It may also be from
//! another run than a topic. The manifest has the offsets that fit each topic's records, so the restore appends those that differ.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::ops::ControlFlow;

use broker_common::ids::LeaderEpoch;
use broker_common::names::{OFFSETS_TOPIC, partition_for};
use broker_common::share_format::{ShareState, StoredShareState};
use bytes::Bytes;
use proto::escape;
use proto::kafka::extensions::{SHARE_PROTOCOL, SHARE_PROTOCOL_TYPE};
use proto::kafka::internal::offsets::{
    GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue, OffsetsKey,
};
use proto::kafka::internal::{from_versioned, to_versioned};
use proto::kafka::{Str, Uuid};
use proto::records::Record;
use proto_runtime::process::clock::now_ms;

use super::committed::Survey;
use super::error::BackupError;
use super::manifest::{Backup, Topic, error_at};

pub(super) const RETENTION_KEY: &str = "offsets.retention.minutes";
const DEFAULT_RETENTION_MINUTES: i64 = 7 * 24 * 60;
/// Time that a restore may take until the consumers run again.
const RESTART_MINUTES: i64 = 60;
/// The version of keys and values that all brokers read.
const VERSION: i16 = 1;
const GROUP_KEY_VERSION: i16 = 2;

/// A record that the restore adds to a partition of `__consumer_offsets`.
pub(super) struct Commit {
    pub(super) partition: i32,
    pub(super) time_ms: i64,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) commits: Vec<Commit>,
    pub(super) warnings: Vec<String>,
}

/// A committed offset in the manifest.
struct Saved<'a> {
    group: &'a str,
    topic: &'a Topic,
    index: usize,
    offset: i64,
}

/// The content of the backup's `__consumer_offsets`.
#[derive(Default)]
struct Logged {
    /// the last commit of each group, topic and partition
    commits: HashMap<(Str, Str, i32), OffsetCommitValue>,
    /// the groups that have a record of their own
    groups: HashSet<Str>,
}

pub(super) async fn plan(backup: &Backup, topics: &[&Topic]) -> Result<Plan, BackupError> {
    let all_saved = list_saved(topics);
    let Some(offsets_topic) = topics.iter().find(|topic| topic.name == OFFSETS_TOPIC) else {
        return Ok(Plan { warnings: describe_left_out(&all_saved), ..Plan::default() });
    };
    let mut logged = read_logged(backup, offsets_topic).await?;
    let is_incomplete = backup.manifest.incomplete_reason().is_some();

    let mut commits = Vec::new();
    let mut oldest_commits = BTreeMap::new();
    for saved in &all_saved {
        // Commits alone make a classic group, which refuses share consumers.
        if saved.is_of_share_group() && logged.groups.insert(saved.group.into()) {
            commits.push(saved.to_share_group(offsets_topic).map_err(error_at(backup.dir()))?);
        }

        let key = (saved.group.into(), Str::from(&saved.topic.name), saved.index as i32);
        let found = logged.commits.get(&key);

        // A run that could not ask a coordinator has kept the offsets of an earlier run in its manifest.
        let end = saved.topic.partitions.get(saved.index).map_or(0, |one| one.end_offset);
        let highest = if is_incomplete { end } else { saved.offset };
        let fitting = found.filter(|found| (saved.offset..=highest).contains(&found.offset));
        if fitting.is_none() {
            let commit = saved.to_commit(offsets_topic, found);
            commits.push(commit.map_err(error_at(backup.dir()))?);
        }

        let time_ms = fitting.map_or(saved.topic.time_ms, |found| found.commit_timestamp);
        let oldest = oldest_commits.entry(saved.group).or_insert(time_ms);
        *oldest = time_ms.min(*oldest);
    }
    Ok(Plan { commits, warnings: Vec::from_iter(describe_expiring(backup, oldest_commits)) })
}

/// Gives the topics that end at a cut the offsets that were committed at that moment. The coordinators were asked earlier, so their
/// answers may lack the offsets of a transaction whose records the run has.
pub(super) async fn align_with_log(backup: &mut Backup, cut_ms: i64) -> Result<(), BackupError> {
    let log = backup.newest_generation(OFFSETS_TOPIC).filter(|log| log.time_ms == cut_ms);
    let Some(log) = log else { return Ok(()) };
    let logged = read_logged(backup, log).await?;

    let topics = backup.manifest.topics.iter_mut().filter(|topic| topic.time_ms == cut_ms);
    let mut topics = HashMap::<_, _>::from_iter(topics.map(|topic| (topic.name.clone(), topic)));
    for ((group, name, index), commit) in &logged.commits {
        if let Some(topic) = topics.get_mut(name.as_str())
            && let Some(partition) = topic.partitions.get(*index as usize)
            && !topic.share_groups.contains(group.as_str())
        {
            let offsets = topic.groups.entry(group.to_string()).or_default();
            offsets.insert(*index as usize, commit.offset.min(partition.end_offset));
        }
    }
    Ok(())
}

fn list_saved<'a>(topics: &[&'a Topic]) -> Vec<Saved<'a>> {
    let mut saved = Vec::new();
    for &topic in topics {
        for (group, offsets) in &topic.groups {
            saved.extend(offsets.iter().map(|(&index, &offset)| Saved {
                group,
                topic,
                index,
                offset,
            }));
        }
    }
    saved
}

/// Replays the backup's `__consumer_offsets`. The commits of a damaged partition count as missing.
async fn read_logged(backup: &Backup, topic: &Topic) -> Result<Logged, BackupError> {
    let mut logged = Logged::default();
    for (index, partition) in topic.partitions.iter().enumerate() {
        let start = partition.first_restored_offset(false);
        let survey = match Survey::scan(backup.partition_dir(topic, index), partition, start) {
            Err(error) if error.is_damage() => continue,
            survey => survey?,
        };
        let visit = async |record: &Record<'_>, _| {
            replay(record, &mut logged);
            Ok(ControlFlow::Continue(()))
        };
        survey.for_each_record(visit).await?;
    }
    Ok(logged)
}

fn replay(record: &Record<'_>, logged: &mut Logged) {
    let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
    match OffsetsKey::read(&key) {
        Ok(OffsetsKey::Offset(key)) => {
            let key = (key.group, key.topic, key.partition);
            let value = record.value.map(Bytes::copy_from_slice);
            match value.and_then(|value| from_versioned(&value).ok()) {
                Some(value) => logged.commits.insert(key, value),
                None => logged.commits.remove(&key),
            };
        }
        Ok(OffsetsKey::Group(key)) if record.value.is_some() => _ = logged.groups.insert(key.group),
        Ok(OffsetsKey::Group(key)) => _ = logged.groups.remove(&key.group),
        _ => {}
    }
}

impl Saved<'_> {
    fn is_of_share_group(&self) -> bool {
        self.topic.share_groups.contains(self.group)
    }

    /// Returns the record of a share group without members.
    fn to_share_group(&self, offsets_topic: &Topic) -> io::Result<Commit> {
        let key = GroupMetadataKey { group: self.group.into(), ..Default::default() };
        let value = GroupMetadataValue {
            protocol_type: Str::from_static(SHARE_PROTOCOL_TYPE),
            protocol: Some(Str::from_static(SHARE_PROTOCOL)),
            ..Default::default()
        };
        Ok(Commit {
            partition: partition_for(self.group, offsets_topic.partitions.len() as i32),
            time_ms: self.topic.time_ms,
            key: to_versioned(&key, GROUP_KEY_VERSION).map_err(io::Error::other)?,
            value: to_versioned(&value, VERSION).map_err(io::Error::other)?,
        })
    }

    fn to_commit(
        &self,
        offsets_topic: &Topic,
        former: Option<&OffsetCommitValue>,
    ) -> io::Result<Commit> {
        let key = OffsetCommitKey {
            group: self.group.into(),
            topic: Str::from(&self.topic.name),
            partition: self.index as i32,
            ..Default::default()
        };
        let mut value = OffsetCommitValue {
            offset: self.offset,
            commit_timestamp: self.topic.time_ms,
            expire_timestamp: former.map_or(-1, |former| former.expire_timestamp),
            ..Default::default()
        };

        if self.is_of_share_group() {
            let topic_id = self.topic.id.as_ref().and_then(|id| id.parse().ok());
            let stored = StoredShareState {
                topic_id: topic_id.unwrap_or(Uuid::ZERO),
                leader_epoch: LeaderEpoch(0),
                state_epoch: 0,
                state: ShareState::starting_at(self.offset),
            };
            value.metadata = stored.to_metadata().into();
        }

        Ok(Commit {
            partition: partition_for(self.group, offsets_topic.partitions.len() as i32),
            time_ms: self.topic.time_ms,
            key: to_versioned(&key, VERSION).map_err(io::Error::other)?,
            value: to_versioned(&value, VERSION).map_err(io::Error::other)?,
        })
    }
}

/// Returns a warning for each group of a backup without `__consumer_offsets`, with the command that sets its offsets.
fn describe_left_out(all_saved: &[Saved<'_>]) -> Vec<String> {
    let mut by_group: BTreeMap<&str, Vec<&Saved<'_>>> = BTreeMap::new();
    for saved in all_saved {
        by_group.entry(saved.group).or_default().push(saved);
    }

    let mut warnings = Vec::new();
    for (group, offsets) in by_group {
        let reset = format!(
            "--bootstrap-server HOST:9092 --group {} --reset-offsets --execute",
            escape::shell_word(group)
        );
        let cure = if offsets[0].is_of_share_group() {
            let topics = offsets.iter().map(|one| format!(" --topic {}", one.topic.name));
            let mut topics = Vec::from_iter(topics);
            topics.dedup();
            format!(
                "let it get all records again: kafka-share-groups.sh {reset} --to-earliest{}",
                topics.concat()
            )
        } else {
            let lines = offsets
                .iter()
                .map(|one| format!(" {},{},{}", one.topic.name, one.index, one.offset));
            format!(
                "run: printf '%s\\n'{} | kafka-consumer-groups.sh {reset} --from-file /dev/stdin",
                String::from_iter(lines)
            )
        };
        warnings.push(format!(
            "The group {group:?} gets no offsets, because the backup has no {OFFSETS_TOPIC}. If the cluster has lost them, \
             then before its consumers start, {cure}"
        ));
    }
    warnings
}

/// Names the groups that have a commit which is too old for the brokers.
fn describe_expiring(backup: &Backup, mut oldest_commits: BTreeMap<&str, i64>) -> Option<String> {
    let saved = backup.manifest.run.as_ref().and_then(|run| run.defaults.get(RETENTION_KEY));
    let limit = saved.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_RETENTION_MINUTES);
    let age_minutes = |time_ms: i64| now_ms().saturating_sub(time_ms) / 60_000 + RESTART_MINUTES;
    oldest_commits.retain(|_, time_ms| age_minutes(*time_ms) > limit);

    let enough = age_minutes(*oldest_commits.values().min()?) + limit;
    let groups = Vec::from_iter(oldest_commits.keys().map(|group| format!("{group:?}"))).join(", ");
    Some(match saved {
        Some(_) => format!(
            "The group(s) {groups} may lose their offsets soon after the start, because the brokers keep them for {limit} minutes. \
             To keep them, start the brokers with {RETENTION_KEY}={enough}"
        ),
        // With that key, our brokers would begin to delete offsets.
        None => format!(
            "The group(s) {groups} may lose their offsets on Apache's brokers, which keep them for {limit} minutes. \
             Only on those, set {RETENTION_KEY}={enough}"
        ),
    })
}
