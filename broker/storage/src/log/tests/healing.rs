//! Damaged replicas: they serve nothing wrong, know what they are missing, and heal each other.

use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use broker_common::ids::BrokerId;
use broker_common::set_aside::{self, Cause};
use proto::kafka::ErrorCode;
use proto::records::{EndTxnMarker, control_batch, set_base_offset, set_leader_epoch};

use super::*;
use crate::log::state::epoch;

mod absences;
mod copies;
mod derived;
mod ends;
mod hints;
mod lawful;
mod random;
mod short_starts;
mod starts;

/// Offset and value of a record.
type Row = (i64, Vec<u8>);

/// The bytes of batches with consecutive offsets, as a leader has written them.
#[derive(Default)]
struct History {
    batches: Vec<Vec<u8>>,
    end: i64,
    epoch: i32,
    /// The next sequence number of each producer.
    sequences: BTreeMap<i64, i32>,
}

/// Returns a producer's transactional batch of two records, whose values name the offsets from `offset` on.
fn records_of(producer_id: i64, producer_epoch: i16, base_sequence: i32, offset: i64) -> Vec<u8> {
    let options = BatchOptions {
        producer_id,
        producer_epoch,
        base_sequence,
        transactional: true,
        ..BatchOptions::default()
    };
    two_records(options, offset)
}

fn two_records(options: BatchOptions, first_offset: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(options);
    for offset in first_offset..first_offset + 2 {
        let value = format!("{offset:0100}");
        builder.append(NOW + offset, Some(b"key"), Some(value.as_bytes()), std::iter::empty());
    }
    builder.build().unwrap()
}

fn base_offset(batch: &[u8]) -> i64 {
    i64::from_be_bytes(*batch.first_chunk().unwrap())
}

impl History {
    /// Returns this many batches of two records.
    fn plain(count: usize) -> Self {
        let mut history = Self::default();
        (0..count).for_each(|_| history.add_records(None));
        history
    }

    fn add(&mut self, mut bytes: Vec<u8>, records: i64) {
        set_base_offset(&mut bytes, self.end);
        set_leader_epoch(&mut bytes, self.epoch);
        self.batches.push(bytes);
        self.end += records;
    }

    /// Adds two records, in a transaction if there is a producer.
    fn add_records(&mut self, producer: Option<i64>) {
        let Some(producer_id) = producer else {
            return self.add(two_records(BatchOptions::default(), self.end), 2);
        };
        let sequence = self.sequences.get(&producer_id).copied().unwrap_or(0);
        self.sequences.insert(producer_id, sequence + 2);
        self.add(records_of(producer_id, 0, sequence, self.end), 2);
    }

    /// No flipped bit turns the new epoch into the previous one, which a neighbouring batch would confirm.
    fn begin_epoch(&mut self) {
        self.epoch += 3;
    }

    /// Returns the batches below an offset.
    fn before(&self, end: i64) -> Self {
        let batches = self.batches.iter().filter(|batch| base_offset(batch) < end);
        Self { batches: batches.cloned().collect(), end, ..Self::default() }
    }

    fn add_marker(&mut self, producer_id: i64, commit: bool) {
        let marker = EndTxnMarker { commit, coordinator_epoch: 0 };
        self.add(control_batch(marker, NOW + self.end, producer_id, 0).unwrap(), 1);
    }
}

struct Replica {
    dir: tempfile::TempDir,
    log: Log,
    /// The time of its repairs and compactions.
    now_ms: i64,
    /// The bytes that its repairs may write.
    spare_bytes: u64,
}

impl Replica {
    fn new(history: &History, config: LogConfig) -> Self {
        let (dir, log) = fresh(config);
        let mut replica = Self { dir, log, now_ms: NOW, spare_bytes: u64::MAX };
        replica.catch_up(history);
        replica
    }

    fn catch_up(&mut self, history: &History) {
        for bytes in &history.batches {
            if base_offset(bytes) >= self.log.log_end() {
                append_fetched(&mut self.log, &bytes.clone().into(), NOW).unwrap();
            }
        }
        self.log.set_high_watermark(history.end);
        self.log.forget_checks();
    }

    /// Stops cleanly, lets `damage` change the files, and starts again.
    fn restart(&mut self, damage: impl FnOnce(&Self)) {
        self.log.close(NOW).unwrap();
        damage(self);
        self.open_again(true, false);
    }

    fn open_again(&mut self, clean: bool, whole: bool) {
        let offsets = self.log.offsets();
        let is_checkpointed = offsets.log_start > self.log.first_segment();
        let options = LoadOptions {
            clean,
            whole,
            recovery_point: offsets.recovery_point,
            log_start: if is_checkpointed { offsets.log_start } else { 0 },
            ..options(self.log.config().clone())
        };
        let stored = Checkpointed { cleaned_to: self.log.cleaned_to(), high_watermark: 0 };
        self.log = open_log_observed(self.dir.path(), options, stored, &|_| true).unwrap();
        self.log.set_high_watermark(offsets.high_watermark);
    }

    fn base_of(&self, segment: usize) -> i64 {
        self.log.state().segments[segment].base_offset
    }

    fn path(&self, segment: usize, suffix: &str) -> PathBuf {
        self.dir.path().join(segment::file_name(self.base_of(segment), suffix))
    }

    fn remove_segment(&self, segment: usize) {
        for suffix in [".log", ".index", ".timeindex", ".txnindex", ".snapshot"] {
            file::remove_if_exists(&self.path(segment, suffix)).unwrap();
        }
    }

    /// Flips a bit in the batch with this offset.
    fn flip(&mut self, offset: i64, byte: u64) {
        let index = self.log.state().segments.index_of(offset).unwrap();
        let batch =
            self.log.state_mut().segments[index].locate(offset, Disk::Wait).unwrap().unwrap();
        flip_bit(&self.path(index, ".log"), batch.position + byte, 0);
        self.log.forget_checks();
    }

    /// Reads as a consumer of committed records does, from an offset up to the end or the first error.
    fn consume(&mut self, mut next: i64) -> (Vec<Row>, Option<LogError>) {
        let mut rows = Vec::new();
        loop {
            let plan = match self.log.read(next, 700, Isolation::TxnCommitted, true, Disk::Wait) {
                Ok(plan) if plan.len == 0 => return (rows, None),
                Ok(plan) => plan,
                Err(error) => return (rows, Some(error)),
            };
            let aborted = plan.aborted.as_deref().unwrap();
            for batch in Batches::new(&send(&plan)) {
                let batch = batch.unwrap();
                let header = batch.header;
                let is_aborted = aborted.iter().any(|txn| {
                    txn.producer_id == header.producer_id
                        && (txn.first_offset..txn.last_offset).contains(&header.offset)
                });
                if !is_aborted && !header.is_control() {
                    let mut scratch = Vec::new();
                    let records = batch.records(&mut scratch, 1 << 20).unwrap().map(Result::unwrap);
                    let wanted = records.filter(|record| record.offset >= next);
                    rows.extend(
                        wanted.map(|one| (one.offset, one.value.unwrap_or_default().to_vec())),
                    );
                }
                next = header.next_offset();
            }
        }
    }

    fn rows(&mut self) -> Vec<Row> {
        let (rows, error) = self.consume(self.log.first_offset());
        assert!(error.is_none(), "{error:?}");
        rows
    }

    fn answer(&mut self, offset: i64) -> PeerAnswer {
        inspect_suspects(&mut self.log);
        match self.log.read(offset, 1000, Isolation::Repair, true, Disk::Wait) {
            Ok(plan) if plan.len > 0 => PeerAnswer::Records(PeerRecords {
                bytes: send(&plan).into(),
                high_watermark: plan.offsets.high_watermark,
                missed: plan.deletions.missed,
            }),
            Ok(_) => PeerAnswer::Uncommitted,
            Err(LogError::Missing { missing, .. }) if missing.offsets.is_empty() => {
                self.answer(offset)
            }
            Err(LogError::Missing { missing, .. }) => {
                PeerAnswer::Lacks { until: missing.offsets.end }
            }
            Err(LogError::OffsetOutOfRange { start, .. }) if offset < start => {
                PeerAnswer::Lacks { until: start }
            }
            _ => PeerAnswer::Unavailable,
        }
    }

    /// Inspects all segments, and returns the number of findings.
    fn scrub(&mut self) -> usize {
        let mut offset = 0;
        let mut count = 0;
        while let Some(inspection) = inspection_from(&self.log, offset) {
            offset = inspection.base_offset() + 1;
            count += self.log.apply_findings(inspection.run(&mut |_| true).unwrap());
        }
        count
    }

    /// Runs a repair up to its end, without the swap. Returns it with the number of fetched bytes.
    fn fetch_repair(
        &mut self,
        offset: i64,
        peers: &mut [&mut Replica],
    ) -> Option<(Repaired, usize)> {
        let ids: Vec<BrokerId> = (0..peers.len() as i32).map(BrokerId).collect();
        let room = Room::Simulated(self.spare_bytes);
        let mut repair = plan_repair(&mut self.log, offset, &ids, room, self.now_ms).unwrap()?;
        let mut fetched = 0;
        while let Some((peer, wanted)) = repair.question() {
            let answer = peers[peer.get() as usize].answer(wanted.start);
            if let PeerAnswer::Records(records) = &answer {
                fetched += records.bytes.len();
            }
            repair.on_answer(answer);
        }
        Some((repair.finish(), fetched))
    }

    /// Tries each repair once, as a broker's round does. Returns the number of fetched bytes.
    fn heal(&mut self, peers: &mut [&mut Replica]) -> usize {
        let mut offset = 0;
        let mut fetched = 0;
        for _ in 0..100 {
            inspect_suspects(&mut self.log);
            let Some((repaired, bytes)) = self.fetch_repair(offset, peers) else {
                self.log.take_files_to_delete().iter().for_each(FileToDelete::remove);
                return fetched;
            };
            fetched += bytes;
            if let RepairOutcome::Stalled { next_offset } =
                finish_repair(&mut self.log, repaired, self.now_ms).unwrap()
            {
                offset = next_offset;
            }
        }
        panic!("the repairs do not end: {:?}", self.log.damage_report());
    }

    /// Returns each producer's epoch, its last sequence number, and whether its transaction is open.
    fn producers(&self) -> BTreeMap<i64, (i16, i32, bool)> {
        let states = self.log.active_producers().map(|(id, one)| {
            (id, (one.epoch, one.last_sequence(), one.txn_first_offset.is_some()))
        });
        states.collect()
    }

    fn damaged(&self) -> Vec<(Range<i64>, RepairState)> {
        let ranges = self.log.damage_report().ranges;
        ranges.into_iter().map(|range| (range.offsets, range.state)).collect()
    }
}

/// Returns the bytes that a connection would send.
fn send(plan: &ReadPlan) -> Vec<u8> {
    let file = plan.file.as_ref().unwrap();
    simulated_sectors::check(file, plan.position..plan.position + plan.len as u64).unwrap();
    let mut bytes = vec![0; plan.len];
    file.read_exact_at(&mut bytes, plan.position).unwrap();
    bytes
}

fn flip_bit(path: &Path, position: u64, bit: u8) {
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ (1 << bit)], position).unwrap();
}

fn pair(history: &History) -> [Replica; 2] {
    [(); 2].map(|()| Replica::new(history, config()))
}

#[test]
fn flipped_bit_in_any_field_is_not_served_and_is_repaired() {
    let history = History::plain(20);
    let mut intact = Replica::new(&history, config());
    let expected = intact.rows();
    for byte in (0..61).chain([100]) {
        let mut replica = Replica::new(&history, config());
        replica.flip(18, byte);

        let (rows, error) = replica.consume(0);
        assert!(expected.starts_with(&rows) && rows.len() <= 18, "byte {byte}");
        assert_eq!(error.unwrap().code(), ErrorCode::KAFKA_STORAGE_ERROR);

        let fetched = replica.heal(&mut [&mut intact]);
        assert!(fetched <= 1000, "byte {byte}: only the damaged range is fetched");
        assert_eq!(replica.rows(), expected, "byte {byte}");
        assert_eq!(replica.scrub(), 0, "byte {byte}");
        let cuts = set_aside::list(replica.dir.path()).unwrap();
        assert!(cuts.len() == 1 && cuts[0].cause() == Cause::Repair && cuts[0].bytes > 0);
    }
}

#[test]
fn unreadable_end_of_a_log_gives_out_no_offset_again() {
    let history = History::plain(19);
    let [mut replica, mut peer] = pair(&history);
    let last = replica.path(replica.log.state().segments.active_index(), ".log");
    simulated_sectors::set_unreadable(&last, 0).unwrap();

    // After a crash, nothing shows where the log has ended.
    let after_crash = LoadOptions { clean: false, ..options(config()) };
    assert!(open_log(replica.dir.path(), after_crash).is_err());

    replica.restart(|_| {});
    assert_eq!(replica.log.log_end(), history.end);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
    simulated_sectors::clear();
}

#[test]
fn lost_range_fails_its_readers_until_the_loss_is_accepted() {
    let history = History::plain(20);
    let [mut replica, mut peer] = pair(&history);
    let mut expected = replica.rows();
    replica.flip(18, 100);
    peer.flip(18, 101);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.damaged(), [(18..20, RepairState::Lost)]);

    let (rows, error) = replica.consume(0);
    assert_eq!(rows, expected[..18]);
    assert_eq!(error.unwrap().code(), ErrorCode::CORRUPT_MESSAGE);
    assert_eq!(replica.consume(20).0, expected[20..]);
    append(&mut replica.log, &[b"new".to_vec()], NOW);

    // A start knows the damage without a read.
    replica.restart(|_| {});
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.log.accept_loss(), std::slice::from_ref(&(18..20)));
    replica.heal(&mut [&mut peer]);

    expected.drain(18..20);
    expected.push((40, b"new".to_vec()));
    replica.restart(|_| {});
    assert_eq!(replica.rows(), expected);
    assert_eq!(replica.scrub(), 0);
}

#[test]
fn accepted_loss_of_an_abort_marker_hides_no_later_transaction() {
    let mut history = History::default();
    history.add_records(Some(7));
    history.add_marker(7, false);
    history.add_records(Some(7));
    history.add_marker(7, true);
    let mut replica = Replica::new(&history, config());
    let expected = replica.rows();

    replica.flip(2, 65);
    replica.scrub();
    replica.heal(&mut []);
    replica.log.accept_loss();
    replica.heal(&mut []);

    assert_eq!(replica.rows(), expected);
    let plan = replica.log.read(2, 1, Isolation::LogEnd, true, Disk::Wait).unwrap();
    assert!(Batches::new(&send(&plan)).next().unwrap().unwrap().header.is_control());
}

#[test]
fn aborted_records_stay_hidden_while_their_marker_is_missing() {
    let mut history = History::default();
    history.add_records(Some(7));
    (0..8).for_each(|_| history.add_records(None));
    history.add_marker(7, false);
    (0..12).for_each(|_| history.add_records(None));
    let [mut replica, mut peer] = pair(&history);
    let expected = peer.rows();
    assert_eq!(replica.log.state().segments.index_of(18), Some(1));

    replica.restart(|replica| replica.remove_segment(1));
    inspect_suspects(&mut replica.log);
    let (rows, error) = replica.consume(0);
    assert!(rows.is_empty() && error.is_some());

    replica.heal(&mut []);
    let (rows, error) = replica.consume(0);
    assert!(rows.is_empty() && error.unwrap().code() == ErrorCode::CORRUPT_MESSAGE);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), expected);
}

#[test]
fn follower_passes_a_hole_of_its_leader_and_knows_it() {
    let history = History::plain(20);
    let [mut leader, mut third] = pair(&history);
    leader.flip(18, 100);
    leader.scrub();
    let Err(LogError::Missing { missing, .. }) = leader.log.check_not_missing(18) else { panic!() };
    assert_eq!(missing.epochs_to_skip, None, "the repair has not been tried");
    leader.heal(&mut []);
    let Err(LogError::Missing { missing, .. }) = leader.log.check_not_missing(18) else { panic!() };

    let mut follower = Replica::new(&History::plain(9), LogConfig { compact: true, ..config() });
    follower.log.skip_missing(missing.offsets.end, &missing.epochs_to_skip.unwrap(), NOW).unwrap();
    follower.catch_up(&history);
    follower.restart(|_| {});
    inspect_suspects(&mut follower.log);
    assert_eq!(follower.damaged(), [(18..20, RepairState::Pending)]);

    follower.heal(&mut [&mut leader, &mut third]);
    assert_eq!(follower.rows(), third.rows());
}

#[test]
fn gaps_of_an_earlier_compaction_are_not_damage() {
    let mut history = History::default();
    for _ in 0..20 {
        history.add_records(None);
        history.end += 5;
    }
    history.add_records(None);
    history.add_records(None);
    let mut replica = Replica::new(&history, config());
    let expected = replica.rows();
    assert_eq!(replica.scrub(), 0);

    // Apache's follower names each segment after its first batch, and writes no note.
    replica.restart(|replica| {
        for index in 0..replica.log.segment_count() {
            let bytes = std::fs::read(replica.path(index, ".log")).unwrap();
            replica.remove_segment(index);
            let base = i64::from_be_bytes(*bytes.first_chunk().unwrap());
            std::fs::write(replica.dir.path().join(segment::file_name(base, ".log")), bytes)
                .unwrap();
        }
    });
    assert_eq!(replica.scrub(), 0);
    assert!(!replica.log.has_damage());
    assert_eq!(replica.rows(), expected);
}

/// The replica has removed a value and its tombstone. The other one still has both, and the value lies in the damaged range.
#[test]
fn repair_of_a_compacted_log_brings_back_no_deleted_value() {
    let mut history = History::plain(20);
    let compacted = LogConfig { compact: true, ..config() };
    let mut peer = Replica::new(&history, compacted.clone());
    let value = history.batches.remove(1);
    let tombstone = history.batches.remove(12);
    let mut replica = Replica::new(&history, compacted);
    replica.log.set_cleaned_to(Some(replica.base_of(2)));

    replica.flip(4, 100);
    replica.scrub();
    replica.heal(&mut [&mut peer]);

    let offsets: Vec<i64> = replica.rows().iter().map(|row| row.0).collect();
    let has = |batch: &[u8]| offsets.contains(&i64::from_be_bytes(*batch.first_chunk().unwrap()));
    assert!(offsets.contains(&4) && has(&value) && has(&tombstone));
    assert_eq!(replica.log.first_dirty(), 0, "the cleaner has to pass both again");
}

#[test]
fn repair_of_a_compacted_log_prefers_one_replicas_version_to_a_mixture() {
    let mut history = History::plain(20);
    let compacted = LogConfig { compact: true, ..config() };
    // The first peer has the value at offset 2, but has lost its tombstone at offset 12. The others have removed both.
    let mut damaged_peer = Replica::new(&history, compacted.clone());
    damaged_peer.flip(12, 100);
    history.batches.remove(6);
    history.batches.remove(1);
    let mut peer = Replica::new(&history, compacted.clone());
    let mut replica = Replica::new(&history, compacted);
    replica.log.set_cleaned_to(Some(replica.base_of(2)));

    replica.flip(4, 100);
    replica.scrub();
    replica.heal(&mut [&mut damaged_peer, &mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn repair_that_finds_no_room_writes_nothing() {
    let history = History::plain(20);
    let [mut replica, mut peer] = pair(&history);
    replica.flip(18, 100);
    replica.scrub();

    replica.spare_bytes = 0;
    replica.heal(&mut [&mut peer]);
    replica.spare_bytes = u64::MAX;
    assert_eq!(replica.damaged(), [(18..20, RepairState::WaitsForRoom)]);
    assert!(
        file::list(replica.dir.path(), false).unwrap().iter().all(|name| !name.ends_with(".tmp"))
    );

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn wrong_file_of_epochs_refuses_no_intact_copy() {
    let [mut replica, mut peer] = pair(&History::plain(20));
    replica.restart(|replica| {
        std::fs::write(replica.dir.path().join(epoch::FILE), "0\n1\n2 0\n").unwrap();
    });
    replica.flip(20, 100);
    replica.scrub();

    let mut other_history = History { epoch: 1, ..History::default() };
    (0..20).for_each(|_| other_history.add_records(None));
    replica.heal(&mut [&mut Replica::new(&other_history, config())]);
    assert_eq!(replica.damaged(), [(20..22, RepairState::WaitsForReplica)], "a refusal is no loss");

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn gap_of_the_leader_does_not_count_against_the_followers_disk() {
    let history = History::plain(20);
    let mut peer = Replica::new(&history, config());
    let mut follower = Replica::new(&History::plain(9), config());
    follower.log.skip_missing(20, &[], NOW).unwrap();
    follower.catch_up(&history);
    let (repaired, _) = follower.fetch_repair(0, &mut [&mut peer]).unwrap();
    assert!(fills_inherited_gap(&follower.log, &repaired));
    finish_repair(&mut follower.log, repaired, NOW).unwrap();

    follower.flip(18, 100);
    follower.scrub();
    let (repaired, _) = follower.fetch_repair(0, &mut [&mut peer]).unwrap();
    assert!(!fills_inherited_gap(&follower.log, &repaired));
}

#[test]
fn repaired_segment_takes_no_time_from_a_missing_file() {
    let [mut replica, mut peer] = pair(&History::plain(30));
    replica.remove_segment(0);
    replica.remove_segment(1);
    replica.scrub();

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
    let segments = &replica.log.state().segments;
    assert_eq!(segments[0].modified_ms(), segments[2].modified_ms());
}
