//! Disks that are absent, new, older and changed by hand, as a start sees them.

use std::fs;
use std::io::Write as _;

use broker_common::names::RESTORED_INVENTORY;

use super::*;

/// The result of a survey for one partition.
#[derive(Debug, PartialEq)]
struct Found {
    has_folder: bool,
    mark: Option<Mark>,
}

const WHOLE: Found = Found { has_folder: true, mark: None };
const OLDER: Found = Found { has_folder: true, mark: Some(Mark::Older) };
const NEVER_HAD: Found = Found { has_folder: false, mark: None };
const EMPTY: Found = Found { has_folder: false, mark: Some(Mark::Older) };
const MISSING: Found = Found { has_folder: false, mark: Some(Mark::Recreated) };

impl Survey {
    fn holding(
        &self,
        partition: &TopicPartition,
        missed_in: Option<u64>,
        end: Option<i64>,
    ) -> Found {
        Found {
            has_folder: self.has_folder(partition),
            mark: self.judge(partition, missed_in, end),
        }
    }
}

fn tp(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}

/// A broker with the log directories `a` and `b`, and ZooKeeper's record of them.
struct Machine {
    root: tempfile::TempDir,
    record: Option<RunRecord>,
}

impl Machine {
    /// Returns a machine that has run once, with t-0 on `a` and t-1 on `b`.
    fn used() -> Self {
        let mut this = Self { root: tempfile::tempdir().unwrap(), record: None };
        let inventory = this.start(&[]);
        fs::create_dir(this.path("a/t-0")).unwrap();
        fs::create_dir(this.path("b/t-1")).unwrap();
        inventory.add(&[tp(0), tp(1)]);
        this
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn rename(&self, from: &str, to: &str) {
        let _ = fs::remove_dir_all(self.path(to));
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn open(&self) -> Inventory {
        let dirs = ["a", "b"].map(|name| {
            let path = self.path(name);
            fs::create_dir_all(&path).unwrap();
            let is_own = path.join("meta.properties").exists();
            DirFacts { path, is_own, may_lack_records: false }
        });
        Inventory::open(dirs.into(), false, BrokerId(1), BrokerId::NONE)
    }

    /// Returns what a start finds of t-0, t-1 and t-2.
    fn holdings(&self) -> [Found; 3] {
        let survey = self.open().survey(self.record.as_ref());
        [0, 1, 2].map(|index| survey.holding(&tp(index), None, None))
    }

    fn start(&mut self, missing: &[i32]) -> Inventory {
        let inventory = self.open();
        inventory.settle(missing.iter().copied().map(tp).collect(), BTreeMap::new());
        let record = inventory.begin_run(self.record.as_ref().map_or(0, |one| one.run)).unwrap();
        inventory.confirm_run(record.run);
        self.record = Some(record);
        inventory
    }
}

#[test]
fn partition_that_no_current_disk_lists_was_never_had() {
    assert_eq!(Machine::used().holdings(), [WHOLE, WHOLE, NEVER_HAD]);
}

#[test]
fn lost_folder_stays_missing_and_is_not_trusted_when_it_returns() {
    let mut machine = Machine::used();
    machine.rename("b/t-1", "lost");
    for _ in 0..2 {
        assert_eq!(machine.holdings(), [WHOLE, MISSING, NEVER_HAD]);
        assert!(machine.start(&[1]).is_missing(&tp(1)));
    }
    let survey = machine.open().survey(machine.record.as_ref());
    assert_eq!(survey.home_of(&tp(1)), Some(&*machine.path("b")));
    machine.rename("lost", "b/t-1");
    assert_eq!(machine.holdings()[1], OLDER);
}

#[test]
fn absent_disk_is_whole_for_the_partitions_that_waited_for_it() {
    let mut machine = Machine::used();
    machine.rename("b", "unmounted");
    assert_eq!(machine.holdings(), [WHOLE, MISSING, MISSING]);
    machine.start(&[1]);
    assert_eq!(machine.holdings(), [WHOLE, MISSING, NEVER_HAD]);
    machine.rename("unmounted", "b");
    let survey = machine.open().survey(machine.record.as_ref());
    assert_eq!(survey.holding(&tp(1), Some(1), None), WHOLE);
    assert_eq!(survey.holding(&tp(1), None, None), OLDER, "it may have been written elsewhere");
}

#[test]
fn older_disk_and_older_zookeeper_are_noticed() {
    let mut machine = Machine::used();
    let (old_file, old_record) =
        (fs::read(machine.path("a").join(INVENTORY)), machine.record.clone());
    machine.start(&[]);
    assert!(machine.open().survey(old_record.as_ref()).is_zookeeper_older);
    assert!(machine.open().survey(None).is_zookeeper_older);
    fs::write(machine.path("a").join(INVENTORY), old_file.unwrap()).unwrap();
    assert_eq!(machine.holdings(), [OLDER, WHOLE, MISSING]);
}

#[test]
fn crash_on_either_side_of_zookeepers_write_raises_no_doubt() {
    let mut machine = Machine::used();
    let record = machine.open().begin_run(1).unwrap();
    assert_eq!(machine.holdings(), [WHOLE, WHOLE, NEVER_HAD]);
    machine.record = Some(record);
    assert_eq!(machine.holdings(), [WHOLE, WHOLE, NEVER_HAD]);
}

#[test]
fn torn_line_is_ignored_and_does_not_hide_later_ones() {
    let mut machine = Machine::used();
    let file = fs::OpenOptions::new().append(true).open(machine.path("a").join(INVENTORY));
    file.unwrap().write_all(b"has t 2").unwrap();
    assert_eq!(machine.holdings(), [WHOLE, WHOLE, NEVER_HAD]);
    machine.start(&[]);
    assert_eq!(machine.holdings(), [WHOLE, WHOLE, NEVER_HAD]);
}

#[test]
fn deleted_partition_is_forgotten_and_the_file_stays_small() {
    let mut machine = Machine::used();
    let inventory = machine.start(&[]);
    fs::remove_dir(machine.path("a/t-0")).unwrap();
    inventory.remove(&[tp(0)]);
    assert_eq!(machine.holdings()[0], NEVER_HAD);
    let many = "run 2\n".repeat(MAX_SPARE_LINES);
    inventory.disks()[0].append(&many).unwrap();
    assert!(fs::metadata(machine.path("a").join(INVENTORY)).unwrap().len() < 100);
}

#[test]
fn checkpoints_stand_in_for_the_inventory_of_apaches_folder() {
    let machine = Machine { root: tempfile::tempdir().unwrap(), record: None };
    for name in ["a/t-0", "b"] {
        fs::create_dir_all(machine.path(name)).unwrap();
    }
    fs::write(machine.path("a/meta.properties"), "").unwrap();
    let points = "0\n2\nt 0 50\nt 1 9\n";
    fs::write(machine.path("a").join(checkpoint::RECOVERY_POINT), points).unwrap();
    assert_eq!(machine.holdings(), [WHOLE, MISSING, MISSING]);
    fs::write(machine.path("b/meta.properties"), "").unwrap();
    assert_eq!(machine.holdings(), [WHOLE, MISSING, NEVER_HAD]);
    let survey = machine.open().survey(None);
    assert_eq!(survey.holding(&tp(0), None, Some(50)), WHOLE);
    assert_eq!(survey.holding(&tp(0), None, Some(0)), OLDER, "its segments were removed");
}

#[test]
fn restore_counts_only_until_a_broker_has_used_the_folder() {
    let machine = Machine::used();
    fs::remove_dir_all(machine.path("b")).unwrap();
    fs::write(machine.path("a").join(INVENTORY), RESTORED_INVENTORY).unwrap();
    assert_eq!(machine.holdings(), [OLDER, EMPTY, EMPTY]);
    fs::write(machine.path("a/meta.properties"), "").unwrap();
    assert_eq!(machine.holdings(), [OLDER, MISSING, MISSING]);
}

#[test]
fn marks_outlast_a_restart_until_the_broker_is_in_sync() {
    let machine = Machine::used();
    let marks = || [0, 1, 2].map(|index| machine.open().survey(None).mark_of(&tp(index)));
    let inventory = machine.open();
    inventory.settle([tp(2)].into(), [(tp(0), Mark::Unsynced), (tp(1), Mark::Older)].into());
    fs::create_dir(machine.path("b/t-2")).unwrap();
    inventory.add(&[tp(2)]);
    assert_eq!(marks(), [Mark::Unsynced, Mark::Older, Mark::Recreated].map(Some));
    inventory.unmark(&[tp(1), tp(2)]);
    assert_eq!(marks(), [Some(Mark::Unsynced), None, None]);
}

#[test]
fn run_number_of_another_cluster_makes_no_disk_current() {
    let machine = Machine::used();
    let holdings_in = |cluster| {
        let inventory = machine.open();
        inventory.join_cluster(cluster);
        let survey = inventory.survey(machine.record.as_ref());
        inventory.settle(BTreeSet::new(), BTreeMap::new());
        [0, 2].map(|index| survey.holding(&tp(index), None, None))
    };
    assert_eq!(holdings_in("interim"), [WHOLE, NEVER_HAD]);
    assert_eq!(holdings_in("interim"), [WHOLE, NEVER_HAD]);
    assert_eq!(holdings_in("former"), [OLDER, MISSING]);
}
