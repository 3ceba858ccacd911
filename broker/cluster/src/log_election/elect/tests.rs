//! Brokers that return to one partition in different orders, with logs that are whole, unsynced, older or missing.

use broker_common::ids::{BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::zk::eligible::{Eligible, OtherControllers};
use broker_common::zk::json::IsrBefore;
use broker_common::zk::log_reports::Condition::{self, Older, Unsynced, Whole};
use broker_common::zk::log_reports::{LogReports, Position, Report};

use super::{Brokers, LogSummary, Mark, Outcome, View, Waited, step};
use crate::controller::LeaderAndIsr;
use crate::controller::leader_choice::elect_for_offline;

/// The fields of a [`View`] that describe the broker's log.
#[derive(Debug, Clone, Copy)]
struct TestLog {
    summary: Option<LogSummary>,
    mark: Option<Mark>,
    run: u64,
}

const MISSING: TestLog = TestLog { summary: None, mark: Some(Mark::Recreated), run: 3 };

fn log(condition: Condition, epoch: i32, end: i64) -> TestLog {
    let epoch = LeaderEpoch(epoch);
    let position = Position { epoch, end };
    let summary =
        LogSummary { position, latest_epoch: epoch, active_epoch: epoch, ..LogSummary::EMPTY };
    let mark = match condition {
        Whole => None,
        Unsynced => Some(Mark::Unsynced),
        Older => Some(Mark::Older),
    };
    TestLog { summary: Some(summary), mark, run: 3 }
}

/// A partition whose brokers are all off.
struct Partition {
    replicas: Vec<BrokerId>,
    moving: Vec<BrokerId>,
    state: LeaderAndIsr,
    brokers: Brokers,
    running: Vec<(BrokerId, TestLog)>,
    waited: Waited,
    is_zookeeper_older: bool,
    witnessed_isr: Vec<BrokerId>,
    outcome: Outcome,
}

impl Partition {
    fn new(replicas: &[i32], isr: &[i32]) -> Self {
        let state = LeaderAndIsr {
            leader: BrokerId::NONE,
            leader_epoch: LeaderEpoch(5),
            isr: BrokerId::list(isr),
            controller_epoch: ControllerEpoch(1),
            recovery: 0,
            before: None,
            eligible: None,
            reports: LogReports::default(),
        };
        Self {
            replicas: BrokerId::list(replicas),
            moving: Vec::new(),
            state,
            brokers: Brokers::default(),
            running: Vec::new(),
            waited: Waited::default(),
            is_zookeeper_older: false,
            witnessed_isr: Vec::new(),
            outcome: Outcome::Nothing,
        }
    }

    fn with_before(mut self, isr: &[i32]) -> Self {
        self.state.before =
            Some(IsrBefore { leader_epoch: LeaderEpoch(5), isr: BrokerId::list(isr) });
        self
    }

    fn with_eligible(mut self, replicas: &[i32]) -> Self {
        self.state.eligible = Eligible::new(BrokerId::list(replicas), OtherControllers(0));
        self
    }

    /// Returns whether the broker has written.
    fn look(&mut self, id: BrokerId, log: TestLog) -> bool {
        let is_registered = self.brokers.registered.contains(&id);
        let view = View {
            id,
            replicas: &self.replicas,
            moving: &self.moving,
            brokers: &self.brokers,
            log: log.summary,
            mark: log.mark,
            run: log.run,
            is_zookeeper_older: self.is_zookeeper_older && !is_registered,
            may_be_former_topic: !self.is_zookeeper_older,
            witnessed_isr: &self.witnessed_isr,
            waited: if is_registered { self.waited } else { Waited::default() },
        };
        let step = step(&view, &self.state);
        assert!(step.state.leader_epoch >= self.state.leader_epoch);
        self.outcome = step.outcome;
        std::mem::replace(&mut self.state, step.state) != self.state
    }

    /// Starts a broker, or restarts it. Returns the leader once the controller and all brokers have acted.
    fn start(&mut self, id: i32, log: TestLog) -> i32 {
        let id = BrokerId(id);
        self.brokers.registered.remove(&id);
        self.running.retain(|(other, _)| *other != id);
        assert!((0..3).any(|_| !self.look(id, log)), "the broker never stops writing");
        self.brokers.registered.insert(id);
        self.running.push((id, log));
        self.settle()
    }

    fn settle(&mut self) -> i32 {
        for _ in 0..3 {
            let is_live = |id| self.brokers.registered.contains(&id);
            if let Some((leader, isr)) =
                elect_for_offline(&self.replicas, &self.state, is_live, false)
            {
                (self.state.leader, self.state.isr, self.state.reports) =
                    (leader, isr, LogReports::default());
            }
            for (id, log) in self.running.clone() {
                self.look(id, log);
            }
        }
        self.state.leader.get()
    }

    fn wait(&mut self, grace: bool, timeout: bool) -> i32 {
        self.waited = Waited { for_isr: grace, grace, for_redundant: timeout, timeout };
        self.settle()
    }

    fn awaited(&self) -> Vec<i32> {
        match &self.outcome {
            Outcome::Waits { brokers, .. } => BrokerId::numbers(brokers),
            _ => Vec::new(),
        }
    }
}

#[test]
fn starting_brokers_with_equal_logs_stop_writing() {
    let equal = log(Unsynced, 4, 500);
    let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
    let is_quiet = |partition: &mut Partition| {
        [1, 2, 3].map(|id| partition.look(BrokerId(id), equal)) == [false; 3]
    };
    assert!((0..3).any(|_| is_quiet(&mut partition)));

    // The elected broker never registers.
    let other = if partition.state.isr == [BrokerId(1)] { 2 } else { 1 };
    assert_eq!(partition.start(other, equal), other);
}

#[test]
fn most_complete_log_leads_after_a_power_cut_in_any_order() {
    let logs = [log(Unsynced, 3, 900), log(Unsynced, 4, 500), log(Older, 2, 100)];
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
        let leaders = order.map(|id| partition.start(id, logs[id as usize - 1]));
        assert_eq!(leaders, [-1, -1, 2], "{order:?}");
    }
}

/// Returns a log that has lost power, and has synced each record before it acknowledged it.
fn synced_log(epoch: i32, end: i64, min_isr: usize) -> TestLog {
    let unsynced = log(Unsynced, epoch, end);
    let proven = |summary| LogSummary { active_epoch: LeaderEpoch::MAX, min_isr, ..summary };
    TestLog { summary: unsynced.summary.map(proven), ..unsynced }
}

#[test]
fn dead_card_is_awaited_briefly_only_if_the_others_provably_have_all_records() {
    let older = TestLog { mark: Some(Mark::Older), ..synced_log(4, 500, 2) };
    for (why, second, third, leader) in [
        ("only the dead card is unproven", synced_log(4, 500, 2), synced_log(4, 501, 2), 3),
        ("one disk was enough for a commit", synced_log(4, 500, 1), synced_log(4, 501, 1), -1),
        ("a survivor has not synced", log(Unsynced, 4, 500), synced_log(4, 501, 2), -1),
        ("a survivor is an older copy", older, synced_log(4, 501, 2), -1),
        ("ZooKeeper has an earlier epoch", synced_log(9, 500, 2), synced_log(9, 501, 2), -1),
    ] {
        let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
        partition.start(2, second);
        partition.start(3, third);
        assert_eq!(partition.wait(true, false), -1, "{why}");

        partition.waited.for_redundant = true;
        assert_eq!(partition.settle(), leader, "{why}");
    }
}

#[test]
fn moving_replica_counts_for_the_majority_only_if_it_was_in_sync() {
    for (isr, leader) in [(&[1, 2, 3][..], 2), (&[1, 2, 3, 4], -1)] {
        let mut partition = Partition::new(&[1, 2, 3, 4], isr);
        partition.moving = vec![BrokerId(4)];
        partition.start(1, log(Unsynced, 4, 500));
        partition.start(3, MISSING);
        assert_eq!(partition.wait(true, true), -1);
        assert_eq!(partition.start(2, log(Unsynced, 4, 600)), leader, "{isr:?}");
    }
}

#[test]
fn restored_log_yields_to_an_original_with_the_same_end() {
    let logs = [log(Older, 4, 500), log(Unsynced, 4, 500)];
    for order in [[1, 2], [2, 1]] {
        let mut partition = Partition::new(&[1, 2], &[1, 2]);
        let leaders = order.map(|id| partition.start(id, logs[id as usize - 1]));
        assert_eq!(leaders, [-1, 2], "{order:?}");
    }
}

#[test]
fn whole_member_leads_without_waiting() {
    let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
    assert_eq!(partition.start(1, log(Unsynced, 4, 50)), -1);
    assert_eq!(partition.awaited(), [2, 3]);
    assert_eq!(partition.start(3, log(Whole, 4, 90)), 3);
}

#[test]
fn one_power_cut_never_ends_the_wait_for_a_member() {
    let mut partition = Partition::new(&[1, 2, 3], &[1, 2]);
    partition.start(1, log(Unsynced, 4, 50));
    partition.start(3, log(Unsynced, 4, 20));
    assert_eq!(partition.wait(true, true), -1);
    assert_eq!(partition.outcome, Outcome::Waits { brokers: vec![BrokerId(2)], is_limited: false });
}

#[test]
fn majority_that_lost_power_continues_without_a_dead_card() {
    let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
    partition.start(1, log(Unsynced, 4, 50));
    partition.start(2, log(Unsynced, 4, 60));
    assert_eq!((partition.wait(true, false), partition.awaited()), (-1, vec![3]));
    assert_eq!(partition.wait(true, true), 2);

    let mut partition = Partition::new(&[1, 2, 3], &[1, 2, 3]);
    partition.start(3, MISSING);
    partition.start(1, log(Unsynced, 4, 50));
    assert_eq!(partition.start(2, log(Unsynced, 4, 50)), 1, "of equal logs, the preferred one");
}

#[test]
fn witness_restores_the_isr_that_elections_of_dead_brokers_have_erased() {
    let mut partition = Partition::new(&[1, 2, 3], &[3]).with_before(&[2]);
    partition.start(1, log(Unsynced, 4, 50));
    partition.start(2, log(Unsynced, 4, 60));
    assert_eq!(partition.wait(true, true), -1, "broker 3 may have led alone for days");
    partition.witnessed_isr = BrokerId::list(&[1, 2, 3]);
    assert_eq!(partition.settle(), 2);
}

#[test]
fn member_that_left_a_dead_leader_alone_is_awaited_after_a_restart() {
    let mut partition = Partition::new(&[1, 2], &[1, 2]);
    partition.state.leader = BrokerId(1);
    partition.start(2, log(Unsynced, 5, 69));
    partition.start(2, MISSING);
    partition.start(1, log(Unsynced, 5, 31));
    assert_eq!((partition.wait(true, true), partition.awaited()), (-1, vec![2]));
    assert_eq!(partition.start(2, log(Unsynced, 5, 69)), 2);
}

#[test]
fn later_epoch_outside_the_isr_leads_only_if_it_continues_the_log_of_the_members() {
    for (end_of_first_epoch, leader) in [(5, 1), (6, 2)] {
        for order in [[1, 2, 3], [2, 1, 3], [1, 3, 2]] {
            let mut outsider = log(Unsynced, 2, 8);
            if let Some(summary) = &mut outsider.summary {
                let end = Position { epoch: LeaderEpoch(1), end: end_of_first_epoch };
                summary.earlier_ends[0] = Some(end);
            }
            let mut partition = Partition::new(&[1, 2, 3], &[1, 3]);
            for id in order {
                partition.start(id, if id == 2 { outsider } else { log(Unsynced, 1, 6) });
            }
            assert_eq!(partition.settle(), leader, "{order:?}");
        }
    }
}

#[test]
fn missing_log_hands_nothing_on_and_leads_when_its_disk_returns() {
    let mut partition = Partition::new(&[1, 2], &[1]).with_before(&[2]);
    partition.start(1, MISSING);
    partition.start(2, log(Whole, 4, 100));
    partition.start(1, TestLog { run: 4, ..MISSING });
    assert_eq!((partition.wait(true, true), partition.awaited()), (-1, vec![1]));
    assert_eq!(partition.state.reports.of(BrokerId(1)), Some(Report::Missing { run: Some(3) }));
    assert_eq!(partition.start(1, log(Whole, 5, 150)), 1);
}

#[test]
fn older_or_empty_last_member_waits_for_every_replica() {
    for own in [log(Older, 2, 100), log(Older, -1, 0)] {
        let mut partition = Partition::new(&[1, 2, 3], &[1]);
        partition.start(1, own);
        partition.start(2, log(Whole, 3, 150));
        assert_eq!((partition.wait(true, true), partition.awaited()), (-1, vec![3]));
        assert_eq!(partition.start(3, log(Whole, 4, 200)), 3);
    }
}

#[test]
fn report_of_an_older_log_outlasts_a_restart() {
    let mut partition = Partition::new(&[1, 2], &[1]);
    partition.start(1, log(Older, 2, 100));
    partition.start(1, log(Whole, 2, 100));
    assert_eq!(partition.wait(true, true), -1);
}

#[test]
fn last_member_waits_for_previous_ones_unless_it_has_lived_alone() {
    let mut partition = Partition::new(&[1, 2, 3], &[1]).with_before(&[2, 3]);
    partition.start(1, log(Unsynced, 4, 50));
    assert_eq!((partition.wait(true, true), partition.awaited()), (-1, vec![2, 3]));
    assert_eq!(partition.start(2, log(Whole, 4, 90)), 2);

    let mut partition = Partition::new(&[1, 2, 3], &[1]).with_before(&[2, 3]);
    assert_eq!(partition.start(1, log(Unsynced, 5, 95)), -1);
    assert_eq!(partition.wait(true, false), 1);
}

#[test]
fn previous_member_of_apaches_takes_over_without_a_report() {
    let mut partition = Partition::new(&[1, 2], &[1]).with_before(&[2]);
    partition.brokers.registered.insert(BrokerId(2));
    partition.brokers.non_reporting.insert(BrokerId(2));
    partition.start(1, log(Unsynced, 4, 50));
    assert_eq!(partition.wait(true, false), 2);
}

#[test]
fn older_zookeeper_does_not_decide() {
    let mut partition = Partition::new(&[1, 2], &[1]);
    partition.is_zookeeper_older = true;
    assert_eq!(partition.start(1, log(Older, 5, 10)), -1);
    assert_eq!(partition.start(2, log(Older, 9, 500)), 2);
    assert!((1005..1020).contains(&partition.state.leader_epoch.get()), "{:?}", partition.state);

    let mut partition = Partition::new(&[1], &[1]);
    assert_eq!(partition.start(1, log(Whole, 9, 500)), 1);
    assert!(partition.state.leader_epoch > LeaderEpoch(9));
}

#[test]
fn only_replica_stays_in_the_isr_and_gets_a_new_epoch() {
    for own in [log(Unsynced, 5, 10), MISSING] {
        let mut partition = Partition::new(&[1], &[1]);
        partition.state.leader = BrokerId(1);
        partition.start(1, own);
        assert_eq!(
            (partition.state.leader_epoch, partition.state.isr),
            (LeaderEpoch(6), vec![BrokerId(1)])
        );
    }
}

#[test]
fn logs_without_epochs_are_compared_by_their_ends() {
    let mut partition = Partition::new(&[1, 2], &[1, 2]);
    partition.start(1, log(Unsynced, 2, 500));
    assert_eq!(partition.start(2, log(Unsynced, -1, 700)), 2);
}

#[test]
fn unclean_election_takes_the_most_complete_log_and_never_a_missing_one() {
    let mut partition = Partition::new(&[1, 2, 3], &[1]);
    partition.start(1, MISSING);
    let elected = |partition: &Partition| {
        let is_live = |id| partition.brokers.registered.contains(&id);
        elect_for_offline(&partition.replicas, &partition.state, is_live, true)
            .map(|(leader, _)| leader.get())
    };
    assert_eq!(elected(&partition), None);
    partition.start(2, log(Whole, 3, 10));
    partition.start(3, log(Whole, 4, 20));
    assert_eq!(elected(&partition), Some(3));
}

#[test]
fn unclean_election_prefers_a_replica_without_a_report_to_an_older_log() {
    for (own, leader) in [(log(Older, -1, 0), 2), (log(Older, 2, 10), 2), (log(Unsynced, 4, 10), 1)]
    {
        let mut partition = Partition::new(&[1, 2], &[1]).with_before(&[2]);
        partition.start(1, own);
        let elected = elect_for_offline(&partition.replicas, &partition.state, |_| true, true);
        assert_eq!(elected.unwrap().0, BrokerId(leader));
    }
}

#[test]
fn later_epoch_of_a_topic_without_an_id_deposes_no_running_leader() {
    let mut partition = Partition::new(&[1, 2], &[1]);
    assert_eq!(partition.start(1, log(Whole, 5, 100)), 1);
    assert_eq!(partition.start(2, log(Whole, 9, 10)), 1);
}

#[test]
fn eligible_replica_leads_after_a_wait_only_if_its_log_and_the_list_are_valid() {
    let table = [(Whole, 0, 2), (Unsynced, 0, -1), (Older, 0, -1), (Whole, 1, -1)];
    for (condition, other_controllers, leader) in table {
        let mut partition = Partition::new(&[1, 2, 3], &[3]).with_eligible(&[2]);
        partition.brokers.other_controllers = OtherControllers(other_controllers);
        partition.start(1, log(Whole, 4, 100));
        assert_eq!(partition.start(2, log(condition, 3, 500)), -1);
        assert_eq!(partition.wait(true, true), leader, "{condition:?}, {other_controllers}");
    }
}

#[test]
fn last_member_leads_if_it_returns_with_its_log_during_the_wait() {
    for (last, leader) in [(log(Whole, 4, 600), 3), (MISSING, 2)] {
        let mut partition = Partition::new(&[1, 2, 3], &[3]).with_eligible(&[2]);
        partition.start(2, log(Whole, 4, 500));
        partition.start(3, last);
        assert_eq!(partition.wait(true, false), leader);
    }
}

#[test]
fn longest_eligible_log_leads_and_the_others_stay_eligible() {
    let mut partition = Partition::new(&[1, 2, 3], &[3]).with_eligible(&[1, 2]);
    partition.start(1, log(Whole, 4, 400));
    partition.start(2, log(Whole, 4, 500));
    assert_eq!(partition.wait(true, false), 2);
    assert_eq!(partition.state.eligible_replicas(OtherControllers(0)), BrokerId::list(&[1, 3]));
}
