//! Answers an operator's question about damage: lists it, requests a pass, or accepts a loss.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use proto_status::findings::damage::{Action, DirStatus, Question, Range, RangeState};

use crate::log::{DamageReport, DamagedRange, RepairState};
use crate::shard::partition::Partition;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::requests::ShardGone;
use crate::shard::shared::scrub::DirScrub;

/// Ranges that one answer lists for a directory.
const MAX_LISTED_RANGES: usize = 1000;

/// The answers by the directories' real paths.
type Statuses = BTreeMap<PathBuf, DirStatus>;

impl Shards {
    /// Carries the question's action out. Returns the status of each usable log directory, by its configured path.
    pub async fn scrub_status(
        &self,
        question: &Question,
    ) -> Result<Vec<(PathBuf, DirStatus)>, ShardGone> {
        let context = self.context();
        let mut statuses = Statuses::new();

        // The order is pass, damage, repairs. So a pass that is done has all of its findings in the answer, and a range that is
        // missing there is among the repairs.
        if let Action::Scrub { id } = question.action {
            for dir in context.scrubber.usable() {
                let requested = dir.lock().schedule.request(id, &question.topics, dir.now());
                statuses.entry(dir.path.clone()).or_default().requested = requested;
                dir.changed.notify_all();
                dir.start_if_due(self);
            }
        }

        if question.action == Action::AcceptLoss {
            self.give_ranges_up(question, &mut statuses).await?;
        }
        self.add_damage(question, &mut statuses).await?;

        // Shards that have ended report no damage, and the scrub ends before them.
        if context.scrubber.all().any(|dir| dir.lock().is_closed) {
            return Err(ShardGone);
        }

        let answers = context.scrubber.usable().map(|dir| {
            let mut status = statuses.remove(&dir.path).unwrap_or_default();
            status.report = dir.lock().schedule.report().clone();
            (dir.name.clone(), status)
        });
        Ok(answers.collect())
    }

    async fn damage_in(&self, question: &Question) -> Vec<(TopicPartition, DamageReport)> {
        let mut damaged = self.damage_report().await;
        damaged.retain(|(partition, _)| {
            question.covers_partition(&partition.topic, partition.partition)
        });
        damaged.sort_by(|a, b| a.0.cmp(&b.0));
        damaged
    }

    async fn add_damage(
        &self,
        question: &Question,
        statuses: &mut Statuses,
    ) -> Result<(), ShardGone> {
        let (partitions, reports): (Vec<_>, Vec<_>) =
            self.damage_in(question).await.into_iter().unzip();
        let log_dirs = self.inspect_each(&partitions, log_dir_of).await?;

        for ((partition, report), log_dir) in partitions.iter().zip(reports).zip(log_dirs) {
            // The log was deleted meanwhile.
            let Some(log_dir) = log_dir else {
                continue;
            };
            let status = statuses.entry(log_dir).or_default();
            if report.has_open_work {
                status.add_open_work(report.is_copy_stalled.then(|| partition.to_string()));
            }
            status.ranges.extend(report.ranges.iter().map(|range| describe(partition, range)));
        }

        if question.action == Action::List && question.preview.is_some() {
            for dir in self.context().scrubber.usable() {
                let ranges = &statuses.entry(dir.path.clone()).or_default().ranges;
                dir.lock().previews.record(question, ranges, dir.now().uptime_ms);
            }
        }

        for status in statuses.values_mut() {
            status.ranges.sort_by_key(|range| range.state);
            status.unlisted_ranges = status.ranges.len().saturating_sub(MAX_LISTED_RANGES);
            let unlisted = status.ranges.iter().skip(MAX_LISTED_RANGES);
            status.unlisted_lost_offsets =
                unlisted.filter(|range| range.can_be_given_up()).map(Range::offset_count).sum();
            status.ranges.truncate(MAX_LISTED_RANGES);
        }
        Ok(())
    }

    async fn give_ranges_up(
        &self,
        question: &Question,
        statuses: &mut Statuses,
    ) -> Result<(), ShardGone> {
        // An empty list means all topics, and no loss is accepted for a topic that the operator has not named.
        if question.topics.is_empty() {
            return Ok(());
        }

        for (partition, _) in self.damage_in(question).await {
            let dirs: Vec<_> = self.context().scrubber.usable().cloned().collect();
            let question = question.clone();
            let accept = move |hosted: &mut Partition| {
                let log_dir = log_dir_of(hosted);
                let dir = dirs.iter().find(|dir| dir.path == log_dir);
                Ok(dir.map(|dir| (log_dir, give_up_previewed(hosted, dir, &question))))
            };
            let Ok(Some((log_dir, outcome))) = self.run_on(partition, accept).await? else {
                continue;
            };

            let status = statuses.entry(log_dir).or_default();
            match outcome {
                Ok(ranges) => status.given_up.extend(ranges),
                Err(ranges) => status.not_previewed.extend(ranges),
            }
            status.not_previewed.truncate(MAX_LISTED_RANGES);
        }
        Ok(())
    }
}

/// Gives up the lost ranges of a log and returns them, or fails with those that the operator has not seen. It runs on the log's
/// shard, so no range can change between the comparison and the loss.
fn give_up_previewed(
    hosted: &mut Partition,
    dir: &DirScrub,
    question: &Question,
) -> Result<Vec<Range>, Vec<Range>> {
    let report = hosted.log.damage_report();
    let ranges = report.ranges.iter().map(|range| describe(&hosted.name, range));
    let now_ms = dir.now().uptime_ms;
    let (shown, unseen): (Vec<Range>, Vec<Range>) = ranges
        .filter(Range::can_be_given_up)
        .partition(|range| dir.lock().previews.permits(question, range, now_ms));
    if !unseen.is_empty() {
        return Err(unseen);
    }

    // Premise: the operator has seen each range that this gives up.
    if !hosted.accept_loss().is_empty() {
        dir.lock().previews.on_executed(&hosted.name.topic, hosted.name.partition);
    }
    Ok(shown.into_iter().map(|range| Range { state: RangeState::Accepted, ..range }).collect())
}

fn log_dir_of(hosted: &Partition) -> PathBuf {
    hosted.log.dir().parent().map(Path::to_owned).unwrap_or_default()
}

fn describe(partition: &TopicPartition, range: &DamagedRange) -> Range {
    let state = match range.state {
        RepairState::Pending => RangeState::Pending,
        RepairState::WaitsForReplica => RangeState::WaitsForReplica,
        RepairState::WaitsForRoom => RangeState::WaitsForRoom,
        RepairState::Failed => RangeState::Failed,
        RepairState::Lost => RangeState::Lost,
        RepairState::Accepted => RangeState::Accepted,
    };

    Range {
        topic: partition.topic.to_string(),
        partition: partition.partition,
        first_offset: range.offsets.start,
        last_offset: range.offsets.end - 1,
        reason: range.flaw.to_string(),
        state,
    }
}
