//! `kafka-dump-log`: what the files of a partition hold (Java: `DumpLogSegments` of 3.9). Works while the broker is running.
#![allow(clippy::disallowed_methods, reason = "reads the files that the user names")]

mod indexes;
mod records;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use broker_common::flags::{flag, may_take, options, takes_value};

use self::indexes::Indexes;
use self::records::{Decoder, Shown};
use crate::errors::Failure;
use crate::shared::options::{ALWAYS, Parser, run_tool, split_list};
use crate::shared::status::note_failure;

const ABOUT: &str = "This tool helps to parse a log file and dump its contents to the console, useful for debugging a \
                     seemingly corrupt log segment.";

const STRINGS: &str = "org.apache.kafka.tools.api.StringDecoder";

options! {
    Options {
        files: Option<String> = takes_value(
            "FILES",
            "Files to print, separated by commas: segments (.log), indexes, producer snapshots or leader-epoch-checkpoint",
        ).needed_with(ALWAYS),
        deep_iteration: bool = flag("Print each record in addition to its batch"),
        print_data_log: bool = flag("Also print keys and values"),
        skip_record_metadata: bool = flag("Print only the key and value of a record"),
        max_bytes: Option<u64> = takes_value("BYTES", "Read up to this number of bytes of a segment"),
        key_decoder_class: Option<String> = may_take(
            "CLASS",
            STRINGS,
            "Decoder of keys: org.apache.kafka.tools.api.StringDecoder (the default), LongDecoder or IntegerDecoder",
        ),
        value_decoder_class: Option<String> = may_take("CLASS", STRINGS, "Decoder of values, as for --key-decoder-class"),
        offsets_decoder: bool = flag("Decode the records of __consumer_offsets"),
        transaction_log_decoder: bool = flag("Decode the records of __transaction_state"),
        cluster_metadata_decoder: bool = flag(""),
        remote_log_metadata_decoder: bool = flag(""),
        share_group_state_decoder: bool = flag("Decode the states of share groups, which this broker keeps in __consumer_offsets"),
        verify_index_only: bool = flag("Compare indexes with their segments, and print no entries"),
        index_sanity_check: bool = flag("Check indexes as a broker does at its start, and print no entries"),
    }
    ignored {
        // batches of any size are read
        "max-message-size" = takes_value("size", ""),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| {
        match dump(&options) {
            Ok(()) => Ok(0),
            // the reader has closed the pipe
            Err(Stop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(0),
            Err(Stop::Output(error)) => Err(error.into()),
            Err(Stop::File(failure)) => Err(failure),
        }
    })
    .await
}

/// Reason for which the tool ends: a file, or its output.
#[derive(Debug)]
enum Stop {
    File(Failure),
    Output(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

fn file_error(path: &Path) -> impl Fn(io::Error) -> Stop + '_ {
    |error| Stop::File(Failure(format!("{}: {error}", path.display())))
}

fn open(path: &Path) -> Result<File, Stop> {
    File::open(path).map_err(file_error(path))
}

/// Small files.
fn read(path: &Path) -> Result<Vec<u8>, Stop> {
    std::fs::read(path).map_err(file_error(path))
}

/// The offset that a file is named after.
fn base_offset_of(path: &Path) -> Result<i64, Stop> {
    path.metadata().map_err(file_error(path))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let number = name.split('.').next().unwrap_or_default();
    let wrong = |_| {
        let example = format!("{:020}{}", 0, &name[number.len()..]);
        Stop::File(Failure(format!(
            "{name} is not named after its first offset: give it the name that it had in its partition, such as {example}"
        )))
    };
    number.parse().map_err(wrong)
}

fn dump(options: &Options) -> Result<(), Stop> {
    let shown = Shown {
        records: options.deep_iteration || decoder_is_named(options) || options.print_data_log,
        contents: (decoder_is_named(options) || options.print_data_log)
            .then(|| Decoder::from_options(options))
            .transpose()
            .map_err(Stop::File)?,
        metadata: !options.skip_record_metadata,
        max_bytes: options.max_bytes.unwrap_or(u64::MAX),
    };

    let mut out = BufWriter::new(io::stdout().lock());
    let mut indexes = Indexes::new(options);
    let mut gaps = Vec::new();
    for name in options.files.iter().flat_map(|files| split_list(files)) {
        let path = Path::new(name);
        writeln!(out, "Dumping {name}")?;
        let extension = path.extension().and_then(|extension| extension.to_str());
        match extension {
            Some("log") => gaps.push((path, records::dump(path, &shown, &mut out)?)),
            Some("index") => indexes.dump_offset_index(path, &mut out)?,
            Some("timeindex") => indexes.dump_time_index(path, &mut out)?,
            Some("txnindex") => indexes::dump_txn_index(path, &mut out)?,
            Some("snapshot") => indexes::dump_producer_snapshot(path, &mut out)?,
            None if name.ends_with("leader-epoch-checkpoint") => {
                indexes::dump_leader_epochs(path, &mut out)?
            }
            _ => {
                out.flush()?;
                note_failure();
                eprintln!("Ignoring unknown file {name}");
            }
        }
    }

    out.flush()?;
    indexes.print_mismatches();
    for (path, gaps) in gaps.iter().filter(|(_, gaps)| !gaps.is_empty()) {
        eprintln!("Non-consecutive offsets in {}", absolute(path));
        for (first, second) in gaps.iter().rev() {
            eprintln!("  {first} is followed by {second}");
        }
    }
    Ok(())
}

fn decoder_is_named(options: &Options) -> bool {
    options.offsets_decoder
        || options.share_group_state_decoder
        || options.transaction_log_decoder
        || options.cluster_metadata_decoder
        || options.remote_log_metadata_decoder
        || options.key_decoder_class.is_some()
        || options.value_decoder_class.is_some()
}

fn absolute(path: &Path) -> String {
    let absolute = std::path::absolute(path);
    absolute.unwrap_or_else(|_| path.into()).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_an_offset_in_its_name_gets_an_example() {
        let file = tempfile::Builder::new().prefix("backup").suffix(".log").tempfile().unwrap();
        let Err(Stop::File(Failure(message))) = base_offset_of(file.path()) else {
            panic!("the name has no offset");
        };
        assert!(message.ends_with("such as 00000000000000000000.log"), "{message}");
    }
}
