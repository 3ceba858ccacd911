//! Takes the result of a copy into the log, on its owner's thread.

use std::sync::Arc;

use super::{PendingCopy, Plan, Source};
use crate::log::files::error::LogError;
use crate::log::files::missing::{RepairState, describe_offsets, span_of};
use crate::log::jobs::repair::RepairOutcome;
use crate::log::jobs::repair::install::{Replacement, finish_replacement, on_repair_failed};
use crate::log::jobs::repair::pieces::RebuildError;
use crate::log::partition_log::Log;
use crate::log::state::epoch::LeaderEpochs;

#[derive(Debug)]
pub(super) struct NewLog {
    pub(super) replacement: Replacement,
    pub(super) rest: PendingCopy,
    pub(super) epochs: LeaderEpochs,
}

#[derive(Debug)]
pub(super) enum Ending {
    Written(Box<NewLog>),
    /// The comparison has found no reason to write.
    Unchanged(Box<Source>),
    /// The copy has to replace the active segment too.
    NeedsRoll,
    AwaitsPeer,
    AwaitsRoom(PendingCopy),
    /// Every replica has answered, and none has any of the missing offsets.
    NoSource,
    Failed(RebuildError),
}

#[derive(Debug)]
pub(in crate::log::jobs::repair) struct Copied {
    pub(super) plan: Arc<Plan>,
    pub(super) ending: Ending,
}

impl Copied {
    pub(in crate::log::jobs::repair) fn replacement(&self) -> Option<&Replacement> {
        if let Ending::Written(new_log) = &self.ending { Some(&new_log.replacement) } else { None }
    }

    pub(in crate::log::jobs::repair) fn apply_to(
        self,
        log: &mut Log,
        now_ms: i64,
    ) -> Result<RepairOutcome, LogError> {
        let Self { plan, ending } = self;
        if plan.lineage != log.state().segments.lineage() {
            return Ok(RepairOutcome::Changed);
        }

        let was_pending = PendingCopy::saved_in(log).is_some();
        let gaps = log.end_comparison();

        match ending {
            Ending::Written(new_log) => install(log, *new_log, now_ms),
            Ending::Unchanged(source) => {
                let rescued = &source.verdict.rescued.peer;
                for gap in
                    gaps.into_iter().filter(|gap| rescued.range(gap.clone()).next().is_some())
                {
                    log.confirm_lost_gap(gap.start);
                }
                tracing::info!(
                    "[{}] This replica was compared with that of broker {}",
                    log.name(),
                    source.broker
                );
                report_doubts(log, &source);
                log.end_missed(plan.rules.missed.clone());
                Ok(RepairOutcome::Changed)
            }
            Ending::NeedsRoll => {
                log.note_copy_obstacle(None);
                let count = log.state().segments.len();
                log.roll_for_limit(now_ms)?;
                let is_rolled = log.state().segments.len() > count
                    || log.state().segments[count - 1].base_offset >= plan.rules.offsets.end;
                if is_rolled {
                    Ok(RepairOutcome::Changed)
                } else {
                    stall(log, &plan, RepairState::WaitsForRoom, now_ms)
                }
            }
            Ending::AwaitsPeer => stall(log, &plan, RepairState::WaitsForReplica, now_ms),
            Ending::AwaitsRoom(pending) => {
                log.save_copy(Some(Box::new(pending)));
                let outcome = stall(log, &plan, RepairState::WaitsForRoom, now_ms)?;
                // The first attempt has made progress, because the next one needs no comparison.
                Ok(if was_pending { outcome } else { RepairOutcome::Changed })
            }
            Ending::NoSource => {
                log.end_missed(plan.rules.missed.clone());
                stall(log, &plan, RepairState::Lost, now_ms)
            }
            Ending::Failed(error) => match on_repair_failed(log, error) {
                Some(state) => stall(log, &plan, state, now_ms),
                None => Ok(RepairOutcome::LOG_STALLED),
            },
        }
    }
}

fn install(log: &mut Log, new_log: NewLog, now_ms: i64) -> Result<RepairOutcome, LogError> {
    let NewLog { replacement, mut rest, epochs } = new_log;
    let PendingCopy { plan, source, .. } = rest.clone();

    // The cleaner pauses from now on, so that it cannot void the next attempt.
    log.note_copy_obstacle(None);
    if log.find_target(&replacement.target).is_none() {
        return Ok(RepairOutcome::Changed);
    }
    let offsets = replacement.target.offsets.clone();

    // All that the new segments need after a crash is stored before the swap.
    let deleted = epochs.entries().partition_point(|entry| entry.start_offset < log.first_offset());
    log.adopt_epochs(&epochs.entries()[deleted..])?;

    // A copy that takes long may get a value, and find its tombstone removed. It is then compared once more.
    let is_slow = (now_ms - plan.rules.now_ms).abs() > plan.rules.delete_retention_ms / 2;
    let needs_check = is_slow && source.verdict.is_peer_whole();
    let is_last = rest.places.is_empty();
    let unchecked = (needs_check || !is_last)
        .then(|| offsets.start..plan.places[rest.places.end].offsets.start);
    if !source.verdict.is_peer_whole() {
        log.prepare_for_combination();
    }
    log.prepare_for_copy(&offsets, source.verdict.has_transactions, unchecked.as_ref())?;
    if let Some(unchecked) = &unchecked {
        rest.missed = Some(span_of(rest.missed, unchecked));
    }
    let fills_holes = source.verdict.filled > 0 && !replacement.target.damaged.is_empty();
    let outcome = finish_replacement(log, replacement, now_ms)?;
    log.count_copy();

    if is_last {
        report_copy(log, &plan, &source);
        log.end_missed(if needs_check { None } else { rest.missed });
    } else {
        log.save_copy(Some(Box::new(rest)));
    }
    Ok(if fills_holes { outcome } else { RepairOutcome::Changed })
}

fn stall(
    log: &mut Log,
    plan: &Plan,
    state: RepairState,
    now_ms: i64,
) -> Result<RepairOutcome, LogError> {
    if let Some(missed) = log.state().damage.missed.offsets() {
        let is_new = log.note_copy_obstacle(Some(state));
        let obstacle = match state {
            RepairState::WaitsForRoom => "Its new copy waits for free space",
            RepairState::Failed => "The broker cannot write its new copy",
            _ => "No other replica can show that now",
        };
        if is_new {
            log.state().report_damage(&format!(
                "This replica of {} may have missed deletions at the {}. {obstacle}, so consumers may get deleted keys while it has to lead.",
                log.name(),
                describe_offsets(&missed)
            ));
        }
    }

    let has_given_up = log.record_unsupplied(&plan.holes, state, now_ms)?;
    Ok(if has_given_up { RepairOutcome::Changed } else { RepairOutcome::LOG_STALLED })
}

fn report_copy(log: &Log, plan: &Plan, source: &Source) {
    let name = log.name();
    let broker = source.broker;
    if !source.verdict.is_peer_whole() {
        log.state().report_damage(&format!("No running replica of {name} is whole, so the broker has combined its own with that of broker {broker}."));
    } else if plan.holes.is_empty() {
        log.state().report_progress(&format!(
            "This replica of {name} had missed deletions, and is copied again from broker {broker}."
        ));
    }
    report_doubts(log, source);
}

fn report_doubts(log: &Log, source: &Source) {
    let name = log.name();
    if source.verdict.is_uncertain {
        log.state().report_damage(&format!("No replica of {name} has seen all of its deletions, so a deleted key or an aborted record may have returned."));
    }
    if let Some(offset) = source.verdict.rescued.own.first() {
        log.state().report_damage(&format!(
            "The replica of {name} on broker {} does not have records that no later one supersedes, the first at offset {offset}. This replica keeps them.",
            source.broker
        ));
    }
}
