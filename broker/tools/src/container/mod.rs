//! The entry point of the container image: writes `server.properties` from variables, and becomes the broker. Any other
//! command runs in its place. `docs/reference/containers.md` lists the variables.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

mod aliases;
mod commands;
mod config;
mod folders;
mod former;
mod keys;
mod listeners;
mod mapping;
mod node;
mod security;
mod storage;
#[cfg(test)]
mod tests;
mod topics;

use std::path::Path;
use std::process::{Command, Stdio};

use broker_common::zk::log_reports::{CONTAINER_DIRS_VARIABLE, CONTAINER_WAITING_FILE};
use proto_container::driver::{self, Container};
use proto_container::mounts::Mounts;
use proto_container::variables::is_yes;
use proto_container::{Host, Refusal, Result, Settings, Variables, refuse};
use proto_status::check::Report;
use tokio::signal::unix::{SignalKind, signal};

use commands::Action;
use mapping::Start;

/// Name of this tool on the command line of `kafka-tools`.
pub(crate) const NAME: &str = "container";

/// Every container can write to `/dev/shm`, and passwords there reach no disk.
const CONFIG_DIR: &str = "/dev/shm/kafka";
const CONFIG_FILE: &str = "/dev/shm/kafka/server.properties";
const BITNAMI_CONFIG_DIR: &str = "/opt/bitnami/kafka/config";
/// The file that Confluent's image writes.
const CONFLUENT_CONFIG_FILE: &str = "/etc/kafka/kafka.properties";
const BROKER: &str = "/opt/kafka/libs/broker";
const TOOLS: &str = "/opt/kafka/libs/kafka-tools";

pub(crate) async fn run(arguments: Vec<String>) -> i32 {
    // Process 1 ignores a signal that has no handler.
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()));
    let (Ok(mut terminate), Ok(mut interrupt)) = signals else {
        driver::print_note("The entry point cannot handle signals.");
        return 1;
    };

    let result = tokio::select! {
        biased;
        _ = terminate.recv() => return 143,
        _ = interrupt.recv() => return 130,
        result = dispatch(&arguments) => result,
    };
    match result {
        Ok(()) => 0,
        Err(refusal) => {
            driver::print_note(&refusal.0);
            1
        }
    }
}

async fn dispatch(arguments: &[String]) -> Result<()> {
    let variables = driver::read_variables();
    match commands::choose(arguments, &variables)? {
        Action::Serve(options) => {
            let mut start = map(variables, options).await?;
            let in_effect = configure(&mut start).await?;
            launch(&start, &in_effect).await
        }
        Action::Configure => configure(&mut map(variables, Vec::new()).await?).await.map(drop),
        Action::Launch => {
            let mut start = map(variables, Vec::new()).await?;
            // The user's steps may have added lines to the file.
            let in_effect = if Path::new(CONFIG_FILE).exists() {
                check(&start).await?
            } else {
                configure(&mut start).await?
            };
            launch(&start, &in_effect).await
        }
        Action::CreateTopics { connect, topics } => topics::create(&connect, &topics).await,
        Action::Run(words) => Err(driver::exec(Command::new(&words[0]).args(&words[1..]))),
    }
}

async fn map(variables: Variables, options: Vec<String>) -> Result<Start> {
    let host = Container::inspect();
    link_mounted_files(&variables, &host);
    let cluster = former::Cluster::read(&variables, &host).await;
    let mut start = mapping::map(variables, &cluster, &host)?;
    start.options.extend(options);
    Ok(start)
}

/// Prepares the folders and writes the files. Returns the values in effect.
async fn configure(start: &mut Start) -> Result<Report> {
    storage::check_folders(start)?;
    driver::prepare_folders(&mut start.plan, CONFIG_DIR, "meta.properties")?;
    driver::create_private_folder(CONFIG_DIR)?;
    driver::write_files(&start.plan, CONFIG_DIR)?;

    // A read-only root and the user's own volume stay without the link.
    if Mounts::read().covering(CONFLUENT_CONFIG_FILE).is_none() {
        let _ = driver::create_link(CONFIG_FILE, CONFLUENT_CONFIG_FILE);
    }

    let in_effect = check(start).await?;
    for note in &start.plan.notes {
        driver::print_note(note);
    }
    Ok(in_effect)
}

/// Ends a start that has a mistake, with the broker's own sentence. Returns the values in effect.
async fn check(start: &Start) -> Result<Report> {
    let mut check = tokio::process::Command::from(command(start, BROKER));
    let checked =
        check.args(["--check", "--json", CONFIG_FILE]).args(&start.options).output().await;
    let checked = checked.map_err(|error| Refusal(format!("{BROKER} cannot be run: {error}.")))?;
    // A wrong option gives no report.
    let Some(in_effect) = Report::parse(&checked.stdout) else {
        return refuse(String::from_utf8_lossy(&checked.stderr).trim().replace('\n', " "));
    };
    match in_effect.errors.first() {
        Some(error) => refuse(error.message.replace('\n', " ")),
        None => Ok(in_effect),
    }
}

/// Becomes the broker.
async fn launch(start: &Start, in_effect: &Report) -> Result<()> {
    let health = listeners::health_address(in_effect);
    driver::write_file(&format!("{CONFIG_DIR}/health"), health.as_bytes())?;
    // In a pod, the file outlives the former container.
    driver::write_file(CONTAINER_WAITING_FILE, b"")?;

    let connect = if let Some(format) = &start.format {
        let config = storage::read_config(&start.options)?;
        storage::format(&config, format, &start.scram)?;
        config.zookeeper_connect
    } else {
        let connect = in_effect.value("zookeeper.connect").unwrap_or_default();
        let has_tls = in_effect.value("zookeeper.ssl.client.enable").is_some_and(is_yes);
        store_scram_users(start, connect, has_tls).await?;
        connect.to_owned()
    };

    if !start.topics.is_empty() {
        let mut creator = command(start, TOOLS);
        creator.args([NAME, commands::CREATE_TOPICS, &connect]);
        let spawned = creator.args(&start.topics).stdin(Stdio::null()).spawn();
        spawned.map_err(|error| Refusal(format!("{TOOLS} cannot be run: {error}.")))?;
    }

    let mut broker = command(start, BROKER);
    broker.env(CONTAINER_DIRS_VARIABLE, find_folders_without_volume(start).join(","));
    Err(driver::exec(broker.args(["--as-java", "kafka.Kafka", CONFIG_FILE]).args(&start.options)))
}

fn find_folders_without_volume(start: &Start) -> Vec<&str> {
    let mounts = Mounts::read();
    let ends = |folder: &&str| {
        Path::new(folder).canonicalize().is_ok_and(|path| mounts.ends_with_container(&path))
    };
    start.plan.data_folders.iter().map(String::as_str).filter(ends).collect()
}

fn command(start: &Start, program: &str) -> Command {
    let mut command = Command::new(program);
    command.env("KAFKA_OPTS", &start.java_options);
    command
}

/// Makes the files of Bitnami's mounted folder appear where that image copies them. A read-only root stays without them.
fn link_mounted_files(variables: &Variables, host: &dyn Host) {
    let folder = config::bitnami_mounted_dir(variables);
    if folder == BITNAMI_CONFIG_DIR {
        return;
    }

    for name in host.list(folder) {
        let link = format!("{BITNAMI_CONFIG_DIR}/{name}");
        // The user's own volume stays as it is.
        if host.mounts().covering(&link).is_some() {
            continue;
        }
        if Path::new(&link).is_symlink() {
            let _ = std::fs::remove_file(&link);
        }
        let _ = driver::create_link(&format!("{folder}/{name}"), &link);
    }
}

async fn store_scram_users(start: &Start, connect: &str, has_tls: bool) -> Result<()> {
    // A file keeps the passwords off the command line.
    let file = format!("{CONFIG_DIR}/scram.properties");
    for login in &start.scram.logins {
        let mut credentials = Settings::default();
        for mechanism in &start.scram.mechanisms {
            credentials.set(mechanism, format!("password={}", login.password));
        }

        driver::write_file(&file, credentials.to_text().as_bytes())?;
        let mut tool = tokio::process::Command::from(command(start, TOOLS));
        tool.args(["kafka-configs", "--zookeeper", connect]);
        if has_tls {
            tool.args(["--zk-tls-config-file", CONFIG_FILE]);
        }

        tool.args(["--alter", "--entity-type", "users", "--entity-name", &login.user]);
        let status = tool.args(["--add-config-file", &file]).status().await;
        let _ = std::fs::remove_file(&file);
        if !status.is_ok_and(|status| status.success()) {
            return refuse(format!("The user {} could not be stored in ZooKeeper.", login.user));
        }
    }
    Ok(())
}
