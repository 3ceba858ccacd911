//! Decides what one broker writes into one partition's state: it leaves the ISR, reports its log, and leads if that log is the
//! most complete one. Pure.
//!
//! Logs are compared by the epoch of their last record, and then by their end, once no replica is awaited:
//!
//! | awaited | reason | until |
//! | --- | --- | --- |
//! | members of the last ISR | they may have committed records that the others have lost | they report a log. A whole one leads at once |
//! | the members before the last one (`isr_before`) | a controller may leave a machine alone in the ISR that is off already: its session lives for seconds | one of them reports a whole log, or the last one shows that it lived alone |
//! | all replicas | no member has reported a recent log | they report a log |
//! | any other replica | it may have left the ISR just before a power cut | one session timeout has passed |
//!
//! - An eligible replica with a whole log ends each of these waits after `unclean.recovery.timeout.ms`, or on a node after 10 s.
//!   Until a second replica is in sync, a new transaction coordinator acts on no uncommitted record, because an eligible
//!   successor may not have it.
//! - A replica outside the last ISR may end in a later epoch of a leader that was replaced. If its log does not continue the
//!   recent log of a member, it reports only the part that they share.
//! - If a majority of the replicas were in the last ISR and have lost power, records that were not synced are not promised. They
//!   do not wait for a missing log, and wait for an absent broker only for `unclean.recovery.timeout.ms`. A replica that a
//!   reassignment adds or removes counts only if it was in sync.
//! - By default they wait only 25 s if fewer than `min.insync.replicas` replicas are absent or not proven synced. Each committed
//!   record was on that many disks, so a reported log has it. A log proves nothing to a ZooKeeper that was restored.
//! - A controller that elects a machine that is off erases the reports. So a broker remembers the ISR that it has left, and
//!   writes it again during its first two session timeouts, unless its log has moved.
//! - Apache's brokers and earlier versions do not report: their registration lacks `reports_logs`. One that is among the previous
//!   members takes over from a last member that has lost power. An unclean election prefers them to an older or empty log.

mod invariants;

use std::collections::BTreeSet;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::zk::eligible::{Eligible, OtherControllers};
use broker_common::zk::json::IsrBefore;
use broker_common::zk::log_reports::{Condition, LogReports, Position, Report};
use broker_storage::mutants::{self, Mutant};
use broker_storage::shard::{Mark, Partition, Role};

use crate::controller::LeaderAndIsr;
use crate::controller::leader_choice::{NO_LEADER, ranking};

/// An older ZooKeeper gives out leader epochs a second time, so the epoch continues this far above all that are known. Replicas
/// that are away may have later epochs than this broker, and so may clients.
const EPOCH_JUMP: i32 = 1000;

/// The number of a log's earlier epochs whose ends are compared with other logs.
const MAX_EARLIER_EPOCHS: usize = 6;

/// The facts about a log that the rules need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSummary {
    pub position: Position,
    /// The ends of the epochs before the latest one, the last one first.
    pub earlier_ends: [Option<Position>; MAX_EARLIER_EPOCHS],
    /// The latest leader epoch that the log knows, with or without records.
    pub latest_epoch: LeaderEpoch,
    /// See [`Partition::last_active_epoch`].
    pub active_epoch: LeaderEpoch,
    /// The log still takes records from producers.
    pub is_leader: bool,
    /// The start has cut or hidden more than an interrupted write.
    pub has_lost_at_load: bool,
    /// `min.insync.replicas` of the topic.
    pub min_isr: usize,
}

impl LogSummary {
    pub(super) const EMPTY: Self = Self {
        position: Position::EMPTY,
        earlier_ends: [None; MAX_EARLIER_EPOCHS],
        latest_epoch: LeaderEpoch::NONE,
        active_epoch: LeaderEpoch::NONE,
        is_leader: false,
        has_lost_at_load: false,
        min_isr: 1,
    };

    pub fn of(partition: &Partition) -> Self {
        let log = &partition.log;
        // Retention may have deleted all records, and an empty log that never had any has no epoch to show.
        let has_had_records = log.log_end() > 0;
        let mut epoch =
            if has_had_records { log.last_record_epoch().or(log.latest_epoch()) } else { None };

        // A log that begins at its leader's start has no epoch yet. It must not pass for one in an old format.
        if epoch.is_none() && has_had_records && log.log_start() == log.log_end() {
            epoch = Some(LeaderEpoch(0));
        }

        let mut ends = log
            .leader_epochs()
            .windows(2)
            .rev()
            .map(|pair| Position { epoch: pair[0].epoch, end: pair[1].start_offset });
        Self {
            position: Position { epoch: epoch.unwrap_or(LeaderEpoch::NONE), end: log.log_end() },
            earlier_ends: std::array::from_fn(|_| ends.next()),
            latest_epoch: log.latest_epoch().unwrap_or(LeaderEpoch::NONE),
            active_epoch: partition.last_active_epoch(),
            is_leader: matches!(partition.role(), Role::Leader(_)),
            has_lost_at_load: log.has_lost_at_load(),
            min_isr: log.config().min_insync_replicas,
        }
    }

    /// Whether the log has had each record on its disk before it acknowledged it.
    fn is_synced(&self) -> bool {
        self.active_epoch == LeaderEpoch::MAX
    }
}

/// The registered brokers.
#[derive(Debug, Default)]
pub(super) struct Brokers {
    pub(super) registered: BTreeSet<BrokerId>,
    /// Brokers that never report their logs: Apache's, and earlier versions of this one.
    pub(super) non_reporting: BTreeSet<BrokerId>,
    pub(super) other_controllers: OtherControllers,
}

/// Which of the waits for absent replicas have passed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Waited {
    /// The wait of an eligible replica for the members of the ISR.
    pub(super) for_isr: bool,
    /// One session timeout: machines that boot together have all reported by then.
    pub(super) grace: bool,
    /// The wait for absent replicas that provably have no committed record of their own.
    pub(super) for_redundant: bool,
    /// `unclean.recovery.timeout.ms`
    pub(super) timeout: bool,
}

/// One partition, as broker `id` sees it.
#[derive(Debug, Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) id: BrokerId,
    pub(super) replicas: &'a [BrokerId],
    /// The replicas that a reassignment adds or removes.
    pub(super) moving: &'a [BrokerId],
    pub(super) brokers: &'a Brokers,
    /// Absent while the log is being recovered, when its directory has failed, and when the folder is another topic's.
    pub(super) log: Option<LogSummary>,
    /// The reason why the log may have lost records. `None`: it is whole.
    pub(super) mark: Option<Mark>,
    /// If the log is missing, a disk that has reached this run number would have it whole.
    pub(super) run: u64,
    /// The disks of this broker have a later run number than ZooKeeper. This is set only before the registration.
    pub(super) is_zookeeper_older: bool,
    /// The topic has no id, and the disks do not show that ZooKeeper is older. So a log with a later epoch than the state may be
    /// left over from a deleted topic of this name.
    pub(super) may_be_former_topic: bool,
    /// The ISR that this broker has left, if it is sure that no leader has lived since. A controller that elects a broker whose
    /// machine is off, and whose session has not ended yet, erases the reports.
    pub(super) witnessed_isr: &'a [BrokerId],
    pub(super) waited: Waited,
}

/// Result of one look at a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    /// The state to write. It equals the present one if nothing is due.
    pub(super) state: LeaderAndIsr,
    pub(super) outcome: Outcome,
    /// The leader epoch was raised because ZooKeeper is older than this log.
    pub(super) has_jumped: bool,
}

/// The outcome of a step, for the operator.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Nothing,
    /// The partition waits for these brokers. `is_limited`: it continues without them after a while.
    Waits {
        brokers: Vec<BrokerId>,
        is_limited: bool,
    },
    /// The broker has all committed records. It waits a while for these brokers, which may have further ones.
    WaitsAsEligible {
        brokers: Vec<BrokerId>,
    },
    /// The log of this broker is elected. The replicas in `without` have not reported a log.
    Elected {
        without: Vec<BrokerId>,
    },
}

/// The replicas that an election waits for.
struct Awaited {
    brokers: Vec<BrokerId>,
    /// The election continues without them after a while.
    is_limited: bool,
}

/// Returns an epoch far above the latest one that is known.
pub(super) fn jump_epoch(latest: LeaderEpoch) -> LeaderEpoch {
    LeaderEpoch(latest.get().saturating_add(EPOCH_JUMP).min(i32::MAX - 1))
}

/// Whether a replica has raised the state's epoch because ZooKeeper was restored, and this log has not followed a leader since.
fn has_jumped_past(state: &LeaderAndIsr, log: &LogSummary) -> bool {
    state.leader_epoch.get() >= log.latest_epoch.get().saturating_add(EPOCH_JUMP / 2)
}

/// Decides the next state.
pub(super) fn step(view: &View<'_>, now: &LeaderAndIsr) -> Step {
    let mut next = now.clone();
    if now.reports.is_held {
        return Step { state: next, outcome: Outcome::Nothing, has_jumped: false };
    }

    let has_jumped = view.is_ahead_of(now);
    if has_jumped {
        let latest = view.summary().map_or(LeaderEpoch::NONE, |log| log.latest_epoch);
        next.leader_epoch = jump_epoch(now.leader_epoch.max(latest));
    }

    let outcome = if view.replicas == [view.id] {
        view.renew_only_replica(&mut next, has_jumped);
        Outcome::Nothing
    } else {
        if has_jumped {
            // Any replica may have led since that state was current.
            next.leader = NO_LEADER;
            next.isr = Vec::new();
            next.before = None;
            next.eligible = None;
            next.reports = LogReports::default();
            next.reports.extend_last_isr(view.replicas);
        }
        view.leave_or_return(&mut next);
        view.report(&mut next);
        view.elect(&mut next)
    };

    let has_new_roles = (next.leader, &next.isr) != (now.leader, &now.isr);
    if has_new_roles && !mutants::is_active(Mutant::ElectInSameEpoch) {
        next.leader_epoch = next.leader_epoch.next();
    }

    let step = Step { state: next, outcome, has_jumped };
    if cfg!(debug_assertions) {
        view.check_step(now, &step);
    }
    step
}

impl View<'_> {
    /// Whether the original log is on no disk. A recreated log that has not caught up does not count in its place.
    fn is_missing(&self) -> bool {
        self.mark == Some(Mark::Recreated)
    }

    fn summary(&self) -> Option<LogSummary> {
        if self.is_missing() { None } else { self.log }
    }

    fn is_registered(&self) -> bool {
        self.brokers.registered.contains(&self.id)
    }

    /// Whether a broker that is in the ISR has to leave it. Once it is registered, it is there because it has caught up.
    fn must_leave_isr(&self) -> bool {
        if self.is_registered() { self.is_missing() } else { self.mark.is_some() }
    }

    /// Whether the state is from a time before this log's, so that its ISR has to be discarded.
    fn is_ahead_of(&self, now: &LeaderAndIsr) -> bool {
        let Some(log) = self.summary() else { return false };
        if mutants::is_active(Mutant::TrustOlderZooKeeper) {
            return false;
        }

        // A log cannot know an epoch that ZooKeeper has not issued, so ZooKeeper was restored. Without a topic id, the log may
        // instead be left over from a deleted topic of this name, and must not depose a live leader.
        let is_led = now.leader != self.id && self.brokers.registered.contains(&now.leader);
        let may_be_leftover = self.may_be_former_topic && is_led;
        if log.latest_epoch > now.leader_epoch && !may_be_leftover {
            return true;
        }

        // The run numbers show a restore too. If the state is far ahead, another replica has already raised the epoch.
        let is_repaired = has_jumped_past(now, &log);
        // A leader that never reports could not take part in the election.
        let has_non_reporting_leader = self.brokers.non_reporting.contains(&now.leader);
        self.is_zookeeper_older && !is_repaired && !has_non_reporting_leader
    }

    /// The only replica has no rival. It leads again, but in a new epoch, since it may give out offsets a second time.
    fn renew_only_replica(&self, next: &mut LeaderAndIsr, has_jumped: bool) {
        if !self.is_registered() && next.leader == self.id && (has_jumped || self.must_leave_isr())
        {
            next.leader = NO_LEADER;
        }
        // The other replicas may have been reassigned away while the partition waited for them.
        if next.isr.is_empty() && self.summary().is_some() {
            next.isr = vec![self.id];
            next.reports = LogReports::default();
            next.leader = if self.is_registered() { self.id } else { NO_LEADER };
        }
    }

    /// Takes a suspect log out of the ISR, and puts back a whole one that was missing at an earlier start.
    fn leave_or_return(&self, next: &mut LeaderAndIsr) {
        let reported = next.reports.of(self.id);
        let has_left_as_missing = matches!(reported, Some(Report::Missing { run: Some(_) }));
        if has_left_as_missing && self.mark.is_none() {
            // The report still stands, so no leader has committed anything since this broker left.
            if !self.is_registered() && !next.isr.contains(&self.id) {
                next.isr.push(self.id);
                next.reports.set(self.id, None);
            }
            return;
        }

        // A member whose report is current has been elected for that log.
        let is_elected =
            matches!(reported, Some(Report::Present(..))) && reported == self.own_report(reported);
        if !next.isr.contains(&self.id) || !self.must_leave_isr() || is_elected {
            return;
        }

        let isr = next.isr.clone();
        next.isr.retain(|id| *id != self.id);
        if next.leader == self.id {
            next.leader = NO_LEADER;
        }

        if next.leader == NO_LEADER {
            next.reports.extend_last_isr(&isr);
            if self.is_missing() {
                next.reports.set(self.id, Some(Report::Missing { run: Some(self.run) }));
            }
        } else if next.isr.len() == 1 {
            // The leader may have lost power too. This broker may then have more, on this disk or on one that is absent.
            let leader_epoch = next.leader_epoch.next();
            next.before = Some(IsrBefore { leader_epoch, isr: vec![self.id] });
        }
    }

    /// The report on this log, which never claims more than an earlier one. `None`: the log's end is not known, or still moves.
    fn own_report(&self, earlier: Option<Report>) -> Option<Report> {
        if self.is_missing() {
            if mutants::is_active(Mutant::MissingLogHandsOn) {
                return Some(Report::Present(Condition::Older, Position::EMPTY));
            }
            return match earlier {
                Some(Report::Missing { .. }) => earlier,
                _ => Some(Report::Missing { run: None }),
            };
        }

        let position = self.summary().filter(|log| !log.is_leader)?.position;
        let mut condition = self.mark.map_or(Condition::Whole, Mark::condition);
        if let Some(Report::Present(earlier_condition, _)) = earlier {
            condition = condition.max(earlier_condition);
        }
        Some(Report::Present(condition, position))
    }

    /// Adds the report on this log to a state without a leader, unless this broker is in the ISR.
    fn report(&self, next: &mut LeaderAndIsr) {
        if next.leader != NO_LEADER || next.isr.contains(&self.id) {
            return;
        }

        next.reports.extend_last_isr(self.witnessed_isr);
        // A partition that only waits for a whole replica needs no reports.
        let opens_election = self.is_missing() || self.is_eligible(next);
        if next.reports.is_empty() && !next.isr.is_empty() && !opens_election {
            return;
        }

        let Some(mut report) = self.own_report(next.reports.of(self.id)) else { return };
        if let Report::Present(_, position) = &mut report {
            *position = self.point_of_divergence(&next.reports).unwrap_or(*position);
        }

        next.reports.set(self.id, Some(report));
        let is_proof = |log: LogSummary| log.is_synced() && !has_jumped_past(next, &log);
        if self.summary().is_some_and(is_proof) {
            next.reports.prove_synced(self.id);
        }

        // The last member has synced all that the previous members have, if it is known to have lived after they left.
        if let (Report::Present(Condition::Whole | Condition::Unsynced, _), Some(log)) =
            (report, self.summary())
        {
            let was_last = next.isr.is_empty() && next.reports.last_isr.contains(&self.id);
            next.before.take_if(|before| was_last && log.active_epoch >= before.leader_epoch);
        }
    }

    /// Returns the point at which the log of a replica outside the last ISR parts from the recent log of a member. Its later
    /// records come from a leader that was replaced, so their epoch does not make it more complete.
    fn point_of_divergence(&self, reports: &LogReports) -> Option<Position> {
        let log = self.summary()?;
        if reports.last_isr.contains(&self.id) {
            return None;
        }

        let recent = |id: &BrokerId| match reports.of(*id)? {
            Report::Present(condition, position) if condition < Condition::Older => Some(position),
            _ => None,
        };
        let member = reports.last_isr.iter().filter_map(recent).max()?;

        // The logs differ if this one went on to a later epoch before it had all of the member's records.
        let common =
            log.earlier_ends.into_iter().flatten().find(|end| end.epoch <= member.epoch)?;
        (member.epoch < log.position.epoch && common < member).then_some(common)
    }

    /// Elects this broker if no replica is awaited and its log is the most complete one.
    fn elect(&self, next: &mut LeaderAndIsr) -> Outcome {
        if next.leader != NO_LEADER || next.reports.is_empty() || next.isr.contains(&self.id) {
            return Outcome::Nothing;
        }

        let Awaited { brokers: awaited, is_limited } = self.awaited(next);
        if let Some(successor) = self.non_reporting_successor(next, &awaited) {
            next.leader = successor;
            next.isr = vec![successor];
            next.before = None;
            next.eligible = None;
            next.reports = LogReports::default();
            return Outcome::Nothing;
        }

        if !awaited.is_empty() {
            return self.elect_eligible_or_wait(next, awaited, is_limited);
        }

        // Of equal logs, the first one in the assignment that runs is elected. Each broker elects only itself.
        let mut best = self.most_complete(&next.reports);
        // Older copies come last, because a restored log may lack records before its end.
        best.sort_by_key(|id| reported_condition(&next.reports, *id) == Some(Condition::Older));
        let runs = |id: &&BrokerId| **id == self.id || self.brokers.registered.contains(id);
        let is_end_known = self.own_report(next.reports.of(self.id)).is_some();
        match best.iter().find(runs) {
            None if !best.is_empty() => return self.elect_eligible_or_wait(next, best, false),
            Some(id) if *id == self.id && is_end_known => {}
            _ => return Outcome::Nothing,
        }

        // Starting brokers with equal logs would take the election from each other, and none would get to register.
        if !self.is_registered() && next.isr.iter().any(|id| best.contains(id)) {
            return Outcome::Nothing;
        }

        // Nothing shows that this log has all committed records, so the eligible replicas may have another history.
        next.eligible = None;
        self.take_lead(next)
    }

    /// Whether this broker left the ISR when nothing more could be committed, and has lost no record since.
    fn is_eligible(&self, state: &LeaderAndIsr) -> bool {
        let is_listed = state.eligible_replicas(self.brokers.other_controllers).contains(&self.id);
        let is_readable = self.summary().is_some_and(|log| !log.is_leader);
        is_listed && is_readable && self.mark.is_none() && self.is_registered()
    }

    /// Elects this broker without the `awaited` ones, if it has the most complete log of the eligible replicas that run.
    fn elect_eligible_or_wait(
        &self,
        next: &mut LeaderAndIsr,
        awaited: Vec<BrokerId>,
        is_limited: bool,
    ) -> Outcome {
        let other_controllers = self.brokers.other_controllers;
        let listed = next.eligible_replicas(other_controllers);
        let is_candidate = |id: &BrokerId| {
            let is_whole = reported_condition(&next.reports, *id) == Some(Condition::Whole);
            is_whole && listed.contains(id) && self.brokers.registered.contains(id)
        };
        let mut candidates = next.reports.clone();
        candidates.logs.retain(|(id, _)| is_candidate(id));

        let is_best = self.most_complete(&candidates).first() == Some(&self.id);
        if !is_best || !self.is_eligible(next) {
            return Outcome::Waits { brokers: awaited, is_limited };
        }
        if !self.waited.for_isr {
            return Outcome::WaitsAsEligible { brokers: awaited };
        }

        // This machine may fail too, before anything more is committed.
        let mut others = [&next.isr, listed].concat();
        others.retain(|id| *id != self.id);
        next.eligible = Eligible::new(others, other_controllers);
        self.take_lead(next)
    }

    /// Returns the replicas that share the most complete reported log, in the order of the assignment.
    fn most_complete(&self, reports: &LogReports) -> Vec<BrokerId> {
        let rank = ranking(self.replicas, reports);
        let highest = self.replicas.iter().filter_map(|id| rank(*id)).max();
        let any_leads = mutants::is_active(Mutant::LastReporterLeads);
        let is_best = |id: &BrokerId| {
            rank(*id).is_some() && (rank(*id) == highest || any_leads && *id == self.id)
        };
        self.replicas.iter().copied().filter(is_best).collect()
    }

    /// Makes this broker the only member of the ISR, and the leader if it is registered.
    fn take_lead(&self, next: &mut LeaderAndIsr) -> Outcome {
        let (compared, without): (Vec<_>, Vec<_>) = self
            .replicas
            .iter()
            .copied()
            .filter(|id| *id != self.id)
            .partition(|id| reported_condition(&next.reports, *id).is_some());

        next.isr = vec![self.id];
        // This machine may lose power again before the others have caught up.
        let leader_epoch = next.leader_epoch.next();
        next.before = (!compared.is_empty()).then_some(IsrBefore { leader_epoch, isr: compared });

        // Apache's controller holds an election only when a broker registers.
        if self.is_registered() {
            next.leader = self.id;
            next.reports = LogReports::default();
        }
        Outcome::Elected { without }
    }

    /// Returns the replicas that may have committed records that no reported log has.
    fn awaited(&self, state: &LeaderAndIsr) -> Awaited {
        let reports = &state.reports;
        let is_awaited = |id: &BrokerId| {
            let is_log_unknown = reported_condition(reports, *id).is_none();
            state.isr.contains(id) || (is_log_unknown && may_have_more(state, *id))
        };
        let mut brokers: Vec<BrokerId> = self.replicas.iter().copied().filter(is_awaited).collect();

        // When most machines lose power together, records that were not synced are not promised. They continue without one
        // that has not survived. A member of the ISR that is registered is the controller's to elect.
        let has_live_member = state.isr.iter().any(|id| self.brokers.registered.contains(id));
        let is_limited = self.has_majority_lost_power(state) && !has_live_member;
        if is_limited && self.waited.for_redundant && self.has_all_committed(reports) {
            return Awaited { brokers: Vec::new(), is_limited };
        }
        if is_limited {
            brokers.retain(|id| reports.of(*id).is_none() && !self.waited.timeout);
        }
        if !brokers.is_empty() || self.waited.grace {
            return Awaited { brokers, is_limited };
        }

        // A replica that left the ISR just before a power cut may have records that the members had not synced.
        let may_still_report =
            |id: &BrokerId| reports.of(*id).is_none() && !self.brokers.non_reporting.contains(id);
        let brokers = self.replicas.iter().copied().filter(may_still_report).collect();
        Awaited { brokers, is_limited: true }
    }

    /// Whether each committed record is provably in one of the reported logs.
    fn has_all_committed(&self, reports: &LogReports) -> bool {
        let min_isr = self.summary().map_or(1, |log| log.min_isr).min(self.replicas.len());
        let unproven = self.replicas.iter().filter(|id| !reports.is_synced(**id)).count();

        // The minimum may have been raised since the last commit. A member of the last ISR has all records in any case.
        unproven < min_isr && reports.last_isr.iter().any(|id| reports.is_synced(*id))
    }

    /// Whether most replicas were in the last ISR and have reported an unsynced log.
    fn has_majority_lost_power(&self, state: &LeaderAndIsr) -> bool {
        let has_lost_power = |id: &BrokerId| {
            state.reports.last_isr.contains(id)
                && reported_condition(&state.reports, *id) == Some(Condition::Unsynced)
        };
        let unsynced = self.replicas.iter().copied().filter(has_lost_power).count();

        // A replica that is out of sync because of a reassignment must not turn two of three into two of four.
        let counts = |id: &BrokerId| {
            !self.moving.contains(id) || state.isr.contains(id) || may_have_more(state, *id)
        };
        let total = self.replicas.iter().copied().filter(counts).count();

        unsynced * 2 > total
    }

    /// Returns a previous member of the ISR that cannot report, if the last member lost power before it had anything that the
    /// previous members lack.
    fn non_reporting_successor(
        &self,
        state: &LeaderAndIsr,
        awaited: &[BrokerId],
    ) -> Option<BrokerId> {
        let before = &state.before.as_ref()?.isr;
        let has_lost_power =
            matches!(state.reports.of(self.id), Some(Report::Present(Condition::Unsynced, _)));
        let was_last_member = state.reports.last_isr == [self.id] && state.isr.is_empty();
        if !has_lost_power || !was_last_member || !self.waited.grace {
            return None;
        }

        awaited
            .iter()
            .copied()
            .find(|id| before.contains(id) && self.brokers.non_reporting.contains(id))
    }
}

/// Returns `None` if broker `id` has not reported, or has reported a missing log.
fn reported_condition(reports: &LogReports, id: BrokerId) -> Option<Condition> {
    match reports.of(id)? {
        Report::Present(condition, _) => Some(condition),
        Report::Missing { .. } => None,
    }
}

/// Whether the past ISRs allow that replica `id` has committed records that the other reported logs do not have.
fn may_have_more(state: &LeaderAndIsr, id: BrokerId) -> bool {
    let reports = &state.reports;
    if reports.last_isr.contains(&id) {
        return true;
    }

    // Each previous member had all that was committed when they left, so one whole log stands for all of them.
    let previous: &[BrokerId] = state.before.as_ref().map_or(&[], |before| &before.isr);
    let is_whole =
        |member: &BrokerId| reported_condition(reports, *member) == Some(Condition::Whole);
    if previous.contains(&id) && !previous.iter().any(is_whole) {
        return true;
    }

    // Without a recent log of a member, even a replica that was out of sync may have more.
    let is_recent = |member: &BrokerId| {
        reported_condition(reports, *member).is_some_and(|condition| condition < Condition::Older)
    };
    !reports.last_isr.iter().chain(previous).any(is_recent)
}

#[cfg(test)]
mod tests;
