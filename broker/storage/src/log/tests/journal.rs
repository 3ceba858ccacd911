//! The journal with files that are torn, damaged, older or stale, and with a disk that is full. `shard/tests/stops/` has the stops.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use super::*;
use crate::log::ops::tests::Recorder;
use crate::mutants::{self, Mutant};

const BLOCK_BYTES: u64 = 4096;

/// A log directory with one log that counts as synced. Its first record is in the segment, and all others are in the journal.
struct Site {
    dir: tempfile::TempDir,
    recorder: Arc<Recorder>,
    journal: Journal,
    log: Log,
    /// The bytes of the segment that a power cut leaves.
    synced_bytes: u64,
}

impl Site {
    fn new(ring_blocks: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let recorder = Recorder::new(dir.path());
        let folder = recorder.root.join("t-0");
        file::create_dir(&folder).unwrap();
        let mut log = open_log(&folder, options(LogConfig::default())).unwrap();
        log.note_whole();
        log.update_sync_note(true).unwrap();

        let journal = Journal::with_capacity(&recorder.root, ring_blocks);
        let mut site = Self { dir, recorder, journal, log, synced_bytes: 0 };
        site.acknowledge(10);
        site.synced_bytes = site.log.size();
        site
    }

    fn folder(&self) -> PathBuf {
        self.recorder.root.join("t-0")
    }

    fn journal_path(&self) -> PathBuf {
        self.dir.path().join(JOURNAL_FILE)
    }

    fn journal_bytes(&self) -> Vec<u8> {
        std::fs::read(self.journal_path()).unwrap_or_default()
    }

    fn append(&mut self, bytes: usize) -> FlushJob {
        append(&mut self.log, &[vec![7; bytes]], NOW);
        self.log.journal_job().unwrap().unwrap()
    }

    fn sync(&mut self, jobs: &[FlushJob]) {
        self.journal.sync(jobs, &mut |index, result| {
            self.log.on_flush_done(jobs[index].ticket(), result, NOW).unwrap();
        });
        assert_eq!(self.log.durable_end(), self.log.log_end());
    }

    fn acknowledge(&mut self, bytes: usize) {
        let job = self.append(bytes);
        self.sync(&[job]);
    }

    fn cut_segment(&self, len: u64) {
        let segment = OpenOptions::new().write(true).open(self.log.first_file()).unwrap();
        segment.set_len(len).unwrap();
    }

    /// Flips a byte in a block of the journal. The header is block 0.
    fn damage_block(&self, index: u64) {
        let journal = OpenOptions::new().write(true).open(self.journal_path()).unwrap();
        journal.write_all_at(b"?", index * BLOCK_BYTES + 60).unwrap();
    }

    fn replay(&self) -> std::io::Result<()> {
        replay_journal(&self.recorder.root, [self.folder()].into_iter())
    }

    fn load(&self) -> Log {
        let options = LoadOptions { clean: false, ..options(LogConfig::default()) };
        open_log(&self.folder(), options).unwrap()
    }

    /// Returns the end of the log after a power cut, and whether it counts as synced.
    fn start_after_cut(&self) -> (i64, bool) {
        self.cut_segment(self.synced_bytes);
        self.replay().unwrap();
        assert!(!self.journal_path().exists());

        let log = self.load();
        (log.log_end(), log.counts_as_synced())
    }
}

/// Checks that a case has this result, and that the planted bug changes it.
fn check_with_bug<T: PartialEq + std::fmt::Debug>(mutant: Mutant, case: impl Fn() -> T, right: T) {
    assert_eq!(case(), right);
    assert_ne!(mutants::run_with(mutant, case), right, "{mutant:?}");
}

#[test]
fn large_tail_goes_into_the_journal_only_with_small_batches_and_next_to_another_one() {
    let is_journaled = |batches: usize, batch_bytes: usize, tails: usize| {
        let mut site = Site::new(4096);
        let append_tail = |_| (0..batches).map(|_| site.append(batch_bytes)).last().unwrap();
        let jobs: Vec<FlushJob> = (0..tails).map(append_tail).collect();
        site.sync(&jobs);

        let is_journaled = !site.journal_bytes().is_empty();
        if is_journaled {
            assert_eq!(site.start_after_cut(), (1 + (batches * tails) as i64, true));
        }
        is_journaled
    };

    assert!(is_journaled(5, 16_000, 2));
    assert!(!is_journaled(5, 16_000, 1));
    assert!(!is_journaled(1, 64_000, 2));
}

#[test]
fn torn_last_write_is_no_damage() {
    let mut site = Site::new(128);
    site.acknowledge(10);
    site.acknowledge(10_000);
    site.damage_block(3);
    assert_eq!(site.start_after_cut(), (2, true));
}

#[test]
fn damaged_block_before_a_good_one_ends_the_proof() {
    let start_with_damage = |block| {
        let mut site = Site::new(128);
        (0..3).for_each(|_| site.acknowledge(10));
        site.damage_block(block);
        site.start_after_cut()
    };

    assert_eq!(start_with_damage(0), (1, false), "the header");
    assert_eq!(start_with_damage(9), (4, true), "an unused block");
    check_with_bug(Mutant::TakeDamagedBlockForTorn, || start_with_damage(2), (2, false));
}

#[test]
fn replay_leaves_no_gap_in_an_older_segment() {
    let replay_into_empty_file = || {
        let mut site = Site::new(128);
        site.acknowledge(10);
        site.cut_segment(0);
        site.replay().unwrap();
        let len = site.log.first_file().metadata().unwrap().len();
        (len, site.load().counts_as_synced())
    };
    check_with_bug(Mutant::ReplayPastGap, replay_into_empty_file, (0, false));
}

#[test]
fn journal_is_stale_after_a_run_without_its_replay() {
    let values_after_other_run = || {
        let mut site = Site::new(128);
        site.acknowledge(10);
        site.cut_segment(site.synced_bytes);

        // The former release loads a log in this way.
        let mut other_run = site.load();
        append(&mut other_run, &[vec![8; 10]], NOW);
        site.replay().unwrap();

        let mut log = site.load();
        log.set_high_watermark(log.log_end());
        Vec::from_iter(read_all(&mut log, 0, 1000).into_iter().map(|(_, value)| value[0]))
    };
    check_with_bug(Mutant::KeepForeignJournalNote, values_after_other_run, vec![7, 8]);
}

#[test]
fn replay_on_a_full_disk_keeps_the_journal() {
    let mut site = Site::new(128);
    site.acknowledge(10);
    site.cut_segment(site.synced_bytes);

    site.recorder.set_full(true);
    let error = site.replay().unwrap_err();
    assert!(file::is_full(&error) && error.to_string().contains("keep that file"), "{error}");
    site.recorder.set_full(false);
    assert_eq!(site.start_after_cut(), (2, true));
}

#[test]
fn replayed_records_count_although_the_disk_has_no_room_for_a_new_epoch() {
    let mut site = Site::new(128);
    site.acknowledge(10);
    site.replay().unwrap();
    let mut log = site.load();
    log.tolerate_full_disk(broker_common::ids::BrokerId(1));
    log.start_epoch(LeaderEpoch(9)).unwrap();

    site.recorder.set_full(true);
    let job = log.journal_job().unwrap().unwrap();
    assert!(log.on_flush_done(job.ticket(), job.run(), NOW).is_err());
    assert_eq!(log.durable_end(), 2);
}

#[test]
fn large_tail_and_tails_without_room_stay_out_of_the_journal() {
    let mut site = Site::new(128);
    site.acknowledge(60_000);
    assert!(!site.journal_path().exists(), "the tail is large");

    let job = site.append(10);
    site.recorder.set_full(true);
    site.sync(&[job]);
    site.recorder.set_full(false);
    assert!(!site.journal_path().exists(), "the disk is full");

    (0..96).for_each(|_| site.acknowledge(10));
    let full_ring = site.journal_bytes();
    site.acknowledge(10);
    assert!(site.journal_bytes() == full_ring, "no checkpoint has run");

    site.journal.begin_checkpoint().unwrap().run().unwrap();
    site.synced_bytes = site.log.size();
    (0..40).for_each(|_| site.acknowledge(10));
    assert_eq!(site.journal_bytes().len() as u64, 129 * BLOCK_BYTES);
    assert_eq!(site.start_after_cut(), (site.log.log_end(), true));
}

#[test]
fn overlapping_tails_are_written_once_and_in_any_order() {
    let mut site = Site::new(128);
    let mut jobs: Vec<FlushJob> = (0..3).map(|_| site.append(1200)).collect();
    jobs.swap(0, 1);
    site.sync(&jobs);

    let second_block = &site.journal_bytes()[2 * BLOCK_BYTES as usize..][..BLOCK_BYTES as usize];
    assert!(second_block.iter().all(|byte| *byte == 0));
    assert_eq!(site.start_after_cut(), (4, true));
}
