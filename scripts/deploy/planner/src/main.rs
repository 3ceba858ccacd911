//! The part of `scripts/deploy.sh` that reads and decides. The script takes it from the package, and runs it on the machines.
//!
//! `machine` gathers the facts, `plan` turns facts and options into steps, and the script carries the steps out.
//!
//! The planner runs on the machines so that the user's computer needs no native build.
#![warn(clippy::match_bool)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line program")]

mod facts;
mod health;
mod holdings;
mod machine;
mod notify;
mod plan;
mod saved;
mod script;
mod settings;
mod status;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use facts::Service;
use machine::Host;

/// The version of the commands and lines between the script and this program. `scripts/deploy/packages.sh` has it too.
const PROTOCOL: &str = "2";
/// A script that also names this version knows trials, notifiers and folders for further clusters. Older planners ignore it.
const ADDITIONS: &str = "2.1";
/// A script that also names this version knows the steps for layouts, and former brokers.
const LAYOUTS: &str = "2.2";
/// A script that also names this version writes the rule of sudo for administrators too.
const ADMINISTRATORS: &str = "2.3";
/// A script that also names this version has `--open`, and knows the step that closes the data folders.
const SAFE_DEFAULTS: &str = "2.4";
/// The version of a script that names none. This program serves it too.
const FIRST_PROTOCOL: &str = "1";

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("deploy-planner is a part of deploy.sh, and does not understand \"{0}\"")]
    Request(String),
    #[error("{0} cannot be read: {1}")]
    Unreadable(String, io::Error),
    #[error("ZooKeeper does not give access to the ACLs")]
    NoAcls,
    #[error("ZooKeeper does not list the partitions")]
    NoPartitions,
    #[error("a newer release has written this backup. Run git pull")]
    BackupVersion,
    #[error("this machine has no address for notifications. Run deploy.sh --notify URL")]
    NoAddress,
    #[error("the message was not posted: {0}")]
    NotPosted(String),
    #[error("the message was not posted: the server has answered with HTTP status {0}")]
    Refused(String),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Properties(#[from] proto::java::properties::PropertiesError),
}

fn main() -> ExitCode {
    proto_security::kerberos::use_config_from_env(
        &proto_runtime::process::java_options::kafka_variables(),
    );
    proto_runtime::process::console::exit_on_broken_pipe();

    let args = proto_runtime::process::console::arguments();
    match run(&Vec::from_iter(args.iter().map(String::as_str))) {
        Ok(lines) => {
            // A value from a file or a process must not begin a line of its own.
            lines.iter().for_each(|line| println!("{}", line.replace(|c: char| c < ' ', "?")));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn run(args: &[&str]) -> Result<Vec<String>, Failure> {
    let request = || script::read_request(&io::read_to_string(io::stdin())?);
    let changes = || serde_json::from_reader(io::stdin());
    let write = |text: Vec<u8>| io::stdout().write_all(&text).map(|()| Vec::new());
    let duration = |seconds| serde_json::from_str(seconds).map(Duration::from_secs);
    Ok(match *args {
        ["protocol"] => vec![FIRST_PROTOCOL.into()],
        ["protocol", PROTOCOL] => vec![PROTOCOL.into()],
        ["protocol", SAFE_DEFAULTS] => vec![SAFE_DEFAULTS.into()],
        ["protocol", "status"] => vec!["status".into()],
        ["plan"] => request().map(|(machines, options)| script::answer(&machines, &options))?,
        ["addresses"] => request()
            .map(|(machines, options)| plan::report::describe_addresses(&machines, &options))?,
        ["write", "zookeeper"] => write(settings::write_new(Service::ZooKeeper, &changes()?))?,
        ["write", "kafka"] => write(settings::write_new(Service::Kafka, &changes()?))?,
        ["edit", path] => {
            write(settings::edit(&machine::read_file(path)?.unwrap_or_default(), &changes()?)?)?
        }
        ["facts", ref names @ ..] => {
            vec![format!("facts {}", serde_json::to_string(&machine::gather_facts(names)?)?)]
        }
        ["foreign-znodes", config, own_id] => {
            Vec::from_iter(machine::find_foreign_znodes(config, own_id)?)
        }
        ["holdings"] => {
            vec![format!("holdings {}", serde_json::to_string(&Host::read()?.read_holdings())?)]
        }
        ["notify"] => machine::run_round().map(|()| Vec::new())?,
        ["test-message"] => {
            machine::send_test_message(&serde_json::from_reader(io::stdin())?)?;
            Vec::new()
        }
        ["status", seconds] => machine::status::report(duration(seconds)?, None)?,
        ["status", seconds, "with-key"] => {
            machine::status::report(duration(seconds)?, Some(&io::read_to_string(io::stdin())?))?
        }
        ["administrators"] => Vec::from_iter(machine::find_administrators()?),
        ["variables"] => Host::read()?.shell_variables()?,
        ["replicas"] => Host::read()?.list_replicas()?,
        ["client-file"] => Host::read()?.client_lines(),
        ["missing", condition, seconds] => Vec::from_iter(machine::wait_for(
            &serde_json::from_str(condition)?,
            serde_json::from_str(seconds)?,
        )?),
        ["clients", since_s] => Host::read()?.list_clients(serde_json::from_str(since_s)?)?,
        ["remove-acls", user] => Host::read()?.remove_acls(user)?,
        _ => return Err(Failure::Request(args.join(" "))),
    })
}
