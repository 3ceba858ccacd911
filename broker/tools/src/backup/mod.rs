//! `kafka-backup`: backs up the topics of a running cluster with their groups' offsets, and restores a topic. Apache's
//! has no such tool.
//!
//! | file | what it is |
//! | --- | --- |
//! | `manifest` | the backup's folder and its `manifest.json` |
//! | `segments` | the log of one partition in the backup |
//! | `brokers` | requests to the cluster, with retries |
//! | `copy` | one incremental backup |
//! | `committed` | the records of a partition, without those of aborted transactions |
//! | `restore` | the plan of a restore, and its execution |

mod brokers;
mod committed;
mod copy;
mod manifest;
mod restore;
mod segments;

use std::path::Path;
use std::time::Duration;

use broker_common::flags::{Table, flag, options, takes_value};
use service_common::local_time::LocalTime;

use super::Failure;
use super::options::{
    AdminClient, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, TopicFilter, run_tool,
};
use brokers::Brokers;
use manifest::{Backup, State};

const ABOUT: &str =
    "Backs up the topics of a running cluster with their groups' offsets, and restores a topic.
  kafka-backup.sh --bootstrap-server HOST:9092 --to DIR
  kafka-backup.sh --from DIR --list
  kafka-backup.sh --bootstrap-server HOST:9092 --from DIR --restore TOPIC [--as NAME] [--execute]";

const DEFAULT_TIMEOUT_MS: u64 = 60_000;
const CONNECTING: &[&str] = &["to", "restore"];
const RESTORE: &[&str] = &["restore"];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(CONNECTING),
        command_config: Option<String> = COMMAND_CONFIG,
        timeout: Option<u64> = takes_value("ms", "Time to wait for a leader or coordinator (default: 60000)"),
        to: Option<String> = takes_value("folder", "Add the new records to the backup in this folder"),
        topic: Option<String> = takes_value("regex", "Back up only these topics").only_with(&["to"]),
        from: Option<String> = takes_value("folder", "Backup to read").needed_with(&["list", "restore"]),
        list: bool = flag("List the topics of the backup"),
        restore: Option<String> = takes_value("topic", "Print the plan to restore this topic"),
        new_name: Option<String> = takes_value("topic", "Restore under this name").named("as").only_with(RESTORE),
        generation: Option<u32> = takes_value(
            "number",
            "Generation to restore, for a topic that was deleted and created again",
        ).only_with(RESTORE),
        replication_factor: Option<i16> = takes_value(
            "count",
            "Replicas of the restored topic (default: as in the backup)",
        ).only_with(RESTORE),
        config: Vec<String> = takes_value(
            "name=value",
            "Configuration of the restored topic, in the place of the backup's",
        ).only_with(RESTORE),
        execute: bool = flag("Carry out the restore").only_with(RESTORE),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let parser = (Parser::Own, ABOUT);
    run_tool(parser, args, async |options: Options| {
        execute(&options).await
    })
    .await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let actions = [("to", ()), ("list", ()), ("restore", ())];
    let Some((action, ())) = options.action(&actions) else {
        return Err(Failure::new("Name one of --to, --list and --restore"));
    };
    if let Some(missing) = options.missing_with(action) {
        return Err(Failure(format!("--{action} needs --{missing}")));
    }
    // A list needs no broker, and accepts the address that the other commands have.
    let unfit = options.unfit_with(action);
    if let Some(unfit) = unfit.filter(|name| name != "bootstrap-server") {
        return Err(Failure(format!("--{action} takes no --{unfit}")));
    }
    if let Some(to) = &options.to {
        let filter = options.topic.as_deref().map(TopicFilter::new).transpose()?;
        let mut brokers = connect(options).await?;
        let mut backup = Backup::open_to_write(Path::new(to))?;
        return copy::run(&mut brokers, &mut backup, filter.as_ref()).await;
    }
    let backup = Backup::open_to_read(Path::new(options.from.as_deref().unwrap_or_default()))?;
    match &options.restore {
        Some(name) => restore::run(&backup, name, options).await,
        None => {
            list(&backup);
            Ok(0)
        }
    }
}

async fn connect(options: &Options) -> Result<Brokers, Failure> {
    let timeout = Duration::from_millis(options.timeout.unwrap_or(DEFAULT_TIMEOUT_MS));
    let (servers, config) = (&options.bootstrap_server, &options.command_config);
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
    let failed = match topic.partitions.iter().filter(|one| one.has_failed).count() {
        0 => String::new(),
        count => format!(", INCOMPLETE in {count} partition(s)"),
    };
    format!(
        "{} generation {}: {} partition(s), {} bytes, {} group(s), backed up {}{state}{failed}",
        topic.name,
        topic.generation,
        topic.partitions.len(),
        topic.bytes(),
        topic.groups.len(),
        LocalTime::from_millis(topic.time_ms)
    )
}
