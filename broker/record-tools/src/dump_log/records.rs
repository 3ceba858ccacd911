//! Data files: batches, and what is in them.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Read, Write};
use std::path::Path;

use bytes::Bytes;
use proto::records::{
    Batch, BatchHeader, ControlType, EndTxnMarker, Record, RecordsError, TimestampType, V2_OVERHEAD,
};

use super::{Options, Stop, base_offset_of, file_error, open};
use crate::errors::Failure;
use crate::internal::dumped;

/// The most that one batch may grow to when it is decompressed.
const MAX_BATCH: usize = 1 << 30;

/// Type of keys and values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    String,
    Long,
    Integer,
}

impl Class {
    fn from_class_name(class: Option<&str>) -> Result<Self, Failure> {
        let short = class.map(|class| class.rsplit('.').next().unwrap_or_default());
        match short {
            None | Some("StringDecoder") => Ok(Self::String),
            Some("LongDecoder") => Ok(Self::Long),
            Some("IntegerDecoder") => Ok(Self::Integer),
            Some(_) => Err(Failure(format!(
                "{} is a Java class, which this tool cannot load: there are StringDecoder, LongDecoder and \
                 IntegerDecoder of org.apache.kafka.tools.api",
                class.unwrap_or_default()
            ))),
        }
    }

    fn decode(self, bytes: &[u8]) -> String {
        match (self, bytes.first_chunk(), bytes.first_chunk()) {
            (Self::Long, Some(long), _) => i64::from_be_bytes(*long).to_string(),
            (Self::Integer, _, Some(int)) => i32::from_be_bytes(*int).to_string(),
            (Self::String, ..) => String::from_utf8_lossy(bytes).into_owned(),
            _ => format!("{} bytes, too few for a number", bytes.len()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decoder {
    Classes { key: Class, value: Class },
    Offsets,
    Transactions,
}

impl Decoder {
    pub(super) fn from_options(options: &Options) -> Result<Self, Failure> {
        if options.offsets_decoder || options.share_group_state_decoder {
            return Ok(Self::Offsets);
        }
        if options.transaction_log_decoder {
            return Ok(Self::Transactions);
        }

        if options.cluster_metadata_decoder || options.remote_log_metadata_decoder {
            return Err(Failure::new(
                "there is no decoder for metadata of KRaft or of tiered storage: this broker has neither",
            ));
        }

        Ok(Self::Classes {
            key: Class::from_class_name(options.key_decoder_class.as_deref())?,
            value: Class::from_class_name(options.value_decoder_class.as_deref())?,
        })
    }

    fn decode(self, record: &Record<'_>) -> Result<(Option<String>, Option<String>), Failure> {
        if let Self::Classes { key, value } = self {
            let decode = |class: Class| move |bytes| class.decode(bytes);
            return Ok((record.key.map(decode(key)), record.value.map(decode(value))));
        }

        let Some(key) = record.key.map(Bytes::copy_from_slice) else {
            return Err(Failure(format!(
                "Failed to decode message at offset {} using offset topic decoder (message had a missing key)",
                record.offset
            )));
        };

        let value = record.value.map(Bytes::copy_from_slice);
        let (key, value) = match self {
            Self::Transactions => dumped::format_txn_record(&key, value.as_ref())
                .map_err(|error| Failure(format!("offset {}: {error}", record.offset)))?,
            _ => dumped::format_offsets_record(record.offset, &key, value.as_ref()),
        };
        Ok((Some(key), value))
    }
}

/// Options for printing a data file.
#[derive(Debug)]
pub(super) struct Shown {
    pub(super) records: bool,
    pub(super) contents: Option<Decoder>,
    /// of each record
    pub(super) metadata: bool,
    pub(super) max_bytes: u64,
}

/// The whole batches of a data file, one after another.
pub(super) struct LogFile {
    file: BufReader<File>,
    /// what is not read yet
    left: u64,
    batch: Vec<u8>,
}

impl LogFile {
    pub(super) fn open(path: &Path, max_bytes: u64) -> Result<Self, Stop> {
        let file = open(path)?;
        let size = file.metadata().map_err(file_error(path))?.len();
        Ok(Self {
            file: BufReader::with_capacity(1 << 16, file),
            left: size.min(max_bytes),
            batch: Vec::new(),
        })
    }

    /// Bytes that are no whole batch, once there is no next one.
    pub(super) fn left(&self) -> u64 {
        self.left
    }

    pub(super) fn next_batch(&mut self) -> Result<Option<Batch<'_>>, Failure> {
        self.batch.clear();
        let head = self.left.min(V2_OVERHEAD as u64);
        self.read_more(head)?;
        let header = BatchHeader::parse(&self.batch).map_err(|e| Failure(e.to_string()))?;
        let Some(header) = header else {
            return Ok(None);
        };
        if header.size as u64 > self.left {
            return Ok(None);
        }

        // a message of v0 may be shorter than the head
        let read = self.batch.len();
        if read > header.size {
            let back = (read - header.size) as i64;
            self.batch.truncate(header.size);
            let _ = self.file.seek_relative(-back);
        } else {
            self.read_more((header.size - read) as u64)?;
        }

        self.left -= header.size as u64;
        let bytes = &self.batch;
        Ok((bytes.len() == header.size).then_some(Batch { header, bytes }))
    }

    fn read_more(&mut self, count: u64) -> Result<(), Failure> {
        let read = (&mut self.file).take(count).read_to_end(&mut self.batch);
        Ok(read.map(drop)?)
    }
}

/// Prints a data file; offsets that do not follow the one before.
pub(super) fn dump(
    path: &Path,
    shown: &Shown,
    out: &mut impl Write,
) -> Result<Vec<(i64, i64)>, Stop> {
    writeln!(out, "Log starting offset: {}", base_offset_of(path)?)?;
    let mut file = LogFile::open(path, shown.max_bytes)?;
    let of_file = |why: &dyn Display| Stop::File(Failure(format!("{}: {why}", path.display())));
    let corrupt = |e: RecordsError| of_file(&e);
    let mut position = 0;
    let mut last = None;
    let mut gaps = Vec::new();
    let mut scratch = Vec::new();

    while let Some(batch) = file.next_batch().map_err(|e| of_file(&e))? {
        print_batch(&batch, position, out)?;
        position += batch.bytes.len();
        if !shown.records {
            continue;
        }

        for record in batch.records(&mut scratch, MAX_BATCH).map_err(corrupt)? {
            let record = record.map_err(corrupt)?;
            if let Some(last) = last.filter(|last| record.offset != last + 1) {
                gaps.push((last, record.offset));
            }
            last = Some(record.offset);
            print_record(&batch, &record, shown, out)?;
        }
    }

    if file.left() > 0 && shown.max_bytes == u64::MAX {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        writeln!(out, "Found {} invalid bytes at the end of {name}", file.left())?;
    }
    Ok(gaps)
}

fn timestamp_type(header: &BatchHeader) -> &'static str {
    match (header.magic, header.timestamp_type()) {
        (0, _) => "NoTimestampType",
        (_, TimestampType::CreateTime) => "CreateTime",
        (_, TimestampType::LogAppendTime) => "LogAppendTime",
    }
}

fn print_batch(batch: &Batch<'_>, position: usize, out: &mut impl Write) -> Result<(), Stop> {
    let header = &batch.header;
    if header.magic < 2 {
        write!(out, "offset: {}", header.offset)?;
    } else {
        let horizon = if header.has_delete_horizon() {
            format!("OptionalLong[{}]", header.base_timestamp)
        } else {
            "OptionalLong.empty".to_owned()
        };
        write!(
            out,
            "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} producerEpoch: {} \
             partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {horizon}",
            header.offset,
            header.last_offset(),
            header.count,
            header.base_sequence,
            header.last_sequence(),
            header.producer_id,
            header.producer_epoch,
            header.leader_epoch,
            header.is_transactional(),
            header.is_control(),
        )?;
    }

    let codec = header.compression().map_or("unknown", |codec| codec.name());
    writeln!(
        out,
        " position: {position} {}: {} size: {} magic: {} compresscodec: {codec} crc: {} isvalid: {}",
        timestamp_type(header),
        header.max_timestamp,
        header.size,
        header.magic,
        header.crc,
        batch.check_crc().is_ok()
    )?;
    Ok(())
}

fn print_record(
    batch: &Batch<'_>,
    record: &Record<'_>,
    shown: &Shown,
    out: &mut impl Write,
) -> Result<(), Stop> {
    let is_control = batch.header.is_control();
    // a value that stands alone has none, as Java's
    let mut line_begin = "|";
    if shown.metadata {
        let size = |field: Option<&[u8]>| field.map_or(-1, |field| field.len() as i64);
        write!(
            out,
            "{line_begin} offset: {} {}: {} keySize: {} valueSize: {}",
            record.offset,
            timestamp_type(&batch.header),
            record.timestamp,
            size(record.key),
            size(record.value)
        )?;

        match record.message_crc {
            // the brace is Java's
            Some(crc) => write!(out, " isValid: true crc: {crc}}}")?,
            None => {
                let keys = record
                    .headers
                    .iter()
                    .map(|header| String::from_utf8_lossy(header.key).into_owned());
                let keys: Vec<String> = keys.collect();
                let sequence = record.sequence;
                write!(out, " sequence: {sequence} headerKeys: [{}]", keys.join(","))?;
            }
        }

        if is_control {
            print_control(record, out)?;
        }
        line_begin = "";
    }

    let decoder = if is_control { None } else { shown.contents };
    if let Some(decoder) = decoder {
        let (key, value) = decoder.decode(record).map_err(Stop::File)?;
        if let Some(key) = key {
            write!(out, "{line_begin} key: {key}")?;
        }
        if let Some(value) = value {
            write!(out, " payload: {value}")?;
        }
    }

    writeln!(out)?;
    Ok(())
}

fn print_control(record: &Record<'_>, out: &mut impl Write) -> Result<(), Stop> {
    let unreadable = |e: RecordsError| Stop::File(Failure(e.to_string()));
    match EndTxnMarker::from_record(record).map_err(unreadable)? {
        Some(marker) => {
            let kind = if marker.commit { "COMMIT" } else { "ABORT" };
            let epoch = marker.coordinator_epoch;
            write!(out, " endTxnMarker: {kind} coordinatorEpoch: {epoch}")?;
        }
        None => {
            if let ControlType::Other(number) =
                ControlType::from_record(record).map_err(unreadable)?
            {
                write!(out, " controlType: UNKNOWN({number})")?;
            }
        }
    }
    Ok(())
}
