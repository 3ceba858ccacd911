//! Indexes, producer snapshots and leader epochs. Entries are compared with the data files next to them.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};

use broker_common::log_files::{AbortedTxn, EpochEntry, ProducerEntry};

use super::records::LogFile;
use super::{Options, Stop, absolute, base_offset_of, read};
use crate::errors::Failure;
use crate::shared::status::note_failure;

type Pairs = Vec<(i64, i64)>;

/// Index entries that do not match the data, by file.
#[derive(Debug, Default)]
pub(super) struct Indexes {
    check_sanity: bool,
    only_verify: bool,
    /// offset in the index, offset in the data
    offsets: BTreeMap<String, Pairs>,
    /// timestamp in the index, timestamp in the data
    times: BTreeMap<String, Pairs>,
    /// timestamp, the one before it
    disordered: BTreeMap<String, Pairs>,
    /// offset in the index, the next one in the data
    missing: BTreeMap<String, Pairs>,
}

/// Entries of `N` bytes: a number of `M`, and the offset that belongs to it.
fn entries<const N: usize>(bytes: &[u8]) -> impl Iterator<Item = &[u8; N]> {
    bytes.as_chunks::<N>().0.iter()
}

fn i32_at(entry: &[u8], at: usize) -> i32 {
    let bytes = entry.get(at..).and_then(<[u8]>::first_chunk);
    bytes.map_or(0, |bytes| i32::from_be_bytes(*bytes))
}

/// Offset and position of each entry. Java keeps room behind them, in zeros.
fn offset_entries(base: i64, bytes: &[u8]) -> Vec<(i64, u64)> {
    let decode = |entry: &[u8; 8]| {
        let position = u64::from(i32_at(entry, 4) as u32);
        (base + i64::from(i32_at(entry, 0)), position)
    };
    let all = entries(bytes).map(decode).enumerate();
    let used = all.take_while(|(n, (offset, _))| *n == 0 || *offset != base);
    used.map(|(_, entry)| entry).collect()
}

fn sibling_path(path: &Path, extension: &str) -> PathBuf {
    path.with_extension(extension)
}

impl Indexes {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            check_sanity: options.index_sanity_check,
            only_verify: options.verify_index_only,
            ..Self::default()
        }
    }

    /// As a broker's start does it.
    fn check(&self, path: &Path, bytes: &[u8], size: usize, last: Option<i64>) -> Result<(), Stop> {
        let name = absolute(path);
        let base = base_offset_of(path)?;
        if !bytes.len().is_multiple_of(size) {
            return Err(Stop::File(Failure(format!(
                "Index file {name} is corrupt, found {} bytes which is neither positive nor a multiple of {size}",
                bytes.len()
            ))));
        }

        match last.filter(|last| *last < base) {
            None => Ok(()),
            Some(last) => Err(Stop::File(Failure(format!(
                "Corrupt index found, index file ({name}) has non-zero size but the last offset is {last} which is less \
                 than the base offset {base}"
            )))),
        }
    }

    pub(super) fn dump_offset_index(
        &mut self,
        path: &Path,
        out: &mut impl Write,
    ) -> Result<(), Stop> {
        let base = base_offset_of(path)?;
        let bytes = read(path)?;
        let entries = offset_entries(base, &bytes);
        if entries.is_empty() {
            writeln!(out, "{} is empty.", path.display())?;
            return Ok(());
        }

        if self.check_sanity {
            let last = entries.last().map(|(offset, _)| *offset);
            self.check(path, &bytes, 8, last)?;
            writeln!(out, "{} passed sanity check.", path.display())?;
            return Ok(());
        }

        let data = Batches::open(&sibling_path(path, "log"))?;
        for (offset, position) in entries {
            let found = data.batch_at(position).map_or(-1, |batch| batch.last_offset);
            if found != offset {
                let all = self.offsets.entry(absolute(path)).or_default();
                all.push((offset, found));
            }
            if !self.only_verify {
                writeln!(out, "offset: {offset} position: {position}")?;
            }
        }
        Ok(())
    }

    pub(super) fn dump_time_index(
        &mut self,
        path: &Path,
        out: &mut impl Write,
    ) -> Result<(), Stop> {
        let base = base_offset_of(path)?;
        let bytes = read(path)?;
        let decode = |entry: &[u8; 12]| {
            let time = entry.first_chunk().map_or(0, |time| i64::from_be_bytes(*time));
            (time, base + i64::from(i32_at(entry, 8)))
        };
        let all = entries(&bytes).map(decode).enumerate();
        let used = all.take_while(|(n, (_, offset))| *n == 0 || *offset != base);
        let entries: Vec<(i64, i64)> = used.map(|(_, entry)| entry).collect();
        if self.check_sanity {
            let last = entries.last().map(|(_, offset)| *offset);
            self.check(path, &bytes, 12, last)?;
            writeln!(out, "{} passed sanity check.", path.display())?;
            return Ok(());
        }

        let positions = offset_entries(base, &read(&sibling_path(path, "index"))?);
        let data = Batches::open(&sibling_path(path, "log"))?;
        let name = absolute(path);
        let mut before = -1;
        for (time, offset) in entries {
            let near = positions.iter().rev().find(|(indexed, _)| *indexed <= offset);
            let position = near.map_or(0, |(_, position)| *position);
            match data.find_by_offset(offset, position) {
                Some(batch) if batch.last_offset == offset => {
                    if batch.newest != time {
                        let all = self.times.entry(name.clone()).or_default();
                        all.push((time, batch.newest));
                    }
                    if before >= time {
                        let all = self.disordered.entry(name.clone()).or_default();
                        all.push((time, before));
                    }
                }
                other => {
                    let found = other.map_or(-1, |batch| batch.last_offset);
                    let all = self.missing.entry(name.clone()).or_default();
                    all.push((offset, found));
                }
            }

            if !self.only_verify {
                writeln!(out, "timestamp: {time} offset: {offset}")?;
            }
            before = time;
        }
        Ok(())
    }

    pub(super) fn print_mismatches(&self) {
        for (name, pairs) in &self.offsets {
            eprintln!("Mismatches in :{name}");
            for (index, log) in pairs.iter().rev() {
                eprintln!("  Index offset: {index}, log offset: {log}");
            }
        }

        for (name, pairs) in &self.times {
            eprintln!("Found timestamp mismatch in :{name}");
            for (index, log) in pairs {
                eprintln!("  Index timestamp: {index}, log timestamp: {log}");
            }
        }

        for (name, pairs) in &self.disordered {
            eprintln!("Found out of order timestamp in :{name}");
            for (index, before) in pairs {
                eprintln!("  Index timestamp: {index}, Previously indexed timestamp: {before}");
            }
        }

        for pairs in self.missing.values() {
            eprintln!("The following indexed offsets are not found in the log.");
            for (index, log) in pairs {
                eprintln!("Indexed offset: {index}, found log offset: {log}");
            }
        }
    }
}

/// A batch as indexes know it.
#[derive(Debug, Clone, Copy)]
struct IndexedBatch {
    position: u64,
    last_offset: i64,
    newest: i64,
}

/// The batches of the data file.
struct Batches(Vec<IndexedBatch>);

impl Batches {
    fn open(path: &Path) -> Result<Self, Stop> {
        let mut file = LogFile::open(path, u64::MAX)?;
        let mut position = 0;
        let mut all = Vec::new();
        // what follows damage has no position that counts
        while let Ok(Some(batch)) = file.next_batch() {
            all.push(IndexedBatch {
                position,
                last_offset: batch.header.last_offset(),
                newest: batch.header.max_timestamp,
            });
            position += batch.bytes.len() as u64;
        }
        Ok(Self(all))
    }

    fn batch_at(&self, position: u64) -> Option<IndexedBatch> {
        let found = self.0.binary_search_by_key(&position, |batch| batch.position);
        found.ok().map(|at| self.0[at])
    }

    /// The first from there on that reaches the offset.
    fn find_by_offset(&self, offset: i64, position: u64) -> Option<IndexedBatch> {
        let from = self.0.partition_point(|batch| batch.position < position);
        let mut rest = self.0[from..].iter();
        rest.find(|batch| batch.last_offset >= offset).copied()
    }
}

pub(super) fn dump_txn_index(path: &Path, out: &mut impl Write) -> Result<(), Stop> {
    for one in AbortedTxn::parse_all(&read(path)?) {
        writeln!(
            out,
            "version: 0 producerId: {} firstOffset: {} lastOffset: {} lastStableOffset: {}",
            one.producer_id, one.first_offset, one.last_offset, one.last_stable_offset
        )?;
    }
    Ok(())
}

pub(super) fn dump_producer_snapshot(path: &Path, out: &mut impl Write) -> Result<(), Stop> {
    let producers = match ProducerEntry::parse_all(&read(path)?) {
        Ok(producers) => producers,
        Err(why) => {
            out.flush()?;
            note_failure();
            eprintln!("{}: Snapshot is corrupt: {why}", path.display());
            return Ok(());
        }
    };

    for producer in producers {
        let begun = match producer.txn_first_offset {
            Some(offset) => format!("OptionalLong[{offset}]"),
            None => "OptionalLong.empty".to_owned(),
        };
        write!(
            out,
            "producerId: {} producerEpoch: {} coordinatorEpoch: {} currentTxnFirstOffset: {begun} lastTimestamp: {} ",
            producer.id, producer.epoch, producer.coordinator_epoch, producer.last_timestamp
        )?;

        if let Some(batch) = producer.last_batch {
            write!(
                out,
                "firstSequence: {} lastSequence: {} lastOffset: {} offsetDelta: {} timestamp: {}",
                batch.first_sequence(),
                batch.last_sequence,
                batch.last_offset,
                batch.offset_delta,
                batch.timestamp
            )?;
        }
        writeln!(out)?;
    }
    Ok(())
}

/// Java's tool has no output for this file.
pub(super) fn dump_leader_epochs(path: &Path, out: &mut impl Write) -> Result<(), Stop> {
    let corrupt = |why| Stop::File(Failure(format!("{}: {why}", path.display())));
    for entry in EpochEntry::parse_all(&read(path)?).map_err(corrupt)? {
        writeln!(out, "epoch: {} startOffset: {}", entry.epoch, entry.start_offset)?;
    }
    Ok(())
}
