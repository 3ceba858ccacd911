//! Compaction against a naive model: a reader of a compacted log ends with the same last value of each key as a reader of
//! every record. With transactions, all formats, cuts, and a crash at any rename.

use std::collections::{BTreeMap, HashMap};

use broker_common::clock::AgeClock;
use proto::records::{EndTxnMarker, MessageSetBuilder, control_batch, set_base_offset};

use super::*;
use crate::log::file::crash;
use crate::log::state::producer;

mod producers;
mod second_pass;

pub(super) const RETENTION: i64 = 10_000;

pub(super) fn compacted() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        delete_retention_ms: RETENTION,
        min_cleanable_ratio: 0.0,
        ..config()
    }
}

/// Buffers with room for `keys` keys.
pub(super) fn buffers(keys: usize) -> CleanerBuffers {
    CleanerBuffers {
        map: 24 * (keys + 2) * 2,
        load_factor: 0.5,
        buffer: 300,
        decompressed: 1 << 24,
        segment: crate::log::MAX_SEGMENT_BYTES,
    }
}

struct Here<'a> {
    log: &'a mut Log,
    summary: LogSummary,
}

impl CleanerHost for Here<'_> {
    fn pace(&mut self, _: usize) -> Result<(), CleanError> {
        Ok(())
    }

    fn hand_over(&mut self, cleaned: CleanedSegment) -> Result<(), CleanError> {
        match self.log.install_cleaned(&self.summary, cleaned) {
            Ok(true) => Ok(()),
            _ => Err(CleanError::GivenUp),
        }
    }
}

fn job(log: &Log, now_ms: i64) -> Job {
    let (summary, clock) = (log.summary(), AgeClock::trusted(now_ms));
    Job {
        dirty: DirtyRange::from_summary(&summary, &clock, &mut FromFiles(&summary)).unwrap(),
        summary,
        producers: last_of_producers(log),
        clock,
        purgeable_end: log.high_watermark(),
        gives_up_hold: false,
    }
}

pub(super) fn compact(
    log: &mut Log,
    buffers: CleanerBuffers,
    now_ms: i64,
) -> Result<Stats, CleanError> {
    run(job(log, now_ms), log, buffers)
}

/// Compacts while another replica is outside the ISR.
pub(super) fn compact_held(log: &mut Log, now_ms: i64) -> Stats {
    run(Job { purgeable_end: 0, ..job(log, now_ms) }, log, buffers(1000)).unwrap()
}

/// Compacts while another replica is outside the ISR, and holds nothing for it.
pub(super) fn give_up_hold(log: &mut Log, now_ms: i64) -> Stats {
    run(Job { purgeable_end: 0, gives_up_hold: true, ..job(log, now_ms) }, log, buffers(1000))
        .unwrap()
}

fn run(job: Job, log: &mut Log, buffers: CleanerBuffers) -> Result<Stats, CleanError> {
    let summary = job.summary.clone();
    let (end, stats) = job.run(buffers, &mut Here { log, summary })?;
    log.record_cleaned(&job.summary, end, stats.deletion_bytes);
    Ok(stats)
}

/// Key and value at an offset.
type Row = (i64, Option<Vec<u8>>, Option<Vec<u8>>);

/// Records that a read_committed consumer gets.
pub(super) fn committed(log: &mut Log) -> Vec<Row> {
    use std::os::unix::fs::FileExt;
    let from = log.log_start();
    let (mut rows, mut next) = (Vec::new(), from);
    let mut scratch = Vec::new();
    loop {
        let read = log.read(next, 700, Isolation::TxnCommitted, true, Disk::Wait);
        let plan = read.unwrap();
        let Some(file) = plan.file else { return rows };
        let mut bytes = vec![0; plan.len];
        file.read_exact_at(&mut bytes, plan.position).unwrap();
        let mut aborted = plan.aborted.unwrap();
        aborted.sort_by_key(|txn| txn.first_offset);
        let (mut aborted, mut aborting) = (aborted.into_iter().peekable(), Vec::new());
        let before = next;
        for batch in Batches::new(&bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            let header = batch.header;
            next = header.next_offset();
            while let Some(txn) = aborted.next_if(|t| t.first_offset <= header.last_offset()) {
                aborting.push(txn.producer_id);
            }
            if header.is_control() {
                aborting.retain(|id| *id != header.producer_id);
                continue;
            }
            if header.is_transactional() && aborting.contains(&header.producer_id) {
                continue;
            }
            for record in batch.records(&mut scratch, 1 << 20).unwrap() {
                let r = record.unwrap();
                let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
                if r.offset >= from {
                    rows.push((r.offset, owned(r.key), owned(r.value)));
                }
            }
        }
        assert!(next > before, "no progress at {next}");
    }
}

pub(super) fn last_values<'a>(rows: impl Iterator<Item = &'a Row>) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut last = BTreeMap::new();
    for (_, key, value) in rows {
        let key = key.clone().unwrap();
        match value {
            Some(value) => last.insert(key, value.clone()),
            None => last.remove(&key),
        };
    }
    last
}

#[derive(Debug, Clone)]
enum Op {
    /// format, codec, and keys with the lengths of their values; without one it is a tombstone
    Append(u8, u8, Vec<(u8, Option<u8>)>),
    /// of an idempotent producer, in a transaction or not
    Produce(u8, bool, Vec<(u8, Option<u8>)>),
    /// all open transactions end, or those of one producer
    End(u8, bool),
    Commit(f64),
    Truncate(f64),
    AdvanceStart(f64),
    Flush,
    Reopen,
    /// the time of tombstones passes
    Wait,
    /// the number of keys that fit, and the rename at which the process dies
    Compact(usize, Option<u32>),
}

fn op() -> impl Strategy<Value = Op> {
    let records = || prop::collection::vec((0u8..12, prop::option::weighted(0.8, 0u8..200)), 1..5);
    prop_oneof![
        8 => (0u8..3, 0u8..5, records()).prop_map(|(f, c, r)| Op::Append(f, c, r)),
        6 => (0u8..3, any::<bool>(), records()).prop_map(|(p, t, r)| Op::Produce(p, t, r)),
        3 => (0u8..3, any::<bool>()).prop_map(|(p, c)| Op::End(p, c)),
        4 => (0.5..1.0).prop_map(Op::Commit),
        1 => (0.0..1.0).prop_map(Op::Truncate),
        1 => (0.0..0.5).prop_map(Op::AdvanceStart),
        1 => Just(Op::Flush),
        1 => Just(Op::Reopen),
        1 => Just(Op::Wait),
        5 => (6usize..30, prop::option::weighted(0.3, 0u32..30)).prop_map(|(k, at)| Op::Compact(k, at)),
    ]
}

struct World {
    dir: tempfile::TempDir,
    log: Log,
    now: i64,
    /// every record that was ever written and not cut off, with the producer in whose transaction it is
    rows: Vec<(Row, Option<u8>)>,
    /// ends of transactions: offset, producer, and whether it was committed
    ends: Vec<(i64, u8, bool)>,
    sequences: HashMap<u8, i32>,
    /// where batches ended: high watermarks and cuts are nowhere else
    batches: Vec<i64>,
}

impl World {
    fn new() -> Self {
        let (dir, log) = fresh(compacted());
        Self {
            dir,
            log,
            now: NOW,
            rows: Vec::new(),
            ends: Vec::new(),
            sequences: HashMap::new(),
            batches: Vec::new(),
        }
    }

    fn step(&mut self, op: &Op) {
        self.now += 1;
        match op {
            Op::Append(format, codec, records) => {
                let codec = Compression::from_id(*codec).unwrap();
                self.append(*format, codec, records);
            }
            Op::Produce(producer, in_transaction, records) => {
                self.produce(*producer, *in_transaction, records);
            }
            Op::End(producer, commit) => self.end(*producer, *commit),
            Op::Commit(share) => {
                let (from, end) = (self.log.high_watermark(), self.log.log_end());
                let to = self.end_of_batch(from, end, *share);
                self.log.set_high_watermark(to);
            }
            Op::Truncate(share) => self.truncate(*share),
            Op::AdvanceStart(share) => {
                let (start, stable) = (self.log.log_start(), self.log.last_stable());
                let to = start + ((stable - start) as f64 * share) as i64;
                self.log.advance_log_start(to).unwrap();
                delete_old_segments(&mut self.log, self.now).unwrap();
            }
            Op::Flush => self.log.flush(self.now).unwrap(),
            Op::Reopen => {
                self.log.close(self.now).unwrap();
                self.reopen(true);
            }
            Op::Wait => self.wait(),
            Op::Compact(keys, crash_at) => {
                crash::at_rename(*crash_at);
                // Every other compaction has to split its segments.
                let segment = if keys % 2 == 0 { 300 } else { crate::log::MAX_SEGMENT_BYTES };
                let buffers = CleanerBuffers { segment, ..buffers(*keys) };
                let done = compact(&mut self.log, buffers, self.now);
                let crashed = crash::at_rename(None);
                match done {
                    Ok(_) => self.check_compacted(),
                    Err(e) => assert!(crashed, "{e}"),
                }
                if crashed {
                    self.reopen(false);
                }
            }
        }
        if self.batches.last() != Some(&self.log.log_end()) {
            self.batches.push(self.log.log_end());
        }
        self.log.take_files_to_delete().iter().for_each(FileToDelete::remove);
    }

    /// The time of tombstones passes. That of the old formats is counted from file to file.
    fn wait(&mut self) {
        self.now += RETENTION + 1;
        let past = std::time::Duration::from_millis(RETENTION as u64 + 1);
        for name in file::list(self.dir.path(), false).unwrap() {
            if name.ends_with(".log") {
                let file = std::fs::File::open(self.dir.path().join(name)).unwrap();
                let modified = file.metadata().unwrap().modified().unwrap();
                file.set_modified(modified - past).unwrap();
            }
        }
    }

    fn next_rows(&self, records: &[(u8, Option<u8>)]) -> Vec<Row> {
        let row = |(offset, (key, len)): (i64, &(u8, Option<u8>))| {
            let value = len.map(|len| vec![offset as u8; len.into()]);
            (offset, Some(vec![*key]), value)
        };
        (self.log.log_end()..).zip(records).map(row).collect()
    }

    fn append(&mut self, format: u8, codec: Compression, records: &[(u8, Option<u8>)]) {
        let rows = self.next_rows(records);
        let mut bytes = Vec::new();
        if format < 2 && codec != Compression::Zstd {
            let mut set = MessageSetBuilder::new(format, codec, None);
            for (offset, key, value) in &rows {
                set.append(*offset, self.now, key.as_deref(), value.as_deref());
            }
            set.finish_into(&mut bytes).unwrap();
        } else {
            let mut batch = BatchBuilder::new(BatchOptions {
                base_offset: self.log.log_end(),
                compression: codec,
                leader_epoch: 0,
                ..Default::default()
            });
            for (_, key, value) in &rows {
                batch.append(self.now, key.as_deref(), value.as_deref(), std::iter::empty());
            }
            bytes = batch.build().unwrap();
        }
        self.log.append_as_follower(&bytes.into(), self.now).unwrap();
        self.rows.extend(rows.into_iter().map(|row| (row, None)));
    }

    fn is_open(&self, producer: u8) -> bool {
        let of = self.log.state().producers.producers().get(&producer.into());
        of.is_some_and(|p| p.txn_first_offset.is_some())
    }

    fn produce(&mut self, producer: u8, in_transaction: bool, records: &[(u8, Option<u8>)]) {
        let transactional = in_transaction || self.is_open(producer);
        let rows = self.next_rows(records);
        let known = self.log.state().producers.producers().get(&producer.into());
        let last = known.map_or(-1, producer::Producer::last_sequence);
        let mut batch = BatchBuilder::new(BatchOptions {
            producer_id: producer.into(),
            producer_epoch: 0,
            base_sequence: last + 1,
            transactional,
            ..Default::default()
        });
        for (_, key, value) in &rows {
            batch.append(self.now, key.as_deref(), value.as_deref(), std::iter::empty());
        }
        let bytes = batch.build().unwrap().into();
        let mut scratch = Vec::new();
        let log = &mut self.log;
        let done =
            log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), self.now, &mut scratch);
        assert_eq!(done.unwrap().first_offset, rows[0].0);
        self.sequences.insert(producer, last + records.len() as i32);
        let of = transactional.then_some(producer);
        self.rows.extend(rows.into_iter().map(|row| (row, of)));
    }

    fn end(&mut self, producer: u8, commit: bool) {
        if !self.is_open(producer) {
            return;
        }
        let marker = EndTxnMarker { commit, coordinator_epoch: 0 };
        let mut bytes = control_batch(marker, self.now, producer.into(), 0).unwrap();
        set_base_offset(&mut bytes, self.log.log_end());
        self.log.append_as_follower(&bytes.into(), self.now).unwrap();
        let offset = self.log.log_end() - 1;
        self.ends.push((offset, producer, commit));
    }

    /// Of a range that begins at the end of a batch.
    fn end_of_batch(&self, from: i64, to: i64, share: f64) -> i64 {
        let inside = self.batches.iter().filter(|end| (from..=to).contains(*end));
        let inside: Vec<&i64> = inside.collect();
        let at = (inside.len() as f64 * share) as usize;
        inside.get(at).map_or(from, |end| **end)
    }

    /// Truncates the log, but never below the committed records.
    fn truncate(&mut self, share: f64) {
        let (from, end) = (self.log.high_watermark(), self.log.log_end());
        let to = self.end_of_batch(from, end, share);
        truncate_to(&mut self.log, to, self.now).unwrap();
        let end = self.log.log_end();
        self.rows.retain(|(row, _)| row.0 < end);
        self.ends.retain(|of| of.0 < end);
        self.batches.retain(|of| *of <= end);
    }

    /// Whether a record is of a transaction that was committed, or of none.
    fn is_committed(&self, offset: i64, of: Option<u8>) -> bool {
        let mut ends = self.ends.iter();
        let end = of.map(|id| ends.find(|(at, by, _)| *by == id && *at > offset));
        end.is_none_or(|end| end.is_some_and(|(.., commit)| *commit))
    }

    fn reopen(&mut self, clean: bool) {
        let offsets = self.log.offsets();
        let cleaned_to = self.log.cleaned_to();
        let options = LoadOptions {
            log_start: offsets.log_start,
            recovery_point: offsets.recovery_point,
            clean,
            now_ms: self.now,
            ..options(compacted())
        };
        self.log = open_log(self.dir.path(), options).unwrap();
        self.log.set_cleaned_to(cleaned_to);
        self.log.set_high_watermark(offsets.high_watermark);
        assert_eq!(self.log.log_end(), offsets.log_end);
        for (producer, sequence) in &self.sequences {
            let known = self.log.state().producers.producers().get(&i64::from(*producer));
            let known = known.map(producer::Producer::last_sequence);
            assert!(known.is_none_or(|known| known <= *sequence));
        }
    }

    fn check(&mut self) {
        let start = self.log.log_start();
        let got = committed(&mut self.log);
        let stable = self.log.last_stable();
        let inside = |row: &Row| row.0 >= start && row.0 < stable;
        let all = self.rows.iter();
        let visible = all.filter(|(row, of)| inside(row) && self.is_committed(row.0, *of));
        let visible: BTreeMap<i64, &Row> = visible.map(|(row, _)| (row.0, row)).collect();
        for row in &got {
            assert_eq!(visible.get(&row.0), Some(&row), "never written so");
        }
        assert_eq!(last_values(got.iter()), last_values(visible.into_values()));
    }

    /// Of each key one record is left where compaction has been.
    fn check_compacted(&mut self) {
        let end = self.log.first_dirty();
        let mut rows = committed(&mut self.log);
        rows.retain(|row| row.0 < end);
        let count = rows.len();
        rows.sort_by(|a, b| a.1.cmp(&b.1));
        rows.dedup_by(|a, b| a.1 == b.1);
        assert_eq!(count, rows.len(), "records below {end}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn the_last_value_of_each_key_stays(ops in prop::collection::vec(op(), 1..80)) {
        let mut world = World::new();
        for op in &ops {
            world.step(op);
            world.check();
        }
    }
}

/// After a restart the broker does not know whether all replicas have a transaction's marker. Where it is cut off, readers
/// end before that transaction again, and need the values from there.
#[test]
fn an_end_that_may_be_cut_off_keeps_older_values() {
    let mut world = World::new();
    let put = Op::Append(2, 0, vec![(1, Some(100))]);
    let mut ops = vec![put.clone(), Op::Produce(0, true, vec![(2, Some(10))])];
    ops.extend(vec![put; 40]);
    ops.extend([
        Op::End(0, false),
        Op::Reopen,
        Op::Commit(0.97),
        Op::Compact(20, None),
        Op::Truncate(0.0),
    ]);
    for op in &ops {
        world.step(op);
        world.check();
    }
    assert_eq!(world.log.last_stable(), 1);
}

fn put(log: &mut Log, key: u8, value: Option<&[u8]>, now: i64) {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(now, Some(&[key]), value, std::iter::empty());
    let bytes = batch.build().unwrap().into();
    log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), now, &mut Vec::new()).unwrap();
    log.set_high_watermark(log.log_end());
}

#[test]
fn value_in_a_batch_of_tombstones_does_not_count_as_a_deletion() {
    let trace = proto::records::Header { key: b"trace", value: Some(&[0; 100]) };
    for (header, weight) in [(None, 10..20), (Some(trace), 115..140)] {
        let (_dir, mut log) = fresh(compacted());
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(NOW, Some(b"live"), Some(&[0; 500]), std::iter::empty());
        batch.append(NOW, Some(b"gone"), None, header.into_iter());
        let bytes = batch.build().unwrap().into();
        log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new()).unwrap();
        (0..100).for_each(|key| put(&mut log, key, Some(&[0; 50]), NOW));

        let held = compact_held(&mut log, NOW).deletion_bytes;
        assert!(weight.contains(&held), "{held}");
    }
}

/// A log with `records` records of ten keys.
fn filled(records: usize) -> (tempfile::TempDir, Log) {
    let (dir, mut log) = fresh(compacted());
    for n in 0..records {
        put(&mut log, (n % 10) as u8, Some(&[n as u8; 50]), NOW);
    }
    (dir, log)
}

#[test]
fn many_segments_become_one() {
    let (dir, mut log) = filled(300);
    let before = (log.size(), log.segment_count());
    assert!(before.1 > 10);
    let end = log.summary().active;
    compact(&mut log, buffers(100), NOW).unwrap();
    // the new ones are small, and fit together the next time
    log.set_cleaned_to(None);
    let stats = compact(&mut log, buffers(100), NOW).unwrap();
    assert_eq!((stats.records.read, stats.records.kept), (10, 10));
    assert_eq!(log.first_dirty(), end);
    assert!(log.segment_count() < 4);
    assert!(log.size() < before.0 / 5);
    let names = file::list(dir.path(), false).unwrap();
    let is_left = |name: &&String| name.ends_with(".cleaned") || name.ends_with(".swap");
    assert_eq!(names.iter().find(is_left), None);
    let snapshots = names.iter().filter(|name| name.ends_with(".snapshot"));
    assert!(snapshots.count() <= 2);
    assert!(
        !DirtyRange::from_summary(
            &log.summary(),
            &AgeClock::trusted(NOW),
            &mut FromFiles(&log.summary())
        )
        .unwrap()
        .is_due(0.0)
    );
}

#[test]
fn times_are_found_though_the_newest_record_has_gone() {
    let (_dir, mut log) = filled(30);
    put(&mut log, 50, Some(b"newest"), NOW + 1000);
    for n in 0..100 {
        put(&mut log, 50, Some(&[n; 50]), NOW + 10);
    }
    compact(&mut log, buffers(100), NOW).unwrap();
    let mut scratch = Vec::new();
    let found = log.offset_for_timestamp(NOW + 5, &mut scratch, Disk::Wait);
    let found = found.unwrap().unwrap();
    assert_eq!(found.timestamp, NOW + 10);
    let newest = log.max_timestamp(&mut scratch, Disk::Wait).unwrap();
    assert_eq!(newest.unwrap().timestamp, NOW + 10);
}

#[test]
fn tombstones_go_when_their_time_is_over() {
    let (_dir, mut log) = filled(100);
    put(&mut log, 3, None, NOW);
    let tombstone = log.log_end() - 1;
    while log.summary().active <= tombstone {
        put(&mut log, 200, Some(&[0; 100]), NOW);
    }
    let has = |log: &mut Log, key: u8| {
        let rows = committed(log);
        let rows = rows.into_iter().filter(|row| row.1 == Some(vec![key]));
        rows.map(|row| row.2.is_some()).collect::<Vec<_>>()
    };
    for (now, left) in [(0, 1), (RETENTION - 1, 1), (RETENTION, 0)] {
        (0..20).for_each(|_| put(&mut log, 200, Some(&[0; 100]), NOW));
        compact(&mut log, buffers(100), NOW + now).unwrap();
        assert_eq!(has(&mut log, 3), vec![false; left], "{now}");
        assert_eq!(has(&mut log, 4), [true]);
    }
}

#[test]
fn jump_of_the_clock_expires_no_tombstone_and_no_compaction_lag() {
    let (_dir, mut log) = filled(100);
    put(&mut log, 3, None, NOW);
    let tombstone = log.log_end() - 1;
    while log.summary().active <= tombstone {
        put(&mut log, 200, Some(&[0; 100]), NOW);
    }
    compact(&mut log, buffers(100), NOW).unwrap();
    (0..20).for_each(|_| put(&mut log, 200, Some(&[0; 100]), NOW));
    let mut guard = broker_common::clock::ClockGuard::default();
    guard.observe(0, NOW);
    guard.observe(0, 2 * NOW);
    let job = Job { clock: guard.age_clock(0, 2 * NOW), ..job(&log, NOW) };
    let mut summary = job.summary.clone();
    job.run(buffers(100), &mut Here { log: &mut log, summary: summary.clone() }).unwrap();
    assert!(committed(&mut log).iter().any(|row| row.1 == Some(vec![3])));
    summary.config.min_compaction_lag_ms = NOW / 2;
    let dirty = DirtyRange::from_summary(&summary, &job.clock, &mut FromFiles(&summary)).unwrap();
    assert_eq!(dirty.bytes, 0);
}

#[test]
fn a_log_that_was_cut_or_deleted_meanwhile_takes_nothing() {
    for what in 0..3 {
        let (dir, mut log) = filled(300);
        let job = job(&log, NOW);
        match what {
            0 => {
                let last = log.log_end() - 1;
                truncate_to(&mut log, last, NOW).unwrap();
            }
            1 => {
                log.advance_log_start(log.summary().segments[3].base_offset).unwrap();
                delete_old_segments(&mut log, NOW).unwrap();
            }
            _ => log = fresh(compacted()).1,
        }
        let before = committed(&mut log);
        let summary = job.summary.clone();
        let here = &mut Here { log: &mut log, summary };
        job.run(buffers(100), here).unwrap_err();
        remove_unfinished(dir.path());
        assert_eq!(committed(&mut log), before, "{what}");
        if what < 2 {
            let names = file::list(dir.path(), false).unwrap();
            assert!(!names.iter().any(|name| name.ends_with(".cleaned")));
            compact(&mut log, buffers(100), NOW).unwrap();
        }
    }
}

#[test]
fn a_log_with_more_keys_than_there_is_room_for_is_compacted_in_rounds() {
    let (_dir, mut log) = filled(300);
    let mut rounds = 0;
    while log.first_dirty() < log.summary().active {
        let before = log.first_dirty();
        compact(&mut log, buffers(5), NOW).unwrap();
        assert!(log.first_dirty() > before);
        rounds += 1;
    }
    assert!(rounds > 10);
    let end = log.first_dirty();
    let rows = committed(&mut log);
    assert_eq!(rows.iter().filter(|row| row.0 < end).count(), 10);
}

#[test]
fn damaged_batch_is_reported_and_kept() {
    let (dir, mut log) = filled(100);
    log.close(NOW).unwrap();
    let path = dir.path().join(segment::file_name(0, ".log"));
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[300] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let before = log.segment_count();
    let why = compact(&mut log, buffers(100), NOW).unwrap_err().to_string();
    assert!(why.starts_with("segment 0, byte "), "{why}");
    assert_eq!(std::fs::read(&path).unwrap(), bytes);
    assert_eq!(log.segment_count(), before);
}
