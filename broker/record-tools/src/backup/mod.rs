//! `kafka-backup`: backs up the topics of a running cluster with their groups' offsets, and restores a topic or the logs
//! of a broker. Apache's has no such tool.
//!
//! | file | what it is |
//! | --- | --- |
//! | `error` | all errors, with their texts |
//! | `manifest` | the backup's folder and its `manifest.json` |
//! | `runs` | the fixed points in time |
//! | `prune` | the removal of runs, and of their segments |
//! | `segments` | the log of one partition in the backup |
//! | `reader` | the batches of that log, checked against the manifest |
//! | `verify` | the check of a whole backup |
//! | `brokers` | requests to the cluster, with retries |
//! | `census` | the topics of the cluster, and the check that a missing one is deleted |
//! | `topic_list` | the parts of `--topic` that match nothing |
//! | `copy` | one incremental backup |
//! | `ranges` | the first and last offsets of all partitions |
//! | `generation` | whether the cluster's log continues that of the backup |
//! | `partition_copy` | the copy of one partition |
//! | `intact` | the intact batches of a partition, from any replica |
//! | `unsynced` | the files to sync before the manifest is written |
//! | `disks` | the space that a backup and a restore share with the brokers' logs |
//! | `lost_markers` | the ends of transactions that compaction has removed between two fetches |
//! | `committed` | the records of a partition, without deleted ones and those of aborted transactions |
//! | `suspended` | the settings that a topic has during its restore |
//! | `resume` | the check of a half-restored topic |
//! | `restore` | the plan to restore a topic, and its execution |
//! | `log_dir` | the restore into a broker's log directory |
//! | `restored_log` | one log of that restore |
//! | `group_offsets` | the groups' offsets after that restore |
//! | `retention` | the restored records that the brokers would delete |
//! | `salvage` | the intact batches of a damaged log |
//! | `set_aside` | the records that a broker has cut from a log and has kept |
//!
//! - The tool fetches over the protocol. So one command covers all brokers, and never races with retention or compaction for
//!   files.
//! - Open transactions get abort markers, because no copy of `__transaction_state` can match all partitions.

mod brokers;
mod census;
mod committed;
mod copy;
mod cut;
mod disks;
mod error;
mod generation;
mod group_offsets;
mod intact;
mod log_dir;
mod lost_markers;
mod manifest;
mod partition_copy;
mod prune;
mod ranges;
mod reader;
mod restore;
mod restored_log;
mod resume;
mod retention;
mod runs;
mod salvage;
mod segments;
mod set_aside;
mod suspended;
#[cfg(test)]
mod tests;
mod topic_list;
mod unsynced;
mod verify;

use std::path::{Path, PathBuf};
use std::time::Duration;

use broker_common::arguments::{own_command, parse_own};
use broker_common::flags::{Table, flag, options, takes_value};
use clap::Command;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::process::{folders, progress};

use crate::shared::options::{
    AdminClient, BOOTSTRAP_SERVER, COMMAND_CONFIG, TopicFilter, on_standard_error,
};
use brokers::Brokers;
use error::BackupError;
use manifest::{Backup, State};

const ABOUT: &str =
    "Backs up the topics of a running cluster with their groups' offsets, and restores them.";
const USAGE: &str = "kafka-backup.sh --bootstrap-server HOST:9092 --to DIR [--keep COUNT]
       kafka-backup.sh --from DIR --list-runs
       kafka-backup.sh --from DIR --keep COUNT
       kafka-backup.sh --from DIR --list
       kafka-backup.sh --from DIR --verify [--run NUMBER]
       kafka-backup.sh --bootstrap-server HOST:9092 --from DIR --restore TOPIC [--as NAME] [--execute]
       kafka-backup.sh --from DIR --restore-logs LOG_DIR [--broker-id ID] [--execute]
       kafka-backup.sh --set-aside PATH [--list]
       kafka-backup.sh --bootstrap-server HOST:9092 --set-aside PATH --as TOPIC [--execute]";

const DEFAULT_TIMEOUT_MS: u64 = 60_000;
const CONNECTING: &[&str] = &["to", "restore"];
const RESTORE: &[&str] = &["restore"];
const RESTORING: &[&str] = &["restore", "restore-logs"];
const READING: &[&str] = &["list", "list-runs", "verify", "keep", "restore", "restore-logs"];
const WITH_RUN: &[&str] = &["to", "list", "verify", "restore", "restore-logs"];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(CONNECTING),
        command_config: Option<String> = COMMAND_CONFIG,
        timeout: Option<u64> = takes_value("MS", "Time to wait for a leader or coordinator (default: 60000)"),
        to: Option<String> = takes_value("DIR", "Add the new records to the backup in this folder"),
        topic: Option<String> = takes_value("REGEX", "Back up only these topics").only_with(&["to"]),
        skip_records: Option<String> = takes_value("REGEX", "Back up these topics without their records").only_with(&["to"]),
        accept_missed: bool = flag("Give up the offsets of which no replica has an intact copy").only_with(&["to"]),
        from: Option<String> = takes_value("DIR", "Backup to read").needed_with(READING),
        list: bool = flag("List the topics of the backup"),
        list_runs: bool = flag("List the runs of the backup"),
        run: Option<u32> = takes_value(
            "NUMBER",
            "Run to list, verify or restore (default: the newest). With --to: the lowest number for the new run",
        ).only_with(WITH_RUN),
        keep: Option<u32> = takes_value("COUNT", "Remove all runs but the newest COUNT and the newest complete one"),
        also_keep: Option<prune::RunList> = takes_value("NUMBERS", "With --keep: further runs to keep, separated by commas").only_with(&["to", "keep"]),
        verify: bool = flag("Read the whole backup, and check that it is complete"),
        restore: Option<String> = takes_value("TOPIC", "Print the plan to restore this topic"),
        new_name: Option<String> = takes_value("TOPIC", "Restore under this name").named("as").only_with(&["restore", "set-aside"]),
        generation: Option<u32> = takes_value(
            "NUMBER",
            "Generation to restore, for a topic that was deleted and created again",
        ).only_with(RESTORE),
        replication_factor: Option<i16> = takes_value(
            "COUNT",
            "Replicas of the restored topic (default: as in the backup)",
        ).only_with(RESTORE),
        config: Vec<String> = takes_value(
            "KEY=VALUE",
            "Key of the restored topic that replaces the one in the backup",
        ).only_with(RESTORE),
        resume: bool = flag("Continue an interrupted restore of the topic").only_with(RESTORE),
        new_offset: Vec<String> = takes_value(
            "PARTITION:OFFSET",
            "Only print the offset that a former one has in the restored topic",
        ).only_with(RESTORE),
        restore_logs: Option<String> = takes_value(
            "DIR",
            "Print the plan to restore all logs into this empty log directory of a stopped broker",
        ),
        broker_id: Option<i32> = takes_value(
            "ID",
            "Restore only the partitions that have a replica on this broker",
        ).only_with(&["restore-logs"]),
        broker_default: Vec<String> = takes_value(
            "KEY=VALUE",
            "Default that the brokers will have for a topic's key of retention, for the warnings of the plan",
        ).only_with(&["restore-logs"]),
        include_deleted: bool = flag(
            "Also restore the records and topics that the brokers have deleted since they were backed up",
        ).only_with(RESTORING),
        set_aside: Option<String> = takes_value(
            "PATH",
            "Print the values of records that a broker has cut from a log and has kept. With --as: copy the records into a topic. With --list: list the cuts in a log directory",
        ),
        execute: bool = flag("Carry out the restore").only_with(&["restore", "restore-logs", "set-aside"]),
    }
}

pub(super) fn command(name: &'static str) -> Command {
    own_command::<Options>(name).about(ABOUT).override_usage(USAGE)
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse_own(command("kafka-backup.sh"), args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let done = execute(&options).await;
    done.unwrap_or_else(|error| on_standard_error(&error.to_string()))
}

async fn execute(options: &Options) -> Result<i32, BackupError> {
    // With --set-aside, --list is no action of its own.
    let listing = if options.set_aside.is_some() { "set-aside" } else { "list" };
    // With --to, the same holds for --keep.
    let writing = if options.to.is_some() { "to" } else { "keep" };
    let actions =
        [writing, listing, "list-runs", "verify", "restore", "restore-logs"].map(|name| (name, ()));
    let Some((action, ())) = options.action(&actions) else {
        return Err(BackupError::NoAction);
    };
    if let Some(option) = options.missing_with(action) {
        return Err(BackupError::MissingOption { action, option });
    }

    // A command that needs no broker accepts the address that the other commands have.
    let unfit = options.unfit_with(action);
    if let Some(option) = unfit.filter(|name| name != "bootstrap-server") {
        return Err(BackupError::UnfitOption { action, option });
    }

    if options.keep == Some(0) {
        return Err(BackupError::KeepsNothing);
    }

    let to = parse_folder("--to", options.to.as_deref())?;
    let from = parse_folder("--from", options.from.as_deref())?;
    let log_dir = parse_folder("--restore-logs", options.restore_logs.as_deref())?;
    let advice = match to {
        Some(_) => "The previous backup stays usable. Run the same command again to continue.",
        None if options.keep.is_some() => {
            "The remaining runs stay usable. Run the same command again to continue."
        }
        None => "This run has changed nothing. Run the same command again to start over.",
    };
    progress::start(advice).map_err(BackupError::Signals)?;

    if let Some(path) = &options.set_aside {
        if options.execute && (options.new_name.is_none() || options.list) {
            return Err(BackupError::ExecuteWithoutTopic);
        }
        return set_aside::run(Path::new(path), options).await;
    }

    if let Some(to) = to {
        // A wrong pattern fails before the folder is created.
        options.topic.as_deref().map(TopicFilter::new).transpose()?;
        options.skip_records.as_deref().map(TopicFilter::new).transpose()?;
        let mut brokers = connect(options).await?;
        return copy::run(&mut brokers, &to, options).await;
    }

    let from = from.unwrap_or_default();
    if options.list_runs {
        return runs::print(&from);
    }
    if options.keep.is_some() {
        // A wrong path must not become a new backup.
        drop(Backup::open_to_read(&from)?);
        return prune::run(&mut Backup::open_to_write(&from)?, options, prune::Removed::default())
            .map(|()| 0);
    }

    let is_whole_checked = options.verify && options.run.is_none();
    let mut backup = if is_whole_checked {
        Backup::open_to_read(&from)?
    } else {
        runs::open(&from, options.run)?
    };
    if let Some(name) = &options.restore {
        return restore::run(&backup, name, options).await;
    }
    if let Some(log_dir) = log_dir {
        return log_dir::run(&backup, &log_dir, options).await;
    }

    if options.verify {
        println!("{}", verify::run(&mut backup)?.join("\n"));
    } else {
        list(&backup);
    }
    Ok(0)
}

fn parse_folder(option: &'static str, name: Option<&str>) -> Result<Option<PathBuf>, BackupError> {
    let parsed = name.map(|name| folders::parse_option(option, name));
    Ok(parsed.transpose()?)
}

async fn connect(options: &Options) -> Result<Brokers, BackupError> {
    let timeout = Duration::from_millis(options.timeout.unwrap_or(DEFAULT_TIMEOUT_MS));
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), timeout)?;
    let timeout = client.api_timeout;
    Ok(Brokers::new(client.connect().await?, timeout))
}

fn list(backup: &Backup) {
    for topic in &backup.manifest.topics {
        println!("{}", describe(topic));
    }
}

fn describe(topic: &manifest::Topic) -> String {
    let state = match topic.state {
        State::Current => "",
        State::Deleted => ", deleted since",
        State::Moving | State::Replaced => ", replaced since",
    };
    let skipped = if topic.is_skipped() { ", WITHOUT RECORDS (--skip-records)" } else { "" };
    let failed = match topic.failed_partitions() {
        0 => String::new(),
        count => format!(", INCOMPLETE in {count} partition(s)"),
    };

    format!(
        "{} generation {}: {} partition(s), {} bytes, {} group(s), backed up {}{state}{skipped}{failed}",
        topic.name,
        topic.generation,
        topic.partitions.len(),
        topic.bytes(),
        topic.groups.len(),
        LocalTime::from_millis(topic.time_ms)
    )
}
